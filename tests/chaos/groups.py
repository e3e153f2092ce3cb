"""For `--all-groups`: a consumer-protocol group and a share group. Their members are in tests/clients/go/chaos.go."""

import json
import subprocess

from tests.chaos import protection
from tests.chaos.connection import PARTITIONS, TOPIC, Connection, accepted
from tests.chaos.group_checkers import CONSUMER_GROUP, SHARE_GROUP
from tests.chaos.history import Actor
from tests.chaos.machines import BOOTSTRAP, NODE_IDS
from tests.chaos.probes import COORDINATORS, OFFSETS_TOPIC, coordinator_partition
from tests.harness import server as harness

DEAD_LETTERS, STATE_TOPIC = "dlq.chaos", "__share_group_state"
REPLICATED = [(DEAD_LETTERS, 0), *((STATE_TOPIC, partition) for partition in range(COORDINATORS))]
TOPIC_RESOURCE, GROUP_RESOURCE = 2, 32
# Short enough for sessions and locks to expire during a fault.
TIMEOUT_MS, HEARTBEAT_MS = 6000, 1000
DURATIONS = [
    *((kind, "session.timeout", TIMEOUT_MS) for kind in ("consumer", "share")),
    *((kind, "heartbeat.interval", HEARTBEAT_MS) for kind in ("consumer", "share")),
    ("share", "record.lock.duration", TIMEOUT_MS),
]
SETTINGS = {
    "share.coordinator.state.topic.replication.factor": len(NODE_IDS),
    "share.coordinator.state.topic.num.partitions": COORDINATORS,
    **{f"group.{kind}.{bound}{name}.ms": value for kind, name, value in DURATIONS for bound in ("", "min.")},
}
CONFIGS = [
    (TOPIC_RESOURCE, DEAD_LETTERS, "errors.deadletterqueue.group.enable", "true"),
    (GROUP_RESOURCE, SHARE_GROUP, "errors.deadletterqueue.topic.name", DEAD_LETTERS),
    (GROUP_RESOURCE, SHARE_GROUP, "errors.deadletterqueue.copy.record.enable", "true"),
    (GROUP_RESOURCE, SHARE_GROUP, "share.auto.offset.reset", "earliest"),
]


def configure():
    with Connection(NODE_IDS[0]) as node:
        for kind, name, key, value in CONFIGS:
            resource = {"ResourceType": kind, "ResourceName": name, "Configs": [{"Name": key, "Value": value}]}
            accepted(f"set {key}", node.call("incremental_alter_configs", 1, Resources=[resource])["Responses"][0])


class Groups(Actor):
    """Copies the members' events into the history."""

    def __init__(self, history, view, output, bootstrap=BOOTSTRAP):
        super().__init__("groups", history)
        # (kind of event, partition) → the number of successful commits or acknowledgements.
        self.progress = {(kind, partition): 0 for kind in ("claim", "delivery") for partition in range(PARTITIONS)}
        # The records that a worker has read, and whose `delivery` event is still to come.
        self._unreported = 0
        self._view, self._log = view, output / "groups.log"
        self._servers = bootstrap

    def start(self):
        command = [harness.TESTS / ".cache" / "go-client", "chaos", self._servers, TOPIC, CONSUMER_GROUP, SHARE_GROUP, str(TIMEOUT_MS)]
        if protection.contexts:
            command += [protection.AUTHORITY, protection.LIBRDKAFKA["ssl.certificate.location"]]
        with self._log.open("w") as log:
            self._process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)
        super().start()

    def step(self):
        if not (line := self._process.stdout.readline()):
            assert self.stopping, f"the client exited; see {self._log}"
            return
        self.history.add(**(event := json.loads(line)))
        if event.get("confirmed") or event.get("code") == 0:
            self.progress[event["kind"], event["partition"]] += 1
        self._unreported += (event.get("group") == SHARE_GROUP) - (event["kind"] == "delivery")

    def kill(self):
        self.stopping = True
        self._process.kill()

    def unfinished(self, logs):
        with self._coordinator(CONSUMER_GROUP) as node:
            # The client would fall back to the classic protocol without an error.
            accepted("describe the group", node.call("consumer_group_describe", 0, GroupIds=[CONSUMER_GROUP])["Groups"][0])
            committed = node.committed(CONSUMER_GROUP, logs)
        starts = self.start_offsets(logs)
        ends = {partition: len(log) for partition, log in logs.items()}
        if not committed == starts == ends or self._unreported:
            return f"log ends {ends}, committed {committed}, share start offsets {starts}, {self._unreported} records at workers"

    def start_offsets(self, partitions):
        with self._coordinator(SHARE_GROUP) as node:
            wanted = {"GroupId": SHARE_GROUP, "Topics": [{"TopicName": TOPIC, "Partitions": list(partitions)}]}
            group = accepted("share offsets", node.call("describe_share_group_offsets", 0, Groups=[wanted])["Groups"][0])
        results = [accepted("share offsets", result) for result in group["Topics"][0]["Partitions"]]
        return {result["PartitionIndex"]: result["StartOffset"] for result in results}

    def _coordinator(self, group):
        return self._view.connect((OFFSETS_TOPIC, coordinator_partition(group)))[1]
