"""Atomic writes: records for several topics and a group's offsets, all or nothing."""

import concurrent.futures
import contextlib
import json

import confluent_kafka

from tests.clients.http.api import (
    JSON,
    TIMEOUT,
    call,
    case,
    connection,
    own_node,
    read,
    topic,
    values,
    wait_ready,
    write,
)
from tests.clients.http.consumer_cases import Consumer
from tests.clients.http.plugin_files import upload
from tests.clients.http.raw_transactions import raw_producer
from tests.clients.http.rest_proxy import unique
from tests.harness.cluster import until, until_equal

PATH = "/api/v1/transactions"
KEYS_TOPIC = "__millstream_requests"


def body_of(writes, **commit):
    """`writes` maps each topic to its values."""
    body = {"writes": [{"topic": name, "records": [{"value": it} for it in rows]} for name, rows in writes.items()]}
    return body | ({"commit": commit} if commit else {})


def post(body, key=None, ok=None, query=""):
    return call("POST", PATH + query, body, {"idempotency-key": key} if key else {}, ok)


def final_answer(body, key):
    return until(lambda: post(body, key), f"{key} has a final answer", lambda it: not it.json.get("retryable"))


def at(name, offset, partition=0):
    return [{"topic": name, "partition": partition, "offset": offset}]


def settled(name):
    """The committed values, once no transaction is open in the topic."""
    return values(until(lambda: read(name), f"{name} is not held back", lambda it: "held_back_partitions" not in it))


def committed(group):
    answer = call("GET", f"/api/v1/groups/{group}")
    return [it["committed"] for it in answer.json["offsets"]] if answer.status == 200 else []


def validated_topic():
    name = topic()
    binding = {"validator": upload("required-fields"), "config": {"fields": "id"}}
    call("PUT", f"/api/v1/topics/{name}/plugins", binding, ok=201)
    return name


@case
def records_for_several_topics_are_committed_together():
    first, second = topic(), topic(3)
    record = {"key": "a", "value": "AAE=", "value_format": "base64", "partition": 2, "headers": [{"name": "h", "value": "1"}]}
    body = body_of({first: ["one", "two"]})
    body["writes"].append({"topic": second, "records": [record]})
    answer = post(body, ok=200, query="?value_format=text").json
    positions = [(it["topic"], [(row["partition"], row["offset"]) for row in it["offsets"]]) for it in answer["writes"]]
    assert (positions, answer["committed"]) == ([(first, [(0, 0), (0, 1)]), (second, [(2, 0)])], []), answer
    until_equal(["one", "two"], lambda: values(read(first, "?value_format=text")), "the first topic")
    [stored] = read(second, "?value_format=base64&wait=30000")["records"]
    assert (stored["key"], stored["value"], stored["headers"]) == ("a", "AAE=", record["headers"]), stored
    # The marker has taken offset 2.
    assert post(body_of({first: [3]}), ok=200).json["writes"][0]["offsets"][0]["offset"] == 3


@case
def one_refused_record_keeps_all_records_and_offsets_from_taking_effect():
    plain, validated, group = topic(), validated_topic(), unique()
    body = body_of({plain: [1], validated: [{"id": 1}, {}]}, group=group, offsets=at(plain, 1))
    problem = post(body).problem(422, "invalid_record")
    assert (problem["topic"], [it["index"] for it in problem["errors"]]) == (validated, [1]), problem
    assert f"topic {validated}, record 1" in problem["detail"] and not problem["errors"][0]["outcome_open"], problem
    post(body_of({plain: [2], validated: [{"id": 2}]}), ok=200)
    assert (settled(plain), settled(validated), committed(group)) == ([2], [{"id": 2}], [])


@case
def an_invalid_atomic_write_is_refused_before_it_writes():
    name, other, group = topic(), topic(), unique()
    good = {"topic": name, "records": [{"value": 1}]}
    for more, status, code in [
        (good, 422, "invalid_field"),
        ({"topic": "http-none", "records": []}, 404, "unknown_topic_or_partition"),
        ({"topic": "a b", "records": []}, 422, "invalid_topic_exception"),
        ({"topic": KEYS_TOPIC, "records": [{"value": 1}]}, 409, "internal_topic"),
        ({"topic": other, "records": [{"value": "!", "value_format": "base64"}]}, 422, "invalid_record"),
        ({"topic": other, "records": [{"valu": 1}]}, 400, "invalid_request"),
        ({"topic": other, "records": [{"value": 1}] * 20_000}, 422, "invalid_field"),
    ]:
        post({"writes": [good, more]}).problem(status, code)
    for commit, status, code in [
        ({"group": group, "offsets": []}, 422, "invalid_field"),
        ({"group": group, "offsets": at(name, 1) * 2}, 422, "invalid_field"),
        ({"group": group, "offsets": at(name, -1)}, 422, "invalid_field"),
        ({"group": group, "offsets": at(name, 1, partition=7)}, 404, "unknown_partition"),
        ({"group": "", "offsets": at(name, 1)}, 400, "invalid_request"),
        ({"group": group, "consumer": "nobody", "starts": [], "offsets": at(name, 1)}, 404, "unknown_consumer"),
        ({"group": group, "consumer": "nobody", "offsets": at(name, 1)}, 422, "invalid_field"),
        ({"group": group, "starts": at(name, 0), "offsets": at(name, 1)}, 422, "invalid_field"),
    ]:
        post({"writes": [good], "commit": commit}).problem(status, code)
    post({"writes": []}).problem(422, "invalid_field")
    post({"writes": [good]}, key="k" * 256).problem(400, "invalid_request")
    assert values(read(name, "?isolation_level=read_uncommitted")) == []


@case
def a_group_without_members_gets_its_offsets_with_the_records():
    source, target, group = topic(), topic(), unique()
    write(source, [{"value": 1}] * 3)
    assert post(body_of({target: [1]}, group=group, offsets=at(source, 1)), ok=200).json["committed"] == at(source, 1)
    until_equal([1], lambda: committed(group), "the group's offset")
    with Consumer(source, group) as consumer:
        assert consumer.poll()["records"][0]["offset"] == 1
        post(body_of({target: [2]}, group=group, offsets=at(source, 3))).problem(409, "non_empty_group")
    assert (settled(target), committed(group)) == ([1], [1])


@case
def a_consumer_writes_one_result_for_each_record():
    source, target = topic(), validated_topic()
    write(source, [{"value": number} for number in range(4)])
    with Consumer(source, limit=3) as consumer:

        def results(rows, start, end):
            commit = {"consumer": "worker", "starts": at(source, start), "offsets": at(source, end)}
            return post(body_of({target: rows}, group=consumer.group, **commit))

        first = consumer.poll()
        assert (first["starts"], first["offsets"]) == (at(source, 0), at(source, 3))
        results([{}], 0, 3).problem(422, "invalid_record")
        assert consumer.poll() == first
        results([{"id": 9}], 0, 4).problem(409, "not_delivered")
        assert results([{"id": 0}], 0, 1).status == 200
        # The write of an earlier, shorter poll has arrived late.
        results([{"id": 0}, {"id": 1}, {"id": 2}], 0, 3).problem(409, "already_committed")
        assert results([{"id": 1}, {"id": 2}], 1, 3).status == 200
        results([{"id": 1}, {"id": 2}], 1, 3).problem(409, "already_committed")
        assert consumer.commit(offsets=at(source, 2)).json == {"offsets": []}
        assert values(consumer.poll()) == [3]
    with Consumer(source, consumer.group) as successor:
        assert values(successor.poll()) == [3]
    assert settled(target) == [{"id": number} for number in range(3)]


@case
def a_repeated_key_gets_the_first_response():
    name, key = validated_topic(), unique()
    post(body_of({name: [{}]}), key).problem(422, "invalid_record")
    body = body_of({name: [{"id": 1}]})
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(final_answer, [body] * 6, [key] * 6))
    assert {(it.status, it.body) for it in answers} == {(200, answers[0].body)}, [it.text for it in answers]
    assert sum("idempotent-replayed" not in it.headers for it in answers) == 1
    post(body_of({name: [{"id": 2}]}), key).problem(422, "idempotency_key_reused")
    assert settled(name) == [{"id": 1}]


@case
def a_client_that_disconnects_can_repeat_its_request():
    name, keys = topic(), [unique() for _ in range(10)]
    for key in keys:
        with contextlib.closing(connection()) as conn:
            conn.request("POST", PATH, json.dumps(body_of({name: [key]})), JSON | {"idempotency-key": key})
        assert final_answer(body_of({name: [key]}), key).status == 200
    assert settled(name) == keys


@case
def an_open_transaction_in_the_topic_of_the_keys_delays_no_other_key():
    with own_node() as node:
        name = topic()
        post(body_of({name: [1]}), "first", ok=200)
        # Only the nodes' client id may write to this topic.
        settings = {"client.id": "millstream", "transactional.id": "stuck", "transaction.timeout.ms": 600_000}
        stuck = confluent_kafka.Producer({"bootstrap.servers": node.bootstrap, **settings})
        stuck.init_transactions(TIMEOUT)
        stuck.begin_transaction()
        stuck.produce(KEYS_TOPIC, b"open", partition=0)
        assert stuck.flush(TIMEOUT) == 0
        answer = post(body_of({name: [2]}), "second", ok=200)
        assert final_answer(body_of({name: [2]}), "second").body == answer.body
        for _ in range(2):
            call("POST", f"/api/v1/topics/{name}/records", {"records": [{"value": 3}]}, {"idempotency-key": "third"}, ok=200)
        assert settled(name) == [1, 2, 3]
        stuck.commit_transaction(TIMEOUT)


@case
def a_node_that_starts_again_ends_its_open_writes_and_knows_its_keys():
    with own_node() as node:
        name, node_id = topic(), call("GET", "/api/v1/cluster", ok=200).json["brokers"][0]["id"]
        answer = post(body_of({name: [1]}), "key", ok=200)
        # Its timeout is far longer than this case.
        with raw_producer(f"millstream-http-{node_id}-7", leaves_open=True) as interrupted:
            interrupted.write(name, 2)
        node.kill()
        node.start()
        wait_ready()
        assert final_answer(body_of({name: [1]}), "key").body == answer.body
        assert settled(name) == [1]


@case
def a_write_can_be_repeated_after_an_operator_has_fenced_its_producer():
    with own_node():
        name = topic()
        post(body_of({name: [1]}), ok=200)
        assert settled(name) == [1]
        [listed] = until(lambda: call("GET", PATH, ok=200).json, "the list is complete", lambda it: it["complete"])["transactions"]
        until(lambda: call("POST", f"{PATH}/{listed['transactional_id']}/abort", {}).status == 200, "the producer is fenced")
        assert post(body_of({name: [2]})).problem(503, "transaction_aborted")["retryable"]
        post(body_of({name: [2]}), ok=200)
        assert settled(name) == [1, 2]
