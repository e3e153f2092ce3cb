"""Examines a project on the build machine: its source, its libraries, and what its top-level code does."""

import ast
import base64
import gc
import importlib.util
import os
import re
import sys
import sysconfig
import time
import zlib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from . import errors, imports, libraries, varying
from .program import Program

# Top-level code that takes more CPU time here is too slow to repeat whenever an instance starts.
START_SECONDS_MAX = 0.04
# As many as `strptime` keeps.
TIME_FORMATS_MAX = 5
# For the files that a program carries, all together. Each instance reads them while it starts.
DATA_BYTES_MAX = 1 << 20
# The interpreter in the component.
GUEST_VERSION = (3, 14)
# The standard modules that it has, and Python 3.10 lacks.
_NEWER_MODULES = {"annotationlib", "compression", "tomllib"}


class FrozenValueError(Exception):
    """Top-level code can run only during the build, and makes a value that has to differ between instances."""


@dataclass(frozen=True)
class Project:
    program: Program
    # The modules to add to the interpreter.
    libraries: list[str]
    # Those among them without which plugin.py cannot start.
    required: list[str]
    # Why the program has to run during the build.
    snapshot_reason: str | None
    # The code because of which it runs in each instance, although it is slow or reads files.
    varying_use: str | None = None
    # How the top-level code has failed in another version of Python. Only the guest can tell whether that is a mistake.
    local_error: str | None = None


def examine(folder: Path) -> Project:
    """Runs the project's top-level code in this process, and raises what that would raise in the guest too."""
    source = _Source(folder)
    program = Program(source.texts, sorted(source.own_modules), source.time_formats(), {})

    # As in an instance, the libraries are there first, and have not seen the project.
    sys.path[:] = [entry for entry in sys.path if Path(entry).resolve() != folder]
    for name in libraries.STANDARD:
        imports.attempt(name)
    wanted = {name for name in source.library_candidates() if imports.attempt(name) or "." not in name}
    sys.path.insert(0, str(folder))

    known = set(sys.modules)
    try:
        with _Watch(folder) as watch:
            program.start(str(folder))
            required = wanted & source.unconditional_imports()
            program.warm_up()
    except Exception as error:
        # An instance has no data files. A syntax error opens its source file.
        reads_data = any(path.suffix != ".py" for path in watch.data_sizes)
        if reads_data or not _may_work_in_guest(error):
            raise

        added = sorted(name for name in wanted if not libraries.is_always_included(name))
        return Project(program, added, [], None, local_error=errors.describe(error))

    # These were imported by a computed name.
    wanted |= {name for name in set(sys.modules) - known if not source.is_own(name)}
    wanted = {name for name in wanted if not libraries.is_always_included(name)}
    found = Project(program, sorted(wanted), sorted(wanted & required), watch.snapshot_reason)
    return _without_frozen_values(found, folder, watch) if found.snapshot_reason else found


def _may_work_in_guest(error: Exception) -> bool:
    if sys.version_info[:2] == GUEST_VERSION:
        return False

    # Both have the same packages.
    if isinstance(error, ModuleNotFoundError):
        return imports.top_level(error.name or "") in {*sys.stdlib_module_names, *_NEWER_MODULES}
    return True


def _without_frozen_values(found: Project, folder: Path, watch: "_Watch") -> Project:
    use = varying.first_use(folder, found.program, libraries.STANDARD + found.libraries)
    if use is None:
        return found

    if watch.unrepeatable:
        raise FrozenValueError(
            f"{use}, and all instances would share the result: the top-level code {watch.unrepeatable}, "
            "so it can run only during the build; move that call to the plugin's __init__"
        )

    data = {
        path.relative_to(folder).as_posix(): base64.b64encode(zlib.compress(path.read_bytes())).decode()
        for path in watch.data_sizes
    }
    return replace(found, program=replace(found.program, data=data), snapshot_reason=None, varying_use=use)


class _Source:
    """The project's files that plugin.py imports, directly or not. A package is taken whole."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._trees: dict[Path, ast.Module] = {}
        self._candidates: set[str] = set()
        self.texts: dict[str, str] = {}
        self.own_modules: set[str] = set()

        pending = {"plugin"}
        while pending:
            self._candidates |= pending
            pending = {found for name in pending for found in self._add(name)} - self._candidates

    def is_own(self, name: str) -> bool:
        top = imports.top_level(name)
        return any(path == f"{top}.py" or path.startswith(f"{top}/") for path in self.texts)

    def library_candidates(self) -> list[str]:
        names = {name for name in self._candidates if not self.is_own(name)}

        # After `import dateutil`, the expression `dateutil.tz` imports a module.
        for tree in self._trees.values():
            for node in ast.walk(tree):
                if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in names:
                    names.add(f"{node.value.id}.{node.attr}")
        return sorted(names)

    def time_formats(self) -> list[str]:
        """The texts that look like arguments of `strptime`."""
        trees = [tree for path, tree in self._trees.items() if "strptime" in self.texts[path.as_posix()]]
        constants = [node.value for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Constant)]

        formats = {text for text in constants if isinstance(text, str) and re.search("%[YymH]", text)}
        return sorted(formats)[:TIME_FORMATS_MAX]

    def unconditional_imports(self) -> set[str]:
        """Those of the modules that have run so far."""
        return {
            name
            for path, tree in self._trees.items()
            if _module_name(path) in sys.modules
            for statement in tree.body
            if isinstance(statement, ast.Import | ast.ImportFrom)
            for name in imports.candidates(statement, ".".join(path.parent.parts))
        }

    def _add(self, name: str) -> list[str]:
        """Returns what the added files import."""
        found: list[str] = []
        for file in self._files(imports.top_level(name)):
            path = file.relative_to(self._folder)
            if _module_name(path) == name:
                self.own_modules.add(name)
            if path.as_posix() in self.texts:
                continue

            text = self.texts[path.as_posix()] = importlib.util.decode_source(file.read_bytes())
            try:
                self._trees[path] = ast.parse(text)
            except SyntaxError:
                # Importing the file reports it. It may have the syntax of a later Python, or nothing may import it.
                self._trees[path] = imports.statements_only(text)
            found += imports.candidates(self._trees[path], ".".join(path.parent.parts))
        return found

    def _files(self, top: str) -> list[Path]:
        package = self._folder / top
        module = self._folder / f"{top}.py"
        if not top.isidentifier():
            return []

        # A folder without __init__.py is a package only if no module has its name.
        if not (package / "__init__.py").is_file():
            if module.is_file():
                return [module]
            if not package.is_dir() or getattr(importlib.util.find_spec(top), "origin", None):
                return []
        return [file for file in package.rglob("*.py") if file.stem.isidentifier()]


def _module_name(path: Path) -> str:
    return ".".join(path.with_suffix("").parts).removesuffix(".__init__")


class _Watch:
    """Notices code that an instance should not repeat, or cannot."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._packages = Path(sysconfig.get_path("purelib"))
        self._is_active = False
        self.snapshot_reason: str | None = None
        # What no instance can do, even if the program carries the files in `data_sizes`.
        self.unrepeatable: str | None = None
        self.data_sizes: dict[Path, int] = {}
        sys.addaudithook(self._on_event)

    def __enter__(self) -> "_Watch":
        # Collecting the libraries' objects must not count as the project's time.
        gc.freeze()
        self._is_active = True
        self._started = time.process_time()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._is_active = False
        seconds = time.process_time() - self._started
        if seconds > START_SECONDS_MAX and self.snapshot_reason is None:
            self.snapshot_reason = f"takes {seconds * 1000:.0f} ms"

    def _on_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if not self._is_active or event not in ("open", "os.listdir", "os.scandir", "sqlite3.connect"):
            return
        if isinstance(arguments[0], int) or arguments[0] == ":memory:":
            return

        # Every import searches the project's folder.
        if sys._getframe(1).f_code.co_name == "_fill_cache":
            return

        path = Path(os.path.abspath(os.fsdecode(arguments[0] or ".")))
        # `os.open` has no mode.
        is_plain_read = event == "open" and arguments[1] == "r"

        if path.is_relative_to(self._packages):
            if path.suffix != ".py" and not {"__pycache__", "tzdata"} & set(path.parts):
                self._note(path.relative_to(self._packages), is_plain_read and path.parent.suffix != ".dist-info")
        elif path.is_relative_to(self._folder):
            self._note(path.relative_to(self._folder), is_plain_read and path.suffix not in (".py", ".pyc"))
            if path.is_file():
                self.data_sizes[path] = path.stat().st_size
            if sum(self.data_sizes.values()) > DATA_BYTES_MAX:
                self.unrepeatable = f"reads more than {DATA_BYTES_MAX >> 20} MiB of files"

    def _note(self, path: Path, is_repeatable: bool) -> None:
        self.snapshot_reason = f"reads {path}"
        if not is_repeatable:
            self.unrepeatable = self.snapshot_reason
