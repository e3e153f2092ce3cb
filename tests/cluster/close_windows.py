"""A request to close windows outlasts the node or worker that has taken it."""

from tests.cluster.pipeline_results import on_nodes, on_two_workers
from tests.cluster.steps.closing import close_across_a_kill
from tests.cluster.steps.latest import check_each_sees_every_write
from tests.cluster.steps.scenario import equal, java_scenario, scenario


@scenario
def a_restarted_node_finishes_the_request(cluster, _admin):
    close_across_a_kill(on_nodes(cluster, 1), cluster.brokers, after_kill=cluster.start)


@scenario
def two_nodes_finish_the_request_of_a_dead_one(cluster, _admin):
    close_across_a_kill(on_nodes(cluster, 3), cluster.brokers)


@java_scenario
def workers_look_up_keys_and_finish_the_request_of_a_dead_one(cluster, _admin):
    """Both share one start of Apache Kafka."""
    with on_two_workers(cluster) as pipelines:
        check_each_sees_every_write(cluster.workers, pipelines.writer)
        close_across_a_kill(pipelines, cluster.workers)
        equal('{"n":2}\n', pipelines.command("topic", "get", "views-per-day", "a"), "the latest result")
