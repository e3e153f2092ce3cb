"""Compares a file of results with what the reference SQL gives. All rows stay in DuckDB, which can spill to disk."""

import json
import pathlib
from collections.abc import Iterable, Iterator

import duckdb

from tests.bench import measure

# Neither Flink nor the node runs meanwhile.
MEMORY_SHARE = 0.6
SHOWN_MAX = 2
ROUNDING_ERROR = 1e-12
# `rounded` marks a column that may differ by a rounding error. Its type is what the comparison recognises.
ROUNDED_MACRO = "CREATE TEMP MACRO rounded(x) AS {'about': x::DOUBLE}"
ROUNDED_TYPE = "STRUCT(about DOUBLE)"

AS_WRITTEN = "FROM written"
# Flink's key is an object. Ours is its only field as text, or a list of its fields.
FLINK_KEYS = """
    SELECT if(len(parts) = 1, parts[1] ->> '$', to_json(parts)::TEXT) AS key, value
    FROM (SELECT json_extract(key, '$.*') AS parts, value FROM written)
"""
# Flink has a row for each auction and rank, where we have a list for each auction.
FLINK_RANKS = """
    SELECT value ->> 'auction' AS key, to_json(list(value::JSON ORDER BY (value ->> 'rank')::INT))::TEXT AS value
    FROM written GROUP BY ALL
"""


def connect(tables: pathlib.Path, spill_directory: pathlib.Path) -> duckdb.DuckDBPyConnection:
    settings = {
        "autoinstall_known_extensions": False,
        "memory_limit": f"{measure.memory_gibibytes() * MEMORY_SHARE:.1f}GiB",
        "preserve_insertion_order": False,
        "temp_directory": str(spill_directory),
    }
    return duckdb.connect(tables, read_only=True, config=settings)


def differences(database: duckdb.DuckDBPyConnection, reference: str, results: pathlib.Path, reshaping: str = AS_WRITTEN) -> list[str]:
    """Says what is wrong with the lines of `results`, which may be in any order. The connection serves one comparison.

    Keys count if the reference has the column `key`. Its column `value` has the whole value. Without it, the others are the fields.
    """
    database.execute("SET enable_progress_bar = false")
    database.execute(ROUNDED_MACRO)
    database.execute(f"CREATE TEMP TABLE reference AS {reference}")
    columns = {name: kind for name, kind, *_ in database.execute("DESCRIBE reference").fetchall()}

    options = "columns = {key: 'TEXT', value: 'TEXT'}, delim = '\t', quote = '', escape = '', header = false, auto_detect = false"
    database.execute(f"CREATE TEMP VIEW written AS FROM read_csv({quoted(str(results))}, {options})")
    database.execute(f"CREATE TEMP VIEW found AS {reshaping}")
    database.execute(f"CREATE TEMP VIEW expected AS {as_records(columns)}")

    (expected_count,) = database.execute("SELECT count(*) FROM reference").fetchone()
    if expected_count == 0:
        return ["the reference has no results, so there are too few events"]

    database.execute(f"CREATE TEMP TABLE wrong AS {wrong_rows(database, columns)}")
    kinds = {"missing": "surplus < 0", "unexpected or repeated": "surplus > 0", "inexact": "surplus = 0"}
    found = []
    for kind, condition in kinds.items():
        summary = f"SELECT sum(greatest(abs(surplus), 1)), min(example, {SHOWN_MAX}) FROM wrong WHERE {condition}"
        count, examples = database.execute(summary).fetchone()
        if count:
            found.append(f"{count} {kind} ({expected_count} expected), such as {', '.join(f'{text:.500}' for text in examples)}")
    return found


def latest_lines(lines: Iterable[bytes]) -> Iterator[bytes]:
    """The last line of each key, unless it is a tombstone."""
    latest = {line[: line.index(b"\t")]: line for line in lines}
    return (line for line in latest.values() if not line.endswith(b"\t\n"))


def as_records(columns: dict[str, str]) -> str:
    key = "key" if "key" in columns else "NULL::TEXT"
    if "value" in columns:
        return f"SELECT {key} AS key, value::TEXT AS value FROM reference"

    fields = (
        f'{quoted(name)}: "{name}"{".about" if kind == ROUNDED_TYPE else ""}' for name, kind in columns.items() if name != "key"
    )
    return f"SELECT {key} AS key, to_json({{{', '.join(fields)}}})::TEXT AS value FROM reference"


def wrong_rows(database: duckdb.DuckDBPyConnection, columns: dict[str, str]) -> str:
    """Groups the rows of both sides by their exact parts. In a right group, the sides cancel out and the rounded parts agree."""
    (first_value,) = database.execute("SELECT value FROM expected LIMIT 1").fetchone()
    rounded = [name for name, kind in columns.items() if kind == ROUNDED_TYPE]
    exact = structure(json.loads(first_value), without=rounded)
    exact_part = f"json_transform(value, {quoted(json.dumps(exact))})" if exact else "NULL"

    numbers = [f"coalesce(try_cast(value ->> {quoted(name)} AS DOUBLE), 'infinity')" for name in rounded]
    inexact = "".join(f" OR max({number}) - min({number}) > abs(min({number})) * {ROUNDING_ERROR}" for number in numbers)

    # The transformation skips unknown fields, so the names are compared too.
    return f"""
        SELECT sum(side) AS surplus, concat_ws(' ', any_value(key), arg_max(value, side)) AS example
        FROM (SELECT key, value, 1 AS side FROM found UNION ALL SELECT key, value, -1 FROM expected)
        GROUP BY {"key, " if "key" in columns else ""}{exact_part}::JSON, json_keys(value)::TEXT
        HAVING surplus <> 0{inexact}
    """


def structure(value: object, without: list[str]) -> object:
    """The types for `json_transform`. Numbers are doubles, so 908 equals 908.0, and a fraction is not rounded away."""
    if isinstance(value, dict):
        return {name: structure(field, []) for name, field in value.items() if name not in without}
    if isinstance(value, list):
        return [structure(value[0], [])]
    return "TEXT" if isinstance(value, str) else "DOUBLE"


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
