#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the lookup of a key among a million, beside the read of the same record by its offset.

    tests/bench/latest.py [--quick]

The binary is $MILLSTREAM, or this checkout's release build.
`--quick` does a small part of the work, which only shows that the script runs. A full run fails if it misses a target.
"""

import contextlib
import dataclasses
import random
import statistics
import sys
import time
from collections.abc import Iterator

from tests.bench import http_node, measure
from tests.bench.clients import ClientError
from tests.bench.report import Verdict, ratio_verdict

IS_QUICK = "--quick" in sys.argv
KEYS, LOOKUPS, ROUNDS = (10_000, 200, 1) if IS_QUICK else (1_000_000, 10_000, 3)
TOPIC = "customers"
PARTITION_COUNTS = (1, 12)
# A read decodes the whole batch of its record. Large batches would hide the cost of the lookup.
RECORDS_PER_REQUEST = 200
RATIO_MAX = 3


@dataclasses.dataclass(frozen=True)
class Cost:
    """Of one request."""

    seconds: float
    cpu_seconds: float


def fill(node: http_node.HttpNode) -> list[str]:
    """Returns the path of each record."""
    paths = []
    for first in range(0, KEYS, RECORDS_PER_REQUEST):
        numbers = range(first, first + RECORDS_PER_REQUEST)
        records = [{"key": f"customer-{number}", "value": {"id": number, "region": "eu-west"}} for number in numbers]
        written = node.api("POST", f"topics/{TOPIC}/records", {"records": records})
        paths += [f"partitions/{row['partition']}/records/{row['offset']}" for row in written["offsets"]]
    return paths


def cost(node: http_node.HttpNode, paths: dict[int, str]) -> Cost:
    """Each path must give the record with its number."""
    with contextlib.closing(node.http_connection()) as connection:
        start = time.monotonic()
        cpu_start = measure.cpu_seconds(node.process_id())
        for number, path in paths.items():
            connection.request("GET", f"/api/v1/topics/{TOPIC}/{path}")
            answer = connection.getresponse().read()
            if b'"value":{"id": %d,' % number not in answer:
                raise ClientError(f"{path}: {answer[:500]!r}")

        cpu_seconds = measure.cpu_seconds(node.process_id()) - cpu_start
        return Cost((time.monotonic() - start) / len(paths), cpu_seconds / len(paths))


def median(costs: list[Cost]) -> Cost:
    return Cost(statistics.median(cost.seconds for cost in costs), statistics.median(cost.cpu_seconds for cost in costs))


def compare(partitions: int) -> Iterator[Verdict]:
    print(f"{KEYS:,} keys, partitions: {partitions}")
    dice = random.Random(1)
    lookups, reads = [], []
    with http_node.running(TOPIC, partitions) as node:
        paths = fill(node)
        first = cost(node, {0: "latest?key=customer-0"})
        for _ in range(ROUNDS):
            numbers = dice.sample(range(KEYS), LOOKUPS)
            lookups.append(cost(node, {number: f"latest?key=customer-{number}" for number in numbers}))
            reads.append(cost(node, {number: paths[number] for number in numbers}))

    lookup = median(lookups)
    read = median(reads)
    for title, found in (("first lookup", first), ("lookup", lookup), ("read by offset", read)):
        print(f"  {title:16}{found.seconds * 1000:10.3f} ms, {found.cpu_seconds * 1000:.3f} ms of the node's CPU")
    yield ratio_verdict("time to a read's", lookup.seconds / read.seconds, most=RATIO_MAX)
    yield ratio_verdict("CPU to a read's", lookup.cpu_seconds / read.cpu_seconds, most=RATIO_MAX)


def main() -> int:
    if sys.argv[1:] not in ([], ["--quick"]):
        sys.exit(__doc__)

    is_met = True
    for partitions in PARTITION_COUNTS:
        for verdict in compare(partitions):
            print(f"  {verdict.line()}")
            is_met &= verdict.met
    return 0 if is_met or IS_QUICK else 1


if __name__ == "__main__":
    sys.exit(main())
