"""The pipelines whose instructions `budgets.py` counts. Each gets one batch of orders at a time, in one partition."""

import contextlib
import dataclasses
import itertools
import json
from collections.abc import Callable, Iterator

from tests.bench import cost
from tests.harness import server as harness
from tests.harness import wire

# A task takes so many records in one step.
RECORDS, CUSTOMERS = 1000, 20
FIRST_MS, WINDOW_MS = 1_700_000_040_000, 60_000
SECONDS_MAX = 120


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    steps: list[dict[str, object]]
    # The number of results after so many batches.
    results: Callable[[int], int] = lambda batches: batches * RECORDS


BY_CUSTOMER: dict[str, object] = {"key": "value.customer"}
MINUTES = {"window": {"type": "tumbling", "size": "1m"}, "emit": "final"}
FIGURES = {"orders": "count()", "total": "sum(value.cents)", "highest": "max(value.cents)"}
CASES = (
    Case("reshape", [{"set": {"path": 'value.url.split("/")', "euros": "value.cents / 100"}}, {"remove": ["url"]}]),
    # Each batch closes the windows of the one before.
    Case("aggregate", [BY_CUSTOMER, {"aggregate": MINUTES | {"fields": FIGURES}}], lambda batches: (batches - 1) * CUSTOMERS),
    Case("best", [BY_CUSTOMER, {"aggregate": {"window": {"type": "global"}, "fields": {"best": "top(5, value.cents, value)"}}}]),
    Case("join", [BY_CUSTOMER, {"join": {"topic": "customers", "type": "stream-table", "as": "buyer"}}]),
)


def compact(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def order(number: int) -> bytes:
    url = f"https://shop.example/items/{number % 97}/details?from=search"
    return compact({"id": 100_000 + number, "customer": f"c{number % CUSTOMERS}", "cents": number * 7919 % 50_000, "url": url})


def prepare(node: cost.Node, connection: wire.Connection) -> None:
    node.api("POST", "topics", {"name": "customers", "partitions": 1, "configs": {"retention.ms": "-1"}})
    customers = [(b"c%d" % number, compact({"name": f"Customer {number}", "country": "KE"})) for number in range(CUSTOMERS)]
    connection.produce("customers", 0, wire.batch_of(customers, timestamp=FIRST_MS - WINDOW_MS))


@contextlib.contextmanager
def running(node: cost.Node, connection: wire.Connection, case: Case) -> Iterator[Callable[[], None]]:
    """Gives the work of one round: it writes a batch, and waits for its results."""
    orders, batches = [(None, order(number)) for number in range(RECORDS)], itertools.count(1)
    topic, path = f"{case.name}-orders", f"pipelines/{case.name}"

    def has_passed(batch: int) -> bool:
        last = node.get(f"{path}/status")["steps"][-1]
        # A join also receives the customers.
        return bool(last["received"] >= batch * RECORDS and last["passed"] == case.results(batch))

    def work() -> None:
        batch = next(batches)
        connection.produce(topic, 0, wire.batch_of(orders, timestamp=FIRST_MS + batch * WINDOW_MS))
        harness.wait_for(lambda: has_passed(batch), f"pipeline {case.name} has processed batch {batch}", SECONDS_MAX)

    node.api("POST", "topics", {"name": topic, "partitions": 1, "configs": {"retention.ms": "-1"}})
    node.api("PUT", path, {"from": topic, "start": "earliest", "steps": case.steps, "to": f"{case.name}-results"})
    # The first batch closes no window, and finds no state.
    work()
    yield work
    node.api("DELETE", path)
