"""What a node allows after the removal of a user, an ACL or a token, also if it has missed that."""

import contextlib
import dataclasses
import json
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaError, TopicPartition

from tests.cluster.http_logins import RECORDS, cluster_id, with_token
from tests.cluster.security import INSTANCE, READS, WRITES, values
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import KAFKA_PORT, Secured, consume, refusal, run
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

# A little more than a node trusts its users and ACLs without a controller.
LEASE_SECONDS = 5.5


def with_orders(secured, node):
    """Creates a topic whose only replica is on `node`, and a user who may use it."""
    root = node.https(secured.admin)
    topic = {"topic_name": "orders", "replicas_assignments": {"0": [node.id]}}
    root.api("POST", f"/v3/clusters/{cluster_id(secured)}/topics", topic)
    ada = secured.add_user("ada", READS, WRITES)
    secured.settle()
    secured.run("topic produce orders", "first\n")
    return ada


def freeze_during(node, change):
    node.freeze()
    frozen_at = time.monotonic()
    change()
    time.sleep(max(0, frozen_at + LEASE_SECONDS - time.monotonic()))
    node.thaw()


def other_than_controller(secured):
    active = secured.nodes[0].https(secured.admin).api("GET", "cluster/voters")["leader"]
    return secured.nodes[active % 3], secured.nodes[active - 1]


@scenario
def a_read_needs_the_right_at_its_own_address_and_until_its_end(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    secured.run("topic create orders --partitions 1")
    secured.run("topic produce orders", "first\n")
    right = "--operation Read --topic orders --host 127.0.0.2"
    ada = secured.add_user("ada", right, "--operation Read --group billing")
    bob = secured.add_user("bob", READS)
    here, elsewhere = (dataclasses.replace(node.https(ada), source=(host, 0)) for host in ("127.0.0.2", "127.0.0.3"))
    instance = "/consumers/billing/instances/clerk"
    here.api("POST", "/consumers/billing", INSTANCE)
    here.api("POST", f"{instance}/subscription", {"topics": ["orders"]})
    until(lambda: here.api("GET", f"{instance}/records"), "a record is read")
    secured.run("topic produce orders", "second\n")
    until_equal(403, lambda: elsewhere.status("GET", f"{instance}/records"), "the status of the consumer's read from another address")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(here.request, "GET", f"{RECORDS}?from=latest&wait=20000")
        fetching = pool.submit(fetch_from, secured.client(bob), 2)
        time.sleep(1.5)
        secured.run(f"acl remove ada {right}")
        secured.run("acl remove bob --operation Read --topic orders")
        secured.run("topic produce orders", "third\n")
        equal(403, waiting.result()[0], "the status of a read that has waited")
        equal("TOPIC_AUTHORIZATION_FAILED", fetching.result(), "the outcome of a fetch that has waited")


@scenario
def an_upload_that_loses_its_right_gets_that_error(cluster, _admin):
    secured = Secured(cluster, 1)
    secured.run("topic create orders --partitions 1")
    api, body = secured.nodes[0].https(secured.add_user("ada", WRITES)), b'{"records": [{"value": 1}]}'
    api.api("POST", RECORDS, json.loads(body))

    def pieces():
        yield body[:5]
        secured.run(f"acl remove ada {WRITES}")
        yield body[5:]

    equal(403, api.status("POST", RECORDS, pieces(), {"content-length": str(len(body))}), "the status")


def fetch_from(config, offset):
    settings = {"group.id": "billing", "enable.auto.commit": False, "fetch.wait.max.ms": 20_000}
    with contextlib.closing(Consumer(config | settings)) as consumer:
        consumer.assign([TopicPartition("orders", 0, offset)])
        [message] = consumer.consume(1, WAIT_SECONDS)
        return message.error().name() if message.error() else message.value()


@scenario
def statistics_omit_what_the_caller_may_not_describe(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    root = node.https(secured.admin)
    for topic in ("orders", "salaries"):
        secured.run(f"topic create {topic} --partitions 1")
        secured.run(f"topic produce {topic}", "first\n")
    poll = {"topics": ["orders", "salaries"], "value_format": "text"}
    until(lambda: root.api("POST", "groups/billing/consumers/clerk/poll", poll)["records"], "a record is polled")
    api = node.https(secured.add_user("ada", "--operation Describe --topic orders --group billing"))
    until_equal(2, lambda: len(root.api("GET", "stats/groups/billing?fresh=true")["partitions"]), "the number of partitions")
    shown = api.api("GET", "stats/groups/billing")
    equal([["orders"]] * 2, [shown["group"]["topics"], [it["topic"] for it in shown["partitions"]]], "the topics")
    equal([], api.api("GET", "stats/groups?search=salaries")["groups"], "the groups that a hidden topic's name finds")
    equal([None], [it["retention_ms"] for it in api.api("GET", "stats/topics")["topics"]], "the retention")
    secured.run("topic create payments --partitions 1 --config retention.ms=1000")
    secured.run("acl allow ada --operation Describe --topic payments --topic copy-changelog")
    until_equal(2, lambda: len(api.api("GET", "stats/topics?fresh=true")["topics"]), "the number of topics")
    names = [[it["name"] for it in api.api("GET", f"stats/topics?sort=retention&order={order}")["topics"]] for order in ("asc", "desc")]
    equal(names[0], names[1], "the order by a retention that the caller may not see")
    root.api("PUT", "processors/copy", {"input": "orders", "output": "salaries", "rekey": {"field": "user"}, "from": "latest"})

    def rates(caller):
        return [it["rate_out"] for it in caller.api("GET", "stats/processors?fresh=true")["processors"]]

    until(lambda: rates(root), "the output has a rate", lambda it: it not in ([], [None]))
    equal([None], rates(api), "the rate of an output that the caller may not describe")


@extended_scenario
def a_node_that_is_cut_off_serves_only_super_users(cluster, _admin):
    secured = Secured(cluster, 3)
    node, controller = other_than_controller(secured)
    ada = with_orders(secured, node)
    token = with_token(node.https(secured.admin).api("POST", "tokens", {"name": "a"}))
    equal(["first"], values(node.https(ada), "orders"), "the records")

    def revoke_and_fail():
        controller.https(secured.admin).api("DELETE", "users/ada")
        for other in secured.nodes:
            if other is not node:
                other.kill()

    freeze_during(node, revoke_and_fail)
    for login in (ada, token):
        status, text = node.https(login).request("GET", f"{RECORDS}?from=earliest")
        equal([503, "outdated_acls"], [status, json.loads(text)["code"]], "the answer to a read")
    refusal(secured.client(ada) | {"bootstrap.servers": f"{node.host}:{KAFKA_PORT}"}, [KafkaError._ALL_BROKERS_DOWN])
    contains(node.log(), "cannot follow the controllers")
    equal(503, node.https().status("GET", "/health/ready"), "the status of the readiness")
    root = node.https(secured.admin)
    equal(["first"], values(root, "orders"), "the records that a super user reads")
    contains(root.request("GET", "cluster/health")[1], "outdated_acls")
    secured.start()
    until_equal(200, lambda: node.https(token).status("GET", "whoami"), "the status of the token")
    equal(401, node.https(ada).status("GET", RECORDS), "the status for the deleted user")


@extended_scenario
def after_a_freeze_a_node_catches_up_before_it_answers(cluster, _admin):
    secured = Secured(cluster, 3)
    node, controller = other_than_controller(secured)
    ada, root = with_orders(secured, node), controller.https(secured.admin)
    token = root.api("POST", "tokens", {"name": "a"})
    until_equal(200, lambda: node.https(with_token(token)).status("GET", "whoami"), "the status of the token")

    def revoke():
        root.api("POST", "acls/remove", root.api("GET", "acls"))
        # The token's topic takes no write until the frozen node is fenced.
        until(lambda: root.status("DELETE", f"tokens/{token['id']}"), "the token is revoked", lambda it: it in (204, 404))

    freeze_during(node, revoke)
    for login, expected in [(with_token(token), 401), (ada, 403)]:
        status = until(lambda: node.https(login).status("GET", RECORDS), "the node has caught up", lambda it: it != 503)
        equal(expected, status, "the status of the first answer")


@extended_scenario
def a_majority_of_the_brokers_goes_on_without_a_controller(cluster, _admin):
    secured = Secured(cluster, 2)
    secured.add_broker(cluster)
    controller, node, other = secured.nodes
    ada = with_orders(secured, node)
    controller.kill()
    time.sleep(2 * LEASE_SECONDS)
    equal(["first"], values(node.https(ada), "orders"), "the records by HTTP")
    equal(["first"], consume(secured.client(ada), "orders", 1, "billing"), "the records of a Kafka client")
    other.kill()
    until_equal(503, lambda: node.https(ada).status("GET", RECORDS), "the status for a user at the last broker")


@extended_scenario
def a_broker_with_a_full_metadata_disk_serves_only_super_users_and_its_tasks_wait(cluster, _admin):
    secured, disk = Secured(cluster, 1), cluster.directory / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", disk)
    try:
        cluster.settings = cluster.settings | {"metadata.log.dir": disk}
        secured.add_broker(cluster)
        controller, node = secured.nodes
        ada, root = with_orders(secured, node), node.https(secured.admin)
        secured.run("acl allow ada --operation All --topic copy*")
        secured.settle()
        node.https(ada).api("PUT", "processors/copy", {"input": "orders", "output": "copy", "rekey": {"field": "user"}, "from": "latest"})

        def task():
            return json.dumps(root.api("GET", "processors/copy/status")["tasks"])

        until(task, "the task runs", lambda it: '"running"' in it)
        with contextlib.suppress(OSError):
            (disk / "ballast").write_bytes(bytes(8 << 20))
        for number in range(40):
            controller.https(secured.admin).request("PUT", f"users/user-{number}", {"password": "a-long-enough-password"})
            if node.https(ada).status("GET", RECORDS) == 503:
                break
        until_equal(503, lambda: node.https(ada).status("GET", RECORDS), "the status at the broker that cannot store changes")
        until(task, "the task waits", lambda it: "cannot follow the controllers" in it)
        (disk / "ballast").unlink()
        until_equal(200, lambda: node.https(ada).status("GET", RECORDS), "the status after the disk has room")
        until(task, "the task runs again", lambda it: '"running"' in it)
    finally:
        run("umount", "--lazy", disk)


@extended_scenario
def without_acls_a_node_that_is_cut_off_refuses_passwords(cluster, _admin):
    cluster.settings = cluster.settings | {"authorizer.class.name": "", "super.users": ""}
    secured = Secured(cluster, 3)
    node, controller = other_than_controller(secured)
    ada = secured.add_user("ada")
    secured.settle()
    equal(200, node.https(ada).status("GET", "topics"), "the status")

    def delete_and_fail():
        controller.https(secured.admin).api("DELETE", "users/ada")
        for other in secured.nodes:
            if other is not node:
                other.kill()

    freeze_during(node, delete_and_fail)
    equal(503, node.https(ada).status("GET", "topics"), "the status at the node that has missed the deletion")
    contains(node.https(secured.admin).request("GET", "cluster/health")[1], "outdated_acls")
    secured.start()
    until_equal(401, lambda: node.https(ada).status("GET", "topics"), "the status for the deleted user")
