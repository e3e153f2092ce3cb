"""Health, metrics, documentation and unknown groups."""

import secrets

from tests.clients.http.api import call, case


@case
def unknown_groups_are_not_found():
    call("GET", f"/api/v1/groups/http-{secrets.token_hex(6)}").problem(404, "group_id_not_found")
    call("DELETE", f"/api/v1/groups/http-{secrets.token_hex(6)}").problem(404, "group_id_not_found")
    assert isinstance(call("GET", "/api/v1/groups", ok=200).json["groups"], list)


@case
def health_and_metrics_answer():
    assert call("GET", "/health/live", ok=200).json == {"status": "live"}
    assert call("GET", "/health/ready", ok=200).json == {"status": "ready"}
    metrics = call("GET", "/metrics", ok=200)
    assert metrics.headers["content-type"].startswith("text/plain; version=0.0.4"), metrics.headers
    for name in ["build_info", "uptime_seconds", "http_requests_total", "http_request_duration_seconds_bucket"]:
        assert f"\nmillstream_{name}{{" in metrics.text or f"\nmillstream_{name} " in metrics.text, name
    assert 'route="/health/live",status="200"' in metrics.text


@case
def the_documentation_asks_nobody_else():
    document = call("GET", "/openapi.json", ok=200).json
    assert document["openapi"] == "3.1.0" and "/api/v1/topics/{topic}/records" in document["paths"]
    page = call("GET", "/docs", ok=200)
    assert "default-src 'none'" in page.headers["content-security-policy"]
    for text in [page.text] + [call("GET", f"/docs/page.{kind}", ok=200).text for kind in ("js", "css")]:
        assert "http://" not in text and "https://" not in text, text


@case
def health_checks_answer_options():
    for check in ("live", "ready"):
        call("OPTIONS", f"/health/{check}", headers={"host": "balancer.example"}, ok=200)


@case
def the_root_leads_to_the_web_ui():
    for path in ("/", "/ui"):
        assert call("GET", path, ok=307).headers["location"] == "ui/"
    for path in ("/ui/", "/ui/topics"):
        assert '<div id="root">' in call("GET", path, ok=200).text
