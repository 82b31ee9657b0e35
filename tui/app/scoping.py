"""Choosing a cluster's scope: in the picker, with ``:scope`` or with ``--scope``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.model import Kind
from backends.state.waiting import wait_until
from tui.screens.picker_rows import cursor_table
from tui.screens.prompt import Prompt
from tui.text.line_edit import LineEdit
from tui.text.span import Line, line, muted
from tui.views.details.stack.stack import stack_state_line
from tui.views.render import RenderContext
from tui.views.scope import ALL, resolve_scope, scope_names, stack_of

if TYPE_CHECKING:
    from tui.app.workspace import Workspace


def choose_scope(workspace: Workspace, name: str) -> None:
    if name:
        workspace.set_scope(resolve_scope(workspace.cluster.snapshot, name))
    else:
        workspace.open_dialog(ScopePicker(workspace))


async def check_start_scope(workspace: Workspace) -> None:
    """Reports and clears an unknown ``--scope``, once the stacks and Compose projects have loaded."""
    cluster, name = workspace.cluster, workspace.stack_scope

    def is_loaded() -> bool:
        snapshot = cluster.snapshot
        kinds = {Kind.CONTAINER, Kind.SERVICE} if snapshot.is_manager else {Kind.CONTAINER}
        return name in snapshot.stacks or (snapshot.engine is not None and kinds <= snapshot.listed.keys())

    await wait_until(cluster, is_loaded, None)
    try:
        choose_scope(workspace, workspace.stack_scope or ALL)
    except ValueError as error:
        workspace.set_scope("")
        workspace.show_toast(f"--scope: {error} Showing all.")


class ScopePicker(Prompt):
    """Starts on the selected row's stack, or on "all" if that is the scope already."""

    names_cluster = False

    def __init__(self, workspace: Workspace) -> None:
        self._workspace, self._edit = workspace, LineEdit("")
        stack = next((stack_of(workspace.ctx.snapshot, key) for key in workspace.page.targets), "")
        self._selected = "" if stack == workspace.stack_scope else stack
        self._all = ("", *scope_names(workspace.ctx.snapshot))
        self._names = list(self._all)

    @property
    def _row(self) -> int:
        return self._names.index(self._selected) if self._selected in self._names else 0

    def title(self) -> str:
        return "Limit all views to one stack"

    def note(self) -> str:
        return f"{self._row + 1} of {len(self._names)}" if self._names else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        def state(name: str) -> Line:
            stack = ctx.snapshot.stacks.get(name)
            return stack_state_line(stack, ctx) if stack else ()

        room = max(1, self._workspace.size.height // 2 - 2)
        top = max(0, self._row - room + 1)
        rows = [
            (line(name or ALL, muted(" (current)" * (name == ctx.stack_scope))), state(name))
            for name in self._names[top : top + room]
        ]
        hint = "type a name" if not self._edit.text else "" if rows else " no stack matches"
        typed = line(("> ", "accent"), self._edit.render(cells - 20), muted(hint))
        return [typed, *cursor_table(("STACK", "SERVICES"), rows, self._row - top, cells)]

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "choose"), ("↑↓", "move"))

    def press(self, key: str, character: str | None) -> None:
        if key == "enter" and self._names:
            self._workspace.close_dialog(self)
            self._workspace.set_scope(self._names[self._row])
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
