"""Processors and pipelines with schemas: contexts, aliases, rights, and a registry that changes or fails under them."""

import contextlib
import json
import subprocess

from tests.cluster.schemas import TOPIC, Subjects, delete_for_good, register, schema
from tests.cluster.steps.load import client_config
from tests.cluster.steps.pipelines import Pipelines, total
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import produce
from tests.cluster.steps.topic import NO_LEADER, Topic
from tests.cluster.workers import apache_kafka, avro_bytes, avro_record, committed, tasks
from tests.harness import server as harness
from tests.harness.cluster import BROKER, until, until_equal

SCHEMA_TOUR = harness.ROOT / "target" / "plugins" / "schema-tour.wasm"
COPY = {"input": "orders", "output": "copy", "rekey": {"field": "confidential"}, "from": "earliest"}
RIGHTS_OF_COPY = ["--operation Read --topic orders", "--operation All --topic copy*", "--operation Alter --topic __millstream_deployments"]
RIGHT_TO_SUBJECT = "--operation Describe --topic salaries"


@contextlib.contextmanager
def worker_with_registry(cluster):
    """Yields a worker beside Apache Kafka, its pipelines, and the node that serves as its registry."""
    [registry], file = cluster.form(combined=1), cluster.directory / "worker.properties"
    file.write_text(f"schema.registry.url={registry.http}\n")
    with apache_kafka(cluster) as kafka:
        worker = cluster.add_worker(kafka.bootstrap)
        command = worker.command()
        worker.command = lambda: [*command, "--command-config", file]
        worker.start().api("POST", "topics", {"name": "orders", "partitions": 1})
        yield worker, Pipelines(cluster.directory, kafka.bootstrap, lambda: worker), registry


def register_text_field(registry, subject, field):
    return registry.api("POST", f"/subjects/{subject}/versions", {"schema": avro_record("Row", **{field: "string"})})["id"]


def register_one_id_twice(registry):
    """Each schema can decode the bytes of the other, so only the field's name shows which was used."""
    schema_id = register_text_field(registry, "orders-value", "item")
    equal(schema_id, register_text_field(registry, ":.shop:refunds-value", "reason"), "the id in the other context")
    return schema_id


def write(node, topic, *records):
    for value in records:
        equal(None, produce(client_config(node.bootstrap), topic, value), f"the error of a write to {topic}")


def values(node, topic):
    return [it.value() for it in committed(node, topic)]


def expect_json(node, topic, expected):
    until_equal(expected, lambda: list(map(json.loads, values(node, topic))), f"the content of {topic}")


def expect_waiting(node, name, reason):
    until(lambda: tasks(node, name)[0], f"{name} waits for {reason}", lambda it: it["state"] == "backing_off" and reason in str(it))


@extended_scenario
def a_worker_does_not_follow_the_alias_of_a_subject(cluster, _admin):
    with worker_with_registry(cluster) as (worker, pipelines, registry):
        hidden = register(registry, "salaries-value", "confidential")
        registry.api("PUT", "/config/orders-value", {"alias": "salaries-value"})
        equal(hidden, registry.api("GET", "/subjects/orders-value/versions/latest")["id"], "the id behind the alias")
        requests = [
            ("POST", "topics/orders/records?value_format=schema", {"records": [{"value": {}}]}),
            ("PUT", "processors/copy", COPY | {"output_subject": "orders-value"}),
        ]
        for request in requests:
            contains(worker.request(*request)[1], "subject orders-value does not exist")
        (cluster.directory / "order.avsc").write_text(schema("amount"))
        file = pipelines.save("schemas: { orders-value: order.avsc }")
        contains(pipelines.command("apply", file, code=1), "orders-value is an alias")
        equal([1], registry.api("GET", "/subjects/salaries-value/versions"), "the versions behind the alias")

        registry.api("DELETE", "/config/orders-value")
        pipelines.command("apply", file)
        for request in requests:
            worker.api(*request)


@extended_scenario
def a_worker_decodes_one_id_by_the_context_of_each_topic(cluster, _admin):
    with worker_with_registry(cluster) as (worker, pipelines, registry):
        value, fields = avro_bytes(register_one_id_twice(registry), "tea"), {"orders": "item", "refunds": "reason"}
        worker.api("POST", "topics", {"name": "refunds", "partitions": 1})
        # The default context comes first, because any topic can fall back to its ids.
        for topic, field in fields.items():
            write(worker, topic, value)
            [record] = worker.api("GET", f"topics/{topic}/records?from=earliest&value_format=schema")["records"]
            equal({field: "tea"}, record["value"], f"the value in {topic}")
        # Now the tasks have to ask for the schemas.
        worker.stop()
        worker.start()
        for topic, field in fields.items():
            steps = [{"set": {"copy": f"value.{field}"}}]
            pipelines.api("PUT", f"pipelines/{topic}", {"from": topic, "steps": steps, "to": f"{topic}-json"})
            expect_json(worker, f"{topic}-json", [{field: "tea", "copy": "tea"}])


@extended_scenario
def an_alias_into_another_context_does_not_change_how_a_worker_decodes_other_topics(cluster, _admin):
    with worker_with_registry(cluster) as (worker, pipelines, registry):
        write(worker, "orders", avro_bytes(register_one_id_twice(registry), "tea"))
        registry.api("PUT", "/config/refunds-value", {"alias": ":.shop:refunds-value"})
        worker.api("POST", "topics", {"name": "refunds", "partitions": 1})
        _, answer = worker.request("POST", "topics/refunds/records?value_format=schema", {"records": [{"value": {"reason": "late"}}]})
        pipelines.api("PUT", "pipelines/copy", {"from": "orders", "steps": [{"map": {"order": "value"}}], "to": "copy"})
        [result] = until(lambda: values(worker, "copy"), "there is a result")
        equal({"order": {"item": "tea"}}, json.loads(result), "the result")
        contains(answer, "subject refunds-value does not exist")


@scenario
def steps_behind_dedupe_decode_by_the_context_of_the_input(cluster, admin):
    [node] = cluster.form(combined=1)
    schema_id = register_one_id_twice(node)
    admin.create("refunds", [node.id])
    write(node, "refunds", *(avro_bytes(schema_id, it) for it in ("late", "late", "broken")))
    steps = [{"dedupe": {"by": "value.reason", "within": "1h"}}, {"map": {"refund": "value"}}]
    node.api("PUT", "pipelines/reasons", {"from": "refunds", "steps": steps, "to": "reasons"})
    expect_json(node, "reasons", [{"refund": {"reason": it}} for it in ("late", "broken")])
    equal(2, len(node.api("GET", "pipelines/reasons/status")["processors"]), "the processors around the repartition topic")


@scenario
def a_redeployment_that_keeps_the_output_subject_needs_the_right_to_it(cluster, _admin):
    ada, bob = Subjects(cluster).users(ada=[*RIGHTS_OF_COPY, RIGHT_TO_SUBJECT], bob=RIGHTS_OF_COPY)
    named = COPY | {"output_subject": "salaries-value"}
    ada.api("PUT", "processors/copy", named)
    equal("salaries-value", ada.api("PUT", "processors/copy", COPY)["output_subject"], "the kept subject")
    for deployment in (named, COPY):
        status, text = bob.request("PUT", "processors/copy", deployment)
        equal(403, status, f"the status of {deployment}, with {text}")
        contains(text, "Describe", "salaries")
    bob.api("PUT", "processors/copy", COPY | {"output_subject": None})


@extended_scenario
def a_task_waits_while_its_owner_lacks_the_right_to_the_output_subject(cluster, _admin):
    subjects = Subjects(cluster)
    root, secured, [ada] = subjects.root, subjects.secured, subjects.users(ada=[*RIGHTS_OF_COPY, RIGHT_TO_SUBJECT])

    def results():
        return [it["value"] for it in root.api("GET", "topics/copy/records?from=earliest&value_format=schema")["records"]]

    ada.api("PUT", "processors/copy", COPY | {"output_subject": "salaries-value"})
    secured.run(f"acl remove ada {RIGHT_TO_SUBJECT}")
    secured.settle()
    root.api("POST", "topics/orders/records", {"records": [{"value": {"confidential": 1}}]})
    expect_waiting(root, "copy", "salaries")
    equal([], results(), "the results without the right")
    secured.run(f"acl allow ada {RIGHT_TO_SUBJECT}")
    until_equal([{"confidential": 1}], results, "the output")


@extended_scenario
def a_worker_stops_writing_when_its_output_schema_is_deleted_permanently(cluster, _admin):
    with worker_with_registry(cluster) as (worker, pipelines, registry):
        labels = {"from": "orders", "steps": [{"map": {"name": "value.item"}}], "to": "labels", "output_subject": "labels-value"}
        old, items = register_text_field(registry, "labels-value", "name"), []

        def order():
            items.append(f"item-{len(items)}")
            write(worker, "orders", json.dumps({"item": items[-1]}))
            return pipelines.status("labels")

        pipelines.api("PUT", "pipelines/labels", labels)
        order()
        until_equal([avro_bytes(old, items[0])], lambda: values(worker, "labels"), "the output")
        delete_for_good(registry, "/subjects/labels-value")
        # A worker asks its registry only now and then, and only while it has results.
        until(order, "the pipeline reports the deletion", lambda it: f"no longer has schema {old}" in str(it))
        order()

        new = register_text_field(registry, "labels-value", "name")
        assert new != old, "the deleted id is given out again"
        pipelines.api("PUT", "pipelines/labels", labels)
        found = until(lambda: values(worker, "labels"), "the last order has the new id", lambda it: avro_bytes(new, items[-1]) in it)
        item_of = {avro_bytes(schema_id, it): it for it in items for schema_id in (old, new)}
        equal(items, list(map(item_of.get, found)), "the labelled items")
        equal(0, total(pipelines.settle("labels"), "rejected"), "the number of dead letters")


@extended_scenario
def a_module_waits_for_a_registry_without_a_leader_and_makes_no_dead_letter(cluster, admin):
    if not SCHEMA_TOUR.exists():
        subprocess.run(["cargo", "xtask", "plugins"], cwd=harness.ROOT, check=True)
    # The second broker joins after the deployment, so that it holds nothing but the schemas.
    [node] = cluster.form(combined=1)
    commands, schema_id = admin.create("commands", [node.id]), register(node, "orders-value", "first")
    answer = f"{schema_id} orders-value 1 AVRO {schema('first')}"
    module = node.api("POST", "modules", SCHEMA_TOUR.read_bytes())["sha256"]
    deployment = {"input": "commands", "output": "answers", "module": module, "from": "earliest", "guarantee": "exactly_once"}
    node.api("PUT", "processors/tour", deployment)
    schemas, answers = Topic(cluster, TOPIC), Topic(cluster, "answers")
    commands.write("latest orders-value")
    until_equal([answer], answers.read_committed, "the output")
    holder = cluster.add(2, BROKER).start()
    admin.reassign(schemas, [holder.id])
    admin.finish_reassignment(schemas, [holder.id])

    holder.stop()
    schemas.expect(leader=NO_LEADER)
    commands.write("latest orders-value", 'register counts AVRO "int"', f"id {schema_id}")
    expect_waiting(node, "tour", TOPIC)
    equal([answer], answers.read_committed(), "the output without a leader")
    holder.start()
    until_equal([answer, answer, f'{schema_id + 1} counts 1 AVRO "int"', answer], answers.read_committed, "the output")
    equal(0, Topic(cluster, "tour-dead-letter").offset(), "the end offset of the dead letters")
