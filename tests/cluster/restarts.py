"""Restarts under load."""

import concurrent.futures
import contextlib

from tests.cluster.steps.load import JavaLoad, LibrdkafkaLoad
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import all_topics
from tests.harness.cluster import until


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


def log_start_warnings(node):
    return [line for line in node.log().splitlines() if "log start offset" in line]


@scenario
def restart_with_a_metadata_snapshot_reports_no_wrong_log_start(cluster, admin):
    (node,) = cluster.form(combined=1, settings={"metadata.log.max.record.bytes.between.snapshots": 1024})
    topic = admin.create("orders", partitions=30, replication_factor=1)
    topic.write("first")

    def snapshot_ends():
        return [int(path.name[:20]) for path in node.log_directory.glob("__cluster_metadata-0/0*.checkpoint")]

    until(snapshot_ends, "the node has written a snapshot", any)
    node.stop()
    node.start()

    equal(["first"], topic.read(), "records")
    equal([], log_start_warnings(node), "warnings")


@scenario
def a_corrupt_log_start_checkpoint_hides_no_record_and_is_reported(cluster, admin):
    (node,) = cluster.form(combined=1)
    topic = admin.create("orders", partitions=1, replication_factor=1)
    for value in ("first", "second", "third"):
        topic.write(value)
    node.stop()

    (node.log_directory / "log-start-offset-checkpoint").write_text("0\n1\norders 0 2\n")
    node.start()

    equal(["first", "second", "third"], topic.read(), "records")
    (warning,) = log_start_warnings(node)
    contains(warning, "topic=orders", "checkpointed=2", "corrected=0")
