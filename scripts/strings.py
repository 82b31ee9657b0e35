"""Prints every string literal of the product that a user may see, one per line, for proofreading.

Usage: python scripts/strings.py > strings.txt
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
#: The simulated engine repeats Docker's own messages.
_SKIPPED = ROOT / "backends" / "fake"
_TWO_WORDS = re.compile(r"[A-Za-z]{2}[^ ]* +[^ ]*[A-Za-z]{2}")
_CODE = re.compile(r"\(\?|\\[bdsw]|; *\}|;\n|\bimport \w|2>|\$[({\d]|\nVALUES")


def literals(node: ast.AST) -> Iterator[tuple[int, str]]:
    """Yields the line and text of each literal except docstrings. An f-string keeps its expressions in braces."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.lineno, node.value
    elif isinstance(node, ast.JoinedStr):
        yield node.lineno, "".join(_part(value) for value in node.values)
        children = [value.value for value in node.values if isinstance(value, ast.FormattedValue)]
        for child in children:
            yield from literals(child)
    else:
        for other in ast.iter_child_nodes(node):
            yield from literals(other)


def _part(value: ast.expr) -> str:
    if isinstance(value, ast.FormattedValue):
        return "{" + ast.unparse(value.value)[:40] + "}"
    return str(value.value) if isinstance(value, ast.Constant) else ""


def main() -> None:
    for path in sorted(path for package in ("backends", "tui") for path in (ROOT / package).rglob("*.py")):
        if _SKIPPED in path.parents:
            continue
        for line, text in sorted(set(literals(ast.parse(path.read_text())))):
            if _TWO_WORDS.search(re.sub(r"\{.*?\}", "", text)) and not _CODE.search(text):
                print(f"{path.relative_to(ROOT)}:{line}: {text!r}")


if __name__ == "__main__":
    main()
