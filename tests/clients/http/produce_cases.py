"""Producing with NDJSON streams, raw bodies and idempotency keys."""

import contextlib
import http.client
import itertools
import json
import socket
from concurrent.futures import ThreadPoolExecutor

from tests.clients.http.api import KEEPS, call, case, connection, own_node, read, records, topic, values, wait_ready

NDJSON = {"content-type": "application/x-ndjson"}
BYTES = {"content-type": "application/octet-stream"}


def ndjson(rows):
    return "".join(json.dumps(row) + "\n" for row in rows).encode()


def upload(name, body, query="", ok=200, headers=None):
    """Sends the whole body before it reads, as most HTTP libraries do. Returns the reports and the summary."""
    *reports, summary = map(json.loads, call("POST", records(name, query), body, NDJSON | (headers or {}), ok).body.splitlines())
    return reports, summary


def stored(name, query=""):
    return [json.loads(line) for line in call("GET", f"/api/v1/topics/{name}/export{query}", ok=200).body.splitlines()]


class Stream(contextlib.AbstractContextManager):
    """A request whose reports are read while its body is still open."""

    def __init__(self, name, first_chunk):
        self.connection = connection()
        self.connection.request("POST", records(name), headers={**NDJSON, "transfer-encoding": "chunked"})
        self.socket = self.connection.sock.dup()
        self.send(first_chunk)
        self.response = self.connection.getresponse()
        assert self.response.status == 200, self.response.read()

    def __exit__(self, *_):
        self.socket.close()
        self.connection.close()

    def send(self, chunk):
        self.socket.sendall(b"%x\r\n%s\r\n" % (len(chunk), chunk))

    def reports(self):
        """Yields complete lines until the response ends or breaks off."""
        with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
            while (line := self.response.readline()).endswith(b"\n"):
                yield json.loads(line)


@case
def ndjson_may_have_a_byte_order_mark_crlf_and_blank_lines_in_any_chunks():
    body = '\ufeff{"value":"é"}\r\n\r\n  \n{"value":9223372036854775807}\n{"value":"a\\nb\u2028"}'.encode()
    for chunks in (body, (bytes([byte]) for byte in body)):
        name = topic()
        reports, summary = upload(name, chunks)
        assert [(it["index"], it.get("offset")) for it in reports] == [(0, 0), (1, 1), (2, 2)], reports
        assert summary == {"done": True, "written": 3, "failed": 0}, summary
        assert values(read(name)) == ["é", 2**63 - 1, "a\nb\u2028"]
    assert upload(name, b"") == ([], {"done": True, "written": 0, "failed": 0})


@case
def a_bad_line_fails_alone():
    bad = [b"{", b'{"value":"', b"{}", b"1", b"\xff", b'{"value":1}{"value":2}', b'{"value":1,"x":1}', b"[" * 50_000]
    bad += [b'{"value":1,"partition":9}', b'{"value":"!","value_format":"base64"}', b'{"value":"%s"}' % (b"x" * 2**21)]
    body = b"".join(b'%s\n{"value":%d}\n' % (line, number) for number, line in enumerate(bad))
    for query, step in [("", 1), ("?reports=errors", 2)]:
        name = topic()
        reports, summary = upload(name, body, query)
        assert [(it["index"], "error" in it) for it in reports] == [(n, n % 2 == 0) for n in range(0, 2 * len(bad), step)], reports
        assert summary == {"done": True, "written": len(bad), "failed": len(bad)}, summary
        assert values(read(name)) == list(range(len(bad)))


@case
def a_stream_of_which_nothing_is_stored_has_an_error_status():
    name = topic(**{"cleanup.policy": "compact"})
    for row in ({"message": "no envelope"}, {"value": "no key"}):
        body = ndjson([row] * 3)
        chunked = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
        for reports, summary in (upload(name, body, ok=422), upload(name, chunked, ok=422, headers={"transfer-encoding": "chunked"})):
            assert (len(reports), summary) == (3, {"done": True, "written": 0, "failed": 3}), summary

    reports, summary = upload(name, b"x\n" * 100_000, ok=422)
    assert (summary["done"], summary["failed"], summary["error"]["code"]) == (False, len(reports), "nothing_written"), summary


@case
def a_stream_may_begin_with_bad_lines():
    name = topic()
    assert upload(name, b"x\n" * 6000 + b'{"value":0}')[1] == {"done": True, "written": 1, "failed": 6000}

    with Stream(name, b"no JSON\n") as stream:
        assert "error" in next(stream.reports())
        stream.send(b'{"value":1}\n')
        assert next(stream.reports())["offset"] == 1


@case
def a_half_duplex_client_uploads_more_than_the_body_limit():
    name, count = topic(), 30_000
    body = ndjson({"key": "x" * 400, "value": number} for number in range(count))
    assert upload(name, body, "?reports=errors") == ([], {"done": True, "written": count, "failed": 0})
    assert values(read(name, f"?from=offset:{count - 1}")) == [count - 1]


@case
def each_record_is_reported_while_the_request_is_open():
    name = topic()
    with Stream(name, b'{"value":0}\n{"val') as stream:
        assert next(stream.reports())["offset"] == 0
        stream.send(b'ue":1}\n{"value":2}')
        assert next(stream.reports())["offset"] == 1
        # The body breaks off, so its last line may be incomplete.
        stream.socket.shutdown(socket.SHUT_WR)
        assert not any(it.get("done") for it in stream.reports())
    assert values(read(name)) == [0, 1]


@case
def a_line_without_an_end_stops_the_stream():
    name = topic()
    with Stream(name, b'{"value":0}\n') as stream, ThreadPoolExecutor() as pool:
        assert next(stream.reports())["offset"] == 0
        pool.submit(stream.send, b"x" * (20 << 20))
        summary = next(stream.reports())
    assert (summary["done"], summary["written"], summary["error"]["status"]) == (False, 1, 413), summary


def stream_until_killed(node, name, row, report_count):
    """Sends without end and kills the node after that many reports. Returns the reports and how many rows were sent."""

    def send():
        for first in itertools.count(1, 50):
            try:
                stream.send(ndjson(map(row, range(first, first + 50))))
            except OSError:
                return first + 50

    with Stream(name, ndjson([row(0)])) as stream, ThreadPoolExecutor() as pool:
        sent = pool.submit(send)
        try:
            reports = list(itertools.islice(stream.reports(), report_count))
        finally:
            node.kill()
        return [*reports, *stream.reports()], sent.result()


@case
def after_kill_9_during_a_stream_the_client_can_tell_which_records_are_in():
    partitions = 3

    def row(number):
        return {"partition": number % partitions, "value": number, "key": "x" * 300}

    with own_node() as node:
        for report_count in (1, 500, 6000):
            name = topic(partitions)
            reports, sent = stream_until_killed(node, name, row, report_count)
            assert report_count <= len(reports) < sent
            assert [it.get("index") for it in reports] == list(range(len(reports))), "a gap, or a summary"
            node.start()
            wait_ready()
            for partition in range(partitions):
                # Reported records are in. Those after the last reported offset are the next ones sent, without gaps.
                numbers, reported = range(partition, sent, partitions), reports[partition::partitions]
                assert [(it["partition"], it["offset"]) for it in reported] == [(partition, n) for n in range(len(reported))]
                unreported = stored(name, f"?partition={partition}&from=offset:{len(reported)}")
                upload(name, ndjson(map(row, numbers[len(reported) + len(unreported) :])), "?reports=errors")
                assert [it["value"] for it in stored(name, f"?partition={partition}")] == list(numbers)


@case
def a_raw_body_is_one_value():
    name, data = topic(2, **KEEPS), b"\xef\xbb\xbf" + bytes(range(256))
    query = "?key=%C3%A9&partition=1&timestamp=1970-01-01T00:00:01Z"
    call("POST", records(name, query), data, {**BYTES, "x-header-trace": "a b"}, ok=200)
    call("POST", records(name, "?partition=1"), b"", BYTES, ok=200)
    call("POST", records(name), b"x" * 2**21, BYTES).problem(413, "message_too_large")
    first, empty = stored(name)
    assert (first["key"], first["timestamp"], first["headers"]) == ("é", 1000, [{"name": "trace", "value": "a b"}]), first
    assert (empty["key"], empty["value"]) == (None, ""), empty
    assert call("GET", f"/api/v1/topics/{name}/partitions/1/records/0?raw=value", ok=200).body == data


def write_once(name, key, value="a", query=""):
    return call("POST", records(name, query), {"records": [{"value": value}]}, {"idempotency-key": key})


@case
def a_request_with_an_idempotency_key_is_written_once_even_across_kill_9():
    with own_node() as node:
        name, other = topic(3), topic()
        first = write_once(name, "k")
        assert first.status == 200 and "idempotent-replayed" not in first.headers, first.text
        node.kill()
        node.start()
        wait_ready()
        again = write_once(name, "k")
        assert (again.json, again.headers["idempotent-replayed"]) == (first.json, "true"), again.text
        write_once(name, "k", "b").problem(422, "idempotency_key_reused")
        write_once(name, "k", query="?value_format=text").problem(422, "idempotency_key_reused")
        raw = {**BYTES, "idempotency-key": "k"}
        for _ in range(2):
            call("POST", records(other), b"1", raw, ok=200)
        call("POST", records(other), b"1", {**raw, "x-header-a": "b"}).problem(422, "idempotency_key_reused")
        call("POST", records(other), b'{"value":2}', {**raw, **NDJSON}).problem(400, "invalid_request")
        assert (values(read(name)), values(read(other))) == (["a"], [1])


@case
def concurrent_requests_with_one_idempotency_key_write_once():
    name = topic()
    with ThreadPoolExecutor(8) as pool:
        for answer in pool.map(lambda number: write_once(name, f"k{number // 8}", number // 8), range(80)):
            if answer.status != 200:
                answer.problem(409, "request_in_progress")
    assert sorted(values(read(name))) == list(range(10))


@case
def an_idempotency_key_does_not_outlive_a_failure_or_its_topic():
    name = topic()
    assert write_once(name, "k").status == 200
    call("DELETE", f"/api/v1/topics/{name}", ok=204)
    write_once(name, "k").problem(404, "unknown_topic_or_partition")
    call("POST", "/api/v1/topics", {"name": name, "partitions": 1}, ok=201)
    assert write_once(name, "k").status == 200
    assert values(read(name)) == ["a"]
