#!/usr/bin/env python3
"""Runs 24 misbehaving plugins, one at a time, beside a producer and a healthy processor. It needs an idle machine.

    sandbox.py [--seconds N] [--only NAME,...]

Each case deploys plugins/evil and triggers one fault again and again. It passes if:

- the node shows that the fault happened;
- the producer's 99th percentile stays within twice that of the quiet periods before and after the case;
- the healthy processor counts every record while the faulty one is still deployed;
- the node's memory returns to near its level before the first case once the faulty processor is deleted.
"""

import argparse
import concurrent.futures
import dataclasses
import pathlib
import re
import sys
import tempfile
import time

import processing
from processing import Problem, Unreachable, harness, status, wait_for_http, wait_processed

import deployments  # noqa: E402
import wire  # noqa: E402

RATIO_MAX = 2
# The allocator keeps some freed memory, and each case leaves the metadata of its topics.
GROWTH_MIB_MAX = 48
MEMORY_WAIT_SECONDS = 20
EVIDENCE_WAIT_SECONDS = 20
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
        self.producer = wire.Connection(server.port)
        self.deploy("healthy", {})
        self.produce(1)
        self.quiet = self.produce(seconds / 2)
        self.baseline_mib = self.memory_mib()

    def deploy(self, name, config):
        deployments.create_topic(self.api, f"{name}-in", {}, partitions=1)
        spec = {"module": self.module, "input": f"{name}-in", "from": "earliest", "output": f"{name}-out"}
        deployments.deploy(self.api, name, {**spec, "window": WINDOW, "emit": "update", "config": config})

    def produce(self, seconds):
        """Returns the latency of each request. With acks=1, it shows the node's delays and not the disk's."""
        batch, latencies, end = wire.batch(b"count", b"key"), [], time.monotonic() + seconds
        while (begun := time.monotonic()) < end:
            self.producer.produce("healthy-in", 0, batch, acks=1)
            latencies.append(time.monotonic() - begun)
            time.sleep(PRODUCE_PAUSE_SECONDS)
        return latencies

    def memory_mib(self):
        text = pathlib.Path(f"/proc/{self.server.process_id()}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+)", text).group(1)) // 1024

    def provoke(self, fault, is_over):
        """Triggers the fault until `is_over`. Returns the refused deployment's error, if any, and the peak memory."""
        refusal, peak = None, 0
        while not is_over():
            try:
                self.deploy(fault.name, fault.config)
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

    def run(self, fault):
        """Returns the figures and what went wrong."""
        if "start" not in fault.config:
            self.deploy(fault.name, fault.config)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            measured = pool.submit(self.produce, self.seconds)
            refusal, peak = self.provoke(fault, measured.done)
        healthy = wait_processed(self.api, "healthy", "healthy-in")["tasks"][0]
        evidence = refusal or self.evidence(fault)
        if not refusal:
            self.api.call("DELETE", f"/api/v1/processors/{fault.name}")
        before, self.quiet = self.quiet, self.produce(self.seconds / 2)
        deadline = time.monotonic() + MEMORY_WAIT_SECONDS
        while (after := self.memory_mib()) > self.baseline_mib + GROWTH_MIB_MAX and time.monotonic() < deadline:
            self.produce(0.2)

        busy, quiet = p99(measured.result()), p99(before + self.quiet)
        checks = {
            f"no sign of the fault in {evidence:.600}": re.search(fault.evidence, evidence),
            "the producer was delayed": busy <= RATIO_MAX * quiet,
            f"the healthy processor was disturbed: {healthy}": (healthy["state"], healthy["rejected"]) == ("running", 0),
            "the memory did not come back": after <= self.baseline_mib + GROWTH_MIB_MAX,
        }
        figures = (
            f"p99 {busy * 1000:6.2f} ms, {busy / quiet:5.2f} x quiet; "
            f"memory {self.baseline_mib} MiB, peak {peak}, after {after}"
        )
        return figures, [what for what, holds in checks.items() if not holds]


def p99(latencies):
    return sorted(latencies)[len(latencies) * 99 // 100]


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--seconds", type=float, default=4, help="how long each fault lasts")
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
                figures, wrong = soak.run(fault)
                print(f"{'FAILED' if wrong else 'ok':6} {fault.name:24} {figures}", *wrong, sep="; ", flush=True)
                passed += not wrong
        except (AssertionError, OSError, harness.ServerError, Problem, Unreachable) as error:
            print(f"FAILED {error}\n{server.log_tail()}")
        finally:
            server.kill()
    print(f"{passed} passed, {len(faults) - passed} failed")
    return 0 if faults and passed == len(faults) else 1


if __name__ == "__main__":
    sys.exit(main())
