"""JavaScript as a module and as a step of a pipeline. What a script can compute is tested without a node."""

import contextlib
import pathlib
import shutil
import tempfile

from tests.clients.http.api import TOPICS, call, case, own_node, read, topic, values, write
from tests.clients.http.pipeline_api_cases import YAML, millstream, new_name, settled
from tests.clients.http.processors import Processor, everything, headers, send, source
from tests.harness import server

JAVASCRIPT = {"content-type": "text/javascript; charset=utf-8"}
EXAMPLES = server.ROOT / "plugins/sdk/javascript/examples"
TOTALS = """\
pipelines:
  NAME:
    from: SOURCE
    steps:
      - script:
          name: total
          state: true
          code: |
            export default (record, state) => {
              state.total = (state.total ?? 0) + record.value;
              if (record.value < 0) throw new RangeError("no refunds");
              return state.total;
            };
    to: NAME-out
"""
SUMS = """\
pipelines:
  NAME:
    from: SOURCE
    steps:
      - script: |
          export default (record) => { console.log("saw", record.value); return record.value; };
      - aggregate:
          window: { type: tumbling, size: 1m }
          emit: final
          call_time: 5s
          config: { factor: 10 }
          code: |
            import { aggregator, config } from "millstream";
            console.log("loaded");
            export default aggregator({
              name: "sums",
              parameters: { factor: { doc: "Multiplies each sum.", secret: true } },
              read: (row) => row.json(),
              begin: () => 0,
              fold(sum, amount) {
                console.log("fold", amount);
                if (amount < 0) throw new RangeError("no refunds");
                return sum + amount;
              },
              merge: (left, right) => left + right,
              fire(firing, sum, output) {
                console.log("fire", sum, "by", config.factor);
                if (sum === 13) throw new Error("unlucky");
                output.emit(firing.key, String(sum * config.factor));
              },
            });
    to: NAME-out
"""
PAYMENTS = [("a", 1), ("a", -5), ("a", 2), ("b", 13)]
PAID_AT = 1_700_000_040_000
MISBEHAVING = """
import { transform } from "millstream";
const wishes = {
  loop() { for (;;); },
  memory() { for (const all = []; ; ) all.push(new Uint8Array(1 << 24)); },
  recursion() { return 1 + wishes.recursion(); },
  pattern: () => /^(a+)+$/.test("a".repeat(99) + "b"),
  flood() { for (;;) console.log("x".repeat(1000)); },
  output(output) { for (const bytes = new Uint8Array(1 << 20); ; ) output.emit(null, bytes); },
  file: () => require("fs").readFileSync("plugin.js"),
  fine() {},
};
export default transform({ name: "misbehaving", transform(row, output) { wishes[row.json()](output); output.forward(row); } });
"""


def upload(code):
    answer = call("POST", "/api/v1/modules", code.encode(), JAVASCRIPT)
    assert answer.status in (200, 201), answer.text
    return answer.json["sha256"]


def example(name):
    return upload((EXAMPLES / f"{name}.js").read_text())


def digests():
    return {module["sha256"] for module in call("GET", "/api/v1/modules", ok=200).json["modules"]}


def preview_payments(text, **fields):
    records = [{"key": key, "value": str(amount), "timestamp_ms": PAID_AT} for key, amount in PAYMENTS]
    return call("POST", "/api/v1/pipeline-preview", {"text": text, "records": records, **fields}, ok=200).json


def printed(step):
    return [line["message"] for line in step["logs"] if line["level"] == "info"]


@contextlib.contextmanager
def pipeline_file(input_topic, text=TOTALS):
    name = new_name()
    TOPICS.append(f"{name}-out")
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "totals.yaml")
        path.write_text(text.replace("NAME", name).replace("SOURCE", input_topic))
        try:
            yield name, path
        finally:
            call("DELETE", f"/api/v1/pipelines/{name}")


@case
def scripts_are_the_plugins_of_a_topic():
    name = topic(4)
    plugins = {"value_serde": example("packed-reading"), "partitioner": example("dedicated-keys"), "config": {"keys": "a,b"}}
    call("PUT", f"/api/v1/topics/{name}/plugins", plugins, ok=201)

    reading = {"sensor": 1, "degrees": 2.5}
    assert write(name, [{"key": "b", "value": reading}])[0]["partition"] == 1
    assert values(read(name)) == [reading]
    assert values(read(name, "?value_format=base64")) == ["AAFABAAAAAAAAA=="]

    name = topic()
    call("PUT", f"/api/v1/topics/{name}/plugins", {"validator": example("required-fields"), "config": {"fields": "id"}}, ok=201)
    write(name, [{"value": {"id": 1}}, {"value": {}}], ok=None)
    assert values(read(name)) == [{"id": 1}]


@case
def a_script_with_a_mistake_is_refused_and_not_stored():
    before = digests()
    for code, words in [
        (b"const a = 1;\nconst b = ;", "script.js:2:11"),
        (b'import _ from "lodash";', "lodash"),
        (b"const a = 1;", "export default"),
        ("export default 1;".encode("utf-16"), "not UTF-8"),
        (b" " * (2 << 20), "wasm build"),
    ]:
        detail = call("POST", "/api/v1/modules", code, JAVASCRIPT).problem(422, "invalid_script")["detail"]
        assert words in detail, detail
    assert digests() == before


@case
def a_misbehaving_script_loses_only_its_own_records():
    wishes = ["loop", "memory", "recursion", "pattern", "flood", "output", "file"]
    name = source()
    with Processor(name, module=upload(MISBEHAVING)) as processor:
        for wish in wishes:
            send(name, ("k", wish, 1))
            processor.wait()
            send(name, ("k", "fine", 1))
            processor.wait()
        assert processor.results() == [("k", "fine")] * len(wishes)
        assert [row["value"] for row in everything(processor.dead_letters)] == wishes


@case
def a_step_keeps_its_state_over_edits_and_names_the_line_of_its_file():
    input_topic = topic()
    before = digests()

    def pay(*amounts):
        write(input_topic, [{"key": "ada", "value": amount} for amount in amounts])
        settled(name)
        reason = headers(read(f"{name}.total-dead-letter")["records"][-1])["dead-letter.reason"]
        return values(read(f"{name}-out"))[-1], reason

    with pipeline_file(input_topic) as (name, path):
        millstream("apply", str(path))
        total, reason = pay(1, -5, 2)
        status = call("GET", f"/api/v1/pipelines/{name}/status", ok=200).json
        assert [step["summary"] for step in status["steps"] if step["kind"] == "script"] == ["JavaScript"], status["steps"]
        assert total == 3 and "line 11: RangeError: no refunds" in reason, (total, reason)
        [first] = digests() - before

        plan = call("POST", "/api/v1/pipeline-plan", {"text": path.read_text()}, ok=200).json
        assert plan["pipelines"][0]["action"] == "none", plan

        path.write_text("\n\n" + path.read_text().replace("return state.total", "return -state.total"))
        millstream("apply", str(path))
        total, reason = pay(-5, 4)
        assert total == -7 and "line 13: " in reason, (total, reason)
        [second] = digests() - before
        assert first != second

        call("POST", f"/api/v1/pipelines/{name}/replay", {}, ok=200)
        total, reason = pay(-5, 1)
        assert total == -8 and "line 13: " in reason, (total, reason)
    assert digests() == before


@case
def a_preview_runs_a_script_and_marks_its_mistake_without_storing_it():
    before = digests()
    text = f"from: {topic()}\nto: unused\nsteps:\n  - script: |\n      export default (record) =>\n        record.value * 2;\n"

    def preview(text):
        return call("POST", "/api/v1/pipeline-preview", {"text": text, "records": [{"value": "21"}]}, ok=200).json

    [step] = preview(text)["steps"]
    assert (step["kind"], values(step)) == ("script", ["42"]), step

    wrong = text.replace("* 2", "* ")
    [error] = preview(wrong)["errors"]
    assert (error["line"], error["column"]) == (6, 24), error
    assert call("PUT", f"/api/v1/pipelines/{new_name()}", wrong, YAML, ok=422).json["errors"] == [error]
    assert digests() == before


@case
def a_preview_shows_each_printed_line_once_and_at_its_own_step():
    before = digests()
    script, sums = preview_payments(SUMS)["steps"]

    assert printed(script) == ["saw 1", "saw -5", "saw 2", "saw 13"], script
    assert printed(sums) == ["loaded", "fold 1", "fold -5", "fold 2", "fold 13", "fire 3 by 10", "fire 13 by 10"], sums
    assert values(sums) == ["30"], sums

    refund, unlucky = (rejection["reason"] for rejection in sums["rejected"])
    assert "no refunds" in refund and "script:22" in refund and "script:28" in unlucky, sums
    assert [rejection["record"]["window"] for rejection in sums["rejected"]] == [None, sums["records"][0]["window"]], sums
    assert [line["message"] for line in sums["logs"] if line["level"] != "info"] == [refund, unlucky], sums
    assert digests() == before

    [total] = preview_payments(TOTALS.replace("state.total =", "console.log(record.value); state.total ="))["steps"]
    assert printed(total) == ["1", "-5", "2", "13"], total


@case
def a_preview_keeps_the_lines_of_a_step_that_does_not_start_or_finish():
    [error] = preview_payments(SUMS.replace('name: "sums"', "name: missing.name"))["errors"]
    assert error["line"] == 16 and error["message"].endswith("loaded"), error

    [error] = preview_payments(SUMS.replace('name: "sums"', 'name: "sums", start() { console.log("starting"); missing(); }'))["errors"]
    assert "script:16" in error["message"] and error["message"].endswith("starting"), error

    code = "function* large(record) { console.log(record.value); for (let n = 0; n < 9; n++) yield new Uint8Array(1 << 19); }; large"
    stopped = preview_payments(str({"from": "in", "to": "out", "steps": [{"script": {"code": code, "call_time": "5s"}}]}))
    assert any("stops at step 1" in warning for warning in stopped["warnings"]), stopped["warnings"]
    assert printed(stopped["steps"][0]) == ["1", "-5", "2", "13"]


@case
def code_replaces_a_module_and_keeps_its_secret():
    input_topic = source()
    before = digests()
    send(input_topic, *[(key, amount, PAID_AT) for key, amount in PAYMENTS[:3]])

    with pipeline_file(input_topic, SUMS) as (name, path):
        millstream("apply", str(path))
        call("POST", f"/api/v1/pipelines/{name}/close-windows", {}, ok=200)
        assert values(read(f"{name}-out")) == [30]
        [letter] = read(f"{name}.aggregate-dead-letter")["records"]
        assert "script:22" in headers(letter)["dead-letter.reason"], letter

        shown = call("GET", f"/api/v1/pipelines/{name}", ok=200).text
        assert 'factor: "<hidden>"' in shown, shown
        script, sums = preview_payments(shown, name=name)["steps"]
        [notice] = sums["logs"]
        assert printed(script) and values(sums) == ["30"] and "hidden secret" in notice["message"], sums
        assert preview_payments(shown.replace("sum * config", "config"), name=name)["steps"] == []
    assert digests() == before


@case
def a_step_gets_the_memory_that_it_sets_up_to_the_limit_of_the_node():
    def pipeline(**limits):
        step = {"code": "const table = new Uint8Array(80 << 20); export default () => table.length", "call_time": "5s", **limits}
        return {"from": input_topic, "to": "unused", "steps": [{"script": step}]}

    def preview(**limits):
        request = {"text": str(pipeline(**limits)), "records": [{"value": "1"}]}
        return call("POST", "/api/v1/pipeline-preview", request, ok=200).json

    input_topic = topic()
    assert "raise `memory` of the step" in preview()["errors"][0]["message"]
    assert values(preview(memory="128MiB")["steps"][0]) == [str(80 << 20)]
    assert "millstream.plugin.memory.max.bytes" in call("PUT", f"/api/v1/pipelines/{new_name()}", pipeline(memory="1GiB"), ok=422).text


@case
def expiry_counts_from_stream_time_and_closing_windows_does_not_move_it():
    input_topic = source()
    minute = 60_000
    start = 1_700_000_040_000
    steps = [
        {"filter": "value > 0"},
        {"script": {"state": True, "expire_after": "1h", "code": "(record, state) => state.n = (state.n ?? 0) + 1"}},
        {"aggregate": {"window": {"type": "tumbling", "size": "1m", "grace": "1h"}, "emit": "final", "fields": {"n": "max(value)"}}},
    ]
    # The filtered record moves stream time to minute 50, so the state of b lasts until minute 110.
    send(input_topic, ("a", 1, start), ("a", 0, start + 50 * minute), ("b", 1, start + minute))

    with pipeline_file(input_topic) as (name, _):
        call("PUT", f"/api/v1/pipelines/{name}", {"from": input_topic, "steps": steps, "to": f"{name}-out"}, ok=201)
        call("POST", f"/api/v1/pipelines/{name}/close-windows", {}, ok=200)
        send(input_topic, ("a", 1, start + 70 * minute), ("b", 1, start + 70 * minute))
        call("POST", f"/api/v1/pipelines/{name}/close-windows", {}, ok=200)

        results = sorted((row["key"], row["value"]["n"]) for row in read(f"{name}-out")["records"])
        assert results == [("a", 1), ("a", 1), ("b", 1), ("b", 2)], results
        assert not settled(name)["steps"][1].get("waiting")


@case
def a_node_is_not_healthy_while_it_compiles_the_modules_of_its_pipelines():
    with own_node() as node:
        pipeline = {"from": topic(), "steps": [{"script": "export default (record) => record.value"}], "to": new_name()}
        call("PUT", f"/api/v1/pipelines/{new_name()}", pipeline, ok=201)
        node.stop()
        shutil.rmtree(node.data_directory / "compiled")
        node.start()

        server.wait_for(lambda: call("GET", "/api/v1/cluster/health").json.get("healthy"), "the node is healthy", 200)
        since_restart = node.log_tail(1000).rpartition("shut down cleanly")[2]
        assert "module registered" in since_restart, since_restart
