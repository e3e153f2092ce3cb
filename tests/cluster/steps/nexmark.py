"""The Nexmark queries in examples/nexmark, their input, and the results that DuckDB computes for them."""

import tempfile
import zlib
from collections.abc import Iterable

import duckdb

from examples.nexmark import generate
from tests.cluster.steps.pipeline_cases import ROUNDING_ERROR, Cases, Expected, Record, compact
from tests.cluster.steps.pipelines import Comparison, Pipelines
from tests.harness import server as harness

FOLDER = harness.ROOT / "examples" / "nexmark"
KEYED_PARTITIONS = {"persons": 2, "auctions": 3, "labels": 1}
# The four partitions get 60%, 30%, 9% and 1% of the bids.
BID_PARTITIONS = [0, 0, 1] * 30 + [2] * 9 + [3]
# The same as `around` in pipeline_cases.py.
ROUNDED = f"CREATE MACRO rounded(x) AS encode(json_array(x - abs(x) * {ROUNDING_ERROR}, x + abs(x) * {ROUNDING_ERROR}))"


def record_of(number: int, event: generate.Event) -> Record:
    if event.key is None:
        partition = BID_PARTITIONS[number % len(BID_PARTITIONS)]
    else:
        partition = zlib.crc32(event.key.encode()) % KEYED_PARTITIONS[event.topic]
    return Record(event.topic, partition, event.key, event.value, event.arrival_ms, is_stamped=True)


class Auctions(Cases):
    def __init__(self, event_count: int) -> None:
        labels = [record_of(number, event) for number, event in enumerate(generate.labels())]
        events = [record_of(number, event) for number, event in enumerate(generate.Site().events(event_count))]
        super().__init__(FOLDER, labels, events)

    def database(self) -> duckdb.DuckDBPyConnection:
        database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
        database.execute(ROUNDED)

        for topic in ("persons", "auctions", "bids"):
            records = (event for event in self.events if event.topic == topic)
            rows = (record.value | {"arrival": record.time, "json": compact(record.value)} for record in records)
            create_table(database, topic, rows)
        create_table(database, "labels", ({"key": label.key} | label.value for label in self.table))
        return database


def create_table(database: duckdb.DuckDBPyConnection, name: str, rows: Iterable[dict]) -> None:
    """A file loads far faster than INSERT statements."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.writelines(f"{compact(row)}\n" for row in rows)
        file.flush()
        database.execute(f"CREATE TABLE {name} AS FROM read_ndjson(?)", [file.name])


class Nexmark(Comparison):
    def __init__(self, pipelines: Pipelines, event_count: int, parts: int) -> None:
        # q17 has state behind a repartition topic, and gives a result for each bid.
        super().__init__(pipelines, Auctions(event_count), parts, watched=["q17"])

    def _check_pipeline(self, name: str, expected: dict[str, Expected]) -> None:
        self._pipelines.command("pipeline", "close-windows", name)
        super()._check_pipeline(name, expected)
