"""A request to close windows outlasts the node that has taken it. `workers.py` tests the same beside Apache Kafka."""

from pipeline_results import on_nodes
from steps.closing import close_across_a_kill
from steps.scenario import scenario


@scenario
def a_restarted_node_finishes_the_request(cluster, _admin):
    close_across_a_kill(on_nodes(cluster, 1), cluster.brokers, after_kill=cluster.start)


@scenario
def two_nodes_finish_the_request_of_a_dead_one(cluster, _admin):
    close_across_a_kill(on_nodes(cluster, 3), cluster.brokers)
