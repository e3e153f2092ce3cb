"""Topics and the cluster."""

import secrets

from tests.clients.http.api import TOPICS, call, case, topic


@case
def a_topic_is_created_listed_described_and_deleted():
    name = topic(3, **{"retention.ms": 3600000, "cleanup.policy": "delete"})
    listed = call("GET", f"/api/v1/topics?prefix={name}", ok=200).json
    assert [row["name"] for row in listed["topics"]] == [name] and listed["next"] is None, listed
    detail = call("GET", f"/api/v1/topics/{name}", ok=200).json
    assert [row["partition"] for row in detail["partitions"]] == [0, 1, 2], detail
    for row in detail["partitions"]:
        assert row["start"] == row["end"] == 0 and row["leader"] in row["isr"], row
    assert not any("compaction" in row for row in detail["partitions"]), detail
    retention = [row for row in detail["configs"] if row["name"] == "retention.ms"]
    assert retention[0]["value"] == "3600000" and retention[0]["source"] == "DYNAMIC_TOPIC_CONFIG", retention
    call("DELETE", f"/api/v1/topics/{name}", ok=204)
    call("GET", f"/api/v1/topics/{name}").problem(404, "unknown_topic_or_partition")
    TOPICS.remove(name)


@case
def a_compacted_topic_says_how_far_it_is_compacted():
    name = topic(2, **{"cleanup.policy": "compact"})
    rows = [{"key": "a", "value": number, "partition": 1} for number in range(3)]
    call("POST", f"/api/v1/topics/{name}/records", {"records": rows}, ok=200)
    found = [row["compaction"] for row in call("GET", f"/api/v1/topics/{name}", ok=200).json["partitions"]]
    assert [row["state"] for row in found] == ["idle", "idle"], found
    # All of it is in the active segment.
    backlog = found[1]["backlog"]
    assert backlog["first_dirty"] == backlog["cleanable_end"] == backlog["dirty_bytes"] == 0, backlog
    assert backlog["held_back_bytes"] > 0 and backlog["dirty_ratio"] == 0, backlog


@case
def topics_are_listed_page_by_page():
    stem = f"http-{secrets.token_hex(6)}"
    names = [f"{stem}-{index}" for index in range(5)]
    for name in names:
        call("POST", "/api/v1/topics", {"name": name, "partitions": 1}, ok=201)
        TOPICS.append(name)
    seen, cursor = [], ""
    while cursor is not None:
        page = call("GET", f"/api/v1/topics?prefix={stem}&limit=2&cursor={cursor}", ok=200).json
        assert len(page["topics"]) <= 2
        seen += [row["name"] for row in page["topics"]]
        cursor = page["next"]
    assert seen == names, seen


@case
def what_cannot_be_created_is_refused_with_the_reason():
    name = topic()
    again = call("POST", "/api/v1/topics", {"name": name, "partitions": 1}).problem(409, "topic_already_exists")
    assert again["kafka_error"] == "TOPIC_ALREADY_EXISTS" and again["retryable"] is False, again
    call("POST", "/api/v1/topics", {"name": "a b"}).problem(422, "invalid_topic_exception")
    other = {"name": f"{name}-2", "partitions": 1}
    call("POST", "/api/v1/topics", {**other, "replication_factor": 99}).problem(422, "invalid_replication_factor")
    call("POST", "/api/v1/topics", {**other, "configs": {"retention.ms": "x"}}).problem(422, "invalid_config")
    call("POST", "/api/v1/topics", {**other, "partition": 1}).problem(400, "invalid_request")
    call("POST", "/api/v1/topics?validate_only=true", other, ok=201)
    call("GET", f"/api/v1/topics/{name}-2").problem(404, "unknown_topic_or_partition")


@case
def a_topic_gets_more_partitions_and_another_configuration():
    name = topic()
    call("POST", f"/api/v1/topics/{name}/partitions", {"count": 3}, ok=204)
    assert len(call("GET", f"/api/v1/topics/{name}", ok=200).json["partitions"]) == 3
    call("POST", f"/api/v1/topics/{name}/partitions", {"count": 2}).problem(422, "invalid_partitions")

    def value(key):
        configs = call("GET", f"/api/v1/topics/{name}/configs", ok=200).json["configs"]
        return [(row["value"], row["source"]) for row in configs if row["name"] == key][0]

    call("PATCH", f"/api/v1/topics/{name}/configs", {"configs": {"k" * 33_000: 1}}).problem(400, "invalid_request")
    call("PATCH", f"/api/v1/topics/{name}/configs", {"configs": {"retention.ms": 7200000}}, ok=204)
    assert value("retention.ms") == ("7200000", "DYNAMIC_TOPIC_CONFIG")
    call("PATCH", f"/api/v1/topics/{name}/configs", {"configs": {"retention.ms": None}}, ok=204)
    assert value("retention.ms")[1] != "DYNAMIC_TOPIC_CONFIG"


@case
def the_cluster_is_described():
    cluster = call("GET", "/api/v1/cluster", ok=200).json
    assert cluster["id"] and cluster["brokers"][0]["port"] and cluster["version"], cluster
