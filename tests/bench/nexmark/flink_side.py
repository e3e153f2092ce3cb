"""Runs a query as a Flink job: a warm-up, and then the measured job between two jobs without input, all in one JVM."""

import string

from tests.bench import measure
from tests.bench.nexmark import events, jvm, queries, usage
from tests.bench.nexmark.backlog import Backlog

WARM_UP_EVENTS_MAX = 1_000_000
OUTPUT_PARTITIONS = 4
SOURCE = {
    "connector": "kafka",
    "value.format": "json",
    "scan.startup.mode": "earliest-offset",
    # At the end of its input, the job closes its windows, commits and ends.
    "scan.bounded.mode": "timestamp",
}
SINK = {
    "value.format": "json",
    "sink.delivery-guarantee": "exactly-once",
    "properties.transaction.timeout.ms": 900_000,
    # The producer's defaults give small requests, which cost both Flink and the broker more.
    "properties.batch.size": 262_144,
    "properties.linger.ms": 100,
}


def identities() -> dict[str, str]:
    """For each query, what a saved sample depends on. A new build of the broker does not count."""
    shared = (jvm.VERSION, jvm.SETTINGS, jvm.FLAGS, SOURCE, SINK, WARM_UP_EVENTS_MAX, events.identity())
    return {name: queries.digest(shared, queries.flink_sql(name)) for name in queries.NAMES}


def run(backlog: Backlog, name: str, heap_gib: int) -> usage.Sample:
    """Leaves the results in the topic `name`."""
    count = backlog.event_count
    with jvm.running(backlog.directory / "flink", heap_gib) as flink:
        backlog.reset()
        run_job(flink, backlog, name, "warm-up", events.arrival_ms(count, min(count, WARM_UP_EVENTS_MAX)))
        before = run_job(flink, backlog, name, "empty-before", end_ms=1)

        backlog.reset()
        full = run_job(flink, backlog, name, name, events.arrival_ms(count, count))
        after = run_job(flink, backlog, name, "empty-after", end_ms=1)

    # Planning and starting a job get cheaper with each job, so one empty job alone would be too much or too little.
    empty = {metric: (before[metric] + after[metric]) / 2 for metric in (usage.CPU, usage.WALL, usage.COLLECTOR, usage.COMPILER)}
    net = {metric: max(0, full[metric] - empty[metric]) for metric in empty}
    return full | net | {usage.HEAP: heap_gib, "empty_job_cpu_seconds": empty[usage.CPU]}


def run_job(flink: jvm.Jvm, backlog: Backlog, name: str, output: str, end_ms: int) -> usage.Sample:
    """Reads the records that arrived before `end_ms`."""
    node = backlog.node
    node.api("POST", "topics", {"name": output, "partitions": OUTPUT_PARTITIONS, "configs": {"retention.ms": "-1"}})
    sql = script(name, node.bootstrap, output, end_ms)
    flink.collect_garbage()

    meter = usage.Meter(flink.process_id, node.process_id())
    collector_before = flink.collector_seconds()
    compiler_before = measure.compiler_seconds(flink.process_id)
    flink.run(sql)

    return meter.read() | {
        usage.COLLECTOR: flink.collector_seconds() - collector_before,
        usage.COMPILER: measure.compiler_seconds(flink.process_id) - compiler_before,
    }


def script(name: str, bootstrap: str, output: str, end_ms: int) -> str:
    """Fills in the options of the tables: `$bids` and so on for the inputs, and `$append` or `$upsert` for the output."""
    broker = {"properties.bootstrap.servers": bootstrap}
    sink = broker | SINK | {"topic": output, "sink.transactional-id-prefix": output}

    tables = {topic: broker | SOURCE | {"topic": topic, "scan.bounded.timestamp-millis": end_ms} for topic in events.TOPICS}
    tables["append"] = sink | {"connector": "kafka"}
    tables["upsert"] = sink | {"connector": "upsert-kafka", "key.format": "json"}

    texts = {table: ", ".join(f"'{key}' = '{value}'" for key, value in options.items()) for table, options in tables.items()}
    return string.Template(queries.flink_sql(name)).substitute(texts)
