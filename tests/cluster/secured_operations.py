"""Runs the commands of the pages on clusters, recovery and disks from their text, on a cluster from `security init`."""

import json
import re

from tests.cluster.recovery import crash
from tests.cluster.steps.scenario import contains, equal, extended_scenario, scenario
from tests.cluster.steps.security import Secured
from tests.harness import server as harness
from tests.harness.cluster import until, until_equal
from tests.harness.manual import Page, Shell

PAGES = [f"docs/operations/{name}.md" for name in ("cluster", "recovery", "disks")]
# These write the configuration of open clusters, or start and stop nodes. `tests/install/run cluster` runs them.
NOT_FOR_SECURED = (
    "for id in", "export", "kill -9", "serve 3.properties", "> 3.pid", "cat > 4.properties", "serve 4.properties", "> 4.pid", "kill $(",
    "systemctl mask", "apt install", "systemctl unmask", "systemctl enable",
)  # fmt: skip


def make_controller(node):
    """The steps of "Add nodes" in docs/operations/security.md."""
    file = node.folder / "server.properties"
    text = file.read_text().replace("process.roles=broker\n", "process.roles=broker,controller\n")
    text = re.sub(r"(?m)^(advertised\.)?listeners=.*", rf"\g<0>,CONTROLLER://{node.host}:9093", text)
    voters = re.search(r"controller.quorum.voters=(.*)", text)
    file.write_text(text.replace(voters[0], "controller.quorum.bootstrap.servers=" + re.sub(r"\d+@", "", voters[1])))


@scenario
def the_administrator_adds_voters_by_command_and_over_http(cluster, _admin):
    secured = Secured(cluster, 1)
    for _ in range(2):
        make_controller(secured.define_broker(cluster))
    secured.start()

    secured.run("cluster voters add 2")
    api = secured.nodes[1].https(secured.admin)
    voters = api.api("PUT", "cluster/voters/3")["voters"]
    equal([f"{host}:9093" for host in secured.hosts], [voter["address"] for voter in voters], "the voters")


class Operator:
    """Has a shell with the login of `admin`, and notes which commands in the pages' sentences it has run."""

    def __init__(self, cluster, secured, shell):
        self.cluster, self.secured, self.shell = cluster, secured, shell
        text = "".join((harness.ROOT / page).read_text() for page in PAGES)
        self.inline = set(re.findall(r"`((?:millstream|cluster) [^`]+)`", text))
        self.unused = set(self.inline)
        shell.run(f"export MILLSTREAM_COMMAND_CONFIG={secured.admin_file}")

    def run_inline(self, text, more="", **values):
        """Runs a command that is part of a sentence. `values` replace its placeholders."""
        assert text in self.inline, f"no page has `{text}`"
        self.unused.discard(text)
        words = [str(values.get(word, word)) for word in text.removeprefix("millstream ").split()]
        return self.shell.run(f"millstream {' '.join(words)} {more}")

    def go_to(self, node):
        self.shell.run(f"cd {node.folder}")

    def wait_healthy(self):
        self.shell.until("millstream cluster health")

    def wait_fault(self, code):
        until(lambda: self.shell.attempt("millstream cluster health")[1], f"health shows {code}", lambda output: code in output)

    def partition(self):
        """The first of `orders`, as a running node sees it."""
        return self.cluster.brokers[0].https(self.secured.admin).api("GET", "topics/orders")["partitions"][0]

    def write(self, value):
        self.shell.run(f"echo {value} | millstream topic produce orders --partition 0")

    def values(self):
        return sorted(self.shell.until("millstream topic consume orders --exit").split())

    def voters(self):
        return [voter["id"] for voter in json.loads(self.run_inline("millstream cluster voters", "-o json"))["voters"]]


@extended_scenario
def the_commands_of_the_manual_work_with_the_login_of_admin(cluster, _admin):
    secured = Secured(cluster, 3)
    with Shell(cluster.directory) as shell:
        operator = Operator(cluster, secured, shell)
        with Page(PAGES[0], shell) as page:
            page.skip(*NOT_FOR_SECURED)
            lose_a_node(operator, page)
            change_voters(operator, page)
            add_and_remove_a_broker(operator, page)

        with Page(PAGES[1], shell) as page:
            replace_a_node(operator, page)
            elect_uncleanly(operator, page)
            recover_the_quorum(operator, page)

        with Page(PAGES[2], shell):
            operator.run_inline("millstream log verify DIR", DIR="data/log")
            operator.run_inline("millstream topic consume TOPIC --exit -o json", "> copy.json", TOPIC="orders")
            trim = "millstream topic trim TOPIC --partitions PARTITION --before OFFSET"
            operator.run_inline(trim, "--yes", TOPIC="orders", PARTITION=0, OFFSET=1)
            operator.run_inline("millstream topic trim", "orders --before end --yes")
            equal([], operator.values(), "the records after the trim")
            operator.run_inline("millstream topic produce TOPIC --format json", "< copy.json", TOPIC="orders")
            equal(["hello", "kept", "lost"], operator.values(), "the records from the copy")
        equal(set(), operator.unused, "the commands in sentences that no step runs")


def lose_a_node(operator, page):
    contains(page.run("cluster describe"), *operator.secured.hosts)
    operator.run_inline("millstream cluster describe")
    page.run("topic create")
    page.run("topic produce")
    operator.cluster[3].kill()
    equal("hello\n", page.run("topic consume"), "the records")
    page.run("cluster health", code=1)
    operator.secured.start()
    operator.wait_healthy()


def change_voters(operator, page):
    for verb, node in [("remove", 2), ("add", 2), ("remove", 3), ("remove", 2)]:
        operator.run_inline(f"millstream cluster voters {verb} ID", ID=node)
    equal([1], operator.voters(), "the voters")

    for text in ("voters add 2", "voters add 3", "--replication-factor 3", "config set"):
        page.run(text)
    equal([1, 2, 3], operator.voters(), "the voters")


def add_and_remove_a_broker(operator, page):
    operator.secured.add_broker(operator.cluster)
    page.run("--replicas 4,1,2")
    operator.run_inline("cluster moves")
    operator.run_inline("cluster moves --wait")
    page.run("cluster elect")
    operator.run_inline("cluster elect", "orders")
    until_equal(4, lambda: operator.partition()["leader"], "the leader")

    operator.run_inline("cluster balance", "--dry-run")
    page.run("cluster drain")
    operator.run_inline("cluster undrain", "4")
    operator.secured.nodes.pop().stop()
    page.run("cluster unregister")
    operator.wait_healthy()
    operator.run_inline("millstream cluster health")


def replace_a_node(operator, page):
    first, second, third = operator.secured.nodes
    crash(first, second, third)
    for node in (first, second):
        node.launch()
    for node in (first, second):
        node.wait_ready()
    check = page.take("grep fenced_broker")
    until(lambda: operator.shell.attempt(check)[1], "health names the missing node", lambda output: "Broker 3" in output)

    third.wipe()
    operator.secured.start()
    page.run("until millstream cluster health")
    equal(["hello"], operator.values(), "the records")


def elect_uncleanly(operator, page):
    """Broker 3 alone gets a record, and is down during the election."""
    first, second, third = operator.secured.nodes
    operator.shell.run("millstream cluster move orders --partitions 0 --replicas 3,2 --wait")
    operator.shell.run("millstream config set --topic orders min.insync.replicas=1")
    operator.write("kept")
    second.stop()
    operator.write("lost")
    third.kill()
    second.start()
    operator.wait_fault("offline_partitions")
    page.run("elect orders --unclean")
    operator.run_inline("millstream group seek", "billing --topic orders --to earliest")

    operator.secured.start()
    operator.wait_fault("truncated_records")
    operator.go_to(third)
    page.run("lost.json")
    page.run("jq -c")
    equal(["hello", "kept", "lost"], operator.values(), "the records")
    page.run("rm data/log")
    operator.shell.run("millstream cluster move orders --replication-factor 3 --wait")
    operator.wait_healthy()
    operator.go_to(first)


def recover_the_quorum(operator, page):
    first, *lost = operator.secured.nodes
    crash(first, *lost)
    page.run("saved.json")
    contains((first.folder / "saved.json").read_text(), "kept")
    # The page has the command for a lost quorum, and again for metadata that was rolled back.
    for _ in range(2):
        page.run("cluster recover")
    first.start()
    page.run("elect --unclean")

    for node in lost:
        node.wipe()
    operator.secured.start()
    page.run("voters add 2")
    page.run("voters add 3")
    operator.wait_healthy()
    equal([[1, 2, 3], ["hello", "kept", "lost"]], [operator.voters(), operator.values()], "the voters and the records")
