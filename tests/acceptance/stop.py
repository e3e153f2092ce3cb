#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Stops a node cleanly under load. Every stored batch must be acknowledged, so that no producer resends one.

A producer snapshot keeps only the last batch of each producer. If five stored batches were resent, four would not be
recognized as duplicates. Each connection keeps five batches in flight until the server closes it. After a restart the
log must hold exactly as many records as were acknowledged.

    stop.py [--rounds 20] [--server millstream|kafka]
"""

import argparse
import random
import shutil
import sys
import tempfile
import threading
import time

from tests.harness import server as harness
from tests.harness import wire

TOPIC = "stopped"
CONNECTIONS = 4
UNDER_WAY = 5
LOAD_SECONDS_MAX = 0.3


def send_until_closed(port, counts):
    """Adds to `counts` how many batches were acknowledged, and how many of the last ones got no answer."""
    connection = wire.Connection(port)
    sent = acknowledged = refused = 0
    try:
        while True:
            while sent < acknowledged + refused + UNDER_WAY:
                connection.send(TOPIC, 0, wire.batch(b"value"))
                sent += 1
            try:
                connection.receive(TOPIC)
                acknowledged += 1
            except wire.Refused:
                refused += 1
    except (OSError, EOFError):
        pass
    try:
        while True:
            connection.receive(TOPIC)
            acknowledged += 1
    except (OSError, EOFError, wire.Refused):
        pass
    connection.close()
    counts.append((acknowledged, sent - acknowledged - refused))


def load(server):
    """Stops the server while batches come; gives how many were acknowledged, and how many had no answer."""
    counts = []
    threads = [threading.Thread(target=send_until_closed, args=(server.port, counts)) for _ in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    time.sleep(random.random() * LOAD_SECONDS_MAX)
    server.stop()
    for thread in threads:
        thread.join()
    if len(counts) < CONNECTIONS:
        raise AssertionError("a connection failed")
    return tuple(map(sum, zip(*counts)))


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--server", default="millstream", choices=["millstream", "kafka"])
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="millstream-stop-")
    server = harness.make(options.server, directory)
    expected = failed = 0
    try:
        server.start()
        connection = wire.Connection(server.port)
        connection.create_topic(TOPIC, 1)
        connection.close()
        for number in range(1, options.rounds + 1):
            acknowledged, unanswered = load(server)
            server.start()
            connection = wire.Connection(server.port)
            end = connection.offset(TOPIC, 0, wire.LATEST)
            connection.close()
            expected += acknowledged
            is_right = end == expected
            print(f"round {number}: {acknowledged} acknowledged, {unanswered} without an answer, "
                  f"{end} in the log{'' if is_right else f', not {expected}'}", flush=True)  # fmt: skip
            failed += not is_right
            expected = end
        server.stop()
    finally:
        server.kill()
        shutil.rmtree(directory, ignore_errors=True)
    print(f"{options.rounds - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
