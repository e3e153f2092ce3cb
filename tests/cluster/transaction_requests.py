"""A transaction with many partitions takes few requests to its coordinator, because each is a replicated write."""

import collections

from tests.clients.protocol.broker import Broker, Error
from tests.clients.protocol.transactions import Producer, produce_together
from tests.cluster.light_traffic import ends
from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import total
from tests.cluster.steps.scenario import equal, scenario
from tests.harness.cluster import Cluster

COUNT = """
topics: { clicks: { partitions: PARTITIONS } }
pipelines:
  count:
    from: clicks
    steps:
      - key: value.page
      - aggregate: { name: pages, window: { type: global }, fields: { n: count() } }
    to: counts
"""
MANY_PARTITIONS = 36
# A writer needs about one for each of three leaders, and one for its changelog. One for each partition would be far more.
ADDITIONS_PER_COMMIT_MAX = 8


@scenario
def requests_that_arrive_together_add_their_partitions_with_one_write(cluster: Cluster, _admin: Admin) -> None:
    pipelines = on_nodes(cluster, 1)
    with Broker(cluster.bootstrap) as broker:
        topic, producer = broker.new_topic(partitions=6), Producer(broker).start()
        before = sum(ends(pipelines, "__transaction_state"))

        results = produce_together(broker, topic, [(producer, partition, 0) for partition in range(6)])

        equal([(Error.NONE, 0)] * 6, results, "the errors and offsets")
        equal(1, sum(ends(pipelines, "__transaction_state")) - before, "the coordinator's new records")


@scenario
def re_key_of_many_partitions_adds_them_leader_by_leader(cluster: Cluster, _admin: Admin) -> None:
    pipelines = on_nodes(cluster, 3)
    pages = [f"page-{number % 499}" for number in range(200 * MANY_PARTITIONS)]
    pipelines.apply(COUNT.replace("PARTITIONS", str(MANY_PARTITIONS)))
    pipelines.settle("count")

    before = cluster.request_counts()
    pipelines.writer.write([Record("clicks", index % MANY_PARTITIONS, None, {"page": page}, 0) for index, page in enumerate(pages)])
    pipelines.wait("count", "has counted all clicks", lambda status: status["steps"][1]["passed"] == len(pages))
    requests = cluster.request_counts() - before

    counts = {page: value["n"] for page, value, _ in pipelines.read("counts")["counts"]}
    equal(collections.Counter(pages), counts, "the last count of each page")
    assert 0 < requests["AddPartitionsToTxn"] <= ADDITIONS_PER_COMMIT_MAX * requests["EndTxn"], requests


@scenario
def result_that_the_repartition_topic_rejects_does_not_stop_its_commit(cluster: Cluster, _admin: Admin) -> None:
    """A commit is due after the pause, so the progress record is in the batch that is too large."""
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(COUNT.replace("PARTITIONS", "1"))
    pipelines.command("pipeline", "pause", "count")
    pipelines.command("topic", "alter", "count.pages.repartition", "--set", "max.message.bytes=2000")
    values = [{"page": "home"}, {"page": "home", "text": "x" * 3000}, {"page": "home"}]
    pipelines.writer.write([Record("clicks", 0, None, value, 0) for value in values])

    pipelines.command("pipeline", "resume", "count")

    pipelines.wait("count", "has counted two clicks", lambda status: status["steps"][1]["passed"] == 2)
    equal(1, total(pipelines.settle("count"), "rejected"), "the rejected records")
