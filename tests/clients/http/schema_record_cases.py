"""Records with registered schemas: REST v2 and v3, the native API, and validation in the broker."""

import json
from urllib.parse import urlencode

from tests.clients.http.api import Events, call, case, own_node, read, records, topic, values, write
from tests.clients.http.export_cases import NDJSON, export, lines
from tests.clients.http.registry import (
    AS_BYTES,
    BY_SCHEMA,
    TRIP,
    TRIP_BYTES,
    TRIPS,
    ask,
    candidate,
    equal,
    framed,
    get,
    guid_header,
    record,
    recorded,
    register,
    stored,
    text_of,
    topic_with,
    versions,
    write_bytes,
)  # fmt: skip
from tests.clients.http.rest_proxy import Instance, encoded, media, refused, stream, unique, v2
from tests.clients.http.validator_cases import INVALID_RECORD, produce
from tests.harness import wire

PROXY_NAMES = {"AVRO": "avro", "PROTOBUF": "protobuf", "JSON": "jsonschema"}
# Confluent refuses these values. Millstream writes these bytes.
ALSO_ACCEPTED = {"avro-missing-field-with-default": "0e", "avro-not-a-number": "000000000000f87f"}
BY_ID, BY_PAYLOAD = {"confluent.value.schema.validation": "true"}, {"millstream.value.schema.validation": "payload"}
MISFIT = {"id": "a", "seats": "two"}


def refusal(name, value, query=BY_SCHEMA, **more):
    """Writes one record that must fail, and returns its problem."""
    return call("POST", records(name, query), {"records": [{"value": value, **more}]}, ok=422).json


def is_accepted(name, data, **more):
    answer = call("POST", records(name, AS_BYTES), {"records": [{"value": None if data is None else encoded(data), **more}]})
    return answer.status == 200 or not answer.problem(422, "invalid_record")


@case
def recorded_values_get_confluents_bytes_and_json_in_v2_and_v3():
    name = topic()
    for value in recorded("values")["cases"]:
        kind, subject, before = value["schemaType"], unique(), len(stored(name))
        schema_id, content_type = register(subject, value["schema"], kind)["id"], media(PROXY_NAMES[kind])
        body = f'{{"value_schema_id":{schema_id},"records":[{{"value":{value["sent"]}}}]}}'
        [report] = stream(name, f'{{"value":{{"subject":"{subject}","data":{value["sent"]}}}}}')
        payload = value.get("hex", ALSO_ACCEPTED.get(value["name"]))
        equal(report["error_code"], 400 if payload is None else 200, value["name"])
        if payload is None:
            refused(42203, "POST", f"/topics/{name}", body, content_type=content_type)
            equal(len(stored(name)), before, value["name"])
            continue
        v2("POST", f"/topics/{name}", body, content_type=content_type)
        expected = framed(schema_id, bytes(kind == "PROTOBUF") + bytes.fromhex(payload))
        equal(stored(name)[before:], [encoded(expected)] * 2, value["name"])
        if "read" in value:
            rows = v2("GET", f"/topics/{name}/partitions/0/records?offset={before}", accept=content_type).json
            equal(rows[0]["value"], json.loads(value["read"]), value["name"])


@case
def v2_registers_writes_and_consumes_keys_and_values_in_each_format():
    for kind, embedded in PROXY_NAMES.items():
        name, schema, content_type = topic(), text_of(TRIPS[kind]), media(embedded)
        path, rows = f"/topics/{name}", [{"key": TRIP, "value": TRIP}, {"key": TRIP, "value": None}]
        answer = v2("POST", path, {"key_schema": schema, "value_schema": schema, "records": rows}, content_type=content_type).json
        ids = {f"{part}_schema_id": get(f"{versions(f'{name}-{part}')}/1")["id"] for part in ("key", "value")}
        equal({key: answer[key] for key in ids}, ids)
        for code, body in [
            (42201, {"value_schema": schema, "records": rows}),
            (42202, {"records": [{"value": TRIP}]}),
            (42203, {**ids, "records": [{"value": TRIP}, {"value": MISFIT}]}),
            (42205, {"value_schema": "{", "records": [{"value": TRIP}]}),
            (42205, {"value_schema_id": 2**31 - 1, "records": [{"value": TRIP}]}),
        ]:
            refused(code, "POST", path, body, content_type=content_type)
        refused(42205, "POST", path, {**ids, "records": rows}, content_type=media("protobuf" if kind == "AVRO" else "avro"))
        equal(stored(name), [encoded(framed(ids["value_schema_id"], TRIP_BYTES[kind])), None])
        with Instance(format=embedded) as instance:
            instance.post("assignments", partitions=[{"topic": name, "partition": 0}])
            found = v2("GET", f"{instance.path}/records?timeout=30000", accept=content_type).json
            equal([{"key": it["key"], "value": it["value"]} for it in found], rows)


@case
def each_new_schema_text_encodes_the_records_of_its_own_request():
    # The same value fits all four texts, and has other bytes in each.
    name, value, expected = topic(), {"a": 1, "b": 2}, []
    ask("PUT", f"/config/{name}-value", {"compatibility": "NONE"})
    texts = [(record(name.replace("-", "_"), **dict.fromkeys(order, "int")), order) for order in ("ab", "ba", "a", "b")]
    for schema, _ in texts[:2]:
        v2("POST", f"/topics/{name}", {"value_schema": text_of(schema), "records": [{"value": value}]}, content_type=media("avro"))
    stream(name, *({"value": {"type": "AVRO", "schema": text_of(schema), "data": value}} for schema, _ in texts[2:]))
    for schema, order in texts:
        schema_id = ask("POST", f"/subjects/{name}-value", candidate(schema))["id"]
        expected.append(encoded(framed(schema_id, b"".join(wire.varint(value[it]) for it in order))))
    equal(stored(name), expected)


@case
def v2_takes_a_tagged_value_for_a_top_level_union():
    name, tagged = topic(), [{"string": "a"}, {"city.Trip": TRIP}]
    body = {"value_schema": text_of(["null", "string", TRIPS["AVRO"]]), "records": [{"value": it} for it in tagged]}
    schema_id = v2("POST", f"/topics/{name}", body, content_type=media("avro")).json["value_schema_id"]
    equal(stored(name), [encoded(framed(schema_id, it)) for it in (b"\x02\x02a", b"\x04" + TRIP_BYTES["AVRO"])])
    equal([it["value"] for it in v2("GET", f"/topics/{name}/partitions/0/records?offset=0", accept=media("avro")).json], tagged)


@case
def v3_takes_a_text_an_id_a_version_or_the_latest_schema():
    for kind, embedded in PROXY_NAMES.items():
        name, by_text = topic(), {"type": embedded.upper(), "schema": text_of(TRIPS[kind])}
        [first] = stream(name, {"value": {**by_text, "data": TRIP}})
        schema_id = get(f"{versions(f'{name}-value')}/1")["id"]
        data = framed(schema_id, TRIP_BYTES[kind])
        shown = {"type": embedded.upper(), "size": len(data), "subject": f"{name}-value", "schema_id": schema_id, "schema_version": 1}
        reports = stream(name, *({"value": {**it, "data": TRIP}} for it in ({"schema_id": schema_id}, {"schema_version": 1}, {})))
        equal([it["value"] for it in (first, *reports)], [shown] * 4)
        wrong = [{"data": MISFIT}, {"schema_version": 2, "data": TRIP}, {"schema_id": schema_id, "schema_version": 1, "data": TRIP}]
        equal([it["error_code"] for it in stream(name, *({"value": it} for it in wrong))], [400, 42205, 400])
        [report] = stream(name, {"value": {**by_text, "subject_name_strategy": "TOPIC_RECORD_NAME", "data": TRIP}})
        equal(report["value"]["subject"], f"{name}-city.Trip")
        equal(stored(name), [encoded(data)] * 5)


@case
def the_native_api_writes_and_reads_by_schema_in_each_format():
    for kind, schema in TRIPS.items():
        name, schema_id = topic_with(schema, kind)
        rows = [{"value": TRIP}, {"value": MISFIT}, {"value": {**TRIP, "sets": 1}}, {"value": None}]
        errors = [it.get("error") for it in write(name, rows, BY_SCHEMA, ok=207)]
        equal([it and it["code"] for it in errors], [None, "invalid_for_schema", "invalid_for_schema", None], kind)
        assert errors[1]["field"] == "seats" and "sets" in errors[2]["detail"], errors
        equal(stored(name), [encoded(framed(schema_id, TRIP_BYTES[kind])), None])
        write_bytes(name, b"plain", framed(schema_id, TRIP_BYTES[kind][:-1]), framed(2**31 - 1, b""))
        good, _, plain, *broken = read(name, BY_SCHEMA)["records"]
        named = {"id": schema_id, "subject": f"{name}-value", "version": 1} | ({"message": "city.Trip"} if kind == "PROTOBUF" else {})
        equal((good["value"], good["value_schema"], plain["value"]), (TRIP, named, "plain"))
        equal([(it["value"], bool(it["value_error"])) for it in broken], [(None, True)] * 2)
        with Events(records(name, f"{BY_SCHEMA}&from=earliest")) as events:
            equal(events.records(1), [good])
        assert "value_schema" not in read(name, "?value_format=auto")["records"][0]


@case
def a_native_write_chooses_a_version_or_a_message_and_never_registers():
    name = topic()
    assert f"{name}-value" in call("POST", records(name, BY_SCHEMA), {"records": [{"value": TRIP}]}, ok=404).json["detail"]
    first = register(f"{name}-value", record(id="string"))["id"]
    register(f"{name}-value", record(id="string", seats=("int", 1)))
    register(f"{name}-key", '"long"')
    register(f"{name}-stops", TRIPS["PROTOBUF"], "PROTOBUF")
    rows = [{"key": 7, "value": {"id": "a"}, "value_schema": it} for it in (None, {"version": 1}, {"id": first})]
    rows.append({"key": 7, "value": {"zone": "b"}, "value_schema": {"subject": f"{name}-stops", "message": "city.Stop"}})
    write(name, rows, f"{BY_SCHEMA}&key_format=schema")
    found = read(name, f"{BY_SCHEMA}&key_format=schema")
    equal(values(found), [{"id": "a", "seats": 1}, {"id": "a"}, {"id": "a"}, {"zone": "b"}])
    equal({(it["key"], it["key_schema"]["subject"]) for it in found["records"]}, {(7, f"{name}-key")})
    assert "value_format=schema" in refusal(name, {"id": "a"}, "", value_schema={"version": 1})["detail"]


@case
def the_plain_form_has_bare_unions_exact_numbers_and_times_as_text():
    fare = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    at = {"type": "long", "logicalType": "timestamp-millis"}
    name, _ = topic_with(record(note=["null", "string"], either=["int", "string"], raw="bytes", fare=fare, at=at, count="long"))
    text = '{"note":"a","either":{"int":1},"raw":"AP8=","fare":12345678901234567890.12,"at":"2026-01-01T00:00:00.123Z","count":9223372036854775807}'
    call("POST", records(name, BY_SCHEMA), '{"records":[{"value":' + text + "}]}", ok=200)
    assert text in call("GET", records(name, BY_SCHEMA), ok=200).text
    assert "fare" in refusal(name, {**json.loads(text), "fare": 0.125})["detail"]


@case
def a_search_filters_by_a_decoded_field():
    for kind, schema in TRIPS.items():
        name, _ = topic_with(schema, kind)
        trips = [{"id": f"trip-{number}", "seats": number % 5} for number in range(20)]
        write(name, [{"value": it} for it in trips], BY_SCHEMA)
        for query, expected in [
            ({"filter": "value.seats > 3"}, trips[4::5]),
            ({"filter": "value.seats == 0 && value.id != 'trip-0'"}, trips[5::5]),
            ({"text": "trip-17"}, [trips[17]]),
        ]:
            found = call("GET", f"/api/v1/topics/{name}/search{BY_SCHEMA}&{urlencode(query)}", ok=200).json
            equal(sorted(values(found), key=trips.index), expected, kind)


@case
def a_guid_in_the_last_header_names_the_schema_and_a_rewrite_removes_it():
    for kind, schema in TRIPS.items():
        name, schema_id = topic_with(schema, kind, **BY_PAYLOAD)
        indexes = bytes(kind == "PROTOBUF")
        header, payload = guid_header(schema_id, indexes), TRIP_BYTES[kind].removeprefix(indexes)
        unknown = {**header, "value_base64": encoded(b"\x01" + bytes(16) + indexes)}
        assert is_accepted(name, payload, headers=[unknown, header]) and not is_accepted(name, payload, headers=[header, unknown])
        write(name, [{"value": TRIP, "headers": [unknown]}], BY_SCHEMA)
        found = read(name, BY_SCHEMA)["records"]
        equal([(it["value"], it["value_schema"]["id"], len(it["headers"])) for it in found], [(TRIP, schema_id, 2), (TRIP, schema_id, 0)])


@case
def an_export_by_schema_imports_to_the_same_bytes():
    # Valid encodings that differ from the one that the node writes.
    unusual = {"AVRO": b"\x82\0a\x04", "PROTOBUF": b"\0\x10\x02\n\x01a\x78\x01", "JSON": b'{"seats": 2,\n"id": "a"}'}
    for kind, schema in TRIPS.items():
        (source, schema_id), copy, indexes = topic_with(schema, kind), topic(), bytes(kind == "PROTOBUF")
        payloads = [TRIP_BYTES[kind], unusual[kind], TRIP_BYTES[kind] + b"\xff", b"\x02\x02\n\x01b", b""]
        write_bytes(source, *(framed(schema_id, it) for it in payloads), framed(2**31 - 1, b"a"), b"plain", None)
        by_header = {"value": encoded(TRIP_BYTES[kind].removeprefix(indexes)), "headers": [guid_header(schema_id, indexes)]}
        write(source, [by_header], AS_BYTES)
        file = export(source, BY_SCHEMA)
        equal(lines(file)[0]["value"], TRIP)
        reports = lines(call("POST", records(copy, "?reports=errors"), file.body, {"content-type": NDJSON}, ok=200))
        equal(reports, [{"done": True, "written": len(lines(file)), "failed": 0}])
        equal(read(copy, AS_BYTES)["records"], read(source, AS_BYTES)["records"], kind)


@case
def validation_checks_the_id_or_also_the_payload():
    foreign = register(unique(), record("Other"))["id"]
    for kind, schema in TRIPS.items():
        for configs in (BY_ID, BY_PAYLOAD):
            name, schema_id = topic_with(schema, kind, **configs)
            good = framed(schema_id, TRIP_BYTES[kind])
            assert is_accepted(name, good) and is_accepted(name, None)
            assert not any(is_accepted(name, it) for it in (b"", b"plain", good[:4], framed(foreign, b""), framed(2**31 - 1, b"")))
            broken = [good[:-1], good + b"\xff", *([framed(schema_id, json.dumps(MISFIT).encode())] if kind == "JSON" else [])]
            equal({is_accepted(name, it) for it in broken}, {configs is BY_ID}, kind)
            ask("DELETE", f"/subjects/{name}-value")
            assert is_accepted(name, good), "a soft-deleted version is refused"
            ask("DELETE", f"/subjects/{name}-value?permanent=true")
            assert not is_accepted(name, good), "a removed version is accepted"


@case
def validation_follows_the_subject_name_strategy_of_keys_and_values():
    with own_node():
        for kind, schema in TRIPS.items():
            for part, strategy, subject in [
                ("key", "Topic", "{}-key"), ("value", "TopicRecord", "{}-city.Trip"), ("value", "Record", "city.Trip"),
            ]:  # fmt: skip
                chosen = {f"confluent.{part}.subject.name.strategy": f"io.confluent.kafka.serializers.subject.{strategy}NameStrategy"}
                name, schema_id = topic_with(schema, kind, **chosen, **{f"confluent.{part}.schema.validation": "true"})
                body = {"records": [{"value": None, part: encoded(framed(schema_id, TRIP_BYTES[kind]))}]}
                subject = subject.format(name)
                reason = call("POST", records(name, AS_BYTES), body).problem(422, "invalid_record")["detail"]
                # The producer may have no right to see the schema, so the reason does not give its record's name.
                assert (subject in reason) == (strategy == "Topic") and "not registered" in reason, reason
                register(subject, schema, kind)
                call("POST", records(name, AS_BYTES), body, ok=200)
                ask("DELETE", f"/subjects/{subject}")
                ask("DELETE", f"/subjects/{subject}?permanent=true")


@case
def validation_refuses_a_kafka_batch_and_names_its_records():
    with own_node() as node:
        name = topic(**BY_ID)
        batch = [(None, framed(1, TRIP_BYTES["AVRO"])), (None, b"plain"), (b"tombstone", None)]
        equal(produce(node, name, wire.batch_of(batch[:1]))["ErrorCode"], INVALID_RECORD, "before the first schema")
        register(f"{name}-value", TRIPS["AVRO"])
        answer = produce(node, name, wire.batch_of(batch))
        equal((answer["ErrorCode"], [it["BatchIndex"] for it in answer["RecordErrors"]]), (INVALID_RECORD, [1]))
        node.kill()
        node.start()
        equal(produce(node, name, wire.batch_of(batch[::2]))["ErrorCode"], 0)
        equal(values(read(name, BY_SCHEMA)), [TRIP, None])


@case
def values_beyond_the_limits_are_refused_and_not_decoded():
    wide = {"type": "array", "items": {"type": "enum", "name": "Wide", "symbols": ["A" * 10_000]}}
    for schema, small, large in [
        (record(next=["null", "Trip"]), b"\x02" * 40 + b"\0", b"\x02" * 100_000 + b"\0"),
        ({"type": "array", "items": "null"}, b"\x02\0", wire.varint(2**60) + b"\0"),
        (wide, b"\x02\0\0", wire.varint(1000) + bytes(1001)),
    ]:
        name, schema_id = topic_with(schema)
        write_bytes(name, framed(schema_id, small), framed(schema_id, large))
        equal(["value_error" in it for it in read(name, BY_SCHEMA)["records"]], [False, True])
        if schema is not wide:
            name, _ = topic_with(schema, **BY_PAYLOAD)
            equal([is_accepted(name, framed(schema_id, it)) for it in (small, large)], [True, False])
    name, _ = topic_with(record(next=["null", "Trip"]))
    equal(refusal(name, json.loads('{"next":' * 110 + "null" + "}" * 110))["code"], "invalid_for_schema")
    # A matcher that backtracks does not finish this.
    name, _ = topic_with({"pattern": "^(a+)+$"}, "JSON")
    equal(refusal(name, "a" * 10_000 + "b")["code"], "invalid_for_schema")
