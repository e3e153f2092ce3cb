"""Incremental fetch sessions of consumers (KIP-227)."""

import contextlib

from tests.clients.protocol.batches import batch
from tests.clients.protocol.broker import READ_COMMITTED, TIMEOUT_MS, Error
from tests.clients.protocol.fetch_cases import SILENCE_SECONDS
from tests.clients.protocol.members import CLOSE, ENDLESS_MS, FetchSession
from tests.clients.protocol.transactions import COMMIT, Producer
from tests.clients.python.suite import Suite, equal, eventually

CASES = Suite()
BOTH, BOTH_EMPTY = {0: {}, 1: {}}, {0: [], 1: []}


@contextlib.contextmanager
def opened(broker, version=17):
    """A new topic with two partitions, and a session that has both."""
    topic = broker.new_topic(partitions=2)
    with FetchSession(broker.address, topic, broker.topic_ids[topic], version) as session:
        eventually("both partitions are led", lambda: session.fetch(BOTH, SessionEpoch=CLOSE) == BOTH_EMPTY)
        equal(0, session.id, "the session id of a fetch without a session")
        session.epoch = 0
        equal(BOTH_EMPTY, session.fetch(BOTH), "the first response")
        assert session.id != 0, "no session was created"
        yield topic, session


@CASES.case("core")
def fetch_session_returns_only_changed_partitions(broker):
    for version in (7, 12, 17):
        with opened(broker, version) as (topic, session):
            equal({}, session.fetch(), "without a change")
            broker.append(topic, batch())
            equal([{0: [0]}] * 2, [session.fetch(), session.fetch()], "until the offset moves")
            equal({}, session.fetch({0: {"FetchOffset": 1}}), "at the end")
            equal({0: [0]}, session.fetch({0: {}}), "after a seek")
            equal([{}, {}], [session.fetch(forgotten=[0]), session.fetch()], "a forgotten partition")
            equal({0: []}, session.fetch({0: {"FetchOffset": 1}}), "an added partition")
            broker.call("delete_records", 2, Topics=[{"Name": topic, "Partitions": [{"Offset": 1}]}], TimeoutMs=TIMEOUT_MS)
            equal([{0: []}, {}], [session.fetch(), session.fetch()], "a new log start offset")


@CASES.case("core")
def fetch_session_checks_its_id_and_epoch(broker):
    with opened(broker) as (_, session):
        equal({}, session.fetch(), "epoch 1")
        for epoch in (1, 3):
            equal(Error.INVALID_FETCH_SESSION_EPOCH, session.fetch(SessionEpoch=epoch), f"epoch {epoch}")
        equal(Error.FETCH_SESSION_ID_NOT_FOUND, session.fetch(SessionId=session.id ^ 1 << 30), "another id")
        equal({}, session.fetch(), "epoch 2 after the errors")
        session.version = 12
        equal(Error.FETCH_SESSION_TOPIC_ID_ERROR, session.fetch(), "a version without topic ids")
        session.version, closed = 17, {"SessionId": session.id, "SessionEpoch": session.epoch}
        equal((BOTH_EMPTY, 0), (session.fetch(BOTH, SessionEpoch=CLOSE), session.id), "closing")
        equal(Error.FETCH_SESSION_ID_NOT_FOUND, session.fetch(**closed), "a closed session")


@CASES.case("core")
def fetch_session_repeats_errors_until_they_are_mended(broker):
    with opened(broker) as (_, session):
        errors = {0: Error.OFFSET_OUT_OF_RANGE, 1: Error.UNKNOWN_LEADER_EPOCH, 9: Error.UNKNOWN_TOPIC_OR_PARTITION}
        equal(errors, session.fetch({0: {"FetchOffset": 5}, 1: {"CurrentLeaderEpoch": 5}, 9: {}}), "the errors")
        equal(errors, session.fetch(), "the next response")
        equal([BOTH_EMPTY, {}], [session.fetch(BOTH, forgotten=[9]), session.fetch()], "without the causes")


@CASES.case("core")
def fetch_session_wakes_for_a_partition_that_the_request_omits(broker):
    with opened(broker) as (topic, session):
        session.send_fetch(MinBytes=1, MaxWaitMs=ENDLESS_MS)
        assert not session.responds_within(SILENCE_SECONDS)
        broker.append(topic, batch())
        equal({0: [0]}, session.result(), "after a write")
        producer = Producer(broker).start().write(topic)
        equal({0: []}, session.fetch({0: {"FetchOffset": 1}}, IsolationLevel=READ_COMMITTED), "an open transaction")
        session.send_fetch(MinBytes=1, MaxWaitMs=ENDLESS_MS, IsolationLevel=READ_COMMITTED)
        producer.finish(COMMIT)
        equal([1], session.result()[0][:1], "after a commit")


@CASES.case("core")
def fetch_session_serves_partitions_in_turn_when_the_response_is_full(broker):
    with opened(broker) as (topic, session):
        data = [{"Name": topic, "PartitionData": [{"Index": index, "Records": batch()} for index in BOTH]}]
        broker.call("produce", 9, Acks=-1, TimeoutMs=TIMEOUT_MS, TopicData=data)
        served = [index for _ in BOTH for index, offsets in session.fetch(MaxBytes=1).items() if offsets]
        equal([0, 1], sorted(served), "the partitions with records")


@CASES.case("core")
def fetch_session_does_not_read_a_recreated_topic(broker):
    with opened(broker) as (topic, session):
        broker.call("delete_topics", 5, TopicNames=[topic], TimeoutMs=TIMEOUT_MS)
        eventually("the topic is gone", lambda: not broker.partitions(topic))
        broker.create(topic, NumPartitions=2)
        broker.await_leader(topic)
        broker.append(topic, batch())
        equal(Error.INCONSISTENT_TOPIC_ID, session.fetch()[0], "in the session")
        equal(Error.UNKNOWN_TOPIC_ID, session.fetch(BOTH, SessionEpoch=CLOSE)[0], "without a session")
