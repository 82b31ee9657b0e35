"""Inputs keep their cursor on screen."""

from __future__ import annotations

import pytest

from tui.app.command.rows import typed_row
from tui.text.fit import line_width
from tui.text.line_edit import LineEdit
from tui.text.rule import rule_line
from tui.views.details.sheet import field_row
from tui.widgets.frame.titles import filter_part


@pytest.mark.parametrize("text", ["registry.example/team/app:1.2 " * 4, "日本語a" * 20])
@pytest.mark.parametrize("cells", [20, 80])
def test_the_cursor_is_always_visible(text: str, cells: int) -> None:
    for cursor in range(len(text) + 1):
        edit = LineEdit(text, cursor)
        for row in (
            edit.render(cells),
            field_row(edit, cells, hidden=False, active=True),
            typed_row(edit, "", cells - 6, (-1, -1)),
            rule_line((("Services", ""), *filter_part(text, edit)), (), cells, True, False, {}),
        ):
            assert line_width(row) <= cells
            assert [part for part, style in row if "reverse" in style] == [edit.parts[1] or " "]


def test_only_typing_replaces_a_selection() -> None:
    edit = LineEdit("app:1.2", 7, selected=3)
    assert edit.key("3", "3") == LineEdit.of("app:3")
    assert edit.key("backspace", None) == LineEdit.of("app:1.")
    assert edit.key("right", None) == LineEdit.of("app:1.2")
