"""The replica that everything depends on has lost its log."""

import shutil
from contextlib import contextmanager

from tests.cluster.steps.operator import Http
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic, batch, numbered
from tests.harness.cluster import new_cluster_id, until, until_equal

VALUES = numbered(12)
KAFKA_STORAGE_ERROR = 56


def faults(node):
    """The partitions of each fault, by its code."""
    return {fault["code"]: fault["partitions"] for fault in Http(node).health()["faults"]}


@scenario
def last_leader_with_a_deleted_directory_does_not_empty_the_others(cluster, admin):
    last, intact, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("precious", [1, 2])
    topic.write(*VALUES)
    intact.stop()
    last.stop()
    shutil.rmtree(last.log_directory / "precious-0")
    cluster.start()
    admin.create("other", [1, 2]).write("the brokers serve other topics")
    topic.expect(leader=NO_LEADER)
    admin.elect(topic, "unclean")
    topic.expect(leader=intact.id, isr={1, 2})
    topic.expect_stored([last, intact], VALUES)


@scenario
def directories_deleted_under_a_running_broker_are_refilled_or_reported(cluster, admin):
    first, second, _ = cluster.form(controllers=1, brokers=2)
    led, alone = admin.create("led", [1, 2]), admin.create("alone", [1])
    followed = admin.create("followed", [2, 1], configs={"min.insync.replicas": 2})
    for topic in (led, followed, alone):
        topic.write(*VALUES)
    for topic in (led, followed, alone):
        shutil.rmtree(first.log_directory / f"{topic.name}-0")
    until(lambda: faults(second).get("offline_directory"), "health reports the deletion", lambda it: "alone" in str(it))
    equal(KAFKA_STORAGE_ERROR, alone.produce(first, batch("refused")), "a write to the only replica")
    equal(VALUES, alone.read(), "the records of the only replica")
    for topic in (led, followed):
        topic.expect_stored([first, second], VALUES)
        topic.expect(leader=2, isr={1, 2})
    second.kill()
    led.write("new")
    equal([*VALUES, "new"], led.read(), "the records of the refilled replica")


@scenario
def stray_directory_is_removed_only_if_its_topic_was_deleted(cluster, admin):
    away, other, _ = cluster.form(controllers=1, brokers=2)
    deleted, unknown = admin.create("deleted", [1, 2]), Topic(cluster, "unknown")
    deleted.write(*VALUES)
    away.stop()
    admin.delete(deleted)
    (away.log_directory / "unknown-0").mkdir()
    (away.log_directory / "unknown-0" / "partition.metadata").write_text(f"version: 0\ntopic_id: {new_cluster_id()}")
    away.start()
    until_equal([], lambda: deleted.directories(away), "the list of the deleted topic's directories")
    reported = until(lambda: faults(other).get("stray_partitions"), "health reports the stray directory")
    equal((1, 1), (len(reported), len(unknown.directories(away))), "reported and kept directories")


@scenario
def only_replica_restarts_empty_if_its_topic_allows_it(cluster, admin):
    broker, _ = cluster.form(controllers=1, brokers=1)
    kept = admin.create("kept", [1])
    given_up = admin.create("given-up", [1], configs={"unclean.leader.election.enable": "true"})
    given_up.write("lost")
    broker.stop()
    broker.wipe()
    broker.start()
    given_up.write("new")
    equal(["new"], given_up.read(), "records")
    equal(NO_LEADER, admin.describe(kept)[0].leader, "the leader")


@scenario
def eligible_replica_with_a_deleted_directory_is_not_elected(cluster, admin):
    with interrupted_refill(cluster, admin) as directory:
        shutil.rmtree(directory)


@scenario
def eligible_replica_that_lost_its_files_is_not_elected(cluster, admin):
    with interrupted_refill(cluster, admin) as directory:
        for path in directory.iterdir():
            if path.name != "partition.metadata":
                path.unlink()


@contextmanager
def interrupted_refill(cluster, admin):
    """Yields the directory of a stopped eligible replica. The leader dies before that replica can fetch again."""
    leader, follower, _ = cluster.form(controllers=1, brokers=2, settings=NO_TIMEOUTS)
    topic = admin.create("precious", [1, 2], configs={"min.insync.replicas": 2})
    # The follower learns from the second write that the first is committed.
    topic.write(*VALUES)
    topic.write("last")
    follower.stop()
    topic.expect(isr={1}, elr={2})
    leader.freeze()
    yield follower.log_directory / "precious-0"
    follower.start()
    until_equal(set(), lambda: topic.seen_by(follower)[0].elr, "the eligible replicas")
    follower.stop()
    leader.kill()
    follower.start()
    admin.create("other", [2]).write("the broker serves other topics")
    leader.start()
    topic.expect(isr={1, 2})
    equal([*VALUES, "last"], topic.read(), "records")
    topic.expect_stored([leader, follower], [*VALUES, "last"])
