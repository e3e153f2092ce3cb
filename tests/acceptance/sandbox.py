#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Runs misbehaving plugins, built and as scripts, one at a time, beside a producer and a healthy processor. It needs an idle machine.

    sandbox.py [--seconds N] [--rounds N] [--only NAME,...]

Each round of a case deploys plugins/evil, triggers one fault again and again, and deletes the processor. The case passes if:

- the node shows that the fault happened;
- the healthy processor counts every record while the faulty one is still deployed;
- the node's memory returns to near its level before the first case once the faulty processor is deleted;
- in the median round, the producer's 99th percentile is within twice that of the quiet periods before and after it. On a
  virtual machine, the quiet percentile itself changes several times over within seconds.
"""

import argparse
import concurrent.futures
import dataclasses
import multiprocessing
import pathlib
import re
import statistics
import sys
import tempfile
import time

from tests.acceptance import processing
from tests.acceptance.processing import status, wait_for_http, wait_processed
from tests.feed import deployments
from tests.harness import server as harness
from tests.harness import wire
from tests.harness.api_client import Problem, Unreachable

RATIO_MAX = 2
# The allocator keeps some freed memory.
GROWTH_MIB_MAX = 48
MEMORY_WAIT_SECONDS = 20
# The status moves after a step, which may have 64 traps. A script takes half a second to run out of memory.
EVIDENCE_WAIT_SECONDS = 60
PRODUCE_PAUSE_SECONDS = 0.001
TRIGGER_PAUSE_SECONDS = 0.1
WINDOW = {"type": "tumbling", "size_ms": deployments.DAY, "grace_ms": 0}


@dataclasses.dataclass
class Fault:
    name: str
    # The value of the rows, or the module's setting, that triggers the fault.
    value: str = "count"
    config: dict = dataclasses.field(default_factory=dict)
    # A pattern for the task's status and the log. The default fits faults that the host absorbs without a trace.
    evidence: str = r"'processed': [1-9]"
    is_script: bool = False


FAULTS = [
    Fault("panic", "trap now", evidence="asked to: now"),
    Fault("endless-loop", "loop", evidence="CPU time"),
    Fault("loop-of-host-calls", "calls", evidence="CPU time"),
    Fault("loop-at-start", config={"start": "loop"}, evidence="CPU time"),
    Fault("slow-calls", "spin 50000000"),
    Fault("endless-recursion", "stack", evidence="stack"),
    Fault("endless-allocation", "memory", evidence="bytes of memory"),
    Fault("memory-leak", "hoard 8"),
    Fault("log-flood", "flood", evidence=r"'left_out': [1-9]"),
    Fault("huge-log-message", "shout", evidence="x{4096}"),
    Fault("huge-log-fields", "fields", evidence=r"'left_out': [1-9]"),
    Fault("metric-flood", "series"),
    Fault("huge-metric-names", "names"),
    Fault("huge-rejection-reason", "reason", evidence="x{500}"),
    Fault("huge-accumulator", "state", evidence=r"'rejected': [1-9]"),
    Fault("huge-results", config={"fire": "large"}, evidence=r"'rejected': [1-9]"),
    Fault("result-flood", config={"fire": "rows"}, evidence=r"'rejected': [1-9]"),
]
# A script cannot break the binary interface, and the JavaScript SDK has no way to ask for a retry or a stop.
FAULTS += [dataclasses.replace(fault, name=f"script-{fault.name}", is_script=True) for fault in FAULTS]
FAULTS += [
    Fault("span-outside-the-arena", config={"fire": "spans"}, evidence="outside the arena"),
    Fault("uneven-columns", config={"fire": "uneven"}, evidence=r"'rejected': [1-9]"),
    Fault("rejection-of-no-row", "reject-none", evidence=r"'rejected': [1-9]"),
    Fault("missing-accumulators", "short", evidence=r"'rejected': [1-9]"),
    Fault("result-outside-fire", "emit", evidence=r"'rejected': [1-9]"),
    Fault("endless-retry", "retry", evidence="not now"),
    Fault("fatal-error", "fatal", evidence="never"),
]


class Soak:
    def __init__(self, server, seconds):
        self.server, self.seconds = server, seconds
        self.api = wait_for_http(server)
        self.module = deployments.upload(self.api, processing.PLUGINS / "evil.wasm")
        source = (processing.ROOT / "plugins/evil/evil.js").read_bytes()
        self.script = self.api.call("POST", "/api/v1/modules", source, content_type="text/javascript")[1]["sha256"]
        # A thread would measure its waits for this interpreter's lock.
        self.producer = concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))
        self.deploy("healthy", {})
        self.produce(1).result()
        self.quiet = self.produce(seconds / 2).result()
        self.baseline_mib = self.memory_mib()

    def deploy(self, name, config, is_script=False):
        deployments.create_topic(self.api, f"{name}-in", {}, partitions=1)
        spec = {"module": self.script if is_script else self.module, "input": f"{name}-in", "from": "earliest", "output": f"{name}-out"}
        deployments.deploy(self.api, name, {**spec, "window": WINDOW, "emit": "update", "config": config})

    def produce(self, seconds):
        return self.producer.submit(latencies, self.server.port, seconds)

    def memory_mib(self):
        text = pathlib.Path(f"/proc/{self.server.process_id()}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+)", text).group(1)) // 1024

    def provoke(self, fault, is_over):
        """Triggers the fault until `is_over`. Returns the refused deployment's error, if any, and the peak memory."""
        refusal, peak = None, 0
        while not is_over():
            try:
                if "start" in fault.config:
                    self.deploy(fault.name, fault.config, fault.is_script)
                rows = [{"key": "key", "value": fault.value}]
                self.api.call("POST", f"/api/v1/topics/{fault.name}-in/records?value_format=text", {"records": rows})
            except Problem as problem:
                refusal = str(problem)
            peak = max(peak, self.memory_mib())
            time.sleep(TRIGGER_PAUSE_SECONDS)
        return refusal, peak

    def evidence(self, fault):
        """Returns the status and the log. The status shows a fault only once the task has committed."""
        deadline = time.monotonic() + EVIDENCE_WAIT_SECONDS
        while True:
            found = str((status(self.api, fault.name), self.api.get(f"/api/v1/processors/{fault.name}/logs")))
            if re.search(fault.evidence, found) or time.monotonic() > deadline:
                return found
            time.sleep(TRIGGER_PAUSE_SECONDS)

    def run(self, fault, rounds):
        """Returns the figures and what went wrong."""
        busy, ratios, peaks, afters, wrongs = zip(*(self.round(fault) for _ in range(rounds)))
        ratio = statistics.median(ratios)
        figures = (
            f"p99 {statistics.median(busy) * 1000:5.2f} ms, {ratio:4.2f} x quiet ({min(ratios):.2f} to {max(ratios):.2f}); "
            f"memory {self.baseline_mib} MiB, peak {max(peaks)}, after {afters[-1]}"
        )
        return figures, sorted(set().union(*wrongs)) + (["the producer was delayed"] if ratio > RATIO_MAX else [])

    def round(self, fault):
        """Returns the 99th percentile, its ratio, the peak and final memory, and what went wrong."""
        if "start" not in fault.config:
            self.deploy(fault.name, fault.config, fault.is_script)
        measured = self.produce(self.seconds)
        refusal, peak = self.provoke(fault, measured.done)
        healthy = wait_processed(self.api, "healthy", "healthy-in")["tasks"][0]
        evidence = refusal or self.evidence(fault)
        if not refusal:
            self.api.call("DELETE", f"/api/v1/processors/{fault.name}")
        for suffix in ("in",) if refusal else ("in", "out", "dead-letter"):
            self.api.call("DELETE", f"/api/v1/topics/{fault.name}-{suffix}")
        before, self.quiet = self.quiet, self.produce(self.seconds / 2).result()
        deadline = time.monotonic() + MEMORY_WAIT_SECONDS
        while (after := self.memory_mib()) > self.baseline_mib + GROWTH_MIB_MAX and time.monotonic() < deadline:
            self.produce(0.2).result()

        checks = {
            f"no sign of the fault in {evidence:.600}": re.search(fault.evidence, evidence),
            f"the healthy processor was disturbed: {healthy}": (healthy["state"], healthy["rejected"]) == ("running", 0),
            "the memory did not come back": after <= self.baseline_mib + GROWTH_MIB_MAX,
        }
        busy, wrong = p99(measured.result()), [what for what, holds in checks.items() if not holds]
        return busy, busy / p99(before + self.quiet), peak, after, wrong


def latencies(port, seconds):
    """Returns the latency of each produce request. With acks=1, it shows the node's delays and not the disk's."""
    connection, batch = wire.Connection(port), wire.batch(b"count", b"key")
    found, end = [], time.monotonic() + seconds
    while (begun := time.monotonic()) < end:
        connection.produce("healthy-in", 0, batch, acks=1)
        found.append(time.monotonic() - begun)
        time.sleep(PRODUCE_PAUSE_SECONDS)
    connection.close()
    return found


def p99(seconds):
    return sorted(seconds)[len(seconds) * 99 // 100]


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--seconds", type=float, default=2, help="how long the fault lasts in a round")
    parser.add_argument("--rounds", type=int, default=5, help="the rounds of each case")
    parser.add_argument("--only", default="", help="the names of the cases to run")
    options = parser.parse_args()
    faults = [it for it in FAULTS if not options.only or it.name in options.only.split(",")]
    processing.plugin("evil")
    passed = 0
    with tempfile.TemporaryDirectory(prefix="millstream-sandbox-") as directory:
        server = harness.make("millstream", directory)
        try:
            soak = Soak(server.start(), options.seconds)
            for fault in faults:
                figures, wrong = soak.run(fault, options.rounds)
                print(f"{'FAILED' if wrong else 'ok':6} {fault.name:30} {figures}", *wrong, sep="; ", flush=True)
                passed += not wrong
        except (AssertionError, OSError, harness.ServerError, Problem, Unreachable) as error:
            print(f"FAILED {error}\n{server.log_tail()}")
        finally:
            server.kill()
    print(f"{passed} passed, {len(faults) - passed} failed")
    return 0 if faults and passed == len(faults) else 1


if __name__ == "__main__":
    sys.exit(main())
