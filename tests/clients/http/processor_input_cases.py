"""Input as programs write it: nested fields, other time units, tombstones, and topics that change under a processor."""

from tests.clients.http.api import call, case, records, topic, write
from tests.clients.http.plugin_files import upload, upload_example
from tests.clients.http.processors import Processor, counting, everything, headers, partitions, send, source
from tests.harness import server

MINUTES = {"type": "tumbling", "size_ms": 60_000, "grace_ms": 0}
#: A whole minute, in seconds.
START = 1_700_000_040
V2_JSON = "application/vnd.kafka.json.v2+json"


def log(processor):
    return " ".join(it["message"] for it in call("GET", f"{processor.path}/logs", ok=200).json["entries"])


@case
def nested_fields_give_keys_times_and_values():
    events = source()
    times = (START, START + 1.5, str(START + 60), (START + 61) * 10**6, (START + 62) * 10**9)
    write(events, [{"value": {"source": {"at": at}, "order": {"shop": "north", "amount": 2}}} for at in times])
    sums = counting(upload_example("window-aggregates"), MINUTES) | {"config": {"aggregate": "sum", "value_field": "order.amount"}}
    with Processor(events, rekey={"field": "order.shop"}) as rekey, Processor(rekey.wait().output, **sums, time="field:source.at") as total:
        assert {start // 1000: value for start, _, _, value in total.results()} == {START: 4, START + 60: 6}
        assert "1970" not in log(total)


@case
def times_in_1970_are_reported_unless_their_unit_is_named():
    events, counts = source(), counting(upload("window-aggregates"), MINUTES)
    write(events, [{"key": "a", "value": {"at": 120}}])
    for time, start, warns in (("field:at", 0, True), ("field:at:ms", 0, False), ("field:at:s", 120_000, False)):
        with Processor(events, **counts, time=time) as processor:
            assert (processor.results()[0][0], "`--time field:at:s`" in log(processor)) == (start, warns), time


@case
def a_tombstone_counts_in_its_session_and_extends_it():
    events = source()
    send(events, ("a", 1, 10), ("a", None, 14), ("a", 1, 18), ("b", 1, 99))
    sessions = counting(upload("window-aggregates"), {"type": "session", "gap_ms": 5, "grace_ms": 0}, "final")
    with Processor(events, **sessions) as counts:
        assert counts.results() == [(10, 18, "a", 3)]


@case
def calendar_windows_log_the_version_of_their_rules():
    days = {"type": "calendar", "unit": "day", "time_zone": "UTC", "grace_ms": 0}
    with Processor(source(), **counting(upload("window-aggregates"), days)) as counts:
        assert "using the time zone rules of 20" in log(counts.wait())


@case
def a_rekey_copies_a_tombstone_or_says_why_it_cannot():
    customers, row = source(), {"id": "c1", "town": "Ulm"}
    send(customers, ("c1", row, 1), ("c1", None, 2))
    for rekey in ({"field": ""}, {"field": "id"}):
        with Processor(customers, rekey=rekey) as copy:
            assert (copy.results(), copy.described["rekey"]) == ([("c1", row), ("c1", None)], rekey)
    with Processor(customers, rekey={"field": "town"}) as copy:
        assert copy.results() == [("Ulm", row)]
        (letter,) = everything(copy.dead_letters)
        assert 'a tombstone has no field "town"' in headers(letter)["dead-letter.reason"]


@case
def a_task_waits_for_its_dead_letter_topic_and_repeats_nothing():
    events = source()
    with Processor(events, rekey={"field": "shop"}) as rekey:
        call("DELETE", f"/api/v1/topics/{rekey.wait().dead_letters}", ok=204)
        write(events, [{"value": {"shop": "a"}}] * 100 + [{"value": "bad"}])
        server.wait_for(lambda: "does not exist" in rekey.status()["tasks"][0].get("reason", ""), "the task says why it waits")
        call("POST", "/api/v1/topics", {"name": rekey.dead_letters, "partitions": 1}, ok=201)
        assert (len(rekey.results()), len(everything(rekey.dead_letters))) == (100, 1)


@case
def the_own_topics_of_the_node_and_changelogs_cannot_be_changed():
    with Processor(topic(), table={}) as table:
        for name in ("__millstream_deployments", f"{table.name}-changelog"):
            before = partitions(name)
            call("POST", records(name), {"records": [{"key": "a", "value": None}]}).problem(409, "internal_topic")
            call("DELETE", records(name), {"partitions": [{"partition": 0}]}).problem(409, "internal_topic")
            call("POST", f"/api/v1/topics/{name}/partitions", {"count": 2}).problem(409, "internal_topic")
            proxy = call("GET", "/v3/clusters", ok=200).json["data"][0]["cluster_id"]
            assert call("PATCH", f"/v3/clusters/{proxy}/topics/{name}", {"partitions_count": 2}).json["error_code"] == 40002
            assert call("POST", f"/topics/{name}", {"records": [{"value": 1}]}, {"content-type": V2_JSON}).json["error_code"] == 40002
            assert [it["start"] for it in partitions(name)] == [it["start"] for it in before]
        policy = {"configs": {"cleanup.policy": "delete"}}
        call("PATCH", "/api/v1/topics/__millstream_deployments/configs", policy).problem(409, "internal_topic")
