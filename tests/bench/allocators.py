#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares the CPU time and memory of builds that differ in their allocator.

Each candidate is NAME=BINARY, or NAME=BINARY:LIBRARY to preload an allocator into a build that uses the system's.
"""

import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from tests.bench import measure
from tests.feed import deployments
from tests.harness import server as harness
from tests.harness.api_client import ApiClient

TESTS = pathlib.Path(__file__).resolve().parent.parent
KEYS = 10_000
HTTP_REQUESTS = 50
KAFKA_RECORDS = 1_000_000


def kafka_produce(server, _api, _module):
    arguments = [server.bootstrap, "plain", "none", "100", "16384", str(KAFKA_RECORDS)]
    subprocess.run([sys.executable, TESTS / "bench" / "json_producer.py", *arguments], check=True, capture_output=True)


def http_produce(_server, api, _module):
    body = json.dumps({"records": [{"key": f"key-{key}", "value": {"n": key, "text": "x" * 70}} for key in range(KEYS)]})
    for _ in range(HTTP_REQUESTS):
        api.call("POST", "/api/v1/topics/keyed/records", body)


def windows(_server, api, module):
    def is_done():
        time.sleep(0.1)
        return sum(task["processed"] for task in api.get("/api/v1/processors/count/status")["tasks"]) == KEYS * HTTP_REQUESTS

    window = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
    wanted = {"module": module, "input": "keyed", "from": "earliest", "output": "counts", "window": window, "emit": "update"}
    deployments.deploy(api, "count", {**wanted, "config": {"aggregate": "count"}})
    harness.wait_for(is_done, "the processor has read its input", seconds=300)


def run(candidate):
    os.environ["MILLSTREAM"], _, library = candidate.partition(":")
    with tempfile.TemporaryDirectory(prefix="millstream-allocators-") as directory:
        server = harness.Millstream(directory, wrapper=["env", f"LD_PRELOAD={library}"]).start()
        try:
            api, process = ApiClient(server.http), server.process.pid
            for topic in ("plain", "keyed"):
                deployments.create_topic(api, topic, {}, partitions=2)
            figures = {"idle MiB": measure.resident_mebibytes(process)}
            module = deployments.upload(api, deployments.MODULE.with_name("window-aggregates.wasm"))
            for workload in (kafka_produce, http_produce, windows):
                before = measure.cpu_seconds(process)
                workload(server, api, module)
                figures[f"{workload.__name__} CPU s"] = measure.cpu_seconds(process) - before
            return {**figures, "final MiB": measure.resident_mebibytes(process)}
        finally:
            server.kill()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("candidates", nargs="+")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    candidates = dict(candidate.split("=", 1) for candidate in options.candidates)
    rounds = [{name: run(candidate) for name, candidate in candidates.items()} for _ in range(options.rounds)]
    for name in candidates:
        medians = (f"{figure} {statistics.median(each[name][figure] for each in rounds):.3g}" for figure in rounds[0][name])
        print(f"{name}: {', '.join(medians)}")


if __name__ == "__main__":
    main()
