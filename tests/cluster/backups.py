"""Backup points are taken through failures, never delay a producer for long, and can be verified."""

import json

from tests.cluster.steps.backups import archive_of, back_up, command, copy_of, restore, run, with_backups
from tests.cluster.steps.load import LibrdkafkaLoad
from tests.cluster.steps.operator import CommandLine, Http
from tests.cluster.steps.scenario import SETTINGS, contains, equal, extended_scenario, scenario
from tests.cluster.steps.seaweedfs import seaweedfs
from tests.cluster.steps.security import Secured
from tests.cluster.steps.topic import Topic, numbered
from tests.harness.cluster import Cluster, until, until_equal

OFTEN = {"millstream.backup.interval.ms": 200}


def points(cluster):
    return json.loads(command(cluster, "backup", "list", "-o", "json"))["points"]


def faults(cluster):
    return {fault["code"]: fault["detail"] for fault in Http(cluster.brokers[0]).health()["faults"]}


def pieces_with(cluster, text):
    return [path for path in archive_of(cluster).glob("logs/*/*/*.log") if text.encode() in path.read_bytes()]


def restored_values(cluster, name, *options):
    with copy_of(cluster, combined=1) as single:
        restore(single[1], cluster, "--single-node", *options)
        single.start()
        return Topic(single, name).read()


@scenario
def points_go_on_when_leaders_and_the_coordinator_fail(cluster, admin):
    # The replicas roll their segments at different offsets.
    cluster.define(combined=3, settings=with_backups(cluster) | OFTEN | {"broker.session.timeout.ms": 3000})
    for node in cluster.nodes:
        node.settings["log.roll.ms"] = 100 * node.id
    cluster.start()
    topic = admin.create("orders", [1, 2, 3])
    values = numbered(30, size=20_000)

    topic.write(*values[:10])
    first = back_up(cluster)
    cluster[1].kill()
    topic.write(*values[10:20])
    back_up(cluster)
    cluster[1].start()
    topic.wait_in_sync()

    # A frozen leader wakes up with old uploads in hand.
    frozen = topic.leader()
    frozen.freeze()
    topic.write(*values[20:])
    back_up(cluster)
    frozen.thaw()
    topic.wait_in_sync()
    back_up(cluster)

    contains(command(cluster, "backup", "verify"), "verified")
    equal(values, restored_values(cluster, "orders"), "the records of the newest point")
    equal(values[:10], restored_values(cluster, "orders", "--at", first), "the records of the first point")
    for node in cluster.nodes:
        until(lambda node=node: node.metric("millstream_backup_age_seconds") >= 0, f"{node} knows the newest point")
    until(lambda: command(cluster, "cluster", "health", code=None), "health has the age", lambda text: "last backup point" in text)
    assert "backup_age_ms" in Http(cluster[2]).health()


@scenario
def verify_finds_a_missing_object_and_a_flipped_bit_and_the_next_point_is_whole(cluster, admin):
    cluster.form(combined=1, settings=with_backups(cluster))
    for name in ("lost", "flipped"):
        admin.create(name, partitions=1).write(f"value of {name}")
    damaged = back_up(cluster)

    [lost], [flipped] = pieces_with(cluster, "value of lost"), pieces_with(cluster, "value of flipped")
    kept, sound = lost.read_bytes(), flipped.read_bytes()
    lost.unlink()
    content = bytearray(sound)
    content[-2] ^= 1
    flipped.write_bytes(content)

    offline = run("backup", "verify", "--from", archive_of(cluster).as_uri(), code=1)
    for output in (offline, command(cluster, "backup", "verify", code=1)):
        contains(output, f"{lost.name}: it is missing", flipped.name, "found 2 damaged objects")
    until(lambda: faults(cluster), "health reports the damage", lambda found: "archive_damaged" in found)
    equal("damaged", {point["id"]: point["state"] for point in points(cluster)}[damaged], "the state of the point")

    flipped.write_bytes(sound)
    lost.write_bytes(kept)
    command(cluster, "backup", "verify")
    until_equal({}, lambda: faults(cluster), "the faults after the repair")

    lost.unlink()
    flipped.write_bytes(content)
    command(cluster, "backup", "verify", code=1)
    whole = back_up(cluster)
    contains(command(cluster, "backup", "verify", "--at", whole), "verified 1 backup point")
    equal(["value of flipped"], restored_values(cluster, "flipped"), "the records of the next point")

    # The fault ends with the damaged point, and the sweep removes its objects.
    admin.configure("brokers", "", {"millstream.backup.retention.ms": 1000, "millstream.backup.sweep.interval.ms": 2000})
    until_equal({}, lambda: faults(cluster), "the faults")
    until(lambda: not flipped.exists(), "the damaged piece is deleted")
    contains(command(cluster, "backup", "verify"), "verified 1 backup point")


@scenario
def an_upload_that_fails_is_reported_and_holds_back_no_producer(cluster, admin):
    cluster.form(combined=1, settings=with_backups(cluster) | OFTEN)
    topic = admin.create("orders", partitions=1)
    topic.write("first")
    back_up(cluster)

    [piece] = pieces_with(cluster, "first")
    manifest = piece.with_name("manifest")
    saved = manifest.rename(cluster.directory / "manifest")
    manifest.mkdir()
    topic.write(*numbered(20))
    until(lambda: faults(cluster), "health reports both", lambda found: {"archive_behind", "backup_overdue"} <= found.keys())
    topic.write("last")

    manifest.rmdir()
    saved.rename(manifest)
    back_up(cluster)
    until_equal({}, lambda: faults(cluster), "the faults")
    equal(["first", *numbered(20), "last"], restored_values(cluster, "orders"), "the restored records")


@scenario
def a_second_cluster_writes_nothing_to_an_archive_and_may_read_it(cluster, admin):
    cluster.form(combined=1, settings=with_backups(cluster))
    admin.create("orders", partitions=1).write("first")
    back_up(cluster)
    cluster[1].stop()

    def objects():
        return {path: path.read_bytes() for path in archive_of(cluster).rglob("*") if path.is_file()}

    before = objects()
    with Cluster(SETTINGS) as second:
        second.form(combined=1, settings=with_backups(cluster) | {"millstream.backup.sweep.interval.ms": 1000})
        contains(command(second, "backup", "now", code=1), cluster.id)
        until(lambda: faults(second), "health reports it", lambda found: cluster.id in found.get("backup_overdue", ""))

        command(second, "config", "set", "--all-brokers", "millstream.backup.enable=false")
        until_equal({}, lambda: faults(second), "the faults")
        command(second, "topic", "restore", "orders")
        equal(["first"], Topic(second, "orders").read(), "the records from the other cluster's archive")
    equal(before, objects(), "the archive")


@scenario
def brokers_that_do_not_share_their_archive_take_no_point(cluster, _admin):
    cluster.define(combined=1, brokers=1, settings=with_backups(cluster) | OFTEN)
    other = cluster.nodes[1]
    other.settings["millstream.archive.url"] = (cluster.directory / "elsewhere").as_uri()
    cluster.start()

    def failure():
        return json.loads(command(cluster, "backup", "list", "-o", "json"))["failure"] or ""

    until(failure, "the URLs are compared", lambda text: "elsewhere" in text)
    other.stop()
    other.settings |= {"millstream.archive.url": None, "millstream.backup.enable": None}
    other.start()
    until(failure, "the missing URL is named", lambda text: f"broker {other.id}: it has no millstream.archive.url" in text)


@scenario
def an_offline_partition_makes_a_point_partial(cluster, admin):
    cluster.form(combined=1, brokers=1, settings=with_backups(cluster) | OFTEN)
    other = cluster.nodes[1]
    admin.create("offline", [other.id]).write("archived")
    online = admin.create("online", [1])
    back_up(cluster)
    other.stop()
    online.write("later")

    known = len(points(cluster))
    partial = until(lambda: points(cluster), "there are partial points", lambda found: len(found) > known + 1)[0]
    equal("partial", partial["state"], "the state of the newest point")
    contains(CommandLine(cluster[1]).notes() + command(cluster, "backup", "list"), "cannot back up offline-0: it has no leader")

    with copy_of(cluster, combined=1) as single:
        contains(restore(single[1], cluster, "--single-node"), "passing over the later point", "offline-0")
    equal([], restored_values(cluster, "online"), "the records of the last complete point")
    equal(["later"], restored_values(cluster, "online", "--allow-partial"), "the records of the partial point")
    equal(["archived"], restored_values(cluster, "offline", "--allow-partial"), "the records of the offline partition")


@scenario
def backups_and_restores_need_their_rights(cluster, _admin):
    cluster.settings = cluster.settings | with_backups(cluster)
    secured = Secured(cluster, 1)
    secured.run("topic create salaries")
    secured.run("topic produce salaries", text="secret\n")
    point = json.loads(secured.run("backup now -o json"))["id"]

    def expect(user, words, reason, code=1):
        def attempt():
            return run("--command-config", secured.login_file(user), *words.split(), code=None)

        # The broker may not have the newest ACLs yet.
        until(attempt, f"{words} says {reason}", lambda output: reason in output)
        run("--command-config", secured.login_file(user), *words.split(), code=code)

    watcher = secured.add_user("watcher", "--operation Describe --cluster", "--operation All --topic mine")
    expect(watcher, "backup list", point, code=0)
    for words in ("backup now", "backup verify", "topic restore salaries --as mine"):
        expect(watcher, words, "need Alter")
    expect(watcher, f"topic create mine --config millstream.restore.from={point}/salaries", "Alter on")
    expect(secured.add_user("nobody", "--operation Describe --topic mine"), "backup list", "Describe on the cluster")

    run("--command-config", secured.login_file(watcher), "topic", "create", "mine")
    expect(watcher, f"topic alter mine --set millstream.restore.from={point}/salaries", "only be set when a topic is created")


@extended_scenario
def a_bucket_that_is_down_holds_back_no_producer(cluster, admin):
    with seaweedfs(cluster.directory / "weed") as store:
        store.create_bucket("backups")
        keys = store.keys("millstream.archive", "s3://backups/production")
        cluster.form(combined=3, settings=keys | OFTEN)
        topic = admin.create("orders", partitions=1, replication_factor=3)
        with LibrdkafkaLoad(topic) as load:
            back_up(cluster)
            store.kill()
            until(lambda: faults(cluster), "health reports it", lambda found: "backup_overdue" in found)
            load.wait_for_progress()
            store.start()
            back_up(cluster)

        back_up(cluster)
        until_equal({}, lambda: faults(cluster), "the faults")
        contains(command(cluster, "backup", "verify"), "verified")
        with copy_of(cluster, store.keys("millstream.archive", "s3://backups/copy"), combined=1) as single:
            single[1].write_config()
            run("backup", "restore", "--config", single[1].config_file, "--from", "s3://backups/production", "--single-node")
            single.start()
            equal(topic.read_pairs(), Topic(single, "orders").read_pairs(), "the restored records")
            back_up(single)
