#!/usr/bin/env python3
"""Collects the license texts of third-party libraries.

Run this file after `npm ci` in web-ui to regenerate web-ui-licenses.txt. That file is committed so that packaging needs no Node.
plugins/javascript-interpreter runs it with the argument `interpreter`, which regenerates interpreter-licenses.txt.
"""

import re
import sys
from collections import defaultdict
from pathlib import Path

from libraries import ROOT, Library, interpreter_packages, web_ui_packages

WEB_UI_NOTICES = ROOT / "packaging/web-ui-licenses.txt"
INTERPRETER_NOTICES = ROOT / "packaging/interpreter-licenses.txt"
# License files that are in a library's repository, but not in its published package.
UNPUBLISHED_LICENSES = ROOT / "packaging/licenses"
LICENSE_FILE = re.compile(r"(un|mit-|apache-)?licen[sc]e|copying|copyright|notice", re.IGNORECASE)
SOURCE_SUFFIXES = (".rs", ".c", ".h", ".js", ".mjs", ".ts")
# Crates that are published without a license file, by the start of their name, and a crate that has the same one.
SAME_LICENSE = {
    "asn1-rs-": "asn1-rs",
    "cranelift-": "wasmtime",
    "jsonschema-": "jsonschema",
    "pulley-": "wasmtime",
    "uuid-simd": "vsimd",
    "wasmtime-": "wasmtime",
}
# The rest of Vite's license file covers code that runs only at build time.
VITE_APPENDIX = "# Licenses of bundled dependencies"
RULE = "=" * 80


def license_texts(directory: Path) -> list[str]:
    """Searches subdirectories too, because vendored code has its own license files."""
    files = [
        path
        for path in sorted(directory.rglob("*"))
        if LICENSE_FILE.match(path.name) and path.suffix not in SOURCE_SUFFIXES and path.is_file()
    ]
    return [path.read_text("utf-8", "replace").partition(VITE_APPENDIX)[0].strip("\n") for path in files]


def render(title: str, libraries: list[Library]) -> str:
    """Returns each distinct text once, below the libraries that it covers. Exits if a required text is missing."""
    directories = {library.name: library.directory for library in libraries}
    covered: defaultdict[str, list[Library]] = defaultdict(list)
    for library in sorted(set(libraries)):
        same = next((name for start, name in SAME_LICENSE.items() if library.name.startswith(start)), library.name)
        folders = [library.directory, UNPUBLISHED_LICENSES / same, directories.get(same, library.directory)]
        texts = next(filter(None, map(license_texts, folders)), [])
        if not texts and library.license == "MIT/Apache-2.0":
            texts = [(ROOT / "LICENSE").read_text("utf-8").strip("\n")]
        if not texts and library.license == "0BSD":
            texts = ["The BSD Zero Clause License does not require a notice."]
        if not texts:
            raise SystemExit(f"{library} has no license file in {library.directory}")
        for text in dict.fromkeys(texts):
            covered[text].append(library)
    sections = ["\n".join([RULE, *map(str, users), RULE, "", text]) for text, users in covered.items()]
    return "\n\n".join([title, *sections]) + "\n"


def listed(notices: str) -> set[str]:
    """Returns the libraries named in the output of `render`."""
    return {line for heading in notices.split(f"\n{RULE}\n")[1::2] for line in heading.splitlines()}


def committed(file: Path, libraries: list[Library], remedy: str) -> str:
    """Returns committed notices. Exits if they do not match the libraries of the lock file."""
    text = file.read_text("utf-8")
    if changed := listed(text) ^ set(map(str, libraries)):
        raise SystemExit(f"{file.name} is out of date for {', '.join(sorted(changed))}: run {remedy}")
    return text


def web_ui() -> str:
    return committed(WEB_UI_NOTICES, web_ui_packages(), "`npm ci` in web-ui, then packaging/notices.py")


def interpreter() -> str:
    return committed(INTERPRETER_NOTICES, interpreter_packages(), "plugins/javascript-interpreter")


if __name__ == "__main__":
    if sys.argv[1:] == ["interpreter"]:
        TITLE = "Licenses of the libraries in Millstream's JavaScript interpreter"
        INTERPRETER_NOTICES.write_text(render(TITLE, interpreter_packages()), "utf-8")
    else:
        WEB_UI_NOTICES.write_text(render("Licenses of the libraries in Millstream's web UI", web_ui_packages()), "utf-8")
