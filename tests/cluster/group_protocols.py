"""Consumer groups (KIP-848), share groups (KIP-932) and fetch sessions under failures, ACLs and quotas."""

from tests.clients.protocol.broker import GROUP_RESOURCE, TIMEOUT_MS, Broker, Error
from tests.clients.protocol.fetch_cases import SILENCE_SECONDS
from tests.clients.protocol.members import (
    ACCEPT,
    ENDLESS_MS,
    OPEN,
    REJECT,
    RELEASE,
    ConsumerMember,
    FetchSession,
    settle,
)
from tests.cluster.acl_matrix import DENY, acl, acl_filter
from tests.cluster.steps.errors import TRANSIENT
from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import NO_TIMEOUTS, equal, extended_scenario, scenario
from tests.cluster.steps.share_group import SETTINGS, STATE_TOPIC, Queue, described
from tests.cluster.steps.topic import Topic
from tests.harness import wire
from tests.harness.cluster import until, until_equal

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
USER = "ANONYMOUS"
# The state topic is pruned once it has more than 5,000 records.
PRUNED_WRITES = 5_200


def spread_queue(cluster, admin, leaders, settings=None):
    """`leaders` has the ids of the group coordinator, the share coordinator and the topic's leader."""
    cluster.form(controllers=1, brokers=3, settings=SETTINGS | (settings or {}))
    queue = Queue(admin.create("jobs", [1, 2, 3]))
    topics = Topic(cluster, OFFSETS_TOPIC), Topic(cluster, STATE_TOPIC), queue.topic
    for topic, leader in zip(topics, leaders):
        replicas = [leader, *{1, 2, 3} - {leader}]
        admin.reassign(topic, replicas)
        admin.finish_reassignment(topic, replicas)
        admin.elect(topic, "preferred")
        topic.expect(leader=leader)
    return queue, topics


def local_queue(cluster, admin, settings=None, configs=None):
    (node,) = cluster.form(combined=1, settings=SETTINGS | (settings or {}))
    return node, Queue(admin.create("jobs", [1]), configs)


@scenario
def groups_continue_when_the_broker_with_all_their_state_dies(cluster, admin):
    queue, _ = spread_queue(cluster, admin, (1, 1, 1))
    group, topic = Group(cluster, "readers"), admin.create("input", [2], [3])
    owner = ConsumerMember(group, group.name, topic.name).join().await_partitions(2)
    newcomer = ConsumerMember(group, group.name, SubscribedTopicRegex="in.*").join()
    before = described(owner.await_partitions(1))
    with queue.surviving():
        cluster[1].kill()
    equal(before, described(owner), "the consumer group")
    equal(0, newcomer.step(), "the new member's partitions before the owner has revoked one")
    settle([owner, newcomer], [1, 1])


@extended_scenario
def queue_continues_when_each_coordinator_and_the_leader_die(cluster, admin):
    queue, topics = spread_queue(cluster, admin, (1, 2, 3))
    for node in cluster.brokers:
        with queue.surviving():
            node.kill()
        cluster.start()
        for topic in topics:
            topic.wait_in_sync()
            admin.elect(topic, "preferred")
            topic.wait(lambda it: it.leader == it.replicas[0], "has its preferred leaders")
    with queue.surviving():
        for node in cluster.nodes:
            node.kill()
        cluster.start()


@scenario
def acknowledgement_waits_for_all_in_sync_replicas_of_the_state(cluster, admin):
    queue, _ = spread_queue(cluster, admin, (2, 2, 3), NO_TIMEOUTS)
    queue.topic.write("job")
    with queue.session() as session:
        session.take_through(0, retried=TRANSIENT)
        cluster[1].freeze()
        session.send_fetch({0: ACCEPT})
        assert not session.responds_within(5 * SILENCE_SECONDS), session.result()
        cluster[1].thaw()
        equal({}, session.result(), "the response")
    queue.expect_progress(1, lag=0)


@scenario
def expired_lock_passes_a_record_on_until_the_delivery_limit(cluster, admin):
    configs = {"share.record.lock.duration.ms": "1000", "share.delivery.count.limit": "2"}
    _, queue = local_queue(cluster, admin, {"group.share.min.record.lock.duration.ms": 1000}, configs)
    queue.topic.write("job")
    with queue.session() as slow, queue.session() as other:
        equal({0: 1}, slow.take_through(0), "the first delivery")
        equal({0: 2}, other.fetch(MaxWaitMs=ENDLESS_MS), "a fetch that waits for the lock")
        queue.expect_progress(1, lag=0)
        equal({}, slow.fetch(), "after the second lock has expired")


@extended_scenario
def unusable_dead_letter_topic_is_a_fault_and_loses_no_record(cluster, admin):
    configs = {"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"}
    node, queue = local_queue(cluster, admin, configs=configs)
    letters = admin.create("dlq.jobs", [1])

    def is_stalled():
        return any(it["code"] == "stalled_queue" for it in node.api("GET", "cluster/health")["faults"])

    for offset, (value, answer) in enumerate((("poison", REJECT), ("job", ACCEPT))):
        if offset:
            node.kill()
            node.start()
        queue.topic.write(value)
        with queue.session() as session:
            equal({offset: 1}, session.take_through(offset, retried=TRANSIENT), "the deliveries")
            equal(Error.NONE, session.acknowledge({offset: answer}), "acknowledging")
        until(is_stalled, "the queue is reported as stalled")
    node.kill()
    node.start()
    until_equal(1, lambda: node.api("GET", "queues/workers")["awaiting_dead_letter"], "the dead letters after a restart without workers")
    until(is_stalled, "the queue is reported again")
    equal([], letters.read(), "the records of a topic that takes no dead letters")
    admin.configure("topics", letters.name, {"errors.deadletterqueue.group.enable": "true"})
    queue.expect_progress(2, lag=0)
    equal(["poison"], letters.read(), "the dead letters")
    until(lambda: not is_stalled(), "the fault is gone")


@scenario
def rejected_record_that_compaction_has_removed_gets_a_dead_letter(cluster, admin):
    (node,) = cluster.form(combined=1, settings=SETTINGS | {"log.cleaner.backoff.ms": 100})
    topic, letters = admin.create("jobs", [1]), admin.create("dlq.jobs", [1])
    admin.configure("topics", topic.name, {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    admin.configure("topics", letters.name, {"errors.deadletterqueue.group.enable": "true"})
    queue = Queue(topic, {"errors.deadletterqueue.topic.name": letters.name, "errors.deadletterqueue.copy.record.enable": "true"})

    def replace():
        topic.append(wire.batch(b"job", key=b"same"))
        return node.api("GET", "topics/jobs/records?from=earliest&limit=1&value_format=text")["records"][0]["offset"]

    replace()
    with queue.session() as session:
        session.take_through(0)
        until(replace, "compaction has removed the locked record")
        equal(Error.NONE, session.acknowledge({0: REJECT}), "acknowledging")
    until_equal(1, letters.offset, "the number of dead letters")


@extended_scenario
def pruned_state_topic_keeps_busy_and_idle_queues_across_a_restart(cluster, admin):
    # The locks must outlast thousands of acknowledgements.
    hour_ms = 3_600_000
    configs = {"share.record.lock.duration.ms": str(hour_ms)}
    node, busy = local_queue(cluster, admin, {"group.share.max.record.lock.duration.ms": hour_ms}, configs)
    # Both queues belong to one group, so the second must not set the default duration again.
    with Queue(admin.create("rare", [1]), configs).surviving():
        busy.topic.append(wire.batch_of([(None, b"job")] * PRUNED_WRITES))
        last = PRUNED_WRITES - 1
        with busy.session() as session:
            session.take_through(last)
            for offset in range(PRUNED_WRITES):
                equal(Error.NONE, session.acknowledge({offset: RELEASE if offset == last else ACCEPT}), "acknowledging")
        until(lambda: Topic(cluster, STATE_TOPIC).offset(wire.EARLIEST), "the topic is pruned", lambda it: it >= 5_000)
        node.kill()
        node.start()
    with busy.session() as session:
        equal({last: 2}, session.take_through(last, retried=TRANSIENT), "the deliveries")


@scenario
def partition_that_is_added_to_a_queue_starts_at_its_first_record(cluster, admin):
    _, queue = local_queue(cluster, admin, configs={"share.auto.offset.reset": "latest"})
    with queue.session() as session:
        queue.member.leave()
        admin.call("create_partitions", 3, Topics=[{"Name": "jobs", "Count": 2, "Assignments": None}], TimeoutMs=TIMEOUT_MS)
        until_equal(2, lambda: len(queue.topic.partitions()), "the number of partitions")
        queue.topic.write("early", partition=1)
        session.member.await_partitions(2)
        topics = [{"TopicId": queue.topic_id, "Partitions": [{"PartitionIndex": 1}]}]
        equal({0: 1}, session.take_through(0, Topics=topics), "the deliveries")


@scenario
def topic_that_is_created_again_starts_at_its_first_record(cluster, admin):
    _, queue = local_queue(cluster, admin, configs={"share.auto.offset.reset": "latest"})
    for _ in range(3):
        admin.call("delete_topics", 5, TopicNames=["jobs"], TimeoutMs=TIMEOUT_MS)
        queue.member.await_partitions(0)
        admin.create("jobs", [1]).write("early")
        ((queue.topic_id, _),) = queue.member.await_partitions(1).assigned
        with queue.session() as session:
            equal({0: 1}, session.take_through(0), "the deliveries")


@scenario
def heartbeat_on_a_members_older_connection_is_refused(cluster, admin):
    (node,) = cluster.form(combined=1)
    with Broker(node.bootstrap) as old:
        member = ConsumerMember(old, "readers", admin.create("input", [1]).name).join().await_partitions(1)
        member.coordinator = node
        member.step()
        fields = {"GroupId": member.group, "MemberId": member.id, "MemberEpoch": member.epoch}
        assert old.call("consumer_group_heartbeat", 1, SubscribedTopicNames=[], **fields)["ErrorCode"]
        equal(1, member.step(), "the member's partitions")


@scenario
def offset_in_a_deleted_topic_is_not_committed_to_its_successor(cluster, admin):
    (node,) = cluster.form(combined=1)
    member = ConsumerMember(node, "readers", admin.create("input", [1]).name).join().await_partitions(1)
    old = member.assigned
    admin.call("delete_topics", 5, TopicNames=["input"], TimeoutMs=TIMEOUT_MS)
    admin.create("input", [1])
    equal(Error.UNKNOWN_TOPIC_OR_PARTITION, member.commit("input"), "a commit before the next heartbeat")
    equal(0, member.step(), "the member's partitions while it revokes the old one")
    equal(Error.UNKNOWN_TOPIC_OR_PARTITION, member.commit("input"), "a commit at the revocation")
    assert member.await_partitions(1).assigned != old
    equal(Error.NONE, member.commit("input"), "a commit in the new topic")


def set_acls(admin, *acls):
    """Replaces the user's ACLs on the only node."""
    admin.call("delete_acls", 3, Filters=[acl_filter(USER)])
    until_equal([], lambda: admin.call("describe_acls", 3, **acl_filter(USER))["Resources"], "the ACLs")
    if acls:
        admin.call("create_acls", 3, Creations=list(acls))
        until(lambda: admin.call("describe_acls", 3, **acl_filter(USER))["Resources"], "the ACLs apply")


@scenario
def sessions_get_no_records_without_the_right_to_read(cluster, admin):
    node, queue = local_queue(cluster, admin, AUTHORIZER)
    denied, end = Error.TOPIC_AUTHORIZATION_FAILED, {0: {"FetchOffset": 1}}
    queue.topic.write("public")
    waiting, idle, astray = (FetchSession(node.bootstrap, "jobs", queue.topic_id) for _ in range(3))
    with queue.session() as share, waiting, idle, astray:
        equal({7: Error.UNKNOWN_TOPIC_OR_PARTITION}, astray.fetch({7: {}}), "a partition that the broker lacks")
        equal([{0: 1}, {0: []}, {0: []}], [share.take_through(0), waiting.fetch(end), idle.fetch(end)], "with the right")
        for session in (share, waiting):
            session.send_fetch(MinBytes=1, MaxWaitMs=ENDLESS_MS)
            assert not session.responds_within(SILENCE_SECONDS)
        set_acls(admin, acl(USER, "Write Topic jobs"))
        queue.topic.write("secret")
        assert share.result() in (denied, {}) and "secret" not in repr(share.response), share.response
        equal([denied] * 2, [share.fetch(), share.acknowledge({0: ACCEPT})], "later requests")
        # A fetch session ends, and the client's next full fetch gets the denial.
        equal([Error.FETCH_SESSION_ID_NOT_FOUND] * 3, [waiting.result(), idle.fetch(), astray.fetch()], "the fetch sessions")
        equal({0: denied}, idle.fetch(end, SessionEpoch=OPEN), "a full fetch")
        set_acls(admin)
        equal((1, {0: [1]}), (share.take_through(1)[1], idle.fetch(end, SessionEpoch=OPEN)), "with the right again")
        share.send_fetch(MaxWaitMs=ENDLESS_MS)
        assert not share.responds_within(SILENCE_SECONDS)
        set_acls(admin, acl(USER, "Describe Group workers"))
        queue.topic.write("later")
        assert share.result() in (Error.GROUP_AUTHORIZATION_FAILED, {}), share.response


@scenario
def pattern_matches_only_topics_that_the_member_may_describe(cluster, admin):
    (node,) = cluster.form(combined=1, settings=AUTHORIZER)
    admin.create("log-public", [1])
    admin.create("log-secret", [1], [1])
    set_acls(admin, acl(USER, "Describe Topic log-secret", DENY))
    member = ConsumerMember(node, "readers", SubscribedTopicRegex="log-.*").join()
    equal(1, until(member.step, "the member has partitions"), "their number")
    # The classic protocol would name the topics, also those that another member's rights have matched.
    classic = {"ProtocolType": "consumer", "Protocols": [{"Name": "range", "Metadata": bytes(10)}], "SessionTimeoutMs": TIMEOUT_MS}
    joined = node.call("join_group", 5, GroupId=member.group, MemberId=member.id, **classic)
    equal(Error.UNKNOWN_MEMBER_ID, joined["ErrorCode"], "a classic join with the member's id")
    set_acls(admin)
    # A new topic makes the coordinator match the pattern again.
    admin.create("log-new", [1])
    member.await_partitions(4)


@scenario
def directing_dead_letters_needs_rights_to_the_cluster_and_the_topic(cluster, admin):
    (node,) = cluster.form(combined=1, settings=AUTHORIZER)
    changes = [("topic.name", "dlq.jobs"), ("copy.record.enable", "true"), ("copy.record.enable", "false")]

    def is_allowed(api, key, value):
        configs = [{"Name": f"errors.deadletterqueue.{key}", "Value": value}]
        resources = [{"ResourceType": GROUP_RESOURCE, "ResourceName": "workers", "Configs": configs}]
        return not node.call(api, 1, Resources=resources)["Responses"][0]["ErrorCode"]

    # Once a resource has an ACL, the user has only the listed rights to it.
    for rights, expected in (
        (["ClusterAction Cluster", "Alter Cluster"], [False, False, True]),
        (["Read Topic dlq."], [False, True, True]),
        ([], [True, True, True]),
    ):
        set_acls(admin, *(acl(USER, right) for right in rights))
        for api in ("alter_configs", "incremental_alter_configs"):
            equal(expected, [is_allowed(api, *change) for change in changes], f"what {api} allows with {rights}")


@scenario
def share_fetch_counts_towards_the_consumer_byte_rate(cluster, admin):
    _, queue = local_queue(cluster, admin)
    with queue.session() as session:

        def throttle_time():
            offset = queue.topic.append(wire.batch(bytes(11_500)))
            equal({offset: 1}, session.take_through(offset), "the deliveries")
            return session.response["ThrottleTimeMs"]

        equal(0, throttle_time(), "the throttle time without a quota")
        quota = {"Entity": [{"EntityType": "client-id", "EntityName": "test"}], "Ops": [{"Key": "consumer_byte_rate", "Value": 1000}]}
        admin.call("alter_client_quotas", 1, Entries=[quota])
        until(throttle_time, "a fetch is throttled")
