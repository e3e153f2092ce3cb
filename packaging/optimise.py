#!/usr/bin/env python3
"""Builds target/packaged/millstream with link-time and profile-guided optimisation.

It builds a binary that counts its branches, runs tests/bench/training.py on it, and builds again with the counts.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from libraries import ROOT, output

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
BINARY, PROFILE = TARGET / "packaged/millstream", TARGET / "packaged/millstream.profdata"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--profile", type=Path, metavar="FILE", help="skip the training, and use the counts of an earlier run on this commit")
    profile = parser.parse_args().profile or train()
    if not profile.is_file():
        sys.exit(f"{profile} does not exist")
    BINARY.parent.mkdir(parents=True, exist_ok=True)
    # Otherwise LLVM optimises all but the hottest code for size, and LLD scatters the hot functions among the others.
    flags, link_flag = [f"-Cprofile-use={profile.resolve()}", "-Cllvm-args=-pgso=false"], "-Clink-arg=-Wl,-z,keep-text-section-prefix"
    shutil.copy(build(flags, link_flag), BINARY)
    print(BINARY)


def train() -> Path:
    # What can be missing fails before the long build.
    run("rustup", "component", "add", "llvm-tools")
    run(ROOT / "tests/setup", "kafka", "python", "go")
    # The counters are in place before the link, so optimising there would only take time.
    counting = build(["-Cprofile-generate"], "-Copt-level=0")
    with tempfile.TemporaryDirectory(prefix="millstream-profile-") as counts:
        run(ROOT / "tests/bench/training.py", MILLSTREAM=str(counting), LLVM_PROFILE_FILE=f"{counts}/%m.profraw")
        tools = Path(output("rustc", "--print", "target-libdir").strip()).with_name("bin")
        PROFILE.parent.mkdir(parents=True, exist_ok=True)
        run(tools / "llvm-profdata", "merge", "--output", PROFILE, counts)
    return PROFILE


def build(flags: list[str], link_flag: str) -> Path:
    # With a named target, the flags do not apply to build scripts and macros, so both builds share them.
    host = output("rustc", "--print", "host-tuple").strip()
    encoded = "\x1f".join([*os.environ.get("RUSTFLAGS", "").split(), *flags])
    options = ["--locked", "--profile=packaged", f"--target={host}", "--package=millstream", "--bin=millstream"]
    run("cargo", "rustc", *options, "--", link_flag, CARGO_ENCODED_RUSTFLAGS=encoded)
    return TARGET / host / "packaged/millstream"


def run(*command: str | Path, **environment: str) -> None:
    if code := subprocess.run(command, cwd=ROOT, env=os.environ | environment, check=False).returncode:
        sys.exit(f"`{' '.join(map(str, command))}` failed with exit code {code}")


if __name__ == "__main__":
    main()
