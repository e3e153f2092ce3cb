"""What the cases of the HTTP suite share: requests, test topics, event streams and extra nodes."""

import contextlib
import http.client
import json
import secrets
import socket
import tempfile
from urllib.parse import urlsplit

from tests.harness import server

JSON = {"content-type": "application/json"}
TIMEOUT = 40
# A node's first script compiles the interpreter, which can take a minute on a busy machine.
RESPONSE_TIMEOUT = 120
# The configuration of a topic whose records have old timestamps.
KEEPS = {"retention.ms": -1}
CASES = []
SLOW_CASES = []
# The topics to delete at the end of the run.
TOPICS = []
# The method, target and status of each request of the running case.
CALLS = []
_BASES = []


def base():
    """The URL of the node that requests go to."""
    return _BASES[-1]


@contextlib.contextmanager
def using(url):
    """Sends the requests of the block to this node, once it is ready."""
    _BASES.append(url.rstrip("/"))
    try:
        wait_ready()
        yield
    finally:
        _BASES.pop()


@contextlib.contextmanager
def own_node(settings=None):
    """Starts a `server.Millstream` and sends the requests of the block to it."""
    with tempfile.TemporaryDirectory(prefix="millstream-http-") as directory:
        node = server.Millstream(directory, settings)
        topic_count = len(TOPICS)
        try:
            with using(node.start().http):
                yield node
        except Exception as error:
            error.add_note(f"The end of the node's log:\n{node.log_tail(10)}")
            raise
        finally:
            node.kill()
            del TOPICS[topic_count:]


def wait_ready():
    def is_ready():
        try:
            return call("GET", "/health/ready").status == 200
        except OSError:
            return False

    server.wait_for(is_ready, f"{base()} is ready")


def case(function):
    CASES.append(function)
    return function


def slow_case(function):
    """A case that runs only with --slow. Add it to a soak."""
    SLOW_CASES.append(function)
    return function


class Answer:
    def __init__(self, status, headers, body):
        self.status, self.headers, self.body = status, headers, body

    @property
    def text(self):
        return self.body.decode(errors="replace")

    @property
    def json(self):
        return json.loads(self.body.decode())

    def problem(self, status, code):
        """The answer is this problem, in the form of RFC 9457."""
        assert self.status == status, f"{self.status}, not {status}: {self.text}"
        assert self.headers["content-type"] == "application/problem+json", self.headers["content-type"]
        assert self.json["code"] == code, f"{self.json['code']}, not {code}: {self.text}"
        assert self.json["status"] == status and self.json["title"] and self.json["detail"], self.text
        assert self.json["request_id"] == self.headers["x-request-id"], self.text
        return self.json


class Connection(http.client.HTTPConnection):
    """Adds each request that gets a response to CALLS."""

    def putrequest(self, method, url, *arguments, **options):
        self.request_line = method, url
        super().putrequest(method, url, *arguments, **options)

    def getresponse(self):
        response = super().getresponse()
        CALLS.append((*self.request_line, response.status))
        return response


def connection():
    return Connection(urlsplit(base()).netloc, timeout=RESPONSE_TIMEOUT)


def call(method, path, body=None, headers=None, ok=None):
    """One request; `ok` is the status it must have."""
    if isinstance(body, (dict, list)):
        body, headers = json.dumps(body), {**JSON, **(headers or {})}
    elif body is not None and headers is None:
        headers = JSON
    conn = connection()
    try:
        conn.request(method, path, body, headers or {})
        answer = conn.getresponse()
        found = Answer(answer.status, answer.headers, answer.read())
    finally:
        conn.close()
    assert ok is None or found.status == ok, f"{method} {path}: {found.status}, not {ok}: {found.text}"
    return found


def topic(partitions=1, **configs):
    name = f"http-{secrets.token_hex(6)}"
    call("POST", "/api/v1/topics", {"name": name, "partitions": partitions, "configs": configs}, ok=201)
    TOPICS.append(name)
    return name


def records(name, query=""):
    return f"/api/v1/topics/{name}/records{query}"


def write(name, rows, query="", ok=200):
    return call("POST", records(name, query), {"records": rows}, ok=ok).json["offsets"]


def raw(name, text, query=""):
    """Writes one value whose JSON is exactly `text`."""
    call("POST", records(name, query), '{"records":[{"value":' + text + "}]}", ok=200)


def read(name, query=""):
    return call("GET", records(name, query), ok=200).json


def values(answer):
    return [row["value"] for row in answer["records"]]


class Events:
    """A reader of server-sent events."""

    def __init__(self, path, last=None):
        self.conn = connection()
        headers = {"accept": "text/event-stream"}
        if last is not None:
            headers["last-event-id"] = last
        self.conn.request("GET", path, headers=headers)
        self.answer = self.conn.getresponse()
        self.last = last

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.answer.close()
        self.conn.close()

    def next(self):
        event, data = "message", []
        for line in self.answer:
            line = line.decode().rstrip("\n")
            if not line:
                return event, "\n".join(data)
            field, _, value = line.partition(": ")
            if field == "id":
                self.last = value
            elif field == "event":
                event = value
            elif field == "data":
                data.append(value)
        return None, ""

    def records(self, count):
        found = []
        while len(found) < count:
            event, data = self.next()
            assert event in ("record", "ping"), (event, data)
            if event == "record":
                found.append(json.loads(data))
        return found


def exchange(text, wait=TIMEOUT):
    """Sends bytes as they are, and gives back what comes until the other side closes."""
    parts = urlsplit(base())
    with socket.create_connection((parts.hostname, parts.port), timeout=wait) as conn:
        conn.sendall(text)
        got = b""
        try:
            while piece := conn.recv(65536):
                got += piece
        except ConnectionResetError:
            pass
        return got.decode(errors="replace")
