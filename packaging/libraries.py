"""Lists the third-party libraries in the lock files: Rust crates and the npm packages of the web UI and of the interpreter."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# These are development dependencies, but they add a little of their own code to the bundle.
BUNDLERS = ("rolldown", "vite")
# These packages of the JavaScript SDK add nothing to the interpreter.
INTERPRETER_TOOLS = ("@jridgewell/sourcemap-codec", "moment")
# The engine that componentize-qjs links in, and the source of the locale data. No lock file names them.
INTERPRETER_PARTS = {"cldr": "Unicode-3.0", "quickjs-ng": "MIT", "rquickjs": "MIT", "wasi-libc": "MIT"}


@dataclass(frozen=True, order=True)
class Library:
    name: str
    version: str
    license: str
    directory: Path

    def __str__(self) -> str:
        return f"{self.name} {self.version} ({self.license})"


def output(*command: str | Path, cwd: Path = ROOT) -> str:
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def crates(workspace: Path, target: str, package: str | None) -> list[Library]:
    """Returns the crates that `package` is built from, or those of the whole workspace and its tests for None."""
    command = ["cargo", "metadata", "--quiet", "--locked", "--format-version=1", f"--filter-platform={target}"]
    metadata = json.loads(output(*command, cwd=workspace))
    # The metadata also lists optional crates that are never built. `cargo tree` resolves features as a build does.
    scope = [f"--package={package}", "--edges=no-dev"] if package else ["--workspace"]
    tree = output("cargo", "tree", "--quiet", "--locked", "--prefix=none", f"--target={target}", *scope, cwd=workspace)
    built = {tuple(line.split()[:2]) for line in tree.splitlines()}
    return sorted(
        Library(entry["name"], entry["version"], entry["license"] or "unknown", Path(entry["manifest_path"]).parent)
        for entry in metadata["packages"]
        if entry["source"] and (entry["name"], f"v{entry['version']}") in built
    )


def server_crates(package: str | None = None) -> list[Library]:
    return crates(ROOT, output("rustc", "--print", "host-tuple").strip(), package)


def plugin_crates(package: str | None = None) -> list[Library]:
    return crates(ROOT / "plugins", "wasm32-unknown-unknown", package)


def web_ui_packages() -> list[Library]:
    """Returns the packages that the bundle can contain. Their directories exist only after `npm ci`."""
    lock = json.loads((ROOT / "web-ui/package-lock.json").read_bytes())
    found = []
    for path, entry in lock["packages"].items():
        name = path.rpartition("node_modules/")[2]
        if path and (not entry.get("dev") or name in BUNDLERS):
            found.append(Library(name, entry["version"], entry.get("license", "unknown"), ROOT / "web-ui" / path))
    return sorted(found)


def interpreter_packages() -> list[Library]:
    """Returns what the JavaScript interpreter contains. The packages' directories exist only after `npm ci`."""
    sdk = ROOT / "plugins/sdk/javascript"
    found = [Library(name, "embedded", terms, ROOT / "packaging/licenses" / name) for name, terms in INTERPRETER_PARTS.items()]

    for path, entry in json.loads((sdk / "package-lock.json").read_bytes())["packages"].items():
        name = path.rpartition("node_modules/")[2]
        if path and not entry.get("optional") and name not in INTERPRETER_TOOLS:
            found.append(Library(name, entry["version"], entry.get("license", "unknown"), sdk / path))
    return sorted(found)
