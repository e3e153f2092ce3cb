#!/usr/bin/env python3
"""Runs the HTTP API and two processors against Apache Kafka, in a program that does not link the broker.

It needs `cargo build --package gateway --example standalone`. The second run has no local files, and must restore the state
from Kafka.
"""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/harness"))
import server as harness  # noqa: E402

PROGRAM = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/examples/standalone"
PORT = harness.claim_port()
WAIT_SECONDS = 120


def api(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{PORT}/api/v1/{path}", data, {"content-type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=WAIT_SECONDS) as response:
        return json.load(response)


def answers(path):
    with contextlib.suppress(OSError):
        return api("GET", path)
    return None


@contextlib.contextmanager
def gateway(kafka):
    with tempfile.TemporaryDirectory() as directory:
        process = subprocess.Popen([PROGRAM, kafka.bootstrap, directory, str(PORT)], stdin=subprocess.PIPE)
        try:
            harness.wait_for(lambda: answers("processors"), "the gateway answers", WAIT_SECONDS)
            yield
            process.communicate(timeout=WAIT_SECONDS)
            assert process.returncode == 0, process.returncode
        finally:
            process.kill()


def check_order(user, tier):
    def results():
        return [it["value"] for it in api("GET", "topics/enriched/records?from=earliest")["records"] if it["key"] == user]

    api("POST", "topics/orders/records", {"records": [{"value": {"user": user}}]})
    harness.wait_for(results, f"the order of {user} is joined", WAIT_SECONDS)
    assert results()[0] == [{"user": user}, tier], results()


def main():
    libraries = subprocess.check_output(["cargo", "tree", "--package=gateway", "--prefix=none", "--locked"], cwd=ROOT, text=True)
    assert {"processors", "broker"} & {line.split(" ")[0] for line in libraries.splitlines()} == {"processors"}
    with tempfile.TemporaryDirectory() as directory:
        kafka = harness.Kafka(directory)
        try:
            kafka.start()
            with gateway(kafka):
                for name in ("orders", "users"):
                    api("POST", "topics", {"name": name, "partitions": 3})
                api("POST", "topics/users/records", {"records": [{"key": "ada", "value": "gold"}, {"key": "bob", "value": "basic"}]})
                api("PUT", "processors/by-user", {"input": "orders", "from": "earliest", "output": "by-user", "rekey": {"field": "user"}})
                join = {"type": "stream-table", "kind": "left", "with": "users"}
                api("PUT", "processors/enrich", {"input": "by-user", "from": "earliest", "output": "enriched", "join": join})
                check_order("ada", "gold")
                harness.wait_for(lambda: api("GET", "processors/enrich/status")["records"]["used"] >= 3, "a commit", WAIT_SECONDS)
                # Only the changelog has the table now.
                api("DELETE", "topics/users/records", {"partitions": [{"partition": index} for index in range(3)]})
            with gateway(kafka):
                check_order("bob", "basic")
        finally:
            kafka.kill()
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
