"""Tests when Fetch waits. The maximum wait exceeds the socket timeout, so an unexpected wait fails the case."""

from tests.clients.protocol.batches import batch, now
from tests.clients.protocol.broker import LATEST, MAX_TIMESTAMP, TIMEOUT_MS, Broker, Error, error_codes
from tests.clients.python.suite import Suite, equal, name

CASES = Suite()
VERSIONS = (4, 12, 17)
MIB = 1 << 20
# A slow machine cannot fail a check for silence.
SILENCE_SECONDS = 0.1


def send_fetch(broker, version, topics, **fields):
    """`topics` maps each name to the fields of its partitions."""
    topics = [
        {
            "Topic": topic,
            "TopicId": broker.topic_ids.get(topic, b"unknown topic id"),
            "Partitions": [{"PartitionMaxBytes": MIB, **partition} for partition in partitions],
        }
        for topic, partitions in topics.items()
    ]
    broker.send("fetch", version, MaxWaitMs=10 * TIMEOUT_MS, Topics=topics, **fields)


def receive_partitions(broker):
    return [partition for topic in broker.receive()["Responses"] for partition in topic["Partitions"]]


@CASES.case("core")
def a_backlog_is_returned_at_once_when_whole_batches_fall_short_of_min_bytes(broker):
    topic, sent = broker.new_topic(), batch(bytes(1000))
    for _ in range(5):
        broker.append(topic, sent)
    limits = ((2500, MIB, 2500), (2500, 2500, MIB), (MIB, 2500, MIB), (MIB, 5 * len(sent), MIB))
    for version in VERSIONS:
        for min_bytes, max_bytes, partition_bytes in limits:
            topics = {topic: [{"PartitionMaxBytes": partition_bytes}]}
            send_fetch(broker, version, topics, MinBytes=min_bytes, MaxBytes=max_bytes)
            fitting = min(max_bytes, partition_bytes) // len(sent)
            equal(fitting, len(receive_partitions(broker)[0]["Records"]) // len(sent), "whole batches")


@CASES.case("core")
def the_end_of_an_older_segment_is_returned_at_once(broker):
    topic = broker.new_topic({"segment.ms": "1000"})
    for age_ms in (60_000, 0):
        broker.append(topic, batch(timestamp=now() - age_ms))
    send_fetch(broker, 12, {topic: [{}]}, MinBytes=MIB)
    equal(len(batch()), len(receive_partitions(broker)[0]["Records"]), "bytes")


@CASES.case("core")
def a_fetch_at_the_end_of_the_log_waits_for_min_bytes(broker):
    topic, sent = broker.new_topic(), batch()
    broker.append(topic, sent)
    with Broker(broker.address) as consumer:
        send_fetch(consumer, 12, {topic: [{}]}, MinBytes=2 * len(sent))
        assert not consumer.responds_within(SILENCE_SECONDS)
        broker.append(topic, sent)
        equal(2 * len(sent), len(receive_partitions(consumer)[0]["Records"]), "bytes")


@CASES.case("core")
def unknown_topics_and_partitions_do_not_end_the_wait_for_known_ones(broker):
    topic = broker.new_topic()
    with Broker(broker.address) as consumer:
        consumer.topic_ids = broker.topic_ids
        for offset, version in enumerate(VERSIONS):
            topics = {topic: [{"FetchOffset": offset}, {"Partition": 9}], name("unknown"): [{}]}
            send_fetch(consumer, version, topics, MinBytes=1)
            assert not consumer.responds_within(SILENCE_SECONDS), f"version {version} did not wait"
            broker.append(topic, batch())
            partitions = receive_partitions(consumer)
            unknown = Error.UNKNOWN_TOPIC_ID if version >= 13 else Error.UNKNOWN_TOPIC_OR_PARTITION
            equal([Error.NONE, Error.UNKNOWN_TOPIC_OR_PARTITION, unknown], sorted(error_codes(partitions)), "errors")
            equal(len(batch()), len(partitions[0]["Records"]), "bytes")


@CASES.case("core")
def a_fetch_does_not_wait_without_known_partitions_or_after_an_error_in_one(broker):
    send_fetch(broker, 12, {name("unknown"): [{}]}, MinBytes=1)
    equal([Error.UNKNOWN_TOPIC_OR_PARTITION], error_codes(receive_partitions(broker)), "unknown only")
    send_fetch(broker, 12, {broker.new_topic(): [{}], broker.new_topic(): [{"FetchOffset": 9}]}, MinBytes=1)
    equal([Error.NONE, Error.OFFSET_OUT_OF_RANGE], error_codes(receive_partitions(broker)), "out of range")


@CASES.case("core")
def a_consumer_that_names_its_last_epoch_is_told_where_the_log_diverges(broker):
    topic = broker.new_topic()
    broker.append(topic, batch())

    def fetch(offset, last_epoch):
        send_fetch(broker, 12, {topic: [{"FetchOffset": offset, "LastFetchedEpoch": last_epoch}]}, MinBytes=1)
        (found,) = receive_partitions(broker)
        return found["ErrorCode"], found.get("DivergingEpoch"), len(found["Records"] or b"")

    equal((Error.NONE, None, len(batch())), fetch(0, 0), "within the epoch")
    equal((Error.NONE, {"Epoch": 0, "EndOffset": 1}, 0), fetch(5, 0), "beyond the end of the epoch")
    equal((Error.OFFSET_OUT_OF_RANGE, None, 0), fetch(0, 3), "an epoch that the log never had")


@CASES.case("core")
def list_offsets_refuses_a_partition_that_is_named_twice(broker):
    topic, latest = broker.new_topic(), {"Timestamp": LATEST}
    for version in (1, 6, 11):
        for entries in ([[latest, latest]], [[latest], [latest]]):
            topics = [{"Name": topic, "Partitions": partitions} for partitions in entries]
            response = broker.call("list_offsets", version, ReplicaId=-1, Topics=topics)
            codes = [code for result in response["Topics"] for code in error_codes(result["Partitions"])]
            equal([Error.INVALID_REQUEST], codes, f"version {version}")


@CASES.case("core")
def list_offsets_and_delete_records_see_a_record_right_after_acks_1(broker):
    topic, start = broker.new_topic(), now() - 60_000

    def write(offset):
        equal(offset, broker.produce(topic, batch(timestamp=start + offset), acks=1)["BaseOffset"], "the offset")

    for offset, (timestamp, expected) in enumerate(((LATEST, 1), (MAX_TIMESTAMP, 1), (start + 2, 2))):
        write(offset)
        equal(expected, broker.offset(topic, timestamp), f"the offset for {timestamp}")
    for offset, before in ((3, 4), (4, -1)):
        write(offset)
        topics = [{"Name": topic, "Partitions": [{"Offset": before}]}]
        (result,) = broker.call("delete_records", 2, Topics=topics, TimeoutMs=TIMEOUT_MS)["Topics"][0]["Partitions"]
        equal((Error.NONE, offset + 1), (result["ErrorCode"], result["LowWatermark"]), f"deleting before {before}")


@CASES.case("core")
def fetch_and_delete_records_use_the_last_entry_of_a_partition(broker):
    topic = broker.new_topic()
    broker.append(topic, batch())
    for version in VERSIONS:
        send_fetch(broker, version, {topic: [{"FetchOffset": 9}, {}]})
        equal([Error.NONE], error_codes(receive_partitions(broker)), f"version {version}")
    topics = [{"Name": topic, "Partitions": [{"Offset": 1}, {"Offset": 0}]}]
    results = broker.call("delete_records", 2, Topics=topics, TimeoutMs=TIMEOUT_MS)["Topics"][0]["Partitions"]
    equal([0], [result["LowWatermark"] for result in results], "log start offset")
