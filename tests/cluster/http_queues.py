"""Work queues over HTTP, through nodes that do not lead the partition."""

from concurrent.futures import ThreadPoolExecutor

from tests.cluster.http_logins import with_token
from tests.cluster.security import READS
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.harness.cluster import until, until_equal

QUEUE = "queues/billing"
RECEIVE, ACKNOWLEDGE = f"{QUEUE}/receive", f"{QUEUE}/acknowledge"
ORDERS = {"topic": "orders", "wait": 20_000}


@scenario
def any_node_serves_a_queue_to_those_who_may_read(cluster, _admin):
    secured = Secured(cluster, 3)
    secured.run("topic create orders --partitions 1")
    ada = secured.add_user("ada", READS, "--operation AlterConfigs --group billing")
    without_topic = secured.add_user("bob", "--operation Read --group billing", "--operation Describe --topic orders")
    without_group = secured.add_user("eve", "--operation Read --topic orders")
    secured.run("quota set --user ada consumer_byte_rate=1000")
    secured.settle()
    secured.run("topic produce orders", f'"secret"\n"{"x" * 200_000}"\n')
    root = secured.nodes[0].https(secured.admin)
    leader = root.api("GET", "topics/orders")["partitions"][0]["leader"]
    one, other = (node.https(ada) for node in secured.nodes if node.id != leader)

    [record] = one.api("POST", RECEIVE, ORDERS)["records"]
    equal("secret", record["value"], "the first record")
    accept = {"accept": [record["receipt"]]}
    for node in secured.nodes:
        for user in (without_topic, without_group):
            for path, body in ((RECEIVE, ORDERS), (ACKNOWLEDGE, accept)):
                status, text = node.https(user).request("POST", path, body)
                equal((403, False), (status, "secret" in text or "xxx" in text), f"{path} for {user.name} at {node}")
        queue = node.https(ada).api("GET", QUEUE)
        equal((1, 1), (queue["waiting"], queue["in_flight"]), f"the backlog at {node}")
    equal(403, one.status("PATCH", f"{QUEUE}/settings", {"dead_letter_topic": "dlq.orders"}), "naming a topic without rights on it")
    equal({"acknowledged": 1, "failed": []}, other.api("POST", ACKNOWLEDGE, accept), "the acknowledgement")

    [large] = other.api("POST", RECEIVE, ORDERS)["records"]
    equal((1, 1), (large["offset"], large["delivery_count"]), "the second record")
    equal(429, other.status("POST", RECEIVE, ORDERS), "a receive above the quota")
    equal([], other.api("POST", ACKNOWLEDGE, {"accept": [large["receipt"]]})["failed"], "an acknowledgement above the quota")


@extended_scenario
def a_waiting_receive_locks_nothing_after_its_token_is_revoked(cluster, _admin):
    secured = Secured(cluster, 1)
    secured.run("topic create orders --partitions 1")
    root = secured.nodes[0].https(secured.admin)
    token = root.api("POST", "tokens", {"name": "worker"})
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(secured.nodes[0].https(with_token(token)).status, "POST", RECEIVE, ORDERS)
        until_equal(200, lambda: root.status("GET", QUEUE), "the status of the queue that the receive creates")
        until_equal(0, lambda: root.api("GET", QUEUE)["waiting"], "its backlog")
        root.api("DELETE", f"tokens/{token['id']}")
        secured.run("topic produce orders", '"job"\n')
        equal(401, waiting.result(), "the status of the receive")
    equal([1], [it["delivery_count"] for it in root.api("POST", RECEIVE, ORDERS)["records"]], "the deliveries")


@extended_scenario
def a_frozen_leader_does_not_stop_the_other_partitions_of_a_queue(cluster, admin):
    first, second, third = cluster.form(combined=3)
    topic = admin.create("orders", [2], [3])
    topic.write('"away"', partition=1)
    [locked] = first.api("POST", RECEIVE, ORDERS)["records"]
    topic.write(*map(str, range(6)), partition=0)
    third.freeze()
    for value in range(6):
        [record] = until(lambda: first.api("POST", RECEIVE, ORDERS)["records"], "a record")
        equal((value, 1), (record["value"], record["delivery_count"]), "the record of the live leader")
        second.api("POST", ACKNOWLEDGE, {"accept": [record["receipt"]]})
    equal(503, first.request("POST", RECEIVE, ORDERS | {"wait": 0})[0], "the status once the other partition is empty")
    equal(None, first.api("GET", QUEUE)["waiting"], "the backlog with an offline partition")

    def failures():
        return [it["code"] for it in first.api("POST", ACKNOWLEDGE, {"accept": [locked["receipt"]]})["failed"]]

    equal(["outcome_unknown"], failures(), "an acknowledgement without a leader")
    third.kill()
    third.start()
    until_equal(["not_locked"], failures, "an acknowledgement after a restart")
    equal(["away"], [it["value"] for it in first.api("POST", RECEIVE, ORDERS)["records"]], "the records after a restart")


@scenario
def requests_that_wait_for_a_frozen_leader_block_no_other_topic(cluster, admin):
    first, frozen = cluster.form(combined=1, brokers=1, settings=NO_TIMEOUTS | {"share.coordinator.state.topic.replication.factor": 1})
    frozen.stop()
    admin.create("orders", [first.id]).write("1", "2")
    first.api("POST", RECEIVE, ORDERS)
    cluster.start(frozen)
    admin.create("audit", [frozen.id]).write("1")
    frozen.freeze()

    with ThreadPoolExecutor(160) as pool:
        waiting = [pool.submit(first.request, "POST", RECEIVE, {"topic": "audit"}) for _ in range(80)]
        waiting += [pool.submit(first.request, "GET", "topics/audit/records") for _ in range(80)]
        for _ in range(20):
            equal(2, len(first.api("GET", "topics/orders/records")["records"]), "the records of the healthy topic")
            first.api("POST", RECEIVE, ORDERS | {"wait": 0})
        equal(0, sum(request.done() for request in waiting), "the requests for the frozen leader that have ended")
        first.kill()
