"""The OpenAPI document passes a linter, and clients generated from it work."""

import contextlib
import json
import pathlib
import re
import secrets
import shutil
import subprocess
import sys
import tempfile

import server
from api import base, call, case

TOOLS = pathlib.Path(__file__).resolve().parent / "openapi"
TOOL_SECONDS_MAX = 300
PYTHON_GENERATOR = {
    "post_hooks": [],
    # The generator knows only one media type for bytes.
    "content_type_overrides": dict.fromkeys(["application/wasm", "application/yaml"], "application/octet-stream"),
}


def run(folder, *command, stdin="", code=0):
    done = subprocess.run(command, cwd=folder, input=stdin, capture_output=True, text=True, timeout=TOOL_SECONDS_MAX)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextlib.contextmanager
def project(program):
    """A temporary folder with the program, the node's document and the npm packages."""
    run(server.TESTS, "./setup", "openapi")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        shutil.copy(TOOLS / program, folder)
        (folder / "openapi.json").write_bytes(call("GET", "/openapi.json", ok=200).body)
        (folder / "node_modules").symlink_to(TOOLS / "node_modules")
        yield folder


@case
def the_document_passes_the_linter_and_a_broken_one_does_not():
    run(server.TESTS, "./setup", "openapi")
    document = call("GET", "/openapi.json", ok=200).json
    run(TOOLS, "node", "lint.js", stdin=json.dumps(document))
    del document["paths"]["/api/v1/topics/{topic}"]["get"]["parameters"]
    assert "path-parameters-defined" in run(TOOLS, "node", "lint.js", stdin=json.dumps(document), code=1)


@case
def a_generated_python_client_works():
    with project("client.py") as folder:
        (folder / "config.json").write_text(json.dumps(PYTHON_GENERATOR))
        options = "--path openapi.json --config config.json --output-path millstream_client --meta none"
        output = run(folder, sys.executable, "-m", "openapi_python_client", "generate", *options.split())
        # The generator cannot stream, so it omits that one body type of `produce`. It must omit nothing else.
        warnings = re.findall(r"^(?:WARNING|Unable).*\s+(.*)", output, re.MULTILINE)
        assert warnings == ["Unsupported content type application/x-ndjson"], output
        run(folder, sys.executable, "client.py", base(), f"http-{secrets.token_hex(6)}")


@case
def a_generated_typescript_client_works():
    with project("client.mts") as folder:
        # As a .ts file, the generated code is checked despite --skipLibCheck.
        run(folder, "node_modules/.bin/openapi-typescript", "openapi.json", "--output", "schema.ts")
        run(folder, "node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "client.mts")
        run(folder, "node", "client.mjs", base(), f"http-{secrets.token_hex(6)}")
