"""HTTP consumers and the REST Proxy APIs, with requests spread over the brokers as by a load balancer."""

import contextlib
import http.client
import itertools
import json
import random
import threading

from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, extended_scenario, scenario
from tests.cluster.steps.topic import Topic, numbered
from tests.harness.cluster import until, until_equal

INSTANCE = {"format": "text", "auto.offset.reset": "earliest", "auto.commit.enable": "false"}
NATIVE = "groups/native/consumers/worker"


def prepare(cluster, admin):
    nodes = cluster.form(combined=1, brokers=2)
    topic = admin.create("orders", [1, 2, 3])
    topic.write(*"abcdef")
    Group(cluster, "first").commit(topic, 0)
    Topic(cluster, OFFSETS_TOPIC).expect(isr={1, 2, 3})
    return nodes


def error_code(node, method, path, body=None):
    return json.loads(node.request(method, path, body)[1]).get("error_code")


def next_value(node, path):
    [record] = node.api("GET", f"{path}/records?max_bytes=1&timeout=20000")
    return record["value"]


def poll(node):
    body = {"topics": ["orders"], "limit": 1, "value_format": "text"}
    [record] = until(lambda: json.loads(node.request("POST", f"{NATIVE}/poll", body)[1]).get("records"), "a record")
    return record["value"]


def topic_path(node, topic):
    return f"/v3/clusters/{node.api('GET', '/v3/clusters')['data'][0]['cluster_id']}/topics/{topic.name}"


@scenario
def any_broker_serves_a_v2_instance(cluster, admin):
    first, second, third = nodes = prepare(cluster, admin)
    turns = itertools.cycle(nodes)
    for group, chosen, prefix in [("generated", None, "rest-consumer-3-"), ("named", "clerk", "clerk")]:
        name = third.api("POST", f"/consumers/{group}", {**INSTANCE, "name": chosen})["instance_id"]
        assert name.startswith(prefix), name
        path = f"/consumers/{group}/instances/{name}"
        equal(40902, error_code(first, "POST", f"/consumers/{group}", {"name": name}), "creating it again")
        equal(40903, error_code(second, "GET", f"{path}/records"), "a forwarded error")
        first.api("POST", f"{path}/subscription", {"topics": ["orders"]})
        for value in "abc":
            equal(value, next_value(next(turns), path), "the next record")
            next(turns).api("POST", f"{path}/offsets")
        second.api("DELETE", path)
        # The first broker still remembers the third as the owner.
        second.api("POST", f"/consumers/{group}", {**INSTANCE, "name": name})
        first.api("POST", f"{path}/subscription", {"topics": ["orders"]})
        equal("d", next_value(third, path), "the record after the commit")
    second.kill()
    until_equal({40403}, lambda: {error_code(it, "GET", f"{path}/records") for it in (first, third)}, "the error")
    first.api("POST", "/consumers/named", {**INSTANCE, "name": name})
    third.api("POST", f"{path}/subscription", {"topics": ["orders"]})
    equal("d", next_value(third, path), "the uncommitted record")


@scenario
def a_forwarded_response_that_the_client_abandons_is_sent_again(cluster, admin):
    first, _, third = prepare(cluster, admin)
    path = "/consumers/lossy/instances/clerk"
    third.api("POST", "/consumers/lossy", {**INSTANCE, "name": "clerk"})
    third.api("POST", f"{path}/subscription", {"topics": ["orders"]})

    def connections():
        return next(line for line in third.request("GET", "/metrics")[1].splitlines() if line.startswith("millstream_http_connections "))

    # With one client connection at a time, the first broker needs only one to the third.
    client, read = first.http_connection(), f"{path}/records?max_bytes=1&timeout=20000"
    for value in "abcde":
        client.request("GET", read)
        assert client.sock.recv(10)
        client.close()
        until_equal("millstream_http_connections 1", connections, "the connections of the instance's broker")
        client.request("GET", read)
        equal([value], [it["value"] for it in json.load(client.getresponse())], "the records after a reset")
    client.close()


@scenario
def a_native_consumer_survives_its_node(cluster, admin):
    first, second, third = prepare(cluster, admin)
    for value, polled, committed in [("a", third, first), ("b", second, third), ("c", first, second)]:
        equal(value, poll(polled), "the next record")
        committed.api("POST", f"{NATIVE}/commit", {})
    equal(3, first.api("GET", NATIVE)["broker"], "the consumer's broker")
    equal("d", poll(first), "the next record")
    third.kill()
    equal("d", poll(second), "the uncommitted record")
    until_equal(200, lambda: first.request("POST", f"{NATIVE}/commit", {})[0], "the status of the commit")
    equal("e", poll(first), "the record after the commit")
    equal(1, len(first.api("GET", "groups/native")["members"]), "members")


@extended_scenario
def a_consumer_on_a_frozen_node_is_replaced_and_fenced(cluster, admin):
    nodes = cluster.form(combined=1, brokers=2, settings={**NO_TIMEOUTS, "offsets.topic.replication.factor": 1})
    admin.create("orders", [1]).write(*"abc")
    coordinator = Group(cluster, "native").coordinator()
    first, owner = nodes[0], next(node for node in nodes[1:] if node != coordinator)
    equal("a", poll(owner), "the first record")
    owner.freeze()
    equal(50302, error_code(first, "GET", "/consumers/any/instances/any/records"), "the error while a broker is silent")
    for value in "ab":
        equal(value, poll(first), "the next record")
        first.api("POST", f"{NATIVE}/commit", {})
    owner.thaw()
    equal("c", poll(owner), "the record through the former owner")
    equal(1, owner.api("GET", NATIVE)["broker"], "the consumer's broker")


@scenario
def reports_of_a_v3_stream_hold_when_the_node_is_killed(cluster, admin):
    *_, victim = cluster.form(combined=1, brokers=2)
    topic = admin.create("streamed", [3, 1, 2])
    topic.wait_in_sync()
    connection = victim.http_connection()
    headers = {"content-type": "application/json", "transfer-encoding": "chunked"}
    connection.request("POST", f"{topic_path(victim, topic)}/records", headers=headers)

    def send(socket):
        with contextlib.suppress(OSError):
            for number in itertools.count():
                data = b'{"value":{"type":"JSON","data":%d}}' % number
                socket.sendall(b"%x\r\n%s\r\n" % (len(data), data))

    threading.Thread(target=send, args=[connection.sock], daemon=True).start()
    response, received = connection.getresponse(), b""
    with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
        while piece := response.read1():
            received += piece
            if victim.is_up and received.count(b"\n") > 500:
                victim.kill()
        raise AssertionError(f"the response looks complete: {received[-300:]}")
    offsets = [json.loads(line)["offset"] for line in received.split(b"\n")[:-1]]
    equal(list(range(len(offsets))), offsets, "the reported offsets")
    stored = [int(value) for value in topic.read()]
    assert len(stored) >= len(offsets) > 500, f"{len(offsets)} records were reported and {len(stored)} are stored"
    equal(list(range(len(stored))), stored, "the stored records")


@scenario
def v3_shows_a_running_reassignment(cluster, admin):
    first, _ = cluster.form(combined=1, brokers=1, settings={"replica.fetch.max.bytes": 2500})
    topic = admin.create("moving", [1])
    topic.write(*numbered(10, size=2000))
    admin.reassign(topic, [2], throttle=10)
    path = topic_path(first, topic)
    move = first.api("GET", f"{path}/partitions/0/reassignment")
    equal(([2], [1]), (move["adding_replicas"], move["removing_replicas"]), "the replicas that move")
    for parent in (path, path.replace("moving", "-")):
        equal([move], first.api("GET", f"{parent}/partitions/-/reassignment")["data"], "the list")


def work(nodes, name, processed, stop):
    """Polls and commits through random brokers. It discards some responses, and sometimes leaves the group."""
    path = f"groups/churn/consumers/{name}"
    while not stop.wait(0.02):
        with contextlib.suppress(OSError, http.client.HTTPException):
            status, text = random.choice(nodes).request("POST", f"{path}/poll", {"topics": ["jobs"], "limit": 5})
            if random.random() < 0.005:
                random.choice(nodes).request("DELETE", path)
            elif status == 200 and random.random() < 0.8:
                processed.extend(record["value"] for record in json.loads(text)["records"])
                random.choice(nodes).request("POST", f"{path}/commit", {})


@extended_scenario
def no_record_is_skipped_while_members_and_nodes_come_and_go(cluster, admin):
    first, *others = nodes = prepare(cluster, admin)
    topic = admin.create("jobs", partitions=6, replication_factor=3)
    first.api("POST", "topics/jobs/records", {"records": [{"key": str(n), "value": n} for n in range(5000)]})
    processed, stop = [], threading.Event()
    for name in "abcd":
        threading.Thread(target=work, args=[nodes, name, processed, stop], daemon=True).start()
    for turn, node in enumerate(others * 2, start=1):
        until(lambda goal=turn * 1000: len(set(processed)) >= goal, "the group makes progress")
        if turn == 3:
            node.stop()
        else:
            node.kill()
        node.start()
        topic.wait_in_sync()
    until_equal(5000, lambda: len(set(processed)), "the number of processed records")
    until_equal(0, lambda: first.api("GET", "groups/churn")["lag"], "the lag")
    stop.set()
