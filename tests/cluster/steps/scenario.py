"""Registers scenarios. A scenario is a function that takes an empty `Cluster` and an `Admin`."""

import dataclasses
from collections.abc import Callable

SCENARIOS = []
# These only make nodes react sooner. No timeout is shortened, so a slow machine causes no spurious failover.
SETTINGS = {
    "broker.heartbeat.interval.ms": 200,
    "replica.fetch.backoff.ms": 50,
    "auto.leader.rebalance.enable": "false",
    "auto.create.topics.enable": "false",
    "log.segment.delete.delay.ms": 0,
}
# With these, a frozen broker stays unfenced and in sync for as long as a scenario can last.
NO_TIMEOUTS = {"broker.session.timeout.ms": 600_000, "replica.lag.time.max.ms": 600_000}
READS_IN_RACK = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}


@dataclasses.dataclass
class Scenario:
    run: Callable
    is_extended: bool
    needs_java: bool = False

    @property
    def subject(self):
        return self.run.__module__.removeprefix("tests.cluster.")

    @property
    def name(self):
        return f"{self.subject}.{self.run.__name__}"

    def matches(self, name):
        return name in (self.name, self.subject) or f"{self.run.__name__}_".startswith(f"{name}_")


def scenario(function):
    SCENARIOS.append(Scenario(function, is_extended=False))
    return function


def java_scenario(function: Callable) -> Callable:
    """A scenario of the default set that starts a JVM, such as Apache Kafka. It gets the longer time limit."""
    SCENARIOS.append(Scenario(function, is_extended=False, needs_java=True))
    return function


def extended_scenario(function):
    """A scenario that runs only by name or with --all. It gets the longer time limit."""
    SCENARIOS.append(Scenario(function, is_extended=True))
    return function


def equal(expected, found, what):
    assert expected == found, f"{what}: expected {expected!r:.2000}, found {found!r:.2000}"


def contains(text, *parts):
    for part in parts:
        assert part in text, f"expected {part!r} in:\n{text}"
