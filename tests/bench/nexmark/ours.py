"""Runs a query as a Millstream pipeline."""

import contextlib
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator

from tests.bench import sides
from tests.bench.clients import ClientError
from tests.bench.nexmark import events, queries, usage
from tests.bench.nexmark.backlog import RUN_SECONDS_MAX, Backlog
from tests.harness import server as harness


def identities() -> dict[str, str]:
    """For each query, what a saved sample depends on."""
    build = sides.build_digest()
    return {name: queries.digest(build, events.identity(), queries.pipeline(name)) for name in queries.NAMES}


def run(backlog: Backlog, name: str, profile: pathlib.Path | None) -> usage.Sample:
    """Leaves the results in the topic `name`."""
    file = backlog.directory / f"{name}.yaml"
    file.write_text(queries.pipeline(name))
    backlog.reset()
    node = backlog.node

    with recorded(node.process_id(), profile) if profile else contextlib.nullcontext():
        meter = usage.Meter(node.process_id())
        backlog.command("apply", file)
        # This returns when all results are committed. Polling the status from the start would make the node count its lag.
        backlog.command("pipeline", "close-windows", name, "--timeout", RUN_SECONDS_MAX)
        harness.wait_for(lambda: node.get(f"pipelines/{name}/status")["lag"] == 0, f"{name} has no lag")
        sample = meter.read()

    status = node.get(f"pipelines/{name}/status")
    lost = sum(step["late"] + step["rejected"] for step in status["steps"])
    if status["guarantee"] != "exactly_once" or status["faults"] or lost:
        raise ClientError(f"the pipeline must process all records exactly once: {status['guarantee']}, {lost} lost, {status['faults']}")

    internal = rf'^millstream_topic_written_bytes_total{{topic="{name}\.[^"]+"}} (\S+)$'
    written = re.findall(internal, node.text("GET", "/metrics"), re.M)
    return sample | {usage.INTERNAL: sum(map(float, written)) / 2**20}


@contextlib.contextmanager
def recorded(process_id: int, profile: pathlib.Path) -> Iterator[None]:
    command = ["perf", "record", "-e", "cpu-clock", "-F", "1500", "-g", "-p", str(process_id), "-o", profile]
    with subprocess.Popen(command) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)
