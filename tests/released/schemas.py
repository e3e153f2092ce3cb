"""Fills the schema registry and writes records with its schemas, then reads both and registers more."""

import base64
import json
import pathlib
from typing import Any, NamedTuple

from tests.harness.cluster import until
from tests.released.comparison import differences
from tests.released.node import Cases, Findings, Node
from tests.released.stored import START_MS


class Format(NamedTuple):
    """The topic of this name has values whose schema references that of the subject `NAME-part`."""

    type: str
    reference: str
    part: str
    whole: str
    # VALUE in this format, written by hand from the format's specification.
    encoded: bytes


def _avro(name: str, **fields: str) -> str:
    return json.dumps({"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]})


VALUE = {"id": 7, "place": {"city": "Bern"}}
FORMATS = {
    "avro": Format("AVRO", "Place", _avro("Place", city="string"), _avro("Trip", id="long", place="Place"), b"\x0e\x08Bern"),
    "protobuf": Format(
        "PROTOBUF",
        "place.proto",
        'syntax = "proto3"; message Place { string city = 1; }',
        'syntax = "proto3"; import "place.proto"; message Trip { int32 id = 1; Place place = 2; }',
        b"\x00\x08\x07\x12\x06\x0a\x04Bern",
    ),
    "json": Format(
        "JSON",
        "place.json",
        json.dumps({"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}),
        json.dumps({"type": "object", "properties": {"id": {"type": "integer"}, "place": {"$ref": "place.json"}}}),
        b'{"id":7,"place":{"city":"Bern"}}',
    ),
}
# Its first version is soft-deleted, and its level admits any change.
CHANGED = "changed"
READ_ONLY = ":.archive:frozen"
LEVELS = {"/config": "FULL", f"/config/{CHANGED}-value": "NONE", "/config/avro-value": "FORWARD_TRANSITIVE"}


def _register(node: Node, subject: str, schema: str, **fields: Any) -> int:
    return node.api("POST", f"/subjects/{subject}/versions", {"schema": schema, **fields})["id"]


def _register_whole(node: Node, name: str) -> int:
    form = FORMATS[name]
    references = [{"name": form.reference, "subject": f"{name}-part", "version": 1}]
    return _register(node, f"{name}-value", form.whole, schemaType=form.type, references=references)


def _write(node: Node, topic: str, value: Any) -> None:
    # A node stores a JSON Schema value as it was sent.
    body = json.dumps({"records": [{"value": value, "timestamp": START_MS}]}, separators=(",", ":"))
    node.api("POST", f"topics/{topic}/records?value_format=schema", body)


def fill(node: Node, _release: pathlib.Path) -> dict[str, Any]:
    ids = {}
    for name, form in FORMATS.items():
        _register(node, f"{name}-part", form.part, schemaType=form.type)
        ids[name] = _register_whole(node, name)
        node.create_topic(name, 1, {"confluent.value.schema.validation": "true"})
        _write(node, name, VALUE)

    for path, level in LEVELS.items():
        node.api("PUT", path, {"compatibility": level})
    node.create_topic(CHANGED)
    for schema, value in (('"string"', "old"), ('"long"', 2)):
        _register(node, f"{CHANGED}-value", schema)
        _write(node, CHANGED, value)
    node.api("DELETE", f"/subjects/{CHANGED}-value/versions/1")

    _register(node, READ_ONLY, '"boolean"')
    node.api("PUT", f"/mode/{READ_ONLY}", {"mode": "READONLY"})

    # No schema that is left has the highest ID.
    highest_id = _register(node, "erased", '"double"')
    node.api("DELETE", "/subjects/erased")
    node.api("DELETE", "/subjects/erased?permanent=true")
    return {"ids": ids, "highest_id": highest_id, "found": _snapshot(node)}


def _snapshot(node: Node) -> dict[str, Any]:
    until(lambda: node.request("GET", "/subjects")[0] == 200, "the registry is loaded")
    paths = ["/subjects", "/subjects?deleted=true", "/contexts", f"/mode/{READ_ONLY}", *LEVELS]
    for subject in node.get("/subjects?deleted=true&subjectPrefix=:*:"):
        versions = f"/subjects/{subject}/versions"
        paths.append(versions)
        paths += [f"{versions}/{version}?deleted=true" for version in node.get(f"{versions}?deleted=true")]
    paths += [f"/subjects/{name}-part/versions/1/referencedby" for name in FORMATS]
    return {path: node.get(path) for path in paths}


def cases(node: Node, _release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    yield "schemas", differences(recorded["found"], _snapshot(node))
    yield "records_with_schemas", list(_check_records(node, recorded["ids"]))
    yield "schema_rules", list(_check_rules(node))
    yield "schema_ids", list(_check_ids(node, recorded))


def _check_records(node: Node, ids: dict[str, int]) -> Findings:
    for name, form in FORMATS.items():
        _write(node, name, VALUE)
        stored = base64.b64encode(b"\0" + ids[name].to_bytes(4) + form.encoded).decode()
        for value_format, value in (("schema", VALUE), ("base64", stored)):
            found = [record["value"] for record in node.read(name, value_format)]
            yield from differences([value, value], found, f"{name} as {value_format}")

    yield from differences(["old", 2], [record["value"] for record in node.read(CHANGED, "schema")], CHANGED)


def _check_rules(node: Node) -> Findings:
    incompatible = {"schema": '"int"'}
    requests = {
        "the level of a subject": (409, "POST", "/subjects/avro-value/versions", incompatible),
        "the level NONE": (200, "POST", f"/subjects/{CHANGED}-value/versions", {"schema": '"bytes"'}),
        "a read-only subject": (422, "POST", f"/subjects/{READ_ONLY}/versions", incompatible),
        "a referenced version": (422, "DELETE", "/subjects/avro-part/versions/1"),
        "a value without a schema": (422, "POST", "topics/avro/records", {"records": [{"value": 1}]}),
    }
    for name, (status, *request) in requests.items():
        yield from differences(status, node.request(*request)[0], f"the status for {name}")


def _check_ids(node: Node, recorded: dict[str, Any]) -> Findings:
    # A serializer registers its schema at each start.
    yield from differences(recorded["ids"], {name: _register_whole(node, name) for name in FORMATS}, "known schemas")

    used = recorded["highest_id"]
    if node.request("GET", f"/schemas/ids/{used}")[0] != 404:
        yield f"the ID {used} of a permanently deleted schema is in use"
    if (new_id := _register(node, "new", '"float"')) <= used:
        yield f"a new schema has the ID {new_id}, but those up to {used} were given out"
