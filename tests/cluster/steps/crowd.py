"""Hundreds of slow, waiting or busy clients of one node. Each crowd is a process of its own, and checks what its clients get.

The Kafka clients write their requests themselves. Real ones would each buffer as much as the node must not.
"""

import asyncio
import collections
import contextlib
import dataclasses
import json
import multiprocessing
import resource
import socket
import ssl
import struct
import time

from tests.harness import server as harness
from tests.harness import wire

MIB = 1 << 20
# The default of `fetch.max.bytes`.
FETCH_BYTES = 50 * MIB
# A slow client reads this much in a second.
SIP_BYTES = 16 << 10
CONNECTING_MAX = 32
SECONDS_MAX = 200


@dataclasses.dataclass
class Ports:
    kafka: int
    http: int
    # The node's certificate, if these ports have TLS.
    certificate: str | None = None


class Crowd:
    """Runs `count` copies of a method of `Clients`. They are all connected when this returns."""

    def __init__(self, ports, client, count, *arguments):
        context = multiprocessing.get_context("fork")
        self._pipe, theirs = context.Pipe()
        self._process = context.Process(target=_run, args=(theirs, ports, client, count, arguments), daemon=True)
        self._process.start()
        theirs.close()
        self._receive()

    def finish(self):
        """Makes slow clients fast, and lets all end their work. Returns their results."""
        self._pipe.send(None)
        results = self._receive()
        self._process.join()
        return results

    def _receive(self):
        assert self._pipe.poll(SECONDS_MAX), "the crowd does not report"
        return self._pipe.recv()


def _run(pipe, ports, client, count, arguments):
    async def run():
        clients = Clients(ports, count, pipe)
        asyncio.get_running_loop().add_reader(pipe, clients.finish)
        pipe.send(await asyncio.gather(*(client(clients, number, *arguments) for number in range(count))))

    harness._die_with_parent()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    # Each TLS connection would otherwise take 256 KiB.
    asyncio.sslproto.SSLProtocol.max_size = SIP_BYTES
    asyncio.run(run())


class Clients:
    def __init__(self, ports, count, pipe):
        self._ports, self._unconnected, self._pipe = ports, count, pipe
        self._tls = ports.certificate and ssl.create_default_context(cafile=ports.certificate)
        self._connecting, self._finishing = asyncio.Semaphore(CONNECTING_MAX), asyncio.Event()

    def finish(self):
        self._pipe.recv()
        self._finishing.set()

    async def slow_consumer(self, _number, topic, partitions, batch, is_stalled=False):
        """Fetches all partitions, each of which starts with `batch`. Returns the number of batches that it has got."""
        body = struct.pack(">iiiibi", -1, 500, 1, FETCH_BYTES, 0, 1) + wire._text(topic) + struct.pack(">i", partitions)
        body += b"".join(struct.pack(">iqi", partition, 0, MIB) for partition in range(partitions))
        request, count = _request(wire.FETCH, body), 0

        async with self._connection(self._ports.kafka, is_slow=True) as (reader, writer):
            while not (count and self._finishing.is_set()):
                writer.write(request)
                if is_stalled:
                    await self._finishing.wait()
                await reader.readexactly(22 + len(topic))
                for _ in range(partitions):
                    _, error, _, _, _, size = struct.unpack(">ihqqii", await reader.readexactly(30))
                    assert error == 0, f"a fetch has failed with {error}"
                    for _ in range(size // len(batch)):
                        # The node writes the offset and the leader epoch.
                        assert (await self._sip(reader, len(batch)))[16:] == batch[16:], "a batch has other bytes"
                        count += 1
        return count

    async def producer(self, number, topic, partitions, batch, pause_seconds):
        """All producers send at the same moments. Returns the partition and the offset of each acknowledged batch."""
        partition, acknowledged = number % partitions, []
        body = struct.pack(">hhii", -1, -1, 30000, 1) + wire._text(topic) + struct.pack(">iii", 1, partition, len(batch))

        async with self._connection(self._ports.kafka) as (reader, writer):
            while not (acknowledged and self._finishing.is_set()):
                await self._pause(pause_seconds - time.time() % pause_seconds)
                writer.write(_request(wire.PRODUCE, body + batch))
                response = await reader.readexactly(*struct.unpack(">i", await reader.readexactly(4)))
                error, offset = struct.unpack_from(">hq", response, 18 + len(topic))
                assert error == 0, f"a produce has failed with {error}"
                acknowledged.append((partition, offset))
        return acknowledged

    async def queue_worker(self, _number, queue, topic):
        """Returns the values that it has received and accepted."""
        values = []

        async def work(connection):
            while True:
                received = await _post(connection, f"queues/{queue}/receive", {"topic": topic, "wait": 30000})
                for record in received["records"]:
                    values.append(record["value"])
                    await _post(connection, f"queues/{queue}/acknowledge", {"accept": [record["receipt"]]})

        async with self._connection(self._ports.http) as connection, asyncio.TaskGroup() as tasks:
            working = tasks.create_task(work(connection))
            await self._finishing.wait()
            working.cancel()
        return values

    async def slow_stream(self, _number, topic, records_min, is_stalled=False):
        """Gets at least `records_min` records, without a gap or a repetition in any partition. Returns their number."""
        offsets, rest = collections.Counter(), b""

        async with self._connection(self._ports.http, is_slow=True) as (reader, writer):
            writer.write(_head("GET", f"topics/{topic}/records?from=earliest", "Accept: text/event-stream"))
            await _read_head(reader)
            if is_stalled:
                await self._finishing.wait()

            while offsets.total() < records_min or not self._finishing.is_set():
                size = int(await reader.readline(), 16)
                assert size, f"the stream has ended: {rest}"
                *events, rest = (rest + (await self._sip(reader, size + 2))[:-2]).split(b"\n\n")
                for event in events:
                    if b"event: ping" not in event:
                        assert b"event: record" in event, event
                        record = json.loads(event.partition(b"data: ")[2])
                        assert record["offset"] == offsets[record["partition"]], f"{event[:200]} comes after {offsets}"
                        offsets[record["partition"]] += 1
        return offsets.total()

    async def stalled_reader(self, _number, path):
        """Asks for a page and does not read it."""
        async with self._connection(self._ports.http, is_slow=True) as (_, writer):
            writer.write(_head("GET", path, "Accept: application/json"))
            await self._finishing.wait()

    @contextlib.asynccontextmanager
    async def _connection(self, port, is_slow=False):
        async with self._connecting:
            link = socket.socket()
            link.setblocking(False)
            if is_slow:
                # With loopback's large packets, the kernel would buffer megabytes for each client.
                link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
                link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * SIP_BYTES)
            await asyncio.get_running_loop().sock_connect(link, ("127.0.0.1", port))
            name = "127.0.0.1" if self._tls else None
            reader, writer = await asyncio.open_connection(sock=link, ssl=self._tls, server_hostname=name, limit=SIP_BYTES)

        self._unconnected -= 1
        if not self._unconnected:
            self._pipe.send(None)
        yield reader, writer
        writer.transport.abort()

    async def _sip(self, reader, size):
        pieces = []
        while size and not self._finishing.is_set():
            pieces.append(await reader.readexactly(min(size, SIP_BYTES)))
            size -= len(pieces[-1])
            await self._pause(len(pieces[-1]) / SIP_BYTES)
        return b"".join([*pieces, await reader.readexactly(size)])

    async def _pause(self, seconds):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._finishing.wait()


def _request(api, body):
    return struct.pack(">ihhih", 10 + len(body), *api, 0, -1) + body


def _head(method, path, headers):
    return f"{method} /api/v1/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}\r\n\r\n".encode()


async def _read_head(reader):
    head = await reader.readuntil(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200"), head + await reader.read(1000)
    return head


async def _post(connection, path, document):
    (reader, writer), body = connection, json.dumps(document).encode()
    writer.write(_head("POST", path, f"Content-Type: application/json\r\nContent-Length: {len(body)}") + body)
    size = (await _read_head(reader)).partition(b"content-length: ")[2].split()[0]
    return json.loads(await reader.readexactly(int(size)))
