"""Takes backup points into a cluster's own directory, and restores them."""

import contextlib
import re
import subprocess
import time

from tests.cluster.steps.scenario import SETTINGS, equal
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, Cluster, until_equal

POINT = re.compile(r"\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{8}")
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 1}
PRICES = [("a", "old"), ("b", "kept"), ("a", "older"), ("a", "new"), ("c", "last")]


def archive_of(cluster):
    return cluster.directory / "archive"


def with_backups(cluster):
    """Only the first point is taken without a command."""
    archive_of(cluster).mkdir(exist_ok=True)
    url = archive_of(cluster).as_uri()
    return {"millstream.archive.url": url, "millstream.backup.enable": "true", "millstream.backup.interval.ms": 86_400_000}


def run(*words, code=0):
    """Returns what the command prints. With `code=None`, any exit code will do."""
    line = [harness.binary(), *map(str, words)]
    ended = subprocess.run(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=WAIT_SECONDS)
    assert code in (None, ended.returncode), f"{words} exited with {ended.returncode}:\n{ended.stdout}"
    return ended.stdout


def command(cluster, *words, code=0):
    return run("--bootstrap", cluster.bootstrap, *words, code=code)


def back_up(cluster):
    """Returns the id of the new point."""
    return POINT.search(command(cluster, "backup", "now")).group()


def create_prices(cluster, admin):
    """A compacted topic. Its next point has a gap, and mostly also a record that compaction has removed since an earlier point."""
    prices = admin.create("prices", partitions=1, replication_factor=3, configs=COMPACTED)
    for key, value in PRICES:
        time.sleep(0.01)
        prices.write(value, key=key)
        if value == "kept":
            back_up(cluster)

    until_equal(["kept", "new", "last"], prices.read, "the compacted topic")
    return prices


def expect_prices(restored):
    """The replaced record is there until the restored log is compacted."""
    values = restored.read()
    assert values in (["kept", "new", "last"], ["old", "kept", "new", "last"]), f"{restored.name} has {values}"
    equal(len(PRICES), restored.offset(), f"the end of {restored.name}")


def tools_of(cluster, kind):
    return kind(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0])


def restore(node, original, *options, code=0):
    node.write_config()
    return run("backup", "restore", "--config", node.config_file, "--from", archive_of(original).as_uri(), *options, code=code)


@contextlib.contextmanager
def copy_of(original, settings=None, **shape):
    """A cluster on other ports, with an archive of its own. Its nodes are empty and stopped."""
    with Cluster(SETTINGS) as copy:
        copy.id = original.id
        copy.define(settings=with_backups(copy) | (settings or {}), **shape)
        yield copy
