"""The `idle` section: the CPU time of a node whose 50 pipelines get no records, beside that of release 0.3.0."""

import argparse
import dataclasses
import time
from collections.abc import Iterator

from tests.bench import http_node, measure
from tests.bench.report import Group, Results, Verdict, ratio_text, ratio_verdict, table
from tests.bench.sides import Side
from tests.harness import server as harness

CURRENT, RELEASED = http_node.CURRENT, Side("released", "Release 0.3.0")
PIPELINES = 50
STEPS = [{"key": "value.user"}, {"aggregate": {"window": {"type": "tumbling", "size": "5m"}, "fields": {"n": "count()"}}}]
# By then the last commits and checkpoints are written, and the first scan for corruption is over.
SETTLE_SECONDS = 60
SAMPLE_SECONDS, QUICK_SAMPLE_SECONDS = 60, 10
CPU = "cpu_milliseconds_per_second"
TO_RELEASED_MAX = 0.25


@dataclasses.dataclass(frozen=True)
class Idle:
    partitions: int
    section = "idle"

    def labels(self) -> list[str]:
        return [f"{PIPELINES} pipelines, partitions of each input: {self.partitions}"]


CELLS = [Idle(1), Idle(6)]


def samples(options: argparse.Namespace) -> Iterator[tuple[Idle, Side, dict[str, float]]]:
    binaries = {CURRENT: harness.binary()} | ({RELEASED: options.released} if options.released else {})
    seconds = QUICK_SAMPLE_SECONDS if options.quick else SAMPLE_SECONDS

    for cell in CELLS:
        for side, binary in binaries.items():
            with http_node.running("unused", 1, binary) as node:
                deploy(node, cell.partitions)
                time.sleep(SETTLE_SECONDS)
                for _ in range(options.rounds):
                    yield cell, side, sample(node, seconds)


def deploy(node: http_node.HttpNode, partitions: int) -> None:
    """Each pipeline is left with an open window."""
    records = [{"value": {"user": f"user-{partition}"}, "partition": partition} for partition in range(partitions)]
    for number in range(PIPELINES):
        node.api("POST", "topics", {"name": f"in-{number}", "partitions": partitions})
        node.api("POST", f"topics/in-{number}/records", {"records": records})
        node.api("PUT", f"pipelines/count-{number}", {"from": f"in-{number}", "start": "earliest", "steps": STEPS, "to": f"out-{number}"})

    def has_counted(number: int) -> bool:
        return bool(node.get(f"pipelines/count-{number}/status")["steps"][1]["received"] == partitions)

    harness.wait_for(lambda: all(map(has_counted, range(PIPELINES))), "all pipelines have counted their records")


def sample(node: http_node.HttpNode, seconds: int) -> dict[str, float]:
    before = measure.cpu_seconds(node.process_id())
    time.sleep(seconds)
    return {CPU: (measure.cpu_seconds(node.process_id()) - before) / seconds * 1000}


def tables(results: Results) -> list[str]:
    rows = []
    for cell in CELLS:
        figures = [results.text(cell, side, CPU) for side in (CURRENT, RELEASED)]
        rows.append([*cell.labels(), *figures, ratio_text(results.ratio(cell, CURRENT, CPU, RELEASED))])

    groups = [Group(CURRENT.title, ["CPU ms/s"]), Group(RELEASED.title, ["CPU ms/s"]), Group("to the release's", ["CPU"])]
    return ["", "A node with idle pipelines", *table(1, groups, rows)]


def verdicts(results: Results) -> Iterator[Verdict]:
    for cell in CELLS:
        if (cell, RELEASED.key) in results.samples:
            ratio = results.ratio(cell, CURRENT, CPU, RELEASED)
            yield ratio_verdict(f"idle, {cell.labels()[0]}: CPU to {RELEASED.title}", ratio, most=TO_RELEASED_MAX)
