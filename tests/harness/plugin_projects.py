"""Creates and builds plugin projects with `millstream wasm init` and `millstream wasm build`."""

import os
import shutil
import subprocess

from tests.harness import server

ROOT = server.ROOT
# The source file of a new project, and the source of an example, by language.
SOURCES = {
    "rust": ("src/lib.rs", "plugins/examples/{name}/src/lib.rs"),
    "javascript": ("plugin.js", "plugins/sdk/javascript/examples/{name}.js"),
    "python": ("plugin.py", "plugins/sdk/python/examples/{module}.py"),
    "go": ("main.go", "plugins/sdk/go/examples/{name}/main.go"),
}
LANGUAGES = tuple(SOURCES)
COMMAND_SECONDS_MAX = 1200


def example(language, name):
    return ROOT / SOURCES[language][1].format(name=name, module=name.replace("-", "_"))


def environment(language):
    """Rust projects use the compiler of plugins/build, and share their compiled dependencies between runs."""
    if language != "rust":
        return dict(os.environ)
    lines = subprocess.check_output([ROOT / "plugins" / "build", "--environment"], text=True).split()
    compiler = dict(line.split("=", 1) for line in lines)
    # Outside the checkout, rustup would choose its default toolchain instead of the pinned one.
    if shutil.which("rustup"):
        active = subprocess.check_output(["rustup", "show", "active-toolchain"], cwd=ROOT, text=True)
        compiler["RUSTUP_TOOLCHAIN"] = active.split()[0]
    return {**os.environ, **compiler, "CARGO_TARGET_DIR": str(ROOT / "target" / "plugin-projects")}


def wasm(*arguments, env=None):
    """Runs a `wasm` command. The result has its exit code and both of its outputs."""
    command = [server.binary(), "wasm", *arguments]
    return subprocess.run(command, env=env, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)


def succeed(*arguments, env=None):
    ended = wasm(*arguments, env=env)
    if ended.returncode != 0:
        raise server.ServerError(f"wasm {arguments[0]} exited with {ended.returncode}:\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def build(language, folder):
    """Returns the path of the component."""
    component = folder / "plugin.wasm"
    succeed("build", folder, "--output-file", component, env=environment(language))
    return component
