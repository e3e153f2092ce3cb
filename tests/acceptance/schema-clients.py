#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Unmodified schema registry clients and the HTTP APIs read each other's records, in Avro, Protobuf and JSON Schema.

    schema-clients.py

Each program in schema-clients/ takes one JSON argument with `bootstrap`, `url`, `topic` and `format`. With `schema` and
`value`, it registers the schema and writes the value. With `count`, it prints that many values as JSON lines.
"""

import json
import pathlib
import subprocess
import sys

from tests.clients.http import api
from tests.clients.http.registry import BY_SCHEMA, ask, equal, get, record, text_of, versions
from tests.clients.http.rest_proxy import media, stream, v2

TESTS = pathlib.Path(__file__).resolve().parent.parent
SOURCES, BUILT = TESTS / "acceptance/schema-clients", TESTS / ".cache/schema-clients"
CLIENT_SECONDS_MAX = 120
CLIENTS = {
    "python": [BUILT / "venv/bin/python", SOURCES / "client.py"],
    "kafkajs": ["node", SOURCES / "client.js"],
    "franz-go": [BUILT / "go-client"],
}
STOPS = {"type": "array", "items": {"type": "object", "properties": {"zone": {"type": "string"}}}}
SCHEMAS = {
    "AVRO": record("city.Trip", id="string", seats="int", stops={"type": "array", "items": record("Stop", zone="string")}),
    "PROTOBUF": """syntax = "proto3"; package city;
        message Trip { string id = 1; int32 seats = 2; repeated Stop stops = 3; message Stop { string zone = 1; } }""",
    "JSON": {"title": "Trip", "type": "object", "properties": {"id": {"type": "string"}, "seats": {"type": "integer"}, "stops": STOPS}},
}


def trip(writer):
    return {"id": writer, "seats": -2, "stops": [{"zone": "Zürich ✈"}, {"zone": "b"}]}


def run(client, **job):
    ended = subprocess.run([*CLIENTS[client], json.dumps(job)], capture_output=True, text=True, timeout=CLIENT_SECONDS_MAX)
    assert ended.returncode == 0, f"{client}: {ended.stderr[-2000:]}"
    return [json.loads(line) for line in ended.stdout.splitlines()]


def clients_read_each_other(node, kind):
    name = api.topic(**{"millstream.value.schema.validation": "payload"})
    job = {"bootstrap": node.bootstrap, "url": node.http, "topic": name, "format": kind, "schema": text_of(SCHEMAS[kind])}
    writers = list(CLIENTS)
    if kind == "PROTOBUF":
        # This client omits the message indexes, so only it can read what it writes. Validation refuses such records.
        writers.remove("kafkajs")
        # A descriptor has full type names, so it equals the text only in the normal form.
        ask("PUT", f"/config/{name}-value", {"normalize": True})
    for writer in writers:
        run(writer, **job, value=trip(writer))
    api.write(name, [{"value": trip("native")}], BY_SCHEMA)
    equal(stream(name, {"value": {"data": trip("v3")}})[0]["error_code"], 200)
    expected = [trip(it) for it in (*writers, "native", "v3")]
    for reader in CLIENTS:
        equal(run(reader, **job, count=len(expected)), expected, reader)

    # Of these clients, only Python's knows a GUID in a header.
    expected.append(trip("header"))
    run("python", **job, value=expected[-1], in_header=True)
    equal(run("python", **job, count=len(expected)), expected, "python")
    equal(api.values(api.read(name, BY_SCHEMA)), expected, "native")
    rows = v2("GET", f"/topics/{name}/partitions/0/records?offset=0", accept=media("jsonschema" if kind == "JSON" else kind.lower())).json
    equal([it["value"] for it in rows], expected, "v2")
    equal(get(versions(f"{name}-value")), [1], "all clients register the same schema")


def main():
    subprocess.run([TESTS / "setup", "packages", "schema-clients"], check=True)
    failed = 0
    with api.own_node() as node:
        for kind in SCHEMAS:
            try:
                clients_read_each_other(node, kind)
                print(f"ok      {kind}", flush=True)
            except (AssertionError, subprocess.TimeoutExpired) as error:
                failed += 1
                print(f"FAILED  {kind}: {error}", flush=True)
    print(f"{len(SCHEMAS) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
