"""A node for the sections that use the HTTP API."""

import contextlib
import http.client
import json
import os
import tempfile

from clients import CLIENT_SECONDS_MAX, ClientError
from sides import REPLICATED, Side, harness

# The second has the durability of Kafka's defaults. It runs only the cases of the main table.
CURRENT, PAGE_CACHE = Side("current", "Millstream"), Side("page-cache", "Millstream, page cache", REPLICATED.settings)


class HttpNode(harness.Millstream):
    def __init__(self, directory, binary):
        super().__init__(directory)
        self.settings, self.binary = {}, binary

    def command(self):
        return [self.binary, *super().command()[1:]]

    def restart_as(self, side: Side) -> None:
        """A new process has its own peak of memory."""
        self.stop()
        self.settings = dict(side.settings)
        self.start()

    def api(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http_port, CLIENT_SECONDS_MAX)) as connection:
            text = json.dumps(body) if isinstance(body, dict) else body
            content_type = "application/wasm" if isinstance(body, bytes) else "application/json"
            connection.request(method, f"/api/v1/{path}", text, {"content-type": content_type})
            response = connection.getresponse()
            answer = response.read()
        if response.status not in (200, 201, 204):
            raise ClientError(f"{method} {path}: {response.status} {answer[:500]}")
        return answer

    def get(self, path):
        return json.loads(self.api("GET", path))


@contextlib.contextmanager
def running(topic, partitions, binary=None, side: Side = CURRENT):
    """A new node with one topic."""
    with tempfile.TemporaryDirectory(prefix="millstream-bench-http-") as directory:
        node = HttpNode(directory, binary or harness.binary())
        node.settings = dict(side.settings)
        try:
            node.start()
            harness.wait_for(lambda: "Kafka clients: " in node.log_file.read_text(), "the node is ready")
            node.api("POST", "topics", {"name": topic, "partitions": partitions})
            yield node
        finally:
            node.kill()
    os.sync()
