"""The replica that everything depends on has lost its log."""

import shutil

from steps.scenario import equal, scenario
from steps.topic import NO_LEADER, numbered

VALUES = numbered(12)


@scenario
def last_leader_with_a_deleted_directory_does_not_empty_the_others(cluster, admin):
    last, intact, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("precious", [1, 2])
    topic.write(*VALUES)
    intact.stop()
    last.stop()
    shutil.rmtree(last.log_directory / "precious-0")
    cluster.start()
    admin.create("other", [1, 2]).write("the brokers serve other topics")
    topic.expect(leader=NO_LEADER)
    admin.elect(topic, "unclean")
    topic.expect(leader=intact.id, isr={1, 2})
    topic.expect_stored([last, intact], VALUES)


@scenario
def only_replica_restarts_empty_if_its_topic_allows_it(cluster, admin):
    broker, _ = cluster.form(controllers=1, brokers=1)
    kept = admin.create("kept", [1])
    given_up = admin.create("given-up", [1], configs={"unclean.leader.election.enable": "true"})
    given_up.write("lost")
    broker.stop()
    broker.wipe()
    broker.start()
    given_up.write("new")
    equal(["new"], given_up.read(), "records")
    equal(NO_LEADER, admin.describe(kept)[0].leader, "the leader")
