"""One test per installation method. Each receives the build directory and runs in its own namespaces."""

import gzip
import pathlib
import re
import shutil
import sys

from confluent_kafka import Producer

from tests.harness.manual import Page
from tests.install import isolation, service_manager, usage
from tests.install.container_file import Image
from tests.install.debian_root import Root
from tests.install.fixtures import fixture
from tests.install.isolation import SCRATCH, run
from tests.install.tutorials import cluster, readme, security
from tests.install.usage import listening, passed, running, succeeds

UNIT = "/usr/lib/systemd/system/millstream.service"
ENABLED = "/etc/systemd/system/multi-user.target.wants/millstream.service"
CONFIGURATION = "/etc/millstream/server.properties"
DATA = "/var/lib/millstream"
BINARY_BYTES_MAX = 100 << 20


def archive(dist):
    run("sha256sum", "--check", "SHA256SUMS", cwd=dist)
    root = Root("archive")
    install_archive(root, *dist.glob("*.tar.gz"))
    check_files(root, "/usr/local")
    passed("binary with function names, completions, man page, licenses; systemd-analyze verify")
    command = root.command("millstream", "demo", "--data-dir", "/tmp/demo", user="nobody:nogroup")
    with running(command, lambda: succeeds(root.command("millstream", "health"))):
        usage.check_demo()
    passed("`millstream demo` produces results from / as an ordinary user")


def install_archive(root, file):
    """Runs the commands of the manual. No systemd runs, so the test starts the unit itself."""
    (root / "srv/dist").mkdir()
    shutil.copy(file, root / "srv/dist")
    with Page("docs/start/install.md") as page:
        # `run` has the cargo command and `readme` the demo. The root has no apt and no container engine.
        page.skip("cargo install", "millstream demo", "apt install", "docker build", "docker run", "daemon-reload")
        for text in ("tar ", "useradd", "install -D", "enable --now"):
            root.run("bash", "-c", page.take(text).removeprefix("sudo ").replace(" --now", ""), directory="/srv")
        assert (root / ENABLED).is_symlink()
        # systemd creates the unit's StateDirectory.
        root.run("install", "--directory", "--owner=millstream", "--group=millstream", DATA)
        with service_manager.simulated(root, f"/usr/local{UNIT.removeprefix('/usr')}"):
            assert "ready" in root.run("bash", "-c", page.take("millstream health"))
    assert (root / DATA / "log/meta.properties").is_file()
    passed("the manual's commands install the archive as a service")


def deb(dist):
    root = Root("deb")
    package = root.add(*dist.glob("*.deb"))
    root.run("dpkg", "--install", package)
    assert root.run("dpkg", "--verify", "millstream") == ""
    assert root.run("stat", "--format=%U:%G %a", DATA) == "millstream:millstream 750\n"
    assert (root / ENABLED).is_symlink()
    check_files(root, "/usr")
    passed("install creates the user and directories and enables the unit; systemd-analyze verify")

    with service_manager.simulated(root, UNIT):
        assert {address.rpartition(":")[0] for address in listening()} == {"127.0.0.1"}, listening()
        passed("start sends READY=1 and listens on loopback only")
        usage.write_records()
        usage.check_records()
        usage.check_page("topics/installed/messages", *usage.VALUES)
        passed("a Kafka client, the HTTP API and the web UI see the same records")
    passed("stop sends STOPPING=1 and exits with 0")

    edited = (root / CONFIGURATION).read_text() + "num.partitions=2\n"
    (root / CONFIGURATION).write_text(edited)
    root.run("systemctl", "disable", "millstream")
    root.run("dpkg", "--install", package)
    assert (root / CONFIGURATION).read_text() == edited and not (root / ENABLED).is_symlink()
    passed("upgrade keeps the edited configuration and leaves a disabled unit disabled")

    root.run("systemctl", "enable", "millstream")
    root.run("dpkg", "--remove", "millstream")
    assert not (root / "usr/bin/millstream").exists() and (root / CONFIGURATION).read_text() == edited
    root.run("dpkg", "--install", package)
    with service_manager.simulated(root, UNIT):
        usage.check_records()
    passed("remove keeps configuration and data; a new installation serves the records")

    root.run("dpkg", "--purge", "millstream")
    left = root.run("find", "/etc", "/usr", "/var", "-name", "*millstream*")
    assert left == "", left
    passed("purge deletes all files, including the data")


def container(dist):
    volume = SCRATCH / "volume"
    image = Image(dist / "Containerfile", Root("first"))
    image.mount(volume)
    assert not succeeds(image.health_check())
    with running(image.entry_point(), lambda: succeeds(image.health_check())):
        public = {address for address in listening() if not address.startswith("127.")}
        assert public == {f"0.0.0.0:{port}" for port in image.settings["EXPOSE"].split()}, public
        usage.write_records()
        usage.check_records()
    assert (volume / "log/meta.properties").stat().st_uid == 10001
    passed("runs as an ordinary user on a read-only root; the health check fails before the start and passes after")

    image = Image(dist / "Containerfile", Root("second"))
    image.mount(volume)
    command = image.entry_point(
        MILLSTREAM_LISTENERS="INTERNAL://0.0.0.0:29092,PLAINTEXT://0.0.0.0:9092",
        MILLSTREAM_ADVERTISED_LISTENERS="INTERNAL://127.0.0.2:29092,PLAINTEXT://127.0.0.1:9092",
        MILLSTREAM_LISTENER_SECURITY_PROTOCOL_MAP="INTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    )
    with running(command, lambda: succeeds(image.health_check())):
        usage.check_records()
        cluster = Producer({"bootstrap.servers": "127.0.0.1:29092"}).list_topics(timeout=usage.WAIT_SECONDS_MAX)
        assert [(broker.host, broker.port) for broker in cluster.brokers.values()] == [("127.0.0.2", 29092)]
    passed("a new container with two advertised listeners serves the records on the volume")


def systemd(dist):
    root = Root("systemd")
    package = root.add(*dist.glob("*.deb"))
    with service_manager.booted(root) as inside:

        def show(name):
            return inside("systemctl", "show", "--value", f"--property={name}", "millstream").strip()

        inside("dpkg", "--install", package)
        assert show("ActiveState") == "active"
        first = show("MainPID")
        assert "NoNewPrivs:\t1" in inside("cat", f"/proc/{first}/status")
        assert inside("findmnt", "--task", first, "--noheadings", "--output=VFS-OPTIONS", "/").startswith("ro,")
        usage.write_records()
        usage.check_processor()
        passed("install starts the service; records and a processor work in its sandbox")

        inside("dpkg", "--install", package)
        assert show("MainPID") not in ("0", first)
        usage.check_records()
        passed("upgrade restarts the service")

        inside("systemctl", "kill", "--signal=KILL", "millstream")
        usage.wait_for("the restart", lambda: show("NRestarts") == "1" and show("ActiveState") == "active")
        usage.check_records()
        passed("the service restarts after a crash")

        inside("dpkg", "--remove", "millstream")
        assert show("ActiveState") == "inactive" and not listening()
        inside("dpkg", "--install", package)
        usage.check_records()
        passed("remove stops the service; a new installation starts it with its data")


def cargo(home):
    # The binary runs in a root that contains nothing else of this project, so it can write to / as well.
    root = Root("cargo")
    binary = root.add(home / ".cargo/bin/millstream")
    with running(root.command(binary, "demo"), lambda: succeeds(root.command(binary, "health"))):
        usage.check_demo()
        passed("`millstream demo` produces results from /")
        usage.check_page("processors", "flight-delays", "stock-prices")
        passed("the web UI shows the demo's processors")


def check_files(root, prefix):
    binary = root / prefix / "bin/millstream"
    sections = run("readelf", "--sections", "--wide", binary)
    assert ".symtab" in sections, "backtraces would have no function names"
    assert ".debug_info" not in sections
    assert binary.stat().st_size <= BINARY_BYTES_MAX, binary.stat().st_size
    share = root / prefix / "share"
    root.run("bash", "-ec", f". {prefix}/share/bash-completion/completions/millstream; complete -p millstream")
    assert next(share.glob("zsh/*/_millstream")).read_text().startswith("#compdef millstream")
    assert "complete -c millstream" in (share / "fish/vendor_completions.d/millstream.fish").read_text()
    assert b".TH " in gzip.decompress((share / "man/man1/millstream.1.gz").read_bytes())
    assert f"log.dirs={DATA}/log" in (share / "millstream/server.properties").read_text()
    licenses = "".join(path.read_text() for path in share.glob("doc/millstream/licenses/*.txt"))
    for library in ("tokio", "wasmtime", "zstd-sys", "wit-bindgen", "react", "uplot"):
        assert re.search(rf"^{library} \d", licenses, re.MULTILINE), f"no license for {library}"
    # A misspelled setting causes only a warning, so any message about the unit is a failure.
    messages = root.run("systemd-analyze", "verify", "--man=no", f"{prefix}/lib/systemd/system/millstream.service")
    assert "millstream" not in messages, messages


if __name__ == "__main__":
    isolation.enter()
    run("ip", "link", "set", "lo", "up")
    functions = (archive, deb, container, fixture, systemd, cargo, readme, cluster, security)
    scenarios = {scenario.__name__: scenario for scenario in functions}
    scenarios[sys.argv[1]](pathlib.Path(sys.argv[2]))
