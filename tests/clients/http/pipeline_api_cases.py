"""The routes and the commands that plan, apply, try and manage pipelines. What their steps compute is tested elsewhere."""

import contextlib
import hashlib
import json
import pathlib
import secrets
import shutil
import subprocess
import tempfile
import textwrap

from tests.clients.http.api import (
    JSON,
    TOPICS,
    base,
    call,
    case,
    connection,
    own_node,
    read,
    records,
    topic,
    wait_ready,
    write,
)
from tests.clients.http.plugin_files import send_module
from tests.clients.http.processors import headers
from tests.clients.http.raw_transactions import raw_producer
from tests.harness import server
from tests.harness.cluster import until

YAML = {"content-type": "application/yaml"}
COMMAND_SECONDS_MAX = 200
KILLS_MAX = 20
TOTALS = """\
# What each user has paid.
from: {source}
steps:
  - filter: value.amount > 0
  - key: value.user
  - aggregate:
      name: paid
      window: {{ type: global }}
      fields:
        total: sum(value.amount)
to: {name}-out
"""


def new_name():
    return f"http-{secrets.token_hex(6)}"


def topics_of(prefix):
    return {it["name"]: it for it in call("GET", f"/api/v1/topics?prefix={prefix}", ok=200).json["topics"]}


def configs_of(name):
    return {it["name"]: it["value"] for it in call("GET", f"/api/v1/topics/{name}/configs", ok=200).json["configs"]}


def settled(name):
    """Waits until the pipeline has no lag, and returns that status."""
    last = {}

    def is_settled():
        last.update(call("GET", f"/api/v1/pipelines/{name}/status", ok=200).json)
        assert last["state"] != "failed", last
        return last["lag"] == 0

    server.wait_for(is_settled, f"{name} has no lag")
    return last


class Totals:
    def __init__(self):
        self.name, self.source = new_name(), topic(2)
        self.path, self.text = f"/api/v1/pipelines/{self.name}", TOTALS.format(name=self.name, source=self.source)
        TOPICS.append(f"{self.name}-out")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        call("DELETE", self.path)

    def put(self, query="", ok=None):
        return call("PUT", self.path + query, self.text, YAML, ok=ok)

    def edit(self, old, new):
        assert old in self.text
        self.text = self.text.replace(old, new)

    def post(self, verb):
        return call("POST", f"{self.path}/{verb}", {})

    def status(self):
        return call("GET", f"{self.path}/status", ok=200).json

    def pay(self, *amounts):
        write(self.source, [{"value": {"user": "ada", "shop": "corner", "amount": it}} for it in amounts])

    def results(self):
        """The latest total of each key. It is read once, so a lag of 0 that comes too early fails the test."""
        settled(self.name)
        return {it["key"]: it["value"]["total"] for it in read(f"{self.name}-out", "?from=earliest")["records"]}

    def versions(self):
        stages = [f"/api/v1/processors/{it['name']}" for it in self.status()["processors"]]
        return [call("GET", stage, ok=200).json["version"] for stage in stages]


@case
def the_lag_counts_neither_markers_nor_aborted_records():
    with Totals() as totals, raw_producer() as producer:
        totals.put(ok=201)
        totals.pay(1)
        settled(totals.name)
        totals.post("pause")

        def expect(lag, is_exact):
            until(totals.status, f"the lag is {lag}", lambda it: (it["lag"], it["lag_is_exact"]) == (lag, is_exact))

        producer.write(totals.source, 1, 2).abort()
        expect(0, True)
        producer.write(totals.source, 3, 4, 5).commit()
        expect(3, True)
        producer.write(totals.source, 6)
        expect(4, False)
        assert "lag at most 4" in millstream("pipeline", "status", totals.name)[0]


@case
def a_pipeline_is_planned_applied_edited_replayed_and_deleted():
    with Totals() as totals:
        name = totals.name
        plan = totals.put("?dry_run=true", ok=200).json
        assert (plan["action"], topics_of(name)) == ("create", {}), plan
        call("GET", totals.path).problem(404, "unknown_pipeline")
        assert totals.put(ok=201).json == plan
        assert {it["name"]: it["partitions"] for it in plan["create_topics"]} == dict.fromkeys(topics_of(name), 2), plan
        assert [it["name"] for it in plan["create_topics"] if not it["internal"]] == [f"{name}-out"], plan
        kept = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
        assert kept.items() <= configs_of(f"{name}.paid.repartition").items()
        totals.pay(10, -1, 5)
        assert totals.results() == {"ada": 15}
        status = totals.status()
        steps = [(it["kind"], it["line"], it["processor"], it["received"]) for it in status["steps"]]
        source, paid = f"{name}.source", f"{name}.paid"
        assert steps == [("filter", 4, source, 3), ("key", 5, source, 2), ("aggregate", 6, paid, 2)], status
        assert (status["state"], status["faults"], status["warnings"]) == ("running", [], []), status
        [listed] = [it for it in call("GET", "/api/v1/pipelines", ok=200).json["pipelines"] if it["name"] == name]
        assert (listed["from"], listed["steps"], listed["guarantee"]) == (totals.source, 3, "exactly_once"), listed

        assert totals.put("?replay=true", ok=200).json["action"] == "none"
        totals.edit("has paid", "has spent")
        assert (totals.put(ok=200).json["action"], totals.versions()) == ("update", [1, 1])
        answer = call("GET", totals.path, ok=200)
        assert (answer.text, answer.headers["content-type"]) == (totals.text, "application/yaml")
        totals.edit("> 0", "> 5")
        assert (totals.put(ok=200).json["version"], totals.versions()) == (2, [2, 1])
        totals.pay(5, 6)
        assert totals.results() == {"ada": 21}

        assert totals.post("pause").json["state"] == "paused"
        totals.edit("value.user", "value.shop")
        plan = totals.put("?dry_run=true", ok=200).json
        assert plan["needs_replay"] and "paid" in plan["loses_state"][0], plan
        totals.put().problem(409, "needs_replay")
        assert totals.put("?replay=true", ok=200).json["action"] == "replay"
        assert totals.status()["state"] == "paused"
        assert totals.post("resume").json["state"] != "paused"
        assert totals.results() == {"ada": 21, "corner": 16}
        assert totals.post("replay").json["version"] == 4
        assert totals.results()["corner"] == 16
        assert [it["code"] for it in totals.status()["warnings"]] == ["repeated_output"]

        call("DELETE", totals.path, ok=204)
        assert list(topics_of(name)) == [f"{name}-out"]
        call("GET", f"/api/v1/processors/{paid}").problem(404, "unknown_processor")


@case
def counts_include_unreadable_times_and_outlast_an_edit():
    with Totals() as totals:
        totals.edit("steps:", "time: value.amount\nsteps:")
        totals.put(ok=201)
        totals.pay(10, "yesterday")
        settled(totals.name)
        totals.edit("> 0", "> 5")
        totals.put(ok=200)
        totals.pay(20)
        first = settled(totals.name)["steps"][0]
        assert (first["received"], first["rejected"], first["passed"]) == (3, 1, 2), first


@case
def a_changelog_that_was_created_again_needs_a_replay_which_names_what_it_lacks():
    with Totals() as totals:
        changelog = f"{totals.name}.paid-changelog"
        totals.put(ok=201)
        write(totals.source, [{"partition": 0, "value": {"user": "ada", "amount": it}} for it in (1, 10)])
        assert totals.results() == {"ada": 11}
        call("DELETE", f"/api/v1/topics/{changelog}", ok=204)
        call("POST", "/api/v1/topics", {"name": changelog, "partitions": 2, "configs": {"cleanup.policy": "compact"}}, ok=201)
        until(lambda: totals.status()["faults"], "the loss is a fault", lambda it: "created again" in json.dumps(it))
        totals.put().problem(409, "needs_replay")
        call("DELETE", records(totals.source), {"partitions": [{"partition": 0, "before": 1}]}, ok=200)
        warnings = totals.put("?replay=true", ok=200).json["warnings"]
        assert any(f"the first records of {totals.source} are deleted" in it for it in warnings), warnings
        assert totals.results() == {"ada": 10}
        assert "deleted_unread" in [it["code"] for it in totals.status()["warnings"]]


@case
def totals_that_lack_all_records_of_a_partition_are_a_warning():
    with Totals() as totals:
        write(totals.source, [{"partition": it, "value": {"user": "ada", "amount": 1}} for it in (0, 1)])
        call("DELETE", records(totals.source), {"partitions": [{"partition": 0, "before": 1}]}, ok=200)
        totals.put(ok=201)
        assert totals.results() == {"ada": 1}
        assert "deleted_unread" in [it["code"] for it in totals.status()["warnings"]]


@case
def windows_that_lack_deleted_records_are_marked_with_and_without_a_repartition():
    for rekeys in (True, False):
        with Totals() as totals:
            totals.edit("type: global", "type: tumbling, size: 1m")
            if not rekeys:
                totals.edit("  - key: value.user\n", "")
            call("PATCH", f"/api/v1/topics/{totals.source}/configs", {"configs": {"retention.ms": "-1"}}, ok=204)
            payment = {"partition": 0, "key": "ada", "value": {"user": "ada", "amount": 1}}
            write(totals.source, [payment | {"timestamp": it} for it in (61_000, 62_000, 121_000)])
            call("DELETE", records(totals.source), {"partitions": [{"partition": 0, "before": 1}]}, ok=200)
            totals.put(ok=201)
            settled(totals.name)
            marks = [headers(it).get("window.partial") for it in read(f"{totals.name}-out", "?from=earliest")["records"]]
            assert marks == ["true", None], marks


@case
def a_pipeline_names_the_transaction_that_holds_back_its_lookup():
    table = topic()
    with Totals() as totals, raw_producer() as producer:
        producer.write(table, 0)
        call("PATCH", f"/api/v1/topics/{table}/configs", {"configs": {"cleanup.policy": "compact"}}, ok=204)
        totals.edit("to:", f"  - lookup: {{ topic: {table}, key: key, as: user }}\nto:")
        totals.put(ok=201)
        until(lambda: totals.status()["warnings"], "there is a warning", lambda it: f"{table}-0 is held back" in json.dumps(it))
        until(lambda: totals.status()["processors"][-1]["restoring_tasks"], "both tasks wait for the table", lambda count: count == 2)
        producer.commit()
        assert settled(totals.name)["warnings"] == []


@case
def dedupe_keeps_the_order_of_a_key():
    with Totals() as totals:
        totals.text = f"from: {totals.source}\nsteps:\n  - dedupe: {{ by: value, within: 1h }}\nto: {totals.name}-out\n"
        write(totals.source, [{"key": "ada", "value": it} for it in range(50) for _ in range(2)])
        totals.put(ok=201)
        settled(totals.name)
        assert [it["value"] for it in read(f"{totals.name}-out", "?from=earliest")["records"]] == list(range(50))


@case
def a_pipeline_that_cannot_run_is_refused_and_changes_nothing():
    with Totals() as totals:
        name, table, copy = totals.name, topic(), f"/api/v1/processors/{totals.name}.mine"

        def refusal(old, new, status, code):
            return call("PUT", totals.path, totals.text.replace(old, new), YAML).problem(status, code)

        def join(table, key):
            return f"steps:\n  - join: {{ topic: {table}, key: {key}, as: row }}"

        [error] = refusal("- filter", "- fitler", 422, "invalid_pipeline")["errors"]
        assert (error["line"], error["column"]) == (4, 5) and "filter" in error["message"], error
        assert "topics" in refusal(totals.source, f"{name}-none", 422, "unknown_topic")["detail"]
        lookup = f"steps:\n  - lookup: {{ topic: {table}, key: key, as: row }}"
        assert f"topic alter {table} --set cleanup.policy=compact" in refusal("steps:", lookup, 422, "invalid_field")["detail"]
        rows = topic(**{"cleanup.policy": "compact"})
        assert "`stable_key: true`" in refusal("steps:", join(rows, "value.email"), 422, "invalid_field")["detail"]
        for accepted in (join(rows, "value.email, stable_key: true"), join(rows, "key_json.id"), join(table, "value.email")):
            call("PUT", f"{totals.path}?dry_run=true", totals.text.replace("steps:", accepted), YAML, ok=200)
        for kind in ("text/plain", "application/xml"):
            answer = call("PUT", totals.path, totals.text, {"content-type": kind})
            assert "application/yaml" in answer.problem(415, "unsupported_media_type")["detail"]
        assert topics_of(name) == {}

        foreign = f"/api/v1/topics/{name}.paid.repartition"
        call("POST", "/api/v1/topics", {"name": f"{name}.paid.repartition"}, ok=201)
        totals.put().problem(409, "name_in_use")
        call("DELETE", totals.path).problem(404, "unknown_pipeline")
        call("DELETE", foreign, ok=204)
        back = {"input": table, "output": totals.source, "from": "latest", "rekey": {"field": ""}}
        for processor, to, status, code in (
            (copy, f"{name}-out", 409, "name_in_use"),
            (f"/api/v1/processors/{name}-back", table, 422, "invalid_field"),
        ):
            TOPICS.append(call("PUT", processor, back, ok=201).json["dead_letter_topic"])
            detail = refusal(f"{name}-out", to, status, code)["detail"]
            assert processor.rpartition("/")[2] in detail and "--allow" not in detail, detail
            call("DELETE", processor, ok=204)


@case
def the_parts_of_a_pipeline_change_only_with_it():
    with Totals() as totals:
        name, table = totals.name, topic(**{"cleanup.policy": "compact"})
        totals.edit("  - key:", f"  - lookup: {{ topic: {table}, key: value.user, as: row }}\n  - key:")
        totals.put(ok=201)
        source, paid = (f"/api/v1/processors/{name}.{it}" for it in ("source", "paid"))
        assert call("GET", paid, ok=200).json["pipeline"] == name
        copy = {"input": totals.source, "output": f"{name}-out", "from": "earliest", "rekey": {"field": ""}}
        for method, path, body in (
            ("PUT", paid, copy),
            ("PUT", f"/api/v1/processors/{name}.mine", copy),
            ("DELETE", paid, None),
            ("PUT", f"{paid}/shadow", {}),
            ("POST", f"{paid}/replay", {"from": "earliest"}),
            *(("POST", f"{paid}/{verb}", {}) for verb in ("pause", "resume", "rollback")),
        ):
            call(method, path, body).problem(409, "in_pipeline")
        repartition = f"{name}.paid.repartition"
        call("PUT", f"/api/v1/processors/{name}-mine", copy | {"output": repartition}).problem(422, "invalid_field")
        other = totals.text.replace(f"{name}-out", repartition)
        call("PUT", f"{totals.path}-other", other, YAML).problem(409, "name_in_use")
        call("DELETE", records(repartition), {"partitions": [{"partition": 0}]}).problem(409, "internal_topic")
        usage = call("GET", f"/api/v1/topics/{table}/usage", ok=200).json["processors"]
        assert usage == [{"name": f"{name}.source", "role": "lookup", "pipeline": name}], usage

        totals.pay(7)
        write(totals.source, [{"value": {"user": "bea"}}])
        rejecting = settled(name)["steps"][0]
        assert rejecting["rejected"] == 1 and "amount" in rejecting["last_rejection"], rejecting
        totals.edit("value.amount > 0", "'true'")
        totals.edit("  - lookup", "  - set:\n      amount: value.?amount.orValue(1)\n  - lookup")
        totals.put(ok=200)
        call("POST", f"{paid}/redrive", {}).problem(409, "repartitioned_input")
        assert call("POST", f"{source}/redrive", {}, ok=200).json["sent"] == 1
        assert totals.results() == {"ada": 7, "bea": 1}
        assert [it["value"] for it in call("GET", f"{paid}/state?key=ada", ok=200).json["entries"]] == [{"total": 7}]


@case
def a_pipeline_and_a_file_can_be_json():
    assert "pipelines" in call("GET", "/api/v1/pipeline-schema", ok=200).json["properties"]
    with Totals() as totals:
        pipeline = {"from": totals.source, "steps": [{"filter": "value.amount > 0"}], "to": f"{totals.name}-out"}
        text = json.dumps(pipeline, indent=1)
        call("PUT", totals.path, text, JSON, ok=201)
        answer = call("GET", totals.path, ok=200)
        assert (answer.text, answer.headers["content-type"]) == (text, "application/json")
        file = {"topics": {totals.source: {"partitions": 3}}, "pipelines": {totals.name: pipeline}}
        plan = call("POST", "/api/v1/pipeline-plan", {"text": json.dumps(file)}, ok=200).json
        assert [(it["current_partitions"], it["partitions"]) for it in plan["topics"]] == [(2, 3)], plan
        assert not plan["pipelines"][0]["needs_replay"] and topics_of(totals.source)[totals.source]["partitions"] == 2


FILE = """\
topics:
  NAME-logs: { partitions: 2, configs: { retention.ms: -1 } }
pipelines:
  NAME-counts:
    from: NAME-errors
    steps:
      - aggregate:
          window: { type: global }
          fields:
            errors: count()
    to: NAME-totals
  NAME-filter:
    # Only errors go on.
    from: NAME-logs
    steps:
      - wasm: { module: modules/route.wasm, config: { text: ERROR } }
    to: NAME-errors
"""


def millstream(*words, code=0):
    """Returns the standard output and the standard error."""
    command = [server.binary(), *words, "--http", base()]
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)
    assert ended.returncode == code, f"{words} exited with {ended.returncode}:\n{ended.stdout}{ended.stderr}"
    return ended.stdout, ended.stderr


@case
def the_commands_plan_a_whole_file_before_they_change_anything():
    name = new_name()
    counts, errors = f"{name}-counts", f"{name}-filter"
    TOPICS.extend(f"{name}-{it}" for it in ("logs", "errors", "totals"))
    with tempfile.TemporaryDirectory() as directory:
        path, text = pathlib.Path(directory) / "errors.yaml", FILE.replace("NAME", name)
        # An empty custom section makes it a module that the node does not have.
        module = (server.ROOT / "demo/route-by-text.wasm").read_bytes() + bytes([0, len(name) + 1, len(name)]) + name.encode()
        (path.parent / "modules").mkdir()
        (path.parent / "modules/route.wasm").write_bytes(module)
        module_path = f"/api/v1/modules/{hashlib.sha256(module).hexdigest()}"

        def run(command, *options, old="", new="", code=0):
            path.write_text(text.replace(old, new))
            return millstream(command, path, *options, code=code)

        _, told = run("apply", old="- aggregate", new="- agregate", code=1)
        assert f"{path}:7:9: " in told and "- agregate:" in told, told
        assert "does not exist" in run("apply", old=f"from: {name}-errors", new=f"from: {name}-none", code=1)[1]
        plan = json.loads(run("plan", "-o", "json")[0])
        assert ([it["name"] for it in plan["pipelines"]], plan["uploads"]) == ([errors, counts], ["modules/route.wasm"])
        assert topics_of(name) == {} and call("GET", module_path).status == 404

        run("apply")
        assert "nothing to change" in run("apply")[0]
        assert f"{path}:16:" in run("apply", old="text: ERROR", new="txet: ERROR", code=1)[1]
        assert configs_of(f"{name}-logs")["retention.ms"] == "-1"
        call("DELETE", module_path).problem(409, "module_in_use")
        write(f"{name}-logs", [{"key": "web", "value": it} for it in ("ERROR a", "INFO b", "ERROR c")])
        settled(errors)
        settled(counts)
        assert read(f"{name}-totals", "?from=earliest")["records"][-1]["value"] == {"errors": 2}
        assert "key: key" in run("apply", old="topics:", new=f"topics:\n  {name}-errors: {{ partitions: 3 }}", code=1)[1]
        run("apply", old="partitions: 2", new="partitions: 3")
        assert "keeps its 3 partitions" in run("apply")[1]
        assert "--replay" in run("apply", old="count()", new="count(key == 'web')", code=1)[1]
        assert "is replaying" in run("apply", "--replay", old="count()", new="count(key == 'web')")[1]

    assert millstream("pipeline", "show", errors)[0].startswith("# Only errors go on.\nfrom:")
    millstream("pipeline", "pause", counts)
    assert [counts, "paused", "2"] in [line.split()[:3] for line in millstream("pipeline", "list")[0].splitlines()]
    millstream("pipeline", "resume", counts)
    assert "--yes" in millstream("pipeline", "replay", errors, code=1)[1]
    assert f"{counts}.aggregate reads" in millstream("pipeline", "replay", errors, "--yes")[1]
    status, _ = millstream("pipeline", "status", counts)
    assert "RECEIVED" in status and f"repeated_input in {counts}.aggregate" in status and "--allow" not in status, status
    for pipeline in (counts, errors):
        millstream("pipeline", "delete", pipeline, "--yes")
    assert sorted(topics_of(name)) == [f"{name}-{it}" for it in ("errors", "logs", "totals")]
    call("DELETE", module_path, ok=204)


def kill_during(node, totals, method, route):
    """Kills the node as soon as it shows the change as unfinished, or else after the change. Returns the next status."""
    version = totals.status()["version"]

    def status():
        answer = call("GET", f"{totals.path}/status")
        return answer.json if answer.status == 200 else None

    with contextlib.closing(connection()) as asking:
        asking.request(method, totals.path + route, "{}", JSON)
        server.wait_for(lambda: not (it := status()) or it["faults"] or it["version"] > version, "the change has begun")
        node.kill()
    node.start()
    wait_ready()
    return status()


@case
def an_interrupted_change_is_a_fault_until_the_next_apply():
    with own_node() as node, Totals() as totals:
        totals.put(ok=201)
        totals.pay(10, 5)
        for method, route in (("POST", "/replay"), ("DELETE", "")):
            for _ in range(KILLS_MAX):
                assert totals.results() == {"ada": 15}
                status = kill_during(node, totals, method, route)
                if status and any(it["code"] == "unfinished_change" for it in status["faults"]):
                    break
                assert totals.put().status in (200, 201)
            else:
                raise AssertionError(f"no kill has interrupted {method} {route}")
            found = status["state"], status["lag"], [it["code"] for it in status["faults"]]
            assert found == ("failed", None, ["unfinished_change"]), status
            assert {it["state"] for it in status["processors"]} <= {"paused", "failed"}, status
            assert totals.name in call("GET", "/api/v1/cluster/health", ok=200).text
            totals.post("resume").problem(409, "unfinished_change")
            assert totals.put().status in (200, 201)
        totals.pay(1)
        assert (totals.results(), totals.status()["faults"]) == ({"ada": 16}, [])


def preview(text, **fields):
    return call("POST", "/api/v1/pipeline-preview", {"text": text, **fields}, ok=200).json


def shown(samples):
    return [(it["key"], json.loads(it["value"])) for it in samples]


@case
def a_preview_shows_the_headers_that_a_step_sets():
    text = json.dumps({"from": topic(1), "steps": [{"headers": {"tenant": "value.tenant"}}], "to": new_name()})
    found = preview(text, records=[{"value": '{"tenant":"eu"}'}])

    assert found["input"][0]["headers"] == [], found
    assert found["steps"][0]["records"][0]["headers"] == [{"name": "tenant", "value": "eu"}], found


@case
def a_pipeline_reads_several_topics():
    name, web, app = new_name(), topic(2), topic(3)
    write(web, [{"key": "ada", "value": 1}] * 2)
    write(app, [{"key": "ada", "value": 10}, {"key": "ada", "value": 0}])
    TOPICS.append(output := f"{name}-out")
    fields = {"total": "sum(value.n)", "topics": "count_distinct(value.from)"}
    session = {"aggregate": {"window": {"type": "session", "gap": "1h"}, "emit": "final", "fields": fields}}
    wanted = {"from": [web, app], "steps": [{"filter": "value > 0"}, {"map": {"n": "value", "from": "topic"}}, session], "to": output}
    expected, path = {"total": 12, "topics": 2}, f"/api/v1/pipelines/{name}"

    assert shown(preview(json.dumps(wanted))["steps"][-1]["records"]) == [("ada", expected)]
    given = preview(json.dumps(wanted), records=[{"topic": app, "key": "a", "value": "1"}])
    assert shown(given["steps"][1]["records"]) == [("a", {"n": 1, "from": app})]

    call("PUT", path, wanted, ok=201)
    try:
        call("POST", f"{path}/close-windows", {}, ok=200)
        status = settled(name)
        assert [row["value"] for row in read(output)["records"]] == [expected]
        assert (status["from"], status["inputs"]) == (web, [web, app])
        assert [(step["received"], step["passed"]) for step in status["steps"]] == [(4, 3), (3, 3), (3, 1)], status
        assert call("PUT", f"{path}?dry_run=true", {**wanted, "from": [app, web]}, ok=200).json["needs_replay"] is False
        assert call("PUT", f"{path}?dry_run=true", {**wanted, "from": web}, ok=200).json["needs_replay"] is True
    finally:
        call("DELETE", path, ok=204)


@case
def a_preview_shows_the_records_after_each_step_and_changes_nothing():
    name, kept = new_name(), {"retention.ms": "-1"}
    orders, users, rates = topic(2, **kept), topic(2, **{"cleanup.policy": "compact"}), topic(3, **kept)
    amounts = [{"amount": 1000}] * 50 + [{"amount": 0}] * 97 + [{"amount": 2}, {}, {"amount": 3}]
    write(orders, [{"partition": n % 2, "key": "ada", "value": it, "timestamp": 60_000 + n} for n, it in enumerate(amounts)])
    write(users, [{"key": "ada", "value": "Paris"}, {"key": "ada", "value": "London"}])
    write(rates, [{"key": "ada", "value": 10, "timestamp": 0}])
    fields = {"total": "sum(value.amount * value.rate)"}
    steps = [
        {"filter": "value.amount > 0"},
        {"join": {"topic": rates, "as": "rate"}},
        {"aggregate": {"window": {"type": "tumbling", "size": "1m"}, "emit": "final", "fields": fields}},
        {"lookup": {"topic": users, "key": "key", "as": "city"}},
    ]
    text = json.dumps({"pipelines": {name: {"from": orders, "steps": steps, "to": f"{name}-out"}}}, indent=1)
    found = preview(text)
    assert found["errors"] == [] and [it["timestamp_ms"] for it in found["input"]] == list(range(60_050, 60_150)), found
    counts = [(it["kind"], len(it["records"]), len(it["rejected"])) for it in found["steps"]]
    assert counts == [("filter", 2, 1), ("join", 2, 0), ("aggregate", 1, 0), ("lookup", 1, 0)], found
    [rejected], [result] = found["steps"][0]["rejected"], found["steps"][3]["records"]
    assert "amount" in rejected["reason"] and rejected["record"]["value"] == "{}", rejected
    assert shown([result]) == [("ada", {"total": 50, "city": "London"})], result
    assert result["window"] == {"start_ms": 60_000, "end_ms": 120_000}, result
    assert [it.split()[:2] for it in found["warnings"]] == [["step", "join"], ["step", "aggregate"]], found["warnings"]

    found = preview(text, name=name, records=[{"key": "ada", "value": '{"amount":7}'}, {"key": "bea", "value": '{"amount":1}'}])
    assert shown(found["steps"][3]["records"]) == [("ada", {"total": 70, "city": "London"})], found
    assert topics_of(name) == {} and call("GET", f"/api/v1/pipelines/{name}").status == 404


@case
def a_preview_names_mistakes_and_topics_that_are_missing_empty_or_too_large():
    missing, empty, large = new_name(), topic(), topic()
    text = f"from: {missing}\nsteps:\n  - lookup: {{ topic: {empty}, key: key, as: row }}\nto: out\n"
    found = preview(text.replace("lookup", "lokup"))
    assert [(it["line"], it["column"]) for it in found.pop("errors")] == [(3, 5)]
    assert found == {"warnings": [], "input": [], "steps": []}, found
    found = preview(text)
    assert found["warnings"] == [f"topic {missing} does not exist", f"topic {empty} has no records"], found
    assert (found["errors"], found["input"], found["steps"][0]["records"], topics_of(missing)) == ([], [], [], {}), found
    body = {"text": text, "records": [{"timestamp_ms": -1}]}
    call("POST", "/api/v1/pipeline-preview", body).problem(422, "invalid_field")

    # A hundred lookups leave 500 records for each of their topics.
    write(large, [{"key": str(n), "value": n} for n in range(501)])
    tables = [large, *(f"{missing}-{n}" for n in range(99))]
    steps = [{"lookup": {"topic": it, "key": "key", "as": "row"}} for it in tables]
    given = [{"key": key, "value": "{}"} for key in ("499", "500")]
    found = preview(json.dumps({"from": empty, "steps": steps, "to": "out"}), records=given)
    assert shown(found["steps"][0]["records"]) == [("499", {"row": 499}), ("500", {"row": None})], found["steps"][0]
    assert any(f"only 500 records of topic {large}" in it for it in found["warnings"]), found["warnings"]


MODULE_STEPS = """\
from: logs
steps:
  - wasm: { module: modules/route.wasm, config: { text: ERROR } }
  - aggregate: { window: { type: tumbling, size: 1m }, emit: final, module: window-aggregates, config: { aggregate: count } }
to: errors
"""


@case
def modules_run_in_a_preview_and_in_a_test_without_a_node():
    rows = [{"key": "web", "value": it} for it in ('"ERROR a"', '"INFO b"', '"ERROR c"', None)]
    files = {"modules/route.wasm": "route-by-text", "window-aggregates": "window-aggregates"}
    modules = {path: send_module((server.ROOT / f"demo/{name}.wasm").read_bytes()) for path, name in files.items()}
    found = preview(MODULE_STEPS, modules=modules, records=rows)
    assert shown(found["steps"][1]["records"]) == [("web", 2)] and len(found["steps"][0]["rejected"]) == 1, found
    assert [it["line"] for it in preview(MODULE_STEPS, records=rows)["errors"]] == [3, 4]
    [error] = preview(MODULE_STEPS.replace("ERROR", "ERROR, others: keep"), modules=modules, records=rows)["errors"]
    assert error["line"] == 3 and "drop or route" in error["message"], error

    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory) / "errors.yaml"
        path.write_text("pipelines:\n  errors:\n" + textwrap.indent(MODULE_STEPS, "    "))
        (path.parent / "modules").mkdir()
        shutil.copy(server.ROOT / "demo/route-by-text.wasm", path.parent / "modules/route.wasm")
        steps = [{"send": rows, "expect": [{"key": "web", "value": 2}], "rejected": ["the value is null"]}]
        tests = [{"name": "counts", "steps": steps}, {"name": "forgets", "steps": [{"send": rows[:1]}]}]
        path.with_name("errors.test.yaml").write_text(json.dumps({"tests": tests}))
        report, _ = millstream("pipeline", "test", path, code=1)
        assert report.startswith("ok counts\nFAILED forgets\n") and '+ { key: "web", value: "1"' in report, report
