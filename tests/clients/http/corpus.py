"""Derives bad requests from a well-formed one."""

import gzip
import json

from tests.clients.http import routes, samples

MALFORMED_BODIES = [
    b"{", b'{"a":}', b'{"a":1,}', b"{'a':1}", b'{"a":NaN}', b"\0", b"\xff\xfe{\0}\0", b'{"\xff":1}', b"<a/>", b"a=1",
    b"[" * 20_000, b'{"a":' * 20_000,
]  # fmt: skip
# A web page can send these to any origin without a preflight.
FORM_TYPES = ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=a"]
BODY_IS_IGNORED = {"PUT /api/v1/cluster/voters/{node}"}
NUMBERS = [-1, 2**31 - 1, 2**31, 2**63 - 1, -(2**63), 2**64 - 1]
# Kafka's strings end at 32,767 bytes.
ODD_VALUES = [*NUMBERS, 0, 1e308, None, True, "", "\0\r\n", "\ud800", "€" * 11_000, [], [None], {}, {"": None}]
ODD_TEXTS = [*map(str, NUMBERS), "%00", "%0D%0Ax-injected:%201", "%", "..", "a%2F..%2Fb", "%E2%82%AC" * 100, "a" * 5000]
ODD_POSITIONS = [f"time:{2**63 - 1}", f"offset:{2**63 - 1}", f"*{2**63 - 1}", f"{2**31 - 1}:0", "9999-12-31T23:59:60Z"]
ODD_HEADERS = ["", "\xff", ";;,q=", "a" * 2000]


def invalid(sample, names):
    """Requests that the node must reject."""
    route = sample.route
    if not route.path.startswith("/health/"):
        yield sample.but(headers={"host": "other.invalid"})
        yield sample.but(headers={"origin": "http://other.invalid"})
        yield sample.but(headers={"x-large": "a" * 20_000})
    # The web UI handles its own unknown pages.
    if not route.path.startswith("/ui/"):
        yield from (sample.but(segments={name: "%FF"}) for name in sample.segments)
    for name, schema in _parameters(sample, "query").items():
        # As in Confluent's registry, a flag is false unless it is `true`.
        if route.is_registry and routes.types(schema)[:1] == ["boolean"]:
            continue
        if "enum" in schema or (routes.types(schema) and "string" not in routes.types(schema)):
            yield from (sample.but(query={name: text}) for text in ["other", "1.5", 2**64, *_out_of_range(schema)])
    if sample.body is not None and str(route) not in BODY_IS_IGNORED:
        yield from _invalid_bodies(sample, names)


def _invalid_bodies(sample, names):
    # This route takes UTF-16 and any content type. Its own cases show that web pages are refused.
    takes_any_data = sample.route.path.endswith("/ingest")
    yield from (sample.but(body) for body in MALFORMED_BODIES if not (takes_any_data and body.startswith(b"\xff\xfe")))
    text = sample.arguments()[2]
    yield sample.but(text[:-1])
    yield sample.but(gzip.compress(text)[:12], headers={"content-encoding": "gzip"})
    yield sample.but(headers={"content-encoding": "unknown"})
    if sample.route.method == "POST" and not takes_any_data:
        yield from (sample.but(headers={"content-type": kind}) for kind in FORM_TYPES)
    for schema, replace in _fields(sample.body, _body_schema(sample), names):
        if allowed := routes.types(schema):
            yield sample.but(replace(1.5 if "boolean" in allowed else True))


def odd(sample, names):
    """Requests that the node may accept or reject."""
    for name in sample.segments:
        for index, text in enumerate(ODD_TEXTS):
            # Each new consumer gets its own group, because a rebalance takes seconds.
            group = {"group": f"sample-{index}"} if sample.route.path.endswith("/poll") else {}
            yield sample.but(segments=group | {name: text})
    for name in _parameters(sample, "query") | sample.query:
        # A long timeout asks for a long wait.
        texts = ["", "-1", "%00"] if name == "timeout" else ["", "0", "%FF", *ODD_TEXTS, *ODD_POSITIONS]
        yield from (sample.but(query={name: text}) for text in texts)
    for name in ["accept", *_parameters(sample, "header")]:
        yield from (sample.but(headers={name: text}) for text in ODD_HEADERS)
    if sample.body is not None:
        yield sample.but(b"")
        for _, replace in _fields(sample.body, _body_schema(sample), names):
            yield from (sample.but(json.dumps(replace(value)).encode()) for value in ODD_VALUES)


def _parameters(sample, place):
    listed = sample.route.operation.get("parameters", [])
    return {it["name"]: routes.resolve(it["schema"]) for it in listed if it["in"] == place}


def _out_of_range(schema):
    return [schema[bound] + step for bound, step in (("minimum", -1), ("maximum", 1)) if bound in schema]


def _body_schema(sample):
    return sample.route.operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})


def _fields(value, schema, names, replace=lambda new: new):
    """Yields each field's schema, and a function that returns the body with that field replaced. Includes optional ones."""
    schema = routes.resolve(schema)
    yield schema, replace
    if isinstance(value, list):
        yield from _fields(value[0], schema.get("items", {}), names, lambda new: replace([new]))
    elif isinstance(value, dict):
        for name, inner in (dict.fromkeys(value, {}) | schema.get("properties", {})).items():
            member = value[name] if name in value else samples.value(inner, name, names)
            yield from _fields(member, inner, names, lambda new, name=name: replace(value | {name: new}))
