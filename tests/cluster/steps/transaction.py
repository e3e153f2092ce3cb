"""A transactional producer that uses raw requests, so that a scenario decides what happens between any two of them."""

import collections
import dataclasses
import socket
import struct

from tests.cluster.steps.errors import TRANSIENT, Error, succeeds
from tests.cluster.steps.group import TRANSACTION_KEY, coordinator_of
from tests.cluster.steps.topic import ATTRIBUTES_AT, CHECKSUM_AT, TRANSACTIONAL, produce_result
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS
from tests.harness.messages import Codec

STATE_TOPIC = "__transaction_state"
# Longer than any scenario.
LONG_TIMEOUT_MS = 900_000
# A leader answers NOT_ENOUGH_REPLICAS while it cannot ask the coordinator.
RETRIED = TRANSIENT | {Error.CONCURRENT_TRANSACTIONS, Error.NOT_ENOUGH_REPLICAS, Error.NOT_ENOUGH_REPLICAS_AFTER_APPEND}


@dataclasses.dataclass(frozen=True)
class Protocol:
    """The request versions that select a protocol. With V2 (KIP-890), a write adds its partition to the transaction."""

    name: str
    produce: int
    end_txn: int
    txn_offset_commit: int


V1, V2 = Protocol("v1", 11, 3, 3), Protocol("v2", 12, 5, 5)


def describe(cluster, transactional_id):
    def ask():
        coordinator = coordinator_of(cluster, transactional_id, TRANSACTION_KEY)
        return coordinator.call("describe_transactions", 0, TransactionalIds=[transactional_id])

    return succeeds(ask, "DescribeTransactions")["TransactionStates"][0]


def _transactional_batch(value, producer):
    plain = wire.batch_of([(None, value.encode())], producer)
    checked = struct.pack(">h", TRANSACTIONAL) + plain[ATTRIBUTES_AT + 2 :]
    return plain[:CHECKSUM_AT] + struct.pack(">I", wire.crc32c(checked)) + checked


class RawProducer:
    """The first write begins a transaction. Requests are retried as by a client, and other errors raise `Refused`."""

    def __init__(self, cluster, name, protocol, timeout_ms=LONG_TIMEOUT_MS):
        self.cluster, self.name, self.protocol = cluster, name, protocol
        # Without a `Connection` here, each request to the coordinator has a new one.
        self.connection = None
        self.id, self.epoch = -1, -1
        response = self._call("init_producer_id", 4, TransactionTimeoutMs=timeout_ms)
        self.id, self.epoch = response["ProducerId"], response["ProducerEpoch"]
        self._added, self._sequences = set(), collections.Counter()

    def coordinator(self):
        return coordinator_of(self.cluster, self.name, TRANSACTION_KEY)

    def state(self):
        return describe(self.cluster, self.name)["TransactionState"]

    def identity(self):
        return {"TransactionalId": self.name, "ProducerId": self.id, "ProducerEpoch": self.epoch}

    def write(self, topic, value, partition=0):
        if self.protocol is V1 and (topic.name, partition) not in self._added:
            succeeds(lambda: self._add(topic, partition), "AddPartitionsToTxn", transient=RETRIED)
            self._added.add((topic.name, partition))
        # Sequence numbers start again with each epoch.
        sequence_key = (self.id, self.epoch, topic.name, partition)
        records = _transactional_batch(value, (self.id, self.epoch, self._sequences[sequence_key]))
        options = {"partition": partition, "version": self.protocol.produce, "TransactionalId": self.name}
        succeeds(
            lambda: produce_result(topic.send(topic.leader(partition), records, **options)),
            f"producing to {topic.name} as {self.name}",
            transient=RETRIED,
        )
        self._sequences[sequence_key] += 1

    def send_offset(self, group, topic, offset):
        """Adds the group's offset for partition 0 to the transaction."""
        if self.protocol is V1:
            self._call("add_offsets_to_txn", 3, GroupId=group.name)
        topics = [{"Name": topic.name, "Partitions": [{"CommittedOffset": offset}]}]
        fields = {**self.identity(), "GroupId": group.name, "Topics": topics}
        succeeds(
            lambda: group.coordinator().call("txn_offset_commit", self.protocol.txn_offset_commit, **fields),
            f"TxnOffsetCommit of {self.name}",
            transient=RETRIED,
        )

    def end(self, commits):
        response = self._call("end_txn", self.protocol.end_txn, Committed=commits)
        self._added = set()
        if self.protocol is V2:
            self.id, self.epoch = response["ProducerId"], response["ProducerEpoch"]

    def _call(self, api, version, **fields):
        return succeeds(
            lambda: (self.connection or self.coordinator()).call(api, version, **self.identity(), **fields),
            f"{api} of {self.name}",
            transient=RETRIED,
        )

    def _add(self, topic, partition):
        fields = {**self.identity(), "Topics": [{"Name": topic.name, "Partitions": [partition]}]}
        fields = {f"V3AndBelow{name}": value for name, value in fields.items()}
        response = (self.connection or self.coordinator()).call("add_partitions_to_txn", 3, **fields)
        return {"ErrorCode": response["ResultsByTopicV3AndBelow"][0]["ResultsByPartition"][0]["PartitionErrorCode"]}


class Connection:
    """A connection to a broker that carries many requests."""

    def __init__(self, node):
        self._socket = socket.create_connection(("127.0.0.1", node.port), timeout=WAIT_SECONDS)
        self._stream = self._socket.makefile("rb")

    def call(self, api, version, **fields):
        codec = Codec(api, version)
        frame = codec.encode_request(fields)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)
        if not (size := int.from_bytes(self._stream.read(4))):
            raise ConnectionError(f"the connection closed before the {api} response")
        return codec.decode_response(self._stream.read(size))
