"""Administers a cluster with Apache Kafka's command-line tools, and prints each command with its output."""

import base64
import dataclasses
import json
import re
import subprocess

from tests.cluster.steps.admin import ALL_BROKERS, Admin
from tests.cluster.steps.errors import Error, Refused
from tests.cluster.steps.scenario import contains
from tests.cluster.steps.topic import NO_LEADER
from tests.harness import server as harness

TOOL_SECONDS_MAX = 180
PEER = harness.TESTS / "peers" / "kafka"
KEYS_THAT_KAFKA_LACKS = ("confluent.", "millstream.")


def command(tool, *arguments, java_options=""):
    # These JVMs are short-lived, so the optimizing compiler would only cost CPU time.
    return ["env", f"KAFKA_OPTS=-XX:TieredStopAtLevel=1 {java_options}", PEER / "tool", tool, *map(str, arguments)]


def run(tool, *arguments, is_quiet=False):
    result = subprocess.run(command(tool, *arguments), capture_output=True, text=True, timeout=TOOL_SECONDS_MAX)
    output = re.sub(r"(?m)^\s+at .*\n", "", result.stdout + result.stderr)
    if not is_quiet:
        print(f"$ kafka-{tool}", *arguments, f"\n{output}")
    if result.returncode:
        named = (error for error in Error if f".{error.name.title().replace('_', '')}Exception" in output)
        raise Refused(next(named, None), output)
    return result.stdout


def _ids(text):
    return [int(number) for number in re.findall(r"\d+", text)]


class KafkaTools(Admin):
    def _run(self, tool, *arguments):
        return run(tool, "--bootstrap-server", self.cluster.brokers[-1].bootstrap, *arguments)

    def _partitions_file(self, topic, **fields):
        rows = [{"topic": topic.name, "partition": index, **fields} for index in range(len(topic.partitions()))]
        path = self.cluster.directory / "partitions.json"
        path.write_text(json.dumps({"version": 1, "partitions": rows}))
        return path

    def _create(self, name, assignment, partitions, replication_factor, configs):
        if any(key.startswith(KEYS_THAT_KAFKA_LACKS) for key in configs):
            # kafka-topics refuses them before it sends a request.
            super()._create(name, assignment, partitions, replication_factor, configs)
            return

        arguments = [f"--config={key}={value}" for key, value in configs.items()]
        if assignment:
            arguments += ["--replica-assignment", ",".join(":".join(map(str, ids)) for ids in assignment)]
        if partitions > 0:
            arguments += ["--partitions", partitions]
        if replication_factor > 0:
            arguments += ["--replication-factor", replication_factor]
        self._run("topics", "--create", "--topic", name, *arguments)

    def _delete(self, topic):
        self._run("topics", "--delete", "--topic", topic.name)

    def describe(self, topic):
        # The tool does not print the leader epoch.
        known = topic.partitions()
        output = self._run("topics", "--describe", "--topic", topic.name)
        rows = re.findall(r"Leader: (\w+)\tReplicas: (\S*)\tIsr: (\S*).*?\tElr: (\S*)", output)
        return [
            dataclasses.replace(
                partition,
                leader=NO_LEADER if leader == "none" else int(leader),
                replicas=_ids(replicas),
                isr=set(_ids(isr)),
                elr=set(_ids(elr)),
            )
            for partition, (leader, replicas, isr, elr) in zip(known, rows, strict=True)
        ]

    def dump(self, topic, node):
        output = run("dump-log", "--print-data-log", "--files", ",".join(map(str, topic.segments(node))))
        return {int(offset): value for offset, value in re.findall(r"\| offset: (\d+) .* payload: (.*)", output)}

    def configure(self, kind, name, configs):
        arguments = ["--entity-default"] if name == ALL_BROKERS else ["--entity-name", name]
        if added := [f"{key}={value}" for key, value in configs.items() if value is not None]:
            arguments += ["--add-config", ",".join(added)]
        if removed := [key for key, value in configs.items() if value is None]:
            arguments += ["--delete-config", ",".join(removed)]
        self._run("configs", "--alter", "--entity-type", kind, *arguments)

    def elect(self, topic, election_type):
        path = self._partitions_file(topic)
        self._run("leader-election", "--election-type", election_type, "--path-to-json-file", path)

    def _reassign(self, topic, replicas, *arguments):
        path = self._partitions_file(topic, replicas=replicas)
        return self._run("reassign-partitions", "--reassignment-json-file", path, *arguments)

    def reassign(self, topic, replicas, throttle=None):
        self._reassign(topic, replicas, "--execute", "--additional", *(["--throttle", throttle] if throttle else []))

    def cancel_reassignment(self, topic):
        self._reassign(topic, topic.partitions()[0].replicas, "--cancel")

    def finish_reassignment(self, topic, replicas):
        super().finish_reassignment(topic, replicas)
        contains(self._reassign(topic, replicas, "--verify", "--preserve-throttles"), "is completed")

    def reassignments(self):
        output = self._run("reassign-partitions", "--list")
        rows = re.findall(r"(\S+)-\d+: replicas: [\d,]+\.(?: adding: ([\d,]+)\.)?(?: removing: ([\d,]+)\.)?", output)
        return {name: (_ids(adding), _ids(removing)) for name, adding, removing in reversed(rows)}

    def describe_quorum(self):
        known = super().describe_quorum()
        status = dict(re.findall(r"(?m)^(\w+):\s+(.*)", self._run("metadata-quorum", "describe", "--status")))
        voters = json.loads(status["CurrentVoters"])
        return dataclasses.replace(
            known,
            leader=int(status["LeaderId"]),
            epoch=int(status["LeaderEpoch"]),
            voters={voter["id"]: base64.urlsafe_b64decode(voter["directoryId"] + "==") for voter in voters},
        )

    def add_voter(self, node):
        self._run("metadata-quorum", "--command-config", node.config_file, "add-controller")

    def remove_voter(self, node_id, directory_id):
        text = base64.urlsafe_b64encode(directory_id).decode().rstrip("=")
        self._run("metadata-quorum", "remove-controller", "--controller-id", node_id, "--controller-directory-id", text)

    def unregister(self, node):
        run("cluster", "unregister", "--bootstrap-server", self.cluster.bootstrap, "--id", node.id)
