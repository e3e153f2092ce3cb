"""Millstream and Apache Kafka 4.4.0 get the same ACLs and the same requests, and must answer alike.

Each row of `ROWS` is sent in every version that both brokers serve. Its senders are a user without rights, one who may
only describe, one with the row's rights, and one per right who has the row's rights plus a deny for that right.
A row's rights cover the names that begin with `open`, and not `shut`. Names that end with `missing` do not exist.
"""

import collections
import contextlib
import dataclasses
import hashlib
import itertools
import re
import struct
from collections.abc import Callable

from tests.clients.protocol.batches import TRANSACTIONAL, batch
from tests.clients.protocol.broker import TIMEOUT_MS, Broker
from tests.clients.protocol.members import ACCEPT, SHARE_KEY, ConsumerMember, ShareMember, share_key
from tests.cluster.steps import kafka_tools, share_group
from tests.cluster.steps.errors import Error, Refused, succeeds
from tests.cluster.steps.scenario import equal, extended_scenario, java_scenario
from tests.cluster.workers import apache_kafka
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, until
from tests.harness.messages import SCHEMAS, schema

PASSWORD = "secret"
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
NEED_NO_RIGHT = {"api_versions", "sasl_handshake", "sasl_authenticate"}
RESOURCES = {"Topic": 2, "Group": 3, "Cluster": 4, "TransactionalId": 5}
OPERATIONS = (
    "Read Write Create Delete Alter Describe ClusterAction DescribeConfigs AlterConfigs IdempotentWrite"
).split()
FIRST_OPERATION, ANY, DENY, ALLOW, LITERAL, PREFIXED = 3, 1, 2, 3, 3, 4
TOPIC_CONFIG, BROKER_CONFIG, GROUP_CONFIG = 2, 4, 32
TRANSACTION_KEY, SCRAM_SHA_256, UNKNOWN_NODE = 1, 1, 7
# All but the first two are invalid.
QUOTAS = [
    ("user", "a", "producer_byte_rate", 1.0),
    ("ip", "127.0.0.9", "connection_creation_rate", 1.0),
    ("user", "b", "producer_byte_rate", 0.5),
    ("user", "c", "request_percentage", 0.0),
    ("user", "d", "connection_creation_rate", 1.0),
    ("client-id", "e", "colour", 1.0),
    ("client-id", "", "producer_byte_rate", 1.0),
    ("colour", "f", "producer_byte_rate", 1.0),
]
EXISTING = ["open", "shut"]
ALLOWED, MIXED = ["open"], ["open", "open-missing", "shut", "shut-missing"]
DENIAL = re.compile(r"'(Partition|Acknowledge)?ErrorCode': (29|30|31|53)\b")
COORDINATOR_BUSY = re.compile(r"ErrorCode': (14|15|16|51)\b")
# The fields that are compared: errors, rights, and what identifies an entry or reveals its data.
COMPARED = re.compile(
    r".*ErrorCode|.*AuthorizedOperations|Name|Topic|TopicName|TopicId|GroupId|Key|TransactionalId|ResourceName|User"
    r"|Principal|Index|Partition|PartitionIndex|PartitionId|CommittedOffset|NumPartitions"
)
# Only the presence of these is compared.
CONTENTS = {"Configs", "Records", "ActiveProducers"}
ONE_RECORD = {"MaxRecords": 1, "BatchSize": 1, "MinBytes": 1, "MaxWaitMs": TIMEOUT_MS}
CLOSED = "the connection closes"


class Peer:
    """One broker under comparison. `root` is the connection of its super user."""

    def __init__(self, name, address, root):
        self.name, self.address, self.root = name, address, root
        self._connections, self._numbers = {}, itertools.count()

    def versions(self):
        """The advertised versions by API key."""
        apis = self.root.call("api_versions", 0)["ApiKeys"]
        return {it["ApiKey"]: set(range(it["MinVersion"], it["MaxVersion"] + 1)) for it in apis}

    def do(self, api, version, **fields):
        return succeeds(lambda: self.root.call(api, version, **fields), api)

    def populate(self, acls):
        self.do("create_acls", 3, Creations=acls)
        self.do("alter_user_scram_credentials", 0, Upsertions=[credential("ada")])
        # A broker applies changes in order, so it has the ACLs once it has the topics.
        for name in EXISTING:
            self.create(name)
            self.root.append(name, batch())
        self.do("find_coordinator", 3, Key="open", KeyType=TRANSACTION_KEY)
        for name in EXISTING:
            self.group(name)
            self.transaction(name, EXISTING)
            for kind in (ConsumerMember, ShareMember):
                kind(self.root, f"open-{kind.kind}-of-{name}", name).join().await_partitions(1)

    def fresh(self, name="open"):
        """Replaces `open` with an unused name, for a request that changes its resource."""
        return f"open-{next(self._numbers)}" if name == "open" else name

    def create(self, name):
        self.root.create(name, NumPartitions=1, ReplicationFactor=1)
        self.root.await_leader(name)
        return name

    def group(self, name):
        self.do("find_coordinator", 3, Key=name)
        self.do("offset_commit", 8, GroupId=name, Topics=named(EXISTING, Partitions=[{"CommittedOffset": 1}]))
        return name

    def queue(self):
        """An empty share group with offsets for the existing topics."""
        name = self.fresh()
        self.do("alter_share_group_offsets", 0, GroupId=name, Topics=named(EXISTING, "TopicName", Partitions=[{}]))
        return name

    def disposable(self, create, names):
        return [create(self.fresh()) if name == "open" else name for name in names]

    def transaction(self, name=None, topics=ALLOWED):
        """Begins a transaction with the topics and the group `open`. Returns the fields that identify it."""
        name = name or self.fresh()
        found = self.do("init_producer_id", 4, TransactionalId=name, TransactionTimeoutMs=600_000)
        fields = {"TransactionalId": name, "ProducerId": found["ProducerId"], "ProducerEpoch": found["ProducerEpoch"]}
        self.do("add_partitions_to_txn", 3, **before_version_4(fields | {"Topics": named(topics, Partitions=[0])}))
        self.do("add_offsets_to_txn", 3, GroupId="open", **fields)
        return fields

    def topic_id(self, name):
        return self.root.topic_ids.get(name) or hashlib.sha256(name.encode()).digest()[:16]

    def topics(self, names, key="Name", **fields):
        """Entries with both a name and an id. The request's version selects one."""
        return [{key: name, "TopicId": self.topic_id(name), **fields} for name in names]

    def ask(self, user, api, version, fields):
        if user not in self._connections:
            self._connections[user] = connection = Broker(self.address)
            equal(Error.NONE, connection.call("sasl_handshake", 1, Mechanism="PLAIN")["ErrorCode"], "the handshake")
            login = connection.call("sasl_authenticate", 2, AuthBytes=f"\0{user}\0{PASSWORD}")
            equal(Error.NONE, login["ErrorCode"], f"the login of {user}")
        connection = self._connections[user]
        try:
            if fields.get("ShareSessionEpoch"):
                topics = [it | {"Partitions": [{}]} for it in fields["Topics"]]
                connection.call("share_fetch", version, **fields | ONE_RECORD | {"ShareSessionEpoch": 0, "Topics": topics})
            if fields.get("Acks") == 0:
                # There is no response, so the next request shows whether the connection is still open.
                connection.send(api, version, **fields)
                api, version, fields = "metadata", 12, {}
            response = connection.call(api, version, **fields)
            if (self.name, api) == ("Kafka", "alter_share_group_offsets"):
                # Kafka reveals the id of a topic that it denies. Millstream must not.
                for topic in response["Responses"]:
                    if DENIAL.search(repr(topic)):
                        del topic["TopicId"]
            return self.outline(response)
        except (ConnectionError, struct.error):
            del self._connections[user]
            return CLOSED
        except TimeoutError:
            del self._connections[user]
            raise AssertionError(f"{self.name} does not answer {api} version {version} from {user}: {fields}") from None

    def outline(self, value):
        """Reduces a response to the compared fields, without those that are zero or empty. Sorts its lists."""
        if isinstance(value, list):
            return sorted(map(self.outline, value), key=repr)
        if isinstance(value, bytes):
            names = {topic_id: name for name, topic_id in self.root.topic_ids.items()}
            return self.outline(names.get(value, "other" if any(value) else ""))
        if isinstance(value, str):
            return re.sub(r"^open-\d+$", "open-N", value)
        if not isinstance(value, dict):
            return value
        kept = {
            key: bool(part) if key in CONTENTS else self.outline(part)
            for key, part in value.items()
            if key in CONTENTS or isinstance(part, list) or COMPARED.fullmatch(key)
        }
        return {key: part for key, part in kept.items() if part}


def named(names, key="Name", **fields):
    return [{key: name, **fields} for name in names]


def before_version_4(fields):
    return {f"V3AndBelow{key}": value for key, value in fields.items()}


def credential(user):
    return {"Name": user, "Mechanism": SCRAM_SHA_256, "Iterations": 4096, "Salt": b"salt", "SaltedPassword": bytes(32)}


def acl(user, right, permission=ALLOW):
    """`right` is an operation and a resource type, and optionally a prefix other than `open`."""
    operation, resource, prefix = [*right.split(), "open"][:3]
    return {
        "ResourceType": RESOURCES[resource],
        "ResourceName": "kafka-cluster" if resource == "Cluster" else prefix,
        "ResourcePatternType": LITERAL if resource == "Cluster" else PREFIXED,
        "Principal": f"User:{user}",
        "Host": "*",
        "Operation": FIRST_OPERATION + OPERATIONS.index(operation),
        "PermissionType": permission,
    }


def acl_filter(user):
    kinds = dict.fromkeys(["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"], ANY)
    return {**kinds, "ResourceNameFilter": None, "HostFilter": None, "PrincipalFilter": f"User:{user}"}


def produce(peer, names, acks=-1, **header):
    data = peer.topics(names, PartitionData=[{"Records": batch(**header)}])
    return {"Acks": acks, "TimeoutMs": TIMEOUT_MS, "TopicData": data}


def produce_in_transaction(peer, names):
    name, *producer = peer.transaction().values()
    return {"TransactionalId": name, **produce(peer, names, flags=TRANSACTIONAL, producer=(*producer, 0))}


def fetch(peer, names):
    return {"Topics": peer.topics(names, "Topic", Partitions=[{"PartitionMaxBytes": 1024}])}


def metadata(topics, creates=False):
    operations = {"IncludeClusterAuthorizedOperations": True, "IncludeTopicAuthorizedOperations": True}
    return {"Topics": topics, "AllowAutoTopicCreation": creates, **operations}


def metadata_by_id(peer, names):
    return metadata(named(map(peer.topic_id, names), "TopicId", Name=None))


def auto_create(peer, names):
    return metadata(named(peer.fresh(name) for name in names if name != "open-missing"), creates=True)


def epoch_ends(_peer, names):
    return {"Topics": named(names, "Topic", Partitions=[{}])}


def offset_fetch(peer, names):
    groups = [{"GroupId": "open", "Topics": peer.topics(names, PartitionIndexes=[0])}]
    return {"GroupId": "open", "Topics": named(names, PartitionIndexes=[0]), "Groups": groups}


def commit(peer, names):
    return {"GroupId": "open", "Topics": peer.topics(names, Partitions=[{"CommittedOffset": 1}])}


def join(peer):
    timeouts = {"SessionTimeoutMs": TIMEOUT_MS, "RebalanceTimeoutMs": TIMEOUT_MS}
    return {"GroupId": peer.fresh(), "ProtocolType": "test", "Protocols": named(["test"]), **timeouts}


def subscribe(peer, names):
    return {"GroupId": peer.fresh(), "MemberId": "member", "SubscribedTopicNames": names}


def describe_members(kind, names):
    """The member of an `open` group may have partitions of the topic `shut`."""
    return {"GroupIds": [*(f"open-{kind}-of-{name}" for name in names), *names[1:]], "IncludeAuthorizedOperations": True}


def share_fetch(peer, names):
    """Omits missing topics. With an authorizer, Kafka answers an unknown topic id with UNKNOWN_SERVER_ERROR."""
    topics = named((peer.topic_id(it) for it in names if it in EXISTING), "TopicId", Partitions=[{}])
    return {"GroupId": peer.queue(), "MemberId": "member", "Topics": topics, **ONE_RECORD}


def share_acknowledge(peer, names):
    """Accepts offset 0. `Peer.ask` first opens the session and acquires that record."""
    fields = {key: value for key, value in share_fetch(peer, names).items() if key not in ONE_RECORD}
    for topic in fields["Topics"]:
        topic["Partitions"] = [{"AcknowledgementBatches": [{"AcknowledgeTypes": [ACCEPT]}]}]
    return fields | {"ShareSessionEpoch": 1}


def share_state(peer):
    """Names state that exists, and that a leader has read."""
    fields = {"GroupId": peer.fresh(), "Topics": [{"TopicId": peer.topic_id("open"), "Partitions": [{}]}]}
    for verb in ("initialize", "read"):
        peer.do(f"{verb}_share_group_state", 0, **fields)
    return fields


def add_partitions(peer, names):
    fields = peer.transaction() | {"Topics": named(names, Partitions=[0])}
    return {"Transactions": [fields], **before_version_4(fields)}


def markers(_peer, names):
    return {"Markers": [{"ProducerId": 1 << 40, "Topics": named(names, PartitionIndexes=[0])}]}


def create_topics(peer, names):
    return {"Topics": named(map(peer.fresh, names), NumPartitions=1, ReplicationFactor=1)}


def new_topics(peer, names):
    """Like `create_topics`, but creates nothing, so the missing topics stay missing."""
    return create_topics(peer, names) | {"validateOnly": True}


def create_partitions(_peer, names):
    return {"Topics": named(names, Count=2, Assignments=None), "TimeoutMs": TIMEOUT_MS, "ValidateOnly": True}


def delete_topics(peer, names):
    names = peer.disposable(peer.create, names)
    return {"TopicNames": names, "Topics": named(names), "TimeoutMs": TIMEOUT_MS}


def delete_topics_by_id(peer, names):
    ids = map(peer.topic_id, peer.disposable(peer.create, names))
    return {"Topics": named(ids, "TopicId"), "TimeoutMs": TIMEOUT_MS}


def describe_configs(kind, names):
    return {"Resources": named(names, "ResourceName", ResourceType=kind, ConfigurationKeys=None)}


def alter_configs(kind, names, key):
    return {"Resources": named(names, "ResourceName", ResourceType=kind, Configs=named([key], Value="50000"))}


def voter(peer, node_id):
    return {"ClusterId": peer.root.identity[0], "VoterId": node_id, "VoterDirectoryId": b"directory-id-001"}


def add_existing_voter(peer):
    listeners = named(["CONTROLLER"], Host="127.0.0.1", Port=int(peer.address.rpartition(":")[2]))
    return voter(peer, 1) | {"TimeoutMs": TIMEOUT_MS, "Listeners": listeners}


@dataclasses.dataclass
class Row:
    api: str
    rights: str
    # The request's fields, or a function of the peer that returns them. A function that also takes names is called with
    # `ALLOWED` and with `MIXED`.
    request: dict | Callable
    first: int = 0
    last: int = 99

    def cases(self):
        """Functions of the peer, by description."""
        if isinstance(self.request, dict):
            return {"": lambda _peer: self.request}
        if self.request.__code__.co_argcount == 1:
            return {"": self.request}
        return {f" for {names}": lambda peer, names=names: self.request(peer, names) for names in (ALLOWED, MIXED)}

    def users(self):
        """The ACLs of the user with the needed rights, and then of those with a deny, by user name."""
        rights = self.rights.split(", ")
        allowed = "_and_".join(rights).replace(" ", "_")
        users = {allowed: [acl(allowed, right) for right in rights]}
        for denied in rights:
            user = f"{allowed}_denied_{denied.replace(' ', '_')}"
            users[user] = [*(acl(user, right) for right in rights), acl(user, denied, DENY)]
        return users


TRANSACTION, MEMBER = "Write TransactionalId", {"GroupId": "open", "MemberId": "stranger"}
DESCRIBES = ["Describe Cluster", *(f"Describe {it} {name}" for it in RESOURCES if it != "Cluster" for name in EXISTING)]
COMMON_USERS = {"nobody": [], "observer": [acl("observer", right) for right in DESCRIBES]}
# The rows that list resources come before those that create some.
ROWS = [
    Row("metadata", "Describe Topic", metadata(None), first=1),
    Row("metadata", "Describe Topic", metadata([]), last=0),
    Row("metadata", "Describe Topic", lambda _, names: metadata(named(names))),
    Row("metadata", "Read Topic, Alter Cluster", lambda _, names: metadata(named(names)), first=8),
    Row("metadata", "Describe Topic", metadata_by_id, first=12),
    Row("describe_topic_partitions", "Describe Topic", {}),
    Row("describe_topic_partitions", "Write Topic", lambda _, names: {"Topics": named(names)}),
    Row("describe_cluster", "Describe Cluster", {"IncludeClusterAuthorizedOperations": True}),
    Row("describe_cluster", "Alter Cluster, AlterConfigs Cluster", {"IncludeClusterAuthorizedOperations": True}),
    Row("list_groups", "Describe Group", {}),
    Row("list_groups", "Describe Cluster", {}),
    Row("list_transactions", "Describe TransactionalId", {}),
    Row("describe_transactions", "Describe TransactionalId, Describe Topic",
        lambda _, names: {"TransactionalIds": names}),
    Row("describe_producers", "Read Topic", lambda _, names: {"Topics": named(names, PartitionIndexes=[0])}),
    Row("describe_log_dirs", "Describe Cluster", lambda _, names: {"Topics": named(names, "Topic", Partitions=[0])}),

    Row("produce", "Write Topic", lambda peer, names: produce(peer, names, acks=-1)),
    Row("produce", "Write Topic", lambda peer, names: produce(peer, names, acks=0)),
    Row("produce", f"Write Topic, {TRANSACTION}", produce_in_transaction),
    Row("fetch", "Read Topic", fetch),
    # Later versions have the replica id in a tagged field, which the codec does not send.
    Row("fetch", "ClusterAction Cluster",
        lambda peer, names: fetch(peer, names) | {"ReplicaId": UNKNOWN_NODE}, last=14),
    Row("list_offsets", "Describe Topic",
        lambda _, names: {"ReplicaId": -1, "Topics": named(names, Partitions=[{"Timestamp": -1}])}),
    Row("offset_for_leader_epoch", "Describe Topic", epoch_ends),
    Row("offset_for_leader_epoch", "ClusterAction Cluster", epoch_ends),
    Row("delete_records", "Delete Topic",
        lambda _, names: {"Topics": named(names, Partitions=[{}]), "TimeoutMs": TIMEOUT_MS}),

    Row("find_coordinator", "Describe Group", lambda _, names: {"Key": names[-1], "CoordinatorKeys": names}),
    Row("find_coordinator", "Describe TransactionalId",
        lambda _, names: {"Key": names[-1], "CoordinatorKeys": names, "KeyType": TRANSACTION_KEY}, first=1),
    Row("describe_groups", "Describe Group", lambda _, names: {"Groups": names, "IncludeAuthorizedOperations": True}),
    Row("describe_groups", "Read Group",
        lambda _, names: {"Groups": names, "IncludeAuthorizedOperations": True}, first=3),
    Row("offset_fetch", "Describe Group, Describe Topic", offset_fetch),
    Row("offset_fetch", "Describe Group, Describe Topic",
        lambda _, names: {"GroupId": "open", "Topics": None, "Groups": named(names, "GroupId", Topics=None)}, first=2),
    Row("offset_commit", "Read Group, Read Topic", commit),
    Row("offset_delete", "Delete Group, Read Topic",
        lambda peer, names: {"GroupId": peer.group(peer.fresh()), "Topics": named(names, Partitions=[{}])}),
    Row("join_group", "Read Group", join),
    Row("sync_group", "Read Group", MEMBER | {"ProtocolType": "test", "ProtocolName": "test"}),
    Row("heartbeat", "Read Group", MEMBER),
    Row("leave_group", "Read Group", MEMBER | {"Members": [{"MemberId": "stranger"}]}),
    Row("delete_groups", "Delete Group", lambda peer, names: {"GroupsNames": peer.disposable(peer.group, names)}),

    Row("consumer_group_heartbeat", "Read Group, Describe Topic",
        lambda peer, names: subscribe(peer, names) | {"RebalanceTimeoutMs": TIMEOUT_MS, "TopicPartitions": []}),
    Row("consumer_group_describe", "Describe Group, Describe Topic", lambda _, names: describe_members("consumer", names)),
    Row("share_group_heartbeat", "Read Group, Describe Topic", subscribe),
    Row("share_group_describe", "Describe Group, Describe Topic", lambda _, names: describe_members("share", names)),
    Row("share_fetch", "Read Group, Read Topic", share_fetch),
    Row("share_fetch", "Read Group, Read Topic", lambda peer, names: share_acknowledge(peer, names) | ONE_RECORD),
    Row("share_acknowledge", "Read Group, Read Topic", share_acknowledge),
    Row("describe_share_group_offsets", "Describe Group, Describe Topic",
        lambda peer, names: {"Groups": [{"GroupId": peer.queue(), "Topics": named(names, "TopicName", Partitions=[0])}]}),
    Row("describe_share_group_offsets", "Describe Group, Describe Topic",
        lambda peer: {"Groups": [{"GroupId": peer.queue(), "Topics": None}]}),
    Row("alter_share_group_offsets", "Read Group, Read Topic",
        lambda peer, names: {"GroupId": peer.queue(), "Topics": named(names, "TopicName", Partitions=[{}])}),
    Row("delete_share_group_offsets", "Delete Group, Read Topic",
        lambda peer, names: {"GroupId": peer.queue(), "Topics": named(names, "TopicName")}),
    Row("find_coordinator", "ClusterAction Cluster",
        {"CoordinatorKeys": [share_key("open", b"any id of topics")], "KeyType": SHARE_KEY}, first=6),
    *(Row(f"{verb}_share_group_state", "ClusterAction Cluster", share_state) for verb in ("initialize", "read", "write", "delete")),
    Row("read_share_group_state_summary", "ClusterAction Cluster", share_state),

    Row("init_producer_id", "IdempotentWrite Cluster", {"TransactionalId": None}),
    Row("init_producer_id", "Write Topic", {"TransactionalId": None}),
    Row("init_producer_id", TRANSACTION,
        lambda peer: {"TransactionalId": peer.fresh(), "TransactionTimeoutMs": TIMEOUT_MS}),
    Row("add_partitions_to_txn", f"{TRANSACTION}, Write Topic", add_partitions, last=3),
    Row("add_partitions_to_txn", "ClusterAction Cluster", add_partitions, first=4),
    Row("add_offsets_to_txn", f"{TRANSACTION}, Read Group", lambda peer: peer.transaction() | {"GroupId": "open"}),
    Row("txn_offset_commit", f"{TRANSACTION}, Read Group, Read Topic",
        lambda peer, names: peer.transaction() | commit(peer, names)),
    Row("end_txn", TRANSACTION, lambda peer: peer.transaction()),
    Row("write_txn_markers", "ClusterAction Cluster", markers),
    Row("write_txn_markers", "Alter Cluster", markers),

    Row("metadata", "Describe Topic, Create Topic", auto_create),
    Row("metadata", "Describe Topic, Create Cluster", lambda peer: auto_create(peer, ALLOWED), first=12),
    Row("create_topics", "Create Topic", new_topics),
    Row("create_topics", "Create Cluster", new_topics),
    Row("create_topics", "Create Topic, DescribeConfigs Topic", lambda peer: create_topics(peer, ["open"])),
    Row("create_partitions", "Alter Topic", create_partitions),
    Row("delete_topics", "Delete Topic, Describe Topic", delete_topics),
    Row("delete_topics", "Delete Topic, Describe Topic", delete_topics_by_id, first=6),
    Row("delete_topics", "Delete Cluster", lambda peer: delete_topics(peer, ["open"]), first=5),
    Row("describe_configs", "DescribeConfigs Topic", lambda _, names: describe_configs(TOPIC_CONFIG, names)),
    Row("describe_configs", "DescribeConfigs Group", lambda _, names: describe_configs(GROUP_CONFIG, names)),
    Row("describe_configs", "DescribeConfigs Cluster", describe_configs(BROKER_CONFIG, ["1"])),
    Row("incremental_alter_configs", "AlterConfigs Topic",
        lambda _, names: alter_configs(TOPIC_CONFIG, names, "max.message.bytes")),
    Row("incremental_alter_configs", "AlterConfigs Group",
        lambda _, names: alter_configs(GROUP_CONFIG, names, "consumer.session.timeout.ms")),
    Row("incremental_alter_configs", "AlterConfigs Cluster",
        alter_configs(BROKER_CONFIG, ["", "1"], "message.max.bytes")),
    Row("alter_configs", "AlterConfigs Topic", lambda _, names: alter_configs(TOPIC_CONFIG, names, "max.message.bytes")),
    Row("alter_configs", "AlterConfigs Group",
        lambda _, names: alter_configs(GROUP_CONFIG, names, "consumer.session.timeout.ms")),
    Row("alter_configs", "AlterConfigs Cluster", alter_configs(BROKER_CONFIG, ["", "1"], "message.max.bytes")),
    Row("list_config_resources", "DescribeConfigs Cluster", {"ResourceTypes": [BROKER_CONFIG, GROUP_CONFIG]}),

    Row("describe_acls", "Describe Cluster", acl_filter("observer")),
    Row("create_acls", "Alter Cluster", {"Creations": [acl("ada", "Read Topic"), acl("ada", "Read Group")]}),
    Row("delete_acls", "Alter Cluster", {"Filters": [acl_filter("ada")]}),
    # An empty list means all users. So does null, but Kafka sends no response when it denies that request.
    Row("describe_user_scram_credentials", "Describe Cluster", {"Users": []}),
    Row("describe_user_scram_credentials", "Describe Cluster", {"Users": named(["ada", "missing"])}),
    Row("alter_user_scram_credentials", "Alter Cluster",
        {"Upsertions": [credential("bob")], "Deletions": named(["missing"], Mechanism=SCRAM_SHA_256)}),
    Row("describe_client_quotas", "DescribeConfigs Cluster", {}),
    Row("alter_client_quotas", "AlterConfigs Cluster", {"ValidateOnly": True, "Entries": [
        {"Entity": [{"EntityType": kind, "EntityName": name}], "Ops": [{"Key": key, "Value": value, "Remove": False}]}
        for kind, name, key, value in QUOTAS
    ]}),

    Row("alter_replica_log_dirs", "Alter Cluster",
        {"Dirs": [{"Path": "/missing", "Topics": named(ALLOWED, Partitions=[0])}]}),
    Row("elect_leaders", "Alter Cluster", lambda _, names: {"TopicPartitions": named(names, "Topic", Partitions=[0])}),
    Row("alter_partition_reassignments", "Alter Cluster",
        lambda _, names: {"Topics": named(names, Partitions=[{"Replicas": [1]}])}),
    Row("list_partition_reassignments", "Describe Cluster", {}),
    Row("list_partition_reassignments", "Describe Cluster",
        lambda _, names: {"Topics": named(names, PartitionIndexes=[0])}),
    Row("describe_quorum", "Describe Cluster", {"Topics": named(["__cluster_metadata"], "TopicName", Partitions=[{}])}),
    Row("update_features", "Alter Cluster",
        {"FeatureUpdates": [{"Feature": "transaction.version", "MaxVersionLevel": 2}]}),
    Row("unregister_broker", "Alter Cluster", {"BrokerId": UNKNOWN_NODE}),
    Row("unregister_controller", "Alter Cluster", {"ControllerId": UNKNOWN_NODE}),
    Row("unregister_controller", "Alter Cluster", {"ControllerId": 1}),
    Row("add_raft_voter", "Alter Cluster", add_existing_voter),
    Row("remove_raft_voter", "Alter Cluster", lambda peer: voter(peer, UNKNOWN_NODE)),
]  # fmt: skip


@contextlib.contextmanager
def both_brokers(cluster, users):
    """Yields Kafka and Millstream. The users log in with PLAIN, and the plaintext listener is the super user's."""
    options = " ".join(f'user_{user}="{PASSWORD}"' for user in users)

    def settings(address, open_address, controller):
        listeners = f"PLAINTEXT://{open_address},SASL_PLAINTEXT://{address}"
        return {
            "listeners": f"{listeners},CONTROLLER://{controller}",
            "advertised.listeners": listeners,
            "controller.quorum.bootstrap.servers": controller,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config": f"{PLAIN_MODULE} {options};",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin",
            "auto.create.topics.enable": "true",
            "group.initial.rebalance.delay.ms": 0,
            **share_group.SETTINGS,
        }

    ours, theirs, open_address, controller = (f"127.0.0.1:{harness.claim_port()}" for _ in range(4))
    node = cluster.add(1, COMBINED)
    node.settings |= settings(ours, node.bootstrap, node.controller_address)
    cluster.start()
    with apache_kafka(cluster, settings(theirs, open_address, controller)):
        with Broker(open_address) as kafka, Broker(node.bootstrap) as millstream:
            # Millstream closes a connection that stays silent for its first 10 seconds.
            millstream.call("api_versions", 0)
            yield Peer("Kafka", theirs, kafka), Peer("Millstream", ours, millstream)


def answer(peer, user, api, version, case):
    def ask():
        return peer.ask(user, api, version, case(peer))

    return repr(until(ask, f"the coordinator answers {api}", lambda it: not COORDINATOR_BUSY.search(repr(it))))


def differences(peers, row, versions):
    """Returns the number of compared requests, and a text for each difference."""
    users, found = [*COMMON_USERS, *row.users()], collections.defaultdict(list)
    assert versions, f"no version of {row} is served"
    for version, (index, (what, case)) in itertools.product(versions, enumerate(row.cases().items())):
        answers = {user: [answer(peer, user, row.api, version, case) for peer in peers] for user in users}
        for user, (kafka, millstream) in answers.items():
            if kafka != millstream:
                found[f"{what}, as {user}\n  Kafka:      {kafka}\n  Millstream: {millstream}"].append(version)
        if index == 0 and version == versions[-1]:
            refused, allowed = answers["nobody"][0], answers[next(iter(row.users()))][0]
            assert refused != allowed, f"the rights of {row} change nothing in Kafka: {allowed}"
            assert not DENIAL.search(allowed), f"the rights of {row} are too few for Kafka: {allowed}"
    texts = [f"{row.api} versions {numbers}{text}" for text, numbers in found.items()]
    return len(versions) * len(row.cases()) * len(users), texts


def api_key(api):
    return int(schema(f"{api}_request").options["key"])


@java_scenario
def every_api_is_authorized_as_in_kafka(cluster, _admin):
    users = COMMON_USERS | {user: acls for row in ROWS for user, acls in row.users().items()}
    with both_brokers(cluster, users) as peers:
        theirs, ours = (peer.versions() for peer in peers)
        apis = (path.stem.removesuffix("_request") for path in SCHEMAS.glob("*_request.txt"))
        names = {api_key(api): api for api in apis}
        equal(set(), {names[key] for key in ours} - {row.api for row in ROWS} - NEED_NO_RIGHT, "the APIs without a row")
        for peer in peers:
            peer.populate([it for acls in users.values() for it in acls])
        total = failed = 0
        for row in ROWS:
            # Produce is advertised from version 0, but served only from the first version of its schema.
            first = max(row.first, int(schema(f"{row.api}_request").options["versions"].partition("-")[0]))
            versions = sorted(ours[api_key(row.api)] & theirs[api_key(row.api)] & set(range(first, row.last + 1)))
            count, texts = differences(peers, row, versions)
            total, failed = total + count, failed + len(texts)
            for text in texts:
                print(text)
    print(f"compared {total} requests of {len({row.api for row in ROWS})} APIs")
    equal(0, failed, "the number of differences")


ADA = "--entity-type users --entity-name ada"
CLIENT = "--allow-principal User:ada --producer --consumer --topic orders --group billing --transactional-id shop"
BAN = "--deny-principal User:* --deny-host 127.0.0.2 --operation All --topic ord"
COMMANDS = [
    ("admin", "acls", f"--add {CLIENT}"),
    ("admin", "acls", f"--add {BAN} --resource-pattern-type prefixed"),
    ("admin", "acls", "--list --topic orders --resource-pattern-type match"),
    ("admin", "acls", "--remove --force --allow-principal User:ada --consumer --topic orders --group billing"),
    ("admin", "acls", "--list"),
    ("ada", "acls", "--list"),
    ("admin", "configs", f"--alter {ADA} --add-config SCRAM-SHA-256=[iterations=8192,password=a]"),
    ("admin", "configs", f"--alter {ADA} --add-config SCRAM-SHA-512=[password=b]"),
    ("admin", "configs", f"--describe {ADA}"),
    ("admin", "configs", f"--alter {ADA} --delete-config SCRAM-SHA-256"),
    ("admin", "configs", "--describe --entity-type users"),
    ("admin", "configs", f"--alter {ADA} --entity-type clients --entity-default --add-config request_percentage=50"),
    ("admin", "configs", "--alter --entity-type ips --entity-name 127.0.0.9 --add-config connection_creation_rate=9"),
    ("admin", "configs", "--describe --entity-type users --entity-type clients"),
    ("admin", "configs", "--describe --entity-type ips"),
]


def printed(peer, file, tool, words):
    """A tool's paragraphs, sorted and each with sorted lines below its heading. For a failure, the exceptions."""
    arguments = ["--bootstrap-server", peer.address, "--command-config", file, *words.split()]
    try:
        text = kafka_tools.run(tool, *arguments, is_quiet=True)
    except Refused as error:
        return {"fails with": sorted(set(re.findall(r"\w+Exception", str(error))))}
    # The broker applies changes in order, so the next tool sees this one's once the broker has the topic.
    peer.create(peer.fresh())
    # Kafka lists a user's mechanisms in the order of a hash map.
    text = re.sub(r"SCRAM-SHA-.*", lambda it: ", ".join(sorted(it.group().split(", "))), text)
    paragraphs = (it.splitlines() for it in re.split(r"\n\s*\n", text.strip()))
    return sorted(lines[:1] + sorted(map(str.strip, lines[1:])) for lines in paragraphs)


@extended_scenario
def kafkas_tools_print_the_same_acls_users_and_quotas(cluster, _admin):
    files = {user: cluster.directory / f"{user}.properties" for user in ("admin", "ada")}
    for user, file in files.items():
        login = f'{PLAIN_MODULE} username="{user}" password="{PASSWORD}";'
        file.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n")
    with both_brokers(cluster, files) as peers:
        for user, tool, words in COMMANDS:
            kafka, millstream = (printed(peer, files[user], tool, words) for peer in peers)
            equal(user == "admin", isinstance(kafka, list), f"whether kafka-{tool} {words} succeeds on Kafka ({kafka})")
            equal(kafka, millstream, f"the output of kafka-{tool} {words} as {user}")
