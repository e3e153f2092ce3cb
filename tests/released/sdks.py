"""Builds the example `sdk-tour` with each SDK of a release, and runs these modules on the current binary.

The example runs the command in each record's value. Together, the commands call every import of a transform.
"""

import lzma
import pathlib
import shutil
import tarfile
import tempfile

from tests.harness import plugin_projects
from tests.harness.cluster import until
from tests.released.comparison import differences
from tests.released.node import Cases, Findings, Node, running
from tests.released.stored import START_MS

EXAMPLE = "sdk-tour"
# The Rust module is among the release's plugins.
BUILT_LANGUAGES = ("javascript", "python", "go")
# The key and the value of each record, and the keys and values of its results in the first output.
COMMANDS = [
    ("a", "put ä🙂", []),
    ("a", "get", [("a", "ä🙂")]),
    ("a", "remove", []),
    ("a", "get", [("a", None)]),
    ("t", "put-for-a-minute soon-gone", []),
    ("n", "add 5000000000", [("n", "5000000000")]),
    ("n", "add -5000000002", [("n", "-2")]),
    ("k", "fill 600", []),
    ("k1", "scan k2", [("k1", "111"), ("k199", "")]),
    ("c", "copy x", [(None, "first"), ("c", ""), ("c", "copy x"), ("c", None)]),
    ("i", "inspect", [("i", f"0 0 10 {START_MS} trace=t1")]),
    ("b", "jump", []),
    ("r", "remind 1000", []),
    ("s", "remind 1000", []),
    ("s", "cancel", []),
]


def file_name(language: str) -> str:
    return f"{EXAMPLE}-{language}.wasm.xz"


def record(folder: pathlib.Path, checkout: pathlib.Path, language: str) -> None:
    """`wasm init` copies the SDK from the release's binary."""
    source, example = plugin_projects.SOURCES[language]
    with tempfile.TemporaryDirectory(prefix="millstream-sdk-") as directory:
        project = pathlib.Path(directory) / EXAMPLE
        plugin_projects.succeed("init", project, "--language", language)
        shutil.copyfile(checkout / example.format(name=EXAMPLE, module=EXAMPLE.replace("-", "_")), project / source)
        module = plugin_projects.build(language, project).read_bytes()
    (folder / file_name(language)).write_bytes(lzma.compress(module))


def _module(release: pathlib.Path, language: str) -> bytes:
    if language in BUILT_LANGUAGES:
        return lzma.decompress((release / file_name(language)).read_bytes())
    with tarfile.open(release / "plugins.tar.xz") as files:
        return files.extractfile(f"{EXAMPLE}.wasm").read()


def cases(release: pathlib.Path, *languages: str) -> Cases:
    with running() as node:
        for language in languages:
            yield language, list(_check(node, language, _module(release, language)))


def _check(node: Node, name: str, module: bytes) -> Findings:
    digest = node.api("POST", "modules", module)["sha256"]
    node.create_topic(name)
    body = {"module": digest, "input": name, "from": "earliest", "output": f"{name}-first", "extra_outputs": [f"{name}-second"]}
    node.api("PUT", f"processors/{name}", {**body, "guarantee": "exactly_once"})

    def send(key: str, command: str, timestamp: int = START_MS) -> dict:
        return {"key": key, "value": command, "timestamp": timestamp, "headers": [{"name": "trace", "value": "t1"}]}

    def read(topic: str, count: int) -> list[tuple]:
        node.wait_for_leaders(topic)
        records = until(lambda: node.read(topic, "text"), f"{topic} has {count} records", lambda found: len(found) >= count)
        return [(record["key"], record["value"]) for record in records]

    # The last record makes the reminder due.
    node.write(name, [*(send(key, command) for key, command, _ in COMMANDS), send("z", "remove", START_MS + 5000)], "text")
    expected = [result for _, _, results in COMMANDS for result in results] + [("r", f"reminder {START_MS + 1000}")]
    yield from differences(expected, read(f"{name}-first", len(expected)), "the first output")

    node.write(name, [send("w", "alarm 1")], "text")
    yield from differences([("w", "wall-clock")], read(f"{name}-first", len(expected) + 1)[len(expected) :], "the alarm")
    yield from differences([("c", "x")], read(f"{name}-second", 1), "the second output")
    yield from differences([("b", "jump")], read(f"{name}-dead-letter", 1), "the dead letters")
