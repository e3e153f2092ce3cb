"""Two real data sets from the npm package vega-datasets, as endless streams.

`flights` has 20,000 US departures from early 2001, keyed by origin. `stocks` has monthly prices of five symbols, keyed
by symbol.

A data set is replayed in rounds. Each round shifts the dates by the span of the data, so that its rows are not late.
Rows are sorted by event time for the same reason: the stocks file is grouped by symbol.
"""

import csv
import datetime
import fcntl
import json
import pathlib
import subprocess

DIRECTORY = pathlib.Path(__file__).resolve().parent
FILES = DIRECTORY / "node_modules" / "vega-datasets" / "data"
STAMP = DIRECTORY / "node_modules" / ".package-lock.json"
INSTALL_SECONDS_MAX = 300

MINUTE = "%Y/%m/%d %H:%M"
MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]


class NoData(Exception):
    """The data files are missing and cannot be installed."""


def install():
    """Installs the data files with npm if they are missing or out of date. Tests that run side by side take turns."""
    with open(DIRECTORY / "package.json") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        _install()


def _install():
    if (FILES / "flights-20k.json").exists() and STAMP.stat().st_mtime >= (DIRECTORY / "package-lock.json").stat().st_mtime:
        return
    command = ["npm", "ci", "--omit=dev", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"]
    try:
        result = subprocess.run(
            command, cwd=DIRECTORY, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=INSTALL_SECONDS_MAX
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NoData(f"npm did not run: {error}") from None
    if result.returncode != 0:
        lines = result.stderr.strip().splitlines() or ["no output"]
        raise NoData(f"npm could not install vega-datasets: {lines[-1] if len(lines) == 1 else ' '.join(lines[:2])}")
    if not (FILES / "flights-20k.json").exists():
        raise NoData(f"vega-datasets has no {FILES / 'flights-20k.json'}")


class Row:
    """A row with its key, its event time in Unix milliseconds and its JSON fields."""

    __slots__ = ("key", "time", "_fields", "_date")

    def __init__(self, key, date, fields):
        self.key = key
        self.time = epoch_millis(date)
        self._fields = fields
        self._date = date

    @property
    def fields(self):
        return self._fields

    @property
    def date(self):
        return self._date


def epoch_millis(date):
    return int(date.replace(tzinfo=datetime.UTC).timestamp()) * 1000


class DataSet:
    """Rows in sending order. Round 0 has the original dates."""

    def __init__(self, rows):
        self.rows = rows

    def __len__(self):
        return len(self.rows)

    def value(self, index, number):
        """Returns the JSON of row `index` in round `number`."""
        row = self.rows[index]
        fields = row.fields if number == 0 else {**row.fields, "date": self.date_in_round(row, number)}
        return json.dumps(fields, separators=(",", ":"))


class Flights(DataSet):
    name = "flights"

    def __init__(self, path=FILES / "flights-20k.json"):
        found = json.loads(pathlib.Path(path).read_text())
        rows = [Row(each["origin"], datetime.datetime.strptime(each["date"], MINUTE), each) for each in found]
        super().__init__(sorted(rows, key=lambda row: row.time))
        days = (self.rows[-1].date.date() - self.rows[0].date.date()).days + 1
        self._span = datetime.timedelta(days=days)

    def date_in_round(self, row, number):
        return (row.date + number * self._span).strftime(MINUTE)


class Stocks(DataSet):
    name = "stocks"

    def __init__(self, path=FILES / "stocks.csv", in_order=True):
        with open(path, newline="") as file:
            rows = [
                Row(
                    each["symbol"],
                    datetime.datetime.strptime(each["date"], "%b %d %Y"),
                    {"symbol": each["symbol"], "date": each["date"], "price": float(each["price"])},
                )
                for each in csv.DictReader(file)
            ]
        super().__init__(sorted(rows, key=lambda row: row.time) if in_order else rows)
        dates = [row.date for row in rows]
        first, last = min(dates), max(dates)
        self._span_months = (last.year - first.year) * 12 + last.month - first.month + 1

    def date_in_round(self, row, number):
        months = row.date.year * 12 + row.date.month - 1 + number * self._span_months
        return f"{MONTHS[months % 12]} {row.date.day} {months // 12}"
