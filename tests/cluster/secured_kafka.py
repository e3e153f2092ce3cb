"""Workers beside a secured Apache Kafka, and a Kafka broker in a secured cluster."""

from confluent_kafka import Producer

from tests.cluster.beside_kafka import KafkaNode
from tests.cluster.security import INSTANCE, READS, expect_stream_to_end, new_authority, values
from tests.cluster.steps import kafka_tools
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import contains, equal, extended_scenario
from tests.cluster.steps.security import KAFKA_PORT, STORE_PASSWORD, Secured, User, consume, produce, refusal, run, send
from tests.cluster.workers import apache_kafka
from tests.harness import server as harness
from tests.harness.cluster import BROKER, until, until_equal
from tests.harness.http_api import Endpoint

AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
DOUBLING = {"from": "orders", "steps": [{"map": "value * 2"}], "to": "team.doubled"}


class SecuredKafka:
    """Kafka with SASL_SSL and ACLs. Its plaintext listener is a super user's."""

    def __init__(self, cluster):
        self.cluster, self.authority, self.port = cluster, new_authority(cluster), harness.claim_port(2)
        self.address, self.store = f"127.0.0.1:{harness.claim_port()}", self.authority.pkcs12("node")

    def running(self):
        listeners = f"PLAINTEXT://127.0.0.1:{self.port},SASL_SSL://{self.address}"
        settings = {
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{self.port + 1}",
            "advertised.listeners": listeners,
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{self.port + 1}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": SCRAM_MODULE,
            "ssl.keystore.type": "PKCS12",
            "ssl.keystore.location": self.store,
            "ssl.keystore.password": STORE_PASSWORD,
            "authorizer.class.name": AUTHORIZER,
            "super.users": "User:ANONYMOUS;User:worker",
            "auto.create.topics.enable": "true",
        }
        return apache_kafka(self.cluster, settings)

    def run(self, words, text=""):
        return run(harness.binary(), "-b", f"127.0.0.1:{self.port}", *words.split(), text=text)

    def add_user(self, name, *rights):
        user = User(name, self.run(f"user set {name}").strip())
        for words in rights:
            self.run(f"acl allow {name} {words}")
        return user

    def login(self, user):
        return {"security.protocol": "SASL_SSL", "ssl.ca.location": self.authority["ca.pem"], **user.sasl("SCRAM-SHA-512")}

    def start_worker(self, user):
        """Returns a function that gives the worker's API as a user sees it."""
        file, worker = self.cluster.directory / "worker.properties", self.cluster.add_worker(self.address)
        file.write_text("".join(f"{key}={value}\n" for key, value in self.login(user).items()))
        tls = {"keystore.location": self.store, "keystore.password": STORE_PASSWORD, "truststore.location": self.authority["ca.pem"]}
        worker.settings |= {f"listener.name.http.ssl.{key}": value for key, value in tls.items()} | {
            "millstream.http.listeners": f"https://127.0.0.1:{worker.http_port}",
            "millstream.http.authentication": "required",
            "super.users": "User:worker",
        }
        command = worker.command()
        worker.command = lambda: [*command, "--command-config", file]
        worker.launch()

        def api(caller=None):
            return Endpoint("127.0.0.1", worker.http_port, self.authority.context(), caller.headers if caller else {})

        until_equal(200, lambda: api().status("GET", "/health/ready"), f"the readiness of {worker}")
        return api


@extended_scenario
def workers_do_for_a_caller_only_what_kafka_allows_that_caller(cluster, _admin):
    kafka = SecuredKafka(cluster)
    with kafka.running():
        own, stranger = kafka.add_user("worker"), kafka.add_user("stranger", "--operation Write --topic new")
        team = kafka.add_user("team", READS, "--operation All --topic team.*")
        for topic in ("orders", "salaries"):
            kafka.run(f"topic create {topic} --partitions 1")
        kafka.run("topic produce orders", '"first"\n')
        first, second = kafka.start_worker(own), kafka.start_worker(own)
        for caller in (None, User("team"), User("nobody")):
            equal(401, first(caller).status("GET", "topics"), f"the status for {caller}")
        equal(['"first"'], values(first(team), "orders"), "the records")
        for caller, topics in [(team, ["orders"]), (stranger, [])]:
            for path, field in [("topics", "topics"), ("stats/topics", "topics")]:
                equal(topics, [it["name"] for it in first(caller).api("GET", path)[field]], f"the {path} of {caller.name}")
            equal(topics, first(caller).api("GET", "/topics"), f"the REST Proxy's topics of {caller.name}")
        for path in ("topics/orders/records", "topics/orders/export", "topics/__millstream_deployments/records", "cluster/status"):
            equal(403, first(stranger).status("GET", path), f"the status of {path}")
        equal(403, first(team).status("POST", "topics", {"name": "other"}), "the status of a new topic")
        first(stranger).status("POST", "/topics/new", {"records": [{"value": 1}]}, {"content-type": "application/vnd.kafka.json.v2+json"})
        assert "new" not in kafka.run("topic list").split(), "a write has created a topic without the right"
        equal(501, first().status("POST", "login", {"username": "team", "password": team.password}), "the status of a session")

        def faults():
            return [it["code"] for it in first(own).api("GET", "cluster/health")["faults"]]

        until_equal([], faults, "the faults")
        kafka.run("acl allow stranger --operation Write --topic *")
        until_equal(["unenforced_acls"], faults, "the faults while a user can write to the workers' topics")
        kafka.run("acl remove stranger --operation Write --topic *")
        until_equal([], faults, "the faults")

        instance = "/consumers/billing/instances/clerk"
        until_equal(2, lambda: len(second(team).api("GET", "cluster")["workers"]), "the number of workers")
        first(team).api("POST", "/consumers/billing", INSTANCE)
        second(team).api("POST", f"{instance}/subscription", {"topics": ["orders"]})
        read = until(lambda: second(team).api("GET", f"{instance}/records?timeout=20000"), "a record is read")
        equal(['"first"'], [it["value"] for it in read], "the records through the other worker")

        equal(403, first(team).status("PUT", "pipelines/team", DOUBLING | {"from": "salaries"}), "the status without Read")
        first(team).api("PUT", "pipelines/team", DOUBLING)
        kafka.run("topic produce orders", "21\n")
        config = client_config(kafka.address, kafka.login(team))
        equal(["42"], consume(config, "team.doubled", 1, "billing"), "the pipeline's output")
        expect_stream_to_end(second(team), lambda: kafka.run(f"acl remove team {READS}"), 403)
        until(lambda: first(team).api("GET", "pipelines/team/status")["state"], "the pipeline waits", "backing_off".__eq__)
        kafka.run(f"acl allow team {READS}")
        until_equal(200, lambda: second(team).status("GET", "topics/orders/records"), "the status with the right")
        expect_stream_to_end(second(team), lambda: kafka.run("user set team"), 401)
        equal([], [it.name for it in (own, team) for node in cluster.nodes if it.password in node.log()], "the logged passwords")


@extended_scenario
def a_kafka_broker_joins_a_secured_cluster(cluster, _admin):
    secured = Secured(cluster, 1)
    [ours] = secured.nodes
    host = ours.host.removesuffix("1") + "2"
    secured.hosts.append(host)
    secured.initialize()
    lines = (secured.directory / host / "server.properties").read_text().splitlines()
    settings = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
    kafka = KafkaNode(cluster.directory / "kafka", 2, BROKER)
    cluster.nodes.append(kafka)
    kafka.settings = {key: value for key, value in settings.items() if not key.startswith("millstream.")}
    kafka.settings |= {f"listener.name.clients.{it}.sasl.jaas.config": SCRAM_MODULE for it in ("scram-sha-256", "scram-sha-512")}
    kafka.write_config()
    kafka_tools.run("storage", "format", "--cluster-id", settings["millstream.cluster.id"], "--config", kafka.config_file)
    ada = secured.add_user("ada", "--producer --topic orders", "--consumer --topic orders --group reader")
    kafka.start()

    api, config = ours.https(secured.admin), secured.client(ada) | {"bootstrap.servers": f"{host}:{KAFKA_PORT}"}
    secured.run("topic create salaries --partitions 1")
    secured.run("topic create orders --partitions 2 --replicas 2")
    until_equal([(1, 2), (2, 2)], lambda: leaders_and_copies(api), "the leaders and the replicas in sync")
    # With acks=all, each record has passed from its leader to the other kind of broker.
    producer = Producer(config)
    equal([None, None], [send(producer, "orders", f"to {it}", partition=it) for it in (0, 1)], "the errors")
    equal("TOPIC_AUTHORIZATION_FAILED", produce(config, "salaries", "denied"), "the error that Kafka gives with our ACLs")
    contains(refusal(config | User("ada").sasl("SCRAM-SHA-512")), host)
    kafka.stop()
    until_equal(["to 0", "to 1"], lambda: sorted(values(api, "orders")), "the records on our broker")


def leaders_and_copies(api):
    return sorted((it["leader"], len(it["isr"])) for it in api.api("GET", "topics/orders")["partitions"])
