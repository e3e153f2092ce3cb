"""Leaves a stable group of the consumer protocol (KIP-848), then continues as its members."""

import pathlib
from typing import Any

from tests.clients.protocol.broker import Error
from tests.clients.protocol.members import ConsumerMember, settle
from tests.harness.cluster import until
from tests.released.comparison import differences
from tests.released.node import Cases, Node
from tests.released.routing import Router

GROUP, TOPIC = "packers", "parcels"
PARTITIONS = 4


def _members(node: Node) -> list[ConsumerMember]:
    router = Router(node)
    return [
        ConsumerMember(router, GROUP, TOPIC, InstanceId="static", ServerAssignor="range"),
        ConsumerMember(router, GROUP, SubscribedTopicRegex="parcel.*", ServerAssignor="range"),
    ]


def fill(node: Node, _release: pathlib.Path) -> dict[str, Any]:
    node.create_topic(TOPIC, PARTITIONS)
    members = [member.join() for member in _members(node)]
    settle(members, [2, 2])
    for member in members:
        assert member.commit(TOPIC, min(_partitions(member))) == Error.NONE

    identities = [{"id": member.id, "epoch": member.epoch, "partitions": _partitions(member)} for member in members]
    return {"members": identities, "found": _snapshot(node, members[0])}


def _partitions(member: ConsumerMember) -> list[int]:
    return sorted(partition for _, partition in member.assigned)


def _snapshot(node: Node, member: ConsumerMember) -> dict[str, Any]:
    group = until(member.describe, f"{GROUP} is loaded", lambda found: not found["ErrorCode"])
    fields = ("InstanceId", "MemberEpoch", "ClientId", "SubscribedTopicNames", "SubscribedTopicRegex")
    members = {}
    for described in group["Members"]:
        assigned = {topic["TopicName"]: sorted(topic["Partitions"]) for topic in described["Assignment"]["TopicPartitions"]}
        members[described["MemberId"]] = {field: described[field] for field in fields} | {"assigned": assigned}

    offsets = {str(offset["partition"]): offset["committed"] for offset in node.get(f"groups/{GROUP}")["offsets"]}
    return {"assignor": group["AssignorName"], "members": members, "offsets": offsets}


def cases(node: Node, _release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    members = _members(node)
    for member, identity in zip(members, recorded["members"]):
        member.id, member.epoch = identity["id"], identity["epoch"]
        member.assigned = {(member.coordinator.topic_ids[TOPIC], partition) for partition in identity["partitions"]}
    yield "consumer_group", differences(recorded["found"], _snapshot(node, members[0]))

    # A heartbeat fails if the coordinator has forgotten the member or its epoch.
    settle(members, [2, 2])
    yield "members_keep_partitions", differences(
        [identity["partitions"] for identity in recorded["members"]], [_partitions(member) for member in members]
    )

    static, by_pattern = members
    static.leave()
    settle([by_pattern], [PARTITIONS])
    errors = [by_pattern.commit(TOPIC), static.commit(TOPIC, epoch=recorded["members"][0]["epoch"])]
    yield "group_rebalances", differences([Error.NONE, Error.UNKNOWN_MEMBER_ID], errors)
