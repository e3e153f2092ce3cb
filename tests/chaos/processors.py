"""The two exactly-once processors: a rekey of the orders by user, and a count of each user's orders per window."""

import json
from collections.abc import Iterable
from typing import Any

from tests.chaos import pipeline, protection
from tests.chaos.machines import HTTP_PORT, address
from tests.harness import server as harness
from tests.harness.http_api import Endpoint

MODULE = harness.ROOT / "demo" / "window-aggregates.wasm"
REKEY, COUNT = "rekey", "count"
# An upload waits for the compiler.
RESPONSE_SECONDS = 100
GUARANTEE = "exactly_once"
# Event times follow the clock, so no record of a run is this far behind another. No window closes, and none is late.
GRACE_MS = 365 * 86_400_000


def api(node_id: int, method: str, path: str, body: object = None, seconds: float = RESPONSE_SECONDS) -> Any:
    """Returns the parsed response. An error status raises ConnectionError, so that the caller tries again.

    A relative path is below /api/v1.
    """
    node = Endpoint(address(node_id), HTTP_PORT, protection.contexts.get("client"), response_seconds_max=seconds)
    status, text = node.request(method, path, body)
    if status >= 300:
        raise ConnectionError(f"{method} {path} returned {status}: {text}")
    return json.loads(text)


def deploy(node_id):
    """Repeating it changes nothing."""
    specifications = {
        REKEY: {"input": pipeline.ORDERS, "output": pipeline.BY_USER, "rekey": {"field": "user"}},
        COUNT: {
            "input": pipeline.BY_USER,
            "output": pipeline.COUNTS,
            "module": api(node_id, "POST", "modules", MODULE.read_bytes())["sha256"],
            "config": {"aggregate": "count"},
            "window": {"type": "tumbling", "size_ms": pipeline.WINDOW_MS, "grace_ms": GRACE_MS},
            # One result for each record, so that every repeat and every gap shows.
            "emit": "update",
        },
    }
    for name, fields in specifications.items():
        shared = {"from": "earliest", "time": "field:at:ms", "guarantee": GUARANTEE}
        deployed = api(node_id, "PUT", f"processors/{name}", fields | shared)
        assert deployed.get("guarantee") == GUARANTEE, deployed


def busy_tasks(node_id):
    """Describes the tasks that do not run or have a lag."""
    return [
        f"{name}-{task['partition']} is {task['state']} with lag {task['lag']} ({task.get('reason')})"
        for name in (REKEY, COUNT)
        for task in api(node_id, "GET", f"processors/{name}/status")["tasks"]
        if (task["state"], task["lag"]) != ("running", 0)
    ]


def busy(node_id: int, collection: str, names: Iterable[str]) -> list[str]:
    """Describes those that do not run or have a lag. `collection` is `pipelines` or `sinks`."""
    statuses = [api(node_id, "GET", f"{collection}/{name}/status") for name in names]
    return [
        f"{status['name']} is {status['state']} with lag {status['lag']}: {status['faults'] + status['warnings']}"
        for status in statuses
        if (status["state"], status["lag"]) != ("running", 0)
    ]
