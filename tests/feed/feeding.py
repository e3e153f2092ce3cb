"""Replays a data set into a topic and writes each row once, even across failures.

The feed partitions by key as Kafka's Java client does, so it knows the rows of each partition in advance. After a
restart or a lost response, the end offsets show where to continue. The feed must be the topic's only producer: each
record from another producer makes it skip one row.
"""

import time

from tests.harness.api_client import Unreachable
from tests.harness.murmur2 import partition_of

ROWS_PER_REQUEST_MAX = 500
# The interval between the requests of a paced feed, and between attempts to reconnect.
TICK_SECONDS = 0.25
FULL_SPEED = float("inf")


class Feed:
    def __init__(self, api, data, rows_per_second, rounds=None, topic=None):
        """If `rounds` is None, the feed never ends."""
        self.topic = topic or data.name
        self._api = api
        self._data = data
        self._rate = rows_per_second
        self._rounds = rounds
        self._partitions = None
        self._next = []

    def _find_partitions(self, count):
        """Lists the row indices of each partition."""
        self._partitions = [[] for _ in range(count)]
        for index, row in enumerate(self._data.rows):
            self._partitions[partition_of(row.key.encode(), count)].append(index)

    def resume(self):
        """Reads the end offsets to find the rows that are already written."""
        self._next = self._api.ends(self.topic)
        if self._partitions is None or len(self._partitions) != len(self._next):
            self._find_partitions(len(self._next))

    def _peek(self):
        """Returns the next row's number across all rounds and its partition, or None at the end."""
        best = None
        for partition, indices in enumerate(self._partitions):
            if indices:
                number, position = divmod(self._next[partition], len(indices))
                candidate = (number * len(self._data) + indices[position], partition)
                best = candidate if best is None else min(best, candidate)
        if self._rounds is not None and best[0] >= self._rounds * len(self._data):
            return None
        return best

    @property
    def sent(self):
        """The number of rows written."""
        return sum(self._next)

    @property
    def is_finished(self):
        return self._peek() is None

    def _take(self, count):
        records = []
        while len(records) < count and (found := self._peek()) is not None:
            number, partition = found
            number, index = divmod(number, len(self._data))
            value = self._data.value(index, number)
            # The value is already JSON, so `send` inserts it verbatim.
            records.append((self._data.rows[index].key, value, partition))
            self._next[partition] += 1
        return records

    def send(self, count):
        """Sends up to `count` rows and returns their number. After Unreachable, call `resume`."""
        records = self._take(min(count, ROWS_PER_REQUEST_MAX))
        if not records:
            return 0
        body = ",".join(
            f'{{"key":"{key}","partition":{partition},"value":{value}}}' for key, value, partition in records
        )
        status, response = self._api.call("POST", f"/api/v1/topics/{self.topic}/records", f'{{"records":[{body}]}}')
        if status != 200:
            errors = [one["error"]["detail"] for one in response["offsets"] if "error" in one]
            raise Unreachable(f"{len(errors)} of {len(records)} rows were not written: {errors[0]}")
        return len(records)

    def run(self, stop, log):
        """Feeds until the Event `stop` is set or all rounds are sent. Retries while the node is unreachable."""
        lost = False
        while not stop.is_set():
            try:
                self.resume()
                if lost:
                    log(f"{self.topic}: resumed after {self.sent} rows")
                lost = False
                self._run_connected(stop)
                return
            except Unreachable as error:
                if not lost and not stop.is_set():
                    log(f"{self.topic}: {error}; waiting for the node")
                lost = True
                stop.wait(TICK_SECONDS)

    def _run_connected(self, stop):
        begin, sent = time.monotonic(), 0
        while not stop.is_set() and not self.is_finished:
            if self._rate == FULL_SPEED:
                sent += self.send(ROWS_PER_REQUEST_MAX)
                continue
            due = int((time.monotonic() - begin) * self._rate) - sent
            if due <= 0:
                stop.wait(TICK_SECONDS)
            else:
                sent += self.send(due)
