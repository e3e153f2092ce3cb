"""The audit log, and the audit mode with `acl suggest`."""

import contextlib
import json
import shlex

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.security import Secured, User, consume, produce, refusal
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

DENIED = "TOPIC_AUTHORIZATION_FAILED"
RECORDS = "topics/__millstream_audit/records"


def events(api):
    status, text = api.request("GET", f"{RECORDS}?from=earliest&limit=10000")
    return [it["value"] for it in json.loads(text)["records"]] if status == 200 else []


def await_event(api, **fields):
    return until(lambda: next((it for it in events(api) if it | fields == it), None), f"an event has {fields}")


@scenario
def the_audit_log_has_logins_denials_and_changes_but_no_secret(cluster, _admin):
    secured = Secured(cluster, 3)
    secured.run("topic create orders --partitions 1")
    shop = secured.add_user("shop", "--operation All --topic *")
    auditor = secured.add_user("auditor", "--operation Read --topic __millstream_audit")
    secured.settle()
    first, second, third = secured.nodes
    api, wrong, swapped = first.https(auditor), User("shop"), User(shop.password, "shop")
    equal(None, produce(secured.client(shop), "orders", "a"), "the producer's error")
    equal(403, second.https(auditor).status("GET", "topics/orders/records"), "the status of a read without the right")
    for user in (wrong, swapped):
        refusal(secured.client(user))
        equal(401, third.https(user).status("GET", "topics"), "the status of a wrong login")
    rekey = {"input": "orders", "output": "copies", "rekey": {"field": "a"}, "from": "latest"}
    third.https(shop).api("PUT", "processors/copy", rekey)
    forged = {"records": [{"value": {"event": "forged"}}]}
    for method, path, body in [("POST", RECORDS, forged), ("DELETE", "topics/__millstream_audit", None)]:
        equal(403, first.https(shop).status(method, path, body), f"the status of {method} {path}")

    written = await_event(api, principal="User:shop", interface="kafka", operation="Write", resource="orders")
    equal(["allowed", "*", "All"], [written["result"], written["acl"]["name"], written["acl"]["operation"]], "the write")
    await_event(api, principal="User:auditor", interface="http", resource="orders", result="denied", node=second.id)
    for interface in ("kafka", "http"):
        for principal in ("User:shop", None):
            await_event(api, event="login", interface=interface, principal=principal, result="failed")
    await_event(api, event="change", principal="User:admin", detail={"user": "shop", "password": "set"})
    await_event(api, event="change", principal="User:shop", operation="PUT /api/v1/processors/copy", resource="copy-changelog")
    await_event(api, event="change", operation="CreateAcls", resource="__millstream_audit")
    secured.run("acl allow shop --operation Read --group shop-*")
    await_event(api, event="change", operation="CreateAcls", resource="shop-*")
    await_event(api, principal="User:shop", interface="processor", operation="Read", resource="orders")
    contains(first.https(secured.admin).request("GET", "/metrics")[1], "millstream_audit_events_dropped_total 0")
    # A node that stops writes its last events first.
    third.https(shop).api("DELETE", "processors/copy")
    third.stop()
    await_event(api, event="change", operation="DELETE /api/v1/processors/copy")
    text = json.dumps(events(api))
    equal([], [it.name for it in (secured.admin, shop, auditor, wrong) if it.password in text], "the recorded passwords")


def copy_in_a_transaction(config):
    producer = Producer(config | {"transactional.id": "it's $(mine)"})
    with contextlib.closing(Consumer(config | {"group.id": "billing"})) as consumer:
        producer.init_transactions(WAIT_SECONDS)
        producer.begin_transaction()
        producer.produce("invoices", "b")
        offsets = [TopicPartition("orders", 0, 1)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), WAIT_SECONDS)
        producer.commit_transaction(WAIT_SECONDS)


@scenario
def the_suggested_acls_let_the_recorded_traffic_pass_and_no_other(cluster, _admin):
    cluster.settings["millstream.authorizer.mode"] = "audit"
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    for topic in ("orders", "invoices", "salaries"):
        secured.run(f"topic create {topic} --partitions 1")
    shop, billing = secured.add_user("shop"), secured.add_user("billing")
    secured.settle()

    def traffic():
        equal(None, produce(secured.client(shop) | {"enable.idempotence": True}, "orders", "a"), "the producer's error")
        equal(["a"], consume(secured.client(billing), "orders", 1, "readers", is_member=True), "the records")
        copy_in_a_transaction(secured.client(billing))
        Producer(secured.client(shop)).list_topics(timeout=WAIT_SECONDS)
        node.https(shop).api("GET", "topics")
        node.https(shop).api("GET", "topics/invoices/records")

    traffic()
    await_event(node.https(secured.admin), interface="http", resource="invoices", result="would_deny")
    commands = [shlex.split(line) for line in secured.run("acl suggest").splitlines()]
    equal("", secured.run("acl suggest --since 2999-01-01"), "the suggestions from the future")
    for command in commands:
        equal(["millstream", "acl", "allow"], command[:3], "the suggested command")
        secured.run(command[1:])
    node.stop()
    del node.settings["millstream.authorizer.mode"]
    secured.start()
    traffic()
    for user, topic in [(shop, "invoices"), (billing, "orders"), (shop, "salaries")]:
        equal(DENIED, produce(secured.client(user), topic, "a"), f"the error of {user.name}'s write to {topic}")
    until_equal(403, lambda: node.https(shop).status("GET", "topics/orders/records"), "the status of another read")
    equal(["invoices", "orders"], [it["name"] for it in node.https(billing).api("GET", "topics")["topics"]], "the topics")
