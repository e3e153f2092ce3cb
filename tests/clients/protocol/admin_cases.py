"""ApiVersions, Metadata and administrative requests."""

from tests.clients.protocol.batches import batch
from tests.clients.protocol.broker import (
    BROKER_RESOURCE,
    OPERATIONS_NOT_REQUESTED,
    TIMEOUT_MS,
    TOPIC_RESOURCE,
    Error,
    error_codes,
)
from tests.clients.python.suite import Suite, equal, eventually, name

CASES = Suite()
LOGGER_RESOURCE, METRICS_RESOURCE, GROUP_RESOURCE = 8, 16, 32
SET, DELETE, APPEND = range(3)
TOPIC_OPERATIONS, GROUP_OPERATIONS = 3576, 3400
# EndTxn, ConsumerGroupHeartbeat, ShareGroupHeartbeat and StreamsGroupHeartbeat.
FEATURE_API_KEYS = {"transaction.version": 26, "group.version": 68, "share.version": 76, "streams.version": 88}
TRANSACTION_APIS = {
    22: (0, 5),  # InitProducerId
    24: (0, 5),  # AddPartitionsToTxn
    25: (0, 4),  # AddOffsetsToTxn
    26: (0, 5),  # EndTxn
    27: (1, 2),  # WriteTxnMarkers
    28: (0, 6),  # TxnOffsetCommit
    57: (0, 2),  # UpdateFeatures
    61: (0, 0),  # DescribeProducers
    65: (0, 0),  # DescribeTransactions
    66: (0, 2),  # ListTransactions
}


def check_api_versions(listener, identity, mismatch):
    cluster, node = identity
    for cluster_id, node_id, software, expected in (
        (None, -1, "test", Error.NONE),
        (cluster, node, "test", Error.NONE),
        (cluster, node + 1, "test", mismatch),
        (cluster, -2, "test", mismatch),
        ("other", node, "test", mismatch),
        ("", node, "test", mismatch),
        (cluster, -1, "test", Error.INVALID_REQUEST),
        (None, node, "test", Error.INVALID_REQUEST),
        ("other", node, "not valid", Error.INVALID_REQUEST),
    ):
        fields = {"ClusterId": cluster_id, "NodeId": node_id, "ClientSoftwareName": software}
        response = listener.call("api_versions", 5, ClientSoftwareVersion="1", **fields)
        equal((expected, expected == Error.NONE), (response["ErrorCode"], bool(response["ApiKeys"])), fields)


@CASES.case("core")
def api_versions_lists_a_feature_only_with_its_requests(broker):
    response = broker.call("api_versions", 4, ClientSoftwareName="test", ClientSoftwareVersion="1")
    keys = {it["ApiKey"] for it in response["ApiKeys"]}
    finalized = {it["Name"]: it["MaxVersionLevel"] for it in response["FinalizedFeatures"]}
    listed = finalized.keys() | {it["Name"] for it in response["SupportedFeatures"]}
    for feature, key in FEATURE_API_KEYS.items():
        equal(key in keys, feature in listed, feature)
    for feature, level in {"transaction.version": 2, "group.version": 1, "share.version": 2}.items():
        equal(level, finalized.get(feature), feature)
    served = {it["ApiKey"]: (it["MinVersion"], it["MaxVersion"]) for it in response["ApiKeys"]}
    equal(TRANSACTION_APIS, {key: served.get(key) for key in TRANSACTION_APIS}, "versions")
    if broker.is_millstream:
        equal(1, finalized.get("kraft.version"), "kraft.version")


@CASES.case("core")
def api_versions_asks_for_a_rebootstrap_when_the_client_expects_another_node(broker):
    check_api_versions(broker, broker.identity, Error.REBOOTSTRAP_REQUIRED)


@CASES.case("core")
def delete_records_is_refused_only_for_compact_without_delete(broker):
    for policy in ("", "delete", "compact,delete", "compact"):
        topic = broker.new_topic({"cleanup.policy": policy})
        broker.append(topic, batch())
        topics = [{"Name": topic, "Partitions": [{"Offset": 1}]}]
        (result,) = broker.call("delete_records", 2, Topics=topics, TimeoutMs=TIMEOUT_MS)["Topics"][0]["Partitions"]
        expected = (Error.POLICY_VIOLATION, -1) if policy == "compact" else (Error.NONE, 1)
        equal(expected, (result["ErrorCode"], result["LowWatermark"]), f"policy {policy!r}")


@CASES.case("groups")
def millstream_adds_no_partitions_to_the_offsets_topic(broker):
    broker.new_group(broker.new_topic())
    topics = [{"Name": "__consumer_offsets", "Count": 61, "Assignments": None}]
    response = broker.call("create_partitions", 3, Topics=topics, TimeoutMs=TIMEOUT_MS, ValidateOnly=True)
    equal([Error.INVALID_PARTITIONS if broker.is_millstream else Error.NONE], error_codes(response["Results"]), "error")


@CASES.case("groups")
def describe_groups_reports_authorized_operations_on_request(broker):
    group = broker.new_group(broker.new_topic())

    def operations(group, version, include):
        response = broker.call("describe_groups", version, Groups=[group], IncludeAuthorizedOperations=include)
        return response["Groups"][0]["AuthorizedOperations"]

    for version in range(3, 7):
        equal(GROUP_OPERATIONS, operations(group, version, True), f"version {version}")
        equal(OPERATIONS_NOT_REQUESTED, operations(group, version, False), f"version {version}")
    equal(OPERATIONS_NOT_REQUESTED, operations(name("unknown"), 6, True), "a group with an error")


@CASES.case("core")
def unknown_topics_have_authorized_operations(broker):
    topics = [{"Name": name("unknown")}, {"Name": "not valid"}]
    for response in (
        broker.call("metadata", 12, Topics=topics, AllowAutoTopicCreation=False, IncludeTopicAuthorizedOperations=True),
        broker.call("describe_topic_partitions", 0, Topics=topics),
    ):
        equal([TOPIC_OPERATIONS] * 2, [it["TopicAuthorizedOperations"] for it in response["Topics"]], "operations")


@CASES.case("core")
def metadata_takes_topic_ids_from_version_12(broker):
    topic, other = broker.new_topic(), {"Name": broker.new_topic()}
    by_id = {"Name": None, "TopicId": broker.topic_ids[topic]}
    for version in (10, 11):
        for asked in (by_id, {**by_id, "Name": topic}, {"Name": None}):
            response = broker.call("metadata", version, Topics=[asked, other])
            equal(([Error.INVALID_REQUEST] * 2, []), (error_codes(response["Topics"]), response["Brokers"]), asked)
    for version in (12, 13):
        response = broker.call("metadata", version, Topics=[by_id, by_id, other])
        equal([(topic, Error.NONE)], [(it["Name"], it["ErrorCode"]) for it in response["Topics"]], "by id")


@CASES.case("core")
def metadata_answers_and_creates_a_repeated_topic_once(broker):
    topic = name("repeated")
    equal(1, len(broker.call("metadata", 12, Topics=[{"Name": topic}] * 2)["Topics"]), "topics")
    broker.await_leader(topic)


@CASES.case("core")
def describe_topic_partitions_checks_and_follows_its_cursor(broker):
    first, second = sorted(broker.new_topic(partitions=2) for _ in range(2))

    def page(topic, partition, limit=10):
        cursor, topics = {"TopicName": topic, "PartitionIndex": partition}, [{"Name": first}, {"Name": second}]
        response = broker.call(
            "describe_topic_partitions", 0, Topics=topics, Cursor=cursor, ResponsePartitionLimit=limit
        )
        return [(it["ErrorCode"], len(it["Partitions"])) for it in response["Topics"]], response["NextCursor"]

    for cursor in (("a-foreign-topic", 0), ("z-foreign-topic", 0), (first, -1)):
        equal(([(Error.INVALID_REQUEST, 0)] * 2, None), page(*cursor), cursor)
    equal(([(Error.NONE, 0), (Error.NONE, 2)], None), page(first, 5), "beyond the last partition")
    equal(([(Error.NONE, 1)], {"TopicName": second, "PartitionIndex": 0}), page(first, 1, limit=1), "a full page")
    equal(([(Error.NONE, 1)], {"TopicName": second, "PartitionIndex": 1}), page(second, 0, limit=1), "a split topic")


def replacement(resource, *pairs, kind=TOPIC_RESOURCE):
    return {"ResourceType": kind, "ResourceName": resource, "Configs": [{"Name": key, "Value": value} for key, value in pairs]}


@CASES.case("configs")
def alter_configs_replaces_all_values_of_a_resource_or_none(broker):
    topic, valid = broker.new_topic({"segment.ms": "700000"}), ("retention.bytes", "5")
    for version in range(3):
        values = {"retention.ms": f"90000{version}"}
        response = broker.call("alter_configs", version, Resources=[replacement(topic, *values.items())])
        equal([Error.NONE], error_codes(response["Responses"]), f"version {version}")
        eventually("only the new value is left", lambda values=values: broker.overrides(topic) == values)
    for resources, expected in [
        ([replacement(topic, valid)], Error.NONE),
        ([replacement(topic, valid, ("retention.ms", "soon"))], Error.INVALID_CONFIG),
        ([replacement(topic, valid, ("colour", "red"))], Error.INVALID_CONFIG),
        ([replacement(topic, valid, ("retention.ms", None))], Error.INVALID_REQUEST),
        ([replacement(topic, valid, valid)], Error.INVALID_REQUEST),
        # Kafka does not answer this one.
        *([([replacement(topic, valid), replacement(topic)], Error.INVALID_REQUEST)] if broker.is_millstream else []),
        ([replacement(topic, valid, kind=99)], Error.INVALID_REQUEST),
        ([replacement(name("missing"), valid)], Error.UNKNOWN_TOPIC_OR_PARTITION),
    ]:
        response = broker.call("alter_configs", 2, Resources=resources, ValidateOnly=expected == Error.NONE)
        equal(([expected] * len(resources), values), (error_codes(response["Responses"]), broker.overrides(topic)), resources)


@CASES.case("configs")
def list_config_resources_names_topics_brokers_and_what_has_values(broker):
    topic, group, metrics = broker.new_topic(), name("group"), name("metrics")
    configured = [
        replacement(group, ("consumer.session.timeout.ms", "50000"), kind=GROUP_RESOURCE),
        replacement(metrics, ("interval.ms", "50000"), kind=METRICS_RESOURCE),
    ]
    broker.call("alter_configs", 2, Resources=configured)
    names = {TOPIC_RESOURCE: topic, BROKER_RESOURCE: str(broker.identity[1]), GROUP_RESOURCE: group, METRICS_RESOURCE: metrics}

    def listed(version, *kinds):
        found = broker.call("list_config_resources", version, ResourceTypes=kinds)["ConfigResources"]
        return {it["ResourceName"] for it in found} & set(names.values())

    eventually("all kinds are listed", lambda: listed(1) == set(names.values()))
    for kind, resource in names.items():
        equal({resource}, listed(1, kind), f"type {kind}")
    equal({names[BROKER_RESOURCE]}, listed(1, LOGGER_RESOURCE), "loggers")
    equal({metrics}, listed(0), "version 0")
    equal(Error.UNSUPPORTED_VERSION, broker.call("list_config_resources", 1, ResourceTypes=[99])["ErrorCode"], "an unknown type")
    broker.call("alter_configs", 2, Resources=[it | {"Configs": []} for it in configured])
    eventually("resources without values are gone", lambda: not listed(1, GROUP_RESOURCE, METRICS_RESOURCE))


@CASES.case("configs")
def log_levels_change_together_or_not_at_all(broker):
    node, logger = str(broker.identity[1]), "wasm" if broker.is_millstream else "kafka.server.ReplicaManager"

    def levels():
        resources = [{"ResourceType": LOGGER_RESOURCE, "ResourceName": node, "ConfigurationKeys": ["root", logger]}]
        return {it["Name"]: it["Value"] for it in broker.call("describe_configs", 4, Resources=resources)["Results"][0]["Configs"]}

    def alter(*changes, resource=node, beside=(), **fields):
        configs = [{"Name": key, "ConfigOperation": operation, "Value": value} for key, operation, value in changes]
        resources = [{"ResourceType": LOGGER_RESOURCE, "ResourceName": resource, "Configs": configs}, *beside]
        return error_codes(broker.call("incremental_alter_configs", 1, Resources=resources, **fields)["Responses"])

    before, valid = levels(), (logger, SET, "TRACE")
    for changes, expected in [
        ([valid, ("no.such.logger", SET, "INFO")], Error.INVALID_CONFIG),
        ([valid, ("root", SET, "LOUD")], Error.INVALID_CONFIG),
        ([valid, ("root", DELETE, None)], Error.INVALID_REQUEST),
        ([valid, ("root", APPEND, "INFO")], Error.INVALID_REQUEST),
        ([valid, valid], Error.INVALID_REQUEST),
    ]:
        equal([expected], alter(*changes), changes)
    equal([Error.INVALID_REQUEST], alter(valid, resource="77"), "another broker")
    equal(([Error.NONE], before), (alter(valid, ValidateOnly=True), levels()), "nothing has changed")
    topic = broker.new_topic()
    equal([Error.NONE] * 2, alter((logger, SET, "OFF"), beside=[replacement(topic, ("retention.ms", "900000"))]), "beside a topic")
    equal(before | {logger: "OFF"}, levels(), "the new level")
    eventually("the topic has changed too", lambda: broker.overrides(topic) == {"retention.ms": "900000"})
    equal(([Error.NONE], before), (alter((logger, DELETE, None)), levels()), "after a deletion")
