#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the memory and CPU time of 10,000 idle REST Proxy instances, and checks that they expire.

The figures include the group coordinator, which runs in the same node. The binary is $MILLSTREAM, or the release build.
"""

import json
import os
import pathlib
import tempfile
import time

from tests.harness import server

GROUPS, MEMBERS = 1000, 10
# A multiple of the heartbeat interval.
SAMPLE_SECONDS = 9
IDLE_SECONDS = 90


def report(node, what):
    def usage():
        fields = pathlib.Path(f"/proc/{node.process_id()}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[21]) * os.sysconf("SC_PAGESIZE")

    before, _ = usage()
    time.sleep(SAMPLE_SECONDS)
    after, resident = usage()
    print(f"{what:12} {resident / 2**20:5.0f} MiB {(after - before) / SAMPLE_SECONDS:7.1%} of a core", flush=True)


def measure(node):
    connection = node.http_connection()

    def call(path, body=None):
        connection.request("POST" if body else "GET", path, body and json.dumps(body), {"content-type": "application/json"})
        response = connection.getresponse()
        text = response.read()
        assert response.status < 300, text
        return json.loads(text or "null")

    def all_groups_are(state):
        time.sleep(2)
        return all(group["state"] == state for group in call("/api/v1/groups")["groups"])

    report(node, "none")
    call("/api/v1/topics", {"name": "idle", "partitions": MEMBERS})
    settings = {"consumer.instance.timeout.ms": IDLE_SECONDS * 1000}
    urls = [call(f"/consumers/{group}", settings)["base_uri"] for group in range(GROUPS) for _ in range(MEMBERS)]
    report(node, "created")
    for url in urls:
        call(f"{url.removeprefix(node.http)}/subscription", {"topics": ["idle"]})
    server.wait_for(lambda: all_groups_are("Stable"), "all groups are stable")
    # The start positions are committed once.
    time.sleep(SAMPLE_SECONDS)
    report(node, "subscribed")
    server.wait_for(lambda: all_groups_are("Empty"), "all instances expire", 2 * IDLE_SECONDS)
    report(node, "expired")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        millstream = server.Millstream(directory, {"group.initial.rebalance.delay.ms": 3000})
        try:
            measure(millstream.start())
        finally:
            millstream.kill()
