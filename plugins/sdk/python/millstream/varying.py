"""Finds top-level code that reads the clock or draws a random number, which a snapshot would freeze.

The program runs once more for this, in a process of its own, because watching every call makes it much slower.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from datetime import date
from pathlib import Path
from types import FrameType
from typing import Any

from . import errors, files, imports
from .program import Program

_CLOCKS = ("clock_gettime", "monotonic", "perf_counter", "time")
# These read the clock if they get no time. The number is the index of that argument.
_OPTIONAL_TIMES = {"asctime": 0, "ctime": 0, "gmtime": 0, "localtime": 0, "strftime": 1}


def first_use(folder: Path, program: Program, libraries: list[str]) -> str | None:
    """Returns a text such as "`ID = uuid4()` (plugin.py:3) draws a random number"."""
    with tempfile.TemporaryDirectory() as temporary:
        answer = Path(temporary, "answer")
        request = {"folder": str(folder), "program": program.to_text(), "libraries": libraries, "answer": str(answer)}

        # `-m` finds the SDK in this directory, and does not see the project yet.
        subprocess.run(
            [sys.executable, "-m", __name__],
            cwd=Path(__file__).parent.parent,
            input=json.dumps(request).encode(),
            stdout=subprocess.DEVNULL,
            check=True,
        )
        return answer.read_text("utf-8") or None


def _run(folder: str, program: str, libraries: list[str], answer: str) -> None:
    for name, index in _OPTIONAL_TIMES.items():
        setattr(time, name, _showing_clock(getattr(time, name), index))
    for name in libraries:
        imports.attempt(name)

    os.chdir(folder)
    sys.path.insert(0, folder)
    watched = Program.from_text(program)
    calls = _Calls()

    sys.setprofile(calls.on_event)
    watched.start(folder)
    watched.warm_up()
    sys.setprofile(None)

    Path(answer).write_text(calls.first_use, "utf-8")


def _showing_clock(function: Callable[..., Any], index: int) -> Callable[..., Any]:
    """A profiler does not see the arguments of a built-in function."""

    def call(*arguments: object) -> Any:
        if arguments[index:] in ((), (None,)):
            time.time()
        return function(*arguments)

    # Like the original, this must not become a method when a class keeps it.
    return staticmethod(call)


class _Calls:
    def __init__(self) -> None:
        self.first_use = ""
        self._is_seeded: dict[int, bool] = {}

    def on_event(self, frame: FrameType, event: str, function: Any) -> None:
        if event == "call" and frame.f_code is random.Random.seed.__code__:
            self._is_seeded[id(frame.f_locals["self"])] = frame.f_locals["a"] is not None

        # The time of a log entry reaches no result.
        if event != "c_call" or frame.f_globals.get("__name__") == "logging":
            return

        if _is_clock(function):
            self._note(frame, "reads the clock")
        elif self._is_random(function):
            self._note(frame, "draws a random number")

    def _is_random(self, function: Any) -> bool:
        if isinstance(function.__self__, random.Random):
            return function.__name__ in ("random", "getrandbits") and not self._is_seeded.get(id(function.__self__))
        return function is os.urandom or function.__module__ == "_uuid"

    def _note(self, innermost: FrameType, action: str) -> None:
        for frame, line in traceback.walk_stack(innermost):
            file = frame.f_code.co_filename
            if file in errors.own_files:
                code = files.sources[file].split("\n")[line - 1].strip()
                self.first_use = f"`{code}` ({errors.own_files[file]}:{line}) {action}"
                sys.setprofile(None)
                return


def _is_clock(function: Any) -> bool:
    owner = function.__self__
    if owner is time:
        return function.__name__.removesuffix("_ns") in _CLOCKS
    return isinstance(owner, type) and issubclass(owner, date) and function.__name__ in ("now", "today", "utcnow")


if __name__ == "__main__":
    _run(**json.load(sys.stdin))
