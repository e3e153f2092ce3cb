"""REST Proxy v2, as the manuals of Confluent and Redpanda use it."""

import socket

from tests.clients.http.api import KEEPS, TOPICS, base, call, case, connection, own_node, read, topic, values, write
from tests.clients.http.plugin_files import upload
from tests.clients.http.rest_proxy import V2, Instance, encoded, media, members, produce, refused, stream, unique, v2
from tests.harness import server


@case
def confluent_style_session_gets_records_with_its_first_read():
    for embedded, key, value in [("json", "pier", {"tide": 2**63 - 1}), ("binary", "AP8=", "/wAB"), ("text", "ü", 'a "b"')]:
        name, group = unique(), unique()
        TOPICS.append(name)
        rows = {"records": [{"key": key, "value": value}, {"value": None}]}
        answer = v2("POST", f"/topics/{name}", rows, content_type=media(embedded), accept=f"{V2}, application/json")
        offsets = [{"partition": 0, "offset": offset, "error_code": None, "error": None} for offset in (0, 1)]
        assert answer.json == {"offsets": offsets, "key_schema_id": None, "value_schema_id": None}, answer.text
        created = v2("POST", f"/consumers/{group}", {"name": "clerk", "format": embedded, "auto.offset.reset": "earliest"})
        path = f"/consumers/{group}/instances/clerk"
        assert created.json == {"instance_id": "clerk", "base_uri": base() + path}, created.text
        v2("POST", f"{path}/subscription", {"topics": [name]}, 204)
        assert v2("GET", f"{path}/subscription").json == {"topics": [name]}
        answer = call("GET", f"{path}/records?timeout=0", headers={"accept": media(embedded)}, ok=200)
        assert answer.headers["content-type"] == media(embedded)
        assert answer.json == [
            {"topic": name, "key": key, "value": value, "partition": 0, "offset": 0},
            {"topic": name, "key": None, "value": None, "partition": 0, "offset": 1},
        ], answer.text
        v2("DELETE", path, ok=204)
        refused(40403, "GET", f"{path}/records")
        assert members(group) == [] and call("GET", f"/api/v1/groups/{group}").json["lag"] == 0


@case
def redpanda_style_session_reads_by_offset_and_commits_exact_offsets():
    name = topic(2)
    produce(name, ["ebb", "flood"])
    v2("POST", f"/topics/{name}/partitions/1", {"records": [{"value": "slack"}]}, content_type=media("json"))
    path = f"/topics/{name}/partitions/0/records"
    found = v2("GET", f"{path}?offset=1&timeout=1000&max_bytes=100000", accept=media("json")).json
    assert found == [{"topic": name, "key": None, "value": "flood", "partition": 0, "offset": 1}], found
    assert [row["value"] for row in v2("GET", f"{path}?offset=0&max_bytes=1").json] == [encoded(b'"ebb"')]
    assert v2("GET", f"{path}?offset=2&timeout=1").json == []
    refused(40002, "GET", f"{path}?offset=3")
    refused(400, "GET", path)
    with Instance(name, auto_commit_enable="false", fetch_min_bytes="1", consumer_request_timeout_ms="10000") as instance:
        assert instance.values("timeout=1000&max_bytes=100000") == ["ebb", "flood", "slack"]
        instance.post("offsets", partitions=[{"topic": name, "partition": 0, "offset": 1}])
        assert instance.committed() == {0: 1}


@case
def metadata_routes_describe_brokers_topics_and_partitions():
    name = topic(2, **KEEPS)
    produce(name, [1, 2, 3], partition=1)
    assert v2("GET", "/", accept=V2).json == v2("POST", "/").json == {}
    assert call("GET", "/", headers={"accept": "text/html, */*"}, ok=307).headers["location"] == "ui/"
    [broker] = v2("GET", "/brokers").json["brokers"]
    listed = v2("GET", "/topics").json
    assert name in listed and not any(it.startswith("__") for it in listed) and v2("GET", "/topics/").json == listed
    replicas = [{"broker": broker, "leader": True, "in_sync": True}]
    partitions = [{"partition": index, "leader": broker, "replicas": replicas} for index in (0, 1)]
    described = v2("GET", f"/topics/{name}").json
    assert (described["name"], described["configs"]["retention.ms"], described["partitions"]) == (name, "-1", partitions)
    assert v2("GET", f"/topics/{name}/partitions").json == partitions
    assert v2("GET", f"/topics/{name}/partitions/1").json == partitions[1]
    assert v2("GET", f"/topics/{name}/partitions/1/offsets").json == {"beginning_offset": 0, "end_offset": 3}


@case
def headers_and_timestamps_are_returned_only_on_request():
    name, headers = topic(**KEEPS), [{"key": "trace", "value": "AP8="}, {"key": "trace", "value": None}]
    v2("POST", f"/topics/{name}", {"records": [{"value": "MQ==", "headers": headers, "timestamp": "1970-01-01T00:00:07Z"}]})
    [plain] = v2("GET", f"/topics/{name}/partitions/0/records?offset=0").json
    assert plain.keys() == {"topic", "key", "value", "partition", "offset"}
    with Instance(name, format="BINARY") as instance:
        found = instance.get("records?include_headers=true&include_timestamp=true")
        assert found == [{**plain, "headers": headers, "timestamp": 7000}], found


@case
def bytes_that_are_not_json_neither_block_an_instance_nor_look_like_a_tombstone():
    name = topic()
    write(name, [{"value": "plain"}, {"value": "2"}], "?value_format=text")
    with Instance(name) as instance:
        odd, after = instance.get("records")
        assert (odd["value"], odd["value_base64"], after["value"]) == ("plain", encoded(b"plain"), 2) and odd["value_error"]


@case
def a_commit_stores_the_offset_after_the_given_one():
    name = topic(2)
    produce(name, range(5))
    first, second = ({"topic": name, "partition": index} for index in (0, 1))
    with Instance(name, auto_commit_enable=False) as instance:
        assert instance.values() == [0, 1, 2, 3, 4]
        instance.post("offsets", 200, offsets=[{**second, "offset": -1}, {**first, "offset": 2, "metadata": "note"}])
        found = v2("GET", f"{instance.path}/offsets", {"partitions": [first]}).json
        assert found == {"offsets": [{**first, "offset": 3, "metadata": "note"}]}, found
        refused(42206, "POST", f"{instance.path}/offsets", {"ofsets": []})
        refused(42206, "POST", f"{instance.path}/offsets", {"offsets": [{**first, "offset": 2**63 - 1}]})
        with Instance(group=instance.group) as outsider:
            refused(40903, "POST", f"{outsider.path}/offsets", {"offsets": [{**first, "offset": 4}]})
    with Instance(name, group=instance.group, auto_commit_enable=False) as instance:
        assert instance.values("max_bytes=1") == [3]
        instance.post("offsets?async=true", 200)
        assert instance.committed() == {0: 4, 1: 0}


@case
def assigned_partitions_can_be_positioned():
    name = topic(2, **KEEPS)
    write(name, [{"value": n, "partition": 0, "timestamp": n * 1000} for n in range(4)])
    first, second = ({"topic": name, "partition": index} for index in (0, 1))
    with Instance(auto_offset_reset="none") as instance:
        refused(40903, "GET", f"{instance.path}/records")
        refused(40402, "POST", f"{instance.path}/assignments", {"partitions": [{"topic": name, "partition": 2}]})
        instance.post("assignments", partitions=[first])
        assert instance.get("assignments") == {"partitions": [first]}
        assert "auto.offset.reset" in refused(40903, "GET", f"{instance.path}/records")
        refused(40903, "POST", f"{instance.path}/subscription", {"topics": [name]})
        refused(40903, "POST", f"{instance.path}/positions/end", {"partitions": [second]})
        instance.post("positions", offsets=[{**first, "offset": 3}])
        assert instance.values() == [3]
        instance.post("positions/", timestamps=[{**first, "timestamp": "1970-01-01T00:00:01.5Z"}])
        assert instance.values() == [2, 3]
        instance.post("positions/beginning", partitions=[])
        assert instance.values("max_bytes=2") == [0, 1]
        instance.post("positions/end", partitions=[first])
        produce(name, ["new"])
        assert instance.values() == ["new"]
        v2("DELETE", f"{instance.path}/subscription", ok=204)
        assert instance.get("assignments") == {"partitions": []} and instance.committed() == {0: 5}


@case
def an_expired_instance_leaves_its_group_without_committing_its_last_response():
    name = topic()
    produce(name, range(5))
    expiring = Instance(name, name="a", consumer_instance_timeout_ms=3000)
    assert expiring.values("max_bytes=2") + expiring.values("max_bytes=2") == [0, 1, 2, 3]
    server.wait_for(lambda: not members(expiring.group), "the instance leaves")
    refused(40403, "GET", f"{expiring.path}/subscription")
    with Instance(name, group=expiring.group, name="a") as successor:
        assert successor.values() == [2, 3, 4]


@case
def reads_that_nobody_receives_consume_nothing():
    name = topic()
    with Instance(name) as instance:
        instance.await_partitions(1)
        abandoned = connection()
        abandoned.request("GET", f"{instance.path}/records?timeout=30000")
        abandoned.sock.shutdown(socket.SHUT_WR)
        assert abandoned.sock.recv(1) == b""
        abandoned.close()
        produce(name, ["kept"])
        call("HEAD", f"{instance.path}/records", ok=405)
        refused(403, "GET", f"{instance.path}/records", sec_fetch_mode="no-cors")
        call("GET", f"{instance.path}/records", headers={"user-agent": "Mozilla/5.0 Gecko/20100101"}, ok=403)
        refused(40601, "GET", f"{instance.path}/records", accept=media("binary"))
        assert instance.values() == ["kept"]


@case
def a_response_that_the_client_abandons_is_sent_again():
    def hang_up(instance, read_bytes, mode, meanwhile=lambda: None):
        broken = connection()
        broken.request("GET", f"{instance.path}/records?timeout=30000", headers={"connection": mode})
        assert broken.sock.recv(read_bytes) if read_bytes else broken.getresponse().read()
        meanwhile()
        broken.close()
        server.wait_for(lambda: "millstream_http_connections 1\n" in call("GET", "/metrics").text, "the node has noticed")

    with own_node():
        name = topic()
        with Instance(name) as instance:
            for value, mode, commits in (("small", "keep-alive", False), ("small", "close", False), ("x" * 900_000, "keep-alive", True)):
                produce(name, [value])
                hang_up(instance, 10, mode)
                if commits:
                    instance.post("offsets", 200)
                assert instance.values("timeout=5000") == [value]
                produce(name, ["received"])
                hang_up(instance, 0, mode)
                assert instance.values("timeout=100") == []
            for overtake in (lambda: instance.values("timeout=100"), lambda: instance.post("offsets", 200)):
                produce(name, ["overtaken"])
                hang_up(instance, 10, "keep-alive", overtake)
                assert instance.values("timeout=5000") == ["overtaken"]


@case
def a_read_with_the_same_count_returns_its_records_again():
    name = topic()
    produce(name, [1, 2, 3])
    with Instance(name) as instance:
        pages = [instance.values(f"timeout=5000&max_bytes=1&received={count}") for count in (0, 0, 1, 1, 1, 2)]
        assert pages == [[1], [1], [2], [2], [2], [3]]
        # A delayed attempt, whose response nobody reads, must not consume further records.
        produce(name, [4])
        refused(40903, "GET", f"{instance.path}/records?received=1")
        assert [instance.values(f"timeout=5000&received={count}") for count in (2, 3)] == [[3], [4]]


@case
def a_client_that_counts_never_commits_a_response_that_it_lacks():
    name = topic()
    produce(name, [1, 2, 3])
    with Instance(name) as instance:
        assert [instance.values(f"timeout=5000&max_bytes=1&received={count}") for count in (0, 1)] == [[1], [2]]
        refused(40903, "POST", f"{instance.path}/offsets")
        refused(40903, "GET", f"{instance.path}/records")
        instance.post("offsets?received=1", 200)
        assert instance.committed() == {0: 1} and instance.values("timeout=5000&max_bytes=1&received=1") == [2]
        instance.post("offsets?received=2", 200)
        assert instance.committed() == {0: 2} and instance.values("timeout=5000&received=2") == [3]
    for query, expected in (("?received=1", [3]), ("", [])):
        successor = Instance(name, group=instance.group)
        assert successor.values(f"timeout={5000 if expected else 500}&received=0") == expected
        v2("DELETE", successor.path + query, ok=204)


@case
def reads_ignore_an_idempotency_key():
    name = topic()
    produce(name, [1, 2])
    with Instance(name) as instance:
        pages = [v2("GET", f"{instance.path}/records?timeout=5000&max_bytes=1", idempotency_key="fixed").json for _ in "ab"]
        assert [row["value"] for page in pages for row in page] == [1, 2]


@case
def idle_instances_follow_new_members_partitions_and_topics():
    shared, growing, matched = topic(2), topic(), topic()
    produce(growing, ["before"])
    with Instance(shared) as idle, Instance(growing, auto_commit_enable=False) as leader, Instance() as by_pattern:
        by_pattern.post("subscription", topic_pattern=f"{matched}(-[0-9])?")
        idle.await_partitions(2)
        by_pattern.await_partitions(1)
        assert leader.values() == ["before"] and leader.values("timeout=0") == []
        call("POST", f"/api/v1/topics/{growing}/partitions", {"count": 2})
        TOPICS.extend([f"{matched}-11", f"{matched}-1"])
        for name in TOPICS[-2:]:
            produce(name, [name])
        with Instance(shared, group=idle.group) as newcomer:
            newcomer.await_partitions(1)
        assert by_pattern.values() == [f"{matched}-1"]
        assert by_pattern.get("subscription") == {"topics": [matched, f"{matched}-1"]}
        produce(growing, ["after"], partition=1)
        assert leader.values() == ["after"]


@case
def a_late_commit_does_not_move_another_members_partition_back():
    name, manual = topic(2), {"auto_commit_enable": False}
    with Instance(name, **manual) as first, Instance(name, group=first.group, **manual) as second:
        second.await_partitions(1)
        first.await_partitions(1)
        taken = second.get("assignments")["partitions"][0]["partition"]
        for member, offset, stored in [(second, 5, 5), (first, 2, 5), (first, 7, 7), (second, 3, 3)]:
            member.post("offsets", partitions=[{"topic": name, "partition": taken, "offset": offset}])
            assert first.committed() == {taken: stored}, (offset, first.committed())


@case
def base_uri_is_the_address_that_the_client_used():
    for expected, headers in {
        "http://localhost:9": {"host": "localhost:9"},
        "https://localhost/kafka": {"host": "localhost", "x_forwarded_proto": "https", "x_forwarded_prefix": "/kafka/"},
        "http://edge.localhost:81": {"x_forwarded_host": "edge.localhost, inner.localhost", "x_forwarded_port": "81"},
        "https://[::1]:8443": {"forwarded": 'for=_a;proto=https;host="[::1]:8443", host=inner.localhost'},
        base(): {"x_forwarded_host": "a b", "x_forwarded_prefix": "@other", "x_forwarded_proto": "file"},
    }.items():
        path = "/consumers/a%2Fb/instances/%C3%BC%20%3F"
        assert v2("POST", "/consumers/a%2Fb", {"name": "ü ?"}, **headers).json["base_uri"] == expected + path
        v2("DELETE", path, ok=204)


@case
def v2_errors_have_their_codes():
    name, one = topic(), {"records": [{"value": "MQ=="}]}
    path = f"/topics/{name}"
    refused(404, "GET", f"{path}/nothing")
    refused(405, "DELETE", path)
    refused(400, "POST", path, "{")
    refused(403, "POST", path, one, origin="http://other.example")
    refused(403, "GET", path, host="other.example")
    for content_type in ("", "text/plain", "application/xml", "application/vnd.kafka.v1+json", f"{V2}, text/plain"):
        refused(415, "POST", path, one, content_type=content_type)
    for internal in ("__millstream_deployments", "__millstream_requests", "__consumer_offsets"):
        refused(40002, "POST", f"/topics/{internal}", one)
    refused(40401, "GET", "/topics/http-absent")
    refused(40402, "POST", f"{path}/partitions/1", one)
    for embedded in ("avro", "protobuf", "jsonschema"):
        assert "value_schema" in refused(42202, "POST", path, one, content_type=media(embedded))
    refused(42205, "POST", path, {**one, "value_schema_id": 1})
    for bad in ({"value": "not base64"}, {"vaule": "MQ=="}, [], {"partition": -1}):
        assert "records[1]" in refused(42206, "POST", path, {"records": [{"value": "MQ=="}, bad]})
    assert values(read(name)) == []
    offsets = v2("POST", path, {"records": [{"partition": 7}, {"value": "MQ=="}]}).json["offsets"]
    assert [(row["error_code"], row["offset"]) for row in offsets] == [(50002, None), (None, 0)], offsets
    refused(40001, "POST", "/consumers/g", {"fetch.min.bytes": -2})
    for bad in ({"auto.offset.reset": "soon"}, {"auto.commit": False}, {"format": "xml"}):
        refused(42204, "POST", "/consumers/g", bad)
    with Instance() as instance:
        refused(40902, "POST", f"/consumers/{instance.group}", {"name": instance.name})
        refused(42206, "POST", f"{instance.path}/subscription", {"topic_pattern": "a)(b"})
        refused(40903, "POST", f"{instance.path}/subscription", {"topics": [name], "topic_pattern": "a"})


@case
def a_node_keeps_to_its_settings_and_limits():
    with own_node({"auto.create.topics.enable": "false"}):
        refused(40401, "POST", "/topics/absent", {"records": [{}]})
        instances = [Instance(group="crowd") for _ in range(200)]
        refused(429, "POST", "/consumers/crowd")
        v2("DELETE", instances[0].path, ok=204)
        v2("POST", "/consumers/crowd")


@case
def topic_plugins_apply_to_v2_v3_and_group_consumers():
    name, keys = topic(8), [f"same:{n}" for n in range(6)]
    plugins = {"value_serde": upload("json-binary-serde"), "partitioner": upload("key-partitioner")}
    call("PUT", f"/api/v1/topics/{name}/plugins", {**plugins, "config": {"separator": ":"}}, ok=201)
    v2("POST", f"/topics/{name}", {"records": [{"key": key, "value": [1]} for key in keys]}, content_type=media("json"))
    packed = encoded(b"\x91\x01")
    forms = [{"type": "JSON", "data": [1]}, {"type": "BINARY", "data": packed}] * 3
    rows = [{"key": {"type": "JSON", "data": key}, "value": form} for key, form in zip(keys, forms, strict=True)]
    *reports, too_deep = stream(name, *rows, '{"value":{"type":"JSON","data":' + "[" * 200 + "]" * 200 + "}}")
    assert [it["value"]["size"] for it in reports] == [2] * 6 and too_deep["error_code"] == 42207, (reports, too_deep)
    stored = read(name, "?value_format=base64")
    assert values(stored) == [packed] * 12 and len({row["partition"] for row in stored["records"]}) == 1, stored
    with Instance(name) as instance:
        assert instance.values() == [[1]] * 12
    consumer = f"/api/v1/groups/{unique()}/consumers/a"
    assert values(call("POST", f"{consumer}/poll", {"topics": [name]}, ok=200).json) == [[1]] * 12
    call("DELETE", consumer, ok=204)
    call("DELETE", f"/api/v1/topics/{name}/plugins", ok=204)
