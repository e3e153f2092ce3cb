"""Runs sinks whose connection `crm` leads to a receiver on loopback."""

import contextlib
import json
from collections.abc import Callable, Iterable, Iterator

from tests.cluster.pipeline_results import ONE_NODE, THREE_NODES
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX, Pipelines
from tests.harness.cluster import Cluster, until
from tests.harness.receiver import Receiver

FILE_KEY = "millstream.connections.file"


def define_connections(cluster: Cluster, keys: dict[str, str]) -> dict[str, str]:
    """Writes the file in one step, because running nodes read it. Returns the setting that names it."""
    draft = cluster.directory / "connections.new"
    draft.write_text("".join(f"{key}={value}\n" for key, value in keys.items()))
    return {FILE_KEY: str(draft.replace(draft.with_suffix(".properties")))}


class Sinks(Pipelines):
    """The sinks read the topic `orders`."""

    def create(self, name: str, partitions: int = 1, start: str = "earliest", **http: object) -> str:
        sink = {"from": "orders", "start": start, "http": {"connection": "crm"} | http}
        return self.apply(json.dumps({"topics": {"orders": {"partitions": partitions}}, "sinks": {name: sink}}))

    def send(self, pairs: Iterable[tuple[str | None, object]]) -> None:
        """Writes keys and values to the first partition."""
        self.writer.write([Record("orders", 0, key, value) for key, value in pairs])

    def status(self, name: str) -> dict:
        return self.api("GET", f"sinks/{name}/status")

    def wait_for_fault(self, name: str, code: str, kind: str = "faults") -> str:
        """Returns its detail."""
        status = self.wait(name, f"has {code}", lambda status: any(fault["code"] == code for fault in status[kind]))
        return next(fault["detail"] for fault in status[kind] if fault["code"] == code)

    def letters(self, name: str) -> list[tuple[str | None, str]]:
        """The key and the reason of each dead letter."""
        records = self.api("GET", f"topics/{name}-dead-letter/records?from=earliest&isolation_level=read_committed")["records"]
        reasons = ({header["name"]: header["value"] for header in record["headers"]} for record in records)
        return [(record["key"], headers["dead-letter.reason"]) for record, headers in zip(records, reasons, strict=True)]


def wait_for_requests(receiver: Receiver, count: int, matches: Callable = lambda _request: True) -> None:
    def found() -> int:
        return sum(map(matches, receiver.requests.copy()))

    until(found, f"{count} requests have arrived", lambda arrived: arrived >= count, RESULT_SECONDS_MAX)


@contextlib.contextmanager
def with_receiver(cluster: Cluster, nodes: int = 1, keys: dict[str, str] | None = None) -> Iterator[tuple[Sinks, Receiver]]:
    with Receiver() as receiver:
        settings = define_connections(cluster, {"crm.url": f"{receiver.url}/api"} | (keys or {}))
        cluster.form(combined=nodes, settings=settings | (ONE_NODE if nodes == 1 else THREE_NODES))
        yield Sinks(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0]), receiver
