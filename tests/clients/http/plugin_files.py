"""Uploads the plugins of the first release, so that the suite needs no WebAssembly toolchain."""

import tarfile

import server
from api import call


def upload(name):
    """Returns the module's digest."""
    with tarfile.open(server.TESTS / "released/7a3e414/plugins.tar.xz") as archive:
        module = archive.extractfile(f"{name}.wasm").read()
    answer = call("POST", "/api/v1/modules", module, {"content-type": "application/wasm"})
    assert answer.status in (200, 201), answer.text
    return answer.json["sha256"]
