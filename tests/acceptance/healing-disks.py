#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Heals a cluster onto a disk that is too small, and then onto a broker that dies. Needs root or sudo, to mount the disk."""

import shutil

from tests.acceptance import mounts
from tests.cluster.balancing import DEAD_AFTER, FULL_SPEED, RATE, VALUES, blocked, replica_counts
from tests.cluster.steps.admin import ALL_BROKERS, Admin
from tests.cluster.steps.operator import Http
from tests.cluster.steps.scenario import SETTINGS, equal
from tests.harness.cluster import BROKER, Cluster, until, until_equal

PARTITIONS = 12
# Each partition has 1 MB. All would fit if the planner forgot the bytes of the moves in the same round.
SMALL_DISK_BYTES = 8 << 20
LARGE_DISK_BYTES = 256 << 20


def main() -> None:
    mounts.isolate()
    settings = {DEAD_AFTER: 1000, "millstream.balance.max.moves": PARTITIONS, "replica.fetch.max.bytes": 2500}
    with (
        mounts.memory_folder("small", SMALL_DISK_BYTES) as small,
        mounts.memory_folder("large", LARGE_DISK_BYTES) as large,
        Cluster(SETTINGS | settings) as cluster,
    ):
        first, _, dead, cramped = cluster.define(combined=1, brokers=3)
        cramped.settings["log.dirs"] = small / "log"
        cluster.start()
        admin = Admin(cluster)
        http = Http(first)
        topic = admin.create("orders", *[[1, 2, 3]] * PARTITIONS)
        for partition in range(PARTITIONS):
            topic.write(*VALUES, partition=partition)

        dead.kill()
        until(lambda: "cannot move to broker 4" in blocked(http) and not http.moves(), "the small disk is reported")
        placed = replica_counts(topic)[cramped.id]
        used = shutil.disk_usage(small).used / SMALL_DISK_BYTES
        assert placed > 0 and 0.6 < used <= 0.82, f"{placed} replicas fill {used:.0%} of the disk"
        print(f"ok {placed} of {PARTITIONS} replicas fill {used:.0%} of the small disk, and health names it")

        admin.configure("brokers", ALL_BROKERS, {RATE: 1024})
        target = cluster.add(5, BROKER, {"log.dirs": large / "5"}).start()
        until(http.moves, "the moves to broker 5 start")
        target.kill()
        until_equal([], http.moves, "the moves to the dead broker")
        equal(0, replica_counts(topic)[target.id], "the replicas of the dead target")
        print("ok the moves to a broker that dies are cancelled")

        admin.configure("brokers", ALL_BROKERS, FULL_SPEED)
        cluster.add(6, BROKER, {"log.dirs": large / "6"}).start()
        topic.wait(lambda partition: len(partition.isr) == len(partition.replicas) == 3, "is healed")
        until_equal("", lambda: blocked(http), "the fault")
        for partition in range(PARTITIONS):
            equal(VALUES, topic.read(partition), f"the records of partition {partition}")
        print("ok a further broker takes the rest, and the moves end")


if __name__ == "__main__":
    main()
