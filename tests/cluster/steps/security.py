"""Nodes with TLS and logins, their users, and the certificates and tokens that clients present."""

import base64
import contextlib
import dataclasses
import random
import secrets
import ssl
import subprocess

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import equal
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, WAIT_SECONDS, Node, until, until_equal
from tests.harness.http_api import Endpoint

KAFKA_PORT, HTTP_PORT = 9092, 8080
STORE_PASSWORD, KEY_PASSWORD = "store-secret", "key-secret"


def run(*command, text="", directory=None):
    """Runs a command that must succeed and returns its output."""
    words = list(map(str, command))
    result = subprocess.run(words, input=text, cwd=directory, capture_output=True, text=True, timeout=3 * WAIT_SECONDS)
    equal(0, result.returncode, f"the exit code of {words}, which printed {result.stderr[-2000:]}")
    return result.stdout


@dataclasses.dataclass
class User:
    name: str
    password: str = dataclasses.field(default_factory=lambda: secrets.token_hex(12))

    @property
    def headers(self):
        return {"authorization": "Basic " + base64.b64encode(f"{self.name}:{self.password}".encode()).decode()}

    def sasl(self, mechanism):
        return {"sasl.mechanism": mechanism, "sasl.username": self.name, "sasl.password": self.password}


class InitializedNode(Node):
    """Runs the file that `security init` wrote for `host`."""

    log_filter = "info"

    def __init__(self, cluster, node_id, folder):
        super().__init__(cluster.directory / str(node_id), node_id, COMBINED)
        self.host, self.folder, self.settings = folder.name, folder, dict(cluster.settings)
        self.data_directory, self.log_directory = folder / "data", folder / "data/log"

    def command(self):
        settings = [f"--set={key}={value}" for key, value in self.settings.items()]
        serve = [harness.binary(), "serve", self.folder / "server.properties", *settings]
        return ["env", f"MILLSTREAM_LOG={self.log_filter}", *serve]

    def https(self, user=None):
        context = ssl.create_default_context(cafile=self.folder / "ca.pem")
        return Endpoint(self.host, HTTP_PORT, context, user.headers if user else {})

    def certificate(self, port):
        return ssl.get_server_certificate((self.host, port), timeout=WAIT_SECONDS)


class Secured:
    """A cluster from `security init`. Its ports are fixed, so each node has a loopback address of its own."""

    def __init__(self, cluster, size, log_filter="info"):
        network = f"127.{random.SystemRandom().randint(1, 254)}.{random.SystemRandom().randint(0, 255)}"
        self.directory = cluster.directory / "secure"
        self.hosts = [f"{network}.{number}" for number in range(1, size + 1)]
        self.bootstrap = ",".join(f"{host}:{KAFKA_PORT}" for host in self.hosts)
        self.initialize()
        self.admin = User("admin", (self.directory / "admin.password").read_text().strip())
        self.admin_file = self.directory / "admin.properties"
        self.nodes = [InitializedNode(cluster, n, self.directory / host) for n, host in enumerate(self.hosts, start=1)]
        cluster.nodes += self.nodes
        for node in self.nodes:
            node.log_filter = log_filter
        self.start()

    def initialize(self):
        run(harness.binary(), "security", "init", self.directory, *(f"--node={host}" for host in self.hosts))

    def add_broker(self, cluster):
        self.define_broker(cluster)
        self.start()

    def define_broker(self, cluster):
        self.hosts.append(f"{self.hosts[0].rsplit('.', 1)[0]}.{len(self.hosts) + 1}")
        self.initialize()
        self.nodes.append(InitializedNode(cluster, len(self.hosts), self.directory / self.hosts[-1]))
        cluster.nodes.append(self.nodes[-1])
        return self.nodes[-1]

    def start(self):
        """Starts the nodes that are down."""
        for node in self.nodes:
            if not node.is_up:
                node.launch()
        for node in self.nodes:
            node.wait_ready()
        for node in self.nodes:
            api = node.https(self.admin)
            until_equal(200, lambda: api.status("GET", "cluster"), f"the status of a request to {node}")
            until_equal(len(self.nodes), lambda: len(api.api("GET", "cluster")["brokers"]), "the number of brokers")

    def run(self, words, text="", file=None):
        """Runs a command, by default as the super user."""
        options = ["--bootstrap", self.bootstrap, "--command-config", file or self.admin_file]
        return run(harness.binary(), *options, *(words.split() if isinstance(words, str) else words), text=text)

    def add_user(self, name, *rights):
        user = User(name, self.run(f"user set {name}").strip())
        for words in rights:
            self.run(f"acl allow {name} {words}")
        return user

    def login_file(self, user):
        """Writes the super user's client properties again, with the login of `user`."""
        file = self.directory.parent / f"{user.name}.properties"
        text = self.admin_file.read_text().replace(self.admin.password, user.password)
        file.write_text(text.replace('username="admin"', f'username="{user.name}"'))
        return file

    def settle(self):
        """Waits until all nodes know the changes so far. They apply changes in order, so one more shows it."""
        marker = self.add_user("marker")
        for node in self.nodes:
            until_equal(200, lambda: node.https(marker).status("GET", "topics"), f"the status of a login at {node}")

    def client(self, user, mechanism="SCRAM-SHA-512"):
        tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(self.directory / "ca.pem")}
        return client_config(self.bootstrap, tls | user.sasl(mechanism))


def send(producer, topic, value, **options):
    """Returns the name of the error, or None."""
    reports = []
    try:
        producer.produce(topic, value, on_delivery=lambda error, _message: reports.append(error and error.name()), **options)
    except KafkaException as refused:
        # The call looks the topic up, and the broker's refusal can arrive before the record is queued.
        return refused.args[0].name()
    equal(0, producer.flush(WAIT_SECONDS), f"the number of records for {topic} without a report")
    return reports[0]


def produce(config, topic, value):
    return send(Producer(config), topic, value)


def consume(config, topic, count, group="reader", is_member=False):
    """Returns the first values, and the name of an error in place of a value. Only a member joins the group."""
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with contextlib.closing(Consumer(config | settings)) as consumer:
        if is_member:
            consumer.subscribe([topic])
        else:
            consumer.assign([TopicPartition(topic, 0, 0)])
        messages = consumer.consume(count, WAIT_SECONDS)
        return [it.error().name() if it.error() else it.value().decode() for it in messages]


def refusal(config, codes=(KafkaError._AUTHENTICATION,)):
    """Connects, waits until that fails with one of the codes, and returns the message."""
    errors = []
    producer = Producer(config | {"error_cb": errors.append})

    def poll():
        producer.poll(0.01)
        return errors

    until(poll, "the client is refused", lambda found: any(it.code() in codes for it in found))
    return next(it.str() for it in errors if it.code() in codes)


class Authority:
    """Issues certificates with openssl. The files of NAME are NAME.key and NAME.pem."""

    NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"

    def __init__(self, directory, new_key=NEW_KEY):
        self.directory = directory
        directory.mkdir()
        self.openssl(f"req -x509 {new_key} -days 365 -subj /CN={directory.name} -keyout ca.key -out ca.pem")

    def __getitem__(self, name):
        return str(self.directory / name)

    def openssl(self, words):
        return run("openssl", *words.split(), directory=self.directory)

    def issue(self, name, extensions="subjectAltName=IP:127.0.0.1", new_key=NEW_KEY, digest="sha256"):
        """Without extensions, the certificate has version 1."""
        self.openssl(f"req -new {new_key} -subj /O=Shop/CN={name} -keyout {name}.key -out {name}.csr")
        (self.directory / "extensions").write_text(extensions)
        option = "-extfile extensions" if extensions else ""
        self.openssl(f"x509 -req -in {name}.csr -CA ca.pem -CAkey ca.key -{digest} -out {name}.pem {option}")

    def pkcs12(self, name):
        self.openssl(f"pkcs12 -export -name {name} -in {name}.pem -inkey {name}.key -out {name}.p12 -passout pass:{STORE_PASSWORD}")
        return self[f"{name}.p12"]

    def client(self, name):
        return {"ssl.certificate.location": self[f"{name}.pem"], "ssl.key.location": self[f"{name}.key"]}

    def context(self, name=None):
        context = ssl.create_default_context(cafile=self["ca.pem"])
        if name:
            context.load_cert_chain(self[f"{name}.pem"], self[f"{name}.key"])
        return context
