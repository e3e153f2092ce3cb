"""A rolling upgrade from a release. The scenarios exist only if $OLD_MILLSTREAM names that release's binary.

tests/released/README.md explains how to build one.
"""

import collections
import json
import os
import re
import tarfile
import threading

from tests.cluster.pipeline_results import ONE_NODE
from tests.cluster.pipelines import visitors, visits
from tests.cluster.steps.errors import Error, Refused
from tests.cluster.steps.group import TRANSACTION_KEY, coordinator_of
from tests.cluster.steps.load import LibrdkafkaLoad
from tests.cluster.steps.operator import CommandLine
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.producers import JavaProducer, both_clients
from tests.cluster.steps.scenario import contains, equal, extended_scenario
from tests.cluster.steps.topic import all_topics, batch, new_producer_id
from tests.cluster.workers import apache_kafka, expect_members
from tests.harness import script_modules
from tests.harness import server as harness
from tests.harness.cluster import BROKER, until, until_equal

OLD_BINARY = os.environ.get("OLD_MILLSTREAM")
MODULES = harness.TESTS / "released" / "dd51b38" / "plugins.tar.xz"
SETTINGS = {"default.replication.factor": 3, "min.insync.replicas": 2}
PARTITIONS = range(3)
# A row's event time is its number after FIRST_MS. Windows overlap, so a task always has open state when it moves.
FIRST_MS, SIZE_MS, ADVANCE_MS = 1_700_000_000_000, 10, 5
PAUSE_SECONDS = 0.02


class Windows:
    """Feeds a processor that lists the numbers in each window, so that a lost, repeated or reordered row shows."""

    def __init__(self, cluster, admin):
        self.cluster, self.count, self.error = cluster, 0, None
        self.input = admin.create("numbers", partitions=len(PARTITIONS))
        with tarfile.open(MODULES) as files:
            module = cluster[1].api("POST", "modules", files.extractfile("window-aggregates.wasm").read())
        window = {"type": "hopping", "size_ms": SIZE_MS, "advance_ms": ADVANCE_MS, "grace_ms": 0}
        body = {"module": module["sha256"], "input": "numbers", "from": "earliest", "output": "lists"}
        body |= {"window": window, "emit": "final", "time": "field:at"}
        cluster[1].api("PUT", "processors/lists", {**body, "config": {"aggregate": "list", "value_field": "number"}})
        self._stops = threading.Event()
        self._feeder = threading.Thread(target=self._feed, args=[new_producer_id(cluster[1])], daemon=True)
        self._feeder.start()

    def _feed(self, producer_id):
        try:
            while not self._stops.wait(PAUSE_SECONDS):
                for partition in PARTITIONS:
                    value = json.dumps({"number": self.count, "at": FIRST_MS + self.count})
                    row = batch(value, producer_id, self.count, f"key-{partition}")
                    equal(self.count, self.input.append(row, partition=partition), "the offset of a row")
                self.count += 1
        except Exception as error:
            self.error = error

    def _tasks(self, node):
        if self.error:
            raise self.error
        return [(it["state"], it["processed"]) for it in node.api("GET", "processors/lists/status")["tasks"]]

    def wait_for_progress(self):
        """Waits until every broker reports that every task has closed another window."""
        goal = self.count + SIZE_MS
        for node in self.cluster.brokers:
            until(
                lambda: self._tasks(node),
                f"the tasks have processed {goal} rows, according to {node}",
                lambda tasks: [processed >= goal for _, processed in tasks] == [True] * len(PARTITIONS),
            )

    def expect_results(self):
        """A result may repeat when its task moves, but never with another value."""
        self._stops.set()
        self._feeder.join()
        node = self.cluster[1]
        until_equal([("running", self.count)] * len(PARTITIONS), lambda: self._tasks(node), "the tasks")
        found, position = collections.defaultdict(set), "from=earliest"
        while (page := node.api("GET", f"topics/lists/records?{position}"))["records"]:
            for record in page["records"]:
                found[record["key"]].add(tuple(record["value"]))
            position = f"cursor={page['next']}"
        starts = range(ADVANCE_MS - SIZE_MS, self.count - SIZE_MS, ADVANCE_MS)
        closed = {tuple(range(max(start, 0), start + SIZE_MS)) for start in starts}
        for partition in PARTITIONS:
            equal(set(), closed ^ found[f"key-{partition}"], f"wrong or missing results of partition {partition}")


def wait_until_healthy(cluster):
    """Asks the current command line, and the HTTP API of each old and new node."""
    until_equal([], lambda: CommandLine(cluster[1]).health()["faults"], "the list of faults")
    for node in cluster.brokers:
        until_equal([], lambda: node.api("GET", "cluster/health")["faults"], f"the list of faults on {node}")


def pass_cursor_around(nodes, topic):
    """As behind a load balancer. The statistics make a node look at the others first."""
    position = "from=earliest"
    for node in nodes * 2:
        node.api("GET", "stats/topics")
        position = f"cursor={node.api('GET', f'topics/{topic.name}/records?limit=1&{position}')['next']}"


def use_release(node):
    """Until `del node.command`."""
    node.command = lambda: [OLD_BINARY, *type(node).command(node)[1:]]
    return node


def rolling_upgrade_loses_and_repeats_nothing(cluster, admin):
    nodes = list(map(use_release, cluster.define(combined=3, settings=SETTINGS)))
    cluster.start()
    topic, windows = admin.create("rolling", partitions=len(PARTITIONS)), Windows(cluster, admin)
    with LibrdkafkaLoad(topic) as load:
        windows.wait_for_progress()
        for node in nodes:
            node.stop()
            load.wait_for_progress()
            windows.wait_for_progress()
            del node.command
            node.start()
            wait_until_healthy(cluster)
            pass_cursor_around(nodes, windows.input)
            # The new node now leads partitions, coordinates groups and runs a task beside the old nodes.
            for each in all_topics(cluster):
                each.wait_in_sync()
                admin.elect(each, "preferred")
                each.wait(lambda it: it.leader == it.replicas[0], "has its preferred leaders")
            load.wait_for_progress()
            windows.wait_for_progress()
    windows.expect_results()
    for each in (topic, windows.input):
        for partition in PARTITIONS:
            each.expect_stored(nodes, each.read(partition), partition)
    wait_until_healthy(cluster)


def refusal_of_transactions(node, old_nodes):
    """Waits until the node refuses a transactional producer and names the old brokers. Returns the message."""

    def names_them(response):
        numbers = set(map(int, re.findall(r"\d+", response["ErrorMessage"] or "")))
        return response["ErrorCode"] == Error.UNSUPPORTED_VERSION and {it.id for it in old_nodes} <= numbers

    def ask():
        response = node.call("find_coordinator", 3, Key="writer-java", KeyType=TRANSACTION_KEY)
        assert response["ErrorCode"], f"{node} names a transaction coordinator beside the old brokers {old_nodes}"
        return response

    return until(ask, f"{node} names the old brokers {old_nodes}", names_them)["ErrorMessage"]


def transactions_begin_with_the_last_upgrade(cluster, admin):
    *firsts, last = nodes = list(map(use_release, cluster.define(combined=3, settings=SETTINGS)))
    cluster.start()
    topic = admin.create("orders", partitions=len(PARTITIONS))
    for index, node in enumerate(firsts):
        node.stop()
        del node.command
        node.start().wait_caught_up()
        refusal_of_transactions(node, nodes[index + 1 :])
    # A stopped broker stays registered. The client cannot ask it now, and get the old version's message.
    last.stop()
    message = refusal_of_transactions(firsts[-1], [last])
    try:
        JavaProducer(cluster.directory, cluster.bootstrap, "writer-java")
    except Refused as error:
        contains(str(error), message)
    else:
        raise AssertionError("a transactional producer started beside an old broker")
    print("a transactional producer fails with:", message)
    del last.command
    last.start().wait_caught_up()
    coordinator_of(cluster, "writer-java", TRANSACTION_KEY)
    admin.elect(topic, "preferred")
    topic.wait(lambda it: it.leader == it.replicas[0], "has its preferred leaders")
    producers = both_clients(cluster.directory, cluster.bootstrap, "writer")
    for producer in producers:
        for commits in (False, True):
            producer.begin()
            for partition in PARTITIONS:
                producer.write(topic.name, producer.name if commits else "aborted", partition)
            producer.end(commits)
        producer.close()
    topic.expect_committed([producer.name for producer in producers])
    # With this timeout, only a refusal makes the broker exit.
    old = use_release(cluster.add(4, BROKER, {"initial.broker.registration.timeout.ms": 600_000}))
    equal(1, old.launch().wait_exit(), "the exit code of an old broker")
    contains(old.log().rpartition("error: ")[2], "feature")
    registered = last.call("describe_cluster", 2, IncludeFencedBrokers=True)["Brokers"]
    equal({1, 2, 3}, {it["BrokerId"] for it in registered}, "the registered brokers")


def new_plugin_features(node):
    """Makes the changes that release 0.3.0 can run. Returns the requests that it cannot, each after the words of its refusal."""

    def upload(name):
        return node.api("POST", "modules", (harness.ROOT / "demo" / f"{name}.wasm").read_bytes())["sha256"]

    def pipeline(source, output, **step):
        return {"from": source, "to": output, "steps": [step or {"filter": "true"}]}

    for name in ("plain", "packed"):
        node.api("POST", "topics", {"name": name, "partitions": 1})
    serde = {"value_serde": upload("json-binary-serde")}
    node.api("PUT", "topics/packed/plugins", serde)
    node.api("PUT", "pipelines/copy", pipeline("plain", "copied"))
    module = {"module": upload("route-by-text"), "config": {"text": "a"}}
    processor = {"input": "packed", "from": "earliest", "output": "routed", **module}
    node.api("PUT", "processors/route", processor)

    script = script_modules.module(node.data_directory.parent, "() => 2", {"state": False, "expire_after_ms": None})
    return [
        ("imports WASI", "POST", "modules", script.read_bytes()),
        ("scripts", "PUT", "pipelines/script", pipeline("plain", "ones", script="() => 1")),
        ("step `table`", "PUT", "pipelines/rows", pipeline("plain", "rows", table={})),
        ("function `sum`", "PUT", "pipelines/sums", pipeline("plain", "sums", map="value.sum()")),
        ("call time", "PUT", "pipelines/limits", pipeline("plain", "limited", wasm=module | {"memory": "128MiB"})),
        ("call time", "PUT", "processors/route", processor | {"call_time_ms": 500}),
        ("topic packed", "PUT", "processors/route", processor | {"topic_plugins": True}),
        ("topic packed", "PUT", "pipelines/unpack", pipeline("packed", "unpacked")),
        ("topic copied", "PUT", "topics/copied/plugins", serde),
    ]


def expect_outdated(node, requests, culprits):
    for cause, *request in requests:
        status, text = node.request(*request)
        equal(409, status, f"the status of {request[1]} with {text}")
        for words in ("outdated_brokers", culprits, cause):
            contains(text, words)


COUNTS = {
    "from": "plain",
    "steps": [
        {"key": "value.user"},
        {"aggregate": {"window": {"type": "tumbling", "size": "1m"}, "emit": "final", "fields": {"records": "count()"}}},
    ],
    "to": "counts",
}


VISITORS = {
    "from": "visits",
    "steps": [{"key": "value.place"}, {"aggregate": {"window": {"type": "global"}, "fields": {"visits": "count()"}}}],
    "to": "visitors",
}


def sent_by_source(plan):
    return plan["stages"][0]["sends"]


def upgrade(node):
    node.stop()
    del node.command
    node.start().wait_caught_up()


def plugin_features_wait_for_the_last_broker(cluster, _admin):
    first, second, last = map(use_release, cluster.define(combined=3, settings=SETTINGS))
    cluster.start()
    upgrade(first)
    wait_until_healthy(cluster)
    requests = new_plugin_features(first)
    expect_outdated(first, requests, "brokers 2, 3 run")
    equal("whole_records", sent_by_source(first.api("PUT", "pipelines/counts", COUNTS)), "beside the release")
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: first)
    first.api("POST", "topics", {"name": "visits", "partitions": 6})
    pipelines.api("PUT", "pipelines/visitors", VISITORS)
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1)})

    upgrade(second)
    wait_until_healthy(cluster)
    last.stop()
    expect_outdated(first, requests, "broker 3 runs")

    del last.command
    last.start().wait_caught_up()
    wait_until_healthy(cluster)
    equal("whole_records", sent_by_source(first.api("PUT", "pipelines/counts", COUNTS)), "after the upgrade")
    equal("partial_results", sent_by_source(first.api("POST", "pipelines/counts/replay")), "after a replay")
    # The keys still find the state that the release has placed by their bytes.
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1, 2)})

    last.stop()
    for _, *request in requests:
        first.api(*request)


def released_state_of_object_keys_moves_only_at_a_replay(cluster, _admin):
    (node,) = map(use_release, cluster.define(combined=1, settings=ONE_NODE))
    cluster.start()
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    node.api("POST", "topics", {"name": "visits", "partitions": 6})
    pipelines.api("PUT", "pipelines/visitors", VISITORS)
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1)})

    upgrade(node)
    edited = VISITORS | {"steps": [{"filter": "has(value.place)"}, *VISITORS["steps"]]}
    pipelines.api("PUT", "pipelines/visitors", edited)
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1, 2)})

    pipelines.api("POST", "pipelines/visitors/replay")
    pipelines.expect(["visitors"], {"visitors": visitors(1, 2, 1, 2)})
    pipelines.writer.write(visits("city", "zone"))
    pipelines.expect(["visitors"], {"visitors": visitors(1, 2, 1, 2, 3)})


def plugin_features_wait_for_the_last_worker(cluster, _admin):
    with apache_kafka(cluster, {"group.initial.rebalance.delay.ms": 0}) as kafka:
        # The old worker leads the group, so the new one's identity passes through it.
        old = use_release(cluster.add_worker(kafka.bootstrap)).launch().wait_ready()
        new = cluster.add_worker(kafka.bootstrap).launch().wait_ready()
        expect_members(cluster)
        requests = new_plugin_features(new)
        expect_outdated(new, requests, f"worker {old.worker_id()} runs")

        old.stop()
        expect_members(cluster)
        for _, *request in requests:
            new.api(*request)


if OLD_BINARY:
    extended_scenario(plugin_features_wait_for_the_last_broker)
    extended_scenario(plugin_features_wait_for_the_last_worker)
    extended_scenario(released_state_of_object_keys_moves_only_at_a_replay)
    extended_scenario(transactions_begin_with_the_last_upgrade)
    extended_scenario(rolling_upgrade_loses_and_repeats_nothing)
