"""Runs nodes with logins and ACLs, and takes each subject that release 0.3.0 added through a recording or a check.

A subject is a module with two functions. `fill(node, release)` stores its data and returns what the check must know.
`cases(node, release, recorded)` continues with that data. Recordings hold what `fill` stores, so it must not change.
"""

import contextlib
import pathlib
from collections.abc import Iterator, Sequence
from typing import Any

from tests.harness import server as harness
from tests.harness.cluster import Cluster
from tests.released import access, consumer_groups, pipelines, producers, queues, schemas, three_nodes
from tests.released import node as single_node
from tests.released.node import Cases, Node

# The other files would take three nodes much CPU time, and their steps work as on one.
CLUSTER_PIPELINE_FILES = ("windows.yaml", "held.yaml")
OTHER_SUBJECTS = (schemas, queues, consumer_groups, producers, access)
HOUR_MS = 3_600_000
SETTINGS = {
    **access.SETTINGS,
    "transaction.max.timeout.ms": 2**31 - 1,
    "transaction.state.log.num.partitions": 4,
    "share.coordinator.state.topic.num.partitions": 2,
    "producer.id.expiration.ms": 2**31 - 1,
    # The recorded members send no heartbeat until their turn comes.
    "group.consumer.session.timeout.ms": HOUR_MS,
    "group.consumer.max.session.timeout.ms": HOUR_MS,
    "group.share.session.timeout.ms": HOUR_MS,
    "group.share.max.session.timeout.ms": HOUR_MS,
}


def _secure(member: Any) -> None:
    """Adds the settings, and a SASL listener, to a single node or to one of a cluster."""
    member.sasl_port = harness.claim_port()
    listeners = f"PLAINTEXT://127.0.0.1:{member.port},SASL_PLAINTEXT://127.0.0.1:{member.sasl_port}"
    member.settings |= SETTINGS
    member.settings["advertised.listeners"] = listeners
    member.settings["listeners"] = f"{listeners},CONTROLLER://127.0.0.1:{member.controller_port}"


def running(archive: pathlib.Path | None = None) -> contextlib.AbstractContextManager[Node]:
    return single_node.running(archive, prepare=_secure)


@contextlib.contextmanager
def running_cluster(archive: pathlib.Path | None = None, cluster_id: str | None = None) -> Iterator[tuple[Cluster, Node]]:
    with three_nodes.running(archive, cluster_id, prepare=_secure) as (cluster, node):
        node.sasl_port = cluster.nodes[-1].sasl_port
        yield cluster, node


def fill(node: Node, release: pathlib.Path, pipeline_files: Sequence[str] = pipelines.ALL_FILES) -> dict[str, Any]:
    # Pipelines register schemas too. They come first, so that the deleted schema of `schemas` has the highest ID.
    recorded = {"pipelines": pipelines.fill(node, release, pipeline_files)}
    return recorded | {_name(subject): subject.fill(node, release) for subject in OTHER_SUBJECTS}


def cases(node: Node, release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    for subject in (pipelines, *OTHER_SUBJECTS):
        yield from subject.cases(node, release, recorded[_name(subject)])


def _name(subject):
    """The key of a module's part in a recording."""
    return subject.__name__.removeprefix("tests.released.")
