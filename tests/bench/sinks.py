#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares the CPU time of the three sinks with that of Bento, which reads the same topic from the same node.

Each side counts the node and, for Bento, its own process. The receiver and the database do not count.
Both sides have 16 requests in flight, 5,000 rows in a transaction, or about 64 MiB of lines in a file.
"""

import argparse
import contextlib
import dataclasses
import gzip
import json
import pathlib
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator

from tests.bench import measure
from tests.cluster.steps.postgres import Postgres, postgres
from tests.harness import server as harness
from tests.harness.cluster import until

BENTO = harness.TESTS / ".cache" / "bento"
RECORDS = {"http": 200_000, "postgres": 1_000_000, "files": 2_000_000}
COLUMNS = {"id": "bigint", "customer": "text", "amount": "numeric", "at": "timestamptz", "page": "text", "paid": "boolean"}
BATCH_ROWS = 5_000
# Bento counts its batches in records, and must not wait at the end of the topic. So this divides their number.
FILE_LINES = 250_000
# That of the files sink.
FILE_LEVEL = 1
POLL_SECONDS = 0.4
RUN_SECONDS_MAX = 1800
# The fields that the files sink writes.
LINE = """root = {
  "partition": @kafka_partition, "offset": @kafka_offset, "timestamp": @kafka_timestamp_unix, "key": @kafka_key.string(),
  "key_format": "text", "value": this, "value_format": "json", "headers": []
}"""


@dataclasses.dataclass
class Target:
    sink: dict[str, object]
    bento: dict[str, object]
    batch: int
    # How many records have arrived since `clear`.
    count: Callable[[], int]
    clear: Callable[[], object]


@contextlib.contextmanager
def process(*words: object) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([str(word) for word in words], preexec_fn=harness._die_with_parent) as started:
        try:
            yield started
        finally:
            started.kill()


def http_target(url: str, concurrency: int) -> Target:
    cleared = 0

    def total() -> int:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
            return int(response.read())

    def clear() -> None:
        nonlocal cleared
        cleared = total()

    output = {"url": url, "max_in_flight": concurrency}
    sink = {"http": {"connection": "receiver", "concurrency": concurrency}}
    return Target(sink, {"http_client": output}, 1, lambda: total() - cleared, clear)


def postgres_target(database: Postgres) -> Target:
    database.run(f"CREATE TABLE orders ({', '.join(f'{name} {kind}' for name, kind in COLUMNS.items())})")
    output = {
        "driver": "postgres", "dsn": database.url, "table": "orders", "columns": list(COLUMNS), "max_in_flight": 1,
        "args_mapping": f"root = [{', '.join(f'this.{name}' for name in COLUMNS)}]", "batching": {"count": BATCH_ROWS, "period": "5s"},
    }  # fmt: skip
    return Target(
        {"postgres": {"connection": "database", "table": "orders"}}, {"sql_insert": output}, BATCH_ROWS,
        lambda: int(database.run("SELECT count(*) FROM orders")), lambda: database.run("TRUNCATE orders"),
    )  # fmt: skip


def files_target(lake: pathlib.Path) -> Target:
    def count() -> int:
        with contextlib.suppress(EOFError):
            return sum(len(gzip.decompress(path.read_bytes()).splitlines()) for path in lake.rglob("*.jsonl.gz"))
        return 0

    steps = [{"mapping": LINE}, {"archive": {"format": "lines"}}, {"compress": {"algorithm": "gzip", "level": FILE_LEVEL}}]
    file = {"file": {"path": f"{lake}/bento/${{! uuid_v4() }}.jsonl.gz", "codec": "all-bytes"}}
    output = {"outputs": [file], "batching": {"count": FILE_LINES, "period": "60s", "processors": steps}}
    return Target(
        {"files": {"connection": "lake", "every": "1s"}}, {"broker": output}, FILE_LINES,
        count, lambda: [path.unlink() for path in lake.rglob("*.jsonl.gz")],
    )  # fmt: skip


def produce(node: harness.Millstream, topic: str, count: int) -> None:
    node.api("POST", "topics", {"name": topic, "partitions": 1})
    command = [harness.binary(), "topic", "produce", topic, "--bootstrap", node.bootstrap, "-K", "|"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as producer:
        assert producer.stdin
        for index in range(count):
            at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(1_700_000_000 + index))
            order = {"id": index, "customer": f"user-{index * 7919 % 99_991}", "amount": index * 31 % 10_000 / 100, "at": at}
            value = json.dumps(order | {"page": f"/products/{index * 13 % 500}", "paid": index % 3 > 0}, separators=(",", ":"))
            producer.stdin.write(f"{order['customer']}|{value}\n")
    assert producer.returncode == 0


def wait_until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + RUN_SECONDS_MAX
    while not holds():
        assert time.monotonic() < deadline, "the records do not arrive"
        time.sleep(POLL_SECONDS)


def run_sink(node: harness.Millstream, topic: str, target: Target, count: int) -> float:
    before = measure.cpu_seconds(node.process_id())
    node.api("PUT", f"sinks/{topic}", {"from": topic, "start": "earliest"} | target.sink)
    wait_until(lambda: node.get(f"sinks/{topic}/status")["delivered"] == count)
    seconds = measure.cpu_seconds(node.process_id()) - before

    node.api("DELETE", f"sinks/{topic}")
    return seconds


def run_bento(node: harness.Millstream, topic: str, target: Target, count: int) -> float:
    group = f"bento-{time.time_ns()}"
    reader = {
        "seed_brokers": [node.bootstrap], "topics": [topic], "consumer_group": group, "start_from_oldest": True,
        "checkpoint_limit": max(1024, 2 * target.batch), "commit_period": "250ms",
    }  # fmt: skip
    settings = {"http": {"enabled": False}, "logger": {"level": "WARN"}, "metrics": {"none": {}}}
    file = node.directory / "bento.yaml"
    file.write_text(json.dumps(settings | {"input": {"kafka_franz": reader}, "output": target.bento}))

    def is_committed() -> bool:
        status, text = node.request("GET", f"groups/{group}")
        return status == 200 and [offset["committed"] for offset in json.loads(text)["offsets"]] == [count]

    before = measure.cpu_seconds(node.process_id())
    with process(BENTO, "-c", file) as bento:
        wait_until(lambda: bento.poll() is not None or is_committed())
        return measure.cpu_seconds(bento.pid) + measure.cpu_seconds(node.process_id()) - before


def compare(node: harness.Millstream, name: str, target: Target, count: int, rounds: int) -> None:
    produce(node, name, count)
    sides = {"Millstream": run_sink, "Bento": run_bento}
    samples: dict[str, list[tuple[float, float]]] = {side: [] for side in sides}
    for _ in range(rounds):
        for side, run in sides.items():
            target.clear()
            start = time.monotonic()
            samples[side].append((run(node, name, target, count), time.monotonic() - start))
            assert target.count() == count, f"{side} has delivered {target.count()} of {count} records"

    print(f"{name}: {count:,} records (median and range of {rounds} rounds)")
    peer = statistics.median(cpu for cpu, _ in samples["Bento"])
    for side, pairs in samples.items():
        cpu, wall = ([pair[index] for pair in pairs] for index in (0, 1))
        median = statistics.median(cpu)
        rate = count / statistics.median(wall)
        print(f"  {side:12} {median:6.2f} CPU s ({min(cpu):.2f} to {max(cpu):.2f})  {median / peer:.2f}x  {rate:9,.0f} records/s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=RECORDS, default=list(RECORDS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--concurrency", type=int, default=16, help="above 2, Bento opens new connections for some requests")
    parser.add_argument("--scale", type=int, default=1, help="multiplies the number of records")
    options = parser.parse_args()
    subprocess.run(["go", "build", "-mod=readonly", "-o", BENTO, "."], cwd=harness.TESTS / "bench" / "bento", check=True)

    address = f"127.0.0.1:{harness.claim_port()}"
    with (
        tempfile.TemporaryDirectory(prefix="millstream-bench-") as temporary,
        postgres() as database,
        process(BENTO, "receive", address),
    ):
        folder = pathlib.Path(temporary)
        lake = folder / "lake"
        connections = folder / "connections.properties"
        connections.write_text(f"receiver.url=http://{address}\ndatabase.url={database.url}\nlake.url={lake.as_uri()}\n")
        targets = {"http": http_target(f"http://{address}", options.concurrency), "postgres": postgres_target(database), "files": files_target(lake)}

        node = harness.Millstream(folder / "node", {"millstream.connections.file": connections})
        try:
            node.start()
            until(lambda: node.request("GET", "/health/ready")[0] == 200, "the node is ready")
            for name in options.only:
                compare(node, name, targets[name], RECORDS[name] * options.scale, options.rounds)
        finally:
            node.kill()


if __name__ == "__main__":
    main()
