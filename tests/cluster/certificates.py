"""The keys and certificates that a node takes or refuses, their renewal, and the rights of the nodes themselves."""

import re
import shutil
import ssl
import subprocess
import time

from tests.clients.protocol.broker import BROKER_RESOURCE
from tests.cluster.steps.errors import Error
from tests.cluster.steps.scenario import contains, equal, java_scenario, scenario
from tests.cluster.steps.security import STORE_PASSWORD, Authority, Secured, run
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, WAIT_SECONDS, until, until_equal

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
P_521 = Authority.NEW_KEY.replace("P-256", "P-521")
DAY_SECONDS = 86400


def listen(node, name, **ssl_keys):
    """Adds a listener with TLS, and returns its port. In `ssl_keys`, `_` stands for a dot."""
    port = harness.claim_port()
    protocols = node.settings.get("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")
    node.settings["listener.security.protocol.map"] = f"{protocols},{name}:SSL"
    node.settings["listeners"] += f",{name}://127.0.0.1:{port}"
    node.settings |= {f"listener.name.{name.lower()}.ssl.{key.replace('_', '.')}": value for key, value in ssl_keys.items()}
    return port


def files(authority, name):
    return {"keystore_key": f"file:{authority[f'{name}.key']}", "keystore_certificate_chain": f"file:{authority[f'{name}.pem']}"}


def presented(port):
    return ssl.get_server_certificate(("127.0.0.1", port), timeout=WAIT_SECONDS)


def reload_now(node):
    """Any dynamic change makes a node read its files at once."""
    configs = [{"Name": "max.connections", "Value": str(time.time_ns() % 10**6 + 1000)}]
    node.call("incremental_alter_configs", 1, Resources=[{"ResourceType": BROKER_RESOURCE, "ResourceName": "", "Configs": configs}])


def faults(node):
    return {fault["code"]: fault["detail"] for fault in node.api("GET", "cluster/health")["faults"]}


def certificate_metrics(node):
    samples = re.findall(r"(?m)^(millstream_certificate_\w+)\S* (\S+)", node.request("GET", "/metrics")[1])
    return {name.removeprefix("millstream_certificate_"): float(value) for name, value in samples}


def command_error(port, authority, certificate=None):
    """What a command prints that cannot connect."""
    settings = {"security.protocol": "SSL", "ssl.ca.location": authority["ca.pem"]}
    settings |= authority.client(certificate) if certificate else {}
    file = authority.directory / "client.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    words = [harness.binary(), "--bootstrap", f"127.0.0.1:{port}", "--command-config", file, "--timeout", "1s", "topic", "list"]
    return subprocess.run(words, capture_output=True, text=True, timeout=WAIT_SECONDS).stderr


@java_scenario
def ec_keys_from_keytool_work_in_every_format(cluster, _admin):
    node, authority, ports = cluster.add(1, COMBINED), Authority(cluster.directory / "authority"), []
    for kind, curve in [("PKCS12", "secp256r1"), ("JKS", "secp384r1")]:
        options = f"-storetype {kind} -keystore {kind} -storepass {STORE_PASSWORD} -keypass {STORE_PASSWORD}"
        words = f"-J-XX:TieredStopAtLevel=1 -genkeypair -keyalg EC -groupname {curve} -dname CN=localhost {options}"
        run("keytool", *words.split(), directory=authority.directory)
        ports.append(listen(node, kind, keystore_location=authority[kind], keystore_password=STORE_PASSWORD))

    # OpenSSL can leave the public key out too. The authority's certificate comes first, and must not be taken for the node's.
    authority.issue("node")
    authority.openssl("ec -in node.key -no_public -out short.key")
    for name, words in [("OLD", "ec -no_public"), ("ENCRYPTED", f"pkcs8 -topk8 -passout pass:{STORE_PASSWORD}")]:
        parts = ["x509 -in ca.pem", f"{words} -in short.key", "x509 -in node.pem"]
        (authority.directory / name).write_text("".join(map(authority.openssl, parts)))
        ports.append(listen(node, name, keystore_location=authority[name], key_password=STORE_PASSWORD))

    cluster.start()
    equal([authority.openssl("x509 -in node.pem")] * 2, list(map(presented, ports))[2:], "the certificates from PEM")


@scenario
def unsupported_keys_and_signatures_are_refused_by_name(cluster, _admin):
    ours, large = Authority(cluster.directory / "ours"), Authority(cluster.directory / "large", P_521)
    ours.issue("node")
    ours.issue("sha512", digest="sha512")
    ours.issue("version1", digest="sha512", extensions="")
    large.issue("node")

    node = cluster.add(1, COMBINED)
    listen(node, "OWN", **files(ours, "own"))
    for new_key, name in [(P_521, "ECDSA with P-521"), ("-newkey rsa:1024 -nodes", "RSA with 1024 bits"), ("-newkey ed448 -nodes", "Ed448")]:
        ours.issue("own", new_key=new_key)
        equal(1, node.launch().wait_exit(), f"the exit code with {name}")
        contains(node.log(), f"the key store's key is {name}, which is not supported")

    # A node can present these, because it does not verify its own certificate.
    ours.issue("own")
    with_sha512, by_large = listen(node, "SHA", **files(ours, "sha512")), listen(node, "LARGE", **files(large, "node"))
    asking = listen(node, "ASKING", **files(ours, "node"), client_auth="required", truststore_location=ours["ca.pem"])
    cluster.start()
    contains(command_error(with_sha512, ours), "signed with ECDSA with SHA-512, which is not supported")
    contains(command_error(by_large, large), "authority is ECDSA with P-521, which is not supported")
    command_error(asking, ours, "version1")
    until(node.log, "the node names the client's signature", lambda log: "signed with ECDSA with SHA-512" in log)


@scenario
def separate_files_are_reloaded_and_an_expiring_authority_is_reported(cluster, _admin):
    authority = Authority(cluster.directory / "authority")
    for name in ("tls", "renewed", "larger"):
        authority.issue(name, digest="sha512" if name == "larger" else "sha256")
    # Kafka's examples for Compose set `security.protocol` on brokers.
    node = cluster.add(1, COMBINED, {"config.providers": "directory", "security.protocol": "SSL", "inter.broker.listener.name": "NODES"})
    names = {"keystore_key": "tls.key", "keystore_certificate_chain": "tls.pem", "truststore_certificates": "trusted.pem"}
    port = listen(node, "NODES", **{key: f"${{directory:{authority.directory}:{name}}}" for key, name in names.items()})
    trusted, current = authority.directory / "trusted.pem", authority.openssl("x509 -in ca.pem")
    trusted.write_text(current)
    cluster.start()
    equal({}, faults(node), "the faults at first")

    def renew(name):
        for suffix in ("key", "pem"):
            shutil.copy(authority[f"{name}.{suffix}"], authority[f"tls.{suffix}"])
        reload_now(node)

    renew("larger")
    until(lambda: faults(node).get("certificate", ""), "the renewal is refused", lambda detail: "ECDSA with SHA-512" in detail)
    equal(1, certificate_metrics(node)["reload_failed"], "the metric of the refused renewal")
    renew("renewed")
    until_equal(authority.openssl("x509 -in renewed.pem"), lambda: presented(port), "the certificate")
    until_equal({}, lambda: faults(node), "the faults after the renewal")

    expired = authority.openssl("x509 -in ca.pem -key ca.key -days -1")
    trusted.write_text(expired)
    reload_now(node)
    contains(until(lambda: faults(node).get("certificate"), "the fault"), "the certificate authority of listener NODES has expired")
    metrics = certificate_metrics(node)
    assert metrics["authority_expiry_timestamp_seconds"] < time.time() < metrics["expiry_timestamp_seconds"], metrics
    for page in ("packaging/monitoring/alerts.yml", "docs/reference/metrics.md"):
        named = re.findall(r"(?:millstream_|`)certificate_(\w+)", (harness.ROOT / page).read_text())
        equal(set(metrics), set(named), f"the metrics in {page}")

    trusted.write_text(current + expired)
    reload_now(node)
    until_equal({}, lambda: faults(node), "the faults with both certificates of the authority")


@scenario
def init_refuses_two_nodes_at_one_address(cluster, _admin):
    directory = cluster.directory / "secure"
    words = [harness.binary(), "security", "init", directory, "--node=127.0.0.1", "--node=127.0.0.2", "--node=127.0.0.1"]
    ended = subprocess.run(words, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)

    contains(ended.stderr, "--node 127.0.0.1 is given twice")
    equal((ended.returncode, directory.exists()), (1, False), "the exit code, and whether files were written")


@scenario
def repeating_init_renews_an_authority_that_is_ending(cluster, _admin):
    directory = cluster.directory / "secure"

    def initialize():
        run(harness.binary(), "security", "init", directory)
        return (directory / "localhost/ca.pem").read_text()

    equal(initialize(), initialize(), "an authority that lasts")
    old = run("openssl", "x509", "-in", "ca.pem", "-key", "ca.key", "-days", 700, directory=directory)
    for name in ("ca.pem", "old.pem"):
        (directory / name).write_text(old)
    shutil.copy(directory / "localhost/node.pem", directory / "earlier.pem")
    run("openssl", "x509", "-checkend", 3000 * DAY_SECONDS, text=initialize())
    for trusted in ("ca.pem", "old.pem"):
        run("openssl", "verify", "-CAfile", trusted, "earlier.pem", "localhost/node.pem", directory=directory)


@scenario
def a_wrong_list_of_super_users_is_named(cluster, _admin):
    secured = Secured(cluster, 1)
    first, second = secured.nodes[0], secured.define_broker(cluster)
    first.stop()
    first.settings["super.users"] = "User:admin;User:millstream-node"
    first.start()
    api = first.https(secured.admin)
    until_equal([], lambda: api.api("GET", "cluster/health")["faults"], "the faults of a node that is alone")
    second.launch()
    until(second.log, "the new node says why it waits", lambda log: "missing from its super.users" in log)

    first.stop()
    second.settings["super.users"] = first.settings.pop("super.users")
    second.kill()
    secured.start()
    contains(second.log(), "super.users lacks User:CN=millstream-node")

    def remedies(node):
        found = node.https(secured.admin).api("GET", "cluster/health")["faults"]
        return " ".join(fault["remedy"] for fault in found if fault["code"] == "unauthorized_nodes")

    contains(until(lambda: remedies(second), "the node reports itself"), "Add User:CN=millstream-node to super.users")
    contains(until(lambda: remedies(first), "the other node reports it"), "to super.users on broker 2")


@scenario
def a_controller_refuses_every_version_of_fetch_without_rights_as_kafka_does(cluster, _admin):
    node = cluster.add(1, COMBINED, AUTHORIZER | {"super.users": "User:admin"}).launch()
    until(node.log, "the node is ready", lambda log: node.ready_line in log)

    def codes(version):
        topics = [{"Topic": "__cluster_metadata", "Partitions": [{"Partition": 0}]}] if version < 13 else []
        response = node.call_controller("fetch", version, Topics=topics)
        of_partitions = [partition["ErrorCode"] for topic in response["Responses"] for partition in topic["Partitions"]]
        return [response["ErrorCode"], *of_partitions] if version >= 7 else of_partitions

    for version, count in [(4, 1), (7, 2), (12, 2), (13, 1), (18, 1)]:
        equal([Error.CLUSTER_AUTHORIZATION_FAILED] * count, codes(version), f"the errors in version {version}")
    node.stop()
    node.settings["super.users"] = "User:ANONYMOUS"
    node.start()
    equal([Error.INVALID_REQUEST] * 2, codes(12), "the errors of a node that sends no topic id")


@scenario
def a_store_that_is_sent_to_a_controller_is_tried_by_the_node_that_must_load_it(cluster, admin):
    authority, ports = Authority(cluster.directory / "authority"), {}
    for name in ("node", "renewed"):
        authority.issue(name)
    broker, *controllers = cluster.define(controllers=2, brokers=1, settings={"controller.listener.names": "CONTROLLER,SECURE"})
    for node in controllers:
        ports[node] = listen(node, "SECURE", keystore_location=authority.pkcs12("node"), keystore_password=STORE_PASSWORD)
    broker.settings["controller.listener.names"] = "CONTROLLER"
    cluster.start()

    def alter(node, file, api="incremental_alter_configs"):
        configs = [{"Name": "listener.name.secure.ssl.keystore.location", "Value": file}]
        resources = [{"ResourceType": BROKER_RESOURCE, "ResourceName": str(node.id), "Configs": configs}]
        [response] = cluster[admin.describe_quorum().leader].call_controller(api, 1, Resources=resources)["Responses"]
        return response["ErrorCode"], response["ErrorMessage"] or ""

    renewed = authority.pkcs12("renewed")
    for node in controllers:
        for api in ("incremental_alter_configs", "alter_configs"):
            # A controller can register after the brokers.
            code, _ = until(lambda: alter(node, authority["missing.p12"], api), "the refusal", lambda answer: "cannot read" in answer[1])
            equal(Error.INVALID_REQUEST, code, f"the error of {api} for {node}")
        until_equal((Error.NONE, ""), lambda: alter(node, renewed), f"the answer for a valid store of {node}")
        until_equal(authority.openssl("x509 -in renewed.pem"), lambda: presented(ports[node]), f"the certificate of {node}")
    contains(alter(broker, renewed)[1], "send a change of TLS keys to the broker")
