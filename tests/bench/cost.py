#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares what two builds of the node spend on the same work. Small differences show in the counts, not in the CPU time.

    tests/bench/cost.py OLD NEW                   CPU seconds and system calls (needs perf)
    tests/bench/cost.py OLD NEW --instructions    instructions (needs valgrind)

Run `tests/setup python` first. The builds take turns, and each figure is a median.
"""

import argparse
import contextlib
import ctypes
import errno
import json
import os
import pathlib
import platform
import random
import re
import signal
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from tests.bench import measure
from tests.bench.clients import CLIENT_SECONDS_MAX, SETTLE_SECONDS, TESTS, ClientError
from tests.bench.http_node import HttpNode
from tests.harness import server as harness

PYTHON = TESTS / ".cache" / "venv" / "bin" / "python"
MODULE = harness.ROOT / "demo" / "window-aggregates.wasm"
KEYS, VALUE, MINUTES = 10_000, b"x" * 90, 10
# A long linger fills every batch, so that the number of requests does not depend on the node's speed.
PRODUCER = {"batch.size": 16_384, "linger.ms": 1000, "queue.buffering.max.messages": 0, "acks": "all"}
POLL_SECONDS = 0.25
# Records in each REST request. REST gets a tenth of the records.
REST_RECORDS = 100
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, PR_GET_AUXV = 22, 38, 0x41555856
SECCOMP_MODE_FILTER, SECCOMP_ERRNO, SECCOMP_ALLOW = 2, 0x0005_0000, 0x7FFF_0000

Figures = dict[str, float]


def produce(node: HttpNode, topic: str, records: int, is_idempotent: bool) -> None:
    from confluent_kafka import Producer

    producer = Producer({**PRODUCER, "bootstrap.servers": node.bootstrap, "enable.idempotence": is_idempotent})
    first_ms, keys = (int(time.time()) // 60 - MINUTES) * 60_000, random.Random(1)
    for index in range(records):
        timestamp = first_ms + index * MINUTES * 60_000 // records
        producer.produce(topic, VALUE, f"key-{keys.randrange(KEYS)}", timestamp=timestamp)
    if producer.flush(CLIENT_SECONDS_MAX):
        raise ClientError("the producer did not finish")


def consume(client: dict[str, str], topic: str, records: int) -> None:
    from confluent_kafka import Consumer, TopicPartition

    settings = {**client, "group.id": "unused", "enable.auto.commit": False}
    with contextlib.closing(Consumer({**settings, "fetch.queue.backoff.ms": 10})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        while records:
            if not (read := consumer.consume(min(records, 10_000), CLIENT_SECONDS_MAX)) or read[-1].error():
                raise ClientError(f"{records} records are missing")
            records -= len(read)


def produce_by_rest(node: HttpNode, topic: str, records: int) -> None:
    page = [{"key": f"key-{index}", "value": {"n": index, "text": VALUE.decode()}} for index in range(REST_RECORDS)]
    body = json.dumps({"records": page})
    for _ in range(records // REST_RECORDS):
        node.api("POST", f"topics/{topic}/records", body)


def consume_by_rest(node: HttpNode, topic: str, records: int) -> None:
    position = "from=earliest"
    while records:
        page = node.get(f"topics/{topic}/records?limit={REST_RECORDS}&{position}")
        if not page["records"]:
            raise ClientError(f"{records} records are missing")
        records, position = records - len(page["records"]), f"cursor={page['next']}"


def count(node: HttpNode, module: str, topic: str, records: int) -> None:
    window = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
    processor = {"module": module, "input": topic, "from": "earliest", "output": "counts", "window": window}
    node.api("PUT", "processors/count", {**processor, "config": {"aggregate": "count"}, "emit": "final"})
    deadline = time.monotonic() + CLIENT_SECONDS_MAX
    while sum(task["processed"] for task in node.get("processors/count/status")["tasks"]) < records:
        if time.monotonic() > deadline:
            raise ClientError("the processor did not finish")
        time.sleep(POLL_SECONDS)


def instructions(node: HttpNode, work: Callable[[], object]) -> Figures:
    def dump() -> int:
        subprocess.run(["callgrind_control", "--dump", str(node.process_id())], check=True, capture_output=True)
        latest = max(node.directory.glob("callgrind.*"), key=lambda file: int(file.suffix[1:]))
        return int(re.findall(r"^totals: (\d+)", latest.read_text(), re.MULTILINE)[0])

    dump()
    work()
    return {"million instructions": dump() / 1e6}


def calls_and_seconds(node: HttpNode, work: Callable[[], object]) -> Figures:
    command = ["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", str(node.process_id())]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as perf:
        try:
            time.sleep(SETTLE_SECONDS)
            before = measure.cpu_seconds(node.process_id())
            work()
            seconds = measure.cpu_seconds(node.process_id()) - before
        finally:
            perf.send_signal(signal.SIGINT)
        return {"CPU seconds": seconds, "system calls": int(perf.communicate()[1].strip().split(",")[0])}


def hide_auxiliary_vector() -> None:
    """Makes prctl(PR_GET_AUXV) fail in all children. Its answer points to memory that valgrind has unmapped."""
    load, jump_if_equal, finish = 0x20, 0x15, 0x06
    prctl = {"x86_64": 157, "aarch64": 167}[platform.machine()]
    steps = [(load, 0, 0, 0), (jump_if_equal, 0, 3, prctl), (load, 0, 0, 16), (jump_if_equal, 0, 1, PR_GET_AUXV)]
    steps += [(finish, 0, 0, SECCOMP_ERRNO | errno.EINVAL), (finish, 0, 0, SECCOMP_ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    libc = ctypes.CDLL(None, use_errno=True)
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program):
        raise OSError(ctypes.get_errno(), "cannot install a seccomp filter")


class Node(HttpNode):
    def command(self) -> list[str]:
        return [*self.prefix, *super().command()]


def one_round(binary: str, records: int, counts_instructions: bool) -> Iterator[tuple[str, Figures]]:
    meter = instructions if counts_instructions else calls_and_seconds
    with tempfile.TemporaryDirectory(prefix="millstream-bench-cost-") as directory:
        node, uploaded = Node(directory, binary), []
        valgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={directory}/callgrind"]
        node.prefix = valgrind if counts_instructions else []
        try:
            node.start()
            harness.wait_for(lambda: "Kafka clients: " in node.log_file.read_text(), "the node is ready")
            for topic in ("plain", "idempotent", "rest"):
                node.api("POST", "topics", {"name": topic, "partitions": 1})
            yield "produce", meter(node, lambda: produce(node, "plain", records, False))
            yield "idempotent produce", meter(node, lambda: produce(node, "idempotent", records, True))
            yield "consume", meter(node, lambda: consume({"bootstrap.servers": node.bootstrap}, "plain", records))
            yield "REST produce", meter(node, lambda: produce_by_rest(node, "rest", records // 10))
            yield "REST consume", meter(node, lambda: consume_by_rest(node, "rest", records // 10))
            yield "module upload", meter(node, lambda: uploaded.append(node.api("POST", "modules", MODULE.read_bytes())))
            module = uploaded[0]["sha256"]
            yield "windowed count", meter(node, lambda: count(node, module, "idempotent", records))
        finally:
            node.kill()
    os.sync()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs=2, metavar="BINARY")
    parser.add_argument("--instructions", action="store_true")
    parser.add_argument("--rounds", type=int, help="default: 7, or 1 with --instructions")
    options = parser.parse_args()
    if pathlib.Path(sys.prefix) != PYTHON.parent.parent:
        os.execv(PYTHON, [PYTHON, *sys.argv])
    os.environ["MILLSTREAM"] = options.builds[0]
    if options.instructions:
        hide_auxiliary_vector()
    rounds, records = (1, 400_000) if options.instructions else (7, 2_000_000)
    samples: dict[tuple[str, str], tuple[list[float], list[float]]] = {}
    for _ in range(options.rounds or rounds):
        for side, binary in enumerate(options.builds):
            for work, figures in one_round(binary, records, options.instructions):
                for unit, value in figures.items():
                    samples.setdefault((work, unit), ([], []))[side].append(value)
    print(f"{records:,} records")
    for (work, unit), sides in samples.items():
        old, new = map(statistics.median, sides)
        spread = max((max(values) - min(values)) / statistics.median(values) for values in sides)
        print(f"{work:19} {unit:21} {old:12,.3f} {new:12,.3f} {new / old - 1:+7.1%}  (spread {spread:.0%})")


if __name__ == "__main__":
    main()
