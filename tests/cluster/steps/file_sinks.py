"""Runs the sink `lake`, whose connection leads to a directory or to a mock of S3 on loopback."""

import contextlib
import gzip
import json
import pathlib
import ssl
import threading
import urllib.parse
from collections.abc import Callable, Iterator

from tests.cluster.pipeline_results import ONE_NODE
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX
from tests.cluster.steps.sinks import Sinks, define_connections
from tests.harness.cluster import Cluster, until
from tests.harness.receiver import Receiver, Request, Response

SUFFIX = ".jsonl.gz"
SESSION_TOKEN = "token-of-the-session"
OBJECT_HEADERS = {"etag": '"1"', "last-modified": "Sat, 31 Jan 2026 10:00:00 GMT"}
Files = dict[str, bytes]


class FileSinks(Sinks):
    def create_lake(self, every: str = "1s", partitions: int = 1, configs: dict[str, object] | None = None) -> str:
        topic = {"partitions": partitions} | ({"configs": configs} if configs else {})
        sink = {"from": "orders", "start": "earliest", "files": {"connection": "lake", "prefix": "orders", "every": every}}
        return self.apply(json.dumps({"topics": {"orders": topic}, "sinks": {"lake": sink}}))

    def send_numbers(self, *numbers: int) -> None:
        self.send((f"key{number}", number) for number in numbers)

    def wait_counts(self, delivered: int, rejected: int = 0) -> dict:
        def is_done(status: dict) -> bool:
            return (status["state"], status["lag"], status["delivered"], status["rejected"]) == ("running", 0, delivered, rejected)

        return self.wait("lake", f"has delivered {delivered} and rejected {rejected}", is_done)

    def wait_waiting(self, count: int) -> dict:
        return self.wait("lake", f"has {count} waiting", lambda status: sum(task["waiting"] for task in status["tasks"]) == count)


class MockBucket(Receiver):
    """`on_file` answers the requests for a sink's files. `apply` does what S3 would."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(tls)
        self.objects: Files = {}
        self.on_file: Callable[[Request], Response | None] = self.apply
        self.answer = lambda request: (self.on_file if request.path.endswith(SUFFIX) else self.apply)(request)
        self._lock = threading.Lock()

    def keys(self) -> dict[str, str]:
        keys = {"url": "s3://bucket/lake", "endpoint": self.url, "access.key.id": "id", "secret.access.key": "hunter2"}
        return {f"lake.{key}": value for key, value in (keys | {"session.token": SESSION_TOKEN}).items()}

    def apply(self, request: Request) -> Response:
        name = urllib.parse.unquote(request.path)
        with self._lock:
            if request.method == "GET":
                return Response(200, self.objects[name], OBJECT_HEADERS) if name in self.objects else Response(404)
            if name in self.objects and request.headers.get("if-none-match") == "*":
                return Response(412)
            self.objects[name] = request.body
            return Response(200, headers=OBJECT_HEADERS)

    def files(self) -> Files:
        return {name: content for name, content in self.objects.copy().items() if name.endswith(SUFFIX)}

    @contextlib.contextmanager
    def holding(self, method: str) -> Iterator[Callable[[], Request]]:
        """Leaves such requests without an effect and an answer. Yields a function that waits for the first."""
        held: list[Request] = []
        released = threading.Event()

        def hold(request: Request) -> Response | None:
            if request.method != method:
                return self.apply(request)
            held.append(request)
            released.wait(RESULT_SECONDS_MAX)
            return None

        self.on_file = hold
        try:
            yield lambda: until(held.copy, f"a {method} has arrived", seconds=RESULT_SECONDS_MAX)[0]
        finally:
            self.on_file = self.apply
            released.set()


def files_in(directory: pathlib.Path) -> Files:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob(f"*{SUFFIX}")}


def lines_of(files: Files) -> list[dict]:
    """In the order of partitions and offsets, with any repeats."""
    lines = [json.loads(line) for content in files.values() for line in gzip.decompress(content).splitlines()]
    return sorted(lines, key=lambda line: (line["partition"], line["offset"]))


def values_of(files: Files) -> list[object]:
    return [line["value"] for line in lines_of(files)]


def start(cluster: Cluster, keys: dict[str, str], settings: dict[str, object] | None = None, nodes: int = 1) -> FileSinks:
    cluster.form(combined=nodes, settings=ONE_NODE | define_connections(cluster, keys) | (settings or {}))
    return FileSinks(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0])


def with_directory(cluster: Cluster, settings: dict[str, object] | None = None) -> tuple[FileSinks, pathlib.Path]:
    lake = cluster.directory / "lake"
    return start(cluster, {"lake.url": lake.as_uri()}, settings), lake


@contextlib.contextmanager
def with_bucket(cluster: Cluster, settings: dict[str, object] | None = None) -> Iterator[tuple[FileSinks, MockBucket]]:
    with MockBucket() as bucket:
        yield start(cluster, bucket.keys(), settings), bucket
