"""A pipeline uses the serdes and the partitioner of its topics on any node, and on a worker."""

from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.scenario import extended_scenario
from tests.cluster.workers import apache_kafka, start_workers
from tests.harness.cluster import until, until_equal

ZIPS = ["80331", 80331, "01067", 10115, "true", "SW1A"]
COUNT = {"aggregate": {"window": {"type": "global"}, "fields": {"orders": "count()"}}}
PIPELINE = {"from": "orders", "steps": [{"key": "value.zip"}, COUNT], "to": "counts", "guarantee": "exactly_once"}
PARTITIONER = """
import { partitioner } from "millstream";
export default partitioner({ name: "by-size", partition: (row, count) => row.key.length % count });
"""


def deploy(pipelines):
    partitioner = pipelines.directory / "by-size.js"
    partitioner.write_text(PARTITIONER)
    serdes = ["--key-serde", "json-binary-serde", "--value-serde", "json-binary-serde"]

    for topic in ("orders", "counts", "by-http"):
        pipelines.api("POST", "topics", {"name": topic, "partitions": 3})
        pipelines.command("wasm", "bind", topic, *serdes, "--partitioner", partitioner)

    pipelines.api("PUT", "pipelines/zips", PIPELINE)


def count_once_more(pipelines, orders):
    """The results must have the bytes and partitions that HTTP gives them."""

    def stored(topic):
        records = pipelines.api("GET", f"topics/{topic}/records?from=earliest&key_format=base64&value_format=base64")["records"]
        return sorted((record["partition"], record["key"], record["value"]) for record in records)

    pipelines.api("POST", "topics/orders/records", {"records": [{"key": code, "value": {"zip": code}} for code in ZIPS]})
    pipelines.api("POST", "topics/by-http/records", {"records": [{"key": code, "value": {"orders": orders}} for code in ZIPS]})

    expected = until(lambda: stored("by-http"), "HTTP has written", lambda records: len(records) == orders * len(ZIPS))
    until_equal(expected, lambda: stored("counts"), "the results")


@extended_scenario
def topic_plugins_apply_on_three_nodes_and_after_a_failover(cluster, _admin):
    pipelines = on_nodes(cluster, 3)
    deploy(pipelines)
    count_once_more(pipelines, 1)

    cluster.brokers[-1].stop()
    count_once_more(pipelines, 2)


@extended_scenario
def topic_plugins_apply_on_a_worker(cluster, _admin):
    with apache_kafka(cluster, {"group.initial.rebalance.delay.ms": 0}) as kafka:
        [worker] = start_workers(cluster, kafka, 1)
        pipelines = Pipelines(cluster.directory, kafka.bootstrap, lambda: worker)
        deploy(pipelines)
        count_once_more(pipelines, 1)
