"""Words and commands of the user's own configuration, and the filter by letters."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from backends.model import Kind
from tests.unit.actions.support import moment, on, services_table
from tui.actions.line.command import LineContext, ParsedCommand, parse
from tui.actions.line.filter import compile_filter
from tui.config import keymap_of, load
from tui.tables.custom_columns import with_columns
from tui.tables.registry import TABLES


def _config(tmp_path: Path, text: str) -> tuple[object, list[str]]:
    path = tmp_path / "config.toml"
    path.write_text(text)
    config, problems = load(path, {})
    return config, [problem.text for problem in problems]


def test_an_alias_is_a_whole_line(tmp_path: Path) -> None:
    # GIVEN a word of the user's own
    config, problems = _config(tmp_path, '[aliases]\nshop = "services stack=shop"\n')
    keymap, clashes = keymap_of(config)  # type: ignore[arg-type]
    assert (problems, clashes) == ([], [])
    # WHEN it is typed with more behind it THEN all of it is the line
    context = on()
    found = parse("shop web", LineContext(keymap, context.ui, context.snapshot, context.location))
    assert isinstance(found, ParsedCommand)
    assert (found.action.id, found.context.arguments) == ("view.services", ("stack=shop web",))


def test_an_own_command_gets_the_fields_of_the_row_as_words(tmp_path: Path) -> None:
    # GIVEN a command whose argument names a field, on a key that a later action has by default
    text = '[commands.scan]\nrun = ["trivy", "x {name}; y"]\nkey = "s"\nwhere = ["containers"]\n'
    config, problems = _config(tmp_path, text)
    keymap, clashes = keymap_of(config)  # type: ignore[arg-type]
    assert (problems, clashes) == ([], [])
    action = keymap.resolve("s", view="containers", kind=Kind.CONTAINER)
    assert action is not None
    assert action.id == "own.scan"
    # THEN the field is a part of one word, whatever is in it
    context = on()
    key = next(service.key for service in context.snapshot.services.values())
    words = action.run.argv(context.snapshot, key)  # type: ignore[attr-defined]
    assert words == ("trivy", f"x {context.snapshot.services[key.id].name}; y")


def test_what_is_wrong_with_an_own_command_is_said(tmp_path: Path) -> None:
    _, problems = _config(tmp_path, '[commands.scan]\nrun = ["trivy", "{nme}"]\n[aliases]\nx = 3\n')
    assert problems[0].startswith("Rows have no field nme; there are name,")
    assert problems[-1].startswith("It takes a word and its line")


def test_letters_in_order_are_looked_for_in_names() -> None:
    # GIVEN a filter that begins with ~ THEN its letters stand in the name in this order
    found = compile_filter("~wb", services_table())
    names = [service.name for service in on().snapshot.services.values()]
    kept = [s.name for s in on().snapshot.services.values() if found.predicate(s, moment())]
    assert kept
    assert kept == [name for name in names if re.search("w.*b", name)]


def test_columns_of_ones_own_have_their_order_width_and_labels() -> None:
    # GIVEN a list with columns of the user's own
    table = with_columns(TABLES["containers"], ["name 30", "stack", "label com.example.team 12"])
    assert [(column.id, column.width) for column in table.columns] == [
        ("name", 30),
        ("stack", 12),
        ("com.example.team", 12),
    ]
    # AND a label that a row has THEN it stands in its column
    labelled = next(iter(on().snapshot.services.values()))
    labelled = replace(labelled, labels={"team": "shop"})
    column = with_columns(TABLES["services"], ["name", "label team"]).columns[1]
    assert column.cell(labelled, moment()) == "shop"
    # AND one that there is not is refused with those that there are
    with pytest.raises(ValueError, match="has no column nme; there are name"):
        with_columns(TABLES["services"], ["nme"])
