"""One run: forms the cluster, injects faults under load, and collects the evidence for the checkers."""

import contextlib
import hashlib
import itertools
import random
import struct
import time

from tests.chaos import checkers, faults, groups, pipeline, probes, processors, protection, registrations, sinks, writers
from tests.chaos.connection import FAILURES, GROUP, PARTITIONS, READ_COMMITTED, TOPIC, Connection, accepted
from tests.chaos.consumers import CLIENT_SETTINGS, CommittedReader, Member
from tests.chaos.history import History
from tests.chaos.machines import CONTROLLER_PORT, NODE_IDS, Machine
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
        disk_bytes = DISK_BYTES + DISK_BYTES_PER_SECOND * options.seconds
        self.view = view = probes.View(history)
        self.groups = groups.Groups(history, view, output) if options.all_groups else None
        self.replicated = list(REPLICATED)
        self.sinks = sinks.Sinks(history, output, options.seed) if options.sinks else None
        shared = SETTINGS | (groups.SETTINGS if self.groups else {}) | (sinks.SETTINGS if self.sinks else {})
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

    @property
    def survivors(self):
        return [machine for machine in self.machines if not machine.is_dead]

    @property
    def clients(self):
        writing = *self.producers, *self.writers, self.copier, *self.registrars
        return *self.probes, self.inspector, *writing, *self.members, self.reader

    def run(self):
        """Raises ServerError if the run cannot continue. The evidence then holds what was seen so far."""
        try:
            self._form()
            self._start_clients()
            self._inject_faults()
            self._drain()
        finally:
            for actor in filter(None, (*self.watchers, *self.clients, self.stranger, self.groups, self.sinks)):
                actor.stopping = True
            for machine in self.machines:
                machine.kill()
                self.evidence.exits[machine.id] = machine.exits
                with contextlib.suppress(FileNotFoundError):
                    self.evidence.output[machine.id] = machine.log_file.read_text(errors="replace").splitlines()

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
        if self.groups:
            self.groups.start()
            self.replicated += groups.REPLICATED
        everyone = *self.writers, self.copier
        self._wait("every ending is tried", lambda: {it.name: set(it.untried) for it in everyone if it.untried})
        self._settle()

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
        self._wait("all replicas are in sync", self._lagging)
        self.inspector.calm_since = in_sync_at = time.monotonic()
        healed_at = self.view.healed_at
        self._wait("the producers continue", lambda: [it.name for it in sent if it.acknowledged <= sent[it]])
        self._wait("each node registers a schema", lambda: [it.name for it in registered if it.acknowledged <= registered[it]])
        self._wait("the group commits", lambda: sum(member.commits for member in self.members) == commits)
        self._wait("the other groups continue", lambda: [it for it in progress if self.groups.progress[it] == progress[it]])
        self._wait("new transactions commit", lambda: [it.name for it in self.writers if it.committed_from < healed_at])
        self._wait("results continue", lambda: [it for it in counts if self.reader.counts[it] == counts[it]])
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

    def _drain(self):
        self._settle()
        self._stop([*self.producers, *self.writers, *self.probes, *self.registrars])
        self._wait("the schemas are listed", self._list_versions)
        logs = {partition: [] for partition in range(PARTITIONS)}
        self._wait("the topic is read", lambda: self._read(logs))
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
        if self.sinks:
            node_id = self.survivors[0].id
            self._wait("the sinks have no lag", lambda: self.sinks.unfinished(node_id))
            self.evidence.delivered = self.sinks.delivered(node_id)
        self._wait("the replicas are identical", self._compare_replicas)

    def _drain_groups(self, logs):
        self._wait("the other groups finish every record", lambda: self.groups.unfinished(logs))
        self.groups.kill()
        letters = []
        self._wait("the dead letters are read", lambda: self._read({0: letters}, groups.DEAD_LETTERS))
        self.evidence.dead_letters = [value for _, value in letters]

    def _list_versions(self):
        self.evidence.versions = {machine.id: registrations.versions(machine.id) for machine in self.survivors}

    def _drain_transactions(self):
        self._wait_until_closed()
        self._wait("the copier and the processors catch up", lambda: self._unread(self.reader) or self._missing_results())
        self._stop([self.copier])
        self._wait("the processors have no lag", lambda: processors.busy_tasks(self.survivors[0].id))
        self._wait_until_closed()

    def _wait_until_closed(self):
        since = time.monotonic()

        def still_open():
            self.evidence.still_open = self.inspector.open_transactions(since)
            return self.evidence.still_open

        self._wait("no transaction is open", still_open)

    def _missing_results(self):
        counts = self.reader.counts
        pairs = pipeline.DERIVED.items()
        return [f"{it} has {counts[it]} of {counts[source]} records" for it, source in pairs if counts[it] < counts[source]]

    def _unread(self, reader):
        found = []
        for key in pipeline.KEYS:
            epoch, connection = self.view.connect(key)
            with connection:
                if reader.ends.get(key, 0) < (end := connection.latest(*key, epoch, READ_COMMITTED)):
                    found.append(f"{reader.name} has not reached offset {end} of {key}")
        return found

    def _read_committed(self):
        logs = {key: [] for key in pipeline.KEYS}
        final = CommittedReader("final-reader", self.history, lambda topic, index, it: logs[topic, index].append(it))
        final.start()
        self._wait("the committed records are read", lambda: self._unread(final) or self._unread(self.reader))
        self._stop([final, self.reader, self.inspector])
        self.evidence.committed = logs

    def _stop(self, actors):
        for actor in actors:
            actor.stopping = True
        self._wait("the clients finish", lambda: [actor.name for actor in actors if actor.is_alive()])

    def _read(self, logs, topic=TOPIC):
        for partition, log in logs.items():
            epoch, connection = self.view.connect((topic, partition))
            with connection:
                # Fails until a new leader's high watermark is current.
                connection.latest(topic, partition, epoch)
                while records := connection.fetch(partition, epoch, log[-1][0] + 1 if log else 0, topic):
                    log += records

    def _uncommitted(self, logs):
        # A probe's last, abandoned record may have been committed since the topic was read.
        self._read(logs)
        with self._coordinator() as node:
            committed = node.committed(GROUP, logs)
        return [f"{TOPIC}-{it}: {committed[it]} of {len(logs[it])}" for it in logs if committed[it] != len(logs[it])]

    def _compare_replicas(self):
        self.evidence.replicas = {
            name: kept_digests({machine.id: machine.log_directory / name for machine in self.survivors})
            for name in (checkers.METADATA_LOG, *(f"{topic}-{partition}" for topic, partition in self.replicated))
        }
        return list(checkers.replicas_are_identical(self.evidence))


def kept_digests(directories):
    """Leaves out what all replicas have deleted. The share coordinator trims its log, and a replica that was behind lacks those bytes."""
    start = min(map(log_start_offset, directories.values()))
    return {
        node_id: {offset: digest for offset, digest in batch_digests(directory).items() if offset >= start}
        for node_id, directory in directories.items()
    }


def log_start_offset(directory):
    checkpoint = directory.with_name("log-start-offset-checkpoint")
    entries = map(str.split, checkpoint.read_text().splitlines()[2:] if checkpoint.exists() else [])
    return next((int(offset) for topic, partition, offset in entries if f"{topic}-{partition}" == directory.name), 0)


def batch_digests(directory):
    """Base offset → digest. Covers every byte of the segments, but not where each replica rolled them."""
    digests = {}
    for path in sorted(directory.glob("*.log")):
        data = memoryview(path.read_bytes())
        while data:
            offset, length = struct.unpack(">qI", bytes(data[:12]).ljust(12))
            digests[offset] = digests.get(offset, "") + hashlib.blake2b(data[: 12 + length], digest_size=8).hexdigest()
            data = data[12 + length :]
    return digests
