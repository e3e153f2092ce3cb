"""Restores a backup point onto new machines, reads what came back, and lets the pipeline, the copier and the groups go on.

The machines of copy N have the numbers 10 N + 1 and up, and the node ids of the original. They can reach the original.
"""

import pathlib
import time
from collections.abc import Callable
from typing import Any

from tests.chaos import backups, checkers, groups, pipeline, probes, processors, registrations, writers
from tests.chaos.backup_checkers import NEW_WRITER, Restored
from tests.chaos.connection import GROUP, PARTITIONS, TOPIC, Connection
from tests.chaos.consumers import CommittedReader
from tests.chaos.group_checkers import CONSUMER_GROUP, SHARE_GROUP
from tests.chaos.history import Actor, History
from tests.chaos.machines import BROKER_PORT, CONTROLLER_PORT, NODE_IDS, Machine, address
from tests.chaos.transactions import RawProducer
from tests.harness import server as harness

BESIDE, THREE_NODES, SINGLE_NODE = "beside the original", "on three nodes", "on a single node"
ONE_REPLICA = dict.fromkeys(
    ("min.insync.replicas", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
     "share.coordinator.state.topic.replication.factor"), 1,
)  # fmt: skip

Wait = Callable[[str, Callable[[], object]], None]


class Copy:
    def __init__(self, number: int, point: dict[str, Any], shape: str, output: pathlib.Path, disk_bytes: int, settings: dict[str, object]) -> None:
        folder = output / f"copy-{number}"
        folder.mkdir()
        base = 10 * number
        node_ids = NODE_IDS[:1] if shape == SINGLE_NODE else NODE_IDS
        settings = settings | (ONE_REPLICA if shape == SINGLE_NODE else {})
        settings["millstream.archive.url"] = f"s3://{backups.COPIES_BUCKET}/{number}"
        settings["controller.quorum.voters"] = ",".join(f"{node_id}@{address(base + node_id)}:{CONTROLLER_PORT}" for node_id in node_ids)
        self.machines = [Machine(base + node_id, folder, disk_bytes, settings | {"node.id": node_id}) for node_id in node_ids]
        self.bootstrap = ",".join(f"{address(machine.id)}:{BROKER_PORT}" for machine in self.machines)

        self.evidence = checkers.Evidence([])
        self.restored = Restored(point["id"], point["time_ms"], shape, self.evidence)
        self._history = History(folder / "history.jsonl")
        self._view = probes.View(self._history, base)
        self._inspector = probes.Inspector(self._history, self._view)
        self._groups = groups.Groups(self._history, self._view, folder, self.bootstrap)
        self._actors: list[Actor] = []

    def examine(self, wait: Wait) -> None:
        """The machines have booted. They keep running."""

        def checked_wait(what: str, obstacles: Callable[[], object]) -> None:
            def checked() -> object:
                if self._history.has_errors or any(machine.has_exited() for machine in self.machines):
                    errors = [event["text"] for event in self._history if event["kind"] == "error"]
                    raise harness.ServerError(f"a node or a client of the copy of {self.restored.point} failed: {errors}")
                return obstacles()

            wait(f"in the copy of {self.restored.point} {self.restored.shape}, {what}", checked)

        self._wait = checked_wait
        self._restore()
        self._read_point()
        self._go_on()
        self.restored.own_events = list(self._history)

    def discard(self) -> None:
        for actor in self._actors:
            actor.stopping = True
        if self._groups.is_alive():
            self._groups.kill()
        for machine in self.machines:
            machine.kill()
            machine.disk.destroy()
            self.evidence.exits[machine.id] = machine.exits
            self.evidence.output[machine.id] = machine.log_file.read_text(errors="replace").splitlines() if machine.log_file.exists() else []

    def _start(self, *actors: Actor) -> None:
        self._actors += actors
        for actor in actors:
            actor.start()

    def _stop(self, *actors: Actor) -> None:
        for actor in actors:
            actor.stopping = True
        self._wait("the clients finish", lambda: [actor.name for actor in actors if actor.is_alive()])

    def _restore(self) -> None:
        options = ["--single-node"] if self.restored.shape == SINGLE_NODE else []
        for machine in self.machines:
            machine.restore("--from", backups.URL, "--at", self.restored.point, *options)
        for machine in self.machines:
            machine.start()
        self._start(*(probes.Watcher(machine.id, self._history, self._view) for machine in self.machines), self._inspector)

    def _read_point(self) -> None:
        self.evidence.logs = {partition: [] for partition in range(PARTITIONS)}
        self._wait("the topic is read", lambda: probes.read_logs(self._view, self.evidence.logs, TOPIC))
        self._wait("the positions are read", self._read_positions)
        self._wait("the schemas and users are listed", self._read_lists)

    def _read_positions(self) -> None:
        counters = [probes.name_at_coordinator("probe", partition) for partition in range(probes.COORDINATORS)]
        found = {SHARE_GROUP: self._groups.start_offsets(range(PARTITIONS))}
        for group in (GROUP, CONSUMER_GROUP, *counters):
            with self._view.connect((probes.OFFSETS_TOPIC, probes.coordinator_partition(group)))[1] as node:
                found[group] = node.committed(group, range(PARTITIONS))
        self.restored.positions = {(group, partition): offset for group, offsets in found.items() for partition, offset in offsets.items()}

    def _read_lists(self) -> None:
        self.evidence.versions = {machine.id: registrations.versions(machine.id) for machine in self.machines}
        self.restored.users = [user["name"] for user in processors.api(self.machines[0].id, "GET", "users")["users"]]

    def _go_on(self) -> None:
        # Beside the original, the open transactions of the point end by their timeouts.
        if self.restored.shape != BESIDE:
            self._wait("the writers of the original are fenced", self._fence_writers)

        writer = writers.Writer(NEW_WRITER, 0, RawProducer, self._history, self._view)
        copier = writers.Copier(self._history, self._view)
        copier.name = f"{NEW_WRITER}-copier"
        self.evidence.committed = logs = {key: [] for key in pipeline.KEYS}
        reader = CommittedReader("reader", self._history, lambda topic, index, record: logs[topic, index].append(record), self.bootstrap)
        self._start(writer, copier, reader, self._groups)
        self._wait("a new transaction commits", lambda: writer.committed_from < 0)
        self._stop(writer)

        self._wait("the groups finish every record", lambda: self._groups.unfinished(self.evidence.logs))
        self._groups.kill()
        letters: list[tuple[int, str]] = []
        self._wait("the dead letters are read", lambda: probes.read_logs(self._view, {0: letters}, groups.DEAD_LETTERS))
        self.evidence.dead_letters = [value for _, value in letters]

        self._wait_until_closed()
        self._wait("the copier and the processors catch up", lambda: probes.unread(self._view, reader) or reader.missing_results())
        self._stop(copier)
        self._wait("the processors have no lag", lambda: processors.busy_tasks(self.machines[0].id))
        self._wait_until_closed()
        self._wait("the committed records are read", lambda: probes.unread(self._view, reader))
        self._stop(reader)
        self._wait("the copy takes a point of its own", lambda: not backups.answer("backup", "now", bootstrap=self.bootstrap))

    def _fence_writers(self) -> None:
        for machine in self.machines:
            with Connection(machine.id) as node:
                transactions = node.transactions()
            for transaction in transactions:
                if transaction["TransactionState"] == "Ongoing" and transaction["TransactionalId"].startswith(pipeline.WRITERS):
                    RawProducer(self._view, transaction["TransactionalId"], writers.ABANDONED_TIMEOUT_MS)

    def _wait_until_closed(self) -> None:
        since = time.monotonic()
        self._wait("no transaction is open", lambda: self._inspector.open_transactions(since))
