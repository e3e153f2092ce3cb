"""The properties of transactions and of exactly-once processors. See checkers.py, and pipeline.py for the topics.

A transaction with an unknown outcome may be committed or aborted, but only as a whole.
"""

import collections
import itertools
import json
from collections.abc import Hashable, Iterable, Iterator
from typing import Any

from tests.chaos import pipeline

# For retries on connections that a fault has broken, and for a busy machine.
TIMEOUT_MARGIN_SECONDS = 30
# The topics that the test's own transactions write.
WRITTEN = (*pipeline.SOURCES, pipeline.COPIES)


def committed_records(evidence: Any, *topics: str) -> Iterator[pipeline.Record]:
    return (record for (topic, _), log in evidence.committed.items() if topic in topics for record in log)


def differences(expected: Iterable[Hashable], found: Iterable[Hashable]) -> Iterator[str]:
    """Describes each item that is found too often or too rarely. The order does not matter."""
    expected_counts = collections.Counter(expected)
    found_counts = collections.Counter(found)

    for item in expected_counts | found_counts:
        if found_counts[item] != expected_counts[item]:
            yield f"{item} is there {found_counts[item]} times in place of {expected_counts[item]}"


def _field(record, name):
    return json.loads(record.value)[name]


def _transaction_of(value):
    return json.loads(value)["id"].split("/")[0]


def _visible_sizes(evidence):
    """Transaction → the number of its different records in the final read."""
    ids = {_field(record, "id") for record in committed_records(evidence, *WRITTEN)}
    return collections.Counter(it.split("/")[0] for it in ids)


def _first_difference(expected, found):
    for position, pair in enumerate(itertools.zip_longest(expected, found)):
        if pair[0] != pair[1]:
            return f"record {position} is {pair[1]} in place of {pair[0]}"
    return None


def outcomes(evidence):
    """(writer, outcome) → the number of transactions."""
    return collections.Counter((it["name"].split(":")[0], it["outcome"]) for it in evidence.of_kind("transaction"))


def nothing_aborted_is_read(evidence):
    aborted = {it["name"] for it in evidence.of_kind("transaction") if it["outcome"] == "aborted"}
    for event in evidence.of_kind("seen"):
        if event["topic"] != pipeline.COUNTS and _transaction_of(event["value"]) in aborted:
            yield f"read during the run: {event}"
    for (topic, partition), log in (evidence.committed or {}).items():
        for record in log if topic != pipeline.COUNTS else ():
            if _transaction_of(record.value) in aborted:
                yield f"in the final read of {topic}-{partition}: {record}"


def fenced_producers_cannot_commit(evidence):
    return (str(it) for it in evidence.of_kind("transaction") if (it["ending"], it["outcome"]) == ("fence", "committed"))


def transactions_end_by_their_timeout(evidence):
    reported = set()
    for event in evidence.of_kind("overdue"):
        if min(event["seconds"], event["calm_seconds"]) > TIMEOUT_MARGIN_SECONDS and event["what"] not in reported:
            reported.add(event["what"])
            yield str(event)


def no_committed_record_is_lost(evidence):
    sizes = _visible_sizes(evidence)
    for event in evidence.of_kind("transaction"):
        if event["outcome"] == "committed" and sizes[event["name"]] < event["size"]:
            yield f"{sizes[event['name']]} records are visible: {event}"


def no_transaction_is_torn(evidence):
    sizes = _visible_sizes(evidence)
    for event in evidence.of_kind("transaction"):
        if sizes[event["name"]] not in (0, event["size"]):
            yield f"{sizes[event['name']]} records are visible: {event}"


def no_committed_record_is_repeated(evidence):
    counts = collections.Counter(_field(record, "id") for record in committed_records(evidence, *WRITTEN))
    return (f"{name} is there {count} times" for name, count in counts.items() if count > 1)


def committed_reads_never_change(evidence):
    """The reader that ran through the faults saw exactly what the final read finds."""
    remaining = {key: iter(log) for key, log in evidence.committed.items()}
    for event in evidence.of_kind("seen"):
        # After a difference, all later records of the partition would differ too.
        if (key := (event["topic"], event["partition"])) in remaining:
            final = next(remaining[key], None)
            if final != tuple(event[name] for name in pipeline.Record._fields):
                yield f"the final read has {final} in place of {event}"
                del remaining[key]
    for key, records in remaining.items():
        yield from (f"only the final read of {key} has {it}" for it in itertools.islice(records, 1))


def each_payment_is_copied_once(evidence):
    for (topic, partition), payments in evidence.committed.items():
        if topic == pipeline.PAYMENTS:
            sources = (_field(it, "source") for it in evidence.committed[pipeline.COPIES, partition])
            if difference := _first_difference((_field(it, "id") for it in payments), sources):
                yield f"{pipeline.COPIES}-{partition}: {difference}"


def each_order_is_rekeyed_once(evidence):
    expected = ((_field(order, "user"), order.value) for order in committed_records(evidence, pipeline.ORDERS))
    found = ((order.key, order.value) for order in committed_records(evidence, pipeline.BY_USER))
    return differences(expected, found)


def counts_are_exact(evidence):
    """The results for a user and a window with n committed orders are 1, 2, … n."""
    orders = (json.loads(it.value) for it in committed_records(evidence, pipeline.ORDERS))
    expected = collections.Counter((it["user"], it["at"] - it["at"] % pipeline.WINDOW_MS) for it in orders)
    found = collections.defaultdict(list)
    for record in committed_records(evidence, pipeline.COUNTS):
        found[record.key, record.window].append(record.value)
    for pane in {**expected, **found}:
        if found[pane] != [str(count) for count in range(1, expected[pane] + 1)]:
            yield f"{pane} has {expected[pane]} orders, but the results {found[pane]}"


def nothing_stays_open(evidence):
    return iter(evidence.still_open)


def enough_transactions_ran(evidence):
    """The run waits for one transaction with each ending at its start, and for a commit after most faults."""
    counts, faults = outcomes(evidence), len(evidence.recoveries)
    for writer in (*pipeline.WRITERS, pipeline.COPIER):
        for outcome, least in (("committed", 1 + faults // 3), ("aborted", 1 + faults // 10)):
            if counts[writer, outcome] < least:
                yield f"{writer} has {counts[writer, outcome]} {outcome} transactions, and {faults} faults need {least}"
    if not any(outcome == "unknown" for _, outcome in counts):
        yield "no transaction has an unknown outcome"


def applicable(evidence):
    found = [nothing_aborted_is_read, fenced_producers_cannot_commit, transactions_end_by_their_timeout]
    if evidence.committed is not None:
        found += [no_committed_record_is_lost, no_transaction_is_torn, no_committed_record_is_repeated]
        found += [committed_reads_never_change, each_payment_is_copied_once, each_order_is_rekeyed_once]
        found += [counts_are_exact, nothing_stays_open, enough_transactions_ran]
    return found
