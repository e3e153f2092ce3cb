#!/usr/bin/env python3
"""Packages the release binary, or the one that MILLSTREAM names, as a tar.gz, a .deb and a container file.

The same binary and commit give the same bytes. File times come from SOURCE_DATE_EPOCH or the last commit.
"""

import argparse
import gzip
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import libraries
import notices
from libraries import ROOT, output

PACKAGING = ROOT / "packaging"
UNIT = "lib/systemd/system/millstream.service"
DOCUMENTS = "share/doc/millstream"
ENTRY_POINT = "share/millstream/container-entry-point"
COMPLETIONS = {
    "bash": "share/bash-completion/completions/millstream",
    "fish": "share/fish/vendor_completions.d/millstream.fish",
    "zsh": "share/zsh/site-functions/_millstream",
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--output", type=Path, default=ROOT / "dist", metavar="DIR", help="default: dist")
    destination = parser.parse_args().output.resolve()
    target = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
    binary = Path(os.environ.get("MILLSTREAM") or target / "release/millstream").resolve()
    if not binary.is_file():
        sys.exit(f"{binary} does not exist: run `make release`, or set MILLSTREAM to the path of a binary")
    os.umask(0o022)
    os.environ.setdefault("SOURCE_DATE_EPOCH", source_time())
    version = output(binary, "--version").split()[1]
    destination.mkdir(parents=True, exist_ok=True)
    # Packages of an earlier version would match the wildcards in the install commands.
    for pattern in ("millstream-*-linux-*.tar.gz", "millstream_*_*.deb"):
        for stale in destination.glob(pattern):
            stale.unlink()
    with tempfile.TemporaryDirectory(prefix="millstream-package-") as scratch:
        prefix = Path(scratch, f"millstream-{version}-linux-{platform.machine()}")
        stage(binary, prefix)
        container_file = destination / "Containerfile"
        write(container_file, template("Containerfile.in", NAME=prefix.name, VERSION=version))
        built = [build_archive(prefix, destination), container_file]
        if shutil.which("dpkg-shlibdeps"):
            built.append(build_deb(prefix, version, destination))
        else:
            print("skipping the .deb: dpkg-dev is not installed", file=sys.stderr)
        write(destination / "SHA256SUMS", output("sha256sum", *(path.name for path in built), cwd=destination))
        for path in built:
            print(f"{path.stat().st_size:>12,} bytes  {path}")
        print(f"{(prefix / 'bin/millstream').stat().st_size:>12,} bytes  the installed binary")


def stage(binary: Path, prefix: Path) -> None:
    """Lays out the files as they are installed below /usr/local."""
    stripped = prefix / "bin/millstream"
    stripped.parent.mkdir(parents=True)
    strip(binary, stripped)
    stripped.chmod(0o755)
    for shell, script in COMPLETIONS.items():
        write(prefix / script, output(stripped, "completions", shell))
    write(prefix / "share/man/man1/millstream.1.gz", gzip.compress(output(stripped, "man").encode(), mtime=0))
    write(prefix / UNIT, template("millstream.service").replace("=/usr/bin/", "=/usr/local/bin/"))
    write(prefix / "share/millstream/server.properties", template("server.properties"))
    write(prefix / ENTRY_POINT, template("container-entry-point"), mode=0o755)
    for path in PACKAGING.glob("monitoring/*"):
        write(prefix / "share/millstream/monitoring" / path.name, path.read_bytes())
    for path in filter(Path.is_file, (PACKAGING / "helm").rglob("*")):
        write(prefix / "share/millstream" / path.relative_to(PACKAGING), path.read_bytes())
    # xtask chooses the pages, so that `tidy` checks the links of the same files.
    output("cargo", "xtask", "manual", prefix / DOCUMENTS, cwd=ROOT)
    stage_licenses(prefix / DOCUMENTS / "licenses")


def strip(binary: Path, stripped: Path) -> None:
    """Keeps the names of Millstream's own functions, for backtraces. Those of Rust libraries would take over 25 MB."""
    # The standard library finds the ends of a short backtrace by name.
    crates = ["std", *(path.parent.name.replace("-", "_") for path in ROOT.glob("server/*/Cargo.toml"))]
    # The mangled forms of `crate::function` and `<crate::Type as Trait>::method`.
    kept = [pattern for name in crates for pattern in (f"!_ZN{len(name)}{name}*", f"!_ZN*_$LT${name}..*")]

    # The first two patterns match the compiler's own names for tables and constants.
    unwanted = [f"--strip-symbol={pattern}" for pattern in ("GCC_except_table*", "anon.*", "_ZN*", *kept)]
    output("strip", "--strip-debug", "--wildcard", *unwanted, "-o", stripped, binary)


def stage_licenses(directory: Path) -> None:
    # The binary embeds example plugins, which have dependencies of their own.
    crates = libraries.server_crates("millstream")
    for module in ROOT.glob("demo/*.wasm"):
        crates += libraries.plugin_crates(module.stem)
    write(directory / "rust-crates.txt", notices.render("Licenses of the crates that Millstream is built from", crates))
    write(directory / "web-ui.txt", notices.web_ui())
    write(directory / "javascript-interpreter.txt", notices.interpreter())
    toolchain = Path(output("rustc", "--print", "sysroot").strip())
    write(directory / "rust-standard-library.html", (toolchain / "share/doc/rust/COPYRIGHT-library.html").read_bytes())


def build_archive(prefix: Path, destination: Path) -> Path:
    archive = destination / f"{prefix.name}.tar.gz"
    reproducible = ["--sort=name", "--owner=root:0", "--group=root:0", f"--mtime=@{os.environ['SOURCE_DATE_EPOCH']}"]
    output("tar", "--create", "--gzip", *reproducible, "--file", archive, prefix.name, cwd=prefix.parent)
    return archive


def build_deb(prefix: Path, version: str, destination: Path) -> Path:
    tree = prefix.with_name("deb")
    usr = shutil.copytree(prefix, tree / "usr")
    (usr / "share/zsh/site-functions").rename(usr / "share/zsh/vendor-completions")
    (usr / ENTRY_POINT).unlink()
    write(usr / UNIT, template("millstream.service"))
    write(usr / DOCUMENTS / "copyright", template("debian/copyright"))
    write(tree / "etc/millstream/server.properties", template("server.properties"))
    write(tree / "DEBIAN/conffiles", template("debian/conffiles"))

    files = sorted(path for path in usr.rglob("*") if path.is_file())
    architecture = output("dpkg", "--print-architecture").strip()
    # A tilde makes dpkg sort a pre-release before its release.
    version = version.replace("-", "~")
    control = template(
        "debian/control.in",
        VERSION=version,
        ARCHITECTURE=architecture,
        SIZE_KIB=str(sum(path.stat().st_size // 1024 + 1 for path in files)),
        LIBRARIES=shared_library_packages(usr / "bin/millstream", prefix.parent),
    )
    write(tree / "DEBIAN/control", control)
    write(tree / "DEBIAN/md5sums", output("md5sum", *(path.relative_to(tree) for path in files), cwd=tree))
    for script in ("postinst", "prerm", "postrm"):
        write(tree / "DEBIAN" / script, template(f"debian/{script}"), mode=0o755)
    package = destination / f"millstream_{version}_{architecture}.deb"
    output("dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", tree, package)
    return package


def shared_library_packages(binary: Path, scratch: Path) -> str:
    """Returns the Depends entries for the shared libraries that the binary links to."""
    # dpkg-shlibdeps runs only in a directory that looks like a source package.
    write(scratch / "debian/control", "Source: millstream\n")
    return output("dpkg-shlibdeps", "-O", "--warnings=0", binary, cwd=scratch).strip().removeprefix("shlibs:Depends=")


def source_time() -> str:
    if (ROOT / ".git").exists():
        return output("git", "log", "-1", "--no-show-signature", "--format=%ct").strip()
    return str(int((ROOT / "Cargo.toml").stat().st_mtime))


def template(name: str, **values: str) -> str:
    """Reads a file in this directory and replaces each @KEY@ with its value."""
    text = (PACKAGING / name).read_text("utf-8")
    for key, value in values.items():
        text = text.replace(f"@{key}@", value)
    return text


def write(path: Path, content: str | bytes, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    path.chmod(mode)


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"`{' '.join(map(str, error.cmd))}` failed with exit code {error.returncode}")
    except OSError as error:
        sys.exit(f"packaging failed: {error}")
