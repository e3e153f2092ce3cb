"""What the cases for REST Proxy v2 and v3 and for group consumers share."""

import base64
import json
import secrets

from tests.clients.http.api import base, call
from tests.harness import server

V2 = "application/vnd.kafka.v2+json"


def media(embedded):
    return f"application/vnd.kafka.{embedded}.v2+json"


def encoded(data):
    return base64.b64encode(data).decode()


def unique():
    return f"http-{secrets.token_hex(6)}"


def v2(method, path, body=None, ok=200, **headers):
    headers = {"content-type": V2, **{name.replace("_", "-"): value for name, value in headers.items()}}
    return call(method, path, body, headers, ok)


def refused(code, method, path, body=None, **headers):
    """The request fails with this `error_code`. Returns the message."""
    answer = v2(method, path, body, int(str(code)[:3]), **{"content_type": "application/json", **headers})
    assert answer.json.keys() == {"error_code", "message"} and answer.json["error_code"] == code, answer.text
    assert answer.headers["content-type"] == ("application/json" if "/v3" in path else V2), answer.headers
    return answer.json["message"]


def produce(name, values, partition=0):
    rows = [{"value": value, "partition": partition} for value in values]
    offsets = v2("POST", f"/topics/{name}", {"records": rows}, content_type=media("json")).json["offsets"]
    assert not any(row["error"] for row in offsets), offsets


def cluster_path():
    return "/v3/clusters/" + call("GET", "/v3/clusters", ok=200).json["data"][0]["cluster_id"]


def stream(name, *rows):
    """Produces with v3 and returns the reports. A string is sent as it is."""
    body = "".join(row if isinstance(row, str) else json.dumps(row) for row in rows)
    answer = call("POST", f"{cluster_path()}/topics/{name}/records", body, ok=200)
    return [json.loads(line) for line in answer.text.splitlines()]


def members(group):
    answer = call("GET", f"/api/v1/groups/{group}")
    return answer.json["members"] if answer.status == 200 else []


class Instance:
    """A v2 instance that reads JSON from the start. Underscores in the names of settings stand for dots."""

    def __init__(self, *topics, group=None, **settings):
        self.group = group or unique()
        settings = {"format": "json", "auto_offset_reset": "earliest", **settings}
        created = v2("POST", f"/consumers/{self.group}", {key.replace("_", "."): it for key, it in settings.items()}).json
        self.name, self.path = created["instance_id"], created["base_uri"].removeprefix(base())
        if topics:
            self.post("subscription", topics=topics)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        call("DELETE", self.path)

    def post(self, route, ok=204, **body):
        return v2("POST", f"{self.path}/{route}", body or None, ok)

    def get(self, route):
        return v2("GET", f"{self.path}/{route}").json

    def values(self, query="timeout=30000"):
        return [row["value"] for row in self.get(f"records?{query}")]

    def committed(self):
        return {row["partition"]: row["offset"] for row in self.get("offsets")["offsets"]}

    def await_partitions(self, count):
        server.wait_for(lambda: len(self.get("assignments")["partitions"]) == count, f"{count} partitions are assigned")
