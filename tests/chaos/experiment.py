"""One run: forms the cluster, injects faults under load, and collects the evidence for the checkers."""

import contextlib
import itertools
import json
import random
import time

from tests.chaos import (
    backup_checkers, backups, checkers, copies, faults, groups, pipeline, pipeline_checkers, pipeline_files, probes, processors, protection,
    registrations, replicas, sinks, writers,
)  # fmt: skip
from tests.chaos.connection import FAILURES, GROUP, PARTITIONS, TOPIC, Connection, accepted
from tests.chaos.consumers import CLIENT_SETTINGS, CommittedReader, Member
from tests.chaos.history import History
from tests.chaos.machines import CONTROLLER_PORT, NODE_IDS, Machine, address
from tests.chaos.pipeline_reader import PipelineReader
from tests.chaos.probes import COORDINATORS, OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from tests.chaos.producers import Producer
from tests.harness import server as harness

# Detects only a cluster that is stuck, so that a busy machine cannot fail a run.
LIVENESS_SECONDS = 120
POLL_SECONDS = 0.1
DISK_BYTES, DISK_BYTES_PER_SECOND = 256 << 20, 128 << 10
# The share of faults after which the next one does not wait for the replicas to catch up.
HURRIED_SHARE = 0.25
TOPIC_ALREADY_EXISTS = 36
GROUP_KEY, TRANSACTION_KEY = 0, 1
# Timeouts keep their defaults. Segments roll, snapshots are taken and leaders move back often enough to meet faults.
SETTINGS = {
    "min.insync.replicas": 2,
    "offsets.topic.replication.factor": len(NODE_IDS),
    "offsets.topic.num.partitions": COORDINATORS,
    "transaction.state.log.replication.factor": len(NODE_IDS),
    "transaction.state.log.num.partitions": COORDINATORS,
    "group.initial.rebalance.delay.ms": 0,
    "auto.create.topics.enable": "false",
    "leader.imbalance.check.interval.seconds": 5,
    "metadata.log.max.record.bytes.between.snapshots": 16384,
}
# For each of 15 partitions. A segment keeps three files open.
SEGMENT_MS_MIN, SEGMENTS_MAX = 2000, 80
# The partitions whose replicas must catch up after a fault, and be identical at the end.
REPLICATED = [
    *((TOPIC, partition) for partition in range(PARTITIONS)),
    *itertools.product((OFFSETS_TOPIC, TRANSACTIONS_TOPIC), range(COORDINATORS)),
    *pipeline.KEYS,
    (registrations.TOPIC, 0),
]


class Experiment:
    def __init__(self, options, output):
        self.options = options
        self.history = history = History(output / "history.jsonl")
        self.evidence = checkers.Evidence(history, available_within=options.available_within)
        self.output = output
        self.disk_bytes = disk_bytes = DISK_BYTES + DISK_BYTES_PER_SECOND * options.seconds
        self.view = view = probes.View(history)
        self.groups = groups.Groups(history, view, output) if options.all_groups else None
        self.replicated = list(REPLICATED)
        self.sinks = sinks.Sinks(history, output, options.seed) if options.sinks else None
        shared = SETTINGS | (groups.SETTINGS if self.groups else {}) | (sinks.SETTINGS if self.sinks else {})
        self.archive = backups.Archive(history, output, options.seed, options.seconds) if options.backups else None
        self.operators = [backups.Operator(history, self.groups)] if self.archive else []
        shared |= self.archive.settings if self.archive else {}
        self.copy_settings = shared | options.settings
        settings, self.stranger = dict.fromkeys(NODE_IDS, shared), None
        if options.secure:
            protection.issue_certificates()
            CLIENT_SETTINGS.update(protection.LIBRDKAFKA)
            settings = {node_id: shared | protection.node_settings(node_id) for node_id in NODE_IDS}
            self.stranger = probes.Stranger(history)
        self.machines = [Machine(it, output, disk_bytes, settings[it] | options.settings) for it in NODE_IDS]
        self.watchers = [probes.Watcher(node_id, history, view) for node_id in NODE_IDS]
        self.probes = [probes.PartitionProbe(partition, history, view) for partition in range(PARTITIONS)]
        self.probes += [probes.CoordinatorProbe(partition, history, view) for partition in range(COORDINATORS)]
        self.probes += [probes.StableProbe(*key, history, view) for key in pipeline.KEYS if key[0] in pipeline.SOURCES]
        self.inspector = probes.Inspector(history, view)
        self.producers = [Producer(partition, history, view) for partition in range(PARTITIONS)]
        self.writers, self.copier = writers.of_sources(history, view), writers.Copier(history, view)
        self.registrars = [registrations.Registrar(node_id, history) for node_id in NODE_IDS]
        self.members, self.reader = [], None
        self.pipeline_reader = None

    @property
    def survivors(self):
        return [machine for machine in self.machines if not machine.is_dead]

    @property
    def clients(self):
        writing = *self.producers, *self.writers, self.copier, *self.registrars, *self.operators
        return *self.probes, self.inspector, *writing, *self.members, self.reader

    def run(self):
        """Raises ServerError if the run cannot continue. The evidence then holds what was seen so far."""
        try:
            self._form()
            self._start_clients()
            self._inject_faults()
            if self.archive:
                self._restore_beside()
            self._drain()
            if self.archive:
                self._restore_after_disaster()
        finally:
            for actor in filter(None, (*self.watchers, *self.clients, self.pipeline_reader, self.stranger, self.groups, self.sinks, self.archive)):
                actor.stopping = True
            for machine in self.machines:
                machine.kill()
                self.evidence.exits[machine.id] = machine.exits
                with contextlib.suppress(FileNotFoundError):
                    self.evidence.output[machine.id] = machine.log_file.read_text(errors="replace").splitlines()
            if self.evidence.backups:
                events = backup_checkers.condensed(self.history)
                for copy in self.evidence.backups.copies:
                    copy.evidence.events = backup_checkers.events_of(copy, events)

    def _wait(self, what, obstacles):
        """Polls until `obstacles` returns none. A failed request is an obstacle."""
        deadline = time.monotonic() + LIVENESS_SECONDS
        while True:
            if self.history.has_errors or any(machine.has_exited() for machine in self.machines):
                raise harness.ServerError(f"a node or a client failed before {what}")
            try:
                found = obstacles()
            except FAILURES as error:
                found = str(error)
            if not found:
                return
            if time.monotonic() > deadline:
                raise harness.ServerError(f"waited {LIVENESS_SECONDS} s until {what}: {found}")
            time.sleep(POLL_SECONDS)

    def _form(self):
        if self.sinks:
            self.sinks.start_servers()
        if self.archive:
            self.archive.start_server()
        for machine in self.machines:
            machine.boot()
            machine.start()
        if self.stranger:
            self._wait("the clients have ACLs", self._create_acls)
            self.stranger.start()
            self._wait("the stranger is denied", lambda: not self.stranger.denials)
        for watcher in self.watchers:
            watcher.start()
        self._wait("the topics are created", self._create_topics)
        if self.groups:
            self._wait("the share group is configured", groups.configure)
        self._wait("the group has offsets", self._commit_start)
        self._wait("the processors are deployed", lambda: processors.deploy(NODE_IDS[0]))
        if self.options.pipelines:
            self._wait("the pipelines are applied", self._deploy_pipelines)
        if self.sinks:
            self._wait("the sinks are applied", lambda: self.sinks.deploy(NODE_IDS[0]))
            self.sinks.start()
        self._wait("the schema registry has its topic", lambda: registrations.create_topic(NODE_IDS[0]))

    def _create_acls(self):
        for node_id in NODE_IDS:
            with Connection(node_id, party="node") as node:
                for result in node.call("create_acls", 1, Creations=protection.CLIENT_ACLS)["Results"]:
                    accepted("create ACLs", result)

    def _create_topics(self):
        segment_ms = max(SEGMENT_MS_MIN, self.options.seconds * 1000 // SEGMENTS_MAX)
        shared = {"ReplicationFactor": len(NODE_IDS), "Configs": [{"Name": "segment.ms", "Value": str(segment_ms)}]}
        # The processors create their own outputs.
        sizes = {TOPIC: PARTITIONS, **dict.fromkeys((*pipeline.SOURCES, pipeline.COPIES), pipeline.PARTITIONS)}
        if self.groups:
            sizes[groups.DEAD_LETTERS] = 1
        topics = [{"Name": name, "NumPartitions": size, **shared} for name, size in sizes.items()]
        with Connection(NODE_IDS[0]) as node:
            if len(brokers := node.call("metadata", 8)["Brokers"]) < len(NODE_IDS):
                return f"the brokers are {brokers}"
            for result in node.call("create_topics", 4, Topics=topics)["Topics"]:
                if result["ErrorCode"] not in (0, TOPIC_ALREADY_EXISTS):
                    return result
            # These requests create the coordinators' topics.
            found = [node.call("find_coordinator", 2, Key=GROUP, KeyType=it) for it in (GROUP_KEY, TRANSACTION_KEY)]
            return [it for it in found if it["ErrorCode"]]

    def _deploy_pipelines(self) -> None:
        topics = pipeline_files.deploy(NODE_IDS[0])
        self.pipeline_reader = PipelineReader(self.history, topics.repartitions)
        self.replicated += pipeline.keys_of([*pipeline_files.STEPS, *topics.repartitions, *topics.changelogs])

    def _commit_start(self):
        """With these offsets the members never need a reset, so they can treat one as an error."""
        with self._coordinator() as node:
            for partition in range(PARTITIONS):
                node.commit(GROUP, partition, 0)

    def _coordinator(self):
        return self.view.connect((OFFSETS_TOPIC, probes.coordinator_partition(GROUP)))[1]

    def _start_clients(self):
        self._wait("all replicas are in sync", self._lagging)
        furthest = {}
        self.members = [Member(f"member-{number}", self.history, furthest) for number in range(2)]
        self.reader = CommittedReader("reader", self.history, self._seen)
        for actor in self.clients:
            actor.start()
        if self.pipeline_reader:
            self.pipeline_reader.start()
        if self.groups:
            self.groups.start()
            self.replicated += groups.REPLICATED
        everyone = *self.writers, self.copier
        self._wait("every ending is tried", lambda: {it.name: set(it.untried) for it in everyone if it.untried})
        self._settle()
        if self.archive:
            self._wait("the first point is taken", lambda: not backups.answer("backup", "now"))
            self.archive.start()

    def _seen(self, topic, partition, record):
        self.history.add("seen", topic=topic, partition=partition, **record._asdict())

    def _inject_faults(self):
        """Goes through the kinds in shuffled cycles. The first cycle always completes and has no very long faults."""
        dice, kinds = random.Random(self.options.seed), self.options.faults
        end = time.monotonic() + self.options.seconds
        opening = ["dead-node"] if self.options.dead_node else []
        cycles = (dice.sample(kinds, len(kinds)) for _ in itertools.count())
        for number, kind in enumerate(itertools.chain(opening, itertools.chain.from_iterable(cycles)), 1):
            spare = end - time.monotonic() if number > len(opening) + len(kinds) else 0
            if spare < 0:
                return
            self._inject(number, kind, max(spare, faults.BEYOND_SESSION[1]))

    def _inject(self, number, kind, seconds_max):
        dice = random.Random(f"{self.options.seed}/{number}")
        is_hurried, hits_controller = dice.random() < HURRIED_SHARE, dice.random() < 0.5
        controller = self._controller()
        machines = dice.sample(self.survivors, len(self.survivors))
        machines.sort(key=lambda machine: (machine.id == controller) != hits_controller)
        self.inspector.calm_since = None
        self.history.say(f"fault {number}: {kind} (node {controller} is the controller)")
        for text in faults.ALL[kind](faults.Turn(dice, machines, seconds_max)):
            self.history.say(f"  {text}")
        self.view.healed_at = time.monotonic()
        self.history.say("  healed")
        self._availability()
        in_sync = "" if is_hurried else f", in sync after {self._settle():.2f} s"
        # Read again, because an outage that begins while the replicas catch up counts too.
        seconds, slowest = self._availability()
        self.evidence.recoveries.append((kind, seconds))
        self.history.say(f"  available after {seconds:.2f} s ({slowest}){in_sync}")

    def _controller(self):
        topics, claims = [{"TopicName": "__cluster_metadata", "Partitions": [{}]}], []

        def ask():
            for machine in self.survivors:
                with Connection(machine.id, port=CONTROLLER_PORT) as node:
                    response = accepted("describe quorum", node.call("describe_quorum", 0, Topics=topics))
                if not (quorum := response["Topics"][0]["Partitions"][0])["ErrorCode"]:
                    claims.append((quorum["LeaderEpoch"], quorum["LeaderId"]))
            return None if claims else "no node leads the quorum"

        self._wait("a controller is active", ask)
        return max(claims)[1]

    def _availability(self):
        """Waits until every probe succeeds. Returns the longest wait since healing and the name of its probe."""
        waits = {}

        def failing():
            waits.update({probe: probe.longest_wait() for probe in self.probes})
            return [probe.failure or probe.name for probe, seconds in waits.items() if seconds is None]

        self._wait("produce, fetch and commit succeed", failing)
        return max((seconds, probe.name) for probe, seconds in waits.items())

    def _settle(self):
        """Waits for the replicas and the clients. Returns the seconds from healing until all replicas were in sync."""
        sent = {producer: producer.sent for producer in self.producers}
        registered = {it: it.sent for it in self.registrars if it.node_id in {machine.id for machine in self.survivors}}
        commits = sum(member.commits for member in self.members)
        progress = dict(self.groups.progress) if self.groups else {}
        counts = {topic: self.reader.counts[topic] for topic in pipeline.DERIVED}
        results = {name: self.pipeline_reader.counts[name] for name in pipeline_files.STEPS} if self.pipeline_reader else {}
        self._wait("all replicas are in sync", self._lagging)
        self.inspector.calm_since = in_sync_at = time.monotonic()
        healed_at = self.view.healed_at
        self._wait("the producers continue", lambda: [it.name for it in sent if it.acknowledged <= sent[it]])
        self._wait("each node registers a schema", lambda: [it.name for it in registered if it.acknowledged <= registered[it]])
        self._wait("the group commits", lambda: sum(member.commits for member in self.members) == commits)
        self._wait("the other groups continue", lambda: [it for it in progress if self.groups.progress[it] == progress[it]])
        self._wait("new transactions commit", lambda: [it.name for it in self.writers if it.committed_from < healed_at])
        self._wait("results continue", lambda: [it for it in counts if self.reader.counts[it] == counts[it]])
        # Each committed transaction has an order and a payment. It gives a result in every pipeline, and no window has to close first.
        self._wait("the pipelines continue", lambda: [name for name in results if self.pipeline_reader.counts[name] == results[name]])
        # Without this wait, the next fault would excuse a transaction that hangs.
        self._wait("no transaction is overdue", lambda: self.inspector.open_transactions(in_sync_at, only_overdue=True))
        return in_sync_at - healed_at

    def _lagging(self):
        found, node_ids = [], {machine.id for machine in self.survivors}
        for node_id in node_ids:
            with Connection(node_id) as node:
                in_sync = {key: it["IsrNodes"] for key, it in node.partitions().items()}
            for key in self.replicated:
                if set(in_sync.get(key, ())) != node_ids:
                    found.append(f"node {node_id} lists {in_sync.get(key)} for {key}")
        return found

    def _restore_beside(self):
        """The original keeps its load, and goes on with its backups."""
        self._wait("the archive is healed", self.archive.unhealed)
        self._settle()
        taken = []
        self._wait("a point is taken after the faults", lambda: taken.append(backups.answer("backup", "now")))

        self.evidence.backups = found = backup_checkers.Backups()
        with self.archive.recorded(found.requests) as endpoint:
            self._restore(taken[0], copies.BESIDE, {"millstream.archive.endpoint": endpoint})

    def _restore_after_disaster(self):
        found = self.evidence.backups
        found.verifications.append(backups.command("backup", "verify"))
        self.history.say(f"{found.verifications[-1][1].strip()}; all disks are deleted")
        for watcher in self.watchers:
            watcher.stopping = True
        for machine in self.machines:
            machine.kill()
            machine.disk.destroy()
        found.verifications.append(backups.command("backup", "verify", *self.archive.directly))

        # Points from before the load or after the faults would show little.
        began_ms = next(self.evidence.of_kind("delivery"))["ms"]
        ended_ms = found.copies[0].time_ms
        points = self.archive.complete_points()
        during = [point for point in points if began_ms < point["time_ms"] < ended_ms]
        self.history.say(f"the archive has {len(points)} complete points, after {self.archive.faults} faults of SeaweedFS")

        for number in range(min(backup_checkers.POINTS, len(during))):
            wanted_ms = began_ms + (ended_ms - began_ms) * (number + 1) / backup_checkers.POINTS
            point = min(during, key=lambda point: abs(point["time_ms"] - wanted_ms))
            during.remove(point)
            self._restore(point, copies.SINGLE_NODE if number % 2 else copies.THREE_NODES, {})
        found.is_finished = True

    def _restore(self, point, shape, settings):
        found, began = self.evidence.backups, time.monotonic()
        copy = copies.Copy(len(found.copies) + 1, point, shape, self.output, self.disk_bytes, self.copy_settings | settings)
        try:
            for machine in copy.machines:
                machine.boot()
                machine.link.count([address(node_id) for node_id in NODE_IDS])
            copy.examine(self._wait)
            found.packets += sum(machine.link.counted() for machine in copy.machines)
        finally:
            copy.discard()

        found.copies.append(copy.restored)
        records = sum(map(len, copy.evidence.logs.values()))
        self.history.say(f"restored {point['id']} {shape} in {time.monotonic() - began:.0f} s: {records} records, {len(copy.restored.users)} users")

    def _drain(self):
        self._settle()
        self._stop([*self.producers, *self.writers, *self.probes, *self.registrars, *self.operators])
        self._wait("the schemas are listed", self._list_versions)
        logs = {partition: [] for partition in range(PARTITIONS)}
        self._wait("the topic is read", lambda: probes.read_logs(self.view, logs))
        self.evidence.logs = logs
        self._wait("the group has committed every record", lambda: self._uncommitted(logs))
        self._stop(self.members)
        if self.groups:
            self._drain_groups(logs)
        try:
            self._drain_transactions()
        finally:
            # If the results never became complete, the checkers can say which are missing.
            self._read_committed()
        if self.options.pipelines:
            self._drain_pipelines()
        if self.sinks:
            node_id = self.survivors[0].id
            self._wait("the sinks have no lag", lambda: self.sinks.unfinished(node_id))
            self.evidence.delivered = self.sinks.delivered(node_id)
        self._wait("the replicas are identical", self._compare_replicas)

    def _drain_groups(self, logs):
        self._wait("the other groups finish every record", lambda: self.groups.unfinished(logs))
        self.groups.kill()
        letters = []
        self._wait("the dead letters are read", lambda: probes.read_logs(self.view, {0: letters}, groups.DEAD_LETTERS))
        self.evidence.dead_letters = [value for _, value in letters]

    def _list_versions(self):
        self.evidence.versions = {machine.id: registrations.versions(machine.id) for machine in self.survivors}

    def _drain_transactions(self):
        self._wait_until_closed()
        self._wait("the copier and the processors catch up", lambda: probes.unread(self.view, self.reader) or self.reader.missing_results())
        self._stop([self.copier])
        self._wait("the processors have no lag", lambda: processors.busy_tasks(self.survivors[0].id))
        self._wait_until_closed()

    def _wait_until_closed(self):
        since = time.monotonic()

        def still_open():
            self.evidence.still_open = self.inspector.open_transactions(since)
            return self.evidence.still_open

        self._wait("no transaction is open", still_open)

    def _read_committed(self):
        logs = {key: [] for key in pipeline.KEYS}
        final = CommittedReader("final-reader", self.history, lambda topic, index, it: logs[topic, index].append(it))
        final.start()
        self._wait("the committed records are read", lambda: probes.unread(self.view, final) or probes.unread(self.view, self.reader))
        self._stop([final, self.reader, self.inspector])
        self.evidence.committed = logs

    def _stop(self, actors):
        for actor in actors:
            actor.stopping = True
        self._wait("the clients finish", lambda: [actor.name for actor in actors if actor.is_alive()])

    def _uncommitted(self, logs):
        # A probe's last, abandoned record may have been committed since the topic was read.
        probes.read_logs(self.view, logs)
        with self._coordinator() as node:
            committed = node.committed(GROUP, logs)
        return [f"{TOPIC}-{it}: {committed[it]} of {len(logs[it])}" for it in logs if committed[it] != len(logs[it])]

    def _drain_pipelines(self) -> None:
        self._wait("the pipelines have no lag", lambda: processors.busy(self.survivors[0].id, "pipelines", pipeline_files.STEPS))

        results: pipeline_checkers.Results = {topic: [] for topic in pipeline_files.STEPS}

        def keep(topic: str, _partition: int, record: pipeline.Record) -> None:
            results[topic].append((record.key, json.loads(record.value)))

        reader = CommittedReader("results-reader", self.history, keep, keys=pipeline.keys_of(results))
        reader.start()
        # The last update of an interval can follow the end of the lag.
        self._wait("the pipelines have right results", lambda: probes.unread(self.view, reader) or self._compare_pipelines(results))
        self._stop([reader, self.pipeline_reader])
        self.evidence.pipeline_forms = self.pipeline_reader.forms

    def _compare_pipelines(self, results: pipeline_checkers.Results) -> list[str]:
        """Takes a copy, because the reader still adds to `results`."""
        self.evidence.pipeline_results = {topic: list(records) for topic, records in results.items()}
        return [checker.__name__ for checker in pipeline_checkers.applicable(self.evidence) if any(checker(self.evidence))]

    def _compare_replicas(self):
        self.evidence.replicas = {
            name: replicas.comparable_digests({machine.id: machine.log_directory / name for machine in self.survivors})
            for name in (checkers.METADATA_LOG, *(f"{topic}-{partition}" for topic, partition in self.replicated))
        }
        return list(checkers.replicas_are_identical(self.evidence))
