"""Scripts keep their state across crashes, need the right to upload, and run on a worker."""

import collections
import json
import random

from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.pipeline_cases import Expected, Record
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.cluster.workers import apache_kafka, start_workers
from tests.harness.manual import Page, Shell

VISITS = """
topics:
  visits: { partitions: 3 }
pipelines:
  firsts:
    from: visits
    steps:
      - script:
          state: true
          code: |
            export default ({ value }, state) => {
              state.pages ??= new Set();
              if (!state.pages.has(value.page)) return state.pages.add(value.page).size;
            };
    to: first-visits
  hours:
    from: visits
    time: value.at
    steps:
      - aggregate: { window: { type: tumbling, size: 1h }, module: counts.js }
    to: hourly-pages
"""
COUNTS = """
import { aggregator } from "millstream";
const add = (counts, [page, count]) => counts.set(page, (counts.get(page) ?? 0n) + count);
export default aggregator({
  name: "counts",
  read: (row) => [row.json().page, 1n],
  begin: () => new Map(),
  fold: add,
  merge: (left, right) => [...right].reduce(add, left),
  fire: ({ key }, counts, output) => output.emit(key, String([...counts.values()].reduce((sum, count) => sum + count * count, 0n))),
});
"""
BY_SECRET = """
import { config, validator } from "millstream";
export default validator({ name: "telling", parameters: { pin: { doc: "", secret: true } }, validate: () => console.log(config.pin) });
"""
START_MS = 1_700_002_800_000


def crash_each_node(cluster, size):
    pipelines = on_nodes(cluster, size)
    (cluster.directory / "counts.js").write_text(COUNTS)
    pipelines.apply(VISITS)

    dice = random.Random(1)
    visits = [(minute, dice.randrange(6), dice.randrange(20)) for minute in range(150 * (size + 1))]
    records = [Record("visits", user % 3, str(user), {"page": page, "at": START_MS + minute * 60_000}) for minute, user, page in visits]
    for part, victim in enumerate([*cluster.brokers, None]):
        pipelines.writer.write(records[150 * part :][:75])
        for name in ("firsts", "hours"):
            pipelines.settle(name)
        pipelines.writer.write(records[150 * part + 75 :][:75])
        if victim:
            victim.kill()
            cluster.start()
            victim.wait_caught_up()

    pages = collections.defaultdict(set)
    hours = collections.defaultdict(collections.Counter)
    for minute, user, page in visits:
        pages[str(user)].add(page)
        hours[str(user), minute // 60][page] += 1

    firsts = [(user, count + 1) for user, seen in pages.items() for count in range(len(seen))]
    squares = [(user, sum(count * count for count in counts.values())) for (user, _), counts in hours.items()]
    pipelines.expect(["firsts", "hours"], {"first-visits": Expected(firsts), "hourly-pages": Expected(squares, is_latest=True)})


def follow_the_manual(cluster, node):
    with Shell(cluster.directory, node) as shell, Page("docs/processing/scripts.md", shell) as page:
        page.run_all()


@scenario
def sets_and_maps_of_scripts_are_exact_across_a_crash(cluster, _admin):
    crash_each_node(cluster, 1)
    follow_the_manual(cluster, cluster.brokers[0])


@extended_scenario
def scripts_fail_over_between_three_nodes(cluster, _admin):
    crash_each_node(cluster, 3)


@extended_scenario
def scripts_run_on_a_worker(cluster, _admin):
    with apache_kafka(cluster, {"group.initial.rebalance.delay.ms": 0}) as kafka:
        follow_the_manual(cluster, *start_workers(cluster, kafka, 1))


@scenario
def a_new_script_needs_the_right_to_upload_even_for_a_preview(cluster, _admin):
    secured = Secured(cluster, 1)
    on_topics = "--operation All --topic shop*"
    operator = secured.nodes[0].https(secured.add_user("operator", on_topics))
    author = secured.nodes[0].https(secured.add_user("author", on_topics, "--operation Write --topic __millstream_plugins"))
    reader = secured.nodes[0].https(secured.add_user("reader", "--operation Read --topic shop-in"))
    secured.settle()
    author.api("POST", "topics", {"name": "shop-in", "partitions": 1})

    pipeline = {"from": "shop-in", "to": "shop-out", "steps": [{"script": "export default () => 1"}]}
    text = {"text": str({"pipelines": {"shop": pipeline}})}
    for method, path, body in [
        ("POST", "pipeline-preview", text),
        ("POST", "pipeline-plan", text),
        ("PUT", "pipelines/shop?dry_run=true", pipeline),
        ("PUT", "pipelines/shop", pipeline),
    ]:
        status, answer = operator.request(method, path, body)
        equal(403, status, f"the status of {path}")
        contains(answer, "right to upload")

    author.api("PUT", "pipelines/shop", pipeline)
    equal("update", operator.api("PUT", "pipelines/shop", pipeline | {"to": "shop-other"})["action"], "the action with the same script")
    check_rights_to_test_plugins(author, operator, reader)


def check_rights_to_test_plugins(author, operator, reader):
    (step,) = author.api("GET", "modules")["modules"]
    equal(404, author.status("GET", f"modules/{step['sha256']}/source"), "the status of a step's source")

    _, uploaded = author.request("POST", "modules", BY_SECRET.encode(), headers={"content-type": "text/javascript"})
    digest = json.loads(uploaded)["sha256"]
    equal([200, 403], [user.status("GET", f"modules/{digest}/source") for user in (author, operator)], "the statuses of the source")

    path = "topics/shop-in/plugins/test"
    equal([200, 403], [user.status("POST", path, {"validator": {"code": BY_SECRET}}) for user in (author, operator)], "the statuses of code")

    author.api("PUT", "topics/shop-in/plugins", {"validator": digest, "config": {"pin": "hush"}})
    request = {"validator": {"module": digest}, "records": [{"value": "1"}]}
    equal(403, reader.status("POST", "topics/shop-out/plugins/test", request), "the status without Read")
    equal("undefined", reader.api("POST", path, request)["logs"][-1]["message"], "the stored secret")
    equal("own", reader.api("POST", path, request | {"config": {"pin": "own"}})["logs"][-1]["message"], "the reader's own secret")
