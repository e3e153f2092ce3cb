"""A sink reaches only the URL of its connection, only with the right to it, and shows nobody the secrets."""

import base64
import json
import secrets
import ssl
import urllib.parse

from standardwebhooks import Webhook

from tests.cluster.pipeline_results import ONE_NODE, on_nodes
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.security import Authority, Secured
from tests.cluster.steps.sinks import Sinks, define_connections, wait_for_requests, with_receiver
from tests.harness.cluster import until, until_equal
from tests.harness.receiver import Receiver, Response

TOKEN = "token-of-the-crm"


def new_secret():
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()


@scenario
def a_retry_after_a_new_secret_has_the_same_id_and_both_signatures(cluster, _admin):
    old, new = new_secret(), new_secret()
    with with_receiver(cluster, keys={"crm.secrets": old}) as (sinks, receiver):
        receiver.answer = lambda _request: Response(401)
        sinks.create("notify")
        sinks.send([("a", {"city": "Zürich"})])
        wait_for_requests(receiver, 1)

        # A mistake leaves the earlier definitions in force.
        define_connections(cluster, {"crm.url": receiver.url, "crm.secret": new})
        until(lambda: json.dumps(sinks.api("GET", "stats/overview")["faults"]), "a fault names the key", lambda text: "crm.secret is unknown" in text)
        define_connections(cluster, {"crm.url": receiver.url, "crm.secrets": f"{new},{old}"})
        until_equal(2, lambda: sinks.api("GET", "connections")["connections"][0]["secrets"], "the number of secrets")
        receiver.answer = lambda request: Response(204 if " " in request.headers["webhook-signature"] else 401)
        sinks.command("sink", "resume", "notify")

        [last] = receiver.wait_delivered(1)
        first = receiver.requests[0]
        for request, secret in [(first, old), (last, old), (last, new)]:
            equal({"city": "Zürich"}, Webhook(secret).verify(request.body, request.headers), "the verified value")
        equal(first.headers["webhook-id"], last.headers["webhook-id"], "the id")
        assert int(first.headers["webhook-timestamp"]) < int(last.headers["webhook-timestamp"])
        assert new.removeprefix("whsec_") not in cluster.brokers[0].log()


@scenario
def neither_a_record_nor_a_redirect_leads_away_from_the_url(cluster, _admin):
    refused = ["..", ".", "", "../../admin", "%2e%2e"]
    texts = ["a?b=c#d", "x\r\nx-injected: 1", "//example.invalid", "Zürich & Co"]
    with with_receiver(cluster) as (sinks, receiver), Receiver() as elsewhere:
        sinks.create("notify", path="/users/{id}/events?name={id}", parameters={"id": "key"})
        sinks.send((text, 1) for text in texts + refused)
        equal(len(refused), sinks.settle("notify")["rejected"], "the number of dead letters")

        expected = {text: "/api/users/{0}/events?name={0}".format(urllib.parse.quote(text, safe="")) for text in texts}
        equal(expected, {request.key: request.path for request in receiver.requests}, "the path of each key")
        equal([], [request for request in receiver.requests if "x-injected" in request.headers], "the requests with an added header")

        receiver.answer = lambda _request: Response(307, headers={"location": elsewhere.url})
        sinks.send([("moved", 1)])
        contains(sinks.wait_for_fault("notify", "processor_retrying", "warnings"), "follows no redirect")
        equal([], elsewhere.requests, "the requests to the other address")


@scenario
def no_topic_log_plan_or_status_has_a_secret(cluster, _admin):
    vault = cluster.directory / "vault.properties"
    vault.write_text(f"token={TOKEN}\n")
    placeholder = f"${{file:{vault}:token}}"
    with with_receiver(cluster, keys={"crm.header.authorization": f"Bearer {placeholder}"}) as (sinks, receiver):
        receiver.answer = lambda request: Response(400 if request.key == "bad" else 200, json.dumps(request.headers))
        shown = [sinks.create("echo", path="/{text}", parameters={"text": f'"{placeholder}"'}, reply={"as": "echo", "to": "echoes"})]
        sinks.send([("good", {}), ("bad", {})])
        shown += [json.dumps(sinks.settle("echo")), sinks.command("connection", "list"), cluster.brokers[0].text("GET", "/metrics")]

        request = receiver.requests[0]
        equal(f"Bearer {TOKEN}", request.headers["authorization"], "the header")
        equal(f"/api/{placeholder}", urllib.parse.unquote(request.path), "the path with a placeholder from the sink's text")
        [(_key, value, _start)] = sinks.read("echoes")["echoes"]
        equal("[hidden]", value["echo"]["authorization"], "the echoed header")

        [node] = cluster.brokers
        node.stop()
        equal([], [text for text in [*shown, node.log()] if TOKEN in text], "the texts with the secret")
        files = filter(lambda path: path.is_file(), node.data_directory.rglob("*"))
        equal([], [path for path in files if TOKEN.encode() in path.read_bytes()], "the files with the secret")


@scenario
def a_receiver_needs_a_certificate_that_its_connection_trusts(cluster, _admin):
    authority = Authority(cluster.directory / "authority")
    authority.issue("crm")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority["crm.pem"], authority["crm.key"])

    with Receiver(context) as receiver:
        keys = {"crm.url": receiver.url, "crm.ssl.truststore.type": "PEM", "crm.ssl.truststore.location": authority["ca.pem"]}
        [node] = cluster.form(combined=1, settings=ONE_NODE | define_connections(cluster, keys | {"stranger.url": receiver.url}))
        sinks = Sinks(cluster.directory, cluster.bootstrap, lambda: node)
        contains(sinks.command("connection", "check", "stranger", code=1), "certificate")
        contains(sinks.command("connection", "check", "crm"), f"connected to {receiver.url}")

        sinks.create("notify", connection="stranger")
        sinks.send([("a", 1)])
        contains(sinks.wait_for_fault("notify", "processor_retrying", "warnings"), "certificate")
        equal([], receiver.requests, "the requests")

        sinks.create("notify")
        receiver.wait_delivered(1)


@scenario
def a_node_without_connections_takes_no_sink(cluster, _admin):
    pipelines = on_nodes(cluster, 1)
    text = "topics: { orders: {} }\nsinks:\n  notify: { from: orders, http: { connection: crm } }\n"
    contains(pipelines.command("apply", pipelines.save(text), code=1), "--connection crm=URL")
    equal([], [topic["name"] for topic in pipelines.api("GET", "topics")["topics"] if not topic["internal"]], "the topics")


@scenario
def a_connection_and_its_answers_need_the_right_to_it(cluster, _admin):
    with Receiver() as receiver:
        receiver.answer = lambda _request: Response(200, "from behind the connection")
        cluster.settings |= ONE_NODE | define_connections(cluster, {"crm.url": receiver.url, "payroll.url": receiver.url})
        secured = Secured(cluster, 1)
        own_topics = "--operation All --topic shop-*"
        use_crm = "--operation Alter --topic __connection.crm"
        shop, colleague = secured.add_user("shop", own_topics, use_crm), secured.add_user("colleague", own_topics)
        secured.run("topic create shop-orders")
        secured.settle()
        as_shop, as_colleague = (secured.nodes[0].https(user) for user in (shop, colleague))

        def sink(connection):
            return {"from": "shop-orders", "start": "earliest", "http": {"connection": connection}}

        def order():
            as_shop.api("POST", "topics/shop-orders/records", {"records": [{"value": 1}]})

        # A connection that does not exist gets the same refusal.
        for name in ("payroll", "missing"):
            equal(403, as_shop.status("PUT", "sinks/shop-notify", sink(name)), f"the status of a sink for {name}")
            file = json.dumps({"sinks": {"shop-notify": sink(name)}})
            equal(403, as_shop.status("POST", "pipeline-plan", {"text": file}), f"the status of a plan for {name}")
            equal(403, as_shop.status("POST", f"connections/{name}/check"), f"the status of a check of {name}")
        equal(403, as_colleague.status("PUT", "sinks/shop-notify?owner=User:shop", sink("crm")), "the status with another owner")
        equal(["crm"], [connection["name"] for connection in as_shop.get("connections")["connections"]], "the visible connections")

        as_shop.api("PUT", "sinks/shop-notify", sink("crm"))
        order()
        [attempt] = until(lambda: as_shop.get("sinks/shop-notify/status")["attempts"], "there is an attempt")
        equal("from behind the connection", attempt["answer"], "the answer for the owner")
        equal([None], [attempt["answer"] for attempt in as_colleague.get("sinks/shop-notify/status")["attempts"]], "the answers for others")
        equal(403, as_colleague.status("PUT", "sinks/shop-notify", sink("crm")), "the status of a change without the right")

        secured.run(f"acl remove shop {use_crm}")
        secured.settle()
        order()
        faults = until(lambda: as_shop.get("sinks/shop-notify/status")["faults"], "the sink lacks its right")
        contains(faults[0]["detail"], "__connection.crm")
        equal(1, len(receiver.requests), "the number of requests")

        secured.run(f"acl allow shop {use_crm}")
        receiver.wait_delivered(2)
