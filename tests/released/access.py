"""Creates users, ACLs, quotas and API tokens, then checks who can log in and what each may do.

A caller without a login is a super user, so that the other subjects need no login.
"""

import base64
import json
import pathlib
import time
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Producer

from tests.harness.cluster import until, until_equal
from tests.released.comparison import differences
from tests.released.node import TIMEOUT_SECONDS, Cases, Findings, Node
from tests.released.stored import START_MS

MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "millstream.http.authentication": "optional",
    "sasl.enabled.mechanisms": ",".join(MECHANISMS),
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
}
USERS = ("shop", "changed", "deleted", "remote", "throttled")
OPEN, SECRET, COPY, OTHER = "shop-open", "shop-secret", "shop-copy", "warehouse"
ACLS = [
    {"principal": "User:shop", "operation": "All", "name": "shop-", "prefix": True},
    {"principal": "User:shop", "operation": "Read", "name": SECRET, "permission": "deny"},
    {"principal": "User:changed", "operation": "Read", "name": OPEN},
    {"principal": "User:remote", "operation": "Read", "name": OPEN, "host": "192.0.2.0/24"},
    {"principal": "User:throttled", "operation": "Write", "name": OTHER},
]
REMOVED_ACL = {"principal": "User:shop", "operation": "Read", "name": OTHER}
QUOTAS = [
    {"user": "throttled", "values": {"producer_byte_rate": 1}},
    {"user": "shop", "client_id": "reports", "values": {"consumer_byte_rate": 1048576, "request_percentage": 50}},
    {"user": "*", "client_id": "batch", "values": {"controller_mutation_rate": 10}},
    {"ip": "192.0.2.1", "values": {"connection_creation_rate": 5}},
]
# The longest that a node allows.
TOKEN_LIFETIME_MS = 3650 * 24 * 3_600_000
EXPIRY_MARGIN_MS = 3_600_000
READ = "GET", f"topics/{OPEN}/records"
WRITE = "POST", f"topics/{OPEN}/records", {"records": [{"value": 2, "timestamp": START_MS}]}


def _basic(user: str, password: str | None = None) -> dict[str, str]:
    login = f"{user}:{password or _password(user)}"
    return {"authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}


def _password(user: str) -> str:
    return f"password-of-{user}"


def _of_topics(acls: list[dict[str, Any]]) -> dict[str, Any]:
    return {"acls": [{"resource_type": "topic", **acl} for acl in acls]}


def fill(node: Node, _release: pathlib.Path) -> dict[str, Any]:
    for topic in (OPEN, SECRET, OTHER):
        node.create_topic(topic)
    node.write(OPEN, [{"value": 1, "timestamp": START_MS}])
    for user in USERS:
        node.api("PUT", f"users/{user}", {"password": _password(user)})
    for quota in QUOTAS:
        node.api("PATCH", "quotas", quota)
    node.api("POST", "acls", _of_topics([*ACLS, REMOVED_ACL]))
    node.api("POST", "acls/remove", _of_topics([REMOVED_ACL]))

    tokens = {
        "full": _create_token(node, "shop"),
        "reading": _create_token(node, "shop", rights=[{"operation": "Read", "resource_type": "topic", "name": OPEN}]),
        "revoked": _create_token(node, "shop"),
        "expired": _create_token(node, "shop", expires_in_ms=1),
        "of the old password": _create_token(node, "changed"),
    }
    node.api("DELETE", f"tokens/{tokens['revoked']['id']}")
    node.api("PUT", "users/changed", {"password": "the-new-password"})
    node.api("DELETE", "users/deleted")

    # This pipeline runs with the rights of its owner.
    node.api("PUT", f"pipelines/{COPY}", {"from": OPEN, "steps": [{"map": "value * 10"}], "to": COPY}, _basic("shop"))
    until_equal([10], lambda: _copies(node), f"the content of {COPY}")
    return {"tokens": tokens, "found": _snapshot(node)}


def _create_token(node: Node, user: str, **fields: Any) -> dict[str, Any]:
    until(lambda: node.request("GET", "whoami", None, _basic(user))[0] == 200, f"{user} can log in")
    name = f"token-{len(node.get('tokens')['tokens'])}"
    return node.api("POST", "tokens", {"name": name, "expires_in_ms": TOKEN_LIFETIME_MS, **fields}, _basic(user))


def _copies(node: Node) -> list[int]:
    node.wait_for_leaders(COPY)
    return [record["value"] for record in node.read(COPY)]


def _snapshot(node: Node) -> dict[str, Any]:
    until(lambda: node.request("GET", "tokens")[0] == 200, "the tokens are loaded")
    lists = {kind: sorted(node.get(kind)[kind], key=json.dumps) for kind in ("users", "acls", "quotas")}

    # A token's state depends on the date, and an expired token is listed only for a week.
    fields = ("id", "owner", "rights", "created_at_ms", "expires_at_ms")
    lasting = [token for token in node.get("tokens")["tokens"] if token["expires_at_ms"] - token["created_at_ms"] > 1]
    tokens = {token["name"]: {field: token[field] for field in fields} for token in lasting}
    return {**lists, "tokens": tokens, "owner": node.get(f"pipelines/{COPY}/status")["owner"]}


def cases(node: Node, _release: pathlib.Path, recorded: dict[str, Any]) -> Cases:
    yield "users_acls_quotas_and_tokens", differences(recorded["found"], _snapshot(node))
    yield "http_logins", _check_statuses(node, _password_requests())
    yield "kafka_logins", list(_check_kafka_logins(node))
    until_equal([10, 20, 30, 30], lambda: _copies(node), f"the content of {COPY}")
    yield "pipeline_of_a_user", []
    yield "tokens", _check_statuses(node, _token_requests(recorded["tokens"]))

    # At one byte a second, the first write uses up the quota for hours.
    write = "POST", f"topics/{OTHER}/records", {"records": [{"value": "x" * 20_000}]}
    requests = {"first": (200, _basic("throttled"), write), "second": (429, _basic("throttled"), write)}
    yield "quota", _check_statuses(node, requests)


def _password_requests() -> dict[str, tuple]:
    return {
        "a prefix": (200, _basic("shop"), WRITE),
        "a denied topic": (403, _basic("shop"), ("GET", f"topics/{SECRET}/records")),
        "a removed ACL": (403, _basic("shop"), ("GET", f"topics/{OTHER}/records")),
        "an ACL for other hosts": (403, _basic("remote"), READ),
        "the new password": (200, _basic("changed", "the-new-password"), READ),
        "another operation": (403, _basic("changed", "the-new-password"), WRITE),
        "the old password": (401, _basic("changed"), READ),
        "a deleted user": (401, _basic("deleted"), READ),
    }


def _token_requests(tokens: dict[str, Any]) -> dict[str, tuple]:
    bearers = {name: {"authorization": f"Bearer {token['token']}"} for name, token in tokens.items()}
    requests = {name: (401, bearers[name], READ) for name in ("revoked", "of the old password")}

    # A token goes by the wall clock, which may even be behind that of the recording.
    now_ms = time.time() * 1000
    if now_ms > tokens["expired"]["expires_at_ms"]:
        requests["expired"] = 401, bearers["expired"], READ
    if now_ms < tokens["full"]["expires_at_ms"] - EXPIRY_MARGIN_MS:
        requests["full"] = 200, bearers["full"], WRITE
        requests["beyond its owner's rights"] = 403, bearers["full"], ("GET", f"topics/{SECRET}/records")
        requests["within its rights"] = 200, bearers["reading"], READ
        requests["beyond its rights"] = 403, bearers["reading"], WRITE
    return requests


def _check_statuses(node: Node, requests: dict[str, tuple]) -> list[str]:
    def status(headers: dict[str, str], method: str, path: str, body: Any = None) -> int:
        # A node that has not heard from a controller for some seconds serves only super users.
        return until(lambda: node.request(method, path, body, headers)[0], "the node serves users", lambda code: code != 503)

    expected = {name: code for name, (code, _, _) in requests.items()}
    return list(differences(expected, {name: status(headers, *request) for name, (_, headers, request) in requests.items()}))


def _check_kafka_logins(node: Node) -> Findings:
    for mechanism in MECHANISMS:
        errors = _produce(node, mechanism, [OPEN, OTHER])
        yield from differences([None, KafkaError.TOPIC_AUTHORIZATION_FAILED], errors, mechanism)


def _produce(node: Node, mechanism: str, topics: list[str]) -> list[int | None]:
    """Writes to each topic as the user `shop`, and returns the errors."""
    login = {"sasl.mechanism": mechanism, "sasl.username": "shop", "sasl.password": _password("shop")}
    listener = {"bootstrap.servers": f"127.0.0.1:{node.sasl_port}", "security.protocol": "SASL_PLAINTEXT"}
    producer = Producer({**node.client_config, **listener, **login})

    errors = []
    for topic in topics:
        try:
            producer.produce(topic, "3", on_delivery=lambda error, _: errors.append(error and error.code()))
        except KafkaException as refusal:
            # The producer already has the topic's metadata, with its error.
            errors.append(refusal.args[0].code())
        producer.flush(TIMEOUT_SECONDS)
    return errors
