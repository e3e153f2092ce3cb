#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures backups of three nodes to SeaweedFS, with three replicas of each partition.

`points` takes backup points under a steady load over 1,000 partitions, and compares the acknowledgements with those without backups.
`sizes` archives a backlog and restores it, at two sizes. Its files go below $TMPDIR, which needs 6 times the larger size.

CPU time is that of the three nodes. Latency counts from the call of the producer to its acknowledgement.
"""

import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator

import confluent_kafka

from tests.bench import measure
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.seaweedfs import SeaweedFs, seaweedfs
from tests.cluster.steps.topic import Topic
from tests.harness import server as harness
from tests.harness.cluster import Cluster, until

GIB = 1 << 30
URL, TOPIC = "s3://backups/production", "orders"
ENABLE, INTERVAL = "millstream.backup.enable", "millstream.backup.interval.ms"
SETTINGS = {"min.insync.replicas": 2, "log.retention.check.interval.ms": None, ENABLE: "false"}
POINTS, FAILURES = "millstream_backup_points_total", "millstream_backup_failures_total"
REQUESTS, UPLOADED = "millstream_archive_requests_total", "millstream_archive_uploaded_bytes_total"
COMPLETE_SHARE_MIN, ADDED_MS_MAX = 0.95, 300
DEFAULT_POINTS_PER_HOUR = 12
RECORD_BYTES, BACKLOG_RECORD_BYTES = 200, 16 << 10
BACKLOG_PARTITIONS = 12
# Three replicas, the archive, and room for SeaweedFS. The original's disks are deleted before the restores.
SPACE_FACTOR = 6
TICK_SECONDS, WARM_UP_SECONDS, POLL_SECONDS = 0.01, 5, 0.2
RUN_SECONDS_MAX = 1800


def run(*words: object) -> str:
    line = [harness.binary(), *map(str, words)]
    return subprocess.run(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True, timeout=RUN_SECONDS_MAX).stdout


def total(cluster: Cluster, metric: str) -> float:
    return sum(node.metric(metric) for node in cluster.nodes)


def cpu_seconds(cluster: Cluster) -> float:
    return sum(measure.cpu_seconds(node.process.pid) for node in cluster.nodes)


@contextlib.contextmanager
def original(partitions: int) -> Iterator[tuple[Cluster, SeaweedFs]]:
    """Backups are off."""
    with Cluster(SETTINGS) as cluster, seaweedfs(cluster.directory / "weed") as store:
        store.create_bucket("backups")
        cluster.form(combined=3, settings=store.keys("millstream.archive", URL))
        Admin(cluster).create(TOPIC, partitions=partitions, replication_factor=3).wait_in_sync()
        yield cluster, store


class Load(threading.Thread):
    """Writes to the partitions in turn, at a fixed rate."""

    def __init__(self, bootstrap: str, partitions: int, rate: int) -> None:
        super().__init__(daemon=True)
        self.stopping = False
        self.errors: list[object] = []
        # When each record was sent, and the seconds until its acknowledgement.
        self.samples: list[tuple[float, float]] = []
        self._partitions = partitions
        self._rate = rate
        self._settings = {"bootstrap.servers": bootstrap, "acks": "all", "linger.ms": 5}

    def run(self) -> None:
        producer = confluent_kafka.Producer(self._settings)
        began, sent = time.monotonic(), 0
        while not self.stopping:
            while sent < (time.monotonic() - began) * self._rate:
                producer.produce(TOPIC, os.urandom(RECORD_BYTES), partition=sent % self._partitions, on_delivery=self._delivered)
                sent += 1
            producer.poll(0)
            time.sleep(TICK_SECONDS)
        producer.flush()

    def milliseconds(self, began: float, ended: float) -> dict[str, float]:
        ordered = sorted(1000 * seconds for sent, seconds in self.samples if began <= sent < ended)
        return {name: ordered[int(share * (len(ordered) - 1))] for name, share in (("p50", 0.5), ("p99", 0.99), ("largest", 1))}

    def _delivered(self, error: object, message: confluent_kafka.Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.samples.append((time.monotonic() - message.latency(), message.latency()))


def measure_points(options: argparse.Namespace) -> None:
    with original(options.partitions) as (cluster, _):
        load = Load(cluster.bootstrap, options.partitions, options.rate)
        load.start()
        until(lambda: len(load.samples) > 2 * options.partitions, "every partition has records")
        time.sleep(WARM_UP_SECONDS)

        def mark() -> tuple[float, float, float]:
            return time.monotonic(), cpu_seconds(cluster), measure.machine_busy_seconds()

        marks = [mark()]
        time.sleep(options.baseline_seconds)
        marks.append(mark())

        # An interval in which the load reaches every partition, so that each point uploads all of them.
        Admin(cluster).configure("brokers", "", {ENABLE: "true", INTERVAL: 1000 * options.partitions // options.rate + 1})
        # The requests so far, when each number of attempts was first seen.
        requests: dict[int, float] = {}
        count = 0
        while count < options.attempts and time.monotonic() < marks[1][0] + options.seconds_max:
            time.sleep(POLL_SECONDS)
            # The lowest broker coordinates. Asking only it keeps the cost of the measurement low.
            if (count := round(sum(metrics(cluster, POINTS, FAILURES)))) not in requests:
                requests[count] = total(cluster, REQUESTS)
        marks.append(mark())

        points, failures = total(cluster, POINTS), total(cluster, FAILURES)
        hold_ms = 1000 * max(node.metric("millstream_backup_hold_max_seconds") for node in cluster.nodes)
        causes = [line for node in cluster.nodes for line in node.log().splitlines() if "cannot take a backup point" in line]
        load.stopping = True
        load.join()
        assert not load.errors, f"{len(load.errors)} records failed: {load.errors[0]}"

    print(f"points: {options.partitions:,} partitions, {options.rate:,} records/s with acks=all")
    phases = []
    for name, before, after in zip(("without backups", "with backups"), marks, marks[1:]):
        seconds, nodes, machine = (end - start for start, end in zip(before, after))
        phases.append(load.milliseconds(before[0], after[0]))
        latencies = "  ".join(f"{label} {value:6.1f} ms" for label, value in phases[-1].items())
        print(f"  {name:16} {seconds:4.0f} s  {latencies}  cores: nodes {nodes / seconds:.2f}, machine {machine / seconds:.2f}")

    added_ms = phases[1]["largest"] - phases[0]["largest"]
    is_enough = points + failures >= options.attempts and points >= COMPLETE_SHARE_MIN * (points + failures)
    print(f"  {points:.0f} of {points + failures:.0f} attempts complete (target {COMPLETE_SHARE_MIN:.0%} of {options.attempts}: {verdict(is_enough)})")
    print(f"  the largest latency grows by {added_ms:.0f} ms (target {ADDED_MS_MAX}: {verdict(added_ms <= ADDED_MS_MAX)}); the longest hold is {hold_ms:.0f} ms")
    # The first point also claims the archive and creates the manifests.
    if (first := min((seen for seen in requests if seen), default=count)) < count:
        each = (requests[count] - requests[first]) / (count - first)
        print(f"  {each:,.0f} requests for each attempt, so {each * DEFAULT_POINTS_PER_HOUR:,.0f} an hour at the default interval, without the sweep")
    for line in causes:
        print(f"  {line}")


def metrics(cluster: Cluster, *names: str) -> list[float]:
    """Those of the first node, with one request."""
    samples = (line.partition(" ") for line in cluster[1].text("GET", "/metrics").splitlines())
    return [float(value) for name, _, value in samples if name in names]


def verdict(is_met: bool) -> str:
    return "met" if is_met else "MISSED"


def write_backlog(cluster: Cluster, count: int) -> None:
    errors = []
    settings = {"acks": "all", "enable.idempotence": True, "linger.ms": 20, "queue.buffering.max.kbytes": 65536}
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, **settings})
    value = os.urandom(BACKLOG_RECORD_BYTES)
    sent = 0
    while sent < count:
        try:
            producer.produce(TOPIC, value, partition=sent % BACKLOG_PARTITIONS, on_delivery=lambda error, _: error and errors.append(error))
            sent += 1
        except BufferError:
            producer.poll(TICK_SECONDS)
    assert not producer.flush(RUN_SECONDS_MAX) and not errors, f"the backlog is incomplete: {errors[:1]}"


def expect_records(cluster: Cluster, name: str, count: int) -> None:
    found = sum(Topic(cluster, name).offset(partition=partition) for partition in range(BACKLOG_PARTITIONS))
    assert found == count, f"{name} has {found} of {count} records"


def measure_size(gibibytes: float) -> None:
    count = int(gibibytes * GIB) // BACKLOG_RECORD_BYTES
    with original(BACKLOG_PARTITIONS) as (cluster, store):
        write_backlog(cluster, count)

        began, cpu_before = time.monotonic(), cpu_seconds(cluster)
        Admin(cluster).configure("brokers", "", {ENABLE: "true"})
        while not metrics(cluster, POINTS)[0]:
            assert time.monotonic() < began + RUN_SECONDS_MAX, "no point completes"
            time.sleep(POLL_SECONDS)
        seconds, cpu = time.monotonic() - began, cpu_seconds(cluster) - cpu_before
        uploaded = total(cluster, UPLOADED) / GIB

        print(f"{gibibytes:g} GiB in {BACKLOG_PARTITIONS} partitions")
        print(f"  first point     {seconds:6.1f} s  {cpu / uploaded:.2f} CPU s for each of {uploaded:.2f} GiB, {total(cluster, REQUESTS):.0f} requests")
        measure_topic_restore(cluster, count)
        for node in cluster.nodes:
            node.kill()
            node.wipe()
        measure_cluster_restore(cluster, store, count)


def measure_topic_restore(cluster: Cluster, count: int) -> None:
    Admin(cluster).configure("brokers", "", {ENABLE: "false"})
    Admin(cluster).delete(Topic(cluster, TOPIC))
    until(lambda: not any(any(node.log_directory.glob(f"{TOPIC}-*")) for node in cluster.nodes), "the topic's files are deleted")

    began = time.monotonic()
    run("--bootstrap", cluster.bootstrap, "topic", "restore", TOPIC)
    seconds = time.monotonic() - began
    expect_records(cluster, TOPIC, count)
    Topic(cluster, TOPIC).wait_in_sync()
    print(f"  topic restore   {seconds:6.1f} s  read and in sync after {time.monotonic() - began:.1f} s")


def measure_cluster_restore(cluster: Cluster, store: SeaweedFs, count: int) -> None:
    with Cluster(SETTINGS) as copy:
        copy.id = cluster.id
        for node in copy.define(combined=3, settings=store.keys("millstream.archive", "s3://backups/copy")):
            node.write_config()

        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: run("backup", "restore", "--config", node.config_file, "--from", URL), copy.nodes))
        seconds = time.monotonic() - began
        copy.start()
        expect_records(copy, TOPIC, count)
        print(f"  backup restore  {seconds:6.1f} s  on three nodes at once, which serve after {time.monotonic() - began:.1f} s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=("points", "sizes"), default=["points", "sizes"])
    parser.add_argument("--partitions", type=int, default=1000)
    parser.add_argument("--rate", type=int, default=500, help="records per second, over all partitions")
    parser.add_argument("--attempts", type=int, default=100)
    parser.add_argument("--baseline-seconds", type=int, default=45)
    parser.add_argument("--seconds-max", type=int, default=1800, help="stop the attempts after this time")
    parser.add_argument("--gibibytes", nargs="+", type=float, default=[0.5, 5])
    options = parser.parse_args()
    folder = tempfile.gettempdir()
    if "sizes" in options.only and shutil.disk_usage(folder).free < (needed := SPACE_FACTOR * max(options.gibibytes)) * GIB:
        parser.error(f"{folder} needs {needed:g} GiB of free space")

    print(json.dumps(measure.machine(pathlib.Path(folder))))
    if "points" in options.only:
        measure_points(options)
    for gibibytes in options.gibibytes if "sizes" in options.only else ():
        measure_size(gibibytes)


if __name__ == "__main__":
    main()
