"""Compiles the project in the current directory to build/plugin.wasm.

`millstream wasm build` runs this module in the project's virtual environment.

The result is an interpreter and a program. The interpreter is a snapshot of CPython's memory with the SDK and the
libraries. It is slow to make and slow to compile, so it is kept while they stay the same. The program is the project's
own source.
"""

import hashlib
import json
import os
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path

from . import errors, project
from .libraries import COMPRESSED_BYTES_MAX, Gaps
from .snapshot import GAPS_FILE, RECIPE_FILE, Recipe

_SDK = Path(__file__).parent.parent
_BUILD = Path("build")
# Asks `millstream wasm build` to start the component, because its top-level code has not run here.
_UNCHECKED = _BUILD / "unchecked"
_SECTION_NAME = b"millstream-program"


@dataclass(frozen=True)
class _Interpreter:
    component: bytes
    gaps: Gaps


def main() -> int | str:
    try:
        found = project.examine(Path.cwd())
    except project.FrozenValueError as error:
        return str(error)
    except (Exception, SystemExit) as error:
        return errors.describe(error)

    _BUILD.mkdir(exist_ok=True)
    _UNCHECKED.unlink(missing_ok=True)
    if found.local_error:
        local = "{}.{}".format(*sys.version_info)
        guest = "{}.{}".format(*project.GUEST_VERSION)
        print(f"in this machine's Python {local}: {found.local_error}\ntrying the plugin's Python {guest}", file=sys.stderr)
        _UNCHECKED.touch()

    try:
        interpreter = _interpreter(found)
    except subprocess.CalledProcessError as error:
        return error.returncode

    for name in found.required:
        if name in interpreter.gaps.failures:
            return f"{name} cannot be imported in WebAssembly: {interpreter.gaps.failures[name]}"

    for name in interpreter.gaps.too_large:
        print(
            f"warning: the data files of {name} are left out, because libraries can have only "
            f"{COMPRESSED_BYTES_MAX >> 20} MiB of them, compressed; a call that needs one fails",
            file=sys.stderr,
        )

    program = b"" if found.snapshot_reason else found.program.to_text().encode()
    (_BUILD / "plugin.wasm").write_bytes(_with_program(interpreter.component, program))
    return 0


def _interpreter(found: project.Project) -> _Interpreter:
    if found.varying_use:
        print(
            f"{found.varying_use}, so each instance runs all top-level code; "
            "if that takes more than a second, move the call to the plugin's __init__",
            file=sys.stderr,
        )

    if found.snapshot_reason is None:
        return _kept_interpreter(Recipe(found.libraries, None))

    print(
        f"the project's top-level code {found.snapshot_reason}, so it runs once now instead of in each instance, "
        "and every build makes a new interpreter",
        file=sys.stderr,
    )
    return _new_interpreter(Recipe(found.libraries, found.program.to_text()))


def _kept_interpreter(recipe: Recipe) -> _Interpreter:
    path = _BUILD / f"interpreter-{_fingerprint(recipe)}.wasm"
    gaps = path.with_suffix(".json")
    if path.exists() and gaps.exists():
        return _Interpreter(path.read_bytes(), Gaps(**json.loads(gaps.read_text())))

    print("building the interpreter, which is kept until the imported libraries change", file=sys.stderr)
    interpreter = _new_interpreter(recipe)
    for outdated in _BUILD.glob("interpreter-*"):
        outdated.unlink()

    gaps.write_text(json.dumps(asdict(interpreter.gaps)))
    unfinished = path.with_suffix(".part")
    unfinished.write_bytes(interpreter.component)
    unfinished.replace(path)
    return interpreter


def _fingerprint(recipe: Recipe) -> str:
    digest = hashlib.sha256(repr(recipe).encode())
    for path in sorted([*_SDK.glob("millstream/*.py"), *_SDK.glob("wit/*.wit")]):
        digest.update(path.read_bytes())

    for path in sorted(Path(sysconfig.get_path("purelib")).rglob("*")):
        if path.suffix != ".pyc" and path.is_file():
            status = path.stat()
            digest.update(f"{path.name!r} {status.st_size} {status.st_mtime_ns}".encode())

    return digest.hexdigest()[:16]


def _new_interpreter(recipe: Recipe) -> _Interpreter:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, Path(RECIPE_FILE).name).write_text(json.dumps(asdict(recipe)))
        output = Path(folder, "interpreter.wasm")

        # The installed script names its interpreter by an absolute path, so it fails after the project is moved.
        command: list[str | Path] = [sys.executable, "-c", "import componentize_py; componentize_py.script()"]
        command += ["--quiet", "--wit-path", _SDK / "wit", "--world", "interpreter"]
        command += ["componentize", "millstream.exports", "--output", output]
        # The guest sees these as /0, /1 and /2. An interpreter that is kept must not see the project.
        for mounted in ("." if recipe.program else folder, folder, _SDK):
            command += ["--python-path", mounted]

        # This variable makes the packages of requirements.txt available to the plugin.
        subprocess.run(command, env=os.environ | {"VIRTUAL_ENV": sys.prefix}, check=True)
        return _Interpreter(output.read_bytes(), Gaps(**json.loads(Path(folder, Path(GAPS_FILE).name).read_text())))


def _with_program(interpreter: bytes, program: bytes) -> bytes:
    """Appends a custom section."""
    return interpreter + b"\0" + _sized(_sized(_SECTION_NAME) + program)


def _sized(contents: bytes) -> bytes:
    """Puts the length first, in LEB128."""
    prefix = []
    length = len(contents)
    while length >= 0x80:
        prefix.append(length & 0x7F | 0x80)
        length >>= 7

    return bytes([*prefix, length]) + contents


if __name__ == "__main__":
    sys.exit(main())
