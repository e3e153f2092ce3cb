"""Generates the events once for each size, and keeps them on disk.

A size's folder has a file of records for each topic, and a DuckDB database with the tables that the reference SQL reads.
"""

import contextlib
import itertools
import json
import pathlib
import shutil

import duckdb

from examples.nexmark import generate
from tests.bench.nexmark import queries

TOPICS = ("persons", "auctions", "bids", "labels")
BID_PARTITIONS = 4
DATABASE = "tables.duckdb"


def identity() -> str:
    """Changes with the generator and the topics."""
    return queries.digest(*((queries.EXAMPLES / name).read_text() for name in ("generate.py", "topics.yaml")))


def cached(count: int) -> pathlib.Path:
    """The folder with that many events. It appears only when it is complete."""
    folder = queries.CACHE / f"events-{count}-{identity()}"
    if folder.exists():
        return folder

    partial = folder.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)

    write_records(partial, count)
    create_tables(partial)
    return partial.rename(folder)


def arrival_ms(count: int, number: int) -> int:
    """When the event with that number arrives, to within a tick. The number `count` comes after all events."""
    burst, busy_ms = divmod(number * generate.BURSTS * generate.BURST_MS // count, generate.BURST_MS)
    return generate.FIRST_BURST_MS + burst * generate.HOUR_MS + busy_ms


def write_records(folder: pathlib.Path, count: int) -> None:
    """In the format of `topic produce --format json`. The bids go to their partitions in turn."""
    encode = json.JSONEncoder(separators=(",", ":")).encode
    bid_partitions = itertools.cycle(range(BID_PARTITIONS))

    with contextlib.ExitStack() as stack:
        files = {topic: stack.enter_context(open(folder / f"{topic}.jsonl", "w")) for topic in TOPICS}
        for event in itertools.chain(generate.labels(), generate.Site().events(count)):
            place = {"partition": next(bid_partitions)} if event.key is None else {"key": event.key}
            record = {**place, "timestamp": event.arrival_ms, "value": encode(event.value)}
            files[event.topic].write(f"{encode(record)}\n")


def create_tables(folder: pathlib.Path) -> None:
    with duckdb.connect(folder / DATABASE, config={"autoinstall_known_extensions": False}) as database:
        for topic in TOPICS:
            path = folder / f"{topic}.jsonl"
            with open(path) as records:
                first = json.loads(json.loads(records.readline())["value"])
            fields = {name: "BIGINT" if isinstance(value, int) else "TEXT" for name, value in first.items()}

            others = "key" if topic == "labels" else "timestamp AS arrival, value AS json"
            database.execute(
                f"""
                CREATE TABLE {topic} AS SELECT unnest(json_transform(value, '{json.dumps(fields)}')), {others}
                FROM read_ndjson(?, columns = {{key: 'TEXT', timestamp: 'BIGINT', value: 'TEXT'}})
                """,
                [str(path)],
            )
