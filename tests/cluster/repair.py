"""Replicas that lose a disk or hold a damaged batch are restored from their peers."""

import shutil
import subprocess

from tests.cluster.steps.errors import Error
from tests.cluster.steps.operator import CommandLine
from tests.cluster.steps.scenario import NO_TIMEOUTS, READS_IN_RACK, equal, scenario
from tests.cluster.steps.topic import NO_LEADER, numbered, records_in
from tests.harness import server as harness
from tests.harness.cluster import until, until_equal

VALUES = numbered(12, size=200)
SMALL_SEGMENTS = {"internal.segment.bytes": 1024}
# One batch in a sealed segment and one in the active segment.
DAMAGED_OFFSETS = (1, 10)
# A consumer in this rack may read from any in-sync replica.
RACK = "shared"


@scenario
def e23_empty_broker_with_a_known_id_is_refilled(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("refilled", [1, 2, 3], [2, 3, 1], configs=SMALL_SEGMENTS)
    for partition in range(2):
        topic.write(*VALUES, partition=partition)
    first.stop()
    first.wipe()
    first.start()
    topic.expect(leader=2, isr={1, 2, 3})
    equal([[1, 2, 3], [2, 3, 1]], [it.replicas for it in admin.describe(topic)], "replicas")
    second.stop()
    third.stop()
    topic.expect(leader=1)
    for partition in range(2):
        equal(VALUES, topic.read(partition), f"partition {partition}")
        topic.expect_stored([first, second, third], VALUES, partition)


@scenario
def replaced_disk_does_not_lead_before_it_is_refilled(cluster, admin):
    replaced, intact, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("precious", [1, 2], configs={"min.insync.replicas": 2})
    topic.write(*VALUES)
    # The broker that loses its disk is the last leader and the preferred one.
    intact.stop()
    replaced.stop()
    replaced.wipe()
    replaced.start()
    # A clean restart must not make the empty replica look trustworthy.
    replaced.stop()
    replaced.start()
    admin.create("other", [1]).write("the broker serves other topics")
    equal(NO_LEADER, admin.describe(topic)[0].leader, "the leader")
    intact.start()
    topic.expect(leader=intact.id, isr={1, 2})
    topic.expect_stored([replaced, intact], VALUES)


@scenario
def last_in_sync_replica_does_not_lead_with_an_empty_disk(cluster, admin):
    replaced, stale, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("precious", [1, 2])
    topic.write(*VALUES)
    stale.stop()
    replaced.kill()
    replaced.wipe()
    cluster.start()
    admin.create("other", [1, 2]).write("the brokers serve other topics")
    equal(NO_LEADER, admin.describe(topic)[0].leader, "the leader")
    admin.elect(topic, "unclean")
    topic.expect(leader=stale.id, isr={1, 2})
    topic.expect_stored([replaced, stale], VALUES)


@scenario
def replica_that_cannot_be_written_hands_over_and_rejoins(cluster, admin):
    blocked, *_ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    # Files take the place of the directories. The broker would lead one partition and follow the other.
    obstacles = [blocked.log_directory / f"blocked-{partition}" for partition in range(2)]
    for path in obstacles:
        path.touch()
    topic = admin.create("blocked", [1, 2, 3], [2, 1, 3], configs={"min.insync.replicas": 2})
    topic.expect(leader=2, isr={2, 3})
    for partition, path in enumerate(obstacles):
        topic.write("meanwhile", partition=partition)
        path.unlink()
    topic.wait_in_sync()
    cluster[2].stop()
    cluster[3].stop()
    topic.expect(leader=blocked.id)
    for partition in range(2):
        topic.expect_stored([blocked, cluster[2]], ["meanwhile"], partition)


@scenario
def deleted_partition_directory_is_refilled(cluster, admin):
    topic, follower = replicated_topic(cluster, admin), cluster[2]
    follower.stop()
    shutil.rmtree(*topic.directories(follower))
    follower.start()
    expect_repaired(topic, follower)


def replicated_topic(cluster, admin):
    settings = {**NO_TIMEOUTS, **READS_IN_RACK, "millstream.log.scrub.bytes.per.second": 0}
    cluster.form(controllers=1, brokers=3, racks=[RACK], settings=settings)
    topic = admin.create("damaged", [1, 2, 3], configs=SMALL_SEGMENTS)
    topic.write(*VALUES)
    return topic


def damage(topic, node, offsets=DAMAGED_OFFSETS):
    for offset in offsets:
        value = VALUES[offset].encode()
        (segment,) = [path for path in topic.segments(node) if value in path.read_bytes()]
        with open(segment, "r+b") as file:
            file.seek(file.read().index(value))
            file.write(bytes([value[0] ^ 1]))


def read_until_repaired(topic, source, offsets=DAMAGED_OFFSETS):
    """A fetch may fail meanwhile, but `records_in` raises if it ever returns damaged bytes."""
    for offset in offsets:
        until(
            lambda: topic.fetch(source(), offset, rack=RACK),
            f"offset {offset} is readable",
            lambda it: it["ErrorCode"] == Error.NONE and records_in(it["Records"]).get(offset) == VALUES[offset],
        )


def start_with_scrubber(node):
    node.settings |= {"millstream.log.scrub.bytes.per.second": None, "log.initial.task.delay.ms": 0}
    node.start()


def expect_repaired(topic, node):
    """The repaired replica has the original bytes and can serve them alone."""
    topic.expect_stored(topic.cluster.brokers, VALUES)
    topic.wait_in_sync()
    for other in topic.cluster.brokers:
        if other is not node:
            other.stop()
    topic.write("after")
    equal([*VALUES, "after"], topic.read(), "records")


@scenario
def read_on_a_leader_repairs_damaged_batches(cluster, admin):
    topic = replicated_topic(cluster, admin)
    damage(topic, cluster[1])
    read_until_repaired(topic, topic.leader)
    expect_repaired(topic, cluster[1])


@scenario
def read_on_a_follower_repairs_damaged_batches(cluster, admin):
    topic, follower = replicated_topic(cluster, admin), cluster[2]
    damage(topic, follower)
    read_until_repaired(topic, lambda: follower)
    expect_repaired(topic, follower)


@scenario
def scrubber_on_a_follower_repairs_damaged_batches(cluster, admin):
    topic, follower = replicated_topic(cluster, admin), cluster[2]
    follower.stop()
    damage(topic, follower)
    start_with_scrubber(follower)
    expect_repaired(topic, follower)


@scenario
def scrubber_on_a_leader_repairs_damaged_batches(cluster, admin):
    topic, leader = replicated_topic(cluster, admin), cluster[1]
    # The broker that stops last leads again when it returns.
    for node in reversed(cluster.brokers):
        node.stop()
    damage(topic, leader)
    start_with_scrubber(leader)
    topic.expect(leader=leader.id)
    cluster.start()
    expect_repaired(topic, leader)


@scenario
def scrubber_finishes_its_round_beside_a_producer(cluster, admin):
    [node] = cluster.form(combined=1)
    topic = admin.create("busy", [1])
    topic.write("x" * 600_000)
    node.stop()
    node.settings |= {"millstream.log.scrub.bytes.per.second": 500_000, "log.initial.task.delay.ms": 0}
    node.start()
    topic.expect(leader=node.id)

    def write_and_look():
        topic.write("more")
        return "scrub_rounds_total 1" in node.request("GET", "/metrics")[1]

    until(write_and_look, "a round ends")


@scenario
def replicas_with_different_damage_repair_each_other(cluster, admin):
    topic = replicated_topic(cluster, admin)
    damaged = dict(zip(cluster.brokers, ([1, 4], [4, 7], [7, 1])))
    for node, offsets in damaged.items():
        damage(topic, node, offsets)
    for node, offsets in damaged.items():
        read_until_repaired(topic, lambda: node, offsets)
    expect_repaired(topic, cluster[3])


@scenario
def segments_that_were_deleted_on_a_stopped_broker_are_copied_back(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    policies = {"delete": slice(0, 2), "compact": slice(1, 2)}
    settings = SMALL_SEGMENTS | {"min.compaction.lag.ms": 3_600_000}
    topics = [admin.create(it, [1, 2, 3], configs=settings | {"cleanup.policy": it}) for it in policies]
    for topic in topics:
        topic.write(*VALUES, key="key")
    first.stop()
    for topic in topics:
        for segment in topic.segments(first)[policies[topic.name]]:
            for path in segment.parent.glob(f"{segment.stem}.*"):
                path.unlink()
    first.start()
    for topic in topics:
        topic.wait_in_sync()
        admin.elect(topic, "preferred")
        topic.expect(leader=first.id)
        topic.expect_stored(cluster.brokers, VALUES)


@scenario
def health_names_records_that_no_replica_has_until_they_are_trimmed(cluster, admin):
    *nodes, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("orders", [1, 2], configs=SMALL_SEGMENTS)
    topic.write(*VALUES)
    ends = [int(topic.segments(node)[1].stem) for node in nodes]
    for node in nodes:
        node.stop()
        topic.segments(node)[0].unlink()
    cluster.start()

    def corrupt():
        faults = CommandLine(nodes[0]).health()["faults"]
        return [it["partitions"] for it in faults if it["code"] == "corrupt_records"]

    until(corrupt, "health names the partition", lambda it: ["orders-0"] in it)

    def seek():
        return nodes[0].request("GET", "topics/orders/records?from=time:0")

    until(seek, "a seek by time names the range", lambda it: it[0] == 500 and "corrupt ones from offset 0 on" in it[1])
    trim = [harness.binary(), "--bootstrap", cluster.bootstrap, "topic", "trim", "orders", "--yes"]
    subprocess.run([*trim, "--before", str(max(ends))], check=True, capture_output=True)
    until_equal([], corrupt, "the partitions with corrupt records")
    equal(VALUES[max(ends) :], topic.read(), "the records")
