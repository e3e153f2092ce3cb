"""Finds the modules that source code imports."""

import ast
import importlib
import importlib.util
import re
import sys
from collections.abc import Iterator
from contextlib import suppress

_NEVER_TRUE = {"__name__ == '__main__'", "TYPE_CHECKING", "typing.TYPE_CHECKING"}
_STATEMENT = r"((?:from [\w.]+ )?import (?:\([^)]*\)|.*))"


def candidates(node: ast.AST, package: str) -> Iterator[str]:
    """Absolute names, also from within functions. `from a import b` gives `a.b` too, which need not be a module."""
    pending = [node]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.If) and ast.unparse(node.test) in _NEVER_TRUE:
            pending += node.orelse
            continue

        pending += ast.iter_child_nodes(node)
        # A relative import that leaves its package is reported when it runs.
        with suppress(ImportError):
            yield from _named(node, package)


def statements_only(text: str, *, indented: bool = False) -> ast.Module:
    """The import statements of source code, or only its indented ones. The rest is not parsed, so it may be for a newer Python."""
    line_start = r"\n[ \t]+" if indented else r"\n[ \t]*"
    body: list[ast.stmt] = []
    for statement in re.findall(line_start + _STATEMENT, f"\n{text}"):
        # The line can be a sentence in a docstring.
        with suppress(SyntaxError):
            body += ast.parse(statement).body
    return ast.Module(body, [])


def _named(node: ast.AST, package: str) -> list[str]:
    match node:
        case ast.Import(names=aliases):
            return [alias.name for alias in aliases]
        case ast.ImportFrom(module=module, names=aliases, level=level):
            parent = importlib.util.resolve_name("." * level + (module or ""), package)
            return [parent, *(f"{parent}.{alias.name}" for alias in aliases)]
        case ast.Call(
            func=ast.Name(id="__import__" | "import_module") | ast.Attribute(attr="import_module"),
            args=[ast.Constant(value=str(name)), *_],
        ):
            return [importlib.util.resolve_name(name, package)]
    return []


def attempt(name: str) -> bool:
    """Imports a candidate ahead of its use. A failure is left to the code that needs the module, if any does."""
    parent, _, child = name.rpartition(".")
    if parent and not attempt(parent):
        return False

    # Importing a module would replace a function of the same name in its package.
    if parent and child in getattr(sys.modules[parent], "__dict__", ()):
        return name in sys.modules

    try:
        importlib.import_module(name)
    except (Exception, SystemExit):
        return False
    return True


def top_level(name: str) -> str:
    return name.partition(".")[0]
