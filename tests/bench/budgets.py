#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Fails if a produce request, a windowed count or a pipeline takes more instructions than its budget. Needs valgrind.

The budgets are for the binary of `.ci/build` on x86-64. Only the functions in COUNTED and their callees count, and the client waits
for each result. The counts therefore depend neither on timers nor on the speed of the machine.
"""

import contextlib
import itertools
import platform
import subprocess
import sys
import tempfile

from tests.bench import cost, pipeline_budgets
from tests.harness import server as harness
from tests.harness import wire

# Instructions per produce request, and otherwise per record. A change that lowers a count lowers its budget too.
BUDGETS = {
    "produce, 1 record": 33_000,
    "produce, 150 records": 57_000,
    "windowed count": 9_500,
    "pipeline, reshape": 24_000,
    "pipeline, aggregate": 17_500,
    "pipeline, best rows": 39_500,
    "pipeline, join": 23_500,
}
# Far fewer instructions mean that the budget is outdated, or that a function in COUNTED has another name.
SHARE_MIN = 0.75
COUNTED = (
    "network::connection::Connection<N>::run::{{closure}}",
    "streams::task::Task::on_inputs",
    "streams::task::stage::running::*::on_stage_rows",
    "streams::task::Task::on_idle",
    "streams::task::Task::resume",
)
ROUNDS, REQUESTS = 3, 100
# Under valgrind, a larger call would come close to the plugin's time limit.
KEYS, WINDOWS, WINDOW_MS = 200, 3, 60_000


def least(node, work):
    """The first round warms up, and a heartbeat can fall into any."""
    return min(cost.instructions(node, work)["million instructions"] for _ in range(ROUNDS)) * 1e6


def produce(node, connection, records):
    batch = wire.batch_of([(None, bytes(100))] * records)
    return least(node, lambda: [connection.produce("plain", 0, batch) for _ in range(REQUESTS)]) / REQUESTS


def count(node, connection):
    """Each batch opens a window for all keys, and closes the one before. The figure includes its produce request."""

    def work():
        for window in itertools.islice(windows, WINDOWS):
            connection.produce("events", 0, wire.batch_of(records, timestamp=first_ms + window * WINDOW_MS))
            harness.wait_for(lambda: node.get("topics/counts")["partitions"][0]["end"] == window * KEYS, "the window closes", 120)

    records, windows, first_ms = [(b"key-%d" % it, b"1") for it in range(KEYS)], itertools.count(), 1_700_000_040_000
    return least(node, work) / WINDOWS / KEYS


def pipeline(node: cost.Node, connection: wire.Connection, case: pipeline_budgets.Case) -> float:
    with pipeline_budgets.running(node, connection, case) as work:
        return float(least(node, work)) / pipeline_budgets.RECORDS


def prepare(node):
    harness.wait_for(lambda: "Kafka clients: " in node.log_file.read_text(), "the node is ready", 120)
    for topic in ("plain", "events", "counts"):
        node.api("POST", "topics", {"name": topic, "partitions": 1, "configs": {"retention.ms": "-1"}})
    processor = {
        "module": node.api("POST", "modules", cost.MODULE.read_bytes())["sha256"], "config": {"aggregate": "count"},
        "input": "events", "from": "earliest", "output": "counts", "commit_interval_ms": 0,
        "window": {"type": "tumbling", "size_ms": WINDOW_MS, "grace_ms": 0}, "emit": "final",
    }  # fmt: skip
    node.api("PUT", "processors/count", processor)
    harness.wait_for(lambda: [it["state"] for it in node.get("processors/count/status")["tasks"]] == ["running"], "the task runs", 120)


def measured():
    cost.hide_auxiliary_vector()
    with tempfile.TemporaryDirectory(prefix="millstream-bench-budgets-") as directory, contextlib.ExitStack() as stack:
        node = cost.Node(directory, harness.binary())
        node.prefix = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={directory}/callgrind", "--instr-atstart=no", "--fair-sched=yes"]
        node.prefix += [f"--toggle-collect={it}" for it in COUNTED]
        # Whether a sync ends before its request begins to wait would change the count.
        node.settings = {"millstream.acks.durability": "replicated", "broker.session.timeout.ms": 600_000}
        stack.callback(node.kill)
        prepare(node.start())
        subprocess.run(["callgrind_control", "--instr=on", str(node.process_id())], check=True, capture_output=True)
        connection = stack.enter_context(contextlib.closing(wire.Connection(node.port)))
        pipeline_budgets.prepare(node, connection)
        of_requests = [produce(node, connection, 1), produce(node, connection, 150), count(node, connection)]
        return of_requests + [pipeline(node, connection, case) for case in pipeline_budgets.CASES]


def main():
    if platform.machine() != "x86_64" or not harness.binary().match("ci/release/millstream"):
        print("skipped: the budgets are for the binary of .ci/build on x86-64")
        return 0
    failed = 0
    for (name, budget), found in zip(BUDGETS.items(), measured(), strict=True):
        is_within = SHARE_MIN * budget <= found <= budget
        failed += not is_within
        print(f"{'ok' if is_within else 'FAILED'} {name}: {found:,.0f} instructions, expected {SHARE_MIN * budget:,.0f} to {budget:,}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
