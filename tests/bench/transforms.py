"""The `transforms` section: a filter that keeps a tenth of the records, in each plugin language."""

import contextlib
import dataclasses
import os
import pathlib
import subprocess
import tempfile
import time

from tests.bench import clients, http_node, measure
from tests.bench.clients import ClientError
from tests.bench.report import Group, ratio_verdict, table, verdict
from tests.bench.rest import BASELINE, CURRENT
from tests.harness import plugin_projects
from tests.harness import server as harness

TOPIC = "events"
RECORDS, QUICK_RECORDS = 5_000_000, 100_000
VALUE_BYTES = 100
KEPT_TEXT, KEEP_ONE_IN = "ERROR", 10
TYPED_RUST = "rust, typed"
RUST_CPU_SECONDS_PER_MILLION_MAX = 1.0
INTERPRETED, INTERPRETED_RATIO_MAX = ("javascript", "python"), 5
POLL_SECONDS = 0.05
IDLE_SECONDS, IDLE_CORES_MAX = 0.5, 0.1
METRICS = {
    "records_per_second": "records/s", "cpu_seconds_per_million": "CPU s/M", "resident_mib": "peak MiB", "traps": "traps",
}  # fmt: skip


@dataclasses.dataclass(frozen=True)
class Filter:
    language: str
    section = "transforms"

    def labels(self):
        return [self.language]


CELLS = [Filter(language) for language in (*plugin_projects.LANGUAGES, TYPED_RUST)]
RUST = Filter("rust")


def samples(options):
    records = QUICK_RECORDS if options.quick else RECORDS
    components = {cell: component(cell.language) for cell in CELLS}
    measured = [(CURRENT, None, CELLS), *([(BASELINE, options.baseline, [RUST])] if options.baseline else [])]
    with contextlib.ExitStack() as stack:
        runs = []
        for side, binary, cells in measured:
            node = stack.enter_context(http_node.running(TOPIC, 1, binary))
            produce(node, records)
            runs += [(cell, side, node, node.api("POST", "modules", components[cell])["sha256"]) for cell in cells]
        for turn in range(options.rounds):
            for index, (cell, side, node, digest) in enumerate(runs):
                yield cell, side, measure_filter(node, f"filter-{turn}-{index}", digest, records)


def component(language):
    """A new project is the filter. The repository's Rust examples are built already."""
    built = {"rust": "route-by-text.wasm", TYPED_RUST: "typed-filter.wasm"}
    if language in built:
        plugins = pathlib.Path(os.environ.get("PLUGINS_FOLDER", harness.ROOT / "target" / "plugins"))
        return (plugins / built[language]).read_bytes()
    with tempfile.TemporaryDirectory(prefix="millstream-bench-plugin-") as directory:
        plugin_projects.succeed("init", directory, "--language", language)
        return plugin_projects.build(language, pathlib.Path(directory)).read_bytes()


def produce(node, records):
    """The text is at the end of a value, so that the filter reads every byte."""
    with tempfile.TemporaryFile("w+") as lines:
        for index in range(records):
            level = KEPT_TEXT if index % KEEP_ONE_IN == 0 else "INFO"
            value = f"request {index} took {index % 997} ms ".ljust(VALUE_BYTES - len(level), ".") + level
            lines.write(f"key-{index % 10_000}:{value}\n")
        lines.seek(0)
        command = [harness.binary(), "topic", "produce", TOPIC, "--bootstrap", node.bootstrap, "-K", ":"]
        subprocess.run(command, stdin=lines, check=True, capture_output=True, timeout=clients.CLIENT_SECONDS_MAX)


def measure_filter(node, name, digest, records):
    def clocks():
        return time.monotonic(), measure.cpu_seconds(node.process_id()), measure.machine_busy_seconds()

    def is_idle():
        before = measure.cpu_seconds(node.process_id())
        time.sleep(IDLE_SECONDS)
        return measure.cpu_seconds(node.process_id()) - before < IDLE_CORES_MAX * IDLE_SECONDS

    node.restart_as(CURRENT)
    # A processor at the end of the topic keeps the module loaded, so that loading it is not measured.
    specification = {"module": digest, "input": TOPIC, "output": name, "config": {"text": KEPT_TEXT}}
    node.api("PUT", f"processors/{name}-idle", {**specification, "from": "latest"})
    harness.wait_for(lambda: node.get(f"processors/{name}-idle/status")["state"] == "running", "the processor runs")
    harness.wait_for(is_idle, "the module is loaded")
    os.sync()
    begun = clocks()
    node.api("PUT", f"processors/{name}", {**specification, "from": "earliest"})
    # The status counts committed records.
    deadline = time.monotonic() + clients.CLIENT_SECONDS_MAX
    while True:
        status = node.get(f"processors/{name}/status")
        if sum(task["processed"] for task in status["tasks"]) == records:
            break
        if status["state"] not in ("starting", "running") or time.monotonic() > deadline:
            raise ClientError(f"{name}: {status}")
        time.sleep(POLL_SECONDS)
    seconds, cpu, busy = (after - before for before, after in zip(begun, clocks()))
    resident_mib = measure.resident_mebibytes(node.process_id(), "VmHWM")
    kept = sum(partition["end"] for partition in node.get(f"topics/{name}")["partitions"])
    if kept != records // KEEP_ONE_IN:
        raise ClientError(f"{name} kept {kept} of {records} records")
    for path in (f"processors/{name}", f"processors/{name}-idle", f"topics/{name}"):
        node.api("DELETE", path)
    return {
        "records_per_second": records / seconds,
        "cpu_seconds_per_million": cpu / records * 1e6,
        "resident_mib": resident_mib,
        "traps": sum(task["traps"] for task in status["tasks"]),
        "other_cores": max(0, busy - cpu) / seconds,
    }


def tables(results):
    rows = [[*cell.labels(), *(results.text(cell, CURRENT, metric) for metric in METRICS)] for cell in CELLS]
    if (RUST, BASELINE.key) in results.samples:
        rows.append(["rust, baseline (the targets refer to this)", *(results.text(RUST, BASELINE, metric) for metric in METRICS)])
    title = f"A filter that keeps one in {KEEP_ONE_IN} records of {VALUE_BYTES} bytes (CPU and memory of the node)"
    return ["", title, *table(1, [Group(CURRENT.title, list(METRICS.values()))], rows)]


def verdicts(results):
    if (RUST, CURRENT.key) in results.samples:
        value = results.median(RUST, CURRENT, "cpu_seconds_per_million")
        yield verdict("filter in Rust", value, "at most", RUST_CPU_SECONDS_PER_MILLION_MAX, " CPU s/M")
        side = BASELINE if (RUST, BASELINE.key) in results.samples else CURRENT
        rust = results.median(RUST, side, "cpu_seconds_per_million")
        for language in INTERPRETED:
            cost = results.median(Filter(language), CURRENT, "cpu_seconds_per_million")
            yield ratio_verdict(f"filter in {language}: CPU to Rust's", cost and rust and cost / rust, most=INTERPRETED_RATIO_MAX)
