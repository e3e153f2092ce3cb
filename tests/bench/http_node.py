"""A node for the sections that use the HTTP API."""

import contextlib
import os
import tempfile

from tests.bench.clients import CLIENT_SECONDS_MAX
from tests.bench.sides import REPLICATED, Side
from tests.harness import server as harness

# The second has the durability of Kafka's defaults. It runs only the cases of the main table.
CURRENT, PAGE_CACHE = Side("current", "Millstream"), Side("page-cache", "Millstream, page cache", REPLICATED.settings)


class HttpNode(harness.Millstream):
    response_seconds_max = CLIENT_SECONDS_MAX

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
