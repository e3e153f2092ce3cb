"""For `--backups`: the archive in SeaweedFS, which fails on a schedule of its own, and a client that adds to what a point must have."""

import contextlib
import http.client
import http.server
import itertools
import json
import pathlib
import random
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from tests.chaos.backup_checkers import ARCHIVE_BUCKET
from tests.chaos.connection import FAILURES, PARTITIONS
from tests.chaos.group_checkers import SHARE_GROUP
from tests.chaos.groups import Groups
from tests.chaos.history import Actor, History
from tests.chaos.machines import BINARY, BOOTSTRAP, NODE_IDS, address
from tests.chaos.processors import api
from tests.cluster.steps.seaweedfs import SeaweedFs

HOST = address(254)
URL = f"s3://{ARCHIVE_BUCKET}/chaos"
COPIES_BUCKET = "copies"
INTERVAL_MS = 3000
# Of the older points, a sweep keeps one for each of its intervals. That would leave a short run too few to restore.
SWEEPS, SWEPT_RUN_SECONDS_MIN = 15, 600
CALM_SECONDS = (15, 45)
FAULT_SECONDS = (1, 15)
COMMAND_SECONDS = 600
PAUSE_SECONDS, RESPONSE_SECONDS = 1, 10


def command(*words: object, bootstrap: str = BOOTSTRAP) -> tuple[int, str]:
    """Returns the exit code and the output."""
    line = [BINARY, "--bootstrap", bootstrap, *map(str, words)]
    ended = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_SECONDS)
    return ended.returncode, ended.stdout + (ended.stderr if ended.returncode else "")


def answer(*words: object, bootstrap: str = BOOTSTRAP) -> Any:
    """A failure raises ConnectionError, so that the caller tries again."""
    code, output = command(*words, "-o", "json", bootstrap=bootstrap)
    if code:
        raise ConnectionError(output)
    return json.loads(output)


class Archive(Actor):
    def __init__(self, history: History, output: pathlib.Path, seed: int, seconds: int) -> None:
        super().__init__("archive", history)
        self.faults = 0
        self._dice = random.Random(seed)
        self._is_healed = threading.Event()

        (output / "archive").mkdir()
        self.store = SeaweedFs(output / "archive", HOST)
        keys = self.store.keys("millstream.archive", URL)
        self.settings = keys | {"millstream.backup.interval.ms": INTERVAL_MS}
        if seconds >= SWEPT_RUN_SECONDS_MIN:
            self.settings["millstream.backup.sweep.interval.ms"] = 1000 * seconds // SWEEPS

        config_file = output / "archive.properties"
        config_file.write_text("".join(f"{key}={value}\n" for key, value in keys.items()))
        # The options of a command that needs no cluster.
        self.directly = ("--from", URL, "--config", config_file)

    def start_server(self) -> None:
        self.store.start()
        for bucket in (ARCHIVE_BUCKET, COPIES_BUCKET):
            self.store.create_bucket(bucket)

    def step(self) -> None:
        calm_until = time.monotonic() + self._dice.uniform(*CALM_SECONDS)
        while time.monotonic() < calm_until:
            if self.stopping:
                return
            time.sleep(PAUSE_SECONDS)

        kinds = [("killed", self.store.kill, self.store.start), ("frozen", self.store.freeze, self.store.thaw)]
        kind, begin, end = kinds[self.faults % len(kinds)]
        seconds = round(self._dice.uniform(*FAULT_SECONDS), 1)
        self.history.say(f"  (SeaweedFS is {kind} for {seconds} s)")
        self.faults += 1
        begin()
        time.sleep(seconds)
        end()

    def finish(self) -> None:
        self._is_healed.set()
        # A server gets a signal when the thread that has started it ends.
        threading.Event().wait()

    def unhealed(self) -> bool:
        """Ends the faults."""
        self.stopping = True
        return not self._is_healed.is_set()

    def complete_points(self) -> list[dict[str, Any]]:
        """The oldest first."""
        points = answer("backup", "list", *self.directly)["points"]
        return sorted((point for point in points if point["state"] == "complete"), key=lambda point: point["time_ms"])

    @contextlib.contextmanager
    def recorded(self, requests: list[tuple[str, str]]) -> Iterator[str]:
        """Yields an endpoint that passes requests on to SeaweedFS, and adds their methods and paths to `requests`."""
        port = self.store.port

        class Handler(http.server.BaseHTTPRequestHandler):
            def forward(self) -> None:
                requests.append((self.command, self.path))
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(HOST, port)) as store:
                    store.request(self.command, self.path, body or None, dict(self.headers))
                    response = store.getresponse()
                    self.send_response_only(response.status)
                    for name, value in response.getheaders():
                        if name.lower() not in ("transfer-encoding", "connection"):
                            self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(response.read())

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 128

        with Server((HOST, 0), Handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield f"http://{HOST}:{server.server_port}"
            finally:
                server.shutdown()


class Operator(Actor):
    """Creates users, and notes the start offsets of the queue."""

    def __init__(self, history: History, groups: Groups) -> None:
        super().__init__("operator", history)
        self._groups = groups
        self._numbers = itertools.count()

    def step(self) -> None:
        time.sleep(PAUSE_SECONDS)
        with contextlib.suppress(*FAILURES):
            for partition, offset in self._groups.start_offsets(range(PARTITIONS)).items():
                self.history.add("queue", group=SHARE_GROUP, partition=partition, offset=offset)

        name = f"user-{next(self._numbers)}"
        with contextlib.suppress(OSError, http.client.HTTPException):
            api(random.choice(NODE_IDS), "PUT", f"users/{name}", {"password": f"password of {name}"}, RESPONSE_SECONDS)
            self.history.add("user", name=name)
