"""Secures a running cluster in the four rolling restarts of docs/operations/security.md."""

import contextlib
import shlex
import threading
import time

from confluent_kafka import Producer

from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.security import Authority, User, consume, run, send
from tests.harness import server as harness
from tests.harness.cluster import until

PARTITIONS = 3
PROTOCOLS = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_SSL,NODES:SSL,VOTERS:SSL"


@contextlib.contextmanager
def load(config, written, stalls):
    """Writes to one partition after the other, and notes how long each write takes."""
    producer, stops, errors = Producer(config | {"enable.idempotence": True}), threading.Event(), []

    def write():
        while not stops.wait(0.01) and not errors:
            start, number = time.monotonic(), len(written)
            errors.extend(filter(None, [send(producer, f"orders-{number % PARTITIONS}", str(number))]))
            written.append(str(number))
            stalls.append(time.monotonic() - start)

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    yield
    stops.set()
    thread.join()
    equal([], errors, "the producer's errors")


@scenario
def four_rolling_restarts_secure_a_cluster_under_load(cluster, admin):
    nodes = cluster.form(combined=3)
    for number in range(PARTITIONS):
        admin.create(f"orders-{number}", [1, 2, 3][number:] + [1, 2, 3][:number])
    authority, shop, written, stalls = Authority(cluster.directory / "authority"), User("shop"), [], []
    authority.issue("node")
    store = authority.directory / "store.pem"
    store.write_text("".join((authority.directory / it).read_text() for it in ("node.key", "node.pem")))
    addresses = {node: {it: f"127.0.0.1:{harness.claim_port()}" for it in ("CLIENTS", "NODES", "VOTERS")} for node in nodes}

    def roll(settings_of):
        for node in nodes:
            node.stop()
            node.settings |= settings_of(node)
            node.start().wait_caught_up()
            count = len(written)
            until(lambda: len(written) > count + 2 * PARTITIONS, "the producer makes progress")

    def secure_listeners(node):
        return ",".join(f"{name}://{address}" for name, address in addresses[node].items())

    def command(*words, text=""):
        return run(harness.binary(), "--bootstrap", cluster.bootstrap, *words, text=text)

    added = {
        "listener.security.protocol.map": PROTOCOLS,
        "controller.listener.names": "CONTROLLER,VOTERS",
        "inter.broker.listener.name": "PLAINTEXT",
        "ssl.keystore.location": store,
        "ssl.truststore.location": authority["ca.pem"],
        "ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "millstream.http.authentication": "optional",
    }
    switched = {
        "inter.broker.listener.name": "NODES",
        "controller.listener.names": "VOTERS,CONTROLLER",
        "controller.quorum.voters": ",".join(f"{it.id}@{addresses[it]['VOTERS']}" for it in nodes),
    }
    audited = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:CN=node,O=Shop",
        "millstream.authorizer.mode": "audit",
    }
    closed = {"controller.listener.names": "VOTERS", "millstream.authorizer.mode": None, "millstream.http.authentication": None}
    with load(client_config(cluster.bootstrap), written, stalls):
        roll(lambda node: added | {"listeners": f"{node.settings['listeners']},{secure_listeners(node)}"})
        roll(lambda _node: switched)
        roll(lambda _node: audited)
        command("user", "set", shop.name, "--password-stdin", text=shop.password)

    login = {"security.protocol": "SASL_SSL", "ssl.ca.location": authority["ca.pem"], **shop.sasl("SCRAM-SHA-512")}
    config = client_config(",".join(it["CLIENTS"] for it in addresses.values()), login)
    with load(config, written, stalls):

        def suggested():
            return [shlex.split(it)[1:] for it in command("acl", "suggest").splitlines() if "User:shop" in it]

        for words in until(suggested, "all writes are recorded", lambda it: str(it).count("Write") >= PARTITIONS):
            command(*words)
        command("acl", "allow", "shop", "--consumer", "--topic", "orders-*", "--group", "reader")
        roll(lambda node: closed | {"listeners": secure_listeners(node)})

    for number in range(PARTITIONS):
        expected = written[number::PARTITIONS]
        equal(expected, consume(config, f"orders-{number}", len(expected)), "the records")
    equal("TOPIC_AUTHORIZATION_FAILED", send(Producer(config), "other", "a"), "the error for another topic")
    equal(401, nodes[0].request("GET", "topics")[0], "the status without a login")
    print(f"{len(written)} records, and the longest write took {max(stalls):.2f} s")
