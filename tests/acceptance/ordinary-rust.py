#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Checks that ordinary Rust works in a plugin, with common crates and their default features. Needs the target wasm32-wasip2."""

import pathlib
import shutil
import subprocess
import sys
import tempfile

from tests.acceptance.compiled_guests import check_ordinary_code, check_simulated_clock, deployed
from tests.acceptance.processing import Report
from tests.harness import plugin_projects

SOURCE = pathlib.Path(__file__).resolve().with_suffix("") / "commands.rs"
TARGET = "wasm32-wasip2"
DEPENDENCIES = """[dependencies]
chrono = "0.4"
rand = "0.9"
regex = "1"
uuid = { version = "1", features = ["v4"] }
"""


def check_without_the_target(report, project, environment):
    """Builds the template with a compiler that reports no standard library for WASI."""
    compiler = project / "rustc"
    compiler.write_text(f'#!/bin/sh\ncase "$*" in *{TARGET}*) exit 1 ;; esac\nexec rustc "$@"\n')
    compiler.chmod(0o755)

    component = project / "bare.wasm"
    ended = plugin_projects.wasm("build", project, "--output-file", component, env={**environment, "RUSTC": str(compiler)})
    is_right = ended.returncode == 0 and f"rustup target add {TARGET}" in ended.stderr and b"wasi:" not in component.read_bytes()
    report.case("a machine without the target still builds", [] if is_right else [ended.stderr], 1)


def check_plain_cargo(report, project, environment, component):
    subprocess.run(["cargo", "build", "--quiet", "--release", "--target", TARGET], cwd=project, env=environment, check=True)

    linked = pathlib.Path(environment["CARGO_TARGET_DIR"]) / TARGET / "release" / "plugin.wasm"
    report.case("cargo alone gives the same component", [] if linked.read_bytes() == component.read_bytes() else ["they differ"], 1)


def main():
    report = Report()
    environment = plugin_projects.environment("rust")
    with tempfile.TemporaryDirectory(prefix="millstream-ordinary-rust-") as temporary:
        directory = pathlib.Path(temporary)
        project = directory / "project"
        plugin_projects.succeed("init", project, "--language", "rust")
        check_without_the_target(report, project, environment)

        manifest = project / "Cargo.toml"
        manifest.write_text(manifest.read_text().replace("[dependencies]\n", DEPENDENCIES))
        shutil.copyfile(SOURCE, project / "src" / "lib.rs")
        component = plugin_projects.build("rust", project)
        check_plain_cargo(report, project, environment, component)

        check_simulated_clock(report, component)
        with deployed(directory / "node", component, report) as guest:
            check_ordinary_code(guest, component)
            guest.expect("mask card 1234", "card #")
            guest.expect("panic", "rejected: ", "out of cheese", "src/lib.rs:")
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
