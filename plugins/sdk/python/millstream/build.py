"""Compiles plugin.py in the current directory to build/plugin.wasm.

`millstream wasm build` runs this module in the project's virtual environment.
"""

import importlib
import os
import subprocess
import sys
from pathlib import Path

from . import plugins


def main() -> int | str:
    module = importlib.import_module("plugin")
    try:
        world = plugins.world(plugins.find(module))
    except TypeError as error:
        return str(error)
    sdk = Path(__file__).parent.parent
    Path("build").mkdir(exist_ok=True)
    # The installed script names its interpreter by an absolute path, so it fails after the project is moved.
    command: list[str | Path] = [sys.executable, "-c", "import componentize_py; componentize_py.script()", "--quiet"]
    command += ["--wit-path", sdk / "wit", "--world", world, "componentize", "--stub-wasi", "millstream.exports"]
    command += ["--python-path", ".", "--python-path", sdk, "--output", "build/plugin.wasm"]
    # This variable makes the packages of requirements.txt available to the plugin.
    return subprocess.run(command, env=os.environ | {"VIRTUAL_ENV": sys.prefix}).returncode


if __name__ == "__main__":
    sys.exit(main())
