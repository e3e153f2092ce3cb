#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that ordinary Go works in a plugin: clocks, zones, random numbers, printing, panics and accumulators."""

import collections
import json
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

from tests.acceptance.compiled_guests import SECRET, check_ordinary_code, check_simulated_clock, check_steps, deployed
from tests.acceptance.poison import records
from tests.acceptance.processing import ROOT, Report, wait_for_http, wait_processed, wait_until
from tests.feed import deployments
from tests.harness import plugin_projects
from tests.harness import server as harness

SOURCES = pathlib.Path(__file__).resolve().with_suffix("")
# Release 0.3.0, whose SDK does not tell the adapter when it can call the host.
OLD_RELEASE = "dc525fe"
# Each allocates 256 KiB.
STORE_READS = 200


def build(project, name):
    shutil.copyfile(SOURCES / name / "main.go", project / "main.go")
    return plugin_projects.build("go", project)


def step(value, result):
    return {"send": [{"key": "k", "value": value}], "expect": [{"value": result}]}


def check_commands(report, directory, component):
    with deployed(directory / "node", component, report) as guest:
        check_ordinary_code(guest, component)
        guest.expect("zone", "2024-07-03 11:46:40 +0200 CEST")
        guest.expect("ticker", "rejected: ", "can set a timer")
        guest.expect_log("background-ticker", "info starting\n", "error a goroutine is still waiting", "can set a timer")
        for command in ("panic", "goroutine-panic"):
            guest.expect(command, "rejected: ", "panic: out of cheese", "main.explode", "main.go:")

    check_simulated_clock(report, component)
    check_collector(report, "garbage is collected while the host allocates", component)


def check_collector(report, name, component):
    """Nearly all memory is allocated in cabi_realloc, so the collector runs there. A trap would reset its count."""
    steps = [step("put", "done"), *[step("get", "done")] * STORE_READS, step("has-collected", "collected: true")]
    check_steps(report, name, component, {"config": {"token": SECRET}}, steps)


def check_accumulators(report, component):
    deployment = {"window": {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}, "emit": "update"}
    steps = [
        step("10", {"Mean": 10, "Cells": 1, "Limit": None}),
        step("20", {"Mean": 15, "Cells": 2, "Limit": None}),
        {"send": [{"key": "k", "value": "-1"}], "rejected": ["cannot store accumulator.callback"]},
        step("60", {"Mean": 30, "Cells": 3, "Limit": None}),
    ]
    check_steps(report, "an accumulator comes back as it was", component, deployment, steps)


def check_windows_across_kills(report, directory, component):
    chance = random.Random(1)
    rows = [{"key": f"k{n % 5}", "value": chance.randrange(40), "timestamp": 5 * n} for n in range(600)]
    panes = collections.defaultdict(collections.Counter)
    for row in rows:
        panes[row["key"], row["timestamp"] // 1000 * 1000][row["value"]] += 1
    rows.append({"key": "end", "value": 0, "timestamp": 9000})

    node = harness.Millstream(directory / "killed").start()
    try:
        api = wait_for_http(node)
        deployments.create_topic(api, "numbers", {"retention.ms": -1}, partitions=1)
        window = {"type": "tumbling", "size_ms": 1000, "grace_ms": 0}
        settings = {"input": "numbers", "from": "earliest", "output": "tallies", "window": window, "emit": "final"}
        deployments.deploy(api, "numbers", settings | {"module": deployments.upload(api, component)})

        # Each kill leaves a window open.
        for start in range(0, len(rows), 150):
            if start:
                node.kill()
                api = wait_for_http(node.start())
            wait_processed(api, "numbers", "numbers")
            api.call("POST", "/api/v1/topics/numbers/records", {"records": rows[start : start + 150]})
            wait_processed(api, "numbers", "numbers")

        wait_until(lambda: sum(api.ends("tallies")) >= len(panes), "all windows have closed")
        results = records(api, "tallies")
    finally:
        node.kill()

    found = {(key, int(headers["window.start"])): json.loads(value) for key, value, headers in results}
    expected = {
        pane: {"Distinct": len(counts), "Squares": sum(count * count for count in counts.values())} for pane, counts in panes.items()
    }
    is_exact = found == expected and len(results) == len(expected)
    report.case("windows across kill -9", [] if is_exact else [f"expected {expected}, got {results}"], len(expected))


def check_old_sdk(report, project):
    sdk = project / "sdk"
    shutil.rmtree(sdk)
    sdk.mkdir()
    archive = subprocess.check_output(["git", "archive", f"{OLD_RELEASE}:plugins/sdk/go"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", sdk], input=archive, check=True)

    (project / "main.go").write_text((SOURCES / "commands" / "main.go").read_text().replace(", Secret: true", ""))
    check_collector(report, "the old SDK still runs", plugin_projects.build("go", project))


def main():
    report = Report()
    with tempfile.TemporaryDirectory(prefix="millstream-ordinary-go-") as temporary:
        directory = pathlib.Path(temporary)
        project = directory / "project"
        plugin_projects.succeed("init", project, "--language", "go")

        check_commands(report, directory, build(project, "commands"))
        check_accumulators(report, build(project, "averages"))
        check_windows_across_kills(report, directory, build(project, "tallies"))
        check_old_sdk(report, project)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
