"""Every record of a processor is counted, and a processor whose results lack records has a fault."""

import time
import zlib

from tests.clients.http.api import call, case, own_node, records, topic, wait_ready, write
from tests.clients.http.plugin_files import upload, upload_example
from tests.clients.http.processors import Processor, counting, everything, headers, send, source, specification
from tests.harness import server

MINUTES = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
TOTAL = {"type": "global"}


def counts(processor):
    """The counts that are not 0, after checking that they add up."""
    found = processor.wait().status()["records"]
    assert found.pop("read") == sum(found.values()), found
    return {name: count for name, count in found.items() if count}


def faults(processor):
    """The faults by code. Health must show the same ones."""
    found = {it["code"]: it for it in processor.wait().status()["faults"]}
    health = call("GET", "/api/v1/cluster/health").json["faults"]
    shown = [it["remedy"] for it in health if it["code"] == "processor_fault" and processor.name in it["detail"]]
    assert shown == [it["remedy"] for it in found.values()], health
    return found


def warnings(processor):
    return {it["code"]: it for it in processor.wait().settled["warnings"]}


def replay(processor, **fields):
    call("POST", f"{processor.wait().path}/replay", {"from": "earliest", **fields}, ok=200)
    return processor.wait()


def redeploy(processor, ok=200, **fields):
    return call("PUT", processor.path, processor.specification | fields, ok=ok).json


def join(right, **fields):
    return {"join": {"type": "stream-table", "kind": "inner", "with": right, **fields}}


def as_librdkafka(key, partitions):
    return zlib.crc32(key.encode()) % partitions


@case
def many_late_or_keyless_records_are_faults_until_they_are_allowed():
    events = source()
    send(events, ("a", 1, 600_000), *[("a", 1, 5)] * 12, *[(None, 1, 600_001)] * 11, *[("a", 1, 600_002)] * 3)
    with Processor(events, **counting(upload("window-aggregates"), MINUTES)) as minutes:
        assert counts(minutes) == {"used": 4, "late": 12, "without_key": 11}
        found = faults(minutes)
        assert list(found) == ["late_records", "keyless_records"] and "12 of the last 27" in found["late_records"]["detail"]
        assert "up to 10m behind" in found["late_records"]["detail"]

        def overview():
            shown = call("GET", "/api/v1/stats/overview", ok=200).json["faults"]
            return [it["code"] for it in shown if minutes.name in it["title"] + it["detail"]]

        server.wait_for(lambda: overview() == list(found), "the overview shows each fault once")
        logged = [it["message"] for it in call("GET", f"{minutes.path}/logs", ok=200).json["entries"]]
        assert any(it.startswith("the processor gets records too late") for it in logged), logged
        line = f'millstream_processor_records_total{{processor="{minutes.name}",outcome="late"}} 12\n'
        assert line in call("GET", "/metrics", ok=200).text
        assert redeploy(minutes, allow=["late"])["allow"] == redeploy(minutes)["allow"] == ["late"]
        send(events, *[("a", 1, 5)] * 12, *[(None, 1, 600_001)] * 11, ("a", 1, 600_002))
        assert list(faults(minutes)) == ["keyless_records"]
        assert redeploy(minutes, 422, allow=["anything"])["field"] == "allow"


@case
def results_that_lack_records_stay_a_fault_until_a_replay():
    events = source()
    send(events, ("a", 1, 600_000), *[("a", 1, 5)] * 12)
    with Processor(events, **counting(upload("window-aggregates"), MINUTES)) as minutes:
        assert list(faults(minutes)) == ["late_records"]
        redeploy(minutes, window=MINUTES | {"grace_ms": 600_000})
        send(events, ("a", 1, 600_001))
        assert faults(minutes)["uncorrected_results"]["detail"].startswith("12 of an earlier 13 records")
        call("POST", f"{minutes.path}/replay", {"from": "earliest"}, ok=200)
        assert (counts(minutes), faults(minutes)) == ({"used": 14}, {})


@case
def a_processor_that_rejects_all_records_has_that_fault_in_its_status():
    events = source()
    send(events, *[("a", {"at": "never"}, 1)] * 6)
    with Processor(events, **counting(upload("window-aggregates"), MINUTES), time="field:at") as minutes:
        assert list(faults(minutes)) == ["processor_rejecting"]


@case
def a_replay_into_an_output_with_results_is_a_warning_until_the_output_is_new_or_empty():
    events, output = source(), source()
    with Processor(events, output=output, **counting(upload("window-aggregates"), MINUTES)) as minutes:
        assert warnings(replay(minutes)) == {}
        send(events, ("a", 1, 1000))
        redeploy(replay(minutes), commit_interval_ms=100)
        assert list(warnings(minutes)) == ["repeated_output"]
        with Processor(output, table={}) as reader:
            assert (list(warnings(reader)), faults(reader)) == (["repeated_input"], {})
            redeploy(reader, allow=["repeated"])
            assert warnings(reader) == {}
        assert warnings(replay(minutes, output=source())) == {}
        assert list(warnings(replay(minutes, output=output))) == ["repeated_output"]
        call("DELETE", f"/api/v1/topics/{output}/records", {"partitions": [{"partition": 0}]}, ok=200)
        assert warnings(replay(minutes)) == {}
        with Processor(output, table={}) as reader:
            assert warnings(reader) == {}


@case
def doubled_results_are_a_fault_downstream_also_after_their_source_is_deleted_and_the_node_restarts():
    with own_node() as node:
        events, first, second = source(), source(), source()
        send(events, ("a", {"shop": "x"}, 1000))
        total = counting(upload("window-aggregates"), TOTAL)
        with Processor(second, **total) as totals:
            with Processor(first, output=second, rekey={"field": ""}) as between:
                for expected in ([], ["repeated_input"]):
                    with Processor(events, output=first, rekey={"field": "shop"}) as copy:
                        copy.wait()
                        assert list(faults(between)) == expected
            node.stop()
            node.start()
            wait_ready()
            assert totals.results()[-1] == ("x", 2) and copy.name in faults(totals)["repeated_input"]["detail"]
        call("DELETE", f"/api/v1/topics/{second}", ok=204)
        call("POST", "/api/v1/topics", {"name": second}, ok=201)
        with Processor(second, **total) as totals:
            assert (faults(totals), warnings(totals)) == ({}, {})


@case
def a_processor_that_continues_from_its_kept_state_repeats_nothing():
    events = source()
    send(events, ("a", 1, 1000))
    with Processor(events, table={}) as table:
        call("DELETE", f"{table.wait().path}?keep_state=true", ok=204)
        redeploy(table, 201)
        assert warnings(table) == {}


@case
def a_time_field_that_windows_do_not_use_is_a_warning_until_a_replay():
    events, module = source(), upload("window-aggregates")
    write(events, [{"key": "a", "value": {"order": {"placed": "2024-05-01T10:00:00Z"}}}])
    with Processor(events, **counting(module, TOTAL)) as totals, Processor(events, **counting(module, MINUTES)) as minutes:
        assert warnings(totals) == {}
        assert "`--time field:order.placed`" in warnings(minutes)["unused_time_field"]["remedy"]
        redeploy(minutes, allow=["event_time"])
        assert warnings(minutes) == {}
        redeploy(minutes, allow=[], time="field:order.placed")
        assert "has changed since" in warnings(minutes)["unused_time_field"]["remedy"]
        assert warnings(replay(minutes, output=source())) == {}


@case
def a_join_with_a_table_warns_of_time_fields_if_both_sides_have_one():
    orders, placed = source(), {"at": "2024-05-01T10:00:00Z"}
    tables = {"": {}, "deploy with `--time field:at`": placed, "`--repartition --time field:at`": {"since": "2024-01-01"}}
    send(orders, ("a", placed, 2000))
    for remedy, value in tables.items():
        customers = source()
        send(customers, ("a", value, 1000))
        with Processor(orders, **join(customers)) as joined:
            assert [remedy in it["remedy"] for it in warnings(joined).values()] == [True] * bool(remedy)


@case
def a_join_with_a_table_that_has_changed_warns_of_the_time_field_of_its_stream():
    orders = source()
    send(orders, ("a", {"at": "2024-05-01T10:00:00Z"}, 3000))
    for second, expected in (("basic", []), ("gold", ["unused_time_field"]), (None, ["unused_time_field"])):
        customers = source()
        send(customers, ("a", "basic", 1000), ("a", second, 2000))
        with Processor(orders, **join(customers)) as joined:
            assert [code for code in warnings(joined) if code != "unmatched_records"] == expected


@case
def a_time_field_is_found_in_any_format_and_after_a_large_table():
    orders, customers = source(), source()
    send(customers, *[(str(number), {"since": "2024-01-01"}, 1000) for number in range(300)])
    send(orders, ("0", {}, 2000), ("1", {"placed": "Wed, 01 May 2024 10:07:00 +0000"}, 2000))
    with Processor(orders, **join(customers)) as joined:
        assert "cannot read" in warnings(joined)["unused_time_field"]["detail"]


@case
def one_null_value_that_a_join_skips_is_a_warning():
    orders, customers = source(), source()
    send(customers, ("a", 1, 1000))
    send(orders, ("a", 1, 2000), ("a", None, 2000))
    with Processor(orders, **join(customers)) as joined:
        assert "1 of all 2 records" in warnings(joined)["valueless_records"]["detail"]


@case
def windows_that_another_module_began_are_a_warning_until_they_close():
    events = source()
    send(events, ("a", 1, 5))
    with Processor(events, **counting(upload("window-aggregates"), MINUTES)) as minutes:
        assert warnings(minutes) == {}
        redeploy(minutes, module=upload_example("window-aggregates"))
        send(events, ("b", 1, 6))
        assert "Its module has changed" in warnings(minutes)["mixed_state"]["detail"]
        send(events, ("b", 1, 600_000))
        assert "mixed_state" not in warnings(minutes)


@case
def an_aggregate_of_updates_is_a_warning_also_behind_a_rekey():
    events, module = source(), upload("window-aggregates")
    for emit, expected in (("update", ["summed_updates"]), ("final", [])):
        with (
            Processor(events, **counting(module, MINUTES, emit)) as minutes,
            Processor(minutes.wait().output, rekey={"field": ""}) as copy,
            Processor(copy.wait().output, **counting(module, TOTAL)) as totals,
        ):
            assert (warnings(copy), list(warnings(totals))) == ({}, expected)


@case
def an_older_value_that_replaces_a_newer_one_has_a_sign_whose_remedy_works():
    changes, others = source(), source()
    gold, basic = ({"tier": tier, "at": at} for tier, at in (("gold", "2024-05-01T09:00:00Z"), ("basic", "2024-05-01T08:00:00Z")))
    send(changes, ("a", gold, 9000), ("a", basic, 8000))
    for kind in ({"table": {}}, join(others, type="table-table", kind="left")):
        with Processor(changes, **kind) as by_timestamp, Processor(changes, time="field:at", **kind) as by_field:
            assert not faults(by_timestamp) and "misordered_records" in warnings(by_timestamp)
            assert "`--history`" in faults(by_field)["misordered_records"]["remedy"]
    with Processor(others, time="field:at", **join(changes)) as joined:
        assert "misordered_records" in faults(joined)
    with Processor(changes, time="field:at", table={"history_ms": 86_400_000}) as table:
        assert not faults(table) and [it["value"] for it in everything(table.output)] == [gold, basic]
        assert "may be outdated" in warnings(table)["misordered_records"]["detail"]


@case
def tables_without_a_common_key_are_a_warning():
    users = source()
    send(users, *[(f"u{number}", 1, 5) for number in range(30)])
    for quote, keys, expected in (("", 25, []), ("", 1, []), ('"', 25, ["unmatched_records"]), ('"', 1, ["unmatched_records"])):
        towns = source()
        send(towns, *[(f"{quote}u{number}{quote}", 1, 5) for number in range(keys)])
        with Processor(users, **join(towns, type="table-table")) as joined:
            assert list(warnings(joined)) == expected


@case
def an_output_that_lacks_earlier_keys_or_replaces_the_event_times_is_a_warning():
    events, stamped = source(), topic(**{"message.timestamp.type": "LogAppendTime"})
    send(events, ("a", 1, 5))
    with Processor(events, table={}) as table, Processor(events, rekey={"field": ""}, output=stamped) as copy:
        assert warnings(table) == {} and "LogAppendTime" in warnings(copy)["mixed_output"]["detail"]
        redeploy(table, output=source())
        assert "lacks the keys" in warnings(table)["mixed_output"]["detail"]


@case
def a_deleted_output_and_a_total_that_starts_over_at_the_end_are_a_warning_until_a_full_replay():
    events = source()
    send(events, ("a", 1, 5))
    with Processor(events, **counting(upload("window-aggregates"), TOTAL)) as totals:
        assert warnings(totals) == {}
        call("DELETE", f"/api/v1/topics/{totals.output}", ok=204)
        call("POST", "/api/v1/topics", {"name": totals.output, "partitions": 1}, ok=201)
        # A change to another processor removes the histories of deleted topics.
        with Processor(events, table={}):
            assert "was deleted" in warnings(totals)["mixed_output"]["detail"]
        assert warnings(replay(totals, output=source())) == {}
        assert "started over" in warnings(replay(totals, **{"from": "latest"}))["mixed_output"]["detail"]
        assert warnings(replay(totals, output=source(), **{"from": "latest"})) == {}


@case
def a_deleted_extra_output_is_a_warning():
    events, others, config = source(), source(), {"text": "ERROR", "others": "route"}
    send(events, ("a", "INFO", 5))
    with Processor(events, module=upload_example("route-by-text"), config=config, extra_outputs=[others]) as router:
        assert warnings(router) == {}
        call("DELETE", f"/api/v1/topics/{others}", ok=204)
        call("POST", "/api/v1/topics", {"name": others}, ok=201)
        assert f"{others} was deleted" in warnings(router)["mixed_output"]["detail"]


@case
def a_sliding_sum_skips_tombstones():
    events, window = source(), {"type": "sliding", "size_ms": 10, "grace_ms": 0}
    send(events, ("a", 1, 5), ("a", None, 6))
    with Processor(events, **counting(upload("window-aggregates"), window, config={"aggregate": "sum"})) as sums:
        assert counts(sums) == {"used": 1, "filtered": 1}


@case
def a_total_that_is_replayed_without_its_first_records_is_a_warning():
    events = source()
    send(events, ("a", 1, 5), ("a", 1, 6))
    with Processor(events, **counting(upload("window-aggregates"), TOTAL)) as totals:
        assert warnings(totals) == {}
        call("DELETE", f"/api/v1/topics/{events}/records", {"partitions": [{"partition": 0, "before": 1}]}, ok=200)
        assert list(warnings(replay(totals, output=source()))) == ["deleted_unread"]
        call("DELETE", f"/api/v1/topics/{events}/records", {"partitions": [{"partition": 0, "before": 2}]}, ok=200)
        assert list(warnings(replay(totals, output=source()))) == ["deleted_unread"], "also if no record is left"


@case
def a_wrong_unit_and_ids_that_a_module_would_round_have_a_sign():
    events = source()
    send(events, *[("a", {"at": 1_700_000_000, "sim": 89490200001234567890 + number, "delay": 1}, 5) for number in range(5)])
    with Processor(events, time="field:at:us", **counting(upload("window-aggregates"), MINUTES)) as minutes:
        assert list(warnings(minutes)) == ["unclear_time_unit"]
    days = source()
    send(days, ("a", {"at": 20_815, "delay": 1}, 5))
    with Processor(days, **counting(upload_example("delay-statistics"), MINUTES, config={"time_field": "at"})) as minutes:
        assert list(warnings(minutes)) == ["unclear_time_unit"]
    for name, config in (("window-aggregates", {"aggregate": "count", "rekey_field": "sim"}), ("delay-statistics", {"key_field": "sim"})):
        with Processor(events, **counting(upload_example(name), TOTAL, config=config)) as totals:
            assert "too long for a key" in faults(totals)["processor_rejecting"]["detail"]


@case
def readers_are_warned_if_a_processor_upstream_has_a_fault_changes_its_keys_or_moves_away():
    events = source()
    send(events, *[("a", {"town": "y"}, 1)] * 12, ("a", {"shop": "x", "town": "y"}, 1))
    with (
        Processor(events, rekey={"field": "shop"}) as copy,
        Processor(copy.wait().output, rekey={"field": ""}) as between,
        Processor(between.wait().output, table={}) as last,
    ):
        assert f"{copy.name}, which gets records without a key" in warnings(last)["upstream_fault"]["detail"]
        redeploy(copy, rekey={"field": "town"}, allow=["without_key"])
        assert list(warnings(copy)) == ["mixed_output"] and "does not match" in warnings(last)["upstream_fault"]["detail"]
        assert warnings(replay(copy, output=source())) == {}
        assert list(warnings(between)) == ["abandoned_input"] and between.name in warnings(last)["upstream_fault"]["detail"]


@case
def a_quiet_key_whose_records_are_all_late_is_a_fault():
    events = source()
    send(events, *[("quiet", 1, 5) if number % 100 == 99 else ("busy", 1, 600_000) for number in range(1000)])
    with Processor(events, **counting(upload("window-aggregates"), MINUTES, "final")) as minutes:
        assert "in a row for one key" in faults(minutes)["late_records"]["detail"]


@case
def one_record_that_misses_one_of_its_windows_is_a_warning():
    events, hopping = source(), {"type": "hopping", "size_ms": 400, "advance_ms": 100, "grace_ms": 0}
    send(events, *[("a", 1, 1100)] * 99, ("b", 1, 1050))
    with Processor(events, **counting(upload("window-aggregates"), hopping)) as windows:
        assert (counts(windows), faults(windows)) == ({"used": 100}, {})
        [warning] = windows.status()["warnings"]
        assert warning["code"] == "late_records" and warning["detail"].startswith("1 of all 100 records"), warning


@case
def a_session_that_has_closed_too_early_is_a_warning():
    events, sessions = source(), {"type": "session", "gap_ms": 100, "grace_ms": 0}
    send(events, ("a", 1, 1000), ("b", 1, 1101), ("a", 1, 1099))
    with Processor(events, **counting(upload("window-aggregates"), sessions)) as visits:
        assert (counts(visits), faults(visits)) == ({"used": 3}, {})
        [warning] = visits.status()["warnings"]
        assert "split sessions" in warning["title"] and "up to 2ms behind" in warning["detail"], warning
        redeploy(visits, window=sessions | {"grace_ms": 50})
        assert list(warnings(visits)) == ["late_records"]


@case
def records_that_miss_some_windows_or_lack_the_counted_field_are_faults():
    events, hopping = source(), {"type": "hopping", "size_ms": 400, "advance_ms": 100, "grace_ms": 0}
    send(events, ("a", {"shop": 1}, 1000), *[("a", {"shop": 1}, 750)] * 12)
    with Processor(events, **counting(upload("window-aggregates"), hopping)) as windows:
        assert counts(windows) == {"used": 13} and "12 of the last 13" in faults(windows)["late_records"]["detail"]
    with Processor(events, table={"count_by": "shpo"}) as groups:
        assert counts(groups) == {"without_key": 13} and '"shpo"' in faults(groups)["keyless_records"]["detail"]


@case
def a_result_that_its_topic_refuses_is_a_fault_also_after_a_restart():
    with own_node() as node:
        events, output = source(), source(**{"max.message.bytes": "1000"})
        send(events, ("a", 1, 1), ("b", "x" * 2000, 1), ("c", 1, 1))
        with Processor(events, table={}, output=output) as table:
            server.wait_for(lambda: table.status()["faults"], "the refused result is counted")
            node.stop()
            node.start()
            wait_ready()
            assert faults(table)["rejected_results"]["detail"].startswith("1 of the results for the last 3 records")


@case
def the_grace_period_can_be_raised_without_losing_the_state():
    events = source()
    send(events, ("a", 1, 1000), ("a", 1, 61_000))
    with Processor(events, **counting(upload("window-aggregates"), MINUTES, "final")) as minutes:
        minutes.wait()
        redeploy(minutes, window=MINUTES | {"grace_ms": 120_000})
        for other in (MINUTES, MINUTES | {"grace_ms": 180_000, "size_ms": 1000}):
            assert redeploy(minutes, 409, window=other)["code"] == "orphans_state"
        send(events, ("a", 1, 2000), ("a", 1, 200_000), ("a", 1, 62_000), ("z", 1, 250_000))
        assert minutes.results() == [(0, 60_000, "a", 1), (60_000, 120_000, "a", 2)]
        assert counts(minutes) == {"used": 5, "late": 1}


@case
def processing_time_refuses_a_longer_grace_period_over_kept_state_too():
    events = source()
    send(events, ("a", 1, 1))
    with Processor(events, **counting(upload("window-aggregates"), MINUTES, time="processing")) as minutes:
        longer = MINUTES | {"grace_ms": 1000}
        assert redeploy(minutes.wait(), 409, window=longer)["code"] == "orphans_state"
        call("DELETE", f"{minutes.path}?keep_state=true", ok=204)
        assert redeploy(minutes, 409, window=longer)["code"] == "orphans_state"
        redeploy(minutes, 201)


@case
def windows_that_mix_two_configurations_are_a_fault_until_they_close():
    events = source()
    send(events, ("a", 5, 1000))
    with Processor(events, **counting(upload("window-aggregates"), MINUTES)) as minutes:
        redeploy(minutes.wait(), max_future_ms=5)
        send(events, ("a", 5, 2000))
        assert faults(minutes) == {}
        redeploy(minutes, config={"aggregate": "sum"})
        send(events, ("a", 5, 3000))
        assert list(faults(minutes)) == ["mixed_state"]
        send(events, ("a", 5, 70_000))
        assert faults(minutes) == {}


@case
def windows_that_began_before_the_first_record_that_was_read_are_marked():
    events = source()
    send(events, ("a", 1, 1000), ("a", 1, 2000), ("b", 1, 30_000), ("b", 1, 61_000))
    for window, expected in ((MINUTES, ["true", "true", None]), ({"type": "session", "gap_ms": 5, "grace_ms": 0}, ["true", None, None])):
        for start, marks in (("offset:1", expected), ("earliest", [None] * 4)):
            with Processor(events, **counting(upload("window-aggregates"), window), **{"from": start}) as counted:
                assert [headers(it).get("window.partial") for it in everything(counted.wait().output)] == marks
    for settings in ({"emit": "final"}, {"emit": "interval", "emit_interval_ms": 86_400_000}):
        with Processor(events, **counting(upload("window-aggregates"), MINUTES, **settings), **{"from": "offset:1"}) as counted:
            first_minute = [it for it in everything(counted.wait().output) if headers(it)["window.start"] == "0"]
            assert [headers(it).get("window.partial") for it in first_minute] == ["true", "true"], settings


@case
def a_record_from_a_fast_clock_is_applied_where_time_decides_nothing():
    events = source()
    send(events, ("a", {"shop": 1}, int(time.time() + 1800) * 1000))
    for fields in ({"table": {}}, {"rekey": {"field": "shop"}}, counting(upload("window-aggregates"), TOTAL)):
        with Processor(events, **fields) as processor:
            assert len(processor.results()) == 1


@case
def a_record_from_a_fast_clock_is_rejected_in_a_backlog_also_after_kill_9():
    with own_node() as node:
        events, fast_ms = source(), int(time.time() * 1000) + 8000
        send(events, ("a", 1, 1), ("a", 1, fast_ms), ("a", 1, 2))
        node.kill()
        time.sleep(max(0, fast_ms / 1000 - time.time()))
        node.start()
        wait_ready()
        with Processor(events, **counting(upload("window-aggregates"), MINUTES), max_future_ms=0) as minutes:
            assert counts(minutes) == {"used": 2, "rejected": 1}
            tested = call("POST", f"{minutes.path}/test", minutes.specification, ok=200).json
            assert [it["offset"] for it in tested["rejections"]] == [1]
        with Processor(events, rekey={"field": ""}) as copy:
            with Processor(copy.wait().output, **counting(upload("window-aggregates"), MINUTES), max_future_ms=0) as minutes:
                assert counts(minutes) == {"used": 2, "rejected": 1}


@case
def a_join_that_finds_no_partners_says_so():
    orders, customers = source(), source()
    send(customers, *[(f"c{number}", {}, 1) for number in range(50)])
    send(orders, *[(f'"c{number}"', {}, 2) for number in range(20)], ("c1", {}, 2), ("c1", None, 2))
    with Processor(orders, **join(customers)) as joined:
        assert counts(joined) == {"used": 51, "unmatched": 20, "filtered": 1}
        assert "20 of the last 21" in faults(joined)["unmatched_records"]["detail"]


@case
def a_table_that_is_out_of_order_is_a_fault_whose_remedy_works():
    orders, customers = source(), source()
    send(customers, ("z", "last", 9000), ("a", "old", 1000), ("a", "new", 5000))
    send(orders, ("a", 1, 2000), ("a", 2, 6000), ("a", 3, 9500), ("a", 4, 3000))
    with Processor(orders, **join(customers, kind="left")) as joined:
        assert faults(joined)["misordered_records"]["detail"].startswith("3 of the last 7")
    with Processor(orders, **join(customers, kind="left", history_ms=20_000)) as joined:
        assert ([value[1] for _, value in joined.results()], faults(joined)) == (["old", "new", "new", "old"], {})
        with Processor(joined.output, rekey={"field": "1"}) as by_customer:
            assert [key for key, _ in by_customer.results()] == ["old", "new", "new", "old"]
            summing = counting(upload_example("window-aggregates"), TOTAL) | {"config": {"aggregate": "sum", "value_field": "0"}}
            with Processor(by_customer.output, **summing) as totals:
                assert dict(totals.results()) == {"old": 5, "new": 5}


@case
def a_value_from_a_fast_clock_that_hides_later_ones_is_a_fault():
    orders, customers, now = source(), source(), int(time.time() * 1000)
    send(customers, ("a", 1, now + 600_000), ("a", None, now))
    for topic_name, settings in ((customers, {"table": {"history_ms": 1 << 30}}), (orders, join(customers, history_ms=1 << 30))):
        with Processor(topic_name, **settings, max_future_ms=1 << 30) as table:
            assert list(faults(table)) == ["misordered_records"]


@case
def times_in_seconds_or_as_digits_of_a_date_are_a_fault():
    events = source()
    send(events, ("a", {"at": 202612280700}, 1_798_441_200))
    for source_of_time, cause in (("record", "probably seconds"), ("field:at", "look like dates")):
        with Processor(events, **counting(upload("window-aggregates"), MINUTES), time=source_of_time) as minutes:
            assert cause in faults(minutes)["unclear_time_unit"]["detail"]


@case
def a_record_waits_until_it_can_find_no_partner():
    orders, payments = source(), source()
    send(orders, ("a", {}, 100), ("b", {}, 100))
    with Processor(orders, **join(payments, type="stream-stream", before_ms=10, after_ms=10, grace_ms=0)) as joined:

        def gauge_is(count):
            return f'millstream_processor_waiting_records{{processor="{joined.name}"}} {count}\n' in call("GET", "/metrics").text

        assert counts(joined) == {"waiting": 2} and gauge_is(2)
        send(payments, ("a", {}, 105), ("c", {}, 1000))
        assert counts(joined) == {"used": 2, "unmatched": 1, "waiting": 1} and gauge_is(1)


@case
def a_stopped_processor_is_a_fault_in_health():
    orders, customers = source(), source()
    with Processor(orders, **join(customers)) as joined:
        assert faults(joined) == {}
        call("POST", f"/api/v1/topics/{customers}/partitions", {"count": 2}, ok=204)
        server.wait_for(lambda: joined.status()["state"] == "failed", "the join has stopped")
        health = call("GET", "/api/v1/cluster/health").json["faults"]
        [detail] = [it["detail"] for it in health if it["code"] == "processor_fault" and joined.name in it["detail"]]
        assert "has stopped" in detail and "the same number of partitions" in detail, detail


@case
def sides_with_different_partitioners_are_a_fault_whose_remedy_works():
    orders, customers, keys = source(6), source(6), [f"customer-{number}" for number in range(120)]
    write(customers, [{"key": key, "value": {}, "partition": as_librdkafka(key, 6), "timestamp": 1} for key in keys])
    send(orders, *[(key, {}, 2) for key in keys])
    with Processor(orders, **join(customers)) as joined:
        assert f"Copy {customers} with another processor" in faults(joined)["split_keys"]["remedy"]
    with Processor(customers, rekey={"field": ""}) as copy, Processor(orders, **join(copy.wait().output)) as joined:
        assert (len(joined.results()), faults(joined), faults(copy)) == (120, {}, {})


@case
def one_record_from_a_producer_with_another_partitioner_is_a_fault():
    events, keys = source(3), [f"customer-{number}" for number in range(900)]
    write(events, [{"key": key, "value": 1, "partition": as_librdkafka(key, 3)} for key in keys])
    with Processor(events, **counting(upload("window-aggregates"), TOTAL)) as totals:
        assert faults(totals) == {}
        write(events, [{"key": keys[0], "value": 1, "partition": (as_librdkafka(keys[0], 3) + 1) % 3}])
        assert "partitions most keys as librdkafka does" in faults(totals)["split_keys"]["detail"]


@case
def a_key_in_two_partitions_is_a_fault_only_for_a_transform_with_state():
    events = source(2)
    write(events, [{"key": "a", "value": "word", "partition": it} for it in (0, 1)])
    with Processor(events, module=upload_example("deduplicate"), config={"within_ms": "60000"}) as unique:
        assert list(faults(unique)) == ["split_keys"]
    with Processor(events, module=upload_example("split-words")) as words:
        assert faults(words) == {}


@case
def totals_that_start_again_in_added_partitions_are_a_fault():
    events, rows = source(3), [(f"key-{number}", 1, 1) for number in range(60)]
    send(events, *rows)
    with Processor(events, **counting(upload("window-aggregates"), TOTAL)) as totals:
        assert faults(totals) == {}
        call("POST", f"/api/v1/topics/{events}/partitions", {"count": 5}, ok=204)
        send(events, *rows)
        assert list(faults(totals)) == ["split_keys"]


@case
def a_state_query_finds_a_key_in_any_partition():
    customers, keys = source(6), [f"customer-{number}" for number in range(20)]
    write(customers, [{"key": key, "value": {}, "partition": as_librdkafka(key, 6)} for key in keys])
    with Processor(customers, table={}) as table:
        pages = [table.wait().state(f"?key={key}") for key in [*keys, "nobody"]]
        assert [(it["partition"], len(it["entries"])) for it in pages[:-1]] == [(as_librdkafka(key, 6), 1) for key in keys]
        assert (pages[-1]["entries"], faults(table)) == ([], {})


@case
def counts_survive_a_crash_and_the_status_says_what_may_be_repeated():
    with own_node() as node:
        events = source()
        with Processor(events, table={}) as table:

            def is_paused():
                return table.status()["tasks"][0]["state"] == "paused"

            def restart(stop):
                stop()
                node.start()
                wait_ready()
                return table.wait().status()["tasks"][0].get("repeated_from")

            send(events, ("a", 1, 1), (None, 1, 1))
            call("POST", f"{table.wait().path}/pause", {}, ok=200)
            server.wait_for(is_paused, "the task is paused")
            send(events, *[("a", 1, 1)] * 9)
            call("DELETE", records(events), {"partitions": [{"partition": 0, "before": 9}]}, ok=200)
            call("POST", f"{table.path}/resume", {}, ok=200)
            assert counts(table) == {"used": 3, "without_key": 1, "deleted_unread": 7}
            assert restart(node.stop) is None
            send(events, ("b", 1, 1))
            table.wait()
            assert restart(node.kill) == [12]
            assert counts(table) == {"used": 4, "without_key": 1, "deleted_unread": 7}
            assert list(faults(table)) == ["deleted_unread"]


@case
def a_loop_of_processors_must_be_allowed():
    with Processor(source(), rekey={"field": "next"}) as there:
        back = {"rekey": {"field": "previous"}, "output": there.inputs[0]}
        refused = call("PUT", f"{there.path}-back", specification(there.output, **back), ok=422).json
        assert refused["field"] == "output" and f"processor {there.name} -> {there.output}" in refused["detail"]
        with Processor(there.output, **back, allow=["loop"]):
            pass


@case
def kept_state_is_refused_for_another_kind_or_input():
    events = source(2)
    send(events, *[(f"key-{number}", 1, 1) for number in range(300)])
    with Processor(events, table={}) as table:
        call("DELETE", f"{table.wait().path}?keep_state=true", ok=204)
        for change in ({"table": None, "rekey": {"field": ""}}, {"table": {"history_ms": 5}}, {"input": source(2)}):
            assert redeploy(table, 409, **change)["code"] == "orphans_state", change
        redeploy(table, 201)
        assert (len(table.results()), counts(table)) == (300, {"used": 300})


@case
def results_can_be_as_large_as_their_topics_allow():
    events, large = topic(**{"max.message.bytes": str(4 << 20)}), "x" * (3 << 20)
    write(events, [{"key": "a", "value": large}])
    with Processor(events, table={}) as table:
        assert (counts(table), everything(table.output)[0]["value"] == large) == ({"used": 1}, True)


@case
def a_replay_or_a_deployment_that_would_falsify_results_is_refused():
    events = source()
    send(events, ("a", {"shop": 1}, 1), ("a", "not an object", 1))
    with Processor(events, rekey={"field": "shop"}) as first, Processor(first.wait().output, table={}) as second:

        def replay(**body):
            return call("POST", f"{first.path}/replay", body)

        assert second.name in replay(**{"from": "earliest"}).problem(409, "output_in_use")["detail"]
        call("DELETE", f"/api/v1/topics/{first.name}-changelog", ok=204)
        assert redeploy(first, 409)["code"] == "changelog_missing"
        assert replay(**{"from": "latest"}).status == 200
        assert call("GET", f"{first.path}/rejections", ok=200).json["pending"] == 1
        assert replay(**{"from": "earliest", "output": first.output}).status == 200
        assert len(first.results()) == 2 and redeploy(first)["name"] == first.name


@case
def a_processor_does_not_start_over_on_a_changelog_that_was_created_again():
    events = source()
    send(events, ("a", {"shop": 1}, 1))
    with Processor(events, rekey={"field": "shop"}) as copy:
        changelog = f"{copy.wait().name}-changelog"
        call("DELETE", f"/api/v1/topics/{changelog}", ok=204)
        call("POST", "/api/v1/topics", {"name": changelog, "partitions": 1, "configs": {"cleanup.policy": "compact"}}, ok=201)
        server.wait_for(lambda: "created again" in str(call("GET", f"{copy.path}/status", ok=200).json), "the loss shows")
        assert redeploy(copy, 409)["code"] == "changelog_missing"
        assert len(everything(copy.output)) == 1
        call("POST", f"{copy.path}/replay", {"from": "earliest"}, ok=200)
        assert len(copy.results()) == 2


@case
def a_redrive_holds_a_record_from_the_right_side_of_a_join():
    orders, customers = source(), source()
    send(customers, ("a", {"at": "soon"}, 1))
    with Processor(orders, **join(customers), time="field:at:ms") as joined:

        def redrive(**body):
            return {name: it for name, it in call("POST", f"{joined.path}/redrive", body, ok=200).json.items() if it}

        joined.wait()
        assert redrive() == redrive() == {"held": 1, "held_because": "right_side"}
        assert (redrive(skip_right_side=True), redrive()) == ({"skipped": 1}, {})
