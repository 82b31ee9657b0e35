"""Choosing a cluster's scope: in the picker, with ``:scope`` or with ``--scope``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.model import Kind
from backends.state.waiting import wait_until
from tui.screens.name_picker import NamePicker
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


class ScopePicker(NamePicker):
    """Starts on the selected row's stack, or on "all" if that is the scope already."""

    names_cluster, headings = False, ("STACK", "SERVICES")

    def __init__(self, workspace: Workspace) -> None:
        stack = next((stack_of(workspace.ctx.snapshot, key) for key in workspace.page.targets), "")
        names = ("", *scope_names(workspace.ctx.snapshot))
        super().__init__(workspace, names, workspace.set_scope, "" if stack == workspace.stack_scope else stack)

    def title(self) -> str:
        return "Limit all views to one stack"

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        stack, current = ctx.snapshot.stacks.get(name), " (current)" * (name == ctx.stack_scope)
        return line(name or ALL, muted(current)), stack_state_line(stack, ctx) if stack else ()
