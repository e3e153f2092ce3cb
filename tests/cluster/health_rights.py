"""The health of a cluster, for users whose rights hide a part of it."""

import json
import subprocess

from tests.cluster.http_logins import cluster_id
from tests.cluster.steps.scenario import contains, equal, scenario
from tests.cluster.steps.security import Secured
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until, until_equal


def command(secured, user, words):
    start = [harness.binary(), "--bootstrap", secured.bootstrap, "--command-config", secured.login_file(user)]
    return subprocess.run([*start, *words.split()], capture_output=True, text=True, timeout=3 * WAIT_SECONDS)


def outages(health):
    """The critical faults of the topics that the scenario has created."""
    critical = [fault for fault in health["faults"] if fault["severity"] == "critical"]
    return {name: fault["code"] for fault in critical for name in fault["partitions"] if not name.startswith("__")}


@scenario
def describe_on_the_cluster_shows_the_faults_of_all_topics(cluster, _admin):
    secured = Secured(cluster, 3)
    first, _, last = secured.nodes
    topics = f"/v3/clusters/{cluster_id(secured)}/topics"
    first.https(secured.admin).api("POST", topics, {"topic_name": "alone", "replicas_assignments": {"0": [last.id]}})
    secured.run("topic create strict --partitions 1 --replicas 3 --config min.insync.replicas=3")
    watcher = secured.add_user("watcher", "--operation Describe --cluster", "--operation Describe --topic strict")
    secured.settle()
    api = first.https(watcher)

    def summaries():
        return [command(secured, user, "cluster health").stdout for user in (secured.admin, watcher)]

    until(summaries, "both count the same partitions", lambda found: found[0].startswith("healthy") and found[0] == found[1])

    last.stop()
    expected = {"alone-0": "offline_partitions", "strict-0": "under_min_isr_partitions"}
    until_equal(expected, lambda: outages(api.api("GET", "cluster/health")), "the outages over HTTP")

    def printed_outages():
        ended = command(secured, watcher, "cluster health -o json")
        equal(1, ended.returncode, "the exit code")
        return outages(json.loads(ended.stdout))

    until_equal(expected, printed_outages, "the outages on the command line")

    described = json.loads(command(secured, watcher, "cluster describe -o json").stdout)
    for status in (described, api.api("GET", "cluster/status?partitions=true")):
        equal(["strict"], [topic["name"] for topic in status["topics"]], "the topics whose replicas are listed")
    equal(secured.bootstrap.split(",")[0], described["nodes"][0]["address"], "the address for clients")


@scenario
def without_describe_on_the_cluster_the_commands_name_the_right(cluster, _admin):
    secured = Secured(cluster, 1)
    ada = secured.add_user("ada", "--operation Describe --topic *")
    secured.settle()

    for words in ("cluster health", "cluster describe -o json"):
        ended = command(secured, ada, words)
        equal([1, ""], [ended.returncode, ended.stdout], f"the exit code and the output of {words}")
        contains(ended.stderr, "lacks the right Describe on the cluster")
    equal(0, command(secured, ada, "cluster info").returncode, "the exit code of the command that the error names")
