"""Every broker serves the whole cluster over HTTP."""

import contextlib
import json
import re

from tests.cluster.steps.admin import config_on
from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic, numbered
from tests.harness.cluster import until, until_equal


def write(node, topic, value):
    records = [{"partition": partition, "value": value} for partition in range(3)]
    node.api("POST", f"topics/{topic.name}/records?value_format=text", {"records": records})


def read(node, topic):
    """The values of each of three partitions."""
    values, position = [[], [], []], "from=earliest"
    while (page := node.api("GET", f"topics/{topic.name}/records?value_format=text&{position}"))["records"]:
        for record in page["records"]:
            values[record["partition"]].append(record["value"])
        position = f"cursor={page['next']}"
    return values


def replication_metrics(node):
    rows = re.findall(r"(?m)^millstream_replication_(\w+) (\S+)$", node.request("GET", "/metrics")[1])
    return {name: float(value) for name, value in rows}


def expect_metrics(node, **expected):
    until(lambda: replication_metrics(node), f"{node} reports {expected}", lambda it: it | expected == it)


@scenario
def any_broker_serves_topics_and_records(cluster, _admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic = Topic(cluster, "orders")
    third.api("POST", "topics", {"name": topic.name, "partitions": 3, "replication_factor": 2})
    # The broker that created the topic must know it at once.
    write(third, topic, "third")
    expected = [(it.leader, it.replicas, 2) for it in topic.partitions()]
    write(first, topic, "first")
    for node in cluster.brokers:
        equal([["third", "first"]] * 3, read(node, topic), f"records through {node}")
        partitions = node.api("GET", "topics/orders")["partitions"]
        equal(expected, [(it["leader"], it["replicas"], it["end"]) for it in partitions], f"partitions through {node}")
        equal([1, 2, 3], sorted(it["id"] for it in node.api("GET", "cluster")["brokers"]), "brokers")
    second.api("PATCH", "topics/orders/configs", {"configs": {"retention.ms": -1}})
    until_equal("-1", lambda: config_on(third, "topics", topic.name, "retention.ms"), "the config")
    first.kill()
    write(third, topic, "during the failover")
    equal([["third", "first", "during the failover"]] * 3, read(second, topic), "records after a failover")
    second.api("DELETE", "topics/orders")
    until_equal(404, lambda: third.request("GET", "topics/orders")[0], "the status for a deleted topic")


@scenario
def any_broker_serves_all_groups(cluster, admin):
    nodes = cluster.form(combined=1, brokers=2)
    topic = admin.create("input", [2])
    topic.write("one", "two", "three")
    # These names hash to all four partitions of the offsets topic.
    groups = [Group(cluster, name) for name in "abcd"]
    for group in groups:
        group.commit(topic, 1)
    Topic(cluster, OFFSETS_TOPIC).expect(isr={1, 2, 3})
    coordinators = {group.name: group.coordinator().id for group in groups}
    equal({1, 2, 3}, set(coordinators.values()), "coordinators")
    for node in nodes:
        equal(coordinators, {it["group"]: it["coordinator"] for it in node.api("GET", "groups")["groups"]}, "groups")
        equal([2] * 4, [node.api("GET", f"groups/{name}")["lag"] for name in coordinators], f"lags through {node}")
    for name in coordinators:
        nodes[0].api("DELETE", f"groups/{name}")
    equal([], nodes[1].api("GET", "groups")["groups"], "groups after deleting them")


@scenario
def metrics_show_lag_and_changes_of_in_sync_replicas(cluster, admin):
    leader, follower = cluster.form(combined=1, brokers=1, settings=NO_TIMEOUTS)
    topic = admin.create("measured", [1, 2], configs={"min.insync.replicas": 2})
    topic.write("copied")
    expect_metrics(follower, replicas=1, leaders=0, received_bytes_total=len(topic.stored_bytes(leader)))
    expect_metrics(leader, leaders=1, under_replicated_partitions=0)
    follower.kill()
    expect_metrics(leader, under_replicated_partitions=1, under_min_isr_partitions=1)
    admin.configure("topics", topic.name, {"min.insync.replicas": 1})
    expect_metrics(leader, under_replicated_partitions=1, under_min_isr_partitions=0)
    topic.write(*numbered(10, size=2000))
    admin.throttle(topic, 10, ["leader"])
    follower.settings["replica.fetch.max.bytes"] = 2500
    follower.start()
    until(lambda: replication_metrics(follower)["lag_max_records"], "the follower reports its lag")
    admin.throttle(topic, None, ["leader"])
    expect_metrics(leader, under_replicated_partitions=0, isr_expansions_total=1)
    expect_metrics(follower, lag_max_records=0)


@scenario
def writes_that_wait_for_a_dead_partition_leave_memory_for_others(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    healthy, dead = admin.create("healthy", [1]), admin.create("dead", [2])
    second.stop()
    until(lambda: dead.seen_by(first)[0].leader == NO_LEADER, "the partition is offline")
    body = json.dumps({"records": [{"value": "x" * 900_000}]})
    with contextlib.ExitStack() as stack:
        waiting = []
        # Together they need more than the node's 24 MiB.
        for _ in range(32):
            connection = first.http_connection()
            waiting.append(stack.enter_context(contextlib.closing(connection)))
            connection.request("POST", f"/api/v1/topics/{dead.name}/records", body, {"content-type": "application/json"})
            first.api("POST", f"topics/{healthy.name}/records", body)
        equal(True, json.load(waiting[0].getresponse())["retryable"], "whether a failed write may be repeated")
