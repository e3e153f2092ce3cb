"""Makes modules of JavaScript texts with the committed interpreter, and tests them with `millstream wasm test`."""

import gzip
import json
import os

from tests.harness.plugin_projects import ROOT, wasm

SDK = ROOT / "plugins/sdk/javascript"
INTERPRETER = gzip.decompress((SDK / "interpreter.wasm.gz").read_bytes())


def sized(data):
    """The length in LEB128, and then the bytes."""
    prefix = bytearray()
    length = len(data)
    while length >= 0x80:
        prefix.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*prefix, length]) + data


def module(folder, code, step=None):
    """A step becomes a module of its own, so that a test can choose the records of each call."""
    if not step:
        path = folder / "script.js"
        path.write_bytes(code.encode())
        return path

    return interpreted(folder, {"file": "script", "step": step}, code)


def interpreted(folder, header, code):
    program = f"{json.dumps(header)}\n{code}".encode()

    path = folder / "script.wasm"
    path.write_bytes(INTERPRETER + b"\0" + sized(sized(b"millstream-program") + program))
    return path


def run_file(folder, component, file):
    """Returns the command's output in a list if it fails, and otherwise an empty list."""
    ended = wasm("test", component, file, env={**os.environ, "XDG_CACHE_HOME": str(folder / "cache")})
    return [ended.stdout + ended.stderr] if ended.returncode else []


def run(folder, component, *tests, **deployment):
    """Each test is a list of steps."""
    named = [{"name": f"test {number}", "steps": steps} for number, steps in enumerate(tests)]
    file = folder / "steps.yaml"
    file.write_text(json.dumps({"deployment": deployment, "tests": named}, ensure_ascii=False))
    return run_file(folder, component, file)
