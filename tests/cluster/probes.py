"""What the probes of a node answer while it starts."""

from tests.cluster.steps.admin import Admin
from tests.cluster.steps.scenario import NO_TIMEOUTS, contains, equal, scenario
from tests.harness.cluster import Cluster, Node, until


def expect_waiting(node: Node, reason: str) -> None:
    until(lambda: node.request("GET", "/health/ready"), f"{node} reports {reason}", lambda it: reason in it[1])
    equal([200, 503], [node.request("GET", f"/health/{it}")[0] for it in ("live", "ready")], "the statuses")


@scenario
def waiting_nodes_and_controllers_answer_probes(cluster: Cluster, _admin: Admin) -> None:
    broker, controller, missing = cluster.define(controllers=2, brokers=1)
    expect_waiting(controller.launch(), f"cannot connect to {missing.controller_address}: Connection refused")
    expect_waiting(broker.launch(), "waiting for other controllers")
    status, text = broker.request("GET", "topics")
    equal(503, status, "the status of the API")
    contains(text, "waiting for other controllers")
    contains(controller.request("GET", "/metrics")[1], "millstream_quorum_waiting 1")
    cluster.start()
    for node in cluster.nodes:
        node.wait_caught_up()
        contains(node.request("GET", "/metrics")[1], "millstream_build_info", "millstream_quorum_epoch")
    equal(404, controller.request("GET", "topics")[0], "the status of the API on a controller")


@scenario
def restarted_broker_is_ready_once_it_is_in_sync(cluster: Cluster, admin: Admin) -> None:
    _, leader, follower = cluster.form(combined=1, brokers=2, settings=NO_TIMEOUTS)
    topic = admin.create("followed", [2, 3])
    follower.stop()
    topic.write("missed")
    leader.freeze()
    expect_waiting(follower.start(), "to catch up")
    leader.thaw()
    follower.wait_caught_up()
    equal({2, 3}, set(topic.seen_by(follower)[0].isr), "the in-sync replicas")
    # A partition without a leader delays nobody.
    follower.stop()
    leader.stop()
    follower.start().wait_caught_up()
