"""Uses partition 0 of a topic as a queue, with raw requests."""

import contextlib

from tests.clients.protocol.broker import Broker
from tests.clients.protocol.members import (
    ACCEPT,
    QUEUE_CONFIGS,
    REJECT,
    RELEASE,
    ShareMember,
    ShareSession,
    partition_set,
    share_progress,
)
from tests.cluster.steps.errors import TRANSIENT, Error, succeeds
from tests.cluster.steps.group import Group
from tests.cluster.steps.scenario import equal
from tests.harness.cluster import until, until_equal

STATE_TOPIC = "__share_group_state"
SETTINGS = {
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "group.share.assignment.interval.ms": 0,
    # Members send heartbeats only when a scenario needs one.
    **{f"group.{kind}.{limit}session.timeout.ms": 600_000 for kind in ("consumer", "share") for limit in ("", "max.")},
}


def described(member):
    """The description of the member's group, in a form that does not depend on order."""
    group = succeeds(member.describe, f"describing {member.group}")
    group["Members"].sort(key=lambda it: it["MemberId"])
    for it in group["Members"]:
        it |= {key: sorted(index for _, index in partition_set(value)) for key, value in it.items() if key.endswith("Assignment")}
    return group


class Queue:
    def __init__(self, topic, configs=None):
        self.topic, self.group = topic, Group(topic.cluster, "workers")
        for node in topic.cluster.brokers:
            with Broker(node.bootstrap) as broker:
                broker.configure_group(self.group.name, QUEUE_CONFIGS | (configs or {}))
        self.member = self.join()
        ((self.topic_id, _),) = self.member.assigned

    def join(self):
        return ShareMember(self.group, self.group.name, self.topic.name).join().await_partitions(1)

    def session(self):
        """A session of a new member, at the leader."""
        return ShareSession(self.topic.leader().bootstrap, self.join(), self.topic_id)

    def progress(self):
        return share_progress(self.group, self.group.name, self.topic.name)

    def expect_progress(self, start, lag):
        until_equal((start, lag), self.progress, "the start offset and the lag")

    @contextlib.contextmanager
    def surviving(self):
        """The block begins with a record in each state. Afterwards, exactly the unfinished records must be delivered."""
        start = self.topic.offset()
        held, accepted, rejected, released, later = range(start, start + 5)
        self.topic.write("held", "accepted", "rejected", "released")
        with self.session() as session:
            expected = dict.fromkeys(range(start, later), 1)
            equal(expected, session.take_through(released, retried=TRANSIENT), "the first deliveries")
            equal(Error.NONE, session.acknowledge({accepted: ACCEPT, rejected: REJECT, released: RELEASE}), "acknowledging")
            yield
        self.member.await_partitions(1)
        self.topic.write("later")
        with self.session() as session:
            counts = session.take_through(held, released, later, retried=TRANSIENT)
            equal({held: b"held", released: b"released", later: b"later"}, session.values, "the unfinished records")
            equal((2, 1), (counts[released], counts[later]), "the delivery counts")
            equal(Error.NONE, session.acknowledge(dict.fromkeys(counts, ACCEPT)), "accepting")
        until(self.progress, "the lag is 0", lambda it: isinstance(it, tuple) and it[1] == 0)
