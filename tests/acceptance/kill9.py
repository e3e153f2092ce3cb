#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Repeats kill -9 under load. Every acknowledged record must appear once, at its acknowledged offset.

One idempotent producer with acks=all runs through all rounds. Each round waits for a random number of acknowledgements,
kills the server, restarts it and checks that no high watermark is below an acknowledged offset. The topic is read in
full after the last round.

    kill9.py [--rounds 100] [--seed N] [--server millstream|kafka] [--keep]
"""

import argparse
import random
import shutil
import sys
import tempfile

from tests.acceptance import acknowledged
from tests.harness import server as harness

TOPIC = "kill9"
PARTITIONS = 3
RECORDS_PER_ROUND_MAX = 4000
SHOWN_MAX = 20


def rounds(server, count, dice):
    """Runs the rounds; returns the workload and what went wrong on the way."""
    acknowledged.create_topic(server.bootstrap, TOPIC, PARTITIONS, {"segment.bytes": str(1 << 20)})
    workload = acknowledged.Workload(server.bootstrap, TOPIC)
    wrong = []
    for number in range(1, count + 1):
        if not workload.wait_acknowledged(dice.randint(1, RECORDS_PER_ROUND_MAX)):
            wrong.append(f"round {number}: no progress: {workload.errors[:3]}")
            break
        server.kill()
        ends = workload.ends()
        server.start()
        short = acknowledged.short_of(server.bootstrap, TOPIC, ends)
        wrong += [f"round {number}: {line}" for line in short]
        print(f"round {number}: {len(workload.acknowledged)} acknowledged", flush=True)
        if short:
            break
    workload.finish()
    return workload, wrong + workload.errors


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--server", default="millstream", choices=["millstream", "kafka"])
    parser.add_argument("--keep", action="store_true", help="keep the data directory after a failure")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    directory = tempfile.mkdtemp(prefix="millstream-kill9-")
    server = harness.make(options.server, directory)
    wrong = ["did not get to the end"]
    try:
        server.start()
        workload, wrong = rounds(server, options.rounds, random.Random(options.seed))
        found = acknowledged.read_all(server.bootstrap, TOPIC, PARTITIONS)
        wrong += acknowledged.differences(workload.acknowledged, found)
        print(f"{len(workload.acknowledged)} of {workload.next} acknowledged, {sum(map(len, found.values()))} read")
        server.stop()
    finally:
        server.kill()
        if wrong and options.keep:
            print(f"kept {directory}")
        else:
            if wrong:
                print(server.log_tail())
            shutil.rmtree(directory, ignore_errors=True)
    for line in wrong[:SHOWN_MAX]:
        print(f"wrong: {line}")
    failed = 1 if wrong else 0
    print(f"{options.rounds if not wrong else 0} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    sys.exit(main())
