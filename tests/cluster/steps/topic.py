"""Writes, reads and inspects a topic with raw requests. Keys and values are text."""

import dataclasses

import wire
from cluster import until, until_equal
from messages import Request

from steps.errors import TRANSIENT, Refused, succeeds

NO_LEADER = -1
ALL = -1
TIMEOUT_MS = 50_000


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

    def send(self, node, records, acks=ALL, partition=0, timeout_ms=TIMEOUT_MS):
        """Sends one Produce request without waiting for the response."""
        data = [{"Name": self.name, "PartitionData": [{"Index": partition, "Records": records}]}]
        return Request(node.port, "produce", 10, {"Acks": acks, "TimeoutMs": timeout_ms, "TopicData": data})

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

    def fetch(self, node, offset=0, partition=0, version=12, rack="", leader_epoch=-1):
        """Makes one attempt as a consumer and returns the partition's response."""
        wanted = {"Partition": partition, "FetchOffset": offset, "CurrentLeaderEpoch": leader_epoch}
        topics = [{"Topic": self.name, "Partitions": [{**wanted, "PartitionMaxBytes": wire.FETCH_BYTES}]}]
        return node.call("fetch", version, Topics=topics, RackId=rack)["Responses"][0]["Partitions"][0]

    def offset(self, timestamp=wire.LATEST, partition=0):
        topics = [{"Name": self.name, "Partitions": [{"PartitionIndex": partition, "Timestamp": timestamp}]}]
        response = succeeds(
            lambda: self.leader(partition).call("list_offsets", 7, ReplicaId=-1, Topics=topics), "ListOffsets"
        )
        return response["Topics"][0]["Partitions"][0]["Offset"]

    def read(self, partition=0):
        """All committed values, from the leader."""
        offset, end, values = self.offset(wire.EARLIEST, partition), self.offset(wire.LATEST, partition), []
        while offset < end:
            data = succeeds(lambda: self.fetch(self.leader(partition), offset, partition), "Fetch")["Records"]
            assert data, f"{self.name} has no batch at offset {offset}, below its high watermark {end}"
            values += records_in(data).values()
            offset = max(each.last_offset for each in wire.batches(data)) + 1
        return values

    def directories(self, node):
        """The topic's directories on a node, including those that were renamed for deletion."""
        return sorted(node.log_directory.glob(f"{self.name}-[0-9]*"))

    def segments(self, node, partition=0):
        return sorted((node.log_directory / f"{self.name}-{partition}").glob("*.log"))

    def stored_bytes(self, node, partition=0):
        """The batches in a replica's segment files, without the zeros of preallocated space."""
        stored = b""
        for segment in self.segments(node, partition):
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
