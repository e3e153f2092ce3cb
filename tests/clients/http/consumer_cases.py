"""Group consumers of the native API."""

import contextlib
import json

import confluent_kafka

from tests.clients.http.api import JSON, call, case, connection, own_node, records, topic, values, wait_ready
from tests.clients.http.rest_proxy import Instance, members, produce, unique
from tests.harness import server


class Consumer:
    def __init__(self, name, group=None, **fields):
        self.group, self.fields = group or unique(), {"topics": [name], "wait": 30_000, **fields}
        self.path = f"/api/v1/groups/{self.group}/consumers/worker"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        call("DELETE", self.path)

    def poll(self, **fields):
        return call("POST", f"{self.path}/poll", self.fields | fields, ok=200).json

    def commit(self, ok=200, **body):
        return call("POST", f"{self.path}/commit", body, ok=ok)


@case
def records_are_delivered_until_they_are_committed():
    name = topic()
    produce(name, range(5))

    def at(offset, partition=0):
        return [{"topic": name, "partition": partition, "offset": offset}]

    consumer = Consumer(name, limit=3)
    first = consumer.poll()
    assert (values(first), first["offsets"], first["records"][0]["topic"]) == ([0, 1, 2], at(3), name), first
    assert consumer.poll() == first
    assert call("GET", consumer.path, ok=200).json["partitions"] == {name: [0]}
    consumer.commit(409, offsets=at(4)).problem(409, "not_delivered")
    consumer.commit(409, offsets=at(0, partition=1)).problem(409, "not_assigned")
    assert consumer.commit(offsets=at(1)).json == {"offsets": at(1)}
    assert values(consumer.poll()) == [1, 2, 3]
    assert consumer.commit().json == {"offsets": at(4)}
    assert consumer.commit().json == consumer.commit(offsets=at(1)).json == {"offsets": []}
    assert values(consumer.poll()) == [4]
    call("DELETE", consumer.path, ok=204)
    assert members(consumer.group) == []
    consumer.commit(404).problem(404, "unknown_consumer")
    with consumer:
        assert values(consumer.poll()) == [4]


@case
def a_waiting_poll_returns_a_new_record():
    name = topic(3)
    with Consumer(name) as consumer, contextlib.closing(connection()) as waiting:
        assert consumer.poll(wait=20) == {"records": [], "offsets": []}
        waiting.request("POST", f"{consumer.path}/poll", json.dumps(consumer.fields), JSON)
        produce(name, ["news"], partition=2)
        assert values(json.load(waiting.getresponse())) == ["news"]


@case
def a_backlog_in_one_partition_does_not_starve_the_others():
    name = topic(3)
    for partition in range(3):
        produce(name, [partition] * 10, partition)
    with Consumer(name, limit=2) as consumer:
        for partition in (0, 1, 2, 0):
            assert values(consumer.poll()) == [partition] * 2
            consumer.commit()


@case
def a_consumer_follows_trimmed_recreated_and_other_topics():
    name, other = topic(), topic()
    produce(name, range(4))
    produce(other, ["other"])
    with Consumer(name) as consumer:
        assert values(consumer.poll()) == [0, 1, 2, 3]
        call("DELETE", records(name), {"partitions": [{"partition": 0, "before": 2}]}, ok=200)
        for page in (consumer.poll(), consumer.poll()):
            assert (values(page), page["deleted_unread"]) == ([2, 3], [{"topic": name, "partition": 0, "start": 0, "end": 2}])
        call("DELETE", f"/api/v1/topics/{name}", ok=204)
        call("POST", "/api/v1/topics", {"name": name}, ok=201)
        produce(name, "abcdef")
        assert all(row["offset"] == 0 for row in consumer.commit().json["offsets"])
        assert values(consumer.poll()) == list("abcdef")
        assert values(consumer.poll(topics=[other])) == ["other"]


@case
def a_consumer_from_latest_loses_nothing_when_its_node_dies():
    with own_node() as node:
        name = topic()
        produce(name, ["old"])
        consumer = Consumer(name, **{"from": "latest"})
        assert values(consumer.poll(wait=0)) == []
        produce(name, ["new"])
        assert values(consumer.poll()) == ["new"]
        node.kill()
        node.start()
        wait_ready()
        assert values(consumer.poll()) == ["new"] and len(members(consumer.group)) == 1


@case
def http_members_share_a_group_with_a_kafka_client():
    with own_node({"group.initial.rebalance.delay.ms": 300}) as node:
        name = topic(3)
        settings = {"bootstrap.servers": node.bootstrap, "group.id": "mixed", "auto.offset.reset": "earliest"}
        with contextlib.closing(confluent_kafka.Consumer(settings)) as kafka, contextlib.closing(connection()) as joining:
            instance, native = Instance(name, group="mixed"), Consumer(name, "mixed")
            kafka.subscribe([name])
            # The Kafka client takes part in a rebalance only while it is polled, so this request must not block.
            joining.request("POST", f"{native.path}/poll", json.dumps(native.fields | {"wait": 0}), JSON)

            def is_balanced():
                kafka.poll(0.05)
                own = call("GET", native.path).json.get("partitions", {}).get(name, [])
                return len(own) == len(instance.get("assignments")["partitions"]) == len(kafka.assignment()) == 1

            server.wait_for(is_balanced, "each member has a partition")
            assert joining.getresponse().status == 200
            for partition in range(3):
                produce(name, [partition], partition)
            assert sorted([int(kafka.poll(30).value()), *instance.values(), *values(native.poll())]) == [0, 1, 2]
            kafka.commit(asynchronous=False)
            instance.post("offsets", 200)
            native.commit()
            committed = kafka.committed([confluent_kafka.TopicPartition(name, index) for index in range(3)], 30)
            assert [it.offset for it in committed] == [1, 1, 1], committed


@case
def a_bad_poll_creates_no_consumer():
    consumer = Consumer(topic())
    for field, value in [("topics", []), ("limit", 0), ("wait", 30_001), ("idle_timeout_ms", 1)]:
        answer = call("POST", f"{consumer.path}/poll", consumer.fields | {field: value})
        assert answer.problem(422, "invalid_field")["field"] == field
    call("POST", f"{consumer.path}/poll", {"topics": ["http-absent"]}).problem(404, "unknown_topic_or_partition")
    call("GET", consumer.path).problem(404, "unknown_consumer")
