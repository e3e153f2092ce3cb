"""CORS and the access log."""

from tests.clients.http.api import Events, call, case, own_node, read, records, topic, values
from tests.harness.server import wait_for

ALLOWED = "https://app.example"
ALLOW_ORIGIN = "access-control-allow-origin"


@case
def only_listed_origins_get_cors_headers():
    page = {"origin": ALLOWED, "sec-fetch-site": "cross-site"}
    preflight = {**page, "access-control-request-method": "POST", "access-control-request-headers": "idempotency-key"}
    call("OPTIONS", "/api/v1/topics", headers=preflight).problem(403, "origin_not_allowed")
    with own_node({"millstream.http.cors.allowed.origins": f"http://localhost:3000,{ALLOWED}"}):
        name, body = topic(), {"records": [{"value": 1}]}
        granted = call("OPTIONS", records(name), headers=preflight, ok=204)
        assert "POST" in granted.headers["access-control-allow-methods"]
        assert granted.headers["access-control-allow-headers"] == "idempotency-key"
        written, failed = call("POST", records(name), body, page, ok=200), call("POST", records("none"), body, page, ok=404)
        for headers in (granted.headers, written.headers, failed.headers):
            assert headers[ALLOW_ORIGIN] == ALLOWED and "origin" in headers.get_all("vary"), headers
            assert "x-request-id" in headers["access-control-expose-headers"]
            assert "access-control-allow-credentials" not in headers
        for origin in ("http://app.example", f"{ALLOWED}:8443", f"{ALLOWED}.invalid", "null"):
            for method in ("OPTIONS", "POST"):
                refused = call(method, records(name), body, {**preflight, "origin": origin})
                assert refused.problem(403, "origin_not_allowed") and ALLOW_ORIGIN not in refused.headers
        call("POST", records(name), body, {**page, "host": "other.invalid"}).problem(403, "host_not_allowed")
        assert values(read(name)) == [1]


@case
def the_access_log_has_one_line_for_each_request_id_and_no_record_data():
    with own_node({"millstream.http.access.log": "true"}) as node:
        name = topic()
        answers = [call("POST", records(name), {"records": [{"value": "private"}]}), call("GET", records(f"{name}%0Aforged"))]
        answers.append(call("GET", records(name), headers={"host": "other.invalid"}))
        with Events(records(name)) as stream:
            answers.append(stream.answer)
        for answer in answers:
            request_id = answer.headers["x-request-id"]
            wait_for(lambda: request_id in node.log_file.read_text(), f"request {request_id} is logged")
            [line] = [line for line in node.log_file.read_text().splitlines() if request_id in line]
            assert name in line and f"status={answer.status}" in line, line
        assert not any(text in node.log_file.read_text() for text in ("private", "\nforged"))
    with own_node() as node:
        request_id = call("GET", "/api/v1/topics", ok=200).headers["x-request-id"]
        node.stop()
        assert request_id not in node.log_file.read_text()
