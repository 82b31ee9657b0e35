"""A prompt in which the user picks a name from a list that typing narrows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from tui.screens.dialog import OverlayUi
from tui.screens.picker_rows import cursor_table
from tui.screens.prompt import Prompt
from tui.screens.protocol import PageUi
from tui.text.line_edit import LineEdit
from tui.text.span import Line, line, muted
from tui.views.render import RenderContext
from tui.views.scope import ALL


class PickerUi(PageUi, OverlayUi, Protocol): ...


class NamePicker(Prompt):
    headings: tuple[str, ...]
    hint, no_match = "type a name", ""

    def __init__(self, ui: PickerUi, names: Sequence[str], choose: Callable[[str], None], selected: str = "") -> None:
        """An empty name stands for "all"."""
        self._ui, self._edit, self._choose = ui, LineEdit(""), choose
        self._all, self._names, self._selected = names, names, selected

    @property
    def _row(self) -> int:
        return self._names.index(self._selected) if self._selected in self._names else 0

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        return (line(name),)

    def note(self) -> str:
        return f"{self._row + 1} of {len(self._names)}" if self._names else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        room = max(1, self._ui.size.height // 2 - 2)
        top = max(0, self._row - room + 1)
        rows = [self.row(name, ctx) for name in self._names[top : top + room]]
        no_match = self.no_match or f" no {self.headings[0].lower()} matches"
        hint = self.hint if not self._edit.text else "" if rows else no_match
        typed = line(("> ", "accent"), self._edit.render(cells - 2 - len(hint)), muted(hint))
        return [typed, *cursor_table(self.headings, rows, self._row - top, cells)]

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "choose"), ("↓↑", "move"))

    def press(self, key: str, character: str | None) -> None:
        if key == "enter" and self._names:
            self._ui.close_dialog(self)
            self._choose(self._names[self._row])
        elif key in ("up", "down", "tab") and self._names:
            self._selected = self._names[(self._row + (-1 if key == "up" else 1)) % len(self._names)]
        elif (edit := self._edit.key(key, character)) is not None:
            self._type(edit)

    def paste(self, text: str) -> None:
        self._type(self._edit.insert(text))

    def _type(self, edit: LineEdit) -> None:
        self._edit, self._selected, text = edit, "", edit.text.strip().lower()
        found = {name: at for name in self._all if (at := (name or ALL).lower().find(text)) >= 0}
        self._names = sorted(found, key=lambda name: found[name] > 0)
