"""TLS, logins and ACLs, as Kafka clients, HTTP clients and operators meet them."""

import contextlib
import itertools
import json
import logging
import re
import shutil
import ssl
import struct
import time

import kafka
from confluent_kafka import KafkaError, Producer
from kafka.net.sasl.oauth import AbstractTokenProvider

from tests.clients.protocol.broker import BROKER_RESOURCE, Broker
from tests.cluster.processors import at_once
from tests.cluster.steps import kafka_tools
from tests.cluster.steps.errors import Error, Refused
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import (
    HTTP_PORT,
    KAFKA_PORT,
    KEY_PASSWORD,
    STORE_PASSWORD,
    Authority,
    Secured,
    User,
    consume,
    produce,
    refusal,
    run,
    send,
)
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, WAIT_SECONDS, until, until_equal
from tests.harness.http_api import Endpoint
from tests.harness.identity_provider import AUDIENCE, ISSUER, Issuer, in_base64
from tests.harness.messages import SCHEMAS, schema

DENIED = "TOPIC_AUTHORIZATION_FAILED"
SASL_AUTHENTICATION_FAILED = 58
WRITES, READS = "--producer --topic orders", "--consumer --topic orders --group billing*"
EVENTS = {"accept": "text/event-stream"}
INSTANCE = {"name": "clerk", "format": "text", "auto.offset.reset": "earliest", "auto.commit.enable": "false"}
POLL = {"topics": ["orders"], "limit": 1, "value_format": "text"}
OPEN_ROUTE = re.compile(r"/|/openapi\.json|/(ui|docs|health)(/.*)?|/api/v1/login(/.*)?|/hooks/.*")
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"


def values(api, topic):
    return [it["value"] for it in api.api("GET", f"topics/{topic}/records?from=earliest&value_format=text")["records"]]


def faults(secured):
    return [it["code"] for it in secured.nodes[0].https(secured.admin).api("GET", "cluster/health")["faults"]]


@scenario
def only_a_user_with_read_gets_records(cluster, _admin):
    secured = Secured(cluster, 3)
    # With one replica, two of the three nodes must ask another.
    secured.run("topic create orders --partitions 1 --replicas 1 --config min.insync.replicas=1")
    shop, billing = secured.add_user("shop", WRITES), secured.add_user("billing", READS)
    secured.run("acl allow shop --operation Read --group shop*")
    secured.settle()
    equal(None, produce(secured.client(shop), "orders", "confidential"), "the producer's error")
    equal(DENIED, produce(secured.client(billing), "orders", "forged"), "the error of a write without the right")
    member = secured.client(billing, "SCRAM-SHA-256")
    equal(["confidential"], consume(member, "orders", 1, "billing", is_member=True), "the records")
    equal([DENIED], consume(secured.client(shop), "orders", 1, "shop"), "a fetch without the right")
    equal(["GROUP_AUTHORIZATION_FAILED"], consume(member, "orders", 1, "shop", is_member=True), "another's group")
    for user in (User("shop"), User("nobody")):
        contains(refusal(secured.client(user)), "invalid user name or password")
        equal(401, secured.nodes[0].https(user).status("GET", "topics"), f"the status for {user}")

    reads = ["records?from=earliest&", "search?text=conf&", "export?", "partitions/0/records/0?"]
    for node in secured.nodes:
        allowed, denied = node.https(billing), node.https(shop)
        for path in (f"topics/orders/{it}value_format=text" for it in reads):
            contains(allowed.request("GET", path)[1], "confidential")
            equal(403, denied.status("GET", path), f"the status of {path} on {node}")
            equal(403, denied.status("GET", path.replace("format=text", "format=schema")), f"the status of {path} by schema")
        equal(403, denied.status("GET", "topics/orders/records", headers=EVENTS), "the status of an event stream")
        equal(403, allowed.status("POST", "topics/orders/records", {"records": [{"value": 1}]}), "the status of a write")
        equal(403, denied.status("POST", f"groups/shop-{node.id}/consumers/clerk/poll", POLL), "the status of a poll")
        path = f"/consumers/shop-v2-{node.id}/instances/clerk"
        denied.api("POST", f"/consumers/shop-v2-{node.id}", INSTANCE)
        denied.api("POST", f"{path}/assignments", {"partitions": [{"topic": "orders", "partition": 0}]})
        status, text = denied.request("GET", f"{path}/records?timeout=20000")
        equal(403, status, f"the status of a REST Proxy read, with {text}")
        equal(40301, json.loads(text)["error_code"], "the REST Proxy's error")


@scenario
def an_http_consumer_serves_only_its_creator_through_every_node(cluster, _admin):
    secured = Secured(cluster, 3)
    secured.run("topic create orders --partitions 1")
    creator, other = secured.add_user("ada", READS), secured.add_user("bob", READS)
    secured.settle()
    secured.run("topic produce orders", "a\nb\nc\nd\n")
    first = secured.nodes[0].https(creator)
    native, instance = "groups/billing/consumers/clerk", "/consumers/billing-v2/instances/clerk"
    first.api("POST", "/consumers/billing-v2", INSTANCE)
    first.api("POST", f"{instance}/subscription", {"topics": ["orders"]})
    claim = in_base64(b"127.0.0.1:1 User:ada")
    for node, value in zip(secured.nodes, "abc"):
        api = node.https(creator)
        polled = until(lambda: api.api("POST", f"{native}/poll", POLL)["records"], "a record is polled")
        read = until(lambda: api.api("GET", f"{instance}/records?max_bytes=1&timeout=20000"), "a record is read")
        equal([value, value], [it["value"] for it in polled + read], f"the records through {node}")
        api.api("POST", f"{native}/commit", {})
        equal(1, api.api("GET", native)["broker"], "the consumer's broker")
        for method, path in [("GET", native), ("GET", f"{instance}/records"), ("DELETE", instance)]:
            equal(404, node.https(other).status(method, path), f"the status of {method} {path} for another user")
        for caller in (claim, f"{claim}.", f"{claim}.{in_base64(bytes(32))}"):
            status = node.https().status("GET", f"{instance}/records", headers={"x-millstream-caller": caller})
            equal(401, status, f"the status for the made-up caller {caller}")
    secured.run("acl remove ada --operation Read --topic orders")
    secured.settle()
    for node in secured.nodes:
        equal(403, node.https(creator).status("POST", f"{native}/poll", POLL), "a poll after the right has ended")
        equal(403, node.https(creator).status("GET", f"{instance}/records"), "a read after the right has ended")


@scenario
def every_route_is_open_by_design_or_needs_a_login(cluster, _admin):
    stranger = Secured(cluster, 1).nodes[0].https()
    routes = stranger.api("GET", "/openapi.json")["paths"]
    assert {"/metrics", "/api/v1/topics", "/schemas/ids/{id}"} <= set(routes), list(routes)
    # The REST Proxy's routes are not in that document.
    routes |= {"/topics": ["get"], "/topics/1": ["get", "post"], "/consumers/1": ["post"], "/v3/clusters": ["get"]}
    # Nor are the other spellings of the schema registry's routes.
    of_registry = {route: it for route, it in routes.items() if re.match("/(subjects|schemas|compatibility|config|mode)", route)}
    routes |= {spelling.format(route): it for route, it in of_registry.items() for spelling in ("{}/", "/contexts/1{}")}
    for route, methods in routes.items():
        for method in {"get", "post", "put", "patch", "delete"} & set(methods):
            status = stranger.status(method.upper(), re.sub(r"\{.*?\}", "1", route))
            equal(not OPEN_ROUTE.fullmatch(route), status == 401, f"whether {method} {route} needs a login ({status})")
    # This client reads no response before it has sent the whole body.
    equal(401, stranger.status("POST", "modules", bytes(6_000_000)), "the status for a large body")


def next_event(stream):
    """Returns the fields of the next event that has data."""
    fields = {}
    while line := stream.readline().decode():
        name, _, value = line.rstrip("\n").partition(": ")
        if line == "\n" and "data" in fields:
            return fields
        fields[name] = value
    return None


def expect_stream_to_end(api, change, status):
    with api.open("GET", "topics/orders/records?from=earliest&value_format=text", headers=EVENTS) as stream:
        until(lambda: next_event(stream), "the record arrives", lambda it: "first" in it["data"])
        change()
        last = until(lambda: next_event(stream), "the stream fails", lambda it: it is None or it.get("event") == "error")
        assert last, "the stream has ended without an error event"
        equal(status, json.loads(last["data"])["status"], "the status in the error event")
        equal(None, next_event(stream), "the event after the error")


@scenario
def access_ends_with_a_password_or_an_acl_and_no_log_has_a_password(cluster, _admin):
    secured = Secured(cluster, 1, log_filter="trace")
    [node] = secured.nodes
    secured.run("topic create orders --partitions 1")
    old, new, wrong = secured.add_user("ada", READS), User("ada"), User("ada")
    secured.settle()
    secured.run("topic produce orders", "first\n")
    equal(["first"], consume(secured.client(old), "orders", 1, "billing"), "the records")
    expect_stream_to_end(node.https(old), lambda: secured.run("user set ada --password-stdin", new.password), 401)
    secured.settle()
    for user in (old, wrong):
        equal(401, node.https(user).status("GET", "topics"), "the status for a password that is not the current one")
        refusal(secured.client(user))
    equal(["first"], consume(secured.client(new), "orders", 1, "billing"), "the records with the new password")
    expect_stream_to_end(node.https(new), lambda: secured.run(f"acl remove ada {READS}"), 403)
    node.stop()
    log = node.log()
    contains(log, "DEBUG")
    for user in (secured.admin, old, new, wrong):
        for secret in (user.password, user.headers["authorization"].split()[1]):
            equal([], [line for line in log.splitlines() if secret in line], f"the lines with a secret of {user.name}")
    key = re.search(r"PRIVATE KEY-----\n.*\n(.*)", (node.folder / "node.pem").read_text()).group(1)
    assert key not in log, "the log has the node's key"


@scenario
def a_processor_has_the_current_rights_of_its_owner(cluster, _admin):
    secured = Secured(cluster, 3)
    secured.run("topic create orders --partitions 1")
    owner = secured.add_user("team", "--operation All --topic team.*")
    secured.settle()
    api, root = secured.nodes[0].https(owner), secured.nodes[0].https(secured.admin)
    rekey = {"input": "orders", "output": "team.by-user", "rekey": {"field": "user"}, "from": "earliest"}
    status, text = api.request("PUT", "processors/team.rekey", rekey | {"output": "theirs"})
    equal(403, status, "the status of a deployment without its rights")
    contains(text, "Read on topic orders; Write, Create on topic theirs")
    equal(403, api.status("PUT", "processors/team.rekey", rekey), "the status of a deployment without Read")
    equal([], api.api("GET", "topics")["topics"], "the topics after the refusal")
    secured.run("acl allow team --operation Read --topic orders")
    secured.settle()
    equal("User:team", api.api("PUT", "processors/team.rekey", rekey)["owner"], "the owner")
    secured.settle()
    written = []

    def write():
        written.append(f'{{"user":"{len(written)}"}}')
        secured.run("topic produce orders", written[-1])

    write()
    until_equal(written, lambda: values(root, "team.by-user"), "the output")
    for stop, resume, right, topic in [
        ("remove", "allow", "Read", "orders"),
        ("deny", "remove --deny", "Write", "team.by-user"),
    ]:
        secured.run(f"acl {stop} team --topic {topic} --operation {right}")
        secured.settle()
        write()
        until(
            lambda: api.api("GET", "processors/team.rekey/status")["tasks"][0],
            f"the task backs off without {right}",
            lambda task: task["state"] == "backing_off" and f"User:team lacks the right {right} on topic {topic}" in task["reason"],
        )
        assert written[-1] not in values(root, "team.by-user"), f"a record was copied without {right}"
        until(lambda: faults(secured), "the health shows it", lambda it: "processor_fault" in it)
        secured.run(f"acl {resume} team --topic {topic} --operation {right}")
        until_equal(written, lambda: list(dict.fromkeys(values(root, "team.by-user"))), f"the output with {right}")


FAILING_PIPELINE = """
pipelines:
  cards:
    from: orders
    steps:
      - filter: int(value.card) > 0
    to: numbers
"""


@scenario
def a_rejected_record_is_quoted_only_to_those_who_may_read_it(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    secured.run("topic create orders --partitions 1")
    watcher = secured.add_user("watcher", "--operation Describe --cluster", "--operation Describe --topic *")
    secured.settle()
    root, api = node.https(secured.admin), node.https(watcher)
    secured.run("topic produce orders", '{"card":"confidential"}\n' * 200)
    status, text = root.request("PUT", "pipelines/cards", FAILING_PIPELINE, {"content-type": "application/yaml"})
    equal(201, status, f"the status of the pipeline, with {text}")
    until(lambda: root.request("GET", "pipelines/cards/status")[1], "a reason quotes it", lambda it: "confidential" in it)
    for path in ("cluster/health", "stats/overview"):
        until(lambda: api.api("GET", path)["faults"], f"{path} shows the fault")
    [processor] = [f"processors/{it['name']}" for it in root.api("GET", "processors")["processors"]]
    shared = ["cluster/health", "cluster/status", "stats/overview", "stats/history", "stats/processors", "/metrics"]
    for path in [*shared, "pipelines", "pipelines/cards/status", "processors", processor, f"{processor}/status"]:
        status, text = api.request("GET", path)
        assert status == 200 and "confidential" not in text, f"{path} returned {status}: {text}"
    for path in ("logs", "state"):
        equal(403, api.status("GET", f"{processor}/{path}"), f"the status of the {path}")


STAGED_PIPELINE = """
from: [orders, refunds]
steps:
  - lookup: { topic: rates, key: key, as: rate }
  - table: {}
  - join: { topic: customers, as: buyer, kind: left }
  - aggregate: { window: { type: global }, fields: { card: max(value.card) } }
  - filter: int(value.card) > 0
to: team.cards
"""


@scenario
def the_data_of_a_stage_needs_read_on_each_topic_that_reaches_it(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    topics = ("orders", "refunds", "rates", "customers")
    for topic in topics:
        secured.run(f"topic create {topic} --partitions 1 --config cleanup.policy=compact")
    reads = [f"--operation Read --topic {topic}" for topic in topics]
    team = secured.add_user("team", "--operation All --topic team.*", *reads)
    secured.settle()
    api = node.https(team)

    status, text = api.request("PUT", "pipelines/team", STAGED_PIPELINE, {"content-type": "application/yaml"})
    equal(201, status, f"the status of the pipeline, with {text}")
    secured.run("topic produce orders -K =", '1={"card":"confidential"}\n')
    private = [f"processors/team.aggregate/{path}" for path in ("state", "logs", "rejections")]
    statuses = ["pipelines/team/status", "processors/team.aggregate/status"]

    def expect_quoted(paths):
        for path in paths:
            until(lambda: api.request("GET", path)[1], f"{path} quotes the record", lambda text: "confidential" in text)

    expect_quoted([*statuses, *private])
    for topic, right in zip(topics, reads, strict=True):
        secured.run(f"acl remove team {right}")
        for path in private:
            until_equal(403, lambda: api.status("GET", path), f"the status of {path} without Read on {topic}")
        for path in [*statuses, "processors", "processors/team.aggregate", "stats/processors"]:
            status, text = api.request("GET", path)
            assert status == 200 and "confidential" not in text, f"without Read on {topic}, {path} returned {status}: {text}"

        unreached = "team.table" if topic == "customers" else "team.join.right"
        equal(200, api.status("GET", f"processors/{unreached}/logs"), f"the status of the logs of {unreached}")
        secured.run(f"acl allow team {right}")
        expect_quoted(private)

    # The state keeps what a removed lookup has added, through further edits too.
    edited = STAGED_PIPELINE.replace("lookup: { topic: rates, key: key, as: rate }", "filter: key != '0'")
    secured.run(f"acl remove team {reads[2]}")
    for text in (edited, edited.replace("> 0", "> 1")):
        equal(200, api.request("PUT", "pipelines/team", text, {"content-type": "application/yaml"})[0], "the status of the edit")
        until_equal(403, lambda: api.status("GET", private[0]), "the status of the state after an edit")
    equal(200, api.status("POST", "pipelines/team/replay"), "the status of the replay")
    until_equal(200, lambda: api.status("GET", private[0]), "the status of the state after a replay")


@scenario
def a_streaming_write_ends_with_its_password(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    secured.run("topic create orders --partitions 1")
    shop, root = secured.add_user("shop", WRITES), node.https(secured.admin)
    secured.settle()

    def lines():
        yield b'{"value":"before"}\n'
        until(lambda: values(root, "orders"), "the first record is written")
        secured.run("user set shop")
        secured.settle()
        yield b'{"value":"after"}\n'

    _, text = node.https(shop).request("POST", "topics/orders/records", lines(), {"content-type": "application/x-ndjson"})
    contains(text, "the password has changed")
    equal(['"before"'], values(root, "orders"), "the records")


def with_lists(fields, depth):
    """Values in which the lists have one entry down to this depth, and are empty below it."""
    values = {it.name: "__cluster_metadata" for it in fields if it.name in ("Topic", "TopicName") and it.kind == "string"}
    for field in (it for it in fields if it.children and it.name != "struct"):
        if not field.kind.startswith("[]"):
            values[field.name] = with_lists(field.children, depth)
        elif depth > 0:
            values[field.name] = [with_lists(field.children, depth - 1)]
    return values


@scenario
def requests_with_empty_lists_never_stop_a_controller(cluster, admin):
    """As in CVE-2026-83525."""
    [node] = cluster.form(combined=1)
    apis = [it.stem.removesuffix("_request") for it in SCHEMAS.glob("*_request.txt")]
    by_key = {int(schema(f"{it}_request").options["key"]): it for it in apis}
    answered = set()
    for served in node.call_controller("api_versions", 0)["ApiKeys"]:
        api = by_key[served["ApiKey"]]
        for version, depth in itertools.product(range(served["MinVersion"], served["MaxVersion"] + 1), range(3)):
            with contextlib.suppress(ConnectionError):
                node.call_controller(api, version, **with_lists(schema(f"{api}_request").children, depth))
                answered.add(api)
    equal(set(), {"vote", "begin_quorum_epoch", "end_quorum_epoch", "alter_partition", "fetch_snapshot"} - answered, "the unanswered APIs")
    admin.create("orders", [1]).write("first")


@scenario
def users_and_acls_survive_a_restart(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    secured.run("topic create orders --partitions 1")
    shop, deleted = secured.add_user("shop", WRITES), secured.add_user("former", WRITES)
    secured.run("user delete former --yes")
    secured.settle()
    before = secured.run("user list"), secured.run("acl list")
    for end in (node.kill, node.stop):
        end()
        secured.start()
        equal(before, (secured.run("user list"), secured.run("acl list")), "the users and ACLs")
        equal(None, produce(secured.client(shop), "orders", "a"), "the producer's error")
        equal(403, node.https(shop).status("GET", "topics/orders/records"), "the status of a read without the right")
        refusal(secured.client(deleted))
    equal([], faults(secured), "the faults")
    node.stop()
    node.settings |= {"authorizer.class.name": "", "super.users": ""}
    secured.start()
    until_equal(["unenforced_acls"], lambda: faults(secured), "the faults without an authorizer")


@extended_scenario
def an_invalid_store_is_a_fault_and_changes_nothing(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    store, before = node.folder / "node.pem", node.certificate(KAFKA_PORT)
    store.write_text(store.read_text()[:-200])
    until_equal(["certificate"], lambda: faults(secured), "the faults")
    equal(before, node.certificate(KAFKA_PORT), "the certificate")
    secured.initialize()
    until_equal([], lambda: faults(secured), "the faults after a renewal")


@scenario
def repeating_init_renews_certificates_while_clients_work(cluster, _admin):
    secured = Secured(cluster, 3)
    secured.run("topic create orders --partitions 1")
    errors, written = [], []
    producer = Producer(secured.client(secured.admin) | {"error_cb": errors.append, "enable.idempotence": True})

    def write_and_list_certificates():
        written.append(str(len(written)))
        equal(None, send(producer, "orders", written[-1]), "the producer's error")
        return {node.certificate(port) for node in secured.nodes for port in (KAFKA_PORT, HTTP_PORT)}

    before = write_and_list_certificates()
    secured.initialize()
    until(write_and_list_certificates, "all certificates are new", before.isdisjoint)
    equal([], errors, "the client's errors")
    # The nodes accept each other's new certificates.
    secured.nodes[-1].stop()
    secured.start()
    equal(written, consume(secured.client(secured.admin), "orders", len(written)), "the records")


class Listeners:
    """One node with the given listeners. Its plaintext listener is the super user's, and `ada` may use `orders`."""

    def __init__(self, cluster, admin, authority, protocols, settings):
        self.authority, self.protocols = authority, protocols
        self.addresses = {name: f"127.0.0.1:{harness.claim_port()}" for name in protocols}
        self.node = node = cluster.add(1, COMBINED)
        protocols = {"PLAINTEXT": "PLAINTEXT", "CONTROLLER": "PLAINTEXT", **protocols}
        node.settings["listeners"] += "".join(f",{name}://{address}" for name, address in self.addresses.items())
        node.settings |= {
            "listener.security.protocol.map": ",".join(f"{name}:{it}" for name, it in protocols.items()),
            "millstream.http.listeners": f"https://127.0.0.1:{node.http_port}",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "ssl.keystore.type": "PKCS12",
            "ssl.keystore.location": authority.pkcs12("node"),
            "ssl.keystore.password": STORE_PASSWORD,
            **settings,
        }
        cluster.start()
        self.run(f"acl allow ada {WRITES}")
        self.run(f"acl allow ada {READS}")
        # The node applies changes in order, so it has the ACLs once it has the topics.
        for topic in ("orders", "payments"):
            admin.create(topic, [1])

    def run(self, words, text=""):
        return run(harness.binary(), "--bootstrap", self.node.bootstrap, *words.split(), text=text)

    def set_password(self, user):
        self.run(f"user set {user.name} --password-stdin", user.password)
        until_equal(200, lambda: self.https(user.headers).status("GET", "topics"), "the status of a login")

    def client(self, name, settings=None):
        tls = {"security.protocol": self.protocols[name], "ssl.ca.location": self.authority["ca.pem"]}
        return client_config(self.addresses[name], tls | (settings or {}))

    def https(self, headers=None, certificate=None):
        return Endpoint("127.0.0.1", self.node.http_port, self.authority.context(certificate), headers or {})

    def expect_ada(self, name, settings, **python_settings):
        """Both clients get the rights of `ada`, and no more."""
        producer = Producer(self.client(name, settings))
        equal([None, DENIED], [send(producer, it, name) for it in ("orders", "payments")], f"the errors at {name}")
        producer = kafka.KafkaProducer(
            bootstrap_servers=self.addresses[name],
            security_protocol=self.protocols[name],
            ssl_cafile=self.authority["ca.pem"],
            **python_settings,
        )
        producer.send("orders", b"python").get(WAIT_SECONDS)
        producer.close()


def new_authority(cluster, name="authority"):
    authority = Authority(cluster.directory / name)
    authority.issue("node")
    return authority


class FixedToken(AbstractTokenProvider):
    def __init__(self, text):
        self.text = text

    def token(self):
        return self.text


def bearer(token):
    # The client is told that the token lasts, so that it sends an expired one too.
    return {"sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _config: (token, time.time() + 3600)}


@scenario
def each_sasl_mechanism_admits_only_valid_credentials(cluster, admin):
    ada, issuer, forger = User("ada"), Issuer(cluster.directory / "issuer"), Issuer(cluster.directory / "forger")
    settings = {
        "listener.name.plain.sasl.enabled.mechanisms": "PLAIN",
        "listener.name.plain.plain.sasl.jaas.config": f'{PLAIN_MODULE} user_ada="{ada.password}";',
        "listener.name.scram.sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.oauth.sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": issuer.keys_file.as_uri(),
        "sasl.oauthbearer.expected.issuer": ISSUER,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
    }
    protocols = {"PLAIN": "SASL_SSL", "SCRAM": "SASL_PLAINTEXT", "OAUTH": "SASL_SSL"}
    node = Listeners(cluster, admin, new_authority(cluster), protocols, settings)
    node.set_password(ada)
    for name, mechanism, disabled in [("PLAIN", "PLAIN", "SCRAM-SHA-256"), ("SCRAM", "SCRAM-SHA-256", "PLAIN")]:
        login = {"sasl_mechanism": mechanism, "sasl_plain_username": "ada", "sasl_plain_password": ada.password}
        node.expect_ada(name, ada.sasl(mechanism), **login)
        for wrong in (User("ada").sasl(mechanism), User("bob", ada.password).sasl(mechanism), ada.sasl(disabled)):
            refusal(node.client(name, wrong))

    token = issuer.token("ada")
    node.expect_ada("OAUTH", bearer(token), sasl_mechanism="OAUTHBEARER", sasl_oauth_token_provider=FixedToken(token))
    api = node.https({"authorization": f"Bearer {token}"})
    equal(["PLAIN", "python", "SCRAM", "python", "OAUTH", "python"], values(api, "orders"), "the records")
    equal(403, api.status("GET", "topics/payments/records"), "the status of a read without the right")
    invalid = {
        "unsigned": issuer.token("ada", algorithm="none"),
        "forged": forger.token("ada"),
        "expired": issuer.token("ada", exp=int(time.time()) - 3600),
        "not yet valid": issuer.token("ada", nbf=int(time.time()) + 1800),
        "for another audience": issuer.token("ada", aud="another"),
        "from another issuer": issuer.token("ada", iss="https://another.invalid"),
    }
    for kind, token in invalid.items():
        status = node.https({"authorization": f"Bearer {token}"}).status("GET", "topics")
        equal(401, status, f"the status for a token that is {kind}")
    at_once([(refusal, node.client("OAUTH", bearer(token))) for token in invalid.values()])


def is_closed(connection):
    try:
        connection.receive()
    except (ConnectionError, struct.error):
        return True
    return False


@scenario
def a_refused_token_gets_a_challenge_and_a_login_needs_its_handshake(cluster, admin):
    issuer = Issuer(cluster.directory / "issuer")
    settings = {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": issuer.keys_file.as_uri(),
        "sasl.oauthbearer.expected.issuer": ISSUER,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.sub.claim.name": "email",
    }
    address = Listeners(cluster, admin, new_authority(cluster), {"OAUTH": "SASL_PLAINTEXT"}, settings).addresses["OAUTH"]
    unverified, verified = (
        f"n,,\x01auth=Bearer {issuer.token('7', email='ada@example.com', email_verified=mark)}\x01\x01".encode()
        for mark in (False, True)
    )

    def exchange(connection, message):
        response = connection.call("sasl_authenticate", 2, AuthBytes=message)
        return response["ErrorCode"], response["AuthBytes"]

    with Broker(address) as connection:
        connection.call("sasl_handshake", 1, Mechanism="OAUTHBEARER")
        equal((0, b""), exchange(connection, verified), "the answer to a valid token")

    for second in (b"\x01", verified):
        with Broker(address) as connection:
            connection.call("sasl_handshake", 1, Mechanism="OAUTHBEARER")
            equal((0, b'{"status":"invalid_token"}'), exchange(connection, unverified), "the challenge")
            equal((SASL_AUTHENTICATION_FAILED, b""), exchange(connection, second), "the answer after the challenge")
            assert is_closed(connection), "the connection stays open after a refused token"

    with Broker(address) as connection:
        connection.send("sasl_authenticate", 2, AuthBytes=verified)
        assert is_closed(connection), "SaslAuthenticate is answered without a handshake"


@scenario
def a_store_that_would_not_work_is_neither_configured_nor_loaded(cluster, admin):
    authority = new_authority(cluster)
    authority.issue("renewed")
    authority.issue("server", extensions="subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth")
    settings = {
        "inter.broker.listener.name": "NODES",
        "ssl.truststore.location": authority["ca.pem"],
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=.*,O=Shop$/ANONYMOUS/",
    }
    listeners = Listeners(cluster, admin, authority, {"NODES": "SSL"}, settings)
    node, prefix = listeners.node, "listener.name.nodes.ssl.keystore"

    def alter(key, value, broker="1", api="incremental_alter_configs"):
        configs = [{"Name": f"{prefix}.{key}", "Value": value}]
        resources = [{"ResourceType": BROKER_RESOURCE, "ResourceName": broker, "Configs": configs}]
        [response] = node.call(api, 1, Resources=resources)["Responses"]
        return response["ErrorCode"], response["ErrorMessage"] or ""

    def presented():
        host, port = listeners.addresses["NODES"].split(":")
        return ssl.get_server_certificate((host, int(port)), timeout=WAIT_SECONDS)

    for change, reason in [
        (("location", authority["missing.p12"]), "cannot read"),
        (("location", authority["missing.p12"], "1", "alter_configs"), "cannot read"),
        (("location", authority["ca.pem"]), "no private key"),
        (("location", authority.pkcs12("server")), "clientAuth"),
        (("location", authority.pkcs12("renewed"), "2"), "this is broker 1"),
        (("password", "wrong"), "password is wrong"),
    ]:
        code, message = alter(*change)
        equal(Error.INVALID_REQUEST, code, f"the error for {change}")
        contains(message, reason)

    renewed = authority.openssl("x509 -in renewed.pem")
    equal((Error.NONE, ""), alter("location", authority["renewed.p12"]), "the answer for a valid store")
    until_equal(renewed, presented, "the certificate")

    # Any dynamic change makes the node read its files at once.
    shutil.move(authority["server.p12"], authority["renewed.p12"])
    resources = [{"ResourceType": BROKER_RESOURCE, "ResourceName": "1", "Configs": [{"Name": "max.connections", "Value": "1000"}]}]
    node.call("incremental_alter_configs", 1, Resources=resources)
    until(node.log, "the node reports the renewal", lambda log: "keeps its earlier certificates: the new certificate lacks" in log)
    equal(renewed, presented(), "the certificate after a renewal without clientAuth")


def expect_certificate_logins(cluster, admin, authority, stores):
    """`stores` has the `ssl.*` keys of each listener."""
    settings = {f"listener.name.{name.lower()}.ssl.{key}": it for name in stores for key, it in stores[name].items()}
    settings |= {
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": authority["ca.pem"],
        "ssl.client.auth": "required",
        "listener.name.http.ssl.client.auth": "requested",
        "ssl.principal.mapping.rules": "RULE:^CN=(.*),O=Shop$/$1/L,DEFAULT",
    }
    node = Listeners(cluster, admin, authority, dict.fromkeys(stores, "SSL"), settings)
    stranger = Authority(cluster.directory / "stranger")
    stranger.issue("ada")
    authority.issue("ada")
    authority.issue("Ada", extensions="")
    for name in stores:
        for user in ("ada", "Ada"):
            files = {"ssl_certfile": authority[f"{user}.pem"], "ssl_keyfile": authority[f"{user}.key"]}
            node.expect_ada(name, authority.client(user), **files)
        for settings in ({}, stranger.client("ada")):
            refusal(node.client(name, settings), codes=(KafkaError._SSL, KafkaError._TRANSPORT))
    for user, topic, status in [("Ada", "orders", 200), ("ada", "payments", 403), (None, "orders", 401)]:
        equal(status, node.https(certificate=user).status("GET", f"topics/{topic}/records"), f"the status for {user}")


@scenario
def client_certificates_name_the_user_with_stores_from_openssl(cluster, admin):
    authority = new_authority(cluster)
    key = authority.openssl(f"pkcs8 -topk8 -in node.key -passout pass:{KEY_PASSWORD}")
    (authority.directory / "encrypted.pem").write_text(key + authority.openssl("x509 -in node.pem"))
    pem = {"keystore.type": "PEM", "keystore.location": authority["encrypted.pem"], "key.password": KEY_PASSWORD}
    expect_certificate_logins(cluster, admin, authority, {"PKCS": {}, "PEM": pem})


@extended_scenario
def client_certificates_name_the_user_with_stores_from_keytool(cluster, admin):
    authority, stores = new_authority(cluster), {}
    source = f"-srckeystore {authority.pkcs12('node')} -srcstorepass {STORE_PASSWORD} -srcalias node"
    for name, kind, key_password in [("JKS", "JKS", KEY_PASSWORD), ("PKCS", "PKCS12", STORE_PASSWORD)]:
        for words in (
            f"-importkeystore {source} -destkeystore {name}.keys -destkeypass {key_password}",
            f"-importcert -file ca.pem -keystore {name}.trust",
        ):
            options = f"-J-XX:TieredStopAtLevel=1 -noprompt -storetype {kind} -storepass {STORE_PASSWORD}"
            run("keytool", *words.split(), *options.split(), directory=authority.directory)
        stores[name] = {"key.password": key_password}
        for store, file in [("keystore", f"{name}.keys"), ("truststore", f"{name}.trust")]:
            keys = {"type": kind, "location": authority[file], "password": STORE_PASSWORD}
            stores[name] |= {f"{store}.{key}": value for key, value in keys.items()}
    expect_certificate_logins(cluster, admin, authority, stores)


class Messages(logging.Handler):
    def __init__(self):
        super().__init__()
        self.texts, self.logger = [], logging.Logger("client")
        self.logger.addHandler(self)

    def emit(self, record):
        self.texts.append(record.getMessage())


@scenario
def a_connection_logs_in_again_until_its_password_changes(cluster, admin):
    settings = {"sasl.enabled.mechanisms": "SCRAM-SHA-256", "connections.max.reauth.ms": 1000}
    node = Listeners(cluster, admin, new_authority(cluster), {"CLIENTS": "SASL_SSL"}, settings)
    ada, errors, log = User("ada"), [], Messages()
    node.set_password(ada)
    observed = {"error_cb": errors.append, "logger": log.logger, "debug": "broker", "log_level": 7}
    producer = Producer(node.client("CLIENTS", ada.sasl("SCRAM-SHA-256") | observed))

    def write_and_list_states():
        equal(None, send(producer, "orders", "a"), "the producer's error")
        return " ".join(re.findall(r"/1: Broker changed state \w+ -> (\w+)", "\n".join(log.texts)))

    renewed = re.compile(r"UP REAUTH( AUTH\w*)+ UP")
    until(write_and_list_states, "a login is renewed on an open connection", renewed.search)
    node.set_password(User("ada"))

    def poll():
        producer.poll(0.01)
        return [it.code() for it in errors]

    until(poll, "the next login fails", lambda codes: KafkaError._AUTHENTICATION in codes)


@extended_scenario
def kafkas_tools_work_with_the_generated_properties(cluster, _admin):
    secured, ada = Secured(cluster, 1), User("ada")
    secured.run("topic create orders --partitions 1")
    ada_file = secured.login_file(ada)

    def arguments(file, words):
        return ["--bootstrap-server", secured.bootstrap, "--command-config", file, *words.split()]

    def tool(name, words, file=secured.admin_file):
        return kafka_tools.run(name, *arguments(file, words), is_quiet=True)

    def expect_refusal(reason, *call):
        try:
            tool(*call)
        except Refused as error:
            contains(str(error), reason)
        else:
            raise AssertionError(f"{call} succeeded; expected: {reason}")

    user = "--entity-type users --entity-name ada"
    rights = "--allow-principal User:ada --producer --consumer --topic orders --group billing"
    tool("configs", f"--alter {user} --add-config SCRAM-SHA-512=[iterations=8192,password={ada.password}]")
    contains(tool("configs", f"--describe {user}"), "SCRAM-SHA-512=iterations=8192")
    tool("acls", f"--add {rights}")
    secured.settle()
    contains(tool("acls", "--list --topic orders"), "principal=User:ada, host=*, operation=WRITE, permissionType=ALLOW")
    run(*kafka_tools.command("console-producer", *arguments(ada_file, "--topic orders")), text="a\nb\n")
    read = "--topic orders --group billing --from-beginning --max-messages 2 --timeout-ms 60000"
    equal(["a", "b"], tool("console-consumer", read, ada_file).split()[-2:], "the records")
    expect_refusal("ClusterAuthorizationException", "acls", "--list", ada_file)
    tool("acls", f"--remove --force {rights}")
    tool("configs", f"--alter {user} --delete-config SCRAM-SHA-512")
    secured.settle()
    equal([], json.loads(secured.run("acl list -o json")), "the ACLs")
    expect_refusal("SaslAuthenticationException", "acls", "--list", ada_file)
