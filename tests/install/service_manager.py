"""Runs the installed unit, either by emulating systemd or by booting the root file system."""

import configparser
import contextlib
import os
import pathlib
import shlex
import socket
import subprocess

from tests.install.isolation import SYSTEM_PATH, run
from tests.install.usage import WAIT_SECONDS_MAX, http, running, succeeds, wait_for


@contextlib.contextmanager
def simulated(root, unit_file):
    """Runs the unit's command as the unit's user and checks its notifications. Sandbox settings are not applied."""
    unit = configparser.ConfigParser(interpolation=None)
    unit.read_string((root / unit_file).read_text())
    service = unit["Service"]
    assert service["Type"] == "notify"
    command = root.command(
        *shlex.split(service["ExecStart"]),
        user=f"{service['User']}:{service['Group']}",
        directory=service["WorkingDirectory"],
        environment={"NOTIFY_SOCKET": "/run/notify"},
    )
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as listener:
        # The absolute path can exceed the length limit of a socket address.
        with contextlib.chdir(root / "run"):
            listener.bind("notify")
        (root / "run/notify").chmod(0o777)
        with running(command, lambda: b"READY=1" in listener.recv(4096).split(), umask=int(service["UMask"], 8)):
            http("/health/ready")
            yield
        wait_for("STOPPING=1", lambda: b"STOPPING=1" in listener.recv(4096).split())
    (root / "run/notify").unlink()


@contextlib.contextmanager
def booted(root):
    """Boots the root with systemd-nspawn and yields a function that runs a command in it."""
    run("umount", root / "proc")
    # Hide the host's service manager from systemd-nspawn.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    options = ["--boot", "--quiet", "--register=no", "--keep-unit", "--console=read-only", "--link-journal=no"]
    with control_groups() as groups:
        machine = subprocess.Popen(
            ["systemd-nspawn", *options, "--resolv-conf=off", "--directory", root.path],
            stdout=subprocess.DEVNULL,
            preexec_fn=lambda: [(group / "cgroup.procs").write_text("0") for group in groups],
        )
        try:
            find_init = ["pgrep", "--exact", "--parent", str(machine.pid), "systemd"]
            wait_for("systemd to start", lambda: machine.poll() is not None or succeeds(find_init))
            enter = ["nsenter", "--all", "--target", run(*find_init).strip(), "env", "-i", f"PATH={SYSTEM_PATH}"]
            wait_for("the boot", lambda: succeeds([*enter, "systemctl", "is-active", "multi-user.target"]))
            try:
                yield lambda *command: run(*enter, *command)
            except Exception:
                print(run(*enter, "journalctl", "--unit=millstream"))
                raise
        finally:
            machine.terminate()
            machine.wait(WAIT_SECONDS_MAX)


@contextlib.contextmanager
def control_groups():
    """Yields a new child of the current control group in each hierarchy that systemd uses to track processes."""
    base = pathlib.Path("/sys/fs/cgroup")
    current = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    is_hybrid = (base / "unified").exists()
    mounts = {"": base / "unified", "name=systemd": base / "systemd"} if is_hybrid else {"": base}
    name = f"millstream-install-{os.urandom(4).hex()}"
    groups = [mount / current[hierarchy].lstrip("/") / name for hierarchy, mount in mounts.items()]
    run("mkdir", *groups)
    try:
        yield groups
    finally:
        wait_for("empty control groups", lambda: all(not group.exists() or remove(group) for group in groups))


def remove(group):
    return succeeds(["find", group, "-type", "d", "-delete"])
