"""The tutorials of the manual that need one node. Each command is read from its page.

The scenarios `readme` and `cluster` of tests/install run the commands that start nodes on the default ports.
"""

import contextlib
import csv
import itertools
import json
import os
import re
import select
import shutil
import subprocess
import tempfile

from tests.clients.http.api import call, case, own_node, read, values, wait_ready, write
from tests.clients.http.plugin_files import upload
from tests.clients.http.raw_transactions import raw_producer
from tests.harness import server
from tests.harness.manual import Page, Shell, blocks, commands_in, read_line


@contextlib.contextmanager
def reader():
    """Yields a shell in an empty directory, with a new node."""
    with own_node() as node, tempfile.TemporaryDirectory() as directory, Shell(directory, node) as shell:
        wait_ready()
        yield shell


def equal(expected, found):
    assert expected == found, f"expected {expected!r}, found {found!r}"


def create(*names, **configs):
    for name in names:
        call("POST", "/api/v1/topics", {"name": name, "partitions": 1, "configs": configs}, ok=201)


def wait_for_json(shell, command, accept):
    return json.loads(shell.until(command, lambda output: accept(json.loads(output))))


def wait_for_records(shell, command, expected):
    wait_for_json(shell, command, lambda page: values(page) == expected)


def consume(shell, topic, count):
    return shell.run(f"millstream topic consume {topic} -n {count} -f '%k %v\\n'").splitlines()


def first_example(page):
    """Runs the commands up to the first `topic consume`. The page shows what they print, apart from `wasm` tables."""
    printed = command = ""
    while "topic consume" not in command:
        output = page.shell.run(command := page.take(""))
        printed += "" if command.startswith("millstream wasm") else output
    equal(page.output(), printed)


def keys(state):
    return [entry["key"] for entry in state["entries"]]


def deployment(name):
    return call("GET", f"/api/v1/processors/{name}", ok=200).json


def pipeline_examples(page):
    """Saves each YAML file of the page, and runs the commands between it and the next output. Returns the names of the files."""
    names, printed = [], ""
    for language, text in blocks(page.name):
        if language == "yaml":
            names.append(text.split("\n", 1)[0].removeprefix("# "))
            (page.shell.directory / names[-1]).write_text(text)
        elif language == "sh" and "millstream apply" in text:
            outputs = [(it, page.run(it)) for it in commands_in(text)]
            printed = "".join(output for command, output in outputs if re.search("topic (consume|export)", command))
        elif language == "text":
            # The keys of a window have no order.
            equal(sorted(text.splitlines()), sorted(printed.splitlines()))
            printed = ""
    equal("", printed)
    return names


@case
def the_examples_of_the_readme_give_the_results_that_it_shows():
    def has_totals(*totals):
        return lambda page: [value["total"] for value in values(page)] == list(totals)

    with reader() as shell, Page("README.md", shell) as page:
        page.skip("make run", "make test", "cargo install", "millstream serve", "make cluster")
        page.run("export PATH")
        total_a_file(page, shell)

        page.run('"name":"orders"')
        equal(4, page.json("/ingest")["written"])
        wait_for_json(shell, page.take("/records"), has_totals(19.99, 8, 5.5, 120))
        wait_for_json(shell, page.take("/search"), has_totals(120))

        page.run("millstream apply")
        equal(page.output(), page.run("topic consume"))


def total_a_file(page, shell):
    page.run("> receipts.csv")
    page.run("topic load")
    by_shop = [page.take(text) for text in ("millstream apply", "close-windows", "topic export")]
    # A comment gives the step for a file without a key.
    overall = [re.sub(r"key: .*# .* key:", "key:", command).replace("totals", "overall") for command in by_shop]
    for command in by_shop + overall:
        shell.run(command)

    expected = '"key","day","total","rows"\n"{}","2025-03-01",45.5,1\n"{}","2025-03-02",38.75,2\n'
    equal(expected.format("(none)", "Oslo"), (shell.directory / "totals.csv").read_text("utf-8-sig"))
    equal(expected.format("all", "all"), (shell.directory / "overall.csv").read_text("utf-8-sig"))


@case
def the_tutorial_turns_a_file_into_the_totals_that_it_shows():
    with reader() as shell, Page("docs/start/tutorial.md", shell) as page:
        page.run_all()
        shell.run(page.inline("millstream pipeline status"))


@case
def the_recipes_for_pipelines_give_the_results_that_their_page_shows():
    with reader() as shell, Page("docs/reference/pipelines.md", shell) as page:
        with Page("docs/processing/recipes.md", shell) as recipes:
            names = pipeline_examples(recipes)
        equal(14, len(names))
        shell.run(page.take("close-windows").replace("NAME", "visits"))
        equal([2, 1], [visit["pages"] for visit in values(read("visits"))])
        with Page("docs/processing/testing.md", shell) as testing:
            (shell.directory / "count.test.yaml").write_text(testing.block("# count.test.yaml"))
            equal("1 passed, 0 failed", testing.run("pipeline test").splitlines()[-1])
        for name in names:
            shell.run(page.inline("millstream plan").replace("FILE", name))
            shell.run(page.inline("millstream apply").replace("FILE", name))
            status = call("GET", f"/api/v1/pipelines/{name.removesuffix('.yaml')}/status", ok=200).json
            equal((1, [], 0), (status["version"], status["faults"], sum(it["rejected"] for it in status["steps"])))


@case
def the_nexmark_example_gives_the_results_that_its_page_shows():
    with reader() as shell, Page("examples/nexmark/README.md", shell) as page:
        shutil.copytree(server.ROOT / "examples/nexmark", shell.directory, dirs_exist_ok=True)
        page.run_all()


@case
def the_pipeline_of_the_page_on_reprocessing_is_corrected_redriven_and_replayed():
    with reader() as shell, Page("docs/processing/reprocessing.md", shell) as page:
        page.run_all()


@case
def the_examples_of_single_processors_give_results():
    with reader() as shell, Page("docs/processing/single-processors.md", shell) as page:
        first_example(page)
        reprocess(page, shell)
        redrive(shell)
        route_to_two_outputs(page, shell)
        deploy_tables_and_joins(page, shell)


def reprocess(page, shell):
    results, first = consume(shell, "delays-by-airport", 3), deployment("delays")["module"]
    page.run("wasm replay")
    equal(results, consume(shell, "delays-v2", 3))
    # An empty custom section changes only the digest.
    module = (server.ROOT / "demo/delay-statistics.wasm").read_bytes() + b"\0\3\2v2"
    (shell.directory / "delay-statistics-v2.wasm").write_bytes(module)
    page.run("wasm shadow")
    second = deployment("delays-shadow")["module"]
    assert second != first
    equal(results, consume(shell, "delays-shadow-output", 3))
    shell.until(page.take("wasm compare"), lambda output: output == "3 same, 0 changed, 0 missing, 0 extra\n")
    page.run("wasm promote")
    equal(second, deployment("delays")["module"])
    call("GET", "/api/v1/processors/delays-shadow", ok=404)
    page.run("wasm rollback")
    equal(first, deployment("delays")["module"])


def redrive(shell: Shell) -> None:
    write("departures", [{"key": "SFO", "value": {"delay": "unknown"}}])
    consume(shell, "delays-dead-letter", 1)
    equal(1, call("POST", "/api/v1/processors/delays/redrive", {}, ok=200).json["sent"])
    equal([10, 30, 5, "unknown", "unknown"], [value["delay"] for value in values(read("departures"))])


def route_to_two_outputs(page, shell):
    create("logs")
    page.run("--extra-output")
    shell.run("printf '%s\\n' 'INFO started' 'ERROR disk full' | millstream topic produce logs --key host")

    equal(["host ERROR disk full"], consume(shell, "errors", 1))
    equal(["host INFO started"], consume(shell, "other-logs", 1))


def deploy_tables_and_joins(page, shell):
    create("stock-changes", "clicks", "orders", "customers")
    page.run("--table")
    write("stock-changes", [{"key": "item-7", "value": count} for count in (5, 4)])
    equal(["item-7 5", "item-7 4"], consume(shell, "stock", 2))
    wait_for_json(shell, page.take("/state"), lambda state: [it["value"] for it in state["entries"]] == [4])
    page.run("--rekey")
    shell.run("""echo '{"user":"ada"}' | millstream topic produce clicks""")
    equal(['ada {"user":"ada"}'], consume(shell, "clicks-by-user", 1))
    write("customers", [{"key": "ada", "value": "London"}])
    page.run("--join")
    write("orders", [{"key": "ada", "value": 1}, {"key": "bea", "value": 2}])
    equal(['ada [1,"London"]', "bea [2,null]"], sorted(consume(shell, "enriched-orders", 2)))


@case
def a_single_processor_counts_sessions():
    with reader() as shell:
        create("clicks")
        shell.run(
            "millstream wasm deploy visits --module window-aggregates --config aggregate=count --guarantee exactly_once"
            " --input clicks --output-topic visits --window session --gap 30m --grace 1m --emit final"
        )

        shell.run("seq 2 | millstream topic produce clicks --key ada --timestamp -2h")
        shell.run("echo 3 | millstream topic produce clicks --key ada")
        equal(["ada 2"], consume(shell, "visits", 1))


@case
def the_examples_of_windows_joins_and_state_queries_give_results():
    with reader() as shell:
        for name in ("docs/processing/windows.md", "docs/processing/joins.md"):
            with Page(name, shell) as page:
                page.run_all()

        with Page("docs/processing/processors.md", shell) as page:
            write("clicks", [{"partition": 2, "key": key, "value": "home"} for key in ("bea", "cy")])
            for text, key, absent in (("key=", "ada", "bea"), ("partition=", "bea", "cy")):
                state = wait_for_json(shell, page.take(text), lambda found: key in keys(found))
                assert absent not in keys(state), state


@case
def the_example_of_rows_that_change_gives_its_results():
    with reader() as shell, Page("docs/processing/changing-rows.md", shell) as page:
        printed = [page.run(command) for command in list(page.remaining)][-1]

    assert f"```text\n{printed}```" in (server.ROOT / page.name).read_text(), printed


@case
def the_examples_of_validators_serdes_and_partitioners_need_no_files():
    with reader() as shell:
        for name in ("docs/processing/validators.md", "docs/processing/topic-plugins.md"):
            with Page(name, shell) as page:
                first_example(page)

        equal(["gaZhbW91bnQM"], values(read("events", "?value_format=base64")))


@case
def the_examples_of_records_and_consumers_over_http_work():
    with reader() as shell:
        with Page("docs/guides/http-records.md", shell) as page:
            equal(3, page.json('"name":"hello"')["partitions"])
            equal([0], [it["offset"] for it in page.json('"records"')["offsets"]])
            wait_for_records(shell, page.take("/records"), [{"n": 1}])
            equal({"n": 1}, page.json("/latest")["value"])
            with Page("docs/guides/http-consumers.md", shell) as consumers:
                consume_in_a_group(consumers, shell)
            write_and_export(page, shell)
            assert all(value == "new" for value in values(json.loads(follow(shell, page.take("wait=")))))
            events = follow(shell, page.take("text/event-stream"), until='"value":"new"')
            assert "event: record" in events and '"n":' not in events, events


def consume_in_a_group(page, shell):
    page.run("consumer=")
    wait_for_records(shell, page.take("/poll"), [{"n": 1}])
    equal(1, sum(it["offset"] for it in page.json("/commit")["offsets"]))
    equal("", page.run("DELETE"))
    call("POST", "/api/v1/groups/billing/consumers/worker-1/commit", {}).problem(404, "unknown_consumer")


def write_and_export(page, shell):
    (shell.directory / "photo.jpg").write_bytes(b"\xff\xd8\xff")
    page.run("photo.jpg")
    (photo,) = [it for it in read("hello", "?value_format=base64")["records"] if it["key"] == "photo-1"]
    equal(("/9j/", [{"name": "source", "value": "camera"}]), (photo["value"], photo["headers"]))
    *shown, summary = map(json.loads, page.block('"done"').splitlines())
    *reports, last = map(json.loads, page.run("x-ndjson").splitlines())
    equal(([list(it) for it in shown], summary), ([list(it) for it in reports], last))
    wait_for_records(shell, page.take("/search"), [{"n": 2}, {"n": 1}])
    page.run("hello.ndjson")
    exported = [json.loads(line) for line in (shell.directory / "hello.ndjson").read_text().splitlines()]
    equal([1, 2, 3], sorted(it["value"]["n"] for it in exported if it["key"] != "photo-1"))
    page.run("hello.csv")
    table = csv.DictReader((shell.directory / "hello.csv").read_text(encoding="utf-8-sig").splitlines())
    equal(["", "1", "2", "3"], sorted(line["value.n"] for line in table))


def follow(shell, command, until=None):
    """Returns the output of a read from the end of `hello`. Its start is not observable, so the writes are repeated."""
    output = ""
    with shell.terminal(command) as process:

        def has_read():
            nonlocal output
            write("hello", [{"value": "new"}])
            if not select.select([process.stdout], [], [], 0)[0]:
                return False
            output += (part := process.stdout.read(1 << 16).decode())
            return not part or (until and until in output)

        server.wait_for(has_read, command)
    assert not until or until in output, output
    return output


@case
def the_workers_of_the_queues_page_work():
    with reader() as shell, Page("docs/guides/queues.md", shell) as page:
        page.skip("kafka-console-share-consumer")
        for text in ("topic create", "/records", "queue=", "/settings", "/receive"):
            page.run(text)
        equal({"acknowledged": 1, "failed": []}, page.json("/acknowledge"))
        write("jobs", [{"value": "no job"}])
        with shell.terminal(f"no_proxy='*' python3 - <<'END'\n{page.block('urllib')}END") as worker:
            equal("mail to bob\n", read_line(worker, "the worker"))
            wait_for_json(shell, page.take("curl $queue"), lambda it: (it["lag"], it["dead_letter_topic_records"]) == (0, 1))
        equal(True, "go to topic dlq.jobs" in page.run("group describe"))
        page.run("consume dlq.jobs")
        wait_for_json(shell, "curl $queue", lambda it: it["lag"] == 1)


@case
def the_examples_of_transactions_work():
    with reader() as shell, Page("docs/guides/transactions.md", shell) as page:
        for name in ("orders", "audit", "invoices"):
            page.run(f"topic create {name}")
        order = page.take("idempotency-key")
        equal(shell.run(order), shell.run(order))
        shell.until(page.take("/poll"), lambda _: json.loads((shell.directory / "poll.json").read_text())["records"])
        invoice = page.take("jq")
        shell.run(invoice)
        equal("already_committed", json.loads(shell.run(invoice, code=22))["code"])
        equal(['7 {"due":30}'], consume(shell, "invoices", 1))
        with raw_producer("billing-1", leaves_open=True) as producer:
            producer.write("orders", 8)
            for text in ("transaction list", "transaction describe"):
                shell.until(page.take(text), lambda output: "billing-1" in output)
            equal(True, "billing-1" in shell.run(page.take("open=true")))
            page.run("transaction abort")
            equal(False, json.loads(shell.run(page.take("billing-1/abort")))["was_open"])
        write("orders", [{"value": 9}])
        wait_for_records(shell, "curl 127.0.0.1:8080/api/v1/topics/orders/records", [{"amount": 30}, 9])


@case
def the_examples_of_the_rest_proxy_work():
    def reads(command, expected):
        return wait_for_json(shell, command, lambda found: [it["value"] for it in found] == expected)

    with reader() as shell, Page("docs/reference/rest-proxy.md", shell) as page:
        page.run("url=")
        equal([(0, None)], [(it["offset"], it["error"]) for it in page.json("/topics/hello")["offsets"]])
        instance, subscription = page.take('"name":"a"'), page.take("/subscription")
        equal("a", json.loads(shell.run(instance))["instance_id"])
        shell.run(subscription)
        reads(page.take("/records"), [{"n": 1}])
        page.run("DELETE")
        call("GET", "/consumers/shipping/instances/a/subscription", ok=404)

        # The deletion has committed the first record. Only the count can commit the next ones.
        shell.run(instance)
        shell.run(subscription)
        write("hello", [{"value": 2}])
        equal(reads(page.take("received=0"), [2]), reads(page.take("received=0"), [2]))
        write("hello", [{"value": 3}])
        reads(page.take("received=1"), [3])
        page.run("received=2")
        committed = json.loads(shell.run("curl $url/consumers/shipping/instances/a/offsets"))
        equal([3], [it["offset"] for it in committed["offsets"]])


@case
def the_examples_of_processors_plugins_and_operations_over_http_work():
    with reader() as shell:
        create("flights")
        create("hello", **{"retention.ms": "-1", "message.timestamp.after.max.ms": str(1 << 62)})
        with Page("docs/reference/http.md", shell) as page:
            page.skip("/cluster/moves", "millstream serve")
            shutil.copytree(server.ROOT / "demo", shell.directory / "demo")
            digest = page.json("/modules")["sha256"]
            equal(1, json.loads(shell.run(page.take("/processors/").replace("DIGEST", digest)))["version"])
            write("flights", [{"key": "SFO", "value": {"delay": delay}} for delay in (7, "unknown")])
            equal(['SFO {"count":1,"minimum":7.0,"average":7.0}'], consume(shell, "flight-delays-by-origin", 1))
            shell.run(page.take("/plugins").replace("DIGEST", upload("json-binary-serde")))
            write("hello", [{"value": [1], "timestamp": f"2026-11-17T14:{minute}:00Z"} for minute in (29, 31, 32)])
            equal(["kQE="] * 3, values(read("hello", "?value_format=base64")))
        with Page("docs/guides/clients.md", shell) as page:
            # tests/clients/examples runs the first command. The second needs Kafka's tools.
            page.skip("topic create greetings", "kafka-configs.sh")
            reset_offsets(page, shell)
        with Page("docs/operations/monitoring.md", shell) as page:
            read_statistics(page, shell)


def reset_offsets(page: Page, shell: Shell) -> None:
    shell.run("millstream topic consume hello --group billing -n 3 >/dev/null")
    page.run("url=")
    page.run("dry_run")
    reset = page.json("plan")
    equal((True, [(3, 1)]), (reset["applied"], [(it["old"], it["new"]) for it in reset["partitions"]]))


def read_statistics(page: Page, shell: Shell) -> None:
    wait_for_json(shell, page.take("stats/groups"), lambda found: [it["lag"] for it in found["groups"]] == [2])
    wait_for_json(shell, page.take("stats/topics?"), lambda found: "hello" in [it["name"] for it in found["topics"]])
    wait_for_json(shell, page.take("stats/topics/"), lambda found: found["topic"]["name"] == "flights")


@case
def the_examples_of_the_schema_registry_print_what_their_page_shows():
    with reader() as shell, Page("docs/guides/schemas.md", shell) as page:
        for name, text in (("order.avsc", '"name": "Order"'), ("label.proto", "message Label"), ("labels.yaml", "# labels.yaml")):
            (shell.directory / name).write_text(page.block(text))
        for (language, text), (following, shown) in itertools.pairwise(blocks(page.name)):
            if language != "sh":
                continue
            assert following == "text", f"the page shows no output of {text}"
            *first, last = map(page.take, commands_in(text))
            printed = "".join(map(shell.run, first))
            code, output, errors = shell.attempt(last)
            printed += output + (errors if code else "")
            assert printed.endswith(shown) and code == ("error: " in shown), f"{last} exits with {code}:\n{printed}"
            if "registered version 2" in shown:
                copy_schemas(shell.node)

        count_orders_in_a_single_processor(shell)


def count_orders_in_a_single_processor(shell: Shell) -> None:
    shell.run("""echo '"long"' | millstream schema register order-counts-value - --type avro""")
    shell.run(
        "millstream wasm deploy order-counts --module window-aggregates --config aggregate=count --config rekey_field=item"
        " --input orders --input-format schema --from earliest --window global --emit update"
        " --output-topic order-counts --output-subject order-counts-value"
    )

    equal("tea 1\nmilk 1\n", shell.run("millstream topic consume order-counts --schema -n 2 -f '%k %v\\n'"))


def copy_schemas(source: server.Millstream) -> None:
    with reader() as shell, Page("docs/operations/migration.md", shell) as page:
        # These need Kafka.
        page.skip("log import", "millstream serve", "log export", "kafka-server-start.sh", "kafka-storage.sh")
        copy = page.take("schema copy").replace("http://old-registry:8081", source.http)
        equal((0, "", page.block("copied")), shell.attempt(copy))


@case
def a_command_refuses_a_url_in_the_environment_that_belongs_to_another_cluster():
    with own_node() as first, own_node() as second:
        # The option counts although it has its usual value.
        environment = os.environ | {"MILLSTREAM_URL": second.http, "MILLSTREAM_BOOTSTRAP": first.bootstrap}
        for node, code in ((second, 0), (first, 1)):
            command = [server.binary(), "wasm", "list", "--bootstrap", node.bootstrap]
            ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300)
            assert (ended.returncode, "another cluster" in ended.stderr) == (code, bool(code)), ended.stderr
