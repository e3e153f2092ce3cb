"""Workers run processors beside Apache Kafka 4.4.0, and lose or repeat no result while they come and go."""

import collections
import contextlib
import json
import os
import random
import re
import shutil
import threading
import types
import uuid
from time import sleep

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.cluster.atomic_writes import written
from tests.cluster.beside_kafka import SETTINGS as MIXED_SETTINGS
from tests.cluster.beside_kafka import UNSERVED_FEATURES, add_kafka
from tests.cluster.processors import KEEP, WINDOW_MS, at_once, specification
from tests.cluster.schemas import framed
from tests.cluster.steps import transaction
from tests.cluster.steps.load import client_config
from tests.cluster.steps.pipelines import Pipelines, total
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.steps.security import HTTP_PORT, Secured, User, produce
from tests.cluster.steps.topic import all_topics
from tests.harness import server as harness
from tests.harness import wire
from tests.harness.cluster import BROKER, CONTROLLER, until, until_equal

MODULE = harness.ROOT / "demo" / "window-aggregates.wasm"
PARTITIONS, USERS, ORDERS_PER_WINDOW = 3, 11, 500
ORDER_PAUSE_SECONDS = 0.005
# Kafka's defaults, but for fewer partitions, which only shorten the start.
KAFKA_SETTINGS = {"transaction.state.log.num.partitions": 4, "group.initial.rebalance.delay.ms": 3000}
EXACT = {"from": "earliest", "guarantee": "exactly_once"}
REKEY = {"input": "orders", "output": "by-user", "rekey": {"field": "user"}, **EXACT}
# The grace period covers the whole test, so the pace of the rekey's tasks makes no order late.
WINDOW = {"type": "tumbling", "size_ms": WINDOW_MS, "grace_ms": 1000 * WINDOW_MS}
# The routes of the schema registry that do not depend on its content.
CONSTANT_ROUTES = {"/schemas/types", "/associations/resources/{namespace}/{resource}", "/v1/metadata/id", "/v1/metadata/version"}
LABELS = """
topics:
  orders: { partitions: 1 }
schemas:
  labels-value: label.avsc
pipelines:
  labels:
    from: orders
    steps:
      - map: { name: value.item.name, size: value.?size.orValue(0) }
    to: labels
    output_subject: labels-value
"""


@contextlib.contextmanager
def apache_kafka(cluster, settings=None, **environment):
    # The broker is short-lived, so the optimizing compiler would only cost CPU time.
    os.environ.setdefault("KAFKA_OPTS", "-XX:TieredStopAtLevel=1")
    kafka = harness.Kafka(cluster.directory / "kafka", KAFKA_SETTINGS | (settings or {}), environment)
    try:
        yield kafka.start()
    finally:
        kafka.kill()


def start_workers(cluster, kafka, count=2):
    workers = [cluster.add_worker(kafka.bootstrap).launch() for _ in range(count)]
    for worker in workers:
        worker.wait_ready()
    expect_members(cluster)
    return workers


def expect_members(cluster):
    """Waits until the running workers are the group, and returns their ids."""
    ids = sorted(worker.worker_id() for worker in cluster.workers)
    equal(len(ids), len(set(ids)), "the number of distinct ids")
    for worker in cluster.workers:
        until_equal(ids, lambda: worker.api("GET", "cluster")["workers"], f"the group according to {worker}")
        worker.wait_ready()
    return ids


def tasks(worker, name):
    return worker.api("GET", f"processors/{name}/status")["tasks"]


def committed(kafka, topic):
    """The records that another client reads with read_committed."""
    return list(each_committed(kafka, topic))


def each_committed(kafka, topic):
    settings = {"group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True}
    config = client_config(kafka.bootstrap, {"isolation.level": "read_committed", **settings})
    with contextlib.closing(Consumer(config)) as consumer:
        unread = set(consumer.list_topics(topic, timeout=60).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, 0) for partition in unread])
        while unread:
            message = consumer.poll(60)
            assert message is not None, f"partitions {unread} of {topic} do not end"
            if not message.error():
                yield message
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())


class Shop:
    """Orders keep arriving. A rekey copies them by user, and a processor counts them per user and window."""

    def __init__(self, cluster, kafka):
        self.cluster, self.kafka = cluster, kafka
        self.sent, self.errors, self.is_closed = 0, [], threading.Event()
        self.thread = threading.Thread(target=self._send, daemon=True)
        first = cluster.workers[0]
        first.api("POST", "topics", {"name": "orders", "partitions": PARTITIONS, "configs": KEEP})
        module = first.api("POST", "modules", MODULE.read_bytes())["sha256"]
        count = {"module": module, "config": {"aggregate": "count"}, "window": WINDOW, "emit": "update"}
        self.deploy_everywhere("rekey", REKEY)
        self.deploy_everywhere("count", {"input": "by-user", "output": "counts", **count, **EXACT})
        self.thread.start()

    def deploy_everywhere(self, name, deployment):
        calls = [(worker.request, "PUT", f"processors/{name}", deployment) for worker in self.cluster.workers]
        answers = at_once(calls)
        equal([200] * (len(calls) - 1) + [201], sorted(status for status, _ in answers), f"the statuses of {answers}")
        equal({1}, {json.loads(text)["version"] for _, text in answers}, "the versions")

    @staticmethod
    def user_and_time(number):
        return f"user-{number % USERS}", (1 + number // ORDERS_PER_WINDOW) * WINDOW_MS

    def _send(self):
        producer = Producer(client_config(self.kafka.bootstrap, {"enable.idempotence": True}))

        def note(error, _message):
            self.errors += [error] if error else []

        while not self.is_closed.wait(ORDER_PAUSE_SECONDS):
            user, time = self.user_and_time(self.sent)
            value = json.dumps({"user": user, "number": self.sent})
            producer.produce("orders", value, f"order-{self.sent}", timestamp=time, on_delivery=note)
            producer.poll(0)
            self.sent += 1
        self.errors += ["undelivered"] * producer.flush(60)

    def expect_shared(self):
        """Waits until all workers show each task as running, with even shares, and until the count has moved on."""
        ids = expect_members(self.cluster)

        def is_shared(found):
            shares = [sum(task["broker"] == it for task in found) for it in ids]
            is_running = all(task["state"] == "running" for task in found)
            return is_running and sum(shares) == len(found) and max(shares) - min(shares) <= 1

        for worker in self.cluster.workers:
            until(lambda: tasks(worker, "rekey") + tasks(worker, "count"), f"{worker} shows even shares", is_shared)
        worker, sent = self.cluster.workers[0], self.sent
        until(lambda: sum(it["processed"] for it in tasks(worker, "count")), "the count moves on", lambda it: it > sent)

    def expect_exact(self):
        self.is_closed.set()
        self.thread.join()
        equal([], self.errors, "the producer's errors")
        until(lambda: len(committed(self.kafka, "counts")), "all orders are counted", lambda it: it >= self.sent)
        copies = sorted(json.loads(it.value())["number"] for it in committed(self.kafka, "by-user"))
        equal(list(range(self.sent)), copies, "the copied orders")
        totals, found = collections.Counter(map(self.user_and_time, range(self.sent))), collections.defaultdict(list)
        for result in committed(self.kafka, "counts"):
            found[result.key().decode(), int(dict(result.headers())["window.start"])].append(int(result.value()))
        equal({key: list(range(1, total + 1)) for key, total in totals.items()}, dict(found), "the counts")


def check_requests_across_workers(first, second):
    """Each request needs something that the other worker has."""
    for worker in (first, second):
        for partition in range(PARTITIONS):
            worker.api("GET", f"processors/count/state?partition={partition}")
    log = first.api("GET", "processors/count/logs?limit=2000")
    equal({first.worker_id(), second.worker_id()}, {it["broker"] for it in log["entries"]}, "the workers in the log")

    first.api("POST", "topics", {"name": "notes", "partitions": 1})
    first.api("POST", "topics/notes/records?value_format=text", {"records": [{"value": "plain"}]})
    notes = [types.SimpleNamespace(name="notes")]
    equal(written(first, notes, "atomic"), written(second, notes, "atomic"), "the response to a repeated write")
    consumer, poll = "groups/readers/consumers/one", {"topics": ["notes"], "value_format": "text"}

    def polled(worker):
        status, text = worker.request("POST", f"{consumer}/poll", poll)
        return [it["value"] for it in json.loads(text)["records"]] if status == 200 else text

    received = []

    def receive() -> list[str] | str:
        """Kafka writes a commit marker after its response, so the second record may come with a later poll."""
        found = polled(first)
        if isinstance(found, str):
            return found
        received.extend(found)
        return received

    until_equal(["plain", "atomic"], receive, "the polled records")
    equal(first.worker_id(), second.api("GET", consumer)["broker"], "the consumer's worker")
    second.api("POST", f"{consumer}/commit", {})
    equal([], polled(second), "the records after the commit")
    second.api("DELETE", consumer)


def check_refusals(worker):
    module = worker.api("GET", "modules")["modules"][0]["sha256"]
    status, text = worker.request("PUT", "topics/orders/plugins", {"validator": module})
    equal(422, status, text)
    contains(text, "Apache Kafka runs none")
    tested = worker.api("POST", "topics/orders/plugins/test", {"validator": {"module": module}})
    contains(tested["errors"][0]["message"], "Apache Kafka runs none")
    status, text = worker.request("POST", "cluster/elections", {})
    equal(501, status, text)
    contains(text, "not_a_broker")


@extended_scenario
def a_worker_has_no_schema_registry(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        [worker] = start_workers(cluster, kafka, 1)
        routes = worker.api("GET", "/openapi.json")["paths"]
        calls = [(method, route) for route in routes for method, it in routes[route].items() if "schemas" in it["tags"]]
        assert ("post", "/subjects/{subject}/versions") in calls, calls
        body = {"schema": '"int"', "compatibility": "NONE", "mode": "READONLY"}
        for method, route in (it for it in calls if it[1] not in CONSTANT_ROUTES):
            path = re.sub(r"\{.*?\}", "1", route.replace("{guid}", str(uuid.UUID(int=1))))
            status, text = worker.request(method.upper(), path, body if method in ("post", "put") else None)
            equal(422, status, f"the status of {method} {path}, with {text}")
            contains(text, "this node is a worker, which has no schema registry")
        worker.api("POST", "topics", {"name": "orders", "partitions": 1})
        worker.api("POST", "topics/orders/records?value_format=base64", {"records": [{"value": "AAAAAAEC"}]})
        [record] = worker.api("GET", "topics/orders/records?from=earliest&value_format=schema")["records"]
        equal("AAAAAAEC", record["value_base64"], "the bytes of a record that names a schema")
        contains(record["value_error"], "no schema registry")
        contains(worker.request("POST", "topics/orders/records?value_format=schema", {"records": [{"value": 1}]})[1], "no schema registry")
        assert "_schemas" not in Producer(client_config(kafka.bootstrap)).list_topics(timeout=60).topics


def avro_record(title, **fields):
    described = [{"name": name, "type": kind} | ({"default": 0} if kind == "int" else {}) for name, kind in fields.items()]
    return json.dumps({"type": "record", "name": title, "fields": described})


def avro_bytes(schema_id, text, *numbers):
    return framed(schema_id, wire.varint(len(text)) + text.encode() + b"".join(map(wire.varint, numbers)))


@extended_scenario
def a_pipeline_on_a_worker_uses_a_remote_registry_and_waits_for_it(cluster, _admin):
    secured = Secured(cluster, 1)
    [registry], file = secured.nodes, cluster.directory / "worker.properties"
    user = secured.add_user("worker", "--operation Describe --topic orders", "--operation Write --topic labels")
    secured.settle()
    root, labels = registry.https(secured.admin), []
    root.api("POST", "/subjects/items/versions", {"schema": avro_record("Item", name="string")})
    (cluster.directory / "label.avsc").write_text(avro_record("Label", name="string", size="int"))

    def register(**fields):
        body = {"schema": avro_record("Order", item="Item", **fields), "references": [{"name": "Item", "subject": "items", "version": 1}]}
        return root.api("POST", "/subjects/orders-value/versions", body)["id"]

    def start_as(login):
        """Without a login, the worker has no registry."""
        keys = login and {
            "url": f"https://{registry.host}:{HTTP_PORT}",
            "basic.auth.user.info": f"{login.name}:{login.password}",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": secured.directory / "ca.pem",
        }
        file.write_text("".join(f"schema.registry.{key}={value}\n" for key, value in (keys or {}).items()))
        if worker.is_up:
            worker.stop()
        worker.start()

    def order(schema_id, name, *numbers):
        equal(None, produce(client_config(kafka.bootstrap), "orders", avro_bytes(schema_id, name, *numbers)), "the error")
        labels.append(avro_bytes(label_id, name, *numbers[:1] or [0]))

    def expect_labels():
        until_equal(labels, lambda: [it.value() for it in committed(kafka, "labels")], "the results")
        equal(0, total(pipelines.settle("labels"), "rejected"), "the number of dead letters")

    def expect_waiting(reason):
        pipelines.wait("labels", f"waits because of {reason!r}", lambda it: it["state"] == "backing_off" and reason in str(it))

    with apache_kafka(cluster) as kafka:
        worker, first = cluster.add_worker(kafka.bootstrap), register()
        command = worker.command()
        worker.command = lambda: [*command, "--command-config", file]
        start_as(user)
        pipelines = Pipelines(cluster.directory, kafka.bootstrap, lambda: worker)
        contains(pipelines.command("plan", pipelines.save(LABELS.replace("item.name", "item.nane")), code=1), "did you mean `name`")
        pipelines.apply(LABELS)
        label_id = root.api("GET", "/subjects/labels-value/versions/latest")["id"]
        order(first, "tea")
        expect_labels()
        order(register(size="int"), "milk", 2)
        expect_labels()
        records = worker.api("GET", "topics/orders/records?from=earliest&value_format=schema")["records"]
        equal([{"item": {"name": "tea"}}, {"item": {"name": "milk"}, "size": 2}], [it["value"] for it in records], "the orders")

        # The worker must not learn of this version before the registry stops.
        worker.freeze()
        third = register(size="int", price="int")
        registry.stop()
        worker.thaw()
        order(first, "known")
        expect_labels()
        order(third, "unknown", 3, 199)
        order(first, "behind")
        expect_waiting("schema registry")
        secured.start()
        expect_labels()

        stranger, copy = User(user.name), {"from": "orders", "steps": [], "to": "copies", "output_subject": "labels-value"}
        for login, reason in [(stranger, "401"), (None, "schema.registry.url")]:
            start_as(login)
            order(third, reason, 4, 199)
            expect_waiting(reason)
            status, text = worker.request("PUT", "pipelines/copy", copy)
            assert status >= 400, f"a pipeline with a schema is accepted: {text}"
            contains(text, reason)
        start_as(user)
        expect_labels()
        equal([], [it for it in (user, stranger) if it.password in worker.log_file.read_text()], "the logged passwords")


def freeze_past_session(shop, worker):
    worker.freeze()
    shop.expect_shared()
    worker.thaw()
    shop.expect_shared()


@java_scenario
def results_are_exact_while_workers_die_freeze_and_join(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        first, second = start_workers(cluster, kafka)
        shop = Shop(cluster, kafka)
        shop.expect_shared()
        check_requests_across_workers(first, second)
        check_refusals(first)
        first.kill()
        shop.expect_shared()
        # The third worker starts with the id of a running one, and with local state that is out of date.
        third = cluster.add_worker(kafka.bootstrap)
        shutil.copytree(first.data_directory, third.data_directory)
        shutil.copy(second.data_directory / "worker.id", third.data_directory)
        third.start()
        shop.expect_shared()
        freeze_past_session(shop, second)
        third.stop()
        shop.expect_shared()
        shop.expect_exact()


@extended_scenario
def random_faults_and_compaction_change_no_result(cluster, _admin):
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    chance = random.Random(seed)
    with apache_kafka(cluster, {"log.cleaner.backoff.ms": 500}) as kafka:
        workers = start_workers(cluster, kafka, 3)
        shop = Shop(cluster, kafka)
        eager = {"segment.ms": 1000, "min.cleanable.dirty.ratio": 0.01, "delete.retention.ms": 1000}
        for name in ("rekey-changelog", "count-changelog", "__millstream_deployments"):
            workers[0].api("PATCH", f"topics/{name}/configs", {"configs": {key: str(it) for key, it in eager.items()}})
        shop.expect_shared()

        def restart(worker, end, wipes=False):
            before = worker.worker_id()
            end()
            if wipes:
                worker.wipe()
            worker.start()
            assert wipes or worker.worker_id() == before, "the worker has lost its id"

        def restart_kafka(worker):
            kafka.stop()
            until_equal(503, lambda: worker.request("GET", "/health/ready")[0], "the readiness without Kafka")
            equal(["worker_disconnected"], [it["code"] for it in worker.api("GET", "cluster/health")["faults"]], "faults")
            equal({"backing_off"}, {it["state"] for it in tasks(worker, "count")}, "the states without Kafka")
            contains(worker.request("GET", "/metrics")[1], "millstream_worker_connected 0")
            kafka.start()

        def add_partition(worker):
            count = len(tasks(worker, "rekey")) + 1
            worker.api("POST", "topics/orders/partitions", {"count": count})
            until_equal(count, lambda: len(tasks(worker, "rekey")), "the number of tasks")

        faults = [
            lambda worker: restart(worker, worker.kill),
            lambda worker: restart(worker, worker.kill, wipes=True),
            lambda worker: restart(worker, worker.stop),
            lambda worker: freeze_past_session(shop, worker),
        ]
        faults = [*faults * 3, add_partition, restart_kafka]
        chance.shuffle(faults)
        for fault in faults:
            fault(chance.choice(workers))
            shop.expect_shared()
        shop.expect_exact()
        assert min(it.offset() for it in committed(kafka, "count-changelog")) > 0, "Kafka has compacted nothing"
        until(lambda: workers[0].api("GET", "cluster/health"), "all is healthy", lambda it: it["healthy"])


@extended_scenario
def changes_take_effect_once_whichever_worker_makes_them(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        # Asking for a topic makes Kafka create it, with retention.
        deployments, asking = "__millstream_deployments", Producer(client_config(kafka.bootstrap))
        until(lambda: asking.list_topics(deployments, timeout=60).topics[deployments].partitions, "Kafka creates it")
        first, second = workers = start_workers(cluster, kafka)
        configs = {it["name"]: it["value"] for it in first.api("GET", f"topics/{deployments}/configs")["configs"]}
        equal("compact", configs["cleanup.policy"], "the cleanup policy of the deployments")
        first.api("POST", "topics", {"name": "input", "partitions": 2, "configs": KEEP})
        modules = at_once([(it.request, "POST", "modules", MODULE.read_bytes()) for it in workers])
        equal([200, 201], sorted(status for status, _ in modules), "the statuses of two uploads")

        def write(value):
            first.api("POST", "topics/input/records?value_format=text", {"records": [{"key": "a", "value": value}]})

        def values(topic):
            return [it.value().decode() for it in committed(kafka, topic)]

        write("before")
        names = [f"copy-{number}" for number in range(6)]
        copy = {"input": "input", "from": "latest", "rekey": {"field": ""}}
        at_once([(workers[at % 2].api, "PUT", f"processors/{it}", {**copy, "output": it}) for at, it in enumerate(names)])
        write("after")
        for name in names:
            until_equal(["after"], lambda: values(name), f"the output of {name}, which starts at the end")
        second.api("POST", "processors/copy-0/replay", {"from": "earliest", "output": "replayed"})
        until_equal(["before", "after"], lambda: values("replayed"), "the output of the replay")
        at_once([(workers[at % 2].api, "DELETE", f"processors/{it}") for at, it in enumerate(names)])
        equal([], first.api("GET", "processors")["processors"], "the processors")

        second.api("PUT", "processors/lists", specification(json.loads(modules[0][1])["sha256"]))
        until_equal(["before", "after"], lambda: values("lists-dead-letter"), "the dead letters")
        redrives = at_once([(it.api, "POST", "processors/lists/redrive", {}) for it in workers])
        equal(2, sum(it["sent"] for it in redrives), "the number of copies")
        until_equal(["before", "after"] * 2, lambda: values("input"), "the input")


@extended_scenario
def markers_that_kafka_loses_change_no_result(cluster, admin):
    """Kafka's coordinator skips a partition without a leader (KAFKA-20734). Here the output's only replica is away."""
    cluster.settings |= MIXED_SETTINGS | {"offsets.topic.replication.factor": 1, "transaction.state.log.replication.factor": 1}
    add_kafka(cluster, 101, CONTROLLER, "--standalone")
    kafka = add_kafka(cluster, 1, BROKER)
    cluster.start()
    worker = cluster.add_worker(kafka.bootstrap).start()
    source, output = (admin.create(name, [kafka.id]) for name in ("input", "output"))
    worker.api("PUT", "processors/copy", {"input": "input", "output": "output", "rekey": {"field": ""}} | EXACT)
    other = add_kafka(cluster, 2, BROKER).start()
    admin.reassign(output, [other.id])
    admin.finish_reassignment(output, [other.id])
    sent = []

    def state():
        return transaction.describe(cluster, "copy.task-0")["TransactionState"]

    def is_about_to_commit():
        """A task writes its changelog once the results are acknowledged. Before that, it may need the output's leader again."""
        described = transaction.describe(cluster, "copy.task-0")
        topics = [topic["Topic"] for topic in described["Topics"]]
        return described["TransactionState"] == "Ongoing" and any("changelog" in name for name in topics)

    def freeze_in_transaction():
        """A task commits within 100 ms, so each attempt waits a little longer than the last."""
        sent.append(f"value-{len(sent)}")
        source.write(sent[-1], key="a")
        sleep(len(sent) % 40 * 0.003)
        worker.freeze()
        # The second look lets a commit arrive that was under way.
        if sent[-1] in output.read() and all(output.has_open_transaction() and is_about_to_commit() for _ in range(2)):
            return True
        worker.thaw()
        return False

    def lose_marker(end, outcome):
        assert any(freeze_in_transaction() for _ in range(500)), "the worker never froze in a transaction"
        other.stop()
        output.expect(leader=-1)
        end()
        until_equal(outcome, state, "the coordinator's state")

    def expect_exact(markers):
        other.start()
        worker.wait_ready()
        until(lambda: tasks(worker, "copy")[0], "the task catches up", lambda it: it["processed"] == len(sent))
        until_equal(sent, lambda: [it.value().decode() for it in committed(kafka, "output")], "the results")
        equal(markers, worker.log().count("marker that Kafka had lost"), "the markers written since the worker's start")

    def crash():
        worker.kill()
        worker.launch()

    lose_marker(crash, "CompleteAbort")
    expect_exact(markers=1)
    lose_marker(worker.thaw, "CompleteCommit")
    expect_exact(markers=2)
    lose_marker(worker.thaw, "CompleteCommit")
    crash()
    expect_exact(markers=1)
    until(lambda: worker.api("GET", "cluster/health"), "all is healthy", lambda it: it["healthy"])


@scenario
def a_worker_refuses_a_millstream_cluster(cluster, _admin):
    (broker,) = cluster.form(combined=1)
    equal(None, broker.api("GET", "cluster")["worker_id"], "the worker id of a broker")
    worker = cluster.add_worker(broker.bootstrap)
    equal(1, worker.launch().wait_exit(), "the exit code")
    contains(worker.log(), "broker 1 runs Millstream")
    equal([], [it.name for it in all_topics(cluster)], "the topics")


@extended_scenario
def a_worker_stops_when_a_millstream_broker_joins(cluster, _admin):
    cluster.settings |= MIXED_SETTINGS | {"offsets.topic.replication.factor": 1, "transaction.state.log.replication.factor": 1}
    add_kafka(cluster, 101, CONTROLLER, "--standalone", *(f"--feature={name}=0" for name in UNSERVED_FEATURES))
    kafka = add_kafka(cluster, 1, BROKER)
    cluster.start()
    worker = cluster.add_worker(kafka.bootstrap).start()
    cluster.add(2, BROKER).start()
    equal(1, worker.wait_exit(), "the exit code")
    contains(worker.log(), "broker 2 runs Millstream")


@extended_scenario
def a_worker_counts_and_exports_records_without_kafkas_markers(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        [worker] = start_workers(cluster, kafka, 1)
        worker.api("POST", "topics", {"name": "orders", "partitions": 1})

        producer = Producer(client_config(kafka.bootstrap) | {"transactional.id": "shop"})
        producer.init_transactions(60)
        for amount in (5, 8):
            producer.begin_transaction()
            producer.produce("orders", json.dumps({"total": amount}), "ada")
            producer.commit_transaction(60)

        latest = "topics/orders/export?values=true&latest=true&format=json"
        until_equal([{"total": 8}], lambda: worker.api("GET", latest), "the last value")
        until_equal(2, lambda: worker.api("GET", "stats/topics/orders")["topic"]["messages"], "the number of messages")
