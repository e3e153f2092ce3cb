"""Inspects the controller quorum."""

import base64
import dataclasses
import re

from tests.cluster.steps.errors import failures
from tests.harness.cluster import until, until_equal

METADATA_TOPIC = "__cluster_metadata"


@dataclasses.dataclass
class Quorum:
    leader: int
    epoch: int
    high_watermark: int
    # Node id to directory id.
    voters: dict
    # Node id to controller port, for voters.
    ports: dict
    # Directory id to log end offset, for voters and observers.
    log_ends: dict


def stored_property(node, key):
    return re.search(rf"^{re.escape(key)}=(.*)$", (node.log_directory / "meta.properties").read_text(), re.M)[1]


def directory_id(node):
    return base64.urlsafe_b64decode(stored_property(node, "directory.id") + "==")


def led_by(node):
    """The quorum as this controller describes it, or None if it is not the leader."""
    response = node.call_controller("describe_quorum", 2, Topics=[{"TopicName": METADATA_TOPIC, "Partitions": [{}]}])
    if any(failures(response)):
        return None
    state = response["Topics"][0]["Partitions"][0]
    return Quorum(
        leader=state["LeaderId"],
        epoch=state["LeaderEpoch"],
        high_watermark=state["HighWatermark"],
        voters={it["ReplicaId"]: it["ReplicaDirectoryId"] for it in state["CurrentVoters"]},
        ports={it["NodeId"]: it["Listeners"][0]["Port"] for it in response["Nodes"]},
        log_ends={it["ReplicaDirectoryId"]: it["LogEndOffset"] for it in state["Observers"] + state["CurrentVoters"]},
    )


def describe(cluster):
    """Waits until exactly one running controller leads and has committed a record."""
    return until(
        lambda: list(filter(None, map(led_by, cluster.controllers))),
        "exactly one controller leads",
        lambda quorums: len(quorums) == 1 and quorums[0].high_watermark > 0,
    )[0]


def leader(cluster):
    return cluster[describe(cluster).leader]


def expect_voters(cluster, nodes):
    until_equal({node.id: directory_id(node) for node in nodes}, lambda: describe(cluster).voters, "the voter set")


def wait_caught_up(cluster, node):
    committed = describe(cluster).high_watermark
    until(
        lambda: describe(cluster),
        f"{node} has the metadata log up to {committed}",
        lambda quorum: quorum.log_ends.get(directory_id(node), -1) >= committed,
    )
