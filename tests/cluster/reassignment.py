"""Moving replicas between brokers."""

from tests.cluster.steps import quorum
from tests.cluster.steps.admin import THROTTLE_SIDES
from tests.cluster.steps.load import LibrdkafkaLoad
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import numbered
from tests.harness.cluster import until, until_equal

VALUES = numbered(10, size=2000)
# At this rate in bytes per second, copying the values takes longer than a scenario can last.
CRAWL = 10
# A throttle applies between fetches, so one fetch must not copy everything.
SMALL_FETCHES = {"replica.fetch.max.bytes": 2500}


def filled(admin, name, replicas):
    topic = admin.create(name, replicas)
    topic.write(*VALUES)
    return topic


def expect_removed(topic, node):
    until_equal([], lambda: topic.directories(node), f"the list of directories of {topic.name} on {node}")


@scenario
def partitions_move_to_other_brokers_under_load(cluster, admin):
    first, second, *_ = cluster.form(combined=1, brokers=3)
    topic = admin.create("moving", [1, 2], [2, 1])
    with LibrdkafkaLoad(topic) as load:
        admin.reassign(topic, [3, 4])
        admin.finish_reassignment(topic, [3, 4])
        expect_removed(topic, first)
        expect_removed(topic, second)
        load.wait_for_progress()
        admin.reassign(topic, [1, 3, 4])
        admin.finish_reassignment(topic, [1, 3, 4])
    topic.expect_stored([first, cluster[3], cluster[4]], topic.read())


@scenario
def throttle_on_either_side_holds_back_only_its_topic(cluster, admin):
    *_, target = cluster.form(combined=1, brokers=2, settings=SMALL_FETCHES)
    for side in THROTTLE_SIDES:
        throttled = filled(admin, f"{side}-throttled", [1, 2])
        admin.throttle(throttled, CRAWL, [side])
        admin.reassign(throttled, [1, 3])
        # A topic of the same size starts later and overtakes it.
        free = filled(admin, f"{side}-free", [1, 2])
        admin.reassign(free, [1, 3])
        admin.finish_reassignment(free, [1, 3])
        # In-sync replicas are never throttled, or these writes would time out.
        throttled.write(*VALUES)
        equal({throttled.name: ([3], [2])}, admin.reassignments(), "reassignments")
        admin.throttle(throttled, None, [side])
        admin.finish_reassignment(throttled, [1, 3])
        throttled.expect_stored([target], VALUES * 2)


@scenario
def leader_does_not_throttle_a_follower_that_producers_wait_for(cluster, admin):
    _, follower = cluster.form(combined=1, brokers=1, settings=SMALL_FETCHES)
    topic = admin.create("blocked", [1, 2])
    admin.throttle(topic, CRAWL, ["leader"])
    follower.stop()
    topic.write(*VALUES)
    admin.configure("topics", topic.name, {"min.insync.replicas": 2})
    follower.start()
    topic.wait_in_sync()
    topic.expect_stored([follower], VALUES)


@scenario
def cancelled_reassignment_restores_the_replicas(cluster, admin):
    *_, target = cluster.form(combined=1, brokers=2, settings=SMALL_FETCHES)
    topic = filled(admin, "cancelled", [1, 2])
    admin.reassign(topic, [1, 3], throttle=CRAWL)
    until(lambda: topic.directories(target), "the new replica exists")
    equal({topic.name: ([3], [2])}, admin.reassignments(), "reassignments")
    admin.cancel_reassignment(topic)
    admin.finish_reassignment(topic, [1, 2])
    expect_removed(topic, target)
    equal(VALUES, topic.read(), "records")


@scenario
def reassignment_survives_the_loss_of_controller_and_leader(cluster, admin):
    leader, *_ = cluster.form(controllers=3, brokers=3, settings=SMALL_FETCHES)
    topic = filled(admin, "moving", [1, 2])
    admin.reassign(topic, [3, 2], throttle=CRAWL)
    leader.kill()
    topic.expect(leader=2)
    quorum.leader(cluster).kill()
    equal({topic.name: ([3], [1])}, admin.reassignments(), "reassignments")
    admin.throttle(topic, None)
    admin.finish_reassignment(topic, [3, 2])
    topic.expect_stored(cluster.brokers, VALUES)
    leader.start()
    until_equal([], lambda: topic.segments(leader), "the log of the replica that was removed while it was down")
