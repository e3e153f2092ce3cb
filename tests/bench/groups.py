#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures beside Kafka: a join with the consumer protocol, an idle consumer of many partitions, and a queue.

    tests/bench/groups.py [--quick] [join] [idle] [queue]

The binary is $MILLSTREAM, or this checkout's release build. The clients are in tests/clients/go/bench.go.
`--quick` does a small part of the work, which only shows that the script runs. A full run fails if it misses a target.
"""

import dataclasses
import signal
import statistics
import subprocess
import sys

from tests.bench import sides
from tests.bench.clients import go_load
from tests.bench.report import ratio_verdict
from tests.bench.transactions import running
from tests.harness import server as harness

IS_QUICK = "--quick" in sys.argv
MEMBERS, GROUP_PARTITIONS, JOINS = (10, 100, 2) if IS_QUICK else (100, 1000, 5)
IDLE_PARTITIONS, IDLE_SECONDS = (200, 2) if IS_QUICK else (10_000, 15)
RECORDS, WARM_UP_ROUNDS, ROUNDS = (50_000, 1, 1) if IS_QUICK else (1_000_000, 2, 3)
WORKERS, RECORD_BYTES = 4, 100
# Members learn of assignments by heartbeats. The default interval of 5 seconds would hide the broker's part.
HEARTBEAT_MS = 500
SETTINGS = tuple((f"group.{kind}.{bound}heartbeat.interval.ms", HEARTBEAT_MS) for kind in ("consumer", "share") for bound in ("", "min."))
PAGE_CACHE, FSYNC = (sides.REPLICATED, sides.KAFKA), (sides.FSYNC, sides.KAFKA_FSYNC)


def samples(side, *load):
    with running(dataclasses.replace(side, settings=side.settings + SETTINGS), 0) as server:
        return go_load(server, *load)


def join():
    print(f"A member joins a group of {MEMBERS} members and {GROUP_PARTITIONS:,} partitions, with heartbeats every {HEARTBEAT_MS} ms")
    medians = []
    for side in PAGE_CACHE:
        times = [it.seconds * 1000 for it in samples(side, "join", MEMBERS, GROUP_PARTITIONS, JOINS)["join"]]
        medians.append(statistics.median(times))
        print(f"  {side.title:24}{medians[-1]:8.0f} ms ({min(times):.0f} to {max(times):.0f})")
    yield ratio_verdict("time to Kafka's", medians[0] / medians[1], most=1)


def idle():
    print(f"The broker's CPU time with an idle consumer of {IDLE_PARTITIONS:,} partitions")
    costs = []
    for side in PAGE_CACHE:
        found = samples(side, "idle", IDLE_PARTITIONS, IDLE_SECONDS)
        cost, alone = (it.cpu_seconds / it.seconds * 1000 for it in found["idle"] + found["alone"])
        costs.append(cost)
        print(f"  {side.title:24}{cost:8.1f} ms per second ({alone:.1f} without the consumer)")
    yield ratio_verdict("CPU to Kafka's", costs[0] / costs[1], most=0.3)


def queue():
    print(f"{WORKERS} members of a share group accept {RECORDS:,} records of {RECORD_BYTES} bytes from {WORKERS} partitions")
    for pair in (PAGE_CACHE, FSYNC):
        rates, costs = [], []
        for side in pair:
            rounds = samples(side, "queue", WORKERS, RECORDS, RECORD_BYTES, WARM_UP_ROUNDS + ROUNDS)["queue"][WARM_UP_ROUNDS:]
            rates.append(statistics.median(RECORDS / it.seconds for it in rounds))
            costs.append(statistics.median(it.cpu_seconds / RECORDS * 1e6 for it in rounds))
            print(f"  {side.title:24}{rates[-1]:10,.0f} records per second, {costs[-1]:.2f} CPU s per million")
        yield ratio_verdict("rate to Kafka's", rates[0] / rates[1], least=1)
        yield ratio_verdict("CPU to Kafka's", costs[0] / costs[1], most=0.5)


def main():
    sections, names = {"join": join, "idle": idle, "queue": queue}, [it for it in sys.argv[1:] if it != "--quick"]
    if not set(names) <= set(sections):
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.stdout.reconfigure(line_buffering=True)
    subprocess.run([harness.TESTS / "setup", "kafka", "go"], check=True)
    is_met = True
    for name in names or sections:
        for verdict in sections[name]():
            print(f"  {verdict.line()}")
            is_met &= verdict.met
    return 0 if is_met or IS_QUICK else 1


if __name__ == "__main__":
    sys.exit(main())
