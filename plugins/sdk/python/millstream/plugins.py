"""The plugin kinds."""

import json
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import Any, ClassVar, Generic, Literal, TypeVar

from . import plain_json
from .host import Clock
from .output import Output
from .rows import Row

Input = TypeVar("Input")
Accumulator = TypeVar("Accumulator")


@dataclass(frozen=True)
class Parameter:
    name: str
    doc: str
    default: str | None = None
    required: bool = False
    secret: bool = False


@dataclass(frozen=True)
class Timer:
    clock: Clock
    at: int
    key: bytes
    tag: str


@dataclass(frozen=True)
class Assigned:
    """A row without a key is not added to any window. Without a timestamp, the row keeps its own."""

    key: bytes | str | None
    timestamp: int | None = None


@dataclass(frozen=True)
class Firing:
    """A request to emit one window's result. `timestamp` is the greatest event time in the window."""

    key: bytes
    start: int
    end: int
    timestamp: int
    reason: Literal["on-time", "early", "late"]


class Plugin:
    """The docstring of a subclass describes the plugin to users.

    __init__ runs once per instance, after `config` is filled. Raise an exception there to refuse the configuration.
    """

    name: ClassVar[str]
    version: ClassVar[str] = "0.1.0"
    parameters: ClassVar[Sequence[Parameter]] = ()


class Transform(Plugin, ABC):
    stores: ClassVar[Sequence[str]] = ()

    @abstractmethod
    def transform(self, row: Row, output: Output) -> None:
        """Raise an exception to reject the row. Its output and its changes to stores and timers are dropped."""

    def on_timer(self, timer: Timer, output: Output) -> None:
        """Called when a timer from set_timer is due."""
        return


class Aggregator(Plugin, ABC, Generic[Input, Accumulator]):
    def assign(self, row: Row) -> Assigned:
        """Override this to replace a row's key or event time."""
        return Assigned(row.key)

    @abstractmethod
    def read(self, row: Row) -> Input:
        """Raise an exception to reject the row."""

    @abstractmethod
    def begin(self) -> Accumulator:
        """The accumulator of an empty window."""

    @abstractmethod
    def fold(self, accumulator: Accumulator, value: Input, /) -> Accumulator:
        """Returns the accumulator with the value added."""

    @abstractmethod
    def merge(self, left: Accumulator, right: Accumulator, /) -> Accumulator:
        """Combines two accumulators."""

    def fire(self, firing: Firing, accumulator: Accumulator, output: Output, /) -> None:
        """Emits the window's result. The default is the key and the encoded accumulator."""
        output.emit(firing.key, self.encode(accumulator))

    def encode(self, accumulator: Accumulator, /) -> bytes:
        """The default is plain JSON, in which sets are arrays and objects have lost their class.

        Accumulators are stored with `encode` and `decode` only if you override one of them. Otherwise they are stored
        in a form that keeps their types.
        """
        return plain_json.dumps(accumulator)

    def decode(self, encoded: bytes, /) -> Accumulator:
        accumulator: Accumulator = json.loads(encoded.decode())
        return accumulator


class Joiner(Plugin, ABC):
    @abstractmethod
    def join(self, left: Row | None, right: Row | None, output: Output) -> None:
        """In a left or outer join, one side can be missing. Raise an exception to reject the match."""


class Validator(Plugin, ABC):
    @abstractmethod
    def validate(self, topic: str, row: Row) -> None:
        """Raise an exception to reject the row."""


class Partitioner(Plugin, ABC):
    @abstractmethod
    def partition(self, row: Row, partition_count: int, /) -> int | None:
        """None or -1 leaves the choice to the producer. An exception fails the write."""


class Serde(Plugin, ABC):
    @abstractmethod
    def encode(self, value: Any, /) -> bytes:
        """Converts a JSON value to the bytes to store. Raise an exception to refuse the value."""

    @abstractmethod
    def decode(self, data: bytes, /) -> Any:
        """Converts stored bytes to a JSON value. Raise an exception to refuse the bytes."""


def find(module: ModuleType) -> type[Plugin]:
    """The plugin that a module defines. Raises TypeError unless there is exactly one and it is complete."""
    kinds = (Transform, Aggregator, Joiner, Validator, Partitioner, Serde)
    classes = {item for item in vars(module).values() if isinstance(item, type) and item.__module__ == module.__name__}
    found = [item for item in classes if issubclass(item, kinds) and not item.__subclasses__()]
    if len(found) != 1:
        names = "Transform, Aggregator, Joiner, Validator, Partitioner or Serde"
        raise TypeError(f"plugin.py must define one {names}, not {len(found)}")
    plugin = found[0]
    missing = [*sorted(plugin.__abstractmethods__), *([] if hasattr(plugin, "name") else ["name"])]
    if missing:
        raise TypeError(f"{plugin.__name__} must define {', '.join(missing)}")
    return plugin


def world(plugin: type[Plugin]) -> str:
    """The name of the plugin's WIT world."""
    if issubclass(plugin, Aggregator):
        return "window-aggregator" if plugin.assign is Aggregator.assign else "keyed-aggregator"
    if issubclass(plugin, Transform):
        return "processor"
    if issubclass(plugin, Partitioner):
        return "partitioner"
    if issubclass(plugin, Serde):
        return "serde"
    return "joiner" if issubclass(plugin, Joiner) else "validator"
