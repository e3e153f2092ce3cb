"""Starts three nodes of a side on loopback, each a broker and a controller. Standard library only.

The nodes use default settings, except for the mode in the side's name and the delay before a deleted topic's files go.
"""

import contextlib
import os
import pathlib
import subprocess
import tempfile

from tests.bench import measure
from tests.harness import cluster
from tests.harness import server as harness
from tests.harness.messages import Request

NODE_IDS = (1, 2, 3)
SETTINGS = {"min.insync.replicas": 2, "log.segment.delete.delay.ms": 100}
# By default, Kafka deletes no files in its first 30 s.
KAFKA_SETTINGS = {"log.initial.task.delay.ms": 100}
WAIT_SECONDS = 180
KAFKA_SCRIPT = harness.TESTS / "peers" / "kafka" / "cluster"


def until(probe, what):
    return cluster.until(probe, what, seconds=WAIT_SECONDS)


class Nodes:
    """The requests that both sides answer alike. A subclass has `directory` and `ports`, and controls the processes."""

    @property
    def bootstrap(self):
        return ",".join(f"127.0.0.1:{port}" for port in self.ports.values())

    def call(self, node_id, api, version, **fields):
        return Request(self.ports[node_id], api, version, fields).response()

    def cpu_seconds(self):
        return sum(measure.cpu_seconds(self.process_id(node_id)) for node_id in NODE_IDS)

    def compiler_seconds(self):
        return sum(measure.compiler_seconds(self.process_id(node_id)) for node_id in NODE_IDS)

    def controller(self):
        def leader():
            topics = [{"TopicName": "__cluster_metadata", "Partitions": [{}]}]
            response = self.call(NODE_IDS[0], "describe_quorum", 0, Topics=topics)
            return [it["LeaderId"] for topic in response["Topics"] for it in topic["Partitions"] if not it["ErrorCode"]]

        return until(leader, "a controller is active")[0]

    def partitions(self, node_id, topic):
        response = self.call(node_id, "metadata", 8, Topics=[{"Name": topic}], AllowAutoTopicCreation=False)
        return response["Topics"][0]["Partitions"]

    def create_topic(self, topic, leaders):
        """Creates one partition with three replicas per entry of `leaders`, and waits until all serve requests."""
        for node_id in NODE_IDS:
            until(lambda: len(self.call(node_id, "metadata", 8)["Brokers"]) == len(NODE_IDS), "all brokers are live")
        assignments = []
        for index, leader in enumerate(leaders):
            followers = sorted(set(NODE_IDS) - {leader}, reverse=index % 2)
            assignments.append({"PartitionIndex": index, "BrokerIds": [leader, *followers]})
        new = {"Name": topic, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments}
        (result,) = self.call(NODE_IDS[0], "create_topics", 4, Topics=[new])["Topics"]
        if result["ErrorCode"]:
            raise harness.ServerError(f"creating a topic failed: {result}")
        self.wait_in_sync(topic)

    def wait_in_sync(self, topic):
        def serves(node_id):
            partitions = self.partitions(node_id, topic)
            if not partitions or any(len(it["IsrNodes"]) < len(NODE_IDS) for it in partitions):
                return False
            led = [it["PartitionIndex"] for it in partitions if it["LeaderId"] == node_id]
            topics = [{"Name": topic, "Partitions": [{"PartitionIndex": index, "Timestamp": -1} for index in led]}]
            response = self.call(node_id, "list_offsets", 5, ReplicaId=-1, Topics=topics)
            return not any(it["ErrorCode"] for found in response["Topics"] for it in found["Partitions"])

        for node_id in NODE_IDS:
            until(lambda: serves(node_id), f"node {node_id} serves {topic} with all replicas in sync")

    def delete_topic(self, topic):
        """Waits until the files are gone, so that the next measurement does not pay for their write-back."""
        self.call(NODE_IDS[0], "delete_topics", 3, TopicNames=[topic], TimeoutMs=WAIT_SECONDS * 1000)
        until(lambda: not any(self.directory.rglob(f"{topic}-*")), f"the files of {topic} are deleted")


class MillstreamNodes(Nodes):
    def __init__(self, stack, settings):
        self._cluster = stack.enter_context(cluster.Cluster())
        self._cluster.settings = settings
        self.directory = self._cluster.directory
        self.ports = {node.id: node.port for node in self._cluster.form(combined=len(NODE_IDS))}

    def process_id(self, node_id):
        return self._cluster[node_id].process.pid

    def kill(self, node_id):
        self._cluster[node_id].kill()

    def restart(self, node_id):
        self._cluster[node_id].start()

    def stop(self):
        for node_id in NODE_IDS:
            self._cluster[node_id].stop()


class KafkaNodes(Nodes):
    def __init__(self, stack, settings):
        self.directory = pathlib.Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="millstream-bench-kafka-"))
        )
        first = harness.claim_port(2 * len(NODE_IDS))
        self.ports = {node_id: first + 2 * index for index, node_id in enumerate(NODE_IDS)}
        stack.callback(self._script, "kill", self.directory)
        settings = {**KAFKA_SETTINGS, **settings}
        self._script("start", first, self.directory, *(f"{key}={value}" for key, value in settings.items()))

    def process_id(self, node_id):
        return int((self.directory / str(node_id) / "pid").read_text())

    def kill(self, node_id):
        self._script("kill", self.directory, node_id)

    def restart(self, node_id):
        self._script("restart", self.directory, node_id)

    def _script(self, *words):
        subprocess.run([KAFKA_SCRIPT, *map(str, words)], check=True)


@contextlib.contextmanager
def running(side):
    with contextlib.ExitStack() as stack:
        stack.callback(os.sync)
        yield (MillstreamNodes if side.ours else KafkaNodes)(stack, {**SETTINGS, **dict(side.settings)})
