"""Requests that the node rejects."""

import http.client
import socket
import time
from urllib.parse import urlsplit

from tests.clients.http.api import JSON, Answer, base, call, case, connection, exchange, read, records, topic


@case
def every_error_is_a_problem_document():
    call("GET", "/nothing").problem(404, "route_not_found")
    answer = call("DELETE", "/api/v1/cluster")
    answer.problem(405, "method_not_allowed")
    assert "GET" in answer.headers["allow"], answer.headers["allow"]
    call("GET", "/api/v1/topics?limit=x").problem(400, "invalid_request")
    call("GET", "/api/v1/topics?limit=0").problem(400, "invalid_request")
    call("GET", "/api/v1/topics?colour=red").problem(400, "invalid_request")
    call("GET", "/api/v1/topics/%FF").problem(400, "invalid_request")
    call("GET", "/api/v1/topics/a%2Fb").problem(422, "invalid_topic_exception")


@case
def bad_reads_are_refused():
    name = topic(2)
    for query in ["from=first", "from=offset:-1", "limit=10001", "limit=0", "wait=30001", "partition=-1", "cursor=x",
                  "cursor=*0,0&from=earliest", "cursor=0:1&partition=1", "key_format=xml", "from=offset:1"]:
        call("GET", records(name, f"?{query}")).problem(400, "invalid_request")
    call("GET", records(name, "?partition=2")).problem(404, "unknown_partition")
    call("GET", records(f"{name}-none")).problem(404, "unknown_topic_or_partition")


@case
def bad_bodies_are_refused_and_nothing_is_written():
    name = topic()
    path = records(name)
    for body in ["", "{", '{"records":[{"value":1},]}', "\x00", '{"records":[{"value":01}]}']:
        call("POST", path, body).problem(400, "malformed_json")
    for body in ["[]", "[[1", "{}", '{"records":{}}', '{"records":[]}', '{"records":[{}]}', '{"records":[{"value":1,"x":2}]}',
                 '{"records":[{"value":1,"partition":"0"}]}', '{"records":[{"value":1,"timestamp":9223372036854775808}]}']:
        call("POST", path, body).problem(400, "invalid_request")
    call("POST", path, b'{"records":[{"value":"\xff"}]}').problem(400, "malformed_json")
    call("POST", records(f"{name}-none"), {"records": [{"value": 1}]}).problem(404, "unknown_topic_or_partition")
    call("POST", path, '{"records":[' + ",".join(['{"value":1}'] * 20_001) + "]}").problem(400, "invalid_request")
    deep = '{"records":[{"value":' + "[" * 100_000 + "]" * 100_000 + "}]}"
    call("POST", path, deep, ok=200)
    assert len(read(name, "?value_format=text")["records"]) == 1


@case
def only_json_that_says_so_is_taken():
    name = topic()
    body = '{"records":[{"value":1}]}'
    for kind in ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", "text/json", ""]:
        call("POST", records(name), body, {"content-type": kind}).problem(415, "unsupported_media_type")
    call("POST", records(name), body, {"content-type": "application/json; charset=utf-8"}, ok=200)
    assert len(read(name)["records"]) == 1


@case
def large_bodies_and_records_are_refused():
    name = topic()
    path = records(name)
    detail = call("POST", path, {"records": [{"value": "x" * 2_000_000}]}).problem(413, "message_too_large")["detail"]
    assert all(fact in detail for fact in ["2000076 bytes", "1048588", "max.message.bytes"]), detail
    huge = {"content-length": str(9 * 1024 * 1024), **JSON}
    conn = connection()
    conn.putrequest("POST", path)
    for header, value in huge.items():
        conn.putheader(header, value)
    conn.endheaders()
    answer = conn.getresponse()
    Answer(answer.status, answer.headers, answer.read()).problem(413, "body_too_large")
    conn.close()

    def pieces():
        for _ in range(9 * 1024):
            yield b" " * 1024

    conn = connection()
    try:
        conn.request("POST", path, pieces(), {**JSON, "transfer-encoding": "chunked"}, encode_chunked=True)
    except (BrokenPipeError, ConnectionResetError):
        pass
    try:
        answer = conn.getresponse()
        Answer(answer.status, answer.headers, answer.read()).problem(413, "body_too_large")
    except (http.client.HTTPException, ConnectionError):
        pass
    conn.close()
    assert read(name)["records"] == []


@case
def other_hosts_and_origins_are_refused():
    host = urlsplit(base()).netloc
    port = urlsplit(base()).port
    for name in [f"evil.example:{port}", "evil.example", f"127.0.0.1.evil.example:{port}"]:
        call("GET", "/api/v1/topics", headers={"host": name}).problem(403, "host_not_allowed")
    for name in [f"localhost:{port}", f"127.0.0.1:{port}", f"[::1]:{port}", "localhost:9", socket.gethostname()]:
        call("GET", "/api/v1/topics", headers={"host": name}, ok=200)
    for origin in ["http://evil.example", "null", f"http://127.0.0.1:{port + 1}", "file://"]:
        call("POST", "/api/v1/topics", "{}", {**JSON, "origin": origin}).problem(403, "origin_not_allowed")
        call("GET", "/api/v1/topics", headers={"origin": origin}).problem(403, "origin_not_allowed")
    answer = call("GET", "/api/v1/topics", headers={"origin": f"http://{host}"}, ok=200)
    assert answer.headers["access-control-allow-origin"] is None
    assert answer.headers["x-content-type-options"] == "nosniff"
    preflight = call("OPTIONS", "/api/v1/topics", headers={"origin": f"http://{host}"})
    assert preflight.status == 405 and preflight.headers["access-control-allow-origin"] is None
    assert " 400 " in exchange(b"GET /api/v1/topics HTTP/1.1\r\nConnection: close\r\n\r\n")
    two = f"GET / HTTP/1.1\r\nHost: {host}\r\nHost: {host}\r\nConnection: close\r\n\r\n"
    assert " 400 " in exchange(two.encode())


@case
def large_and_broken_headers_are_refused():
    host = urlsplit(base()).netloc
    call("GET", "/api/v1/topics", headers={"x-large": "x" * 20_000}).problem(431, "header_too_large")
    for text in [
        f"GET / HTTP/1.1\r\nHost: {host}\r\nX: " + "x" * 300_000 + "\r\n\r\n",
        "GET / HTTP/1.1\r\n" + "".join(f"X-{index}: 1\r\n" for index in range(200)) + "\r\n",
    ]:
        got = exchange(text.encode())
        assert got == "" or " 431 " in got or " 400 " in got, got
    for text in [b"nonsense\r\n\r\n", b"GET / HTTP/9.9\r\n\r\n", b"\x16\x03\x01\x00\xa5\x01\x00\x00\xa1", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]:
        got = exchange(text)
        assert got == "" or " 400 " in got, got
    call("GET", "/health/ready", ok=200)


@case
def a_slow_header_loses_its_connection():
    begun = time.monotonic()
    parts = urlsplit(base())
    with socket.create_connection((parts.hostname, parts.port), timeout=30) as conn:
        conn.sendall(b"GET / HTTP/1.1\r\nHost:")
        assert b" 200 " not in conn.recv(65536)
    assert 5 < time.monotonic() - begun, time.monotonic() - begun
