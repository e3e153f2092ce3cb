"""A node with the HTTP and Kafka clients that recording and checking share."""

import contextlib
import json
import os
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from unittest import mock

from confluent_kafka.admin import AdminClient, ConfigResource

from tests.harness import server as harness

# A check yields a line for each incompatibility. A part yields the name and the findings of each of its checks.
Findings = Iterator[str]
Cases = Iterator[tuple[str, Iterable[str]]]

TIMEOUT_SECONDS = 60
# Three nodes each compile all recorded modules. Beside other tests, that takes over a minute on two cores.
LOADING_SECONDS = 300
SETTINGS = {
    # A recording gets older every day. Nothing in it may expire.
    "log.retention.ms": "-1",
    "offsets.retention.minutes": str(2**31 - 1),
    # These keep the archives small.
    "millstream.log.reserve.bytes": "0",
    "log.index.size.max.bytes": "4096",
    "log.cleaner.backoff.ms": "100",
    "log.initial.task.delay.ms": "0",
}


class Node(harness.Millstream):
    def start(self, environment=()):
        with mock.patch.dict(os.environ, environment):
            super().start()
        return self.connect()

    def connect(self):
        """Waits until the node serves all topics."""
        for path in ("/health/ready", "/api/v1/modules"):
            harness.wait_for(lambda path=path: self.request("GET", path)[0] == 200, f"{path} returns 200", LOADING_SECONDS)
        self.client_config = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        self.admin = AdminClient(self.client_config)
        for topic in self.topics():
            self.wait_for_leaders(topic)
        return self

    def topics(self):
        return sorted(self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics)

    def create_topic(self, name, partitions=1, configs=None):
        self.api("POST", "topics", {"name": name, "partitions": partitions, "configs": configs or {}})
        self.wait_for_leaders(name)

    def wait_for_leaders(self, topic):
        def has_leaders():
            status, text = self.request("GET", f"topics/{topic}")
            return status == 200 and all(None not in (p["start"], p["end"]) for p in json.loads(text)["partitions"])

        harness.wait_for(has_leaders, f"every partition of {topic} has a leader")

    def partitions(self, topic):
        return sorted(self.get(f"topics/{topic}")["partitions"], key=lambda partition: partition["partition"])

    def ends(self, topic):
        return [partition["end"] for partition in self.partitions(topic)]

    def leader_port(self, topic):
        """The Kafka port of the broker that leads partition 0."""
        metadata = self.admin.list_topics(timeout=TIMEOUT_SECONDS)
        return metadata.brokers[self.partitions(topic)[0]["leader"]].port

    def write(self, topic, records, value_format="json"):
        return self.api("POST", f"topics/{topic}/records?value_format={value_format}", {"records": records})["offsets"]

    def read(self, topic, value_format="json"):
        """Reads a topic over HTTP."""
        records, position = [], "from=earliest"
        while (page := self.get(f"topics/{topic}/records?value_format={value_format}&{position}"))["records"]:
            records += page["records"]
            position = f"cursor={page['next']}"
        return records

    def broker_id(self):
        return str(min(broker["id"] for broker in self.get("cluster")["brokers"]))

    def configs(self, kind, name):
        """The entries of DescribeConfigs by key."""
        (future,) = self.admin.describe_configs([ConfigResource(kind, name)]).values()
        return future.result(TIMEOUT_SECONDS)


def unpack(archive, directory, without=None):
    with tarfile.open(archive) as files:
        files.extraction_filter = getattr(tarfile, "data_filter", None)
        files.extractall(directory, (member for member in files if member.name != without))


@contextlib.contextmanager
def running(archive=None, settings=None, without=None, prepare=None):
    """Runs a node in a temporary directory, which is empty or unpacked from `archive` except for one file.

    `prepare` gets the node before its start, for settings that depend on its ports.
    """
    with tempfile.TemporaryDirectory(prefix="millstream-released-") as directory:
        node = Node(directory, {**SETTINGS, **(settings or {})})
        if archive:
            unpack(archive, node.data_directory, without)
        if prepare:
            prepare(node)
        try:
            yield node.start()
        except Exception as error:
            error.add_note(f"End of the server log:\n{node.log_tail(15)}")
            raise
        finally:
            node.admin = None
            node.kill()
