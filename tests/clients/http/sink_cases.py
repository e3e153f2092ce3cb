"""The routes for sinks and connections, and the examples of their page. `tests/cluster/sinks.py` tests the delivery."""

import contextlib
import gzip
import pathlib
import tempfile

from tests.clients.http.api import call, case, own_node, topic, wait_ready, write
from tests.clients.http.manual_cases import equal
from tests.clients.http.plugin_files import upload
from tests.clients.http.raw_transactions import raw_producer
from tests.clients.http.registry import register
from tests.harness import server
from tests.harness.cluster import until
from tests.harness.manual import Page, Shell, read_line
from tests.harness.receiver import Receiver, Response

SINK = "/api/v1/sinks/notify"
TOKEN = "a-token-for-this-example"


@contextlib.contextmanager
def node_with_connection(url):
    """The connection `crm` leads to the URL, and `shop` sends webhooks."""
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory, "connections.properties")
        file.write_text(f"crm.url={url}\nshop.secrets={TOKEN}\n")
        with own_node({"millstream.connections.file": file}) as node:
            wait_ready()
            yield node


def sink_of(source, **http):
    return {"from": source, "start": "earliest", "http": {"connection": "crm"} | http}


def status_with(what, holds):
    return until(lambda: call("GET", f"{SINK}/status", ok=200).json, f"the sink {what}", holds)


@case
def a_sink_is_planned_applied_controlled_and_deleted():
    with Receiver() as receiver, node_with_connection(f"{receiver.url}/private?tenant=shop"):
        connections = call("GET", "/api/v1/connections", ok=200).json["connections"]
        equal([("crm", receiver.url, 0), ("shop", None, 1)], [(found["name"], found["origin"], found["secrets"]) for found in connections])
        call("POST", "/api/v1/connections/crm/check", {}, ok=200)
        call("POST", "/api/v1/connections/other/check", {}).problem(404, "unknown_connection")

        source = topic()
        write(source, [{"value": 1}])
        without_start = call("PUT", SINK, {"from": source, "http": {"connection": "crm"}}, ok=422)
        assert "start: latest" in without_start.json["detail"], without_start.text
        other_tenant = call("PUT", SINK, sink_of(source, path="/orders?tenant=other"), ok=422)
        assert "cannot set `tenant`" in other_tenant.json["detail"], other_tenant.text
        equal("create", call("PUT", f"{SINK}?dry_run=true", sink_of(source), ok=200).json["action"])
        call("GET", f"{SINK}/status").problem(404, "unknown_sink")

        receiver.answer = lambda _request: Response(500)
        call("PUT", SINK, sink_of(source), ok=201)
        equal("none", call("PUT", SINK, sink_of(source), ok=200).json["action"])
        call("PUT", SINK, sink_of(topic()), ok=422)
        call("GET", "/api/v1/processors/notify", ok=404)
        status_with("has a failing record", lambda status: [task["failing"] for task in status["tasks"]] == [1])

        equal({"partition": 0, "offset": 0}, call("POST", f"{SINK}/skip", {}, ok=200).json)
        status_with("has a dead letter", lambda status: (status["rejected"], status["lag"]) == (1, 0))
        call("POST", f"{SINK}/skip", {}).problem(409, "nothing_to_skip")

        receiver.answer = lambda _request: Response()
        equal("paused", call("POST", f"{SINK}/pause", {}, ok=200).json["state"])
        equal(1, call("POST", f"{SINK}/redrive", {}, ok=200).json["sent"])
        call("POST", f"{SINK}/resume", {}, ok=200)
        status_with("has delivered", lambda status: status["delivered"] == 1)
        equal(["notify"], [sink["name"] for sink in call("GET", "/api/v1/sinks", ok=200).json["sinks"]])

        call("DELETE", SINK, ok=204)
        call("GET", "/api/v1/topics/notify-changelog", ok=404)
        call("GET", "/api/v1/topics/notify-dead-letter", ok=200)


@case
def the_lag_of_a_sink_counts_neither_markers_nor_aborted_records():
    with Receiver() as receiver, node_with_connection(receiver.url), raw_producer() as producer:
        source = topic()
        producer.write(source, 1).commit()
        call("PUT", SINK, sink_of(source), ok=201)
        status_with("has delivered", lambda status: (status["delivered"], status["lag"]) == (1, 0))
        call("POST", f"{SINK}/pause", {}, ok=200)
        status_with("is paused", lambda status: [task["state"] for task in status["tasks"]] == ["paused"])

        producer.write(source, 2, 3).abort()
        producer.write(source, 4, 5, 6).commit()
        status_with("has three records to deliver", lambda status: status["lag"] == 3)

        call("POST", f"{SINK}/resume", {}, ok=200)
        status_with("has delivered them", lambda status: (status["delivered"], status["lag"]) == (4, 0))


@case
def a_sink_sends_a_value_with_a_schema_or_a_serde_as_json():
    with Receiver() as receiver, node_with_connection(receiver.url):
        with_schema, with_serde = topic(), topic()
        register(f"{with_schema}-value", '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}')
        write(with_schema, [{"value": {"id": 7}}], "?value_format=schema")
        call("PUT", f"/api/v1/topics/{with_serde}/plugins", {"value_serde": upload("json-binary-serde")}, ok=201)
        write(with_serde, [{"value": {"id": 8}}])

        for name, source in [("avro", with_schema), ("binary", with_serde)]:
            call("PUT", f"/api/v1/sinks/{name}", sink_of(source, path="/{id}", parameters={"id": "value.id"}), ok=201)
        equal({"/7": {"id": 7}, "/8": {"id": 8}}, {request.path: request.value for request in receiver.wait_delivered(2)})


@case
def a_file_has_what_a_serde_has_decoded_as_an_export_does():
    with tempfile.TemporaryDirectory() as directory, node_with_connection(f"file://{directory}"):
        name = topic(partitions=1)
        serde = upload("json-binary-serde")
        call("PUT", f"/api/v1/topics/{name}/plugins", {"key_serde": serde, "value_serde": serde}, ok=201)
        write(name, [{"key": key, "value": {"id": 8}} for key in ("ada", "42", 42, {"id": 7})])

        call("PUT", SINK, {"from": name, "start": "earliest", "files": {"connection": "crm", "every": "1s"}}, ok=201)
        status_with("has written its file", lambda status: status["delivered"] == 4)
        [file] = pathlib.Path(directory).rglob("*.jsonl.gz")
        equal(call("GET", f"/api/v1/topics/{name}/export", ok=200).body, gzip.decompress(file.read_bytes()))


@case
def the_examples_of_sinks_give_the_results_that_their_page_shows():
    port = server.claim_port()
    with (
        node_with_connection(f"http://127.0.0.1:{port}") as node,
        tempfile.TemporaryDirectory() as directory,
        Shell(directory, node) as shell,
        Page("docs/processing/sinks.md", shell) as page,
    ):
        for name in ("receiver.py", "large.yaml", "enrich.yaml"):
            (shell.directory / name).write_text(page.block(f"# {name}").replace("9000", str(port)))
        page.skip("millstream serve")

        with shell.terminal(f"{page.take('python3 receiver.py')} 2>/dev/null") as receiver:
            for words in ("apply large.yaml", "o1:", "o2:", "sink status"):
                page.run(words)
            equal(page.block("/hooks o1"), read_line(receiver, "the first request"))

            page.run("apply enrich.yaml")
            equal(page.block('"profile"'), page.run("topic consume"))

        replay = shell.run("millstream pipeline replay large --yes 2>&1")
        assert "notify" in replay, replay
