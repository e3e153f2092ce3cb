"""A well-formed request for each route. The bad-input corpus changes one part of it at a time."""

import dataclasses
import json
import re

from tests.clients.http import routes

TOPIC, GROUP, PROCESSOR, SUBJECT = "sample-topic", "sample-group", "sample-processor", "sample-subject"
# GROUP has no members, so that its offsets can be reset.
ACTIVE_GROUP = "sample-active-group"
PARTITION = {"topic": TOPIC, "partition": 0}
PIPELINE = {"from": TOPIC, "start": "latest", "steps": [{"filter": "false"}], "to": "sample-results"}
SINK = {"from": TOPIC, "start": "latest", "http": {"connection": "crm"}}
SOURCE = {"webhook": {"connection": "shop", "verify": "token"}, "to": TOPIC}
# Values for the fields of native bodies, where the schema alone does not give a valid one.
FIELDS = {
    "topic": TOPIC, "topics": [TOPIC], "input": TOPIC, "output": "sample-output", "from": "earliest", "count": 2,
    "configs": {"retention.ms": "-1"}, "schema": '"string"', "mode": "READWRITE",
}  # fmt: skip
V3_RECORD = {
    "partition_id": 0, "headers": [{"name": "h", "value": "AA=="}], "timestamp": "2026-01-01T00:00:00Z",
    "key": {"type": "BINARY", "data": "AA=="}, "value": {"type": "JSON", "data": 1},
}  # fmt: skip
V2_RECORD = {"key": "AA==", "value": "AA==", "partition": 0, "timestamp": 1, "headers": [{"key": "h", "value": "AA=="}]}
CONFIG = {"name": "retention.ms", "value": "-1"}
# v2 and v3 have no schemas. The first pattern that matches the route gives its body.
PROXY_BODIES = {
    r"POST /": None,
    r"POST /topics/.*": {"records": [V2_RECORD]},
    r"POST /consumers/[^/]+": {"format": "binary", "auto.offset.reset": "earliest", "consumer.request.timeout.ms": 1},
    r"POST .*/subscription": {"topics": [TOPIC]},
    r"POST .*/(assignments|beginning|end)|GET /consumers/.*/offsets": {"partitions": [PARTITION]},
    r"POST .*/(offsets|positions)": {"offsets": [{**PARTITION, "offset": 0}]},
    r"POST .*/topics": {"topic_name": "sample", "partitions_count": 1, "replication_factor": 1, "configs": [CONFIG]},
    r"POST .*/records": V3_RECORD,
    r"POST .*/records:batch": {"entries": [{"id": "a", **V3_RECORD}]},
    r"POST .*:alter": {"data": [{**CONFIG, "operation": "SET"}]},
    r"PATCH .*": {"partitions_count": 2},
    r"PUT .*": {"value": "-1"},
    r"POST .*": {},
    r".*": None,
}
PROXY_QUERIES = {
    r"GET /consumers/.*/records": {"timeout": "1", "max_bytes": "1000"},
    r"GET /topics/.*/records": {"timeout": "1", "max_bytes": "1000", "offset": "0"},
    r".*": {},
}


@dataclasses.dataclass(frozen=True)
class Request:
    """Segments and query values are percent-encoded already. A body is bytes, or else a value to send as JSON."""

    route: routes.Route
    segments: dict
    query: dict
    headers: dict
    body: object

    def but(self, body=None, **additions):
        merged = {part: getattr(self, part) | added for part, added in additions.items()}
        return dataclasses.replace(self, body=self.body if body is None else body, **merged)

    def arguments(self):
        """For `api.call`."""
        query = "&".join(f"{name}={value}" for name, value in self.query.items())
        target = self.route.path.format(**self.segments) + (query and f"?{query}")
        body = self.body if isinstance(self.body, bytes | None) else json.dumps(self.body).encode()
        return self.route.method, target, body, self.headers


def request(route, names):
    """`names` maps a collection, such as `topics`, to the name of an existing member."""
    segments = {name: names.get(parent, "0") for parent, name in re.findall(r"([^/]*)/\{(\w+)\}", route.path)}
    if "/consumers" in route.path:
        segments["group"] = ACTIVE_GROUP
    if "/brokers/" in route.path and "name" in segments:
        segments["name"] = names["broker-configs"]
    if not route.operation:
        body = _first_match(PROXY_BODIES, route)
        headers = {} if body is None and route.method != "POST" else {"content-type": "application/json"}
        return Request(route, segments, _first_match(PROXY_QUERIES, route), headers, body)
    parameters = [it for it in route.operation.get("parameters", []) if it["in"] == "query"]
    query = {it["name"]: value(it["schema"], it["name"], names) for it in parameters if it["required"] or it["name"] == "wait"}
    content = route.operation.get("requestBody", {}).get("content", {})
    if route.path.endswith("/ingest"):
        return Request(route, segments, query, {"content-type": "application/json"}, {"delay": 1})
    if "application/yaml" in content:
        body = {"sinks": SINK, "sources": SOURCE}.get(route.path.split("/")[3], PIPELINE)
        return Request(route, segments, query, {"content-type": "application/json"}, body)
    if "application/json" in content:
        body = value(content["application/json"]["schema"], "", names)
        return Request(route, segments, query, {"content-type": "application/json"}, body)
    if content:
        return Request(route, segments, query, {"content-type": next(iter(content))}, b"\0asm")
    return Request(route, segments, query, {}, None)


def value(schema, field, names):
    """A value with the required fields, and with the shortest wait."""
    schema, known = routes.resolve(schema), FIELDS | {"module": names["modules"]}
    if "enum" in schema:
        return schema["enum"][0]
    if field in known:
        return known[field]
    match routes.types(schema)[:1]:
        case ["array"]:
            return [value(schema["items"], "", names)]
        case ["string"]:
            return "sample"
        case ["boolean"]:
            return False
        case ["integer" | "number"]:
            return schema.get("minimum", 0)
    included = [*schema.get("required", []), "wait"]
    return {name: value(inner, name, names) for name, inner in schema.get("properties", {}).items() if name in included}


def _first_match(table, route):
    return next(found for pattern, found in table.items() if re.fullmatch(pattern, str(route)))
