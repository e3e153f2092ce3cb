"""A connection to one node, with the requests that the test sends. It never retries."""

import contextlib
import select
import socket
import struct
import time

import wire
from machines import BROKER_PORT, address
from messages import Codec

TOPIC, PARTITIONS = "chaos", 6
GROUP = "readers"
VALUE_BYTES = 100
RETRY_SECONDS, CONNECT_SECONDS, RESPONSE_SECONDS = 0.05, 0.2, 10
PRODUCE_TIMEOUT_MS = 4000
FETCH_BYTES = 64 << 10
FAILURES = (OSError, wire.Refused)


def encode(value):
    return value.encode().ljust(VALUE_BYTES, b".")


def decode(data):
    return data.rstrip(b".").decode()


def accepted(what, result):
    if result["ErrorCode"]:
        raise wire.Refused(what, result["ErrorCode"])
    return result


class Connection(contextlib.AbstractContextManager):
    def __init__(self, node_id, is_obsolete=lambda: False, port=BROKER_PORT):
        self._socket = socket.create_connection((address(node_id), port), timeout=CONNECT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._is_obsolete = is_obsolete
        self._codec, self._received = None, b""

    def __exit__(self, *_):
        self._socket.close()

    def call(self, api, version, **fields):
        self._send(api, version, **fields)
        return self._receive()

    def _send(self, api, version, **fields):
        self._codec = Codec(api, version)
        frame = self._codec.encode_request(fields)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)

    def _receive(self):
        deadline = time.monotonic() + RESPONSE_SECONDS
        while len(self._received) < (size := 4 + int.from_bytes(self._received[:4])):
            if select.select([self._socket], [], [], RETRY_SECONDS)[0]:
                if not (part := self._socket.recv(FETCH_BYTES)):
                    raise ConnectionError(f"the connection closed during {self._codec.api}")
                self._received += part
            elif self._is_obsolete() or time.monotonic() > deadline:
                raise TimeoutError(f"no response to {self._codec.api}")
        frame, self._received = self._received[4:size], self._received[size:]
        return self._codec.decode_response(frame)

    def partitions(self):
        topics = self.call("metadata", 8, Topics=None)["Topics"]
        return {(topic["Name"], it["PartitionIndex"]): it for topic in topics for it in topic["Partitions"]}

    def latest(self, topic, partition, epoch):
        wanted = {"PartitionIndex": partition, "CurrentLeaderEpoch": epoch, "Timestamp": wire.LATEST}
        response = self.call("list_offsets", 5, ReplicaId=-1, Topics=[{"Name": topic, "Partitions": [wanted]}])
        return accepted("list offsets", response["Topics"][0]["Partitions"][0])["Offset"]

    def producer_id(self):
        response = accepted("init producer id", self.call("init_producer_id", 1, TransactionalId=None))
        return response["ProducerId"], response["ProducerEpoch"]

    def send_batch(self, partition, batch):
        data = [{"Name": TOPIC, "PartitionData": [{"Index": partition, "Records": batch}]}]
        self._send("produce", 8, Acks=-1, TimeoutMs=PRODUCE_TIMEOUT_MS, TopicData=data)

    def receive_offset(self):
        """The base offset of the oldest batch in flight."""
        return accepted("produce", self._receive()["Responses"][0]["PartitionResponses"][0])["BaseOffset"]

    def fetch(self, partition, epoch, offset):
        """Returns [(offset, value)]."""
        wanted = {"Partition": partition, "CurrentLeaderEpoch": epoch, "FetchOffset": offset}
        topics = [{"Topic": TOPIC, "Partitions": [{**wanted, "PartitionMaxBytes": FETCH_BYTES}]}]
        response = accepted("fetch", self.call("fetch", 11, Topics=topics))
        batches = wire.batches(accepted("fetch", response["Responses"][0]["Partitions"][0])["Records"] or b"")
        return [(at, decode(value)) for batch in batches for at, _, value in batch.records]

    def commit(self, group, partition, offset):
        topics = [{"Name": TOPIC, "Partitions": [{"PartitionIndex": partition, "CommittedOffset": offset}]}]
        response = self.call("offset_commit", 7, GroupId=group, Topics=topics)
        return accepted("commit", response["Topics"][0]["Partitions"][0])

    def committed(self, group, partitions):
        topics = [{"Name": TOPIC, "PartitionIndexes": list(partitions)}]
        response = accepted("offset fetch", self.call("offset_fetch", 5, GroupId=group, Topics=topics))
        results = [accepted("offset fetch", it) for it in response["Topics"][0]["Partitions"]]
        return {it["PartitionIndex"]: it["CommittedOffset"] for it in results}
