"""An HTTP sink delivers each record in the order of its key, whatever the receiver answers and whichever process dies."""

import collections
import contextlib
import itertools
import random
import re
import threading
import time

from tests.cluster.memory import create, expect_growth_below, resident_mib
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.steps.sinks import Sinks, define_connections, wait_for_requests, with_receiver
from tests.cluster.workers import apache_kafka, expect_members
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, until, until_equal
from tests.harness.receiver import Receiver, Response
from tests.harness.server import ROOT

PARTITIONS = 3
ENRICH = {"method": "GET", "path": "/customers/{id}", "parameters": {"id": "value.customer"}, "reply": {"as": "profile", "to": "enriched"}}


def keys_of(requests):
    return [request.key for request in requests]


@scenario
def a_refused_record_becomes_a_dead_letter_and_can_be_redriven(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        receiver.answer = lambda request: Response(400, "no such customer") if request.key == "bad" else Response()
        sinks.create("notify")
        sinks.create("other", path="/other", method="DELETE")
        sinks.send([("a", 1), ("bad", 2), ("a", None), (None, 4)])

        status = sinks.settle("notify")
        equal((3, 1, []), (status["delivered"], status["rejected"], status["faults"]), "the counts and the faults")
        equal([("bad", "the receiver answers 400")], sinks.letters("notify"), "the dead letters")
        contains(sinks.command("sink", "status", "notify"), "3 delivered, 1 rejected", "no such customer", "rejected_records")

        first, tombstone = (request for request in receiver.requests if request.key == "a" and request.path == "/api")
        equal(("POST", b"1", "application/json"), (first.method, first.body, first.headers["content-type"]), "the first request")
        equal((b"", "true", "2"), (tombstone.body, *map(tombstone.headers.get, ("millstream-tombstone", "millstream-offset"))), "the tombstone")

        sinks.settle("other")
        receiver.answer = lambda _request: Response()
        contains(sinks.command("sink", "redrive", "notify"), "1 dead letter sent again")
        equal((4, 3), tuple(sinks.settle(name)["delivered"] for name in ("notify", "other")), "the deliveries of each sink")
        equal(4, cluster.brokers[0].metric('millstream_sink_records_total{outcome="delivered",sink="notify"}'), "the metric")


@scenario
def a_sink_that_is_applied_again_can_redrive_the_dead_letters_that_it_does_not_read(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        sinks.create("notify")
        for number, start, redriven in [(1, "latest", 1), (2, "latest", 1), (3, "earliest", 0)]:
            receiver.answer = lambda _request: Response(422)
            sinks.send([("a", number)])
            sinks.settle("notify")
            sinks.command("sink", "delete", "notify", "--yes")

            receiver.answer = lambda _request: Response()
            sinks.create("notify", start=start)
            equal(redriven, sinks.api("POST", "sinks/notify/redrive", {})["sent"], f"the dead letters of round {number}")
            sinks.settle("notify")
        equal([1, 2, 1, 2, 3], [request.value for request in receiver.delivered()], "the deliveries")


@scenario
def an_outage_makes_no_dead_letters_however_long_it_lasts(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        sinks.create("notify", give_up_after="1ms")
        with receiver.stopped():
            sinks.send((str(number), number) for number in range(5))
            contains(sinks.wait_for_fault("notify", "processor_retrying", "warnings"), "cannot connect")
            equal(1, sinks.wait("notify", "waits", lambda status: status["state"] == "backing_off")["version"], "the version")
            contains(sinks.command("connection", "check", "crm", code=1), "cannot connect")
            receiver.answer = lambda _request: Response(500)

        for answer in (Response(500), Response(401), Response(429, headers={"retry-after": "1"}), None):
            receiver.requests.clear()
            receiver.answer = lambda _request, answer=answer: answer
            sinks.api("POST", "sinks/notify/resume")
            wait_for_requests(receiver, 10)

        receiver.answer = lambda _request: Response()
        status = sinks.settle("notify")
        equal((5, 0), (status["delivered"], status["rejected"]), "the counts")


@scenario
def only_the_key_of_a_failing_record_waits_until_the_sink_gives_up(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        receiver.answer = lambda request: Response(500 if request.value == "poison" else 204)
        sinks.create("notify")
        sinks.send([("a", "poison"), ("a", "next")])
        wait_for_requests(receiver, 2)

        sinks.send((f"b{number}", number) for number in range(1500))
        assert "a" not in keys_of(receiver.wait_delivered(1500))
        sinks.wait("notify", "has committed the others", lambda status: status["delivered"] == 1500)

        # The commit has the finished offsets behind the failing one, so a crash repeats none of them.
        cluster.brokers[0].kill()
        receiver.requests.clear()
        cluster.start()
        wait_for_requests(receiver, 2)
        equal({"poison"}, {request.value for request in receiver.requests}, "the values after a crash")

        contains(sinks.command("sink", "skip", "notify", "--partition", "0", "--offset", "7", code=1), "is at offset 0")
        contains(sinks.command("sink", "skip", "notify", "--partition", "0"), "skips offset 0")
        equal(["next"], [request.value for request in receiver.wait_delivered(1)], "the next delivery")
        sinks.settle("notify")

        contains(sinks.create("notify", give_up_after="1ms"), "`give_up_after` changes from 1h to 1ms")
        sinks.send([("a", "poison"), ("a", "last")])

        def keep_others_coming():
            sinks.send([("b", 0)])
            return sinks.status("notify")["rejected"]

        until_equal(2, keep_others_coming, "the number of dead letters")
        sinks.settle("notify")
        equal(["next", "last"], [request.value for request in receiver.delivered() if request.key == "a"], "the values of the key")
        skipped, given_up = (reason for _key, reason in sinks.letters("notify"))
        contains(skipped, "skipped")
        contains(given_up, "answers 500", "give_up_after")


@scenario
def a_request_that_hangs_delays_no_commit_and_no_pause(cluster, _admin):
    released = threading.Event()

    def answer(request):
        if request.key == "slow":
            released.wait(3 * WAIT_SECONDS)
        return Response()

    with with_receiver(cluster) as (sinks, receiver), contextlib.ExitStack() as stack:
        stack.callback(released.set)
        receiver.answer = answer
        sinks.create("notify", timeout="10m")
        sinks.send([("slow", 0), *((f"a{number}", number) for number in range(20)), *[("slow", 1)] * 1500])

        status = sinks.wait("notify", "is full", lambda status: status["delivered"] == 20 and status["tasks"][0]["waiting"] == 1000)
        equal(0, status["tasks"][0]["position"], "the position")
        sinks.command("sink", "pause", "notify")
        sinks.wait("notify", "holds nothing", lambda status: (status["tasks"][0]["state"], status["tasks"][0]["waiting"]) == ("paused", 0))

        released.set()
        sinks.command("sink", "resume", "notify")
        equal(1521, sinks.settle("notify")["delivered"], "the deliveries")
        equal(1522, len(receiver.requests), "the requests, with the repeat of the first")


@scenario
def a_socket_that_the_receiver_closes_is_no_failure(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        sinks.create("notify")
        # The receiver closes the reused socket just as the second request arrives.
        answers = iter([Response(), None, Response(), Response()])
        receiver.answer = lambda _request: next(answers)
        sinks.send([("a", 1), ("a", 2)])
        sinks.settle("notify")

        with receiver.stopped():
            pass
        sinks.send([("a", 3)])
        status = sinks.wait("notify", "shows three attempts", lambda status: len(status["attempts"]) >= 3)
        equal([True] * 3, [attempt["success"] for attempt in status["attempts"]], "the successes of the attempts")
        equal([], status["warnings"], "the warnings")


@scenario
def status_410_stops_a_sink_until_it_is_resumed(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        receiver.answer = lambda _request: Response(410)
        sinks.create("notify")
        sinks.send([("a", 1)])
        contains(sinks.wait_for_fault("notify", "processor_failed"), "410")
        contains(sinks.command("cluster", "health", code=1), "notify", "has stopped")
        documented = re.findall(r"(?m)^\| `(\w*sink_\w+)`", (ROOT / "docs/reference/metrics.md").read_text())
        assert documented, "the manual lists no metric of sinks"
        contains(cluster.brokers[0].text("GET", "/metrics"), *(f"millstream_{name}{{" for name in documented))
        subject = {"kind": "sink", "name": "notify"}
        until(lambda: [fault for fault in sinks.api("GET", "stats/overview")["faults"] if fault["subject"] == subject], "the overview has it")
        equal([("orders", 1)], [(topic["name"], topic["processors"]) for topic in sinks.api("GET", "stats/topics")["topics"]], "the readers")

        receiver.answer = lambda _request: Response()
        cluster.brokers[0].kill()
        cluster.start()
        contains(sinks.wait_for_fault("notify", "processor_failed"), "410")
        equal(1, len(receiver.requests), "the number of requests")

        sinks.api("POST", "sinks/notify/resume")
        equal(1, sinks.settle("notify")["delivered"], "the deliveries")

        receiver.answer = lambda request: Response(410 if request.value == 2 else 204)
        sinks.send([("a", 2), ("a", 3)])
        sinks.wait_for_fault("notify", "processor_failed")
        # On a busy machine, the command may return before the task has had its answer.
        until(lambda: sinks.attempt("sink", "resume", "notify"), "resume fails", lambda ended: ended.returncode == 1 and "410" in ended.stdout)
        until(lambda: sinks.attempt("sink", "skip", "notify").returncode == 0, "the record is skipped")
        equal([1, 3], [request.value for request in receiver.wait_delivered(2)], "the values after a skip")


@scenario
def a_sink_waits_for_retry_after_and_for_its_owners_quota(cluster, _admin):
    arrivals = []

    def answer(_request):
        arrivals.append(time.monotonic())
        return Response(429, headers={"retry-after": "2"}) if len(arrivals) == 1 else Response()

    with with_receiver(cluster) as (sinks, receiver):
        receiver.answer = answer
        sinks.create("notify")
        sinks.send([("a", 1)])
        receiver.wait_delivered(1)
        # The node's clock counts whole milliseconds.
        assert arrivals[1] - arrivals[0] > 1.99, arrivals

        sinks.command("quota", "set", "--client-id", "sink:notify", "consumer_byte_rate=10")

        def warnings():
            sinks.send([("a", "x" * 1000)])
            return [warning["code"] for warning in sinks.status("notify")["warnings"]]

        until_equal(["throttled"], warnings, "the warnings")


@scenario
def a_plan_warns_that_more_partitions_can_reorder_the_deliveries_of_a_key(cluster, _admin):
    with with_receiver(cluster) as (sinks, _receiver):
        sinks.create("notify")
        contains(sinks.command("plan", sinks.save("topics: { orders: { partitions: 2 } }")), "sink notify", "overtake")


@scenario
def a_sink_that_retention_overtakes_stops_and_names_the_lost_offsets(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver):
        sinks.create("notify")
        sinks.command("sink", "pause", "notify")
        sinks.wait("notify", "is paused", lambda status: [task["state"] for task in status["tasks"]] == ["paused"])
        five_days_ago = int((time.time() - 5 * 86_400) * 1000)
        sinks.writer.write([Record("orders", 0, "a", number, five_days_ago, is_stamped=True) for number in range(5)])
        sinks.wait_for_fault("notify", "sink_near_retention")

        sinks.api("DELETE", "topics/orders/records", {"partitions": [{"partition": 0, "before": 3}]})
        sinks.wait("notify", "shows the loss", lambda status: "offsets 0 to 2" in str(status["faults"]))
        sinks.api("POST", "sinks/notify/resume")
        contains(sinks.wait_for_fault("notify", "processor_failed"), "the offsets 0 to 2 of orders-0 were deleted")
        contains(sinks.status("notify")["faults"][0]["remedy"], "To go on without them, run `millstream sink skip")
        equal([], receiver.requests, "the requests")

        sinks.command("sink", "skip", "notify")
        equal([3, 4], [request.value for request in receiver.wait_delivered(2)], "the values")
        contains(sinks.wait_for_fault("notify", "deleted_unread", "warnings"), "3 offsets")


@scenario
def a_reply_is_added_to_each_record_in_the_order_of_the_input(cluster, _admin):
    others_done = threading.Event()

    def answer(request):
        match request.path.removeprefix("/api/customers/"):
            case "slow":
                others_done.wait(WAIT_SECONDS)
                return Response(200, '{"tier": 1.10}')
            case "text":
                return Response(200, "gold")
            case "huge":
                return Response(200, "x" * (1 << 20) + "x")
        return Response(404, "unknown")

    with with_receiver(cluster) as (sinks, receiver):
        receiver.answer = answer
        sinks.create("enrich", **ENRICH, timeout="10m")
        now = int(time.time() * 1000)
        values = [{"customer": "slow"}, {"customer": "text"}, {"customer": "nobody"}, None, {"customer": "huge"}, {"name": "none"}]
        sinks.writer.write([Record("orders", 0, str(index), value, now - index, is_stamped=True) for index, value in enumerate(values)])
        wait_for_requests(receiver, 3, lambda request: request.status is not None)
        others_done.set()

        sinks.settle("enrich")
        profiles = [{"tier": 1.1}, "gold", None]
        expected = [*(value | {"profile": profile} for value, profile in zip(values, profiles, strict=False)), None]
        equal(expected, [value for _key, value, _start in sinks.read("enriched")["enriched"]], "the results")
        stored = sinks.command("topic", "consume", "enriched", "-n", "2", "-f", "%T %v\\n")
        contains(stored, f"{now} ", f"{now - 1} ", "1.10")

        (_, too_large), (_, no_customer) = sinks.letters("enrich")
        contains(too_large, "larger than 1 MiB")
        contains(no_customer, "parameter `id`")


class Orders:
    """Numbered orders for the sinks `notify` and `enrich`, and a receiver that fails now and then."""

    PER_ROUND = 150

    def __init__(self, sinks, receiver):
        self.sinks, self.receiver, self.count = sinks, receiver, 0
        self.chance = random.Random(1)
        receiver.answer = self.answer
        sinks.create("notify", PARTITIONS)
        sinks.create("enrich", PARTITIONS, **ENRICH)

    def answer(self, request):
        if self.chance.random() < 0.03:
            return self.chance.choice([None, Response(500), Response(503)])
        return Response(200, request.path.rsplit("/", 1)[1]) if request.method == "GET" else Response()

    def write(self):
        """Returns while the sinks are at work."""
        self.sinks.writer.begin([Record("orders", 0, "aborted", {"customer": -1})])
        self.sinks.writer.abort()

        numbers = range(self.count, self.count + self.PER_ROUND)
        self.sinks.writer.write([Record("orders", number % PARTITIONS, f"k{number % 12}", {"customer": number}) for number in numbers])
        self.count += self.PER_ROUND
        wait_for_requests(self.receiver, 1, lambda request: request.method == "POST" and request.value["customer"] in numbers)

    def check(self):
        for name in ("notify", "enrich"):
            status = self.sinks.settle(name)
            equal((self.count, 0, []), (status["delivered"], status["rejected"], status["faults"]), f"the counts of {name}")
        expected = {f"k{key}": list(range(key, self.count, 12)) for key in range(12)}

        first_deliveries, ids = collections.defaultdict(list), collections.defaultdict(set)
        for request in self.receiver.requests:
            if request.method == "POST" and request.is_delivered:
                number = request.value["customer"]
                first_deliveries[request.key] += [] if ids[number] else [number]
                ids[number].add(request.headers["webhook-id"])
        equal(expected, first_deliveries, "the first deliveries of each key")
        equal(self.count, len(set(itertools.chain(*ids.values()))), "the number of ids")

        results = collections.defaultdict(list)
        for key, value, _start in self.sinks.read("enriched")["enriched"]:
            equal(value["customer"], value["profile"], "the reply")
            results[key].append(value["customer"])
        equal(expected, results, "the results of each key")


def kill_in_turn(cluster, rounds):
    with with_receiver(cluster, nodes=3) as (sinks, receiver):
        orders = Orders(sinks, receiver)
        for victim in cluster.brokers * rounds:
            orders.write()
            victim.kill()
            orders.write()
            cluster.start()
            victim.wait_caught_up()
        orders.check()
        print(f"{orders.count} records in {len(receiver.requests)} requests of two sinks", flush=True)


@scenario
def each_record_arrives_in_order_and_each_reply_once_while_nodes_die(cluster, _admin):
    kill_in_turn(cluster, rounds=1)


@extended_scenario
def thirty_kills(cluster, _admin):
    kill_in_turn(cluster, rounds=10)


@java_scenario
def sinks_run_on_workers_beside_kafka(cluster, _admin):
    with apache_kafka(cluster) as kafka, Receiver() as receiver:
        workers = [cluster.add_worker(kafka.bootstrap) for _ in range(2)]
        for worker in workers:
            worker.settings |= define_connections(cluster, {"crm.url": receiver.url})
            worker.start()
        expect_members(cluster)

        orders = Orders(Sinks(cluster.directory, kafka.bootstrap, lambda: cluster.workers[0]), receiver)
        orders.write()
        workers[1].kill()
        orders.write()
        orders.check()


@extended_scenario
def a_million_waiting_records_take_no_more_memory_than_a_thousand(cluster, _admin):
    with with_receiver(cluster) as (sinks, receiver), receiver.stopped():
        [node] = cluster.brokers
        batch = wire.batch_of([(str(number).encode(), b'"%s"' % (b"x" * 200)) for number in range(1000)])
        create(node, "orders", 1, batch)
        sinks.create("notify")
        sinks.wait("notify", "is full", lambda status: [task["waiting"] for task in status["tasks"]] == [1000])
        before_mib = resident_mib(node, "VmHWM")

        with contextlib.closing(wire.Connection(node.port)) as connection:
            for _ in range(999):
                connection.produce("orders", 0, batch)
        contains(sinks.wait_for_fault("notify", "sink_blocked"), "cannot connect")
        until(lambda: sinks.status("notify")["lag"] == 1_000_000, "the lag is known")
        expect_growth_below(10, node, before_mib)
