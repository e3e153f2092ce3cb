"""Shows that each checker accepts a correct history and rejects a damaged one. Every chaos run begins with this.

Manual use: tests/python tests/chaos/self_test.py
"""

import collections
import json
import pathlib
import tempfile
from collections.abc import Callable

from tests.chaos import backup_checkers as backups
from tests.chaos import checkers, pipeline, replicas
from tests.chaos import group_checkers as groups
from tests.chaos import pipeline_checkers as pipelines
from tests.chaos import sink_checkers as sinks
from tests.chaos import transaction_checkers as transactions
from tests.chaos.pipeline import BY_USER, COPIES, COUNTS, ORDERS, PAYMENTS, Record
from tests.chaos.pipeline_checkers import Form

POINT_MS = 1000


def event(kind, offset, **fields):
    return {"at": "12:00:00.000", "ms": 0, "kind": kind, "partition": 0, "offset": offset, **fields}


def latest(offset, confirmed=False, asked=1000):
    return event("latest", offset, confirmed=confirmed, asked=asked)


def stored(offset, confirmed=False):
    return event("stored", offset, group="g", confirmed=confirmed, asked=1000)


def stable(topic, offset):
    return event("stable", offset, topic=topic, confirmed=True, asked=1000)


def transaction(name, size, outcome, ending="commit"):
    return event("transaction", None, name=name, size=size, outcome=outcome, ending=ending)


def registered(version, schema_id, schema):
    return event("registered", None, subject="s", version=version, id=schema_id, schema=schema)


def overdue(seconds, calm_seconds):
    return event("overdue", None, what="producer 1", seconds=seconds, calm_seconds=calm_seconds)


def seen(topic, record):
    return event("seen", topic=topic, **record._asdict())


def written(offset, name, at=0, key=None):
    return Record(offset, key, json.dumps({"id": name, "user": "ada", "at": at}))


def copy(offset, name, source):
    return Record(offset, None, json.dumps({"id": name, "source": source}))


def correct_transactions():
    """Returns the events and the final read. One unknown transaction is committed, and one is aborted."""
    events = [transaction("w:0", 3, "committed"), transaction("w:1", 2, "aborted", "fence")]
    events += [transaction("w:2", 2, "unknown"), transaction("w:3", 2, "unknown"), transaction("c:0", 2, "committed")]
    for writer in (*pipeline.WRITERS, pipeline.COPIER):
        events += [transaction(f"{writer}:0", 0, "committed"), transaction(f"{writer}:1", 0, "aborted", "abort")]
    events += [stable(ORDERS, 7), stable(PAYMENTS, 2), stable(ORDERS, 7), overdue(100, 1), overdue(1, 100)]
    orders = [(0, "w:0/0", 0), (1, "w:0/1", pipeline.WINDOW_MS), (5, "w:2/0", pipeline.WINDOW_MS - 1)]
    logs = {
        ORDERS: [written(*it) for it in orders],
        PAYMENTS: [written(0, "w:0/2"), written(4, "w:2/1")],
        COPIES: [copy(0, "c:0/0", "w:0/2"), copy(1, "c:0/1", "w:2/1")],
        BY_USER: [written(*it, key="ada") for it in orders],
        COUNTS: [Record(0, "ada", "1", 0), Record(1, "ada", "1", pipeline.WINDOW_MS), Record(3, "ada", "2", 0)],
    }
    events += [seen(topic, record) for topic, log in logs.items() for record in log]
    return events, {(topic, 0): log for topic, log in logs.items()}


def claim(owner, sent, time, code=0):
    return event("claim", 1, owner=owner, sent=sent, time=time, code=code)


def delivery(offset, action, received, confirmed=True):
    return event("delivery", offset, action=action, received=received, time=received + 2, confirmed=confirmed)


def correct_groups(log):
    """Includes late responses, a fenced owner and a delivery by a deposed leader."""
    events = [event("read", offset, value=value, group=groups.CONSUMER_GROUP) for offset, value in log[:1] + log]
    events += [claim("x", 1, 2), claim("y", 4, 5), claim("x", 3, 6), claim("w", 0, 7), claim("y", 8, 9), claim("x", 8, 9, 25)]
    events += [delivery(0, "release", 0), delivery(0, "accept", 3), delivery(0, "accept", 4), delivery(0, "accept", 7, False)]
    return [*events, delivery(1, "accept", 8, False), delivery(2, "reject", 8)]


def correct_cluster():
    """Includes what looks wrong but is allowed."""
    log = [(0, "a:0"), (1, "a:2"), (2, "a:1")]
    events = [event("ack", 0, value="a:0"), event("ack", 1, value="a:2")]
    events += [event("read", offset, value=value, assignment=name) for name in "xy" for offset, value in log]
    events += [latest(1, confirmed=True, asked=1), latest(1)]
    events += [event("unsure", 1, group="g"), event("commit", 2, group="g"), stored(2, True), stored(1, True)]
    events += [event("commit", 3, group="g"), stored(3, True), event("commit", 4, group="g"), stored(3)]
    digests = {
        "t-0": {1: {0: "p", 2: "q"}, 2: {0: "p", 2: "q"}},
        checkers.METADATA_LOG: {1: {0: "p", 1: "q"}, 2: {1: "q", 2: "r"}},
    }
    more, committed = correct_transactions()
    more += correct_groups(log)
    output = {1: ["INFO ready"]}
    events.append(registered(1, 1, "a"))
    versions = {node_id: [("s", 1, 1, "a"), ("s", 2, 2, "b")] for node_id in (1, 2)}
    evidence = checkers.Evidence(events + more, {0: log}, digests, output, {1: []}, [("kill", 4.9)], 5, committed, [], versions, ["a:1"])
    evidence.pipeline_results = correct_pipelines()
    evidence.pipeline_forms = correct_forms()
    evidence.delivered = correct_sinks(committed)
    return evidence


def batch(offset: int, content: bytes, leader_epoch: int = 1) -> bytes:
    length = replicas.BATCH_HEAD.size - replicas.LENGTH_END_BYTES + len(content)
    return replicas.BATCH_HEAD.pack(offset, length, leader_epoch) + content


def digests_beside(batches: list[bytes], log_start_offset: int = 0, cleaned_to_offset: int = 0) -> dict[int, dict[int, str]]:
    """Writes and reads two replicas. The first has the batches a, b and c, and is not compacted. The second has `batches`."""
    logs = {1: [batch(0, b"a"), batch(1, b"b"), batch(2, b"c")], 2: batches}

    with tempfile.TemporaryDirectory() as folder:
        directories = {node_id: pathlib.Path(folder, str(node_id), "t-0") for node_id in logs}
        for node_id, directory in directories.items():
            directory.mkdir(parents=True)
            (directory / "0.log").write_bytes(b"".join(logs[node_id]))
            directory.with_name(replicas.LOG_START_CHECKPOINT).write_text(f"0\n1\nt 0 {log_start_offset}\n")
        directories[2].with_name(replicas.CLEANER_CHECKPOINT).write_text(f"0\n1\nt 0 {cleaned_to_offset}\n")

        return replicas.comparable_digests(directories)


CORRECT_REPLICAS = {
    "was-behind-0": digests_beside([batch(2, b"c")], log_start_offset=3),
    "has-a-former-leaders-batch-0": digests_beside([batch(0, b"a"), batch(1, b"x", leader_epoch=0), batch(2, b"c")], log_start_offset=2),
    "compacted-0": digests_beside([batch(1, b""), batch(2, b"c")], cleaned_to_offset=2),
}


def replicating(batches: list[bytes], **offsets: int) -> Callable[[checkers.Evidence], None]:
    return lambda evidence: evidence.replicas.update({"t-1": digests_beside(batches, **offsets)})


def correct():
    evidence = correct_cluster()
    copies = [correct_copy() for _ in range(backups.POINTS + 1)]
    requests = [("GET", "/backups/chaos/owner"), ("PUT", "/copies/1/owner")]
    evidence.backups = backups.Backups(copies, [(0, "verified")], requests, is_finished=True)
    evidence.replicas |= CORRECT_REPLICAS
    return evidence


def correct_copy():
    """It lacks what was acknowledged from the time of its point on."""
    evidence = correct_cluster()
    positions = {("g", 0): 4, (groups.CONSUMER_GROUP, 0): 1, (groups.SHARE_GROUP, 0): 1}
    restored = backups.Restored("point", POINT_MS, "", evidence, positions, ["ada"], [delivery(1, "accept", 0)])
    before = [event("user", None, name="ada"), event("queue", 1, group=groups.SHARE_GROUP)]
    after = [event("user", None, name="bob"), event("ack", 3, value="a:3"), event("commit", 5, group="g")]
    after += [transaction("w:9", 2, "committed"), registered(3, 3, "c"), latest(2, confirmed=True)]
    original = backups.condensed(evidence.events + before + [added | {"ms": POINT_MS} for added in after])
    evidence.events = backups.events_of(restored, original)
    return restored


def correct_pipelines():
    pairs = [("w:0/0", "w:0/2"), ("w:0/1", "w:0/2"), ("w:2/0", "w:2/1")]
    return {
        pipelines.RUNNING_TOTALS: [("ada", {"orders": count}) for count in (1, 2, 3)],
        pipelines.TOTALS: [("ada", {"orders": count}) for count in (1, 3)],
        pipelines.PAIRS: [("w", {"order": order, "payment": payment}) for order, payment in pairs],
    }


def forms(whole: int, partial: int) -> collections.Counter[Form]:
    return collections.Counter({Form.WHOLE_RECORD: whole, Form.PARTIAL_RESULT: partial, Form.PROGRESS: 9})


def correct_forms() -> pipelines.Forms:
    return {pipelines.RUNNING_TOTALS: forms(3, 0), pipelines.TOTALS: forms(1, 2), pipelines.PAIRS: forms(5, 0)}


def sending(name: str, whole: int, partial: int) -> Callable[[checkers.Evidence], None]:
    return lambda evidence: evidence.pipeline_forms.update({name: forms(whole, partial)})


def losing(topic, index):
    return lambda evidence: evidence.pipeline_results[topic].pop(index)


def repeating_last(topic):
    return lambda evidence: evidence.pipeline_results[topic].append(evidence.pipeline_results[topic][-1])


def correct_sinks(committed):
    requests = [(record.key, record.value) for record in committed[BY_USER, 0]]
    lines = [(0, record.offset, json.loads(record.value)["id"]) for record in committed[ORDERS, 0]]
    return sinks.Delivered(requests, len(requests), [line[2] for line in lines], lines[::-1], {"lake": len(lines)})


def adding(added):
    return lambda it: it.events.append(added)


def without(**fields):
    def damage(evidence):
        evidence.events = [it for it in evidence.events if not fields.items() <= it.items()]

    return damage


def appending(topic, record):
    return lambda it: it.committed[topic, 0].append(record)


def dropping(topic):
    return lambda it: it.committed[topic, 0].pop()


def changing(topic, **fields):
    return lambda it: it.committed[topic, 0].append(it.committed[topic, 0].pop()._replace(**fields))


def in_copy(damage):
    return lambda evidence: damage(evidence.backups.copies[-1].evidence)


def restoring(**fields):
    return lambda evidence: vars(evidence.backups.copies[-1]).update(fields)


def positioning(group, offset):
    return lambda evidence: evidence.backups.copies[-1].positions.update({(group, 0): offset})


DAMAGE = [
    (checkers.nothing_is_lost, adding(event("ack", 3, value="a:3"))),
    (checkers.nothing_is_lost, lambda it: it.logs[0].pop()),
    (checkers.nothing_is_duplicated, lambda it: it.logs[0].append((3, "a:2"))),
    (checkers.nothing_is_reordered, adding(event("ack", 2, value="a:1"))),
    (checkers.offsets_are_consecutive, lambda it: it.logs[0].pop(1)),
    (checkers.each_offset_has_one_value, adding(event("read", 1, value="b:0"))),
    (checkers.each_offset_has_one_value, adding(event("ack", 0, value="a:1"))),
    (checkers.the_group_reads_everything_in_order, lambda it: it.logs[0].append((3, "a:3"))),
    (checkers.the_group_reads_everything_in_order, adding(event("read", 0, value="a:0", assignment="x"))),
    (checkers.latest_offsets_never_go_back, adding(latest(0))),
    (checkers.latest_offsets_never_go_back, adding(latest(1, confirmed=True))),
    (checkers.committed_offsets_never_go_back, adding(stored(-1))),
    (checkers.committed_offsets_never_go_back, adding(stored(1))),
    (checkers.committed_offsets_never_go_back, adding(stored(3, confirmed=True))),
    (checkers.replicas_are_identical, lambda it: it.replicas["t-0"][2].update({0: "other"})),
    (checkers.replicas_are_identical, lambda it: it.replicas["t-0"][2].pop(2)),
    (checkers.replicas_are_identical, lambda it: it.replicas.update({"t-1": {1: {}, 2: {}}})),
    (checkers.replicas_are_identical, lambda it: it.replicas[checkers.METADATA_LOG][2].update({1: "other"})),
    (checkers.replicas_are_identical, replicating([batch(1, b"x"), batch(2, b"c")], log_start_offset=3)),
    (checkers.replicas_are_identical, replicating([batch(2, b"c")], log_start_offset=1)),
    (checkers.replicas_are_identical, replicating([batch(1, b"b", leader_epoch=0), batch(2, b"c")], log_start_offset=1)),
    (checkers.replicas_are_identical, replicating([], log_start_offset=3)),
    (checkers.replicas_are_identical, replicating([batch(2, b"x")], cleaned_to_offset=2)),
    (checkers.replicas_are_identical, replicating([batch(2, b"c")], cleaned_to_offset=1)),
    (checkers.no_id_has_two_schemas, adding(registered(3, 1, "c"))),
    (checkers.no_id_has_two_schemas, lambda it: it.versions[2].append(("t", 1, 2, "c"))),
    (checkers.no_schema_version_is_lost, adding(registered(2, 3, "c"))),
    (checkers.no_schema_version_is_lost, lambda it: it.versions[2].pop()),
    (checkers.no_node_panics_or_exits, lambda it: it.output[1].append("thread 'main' panicked at log.rs")),
    (checkers.no_node_panics_or_exits, lambda it: it.exits[1].append(0)),
    (checkers.clients_see_no_errors, adding(event("error", None, text="OUT_OF_ORDER_SEQUENCE_NUMBER"))),
    (checkers.recovery_is_within_the_bound, lambda it: it.recoveries.append(("kill", 5.1))),
    (checkers.last_stable_offsets_never_go_back, adding(stable(ORDERS, 6))),
    (groups.no_partition_has_two_owners, adding(claim("x", 10, 11))),
    (groups.the_consumer_group_skips_nothing, without(group=groups.CONSUMER_GROUP, offset=1)),
    (groups.the_consumer_group_skips_nothing, without(group=groups.CONSUMER_GROUP, offset=2)),
    (groups.nothing_accepted_is_delivered_again, adding(delivery(0, "release", 9))),
    (groups.every_record_is_accepted_or_dead_lettered, without(kind="delivery", offset=0, action="accept")),
    (groups.every_record_is_accepted_or_dead_lettered, lambda it: it.dead_letters.clear()),
    (transactions.nothing_aborted_is_read, adding(seen(ORDERS, written(3, "w:1/0")))),
    (transactions.nothing_aborted_is_read, appending(PAYMENTS, written(6, "w:1/1"))),
    (transactions.nothing_aborted_is_read, appending(BY_USER, written(6, "w:1/0", key="ada"))),
    (transactions.fenced_producers_cannot_commit, adding(transaction("w:4", 2, "committed", "fence"))),
    (transactions.transactions_end_by_their_timeout, adding(overdue(31, 31))),
    (transactions.no_committed_record_is_lost, adding(transaction("w:4", 2, "committed"))),
    (transactions.no_committed_record_is_lost, dropping(COPIES)),
    (transactions.no_committed_record_is_lost, changing(COPIES, value=copy(1, "c:0/0", "w:0/2").value)),
    (transactions.no_transaction_is_torn, dropping(PAYMENTS)),
    (transactions.no_transaction_is_torn, appending(ORDERS, written(7, "w:3/0"))),
    (transactions.no_committed_record_is_repeated, appending(PAYMENTS, written(6, "w:0/2"))),
    (transactions.committed_reads_never_change, dropping(ORDERS)),
    (transactions.committed_reads_never_change, changing(COUNTS, offset=4)),
    (transactions.committed_reads_never_change, without(kind="seen", topic=ORDERS, offset=1)),
    (transactions.committed_reads_never_change, without(kind="seen", topic=ORDERS, offset=5)),
    (transactions.each_payment_is_copied_once, dropping(COPIES)),
    (transactions.each_payment_is_copied_once, appending(COPIES, copy(3, "c:1/0", "w:2/1"))),
    (transactions.each_payment_is_copied_once, lambda it: it.committed[COPIES, 0].reverse()),
    (transactions.each_order_is_rekeyed_once, dropping(BY_USER)),
    (transactions.each_order_is_rekeyed_once, appending(BY_USER, written(6, "w:0/0", key="ada"))),
    (transactions.each_order_is_rekeyed_once, changing(BY_USER, key="bob")),
    (transactions.counts_are_exact, dropping(COUNTS)),
    (transactions.counts_are_exact, appending(COUNTS, Record(4, "ada", "2", 0))),
    (transactions.counts_are_exact, appending(COUNTS, Record(4, "ada", "3", 0))),
    (transactions.counts_are_exact, appending(COUNTS, Record(4, "bob", "1", 0))),
    (transactions.counts_are_exact, changing(COUNTS, window=pipeline.WINDOW_MS)),
    (transactions.nothing_stays_open, lambda it: it.still_open.append("producer 1 in orders-0 from offset 7")),
    (transactions.enough_transactions_ran, without(name=f"{pipeline.WRITERS[0]}:0")),
    (transactions.enough_transactions_ran, without(name=f"{pipeline.COPIER}:1")),
    (transactions.enough_transactions_ran, without(outcome="unknown")),
    (transactions.enough_transactions_ran, lambda it: it.recoveries.extend([("kill", 1)] * 2)),
    (pipelines.running_totals_count_each_order_once, losing(pipelines.RUNNING_TOTALS, 1)),
    (pipelines.running_totals_count_each_order_once, repeating_last(pipelines.RUNNING_TOTALS)),
    (pipelines.totals_rise_to_the_number_of_orders, losing(pipelines.TOTALS, -1)),
    (pipelines.totals_rise_to_the_number_of_orders, repeating_last(pipelines.TOTALS)),
    (pipelines.each_order_meets_each_payment_of_its_transaction_once, losing(pipelines.PAIRS, 0)),
    (pipelines.each_order_meets_each_payment_of_its_transaction_once, repeating_last(pipelines.PAIRS)),
    (pipelines.totals_are_sent_as_partial_results, sending(pipelines.TOTALS, whole=2, partial=1)),
    (pipelines.totals_are_sent_as_partial_results, sending(pipelines.TOTALS, whole=0, partial=0)),
    (pipelines.running_totals_and_pairs_are_sent_as_whole_records, sending(pipelines.RUNNING_TOTALS, whole=2, partial=1)),
    (pipelines.running_totals_and_pairs_are_sent_as_whole_records, sending(pipelines.RUNNING_TOTALS, whole=0, partial=0)),
    (pipelines.running_totals_and_pairs_are_sent_as_whole_records, sending(pipelines.PAIRS, whole=4, partial=1)),
    (sinks.the_receiver_gets_each_key_in_order, lambda evidence: evidence.delivered.requests.reverse()),
    (sinks.the_receiver_gets_each_key_in_order, lambda evidence: evidence.delivered.requests.append(("bob", "aborted"))),
    (sinks.the_table_has_each_record_once_and_in_order, lambda evidence: evidence.delivered.rows.pop()),
    (sinks.the_table_has_each_record_once_and_in_order, lambda evidence: evidence.delivered.rows.append("w:2/0")),
    (sinks.the_table_has_each_record_once_and_in_order, lambda evidence: evidence.delivered.rows.reverse()),
    (sinks.the_files_have_each_record_once, lambda evidence: evidence.delivered.lines.pop()),
    (sinks.the_files_have_each_record_once, lambda evidence: evidence.delivered.lines.append((0, 2, "w:1/0"))),
    (sinks.the_sinks_count_each_record_once, lambda evidence: evidence.delivered.counts.update(lake=4)),
    (backups.restored_records_are_those_of_the_original, in_copy(lambda copy: copy.logs[0].reverse())),
    (backups.restored_records_are_those_of_the_original, in_copy(changing(ORDERS, offset=6))),
    (backups.restored_logs_end_at_the_point, in_copy(adding(latest(2, confirmed=True) | {"ms": 2 * backups.LATE_MS}))),
    (backups.restored_committed_reads_keep_their_offsets, in_copy(changing(COUNTS, offset=4))),
    (backups.restored_positions_are_not_ahead, positioning(groups.CONSUMER_GROUP, 4)),
    (backups.restored_positions_are_not_ahead, positioning(groups.SHARE_GROUP, 4)),
    (backups.restored_positions_are_not_behind, positioning("g", 3)),
    (backups.restored_positions_are_not_behind, positioning(groups.CONSUMER_GROUP, 0)),
    (backups.restored_positions_are_not_behind, positioning(groups.SHARE_GROUP, 0)),
    (backups.restored_queues_repeat_nothing_accepted, restoring(own_events=[delivery(0, "accept", 0)])),
    (backups.restored_queues_skip_nothing, in_copy(without(kind="delivery", offset=0, action="accept"))),
    (backups.restored_queues_skip_nothing, in_copy(lambda copy: copy.dead_letters.clear())),
    (backups.restored_users_are_complete, restoring(users=["bob"])),
    (backups.restored_pipelines_end_at_the_results_of_sql, in_copy(dropping(COUNTS))),
    (backups.restored_pipelines_end_at_the_results_of_sql, in_copy(dropping(ORDERS))),
    (backups.the_archive_is_verified, lambda evidence: evidence.backups.verifications.append((1, "found 1 damaged object"))),
    (backups.a_copy_only_reads_the_archive, lambda evidence: evidence.backups.requests.append(("POST", "/backups?delete"))),
    (backups.a_copy_only_reads_the_archive, lambda evidence: evidence.backups.requests.clear()),
    (backups.a_copy_does_not_touch_the_original, lambda evidence: vars(evidence.backups).update(packets=1)),
    (backups.a_copy_does_not_touch_the_original, appending(ORDERS, written(7, f"{backups.NEW_WRITER}:0/0"))),
    (backups.enough_points_were_restored, lambda evidence: evidence.backups.copies.pop()),
]
DAMAGE += [(checkers.RESTORED[checker], in_copy(damage)) for checker, damage in DAMAGE if checker in checkers.RESTORED]


def run():
    assert {checker for checker, _ in DAMAGE} == set(checkers.applicable(correct())), "a checker has no case"
    for number, (checker, damage) in enumerate(DAMAGE):
        evidence = correct()
        assert not list(checker(evidence)), f"{checker.__name__} rejects a correct history"
        damage(evidence)
        assert list(checker(evidence)), f"{checker.__name__} misses damage {number}"
    print(f"the checkers found all {len(DAMAGE)} planted violations")


if __name__ == "__main__":
    run()
