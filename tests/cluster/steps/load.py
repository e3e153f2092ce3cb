"""An idempotent acks=all producer and a consumer group that run while a scenario changes the cluster."""

import collections
import contextlib
import json
import subprocess
import threading

from confluent_kafka import Consumer, Producer

from tests.cluster.steps import kafka_tools
from tests.cluster.steps.group import Group
from tests.cluster.steps.scenario import equal
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

GROUP = "load"
RECORDS_PER_SECOND = 200
# The same keys apply to librdkafka and to the Java client.
QUICK_RETRIES = {"reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 100, "retry.backoff.max.ms": 100}


def client_config(bootstrap, settings=None):
    return {"bootstrap.servers": bootstrap, "log_level": 0, **QUICK_RETRIES, **(settings or {})}


class Load:
    """Leaving the block checks that no client saw an error and that each record arrived once and in order."""

    def __init__(self, topic):
        self.topic, self.partitions = topic, range(len(topic.partitions()))
        self.errors = []
        # For each partition, a list of offsets with the number that the record holds.
        self.acknowledged, self.consumed = collections.defaultdict(list), collections.defaultdict(list)

    def __enter__(self):
        self._start(self.topic.cluster.bootstrap)
        self.wait_for_progress()
        return self

    def __exit__(self, _kind, error, _traceback):
        # After a failure, the clients end with the scenario's process.
        if error:
            return
        self.wait_for_progress()
        self._stop_producer()
        equal([], self.errors, "client errors")
        total = sum(map(len, self.acknowledged.values()))
        until_equal(total, Group(self.topic.cluster, GROUP).committed, "the sum of committed offsets")
        self._stop_consumer()
        equal([], self.errors, "client errors")
        for partition in self.partitions:
            numbers = sorted(number for _, number in self.acknowledged[partition])
            equal(list(enumerate(numbers)), self.consumed[partition], f"records consumed from partition {partition}")
            equal(numbers, list(map(int, self.topic.read(partition))), f"records in partition {partition}")

    def wait_for_progress(self):
        """Waits until the group has consumed a new record from every partition."""
        for partition, end in [(it, self.topic.offset(partition=it)) for it in self.partitions]:
            until(lambda: self.errors or len(self.consumed[partition]) > end, f"partition {partition} makes progress")
        equal([], self.errors, "client errors")

    def _thread(self, work, *arguments):
        def run():
            try:
                work(*arguments)
            except Exception as error:
                self.errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread


class LibrdkafkaLoad(Load):
    def _start(self, bootstrap):
        self._producer_stops, self._consumer_stops = threading.Event(), threading.Event()
        self._producer, self._consumer = self._thread(self._produce, bootstrap), self._thread(self._consume, bootstrap)

    def _stop_producer(self):
        self._producer_stops.set()
        self._producer.join()

    def _stop_consumer(self):
        self._consumer_stops.set()
        self._consumer.join()

    def _produce(self, bootstrap):
        # At a leader change, librdkafka 2.16 can skip a batch that awaits its retry, raise its epoch and write
        # duplicates, even with max.in.flight=1. With one undelivered record per partition it has nothing to skip to.
        # The Java producer and the chaos test keep five requests in flight.
        producer, number, busy = Producer(client_config(bootstrap, {"enable.idempotence": True})), 0, set()

        def delivered(error, message):
            busy.discard(message.partition())
            self._record(self.acknowledged, error, message)

        while not self._producer_stops.wait(1 / RECORDS_PER_SECOND):
            if (partition := number % len(self.partitions)) not in busy:
                busy.add(partition)
                producer.produce(self.topic.name, str(number), partition=partition, on_delivery=delivered)
            producer.poll(0)
            number += 1
        equal(0, producer.flush(WAIT_SECONDS), "undelivered records")

    def _consume(self, bootstrap):
        settings = {"group.id": GROUP, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 100}
        settings |= {"fetch.error.backoff.ms": 50, "fetch.wait.max.ms": 100, "heartbeat.interval.ms": 200}
        # librdkafka retries offset validation against a dead leader without asking for metadata. Only its periodic
        # refresh ends that, by default after five minutes.
        settings |= {"topic.metadata.refresh.interval.ms": 3000, "metadata.max.age.ms": 900_000}
        with contextlib.closing(Consumer(client_config(bootstrap, settings))) as consumer:
            consumer.subscribe([self.topic.name], on_lost=lambda _, lost: self.errors.append(f"lost {lost}"))
            while not self._consumer_stops.is_set():
                if (message := consumer.poll(0.05)) is not None:
                    self._record(self.consumed, message.error(), message)

    def _record(self, records, error, message):
        if error:
            self.errors.append(error)
        else:
            records[message.partition()].append((message.offset(), int(message.value())))


class JavaLoad(Load):
    """Kafka's verifiable producer and consumer. The consumer commits synchronously after each poll."""

    def _start(self, bootstrap):
        config = self.topic.cluster.directory / "client.properties"
        settings = {**QUICK_RETRIES, "enable.idempotence": "true", "retries": 2**31 - 1}
        config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        shared = ["--bootstrap-server", bootstrap, "--topic", self.topic.name, "--command-config", config]
        rate = ["--throughput", RECORDS_PER_SECOND, "--repeating-keys", 100]
        self._stop_producer = self._launch("verifiable-producer", *shared, *rate)
        group = ["--group-id", GROUP, "--group-protocol", "classic", "--verbose"]
        self._stop_consumer = self._launch("verifiable-consumer", *shared, *group)

    def _launch(self, *arguments):
        """Starts a tool and returns the function that stops it."""
        with open(self.topic.cluster.directory / "clients.log", "ab") as log:
            process = subprocess.Popen(
                kafka_tools.command(*arguments), stdout=subprocess.PIPE, stderr=log, preexec_fn=harness._die_with_parent
            )
        reader = self._thread(self._read_events, process.stdout)

        def stop():
            process.terminate()
            process.wait(WAIT_SECONDS)
            reader.join()

        return stop

    def _read_events(self, lines):
        records = {"producer_send_success": self.acknowledged, "record_data": self.consumed}
        for event in map(json.loads, lines):
            if event["name"] in records:
                records[event["name"]][event["partition"]].append((event["offset"], int(event["value"])))
            elif event["name"] == "producer_send_error" or event.get("success") is False:
                # On SIGTERM the tool closes its producer while its main thread may still send.
                if "closed" not in event.get("message", ""):
                    self.errors.append(event)
