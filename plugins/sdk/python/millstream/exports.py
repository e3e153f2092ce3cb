"""Adapts the class in plugin.py to the WIT exports of its world.

componentize-py imports this module at build time and finds each class by the name of its interface.
"""

import importlib
import inspect
import json
import pkgutil
import sys
from collections.abc import Callable
from functools import partial
from typing import Any, ParamSpec, TypeVar

from . import errors, host, plain_json, plugins, printing, storage
from .output import Output
from .program import Program
from .rows import NULL, Batch, Row, append, to_bytes
from .snapshot import Snapshot

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


def _generated(package: str) -> dict[str, Any]:
    """The generated modules of a package."""
    names = [module.name for module in pkgutil.iter_modules(importlib.import_module(package).__path__)]
    return {name: importlib.import_module(f"{package}.{name}") for name in names}


_IMPORTS = _generated("wit_world.imports")
_EXPORTS = _generated("wit_world.exports")
_CONVERSIONS = _IMPORTS["conversions"]
_Err = importlib.import_module("componentize_py_types").Err
_Ok = importlib.import_module("componentize_py_types").Ok
_Rejection = _IMPORTS["types"].Rejection
_SNAPSHOT = Snapshot()

_program: Program | None = None
_plugin: Any = _SNAPSHOT.plugin
_instance: Any = None


def _reporting(call: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
    """Logs an uncaught exception before it traps the call. The host reports the last logged error as the reason."""

    def reported(*arguments: Arguments.args, **keywords: Arguments.kwargs) -> Result:
        try:
            return call(*arguments, **keywords)
        except BaseException as error:
            if not isinstance(error, _Err):
                host.log("error", errors.describe(error))
            raise
        finally:
            printing.end_lines()

    return reported


class Interpreting:
    @_reporting
    def load(self, program: bytes) -> str:
        global _plugin, _program
        host.imports["log"] = _IMPORTS["log"]
        # `_reporting` has logged the exception, without the frames of the SDK.
        sys.excepthook = lambda *_exception: None
        _SNAPSHOT.generators.reseed()

        if _plugin is None:
            try:
                _program = Program.from_text(program.decode())
                _plugin = _program.start()
            except BaseException as error:
                raise _Err(errors.describe(error)) from None
        return plugins.world(_plugin)


class Lifecycle:
    @_reporting
    def describe(self) -> Any:
        lifecycle = _EXPORTS["lifecycle"]
        parameters = [
            lifecycle.Parameter(declared.name, declared.doc, declared.default, declared.required, declared.secret)
            for declared in _plugin.parameters
        ]
        doc = inspect.cleandoc(_plugin.__doc__ or "")
        stores = list(getattr(_plugin, "stores", ()))
        return lifecycle.Descriptor(_plugin.name, _plugin.version, doc, parameters, [], [], stores)

    @_reporting
    def init(self, _task: Any) -> None:
        global _instance
        host.imports.update(_IMPORTS)
        if not issubclass(_plugin, plugins.Transform):
            del host.imports["state"], host.imports["timers"]

        _CONVERSIONS.pack_batches()
        for parameter in _plugin.parameters:
            given = _IMPORTS["context"].config(parameter.name)
            value = parameter.default if given is None else given
            if value is not None:
                host.config[parameter.name] = value
            elif parameter.required:
                raise _Err(f"the setting {parameter.name} is missing")
        try:
            _instance = _plugin()
        except BaseException as error:
            raise _Err(errors.reason(error)) from None

        if _program is not None:
            _program.warm_up()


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
                rejections.append(_Rejection(index, errors.reason(error)))
        output.flush()
        return rejections

    @_reporting
    def on_timers(self, fired: list[Any]) -> None:
        output = Output()
        for timer in fired:
            _instance.on_timer(plugins.Timer(_wit_name(timer.clock), timer.at, timer.key, timer.tag), output)
        output.flush()


class _AccumulatorCodec:
    """A plugin that overrides only one of `encode` and `decode` relies on plain JSON from the other."""

    def __init__(self) -> None:
        self.encode = _instance.encode
        self.decode = _instance.decode

        functions = [getattr(method, "__func__", None) for method in (self.encode, self.decode)]
        if functions == [plugins.Aggregator.encode, plugins.Aggregator.decode]:
            self.encode = partial(storage.dumps, _instance)
            self.decode = partial(storage.loads, _instance)


class Aggregation:
    @_reporting
    def accumulate(self, packed: Any, panes: list[Any]) -> Any:
        rows = Batch(packed, _CONVERSIONS)
        codec = _AccumulatorCodec()
        inputs, rejections, accumulators = {}, [], []
        # Rows outside every pane are not read. A row in several panes is read once.
        for index in sorted({index for pane in panes for index in pane.rows}):
            try:
                inputs[index] = _instance.read(Row(rows, index))
            except Exception as error:
                rejections.append(_Rejection(index, errors.reason(error)))
        for pane in panes:
            accumulator = _instance.begin() if pane.acc is None else codec.decode(pane.acc)
            # The host keeps nothing of a window whose rows were all rejected, and `begin` need not be encodable.
            has_rows = pane.acc is not None
            for index in pane.rows:
                if index in inputs:
                    accumulator, has_rows = _returned("fold", _instance.fold(accumulator, inputs[index])), True
                if pane.each:
                    accumulators.append(codec.encode(accumulator) if has_rows else b"")
            if not pane.each:
                accumulators.append(codec.encode(accumulator) if has_rows else b"")
        return _EXPORTS["aggregation"].Accumulated(accumulators, rejections)

    @_reporting
    def merge(self, pairs: list[tuple[bytes, bytes]]) -> list[bytes]:
        codec = _AccumulatorCodec()
        merged = (_instance.merge(codec.decode(left), codec.decode(right)) for left, right in pairs)
        return [codec.encode(_returned("merge", accumulator)) for accumulator in merged]

    @_reporting
    def fire(self, firings: list[Any]) -> None:
        output = Output()
        codec = _AccumulatorCodec()
        for index, it in enumerate(firings):
            output.origin = index
            firing = plugins.Firing(it.key, it.window.start, it.window.end, it.timestamp, _wit_name(it.reason))
            _instance.fire(firing, codec.decode(it.acc), output)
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
                rejections.append(_Rejection(index, errors.reason(error)))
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
                rejections.append(_Rejection(index, errors.reason(error)))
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
                rejections.append(_Rejection(index, errors.reason(error)))
        return rejections


class Partitioning:
    @_reporting
    def partition(self, topic: Any, packed: Any) -> list[int]:
        rows = Batch(packed, _CONVERSIONS)
        return [_partition(Row(rows, index), topic.partitions) for index in range(len(rows))]


class Coding:
    @_reporting
    def encode(self, _topic: str, _part: Any, items: list[Any]) -> list[Any]:
        return [_outcome(_encoded, item) for item in items]

    @_reporting
    def decode(self, _topic: str, _part: Any, items: list[bytes]) -> list[Any]:
        return [_outcome(_decoded, item) for item in items]

    def json_schema(self, _topic: str, _part: Any) -> None:
        return None


def _partition(row: Row, count: int) -> int:
    chosen = _instance.partition(row, count)
    if chosen is None:
        return -1

    if not isinstance(chosen, int) or not -1 <= chosen < count:
        raise ValueError(f"partition must return None or an integer from 0 to {count - 1}, not {chosen!r}")
    return int(chosen)


def _outcome(convert: Callable[[Any], Any], item: Any) -> Any:
    try:
        return _Ok(convert(item))
    except Exception as error:
        return _Err(errors.reason(error))


def _encoded(datum: Any) -> bytes:
    is_json = isinstance(datum, _EXPORTS["coding"].Datum_Json)
    encoded = _instance.encode(json.loads(datum.value) if is_json else datum.value)
    return bytes(encoded) if isinstance(encoded, bytearray | memoryview) else to_bytes(encoded)


def _decoded(data: bytes) -> Any:
    return _EXPORTS["coding"].Datum_Json(plain_json.dumps(_instance.decode(data)).decode())


def _side(rows: Batch, index: int) -> Row | None:
    return None if index == NULL else Row(rows, index)


def _wit_name(case: Any) -> Any:
    """The name of an enum case as the WIT spells it."""
    return case.name.lower().replace("_", "-")


def _returned(name: str, accumulator: Any) -> Any:
    if accumulator is None:
        raise TypeError(f"{name} must return the accumulator")
    return accumulator
