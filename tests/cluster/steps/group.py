"""Commits and fetches a group's offsets with raw requests."""

from cluster import until

from steps.errors import succeeds

OFFSETS_TOPIC = "__consumer_offsets"


class Group:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def coordinator(self):
        """Waits until all running brokers name the same running coordinator."""
        running = {node.id: node for node in self.cluster.brokers}
        (node_id,) = until(
            lambda: {node.call("find_coordinator", 3, Key=self.name)["NodeId"] for node in running.values()},
            f"group {self.name} has a coordinator",
            lambda named: len(named) == 1 and named <= running.keys(),
        )
        return running[node_id]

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
