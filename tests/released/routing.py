"""Sends raw Kafka requests to the broker that is responsible, so that the protocol suite's clients work in a cluster.

Real clients cannot continue as a producer or a member from before a restart, because they do not store their ids.
"""

from typing import Any

from tests.clients.protocol.broker import TIMEOUT_MS, Error
from tests.clients.protocol.transactions import TRANSACTION_KEY, V2, Producer, Protocol
from tests.harness.cluster import until
from tests.harness.messages import Request
from tests.released.node import Node

GROUP_KEY = 0
NOT_LEADER_OR_FOLLOWER = 6
RETRIED_WRITES = (NOT_LEADER_OR_FOLLOWER, Error.NOT_ENOUGH_REPLICAS)
# The README explains why no recording is ever this old for a coordinator.
TRANSACTION_TIMEOUT_MS = 20 * 24 * 3_600_000


class Router:
    """Has the methods of `broker.Broker` that producers and group members use."""

    def __init__(self, node: Node) -> None:
        self.node = node
        topics = Request(node.port, "metadata", 12, {"Topics": None}).response()["Topics"]
        self.topic_ids = {topic["Name"]: topic["TopicId"] for topic in topics}

    def call(self, api: str, version: int, **fields: Any) -> dict[str, Any]:
        if api == "find_coordinator":
            port = self.node.port
        elif api != "add_offsets_to_txn" and (group := fields.get("GroupId") or fields.get("GroupIds", [None])[0]):
            port = self._coordinator_port(group, GROUP_KEY)
        else:
            named = fields.get("TransactionalId") or fields.get("V3AndBelowTransactionalId")
            port = self._coordinator_port(named or fields["TransactionalIds"][0], TRANSACTION_KEY)
        return Request(port, api, version, fields).response()

    def produce(self, topic: str, records: bytes, version: int = 9, **fields: Any) -> dict[str, Any]:
        """Returns the result of partition 0."""
        data = [{"Name": topic, "PartitionData": [{"Records": records}]}]
        fields |= {"Acks": -1, "TimeoutMs": TIMEOUT_MS, "TopicData": data}

        def send() -> dict[str, Any]:
            self.node.wait_for_leaders(topic)
            response = Request(self.node.leader_port(topic), "produce", version, fields).response()
            return response["Responses"][0]["PartitionResponses"][0]

        return until(send, f"the leader of {topic} answers", lambda result: result["ErrorCode"] not in RETRIED_WRITES)

    def _coordinator_port(self, key: str, key_type: int) -> int:
        def find() -> dict[str, Any]:
            return self.call("find_coordinator", 3, Key=key, KeyType=key_type)

        return until(find, f"{key} has a coordinator", lambda response: not response["ErrorCode"])["Port"]


def open_transaction(node: Node, transactional_id: str, protocol: Protocol = V2) -> Producer:
    """Starts a producer whose transaction, once it writes, is still open when the recording is checked."""
    return Producer(Router(node), protocol, transactional_id).start(TransactionTimeoutMs=TRANSACTION_TIMEOUT_MS)
