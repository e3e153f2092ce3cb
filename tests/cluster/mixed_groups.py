"""Groups whose members use different protocols, or log in as different users."""

import struct

from tests.clients.protocol.broker import TIMEOUT_MS, Broker, Error, final_answer
from tests.clients.protocol.members import ACCEPT, CLOSE, ENDLESS_MS, ConsumerMember, ShareSession, settle
from tests.cluster.acl_matrix import DENY, PASSWORD, PLAIN_MODULE, acl
from tests.cluster.group_protocols import AUTHORIZER, USER, set_acls
from tests.cluster.steps.scenario import equal, scenario
from tests.cluster.steps.share_group import SETTINGS, Queue
from tests.harness import server as harness
from tests.harness.cluster import COMBINED

NO_USER_DATA = struct.pack(">i", -1)


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


class ClassicMember:
    """A member of the group `readers`. It offers the default assignors of Java's consumer."""

    def __init__(self, node, topic):
        self.node, self.topic, self.id, self.generation = node, struct.pack(">h", len(topic)) + topic.encode(), "", -1

    def call(self, api, version, **fields):
        def send():
            self.response = self.node.call(api, version, GroupId="readers", MemberId=self.id, **fields)
            return self.response["ErrorCode"]

        return final_answer(send)

    def join(self, owned=()):
        self.node.call("find_coordinator", 3, Key="readers")
        kept = array([self.topic + array([struct.pack(">i", it)]) for it in owned])
        subscription = b"\0\1" + array([self.topic]) + NO_USER_DATA + kept
        protocols = [{"Name": name, "Metadata": subscription} for name in ("range", "cooperative-sticky")]
        timeouts = {"SessionTimeoutMs": TIMEOUT_MS, "RebalanceTimeoutMs": ENDLESS_MS}
        for _ in range(1 if self.id else 2):
            error = self.call("join_group", 5, ProtocolType="consumer", Protocols=protocols, **timeouts)
            self.id, self.generation = self.response["MemberId"], self.response["GenerationId"]
        return error

    def sync(self):
        return self.call("sync_group", 5, GenerationId=self.generation, ProtocolType="consumer", ProtocolName="range")

    def heartbeat(self):
        return self.call("heartbeat", 4, GenerationId=self.generation)


@scenario
def removed_classic_member_joins_again_and_the_group_waits_for_its_sync(cluster, admin):
    (node,) = cluster.form(combined=1, settings=SETTINGS)
    modern = ConsumerMember(node, "readers", admin.create("input", [1]).name).join().await_partitions(1)
    first, last = ClassicMember(node, "input"), ClassicMember(node, "input")
    last.id = "removed"
    equal(Error.UNKNOWN_MEMBER_ID, last.join(owned=[0]), "a join with the old id")
    last.id = ""
    equal([Error.NONE] * 2, [last.join(owned=[0]), last.sync()], "a join with a new id")
    equal(b"\0\1" + array([]) + NO_USER_DATA, last.response["Assignment"], "the assignment")

    modern.leave()
    equal([Error.NONE] * 5, [first.join(), first.sync(), last.join(), first.heartbeat(), last.sync()], "the rebalance")
    equal((Error.REBALANCE_IN_PROGRESS, "classic"), (first.heartbeat(), modern.listed()[0][0]), "the change of protocol")


@scenario
def classic_member_learns_nothing_about_a_hidden_topic(cluster, admin):
    (node,) = cluster.form(combined=1, settings=AUTHORIZER | SETTINGS)
    admin.create("secret", [1])
    set_acls(admin, *(acl(USER, f"Describe Topic {it}", DENY) for it in ("secret", "missing")))
    modern = ConsumerMember(node, "readers", admin.create("input", [1]).name).join()
    for topic in ("secret", "missing"):
        equal(Error.TOPIC_AUTHORIZATION_FAILED, ClassicMember(node, topic).join(), f"a subscription to {topic}")
    modern.leave()
    equal(Error.NONE, ClassicMember(node, "secret").join(), "joining a classic group")
    equal(Error.GROUP_ID_NOT_FOUND, modern.try_join(), "converting it")
    set_acls(admin)
    modern.join()


@scenario
def another_user_cannot_act_for_a_member(cluster, admin):
    node, address = cluster.add(1, COMBINED), f"127.0.0.1:{harness.claim_port()}"
    listeners = f"PLAINTEXT://{node.bootstrap},SASL_PLAINTEXT://{address}"
    node.settings |= {
        **AUTHORIZER,
        **SETTINGS,
        "super.users": f"User:{USER}",
        "listeners": f"{listeners},CONTROLLER://{node.controller_address}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN_MODULE} user_other="{PASSWORD}";',
    }
    cluster.start()

    def log_in(connection):
        connection.call("sasl_handshake", 1, Mechanism="PLAIN")
        equal(Error.NONE, connection.call("sasl_authenticate", 2, AuthBytes=f"\0other\0{PASSWORD}")["ErrorCode"], "the login")
        return connection

    queue = Queue(admin.create("jobs", [1]))
    queue.topic.write("job")
    # Once the topic has an ACL, other users have no right to it.
    set_acls(admin, acl(USER, "Read Topic jobs"))
    with queue.session() as own, log_in(ShareSession(address, own.member, queue.topic_id)) as other:
        own.take_through(0)
        equal(Error.SHARE_SESSION_NOT_FOUND, other.acknowledge(ShareSessionEpoch=CLOSE), "closing the member's session")
        equal(Error.TOPIC_AUTHORIZATION_FAILED, other.fetch(), "opening a session with its id")
        equal(Error.NONE, other.acknowledge(ShareSessionEpoch=CLOSE), "closing that session")
        equal(Error.NONE, own.acknowledge({0: ACCEPT}), "the member's acknowledgement")

    member = ConsumerMember(node, "readers", "jobs").join().await_partitions(1)
    with log_in(Broker(address)) as member.coordinator:
        equal(Error.UNKNOWN_MEMBER_ID, member.heartbeat(SubscribedTopicRegex="j.*"), "giving the member a pattern")
        equal(Error.NONE, member.try_join(SubscribedTopicNames=[], SubscribedTopicRegex="j.*"), "joining with its id")
    member.coordinator = node
    equal(Error.UNKNOWN_MEMBER_ID, member.heartbeat(), "a heartbeat that would match the pattern")
    settle([member.join()], [1])
