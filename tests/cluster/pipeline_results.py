"""Ten pipelines give the results of SQL on real data, whatever the pace and whichever process dies.

The default scenario and those beside each kind of Kafka cluster have every seventh flight. The others have all 20,000.
"""

import contextlib
import functools
from collections.abc import Callable

from tests.cluster.other_clusters import hosted_kafka, redpanda_versions
from tests.cluster.steps.pipelines import Comparison, Pipelines, Ten
from tests.cluster.steps.scenario import extended_scenario, scenario
from tests.cluster.workers import apache_kafka, expect_members, start_workers
from tests.harness.cluster import Cluster, Node

ONE_NODE = {"transaction.state.log.num.partitions": 3}
THREE_NODES = ONE_NODE | {"default.replication.factor": 3, "min.insync.replicas": 2}
LIVE_PARTS = 100
# Takes the number of parts in which the input is written.
Compare = Callable[[int], Comparison]


def on_nodes(cluster, count):
    cluster.form(combined=count, settings=ONE_NODE if count == 1 else THREE_NODES)
    return Pipelines(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0])


@contextlib.contextmanager
def on_two_workers(cluster):
    with apache_kafka(cluster) as kafka:
        start_workers(cluster, kafka)
        yield Pipelines(cluster.directory, kafka.bootstrap, lambda: cluster.workers[0])


def flights(pipelines: Pipelines, flights_one_in: int = 1) -> Compare:
    return functools.partial(Ten, pipelines, flights_one_in)


def live(compare: Compare, parts: int = LIVE_PARTS) -> None:
    comparison = compare(parts)
    comparison.apply()
    for _ in range(parts):
        comparison.write()
    comparison.check()


def backlog(compare: Compare) -> None:
    comparison = compare(1)
    comparison.write()
    comparison.apply()
    comparison.check()


def killed(cluster: Cluster, compare: Compare, victims: list[Node]) -> None:
    """A third of the input is a backlog. Other nodes get records while a victim is down."""
    comparison = compare(3 * len(victims))
    comparison.write(len(victims))
    comparison.apply()
    for victim in victims:
        comparison.write()
        victim.kill()
        if not cluster.brokers:
            cluster.start()
        comparison.write()
        if not victim.is_up:
            cluster.start()
        victim.wait_caught_up()
    comparison.check()


@scenario
def backlog_and_a_kill_on_one_node(cluster, _admin):
    killed(cluster, flights(on_nodes(cluster, 1), flights_one_in=7), victims=cluster.brokers)


@extended_scenario
def live_on_one_node(cluster, _admin):
    live(flights(on_nodes(cluster, 1)))


@extended_scenario
def backlog_on_one_node(cluster, _admin):
    backlog(flights(on_nodes(cluster, 1)))


@extended_scenario
def kills_on_one_node(cluster, _admin):
    killed(cluster, flights(on_nodes(cluster, 1)), victims=cluster.brokers * 5)


@extended_scenario
def kills_on_a_node_whose_tasks_must_take_turns(cluster, _admin):
    [node] = cluster.form(combined=1, settings=ONE_NODE | {"millstream.memory.bytes": 64 << 20})
    killed(cluster, flights(Pipelines(cluster.directory, cluster.bootstrap, lambda: node)), victims=[node] * 2)


@extended_scenario
def live_on_three_nodes(cluster, _admin):
    live(flights(on_nodes(cluster, 3)))


@extended_scenario
def backlog_on_three_nodes(cluster, _admin):
    backlog(flights(on_nodes(cluster, 3)))


@extended_scenario
def kills_on_three_nodes(cluster, _admin):
    killed(cluster, flights(on_nodes(cluster, 3)), victims=cluster.brokers)


@extended_scenario
def live_on_workers_beside_kafka(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        live(flights(pipelines))


@extended_scenario
def backlog_on_workers_beside_kafka(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        backlog(flights(pipelines))


@extended_scenario
def workers_beside_kafka_are_killed_added_and_frozen(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        first, second = cluster.workers
        third = cluster.add_worker(pipelines.bootstrap)
        ten = Ten(pipelines, flights_one_in=1, parts=12)
        ten.write(4)
        ten.apply()
        for event in (first.kill, third.start, second.freeze, second.thaw):
            ten.write()
            event()
            # The group is complete without a frozen worker only once its session has ended.
            expect_members(cluster)
            ten.write()
        ten.check()


def with_a_kill_beside(cluster, kafka):
    """A third of the input is a backlog. The worker is killed while the rest arrives."""
    [worker] = start_workers(cluster, kafka, 1)
    ten = Ten(Pipelines(cluster.directory, kafka.bootstrap, lambda: worker), flights_one_in=7, parts=3)
    ten.write()
    ten.apply()

    ten.write()
    worker.kill()
    worker.start()
    ten.write()
    ten.check()


@extended_scenario
def beside_kafka_2_8(cluster, _admin):
    with apache_kafka(cluster, KAFKA_VERSION="2.8.2") as kafka:
        with_a_kill_beside(cluster, kafka)


@extended_scenario
def beside_kafka_3_3(cluster, _admin):
    with apache_kafka(cluster, KAFKA_VERSION="3.3.2") as kafka:
        with_a_kill_beside(cluster, kafka)


@extended_scenario
def beside_kafka_3_9(cluster, _admin):
    with apache_kafka(cluster, KAFKA_VERSION="3.9.1") as kafka:
        with_a_kill_beside(cluster, kafka)


@extended_scenario
def beside_kafka_4_4(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        with_a_kill_beside(cluster, kafka)


@extended_scenario
def beside_kafka_with_a_hosted_services_limits(cluster, _admin):
    with hosted_kafka(cluster) as kafka:
        with_a_kill_beside(cluster, kafka)


@extended_scenario
def beside_kafka_with_redpandas_api_versions(cluster, _admin):
    with redpanda_versions(cluster, apache_kafka) as kafka:
        with_a_kill_beside(cluster, kafka)
