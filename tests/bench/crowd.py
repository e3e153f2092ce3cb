"""Callers without a login, for security.py: `crowd.py KAFKA_ADDRESS HTTPS_ADDRESS`. They go on until standard input ends.

A third of the connections send nothing, a third half a TLS greeting, and a third a whole one and no more. A connection that the node
closes is opened again. Other callers try wrong passwords without a pause.
"""

import base64
import collections
import contextlib
import itertools
import secrets
import selectors
import socket
import ssl
import struct
import sys
import threading

from tests.harness.http_api import Endpoint
from tests.harness.messages import Codec

CONNECTIONS, GUESSERS = 10_000, 8
SASL_AUTHENTICATION_FAILED = 58
TLS = ssl.create_default_context()
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE
counts = collections.Counter()


def connect(address):
    host, port = address.split(":")
    return socket.create_connection((host, int(port)))


class Connection(contextlib.AbstractContextManager):
    def __init__(self, address, has_tls=False):
        self._socket = TLS.wrap_socket(connect(address)) if has_tls else connect(address)
        self._reader = self._socket.makefile("rb")

    def __exit__(self, *_):
        self._reader.close()
        self._socket.close()

    def call(self, codec, **fields):
        frame = codec.encode_request(fields)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)
        return codec.decode_response(self._reader.read(int.from_bytes(self._reader.read(4))))


def guess_scram(address):
    with Connection(address, has_tls=True) as node:
        node.call(Codec("sasl_handshake", 1), Mechanism="SCRAM-SHA-512")
        nonce = node.call(Codec("sasl_authenticate", 1), AuthBytes=b"n,,n=ada,r=nonce")["AuthBytes"].split(b",")[0]
        proof = b"c=biws,%s,p=%s" % (nonce, base64.b64encode(bytes(64)))
        assert node.call(Codec("sasl_authenticate", 1), AuthBytes=proof)["ErrorCode"] == SASL_AUTHENTICATION_FAILED


def guess_basic(address):
    login = base64.b64encode(f"ada:{secrets.token_hex(8)}".encode()).decode()
    node = Endpoint.at(f"https://{address}", context=TLS, headers={"authorization": f"Basic {login}"})
    assert node.status("GET", "topics") == 401


def keep_guessing(guess, address):
    while True:
        guess(address)
        counts[guess] += 1


def greeting():
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        TLS.wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    return sent.read()


def main(kafka, https):
    selector, hello = selectors.DefaultSelector(), greeting()

    def open_one(kind):
        connection = connect(kind[0])
        connection.sendall(kind[1])
        selector.register(connection, selectors.EVENT_READ, kind)

    kinds = itertools.product((kafka, https), (b"", hello[: len(hello) // 2], hello))
    for kind in itertools.islice(itertools.cycle(kinds), CONNECTIONS):
        open_one(kind)
    for work in [(guess_scram, kafka), (guess_basic, https)] * GUESSERS:
        threading.Thread(target=keep_guessing, args=work, daemon=True).start()
    selector.register(sys.stdin, selectors.EVENT_READ)
    print("open", flush=True)
    for key, _ in itertools.chain.from_iterable(iter(selector.select, None)):
        if key.data is None:
            break
        with contextlib.suppress(ConnectionError):
            if key.fileobj.recv(1 << 14):
                continue
        selector.unregister(key.fileobj).fileobj.close()
        open_one(key.data)
        counts[open_one] += 1
    print(f"{CONNECTIONS:,} connections, {counts[open_one]:,} times closed and opened again; ", end="")
    print(f"{counts[guess_scram]:,} wrong SCRAM and {counts[guess_basic]:,} wrong Basic passwords")


if __name__ == "__main__":
    main(*sys.argv[1:])
