#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that ten times the records or keys cost each kind of processor at most 15 times the CPU.

    tests/bench/scaling.py BINARY [KIND...] [--records N]

Each run has a new node, and works off a backlog that spans ten minutes of event time. With more records, the keys stay
the same and each gets busier. With more keys, each keeps its number of records. Run `tests/setup python` first.
"""

import argparse
import os
import pathlib
import random
import sys
import tempfile
import time

from tests.bench import measure
from tests.bench.clients import CLIENT_SECONDS_MAX, ClientError
from tests.bench.cost import MODULE, POLL_SECONDS, PRODUCER, PYTHON
from tests.bench.http_node import HttpNode
from tests.harness import server as harness

FACTOR, RATIO_MAX = 10, 15
SPAN_MS, FEW_KEYS, RECORDS_PER_KEY = 600_000, 100, 2
FIRST_MS = 1_700_000_040_000

Settings = dict[str, object]


def window(kind: str, emit: str = "final", **settings: object) -> Settings:
    grace = {} if kind == "global" else {"grace_ms": 0}
    return {"window": {"type": kind, **grace, **settings}, "emit": emit, "config": {"aggregate": "count"}}


def join(kind: str, **settings: object) -> Settings:
    return {"join": {"type": kind, "kind": "left", "with": "right", **settings}}


KINDS = {
    "tumbling": window("tumbling", size_ms=SPAN_MS),
    "hopping": window("hopping", size_ms=SPAN_MS, advance_ms=SPAN_MS // 4),
    "calendar": window("calendar", unit="day", time_zone="Europe/Berlin"),
    "sliding": window("sliding", size_ms=SPAN_MS // 10),
    "session": window("session", gap_ms=SPAN_MS // 10),
    "global": window("global", "update"),
    "table": {"table": {}},
    "stream-table": join("stream-table"),
    # A wider reach would multiply the results themselves.
    "stream-stream": join("stream-stream", before_ms=0, after_ms=0, grace_ms=SPAN_MS // 10),
    "table-table": join("table-table"),
}


def fill(node: HttpNode, topic: str, records: int, keys: int) -> None:
    """The last record closes all windows."""
    from confluent_kafka import Producer

    node.api("POST", "topics", {"name": topic, "partitions": 1, "configs": {"retention.ms": "-1"}})
    producer, chance = Producer({**PRODUCER, "bootstrap.servers": node.bootstrap}), random.Random(1)
    for index in range(records):
        producer.produce(topic, b"1", f"key-{chance.randrange(keys)}", timestamp=FIRST_MS + index * SPAN_MS // records)
    producer.produce(topic, b"1", "last", timestamp=FIRST_MS + 300 * SPAN_MS)
    if producer.flush(CLIENT_SECONDS_MAX):
        raise ClientError("the producer did not finish")


def cost(binary: str, settings: Settings, records: int, keys: int) -> tuple[float, int]:
    """The node's CPU seconds for the processor, and its peak memory in MiB."""
    with tempfile.TemporaryDirectory(prefix="millstream-bench-scaling-") as directory:
        node = HttpNode(directory, binary)
        try:
            node.start()
            harness.wait_for(lambda: "Kafka clients: " in node.log_file.read_text(), "the node is ready")
            inputs = ["left", "right"] if "join" in settings else ["left"]
            for topic in inputs:
                fill(node, topic, records, keys)
            if "window" in settings:
                settings = {**settings, "module": node.api("POST", "modules", MODULE.read_bytes())["sha256"]}
            before, deadline = measure.cpu_seconds(node.process_id()), time.monotonic() + CLIENT_SECONDS_MAX
            node.api("PUT", "processors/p", {"input": "left", "from": "earliest", "output": "out", **settings})
            # The last record is committed before its windows have closed, so the output must stand still too.
            seen = None
            while seen != (now := progress(node)) or now[0] < len(inputs) * (records + 1):
                if time.monotonic() > deadline:
                    raise ClientError(f"the processor did not finish: {node.get('processors/p/status')}")
                seen = now
                time.sleep(4 * POLL_SECONDS)
            status = pathlib.Path(f"/proc/{node.process_id()}/status").read_text()
            return measure.cpu_seconds(node.process_id()) - before, int(status.split("VmHWM:")[1].split()[0]) >> 10
        finally:
            node.kill()


def progress(node: HttpNode) -> tuple[int, int]:
    return node.get("processors/p/status")["records"]["read"], node.get("topics/out")["partitions"][0]["end"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("kinds", nargs="*", metavar="KIND", help=", ".join(KINDS))
    parser.add_argument("--records", type=int, default=100_000, help="of the smaller run (default: 100000)")
    options = parser.parse_args()
    if unknown := set(options.kinds) - set(KINDS):
        parser.error(f"unknown kind {', '.join(unknown)}; choose from {', '.join(KINDS)}")
    if pathlib.Path(sys.prefix) != PYTHON.parent.parent:
        os.execv(PYTHON, [PYTHON, *sys.argv])
    os.environ["MILLSTREAM"] = options.binary
    over, sizes = 0, (options.records, FACTOR * options.records)
    for kind in options.kinds or KINDS:
        for grown in ("records", "keys"):
            keys = [FEW_KEYS if grown == "records" else size // RECORDS_PER_KEY for size in sizes]
            (small, _), (large, mib) = (cost(options.binary, KINDS[kind], *run) for run in zip(sizes, keys, strict=True))
            over += large > RATIO_MAX * small
            print(f"{kind:14}{grown:8}{small:7.2f} s{large:8.2f} s{large / small:7.1f} times{mib:6} MiB", flush=True)
    print(f"{over} over {RATIO_MAX} times")
    return 1 if over else 0


if __name__ == "__main__":
    sys.exit(main())
