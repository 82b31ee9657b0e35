"""Table of DNS names, showing what each resolves to inside a container and what it should resolve to."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from tui.text.span import Line
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import text_column
from tui.views.tables.spec import Column, SortKey, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.diagnosis.dns.compare import NameComparison
    from backends.diagnosis.dns.lookup import DnsReport


def _name(row: NameComparison, _: RenderContext) -> Line:
    from tui.views.details.names import state_symbol

    aliases = " ".join(alias for alias in row.entry.aliases if alias != row.answers[0].name) if row.answers else ""
    shown = row.answers[0].name if row.answers else row.entry.name
    return (state_symbol(row.state), (f" {shown}", ""), (f"  {aliases}" if aliases else "", "muted"))


def _rank(row: NameComparison, _: RenderContext) -> SortKey:
    return row.state, row.entry.host is None, row.entry.name


def _resolved(row: NameComparison, _: RenderContext) -> Line:
    from tui.views.details.names import SIGNS, resolved_text

    return ((resolved_text(row), SIGNS[row.state][1] if row.fault is not None else ""),)


def _expected(row: NameComparison, ctx: RenderContext) -> str:
    from tui.views.details.names import expected_text

    return expected_text(row, ctx)


def _group(row: NameComparison, _: RenderContext) -> tuple[int, str]:
    if row.fault is not None:
        return 0, "Problems"
    if row.entry.host is not None:
        return 1, "Used by this container"
    network = row.addresses.network if row.addresses is not None else None
    return 2, "  ".join((network.name, *network.subnets[:1])) if network is not None else ""


def names_table(names: Callable[[], DnsReport | None]) -> TableSpec[NameComparison]:
    """Returns the definition of the DNS table.

    ``names`` is a function that returns the DNS lookup results, or ``None`` while they are loading.
    """

    def detail(row: NameComparison, ctx: RenderContext, cells: int) -> Detail:
        from tui.views.details.names import detail

        result = names()
        return detail(row, result, ctx, cells) if result is not None else Detail("", ())

    def empty(_: RenderContext) -> tuple[str, str] | None:
        result = names()
        return (result.problem, "") if result is not None and result.problem else None

    return TableSpec(
        id="names",
        title="DNS names",
        rows=lambda _, __: result.rows if (result := names()) else (),
        key=lambda r: Key(Kind.ENGINE, f"name/{r.entry.name}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("name", "NAME", 0, _name, _rank, keep=True, sort_key="N", truncate="m"),
            Column("answered", "RESOLVES TO", 19, _resolved, keep=True, narrow=16),
            text_column("meant", "EXPECTED", 27, _expected, "muted", keep=True, narrow=20),
            text_column(
                "used", "USED BY", 14, lambda r, ctx: r.entry.host.variable if r.entry.host else "", "muted", narrow=10
            ),
        ),
        order=("name",),
        group=_group,
        haystack=lambda r, ctx: "\n".join(
            (*r.entry.query_names, *(a for answer in r.answers for a in answer.addresses))
        ),
        fault=lambda r, ctx: r.fault is not None,
        detail=detail,
        empty=("Not on any network with DNS.", "Only user-defined overlay and bridge networks have DNS."),
        empty_override=empty,
        needs=frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK, Kind.CONTAINER}),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
NAMES: TableSpec[NameComparison] = names_table(lambda: None)
