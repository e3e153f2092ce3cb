"""A topic's validator judges the records of HTTP clients, Kafka clients and processors."""

import contextlib
import json
import pathlib
import subprocess

import confluent_kafka

from tests.clients.http.api import KEEPS, TIMEOUT, TOPICS, call, case, own_node, read, records, topic, values, write
from tests.clients.http.plugin_files import upload
from tests.clients.http.processors import Processor
from tests.harness import server, wire
from tests.harness.cluster import until_equal
from tests.harness.messages import Request

LEADER_NOT_AVAILABLE, INVALID_TOPIC, INVALID_RECORD = 5, 17, 87
GOOD, BAD = '{"id":1}', '{"name":1}'
MISSING = 'the field "id" is missing'


def bind(name, fields="id"):
    binding = {"validator": upload("required-fields"), "config": {"fields": fields}}
    assert call("PUT", f"/api/v1/topics/{name}/plugins", binding).json == binding
    return name


def produce(node, name, batch):
    data = [{"Name": name, "PartitionData": [{"Index": 0, "Records": batch}]}]
    response = Request(node.port, "produce", 10, {"Acks": -1, "TimeoutMs": 30_000, "TopicData": data}).response()
    return response["Responses"][0]["PartitionResponses"][0]


def batch(*texts, producer=(-1, -1, -1)):
    return wire.batch_of([(None, text.encode()) for text in texts], producer)


def librdkafka(node, **settings):
    return confluent_kafka.Producer({"bootstrap.servers": node.bootstrap, "enable.idempotence": True, **settings})


@case
def a_validator_refuses_single_records_of_an_http_request():
    name = bind(topic())
    module = upload("required-fields")
    answer = call("POST", records(name), {"records": [{"value": {"id": 1}}, {"value": {}}, {"value": {"id": 2}}]})
    assert answer.status == 207, answer.text
    error = answer.json["offsets"][1]["error"]
    assert (error["code"], error["retryable"]) == ("invalid_record", False), error
    assert MISSING in error["detail"] and values(read(name)) == [{"id": 1}, {"id": 2}], error
    # More refused records than one response of the broker names.
    answer = call("POST", records(name), {"records": [{"value": {}}] * 1500 + [{"value": {"id": 3}}]}, ok=207)
    assert sum("error" in it for it in answer.json["offsets"]) == 1500 and values(read(name))[2:] == [{"id": 3}]

    assert call("GET", f"/api/v1/topics/{name}/usage").json["plugins"] == [{"role": "validator", "module": module}]
    call("DELETE", f"/api/v1/modules/{module}").problem(409, "module_in_use")
    for target, binding, code in (
        (name, {"validator": upload("json-binary-serde")}, "wrong_world"),
        (name, {"validator": module}, "invalid_field"),
        ("__millstream_deployments", {"validator": module, "config": {"fields": "id"}}, "invalid_field"),
    ):
        call("PUT", f"/api/v1/topics/{target}/plugins", binding).problem(422, code)
    bind(name, "other")
    call("POST", records(name), {"records": [{"value": {"id": 1}}]}).problem(422, "invalid_record")
    call("DELETE", f"/api/v1/topics/{name}/plugins", ok=204)
    write(name, [{"value": {}}])

    call("DELETE", f"/api/v1/topics/{bind(name)}", ok=204)
    call("POST", "/api/v1/topics", {"name": name, "partitions": 1}, ok=201)
    write(name, [{"value": {}}])


@case
def a_validator_names_refused_records_and_lets_a_written_batch_be_retried():
    with own_node() as node, contextlib.closing(wire.Connection(node.port)) as connection:
        name, identity = topic(), (connection.producer_id(), 0)
        early = batch(BAD, producer=(*identity, 0))
        assert produce(node, name, early)["ErrorCode"] == 0
        bind(name)
        retried = produce(node, name, early)
        assert (retried["ErrorCode"], retried["BaseOffset"]) == (0, 0), retried
        for _ in range(2):
            refused = produce(node, name, batch(GOOD, BAD, GOOD, "text", producer=(*identity, 1)))
            assert refused["ErrorCode"] == INVALID_RECORD, refused
            assert [it["BatchIndex"] for it in refused["RecordErrors"]] == [1, 3], refused
        assert produce(node, name, batch(GOOD, producer=(*identity, 1)))["BaseOffset"] == 1
        corrupt_message = 2
        assert produce(node, name, batch(GOOD).replace(b'"id"', b'"no"'))["ErrorCode"] == corrupt_message


@case
def kafka_producers_go_on_after_a_validator_refuses_a_batch():
    with own_node() as node:
        for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
            name, errors = bind(topic()), []
            producer = librdkafka(node, **{"compression.type": codec})
            for value in (GOOD, BAD, GOOD):
                # librdkafka compresses a batch only if that makes it smaller.
                producer.produce(name, value + " " * 1000, on_delivery=lambda error, _, to=errors: to.append(error))
                assert producer.flush(TIMEOUT) == 0
            assert [it and it.code() for it in errors] == [None, INVALID_RECORD, None], (codec, errors)
            assert values(read(name)) == [{"id": 1}] * 2

        name = bind(topic())
        jars = subprocess.check_output([server.TESTS / "peers/kafka/fetch"], text=True).strip()
        program = pathlib.Path(__file__).with_name("programs") / "ValidatedProducer.java"
        command = ["java", "-cp", f"{jars}/*", program, node.bootstrap, name, GOOD, f"{GOOD} {BAD}", GOOD]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        results = [line.removeprefix("result ") for line in done.stdout.splitlines() if line.startswith("result ")]
        assert done.returncode == 0 and len(results) == 4, done
        first, neighbour, refused, last = results
        assert (first, last) == ("0", "1") and "InvalidRecordException" in refused and MISSING in refused, results
        assert "Exception" in neighbour and MISSING not in neighbour, results


@case
def kafka_clients_cannot_write_to_the_own_topics_of_the_node_or_to_a_changelog():
    with own_node() as node, Processor(topic(), table={}) as table:
        unrelated = "streams-store-changelog"
        call("POST", "/api/v1/topics", {"name": unrelated}, ok=201)
        names = ["__millstream_deployments", "__millstream_plugins", f"{table.name}-changelog", unrelated]
        upload("required-fields")
        errors = [produce(node, name, wire.batch(b"{}", b"key"))["ErrorCode"] for name in names]
        assert errors == [INVALID_TOPIC] * 3 + [0], errors
        described = Request(node.port, "metadata", 12, {"Topics": [{"Name": name} for name in names]}).response()["Topics"]
        assert {it["Name"] for it in described if it["IsInternal"]} == set(names[:2]), described


@case
def writes_are_retried_while_a_validator_cannot_start():
    with own_node() as node:
        name, other, errors = bind(topic()), topic(), []
        # The HTTP API would refuse this binding, because the module does not start without its setting.
        broken = json.dumps({"validator": upload("required-fields")}).encode()
        as_node = librdkafka(node, **{"client.id": "millstream"})
        as_node.produce("__millstream_deployments", broken, f"topic/{name}")
        assert as_node.flush(TIMEOUT) == 0
        until_equal(LEADER_NOT_AVAILABLE, lambda: produce(node, name, batch(BAD))["ErrorCode"], "the error")
        write(other, [{"value": 1}])
        statistics = []
        producer = librdkafka(node, **{"statistics.interval.ms": 50, "stats_cb": statistics.append})
        producer.produce(name, GOOD, on_delivery=lambda error, _: errors.append(error))

        def has_retried():
            producer.poll(0.05)
            brokers = json.loads(statistics[-1])["brokers"].values() if statistics else []
            return sum(it["req"]["Produce"] for it in brokers) > 1

        server.wait_for(has_retried, "the producer retries")
        assert errors == []
        bind(name)
        assert (producer.flush(TIMEOUT), errors, values(read(name))) == (0, [None], [{"id": 1}])


@case
def results_that_a_validator_refuses_become_dead_letters():
    source, output = topic(**KEEPS), bind(topic(**KEEPS))
    spec = {"module": upload("delay-statistics"), "input": source, "from": "earliest", "output": output}
    spec |= {"window": {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}, "emit": "update"}
    letters = call("PUT", f"/api/v1/processors/{output}", spec, ok=201).json["dead_letter_topic"]
    TOPICS.append(letters)
    row = {"key": "a", "value": {"delay": 1}, "timestamp": 1000}
    write(source, [row] * 2)
    until_equal([1, 2], lambda: [it["count"] for it in values(read(letters))], "the dead letters")
    headers = {it["name"]: it["value"] for it in read(letters)["records"][0]["headers"]}
    assert MISSING in headers["dead-letter.reason"] and headers["dead-letter.output"] == output, headers
    bind(output, "count")
    write(source, [row])
    until_equal([3], lambda: [it["count"] for it in values(read(output))], "the results")
    call("DELETE", f"/api/v1/processors/{output}", ok=204)


@case
def the_changelog_and_the_dead_letters_of_a_processor_cannot_have_a_validator():
    binding = {"validator": upload("required-fields"), "config": {"fields": "id"}}
    with Processor(topic(), table={}) as table:
        for name in (f"{table.name}-changelog", table.dead_letters):
            call("PUT", f"/api/v1/topics/{name}/plugins", binding).problem(422, "invalid_field")
    bind(table.dead_letters)
    call("PUT", table.path, table.specification).problem(422, "invalid_field")
    call("DELETE", f"/api/v1/topics/{table.dead_letters}/plugins", ok=204)
