"""MirrorMaker 2 copies topics and group offsets between Apache Kafka and a Millstream cluster, in both directions."""

import contextlib
import itertools
import subprocess
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from tests.cluster.frameworks import PARTITIONS, PROGRESS_SECONDS_MAX, QUICK_WORKER, SETTINGS, restart_broker
from tests.cluster.steps.java import Program
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import equal, extended_scenario
from tests.cluster.workers import apache_kafka
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, claim_port, until

TOPIC = "orders"
CONFIGS = {"retention.ms": "86400000", "max.message.bytes": "2000000"}
RECORDS_PER_ROUND = 600


class Side:
    """One of the two clusters. `written` has the records of each partition of its own topic."""

    def __init__(self, alias, bootstrap):
        self.alias, self.bootstrap = alias, bootstrap
        # The names of its topic on the other side, and of the group that reads the topic here.
        self.copy, self.group = f"{alias}.{TOPIC}", f"readers-of-{alias}"
        self.admin = AdminClient(client_config(bootstrap))
        self.producer = Producer(client_config(bootstrap, {"enable.idempotence": True, "compression.type": "lz4"}))
        self.written = [[] for _ in range(PARTITIONS)]
        self._start_ms = int(time.time() * 1000)

    def create(self, configs):
        self.admin.create_topics([NewTopic(TOPIC, PARTITIONS, config=configs)])[TOPIC].result()

    def write_round(self):
        """The partition does not follow from the key, and some keys, values and headers are null."""
        first = sum(map(len, self.written))
        for number in range(first, first + RECORDS_PER_ROUND):
            key = f"key-{number % 10}".encode() if number % 7 else None
            value = f"{self.alias}-{number}".encode() if number % 11 else None
            headers = [("number", str(number).encode()), ("flag", None), ("flag", b"\xff")]
            partition, timestamp = number % PARTITIONS, self._start_ms + number
            self.producer.produce(TOPIC, value, key, partition, timestamp=timestamp, headers=headers)
            self.written[partition].append((key, value, headers, timestamp))
        equal(0, self.producer.flush(WAIT_SECONDS), "undelivered records")

    def consumer(self, group):
        settings = {"group.id": group, "enable.auto.commit": False, "enable.partition.eof": True}
        return contextlib.closing(Consumer(client_config(self.bootstrap, settings)))

    def read(self, topic, offsets):
        """The committed records of each partition, from its offset to its end."""
        found, unfinished = [[] for _ in offsets], set(range(PARTITIONS))

        def has_read_all():
            for it in consumer.consume(RECORDS_PER_ROUND, 0):
                if not it.error():
                    found[it.partition()].append((it.key(), it.value(), it.headers(), it.timestamp()[1]))
                elif it.error().code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(it.partition())
            return not unfinished

        with self.consumer("checker") as consumer:
            consumer.assign([TopicPartition(topic, *it) for it in enumerate(offsets)])
            until(has_read_all, f"{topic} is read")
        return found

    def commit_all(self):
        """Commits the end of its own topic for its own group."""
        offsets = [TopicPartition(TOPIC, index, len(records)) for index, records in enumerate(self.written)]
        with self.consumer(self.group) as consumer:
            consumer.commit(offsets=offsets, asynchronous=False)

    def committed(self, group, topic):
        with self.consumer(group) as consumer:
            wanted = [TopicPartition(topic, index) for index in range(PARTITIONS)]
            return [it.offset for it in consumer.committed(wanted, WAIT_SECONDS)]

    def configs(self, topic):
        """The values of the keys in CONFIGS, or None if the topic is unknown."""
        (described,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        with contextlib.suppress(KafkaException):
            return {key: described.result()[key].value for key in CONFIGS}

    def configure(self, key, value):
        entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", TOPIC, incremental_configs=[entry])
        self.admin.incremental_alter_configs([resource])[resource].result()


def mirror_maker(directory, flows):
    tasks = ("refresh.topics", "refresh.groups", "sync.topic.configs", "emit.checkpoints", "sync.group.offsets")
    topics = ("checkpoints.topic", "heartbeats.topic", "offset-syncs.topic")
    topics += ("config.storage", "offset.storage", "status.storage")
    settings = {
        "clusters": ",".join(source.alias for source, _ in flows),
        "topics": TOPIC,
        "groups": "readers-of-.*",
        "sync.group.offsets.enabled": "true",
        # Translates offsets exactly.
        "offset.lag.max": 0,
        # Kafka refuses a topic with Millstream's own keys.
        "config.properties.exclude": "millstream.*,confluent.*,min.insync.replicas",
        "dedicated.mode.enable.internal.rest": "true",
        "listeners": f"http://127.0.0.1:{claim_port()}",
        # Each cluster's default applies.
        "replication.factor": -1,
        **{f"{topic}.replication.factor": -1 for topic in topics},
        **{f"{task}.interval.seconds": 1 for task in tasks},
    }
    for source, target in flows:
        worker = {"bootstrap.servers": target.bootstrap, "exactly.once.source.support": "enabled", **QUICK_WORKER}
        settings |= {f"{target.alias}.{key}": value for key, value in worker.items()}
        settings[f"{source.alias}->{target.alias}.enabled"] = "true"
    config = directory / "mirror-maker.properties"
    config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    libraries = subprocess.check_output([harness.TESTS / "peers" / "mirror-maker" / "fetch"], text=True).strip()
    return Program(directory, "org.apache.kafka.connect.mirror.MirrorMaker", config, class_path=f"{libraries}/*")


def wait_for(mirror, probe, what, accept):
    return until(probe, what, lambda found: mirror.has_finished() or accept(found), PROGRESS_SECONDS_MAX)


def expect_configs(mirror, flows, configs):
    for source, target in flows:
        wait_for(mirror, lambda: target.configs(source.copy), f"{source.copy} has {configs}", lambda it: it == configs)


def write_round(flows):
    for source, _ in flows:
        source.write_round()


def expect_copies(mirror, flows):
    for source, target in flows:
        found = wait_for(
            mirror,
            lambda: target.read(source.copy, [OFFSET_BEGINNING] * PARTITIONS),
            f"{source.copy} is complete",
            lambda it: sum(map(len, it)) >= sum(map(len, source.written)),
        )
        for partition, pair in enumerate(zip(source.written, found)):
            wrong = [(expected, it) for expected, it in itertools.zip_longest(*pair) if expected != it]
            equal([], wrong, f"misplaced records in {source.copy}-{partition}")


def expect_translated_offsets(mirror, source, target):
    """A group that moves to the other cluster gets exactly the records that it has not read."""
    source.commit_all()
    offsets = wait_for(
        mirror,
        lambda: target.committed(source.group, source.copy),
        f"{source.group} is at the end of {source.copy}",
        lambda it: min(it) >= 0 and not any(target.read(source.copy, it)),
    )
    counts = list(map(len, source.written))
    assert offsets != counts, "transaction markers must have shifted the offsets of the copy"
    source.write_round()
    expect_copies(mirror, [(source, target)])
    unread = [records[count:] for records, count in zip(source.written, counts)]
    equal(unread, target.read(source.copy, target.committed(source.group, source.copy)), f"what {source.group} reads")


@extended_scenario
def mirror_maker_copies_records_configs_and_offsets_both_ways(cluster, _admin):
    nodes = cluster.form(combined=3, settings=SETTINGS)
    with apache_kafka(cluster) as node:
        kafka, ours = Side("kafka", node.bootstrap), Side("millstream", cluster.bootstrap)
        flows = [(kafka, ours), (ours, kafka)]
        kafka.create(CONFIGS)
        ours.create(CONFIGS | {"millstream.key.schema.validation": "none"})
        write_round(flows)
        with mirror_maker(cluster.directory, flows) as mirror:
            mirror.start()
            expect_configs(mirror, flows, CONFIGS)
            expect_copies(mirror, flows)
            for node in nodes:
                write_round(flows)
                node.kill()
                write_round(flows)
                expect_copies(mirror, flows)
                restart_broker(node, cluster)
            write_round(flows)
            mirror.kill()
            write_round(flows)
            mirror.start()
            expect_copies(mirror, flows)
            for source, target in flows:
                source.configure("retention.ms", "172800000")
                expect_translated_offsets(mirror, source, target)
            expect_configs(mirror, flows, CONFIGS | {"retention.ms": "172800000"})
    print(f"{sum(map(len, ours.written))} records are copied in each direction")
