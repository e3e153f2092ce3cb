"""Share groups (KIP-932) and their dead-letter topics (KIP-1191)."""

import contextlib

from tests.clients.protocol.batches import batch_around, pair, record
from tests.clients.protocol.broker import LATEST, TIMEOUT_MS, Error, error_codes, final_answer
from tests.clients.protocol.consumer_group_cases import check_requests
from tests.clients.protocol.fetch_cases import SILENCE_SECONDS
from tests.clients.protocol.members import (
    ACCEPT,
    CLOSE,
    ENDLESS_MS,
    GAP,
    OPEN,
    QUEUE_CONFIGS,
    RECORD_LIMIT,
    REJECT,
    RELEASE,
    RENEW,
    SHARE_KEY,
    UNKNOWN_ID,
    ShareMember,
    ShareSession,
    partition_set,
    partitions_in,
    share_key,
    share_progress,
)
from tests.clients.protocol.transactions import ABORT, COMMIT, Producer, check_table
from tests.clients.python.suite import Suite, equal, eventually, name
from tests.harness import wire

CASES = Suite()
NO_FETCH = {"MaxWaitMs": 0, "MinBytes": 0, "MaxBytes": 0, "MaxRecords": 0, "BatchSize": 0}
TRACE_HEADER = pair(b"trace", b"17")


class Queue(contextlib.ExitStack):
    """A new share group on a topic that gets batches of these sizes."""

    def __init__(self, broker, *sizes, configs=None, topic=None):
        super().__init__()
        self.broker, self.group, self.topic = broker, name("queue"), topic or broker.new_topic()
        self.topic_id = broker.topic_ids[self.topic]
        broker.configure_group(self.group, {**QUEUE_CONFIGS, "share.assignment.interval.ms": "0", **(configs or {})})
        self.write(*sizes)

    def write(self, *sizes):
        for size in sizes:
            records = b"".join(record(b"job %d" % index, index, headers=[TRACE_HEADER]) for index in range(size))
            self.broker.append(self.topic, batch_around(records, "none", size))

    def session(self, version=2):
        member = ShareMember(self.broker, self.group, self.topic).join().await_partitions(1)
        return self.enter_context(ShareSession(self.broker.address, member, self.topic_id, version))

    def expect_progress(self, start, lag):
        """Kafka stores a new start offset only with the next write, so its offset may be behind."""

        def is_reached():
            found = share_progress(self.broker, self.group, self.topic)
            return found in [(it, lag) for it in range(start if self.broker.is_millstream else min(start, 0), start + 1)]

        eventually(f"the start offset is {start} and the lag is {lag}", is_reached)


def first_deliveries(*bounds):
    return dict.fromkeys(range(*bounds), 1)


@CASES.case("groups")
def share_group_heartbeats_are_validated(broker):
    member = ShareMember(broker, name("queue"), "absent").join()
    rows = [
        *((Error.INVALID_REQUEST, {key: ""}) for key in ("GroupId", "MemberId", "RackId")),
        (Error.INVALID_REQUEST, {"MemberEpoch": -2}),
        (Error.INVALID_REQUEST, {"MemberEpoch": 0}),
        (Error.INVALID_REQUEST, {"MemberEpoch": 0, "SubscribedTopicNames": []}),
        (Error.FENCED_MEMBER_EPOCH, {"MemberEpoch": 99}),
        (Error.UNKNOWN_MEMBER_ID, {"MemberId": "stranger"}),
        (Error.GROUP_ID_NOT_FOUND, {"GroupId": name("absent")}),
    ]
    check_requests(member.heartbeat, rows)


@CASES.case("groups")
def share_group_is_described_listed_and_deleted_with_its_state(broker):
    with Queue(broker, 1) as queue:
        session = queue.session()
        member, group = session.member, session.member.describe()
        found = [(it["MemberId"], it["SubscribedTopicNames"], partition_set(it["Assignment"])) for it in group["Members"]]
        equal(("simple", [(member.id, [queue.topic], member.assigned)]), (group["AssignorName"], found), "described")
        equal([("share", "share", "Stable")], member.listed(TypesFilter=["share"]), "listed")
        # Kafka's leader keeps its copy of the state until the last member disconnects.
        with session:
            session.take_through(0)
            equal(Error.NONE, session.acknowledge({0: ACCEPT}, ShareSessionEpoch=CLOSE), "accepting")
        equal(Error.NON_EMPTY_GROUP, member.delete_group(), "with a member")
        member.leave()
        equal([("share", "share", "Empty")], member.listed(), "without members")
        equal((Error.NONE, Error.GROUP_ID_NOT_FOUND), (member.delete_group(), member.describe()["ErrorCode"]), "deleted")
        equal({0: 1}, queue.session().take_through(0), "a new group of that name")


@CASES.case("groups")
def share_session_checks_its_epoch(broker):
    with Queue(broker) as queue:
        session = queue.session()
        missing = [(Error.SHARE_SESSION_NOT_FOUND, {"ShareSessionEpoch": epoch}) for epoch in (1, CLOSE)]
        invalid = [(Error.INVALID_REQUEST, it) for it in ({"GroupId": None}, {"MemberId": ""})]
        check_requests(session.fetch, [*missing, *invalid, (Error.INVALID_REQUEST, {"acknowledgements": {0: ACCEPT}})])
        check_requests(session.acknowledge, [*missing, *invalid, (Error.INVALID_SHARE_SESSION_EPOCH, {})])
        equal(({}, Error.NONE), (session.fetch(), session.acknowledge()), "epochs 0 and 1")
        for send in (session.fetch, session.acknowledge):
            check_requests(send, [(Error.INVALID_SHARE_SESSION_EPOCH, {"ShareSessionEpoch": it}) for it in (1, 3)])
        equal(({}, {}), (session.fetch(), session.fetch(ShareSessionEpoch=CLOSE)), "epoch 2, and closing")
        eventually("the session is gone", lambda: session.fetch() == Error.SHARE_SESSION_NOT_FOUND)
        for topic_id, error in ((UNKNOWN_ID, Error.UNKNOWN_TOPIC_ID), (queue.topic_id, Error.UNKNOWN_TOPIC_OR_PARTITION)):
            topics = [{"TopicId": topic_id, "Partitions": [{"PartitionIndex": 9}]}]
            equal(error, session.fetch(ShareSessionEpoch=OPEN, Topics=topics), "an unknown partition")


@CASES.case("groups")
def share_fetch_completes_a_batch_unless_its_limit_is_strict(broker):
    with Queue(broker, 5, 5, 5) as queue:
        old, new = queue.session(version=1), queue.session()
        equal(first_deliveries(5), old.take_through(0, MaxRecords=2), "a whole batch")
        equal(60_000, old.response["AcquisitionLockTimeoutMs"], "the lock duration")
        equal(first_deliveries(5, 7), new.take_through(5, MaxRecords=2, ShareAcquireMode=RECORD_LIMIT), "a strict limit")
        equal({5: b"job 0", 6: b"job 1"}, new.values, "the values")
        equal(first_deliveries(7, 15), old.take_through(14), "the rest")


@CASES.case("groups")
def share_fetch_stops_at_the_limit_of_locks(broker):
    with Queue(broker, 100, 1, configs={"share.partition.max.record.locks": "100"}) as queue:
        session = queue.session()
        equal((first_deliveries(100), {}), (session.take_through(99), session.fetch()), "up to the limit")
        equal(Error.NONE, session.acknowledge([(0, 99, [ACCEPT])]), "accepting")
        equal({100: 1}, session.take_through(100), "afterwards")


@CASES.case("groups")
def share_group_delivers_only_released_records_again_up_to_the_limit(broker):
    with Queue(broker, 4, configs={"share.delivery.count.limit": "2"}) as queue:
        first, second = queue.session(), queue.session()
        first.take_through(3)
        equal(Error.NONE, first.acknowledge([(0, 3, [ACCEPT, RELEASE, REJECT, RENEW])], IsRenewAck=True), "all types")
        equal({1: 2}, second.take_through(1), "the second delivery")
        queue.expect_progress(1, lag=2)
        equal(Error.NONE, second.acknowledge({1: RELEASE}), "the last release")
        queue.write(1)
        equal({}, first.fetch({3: RENEW}, IsRenewAck=True, **NO_FETCH), "a renewal in a fetch")
        equal({4: 1}, second.take_through(4), "after the limit")
        equal({}, first.fetch({3: ACCEPT}), "accepting in a fetch")
        queue.expect_progress(4, lag=1)


@CASES.case("groups")
def share_group_halves_a_batch_that_keeps_failing(broker):
    with Queue(broker, 20, configs={"share.delivery.count.limit": "7"}) as queue:
        session = queue.session()
        for delivery, size in enumerate([20, 20, 20, 20, 10, 5, 1], 1):
            equal(dict.fromkeys(range(size), delivery), session.take_through(0), f"delivery {delivery}")
            equal(Error.NONE, session.acknowledge([(0, size - 1, [RELEASE])]), "releasing")


@CASES.case("groups")
def share_acknowledgements_are_validated_and_apply_together(broker):
    with Queue(broker, 4) as queue:
        session, other = queue.session(), queue.session()
        session.take_through(3)
        equal(({}, Error.INVALID_RECORD_STATE), (other.fetch(), other.acknowledge({0: ACCEPT})), "another member's record")
        equal(Error.NONE, session.acknowledge({2: ACCEPT}), "accepting")
        malformed = [[(1, 0, [ACCEPT])], [(0, 0, [])], [(0, 2, [ACCEPT] * 2)], [(1, 1, [ACCEPT]), (0, 0, [ACCEPT])]]
        rows = [(Error.INVALID_REQUEST, it) for it in (*malformed, {0: 5}, {0: RENEW}, {9: ACCEPT})]
        rows += [(Error.INVALID_RECORD_STATE, it) for it in ({2: ACCEPT}, {1: ACCEPT, 2: RELEASE})]
        check_requests(session.acknowledge, [(error, {"acknowledgements": it}) for error, it in rows])
        equal(Error.NONE, session.acknowledge({0: RELEASE, 1: RELEASE}), "records of the refused requests")
        equal(Error.INVALID_REQUEST, session.fetch({3: RENEW}, IsRenewAck=True), "a renewal that also fetches")


@CASES.case("groups")
def share_session_releases_its_records_when_it_closes_or_disconnects(broker):
    with Queue(broker, 2) as queue:
        first, second, third = (queue.session() for _ in range(3))
        first.take_through(1)
        equal(Error.NONE, first.acknowledge({0: ACCEPT}, ShareSessionEpoch=CLOSE), "closing")
        with second:
            equal({1: 2}, second.take_through(1), "after a close")
        equal({1: 3}, third.take_through(1), "after a disconnect")


@CASES.case("groups")
def share_fetch_wakes_for_a_write_and_a_release_but_skips_a_forgotten_partition(broker):
    with Queue(broker, 1) as queue:
        holder, waiter = queue.session(), queue.session()
        holder.take_through(0)

        def release():
            equal(Error.NONE, holder.acknowledge({0: RELEASE}), "releasing")
            # Kafka's fetch keeps waiting for bytes behind the offset at which it began.
            if not broker.is_millstream:
                queue.write(1)

        for wake, expected in ((lambda: queue.write(1), {1: 1}), (release, {0: 2})):
            waiter.send_fetch(MaxWaitMs=ENDLESS_MS, MaxRecords=1)
            assert not waiter.responds_within(SILENCE_SECONDS)
            wake()
            equal(expected, waiter.result(), "the records")
        queue.write(1)
        forgotten = [{"TopicId": queue.topic_id, "Partitions": [0]}]
        equal([{}, {}], [waiter.fetch({0: ACCEPT, 1: ACCEPT}, ForgottenTopicsData=forgotten), waiter.fetch()], "forgotten")
        queue.expect_progress(2, lag=broker.offset(queue.topic, LATEST) - 2)


@CASES.case("groups")
def share_group_starts_at_the_latest_offset_and_follows_the_log_start(broker):
    with Queue(broker, 2, configs={"share.auto.offset.reset": "latest"}) as queue:
        session = queue.session()
        eventually("a new record arrives", lambda: queue.write(1) or session.fetch())
        assert min(session.values) >= 2, session.values
        queue.write(1, 1)
        last = broker.offset(queue.topic, LATEST) - 1
        broker.call("delete_records", 2, Topics=[{"Name": queue.topic, "Partitions": [{"Offset": last}]}], TimeoutMs=TIMEOUT_MS)
        equal({last: 1}, session.take_through(last), "after a deletion")


@CASES.case("groups")
def share_group_with_read_committed_skips_aborted_and_open_transactions(broker):
    with Queue(broker, configs={"share.isolation.level": "read_committed"}) as queue:
        producer, session, markers = Producer(broker).start(), queue.session(), {1, 3, 5}
        producer.write(queue.topic).finish(ABORT).write(queue.topic).finish(COMMIT).write(queue.topic)
        acquired = session.take_through(2) | session.fetch()
        equal({2}, acquired.keys() - markers, "while a transaction is open")
        producer.finish(COMMIT)
        queue.write(1)
        acquired |= session.take_through(6)
        # Kafka leaves it to the client to acknowledge markers as gaps.
        equal({2, 4, 6}, acquired.keys() - (() if broker.is_millstream else markers), "after its commit")
        equal(Error.NONE, session.acknowledge({it: GAP if it in markers else ACCEPT for it in acquired}), "accepting")
        queue.expect_progress(7, lag=0)


@CASES.case("groups")
def share_group_offsets_change_only_while_it_is_empty(broker):
    def alter(group, topic, partition=0):
        topics = [{"TopicName": topic, "Partitions": [{"PartitionIndex": partition, "StartOffset": 1}]}]
        response = broker.call("alter_share_group_offsets", 0, GroupId=group, Topics=topics)
        return response["ErrorCode"] or error_codes(partitions_in(response))

    def delete(group, topic):
        response = broker.call("delete_share_group_offsets", 0, GroupId=group, Topics=[{"TopicName": topic}])
        return response["ErrorCode"] or error_codes(response["Responses"])

    def topics():
        response = broker.call("describe_share_group_offsets", 0, Groups=[{"GroupId": group, "Topics": None}])
        return [it["TopicName"] for it in response["Groups"][0]["Topics"]]

    def drain(start):
        with queue.session() as session:
            equal(first_deliveries(start, 3), session.take_through(2), "the records")
            equal(Error.NONE, session.acknowledge([(start, 2, [ACCEPT])], ShareSessionEpoch=CLOSE), "accepting")
        queue.expect_progress(3, lag=0)
        equal([Error.NON_EMPTY_GROUP] * 2, [alter(group, topic), delete(group, topic)], "with a member")
        session.member.leave()

    with Queue(broker, 3) as queue:
        group, topic, unknown = queue.group, queue.topic, [Error.UNKNOWN_TOPIC_OR_PARTITION]
        drain(0)
        common = {(group, "absent"): unknown, (broker.new_group(topic), topic): Error.GROUP_ID_NOT_FOUND}
        common |= {("", topic): Error.INVALID_GROUP_ID, (group, topic): [Error.NONE]}
        check_table({(group, topic, 9): unknown, (name("new"), topic): [Error.NONE], **common}, alter)
        equal(((1, 2), [topic]), (share_progress(broker, group, topic), topics()), "after a reset")
        drain(1)
        check_table({(name("absent"), topic): Error.GROUP_ID_NOT_FOUND, **common}, delete)
        equal(((-1, -1), []), (share_progress(broker, group, topic), topics()), "after a deletion")
        drain(0)


@CASES.case("groups")
def share_group_writes_rejected_and_exhausted_records_to_its_dead_letter_topic(broker):
    for copies, answers in (("true", [REJECT]), ("false", [RELEASE, RELEASE])):
        letters = name("dlq.letters")
        broker.create(letters, {"errors.deadletterqueue.group.enable": "true"}, NumPartitions=1)
        broker.await_leader(letters)
        configs = {"errors.deadletterqueue.topic.name": letters, "errors.deadletterqueue.copy.record.enable": copies}
        with Queue(broker, 2, configs=configs | {"share.delivery.count.limit": "2"}) as queue:
            session = queue.session()
            for answer in answers:
                acquired = session.take_through(1)
                equal(Error.NONE, session.acknowledge(dict.fromkeys(acquired, ACCEPT) | {1: answer}), "acknowledging")
            queue.expect_progress(2, lag=0)
            eventually("the dead letter is written", lambda: broker.read(letters))
            data = broker.read(letters)
            expected = (0, b"k", b"job 1") if copies == "true" else (0, None, None)
            equal([expected], [it for each in wire.batches(data) for it in each.records], "the dead letters")
            headers = {"topic": queue.topic, "partition": 0, "offset": 1, "group": queue.group, "delivery.count": len(answers)}
            for key, value in headers.items():
                assert pair(f"__dlq.errors.{key}".encode(), str(value).encode()) in data, f"{key} is not {value} in {data}"
            assert b"__dlq.errors.message" in data, data
            equal(broker.is_millstream and copies == "true", TRACE_HEADER in data, "whether the original header is kept")


@CASES.case("groups")
def share_coordinator_merges_writes_and_fences_old_epochs(broker):
    group, topic_id = name("state"), broker.topic_ids[broker.new_topic()]

    def find(key, version):
        return broker.call("find_coordinator", version, KeyType=SHARE_KEY, CoordinatorKeys=[key])["Coordinators"][0]["ErrorCode"]

    def call(verb, version=0, suffix="", **fields):
        topics = [{"TopicId": topic_id, "Partitions": [fields]}]
        response = broker.call(f"{verb}_share_group_state{suffix}", version, GroupId=group, Topics=topics)
        return response["Results"][0]["Partitions"][0]

    def write(*run, **fields):
        batches = [dict(zip(("FirstOffset", "LastOffset", "DeliveryState", "DeliveryCount"), run))] if run else []
        return call("write", 1, **{"StateEpoch": 5, "LeaderEpoch": 3, "StateBatches": batches, **fields})["ErrorCode"]

    key, available, accepted = share_key(group, topic_id), 0, 2
    equal(Error.NONE, final_answer(lambda: find(key, 6)), "FindCoordinator")
    check_table({(key, 5): Error.INVALID_REQUEST, (group, 6): Error.INVALID_REQUEST}, find)
    equal([Error.INVALID_REQUEST] * 2, final_answer(lambda: [call("read")["ErrorCode"], write()]), "without state")
    equal(Error.NONE, call("initialize", StateEpoch=5)["ErrorCode"], "initializing")
    if broker.is_millstream:
        equal(Error.FENCED_STATE_EPOCH, write(), "a write of a leader that has not read this state")
    equal(Error.NONE, call("read", LeaderEpoch=3)["ErrorCode"], "the leader's read")
    equal([Error.NONE] * 2, [write(0, 9, available, 1), write(4, 5, accepted, 2, StartOffset=2, DeliveryCompleteCount=2)], "writes")
    runs = [tuple(it.values()) for it in call("read", LeaderEpoch=4)["StateBatches"]]
    equal([(2, 3, available, 1), (4, 5, accepted, 2), (6, 9, available, 1)], runs, "the merged batches")
    rows = [(Error.FENCED_LEADER_EPOCH, {}), (Error.FENCED_STATE_EPOCH, {"LeaderEpoch": 4, "StateEpoch": 4})]
    check_requests(write, rows)
    equal(Error.FENCED_LEADER_EPOCH, call("read", LeaderEpoch=3)["ErrorCode"], "a read by the old leader")
    equal(Error.FENCED_STATE_EPOCH, call("initialize", StateEpoch=4)["ErrorCode"], "an old initialization")
    summary = call("read", 1, "_summary")
    equal([5, 4, 2, 2], [summary[it] for it in ("StateEpoch", "LeaderEpoch", "StartOffset", "DeliveryCompleteCount")], "the summary")
    equal((Error.NONE, -1), (call("delete")["ErrorCode"], call("read", 1, "_summary")["StartOffset"]), "after a deletion")
