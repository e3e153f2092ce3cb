"""The `pipelines` section: a filter on one JSON field, and revenue per country and minute beside Kafka Streams."""

import contextlib
import dataclasses
import os
import pathlib
import re
import tempfile
import time

from tests.bench import clients, http_node, measure, sides
from tests.bench.clients import TESTS, ClientError
from tests.bench.http_node import CURRENT, PAGE_CACHE
from tests.bench.report import Group, ratio_verdict, table, verdict
from tests.bench.windows import STREAMS, java

SOURCE = TESTS / "bench" / "Orders.java"
RECORDS, QUICK_RECORDS = 1_000_000, 100_000
SMALL, LARGE = 1, 10
POLL_SECONDS = 0.1
CPU, MEMORY = "cpu_seconds_per_million", "resident_mib"
METRICS = {"records_per_second": "records/s", CPU: "CPU s/M", MEMORY: "peak MiB"}
FILTER_CPU_MAX, TO_STREAMS_MAX, MEMORY_GROWTH_MAX = 1.0, 0.25, 1.25
FILTER, REVENUE = "filter", "revenue"
PIPELINES = {
    FILTER: {"steps": [{"filter": "value.order.total > 90"}]},
    REVENUE: {
        "time": "timestamp(value.order.placed_at)",
        "idle_after": "10s",
        "steps": [
            {"filter": "value.order.total > 0"},
            {"key": "value.order.customer.country"},
            {
                "aggregate": {
                    "name": "per-minute",
                    "window": {"type": "tumbling", "size": "1m", "grace": "10s"},
                    "emit": "final",
                    "fields": {"orders": "count()", "revenue": "sum(value.order.total)"},
                }
            },
            {"lookup": {"topic": "countries", "key": "key", "as": "country"}},
            {"map": {"country": "value.country.name", "minute": "window.start", "revenue": "value.revenue"}},
        ],
    },
}


@dataclasses.dataclass(frozen=True)
class Pipeline:
    name: str
    times: int
    section = "pipelines"

    def labels(self):
        return [self.name, f"{self.times}× records"]


CELLS = [Pipeline(name, times) for name in PIPELINES for times in (SMALL, LARGE)]
HEADLINE = Pipeline(REVENUE, LARGE)


def samples(options):
    base = QUICK_RECORDS if options.quick else RECORDS
    with tempfile.TemporaryDirectory(prefix="millstream-bench-orders-") as classes:
        orders = clients.compile_java(SOURCE, classes)
        # Kafka Streams takes minutes, so it runs once. With the larger input, its start counts least.
        yield HEADLINE, STREAMS, measure_streams(orders, base * LARGE)
        for times in (SMALL, LARGE):
            with http_node.running("unused", 1) as node:
                records = base * times
                _, results = map(int, java(orders, "write", node.bootstrap, records).split())
                java(orders, "close", node.bootstrap, records)
                # The first transaction creates the internal topics, which every later start then loads.
                measure_pipeline(node, orders, FILTER, "warm-up", records, results)
                for turn in range(options.rounds):
                    for name in PIPELINES:
                        yield Pipeline(name, times), CURRENT, measure_pipeline(node, orders, name, turn, records, results)
                    if times == HEADLINE.times:
                        yield HEADLINE, PAGE_CACHE, measure_pipeline(node, orders, HEADLINE.name, turn, records, results, PAGE_CACHE)


def measure_streams(orders, records):
    with tempfile.TemporaryDirectory(prefix="millstream-bench-streams-") as directory, contextlib.ExitStack() as stack:
        broker = sides.start(sides.KAFKA, pathlib.Path(directory) / "node")
        stack.callback(broker.kill)
        counts = java(orders, "write", broker.bootstrap, records).split()
        load = clients.run([*orders, "run", broker.bootstrap, records, *counts], broker.process_id())
        found = re.search(r"milliseconds=(\d+) VmHWM:\s+(\d+) kB", load.output)
        if not found:
            raise ClientError(f"Kafka Streams printed no result: {load.output[-600:]}")
        sample = {
            "records_per_second": records / int(found[1]) * 1000,
            CPU: (load.broker_cpu_seconds + load.client_cpu_seconds) / records * 1e6,
            MEMORY: int(found[2]) / 1024 + measure.resident_mebibytes(broker.process_id(), "VmHWM"),
            "other_cores": load.other_cores,
        }
        java(orders, "check-revenue", broker.bootstrap, records, "revenue-by-country")
    os.sync()
    return sample


def measure_pipeline(node, orders, kind, turn, records, results, side: sides.Side = CURRENT):
    def clocks():
        return time.monotonic(), measure.cpu_seconds(node.process_id()), measure.machine_busy_seconds()

    name = f"{kind}-{side.key}-{turn}"
    node.restart_as(side)
    os.sync()
    begun = clocks()
    node.api("PUT", f"pipelines/{name}", {"from": "orders", **PIPELINES[kind], "to": name})
    # The status counts committed records.
    deadline = time.monotonic() + clients.CLIENT_SECONDS_MAX
    while True:
        status = node.get(f"pipelines/{name}/status")
        first, last = status["steps"][0], status["steps"][-1]
        if first["received"] >= records and (status["lag"] == 0 if kind == FILTER else last["passed"] >= results):
            break
        if status["state"] not in ("starting", "running") or time.monotonic() > deadline:
            raise ClientError(f"{name}: {status}")
        time.sleep(POLL_SECONDS)
    seconds, cpu, busy = (after - before for before, after in zip(begun, clocks()))
    resident_mib = measure.resident_mebibytes(node.process_id(), "VmHWM")
    # Otherwise `idle_after` would close the window of the closing orders.
    node.api("DELETE", f"pipelines/{name}")
    java(orders, f"check-{kind}", node.bootstrap, records, name)
    node.api("DELETE", f"topics/{name}")
    return {
        "records_per_second": records / seconds,
        CPU: cpu / records * 1e6,
        MEMORY: resident_mib,
        "other_cores": max(0, busy - cpu) / seconds,
    }


def tables(results):
    shown = (CURRENT, PAGE_CACHE, STREAMS)
    rows = [[*cell.labels(), *(results.text(cell, side, metric) for side in shown for metric in METRICS)] for cell in CELLS]
    title = "Pipelines with exactly-once results (CPU s/M and peak MiB: all processes). A run fails unless all results are right"
    return ["", title, *table(2, [Group(side.title, list(METRICS.values())) for side in shown], rows)]


def verdicts(results):
    if not any((cell, CURRENT.key) in results.samples or results.failed(cell, CURRENT) for cell in CELLS):
        return
    yield verdict("filter pipeline", results.median(Pipeline(FILTER, LARGE), CURRENT, CPU), "at most", FILTER_CPU_MAX, " CPU s/M")
    to_streams = results.ratio(HEADLINE, CURRENT, CPU, STREAMS)
    yield ratio_verdict(f"revenue pipeline: CPU to {STREAMS.title}", to_streams, most=TO_STREAMS_MAX)
    for name in PIPELINES:
        small, large = (results.median(Pipeline(name, times), CURRENT, MEMORY) for times in (SMALL, LARGE))
        growth = large / small if small and large else None
        yield ratio_verdict(f"{name} pipeline: peak memory with {LARGE}× the records", growth, most=MEMORY_GROWTH_MAX)
