"""Every broker has the statistics of the whole cluster."""

from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.topic import Topic
from tests.harness.cluster import until, until_equal


def columns(node, kind, *fields):
    return [tuple(map(row.get, fields)) for row in node.api("GET", f"stats/{kind}")[kind]]


@scenario
def any_broker_has_the_statistics_of_all_also_during_a_failure(cluster, admin):
    first, _, third = cluster.form(combined=1, brokers=2)
    admin.create("alone", [3]).write("one")
    topic = admin.create("copied", [3, 2])
    topic.write("one", "two", "three")
    # These names hash to all four partitions of the offsets topic.
    for name in "abcd":
        Group(cluster, name).commit(topic, 1)
    Topic(cluster, OFFSETS_TOPIC).expect(isr={1, 2, 3})

    def expect(*topics):
        fields = ("messages", "groups", "offline_partitions", "under_replicated_partitions")
        for node in cluster.brokers:
            until_equal(list(topics), lambda: columns(node, "topics", *fields), f"the topics on {node}")
            until_equal([(it, 2) for it in "abcd"], lambda: columns(node, "groups", "group", "lag"), f"the groups on {node}")

    expect((1, 0, 0, 0), (3, 4, 0, 0))
    third.kill()
    expect((None, 0, 1, 0), (3, 4, 0, 1))
    overview = first.api("GET", "stats/overview")
    equal(["running", "running", "fenced"], [it["state"] for it in overview["brokers"]], "the states of the brokers")
    equal(("offline_partitions", ["alone-0"]), tuple(map(overview["faults"][0].get, ("code", "partitions"))), "the worst fault")
    third.start()
    expect((1, 0, 0, 0), (3, 4, 0, 0))
    until(lambda: first.api("GET", "stats/overview")["warnings"], "the restart is listed", lambda it: "3 restarted" in str(it))
