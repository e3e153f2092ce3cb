"""A pipeline's results do not depend on the pace of its partitions, and an edit keeps its state or is refused."""

import collections
import random

from tests.cluster.pipeline_results import ONE_NODE, on_nodes, on_two_workers
from tests.cluster.processors import KEEP, upload
from tests.cluster.steps.pipeline_cases import MINUTE_MS, Expected, Record, rfc3339
from tests.cluster.steps.pipelines import Pipelines, Writer, total
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.topic import Topic
from tests.harness.api_client import Problem
from tests.harness.cluster import BROKER, until, until_equal

START_MS = 1_700_000_040_000
REVENUE_TOPICS = """
topics:
  orders: { partitions: 6 }
  countries: { partitions: 1, configs: { cleanup.policy: compact } }
"""
REVENUE_PIPELINE = """
pipelines:
  revenue:
    from: orders
    start: earliest
    time: timestamp(value.order.placed_at)
    idle_after: 10s
    late_topic: late-orders
    steps:
      - filter: value.order.total > 0
      - key: value.order.customer.country
      - aggregate:
          name: per-minute
          window: { type: tumbling, size: 1m, grace: 10s }
          emit: final
          fields:
            orders: count()
            revenue: sum(value.order.total)
      - lookup: { topic: countries, key: key, as: country }
      - map:
          country: value.country.name
          minute: window.start
          revenue: value.revenue
    to: revenue-by-country
"""
COUNTRIES = {"BR": "Brazil", "DE": "Germany", "FR": "France", "JP": "Japan", "KE": "Kenya", "US": "United States"}
ORDERS = 5690


def order(partition, after_ms, country="DE", cents=100):
    fields = {"placed_at": rfc3339(START_MS + after_ms), "customer": {"country": country}, "total": cents / 100}
    return Record("orders", partition, None, {"order": fields})


def revenue(country, minute, cents):
    return country, {"country": COUNTRIES[country], "minute": rfc3339(START_MS + minute * MINUTE_MS), "revenue": cents / 100}


def apply_to_backlog(cluster, orders):
    """The table is loaded after the orders. The last order is free, so it only closes the windows."""
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(REVENUE_TOPICS)
    pipelines.writer.write([*orders, order(0, 120 * MINUTE_MS, cents=0)])
    pipelines.writer.write([Record("countries", 0, code, {"name": name}) for code, name in COUNTRIES.items()])
    pipelines.apply(REVENUE_TOPICS + REVENUE_PIPELINE)
    return pipelines


@scenario
def rekeyed_backlog_loses_nothing_as_late_and_a_replay_repeats_its_results(cluster, _admin):
    dice, orders, sums = random.Random(1), [], collections.Counter()
    for second in range(ORDERS):
        country, cents = dice.choice(list(COUNTRIES)), dice.randrange(1, 30_000)
        orders.append(order(dice.choices(range(6), (200, 40, 10, 3, 1, 0))[0], second * 1000, country, cents))
        sums[country, second // 60] += cents
    results = [revenue(*window, cents) for window, cents in sums.items()]
    pipelines = apply_to_backlog(cluster, orders)
    for runs in (1, 2):
        if runs > 1:
            pipelines.api("POST", "pipelines/revenue/replay")
        status = pipelines.expect(["revenue"], {"revenue-by-country": Expected(results * runs)})["revenue"]
        equal([ORDERS + 1, ORDERS, ORDERS, len(results), len(results)], [it["received"] for it in status["steps"]], "received")
        equal((0, []), (total(status, "late"), status["faults"]), "the late records and the faults")


@scenario
def only_its_own_partition_makes_a_record_late(cluster, _admin):
    late = order(1, 30_000, cents=8)
    ahead = [order(0, 0, cents=1), order(0, 30 * MINUTE_MS, cents=2)]
    past_the_grace = [order(1, 5000, cents=4), order(1, 70_000, cents=0), late]
    within_the_grace = [order(2, 69_000, cents=16), order(2, 30_000, cents=32)]
    pipelines = apply_to_backlog(cluster, ahead + past_the_grace + within_the_grace)
    expected = {
        "revenue-by-country": Expected([revenue("DE", 0, 1 + 4 + 32), revenue("DE", 1, 16), revenue("DE", 30, 2)]),
        "late-orders": Expected([("DE", late.value)]),
    }
    equal(1, total(pipelines.expect(["revenue"], expected)["revenue"], "late"), "the late records")


@scenario
def repartition_topic_is_trimmed_and_goes_with_its_pipeline(cluster, _admin):
    pipelines = apply_to_backlog(cluster, [order(number % 6, 0) for number in range(600)])
    results = {"revenue-by-country": Expected([revenue("DE", 0, 600 * 100)])}
    pipelines.expect(["revenue"], results)

    def partitions():
        return pipelines.api("GET", "topics/revenue.per-minute.repartition")["partitions"]

    # All orders have one key. The other partitions have only the progress of the writers.
    assert max(it["end"] for it in partitions()) >= 600
    until(partitions, "the orders are deleted", lambda found: all(it["start"] >= 600 for it in found if it["end"] >= 600))
    pipelines.api("DELETE", "pipelines/revenue")

    def own_topics():
        return [it["name"] for it in pipelines.api("GET", "topics")["topics"] if it["name"].startswith("revenue.")]

    until_equal([], own_topics, "the list of the pipeline's topics")
    pipelines.expect([], results)


REVENUE_STAGES = """
stage revenue.source
  reads orders
  runs step 1 (filter)
  runs step 2 (key)
  sends partial results to revenue.per-minute.repartition, for the fields orders, revenue

stage revenue.per-minute
  reads revenue.per-minute.repartition
  runs step 3 (aggregate)
  runs step 4 (lookup)
  runs step 5 (map)
  writes to revenue-by-country
"""


@scenario
def partial_results_cross_the_repartition_topic_through_an_edit_and_a_kill(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    file = REVENUE_TOPICS + REVENUE_PIPELINE.replace("    late_topic: late-orders\n", "").replace("    idle_after: 10s\n", "")
    pipelines.apply(REVENUE_TOPICS)
    pipelines.writer.write([Record("countries", 0, "DE", {"name": COUNTRIES["DE"]})])
    pipelines.writer.write([order(number % 6, 0) for number in range(3000)])
    with_late_topic = pipelines.command("plan", pipelines.save(REVENUE_PIPELINE), "--stages")
    contains(with_late_topic, "sends whole records to revenue.per-minute.repartition, because `late_topic` needs them")
    contains(pipelines.command("plan", pipelines.save(file), "--stages"), REVENUE_STAGES)
    pipelines.apply(file)
    pipelines.wait("revenue", "has read the orders", lambda status: status["steps"][0]["received"] == 3000)

    crossed = sum(partition["end"] for partition in pipelines.api("GET", "topics/revenue.per-minute.repartition")["partitions"])
    assert crossed < 1000, f"{crossed} records have crossed the repartition topic"

    version = pipelines.status("revenue")["version"]
    pipelines.apply(file)
    equal(version, pipelines.status("revenue")["version"], "the version after the same file")
    contains(pipelines.command("plan", pipelines.save(file), "--stages"), REVENUE_STAGES)

    pipelines.command("pipeline", "pause", "revenue")
    tasks = [task for stage in ("source", "per-minute") for task in pipelines.api("GET", f"processors/revenue.{stage}/status")["tasks"]]
    equal({"paused"}, {task["state"] for task in tasks}, "the tasks right after the pause")
    pipelines.command("pipeline", "resume", "revenue")

    edited = file.replace("orders: count()", "highest: max(value.order.total)").replace("minute: window.start", "highest: value.highest")
    pipelines.apply(edited)
    pipelines.writer.write([order(number % 6, 0, cents=50) for number in range(600)])
    cluster[1].kill()
    cluster[1].start()
    pipelines.wait("revenue", "runs again", lambda status: (status["state"], status["steps"][0]["received"]) == ("running", 3600))
    pipelines.command("pipeline", "close-windows", "revenue")

    result = "DE", {"country": "Germany", "highest": 0.5, "revenue": 3300}
    status = pipelines.expect(["revenue"], {"revenue-by-country": Expected([result])})["revenue"]
    equal([3600, 3600, 3600, 1, 1], [step["received"] for step in status["steps"]], "received")


VISITS = """
topics:
  visits: { partitions: 6 }
pipelines:
  visitors:
    from: visits
    steps:
      - key: value.place
      - aggregate: { window: { type: global }, fields: { visits: count() } }
    to: visitors
"""
ZONES = range(40)


def visits(*names):
    """One for each zone, with the fields of its place in the order of `names`."""
    places = [{name: {"zone": zone, "city": "Oslo"}[name] for name in names} for zone in ZONES]
    return [Record("visits", place["zone"] % 6, None, {"place": place}) for place in places]


def visitors(*counts):
    return Expected([(f'{{"zone":{zone},"city":"Oslo"}}', {"visits": count}) for zone in ZONES for count in counts])


@scenario
def key_that_is_an_object_has_one_state_in_any_order_of_its_fields(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(VISITS)
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1)})

    pipelines.apply(VISITS.replace("- key:", "- filter: has(value.place)\n      - key:"))
    cluster[1].kill()
    cluster[1].start()
    pipelines.writer.write(visits("city", "zone"))
    status = pipelines.expect(["visitors"], {"visitors": visitors(1, 2)})["visitors"]
    equal([], status["faults"], "the faults")


@scenario
def replay_keeps_the_order_of_the_fields_in_keys_unless_the_file_changes(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(VISITS)
    pipelines.writer.write(visits("zone", "city"))
    pipelines.expect(["visitors"], {"visitors": visitors(1)})

    # From here on, a new task can only see the other order first.
    pipelines.command("topic", "trim", "visits", "--before", "end", "--yes")
    pipelines.writer.write(visits("city", "zone"))
    counts = [1, 2]
    pipelines.expect(["visitors"], {"visitors": visitors(*counts)})
    for _ in range(2):
        pipelines.command("pipeline", "replay", "visitors", "--yes")
        counts.append(1)
        pipelines.expect(["visitors"], {"visitors": visitors(*counts)})

    named = VISITS.replace("value.place", "{ city: value.place.city, zone: value.place.zone }").replace("to: visitors", "to: named")
    pipelines.command("apply", pipelines.save(named), "--replay")
    pipelines.expect(["visitors"], {"named": Expected([(f'{{"city":"Oslo","zone":{zone}}}', {"visits": 1}) for zone in ZONES])})


ENDLESS = """
pipelines:
  endless:
    from: jobs
    steps:
      - script:
          call_time: 30s
          code: |
            export default () => { for (;;); }
    to: done
"""


@extended_scenario
def pause_names_a_task_that_is_still_in_a_call(cluster, admin):
    cluster.form(combined=1, settings=ONE_NODE | {"millstream.plugin.call.time.max.ms": 30_000})
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: cluster[1])
    admin.create("jobs", partitions=1)
    pipelines.writer.write([Record("jobs", 0, None, 1)])
    pipelines.apply(ENDLESS)

    def pause():
        pipelines.command("pipeline", "resume", "endless")
        pipelines.wait("endless", "runs", lambda status: status["state"] == "running")
        return pipelines.attempt("pipeline", "pause", "endless")

    # A pause can come before the call has begun.
    refusal = until(pause, "a pause fails", lambda ended: ended.returncode == 1)
    contains(refusal.stdout, "node 1 has not yet paused endless.source on partition 0; the pause is stored")


CLICKS = """
pipelines:
  NAME:
    from: NAME-clicks
    idle_after: 1s
    steps:
      - key: value.user
      - aggregate:
          window: { type: tumbling, size: 1s }
          emit: final
          fields:
            clicks: count()
    to: NAME
"""
SECONDS = range(10)


def clicks(name, partition, *after_ms):
    return [Record(f"{name}-clicks", partition, None, {"user": "ada"}, START_MS + it, True) for it in after_ms]


def each_second(partition):
    return clicks("held", partition, *(second * 1000 + 500 for second in SECONDS))


class Control:
    """A pipeline whose result shows that a silence and `idle_after` would have closed a window by now."""

    def __init__(self, pipelines, admin):
        self._pipelines, self._results = pipelines, []
        for name in ("control", "held"):
            admin.create(f"{name}-clicks", [1], [1], configs=KEEP)
        pipelines.apply(CLICKS.replace("NAME", "control"))

    def expect_held(self):
        self._pipelines.writer.write(clicks("control", 0, len(self._results) * 60 * MINUTE_MS))
        self._results.append(("ada", {"clicks": 1}))
        self._pipelines.expect(["control"], {"control": Expected(self._results)})
        equal({"held": []}, self._pipelines.read("held"), "the results while a partition is held back")


@scenario
def open_transaction_holds_the_windows_back_and_the_status_names_its_partition(cluster, admin):
    pipelines = on_nodes(cluster, 1)
    control, slow = Control(pipelines, admin), Writer(cluster.bootstrap, "slow")
    pipelines.writer.write(clicks("held", 1, 0, 100) + each_second(0))
    slow.begin(each_second(1))
    pipelines.apply(CLICKS.replace("NAME", "held"))
    waiting = {"needs_time_ms": START_MS + 1000, "topic": "held-clicks", "partition": 1, "time_ms": START_MS + 100}
    pipelines.wait("held", f"waits for {waiting}", lambda status: status["steps"][1]["waiting"] == waiting)
    control.expect_held()
    slow.commit()
    pipelines.expect(["held"], {"held": Expected([("ada", {"clicks": 2 if second else 4}) for second in SECONDS])})


@scenario
def stopped_upstream_task_holds_the_windows_back(cluster, admin):
    single = {f"{topic}.replication.factor": 1 for topic in ("offsets.topic", "transaction.state.log")}
    (first,) = cluster.form(combined=1, settings=ONE_NODE | single | {"transaction.state.log.min.isr": 1})
    pipelines = Pipelines(cluster.directory, first.bootstrap, lambda: first)
    control = Control(pipelines, admin)
    pipelines.apply(CLICKS.replace("NAME", "held"))
    # Both partitions have been silent before, which must not count once they have new records.
    control.expect_held()
    pipelines.api("POST", "pipelines/held/pause")
    pipelines.wait("held", "is paused", lambda status: status["state"] == "paused")
    pipelines.writer.write(each_second(0) + each_second(1))
    second = cluster.add(2, BROKER)
    cluster.start()
    moved = [{"Name": "held-clicks", "Partitions": [{"PartitionIndex": 1, "Replicas": [2]}]}]
    admin.call("alter_partition_reassignments", 0, Topics=moved)
    until_equal([[1], [2]], lambda: [it.replicas for it in Topic(cluster, "held-clicks").partitions()], "the replicas")
    second.stop()
    pipelines.api("POST", "pipelines/held/resume")
    pipelines.wait("held", "has read the first partition", lambda status: status["steps"][0]["received"] == len(SECONDS))
    control.expect_held()
    cluster.start()
    pipelines.expect(["held"], {"held": Expected([("ada", {"clicks": 2})] * len(SECONDS))})


@scenario
def paused_upstream_processor_makes_no_record_late_for_one_deployed_by_hand(cluster, admin):
    pipelines = on_nodes(cluster, 1)
    control, exactly = Control(pipelines, admin), {"from": "earliest", "guarantee": "exactly_once"}

    def wait_for_first_click(name):
        def processed():
            return sum(task["processed"] for task in pipelines.api("GET", f"processors/{name}/status")["tasks"])

        until_equal(1, processed, f"the number of records that {name} has processed")

    pipelines.writer.write(clicks("held", 0, 0))
    pipelines.api("PUT", "processors/copy", {"input": "held-clicks", "rekey": {"field": "user"}, "output": "by-user", **exactly})
    wait_for_first_click("copy")
    pipelines.api("POST", "processors/copy/pause")
    until_equal("paused", lambda: pipelines.api("GET", "processors/copy/status")["state"], "the state of the copy")
    pipelines.writer.write(each_second(0) + each_second(1))
    count = {
        "module": upload(cluster, "window-aggregates"), "config": {"aggregate": "count"}, "emit": "final",
        "window": {"type": "tumbling", "size_ms": 1000, "grace_ms": 0}, "idle_after_ms": 1000,
    }  # fmt: skip
    pipelines.api("PUT", "processors/count", {"input": "by-user", "output": "held", **count, **exactly})
    wait_for_first_click("count")
    control.expect_held()
    pipelines.api("POST", "processors/copy/resume")
    pipelines.expect([], {"held": Expected([("ada", 2 if second else 3) for second in SECONDS])})


TOTALS = """
topics:
  payments: { partitions: 2 }
pipelines:
  totals:
    from: payments
    steps:
      - filter: value.amount > 0
      - key: value.user
      - aggregate:
          name: by-user
          window: { type: global }
          fields:
            paid: sum(value.amount)
    to: totals
"""
# Each edit builds on those before it, and is followed by a payment of 10. The last column is that payment's result.
KEEPING_EDITS = [
    ("value.amount > 0", "value.amount > 5", {"paid": 20}),
    ("      - key:", "      - remove: [note]\n      - key:", {"paid": 30}),
    ("paid: sum", "spent: sum", {"spent": 40}),
    ("    to: totals", "      - set: { cents: value.spent * 100 }\n    to: totals", {"spent": 50, "cents": 5000}),
    ("      - filter: value.amount > 5\n", "", {"spent": 60, "cents": 6000}),
]
LOSING_EDITS = [
    ("{ type: global }", "{ type: tumbling, size: 1h }"),
    ("    steps:", "    time: value.at\n    steps:"),
    ("key: value.user", "key: value.shop"),
    ("      - key: value.user\n", ""),
    ("sum(value.amount)", "max(value.amount)"),
    ("name: by-user", "name: by-customer"),
]


@scenario
def edit_keeps_the_state_or_is_refused_with_the_reason(cluster, _admin):
    pipelines, text, results = on_nodes(cluster, 1), TOTALS, []

    def pay(result):
        payment = {"user": "ada", "shop": "corner", "amount": 10, "note": ""}
        pipelines.writer.write([Record("payments", len(results) % 2, None, payment)])
        results.append(("ada", result))
        return pipelines.expect(["totals"], {"totals": Expected(results)})["totals"]

    def put(file, query=""):
        return pipelines.api("PUT", f"pipelines/totals{query}", file[file.index("pipelines:") :])

    pipelines.apply(text)
    pipelines.apply(text)
    equal(1, pay({"paid": 10})["version"], "the version after the same file twice")
    for version, (old, new, result) in enumerate(KEEPING_EDITS, 2):
        text = text.replace(old, new)
        plan = put(text, "?dry_run=true")
        equal(("update", False, []), (plan["action"], plan["needs_replay"], plan["loses_state"]), f"the plan for {new!r}")
        pipelines.apply(text)
        equal(version, pay(result)["version"], f"the version after {new!r}")

    for old, new in LOSING_EDITS:
        plan = put(text.replace(old, new), "?dry_run=true")
        assert plan["needs_replay"], f"the plan for {new!r}: {plan}"
        contains(" ".join(plan["loses_state"]), "by-user")
        try:
            put(text.replace(old, new))
        except Problem as problem:
            equal((409, "needs_replay"), (problem.status, problem.code), f"the answer to {new!r}")
        else:
            raise AssertionError(f"{new!r} was accepted without a replay")
    by_shop = pipelines.save(text.replace("key: value.user", "key: value.shop"))
    contains(pipelines.command("plan", by_shop), "by-user")
    contains(pipelines.command("apply", by_shop, code=1), "by-user", "--replay")
    equal(version, pay({"spent": 70, "cents": 7000})["version"], "the version after the refused edits")

    pipelines.command("apply", by_shop, "--replay")
    results += [("corner", {"spent": spent, "cents": spent * 100}) for spent in range(10, 80, 10)]
    pipelines.expect(["totals"], {"totals": Expected(results)})


VISITORS = """
topics:
  visits: { partitions: 1 }
pipelines:
  visitors:
    from: visits
    time: value.at
    steps:
      - key: value.page
      - sort: { grace: 10s }
      - aggregate:
          window: { type: global }
          fields:
            users: count_distinct(value.user, "exact")
            user: last(value.user)
    to: visitors
"""


@scenario
def added_field_leaves_the_sorted_records_and_the_exact_set_as_they_are(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    results = []

    def visit(visits, new_results):
        values = [{"page": "/", "user": user, "at": START_MS // 1000 + seconds} for user, seconds in visits]
        pipelines.writer.write([Record("visits", 0, None, value) for value in values])
        results.extend(("/", result) for result in new_results)
        pipelines.expect(["visitors"], {"visitors": Expected(results)})

    pipelines.apply(VISITORS)
    visit([("bob", 2), ("ada", 1), ("ada", 20)], [{"users": 1, "user": "ada"}, {"users": 2, "user": "bob"}])

    edited = VISITORS.replace("            users:", "            visits: count()\n            users:")
    contains(pipelines.command("plan", pipelines.save(edited)), "field visits", "from the first record after this edit")
    pipelines.apply(edited)
    visit(
        [("eve", 15), ("bob", 40)],
        [{"visits": 1, "users": 3, "user": "eve"}, {"visits": 2, "users": 3, "user": "ada"}],
    )

    # An edit of something else must keep the places of the functions in the state.
    pipelines.apply(edited.replace("grace: 10s", "grace: 5s"))
    visit([("bob", 45)], [{"visits": 3, "users": 3, "user": "bob"}])


LOGINS = """
topics:
  web: { partitions: 2 }
  app: { partitions: 1 }
pipelines:
  logins:
    from: [web, app]
    time: 'topic == "web" ? value.at : value.ts'
    steps:
      - headers: { source: topic }
      - key: value.user
      - sort: { grace: 10s }
      - aggregate:
          window: { type: global }
          fields:
            sources: count_distinct(headers.source, "exact")
            latest: top(2, timestamp, headers.source)
    to: logins
"""


@extended_scenario
def several_inputs_are_sorted_together_on_workers(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        pipelines.apply(LOGINS)
        logins = [("web", 0, "at", 3000), ("web", 1, "at", 1000), ("app", 0, "ts", 2000)]
        pipelines.writer.write([Record(*place, None, {"user": "ada", field: START_MS + after_ms}) for *place, field, after_ms in logins])
        pipelines.command("pipeline", "close-windows", "logins")

        results = [(1, ["web"]), (2, ["app", "web"]), (2, ["web", "app"])]
        expected = [("ada", {"sources": sources, "latest": latest}, None) for sources, latest in results]
        equal(expected, pipelines.read("logins")["logins"], "the results")
