"""A connection that sends raw requests, with shortcuts for the requests that many cases need."""

import enum
import functools
import select
import socket
import struct

from tests.clients.python.suite import equal, eventually, name
from tests.harness.messages import Codec
from tests.harness.wire import FETCH_BYTES

TIMEOUT_MS = 60_000
TOPIC_RESOURCE, BROKER_RESOURCE, GROUP_RESOURCE = 2, 4, 32
TOPIC_OVERRIDE = 1
LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
OPERATIONS_NOT_REQUESTED = -(2**31)


class Error(enum.IntEnum):
    UNKNOWN_SERVER_ERROR = -1
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    LEADER_NOT_AVAILABLE = 5
    MESSAGE_TOO_LARGE = 10
    OFFSET_METADATA_TOO_LARGE = 12
    COORDINATOR_LOAD_IN_PROGRESS = 14
    COORDINATOR_NOT_AVAILABLE = 15
    NOT_COORDINATOR = 16
    INVALID_TOPIC_EXCEPTION = 17
    RECORD_LIST_TOO_LARGE = 18
    NOT_ENOUGH_REPLICAS = 19
    ILLEGAL_GENERATION = 22
    INCONSISTENT_GROUP_PROTOCOL = 23
    INVALID_GROUP_ID = 24
    UNKNOWN_MEMBER_ID = 25
    REBALANCE_IN_PROGRESS = 27
    TOPIC_AUTHORIZATION_FAILED = 29
    GROUP_AUTHORIZATION_FAILED = 30
    INVALID_TIMESTAMP = 32
    INVALID_PARTITIONS = 37
    UNSUPPORTED_VERSION = 35
    INVALID_CONFIG = 40
    INVALID_REQUEST = 42
    POLICY_VIOLATION = 44
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_PRODUCER_ID_MAPPING = 49
    INVALID_TRANSACTION_TIMEOUT = 50
    CONCURRENT_TRANSACTIONS = 51
    TRANSACTION_COORDINATOR_FENCED = 52
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53
    OPERATION_NOT_ATTEMPTED = 55
    NON_EMPTY_GROUP = 68
    GROUP_ID_NOT_FOUND = 69
    FETCH_SESSION_ID_NOT_FOUND = 70
    INVALID_FETCH_SESSION_EPOCH = 71
    LISTENER_NOT_FOUND = 72
    TOPIC_DELETION_DISABLED = 73
    FENCED_LEADER_EPOCH = 74
    UNKNOWN_LEADER_EPOCH = 75
    UNSUPPORTED_COMPRESSION_TYPE = 76
    MEMBER_ID_REQUIRED = 79
    FENCED_INSTANCE_ID = 82
    GROUP_SUBSCRIBED_TO_TOPIC = 86
    INVALID_RECORD = 87
    UNSTABLE_OFFSET_COMMIT = 88
    PRODUCER_FENCED = 90
    UNKNOWN_TOPIC_ID = 100
    INCONSISTENT_TOPIC_ID = 103
    TRANSACTIONAL_ID_NOT_FOUND = 105
    FETCH_SESSION_TOPIC_ID_ERROR = 106
    FENCED_MEMBER_EPOCH = 110
    UNRELEASED_INSTANCE_ID = 111
    UNSUPPORTED_ASSIGNOR = 112
    STALE_MEMBER_EPOCH = 113
    TRANSACTION_ABORTABLE = 120
    INVALID_RECORD_STATE = 121
    SHARE_SESSION_NOT_FOUND = 122
    INVALID_SHARE_SESSION_EPOCH = 123
    FENCED_STATE_EPOCH = 124
    INVALID_REGULAR_EXPRESSION = 128
    REBOOTSTRAP_REQUIRED = 129


RETRIED = {
    Error.COORDINATOR_LOAD_IN_PROGRESS,
    Error.COORDINATOR_NOT_AVAILABLE,
    Error.NOT_COORDINATOR,
    Error.CONCURRENT_TRANSACTIONS,
}


def final_answer(send):
    """`send` returns an error code or a list of them."""
    answer = None

    def is_final():
        nonlocal answer
        answer = send()
        return RETRIED.isdisjoint(answer if isinstance(answer, list) else [answer])

    eventually("the coordinator gives a final answer", is_final)
    return [Error(code) for code in answer] if isinstance(answer, list) else Error(answer)


def error_codes(results):
    return [result["ErrorCode"] for result in results]


class Broker:
    def __init__(self, address):
        self.address = address
        host, port = address.rsplit(":", 1)
        self._socket = socket.create_connection((host, int(port)), timeout=TIMEOUT_MS / 1000)
        self._stream = self._socket.makefile("rb")
        self._codec = None
        self.topic_ids = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stream.close()
        self._socket.close()

    def send(self, api, version, **fields):
        (self._codec,) = self._write([(api, version, fields)])

    def receive(self):
        return self._read(self._codec)

    def call(self, api, version, **fields):
        self.send(api, version, **fields)
        return self.receive()

    def call_together(self, requests):
        """Sends all (api, version, fields) in one write, and returns their responses."""
        return [self._read(codec) for codec in self._write(requests)]

    def _write(self, requests):
        codecs = [Codec(api, version) for api, version, _ in requests]
        frames = [codec.encode_request(fields) for codec, (_, _, fields) in zip(codecs, requests)]
        self._socket.sendall(b"".join(struct.pack(">i", len(frame)) + frame for frame in frames))
        return codecs

    def _read(self, codec):
        (size,) = struct.unpack(">i", self._stream.read(4))
        return codec.decode_response(self._stream.read(size))

    def responds_within(self, seconds):
        return bool(select.select([self._socket], [], [], seconds)[0])

    @functools.cached_property
    def identity(self):
        """The cluster id and the node id."""
        response = self.call("metadata", 12)
        return response["ClusterId"], response["Brokers"][0]["NodeId"]

    @functools.cached_property
    def is_millstream(self):
        return any(it["Name"].startswith("millstream.") for it in self._configs(BROKER_RESOURCE, str(self.identity[1])))

    def overrides(self, topic):
        configs = self._configs(TOPIC_RESOURCE, topic)
        return {config["Name"]: config["Value"] for config in configs if config["ConfigSource"] == TOPIC_OVERRIDE}

    def _configs(self, kind, resource):
        resources = [{"ResourceType": kind, "ResourceName": resource, "ConfigurationKeys": None}]
        return self.call("describe_configs", 4, Resources=resources)["Results"][0]["Configs"]

    def configure_group(self, group, configs):
        """Returns once this broker applies the configs."""
        changes = [{"Name": key, "Value": value} for key, value in configs.items()]
        resources = [{"ResourceType": GROUP_RESOURCE, "ResourceName": group, "Configs": changes}]
        (result,) = self.call("incremental_alter_configs", 1, Resources=resources)["Responses"]
        equal(Error.NONE, result["ErrorCode"], f"configuring {group}: {result['ErrorMessage']}")
        eventually(
            f"{group} has {configs}",
            lambda: configs.items() <= {(it["Name"], it["Value"]) for it in self._configs(GROUP_RESOURCE, group)},
        )

    def create(self, topic, configs=None, **fields):
        """Creates a topic without waiting for its leaders."""
        configs = [{"Name": key, "Value": value} for key, value in (configs or {}).items()]
        request = {"Name": topic, "NumPartitions": -1, "ReplicationFactor": -1, "Configs": configs, **fields}
        (result,) = self.call("create_topics", 7, Topics=[request])["Topics"]
        equal(Error.NONE, result["ErrorCode"], f"creating {topic}: {result['ErrorMessage']}")
        self.topic_ids[topic] = result["TopicId"]

    def new_topic(self, configs=None, partitions=1):
        """Returns the name of a new topic once its partition 0 takes requests."""
        topic = name("protocol")
        self.create(topic, configs, NumPartitions=partitions, ReplicationFactor=1)
        self.await_leader(topic)
        return topic

    def await_leader(self, topic):
        eventually(f"{topic} is led", lambda: self.partitions(topic) and self.offset(topic, LATEST) >= 0)

    def partitions(self, topic, version=12):
        response = self.call("metadata", version, Topics=[{"Name": topic}], AllowAutoTopicCreation=False)
        return response["Topics"][0]["Partitions"]

    def offset(self, topic, timestamp, isolation=READ_UNCOMMITTED):
        topics = [{"Name": topic, "Partitions": [{"Timestamp": timestamp}]}]
        response = self.call("list_offsets", 7, ReplicaId=-1, IsolationLevel=isolation, Topics=topics)
        return response["Topics"][0]["Partitions"][0]["Offset"]

    def produce(self, topic, records, version=9, acks=-1, **fields):
        """Returns the result of partition 0."""
        data = [{"Name": topic, "TopicId": self.topic_ids[topic], "PartitionData": [{"Records": records}]}]
        response = self.call("produce", version, Acks=acks, TimeoutMs=TIMEOUT_MS, TopicData=data, **fields)
        return response["Responses"][0]["PartitionResponses"][0]

    def append(self, topic, records):
        equal(Error.NONE, self.produce(topic, records)["ErrorCode"], f"producing to {topic}")

    def read(self, topic):
        """The first batches of partition 0."""
        topics = [{"Topic": topic, "Partitions": [{"PartitionMaxBytes": FETCH_BYTES}]}]
        return self.call("fetch", 12, Topics=topics)["Responses"][0]["Partitions"][0]["Records"]

    def new_group(self, topic):
        """Returns the name of a new group that has committed an offset."""
        group = name("group")

        def commits():
            self.call("find_coordinator", 3, Key=group)
            response = self.call("offset_commit", 8, GroupId=group, Topics=[{"Name": topic, "Partitions": [{}]}])
            return error_codes(response["Topics"][0]["Partitions"]) == [Error.NONE]

        eventually(f"{group} commits", commits)
        return group
