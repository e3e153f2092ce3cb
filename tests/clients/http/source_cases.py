"""The routes for sources, and the example of their page. `tests/cluster/sources.py` tests the signatures."""

import tempfile

from tests.clients.http.api import call, case, read, topic, values
from tests.clients.http.manual_cases import equal
from tests.clients.http.plugin_files import upload
from tests.clients.http.sink_cases import TOKEN, node_with_connection, sink_of
from tests.harness.manual import Page, Shell

SOURCE = "/api/v1/sources/shop"
UNUSED_URL = "http://127.0.0.1:1"
BEARER = {"authorization": f"Bearer {TOKEN}", "content-type": "application/json"}


def source_for(name, **webhook):
    return {"webhook": {"connection": "shop", "verify": "token"} | webhook, "key": "value.id", "to": name}


@case
def a_source_is_planned_applied_and_deleted():
    with node_with_connection(UNUSED_URL):
        name = topic()
        for webhook, cause in [({"connection": "crm"}, "has a URL"), ({"connection": "other"}, "other.secrets"), ({"verify": "standard"}, "base64")]:
            refused = call("PUT", SOURCE, source_for(name, **webhook), ok=422)
            assert cause in refused.json["detail"], refused.text
        equal("create", call("PUT", f"{SOURCE}?dry_run=true", source_for(name), ok=200).json["action"])
        call("POST", "/hooks/shop", {"id": 1}, BEARER).problem(404, "unknown_source")

        call("PUT", SOURCE, source_for(name, verify="github"), ok=201)
        equal(["`verify` changes from github to token"], call("PUT", SOURCE, source_for(name), ok=200).json["changes"])
        call("PUT", "/api/v1/sinks/shop", sink_of(name)).problem(409, "name_in_use")

        equal({"topic": name, "partition": 0, "offset": 0}, call("POST", "/hooks/shop", {"id": 1}, BEARER, ok=200).json)
        status = call("GET", f"{SOURCE}/status", ok=200).json
        equal((2, 1, []), (status["version"], status["requests"]["stored"], status["faults"]))
        equal([status], call("GET", "/api/v1/sources", ok=200).json["sources"])

        call("POST", "/hooks/shop", {"name": 2}, BEARER, ok=202)
        equal({"sent": 0, "rejected": 1, "skipped": 0, "remaining": 0}, call("POST", f"{SOURCE}/redrive", {}, ok=200).json)
        call("DELETE", SOURCE, ok=204)
        call("POST", f"{SOURCE}/redrive", {}).problem(404, "unknown_source")
        call("GET", f"{SOURCE}/status").problem(404, "unknown_source")


@case
def a_source_uses_the_serdes_of_its_topic():
    with node_with_connection(UNUSED_URL):
        name, serde = topic(), upload("json-binary-serde")
        call("PUT", f"/api/v1/topics/{name}/plugins", {"key_serde": serde, "value_serde": serde}, ok=201)
        call("PUT", SOURCE, source_for(name), ok=201)

        for value in ({"id": 7}, {"id": "7"}):
            call("POST", "/hooks/shop", value, BEARER, ok=200)
        call("POST", "/hooks/shop", b"\xff", BEARER, ok=202)
        page = read(name)
        equal(([7, "7"], [{"id": 7}, {"id": "7"}]), ([record["key"] for record in page["records"]], values(page)))


@case
def the_example_of_a_source_gives_the_results_that_its_page_shows():
    with (
        node_with_connection(UNUSED_URL) as node,
        tempfile.TemporaryDirectory() as directory,
        Shell(directory, node) as shell,
        Page("docs/processing/sources.md", shell) as page,
    ):
        assert f"shop.secrets={TOKEN}" in page.take("echo")
        page.skip("millstream serve")
        (shell.directory / "shop.yaml").write_text(page.block("# shop.yaml"))

        page.run("millstream apply")
        page.run("curl")
        equal(page.output(), page.run("topic consume"))
        assert "running" in shell.run(page.inline("millstream source status"))
        shell.run(page.inline("millstream source redrive"))
