"""Prints the product's user-visible strings for proofreading, with the parts of one message on one line.

Usage: python scripts/strings.py > strings.txt
       python scripts/strings.py --docstrings SEED    (100 random docstrings, each with the start of its code)
"""

from __future__ import annotations

import argparse
import ast
import random
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
#: The simulated engine repeats Docker's own messages.
_SKIPPED = ROOT / "backends" / "demo"
_TWO_WORDS = re.compile(r"[A-Za-z]{2}[^ ]* +[^ ]*[A-Za-z]{2}")
_CODE = re.compile(r"\(\?|\\[bdsw]|; *\}|;\n|\bimport \w|2>|\$[({\d]|\nVALUES")
_STYLE = re.compile(r"(?:[a-z_]+ )?(?:(?:bold|underline|reverse|on_[a-z_]+) ?)+|muted|strong|accent|faint")
#: Longer statements, such as tables of declarations, are split into their elements.
_MAX_LINES = 9
_SAMPLE_SIZE = 100
_LINES_AFTER_DOCSTRING = 15


def messages(node: ast.AST, scope: str = "") -> Iterator[tuple[int, str, list[str]]]:
    """Yields the line, the enclosing definition and the literals of each short statement or table element."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # a docstring
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        scope = node.name
    elif isinstance(node, ast.Assign | ast.AnnAssign) and not scope:
        scope = ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target)
    if isinstance(node, ast.expr | ast.stmt) and _is_one_message(node):
        yield node.lineno, scope, list(_literals(node))
    elif isinstance(node, ast.Dict):
        for key, value in zip(node.keys, node.values, strict=True):
            yield from messages(value, f"{scope}[{ast.unparse(key)}]" if key else scope)
    else:
        for child in ast.iter_child_nodes(node):
            yield from messages(child, scope)


def _is_one_message(node: ast.expr | ast.stmt) -> bool:
    if isinstance(node, ast.Constant | ast.JoinedStr):
        return True
    is_block = isinstance(node, ast.stmt) and (hasattr(node, "body") or isinstance(node, ast.Match))
    return not is_block and (node.end_lineno or 0) - node.lineno < _MAX_LINES


def _literals(node: ast.AST) -> Iterator[str]:
    """Yields the strings under `node`, except styles and those that are only compared with other text."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        if not _STYLE.fullmatch(node.value):
            yield node.value
    elif isinstance(node, ast.JoinedStr):
        yield "".join(_part(value) for value in node.values)
        for value in node.values:
            if isinstance(value, ast.FormattedValue):
                yield from filter(is_prose, _literals(value.value))
    elif not isinstance(node, ast.Compare):
        for child in ast.iter_child_nodes(node):
            yield from _literals(child)


def _part(value: ast.expr) -> str:
    if isinstance(value, ast.FormattedValue):
        return "{" + ast.unparse(value.value).removeprefix("self.")[:60] + "}"
    return str(value.value) if isinstance(value, ast.Constant) else ""


def is_prose(text: str) -> bool:
    return bool(_TWO_WORDS.search(re.sub(r"\{.*?\}", "", text))) and not _CODE.search(text)


def docstrings(path: Path) -> Iterator[str]:
    source = path.read_text()
    lines = source.splitlines()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) and ast.get_docstring(
            node
        ):
            first = getattr(node, "lineno", 1)
            last = min((node.body[0].end_lineno or 0) + _LINES_AFTER_DOCSTRING, getattr(node, "end_lineno", len(lines)))
            yield "\n".join([f"## {path.relative_to(ROOT)}:{first}", *lines[first - 1 : last]])


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--docstrings", type=int, metavar="SEED")
    seed = parser.parse_args().docstrings
    paths = sorted(path for package in ("backends", "tui") for path in (ROOT / package).rglob("*.py"))
    if seed is not None:
        print(
            *random.Random(seed).sample([text for path in paths for text in docstrings(path)], _SAMPLE_SIZE), sep="\n\n"
        )
        return
    for path in paths:
        if _SKIPPED in path.parents:
            continue
        shown = [message for message in messages(ast.parse(path.read_text())) if any(map(is_prose, message[2]))]
        if shown:
            print(f"## {path.relative_to(ROOT)}")
        for line, scope, texts in shown:
            parts = [repr(text) for text in texts if re.search("[A-Za-z]", text) and not _CODE.search(text)]
            print(f"{line} {scope}: {' | '.join(parts)}")


if __name__ == "__main__":
    main()
