"""Fills a node with topics and group offsets, and takes a snapshot of what clients can read from it."""

import contextlib
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ConfigSource

from tests.harness import server as harness
from tests.harness import wire
from tests.released import command_line
from tests.released.node import TIMEOUT_SECONDS

# In the order of their numbers in a batch's attributes.
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
CODEC_BYTE = 22
OFFSETS_TOPIC = "__consumer_offsets"
GROUPS = ("billing", "audit", "search")
START_MS = 1_704_067_200_000
HOUR_MS = 3_600_000
CENTURY_MS = 100 * 365 * 24 * HOUR_MS


def create_offsets_topic_by_metadata(node):
    Producer(node.client_config).list_topics(OFFSETS_TOPIC, timeout=TIMEOUT_SECONDS)
    node.wait_for_leaders(OFFSETS_TOPIC)


def fill(node):
    for codec in CODECS:
        _fill_with_codec(node, codec)
    node.api("DELETE", "topics/codec-none/records", {"partitions": [{"partition": 1, "before": 2}]})
    _fill_compacted(node)
    node.create_topic("deleted")
    node.api("DELETE", "topics/deleted")
    entry = ConfigEntry("message.max.bytes", "3000000", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("broker", node.broker_id(), incremental_configs=[entry])
    node.admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_SECONDS)
    # librdkafka cannot name all brokers.
    setting = "log.cleaner.min.cleanable.ratio=0.4"
    command_line.run("--bootstrap", node.bootstrap, "config", "set", "--all-brokers", setting).check_returncode()
    for number, group in enumerate(GROUPS):
        with _consumer(node, group) as consumer:
            for offset in (1, 2 + number):
                offsets = [TopicPartition(f"codec-{codec}", number % 2, offset, f"at {offset}") for codec in CODECS]
                consumer.commit(offsets=offsets, asynchronous=False)


def _fill_with_codec(node, codec):
    topic = f"codec-{codec}"
    node.create_topic(topic, 2, {"retention.ms": -1, "segment.ms": HOUR_MS})
    settings = {"compression.type": codec, "enable.idempotence": True, "linger.ms": 1000}
    producer = Producer({**node.client_config, **settings})
    # The batches are two hours apart, so each starts a segment.
    for batch in range(2):
        rows = [(f"key-{batch}", f"{codec} {batch} " * 16), (None, b"\0\xff"), ("Zürich", None), ("", "")]
        for partition in range(2):
            for number, (key, value) in enumerate(rows):
                headers = [("trace", b"\xfe"), ("trace", None)][: number % 3]
                timestamp = START_MS + 2 * HOUR_MS * batch + number
                producer.produce(topic, value, key, partition, timestamp=timestamp, headers=headers)
        producer.flush(TIMEOUT_SECONDS)
    assert node.ends(topic) == [8, 8]
    with contextlib.closing(wire.Connection(node.leader_port(topic))) as connection:
        assert connection.fetch(topic, 0, 0)[CODEC_BYTE] & 7 == CODECS.index(codec), f"the producer did not use {codec}"


def _fill_compacted(node):
    configs = {"cleanup.policy": "compact", "segment.ms": HOUR_MS, "delete.retention.ms": CENTURY_MS}
    node.create_topic("compacted", 1, configs)
    rows = [("a", 1), ("b", 1), ("a", 2), ("c", 1), ("b", None), ("c", 2)]
    node.write("compacted", [{"key": key, "value": value, "timestamp": START_MS} for key, value in rows])
    # A new key in the active segment: later rounds of the cleaner find nothing more to remove.
    node.write("compacted", [{"key": "d", "value": 1, "timestamp": START_MS + 2 * HOUR_MS}])
    harness.wait_for(lambda: [row["offset"] for row in node.read("compacted")] == [2, 4, 5, 6], "compaction is done")


def _consumer(node, group):
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10}
    return contextlib.closing(Consumer({**node.client_config, "group.id": group, **settings}))


def snapshot(node, changing_topics=()):
    topics = node.topics()
    # The node may rewrite its own topics. Their content is compared as offsets, modules, processors and windows.
    user_topics = [name for name in topics if not name.startswith("__") and not name.endswith("-changelog")]
    processors = node.get("processors")["processors"]
    for processor in processors:
        # The wording of a message may change.
        processor.pop("last_rejection", None)
    return {
        "cluster": {
            "id": node.get("cluster")["id"],
            "configs": _overrides(node, "broker", node.broker_id(), ConfigSource.DYNAMIC_BROKER_CONFIG),
            "shared_configs": _overrides(node, "broker", node.broker_id(), ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
            "user_topics": user_topics,
        },
        "topics": {name: _topic(node, name) for name in topics},
        "records": _records(node, [name for name in user_topics if name not in changing_topics]),
        "groups": group_offsets(node),
        "modules": {module["name"]: module for module in node.get("modules")["modules"]},
        "processors": {each["name"]: {**each, "progress": _progress(node, each)} for each in processors},
        "bindings": {name: node.get(f"topics/{name}/plugins") for name in ("encoded", "partitioned")},
        "decoded_records": node.read("encoded"),
    }


def _overrides(node, kind, name, source):
    return {key: entry.value for key, entry in node.configs(kind, name).items() if entry.source == source.value}


def _topic(node, name):
    topic = node.get(f"topics/{name}")
    configs = _overrides(node, "topic", name, ConfigSource.DYNAMIC_TOPIC_CONFIG)
    if name.endswith("-changelog"):
        # A node limits the segments of an earlier release's changelog soon after it starts.
        configs = {key: value for key, value in configs.items() if key not in ("segment.bytes", "segment.ms", "max.compaction.lag.ms")}
    return {"id": topic["id"], "partitions": len(topic["partitions"]), "configs": configs}


def _progress(node, processor):
    if processor["state"] == "paused":
        return None
    fields = "position", "stream_time", "processed", "late", "rejected", "null_keys"
    tasks = node.get(f"processors/{processor['name']}/status")["tasks"]
    progress = [{field: task[field] for field in fields} for task in tasks]
    return progress[0] if len(progress) == 1 else progress


def _records(node, topics):
    logs = {
        (topic, partition["partition"]): {"start": partition["start"], "end": partition["end"], "records": []}
        for topic in topics
        for partition in node.partitions(topic)
    }
    unread, deadline = set(logs), time.monotonic() + TIMEOUT_SECONDS
    with _consumer(node, "snapshot") as consumer:
        consumer.assign([TopicPartition(*log, OFFSET_BEGINNING) for log in logs])
        while unread:
            message = consumer.poll(max(0, deadline - time.monotonic()))
            if message is None:
                raise harness.ServerError(f"timed out reading {sorted(unread)}")
            log = message.topic(), message.partition()
            if not message.error():
                fields = message.offset(), message.timestamp(), message.key(), message.value(), message.headers()
                logs[log]["records"].append(repr(fields))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(log)
            else:
                raise KafkaException(message.error())
    return {f"{topic}-{partition}": log for (topic, partition), log in logs.items()}


def group_offsets(node):
    # OffsetFetch waits for a coordinator that is still loading. A list of groups could be incomplete.
    partitions = [TopicPartition(f"codec-{codec}", partition) for codec in CODECS for partition in range(2)]
    groups = {}
    for group in GROUPS:
        with _consumer(node, group) as consumer:
            committed = consumer.committed(partitions, TIMEOUT_SECONDS)
        groups[group] = sorted(f"{p.topic}-{p.partition} {p.offset} {p.metadata}" for p in committed if p.offset >= 0)
    return groups


def wait_for_retention(node):
    """Waits for two rounds of retention, so that one has visited every partition."""
    node.create_topic("expiring")
    for end in (1, 2):
        node.write("expiring", [{"value": end, "timestamp": START_MS}])
        harness.wait_for(lambda end=end: node.partitions("expiring")[0]["start"] == end, "retention has run")
