"""Transactional producers of both protocols, behind the same methods. A record is (topic, partition, value).

Creating a producer fences its predecessor and ends that one's transaction. After `Failed`, a producer must be replaced.
"""

import collections
import contextlib
import itertools
import struct
import time

import confluent_kafka

from tests.chaos import producers
from tests.chaos.connection import FAILURES, RETRY_SECONDS, accepted
from tests.chaos.consumers import CLIENT_SETTINGS
from tests.chaos.probes import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, coordinator_partition
from tests.harness import wire

# Longer than the longest fault, so that transactions continue at new leaders and coordinators.
RETRY_SECONDS_MAX = 60
# librdkafka can wait for a whole transaction timeout on a connection to a machine that lost power.
LIBRARY_CALL_SECONDS = 10
RETRIABLE = producers.RETRIABLE | {
    13: "NETWORK_EXCEPTION",
    16: "NOT_COORDINATOR",
    51: "CONCURRENT_TRANSACTIONS",
    74: "FENCED_LEADER_EPOCH",
    75: "UNKNOWN_LEADER_EPOCH",
    78: "OFFSET_NOT_AVAILABLE",
    88: "UNSTABLE_OFFSET_COMMIT",
}
# The answers to a producer that was fenced, or whose transaction timed out.
ENDED = {
    47: "INVALID_PRODUCER_EPOCH",
    48: "INVALID_TXN_STATE",
    49: "INVALID_PRODUCER_ID_MAPPING",
    90: "PRODUCER_FENCED",
    120: "TRANSACTION_ABORTABLE",
}


class Failed(Exception):
    """A call failed in a way that faults explain. Unless `is_refused`, it may still have taken effect."""

    def __init__(self, reason, is_refused=False):
        super().__init__(str(reason))
        self.is_refused = is_refused


def retried(view, key, request):
    """Returns the result of `request(connection, leader epoch)` at the partition's leader."""
    deadline = time.monotonic() + RETRY_SECONDS_MAX
    for attempt in itertools.count():
        try:
            epoch, connection = view.connect(key)
            with connection:
                return request(connection, epoch)
        except FAILURES as error:
            if isinstance(error, wire.Refused) and error.code not in RETRIABLE:
                if error.code not in ENDED:
                    raise
                raise Failed(error, is_refused=attempt == 0) from error
            if time.monotonic() > deadline:
                raise Failed(error) from error
            time.sleep(2 * RETRY_SECONDS)


def transactional(batch):
    """Sets the batch's transactional attribute, which the checksum covers."""
    checked = struct.pack(">h", 0x10) + batch[23:]
    return batch[:17] + struct.pack(">I", wire.crc32c(checked)) + checked


class RawProducer:
    """Transactions V2 (KIP-890): brokers add the partitions, and each transaction has an epoch of its own."""

    def __init__(self, view, transactional_id, timeout_ms):
        self._view, self._id = view, transactional_id
        self._coordinator = TRANSACTIONS_TOPIC, coordinator_partition(transactional_id)
        self._ask_for_epoch("init_producer_id", TransactionalId=transactional_id, TransactionTimeoutMs=timeout_ms)

    def _ask_for_epoch(self, api, **fields):
        response = retried(self._view, self._coordinator, lambda node, _: accepted(api, node.call(api, 5, **fields)))
        assert response["ProducerId"] >= 0, f"{api} names no producer: {response}"
        self._producer = response["ProducerId"], response["ProducerEpoch"]
        self._identity = dict(zip(("TransactionalId", "ProducerId", "ProducerEpoch"), (self._id, *self._producer)))
        self._sequences = collections.Counter()

    def write(self, records):
        batches = collections.defaultdict(list)
        for topic, partition, value in records:
            batches[topic, partition].append((None, value.encode()))
        for key, contents in batches.items():
            batch = transactional(wire.batch_of(contents, (*self._producer, self._sequences[key])))
            try:
                retried(self._view, key, lambda node, _: node.produce_in_transaction(self._id, *key, batch))
            except wire.Refused as error:
                if error.code != producers.DUPLICATE_SEQUENCE_NUMBER:
                    raise
            self._sequences[key] += len(contents)

    def add_offsets(self, group, topic, offsets):
        partitions = [{"PartitionIndex": it, "CommittedOffset": offset} for it, offset in offsets.items()]
        fields = {**self._identity, "GroupId": group, "Topics": [{"Name": topic, "Partitions": partitions}]}

        def request(node, _):
            for result in node.call("txn_offset_commit", 5, **fields)["Topics"][0]["Partitions"]:
                accepted("txn_offset_commit", result)

        retried(self._view, (OFFSETS_TOPIC, coordinator_partition(group)), request)

    def end(self, commits):
        self._ask_for_epoch("end_txn", **self._identity, Committed=commits)

    def commit_without_waiting(self):
        with contextlib.suppress(OSError), self._view.connect(self._coordinator)[1] as node:
            node.send("end_txn", 5, **self._identity, Committed=True)

    def close(self):
        """It keeps no connection."""


@contextlib.contextmanager
def library_errors():
    try:
        yield
    # The Python binding raises SystemError if a callback runs while a fatal error is pending.
    except (confluent_kafka.KafkaException, SystemError) as error:
        raise Failed(error) from error


class LibraryProducer:
    """librdkafka, which speaks the older protocol.

    It aborts only after all records were acknowledged. An abort discards queued records and reuses their sequence
    numbers, so a broker that had received them would take the next records for duplicates.
    """

    def __init__(self, _view, transactional_id, timeout_ms):
        settings = {
            "transactional.id": transactional_id,
            "transaction.timeout.ms": timeout_ms,
            "socket.timeout.ms": min(timeout_ms, CLIENT_SETTINGS["socket.timeout.ms"]),
            "client.id": transactional_id,
        }
        self._client = confluent_kafka.Producer({**CLIENT_SETTINGS, **settings})
        self._is_open = False
        try:
            with library_errors():
                self._client.init_transactions(LIBRARY_CALL_SECONDS)
        except Failed:
            self.close()
            raise

    def write(self, records):
        results = []
        with library_errors():
            if not self._is_open:
                self._client.begin_transaction()
                self._is_open = True
            for topic, partition, value in records:
                self._client.produce(topic, value, partition=partition, on_delivery=lambda it, _: results.append(it))
            self._client.flush(LIBRARY_CALL_SECONDS)
        if len(results) < len(records) or any(error is not None for error in results):
            raise Failed(f"the results for {len(records)} records are {results}")

    def end(self, commits):
        self._is_open = False
        with library_errors():
            if commits:
                self._client.commit_transaction(LIBRARY_CALL_SECONDS)
            else:
                self._client.abort_transaction(LIBRARY_CALL_SECONDS)

    def close(self):
        """Drops the client at once, as in a crash. The client's own `close` would wait for its records."""
        self._client = None
