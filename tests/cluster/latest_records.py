"""The latest record of a key while leaders die. `close_windows.py` looks keys up beside Apache Kafka."""

import json

from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.latest import check_each_sees_every_write, latest
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic


@scenario
def every_node_sees_each_commit_at_once_also_after_a_failover(cluster, _admin):
    writer = on_nodes(cluster, 3).writer
    check_each_sees_every_write(cluster.brokers, writer)

    topic = Topic(cluster, "stock")
    topic.wait_in_sync()
    topic.write("sold", key="kettle")
    topic.leader().kill()
    equal(["sold"] * 2, [latest(node, "stock", "kettle") for node in cluster.brokers], "the values")


@scenario
def an_offline_partition_is_an_error_and_lost_records_leave_the_index(cluster, admin):
    leader, stale, reader, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [1, 2])
    topic.write("kept", key="a")
    topic.wait_in_sync()
    stale.stop()
    topic.write("lost", key="a")
    equal("lost", latest(reader, "orders", "a"), "the value")

    leader.kill()
    stale.start()
    topic.expect(leader=NO_LEADER)
    status, text = reader.request("GET", "topics/orders/latest?key=b")
    equal((503, "leader_not_available"), (status, json.loads(text)["code"]), "the answer without a leader")
    contains(text, "orders-0 is offline")

    # The new record takes the offset of the lost one, so the partition ends where it did.
    admin.elect(topic, "unclean")
    topic.expect(leader=stale.id)
    topic.write("new", key="b")
    equal(["new", "kept"], [latest(reader, "orders", key) for key in "ba"], "the values")
