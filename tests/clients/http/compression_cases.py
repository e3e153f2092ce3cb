"""Compressed streams of records, and compressed responses."""

import contextlib
import gzip
import http.client
import zlib

from tests.clients.http.api import call, case, connection, read, records, topic, values, write
from tests.clients.http.produce_cases import NDJSON, ndjson, upload

GZIP = {"content-encoding": "gzip"}
ACCEPTS_GZIP = {"accept-encoding": "br, gzip"}


@case
def ndjson_can_be_compressed_in_any_chunks():
    rows = [{"key": "x" * 1000, "value": number} for number in range(200)]
    text = ndjson(rows)
    joined_files = gzip.compress(text[:5]) + gzip.compress(text[5:])

    for encoding, body in {"gzip": joined_files, "deflate": zlib.compress(text)}.items():
        headers = {"content-encoding": encoding}
        for chunks in (body, (bytes([byte]) for byte in body)):
            name = topic()
            assert upload(name, chunks, headers=headers)[1] == {"done": True, "written": len(rows), "failed": 0}
            assert values(read(name, "?limit=1000")) == list(range(len(rows)))

        assert not upload(name, body[:-20], ok=400, headers=headers)[1]["done"]


@case
def compressed_ndjson_keeps_the_limit_of_a_line_and_needs_its_header():
    name = topic()
    assert not upload(name, gzip.compress(b"x" * (20 << 20)), ok=413, headers=GZIP)[1]["done"]
    call("POST", records(name), b'{"value":1}\n', NDJSON | GZIP).problem(400, "invalid_request")
    assert "content-encoding" in call("POST", records(name), gzip.compress(b"{}"), NDJSON, ok=415).text


@case
def large_reads_are_compressed_for_those_who_ask():
    name = topic()
    write(name, [{"value": "x" * 100}] * 100)

    for path in (records(name), f"/api/v1/topics/{name}/export"):
        answer = call("GET", path, headers=ACCEPTS_GZIP, ok=200)
        assert (answer.headers["content-encoding"], answer.headers["vary"]) == ("gzip", "accept-encoding")
        assert gzip.decompress(answer.body).count(b"x" * 100) == 100 and len(answer.body) < 4000
        assert "content-encoding" not in call("GET", path, headers={"accept-encoding": "gzip;q=0"}, ok=200).headers

    assert values(call("GET", records(name, "?limit=1"), headers=ACCEPTS_GZIP).json) == ["x" * 100]
    with contextlib.closing(connection()) as stream:
        stream.request("GET", records(name), headers=ACCEPTS_GZIP | {"accept": "text/event-stream"})
        assert stream.getresponse().readline().startswith(b"id: ")


@case
def a_compressed_export_that_fails_does_not_look_complete():
    name = topic()
    write(name, [{"value": 1}] * 10_001 + [{"value": "text"}])
    with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
        answer = call("GET", f"/api/v1/topics/{name}/export?filter=value%3E0", headers=ACCEPTS_GZIP)
        assert answer.status == 400, answer.status
