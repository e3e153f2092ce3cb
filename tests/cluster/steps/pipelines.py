"""Runs pipelines on Millstream's nodes or on workers beside Kafka. Records go in and out through librdkafka."""

import collections
import contextlib
import json
import os
import subprocess

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from tests.cluster.steps import pipeline_cases
from tests.cluster.steps.load import client_config
from tests.cluster.steps.pipeline_cases import Cases, Expected, compact
from tests.cluster.steps.scenario import equal
from tests.harness import server as harness
from tests.harness.api_client import ApiClient, Unreachable
from tests.harness.cluster import WAIT_SECONDS, until

# Longer than a transaction's timeout, which a dead worker's results can wait for.
RESULT_SECONDS_MAX = 150
TRANSACTION_TIMEOUT_MS = 600_000


class Writer:
    """Writes in transactions, so that no partition is silent while it lacks records that are older than another's."""

    def __init__(self, bootstrap, name="test-writer"):
        settings = {"transactional.id": name, "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS}
        self._producer = Producer(client_config(bootstrap, settings))
        self._producer.init_transactions(WAIT_SECONDS)

    def begin(self, records):
        self._producer.begin_transaction()
        for it in records:
            value, timestamp = None if it.value is None else compact(it.value), it.time if it.is_stamped else 0
            self._producer.produce(it.topic, value, it.key, partition=it.partition, timestamp=timestamp, headers=it.headers)
        equal(0, self._producer.flush(WAIT_SECONDS), "the number of unsent records")

    def commit(self):
        self._producer.commit_transaction(WAIT_SECONDS)

    def abort(self) -> None:
        self._producer.abort_transaction(WAIT_SECONDS)

    def write(self, records):
        self.begin(records)
        self.commit()


class Reader:
    """Collects the key, the value and the window's start of each committed record."""

    def __init__(self, bootstrap, topics):
        settings = {
            "group.id": "unused", "enable.auto.commit": False, "isolation.level": "read_committed",
            "enable.partition.eof": True, "fetch.wait.max.ms": 100,
        }  # fmt: skip
        self._consumer = Consumer(client_config(bootstrap, settings))
        self.records = {topic: [] for topic in topics}
        self._unfinished = {(topic, partition) for topic in topics for partition in self._partitions(topic)}
        self._consumer.assign([TopicPartition(*it, OFFSET_BEGINNING) for it in self._unfinished])

    def _partitions(self, topic):
        return until(lambda: self._consumer.list_topics(topic, WAIT_SECONDS).topics[topic].partitions, f"{topic} exists")

    def poll(self):
        """Returns the number of records so far."""
        while messages := self._consumer.consume(10_000, 0):
            for it in messages:
                if not it.error():
                    value, start = it.value() and json.loads(it.value()), dict(it.headers() or ()).get("window.start")
                    self.records[it.topic()].append((it.key() and it.key().decode(), value, start))
                elif it.error().code() == KafkaError._PARTITION_EOF:
                    self._unfinished.discard((it.topic(), it.partition()))
        return sum(map(len, self.records.values()))

    def read_to_end(self):
        until(lambda: (self.poll(), self._unfinished)[1], "all partitions are read", lambda left: not left)
        return self.records

    def wait_for(self, topic, expected):
        def differences():
            self.poll()
            return expected.differences(self.records[topic])

        until(differences, f"{topic} has the expected results", lambda found: not found, RESULT_SECONDS_MAX)

    def close(self):
        self._consumer.close()


class Pipelines:
    """`server` returns a running node or worker. `bootstrap` names the brokers, of which some may be down."""

    def __init__(self, directory, bootstrap, server):
        self.directory, self.bootstrap, self._server = directory, bootstrap, server
        self.writer = Writer(bootstrap)

    def attempt(self, *words: object) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"MILLSTREAM_URL": self._server().http, "MILLSTREAM_BOOTSTRAP": self.bootstrap}
        return subprocess.run(
            [harness.binary(), *words], env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, timeout=RESULT_SECONDS_MAX,
        )  # fmt: skip

    def command(self, *words, code=0):
        """Returns what the command prints."""
        ended = self.attempt(*words)
        assert ended.returncode == code, f"{words} exited with {ended.returncode}:\n{ended.stdout}"
        return ended.stdout

    def save(self, text):
        path = self.directory / "pipelines.yaml"
        path.write_text(text)
        return path

    def apply(self, text):
        return self.command("apply", self.save(text))

    def api(self, method, path, body=None):
        """A text body is YAML."""
        content_type = "application/yaml" if isinstance(body, str) else "application/json"
        with contextlib.closing(ApiClient(self._server().http)) as client:
            try:
                return client.call(method, f"/api/v1/{path}", body, content_type)[1]
            except Unreachable as error:
                raise ConnectionError(error) from None

    def ends(self, topic: str) -> list[int]:
        return [partition["end"] for partition in self.api("GET", f"topics/{topic}")["partitions"]]

    def status(self, name):
        return self.api("GET", f"pipelines/{name}/status")

    def wait(self, name, what, holds):
        return until(lambda: self.status(name), f"{name} {what}", holds, RESULT_SECONDS_MAX)

    def settle(self, name):
        return self.wait(name, "runs without lag", lambda it: (it["state"], it["lag"]) == ("running", 0))

    def reader(self, topics):
        return contextlib.closing(Reader(self.bootstrap, topics))

    def read(self, *topics):
        with self.reader(topics) as reader:
            return reader.read_to_end()

    def expect(self, names, expected):
        """Waits for the `Expected` results of each topic. Once the pipelines have no lag, there must be no others."""
        try:
            with self.reader(expected) as reader:
                for topic, results in expected.items():
                    reader.wait_for(topic, results)
            statuses = {name: self.settle(name) for name in names}
            for topic, records in self.read(*expected).items():
                equal([], expected[topic].differences(records), f"the differences in {topic}")
            return statuses
        except Exception as error:
            with contextlib.suppress(Exception):
                for status in map(self.status, names):
                    error.add_note(f"-- {compact(status):.3000}")
            raise


def total(status, counter):
    return sum(step[counter] for step in status["steps"])


class Comparison:
    """Runs the pipelines of some `Cases`, and compares their results with SQL. The input is written in `parts` of equal size."""

    def __init__(self, pipelines: Pipelines, cases: Cases, parts: int, watched: list[str]) -> None:
        """Each part must give a result in one of the `watched` topics."""
        self._pipelines = pipelines
        self._cases = cases
        self._parts = collections.deque(cases.parts(parts))
        self._watched = watched
        self._reader = None

        pipelines.command("apply", cases.folder / "topics.yaml")
        pipelines.writer.write(cases.table)

    def apply(self) -> None:
        for name in self._cases.names:
            self._pipelines.command("apply", self._cases.folder / f"{name}.yaml")
        self._reader = Reader(self._pipelines.bootstrap, self._watched)

    def write(self, parts: int = 1) -> None:
        """Once the pipelines run, this returns at their next result, while most of them are still at work."""
        before = self._reader and self._reader.poll()
        self._pipelines.writer.write([record for _ in range(parts) for record in self._parts.popleft()])
        if self._reader:
            until(self._reader.poll, "there is a new result", lambda count: count > before, RESULT_SECONDS_MAX)

    def check(self) -> None:
        assert not self._parts, "some of the input is not written"
        self._reader.close()

        # One pipeline at a time, because the results of all may not fit in memory.
        with contextlib.closing(self._cases.database()) as database:
            for name in self._cases.names:
                self._check_pipeline(name, self._cases.expected(database, name))

    def _check_pipeline(self, name: str, expected: dict[str, Expected]) -> None:
        status = self._pipelines.expect([name], expected)[name]

        letters = [expected.get(processor["dead_letter_topic"]) for processor in status["processors"]]
        rejected = sum(len(topic.results) for topic in letters if topic)
        equal((0, rejected), (total(status, "late"), total(status, "rejected")), f"the late and rejected records of {name}")
        equal([], status["faults"], f"the faults of {name}")


class Ten(Comparison):
    """The ten pipelines of tests/cases/pipelines on real data."""

    def __init__(self, pipelines: Pipelines, flights_one_in: int, parts: int) -> None:
        if not (harness.ROOT / "target" / "plugins" / "deduplicate.wasm").exists():
            subprocess.run(["cargo", "xtask", "plugins"], cwd=harness.ROOT, check=True)

        cases = pipeline_cases.Input(flights_one_in)
        super().__init__(pipelines, cases, parts, watched=cases.outputs())

    def check(self) -> None:
        super().check()

        flights = sum(event.topic == "flights" for event in self._cases.events)
        counted = self._pipelines.settle("labels")["steps"][0]["received"]
        equal(flights, counted, "the flights that the first step has counted")
