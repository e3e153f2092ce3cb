"""`topic load`, and what `topic produce` says about files."""

import contextlib
import gzip
import http.client
import http.server
import json
import os
import pathlib
import pty
import secrets
import signal
import subprocess
import tempfile
import threading
from urllib.parse import urlsplit

from tests.clients.http.api import KEEPS, TOPICS, base, call, case, own_node, read, topic, values, write
from tests.clients.http.ingest_cases import MARCH_1, MARCH_2, ROWS, TABLE, ZIP_SCHEMA, ingest, stored
from tests.clients.http.plugin_files import upload
from tests.clients.http.registry import register
from tests.clients.http.validator_cases import MISSING, bind
from tests.harness import server

SECONDS_MAX = 180
# More than one request holds.
MANY = 20_010


def new_name():
    TOPICS.append(f"http-{secrets.token_hex(6)}")
    return TOPICS[-1]


def run(*words, data="", code=0):
    data = data.encode() if isinstance(data, str) else data
    ended = subprocess.run([server.binary(), *words], input=data, capture_output=True, timeout=SECONDS_MAX)
    assert ended.returncode == code, f"{words} exited with {ended.returncode}:\n{ended.stderr.decode()}"
    return (ended.stdout + ended.stderr).decode()


def load(name, *words, **options):
    return run("topic", "load", name, *words, "--http", base(), **options)


@contextlib.contextmanager
def files(**contents):
    """`a_csv=…` makes the file a.csv."""
    with tempfile.TemporaryDirectory() as directory:
        paths = [pathlib.Path(directory, name.replace("_", ".")) for name in contents]
        for path, content in zip(paths, contents.values(), strict=True):
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        yield paths


def all_values(name):
    return [json.loads(line)["value"] for line in call("GET", f"/api/v1/topics/{name}/export", ok=200).text.splitlines()]


@contextlib.contextmanager
def proxy(after_write):
    """Passes requests to the node. It drops the response to a write if `after_write` returns false."""
    node = urlsplit(base()).netloc

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            with contextlib.closing(http.client.HTTPConnection(node, timeout=SECONDS_MAX)) as connection:
                connection.request(self.command, self.path, self.rfile.read(int(self.headers["content-length"] or 0)), dict(self.headers))
                answer = connection.getresponse()
                body = answer.read()
            if "idempotency-key" not in self.headers or after_write():
                self.send_response_only(answer.status)
                self.end_headers()
                self.wfile.write(body)

        do_GET = do_POST = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", server.claim_port()), Handler) as listener:
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{listener.server_port}"
        finally:
            listener.shutdown()


@case
def load_creates_a_topic_that_keeps_old_records_and_sorts_across_files():
    name = new_name()
    with files(a_csv_gz=gzip.compress(TABLE.encode()), b_json=f"[{ROWS[1].replace('Oslo', 'Bern')}]") as paths:
        assert "3 records would be written" in load(name, *paths, "--dry-run")
        assert "2 records out of time order" in load(name, *paths, "--time", "day", "--dry-run")
        call("GET", f"/api/v1/topics/{name}", ok=404)
        said = load(name, *paths, "--key", "shop", "--time", "day", "--sort")

    assert "number: total" in said and "created with 1 partition" in said and f"3 records written to {name}" in said, said
    assert stored(name) == [("Oslo", MARCH_1, ROWS[1]), ("Bern", MARCH_1, ROWS[1].replace("Oslo", "Bern")), ("Rome", MARCH_2, ROWS[0])]
    configs = {entry["name"]: entry["value"] for entry in call("GET", f"/api/v1/topics/{name}/configs").json["configs"]}
    assert (configs["retention.ms"], configs["segment.ms"]) == ("-1", "31536000000000"), configs


@case
def the_last_row_of_a_load_decides_types_and_dates_for_all_its_parts():
    name = new_name()
    said = load(name, "-", "--time", "day", data="zip,day\n" + "80331,3/1/2024\n" * MANY + "01234,3/13/2024\n")
    assert f"in line {MANY + 2}" in said, said
    assert stored(name)[0] == (None, MARCH_1, '{"zip":"80331","day":"3/1/2024"}')


@case
def load_writes_nothing_if_a_late_record_is_bad():
    name = bind(topic())
    data = "\n" + '{"id":1}\n' * MANY + "{}\n"
    said = load(name, "-", data=data, code=1)
    assert f"standard input: line {MANY + 2}: " in said and MISSING in said and stored(name) == [], said

    said = load(name, "-", "--on-error", "skip", data='{"id":1}\n{\n{}\n')
    assert "line 2: invalid JSON" in said and "line 3: " in said and "1 record written" in said and "2 skipped" in said, said
    assert MISSING in load(name, "-", "--on-error", "skip", data="{}", code=1)

    name = new_name()
    assert "--time-format dmy" in load(name, "-", "--time", "day", data="day\n1/2/2024\n", code=1)
    assert "--config max.message.bytes" in load(name, "-", data="a\n" + "x" * (2 << 20), code=1)
    call("GET", f"/api/v1/topics/{name}", ok=404)

    name = topic()
    assert f"millstream topic alter {name} --set retention.ms=-1" in load(name, "-", "--time", "day", data=TABLE, code=1)


@case
def load_applies_serdes_and_schemas():
    name, serde = topic(), upload("json-binary-serde")
    call("PUT", f"/api/v1/topics/{name}/plugins", {"key_serde": serde, "value_serde": serde}, ok=201)
    load(name, "-", "--key", "a", data="a\nx\n")
    [row] = read(name, "?key_format=base64&value_format=base64")["records"]
    assert (row["key"], row["value"]) == ("oXg=", "gaFhoXg="), row

    name = new_name()
    register(f"{name}-value", ZIP_SCHEMA)
    load(name, "-", "--format", "csv", "--value-format", "schema", data="zip,n\n80331,07\n")
    assert values(read(name, "?value_format=schema")) == [{"zip": "80331", "n": 7}]


@case
def an_interrupted_load_goes_on_without_repeats():
    started = []
    has_started = threading.Event()

    def interrupt_at_second_part():
        has_started.wait()
        started.append("part")
        if len(started) == 3:
            started[0].send_signal(signal.SIGINT)
        return len(started) < 3

    name = new_name()
    with files(a_jsonl="".join(f"{n}\n" for n in range(MANY))) as [path]:
        # The node commits the second part, but the command never learns it.
        with proxy(interrupt_at_second_part) as url:
            started.append(subprocess.Popen([server.binary(), "topic", "load", name, path, "--http", url], stderr=subprocess.PIPE, text=True))
            has_started.set()
            said = started[0].communicate(timeout=SECONDS_MAX)[1]
        assert started[0].returncode == 1 and "may be" in said, said

        point = said.split("--resume ")[1].split()[0]
        assert "cannot resume" in load(name, "-", "--format", "ndjson", "--resume", point, data="7\n" + path.read_text(), code=1)
        load(name, path, "--resume", point)
        assert all_values(name) == list(range(MANY))

        name = topic()
        load(name, path, "--resume", str(MANY - 2))
        assert all_values(name) == [MANY - 2, MANY - 1]


@case
def a_count_of_the_topic_resumes_a_load_whose_validator_has_skipped_records():
    name = bind(topic())
    # The first part has 20,000 lines, of which the topic takes all but three.
    data = "{}\n" * 3 + "".join(f'{{"id":{number}}}\n' for number in range(20_000))
    assert "cannot resume" in load(name, "-", "--on-error", "skip", "--resume", "7", data=data, code=1)
    load(name, "-", "--on-error", "skip", "--resume", "19997", data=data)
    assert [value["id"] for value in all_values(name)] == [19_997, 19_998, 19_999]

    first_part = "".join(data.splitlines(keepends=True)[:20_000])
    load(name, "-", "--on-error", "skip", "--resume", "19997", data=first_part)
    assert "refused every record" in load(name, "-", "--on-error", "skip", "--resume", "19997", data=first_part + "{}\n", code=1)


@case
def a_sort_reverses_rows_of_one_time_only_in_a_file_that_is_newest_first():
    def table(days):
        return "day,n\n" + "".join(f"2024-03-0{day},{number}\n" for number, day in enumerate(days))

    for days, expected in [("2211", [3, 2, 1, 0]), ("2112", [1, 2, 0, 3]), ("11", [0, 1])]:
        name = topic(**KEEPS)
        ingest(name, table(days), "time=day&sort=true", ok=200)
        with files(a_csv=table("33"), b_csv=table(days)) as paths:
            assert "keeps the records" in load(name, *paths, "--time", "day", "--sort")
        assert [value["n"] for value in all_values(name)] == [*expected, *expected, 0, 1], days


@case
def load_takes_json_that_many_parsers_refuse():
    name = topic()
    texts = [r'{"cut":"\ud83d"}', '{"n":1e400}']
    load(name, "-", data="\n".join(texts))
    assert [value for _, _, value in stored(name)] == texts


@case
def load_shows_its_progress_on_a_terminal():
    screen, terminal = pty.openpty()
    command = [server.binary(), "topic", "load", new_name(), "-", "--http", base()]
    subprocess.run(command, input=b"{}", stderr=terminal, check=True, timeout=SECONDS_MAX)
    os.close(terminal)

    shown = b""
    with open(screen, "rb", buffering=0) as output, contextlib.suppress(OSError):
        while piece := output.read(4096):
            shown += piece
    assert b"checking 100%" in shown and b"writing 100%" in shown, shown


@case
def load_and_produce_read_both_kinds_of_export():
    def content(name):
        rows = read(name, "?key_format=base64&value_format=base64")["records"]
        return [{field: value for field, value in row.items() if field != "offset"} for row in rows]

    with own_node({"transaction.state.log.num.partitions": 3}) as node:
        source = topic(3, **KEEPS)
        rows = [{"value": {"a": 1.5}}, {"value": "json"}, {"value": "7", "value_format": "text"}, {"value": None}]
        rows += [{"value": "AP8=", "value_format": "base64", "headers": [{"name": "h", "value_base64": "/w=="}]}]
        write(source, [row | {"key": "k", "partition": n % 3, "timestamp": 1000 + n} for n, row in enumerate(rows)])

        consume = [server.binary(), "-b", node.bootstrap, "topic", "consume", source, "--exit", "-o", "json"]
        for export in (call("GET", f"/api/v1/topics/{source}/export").body, subprocess.run(consume, capture_output=True, check=True).stdout):
            loaded, produced, smaller = new_name(), topic(3, **KEEPS), topic(**KEEPS)
            load(loaded, "-", "--records", data=export)
            run("-b", node.bootstrap, "topic", "produce", produced, "--format", "json", data=export)
            assert content(loaded) == content(produced) == content(source), export

            assert "--records" in load(smaller, "-", "--dry-run", data=export)
            assert "--repartition" in load(smaller, "-", "--records", data=export, code=1)
            load(smaller, "-", "--records", "--repartition", data=export)
            assert len(content(smaller)) == len(rows)

        name = new_name()
        load(name, "-", "--records", data=call("GET", f"/api/v1/topics/{source}/export?format=json").body)
        assert content(name) == content(source)
        load(new_name(), "-", "--records", "--config", "max.message.bytes=3000000", data=json.dumps({"value": "x" * 2_000_000}))


@case
def an_export_is_loaded_with_its_original_values():
    source, copy = topic(), new_name()
    rows = [{"@id": text, "n": -1.5, "paid": None} for text in ("01234", "+4930123", "x;=1+1", "'a", ' "b"\r\n-c ')]
    write(source, [{"value": row} for row in rows])

    with files(a_csv="", a_json="", a_jsonl="") as paths:
        for path in paths:
            assert "wrote 5 records" in run("topic", "export", source, path, "--http", base())
        load(copy, *paths)
    assert all_values(copy) == rows * 3, all_values(copy)


@case
def produce_names_files_that_it_would_cut_up_and_times_that_would_expire():
    with own_node() as node:
        name = topic()
        produce = ["-b", node.bootstrap, "topic", "produce", name]
        for data, kind in [(gzip.compress(b"{}\n"), "gzip"), (json.dumps([{}], indent=2), "JSON array"), (b"PAR1\x15\n", "Parquet")]:
            said = run(*produce, data=data, code=1)
            assert kind in said and f"topic load {name}" in said, said
        assert stored(name) == []

        assert "2 records written" in run(*produce, "--raw", data="[\n]\n")
        assert "retention.ms=-1" in run(*produce, "--timestamp", "-8d", data="a\n")
        assert "warning" not in run(*produce, "--timestamp", "-6d", data="a\n")
