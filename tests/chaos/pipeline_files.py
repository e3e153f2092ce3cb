"""The pipelines of `--pipelines`. Their records cross a repartition topic one by one, as partial results, and from two topics."""

import dataclasses
from typing import Any

from tests.chaos import pipeline
from tests.chaos.pipeline_checkers import PAIRS, RUNNING_TOTALS, TOTALS
from tests.chaos.processors import GRACE_MS, GUARANTEE, api

TRANSACTION = 'value.id.split("/")[0]'
COUNT = {"window": {"type": "global"}, "fields": {"orders": "count()"}}
# All records of a transaction have the same time.
JOIN = {"type": "stream-stream", "before": "1s", "after": "1s", "grace": f"{GRACE_MS}ms"}
# Each pipeline writes to the topic of its name.
STEPS: dict[str, list[dict[str, Any]]] = {
    RUNNING_TOTALS: [{"key": "value.user"}, {"aggregate": COUNT}],
    TOTALS: [{"key": "value.user"}, {"aggregate": COUNT | {"emit": "interval", "emit_interval": "1s"}}],
    PAIRS: [
        {"key": TRANSACTION},
        {"join": JOIN | {"topic": pipeline.PAYMENTS, "key": TRANSACTION, "time": "value.at", "as": "payment"}},
        {"map": {"order": "value.id", "payment": "value.payment.id"}},
    ],
}


@dataclasses.dataclass
class InternalTopics:
    # Repartition topic → its pipeline.
    repartitions: dict[str, str] = dataclasses.field(default_factory=dict)
    changelogs: list[str] = dataclasses.field(default_factory=list)


def deploy(node_id: int) -> InternalTopics:
    """Repeating it changes nothing."""
    topics = InternalTopics()
    for name, steps in STEPS.items():
        api(node_id, "PUT", f"pipelines/{name}", {"from": pipeline.ORDERS, "time": "value.at", "steps": steps, "to": name})
        status = api(node_id, "GET", f"pipelines/{name}/status")
        assert status["guarantee"] == GUARANTEE, f"{name} has the guarantee {status['guarantee']}"

        for processor in status["processors"]:
            topics.changelogs.append(f"{processor['name']}-changelog")
            if processor["input"] not in pipeline.SOURCES:
                topics.repartitions[processor["input"]] = name

    assert list(topics.repartitions.values()) == list(STEPS), f"not each pipeline has one repartition topic: {topics}"
    return topics
