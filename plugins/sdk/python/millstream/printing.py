"""Sends `print` and `logging` to the host's log.

Standard output would lose the levels, and take several calls to the host for each argument of `print`.
"""

import io
import logging
import os
import sys
from typing import Any

from . import host
from .sandbox import replace

# The host cuts a message here too.
LINE_BYTES_MAX = 4 << 10

_LEVELS: dict[int, host.Level] = {
    logging.ERROR: "error",
    logging.WARNING: "warn",
    logging.INFO: "info",
    logging.DEBUG: "debug",
}


class _Lines(io.BufferedIOBase):
    def __init__(self, name: str, level: host.Level) -> None:
        self.name = name
        self._level: host.Level = level
        self._unfinished = b""

    def writable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        # During the build, only errors are of interest.
        if "log" not in host.imports:
            return os.write(2, data) if self is _ERRORS else len(data)

        *lines, rest = (self._unfinished + data).split(b"\n")
        self._unfinished = rest[:LINE_BYTES_MAX]
        for line in lines:
            if line.strip():
                host.log(self._level, line[:LINE_BYTES_MAX].rstrip().decode(errors="replace"))
        return len(data)

    def end_line(self) -> None:
        if self._unfinished:
            self.write(b"\n")

    def as_text(self: Any) -> io.TextIOWrapper:
        return io.TextIOWrapper(self, "utf-8", "backslashreplace", write_through=True)


_OUTPUT = _Lines("<stdout>", "info")
_ERRORS = _Lines("<stderr>", "warn")
_real_emit = logging.StreamHandler.emit


def install() -> None:
    sys.stdout = _OUTPUT.as_text()
    sys.stderr = _ERRORS.as_text()
    # With a handler of ours on the root logger, `logging.basicConfig` would do nothing.
    replace(logging.StreamHandler, "emit", _emit)


def end_lines() -> None:
    """Logs what a call has left unfinished, because the instance may get no other call."""
    _OUTPUT.end_line()
    _ERRORS.end_line()


def _emit(handler: Any, record: logging.LogRecord) -> None:
    if getattr(handler.stream, "buffer", None) not in (_OUTPUT, _ERRORS) or "log" not in host.imports:
        _real_emit(handler, record)
        return

    threshold = max((number for number in _LEVELS if number <= record.levelno), default=0)
    try:
        host.log(_LEVELS.get(threshold, "trace"), handler.format(record))
    except Exception:
        handler.handleError(record)
