#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures what ACLs and logins cost, and what a crowd without a login does to a client with one.

    tests/bench/security.py [--no-scan] [acls] [rest] [crowd]

The binary is $MILLSTREAM, or this checkout's release build. `acls` and `rest` count instructions, and need valgrind.
`--no-scan` counts them without the background scan for corruption, which begins 30 seconds after a start.
"""

import base64
import contextlib
import json
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
import time

from confluent_kafka import Producer

from tests.bench import cost, crowd, measure
from tests.bench.clients import CLIENT_SECONDS_MAX
from tests.bench.sides import command
from tests.bench.tls import with_tls
from tests.harness import server as harness
from tests.harness import wire
from tests.harness.http_api import Endpoint
from tests.harness.messages import Codec

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
PAGE_CACHE = {"millstream.acks.durability": "replicated"}
SCAN = {"millstream.log.scrub.bytes.per.second": 0} if "--no-scan" in sys.argv else {}
ROUNDS = 3
ACLS, REQUESTS = 10_000, 5_000
LATENCY_SECONDS, LATENCY_SAMPLES, CONNECTION_SAMPLES = 20, 4000, 1000
JSON = {"content-type": "application/json"}


@contextlib.contextmanager
def running(server):
    try:
        server.start()
        harness.wait_for(lambda: "Server started" in server.log_tail(400) or "Kafka clients: " in server.log_tail(400), "a start")
        yield server
    finally:
        server.kill()


@contextlib.contextmanager
def counted_node(directory, settings):
    node = cost.Node(directory, harness.binary())
    node.prefix = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={directory}/callgrind"]
    node.settings = PAGE_CACHE | SCAN | settings
    with running(node):
        command(node.bootstrap, "topic", "create", "orders", "--partitions=1")
        yield node


def instructions_per_request(node, send):
    send(REQUESTS // 10)
    # The median leaves out a round in which the node has also created or compacted an internal topic.
    rounds = [cost.instructions(node, lambda: send(REQUESTS))["million instructions"] for _ in range(ROUNDS)]
    return statistics.median(rounds) * 1e6 / REQUESTS


def acls(directory):
    def entry(user, name, is_prefix):
        fields = {"ResourceName": name, "ResourcePatternType": 4 if is_prefix else 3, "Principal": f"User:{user}"}
        return fields | {"ResourceType": 2, "Host": "*", "Operation": 4, "PermissionType": 3}

    # A hundred users write to `orders` too. Half of the other entries are prefixes that begin like it.
    entries = [entry(f"user-{it}", "orders" if it % 100 == 0 else f"orders-{it}", it % 2) for it in range(1, ACLS)]
    found = {}
    for name, settings in [("open", {}), ("ACLs", AUTHORIZER | {"super.users": "User:ANONYMOUS"})]:
        with counted_node(directory / name, settings) as node:
            if settings:
                with crowd.Connection(node.bootstrap) as connection:
                    for part in (entries[: ACLS // 2], [*entries[ACLS // 2 :], entry("ANONYMOUS", "orders", False)]):
                        results = connection.call(Codec("create_acls", 1), Creations=part)["Results"]
                        assert not any(it["ErrorCode"] for it in results), results[0]
                node.stop()
                node.settings = PAGE_CACHE | SCAN | AUTHORIZER
                node.start()
            for records in (1, 150):
                found[name, records] = instructions_per_request(node, lambda count: write_batches(node, records, count))
    for records in (1, 150):
        without, with_acls = found["open", records], found["ACLs", records]
        print(f"a produce request with {records} × 100 bytes: {without:,.0f} instructions without an authorizer, ", end="")
        print(f"{with_acls:,.0f} with {ACLS:,} ACLs: {with_acls / without - 1:+.1%} (at most +3%)")


def write_batches(node, records, count):
    data = [{"Name": "orders", "PartitionData": [{"Index": 0, "Records": wire.batch_of([(None, bytes(100))] * records)}]}]
    codec = Codec("produce", 9)
    with crowd.Connection(node.bootstrap) as connection:
        for _ in range(count):
            [result] = connection.call(codec, Acks=-1, TimeoutMs=30_000, TopicData=data)["Responses"][0]["PartitionResponses"]
            assert result["ErrorCode"] == 0, result


def post(node, path, body, login, count=1):
    with contextlib.closing(node.http_connection()) as connection:
        for _ in range(count):
            connection.request("POST", f"/api/v1/{path}", json.dumps(body).encode(), JSON | login)
            response = connection.getresponse()
            text = response.read()
            assert response.status < 300, text
    return json.loads(text)


def rest(directory):
    def measured(node, login):
        body = {"records": [{"value": {"id": 12345, "text": "x" * 78}}]}
        return instructions_per_request(node, lambda count: post(node, "topics/orders/records", body, login, count))

    with counted_node(directory / "open", {}) as node:
        without = measured(node, {})
    with counted_node(directory / "secured", AUTHORIZER | {"super.users": "User:ANONYMOUS"}) as node:
        command(node.bootstrap, "acl", "allow", "ada", "--producer", "--topic=orders")
        password = command(node.bootstrap, "user", "set", "ada")
        basic = {"authorization": "Basic " + base64.b64encode(f"ada:{password}".encode()).decode()}
        token = {"authorization": "Bearer " + post(node, "tokens", {"name": "bench"}, basic)["token"]}
        for name, login in [("Basic", basic), ("a token", token)]:
            count = measured(node, login)
            print(f"a REST write of one record with {name}: {count:,.0f} instructions, open {without:,.0f}: {count / without:.2f}× (at most 1.15×)")


def p99_ms(request, count):
    seconds, begin = [], time.monotonic()
    request()
    for number in range(count):
        time.sleep(max(0, begin + number * LATENCY_SECONDS / count - time.monotonic()))
        sent = time.monotonic()
        request()
        seconds.append(time.monotonic() - sent)
    return statistics.quantiles(seconds, n=100)[98] * 1000


def latencies(node, producer, password):
    """The p99 of each kind of write. Each kind is measured for longer than the node keeps a connection without a login."""
    headers, errors = JSON | {"authorization": "Basic " + base64.b64encode(f"ada:{password}".encode()).decode()}, []
    connection = Endpoint("127.0.0.1", node.http_port, crowd.TLS).http_connection()

    def produce():
        producer.produce("orders", bytes(100), on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(CLIENT_SECONDS_MAX) == 0 and not errors.pop()

    def write():
        connection.request("POST", "/api/v1/topics/orders/records", b'{"records": [{"value": 1}]}', headers)
        response = connection.getresponse()
        assert response.read() and response.status == 200

    def connect_and_write():
        connection.close()
        # A node cannot tell a new connection from the crowd's at the same address.
        connection.source_address = ("127.0.0.2", 0)
        write()

    with contextlib.closing(connection):
        return {
            "a producer": p99_ms(produce, LATENCY_SAMPLES),
            "a REST client": p99_ms(write, LATENCY_SAMPLES),
            "REST on new connections": p99_ms(connect_and_write, CONNECTION_SAMPLES),
        }


def crowded(directory):
    node = harness.Millstream(directory / "node", AUTHORIZER | {"super.users": "User:ANONYMOUS;User:ada"})
    client = with_tls(node, directory / "secure", "SASL_SSL")
    node.settings |= {"sasl.enabled.mechanisms": "SCRAM-SHA-512", "millstream.http.listeners": f"https://127.0.0.1:{node.http_port}"}
    with running(node):
        command(node.bootstrap, "topic", "create", "orders", "--partitions=1")
        login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "ada", "sasl.password": command(node.bootstrap, "user", "set", "ada")}
        producer = Producer(client | login | {"linger.ms": 0, "acks": "all", "socket.nagle.disable": True, "log_level": 2})
        producer.produce("orders", b"first")
        producer.flush(CLIENT_SECONDS_MAX)
        os.sync()
        quiet, before = latencies(node, producer, login["sasl.password"]), measure.resident_mebibytes(node.process_id(), "VmHWM")
        # The crowd stands for other machines, so it gets only the CPU time that is left over.
        words = ["chrt", "--idle", "0", sys.executable, crowd.__file__, client["bootstrap.servers"], f"127.0.0.1:{node.http_port}"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as others:
            assert others.stdout.readline() == "open\n"
            busy, files = latencies(node, producer, login["sasl.password"]), len(os.listdir(f"/proc/{node.process_id()}/fd"))
            print(others.communicate("")[0], end="")
        peak = measure.resident_mebibytes(node.process_id(), "VmHWM")
        for name, alone in quiet.items():
            print(f"p99 of {name}: {alone:.2f} ms alone, {busy[name]:.2f} ms beside them: {busy[name] / alone:.2f}× (at most 2×)")
        print(f"peak memory: {before:.0f} MiB alone, {peak:.0f} MiB with them and {files:,} open files")


def main():
    sections = {"acls": acls, "rest": rest, "crowd": crowded}
    names = [it for it in sys.argv[1:] if it != "--no-scan"]
    if not set(names) <= set(sections):
        sys.exit(__doc__)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    cost.hide_auxiliary_vector()
    for name in names or sections:
        with tempfile.TemporaryDirectory(prefix="millstream-bench-security-") as directory:
            sections[name](pathlib.Path(directory))


if __name__ == "__main__":
    main()
