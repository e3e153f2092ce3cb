"""Transactions at the partition leader: Produce, markers, DescribeProducers and the isolation levels."""

import struct

from tests.clients.protocol.batches import TRANSACTIONAL, batch, now
from tests.clients.protocol.broker import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    TIMEOUT_MS,
    Broker,
    Error,
)
from tests.clients.protocol.fetch_cases import MIB, SILENCE_SECONDS, VERSIONS, receive_partitions, send_fetch
from tests.clients.protocol.transactions import (
    ABORT,
    COMMIT,
    COMMITTED,
    EMPTY,
    V1,
    V2,
    Producer,
    check_table,
    ends,
    producer_in,
)
from tests.clients.python.suite import Suite, equal, name
from tests.harness import wire

CASES = Suite()
OK, OLD_EPOCH, OUT_OF_ORDER = Error.NONE, Error.INVALID_PRODUCER_EPOCH, Error.OUT_OF_ORDER_SEQUENCE_NUMBER
LEVELS = (READ_UNCOMMITTED, READ_COMMITTED)
CONTROL = 0x20


def describe_producers(broker, topic, partition=0):
    response = broker.call("describe_producers", 0, Topics=[{"Name": topic, "PartitionIndexes": [partition]}])
    return response["Topics"][0]["Partitions"][0]


def active_producer(producer, topic):
    return {it["ProducerId"]: it for it in describe_producers(producer.broker, topic)["ActiveProducers"]}[producer.id]


def fetch(broker, topic, isolation, offset, version=12, max_bytes=MIB):
    partitions = {topic: [{"FetchOffset": offset, "PartitionMaxBytes": max_bytes}]}
    send_fetch(broker, version, partitions, IsolationLevel=isolation, MinBytes=0)
    return receive_partitions(broker)[0]


def offsets_in(result):
    return [it.base_offset for it in wire.batches(result["Records"])]


def aborted_in(result):
    return {(it["ProducerId"], it["FirstOffset"]) for it in result["AbortedTransactions"]}


@CASES.case("core")
def a_transactional_batch_needs_its_partition_in_the_transaction(broker):
    topic, other, producer = broker.new_topic(), broker.new_topic(), Producer(broker, V1).start()
    refused = [Error.INVALID_TXN_STATE] * 8 + [Error.TRANSACTION_ABORTABLE]
    equal(refused, [producer.produce(topic, version) for version in range(3, 12)], "without a transaction")
    producer.write(other)
    equal(refused, [producer.produce(topic, version) for version in range(3, 12)], "with another partition")
    for version in (9, 12):
        records = batch(flags=TRANSACTIONAL, producer=(producer.id, producer.epoch, 1))
        result = broker.produce(other, records, version, TransactionalId=None)
        equal(Error.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, result["ErrorCode"], "without a transactional id")
        equal(Error.INVALID_RECORD, producer.produce(other, version, flags=TRANSACTIONAL | CONTROL), "a marker")
    equal([(0, 0), (0, 1)], [ends(broker, it) for it in (topic, other)], "nothing was appended")
    equal(OK, producer.produce(topic, 12), "version 12 adds the partition")
    equal({topic: [0], other: [0]}, producer.partitions(), "partitions")
    producer.finish(COMMIT)
    equal([(2, 2), (2, 2)], [ends(broker, it) for it in (topic, other)], "after the commit")


@CASES.case("core")
def produce_refuses_late_fenced_and_plain_batches_of_a_transactional_producer(broker):
    for protocol, late_error in ((V1, Error.INVALID_TXN_STATE), (V2, OLD_EPOCH)):
        topic, unused, producer = broker.new_topic(), broker.new_topic(), Producer(broker, protocol).start()
        if protocol is V2:
            equal(OUT_OF_ORDER, producer.produce(topic, skip=5), "the first sequence number must be 0")
        producer.write(topic)
        equal(OK, producer.produce(topic, skip=-1), "a retry")
        equal(OUT_OF_ORDER, producer.produce(topic, skip=1), "a gap")
        for sender in (producer, producer.shifted(1)):
            equal(Error.INVALID_TXN_STATE, sender.produce(topic, flags=0), "a plain batch inside the transaction")
        equal((0, 1), ends(broker, topic), "in the transaction")

        delayed = producer.shifted()
        producer.finish(COMMIT)
        equal(late_error, delayed.produce(topic), f"{protocol}: a batch that arrives after the marker")
        equal(((COMMITTED, 0), (2, 2)), (producer.progress(), ends(broker, topic)), "it opens no transaction")

        producer.write(topic)
        equal(OUT_OF_ORDER, producer.produce(topic, skip=1), "a gap in the next transaction")
        successor = producer.successor().start()
        errors = [producer.produce(topic), producer.produce(topic, flags=0), producer.produce(unused)]
        equal([OLD_EPOCH] * 3, errors, f"{protocol}: a fenced producer")
        equal(((EMPTY, 0), (4, 4), (0, 0)), (successor.progress(), ends(broker, topic), ends(broker, unused)), "fenced")
        equal(OK, successor.produce(topic, flags=0), "a plain batch outside a transaction")
        equal((5, 5), ends(broker, topic), "it is stable at once")


@CASES.case("core")
def describe_producers_shows_open_transactions(broker):
    def state(producer):
        found = active_producer(producer, topic)
        has_marker = found["CoordinatorEpoch"] >= 0
        return found["ProducerEpoch"], found["LastSequence"], has_marker, found["CurrentTxnStartOffset"]

    topic, written = broker.new_topic(), now() - 60_000
    broker.append(topic, batch())
    equal([], describe_producers(broker, topic)["ActiveProducers"], "a producer without an id")
    old, new = (Producer(broker, it).start().write(topic).write(topic, timestamp=written) for it in (V1, V2))
    equal([(0, 1, False, 1), (0, 1, False, 3)], [state(old), state(new)], "open transactions")
    equal(written, active_producer(old, topic)["LastTimestamp"], "timestamp")
    equal([(0, 1, True, -1), (1, -1, True, -1)], [state(old.finish(ABORT)), state(new.finish(COMMIT))], "ended")
    equal([(0, 2, True, 7), (1, 0, True, 8)], [state(old.write(topic)), state(new.write(topic))], "the next ones")
    table = {
        (topic, 7): Error.UNKNOWN_TOPIC_OR_PARTITION,
        (name("unknown"), 0): Error.UNKNOWN_TOPIC_OR_PARTITION,
        ("not valid", 0): Error.INVALID_TOPIC_EXCEPTION,
    }
    check_table(table, lambda *partition: describe_producers(broker, *partition)["ErrorCode"])


def write_marker(producer, topics, coordinator_epoch, version=1, transaction_version=0):
    """Writes an abort marker. Returns the error of each partition."""
    marker = {
        "ProducerId": producer.id,
        "ProducerEpoch": producer.epoch,
        "Topics": [{"Name": topic, "PartitionIndexes": partitions} for topic, partitions in topics.items()],
        "CoordinatorEpoch": coordinator_epoch,
        "TransactionVersion": transaction_version,
    }
    (result,) = producer.broker.call("write_txn_markers", version, Markers=[marker])["Markers"]
    equal(producer.id, result["ProducerId"], "producer id")
    return {(of["Name"], it["PartitionIndex"]): it["ErrorCode"] for of in result["Topics"] for it in of["Partitions"]}


@CASES.case("core")
def write_txn_markers_refuses_stale_epochs(broker):
    def probe(version, transaction_version, epoch, coordinator_epoch):
        topic = broker.new_topic()
        producer = producer_in(COMMITTED, broker, topic).write(topic)
        coordinator_epoch += active_producer(producer, topic)["CoordinatorEpoch"]
        arguments = (producer.shifted(epoch), {topic: [0]}, coordinator_epoch, version, transaction_version)
        if error := write_marker(*arguments)[topic, 0]:
            equal((2, 3), ends(broker, topic), "the transaction stays open")
            return error
        equal((4, 4), ends(broker, topic), "the transaction has ended")
        equal({(producer.id, 2)}, aborted_in(fetch(broker, topic, READ_COMMITTED, 0)), "aborted transactions")
        return write_marker(*arguments)[topic, 0]

    # Both epochs are relative to those that the partition has. A marker that is accepted is sent twice.
    table = {
        (1, 0, -1, 0): OLD_EPOCH,
        (1, 0, 0, 0): OK,
        (1, 0, 1, -1): Error.TRANSACTION_COORDINATOR_FENCED,
        (2, 1, 0, 1): OK,
        # With V2, a marker with the epoch of the open transaction belongs to the previous one (KIP-1228).
        (2, 2, 0, 0): OLD_EPOCH,
        (2, 2, 1, 0): OK,
    }
    check_table(table, probe)
    topic, missing, unknown = broker.new_topic(), name("unknown"), Error.UNKNOWN_TOPIC_OR_PARTITION
    errors = write_marker(Producer(broker).start(), {topic: [0, 7], missing: [0]}, 0)
    equal({(topic, 0): OK, (topic, 7): unknown, (missing, 0): unknown}, errors, "a producer without records")


@CASES.case("core")
def read_committed_stops_at_the_last_stable_offset_and_lists_aborted_transactions(broker):
    """The log, where | is the last stable offset:

    offset     0  1  2       3  4      5  |  6  7      8
    producer   c  a  c       a  a      a  |  o  a      none
    marker           commit     abort     |     abort
    """
    topic, start = broker.new_topic(), now()
    committing, aborting, still_open = (Producer(broker).start() for _ in range(3))
    committing.write(topic, timestamp=start - 2000)
    aborting.write(topic, timestamp=start - 1000)
    committing.finish(COMMIT)
    aborting.write(topic).finish(ABORT).write(topic)
    still_open.write(topic, timestamp=start + 1_000_000)
    aborting.finish(ABORT)
    broker.append(topic, batch(timestamp=start + 2_000_000))
    first, second = (aborting.id, 1), (aborting.id, 5)

    for version in VERSIONS:
        for offset in range(10):
            what = f"version {version} from {offset}"
            everything, stable = (fetch(broker, topic, level, offset, version) for level in LEVELS)
            for result, end in ((everything, 9), (stable, 6)):
                found = (result["ErrorCode"], result["LastStableOffset"], result["HighWatermark"], offsets_in(result))
                equal((OK, 6, 9, list(range(offset, end))), found, what)
            equal(None, everything["AbortedTransactions"], what)
            equal({first, second} if offset < 5 else {second} if offset == 5 else set(), aborted_in(stable), what)
    # A response may also list transactions that begin after its last batch.
    limited = fetch(broker, topic, READ_COMMITTED, 3, max_bytes=1)
    equal(([3], True), (offsets_in(limited), first in aborted_in(limited)), "one batch from inside a transaction")

    batches = list(wire.batches(fetch(broker, topic, READ_UNCOMMITTED, 0)["Records"]))
    for offset, producer, result in ((2, committing, COMMIT), (7, aborting, ABORT)):
        value = struct.pack(">hi", 0, active_producer(producer, topic)["CoordinatorEpoch"])
        equal([(offset, struct.pack(">hh", 0, result), value)], batches[offset].records, "marker")

    # ListOffsets with read_uncommitted and with read_committed.
    table = {
        EARLIEST: [0, 0],
        LATEST: [9, 6],
        MAX_TIMESTAMP: [8, -1],
        start - 1500: [1, 1],
        start + 900_000: [6, -1],
        start + 1_500_000: [8, -1],
    }
    check_table(table, lambda time: [broker.offset(topic, time, it) for it in LEVELS])

    topics = [{"Name": topic, "Partitions": [{"Offset": 8}]}]
    broker.call("delete_records", 2, Topics=topics, TimeoutMs=TIMEOUT_MS)
    equal((8, 9), ends(broker, topic), "the last stable offset is not below the log start offset")
    still_open.finish(ABORT)
    result = fetch(broker, topic, READ_COMMITTED, 8)
    equal(([8, 9], {(still_open.id, 6)}), (offsets_in(result), aborted_in(result)), "a transaction that began earlier")


@CASES.case("core")
def a_waiting_read_committed_fetch_is_answered_when_the_transaction_ends(broker):
    for result in (COMMIT, ABORT):
        topic = broker.new_topic()
        producer = Producer(broker).start().write(topic)
        with Broker(broker.address) as consumer:
            send_fetch(consumer, 12, {topic: [{}]}, IsolationLevel=READ_COMMITTED, MinBytes=1)
            broker.append(topic, batch())
            assert not consumer.responds_within(SILENCE_SECONDS), "a record behind an open transaction ended the wait"
            equal(OK, producer.end_txn(result), "EndTxn")
            (found,) = receive_partitions(consumer)
        equal(([0, 1, 2], set() if result else {(producer.id, 0)}), (offsets_in(found), aborted_in(found)), "response")
