"""The history of a run: what the clients saw, in order, as one JSON object per line.

    ack      partition offset value     a producer's record was acknowledged; offset is null if the node did not name it
    read     partition offset value     a record was fetched; the group's reads also name their `assignment`
    latest   partition offset           ListOffsets(latest) answered
    commit   group partition offset     a commit was acknowledged
    unsure   group partition offset     a commit got no response and can still take effect
    stored   group partition offset     OffsetFetch answered
    stable   topic partition offset     ListOffsets(latest) answered with read_committed
    seen     topic partition offset …   the read_committed reader got a record, with its `key`, `value` and `window`
    transaction  name size ending …     a transaction of `size` records is over for its writer; see writers.py
    overdue  what seconds calm_seconds  a transaction was open this long after its timeout, and after the last recovery
    registered  subject version id schema  the schema registry acknowledged a version
    claim    partition owner code …     a consumer-protocol member's commit was answered with this error code, or with 0
    delivery partition offset action …  a share group member acknowledged a record; `confirmed` if that succeeded
    queue    group partition offset     the share group had this start offset
    user     name                       the creation of a user was acknowledged
    error    text                       a client reported an error to its application
    note     text                       faults, leader changes and retries, for the reader

Each event has `ms`, its time on the clock of the backup points.

`latest` and `stored` have `asked`, the number of events before the request, and `confirmed`, which is true if the node
then proved that it was still the leader. The value of an `ack` or a `read` is `WRITER:SEQUENCE`.

The reads of `--all-groups` name their `group`. Their events have a `time`, on the same clock as a claim's `sent` and a
delivery's `received`. A member that gets a partition back is a new `owner`.

A transaction's `outcome` is `committed` if its commit was acknowledged. It is `aborted` if no commit was requested
before a fence, or if the only request for it was refused. Otherwise it is `unknown`.
"""

import datetime
import json
import threading
import time
import traceback


def clock():
    """The time of day in UTC, as in the nodes' logs."""
    return datetime.datetime.now(datetime.UTC).time().isoformat("milliseconds")


class History:
    def __init__(self, path):
        self.length = 0
        self.has_errors = False
        self._path = path
        self._file = open(path, "w", buffering=1)
        self._lock = threading.Lock()

    def add(self, kind, **fields):
        with self._lock:
            self._file.write(json.dumps({"at": clock(), "ms": time.time_ns() // 1_000_000, "kind": kind, **fields}) + "\n")
            self.length += 1
            self.has_errors |= kind == "error"

    def say(self, text):
        self.add("note", text=text)
        print(clock(), text)

    def __iter__(self):
        """Reads from the file, so that a long run does not keep its events in memory."""
        with open(self._path) as file:
            for _ in range(self.length):
                yield json.loads(file.readline())


class Actor(threading.Thread):
    """Repeats `step` until `stopping` is set. An exception fails the run."""

    def __init__(self, name, history):
        super().__init__(name=name, daemon=True)
        self.history = history
        self.stopping = False

    def run(self):
        try:
            while not self.stopping:
                self.step()
            self.finish()
        except Exception:
            self.history.add("error", text=f"{self.name}: {traceback.format_exc()}")

    def finish(self):
        """Runs after the last step."""
