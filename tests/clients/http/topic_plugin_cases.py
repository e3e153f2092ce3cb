"""A topic's serdes and partitioner in pipelines, processors and commands. A twin topic that HTTP writes shows what to expect."""

import contextlib
import json
import subprocess

from tests.clients.http.api import KEEPS, TIMEOUT, base, call, case, own_node, read, topic, values, write
from tests.clients.http.pipeline_api_cases import COMMAND_SECONDS_MAX, new_name, preview, settled, shown
from tests.clients.http.plugin_files import upload
from tests.clients.http.processors import Processor, headers
from tests.clients.http.registry import AS_BYTES, equal, record, register
from tests.clients.http.rest_proxy import encoded
from tests.clients.http.script_cases import upload as upload_script
from tests.clients.http.validator_cases import librdkafka
from tests.harness import server
from tests.harness.cluster import until

KEYS = ["a:1", "a:2", "b:1", "b:2", "c:1", "42", 42, {"id": 7}]
ROWS = [{"key": key, "value": {"n": number, "id": 2**60 + 1}} for number, key in enumerate(KEYS)]
TOMBSTONE = {"key": "a:1", "value": None}
# A MessagePack array that lacks its items.
BROKEN = encoded(b"\x93")
# Their texts differ, so that a join or a script's state has one of each.
TYPED_KEYS = ["80331", 10115, "ada", "true", False, '"quoted"', {"id": 7}]
KEY_TEXTS = ["80331", "10115", "ada", "true", "false", '"quoted"', '{"id":7}']
ZIPS = [{"key": key, "value": {"zip": key}, "timestamp": 2000} for key in TYPED_KEYS]
BY_ZIP = {"key": "value.zip"}
TOTAL = {"aggregate": {"name": "total", "window": {"type": "global"}, "fields": {"seen": "last(key)", "fired": "key"}}}
HEXADECIMAL = """
import { serde } from "millstream";
export default serde({ name: "hex", encode: (text) => Buffer.from(text, "hex"), decode: (bytes) => Buffer.from(bytes).toString("hex") });
"""
REMINDER = """
import { setTimer, transform } from "millstream";
export default transform({
  name: "reminder",
  stores: ["unused"],
  transform: (row) => setTimer("event-time", 3000, row.key),
  onTimer: (timer, output) => output.emit(timer.key, "1"),
});
"""


def bind(name):
    serde = upload("json-binary-serde")
    plugins = {"key_serde": serde, "value_serde": serde, "partitioner": upload("key-partitioner"), "config": {"separator": ":"}}
    call("PUT", f"/api/v1/topics/{name}/plugins", plugins, ok=201)
    return name


def coded(rows=(), partitions=1, **configs):
    name = bind(topic(partitions, **KEEPS, **configs))
    if rows:
        write(name, rows)
    return name


def uncoded(rows=()):
    name = topic(**KEEPS)
    if rows:
        write(name, rows)
    return name


def expect_records(name, keys, expected):
    """As JSON, because Python takes False for 0."""

    def found():
        return sorted(json.dumps([row["key"], row["value"]]) for row in read(name)["records"])

    wanted = sorted(json.dumps(pair) for pair in zip(keys, expected, strict=True))
    until(found, f"{name} has {wanted}", wanted.__eq__)


def stored(name):
    return sorted((row["partition"], row["key"], row["value"] or "") for row in read(name, AS_BYTES)["records"])


def definition(source, to, *steps, **fields):
    return {"from": source, "steps": list(steps), "to": to, **fields}


@contextlib.contextmanager
def running(pipeline):
    name = new_name()
    call("PUT", f"/api/v1/pipelines/{name}", pipeline, ok=201)
    try:
        settled(name)
        yield name
    finally:
        call("DELETE", f"/api/v1/pipelines/{name}")


def store_as_earlier_release(node, processor):
    key = f"processor/{processor}"
    *_, stage = (row["value"] for row in read("__millstream_deployments")["records"] if row["key"] == key)
    del stage["topic_plugins"]

    as_node = librdkafka(node, **{"client.id": "millstream"})
    as_node.produce("__millstream_deployments", json.dumps(stage | {"version": 0}).encode(), key)
    assert as_node.flush(TIMEOUT) == 0
    until(lambda: call("GET", f"/api/v1/processors/{processor}").json, "the stage is old", lambda found: found["version"] == 0)


def is_warned(status):
    return "ignored_topic_plugins" in [warning["code"] for warning in status["warnings"]]


@case
def a_pipeline_writes_the_bytes_and_partitions_that_http_writes():
    output, routed = coded(partitions=7), coded(partitions=7)
    route = {"route": [{"when": "key == 'b:1'", "to": routed}]}
    pipeline = definition(coded([*ROWS, TOMBSTONE]), output, {"filter": "value.n > 0"}, route, guarantee="exactly_once")

    with running(pipeline):
        for name, rows in ((output, [ROWS[1], *ROWS[3:], TOMBSTONE]), (routed, [ROWS[2]])):
            until(lambda name=name: stored(name), "the results are committed", stored(coded(rows, 7)).__eq__)


@case
def a_serde_applies_to_a_running_pipeline_and_refuses_single_results():
    source, output = topic(), topic()
    with running(definition(source, output, {"filter": "true"})) as name:
        bind(output)
        write(source, [{"value": text} for text in ("1", "no JSON", "3")], "?value_format=text")
        settled(name)

        equal(values(read(output)), [1, 3])
        [letter] = read(f"{name}.source-dead-letter", AS_BYTES)["records"]
        assert "it is not JSON" in headers(letter)["dead-letter.reason"], letter


@case
def dead_letters_keep_the_bytes_of_a_serde_and_can_be_redriven():
    source, output = coded(ROWS[:1]), topic()
    write(source, [{"key": "b", "value": BROKEN}], "?value_format=base64")

    with running(definition(source, output, {"map": "value.missing"})) as name:
        equal(stored(f"{name}.source-dead-letter"), stored(source))

        call("PUT", f"/api/v1/pipelines/{name}", definition(source, output, {"filter": "true"}), ok=200)
        equal(call("POST", f"/api/v1/processors/{name}.source/redrive", {}, ok=200).json["sent"], 2)
        settled(name)
        equal([{"key": row["key"], "value": row["value"]} for row in read(output)["records"]], ROWS[:1])


@case
def the_status_shows_the_rejection_of_an_input_serde_at_the_step_that_counts_it():
    source = coded(ROWS[:1])
    total = {"aggregate": {"window": {"type": "global"}, "fields": {"total": "sum(value.missing)"}}}

    with running(definition(source, topic(), {"filter": "true"}, total)) as name:
        write(source, [{"key": "b", "value": BROKEN}], "?value_format=base64")
        first, second = settled(name)["steps"]

        equal([first["rejected"], second["rejected"], second["last_rejection"]], [1, 1, None])
        assert f"the value_serde of topic {source}" in first["last_rejection"], first


@case
def lookups_and_previews_see_what_serdes_decode():
    users = coded([{"key": "ada", "value": "London"}, {"key": "42", "value": "Ulm"}], 3, **{"cleanup.policy": "compact"})
    write(users, [{"key": "bob", "value": BROKEN}], "?value_format=base64")
    source, output = coded([{"key": "k", "value": {"user": user}} for user in ("ada", "42")]), topic()
    pipeline = definition(source, output, {"lookup": {"topic": users, "key": "value.user", "as": "city"}})
    expected = [{"user": "ada", "city": "London"}, {"user": "42", "city": "Ulm"}]

    equal(shown(preview(json.dumps(pipeline))["steps"][0]["records"]), [("k", value) for value in expected])

    write(source, [{"key": "k", "value": {"user": "bob"}}])
    with running(pipeline) as name:
        equal(values(read(output)), expected)
        [letter] = read(f"{name}.source-dead-letter", AS_BYTES)["records"]
        assert f"in the table, the value_serde of topic {users}" in headers(letter)["dead-letter.reason"], letter


@case
def a_lookup_rejects_a_record_whose_key_a_client_has_written_without_the_serde():
    users = coded([{"key": "ada", "value": "London"}], **{"cleanup.policy": "compact"})
    plain = [{"key": encoded(key), "value": value} for key, value in ((b"bob", "wA=="), (b"eve", "wA=="), (b"eve", None))]
    write(users, plain, AS_BYTES)
    source, output = uncoded([{"value": {"user": user}} for user in ("ada", "bob", "eve")]), topic()

    with running(definition(source, output, {"lookup": {"topic": users, "key": "value.user", "as": "city"}})) as name:
        equal(values(read(output)), [{"user": "ada", "city": "London"}, {"user": "eve", "city": None}])
        [letter] = read(f"{name}.source-dead-letter", AS_BYTES)["records"]
        assert f"in the table, the key_serde of topic {users}" in headers(letter)["dead-letter.reason"], letter


@case
def a_serde_decodes_bytes_that_begin_like_the_id_of_another_topics_schema():
    foreign = register(f"{new_name()}-value", record(id="long"))["id"]
    name = topic(**KEEPS)
    call("PUT", f"/api/v1/topics/{name}/plugins", {"value_serde": upload_script(HEXADECIMAL)}, ok=201)
    texts = [f"00{foreign:08x}02", f"00{foreign:08x}ffff"]
    write(name, [{"value": text} for text in texts])

    equal(values(read(name, "?value_format=schema")), texts)
    found = call("GET", f"/api/v1/topics/{name}/search?value_format=schema&order=oldest&filter=size(value)%3E0", ok=200).json
    equal(values(found), texts)

    register(f"{name}-value", record(count="long"))
    write(name, [{"value": {"count": 3}}], "?value_format=schema")
    equal(values(read(name, "?value_format=schema")), [*texts, {"count": 3}])

    pipeline = definition(topic(), name, output_subject=f"{name}-value")
    plan = call("PUT", f"/api/v1/pipelines/{new_name()}?dry_run=true", pipeline, ok=200).json
    assert any("bypasses the value serde" in warning for warning in plan["warnings"]), plan


@case
def a_join_matches_plain_keys_with_decoded_ones_in_other_partitions():
    keys = sorted(KEYS[:6])
    for source, right, steps in (
        (topic(**KEEPS), coded(partitions=3), []),
        (coded(), topic(**KEEPS), []),
        (coded(), coded(), [{"key": "value.user"}]),
        (coded(), coded(), [{"dedupe": {"by": "value.user", "within": "1h"}}]),
    ):
        output = coded()
        write(right, [{"key": key, "value": key, "timestamp": 1000} for key in keys])
        write(source, [{"key": key, "value": {"user": key}, "timestamp": 2000} for key in keys])
        join_type = "stream-table" if any("key" in step for step in steps) else "table-table"
        join = {"join": {"name": "pair", "topic": right, "type": join_type, "kind": "inner", "as": "other"}}

        with running(definition(source, output, *steps, join)):
            until(lambda output=output: sorted(value["other"] for value in values(read(output))), "all pairs are written", keys.__eq__)


@case
def steps_see_plain_keys_and_a_key_serde_gets_their_types():
    keyless, decoded = uncoded([row | {"key": None} for row in ZIPS]), coded(ZIPS)
    script = {"script": "export default ({ key }) => key"}
    code = "export default ({ key }, state) => state.key = key"
    with_state = {"script": {"name": "last", "state": True, "expire_after": "1h", "code": code}}
    dedupe = {"dedupe": {"by": "value.zip", "within": "1h"}}
    delay = {"delay": {"until": "timestamp"}}
    totals = [{"seen": text, "fired": text} for text in KEY_TEXTS]

    for source, steps, expected in (
        (keyless, [BY_ZIP, delay, {"map": "key"}], KEY_TEXTS),
        (decoded, [{"map": "key"}, delay], KEY_TEXTS),
        (keyless, [BY_ZIP, {"map": "key"}], KEY_TEXTS),
        (keyless, [BY_ZIP, dedupe, TOTAL], totals),
        (decoded, [{"key": "key"}, TOTAL], totals),
        (decoded, [script], KEY_TEXTS),
        (decoded, [with_state], KEY_TEXTS),
    ):
        output = coded()
        with running(definition(source, output, *steps)):
            expect_records(output, TYPED_KEYS, expected)


def state(processor, query=""):
    """The entries of all pages, as sorted pairs of a key and a value."""
    path = f"/api/v1/processors/{processor}/state?limit=1&{query}"
    pages = [call("GET", path, ok=200).json]
    while pages[-1]["cursor"]:
        pages.append(call("GET", f"{path}&cursor={pages[-1]['cursor']}", ok=200).json)
    return sorted(((entry["key"], entry["value"]) for page in pages for entry in page["entries"]), key=lambda pair: pair[0])


@case
def a_state_query_finds_and_shows_a_typed_key_by_its_text():
    output, texts = coded(), [*KEY_TEXTS, "80331"]
    with running(definition(coded([*ZIPS, ZIPS[0] | {"key": 80331}]), output, TOTAL)) as name:
        expect_records(output, [*TYPED_KEYS, 80331], [{"seen": text, "fired": text} for text in texts])

        for query, keys in (
            ("", sorted(texts)),
            ("key=80331", ["80331", "80331"]),
            ("key=10115", ["10115"]),
            ("key=%22quoted%22", ['"quoted"']),
            ("key=%2280331%22", []),
            ("start=8&end=b", ["80331", "80331", "ada"]),
            ("end=2", ['"quoted"', "10115"]),
        ):
            equal(state(f"{name}.total", query), [(key, {"seen": key, "fired": key}) for key in keys])


@case
def the_stores_of_joins_and_scripts_are_shown_as_steps_see_them():
    right = uncoded()
    write(right, [{"key": "3", "value": encoded(b" text"), "timestamp": 1000}], "?value_format=base64")
    join = {"join": {"name": "pair", "topic": right, "type": "table-table", "kind": "left", "as": "other"}}
    output = coded()
    with running(definition(coded(ZIPS), output, join)) as name:
        until(lambda: len(read(output)["records"]), "all keys are joined", len(ZIPS).__eq__)
        equal(dict(state(f"{name}.pair", "store=left")), {text: row["value"] for text, row in zip(KEY_TEXTS, ZIPS, strict=True)})
        until(lambda: state(f"{name}.pair", "store=right&key=3"), "the text has no mark", [("3", " text")].__eq__)

    code = "export default ({ key }, state) => state.key = key"
    output = coded()
    with running(definition(coded(ZIPS), output, {"script": {"name": "last", "state": True, "code": code}})) as name:
        expect_records(output, TYPED_KEYS, KEY_TEXTS)
        equal([key for key, _ in state(f"{name}.last")], sorted(KEY_TEXTS))


@case
def a_preview_groups_keys_as_the_pipeline_does():
    source = coded([{"key": key, "value": {"zip": key}, "timestamp": 2000} for key in ("42", 42, "42")])
    cities = coded([{"key": "42", "value": "Ulm"}], **{"cleanup.policy": "compact"})
    lookup = {"lookup": {"topic": cities, "key": "key", "as": "city"}}
    fields = {"n": "count()", "seen": "last(key)", "city": "last(value.city)"}
    count = {"aggregate": {"window": {"type": "tumbling", "size": "1m"}, "emit": "final", "fields": fields}}

    for output, counts in ((coded(), [1, 2]), (uncoded(), [3])):
        for steps in ([], [BY_ZIP]):
            answer = preview(json.dumps(definition(source, output, *steps, lookup, count)))
            equal([row["key"] for row in answer["input"]], ["42"] * 3)

            groups = sorted(shown(answer["steps"][-1]["records"]), key=lambda group: group[1]["n"])
            equal(groups, [("42", {"n": n, "seen": "42", "city": "Ulm"}) for n in counts])


@case
def the_result_of_a_timer_has_the_type_of_its_key():
    module = call("POST", "/api/v1/modules", REMINDER.encode(), {"content-type": "text/javascript"}).json["sha256"]
    source, output = coded([*ZIPS, {"key": "clock", "value": 0, "timestamp": 4000}]), coded()

    with running(definition(source, output, {"wasm": {"name": "remind", "module": module}}, {"filter": "key != 'clock'"})):
        expect_records(output, TYPED_KEYS, [1] * len(ZIPS))


@case
def topics_without_a_key_serde_have_plain_strings():
    texts, routed = uncoded(), coded()
    with running(definition(coded(ZIPS), texts, {"map": 1}, {"route": [{"when": "key == '80331'", "to": routed}]})):
        expect_records(routed, ["80331"], [1])
        expect_records(texts, KEY_TEXTS[1:], [1] * 6)

    # The second pipeline has typed keys, because of its `key` step.
    for has_types in (False, True):
        output = coded()
        with running(definition(texts, uncoded(), {"route": [{"when": "true", "to": output}]}, *[BY_ZIP] * has_types)):
            expect_records(output, KEY_TEXTS[1:], [1] * 6)

    with running(definition(texts, coded(), BY_ZIP)) as name:
        until(lambda: stored(f"{name}.source-dead-letter"), "the dead letters have the stored keys", stored(texts).__eq__)


@case
def joined_keys_and_their_tombstones_have_the_type_of_the_left_side():
    rows = [{"key": text, "value": {}, "timestamp": 2000} for text in KEY_TEXTS]
    for deletes_left in (True, False):
        left, right, output = coded(ZIPS), uncoded(rows), coded()
        join = {"join": {"name": "pair", "topic": right, "type": "table-table", "kind": "inner", "as": "other"}}
        pairs = [{"zip": key, "other": {}} for key in TYPED_KEYS]

        with running(definition(left, output, join)):
            expect_records(output, TYPED_KEYS, pairs)
            write(left if deletes_left else right, [row | {"value": None} for row in (ZIPS if deletes_left else rows)])
            expect_records(output, TYPED_KEYS * 2, pairs + [None] * len(pairs))


@case
def dead_letters_of_a_join_have_the_original_key_and_value():
    left = coded([{"key": 3, "value": [1], "timestamp": 2000}])
    right = uncoded([{"key": "3", "value": {}, "timestamp": 1000}])
    expected = [(0, encoded(b"3"), encoded(b"[1]"))]

    for join_type in ("stream-table", "table-table"):
        join = {"join": {"name": "pair", "topic": right, "type": join_type, "as": "other"}}
        with running(definition(left, coded(), join)) as name:
            until(lambda name=name: stored(f"{name}.pair-dead-letter"), "the list is rejected as it came", expected.__eq__)


@case
def a_pipeline_without_state_gives_types_to_a_key_serde_that_is_bound_later():
    source, output = uncoded(), uncoded()
    with running(definition(source, output, BY_ZIP, {"map": "key"})):
        bind(output)
        write(source, [row | {"key": None} for row in ZIPS])
        expect_records(output, TYPED_KEYS, KEY_TEXTS)


@case
def state_without_types_needs_a_replay_for_a_key_that_could_have_either():
    source, output = uncoded(), uncoded()
    pipeline = definition(source, output, BY_ZIP, TOTAL, {"map": 1}, guarantee="exactly_once")

    with running(pipeline) as name:
        path = f"/api/v1/pipelines/{name}"
        bind(output)
        write(source, [{"value": {"zip": "ada"}}])
        expect_records(output, ["ada"], [1])

        write(source, [{"value": {"zip": 10115}}])
        until(lambda: call("GET", f"{path}/status").text, "the task waits", lambda status: f"replay pipeline {name}" in status)
        call("PUT", path, pipeline).problem(409, "needs_replay")

        call("PUT", f"{path}?replay=true", pipeline, ok=200)
        expect_records(output, ["ada", "ada", 10115], [1] * 3)

        call("DELETE", f"/api/v1/topics/{output}/plugins", ok=204)
        equal(call("PUT", path, pipeline, ok=200).json["action"], "none")


@case
def a_key_serde_is_neither_added_nor_removed_under_state():
    source, plain = topic(**KEEPS), topic(**KEEPS)
    count = {"aggregate": {"name": "count", "window": {"type": "tumbling", "size": "1m"}, "fields": {"n": "count()"}}}

    with running(definition(source, topic(**KEEPS), count)) as name:
        write(bind(source), ROWS[:1])
        assert f"delete pipeline {name}" in call("DELETE", f"/api/v1/topics/{source}/plugins", ok=422).text
    call("DELETE", f"/api/v1/topics/{source}/plugins", ok=204)

    write(plain, ROWS[:1])
    with Processor(plain, table={}, topic_plugins=True):
        refused = call("PUT", f"/api/v1/topics/{plain}/plugins", {"key_serde": upload("json-binary-serde")}, ok=422)
        assert "delete processor" in refused.text
    with Processor(plain, table={}):
        bind(plain)


@case
def a_late_topic_gets_the_encoding_of_its_own_serdes():
    rows = [ROWS[0] | {"timestamp": 600_000}, ROWS[1] | {"timestamp": 1000}]
    late = coded(partitions=7)
    count = {"aggregate": {"name": "count", "window": {"type": "tumbling", "size": "1m"}, "fields": {"n": "count()"}}}

    with running(definition(coded(rows), topic(**KEEPS), count, late_topic=late)):
        equal(stored(late), stored(coded(rows[1:], 7)))


@case
def a_processor_keeps_to_bytes_until_it_asks_for_the_plugins():
    source = coded(ROWS)
    with Processor(source, table={}) as plain, Processor(source, table={}, topic_plugins=True) as decoding:
        equal(stored(plain.wait().output), stored(source))
        equal(values(read(decoding.wait().output)), [row["value"] for row in ROWS])
        equal([is_warned(plain.status()), is_warned(decoding.status())], [True, False])

        assert "topic_plugins" in call("PUT", plain.path, plain.specification | {"topic_plugins": True}, ok=409).text
        call("PUT", plain.path, plain.specification | {"topic_plugins": False}, ok=200)
        call("PUT", plain.path, plain.specification, ok=200)
        assert not is_warned(plain.status())


@case
def a_pipeline_of_an_earlier_release_ignores_plugins_until_it_is_applied_again():
    with own_node() as node:
        source, output = topic(), topic()
        pipeline = definition(source, output, {"filter": "true"})
        with running(pipeline) as name:
            path = f"/api/v1/pipelines/{name}"
            store_as_earlier_release(node, f"{name}.source")
            equal(call("PUT", path, pipeline, ok=200).json["action"], "none")
            settled(name)

            bind(output)
            write(source, [{"value": 1}])
            assert is_warned(settled(name))
            assert f"the plugins of topic {output} now apply" in call("PUT", path + "?dry_run=true", pipeline, ok=200).text

            call("PUT", path, pipeline, ok=200)
            write(source, [{"value": 1}])
            assert not is_warned(settled(name))
            equal(values(read(output, AS_BYTES)), [encoded(b"1"), encoded(b"\x01")])

        source, output = coded(), uncoded()
        pipeline = definition(source, output, TOTAL, {"map": 1})
        with running(pipeline) as name:
            path = f"/api/v1/pipelines/{name}"
            store_as_earlier_release(node, f"{name}.total")
            [loss] = call("PUT", path + "?dry_run=true", pipeline, ok=200).json["loses_state"]
            assert f"stored bytes of topic {source}" in loss, loss
            call("PUT", path, pipeline).problem(409, "needs_replay")

            call("POST", path + "/replay", {}, ok=200)
            assert is_warned(settled(name))

            equal(call("PUT", path + "?replay=true", pipeline, ok=200).json["action"], "replay")
            write(source, ROWS[:1])
            expect_records(output, KEYS[:1], [1])


@case
def produce_and_consume_keep_to_bytes_unless_they_are_asked_for_the_plugins():
    def run(*words, lines="", code=0):
        command = [server.binary(), *words, "--http", base(), "--bootstrap", node.bootstrap]
        ended = subprocess.run(command, input=lines, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)
        assert ended.returncode == code, ended
        return ended

    with own_node() as node:
        name, line = topic(3), 'globex={"z":1,"a":2}\n'
        run("wasm", "bind", name, "--value-serde", "json-binary-serde", "--partitioner", "dedicated-keys", "-c", "keys=acme,globex")

        assert "warning" not in run("topic", "produce", name, "-K", "=", "-H", "trace=7", "--plugins", lines=line).stderr
        assert "input line 1" in run("topic", "produce", name, "--plugins", lines="no JSON\n", code=1).stderr
        equal(stored(name), [(1, encoded(b"globex"), encoded(b"\x82\xa1z\x01\xa1a\x02"))])
        equal(headers(read(name)["records"][0]), {"trace": "7"})

        assert "has a serde" in run("topic", "produce", name, "-p", "1", lines="12\n").stderr
        as_bytes = run("topic", "consume", name, "--exit", "-f", "%v{hex} ")
        assert as_bytes.stdout == "82a17a01a16102 3132 " and "has a serde" in as_bytes.stderr, as_bytes

        decoded = run("topic", "consume", name, "--exit", "--plugins", "-f", "%k=%v\\n", code=1)
        assert decoded.stdout == line and "cannot decode offset 1" in decoded.stderr, decoded
