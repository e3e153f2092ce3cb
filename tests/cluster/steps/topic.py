"""Writes, reads and inspects a topic with raw requests. Keys and values are text."""

import dataclasses
import struct

from tests.cluster.steps.errors import TRANSIENT, Refused, succeeds
from tests.cluster.steps.scenario import equal
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, until, until_equal
from tests.harness.messages import Request

NO_LEADER = -1
ALL = -1
TIMEOUT_MS = 50_000
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
# Bits of a batch's attributes.
TRANSACTIONAL, CONTROL = 0x10, 0x20
# The positions of fields in a batch.
CHECKSUM_AT, ATTRIBUTES_AT, PRODUCER_ID_AT = 17, 21, 43
ABORT_MARKER_KEY = bytes(4)


@dataclasses.dataclass
class Partition:
    leader: int
    replicas: list
    isr: set
    elr: set
    leader_epoch: int


def numbered(count, size=0):
    """Distinct values of at least `size` characters."""
    return [f"value-{number:04}".ljust(size, ".") for number in range(count)]


def batch(value, producer_id=None, sequence=0, key=None):
    producer = (-1, -1, -1) if producer_id is None else (producer_id, 0, sequence)
    return wire.batch_of([(key and key.encode(), value.encode())], producer)


def records_in(data):
    """The values in record batches, by offset."""
    return {offset: value.decode() for each in wire.batches(data or b"") for offset, _, value in each.records}


def judged_records(fetched):
    """Yields the key, the value and whether it is aborted, for each record of a read_committed fetch. Skips markers."""
    first_offsets = [(it["FirstOffset"], it["ProducerId"]) for it in fetched["AbortedTransactions"] or ()]
    coming, aborting, at = sorted(first_offsets, reverse=True), set(), 0
    for each in wire.batches(fetched["Records"]):
        (attributes,) = struct.unpack_from(">h", fetched["Records"], at + ATTRIBUTES_AT)
        (producer_id,) = struct.unpack_from(">q", fetched["Records"], at + PRODUCER_ID_AT)
        at += each.size_bytes
        while coming and coming[-1][0] <= each.last_offset:
            aborting.add(coming.pop()[1])
        for _, key, value in each.records:
            if not attributes & CONTROL:
                yield key and key.decode(), value.decode(), bool(attributes & TRANSACTIONAL) and producer_id in aborting
            elif key == ABORT_MARKER_KEY:
                aborting.discard(producer_id)


def produce_result(request):
    return request.response()["Responses"][0]["PartitionResponses"][0]


def new_producer_id(node):
    fields = {"TransactionalId": None, "TransactionTimeoutMs": TIMEOUT_MS}
    return succeeds(lambda: node.call("init_producer_id", 1, **fields), "InitProducerId")["ProducerId"]


class Topic:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def seen_by(self, node):
        """The partitions in one broker's metadata. The list is empty if the topic is unknown."""
        (topic,) = node.call("describe_topic_partitions", 0, Topics=[{"Name": self.name}])["Topics"]
        return [
            Partition(
                leader=row["LeaderId"],
                replicas=row["ReplicaNodes"],
                isr=set(row["IsrNodes"]),
                elr=set(row["EligibleLeaderReplicas"] or ()),
                leader_epoch=row["LeaderEpoch"],
            )
            for row in sorted(topic["Partitions"], key=lambda row: row["PartitionIndex"])
        ]

    def wait(self, holds, what):
        """Waits until all running brokers report the same partitions and `holds` for each. Returns the partitions."""
        return until(
            lambda: [self.seen_by(node) for node in self.cluster.brokers],
            f"{self.name} {what} on all brokers",
            lambda views: views[0] and all(view == views[0] for view in views) and all(map(holds, views[0])),
        )[0]

    def partitions(self):
        return self.wait(lambda _: True, "is the same")

    def expect(self, **fields):
        return self.wait(lambda partition: vars(partition) | fields == vars(partition), f"has {fields}")

    def wait_in_sync(self):
        return self.wait(lambda partition: partition.isr == set(partition.replicas), "is fully in sync")

    def leader(self, partition=0):
        running = {node.id: node for node in self.cluster.brokers}
        return until(lambda: running.get(self.partitions()[partition].leader), f"{self.name} has a running leader")

    def send(self, node, records, acks=ALL, partition=0, timeout_ms=TIMEOUT_MS, version=10, **fields):
        """Sends one Produce request without waiting for the response."""
        data = [{"Name": self.name, "PartitionData": [{"Index": partition, "Records": records}]}]
        return Request(node.port, "produce", version, {"Acks": acks, "TimeoutMs": timeout_ms, "TopicData": data, **fields})

    def produce(self, node, records, **options):
        """Makes one attempt and returns its error code."""
        return produce_result(self.send(node, records, **options))["ErrorCode"]

    def append(self, records, acks=ALL, partition=0):
        """Sends a batch to the leader, with retries, and returns its offset."""
        return succeeds(
            lambda: produce_result(self.send(self.leader(partition), records, acks, partition)),
            f"producing to {self.name}",
        )["BaseOffset"]

    def write(self, *values, acks=ALL, partition=0, key=None):
        """Writes one batch per value. The producer is idempotent, so a retry adds no duplicate."""
        leader = self.leader(partition)
        producer_id = new_producer_id(leader)
        for sequence, value in enumerate(values):
            records = batch(value, producer_id, sequence, key)
            code = self.produce(leader, records, acks=acks, partition=partition)
            if code in TRANSIENT:
                self.append(records, acks, partition)
            elif code:
                raise Refused(code, f"producing to {self.name}")

    def fetch(self, node, offset=0, partition=0, version=12, rack="", leader_epoch=-1, isolation=READ_UNCOMMITTED):
        """Makes one attempt as a consumer and returns the partition's response."""
        wanted = {"Partition": partition, "FetchOffset": offset, "CurrentLeaderEpoch": leader_epoch}
        topics = [{"Topic": self.name, "Partitions": [{**wanted, "PartitionMaxBytes": wire.FETCH_BYTES}]}]
        response = node.call("fetch", version, Topics=topics, RackId=rack, IsolationLevel=isolation)
        return response["Responses"][0]["Partitions"][0]

    def offset(self, timestamp=wire.LATEST, partition=0, isolation=READ_UNCOMMITTED):
        topics = [{"Name": self.name, "Partitions": [{"PartitionIndex": partition, "Timestamp": timestamp}]}]
        fields = {"ReplicaId": -1, "IsolationLevel": isolation, "Topics": topics}
        response = succeeds(lambda: self.leader(partition).call("list_offsets", 7, **fields), "ListOffsets")
        return response["Topics"][0]["Partitions"][0]["Offset"]

    def last_stable_offset(self, partition=0):
        return self.offset(wire.LATEST, partition, READ_COMMITTED)

    def has_open_transaction(self, partition=0):
        return self.last_stable_offset(partition) < self.offset(wire.LATEST, partition)

    def _fetch_all(self, partition, isolation):
        """Yields the leader's responses from the start of the log to the end that this isolation level sees."""
        offset, end = self.offset(wire.EARLIEST, partition), self.offset(wire.LATEST, partition, isolation)
        while offset < end:
            found = succeeds(lambda: self.fetch(self.leader(partition), offset, partition, isolation=isolation), "Fetch")
            assert found["Records"], f"{self.name} has no batch at offset {offset}, below its end {end}"
            yield found
            offset = max(each.last_offset for each in wire.batches(found["Records"])) + 1

    def read(self, partition=0):
        """All values below the high watermark, from the leader."""
        fetches = self._fetch_all(partition, READ_UNCOMMITTED)
        return [value for fetched in fetches for value in records_in(fetched["Records"]).values()]

    def read_pairs(self, partition=0):
        """Like `read`, but returns each key and value as bytes or None."""
        batches = (each for it in self._fetch_all(partition, READ_UNCOMMITTED) for each in wire.batches(it["Records"]))
        return [(key, value) for each in batches for _, key, value in each.records]

    def read_stable(self, partition=0):
        """The `judged_records` below the last stable offset."""
        return [record for it in self._fetch_all(partition, READ_COMMITTED) for record in judged_records(it)]

    def read_committed(self, partition=0):
        """The values that a read_committed consumer gets."""
        return [value for _, value, is_aborted in self.read_stable(partition) if not is_aborted]

    def expect_committed(self, values, seconds=WAIT_SECONDS):
        """Waits until no transaction is open. A read_committed consumer must then get these values in each partition."""
        for partition in range(len(self.partitions())):
            name = f"{self.name}-{partition}"
            until(lambda: not self.has_open_transaction(partition), f"{name} has no open transaction", seconds=seconds)
            equal(values, self.read_committed(partition), f"the committed values of {name}")

    def directories(self, node):
        """The topic's directories on a node, including those that were renamed for deletion."""
        return sorted(node.log_directory.glob(f"{self.name}-[0-9]*"))

    def segments(self, node, partition=0):
        return sorted((node.log_directory / f"{self.name}-{partition}").glob("*.log"))

    def stored_bytes(self, node, partition=0, segments=None):
        """The batches in a replica's segment files, without the zeros of preallocated space."""
        stored = b""
        for segment in segments or self.segments(node, partition):
            data, end = segment.read_bytes(), 0
            while length := int.from_bytes(data[end + 8 : end + 12]):
                end += 12 + length
            stored += data[:end]
        return stored

    def stored(self, node, partition=0):
        """The values in a replica's files, by offset. None if a batch is damaged or half written."""
        try:
            return records_in(self.stored_bytes(node, partition))
        except ValueError:
            return None

    def expect_stored(self, nodes, values, partition=0):
        """Waits until the replicas hold exactly these values from offset 0, in identical bytes."""
        for node in nodes:
            until_equal(dict(enumerate(values)), lambda: self.stored(node, partition), f"{self.name} on {node}")
        until(lambda: len({self.stored_bytes(node, partition) for node in nodes}) == 1, "the replicas are identical")


def all_topics(cluster):
    return [Topic(cluster, it["Name"]) for it in cluster.brokers[0].call("metadata", 12, Topics=None)["Topics"]]
