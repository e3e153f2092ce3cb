"""REST Proxy v3."""

import json

from tests.clients.http.api import KEEPS, base, call, case, connection, own_node, read, topic, values
from tests.clients.http.rest_proxy import V2, Instance, cluster_path, media, produce, refused, stream, unique
from tests.harness import server


def get(path):
    return call("GET", path.removeprefix(base()), ok=200).json


def expect(document, **fields):
    assert document | fields == document, f"expected {fields} in {document}"


def items(path, kind):
    """The items of a list. The first must equal the document at its own URL."""
    found = get(path)
    expect(found, kind=f"{kind}List", metadata={"self": base() + path.removeprefix(base()), "next": None})
    for item in found["data"][:1]:
        assert item["kind"] == kind and get(item["metadata"]["self"]) == item, item
    return found["data"]


def text(data):
    return {"value": {"type": "STRING", "data": data}}


@case
def links_lead_from_the_cluster_to_replicas_under_both_prefixes():
    name = topic(2)
    produce(name, [1, 2], partition=1)
    for prefix in ("/v3", "/kafka/v3"):
        [cluster] = items(f"{prefix}/clusters", "KafkaCluster")
        assert cluster["metadata"]["self"] == f"{base()}{prefix}/clusters/{cluster['cluster_id']}"
        [broker] = items(cluster["brokers"]["related"], "KafkaBroker")
        assert get(cluster["controller"]["related"]) == broker
        [described] = [it for it in items(cluster["topics"]["related"], "KafkaTopic") if it["topic_name"] == name]
        expect(described, partitions_count=2, replication_factor=1, is_internal=False)
        _, partition = items(described["partitions"]["related"], "KafkaPartition")
        assert partition["metadata"]["resource_name"] == f"crn:///kafka={cluster['cluster_id']}/topic={name}/partition=1"
        expect(get(partition["metadata"]["self"] + "/offset"), earliest_offset=0, latest_offset=2)
        [replica] = items(partition["replicas"]["related"], "KafkaReplica")
        expect(replica, broker_id=broker["broker_id"], partition_id=1, is_leader=True, is_in_sync=True)
        assert replica == get(partition["leader"]["related"])
        assert replica in items(broker["partition_replicas"]["related"], "KafkaReplica")
        for owner in (cluster, described):
            assert items(owner["partition_reassignments"]["related"], "KafkaReassignment") == []
        refused(404, "GET", partition["reassignment"]["related"].removeprefix(base()))


@case
def topics_are_created_grown_and_deleted():
    topics, name = f"{cluster_path()}/topics", unique()
    path = f"{topics}/{name}"
    wanted = {"topic_name": name, "partitions_count": 2, "configs": [{"name": "retention.ms", "value": 7000}]}
    call("POST", topics, {**wanted, "validate_only": True}, ok=200)
    refused(40403, "GET", path)
    refused(40002, "POST", topics, {**wanted, "replication_factor": 9})
    refused(42206, "POST", topics, {"topic_name": "a b"})
    created = call("POST", topics, wanted, ok=201)
    assert created.headers["location"] == base() + path and created.json == get(path), created.text
    refused(40002, "POST", topics, wanted)
    expect(get(f"{path}/configs/retention.ms"), value="7000")
    assert "WRITE" in get(f"{path}?include_authorized_operations=true")["authorized_operations"]
    expect(call("PATCH", path, {"partitions_count": 3}, ok=200).json, partitions_count=3)
    refused(40002, "PATCH", path, {"partitions_count": 1})
    call("DELETE", path, ok=204)
    refused(40403, "DELETE", path)
    brokers = get("/brokers")["brokers"]
    placed = {"topic_name": name, "replicas_assignments": {"0": brokers, "1": brokers}, "validate_only": True}
    expect(call("POST", topics, placed, ok=200).json, partitions_count=2)


def check_configs(path, key, kind, source):
    def await_value(expected):
        def own_values():
            return [it["value"] for it in get(path)["data"] if (it["name"], it["source"]) == (key, source)]

        server.wait_for(lambda: own_values() == expected, f"{path} shows {expected}")

    call("PUT", f"{path}/{key}", {"value": "70000"}, ok=204)
    await_value(["70000"])
    call("POST", f"{path}:alter", {"data": [{"name": key, "value": "1000"}], "validate_only": True}, ok=204)
    refused(40002, "PUT", f"{path}/{key}", {"value": "long"})
    refused(42206, "POST", f"{path}:alter", {"data": [{"name": key}]})
    refused(400, "POST", f"{path}:alter", {"data": [{"name": key, "value": "1" * 33_000}]})
    refused(404, "GET", f"{path}/no.such.key")
    entry = get(f"{path}/{key}")
    assert entry in items(path, kind) and entry["synonyms"][0] == {"name": key, "value": "70000", "source": source}, entry
    call("DELETE", f"{path}/{key}", ok=204)
    await_value([])
    call("POST", f"{path}:alter", {"data": [{"name": key, "value": 80000}]}, ok=204)
    await_value(["80000"])
    call("POST", f"{path}:alter", {"data": [{"name": key, "operation": "DELETE"}]}, ok=204)
    await_value([])


@case
def configs_of_topics_and_brokers_are_set_and_reset():
    with own_node():
        cluster, name, [broker] = cluster_path(), topic(), get("/brokers")["brokers"]
        of_topic, of_broker = f"{cluster}/topics/{name}/configs", f"{cluster}/brokers/{broker}/configs"
        check_configs(of_topic, "retention.ms", "KafkaTopicConfig", "DYNAMIC_TOPIC_CONFIG")
        check_configs(of_broker, "log.retention.ms", "KafkaBrokerConfig", "DYNAMIC_BROKER_CONFIG")
        check_configs(f"{cluster}/broker-configs", "log.retention.ms", "KafkaClusterConfig", "DYNAMIC_DEFAULT_BROKER_CONFIG")
        assert items(f"{cluster}/topics/-/configs", "KafkaTopicConfig") == get(of_topic)["data"]
        assert items(f"{cluster}/brokers/-/configs", "KafkaBrokerConfig") == get(of_broker)["data"]


@case
def groups_show_members_assignments_and_lags():
    name, groups = topic(2), f"{cluster_path()}/consumer-groups"
    produce(name, range(3))
    produce(name, range(6), partition=1)
    refused(40405, "GET", f"{groups}/{unique()}")
    with Instance(name, name="a b", auto_commit_enable=False) as instance:
        instance.await_partitions(2)
        path = f"{groups}/{instance.group}"
        refused(404, "GET", f"{path}/lag-summary")
        refused(404, "GET", f"{path}/consumers/absent")
        instance.post("offsets", 200, offsets=[{"topic": name, "partition": index, "offset": 0} for index in (0, 1)])
        group = get(path)
        expect(group, state="STABLE", partition_assignor="range", is_simple=False)
        assert group in get(groups)["data"]
        [member] = items(group["consumers"]["related"], "KafkaConsumer")
        assigned = items(member["assignments"]["related"], "KafkaConsumerAssignment")
        lags = items(f"{path}/lags", "KafkaConsumerLag")
        assert [get(it["lag"]["related"]) for it in assigned] == lags[::-1]
        expect(lags[0], partition_id=1, current_offset=1, log_end_offset=6, lag=5, instance_id="v2-a b")
        expect(get(group["lag_summary"]["related"]), max_lag=5, total_lag=7, max_lag_consumer_id=member["consumer_id"])
    expect(get(f"{path}/lag-summary"), total_lag=7, max_lag_consumer_id="")


@case
def a_partition_without_a_committed_offset_counts_for_the_lag():
    name = topic(2)
    produce(name, range(3))
    produce(name, range(6), partition=1)
    with Instance(name, auto_commit_enable=False) as instance:
        instance.await_partitions(2)
        path = f"{cluster_path()}/consumer-groups/{instance.group}"
        instance.post("offsets", 200, offsets=[{"topic": name, "partition": 0, "offset": 2}])
        expect(get(f"{path}/lags/{name}/partitions/1"), current_offset=0, lag=6)
    expect(get(f"{path}/lag-summary"), total_lag=6, max_lag_partition_id=1)


@case
def a_record_has_its_own_formats_headers_and_time():
    name, time = topic(2, **KEEPS), "2024-05-06T07:08:09.123Z"
    record = {"partition_id": 1, "timestamp": time, "headers": [{"name": "via", "value": "c2Vh"}]}
    record |= {"key": {"type": "BINARY", "data": "cGllcg=="}, "value": {"type": "JSON", "data": 2**63 - 1}}
    [report] = stream(name, json.dumps(record, indent=2))
    expect(report, error_code=200, topic_name=name, partition_id=1, offset=0, timestamp=time)
    expect(report, key={"type": "BINARY", "size": 4}, value={"type": "JSON", "size": 19})
    [stored] = read(name)["records"]
    expect(stored, key="pier", value=2**63 - 1, timestamp=1714979289123, headers=[{"name": "via", "value": "sea"}])


@case
def bad_records_get_a_report_and_do_not_end_the_stream():
    name = topic()
    rows = [
        (200, text("}{")),
        (400, text(1)),
        (400, "no JSON\n"),
        (400, {"value": {"type": "XML"}}),
        (42205, {"value": {"type": "AVRO", "schema": '"unknown"', "data": 1}}),
        (42205, {"value": {"data": 1}}),
        (40403, {"partition_id": 5}),
        (200, text("last")),
        (400, '{"value":'),
    ]
    reports = stream(name, *(row for _, row in rows))
    assert [it["error_code"] for it in reports] == [code for code, _ in rows], reports
    assert values(read(name, "?value_format=text")) == ["}{", "last"]
    assert [it["error_code"] for it in stream(name)] == [42206]


@case
def a_stream_reports_each_record_before_the_next_is_sent():
    sender, response = connection(), None
    headers = {"content-type": "application/json", "transfer-encoding": "chunked"}
    sender.request("POST", f"{cluster_path()}/topics/{topic()}/records", headers=headers)
    for offset in range(3):
        data = json.dumps(text("drip")).encode()
        for piece in (data[:9], data[9:]):
            sender.send(b"%x\r\n%s\r\n" % (len(piece), piece))
        response = response or sender.getresponse()
        expect(json.loads(response.readline()), error_code=200, offset=offset)
    sender.send(b"0\r\n\r\n")
    assert response.read() == b""
    sender.close()


@case
def a_batch_separates_successes_from_failures():
    name = topic()
    path = f"{cluster_path()}/topics/{name}/records:batch"
    for entries in ([], [text("a")], [{"id": "a"}] * 2, [{"id": "a" * 81}], [{"id": str(n)} for n in range(1001)]):
        refused(42208, "POST", path, {"entries": entries})
    entries = [{"id": "a", **text("one")}, {"id": "b", **text(2)}, {"id": "c", **text("three")}]
    answer = call("POST", path, {"entries": entries}, ok=207).json
    assert [(it["id"], it["offset"]) for it in answer["successes"]] == [("a", 0), ("c", 1)], answer
    assert [(it["id"], it["error_code"]) for it in answer["failures"]] == [("b", 400)], answer


@case
def v3_errors_have_their_codes():
    cluster, name = cluster_path(), topic()
    acl = {"resource_type": "TOPIC", "pattern_type": "LITERAL", "operation": "READ", "permission": "ALLOW"}
    query = "&".join(f"{key}={value}" for key, value in acl.items())
    acl |= {"resource_name": name, "principal": "User:ada", "host": "*"}
    for method, route, *body in [("GET", "acls"), ("POST", "acls", acl), ("DELETE", f"acls?{query}"), ("POST", "acls:batch", {"data": [acl]})]:
        assert "authorizer" in refused(40002, method, f"{cluster}/{route}", *body)
    for path in ("/v3/clusters/other/topics", "/kafka/v3/nothing", f"{cluster}/brokers/99"):
        refused(404, "GET", path)
    refused(405, "DELETE", cluster)
    refused(40402, "GET", f"{cluster}/topics/{name}/partitions/1")
    refused(403, "DELETE", f"{cluster}/topics/{name}", origin="http://other.example")
    for content_type in ("text/plain", "application/xml"):
        refused(415, "POST", f"{cluster}/topics/{name}/records", text("a"), content_type=content_type)
    for method, route in [("DELETE", ""), ("POST", "/records"), ("DELETE", "/configs/cleanup.policy")]:
        assert "internal" in refused(40002, method, f"{cluster}/topics/__millstream_plugins{route}")


@case
def both_versions_accept_what_jackson_accepts_and_store_one_form_of_a_key():
    name = topic(**{"retention.ms": "-1"})
    stream(name, r'{"key":{"type":"JSON","data":{"id": "a\/b"}},"partition_id":"0","timestamp":1700000000.5}')
    for data, row in (("json", r'"key":{ "id":"a\u002fb" }'), ("binary", '"key":"eyJpZCI6\\nImEvYiJ9","value":"YQ"')):
        body = '{"records":[{"partition":"0","timestamp":1700000000500,' + row + "}]}"
        call("POST", f"/topics/{name}", body, {"content-type": f"application/vnd.kafka.{data}.v2+json"}, ok=200)
    stored = [(it["key"], it["timestamp"]) for it in read(name, "?from=earliest&value_format=text")["records"]]
    assert stored == [('{"id":"a/b"}', 1_700_000_000_500)] * 3, stored
    creation = {"topic_name": unique(), "partitions_count": "3", "validate_only": "true"}
    assert call("POST", f"{cluster_path()}/topics", creation, ok=200).json["partitions_count"] == 3


@case
def an_idempotency_key_prevents_a_second_write_or_is_refused():
    name = topic()
    path, entry = f"{cluster_path()}/topics/{name}/records", {"id": "a", **text("one")}
    for target, body, kind in (
        (f"{path}:batch", {"entries": [entry]}, "application/json"),
        (f"/topics/{name}", {"records": [{"value": "two"}]}, media("json")),
    ):
        first, second = (call("POST", target, body, {"idempotency-key": kind, "content-type": kind}) for _ in range(2))
        assert (second.status, second.text, second.headers["idempotent-replayed"]) == (first.status, first.text, "true")
        assert second.headers["content-type"] == ("application/json" if "/v3" in target else V2)
    assert "records:batch" in refused(400, "POST", path, text("three"), idempotency_key="k")
    assert call("GET", f"/api/v1/topics/{name}", ok=200).json["partitions"][0]["end"] == 2
