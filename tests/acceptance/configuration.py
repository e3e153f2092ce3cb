#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Starts nodes with typical configuration files and environments, and checks that each node works.

The files name fixed ports, so the test runs in a network namespace of its own.
"""

import contextlib
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import traceback

from tests.harness import server as harness
from tests.harness.messages import Request

TESTS = pathlib.Path(__file__).resolve().parent.parent
BINARY = harness.binary().resolve()
LISTENER_ONLY = ["--set", "listeners=PLAINTEXT://127.0.0.1:19092"]
NO_DELAY = {"MILLSTREAM_GROUP_INITIAL_REBALANCE_DELAY_MS": "0"}


def sample(name):
    return (TESTS / "cases" / "properties" / name).read_text().replace("=/tmp/", "=./")


def config(text, encoding="utf-8"):
    pathlib.Path("server.properties").write_bytes(text.encode(encoding))
    return ["--config", "server.properties"]


@contextlib.contextmanager
def node(arguments, environment=None):
    """Yields the start-up log. The node must stop cleanly."""
    log = pathlib.Path("node.log")
    with log.open("wb") as output:
        process = subprocess.Popen(
            [BINARY, "serve", *arguments], stdout=output, stderr=output, env={**os.environ, **(environment or {})}
        )
    try:
        harness.wait_for(lambda: process.poll() is not None or b"Kafka clients:" in log.read_bytes(), "the start")
        assert process.poll() is None, log.read_text()
        yield log.read_text()
        process.terminate()
        assert process.wait(60) == 0, log.read_text()
    finally:
        process.kill()
        process.wait()


def cli(*arguments, port=9092, stdin=""):
    environment = {**os.environ, "MILLSTREAM_BOOTSTRAP": f"127.0.0.1:{port}"}
    done = subprocess.run([BINARY, *arguments], input=stdin, capture_output=True, text=True, timeout=60, env=environment)
    assert done.returncode == 0, done.stderr
    return done.stdout


def works(arguments, environment=NO_DELAY, port=9092):
    """Produces a record, restarts the node, and consumes the record in a group."""
    with node(arguments, environment):
        cli("topic", "create", "t", port=port)
        cli("topic", "produce", "t", port=port, stdin="one\n")
    with node(arguments, environment) as log:
        assert cli("topic", "consume", "t", "--group", "g", "-n", "1", "-f", "%v", port=port) == "one"
    return log


def refusal(arguments, environment=None):
    done = subprocess.run(
        [BINARY, "serve", *arguments], capture_output=True, text=True, timeout=60, env={**os.environ, **(environment or {})}
    )
    assert done.returncode == 1, done.stderr
    return done.stderr


def case_kraft_file():
    works(config(sample("kraft.properties")))


def case_kraft_file_with_a_static_voter_in_utf16():
    text = sample("kraft.properties").replace("quorum.bootstrap.servers=", "quorum.voters=1@")
    works(config(text, "utf-16"))


def case_zookeeper_file():
    assert works(config(sample("zookeeper.properties"))).count("zookeeper.connect ") == 1


def case_zookeeper_file_in_latin1_with_windows_line_ends():
    text = sample("zookeeper.properties") + "# für Zürich\nlog.dirs=./zürich\n"
    works(config(text.replace("\n", "\r\n"), "latin-1"))
    assert pathlib.Path("zürich/t-0").is_dir()


def case_three_line_file():
    works(config("listeners=PLAINTEXT://127.0.0.1:9092\nlog.dirs=./logs\nnum.partitions=3\n"))


def case_listener_alone():
    works(LISTENER_ONLY, environment=None, port=19092)


def case_controller_port_is_reused_unless_it_is_taken():
    def port():
        with node(LISTENER_ONLY):
            saved = int(pathlib.Path("millstream-data/controller.port").read_text())
            socket.create_connection(("127.0.0.1", saved)).close()
            return saved

    first = port()
    assert port() == first
    with socket.create_server(("127.0.0.1", first)):
        assert port() != first


def case_placeholders_and_foreign_variables():
    environment = {**NO_DELAY, "DATA": "disk", "MILLSTREAM_PORT_9092_TCP": "tcp://x:9092", "CITY": os.fsdecode(b"Z\xfcrich")}
    log = works(config("config.providers=env\nlog.dirs=${env:DATA}/logs\n"), environment)
    assert pathlib.Path("disk/logs/t-0").is_dir() and "MILLSTREAM_PORT_9092_TCP" in log


def case_log_dir_does_not_abandon_existing_data():
    with node([]):
        cli("topic", "create", "kept")
    with node(["--set", "log.dir=elsewhere"]) as log:
        assert "kept" in cli("topic", "list") and "log.dir is ignored" in log


def case_security_settings_refuse_the_start():
    assert "super.users" in refusal([], {"MILLSTREAM_SUPER_USERS": "User:admin"})
    secured = ["--set", "listeners=SASL_PLAINTEXT://:9092"]
    assert "listener CONTROLLER" in refusal(secured)
    protocols = "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
    assert "GSSAPI" in refusal([*secured, "--set", protocols])
    assert "did you mean authorizer.class.name" in refusal(config("super.users=User:a\nauthorizer.clas.name=x\n"))
    hidden = config("config.providers=env\nauthorizer.class.name=${env:CLASS}\n")
    assert "authorizer.class.name" in refusal(hidden, {"CLASS": "x.Authorizer"})
    assert os.listdir() == ["server.properties"]


def case_zookeeper_data_is_refused_unchanged():
    meta, text = pathlib.Path("kafka-logs/meta.properties"), "version=0\nbroker.id=0\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n"
    meta.parent.mkdir()
    meta.write_text(text)
    assert "log import" in refusal(config(sample("zookeeper.properties")))
    assert list(meta.parent.iterdir()) == [meta] and meta.read_text() == text


def case_socket_options_and_connection_limits_take_effect():
    text = "socket.listen.backlog.size=77\nsocket.send.buffer.bytes=30000\nsocket.receive.buffer.bytes=40000\n"
    with node(config(text + "max.connections.per.ip=0\nmax.connections.per.ip.overrides=localhost:50\n")):
        listening = subprocess.check_output(["ss", "-Hltnm", "sport = :9092"], text=True)
        # Linux doubles the requested buffer sizes.
        assert listening.split()[2] == "77" and "tb60000" in listening and "rb80000" in listening, listening
        cli("config", "set", "--broker", "1", "max.connections.per.ip.overrides=127.0.0.1:0")
        harness.wait_for(lambda: not harness.answers("127.0.0.1", 9092), "the dynamic limit")
    with node(["--set", "max.connections.per.ip.overrides="]):
        cli("config", "unset", "--broker", "1", "max.connections.per.ip.overrides")


def case_a_misspelt_log_level_hides_no_warning():
    _, file = config("zookeeper.connect=localhost:2181\n")
    with node([file], {"MILLSTREAM_LOG": "warning"}) as log:
        assert "zookeeper.connect" in log and "INFO" not in log, log


def case_a_log_level_changes_while_the_node_runs():
    def lines_after_a_new_topic(name):
        Request(9092, "metadata", 12, {"Topics": [{"Name": name}], "AllowAutoTopicCreation": True}).response()
        return [it for it in pathlib.Path("node.log").read_text().splitlines() if " INFO " in it]

    with node([], {"MILLSTREAM_LOG": "warn"}):
        assert not lines_after_a_new_topic("quiet")
        resources = [{"ResourceType": 8, "ResourceName": "1", "Configs": [{"Name": "broker", "Value": "INFO"}]}]
        [result] = Request(9092, "incremental_alter_configs", 1, {"Resources": resources}).response()["Responses"]
        assert not result["ErrorCode"], result
        harness.wait_for(lambda: lines_after_a_new_topic("loud"), "the topic's creation is logged")
        assert all(" broker::" in it for it in lines_after_a_new_topic("louder"))


def main():
    if sys.argv[1:] != ["--isolated"]:
        as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
        os.execvp("unshare", ["unshare", "--net", *as_root, sys.executable, __file__, "--isolated"])
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    cases = {name.removeprefix("case_"): case for name, case in globals().items() if name.startswith("case_")}
    failed = 0
    for name, case in cases.items():
        with tempfile.TemporaryDirectory(prefix="millstream-configuration-") as directory, contextlib.chdir(directory):
            try:
                case()
                print(f"ok {name}", flush=True)
            except Exception:
                failed += 1
                print(f"FAILED {name}\n{traceback.format_exc()}", flush=True)
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
