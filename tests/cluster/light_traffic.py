"""Under light traffic a pipeline writes little and its updates do not wait."""

import time

from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import Pipelines, Writer, total
from tests.cluster.steps.scenario import equal, scenario
from tests.harness.cluster import Cluster, until, until_equal

PARTITIONS = 6
TOPICS = f"topics: {{ clicks: {{ partitions: {PARTITIONS} }} }}\n"
COUNT = """
pipelines:
  count:
    from: clicks
    max_future: 1h
    steps:
      - key: value.page
      - aggregate: { name: pages, window: WINDOW, fields: { n: count() } }
    to: counts
"""
RUNNING_TOTAL, WINDOWS = "{ type: global }", "{ type: tumbling, size: 1m }"
REPARTITION, CHANGELOG = "count.pages.repartition", "count.pages-changelog"
SEGMENT_LIMITS = {"segment.bytes": str(64 << 20), "segment.ms": "3600000", "max.compaction.lag.ms": "604800000"}


def counting(cluster: Cluster, window: str) -> Pipelines:
    pipelines = on_nodes(cluster, 1)
    pipelines.apply(TOPICS + COUNT.replace("WINDOW", window))
    pipelines.settle("count")
    return pipelines


def click(pipelines: Pipelines, partition: int, page: str, time_ms: int) -> None:
    record = {"value": {"page": page}, "partition": partition, "timestamp": time_ms}
    pipelines.api("POST", "topics/clicks/records", {"records": [record]})


def await_received(pipelines: Pipelines, count: int) -> dict:
    """The status counts only what is committed."""
    return pipelines.wait("count", f"has aggregated {count} clicks", lambda status: status["steps"][1]["received"] == count)


def written_beside_the_key(pipelines: Pipelines, topic: str, clicks: int) -> tuple[int, float]:
    """Sends clicks of one page one by one. Returns the most records that any other partition of `topic` got, and the seconds."""
    begun, before = time.monotonic(), pipelines.ends(topic)
    for number in range(clicks):
        click(pipelines, 0, "home", int(time.time() * 1000))
        await_received(pipelines, number + 1)
    pipelines.settle("count")

    grown = sorted(end - earlier for end, earlier in zip(pipelines.ends(topic), before))
    return grown[-2], time.monotonic() - begun


@scenario
def task_that_gets_no_records_commits_seldom(cluster: Cluster, _admin: Admin) -> None:
    commits, seconds = written_beside_the_key(counting(cluster, WINDOWS), CHANGELOG, clicks=12)

    # It commits progress every ten seconds, so a slow machine raises the bound.
    assert commits <= 2 + seconds // 10, f"{commits} commits in {seconds:.1f} seconds"


@scenario
def running_total_sends_few_progress_records(cluster: Cluster, _admin: Admin) -> None:
    pipelines = counting(cluster, RUNNING_TOTAL)
    until(lambda: min(pipelines.ends(REPARTITION)), "all writers are silent", lambda end: end >= PARTITIONS)
    offsets, seconds = written_beside_the_key(pipelines, REPARTITION, clicks=30)

    # The writer may fall silent every two seconds. Each progress record is followed by the marker of its transaction.
    assert offsets <= 2 * (PARTITIONS + 2 + seconds // 2), f"{offsets} offsets in {seconds:.1f} seconds"


@scenario
def update_does_not_wait_for_another_partition_but_its_window_does(cluster: Cluster, _admin: Admin) -> None:
    pipelines = counting(cluster, WINDOWS)
    # An event time is live for a minute, and may be ahead of the clock. The second click is in the next window.
    first_ms = int(time.time() * 1000) + 120_000
    second_ms = first_ms + 60_000
    click(pipelines, 0, "home", first_ms)
    await_received(pipelines, 1)

    # A partition with an open transaction never falls silent.
    slow = Writer(cluster.bootstrap, "slow")
    slow.begin([Record("clicks", 0, None, {"page": "home"}, first_ms, is_stamped=True)])
    click(pipelines, 1, "home", second_ms)
    await_received(pipelines, 2)

    slow.commit()
    equal(0, total(await_received(pipelines, 3), "late"), "the late records")
    last = {start: value["n"] for _, value, start in pipelines.read("counts")["counts"]}
    equal([2, 1], list(last.values()), "the counts of the windows")


@scenario
def changelog_has_small_segments_whenever_it_was_created(cluster: Cluster, _admin: Admin) -> None:
    pipelines = counting(cluster, RUNNING_TOTAL)

    def limits() -> dict[str, str]:
        configs = pipelines.api("GET", f"topics/{CHANGELOG}/configs")["configs"]
        return {config["name"]: config["value"] for config in configs if config["name"] in SEGMENT_LIMITS}

    equal(SEGMENT_LIMITS, limits(), "the limits of a new changelog")

    # Release 0.3.0 set none of them.
    chosen = {"segment.ms": "86400000"}
    pipelines.api("PATCH", f"topics/{CHANGELOG}/configs", {"configs": dict.fromkeys(SEGMENT_LIMITS) | chosen})
    node = cluster.brokers[0]
    node.stop()
    node.start()
    until_equal(SEGMENT_LIMITS | chosen, limits, "the limits of an old changelog")
