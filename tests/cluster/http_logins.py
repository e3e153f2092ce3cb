"""API tokens, sessions, single sign-on, and the routes that manage users, ACLs and quotas."""

import dataclasses
import functools
import json
import os
import subprocess
import urllib.parse

from tests.cluster.audit import await_event, events
from tests.cluster.security import INSTANCE, POLL, READS, WRITES, expect_stream_to_end, values
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured, User, produce
from tests.harness import server as harness
from tests.harness.cluster import until, until_equal
from tests.harness.identity_provider import CLIENT_SECRET, Provider

RECORDS = "topics/orders/records"
CSRF = {"x-millstream-csrf": "1"}


@dataclasses.dataclass
class Login:
    headers: dict


def with_token(token):
    return Login({"authorization": f"Bearer {token['token']}"})


def right(operation, kind, name):
    return {"operation": operation, "resource_type": kind, "name": name}


def cookies_of(response):
    return [value for name, value in response.getheaders() if name == "set-cookie"]


def log_in(node, user):
    """Returns the `Set-Cookie` header, and the login that it gives."""
    with node.https().open("POST", "login", {"username": user.name, "password": user.password}) as response:
        equal(200, response.status, f"the status of the login of {user.name}")
        [cookie] = cookies_of(response)
    return cookie, Login({"cookie": cookie.split(";")[0]})


def expect_everywhere(secured, login, status, what):
    for node in secured.nodes:
        until_equal(status, lambda: node.https(login).status("GET", "whoami"), f"the status of {what} at {node}")


@scenario
def a_token_works_on_every_node_until_it_or_its_password_ends(cluster, _admin):
    secured = Secured(cluster, 3, log_filter="trace")
    first, second, third = secured.nodes
    secured.run("topic create orders --partitions 1")
    ada, bob = secured.add_user("ada", READS), secured.add_user("bob")
    secured.settle()
    secured.run("topic produce orders", "first\n")
    revoked, kept = (first.https(ada).api("POST", "tokens", {"name": name}) for name in ("revoked", "kept"))
    writer = {"name": "writer", "rights": [right("Write", "topic", "orders")]}
    contains(first.https(ada).request("POST", "tokens", writer)[1], "User:ada lacks that right")
    brief = first.https(ada).api("POST", "tokens", {"name": "brief", "expires_in_ms": 1})
    for node in secured.nodes:
        api = node.https(with_token(kept))
        equal(["first"], values(api, "orders"), f"the records through {node}")
        equal(403, api.status("POST", RECORDS, {"records": [{"value": 1}]}), "the status of a write without the right")
        equal(403, api.status("POST", "tokens", {"name": "another"}), "the status for a token that makes a token")
    expect_everywhere(secured, with_token(brief), 401, "an expired token")
    equal(401, first.https(with_token({"token": kept["token"].replace("_", "_0", 1)})).status("GET", "whoami"), "a wrong token")
    equal(401, first.https(Login({"cookie": f"millstream_session={kept['token']}"})).status("GET", "whoami"), "a token as a session")

    equal([], second.https(bob).api("GET", "tokens")["tokens"], "the tokens that another user sees")
    equal(404, second.https(bob).status("DELETE", f"tokens/{kept['id']}"), "the status of another user's revocation")
    expect_stream_to_end(third.https(with_token(revoked)), lambda: second.https(ada).api("DELETE", f"tokens/{revoked['id']}"), 401)
    expect_everywhere(secured, with_token(revoked), 401, "a revoked token")
    for node in secured.nodes:
        node.kill()
    secured.start()
    expect_everywhere(secured, with_token(kept), 200, "a token after a restart")
    expect_everywhere(secured, with_token(revoked), 401, "a revoked token after a restart")

    secured.run("user delete ada --yes")
    secured.run("user set ada --password-stdin", ada.password)
    expect_everywhere(secured, with_token(kept), 401, "the token of an earlier user of this name")
    root = first.https(secured.admin)
    listed = {it["name"]: it["state"] for it in root.api("GET", "tokens")["tokens"]}
    equal({"kept": "ended", "brief": "expired"}, listed, "the tokens")
    await_event(root, operation="RevokeToken", principal="User:ada")
    stored = root.request("GET", "topics/__millstream_tokens/records?from=earliest")[1]
    written = stored + json.dumps(events(root)) + "".join(node.log() for node in secured.nodes)
    contains(written, kept["id"])
    equal([], [it["name"] for it in (revoked, kept, brief) if it["token"].split("_")[1] in written], "the stored secrets")


@scenario
def a_limited_token_has_only_its_rights_also_through_another_node(cluster, _admin):
    secured = Secured(cluster, 3)
    first, second, _ = secured.nodes
    for topic in ("orders", "salaries"):
        secured.run(f"topic create {topic} --partitions 1")
        secured.run(f"topic produce {topic}", f"{topic}\n")
    text = secured.run("token create reader --consumer --topic orders --group billing*").strip()
    limited, root = with_token({"token": text}), first.https(secured.admin)
    equal(["orders"], [it["name"] for it in second.https(limited).api("GET", "topics")["topics"]], "the topics")
    whoami = second.https(limited).api("GET", "whoami?resource_type=topic&name=orders")
    equal([False, ["Read", "Describe"]], [whoami["super_user"], whoami["operations"]], "the token's rights")
    for method, path in [("GET", "topics/salaries/records"), ("DELETE", "topics/orders"), ("GET", "users"), ("GET", "/metrics")]:
        status, refusal = second.https(limited).request(method, path)
        equal(403, status, f"the status of {method} {path}")
        contains(refusal, "this token of User:admin lacks")
    equal([], second.https(limited).api("GET", "tokens")["tokens"], "the tokens that it lists")
    # With a password of its choice, it would have all of its owner's rights.
    altering = with_token(root.api("POST", "tokens", {"name": "altering", "rights": [right("Alter", "cluster", "kafka-cluster")]}))
    contains(second.https(altering).request("PUT", "users/admin", {"password": "chosen-by-the-token"})[1], "token_not_allowed")

    # The user's own consumer reads more than the token may.
    instance = "/consumers/billing-v2/instances/clerk"
    root.api("POST", "/consumers/billing-v2", INSTANCE)
    root.api("POST", f"{instance}/subscription", {"topics": ["salaries"]})
    poll = "groups/billing/consumers/clerk/poll"
    until(lambda: first.https(limited).api("POST", poll, POLL)["records"], "a record is polled")
    for node in secured.nodes:
        equal(404, node.https(limited).status("GET", f"{instance}/records"), f"the status of the user's consumer at {node}")
        equal(403, node.https(limited).status("POST", poll, POLL | {"topics": ["salaries"]}), f"the status of a poll at {node}")

    listed = json.loads(secured.run("token list -o json"))
    command = [harness.binary(), "--command-config", secured.admin_file, "pipeline", "delete", "a", "--yes"]
    variables = {"MILLSTREAM_TOKEN": text + "\r\n", "MILLSTREAM_URL": f"https://{second.host}:8080"}
    refused = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True)
    contains(refused.stderr, "this token of User:admin lacks")
    await_event(root, token=listed[-1]["id"], result="denied", resource="salaries")
    secured.run("token revoke reader")
    expect_everywhere(secured, limited, 401, "a revoked token")


@scenario
def a_session_needs_its_header_and_ends_on_every_node(cluster, _admin):
    secured = Secured(cluster, 3)
    first, second, third = secured.nodes
    secured.run("topic create orders --partitions 1")
    ada = secured.add_user("adä", READS, WRITES)
    secured.settle()
    with first.https().open("POST", "login", {"username": ada.name, "password": "wrong"}) as response:
        equal([401, []], [response.status, cookies_of(response)], "the answer to a wrong password")
        assert "Basic" not in response.getheader("www-authenticate")
    for headers, scheme in [({}, "Basic"), (CSRF, "Bearer")]:
        with first.https().open("GET", "topics", headers=headers) as response:
            equal(scheme, response.getheader("www-authenticate").split()[0], f"the challenge with {headers}")

    cookie, session = log_in(first, ada)
    equal({"Max-Age=43200", "HttpOnly", "SameSite=Strict", "Secure"}, set(cookie.split("; ")[1:]), "the cookie's attributes")
    api, body = second.https(session), {"records": [{"value": "first"}]}
    equal(["User:adä", "session"], [api.api("GET", "whoami")[it] for it in ("principal", "login")], "the caller")
    equal(403, api.status("POST", RECORDS, body), "the status of a write without the header")
    equal(200, api.status("POST", RECORDS, body, CSRF), "the status of a write")
    equal(401, api.status("GET", "/topics"), "the status of the REST Proxy for a session")
    expect_stream_to_end(third.https(session), lambda: equal(204, api.status("POST", "logout", {}, CSRF), "the logout"), 401)
    expect_everywhere(secured, session, 401, "a session after its logout")
    _, session = log_in(third, ada)
    secured.run(f"user set {ada.name}")
    expect_everywhere(secured, session, 401, "a session after a new password")


def begin_sign_on(node, provider, user="ada"):
    """Returns the path to which the provider sends the browser back, and the browser's cookie."""
    with node.https().open("GET", "login/sso?page=topics%3Ffilter%3Da") as response:
        equal(303, response.status, "the status of the redirect to the provider")
        back = urllib.parse.urlsplit(provider.authorize(response.getheader("location"), user))
        equal(f"https://{node.host}:8080", f"{back.scheme}://{back.netloc}", "the redirect URI")
        return f"{back.path}?{back.query}", {"cookie": cookies_of(response)[0].split(";")[0]}


@scenario
def single_sign_on_accepts_only_the_answer_to_its_own_login(cluster, _admin):
    provider = Provider(cluster.directory)
    cluster.settings |= provider.settings()
    secured = Secured(cluster, 1, log_filter="trace")
    [node] = secured.nodes
    browser = node.https()
    begin = functools.partial(begin_sign_on, node, provider)

    (path, cookie), (other_path, other_cookie) = begin(), begin("mallory")
    own_state, other_state = (urllib.parse.parse_qs(it)["state"][0] for it in (path, other_path))
    for what, target, headers in [
        ("without its cookie", path, {}),
        ("in another browser", other_path, cookie),
        ("with another login's code", other_path.replace(other_state, own_state), cookie),
        ("that the provider has refused", "/api/v1/login/callback?error=access_denied", other_cookie),
    ]:
        equal(401, browser.status("GET", target, headers=headers), f"the status of an answer {what}")
    with browser.open("GET", path, headers=cookie) as response:
        equal([303, "../../../ui/topics?filter=a"], [response.status, response.getheader("location")], "the way back")
        session = Login({"cookie": cookies_of(response)[0].split(";")[0]})
    equal("User:ada", node.https(session).api("GET", "whoami")["principal"], "the user")
    equal(401, browser.status("GET", path, headers=cookie), "the status of a repeated answer")
    for provider.claims in ({"nonce": "other"}, {"aud": "millstream"}, {"iss": "https://other.invalid"}, {"exp": 1}):
        path, cookie = begin()
        equal(401, browser.status("GET", path, headers=cookie), f"the status for an ID token with {provider.claims}")
    shown = node.log() + node.https(secured.admin).request("GET", f"/v3/clusters/{cluster_id(secured)}/brokers/1/configs")[1]
    contains(shown, "millstream.http.oidc.client.secret")
    assert CLIENT_SECRET not in shown and session.headers["cookie"].split("_")[2] not in shown


@scenario
def single_sign_on_adapts_to_its_provider_and_shows_its_reasons(cluster, _admin):
    provider = Provider(cluster.directory)
    provider.method = "client_secret_post"
    cluster.settings |= provider.settings()
    secured = Secured(cluster, 1)
    [node] = secured.nodes

    def answer(path, cookie):
        return node.https().request("GET", path, headers=cookie)

    # A node that starts has neither the keys nor the provider's endpoints.
    for methods, keys_path, redirects in [
        (["client_secret_post"], "/third", {"/keys": f"{provider.url}/second", "/second": "third"}),
        (["client_secret_basic", "client_secret_post"], "/named-only-by-the-issuer", {}),
    ]:
        provider.listed_methods, provider.keys_path, provider.redirects = methods, keys_path, redirects
        node.stop()
        secured.start()
        path, cookie = begin_sign_on(node, provider)
        equal((303, ""), answer(path, cookie), f"the answer with {methods} and the keys at {keys_path}")

    contains(answer(path, cookie)[1], "invalid_grant: The code is used up.")
    refusal = "login/callback?error=access_denied&error_description=Ask+for%0Aa+role."
    state = urllib.parse.parse_qs(path)["state"][0]
    contains(answer(f"{refusal}&state={state}", cookie)[1], "access_denied: Ask for a role.")
    assert "role" not in answer(f"{refusal}&state=guessed", cookie)[1], "a link can make the node show any text"


@scenario
def the_rest_proxy_adds_finds_and_deletes_acls(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    root, path = node.https(secured.admin), f"/v3/clusters/{cluster_id(secured)}/acls"
    ada = node.https(secured.add_user("ada"))
    secured.run("topic create orders")
    reads = {"resource_type": "TOPIC", "resource_name": "ord", "pattern_type": "PREFIXED", "operation": "READ"}
    reads |= {"principal": "User:ada", "host": "*", "permission": "ALLOW"}
    others = [
        reads | {"resource_type": "TRANSACTIONAL_ID", "resource_name": "a&b c", "pattern_type": "LITERAL", "permission": "DENY"},
        reads | {"principal": "User:CN=bob,O=Shop", "operation": "DESCRIBE_CONFIGS"},
    ]

    def entries(method, target):
        return sorted(({key: row[key] for key in reads} for row in root.api(method, target)["data"]), key=str)

    with root.open("POST", path, reads) as response:
        equal(201, response.status, "the status of a new ACL")
        location = response.getheader("location")
    equal(200, ada.status("GET", RECORDS), "the status of a read with that ACL")
    own_path = location.removeprefix(f"https://{node.host}:8080")
    document = reads | {"kind": "KafkaAcl", "metadata": {"self": location}, "cluster_id": cluster_id(secured)}
    equal([document], root.api("GET", own_path)["data"], "the ACL at its location")

    for wrong in ({"operation": "ANY"}, {"pattern_type": "MATCH"}, {"permission": "GRANT"}, {"principal": "ada"}, {"host": ""}):
        equal(400, root.status("POST", f"{path}:batch", {"data": [others[0], reads | wrong]}), f"the status for {wrong}")
    equal([reads], entries("GET", path), "the ACLs after invalid batches")
    equal(204, root.status("POST", f"{path}:batch", {"data": others}), "the status of a batch")
    equal([others[0]], entries("GET", f"{path}?resource_name=a%26b+c&principal="), "the ACLs of a name")
    equal([reads], entries("GET", f"{path}?resource_name=orders&pattern_type=match&operation=read"), "the ACLs that cover a topic")

    everything = f"{path}?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY"
    limited = node.https(with_token(root.api("POST", "tokens", {"name": "limited", "rights": [right("All", "cluster", "")]})))
    for api, method, target, body, status in [
        (root, "DELETE", path, None, 400),
        (root, "DELETE", f"{everything}&principle=User:eve", None, 400),
        (ada, "GET", path, None, 403),
        *((api, *call, 403) for api in (ada, limited) for call in [
            ("POST", path, reads), ("POST", f"{path}:batch", {"data": [reads]}), ("DELETE", everything, None),
        ]),
    ]:  # fmt: skip
        equal(status, api.status(method, target, body), f"the status of {method} {target}")
    equal([reads], entries("DELETE", own_path), "the deleted ACLs")
    equal(403, ada.status("GET", RECORDS), "the status of a read without the ACL")
    equal(sorted(others, key=str), entries("DELETE", everything), "the remaining ACLs")


def cluster_id(secured):
    return secured.nodes[0].https(secured.admin).api("GET", "cluster")["id"]


@scenario
def routes_manage_users_acls_and_quotas(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    root = node.https(secured.admin)
    shop = User("shop", root.api("PUT", "users/shop", {})["password"])
    acls = {"acls": [right(it, "topic", "orders") | {"principal": "shop"} for it in ("Create", "Write")]}
    added = root.api("POST", "acls", acls)
    equal(sorted(map(str, added["acls"])), sorted(map(str, root.api("GET", "acls")["acls"])), "the ACLs")
    equal(root.api("GET", "acls")["acls"], json.loads(secured.run("acl list -o json")), "the ACLs on the command line")
    api = node.https(shop)
    # Without DescribeConfigs, the response lacks the topic's settings, but the topic is created.
    api.api("POST", "topics", {"name": "orders", "partitions": 1})
    equal(None, produce(secured.client(shop), "orders", "a"), "the producer's error")
    described = api.api("GET", f"/v3/clusters/{cluster_id(secured)}/topics/orders?include_authorized_operations=true")
    equal(["WRITE", "CREATE", "DESCRIBE"], described["authorized_operations"], "the REST Proxy's operations")
    for wrong in ({"name": "orders*"}, {"host": "example.org"}, {"operation": "Consume"}, {"resource_type": "cluster"}):
        equal(422, root.status("POST", "acls", {"acls": [acls["acls"][0] | wrong]}), f"the status of an ACL with {wrong}")
    equal(404, root.status("POST", "acls/remove", {"acls": [*acls["acls"], acls["acls"][0] | {"prefix": True}]}), "the status")
    root.api("POST", "acls/remove", added)
    equal([403, []], [api.status("POST", RECORDS, {"records": [{"value": 1}]}), api.api("GET", "whoami")["acls"]], "the rights")

    quota = {"user": "*", "client_id": "http", "ip": None, "values": {"producer_byte_rate": 1e6}}
    root.api("PATCH", "quotas", quota)
    equal([quota], root.api("GET", "quotas")["quotas"], "the quotas")
    root.api("DELETE", "users/shop")
    equal([401, ["admin"]], [api.status("GET", "topics"), [it["name"] for it in root.api("GET", "users")["users"]]], "the users")


@scenario
def only_a_super_user_names_another_owner(cluster, _admin):
    secured = Secured(cluster, 1)
    [node] = secured.nodes
    secured.run("topic create team.in --partitions 1")
    team, root = secured.add_user("team", "--operation All --topic team.*"), node.https(secured.admin)
    rekey = {"input": "team.in", "output": "team.out", "rekey": {"field": "user"}, "from": "earliest"}
    equal(403, node.https(team).status("PUT", "processors/team.a", rekey | {"owner": "User:admin"}), "the status for another user")
    equal(403, root.status("PUT", "processors/team.a", rekey | {"owner": "nobody"}), "the status for an owner without rights")
    equal("User:team", root.api("PUT", "processors/team.a", rekey | {"owner": "User:team"})["owner"], "the owner")
    root.api("DELETE", "processors/team.a")
    file = cluster.directory / "team.yaml"
    file.write_text("pipelines:\n  team:\n    from: team.in\n    steps:\n      - filter: 'true'\n    to: team.copies\n")
    secured.run(f"apply {file}")
    contains(secured.run("pipeline status team"), "runs as User:admin")
    contains(secured.run(f"apply {file} --owner team"), "it runs as User:team instead of User:admin")
    contains(secured.run("pipeline status team"), "runs as User:team")
    equal("none", json.loads(secured.run(f"plan {file} --owner team -o json"))["pipelines"][0]["action"], "the next plan")
    viewer = secured.add_user("viewer", "--operation Describe --topic team.*")
    statuses = [node.https(user).status("POST", "pipelines/team/close-windows", {}) for user in (viewer, team)]
    equal([403, 200], statuses, "the statuses of close-windows")
    # The index would answer this without a fetch.
    statuses = [node.https(user).status("GET", "topics/team.in/latest?key=a") for user in (team, viewer)]
    equal([404, 403], statuses, "the statuses of latest")
    # A lookup table is an input too.
    secured.run("topic create salaries --partitions 1")
    lookup = {"from": "team.in", "steps": [{"lookup": {"topic": "salaries", "key": "key", "as": "a"}}], "to": "team.copies"}
    status, text = node.https(team).request("PUT", "pipelines/team?replay=true", lookup)
    equal(403, status, "the status for a table without Read")
    contains(text, "Read on topic salaries")


@scenario
def a_refused_configuration_reads_no_file_and_logs_no_password(cluster, _admin):
    secured = Secured(cluster, 1, log_filter="trace")
    [node] = secured.nodes
    ada, file = secured.add_user("ada"), cluster.directory / "private.properties"
    file.write_text("key=content-of-the-file\n")
    path, answers = f"/v3/clusters/{cluster_id(secured)}/brokers/1/configs", []
    changes = {"listener.name.clients.ssl.key.password": "dynamic-password", "log.retention.ms": f"${{file:{file}:key}}"}
    body = {"data": [{"name": name, "value": value} for name, value in changes.items()]}
    for user, expected in [(ada, 403), (secured.admin, 400)]:
        status, text = node.https(user).request("POST", f"{path}:alter", body)
        equal(expected, status, f"the status for {user.name}, with {text}")
        answers.append(text)
    root = node.https(secured.admin)
    await_event(root, principal="User:ada", result="denied")
    shown = "".join([*answers, root.request("GET", path)[1], json.dumps(events(root)), node.log()])
    equal([], [it for it in ("content-of-the-file", "dynamic-password") if it in shown], "the secrets that are shown")


@extended_scenario
def without_their_topic_tokens_are_refused_and_passwords_work(cluster, _admin):
    cluster.settings["offsets.topic.replication.factor"] = 1
    secured = Secured(cluster, 3)
    root = secured.nodes[0].https(secured.admin)
    token = with_token(root.api("POST", "tokens", {"name": "a"}))
    expect_everywhere(secured, token, 200, "a token")
    leader = root.api("GET", "topics/__millstream_tokens")["partitions"][0]["leader"]
    secured.nodes[leader - 1].kill()
    node = secured.nodes[leader % 3]
    until_equal(503, lambda: node.https(token).status("GET", "whoami"), "the status of a token")
    status, text = node.https().request("POST", "login", {"username": "admin", "password": secured.admin.password})
    equal([503, "tokens_unavailable"], [status, json.loads(text)["code"]], "the answer to a login")
    equal(200, node.https(secured.admin).status("GET", "whoami"), "the status of a password")
    secured.start()
    expect_everywhere(secured, token, 200, "a token whose topic is back")
