#!/usr/bin/env python3
"""Checks the licenses and duplicate versions of third-party libraries against dependency-policy.toml."""

import doctest
import re
import sys
import tomllib
from collections import Counter

import libraries
import notices

POLICY = libraries.ROOT / "packaging/dependency-policy.toml"
# Stands for a parenthesized group that has been evaluated and is allowed.
ALLOWED_GROUP = "<allowed>"


def is_allowed(expression: str, allowed: set[str]) -> bool:
    """Evaluates an SPDX license expression. Older crates write OR as a slash.

    >>> [is_allowed(it, {"A", "B"}) for it in ("A", "X OR A", "X / A", "(X OR A) AND B", "A OR X AND Y", "((A))")]
    [True, True, True, True, True, True]
    >>> [is_allowed(it, {"A", "B"}) for it in ("", "X", "A AND X", "(A OR B) AND X", "A WITH X", "(X OR Y) AND A")]
    [False, False, False, False, False, False]
    """
    while group := re.search(r"\(([^()]*)\)", expression):
        expression = expression.replace(group[0], ALLOWED_GROUP if is_allowed(group[1], allowed) else "<denied>")
    return any(
        all(term.strip() in allowed | {ALLOWED_GROUP} for term in choice.split(" AND "))
        for choice in re.split(" OR |/", expression)
    )


def duplicate_findings(names: list[str], expected: dict[str, int]) -> list[str]:
    """Reports new duplicates, and exceptions that are no longer needed.

    >>> duplicate_findings(["a", "a", "b", "b", "c", "d"], {"b": 2, "c": 2})
    ['versions of a: found 2, expected 1', 'versions of c: found 1, expected 2']
    """
    counts = Counter(names)
    return [
        f"versions of {name}: found {counts[name]}, expected {expected.get(name, 1)}"
        for name in sorted({*counts, *expected})
        if counts[name] != expected.get(name, 1)
    ]


def main() -> None:
    if doctest.testmod().failed:
        sys.exit("the examples in this file fail")
    policy = tomllib.loads(POLICY.read_text("utf-8"))
    workspaces = {"server": libraries.server_crates(), "plugins": libraries.plugin_crates()}
    used = sorted(set(libraries.web_ui_packages()).union(libraries.interpreter_packages(), *workspaces.values()))
    allowed = set(policy["licenses"])
    findings = [f"{library}: license is not allowed" for library in used if not is_allowed(library.license, allowed)]
    for workspace, crates in workspaces.items():
        duplicates = duplicate_findings([crate.name for crate in crates], policy["duplicates"][workspace])
        findings += [f"{workspace}: {finding}" for finding in duplicates]
    if findings:
        sys.exit("\n".join([*findings, f"change the dependencies or {POLICY.relative_to(libraries.ROOT)}"]))
    # The packages need a license text for each library.
    notices.render("", libraries.server_crates("millstream"))
    notices.web_ui()
    notices.interpreter()
    print(f"{len(used)} libraries: all licenses are allowed, no unexpected duplicates")


if __name__ == "__main__":
    main()
