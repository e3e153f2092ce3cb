"""Followers: the high watermark, lag, reads in a rack, and catching up with a log that changed meanwhile."""

import contextlib

from confluent_kafka import Consumer, TopicPartition

from tests.cluster.steps.errors import Error, succeeds
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import NO_TIMEOUTS, READS_IN_RACK, equal, scenario
from tests.cluster.steps.topic import TIMEOUT_MS, numbered, records_in
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

EAGER_CLEANUP = {"log.initial.task.delay.ms": 0, "log.retention.check.interval.ms": 50, "log.cleaner.backoff.ms": 50}
# With values of this size, every segment holds one batch.
VALUE_SIZE = 600
SMALL_SEGMENTS = {"internal.segment.bytes": 1024}


def delete_records(topic, offset):
    topics = [{"Name": topic.name, "Partitions": [{"Offset": offset}]}]
    response = succeeds(
        lambda: topic.leader().call("delete_records", 2, Topics=topics, TimeoutMs=TIMEOUT_MS), "DeleteRecords"
    )
    equal(offset, response["Topics"][0]["Partitions"][0]["LowWatermark"], "the low watermark")


@scenario
def e21_consumers_read_up_to_the_high_watermark(cluster, admin):
    leader, second, third, _ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    topic = admin.create("edge", [1, 2, 3])
    topic.write("deleted", "committed")
    delete_records(topic, 1)
    second.freeze()
    third.freeze()
    topic.write("uncommitted", acks=1)
    second.thaw()
    until(lambda: 2 in (topic.stored(second) or {}), "one of two followers has the record")
    edge = topic.fetch(leader, 2)
    equal((Error.NONE, 2, {}), (edge["ErrorCode"], edge["HighWatermark"], records_in(edge["Records"])), "the edge")
    equal(["committed"], topic.read(), "visible records")
    for offset in (0, 4):
        equal(Error.OFFSET_OUT_OF_RANGE, topic.fetch(leader, offset)["ErrorCode"], f"fetching at {offset}")
    third.thaw()
    until_equal(["committed", "uncommitted"], topic.read, "the list of visible records")


@scenario
def lagging_follower_leaves_the_in_sync_replicas_and_rejoins(cluster, admin):
    settings = {**NO_TIMEOUTS, "replica.lag.time.max.ms": 600, "replica.fetch.wait.max.ms": 100}
    leader, _, lagging, _ = cluster.form(controllers=1, brokers=3, settings=settings)
    topic = admin.create("lag", [1, 2, 3])
    topic.write("before")
    lagging.freeze()
    topic.write("during", "after")
    topic.expect(leader=1, replicas=[1, 2, 3], isr={1, 2}, leader_epoch=0)
    equal({1, 2, 3}, leader.live_brokers(), "unfenced brokers")
    equal(["before", "during", "after"], topic.read(), "committed records")
    lagging.thaw()
    topic.expect(leader=1, isr={1, 2, 3}, leader_epoch=0)
    topic.expect_stored(cluster.brokers, ["before", "during", "after"])


@scenario
def consumer_reads_from_the_follower_in_its_rack(cluster, admin):
    leader, near, far, _ = cluster.form(controllers=1, brokers=3, racks="abc", settings=NO_TIMEOUTS | READS_IN_RACK)
    topic = admin.create("nearby", [1, 2, 3])
    topic.write("committed")
    for rack, replica in {"a": -1, "b": 2, "c": 3, "elsewhere": -1, "": -1}.items():
        equal(replica, topic.fetch(leader, rack=rack)["PreferredReadReplica"], f"the replica for rack {rack!r}")
    config = client_config(leader.bootstrap, {"group.id": "nearby", "client.rack": "b", "enable.auto.commit": False})
    with contextlib.closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(topic.name, 0, 0)])
        equal(b"committed", consumer.poll(WAIT_SECONDS).value(), "the record that librdkafka reads")
    equal(Error.NOT_LEADER_OR_FOLLOWER, topic.fetch(near, version=10)["ErrorCode"], "an old client on a follower")
    far.freeze()
    topic.write("uncommitted", acks=1)
    topic.expect_stored([near], ["committed", "uncommitted"])
    equal({0: "committed"}, records_in(topic.fetch(near, rack="b")["Records"]), "records that the follower serves")
    far.kill()
    until_equal({1: "uncommitted"}, lambda: records_in(topic.fetch(near, 1, rack="b")["Records"]), "the next fetch")
    equal(-1, topic.fetch(leader, rack="c")["PreferredReadReplica"], "the replica for a rack that is down")


@contextlib.contextmanager
def follower_away(cluster, admin, configs):
    """Yields a topic with one record while its follower is stopped. Afterwards that follower is the only broker."""
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings=EAGER_CLEANUP)
    topic = admin.create("changing", [1, 2], configs=SMALL_SEGMENTS | configs)
    topic.write("old", key="key")
    follower.stop()
    yield topic
    follower.start()
    topic.wait_in_sync()
    leader.kill()
    topic.expect(leader=follower.id)


@scenario
def returning_follower_adopts_deleted_records(cluster, admin):
    values = numbered(20)
    with follower_away(cluster, admin, {}) as topic:
        topic.write(*values)
        delete_records(topic, 16)
    equal((16, values[15:]), (topic.offset(wire.EARLIEST), topic.read()), "log start offset and records")


@scenario
def deleted_records_stay_deleted_after_a_failover(cluster, admin):
    leader, *_ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("trimmed", [1, 2])
    topic.write("deleted", "kept")
    delete_records(topic, 1)
    leader.kill()
    equal(["kept"], topic.read(), "records")


@scenario
def returning_follower_skips_expired_segments(cluster, admin):
    values = numbered(8, VALUE_SIZE)
    with follower_away(cluster, admin, {"retention.bytes": 2 * VALUE_SIZE}) as topic:
        topic.write(*values)
        until_equal(7, lambda: topic.offset(wire.EARLIEST), "the log start offset")
    equal(values[-2:], topic.read(), "records")
    until_equal({7: values[-2], 8: values[-1]}, lambda: topic.stored(cluster[2]), "the follower's log")


@scenario
def returning_follower_copies_a_compacted_log(cluster, admin):
    *values, active = numbered(8, VALUE_SIZE)
    compacted = {7: values[-1], 8: active}
    with follower_away(cluster, admin, {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0}) as topic:
        topic.write(*values, key="key")
        topic.write(active, key="other")
        until_equal(compacted, lambda: topic.stored(cluster[1]), "the leader's log")
    until_equal(compacted, lambda: topic.stored(cluster[2]), "the follower's log")
    equal([values[-1], active], topic.read(), "records")


@scenario
def returning_follower_discards_a_topic_that_was_recreated(cluster, admin):
    with follower_away(cluster, admin, {}) as topic:
        admin.delete(topic)
        # The old record has the same offset and leader epoch as the first new one. Only the topic id differs.
        admin.create(topic.name, [1, 2]).write("new", "newer")
    equal(["new", "newer"], topic.read(), "records")


@scenario
def deleted_topic_is_removed_from_all_replicas(cluster, admin):
    nodes = cluster.form(combined=1, brokers=2)
    topic = admin.create("deleted", [1, 2, 3])
    topic.write("record")
    topic.expect_stored(nodes, ["record"])
    admin.delete(topic)
    for node in nodes:
        until_equal([], lambda: topic.directories(node), f"the list of directories on {node}")
