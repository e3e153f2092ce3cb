#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the HTTP lists of a cluster with 10,000 topics, 100,000 partitions and 15,000 groups.

A real node is the controller, coordinates the groups and serves HTTP. One machine cannot open that many logs, so the
partitions belong to a second broker that this script plays. The node's history is filled with random values first. Times
run from the request to the last byte of the response, on loopback. The binary is $MILLSTREAM, or the release build.
"""

import argparse
import base64
import concurrent.futures
import contextlib
import gzip
import json
import random
import socketserver
import statistics
import struct
import tempfile
import threading
import time

from tests.bench import measure
from tests.harness import server
from tests.harness.messages import Codec, Request

PARTITIONS = range(10)
TOPICS_PER_REQUEST = 500
BROKER_ID = 2
SETTINGS = {"broker.session.timeout.ms": 3_600_000, "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 50}
LIST_OFFSETS, LIST_GROUPS, API_VERSIONS, DESCRIBE_LOG_DIRS = 2, 16, 18, 35
VERSIONS = {LIST_OFFSETS: 2, LIST_GROUPS: 0, DESCRIBE_LOG_DIRS: 4}
EARLIEST = -2
# Stands for the offset in the prepared ListOffsets response.
PLACEHOLDER = b"\x7fOFFSET\x7f"
LISTS = [
    "stats/overview",
    "stats/topics?sort=size",
    "stats/topics?search=77&sort=rate_in",
    "stats/topics?limit=20000",
    "stats/groups?sort=lag_ms",
    "stats/groups?search=77&sort=lag",
    "stats/groups?limit=20000",
    "topics?limit=10000",
    "groups",
]


class StandIn(socketserver.ThreadingTCPServer):
    """A broker without logs, whose partitions grow by 100 records a second."""

    daemon_threads = True

    def __init__(self, topics):
        super().__init__(("127.0.0.1", 0), StandInConnection)
        self.started = time.monotonic()

        def rows(field, value):
            return [{"Name": name, "Partitions": [{"PartitionIndex": n, field: value()} for n in PARTITIONS]} for name in topics]

        logs = Codec("describe_log_dirs", VERSIONS[DESCRIBE_LOG_DIRS])
        self.no_logs = logs.encode_response({})
        self.logs = logs.encode_response({"Results": [{"Topics": rows("PartitionSize", lambda: random.getrandbits(30))}]})
        offsets = {"Topics": rows("Offset", lambda: int.from_bytes(PLACEHOLDER))}
        self.offsets = Codec("list_offsets", VERSIONS[LIST_OFFSETS]).encode_response(offsets)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, request):
        key, version, _, client_id_length = struct.unpack_from(">hhih", request)
        if key == API_VERSIONS:
            keys = [{"ApiKey": key, "MinVersion": only, "MaxVersion": only} for key, only in VERSIONS.items()]
            return Codec("api_versions", version).encode_response({"ApiKeys": keys})
        if key == LIST_GROUPS:
            return Codec("list_groups", version).encode_response({})
        if key == DESCRIBE_LOG_DIRS:
            wants_all_topics = request[11 + client_id_length] == 0
            return self.logs if wants_all_topics else self.no_logs
        wants_start = int.from_bytes(request[-8:], signed=True) == EARLIEST
        offset = 0 if wants_start else int(100 * (time.monotonic() - self.started))
        return self.offsets.replace(PLACEHOLDER, offset.to_bytes(8))

    def join(self, node):
        software = {"ClientSoftwareName": "lists", "ClientSoftwareVersion": "1"}
        features = Request(node.controller_port, "api_versions", 4, software).response()["FinalizedFeatures"]
        registration = {
            "BrokerId": BROKER_ID,
            "ClusterId": json.loads(get(node, "cluster"))["id"],
            "IncarnationId": random.randbytes(16),
            "Listeners": [{"Name": "PLAINTEXT", "Host": "127.0.0.1", "Port": self.server_address[1]}],
            "Features": [{"Name": it["Name"], "MaxSupportedVersion": it["MaxVersionLevel"]} for it in features],
            "LogDirs": [random.randbytes(16)],
        }
        epoch = Request(node.controller_port, "broker_registration", 4, registration).response()["BrokerEpoch"]
        heartbeat = {"BrokerId": BROKER_ID, "BrokerEpoch": epoch, "CurrentMetadataOffset": epoch + 10}
        answer = Request(node.controller_port, "broker_heartbeat", 1, heartbeat).response()
        assert not answer["IsFenced"], answer


class StandInConnection(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(ConnectionError):
            while request := self.rfile.read(int.from_bytes(self.rfile.read(4))):
                response = request[4:8] + self.server.answer(request)
                self.wfile.write(len(response).to_bytes(4) + response)


def get(node, path):
    with node.open("GET", path) as response:
        assert response.status == 200, response.read()
        return response.read()


def timed_ms(function, *arguments):
    begun = time.monotonic()
    function(*arguments)
    return 1000 * (time.monotonic() - begun)


def populate(node, topics, group_count):
    def has_coordinator():
        return Request(node.port, "find_coordinator", 0, {"Key": "any"}).response()["ErrorCode"] == 0

    def commit(number):
        offsets = [{"PartitionIndex": n, "CommittedOffset": number % 97} for n in PARTITIONS]
        request = {"GroupId": f"group-{number:05}", "Topics": [{"Name": topics[number % len(topics)], "Partitions": offsets}]}
        return Request(node.port, "offset_commit", 8, request).response()["Topics"][0]["Partitions"][0]["ErrorCode"] == 0

    # The offsets topic comes first, so that all its partitions are on the real node.
    server.wait_for(has_coordinator, "the offsets topic exists")
    StandIn(topics).join(node)
    assignments = [{"PartitionIndex": n, "BrokerIds": [BROKER_ID]} for n in PARTITIONS]
    for first in range(0, len(topics), TOPICS_PER_REQUEST):
        names = topics[first : first + TOPICS_PER_REQUEST]
        rows = [{"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments} for name in names]
        for created in Request(node.port, "create_topics", 4, {"Topics": rows}).response()["Topics"]:
            assert created["ErrorCode"] == 0, created
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: server.wait_for(lambda: commit(number), "a group commits"), range(group_count)))


def await_complete(node, topic_count, group_count):
    """Unknown values are sorted last, so the last rows speak for all."""

    def is_complete():
        topics = json.loads(get(node, f"stats/topics?fresh=true&sort=rate_in&offset={topic_count - 1}"))["topics"]
        groups = json.loads(get(node, f"stats/groups?sort=lag&offset={group_count - 1}"))["groups"]
        return topics and groups and topics[0]["rate_in"] and groups[0]["lag"] and groups[0]["rate_read"] is not None

    server.wait_for(is_complete, "all topics and groups have figures", 300)


def fill_history(file):
    def fill(ring):
        if "points" in ring:
            ring["points"] = base64.b64encode(random.randbytes(len(base64.b64decode(ring["points"])))).decode()
        return ring

    header, text = gzip.decompress(file.read_bytes()).split(b"\n")
    history = json.loads(text, object_hook=fill) | {"recorded_since": 0}
    file.write_bytes(gzip.compress(header + b"\n" + json.dumps(history).encode(), 1))


def report(node, seconds):
    process_id = node.process_id()
    times = {path: [] for path in LISTS}
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        for path in LISTS:
            times[path].append(timed_ms(get, node, path))
    print(f"{len(times[LISTS[0]])} requests each, while the node samples\n")
    print("| Request | Median, ms | Slowest, ms | Response, kB |\n|---|--:|--:|--:|")
    for path, found in times.items():
        print(f"| `{path}` | {statistics.median(found):.1f} | {max(found):.0f} | {len(get(node, path)) / 1000:,.0f} |")

    sample = "stats/topics?fresh=true&limit=1"
    get(node, sample)
    costs = []
    for _ in range(5):
        before = measure.cpu_seconds(process_id)
        costs.append((timed_ms(get, node, sample), measure.cpu_seconds(process_id) - before))
    wall_ms, cpu_seconds = map(statistics.median, zip(*costs, strict=True))
    print(f"\nOne sample: {wall_ms:.0f} ms, {1000 * cpu_seconds:.0f} ms of CPU")
    before = measure.cpu_seconds(process_id)
    time.sleep(2 * seconds)
    print(f"The whole node without requests: {(measure.cpu_seconds(process_id) - before) / (2 * seconds):.1%} of a core")
    print(f"Resident memory: {measure.resident_mebibytes(process_id):.0f} MiB")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--topics", type=int, default=10_000)
    parser.add_argument("--groups", type=int, default=15_000)
    parser.add_argument("--seconds", type=int, default=30, help="how long to request lists; the node then idles twice as long")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="millstream-lists-") as directory:
        node = server.Millstream(directory, SETTINGS)
        file = node.data_directory / "history.json.gz"
        try:
            populate(node.start(), [f"topic-{n:05}" for n in range(options.topics)], options.groups)
            await_complete(node, options.topics, options.groups)
            node.stop()
            fill_history(file)
            await_complete(node.start(), options.topics, options.groups)
            assert json.loads(get(node, "stats/topics"))["spark_axis"]["range"] == "1d", "the history was not loaded"
            report(node, options.seconds)
            print(f"History file: {file.stat().st_size / 1e6:.1f} MB")
        except Exception as error:
            error.add_note(node.log_tail(10))
            raise
        finally:
            node.kill()


if __name__ == "__main__":
    main()
