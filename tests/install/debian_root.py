"""A minimal root file system of the host's release. Run as a script, this file creates the cached image."""

import os
import platform
import shlex
import shutil
import subprocess

from tests.install import isolation
from tests.install.isolation import CACHE, SCRATCH, SYSTEM_PATH, run

RELEASE = platform.freedesktop_os_release()
CODENAME = RELEASE.get("VERSION_CODENAME", "unknown")
# The root has no apt, so it needs what the package depends on. The image's name has them, so that a change makes a new one.
PACKAGES = ("systemd", "ca-certificates")
IMAGE = CACHE / f"{CODENAME}-{platform.machine()}-{'-'.join(PACKAGES)}.tar"
DOWNLOAD_ATTEMPTS_MAX = 3


class Root:
    """A fresh copy of the image."""

    def __init__(self, name):
        self.path = SCRATCH / name
        self.path.mkdir()
        run("tar", "--extract", "--numeric-owner", "--file", IMAGE, "--directory", self.path)
        run("mount", "-t", "proc", "proc", self / "proc")

    def __truediv__(self, path):
        return self.path / path.lstrip("/")

    def command(self, *words, user="0:0", directory="/", environment=None):
        variables = [f"{name}={value}" for name, value in {"PATH": SYSTEM_PATH, **(environment or {})}.items()]
        return ["chroot", f"--userspec={user}", self.path, "env", "-i", f"--chdir={directory}", *variables, *words]

    def run(self, *words, **options):
        return run(*self.command(*words, **options))

    def add(self, file):
        """Copies a file into the root and returns its path there."""
        shutil.copy(file, self / "srv")
        return f"/srv/{file.name}"


def mirror():
    """Returns the mirror from which apt installs the host's own release, or None if apt has no package lists."""
    filters = [f"Origin: {RELEASE['ID'].capitalize()}", f"Codename: {CODENAME}", "Component: main"]
    found = subprocess.check_output(["apt-get", "indextargets", "--format", "$(REPO_URI)", *filters], text=True)
    return next(iter(found.split()), None)


def proxies():
    settings = run("apt-config", "shell", "http_proxy", "Acquire::http::Proxy", "https_proxy", "Acquire::https::Proxy")
    return dict(setting.split("=", 1) for setting in shlex.split(settings) if "://" in setting)


def create_image():
    if not mirror():
        subprocess.run(["apt-get", "update", "-qq"], check=False)
    assert mirror(), f"apt has no source for {RELEASE['ID']} {CODENAME}"
    for attempt in range(1, DOWNLOAD_ATTEMPTS_MAX + 1):
        target = SCRATCH / f"attempt-{attempt}"
        options = ["--variant=minbase", f"--include={','.join(PACKAGES)}", "--exclude=apt"]
        try:
            run("debootstrap", *options, CODENAME, target, mirror(), env=proxies() | dict(os.environ))
            break
        except AssertionError as error:
            if attempt == DOWNLOAD_ATTEMPTS_MAX:
                raise
            print(f"retrying: {error}")
    unused = [f"--exclude=./{path}/*" for path in ("var/cache/apt", "var/lib/apt", "usr/share/locale")]
    partial = IMAGE.with_suffix(".partial")
    run("tar", "--create", "--numeric-owner", "--one-file-system", *unused, "--file", partial, "-C", target, ".")
    partial.rename(IMAGE)


if __name__ == "__main__":
    isolation.enter()
    create_image()
