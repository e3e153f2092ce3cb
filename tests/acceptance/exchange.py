#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Imports data directories from Apache Kafka 4.4.0 and exports them back.

    exchange.py [--only CASE,...] [--keep]

Kafka writes keys, headers, four codecs, a compacted topic, transactions, group offsets and configurations. It is
stopped and its directory is imported. Java and librdkafka clients must then read the same partitions, offsets,
timestamps, keys, values, headers, committed offsets and configurations from Millstream. After an export, Kafka must
serve both the imported and the new data. Producers continue with their sequence numbers. A directory that cannot be
imported is rejected and nothing is changed.

In both directions the directory has committed, aborted and open transactions of both protocols, with offsets. The other
side must hide the same records, let the producers commit what is open, and abort what times out.
"""

import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import traceback

from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_INVALID,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient

from tests.acceptance import acknowledged, compacted
from tests.cluster.steps.errors import Refused
from tests.cluster.steps.producers import both_clients
from tests.harness import server as harness

TESTS = pathlib.Path(__file__).resolve().parent.parent
PEERS = TESTS / "peers" / "kafka"
SECONDS_MAX = 300
CODECS = ["gzip", "snappy", "lz4", "zstd"]
# Copies of a directory are compared until the last case, so its open transactions must last as long.
OPEN_TIMEOUT_MS = 3_600_000
# Long enough for a server to stop first.
ABANDONED_TIMEOUT_MS = 40_000
SETTINGS = {**compacted.SETTINGS, "transaction.state.log.num.partitions": "4", "transaction.max.timeout.ms": OPEN_TIMEOUT_MS}
GROUPS = "readers,modern,exactly-java,exactly-librdkafka"
TOPICS = {
    "plain": (3, {"retention.ms": "-1", "max.message.bytes": "2000000"}),
    "keyed": (2, {"retention.ms": "-1", "compression.type": "producer", "min.insync.replicas": "1"}),
    "rolled": (1, {"retention.ms": "-1", "segment.bytes": str(1 << 20)}),
    "stamped": (1, {"message.timestamp.type": "LogAppendTime"}),
    "compacted": (1, compacted.COMPACTED),
    "transacted": (1, {}),
}
# Its abort markers come at any time, so it is not among the topics that are compared.
ABANDONED = "abandoned"
UNFINISHED = "log.unfinished"


def check(expected, actual, what):
    if expected != actual:
        expected, actual = repr(expected)[:2000], repr(actual)[:2000]
        raise AssertionError(f"{what}: expected {expected}, got {actual}")


def same(expected, actual, what):
    """Two lists of lines; says where they part."""
    for number, (one, other) in enumerate(zip(expected, actual)):
        check(one, other, f"{what}, line {number}")
    check(len(expected), len(actual), f"{what}: lines")


# What is written.


def settings(server, **more):
    base = {"bootstrap.servers": server.bootstrap, "logger": acknowledged.quiet_logger()}
    return {**base, **{key.replace("_", "."): value for key, value in more.items()}}


def send(producer, topic, rows):
    """Rows of (partition, key, value, time, headers)."""
    errors = []
    for partition, key, value, time_ms, headers in rows:
        extra = {"timestamp": time_ms} if time_ms else {}
        producer.produce(topic, value, key, partition=partition, headers=headers, **extra,
                         on_delivery=lambda error, _: errors.append(str(error)) if error else None)
    check(0, producer.flush(60), "some records were not sent")
    check([], errors, "errors of delivery")


def fill(server):
    """Everything but transactions. Returns an idempotent producer that is to go on later."""
    for topic, (partitions, configs) in TOPICS.items():
        acknowledged.create_topic(server.bootstrap, topic, partitions, configs)
    start = 1_700_000_000_000
    alive = Producer(settings(server, enable_idempotence=True, reconnect_backoff_max_ms=200))
    send(alive, "plain", [
        (number % 3, None if number % 5 else b"", f"value {number} \u00fc\U0001f30a".encode(), start + 7 * number,
         [("a", b"1"), ("\u00fc", None), ("a", b"\xff")] if number % 4 == 0 else None)
        for number in range(300)
    ])
    for codec in CODECS:
        producer = Producer(settings(server, compression_type=codec, linger_ms=50))
        send(producer, "keyed", [
            (number % 2, f"k{number % 9}", None if number % 11 == 3 else f"{codec} {'x' * number}", start + number, None)
            for number in range(200)
        ])
    producer = Producer(settings(server, enable_idempotence=True))
    send(producer, "rolled", [(0, str(number), os.urandom(25_000).hex(), start + number, None) for number in range(100)])
    admin = AdminClient(settings(server))
    for deleted in admin.delete_records([TopicPartition("rolled", 0, 7)]).values():
        deleted.result(60)
    send(producer, "stamped", [(0, None, b"by the log", start, None)] * 20)
    hour = compacted.HOUR_MS
    compacted.send(server, "compacted", [
        (f"k{number % 5}".encode(), f"version {number}".encode(), start + 2 * hour * (number // 20))
        for number in range(60)
    ] + [(b"k1", None, start + 6 * hour), (b"last", b"v", start + 8 * hour)])
    compacted.clean(server, "compacted")
    commit(server, "readers", [TopicPartition("plain", 1, 17, metadata='a "note"'), TopicPartition("keyed", 0, 3)])
    commit(server, "modern", [TopicPartition("plain", 2, 5)], group_protocol="consumer")
    if server.name == "kafka":
        only_kafka_knows(server)
    return alive


def commit(server, group, offsets, **more):
    """As a member of the group."""
    consumer = Consumer(settings(server, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **more))
    try:
        consumer.subscribe(sorted({offset.topic for offset in offsets}))
        check(True, bool(consumer.consume(10, timeout=60)), "records were read")
        consumer.commit(offsets=offsets, asynchronous=False)
    finally:
        consumer.close()


class Transactions:
    """Transactions of Java (V2) and librdkafka (the older protocol). Each producer has a group of its name."""

    def __init__(self, server):
        """The producers take turns to commit and abort, interleaved. Each leaves its last transaction open."""
        acknowledged.create_topic(server.bootstrap, ABANDONED, 1)
        self.producers = both_clients(server.directory, server.bootstrap, "exactly", OPEN_TIMEOUT_MS)
        self.abandoning = both_clients(server.directory, server.bootstrap, "abandoning", ABANDONED_TIMEOUT_MS)
        self.committed, self.offsets, self.open = [], {}, {}
        for number in range(6):
            self.begin(number)
            for turn, producer in enumerate(self.producers, number):
                self.end(producer, number, commits=turn % 2 == 0)
        # A producer can begin only after the markers of its last transaction, so the log is now at rest.
        self.begin(6)
        self.check_committed(server)

    def begin(self, number):
        for producer in self.producers:
            self.open[producer] = [f"{producer.name} {number} {row}" for row in range(3)]
            producer.begin()
            for value in self.open[producer]:
                producer.write("transacted", value)
            producer.send_offset(producer.name, "plain", number)

    def end(self, producer, number, commits):
        producer.end(commits)
        if commits:
            self.committed += self.open[producer]
            self.offsets[producer.name] = number

    def check_committed(self, server):
        check(self.committed, committed_values(server, "transacted"), "committed records")
        check(self.offsets, {name: offset_of(server, name, "read_uncommitted") for name in self.offsets}, "offsets")

    def abandon_and_stop(self, server):
        """Opens transactions whose producers never return, and stops the server before they time out."""
        for producer in self.abandoning:
            producer.begin()
            producer.write(ABANDONED, producer.name)
            producer.send_offset(producer.name, "plain", 1)
            producer.close()
        send(Producer(settings(server)), ABANDONED, [(0, None, b"behind them", None, None)])
        server.stop()
        _, out, _ = run("dump", *(server.log_directory / f"{ABANDONED}-0").glob("*.log"))
        check(["false"] * 3, re.findall(r"isControl: (\w+)", out), "markers at the stop")

    def finish(self, server):
        """On the other side, at the same address."""
        self.check_committed(server)
        for producer in self.producers:
            # The same producer state must go on, in a partition that is already part of the transaction.
            producer.write("transacted", f"{producer.name} goes on")
        for producer in self.producers:
            self.end(producer, 6, commits=True)
        self.committed += [f"{producer.name} goes on" for producer in self.producers]
        for producer in self.producers:
            producer.begin()
            producer.write("transacted", f"{producer.name} again")
            producer.end(commits=True)
            producer.close()
            self.committed.append(f"{producer.name} again")
        harness.wait_for(lambda: len(committed_values(server, "transacted")) >= len(self.committed), "the last markers")
        self.check_committed(server)
        harness.wait_for(lambda: committed_values(server, ABANDONED), "the abandoned transactions end", SECONDS_MAX)
        check(["behind them"], committed_values(server, ABANDONED), "records after the timeout")
        for producer in self.abandoning:
            check(OFFSET_INVALID, offset_of(server, producer.name, "read_committed"), "an offset after the timeout")


def committed_values(server, topic):
    return [value.decode() for _, _, value, *_ in compacted.read(server, topic)]


def offset_of(server, group, isolation):
    """The group's offset in plain-0. With read_committed, librdkafka waits until no transaction holds one."""
    with contextlib.closing(Consumer(settings(server, group_id=group, isolation_level=isolation))) as consumer:
        return consumer.committed([TopicPartition("plain", 0)], 60)[0].offset


def only_kafka_knows(server):
    """What our node has nothing for; it must keep it and say so."""
    for arguments in [
        ["--entity-type", "users", "--entity-name", "alice", "--add-config", "producer_byte_rate=1000000"],
        ["--entity-type", "users", "--entity-name", "alice", "--add-config",
         "SCRAM-SHA-256=[iterations=4096,password=secret]"],
        ["--entity-type", "client-metrics", "--entity-name", "metrics", "--add-config", "interval.ms=5000"],
        ["--entity-type", "brokers", "--entity-default", "--add-config", "log.retention.ms=172800000"],
    ]:
        tool("configs", "--bootstrap-server", server.bootstrap, "--alter", *arguments)


def tool(*arguments):
    ended = subprocess.run([PEERS / "tool", *arguments], capture_output=True, text=True, timeout=SECONDS_MAX)
    check(0, ended.returncode, f"{arguments}: {ended.stdout[-500:]}{ended.stderr[-500:]}")
    return ended.stdout


# What is served.


def java(server):
    """All that Java's clients see, a fact a line."""
    classes = f"{TESTS / '.cache' / 'java'}:{libraries()}/*"
    command = ["java", "-Xmx256M", "-XX:+UseSerialGC", f"-Dlog4j2.configurationFile={TESTS}/clients/java/log4j2.xml",
               "-Dstdout.encoding=UTF-8", "-cp", classes, "Contents", server.bootstrap, GROUPS, ",".join(TOPICS)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS_MAX)
    check(0, ended.returncode, f"Contents: {ended.stderr[-2000:]}\n{server.log_tail()}")
    return ended.stdout.splitlines()


def libraries():
    return subprocess.run([PEERS / "fetch"], capture_output=True, text=True, check=True).stdout.strip()


def librdkafka(server, isolation="read_uncommitted", topics=TOPICS):
    """Records and committed offsets as librdkafka sees them."""
    consumer = Consumer(settings(server, group_id="looks", enable_auto_commit=False, enable_partition_eof=True,
                                 isolation_level=isolation, check_crcs=True, auto_offset_reset="error"))
    wanted = [TopicPartition(topic, partition, OFFSET_BEGINNING)
              for topic in topics for partition in range(TOPICS[topic][0])]
    found, at_end = [], set()
    deadline = time.monotonic() + SECONDS_MAX
    try:
        consumer.assign(wanted)
        while len(at_end) < len(wanted):
            check(True, time.monotonic() < deadline, f"read to the end; {len(found)} records so far")
            for message in consumer.consume(10_000, 0.5):
                error = message.error()
                if error is None:
                    found.append((message.topic(), message.partition(), message.offset(), message.timestamp(),
                                  message.leader_epoch(), message.key(), message.value(), message.headers()))
                elif error.code() == KafkaError._PARTITION_EOF:
                    at_end.add((message.topic(), message.partition()))
                else:
                    raise KafkaException(error)
        ends = [(it.topic, it.partition, *consumer.get_watermark_offsets(it, 60)) for it in wanted]
    finally:
        consumer.close()
    offsets = []
    for group in GROUPS.split(","):
        # With read_committed, it would wait for the open transactions.
        reader = Consumer(settings(server, group_id=group, isolation_level="read_uncommitted"))
        try:
            asked = [TopicPartition(topic, partition) for topic in TOPICS for partition in range(TOPICS[topic][0])]
            for one in reader.committed(asked, 60):
                offsets.append((group, one.topic, one.partition, one.offset, one.metadata))
        finally:
            reader.close()
    return sorted(found, key=lambda row: row[:3]) + ends + offsets


class Facts:
    """What a server serves, by both clients."""

    def __init__(self, server):
        self.java = java(server)
        self.librdkafka = librdkafka(server)
        self.committed = librdkafka(server, "read_committed", ["transacted"])

    def compare(self, server, what):
        same(self.java, java(server), f"{what}, Java")
        same(self.librdkafka, librdkafka(server), f"{what}, librdkafka")
        same(self.committed, librdkafka(server, "read_committed", ["transacted"]), f"{what}, read_committed")

    def check_worth(self):
        """Nothing in it is missing without which a comparison would say little."""
        count = {kind: sum(line.startswith(f"{kind}\t") for line in self.java) for kind in ("record", "offset", "config")}
        check(True, count["record"] > 1200 and count["offset"] >= 4 and count["config"] >= 8, f"facts: {count}")
        cleaned = [line for line in self.java if line.startswith("record\tcompacted\t")]
        check(True, len(cleaned) < 50, f"records of the cleaned topic: {len(cleaned)}")
        check(True, any("\trolled\t0\t7\t" in line for line in self.java if line.startswith("partition")), "the start")


def append(server, count=10):
    """A new idempotent producer writes on top, and a consumer reads it. Returns the rows that are read."""
    producer = Producer(settings(server, enable_idempotence=True))
    for topic, (partitions, _) in TOPICS.items():
        send(producer, topic, [(number % partitions, f"new{number}", f"by {server.name} {number}", None, None)
                               for number in range(count)])
    rows = [row for row in librdkafka(server) if len(row) == 8]
    new = [row for row in rows if row[6] is not None and row[6].startswith(f"by {server.name} ".encode())]
    check(count * len(TOPICS), len(new), "records written on top")


def producers(log_directory, folder):
    """(producer id, first sequence) of each batch with a producer, in order."""
    logs = sorted((log_directory / folder).glob("*.log"))
    _, out, _ = run("dump", *logs)
    found = re.findall(r"baseSequence: (-?\d+) .*?producerId: (-?\d+)", out)
    return [(int(producer), int(sequence)) for sequence, producer in found if int(producer) >= 0]


# Directories.


def run(*arguments):
    command = [str(harness.binary()), "log", *map(str, arguments)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS_MAX)
    return ended.returncode, ended.stdout, ended.stderr


def fingerprint(directory):
    """Names, sizes, times and contents of everything below."""
    found = {}
    for path in sorted(directory.rglob("*")):
        if path.is_file():
            found[str(path.relative_to(directory))] = (
                path.stat().st_mtime_ns, hashlib.sha256(path.read_bytes()).hexdigest())
    return found


def partition_files(log_directory):
    """Every file of every partition with its content: segments, indexes, producers, epochs."""
    found = fingerprint(log_directory)
    # Our node has some files that Kafka does not know.
    others = (".deleted", ".bases", ".txnsum", "segment-checkpoint", "arrival-times", "leader-epoch-checkpoint.copy")
    return {name: content for name, (_, content) in found.items()
            if "/" in name and not name.startswith("__cluster_metadata-0/") and not name.endswith(others)}


def import_into(source, target, *more):
    """Imports and returns the notices' names."""
    before = fingerprint(source)
    code, out, errors = run("import", source, "--data-dir", target, "--output", "json", *more)
    check(0, code, f"import: {errors}")
    check(before, fingerprint(source), "the source stays as it is")
    check(partition_files(source), partition_files(target / "log"), "files of partitions")
    values = [json.loads(line) for line in out.splitlines()]
    return [value["notice"] for value in values if value["kind"] == "notice"], values[-1]


def verified(directory):
    code, out, errors = run("verify", "--records", "--quiet", directory)
    check((0, ""), (code, out), f"verify of {directory}: {errors}")


class Exported(harness.Kafka):
    """Kafka on a directory that `log export` made, started with the file that it wrote."""

    def __init__(self, directory, bootstrap):
        self.directory = pathlib.Path(directory)
        self.log_directory = self.directory / "log"
        self.log_file = self.directory / "server.log"
        self.script = PEERS / "broker"
        self.bootstrap = bootstrap

    def start(self):
        ended = subprocess.run([self.script, "run", str(self.directory)], capture_output=True, text=True)
        if ended.returncode:
            raise harness.ServerError(f"Kafka did not start: {ended.stderr}\n{self.log_tail()}")
        return self


class State:
    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.kafka = harness.make("kafka", self.directory / "kafka", SETTINGS)
        self.imported = harness.make("millstream", self.directory / "imported", SETTINGS)
        self.ours = harness.make("millstream", self.directory / "ours", SETTINGS)
        self.facts = None
        self.running = []

    def started(self, server):
        self.running.append(server)
        return server.start()


def kafka_to_ours(state):
    """(a): Kafka writes, our node serves the same, and producers go on."""
    kafka, ours = state.kafka, state.imported
    state.started(kafka)
    alive, transactions = fill(kafka), Transactions(kafka)
    state.facts = Facts(kafka)
    state.facts.check_worth()
    transactions.abandon_and_stop(kafka)
    before = producers(kafka.log_directory, "plain-0")
    notices, summary = import_into(kafka.log_directory, ours.data_directory)
    check((1, 4 + 4 + 1 + sum(it[0] for it in TOPICS.values())), (summary["node_id"], summary["partitions"]), "summary")
    for notice in ("client-quotas", "scram-credentials", "config-without-effect"):
        check(True, notice in notices, f"{notice} among {notices}")
    check([], [notice for notice in notices if "transaction" in notice], "notices about transactions")
    check(False, "stray" in notices or "folder-missing" in notices, f"folders are known: {notices}")
    verified(ours.data_directory)
    # The producer that is still alive finds our node at the same address.
    ours.port, ours.bootstrap = kafka.port, kafka.bootstrap
    state.started(ours)
    state.facts.compare(ours, "imported")
    transactions.finish(ours)
    send(alive, "plain", [(0, None, b"goes on", None, None)] * 3)
    append(ours)
    ours.stop()
    after = producers(ours.log_directory, "plain-0")
    check(before, after[:len(before)], "producers so far")
    went_on, new = after[len(before)], after[-1]
    last = [entry for entry in before if entry[0] == went_on[0]]
    check(True, bool(last) and went_on[1] > last[-1][1], f"the producer continued: {before[-1]}, {went_on}")
    known = {producer for folder in kafka.log_directory.iterdir() if folder.is_dir()
             for producer, _ in producers(kafka.log_directory, folder.name)}
    check(True, new[0] not in known, f"a new producer's id {new[0]} among {sorted(known)}")
    verified(ours.data_directory)


def there_and_back(state):
    """What came from Kafka goes back to it: its transactions and quotas are where they were."""
    ours = state.imported
    target = state.directory / "back"
    ours.start()
    facts = Facts(ours)
    ours.stop()
    code, out, errors = run("export", ours.data_directory, target)
    check(0, code, f"export: {out}{errors}")
    kafka = state.started(Exported(target, ours.bootstrap))
    facts.compare(kafka, "back at Kafka")
    described = tool("configs", "--bootstrap-server", kafka.bootstrap, "--describe", "--entity-type", "users")
    for part in ("producer_byte_rate=1000000", "SCRAM-SHA-256"):
        check(True, part in described, f"{part} in {described}")
    # Millstream wrote the last state of these transactional ids.
    for producer in both_clients(kafka.directory, kafka.bootstrap, "exactly"):
        producer.begin()
        producer.write("transacted", producer.name)
        producer.end(commits=True)
        producer.close()
        harness.wait_for(lambda: committed_values(kafka, "transacted")[-1] == producer.name, "a new transaction")
    append(kafka)
    kafka.stop()


def ours_to_kafka(state):
    """(b): our node writes, Kafka serves the same, and producers go on."""
    ours = state.started(state.ours)
    alive, transactions = fill(ours), Transactions(ours)
    facts = Facts(ours)
    facts.check_worth()
    transactions.abandon_and_stop(ours)
    before = fingerprint(ours.data_directory)
    target = state.directory / "exported"
    config = state.directory / "given.properties"
    config.write_text("millstream.acks.durability=replicated\nlog.retention.check.interval.ms=1000\nnode.id=1\n"
                      "process.roles=broker,controller\nlog.dirs=/elsewhere\n")
    code, out, errors = run("export", ours.data_directory, target, "--config", config, "--output", "json")
    check(0, code, f"export: {out}{errors}")
    check(before, fingerprint(ours.data_directory), "the source stays as it is")
    check(partition_files(ours.log_directory), partition_files(target / "log"), "files of partitions")
    own = [path for path in (target / "log").rglob("*") if path.suffix in (".bases", ".crc", ".txnsum")]
    check([], own, "files that Kafka does not know")
    left_out = [value["what"] for value in map(json.loads, out.splitlines()) if value.get("notice") == "config-left-out"]
    own_keys = ["millstream.acks.durability", "millstream.balance.founding.mode"]
    check(own_keys, sorted(notice.split()[0] for notice in left_out), "keys left out")
    text = (target / "server.properties").read_text()
    check((True, False), ("log.retention.check.interval.ms=1000\n" in text, "millstream." in text), f"keys of {text}")
    kafka = state.started(Exported(target, ours.bootstrap))
    facts.compare(kafka, "exported")
    transactions.finish(kafka)
    send(alive, "plain", [(0, None, b"goes on", None, None)] * 3)
    append(kafka)
    kafka.stop()
    log = (target / "server.log").read_text()
    check([], re.findall(r".*(?:Encountered fatal fault|Found .*corrupt).*", log), "faults")
    # What Kafka has left can be had back, and the new segments of our node leave the linked ones alone.
    again = harness.make("millstream", state.directory / "again", SETTINGS)
    import_into(target / "log", again.data_directory, "--link")
    shared = [path for path in again.log_directory.rglob("*.log") if path.stat().st_nlink == 2]
    check(True, any(path.parent.name == "rolled-0" for path in shared), f"shared segments: {shared}")
    before = fingerprint(target / "log")
    state.started(again)
    append(again)
    again.stop()
    check(before, fingerprint(target / "log"), "the source of linked segments")


def refusals(state):
    """Nothing is made, and nothing changed, of what cannot be taken over."""
    source = state.directory / "refused"
    target = state.directory / "nothing"

    def refused(words, change=None, of=state.kafka.log_directory, into=target, verb="import"):
        shutil.rmtree(source, ignore_errors=True)
        shutil.copytree(of, source)
        if change:
            change(source)
        before = fingerprint(source)
        arguments = [source, "--data-dir", into] if verb == "import" else [source, into]
        code, out, errors = run(verb, *arguments)
        check((1, ""), (code, out), f"exit code for {words}: {errors}")
        check(True, words in errors, f"{words!r} in {errors!r}")
        check(before, fingerprint(source), f"the source, {words}")
        check(False, target.exists(), f"a target, {words}")

    def damage(name, text):
        return lambda directory: (directory / name).write_text(text)

    refused("not shut down cleanly", lambda directory: (directory / ".kafka_cleanshutdown").unlink())
    refused("meta.properties", damage("meta.properties", "version=1\nnode.id=x\ncluster.id=c\n"))
    refused("not formatted", lambda directory: (directory / "meta.properties").unlink())
    refused("--metadata-dir", lambda directory: shutil.rmtree(directory / "__cluster_metadata-0"))
    refused("recovery-point-offset-checkpoint", damage("recovery-point-offset-checkpoint", "7\n"))

    def flip(directory):
        log = sorted((directory / "__cluster_metadata-0").glob("*.log"))[0]
        data = bytearray(log.read_bytes())
        data[300] ^= 1
        log.write_bytes(data)

    refused("metadata log", flip)
    # What is only asked for makes nothing either.
    shutil.rmtree(source)
    shutil.copytree(state.kafka.log_directory, source)
    code, out, errors = run("import", source, "--data-dir", target, "--output", "json", "--dry-run")
    check(0, code, f"exit code of a dry run: {errors}")
    plan = json.loads(out.splitlines()[-1])
    check(("plan", True), (plan["kind"], plan["topics"] > 0 and plan["bytes"] > 0), "output of a dry run")
    check(False, target.exists(), "a target of a dry run")
    # A directory with something in it is left alone.
    taken = state.directory / "taken"
    taken.mkdir()
    (taken / "mine").write_text("x")
    refused("is not empty: it holds mine", into=taken)
    # In use, by Kafka and by us.
    running = state.started(harness.make("kafka", state.directory / "running", SETTINGS))
    code, _, errors = run("import", running.log_directory, "--data-dir", target)
    check((1, True), (code, "in use by a running node" in errors), f"a running source: {errors}")
    running.kill()
    code, _, errors = run("import", running.log_directory, "--data-dir", target)
    check((1, True), (code, "not shut down cleanly" in errors), f"a source that was killed: {errors}")
    ours = state.started(state.ours)
    code, _, errors = run("export", ours.data_directory, target)
    check((1, True), (code, "in use by a running node" in errors), f"a running node of ours: {errors}")
    ours.stop()
    check(False, target.exists(), "a target")


def broker_of_a_cluster(state):
    """A node that is only a broker of other controllers is refused, and so is the controller without its brokers."""
    directory = state.directory / "cluster"
    controller, broker = directory / "controller", directory / "broker"
    one, two = harness.claim_port(), harness.claim_port()
    common = f"controller.quorum.bootstrap.servers=127.0.0.1:{one}\ncontroller.listener.names=CONTROLLER\n" \
             "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n" \
             "offsets.topic.replication.factor=1\n"
    for path, roles, listener in [
        (controller, "process.roles=controller\nnode.id=1\n", f"listeners=CONTROLLER://127.0.0.1:{one}\n"),
        (broker, "process.roles=broker\nnode.id=2\n", f"listeners=PLAINTEXT://127.0.0.1:{two}\n"),
    ]:
        path.mkdir(parents=True)
        (path / "server.properties").write_text(f"{roles}{listener}{common}log.dirs={path / 'log'}\n")
        more = ["--standalone"] if path == controller else []
        tool("storage", "format", *more, "--cluster-id", "4L6g3nShT-eMCtK--X86sw", "--config",
             str(path / "server.properties"))
    leader = state.started(Exported(controller, f"127.0.0.1:{one}"))
    follower = state.started(Exported(broker, f"127.0.0.1:{two}"))
    acknowledged.create_topic(follower.bootstrap, "t", 1)
    follower.stop()
    leader.stop()
    target = state.directory / "no-broker"
    code, _, errors = run("import", broker / "log", "--data-dir", target)
    check((1, True), (code, "whose controllers are 1" in errors), f"a broker: {errors}")
    code, _, errors = run("import", controller / "log", "--data-dir", target)
    check((1, True), (code, "never registered as a broker" in errors), f"a controller: {errors}")
    check(False, target.exists(), "a target")


def older_formats(state):
    """Voters in the configuration, the metadata log in a directory of its own, an older metadata.version."""
    directory = state.directory / "older"
    directory.mkdir()
    port, controller = harness.claim_port(), harness.claim_port()
    (directory / "server.properties").write_text(
        f"process.roles=broker,controller\nnode.id=7\ncontroller.quorum.voters=7@127.0.0.1:{controller}\n"
        f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n"
        f"advertised.listeners=PLAINTEXT://127.0.0.1:{port}\ncontroller.listener.names=CONTROLLER\n"
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\noffsets.topic.replication.factor=1\n"
        f"offsets.topic.num.partitions=4\nlog.dirs={directory / 'log'}\nmetadata.log.dir={directory / 'metadata'}\n")
    tool("storage", "format", "--release-version", "4.0-IV3", "--cluster-id", "4L6g3nShT-eMCtK--X86sw", "--config",
         str(directory / "server.properties"))
    kafka = state.started(Exported(directory, f"127.0.0.1:{port}"))
    acknowledged.create_topic(kafka.bootstrap, "plain", 3)
    send(Producer(settings(kafka)), "plain", [(number % 3, None, str(number), None, None) for number in range(30)])
    rows = compacted.read(kafka, "plain")
    kafka.stop()
    ours = harness.make("millstream", state.directory / "seven", {**SETTINGS, "node.id": "7"})
    notices, _ = import_into(directory / "log", ours.data_directory, "--metadata-dir", directory / "metadata")
    check(True, "voters-into-log" in notices, f"notices: {notices}")
    state.started(ours)
    check(rows, compacted.read(ours, "plain"), "records")
    acknowledged.create_topic(ours.bootstrap, "later", 1)
    ours.stop()
    back = state.directory / "seven-back"
    code, out, errors = run("export", ours.data_directory, back)
    check(0, code, f"export: {out}{errors}")
    kafka = state.started(Exported(back, ours.bootstrap))
    check(rows, compacted.read(kafka, "plain"), "records, back")
    kafka.stop()


def cut_short(state):
    """An import that is killed leaves nothing that starts, and a second one completes."""
    node = harness.make("millstream", state.directory / "cut", SETTINGS)
    source = state.kafka.log_directory
    command = [str(harness.binary()), "log", "import", str(source), "--data-dir", str(node.data_directory)]
    unfinished = node.data_directory / UNFINISHED
    caught = False
    for _ in range(20):
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        while process.poll() is None and not unfinished.exists():
            pass
        process.kill()
        process.wait()
        if unfinished.exists():
            caught = True
            break
        shutil.rmtree(node.data_directory, ignore_errors=True)
    check(True, caught, "an import was caught on its way")
    check(False, node.log_directory.exists(), "a log directory")
    try:
        node.start()
        raise AssertionError("a node started despite an unfinished import")
    except harness.ServerError as error:
        check(True, "an unfinished import" in str(error), f"the reason in {error}")
    import_into(source, node.data_directory)
    check(False, unfinished.exists(), "remaining files")
    state.started(node)
    state.facts.compare(node, "imported at the second attempt")
    node.stop()


CASES = [kafka_to_ours, there_and_back, ours_to_kafka, refusals, cut_short, broker_of_a_cluster, older_formats]
# What others begin from.
NEEDS = {there_and_back: [kafka_to_ours], refusals: [kafka_to_ours], cut_short: [kafka_to_ours]}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--only", default="", help="names of cases, separated by commas")
    parser.add_argument("--keep", action="store_true", help="keep the data directories")
    options = parser.parse_args()
    names = [case.__name__ for case in CASES]
    wanted = options.only.split(",") if options.only else names
    if unknown := [name for name in wanted if name not in names]:
        parser.error(f"unknown case {', '.join(unknown)}; choose from {', '.join(names)}")
    chosen = [case for case in CASES if case.__name__ in wanted]
    needed = {need for case in chosen for need in NEEDS.get(case, [])}
    cases = [case for case in CASES if case in chosen or case in needed]
    subprocess.run([TESTS / "setup", "java"], check=True)
    directory = tempfile.mkdtemp(prefix="millstream-exchange-")
    state = State(directory)
    passed = 0
    try:
        for case in cases:
            case(state)
            passed += 1
            print(f"ok {case.__name__}", flush=True)
    except (AssertionError, KafkaException, OSError, Refused, harness.ServerError, subprocess.SubprocessError):
        print(f"FAILED {cases[min(passed, len(cases) - 1)].__name__}: {traceback.format_exc().strip()}")
    finally:
        for server in state.running:
            if isinstance(server, harness.Millstream) or (server.directory / "pid").exists():
                server.kill()
        if options.keep:
            print(f"kept {directory}")
        else:
            shutil.rmtree(directory, ignore_errors=True)
    failed = len(cases) - passed
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
