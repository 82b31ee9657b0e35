"""The source tree, where Textual's private names are used, and patterns that some Pythons match wrongly."""

from __future__ import annotations

import ast
import re
from importlib.metadata import version
from pathlib import Path

import pytest
import textual

ROOT = Path(__file__).parents[2]
SOURCES = [path for package in ("backends", "tui") for path in (ROOT / package).rglob("*.py")]
INTERNALS = ROOT / "tui" / "terminal" / "textual_internals"
#: The version of Textual whose private names and output format ``tui.terminal.textual_internals`` was written for.
REVIEWED = "8.2.8"


def _is_private(name: str) -> bool:
    return name.startswith("_") and not name.startswith("__")


def _private_uses(path: Path) -> set[str]:
    """Private Textual modules that a file imports, and private attributes that it uses but does not define."""
    text = path.read_text()
    if not re.search(r"\._(?!_)|textual\.drivers", text):  # parsing every module is slow
        return set()
    nodes = list(ast.walk(ast.parse(text)))
    modules = {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)}
    private = {name for name in modules if name.startswith(("textual._", "textual.drivers"))}
    attributes = [node for node in nodes if isinstance(node, ast.Attribute) and _is_private(node.attr)]
    attributes = [node for node in attributes if node.attr != "_exit" or ast.unparse(node) != "os._exit"]
    own = {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
    own |= {node.attr for node in attributes if isinstance(node.ctx, ast.Store)}
    own |= {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    return private | {node.attr for node in attributes} - own


def _textual_source() -> str:
    folder = Path(textual.__file__).parent
    files = (
        "app",
        "screen",
        "widget",
        "dom",
        "message_pump",
        "driver",
        "_compositor",
        "_parser",
        "_xterm_parser",
        "drivers/linux_driver",
    )
    return "".join((folder / f"{name}.py").read_text() for name in files)


def _entries(package: Path) -> set[str]:
    names = {path.relative_to(package).parts[0] for path in package.rglob("*.py")}
    return names - {"__init__.py", "__main__.py"}


@pytest.mark.parametrize(("package", "limit"), [("backends", 12), ("tui", 10)])
def test_the_top_level_has_a_few_packages_and_no_modules(package: str, limit: int) -> None:
    entries = _entries(ROOT / package)
    assert len(entries) <= limit
    assert [name for name in entries if name.endswith(".py")] == []


def test_unit_tests_mirror_the_source_tree() -> None:
    unit = ROOT / "tests" / "unit"
    assert _entries(unit) == {"backends", "tui"}
    assert {path.parent.relative_to(unit) for path in unit.rglob("test_*.py")} <= {
        path.parent.relative_to(ROOT) for path in SOURCES
    }


def test_textual_is_the_reviewed_version() -> None:
    assert version("textual") == REVIEWED, (
        "Textual has changed. Compare every use in tui/terminal/textual_internals with its source, check that "
        "tui/terminal/cells.py still parses its output, run tests/tui and tests/walk, and then update REVIEWED."
    )


def test_private_names_of_textual_are_used_in_one_package() -> None:
    source = _textual_source()
    outside = {
        f"{path.relative_to(ROOT)}: {name}"
        for path in SOURCES
        if "tui" in path.relative_to(ROOT).parts[:1] and INTERNALS not in path.parents
        for name in _private_uses(path)
        if name.startswith("textual") or f".{name} " in source or f"def {name}(" in source
    }
    assert outside == set()


def test_private_names_that_we_use_exist_in_textual() -> None:
    source = _textual_source()
    used = {name for path in INTERNALS.glob("*.py") for name in _private_uses(path) if name.startswith("_")}
    assert len(used) > 15
    assert {name for name in used if name not in source} <= {"_repaint"}  # defined by our own base class
