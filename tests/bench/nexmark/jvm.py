"""A JVM with Flink, which runs one job after another. See flink/Jobs.java."""

import contextlib
import pathlib
import select
import shutil
import subprocess
import time
from collections.abc import Iterator

from tests.bench import measure
from tests.bench.clients import ClientError
from tests.bench.nexmark import heap, queries
from tests.bench.nexmark.backlog import RUN_SECONDS_MAX
from tests.harness import server as harness

VERSION = "2.2.1"
INSTALLED = harness.TESTS / ".cache" / "flink"
# It logs to standard error, so the log does not mix with the replies.
LOGGING = harness.TESTS / "peers" / "kafka" / "log4j2-tools.xml"
SETTINGS = {
    "parallelism.default": 2,
    "taskmanager.numberOfTaskSlots": 2,
    "state.backend.type": "hashmap",
    "pipeline.object-reuse": "true",
    "execution.checkpointing.interval": "10s",
    "execution.checkpointing.mode": "EXACTLY_ONCE",
    "table.exec.mini-batch.enabled": "true",
    "table.exec.mini-batch.allow-latency": queries.UPDATE_DELAY,
    "table.exec.mini-batch.size": 50_000,
    # Each key's updates reach the sink in order, so it needs no state to repair the order.
    "table.exec.sink.upsert-materialize": "NONE",
    "table.local-time-zone": "UTC",
    "restart-strategy.type": "none",
    "heartbeat.timeout": "10min",
    "rest.bind-port": 0,
    "rest.address": "127.0.0.1",
    "rest.bind-address": "127.0.0.1",
    "jobmanager.rpc.address": "127.0.0.1",
    "jobmanager.bind-host": "127.0.0.1",
    "taskmanager.host": "127.0.0.1",
    "taskmanager.bind-host": "127.0.0.1",
}
FLAGS = (
    "-XX:+UseParallelGC",
    "-XX:+ExitOnOutOfMemoryError",
    # A thread that ends takes its clock with it.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    *(f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "net", "io", "nio", "time", "util")),
)
COLLECTOR_THREADS = ("GC Thread", "VM Thread")
# A job is given up once its collector has taken this long, and more than half of the CPU time.
THRASHING_SECONDS = 60
POLL_SECONDS = 1


class Jvm:
    def __init__(self, process: subprocess.Popen[str], directory: pathlib.Path) -> None:
        self.process_id = process.pid
        self._process = process
        self._directory = directory

    def run(self, sql: str) -> None:
        script = self._directory / "job.sql"
        script.write_text(sql)
        self._request(str(script))

    def collect_garbage(self) -> None:
        self._request("collect")

    def collector_seconds(self) -> float:
        return measure.thread_seconds(self.process_id, *COLLECTOR_THREADS)

    def _request(self, line: str) -> None:
        deadline = time.monotonic() + RUN_SECONDS_MAX
        cpu_before = measure.cpu_seconds(self.process_id)
        collector_before = self.collector_seconds()
        print(line, file=self._process.stdin, flush=True)

        while not select.select([self._process.stdout], [], [], POLL_SECONDS)[0]:
            cpu = measure.cpu_seconds(self.process_id) - cpu_before
            if self.collector_seconds() - collector_before > max(THRASHING_SECONDS, cpu / 2):
                raise heap.TooSmall("the collector takes most of the time")
            if time.monotonic() > deadline:
                raise ClientError(f"Flink did not finish within {RUN_SECONDS_MAX} s")

        reply = self._process.stdout.readline().strip()
        if "OutOfMemoryError" in reply:
            raise heap.TooSmall(reply)
        if reply != "done":
            raise ClientError(f"Flink failed: {reply or (self._directory / 'flink.log').read_text()[-1000:]}")


@contextlib.contextmanager
def running(directory: pathlib.Path, heap_gib: int) -> Iterator[Jvm]:
    """`directory` is created for Flink's files, and removed at the end."""
    settings = SETTINGS | {"execution.checkpointing.dir": (directory / "checkpoints").as_uri()}
    command = [
        "java", f"-Xms{heap_gib}g", f"-Xmx{heap_gib}g", *FLAGS, f"-Djava.io.tmpdir={directory}", f"-Dlog4j2.configurationFile={LOGGING}",
        "-cp", f"{INSTALLED}/classes:{INSTALLED}/lib/*", "Jobs", *(f"{key}={value}" for key, value in settings.items()),
    ]  # fmt: skip

    with contextlib.ExitStack() as stack:
        directory.mkdir()
        stack.callback(shutil.rmtree, directory)

        log = stack.enter_context(open(directory / "flink.log", "w"))
        process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True))
        stack.callback(process.kill)
        yield Jvm(process, directory)
