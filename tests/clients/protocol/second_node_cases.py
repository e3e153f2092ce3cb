"""Cases that need a fresh node with SETTINGS. Each gets a connection to its broker and one to its controller."""

from tests.clients.protocol.admin_cases import check_api_versions
from tests.clients.protocol.batches import batch, now
from tests.clients.protocol.broker import (
    EARLIEST,
    OPERATIONS_NOT_REQUESTED,
    TIMEOUT_MS,
    TOPIC_RESOURCE,
    Error,
    error_codes,
)
from tests.clients.protocol.members import ACCEPT, GAP
from tests.clients.protocol.share_cases import Queue
from tests.clients.python.suite import Suite, equal, eventually, name
from tests.harness import wire

CASES = Suite()
SETTINGS = {
    "broker.session.timeout.ms": "600000",
    "delete.topic.enable": "false",
    "log.cleaner.backoff.ms": "100",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "100",
    "min.insync.replicas": "2",
    "num.partitions": "2",
    "offsets.topic.num.partitions": "4",
    "share.coordinator.state.topic.min.isr": "1",
    "share.coordinator.state.topic.num.partitions": "5",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "3",
}
COMPACTED = {"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": "104857600"}
INTERNAL_TOPICS = {
    "__consumer_offsets": (4, COMPACTED),
    "__transaction_state": (
        3,
        COMPACTED
        | {"compression.type": "uncompressed", "min.insync.replicas": "1", "unclean.leader.election.enable": "false"},
    ),
    "__share_group_state": (
        5,
        COMPACTED | {"cleanup.policy": "delete", "min.insync.replicas": "1", "retention.ms": "-1"},
    ),
}
CLUSTER_OPERATIONS = 8096
MOCK_BROKER = 2


def layout(broker, topic):
    broker.await_leader(topic)
    return len(broker.partitions(topic)), broker.overrides(topic)


@CASES.case("configs")
def internal_topics_created_by_metadata_get_their_own_settings(broker, _controller):
    for version, (topic, expected) in zip((12, 1, 4), INTERNAL_TOPICS.items()):
        (result,) = broker.call("metadata", version, Topics=[{"Name": topic}])["Topics"]
        equal(expected, layout(broker, topic), topic)
        equal(True, result["IsInternal"], f"{topic} is internal before it exists")
    configs = [{"Name": "cleanup.policy", "Value": "delete"}]
    resources = [{"ResourceType": TOPIC_RESOURCE, "ResourceName": "__consumer_offsets", "Configs": configs}]
    response = broker.call("incremental_alter_configs", 1, Resources=resources, ValidateOnly=True)
    equal([Error.INVALID_CONFIG if broker.is_millstream else Error.NONE], error_codes(response["Responses"]), "alter")


@CASES.case("configs")
def the_plugin_topics_are_internal_only_to_millstream(broker, controller):
    broker.call("metadata", 12, Topics=[{"Name": "__millstream_plugins"}])
    controller.create("__millstream_deployments")
    expected = (1, {"cleanup.policy": "compact", "max.message.bytes": "1114112"}) if broker.is_millstream else (2, {})
    for topic in ("__millstream_plugins", "__millstream_deployments"):
        equal(expected, layout(broker, topic), topic)


@CASES.case("groups")
def producers_and_groups_work_with_min_insync_replicas_above_the_node_count(broker, _controller):
    topic = broker.new_topic()
    broker.append(topic, batch())
    broker.new_group(topic)


@CASES.case("groups")
def share_group_passes_the_gaps_of_a_compacted_topic(broker, _controller):
    compacted = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
    with Queue(broker, topic=broker.new_topic(compacted)) as queue:
        for keys in ("a", "bac", "a", "a"):
            broker.append(queue.topic, wire.batch_of([(key.encode(), b"value") for key in keys]))
        # This starts a new segment.
        broker.append(queue.topic, batch(timestamp=now() + 60_000))
        kept, session = [1, 3, 5, 6], queue.session()

        def first_segment():
            return [it[0] for each in wire.batches(broker.read(queue.topic)) for it in each.records]

        eventually("the topic is compacted", lambda: first_segment() == kept[:-1])
        acquired = session.take_through(6)
        equal(kept, sorted(session.values), "the records")
        equal(Error.NONE, session.acknowledge({it: ACCEPT if it in kept else GAP for it in acquired}), "accepting")
        queue.expect_progress(7, lag=0)


@CASES.case("configs")
def records_without_timestamps_expire_by_the_time_they_were_written(broker, _controller):
    kept, expiring = broker.new_topic(), broker.new_topic({"retention.ms": "1", "segment.ms": "1"})
    broker.append(kept, batch(timestamp=-1))
    for count, timestamp in enumerate((-1, now()), start=1):
        broker.append(expiring, batch(timestamp=timestamp))
        eventually("the record expires", lambda: broker.offset(expiring, EARLIEST) == count)
    equal(0, broker.offset(kept, EARLIEST), "log start offset within the retention time")


@CASES.case("core")
def disabled_topic_deletion_is_an_invalid_request_before_version_3(broker, controller):
    topic = broker.new_topic()
    request = {"TopicNames": [topic], "Topics": [{"Name": topic}], "TimeoutMs": TIMEOUT_MS}
    for listener in (broker, controller):
        results = [listener.call("delete_topics", version, **request)["Responses"][0] for version in range(1, 7)]
        equal([Error.INVALID_REQUEST] * 2 + [Error.TOPIC_DELETION_DISABLED] * 4, error_codes(results), "versions 1-6")


@CASES.case("core")
def the_controller_validates_api_versions_but_does_not_compare_ids(broker, controller):
    check_api_versions(controller, broker.identity, Error.NONE)


@CASES.case("core")
def describe_cluster_reports_authorized_operations_on_both_ports(broker, controller):
    for kind, listener in enumerate((broker, controller), start=1):
        for asked, expected in ((True, CLUSTER_OPERATIONS), (False, OPERATIONS_NOT_REQUESTED)):
            response = listener.call("describe_cluster", 1, EndpointType=kind, IncludeClusterAuthorizedOperations=asked)
            equal(expected, response["ClusterAuthorizedOperations"], f"endpoint type {kind}")


def register_mock_broker(broker, controller):
    """Registers a second broker that lacks the client listener. Returns a function that fences or unfences it."""
    versions = controller.call("api_versions", 4, ClientSoftwareName="test", ClientSoftwareVersion="1")
    registration = controller.call(
        "broker_registration",
        4,
        BrokerId=MOCK_BROKER,
        ClusterId=broker.identity[0],
        IncarnationId=b"mock incarnation",
        Listeners=[{"Name": "OTHER", "Host": "127.0.0.1", "Port": int(broker.address.rsplit(":", 1)[1])}],
        Features=[
            {"Name": it["Name"], "MinSupportedVersion": it["MinVersion"], "MaxSupportedVersion": it["MaxVersion"]}
            for it in versions["SupportedFeatures"]
        ],
        LogDirs=[b"a mock directory"],
    )
    equal(Error.NONE, registration["ErrorCode"], "registration")
    epoch = registration["BrokerEpoch"]

    def set_fenced(fenced):
        fields = {"BrokerId": MOCK_BROKER, "BrokerEpoch": epoch, "CurrentMetadataOffset": epoch, "WantFence": fenced}
        equal(fenced, controller.call("broker_heartbeat", 1, **fields)["IsFenced"], "fenced")

    return set_fenced


@CASES.case("core")
def partitions_of_an_unreachable_broker_report_why(broker, controller):
    set_fenced = register_mock_broker(broker, controller)
    set_fenced(False)
    topic = name("elsewhere")
    broker.create(topic, Assignments=[{"BrokerIds": [MOCK_BROKER]}])
    for fenced, expected in ((False, Error.LISTENER_NOT_FOUND), (True, Error.LEADER_NOT_AVAILABLE)):
        set_fenced(fenced)
        eventually(expected.name, lambda: error_codes(broker.partitions(topic, 6)) == [expected])
        equal([Error.LEADER_NOT_AVAILABLE], error_codes(broker.partitions(topic, 5)), "Metadata 5")
        (result,) = broker.call("describe_topic_partitions", 0, Topics=[{"Name": topic}])["Topics"][0]["Partitions"]
        found = (result["ErrorCode"], result["LeaderId"], result["OfflineReplicas"])
        equal((Error.NONE, -1, [MOCK_BROKER]), found, "DescribeTopicPartitions")
    # With two replicas, min.insync.replicas=2 applies in full.
    shared = name("under-replicated")
    broker.create(shared, Assignments=[{"BrokerIds": [broker.identity[1], MOCK_BROKER]}])
    broker.await_leader(shared)
    equal(Error.NOT_ENOUGH_REPLICAS, broker.produce(shared, batch())["ErrorCode"], "one of two replicas in sync")
