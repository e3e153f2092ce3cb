"""Runs the programs of docs/guides/http-programs.md from the page's text, behind a proxy that makes requests fail."""

import contextlib
import http.server
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading

from tests.clients.http.api import call, case, own_node, read
from tests.harness import server
from tests.harness.manual import COMMAND_SECONDS_MAX, Page, Shell, blocks

PAGE = "docs/guides/http-programs.md"
# The language of the code blocks, and the start of the commands that run them.
LANGUAGES = {"python": "python3 ", "js": "node ", "go": "go run ", "java": "java "}
LOST_RESPONSE = "lost response"
PROXY_ERROR = "an error of the proxy"


class Proxy(http.server.ThreadingHTTPServer):
    """`faults` has the next faults for the last segment of a path: a status to answer with, or LOST_RESPONSE."""

    def __init__(self, output):
        super().__init__(("127.0.0.1", server.claim_port()), ProxyHandler)
        self.faults = {}
        self.output = output
        # What the program had printed when each commit arrived.
        self.printed_at_commits = []


class ProxyHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        action = self.path.partition("?")[0].rpartition("/")[2]
        if action == "commit":
            self.server.printed_at_commits.append(self.server.output.read_text())

        faults = self.server.faults.get(action)
        fault = faults.pop(0) if faults else None
        if isinstance(fault, int):
            self.respond(fault, PROXY_ERROR.encode())
            return

        headers = {name: self.headers[name] for name in ("content-type", "idempotency-key") if name in self.headers}
        answer = call(self.command, self.path, body, headers)
        if fault != LOST_RESPONSE:
            self.respond(answer.status, answer.body)

    do_DELETE = do_POST

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("content-length", len(body))
        self.send_header("connection", "close")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def saved_programs(language):
    """Yields a shell beside the programs, and the proxy through which they reach a new node."""
    with own_node() as node, tempfile.TemporaryDirectory() as directory:
        shell = Shell(directory, node)
        shell.environment["PATH"] = f"{pathlib.Path(sys.executable).parent}{os.pathsep}{shell.environment['PATH']}"
        shell.environment |= {"no_proxy": "*", "JDK_JAVA_OPTIONS": "-XX:TieredStopAtLevel=1"}
        if language == "java":
            link_jackson(shell.directory / "lib")

        with shell, Proxy(shell.directory / "printed.txt") as proxy:
            for text in (text for found, text in blocks(PAGE) if found == language):
                (shell.directory / text.split()[1]).write_text(text.replace(":8080/", f":{proxy.server_port}/"))

            threading.Thread(target=proxy.serve_forever, args=[0.05]).start()
            try:
                yield shell, proxy
            finally:
                proxy.shutdown()


def link_jackson(folder):
    kafka_jars = pathlib.Path(subprocess.check_output([server.TESTS / "peers/kafka/fetch"], text=True).strip())
    folder.mkdir()
    for name in ("databind", "core", "annotations"):
        (jar,) = kafka_jars.glob(f"jackson-{name}-2*.jar")
        (folder / jar.name).symlink_to(jar)


def expect_refusal(shell, command, text):
    code, _, errors = shell.attempt(command)
    assert code == 1 and text in errors, (command, code, errors)


def check_producer(page, proxy, command):
    expect_refusal(page.shell, command, "unknown_topic")

    page.run("topic create")
    proxy.faults = {"ingest": [LOST_RESPONSE, 503]}
    page.shell.run(command)
    assert proxy.faults == {"ingest": []}

    written = read("orders", "?isolation_level=read_uncommitted")["records"]
    assert [(record["key"], record["value"]["total"]) for record in written] == [("DE", 19.99), ("DE", 5.5)], written
    server.wait_for(lambda: read("orders")["records"] == written, "the orders are committed")


def check_consumer(page, proxy, command):
    proxy.faults = {"poll": [403]}
    expect_refusal(page.shell, command, PROXY_ERROR)

    proxy.faults = {"poll": [LOST_RESPONSE], "commit": [409]}
    with page.shell.terminal(f"exec {command} >{proxy.output} 2>errors.txt") as process:
        server.wait_for(lambda: process.poll() is not None or committed() >= 2, "a commit", COMMAND_SECONDS_MAX)
        assert process.poll() is None, (page.shell.directory / "errors.txt").read_text()
        os.killpg(process.pid, signal.SIGINT)
        process.wait(COMMAND_SECONDS_MAX)

    # The first commit has failed, so the orders came twice.
    assert proxy.printed_at_commits[:2] == [page.output(), page.output() * 2], proxy.printed_at_commits
    call("GET", "/api/v1/groups/billing/consumers/worker-1").problem(404, "unknown_consumer")


def committed():
    offsets = call("GET", "/api/v1/groups/billing").json.get("offsets", [])
    return sum(partition["committed"] or 0 for partition in offsets)


def check_programs(language):
    with saved_programs(language) as (shell, proxy), Page(PAGE, shell) as page:
        commands = {name: (page.take(start), page.take(start)) for name, start in LANGUAGES.items()}
        producer, consumer = commands[language]
        check_producer(page, proxy, producer)
        check_consumer(page, proxy, consumer)


@case
def the_python_programs_write_once_and_commit_what_they_processed():
    check_programs("python")


@case
def the_javascript_programs_write_once_and_commit_what_they_processed():
    check_programs("js")


@case
def the_go_programs_write_once_and_commit_what_they_processed():
    check_programs("go")


@case
def the_java_programs_write_once_and_commit_what_they_processed():
    check_programs("java")
