"""Sends HTTP requests to a node, each over a new connection.

    node.api("POST", "topics", {"name": "orders"})    # a relative path is below /api/v1
    node.request("GET", "/health/ready")              # (200, '{"status": …}')

A dictionary is sent as JSON, and bytes as a WebAssembly module. A `content-type` header overrides that.
"""

import contextlib
import dataclasses
import http.client
import json
import ssl
import urllib.parse

from tests.harness import ServerError


class HttpApi:
    """The base class of every kind of node. A subclass sets `http_port`."""

    response_seconds_max = 120
    # Sent with every request.
    headers = {}

    def http_connection(self):
        """For a test that reuses a connection, or controls each step of a request."""
        return http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=self.response_seconds_max)

    @contextlib.contextmanager
    def open(self, method, path, body=None, headers=None):
        """Yields the response before its body is read."""
        content_type = "application/wasm" if isinstance(body, bytes) else "application/json"
        headers = {"content-type": content_type, **self.headers, **(headers or {})}
        body = json.dumps(body) if isinstance(body, dict) else body

        with contextlib.closing(self.http_connection()) as connection:
            connection.request(method, path if path.startswith("/") else f"/api/v1/{path}", body, headers)
            yield connection.getresponse()

    def request(self, method, path, body=None, headers=None):
        """Returns the status and the text."""
        with self.open(method, path, body, headers) as response:
            return response.status, response.read().decode()

    def status(self, method, path, body=None, headers=None):
        """Does not read the body, so it also suits an endless stream."""
        with self.open(method, path, body, headers) as response:
            return response.status

    def text(self, method, path, body=None, headers=None):
        """Returns the body of a request that must succeed as a whole."""
        status, text = self.request(method, path, body, headers)
        if status >= 300 or status == http.HTTPStatus.MULTI_STATUS:
            raise ServerError(f"{method} {path} on {self} returned {status}: {text}")
        return text

    def api(self, method, path, body=None, headers=None):
        """Like `text`, and parses the JSON. An empty body gives None."""
        text = self.text(method, path, body, headers)
        return json.loads(text) if text else None

    def get(self, path):
        return self.api("GET", path)

    def metric(self, name):
        """The value of a metric. The name includes its labels."""
        for line in self.text("GET", "/metrics").splitlines():
            if line.startswith(f"{name} "):
                return float(line.removeprefix(name))
        raise ServerError(f"{self} has no metric {name}")


@dataclasses.dataclass
class Endpoint(HttpApi):
    """Any HTTP server, as one caller sees it. With a `context`, it uses TLS."""

    host: str
    port: int
    context: ssl.SSLContext | None = dataclasses.field(default=None, repr=False)
    headers: dict = dataclasses.field(default_factory=dict, repr=False)
    source: tuple | None = None
    response_seconds_max: float = dataclasses.field(default=HttpApi.response_seconds_max, repr=False)

    @classmethod
    def at(cls, url, **options):
        parts = urllib.parse.urlsplit(url)
        return cls(parts.hostname, parts.port, **options)

    def http_connection(self):
        options = {"timeout": self.response_seconds_max, "source_address": self.source}
        if self.context:
            return http.client.HTTPSConnection(self.host, self.port, context=self.context, **options)
        return http.client.HTTPConnection(self.host, self.port, **options)
