"""Deploys every kind of processor and leaves its state open, then continues each and checks the results.

Recordings hold the rows of BEFORE and what `deploy` creates, so these must not change.
"""

import collections
import dataclasses
import datetime
import fractions
import itertools
import json
import time

from confluent_kafka import KafkaError, Producer

from tests.harness import server as harness
from tests.harness.cluster import until, until_equal
from tests.released import models, stored
from tests.released.comparison import differences
from tests.released.models import Row
from tests.released.node import TIMEOUT_SECONDS

MODULES = (
    "deduplicate", "json-binary-serde", "json-pairs", "required-fields", "route-by-text", "sdk-tour",
    "typed-upper-case", "window-aggregates",
)  # fmt: skip
MINUTE_MS, DAY_MS = 60_000, 24 * stored.HOUR_MS
# Minute 60 is a midnight in Berlin that ends a month, a week and a day of 23 hours.
START = datetime.datetime.fromisoformat("2024-03-31T21:00Z")
START_MS = int(START.timestamp()) * 1000
CALENDAR = {
    "day": ("2024-03-31T00:00+01:00", "2024-04-01T00:00+02:00", "2024-04-02T00:00+02:00"),
    "week": ("2024-03-25T00:00+01:00", "2024-04-01T00:00+02:00", "2024-04-08T00:00+02:00"),
    "month": ("2024-03-01T00:00+01:00", "2024-04-01T00:00+02:00", "2024-05-01T00:00+02:00"),
}
# The last row of an input has this key and closes what is open. Its own results are ignored.
CLOSING = "closing"
DUE_MINUTES = 25
KEEP = {"retention.ms": -1}
SUM = {"aggregate": "sum", "value_field": "amount"}
TOTAL = {"module": "window-aggregates", "config": SUM, "window": {"type": "global"}, "emit": "update"}


def _events(topic, *rows):
    """Each amount is another power of two, so a sum tells which rows it covers."""
    for key, minute, power in rows:
        group = CLOSING if key == CLOSING else ("north", "south", "east", "west")[power % 4]
        value = {"amount": 2**power, "group": group, "due": START_MS + (minute + DUE_MINUTES) * MINUTE_MS}
        yield Row(topic, key, minute, value)


def _rows(topic, *rows):
    return [Row(topic, *row) for row in rows]


# The processors read each round to its end before the next. That fixes the order of the two sides of a join.
BEFORE = [
    _rows("payments", ("a", 10, 201), ("b", 12, 202), ("c", 14, 203), ("e", 16, 204), ("a", 22, 205)),
    [
        *_events("events", ("a", 5, 0), ("b", 20, 1), ("a", 15, 2), ("a", 65, 3), ("b", 95, 4), ("a", 70, 5)),
        *_events("events", ("c", 80, 6), ("a", 100, 7), ("a", 6, 8)),
        *_events("appended", ("a", 0, 0), ("b", 0, 1)),
        *_rows("orders", ("a", 15, 101), ("d", 20, 102), ("f", 24, 103)),
        *_rows("stock", ("a", 10, {"shelf": "top"}), ("b", 20, {"shelf": "top"}), ("c", 25, {"shelf": "low"})),
        *_rows("stock", ("a", 30, {"shelf": "low"}), ("d", 31, {"shelf": "top"}), ("c", 32, None)),
        *_rows("commands", ("n", 0, "add 5"), ("k", 1, "put kept"), ("r", 2, "put gone"), ("r", 3, "remove")),
        *_rows("commands", ("t", 4, f"remind {60 * MINUTE_MS}"), ("u", 5, f"remind {MINUTE_MS}"), ("n", 7, "add 2")),
    ],
]
AFTER = [
    [
        # The first row is late only if stream time was restored. The second bridges two open sessions.
        *_events("events", ("b", 7, 9), ("a", 85, 10), ("b", 110, 11), ("c", 59, 12), ("d", 125, 13), ("a", 119, 14)),
        *_events("events", ("c", 145, 15), ("c", 150, 16), (CLOSING, 40 * 24 * 60, 17)),
        *_events("appended", ("a", 0, 2)),
        *_rows("orders", ("b", 18, 104), ("a", 21, 105), ("c", 40, 106)),
        # The first row is older than the value that it would replace.
        *_rows("stock", ("a", 28, {"shelf": "top"}), ("b", 40, None), ("c", 41, {"shelf": "low"})),
        *_rows("commands", ("n", 8, "add 10"), ("k", 9, "get"), ("r", 10, "get"), ("n", 70, "add 100")),
    ],
    _rows("payments", ("d", 19, 206), ("b", 41, None), ("a", 42, 207)),
    _rows("orders", ("b", 45, 107), ("c", 46, None), (CLOSING, 300, 108)),
]
COMMAND_RESULTS = [
    ("n", 0, 5), ("n", 7, 7), ("u", 6, f"reminder {START_MS + 6 * MINUTE_MS}"), ("n", 8, 17), ("k", 9, "kept"),
    ("r", 10, None), ("n", 70, 117), ("t", 64, f"reminder {START_MS + 64 * MINUTE_MS}"),
]  # fmt: skip


def _all_rows(*topics):
    return [row for rows in BEFORE + AFTER for row in rows if row.topic in topics]


@dataclasses.dataclass
class Kind:
    """A deployment, whose output topic has its name, and the results of all rows."""

    input: str
    fields: dict
    results: object
    # The results in further topics.
    others: dict = dataclasses.field(default_factory=dict)


def _aggregates():
    rows = _all_rows("events")

    def hopping(advance, rows=rows):
        return models.aligned_windows(rows, [(start, start + 60) for start in range(-60, 240, advance)], grace=10)

    def calendar(unit):
        minutes = [(datetime.datetime.fromisoformat(day) - START).total_seconds() // 60 for day in CALENDAR[unit]]
        return models.aligned_windows(rows, list(itertools.pairwise(minutes)), grace=60)

    hour = {"size_ms": 60 * MINUTE_MS, "grace_ms": 10 * MINUTE_MS}
    for emit, unit in zip(("update", "final", "interval"), CALENDAR):
        windows = {
            "tumbling": (hour, hopping(60)),
            "hopping": ({**hour, "advance_ms": 30 * MINUTE_MS}, hopping(30)),
            "calendar": ({"unit": unit, "time_zone": "Europe/Berlin", "grace_ms": 60 * MINUTE_MS}, calendar(unit)),
            "sliding": (hour, models.sliding_windows(rows, 60, 10, fractions.Fraction(1, MINUTE_MS))),
            "session": ({"gap_ms": 20 * MINUTE_MS, "grace_ms": 30 * MINUTE_MS}, models.sessions(rows, 20, 30)),
        }
        if emit != "final":
            windows["global"] = {}, models.global_window(rows)
        # With the longest interval, updates are still pending when the node is killed.
        emitting = {"emit": emit} | ({"emit_interval_ms": DAY_MS} if emit == "interval" else {})
        for name, (window, updates) in windows.items():
            fields = {**TOTAL, **emitting, "window": {"type": name, **window}}
            results = updates if emit == "update" else models.last_results(updates)
            yield f"{name}-{emit}", Kind("events", fields, results)

    due = [row._replace(time=row.time + DUE_MINUTES) for row in rows]
    fields = {**TOTAL, "window": {"type": "tumbling", **hour}}
    yield "field-time", Kind("events", {**fields, "time": "field:due", "idle_after_ms": DAY_MS}, hopping(60, due))
    late = {"late-events": models.late_for_tumbling(rows, 60, grace=10)}
    yield "with-late-topic", Kind("events", {**fields, "late_topic": "late-events"}, hopping(60), late)
    yield "processing-time", Kind("events", {**TOTAL, "time": "processing"}, models.global_window(rows))
    yield "append-time", Kind("appended", {**TOTAL, "time": "append"}, models.global_window(_all_rows("appended")))


def _transforms():
    rows = _all_rows("events")
    fields = {"module": "deduplicate", "config": {"within_ms": str(60 * MINUTE_MS)}}
    yield "deduplicated", Kind("events", fields, models.first_of_each_key(rows, 60))
    yield "stores-and-timers", Kind("commands", {"module": "sdk-tour"}, COMMAND_RESULTS)
    upper_case = [(row.key, row.time, row.value.upper()) for row in _all_rows("commands")]
    yield "typed", Kind("commands", {"module": "typed-upper-case"}, upper_case)
    fields = {"module": "route-by-text", "config": {"text": "north", "others": "route"}, "extra_outputs": ["not-north"]}
    north = [row for row in rows if row.value["group"] == "north"]
    others = {"not-north": models.copies(row for row in rows if row not in north)}
    yield "north", Kind("events", fields, models.copies(north), others)
    rekeyed = [row._replace(key=row.value["group"]) for row in rows]
    yield "by-group", Kind("events", {"rekey": {"field": "group"}}, models.copies(rekeyed))
    yield "group-totals", Kind("by-group", TOTAL, models.global_window(rekeyed))


def _tables_and_joins():
    rows = _all_rows("stock")
    yield "table", Kind("stock", {"table": {}}, models.copies(rows))
    yield "table-with-history", Kind("stock", {"table": {"history_ms": DAY_MS}}, models.copies(rows))
    yield "shelf-sizes", Kind("stock", {"table": {"count_by": "shelf"}}, models.group_size_changes(rows, "shelf"))

    def join(type, kind, results, **fields):
        module = {"module": "json-pairs"} if kind == "left" else {}
        return Kind("orders", {"join": {"type": type, "with": "payments", "kind": kind, **fields}, **module}, results)

    rows = _all_rows("orders", "payments")
    grace = {"grace_ms": 30 * MINUTE_MS}
    reach = {"before_ms": 10 * MINUTE_MS, "after_ms": 20 * MINUTE_MS, **grace}
    for kind in ("inner", "left", "outer"):
        pairs = models.stream_stream_join(rows, "orders", kind, before=10, after=20)
        yield f"stream-stream-{kind}", join("stream-stream", kind, pairs, **reach)
        yield f"table-table-{kind}", join("table-table", kind, models.table_table_join(rows, "orders", kind))
        if kind != "outer":
            yield f"stream-table-{kind}", join("stream-table", kind, models.stream_table_join(rows, "orders", kind))
    results = models.stream_history_join(rows, "orders")
    yield "stream-table-history", join("stream-table", "left", results, history_ms=DAY_MS, **grace)


def _kinds():
    return dict(itertools.chain(_aggregates(), _transforms(), _tables_and_joins()))


BY_INTERVAL = [name for name in _kinds() if name.endswith("-interval")]
# These have an input of their own, and each is checked by its own function.
SHADOWED, CORRECTED, RETIRED, ALARMS = "shadowed", "corrected", "retired", "alarms"
SHADOW = f"{SHADOWED}-shadow"
ALARM_MS, TIME_TO_LIVE_MS = 30_000, 60_000
HTTP_CONSUMER = "groups/over-http/consumers/worker"


def deploy(node, modules):
    digests = {name: module["sha256"] for name, module in modules.items()}
    for topic in ("events", "orders", "payments", "stock", "commands", "validated", "encoded-keys"):
        node.create_topic(topic, 1, KEEP)
    node.create_topic("appended", 1, {**KEEP, "message.timestamp.type": "LogAppendTime"})
    node.create_topic("by-group", 3, KEEP)
    for name, kind in _kinds().items():
        _put(node, digests, name, kind.input, kind.fields)
    _write_rounds(node, BEFORE)
    _begin_reprocessing(node, digests)

    node.api("PUT", "topics/validated/plugins", {"validator": digests["required-fields"], "config": {"fields": "id"}})
    node.api("PUT", "topics/encoded-keys/plugins", {"key_serde": digests["json-binary-serde"]})
    records = {"records": [{"key": {"n": 7}, "value": 1, "timestamp": START_MS}]}
    node.api("POST", "topics/encoded-keys/records?key_format=json", records, {"idempotency-key": "recorded"})
    # The consumer stays in its group, so the offsets topic also holds a member.
    harness.wait_for(lambda: _poll(node), "the HTTP consumer gets a record")
    node.api("POST", f"{HTTP_CONSUMER}/commit", {})


def _put(node, digests, name, topic, fields):
    module = {"module": digests[fields["module"]]} if "module" in fields else {}
    body = {"input": topic, "from": "earliest", "output": name, "commit_interval_ms": 20, **fields, **module}
    node.api("PUT", f"processors/{name}", body)


def _begin_reprocessing(node, digests):
    for name in (SHADOWED, CORRECTED, RETIRED, ALARMS):
        node.create_topic(f"{name}-input", 1, KEEP)
        _put(node, digests, name, f"{name}-input", {"module": "sdk-tour"} if name == ALARMS else TOTAL)

    node.api("PUT", f"processors/{SHADOWED}/shadow", {"config": {**SUM, "aggregate": "max"}})
    _feed(node, SHADOWED, {"amount": 1}, {"amount": 2})
    _wait_until_read(node, SHADOW)

    # The last two rows become dead letters. The next version accepts them, and one of them is redriven.
    _feed(node, CORRECTED, {"amount": 1}, {"total": 2}, {"total": 4})
    _put(node, digests, CORRECTED, f"{CORRECTED}-input", {**TOTAL, "config": {**SUM, "value_field": "total"}})
    _wait_for_version(node, CORRECTED)
    node.api("POST", f"processors/{CORRECTED}/redrive", {"limit": 1})
    _wait_until_read(node, CORRECTED)

    _feed(node, RETIRED, {"amount": 1})
    node.api("DELETE", f"processors/{RETIRED}?keep_state=true")

    _feed(node, ALARMS, "put-for-a-minute soon-gone", f"alarm {ALARM_MS}")
    _pause(node, [ALARMS])
    assert not node.read(ALARMS, "auto"), "the alarm fired before its processor was paused"


def _feed(node, name, *values):
    """Writes rows with one key and the current time, and waits until the processor has read them."""
    node.write(f"{name}-input", [{"key": "a", **_value(value)} for value in values])
    _wait_until_read(node, name)


def _value(value):
    return {"value": value, "value_format": "text" if isinstance(value, str) else "json"}


def _write_rounds(node, rounds):
    for rows in rounds:
        for topic in dict.fromkeys(row.topic for row in rows):
            records = [
                {"key": row.key, "timestamp": START_MS + row.time * MINUTE_MS, **_value(row.value)}
                for row in rows
                if row.topic == topic
            ]
            node.write(topic, records)
        _wait_until_read(node, *_kinds())


def _wait_until_read(node, *names):
    for name in names:
        processor = node.get(f"processors/{name}")
        expected = {"position": node.ends(processor["input"])}
        if join := processor.get("join"):
            expected["right_position"] = node.ends(join["with"])
        _wait_for_tasks(node, name, state=["running"] * len(expected["position"]), **expected)


def _wait_for_tasks(node, name, **expected):
    def columns():
        status = node.get(f"processors/{name}/status")
        if status["state"] == "failed":
            raise harness.ServerError(f"processor {name} failed: {status}")
        return {field: [task.get(field) for task in status["tasks"]] for field in expected}

    until_equal(expected, columns, f"the status of {name}")


def _wait_for_version(node, name):
    """The status does not tell which version a task runs. A task that was paused starts with the latest."""
    _pause(node, [name])
    node.api("POST", f"processors/{name}/resume", {})
    _wait_until_read(node, name)


def _pause(node, names):
    for name in names:
        node.api("POST", f"processors/{name}/pause", {})
    for name in names:
        _wait_for_tasks(node, name, state=["paused"])


def _poll(node):
    return node.api("POST", f"{HTTP_CONSUMER}/poll", {"topics": ["events"], "limit": 1})["records"]


def snapshot(node):
    running = [*_kinds(), SHADOWED, SHADOW, CORRECTED]
    _wait_until_read(node, *running)
    # A stop or a restart writes the pending updates.
    found = stored.snapshot(node, changing_topics=BY_INTERVAL)
    del found["processors"]["processing-time"]["progress"]["stream_time"]
    found["bindings"] |= {name: node.get(f"topics/{name}/plugins") for name in ("validated", "encoded-keys")}
    return found | {"state": {name: _state(node, name) for name in running}}


def _state(node, name):
    """The entries of each store, with the partition of their task."""
    processor = node.get(f"processors/{name}")
    state = {store: [] for store in processor["stores"]}
    for store, partition in itertools.product(state, range(len(node.partitions(processor["input"])))):
        path = f"processors/{name}/state?store={store}&partition={partition}"
        # Another broker's status can be from before the restart.
        harness.wait_for(lambda: node.request("GET", path)[0] != 503, f"the task of {name} has restored its state")
        for entry in node.get(path)["entries"]:
            fields = ("key", "window_start", "window_end", "timestamp", "value")
            state[store].append(json.dumps([partition, *map(entry.get, fields)]))
    return state


def cases(node):
    """Continues everything that `deploy` left open."""
    _write_rounds(node, AFTER)
    yield "tables", _check_tables(node)
    # A pause writes the pending updates.
    _pause(node, BY_INTERVAL)
    for group in (_aggregates, _transforms, _tables_and_joins):
        yield f"results_of{group.__name__}", [line for each in group() for line in _check_results(node, *each)]
    for check in (_shadow, _redrive_and_rollback, _kept_state, _clock, _validator, _key_serde, _http_consumer):
        yield check.__name__.lstrip("_"), check(node)


def _check_results(node, name, kind):
    for topic, expected in {name: kind.results, **kind.others}.items():
        records = [record for record in node.read(topic, "auto") if record["key"] != CLOSING]
        if isinstance(expected, dict):
            found = _by_window(records)
            found = models.last_results(found) if name in BY_INTERVAL else found
            expected, found = ([[*window, sums] for window, sums in each.items()] for each in (expected, found))
        else:
            found = [(record["key"], _minute(record["timestamp"]), record["value"]) for record in records]
        expected = collections.Counter(_text(result) for result in expected if result[0] != CLOSING)
        found = collections.Counter(map(_text, found))
        assert expected, f"no result is expected in {topic}"
        yield from (f"{topic} lacks {result}" for result in expected - found)
        yield from (f"{topic} should not have {result}" for result in found - expected)


def _text(result):
    key, *times, value = result
    return json.dumps([key, *(time if time is None else float(time) for time in times), value], sort_keys=True)


def _minute(milliseconds):
    return None if milliseconds is None else fractions.Fraction(int(milliseconds) - START_MS, MINUTE_MS)


def _by_window(records):
    updates = collections.defaultdict(list)
    for record in records:
        headers = {header["name"]: header["value"] for header in record["headers"]}
        bounds = (_minute(headers.get(f"window.{bound}")) for bound in ("start", "end"))
        updates[record["key"], *bounds].append(record["value"])
    return updates


def _check_tables(node):
    rows = _all_rows("stock")
    for name, expected in (("table", rows), ("table-with-history", models.by_time(rows))):
        entries = node.get(f"processors/{name}/state")["entries"]
        found = models.table(models.by_time(Row(name, it["key"], it["timestamp"], it["value"]) for it in entries))
        yield from differences(sorted(models.table(expected).items()), sorted(found.items()), name)


def _values(node, topic):
    return [record["value"] for record in node.read(topic, "auto")]


def _shadow(node):
    _feed(node, SHADOWED, {"amount": 4})
    _wait_until_read(node, SHADOW)
    yield from differences([1, 3, 7], _values(node, SHADOWED), "sums")
    yield from differences([1, 2, 4], _values(node, f"{SHADOW}-output"), "maxima")
    comparison = node.get(f"processors/{SHADOWED}/shadow/comparison")
    yield from differences({"same": 1, "changed": 2, "missing": 0, "extra": 0}, comparison, "comparison")
    node.api("POST", f"processors/{SHADOWED}/shadow/promote", {})
    yield from differences("max", node.get(f"processors/{SHADOWED}")["config"]["aggregate"], "promoted")


def _redrive_and_rollback(node):
    yield from differences({"sent": 1, "remaining": 0}, node.api("POST", f"processors/{CORRECTED}/redrive", {}))
    _wait_until_read(node, CORRECTED)
    node.api("POST", f"processors/{CORRECTED}/rollback", {})
    _wait_for_version(node, CORRECTED)
    _feed(node, CORRECTED, {"amount": 8})
    yield from differences([1, 3, 7, 15], _values(node, CORRECTED), "sums")


def _kept_state(node):
    digests = {module["name"]: module["sha256"] for module in node.get("modules")["modules"]}
    _put(node, digests, RETIRED, f"{RETIRED}-input", TOTAL)
    _feed(node, RETIRED, {"amount": 2})
    return differences([1, 3], _values(node, RETIRED), "sums")


def _clock(node):
    """The timer and the time to live run out while the recording rests. A new recording is too young for that."""
    recorded_at = node.read(f"{ALARMS}-input", "auto")[0]["timestamp"]
    if time.time() * 1000 > recorded_at + ALARM_MS + TIME_TO_LIVE_MS:
        node.api("POST", f"processors/{ALARMS}/resume", {})
        harness.wait_for(lambda: _values(node, ALARMS), "the alarm fires")
        _feed(node, ALARMS, "get")
        yield from differences(["wall-clock", None], _values(node, ALARMS), "results")


def _validator(node):
    producer, errors = Producer({**node.client_config, "enable.idempotence": True}), []
    for value in ('{"name": 1}', '{"id": 1}'):
        producer.produce("validated", value, on_delivery=lambda error, _: errors.append(error and error.code()))
        producer.flush(TIMEOUT_SECONDS)
    yield from differences([KafkaError.INVALID_RECORD, None], errors, "errors")
    yield from differences([{"id": 1}], _values(node, "validated"), "records")


def _key_serde(node):
    node.api("POST", "topics/encoded-keys/records?key_format=json", {"records": [{"key": {"n": 7}, "value": 2}]})
    # The second is {"n": 7} in MessagePack.
    for key_format, key in (("json", {"n": 7}), ("base64", "gaFuBw==")):
        records = node.get(f"topics/encoded-keys/records?key_format={key_format}")["records"]
        yield from differences([key, key], [record["key"] for record in records], key_format)


def _http_consumer(node):
    return differences([{"offset": 1}], until(lambda: _poll(node), "the HTTP consumer gets a record"), "records")
