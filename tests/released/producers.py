"""Leaves committed, aborted and open transactions and an idempotent producer, then continues as those producers."""

import contextlib
import pathlib
from typing import Any

from tests.clients.protocol.batches import batch
from tests.clients.protocol.broker import Error
from tests.clients.protocol.transactions import ABORT, COMMIT, V1, V2, Producer
from tests.harness import wire
from tests.harness.cluster import until, until_equal
from tests.released.comparison import differences
from tests.released.node import Cases, Findings, Node
from tests.released.routing import Router, open_transaction
from tests.released.stored import START_MS

TOPIC, IDEMPOTENT_TOPIC = "ledger", "meter"
GROUP = "ledger-readers"
# Each has a transaction that stays open, except the first two. V1 is the protocol of clients before KIP-890.
PROTOCOLS = {"committed": V2, "aborted": V2, "continued": V2, "continued-v1": V1, "replaced": V2}


def fill(node: Node, _release: pathlib.Path) -> dict[str, Any]:
    node.create_topic(TOPIC)
    node.create_topic(IDEMPOTENT_TOPIC)
    fenced = open_transaction(node, "committed")
    producers = {name: open_transaction(node, name, protocol) for name, protocol in PROTOCOLS.items()}

    # Each producer commits the offsets of a group of its own, so that the pending ones do not hide each other.
    for offset, (name, producer) in enumerate(producers.items(), 1):
        producer.write(TOPIC, value=name.encode()).write_offset(f"{GROUP}-{name}", TOPIC, offset)
    producers["committed"].finish(COMMIT)
    producers["aborted"].finish(ABORT)
    node.write(TOPIC, [{"value": "plain", "timestamp": START_MS}], "text")

    idempotent_id = _new_producer_id(node)
    for sequence in range(2):
        assert _write_idempotent(node, idempotent_id, sequence) == sequence

    identities = {name: [producer.id, producer.epoch] for name, producer in producers.items()}
    return {"identities": identities, "fenced_epoch": fenced.epoch, "idempotent_id": idempotent_id, "found": _snapshot(node)}


def _new_producer_id(node: Node) -> int:
    def ask() -> int | None:
        with contextlib.suppress(wire.Refused), contextlib.closing(wire.Connection(node.port)) as connection:
            return connection.producer_id()

    return until(ask, "the node gives out a producer id", lambda producer_id: producer_id is not None)


def _write_idempotent(node: Node, producer_id: int, sequence: int) -> int | Error:
    # A producer expires by the timestamp of its last record, so that is the current time.
    result = Router(node).produce(IDEMPOTENT_TOPIC, batch(producer=(producer_id, 0, sequence)))
    return Error(result["ErrorCode"]) if result["ErrorCode"] else result["BaseOffset"]


def _values(node: Node, isolation_level: str = "read_committed") -> list[str]:
    page = node.get(f"topics/{TOPIC}/records?from=earliest&value_format=text&isolation_level={isolation_level}")
    return [record["value"] for record in page["records"]]


def _offset(router: Router, name: str) -> int | str:
    """The committed offset of a producer's group, which is -1 if there is none, or the name of an error."""
    fields = {"GroupId": f"{GROUP}-{name}", "Topics": [{"Name": TOPIC, "PartitionIndexes": [0]}], "RequireStable": True}
    response = until(lambda: router.call("offset_fetch", 7, **fields), "the group is loaded", lambda found: not found["ErrorCode"])
    (partition,) = response["Topics"][0]["Partitions"]
    return Error(partition["ErrorCode"]).name if partition["ErrorCode"] else partition["CommittedOffset"]


def _snapshot(node: Node) -> dict[str, Any]:
    router = Router(node)
    # A new leader learns its high watermark from its followers.
    until_equal([*PROTOCOLS, "plain"], lambda: _values(node, "read_uncommitted"), f"the content of {TOPIC}")

    transactions = {}
    for name in PROTOCOLS:
        producer = Producer(router, transactional_id=name)
        transactions[name] = until(producer.describe, f"{name} is loaded", lambda found: not found["ErrorCode"])

    offsets = {name: _offset(router, name) for name in PROTOCOLS}
    return {"transactions": transactions, "offsets": offsets, "committed_values": _values(node)}


def cases(node: Node, _release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    yield "transactions", differences(recorded["found"], _snapshot(node))

    router = Router(node)
    producers = {name: Producer(router, protocol, name) for name, protocol in PROTOCOLS.items()}
    for name, producer in producers.items():
        producer.id, producer.epoch = recorded["identities"][name]

    yield "fencing", list(_check_fencing(producers, recorded["fenced_epoch"]))
    yield "open_transactions", list(_check_open_transactions(node, producers))
    yield "idempotent_producer", list(_check_idempotence(node, recorded))


def _check_fencing(producers: dict[str, Producer], fenced_epoch: int) -> Findings:
    fenced = producers["committed"].shifted(epoch=fenced_epoch - producers["committed"].epoch)
    yield from differences(Error.INVALID_PRODUCER_EPOCH, fenced.produce(TOPIC), "a write from before the recording")
    yield from differences(Error.PRODUCER_FENCED, fenced.end_txn(COMMIT), "a commit from before the recording")

    # The successor aborts the open transaction.
    replaced = producers["replaced"]
    successor = replaced.successor().start()
    yield from differences(replaced.id, successor.id, "the producer id of the successor")
    yield from differences(Error.PRODUCER_FENCED, replaced.end_txn(COMMIT), "a commit of the replaced producer")


def _check_open_transactions(node: Node, producers: dict[str, Producer]) -> Findings:
    for name in ("continued", "continued-v1"):
        # The recording has the record with sequence number 0.
        producers[name].write(TOPIC, value=b"more", skip=1).finish(COMMIT)

    values = ["committed", "continued", "continued-v1", "plain", "more", "more"]
    until_equal(values, lambda: _values(node), f"the committed content of {TOPIC}")

    router = Router(node)
    offsets = {"committed": 1, "aborted": -1, "continued": 3, "continued-v1": 4, "replaced": -1}
    yield from differences(offsets, {name: _offset(router, name) for name in PROTOCOLS}, "offsets")


def _check_idempotence(node: Node, recorded: dict[str, Any]) -> Findings:
    expected = {1: 1, 3: Error.OUT_OF_ORDER_SEQUENCE_NUMBER, 2: 2}
    found = {sequence: _write_idempotent(node, recorded["idempotent_id"], sequence) for sequence in expected}
    yield from differences(expected, found, "the offset by sequence number")

    used_ids = [recorded["idempotent_id"], *(producer_id for producer_id, _ in recorded["identities"].values())]
    if (new_id := _new_producer_id(node)) <= max(used_ids):
        yield f"the new producer id {new_id} is not above the recorded ones, {used_ids}"
