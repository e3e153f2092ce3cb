"""A transaction takes few requests to its coordinator, because each is a replicated write. It does not wait for other transactions."""

import collections
import concurrent.futures

from tests.clients.protocol.broker import Broker, Error
from tests.clients.protocol.transactions import Producer, produce_together
from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.scenario import equal, scenario
from tests.harness.cluster import BROKER, Cluster, until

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
        before = sum(pipelines.ends("__transaction_state"))

        results = produce_together(broker, topic, [(producer, partition, 0) for partition in range(6)])

        equal([(Error.NONE, 0)] * 6, results, "the errors and offsets")
        equal(1, sum(pipelines.ends("__transaction_state")) - before, "the coordinator's new records")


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
def transaction_that_waits_holds_up_no_other_to_the_same_topic_and_leader(cluster: Cluster, admin: Admin) -> None:
    # The coordinator is on the first node alone, and the frozen follower stays in sync for the whole test.
    cluster.settings |= {f"transaction.state.log.{key}": 1 for key in ("num.partitions", "replication.factor", "min.isr")}
    cluster.settings |= {"replica.lag.time.max.ms": 600_000, "broker.session.timeout.ms": 600_000}
    [gateway] = cluster.form(combined=1)

    def write(topic: str, partition: int) -> int:
        records = [{"partition": partition, "value": 1}]
        return gateway.request("POST", "transactions", {"writes": [{"topic": topic, "records": records}]})[0]

    admin.create("first", [gateway.id])
    until(lambda: write("first", 0) == 200, "atomic writes work")
    leader, follower = cluster.add(2, BROKER), cluster.add(3, BROKER)
    cluster.start()
    orders = admin.create("orders", [leader.id, follower.id], [leader.id, gateway.id])
    equal([200, 200], [write("orders", 0), write("orders", 1)], "the statuses of the first writes")
    orders.expect_committed(["1"])

    before = orders.stored_bytes(leader)
    follower.freeze()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(write, "orders", 0)
        until(lambda: orders.stored_bytes(leader) != before, "the leader has appended the write")
        equal(200, write("orders", 1), "the status of a write to the other partition")
        assert not waiting.done(), "the second transaction has waited for the first"

        follower.thaw()
        equal(200, waiting.result(), "the status of the first transaction")
