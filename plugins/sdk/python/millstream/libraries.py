"""Puts libraries into the interpreter, while the build can still read their files.

Modules are imported ahead of their use where possible, because compiling one can take longer than a call may.
"""

import encodings
import importlib
import os
import pkgutil
import sys
import zlib
from dataclasses import dataclass
from pathlib import Path

from . import errors, files, imports

# In every interpreter, so that a new import of one of them needs no new interpreter.
STANDARD = """
    __future__ _pylong _strptime abc array ast base64 binascii bisect calendar cmath codecs collections
    collections.abc contextlib copy csv dataclasses datetime decimal enum errno fnmatch fractions functools gc gzip
    hashlib heapq hmac importlib importlib.resources inspect io ipaddress itertools json locale logging math numbers
    operator os os.path pathlib pickle pprint random re secrets socket statistics string struct sys textwrap threading
    time traceback types typing unicodedata urllib urllib.parse uuid warnings weakref zlib zoneinfo
""".split()

# Libraries import these for their self-tests, their command lines, or work that no plugin can do. They would only take
# memory, so they are included only if the project names them.
_NOT_FOLLOWED = set(
    """
    __main__ _aix_support _ios_support _osx_support _pydatetime _pydecimal _pyio _pyrepl argparse asyncio code concurrent
    ctypes doctest ftplib getopt getpass multiprocessing optparse pdb pickletools pip pkg_resources platform plistlib
    py_compile pydoc pytest rlcompleter setuptools ssl subprocess tarfile test tkinter tracemalloc unittest webbrowser
    importlib.metadata urllib.request
    """.split()
)

# For the files of all libraries together. They take an instance's memory.
COMPRESSED_BYTES_MAX = 4 << 20
_UNUSED_SUFFIXES = (".pyc", ".pyi", ".so", ".c", ".h")

# zoneinfo and dateutil both look here first.
_ZONES_FOLDER = "/usr/share/zoneinfo"


@dataclass(frozen=True)
class Gaps:
    """What an interpreter lacks."""

    # The error of each named module that cannot be imported.
    failures: dict[str, str]
    # The packages whose files do not fit.
    too_large: list[str]


def is_always_included(name: str) -> bool:
    return name in STANDARD or imports.top_level(name) in ("encodings", "millstream", "tzdata")


def include(names: list[str]) -> Gaps:
    os.environ["PYTHONTZPATH"] = _ZONES_FOLDER
    if imports.attempt("tzdata"):
        _pack(Path(sys.modules["tzdata"].__path__[0], "zoneinfo"), _ZONES_FOLDER)

    codecs = [module.name for module in pkgutil.iter_modules(encodings.__path__, "encodings.")]
    for name in STANDARD + codecs:
        imports.attempt(name)

    failures = {}
    for name in names:
        try:
            importlib.import_module(name)
        except Exception as error:
            failures[name] = errors.describe(error)

    _follow_late_imports()
    return Gaps(failures, _pack_installed_packages())


def _follow_late_imports() -> None:
    scanned: set[str] = set()
    while pending := sorted(sys.modules.keys() - scanned):
        scanned.update(pending)
        for name in [late for importer in pending for late in _late_imports(importer)]:
            if not any(f"{name}.".startswith(f"{skipped}.") for skipped in _NOT_FOLLOWED):
                imports.attempt(name)


def _late_imports(importer: str) -> list[str]:
    module = sys.modules[importer]
    path = str(getattr(module, "__file__", ""))
    if not path.endswith(".py") or not os.path.isfile(path):
        return []

    # Parsing whole files would add seconds to the build.
    text = Path(path).read_text(encoding="utf-8", errors="replace")
    return list(imports.candidates(imports.statements_only(text, indented=True), module.__package__ or ""))


def _pack_installed_packages() -> list[str]:
    """Keeps their data files, and the modules that they may import by a computed name. Returns those that do not fit."""
    too_large = []
    for name in sorted(sys.modules.keys() - sys.stdlib_module_names):
        if "." not in name and not name.startswith(("componentize_py", "millstream", "wit_world")):
            for folder in getattr(sys.modules[name], "__path__", ()):
                if not _pack(Path(folder), folder):
                    too_large.append(name)
    return too_large


def _pack(folder: Path, destination: str) -> bool:
    """Leaves out a folder that does not fit. A library with only some of its files could give wrong results."""
    imported = {getattr(module, "__file__", None) for module in list(sys.modules.values())}
    distinct = {contents: contents for contents in files.compressed.values()}
    room = COMPRESSED_BYTES_MAX - sum(map(len, distinct))

    paths = {
        f"{destination}/{path.relative_to(folder)}": path
        for path in folder.rglob("*")
        if path.suffix not in _UNUSED_SUFFIXES and str(path) not in imported and path.is_file()
    }

    packed = {}
    for name, path in paths.items():
        contents = zlib.compress(path.read_bytes())
        if contents not in distinct:
            room -= len(contents)
        if room < 0:
            files.omitted.update(paths)
            return False

        packed[name] = distinct.setdefault(contents, contents)

    files.compressed.update(packed)
    return True
