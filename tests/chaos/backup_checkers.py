"""The properties of the copies that `--backups` restores. See checkers.py.

Each copy has evidence of its own, so the ordinary checkers apply to it. Its events are what the original had promised before
the point, and what the copy's own clients saw.
"""

import collections
import dataclasses
import json
import math
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from tests.chaos import pipeline
from tests.chaos.connection import GROUP
from tests.chaos.group_checkers import CONSUMER_GROUP, SHARE_GROUP

Event = dict[str, Any]
Checker = Callable[[Any], Iterator[str]]

POINTS = 5
ARCHIVE_BUCKET = "backups"
# The names of the writers in a copy begin with this.
NEW_WRITER = "restored"
# A point gets its time before it is taken, and its coordinator can be frozen in between.
LATE_MS = 30_000
PROMISES = ("ack", "read", "seen", "commit", "claim", "queue", "delivery", "registered", "user")
COUNTS_SQL = f"""
    SELECT json_extract(value, '$.user'), json_extract(value, '$.at') / {pipeline.WINDOW_MS} * {pipeline.WINDOW_MS}, count(*)
    FROM orders GROUP BY 1, 2
"""


@dataclasses.dataclass
class Restored:
    point: str
    time_ms: int
    shape: str
    # A `checkers.Evidence`.
    evidence: Any
    # (group, partition) → the committed offset, or a queue's start offset, before any client has run.
    positions: dict[tuple[str, int], int] = dataclasses.field(default_factory=dict)
    users: list[str] = dataclasses.field(default_factory=list)
    # The history of the copy's own clients.
    own_events: list[Event] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Backups:
    copies: list[Restored] = dataclasses.field(default_factory=list)
    # The exit code and the output of each `backup verify`.
    verifications: list[tuple[int, str]] = dataclasses.field(default_factory=list)
    # The method and the path of each S3 request of the copy beside the original.
    requests: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    # The packets between that copy and the original, in both directions.
    packets: int = 0
    is_finished: bool = False


def condensed(events: Iterable[Event]) -> list[Event]:
    """Leaves out notes and repeats, so that the history of a long run fits into memory."""
    kept, known = [], set()
    for event in events:
        if event["kind"] in ("ack", "read"):
            if (key := (event["partition"], event["offset"], event["value"])) in known:
                continue
            known.add(key)
        if event["kind"] in (*PROMISES, "transaction", "unsure", "latest"):
            kept.append(event)
    return kept


def events_of(copy: Restored, original: list[Event]) -> list[Event]:
    """A transaction that has committed after the point may be in the copy or not."""
    events = []
    for event in original:
        if event["ms"] < copy.time_ms or event["kind"] == "unsure":
            events.append(event)
        elif event["kind"] == "transaction":
            events.append(event | {"outcome": "aborted" if event["outcome"] == "aborted" else "unknown"})
        elif event["kind"] in ("delivery", "latest"):
            events.append(event)
    return events + [event for event in copy.own_events if event["kind"] in ("transaction", "error")]


def in_every_copy(checker: Checker) -> Checker:
    def check(evidence: Any) -> Iterator[str]:
        for copy in evidence.backups.copies:
            yield from (f"{copy.point} {copy.shape}: {line}" for line in checker(copy.evidence))

    check.__name__ = f"restored_{checker.__name__}"
    return check


def _of_each_copy(checker: Callable[[Restored, Any], Iterator[str]]) -> Checker:
    def check(evidence: Any) -> Iterator[str]:
        for copy in evidence.backups.copies:
            yield from (f"{copy.point} {copy.shape}: {line}" for line in checker(copy, evidence))

    check.__name__ = checker.__name__
    return check


def _is_new(record: pipeline.Record) -> bool:
    return json.loads(record.value)["id"].startswith(NEW_WRITER)


@_of_each_copy
def restored_records_are_those_of_the_original(copy: Restored, original: Any) -> Iterator[str]:
    for partition, log in copy.evidence.logs.items():
        if log != original.logs[partition][: len(log)]:
            yield f"partition {partition} is not the start of the original's"
    for key, log in copy.evidence.committed.items():
        if key[0] in pipeline.SOURCES:
            known = set(original.committed[key])
            yield from (f"the original lacks {record} in {key}" for record in log if record not in known and not _is_new(record))


@_of_each_copy
def restored_logs_end_at_the_point(copy: Restored, _original: Any) -> Iterator[str]:
    for event in copy.evidence.of_kind("latest"):
        size = len(copy.evidence.logs[event["partition"]])
        if event["confirmed"] and event["ms"] > copy.time_ms + LATE_MS and event["offset"] < size:
            yield f"{size} records are restored, but long after the point: {event}"


@_of_each_copy
def restored_committed_reads_keep_their_offsets(copy: Restored, _original: Any) -> Iterator[str]:
    logs = {key: set(log) for key, log in copy.evidence.committed.items()}
    for event in copy.evidence.of_kind("seen"):
        if pipeline.Record(*(event[name] for name in pipeline.Record._fields)) not in logs[event["topic"], event["partition"]]:
            yield f"read before the point, and not restored: {event}"


@_of_each_copy
def restored_positions_are_not_ahead(copy: Restored, _original: Any) -> Iterator[str]:
    """The groups of the probes commit counters, not positions."""
    for (group, partition), offset in copy.positions.items():
        if group in (GROUP, CONSUMER_GROUP, SHARE_GROUP) and offset > (size := len(copy.evidence.logs[partition])):
            yield f"{group} is at {offset} in partition {partition}, which has {size} records"


@_of_each_copy
def restored_positions_are_not_behind(copy: Restored, _original: Any) -> Iterator[str]:
    """An unanswered commit may overwrite a later one."""
    unsure = {(event["group"], event["partition"], event["offset"]) for event in copy.evidence.of_kind("unsure")}
    floors = {}
    for event in copy.evidence.of_kind("commit", "claim", "queue"):
        if not event.get("code"):
            floors[event.get("group", CONSUMER_GROUP), event["partition"]] = event
    for key, event in floors.items():
        if (offset := copy.positions.get(key, -1)) < event["offset"] and (*key, offset) not in unsure:
            yield f"restored as {offset}: {event}"


@_of_each_copy
def restored_queues_repeat_nothing_accepted(copy: Restored, _original: Any) -> Iterator[str]:
    before = (event for event in copy.evidence.of_kind("delivery") if event["ms"] < copy.time_ms)
    accepted = {(event["partition"], event["offset"]) for event in before if event["confirmed"] and event["action"] == "accept"}
    for event in copy.own_events:
        if event["kind"] == "delivery" and (event["partition"], event["offset"]) in accepted:
            yield f"accepted before the point: {event}"


@_of_each_copy
def restored_queues_skip_nothing(copy: Restored, _original: Any) -> Iterator[str]:
    early = [event for event in copy.evidence.of_kind("delivery") if event["ms"] < copy.time_ms + LATE_MS]
    accepted = {(event["partition"], event["offset"]) for event in early + copy.own_events if event.get("action") == "accept"}
    dead = set(copy.evidence.dead_letters)
    for partition, offset, value in copy.evidence.records():
        if (partition, offset) not in accepted and value not in dead:
            yield f"{value} at {(partition, offset)} was neither accepted nor dead-lettered"


@_of_each_copy
def restored_users_are_complete(copy: Restored, _original: Any) -> Iterator[str]:
    users = set(copy.users)
    return (f"not restored: {event}" for event in copy.evidence.of_kind("user") if event["name"] not in users)


@_of_each_copy
def restored_pipelines_end_at_the_results_of_sql(copy: Restored, _original: Any) -> Iterator[str]:
    records = collections.defaultdict(list)
    for (topic, _), log in copy.evidence.committed.items():
        records[topic] += log

    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE orders (value text)")
    database.executemany("INSERT INTO orders VALUES (?)", ([record.value] for record in records[pipeline.ORDERS]))
    expected = {(user, window): str(count) for user, window, count in database.execute(COUNTS_SQL)}
    database.close()

    found = {(record.key, record.window): record.value for record in records[pipeline.COUNTS]}
    for pane in expected | found:
        if found.get(pane) != expected.get(pane):
            yield f"{pane} ends at {found.get(pane)}, and SQL gives {expected.get(pane)}"


def the_archive_is_verified(evidence: Any) -> Iterator[str]:
    return (output for code, output in evidence.backups.verifications if code)


def a_copy_only_reads_the_archive(evidence: Any) -> Iterator[str]:
    requests = [(method, path) for method, path in evidence.backups.requests if path.startswith(f"/{ARCHIVE_BUCKET}")]
    if not requests:
        yield "no request of the copy was recorded"
    yield from (f"{method} {path}" for method, path in requests if method not in ("GET", "HEAD"))


def a_copy_does_not_touch_the_original(evidence: Any) -> Iterator[str]:
    if evidence.backups.packets:
        yield f"{evidence.backups.packets} packets went between the copy and the original"
    for key, log in evidence.committed.items():
        if key[0] != pipeline.COUNTS:
            yield from (f"the original has {record} in {key}" for record in log if _is_new(record))


def enough_points_were_restored(evidence: Any) -> Iterator[str]:
    """Counts the copy beside the original too."""
    copies = evidence.backups.copies
    if not evidence.backups.is_finished or len(copies) <= POINTS:
        yield f"{len(copies)} of {POINTS + 1} copies were checked"
    newest_ms = max((copy.time_ms for copy in copies), default=-math.inf)
    promised = {event["kind"] for copy in copies for event in copy.evidence.of_kind(*PROMISES) if event["ms"] < newest_ms}
    # Of an `ack` and a `read` of one record, only the first is kept.
    yield from (f"no point follows an event {kind!r}" for kind in PROMISES if kind not in promised | {"read"})


OWN = [
    restored_records_are_those_of_the_original, restored_logs_end_at_the_point, restored_committed_reads_keep_their_offsets,
    restored_positions_are_not_ahead, restored_positions_are_not_behind, restored_queues_repeat_nothing_accepted,
    restored_queues_skip_nothing, restored_users_are_complete, restored_pipelines_end_at_the_results_of_sql,
    the_archive_is_verified, a_copy_only_reads_the_archive, a_copy_does_not_touch_the_original, enough_points_were_restored,
]  # fmt: skip
