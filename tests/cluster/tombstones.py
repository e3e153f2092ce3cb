"""A deleted key of a compacted topic stays deleted, also on a replica that was away."""

import shutil

from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import NO_LEADER
from tests.harness import wire
from tests.harness.cluster import until

COMPACTED = {
    "cleanup.policy": "compact",
    "delete.retention.ms": 1,
    "segment.ms": 1,
    "min.cleanable.dirty.ratio": 0,
}


def users(cluster, admin):
    """Returns a compacted topic with the key `erased`, its leader, and its follower, which is stopped."""
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings={"log.cleaner.backoff.ms": 20})
    topic = admin.create("users", [1, 2], configs=COMPACTED)
    topic.write("personal data", key="erased")
    follower.stop()
    return topic, leader, follower


def churn(topic, node):
    """Gives the cleaner work. Returns the offset of the node's first record, or None while a file is being replaced."""
    topic.append(wire.batch_of([(b"other", b"value")]))
    try:
        files = sorted((node.log_directory / f"{topic.name}-0").iterdir())
        # During a swap, the replaced segments are gone before the new one has its name.
        if any(file.suffix == ".swap" for file in files):
            return None
        stored = topic.stored_bytes(node, segments=[file for file in files if file.suffix == ".log"])
        return next(offset for each in wire.batches(stored) for offset, _, _ in each.records)
    except (FileNotFoundError, ValueError, StopIteration):
        return None


def lead(topic, admin, node):
    topic.wait_in_sync()
    admin.reassign(topic, [node.id, 3 - node.id])
    topic.expect(replicas=[node.id, 3 - node.id])
    admin.elect(topic, "preferred")
    topic.expect(leader=node.id)


@scenario
def tombstone_is_kept_until_an_absent_replica_has_it(cluster, admin):
    topic, leader, follower = users(cluster, admin)
    offset = topic.append(wire.batch_of([(b"erased", None)]))
    until(lambda: churn(topic, leader), "the value is removed", lambda first: first == offset)
    rounds = leader.log().count("log cleaned")
    until(lambda: churn(topic, leader) and leader.log().count("log cleaned") > rounds + 3, "more rounds have run")
    equal(offset, until(lambda: churn(topic, leader), "the log can be read"), "the first offset")
    follower.start()
    for node in (leader, follower):
        until(lambda: (churn(topic, node) or 0) > offset, f"{node} has removed the value and the tombstone")


@scenario
def replica_from_a_snapshot_does_not_bring_back_a_deleted_key(cluster, admin):
    topic, leader, follower = users(cluster, admin)
    snapshot = shutil.copytree(follower.data_directory, follower.directory / "snapshot")
    follower.start()
    topic.wait_in_sync()
    offset = topic.append(wire.batch_of([(b"erased", None)]))
    until(lambda: (churn(topic, leader) or 0) > offset, "the tombstone is removed")
    follower.stop()
    follower.wipe()
    shutil.copytree(snapshot, follower.data_directory)
    follower.start()
    lead(topic, admin, follower)
    equal({"value"}, set(topic.read()), "the values")
    contains(follower.log(), "copying the log again")


@scenario
def value_that_a_repair_brings_back_is_removed_again(cluster, admin):
    cleaned, uncleaned, _ = cluster.define(controllers=1, brokers=2, settings={"log.cleaner.backoff.ms": 20})
    uncleaned.settings["log.cleaner.backoff.ms"] = 3_600_000
    cluster.start()
    topic = admin.create("users", [1, 2], configs={**COMPACTED, "delete.retention.ms": 3_600_000})
    for key, value in ((b"first", b"a"), (b"erased", b"personal data"), (b"last", b"b"), (b"erased", None)):
        topic.append(wire.batch_of([(key, value)]))

    def is_removed():
        churn(topic, cleaned)
        data = topic.segments(cleaned)[0].read_bytes()
        return b"first" in data and b"last" in data and b"personal data" not in data

    until(is_removed, "the value is removed, and its neighbours are in one segment")
    cleaned.stop()
    segment = topic.segments(cleaned)[0]
    segment.write_bytes(segment.read_bytes().replace(b"first", b"fir$t"))
    cleaned.start()
    lead(topic, admin, cleaned)
    topic.fetch(cleaned)
    until(lambda: "repaired corrupt records" in cleaned.log(), "the segment is repaired")
    until(is_removed, "the value is removed again")


@scenario
def value_that_lost_records_had_replaced_survives_an_unclean_election(cluster, admin):
    topic, leader, stale = users(cluster, admin)
    topic.append(wire.batch_of([(b"erased", b"lost")]))
    until(lambda: churn(topic, leader), "the first value is removed")
    leader.kill()
    stale.start()
    topic.expect(leader=NO_LEADER)
    admin.elect(topic, "unclean")
    topic.expect(leader=stale.id)
    leader.start()
    lead(topic, admin, leader)
    equal(["personal data"], topic.read(), "the values")


@scenario
def corruption_that_the_cleaner_finds_is_repaired(cluster, admin):
    settings = {"log.cleaner.backoff.ms": 20, "millstream.log.scrub.bytes.per.second": 0}
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings=settings)
    topic = admin.create("users", [1, 2], configs=COMPACTED)
    topic.write("personal data", key="kept")
    # The cleaner leaves the only segment alone, and nothing else reads a follower's records.
    with topic.segments(follower)[0].open("r+b") as segment:
        segment.seek(segment.read().index(b"personal data"))
        segment.write(b"P")

    def log():
        churn(topic, leader)
        return follower.log()

    until(log, "the segment is repaired", lambda it: "repaired corrupt records" in it)
