"""Lets a test mount file systems, as root or through sudo.

The test runs in its own mount namespace. However it ends, the kernel removes its mounts and loop devices. Other tests
cannot inherit one of its mounts and keep the disk busy.
"""

import contextlib
import os
import pathlib
import shutil
import sys
import tempfile
from collections.abc import Iterator

from tests.install import isolation

ISOLATED = "MILLSTREAM_MOUNTS_ISOLATED"


def isolate() -> None:
    """Runs the calling script again as root in a new mount namespace, and returns there."""
    if os.environ.pop(ISOLATED, None):
        isolation.exit_on_sigterm()
        return

    if os.geteuid() != 0 and shutil.which("sudo") is None:
        sys.exit(f"{sys.argv[0]} mounts file systems, so it needs root or sudo")

    command = isolation.as_root(f"{ISOLATED}=1", "unshare", "--mount", sys.executable, "-Bu", *sys.argv)
    os.execvp(command[0], command)


@contextlib.contextmanager
def memory_folder(name: str, size_bytes: int) -> Iterator[pathlib.Path]:
    """Yields an empty tmpfs. Leaving the block discards it, with all that is mounted below it."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix=f"millstream-{name}-"))
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(folder.rmdir)
        isolation.run("mount", "-t", "tmpfs", "-o", f"size={size_bytes}", "tmpfs", folder)
        cleanup.callback(isolation.run, "umount", "--lazy", folder)
        yield folder
