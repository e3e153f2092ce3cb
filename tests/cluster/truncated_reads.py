"""Readers that had passed the records which an unclean election has lost. New records take the same offsets."""

import json
import subprocess
import urllib.parse

from tests.cluster.idempotency_keys import KEYS_TOPIC, written_offset
from tests.cluster.processors import Lists
from tests.cluster.steps.group import OFFSETS_TOPIC, Group
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.topic import NO_LEADER, Topic
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until, until_equal

NEW = ["new-1", "new-2", "new-3", "new-4"]


def lose_leader(admin, topic, leader, stale):
    leader.kill()
    stale.start()
    topic.expect(leader=NO_LEADER)
    admin.elect(topic, "unclean")
    topic.expect(leader=stale.id)


def move(admin, topic, replicas):
    topic.wait_in_sync()
    admin.reassign(topic, replicas)
    topic.expect(replicas=replicas, isr=set(replicas))


def consume(node, *words):
    command = [harness.binary(), "--bootstrap", node.bootstrap, "--timeout", "600", "topic", "consume", "orders", *words]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def output(process):
    try:
        return process.communicate(timeout=WAIT_SECONDS)[0]
    finally:
        process.kill()


def poll(node, group, count):
    """Returns the next values of a consumer, and commits them."""
    path, values = f"groups/{group}/consumers/worker", []

    def next_page():
        page = json.loads(node.request("POST", f"{path}/poll", {"topics": ["orders"], "value_format": "text"})[1])
        values.extend(record["value"] for record in page.get("records", []))
        return values

    until(next_page, f"group {group} has {count} records", lambda it: len(it) >= count)
    node.api("POST", f"{path}/commit", {})
    return values


@scenario
def cursors_and_the_command_line_name_the_offset_of_the_new_records(cluster, admin):
    first, second, reader, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [2, 1])
    topic.write("kept")
    topic.wait_in_sync()

    def read(path):
        status, text = reader.request("GET", f"topics/orders/{path}")
        return status, json.loads(text)

    def cursor(position, route="records?value_format=text"):
        return f"{route}&cursor={urllib.parse.quote(read(f'{route}&{position}')[1]['next'])}"

    early = until(lambda: cursor("from=earliest"), "cursors have epochs", lambda it: "%40" in it)
    second.stop()
    topic.write("lost-1", "lost-2")
    cursors = [cursor(it) for it in (early.partition("&")[2], "from=earliest", "from=latest", "from=offset:3")]
    cursors.append(cursor("limit=2", "search?order=oldest"))
    with consume(reader) as follower:
        equal(["kept\n", "lost-1\n", "lost-2\n"], [follower.stdout.readline() for _ in range(3)], "the first lines")
        lose_leader(admin, topic, first, second)
        contains(output(follower), "the partition has lost its records from offset 1 on")
        equal(1, follower.returncode, "the exit code")
    for values in (NEW[:1], NEW[1:]):
        topic.write(*values)
        for position in cursors:
            status, problem = read(position)
            equal((416, 1), (status, problem.get("truncated_to")), f"the answer to {position}")
            page = read(f"{position.partition('&')[0]}&cursor={urllib.parse.quote(problem['next'])}")[1]
            equal(NEW[: NEW.index(values[-1]) + 1], [it["value"] for it in page["records"]], "the records from there")
    equal(NEW, [it["value"] for it in read(early)[1]["records"]], "the records of a cursor that had not passed the loss")


@scenario
def group_members_continue_at_the_first_new_record(cluster, admin):
    first, second, reader, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [1, 2])
    topic.write("kept")
    Group(cluster, "first").commit(topic, 0)
    Topic(cluster, OFFSETS_TOPIC).expect(isr={1, 2, 3})
    second.stop()
    topic.write("lost-1", "lost-2")
    for group in ("running", "restarted"):
        equal(["kept", "lost-1", "lost-2"], poll(reader, group, 3), f"the records of {group}")
    reader.api("DELETE", "groups/restarted/consumers/worker")
    contains(output(consume(reader, "--group", "shell", "--exit")), "kept\nlost-1\nlost-2\n")
    lose_leader(admin, topic, first, second)
    topic.write(*NEW)
    for group in ("running", "restarted"):
        equal(NEW, poll(reader, group, 1), f"the new records of {group}")
    lines = output(consume(reader, "--group", "shell", "--exit")).splitlines()
    equal(NEW, [line for line in lines if line.startswith("new")], "the new output")


@scenario
def group_that_would_skip_new_records_is_a_fault_also_after_they_have_passed_its_offset(cluster, admin):
    first, second, reader, _ = cluster.form(controllers=1, brokers=3)
    topic = admin.create("orders", [1, 2])
    topic.write("kept")
    Group(cluster, "behind").commit(topic, 1)
    Topic(cluster, OFFSETS_TOPIC).expect(isr={1, 2, 3})
    second.stop()
    topic.write("lost-1", "lost-2")
    Group(cluster, "ahead").commit(topic, 3)
    first.kill()
    second.start()
    topic.expect(leader=NO_LEADER)

    def titles(node=reader):
        return [it["title"] for it in node.api("GET", "stats/overview")["faults"] if it["code"] == "group_beyond_end"]

    until(lambda: reader.request("GET", "stats/groups/ahead")[0], "the group is sampled", lambda it: it == 200)
    equal([], titles(), "the faults before the election")
    admin.elect(topic, "unclean")
    topic.expect(leader=second.id)
    topic.write(*NEW)
    until_equal(["Group ahead may skip new records"], titles, "the faults")
    reader.stop()
    reader.start()
    until_equal(["Group ahead may skip new records"], titles, "the faults after a restart")
    Group(cluster, "ahead").commit(topic, 1)
    until_equal([], titles, "the faults after the group was moved")

    # Every node can check a commit that has an epoch, also after further elections.
    Group(cluster, "ahead").commit(topic, 3, epoch=0)
    first.start()
    topic.wait_in_sync()
    admin.elect(topic, "preferred")
    topic.expect(leader=first.id)
    until_equal(["Group ahead may skip new records"], lambda: titles(first), "the faults of the node that was down")


@scenario
def processor_stays_stopped_until_it_is_replayed(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    lists = Lists(cluster, admin, [1, 2])
    lists.write()
    lists.expect_running(1)
    for name in ("lists-changelog", "lists-dead-letter", "output"):
        move(admin, Topic(cluster, name), [3, 1, 2])
    second.stop()
    lists.write()
    lists.expect_running(1)
    lose_leader(admin, lists.input, first, second)

    def expect_stopped():
        def reasons():
            return [it.get("reason") or "" for it in third.api("GET", "processors/lists/status")["tasks"]]

        lists.expect_tasks([(2, "stopped")], "broker", "state")
        until(reasons, "the task names the cause", lambda it: "input-0 has lost its records from offset 3 on" in it[0])

    expect_stopped()
    lists.write()
    lists.write()
    # The local store is now up to date, and the input has grown beyond the task's position.
    second.stop()
    second.start()
    expect_stopped()
    third.api("POST", "processors/lists/replay", {"from": "earliest"})
    lists.expect_tasks([(2, "running", 9, 0)], "broker", "state", "processed", "lag")


@scenario
def local_store_with_commits_that_its_changelog_has_lost_is_rebuilt(cluster, admin):
    first, second, *_ = cluster.form(controllers=1, brokers=3)
    lists, changelog = Lists(cluster, admin, [1, 3]), Topic(cluster, "lists-changelog")
    lists.write()
    lists.expect_running(1)
    for topic, replicas in ((changelog, [1, 2]), (Topic(cluster, "output"), [3, 1, 2])):
        move(admin, topic, replicas)
    second.stop()
    lists.write()
    lists.expect_running(1)
    lost_end = changelog.offset()
    first.stop()
    second.start()
    changelog.expect(leader=NO_LEADER)
    admin.elect(changelog, "unclean")
    for _ in range(5):
        lists.write()
        lists.expect_running(3)
    assert changelog.offset() > lost_end, "new commits have taken the offsets of the lost ones"
    first.start()
    lists.input.wait_in_sync()
    admin.elect(lists.input, "preferred")
    lists.expect_running(1)
    lists.expect_results(1)
    contains(first.log(), "may have lost commits that the local store has")


@scenario
def idempotency_key_that_takes_the_offset_of_a_lost_one_holds_on_every_node(cluster, admin):
    first, second, third, _ = cluster.form(controllers=1, brokers=3)
    topic, keys = admin.create("payments", [3]), Topic(cluster, KEYS_TOPIC)
    written_offset(third, topic, "kept")
    move(admin, keys, [1, 2])
    admin.configure("topics", KEYS_TOPIC, {"min.insync.replicas": "1"})
    second.stop()
    for key in ("lost-1", "lost-2", "lost-2"):
        written_offset(third, topic, key)
    lose_leader(admin, keys, first, second)
    equal([3, 3], [written_offset(node, topic, "new") for node in (second, third)], "the offsets")
    until_equal(["kept", "lost-1", "lost-2", "new"], topic.read, "the records")


@scenario
def consumer_that_exits_at_the_end_notices_a_leader_that_was_elected_during_its_read(cluster, admin):
    first, second, _ = cluster.form(controllers=1, brokers=2)
    topic = admin.create("orders", [1, 2], configs={"min.insync.replicas": 2})
    topic.write("acknowledged")
    second.kill()
    first.kill()
    # As if the crash had come before the first checkpoint of the high watermark.
    (first.log_directory / "replication-offset-checkpoint").unlink(missing_ok=True)
    first.start()
    topic.expect(leader=NO_LEADER)
    with consume(first, "--exit") as consumer:
        contains(consumer.stdout.readline(), "orders-0 is offline")
        admin.elect(topic, "unclean")
        contains(output(consumer), "until enough replicas are in sync")
        equal(1, consumer.returncode, "the exit code")
