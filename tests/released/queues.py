"""Leaves a queue with finished, released, locked and new jobs, then finishes it. A job's value is its offset."""

import json
import pathlib
from collections.abc import Iterable
from typing import Any

from tests.clients.protocol.members import ShareMember
from tests.harness.cluster import until, until_equal
from tests.released.comparison import differences
from tests.released.node import Cases, Node
from tests.released.routing import Router
from tests.released.stored import START_MS

GROUP, TOPIC, DEAD_LETTERS = "mailers", "jobs", "dlq.jobs"
QUEUE = f"queues/{GROUP}"
SETTINGS = {"dead_letter_topic": DEAD_LETTERS, "copy_records": True, "delivery_limit": 4, "lock_ms": 60_000, "from": "earliest"}
ACCEPTED, FAILING, ALSO_ACCEPTED, REJECTED, RELEASED, LOCKED, NEW = range(7)


def fill(node: Node, _release: pathlib.Path) -> dict[str, Any]:
    node.create_topic(TOPIC)
    node.api("PATCH", f"{QUEUE}/settings", SETTINGS)
    _write(node, range(NEW))

    jobs = _receive(node, NEW)
    _acknowledge(node, jobs, accept=[ACCEPTED, ALSO_ACCEPTED], reject=[REJECTED], release=[FAILING, RELEASED])
    for _ in range(2):
        _acknowledge(node, _receive(node, 1), release=[FAILING])
    until_equal([(REJECTED, 1)], lambda: _dead_letters(node), "the list of dead letters")
    _write(node, [NEW])

    # HTTP workers are no members. This one puts the records of a share group's member into the offsets topic.
    member = ShareMember(Router(node), GROUP, TOPIC).join().await_partitions(1)
    return {"member": {"id": member.id, "epoch": member.epoch}}


def _write(node: Node, numbers: Iterable[int]) -> None:
    node.write(TOPIC, [{"value": number, "timestamp": START_MS} for number in numbers])


def _receive(node: Node, count: int) -> dict[int, dict[str, Any]]:
    """Locks `count` jobs. A response can be short, and a node that is still loading the queue refuses the request."""
    jobs = {}

    def receive() -> list[int] | str:
        status, text = node.request("POST", f"{QUEUE}/receive", {"topic": TOPIC, "limit": count - len(jobs)})
        if status != 200:
            return text
        jobs.update({record["value"]: record for record in json.loads(text)["records"]})
        return sorted(jobs)

    until(receive, f"{count} jobs are received", lambda _: len(jobs) == count)
    return jobs


def _acknowledge(node: Node, jobs: dict[int, dict[str, Any]], **outcomes: list[int]) -> None:
    body = {outcome: [jobs[number]["receipt"] for number in numbers] for outcome, numbers in outcomes.items()}
    failed = node.api("POST", f"{QUEUE}/acknowledge", body)["failed"]
    assert not failed, failed


def _dead_letters(node: Node) -> list[tuple[int, int]]:
    """Each failed job with its delivery count."""
    return [
        (record["value"], int(header["value"]))
        for record in node.read(DEAD_LETTERS)
        for header in record["headers"]
        if header["name"] == "__dlq.errors.delivery.count"
    ]


def cases(node: Node, _release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    yield "queue_settings", differences(SETTINGS, node.get(f"{QUEUE}/settings"))

    member = ShareMember(Router(node), GROUP, TOPIC)
    member.id, member.epoch = recorded["member"]["id"], recorded["member"]["epoch"]
    yield "share_member", differences(0, member.heartbeat(), "the error of a heartbeat")

    # Locks are not stored, so the delivery of the locked job does not count.
    counts = {FAILING: 4, RELEASED: 2, LOCKED: 1, NEW: 1}
    jobs = _receive(node, len(counts))
    yield "delivery_counts", differences(counts, {number: job["delivery_count"] for number, job in jobs.items()})

    _acknowledge(node, jobs, release=[FAILING], accept=[RELEASED, LOCKED, NEW])
    until_equal([(REJECTED, 1), (FAILING, 4)], lambda: _dead_letters(node), "the list of dead letters")
    until_equal(0, lambda: node.get(QUEUE)["lag"], "the lag of the queue")
    yield "queue_is_finished", []
