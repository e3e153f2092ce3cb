"""What readers and operators see of committed, aborted and open transactions."""

import contextlib
import json
import re

from tests.clients.http.api import Events, call, case, own_node, read, records, topic, values, wait_ready, write
from tests.clients.http.consumer_cases import Consumer
from tests.clients.http.processors import Processor
from tests.clients.http.raw_transactions import raw_producer
from tests.clients.http.rest_proxy import Instance, media, refused, unique, v2
from tests.harness.cluster import until, until_equal

UNCOMMITTED = "isolation_level=read_uncommitted"
TRANSACTIONS = "/api/v1/transactions"


def get(path):
    return call("GET", f"/api/v1/{path}", ok=200).json


@contextlib.contextmanager
def mixed_topic():
    """Each value is its offset: 0 is committed, 2 aborted, 4 open, and 5 has no transaction. 1 and 3 are markers."""
    name = topic()
    with raw_producer() as producer:
        producer.write(name, 0).commit()
        producer.write(name, 2).abort()
        producer.write(name, 4)
        write(name, [{"value": 5}])
        yield name, producer


@case
def pages_and_streams_have_only_committed_records_unless_asked():
    with mixed_topic() as (name, producer), Events(records(name)) as stream:
        page, everything = read(name), read(name, f"?{UNCOMMITTED}")
        assert (values(page), page["held_back_partitions"]) == ([0], [0]), page
        assert values(everything) == [0, 2, 4, 5] and "held_back_partitions" not in everything, everything
        lines = call("GET", records(name), headers={"accept": "application/x-ndjson"}, ok=200)
        assert lines.headers["x-held-back-partitions"] == "0"
        with Events(records(name, f"?{UNCOMMITTED}")) as uncommitted:
            assert [it["value"] for it in uncommitted.records(4)] == [0, 2, 4, 5]
        latest = read(name, "?from=latest")
        producer.commit()
        assert values(read(name, f"?cursor={page['next']}")) == values(read(name, f"?cursor={latest['next']}")) == [4, 5]
        assert [it["value"] for it in stream.records(3)] == [0, 4, 5]


@case
def a_search_and_an_export_say_that_records_are_held_back():
    with mixed_topic() as (name, producer):
        found = get(f"topics/{name}/search")
        assert (values(found), found["next"], found["held_back_partitions"]) == ([0], None, [0]), found
        assert values(get(f"topics/{name}/search?{UNCOMMITTED}")) == [5, 4, 2, 0]

        def exported(query=""):
            answer = call("GET", f"/api/v1/topics/{name}/export?{query}", ok=200)
            return [json.loads(line)["value"] for line in answer.text.splitlines()], answer.headers["x-held-back-partitions"]

        assert (exported(), exported(UNCOMMITTED)) == (([0], "0"), ([0, 2, 4, 5], None))
        producer.abort()
        assert exported() == ([0, 5], None)


@case
def an_offset_without_a_committed_record_says_why():
    with mixed_topic() as (name, _):
        path = f"/api/v1/topics/{name}/partitions/0/records"
        for offset, reason in {1: "marker", 2: "aborted", 4: "open transaction", 5: "open transaction", 6: "end before"}.items():
            assert reason in call("GET", f"{path}/{offset}").problem(404, "record_not_found")["detail"], offset
        assert [call("GET", f"{path}/{offset}?{UNCOMMITTED}", ok=200).json["value"] for offset in (2, 4)] == [2, 4]


@case
def consumers_of_both_apis_have_an_isolation_level():
    with mixed_topic() as (name, _):
        with Consumer(name) as committed, Consumer(name, isolation_level="read_uncommitted") as uncommitted:
            assert (values(committed.poll()), values(uncommitted.poll())) == ([0], [0, 2, 4, 5])
            assert call("POST", f"{uncommitted.path}/poll", {"topics": [name]}).problem(422, "invalid_field")
        with Instance(name) as committed, Instance(name, isolation_level="read_uncommitted") as uncommitted:
            assert (committed.values(), uncommitted.values()) == ([0], [0, 2, 4, 5])
            refused(400, "GET", f"{committed.path}/records?{UNCOMMITTED}")
        assert "isolation.level" in v2("POST", f"/consumers/{unique()}", {"isolation.level": "all"}, ok=422).text
        for query, expected in (("", [0]), (UNCOMMITTED, [0, 2, 4, 5])):
            rows = v2("GET", f"/topics/{name}/partitions/0/records?offset=0&{query}", accept=media("json")).json
            assert [it["value"] for it in rows] == expected, rows


@case
def deleted_markers_are_not_reported_as_missed_records():
    name = topic()
    with raw_producer() as producer, Consumer(name) as consumer:
        producer.write(name, 0).commit()
        assert values(consumer.poll()) == [0]
        consumer.commit(offsets=[{"topic": name, "partition": 0, "offset": 1}])
        assert values(consumer.poll(wait=0)) == []
        until_equal(0, lambda: get(f"groups/{consumer.group}")["lag"], "the lag behind the marker")
        assert call("DELETE", records(name), {"partitions": [{"partition": 0}]}, ok=200).json["partitions"][0]["start"] == 2
        write(name, [{"value": 2}])
        page = consumer.poll()
        assert values(page) == [2] and "deleted_unread" not in page, page


@case
def deleted_markers_are_no_lag_also_after_a_restart():
    with own_node() as node:
        name, group = topic(), unique()
        with raw_producer() as producer:
            producer.write(name, 0).commit()
        call("POST", f"/api/v1/groups/{group}/reset", {"to": "offset", "offset": 1, "topic": name}, ok=200)

        def lags():
            return get(f"stats/groups/{group}?fresh=true")["partitions"][0]["lag"], get(f"groups/{group}")["lag"]

        until_equal((0, 0), lags, "the lags behind the marker")
        call("DELETE", records(name), {"partitions": [{"partition": 0}]}, ok=200)
        assert lags() == (0, 0)
        node.stop()
        node.start()
        wait_ready()
        write(name, [{"value": 2}])
        until_equal((1, 1), lags, "the lags after the restart")


@case
def a_new_consumer_waits_for_the_offsets_of_an_open_transaction():
    name, group = topic(), unique()
    write(name, [{"value": 0}, {"value": 1}])
    with raw_producer() as producer, Consumer(name, group) as consumer:
        producer.write(name).raw.write_offset(group, name, 1)
        assert values(consumer.poll(wait=0)) == []
        producer.commit()
        page = until(lambda: call("POST", f"{consumer.path}/poll", consumer.fields).json.get("records"), "a record")
        assert [it["value"] for it in page] == [1]


@case
def a_reset_and_a_deletion_stop_at_an_open_transaction():
    with mixed_topic() as (name, producer):
        path = f"/api/v1/groups/{unique()}/reset"
        [latest] = call("POST", path, {"to": "latest", "topic": name}, ok=200).json["partitions"]
        assert (latest["new"], latest["last_stable_offset"], latest["end"]) == (4, 4, 6), latest
        [exact] = call("POST", path, {"to": "offset", "offset": 5, "topic": name}, ok=200).json["partitions"]
        assert (exact["new"], exact["clamped"]) == (5, False), exact
        deleted = call("DELETE", records(name), {"partitions": [{"partition": 0}]}, ok=200).json
        assert deleted["partitions"] == [{"partition": 0, "start": 4, "held_back": True}], deleted
        producer.commit()
        assert values(read(name)) == [4, 5]


@case
def a_group_and_a_partition_name_the_transaction_that_holds_them_back():
    with mixed_topic() as (name, producer):
        group = unique()
        call("POST", f"/api/v1/groups/{group}/reset", {"to": "latest", "topic": name}, ok=200)
        [partition] = get(f"topics/{name}")["partitions"]
        assert (partition["last_stable_offset"], partition["end"]) == (4, 6), partition

        def rows():
            return get(f"groups/{group}")["offsets"] + get(f"stats/groups/{group}?fresh=true")["partitions"]

        def holders():
            producers = get(f"topics/{name}/partitions/0/producers")["producers"]
            return [it["held_back_by"] for it in rows()] + [it["open_transaction"] for it in producers if it["open_transaction"]]

        found = until(holders, "the coordinator answers", lambda it: all(row and row["status"] == "coordinated" for row in it))
        assert [(it["start_offset"], it["producer_id"], it["transactional_id"]) for it in found] == [
            (4, producer.raw.id, producer.name)
        ] * 3, found
        assert all(it["age_ms"] >= 0 for it in found) and [it["last_stable_offset"] for it in rows()] == [4, 4], found
        metrics = call("GET", "/metrics", ok=200).text
        assert re.search(r"(?m)^millstream_cluster_transaction_held_back_partitions [1-9]", metrics)
        producer.abort()
        assert holders() == [None, None]
        call("GET", f"/api/v1/topics/{name}/partitions/1/producers").problem(404, "unknown_partition")
        call("GET", f"/api/v1/topics/{name}/partitions/-1/producers").problem(400, "invalid_request")


@case
def a_processor_and_the_one_behind_it_name_the_transaction_that_they_wait_for():
    rekey = {"field": ""}
    with mixed_topic() as (name, producer), Processor(name, rekey=rekey) as copy, Processor(copy.output, rekey=rekey) as last:

        def waits():
            warnings = copy.status()["warnings"] + last.status()["warnings"]
            return [it["detail"] for it in warnings if it["code"] == "open_transaction"]

        for detail in until(waits, "the transaction is old enough for a warning", lambda found: len(found) == 2):
            assert f"{name}-0 is held back at offset 4 by a transaction of producer {producer.raw.id} ({producer.name})" in detail
        producer.commit()
        until_equal([], waits, "the warnings")


@case
def transactions_are_listed_described_and_aborted():
    name, prefix = topic(), unique()
    with raw_producer(f"{prefix}-a") as idle, raw_producer(f"{prefix}-b/1") as busy:
        busy.write(name, 0)
        write(name, [{"value": 1}])
        first = get(f"transactions?prefix={prefix}&limit=1")
        second = get(f"transactions?prefix={prefix}&limit=1&cursor={first['next']}")
        listed = [(it["transactional_id"], it["state"]) for it in first["transactions"] + second["transactions"]]
        assert (listed, second["next"]) == ([(idle.name, "Empty"), (busy.name, "Ongoing")], None), listed
        [only] = get(f"transactions?prefix={prefix}&open=true")["transactions"]
        assert only["transactional_id"] == busy.name and only["age_ms"] >= 0, only

        path = f"{TRANSACTIONS}/{prefix}-b%2F1"
        described = call("GET", path, ok=200).json
        assert (described["producer_id"], described["partitions"]) == (busy.raw.id, [{"topic": name, "partition": 0}]), described
        by_offset = f"/api/v1/topics/{name}/partitions/0/transactions"
        assert "transactional id" in call("POST", f"{by_offset}/0/abort", {}).problem(409, "invalid_txn_state")["detail"]
        call("POST", f"{by_offset}/1/abort", {}).problem(404, "resource_not_found")
        for is_first in (True, False):
            outcome = call("POST", f"{path}/abort", {}, ok=200).json
            assert outcome == {"was_open": is_first, "aborted": is_first, "last_committed": False}, outcome
        assert values(read(name)) == [1] and call("GET", path, ok=200).json["age_ms"] is None
    call("GET", f"{TRANSACTIONS}/{prefix}").problem(404, "transactional_id_not_found")
    call("POST", f"{TRANSACTIONS}/{prefix}/abort", {}).problem(404, "transactional_id_not_found")
    call("GET", f"{TRANSACTIONS}?limit=0").problem(400, "invalid_request")


@case
def an_abort_that_comes_after_the_commit_says_so():
    with raw_producer() as producer:
        producer.write(topic(), 0).commit()
        path = f"transactions/{producer.name}"
        until_equal("CompleteCommit", lambda: get(path)["state"], "the state")
        outcome = call("POST", f"/api/v1/{path}/abort", {}, ok=200).json
        assert outcome == {"was_open": False, "aborted": False, "last_committed": True}, outcome


@case
def a_hanging_transaction_is_a_fault_until_it_is_aborted():
    with own_node({"transaction.state.log.num.partitions": "1"}):
        name = topic()
        with raw_producer(leaves_open=True) as producer:
            producer.write(name, 0)
        write(name, [{"value": 1}])
        call("DELETE", "/api/v1/topics/__transaction_state", ok=204)
        [fault] = until(lambda: get("cluster/health")["faults"], "the cluster has a fault")
        assert (fault["code"], fault["severity"], fault["partitions"]) == ("hanging_transaction", "critical", [f"{name}-0"]), fault
        assert f"at offset 0 by a transaction of producer {producer.raw.id}" in fault["detail"], fault
        call("POST", f"/api/v1/topics/{name}/partitions/0/transactions/0/abort", {}, ok=204)
        assert values(read(name)) == [1] and get("cluster/health")["healthy"]
