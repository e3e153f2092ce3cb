#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that the HTTP API and the command line reject invalid modules with a reason and store nothing.

    wasm-refusals.py

The cases are files that are not WebAssembly, a core module, a missing export, unknown imports, a plugin of the wrong
kind and an oversized module.
"""

import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from tests.acceptance import processing
from tests.acceptance.processing import Report, wait_for_http
from tests.feed import deployments
from tests.harness import server as harness
from tests.harness.api_client import Problem

CORE_MODULE = b"\0asm\x01\0\0\0"
COMPONENT = b"\0asm\x0d\0\x01\0"
MODULE_BYTES_MAX = 64 << 20


def importing_more(component, name):
    """Appends an import of a resource type, because that needs no index of an earlier definition."""
    imported = bytes([1, 0, len(name)]) + name.encode() + bytes([3, 1])
    return component + bytes([10, len(imported)]) + imported


REFUSED = [
    ("no Wasm", b"#!/bin/sh\necho hello\n", ["not WebAssembly"]),
    ("an empty file", b"", ["not WebAssembly"]),
    ("cut off within the header", COMPONENT[:6], ["WebAssembly"]),
    ("a core module", CORE_MODULE, ["core module", "component"]),
    ("a component without exports", COMPONENT, ["export", "millstream:plugin/"]),
    ("a component that is damaged", COMPONENT + bytes([7, 200, 1, 0x42]), ["component"]),
]


def refused_by_http(api, data, words):
    try:
        status, response = api.call("POST", "/api/v1/modules", data, content_type="application/wasm")
        return [f"{status}, not refused: {response}"]
    except Problem as problem:
        wrong = [f"the error lacks {word!r}: {problem}" for word in words if word not in str(problem)]
        if not 400 <= problem.status < 500:
            wrong.append(f"the status is {problem.status}")
        if api.get_or_none(f"/api/v1/modules/{hashlib.sha256(data).hexdigest()}") is not None:
            wrong.append("the rejected module was stored")
        return wrong


def command_line(server, *arguments):
    environment = dict(os.environ, MILLSTREAM_URL=server.http, NO_COLOR="1")
    return subprocess.run(
        [harness.binary(), "wasm", *arguments], capture_output=True, text=True, timeout=120, env=environment
    )


def refused_by_command_line(server, path, words):
    result = command_line(server, "upload", str(path))
    lines = result.stderr.strip().splitlines()
    wrong = [f"the error lacks {word!r}: {result.stderr}" for word in words if word not in result.stderr]
    if (result.returncode, result.stdout, len(lines)) != (1, "", 1):
        wrong.append(f"exited with {result.returncode}, {result.stdout!r} and {len(lines)} lines: {result.stderr}")
    return wrong


def too_large(server):
    """The API must respond without reading the body."""
    connection = server.http_connection()
    connection.putrequest("POST", "/api/v1/modules")
    connection.putheader("content-type", "application/wasm")
    connection.putheader("content-length", str(MODULE_BYTES_MAX + 1))
    connection.endheaders()
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    return [] if response.status == 413 and "body_too_large" in text else [f"{response.status}: {text}"]


def wrong_kind(api):
    """A validator is a valid module but cannot run as a processor."""
    deployments.create_topic(api, "input", {})
    digest = deployments.upload(api, processing.plugin("required-fields"))
    spec = {
        "module": digest,
        "input": "input",
        "from": "earliest",
        "output": "output",
        "window": {"type": "tumbling", "size_ms": 1000, "grace_ms": 0},
        "emit": "update",
        "config": {"fields": "a"},
    }
    wrong = []
    for name, changed, words in [
        ("wrong-kind", {}, ["validator"]),
        ("unknown-module", {"module": "0" * 64}, ["0" * 64]),
    ]:
        try:
            status, _ = api.call("PUT", f"/api/v1/processors/{name}", {**spec, **changed})
            wrong.append(f"{name}: {status}, not refused")
        except Problem as problem:
            wrong += [f"{name}: the error lacks {word!r}: {problem}" for word in words if word not in str(problem)]
    left = [one["name"] for one in api.get("/api/v1/topics")["topics"]]
    if "output" in left or api.get("/api/v1/processors")["processors"]:
        wrong.append(f"a rejected deployment left a topic or processor: {left}")
    return wrong


def main():
    directory = pathlib.Path(tempfile.mkdtemp(prefix="millstream-refusals-"))
    server = harness.make("millstream", directory / "node")
    report = Report()
    try:
        # Build before connecting: the first build can outlast the idle timeout.
        plugin = processing.plugin("required-fields").read_bytes()
        server.start()
        api = wait_for_http(server)
        more = ("a plugin with an unknown import", importing_more(plugin, "oracle"), ["imports oracle"])
        http = ("a plugin that imports WASI's HTTP", importing_more(plugin, "wasi:http/types@0.2.0"), ["wasi:http/types", "clocks"])
        for name, data, words in [*REFUSED, more, http]:
            path = directory / "module.wasm"
            path.write_bytes(data)
            report.case(f"{name}, by HTTP", refused_by_http(api, data, words), "1 module")
            report.case(f"{name}, by the command line", refused_by_command_line(server, path, words), "1 module")
        report.case("too large", too_large(server), "1 module")
        report.case("wrong plugin kind", wrong_kind(api), "2 deployments")
        server.stop()
    except (harness.ServerError, subprocess.SubprocessError, Problem) as error:
        report.case("the node", [str(error)], "nothing")
    finally:
        server.kill()
        if report.failed:
            print(server.log_tail())
        shutil.rmtree(directory, ignore_errors=True)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
