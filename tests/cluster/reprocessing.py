"""Any broker replays and shadows a processor whose tasks run on other brokers."""

from tests.cluster.processors import Lists
from tests.cluster.steps.scenario import scenario
from tests.harness.cluster import until, until_equal


@scenario
def replay_and_shadow_reach_the_tasks_of_all_brokers(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    lists = Lists(cluster, admin, [1, 2], [2, 3])
    lists.expect_results(1, 2)

    def results(topic):
        page = third.api("GET", f"topics/{topic}/records?from=earliest&value_format=json")
        return {(it["key"], it["timestamp"], *it["value"]) for it in page["records"]}

    expected = results("output")
    third.api("POST", "processors/lists/replay", {"from": "earliest", "output": "again"})
    until_equal(expected, lambda: results("again"), "the results of the replay")
    lists.expect_running(1, 2)

    first.api("PUT", "processors/lists/shadow", {})
    path = "processors/lists/shadow/comparison"
    found = until(lambda: second.api("GET", path), "the comparison is complete", lambda it: it["complete"])
    # A task may have written a result twice.
    assert found["same"] >= len(expected) > 0 and found["changed"] == 0, found
    third.api("DELETE", "processors/lists")
    until_equal([], lambda: first.api("GET", "processors")["processors"], "the processors")
