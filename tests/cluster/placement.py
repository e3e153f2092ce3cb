"""Placement of the replicas of new topics."""

from collections import Counter

from tests.cluster.steps.errors import Error, refused
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import all_topics
from tests.harness.cluster import until_equal


def replicas_per_broker(partitions):
    for partition in partitions:
        equal(3, len(set(partition.replicas)), f"different brokers in {partition}")
        equal(partition.replicas[0], partition.leader, "the first leader")
    return Counter(replica for partition in partitions for replica in partition.replicas)


@scenario
def e2_replicas_are_staggered_over_four_brokers(cluster, admin):
    cluster.form(combined=1, brokers=3)
    partitions = admin.describe(admin.create("second", partitions=16, replication_factor=3))
    brokers = {1, 2, 3, 4}
    equal(dict.fromkeys(brokers, 12), replicas_per_broker(partitions), "replicas per broker")
    equal(dict.fromkeys(brokers, 4), Counter(it.leader for it in partitions), "leaders per broker")
    for broker in brokers:
        successors = {it.replicas[1] for it in partitions if it.leader == broker}
        assert len(successors) > 1, f"all partitions of broker {broker} would fail over to {successors}"


@scenario
def e3_thirty_replicas_on_six_brokers_are_exactly_even(cluster, admin):
    cluster.form(combined=1, brokers=5)
    # Placement starts at a random broker, so one even topic could be luck.
    for name in ("first", "second", "third"):
        partitions = admin.describe(admin.create(name, partitions=10, replication_factor=3))
        equal(dict.fromkeys(range(1, 7), 5), replicas_per_broker(partitions), "replicas per broker")


@scenario
def e20_replication_factor_is_limited_by_the_broker_count(cluster, admin):
    cluster.form(combined=1, brokers=2)
    with refused(Error.INVALID_REPLICATION_FACTOR):
        admin.create("too-wide", partitions=1, replication_factor=4)
    with refused(Error.INVALID_REPLICA_ASSIGNMENT):
        admin.create("unknown-broker", [1, 2, 4])
    (partition,) = admin.create("default").partitions()
    equal(1, len(partition.replicas), "the default replication factor")
    equal(["default"], [it.name for it in all_topics(cluster) if not it.name.startswith("__")], "topics")


@scenario
def brokers_and_directories_are_chosen_by_count_and_not_by_size(cluster, admin):
    nodes = cluster.define(combined=1, brokers=1)
    for node in nodes:
        node.settings["log.dirs"] = f"{node.log_directory},{node.data_directory / 'second'}"
    cluster.start()
    admin.create("topic-large", [1]).write("x" * 100_000)
    admin.create("topic-empty", partitions=3, replication_factor=1)
    admin.create("topic-replicated", [1, 2], [2, 1]).write("record")
    for node in nodes:
        until_equal(
            {"log": 2, "second": 2},
            lambda: Counter(path.parent.name for path in node.data_directory.glob("*/topic-*")),
            f"the number of replicas per directory on {node}",
        )


@scenario
def e31_partitions_survive_the_loss_of_a_rack(cluster, admin):
    # Neighbouring ids share a rack, so that placement by id alone fails.
    cluster.form(controllers=1, brokers=6, racks="aabbcc")
    topic = admin.create("racks", partitions=6, replication_factor=3, configs={"min.insync.replicas": 2})
    for index, partition in enumerate(admin.describe(topic)):
        equal(list("abc"), sorted(cluster[it].settings["broker.rack"] for it in partition.replicas), "racks")
        topic.write("before", partition=index)
    cluster[1].kill()
    cluster[2].kill()
    topic.wait(lambda it: it.isr == set(it.replicas) - {1, 2}, "has no in-sync replica in rack a")
    for index, partition in enumerate(admin.describe(topic)):
        assert partition.leader in partition.isr, partition
        topic.write("after", partition=index)
        equal(["before", "after"], topic.read(index), f"partition {index}")
