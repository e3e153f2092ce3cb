"""Restarts under load."""

import concurrent.futures
import contextlib

from tests.cluster.steps.load import JavaLoad, LibrdkafkaLoad
from tests.cluster.steps.scenario import extended_scenario, scenario
from tests.cluster.steps.topic import all_topics


def roll(cluster, admin, load_kind):
    nodes = cluster.form(combined=3, settings={"min.insync.replicas": 2})
    topic = admin.create("rolling", partitions=3, replication_factor=3)
    with load_kind(topic) as load:
        for node in nodes:
            node.stop()
            load.wait_for_progress()
            node.start()
            for each in all_topics(cluster):
                each.wait_in_sync()
    for partition in load.partitions:
        topic.expect_stored(nodes, topic.read(partition), partition)


@scenario
def rolling_restart_causes_no_error_in_librdkafka(cluster, admin):
    roll(cluster, admin, LibrdkafkaLoad)


@extended_scenario
def rolling_restart_causes_no_error_in_java(cluster, admin):
    roll(cluster, admin, JavaLoad)


@scenario
def last_broker_to_stop_never_lists_no_brokers(cluster, _admin):
    node, _ = cluster.form(controllers=1, brokers=1)
    counts = set()

    def ask(stopped):
        while not stopped.done():
            with contextlib.suppress(Exception):
                counts.add(len(node.live_brokers()))

    # The broker is fenced only in its last milliseconds, so one stop may not show an empty list.
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for _ in range(20):
            counts.add(len(node.live_brokers()))
            stopped = pool.submit(node.stop)
            list(pool.map(ask, [stopped] * 3))
            stopped.result()
            node.start()
    assert counts == {1}, f"the broker listed {counts} brokers"
