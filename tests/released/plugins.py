"""Deploys the released plugins, leaves windows open, and checks the results once the windows close.

Expected results are computed here from the input rows, not taken from a node. Recordings hold FIRST_ROWS and
PROCESSORS, so these must not change.
"""

import base64
import collections
import json
import tarfile

from tests.harness import server as harness
from tests.harness.murmur2 import murmur2
from tests.released.comparison import differences
from tests.released.stored import CENTURY_MS, HOUR_MS, START_MS

MINUTE_MS = 60_000
PARTITIONS = 5
# Key, minute, delay. The first hour closes before the recording ends; the last row of each list is late.
FIRST_ROWS = [("a", 5, 3), ("b", 20, -4), ("a", 40, 8), ("a", 65, 10), ("b", 95, 7), ("c", 80, 1), ("a", 6, 99)]
# The first row is late only if stream time was restored.
SECOND_ROWS = [("b", 7, 77), ("a", 100, -2), ("b", 70, 12), ("d", 125, 5), ("a", 119, 4), ("c", 10, 88)]
TUMBLING = {"type": "tumbling", "size_ms": HOUR_MS, "grace_ms": 10 * MINUTE_MS}
HOPPING = {**TUMBLING, "type": "hopping", "advance_ms": HOUR_MS // 2}
PAUSED = "paused-lists"


def _statistics(delays):
    return {"count": len(delays), "minimum": min(delays), "average": sum(delays) / len(delays)}


Processor = collections.namedtuple("Processor", "module window emit config aggregate")
PROCESSORS = {
    "statistics": Processor("delay-statistics", HOPPING, "final", {"time_field": "time"}, _statistics),
    "sums": Processor("window-aggregates", TUMBLING, "update", {"aggregate": "sum", "value_field": "delay"}, sum),
    PAUSED: Processor("window-aggregates", TUMBLING, "final", {"aggregate": "list", "value_field": "delay"}, list),
    "counts": Processor("evil", TUMBLING, "final", {}, len),
}
MODULES = ("delay-statistics", "evil", "json-binary-serde", "key-partitioner", "window-aggregates")


def upload(node, archive, names=None):
    """Uploads the named modules, or all, and returns their descriptions by name."""
    with tarfile.open(archive) as files:
        members = [member for member in files if names is None or member.name.removesuffix(".wasm") in names]
        modules = [node.api("POST", "modules", files.extractfile(member).read()) for member in members]
    return {module["name"]: module for module in modules}


def deploy(node, modules):
    digests = {name: module["sha256"] for name, module in modules.items()}
    keep = {"retention.ms": -1}
    node.create_topic("encoded", 1, keep)
    node.api("PUT", "topics/encoded/plugins", {"value_serde": digests["json-binary-serde"]})
    node.write("encoded", [{"key": "a", "value": {"id": 2**63, "tags": ["é", None, 1.5]}, "timestamp": START_MS}])
    node.create_topic("partitioned", PARTITIONS, keep)
    binding = {"partitioner": digests["key-partitioner"], "config": {"separator": ":"}}
    node.api("PUT", "topics/partitioned/plugins", binding)
    node.create_topic("flights", 1, keep)
    # Every processor rejects this row and writes a dead letter.
    node.write("flights", [{"key": "text", "value": "reject", "timestamp": START_MS}], "text")
    node.write("flights", [_record(*row) for row in FIRST_ROWS])
    for name, (module, window, emit, config, _) in PROCESSORS.items():
        body = {"module": digests[module], "input": "flights", "from": "earliest", "output": f"{name}-results"}
        node.api("PUT", f"processors/{name}", {**body, "window": window, "emit": emit, "config": config})
    wait_until_processed(node)
    node.api("POST", f"processors/{PAUSED}/pause", {})


def _record(key, minute, delay):
    time = START_MS + minute * MINUTE_MS
    return {"key": key, "value": {"delay": delay, "time": time}, "timestamp": time}


def wait_until_processed(node):
    end = node.partitions("flights")[0]["end"]

    def is_done(name):
        status = node.get(f"processors/{name}/status")
        if status["state"] == "failed":
            raise harness.ServerError(f"processor {name} failed: {status}")
        tasks = [(task["state"], task["position"]) for task in status["tasks"]]
        return status["state"] == "paused" or tasks == [("running", end)]

    harness.wait_for(lambda: all(map(is_done, PROCESSORS)), "the processors have read their input")


def check_windows(node, is_unbounded):
    """Adds rows to the open windows and closes them. A deployment without a bound must accept a future event time."""
    closing = _record("closing", 1000, 0)
    if is_unbounded:
        closing["value"]["time"] += CENTURY_MS
    node.api("POST", f"processors/{PAUSED}/resume", {})
    harness.wait_for(lambda: node.get(f"processors/{PAUSED}/status")["state"] != "paused", "the processor resumes")
    node.write("flights", [*(_record(*row) for row in SECOND_ROWS), closing])
    wait_until_processed(node)
    for name, processor in PROCESSORS.items():
        found = collections.defaultdict(list)
        for record in node.read(f"{name}-results", "base64"):
            headers = {header["name"]: header["value"] for header in record["headers"]}
            data = base64.b64decode(record["value"])
            value = int.from_bytes(data, "little") if processor.module == "evil" else json.loads(data)
            if record["key"] != "closing":
                window = int(headers["window.start"]), int(headers["window.end"]), headers["window.kind"]
                found[record["key"], *window].append(value)
        yield from differences(sorted(_expected(processor).items()), sorted(found.items()), name)


def _expected(processor):
    size, grace = processor.window["size_ms"], processor.window["grace_ms"]
    advance = processor.window.get("advance_ms", size)
    delays, results, stream_time = collections.defaultdict(list), collections.defaultdict(list), 0
    for key, minute, delay in FIRST_ROWS + SECOND_ROWS:
        time = START_MS + minute * MINUTE_MS
        stream_time = max(stream_time, time)
        for start in range(time - time % advance, time - size, -advance):
            if stream_time < start + size + grace:
                window = key, start, start + size, processor.emit
                delays[window].append(delay)
                results[window].append(processor.aggregate(delays[window]))
    return {window: values if processor.emit == "update" else values[-1:] for window, values in results.items()}


def check_serde(node):
    node.write("encoded", [{"value": {"n": 7}}])
    message_pack = b"\x81\xa1n\x07"
    yield from differences(message_pack, base64.b64decode(node.read("encoded", "base64")[-1]["value"]), "stored")
    yield from differences({"n": 7}, node.read("encoded")[-1]["value"], "decoded")


def check_partitioner(node):
    customers = [f"customer-{number}" for number in range(12)]
    written = node.write("partitioned", [{"key": f"{customer}:order", "value": 1} for customer in customers])
    expected = [(murmur2(customer.encode()) & 0x7FFFFFFF) % PARTITIONS for customer in customers]
    return differences(expected, [record["partition"] for record in written], "partitions")
