"""A connection to one node, with the requests that the test sends. It never retries."""

import collections
import contextlib
import socket
import struct
import time

from tests.chaos import protection
from tests.chaos.machines import BROKER_PORT, address
from tests.harness import wire
from tests.harness.messages import Codec

TOPIC, PARTITIONS = "chaos", 6
GROUP = "readers"
VALUE_BYTES = 100
RETRY_SECONDS, CONNECT_SECONDS, HANDSHAKE_SECONDS, RESPONSE_SECONDS = 0.05, 0.2, 1, 10
PRODUCE_TIMEOUT_MS = 4000
FETCH_BYTES = 64 << 10
FAILURES = (OSError, wire.Refused)
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
CONTROL_ATTRIBUTE = 0x20
ABORT_MARKER_KEY = bytes(4)


def encode(value):
    return value.encode().ljust(VALUE_BYTES, b".")


def decode(data):
    return data.rstrip(b".").decode()


def accepted(what, result):
    if result["ErrorCode"]:
        raise wire.Refused(what, result["ErrorCode"])
    return result


def committed_values(data, aborted_transactions):
    """Leaves out markers and aborted records (KIP-98). Returns the values, and the offset after the last batch, if any."""
    starts = sorted(((it["FirstOffset"], it["ProducerId"]) for it in aborted_transactions), reverse=True)
    values, aborting, position, end = [], set(), 0, None
    for batch in wire.batches(data):
        attributes, producer_id = struct.unpack_from(">21xh20xq", data, position)
        position, end = position + batch.size_bytes, batch.last_offset + 1
        while starts and starts[-1][0] < end:
            aborting.add(starts.pop()[1])
        if not attributes & CONTROL_ATTRIBUTE:
            values += [value for _, _, value in batch.records if producer_id not in aborting]
        elif batch.records[0][1] == ABORT_MARKER_KEY:
            aborting.discard(producer_id)
    return values, end


class Connection(contextlib.AbstractContextManager):
    def __init__(self, node_id, is_obsolete=lambda: False, port=BROKER_PORT, party="client"):
        self._socket = socket.create_connection((address(node_id), port), timeout=CONNECT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context := protection.contexts.get(party):
            self._socket.settimeout(HANDSHAKE_SECONDS)
            self._socket = context.wrap_socket(self._socket, server_hostname=address(node_id))
        self._is_obsolete = is_obsolete
        self._codec, self._received = None, b""
        self._decoded, self._response = None, None

    def __exit__(self, *_):
        self._socket.close()

    def call(self, api, version, **fields):
        self.send(api, version, **fields)
        return self._receive()

    def send(self, api, version, **fields):
        self._codec = Codec(api, version)
        frame = self._codec.encode_request(fields)
        self._socket.settimeout(CONNECT_SECONDS)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)

    def _receive(self):
        deadline = time.monotonic() + RESPONSE_SECONDS
        self._socket.settimeout(RETRY_SECONDS)
        while len(self._received) < (size := 4 + int.from_bytes(self._received[:4])):
            try:
                if not (part := self._socket.recv(FETCH_BYTES)):
                    raise ConnectionError(f"the connection closed during {self._codec.api}")
                self._received += part
            except TimeoutError:
                if self._is_obsolete() or time.monotonic() > deadline:
                    raise TimeoutError(f"no response to {self._codec.api}") from None
        frame, self._received = self._received[4:size], self._received[size:]
        # The watchers get the same metadata ten times a second, and decoding it is the test's largest cost.
        if (received := (self._codec.api, self._codec.version, frame)) != self._decoded:
            self._decoded, self._response = received, self._codec.decode_response(frame)
        return self._response

    def partitions(self):
        topics = self.call("metadata", 8, Topics=None)["Topics"]
        return {(topic["Name"], it["PartitionIndex"]): it for topic in topics for it in topic["Partitions"]}

    def latest(self, topic, partition, epoch, isolation=READ_UNCOMMITTED):
        wanted = {"PartitionIndex": partition, "CurrentLeaderEpoch": epoch, "Timestamp": wire.LATEST}
        topics = [{"Name": topic, "Partitions": [wanted]}]
        response = self.call("list_offsets", 5, ReplicaId=-1, IsolationLevel=isolation, Topics=topics)
        return accepted("list offsets", response["Topics"][0]["Partitions"][0])["Offset"]

    def producer_id(self):
        response = accepted("init producer id", self.call("init_producer_id", 1, TransactionalId=None))
        return response["ProducerId"], response["ProducerEpoch"]

    def send_batch(self, partition, batch):
        data = [{"Name": TOPIC, "PartitionData": [{"Index": partition, "Records": batch}]}]
        self.send("produce", 8, Acks=-1, TimeoutMs=PRODUCE_TIMEOUT_MS, TopicData=data)

    def receive_offset(self):
        """The base offset of the oldest batch in flight."""
        return accepted("produce", self._receive()["Responses"][0]["PartitionResponses"][0])["BaseOffset"]

    def produce_in_transaction(self, transactional_id, topic, partition, batch):
        """From version 12 on, the leader adds the partition to the transaction."""
        data = [{"Name": topic, "PartitionData": [{"Index": partition, "Records": batch}]}]
        self.send("produce", 12, TransactionalId=transactional_id, Acks=-1, TimeoutMs=PRODUCE_TIMEOUT_MS, TopicData=data)
        return self.receive_offset()

    def fetch(self, partition, epoch, offset, topic=TOPIC):
        """Returns [(offset, value)]."""
        batches = wire.batches(self._fetch(topic, partition, epoch, offset, READ_UNCOMMITTED)["Records"] or b"")
        return [(at, decode(value)) for batch in batches for at, _, value in batch.records]

    def fetch_committed(self, topic, partition, epoch, offset):
        """Returns the values and the next offset. `offset` must be the start of a batch."""
        result = self._fetch(topic, partition, epoch, offset, READ_COMMITTED)
        values, end = committed_values(result["Records"] or b"", result["AbortedTransactions"] or [])
        return values, end or offset

    def _fetch(self, topic, partition, epoch, offset, isolation):
        wanted = {"Partition": partition, "CurrentLeaderEpoch": epoch, "FetchOffset": offset}
        topics = [{"Topic": topic, "Partitions": [{**wanted, "PartitionMaxBytes": FETCH_BYTES}]}]
        response = accepted("fetch", self.call("fetch", 11, IsolationLevel=isolation, Topics=topics))
        return accepted("fetch", response["Responses"][0]["Partitions"][0])

    def commit(self, group, partition, offset):
        topics = [{"Name": TOPIC, "Partitions": [{"PartitionIndex": partition, "CommittedOffset": offset}]}]
        response = self.call("offset_commit", 7, GroupId=group, Topics=topics)
        return accepted("commit", response["Topics"][0]["Partitions"][0])

    def committed(self, group, partitions, topic=TOPIC, stable=False):
        topics = [{"Name": topic, "PartitionIndexes": list(partitions)}]
        response = self.call("offset_fetch", 7, GroupId=group, Topics=topics, RequireStable=stable)
        accepted("offset fetch", response)
        results = [accepted("offset fetch", it) for it in response["Topics"][0]["Partitions"]]
        return {it["PartitionIndex"]: it["CommittedOffset"] for it in results}

    def producers(self, keys):
        """Returns [((topic, partition), producer state)] for these partitions."""
        indexes = collections.defaultdict(list)
        for topic, partition in keys:
            indexes[topic].append(partition)
        topics = [{"Name": topic, "PartitionIndexes": partitions} for topic, partitions in indexes.items()]
        return [
            ((topic["Name"], partition["PartitionIndex"]), producer)
            for topic in self.call("describe_producers", 0, Topics=topics)["Topics"]
            for partition in topic["Partitions"]
            for producer in accepted("describe producers", partition)["ActiveProducers"]
        ]

    def transactions(self):
        """Describes every transactional id that this node coordinates."""
        listed = accepted("list transactions", self.call("list_transactions", 0))["TransactionStates"]
        response = self.call("describe_transactions", 0, TransactionalIds=[it["TransactionalId"] for it in listed])
        return [accepted("describe transactions", it) for it in response["TransactionStates"]]
