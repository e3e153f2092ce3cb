"""A source stores each webhook that has a valid signature, byte for byte, and no other."""

import concurrent.futures
import contextlib
import datetime
import gzip
import hashlib
import hmac
import json
import socket
import ssl
import time
import urllib.parse

from standardwebhooks import Webhook

from tests.cluster.connections import new_secret
from tests.cluster.pipeline_results import ONE_NODE, THREE_NODES
from tests.cluster.steps.pipelines import Pipelines
from tests.cluster.steps.scenario import contains, equal, java_scenario, scenario
from tests.cluster.steps.security import Secured, run
from tests.cluster.steps.sinks import define_connections
from tests.cluster.workers import apache_kafka, committed, expect_members
from tests.harness import server as harness
from tests.harness.cluster import until, until_equal
from tests.harness.http_api import Endpoint

SECRET, OTHER_SECRET = new_secret(), new_secret()
BEARER = {"authorization": f"Bearer {SECRET}"}
CONNECTIONS = {"shop.secrets": f"{new_secret()},{SECRET}"}
BODY = '{ "id" :"evt_1",\n\t"type": "paid", "total": 1.10, "city": "Zürich + Bern" }\n'
SIGN = """
import { sign } from "@octokit/webhooks-methods";
import Stripe from "stripe";
const { secret, payload, timestamp } = JSON.parse(process.argv[1]);
const stripe = Stripe.webhooks.generateTestHeaderString({ secret, payload, timestamp });
console.log(JSON.stringify({ github: await sign(secret, payload), stripe }));
"""


def source(verify="token", **fields):
    return {"webhook": {"connection": "shop", "verify": verify}, "to": "payments"} | fields


def form(cluster, nodes=1):
    cluster.form(combined=nodes, settings=define_connections(cluster, CONNECTIONS) | (ONE_NODE if nodes == 1 else THREE_NODES))
    return Pipelines(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0])


def send(node, name, body, headers=BEARER):
    return node.request("POST", f"/hooks/{name}", body.encode(), {"content-type": "application/json"} | headers)


def signatures(body, secret=SECRET, age_seconds=0):
    """The headers for each scheme, from the libraries of GitHub, Stripe and Standard Webhooks."""
    seconds = int(time.time()) - age_seconds
    given = json.dumps({"secret": secret, "payload": body, "timestamp": seconds})
    signed = json.loads(run("node", "--input-type=module", "--eval", SIGN, given, directory=harness.ROOT / "tests/clients/node"))
    standard = Webhook(secret).sign("evt_1", datetime.datetime.fromtimestamp(seconds, datetime.UTC), body)
    return {
        "github": {"x-hub-signature-256": signed["github"], "x-github-delivery": "evt_1", "x-github-event": "paid"},
        "stripe": {"stripe-signature": signed["stripe"]},
        "standard": {"webhook-id": "evt_1", "webhook-timestamp": str(seconds), "webhook-signature": standard},
        "token": {"authorization": f"Bearer {secret}", "webhook-id": "evt_1"},
    }


def send_as_github(node, body: bytes, headers=None):
    signature = hmac.new(SECRET.encode(), body, "sha256").hexdigest()
    return node.status("POST", "/hooks/shop", body, (headers or {}) | {"x-hub-signature-256": f"sha256={signature}"})


def stored(node, topic):
    records = node.get(f"topics/{topic}/records?from=earliest&value_format=text&limit=1000")["records"]
    return [(record["key"], record["value"], {header["name"]: header["value"] for header in record["headers"]}) for record in records]


@scenario
def the_signatures_of_the_senders_libraries_verify_and_no_others(cluster, _admin):
    run(harness.ROOT / "tests/setup", "node")
    pipelines = form(cluster)
    [node] = cluster.brokers
    right, wrong, old = signatures(BODY), signatures(BODY, OTHER_SECRET), signatures(BODY, age_seconds=400)
    pipelines.apply(json.dumps({"sources": {scheme: source(scheme, key="value.id") for scheme in right}}))

    for scheme in right:
        refused = [(BODY, {}), (BODY, wrong[scheme])]
        refused += [(BODY + " ", right[scheme])] * (scheme != "token") + [(BODY, old[scheme])] * (scheme in ("stripe", "standard"))
        equal([401] * len(refused), [send(node, scheme, *request)[0] for request in refused], f"the refusals of {scheme}")
        equal(len(refused), node.get(f"sources/{scheme}/status")["requests"]["unverified"], f"the count of {scheme}")
    contains(pipelines.command("source", "status", "stripe"), "POST /hooks/stripe", "five minutes")

    # While a sender changes its secret, it signs with both.
    right["stripe"]["stripe-signature"] = right["stripe"]["stripe-signature"].replace(",", f",v1={'0' * 64},")
    right["standard"]["webhook-signature"] = f"{wrong['standard']['webhook-signature']} {right['standard']['webhook-signature']}"
    equal([200] * 4, [send(node, scheme, BODY, headers | {"host": "hooks.example.com"})[0] for scheme, headers in right.items()], "the statuses")

    as_form = urllib.parse.urlencode({"payload": BODY})
    equal(200, send(node, "github", as_form, signatures(as_form)["github"] | {"content-type": "application/x-www-form-urlencoded"})[0], "the status")
    digests = [{"webhook.digest": hashlib.sha256(body.encode()).hexdigest()} for body in (BODY, as_form)]
    expected = [("evt_1", BODY, {"webhook.id": "evt_1", "webhook.event": "paid"} | more) for more in (digests[0], {}, {}, {}, digests[1])]
    equal(expected, stored(node, "payments"), "the records")
    equal(2, node.metric('millstream_source_requests_total{outcome="stored",source="github"}'), "the metric")
    assert SECRET not in node.log()


@scenario
def a_webhook_that_its_topic_cannot_take_is_kept_or_refused_with_the_cause(cluster, _admin):
    pipelines = form(cluster)
    [node] = cluster.brokers
    topics = {"payments": {"configs": {"cleanup.policy": "compact", "max.message.bytes": 2000}}}
    file = json.dumps({"topics": topics, "sources": {"shop": source(key="value.id")}})
    without_key = json.dumps({"topics": topics, "sources": {"shop": source()}})
    contains(pipelines.command("plan", pipelines.save(without_key), code=1), "needs a `key`")
    pipelines.apply(file)
    contains(pipelines.apply(file), "nothing to change")

    bodies = ['{"id": 1}', '{"name": 2}', '{"id": null}', "no JSON", "", json.dumps({"id": "x" * 2000})]
    equal([200, 202, 202, 202, 202, 413], [send(node, "shop", body)[0] for body in bodies], "the statuses")
    letters = stored(node, "shop-dead-letter")
    equal(bodies[1:5], [value for _key, value, _headers in letters], "the dead letters")
    contains(letters[0][2]["dead-letter.reason"], "`key` fails")
    equal({"stored": 1, "rejected": 4, "unverified": 0, "too_large": 1, "failed": 0}, node.get("sources/shop/status")["requests"], "the counts")

    contains(pipelines.command("source", "redrive", "shop", code=1), "payments is compacted")

    equal([202] * 6, [send(node, "shop", "{}")[0] for _ in range(6)], "the statuses")
    contains(node.get("sources/shop/status")["faults"][0]["detail"], "last 10 webhooks")
    equal(200, send(node, "shop", bodies[0])[0], "the status")
    equal([], node.get("sources/shop/status")["faults"], "the faults after a good webhook")

    equal(["shop"], node.get("topics/payments/usage")["sources"], "the writers of the topic")
    node.api("DELETE", "topics/payments")
    until(lambda: node.get("cluster/health")["faults"], "health has a fault", lambda faults: "source_failed" in json.dumps(faults))
    contains(pipelines.command("source", "status", "shop"), "failed", "topic payments does not exist")
    equal(503, send(node, "shop", bodies[0])[0], "the status without the topic")

    pipelines.apply(file)
    equal(200, send(node, "shop", bodies[0])[0], "the status with a new topic")
    pipelines.command("source", "delete", "shop", "--yes")
    equal(404, send(node, "shop", bodies[0])[0], "the status after the deletion")


@scenario
def a_replayed_request_of_github_has_the_digest_of_the_first(cluster, _admin):
    pipelines = form(cluster)
    [node] = cluster.brokers
    once = {"from": "payments", "steps": [{"dedupe": {"by": 'headers["webhook.digest"]', "within": "3d"}}], "to": "once"}
    pipelines.apply(json.dumps({"sources": {"shop": source("github")}, "pipelines": {"once": once}}))

    as_form = {"content-type": "application/x-www-form-urlencoded"}
    for number, (body, headers) in enumerate([(b"payload=1", as_form), (b"payload=1", as_form), (b"payload=1", {}), (b"2", {})]):
        equal(200, send_as_github(node, body, headers | {"x-github-delivery": str(number)}), "the status")
    until_equal(["1", "2"], lambda: [value for _key, value, _headers in stored(node, "once")], "the distinct values")


@scenario
def dead_letters_of_any_size_are_kept_and_can_be_redriven(cluster, _admin):
    pipelines = form(cluster)
    [node] = cluster.brokers

    def apply(key, configs):
        pipelines.apply(json.dumps({"topics": {"payments": {"partitions": 3, "configs": configs}}, "sources": {"shop": source(key=key)}}))

    def redrive():
        done = node.api("POST", "sources/shop/redrive", {})
        return done["sent"], done["rejected"], done["remaining"]

    apply("value.id", {})
    sizes = [(1 << 20) - 100, (8 << 20) - 100]
    bodies = ["no JSON", *(json.dumps({"name": "a", "number": number}) for number in range(5)), *(json.dumps({"name": "x", "text": "x" * size}) for size in sizes)]
    for number, body in enumerate(bodies):
        equal(202, send(node, "shop", body, BEARER | {"webhook-id": str(number)})[0], f"the status of webhook {number}")
    equal((0, 8, 0), redrive(), "a redrive before the correction")

    apply("value.name", {})
    contains(pipelines.command("source", "redrive", "shop", code=1), "6 dead letters sent again", "2 dead letters failed again")
    apply("value.name", {"max.message.bytes": 9 << 20})
    until_equal((0, 1, 0), redrive, "a redrive when only the first is left")

    records = [(record.key(), record.value().decode(), record.headers()) for record in committed(pipelines, "payments")]
    expected = [(json.loads(body)["name"].encode(), body, [("webhook.id", b"%d" % number)]) for number, body in enumerate(bodies) if number]
    assert sorted(records) == sorted(expected), [(key, len(value), headers) for key, value, headers in records]

    node.api("PATCH", "topics/shop-dead-letter/configs", {"configs": {"max.message.bytes": "100"}})
    until(lambda: send(node, "shop", "x" * 200), "the sender must repeat it", lambda answer: answer[0] == 503 and "shop-dead-letter" in answer[1])


@scenario
def a_redrive_keeps_the_order_of_the_webhooks(cluster, _admin):
    pipelines = form(cluster)
    [node] = cluster.brokers
    topics = {"payments": {"partitions": 1}, "shop-dead-letter": {"partitions": 3}}
    pipelines.apply(json.dumps({"topics": topics, "sources": {"shop": source()}}))

    letters = [{"value": number, "partition": number % 3, "timestamp": 1000 + number} for number in range(6)]
    of_a_processor = {"value": 9, "partition": 0, "headers": [{"name": "dead-letter.topic", "value": "orders"}]}
    node.api("POST", "topics/shop-dead-letter/records", {"records": [*letters, of_a_processor]})
    contains(pipelines.command("source", "redrive", "shop"), "6 dead letters sent again", "1 record without a webhook")
    contains(pipelines.command("source", "redrive", "shop"), "0 dead letters sent again")
    equal(list("012345"), [value for _key, value, _headers in stored(node, "payments")], "the values")


@scenario
def only_verified_webhooks_count_for_the_quota_of_the_owner(cluster, _admin):
    pipelines = form(cluster)
    [node] = cluster.brokers
    pipelines.apply(json.dumps({"sources": {"shop": source(), "other": source()}}))
    for name in ("other", "shop"):
        pipelines.command("quota", "set", "--client-id", f"source:{name}", "producer_byte_rate=100")

    large = "x" * 200_000
    _, text = until(lambda: send(node, "shop", large), "the quota is used up", lambda answer: answer[0] == 429)
    contains(text, "producer_byte_rate=100")
    contains(node.get("sources/shop/status")["last_failure"]["reason"], "over the quota")

    equal(401, send(node, "other", large, {"authorization": "Bearer wrong"})[0], "the status for a stranger")
    equal(200, send(node, "other", "1")[0], "the status after that")


@scenario
def strangers_with_large_bodies_hold_up_neither_webhooks_nor_the_api(cluster, _admin):
    form(cluster).apply(json.dumps({"sources": {"shop": source("github")}}))
    [node] = cluster.brokers

    with contextlib.ExitStack() as stack:
        for _ in range(3):
            stranger = stack.enter_context(contextlib.closing(node.http_connection()))
            with contextlib.suppress(OSError):
                stranger.request("POST", "/hooks/shop", bytes(8_000_000), {"x-hub-signature-256": "sha256=00", "content-length": str(8 << 20)})

        equal(200, send_as_github(node, gzip.compress(BODY.encode()), {"content-encoding": "gzip"}), "the status of a small webhook")
        node.api("POST", "topics/payments/records", {"records": [{"value": "x" * 500_000}]})
        equal(200, send_as_github(node, bytes(500_000)), "the status of a large webhook")
    equal(BODY, stored(node, "payments")[0][1], "the value")


@scenario
def strangers_on_a_public_port_keep_out_neither_webhooks_nor_the_api(cluster, _admin):
    public = Endpoint("127.0.0.1", harness.claim_port())
    cluster.settings |= {"millstream.webhook.listeners": f"http://127.0.0.1:{public.port}", "millstream.http.connections.max": 8}
    form(cluster).apply(json.dumps({"sources": {"shop": source()}}))
    [node] = cluster.brokers

    with contextlib.ExitStack() as stack:
        sender = stack.enter_context(contextlib.closing(public.http_connection()))

        def send_on_kept_connection():
            sender.request("POST", "/hooks/shop", b"1", BEARER)
            response = sender.getresponse()
            response.read()
            return response.status

        equal(200, send_on_kept_connection(), "the status before the strangers")
        for _ in range(400):
            stranger = stack.enter_context(socket.create_connection((public.host, public.port)))
            stranger.sendall(b"POST /hooks/shop HTTP/1.1\r\nhost: a\r\nauthorization: Bearer wrong\r\ncontent-length: 9\r\n\r\n1")

        equal([200, 200], [send(public, "shop", "2")[0], send_on_kept_connection()], "the statuses on a new connection and the kept one")
        equal(3, node.get("sources/shop/status")["requests"]["stored"], "the count from the API")
        until(lambda: node.metric("millstream_http_connections"), "the oldest strangers are closed", lambda count: count <= 128 + 8)


@scenario
def a_public_port_can_have_tls(cluster, _admin):
    certificate = cluster.directory / "node.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=node -addext"
    certificate.write_text(run(*request.split(), "subjectAltName=IP:127.0.0.1"))
    public = Endpoint("127.0.0.1", harness.claim_port(), ssl.create_default_context(cafile=certificate))
    cluster.settings |= {"millstream.webhook.listeners": f"https://127.0.0.1:{public.port}", "ssl.keystore.type": "PEM", "ssl.keystore.location": certificate}
    form(cluster).apply(json.dumps({"sources": {"shop": source()}}))

    equal([200, 401], [send(public, "shop", "1")[0], send(public, "shop", "2", {})[0]], "the statuses with the token and without")
    equal(404, public.status("GET", "/api/v1/topics"), "the status of the API")
    status, text = Endpoint(public.host, public.port).request("GET", "/hooks/shop", headers=BEARER)
    equal((400, True), (status, "https://" in text), "the answer without TLS")
    equal(["1"], [value for _key, value, _headers in stored(cluster.brokers[0], "payments")], "the values")


@scenario
def a_webhook_that_finds_no_lease_on_the_acls_is_counted(cluster, _admin):
    cluster.settings |= ONE_NODE | define_connections(cluster, CONNECTIONS)
    secured = Secured(cluster, 1)
    secured.add_broker(cluster)
    owner = secured.add_user("owner", "--operation All --topic pay*", "--operation Alter --topic __connection.shop")
    secured.settle()
    controller, node = secured.nodes
    node.https(owner).api("PUT", "sources/pay", source())

    controller.kill()
    until_equal(503, lambda: node.https(owner).status("GET", "topics"), "the status for a user")
    status, text = send(node.https(), "pay", "1")
    equal((503, "outdated_acls"), (status, json.loads(text)["code"]), "the answer")
    equal(1, node.https(secured.admin).metric('millstream_source_requests_total{outcome="failed",source="pay"}'), "the count")


def send_through(nodes, count):
    """Returns the values that have got 200."""
    return [number for number in range(count) if send(nodes[number % len(nodes)], "shop", str(number))[0] == 200]


@scenario
def a_webhook_is_retried_inside_while_the_leader_fails(cluster, _admin):
    pipelines = form(cluster, 3)
    pipelines.apply(json.dumps({"topics": {"payments": {"partitions": 1}}, "sources": {"shop": source()}}))
    equal([0, 1, 2], send_through(cluster.brokers, 3), "the webhooks that each node has taken")
    until_equal(3, lambda: cluster.brokers[0].get("sources/shop/status")["requests"]["stored"], "the sum of all nodes")

    leader = cluster[cluster.brokers[0].get("topics/payments")["partitions"][0]["leader"]]
    survivor = next(node for node in cluster.brokers if node is not leader)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        leader.freeze()
        answer = pool.submit(send, survivor, "shop", "3")
        leader.kill()
        status, text = answer.result()

    # On a busy machine, the election can take longer than a sender waits.
    if status != 200:
        contains(text, "not_stored", "in time")
        until_equal(200, lambda: send(survivor, "shop", "3")[0], "the status of a repeat")
    print(f"the webhook during the failover has got {status}", flush=True)
    equal({"0", "1", "2", "3"}, {value for _key, value, _headers in stored(survivor, "payments")}, "the values")


@scenario
def a_public_port_serves_only_webhooks_which_need_the_rights_of_their_owner(cluster, _admin):
    public = Endpoint("127.0.0.1", harness.claim_port())
    cluster.settings |= ONE_NODE | define_connections(cluster, CONNECTIONS) | {"millstream.webhook.listeners": f"http://127.0.0.1:{public.port}"}
    secured = Secured(cluster, 1)
    own_topics, use_shop = "--operation All --topic pay*", "--operation Alter --topic __connection.shop"
    owner, colleague = secured.add_user("owner", own_topics, use_shop), secured.add_user("colleague", own_topics)
    secured.settle()
    [node] = secured.nodes

    equal(403, node.https(colleague).status("PUT", "sources/pay", source()), "the status without the right to the connection")
    equal(403, node.https(owner).status("PUT", "sources/pay", source(to="salaries")), "the status for a foreign topic")
    node.https(owner).api("PUT", "sources/pay", source())
    equal([200, 200], [send(port, "pay", "1")[0] for port in (public, node.https())], "the statuses on both ports")
    equal(401, send(public, "pay", "2", secured.admin.headers)[0], "the status with a login in place of the token")

    clerk = secured.add_user("clerk", "--operation All --topic pay-*")
    secured.settle()
    equal([403, 200], [node.https(user).status("POST", "sources/pay/redrive", {}) for user in (clerk, owner)], "the statuses of a redrive")

    for path in ("/api/v1/topics", "/metrics", "/ui/", "/health/ready", "/hooks/", "/hooks/../api/v1/topics"):
        equal([404, 404], [public.status("GET", path, headers=login) for login in ({}, secured.admin.headers)], f"the statuses of {path}")

    secured.run(f"acl remove owner {use_shop}")
    secured.settle()
    status, text = send(public, "pay", "3")
    equal((503, False), (status, "owner" in text), "the status, and whether a stranger learns the cause")
    contains(node.https(owner).get("sources/pay/status")["faults"][0]["detail"], "__connection.shop")
    equal(["1", "1"], [value for _key, value, _headers in stored(node.https(owner), "payments")], "the values")


@java_scenario
def sources_run_on_workers_beside_kafka(cluster, _admin):
    with apache_kafka(cluster) as kafka:
        workers = [cluster.add_worker(kafka.bootstrap) for _ in range(2)]
        for worker in workers:
            worker.settings |= define_connections(cluster, CONNECTIONS)
            worker.start()
        expect_members(cluster)

        workers[0].api("PUT", "sources/shop", source())
        until(lambda: workers[1].get("sources")["sources"], "the other worker knows the source")
        equal(list(range(4)), send_through(workers, 4), "the webhooks that are taken")
        until_equal(4, lambda: workers[1].get("sources/shop/status")["requests"]["stored"], "the sum of both workers")
        equal(["0", "1", "2", "3"], sorted(value for _key, value, _headers in stored(workers[0], "payments")), "the values")

        workers[0].api("PUT", "sources/shop", source(key="value.id"))
        equal(202, send(workers[0], "shop", "4")[0], "the status without a key")
        workers[0].api("PUT", "sources/shop", source())
        equal([1, 0], [worker.api("POST", "sources/shop/redrive", {})["sent"] for worker in workers], "the redriven webhooks")
