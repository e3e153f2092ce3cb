"""Names classes and functions in stored accumulators, so that another instance or an edited plugin finds them again."""

import importlib
import sys
import zlib
from functools import cache, reduce
from types import CellType, CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple


def name_of(value: Any) -> str | None:
    """Such as `plugin:Totals`. None for what is defined within a function."""
    if isinstance(value, ModuleType):
        return f"{value.__name__}:"

    module = sys.modules.get(getattr(value, "__module__", None) or "")
    if module is None or not hasattr(value, "__qualname__"):
        return None
    if _attribute(module, value.__qualname__) is value:
        return f"{module.__name__}:{value.__qualname__}"

    # The variable that holds a namedtuple can have any name.
    if isinstance(value, type):
        return next((f"{module.__name__}:{name}" for name, other in vars(module).items() if other is value), None)
    return None


@cache
def resolve(name: str) -> Any:
    module_name, _, path = name.partition(":")
    module = importlib.import_module(module_name)

    value = _attribute(module, path) if path else module
    if value is None:
        raise LookupError(f"a stored accumulator needs {path}, which the module {module_name} no longer defines")
    return value


def _attribute(module: Any, path: str) -> Any:
    return reduce(lambda owner, name: getattr(owner, name, None), path.split("."), module)


class Location(NamedTuple):
    """Identifies a lambda or a nested function. Lines would change with every edit above it."""

    module: str
    name: str
    checksum: int
    # Among the functions of that name. All lambdas of a function have the same.
    position: int
    namesakes: int


def locate(function: FunctionType) -> Location | None:
    return _locations(function.__globals__.get("__name__", "")).get(function.__code__)


def function_at(location: Location, variables: dict[str, CellType]) -> FunctionType:
    code = _code_at(location)
    if code is None or not variables.keys() >= set(code.co_freevars):
        raise LookupError(
            f"a stored accumulator needs {location.name}, which has changed in the module {location.module}"
        )

    closure = tuple(variables[name] for name in code.co_freevars)
    return FunctionType(code, vars(sys.modules[location.module]), closure=closure)


@cache
def _code_at(wanted: Location) -> CodeType | None:
    """Prefers the same code, even if it has moved, to an edited function in the same place."""
    importlib.import_module(wanted.module)
    locations = _locations(wanted.module).items()

    unchanged = [code for code, found in locations if found == wanted]
    moved = [code for code, found in locations if found.checksum == wanted.checksum]
    edited = [code for code, found in locations if found._replace(checksum=wanted.checksum) == wanted]
    return next(iter(unchanged + moved + edited), None)


@cache
def _locations(module: str) -> dict[CodeType, Location]:
    try:
        loader: Any = sys.modules[module].__loader__
        pending = [loader.get_code(module)]
    except (AttributeError, KeyError, OSError):
        return {}

    by_name: dict[str, list[CodeType]] = {}
    for code in pending:
        by_name.setdefault(code.co_qualname, []).append(code)
        pending += [constant for constant in code.co_consts if isinstance(constant, CodeType)]

    return {
        code: Location(module, name, _checksum(code), position, len(namesakes))
        for name, namesakes in by_name.items()
        if "<" in name and name != "<module>"
        for position, code in enumerate(namesakes)
    }


def _checksum(code: CodeType) -> int:
    constants = [_checksum(constant) if isinstance(constant, CodeType) else constant for constant in code.co_consts]
    return zlib.crc32(code.co_code + ascii([constants, code.co_names, code.co_freevars]).encode())
