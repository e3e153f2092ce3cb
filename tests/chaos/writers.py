"""The actors that run transactions. Each transaction has one of these endings:

    commit, abort   EndTxn, with retries
    unanswered      The producer asks for a commit, and restarts without waiting for the response.
    fence           A successor starts in mid-transaction. The old producer goes on writing, and tries to commit.
    abandon         A producer with a short timeout writes and disappears. Only the timeout ends its transaction.
    failure         A call failed before the planned ending, and the producer restarted.
"""

import contextlib
import itertools
import json
import random
import time

from tests.chaos import pipeline
from tests.chaos.history import Actor
from tests.chaos.probes import OFFSETS_TOPIC, coordinator_partition, name_at_coordinator
from tests.chaos.transactions import Failed, LibraryProducer, RawProducer, retried

# How often each ending occurs in one shuffled cycle.
ENDINGS = {"commit": 13, "abort": 3, "fence": 2, "unanswered": 1, "abandon": 1}
# The first expires during most faults. The second lets a transaction outlive its leaders and its coordinator.
TIMEOUTS_MS = 5000, 40000
ABANDONED_TIMEOUT_MS = 3000
# Abandoned transactions take turns with these ids, so that the brokers' lists of producers stay short.
SPARE_IDS = 8
PAUSE_SECONDS_MAX = 0.8
FURTHER_RECORDS_MAX = 3
USERS = 16


class Writer(Actor):
    """Each transaction writes to two partitions of one source topic, to one of the other, and to some more."""

    def __init__(self, name, coordinator, producer_class, history, view):
        super().__init__(name, history)
        # librdkafka cannot send a commit without waiting for it.
        weights = {it: count for it, count in ENDINGS.items() if producer_class is RawProducer or it != "unanswered"}
        self.untried = set(weights)
        # When the last committed transaction began.
        self.committed_from = float("-inf")
        self._view, self._producer_class, self._producer = view, producer_class, None
        self._id = name_at_coordinator(name, coordinator)
        self._spare_ids = itertools.cycle(f"{name}-spare-{number}" for number in range(SPARE_IDS))
        self._numbers = itertools.count()
        cycles = (random.sample(list(weights), sum(weights.values()), counts=weights.values()) for _ in itertools.count())
        # The faults begin once each ending has worked. On a busy machine, the first attempt can run into its timeout.
        first = iter(lambda: next((it for it in weights if it in self.untried), None), None)
        self._endings = itertools.chain(first, itertools.chain.from_iterable(cycles))

    def step(self):
        try:
            self._producer = self._producer or self._start()
            name = f"{self.name}:{next(self._numbers)}"
            records, offsets = self.contents(name)
            if records or offsets:
                self._record(name, records, offsets)
            else:
                time.sleep(PAUSE_SECONDS_MAX / 2)
        except Failed as error:
            self.history.add("note", text=f"{self.name}: {error}")
            self._discard_producer()
            time.sleep(random.uniform(0, PAUSE_SECONDS_MAX))

    def finish(self):
        """Only a successor ends the transaction of a failed producer before its timeout."""
        while self._producer is None:
            with contextlib.suppress(Failed):
                self._producer = self._start()
        self._discard_producer()

    def contents(self, name):
        """Returns the records of a transaction, and the offsets in `payments` that it commits."""
        first, second = random.sample(pipeline.SOURCES, 2)
        partitions = range(pipeline.PARTITIONS)
        places = [*((first, it) for it in random.sample(partitions, 2)), (second, random.choice(partitions))]
        for _ in range(random.randint(0, FURTHER_RECORDS_MAX)):
            places.append((random.choice(pipeline.SOURCES), random.choice(partitions)))
        now = time.time_ns() // 1_000_000
        values = ({"id": f"{name}/{it}", "user": f"user-{random.randrange(USERS)}", "at": now} for it in range(len(places)))
        return [(*place, json.dumps(value)) for place, value in zip(places, values)], {}

    def _start(self):
        return self._producer_class(self._view, self._id, random.choice(TIMEOUTS_MS))

    def _discard_producer(self):
        if self._producer:
            self._producer.close()
        self._producer = None

    def _record(self, name, records, offsets):
        """Runs a transaction. `result` always holds what is known, so that a failure can interrupt it anywhere."""
        began, result = time.monotonic(), {"ending": "failure", "outcome": "aborted"}
        try:
            self._transact(next(self._endings), records, offsets, result)
        finally:
            self.history.add("transaction", name=name, size=len(records), **result)
            self.untried.discard(result["ending"])
        if result["outcome"] == "committed":
            self.committed_from = began

    def _transact(self, ending, records, offsets, result):
        if ending == "abandon":
            with contextlib.closing(self._producer_class(self._view, next(self._spare_ids), ABANDONED_TIMEOUT_MS)) as it:
                self._begin(it, records, offsets)
            result["ending"] = ending
            return
        middle = random.randint(min(1, len(records)), len(records))
        self._begin(self._producer, records[:middle], offsets)
        # Most faults should meet an open transaction.
        time.sleep(random.uniform(0, PAUSE_SECONDS_MAX))
        if ending == "fence":
            self._fence(records[middle:], result)
            return
        self._producer.write(records[middle:])
        result["ending"] = ending
        if ending == "abort":
            self._producer.end(commits=False)
        elif ending == "commit":
            self._commit(result)
        else:
            result["outcome"] = "unknown"
            self._producer.commit_without_waiting()
            self._discard_producer()

    def _begin(self, producer, records, offsets):
        producer.write(records)
        if offsets:
            producer.add_offsets(pipeline.COPIER, pipeline.PAYMENTS, offsets)

    def _commit(self, result):
        result["outcome"] = "unknown"
        try:
            self._producer.end(commits=True)
        except Failed as error:
            if error.is_refused:
                result["outcome"] = "aborted"
            raise
        result["outcome"] = "committed"

    def _fence(self, records, result):
        with contextlib.closing(self._producer) as zombie:
            self._producer = self._start()
            result["ending"] = "fence"
            with contextlib.suppress(Failed):
                zombie.write(records)
            with contextlib.suppress(Failed):
                zombie.end(commits=True)
                result["outcome"] = "committed"


class Copier(Writer):
    """A read-process-write loop. It copies each partition of `payments` to the same partition of `copies`.

    It remembers no position. Each transaction starts at the group's stable offsets, so a wrong one repeats or skips copies.
    """

    def __init__(self, history, view):
        super().__init__(pipeline.COPIER, 0, RawProducer, history, view)

    def contents(self, name):
        def stable_offsets(node, _):
            return node.committed(pipeline.COPIER, range(pipeline.PARTITIONS), pipeline.PAYMENTS, stable=True)

        records, offsets = [], {}
        coordinator = OFFSETS_TOPIC, coordinator_partition(pipeline.COPIER)
        for partition, offset in retried(self._view, coordinator, stable_offsets).items():
            key, start = (pipeline.PAYMENTS, partition), max(offset, 0)
            values, end = retried(self._view, key, lambda node, epoch: node.fetch_committed(*key, epoch, start))
            for value in values:
                copy = {"id": f"{name}/{len(records)}", "source": json.loads(value)["id"]}
                records.append((pipeline.COPIES, partition, json.dumps(copy)))
            if end > start:
                offsets[partition] = end
        return records, offsets


def of_sources(history, view):
    """One writer for each transaction coordinator."""
    classes = LibraryProducer, RawProducer, RawProducer
    return [Writer(name, number, classes[number], history, view) for number, name in enumerate(pipeline.WRITERS)]
