"""A node whose topics hold the events. They are loaded once, and each run gets a new process on a copy of that data."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from typing import IO

from confluent_kafka import Producer

from tests.bench.clients import ClientError
from tests.bench.http_node import HttpNode
from tests.bench.nexmark import comparison, events, queries
from tests.harness import server as harness

RUN_SECONDS_MAX = 3600


class Backlog:
    def __init__(self, directory: pathlib.Path, event_count: int) -> None:
        self.directory = directory
        self.event_count = event_count
        self.events_folder = events.cached(event_count)
        self.node = HttpNode(directory / "node", harness.binary())
        self._loaded_data = directory / "loaded"

    def load(self) -> None:
        self._start()
        self.command("apply", queries.EXAMPLES / "topics.yaml")
        for topic in events.TOPICS:
            with open(self.events_folder / f"{topic}.jsonl") as records:
                self.command("topic", "produce", topic, "--format", "json", stdin=records)

        # This creates the topic of the transaction coordinator, so that no run pays for it.
        with Producer({"bootstrap.servers": self.node.bootstrap, "transactional.id": "first", "log_level": 3}) as producer:
            producer.init_transactions(harness.READY_SECONDS_MAX)

        self.node.stop()
        self.node.data_directory.rename(self._loaded_data)

    def reset(self) -> None:
        """Starts the node with nothing but the events, which the copying leaves in the page cache."""
        self.node.kill()
        shutil.rmtree(self.node.data_directory, ignore_errors=True)
        shutil.copytree(self._loaded_data, self.node.data_directory)
        os.sync()
        self._start()

    def command(self, *words: object, stdin: IO[str] | int = subprocess.DEVNULL) -> None:
        ended = subprocess.run(self._command_line(*words), stdin=stdin, capture_output=True, text=True, timeout=RUN_SECONDS_MAX)
        if ended.returncode != 0:
            raise ClientError(f"`{' '.join(map(str, words))}` exited with {ended.returncode}: {ended.stderr[-1000:]}")

    def export(self, topic: str, is_updating: bool) -> pathlib.Path:
        """Writes a line with the key, a tab and the value of each committed record.

        Replaced updates can fill the disk, so they are dropped on the way, and so are deleted keys.
        """
        path = self.directory / "results.tsv"
        command = self._command_line("topic", "consume", topic, "--exit", "--read-committed", "--format", r"%k\t%v\n")

        with open(path, "wb") as file, subprocess.Popen(command, stdout=subprocess.PIPE if is_updating else file) as consumer:
            if is_updating:
                file.writelines(comparison.latest_lines(consumer.stdout))
        if consumer.returncode != 0:
            raise ClientError(f"reading {topic} failed with {consumer.returncode}")
        return path

    def _start(self) -> None:
        self.node.log_file.write_text("")
        self.node.start()
        harness.wait_for(lambda: "Kafka clients: " in self.node.log_file.read_text(), "the node is ready")

    def _command_line(self, *words: object) -> list[str]:
        return [str(word) for word in (self.node.binary, *words, "--bootstrap", self.node.bootstrap, "--http", self.node.http)]


@contextlib.contextmanager
def loaded(event_count: int) -> Iterator[Backlog]:
    with tempfile.TemporaryDirectory(prefix="millstream-bench-nexmark-") as directory:
        backlog = Backlog(pathlib.Path(directory), event_count)
        try:
            backlog.load()
            yield backlog
        finally:
            backlog.node.kill()
