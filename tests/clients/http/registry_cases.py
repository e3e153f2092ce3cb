"""The API of Confluent's Schema Registry, and the native routes for subjects."""

import json
import select
import socket

from tests.clients.http.api import call, case, own_node, read, records
from tests.clients.http.registry import (
    MEDIA_TYPE,
    TRIPS,
    ask,
    candidate,
    equal,
    fails,
    get,
    record,
    recorded,
    reference,
    register,
    versions,
)
from tests.clients.http.rest_proxy import cluster_path, refused, unique

FIRST, SECOND, BREAKING = record(id="string"), record(id="string", seats=("int", 1)), record(id="string", zone="int")


@case
def recorded_requests_get_confluents_answers_and_their_state_survives_a_kill():
    recording = recorded("topic")
    steps = [step for step in recording["steps"] if "answer" in step]
    with own_node() as node:
        for step in steps:
            equal(ask(*step["request"].split(), step.get("body")), step["answer"], step["request"])
        rows = read("_schemas", "?key_format=json&limit=1000")["records"]
        written = [(row["key"], row["value"]) for row in rows if row["key"]["keytype"] != "NOOP"]
        expected = [(json.loads(it["key"]), json.loads(it["value"] or "null")) for step in steps for it in step["records"]]
        for found, wanted in zip(written, expected, strict=True):
            equal(found, wanted)
        equal({path: get(path) for path in recording["after"]}, recording["after"])
        node.kill()
        node.start()
        equal({path: get(path) for path in recording["after"]}, recording["after"])
        equal(register("next", '"boolean"')["id"], 42, "the id of a removed schema is not used again")


@case
def recorded_texts_are_stored_as_confluent_stores_them_and_are_found_again():
    for text in recorded("texts")["cases"]:
        for flag, form, guid in (("False", "stored", "guid"), ("True", "normalized", "normalized_guid")):
            subject, kind = unique(), text["schemaType"]
            found = ask("POST", f"{versions(subject)}?normalize={flag}", candidate(text["sent"], kind))
            equal((found["schema"], found["guid"]), (text[form], text[guid]), text["name"])
            equal(ask("POST", f"/subjects/{subject}?deleted=true", candidate(found["schema"], kind))["id"], found["id"])


@case
def a_schema_is_found_by_subject_id_guid_and_metadata():
    with own_node():
        equal([get(path) for path in ("/subjects", "/schemas", "/contexts")], [[], [], ["."]])
        metadata = {"properties": {"release": "1"}}
        first = register("a/b ü", FIRST, metadata=metadata)
        second = register("a/b ü", SECOND, metadata={"properties": {"release": "2"}})
        equal(register("other", FIRST, metadata=metadata), first)
        path = versions("a/b ü")
        shown = get(f"{path}/1")
        equal(shown, {**first, "subject": "a/b ü", "deleted": False, "ts": shown["ts"]})
        equal(get(path.replace("/versions", "/metadata?key=release&value=1")), shown)
        equal(ask("POST", path.removesuffix("/versions"), candidate(FIRST, metadata=metadata)), shown)
        equal([get(f"{path}/{it}")["id"] for it in ("latest", -1)], [second["id"]] * 2)
        for target in ("/schemas/ids/1", f"/schemas/guids/{first['guid']}", "/schemas/ids/1?subject=other&fetch_max_id=False"):
            equal(get(target)["schema"], first["schema"])
        for target, expected in {
            f"{path}/1/schema": FIRST,
            "/schemas/ids/2/schema": SECOND,
            path: [1, 2],
            "/subjects/?limit=-1": ["a/b ü", "other"],
            "/subjects?offset=1&limit=1": ["other"],
            "/subjects?subjectPrefix=a": ["a/b ü"],
            "/schemas/ids/1/subjects": ["a/b ü", "other"],
            "/schemas/ids/1/versions": [{"subject": "a/b ü", "version": 1}, {"subject": "other", "version": 1}],
            f"/schemas/guids/{first['guid']}/ids": [{"context": ".", "id": 1}],
        }.items():
            equal(get(target), expected, target)
        equal([[it["id"] for it in get(f"/schemas{query}")] for query in ("", "?latestOnly=true")], [[1, 2, 1], [2, 1]])


@case
def the_registry_answers_what_clients_ask_first():
    equal(call("GET", "/", headers={"accept": MEDIA_TYPE}, ok=200).json, {})
    equal(sorted(call("GET", "/schemas/types", headers={"accept": "text/html, */*; q=0.2"}, ok=200).json), sorted(TRIPS))
    equal(get("/associations/resources/-/trips?resourceType=topic"), [])
    equal(get("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"], call("GET", "/api/v1/cluster").json["id"])
    equal(get("/v1/metadata/version").keys(), {"version", "commitId"})
    for kind in ("application/json", "application/vnd.schemaregistry+json", f"{MEDIA_TYPE}; charset=utf-8"):
        call("POST", versions(unique()), candidate(FIRST, unknown=1, references=None), {"content-type": kind}, ok=200)


@case
def the_registry_answers_in_the_media_type_that_is_asked_for():
    for accepted, expected in [
        ("application/json", "application/json"),
        ("application/json, text/plain, */*", "application/json"),
        ("application/vnd.schemaregistry+json", "application/vnd.schemaregistry+json"),
        (f"application/json, {MEDIA_TYPE}", MEDIA_TYPE),
        ("application/json; q=0, */*", MEDIA_TYPE),
        ("*/*", MEDIA_TYPE),
    ]:
        for target, status in [("/subjects", 200), (versions(unique()), 404)]:
            equal(call("GET", target, headers={"accept": accepted}, ok=status).headers["content-type"], expected, accepted)


@case
def registry_errors_have_their_codes():
    subject = unique()
    path = versions(subject)
    register(subject, FIRST)
    for code, method, target, body in [
        (40401, "GET", versions("http-absent"), None),
        (40401, "POST", "/subjects/http-absent", candidate(FIRST)),
        (40401, "DELETE", "/subjects/http-absent", None),
        (40402, "GET", f"{path}/2", None),
        (40402, "POST", f"/compatibility{path}/2", candidate(FIRST)),
        (40403, "GET", "/schemas/ids/2147483647", None),
        (40403, "GET", "/schemas/guids/00000000-0000-0000-0000-000000000000", None),
        (40403, "POST", f"/subjects/{subject}", candidate(SECOND)),
        (40405, "DELETE", f"/subjects/{subject}?permanent=true", None),
        (40407, "DELETE", f"{path}/1?permanent=true", None),
        (40408, "GET", f"/config/{subject}", None),
        (40409, "GET", f"/mode/{subject}", None),
        (40901, "POST", path, candidate(BREAKING)),
        (40901, "POST", path, candidate(TRIPS["JSON"], "JSON")),
        *((42201, "POST", path, candidate("{", kind)) for kind in TRIPS),
        (42201, "POST", path, {}),
        (42201, "POST", path, candidate(FIRST, "XML")),
        (42201, "POST", path, candidate("message A { optional int32 a = 1; optional int32 b = 1; }", "PROTOBUF")),
        (42201, "POST", path, candidate(SECOND, references=[reference("Stop", "http-absent")])),
        *((42202, "GET", f"{path}/{version}", None) for version in (0, -2, "first", 2**31)),
        (42203, "PUT", f"/config/{subject}", {"compatibility": "SIDEWAYS"}),
        (42204, "PUT", f"/mode/{subject}", {"mode": "WRITEONLY"}),
        (42205, "PUT", f"/mode/{subject}", {"mode": "IMPORT"}),
        (42205, "POST", path, candidate(SECOND, id=2_000_000)),
        (42208, "POST", versions("a\0b"), candidate(FIRST)),
        (400, "POST", path, "{"),
        (404, "GET", f"{path}/1/other", None),
        (405, "PUT", path, {}),
    ]:
        fails(code, method, target, body)
    fails(403, "GET", "/subjects", host="schema-registry")
    fails(403, "POST", path, candidate(SECOND), origin="http://other.invalid")
    fails(415, "POST", path, candidate(SECOND), **{"content-type": "text/plain"})
    equal(get(path), [1])


@case
def a_check_follows_the_level_and_gives_reasons():
    subject = unique()
    check = f"/compatibility{versions(subject)}"
    equal(ask("POST", f"{check}/latest", candidate(FIRST)), {"is_compatible": True})
    register(subject, FIRST)
    register(subject, record(id="string", zone=("int", 0)))
    equal(ask("POST", check, candidate(BREAKING)), {"is_compatible": True})
    verdict = ask("POST", f"{check}/1?verbose=true", candidate(BREAKING))
    assert not verdict["is_compatible"] and "zone" in verdict["messages"][0], verdict
    ask("PUT", f"/config/{subject}", {"compatibility": "BACKWARD_TRANSITIVE"})
    equal(ask("POST", check, candidate(BREAKING)), {"is_compatible": False})
    assert "zone" in fails(40901, "POST", versions(subject), candidate(BREAKING))
    equal(ask("DELETE", f"/config/{subject}"), {"compatibilityLevel": "BACKWARD_TRANSITIVE"})
    equal(register(subject, BREAKING)["version"], 3)


@case
def levels_and_modes_are_inherited_and_reset():
    with own_node():
        first = register("trips", FIRST)
        ask("PUT", "/config", {"compatibility": "NONE"})
        equal([get(it) for it in ("/config/", "/config/trips?defaultToGlobal=true")], [{"compatibilityLevel": "NONE"}] * 2)
        register("trips", BREAKING)
        ask("DELETE", "/config")
        ask("PUT", "/config/trips", {"compatibility": "FORWARD"})
        equal([get(it)["compatibilityLevel"] for it in ("/config", "/config/trips")], ["BACKWARD", "FORWARD"])

        ask("PUT", "/mode", {"mode": "READONLY"})
        equal(register("trips", FIRST), first)
        fails(42205, "POST", versions("stops"), candidate(FIRST))
        fails(42205, "DELETE", "/subjects/trips")
        ask("PUT", "/mode/stops", {"mode": "READWRITE"})
        register("stops", FIRST)
        ask("PUT", "/mode", {"mode": "READONLY_OVERRIDE"})
        fails(42205, "POST", versions("stops"), candidate(SECOND))
        ask("DELETE", "/mode")
        equal(get("/mode"), {"mode": "READWRITE"})

        ask("PUT", "/mode/stops?force=true", {"mode": "IMPORT"})
        fails(42205, "POST", versions("stops"), candidate(SECOND, id=first["id"], version=5))
        imported = register("stops", '"int"', id=20, version=5)
        equal((imported["id"], imported["version"]), (20, 5))


@case
def a_soft_deleted_schema_resolves_and_a_referenced_one_stays():
    with own_node():
        stop = register("stops", record("Stop"))
        trip = register("trips", record(at="Stop"), references=[reference("Stop", "stops")])
        equal(get("/schemas/ids/2/schema?format=resolved"), record(at=record("Stop")))
        fails(42206, "DELETE", "/subjects/stops")
        equal(ask("DELETE", "/subjects/trips"), [1])
        fails(40404, "DELETE", "/subjects/trips")
        equal(ask("DELETE", "/subjects/stops/versions/1"), 1)
        fails(40406, "DELETE", "/subjects/stops/versions/1")
        fails(42206, "DELETE", "/subjects/stops/versions/1?permanent=true")
        equal((get("/subjects"), get("/subjects?deletedOnly=true")), ([], ["stops", "trips"]))
        equal(get("/schemas/ids/2")["schema"], trip["schema"])
        ask("DELETE", "/subjects/trips?permanent=true")
        fails(40403, "GET", "/schemas/ids/2")
        equal(register("stops", record("Stop")), {**stop, "version": 2})
        equal(get("/subjects"), ["stops"])


@case
def a_context_has_its_own_ids_and_is_deleted_when_empty():
    with own_node():
        register("trips", FIRST)
        equal(ask("POST", "/contexts/.test/subjects/trips/versions", candidate(BREAKING))["id"], 1)
        for target in ("/contexts/.test/schemas/ids/1/schema", "/schemas/ids/1/schema?subject=:.test:trips"):
            equal(get(target), BREAKING)
        equal((get("/schemas/ids/1/schema"), get("/contexts/.test/subjects")), (FIRST, [":.test:trips"]))
        fails(42211, "DELETE", "/contexts/.test")
        for query in ("", "?permanent=true"):
            ask("DELETE", f"/subjects/:.test:trips{query}")
        call("DELETE", "/contexts/.test", ok=204)
        equal(get("/contexts"), ["."])


@case
def a_protobuf_descriptor_finds_the_text_that_it_came_from():
    subject, text = unique(), 'syntax = "proto3"; message Trip { map<string, int32> tags = 1; optional int32 tip = 2; }'
    schema_id = ask("POST", f"{versions(subject)}?normalize=true", candidate(text, "PROTOBUF"))["id"]
    descriptor = get(f"/schemas/ids/{schema_id}?format=serialized")["schema"]
    assert "message" not in descriptor, descriptor
    equal(ask("POST", f"/subjects/{subject}?normalize=true", candidate(descriptor, "PROTOBUF"))["id"], schema_id)


@case
def the_native_routes_list_check_and_describe_subjects():
    name = unique()
    subject, path = f"{name}-value", f"/api/v1/subjects/{name}-value"
    schema_id = register(subject, SECOND)["id"]
    row = {"name": subject, "format": "AVRO", "latest_version": 1, "id": schema_id, "level": "BACKWARD", "mode": "READWRITE"}
    listed = call("GET", f"/api/v1/subjects?search={name.upper()}", ok=200).json
    equal(listed, {"subjects": [{**row, "topic": name, "deleted": False}], "matched": 1})
    fields = call("GET", f"{path}/fields", ok=200).json["value"]["fields"]
    equal([(it["name"], it["kind"], it.get("default")) for it in fields], [("id", "string", None), ("seats", "integer", "1")])
    equal(call("POST", f"{path}/check", candidate(SECOND), ok=200).json["version"], 1)
    [reason] = call("POST", f"{path}/check", candidate(BREAKING), ok=200).json["reasons"]
    assert reason["path"] == "zone" and "default" in reason["fix"], reason
    call("POST", f"{path}/check", candidate("{")).problem(422, "invalid_schema")
    call("GET", f"{path}/fields?version=2").problem(404, "unknown_schema_version")


@case
def the_topic_of_the_registry_cannot_be_written_or_deleted_over_http():
    with own_node():
        register("trips", FIRST)
        tombstone = {"records": [{"key": "AA==", "value": None}]}
        call("DELETE", "/api/v1/topics/_schemas").problem(409, "internal_topic")
        call("POST", records("_schemas"), tombstone).problem(409, "internal_topic")
        refused(40002, "POST", "/topics/_schemas", tombstone)
        refused(40002, "DELETE", f"{cluster_path()}/topics/_schemas")
        equal(get("/subjects"), ["trips"])


@case
def a_reference_to_a_url_or_a_file_is_not_fetched():
    with socket.create_server(("127.0.0.1", 0)) as listener, own_node() as node:
        url, file = f"http://127.0.0.1:{listener.getsockname()[1]}/stop.json", node.directory / "stop.json"
        file.write_text('{"type": "string"}')
        for schema in ({"$ref": url}, {"$id": url, "items": {"$ref": "other.json"}}, {"$ref": file.as_uri()}):
            fails(42201, "POST", versions("trips"), candidate(schema, "JSON"))
        assert call("POST", versions("dialects"), candidate({"$schema": url}, "JSON")).status in (200, 422)
        register("stops", {"type": "string"}, "JSON")
        register("trips-value", {"$ref": url}, "JSON", references=[reference(url, "stops")])
        call("POST", "/api/v1/topics", {"name": "trips", "partitions": 1}, ok=201)
        for value, status in (("a", 200), (1, 422)):
            call("POST", records("trips", "?value_format=schema"), {"records": [{"value": value}]}, ok=status)
        assert not select.select([listener], [], [], 0)[0], "the node connected to the listener"


@case
def schemas_beyond_the_limits_are_refused():
    def nested(depth):
        return {
            "AVRO": '{"type":"array","items":' * depth + '"int"' + "}" * depth,
            "JSON": '{"items":' * depth + "{}" + "}" * depth,
            "PROTOBUF": "message A {" * depth + "}" * depth,
        }

    register(unique(), {"description": "a" * (2**20 - 100)}, "JSON")
    fails(42209, "POST", versions(unique()), candidate({"description": "a" * 2**20}, "JSON"))
    for kind in TRIPS:
        register(unique(), nested(20 if kind == "PROTOBUF" else 90)[kind], kind)
        for depth in (101, 20_000):
            fails(42201, "POST", versions(unique()), candidate(nested(depth)[kind], kind))
    for schema in ({"$ref": "#"}, {"allOf": [{"$ref": "#"}]}, {"pattern": "((?=.*a).)*"}):
        fails(42201, "POST", versions(unique()), candidate(schema, "JSON"))
    subject = unique()
    for version in (1, 2):
        equal(register(subject, {"title": str(version), "properties": {"next": {"$ref": "#"}}}, "JSON")["version"], version)


@case
def references_are_counted_and_each_is_resolved_once():
    # Each schema uses the one before twice, so there are 2^30 paths to the first.
    subject = unique()
    ask("PUT", f"/config/{subject}", {"compatibility": "NONE"})
    register(subject, record("T1"))
    for version in range(1, 31):
        used = f"T{version}"
        register(subject, record(f"T{version + 1}", a=used, b=used), references=[reference(used, subject, version)])
    leaf = unique()
    register(leaf, {"type": "string"}, "JSON")
    many = [reference(f"{index}.json", leaf) for index in range(1001)]
    assert "1000" in fails(42201, "POST", versions(unique()), candidate({}, "JSON", references=many))
