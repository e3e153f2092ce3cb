"""The replay of a table deletes the rows that its pipeline has written, and no others."""

import base64
import concurrent.futures
import json
import time

from tests.cluster.memory import expect_growth_below, resident_mib, start_node
from tests.cluster.pipeline_results import on_nodes, on_two_workers
from tests.cluster.schema_processing import register_text_field
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX, Pipelines, Writer
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.tables import WRITE_RECORDS_MAX, expect_table, restart, send
from tests.cluster.workers import avro_bytes
from tests.harness.cluster import until, until_equal

TOPICS = """
topics:
  orders: { partitions: 1, configs: { cleanup.policy: compact } }
  large: { partitions: PARTITIONS, configs: { cleanup.policy: compact } }
pipelines:
"""
JOINED = """
topics:
  orders: { partitions: 1, configs: { cleanup.policy: compact } }
  limits: { partitions: 1 }
pipelines:
  large: { from: orders, steps: [{ table: {} }, { join: { topic: limits, as: limit } }], to: large }
"""
AMOUNTS = {number: number for number in range(1, 41)}
SILENCE_SECONDS_MAX = 20
AWAITED_TRANSACTION_SECONDS_MAX = 90


def file(least, partitions=3, has_table=True, more=""):
    steps = "{ table: {} }, " * has_table + f"{{ filter: value > {least} }}"
    return TOPICS.replace("PARTITIONS", str(partitions)) + f"  large: {{ from: orders, steps: [{steps}], to: large, {more} }}"


def rows_above(least):
    return {str(key): amount for key, amount in AMOUNTS.items() if amount > least}


def fill(pipelines, text):
    pipelines.apply(text)
    send(pipelines, "orders", AMOUNTS.items())
    expect_table(pipelines, "large", rows_above(0))


def replay(pipelines):
    return pipelines.command("pipeline", "replay", "large", "--yes")


def replay_after_failure(pipelines):
    """Until the tasks of a lost node or worker have moved, a change can be refused with the advice to repeat it."""

    def has_replayed():
        try:
            return replay(pipelines)
        except AssertionError as error:
            if "repeat th" not in str(error):
                raise
            return None

    until(has_replayed, "the replay is done", seconds=RESULT_SECONDS_MAX)


def stored_rows(pipelines, topic):
    """The value of each row, by its partition and the bytes of its key."""
    query = "from=earliest&limit=1000&key_format=base64&value_format=base64"
    records = pipelines.api("GET", f"topics/{topic}/records?{query}")["records"]
    records.sort(key=lambda record: record["offset"])
    latest = {(record["partition"], base64.b64decode(record["key"])): record["value"] for record in records}
    return {place: base64.b64decode(value) for place, value in latest.items() if value is not None}


def codes(pipelines, name, kind):
    return [fault["code"] for fault in pipelines.status(name)[kind]]


@scenario
def rows_are_deleted_in_their_own_partitions_and_from_a_table_downstream(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=2))
    pipelines.api("PUT", "pipelines/copy", {"from": "large", "steps": [{"table": {}}], "to": "copy"})
    expect_table(pipelines, "copy", rows_above(0))

    contains(pipelines.apply(file(10, partitions=2)), "to apply it to all rows, replay")
    warnings = replay(pipelines)
    assert "deletes the earlier rows of the pipeline in large" in warnings and "both runs" not in warnings, warnings
    for name in ("large", "copy"):
        expect_table(pipelines, name, rows_above(10))
        equal([], codes(pipelines, name, "faults"), f"the faults of {name}")
        assert not {"repeated_input", "repeated_output"} & set(codes(pipelines, name, "warnings")), pipelines.status(name)

    # A reader without a table gets both runs.
    for name, topic in (("events", "large"), ("copied-events", "copy")):
        pipelines.api("PUT", f"pipelines/{name}", {"from": topic, "steps": [], "to": name})
    equal(["repeated_input"], codes(pipelines, "events", "faults"), "the faults of a reader of events")
    equal([], codes(pipelines, "copied-events", "faults"), "the faults of a reader of the second table")

    # Most keys belong into another partition now.
    pipelines.apply(file(20, partitions=5))
    replay(pipelines)
    expected = sorted(key.encode() for key in rows_above(20))
    until_equal(expected, lambda: sorted(key for _, key in stored_rows(pipelines, "large")), "the keys of all partitions")

    pipelines.api("DELETE", "pipelines/large")
    contains(pipelines.apply(file(30, partitions=5)), "topic large already has records")
    assert "repeated_output" in codes(pipelines, "large", "warnings")


@scenario
def rows_stay_that_a_replay_could_not_compute_again(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    contains(pipelines.apply(JOINED), "topic limits deletes old records, so a replay would lack", "cleanup.policy=compact")
    for topic in ("orders", "limits"):
        send(pipelines, topic, [(1, {}), (2, {})])
    rows = {key: {"limit": {}} for key in ("1", "2")}
    expect_table(pipelines, "large", rows)

    pipelines.api("DELETE", "topics/limits/records", {"partitions": [{"partition": 0, "before": 1}]})
    contains(pipelines.command("pipeline", "replay", "large", "--yes", code=1), "first records of limits are deleted", "a new topic")
    expect_table(pipelines, "large", rows)

    elsewhere = pipelines.save(JOINED.replace("to: large", "to: other"))
    contains(pipelines.command("apply", elsewhere, code=1), "other would get only the rows that change")
    contains(pipelines.command("apply", elsewhere, "--replay"), "first records of limits are deleted")


@scenario
def the_records_of_other_writers_stay(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=1))
    for name, steps in (("rows", [{"table": {}}]), ("events", [])):
        pipelines.api("PUT", f"pipelines/{name}", {"from": "orders", "steps": [{"key": f'"{name}"'}, *steps], "to": "large"})
    expect_table(pipelines, "large", rows_above(0) | {"rows": 40, "events": 40})

    # A record keeps its headers in a pipeline, but it is no longer the table's.
    pipelines.writer.write([Record("orders", 0, "0", 0, headers={"table.pipeline": "large"})])
    pipelines.api("POST", "topics/large/records", {"records": [{"key": "by hand", "value": 1}, {"key": "7", "value": 700}]})
    others = {"rows": 0, "events": 0, "by hand": 1, "7": 700}
    expect_table(pipelines, "large", rows_above(0) | others)

    pipelines.apply(file(20, partitions=1))
    replay(pipelines)
    expect_table(pipelines, "large", rows_above(20) | others)


def add_table(pipelines):
    fill(pipelines, file(0, has_table=False))
    pipelines.writer.write([Record("large", 0, "other", 1)])
    send(pipelines, "orders", [(40, 0)])

    edited = pipelines.save(file(20))
    contains(pipelines.command("plan", edited), "deletes the earlier rows of the pipeline in large")
    return edited, {key: amount for key, amount in rows_above(20).items() if key != "40"} | {"other": 1}


@scenario
def a_new_table_deletes_the_results_of_the_run_without_one(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    edited, expected = add_table(pipelines)
    pipelines.command("apply", edited, "--replay")
    expect_table(pipelines, "large", expected)


@scenario
def a_new_table_is_refused_if_the_writer_of_a_row_is_unknown(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=1, has_table=False, more="guarantee: at_least_once"))

    edited = pipelines.save(file(20, partitions=1))
    for words in (["plan", edited], ["apply", edited, "--replay"]):
        contains(pipelines.command(*words, code=1), "cannot tell who wrote offset 0 of large-0", "set `to` to a new topic")
    expect_table(pipelines, "large", rows_above(0))

    pipelines.command("pipeline", "pause", "large")
    pipelines.api("DELETE", "topics/large")
    pipelines.command("apply", edited, "--replay")
    pipelines.command("pipeline", "resume", "large")
    expect_table(pipelines, "large", rows_above(20))


@scenario
def a_replay_stops_if_the_output_refuses_its_tombstones(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(file(0, partitions=1))
    pipelines.writer.write([Record("orders", 0, "1", 1, time=86_400_000, is_stamped=True)])
    expect_table(pipelines, "large", {"1": 1})
    pipelines.apply(file(20, partitions=1))

    # A tombstone has the time of its row.
    pipelines.command("topic", "alter", "large", "--set", "message.timestamp.before.max.ms=86400000")
    contains(pipelines.command("pipeline", "replay", "large", "--yes", code=1), "cannot delete the earlier rows in large", "is stopped")
    equal(["unfinished_change"], codes(pipelines, "large", "faults"), "the faults")

    pipelines.command("topic", "alter", "large", "--set", f"message.timestamp.before.max.ms={2**62}")
    replay(pipelines)
    expect_table(pipelines, "large", {})


def start_held_replay(pipelines, pool, edited, code=1):
    """An open transaction holds the replay back at the last partition. Returns its writer, and the command, which must end with `code`."""
    holder = Writer(pipelines.bootstrap, "holder")
    holder.begin([Record("large", 2, "held", 1)])
    request = pool.submit(pipelines.command, "apply", edited, "--replay", code=code)

    with pipelines.reader(["large"]) as reader:

        def has_tombstone():
            reader.poll()
            return any(value is None for _, value, _ in reader.records["large"])

        until(has_tombstone, "the replay has deleted a row", seconds=RESULT_SECONDS_MAX)
    return holder, request


def interrupted(pipelines, interrupt):
    edited, expected = add_table(pipelines)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        holder, request = start_held_replay(pipelines, pool, edited)
        interrupt()
        request.result()

    holder.commit()
    until(lambda: codes(pipelines, "large", "faults"), "the status shows it", lambda found: "unfinished_change" in found)
    replay_after_failure(pipelines)
    expect_table(pipelines, "large", expected | {"held": 1})


@scenario
def other_changes_go_on_while_a_replay_waits_and_its_status_says_why(cluster, _admin):
    pipelines = on_nodes(cluster, 3)
    edited, expected = add_table(pipelines)
    other = cluster.brokers[1]
    elsewhere = Pipelines(cluster.directory, other.bootstrap, lambda: other)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        holder, request = start_held_replay(pipelines, pool, edited, code=0)
        for name, through in (("here", pipelines), ("there", elsewhere)):
            through.api("PUT", f"pipelines/{name}", {"from": "orders", "steps": [], "to": name})

        # Only a renewal keeps the status right for so long.
        time.sleep(SILENCE_SECONDS_MAX)
        until_equal(["unfinished_change", "open_transaction"], lambda: codes(elsewhere, "large", "warnings"), "the warnings")
        until_equal("paused", lambda: elsewhere.status("large")["state"], "the state")
        equal([], codes(elsewhere, "large", "faults"), "the faults")
        assert "Pipeline large" not in json.dumps(elsewhere.api("GET", "cluster/health"))
        contains(elsewhere.command("pipeline", "resume", "large", code=1), "is starting its table over")

        holder.commit()
        request.result()
    expect_table(pipelines, "large", expected | {"held": 1})
    equal(2, pipelines.status("large")["version"], "the version")


@scenario
def a_row_stays_that_another_writer_writes_during_the_replay(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=1))
    pipelines.apply(file(20, partitions=1))
    holder = Writer(pipelines.bootstrap, "holder")
    holder.begin([Record("large", 0, "held", 1)])

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        request = pool.submit(replay, pipelines)
        until(lambda: codes(pipelines, "large", "warnings"), "the replay waits", lambda found: "open_transaction" in found)
        pipelines.writer.write([Record("large", 0, "7", 700)])
        holder.commit()
        request.result()
    expect_table(pipelines, "large", rows_above(20) | {"held": 1, "7": 700})


@scenario
def no_row_is_lost_of_a_writer_that_races_with_the_tombstones(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=1))
    keys = [f"earlier-{number}" for number in range(30_000)]
    write_earlier_rows(pipelines, keys)

    written = {}
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        request = pool.submit(replay, pipelines)
        for key in keys[::500]:
            pipelines.api("POST", "topics/large/records", {"records": [{"key": key, "value": 2}]})
            written[key] = 2
            time.sleep(0.03)
        request.result()
    expect_table(pipelines, "large", rows_above(0) | written)


@scenario
def a_later_change_ends_a_replay_that_waits(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    edited, _ = add_table(pipelines)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        holder, request = start_held_replay(pipelines, pool, edited)
        pipelines.api("DELETE", "pipelines/large")
        pipelines.apply(file(0, has_table=False))
        holder.commit()
        contains(request.result(), "another request has changed or deleted pipeline large")
    expect_table(pipelines, "large", rows_above(0) | {"40": 40, "other": 1, "held": 1})


@extended_scenario
def a_lasting_transaction_refuses_a_replay_before_the_pipeline_stops(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0))
    holder = Writer(pipelines.bootstrap, "holder")
    holder.begin([Record("large", 2, "held", 1)])
    time.sleep(AWAITED_TRANSACTION_SECONDS_MAX + 1)

    contains(pipelines.command("pipeline", "replay", "large", "--yes", code=1), "must read large-2", "nothing was changed")
    equal("running", pipelines.status("large")["state"], "the state")


@scenario
def a_repeat_finishes_a_replay_that_a_kill_has_interrupted(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    interrupted(pipelines, restart(cluster, cluster.brokers[0]))


@scenario
def a_lookup_waits_while_a_replay_deletes_the_rows_of_its_table(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    edited, _ = add_table(pipelines)
    pipelines.api("POST", "topics", {"name": "asked", "partitions": 1})
    steps = [{"lookup": {"topic": "large", "key": "key", "as": "row"}}]
    pipelines.api("PUT", "pipelines/answers", {"from": "asked", "steps": steps, "to": "answers"})
    send(pipelines, "asked", [(21, {})])
    expect_table(pipelines, "answers", {"21": {"row": 21}})

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        holder, request = start_held_replay(pipelines, pool, edited, code=0)
        send(pipelines, "asked", [(key, {}) for key in range(22, 40)])

        until_equal(["waits_for_upstream"], lambda: codes(pipelines, "answers", "warnings"), "the warnings of the lookup")
        contains(pipelines.status("answers")["warnings"][0]["detail"], "the replay of pipeline large")
        holder.commit()
        request.result()
    expect_table(pipelines, "answers", {str(key): {"row": key} for key in range(21, 40)})
    until_equal([], lambda: codes(pipelines, "answers", "warnings"), "the warnings of the lookup")


@java_scenario
def a_repeat_finishes_a_replay_whose_worker_was_killed(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        first = cluster.workers[0]
        interrupted(pipelines, lambda: (first.kill(), first.start()))


@extended_scenario
def a_node_that_wakes_up_deletes_no_row_of_a_later_replay(cluster, _admin):
    pipelines = on_nodes(cluster, 3)
    frozen, other, third = cluster.brokers
    edited, expected = add_table(pipelines)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        _holder, request = start_held_replay(pipelines, pool, edited)
        frozen.freeze()
        for node in (other, third):
            until_equal(2, lambda: len(node.api("GET", "cluster")["brokers"]), "the number of brokers")

        # The holder may wait for the frozen node, so a successor ends its transaction.
        Writer(other.bootstrap, "holder")
        elsewhere = Pipelines(cluster.directory, other.bootstrap, lambda: other)
        replay_after_failure(elsewhere)
        expect_table(elsewhere, "large", expected)
        frozen.thaw()
        assert "is stopped" not in request.result()
    expect_table(elsewhere, "large", expected)


@scenario
def rows_are_deleted_behind_a_key_serde_and_an_output_schema(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    schema_id = register_text_field(cluster.brokers[0], "large-value", "item")
    for topic in ("orders", "large"):
        pipelines.api("POST", "topics", {"name": topic, "partitions": 3})
        pipelines.command("wasm", "bind", topic, "--key-serde", "json-binary-serde")

    def apply(dropped):
        steps = [{"table": {}}, {"filter": f"value.item != {json.dumps(dropped)}"}]
        pipelines.api("PUT", "pipelines/large", {"from": "orders", "steps": steps, "to": "large", "output_subject": "large-value"})

    def expect_items(*items):
        expected = sorted(avro_bytes(schema_id, item) for item in items)
        until_equal(expected, lambda: sorted(stored_rows(pipelines, "large").values()), "the rows")

    apply("nothing")
    rows = [(7, "tea"), ("8", "salt"), ({"id": 9}, "salt"), (10, "salt")]
    pipelines.api("POST", "topics/orders/records", {"records": [{"key": key, "value": {"item": item}} for key, item in rows]})
    expect_items("tea", "salt", "salt", "salt")

    apply("salt")
    replay(pipelines)
    expect_items("tea")


def write_earlier_rows(pipelines, keys):
    """The pipeline would take much longer to write them itself."""
    for start in range(0, len(keys), WRITE_RECORDS_MAX):
        part = keys[start : start + WRITE_RECORDS_MAX]
        pipelines.writer.write([Record("large", 0, key, 1, headers={"table.pipeline": "large"}) for key in part])


@scenario
def more_keys_than_a_replay_holds_at_once_are_deleted_unless_another_writer_has_them_last(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    fill(pipelines, file(0, partitions=1))

    keys = [f"{number:04000}" for number in range(10_000)]
    others = dict.fromkeys([keys[0], keys[5000], keys[-1]], 2)
    write_earlier_rows(pipelines, keys)
    pipelines.writer.write([Record("large", 0, key, 2) for key in [*others, keys[1]]])
    write_earlier_rows(pipelines, [keys[1]])

    replay(pipelines)
    expect_table(pipelines, "large", rows_above(0) | others)


@extended_scenario
def three_million_rows_are_deleted_within_the_memory_budget(cluster, _admin):
    budget_mib = 256
    node, _ = start_node(cluster, budget_mib)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    fill(pipelines, file(0, partitions=1))
    before = resident_mib(node)

    write_earlier_rows(pipelines, [f"{number:040}" for number in range(3_000_000)])
    replay(pipelines)
    expect_growth_below(budget_mib, node, before)

    pipelines.settle("large")
    latest = {key: value for key, value, _ in pipelines.read("large")["large"]}
    equal(rows_above(0), {key: value for key, value in latest.items() if value is not None}, "the rows")
