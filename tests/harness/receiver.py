"""An HTTP server on loopback for sinks to call. Standard library only.

    with Receiver() as receiver:
        receiver.answer = lambda request: Response(400 if request.key == "bad" else 204)
        receiver.wait_delivered(3)
"""

import contextlib
import dataclasses
import http.server
import json
import socket
import ssl
import threading
import urllib.parse
from collections.abc import Callable, Iterator

from tests.harness.cluster import until
from tests.harness.server import claim_port

# Longer than a transaction's timeout, which a dead node's successor can wait for.
DELIVERY_SECONDS_MAX = 150


@dataclasses.dataclass
class Response:
    status: int = 204
    body: str | bytes = ""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Request:
    method: str
    path: str
    # The names are in lower case.
    headers: dict[str, str]
    body: bytes
    # None until it is answered.
    status: int | None = None

    @property
    def key(self) -> str | None:
        encoded = self.headers.get("millstream-key")
        return encoded and urllib.parse.unquote(encoded)

    @property
    def value(self) -> object:
        return json.loads(self.body) if self.body else None

    @property
    def is_delivered(self) -> bool:
        return self.status is not None and self.status < 300


# None closes the socket without a response.
Answer = Callable[[Request], Response | None]


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "_Server"

    def _serve(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        length = int(headers.get("content-length", 0))
        request = Request(self.command, self.path, headers, self.rfile.read(length))
        receiver = self.server.receiver

        response = None
        # A sender that is killed can leave half a request.
        if len(request.body) == length:
            receiver.requests.append(request)
            response = receiver.answer(request)
        if response is None:
            self.close_connection = True
            return

        request.status = response.status
        body = response.body.encode() if isinstance(response.body, str) else response.body
        self.send_response(response.status)
        for name, value in (response.headers | {"content-length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _serve

    def log_message(self, *_arguments: object) -> None:
        pass


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024

    def __init__(self, receiver: "Receiver") -> None:
        super().__init__((receiver.host, receiver.port), _Handler)
        self.receiver = receiver
        self.sockets: list[socket.socket] = []

    def get_request(self) -> tuple[socket.socket, tuple]:
        accepted, address = super().get_request()
        if self.receiver.tls:
            accepted = self.receiver.tls.wrap_socket(accepted, server_side=True, do_handshake_on_connect=False)
        self.sockets.append(accepted)
        return accepted, address

    def handle_error(self, *_arguments: object) -> None:
        """A sender may hang up at any time."""


class Receiver:
    """It keeps its port and its requests while it is stopped."""

    def __init__(self, tls: ssl.SSLContext | None = None, host: str = "127.0.0.1") -> None:
        self.tls = tls
        self.host = host
        self.port = claim_port()
        self.url = f"{'https' if tls else 'http'}://{host}:{self.port}"
        self.requests: list[Request] = []
        self.answer: Answer = lambda _request: Response()
        self._server: _Server | None = None

    def __enter__(self) -> "Receiver":
        self.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._server:
            self.stop()

    def start(self) -> None:
        self._server = _Server(self)
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def stop(self) -> None:
        server, self._server = self._server, None
        server.shutdown()
        server.server_close()
        for accepted in server.sockets:
            with contextlib.suppress(OSError):
                accepted.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        self.stop()
        yield
        self.start()

    def delivered(self) -> list[Request]:
        """The first success of each record, in the order of arrival."""
        first: dict[str, Request] = {}
        for request in filter(lambda request: request.is_delivered, self.requests.copy()):
            first.setdefault(request.headers["webhook-id"], request)
        return list(first.values())

    def wait_delivered(self, count: int) -> list[Request]:
        what = f"{count} records are delivered"
        until(lambda: len(self.delivered()), what, lambda found: found >= count, DELIVERY_SECONDS_MAX)
        return self.delivered()
