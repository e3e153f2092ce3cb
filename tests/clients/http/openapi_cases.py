"""The OpenAPI document passes a linter, and clients generated from it work."""

import contextlib
import gzip
import hashlib
import json
import pathlib
import re
import secrets
import shutil
import subprocess
import sys
import tempfile

from tests.clients.http import routes
from tests.clients.http.api import base, call, case, slow_case
from tests.harness import server
from tests.harness.manual import Page

TOOLS = pathlib.Path(__file__).resolve().parent / "openapi"
TOOL_SECONDS_MAX = 300
JAVA_GENERATOR = "org.openapitools:openapi-generator-cli:7.27.0"
MODULE = server.ROOT / "demo/route-by-text.wasm"


def run(folder, *command, stdin="", code=0):
    done = subprocess.run(command, cwd=folder, input=stdin, capture_output=True, text=True, timeout=TOOL_SECONDS_MAX)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextlib.contextmanager
def project(*files):
    """A temporary folder with these files, the node's document and the npm packages."""
    run(server.TESTS, "./setup", "openapi")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for file in files:
            shutil.copy(TOOLS / file, folder)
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


def objects_in(value):
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from objects_in(item)


@case
def no_schema_demands_two_types_at_once():
    """A doc comment on an inlined enum gives such a schema. Only the generators for Go and Java refuse it, and they are slow cases."""
    document = call("GET", "/openapi.json", ok=200).json
    unions = [schema["allOf"] for schema in objects_in(document) if "allOf" in schema]
    assert unions
    for parts in unions:
        assert len({str(part["type"]) for part in parts if "type" in part}) <= 1, parts


def generator_arguments(generator):
    """The arguments that the manual gives this generator."""
    return Page("docs/guides/http-programs.md").inline(f"{generator} ").split()[1:]


def run_client(folder, *command):
    """A client checks its own records, and prints the digest of the module that it has uploaded."""
    name = f"http-{secrets.token_hex(6)}"
    # A custom section makes the module a new one.
    module = MODULE.read_bytes() + bytes([0, len(name) + 1, len(name)]) + name.encode()
    (folder / "module.wasm").write_bytes(module)
    (folder / "rows.csv.gz").write_bytes(gzip.compress(b"id,city\nc,Oslo\n"))

    output = run(folder, *command, base(), name)
    digest = hashlib.sha256(module).hexdigest()
    assert digest in output, output
    call("DELETE", f"/api/v1/modules/{digest}", ok=204)


@case
def a_generated_python_client_works():
    with project("client.py") as folder:
        # The hooks only format the code.
        (folder / "config.json").write_text(json.dumps({"post_hooks": []}))
        arguments = generator_arguments("openapi-python-client")
        output = run(folder, sys.executable, "-m", "openapi_python_client", *arguments, "--config", "config.json")

        # The generator may skip a content type, but no operation, response or model.
        warnings = re.findall(r"^(?:WARNING|Unable).*\s+(.*)", output, re.MULTILINE)
        assert all(warning.startswith(("Unsupported content type ", "Missing schema")) for warning in warnings), output
        generated = list(folder.glob("millstream_client/api/*/[a-z]*.py"))
        assert len(generated) == sum(map(len, routes.document()["paths"].values())), output

        run_client(folder, sys.executable, "client.py")


@case
def a_generated_typescript_client_works():
    with project("client.mts") as folder:
        # As a .ts file, the generated code is checked despite --skipLibCheck.
        run(folder, "node_modules/.bin/openapi-typescript", *generator_arguments("openapi-typescript"))
        run(folder, "node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "client.mts")
        run_client(folder, "node", "client.mjs")


@slow_case
def a_generated_go_client_works():
    with project("client.go", "go.mod", "go.sum") as folder:
        run(folder, "go", "tool", "oapi-codegen", *generator_arguments("oapi-codegen"))
        run_client(folder, "go", "run", "client.go")


@slow_case
def a_generated_java_client_works():
    with project("Client.java") as folder:
        run(folder, "mvn", "-q", "-B", "dependency:copy", f"-Dartifact={JAVA_GENERATOR}", "-DoutputDirectory=.")
        run(folder, "java", "-jar", *folder.glob("*.jar"), *generator_arguments("openapi-generator-cli"))

        library = folder / "millstream"
        run(library, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DincludeScope=compile")
        class_path = f"classes:{library}/target/dependency/*"
        run(folder, "javac", "-cp", class_path, "-d", "classes", "Client.java", *library.glob("src/main/**/*.java"))
        run_client(folder, "java", "-enableassertions", "-cp", class_path, "Client")
