"""The Nexmark queries in examples/nexmark give DuckDB's results, whatever the pace and whichever node dies.

The default scenario and that on workers have a few thousand events. The others have $NEXMARK_EVENTS.
"""

import functools
import os

from tests.cluster.pipeline_results import Compare, backlog, killed, live, on_nodes, on_two_workers
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.nexmark import Nexmark
from tests.cluster.steps.scenario import extended_scenario, scenario
from tests.harness.cluster import Cluster

QUICK_EVENTS = 5000
FULL_EVENTS = int(os.environ.get("NEXMARK_EVENTS", 100_000))
LIVE_PARTS = 20


def queries(cluster: Cluster, node_count: int, event_count: int = FULL_EVENTS) -> Compare:
    return functools.partial(Nexmark, on_nodes(cluster, node_count), event_count)


@scenario
def queries_survive_a_kill_on_one_node(cluster: Cluster, _admin: Admin) -> None:
    killed(cluster, queries(cluster, node_count=1, event_count=QUICK_EVENTS), victims=cluster.brokers)


@extended_scenario
def queries_run_live_on_three_nodes(cluster: Cluster, _admin: Admin) -> None:
    live(queries(cluster, node_count=3), LIVE_PARTS)


@extended_scenario
def queries_run_from_a_backlog_on_three_nodes(cluster: Cluster, _admin: Admin) -> None:
    backlog(queries(cluster, node_count=3))


@extended_scenario
def queries_survive_kills_on_three_nodes(cluster: Cluster, _admin: Admin) -> None:
    killed(cluster, queries(cluster, node_count=3), victims=cluster.brokers)


@extended_scenario
def queries_run_on_workers_beside_kafka(cluster: Cluster, _admin: Admin) -> None:
    with on_two_workers(cluster) as pipelines:
        backlog(functools.partial(Nexmark, pipelines, QUICK_EVENTS))
