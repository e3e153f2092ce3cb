"""Pipelines over rows that change end with the answer for the current rows, also with scripts, schemas, serdes and kills.

The scenarios with large tables print their figures, and need the release build.
"""

import base64
import collections
import itertools
import json
import random

from tests.bench.measure import cpu_seconds
from tests.cluster.memory import expect_growth_below, resident_mib, start_node
from tests.cluster.pipeline_results import on_nodes, on_two_workers
from tests.cluster.schema_processing import register_text_field, values, write
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX, Pipelines, Writer, total
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.workers import avro_bytes
from tests.harness.cluster import until, until_equal

TOPICS = """
topics:
  orders: { partitions: PARTITIONS, configs: { cleanup.policy: compact } }
  customers: { partitions: 1, configs: { cleanup.policy: compact } }
pipelines:
"""
TOTALS = """
  totals:
    from: orders
    steps:
      - table: {}
      - filter: value.amount > 10
      - join: { topic: customers, on: value.customer, as: buyer }
      - key: value.buyer.country
      - aggregate:
          window: { type: global }
          fields:
            orders: count()
            amount: sum(value.amount)
            largest: top(3, value.amount, value.amount)
    to: totals
"""
SCRIPTED = """
  scripted:
    from: orders
    steps:
      - table: {}
      - script:
          name: before
          code: |
            export default ({ value }) => {
              if (value === "hoard") new Uint8Array(500 << 20);
              if (value === "throw") throw new Error("refused");
              if (value !== "drop") return value;
            };
      - aggregate: { window: { type: global }, fields: { word: max(value) } }
      - script:
          name: after
          code: |
            export default ({ value: { word } }) => {
              if (word === "hoard later") new Uint8Array(500 << 20);
              if (word === "throw later") throw new Error("refused");
              if (word !== "drop later") return word;
            };
    to: scripted
"""
FRAGILE = """
  fragile:
    from: orders
    steps:
      - table: {}
      - join: { topic: customers, on: 1, as: word }
      - script: |
          export default ({ value }) => {
            if (value.is_fragile && value.word === "hoard") new Uint8Array(500 << 20);
            return value.word;
          };
    to: fragile
"""
GROUPED = """
  grouped:
    from: orders
    steps:
      - table: {}
      - key: value.group
      - aggregate:
          window: { type: global }
          fields:
            orders: count()
            amount: sum(value.amount)
            highest: max(value.amount)
            largest: top(3, value.amount, value.amount)
    to: grouped
"""
JOINED = """
  joined:
    from: orders
    steps:
      - table: {}
      - join: { topic: customers, on: value.customer, as: buyer }
      - key: value.buyer.country
      - aggregate: { window: { type: global }, fields: { orders: count(), letters: sum(size(value.buyer.notes)) } }
    to: joined
"""
EVENTS = """
topics:
  left: { partitions: 3 }
  right: { partitions: 3, configs: { retention.ms: -1 } }
  asked: { partitions: 1 }
pipelines:
  joined:
    from: left
    steps:
      - table: { format: debezium }
      - join: { topic: right, format: debezium, kind: left, as: found }
    to: joined
  answered:
    from: asked
    steps:
      - lookup: { topic: right, format: debezium, key: key, as: found }
    to: answered
"""
NEWER_KEY = {"schema": json.dumps({"type": "record", "name": "Row", "doc": "newer", "fields": [{"name": "id", "type": "string"}]})}
COUNTRIES = ["BR", "DE", "JP", "KE"]
WRITE_RECORDS_MAX = 50_000


def apply(pipelines, text, partitions=1):
    return pipelines.apply(TOPICS.replace("PARTITIONS", str(partitions)) + text)


def send(pipelines, topic, rows, partitions=1):
    """Takes pairs of a number and a value."""
    records = [Record(topic, key % partitions, str(key), value) for key, value in rows]
    for start in range(0, len(records), WRITE_RECORDS_MAX):
        pipelines.writer.write(records[start : start + WRITE_RECORDS_MAX])


def expect_table(pipelines, name, expected):
    def table(reader):
        reader.poll()
        return {key: value for key, value in {key: value for key, value, _ in reader.records[name]}.items() if value is not None}

    with pipelines.reader([name]) as reader:
        until(lambda: table(reader), f"{name} has {expected}", lambda found: found == expected, RESULT_SECONDS_MAX)
    status = pipelines.settle(name)
    with pipelines.reader([name]) as reader:
        reader.read_to_end()
        equal(expected, table(reader), f"the table in {name} at rest")
    return status


def totals_of(orders, customers):
    amounts = collections.defaultdict(list)
    for order in orders.values():
        if order and order["amount"] > 10 and customers.get(order["customer"]):
            amounts[customers[order["customer"]]["country"]].append(order["amount"])
    return {key: {"orders": len(found), "amount": sum(found), "largest": sorted(found)[::-1][:3]} for key, found in amounts.items()}


def random_changes(pipelines, interruptions):
    dice, orders, customers = random.Random(1), {}, {}
    apply(pipelines, TOTALS, partitions=3)

    for interrupt in [*interruptions, lambda: None]:
        for topic, table, ids, row in (
            ("orders", orders, 300, lambda: {"customer": dice.choice([None, *range(22)]), "amount": dice.randrange(100)}),
            ("customers", customers, 20, lambda: {"country": dice.choice(COUNTRIES)}),
        ):
            changes = [(dice.randrange(ids), row() if dice.random() < 0.8 else None) for _ in range(5 * ids)]
            send(pipelines, topic, changes, partitions=3 if topic == "orders" else 1)
            table.update(changes)
        interrupt()

    expected = totals_of(orders, customers)
    status = expect_table(pipelines, "totals", expected)
    equal((0, []), (total(status, "rejected"), status["faults"]), "the dead letters and the faults")
    processors = [processor["name"].removeprefix("totals.") for processor in status["processors"]]
    equal(["source", "table", "join.right", "join", "join.rows", "aggregate"], processors, "the processors, upstream first")

    [entry] = pipelines.api("GET", "processors/totals.aggregate/state?key=DE")["entries"]
    equal(expected["DE"], entry["value"], "the state of a group")


def restart(cluster, victim):
    def interrupt():
        victim.kill()
        cluster.start()
        victim.wait_caught_up()

    return interrupt


@scenario
def a_join_and_an_aggregate_equal_the_current_rows_after_a_kill(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    random_changes(pipelines, [restart(cluster, cluster.brokers[0])])


@extended_scenario
def a_join_and_an_aggregate_equal_the_current_rows_on_three_nodes(cluster, _admin):
    pipelines = on_nodes(cluster, 3)
    random_changes(pipelines, [restart(cluster, victim) for victim in cluster.brokers])


@extended_scenario
def a_join_and_an_aggregate_equal_the_current_rows_on_workers(cluster, _admin):
    with on_two_workers(cluster) as pipelines:
        first, _ = cluster.workers
        random_changes(pipelines, [first.kill, first.start])


MISMATCHED = """
topics:
  orders: { partitions: 1, configs: { cleanup.policy: compact } }
  limits: { partitions: 1, configs: { cleanup.policy: compact } }
pipelines:
  joined: { from: orders, steps: [{ key: value.id }, { table: {} }, { join: { topic: limits, on: value.limit, as: found } }], to: joined }
"""


@scenario
def a_join_that_finds_no_partner_and_an_id_from_the_value_have_warnings(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    contains(pipelines.apply(MISMATCHED), "so deleted rows would stay")
    pipelines.writer.write([Record("limits", 0, '{"id": 1}', {})])
    send(pipelines, "orders", [(key, {"id": key, "limit": 1}) for key in range(10)])

    warnings = expect_table(pipelines, "joined", {})["warnings"]
    contains(" ".join(warning["remedy"] for warning in warnings), "key: key_json.id")

    send(pipelines, "limits", [(1, {})])
    status = expect_table(pipelines, "joined", {str(key): {"id": key, "limit": 1, "found": {}} for key in range(10)})
    equal([], status["warnings"], "the warnings")


@scenario
def a_row_is_deleted_if_a_script_drops_it_throws_or_runs_out_of_memory(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    apply(pipelines, SCRIPTED)
    words = ["kept", "drop", "throw", "hoard", "drop later", "throw later", "hoard later"]

    send(pipelines, "orders", [(key, "first") for key in range(len(words))])
    expect_table(pipelines, "scripted", {str(key): "first" for key in range(len(words))})

    send(pipelines, "orders", enumerate(words))
    status = expect_table(pipelines, "scripted", {"0": "kept"})
    equal([[0, 0], [1, 2], [0, 0], [1, 2]], [[step["dropped"], step["rejected"]] for step in status["steps"]], "the counts")
    for name in ("source", "aggregate"):
        assert pipelines.api("GET", f"processors/scripted.{name}/status")["tasks"][0]["traps"] > 0


@extended_scenario
def a_change_reaches_all_its_partners_although_a_script_runs_out_of_memory_for_most(cluster, _admin):
    """They are more than one call of the join may lose, so it must answer fewer at a time."""
    pipelines = on_nodes(cluster, 1)
    apply(pipelines, FRAGILE)
    send(pipelines, "customers", [(1, "first")])
    send(pipelines, "orders", [(key, {"is_fragile": key > 0}) for key in range(40)])
    expect_table(pipelines, "fragile", {str(key): "first" for key in range(40)})

    send(pipelines, "customers", [(1, "hoard")])
    expect_table(pipelines, "fragile", {"0": "hoard"})


@scenario
def a_plan_names_the_line_to_add_where_a_compacted_topic_is_summed(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    without_table = GROUPED.replace("      - table: {}\n", "")
    text = TOPICS.replace("PARTITIONS", "1")

    contains(pipelines.command("plan", pipelines.save(text + without_table)), "orders is compacted", "add `- table: {}` before line 10")
    for quiet in (text + GROUPED, text.replace("compact", "delete") + without_table):
        assert "compacted" not in pipelines.command("plan", pipelines.save(quiet))


@scenario
def a_filtered_table_keeps_the_bytes_of_its_schema(cluster, admin):
    [node] = cluster.form(combined=1)
    schema_id = register_text_field(node, "orders-value", "item")
    admin.create("orders", [node.id])
    write(node, "orders", *(avro_bytes(schema_id, item) for item in ("tea", "salt")))

    steps = [{"key": "value.item"}, {"table": {}}, {"filter": 'value.item != "salt"'}]
    node.api("PUT", "pipelines/kept", {"from": "orders", "steps": steps, "to": "kept"})
    until_equal([avro_bytes(schema_id, "tea")], lambda: values(node, "kept"), "the results")


@scenario
def a_table_refuses_ids_that_change_with_their_schema_and_deletes_a_row_that_it_cannot_decode(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    [node] = cluster.brokers
    schema_id = register_text_field(node, "orders-value", "item")
    register_text_field(node, "orders-key", "id")
    text = "  items: { from: orders, steps: [STEPS { table: {} }, { map: value.item }], to: items }"
    refused = pipelines.save(TOPICS.replace("PARTITIONS", "1") + text.replace("STEPS", ""))
    contains(pipelines.command("plan", refused, code=1), "`key: key_json.id` before `table`")

    apply(pipelines, text.replace("STEPS", "{ key: key_json.id },"))
    first, second = (register_text_field(node, "orders-key", "id"), node.api("POST", "/subjects/orders-key/versions", NEWER_KEY)["id"])
    for key_id, value, expected in (
        (first, avro_bytes(schema_id, "tea"), {"7": "tea"}),
        (second, avro_bytes(schema_id, "salt"), {"7": "salt"}),
        (first, avro_bytes(schema_id, "rice")[:-2], {}),
    ):
        record = {"key": base64.b64encode(avro_bytes(key_id, "7")).decode(), "value": base64.b64encode(value).decode()}
        pipelines.api("POST", "topics/orders/records?key_format=base64&value_format=base64", {"records": [record]})
        expect_table(pipelines, "items", expected)


@scenario
def a_row_is_deleted_by_a_tombstone_in_a_partition_that_was_added_later(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    text = "  rows: { from: orders, steps: [{ table: {} }, { filter: value > 0 }], to: rows }"
    apply(pipelines, text)
    send(pipelines, "orders", [(1, 1), (3, 1), (5, 1)])
    expect_table(pipelines, "rows", {"1": 1, "3": 1, "5": 1})

    apply(pipelines, text, partitions=2)
    pipelines.writer = Writer(cluster.bootstrap)
    send(pipelines, "orders", [(1, None), (3, 0)], partitions=2)
    expect_table(pipelines, "rows", {"5": 1})


@scenario
def a_truncate_deletes_the_rows_of_all_partitions_from_a_table_a_join_and_a_lookup(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(EVENTS)
    times = itertools.count()

    def write_events(topic, ids, truncates_first=False):
        events = [(0, None, {"op": "t"})] * truncates_first + [(key % 3, str(key), {"op": "c", "after": {"id": key}}) for key in ids]
        pipelines.writer.write([Record(topic, partition, key, {**event, "ts_ns": next(times)}) for partition, key, event in events])

    def joined(ids, found):
        return {str(key): {"id": key, "found": {"id": key} if key in found else None} for key in ids}

    for topic in ("left", "right"):
        write_events(topic, range(9))
    status = expect_table(pipelines, "joined", joined(range(9), range(9)))
    processors = [processor["name"].removeprefix("joined.") for processor in status["processors"]]
    equal(["source", "table.read", "table", "join.right", "join.read", "join", "join.rows"], processors, "the processors")

    text = "from: left\nsteps:\n- table: { format: debezium }\n- join: { topic: right, format: debezium, as: found }\nto: other"
    equal(9, len(pipelines.api("POST", "pipeline-preview", {"text": text})["steps"][1]["records"]), "the joined rows of a preview")

    write_events("right", [1, 2], truncates_first=True)
    expect_table(pipelines, "joined", joined(range(9), [1, 2]))
    write_events("left", [2, 4], truncates_first=True)
    status = expect_table(pipelines, "joined", joined([2, 4], [1, 2]))
    equal((0, []), (total(status, "rejected"), status["faults"]), "the dead letters and the faults")

    send(pipelines, "asked", [(key, {"id": key}) for key in range(9)])
    expect_table(pipelines, "answered", joined(range(9), [1, 2]))


@scenario
def a_row_is_deleted_if_its_output_refuses_the_new_value(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    apply(pipelines, "  copied: { from: orders, to: copied }")
    register_text_field(cluster.brokers[0], "typed-value", "item")
    for name, configs in (("small", {"max.message.bytes": "2000"}), ("typed", {}), ("packed", {})):
        pipelines.api("POST", "topics", {"name": name, "partitions": 1, "configs": configs})
    pipelines.command("wasm", "bind", "packed", "--value-serde", "json-binary-serde")

    # The serde refuses what is not JSON.
    for name, step, fields in (
        ("small", "value", {}),
        ("typed", 'size(value.item) < 9 ? value : {"item": 1}', {"output_subject": "typed-value"}),
        ("packed", "size(value.item) < 9 ? value : bytes(value.item)", {}),
    ):
        pipelines.api("PUT", f"pipelines/{name}", {"from": "orders", "steps": [{"table": {}}, {"map": step}], "to": name, **fields})

    def table(name):
        records = pipelines.api("GET", f"topics/{name}/records?from=earliest&value_format=base64&key_format=text")["records"]
        return {key for key, value in {record["key"]: record["value"] for record in records}.items() if value is not None}

    good, bad = {"item": "tea"}, {"item": random.Random(1).randbytes(5000).hex()}
    send(pipelines, "orders", [(1, good), (2, good), (1, bad), (2, bad), (2, good), (3, good)])
    for name in ("small", "typed", "packed"):
        pipelines.settle(name)
        equal({"2", "3"}, table(name), f"the rows in {name}")


@scenario
def ids_and_groups_keep_their_types_for_a_key_serde(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    for topic in ("orders", "customers", "rows", "counts"):
        pipelines.api("POST", "topics", {"name": topic, "partitions": 2})
        pipelines.command("wasm", "bind", topic, "--key-serde", "json-binary-serde")

    joined = [{"table": {}}, {"join": {"topic": "customers", "on": "value.customer", "as": "zip"}}]
    counted = [{"key": "value.zip"}, {"aggregate": {"window": {"type": "global"}, "fields": {"orders": "count()"}}}]
    for name, steps in (("rows", [*joined, {"map": "value.zip"}]), ("counts", joined + counted)):
        pipelines.api("PUT", f"pipelines/{name}", {"from": "orders", "steps": steps, "to": name})

    for topic, rows in (("customers", [(1, "01067"), ("2", 80331)]), ("orders", [(7, {"customer": "1"}), ("8", {"customer": 2})])):
        pipelines.api("POST", f"topics/{topic}/records", {"records": [{"key": key, "value": value} for key, value in rows]})

    def table(topic):
        records = pipelines.api("GET", f"topics/{topic}/records?from=earliest")["records"]
        return {record["key"]: record["value"] for record in records}

    until_equal({7: "01067", "8": 80331}, lambda: table("rows"), "the joined rows")
    until_equal({"01067": {"orders": 1}, 80331: {"orders": 1}}, lambda: table("counts"), "the groups")


def expect_state(pipelines, name, key, expected):
    """Reading all results would take longer than making them."""

    def value():
        entries = pipelines.api("GET", f"processors/{name}.aggregate/state?key={key}")["entries"]
        return entries[0]["value"] if entries else None

    pipelines.settle(name)
    equal(expected, value(), f"the result of {key} once the lag is 0")


def cost_of_changes(cluster, groups, group_rows):
    """Returns the node's CPU microseconds for each change: of any row, and of the row that has the maximum of its group."""
    changes, rows = 300_000, groups * group_rows
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0])
    process_id = cluster.brokers[0].process.pid
    dice, amounts = random.Random(1), {}

    def change(pairs):
        amounts.update(pairs)
        before = cpu_seconds(process_id)
        send(pipelines, "orders", [(key, {"group": key % groups, "amount": amount}) for key, amount in pairs])
        pipelines.settle("grouped")
        used = cpu_seconds(process_id) - before

        first = sorted((amounts[key] for key in range(0, rows, groups)), reverse=True)
        expect_state(pipelines, "grouped", 0, {"orders": group_rows, "amount": sum(first), "highest": first[0], "largest": first[:3]})
        return used / len(pairs) * 1e6

    apply(pipelines, GROUPED)
    change([(key, dice.randrange(10**9)) for key in range(rows)])
    of_any = change([(dice.randrange(rows), dice.randrange(10**9)) for _ in range(changes)])
    descending = sorted(amounts, key=amounts.get, reverse=True)
    of_highest = change([(descending[number % rows], -number - 1) for number in range(changes)])

    for path in ("pipelines/grouped", "topics/grouped", "topics/orders"):
        pipelines.api("DELETE", path)
    return of_any, of_highest


@extended_scenario
def a_change_in_a_group_of_a_million_rows_and_in_one_of_a_thousand(cluster, _admin):
    """A thousand rows fit into memory, and a million do not. The second table has small groups and is as large as the third."""
    on_nodes(cluster, 1)
    for groups, group_rows in ((1, 1000), (1000, 1000), (1, 1_000_000)):
        of_any, of_highest = cost_of_changes(cluster, groups, group_rows)
        print(f"{groups} x {group_rows} rows: {of_any:.1f} CPU microseconds for any row, {of_highest:.1f} for the maximum", flush=True)


@extended_scenario
def a_changed_row_with_100_000_partners_stays_within_the_memory_budget(cluster, _admin):
    """Its results have 1 GB."""
    rows, budget_mib, letters = 100_000, 256, 10_000
    node, _ = start_node(cluster, budget_mib)
    pipelines = Pipelines(cluster.directory, cluster.bootstrap, lambda: node)
    apply(pipelines, JOINED)
    before = resident_mib(node)

    send(pipelines, "customers", [(1, {"country": "DE", "notes": ""})])
    send(pipelines, "orders", [(key, {"customer": 1}) for key in range(rows)])
    expect_state(pipelines, "joined", "DE", {"orders": rows, "letters": 0})

    send(pipelines, "customers", [(1, {"country": "FR", "notes": "x" * letters})])
    expect_state(pipelines, "joined", "FR", {"orders": rows, "letters": rows * letters})
    expect_state(pipelines, "joined", "DE", None)
    expect_growth_below(budget_mib, node, before)
