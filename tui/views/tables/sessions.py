"""The table of the shell sessions that are open in dnet-tui, on containers and nodes of all clusters."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from tui.text.ago import size, span
from tui.text.span import Line, muted
from tui.text.symbols import state
from tui.views.details.sheet import Sheet, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, text_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    from tui.terminal.emulation.shell import Shell


def _state(shell: Shell, _: RenderContext) -> Line:
    if shell.end is None:
        return state("running")
    if shell.end.code is None:
        return state("disconnected") if shell.end.problem else state("exited", "ended")
    return state("failed" if shell.end.code else "exited", f"exited ({shell.end.code})")


def _container(shell: Shell, _: RenderContext) -> str:
    name = "(node)" if shell.target.key.kind is Kind.NODE else shell.target.name
    return name if shell.target.request.tools is None else f"tools {name}"


def _detail(shell: Shell, ctx: RenderContext, cells: int) -> Detail:
    ending = f"{shell.command} {shell.end or 'is running'}"
    sheet = Sheet(ctx, cells)
    sheet.fact("state", ending)
    sheet.fact("cluster", shell.target.cluster)
    sheet.fact("output", size(shell.received))
    compact = (one_row("state", ending, cells=cells), one_row("output", size(shell.received), cells=cells))
    return sheet.detail(shell.target.phrase, compact, "")


def sessions_table(shells: Callable[[], Iterable[Shell]]) -> TableSpec[Shell]:
    return TableSpec(
        id="sessions",
        title="Sessions",
        rows=lambda _, __: shells(),
        key=lambda shell: Key(Kind.ENGINE, f"shell/{shell.id}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            text_column("cluster", "CLUSTER", 13, lambda shell, _: shell.target.cluster, keep=True, truncate="m"),
            text_column("node", "NODE", 12, lambda shell, _: shell.target.node, keep=True, truncate="m"),
            name_column("name", "CONTAINER", 20, _container),
            Column("idle", "IDLE", 7, lambda shell, _: muted(span(shell.idle)), lambda s, _: s.idle, keep=True),
            Column("state", "STATE", 14, _state, lambda shell, _: str(shell.end or ""), keep=True, sort_key="S"),
            text_column("command", "COMMAND", 0, lambda shell, _: shell.command, "muted", drop_order=1),
        ),
        order=("cluster", "name"),
        fault=lambda shell, _: shell.end is not None and shell.end.code != 0,
        detail=_detail,
        empty=("No open shells.", "Shells that you open on containers or nodes and leave running are listed here."),
    )


#: An empty instance of the table, from which key bindings and help are generated.
SESSIONS: TableSpec[Shell] = sessions_table(tuple)
