"""The properties of the sinks of `--sinks`. Each is compared with the committed records of its topic. See checkers.py."""

import dataclasses
import json
from collections.abc import Callable, Iterator
from typing import Any

from tests.chaos import pipeline
from tests.chaos.transaction_checkers import differences


@dataclasses.dataclass
class Delivered:
    # The key and the body of the first successful request for each `webhook-id`, in the order of arrival.
    requests: list[tuple[str | None, str]]
    request_count: int
    # The ids in the table, in the order of their rows.
    rows: list[str]
    # The partition, the offset and the id of each line in the files, as DuckDB reads them.
    lines: list[tuple[int, int, str]]
    # What the status of each sink says that it has delivered.
    counts: dict[str, int]


def _committed(evidence: Any, topic: str) -> list[tuple[int, pipeline.Record]]:
    return [(partition, record) for (name, partition), log in evidence.committed.items() if name == topic for record in log]


def _id(record: pipeline.Record) -> str:
    return json.loads(record.value)["id"]


def the_receiver_gets_each_key_in_order(evidence: Any) -> Iterator[str]:
    expected = [(record.key, record.value) for _, record in _committed(evidence, pipeline.BY_USER)]
    found = evidence.delivered.requests
    yield from differences(expected, found)
    for key in {key for key, _ in expected}:
        if [pair for pair in expected if pair[0] == key] != [pair for pair in found if pair[0] == key]:
            yield f"the first deliveries of {key} differ from the order of its records"


def the_table_has_each_record_once_and_in_order(evidence: Any) -> Iterator[str]:
    places = {_id(record): (partition, record.offset) for partition, record in _committed(evidence, pipeline.ORDERS)}
    yield from differences(list(places), evidence.delivered.rows)

    last: dict[int, int] = {}
    for partition, offset in (places[row] for row in evidence.delivered.rows if row in places):
        if offset < last.get(partition, 0):
            yield f"offset {offset} of partition {partition} follows {last[partition]}"
        last[partition] = offset


def the_files_have_each_record_once(evidence: Any) -> Iterator[str]:
    expected = [(partition, record.offset, _id(record)) for partition, record in _committed(evidence, pipeline.ORDERS)]
    return differences(expected, evidence.delivered.lines)


def the_sinks_count_each_record_once(evidence: Any) -> Iterator[str]:
    expected = len(_committed(evidence, pipeline.ORDERS))
    return (f"{name} counts {count} of {expected} records" for name, count in evidence.delivered.counts.items() if count != expected)


def applicable(evidence: Any) -> list[Callable[[Any], Iterator[str]]]:
    if evidence.delivered is None or evidence.committed is None:
        return []
    return [
        the_receiver_gets_each_key_in_order, the_table_has_each_record_once_and_in_order, the_files_have_each_record_once,
        the_sinks_count_each_record_once,
    ]  # fmt: skip
