"""Group members, share sessions and fetch sessions made of raw requests. The cluster scenarios use them too.

A `coordinator` is anything whose `call` reaches the group's coordinator.
"""

import base64
import os

from tests.clients.protocol.broker import TIMEOUT_MS, Broker, Error, final_answer
from tests.clients.python.suite import equal, eventually
from tests.harness import wire

JOIN, LEAVE, LEAVE_TEMPORARILY = 0, -1, -2
OPEN, CLOSE = 0, -1
GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
SHARE_KEY = 2
RECORD_LIMIT = 1
UNKNOWN_ID = b"unknown topic id"
# The lock duration is the longest that a broker allows by default.
QUEUE_CONFIGS = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "60000"}
# Longer than the socket's timeout, so an unexpected wait fails the case.
ENDLESS_MS = 10 * TIMEOUT_MS


def uuid_text(uuid):
    return base64.urlsafe_b64encode(uuid).decode().rstrip("=")


def share_key(group, topic_id):
    return f"{group}:{uuid_text(topic_id)}:0"


def partition_set(assignment):
    return {(it["TopicId"], index) for it in assignment["TopicPartitions"] for index in it["Partitions"]}


def partitions_in(response):
    return [partition for topic in response["Responses"] for partition in topic["Partitions"]]


def share_progress(coordinator, group, topic):
    """The start offset and the lag of partition 0, or an error code."""
    groups = [{"GroupId": group, "Topics": [{"TopicName": topic, "Partitions": [0]}]}]
    (result,) = coordinator.call("describe_share_group_offsets", 1, Groups=groups)["Groups"]
    found = result if result["ErrorCode"] else result["Topics"][0]["Partitions"][0]
    return found["ErrorCode"] or (found["StartOffset"], found["Lag"])


class ShareMember:
    """`assigned` holds pairs of topic id and partition. `joining` has further fields of the first heartbeat."""

    kind = "share"

    def __init__(self, coordinator, group, *topics, **joining):
        self.coordinator, self.group = coordinator, group
        self.joining = {"SubscribedTopicNames": list(topics), **joining}
        self.id, self.epoch, self.assigned = uuid_text(os.urandom(16)), JOIN, set()

    def heartbeat(self, version=1, **fields):
        """Returns the error, and adopts the response if there is none."""
        fields = {"GroupId": self.group, "MemberId": self.id, "MemberEpoch": self.epoch, **fields}

        def send():
            response = self.coordinator.call(f"{self.kind}_group_heartbeat", version, **fields)
            if not response["ErrorCode"]:
                self.id, self.epoch = response["MemberId"] or self.id, response["MemberEpoch"]
                if response["Assignment"]:
                    self.assigned = partition_set(response["Assignment"])
            return response["ErrorCode"]

        return final_answer(send)

    def try_join(self, **fields):
        # This creates the offsets topic.
        self.coordinator.call("find_coordinator", 3, Key=self.group)
        return self.heartbeat(**{"MemberEpoch": JOIN, **self.joining, **fields})

    def join(self):
        equal(Error.NONE, self.try_join(), "joining")
        return self

    def leave(self):
        equal((Error.NONE, LEAVE), (self.heartbeat(MemberEpoch=LEAVE), self.epoch), "leaving")

    def step(self):
        equal(Error.NONE, self.heartbeat(), "a heartbeat")
        return len(self.assigned)

    def await_partitions(self, count):
        eventually(f"a member has {count} partitions", lambda: self.step() == count)
        return self

    def describe(self):
        return self.coordinator.call(f"{self.kind}_group_describe", 1, GroupIds=[self.group])["Groups"][0]

    def listed(self, **filters):
        groups = self.coordinator.call("list_groups", 5, **filters)["Groups"]
        return [(it["GroupType"], it["ProtocolType"], it["GroupState"]) for it in groups if it["GroupId"] == self.group]

    def delete_group(self):
        return self.coordinator.call("delete_groups", 2, GroupsNames=[self.group])["Results"][0]["ErrorCode"]


class ConsumerMember(ShareMember):
    kind = "consumer"

    def try_join(self, **fields):
        return super().try_join(**{"RebalanceTimeoutMs": ENDLESS_MS, "TopicPartitions": [], **fields})

    def report(self, owned, **fields):
        """A heartbeat that names the member's partitions."""
        topics = [{"TopicId": topic, "Partitions": [index for it, index in owned if it == topic]} for topic in dict(owned)]
        return self.heartbeat(TopicPartitions=topics, **fields)

    def step(self):
        equal(Error.NONE, self.report(self.assigned), "a heartbeat")
        return len(self.assigned)

    def commit(self, topic, partition=0, epoch=None, version=9, **fields):
        fields = {"MemberId": self.id, "GenerationIdOrMemberEpoch": self.epoch if epoch is None else epoch, **fields}
        topics = [{"Name": topic, "Partitions": [{"PartitionIndex": partition, "CommittedOffset": 1}]}]
        response = self.coordinator.call("offset_commit", version, GroupId=self.group, Topics=topics, **fields)
        return response["Topics"][0]["Partitions"][0]["ErrorCode"]


def settle(members, counts):
    """Sends heartbeats until the group is stable with these numbers of partitions. None may have two owners."""

    def is_settled():
        for member in members:
            member.step()
            owned = [partition for it in members for partition in it.assigned]
            equal(len(set(owned)), len(owned), "the number of owners")
        return sorted(len(it.assigned) for it in members) == counts and members[0].describe()["GroupState"] == "Stable"

    eventually(f"the members own {counts} partitions", is_settled)


class ShareSession(Broker):
    """A connection with a share session for partition 0. `values` collects the acquired records by offset.

    Acknowledgements are a type by offset, or a list of first offset, last offset and types.
    """

    def __init__(self, address, member, topic_id, version=2):
        super().__init__(address)
        self.member, self.topic_id, self.version = member, topic_id, version
        self.epoch, self.values = OPEN, {}

    def _send(self, api, acknowledgements, fields):
        if isinstance(acknowledgements, dict):
            acknowledgements = [(offset, offset, [kind]) for offset, kind in sorted(acknowledgements.items())]
        batches = [dict(zip(("FirstOffset", "LastOffset", "AcknowledgeTypes"), it)) for it in acknowledgements]
        topics = [{"TopicId": self.topic_id, "Partitions": [{"AcknowledgementBatches": batches}]}]
        identity = {"GroupId": self.member.group, "MemberId": self.member.id, "ShareSessionEpoch": self.epoch}
        self.send(api, self.version, **identity | {"Topics": topics if batches or self.epoch == OPEN else []} | fields)

    def send_fetch(self, acknowledgements=(), **fields):
        self._send("share_fetch", acknowledgements, {"MaxWaitMs": 20, "MinBytes": 1, "MaxRecords": 500, "BatchSize": 500, **fields})

    def result(self):
        """The first error code of the response, or else the delivery counts of the acquired offsets."""
        self.response = self.receive()
        if self.response["ErrorCode"]:
            return self.response["ErrorCode"]
        self.epoch += 1
        acquired = {}
        for partition in partitions_in(self.response):
            if error := partition["ErrorCode"] or partition.get("AcknowledgeErrorCode"):
                return error
            for it in partition.get("AcquiredRecords", ()):
                acquired |= dict.fromkeys(range(it["FirstOffset"], it["LastOffset"] + 1), it["DeliveryCount"])
            for each in wire.batches(partition.get("Records", b"")):
                self.values |= {offset: value for offset, _, value in each.records if offset in acquired}
        return acquired

    def fetch(self, acknowledgements=(), **fields):
        self.send_fetch(acknowledgements, **fields)
        return self.result()

    def acknowledge(self, acknowledgements=(), **fields):
        self._send("share_acknowledge", acknowledgements, fields)
        return self.result() or Error.NONE

    def take_through(self, *offsets, retried=(), **fields):
        """Fetches until it has acquired these offsets, and returns all delivery counts."""
        acquired = {}

        def has_arrived():
            found = self.fetch(**fields)
            if isinstance(found, dict):
                assert not found.keys() & acquired.keys(), f"{found} was acquired after {acquired}"
                acquired.update(found)
            else:
                assert found in retried, f"ShareFetch failed: {self.response}"
            return acquired.keys() >= set(offsets)

        eventually(f"the offsets {offsets} are acquired", has_arrived)
        return acquired


class FetchSession(Broker):
    """A connection with a fetch session for one topic. Requests take the fields of each partition, by index."""

    def __init__(self, address, topic, topic_id, version=17):
        super().__init__(address)
        self.topic, self.version = {"Topic": topic, "TopicId": topic_id}, version
        self.id, self.epoch = 0, OPEN

    def send_fetch(self, partitions=None, forgotten=(), **fields):
        if partitions:
            wanted = [{"Partition": index, "PartitionMaxBytes": wire.FETCH_BYTES, **it} for index, it in partitions.items()]
            fields["Topics"] = [{**self.topic, "Partitions": wanted}]
        if forgotten:
            fields["ForgottenTopicsData"] = [{**self.topic, "Partitions": forgotten}]
        self.send("fetch", self.version, **{"SessionId": self.id, "SessionEpoch": self.epoch, **fields})

    def result(self):
        """The response's error code, or else the error code or the offsets of each partition in it."""
        response = self.receive()
        if response["ErrorCode"]:
            return response["ErrorCode"]
        self.id, self.epoch = response["SessionId"], self.epoch + 1
        return {
            it["PartitionIndex"]: it["ErrorCode"] or [each.base_offset for each in wire.batches(it["Records"] or b"")]
            for it in partitions_in(response)
        }

    def fetch(self, *arguments, **fields):
        self.send_fetch(*arguments, **fields)
        return self.result()
