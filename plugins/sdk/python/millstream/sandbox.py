"""Fits the standard library to a guest: libraries find their files, and refusals say why.

Nothing here protects the node. The host denies files, sockets and waiting, whatever a guest does.
"""

import builtins
import errno
import io
import os
import socket
import stat
import time
from collections.abc import Callable
from importlib.machinery import SourceFileLoader
from typing import Any, NoReturn

from . import files
from .program import PROJECT_FOLDER

_real_open = io.open
_real_stat = os.stat
_real_variable = type(os.environ).__getitem__


def install() -> None:
    """Call it before libraries are imported, because they keep references to these functions."""
    # Like the originals, these must not become methods when a class keeps them.
    replace(builtins, "open", staticmethod(_open))
    replace(io, "open", builtins.open)
    replace(os, "stat", staticmethod(_stat))
    replace(time, "sleep", staticmethod(_sleep))

    replace(SourceFileLoader, "get_data", _get_data)
    replace(type(os.environ), "__getitem__", _variable)
    replace(socket.socket, "__init__", _no_network("socket"))
    for name in ("create_connection", "getaddrinfo", "gethostbyaddr", "gethostbyname"):
        replace(socket, name, _no_network(name))


def replace(owner: object, name: str, replacement: object) -> None:
    setattr(owner, name, replacement)


def _packed_path(file: Any) -> str | None:
    if isinstance(file, int):
        return None

    path = os.path.abspath(os.fsdecode(file))
    return path if files.exists(path) else None


def _open(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    path = _packed_path(file)
    if path is not None and set(mode) <= set("rbt"):
        contents = io.BytesIO(files.read(path))
        contents.name = path
        return contents if "b" in mode else io.TextIOWrapper(contents, encoding or "utf-8", errors, newline)

    try:
        return _real_open(file, mode, buffering, encoding, errors, newline, closefd, opener)
    except FileNotFoundError as error:
        raise FileNotFoundError(errno.ENOENT, "open: a plugin has no files", error.filename) from None


def _stat(path: Any, **options: Any) -> os.stat_result:
    packed = _packed_path(path)
    if packed is not None:
        return os.stat_result((stat.S_IFREG | 0o444, 0, 0, 1, 0, 0, len(files.read(packed)), 0, 0, 0))

    try:
        return _real_stat(path, **options)
    except FileNotFoundError:
        folder = os.path.abspath(os.fsdecode(path))
        if not (folder.startswith(f"{PROJECT_FOLDER}/") and files.is_folder(folder)):
            raise
        return os.stat_result((stat.S_IFDIR | 0o555, 0, 0, 1, 0, 0, 0, 0, 0, 0))


def _get_data(_loader: SourceFileLoader, path: str) -> Any:
    with _open(path, "rb") as file:
        return file.read()


def _sleep(seconds: float) -> None:
    if seconds != 0:
        raise OSError(errno.ENOTSUP, "time.sleep: a plugin cannot wait; a transform can set a timer instead")


def _variable(environment: Any, name: str) -> str:
    try:
        return _real_variable(environment, name)
    except KeyError:
        raise KeyError(f"os.environ[{name!r}]: a plugin has no environment; declare a parameter instead") from None


def _no_network(name: str) -> Callable[..., NoReturn]:
    def refuse(*_arguments: object, **_keywords: object) -> NoReturn:
        raise PermissionError(errno.EACCES, f"socket.{name}: a plugin has no network")

    return refuse
