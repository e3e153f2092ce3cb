"""What the cases for the schema registry share."""

import json
import uuid
from urllib.parse import quote

from tests.clients.http.api import call, read, topic, write
from tests.clients.http.rest_proxy import encoded
from tests.harness import server

MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"
AS_BYTES, BY_SCHEMA = "?key_format=base64&value_format=base64", "?value_format=schema"


def record(name="Trip", **fields):
    """An Avro record. A field is its type, or a pair of its type and its default."""
    described = [dict(zip(("type", "default"), it if isinstance(it, tuple) else (it,), strict=False)) for it in fields.values()]
    return {"type": "record", "name": name, "fields": [{"name": key, **it} for key, it in zip(fields, described, strict=True)]}


# The same type in each format.
TRIPS = {
    "AVRO": record("city.Trip", id="string", seats="int"),
    "PROTOBUF": 'syntax = "proto3"; package city; message Trip { string id = 1; int32 seats = 2; } message Stop { string zone = 1; }',
    "JSON": {
        "title": "city.Trip", "type": "object", "properties": {"id": {"type": "string"}, "seats": {"type": "integer"}},
        "required": ["id", "seats"], "additionalProperties": False,
    },
}  # fmt: skip
TRIP = {"id": "a", "seats": 2}
# What follows the schema's id. For Protobuf, it starts with the index of the message.
TRIP_BYTES = {"AVRO": b"\x02a\x04", "PROTOBUF": b"\0\n\x01a\x10\x02", "JSON": json.dumps(TRIP).encode()}


def recorded(name):
    return json.loads((server.TESTS / "cases/schemas" / f"{name}.json").read_text())


def text_of(schema):
    return schema if isinstance(schema, str) else json.dumps(schema)


def candidate(schema, kind="AVRO", **more):
    return {"schema": text_of(schema), "schemaType": kind, **more}


def reference(name, subject, version=1):
    return {"name": name, "subject": subject, "version": version}


def ask(method, path, body=None):
    answer = call(method, path, body, {"content-type": MEDIA_TYPE}, ok=200)
    assert answer.headers["content-type"] == MEDIA_TYPE, answer.headers["content-type"]
    return answer.json


def get(path):
    return ask("GET", path)


def fails(code, method, path, body=None, **headers):
    """The request fails with exactly this `error_code` and a message, which is returned."""
    answer = call(method, path, body, {"content-type": MEDIA_TYPE, **headers}, ok=int(str(code)[:3]))
    assert answer.json.keys() == {"error_code", "message"} and answer.json["error_code"] == code, f"not {code}: {answer.text}"
    assert answer.headers["content-type"] == MEDIA_TYPE and answer.json["message"], answer.headers["content-type"]
    return answer.json["message"]


def versions(subject):
    return f"/subjects/{quote(subject, safe='')}/versions"


def register(subject, schema, kind="AVRO", **more):
    return ask("POST", versions(subject), candidate(schema, kind, **more))


def topic_with(schema, kind="AVRO", **configs):
    """A topic, and the id of the schema of its values."""
    name = topic(**configs)
    return name, register(f"{name}-value", schema, kind)["id"]


def guid_header(schema_id, indexes=b""):
    guid = uuid.UUID(get(f"/schemas/ids/{schema_id}")["guid"])
    return {"name": "__value_schema_id", "value_base64": encoded(b"\x01" + guid.bytes + indexes)}


def framed(schema_id, payload):
    return b"\0" + schema_id.to_bytes(4, "big") + payload


def write_bytes(name, *values, ok=200):
    return write(name, [{"value": None if it is None else encoded(it)} for it in values], AS_BYTES, ok)


def stored(name):
    """The values of a topic, in base64."""
    return [row["value"] for row in read(name, AS_BYTES)["records"]]


def equal(found, expected, what=""):
    assert found == expected, f"{what}: {found!r:.1000} is not {expected!r:.1000}"
