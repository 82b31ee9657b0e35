"""User-defined aliases, commands and columns, and the fuzzy filter."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from backends.model import Kind
from tests.unit.tui.actions.support import on, render_context, services_table
from tui.actions.line.command import parse
from tui.actions.line.context import LineContext, ParsedCommand
from tui.config.settings import keymap_of, load
from tui.views.filter import compile_filter
from tui.views.tables.custom_columns import with_columns
from tui.views.tables.registry import TABLES


def _config(tmp_path: Path, text: str) -> tuple[object, list[str]]:
    path = tmp_path / "config.toml"
    path.write_text(text)
    config, problems = load(path, {})
    return config, [problem.text for problem in problems]


def test_alias_expands_to_a_command_line(tmp_path: Path) -> None:
    # GIVEN a user-defined alias
    config, problems = _config(tmp_path, '[aliases]\nshop = "services stack=shop"\n')
    keymap, clashes = keymap_of(config)  # type: ignore[arg-type]
    assert (problems, clashes) == ([], [])
    # WHEN it is typed with more arguments THEN they are appended
    context = on()
    command = parse("shop web", LineContext(keymap, context.ui, context.snapshot, context.location))
    assert isinstance(command, ParsedCommand)
    assert (command.action.id, command.context.arguments) == ("view.services", ("stack=shop web",))


def test_custom_command_substitutes_row_fields(tmp_path: Path) -> None:
    # GIVEN a command whose argument names a field, on a key that a later action has by default
    text = '[commands.scan]\nrun = ["trivy", "x {name}; y"]\nkey = "s"\nwhere = ["containers"]\n'
    config, problems = _config(tmp_path, text)
    keymap, clashes = keymap_of(config)  # type: ignore[arg-type]
    assert (problems, clashes) == ([], [])
    action = keymap.resolve("s", view="containers", kind=Kind.CONTAINER)
    assert action is not None
    assert action.id == "own.scan"
    # THEN the field stays within one argument, whatever it contains
    context = on()
    key = next(service.key for service in context.snapshot.services.values())
    words = action.run.argv(context.snapshot, key)  # type: ignore[attr-defined]
    assert words == ("trivy", f"x {context.snapshot.services[key.id].name}; y")


def test_invalid_custom_command_is_reported(tmp_path: Path) -> None:
    _, problems = _config(tmp_path, '[commands.scan]\nrun = ["trivy", "{nme}"]\n[aliases]\nx = 3\n')
    assert problems[0].startswith("Unknown field nme; valid fields are name,")
    assert problems[-1].startswith("Expected an alias for a dnet-tui command")


def test_fuzzy_filter_matches_letters_in_order() -> None:
    row_filter = compile_filter("~wb", services_table())
    names = [service.name for service in on().snapshot.services.values()]
    kept = [s.name for s in on().snapshot.services.values() if row_filter.predicate(s, render_context())]
    assert kept
    assert kept == [name for name in names if re.search("w.*b", name)]


def test_custom_columns_have_order_width_and_labels() -> None:
    # GIVEN a list with columns of the user's own
    table = with_columns(TABLES["containers"], ["name 30", "stack", "label com.example.team 12"])
    assert [(column.id, column.width) for column in table.columns] == [
        ("name", 30),
        ("stack", 12),
        ("com.example.team", 12),
    ]
    # AND a label column shows the row's label
    labelled = next(iter(on().snapshot.services.values()))
    labelled = replace(labelled, labels={"team": "shop"})
    column = with_columns(TABLES["services"], ["name", "label team"]).columns[1]
    assert column.cell(labelled, render_context()) == "shop"
    # AND an unknown column is rejected with a list of the valid ones
    with pytest.raises(ValueError, match="has no column nme; available: name"):
        with_columns(TABLES["services"], ["nme"])
