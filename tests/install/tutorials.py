"""The commands of the manual that start nodes. Each scenario has its own network, so they can use the default ports."""

import contextlib
import json
import os
import re
import signal

from tests.harness.manual import Page, Shell
from tests.install import usage
from tests.install.isolation import REPOSITORY, SCRATCH, run
from tests.install.usage import http, passed, wait_for

NODES = (1, 2, 3)
SHOP_PIPELINE = """
topics:
  shop-in: { partitions: 1 }
pipelines:
  shop-double:
    from: shop-in
    steps:
      - map: value * 2
    to: shop-out
"""


def new_shell(name):
    (SCRATCH / name).mkdir()
    return Shell(SCRATCH / name)


@contextlib.contextmanager
def foreground(shell, command, stop=lambda process: os.killpg(process.pid, signal.SIGINT)):
    """Runs a node for the duration of the block. `stop` must stop it, and is Ctrl-C by default."""
    log = shell.directory / "terminal.log"
    with shell.terminal(f"{{ {command}\n}} >{log} 2>&1") as process:
        try:
            wait_for(command, lambda: process.poll() is not None or shell.attempt("millstream health")[0] == 0)
            assert process.poll() is None, f"{command} exited with {process.returncode}"
            yield
            stop(process)
            process.wait(usage.WAIT_SECONDS_MAX)
            wait_for("the nodes to stop", lambda: not usage.listening())
        except Exception as error:
            error.add_note(log.read_text())
            raise


def replicas(topic):
    return [partition["replicas"] for partition in http(f"/api/v1/topics/{topic}")["partitions"]]


def wait_until_healthy(shell, brokers):
    wait_for(f"brokers {brokers}", lambda: {it["id"] for it in http("/api/v1/cluster")["brokers"]} == set(brokers))
    shell.until("millstream cluster health")


def readme(_):
    """The README's commands that start nodes. `make` uses $MILLSTREAM instead of building."""
    page = Page("README.md")
    with new_shell("serve") as shell:
        with foreground(shell, page.take("millstream serve")):
            usage.write_records()
            for url in re.findall(r"<(http://.*?)>", (REPOSITORY / "README.md").read_text()):
                assert "<html" in shell.run(f"curl --location {url}"), url
        assert (shell.directory / page.inline("./millstream-data") / "log/installed-0").is_dir()
        with foreground(shell, Page("docs/reference/http.md").take("millstream serve")):
            headers = shell.run("curl --include -H 'origin: http://localhost:5173' 127.0.0.1:8080/api/v1/topics")
            assert "access-control-allow-origin: http://localhost:5173" in headers, headers
    passed("`millstream serve` serves clients, the web UI and the API reference, and can allow other origins")

    with new_shell("demo") as shell:
        for name in ("Makefile", "demo"):
            (shell.directory / name).symlink_to(REPOSITORY / name)
        demo = Page("docs/start/install.md").take("millstream demo")
        for command, copies in ((demo, 1), (page.take("make run"), 1), (page.take("make cluster"), 3)):
            with foreground(shell, command):
                usage.check_demo()
                assert {len(it) for it in replicas("flights")} == {copies}
            run("rm", "-rf", shell.directory / "millstream-data")
        passed("`millstream demo`, `make run` and `make cluster` produce results and stop on Ctrl-C")
        for target in ("run", "cluster"):
            with foreground(shell, f"exec make {target}", stop=lambda process: process.terminate()):
                assert usage.listening()
        passed("SIGTERM to make stops its nodes")
        assert shell.run(f"MAKEFLAGS=ns CARGO=cargo {page.take('make test')}").startswith("cargo test ")
        passed("`make test` would run the Rust tests")


def security(_):
    with new_shell("security") as shell, Page("docs/operations/security.md", shell) as page:
        page.run("security init")
        page.run("export")
        with foreground(shell, page.take("millstream serve")):
            page.run("topic create")
            page.run("topic produce")
            assert shell.run("millstream topic consume orders --exit") == "hello\n"
            shell.run(f'kafka-console-producer.sh() {{ {REPOSITORY}/tests/peers/kafka/tool console-producer "$@"; }}')
            page.run("kafka-console-producer.sh")
            page.run("from-curl")
            password = (shell.directory / "secure/admin.password").read_text().strip()
            base = f"https://admin:{password}@localhost:8080"
            usage.check_page("topics/orders/messages", "hello", "from-kafka", "from-curl", base=base)
            passed("after `security init`, Kafka's producer and curl write records, and Chromium shows them")

            with Page("docs/operations/access.md", shell) as access:
                control_access(access, shell)


def control_access(page: Page, shell: Shell) -> None:
    for text in ("user set", "allow billing"):
        page.run(text)
    assert "orders" in page.run("acl list")
    settings = page.block("sasl.username")
    password = (shell.directory / "billing.password").read_text().strip()
    (shell.directory / "billing.properties").write_text(settings.replace("PASSWORD", password))
    as_billing = "millstream --command-config billing.properties"
    assert shell.run(f"{as_billing} topic consume orders --group billing -n 1") == "hello\n"
    shell.run(f"echo denied | {as_billing} topic produce orders", code=1)
    assert "hello" in page.run("curl")
    assert "unauthenticated" in shell.run("curl --cacert secure/ca.pem https://localhost:8080/metrics", code=22)
    passed("a consumer reads over Kafka and HTTPS, and cannot write")

    page.run("token create")
    assert '"orders"' in page.run("--oauth2-bearer")
    assert "dashboard" in page.run("token list")
    assert "hello" in shell.run("MILLSTREAM_TOKEN=$(cat dashboard.token) millstream topic search orders hello")
    passed("a token reads its topic")

    page.run("quota set")
    assert "1048576" in shell.run("millstream quota list")
    # The node writes its events a moment later.
    events = page.take("__millstream_audit")
    shell.run(f"for _ in $(seq 300); do {events} | grep AlterClientQuotas && break; sleep 0.1; done")
    assert '"result":"denied"' in shell.run(events)
    page.run("acl suggest")
    assert (shell.directory / "acls.sh").read_text() == ""
    passed("the audit log has a denial, which `acl suggest` does not offer to allow")

    for text in ("user set shop", "allow shop"):
        page.run(text)
    password = (shell.directory / "shop.password").read_text().strip()
    settings = settings.replace("billing", "shop").replace("PASSWORD", password)
    (shell.directory / "shop.properties").write_text(settings)
    (shell.directory / "shop.yaml").write_text(SHOP_PIPELINE)
    shell.run("export MILLSTREAM_COMMAND_CONFIG=shop.properties MILLSTREAM_URL=https://localhost:8080")
    shell.run("millstream apply shop.yaml && echo 21 | millstream topic produce shop-in")
    assert shell.run("millstream topic consume shop-out -n 1") == "42\n"
    passed("an ACL for a prefix is enough to run a pipeline")


def cluster(_):
    with new_shell("cluster") as shell, Page("docs/operations/cluster.md", shell) as page:
        # These need systemd on three machines.
        page.skip("systemctl mask", "apt install", "systemctl unmask", "systemctl enable")
        try:
            three_nodes(page, shell)
            fourth_broker(page, shell)
            stop(shell, page.inline("kill $(cat *.pid)"))
            three_machines(page, shell)
            grow(page, shell)
        except Exception as error:
            error.add_note(shell.attempt("tail -n 10 *.log")[1])
            raise


def stop(shell, command):
    shell.run(f"{command} && wait && rm -r *.pid data")
    assert not usage.listening()


def wait_for_ready_line(shell, *nodes):
    for node in nodes:
        wait_for(f"node {node}", lambda: "Kafka clients: " in (shell.directory / f"{node}.log").read_text())


def three_nodes(page, shell):
    page.run("for id in")
    wait_for_ready_line(shell, *NODES)
    page.run("export")
    described = page.run("cluster describe")
    assert all(f"127.0.0.1:{9091 + node}" in described for node in NODES), described
    page.run("topic create")
    assert [sorted(it) for it in replicas("orders")] == [list(NODES)] * 3
    page.run("topic produce")
    page.run("kill -9")
    assert page.run("topic consume") == "hello\n"
    health = page.run("cluster health", code=1)
    assert re.search("fenced_broker|unreachable_broker", health), health
    page.run("serve 3.properties")
    page.run("> 3.pid")
    wait_until_healthy(shell, NODES)
    with Page("docs/operations/upgrading.md", shell) as upgrading:
        # These need systemd, or a cluster that Kafka has founded.
        upgrading.skip("systemctl restart", "kafka-features")
        upgrading.run("until millstream cluster health")
    passed("three nodes serve a record while one is dead, and that one catches up")

    http("/api/v1/topics", {"name": "hello", "partitions": 1, "replication_factor": 1})
    Page("docs/reference/http.md", shell).run("/cluster/moves")
    wait_for("three replicas", lambda: sorted(replicas("hello")[0]) == list(NODES))
    passed("a move over HTTP adds replicas")


def fourth_broker(page, shell):
    for text in ("cat > 4.properties", "serve 4.properties", "> 4.pid"):
        page.run(text)
    wait_for_ready_line(shell, 4)
    wait_until_healthy(shell, (*NODES, 4))
    page.run("--replicas 4,1,2")
    wait_for("the move", lambda: replicas("orders")[0] == [4, 1, 2])
    page.run("cluster elect")
    wait_for("broker 4 to lead", lambda: http("/api/v1/topics/orders")["partitions"][0]["leader"] == 4)
    page.run("cluster drain")
    wait_for("the drain", lambda: [sorted(it) for it in replicas("orders")] == [list(NODES)] * 3)
    page.run("kill $(cat 4.pid)")
    page.run("cluster unregister")
    wait_until_healthy(shell, NODES)
    assert shell.run("millstream topic consume orders --exit") == "hello\n"
    passed("a fourth broker joins, leads a partition and is removed")


def start_machine(shell, node, configuration):
    """Each machine is a loopback address."""
    configuration = configuration.replace("node.id=1", f"node.id={node}").replace("//node1.", f"//node{node}.")
    configuration = configuration.replace("0.0.0.0", f"127.0.0.{node}")
    configuration = re.sub(r"node(\d)\.example\.com", r"127.0.0.\1", configuration)
    (shell.directory / f"{node}.properties").write_text(configuration.replace("/var/lib/millstream", f"data/{node}"))
    shell.run(f": > {node}.log; millstream serve {node}.properties >> {node}.log 2>&1 & echo $! > {node}.pid")


def three_machines(page, shell):
    shell.run("unset MILLSTREAM_BOOTSTRAP")
    for node in NODES:
        start_machine(shell, node, page.block("cluster.id=production"))
    wait_until_healthy(shell, NODES)
    stop(shell, "kill -9 $(cat *.pid)")
    passed("the configuration for three machines founds a cluster")


def grow(page, shell):
    first = page.block("CONTROLLER://node1") + "log.dirs=/var/lib/millstream/log\n"
    start_machine(shell, 1, first)
    wait_for_ready_line(shell, 1)
    shell.run("millstream topic create orders && echo hello | millstream topic produce orders")
    joining = page.block("cluster.id=production").replace("production", http("/api/v1/cluster")["id"])
    controllers = page.block("controller.quorum.bootstrap.servers")
    joining = re.sub(r"controller.quorum.voters=.*\n", controllers, joining)
    for node in NODES[1:]:
        start_machine(shell, node, joining)
    wait_for_ready_line(shell, *NODES[1:])
    for text in ("voters add 2", "voters add 3", "--replication-factor 3", "config set"):
        page.run(text)
    wait_for("three replicas", lambda: sorted(replicas("orders")[0]) == list(NODES))
    assert [it["id"] for it in json.loads(shell.run("millstream cluster voters -o json"))["voters"]] == list(NODES)
    setting = {"name": "min.insync.replicas", "value": "2"}.items()
    wait_for("the setting", lambda: any(setting <= it.items() for it in http("/api/v1/topics/orders")["configs"]))
    shell.run("kill $(cat 1.pid) && wait $(cat 1.pid)")
    start_machine(shell, 1, f"{first}{controllers}default.replication.factor=3\n")
    wait_until_healthy(shell, NODES)
    assert shell.run("millstream topic consume orders --exit") == "hello\n"
    passed("a single node grows to three")
