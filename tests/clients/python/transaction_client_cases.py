"""Transactions with confluent-kafka and kafka-python."""

import confluent_kafka
import kafka
from confluent_kafka import KafkaError, KafkaException
from kafka.errors import ProducerFencedError

from tests.clients.python import kafka_python_cases as pure
from tests.clients.python import librdkafka_cases as native
from tests.clients.python.suite import equal, name

WAIT_SECONDS = 60
INPUT = [(None, value, None, 0) for value in (b"a", b"b", b"c")]
# Each round is a new consumer that copies one record. The one after an abort must get the same record again.
ROUNDS = ((b"a", True), (b"b", False), (b"b", True), (b"c", True))


def add_to(suite):
    suite.case("groups")(librdkafka_commits_and_aborts_transactions_with_offsets)
    suite.case("core")(librdkafka_transaction_recovers_from_a_refused_record)
    suite.case("core")(librdkafka_transactional_producer_is_fenced_by_its_successor)
    suite.case("groups")(kafka_python_commits_and_aborts_transactions_with_offsets)
    suite.case("core")(kafka_python_transactional_producer_is_fenced_by_its_successor)


def failure_of(kind, action):
    try:
        action()
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}, but it succeeded")


def native_producer(bootstrap, transactional_id):
    producer = native.producer(bootstrap, transactional_id=transactional_id)
    producer.init_transactions(WAIT_SECONDS)
    return producer


def native_begin(producer, topic, value):
    producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    equal(0, producer.flush(WAIT_SECONDS), "records left")


def native_read(bootstrap, topic, count):
    """librdkafka reads with read_committed by default."""
    return [message.value() for message in native.read(bootstrap, topic, count)]


def librdkafka_commits_and_aborts_transactions_with_offsets(bootstrap):
    source, output, group = native.topic(bootstrap), native.topic(bootstrap), name("g")
    native.send(bootstrap, source, INPUT)
    producer = native_producer(bootstrap, name("transactional"))
    for expected, commits in ROUNDS:
        consumer = native.consumer(bootstrap, group, fetch_wait_max_ms=20)
        try:
            consumer.subscribe([source])
            (message,) = native.take(consumer, 1)
            equal(expected, message.value(), "the next record")
            native_begin(producer, output, message.value())
            offsets = [confluent_kafka.TopicPartition(source, 0, message.offset() + 1)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), WAIT_SECONDS)
            (producer.commit_transaction if commits else producer.abort_transaction)(WAIT_SECONDS)
        finally:
            consumer.close()
    equal([b"a", b"b", b"c"], native_read(bootstrap, output, 3), "output")


def librdkafka_transaction_recovers_from_a_refused_record(bootstrap):
    topic = native.topic(bootstrap, max_message_bytes=1000)
    producer = native_producer(bootstrap, name("transactional"))
    native_begin(producer, topic, b"aborted")
    producer.produce(topic, bytes(2000), partition=0)
    # The refused batch leaves a gap in the sequence numbers. The second abort gets a new epoch for that (KIP-360).
    next_values = {KafkaError.MSG_SIZE_TOO_LARGE: b"aborted", KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER: b"committed"}
    for code, value in next_values.items():
        error = failure_of(KafkaException, lambda: producer.commit_transaction(WAIT_SECONDS)).args[0]
        equal((code, True), (error.code(), error.txn_requires_abort()), "the commit")
        producer.abort_transaction(WAIT_SECONDS)
        native_begin(producer, topic, value)
    producer.commit_transaction(WAIT_SECONDS)
    equal([b"committed"], native_read(bootstrap, topic, 1), "records")


def librdkafka_transactional_producer_is_fenced_by_its_successor(bootstrap):
    topic, transactional_id = native.topic(bootstrap), name("transactional")
    fenced = native_producer(bootstrap, transactional_id)
    native_begin(fenced, topic, b"fenced")
    successor = native_producer(bootstrap, transactional_id)
    error = failure_of(KafkaException, lambda: fenced.commit_transaction(WAIT_SECONDS)).args[0]
    equal((KafkaError._FENCED, True), (error.code(), error.fatal()), "the commit")
    native_begin(successor, topic, b"successor")
    successor.commit_transaction(WAIT_SECONDS)
    equal([b"successor"], native_read(bootstrap, topic, 1), "records")


def pure_producer(bootstrap, transactional_id):
    producer = kafka.KafkaProducer(bootstrap_servers=bootstrap, transactional_id=transactional_id)
    producer.init_transactions()
    return producer


def pure_begin(producer, topic, value):
    producer.begin_transaction()
    producer.send(topic, value, partition=0).get(WAIT_SECONDS)


def pure_read(bootstrap, topic, count, group=None):
    consumer = pure.consumer(bootstrap, isolation_level="read_committed", group_id=group, fetch_max_wait_ms=20)
    try:
        consumer.assign([kafka.TopicPartition(topic, 0)])
        return pure.take(consumer, count)
    finally:
        consumer.close()


def kafka_python_commits_and_aborts_transactions_with_offsets(bootstrap):
    source, output, group = pure.topic(bootstrap), pure.topic(bootstrap), name("g")
    pure.send(bootstrap, source, INPUT)
    with pure_producer(bootstrap, name("transactional")) as producer:
        for expected, commits in ROUNDS:
            (record,) = pure_read(bootstrap, source, 1, group)
            equal(expected, record.value, "the next record")
            pure_begin(producer, output, record.value)
            offsets = {kafka.TopicPartition(source, 0): kafka.OffsetAndMetadata(record.offset + 1, "", -1)}
            producer.send_offsets_to_transaction(offsets, group)
            (producer.commit_transaction if commits else producer.abort_transaction)()
    equal([b"a", b"b", b"c"], [record.value for record in pure_read(bootstrap, output, 3)], "output")


def kafka_python_transactional_producer_is_fenced_by_its_successor(bootstrap):
    topic, transactional_id = pure.topic(bootstrap), name("transactional")
    with pure_producer(bootstrap, transactional_id) as fenced:
        pure_begin(fenced, topic, b"fenced")
        with pure_producer(bootstrap, transactional_id) as successor:
            failure_of(ProducerFencedError, fenced.commit_transaction)
            pure_begin(successor, topic, b"successor")
            successor.commit_transaction()
    equal([b"successor"], [record.value for record in pure_read(bootstrap, topic, 1)], "records")
