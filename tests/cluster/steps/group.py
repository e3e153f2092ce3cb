"""Commits and fetches a group's offsets with raw requests."""

from tests.cluster.steps.errors import Error, succeeds
from tests.cluster.steps.scenario import equal
from tests.harness.cluster import WAIT_SECONDS, until

OFFSETS_TOPIC = "__consumer_offsets"
GROUP_KEY, TRANSACTION_KEY = 0, 1
NO_OFFSET = -1


def coordinator_of(cluster, key, key_type):
    """Waits until all running brokers name the same running coordinator."""
    running = {node.id: node for node in cluster.brokers}
    (node_id,) = until(
        lambda: {node.call("find_coordinator", 3, Key=key, KeyType=key_type)["NodeId"] for node in running.values()},
        f"{key} has a coordinator",
        lambda named: len(named) == 1 and named <= running.keys(),
    )
    return running[node_id]


class Group:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def coordinator(self):
        return coordinator_of(self.cluster, self.name, GROUP_KEY)

    def call(self, api, version, **fields):
        return self.coordinator().call(api, version, **fields)

    def commit_on(self, node, topic, offset, epoch=-1):
        """Makes one attempt for partition 0 and returns its result."""
        topics = [{"Name": topic.name, "Partitions": [{"CommittedOffset": offset, "CommittedLeaderEpoch": epoch}]}]
        return node.call("offset_commit", 8, GroupId=self.name, Topics=topics)["Topics"][0]["Partitions"][0]

    def commit(self, topic, offset, epoch=-1):
        succeeds(lambda: self.commit_on(self.coordinator(), topic, offset, epoch), "OffsetCommit")

    def committed(self):
        """The sum of all committed offsets."""
        response = succeeds(
            lambda: self.coordinator().call("offset_fetch", 7, GroupId=self.name, Topics=None), "OffsetFetch"
        )
        return sum(partition["CommittedOffset"] for topic in response["Topics"] for partition in topic["Partitions"])

    def stable_offset(self, topic):
        """The offset of partition 0, or None while an unfinished transaction holds one."""
        fields = {"GroupId": self.name, "Topics": [{"Name": topic.name, "PartitionIndexes": [0]}]}
        response = succeeds(
            lambda: self.coordinator().call("offset_fetch", 7, RequireStable=True, **fields),
            "OffsetFetch",
            [Error.UNSTABLE_OFFSET_COMMIT],
        )
        (partition,) = response["Topics"][0]["Partitions"]
        return None if partition["ErrorCode"] else partition["CommittedOffset"]

    def expect_stable(self, topic, offset, seconds=WAIT_SECONDS):
        """Only the first stable answer counts, because a consumer would start from it."""
        what = f"the offset of group {self.name}"
        found = until(lambda: self.stable_offset(topic), f"{what} is stable", lambda it: it is not None, seconds)
        equal(offset, found, what)
