#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Exceeds each limit of docs/guides/schemas.md, and checks that a node with little memory refuses and keeps working.

    schema-limits.py [CASE...]

Each case has a new node, which cannot allocate more than 1 GiB. Its resident memory may grow by 192 MiB. A case also shows
that the node accepts what is within the limit. The output gives the time of each refusal, and the peak memory during it.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import select
import socket
import sys
import tempfile
import time
import traceback

from tests.bench.measure import resident_mebibytes
from tests.clients.http import api
from tests.clients.http.registry import (
    BY_SCHEMA,
    TRIP,
    TRIPS,
    ask,
    candidate,
    equal,
    fails,
    framed,
    record,
    reference,
    register,
    versions,
)
from tests.clients.http.rest_proxy import unique
from tests.harness import server as harness
from tests.harness import wire
from tests.harness.messages import Request, unsigned_varint

MIB = 1 << 20
# The cap also counts stacks and other pages that are never used. The number of threads depends on the machine.
DATA_BYTES_MAX, GROWTH_MIB_MAX = 1024 * MIB, 192
SETTINGS = {"millstream.log.reserve.bytes": 0, "millstream.acks.durability": "replicated", "message.max.bytes": 16 * MIB}
INVALID_SCHEMA, INVALID_SUBJECT, TOO_LARGE, INCOMPATIBLE, INVALID_RECORD = 42201, 42208, 42209, 40901, 87
IN_OPEN, RESET_PEAK = 0x20, "5"
TOO_DEEP, TOO_LONG, TOO_MANY = "nested more than", "larger than 8 MiB", "more than 1000000 items"
CASES = {}


def case(function):
    CASES[function.__name__] = function
    return function


class Node(harness.Millstream):
    def __init__(self, directory):
        super().__init__(directory, SETTINGS, wrapper=["prlimit", f"--data={DATA_BYTES_MAX}"])

    def start(self):
        super().start()
        self.idle_mib = resident_mebibytes(self.process_id())
        return self

    def expect_little_memory(self):
        peak = resident_mebibytes(self.process_id(), "VmHWM")
        assert peak - self.idle_mib <= GROWTH_MIB_MAX, f"the node has grown from {self.idle_mib:.0f} to {peak:.0f} MiB"
        return peak

    def refusal(self, what, reason, attempt):
        """`attempt` returns the node's message."""
        self.expect_little_memory()
        pathlib.Path(f"/proc/{self.process_id()}/clear_refs").write_text(RESET_PEAK)
        begun = time.monotonic()
        message = attempt()
        print(f"{(time.monotonic() - begun) * 1000:7.0f} ms {self.expect_little_memory():4.0f} MiB  {what}")
        assert reason in message, f"{what}: {reason!r} is not in {message!r:.500}"

    def refuses(self, what, reason, schema, kind, code=INVALID_SCHEMA, subject=None, **more):
        body = json.dumps(candidate(schema, kind, **more))
        self.refusal(f"{kind}: {what}", reason, lambda: fails(code, "POST", versions(subject or unique()), body))


class Values:
    """A schema, a topic that takes any bytes, and one that validates the payload. JSON is text, so that it can nest deeply."""

    def __init__(self, node, schema, kind):
        self.node, self.kind = node, kind
        self.open, self.validated = api.topic(), api.topic(**{"millstream.value.schema.validation": "payload"})
        self.id, _ = (register(f"{it}-value", schema, kind)["id"] for it in (self.open, self.validated))

    def produce(self, topic, batch):
        data = [{"Name": topic, "PartitionData": [{"Index": 0, "Records": batch}]}]
        response = Request(self.node.port, "produce", 9, {"Acks": -1, "TimeoutMs": 30_000, "TopicData": data}).response()
        return response["Responses"][0]["PartitionResponses"][0]

    def stored(self, payload):
        """Returns the batch, and a function that reads its record."""
        batch = wire.batch(framed(self.id, payload))
        written = self.produce(self.open, batch)
        equal(written["ErrorCode"], 0)
        return batch, lambda: api.call("GET", f"/api/v1/topics/{self.open}/partitions/0/records/{written['BaseOffset']}{BY_SCHEMA}", ok=200).json

    def takes_bytes(self, payload):
        batch, read = self.stored(payload)
        equal(read().get("value_error"), None)
        equal(self.produce(self.validated, batch)["ErrorCode"], 0)

    def refuses_bytes(self, what, reason, payload, reading=True, validating=True):
        def validate():
            found = self.produce(self.validated, batch)
            equal(found["ErrorCode"], INVALID_RECORD)
            return found["ErrorMessage"]

        batch, read = self.stored(payload)
        if reading:
            self.node.refusal(f"{self.kind}: reading {what}", reason, lambda: read().get("value_error", ""))
        if validating:
            self.node.refusal(f"{self.kind}: validating {what}", reason, validate)

    def write(self, text, status):
        return api.call("POST", api.records(self.open, BY_SCHEMA), '{"records":[{"value":' + text + "}]}", ok=status).json

    def takes_json(self, text):
        self.write(text, 200)

    def refuses_json(self, what, reason, text):
        self.node.refusal(f"{self.kind}: writing {what}", reason, lambda: self.write(text, 422)["detail"])


def nested(before, inner, after, depth):
    return before * depth + inner + after * depth


def array(items):
    return {"type": "array", "items": items}


def repeated(item, count):
    return f"[{','.join([item] * count)}]"


def chain(length, link, last):
    """A JSON Schema in which each definition refers to the next."""
    pointers = [{"$ref": f"#/definitions/{it}"} for it in range(length + 1)]
    return {"allOf": pointers[:1], "definitions": {**dict(enumerate(map(link, pointers[1:]))), length: last}}


def padded(kind, size, name="Padded"):
    """A schema of exactly `size` bytes, as the registry prints it."""
    form = {
        "AVRO": f'{{"type":"record","name":"{name}","doc":"%s","fields":[]}}',
        "PROTOBUF": f'syntax = "proto3";\n\noption java_package = "%s";\n\nmessage {name} {{\n}}\n',
        "JSON": '{"description":"%s"}',
    }[kind]
    return form % ("a" * (size - len(form % "")))


@case
def subject_name(node):
    register("a" * 1024, '"int"')
    node.refuses("a subject of 1,025 bytes", "1024 bytes", '"int"', "AVRO", INVALID_SUBJECT, "a" * 1025)


@case
def schema_size(node):
    for kind in TRIPS:
        register(unique(), padded(kind, MIB), kind)
        node.refuses("a schema of 1 MiB and a byte", "1 MiB", padded(kind, MIB + 1), kind, TOO_LARGE)
    parts = [reference(f"Part{it}", f"part-{it}") for it in range(8)]
    for part in parts:
        register(part["subject"], padded("AVRO", MIB, part["name"]))
    register(unique(), padded("AVRO", MIB), references=parts[1:])
    node.refuses("over 8 MiB with its references", "8 MiB", '"int"', "AVRO", references=parts)


@case
def references(node):
    def enum(number):
        return {"type": "enum", "name": f"E{number}", "symbols": ["A"]}

    known = [reference(f"E{it}", f"enum-{it}") for it in range(1001)]
    for number in range(1000):
        # Over 10^12 paths lead from the sixtieth schema to the first, so each must be resolved only once.
        register(f"enum-{number}", enum(number), references=known[max(0, number - 2) : number] if number < 60 else [])
    register("enum-1000", enum(1000), references=known[:1000])
    node.refuses("1,001 direct references", "1000", '"int"', "AVRO", references=known)
    node.refuses("1,001 references through one", "1000", '"int"', "AVRO", references=known[1000:])


@case
def schema_nesting(node):
    for kind, limit, reason, parts in [
        ("AVRO", 100, TOO_DEEP, ('{"type":"array","items":', '"int"', "}")),
        ("JSON", 100, TOO_DEEP, ('{"items":', "true", "}")),
        ("PROTOBUF", 31, "nest", ("message A {", "", "}")),
    ]:
        register(unique(), nested(*parts, limit), kind)
        for depth in (limit + 1, 40_000):
            node.refuses(f"a schema of {depth:,} levels", reason, nested(*parts, depth), kind)
    node.refuses("an option of 200,000 levels", TOO_DEEP, f"option (a) = {nested('{a:', '1', '}', 200_000)};", "PROTOBUF")
    ring = [record(f"R{it}", next=f"R{(it + 1) % 5000}") for it in range(5000)]
    node.refuses("5,000 types that each use the next", TOO_DEEP, ring, "AVRO")


@case
def value_nesting(node):
    def messages(depth):
        heads, size = [], 0
        for _ in range(depth - 1):
            heads.append(b"\n" + unsigned_varint(size))
            size += len(heads[-1])
        return b"\0" + b"".join(reversed(heads))

    def objects(depth):
        return nested('{"next":', "{}", "}", depth - 1)

    for kind, schema, encoded in [
        ("AVRO", record(next=(["null", "Trip"], None)), lambda depth: b"\2" * (depth - 1) + b"\0"),
        ("PROTOBUF", 'syntax = "proto3"; message Trip { Trip next = 1; }', messages),
        ("JSON", {"properties": {"next": {"$ref": "#"}}}, lambda depth: objects(depth).encode()),
    ]:
        values = Values(node, schema, kind)
        values.takes_json(objects(100))
        values.takes_bytes(encoded(100))
        for depth in (101, 50_000):
            values.refuses_json(f"{depth:,} levels", TOO_DEEP, objects(depth))
            # A read passes JSON on without building it.
            values.refuses_bytes(f"{depth:,} levels", TOO_DEEP, encoded(depth), reading=kind != "JSON")
    endless = Values(node, record(next=("Trip", {})), "AVRO")
    endless.refuses_json("a default that never ends", TOO_DEEP, "{}")
    endless.refuses_bytes("a type that never ends", TOO_DEEP, b"")


@case
def value_size(node):
    word = "a" * (MIB // 16 - 100)
    defaults = Values(node, array(record(text=("string", word))), "AVRO")
    defaults.takes_json(repeated("{}", 128))
    for count in (129, 500_000):
        defaults.refuses_json(f"{count:,} defaults of 64 KiB", TOO_LONG, repeated("{}", count))
    # The name of a symbol or a field is in the JSON, but not in the bytes. Validation builds no JSON.
    symbols = Values(node, array({"type": "enum", "name": "Word", "symbols": [word]}), "AVRO")
    fields = Values(node, f'syntax = "proto3"; message A {{ repeated A list = 1; bool {word} = 2; }}', "PROTOBUF")
    for values, encoded in [(symbols, lambda count: wire.varint(count) + bytes(count + 1)), (fields, lambda count: b"\0" + b"\n\2\x10\1" * count)]:
        values.takes_bytes(encoded(127))
        for count in (129, 100_000):
            values.refuses_bytes(f"{count:,} names of 64 KiB", TOO_LONG, encoded(count), validating=False)
    Values(node, '"bytes"', "AVRO").refuses_bytes("a length of 2^60 bytes", "end too early", wire.varint(2**60))


@case
def stored_size(node):
    """Only a Kafka client can send this much, because the body of an HTTP request is limited too."""
    Values(node, {"type": "string"}, "JSON").refuses_bytes("a text of over 8 MiB", TOO_LONG, json.dumps("a" * 8 * MIB).encode())


@case
def value_items(node):
    nulls = Values(node, array("null"), "AVRO")
    nulls.takes_bytes(wire.varint(999_999) + b"\0")
    for count in (1_000_001, 2**60):
        nulls.refuses_bytes(f"{count:,} items of no bytes", TOO_MANY, wire.varint(count) + b"\0")
    # Each record has two fields of the one before, and none takes a byte.
    doubled = record("R0")
    for level in range(1, 25):
        doubled = record(f"R{level}", a=doubled, b=f"R{level - 1}")
    Values(node, doubled, "AVRO").refuses_bytes("2^25 empty records", TOO_MANY, b"")
    numbers = repeated("0", 1_000_001)
    Values(node, array("int"), "AVRO").refuses_json("1,000,001 numbers", TOO_MANY, numbers)
    packed = Values(node, 'syntax = "proto3"; message A { repeated int32 list = 1; }', "PROTOBUF")
    packed.refuses_json("1,000,001 numbers", TOO_MANY, f'{{"list":{numbers}}}')
    packed.refuses_bytes("1,000,001 numbers", TOO_MANY, b"\0\n" + unsigned_varint(1_000_001) + bytes(1_000_001))


@case
def small_messages(node):
    """Their number is within the limit, and their 1.3 MB decode to 10 MB."""
    values = Values(node, 'syntax = "proto3"; message A { repeated A list = 1; bool is_delivered = 2; }', "PROTOBUF")
    values.refuses_bytes("330,000 small messages", TOO_LONG, b"\0" + b"\n\2\x10\1" * 330_000, validating=False)


@case
def json_items(node):
    values, numbers = Values(node, array({"type": "integer"}), "JSON"), repeated("0", 1_000_001)
    values.takes_json(repeated("0", 999_999))
    values.refuses_json("1,000,001 numbers", TOO_MANY, numbers)
    values.refuses_bytes("1,000,001 numbers", TOO_MANY, numbers.encode(), reading=False)


@case
def recursion(node):
    for kind, first, second in [
        ("AVRO", record(a=["null", "Trip"], b=array("Trip")), record(a=["null", "Trip"], b=array("Trip"), c=("int", 0))),
        ("PROTOBUF", "message A { optional A a = 1; repeated A b = 2; }", "message A { optional A a = 1; repeated A c = 3; }"),
        ("JSON", *({"title": it, "properties": {"a": {"$ref": "#"}, "b": array({"$ref": "#"})}} for it in "12")),
    ]:
        equal([register(kind, it, kind)["version"] for it in (first, second)], [1, 2])
    # The comparison reaches the last definition by 2^40 paths.
    old, new = (chain(40, lambda it: {"properties": {"a": it, "b": it}}, {"type": kind}) for kind in ("integer", "string"))
    register("paths", old, "JSON")
    node.refuses("a changed type behind 2^40 paths", "", new, "JSON", INCOMPATIBLE, "paths")
    node.refuses("a $ref to itself", "loop", {"$ref": "#"}, "JSON")
    node.refuses("a loop through anyOf and not", "loop", {"anyOf": [{"type": "null"}, {"not": {"$ref": "#"}}]}, "JSON")


@case
def subschemas(node):
    def doubling(length):
        return chain(length, lambda it: {"allOf": [it, it]}, {"type": "integer"})

    def links(count, last=True):
        """`allOf` and its `$ref` are the first two."""
        return chain(count - 2, lambda it: it, last)

    Values(node, doubling(14), "JSON").takes_json("1")
    for length in (15, 40):
        node.refuses(f"about 2^{length + 2} subschemas for one value", "100000 subschemas", doubling(length), "JSON")
    register(unique(), links(100), "JSON")
    for count in (101, 10_000):
        node.refuses(f"a chain of {count:,} links", "chain", links(count), "JSON")
    lists = Values(node, links(50, array({"$ref": "#"})), "JSON")
    lists.takes_json(nested("[", "", "]", 5))
    lists.refuses_json("100 levels of 50 links each", TOO_DEEP, nested("[", "", "]", 100))
    branches = Values(node, {"anyOf": [array({"$ref": "#"}), array({"$ref": "#"}) | {"minItems": 0}]}, "JSON")
    branches.takes_json(nested("[", "", "]", 90))
    branches.refuses_json("a wrong item behind 2^90 paths", "does not satisfy", nested("[", "1", "]", 90))


@case
def patterns(node):
    for what, pattern in [("a repeated scan", "((?=.*a).)*"), ("10^9 repetitions", "((a{1000}){1000}){1000}")]:
        node.refuses(f"a pattern with {what}", "pattern", {"pattern": pattern}, "JSON")
    words = Values(node, {"pattern": "^(a+)+$"}, "JSON")
    words.takes_json(json.dumps("a" * 100_000))
    words.refuses_json("a text that no backtracking matcher finishes", "does not match", json.dumps("a" * 100_000 + "b"))
    guarded = Values(node, {"pattern": "^((?!b)a+)+$"}, "JSON")
    guarded.takes_json(json.dumps("a" * 1000))
    guarded.refuses_json("such a text for a pattern with a lookahead", "backtracking", json.dumps("a" * 100_000 + "b"))


@contextlib.contextmanager
def watched(file):
    """Yields a descriptor that becomes readable when any process opens the file."""
    libc = ctypes.CDLL(None)
    with open(libc.inotify_init(), "rb", buffering=0) as events:
        assert libc.inotify_add_watch(events.fileno(), os.fsencode(file), IN_OPEN) >= 0, f"cannot watch {file}"
        yield events


@case
def nothing_is_fetched(node):
    file = node.directory / "stop.json"
    file.write_text('{"type": "string"}')
    with socket.create_server(("127.0.0.1", 0)) as listener, watched(file) as events:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/stop.json"
        register("stop", {"type": "integer"}, "JSON")
        for what, address in [("a URL", url), ("a file", file.as_uri()), ("a path", str(file))]:
            node.refuses(f"a $ref to {what}", "never fetched", {"$ref": address}, "JSON")
            beside = {"$id": address.replace("stop.json", "trip.json"), "items": {"$ref": "stop.json"}}
            node.refuses(f"a $ref relative to {what}", "never fetched", beside, "JSON")
            node.refuses(f"an import of {what}", "", f'import "{address}"; message A {{ optional Stop a = 1; }}', "PROTOBUF")
            Values(node, {"$schema": address}, "JSON").takes_json("1")
            register("named", {"$ref": address}, "JSON", references=[reference(address, "stop")])
            ask("POST", f"/compatibility{versions('named')}/latest", candidate({"$schema": address}, "JSON"))
        equal(select.select([listener, events], [], [], 0)[0], [], "what the node has opened")
        with socket.create_connection(listener.getsockname()), file.open():
            harness.wait_for(lambda: len(select.select([listener, events], [], [], 0)[0]) == 2, "the test notices its own access")


def run(function):
    with tempfile.TemporaryDirectory(prefix="millstream-schema-limits-") as directory:
        node = Node(directory)
        try:
            with api.using(node.start().http):
                function(node)
                afterwards = Values(node, TRIPS["AVRO"], "AVRO")
                afterwards.takes_json(json.dumps(TRIP))
                equal(api.values(api.read(afterwards.open, BY_SCHEMA)), [TRIP])
            node.expect_little_memory()
            assert "panicked" not in node.log_file.read_text(errors="replace"), "the node has panicked"
            return True
        except (AssertionError, OSError, harness.ServerError):
            print(traceback.format_exc(), node.log_tail(5), sep="")
            return False
        finally:
            node.kill()


def main():
    names, failed = sys.argv[1:] or list(CASES), 0
    if not set(names) <= set(CASES):
        sys.exit(f"{__doc__}\nThe cases: {' '.join(CASES)}")
    sys.stdout.reconfigure(line_buffering=True)
    for name in names:
        has_passed = run(CASES[name])
        print(f"{'ok' if has_passed else 'FAILED'} {name}")
        failed += not has_passed
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
