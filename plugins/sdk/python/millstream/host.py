"""Host functions available to plugins. They work from the plugin's __init__ onwards, not while the module loads."""

from collections.abc import Iterator
from functools import cached_property
from typing import Any, Literal

from .errors import printable
from .rows import to_bytes

Clock = Literal["event-time", "wall-clock"]
Level = Literal["trace", "debug", "info", "warn", "error"]

# Entries that Store.scan reads with one call to the host.
PAGE_ENTRIES = 256

# The generated modules for the WIT imports of the plugin's world, by interface name.
imports: dict[str, Any] = {}

# The values of the declared parameters. An optional parameter without a value or a default is absent.
config: dict[str, str] = {}


def imported(name: str) -> Any:
    if name not in imports:
        raise RuntimeError(f"the host interface {name} is not available before __init__, or to this kind of plugin")
    return imports[name]


def log(level: Level, message: str) -> None:
    """Logs a message. The host limits the bytes logged per second."""
    module = imported("log")
    module.log(_case("log level", module.Level, level), printable(str(message)), [])


def count(name: str, delta: int = 1) -> None:
    """Adds to a counter metric."""
    imported("metrics").count(str(name), int(delta), [])


def now() -> int:
    """Wall-clock time in milliseconds since 1970. Results that depend on it change when rows are reprocessed."""
    return int(imported("context").now())


def seed() -> int:
    """A random seed that is the same for the same task and rows."""
    return int(imported("context").seed())


def set_timer(clock: Clock, at: int, key: bytes | str, tag: str = "") -> None:
    """Schedules Transform.on_timer for `at`, in milliseconds since 1970. Replaces a timer with the same key and tag."""
    imported("timers").set(_clock(clock), int(at), to_bytes(key), str(tag))


def cancel_timer(clock: Clock, key: bytes | str, tag: str = "") -> None:
    imported("timers").cancel(_clock(clock), to_bytes(key), str(tag))


def _clock(clock: Clock) -> Any:
    return _case("clock", imported("timers").Clock, clock)


def _case(what: str, enumeration: Any, name: str) -> Any:
    try:
        return enumeration[str(name).upper().replace("-", "_")]
    except KeyError:
        names = ", ".join(case.name.lower().replace("_", "-") for case in enumeration)
        raise ValueError(f"the {what} must be one of {names}, not {name}") from None


class Store:
    """A transform's durable key-value store. Writes are committed together with the task's position and output."""

    def __init__(self, name: str) -> None:
        """`name` is one of the plugin's `stores`."""
        self._name = name

    @cached_property
    def _opened(self) -> Any:
        """The store is opened on first use, so that it can be a constant of the module."""
        return imported("state").Store.open(self._name)

    def get(self, key: bytes | str) -> bytes | None:
        value: bytes | None = self._opened.get(to_bytes(key))
        return value

    def put(self, key: bytes | str, value: bytes | str, ttl_ms: int | None = None) -> None:
        """With `ttl_ms`, the value expires after that much wall-clock time."""
        self._opened.put(to_bytes(key), to_bytes(value), ttl_ms)

    def add(self, key: bytes | str, delta: int) -> int:
        """Adds to a counter and returns its new value."""
        return int(self._opened.add(to_bytes(key), delta))

    def remove(self, key: bytes | str) -> None:
        self._opened.remove(to_bytes(key))

    def scan(self, start: bytes | str = b"", end: bytes | str | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Keys and values in key order, from `start` up to but excluding `end`."""
        while True:
            page = self._opened.scan(to_bytes(start), None if end is None else to_bytes(end), PAGE_ENTRIES, False)
            yield from page.entries
            if not page.more:
                return
            start = page.entries[-1][0] + b"\0"
