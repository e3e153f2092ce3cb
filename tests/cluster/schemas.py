"""The schema registry on several nodes, and through restarts, compaction and lost leaders. A docstring names the report
of another registry that a scenario repeats."""

import base64
import http.client
import itertools
import json
import struct
import subprocess
import threading

from tests.cluster.processors import at_once
from tests.cluster.steps.errors import TRANSIENT, succeeds
from tests.cluster.steps.group import Group
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.cluster.steps.topic import NO_LEADER, Topic
from tests.cluster.tombstones import COMPACTED
from tests.harness import server as harness
from tests.harness import wire
from tests.harness.cluster import WAIT_SECONDS, Node, until, until_equal

TOPIC = "_schemas"
UNKNOWN_SUBJECT, UNKNOWN_SCHEMA, NOT_PERMITTED, UNAVAILABLE = 40401, 40403, 42205, 50002
INVALID_RECORD = 87
VALIDATED = {"confluent.value.schema.validation": "true"}


def schema(field, kind="int"):
    """An Avro record, as the registry prints it. Each is compatible with all others of its kind."""
    fields = [{"name": field, "type": kind, "default": 0}]
    return json.dumps({"type": "record", "name": "Order", "fields": fields}, separators=(",", ":"))


def register(node, subject, field):
    return node.api("POST", f"/subjects/{subject}/versions", {"schema": schema(field)})["id"]


def attempt(node, subject, field):
    return outcome(node, "POST", f"/subjects/{subject}/versions", {"schema": schema(field)})


def outcome(node, method, path, body=None):
    return json.loads(node.request(method, path, body)[1])


def code(node, path):
    found = outcome(node, "GET", path)
    return found.get("error_code") if isinstance(found, dict) else None


def expect_refusal(node, reason):
    """A node remembers for a moment that it may write, so the first attempts can pass."""
    names = (f"field{it}" for it in itertools.count())
    refusal = until(lambda: attempt(node, "attempts", next(names)), "a write is refused", lambda it: "id" not in it)
    equal(NOT_PERMITTED, refusal["error_code"], f"the code of {refusal}")
    contains(refusal["message"], reason)


def delete_for_good(node, path):
    node.api("DELETE", path)
    node.api("DELETE", f"{path}?permanent=true")


def framed(schema_id, payload=b"\2"):
    return struct.pack(">bi", 0, schema_id) + payload


def produce(topic, node, value):
    return topic.produce(node, wire.batch_of([(None, value)]))


@scenario
def a_change_is_visible_at_once_on_every_node(cluster, admin):
    nodes = cluster.form(combined=3)
    for node in nodes:
        equal([], node.api("GET", "/subjects"), "the subjects of a new cluster")
    equal([], Topic(cluster, TOPIC).seen_by(nodes[0]), "the topic before the first write")
    equal([1, 2, 3], sorted(at_once([(register, it, "first", f"of{it.id}") for it in nodes])), "the first ids")
    equal(1, len(set(at_once([(register, it, f"same-{it.id}", "same") for it in nodes]))), "the ids of one schema")
    equal([3], [len(it.replicas) for it in Topic(cluster, TOPIC).partitions()], "the replicas of each partition")
    for number, (writer, reader) in enumerate(itertools.permutations(nodes, 2)):
        subject, field = f"subject-{number}", f"field{number}"
        schema_id = register(writer, subject, field)
        equal(schema(field), reader.api("GET", f"/schemas/ids/{schema_id}")["schema"], f"the schema on {reader}")
        schema_id = register(writer, subject, f"next{number}")
        equal([{"subject": subject, "version": 2}], reader.api("GET", f"/schemas/ids/{schema_id}/versions"), "the versions")
        writer.api("PUT", f"/config/{subject}", {"compatibility": "FULL"})
        equal("FULL", reader.api("GET", f"/config/{subject}")["compatibilityLevel"], f"the level on {reader}")
        writer.api("DELETE", f"/subjects/{subject}")
        equal(UNKNOWN_SUBJECT, code(reader, f"/subjects/{subject}/versions"), f"a deleted subject on {reader}")

    leader = Topic(cluster, TOPIC).leader()
    other = next(it for it in nodes if it is not leader)
    orders = admin.create("orders", [other.id], configs=VALIDATED)
    until_equal(INVALID_RECORD, lambda: produce(orders, other, b"plain"), "the error for a value without an id")
    for number in range(12):
        schema_id = register(nodes[number % 3], "orders-value", f"order{number}")
        equal(0, produce(orders, other, framed(schema_id)), "the error for an id that was just registered")
        equal(INVALID_RECORD, produce(orders, other, framed(schema_id + 1)), "the error for the next id")
    equal(INVALID_RECORD, produce(orders, other, framed(1)), "the error for an id of another subject")


@scenario
def deletions_and_the_highest_id_survive_compaction_and_a_restart(cluster, admin):
    """Confluent 4420: a key in an old spelling. Karapace 170: only the `deleted` record is left."""
    [node] = cluster.form(combined=1, settings={"log.cleaner.backoff.ms": 20})
    topic = admin.create(TOPIC, [node.id], configs=COMPACTED)
    old_key = b'{"subject":"old","version":1,"magic":0,"keytype":"SCHEMA"}'
    old_value = {"subject": "old", "version": 1, "id": 7, "schema": schema("old"), "deleted": False}
    topic.append(wire.batch_of([(old_key, json.dumps(old_value).encode())]))
    _, hidden, highest = ids = [register(node, it, it) for it in ("closed", "hidden", "highest")]
    equal([8, 9, 10], ids, "the ids after that of the old record")
    node.api("DELETE", "/subjects/closed")
    node.api("DELETE", "/subjects/hidden/versions/1")
    delete_for_good(node, "/subjects/old/versions/1")
    delete_for_good(node, "/subjects/highest")

    def schema_records():
        topic.append(wire.batch_of([(b'{"keytype":"NOOP","magic":0}', b"{}")]))
        pairs = [(json.loads(key), value and json.loads(value)) for key, value in topic.read_pairs()]
        return [(key["subject"], value and value["deleted"]) for key, value in pairs if key["keytype"] == "SCHEMA"]

    until_equal([("closed", False), ("hidden", True)], schema_records, "what compaction leaves")
    node.stop()
    node.start()
    equal([], node.api("GET", "/subjects"), "the live subjects")
    equal(["closed", "hidden"], node.api("GET", "/subjects?deleted=true"), "all subjects")
    equal(schema("hidden"), node.api("GET", f"/schemas/ids/{hidden}")["schema"], "the soft-deleted schema")
    equal([UNKNOWN_SCHEMA] * 2, [code(node, f"/schemas/ids/{it}") for it in (7, highest)], "the removed ids")
    equal(highest + 1, register(node, "next", "next"), "the next id")


@scenario
def unreadable_records_at_the_end_of_the_topic_are_skipped(cluster, _admin):
    """Karapace 894."""
    [node] = cluster.form(combined=1)
    key = b'{"keytype":"SCHEMA","subject":"orders","version":1,"magic":1}'
    garbage = wire.batch_of([(b"\xff", b"\xff"), (b'{"keytype":"NEW"}', b"{}"), (key, b"{"), (b"[]", None)])
    register(node, "orders", "first")
    for version, restarts in [(2, False), (3, True)]:
        Topic(cluster, TOPIC).append(garbage)
        if restarts:
            node.kill()
            node.start()
        equal(schema("first"), node.api("GET", "/subjects/orders/versions/1")["schema"], "the first version")
        equal(version, register(node, "orders", f"field{version}"), "the next id")


@scenario
def a_metadata_request_creates_the_topic_compacted(cluster, _admin):
    """Redpanda 31213."""
    [node] = cluster.form(combined=1, settings={"auto.create.topics.enable": "true", "num.partitions": 3})
    succeeds(lambda: node.call("metadata", 9, Topics=[{"Name": TOPIC}], AllowAutoTopicCreation=True), "Metadata")
    equal(1, len(Topic(cluster, TOPIC).partitions()), "the number of partitions")
    configs = {it["name"]: it["value"] for it in node.api("GET", f"topics/{TOPIC}/configs")["configs"]}
    equal("compact", configs["cleanup.policy"], "the cleanup policy")
    equal(1, register(node, "orders", "first"), "the first id")


@extended_scenario
def running_nodes_repeat_no_id_after_a_client_deletes_the_topic(cluster, admin):
    """Redpanda 4903."""
    nodes = cluster.form(combined=1, brokers=1)
    ids = []
    for number, writers in enumerate([nodes, nodes[::-1], nodes]):
        ids += [register(it, f"subject-{number}", f"field{number}_{it.id}") for it in writers]
        for each in nodes:
            equal([f"subject-{number}"], each.api("GET", "/subjects"), f"the subjects on {each}")
        assert nodes[0].request("DELETE", f"topics/{TOPIC}")[0] >= 400, "the HTTP API has deleted the topic"
        admin.delete(Topic(cluster, TOPIC))
    equal(len(ids), len(set(ids)), f"the number of distinct ids in {ids}")
    for node in nodes:
        until_equal([], lambda: node.api("GET", "/subjects"), f"the subjects on {node}")
        until(lambda: node.api("GET", "cluster/health")["faults"], "a fault shows", lambda it: "lost_schemas" in str(it))


@scenario
def lost_schemas_stay_a_fault_and_keep_their_ids_through_restarts(cluster, admin):
    first, absent = nodes = cluster.form(combined=1, brokers=1, settings={"offsets.topic.replication.factor": 1})

    def expect_faults(count):
        until_equal(count, lambda: str(first.api("GET", "cluster/health")["faults"]).count("lacks 2 of"), "the reports of the loss")

    def topic_command(*arguments, text=None):
        command = [harness.binary(), "--bootstrap", first.bootstrap, "topic", *arguments]
        return subprocess.run(command, input=text, stdout=subprocess.PIPE, check=True, timeout=WAIT_SECONDS).stdout

    equal([1, 2], [register(it, f"old{it.id}", f"old{it.id}") for it in nodes], "the first ids")
    equal(2, len(first.api("GET", "/subjects")), "the number of subjects")
    backup = topic_command("consume", TOPIC, "--exit", "-o", "json")
    absent.stop()
    admin.delete(Topic(cluster, TOPIC))
    first.kill()
    for node in nodes:
        node.start()
    expect_faults(2)
    equal([3, 4], [register(it, f"new{it.id}", f"new{it.id}") for it in nodes[::-1]], "the ids after the loss")
    expect_faults(2)
    admin.create("orders", [first.id]).append(wire.batch_of([(None, framed(1))]))
    contains(first.request("GET", "topics/orders/records?from=earliest&value_format=schema")[1], "has lost schemas")
    first.api("PUT", "pipelines/copy", {"from": "orders", "steps": [{"map": "value.old1"}], "to": "copy"})
    until(lambda: first.api("GET", "pipelines/copy/status")["faults"], "the task waits", lambda it: "has lost schemas" in str(it))
    topic_command("produce", TOPIC, "-f", "json", text=backup)
    until_equal([1], lambda: [it["value"] for it in first.api("GET", "topics/copy/records?from=earliest")["records"]], "the results")
    until(lambda: first.api("GET", "cluster/health")["faults"], "the fault ends", lambda it: "lost_schemas" not in str(it))


@scenario
def a_topic_with_another_layout_takes_no_writes(cluster, admin):
    [node] = cluster.form(combined=1)
    for assignment, configs, reason in [
        ([[1], [1]], {}, "has 2 partitions"),
        ([[1]], {"cleanup.policy": "compact,delete"}, "set its cleanup.policy to compact"),
        ([[1]], {"cleanup.policy": "delete"}, "set its cleanup.policy to compact"),
    ]:
        if Topic(cluster, TOPIC).seen_by(node):
            admin.delete(Topic(cluster, TOPIC))
        topic = admin.create(TOPIC, *assignment, configs=configs)
        expect_refusal(node, reason)
        equal((0, []), (topic.offset(), node.api("GET", "/subjects")), "the end offset and the subjects")
    admin.configure("topics", TOPIC, {"cleanup.policy": "compact"})
    until_equal(1, lambda: attempt(node, "orders", "first").get("id"), "the first id after the repair")


@scenario
def writes_are_refused_while_another_registry_has_a_member(cluster, _admin):
    nodes = cluster.form(combined=1, brokers=1)
    first = register(nodes[0], "orders", "first")
    group = Group(cluster, "schema-registry")
    join = {"SessionTimeoutMs": 600_000, "RebalanceTimeoutMs": 600_000, "ProtocolType": "sr", "Protocols": [{"Name": "v0"}]}
    member = succeeds(lambda: group.coordinator().call("join_group", 3, GroupId=group.name, **join), "JoinGroup")["MemberId"]
    for node in nodes:
        expect_refusal(node, "another schema registry writes")
        equal(first, register(node, "orders", "first"), "the id of a known schema")
        equal([1], node.api("GET", "/subjects/orders/versions"), "the versions")
    succeeds(lambda: group.coordinator().call("leave_group", 2, GroupId=group.name, MemberId=member), "LeaveGroup")
    for node in nodes:
        register(node, "orders", f"of{node.id}")


@scenario
def without_a_leader_known_ids_are_served_and_a_miss_is_not_404(cluster, admin):
    """Confluent 893: a node that starts without a leader must not start its ids again."""
    holder, other, _ = cluster.form(controllers=1, brokers=2, settings={"offsets.topic.replication.factor": 1})
    topic = admin.create(TOPIC, [holder.id])
    orders, plain = admin.create("orders", [other.id], configs=VALIDATED), admin.create("plain", [other.id])
    known = other.api("POST", "/subjects/orders-value/versions", {"schema": schema("first")})
    by_id, by_guid = f"/schemas/ids/{known['id']}", f"/schemas/guids/{known['guid']}"
    decoded = "topics/orders/records?from=earliest&value_format=schema"

    def expect_unavailable(paths, schema_id):
        calls = [(code, other, it) for it in paths] + [(lambda: attempt(other, "new", "new").get("error_code"),)]
        equal([UNAVAILABLE] * len(calls), at_once(calls), f"the codes of {paths} and of a write")
        assert produce(orders, other, framed(schema_id)) in TRANSIENT, "an unknown id must get a retriable error"
        plain.write("needs no schema")

    holder.stop()
    topic.expect(leader=NO_LEADER)
    for path in (by_id, by_guid):
        equal(schema("first"), other.api("GET", path)["schema"], f"the schema at {path}")
    equal(0, produce(orders, other, framed(known["id"])), "the error for a known id")
    equal([{"first": 1}], [it["value"] for it in other.api("GET", decoded)["records"]], "the decoded values")
    expect_unavailable(["/schemas/ids/99", "/subjects", "/subjects/new/versions/latest", "/config/new"], 99)
    other.stop()
    other.start()
    orders.expect(leader=other.id)
    expect_unavailable([by_id, by_guid, "/subjects"], known["id"])
    holder.start()
    topic.expect(leader=holder.id)
    equal(known["id"] + 1, register(other, "new", "new"), "the next id")
    equal(UNKNOWN_SCHEMA, code(other, "/schemas/ids/99"), "the code of a miss")


@extended_scenario
def no_id_gets_two_schemas_while_leaders_pause_and_die(cluster, _admin):
    """Confluent 858 and Karapace 876."""
    nodes = cluster.form(combined=3, settings={"min.insync.replicas": 2})
    register(nodes[0], "shared", "first")
    topic, is_over, acknowledged = Topic(cluster, TOPIC), threading.Event(), {node: [] for node in nodes}

    def keep_registering(node):
        for field in (f"field{node.id}_{it}" for it in itertools.count()):
            if is_over.wait(0.05):
                return
            try:
                found = attempt(node, "shared", field)
            except (OSError, ValueError, http.client.HTTPException):
                continue
            if "id" in found:
                acknowledged[node].append((found["version"], found["id"], schema(field)))

    def expect_progress():
        before = {node: len(acknowledged[node]) for node in cluster.brokers}
        until(lambda: all(len(acknowledged[it]) > before[it] + 2 for it in before), "each running node registers")

    threads = [threading.Thread(target=keep_registering, args=[it], daemon=True) for it in nodes]
    for thread in threads:
        thread.start()
    for end, resume in [(Node.freeze, Node.thaw), (Node.kill, Node.start), (Node.stop, Node.start)] * 2:
        topic.wait_in_sync()
        leader = topic.leader()
        end(leader)
        expect_progress()
        resume(leader)
        expect_progress()
    is_over.set()
    for thread in threads:
        thread.join()
    for node in nodes:
        listed = [(it["version"], it["id"], it["schema"]) for it in node.api("GET", "/schemas")]
        equal(set(), set(itertools.chain(*acknowledged.values())) - set(listed), f"the versions that {node} lacks")
        equal(len(listed), len({it[1] for it in listed}), "the number of distinct ids")


class Subjects:
    """A node with ACLs. `orders-value` references `shared`. No user has a right to `shared` or `salaries-value`."""

    def __init__(self, cluster):
        self.secured = Secured(cluster, 1)
        self.root = root = self.secured.nodes[0].https(self.secured.admin)
        self.hidden = root.api("POST", "/subjects/salaries-value/versions", {"schema": schema("confidential")})
        self.shared = root.api("POST", "/subjects/shared/versions", {"schema": '{"type":"fixed","name":"Code","size":1}'})
        self.orders = root.api("POST", "/subjects/orders-value/versions", self.referring("shared", "Code"))
        root.api("POST", "topics", {"name": "orders", "partitions": 1})

    @staticmethod
    def referring(subject, name):
        text = json.dumps({"type": "record", "name": "Sale", "fields": [{"name": "item", "type": name}]})
        return {"schema": text, "references": [{"name": name, "subject": subject, "version": 1}]}

    def users(self, **rights):
        users = [self.secured.add_user(name, *it) for name, it in rights.items()]
        self.secured.settle()
        return [self.secured.nodes[0].https(it) for it in users]


def reads_of(subject, version):
    """The paths that return the text of a subject's first version."""
    by_id = [f"/schemas/ids/{version['id']}{it}" for it in ("", "/schema", "?subject=orders-value")]
    by_subject = [f"/subjects/{subject}/versions/{it}" for it in ("1", "latest", "1/schema")]
    return [*by_id, f"/schemas/guids/{version['guid']}", *by_subject, f"/contexts/.default/subjects/:.:{subject}/versions/1/"]


def expect_hidden(api, method, path, body=None, status=403):
    found, text = api.request(method, path, body)
    assert found == status and "confidential" not in text, f"{method} {path} returned {found}: {text}"
    return text


@scenario
def a_schema_reaches_only_users_who_may_describe_its_topic(cluster, _admin):
    subjects = Subjects(cluster)
    root, hidden = subjects.root, subjects.hidden
    [owner] = subjects.users(owner=["--operation All --topic orders"])
    for path in reads_of("salaries-value", hidden):
        contains(root.request("GET", path)[1], "confidential")
        expect_hidden(owner, "GET", path)
    for path in reads_of("orders-value", subjects.orders) + reads_of("shared", subjects.shared):
        owner.api("GET", path)
    for path in (f"/schemas/ids/{hidden['id']}/subjects", f"/schemas/ids/{hidden['id']}/versions", f"/schemas/guids/{hidden['guid']}/ids"):
        assert "salaries" not in expect_hidden(owner, "GET", path), f"{path} names the subject"
    for path in ("/subjects", "/subjects?deleted=true", "/schemas", "/schemas?subjectPrefix=:*:", "subjects"):
        text = expect_hidden(owner, "GET", path, status=200)
        assert "orders-value" in text and "salaries" not in text, f"{path} returned {text}"

    routes = root.api("GET", "/openapi.json")["paths"]
    assert "/subjects/{subject}/versions" in routes, list(routes)

    def expect_routes_closed(subject):
        """Every route that names a subject, including those that are added later."""
        body = {"schema": schema("confidential", "long"), "compatibility": "NONE", "mode": "READONLY"}
        for route, methods in routes.items():
            for method in methods if "{subject}" in route else ():
                if subject == "salaries-value" or not route.startswith(("/config", "/mode")):
                    path = route.format(subject=subject, version=1)
                    expect_hidden(owner, method.upper(), path, body if method in ("post", "put") else None)

    expect_routes_closed("salaries-value")
    owner.api("PUT", "/config/orders-key", {"alias": "salaries-value"})
    expect_routes_closed("orders-key")
    owner.api("DELETE", "/config/orders-key")
    for path in ("/subjects/orders-key/versions", "/compatibility/subjects/orders-value/versions", "subjects/orders-value/check"):
        expect_hidden(owner, "POST", path, subjects.referring("salaries-value", "Order"))

    stored = base64.b64encode(framed(hidden["id"])).decode()
    owner.api("POST", "topics/orders/records?value_format=base64", {"records": [{"value": stored}]})
    for read in ("records?from=earliest&", "search?text=1&", "export?", "partitions/0/records/0?"):
        path = f"topics/orders/{read}value_format=schema"
        contains(root.request("GET", path)[1], "confidential")
        expect_hidden(owner, "GET", path, status=200)
    for named in ({"id": hidden["id"]}, {"subject": "salaries-value"}):
        body = {"records": [{"value": {}, "value_schema": named}]}
        expect_hidden(owner, "POST", "topics/orders/records?value_format=schema", body)


@scenario
def another_spelling_of_a_subject_needs_the_same_right(cluster, _admin):
    subjects = Subjects(cluster)
    broad, owner = subjects.users(broad=["--operation All --topic *"], owner=["--operation All --topic orders"])
    for name in (":.::.__GLOBAL:", ":.::.::.__GLOBAL:"):
        expect_hidden(broad, "PUT", f"/mode/{name}", {"mode": "READONLY"})
    expect_hidden(broad, "PUT", "/contexts/.::.__GLOBAL/mode", {"mode": "READONLY"})
    expect_hidden(owner, "PUT", "/contexts/test:urn/mode/orders-value", {"mode": "READONLY"})
    owner.api("PUT", "/mode/:.::.:orders-value", {"mode": "READONLY"})


@scenario
def each_change_of_a_subject_needs_its_own_right(cluster, _admin):
    subjects = Subjects(cluster)
    rights = {it: [f"--operation {it} --topic payments"] for it in ("Describe", "Write", "AlterConfigs", "Delete")}
    users = dict(zip([*rights, "cluster"], subjects.users(**rights, cluster=["--operation AlterConfigs --cluster"])))
    new, level = {"schema": schema("amount")}, {"compatibility": "FULL"}
    changes = [
        (right, method, path.format(subject), body)
        for subject in ("payments-key", "payments", ":.test:payments-value")
        for right, method, path, body in [
            ("Write", "POST", "/subjects/{}/versions", new),
            ("AlterConfigs", "PUT", "/config/{}", level),
            ("AlterConfigs", "DELETE", "/config/{}", None),
            ("AlterConfigs", "PUT", "/mode/{}", {"mode": "READONLY"}),
            ("AlterConfigs", "DELETE", "/mode/{}", None),
            ("Delete", "DELETE", "/subjects/{}/versions/1", None),
            ("Delete", "DELETE", "/subjects/{}?permanent=true", None),
        ]
    ]
    changes += [("cluster", "PUT", it, level) for it in ("/config", "/config/:.test:", "/contexts/.test/config")]
    changes += [("cluster", "PUT", "/mode/:.test:", {"mode": "IMPORT"}), ("cluster", "PUT", "/mode", {"mode": "READWRITE"})]
    for right, method, path, body in changes:
        for name in users.keys() - {right}:
            equal(403, users[name].status(method, path, body), f"the status of {method} {path} with the right {name}")
        users[right].api(method, path, body)
    equal(403, users["AlterConfigs"].status("PUT", "/mode/payments", {"mode": "IMPORT"}), "the status of IMPORT")
    equal(403, users["Write"].status("POST", "/subjects/payments-other/versions", new), "the status for another name")
