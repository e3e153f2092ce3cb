"""Measures availability and observes offsets with plain requests, so that no client library's back-off counts.

A probe repeats one round of requests at the leader of one partition. It abandons a request as soon as any node names a
newer leader, or when a fault is healed.
"""

import collections
import contextlib
import itertools
import threading
import time

from tests.chaos.connection import FAILURES, GROUP, PARTITIONS, READ_COMMITTED, RETRY_SECONDS, TOPIC, Connection, encode
from tests.chaos.history import Actor
from tests.chaos.machines import NODE_IDS
from tests.harness import wire

OFFSETS_TOPIC, TRANSACTIONS_TOPIC = "__consumer_offsets", "__transaction_state"
# Of each of the two topics.
COORDINATORS = 3
METADATA_SECONDS, ROUND_SECONDS, INSPECTION_SECONDS = 0.1, 0.5, 1
TOPIC_AUTHORIZATION_FAILED = 29
CLOSED_STATES = "Empty", "CompleteCommit", "CompleteAbort", "Dead"


def coordinator_partition(name):
    """Kafka's rule for groups and transactional ids, which uses Java's hash of the name."""
    code = sum(ord(letter) * 31**power for power, letter in enumerate(reversed(name)))
    return abs((code + 2**31) % 2**32 - 2**31) % COORDINATORS


def name_at_coordinator(prefix, partition):
    names = (f"{prefix}-{number}" for number in itertools.count())
    return next(name for name in names if coordinator_partition(name) == partition)


class View:
    """The newest leaders that any node has named. Like a Kafka client, it never returns to an older epoch (KIP-320)."""

    def __init__(self, history, base=0):
        """The number of a machine is `base` plus its node id."""
        self.healed_at = time.monotonic()
        self._base = base
        self._history = history
        self._leaders = {}
        self._lock = threading.Lock()

    def learn(self, partitions):
        with self._lock:
            for key, it in partitions.items():
                if (leader := (it["LeaderEpoch"], it["LeaderId"])) > self.leader(key):
                    self._leaders[key] = leader
                    self._history.add("note", text=f"{key}: epoch and leader {leader}, in sync {it['IsrNodes']}")

    def leader(self, key):
        """Returns (epoch, node id)."""
        return self._leaders.get(key, (-1, -1))

    def by_leader(self):
        """Returns the partitions of all topics, in one list for each leader."""
        keys = collections.defaultdict(list)
        with self._lock:
            for key, (_, node_id) in self._leaders.items():
                keys[node_id].append(key)
        return list(keys.values())

    def connect(self, key):
        """Returns the leader's epoch and a connection to it."""
        known = self.leader(key), self.healed_at
        epoch, node_id = known[0]
        if node_id not in NODE_IDS:
            raise ConnectionError("no leader")
        return epoch, Connection(self._base + node_id, lambda: (self.leader(key), self.healed_at) != known)


def read_logs(view, logs, topic=TOPIC):
    """Extends each partition's list of (offset, value) to the high watermark."""
    for partition, log in logs.items():
        epoch, connection = view.connect((topic, partition))
        with connection:
            # Fails until a new leader's high watermark is current.
            connection.latest(topic, partition, epoch)
            while records := connection.fetch(partition, epoch, log[-1][0] + 1 if log else 0, topic):
                log += records


def unread(view, reader):
    found = []
    for key in reader.keys:
        epoch, connection = view.connect(key)
        with connection:
            if reader.ends.get(key, 0) < (end := connection.latest(*key, epoch, READ_COMMITTED)):
                found.append(f"{reader.name} has not reached offset {end} of {key}")
    return found


class Watcher(Actor):
    """Feeds one node's metadata into the view."""

    def __init__(self, node_id, history, view):
        super().__init__(f"watcher-{node_id}", history)
        self._node_id, self._view = node_id, view

    def step(self):
        view, healed_at = self._view, self._view.healed_at
        with contextlib.suppress(OSError), Connection(self._node_id, lambda: view.healed_at != healed_at) as node:
            while not self.stopping:
                view.learn(node.partitions())
                time.sleep(METADATA_SECONDS)
        time.sleep(RETRY_SECONDS)


class Stranger(Actor):
    """Has no ACL, and tries to write to every node. A node that starts must not let it in before it knows the ACLs."""

    def __init__(self, history):
        super().__init__("stranger", history)
        self.denials = 0

    def step(self):
        for node_id in NODE_IDS:
            with contextlib.suppress(OSError), Connection(node_id, party="stranger") as node:
                node.send_batch(0, wire.batch(encode("stranger:0")))
                try:
                    raise AssertionError(f"node {node_id} has stored its record at offset {node.receive_offset()}")
                except wire.Refused as refused:
                    assert refused.code == TOPIC_AUTHORIZATION_FAILED, f"node {node_id} answers: {refused}"
                    self.denials += 1
        time.sleep(METADATA_SECONDS)


class Probe(Actor):
    def __init__(self, topic, partition, history, view):
        super().__init__(f"{topic}-{partition}", history)
        self.key, self.partition = (topic, partition), partition
        self.failure = None
        self.sequence = itertools.count()
        self._view = view
        self._healed_at = self._waiting_since = None
        self._longest_wait = 0
        self._result = (None, None)

    def longest_wait(self):
        """The longest time without a successful round since healing. None while the probe is waiting for one."""
        healed_at, seconds = self._result
        return seconds if healed_at == self._view.healed_at and self.failure is None else None

    def step(self):
        if self._healed_at != self._view.healed_at:
            self._healed_at = self._waiting_since = self._view.healed_at
            self._longest_wait = 0
        self._waiting_since = self._waiting_since or time.monotonic()
        if not self._attempt():
            time.sleep(RETRY_SECONDS)
            return
        now = time.monotonic()
        self._longest_wait = max(self._longest_wait, now - self._waiting_since)
        self._result = self._healed_at, self._longest_wait
        self._waiting_since = self.failure = None
        while time.monotonic() < now + ROUND_SECONDS and self._healed_at == self._view.healed_at:
            time.sleep(RETRY_SECONDS)

    def _attempt(self):
        """A round reads, writes, and then checks the leader epoch. Its success proves that the reads were current."""
        asked, answers, confirmed = self.history.length, [], False
        leader = self._view.leader(self.key)
        try:
            epoch, connection = self._view.connect(self.key)
            with connection:
                self.round(connection, epoch, answers)
            confirmed = True
        except FAILURES as error:
            if (failure := f"{self.name} at node {leader[1]}, epoch {leader[0]}: {error}") != self.failure:
                self.failure = failure
                self.history.add("note", text=failure)
        for answer in answers:
            self.history.add(**answer, asked=asked, confirmed=confirmed, node=leader[1])
        return confirmed


class PartitionProbe(Probe):
    """Lists the latest offset, produces a record and fetches it."""

    def __init__(self, partition, history, view):
        super().__init__(TOPIC, partition, history, view)

    def round(self, node, epoch, answers):
        answers.append({"kind": "latest", "partition": self.partition, "offset": node.latest(*self.key, epoch)})
        value = f"probe-{self.partition}:{next(self.sequence)}"
        node.send_batch(self.partition, wire.batch(encode(value)))
        offset = node.receive_offset()
        self.history.add("ack", partition=self.partition, offset=offset, value=value)
        records = dict(node.fetch(self.partition, epoch, offset))
        assert offset in records, f"the leader acknowledged offset {offset} in epoch {epoch} but does not serve it"
        self.history.add("read", partition=self.partition, offset=offset, value=records[offset])


class CoordinatorProbe(Probe):
    """Reads the committed offsets of its coordinator's groups, and commits a counter for a group of its own."""

    def __init__(self, partition, history, view):
        super().__init__(OFFSETS_TOPIC, partition, history, view)
        self._group = name_at_coordinator("probe", partition)
        self._watched = {self._group: [0]}
        if coordinator_partition(GROUP) == partition:
            self._watched[GROUP] = range(PARTITIONS)

    def round(self, node, epoch, answers):
        for group, partitions in self._watched.items():
            for partition, offset in node.committed(group, partitions).items():
                answers.append({"kind": "stored", "group": group, "partition": partition, "offset": offset})
        commit = {"group": self._group, "partition": 0, "offset": next(self.sequence)}
        try:
            node.commit(**commit)
        except OSError:
            self.history.add("unsure", **commit)
            raise
        self.history.add("commit", **commit)
        node.latest(*self.key, epoch)


class StableProbe(Probe):
    """Lists the last stable offset."""

    def round(self, node, epoch, answers):
        offset = node.latest(*self.key, epoch, READ_COMMITTED)
        answers.append({"kind": "stable", "topic": self.key[0], "partition": self.partition, "offset": offset})


class Inspector(Actor):
    """Asks all leaders and coordinators for their open transactions, including those of the processors.

    A transaction's age counts from the first inspection that found it, so it is never too high. One that no coordinator
    knows has a timeout of 0.
    """

    def __init__(self, history, view):
        super().__init__("inspector", history)
        # Since when all replicas are in sync. None from the start of a fault until then.
        self.calm_since = None
        self._view = view
        self._failure = None
        # Producer id → seconds.
        self._timeouts = {}
        # Description → when it was first found.
        self._found_at = {}
        # When the last complete inspection began, and description → seconds past the timeout.
        self._result = float("-inf"), {}

    def open_transactions(self, since, only_overdue=False):
        """Describes what an inspection that began after `since` has found, or why there is none yet."""
        began, excesses = self._result
        if began < since:
            return [f"no complete inspection: {self._failure}"]
        return [what for what, seconds in excesses.items() if seconds > 0 or not only_overdue]

    def step(self):
        calm_since, began = self.calm_since, time.monotonic()
        try:
            found = self._inspect()
        except FAILURES as error:
            self._failure = str(error)
        else:
            self._found_at = {what: self._found_at.get(what, time.monotonic()) for what in found}
            excesses = {what: began - self._found_at[what] - self._timeouts.get(found[what], 0) for what in found}
            calm = began - calm_since if calm_since is not None and calm_since == self.calm_since else 0
            for what, seconds in excesses.items():
                if seconds > 0:
                    self.history.add("overdue", what=what, seconds=round(seconds, 1), calm_seconds=round(calm, 1))
            self._result = began, excesses
        time.sleep(INSPECTION_SECONDS)

    def _inspect(self):
        """Returns description → producer id."""
        found = {}
        for keys in self._view.by_leader():
            with self._view.connect(keys[0])[1] as node:
                producers, transactions = node.producers(keys), node.transactions()
            for (topic, partition), it in producers:
                if (start := it["CurrentTxnStartOffset"]) >= 0:
                    found[f"producer {it['ProducerId']} in {topic}-{partition} from offset {start}"] = it["ProducerId"]
            for it in transactions:
                self._timeouts[it["ProducerId"]] = it["TransactionTimeoutMs"] / 1000
                if it["TransactionState"] not in CLOSED_STATES:
                    found[f"{it['TransactionalId']} from time {it['TransactionStartTimeMs']}"] = it["ProducerId"]
        return found
