"""Records leave a `delay` exactly once and never early, whichever process dies."""

import contextlib
import json
import os
import time

from tests.cluster.memory import create, expect_growth_below, resident_mib, start_node
from tests.cluster.pipeline_results import on_nodes
from tests.cluster.schema_processing import register_text_field, values, worker_with_registry, write
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.workers import avro_bytes, committed, each_committed
from tests.harness import wire
from tests.harness.cluster import until, until_equal

# The output has the time at which each record left.
JOBS = """
topics:
  jobs: { partitions: 3 }
  due: { partitions: 1, configs: { message.timestamp.type: LogAppendTime } }
pipelines:
  schedule:
    from: jobs
    steps:
      - dedupe: { by: value.id, within: 3d }
      - filter: value.id >= 0
      - delay: { until: value.at }
    to: due
"""
REMINDERS = """
pipelines:
  remind:
    from: orders
    steps:
      - delay: { until: 'timestamp + duration("4s")' }
      - filter: value.item != "none"
    to: reminders
"""
YEAR_2999_MS = 32_472_144_000_000
LEAD_MS = 4000
# A smaller number gives a quick trial of the long scenario.
WAITING_RECORDS = int(os.environ.get("DELAYED_RECORDS", "1000000"))
BUDGET_MIB = 256


def now_ms():
    return int(time.time() * 1000)


def delay_of(status):
    return next(step for step in status["steps"] if step["kind"] == "delay")


class Jobs:
    """One job stays for centuries, and each call of `schedule` adds some that are due in a few seconds."""

    def __init__(self, pipelines):
        self.pipelines = pipelines
        self.due_times = []
        contains(pipelines.apply(JOBS), "topic due can delete it at once")
        pipelines.writer.write([Record("jobs", 0, "far", {"id": 1 << 30, "at": YEAR_2999_MS})])

    def schedule(self, count=60):
        """Each is sent twice, and their due times fall. Returns whether the step has held all of them at the same moment."""
        first = len(self.due_times)
        start_ms = now_ms() + LEAD_MS
        self.due_times += [start_ms + 20 * ((count - number) // 2) for number in range(count)]

        jobs = [{"id": number, "at": self.due_times[number]} for number in range(first, first + count)]
        self.pipelines.writer.write([Record("jobs", 1, "job", job) for job in jobs * 2])
        status = self.pipelines.wait("schedule", "has the jobs", lambda status: delay_of(status)["received"] == len(self.due_times) + 1)
        return delay_of(status)["passed"] <= first

    def wait_until_due(self):
        until(now_ms, "the jobs are due", lambda now: now > max(self.due_times))

    def check(self):
        """Returns the ids in the order in which they have left."""
        self.pipelines.wait("schedule", "has passed the jobs on", lambda status: delay_of(status)["passed"] >= len(self.due_times))
        status = self.pipelines.settle("schedule")
        equal({"records": 1, "next_due_ms": YEAR_2999_MS}, delay_of(status)["delayed"], "the waiting records")
        equal(([], [], None), (status["faults"], status["warnings"], delay_of(status)["waiting"]), "the findings")

        records = until(lambda: committed(self.pipelines, "due"), "the jobs can be read", lambda found: len(found) >= len(self.due_times))
        left = [(json.loads(record.value())["id"], record.timestamp()[1]) for record in records]
        equal(list(range(len(self.due_times))), sorted(number for number, _ in left), "the jobs that have left")
        equal([], [number for number, left_ms in left if left_ms < self.due_times[number]], "the early jobs")
        return [number for number, _ in left]


@scenario
def jobs_outlast_a_pause_a_kill_and_an_edit(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    jobs = Jobs(pipelines)

    has_held_all = jobs.schedule()
    pipelines.command("pipeline", "pause", "schedule")
    jobs.wait_until_due()
    pipelines.command("pipeline", "resume", "schedule")
    order = jobs.check()
    # On a slow machine, some jobs are overdue when they arrive.
    if has_held_all:
        equal(sorted(order, key=lambda number: (jobs.due_times[number], number)), order, "the order of the jobs")

    jobs.schedule()
    cluster.brokers[0].kill()
    cluster.start()
    jobs.check()

    contains(pipelines.command("pipeline", "close-windows", "schedule"), "1 not yet due")
    contains(pipelines.apply(JOBS.replace("value.at", "timestamp")), "waiting records keep their due times")
    without_delay = pipelines.save(JOBS.replace("- delay: { until: value.at }", ""))
    contains(pipelines.command("apply", without_delay, code=1), "discards the records that wait in step delay")
    jobs.check()
    contains(pipelines.command("pipeline", "status", "schedule"), "step 3 holds 1 record; the next is due at 2999-01-01")


@extended_scenario
def jobs_outlast_the_death_of_each_of_three_nodes(cluster, _admin):
    jobs = Jobs(on_nodes(cluster, 3))
    for victim in list(cluster.brokers):
        jobs.schedule()
        jobs.wait_until_due()
        jobs.schedule()
        victim.kill()
        jobs.wait_until_due()
        cluster.start()
        victim.wait_caught_up()
    jobs.check()


@java_scenario
def a_restarted_worker_decodes_the_waiting_records_and_passes_their_bytes_on(cluster, _admin):
    with worker_with_registry(cluster) as (worker, pipelines, registry):
        pipelines.apply(REMINDERS)
        # As with RecordNameStrategy, the subject's name does not tell the topic.
        schema_id = register_text_field(registry, "shop.Order", "item")
        sent = [avro_bytes(schema_id, "none"), avro_bytes(schema_id, "tea")]
        write(pipelines, "orders", *sent)
        pipelines.wait("remind", "has the records", lambda status: delay_of(status)["received"] == 2)
        pipelines.command("pipeline", "pause", "remind")
        worker.stop()
        worker.start()
        pipelines.command("pipeline", "resume", "remind")

        status = pipelines.wait("remind", "has passed the records on", lambda status: status["steps"][1]["received"] == 2)
        equal((1, 0), (status["steps"][1]["dropped"], status["steps"][1]["rejected"]), "the dropped and the rejected records")
        until_equal(sent[1:], lambda: values(pipelines, "reminders"), "the reminders")


@extended_scenario
def a_million_waiting_records_stay_within_the_memory_budget_and_none_leaves_early(cluster, _admin):
    """They are larger than the budget, outlast a kill, and are all due at the same instant."""
    node, _ports = start_node(cluster, BUDGET_MIB)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    create(node, "jobs", 1)
    create(node, "due", 1, configs={"message.timestamp.type": "LogAppendTime"})
    before_mib = resident_mib(node, "VmHWM")

    due_ms = now_ms() + 30_000 + WAITING_RECORDS // 10
    pipelines.apply(f"pipelines: {{ schedule: {{ from: jobs, to: due, steps: [delay: {{ until: {due_ms} }}] }} }}")
    batch = wire.batch_of([(b"%d" % number, b'"%s"' % os.urandom(150).hex().encode()) for number in range(1000)])
    with contextlib.closing(wire.Connection(node.port)) as connection:
        for _ in range(WAITING_RECORDS // 1000):
            connection.produce("jobs", 0, batch)

    expected = {"records": WAITING_RECORDS, "next_due_ms": due_ms}
    pipelines.wait("schedule", "holds all records", lambda status: delay_of(status)["delayed"] == expected)
    expect_growth_below(BUDGET_MIB, node, before_mib)

    node.kill()
    cluster.start()
    until(now_ms, "the records are due", lambda now: now > due_ms, (due_ms - now_ms()) / 1000 + 60)
    status = pipelines.wait("schedule", "has passed all on", lambda status: delay_of(status)["passed"] >= WAITING_RECORDS)
    equal(({"records": 0, "next_due_ms": None}, []), (delay_of(status)["delayed"], status["faults"]), "the status")
    expect_growth_below(BUDGET_MIB, node, before_mib)

    count = 0
    for record in each_committed(pipelines, "due"):
        assert record.key() == b"%d" % (count % 1000), f"record {count} is out of order"
        assert record.timestamp()[1] >= due_ms, f"record {count} has left early"
        count += 1
    equal(WAITING_RECORDS, count, "the number of results")
