"""Runs a test in its own namespaces, so that it can use the default ports and leaves no mount or process behind."""

import os
import pathlib
import signal
import subprocess
import sys

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
CACHE = REPOSITORY / "tests/.cache/install"
# Empty on the host. Each isolated process mounts its own tmpfs here.
SCRATCH = CACHE / "scratch"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def run(*command, **options):
    """Returns the standard output and error of a command that must succeed."""
    result = subprocess.run(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options
    )
    assert result.returncode == 0, f"{' '.join(map(str, command))} exited with {result.returncode}:\n{result.stdout}"
    return result.stdout


def as_root(*command):
    sudo = [] if os.geteuid() == 0 else ["sudo", "--preserve-env"]
    return [*sudo, "env", f"PATH={os.environ['PATH']}:{SYSTEM_PATH}", *command]


def spawn(script, *arguments, network=False):
    """Starts a script in this directory as root and as process 1. The script must call `enter` first."""
    SCRATCH.mkdir(parents=True, exist_ok=True)
    unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", *([] if network else ["--net"])]
    return subprocess.Popen(as_root(*unshare, sys.executable, "-Bu", REPOSITORY / "tests/install" / script, *arguments))


def enter():
    assert os.getpid() == 1, "start this script with tests/install/run"
    exit_on_sigterm()
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", SCRATCH)


def exit_on_sigterm():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
