"""Applies pipelines with every step and leaves their state open, then continues them and checks the results."""

import contextlib
import fractions
import pathlib
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from tests.harness import server as harness
from tests.harness.cluster import until
from tests.released import command_line
from tests.released.comparison import differences
from tests.released.kinds import MINUTE_MS, START_MS
from tests.released.models import Row
from tests.released.node import Cases, Node, unpack
from tests.released.pipeline_models import AFTER, BEFORE, CLOSING_ROUND, PRODUCTS, RESULTS, Result
from tests.released.routing import open_transaction

SOURCES = pathlib.Path(__file__).parent / "pipeline-files"
ARCHIVE = "pipelines.tar.xz"
# The module that records.yaml names by its path.
MODULE = "deduplicate.wasm"
ALL_FILES = tuple(RESULTS)
PAUSED, REPLAYED, BY_INTERVAL, HELD = "totals", "sliding", "daily", "held"
# The earlier updates of these depend on pace: on when a task has stopped, and on which partition was copied first.
LAST_UPDATE_ONLY = (BY_INTERVAL, "totals")
HOLDER = "holds-back-a-pipeline"
# Many tasks start at once, and they wait for their modules to be compiled.
SLOW_SECONDS_MAX = 300
COUNTS = ("received", "passed", "dropped", "routed", "rejected", "late")


@contextlib.contextmanager
def _recorded_files(release: pathlib.Path) -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory(prefix="millstream-pipelines-") as directory:
        unpack(release / ARCHIVE, directory)
        yield pathlib.Path(directory)


def _apply(node: Node, release: pathlib.Path, files: Sequence[str]) -> None:
    """Without --replay, `apply` refuses a file that would lose state."""
    addresses = {"MILLSTREAM_URL": f"http://127.0.0.1:{node.http_port}", "MILLSTREAM_BOOTSTRAP": node.bootstrap}

    def attempt(path: pathlib.Path) -> str:
        try:
            ended = command_line.run("apply", path, environment=addresses)
        except subprocess.TimeoutExpired as error:
            return str(error)
        return "" if ended.returncode == 0 else f"exit code {ended.returncode}: {ended.stdout}{ended.stderr}"

    with _recorded_files(release) as directory:
        for name in files:
            # On a busy machine, `apply` gives up waiting for the tasks. The manual says to run it again.
            until(lambda: attempt(directory / name), f"{name} is applied", lambda error: not error, SLOW_SECONDS_MAX)


def fill(node: Node, release: pathlib.Path, files: Sequence[str] = ALL_FILES) -> dict[str, Any]:
    _apply(node, release, ["topics.yaml"])
    _write(node, PRODUCTS)
    _apply(node, release, files)
    node.api("POST", f"pipelines/{REPLAYED}/replay", {})
    if "held.yaml" in files:
        open_transaction(node, HOLDER).write("held-sales", timestamp=START_MS)

    for rows in BEFORE:
        _write(node, rows)
        _settle(node, files, except_for=[HELD])
    if "held.yaml" in files:
        _wait_until_held(node)

    node.api("POST", f"pipelines/{PAUSED}/pause", {})
    until(lambda: _status(node, PAUSED)["state"], f"{PAUSED} is paused", lambda state: state == "paused")
    return {"files": list(files), "pipelines": _snapshot(node, files)}


def _names(files: Sequence[str]) -> list[str]:
    """Each pipeline has the name of its output."""
    other_topics = ("late-sales", "every-fifth", "screened.source-dead-letter")
    return [topic for name in files for topic in RESULTS[name] if topic not in other_topics]


def _status(node: Node, name: str) -> dict[str, Any]:
    status = node.get(f"pipelines/{name}/status")
    if status["state"] == "failed":
        raise harness.ServerError(f"pipeline {name} failed: {status['faults']}")
    return status


def _write(node: Node, rows: list[Row]) -> None:
    """The write is atomic, so that no partition is silent while it lacks rows that are older than another's."""
    records = {topic: [] for topic in node.topics()}
    for row in rows:
        # A node without some of the files lacks their topics.
        if row.topic in records:
            record = {"key": row.key, "value": row.value, "timestamp": START_MS + row.time * MINUTE_MS}
            records[row.topic].append(record | {"value_format": "schema" if row.topic == "items" else "json"})

    body = {"writes": [{"topic": topic, "records": written} for topic, written in records.items() if written]}
    headers = {"idempotency-key": str(uuid.uuid4())}
    until(lambda: node.request("POST", "transactions", body, headers), "the rows are written", lambda answer: answer[0] == 200)


def _settle(node: Node, files: Sequence[str], except_for: Sequence[str] = ()) -> None:
    """The lag is 0 only when event time has also reached the last step."""
    for name in _names(files):
        if name not in except_for:
            until(lambda: _status(node, name), f"{name} has no lag", lambda status: status["lag"] == 0, SLOW_SECONDS_MAX)


def wait_until_running(node: Node, files: Sequence[str]) -> None:
    """A task answers a query once it has restored its state."""
    for name in _names(files):
        for processor in _status(node, name)["processors"]:
            for partition in range(len(node.partitions(processor["input"]))):
                path = f"processors/{processor['name']}/state?partition={partition}"
                until(lambda: node.request("GET", path)[0] != 503, f"task {partition} of {processor['name']} runs")


def _wait_until_held(node: Node) -> None:
    count = sum(row.topic == "held-sales" for rows in BEFORE for row in rows)

    def is_held(steps: list[dict[str, Any]]) -> bool:
        rekey, aggregate = steps
        return (rekey["passed"], aggregate["received"]) == (count, 0)

    until(lambda: _status(node, HELD)["steps"], f"the rows of {HELD} wait in its repartition topic", is_held)


def _snapshot(node: Node, files: Sequence[str]) -> dict[str, Any]:
    return {name: _described(node, name) for name in _names(files)}


def _described(node: Node, name: str) -> dict[str, Any]:
    status = _status(node, name)
    described = {field: status[field] for field in ("from", "to", "guarantee", "version", "owner", "modules")}
    described["is_paused"] = status["state"] == "paused"
    described["text"] = node.request("GET", f"pipelines/{name}")[1]
    described["dead_letter_topics"] = [processor["dead_letter_topic"] for processor in status["processors"]]
    described["steps"] = [{field: step[field] for field in ("kind", "name", *COUNTS)} for step in status["steps"]]
    if name == BY_INTERVAL:
        # A stop or a restart writes the pending updates.
        del described["steps"][0]["passed"]
    return described


def cases(node: Node, release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    files = recorded["files"]
    # A step's counts are missing until its task has restored its state.
    yield "pipelines", _lasting(lambda: list(differences(recorded["pipelines"], _snapshot(node, files))))

    node.api("POST", f"pipelines/{PAUSED}/resume", {})
    if "held.yaml" in files:
        until(lambda: node.request("POST", f"transactions/{HOLDER}/abort", {})[0] == 200, f"{HOLDER} is aborted")
    for rows in AFTER:
        _write(node, rows)
        _settle(node, files)

    # The windows are still open, so their results show whether the files that made them keep their state.
    _apply(node, release, files)
    _write(node, CLOSING_ROUND)
    _settle(node, files)
    for name in files:
        yield f"results_of_{name.removesuffix('.yaml')}", _lasting(lambda: _wrong_results(node, RESULTS[name]))


def _lasting(find: Callable[[], list[str]]) -> list[str]:
    """Returns the findings that do not go away. Results become visible a moment after their commit."""
    with contextlib.suppress(harness.ServerError):
        return until(find, "there are no findings", lambda findings: not findings)
    return find()


def _wrong_results(node: Node, expected: dict[str, list[Result]]) -> list[str]:
    findings = []
    for topic, results in expected.items():
        assert results, f"no result is expected in {topic}"
        found = _results(node, topic)
        for result in results:
            if result in found:
                found.remove(result)
            else:
                findings.append(f"{topic} lacks {result}")
        findings += [f"{topic} should not have {result}" for result in found]
    return findings


def _results(node: Node, topic: str) -> list[Result]:
    results = []
    for record in node.read(topic, "schema"):
        headers = {header["name"]: header["value"] for header in record["headers"]}
        window = _minute(headers.get("window.start")), _minute(headers.get("window.end"))
        if _minute(record["timestamp"]) < CLOSING_ROUND[0].time:
            results.append(Result(record["key"], _minute(record["timestamp"]), record["value"], window))

    if topic in LAST_UPDATE_ONLY:
        return list({(result.key, result.window): result for result in results}.values())
    return results


def _minute(milliseconds: int | str | None) -> fractions.Fraction | int | None:
    if milliseconds is None:
        return None
    minute = fractions.Fraction(int(milliseconds) - START_MS, MINUTE_MS)
    return int(minute) if minute.denominator == 1 else minute


def check_test_file(release: pathlib.Path) -> list[str]:
    with _recorded_files(release) as directory:
        ended = command_line.run("pipeline", "test", directory / "windows.yaml")
    return [] if ended.returncode == 0 else [ended.stdout + ended.stderr]
