"""Apache Kafka's own frameworks write each record exactly once while they and the brokers are killed."""

import collections
import concurrent.futures
import contextlib
import random
import threading

from confluent_kafka import Producer

from tests.cluster.steps.java import Program
from tests.cluster.steps.load import RECORDS_PER_SECOND, client_config
from tests.cluster.steps.scenario import equal, extended_scenario
from tests.cluster.steps.topic import all_topics
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, claim_port, until
from tests.harness.http_api import Endpoint

SETTINGS = {"default.replication.factor": 3, "min.insync.replicas": 2, "transaction.state.log.num.partitions": 3}
PARTITIONS = 3
WORDS = [f"word-{number}" for number in range(50)]
# More than the markers of a killed program's transaction can account for.
PROGRESS_OFFSETS = 100
# A restarted program can wait for its predecessor's session and for its transaction.
PROGRESS_SECONDS_MAX = 180
TRANSACTION_TIMEOUT_MS = 20_000
COPIED_BATCHES_PER_KILL, RECORDS_PER_BATCH = 20, 100
# These only make a Connect worker start and restart sooner.
QUICK_WORKER = {
    "offset.storage.partitions": PARTITIONS,
    "plugin.discovery": "service_load",
    "scheduled.rebalance.max.delay.ms": 0,
    "producer.transaction.timeout.ms": TRANSACTION_TIMEOUT_MS,
}


def partitions(topic):
    return range(len(topic.partitions()))


def stable_records(topic):
    return [record for partition in partitions(topic) for record in topic.read_stable(partition)]


def count_aborted(topic):
    return sum(is_aborted for _, _, is_aborted in stable_records(topic))


def wait_for_progress(program, output):
    """Waits until the program has committed records that it had not yet written."""
    goal = sum(output.offset(partition=it) for it in partitions(output)) + PROGRESS_OFFSETS
    until(
        lambda: program.has_finished() or sum(map(output.last_stable_offset, partitions(output))) > goal,
        f"{program.name} makes progress",
        seconds=PROGRESS_SECONDS_MAX,
    )


def kill_in_transaction(program, output):
    until(
        lambda: program.has_finished() or any(map(output.has_open_transaction, partitions(output))),
        f"{program.name} has an open transaction",
    )
    program.kill()


def restart_broker(node, cluster):
    node.start().wait_caught_up()
    for each in all_topics(cluster):
        each.wait_in_sync()


def kill_in_turn(cluster, program, output):
    """Kills each broker under the running program, and the program after each of them."""

    def restart_program():
        kill_in_transaction(program, output)
        program.start()
        wait_for_progress(program, output)

    wait_for_progress(program, output)
    for node in cluster.brokers:
        node.kill()
        wait_for_progress(program, output)
        restart_program()
        restart_broker(node, cluster)
    # A transaction can end just before the kill.
    while not count_aborted(output):
        restart_program()


@contextlib.contextmanager
def feeding(topic):
    """Writes random words. Their keys differ from the values, so a count needs the re-key."""
    producer, stops = Producer(client_config(topic.cluster.bootstrap, {"enable.idempotence": True})), threading.Event()

    def feed():
        dice = random.Random(1)
        while not stops.wait(1 / RECORDS_PER_SECOND):
            producer.produce(topic.name, dice.choice(WORDS), str(dice.random()))
            producer.poll(0)
        equal(0, producer.flush(WAIT_SECONDS), "undelivered records")

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        fed = pool.submit(feed)
        try:
            yield
        finally:
            stops.set()
        fed.result()


@extended_scenario
def kafka_streams_counts_exactly_behind_a_rekey(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    words, counts = (admin.create(name, partitions=PARTITIONS) for name in ("words", "counts"))
    arguments = [cluster.bootstrap, words.name, counts.name, cluster.directory / "state"]
    with Program(cluster.directory, "WordCount", *arguments) as application:
        with feeding(words):
            application.start()
            kill_in_turn(cluster, application, counts)
        expected = collections.Counter(word for partition in partitions(words) for word in words.read(partition))
        results = until(
            lambda: [(word, int(count)) for word, count, is_aborted in stable_records(counts) if not is_aborted],
            f"there are {expected.total()} results",
            lambda found: application.has_finished() or len(found) >= expected.total(),
            PROGRESS_SECONDS_MAX,
        )
        for word in WORDS:
            found = [count for key, count in results if key == word]
            equal(list(range(1, expected[word] + 1)), found, f"the running count of {word}")
    print(f"{len(results)} results are committed and {count_aborted(counts)} are aborted")


@extended_scenario
def transactional_message_copier_copies_each_record_once(cluster, admin):
    nodes = cluster.form(combined=3, settings=SETTINGS)
    source, copies = admin.create("source", [1, 2, 3]), admin.create("copies", [2, 3, 1])
    arguments = [
        "--broker-list", cluster.bootstrap, "--input-topic", source.name, "--input-partition", 0,
        "--output-topic", copies.name, "--consumer-group", "copier", "--transactional-id", "copier",
        "--transaction-size", 5, "--transaction-timeout", TRANSACTION_TIMEOUT_MS, "--enable-random-aborts",
    ]  # fmt: skip
    with Program(cluster.directory, "org.apache.kafka.tools.TransactionalMessageCopier", *arguments) as copier:
        for node in nodes:
            # The copier exits when it reaches the end that it saw at its start.
            for batch in range(COPIED_BATCHES_PER_KILL):
                values = (f"{node.id}-{batch}-{number}".encode() for number in range(RECORDS_PER_BATCH))
                source.append(wire.batch_of([(None, value) for value in values]))
            copier.start()
            wait_for_progress(copier, copies)
            node.kill()
            wait_for_progress(copier, copies)
            kill_in_transaction(copier, copies)
            restart_broker(node, cluster)
        copier.start()
        until(copier.has_finished, "the copier has finished", seconds=PROGRESS_SECONDS_MAX)
        copies.expect_committed(source.read())
    assert count_aborted(copies), "the copier aborted no record"


def put(port, path, body):
    return Endpoint("127.0.0.1", port).request("PUT", path, body)


@extended_scenario
def connect_source_writes_each_record_once(cluster, admin):
    cluster.form(combined=3, settings=SETTINGS)
    numbers, port, config = admin.create("numbers"), claim_port(), cluster.directory / "worker.properties"
    settings = {
        "bootstrap.servers": cluster.bootstrap,
        "group.id": "connect",
        "listeners": f"http://127.0.0.1:{port}",
        "exactly.once.source.support": "enabled",
        **{f"{kind}.converter": "org.apache.kafka.connect.storage.StringConverter" for kind in ("key", "value")},
        **{f"{kind}.storage.topic": f"connect-{kind}" for kind in ("config", "offset", "status")},
        **QUICK_WORKER,
    }
    config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    connector = {"connector.class": "NumberSource", "topic": numbers.name, "exactly.once.support": "required"}
    connector |= {"transaction.boundary": "interval", "transaction.boundary.interval.ms": "300"}
    with Program(cluster.directory, "org.apache.kafka.connect.cli.ConnectDistributed", config) as worker:
        worker.start()
        until(
            lambda: put(port, "/connectors/numbers/config", connector),
            "the worker has taken the connector",
            lambda response: response[0] in (200, 201),
            PROGRESS_SECONDS_MAX,
        )
        kill_in_turn(cluster, worker, numbers)
    found = list(map(int, numbers.read_committed()))
    assert len(found) > PROGRESS_OFFSETS, f"only {len(found)} records are committed"
    equal([], [(expected, it) for expected, it in enumerate(found) if expected != it], "misplaced numbers")
    print(f"{len(found)} records are committed and {count_aborted(numbers)} are aborted")
