"""Workers and commands beside older releases of Apache Kafka, and beside imitations of hosted services and of Redpanda.

pipeline_results.py runs the ten pipelines beside the same clusters.
"""

import contextlib
import json
import os
import subprocess
import types

from tests.cluster.steps.kafka_tools import PEER
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.steps.security import run
from tests.cluster.steps.version_relay import REDPANDA, VersionRelay
from tests.cluster.workers import (
    MODULE,
    Shop,
    apache_kafka,
    check_requests_across_workers,
    committed,
    freeze_past_session,
    start_workers,
)
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, WAIT_SECONDS, claim_port, until, until_equal
from tests.harness.identity_provider import CLIENT_ID, CLIENT_SECRET, Provider

OAUTH = "org.apache.kafka.common.security.oauthbearer"
NO_TOPIC_ID = b'"AAAAAAAAAAAAAAAAAAAAAA"'
# The rekey before the count needs a repartition topic.
COUNTING = """
topics:
  clicks: { partitions: 2 }
pipelines:
  NAME:
    from: clicks
    start: earliest
    steps:
      - key: value.user
      - aggregate: { window: { type: tumbling, size: 1000d }, emit: update, fields: { clicks: count() } }
    to: counts
"""


def hosted_policy(cluster, replication_factor):
    """Returns the broker settings, and the variables for the scripts that start Kafka."""
    libraries, classes = run(PEER / "fetch").strip(), cluster.directory / "policy"
    run("javac", "-proc:none", "-cp", f"{libraries}/*", "-d", classes, harness.TESTS / "cluster" / "java" / "HostedPolicy.java")
    settings = {f"{kind}.policy.class.name": "HostedPolicy" for kind in ("create.topic", "alter.config")}
    settings |= dict.fromkeys(("hosted.replication.factor", "default.replication.factor"), replication_factor)
    return settings, {"KAFKA_CLASSES": str(classes)}


def hosted_kafka(cluster, settings=None):
    policy, environment = hosted_policy(cluster, replication_factor=1)
    return apache_kafka(cluster, policy | (settings or {}), **environment)


def second_listener(name, protocol, port, advertised):
    """The settings for a Kafka whose clients have a listener of their own."""
    own = claim_port(2)
    return {
        "listeners": f"PLAINTEXT://127.0.0.1:{own},CONTROLLER://127.0.0.1:{own + 1},{name}://127.0.0.1:{port}",
        "advertised.listeners": f"PLAINTEXT://127.0.0.1:{own},{name}://{advertised}",
        "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,{name}:{protocol}",
        "controller.quorum.bootstrap.servers": f"127.0.0.1:{own + 1}",
    }


@contextlib.contextmanager
def redpanda_versions(cluster, start_kafka):
    port = claim_port()
    relay = VersionRelay(port, REDPANDA)
    with start_kafka(cluster, second_listener("RELAYED", "PLAINTEXT", port, relay.address)):
        yield types.SimpleNamespace(bootstrap=relay.address, relay=relay)


class Commands:
    def __init__(self, bootstrap, *options):
        self.start = [str(word) for word in (harness.binary(), "--bootstrap", bootstrap, *options)]

    def run(self, words, text=""):
        return run(*self.start, *words.split(), text=text)

    def failure(self, words):
        ended = subprocess.run([*self.start, *words.split()], capture_output=True, text=True, timeout=3 * WAIT_SECONDS)
        assert ended.returncode, f"`{words}` has succeeded"
        return ended.stderr


def check_commands(bootstrap):
    commands = Commands(bootstrap)
    # With ZooKeeper, the second round has to wait for the deletion of the first.
    for _ in range(2):
        commands.run("topic create letters --partitions 1")
        commands.run("topic produce letters", "a\nb\nc\n")
        equal("b\nc\n", commands.run("topic consume letters --offset=-2 --exit"), "the last records")
        commands.run("topic delete letters --yes")

    commands.run("topic create letters --partitions 1")
    commands.run("topic produce letters", "a\nb\nc\n")
    for expected in ("a\n", "b\n"):
        equal(expected, commands.run("topic consume letters --group readers --from-beginning --count 1"), "the next record")
    contains(commands.run("group list"), "readers")
    contains(commands.run("group describe readers"), "letters")
    commands.run("group delete readers --yes")

    commands.run("topic alter letters --set retention.ms=86400000")
    until(lambda: "86400000" in commands.run("config describe --topic letters"), "the topic has its retention")
    commands.run("topic add-partitions letters --total 2")
    for words in ("topic list", "topic describe letters", "cluster info", "cluster describe", "cluster moves"):
        commands.run(words)
    until(lambda: subprocess.run([*commands.start, "cluster", "health"], capture_output=True), "the cluster is healthy", is_success)
    return commands


def is_success(ended):
    return ended.returncode == 0


def check_replay(cluster, kafka, worker):
    """The worker's local state is from before the replay, and must not count again."""
    pipelines = Pipelines(cluster.directory, kafka.bootstrap, lambda: worker)
    pipelines.apply(COUNTING.replace("NAME", "counting"))

    def found():
        return [json.loads(result.value())["clicks"] for result in committed(kafka, "counts")]

    def click_and_expect(*counts):
        worker.api("POST", "topics/clicks/records", {"records": [{"value": {"user": "ada"}}]})
        until_equal(list(counts), found, "the counts")

    click_and_expect(1)
    click_and_expect(1, 2)
    pipelines.command("pipeline", "replay", "counting", "--yes")
    until(lambda: len(found()) == 4, "the replay has counted both clicks")
    click_and_expect(1, 2, 1, 2, 3)
    until_equal([], lambda: worker.api("GET", "cluster/health")["faults"], "the faults")
    return pipelines


def check_recreated_input(pipelines, kafka, worker):
    """Without topic ids, the new topic looks like the old one with further records. Each partition has five, and the tasks have read three."""
    commands = Commands(kafka.bootstrap)
    pipelines.command("pipeline", "pause", "counting")
    pipelines.wait("counting", "is paused", lambda status: status["state"] == "paused")

    commands.run("topic delete clicks --yes")
    until_equal(404, lambda: worker.request("GET", "topics/clicks")[0], "the status of the deleted topic")
    commands.run("topic create clicks --partitions 2")
    for partition in range(2):
        commands.run(f"topic produce clicks --partition {partition}", '{"user": "bob"}\n' * 5)

    def resume():
        pipelines.command("pipeline", "pause", "counting")
        return pipelines.attempt("pipeline", "resume", "counting")

    # On a slow machine, the task can take longer to stop than the command watches it.
    refusal = until(resume, "the resume fails", lambda ended: ended.returncode == 1)
    contains(refusal.stdout, "clicks was deleted and recreated")
    pipelines.command("pipeline", "replay", "counting", "--yes")
    until_equal(10, lambda: last_count(kafka, b"bob"), "the count")


def check_new_topic_ids(pipelines, kafka, worker):
    """An upgrade of the cluster gives the topics ids. The pipeline goes on from its state, and new topics differ from the old ones."""
    commands = Commands(kafka.bootstrap)
    pipelines.command("wasm", "bind", "rows", "--value-serde", "json-binary-serde")
    worker.stop()
    kafka.relay.offer_all_versions()
    worker.start()

    worker.api("POST", "topics/clicks/records", {"records": [{"value": {"user": "bob"}}]})
    until_equal(11, lambda: last_count(kafka, b"bob"), "the count")

    def entries_without_id():
        entries = {record.key(): record.value() for record in committed(kafka, "__millstream_deployments")}
        return [key for key, value in entries.items() if NO_TOPIC_ID in (value or b"")]

    until_equal([], entries_without_id, "the entries without a topic id")
    assert worker.api("GET", "topics/rows/plugins")["value_serde"]

    for topic in ("rows", "counting.aggregate-changelog"):
        commands.run(f"topic delete {topic} --yes")
        until_equal(404, lambda: worker.request("GET", f"topics/{topic}")[0], "the status of the deleted topic")
        commands.run(f"topic create {topic} --partitions 2 --config cleanup.policy=compact")
    pipelines.wait("counting", "names the cause", lambda status: "was deleted and created again" in str(status))
    until_equal(None, lambda: worker.api("GET", "topics/rows/plugins").get("value_serde"), "the serde of the new topic")


def last_count(kafka, user):
    counts = [json.loads(result.value())["clicks"] for result in committed(kafka, "counts") if result.key() == user]
    return counts[-1] if counts else None


def configs_of(worker, topic):
    return {entry["name"]: entry["value"] for entry in worker.api("GET", f"topics/{topic}/configs")["configs"]}


@scenario
def commands_work_with_redpandas_api_versions(cluster, _admin):
    node = cluster.add(1, COMBINED)
    relay = VersionRelay(node.port, REDPANDA)
    node.settings["advertised.listeners"] = f"PLAINTEXT://{relay.address}"
    cluster.start()

    commands = check_commands(relay.address)
    contains(commands.failure("cluster voters list"), "needs Kafka 3.3")
    contains(commands.failure("config describe --group readers"), "needs Kafka 4.0")


@java_scenario
def a_worker_keeps_within_a_hosted_services_limits_and_api_versions(cluster, _admin):
    with redpanda_versions(cluster, hosted_kafka) as kafka:
        # Any client can make Kafka create an internal topic with its defaults.
        Commands(kafka.bootstrap).run("topic create __millstream_tasks --partitions 1")
        [worker] = start_workers(cluster, kafka, 1)
        equal("compact", configs_of(worker, "__millstream_tasks")["cleanup.policy"], "the restored policy")

        pipelines = check_replay(cluster, kafka, worker)
        names = [topic["name"] for topic in worker.api("GET", "topics?prefix=counting")["topics"]]
        changelog, repartition = (configs_of(worker, next(name for name in names if kind in name)) for kind in ("changelog", "repartition"))
        equal(("compact", str(8 << 20)), (changelog["cleanup.policy"], changelog["max.message.bytes"]), "the changelog")
        equal(("-1", str(50 << 20)), (repartition["retention.ms"], repartition["segment.bytes"]), "the repartition topic")

        for name, setting in (("uncompacted", "cleanup.policy=compact"), ("expiring", "retention.ms=-1")):
            refusal = pipelines.command("apply", pipelines.save(COUNTING.replace("NAME", name)), code=1)
            contains(refusal, f"needs {setting}", "Your plan does not allow this")

        file = cluster.directory / "rows.csv"
        file.write_text("name\nada\n")
        contains(pipelines.command("topic", "load", "rows", file), "rows created", "default for segment.ms:")
        contains(pipelines.command("topic", "load", "expiring-rows", file, code=1), "refuses retention.ms=-1")
        equal(404, worker.request("GET", "topics/expiring-rows")[0], "the status of the refused topic")

        check_recreated_input(pipelines, kafka, worker)
        check_new_topic_ids(pipelines, kafka, worker)


@extended_scenario
def a_worker_takes_the_replication_factor_that_a_hosted_service_demands(cluster, _admin):
    settings, environment = hosted_policy(cluster, replication_factor=3)
    # The worker's first choice is the factor of the offsets topic.
    settings |= {"offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
    port, directory = claim_port(6), cluster.directory / "kafka"
    start = [PEER / "cluster", "start", str(port), directory, *(f"{key}={value}" for key, value in settings.items())]
    try:
        subprocess.run(start, check=True, env=os.environ | environment | {"KAFKA_OPTS": "-XX:TieredStopAtLevel=1"})
        kafka = types.SimpleNamespace(bootstrap=f"127.0.0.1:{port}")
        [worker] = start_workers(cluster, kafka, 1)
        equal(3, len(worker.api("GET", "topics/__millstream_deployments")["partitions"][0]["replicas"]), "the replicas")
        check_replay(cluster, kafka, worker)
    finally:
        run(PEER / "cluster", "kill", directory)


def check_beside(cluster, kafka):
    """Results are exact although a worker is frozen past its session, and wakes up with an open transaction."""
    commands = check_commands(kafka.bootstrap)
    first, second = start_workers(cluster, kafka)
    check_replay(cluster, kafka, first)
    commands.run(f"pipeline delete counting --yes --http {first.http}")
    commands.run("topic delete counts --yes")
    until_equal(404, lambda: first.request("GET", "topics/counts")[0], "the status of the deleted topic")

    # A busy machine may compile the module for longer than a deployment waits for it.
    first.api("POST", "modules", MODULE.read_bytes())
    until(lambda: second.api("GET", "modules")["modules"], "both workers have the module")
    shop = Shop(cluster, kafka)
    shop.expect_shared()
    check_requests_across_workers(first, second)
    freeze_past_session(shop, second)
    shop.expect_exact()
    until(lambda: first.api("GET", "stats/groups")["groups"], "the statistics have the groups")
    return commands


@extended_scenario
def kafka_2_8_with_zookeeper(cluster, _admin):
    with apache_kafka(cluster, KAFKA_VERSION="2.8.2") as kafka:
        commands = check_beside(cluster, kafka)
        for words in ("transaction list", "transaction describe count.task-0"):
            contains(commands.failure(words), "needs Kafka 3.0")
        contains(commands.run("cluster describe"), "broker 1 is the controller")


@extended_scenario
def kafka_3_3(cluster, _admin):
    with apache_kafka(cluster, KAFKA_VERSION="3.3.2") as kafka:
        contains(check_beside(cluster, kafka).run("transaction list"), "count.task-0")


@extended_scenario
def kafka_3_9_whose_topics_have_no_ids(cluster, _admin):
    """Its brokers offer the versions that name topics only by id."""
    settings = {"inter.broker.protocol.version": "2.7"}
    with apache_kafka(cluster, settings, KAFKA_VERSION="3.9.1", KAFKA_ZOOKEEPER="1") as kafka:
        check_beside(cluster, kafka)


def login_file(cluster, provider, secret=CLIENT_SECRET):
    path = cluster.directory / "client.properties"
    path.write_text(f"""
        security.protocol=SASL_PLAINTEXT
        sasl.mechanism=OAUTHBEARER
        sasl.login.callback.handler.class={OAUTH}.OAuthBearerLoginCallbackHandler
        sasl.oauthbearer.token.endpoint.url={provider.url}/token
        sasl.oauthbearer.header.urlencode=true
        sasl.jaas.config={OAUTH}.OAuthBearerLoginModule required clientId="{CLIENT_ID}" clientSecret="{secret}" scope="kafka";
    """)
    return path


def token_checks(provider):
    return {key: value for key, value in provider.settings().items() if key.startswith("sasl.")}


@scenario
def commands_log_in_with_client_credentials_and_renew_their_tokens(cluster, _admin):
    provider, node, address = Provider(cluster.directory), cluster.add(1, COMBINED), f"127.0.0.1:{claim_port()}"
    node.settings["listeners"] += f",SASL_PLAINTEXT://{address}"
    node.settings |= token_checks(provider) | {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "OAUTHBEARER",
    }
    cluster.start()

    refusal = Commands(address, "--command-config", login_file(cluster, provider, "wrong-secret")).failure("topic list")
    contains(refusal, "invalid_client")
    assert "wrong-secret" not in refusal, "the error has the secret"
    commands = Commands(address, "--command-config", login_file(cluster, provider))
    commands.run("topic create letters --partitions 1")
    equal(1, len(provider.access_tokens), "the number of tokens for one command")

    provider.token_seconds = 5
    reading = [*commands.start, "topic", "consume", "letters", "--from-beginning", "--count", "1"]
    with subprocess.Popen(reading, stdout=subprocess.PIPE, text=True, preexec_fn=harness._die_with_parent) as reader:
        try:
            until(lambda: len(provider.access_tokens) > 3, "the reader has renewed its token twice")
            Commands(node.bootstrap).run("topic produce letters", "late\n")
            equal("late\n", reader.communicate(timeout=WAIT_SECONDS)[0], "the record")
        finally:
            reader.kill()

    provider.url = provider.url.replace("localhost", "127.0.0.1")
    contains(commands.failure("topic list"), "cannot log in")


@extended_scenario
def a_worker_logs_in_to_kafka_with_client_credentials(cluster, _admin):
    provider, port = Provider(cluster.directory), claim_port()
    provider.token_seconds, prefix = 10, "listener.name.tokens.oauthbearer"
    settings = second_listener("TOKENS", "SASL_PLAINTEXT", port, f"127.0.0.1:{port}") | token_checks(provider) | {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        f"{prefix}.connections.max.reauth.ms": 60_000,
        f"{prefix}.sasl.server.callback.handler.class": f"{OAUTH}.OAuthBearerValidatorCallbackHandler",
        f"{prefix}.sasl.jaas.config": f"{OAUTH}.OAuthBearerLoginModule required;",
    }  # fmt: skip
    options = f"-XX:TieredStopAtLevel=1 -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={provider.url}/keys"

    with apache_kafka(cluster, settings, KAFKA_OPTS=options):
        worker, file = cluster.add_worker(f"127.0.0.1:{port}"), login_file(cluster, provider)
        command = worker.command()
        worker.command = lambda: [*command, "--command-config", file]
        worker.start()
        until(lambda: len(provider.access_tokens) > 3, "the first token has expired")

        plaintext = settings["advertised.listeners"].split(",")[0].removeprefix("PLAINTEXT://")
        check_replay(cluster, types.SimpleNamespace(bootstrap=plaintext), worker)
        contains(Commands(worker.bootstrap, "--command-config", file).run(f"pipeline list --http {worker.http}"), "counting")
        equal([], [secret for secret in (CLIENT_SECRET, *provider.access_tokens) if secret in worker.log()], "the logged secrets")
        assert "cannot log in" not in worker.log(), "a login has failed"
