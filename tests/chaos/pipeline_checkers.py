"""The properties of the pipelines of `--pipelines`. Their results are compared with the committed input. See checkers.py."""

import collections
import enum
import itertools
import json
from collections.abc import Callable, Iterator
from typing import Any

from tests.chaos import pipeline
from tests.chaos.transaction_checkers import committed_records, differences

RUNNING_TOTALS = "running-totals"
TOTALS = "totals"
PAIRS = "pairs"
# Topic → the key and the value of each committed record.
Results = dict[str, list[tuple[str, dict[str, Any]]]]


class Form(enum.Enum):
    """What a record in a repartition topic is."""

    WHOLE_RECORD = enum.auto()
    PARTIAL_RESULT = enum.auto()
    PROGRESS = enum.auto()


# Pipeline → the number of committed records of each form that were seen in its repartition topic.
Forms = dict[str, collections.Counter[Form]]


def _counts(evidence: Any, topic: str) -> Iterator[tuple[str, int, list[int]]]:
    """Yields each user, the number of that user's orders, and the counts in the topic."""
    orders = collections.Counter(json.loads(order.value)["user"] for order in committed_records(evidence, pipeline.ORDERS))
    found = collections.defaultdict(list)
    for user, value in evidence.pipeline_results[topic]:
        found[user].append(value["orders"])

    return ((user, orders[user], found[user]) for user in {*orders, *found})


def running_totals_count_each_order_once(evidence: Any) -> Iterator[str]:
    for user, orders, counts in _counts(evidence, RUNNING_TOTALS):
        if counts != list(range(1, orders + 1)):
            yield f"{user} has {orders} orders, but the results {counts}"


def totals_rise_to_the_number_of_orders(evidence: Any) -> Iterator[str]:
    for user, orders, counts in _counts(evidence, TOTALS):
        is_rising = all(earlier < later for earlier, later in itertools.pairwise(counts))
        if not is_rising or counts[-1:] != [orders]:
            yield f"{user} has {orders} orders, but the results {counts}"


def each_order_meets_each_payment_of_its_transaction_once(evidence: Any) -> Iterator[str]:
    payments = collections.defaultdict(list)
    for record in committed_records(evidence, pipeline.PAYMENTS):
        payment = json.loads(record.value)["id"]
        payments[payment.split("/")[0]].append(payment)

    orders = (json.loads(record.value)["id"] for record in committed_records(evidence, pipeline.ORDERS))
    expected = ((order, payment) for order in orders for payment in payments[order.split("/")[0]])
    found = ((value["order"], value["payment"]) for _, value in evidence.pipeline_results[PAIRS])
    return differences(expected, found)


def totals_are_sent_as_partial_results(evidence: Any) -> Iterator[str]:
    """A pipeline that sends partial results may still send some records whole."""
    forms = evidence.pipeline_forms[TOTALS]
    if forms[Form.PARTIAL_RESULT] <= forms[Form.WHOLE_RECORD]:
        yield describe_forms(TOTALS, forms)


def running_totals_and_pairs_are_sent_as_whole_records(evidence: Any) -> Iterator[str]:
    for name in (RUNNING_TOTALS, PAIRS):
        forms = evidence.pipeline_forms[name]
        if forms[Form.PARTIAL_RESULT] or not forms[Form.WHOLE_RECORD]:
            yield describe_forms(name, forms)


def describe_forms(name: str, forms: collections.Counter[Form]) -> str:
    return f"the repartition topic of {name} had {forms[Form.WHOLE_RECORD]} whole records and {forms[Form.PARTIAL_RESULT]} partial results"


def applicable(evidence: Any) -> list[Callable[[Any], Iterator[str]]]:
    found: list[Callable[[Any], Iterator[str]]] = []
    if evidence.pipeline_forms is not None:
        found += [totals_are_sent_as_partial_results, running_totals_and_pairs_are_sent_as_whole_records]
    if evidence.pipeline_results is not None and evidence.committed is not None:
        found += [running_totals_count_each_order_once, totals_rise_to_the_number_of_orders, each_order_meets_each_payment_of_its_transaction_once]
    return found
