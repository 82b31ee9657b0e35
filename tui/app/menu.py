"""The action menu: what can be done with the selection, and a search for everything else."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from itertools import accumulate
from typing import TYPE_CHECKING

from backends.model import Kind
from backends.util.wording import listing
from tui.actions.keys.modes import is_typed
from tui.actions.line.context import NAMED, as_sentence
from tui.actions.menu.entries import Distance, MenuEntry, all_entries, first_page, subject
from tui.actions.menu.layout import Column, as_results, column_width, in_sections
from tui.actions.menu.search import find_actions, find_commands, search
from tui.screens.dialog import Dialog
from tui.text.columns import side_by_side
from tui.text.fit import fit, wrapped
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.objects import vanished
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

_MAX_ROWS = 18
#: Number of typed characters from which form fields and unlisted objects are searched too.
_DEEP_SEARCH = 3
_STEPS = {"down": 1, "tab": 1, "up": -1, "shift+tab": -1, "pagedown": 10, "pageup": -10}


class ActionMenu(Dialog):
    """Acts on the objects that were selected when it opened."""

    docked = names_cluster = False
    is_menu = fills_screen = True
    fields, width = 1, 116

    def __init__(self, workspace: Workspace, covered: Dialog | None) -> None:
        self._workspace, page = workspace, workspace.page
        self._context = workspace.context()
        self._covered = covered
        """A dialog that was open beside the list."""
        entries = all_entries(workspace.keymap, self._context, page.pane, page.modes)
        self._entries = [entry for entry in entries if entry.action.id not in page.idle_actions]
        self._edit = LineEdit()
        self._columns: list[Column] = []
        self._widths: list[int] = []
        self._places: list[tuple[int, int, MenuEntry]] = []
        """Column, row and entry, in reading order."""
        self._arranged_for: object = None
        self._index = self._top = self._room = 0

    @property
    def selected(self) -> MenuEntry | None:
        return self._places[self._index][2] if self._places else None

    def title(self) -> str:
        return f"Actions for {name}" if (name := subject(self._context)) else "Actions"

    def note(self) -> str:
        return f"more {sym('sorted')}" if any(column[self._top + self._room :] for column in self._columns) else ""

    def keys(self) -> Sequence[tuple[str, str]]:
        return ("enter", "run"), ("↓↑" if self._edit.text else "↓↑←→", "move"), ("esc", "close")

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        room = self._room = max(1, min(_MAX_ROWS, self.room - 1))
        state = (self._edit.text, cells, room, len(ctx.snapshot.listed), len(ctx.snapshot.listed_on))
        if state != self._arranged_for:
            self._arranged_for = state
            self._arrange(ctx, cells)
        columns = [[line(" ", row) for row, _ in column] for column in self._columns]
        if self._places:
            x, y, _ = self._places[self._index]
            self._top = max(min(self._top, y - 1), y - room + 1, 0)
            row = fit(line((sym("cursor"), "accent"), self._columns[x][y][0]), self._widths[x])
            columns[x][y] = tuple((text, f"{style} on_sel") for text, style in row)
        rows = side_by_side(columns, self._widths)[self._top :] or [line((" Nothing matches.", "muted"))]
        invitation = "" if self._edit.text else "type a key, action, setting, name, port or address"
        query = line(("> ", "accent bold"), self._edit.render(cells - 2), (invitation, "faint"))
        return [query, *(rows + [BLANK] * room)[:room]]

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        text, style = "", "muted"
        if (entry := self.selected) is not None:
            text = f"{entry.note}: " * (entry.distance is Distance.OTHER_OBJECT) + entry.action.help
            if isinstance(reason := entry.applies, str):
                text, style = as_sentence(reason), "warn"
        return [BLANK, BLANK, *wrapped(text, cells, style, limit=2)][-2:]

    def _arrange(self, ctx: RenderContext, cells: int) -> None:
        before = self.selected
        if text := self._edit.text.strip():
            is_deep = len(text) >= _DEEP_SEARCH
            if is_deep and not find_actions(self._entries, text):
                self._load(frozenset(NAMED))
            context = replace(self._context, snapshot=ctx.snapshot)
            results = search(self._entries, self._settings if is_deep else (), context, text, ctx.stack_scope)
            results = results or find_commands(self._workspace.keymap, context, text)
            self._columns, self._widths = ([as_results(results, cells)], [cells]) if results else ([], [])
        else:
            self._columns = in_sections(first_page(self._entries), cells, self._room)
            before = before or next((entry for entry in self._entries if "enter" in entry.action.keys), None)
            widths = [column_width(column) for column in self._columns]
            self._widths = [width + max(0, cells - sum(widths)) // len(widths) for width in widths]
            self._widths[-1:] = [cells - sum(self._widths[:-1])] if widths else []
        self._places = [(x, y, e) for x, column in enumerate(self._columns) for y, (_, e) in enumerate(column) if e]
        self._index = next((at for at, (*_, e) in enumerate(self._places) if before and e.is_same(before)), 0)

    @cached_property
    def _settings(self) -> list[MenuEntry]:
        """The fields of the selected object's edit form."""
        from tui.forms.menu import field_actions

        context = self._context
        actions = field_actions(context.target.kind) if context.target and not self._workspace.page.modes else ()
        return [MenuEntry(action, context, Distance.SELECTION, "setting") for action in actions]

    def _load(self, kinds: frozenset[Kind]) -> None:
        subscriptions = self._workspace.subscriptions
        if subscriptions.searched != kinds:
            subscriptions.searched = kinds
            subscriptions.watch_soon()

    def intercept_key(self, key: str, character: str | None) -> bool:
        is_empty = not self._edit.text
        if key in ("escape", "ctrl+c") or (not is_typed(key) and self._workspace.keymap.is_bound_to(key, "palette")):
            self.on_button("cancel")
        elif key == "enter":
            self._run(self.selected)
        elif key in _STEPS:
            self._index = max(0, min(self._index + _STEPS[key], len(self._places) - 1))
        elif is_empty and key in ("left", "right") and self._places:
            x, y, _ = self._places[self._index]
            x = (x + (1 if key == "right" else -1)) % len(self._columns)
            _, self._index = min((abs(row - y), at) for at, (column, row, _) in enumerate(self._places) if column == x)
        elif is_empty and not is_typed(key) and (bound := [e for e in self._entries if key in e.action.keys]):
            self._run(bound[0])
        else:
            self._type(self._edit.key(key, character) or self._edit)
        return True

    def paste(self, text: str) -> None:
        self._type(self._edit.insert(text))

    def _type(self, edit: LineEdit) -> None:
        if edit.text != self._edit.text:
            self._places, self._top = [], 0
        self._edit = edit

    def point(self, x: int, row: int, *, clicked: bool) -> None:
        pointed = (bisect(list(accumulate(self._widths)), x), row - 1 + self._top)
        for at, place in enumerate(self._places if 0 < row <= self._room else ()):
            if place[:2] == pointed:
                self._index = at
                if clicked:
                    self._run(self.selected)

    def on_button(self, act: str) -> None:
        self._load(frozenset())
        self._workspace.close_dialog(self)
        if self._covered is not None:
            self._workspace.dialog.open(self._covered)
            self._workspace.dialog.activate(False)

    def _run(self, entry: MenuEntry | None) -> None:
        if entry is not None:
            workspace = self._workspace
            self.on_button("cancel")
            workspace.prompts.set_origin()
            gone = vanished(entry.context.targets, workspace.cluster.snapshot, self._context.snapshot)
            if entry.action.kinds and gone:
                workspace.show_toast(f"{entry.action.title}: {listing(gone)} no longer exist{'' if gone[1:] else 's'}")
                return
            workspace.run_action_spec(entry.action, replace(entry.context, snapshot=workspace.cluster.snapshot))
