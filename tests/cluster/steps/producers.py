"""The transactional producers of Java and librdkafka behind one interface. Topics and groups are names.

Java uses transactions V2 if the cluster has them. librdkafka always uses the older protocol.
"""

import contextlib
import subprocess

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.cluster.steps.errors import Refused
from tests.cluster.steps.java import Program
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import equal
from tests.cluster.steps.transaction import LONG_TIMEOUT_MS
from tests.harness.cluster import WAIT_SECONDS


class JavaProducer:
    def __init__(self, directory, bootstrap, name, timeout_ms=LONG_TIMEOUT_MS):
        self.name = name
        self._program = Program(directory, "RemoteProducer", bootstrap, name, timeout_ms)
        self._program.start(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._run("init")

    def begin(self):
        self._run("begin")

    def write(self, topic, value, partition=0):
        self._run("write", topic, partition, value)

    def send_offset(self, group, topic, offset):
        self._run("offset", group, topic, offset)

    def end(self, commits):
        self._run("commit" if commits else "abort")

    def close(self):
        """Leaves an open transaction open."""
        self._program.close()

    def _run(self, *words):
        print(*words, sep="\t", file=self._program.process.stdin, flush=True)
        if (answer := self._program.process.stdout.readline().strip()) != "ok":
            self.close()
            raise Refused(None, f"{words} of {self.name}: {answer}\n{self._program.log_tail()}")


class LibrdkafkaProducer:
    def __init__(self, _directory, bootstrap, name, timeout_ms=LONG_TIMEOUT_MS):
        self.name, self._bootstrap = name, bootstrap
        settings = {"transactional.id": name, "transaction.timeout.ms": timeout_ms}
        self._producer = Producer(client_config(bootstrap, settings))
        self._producer.init_transactions(WAIT_SECONDS)

    def begin(self):
        self._producer.begin_transaction()

    def write(self, topic, value, partition=0):
        errors = []
        self._producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
        self._producer.flush(WAIT_SECONDS)
        equal([None], errors, f"the delivery of {value!r}")

    def send_offset(self, group, topic, offset):
        with contextlib.closing(Consumer(client_config(self._bootstrap, {"group.id": group}))) as consumer:
            metadata = consumer.consumer_group_metadata()
        self._producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], metadata, WAIT_SECONDS)

    def end(self, commits):
        (self._producer.commit_transaction if commits else self._producer.abort_transaction)(WAIT_SECONDS)

    def close(self):
        """Leaves an open transaction open."""
        self._producer = None


def both_clients(directory, bootstrap, name, timeout_ms=LONG_TIMEOUT_MS):
    """A producer of each client, with the transactional ids NAME-java and NAME-librdkafka."""
    kinds = {"java": JavaProducer, "librdkafka": LibrdkafkaProducer}
    return [kind(directory, bootstrap, f"{name}-{client}", timeout_ms) for client, kind in kinds.items()]
