"""Consumers on librdkafka: the members of a group, and a read_committed reader. Only a deadlock replaces a client."""

import collections
import ctypes
import logging
import time
from collections.abc import Callable
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from tests.chaos import pipeline
from tests.chaos.connection import GROUP, PARTITIONS, TOPIC, decode
from tests.chaos.history import Actor, History
from tests.chaos.machines import BOOTSTRAP

COMMIT_SECONDS = 0.5
# Short timeouts make the clients retry during a fault, and bring the load back soon after it.
CLIENT_SETTINGS = {
    "bootstrap.servers": BOOTSTRAP,
    "socket.timeout.ms": 5000,
    "socket.connection.setup.timeout.ms": 3000,
    "reconnect.backoff.max.ms": 500,
    "retry.backoff.max.ms": 500,
    "topic.metadata.refresh.interval.ms": 3000,
    "logger": logging.getLogger("librdkafka"),
}
# The position is out of range, the log was truncated below it, or a batch is corrupt.
CONSUMER_FAILURES = (KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION, KafkaError._BAD_MSG)
# librdkafka reports statistics every second, with or without brokers, unless its main thread is stuck.
DEADLOCK_SECONDS = 30


def note_error(actor, error):
    is_failure = error.fatal() or error.code() in CONSUMER_FAILURES
    actor.history.add("error" if is_failure else "note", text=f"{actor.name}: {error}")


class Member(Actor):
    """Members share their highest positions in `furthest`, and commit the highest of all.

    A member that reads records again after a rebalance therefore never moves a committed offset back itself.
    """

    def __init__(self, name, history, furthest):
        super().__init__(name, history)
        self.commits = 0
        self._furthest = furthest
        self._positions = furthest.setdefault(name, [0] * PARTITIONS)
        self._assignments = 0
        self._commit_at = 0
        settings = {
            "group.id": GROUP,
            "enable.auto.commit": False,
            "auto.offset.reset": "error",
            "check.crcs": True,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            # Also the time that a JoinGroup waits on a connection to a machine that lost power.
            "max.poll.interval.ms": 20000,
        }
        self._client = confluent_kafka.Consumer({**CLIENT_SETTINGS, **settings, "client.id": name})
        # `assignment()` keeps the interpreter's lock while it waits for librdkafka, which can need that lock to log.
        self._partitions = set()
        self._client.subscribe([TOPIC], on_assign=self._assigned, on_revoke=self._revoked)

    def _assigned(self, _client, partitions):
        self._assignments += 1
        self._partitions |= {assigned.partition for assigned in partitions}
        self.history.add("note", text=f"{self.name} is assigned {[it.partition for it in partitions]}")

    def _revoked(self, _client, partitions):
        self._partitions -= {revoked.partition for revoked in partitions}

    def step(self):
        message = self._client.poll(COMMIT_SECONDS)
        if message is not None:
            self._received(message)
        if time.monotonic() >= self._commit_at:
            self._commit()
            self._commit_at = time.monotonic() + COMMIT_SECONDS

    def finish(self):
        self._client.close()

    def _received(self, message):
        if error := message.error():
            note_error(self, error)
            return
        partition, offset, assignment = message.partition(), message.offset(), f"{self.name}/{self._assignments}"
        self.history.add(
            "read", partition=partition, offset=offset, value=decode(message.value()), assignment=assignment
        )
        self._positions[partition] = max(self._positions[partition], offset + 1)

    def _commit(self):
        furthest = [max(positions) for positions in zip(*self._furthest.values())]
        offsets = [TopicPartition(TOPIC, partition, furthest[partition]) for partition in sorted(self._partitions)]
        try:
            results = self._client.commit(offsets=offsets, asynchronous=False) if offsets else []
        except KafkaException as error:
            self.history.add("note", text=f"{self.name}: {error}")
            return
        for result in results:
            if result.error is None:
                self.history.add("commit", group=GROUP, partition=result.partition, offset=result.offset)
                self.commits += 1


class CommittedReader(Actor):
    """Reads the partitions in `keys` from their start, and passes (topic, partition, record) to `keep`.

    librdkafka can deadlock when a broker leaves while it validates offsets there (its issue 5476). A new client then
    continues at the same positions.
    """

    # What happens at a position that is out of range.
    offset_reset = "error"

    def __init__(
        self,
        name: str,
        history: History,
        keep: Callable[[str, int, Any], None],
        bootstrap: str = BOOTSTRAP,
        keys: list[tuple[str, int]] = pipeline.KEYS,
    ) -> None:
        super().__init__(name, history)
        self.keys = keys
        # Topic → the number of records.
        self.counts = collections.Counter()
        # (topic, partition) → the last stable offset that the reader has reached most recently.
        self.ends = {}
        self._keep, self._servers = keep, bootstrap
        self._positions = dict.fromkeys(keys, 0)
        self._connect()

    def missing_results(self):
        counts = self.counts
        pairs = pipeline.DERIVED.items()
        return [f"{topic} has {counts[topic]} of {counts[source]} records" for topic, source in pairs if counts[topic] < counts[source]]

    def _connect(self):
        settings = {
            "bootstrap.servers": self._servers,
            "group.id": self.name,
            "client.id": self.name,
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": self.offset_reset,
            "check.crcs": True,
            "statistics.interval.ms": 1000,
            "stats_cb": self._heard,
        }
        self._heard()
        self._client = confluent_kafka.Consumer({**CLIENT_SETTINGS, **settings})
        self._client.assign([TopicPartition(*key, offset) for key, offset in self._positions.items()])

    def _heard(self, _statistics=None):
        self._heard_at = time.monotonic()

    def step(self):
        if (message := self._client.poll(COMMIT_SECONDS)) is None:
            if time.monotonic() - self._heard_at > DEADLOCK_SECONDS:
                self.history.say(f"{self.name}: librdkafka is deadlocked, so a new client continues")
                # The client is leaked, because its destructor would wait for ever.
                ctypes.pythonapi.Py_IncRef(ctypes.py_object(self._client))
                self._connect()
            return
        key = message.topic(), message.partition()
        if (error := message.error()) is None:
            self._keep(*key, self._decode(message))
            self._positions[key] = message.offset() + 1
            self.counts[message.topic()] += 1
        elif error.code() == KafkaError._PARTITION_EOF:
            self.ends[key] = message.offset()
        else:
            note_error(self, error)

    def finish(self):
        self._client.close()

    def _decode(self, message: confluent_kafka.Message) -> Any:
        window = dict(message.headers() or ()).get("window.start")
        texts = (part and part.decode() for part in (message.key(), message.value()))
        return pipeline.Record(message.offset(), *texts, window and int(window))
