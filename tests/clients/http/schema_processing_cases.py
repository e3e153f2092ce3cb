"""Processors and pipelines that read and write records with schemas. The cases encode the expected bytes themselves."""

import collections
import contextlib
import functools
import json
import pathlib
import tempfile
import urllib.parse

from tests.clients.http import processors
from tests.clients.http.api import KEEPS, TOPICS, call, case, read, topic, write
from tests.clients.http.pipeline_api_cases import millstream, preview, settled, shown, topics_of
from tests.clients.http.plugin_files import send_module, upload, upload_example
from tests.clients.http.processors import counting, everything, headers, specification
from tests.clients.http.registry import (
    AS_BYTES,
    equal,
    fails,
    framed,
    get,
    guid_header,
    record,
    register,
    stored,
    text_of,
    topic_with,
    versions,
    write_bytes,
)
from tests.clients.http.rest_proxy import encoded, unique
from tests.harness import server, wire

RIDE_SCHEMAS = {
    "AVRO": record("Ride", zone="string", seats="int", at={"type": "long", "logicalType": "timestamp-millis"}),
    "PROTOBUF": 'syntax = "proto3"; message Ride { string zone = 1; int32 seats = 2; int64 at = 3; }',
    "JSON": {"type": "object", "properties": {"zone": {"type": "string"}, "seats": {"type": "integer"}, "at": {"type": "integer"}}},
}
MINUTE = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
GLOBAL = {"type": "global"}
# A whole minute.
START_MS = 1_700_000_040_000
RIDES = [{"zone": "abc"[n * n % 5 % 3], "seats": n % 4 + 1, "at": START_MS + n * 17_000} for n in range(12)]
LARGE = [it for it in RIDES if it["seats"] == 4]
SUM_OF_SEATS = {"aggregate": "sum", "value_field": "seats"}
SCHEMA_HEADER, TRACE = "__value_schema_id", {"name": "trace", "value": "7"}
# A case waits for the commit of each processor.
Processor = functools.partial(processors.Processor, commit_interval_ms=50)


def unsigned(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + unsigned(number >> 7)


def avro(*fields):
    """A record of strings and integers."""
    return b"".join(wire.varint(len(it)) + it.encode() if isinstance(it, str) else wire.varint(it) for it in fields)


def payload(kind, ride):
    """What follows the id. For Protobuf, it starts with the index of the message."""
    zone, seats, at = ride.values()
    return {
        "AVRO": avro(zone, seats, at),
        "PROTOBUF": b"\0\n\1" + zone.encode() + b"\x10" + unsigned(seats) + b"\x18" + unsigned(at),
        "JSON": json.dumps(ride, separators=(",", ":")).encode(),
    }[kind]


class Rides:
    """A topic with RIDES. Those in the middle name their schema by a header."""

    def __init__(self, kind="AVRO"):
        self.kind, (self.topic, self.id) = kind, topic_with(RIDE_SCHEMAS[kind], kind, **KEEPS)
        indexes = bytes(kind == "PROTOBUF")
        header, rows = guid_header(self.id, indexes), []
        for number, ride in enumerate(RIDES):
            by_id = framed(self.id, payload(kind, ride)), [TRACE]
            value, more = by_id if number % 8 < 4 else (payload(kind, ride).removeprefix(indexes), [TRACE, header])
            rows.append({"key": encoded(ride["zone"].encode()), "value": encoded(value), "headers": more})
        write(self.topic, rows, AS_BYTES)

    def where(self, holds):
        """The stored contents of the rides that meet the condition."""
        return [content for content, ride in zip(contents(self.topic), RIDES, strict=False) if holds(ride)]


def contents(name):
    return [(row["value"], row["headers"]) for row in read(name, AS_BYTES)["records"]]


def letters(name):
    """The value in base64 and the reason of each dead letter."""
    rows = read(name, AS_BYTES)["records"]
    return [(row["value"], next(it["value"] for it in row["headers"] if it["name"] == "dead-letter.reason")) for row in rows]


def router(text, **fields):
    module = send_module((server.ROOT / "demo/route-by-text.wasm").read_bytes())
    return {"module": module, "config": {"text": text}, "input_format": "schema", **fields}


def summing(window, **fields):
    return counting(upload("window-aggregates"), window, input_format="schema", **fields) | {"config": SUM_OF_SEATS}


def running_totals():
    """The zone of each ride, and the seats of that zone so far."""
    totals = collections.Counter()
    for ride in RIDES:
        totals[ride["zone"]] += ride["seats"]
        yield ride["zone"], totals[ride["zone"]]


def seats_by_minute():
    totals = collections.Counter()
    for ride in RIDES:
        totals[ride["at"] // 60_000 * 60_000, ride["zone"]] += ride["seats"]
    return dict(totals)


@case
def a_json_module_sums_a_decoded_field_in_windows_of_a_decoded_time():
    for kind in RIDE_SCHEMAS:
        with Processor(Rides(kind).topic, **summing(MINUTE, time="field:at")) as sums:
            equal({(start, key): total for start, _, key, total in sums.results()}, seats_by_minute(), kind)


@case
def a_filter_a_rekey_and_a_table_forward_the_stored_bytes_and_their_header():
    for kind in RIDE_SCHEMAS:
        rides = Rides(kind)
        with (
            Processor(rides.topic, **router('"seats":4')) as large,
            Processor(rides.topic, rekey={"field": "seats"}, input_format="schema") as rekey,
            Processor(rides.topic, table={}, input_format="schema") as table,
        ):
            equal(contents(large.wait().output), rides.where(LARGE.__contains__), kind)
            equal([contents(it.wait().output) for it in (rekey, table)], [contents(rides.topic)] * 2, kind)
            equal([it["key"] for it in read(rekey.output, "?value_format=base64")["records"]], [str(it["seats"]) for it in RIDES])
            equal({it["key"]: it["value"]["seats"] for it in table.state()["entries"]}, {it["zone"]: it["seats"] for it in RIDES})


@case
def a_join_pairs_decoded_values_and_drops_the_schema_header():
    zones, zone_id = topic_with(record("Zone", city="string"), **KEEPS)
    write(zones, [{"key": encoded(b"a"), "value": encoded(framed(zone_id, avro("Ulm"))), "timestamp": 0}], AS_BYTES)
    with Processor(Rides("PROTOBUF").topic, join={"type": "stream-table", "kind": "inner", "with": zones}, input_format="schema") as join:
        found = [(row["value"], row["headers"]) for row in everything(join.wait().output)]
        equal(found, [([it, {"city": "Ulm"}], [TRACE]) for it in RIDES if it["zone"] == "a"])


@case
def results_keep_the_schema_of_their_deployment_until_it_names_the_subject_again():
    rides, subject, again = Rides(), unique(), unique()
    first = register(subject, '"int"')["id"]
    with Processor(rides.topic, **summing(GLOBAL, output_subject=subject)) as sums:
        equal((sums.described["output_subject"], sums.described["output_schema_id"]), (subject, first))
        expected = [encoded(framed(first, avro(total))) for _, total in running_totals()]
        equal(stored(sums.wait().output), expected)

        second = register(subject, '"long"')["id"]
        TOPICS.append(again)
        call("POST", f"{sums.path}/replay", {"from": "earliest", "output": again}, ok=200)
        sums.wait()
        equal(stored(again), expected)
        kept = {name: it for name, it in sums.specification.items() if name not in ("input_format", "output_subject")} | {"output": again}
        for change, schema_id in (({}, first), ({"output_subject": subject}, second), ({"output_subject": None}, None)):
            described = call("PUT", sums.path, kept | change, ok=200).json
            equal((described["input_format"], described.get("output_schema_id")), ("schema", schema_id), change)
        assert "input_format" in call("PUT", sums.path, kept | {"input_format": "bytes"}, ok=409).text


@case
def an_output_subject_converts_forwarded_values_of_the_first_output_only():
    rides, subject, others = Rides("JSON"), unique(), topic()
    for kind in ("AVRO", "PROTOBUF"):
        schema_id = register(f"{subject}-{kind}", RIDE_SCHEMAS[kind], kind)["id"]
        routing = router("", output_subject=f"{subject}-{kind}", extra_outputs=[others]) | {"config": {"text": '"seats":4', "others": "route"}}
        with Processor(rides.topic, **routing) as large:
            equal(contents(large.wait().output), [(encoded(framed(schema_id, payload(kind, it))), [TRACE]) for it in LARGE], kind)
    equal(contents(others), rides.where(lambda it: it not in LARGE) * 2)
    with Processor(rides.topic, **router("", output_subject=f"{rides.topic}-value")) as copy:
        equal(contents(copy.wait().output), contents(rides.topic), "the subject has their schema")


@case
def undecodable_records_and_unencodable_results_become_dead_letters():
    (name, schema_id), subject = topic_with(RIDE_SCHEMAS["AVRO"]), unique()
    output_id = register(subject, record("Short", zone="string", seats="int", at="long"))["id"]
    cut, unknown = framed(schema_id, payload("AVRO", RIDES[0])[:-1]), framed(2**31 - 1, b"")
    misfit = json.dumps(RIDES[1] | {"seats": "two"}).encode()
    write_bytes(name, payload("JSON", RIDES[0]), cut, unknown, misfit, payload("JSON", RIDES[2]))
    fields = router("zone", output_subject=subject)
    reasons = {encoded(cut): "does not fit", encoded(unknown): "not registered", encoded(misfit): "seats"}
    with Processor(name, **fields) as copy:
        equal(stored(copy.wait().output), [encoded(framed(output_id, payload("AVRO", RIDES[it]))) for it in (0, 2)])
        found = letters(copy.dead_letters)
        assert len(found) == 3 and all(reasons[value] in reason for value, reason in found), found
        tried = call("POST", f"{copy.path}/test", copy.specification, ok=200).json
        equal([it["value"] for it in tried["results"]], [RIDES[0], RIDES[2]])
        equal(sorted(it["reason"] for it in tried["rejections"]), sorted(reason for _, reason in found))
    for field, value in (("output_subject", "http-absent"), ("input_format", "avro")):
        refusal = call("PUT", f"/api/v1/processors/{unique()}", specification(name, **fields | {field: value}))
        equal(refusal.problem(422, "invalid_field")["field"], field)


@case
def a_module_that_rewrites_a_value_drops_the_schema_header():
    rides = Rides("JSON")
    for input_format in ("schema", "bytes"):
        with Processor(rides.topic, module=upload_example("typed-upper-case"), input_format=input_format) as upper:
            found = contents(upper.wait().output)
            # The records from the fifth on name their schema by a header, so their bytes are JSON in both formats.
            equal(found[4:8], [(encoded(payload("JSON", it).upper()), [TRACE]) for it in RIDES[4:8]], input_format)


@case
def a_module_looks_up_and_registers_schemas_but_not_in_a_test():
    commands, subject = topic(), unique()
    # No other subject has these schemas, so their ids name this one.
    old, new = (f'{{"type":"enum","name":"{subject.replace("-", "_")}","symbols":[{it}]}}' for it in ('"A"', '"A","B"'))
    first = register(subject, old)["id"]
    texts = [f"id {first}", f'register {subject} AVRO "string"', f"register {subject} AVRO {new}"]
    write(commands, [{"value": it} for it in texts], "?value_format=text")
    module = upload_example("schema-tour")
    tried = call("POST", f"/api/v1/processors/{unique()}/test", specification(commands, module=module), ok=200).json
    equal((len(tried["results"]) + len(tried["rejections"]), get(versions(subject))), (3, [1]))
    with Processor(commands, module=module) as tour:
        found = [it["value"] for it in read(tour.wait().output, "?value_format=text")["records"]]
        second = get(f"{versions(subject)}/2")["id"]
        equal(found, [f"{first} {subject} 1 AVRO {old}", f"{second} {subject} 2 AVRO {new}"])
        [(_, reason)] = letters(tour.dead_letters)
        assert "incompatible" in reason, reason


def pipeline(source, *steps, **fields):
    TOPICS.append(output := unique())
    return {"from": source, "steps": steps, "to": output, **fields}


@contextlib.contextmanager
def applied(source, *steps, **fields):
    """Yields the name and the output of a pipeline that has processed its input."""
    name, wanted = unique(), pipeline(source, *steps, **fields)
    call("PUT", f"/api/v1/pipelines/{name}", wanted, ok=201)
    try:
        settled(name)
        yield name, wanted["to"]
    finally:
        call("DELETE", f"/api/v1/pipelines/{name}", ok=204)


@case
def a_pipeline_forwards_stored_bytes_and_writes_changed_values_as_json():
    for kind in RIDE_SCHEMAS:
        rides, routed = Rides(kind), topic()
        steps = [{"route": [{"when": "value.seats == 4", "to": routed}]}, {"map": {"free": "4 - value.seats"}}]
        with applied(rides.topic, *steps) as (_, output):
            equal(contents(routed), rides.where(LARGE.__contains__), kind)
            found = [(row["value"], row["headers"]) for row in read(output)["records"]]
            equal(found, [({"free": 4 - it["seats"]}, [TRACE]) for it in RIDES if it not in LARGE], kind)


@case
def a_pipeline_forwards_stored_bytes_through_a_filter_a_module_and_dedupe():
    rides, module = Rides(), router('"zone":"b"')
    steps = [{"filter": "value.seats > 1"}, {"wasm": {it: module[it] for it in ("module", "config")}}]
    steps += [{"dedupe": {"by": "value.seats", "within": "1h"}}, {"filter": "value.seats < 5"}]
    firsts = {it["seats"]: it for it in reversed(RIDES) if it["seats"] > 1 and it["zone"] == "b"}
    with applied(rides.topic, *steps) as (_, output):
        equal(contents(output), rides.where(lambda it: it in firsts.values()))


@case
def a_delay_reads_decoded_values_and_forwards_their_stored_bytes():
    for kind in RIDE_SCHEMAS:
        rides = Rides(kind)
        delay = {"delay": {"until": "value.seats"}}
        with applied(rides.topic, delay) as (_, output):
            equal(contents(output), rides.where(lambda _ride: True), kind)
        with applied(rides.topic, delay, {"filter": "value.seats == 4"}) as (_, output):
            equal(contents(output), rides.where(LARGE.__contains__), kind)


@case
def a_pipeline_aggregates_and_looks_up_decoded_values_and_keeps_its_output_schema_in_a_replay():
    rides, subject = Rides(), unique()
    zones, zone_id = topic_with(record("Zone", city="string"), **{"cleanup.policy": "compact"})
    write(zones, [{"key": encoded(it.encode()), "value": encoded(framed(zone_id, avro(it.upper())))} for it in "abc"], AS_BYTES)
    total = {"city": "string", "minute": {"type": "long", "logicalType": "timestamp-millis"}, "seats": "int"}
    schema_id = register(subject, record("Total", **total))["id"]
    fields = {"city": "key", "minute": "window.start", "seats": "sum(value.seats)"}
    steps = [
        {"lookup": {"topic": zones, "key": "value.zone", "as": "row"}},
        {"key": "value.row.city"},
        {"aggregate": {"window": {"type": "tumbling", "size": "1m"}, "emit": "final", "fields": fields}},
    ]
    closed = {key: seats for key, seats in seats_by_minute().items() if key[0] + 60_000 <= RIDES[-1]["at"]}
    expected = [encoded(framed(schema_id, avro(zone.upper(), start, seats))) for (start, zone), seats in closed.items()]
    with applied(rides.topic, *steps, time="value.at", output_subject=subject) as (name, output):
        equal(sorted(stored(output)), sorted(expected))
        register(subject, record("Total", **total, fare=("int", 0)))
        call("POST", f"/api/v1/pipelines/{name}/replay", {}, ok=200)
        settled(name)
        equal(sorted(stored(output)), sorted(expected * 2))


@case
def a_pipeline_joins_decoded_values_and_gives_json():
    zones, zone_id = topic_with(record("Zone", city="string"), **KEEPS)
    write(zones, [{"key": encoded(b"a"), "value": encoded(framed(zone_id, avro("Ulm"))), "timestamp": 0}], AS_BYTES)
    with applied(Rides("PROTOBUF").topic, {"join": {"topic": zones, "as": "row"}}) as (_, output):
        found = [(row["value"], SCHEMA_HEADER in headers(row)) for row in read(output)["records"]]
        equal(found, [(it | {"row": {"city": "Ulm"}}, False) for it in RIDES if it["zone"] == "a"])


@case
def a_pipeline_rejects_what_it_cannot_decode_or_encode():
    (name, schema_id), subject = topic_with(RIDE_SCHEMAS["AVRO"]), unique()
    output_id = register(subject, record("Pairs", pairs="int"))["id"]
    even, odd = (framed(schema_id, payload("AVRO", RIDES[it])) for it in (3, 2))
    write_bytes(name, even[:-1], odd, even)
    with applied(name, {"map": {"pairs": "value.seats / 2"}}, output_subject=subject) as (pipeline_name, output):
        equal(stored(output), [encoded(framed(output_id, avro(2)))])
        (cut, why_cut), (half, why_half) = letters(f"{pipeline_name}.source-dead-letter")
        equal((cut, half), (encoded(even[:-1]), encoded(b'{"pairs":1.5}')))
        assert "does not fit" in why_cut and "pairs" in why_half and subject in why_half, (why_cut, why_half)


@case
def a_plan_refuses_or_warns_of_a_field_that_the_latest_schema_lacks():
    def plan(source, *steps):
        return call("PUT", f"/api/v1/pipelines/{unique()}?dry_run=true", pipeline(source, *steps))

    misspelt, two_messages = {"filter": "value.seets > 1"}, RIDE_SCHEMAS["PROTOBUF"] + " message Other { int32 seets = 1; }"
    for kind, schema in [*RIDE_SCHEMAS.items(), ("PROTOBUF", two_messages)]:
        name, _ = topic_with(schema, kind)
        if kind == "JSON" or schema is two_messages:
            [message] = plan(name, misspelt).json["warnings"]
        else:
            [message] = [it["message"] for it in plan(name, misspelt).problem(422, "invalid_pipeline")["errors"]]
        assert "`seets`" in message and "`seats`" in message, message
        equal(len(plan(name, {"filter": "has(value.seets) && value.seets > 1"}).json["warnings"]), 1)
        for before in ({"set": {"seets": "value.seats"}}, {"map": {"seets": "value.seats"}}):
            answer = plan(name, before, misspelt)
            equal(answer.json.get("warnings"), [], answer.text)
    name, _ = topic_with(record(to=["null", record("Stop", zone="string")]))
    assert "`to.zoen`" in plan(name, {"key": "value.to.zoen"}).problem(422, "invalid_pipeline")["errors"][0]["message"]
    written = {**pipeline(name, {"map": {"too": "value.to"}}, {"filter": "true"}), "output_subject": f"{name}-value"}
    answer = call("PUT", f"/api/v1/pipelines/{unique()}?dry_run=true", written)
    assert "`too`" in answer.problem(422, "invalid_pipeline")["errors"][0]["message"]


@case
def a_plan_refuses_to_take_the_bytes_of_a_key_with_a_schema_for_text():
    (name, _), (table, _) = topic_with(RIDE_SCHEMAS["AVRO"]), topic_with(RIDE_SCHEMAS["AVRO"], **{"cleanup.policy": "compact"})
    for keyed in (name, table):
        register(f"{keyed}-key", '"string"')

    def plan(*steps):
        return call("PUT", f"/api/v1/pipelines/{unique()}?dry_run=true", pipeline(name, *steps))

    for key in ("value.zone", "key"):
        equal(plan({"lookup": {"topic": table, "key": key, "as": "found"}}).json["warnings"], [])
    equal(plan({"filter": "key_json == 'a'"}).json["warnings"], [])
    assert f"{name}-key" in plan({"filter": "key == 'a'"}).problem(422, "invalid_pipeline")["errors"][0]["message"]
    join = {"join": {"topic": table, "key": "key", "as": "found"}}
    equal(["have a schema" in it.text for it in (plan(join), plan({"key": "value.zone"}, join))], [False, True])
    equal(plan({"filter": "key != null"}, {"set": {"id": "base64.encode(key)"}}).json["warnings"], [])
    equal(plan({"key": "value.zone"}, {"filter": "key == 'a'"}).json["warnings"], [])


@case
def a_pipeline_that_takes_keys_for_text_halts_when_they_get_a_schema():
    source = topic()
    with applied(source, {"filter": "key == 'a'"}) as (name, output):
        path, key = f"/api/v1/pipelines/{name}", framed(register(f"{source}-key", '"string"')["id"], avro("a"))
        write(source, [{"key": encoded(key), "value": encoded(b'{"zone":"a"}')}], AS_BYTES)
        server.wait_for(lambda: f"{source}-key" in str(call("GET", f"{path}/status", ok=200).json["faults"]), "the fault")

        call("PUT", path, {"from": source, "steps": [{"filter": "key_json == 'a'"}], "to": output}, ok=200)
        settled(name)
        equal([(row["key"], row["value"]) for row in read(output, AS_BYTES)["records"]], [(encoded(key), encoded(b'{"zone":"a"}'))])


def values_of(name, query=""):
    return [row["value"] for row in read(name, query)["records"]]


@case
def a_table_with_avro_keys_is_looked_up_and_joined():
    table, source = topic(**{"cleanup.policy": "compact"}), topic()
    # The same key in two versions of its schema is one row.
    for fields, city in [({"id": "int"}, b'"Ulm"'), ({"id": "long"}, b'"Bonn"')]:
        key = framed(register(f"{table}-key", record("Key", **fields))["id"], avro(7))
        write(table, [{"key": encoded(key), "value": encoded(city), "timestamp": 0}], AS_BYTES)
    own_key = framed(register(f"{source}-key", record("Other", customer="int"))["id"], avro(7))
    write(source, [{"key": encoded(own_key), "value": encoded(b'{"customer":7}')}], AS_BYTES)

    lookups = [[{"lookup": {"topic": table, "key": key, "as": "city"}}] for key in ("value.customer", {"id": "value.customer"}, "key")]
    join = [{"key": "key_json.customer"}, {"join": {"topic": table, "key": "key_json.id", "as": "city"}}]
    for steps in [*lookups, join]:
        expected = {"customer": 7, "city": "Bonn"}
        with applied(source, *steps) as (_, output):
            equal(values_of(output), [expected], steps)
        equal(shown(preview(json.dumps(pipeline(source, *steps)))["steps"][-1]["records"])[0][1], expected, steps)


@case
def a_running_lookup_decodes_the_keys_of_its_table_once_they_have_a_subject():
    table, source = topic(**{"cleanup.policy": "compact"}), topic()
    schema = record("Key", id="int")
    key = framed(register(unique(), schema)["id"], avro(7))
    write(table, [{"key": encoded(key), "value": encoded(b'"Ulm"')}], AS_BYTES)
    write(source, [{"value": {"customer": 7}}])

    with applied(source, {"lookup": {"topic": table, "key": "value.customer", "as": "city"}}, {"map": "[value.city]"}) as (_, output):
        equal(values_of(output), [[None]])
        register(f"{table}-key", schema)

        def finds_the_row():
            write(source, [{"value": {"customer": 7}}])
            return ["Ulm"] in values_of(output, "?limit=10000")

        server.wait_for(finds_the_row, "a lookup that finds the row")


@case
def older_and_newer_records_are_read_by_the_schema_of_the_last_apply():
    source, first = topic_with(record(amount="int"))
    renamed = record(total="int", unit=("string", "EUR"))
    renamed["fields"][0]["aliases"] = ["amount"]
    second = register(f"{source}-value", renamed)["id"]
    write_bytes(source, framed(first, avro(1)), framed(second, avro(2, "USD")))

    step = {"map": "[value.total, value.unit]"}
    with applied(source, step) as (name, output):
        again = record(sum="int")
        again["fields"][0]["aliases"] = ["total"]
        write_bytes(source, framed(register(f"{source}-value", again)["id"], avro(3)))
        settled(name)
        equal(values_of(output), [[1, "EUR"], [2, "USD"], [3, "EUR"]])


@case
def a_new_field_of_the_input_is_left_out_of_results_whose_schema_lacks_it():
    for step, amounts in [({"set": {"amount": "value.amount * 2"}}, [2, 4]), ({"filter": "value.amount > 0"}, [1, 2])]:
        (source, first), subject = topic_with(record(amount="int")), unique()
        register(subject, record("Result", amount="int"))
        write_bytes(source, framed(first, avro(1)))

        with applied(source, step, output_subject=subject) as (name, output):
            second = register(f"{source}-value", record(amount="int", unit=("string", "EUR")))["id"]
            write_bytes(source, framed(second, avro(2, "USD")))
            settled(name)
            equal(values_of(output, "?value_format=schema"), [{"amount": amount} for amount in amounts], step)


@case
def change_events_in_avro_become_rows_in_a_table_a_lookup_and_a_join():
    day = {"type": "int", "connect.name": "io.debezium.time.Date"}
    envelope = record("Envelope", after=["null", record("Value", day=day, bio="string")], op="string")
    table, value_id = topic_with(envelope, **{"cleanup.policy": "compact"})
    key = encoded(framed(register(f"{table}-key", record("Key", id="int"))["id"], avro(7)))
    events = [avro(1, 0, "long", "r"), avro(1, 1, "__debezium_unavailable_value", "u")]
    write(table, [{"key": key, "value": encoded(framed(value_id, event)), "timestamp": 0} for event in events], AS_BYTES)
    source = topic()
    write(source, [{"key": "7", "value": {}}])

    other, only_row = {"topic": table, "format": "debezium", "as": "row"}, {"map": "value.row"}
    for start, *steps in [
        (table, {"table": {"format": "debezium"}}),
        (source, {"lookup": {**other, "key": "key"}}, only_row),
        (source, {"join": other}, only_row),
    ]:
        expected = ("7", {"day": "1970-01-02", "bio": "long"})
        with applied(start, *steps) as (_, output):
            equal([(row["key"], row["value"]) for row in read(output)["records"]][-1], expected, steps)
        equal(shown(preview(json.dumps(pipeline(start, *steps)))["steps"][-1]["records"])[-1], expected, steps)


@case
def timestamps_compare_as_times_in_a_search_and_a_pipeline():
    times = ["2026-01-31T09:59:59.500Z", "2026-01-31T10:00:00Z", "2026-01-31T10:00:00.500Z"]
    stamps = {"type": "array", "items": {"type": "long", "logicalType": "timestamp-micros"}}
    proto = 'syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M { int32 n = 1; repeated google.protobuf.Timestamp at = 2; }'
    for schema, kind in [(record(n="int", at=stamps), "AVRO"), (proto, "PROTOBUF")]:
        name, _ = topic_with(schema, kind)
        write(name, [{"value": {"n": n, "at": [at]}} for n, at in enumerate(times, 1)], "?value_format=schema")
        for test, expected in [("< '2026-01-31T11:00:00+01:00'", 1), (f"== timestamp('{times[1]}')", 2), (f"> '{times[1]}'", 3)]:
            condition = f"value.at.exists(it, it {test})"
            found = call("GET", f"/api/v1/topics/{name}/search?value_format=schema&filter={urllib.parse.quote(condition)}", ok=200).json
            equal([it["value"]["n"] for it in found["records"]], [expected], (kind, test))
        with applied(name, {"filter": condition}, {"map": "value.n"}) as (_, output):
            equal(stored(output), [encoded(b"3")], kind)


@case
def a_result_that_cannot_be_written_counts_as_rejected_by_its_step():
    source, subject, small = topic(), unique(), topic(**{"max.message.bytes": "500"})
    register(subject, record("Total", total="int"))
    write(source, [{"key": str(n), "value": {"n": n, "pad": "x" * 999 * (n == 9)}} for n in (1, 2.5, 3, 8, 9)])
    route = {"route": [{"when": "value.n > 5", "to": small}]}
    for last in ({"map": {"total": "value.n"}}, {"aggregate": {"window": GLOBAL, "fields": {"total": "sum(value.n)"}}}):
        with applied(source, route, last, output_subject=subject) as (name, output):
            assert small in settled(name)["steps"][0]["last_rejection"]
            for _ in ("as counted", "as restored"):
                counts = [[step[it] for it in ("received", "passed", "routed", "rejected")] for step in settled(name)["steps"]]
                equal(counts, [[5, 3, 1, 1], [3, 2, 0, 1]], last)
                edited = {"from": source, "steps": [route, last], "to": output, "output_subject": subject, "allow": ["late"]}
                call("PUT", f"/api/v1/pipelines/{name}", edited, ok=200)


@case
def a_permanently_deleted_schema_stops_its_writer_and_makes_dead_letters_of_its_records():
    (name, schema_id), subject = topic_with(record(unique().replace("-", "_"), zone="string")), unique()
    register(subject, record("Zone", zone="string"))
    value = framed(schema_id, b"\x02a")

    def delete(subject):
        for query in ("", "?permanent=true"):
            call("DELETE", f"/subjects/{subject}{query}", ok=200)

    with Processor(name, **router("zone", output_subject=subject)) as copy:
        write_bytes(name, value)
        equal(len(stored(copy.wait().output)), 1)
        delete(subject)
        write_bytes(name, value)
        server.wait_for(lambda: "no longer has schema" in json.dumps(copy.status()), "the task reports the schema")
        equal(len(stored(copy.output)), 1)
    delete(f"{name}-value")
    step, reason = {"map": {"copy": "value"}}, f"names schema {schema_id}, which is not registered"
    assert reason in call("POST", "/api/v1/pipeline-preview", {"text": json.dumps(pipeline(name, step))}, ok=200).text
    with applied(name, step) as (pipeline_name, _):
        equal([reason in it for _, it in letters(f"{pipeline_name}.source-dead-letter")], [True, True])


FILE = """\
topics:
  NAME: { partitions: 1 }
schemas:
  NAME-value: schemas/ride.avsc
  NAME-out-value: schemas/free.proto
pipelines:
  NAME:
    from: NAME
    steps:
      - map: { free: 5 - value.seats }
    to: NAME-out
    output_subject: NAME-out-value
"""


@case
def apply_registers_the_schemas_of_a_file_after_it_has_planned_all_of_it():
    name, free = unique(), 'syntax = "proto3"; message Free { int32 free = 1; }'
    TOPICS.extend([name, f"{name}-out"])
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory) / "free.yaml"
        (path.parent / "schemas").mkdir()

        def run(command, ride=RIDE_SCHEMAS["AVRO"], free=free, text=FILE, code=0):
            path.write_text(text.replace("NAME", name))
            (path.parent / "schemas/ride.avsc").write_text(text_of(ride))
            (path.parent / "schemas/free.proto").write_text(free)
            return "".join(millstream(command, path, code=code))

        def expect_result(version):
            write_bytes(name, framed(get(f"{versions(f'{name}-value')}/1")["id"], payload("AVRO", RIDES[0])))
            settled(name)
            equal(stored(f"{name}-out")[-1], encoded(framed(get(f"{versions(f'{name}-out-value')}/{version}")["id"], b"\0\x08\x04")))

        assert f"{path}:10:" in run("apply", text=FILE.replace("seats", "seets"), code=1)
        assert "http-absent" in run("apply", text=FILE.replace("subject: NAME-out-value", "subject: http-absent"), code=1)
        assert "absent.avsc" in run("apply", text=FILE.replace("ride.avsc", "absent.avsc"), code=1)
        assert f"subject {name}-value: register" in run("plan")
        fails(40401, "GET", versions(f"{name}-value"))
        equal(topics_of(name), {})

        run("apply")
        expect_result(1)
        assert "nothing to change" in run("apply")
        wider = free.replace("}", "string note = 2; }")
        assert "give `fare` a default" in run("apply", ride=record("Ride", seats="int", fare="int"), free=wider, code=1)
        equal(get(versions(f"{name}-out-value")), [1])
        assert "`output_subject`" in run("plan", free=wider)
        run("apply", free=wider)
        expect_result(2)
    call("DELETE", f"/api/v1/pipelines/{name}", ok=204)


@case
def a_preview_shows_decoded_records():
    found = preview(json.dumps(pipeline(Rides("PROTOBUF").topic, {"filter": "value.seats == 4"})))
    equal([shown(it) for it in (found["input"], found["steps"][0]["records"])], [[(it["zone"], it) for it in of] for of in (RIDES, LARGE)])
