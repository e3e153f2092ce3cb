"""Stores accumulators so that they come back as they were.

What JSON holds exactly is stored as that JSON. Anything else is stored as `python:` and tagged JSON, in which the first
item of each array says what the array stands for:

    python:{"seen":["set",1,2],"sum":["Decimal","1.50"],"best":["new","plugin:Bid",{"state":{"price":3}}]}

Changeable values are numbered in the order of their appearance, and `["same",N]` is another reference to one of them.
Objects describe themselves as they do for `copy` and `pickle`. Stored state outlives a module, so no tag may change.
"""

import base64
import copyreg
import json
import math
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from datetime import date, datetime, time
from decimal import Decimal
from types import CellType, FunctionType, ModuleType
from typing import Any, NamedTuple
from uuid import UUID

from . import definitions
from .plain_json import ENCODER

# No JSON text begins like this.
PREFIX = b"python:"
DEPTH_MAX = 150
# Python refuses to convert much longer integers to decimal digits.
_DECIMAL_BITS_MAX = 2000
_PICKLE_PROTOCOL = 4

_SCALARS = frozenset({str, int, float, bool, type(None)})
_TEXT = frozenset({str})
_FROM_TEXT: dict[str, Callable[[str], Any]] = {
    "Decimal": Decimal,
    "UUID": UUID,
    "bytes": base64.b64decode,
    "date": date.fromisoformat,
    "float": float,
    "int": lambda digits: int(digits, 16),
    "named": definitions.resolve,
}
_NEW = vars(copyreg)["__newobj__"]
_STANDARD_REDUCERS = (Counter.__reduce__, OrderedDict.__reduce__, defaultdict.__reduce__)


class UnsupportedType(TypeError):
    """A part of the accumulator could not come back."""


def dumps(plugin: object, accumulator: Any) -> bytes:
    """The plugin itself is not stored if a lambda refers to it as `self`."""
    if _has_only_json_types(accumulator):
        try:
            return ENCODER.encode(accumulator).encode()
        except ValueError:
            # Infinity, NaN, a very long integer or a lone surrogate.
            pass

    tagged = _Writer(plugin).write(accumulator)
    return PREFIX + ENCODER.encode(tagged).encode(errors="surrogatepass")


def loads(plugin: object, stored: bytes) -> Any:
    if not stored.startswith(PREFIX):
        return json.loads(stored.decode())

    tagged = json.loads(stored[len(PREFIX) :].decode(errors="surrogatepass"))
    return _Reader(plugin).read(tagged)


def _has_only_json_types(accumulator: Any) -> bool:
    """False also if a list or dictionary appears twice, because JSON would make two of it."""
    seen = {id(accumulator)}
    pending = [accumulator]
    for value in pending:
        if type(value) is dict:
            for key in value:
                if type(key) is not str:
                    return False
            value = value.values()
        elif type(value) is not list:
            return type(value) in _SCALARS

        for item in value:
            if type(item) not in _SCALARS:
                if id(item) in seen:
                    return False
                seen.add(id(item))
                pending.append(item)
    return True


class _Reduced(NamedTuple):
    """The result of `__reduce__`."""

    maker: Any
    arguments: tuple[Any, ...]
    state: Any = None
    items: Iterable[Any] | None = None
    entries: Iterable[tuple[Any, Any]] | None = None


def _reduce(value: Any) -> _Reduced:
    kind: Any = type(value)
    attributes = getattr(value, "__dict__", None) or None

    # The standard containers would call a subclass's constructor with their own arguments.
    if kind.__reduce__ in _STANDARD_REDUCERS:
        state = (
            (attributes, {"default_factory": value.default_factory}) if isinstance(value, defaultdict) else attributes
        )
        return _Reduced(_NEW, (kind,), state, entries=value.items())
    if kind is not deque and kind.__reduce__ is deque.__reduce__ and kind.__init__ is not deque.__init__:
        raise TypeError("the constructor is unknown")

    reducer = copyreg.dispatch_table.get(kind)
    parts: Any = reducer(value) if reducer else value.__reduce_ex__(_PICKLE_PROTOCOL)
    if kind is object or isinstance(parts, str):
        raise TypeError("only its identity matters")

    reduced = _Reduced(*parts)
    # These leave out the attributes of a subclass.
    if reduced.state is None and isinstance(value, Decimal | date | time):
        return reduced._replace(state=attributes)
    return reduced


class _Writer:
    def __init__(self, plugin: object) -> None:
        self._plugin = plugin
        self._numbers: dict[int, int] = {}
        # A temporary value has to stay alive, or another could get its id.
        self._numbered: list[Any] = []
        self._holders: list[type] = []

    def write(self, value: Any) -> Any:
        kind = type(value)
        if kind is int:
            return value if value.bit_length() <= _DECIMAL_BITS_MAX else ["int", hex(value)]
        if kind is float:
            return value if math.isfinite(value) else ["float", str(value)]
        if kind in _SCALARS:
            return value
        if kind in (Decimal, UUID, date):
            return [kind.__name__, str(value)]
        if kind is bytes:
            return ["bytes", base64.b64encode(value).decode()]
        if id(value) in self._numbers:
            return ["same", self._numbers[id(value)]]

        if len(self._holders) == DEPTH_MAX:
            raise ValueError(f"the accumulator is nested more than {DEPTH_MAX} levels deep")
        self._holders.append(kind)
        tagged = self._compound(value)
        self._holders.pop()
        return tagged

    def _compound(self, value: Any) -> Any:
        kind = type(value)
        if kind in (list, set, dict, CellType):
            self._number(value)

        if kind in (list, set, tuple, frozenset):
            return [kind.__name__, *self._each(value)]
        if kind is dict and _TEXT.issuperset(map(type, value)):
            return {key: self.write(item) for key, item in value.items()}
        if kind is dict:
            return ["dict", *[[self.write(key), self.write(item)] for key, item in value.items()]]
        if kind in (datetime, time):
            return [kind.__name__, value.replace(tzinfo=None).isoformat(), self.write(value.tzinfo), value.fold]
        if kind is CellType:
            return ["variable", self.write(value.cell_contents)]
        if value is self._plugin:
            return ["plugin"]

        if (callable(value) or kind is ModuleType) and (name := definitions.name_of(value)):
            return ["named", name]
        if kind is FunctionType:
            return self._function(value)
        return self._object(value)

    def _each(self, items: Collection[Any]) -> Collection[Any]:
        return items if _TEXT.issuperset(map(type, items)) else [self.write(item) for item in items]

    def _function(self, function: FunctionType) -> Any:
        location = definitions.locate(function)
        if location is None:
            raise self._unsupported(FunctionType)

        variables = dict(zip(function.__code__.co_freevars, function.__closure__ or ()))
        return ["function", location, *self._each([variables, function.__defaults__, function.__kwdefaults__])]

    def _object(self, value: Any) -> Any:
        if isinstance(value, type):
            raise self._unsupported(value)
        try:
            reduced = _reduce(value)
        except Exception as error:
            raise self._unsupported(type(value)) from error

        if reduced.maker is _NEW:
            kind, *arguments = reduced.arguments
            name = definitions.name_of(kind)
            if name is None:
                raise self._unsupported(kind)
            head = ["new", name]
        else:
            arguments = list(reduced.arguments)
            head = ["call", self.write(reduced.maker)]

        parts: dict[str, Any] = {"arguments": self._each(arguments)} if arguments else {}
        self._number(value)

        if reduced.state is not None:
            parts["state"] = self.write(reduced.state)
        if reduced.items is not None:
            parts["items"] = self._each(list(reduced.items))
        if reduced.entries is not None:
            parts["entries"] = self.write(dict(reduced.entries))
        return [*head, parts]

    def _number(self, value: Any) -> None:
        self._numbers[id(value)] = len(self._numbered)
        self._numbered.append(value)

    def _unsupported(self, kind: type) -> UnsupportedType:
        name = f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")
        holders = [
            holder.__name__ for holder in self._holders if holder.__module__ != "builtins" and holder is not kind
        ]
        within = f" (in {holders[0]})" if holders else ""
        advice = "define the class at the top of a module" if "<locals>" in name else "define encode and decode"
        return UnsupportedType(
            f"an accumulator cannot hold a value of type {name}{within}: keep other data, or {advice}"
        )


class _Reader:
    def __init__(self, plugin: object) -> None:
        self._plugin = plugin
        self._numbered: list[Any] = []

    def read(self, tagged: Any) -> Any:
        if type(tagged) is dict:
            self._number(tagged)
            for key, item in tagged.items():
                if type(item) not in _SCALARS:
                    tagged[key] = self.read(item)
        elif type(tagged) is list:
            return self._compound(tagged[0], tagged[1:])

        return tagged

    def _compound(self, tag: str, rest: list[Any]) -> Any:
        if tag in _FROM_TEXT:
            return _FROM_TEXT[tag](rest[0])

        match tag:
            case "list":
                value = self._number([])
                value.extend(self._each(rest))
            case "set":
                value = self._number(set())
                value.update(self._each(rest))
            case "dict":
                value = self._number({})
                value.update([(self.read(key), self.read(item)) for key, item in rest])
            case "tuple":
                value = tuple(self._each(rest))
            case "frozenset":
                value = frozenset(self._each(rest))
            case "datetime" | "time":
                naive = datetime.fromisoformat(rest[0]) if tag == "datetime" else time.fromisoformat(rest[0])
                value = naive.replace(tzinfo=self.read(rest[1]), fold=rest[2])
            case "new":
                kind = definitions.resolve(rest[0])
                value = self._fill(kind.__new__(kind, *self._each(rest[1].get("arguments", []))), rest[1])
            case "call":
                maker = self.read(rest[0])
                value = self._fill(maker(*self._each(rest[1].get("arguments", []))), rest[1])
            case "function":
                variables, defaults, keyword_defaults = self._each(rest[1:])
                value = definitions.function_at(definitions.Location(*rest[0]), variables)
                value.__defaults__ = defaults
                value.__kwdefaults__ = keyword_defaults
            case "variable":
                value = self._number(CellType())
                value.cell_contents = self.read(rest[0])
            case "same":
                value = self._numbered[rest[0]]
            case "plugin":
                value = self._plugin
            case _:
                raise ValueError(f"the stored accumulator has the unknown tag {tag}")
        return value

    def _each(self, items: list[Any]) -> list[Any]:
        return items if _SCALARS.issuperset(map(type, items)) else [self.read(item) for item in items]

    def _fill(self, value: Any, parts: dict[str, Any]) -> Any:
        """Avoids the methods of a subclass, which could count or evict the items a second time."""
        self._number(value)
        if "state" in parts:
            _set_state(value, self.read(parts["state"]))
        if "items" not in parts and "entries" not in parts:
            return value

        base: Any = next((kind for kind in (OrderedDict, dict, list, deque) if isinstance(value, kind)), type(value))
        if "items" in parts:
            base.extend(value, self._each(parts["items"]))
        if "entries" in parts:
            for key, item in self.read(parts["entries"]).items():
                base.__setitem__(value, key, item)
        return value

    def _number(self, value: Any) -> Any:
        self._numbered.append(value)
        return value


def _set_state(value: Any, state: Any) -> None:
    if hasattr(type(value), "__setstate__"):
        value.__setstate__(state)
        return

    if isinstance(state, tuple):
        state, slots = state
        for name, item in slots.items():
            object.__setattr__(value, name, item)
    if state:
        vars(value).update(state)
