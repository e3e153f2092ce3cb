"""Writes any data as ordinary JSON, for results that other programs read. Types are lost; `storage` keeps them."""

import base64
import dataclasses
import json
import math
import re
from collections.abc import Collection, Mapping, Set
from datetime import date, time, timedelta
from enum import Enum
from typing import Any

ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)

# Their objects are best known by their text, such as 1.50 or 10.0.0.0/8.
_TEXT_MODULES = {"decimal", "fractions", "ipaddress", "pathlib", "uuid", "zoneinfo"}
# The encoder writes the keys 1 and "1" under the same name. Only a name like these can occur twice.
_CONVERTED_NAME = re.compile(r'"(?:-?\d[\d.e+-]*|true|false|null)":')


def dumps(value: Any) -> bytes:
    try:
        text = ENCODER.encode(value)
    except (TypeError, ValueError):
        text = None

    if text is None or _may_repeat_a_name(text):
        text = ENCODER.encode(_simplified(value))

    # Python escapes a lone surrogate as JSON does.
    return text.encode(errors="backslashreplace")


def _may_repeat_a_name(text: str) -> bool:
    names = _CONVERTED_NAME.findall(text)
    return len(set(names)) < len(names)


def _simplified(value: Any) -> Any:
    match value:
        case None | str() | int():
            return value
        case float():
            return value if math.isfinite(value) else None
        case Enum():
            return _simplified(value.value)
        case bytes() | bytearray():
            return base64.b64encode(value).decode()
        case date() | time():
            return value.isoformat()
        case timedelta():
            return value.total_seconds()
        case _ if isinstance(value, complex) or type(value).__module__.partition(".")[0] in _TEXT_MODULES:
            return str(value)
        case Mapping():
            return _object_or_pairs(value)
        case Set():
            return _sorted([_simplified(item) for item in value])
        case Collection():
            return [_simplified(item) for item in value]
    return {name: _simplified(getattr(value, name)) for name in _fields(value)}


def _object_or_pairs(mapping: Mapping[Any, Any]) -> Any:
    pairs = [(_key(key), _simplified(item)) for key, item in mapping.items()]
    named = {key if isinstance(key, str) else ENCODER.encode(key): item for key, item in pairs}
    return named if len(named) == len(pairs) else pairs


def _key(key: Any) -> Any:
    # As null, the bounds -inf and inf of a histogram would become one key.
    if isinstance(key, float) and not math.isfinite(key):
        return str(key)

    return _simplified(key)


def _sorted(items: list[Any]) -> list[Any]:
    """The order within a set depends on its history, which a result must not."""
    try:
        return sorted(items)
    except TypeError:
        return sorted(items, key=ENCODER.encode)


def _fields(value: Any) -> list[str]:
    if dataclasses.is_dataclass(value):
        return [field.name for field in dataclasses.fields(value)]

    slots = [name for base in type(value).__mro__ for name in vars(base).get("__slots__", ())]
    if callable(value) or not (slots or hasattr(value, "__dict__")):
        raise TypeError(f"a value of type {type(value).__qualname__} cannot be written as JSON")

    names = [*getattr(value, "__dict__", ()), *slots]
    return [name for name in names if not name.startswith("__") and hasattr(value, name)]
