"""What a node allows while it may have missed the removal of a user, an ACL or a token."""

import json
import time

from cluster import until, until_equal
from confluent_kafka import KafkaError
from http_logins import RECORDS, cluster_id, with_token
from security import READS, WRITES, values
from steps.scenario import contains, equal, extended_scenario, scenario
from steps.security import KAFKA_PORT, Secured, consume, refusal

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
    contains(node.log(), "cut off from the controllers")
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
