"""The `windows` section: a windowed count in a processor beside Kafka Streams."""

import contextlib
import dataclasses
import os
import pathlib
import re
import subprocess
import tempfile
import time

from tests.bench import clients, http_node, measure, sides
from tests.bench.clients import TESTS, ClientError
from tests.bench.http_node import CURRENT, PAGE_CACHE
from tests.bench.report import Group, ratio_verdict, table, verdict
from tests.bench.sides import Side
from tests.harness import server as harness

STREAMS = Side("streams", "Kafka Streams", kind="kafka")
TOPIC, PARTITIONS = "events", 2
RECORDS, QUICK_RECORDS = 5_000_000, 100_000
FEW_KEYS, MANY_KEYS = 10_000, 1_000_000
EMIT_INTERVAL_MS = 1000
POLL_SECONDS = 0.05
AT_LEAST_ONCE, EXACTLY_ONCE = "at_least_once", "exactly_once"
STREAMS_GUARANTEES = {AT_LEAST_ONCE: "at_least_once", EXACTLY_ONCE: "exactly_once_v2"}
COUNT_SOURCE = TESTS / "peers" / "bench" / "kafka-streams-count" / "src" / "main" / "java" / "Count.java"
METRICS = {
    "records_per_second": "records/s", "cpu_seconds_per_million": "CPU s/M", "resident_mib": "peak MiB", "results": "results",
}  # fmt: skip


@dataclasses.dataclass(frozen=True)
class Count:
    keys: int
    emit: str
    guarantee: str = AT_LEAST_ONCE
    section = "windows"

    def labels(self):
        return [f"{self.keys:,} keys", self.emit]


CELLS = [Count(keys, emit) for keys in (FEW_KEYS, MANY_KEYS) for emit in ("final", "interval", "update")]
# Kafka Streams' cache, like `interval`, emits some of the updates.
STREAMS_EMIT = "interval"
HEADLINE = Count(MANY_KEYS, STREAMS_EMIT)
# With many keys, against the Kafka Streams application without its broker.
APPLICATION_CPU, APPLICATION_RATIO_MAX = "application_cpu_seconds_per_million", 0.08
LIMITS = [
    (Count(FEW_KEYS, "final"), "cpu_seconds_per_million", 0.8),
    (Count(FEW_KEYS, "interval"), "cpu_seconds_per_million", 1.5),
    (Count(MANY_KEYS, "final"), "cpu_seconds_per_million", 2.5),
    (Count(MANY_KEYS, "final"), "resident_mib", 400),
]


def samples(options):
    return samples_of(CELLS, QUICK_RECORDS if options.quick else RECORDS, options.rounds)


def samples_of(cells, records, rounds):
    """Kafka Streams runs as the last of the cells that have its emit mode."""
    with tempfile.TemporaryDirectory(prefix="millstream-bench-count-") as classes:
        count = clients.compile_java(COUNT_SOURCE, classes)
        for keys in sorted({cell.keys for cell in cells}):
            chosen = [cell for cell in cells if cell.keys == keys]
            reference = [cell for cell in chosen if cell.emit == STREAMS_EMIT][-1]
            # Kafka Streams takes minutes, so it runs in each round only where a target is close. Its results are the reference.
            sample, expected = measure_streams(count, reference, records)
            yield reference, STREAMS, sample
            with http_node.running("unused", 1) as node:
                java(count, "gen", node.bootstrap, TOPIC, PARTITIONS, records, keys)
                if reference.guarantee == EXACTLY_ONCE:
                    # The first transaction creates the internal topics, which every later start then loads.
                    measure_processor(node, count, reference, "warm-up", records, expected)
                for turn in range(rounds):
                    if turn and reference == HEADLINE:
                        yield reference, STREAMS, measure_streams(count, reference, records)[0]
                    for cell in chosen:
                        yield cell, CURRENT, measure_processor(node, count, cell, turn, records, expected)
                    if reference == HEADLINE:
                        yield reference, PAGE_CACHE, measure_processor(node, count, reference, turn, records, expected, PAGE_CACHE)


def java(count, *arguments):
    command = [*count, *map(str, arguments)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=clients.CLIENT_SECONDS_MAX).stdout


def digest(count, bootstrap, topic):
    """The number of committed results, and a summary of the last ones in the closed windows."""
    results, *summary = map(int, java(count, "digest", bootstrap, topic).split())
    return results, summary


def measure_streams(count, cell, records):
    with tempfile.TemporaryDirectory(prefix="millstream-bench-streams-") as directory, contextlib.ExitStack() as stack:
        broker = sides.start(sides.KAFKA, pathlib.Path(directory) / "node")
        stack.callback(broker.kill)
        java(count, "gen", broker.bootstrap, TOPIC, PARTITIONS, records, cell.keys)
        command = [*count, "run", broker.bootstrap, TOPIC, records, STREAMS_GUARANTEES[cell.guarantee], 1]
        load = clients.run(command, broker.process_id())
        found = re.search(r"rate=(\d+) .* VmHWM: (\d+) kB", load.output)
        if not found:
            raise ClientError(f"Kafka Streams printed no result: {load.output[-600:]}")
        sample = {
            "records_per_second": int(found[1]),
            "cpu_seconds_per_million": (load.broker_cpu_seconds + load.client_cpu_seconds) / records * 1e6,
            APPLICATION_CPU: load.client_cpu_seconds / records * 1e6,
            "resident_mib": int(found[2]) / 1024 + measure.resident_mebibytes(broker.process_id(), "VmHWM"),
            "other_cores": load.other_cores,
        }
        sample["results"], summary = digest(count, broker.bootstrap, f"{TOPIC}-out")
    os.sync()
    return sample, summary


def measure_processor(node, count, cell, turn, records, expected, side: Side = CURRENT):
    def clocks():
        return time.monotonic(), measure.cpu_seconds(node.process_id()), measure.machine_busy_seconds()

    module = pathlib.Path(os.environ.get("PLUGINS_FOLDER", harness.ROOT / "target" / "plugins")) / "window-aggregates.wasm"
    name = f"{cell.emit}-{cell.guarantee.replace('_', '-')}-{side.key}-{turn}"
    specification = {
        "module": node.api("POST", "modules", module.read_bytes())["sha256"],
        "input": TOPIC, "from": "earliest", "output": name, "config": {"aggregate": "count"}, "emit": cell.emit,
        "window": {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0},
        **({"emit_interval_ms": EMIT_INTERVAL_MS} if cell.emit == "interval" else {}),
        **({"guarantee": cell.guarantee} if cell.guarantee == EXACTLY_ONCE else {}),
    }  # fmt: skip
    node.restart_as(side)
    os.sync()
    begun = clocks()
    node.api("PUT", f"processors/{name}", specification)
    # The status counts committed records.
    deadline = time.monotonic() + clients.CLIENT_SECONDS_MAX
    while True:
        status = node.get(f"processors/{name}/status")
        if sum(task["processed"] for task in status["tasks"]) == records:
            break
        if status["state"] != "running" or time.monotonic() > deadline:
            raise ClientError(f"{cell}: {status}")
        time.sleep(POLL_SECONDS)
    seconds, cpu, busy = (after - before for before, after in zip(begun, clocks()))
    resident_mib = measure.resident_mebibytes(node.process_id(), "VmHWM")
    results, summary = digest(count, node.bootstrap, name)
    if summary != expected:
        raise ClientError(f"{cell}: keys, sum and checksum are {summary}, but {expected} with Kafka Streams")
    for path in (f"processors/{name}", f"topics/{name}"):
        node.api("DELETE", path)
    return {
        "records_per_second": records / seconds,
        "cpu_seconds_per_million": cpu / records * 1e6,
        "resident_mib": resident_mib,
        "results": results,
        "other_cores": max(0, busy - cpu) / seconds,
    }


def tables(results):
    shown = (CURRENT, PAGE_CACHE, STREAMS)
    rows = [[*cell.labels(), *(results.text(cell, side, metric) for side in shown for metric in METRICS)] for cell in CELLS]
    title = "Windowed count (CPU s/M and peak MiB: all processes). A run fails unless its counts equal Kafka Streams'"
    return ["", title, *table(2, [Group(side.title, list(METRICS.values())) for side in shown], rows)]


def verdicts(results):
    for cell, metric, limit in LIMITS:
        if (cell, CURRENT.key) in results.samples:
            yield verdict(f"{', '.join(cell.labels())}, {METRICS[metric]}", results.median(cell, CURRENT, metric), "at most", limit, "")
    application = results.median(HEADLINE, STREAMS, APPLICATION_CPU)
    for cell in (Count(MANY_KEYS, "final"), HEADLINE):
        if (cell, CURRENT.key) in results.samples:
            ours = results.median(cell, CURRENT, "cpu_seconds_per_million")
            text = f"{', '.join(cell.labels())}: CPU to that of Kafka Streams without its broker"
            yield ratio_verdict(text, ours and application and ours / application, most=APPLICATION_RATIO_MAX)
