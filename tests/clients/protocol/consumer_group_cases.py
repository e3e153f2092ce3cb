"""The consumer protocol (KIP-848). The brokers may number epochs differently, so cases only compare their order."""

from tests.clients.protocol.broker import TIMEOUT_MS, Error, error_codes
from tests.clients.protocol.members import (
    LEAVE,
    LEAVE_TEMPORARILY,
    UNKNOWN_ID,
    ConsumerMember,
    ShareMember,
    partition_set,
    settle,
)
from tests.clients.protocol.transactions import ABORT, Producer, check_table, group_offset
from tests.clients.python.suite import Suite, equal, eventually, name

CASES = Suite()


def only_member(broker, partitions=2, **joining):
    topic = broker.new_topic(partitions=partitions)
    return topic, ConsumerMember(broker, name("group"), topic, **joining).join().await_partitions(partitions)


def check_requests(send, rows):
    """Each row has the expected result and the arguments of `send`."""
    requests = {repr(fields): fields for _, fields in rows}
    check_table({repr(fields): expected for expected, fields in rows}, lambda key: send(**requests[key]))


def join_classic(broker, group):
    fields = {"SessionTimeoutMs": TIMEOUT_MS, "ProtocolType": "connect", "Protocols": [{"Name": "any"}]}
    return broker.call("join_group", 3, GroupId=group, RebalanceTimeoutMs=TIMEOUT_MS, **fields)["ErrorCode"]


@CASES.case("groups")
def consumer_group_heartbeats_are_validated(broker):
    invalid = [
        *({key: ""} for key in ("GroupId", "MemberId", "InstanceId", "RackId")),
        *({key: None} for key in ("TopicPartitions", "SubscribedTopicNames")),
        *({"MemberEpoch": epoch} for epoch in (LEAVE_TEMPORARILY, -3)),
        {"RebalanceTimeoutMs": -1},
        {"TopicPartitions": [{"TopicId": UNKNOWN_ID, "Partitions": [0]}]},
    ]
    rows = [
        *((Error.INVALID_REQUEST, fields) for fields in invalid),
        (Error.UNSUPPORTED_ASSIGNOR, {"ServerAssignor": "sticky"}),
        (Error.INVALID_REGULAR_EXPRESSION, {"SubscribedTopicRegex": "["}),
        (Error.GROUP_ID_NOT_FOUND, {"MemberEpoch": 1}),
        (Error.GROUP_ID_NOT_FOUND, {"MemberEpoch": LEAVE}),
        (Error.NONE, {"SubscribedTopicNames": []}),
        (Error.NONE, {"MemberId": "", "version": 0}),
    ]
    check_requests(lambda **fields: ConsumerMember(broker, name("group"), "absent").try_join(**fields), rows)


@CASES.case("groups")
def consumer_group_moves_a_partition_only_after_its_owner_has_revoked_it(broker):
    topic, first = only_member(broker)
    both, epoch = first.assigned, first.epoch
    second = ConsumerMember(broker, first.group, topic).join()
    first.await_partitions(1)
    equal((Error.NONE, epoch), (first.report(both), first.epoch), "the owner before it revokes")
    equal((0, "Reconciling"), (second.step(), first.describe()["GroupState"]), "the new member")
    described = {it["MemberId"]: partition_set(it["Assignment"]) for it in first.describe()["Members"]}
    equal({first.id: both, second.id: set()}, described, "the described assignments")
    settle([first, second], [1, 1])
    assert first.epoch == second.epoch > epoch
    second.leave()
    equal(both, first.await_partitions(2).assigned, "after the other has left")
    equal(Error.UNKNOWN_MEMBER_ID, second.heartbeat(MemberEpoch=first.epoch), "a member that has left")


@CASES.case("groups")
def consumer_group_removes_a_member_that_does_not_revoke_in_time(broker):
    topic, slow = only_member(broker)
    equal(Error.NONE, slow.heartbeat(RebalanceTimeoutMs=100), "a new rebalance timeout")
    second = ConsumerMember(broker, slow.group, topic).join()
    eventually("the member is removed", lambda: slow.heartbeat() == Error.UNKNOWN_MEMBER_ID)
    second.await_partitions(2)


@CASES.case("groups")
def consumer_group_accepts_the_previous_epoch_only_without_revoked_partitions(broker):
    topic, first = only_member(broker)
    both, previous = first.assigned, first.epoch
    second = ConsumerMember(broker, first.group, topic).join()
    first.await_partitions(1).step()
    current = first.epoch
    equal(Error.FENCED_MEMBER_EPOCH, first.report(first.assigned, MemberEpoch=current + 1), "a future epoch")
    equal(Error.FENCED_MEMBER_EPOCH, first.report(both, MemberEpoch=previous), "with a revoked partition")
    equal(Error.FENCED_MEMBER_EPOCH, first.heartbeat(MemberEpoch=previous), "without its partitions")
    equal((Error.NONE, current), (first.report(first.assigned, MemberEpoch=previous), first.epoch), "a lost response")
    first.assigned = set()
    settle([first.join(), second], [1, 1])


@CASES.case("groups")
def consumer_group_keeps_the_partitions_of_a_static_member(broker):
    topic, old = only_member(broker, InstanceId="a")
    other, new = ConsumerMember(broker, old.group, topic).join(), ConsumerMember(broker, old.group, topic, InstanceId="a")
    settle([old, other], [1, 1])
    kept, epoch = old.assigned, old.epoch
    equal(Error.UNRELEASED_INSTANCE_ID, new.try_join(), "while the instance is in use")
    equal(Error.UNKNOWN_MEMBER_ID, old.heartbeat(InstanceId="b"), "an unknown instance")
    equal(Error.NONE, old.heartbeat(MemberEpoch=LEAVE_TEMPORARILY, InstanceId="a"), "leaving")
    equal((LEAVE_TEMPORARILY, 1), (old.epoch, other.step()), "while it is away")
    equal((kept, epoch), (new.join().assigned, new.epoch), "the successor")
    equal(Error.FENCED_INSTANCE_ID, old.heartbeat(MemberEpoch=epoch, InstanceId="a"), "the predecessor")
    removal = broker.call("leave_group", 5, GroupId=old.group, Members=[{"GroupInstanceId": it} for it in "ab"])
    equal([Error.NONE, Error.UNKNOWN_MEMBER_ID], error_codes(removal["Members"]), "removal by an administrator")
    other.await_partitions(2)


@CASES.case("groups")
def consumer_group_follows_the_topics_whose_whole_name_matches_a_pattern(broker):
    stem = name("pattern")
    for topic in (f"x{stem}-1", f"{stem}-1x", f"{stem}-1"):
        broker.create(topic, NumPartitions=1)
    broker.await_leader(topic)
    member = ConsumerMember(broker, name("group"), SubscribedTopicRegex=rf"{stem}-\d").join().await_partitions(1)
    equal({(broker.topic_ids[topic], 0)}, member.assigned, "the partitions")
    broker.create(f"{stem}-2", NumPartitions=1)
    member.await_partitions(2)
    broker.call("create_partitions", 3, Topics=[{"Name": topic, "Count": 2, "Assignments": None}], TimeoutMs=TIMEOUT_MS)
    member.await_partitions(3)
    broker.call("delete_topics", 5, TopicNames=[topic], TimeoutMs=TIMEOUT_MS)
    member.await_partitions(1)
    equal(Error.NONE, member.heartbeat(SubscribedTopicRegex=""), "removing the pattern")
    member.await_partitions(0)


@CASES.case("groups")
def consumer_group_assigns_evenly_or_in_the_same_ranges_of_each_topic(broker):
    topics = [broker.new_topic(partitions=3) for _ in range(2)]
    for assignor, counts in (("uniform", [3, 3]), ("range", [2, 4])):
        group = name("group")
        members = [ConsumerMember(broker, group, *topics, ServerAssignor=assignor).join() for _ in range(2)]
        settle(members, counts)
        equal(assignor, members[0].describe()["AssignorName"], "the assignor")
    equal([[0, 0, 1, 1], [2, 2]], sorted(sorted(index for _, index in it.assigned) for it in members), "the ranges")


@CASES.case("groups")
def consumer_group_takes_a_commit_with_an_old_epoch_only_for_a_kept_partition(broker):
    topic, member = only_member(broker)
    old = member.epoch
    settle([member, ConsumerMember(broker, member.group, topic).join()], [1, 1])
    ((_, kept),) = member.assigned
    rows = [
        (Error.NONE, {"partition": 1 - kept}),
        (Error.NONE, {"partition": kept, "epoch": old}),
        (Error.STALE_MEMBER_EPOCH, {"partition": 1 - kept, "epoch": old}),
        (Error.STALE_MEMBER_EPOCH, {"partition": kept, "epoch": old - 1}),
        (Error.STALE_MEMBER_EPOCH, {"partition": kept, "epoch": member.epoch + 1}),
        (Error.UNKNOWN_MEMBER_ID, {"MemberId": "stranger"}),
        (Error.UNKNOWN_MEMBER_ID, {"MemberId": "", "epoch": -1}),
        (Error.UNSUPPORTED_VERSION, {"version": 8}),
    ]
    check_requests(lambda **fields: member.commit(topic, **fields), rows)

    def fetch(member_id, epoch):
        groups = [{"GroupId": member.group, "MemberId": member_id, "MemberEpoch": epoch}]
        return broker.call("offset_fetch", 9, Groups=groups)["Groups"][0]["ErrorCode"]

    refused = {(member.id, old): Error.STALE_MEMBER_EPOCH, ("stranger", old): Error.UNKNOWN_MEMBER_ID}
    check_table({(member.id, member.epoch): Error.NONE, (None, -1): Error.NONE, **refused}, fetch)
    producer = Producer(broker).start()

    def commit_in_transaction(partition, version):
        fields = {"MemberId": member.id, "GenerationIdOrMemberEpoch": old}
        return producer.txn_offset_commit(member.group, topic, 2, version, {"PartitionIndex": partition}, **fields)

    refused = {(1 - kept, 5): Error.ILLEGAL_GENERATION, (1 - kept, 6): Error.STALE_MEMBER_EPOCH}
    check_table({(kept, 5): Error.NONE, **refused}, commit_in_transaction)
    producer.finish(ABORT)


@CASES.case("groups")
def consumer_group_is_described_listed_and_deleted(broker):
    topic, member = only_member(broker, RackId="east")
    group = member.describe()
    equal([member.epoch] * 2, [group["GroupEpoch"], group["AssignmentEpoch"]], "the epochs")
    (found,) = group["Members"]
    equal([member.assigned] * 2, [partition_set(found.pop(it)) for it in ("Assignment", "TargetAssignment")], "partitions")
    expected = {"MemberId": member.id, "MemberEpoch": member.epoch, "InstanceId": None, "RackId": "east", "MemberType": 1}
    expected |= {"ClientId": "test", "SubscribedTopicNames": [topic]}
    equal(expected, {key: found[key] for key in expected}, "the member")
    equal([("consumer", "consumer", "Stable")], member.listed(TypesFilter=["Consumer"]), "listed")
    equal([], member.listed(TypesFilter=["classic", "share"]) + member.listed(StatesFilter=["Empty"]), "filtered")
    equal((Error.NONE, Error.NON_EMPTY_GROUP), (member.commit(topic), member.delete_group()), "with a member")
    deletion = broker.call("offset_delete", 0, GroupId=member.group, Topics=[{"Name": topic, "Partitions": [{}]}])
    equal([Error.GROUP_SUBSCRIBED_TO_TOPIC], error_codes(deletion["Topics"][0]["Partitions"]), "deleting an offset")
    member.leave()
    equal(([("consumer", "consumer", "Empty")], 1), (member.listed(), group_offset(broker, member.group, topic)), "empty")
    equal((Error.NONE, Error.GROUP_ID_NOT_FOUND), (member.delete_group(), member.describe()["ErrorCode"]), "deleted")
    equal(-1, group_offset(broker, member.group, topic), "the offset of a deleted group")


@CASES.case("groups")
def consumer_group_and_other_types_refuse_each_others_requests(broker):
    topic, member = only_member(broker)
    consumer, share, classic = member.group, ShareMember(broker, name("share"), topic).join().group, broker.new_group(topic)
    equal(Error.NONE, join_classic(broker, classic), "a classic member")
    for kind, group in ((ConsumerMember, share), (ConsumerMember, classic), (ShareMember, consumer), (ShareMember, classic)):
        stranger = kind(broker, group, topic)
        equal([Error.GROUP_ID_NOT_FOUND] * 2, [stranger.try_join(), stranger.describe()["ErrorCode"]], f"{kind.kind} in {group}")
    for group in (consumer, share):
        equal(Error.INCONSISTENT_GROUP_PROTOCOL, join_classic(broker, group), f"JoinGroup for {group}")
        equal([Error.GROUP_ID_NOT_FOUND], error_codes(broker.call("describe_groups", 6, Groups=[group])["Groups"]), group)
    equal(Error.GROUP_ID_NOT_FOUND, ConsumerMember(broker, share).commit(topic, epoch=-1, MemberId=""), "a commit")


@CASES.case("groups")
def consumer_group_replaces_an_empty_classic_group_and_back_with_its_offsets(broker):
    topic = broker.new_topic()
    member = ConsumerMember(broker, broker.new_group(topic), topic).join()
    equal(("consumer", 0), (member.listed()[0][0], group_offset(broker, member.group, topic)), "type and offset")
    member.leave()
    equal(Error.NONE, join_classic(broker, member.group), "a classic member")
    eventually("the new group is stored", member.listed)
    equal(("classic", 0), (member.listed()[0][0], group_offset(broker, member.group, topic)), "type and offset")
