"""The queries, as each side gets them."""

import dataclasses
import hashlib
import pathlib
import re

from tests.harness import server as harness

EXAMPLES = harness.ROOT / "examples" / "nexmark"
FLINK_FOLDER = pathlib.Path(__file__).with_name("flink")
CACHE = harness.TESTS / ".cache" / "nexmark"
NAMES = tuple(f"q{number}" for number in range(23) if number != 10)

UPDATE_DELAY = "2s"
# The steps whose counterpart in Flink is an aggregate with mini-batches. A Top-N has none, and writes every change.
# The last aggregates of q4 and q6 are missing, because an aggregate of a table takes no `emit`.
INTERVAL_STEPS = {
    "q4": ("winner",),
    "q15": ("aggregate",),
    "q16": ("aggregate",),
    "q17": ("aggregate",),
}
GLOBAL_AGGREGATE = re.compile(r"- aggregate:\n(?: +name: (?P<name>\w+)\n)?(?P<indent> +)window: \{ type: global \}\n")


@dataclasses.dataclass(frozen=True)
class Query:
    """One query on one size of input. It is a cell of the results."""

    name: str
    events: int
    section = "nexmark"


def pipeline(name: str) -> str:
    """The example's YAML, with `emit: interval` in its INTERVAL_STEPS."""
    steps = INTERVAL_STEPS.get(name, ())

    def with_interval(step: re.Match[str]) -> str:
        if (step["name"] or "aggregate") not in steps:
            return step[0]
        return f"{step[0]}{step['indent']}emit: interval\n{step['indent']}emit_interval: {UPDATE_DELAY}\n"

    text = GLOBAL_AGGREGATE.sub(with_interval, (EXAMPLES / f"{name}.yaml").read_text())
    assert text.count("emit: interval") == len(steps), f"{name}.yaml must have the global aggregates {steps}"
    return text


def flink_sql(name: str) -> str:
    return (FLINK_FOLDER / f"{name}.sql").read_text()


def reference_sql(name: str) -> str:
    return (EXAMPLES / f"{name}.sql").read_text()


def is_updating(name: str) -> bool:
    """Whether only the last result of each key counts."""
    return "-- latest results:" in reference_sql(name)


def digest(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]
