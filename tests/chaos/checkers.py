"""The properties that a run must have. Each checker yields one line per violation. See history.py for the events."""

import bisect
import collections
import dataclasses

from tests.chaos import backup_checkers, group_checkers, pipeline_checkers, sink_checkers, transaction_checkers

METADATA_LOG = "__cluster_metadata-0"


@dataclasses.dataclass
class Evidence:
    events: object
    # Partition → [(offset, value)], fetched after the last fault. None if the run ended early.
    logs: dict | None = None
    # Partition directory → node id → base offset → digest of the batch on disk. None if the run ended early.
    replicas: dict | None = None
    # Node id → lines of its output.
    output: dict = dataclasses.field(default_factory=dict)
    # Node id → exit codes of processes that the test did not kill.
    exits: dict = dataclasses.field(default_factory=dict)
    # (fault kind, seconds until available)
    recoveries: list = dataclasses.field(default_factory=list)
    available_within: float | None = None
    # (topic, partition) → [pipeline.Record], read with read_committed after the last fault. None if the run ended early.
    committed: dict | None = None
    # Descriptions of the transactions that were open at that time.
    still_open: list = dataclasses.field(default_factory=list)
    # Node id → [(subject, version, id, schema)], listed after the last fault. Empty if the run ended early.
    versions: dict = dataclasses.field(default_factory=dict)
    # The values in the share group's dead-letter topic. None without `--all-groups`, or if the run ended early.
    dead_letters: list | None = None
    # None without `--pipelines`, or if the run ended early.
    pipeline_results: pipeline_checkers.Results | None = None
    # None without `--pipelines`, or if the run ended early.
    pipeline_forms: pipeline_checkers.Forms | None = None
    # None without `--sinks`, or if the run ended early.
    delivered: sink_checkers.Delivered | None = None
    # None without `--backups`, or if the run ended early.
    backups: backup_checkers.Backups | None = None

    def of_kind(self, *kinds):
        return (event for event in self.events if event["kind"] in kinds)

    def records(self):
        return ((partition, *record) for partition, log in (self.logs or {}).items() for record in log)


def nothing_is_lost(evidence):
    """A record that a consumer has read counts like an acknowledged one."""
    kept = {(partition, value) for partition, _, value in evidence.records()}
    for event in evidence.of_kind("ack", "read"):
        if (event["partition"], event["value"]) not in kept:
            yield f"not in the final log: {event}"


def nothing_is_duplicated(evidence):
    places = {}
    for partition, offset, value in evidence.records():
        if value in places:
            yield f"{value} is at {places[value]} and at {(partition, offset)}"
        places[value] = (partition, offset)


def nothing_is_reordered(evidence):
    """A request that its sender gave up on may arrive late, so only acknowledged records count."""
    acknowledged = {event["value"] for event in evidence.of_kind("ack")}
    last = {}
    for partition, offset, value in evidence.records():
        if value in acknowledged:
            writer, sequence = value.split(":")
            if int(sequence) < last.get((partition, writer), 0):
                yield f"{value} at {(partition, offset)} follows {writer}:{last[partition, writer]}"
            last[partition, writer] = int(sequence)


def offsets_are_consecutive(evidence):
    for partition, log in evidence.logs.items():
        for expected, (offset, _) in enumerate(log):
            if offset != expected:
                yield f"partition {partition} has offset {offset} in place of {expected}"
                break


def each_offset_has_one_value(evidence):
    values = {(partition, offset): value for partition, offset, value in evidence.records()}
    for event in evidence.of_kind("ack", "read"):
        if event["offset"] is not None:
            value = values.setdefault((event["partition"], event["offset"]), event["value"])
            if value != event["value"]:
                yield f"the offset also holds {value}: {event}"


def the_group_reads_everything_in_order(evidence):
    """A member may repeat records only after a new assignment."""
    positions, seen = {}, collections.defaultdict(set)
    for event in evidence.of_kind("read"):
        if "assignment" in event:
            key = event["assignment"], event["partition"]
            if positions.get(key, event["offset"]) != event["offset"]:
                yield f"expected offset {positions[key]}: {event}"
            positions[key] = event["offset"] + 1
            seen[event["partition"]].add(event["offset"])
    for partition, offset, value in evidence.records():
        if offset not in seen[partition]:
            yield f"the group never read {value} at {(partition, offset)}"


def latest_offsets_never_go_back(evidence):
    return _regressions(evidence.events, "latest", "ack", distance=1)


def last_stable_offsets_never_go_back(evidence):
    return _regressions(evidence.events, "stable")


def committed_offsets_never_go_back(evidence):
    return _regressions(evidence.events, "stored", "commit", distance=0)


def _regressions(events, answer_kind, write_kind=None, distance=0):
    """An answer is never below an earlier answer. A confirmed one also covers all writes acknowledged before it.

    A deposed leader cannot know of its successor's writes, so the second rule needs the confirmation.
    """
    answered, unsure = {}, set()
    # (position in the history, the offset that later answers must reach), both ascending.
    written = collections.defaultdict(lambda: [(-1, -1)])
    for position, event in enumerate(events):
        key, offset = (event.get("group"), event.get("topic"), event.get("partition")), event.get("offset")
        if event["kind"] == "unsure":
            unsure.add((key, offset))
        elif event["kind"] == write_kind and offset is not None:
            written[key].append((position, max(written[key][-1][1], offset + distance)))
        elif event["kind"] == answer_kind:
            floor = answered.get(key, -1)
            if event["confirmed"]:
                floor = max(floor, written[key][bisect.bisect_left(written[key], (event["asked"],)) - 1][1])
            # An unanswered commit may overwrite a later one, but it takes effect only once.
            if offset < floor and (key, offset) not in unsure:
                yield f"below {floor}: {event}"
            if answered.get(key) != offset:
                unsure.discard((key, answered.get(key)))
            answered[key] = offset


def replicas_are_identical(evidence):
    for name, copies in evidence.replicas.items():
        offsets = set().union(*copies.values())
        if name == METADATA_LOG and all(copies.values()):
            # It never stops growing, and each node trims it at its own snapshots.
            first, last = max(map(min, copies.values())), min(map(max, copies.values()))
            offsets = {offset for offset in offsets if first <= offset <= last}
        if not offsets:
            yield f"{name} has no batches to compare"
        for offset in sorted(offsets):
            digests = {node_id: batches.get(offset) for node_id, batches in copies.items()}
            if len(set(digests.values())) > 1:
                yield f"{name} differs from offset {offset}: {digests}"
                break


def no_id_has_two_schemas(evidence):
    named = [(event["id"], event["schema"]) for event in evidence.of_kind("registered")]
    named += [(schema_id, schema) for listed in evidence.versions.values() for _, _, schema_id, schema in listed]
    schemas = {}
    for schema_id, schema in named:
        if schemas.setdefault(schema_id, schema) != schema:
            yield f"id {schema_id} is {schemas[schema_id]} and {schema}"


def no_schema_version_is_lost(evidence):
    """A version that any node lists counts like an acknowledged one."""
    known = {(it["subject"], it["version"], it["id"], it["schema"]) for it in evidence.of_kind("registered")}
    known = known.union(*evidence.versions.values())
    for node_id, listed in evidence.versions.items():
        yield from (f"node {node_id} lacks {version}" for version in sorted(known - set(listed)))


def no_node_panics_or_exits(evidence):
    for node_id, lines in evidence.output.items():
        yield from (f"node {node_id}: {line.strip()}" for line in lines if "panicked" in line)
    for node_id, codes in evidence.exits.items():
        yield from (f"node {node_id} exited with {code}" for code in codes)


def clients_see_no_errors(evidence):
    return (f"{event['at']} {event['text']}" for event in evidence.of_kind("error"))


def recovery_is_within_the_bound(evidence):
    for number, (kind, seconds) in enumerate(evidence.recoveries, 1):
        if seconds > evidence.available_within:
            yield f"fault {number} ({kind}): unavailable for {seconds:.2f} s after healing"


# The checker of the original → the one that applies it to each restored copy.
RESTORED = {
    checker: backup_checkers.in_every_copy(checker)
    for checker in (
        no_node_panics_or_exits, nothing_is_lost, each_offset_has_one_value, no_id_has_two_schemas, no_schema_version_is_lost,
        transaction_checkers.nothing_aborted_is_read, transaction_checkers.no_committed_record_is_lost,
        transaction_checkers.no_transaction_is_torn, transaction_checkers.no_committed_record_is_repeated,
        transaction_checkers.each_payment_is_copied_once, transaction_checkers.each_order_is_rekeyed_once,
        transaction_checkers.counts_are_exact,
    )
}  # fmt: skip


def applicable(evidence):
    """The checkers that have the evidence they need."""
    found = [no_node_panics_or_exits, clients_see_no_errors, each_offset_has_one_value, no_id_has_two_schemas]
    found += [latest_offsets_never_go_back, last_stable_offsets_never_go_back, committed_offsets_never_go_back]
    if evidence.logs is not None:
        found += [nothing_is_lost, nothing_is_duplicated, nothing_is_reordered, offsets_are_consecutive]
        found.append(the_group_reads_everything_in_order)
    if evidence.versions:
        found.append(no_schema_version_is_lost)
    if evidence.replicas is not None:
        found.append(replicas_are_identical)
    if evidence.available_within is not None:
        found.append(recovery_is_within_the_bound)
    if evidence.backups is not None and evidence.committed is not None:
        found += [*RESTORED.values(), *backup_checkers.OWN]
    for subject in (transaction_checkers, group_checkers, pipeline_checkers, sink_checkers):
        found += subject.applicable(evidence)
    return found
