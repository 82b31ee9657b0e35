"""Finds the early exits of a module, and rewrites them so that each can be watched or disabled."""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

_EXITS = (ast.Return, ast.Raise, ast.Continue, ast.Break)
_SCOPES = (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)


class Site(NamedTuple):
    """An ``if`` statement whose body ends with ``return``, ``raise``, ``continue`` or ``break``."""

    name: str
    """``FILE FUNCTION: CONDITION``, which stays the same when lines move."""
    line: int


def _early_exits(node: ast.AST, scope: str = "") -> Iterator[tuple[str, ast.If]]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.If) and isinstance(child.body[-1], _EXITS):
            yield scope, child
        yield from _early_exits(child, child.name if isinstance(child, _SCOPES) else scope)


def instrument(file: str, source: str) -> tuple[str, list[Site]]:
    """Returns the source with each early exit's condition ``c`` replaced by ``c and switch.is_enabled(NAME)``."""
    tree = ast.parse(source)
    sites = []
    seen: Counter[str] = Counter()
    for scope, statement in list(_early_exits(tree)):
        name = f"{file} {scope}: {ast.unparse(statement.test)}"
        seen[name] += 1
        if seen[name] > 1:
            name += f" ({seen[name]})"
        sites.append(Site(name, statement.lineno))
        call = ast.parse(f"__import__('tests.mutations.switch').mutations.switch.is_enabled({name!r})", mode="eval")
        statement.test = ast.BoolOp(ast.And(), [statement.test, call.body])
    return ast.unparse(tree), sites
