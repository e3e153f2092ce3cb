#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures what the schema registry costs: a lookup, many schemas, validation, and a filter on an Avro field.

    tests/bench/schemas.py [--quick] [--no-scan] [lookup] [many] [validation] [filter] [counted-filter]

The binary is $MILLSTREAM, or this checkout's release build. `validation` and `counted-filter` count instructions, and need valgrind.
`--no-scan` counts them without the background scan for corruption, which begins 30 seconds after a start.
`--quick` does a fiftieth of the work, which only shows that the script runs.
"""

import contextlib
import functools
import itertools
import json
import pathlib
import statistics
import struct
import sys
import tempfile
import time
from urllib.parse import urlencode

from confluent_kafka import Producer

from tests.bench import cost, measure
from tests.bench.clients import CLIENT_SECONDS_MAX
from tests.bench.http_node import HttpNode
from tests.bench.security import JSON, PAGE_CACHE, counted_node, running
from tests.harness import server as harness
from tests.harness import wire

SHARE = 50 if "--quick" in sys.argv else 1
ROUNDS, CPU_ROUNDS = 3, 5
LOOKUPS, SCHEMAS, REQUESTS, BATCHES = (it // SHARE for it in (10_000, 100_000, 2_000, 1_000))
VERSIONS_PER_SUBJECT, RECORDS_PER_BATCH = 10, 1000
POLL_SECONDS = 0.05
FILTER = "value.amount > 1000"
VALIDATED = {"by-ids": {"confluent.value.schema.validation": "true"}, "decode": {"millstream.value.schema.validation": "payload"}}
FIELDS = {
    "id": "long", "amount": "int", "status": "string", "region": "string",
    "items": {"type": "array", "items": "int"}, "gift": "boolean", "note": "string",
}  # fmt: skip


def schema(name="Order"):
    fields = [{"name": field, "type": kind} for field, kind in FIELDS.items()]
    return json.dumps({"type": "record", "name": name, "fields": fields}, separators=(",", ":"))


def order(number):
    """One order of each batch passes the filter."""
    amount = number % RECORDS_PER_BATCH or 5000
    return {"id": 10**6 + number, "amount": amount, "status": "shipped", "region": "eu-west", "items": [3, 14], "gift": False, "note": "x" * 67}


def as_json(value):
    return json.dumps(value, separators=(",", ":")).encode()


def as_avro(schema_id, value):
    """An order takes about 100 bytes."""

    def encoded(it):
        if isinstance(it, list):
            return wire.varint(len(it)) + b"".join(map(encoded, it)) + b"\0"
        return wire.varint(len(it)) + it.encode() if isinstance(it, str) else bytes([it]) if isinstance(it, bool) else wire.varint(it)

    return struct.pack(">bi", 0, schema_id) + b"".join(map(encoded, value.values()))


def batch(encode, records):
    return wire.batch_of([(None, encode(order(it))) for it in range(records)])


def write(node, topic, data, count):
    with contextlib.closing(wire.Connection(node.port)) as connection:
        for _ in range(count):
            connection.produce(topic, 0, data)


def ask(node, method, path, body=None, count=1):
    with contextlib.closing(node.http_connection()) as connection:
        for _ in range(count):
            connection.request(method, path, body and as_json(body), JSON if body else {})
            response = connection.getresponse()
            text = response.read()
            assert response.status == 200, text
    return json.loads(text)


def create(node, topic, configs=None):
    node.api("POST", "topics", {"name": topic, "partitions": 1, "configs": configs or {}})


def register(node, topic):
    """Returns a function that encodes an order."""
    return functools.partial(as_avro, ask(node, "POST", f"/subjects/{topic}-value/versions", {"schema": schema()})["id"])


def new_node(directory):
    node = HttpNode(directory, harness.binary())
    node.settings = dict(PAGE_CACHE)
    return running(node)


def cpu_seconds(node, *works):
    """The median for each piece of work. They take turns, and the first round warms up."""
    samples = [[] for _ in works]
    for _ in range(1 + CPU_ROUNDS):
        for work, found in zip(works, samples):
            before = measure.cpu_seconds(node.process_id())
            work()
            found.append(measure.cpu_seconds(node.process_id()) - before)
    return [statistics.median(it[1:]) for it in samples]


def lookup(directory):
    with new_node(directory) as node:
        create(node, "orders")
        register(node, "orders")
        write(node, "orders", batch(as_json, 1), 1)
        paths = ["/schemas/ids/1", "/api/v1/topics/orders/partitions/0/records/0"]
        assert ask(node, "GET", paths[0])["schema"] == schema() and ask(node, "GET", paths[1])["value"] == order(0)
        seconds = cpu_seconds(node, *(functools.partial(ask, node, "GET", it, count=LOOKUPS) for it in paths))
    by_id, read = (it / LOOKUPS * 1e6 for it in seconds)
    print(f"a lookup by id: {by_id:.1f} µs of CPU, a REST read of one record {read:.1f} µs: {by_id / read:.2f}× (at most 1×)")


def load_schemas(node):
    """Writes the records that Confluent's registry would."""
    create(node, "_schemas", {"cleanup.policy": "compact"})
    producer = Producer({"bootstrap.servers": node.bootstrap, "queue.buffering.max.messages": 0, "enable.idempotence": True})
    for number in range(SCHEMAS):
        place = {"subject": f"orders-{number // VERSIONS_PER_SUBJECT}-value", "version": 1 + number % VERSIONS_PER_SUBJECT}
        value = {**place, "id": 1 + number, "schema": schema(f"Order{number}"), "deleted": False}
        producer.produce("_schemas", as_json(value), as_json({"keytype": "SCHEMA", **place, "magic": 1}))
    assert producer.flush(CLIENT_SECONDS_MAX) == 0


def many(directory):
    def restart(schema_id):
        def answers():
            with contextlib.suppress(OSError, AssertionError):
                return ask(node, "GET", f"/schemas/ids/{schema_id}")

        node.stop()
        begun = time.monotonic()
        node.start()
        harness.wait_for(answers, "a lookup succeeds")
        return time.monotonic() - begun, *(measure.resident_mebibytes(node.process_id(), it) for it in ("VmRSS", "VmHWM"))

    def report(what, schema_id):
        seconds, resident, peak = map(statistics.median, zip(*(restart(schema_id) for _ in range(ROUNDS))))
        print(f"{what}: a lookup succeeds {seconds:.2f} s after the start, with {resident:.0f} MiB resident, and {peak:.0f} MiB at the peak")

    with new_node(directory / "one") as node:
        register(node, "orders")
        report("one schema", 1)
    with new_node(directory / "many") as node:
        load_schemas(node)
        report(f"{SCHEMAS:,} schemas of {len(schema('Order12345'))} bytes", SCHEMAS)
        assert len(ask(node, "GET", "/subjects?limit=-1")) == SCHEMAS // VERSIONS_PER_SUBJECT, "subjects are missing"


def validation(directory):
    def counts(topic, requests=REQUESTS):
        """Instructions per request, for each size of a batch."""
        found = {}
        for records, data in batches.items():
            write(node, topic, data, requests // 10)
            rounds = [cost.instructions(node, lambda: write(node, topic, data, requests)) for _ in range(ROUNDS)]
            # The node's periodic work only ever adds instructions.
            found[records] = min(it["million instructions"] for it in rounds) * 1e6 / requests
        return found

    def report(what, found, bound=""):
        for records, count in found.items():
            print(f"a produce request with {records} × 100 bytes: {without[records]:,.0f} instructions without a registry, ", end="")
            print(f"{count:,.0f} {what}: {count / without[records] - 1:+.1%}{bound}")

    batches = {records: batch(functools.partial(as_avro, 1), records) for records in (1, 150)}
    with counted_node(directory, {}) as node:
        without = counts("orders")
        # All names have the same length, and each topic starts empty.
        create(node, "beside")
        for topic, configs in VALIDATED.items():
            create(node, topic, configs)
            register(node, topic)
            with contextlib.suppress(wire.Refused):
                write(node, topic, batch(as_json, 1), 1)
                raise AssertionError(f"{topic} does not validate")
        report("beside a topic with validation", counts("beside"), " (no difference)")
        report("with validation by id", counts("by-ids"), " (at most +10%)")
        report("with validation of the payload", counts("decode", REQUESTS // 2))


def search(node, topic, value_format):
    query, read, matched = {"filter": FILTER, "value_format": value_format}, 0, []
    while query.get("cursor", "") is not None:
        page = node.get(f"topics/{topic}/search?{urlencode(query)}")
        read, query["cursor"] = read + page["progress"]["records_read"], page["next"]
        matched += [it["value"] for it in page["records"]]
    assert (read, matched) == (BATCHES * RECORDS_PER_BATCH, [order(0)] * BATCHES), f"{len(matched)} of {read} records match"


def run_pipeline(node, topic, turns, batches=BATCHES, poll_seconds=POLL_SECONDS):
    name = f"filter-{next(turns)}"
    node.api("PUT", f"pipelines/{name}", {"from": topic, "steps": [{"filter": FILTER}], "to": "large"})
    deadline = time.monotonic() + CLIENT_SECONDS_MAX
    while (step := node.get(f"pipelines/{name}/status")["steps"][0])["received"] < batches * RECORDS_PER_BATCH:
        assert time.monotonic() < deadline, f"the pipeline does not finish: {step}"
        time.sleep(poll_seconds)
    assert (step["passed"], step["rejected"]) == (batches, 0), step
    node.api("DELETE", f"pipelines/{name}")


def write_both_formats(node, batches):
    for topic, encode in [("avro", register(node, "avro")), ("json", as_json)]:
        create(node, topic)
        write(node, topic, batch(encode, RECORDS_PER_BATCH), batches)


def counted_filter(directory):
    """Under valgrind, the node is about twenty times slower, so there are fewer records and polls."""
    batches, turns = BATCHES // 10, itertools.count()
    with counted_node(directory, {}) as node:
        write_both_formats(node, batches)
        works = [functools.partial(run_pipeline, node, it, turns, batches, 20 * POLL_SECONDS) for it in ("avro", "json")]
        rounds = [[cost.instructions(node, it)["million instructions"] for it in works] for _ in range(ROUNDS)]
    avro, plain = (min(it) * 1e6 / batches / RECORDS_PER_BATCH for it in zip(*rounds))
    print(f"a pipeline with a filter on one field: {avro:,.0f} instructions per Avro record, JSON {plain:,.0f}: {avro / plain:.2f}× (at most 1×)")


def filters(directory):
    with new_node(directory) as node:
        write_both_formats(node, BATCHES)
        turns = itertools.count()
        for what, works in {
            "a search": [lambda: search(node, "avro", "schema"), lambda: search(node, "json", "json")],
            "a pipeline": [lambda: run_pipeline(node, "avro", turns), lambda: run_pipeline(node, "json", turns)],
        }.items():
            avro, plain = (it / BATCHES / RECORDS_PER_BATCH * 1e6 for it in cpu_seconds(node, *works))
            print(f"{what} with a filter on one field: {avro:.3f} CPU s per million Avro records, JSON {plain:.3f}: {avro / plain:.2f}× (at most 1×)")


def main():
    sections = {"lookup": lookup, "many": many, "validation": validation, "filter": filters, "counted-filter": counted_filter}
    names = [it for it in sys.argv[1:] if it not in ("--quick", "--no-scan")]
    if not set(names) <= set(sections):
        sys.exit(__doc__)
    sys.stdout.reconfigure(line_buffering=True)
    cost.hide_auxiliary_vector()
    for name in names or sections:
        with tempfile.TemporaryDirectory(prefix="millstream-bench-schemas-") as directory:
            sections[name](pathlib.Path(directory))


if __name__ == "__main__":
    main()
