"""How each client's tests are built, and the cluster that they expect. The settings follow the client's own CI.

The fixed ports are free, because the tests have a network namespace to themselves.
"""

import functools
import hashlib
import http.server
import json
import os
import re
import socket
import subprocess
import sys

from tests.cluster.beside_kafka import KafkaNode
from tests.cluster.steps import kafka_tools
from tests.harness.cluster import COMBINED, Cluster, Node, until
from tests.harness.server import TESTS, ServerError

CACHE = TESTS / ".cache" / "upstream"
POLL_SECONDS = 0.1
SCRAM_ITERATIONS = 4096
SCRAM_MECHANISMS = {"sha256": 1, "sha512": 2}
MODULES = "org.apache.kafka.common.security"
SASL = {
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{MODULES}.plain.PlainLoginModule required user_adminplain="admin-secret";',
    "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": f"{MODULES}.scram.ScramLoginModule required;",
    "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": f"{MODULES}.scram.ScramLoginModule required;",
}


class Suite:
    packages, files, tags = ["."], "*_test.go", ""
    # Only a test whose source matches this is run.
    marker = ""
    nodes = 3
    # (name, hash function, password)
    scram_users = ()

    @property
    def source(self):
        return CACHE / f"{self.name}-{self.version}"

    def build(self):
        """Compiles a copy of the module, with the dependencies of its own go.sum."""
        if all((self.source / package / "suite.test").exists() for package in self.packages):
            return
        CACHE.mkdir(parents=True, exist_ok=True)
        query = f"{self.module}@{self.version}"
        found = json.loads(subprocess.run(["go", "mod", "download", "-json", query], cwd=CACHE, stdout=subprocess.PIPE).stdout)
        if found.get("Sum") != self.checksum:
            raise ServerError(f"cannot download {query} with the checksum {self.checksum}: {found}")
        subprocess.run(["cp", "-rT", "--no-preserve=mode", found["Dir"], self.source], check=True)
        self.prepare()
        for package in self.packages:
            # Go has to correct the language version in kafka-go's go.mod.
            command = ["go", "test", "-c", "-vet=off", "-mod=mod", f"-tags={self.tags}", "-o", "suite.test"]
            subprocess.run(command, cwd=self.source / package, check=True)

    def prepare(self):
        """Runs before the compiler."""

    @functools.cached_property
    def tests(self):
        """Name → directory. The names come from the sources, because sarama's binary needs a cluster to list them."""
        return {
            function[1]: file.parent
            for package in self.packages
            for file in sorted((self.source / package).glob(self.files))
            for function in re.finditer(r"(?ms)^func (Test\w+)\(\w+ \*testing\.T\).*?^}", file.read_text())
            if re.search(self.marker, function[0])
        }

    def start(self, stack, server):
        settings = {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"}
        for topic in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic"):
            settings |= {f"{topic}.replication.factor": self.nodes, f"{topic}.num.partitions": 4}
        self.cluster = cluster = stack.enter_context(Cluster(settings | self.settings))
        nodes = [cluster.add(1 + it, COMBINED, kind=KafkaNode if server == "kafka" else Node) for it in range(self.nodes)]
        for node in nodes:
            listeners = {"PLAINTEXT": (node.port, node.port)} | self.listeners(node.id)
            node.port = listeners["PLAINTEXT"][0]
            bound = ",".join(f"{name}://127.0.0.1:{port}" for name, (port, _) in listeners.items())
            node.settings |= {
                "listeners": f"{bound},CONTROLLER://{node.controller_address}",
                "advertised.listeners": ",".join(f"{name}://localhost:{port}" for name, (_, port) in listeners.items()),
                "broker.rack": node.id if self.nodes > 1 else None,
                "controller.quorum.bootstrap.servers": None,
                "controller.quorum.voters": ",".join(f"{it.id}@{it.controller_address}" for it in nodes),
            }
            if server == "kafka":
                node.settings["log.cleaner.dedupe.buffer.size"] = 2 << 20
                node.write_config()
                kafka_tools.run("storage", "format", "--cluster-id", cluster.id, "--config", node.config_file, is_quiet=True)
        cluster.start()
        for user in self.scram_users:
            create_scram_user(nodes[0], *user)
        for kind in (0, 1):
            until(lambda: not nodes[0].call("find_coordinator", 3, Key="any", KeyType=kind)["ErrorCode"], "a coordinator exists")

    def batches(self, tests):
        """Each test gets a process, so that a panic fails no other test."""
        return [[test] for test in tests]

    def run(self, tests, log, *flags):
        command = ["./suite.test", "-test.v", f"-test.run=^({'|'.join(tests)})$", *self.flags, *flags]
        environment = {**os.environ, "KAFKA_VERSION": "4.4.0", **self.environment()}
        with log.open("w") as output:
            self.wait(subprocess.Popen(command, cwd=self.tests[tests[0]], env=environment, stdout=output, stderr=output))
        return log.read_text(errors="replace")

    def wait(self, process):
        process.wait()


def create_scram_user(node, name, function, password):
    salt = os.urandom(16)
    user = {"Name": name, "Mechanism": SCRAM_MECHANISMS[function], "Iterations": SCRAM_ITERATIONS, "Salt": salt}
    user["SaltedPassword"] = hashlib.pbkdf2_hmac(function, password.encode(), salt, SCRAM_ITERATIONS)
    (result,) = node.call("alter_user_scram_credentials", 0, Upsertions=[user])["Results"]
    assert not result["ErrorCode"], result


class FranzGo(Suite):
    name, module, version = "franz-go", "github.com/twmb/franz-go", "v1.22.4"
    checksum = "h1:S2jKmbOv9JLHJ3OUhECdj7p1KJp1Q31q3IT4rmnY4ow="
    packages = ["pkg/kgo"]
    # The other tests need no broker, and some of them dial 127.0.0.1:1.
    marker = r"newTestClient|tmpTopic|getSeedBrokers|scramSeeds|oauthSeeds"
    flags = ["-test.timeout=30m"]
    settings = {**SASL, "group.share.delivery.count.limit": 10}
    scram_users = [("tester", "sha256", "secret")]

    def listeners(self, node_id):
        """Name → the port that the node binds, and the one that it advertises."""
        return {"SASL_PLAINTEXT": (9190 + node_id, 9190 + node_id)}

    def environment(self):
        return {"KGO_SEEDS": self.cluster.bootstrap, "KGO_TEST_SCRAM_SEEDS": "127.0.0.1:9191", "KGO_TEST_SCRAM": "tester:secret"}

    def run(self, tests, log):
        # TestGroupSimple skips the consumer protocol until an earlier test has detected it, so it runs twice.
        return super().run(tests, log, *["-test.count=2"] * ("TestGroupSimple" in tests))


class KafkaGo(Suite):
    name, module, version = "kafka-go", "github.com/segmentio/kafka-go", "v0.4.51"
    checksum = "h1:JgDPPG75tC1rWIS2Me6MwcvXJ6f49UQ4HjAOef71Hno="
    packages = [".", "compress", "sasl", "topics"]
    left_out = [
        # It dials localhost:9999.
        "^TestWriter$/^running_out_of_max_attempts",
        # These call a nil function in `getOffsets`, with any broker. The panic would end the other subtests.
        "^TestReaderConsumerGroup$/^(verify_offset_committed|consumer_group_commits_on_close)",
    ]
    flags = ["-test.timeout=5m", f"-test.skip={'|'.join(left_out)}"]
    nodes = 1
    settings = {
        **SASL,
        # Several tests create their topic during the default delay.
        "group.initial.rebalance.delay.ms": None,
        "message.max.bytes": 200_000_000,
        "transaction.state.log.min.isr": 1,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
        "super.users": "User:ANONYMOUS",
    }
    scram_users = [(f"adminscram{bits}", f"sha{bits}", f"admin-secret-{bits}") for bits in (256, 512)]

    def listeners(self, _node_id):
        return {"PLAINTEXT": (9092, 9092), "SASL_PLAINTEXT": (9093, 9093)}

    def environment(self):
        return {"KAFKA_SKIP_NETTEST": "1"}


class Sarama(Suite):
    """Its tests reach the brokers through toxiproxy, and control them with `docker compose`."""

    name, module, version = "sarama", "github.com/IBM/sarama", "v1.62.0"
    checksum = "h1:1kYGkjjPiMksLxF6H2dvt5dtjRU9mKnHEZOkwT4RvTc="
    files, tags = "functional_*_test.go", "functional"
    flags = ["-test.timeout=30m"]
    settings = {
        "auto.create.topics.enable": "false",
        "default.replication.factor": 2,
        # A test writes records from 2023, which the harness's frequent retention would delete at once.
        "log.retention.check.interval.ms": None,
        "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
    }
    toxiproxy, toxiproxy_port = "github.com/Shopify/toxiproxy/v2/cmd/server@v2.11.0", 8474

    def prepare(self):
        """Lists three brokers instead of five, on ports below those that the harness claims."""
        file = self.source / "functional_test.go"
        file.write_text(file.read_text().replace("i <= 5;", f"i <= {self.nodes};").replace("29090+i", "9290+i"))
        subprocess.run(["go", "install", self.toxiproxy], env={**os.environ, "GOBIN": self.source / "toxiproxy"}, check=True)

    def listeners(self, node_id):
        return {"PROXIED": (9390 + node_id, 9290 + node_id)}

    def start(self, stack, server):
        super().start(stack, server)
        proxies, config = [], self.cluster.directory / "proxies.json"
        for node in self.cluster.nodes:
            upstream, listen = (f"127.0.0.1:{port}" for port in self.listeners(node.id)["PROXIED"])
            proxies.append({"name": f"kafka{node.id}", "listen": listen, "upstream": upstream})
        config.write_text(json.dumps(proxies))
        command = [self.source / "toxiproxy" / "server", "-host=127.0.0.1", f"-port={self.toxiproxy_port}", f"-config={config}"]
        stack.callback(subprocess.Popen(command, env={"LOG_LEVEL": "fatal"}).kill)
        until(lambda: socket.create_connection(("127.0.0.1", self.toxiproxy_port)), "toxiproxy listens").close()

        self.compose = stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Compose))
        self.compose.cluster, self.compose.timeout = self.cluster, POLL_SECONDS
        docker = self.cluster.directory / "docker"
        docker.write_text(DOCKER.format(python=sys.executable, port=self.compose.server_port))
        docker.chmod(0o755)

    def environment(self):
        return {"PATH": str(self.cluster.directory), "TOXIPROXY_ADDR": f"http://127.0.0.1:{self.toxiproxy_port}"}

    def batches(self, tests):
        """Each process would delete and create 71 partitions."""
        return [tests]

    def wait(self, process):
        # A node dies with the thread that started it, so the main thread serves these requests.
        while process.poll() is None:
            self.compose.handle_request()


DOCKER = """#!{python}
import sys, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({{}}))
sys.stdout.buffer.write(opener.open("http://127.0.0.1:{port}/" + "/".join(sys.argv[1:]), b"").read())
"""


class Compose(http.server.BaseHTTPRequestHandler):
    """Does for the `docker` script what `docker compose start`, `stop` and `logs` do."""

    def do_POST(self):
        if not (command := re.fullmatch(r"/compose/(start|stop|logs)/(?:--since/.*/)?kafka-(\d+)", self.path)):
            self.send_error(501)
            return
        action, node = command[1], self.server.cluster[int(command[2])]
        if action == "start" and not node.is_up:
            node.start()
        elif action == "stop" and node.is_up:
            node.stop()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(node.log().encode() if action == "logs" else b"")

    def log_message(self, *_):
        pass


SUITES = {suite.name: suite for suite in (FranzGo(), Sarama(), KafkaGo())}
