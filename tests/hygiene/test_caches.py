"""No cluster's data in process-wide state: it would be rebuilt on each switch, and outlive a closed cluster.

Declare a ``Memo`` or ``Grouping`` (``backends/state/grouping.py``) instead, or use ``Snapshot.caches`` directly.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tests.hygiene.test_rules import PACKAGES, ROOT, python_files

#: Modules that can see a cluster's state.
_SEES_STATE = re.compile(r"\b(Snapshot|RenderContext)\b|backends\.state\.")
_STATE_TYPES = re.compile(r"\b(Snapshot|RenderContext|Traffic|Node|Service|Task|Container|Network|Event)\b")
_MUTATORS = {"add", "append", "appendleft", "clear", "extend", "insert", "pop", "popitem", "setdefault", "update"}
#: Process-wide on purpose, with the reason.
_ALLOWED = {
    "_running": "keeps background tasks alive until they end",
}

_Function = ast.FunctionDef | ast.AsyncFunctionDef


def _assigned(body: list[ast.stmt]) -> Iterator[tuple[str, ast.expr | None]]:
    for statement in body:
        if isinstance(statement, ast.Assign | ast.AnnAssign):
            targets = statement.targets if isinstance(statement, ast.Assign) else [statement.target]
            yield from ((target.id, statement.value) for target in targets if isinstance(target, ast.Name))


def _functions(parent: ast.AST) -> Iterator[_Function]:
    """Yields the functions at any depth. Expressions, which are most of a tree, cannot define any."""
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for node in getattr(parent, field, ()):
            if isinstance(node, _Function):
                yield node
            yield from _functions(node)


def _modified(function: _Function) -> Iterator[str]:
    """Yields the non-local names that a function rebinds or modifies in place."""
    nodes = list(ast.walk(function))
    local = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    local |= {node.arg for node in nodes if isinstance(node, ast.arg)}
    for node in nodes:
        if isinstance(node, ast.Global):
            yield from node.names
        elif isinstance(node, ast.Subscript | ast.Attribute) and isinstance(node.value, ast.Name):
            writes = not isinstance(node.ctx, ast.Load) or getattr(node, "attr", "") in _MUTATORS
            if writes and node.value.id not in local:
                yield node.value.id


def process_wide_state(source: str) -> set[str]:
    """Returns the names of a module's variables and cached functions that can accumulate a cluster's data."""
    tree = ast.parse(source)
    variables = dict(_assigned(tree.body))
    functions = list(_functions(tree))
    shared = {name for function in functions for name in _modified(function) if name in variables}
    for function in functions:
        cached = any(re.match(r"(functools\.)?(lru_)?cache\b", ast.unparse(one)) for one in function.decorator_list)
        if cached and _STATE_TYPES.search(ast.unparse(function.args)):
            shared.add(function.name)
    # Instances of the module's own classes whose methods take a snapshot and store something.
    stateful = {
        node.name
        for node in tree.body
        if isinstance(node, ast.ClassDef)
        for method in node.body
        if isinstance(method, _Function) and method.name != "__init__" and _STATE_TYPES.search(ast.unparse(method.args))
        if any(isinstance(one, ast.Attribute) and isinstance(one.ctx, ast.Store) for one in ast.walk(method))
    }
    calls = {name: ast.unparse(value.func) for name, value in variables.items() if isinstance(value, ast.Call)}
    return shared | {name for name, called in calls.items() if called in stateful}


def test_no_module_keeps_a_clusters_data() -> None:
    # GIVEN the modules that handle snapshots
    sources = {path: text for path in python_files(*PACKAGES) if _SEES_STATE.search(text := path.read_text())}
    # WHEN they are searched for state that functions modify
    hits = [
        f"{path.relative_to(ROOT)}: {name}"
        for path, source in sources.items()
        for name in process_wide_state(source) - _ALLOWED.keys()
    ]
    # THEN there is none
    assert hits == []


@pytest.mark.parametrize(
    "source",
    [
        "_X = {}\ndef f(s): _X[s.node_id] = s",
        "_X: dict = {}\ndef f(s): return _X.setdefault(1, s)",
        "_X = None\ndef f(s):\n global _X\n _X = s",
        "@functools.lru_cache(maxsize=1)\ndef _X(s: Snapshot): ...",
        "class C:\n def of(self, s: Snapshot): self.last = s\n_X = C()",
    ],
)
def test_the_search_finds_each_kind_of_cache(source: str) -> None:
    assert process_wide_state(source) == {"_X"}
