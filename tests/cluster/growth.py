"""The data directory of a released single node grows into a cluster."""

import json
import tarfile

from confluent_kafka.admin import AdminClient

from tests.cluster.steps import quorum
from tests.cluster.steps.group import Group
from tests.cluster.steps.load import client_config
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import Topic, all_topics
from tests.harness import server as harness
from tests.harness.cluster import COMBINED, until, until_equal
from tests.released import node as released
from tests.released import plugins, stored
from tests.released.comparison import differences

RELEASE = harness.TESTS / "released" / "7a3e414"


class Clients(released.Node):
    """Points the checks of tests/released at a running node."""

    def __init__(self, node):
        self.port, self.http_port = node.port, node.http_port
        self.client_config = client_config(node.bootstrap)
        self.admin = AdminClient(self.client_config)


def open_release(cluster):
    """Starts the recorded node as its operator would, without any quorum keys."""
    keys = dict.fromkeys(("process.roles", "controller.quorum.bootstrap.servers", "millstream.cluster.id"))
    node = cluster.add(1, COMBINED, keys)
    with tarfile.open(RELEASE / "stopped.tar.xz") as files:
        files.extraction_filter = getattr(tarfile, "data_filter", None)
        files.extractall(node.data_directory)
    cluster.id = quorum.stored_property(node, "cluster.id")
    node.start()
    # The recording had another controller port.
    until_equal({1: node.controller_port}, lambda: quorum.describe(cluster).ports, "the voter's port")
    return node


def expect_replicas(topics, count):
    assert topics
    for topic in topics:
        topic.wait(lambda it: len(it.replicas) == len(it.isr) == count, f"has {count} in-sync replicas")


def expect_recorded_data(node, recorded):
    clients = Clients(node)
    until(lambda: len(clients.get("modules")["modules"]) == len(recorded["modules"]), f"{node} has all modules")
    plugins.wait_until_processed(clients)
    # These configs belong to the first broker alone.
    del recorded["cluster"]["configs"]
    equal([], list(differences(recorded, stored.snapshot(clients))), "differences from the recording")


@scenario
def released_node_grows_to_three_and_is_then_lost(cluster, admin):
    recorded = json.loads((RELEASE / "stopped.json").read_text())
    cluster.settings |= released.SETTINGS
    first = open_release(cluster)
    second, third = cluster.add(2, COMBINED), cluster.add(3, COMBINED)
    cluster.start()
    for node in (second, third):
        quorum.wait_caught_up(cluster, node)
        admin.add_voter(node)
    topics = all_topics(cluster)
    changelogs = [topic for topic in topics if topic.name.endswith("-changelog")]
    user_topics = [Topic(cluster, name) for name in recorded["cluster"]["user_topics"]]
    expect_replicas([topic for topic in topics if topic.name.startswith("__")], 3)
    expect_replicas(user_topics + changelogs, 1)
    for topic in user_topics:
        admin.reassign(topic, [1, 2, 3])
    expect_replicas(user_topics + changelogs, 3)

    first.kill()
    for node in (second, third):
        until_equal(200, lambda: node.request("GET", "modules")[0], f"the status once {node} has compiled the modules")
    for topic in topics:
        topic.expect(isr={2, 3})
    # The tasks now run on the second node. The third must answer for them.
    expect_recorded_data(third, recorded)
    clients = Clients(third)
    equal([], list(plugins.check_windows(clients, is_unbounded=True)), "results of the windows that were open")
    equal([], [*plugins.check_serde(clients), *plugins.check_partitioner(clients)], "results of the bound plugins")
    topic, group = admin.create("new", [2, 3]), Group(cluster, stored.GROUPS[0])
    before = group.committed()
    group.commit(topic, 1)
    equal(before + 1, group.committed(), "the sum of committed offsets")
