"""Trying a topic's plugins, a script's source, and the secrets of a binding. tests/cluster/scripts.py tests the rights."""

import json

from tests.clients.http.api import KEEPS, call, case, read, topic, write
from tests.clients.http.plugin_files import send_module, upload
from tests.clients.http.registry import AS_BYTES, equal
from tests.clients.http.rest_proxy import encoded
from tests.clients.http.script_cases import digests, example
from tests.clients.http.script_cases import upload as upload_script
from tests.clients.http.topic_plugin_cases import BROKEN
from tests.harness import server

JUDGE = """\
import { validator } from "millstream";
export default validator({
  name: "judge",
  validate(_topic, row) {
    if (row.json() === "loop") for (;;);
    console.log("saw", row.json());
    if (row.json() === "bad") throw new Error("schön wär's");
  },
});
"""
FAILS_TO_START = """\
import { partitioner } from "millstream";
export default partitioner({ name: "unready", partition: () => 0, start() {
  console.log("starting");
  throw new Error("not today");
} });
"""
BY_SECRET = """\
import { config, partitioner } from "millstream";
export default partitioner({
  name: "by-secret",
  parameters: { pin: { doc: "The partition.", secret: true } },
  partition: () => Number(config.pin ?? 0),
});
"""
INFLATING = """\
import { serde } from "millstream";
export default serde({ name: "inflating", encode: () => new Uint8Array(40_000), decode: () => 1 });
"""


def built_in(name):
    return send_module((server.ROOT / f"demo/{name}.wasm").read_bytes())


def attempt(name, **request):
    return call("POST", f"/api/v1/topics/{name}/plugins/test", request)


def tried(name, **request):
    answer = attempt(name, **request)
    assert answer.status == 200, answer.text
    return answer.json


def as_text(rows):
    return [{part: json.dumps(content) for part, content in row.items()} for row in rows]


def choices(modules):
    return {role: {"module": digest} for role, digest in modules.items()}


@case
def a_test_of_plugins_gives_the_bytes_and_partitions_of_a_binding():
    name = topic(5)
    serde = upload("json-binary-serde")
    modules = {"key_serde": serde, "value_serde": serde, "partitioner": built_in("dedicated-keys")}
    config = {"keys": "*"}  # The MessagePack of 42.
    rows = [{"key": key, "value": {"id": 2**60 + 1}} for key in ("a", "b", "42", 42, {"id": 7})] + [{"key": "a", "value": None}]

    *records, unencoded = tried(name, **choices(modules), config=config, records=[*as_text(rows), {"key": "bare"}])["records"]
    assert "not JSON" in unencoded["key"]["error"] and unencoded["chosen_partition"] is None, unencoded
    equal(read(name)["records"], [])

    call("PUT", f"/api/v1/topics/{name}/plugins", modules | {"config": config}, ok=201)
    places = write(name, rows)
    stored = {(record["partition"], record["offset"]): record for record in read(name, AS_BYTES)["records"]}
    for row, place, record in zip(rows, places, records, strict=True):
        equal((record["chosen_partition"], record["partition"], record["offset"]), (place["partition"], None, None))
        for part in ("key", "value"):
            equal(record[part] and record[part]["stored"], stored[place["partition"], place["offset"]][part])
            equal(record[part] and json.loads(record[part]["decoded"]), row[part])


@case
def a_test_of_plugins_reads_the_latest_records_of_all_partitions():
    name = topic(12, **KEEPS)
    modules = {"value_serde": upload("json-binary-serde")}
    call("PUT", f"/api/v1/topics/{name}/plugins", modules, ok=201)
    write(name, [{"key": "k", "value": number, "partition": number % 12, "timestamp": number} for number in range(150)])
    write(name, [{"value": BROKEN}], AS_BYTES)

    *records, broken = tried(name, **choices(modules))["records"]
    found = [(record["partition"], record["offset"], record["value"]["decoded"]) for record in records]
    equal(found, [(number % 12, number // 12, str(number)) for number in range(131, 150)])
    equal(records[0]["key"], {"stored": encoded(b"k"), "decoded": None, "error": None})
    assert broken["value"]["stored"] == BROKEN and "MessagePack" in broken["value"]["error"], broken


@case
def a_tested_script_prints_rejects_and_loops_without_being_stored():
    before = digests()
    rows = [{"value": value} for value in ("first", "bad", "third", "loop")]
    answer = tried(topic(), validator={"code": JUDGE + "// Never uploaded."}, records=as_text(rows))

    first, bad, third, loop = (record["rejection"] for record in answer["records"])
    assert first is None and third is None and "trapped" in loop, answer
    assert bad.startswith("schön wär's") and "script.js:7" in bad, bad

    # A call that is interrupted on a busy machine prints again.
    printed = dict.fromkeys(line["message"] for line in answer["logs"] if line["level"] == "info")
    equal(list(printed), ["saw first", "saw bad", "saw third"])
    assert digests() <= before


@case
def a_test_of_plugins_ends_at_its_size_limit():
    records = tried(topic(), value_serde={"code": INFLATING}, records=[{"value": "1"}] * 1000)["records"]
    equal(records[0]["value"]["decoded"], "1")
    assert records[-1]["value"]["error"].startswith("not tested"), records[-1]["value"]["error"]


@case
def plugins_that_do_not_load_or_start_are_named_with_their_line():
    name = topic()

    def errors(**request):
        answer = tried(name, records=[{"value": "1"}], **request)
        equal(answer["records"], [])
        return {error["role"]: error for error in answer["errors"]}, [line["message"] for line in answer["logs"]]

    found, _ = errors(value_serde={"code": "const a = 1;\nconst b = ;"}, key_serde={"module": "0" * 64})
    equal((found["value_serde"]["line"], found["value_serde"]["column"]), (2, 11))
    assert "script.js" not in found["value_serde"]["message"], found
    assert found["key_serde"]["line"] is None and "does not exist" in found["key_serde"]["message"], found

    unconfigured = {"module": example("required-fields")}
    found, printed = errors(partitioner={"code": FAILS_TO_START}, key_serde={"code": JUDGE}, validator=unconfigured)
    assert found["partitioner"]["line"] == 4 and "not today" in found["partitioner"]["message"], found
    assert "expected a serde" in found["key_serde"]["message"] and "requires `fields`" in found["validator"]["message"], found
    assert "starting" in printed, printed

    for choice in ({}, {"module": "0" * 64, "code": ""}, {"module": "short"}):
        equal(attempt(name, validator=choice).problem(422, "invalid_field")["field"], "validator")
    attempt(f"{name}-missing", validator=unconfigured).problem(404, "unknown_topic_or_partition")


@case
def a_test_never_gets_the_stored_secrets():
    name = topic(3)
    modules = {"partitioner": upload_script(BY_SECRET)}
    call("PUT", f"/api/v1/topics/{name}/plugins", modules | {"config": {"pin": "2"}}, ok=201)

    def chosen(**request):
        return tried(name, records=[{"value": "1"}], **choices(modules), **request)["records"][0]["chosen_partition"]

    equal(write(name, [{"value": 1}])[0]["partition"], 2)
    equal(chosen(), 0)
    equal(chosen(config={"pin": "1"}), 1)


@case
def only_a_javascript_file_has_a_source():
    equal(call("GET", f"/api/v1/modules/{upload_script(JUDGE)}/source", ok=200).json, {"code": JUDGE})
    call("GET", f"/api/v1/modules/{upload('json-binary-serde')}/source").problem(404, "no_source")
    call("GET", f"/api/v1/modules/{'0' * 64}/source").problem(404, "unknown_module")
