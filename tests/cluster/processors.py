"""Modules, deployments and processors belong to the cluster, and tasks follow the leaders of their input."""

import collections
import concurrent.futures
import json
import re
import tarfile

from tests.cluster.steps.scenario import NO_TIMEOUTS, contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import Topic
from tests.harness import server as harness
from tests.harness.cluster import BROKER, until_equal

MODULES = harness.TESTS / "released" / "7a3e414" / "plugins.tar.xz"
WINDOW_MS = 60_000
KEEP = {"retention.ms": "-1"}


def upload(cluster, name):
    """Uploads a module through one broker and waits until all have compiled it."""
    with tarfile.open(MODULES) as files:
        (member,) = (it for it in files if name in it.name)
        digest = cluster.brokers[0].api("POST", "modules", files.extractfile(member).read())["sha256"]
    for node in cluster.brokers:
        until_equal(200, lambda: node.request("GET", f"modules/{digest}")[0], f"the module's status on {node}")
    return digest


def specification(module, **fields):
    return {
        "module": module,
        "input": "input",
        "from": "earliest",
        "output": "output",
        "window": {"type": "tumbling", "size_ms": WINDOW_MS, "grace_ms": 0},
        "emit": "final",
        "config": {"aggregate": "list", "value_field": "number"},
        **fields,
    }


def at_once(calls):
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(*call) for call in calls]]


class Lists:
    """A processor that lists the numbers in each window, so that a lost, repeated or reordered row shows."""

    def __init__(self, cluster, admin, *assignment):
        self.cluster, self.partitions, self.count = cluster, range(len(assignment)), 0
        self.input = admin.create("input", *assignment, configs=KEEP)
        self.expected = collections.defaultdict(list)
        cluster.brokers[-1].api("PUT", "processors/lists", specification(upload(cluster, "window-aggregates")))

    def write(self):
        """Writes three rows per partition. A window holds seven, so each failure meets an open one."""
        records = []
        for number in range(self.count, self.count + 3):
            for partition in self.partitions:
                key, time = f"key-{partition}", number // 7 * WINDOW_MS
                records.append({"partition": partition, "key": key, "value": {"number": number}, "timestamp": time})
                self.expected[key, time].append(number)
        self.cluster.brokers[-1].api("POST", "topics/input/records", {"records": records})
        self.count += 3

    def expect_tasks(self, expected, *fields):
        def tasks(node):
            return [tuple(map(task.get, fields)) for task in node.api("GET", "processors/lists/status")["tasks"]]

        for node in self.cluster.brokers:
            until_equal(expected, lambda: tasks(node), f"{fields} of the tasks, according to {node}")

    def expect_running(self, *brokers):
        self.expect_tasks([(it, "running", self.count, 0) for it in brokers], "broker", "state", "processed", "lag")
        unused = dict.fromkeys(("filtered", "unmatched", "waiting", "late", "rejected", "without_key", "deleted_unread"), 0)
        self.expect_tasks([({"read": self.count, "used": self.count, **unused},)] * len(brokers), "records")

    def expect_results(self, *brokers):
        """Closes the windows written so far. A result may repeat, but never with another value."""
        for _ in range(3):
            self.write()
        self.expect_running(*brokers)
        still_open = max(time for _, time in self.expected)
        expected = {(key, time, *numbers) for (key, time), numbers in self.expected.items() if time < still_open}
        page = self.cluster.brokers[0].api("GET", "topics/output/records?from=earliest&value_format=json")
        equal(expected, {(it["key"], it["timestamp"], *it["value"]) for it in page["records"]}, "results")


@scenario
def tasks_follow_their_leaders_with_their_state(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    lists = Lists(cluster, admin, [1, 2], [2, 3])
    changelog = Topic(cluster, "lists-changelog")
    for topic in (changelog, Topic(cluster, "output"), Topic(cluster, "lists-dead-letter")):
        topic.wait(lambda it: len(it.isr) == 2, "has the input's replication factor")
    lists.write()
    lists.expect_running(1, 2)
    lists.write()
    first.kill()
    lists.write()
    lists.expect_running(2, 2)
    # The first broker returns with a store that holds a window which has closed since.
    first.start()
    lists.input.wait_in_sync()
    admin.elect(lists.input, "preferred")
    lists.write()
    lists.expect_running(1, 2)
    admin.reassign(lists.input, [3])
    lists.write()
    lists.expect_running(3, 3)
    admin.reassign(lists.input, [3, 2, 1])
    changelog.expect(isr={1, 2, 3})
    lists.expect_results(3, 3)


@scenario
def frozen_broker_loses_its_task_and_does_no_harm_on_return(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    lists = Lists(cluster, admin, [1, 2, 3], [2, 3, 1])
    lists.expect_running(1, 2)
    lists.write()
    first.freeze()
    # This request goes to the frozen leader first.
    lists.write()
    lists.expect_running(2, 2)
    first.thaw()
    lists.write()
    lists.input.wait_in_sync()
    admin.elect(lists.input, "preferred")
    lists.expect_results(1, 2)


@scenario
def status_shows_a_task_without_a_leader(cluster, admin):
    first, second = cluster.form(combined=1, brokers=1)
    lists = Lists(cluster, admin, [second.id])
    lists.write()
    lists.expect_running(second.id)
    second.kill()
    expected = (second.id, "backing_off", "partition 0 of input has no leader", 3, None)
    lists.expect_tasks([expected], "broker", "state", "reason", "processed", "lag")


@scenario
def every_broker_has_the_logs_and_the_sums_of_all(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3, settings=NO_TIMEOUTS)
    admin.create("input", [1, 2], [2, 3], [3, 1], configs=KEEP)
    first.api("PUT", "processors/loud", specification(upload(cluster, "evil"), config={}))

    def shout(*partitions):
        """The module logs one entry for each of these rows."""
        records = [{"partition": it, "key": "a", "value": "shout", "timestamp": 0} for it in partitions]
        first.api("POST", "topics/input/records?value_format=text", {"records": records})

    def shouts(entries):
        return sorted((it["broker"], it["partition"]) for it in entries if it["message"].startswith("xxx"))

    def log(node, start=0):
        return node.api("GET", f"processors/loud/logs?from={start}")

    shout(0, 1, 2)
    for node in cluster.brokers:
        until_equal([(1, 0), (2, 1), (3, 2)], lambda: shouts(log(node)["entries"]), f"the log on {node}")
    pages = "".join(node.request("GET", "/metrics")[1] for node in cluster.brokers)
    written = re.findall(r'millstream_topic_written_records_total\{topic="input"\} (\d+)', pages)
    equal(["1", "1", "1"], written, "the records that each broker has written")

    position = log(first)["next"]
    with first.open("GET", f"processors/loud/logs?from={position}", headers={"accept": "text/event-stream"}) as stream:
        shout(1)
        events = (json.loads(line[6:]) for line in stream if line.startswith(b'data: {"sequence"'))
        equal([(2, 1)], next(found for it in events if (found := shouts([it]))), "the first new entry of the stream")
    equal([(2, 1)], shouts(log(first, position)["entries"]), "the entries after the last page")

    third.freeze()
    page = log(second)
    third.thaw()
    assert third.id in page["missing_brokers"] and (3, 2) in shouts(page["entries"]), page
    contains(str(page["entries"]), "the entries of broker 3 are missing")


@scenario
def brokers_take_turns_with_changes(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    admin.create("input", [1, 2, 3])
    module, path = upload(cluster, "window-aggregates"), "processors/lists"
    nodes = cluster.brokers * 2
    answers = at_once([(it.api, "PUT", path, specification(module, max_future_ms=n)) for n, it in enumerate(nodes)])
    limits = {it["version"]: it["max_future_ms"] for it in answers}
    equal([1, 2, 3, 4, 5, 6], sorted(limits), "versions")
    for node in cluster.brokers:
        until_equal(limits[6], lambda: node.api("GET", path)["max_future_ms"], f"the last change on {node}")
    at_once([(first.api, "POST", f"{path}/pause", {}), (second.api, "PUT", path, specification(module, output="new"))])
    until_equal(["paused", "new"], lambda: [third.api("GET", path)[it] for it in ("state", "output")], "both changes")

    Topic(cluster, "__millstream_deployments").leader().kill()
    one, other = cluster.brokers
    one.api("DELETE", path)
    race = at_once([(one.request, "DELETE", f"modules/{module}"), (other.request, "PUT", path, specification(module))])
    assert [status for status, _ in race] in ([204, 422], [409, 201]), f"exactly one request must succeed: {race}"


@extended_scenario
def a_redrive_waits_for_the_unreplicated_copies_of_a_dead_broker(cluster, admin):
    first, second, third = cluster.form(combined=1, brokers=2, settings=NO_TIMEOUTS)
    source, letters = (admin.create(name, [1]) for name in ("input", "lists-dead-letter"))
    first.api("PUT", "processors/lists", specification(upload(cluster, "window-aggregates")))
    source.write("not JSON", key="a")
    until_equal(1, letters.offset, "the number of dead letters")
    # This broker joins late, so that it has no replica of the deployments.
    follower = cluster.add(4, BROKER).start()
    admin.reassign(source, [1, 4])
    admin.finish_reassignment(source, [1, 4])
    follower.freeze()
    request = ("POST", "processors/lists/redrive", {})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(second.request, *request)
        until_equal(1, lambda: source.stored_bytes(first).count(b"redrive.offset"), "the number of copies")
        second.kill()
    contains(third.request(*request)[1], "offset_not_available")
    follower.thaw()
    until_equal(2, source.offset, "the end of the input")
    equal(0, third.api(*request)["sent"], "the number of further copies")


@scenario
def any_broker_finds_a_key_in_any_partition(cluster, admin):
    first, *_ = cluster.form(controllers=1, brokers=3)
    admin.create("input", [1], [2], [3])
    rows = [{"key": f"key-{number}", "value": number, "partition": number % 3} for number in range(9)]
    first.api("POST", "topics/input/records", {"records": rows})
    first.api("PUT", "processors/table", {"input": "input", "from": "earliest", "output": "output", "table": {}})
    for node in cluster.brokers:
        until_equal(9, lambda: node.api("GET", "processors/table/status")["records"]["used"], f"the count on {node}")
        pages = [node.api("GET", f"processors/table/state?key=key-{number}") for number in range(10)]
        equal([[it] for it in range(9)] + [[]], [[it["value"] for it in page["entries"]] for page in pages], "the values")


@scenario
def a_join_reads_across_brokers_and_any_broker_shows_its_state(cluster, admin):
    first, second, third = cluster.form(controllers=1, brokers=3)[:3]
    admin.create("orders", [2, 3], configs=KEEP)
    admin.create("customers", [1, 3], configs=KEEP)
    join = {"type": "stream-table", "with": "customers", "kind": "left"}
    first.api("PUT", "processors/enrich", {"input": "orders", "from": "earliest", "output": "output", "join": join})

    def send(topic, value, time):
        first.api("POST", f"topics/{topic}/records", {"records": [{"key": "k", "value": value, "timestamp": time}]})

    def expect(broker, processed, *nodes):
        def tasks():
            return [(it["broker"], it["state"], it["processed"]) for it in first.api("GET", "processors/enrich/status")["tasks"]]

        until_equal([(broker, "running", processed)], tasks, "the task")
        for node in nodes:
            until_equal(200, lambda: node.request("GET", "processors/enrich/state")[0], f"the state's status on {node}")
            equal(["Ada"], [it["value"] for it in node.api("GET", "processors/enrich/state?key=k")["entries"]], "the table")

    send("customers", "Ada", 1)
    send("orders", 1, 2)
    expect(2, 2, first, second, third)
    second.kill()
    expect(3, 2, first, third)
    send("orders", 2, 3)
    expect(3, 3)
    page = first.api("GET", "topics/output/records?from=earliest&value_format=json")
    equal([[1, "Ada"], [2, "Ada"]], [it["value"] for it in page["records"]], "results")
