"""A JSON client for the node's HTTP API. Error responses raise exceptions."""

import http.client
import json
import urllib.parse

from tests.harness.http_api import Endpoint

RESPONSE_SECONDS_MAX = 60
# The node compiles an uploaded module before it answers, which takes minutes for Python on a busy machine.
UPLOAD_SECONDS_MAX = 600


class Problem(Exception):
    """The API returned an error that is not retryable."""

    def __init__(self, status, document):
        self.status = status
        self.code = document.get("code")
        self.document = document
        detail = document.get("detail") or document.get("title") or "no reason given"
        super().__init__(f"{detail} ({self.code}, {status})")


class Unreachable(Exception):
    """There was no response, or a retryable error. The request may still have taken effect."""


class ApiClient:
    """One connection, reopened after a failure. Not thread-safe."""

    def __init__(self, url):
        parts = urllib.parse.urlsplit(url)
        if parts.scheme != "http" or not parts.netloc or parts.path.strip("/"):
            raise ValueError(f"{url!r} is not http://HOST:PORT")
        self.url = f"http://{parts.netloc}"
        self._endpoint = Endpoint.at(self.url, response_seconds_max=RESPONSE_SECONDS_MAX)
        self._connection = None

    def call(self, method, path, body=None, content_type="application/json", accept="application/json"):
        """Returns the status and the JSON body, or None for a response without one."""
        if body is not None and not isinstance(body, (bytes, str)):
            body = json.dumps(body)
        headers = {"accept": accept, "content-type": content_type}
        try:
            if self._connection is None:
                self._connection = self._endpoint.http_connection()
            self._connection.request(method, path, body=body, headers=headers)
            self._connection.sock.settimeout(UPLOAD_SECONDS_MAX if content_type == "application/wasm" else RESPONSE_SECONDS_MAX)
            response = self._connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise Unreachable(f"{self.url}: {error or type(error).__name__}") from None
        try:
            found = json.loads(text) if text else None
        except ValueError:
            found = None
        if response.status >= 400:
            problem = Problem(response.status, found if isinstance(found, dict) else {})
            if problem.document.get("retryable") or response.status in (503, 504):
                raise Unreachable(str(problem))
            raise problem
        return response.status, found

    def get(self, path):
        """Retries once if a reused connection fails."""
        is_new = self._connection is None
        try:
            return self.call("GET", path)[1]
        except Unreachable:
            if is_new or self._connection is not None:
                raise
            return self.call("GET", path)[1]

    def get_or_none(self, path):
        """Returns None for a 404 response."""
        try:
            return self.get(path)
        except Problem as problem:
            if problem.status == 404:
                return None
            raise

    def close(self):
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    def partitions(self, topic):
        """Returns (start, end) for each partition, in order. Raises Unreachable if one has no leader yet."""
        found = self.get(f"/api/v1/topics/{topic}")["partitions"]
        if any(one["start"] is None or one["end"] is None for one in found):
            raise Unreachable(f"not every partition of {topic} has a leader yet")
        return [(one["start"], one["end"]) for one in sorted(found, key=lambda one: one["partition"])]

    def ends(self, topic):
        return [end for _, end in self.partitions(topic)]
