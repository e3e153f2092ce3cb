"""Group offsets in transactions. A group from `new_group` has committed offset 0."""

from tests.clients.protocol.broker import Error, error_codes
from tests.clients.protocol.transactions import ABORT, COMMIT, EMPTY, V1, Producer, check_table, group_offset
from tests.clients.python.suite import Suite, equal, name

CASES = Suite()
OK, UNSTABLE, UNKNOWN_MEMBER = Error.NONE, Error.UNSTABLE_OFFSET_COMMIT, Error.UNKNOWN_MEMBER_ID
OFFSETS_TOPIC = "__consumer_offsets"
SESSION_TIMEOUT_MS = 300_000


def commit_offset(broker, group, topic, offset):
    topics = [{"Name": topic, "Partitions": [{"CommittedOffset": offset}]}]
    response = broker.call("offset_commit", 8, GroupId=group, Topics=topics)
    equal([OK], error_codes(response["Topics"][0]["Partitions"]), "OffsetCommit")


@CASES.case("groups")
def txn_offset_commit_needs_the_group_in_the_transaction_before_version_5(broker):
    topic = broker.new_topic()
    group, producer = broker.new_group(topic), Producer(broker, V1).start().write(topic)
    errors = [producer.txn_offset_commit(group, topic, 1, version) for version in range(5)]
    equal([Error.INVALID_TXN_STATE] * 4 + [Error.TRANSACTION_ABORTABLE], errors, "versions 0 to 4")
    equal(0, group_offset(broker, group, topic), "nothing is pending")
    errors = producer.add_partitions({OFFSETS_TOPIC: [0]})
    equal([Error.TOPIC_AUTHORIZATION_FAILED], errors, "a client cannot add an internal topic itself")
    equal(OK, producer.add_offsets(group), "AddOffsetsToTxn")
    added = producer.partitions()[OFFSETS_TOPIC]
    equal([OK] * 5, [producer.txn_offset_commit(group, topic, 1, version) for version in range(5)], "versions 0 to 4")
    producer.finish(COMMIT)
    equal(Error.INVALID_TXN_STATE, producer.txn_offset_commit(group, topic, 2), "a request that arrives late")
    equal(1, group_offset(broker, group, topic), "the committed offset")

    for version, unknown_topic in ((5, Error.UNKNOWN_TOPIC_OR_PARTITION), (6, Error.UNKNOWN_TOPIC_ID)):
        producer = Producer(broker).start()

        def send(group=group, topic=topic, **partition):
            return producer.txn_offset_commit(group, topic, version, version, partition)

        equal(unknown_topic, send(topic=name("unknown")), "an unknown topic")
        equal(Error.UNKNOWN_TOPIC_OR_PARTITION, send(PartitionIndex=7), "an unknown partition")
        equal((EMPTY, 0), producer.progress(), "without a valid partition, no transaction begins")
        equal(OK, send(CommittedMetadata="note", CommittedLeaderEpoch=3), f"version {version}")
        equal({OFFSETS_TOPIC: added}, producer.partitions(), "the broker adds the group's partition")
        equal(Error.OFFSET_METADATA_TOO_LARGE, send(CommittedMetadata="x" * 5000), "long metadata")
        equal(Error.INVALID_GROUP_ID, send(group=""), "an empty group id")
        producer.finish(COMMIT)
        (found,) = broker.call("offset_fetch", 7, GroupId=group, Topics=None)["Topics"][0]["Partitions"]
        equal((version, "note", 3), (found["CommittedOffset"], found["Metadata"], found["CommittedLeaderEpoch"]), "read")


@CASES.case("groups")
def txn_offset_commit_checks_the_member_and_its_generation(broker):
    topic = broker.new_topic()
    groups = {"stable": broker.new_group(topic), "empty": broker.new_group(topic), "unknown": name("group")}
    member = {"GroupId": groups["stable"], "GroupInstanceId": "instance"}
    timeouts = {"SessionTimeoutMs": SESSION_TIMEOUT_MS, "RebalanceTimeoutMs": SESSION_TIMEOUT_MS}
    joined = broker.call("join_group", 5, **member, **timeouts, ProtocolType="test", Protocols=[{"Name": "test"}])
    equal((OK, 1), (joined["ErrorCode"], joined["GenerationId"]), "JoinGroup")
    producer = Producer(broker, V1).start()
    equal([OK] * 3, [producer.add_offsets(group) for group in groups.values()], "AddOffsetsToTxn")

    def probe(group, member_id, generation, instance):
        member_id = joined["MemberId"] if member_id == "member" else member_id
        fields = {"MemberId": member_id, "GenerationIdOrMemberEpoch": generation, "GroupInstanceId": instance}
        return [producer.txn_offset_commit(groups[group], topic, 1, version, **fields) for version in (3, 5, 6)]

    equal([OK] * 3, probe("stable", "member", 1, "instance"), "unlike OffsetCommit, it is accepted before SyncGroup")
    equal(OK, broker.call("sync_group", 3, **member, MemberId=joined["MemberId"], GenerationId=1)["ErrorCode"], "sync")
    table = {
        ("stable", "member", 1, "instance"): [OK] * 3,
        ("stable", "member", 1, None): [OK] * 3,
        # Producers from before KIP-447 do not know the member.
        ("stable", "", -1, None): [OK] * 3,
        ("stable", "member", 2, None): [Error.ILLEGAL_GENERATION] * 3,
        ("stable", "member", 0, None): [Error.ILLEGAL_GENERATION] * 3,
        ("stable", "member", -1, None): [Error.ILLEGAL_GENERATION] * 3,
        ("stable", "", 1, None): [UNKNOWN_MEMBER] * 3,
        ("stable", "other", 1, None): [UNKNOWN_MEMBER] * 3,
        ("stable", "other", -1, None): [UNKNOWN_MEMBER] * 3,
        ("stable", "member", 1, "other"): [UNKNOWN_MEMBER] * 3,
        ("stable", "other", 1, "instance"): [Error.FENCED_INSTANCE_ID] * 3,
        ("stable", "", -1, "instance"): [Error.FENCED_INSTANCE_ID] * 3,
        ("empty", "other", 1, None): [UNKNOWN_MEMBER] * 3,
        ("empty", "other", -1, None): [OK] * 3,
        ("unknown", "other", 1, None): [Error.ILLEGAL_GENERATION] * 2 + [Error.GROUP_ID_NOT_FOUND],
        # This row creates the group.
        ("unknown", "other", -1, None): [OK] * 3,
    }
    check_table(table, probe)
    producer.finish(COMMIT)
    equal([1] * 3, [group_offset(broker, group, topic) for group in groups.values()], "offsets")


@CASES.case("groups")
def offset_fetch_with_require_stable_reports_pending_offsets(broker):
    topic, other = broker.new_topic(), broker.new_topic()
    for group, before in ((broker.new_group(topic), 0), (name("group"), -1)):
        for result, after in ((ABORT, before), (COMMIT, 5)):
            producer = Producer(broker).start().write_offset(group, topic, 5)
            for version in range(6, 11):
                found = [group_offset(broker, group, topic, version, stable) for stable in (False, True)]
                equal([before, UNSTABLE if version >= 7 else before], found, f"version {version}")
            equal(-1, group_offset(broker, group, other), "another topic")
            if before >= 0:
                everything = broker.call("offset_fetch", 7, GroupId=group, Topics=None, RequireStable=True)
                equal([UNSTABLE], error_codes(everything["Topics"][0]["Partitions"]), "all topics")
            producer.finish(result)
            equal(after, group_offset(broker, group, topic), "after the transaction")


@CASES.case("groups")
def the_offset_that_was_written_last_wins_whenever_its_transaction_commits(broker):
    topic = broker.new_topic()

    def probe(writers, endings):
        group, producers = broker.new_group(topic), {it: Producer(broker).start() for it in endings.lower()}
        for offset, writer in enumerate(writers, start=1):
            if writer == "-":
                commit_offset(broker, group, topic, offset)
            else:
                producers[writer].write_offset(group, topic, offset)
        for ending in endings:
            equal(UNSTABLE, group_offset(broker, group, topic), f"{writers}: before {ending} ends")
            producers[ending.lower()].finish(COMMIT if ending.isupper() else ABORT)
        return group_offset(broker, group, topic)

    # The transactions a and b, and plain commits (-), write the offsets 1, 2, 3. Then A commits and a aborts.
    table = {
        ("a-", "A"): 2,
        ("a-", "a"): 2,
        ("-a", "A"): 2,
        ("-a", "a"): 1,
        ("a-a", "A"): 3,
        ("a-a", "a"): 2,
        ("ab", "AB"): 2,
        ("ab", "BA"): 2,
        ("ab", "bA"): 1,
    }
    check_table(table, probe)


@CASES.case("groups")
def deleting_a_group_or_an_offset_drops_pending_offsets(broker):
    topic = broker.new_topic()

    def delete_group(group):
        return broker.call("delete_groups", 2, GroupsNames=[group])["Results"]

    def delete_offset(group):
        response = broker.call("offset_delete", 0, GroupId=group, Topics=[{"Name": topic, "Partitions": [{}]}])
        return response["Topics"][0]["Partitions"]

    for delete in (delete_group, delete_offset):
        for group in (broker.new_group(topic), name("group")):
            producer = Producer(broker).start().write_offset(group, topic, 5)
            equal([OK], error_codes(delete(group)), delete.__name__)
            equal(-1, group_offset(broker, group, topic), f"after {delete.__name__}")
            producer.finish(COMMIT)
            equal(-1, group_offset(broker, group, topic), f"after {delete.__name__} and the commit")
