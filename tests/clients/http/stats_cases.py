"""Statistics of topics, groups and the cluster, their history, and offset resets."""

import contextlib
import gzip
import secrets
import time

import confluent_kafka

from tests.clients.http.api import KEEPS, call, case, own_node, topic, wait_ready, write
from tests.clients.http.pipeline_api_cases import Totals
from tests.clients.http.processors import Processor
from tests.clients.http.raw_transactions import raw_producer
from tests.harness.cluster import until, until_equal

HOUR_MS = 3_600_000


def get(path):
    return call("GET", f"/api/v1/{path}", ok=200).json


def reset(group, ok=200, **body):
    return call("POST", f"/api/v1/groups/{group}/reset", body, ok=ok)


def new_group(name, **body):
    group = f"Group-{secrets.token_hex(6)}"
    reset(group, **{"to": "earliest", "topic": name, **body})
    until(lambda: get("stats/groups?fresh=true")["complete"], "all coordinators are loaded")
    return group


def committed(group):
    return [it["committed"] for it in get(f"groups/{group}")["offsets"]]


def expect(found, **expected):
    assert found | expected == found, (found, expected)


@contextlib.contextmanager
def member(group, name):
    (broker,) = get("cluster")["brokers"]
    settings = {"group.id": group, "client.id": "worker", "enable.auto.commit": False}
    consumer = confluent_kafka.Consumer({"bootstrap.servers": f"{broker['host']}:{broker['port']}", **settings})
    with contextlib.closing(consumer):
        consumer.subscribe([name])
        until(lambda: (consumer.poll(0.05), consumer.assignment())[1], "the consumer has partitions")
        yield consumer


@case
def topics_are_listed_with_their_figures_sorted_filtered_and_paged():
    with own_node():
        large, small, empty = topic(2, **{"retention.ms": HOUR_MS}), topic(**KEEPS), topic()
        write(large, [{"value": "x" * 1000, "partition": n % 2} for n in range(10)])
        write(small, [{"value": n} for n in range(20)])
        group = new_group(large)

        def names(query):
            return [it["name"] for it in get(f"stats/topics?{query}")["topics"]]

        assert names("") == sorted([large, small, empty])
        assert names("sort=size") == [large, small, empty]
        assert names("sort=messages&order=asc&offset=1&limit=1") == [large]
        assert names("sort=retention") == [small, empty, large]
        assert names("sort=last_write")[-1] == names("sort=last_write&order=asc")[-1] == empty
        assert names("show=written&sort=size") == [large, small]
        assert names("show=unread&sort=size") == [small, empty]
        assert names("internal=true&search=CONSUMER") == ["__consumer_offsets"]
        page = get(f"stats/topics?search={large}")
        expect(page["totals"], topics=3, written=2, unread=2, internal=1, partitions=4, messages=30, largest=large)
        (row,) = page["topics"]
        expect(row, messages=10, retention_ms=HOUR_MS, cleanup_policy="delete", groups=1, disk_bytes=row["size_bytes"])
        assert 10_000 < row["size_bytes"] < 11_000 and len(row["spark"]) == page["spark_axis"]["points"], row
        assert get(f"topics/{large}/usage")["groups"] == [{"group": group, "state": "Empty", "members": 0, "lag": 10}]

        call("DELETE", f"/api/v1/topics/{large}", ok=204)
        for path in (f"stats/topics/{large}", f"topics/{large}/usage"):
            call("GET", f"/api/v1/{path}").problem(404, "unknown_topic_or_partition")
        call("POST", "/api/v1/topics", {"name": large}, ok=201)
        again = get(f"stats/topics/{large}?range=7d")
        assert again["topic"]["last_write"] is None and not any(again["size_bytes"]), again
    for query in ("topics?limit=0", "topics?sort=lag", "groups?offset=-1", "groups?show=", "history?range=2d"):
        call("GET", f"/api/v1/stats/{query}").problem(400, "invalid_request")


@case
def configuration_keys_name_their_defaults_and_valid_values():
    with own_node({"log.retention.hours": 2}):
        path = f"topics/{topic(**KEEPS)}/configs"
        call("PATCH", f"/api/v1/{path}?validate_only=true", {"configs": {"retention.ms": 5}}, ok=204)
        call("PATCH", f"/api/v1/{path}?validate_only=true", {"configs": {"retention.ms": -2}}).problem(422, "invalid_config")
        keys = {it["name"]: it for it in get(path)["configs"]}
        expect(keys["retention.ms"], value="-1", default=str(2 * HOUR_MS), minimum=-1)
        expect(keys["min.cleanable.dirty.ratio"], minimum=0, maximum=1)
        assert sorted(keys["cleanup.policy"]["allowed_values"]) == ["compact", "delete"]
        assert (keys["retention.ms"]["in_effect"], keys["preallocate"]["in_effect"]) == (True, False)


@case
def both_topics_of_a_join_count_it_as_a_reader():
    left, right = topic(), topic()
    with Processor(left, join={"type": "stream-table", "with": right, "kind": "inner"}):
        for name in (left, right):
            assert [it["processors"] for it in get(f"stats/topics?fresh=true&search={name}")["topics"] if it["name"] == name] == [1]


@case
def history_survives_a_crash_and_a_bad_file_costs_only_history():
    with own_node() as node:
        name, file = topic(), node.data_directory / "history.json.gz"

        def restart():
            node.start()
            wait_ready()
            assert get(f"stats/topics/{name}")["topic"]["last_write"]
            return any(get("stats/history")["rate_in"])

        def await_warning(text):
            until(lambda: get("stats/overview")["warnings"], text, lambda it: text in str(it))

        until(lambda: write(name, [{"value": 1}]) and get("stats/overview")["rate_in"], "a rate is known")
        later = topic().encode()
        until(lambda: get("stats/overview") and later in gzip.decompress(file.read_bytes()), "the history is saved")
        node.kill()
        assert restart()
        assert [it["code"] for it in get("stats/history")["events"]] == ["broker_started"]
        node.stop()
        file.write_bytes(file.read_bytes()[:-9])
        file.with_suffix(".tmp").mkdir()
        assert not restart()
        await_warning("cannot read the history")
        await_warning("cannot save the history")
        write(name, [{"value": 2}])
        node.stop()


@case
def a_group_that_is_behind_shows_its_lag_in_time_and_who_left():
    with own_node():
        name, written = topic(2), int(time.time() * 1000) - HOUR_MS
        write(name, [{"value": n, "partition": 0, "timestamp": written + n} for n in range(5)])
        group, level = new_group(name, to="offset", offset=2), new_group(name, to="latest")

        def faults():
            return [it for it in get("stats/overview")["faults"] if it["code"] == "groups_behind"]

        assert not faults()
        with member(group, name):
            detail = get(f"stats/groups/{group}")
            first, second = detail["partitions"]
            expect(first, lag=3, lag_ms=detail["sampled_at"] - written - 2, member=detail["members"][0]["id"])
            expect(second, lag=0, lag_ms=0)
            expect(reset(group, to="latest", dry_run=True).json, members=1, skipped=3, applied=False)
            reset(group, 409, to="latest").problem(409, "non_empty_group")
        until_equal(["worker"], lambda: [it["client_id"] for it in get(f"stats/groups/{group}")["departed"]], "who left")
        page = get(f"stats/groups?sort=lag_ms&search={name}")
        assert page["totals"] == {"groups": 2, "behind": 1, "empty": 2}, page
        expect(page["groups"][0], group=group, lag=3, trend="stalled", members_before=1, topics=[name])
        expect(page["groups"][1], group=level, lag=0, trend="keeping_up")
        expect(faults()[0], subject={"kind": "group", "name": group}, detail="It has no members.")
        call("DELETE", f"/api/v1/groups/{group}", ok=204)
        call("GET", f"/api/v1/stats/groups/{group}").problem(404, "group_id_not_found")


@case
def a_reset_applies_exactly_what_it_previewed():
    name = topic(2, **KEEPS)
    write(name, [{"value": n, "partition": 0, "timestamp": 1000 * n} for n in range(10)])
    group = new_group(name, to="offset", offset=4)
    for body, expected in [
        ({"to": "earliest"}, {"new": 0, "repeated": 4, "new_timestamp": 0}),
        ({"to": "time", "time": "1970-01-01T01:00:06.5+01:00"}, {"new": 7, "skipped": 3, "new_timestamp": 7000}),
        ({"to": "time", "time": 9001}, {"new": 10, "new_timestamp": None}),
        ({"to": "shift", "shift": -1}, {"new": 3, "clamped": False}),
        ({"to": "shift", "shift": 2**63 - 1}, {"new": 10, "clamped": True}),
        ({"to": "latest"}, {"new": 10, "skipped": 6}),
    ]:
        plan = reset(group, dry_run=True, **body).json["partitions"]
        expect(plan[0], old=4, old_timestamp=4000, **expected)
    assert committed(group) == [4, 0]
    write(name, [{"value": "after the preview", "partition": n} for n in range(2)])
    for _ in range(2):
        assert reset(group, to="plan", plan=plan).json["applied"] and committed(group) == [10, 0]
    reset(group, 409, to="plan", plan=[plan[1] | {"new": 2}]).problem(409, "stale_plan")
    reset(group, to="latest", topic=name, partitions=[1])
    reset(group, 409, to="plan", plan=plan).problem(409, "stale_plan")
    for field, body in [
        ("time", {"to": "time"}),
        ("time", {"to": "time", "time": "yesterday"}),
        ("offset", {"to": "latest", "offset": 3}),
        ("offset", {"to": "offset", "offset": -1}),
        ("topic", {"to": "latest", "partitions": [0]}),
        ("partitions", {"to": "latest", "topic": name, "partitions": []}),
        ("partitions", {"to": "latest", "topic": name, "partitions": [2]}),
        ("plan", {"to": "plan", "plan": plan * 2}),
    ]:
        assert reset(group, 422, **body).problem(422, "invalid_field")["field"] == field, body
    reset(group, 404, to="plan", plan=[plan[0] | {"partition": 2}]).problem(404, "unknown_topic_or_partition")
    reset(f"{group}-typo", 404, to="latest").problem(404, "group_id_not_found")
    assert committed(group) == [10, 1]


@case
def a_reset_without_a_topic_covers_the_partitions_that_have_no_commit():
    group = new_group(topic(3), partitions=[2])
    assert [it["partition"] for it in reset(group, to="shift", shift=0).json["partitions"]] == [2]
    assert [(it["partition"], it["old"]) for it in reset(group, to="latest").json["partitions"]] == [(0, None), (1, None), (2, 0)]


def messages(name):
    return get(f"stats/topics/{name}?fresh=true")["topic"]["messages"]


@case
def transaction_markers_are_not_counted_as_messages():
    with own_node() as node:
        name = topic()
        with raw_producer() as producer:
            for count in (2, 4, 6):
                producer.write(name, 1, 2).commit()
                until(lambda: messages(name), f"{count} messages", lambda found: found == count)

        node.kill()
        node.start()
        wait_ready()
        until(lambda: messages(name), "the markers are found again", lambda found: found == 6)

        call("DELETE", f"/api/v1/topics/{name}/records", {"partitions": [{"partition": 0, "before": 4}]}, ok=200)
        until(lambda: messages(name), "the deleted marker is forgotten", lambda found: found == 3)


@case
def the_parts_of_a_pipeline_name_it():
    with Totals() as totals:
        totals.put(ok=201)
        totals.pay(1)
        totals.results()

        topics = get(f"stats/topics?fresh=true&internal=true&search={totals.name}")["topics"]
        assert any(row["name"].endswith(".repartition") for row in topics), topics
        for row in topics:
            expected = (False, None) if row["name"] == f"{totals.name}-out" else (True, totals.name)
            assert (row["internal"], row.get("pipeline")) == expected, row

        transactions = get(f"transactions?prefix={totals.name}")["transactions"]
        assert {row.get("pipeline") for row in transactions} == {totals.name}, transactions


@case
def a_time_to_seek_to_can_have_any_unit():
    seconds = 1_700_000_000
    for factor in (1, 10**3, 10**6, 10**9):
        name, given = topic(**KEEPS), seconds * factor
        write(name, [{"value": step, "timestamp": (seconds + step) * 1000} for step in (-1, 0, 1)])
        assert write(topic(**KEEPS), [{"value": 1, "timestamp": seconds}])[0]["timestamp"] == seconds

        assert committed(new_group(name, to="time", time=given)) == [1]
        assert get(f"topics/{name}/timeline?since={given}")["since"] == seconds * 1000
        for query, expected in {"records?from=time:": [0, 1], "search?since=": [1, 0], "search?until=": [-1]}.items():
            assert [row["value"] for row in get(f"topics/{name}/{query}{given}")["records"]] == expected, query
