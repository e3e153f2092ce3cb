"""Runs SeaweedFS on loopback or in a test's own network namespace, as a real S3 server that verifies signatures."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator

from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, claim_port, until

SERVERS = ("master", "volume", "filer", "s3")
KEY_ID, SECRET_KEY = "tester", "secret-of-the-tester"
DIRECTORY_MODE = 1 << 31


class SeaweedFs:
    """It keeps its ports and its files while it is stopped. Its methods use the filer, which needs no signature."""

    def __init__(self, directory: pathlib.Path, host: str) -> None:
        ports = {name: claim_port() for name in SERVERS}
        self.port = ports["s3"]
        self.endpoint = f"http://{host}:{self.port}"
        self.filer = f"http://{host}:{ports['filer']}"
        self.log_file = directory / "weed.log"
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None
        self._command = [
            program(), "server", "-dir=.", f"-ip={host}", f"-ip.bind={host}", "-master.telemetry=false",
            "-master.volumeSizeLimitMB=256", "-volume.max=40", "-s3", "-s3.port.iceberg=0",
            f"-filer.localSocket={directory}/filer.sock", f"-s3.localSocket={directory}/s3.sock",
            *(f"-{name}.port={port}" for name, port in ports.items()), *(f"-{name}.port.grpc={claim_port()}" for name in SERVERS),
        ]  # fmt: skip

    def start(self) -> None:
        # It must see neither the user's own keys nor their settings.
        environment = {"HOME": str(self._directory), "AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        with self.log_file.open("ab") as log:
            self._process = subprocess.Popen(
                self._command, cwd=self._directory, env=environment, stdout=log, stderr=log, preexec_fn=harness._die_with_parent
            )
        until(lambda: _answers(f"{self.endpoint}/healthz"), "SeaweedFS is ready")

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def freeze(self) -> None:
        assert self._process
        self._process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        assert self._process
        self._process.send_signal(signal.SIGCONT)

    def keys(self, name: str, url: str) -> dict[str, str]:
        """The keys of a connection."""
        keys = {"url": url, "endpoint": self.endpoint, "access.key.id": KEY_ID, "secret.access.key": SECRET_KEY}
        return {f"{name}.{key}": value for key, value in keys.items()}

    def create_bucket(self, name: str) -> None:
        _request("POST", f"{self.filer}/buckets/{name}/")

    def objects(self, folder: str) -> dict[str, bytes]:
        """All objects below `BUCKET/FOLDER`, by their paths."""
        found = {}
        for entry in json.loads(self._read(f"{folder}/", "?limit=100000"))["Entries"] or []:
            path = entry["FullPath"].removeprefix("/buckets/")
            found |= self.objects(path) if entry["Mode"] & DIRECTORY_MODE else {path: self._read(path)}
        return found

    def _read(self, path: str, query: str = "") -> bytes:
        return _request("GET", f"{self.filer}/buckets/{urllib.parse.quote(path)}{query}")


def program() -> str:
    path = f"{os.environ['PATH']}{os.pathsep}{harness.ROOT / 'tests/.cache/seaweedfs/bin'}"
    found = shutil.which("weed", path=path)
    assert found, "SeaweedFS is missing: run tests/setup --install packages soak"
    return found


@contextlib.contextmanager
def seaweedfs(directory: pathlib.Path, host: str = "127.0.0.1") -> Iterator[SeaweedFs]:
    """Yields a new server, which keeps its files in `directory`."""
    directory.mkdir()
    store = SeaweedFs(directory, host)
    try:
        store.start()
        yield store
    except Exception as error:
        error.add_note(f"-- end of the log of SeaweedFS:\n{store.log_file.read_text(errors='replace')[-2000:]}")
        raise
    finally:
        store.kill()


def _answers(url: str) -> bool:
    with contextlib.suppress(urllib.error.URLError):
        _request("GET", url)
        return True
    return False


def _request(method: str, url: str) -> bytes:
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    request = urllib.request.Request(url, method=method, headers={"accept": "application/json"})
    with without_proxy.open(request, timeout=WAIT_SECONDS) as response:
        return response.read()
