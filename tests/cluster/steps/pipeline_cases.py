"""The pipelines in tests/cases/pipelines, their input, and the results that SQLite computes for them. Needs no node."""

import abc
import base64
import collections
import csv
import dataclasses
import datetime
import fractions
import hashlib
import itertools
import json
import math
import pathlib
import re
import sqlite3
import zlib
import zoneinfo
from typing import Any

from tests.feed import datasets
from tests.harness import server as harness

FOLDER = harness.TESTS / "cases" / "pipelines"
MINUTE_MS, HOUR_MS, DAY_MS = 60_000, 3_600_000, 86_400_000
# Each partition that has records ends with one at this time, which closes all earlier windows.
CLOSING = datetime.datetime(2012, 1, 1)
CLOSING_MS = datasets.epoch_millis(CLOSING)
# As the manual states them. A distinct count may be off by three standard errors.
EXACT_DISTINCT_MAX, DISTINCT_ERROR, PERCENTILE_ERROR = 1024, 3 * 0.0115, 0.01
ROUNDING_ERROR = 1e-12
RENAMED_AIRPORT, DELETED_AIRPORT = "SFO", "BUR"
SMALL_PARTITION_ORIGINS = ("ABQ", "BOI", "SAV")
STOCK_PARTITIONS = {"GOOG": 0, "AAPL": 1, "IBM": 1, "MSFT": 1, "AMZN": 2}
QUERY = re.compile(r"^-- (latest )?results: (\S+)\n", re.M)


@dataclasses.dataclass(frozen=True)
class Record:
    topic: str
    partition: int
    key: str | None
    value: object
    time: int = 0
    # Without it the timestamp is the time of writing, and only a `time` expression finds the event time.
    is_stamped: bool = False
    headers: dict = dataclasses.field(default_factory=dict)


def compact(value):
    return json.dumps(value, separators=(",", ":"))


def local(time_ms, zone="UTC"):
    return datetime.datetime.fromtimestamp(time_ms / 1000, zoneinfo.ZoneInfo(zone))


def rfc3339(time_ms):
    return local(time_ms).strftime("%Y-%m-%dT%H:%M:%SZ")


def flight_partition(origin):
    """About 86%, 13% and 1% of the flights. The fourth partition stays empty."""
    return 2 if origin in SMALL_PARTITION_ORIGINS else int(origin >= "SF")


def flights(one_in):
    rows = datasets.Flights().rows[::one_in]
    last = {flight_partition(row.key): row for row in rows}
    rows += [datasets.Row(it.key, CLOSING, it.fields | {"date": CLOSING.strftime(datasets.MINUTE)}) for it in last.values()]
    return [
        Record("flights", flight_partition(row.key), row.key, row.fields, row.time, True, {"source": f"desk-{index % 3}"})
        for index, row in enumerate(rows)
    ]


def arrivals(departures):
    """Each flight lands after its delay, at eight miles a minute."""
    for index, flight in enumerate(departures):
        fields = flight.value
        time = min(flight.time + (fields["delay"] + 30 + fields["distance"] // 8) * MINUTE_MS, CLOSING_MS)
        value = {"at": rfc3339(time), "airport": fields["destination"], "origin": fields["origin"]}
        yield Record("arrivals", int(index % 10 != 0), None, value, time)


def stocks():
    rows = datasets.Stocks().rows
    rows += [datasets.Row(it, CLOSING, {"symbol": it, "date": "Jan 1 2012", "price": 1.0}) for it in STOCK_PARTITIONS]
    return [Record("stocks", STOCK_PARTITIONS[row.key], row.key, row.fields, row.time) for row in rows]


def targets(prices):
    for price in prices:
        month = price.value["date"][:3]
        if month in ("Jan", "Jul"):
            value = {"price": math.ceil(price.value["price"])} if month == "Jan" else None
            yield Record("targets", int(price.key == "IBM"), price.key, value, price.time, True)


def airports():
    """Ends with a change and a tombstone. The partitions are not those that a Kafka client would choose."""
    with open(datasets.FILES / "airports.csv", newline="") as file:
        rows = {it["iata"]: it | {name: float(it[name]) for name in ("latitude", "longitude")} for it in csv.DictReader(file)}
    renamed = rows[RENAMED_AIRPORT] | {"name": "  Golden Gate International ", "city": "Millbrae"}
    changes = [*rows.items(), (RENAMED_AIRPORT, renamed), (DELETED_AIRPORT, None)]
    return [Record("airports", zlib.adler32(key.encode()) % 2, key, value) for key, value in changes]


class Cases(abc.ABC):
    """A folder with topics.yaml, and with NAME.yaml and NAME.sql for each pipeline.

    `table` is written before the pipelines start. `events` are in the order of their time.
    """

    def __init__(self, folder: pathlib.Path, table: list[Record], events: list[Record]) -> None:
        self.folder = folder
        self.names = sorted(path.stem for path in folder.glob("*.sql"))
        self.table = table
        self.events = events

    @abc.abstractmethod
    def database(self) -> Any:
        """A new connection, with a table for each topic."""

    def parts(self, count):
        """Cuts the events between two times, so that a pause between parts cannot change a result."""
        parts = [[] for _ in range(count)]
        done = 0
        for _, same_time in itertools.groupby(self.events, lambda it: it.time):
            records = list(same_time)
            parts[done * count // len(self.events)] += records
            done += len(records)
        return parts

    def outputs(self) -> list[str]:
        return [topic for name in self.names for _, topic in QUERY.findall((self.folder / f"{name}.sql").read_text())]

    def expected(self, database: Any, name: str) -> dict[str, "Expected"]:
        """The results of one pipeline in each of its output topics."""
        preamble, *queries = QUERY.split((self.folder / f"{name}.sql").read_text())
        for statement in statements(preamble):
            database.execute(statement)

        found = {}
        for is_latest, topic, query in zip(*[iter(queries)] * 3):
            cursor = database.execute(query)
            columns = [column[0] for column in cursor.description]
            results = [result_of(dict(zip(columns, row))) for row in cursor.fetchall()]
            assert results, f"{name}.sql expects nothing in {topic}"
            found[topic] = Expected(results, bool(is_latest), has_keys="key" in columns)
        return found


def statements(script: str) -> list[str]:
    return re.split(r";$", script, flags=re.M)


class Input(Cases):
    """The real data of tests/cases/pipelines. Events of one time are in the order of partition and offset."""

    def __init__(self, flights_one_in: int) -> None:
        datasets.install()
        departures = flights(flights_one_in)
        prices = stocks()
        events = [*departures, *arrivals(departures), *prices, *targets(prices)]
        super().__init__(FOLDER, airports(), sorted(events, key=lambda event: (event.time, event.partition)))

    def database(self):
        database = sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_COLNAMES)
        sqlite3.register_converter("json", json.loads)
        for name, function in SQL_FUNCTIONS.items():
            database.create_function(name, -1, function, deterministic=True)
        database.create_aggregate("sketched_percentile", 2, SketchedPercentile)
        rows = collections.defaultdict(list)
        for position, it in enumerate(self.events):
            place = {"position": position, "time": it.time, "partition": it.partition}
            key = {"symbol": it.key} if it.topic == "targets" else {}
            rows[it.topic].append({**place, "json": compact(it.value), **it.headers, **key, **(it.value or {})})
        rows["airports"] = list(filter(None, {it.key: it.value for it in self.table}.values()))
        for table, content in rows.items():
            columns = list(content[0])
            database.execute(f"CREATE TABLE {table} ({', '.join(map(json.dumps, columns))})")
            marks = ", ".join("?" * len(columns))
            database.executemany(f"INSERT INTO {table} VALUES ({marks})", [list(map(it.get, columns)) for it in content])
        for number, index in enumerate(INDEXES):
            database.execute(f"CREATE INDEX index_{number} ON {index}")
        return database



INDEXES = (
    "flights(position)", "flights(destination, position, time)", "arrivals(position)", "arrivals(airport, position, time)",
    "stocks(position)", "airports(iata)",
)  # fmt: skip


@dataclasses.dataclass(frozen=True)
class Range:
    low: float
    high: float


def around(number, error):
    """SQLite has no ranges, and no query has another use for a blob."""
    return compact([number - abs(number) * error, number + abs(number) * error]).encode()


class SketchedPercentile:
    def __init__(self):
        self.values = []

    def step(self, value, share):
        self.values.append(value)
        self.share = share

    def finalize(self):
        rank = math.ceil(fractions.Fraction(str(self.share)) * len(self.values))
        return around(sorted(self.values)[rank - 1], PERCENTILE_ERROR)


SQL_FUNCTIONS = {
    "closing_time": lambda: CLOSING_MS,
    "hours": lambda count: count * HOUR_MS,
    "days": lambda count: count * DAY_MS,
    "rfc3339": rfc3339,
    "local_time": lambda time, zone, pattern: local(time, zone).strftime(pattern),
    "local_midnight": lambda time, zone: int(local(time, zone).replace(hour=0, minute=0, second=0).timestamp()) * 1000,
    "regex_group": lambda text, pattern: (found := re.search(pattern, text)) and found[1],
    "regex_replace": lambda text, pattern, new: re.sub(pattern, new, text),
    "floor": math.floor,
    "ceil": math.ceil,
    "base64": lambda text: base64.b64encode(text.encode()).decode(),
    "sha256": lambda text: hashlib.sha256(text.encode()).hexdigest(),
    "rounded": lambda number: None if number is None else around(number, ROUNDING_ERROR),
    "sketched_count": lambda count: around(count, DISTINCT_ERROR if count > EXACT_DISTINCT_MAX else 0),
}


def result_of(row):
    """The column `value` has the whole value as JSON. Without it, the columns other than `key` are the fields."""
    key = row.pop("key", None)
    if "value" in row:
        return key, json.loads(row["value"])
    return key, {name: Range(*json.loads(it)) if isinstance(it, bytes) else it for name, it in row.items()}


def frozen(value):
    """Can be counted, and keeps the order of fields."""
    if isinstance(value, dict):
        return tuple((name, frozen(it)) for name, it in value.items())
    return ("list", *map(frozen, value)) if isinstance(value, list) else value


class Expected:
    """The keys and values in one topic, in any order. With `is_latest`, only the last result of each window counts.

    Without `has_keys`, only the values are compared.
    """

    SHOWN_MAX = 3

    def __init__(self, results, is_latest=False, has_keys=True):
        self.results, self.is_latest = results, is_latest
        self._has_keys = has_keys
        fields = (field for _, value in results if isinstance(value, dict) for field in value.items())
        self._approximate = {name for name, it in fields if isinstance(it, Range)}
        self._counts = collections.Counter(map(self._exact_part, results))
        self._ranges = {self._exact_part(it): it[1] for it in results if self._approximate}
        assert not self._approximate or len(self._ranges) == len(results), "the exact fields must identify a result"

    def _exact_part(self, result):
        key, value = result
        if isinstance(value, dict):
            value = {name: "~" if name in self._approximate else it for name, it in value.items()}
        return key if self._has_keys else None, frozen(value)

    def differences(self, records):
        """Takes the key, the value and the window's start of each record. Returns nothing if they are right."""
        if self.is_latest:
            records = {(key, start): (key, value, start) for key, value, start in records}.values()
        results = [(key, value) for key, value, _ in records]
        counts = collections.Counter(map(self._exact_part, results))
        kinds = {
            "missing": list((self._counts - counts).elements()),
            "unexpected or repeated": list((counts - self._counts).elements()),
            "out of range": [it for result in results for it in self._out_of_range(result)],
        }
        return [
            f"{len(found)} of {len(self.results)} {kind}, such as {found[: self.SHOWN_MAX]}" for kind, found in kinds.items() if found
        ]

    def _out_of_range(self, result):
        wanted = self._ranges.get(self._exact_part(result))
        for name in self._approximate if wanted else ():
            bounds, found = wanted[name], result[1][name]
            if not (found is None if bounds is None else found is not None and bounds.low <= found <= bounds.high):
                yield result, name, bounds
