"""Table of Docker contexts."""

from __future__ import annotations

from collections.abc import Callable

from backends.model import Key, Kind
from tui.text.span import Line, muted
from tui.views.render import RenderContext
from tui.views.tables.spec import Column, TableSpec
from tui.widgets.frame.session import ContextRow


def contexts_table(contexts: Callable[[], list[ContextRow]]) -> TableSpec[ContextRow]:
    """Returns the definition of the Docker contexts table. The contexts are reloaded whenever the table is rebuilt."""

    return TableSpec(
        id="contexts",
        title="Contexts",
        kind=None,
        rows=lambda _snapshot, _location: contexts(),
        key=lambda row: Key(Kind.ENGINE, row.name),
        columns=(
            Column("name", "NAME", 30, _name, sort=lambda row, _: row.name, truncate="m", keep=True, sort_key="N"),
            Column(
                "url", "ENGINE", 40, lambda r, _: muted(r.url), lambda r, _: r.url, keep=True, narrow=22, truncate="m"
            ),
            Column("about", "ABOUT", 0, _about, keep=True, narrow=20, truncate="w", wraps=True),
        ),
        extra_lines=lambda row, ctx, cells: (),
        order=("name",),
        empty=("No docker contexts.", "Create one with docker context create."),
        shows_ages=False,
    )


def _name(row: ContextRow, _ctx: RenderContext) -> Line:
    return ((row.name, ""), (" (on screen)" if row.current else " (open)" if row.open else "", "accent"))


def _about(row: ContextRow, _ctx: RenderContext) -> Line:
    if row.problem:
        return ((row.problem, "err"),)
    return ((row.description, "muted"),)
