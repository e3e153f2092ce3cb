"""The three sinks of `--sinks`, and the systems behind them. Those fail on a schedule of their own, so also during the nodes' faults.

    orders ---> PostgreSQL, files in SeaweedFS         orders-by-user ---> the receiver
"""

import collections
import contextlib
import pathlib
import random
import threading
import time
from collections.abc import Callable

import duckdb

from tests.chaos import pipeline
from tests.chaos.history import Actor, History
from tests.chaos.machines import SCRATCH, address, call
from tests.chaos.processors import api, busy
from tests.chaos.sink_checkers import Delivered
from tests.cluster.steps.postgres import postgres
from tests.cluster.steps.seaweedfs import seaweedfs
from tests.harness.receiver import Receiver, Request, Response

HOST = address(254)
CONNECTIONS_FILE = SCRATCH / "connections.properties"
SETTINGS = {"millstream.connections.file": CONNECTIONS_FILE}
BUCKET = "lake"
SINKS = {
    "notify": {"from": pipeline.BY_USER, "http": {"connection": "receiver", "timeout": "5s"}},
    "report": {"from": pipeline.ORDERS, "postgres": {"connection": "database", "table": "orders"}},
    "lake": {"from": pipeline.ORDERS, "files": {"connection": "lake", "every": "3s"}},
}
TABLE = 'CREATE TABLE orders (number serial, id text, "user" text, at bigint)'
FAILING_SHARE = 0.02
CALM_SECONDS = (2, 12)
FAULT_SECONDS = (1, 15)


class Sinks(Actor):
    def __init__(self, history: History, output: pathlib.Path, seed: int) -> None:
        super().__init__("sinks", history)
        self.faults: collections.Counter[str] = collections.Counter()
        self._output = output
        self._dice = random.Random(seed)
        self._is_healed = threading.Event()
        self._servers = contextlib.ExitStack()

    def start_servers(self) -> None:
        enter = self._servers.enter_context
        self._receiver = enter(Receiver(host=HOST))
        self._receiver.answer = _answer
        self._database = enter(postgres(host=HOST))
        self._database.run(TABLE)
        self._store = enter(seaweedfs(self._output / "seaweedfs", HOST))
        self._store.create_bucket(BUCKET)

        keys = {"receiver.url": self._receiver.url, "database.url": self._database.url} | self._store.keys("lake", f"s3://{BUCKET}")
        CONNECTIONS_FILE.write_text("".join(f"{key}={value}\n" for key, value in keys.items()))

    def deploy(self, node_id: int) -> None:
        """Repeating it changes nothing."""
        for name, fields in SINKS.items():
            api(node_id, "PUT", f"sinks/{name}", fields | {"start": "earliest"})

    def step(self) -> None:
        time.sleep(self._dice.uniform(*CALM_SECONDS))
        systems: list[tuple[str, int, Callable[[], None], Callable[[], None]]] = [
            ("the receiver", self._receiver.port, self._receiver.stop, self._receiver.start),
            ("PostgreSQL", self._database.port, self._database.kill, self._database.start),
            ("SeaweedFS", self._store.port, self._store.kill, self._store.start),
        ]
        name, port, kill, start = self._dice.choice(systems)
        # Without answers, a request takes effect and its sender does not hear of it.
        rules = {"gets no packets": (f"tcp dport {port}", ""), "loses its answers": ("", f"tcp sport {port} tcp flags psh")}
        kind = self._dice.choice(["is killed", *rules])
        seconds = round(self._dice.uniform(*FAULT_SECONDS), 1)

        self.history.say(f"  ({name} {kind} for {seconds} s)")
        self.faults[name] += 1
        if kind in rules:
            _drop(*rules[kind])
            time.sleep(seconds)
            _drop("", "")
        else:
            kill()
            time.sleep(seconds)
            start()

    def finish(self) -> None:
        self._is_healed.set()
        # A server gets a signal when the thread that has started it ends.
        threading.Event().wait()

    def unfinished(self, node_id: int) -> list[str]:
        """Ends the faults, and describes the sinks that still have work."""
        self.stopping = True
        if not self._is_healed.is_set():
            return ["a fault goes on"]

        return busy(node_id, "sinks", SINKS)

    def delivered(self, node_id: int) -> Delivered:
        folder = self._output / "files"
        for name, content in self._store.objects(f"{BUCKET}/lake").items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(content)
        query = "SELECT partition, \"offset\", value.id FROM read_json(?, hive_partitioning = true)"

        return Delivered(
            requests=[(request.key, request.body.decode()) for request in self._receiver.delivered()],
            request_count=len(self._receiver.requests),
            rows=[row["id"] for row in self._database.rows("SELECT id FROM orders ORDER BY number")],
            lines=duckdb.execute(query, [f"{folder}/**/*.jsonl.gz"]).fetchall(),
            counts={name: api(node_id, "GET", f"sinks/{name}/status")["delivered"] for name in SINKS},
        )


def _answer(_request: Request) -> Response | None:
    if random.random() < FAILING_SHARE:
        return random.choice([None, Response(500), Response(503)])
    return Response()


def _drop(incoming: str, outgoing: str) -> None:
    """Each is an nftables expression, or empty."""
    chains = (
        f"chain {hook} {{ type filter hook {hook} priority 0; {rule} drop; }};"
        for hook, rule in (("input", incoming), ("output", outgoing))
        if rule
    )
    call("nft", "-f", "-", stdin=f"flush ruleset\ntable ip sinks {{ {' '.join(chains)} }}\n")
