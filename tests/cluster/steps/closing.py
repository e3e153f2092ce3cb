"""Closes the windows of a pipeline while the node or worker that has the request is killed."""

import contextlib

from tests.cluster.steps.pipeline_cases import Expected, Record
from tests.cluster.steps.pipelines import total
from tests.cluster.steps.scenario import equal
from tests.harness.cluster import until

HOUR_MS = 3_600_000
START_MS = 16_000 * 24 * HOUR_MS
PAGES = "abcdef"
DAYS = """
topics:
  views: { partitions: 3 }
pipelines:
  days:
    from: views
    time: value.at
    steps:
      - key: value.page
      - aggregate: { window: { type: tumbling, size: 1d }, emit: final, fields: { n: count() } }
    to: views-per-day
"""


def views(hours):
    """The third partition stays empty."""
    return [Record("views", hour % 2, None, {"page": page, "at": START_MS + hour * HOUR_MS}) for hour in hours for page in PAGES]


def days(*counts):
    return Expected([(page, {"n": count}) for page in PAGES for count in counts])


def close_across_a_kill(pipelines, nodes, after_kill=lambda: None):
    """Kills the last of the nodes."""
    victim = nodes[-1]
    pipelines.apply(DAYS)
    pipelines.settle("days")
    # The open transaction keeps the request unfinished.
    pipelines.writer.begin(views(range(30)))
    with contextlib.closing(victim.http_connection()) as connection:
        connection.request("POST", "/api/v1/pipelines/days/close-windows", headers={"content-type": "application/json"})
        for node in nodes:
            until(lambda: "closing_windows" in node.request("GET", "pipelines/days/status")[1], f"{node} knows the request")
        victim.kill()
    after_kill()

    # Nobody repeats the request. It must leave the window of the later records open.
    pipelines.writer.commit()
    pipelines.writer.write(views([48]))
    pipelines.expect(["days"], {"views-per-day": days(24, 6)})

    pipelines.writer.write(views([47, 49]))
    pipelines.command("pipeline", "close-windows", "days")
    equal([], days(24, 6, 2).differences(pipelines.read("views-per-day")["views-per-day"]), "the differences")
    equal(len(PAGES), total(pipelines.settle("days"), "late"), "the late records")
