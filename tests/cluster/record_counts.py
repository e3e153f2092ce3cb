"""Every kind of processor accounts for each record, across kill -9, a leader change and a replay on a new replica."""

import collections
import time

from tests.cluster.processors import KEEP, upload
from tests.cluster.steps.scenario import scenario
from tests.harness import server as harness
from tests.harness.cluster import until_equal

DAY_MS, FIRST_MS = 86_400_000, 1_700_006_400_000
FAST_MS = 12_000
ROUTE_BY_TEXT = harness.TESTS.parent / "demo" / "route-by-text.wasm"

# The records of a round, in order. Only the first has a partner in a join.
SORTS = ("matching", "lonely", "keyless", "tombstone", "timeless", "old", "fast")
WINDOW = ("used", "used", "without_key", "used", "rejected", "late", "rejected")
TABLE = ("used", "used", "without_key", "used", "rejected", "used", "used")


def window(kind, **settings):
    return {"window": {"type": kind, "grace_ms": 0, **settings}, "emit": "final", "config": {"aggregate": "count"}}


def join(kind, **settings):
    return {"join": {"type": kind, "kind": "inner", "with": "right", **settings}}


def unlike(outcomes, **others):
    return tuple(others.get(sort, outcome) for sort, outcome in zip(SORTS, outcomes, strict=True))


# Each kind, and what the manual says becomes of each sort of record.
KINDS = {
    "tumbling": (window("tumbling", size_ms=60_000), WINDOW),
    "hopping": (window("hopping", size_ms=60_000, advance_ms=20_000), WINDOW),
    "calendar": (window("calendar", unit="day", time_zone="UTC"), WINDOW),
    "session": (window("session", gap_ms=60_000), WINDOW),
    "sliding": (window("sliding", size_ms=60_000), unlike(WINDOW, tombstone="filtered")),
    "global": (window("global") | {"window": {"type": "global"}, "emit": "update"}, unlike(TABLE, tombstone="filtered")),
    "table": ({"table": {}}, TABLE),
    "history": ({"table": {"history_ms": 60_000}}, WINDOW),
    "rekey": ({"rekey": {"field": "shop"}}, ("used", "without_key", "without_key", "rejected", "rejected", "used", "used")),
    "transform": ({"config": {"text": "shop"}}, ("used", "filtered", "filtered", "rejected", "rejected", "used", "used")),
    "stream-table": (join("stream-table"), unlike(TABLE, lonely="unmatched", tombstone="filtered")),
    "stream-stream": (
        join("stream-stream", before_ms=10, after_ms=10, grace_ms=0),
        unlike(WINDOW, lonely="unmatched", tombstone="filtered"),
    ),
    "table-table": (join("table-table"), TABLE),
}


class Accounts:
    def __init__(self, cluster, admin):
        self.node, self.rounds, self.deleted_rounds = cluster.brokers[-1], 0, 0
        self.topics = [admin.create(name, [1, 2], configs=KEEP) for name in ("left", "right")]
        aggregator = upload(cluster, "window-aggregates")
        transform = self.node.api("POST", "modules", ROUTE_BY_TEXT.read_bytes())["sha256"]
        for node in cluster.brokers:
            until_equal(200, lambda node=node: node.request("GET", f"modules/{transform}")[0], f"the module on {node}")
        for name, (settings, _) in KINDS.items():
            module = {"module": aggregator if "window" in settings else transform} if "config" in settings else {}
            common = {"input": "left", "from": "earliest", "output": f"{name}-out", "time": "field:at", "max_future_ms": 0}
            self.node.api("PUT", f"processors/{name}", common | module | settings)

    def send(self, fast_ms=4_000_000_000_000):
        """Writes a round, two days after the last. The right side comes first."""
        at = FIRST_MS + 2 * DAY_MS * self.rounds
        left = [
            ("a", {"at": at + 1, "shop": 1}),
            ("b", {"at": at + 100}),
            (None, {"at": at + 200}),
            ("c", None),
            ("a", {"at": "soon"}),
            ("a", {"at": at - DAY_MS, "shop": 1}),
            ("a", {"at": fast_ms, "shop": 1}),
        ]
        for topic, rows in (("right", [("a", {"at": at})]), ("left", left)):
            records = [{"key": key, "value": value, "timestamp": at + 200} for key, value in rows]
            self.node.api("POST", f"topics/{topic}/records", {"records": records})
        self.rounds += 1

    def for_all(self, action, **body):
        for name in KINDS:
            self.node.api("POST", f"processors/{name}/{action}", body)

    def expect(self, broker, state="running"):
        def found(name):
            (task,) = self.node.api("GET", f"processors/{name}/status")["tasks"]
            counts = {count: number for count, number in task["records"].items() if number}
            return task.get("broker"), task["state"], counts

        for name, (settings, outcomes) in KINDS.items():
            expected = collections.Counter(outcomes * (self.rounds - self.deleted_rounds))
            expected += collections.Counter(deleted_unread=len(SORTS) * self.deleted_rounds)
            if "join" in settings:
                # A stream on the right finds no partner in a round whose left side is deleted.
                missed = self.deleted_rounds if name == "stream-stream" else 0
                expected += collections.Counter(used=self.rounds - missed, unmatched=missed)
            counts = {"read": expected.total(), **expected}
            until_equal((broker, state, counts), lambda name=name: found(name), f"the counts of {name}")


@scenario
def every_kind_counts_each_record_once_wherever_and_whenever_it_runs(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    accounts = Accounts(cluster, admin)
    fast_ms = int(time.time() * 1000) + FAST_MS
    accounts.send(fast_ms)
    accounts.expect(1)
    accounts.send()
    first.kill()
    accounts.send()
    accounts.expect(2)

    # The third broker copies the records only after the fast one's time has come.
    first.start()
    time.sleep(max(0, fast_ms / 1000 - time.time()))
    for topic in accounts.topics:
        admin.reassign(topic, [3, 2])
        admin.finish_reassignment(topic, [3, 2])
        admin.elect(topic, "preferred")
    accounts.expect(3)
    accounts.for_all("replay", **{"from": "earliest"})
    accounts.expect(3)

    accounts.for_all("pause")
    accounts.expect(3, "paused")
    accounts.send()
    deletion = {"partitions": [{"partition": 0, "before": len(SORTS) * accounts.rounds}]}
    accounts.node.api("DELETE", "topics/left/records", deletion)
    accounts.deleted_rounds += 1
    accounts.send()
    accounts.for_all("resume")
    accounts.expect(3)

    # A record that waits for its partner keeps that count on another broker, until the partner comes.
    def write(topic):
        at = FIRST_MS + 2 * DAY_MS * accounts.rounds
        accounts.node.api("POST", f"topics/{topic}/records", {"records": [{"key": "w", "value": {"at": at}, "timestamp": at}]})

    def found():
        (task,) = accounts.node.api("GET", "processors/stream-stream/status")["tasks"]
        return task.get("broker"), task["records"]["waiting"], task["records"]["used"]

    *_, used = found()
    write("left")
    until_equal((3, 1, used), found, "the waiting record is counted")
    accounts.node.kill()
    accounts.node = cluster.brokers[1]
    until_equal((2, 1, used), found, "the record still waits")
    write("right")
    until_equal((2, 0, used + 2), found, "both records are used")
