"""Administers a cluster with raw requests. `KafkaTools` takes the same steps with Kafka's command-line tools."""

from tests.cluster.steps import quorum
from tests.cluster.steps.errors import Error, succeeds
from tests.cluster.steps.topic import TIMEOUT_MS, Topic
from tests.harness.cluster import until, until_equal

RESOURCE_TYPES = {"topics": 2, "brokers": 4}
ELECTION_TYPES = {"preferred": 0, "unclean": 1}
SET, DELETE = 0, 1
ALL_BROKERS = ""
THROTTLE_SIDES = ("leader", "follower")


def config_on(node, kind, name, key):
    resource = {"ResourceType": RESOURCE_TYPES[kind], "ResourceName": str(name), "ConfigurationKeys": [key]}
    configs = node.call("describe_configs", 4, Resources=[resource])["Results"][0]["Configs"]
    return configs[0]["Value"] if configs else None


class Admin:
    def __init__(self, cluster):
        self.cluster = cluster

    def call(self, api, version, harmless=(), **fields):
        """Sends a request to the newest running broker, which forwards it to the controller."""
        return succeeds(lambda: self.cluster.brokers[-1].call(api, version, **fields), api, harmless)

    def create(self, name, *assignment, partitions=-1, replication_factor=-1, configs=None):
        """Creates a topic and waits until all brokers know it. `assignment` is a list of replicas per partition."""
        self._create(name, assignment, partitions, replication_factor, configs or {})
        topic = Topic(self.cluster, name)
        topic.partitions()
        return topic

    def _create(self, name, assignment, partitions, replication_factor, configs):
        topic = {
            "Name": name,
            "NumPartitions": partitions,
            "ReplicationFactor": replication_factor,
            "Assignments": [{"PartitionIndex": index, "BrokerIds": ids} for index, ids in enumerate(assignment)],
            "Configs": [{"Name": key, "Value": str(value)} for key, value in configs.items()],
        }
        # A request that is repeated after a controller failover finds its own topic.
        self.call("create_topics", 7, [Error.TOPIC_ALREADY_EXISTS], Topics=[topic])

    def delete(self, topic):
        self._delete(topic)
        until(lambda: not any(map(topic.seen_by, self.cluster.brokers)), f"no broker knows {topic.name}")

    def _delete(self, topic):
        self.call("delete_topics", 5, TopicNames=[topic.name], TimeoutMs=TIMEOUT_MS)

    def describe(self, topic):
        return topic.partitions()

    def dump(self, topic, node):
        """The values in a replica's files, by offset."""
        return topic.stored(node)

    def configure(self, kind, name, configs):
        """Sets dynamic configs. A value of None removes the key."""
        changes = [
            {"Name": key, "ConfigOperation": DELETE, "Value": None}
            if value is None
            else {"Name": key, "ConfigOperation": SET, "Value": str(value)}
            for key, value in configs.items()
        ]
        resources = [{"ResourceType": RESOURCE_TYPES[kind], "ResourceName": str(name), "Configs": changes}]
        # Only a broker itself validates its own configs.
        node = self.cluster[name] if isinstance(name, int) else self.cluster.brokers[-1]
        succeeds(lambda: node.call("incremental_alter_configs", 1, Resources=resources), f"setting {configs}")

    def elect(self, topic, election_type):
        wanted = [{"Topic": topic.name, "Partitions": list(range(len(topic.partitions())))}]
        fields = {"ElectionType": ELECTION_TYPES[election_type], "TopicPartitions": wanted}
        self.call("elect_leaders", 2, [Error.ELECTION_NOT_NEEDED], **fields)

    def reassign(self, topic, replicas, throttle=None):
        """Starts to move every partition to `replicas`, at `throttle` bytes per second at most."""
        if throttle:
            self.throttle(topic, throttle)
        partitions = [{"PartitionIndex": index, "Replicas": replicas} for index in range(len(topic.partitions()))]
        self.call("alter_partition_reassignments", 0, Topics=[{"Name": topic.name, "Partitions": partitions}])

    def cancel_reassignment(self, topic):
        self.reassign(topic, None)

    def finish_reassignment(self, topic, replicas):
        topic.expect(replicas=replicas, isr=set(replicas))
        until_equal(None, lambda: self.reassignments().get(topic.name), f"the reassignment of {topic.name}")

    def reassignments(self):
        """The replicas that are being added to and removed from the first moving partition of each topic."""
        moving = {it["Name"]: it["Partitions"][0] for it in self.call("list_partition_reassignments", 0)["Topics"]}
        return {name: (it["AddingReplicas"], it["RemovingReplicas"]) for name, it in moving.items()}

    def throttle(self, topic, rate, sides=THROTTLE_SIDES):
        """Throttles all replicas of the topic. A rate of None lifts the limit."""
        self.configure("topics", topic.name, {f"{side}.replication.throttled.replicas": "*" for side in sides})
        for node in self.cluster.brokers:
            self.configure("brokers", node.id, {f"{side}.replication.throttled.rate": rate for side in sides})

    def describe_quorum(self):
        return quorum.describe(self.cluster)

    def add_voter(self, node):
        listeners = [{"Name": "CONTROLLER", "Host": "127.0.0.1", "Port": node.controller_port}]
        voter = {"VoterId": node.id, "VoterDirectoryId": quorum.directory_id(node), "Listeners": listeners}
        self.call("add_raft_voter", 0, ClusterId=self.cluster.id, TimeoutMs=TIMEOUT_MS, **voter)

    def remove_voter(self, node_id, directory_id):
        self.call("remove_raft_voter", 0, ClusterId=self.cluster.id, VoterId=node_id, VoterDirectoryId=directory_id)

    def unregister(self, node):
        self.call("unregister_broker", 0, BrokerId=node.id)
