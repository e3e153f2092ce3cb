"""Work queues on share groups."""

import concurrent.futures
import contextlib
import json
import secrets
import subprocess

import confluent_kafka

from tests.clients.http.api import JSON, TOPICS, call, case, connection, own_node, read, topic, values, write
from tests.clients.http.consumer_cases import Consumer
from tests.clients.http.open_transaction_cases import get, mixed_topic
from tests.clients.http.registry import topic_with
from tests.clients.http.rest_proxy import cluster_path, produce, unique
from tests.harness import server
from tests.harness.cluster import until, until_equal


class Queue:
    def __init__(self, name, **settings):
        self.topic, self.group = name, unique()
        self.path = f"/api/v1/queues/{self.group}"
        if settings:
            call("PATCH", f"{self.path}/settings", settings, ok=204)
            until(lambda: settings.items() <= self.settings().items(), "the settings apply")

    def settings(self):
        return call("GET", f"{self.path}/settings", ok=200).json

    def request(self, ok=None, **fields):
        return call("POST", f"{self.path}/receive", {"topic": self.topic, "limit": 100, "wait": 20_000} | fields, ok=ok)

    def receive(self, **fields):
        return self.request(200, **fields).json["records"]

    def acknowledge(self, **lists):
        """Takes records, and returns the code of each value that has failed."""
        by_receipt = {it["receipt"]: it["value"] for rows in lists.values() for it in rows}
        body = {kind: [it["receipt"] for it in rows] for kind, rows in lists.items()}
        answer = call("POST", f"{self.path}/acknowledge", body, ok=200).json
        assert answer["acknowledged"] + len(answer["failed"]) == len(by_receipt), answer
        return {by_receipt[it["receipt"]]: it["code"] for it in answer["failed"]}

    def expect(self, **figures):
        until(lambda: call("GET", self.path, ok=200).json, f"the queue has {figures}", lambda it: it | figures == it)


def filled(count, **settings):
    produce(name := topic(), range(count))
    return Queue(name, **settings)


def deliveries(records):
    return [(it["value"], it["delivery_count"]) for it in records]


@case
def each_received_record_has_its_own_outcome():
    queue = filled(5)
    accepted, released, rejected, renewed = first = queue.receive(limit=4)
    assert deliveries(first) == [(0, 1), (1, 1), (2, 1), (3, 1)], first
    queue.expect(waiting=1, waiting_is_exact=True, in_flight=4, lag=5, topics=[queue.topic])
    until_equal([{"group": queue.group, "lag": 5}], lambda: call("GET", f"/api/v1/topics/{queue.topic}/usage").json["queues"], "the usage")
    assert queue.acknowledge(accept=[accepted], release=[released], reject=[rejected], renew=[renewed]) == {}
    assert deliveries(second := queue.receive()) == [(1, 2), (4, 1)], second
    assert queue.request(wait=0).json == {"records": []}
    assert queue.acknowledge(accept=first) == dict.fromkeys([0, 1, 2], "not_locked")
    queue.expect(waiting=0, in_flight=2, lag=2)
    assert Queue(queue.topic).acknowledge(accept=second) == dict.fromkeys([1, 4], "not_locked")
    call("DELETE", f"/api/v1/topics/{queue.topic}", ok=204)
    assert queue.acknowledge(accept=second) == dict.fromkeys([1, 4], "not_locked")


@case
def failed_records_go_to_the_dead_letter_topic():
    TOPICS.append(letters := f"dlq.{unique()}")
    queue = filled(2, dead_letter_topic=letters, delivery_limit=2)
    rejected, released = queue.receive()
    assert queue.acknowledge(reject=[rejected], release=[released]) == queue.acknowledge(release=queue.receive()) == {}
    queue.expect(lag=0, dead_letter_topic_records=2)
    assert values(read(letters)) == [0, 1]
    call("PATCH", f"{queue.path}/settings", {"dead_letter_topic": ""}, ok=204)
    until_equal(None, lambda: queue.settings()["dead_letter_topic"], "the dead-letter topic")

    TOPICS.append(existing := f"dlq.{unique()}")
    call("POST", "/api/v1/topics", {"name": existing}, ok=201)
    queue = filled(1, dead_letter_topic=existing, copy_records=False)
    queue.acknowledge(reject=queue.receive())
    until_equal([None], lambda: values(read(existing)), "the dead letters")


@case
def a_record_that_fills_its_batch_gets_its_dead_letter():
    TOPICS.extend([created := f"dlq.{unique()}", existing := f"dlq.{unique()}"])
    call("POST", "/api/v1/topics", {"name": existing, "configs": {"max.message.bytes": "10000"}}, ok=201)
    # The second topic takes the record only if it is compressed.
    for letters, value in ((created, secrets.token_urlsafe(1_500_000)), (existing, "x" * 100_000)):
        call("POST", "/api/v1/topics", {"name": (name := unique()), "configs": {"max.message.bytes": "3000000"}}, ok=201)
        TOPICS.append(name)
        produce(name, [value, "small"])
        queue = Queue(name, dead_letter_topic=letters)
        while records := queue.receive(wait=0):
            assert queue.acknowledge(reject=records) == {}
        queue.expect(lag=0, dead_letter_topic_records=2)
        assert values(read(letters))[0] == value


@case
def records_that_do_not_fit_a_response_keep_their_deliveries():
    # The batches fit into one fetch, but their records are more than the 64 MiB that a receive decodes.
    name, count = topic(**{"compression.type": "zstd"}), 72
    for first in range(0, count, 4):
        write(name, [{"key": str(number), "value": "x" * 1_000_000} for number in range(first, first + 4)])
    queue, found = Queue(name, delivery_limit=2, lock_ms=60_000), []
    while len(found) < count:
        records = queue.receive()
        assert 0 < len(records) < count and queue.acknowledge(accept=records) == {}
        found += [(record["offset"], record["delivery_count"]) for record in records]
    assert found == [(offset, 1) for offset in range(count)], found


@case
def the_backlog_includes_a_partition_that_no_worker_has_seen():
    queue = filled(1)
    queue.acknowledge(accept=queue.receive())
    call("PATCH", f"{cluster_path()}/topics/{queue.topic}", {"partitions_count": 2}, ok=200)
    produce(queue.topic, range(7), 1)
    queue.expect(waiting=7, lag=7)
    assert len(queue.receive()) == 7


@case
def workers_share_a_queue_and_get_each_record_once():
    queue = Queue(topic(3))
    for partition in range(3):
        produce(queue.topic, range(partition, 90, 3), partition)

    def work(_):
        done = []
        while records := queue.receive(limit=7, wait=0):
            assert len(records) <= 7 and queue.acknowledge(accept=records) == {}
            done += deliveries(records)
        return done

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert sorted(it for done in pool.map(work, range(4)) for it in done) == [(value, 1) for value in range(90)]


@case
def a_waiting_receive_gets_a_new_record_and_a_queue_finds_new_partitions():
    queue = filled(1, **{"from": "latest"})
    assert queue.receive(wait=0) == []
    with contextlib.closing(connection()) as waiting:
        waiting.request("POST", f"{queue.path}/receive", json.dumps({"topic": queue.topic, "wait": 30_000}), JSON)
        produce(queue.topic, ["news"])
        assert values(json.load(waiting.getresponse())) == ["news"]
    queue = filled(1)
    queue.acknowledge(accept=queue.receive())
    assert call("POST", f"/api/v1/topics/{queue.topic}/partitions", {"count": 2}).status < 300
    produce(queue.topic, ["added"], partition=1)
    assert deliveries(queue.receive()) == [("added", 1)]


@case
def a_queue_decodes_schemas_and_has_an_isolation_level():
    name, _ = topic_with('"string"')
    write(name, [{"value": "job"}], "?value_format=schema")
    assert values(Queue(name).request(value_format="schema").json) == ["job"]
    with mixed_topic() as (name, _):
        assert values(Queue(name).request().json) == [0, 2, 4, 5]
        assert values(Queue(name, isolation_level="read_committed").request().json) == [0]


@case
def values_beyond_the_decoding_limit_come_with_the_next_response():
    # JSON has six bytes for each of these characters, so 12 values exceed the 64 MiB of one response.
    name, _ = topic_with('"string"', **{"compression.type": "zstd"})
    value, count = "\x01" * 1_000_000, 14
    for _ in range(count):
        write(name, [{"value": value}], "?value_format=schema")
    queue, found = Queue(name, lock_ms=60_000), []
    while len(found) < count:
        records = queue.receive(value_format="schema")
        assert queue.acknowledge(accept=records) == {}
        found += [(record["value"] == value, record["delivery_count"]) for record in records]
    assert found == [(True, 1)] * count, found


@case
def the_waiting_count_is_exact_or_an_upper_bound():
    with mixed_topic() as (name, producer):
        producer.commit()
        until_equal([0, 4, 5], lambda: values(read(name)), "the marker is written")
        queue = Queue(name, isolation_level="read_committed")
        queue.acknowledge(accept=queue.receive(limit=1))
        queue.expect(waiting=3, waiting_is_exact=False)
        queue.acknowledge(accept=queue.receive(limit=2))
        queue.expect(waiting=0, waiting_is_exact=True, lag=0)

    queue = filled(5)
    queue.receive(limit=2)
    call("DELETE", f"/api/v1/topics/{queue.topic}/records", {"partitions": [{"partition": 0, "before": 3}]}, ok=200)
    queue.expect(waiting=2, in_flight=2, lag=4)


@case
def locks_expire_and_compacted_offsets_are_passed():
    with own_node({"group.share.min.record.lock.duration.ms": 1000, "log.cleaner.backoff.ms": 50}):
        brief = filled(1, lock_ms=1000)
        first = brief.request(200).json
        assert first["lock_ms"] == 1000, first

        name = topic(**{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
        write(name, [{"key": key, "value": value} for value, key in enumerate("aaabb")])
        until(lambda: write(name, [{"key": "c", "value": 5}]) and values(read(name))[:2] == [2, 4], "the batch is compacted")
        queue = Queue(name)
        assert deliveries(queue.receive(limit=1) + queue.receive(limit=1)) == [(2, 1), (4, 1)]
        queue.expect(in_flight=2)
        assert deliveries(Queue(name).receive(limit=2)) == [(2, 1), (4, 1)]

        assert deliveries(brief.receive()) == [(0, 2)]
        assert brief.acknowledge(accept=first["records"]) == {0: "not_locked"}


@case
def mistakes_with_queues_are_explained():
    queue = filled(1)
    queue.request(topic=unique()).problem(404, "unknown_topic_or_partition")
    call("GET", queue.path).problem(404, "group_id_not_found")
    assert "the first receive" in call("GET", queue.path).text
    for fields in ({"limit": 0}, {"wait": 30_001}):
        queue.request(**fields).problem(422, "invalid_field")
    receipt = queue.receive()[0]["receipt"]
    for other in (receipt, "7"):
        call("POST", f"{queue.path}/acknowledge", {"accept": [receipt], "reject": [other]}).problem(422, "invalid_field")
    queue.expect(in_flight=1)
    assert "`dlq.failed`" in call("PATCH", f"{queue.path}/settings", {"dead_letter_topic": "failed"}, ok=422).text
    call("PATCH", f"{queue.path}/settings", {"dead_letter_topic": f"dlq.{queue.group}", "lock_ms": 1}).problem(422, "invalid_config")
    call("GET", f"/api/v1/topics/dlq.{queue.group}", ok=404)
    call("POST", f"/api/v1/groups/{queue.group}/reset", {"to": "earliest"}).problem(409, "is_a_queue")
    with Consumer(queue.topic) as consumer:
        consumer.poll()
        call("POST", f"/api/v1/queues/{consumer.group}/receive", {"topic": queue.topic}).problem(409, "not_a_queue")


@case
def queues_and_groups_of_the_consumer_protocol_are_listed_with_their_lag():
    with own_node() as node:

        def command(*words):
            return subprocess.run([server.binary(), "-b", node.bootstrap, "group", *words], capture_output=True, check=True).stdout

        queue = filled(5)
        queue.acknowledge(accept=queue.receive(limit=3)[:2])
        config = {"bootstrap.servers": node.bootstrap, "group.id": "modern", "group.protocol": "consumer", "enable.auto.commit": False}
        with contextlib.closing(confluent_kafka.Consumer(config | {"auto.offset.reset": "earliest"})) as consumer:
            consumer.subscribe([queue.topic])
            consumer.commit(until(lambda: consumer.poll(0.05), "a record"), asynchronous=False)
            expected = [(queue.group, "share", 3), ("modern", "consumer", 4)]
            assert [(it["group"], it["kind"], get(f"groups/{it['group']}")["lag"]) for it in get("groups")["groups"]] == expected
            assert [(it["id"], it["type"], it["lag"]) for it in json.loads(command("list", "-o", "json"))] == expected
            stats = get("stats/groups?fresh=true")
            assert stats["complete"] and [(it["group"], it["members"], it["lag"]) for it in stats["groups"]] == [("modern", 1, 4)], stats
            metrics = call("GET", "/metrics", ok=200).text
            for group, _, lag in expected:
                assert f'group_lag_records{{group="{group}",topic="{queue.topic}"}} {lag}\n' in metrics, group
            listed = call("GET", f"{cluster_path()}/consumer-groups", ok=200).json["data"]
            assert [(it["consumer_group_id"], it["type"]) for it in listed] == [("modern", "CONSUMER")], listed
        assert [(it["group"], it["waiting"], it["in_flight"]) for it in get("queues")["queues"]] == [(queue.group, 2, 1)]
        assert get("queues?offset=1") == {"queues": [], "total": 1}
        assert json.loads(command("describe", queue.group, "-o", "json"))["queue"] == get(f"queues/{queue.group}")
        assert b"failed records are skipped" in command("describe", queue.group)
        command("delete", queue.group, "--yes")
        assert get("queues")["total"] == 0
