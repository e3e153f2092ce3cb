"""Adapts the class in plugin.py to the WIT exports of its world.

componentize-py imports this module at build time and finds each class by the name of its interface.
"""

import importlib
import inspect
import pkgutil
import traceback
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

from . import host, plugins
from .output import Output
from .rows import NULL, Batch, Row, append

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


def _generated(package: str) -> dict[str, Any]:
    """The generated modules of a package. They depend on the world."""
    names = [module.name for module in pkgutil.iter_modules(importlib.import_module(package).__path__)]
    return {name: importlib.import_module(f"{package}.{name}") for name in names}


_IMPORTS = _generated("wit_world.imports")
_EXPORTS = _generated("wit_world.exports")
_CONVERSIONS = _IMPORTS["conversions"]
_Err = importlib.import_module("componentize_py_types").Err
_Rejection = _IMPORTS["types"].Rejection
_PLUGIN = plugins.find(importlib.import_module("plugin"))
_instance: Any = None


def _reporting(call: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
    """Logs an uncaught exception before it traps the call. The host reports the last logged error as the reason."""

    def reported(*arguments: Arguments.args, **keywords: Arguments.kwargs) -> Result:
        try:
            return call(*arguments, **keywords)
        except Exception as error:
            host.log("error", _describe(error))
            raise

    return reported


def _describe(error: Exception) -> str:
    """Formatting a traceback would read source files, which a plugin does not have."""
    lines = [line for frame, line in traceback.walk_tb(error.__traceback__) if frame.f_globals["__name__"] == "plugin"]
    return f"{type(error).__name__}: {error}" + (f" (plugin.py, line {lines[-1]})" if lines else "")


def _reason(error: Exception) -> str:
    return str(error) if type(error) is ValueError else _describe(error)


class Lifecycle:
    def describe(self) -> Any:
        lifecycle = _EXPORTS["lifecycle"]
        parameters = [lifecycle.Parameter(it.name, it.doc, it.default, it.required, False) for it in _PLUGIN.parameters]
        doc = inspect.cleandoc(_PLUGIN.__doc__ or "")
        stores = list(getattr(_PLUGIN, "stores", ()))
        return lifecycle.Descriptor(_PLUGIN.name, _PLUGIN.version, doc, parameters, [], [], stores)

    def init(self, _task: Any) -> None:
        global _instance
        host.imports.update(_IMPORTS)
        _CONVERSIONS.pack_batches()
        for parameter in _PLUGIN.parameters:
            given = _IMPORTS["context"].config(parameter.name)
            value = parameter.default if given is None else given
            if value is not None:
                host.config[parameter.name] = value
            elif parameter.required:
                raise _Err(f"the setting {parameter.name} is missing")
        try:
            _instance = _PLUGIN()
        except Exception as error:
            raise _Err(_reason(error)) from None


class Processing:
    @_reporting
    def process(self, packed: Any) -> list[Any]:
        rows = Batch(packed, _CONVERSIONS)
        transform, output, rejections = _instance.transform, Output(), []
        for index in range(len(rows)):
            output.origin = index
            try:
                transform(Row(rows, index), output)
            except Exception as error:
                rejections.append(_Rejection(index, _reason(error)))
        output.flush()
        return rejections

    @_reporting
    def on_timers(self, fired: list[Any]) -> None:
        output = Output()
        for timer in fired:
            _instance.on_timer(plugins.Timer(_wit_name(timer.clock), timer.at, timer.key, timer.tag), output)
        output.flush()


class Aggregation:
    @_reporting
    def accumulate(self, packed: Any, panes: list[Any]) -> Any:
        rows = Batch(packed, _CONVERSIONS)
        inputs, rejections, accumulators = {}, [], []
        # Rows outside every pane are not read. A row in several panes is read once.
        for index in sorted({index for pane in panes for index in pane.rows}):
            try:
                inputs[index] = _instance.read(Row(rows, index))
            except Exception as error:
                rejections.append(_Rejection(index, _reason(error)))
        for pane in panes:
            accumulator = _instance.begin() if pane.acc is None else _instance.decode(pane.acc)
            # The host keeps nothing of a window whose rows were all rejected, and `begin` need not be encodable.
            has_rows = pane.acc is not None
            for index in pane.rows:
                if index in inputs:
                    accumulator, has_rows = _returned("fold", _instance.fold(accumulator, inputs[index])), True
                if pane.each:
                    accumulators.append(_instance.encode(accumulator) if has_rows else b"")
            if not pane.each:
                accumulators.append(_instance.encode(accumulator) if has_rows else b"")
        return _EXPORTS["aggregation"].Accumulated(accumulators, rejections)

    @_reporting
    def merge(self, pairs: list[tuple[bytes, bytes]]) -> list[bytes]:
        merged = (_instance.merge(_instance.decode(left), _instance.decode(right)) for left, right in pairs)
        return [_instance.encode(_returned("merge", accumulator)) for accumulator in merged]

    @_reporting
    def fire(self, firings: list[Any]) -> None:
        output = Output()
        for index, it in enumerate(firings):
            output.origin = index
            firing = plugins.Firing(it.key, it.window.start, it.window.end, it.timestamp, _wit_name(it.reason))
            _instance.fire(firing, _instance.decode(it.acc), output)
        output.flush()


class Keying:
    @_reporting
    def assign(self, packed: Any) -> Any:
        rows = Batch(packed, _CONVERSIONS)
        spans: list[int] = []
        timestamps, arena, rejections = list(rows.timestamps), bytearray(), []
        for index in range(len(timestamps)):
            try:
                assigned = _instance.assign(Row(rows, index))
                if assigned.timestamp is not None:
                    timestamps[index] = int(assigned.timestamp)
                spans += append(arena, assigned.key)
            except Exception as error:
                rejections.append(_Rejection(index, _reason(error)))
                spans += append(arena, None)
        return _EXPORTS["keying"].Keys(spans, timestamps, bytes(arena), rejections)


class Joining:
    @_reporting
    def join(self, packed_left: Any, packed_right: Any, matches: list[int]) -> list[Any]:
        left, right = Batch(packed_left, _CONVERSIONS), Batch(packed_right, _CONVERSIONS)
        output, rejections = Output(), []
        for index in range(len(matches) // 2):
            output.origin = index
            try:
                _instance.join(_side(left, matches[2 * index]), _side(right, matches[2 * index + 1]), output)
            except Exception as error:
                rejections.append(_Rejection(index, _reason(error)))
        output.flush()
        return rejections


class Validation:
    @_reporting
    def validate(self, topic: str, packed: Any) -> list[Any]:
        rows = Batch(packed, _CONVERSIONS)
        rejections = []
        for index in range(len(rows)):
            try:
                _instance.validate(topic, Row(rows, index))
            except Exception as error:
                rejections.append(_Rejection(index, _reason(error)))
        return rejections


def _side(rows: Batch, index: int) -> Row | None:
    return None if index == NULL else Row(rows, index)


def _wit_name(case: Any) -> Any:
    """The name of an enum case as the WIT spells it."""
    return case.name.lower().replace("_", "-")


def _returned(name: str, accumulator: Any) -> Any:
    if accumulator is None:
        raise TypeError(f"{name} must return the accumulator")
    return accumulator
