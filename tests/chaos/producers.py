"""Idempotent acks=all producers (KIP-98) that retry until every record is acknowledged.

They do not use librdkafka, which can write duplicates against a correct broker. When a leader changes, version 2.16
sometimes skips a batch that awaits its retry. It answers the resulting OUT_OF_ORDER_SEQUENCE_NUMBER with a new producer
epoch, and sends the timed-out batches of all partitions again under that epoch.
"""

import collections
import random
import time

from tests.chaos.connection import FAILURES, RETRY_SECONDS, TOPIC, encode
from tests.chaos.history import Actor
from tests.harness import wire

IN_FLIGHT_MAX = 5
BATCH_RECORDS_MAX = 3
PAUSE_SECONDS_MAX = 0.6
DUPLICATE_SEQUENCE_NUMBER = 46
RETRIABLE = {
    3: "UNKNOWN_TOPIC_OR_PARTITION",
    5: "LEADER_NOT_AVAILABLE",
    6: "NOT_LEADER_OR_FOLLOWER",
    7: "REQUEST_TIMED_OUT",
    14: "COORDINATOR_LOAD_IN_PROGRESS",
    15: "COORDINATOR_NOT_AVAILABLE",
    19: "NOT_ENOUGH_REPLICAS",
    20: "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    56: "KAFKA_STORAGE_ERROR",
}


class Producer(Actor):
    """Writes to one partition and never changes its epoch.

    After a failure it sends its last five batches again, as if all their responses were lost. So every new leader has
    to recognize duplicates.
    """

    def __init__(self, partition, history, view):
        super().__init__(f"producer-{partition}", history)
        self.sent = self.acknowledged = 0
        self._partition, self._view = partition, view
        self._identity = None
        # (sequence numbers, encoded batch)
        self._window = collections.deque(maxlen=IN_FLIGHT_MAX)

    def step(self):
        try:
            with self._view.connect((TOPIC, self._partition))[1] as node:
                self._identity = self._identity or node.producer_id()
                self._deliver(node, self._window)
                while not self.stopping:
                    # A partition accepts any sequence number from a new producer, so the first batch travels alone.
                    count = random.randint(1, IN_FLIGHT_MAX) if self.sent else 1
                    self._deliver(node, [self._new_batch() for _ in range(count)])
                    time.sleep(random.uniform(0, PAUSE_SECONDS_MAX))
        except FAILURES as error:
            if isinstance(error, wire.Refused) and error.code not in RETRIABLE:
                raise
            time.sleep(2 * RETRY_SECONDS)

    def finish(self):
        while self.acknowledged < self.sent:
            self.step()

    def _new_batch(self):
        sequences = range(self.sent, self.sent + random.randint(1, BATCH_RECORDS_MAX))
        records = [(None, encode(f"{self.name}:{sequence}")) for sequence in sequences]
        self._window.append((sequences, wire.batch_of(records, (*self._identity, sequences.start))))
        self.sent = sequences.stop
        return self._window[-1]

    def _deliver(self, node, batches):
        for _, batch in batches:
            node.send_batch(self._partition, batch)
        for sequences, _ in batches:
            try:
                base_offset = node.receive_offset()
            except wire.Refused as error:
                if error.code != DUPLICATE_SEQUENCE_NUMBER:
                    error.add_note(f"for {sequences}; {self.acknowledged} of {self.sent} records were acknowledged")
                    raise
                base_offset = None
            for index, sequence in enumerate(sequences):
                offset = None if base_offset is None else base_offset + index
                self.history.add("ack", partition=self._partition, offset=offset, value=f"{self.name}:{sequence}")
            self.acknowledged = max(self.acknowledged, sequences.stop)
