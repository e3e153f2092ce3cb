"""Uploads plugins. Those of the first release need no WebAssembly toolchain, and show that released modules still run."""

import subprocess
import tarfile

from tests.clients.http.api import call
from tests.harness import server


def upload(name):
    """Returns the module's digest."""
    with tarfile.open(server.TESTS / "released/7a3e414/plugins.tar.xz") as archive:
        return send_module(archive.extractfile(f"{name}.wasm").read())


def upload_example(name):
    """Uploads a plugin that is newer than the first release, and builds it if it is missing."""
    path = server.TESTS.parent / f"target/plugins/{name}.wasm"
    if not path.exists():
        subprocess.run(["cargo", "xtask", "plugins"], cwd=server.TESTS.parent, check=True, stdout=subprocess.DEVNULL)
    return send_module(path.read_bytes())


def send_module(module):
    answer = call("POST", "/api/v1/modules", module, {"content-type": "application/wasm"})
    assert answer.status in (200, 201), answer.text
    return answer.json["sha256"]
