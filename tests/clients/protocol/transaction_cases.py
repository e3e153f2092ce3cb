"""The transaction coordinator. Epochs in the tables are relative to the producer's epoch before the request."""

from tests.clients.protocol.batches import now
from tests.clients.protocol.broker import Error, final_answer
from tests.clients.protocol.transactions import (
    ABORT,
    ABORTED,
    COMMIT,
    COMMITTED,
    EMPTY,
    ONGOING,
    TRANSACTION_TIMEOUT_MS,
    V1,
    V2,
    Producer,
    check_table,
    ends,
    group_offset,
    partition_errors,
    produce_together,
    producer_in,
)
from tests.clients.python.suite import Suite, equal, eventually, name

CASES = Suite()
OK, FENCED, INVALID_STATE = Error.NONE, Error.PRODUCER_FENCED, Error.INVALID_TXN_STATE
STATES = (EMPTY, ONGOING, ABORTED, COMMITTED)
# The default of transaction.max.timeout.ms.
TIMEOUT_MS_MAX = 900_000
SHORT_TIMEOUT_MS = 500


@CASES.case("core")
def init_producer_id_checks_its_arguments(broker):
    def probe(has_id, timeout_ms, producer_id, epoch):
        producer = Producer(broker)
        fields = {"TransactionTimeoutMs": timeout_ms, "ProducerId": producer_id, "ProducerEpoch": epoch}
        error = producer.init_producer_id(**fields, TransactionalId=producer.transactional_id if has_id else None)
        return error, producer.epoch

    Producer(broker).start()
    table = {
        (True, 1, -1, -1): (OK, 0),
        (True, TIMEOUT_MS_MAX, -1, -1): (OK, 0),
        (True, TIMEOUT_MS_MAX + 1, -1, -1): (Error.INVALID_TRANSACTION_TIMEOUT, -1),
        (True, 0, -1, -1): (Error.INVALID_TRANSACTION_TIMEOUT, -1),
        (True, -1, -1, -1): (Error.INVALID_TRANSACTION_TIMEOUT, -1),
        (True, 1000, 5, -1): (Error.INVALID_REQUEST, -1),
        (True, 1000, -1, 5): (Error.INVALID_REQUEST, -1),
        # A producer whose transactional id has expired starts again.
        (True, 1000, 1 << 40, 7): (OK, 0),
        (False, -1, 5, 5): (OK, 0),
        (False, -1, 5, -1): (Error.INVALID_REQUEST, -1),
    }
    check_table(table, probe)
    equal(Error.INVALID_REQUEST, Producer(broker, transactional_id="").init_producer_id(), "an empty id")


@CASES.case("core")
def init_producer_id_raises_the_epoch_and_aborts_an_open_transaction(broker):
    topic = broker.new_topic()

    def probe(protocol, state, epoch):
        producer = producer_in(state, broker, topic, protocol)
        sender = producer.successor() if epoch is None else producer.shifted(epoch)
        if error := sender.init_producer_id():
            equal((state, 0), producer.progress(), "after an error")
            return error
        equal((producer.id, (EMPTY, 0)), (sender.id, sender.progress()), "after InitProducerId")
        equal(*ends(broker, topic), "the last stable offset is the high watermark")
        return f"epoch {sender.epoch - producer.epoch:+}"

    table = {
        # A new instance sends no epoch. The abort of an open transaction takes an epoch of its own.
        (V1, EMPTY, None): "epoch +1",
        (V1, ONGOING, None): "epoch +2",
        (V2, ONGOING, None): "epoch +2",
        (V2, COMMITTED, None): "epoch +1",
        # A running instance sends its epoch to recover from an error (KIP-360).
        (V1, EMPTY, 0): "epoch +1",
        (V1, ONGOING, 0): "epoch +1",
        (V2, ONGOING, 0): "epoch +1",
        (V1, ABORTED, 0): "epoch +1",
        (V2, COMMITTED, 0): "epoch +1",
        (V1, EMPTY, -1): FENCED,
        (V1, EMPTY, 1): FENCED,
        (V1, COMMITTED, -1): FENCED,
        (V2, COMMITTED, -2): FENCED,
        # The producer has missed the response to its EndTxn.
        (V2, COMMITTED, -1): "epoch +0",
        (V2, ABORTED, -1): "epoch +0",
    }
    check_table(table, probe)


@CASES.case("core")
def init_producer_id_tells_a_retry_from_a_fenced_producer(broker):
    topic, producer = broker.new_topic(), Producer(broker).start()
    first = producer.shifted()
    for _ in range(3):
        producer = first.shifted().start()
        equal((first.id, 1), (producer.id, producer.epoch), "the request and its retries")
    equal(FENCED, producer.shifted(producer_id=1).init_producer_id(), "another producer id")
    successor = producer.successor().start()
    for fenced in (first, producer):
        errors = [fenced.init_producer_id(version) for version in (3, 4, 5)]
        equal([Error.INVALID_PRODUCER_EPOCH, FENCED, FENCED], errors, "versions 3 to 5")
    equal((EMPTY, 0), successor.progress(), "the successor")
    successor.write(topic)
    # Kafka aborts the successor's transaction before it looks at the epoch, so only the error is compared.
    equal(FENCED, producer.init_producer_id(), "during the successor's transaction")


@CASES.case("core")
def end_txn_answers_by_state_epoch_and_result(broker):
    topic = broker.new_topic()

    def outcome(producer, epoch, result):
        sender, before, end = producer.shifted(epoch), producer.progress(), ends(broker, topic)[1]
        error = sender.end_txn(result)
        state, raised = producer.progress()
        markers = ends(broker, topic)[1] - end
        if error:
            equal((before, 0), ((state, raised), markers), "after an error")
            return error
        equal(COMMITTED if result else ABORTED, state, "state")
        equal((producer.id, producer.epoch + raised), (sender.id, sender.epoch), "the response")
        return f"epoch {raised:+}" + ", marker" * markers

    def probe(protocol, state, epoch):
        producer = producer_in(state, broker, topic, protocol)
        abort = outcome(producer, epoch, ABORT)
        if not isinstance(abort, Error):
            producer = producer_in(state, broker, topic, protocol)
        return abort, outcome(producer, epoch, COMMIT)

    # The answers to an abort and to a commit.
    table = {
        (V1, EMPTY, 0): (INVALID_STATE, INVALID_STATE),
        (V1, ONGOING, 0): ("epoch +0, marker", "epoch +0, marker"),
        (V1, ABORTED, 0): ("epoch +0", INVALID_STATE),
        (V1, COMMITTED, 0): (INVALID_STATE, "epoch +0"),
        **{(V1, state, -1): (FENCED, FENCED) for state in STATES},
        # Without an open transaction, an abort raises the epoch. That fences writes that are still under way.
        (V2, EMPTY, 0): ("epoch +1", INVALID_STATE),
        (V2, ONGOING, 0): ("epoch +1, marker", "epoch +1, marker"),
        (V2, ABORTED, 0): ("epoch +1", INVALID_STATE),
        (V2, COMMITTED, 0): ("epoch +1", INVALID_STATE),
        # A retry has the previous epoch.
        (V2, ABORTED, -1): ("epoch +0", INVALID_STATE),
        (V2, COMMITTED, -1): (INVALID_STATE, "epoch +0"),
        (V2, EMPTY, -1): (FENCED, FENCED),
        (V2, ONGOING, -1): (FENCED, FENCED),
        (V2, COMMITTED, -2): (FENCED, FENCED),
        **{(V2, state, 1): (FENCED, FENCED) for state in STATES},
    }
    check_table(table, probe)
    producer = producer_in(COMMITTED, broker, topic).write(topic)
    equal(FENCED, outcome(producer, -1, COMMIT), "a retry that arrives during the next transaction")


@CASES.case("groups")
def transaction_requests_check_the_producer_id_and_epoch(broker):
    topic = broker.new_topic()
    group = broker.new_group(topic)
    producer = producer_in(ONGOING, broker, topic, V1).write_offset(group, topic, 1)
    unknown, unnamed = producer.shifted(), producer.shifted()
    unknown.transactional_id, unnamed.transactional_id = name("unknown"), ""
    senders = {
        "older epoch": producer.shifted(-1),
        "newer epoch": producer.shifted(1),
        "other producer id": producer.shifted(producer_id=1 << 40),
        "unknown id": unknown,
        "empty id": unnamed,
    }
    requests = {
        "AddPartitionsToTxn": lambda sender: [sender.add_partitions({topic: [0]}, it)[0] for it in range(6)],
        "verify_only": lambda sender: [sender.add_partitions({topic: [0]}, it, True)[0] for it in (4, 5)],
        "AddOffsetsToTxn": lambda sender: [sender.add_offsets(group, it) for it in range(5)],
        "EndTxn": lambda sender: [sender.end_txn(COMMIT, it) for it in range(6)],
        "TxnOffsetCommit": lambda sender: [sender.txn_offset_commit(group, topic, 2, it) for it in range(7)],
        "Produce": lambda sender: [sender.produce(topic, it) for it in range(3, 14)],
    }
    # One answer for each version. PRODUCER_FENCED came with version 2 of the coordinator's requests.
    wrong_epoch = {
        "AddPartitionsToTxn": [Error.INVALID_PRODUCER_EPOCH] * 2 + [FENCED] * 4,
        "verify_only": [FENCED] * 2,
        "AddOffsetsToTxn": [Error.INVALID_PRODUCER_EPOCH] * 2 + [FENCED] * 3,
        "EndTxn": [Error.INVALID_PRODUCER_EPOCH] * 2 + [FENCED] * 4,
        "TxnOffsetCommit": [Error.INVALID_PRODUCER_EPOCH] * 7,
        "Produce": [Error.INVALID_PRODUCER_EPOCH] * 11,
    }
    table = {}
    for request, errors in wrong_epoch.items():
        table["older epoch", request] = table["newer epoch", request] = errors
        table["other producer id", request] = [Error.INVALID_PRODUCER_ID_MAPPING] * len(errors)
        # A write that continues an open transaction does not reach the coordinator, so its id is not checked.
        if request not in ("TxnOffsetCommit", "Produce"):
            table["unknown id", request] = [Error.INVALID_PRODUCER_ID_MAPPING] * len(errors)
            table["empty id", request] = [Error.INVALID_REQUEST] * len(errors)
    check_table(table, lambda sender, request: requests[request](senders[sender]))
    equal(((ONGOING, 0), (0, 1)), (producer.progress(), ends(broker, topic)), "the transaction is untouched")
    producer.finish(ABORT)


@CASES.case("core")
def add_partitions_to_txn_adds_all_or_none_and_verifies_each(broker):
    topic = broker.new_topic(partitions=3)
    unknown, abortable = Error.UNKNOWN_TOPIC_OR_PARTITION, Error.TRANSACTION_ABORTABLE
    for version in (3, 4, 5):
        producer = Producer(broker, V1).start()
        # The partitions, verify_only, the errors, and the transaction's partitions afterwards.
        for topics, verify_only, errors, added in (
            ({topic: [0, 7], name("unknown"): [0]}, False, [Error.OPERATION_NOT_ATTEMPTED, unknown, unknown], []),
            ({topic: [0, 1]}, True, [abortable, abortable], []),
            ({topic: [0]}, False, [OK], [0]),
            ({topic: [0]}, False, [OK], [0]),
            ({topic: [0, 1]}, True, [OK, abortable], [0]),
            ({topic: [0, 7]}, True, [Error.OPERATION_NOT_ATTEMPTED, unknown], [0]),
            ({topic: [0, 2]}, False, [OK, OK], [0, 2]),
        ):
            if version >= 4 or not verify_only:
                found = producer.add_partitions(topics, version, verify_only), producer.partitions().get(topic, [])
                equal((errors, added), found, f"version {version}, {topics}, verify_only={verify_only}")
                equal((ONGOING if added else EMPTY, 0), producer.progress(), "state")
        producer.finish(COMMIT)
        equal([abortable], producer.add_partitions({topic: [0]}, 5, verify_only=True), "after the commit")
    equal((3, 3), ends(broker, topic), "a partition without records gets its markers too")


@CASES.case("core")
def add_partitions_to_txn_answers_each_transaction_of_a_request(broker):
    topic = broker.new_topic()
    adding, verified, fenced = (producer_in(EMPTY, broker, topic, V1) for _ in range(3))
    rows = ((adding, False, OK), (verified, True, Error.TRANSACTION_ABORTABLE), (fenced.shifted(-1), False, FENCED))
    topics = [{"Name": topic, "Partitions": [0]}]
    transactions = [{**it.identity(), "VerifyOnly": verify_only, "Topics": topics} for it, verify_only, _ in rows]
    results = broker.call("add_partitions_to_txn", 5, Transactions=transactions)["ResultsByTransaction"]
    found = {it["TransactionalId"]: partition_errors(it["TopicResults"]) for it in results}
    equal({it.transactional_id: [error] for it, _, error in rows}, found, "results")
    equal([{topic: [0]}, {}, {}], [it.partitions() for it in (adding, verified, fenced)], "partitions")


@CASES.case("core")
def produce_requests_that_arrive_together_are_verified_each_for_its_own_producer(broker):
    topic = broker.new_topic(partitions=3)
    adding, fenced = Producer(broker, V2).start(), Producer(broker, V2).start()
    fenced.successor().start()
    verified = Producer(broker, V1).start()
    equal([OK], verified.add_partitions({topic: [1]}), "AddPartitionsToTxn")

    # The producer, the partition, the sequence, the error and the offset.
    rows = (
        (adding, 0, 0, OK, 0),
        (fenced, 0, 0, Error.INVALID_PRODUCER_EPOCH, -1),
        (verified, 0, 0, INVALID_STATE, -1),
        (adding, 2, 0, OK, 0),
        (verified, 1, 0, OK, 0),
        (adding, 0, 1, OK, 1),
    )
    results = produce_together(broker, topic, [row[:3] for row in rows])

    equal([row[3:] for row in rows], results, "results")
    equal([{topic: [0, 2]}, {}, {topic: [1]}], [producer.partitions() for producer in (adding, fenced, verified)], "partitions")
    adding.finish(COMMIT)
    verified.finish(COMMIT)


@CASES.case("core")
def describe_transactions_follows_a_transaction(broker):
    topic, producer = broker.new_topic(), Producer(broker)

    def check(state, epoch, start_time, topics):
        expected = {
            "ErrorCode": OK,
            **producer.identity(),
            "ProducerEpoch": epoch,
            "TransactionState": state,
            "TransactionTimeoutMs": TRANSACTION_TIMEOUT_MS,
            "TransactionStartTimeMs": start_time,
            "Topics": topics,
        }
        equal(expected, producer.describe(), state)

    producer.start(TransactionTimeoutMs=1000).start()
    check(EMPTY, 1, -1, [])
    before = now()
    started = producer.write(topic).describe()["TransactionStartTimeMs"]
    assert before <= started <= now(), f"the transaction began at {started}, its first write at {before}"
    producer.write(topic)
    check(ONGOING, 1, started, [{"Topic": topic, "Partitions": [0]}])
    producer.finish(COMMIT)
    check(COMMITTED, 2, started, [])
    table = {name("unknown"): Error.TRANSACTIONAL_ID_NOT_FOUND, "": Error.INVALID_REQUEST}

    def probe(transactional_id):
        return final_answer(lambda: Producer(broker, V2, transactional_id).describe()["ErrorCode"])

    check_table(table, probe)


@CASES.case("core")
def list_transactions_applies_all_filters(broker):
    topic = broker.new_topic()
    producers = {state: producer_in(state, broker, topic) for state in STATES}
    ongoing, ready = producers[ONGOING], now()
    eventually("the transactions are a millisecond old", lambda: now() > ready)

    def listed(**filters):
        filters = {"ProducerIdFilters": [it.id for it in producers.values()], **filters}
        response = {}

        def send():
            response.update(broker.call("list_transactions", 2, **filters))
            return response["ErrorCode"]

        if error := final_answer(send):
            return error
        for row in response["TransactionStates"]:
            producer = producers[row["TransactionState"]]
            equal((producer.transactional_id, producer.id), (row["TransactionalId"], row["ProducerId"]), "row")
        return {row["TransactionState"] for row in response["TransactionStates"]}, response["UnknownStateFilters"]

    everything, nothing, only_ongoing = (set(STATES), []), (set(), []), ({ONGOING}, [])
    for filters, expected in (
        ({}, everything),
        ({"ProducerIdFilters": [ongoing.id, 1 << 40]}, only_ongoing),
        ({"StateFilters": [ONGOING, ABORTED, "other"]}, ({ONGOING, ABORTED}, ["other"])),
        ({"StateFilters": ["ongoing"]}, (set(), ["ongoing"])),
        ({"StateFilters": ["PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"]}, nothing),
        # The duration counts from the start of the last transaction, even if that has ended.
        ({"DurationFilter": 0, "StateFilters": [ONGOING, COMMITTED]}, ({ONGOING, COMMITTED}, [])),
        ({"DurationFilter": TRANSACTION_TIMEOUT_MS, "StateFilters": [ONGOING, COMMITTED]}, nothing),
        ({"DurationFilter": -5}, everything),
        # The pattern must match the whole id.
        ({"TransactionalIdPattern": ongoing.transactional_id, "ProducerIdFilters": []}, only_ongoing),
        ({"TransactionalIdPattern": ongoing.transactional_id[1:]}, nothing),
        ({"TransactionalIdPattern": "transactional|other"}, nothing),
        ({"TransactionalIdPattern": r"(?i)TRANS\w+-.*"}, everything),
        ({"TransactionalIdPattern": ""}, everything),
        ({"TransactionalIdPattern": "("}, Error.INVALID_REGULAR_EXPRESSION),
        ({"TransactionalIdPattern": "(?=t).*"}, Error.INVALID_REGULAR_EXPRESSION),
    ):
        equal(expected, listed(**filters), filters)


@CASES.case("groups")
def a_transaction_that_times_out_is_aborted_and_its_producer_can_recover(broker):
    def abandon(protocol):
        """Returns a producer that has written a record and an offset. On a slow machine, it takes several attempts."""
        topic, producer = broker.new_topic(), Producer(broker, protocol)
        group = broker.new_group(topic)

        def writes():
            producer.start(TransactionTimeoutMs=SHORT_TIMEOUT_MS)
            errors = [*producer.add_partitions({topic: [0]}), producer.add_offsets(group)] if protocol is V1 else []
            return not any([*errors, producer.produce(topic), producer.txn_offset_commit(group, topic, 5)])

        eventually("the writes arrive before the timeout", writes)
        return producer, topic, group

    # Kafka looks for expired transactions only every ten seconds, so all of them are started first.
    for (producer, topic, group), errors in (
        (abandon(V1), [FENCED, FENCED]),
        (abandon(V2), [INVALID_STATE, OK]),
    ):
        eventually("the transaction is aborted", lambda: producer.describe()["TransactionState"] == ABORTED)
        equal((ABORTED, 1), producer.progress(), "state and epoch")
        equal(*ends(broker, topic), "the last stable offset is the high watermark")
        equal(0, group_offset(broker, group, topic), "the group's offset")
        equal(Error.INVALID_PRODUCER_EPOCH, producer.produce(topic), "Produce")
        equal(Error.INVALID_PRODUCER_EPOCH, producer.txn_offset_commit(group, topic, 6), "TxnOffsetCommit")
        equal([FENCED], producer.add_partitions({topic: [0]}), "AddPartitionsToTxn")
        equal(errors, [producer.shifted().end_txn(result) for result in (COMMIT, ABORT)], "commit and abort")
        equal(producer.epoch + 1, producer.start().epoch, "the epoch after InitProducerId")
        producer.write(topic).finish(COMMIT)
