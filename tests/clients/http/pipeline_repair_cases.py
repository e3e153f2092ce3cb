"""A redrive or a resume of a pipeline gives no wrong result, and claims no success that it has not had."""

from tests.clients.http.api import KEEPS, call, case, read, topic, values, write
from tests.clients.http.close_windows_cases import START_MS, aggregate, pipeline, status
from tests.clients.http.latest_cases import latest
from tests.clients.http.pipeline_api_cases import millstream, settled
from tests.clients.http.processors import Processor
from tests.clients.http.value_export_cases import export, lines
from tests.harness.cluster import until, until_equal

REJECTS = {"map": {"n": "value.missing"}}


def topic_with(*contents):
    name = topic(**KEEPS)
    write(name, [{"key": "a", "value": value, "timestamp": START_MS} for value in contents])
    return name


def wait_for_rejection(name):
    until(lambda: sum(step["rejected"] for step in settled(name)["steps"]) == 1, "the record is rejected")


@case
def a_redrive_is_refused_where_its_copies_could_be_late():
    join = {"topic": topic(**KEEPS), "type": "stream-stream", "before": "1m", "after": "1m", "as": "other"}
    for step in (aggregate("days", "1d"), {"join": join}, {"sort": {"grace": "1m"}}, {"dedupe": {"by": "key", "within": "1m"}}):
        source = topic_with({})
        with pipeline(source, [REJECTS, step]) as name:
            wait_for_rejection(name)
            refusal = millstream("pipeline", "redrive", name, code=1)[1]
            assert f"late for step 2 ({next(iter(step))})" in refusal and f"pipeline replay {name}" in refusal, refusal
            assert len(read(source, "?from=earliest")["records"]) == 1

    running_total = {"aggregate": {"window": {"type": "global"}, "fields": {"n": "count()"}}}
    for step, flags in [(aggregate("days", "1d"), ["--allow-late"]), (running_total, [])]:
        with pipeline(topic_with({}), [REJECTS, step]) as name:
            wait_for_rejection(name)
            assert "1 dead letter sent again" in millstream("pipeline", "redrive", name, *flags)[1]


@case
def a_redrive_of_a_table_is_refused_although_its_topic_is_not_compacted():
    source = topic_with({}, {"missing": 1})
    with pipeline(source, [{"table": {}}, REJECTS]) as name:
        wait_for_rejection(name)
        assert "would replace newer rows" in millstream("pipeline", "redrive", name, code=1)[1]
        assert len(read(source, "?from=earliest")["records"]) == 2


@case
def a_redrive_of_a_single_table_is_refused_unless_event_time_decides_its_latest_value():
    source = topic_with({"at": "soon"}, {"at": START_MS})
    for fields in ({"table": {}}, {"join": {"type": "table-table", "with": topic(**KEEPS), "kind": "left"}}):
        with Processor(source, time="field:at:ms", **fields) as table:
            assert table.wait().total("rejected") == 1
            call("POST", f"{table.path}/redrive", {}).problem(409, "compacted_input")

    with Processor(source, time="field:at:ms", table={"history_ms": 60_000}) as table:
        done = call("POST", f"{table.wait().path}/redrive", {}, ok=200).json
        assert done["sent"] == 1 and "can be late" in done["warning"], done


@case
def a_join_of_two_tables_can_skip_the_dead_letters_of_its_right_side():
    join = {"type": "table-table", "with": topic_with({"at": "soon"}), "kind": "left"}
    with Processor(topic_with({"at": START_MS}), time="field:at:ms", join=join) as joined:
        until_equal(1, lambda: joined.wait().total("rejected"), "the rejected records")
        assert call("POST", f"{joined.path}/redrive", {}, ok=200).json["held_because"] == "right_side"

        done = call("POST", f"{joined.path}/redrive", {"skip_right_side": True}, ok=200).json
        assert (done["sent"], done["skipped"], done["held"]) == (0, 1, 0), done


@case
def a_redriven_copy_is_not_the_latest_value_of_its_key():
    new = {"missing": "new"}
    prices = topic_with({}, new)
    with pipeline(prices, [REJECTS]) as name:
        wait_for_rejection(name)
        millstream("pipeline", "redrive", name)
    assert values(read(prices, "?from=earliest")) == [{}, new, {}]

    assert latest(prices, "a") == new
    assert [row["value"] for row in lines(export(prices, "?latest=true"))] == [new]
    with pipeline(topic_with({}), [{"lookup": {"topic": prices, "key": "key", "as": "price"}}]) as name:
        until_equal([{"price": new}], lambda: values(read(name, "?from=earliest")), "the result of the lookup")


@case
def a_resume_fails_if_the_pipeline_stops_again():
    source = topic_with({"missing": 1})
    with pipeline(source, [REJECTS]) as name:
        until(lambda: values(read(name, "?from=earliest")), "the pipeline has read its input")
        call("DELETE", f"/api/v1/topics/{source}", ok=204)
        call("POST", "/api/v1/topics", {"name": source, "partitions": 1}, ok=201)
        until_equal("failed", lambda: status(name)["state"], "the state")

        refusal = millstream("pipeline", "resume", name, code=1)[1]
        assert "has stopped again" in refusal and f"pipeline replay {name}" in refusal, refusal


@case
def a_resume_fails_if_a_paused_pipeline_stops_at_its_next_record():
    source = topic_with({"missing": 1})
    with pipeline(source, [REJECTS]) as name:
        settled(name)
        millstream("pipeline", "pause", name)
        call("PATCH", f"/api/v1/topics/{name}.source-changelog/configs", {"configs": {"max.message.bytes": "70"}}, ok=204)
        write(source, [{"key": "a", "value": {"missing": 2}}])

        refusal = millstream("pipeline", "resume", name, code=1)[1]
        assert "does not accept a commit" in refusal, refusal
