#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Simulates power loss under load. Every acknowledged record must appear once, at its acknowledged offset.

The data is on an ext4 image, mounted so that only explicit syncs commit. Each round kills the server, copies the image
and continues from the copy, which lacks everything that was only in the page cache. Needs root or sudo.

    power-loss.py [--rounds 20] [--seed N] [--server millstream|kafka] [--set KEY=VALUE]

Kafka is expected to fail this test unless log.flush.interval.messages=1 is set. So is Millstream with
--set millstream.acks.durability=replicated, which shows that the test discards unsynced data.
"""

import argparse
import pathlib
import random
import sys
import uuid

from tests.acceptance import acknowledged, mounts
from tests.chaos.machines import Disk
from tests.harness import server as harness

TOPIC = "power-loss"
PARTITIONS = 3
IMAGE_BYTES = 768 << 20
# For the image and its copy.
FOLDER_BYTES = 3 * IMAGE_BYTES
RECORDS_PER_ROUND_MAX = 3000
SHOWN_MAX = 20


def after_reboot(folder: pathlib.Path) -> list[str]:
    """The prefix of a command that sees a new boot id. A node tells a power loss from a crash by that id."""
    boot_id = folder / "boot-id"
    boot_id.write_text(f"{uuid.uuid4()}\n")
    script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
    return ["unshare", "--mount", "sh", "-c", script, str(boot_id)]


def rounds(options, folder, dice):
    disk = Disk(folder, IMAGE_BYTES)
    settings = dict(pair.split("=", 1) for pair in options.set)
    expected = {}
    wrong = []
    first = 0
    for number in range(options.rounds + 1):
        server = harness.make(options.server, disk.root / "node", settings)
        if options.server == "millstream":
            server.wrapper = after_reboot(folder)
        try:
            server.start()
            if number == 0:
                acknowledged.create_topic(server.bootstrap, TOPIC, PARTITIONS, {"segment.bytes": str(1 << 20)})
            else:
                found = acknowledged.read_all(server.bootstrap, TOPIC, PARTITIONS)
                wrong += [f"round {number}: {line}" for line in acknowledged.differences(expected, found)]
                print(f"round {number}: {len(expected)} acknowledged, {sum(map(len, found.values()))} read", flush=True)
            if wrong or number == options.rounds:
                return wrong
            workload = acknowledged.Workload(server.bootstrap, TOPIC, first)
            if not workload.wait_acknowledged(dice.randint(1, RECORDS_PER_ROUND_MAX)):
                return [f"round {number}: no progress: {workload.errors[:3]}"]
            server.kill()
            workload.abandon()
            disk.lose_page_cache()
            expected.update(workload.acknowledged)
            first = workload.next
        except harness.ServerError as error:
            return [*wrong, f"round {number}: {error}"]
        finally:
            server.kill()
    return wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--server", default="millstream", choices=["millstream", "kafka"])
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    mounts.isolate()
    print(f"seed {options.seed}", flush=True)
    with mounts.memory_folder("power-loss", FOLDER_BYTES) as folder:
        wrong = rounds(options, folder, random.Random(options.seed))
    for line in wrong[:SHOWN_MAX]:
        print(f"wrong: {line}")
    print(f"{0 if wrong else options.rounds} passed, {1 if wrong else 0} failed")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
