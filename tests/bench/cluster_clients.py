"""The producers of the three-node benchmarks."""

import concurrent.futures
import contextlib
import itertools
import math
import random
import selectors
import socket
import struct
import time

from tests.bench import clients, clusters
from tests.harness import wire
from tests.harness.messages import Codec

CONNECTIONS_PER_PARTITION = 2
# The default of Kafka's producer.
REQUESTS_IN_FLIGHT = 5
FLOOD_SECONDS_MAX = 6
RECORD_OVERHEAD_BYTES = 10
STEADY_INTERVAL_SECONDS = 0.01
# As wide as Kafka's heartbeat interval, so that the kill falls anywhere between two heartbeats.
BEFORE_KILL_SECONDS = (0.3, 2.3)
RECORDS_AFTER_RECOVERY = 30


class Flood:
    """Sends one prepared acks=all request per partition over and over.

    A client library would need a core of its own to build the batches. The requests are not idempotent, because a
    sequence number would change each batch's checksum.
    """

    def __init__(self, topic, leader_ports, record_bytes, batch_bytes):
        self.batch_records = batch_bytes // (record_bytes + RECORD_OVERHEAD_BYTES)
        batch = wire.batch_of([(None, random.randbytes(record_bytes)) for _ in range(self.batch_records)])
        # The result follows the size, the correlation id, the topic count and name, and the partition count and index.
        self._result_at = 4 + 4 + 4 + 2 + len(topic) + 4 + 4
        self._requests = []
        for partition, port in enumerate(leader_ports):
            data = [{"Name": topic, "PartitionData": [{"Index": partition, "Records": batch}]}]
            frame = Codec("produce", 8).encode_request({"Acks": -1, "TimeoutMs": 60_000, "TopicData": data})
            self._requests += [(port, struct.pack(">i", len(frame)) + frame)] * CONNECTIONS_PER_PARTITION

    def send(self, records):
        """Sends about `records`, or as many as it can in FLOOD_SECONDS_MAX. Returns how many were acknowledged."""
        pipelines, end = [], time.monotonic() + FLOOD_SECONDS_MAX
        count = max(1, records // self.batch_records // len(self._requests))
        with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
            for port, request in self._requests:
                connection = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                pipelines.append(_Pipeline(connection, request, count, self._result_at))
                selector.register(connection, selectors.EVENT_WRITE, pipelines[-1])
            while selector.get_map():
                if not (ready := selector.select(clusters.WAIT_SECONDS)):
                    raise clients.ClientError(f"no response within {clusters.WAIT_SECONDS} s")
                for key, events in ready:
                    if time.monotonic() > end:
                        key.data.start_no_more()
                    if not (wanted := key.data.advance(events)):
                        selector.unregister(key.fileobj)
                    elif wanted != key.events:
                        selector.modify(key.fileobj, wanted, key.data)
        return self.batch_records * sum(pipeline.answered for pipeline in pipelines)


class _Pipeline:
    def __init__(self, connection, request, count, result_at):
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connection, self._request, self._count, self._result_at = (
            connection,
            memoryview(request),
            count,
            result_at,
        )
        self._sent_bytes, self.answered, self._received = 0, 0, b""

    def start_no_more(self):
        self._count = math.ceil(self._sent_bytes / len(self._request))

    def advance(self, events):
        """Returns the events to wait for, or 0 when every request is acknowledged."""
        if events & selectors.EVENT_READ:
            self._receive()
        size = len(self._request)
        try:
            while self._sent_bytes < size * min(self._count, self.answered + REQUESTS_IN_FLIGHT):
                self._sent_bytes += self._connection.send(self._request[self._sent_bytes % size :])
        except BlockingIOError:
            return selectors.EVENT_READ | selectors.EVENT_WRITE
        return selectors.EVENT_READ if self.answered < self._count else 0

    def _receive(self):
        if not (data := self._connection.recv(4096)):
            raise clients.ClientError("the broker closed the connection")
        self._received += data
        while len(self._received) >= (size := 4 + int.from_bytes(self._received[:4])):
            if code := struct.unpack_from(">h", self._received, self._result_at)[0]:
                raise clients.ClientError(f"produce failed with error code {code}")
            self._received = self._received[size:]
            self.answered += 1


def stall_seconds(bootstrap, topic, kill):
    """Calls `kill` under a steady idempotent producer. Returns the longest time between two acknowledgements.

    Timeouts and back-offs are librdkafka's defaults.
    """
    # Imported here, so that checks.py runs without the client's library.
    import confluent_kafka

    from tests.harness import many

    settings = {"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True, "linger.ms": 0}
    producer = confluent_kafka.Producer(many.quiet(settings))
    times, errors, sent = [], [], 0
    deadline = time.monotonic() + clusters.WAIT_SECONDS

    def delivered(error, _message):
        if error is not None:
            errors.append(error)
        times.append(time.monotonic())

    def produce_until(is_done):
        nonlocal sent
        while not is_done():
            producer.produce(topic, bytes(clients.LATENCY_RECORD_BYTES), partition=0, on_delivery=delivered)
            sent += 1
            time.sleep(STEADY_INTERVAL_SECONDS)
            producer.poll(0)
            if errors or time.monotonic() > deadline:
                raise clients.ClientError(f"the producer failed: {errors[0] if errors else 'timed out'}")

    produce_until(lambda: times)
    kill_at = time.monotonic() + random.uniform(*BEFORE_KILL_SECONDS)
    produce_until(lambda: time.monotonic() > kill_at)
    first = len(times) - 1
    # `kill` waits for the process to go, and acknowledgements must be timed meanwhile.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        killed = pool.submit(kill)
        produce_until(killed.done)
        killed.result()
    for more in (1, RECORDS_AFTER_RECOVERY):
        goal = sent + more
        produce_until(lambda: len(times) >= goal)
    producer.flush(clusters.WAIT_SECONDS)
    return max(later - earlier for earlier, later in itertools.pairwise(times[first:]))
