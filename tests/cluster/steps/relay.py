"""Cuts a broker off from its followers at an exact point.

Freezing a follower is not enough to keep a record from it: its pending fetch is still answered, and it reads the
response when it resumes.
"""

import contextlib
import select
import socket
import threading

from tests.harness.cluster import claim_port

CHUNK_BYTES = 1 << 16


class Relay:
    """Forwards a broker's advertised port to its listener. Create it before the broker starts."""

    def __init__(self, node):
        self._node, port = node, claim_port()
        node.settings["advertised.listeners"] = f"PLAINTEXT://127.0.0.1:{port}"
        self._listener = socket.create_server(("127.0.0.1", port))
        self._is_cut = False
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self):
        """Nothing that the broker sends from now on gets through. After a restart it advertises its own port."""
        self._is_cut = True
        self._listener.shutdown(socket.SHUT_RDWR)
        del self._node.settings["advertised.listeners"]

    def block(self):
        """Nothing gets through, but the port still accepts connections, so the broker does not look dead."""
        self._is_cut = True

    def _accept(self):
        with contextlib.suppress(OSError), self._listener:
            while True:
                threading.Thread(target=self._forward, args=[self._listener.accept()[0]], daemon=True).start()

    def _forward(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self._node.port)) as broker:
            targets = {client: broker, broker: client}
            while True:
                for source in select.select(targets, [], [])[0]:
                    data = source.recv(CHUNK_BYTES)
                    if self._is_cut or not data:
                        return
                    targets[source].sendall(data)
