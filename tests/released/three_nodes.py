"""A cluster of three nodes with both roles, in which every topic has three replicas."""

import contextlib
import signal

from tests.harness import server as harness
from tests.harness import wire
from tests.harness.cluster import Cluster, until, until_equal
from tests.released.node import SETTINGS, Node, unpack

REPLICAS = 3
CLUSTER_SETTINGS = {
    **SETTINGS,
    "default.replication.factor": REPLICAS,
    "min.insync.replicas": 2,
    # A processor that moves to another broker may repeat results.
    "auto.leader.rebalance.enable": "false",
    # A recording then has snapshots of the metadata, and a log after them.
    "metadata.log.max.record.bytes.between.snapshots": 16384,
    "broker.heartbeat.interval.ms": 200,
    "replica.fetch.backoff.ms": 50,
}
# Values of `--allow`. kinds.py changes the configuration of open windows, and joins records that are out of order. Its open
# windows have had no record since the recording, which is a fault after an hour.
ALLOWED = ("mixed_state", "misordered", "idle")
BATCH_PREFIX_BYTES = 12
ATTRIBUTES, DELETE_HORIZON = slice(21, 23), 1 << 6


class Clients(Node):
    """The clients of a node that belongs to a `Cluster`."""

    def __init__(self, member):
        self.port, self.http_port, self.bootstrap = member.port, member.http_port, member.bootstrap


@contextlib.contextmanager
def running(archive=None, cluster_id=None, prepare=None):
    """Yields the cluster and the clients of one node. The nodes get free ports, not those of the recording."""
    with Cluster(CLUSTER_SETTINGS) as cluster:
        if archive:
            cluster.id = cluster_id
        members = cluster.define(combined=REPLICAS)
        if archive:
            unpack(archive, cluster.directory)
        if prepare:
            for member in members:
                prepare(member)
        cluster.start()
        node = Clients(members[-1])
        try:
            yield cluster, node.connect()
        finally:
            node.admin = None


def stop(cluster):
    """Stops all nodes at once, as the shutdown of a site does."""
    for member in cluster.nodes:
        member.process.send_signal(signal.SIGTERM)
    codes = [member.wait_exit(harness.STOP_SECONDS_MAX) for member in cluster.nodes]
    assert not any(codes), f"the nodes exited with {codes}"


def kill(cluster):
    """Kills all nodes before any can notice the end of another."""
    for member in cluster.nodes:
        member.process.send_signal(signal.SIGSTOP)
    for member in cluster.nodes:
        member.kill()


def _status(node):
    return node.get("cluster/status?partitions=true")


def wait_until_healthy(node):
    """Without a fault, all brokers and voters are up and all replicas are in sync."""

    def faults():
        return [it for it in _status(node)["faults"] if not any(f"`--allow {name}`" in it["remedy"] for name in ALLOWED)]

    until_equal([], faults, "the list of faults")


def snapshot(node):
    status = _status(node)
    assignments = {
        topic["name"]: [" ".join(str(replica["broker"]) for replica in it["replicas"]) for it in topic["partitions"]]
        for topic in status["topics"]
    }
    assert all(len(it.split()) == REPLICAS for each in assignments.values() for it in each), assignments
    voters = {str(voter["id"]): voter["directory_id"] for voter in status["quorum"]["voters"]}
    return {"assignments": assignments, "voters": voters}


def wait_until_identical(cluster, recorded):
    """Clients read only from leaders. This shows that the followers have the same batches."""

    def differing():
        copies = {log: {_batches(it.log_directory / log) for it in cluster.nodes} for log in recorded["records"]}
        return [log for log, contents in copies.items() if len(contents) > 1]

    until(differing, "the replicas are identical", lambda logs: not logs)


def _batches(directory):
    """A replica's batches. Each cleaner stamps its own time on a batch with tombstones, so only its records count."""
    batches = []
    for segment in sorted(directory.glob("*.log")):
        data = segment.read_bytes()
        # Preallocated space holds zeros.
        while length := int.from_bytes(data[8:BATCH_PREFIX_BYTES]):
            batch, data = data[: BATCH_PREFIX_BYTES + length], data[BATCH_PREFIX_BYTES + length :]
            is_stamped = int.from_bytes(batch[ATTRIBUTES]) & DELETE_HORIZON
            batches += [record for it in wire.batches(batch) for record in it.records] if is_stamped else [batch]
    return tuple(batches)
