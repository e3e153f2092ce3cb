"""The input of the pipelines in pipeline-files, and the results that they must write. Times are in minutes.

Recordings hold PRODUCTS and the rows of BEFORE, so these must not change.

The results do not depend on pace. Event times rise from row to row across all partitions, except in two sales. Each of
those is late, or in time, by the stream time of either partition. A round has only one side of a join.
"""

import datetime
import fractions
import itertools
import math
import typing
from collections.abc import Iterable, Iterator

from tests.released import models
from tests.released.kinds import CALENDAR, CLOSING, DUE_MINUTES, MINUTE_MS, START, START_MS
from tests.released.models import Row

Minute = int | float | fractions.Fraction
Window = tuple[Minute | None, Minute | None]

MILLISECOND = fractions.Fraction(1, MINUTE_MS)


class Result(typing.NamedTuple):
    key: str
    time: Minute
    value: typing.Any
    window: Window = (None, None)


class Sale(typing.NamedTuple):
    """The shops a and b are in partition 0, and d and f in partition 1."""

    shop: str
    minute: int
    user: str
    order: int
    sku: str


def _text_of(minute: int) -> str:
    return (START + datetime.timedelta(minutes=minute)).strftime("%FT%TZ")


def _sales(first_power: int, *sales: Sale) -> list[Row]:
    """Each amount is another power of two, so a sum tells which rows it covers."""
    rows = []
    for power, sale in enumerate(sales, first_power):
        value = {"user": sale.user, "order": sale.order, "sku": sale.sku, "amount": 2**power, "weight": power + 1}
        value["tags"] = ["new", "gift"][: power % 3]
        value["at"] = _text_of(sale.minute)
        value["due"] = START_MS + (sale.minute + DUE_MINUTES) * MINUTE_MS
        rows.append(Row("sales", sale.shop, sale.minute, value))
    return rows


def _held(sales: list[Row]) -> list[Row]:
    """The sales of partition 1."""
    return [row._replace(topic="held-sales") for row in sales if row.key in ("d", "f", f"{CLOSING}-1")]


def _orders(*orders: tuple[str, int]) -> list[Row]:
    return [Row("orders", shop, minute, {"shop": shop, "ordered": minute}) for shop, minute in orders]


def _payments(*payments: tuple[str, int]) -> Iterator[Row]:
    """Each payment has a delivery, whose key is not its shop."""
    for shop, minute in payments:
        yield Row("payments", shop, minute, {"paid": minute})
        yield Row("deliveries", f"van-{minute}", minute, {"shop": shop, "at": _text_of(minute)})


def _closing(day: int) -> list[Row]:
    """These rows close what is open in each partition. Their own results are ignored."""
    minute = day * 24 * 60
    keys = [f"{CLOSING}-0", f"{CLOSING}-1"]
    sales = _sales(20, *(Sale(key, minute, key, minute, "mug") for key in keys))
    crowd = Row("crowds", CLOSING, minute, {"visitors": [0]})
    return [*sales, *_held(sales), crowd, *_orders(*((key, minute) for key in keys))]


PRODUCTS = [
    Row("products", "kettle", 0, {"name": "Pot"}),
    Row("products", "mug", 0, {"name": "Mug"}),
    Row("products", "retired", 0, {"name": "Old Kettle"}),
    Row("products", "kettle", 1, {"name": "Kettle"}),
    Row("products", "retired", 1, None),
]
FIRST_SALES = _sales(
    0,
    Sale("a", 5, "ada", 1, "kettle"),
    Sale("d", 15, "bob", 2, "mug"),
    Sale("b", 20, "ada", 1, "kettle"),
    Sale("f", 40, "cy", 3, "retired"),
    Sale("a", 65, "bob", 4, "kettle"),
    Sale("d", 70, "ada", 1, "mug"),
    Sale("b", 80, "cy", 5, "mug"),
    Sale("a", 96, "bob", 6, "kettle"),
    Sale("d", 97, "ada", 7, "kettle"),
)
SECOND_SALES = _sales(
    len(FIRST_SALES),
    # This one is late only if stream time was restored.
    Sale("a", 7, "bob", 8, "mug"),
    # This one bridges two open sessions.
    Sale("d", 85, "ada", 9, "kettle"),
    Sale("b", 110, "cy", 6, "kettle"),
    Sale("f", 119, "dee", 7, "retired"),
    Sale("a", 125, "ada", 10, "kettle"),
    Sale("d", 145, "bob", 6, "mug"),
    Sale("f", 150, "cy", 11, "mug"),
)
# The pipelines read each round to its end before the next.
BEFORE = [
    [
        *FIRST_SALES,
        *_held(FIRST_SALES),
        *_payments(("a", 10), ("b", 12), ("d", 14), ("e", 16)),
        Row("crowds", "fair", 1, {"visitors": list(range(2000))}),
        Row("items", "tea", 1, {"amount": 1}),
        Row("items", "milk", 2, {"amount": 2}),
    ],
    _orders(("a", 18), ("c", 20), ("f", 22)),
]
AFTER = [
    [
        *SECOND_SALES,
        *_held(SECOND_SALES),
        *_payments(("f", 24), ("a", 26)),
        Row("payments", "b", 27, None),
        # The count is 2,000 if the sketch was lost, and 4,000 if its hash function has changed.
        Row("crowds", "fair", 2, {"visitors": list(range(1000, 3000))}),
        Row("items", "tea", 3, {"amount": 4}),
    ],
    _orders(("d", 30), ("b", 32), ("a", 34)),
]
# The second day closes the first in `hourly`, whose results then move the stream time of `downstream`.
CLOSING_ROUND = _closing(day=40) + _closing(day=41)


def _rows(*topics: str) -> list[Row]:
    return [row for rows in BEFORE + AFTER for row in rows if row.topic in topics]


def _by(field: str, rows: list[Row]) -> list[Row]:
    return [row._replace(key=row.value[field]) for row in rows]


def _copies(rows: Iterable[Row]) -> list[Result]:
    return [Result(row.key, row.time, row.value) for row in rows]


def _covered(amount: int, rows: list[Row]) -> list[Row]:
    return models.by_time(row for row in rows if row.value["amount"] & amount)


def _updates(sums: dict[tuple, list[int]], rows: list[Row]) -> list[Result]:
    """The results for the sums of a window model."""
    return [
        Result(key, _covered(amount, rows)[-1].time, {"amount": amount}, (start, end))
        for (key, start, end), amounts in sums.items()
        for amount in amounts
    ]


def _finals(sums: dict[tuple, list[int]], includes_end: bool = False) -> list[Result]:
    """A pipeline's final result has the time of its window's last millisecond."""
    return [
        Result(key, end if includes_end else end - MILLISECOND, {"amount": amount}, (start, end))
        for (key, start, end), (amount,) in models.last_results(sums).items()
    ]


def _bounds(size: int, advance: int) -> list[tuple[int, int]]:
    """Minute -60 is an even hour in UTC."""
    return [(start, start + size) for start in range(-60, 240, advance)]


def _tumbling(rows: list[Row], size: int, grace: float) -> list[Result]:
    return _finals(models.aligned_windows(rows, _bounds(size, size), grace))


def _two_hour_totals(results: list[Result]) -> list[Result]:
    """No result of an earlier aggregate is late."""
    return _tumbling([Row("", "all", result.time, result.value) for result in results], 120, math.inf)


def _with_all_functions(result: Result, rows: list[Row]) -> Result:
    sales = [row.value for row in _covered(result.value["amount"], rows)]
    weights = sorted(sale["weight"] for sale in sales)
    fields = {
        "sales": len(sales),
        "kettles": sum(sale["sku"] == "kettle" for sale in sales),
        "lightest": weights[0],
        "latest": sales[-1]["at"],
        "tenfold_average": 10 * sum(weights) // len(weights),
        "median": weights[(len(weights) - 1) // 2],
        "orders": len({sale["order"] for sale in sales}),
        "first_order": sales[0]["order"],
        "last_order": sales[-1]["order"],
        "start_ms": START_MS + result.window[0] * MINUTE_MS,
    }
    return result._replace(value=result.value | fields)


def _windows() -> dict[str, list[Result]]:
    sales = _rows("sales")
    by_user = _by("user", sales)
    due = [row._replace(time=row.time + DUE_MINUTES) for row in sales]
    midnights = [(datetime.datetime.fromisoformat(day) - START).total_seconds() // 60 for day in CALENDAR["day"]]
    days = models.aligned_windows(sales, list(itertools.pairwise(midnights)), grace=30)
    hours = _tumbling(by_user, 60, grace=10)

    return {
        "hourly": [_with_all_functions(result, by_user) for result in hours],
        "late-sales": [Result(*late) for late in models.late_for_tumbling(by_user, 60, grace=10)],
        "downstream": _two_hour_totals(hours),
        "rolled-up": _two_hour_totals(_tumbling(sales, 30, grace=10)),
        "hopping": _updates(models.aligned_windows(due, _bounds(60, 30), grace=10), due),
        "sliding": _finals(models.sliding_windows(by_user, 60, 10, MILLISECOND), includes_end=True),
        "sessions": _finals(models.sessions(by_user, gap=20, grace=30), includes_end=True),
        "daily": _updates(models.last_results(days), sales),
        "totals": _updates(models.last_results(models.global_window(by_user)), by_user),
        "thousands": [Result("fair", 60 - MILLISECOND, {"thousands": 3}, (0, 60))],
    }


def _screened() -> dict[str, list[Result]]:
    products = models.table(PRODUCTS)
    passed, routed, rejected = [], [], []
    for row in _rows("sales"):
        sale = {field: value for field, value in row.value.items() if field not in ("at", "due")}
        if sale["weight"] == 2:
            continue

        if sale["weight"] % 5 == 0:
            routed.append(Result(row.key, row.time, sale))
        elif sale["sku"] not in products:
            rejected.append(Result(row.key, row.time, row.value))
        elif products[sale["sku"]]["name"] == "Kettle":
            value = {"name": "Kettle", "details": [sale["amount"] * 15 / 1000, sale["user"].upper()]}
            passed += [Result(f"{tag}-{row.key}", row.time, value) for tag in sale["tags"]]

    return {"screened": passed, "every-fifth": routed, "screened.source-dead-letter": rejected}


def _deduplicated(rows: list[Row], ids: list[typing.Any], within: float) -> list[Result]:
    kept_at, kept = {}, []
    for (row, now), row_id in zip(models.with_stream_time(rows), ids):
        is_late = now - row.time > within
        is_repeated = row_id in kept_at and row.time - kept_at[row_id] < within
        if not is_late and not is_repeated:
            kept_at[row_id] = row.time
            kept.append(row)
    return _copies(kept)


def _records() -> dict[str, list[Result]]:
    sales = _rows("sales")
    by_user = _by("user", sales)

    return {
        **_screened(),
        "tags": [Result(row.key, row.time, {"tag": tag}) for row in sales for tag in row.value["tags"]],
        "unique-orders": _deduplicated(sales, [row.value["order"] for row in sales], within=30),
        "unique-shops": _deduplicated(sales, [row.key for row in sales], within=40),
        "new-users": _deduplicated(by_user, [row.key for row in by_user], within=math.inf),
        "module-sums": [result._replace(value=result.value["amount"]) for result in _tumbling(by_user, 60, grace=10)],
    }


def _joined(pairs: Iterable[tuple]) -> list[Result]:
    """A pipeline adds the right side to the left as a field."""
    return [Result(key, time, pair and {**(pair[0] or {}), "partner": pair[1]}) for key, time, pair in pairs]


def _joins() -> dict[str, list[Result]]:
    payments = _rows("orders", "payments")
    deliveries = _by("shop", _rows("orders", "deliveries"))

    return {
        "paid": _joined(models.stream_table_join(payments, "orders", "left")),
        "paid-at-the-time": _joined(models.stream_history_join(payments, "orders")),
        "delivered": _joined(models.stream_stream_join(deliveries, "orders", "outer", before=19, after=9)),
        "accounts": _joined(models.table_table_join(payments, "orders", "outer")),
    }


def _labels() -> dict[str, list[Result]]:
    items = _rows("items")
    totals = _updates(models.global_window(items), items)
    return {"labels": [total._replace(value={"text": total.key.upper(), "copies": total.value["amount"]}) for total in totals]}


# By file, and then by topic.
RESULTS = {
    "windows.yaml": _windows(),
    "joins.yaml": _joins(),
    "records.yaml": _records(),
    "labels.yaml": _labels(),
    "held.yaml": {"held": _tumbling(_by("user", _rows("held-sales")), 60, grace=10)},
}
