"""Describes an exception in one line, followed by the frames of the project's own files."""

import traceback
from dataclasses import dataclass

FRAMES_MAX = 8

# The path within the project, by the file name that code objects have.
own_files: dict[str, str] = {}


@dataclass(frozen=True)
class _Frame:
    function: str
    path: str
    line: int | None


def reason(error: BaseException) -> str:
    """Why a row is rejected. A plain ValueError is the plugin's own wording, so its type is left out."""
    return _with_frames(str(error), _frames(error)) if type(error) is ValueError else describe(error)


def describe(error: BaseException) -> str:
    frames = _frames(error)
    summary = f"{type(error).__name__}: {error}"

    lines = [frame.line for frame in frames if frame.path == "plugin.py"]
    if lines and not isinstance(error, SyntaxError):
        summary += f" (plugin.py, line {lines[0]})"
    return _with_frames(summary, frames)


def _frames(error: BaseException) -> list[_Frame]:
    """The innermost comes first."""
    frames = [
        _Frame(frame.f_code.co_name, own_files[frame.f_code.co_filename], line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if frame.f_code.co_filename in own_files
    ]
    if isinstance(error, SyntaxError) and error.filename in own_files:
        frames.append(_Frame("<module>", own_files[error.filename], error.lineno))

    return frames[::-1]


def _with_frames(summary: str, frames: list[_Frame]) -> str:
    lines = [summary, *(f"    at {frame.function} ({frame.path}:{frame.line})" for frame in frames[:FRAMES_MAX])]
    return printable("\n".join(lines))


def printable(text: str) -> str:
    """A lone surrogate, which JSON input can contain, would trap on its way to the host."""
    return text.encode(errors="backslashreplace").decode()
