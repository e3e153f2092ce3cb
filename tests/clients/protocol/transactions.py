"""A transactional producer made of raw requests. The broker must be the only one, and so the coordinator.

Requests are repeated while the coordinator is not ready or answers CONCURRENT_TRANSACTIONS. Millstream holds a request
back in those cases, so only the final answers are comparable.
"""

import copy
import dataclasses

from tests.clients.protocol.batches import TRANSACTIONAL, batch
from tests.clients.protocol.broker import LATEST, READ_COMMITTED, TIMEOUT_MS, Error, final_answer
from tests.clients.python.suite import equal, eventually, name

TRANSACTION_KEY = 1
# No transaction times out while a case runs.
TRANSACTION_TIMEOUT_MS = 600_000
ABORT, COMMIT = False, True
EMPTY, ONGOING, ABORTED, COMMITTED = "Empty", "Ongoing", "CompleteAbort", "CompleteCommit"


@dataclasses.dataclass(frozen=True)
class Protocol:
    """The request versions of a client."""

    name: str
    produce: int
    txn_offset_commit: int
    end_txn: int

    def __repr__(self):
        return self.name


# With V2 (KIP-890), the broker adds partitions to the transaction, and each EndTxn raises the producer epoch.
V1, V2 = Protocol("V1", 9, 3, 3), Protocol("V2", 12, 5, 5)


def check_table(expected, probe):
    """Calls `probe` with each key of the table, and reports all rows that differ."""
    rows = [(key, value, probe(*key) if isinstance(key, tuple) else probe(key)) for key, value in expected.items()]
    wrong = [f"{key}: expected {value!r}, got {found!r}" for key, value, found in rows if found != value]
    assert not wrong, "\n".join(wrong)


def ends(broker, topic):
    """The last stable offset and the high watermark of partition 0."""
    return broker.offset(topic, LATEST, READ_COMMITTED), broker.offset(topic, LATEST)


def group_offset(broker, group, topic, version=8, require_stable=True):
    """The group's offset for partition 0, or the partition's error."""
    topics = [{"Name": topic, "PartitionIndexes": [0]}]
    groups = [{"GroupId": group, "Topics": [{**topics[0], "TopicId": broker.topic_ids[topic]}]}]
    fields = {"GroupId": group, "Topics": topics, "Groups": groups, "RequireStable": require_stable}
    response = broker.call("offset_fetch", version, **fields)
    result = response["Groups"][0] if version >= 8 else response
    equal(Error.NONE, result["ErrorCode"], "OffsetFetch")
    (partition,) = result["Topics"][0]["Partitions"]
    if partition["ErrorCode"]:
        equal(-1, partition["CommittedOffset"], "the offset beside an error")
        return Error(partition["ErrorCode"])
    return partition["CommittedOffset"]


def partition_errors(topics):
    """The codes of an AddPartitionsToTxn result, ordered by topic and partition."""
    results = {(topic["Name"], it["PartitionIndex"]): it for topic in topics for it in topic["ResultsByPartition"]}
    return [results[key]["PartitionErrorCode"] for key in sorted(results)]


def produce_together(broker, topic, batches):
    """Sends a request for each (producer, partition, sequence) in one write. Returns the error and the offset of each."""

    def request(producer, partition, sequence):
        records = batch(flags=TRANSACTIONAL, producer=(producer.id, producer.epoch, sequence))
        data = [{"Name": topic, "PartitionData": [{"Index": partition, "Records": records}]}]
        fields = {"TransactionalId": producer.transactional_id, "Acks": -1, "TimeoutMs": TIMEOUT_MS, "TopicData": data}
        return "produce", producer.protocol.produce, fields

    responses = broker.call_together([request(*row) for row in batches])
    results = [response["Responses"][0]["PartitionResponses"][0] for response in responses]
    return [(result["ErrorCode"], result["BaseOffset"]) for result in results]


class Producer:
    """Methods that are named after a request return its error. `start`, `write` and `finish` must succeed."""

    def __init__(self, broker, protocol=V2, transactional_id=None):
        self.broker, self.protocol = broker, protocol
        self.transactional_id = name("transactional") if transactional_id is None else transactional_id
        self.id = self.epoch = -1
        self._sequences = {}

    def start(self, **fields):
        self.broker.call("find_coordinator", 3, Key=self.transactional_id, KeyType=TRANSACTION_KEY)
        equal(Error.NONE, self.init_producer_id(**fields), "InitProducerId")
        return self

    def successor(self):
        """A new instance with the same transactional id. It has not started yet."""
        return Producer(self.broker, self.protocol, self.transactional_id)

    def shifted(self, epoch=0, producer_id=0):
        """A copy whose epoch and producer id differ by these amounts."""
        other = copy.copy(self)
        other.epoch, other.id = self.epoch + epoch, self.id + producer_id
        return other

    def write(self, topic, **header):
        if self.protocol is V1:
            equal([Error.NONE], self.add_partitions({topic: [0]}), "AddPartitionsToTxn")
        equal(Error.NONE, self.produce(topic, **header), "Produce")
        return self

    def write_offset(self, group, topic, offset):
        if self.protocol is V1:
            equal(Error.NONE, self.add_offsets(group), "AddOffsetsToTxn")
        equal(Error.NONE, self.txn_offset_commit(group, topic, offset), "TxnOffsetCommit")
        return self

    def finish(self, result):
        """Ends the transaction and waits for its markers."""
        equal(Error.NONE, self.end_txn(result), "EndTxn")
        equal(COMMITTED if result else ABORTED, self.settled()["TransactionState"], "state")
        return self

    def describe(self):
        response = self.broker.call("describe_transactions", 0, TransactionalIds=[self.transactional_id])
        return response["TransactionStates"][0]

    def settled(self):
        """The description, once no markers are being written."""
        eventually("the markers are written", lambda: not self.describe()["TransactionState"].startswith("Prepare"))
        return self.describe()

    def progress(self):
        """The settled state, and how far the coordinator's epoch is above this producer's."""
        described = self.settled()
        return described["TransactionState"], described["ProducerEpoch"] - self.epoch

    def partitions(self):
        return {topic["Topic"]: sorted(topic["Partitions"]) for topic in self.describe()["Topics"]}

    def identity(self):
        return {"TransactionalId": self.transactional_id, "ProducerId": self.id, "ProducerEpoch": self.epoch}

    def init_producer_id(self, version=5, **fields):
        """Sends the current producer id and epoch, if there are any, and adopts the new ones."""
        fields = {**self.identity(), "TransactionTimeoutMs": TRANSACTION_TIMEOUT_MS, **fields}
        return final_answer(lambda: self._adopt(self.broker.call("init_producer_id", version, **fields)))

    def add_partitions(self, topics, version=3, verify_only=False):
        topics = [{"Name": topic, "Partitions": partitions} for topic, partitions in topics.items()]
        transaction = {**self.identity(), "Topics": topics}
        fields = {f"V3AndBelow{key}": value for key, value in transaction.items()}
        fields["Transactions"] = [{**transaction, "VerifyOnly": verify_only}]

        def send():
            response = self.broker.call("add_partitions_to_txn", version, **fields)
            if version <= 3:
                return partition_errors(response["ResultsByTopicV3AndBelow"])
            return partition_errors(response["ResultsByTransaction"][0]["TopicResults"])

        return final_answer(send)

    def add_offsets(self, group, version=3):
        fields = {**self.identity(), "GroupId": group}
        return final_answer(lambda: self.broker.call("add_offsets_to_txn", version, **fields)["ErrorCode"])

    def produce(self, topic, version=None, flags=TRANSACTIONAL, skip=0, **header):
        """Sends one record to partition 0. Its sequence number is `skip` above the next one."""
        key = (topic, self.id, self.epoch)
        sequence = self._sequences.get(key, 0) + skip
        records = batch(flags=flags, producer=(self.id, self.epoch, sequence), **header)
        version, fields = version or self.protocol.produce, {"TransactionalId": self.transactional_id}
        error = final_answer(lambda: self.broker.produce(topic, records, version, **fields)["ErrorCode"])
        if error == Error.NONE:
            self._sequences[key] = sequence + 1
        return error

    def txn_offset_commit(self, group, topic, offset, version=None, partition=None, **fields):
        """`partition` has further fields of the partition."""
        partitions = [{"CommittedOffset": offset, **(partition or {})}]
        version = self.protocol.txn_offset_commit if version is None else version
        topic_id = self.broker.topic_ids.get(topic, b"unknown topic id")
        fields |= {**self.identity(), "GroupId": group}
        fields["Topics"] = [{"Name": topic, "TopicId": topic_id, "Partitions": partitions}]

        def send():
            response = self.broker.call("txn_offset_commit", version, **fields)
            return response["Topics"][0]["Partitions"][0]["ErrorCode"]

        return final_answer(send)

    def end_txn(self, result, version=None):
        version = self.protocol.end_txn if version is None else version
        fields = {**self.identity(), "Committed": result}
        return final_answer(lambda: self._adopt(self.broker.call("end_txn", version, **fields)))

    def _adopt(self, response):
        if response["ErrorCode"] == Error.NONE and "ProducerId" in response:
            self.id, self.epoch = response["ProducerId"], response["ProducerEpoch"]
        return response["ErrorCode"]


def producer_in(state, broker, topic, protocol=V2):
    """A producer whose transaction is in this state. Its epoch is above 0, so that an older one exists."""
    producer = Producer(broker, protocol).start().successor().start()
    if state != EMPTY:
        producer.write(topic)
    return producer.finish(state == COMMITTED) if state in (ABORTED, COMMITTED) else producer
