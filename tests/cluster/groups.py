"""Group coordinators move with the partitions of the offsets topic."""

from tests.cluster.steps.errors import Error
from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.load import GROUP, LibrdkafkaLoad
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, scenario
from tests.cluster.steps.topic import Topic
from tests.harness.cluster import until_equal


@scenario
def offsets_follow_the_coordinator_there_and_back(cluster, admin):
    cluster.form(controllers=1, brokers=3)
    topic, group, offsets = admin.create("input", [1, 2, 3]), Group(cluster, "readers"), Topic(cluster, OFFSETS_TOPIC)
    group.commit(topic, 1)
    first = group.coordinator()
    first.kill()
    equal(1, group.committed(), "the offset after a failover")
    group.commit(topic, 2)
    second = group.coordinator()
    first.start()
    offsets.wait_in_sync()
    admin.elect(offsets, "preferred")
    until_equal(first, group.coordinator, "the coordinator")
    equal(2, group.committed(), "the offset after an election")
    equal(Error.NOT_COORDINATOR, group.commit_on(second, topic, 99)["ErrorCode"], "a commit on the old coordinator")
    group.commit(topic, 3)
    # The second coordinator never restarted, so it must not answer from its old state.
    first.stop()
    equal((second, 3), (group.coordinator(), group.committed()), "coordinator and offset")


@scenario
def commit_waits_for_all_in_sync_replicas(cluster, admin):
    cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS | {"offsets.commit.timeout.ms": 300})
    topic, group = admin.create("input", [1, 2, 3]), Group(cluster, "readers")
    group.commit(topic, 1)
    coordinator = group.coordinator()
    follower = next(node for node in cluster.brokers if node is not coordinator)
    follower.freeze()
    code = group.commit_on(coordinator, topic, 2)["ErrorCode"]
    equal(Error.COORDINATOR_NOT_AVAILABLE, code, "a commit that one replica lacks")
    follower.thaw()
    group.commit(topic, 3)
    equal(3, group.committed(), "the offset")


@scenario
def member_keeps_its_partitions_when_the_coordinator_dies(cluster, admin):
    cluster.form(controllers=1, brokers=3)
    with LibrdkafkaLoad(admin.create("input", partitions=3, replication_factor=3)):
        Group(cluster, GROUP).coordinator().kill()
