"""Table of Docker contexts."""

from __future__ import annotations

from backends.model import Key, Kind, Snapshot
from tui.frame.session import ContextRow, SessionFactory
from tui.locations import Location
from tui.look.symbols import sym
from tui.tables.spec import Column, RenderContext, TableSpec
from tui.text.span import Line


def contexts_table(session_factory: SessionFactory) -> TableSpec[ContextRow]:
    """Returns the definition of the Docker contexts table. The contexts are reloaded whenever the table is rebuilt."""

    def rows(_snapshot: Snapshot, _location: Location) -> list[ContextRow]:
        return list(session_factory.contexts())

    return TableSpec(
        id="contexts",
        title="Contexts",
        kind=None,
        rows=rows,
        key=lambda row: Key(Kind.ENGINE, row.name),
        columns=(
            Column("name", "NAME", 24, _name, sort=lambda row, _: row.name, truncate="m", keep=True, sort_key="N"),
            Column("url", "ENGINE", 40, lambda row, _: ((row.url, "muted"),), sort=lambda row, _: row.url, keep=True),
            Column("about", "ABOUT", 0, _about, keep=True),
        ),
        order=("name",),
        empty=("No docker contexts.", "Create one with docker context create."),
        shows_ages=False,
    )


def _name(row: ContextRow, _ctx: RenderContext) -> Line:
    return ((row.name, ""), (f" {sym('leader')}" if row.current else "", "accent"))


def _about(row: ContextRow, _ctx: RenderContext) -> Line:
    if row.problem:
        return ((row.problem, "err"),)
    return ((row.description, "muted"),)
