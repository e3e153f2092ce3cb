#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares the node's CPU time for one filter of JSON records as a built module, as a file and as the step `script`.

The step always writes its result as JSON, whereas a transform can forward a row. So the module runs in both ways.
"""

import json
import pathlib
import statistics
import subprocess
import tempfile
import time

from tests.bench import http_node, measure
from tests.harness import plugin_projects, script_modules
from tests.harness import server as harness

TOPIC = "orders"
RECORDS = 100_000
ROUNDS = 3
KEPT_PERCENTAGES = (10, 50)
# Frequent requests would add the same CPU time to each form, and so bring the ratios closer to 1.
POLL_SECONDS = 0.4

TRANSFORM = """import { config, transform } from "millstream";
let below, writes;
export default transform({
  name: "filter",
  parameters: { below: { required: true }, writes: {} },
  start() {
    below = Number(config.below);
    writes = Boolean(config.writes);
  },
  transform(row, output) {
    const order = row.json();
    if (order.amount >= below) return;
    if (writes) output.emit(row.key, JSON.stringify(order));
    else output.forward(row);
  },
});
"""


def produce(node):
    lines = []
    for index in range(RECORDS):
        order = {"id": index, "user": f"user-{index % 999}", "amount": index % 100 + 0.5, "at": 1700000000000 + index}
        value = json.dumps({**order, "page": "/some/page", "paid": True}, separators=(",", ":"))
        lines.append(f"key-{index % 50}|{value}\n")

    command = [harness.binary(), "topic", "produce", TOPIC, "--bootstrap", node.bootstrap, "-K", "|"]
    subprocess.run(command, input="".join(lines), text=True, check=True, capture_output=True)


def upload(node, path):
    return node.api("POST", "modules", path.read_bytes())["sha256"]


def build(folder):
    plugin_projects.succeed("init", folder, "--language", "javascript")
    (folder / "plugin.js").write_text(TRANSFORM)
    return plugin_projects.build("javascript", folder)


def forms(node, folder, built, percentage):
    """The settings of each processor. The ratios refer to the first."""
    code = f"({{ value }}) => value.amount < {percentage} ? value : undefined"
    step = upload(node, script_modules.module(folder, code, {"state": False}))
    file = upload(node, script_modules.interpreted(folder, {"file": "script.js"}, TRANSFORM))

    config = {"below": str(percentage)}
    return {
        "built module": {"module": built, "config": config},
        "file": {"module": file, "config": config},
        "step": {"module": step},
        "built module that writes JSON": {"module": built, "config": {**config, "writes": "yes"}},
    }


def cpu_seconds(node, name, settings, percentage):
    def processed():
        time.sleep(POLL_SECONDS)
        return sum(task["processed"] for task in node.get(f"processors/{name}/status")["tasks"])

    # A processor at the end of the topic keeps the module loaded, so that loading it is not measured.
    settings = {**settings, "input": TOPIC, "output": name}
    node.api("PUT", f"processors/{name}-idle", {**settings, "from": "latest"})
    harness.wait_for(lambda: node.get(f"processors/{name}-idle/status")["state"] == "running", "the processor runs")

    before = measure.cpu_seconds(node.process_id())
    node.api("PUT", f"processors/{name}", {**settings, "from": "earliest"})
    harness.wait_for(lambda: processed() == RECORDS, "all records are processed")
    seconds = measure.cpu_seconds(node.process_id()) - before

    kept = node.get(f"topics/{name}")["partitions"][0]["end"]
    assert kept == RECORDS * percentage // 100, f"{name} kept {kept} records"
    for processor in (name, f"{name}-idle"):
        node.api("DELETE", f"processors/{processor}")
    return seconds


def compare(node, processors, percentage):
    samples = {form: [] for form in processors}
    for turn in range(ROUNDS):
        for index, (form, settings) in enumerate(processors.items()):
            samples[form].append(cpu_seconds(node, f"filter-{percentage}-{turn}-{index}", settings, percentage))

    print(f"A filter that keeps {percentage}% of {RECORDS:,} records (median and range of {ROUNDS} rounds)")
    for form, seconds in samples.items():
        median = statistics.median(seconds)
        ratio = median / statistics.median(samples["built module"])
        print(f"  {form:30} {median:5.2f} CPU s ({min(seconds):.2f} to {max(seconds):.2f})  {ratio:.2f}x", flush=True)


def main():
    with tempfile.TemporaryDirectory(prefix="millstream-bench-") as temporary, http_node.running(TOPIC, 1) as node:
        folder = pathlib.Path(temporary)
        built = upload(node, build(folder / "project"))
        produce(node)

        for percentage in KEPT_PERCENTAGES:
            compare(node, forms(node, folder, built, percentage), percentage)


if __name__ == "__main__":
    main()
