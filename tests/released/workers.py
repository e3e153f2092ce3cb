"""Records two workers and the Apache Kafka node that holds their topics, then continues their pipelines.

The first worker stops cleanly, and the second is killed after it has taken over all tasks. Kafka stops cleanly.
"""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any
from unittest import mock

from tests.harness import server as harness
from tests.harness.cluster import Cluster, until_equal
from tests.released import pipelines, three_nodes
from tests.released.comparison import differences
from tests.released.node import Cases, Node, unpack

FILES = ("windows.yaml", "joins.yaml")
WORKERS = 2
KAFKA_SETTINGS = {
    "log.retention.ms": -1,
    "log.index.size.max.bytes": 4096,
    "transaction.state.log.num.partitions": 4,
    # With static voters, the data directory does not name the controller's port.
    "controller.quorum.bootstrap.servers": "",
}
# Kafka runs for less than a minute, so Java's optimizing compiler would only take CPU time.
JAVA_OPTIONS = {"KAFKA_OPTS": "-XX:TieredStopAtLevel=1", "KAFKA_HEAP_OPTS": "-Xmx512M"}


def _format(kafka: harness.Kafka, cluster_id: str) -> None:
    """tests/peers/kafka/broker would format the directory for dynamic voters."""
    properties = kafka.directory / "format.properties"
    kafka.directory.mkdir()
    properties.write_text(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://{kafka.bootstrap},CONTROLLER://127.0.0.1:{kafka.port + 1}\n"
        f"controller.quorum.voters={kafka.settings['controller.quorum.voters']}\nlog.dirs={kafka.log_directory}\n"
    )
    command = [kafka.script.with_name("tool"), "storage", "format", "--cluster-id", cluster_id, "--config", properties]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running(archive: pathlib.Path | None = None) -> Iterator[tuple[Cluster, harness.Kafka, Node]]:
    """Yields the workers, Kafka and the clients of the last worker."""
    with Cluster() as cluster, mock.patch.dict(os.environ, JAVA_OPTIONS):
        kafka = harness.Kafka(cluster.directory / "kafka", KAFKA_SETTINGS)
        kafka.settings["controller.quorum.voters"] = f"1@127.0.0.1:{kafka.port + 1}"
        workers = [cluster.add_worker(kafka.bootstrap) for _ in range(WORKERS)]
        if archive:
            unpack(archive, cluster.directory)
        else:
            _format(kafka, cluster.id)

        node = three_nodes.Clients(workers[-1])
        try:
            kafka.start()
            for worker in workers:
                worker.launch()
            for worker in workers:
                worker.wait_ready()
            _wait_for_group(cluster)
            yield cluster, kafka, node.connect()
        finally:
            node.admin = None
            kafka.kill()


def _ids(cluster: Cluster) -> list[int]:
    return [worker.worker_id() for worker in cluster.workers]


def _wait_for_group(cluster: Cluster) -> None:
    for worker in cluster.workers:
        until_equal(sorted(_ids(cluster)), lambda: worker.api("GET", "cluster")["workers"], f"the group of {worker}")
        worker.wait_ready()


def fill_and_stop(cluster: Cluster, kafka: harness.Kafka, node: Node, release: pathlib.Path) -> dict[str, Any]:
    recorded = {"ids": _ids(cluster), "pipelines": pipelines.fill(node, release, FILES)}

    stopped, killed = cluster.workers
    stopped.stop()
    _wait_for_group(cluster)
    pipelines.wait_until_running(node, FILES)
    killed.kill()
    kafka.stop()
    return recorded


def cases(release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    with running(release / "workers.tar.xz") as (cluster, _, node):
        yield "worker_ids", differences(recorded["ids"], _ids(cluster))
        yield from pipelines.cases(node, release, recorded["pipelines"])
