#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Sends one bad row among 512. Expects 511 results and one dead letter with the right reason.

    poison.py [--seed N] [--keep]

Rows and results use HTTP, and all runs share one node. A row's value makes plugins/evil panic, loop forever, exhaust its
memory or reject the row. Two more runs send invalid JSON and a non-numeric field to plugins/examples/delay-statistics.
"""

import argparse
import base64
import json
import random
import shutil
import subprocess
import sys
import tempfile

from tests.acceptance import processing
from tests.acceptance.processing import Report, wait_for_http, wait_processed, wait_until
from tests.feed import deployments
from tests.harness import server as harness
from tests.harness.api_client import Problem

ROWS = 512
TIME = 1_000_000_000_000
DAY = deployments.DAY


class Poison:
    """The values that a run sends, and the text expected in the dead letter's reason."""

    def __init__(self, name, plugin, good, bad, reason, count):
        self.name, self.plugin, self.good, self.bad, self.reason = name, plugin, good, bad, reason
        # Extracts the row count from a result.
        self.count = count


def evil_count(value):
    return int.from_bytes(value, "little")


def statistics_count(value):
    return json.loads(value)["count"]


RUNS = [
    Poison("trap", "evil", "count", "trap no luck", "no luck", evil_count),
    Poison("loop", "evil", "count", "loop", "time", evil_count),
    Poison("memory", "evil", "count", "memory", "memory", evil_count),
    Poison("bad-row", "evil", "count", "reject", "asked to reject", evil_count),
    Poison("no-json", "delay-statistics", '{"delay":1}', "{delay", "JSON", statistics_count),
    Poison("no-number", "delay-statistics", '{"delay":1}', '{"delay":"much"}', "number", statistics_count),
]


def records(api, topic):
    """Returns all records of the topic as (key, value bytes, headers)."""
    found, cursor, total = [], "from=earliest", sum(api.ends(topic))
    while len(found) < total:
        response = api.get(f"/api/v1/topics/{topic}/records?value_format=base64&limit=10000&{cursor}")
        cursor = f"cursor={response['next']}"
        if not response["records"]:
            raise AssertionError(f"{topic}: {len(found)} of {total} records can be read")
        for record in response["records"]:
            headers = {header["name"]: header["value"] for header in record["headers"]}
            found.append((record["key"], base64.b64decode(record["value"]), headers))
    return found


def run(api, poison, offset):
    topic, name = f"poison-{poison.name}", f"eats-{poison.name}"
    deployments.create_topic(api, topic, {"retention.ms": -1}, partitions=1)
    spec = {
        "module": deployments.upload(api, processing.plugin(poison.plugin)),
        "input": topic,
        "from": "earliest",
        "output": f"{name}-out",
        "window": {"type": "tumbling", "size_ms": DAY, "grace_ms": 0},
        "emit": "update",
        "config": {},
    }
    deployments.deploy(api, name, spec)
    rows = [
        {"key": "k", "value": poison.bad if number == offset else poison.good, "timestamp": TIME + number}
        for number in range(ROWS)
    ]
    status, response = api.call("POST", f"/api/v1/topics/{topic}/records?value_format=text", {"records": rows})
    if status != 200:
        raise AssertionError(f"the rows could not be written: {response}")
    task = wait_processed(api, name, topic)["tasks"][0]
    wait_until(lambda: sum(api.ends(spec["output"])) >= ROWS - 1, f"{ROWS - 1} results of {name}")
    wait_until(lambda: sum(api.ends(f"{name}-dead-letter")) >= 1, f"a dead letter of {name}")
    return differences(api, poison, offset, task, spec["output"], f"{name}-dead-letter")


def differences(api, poison, offset, task, output, dead_letter_topic):
    wrong = []
    counts = [poison.count(value) for _, value, _ in records(api, output)]
    if counts != list(range(1, ROWS)):
        wrong.append(f"{len(counts)} results with the counts {counts[:3]}…{counts[-3:]}")
    dead = records(api, dead_letter_topic)
    if [(key, value.decode()) for key, value, _ in dead] != [("k", poison.bad)]:
        wrong.append(f"dead letters: {[(key, value) for key, value, _ in dead][:5]}, {len(dead)} in all")
    for _, _, headers in dead:
        if poison.reason not in headers.get("dead-letter.reason", ""):
            wrong.append(f"the reason does not contain {poison.reason!r}: {headers}")
        if headers.get("dead-letter.offset") != str(offset):
            wrong.append(f"the dead letter does not name offset {offset}: {headers}")
    facts = (task["state"], task["processed"], task["rejected"], task["null_keys"])
    if facts != ("running", ROWS, 1, 0):
        wrong.append(f"state, processed, rejected and null keys are {facts}")
    return wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--keep", action="store_true", help="keep the data directory after a failure")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    rng = random.Random(options.seed)
    directory = tempfile.mkdtemp(prefix="millstream-poison-")
    server = harness.make("millstream", directory)
    report = Report()
    try:
        # Build before connecting: the first build can outlast the idle timeout.
        processing.plugin(RUNS[0].plugin)
        server.start()
        api = wait_for_http(server)
        for poison in RUNS:
            offset = rng.randrange(ROWS)
            try:
                wrong = run(api, poison, offset)
            except (AssertionError, harness.ServerError, Problem) as error:
                wrong = [str(error)]
            report.case(f"{poison.name} at row {offset}", wrong, f"{ROWS} rows")
        server.stop()
    except (harness.ServerError, subprocess.SubprocessError) as error:
        report.case("the node", [str(error)], "nothing")
    finally:
        server.kill()
        if report.failed:
            print(server.log_tail())
        if report.failed and options.keep:
            print(f"kept {directory}")
        else:
            shutil.rmtree(directory, ignore_errors=True)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
