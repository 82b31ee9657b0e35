"""The traffic table, which lists network connections.

It shows either one object's connections and listening ports, or all client-server pairs in the swarm.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Snapshot
from backends.state.traffic.flow import NO_RESPONSE_YET, Flow
from backends.util.wording import listing
from tui.text.ago import clock, plural
from tui.text.fit import wrap_line
from tui.text.span import Line, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.machines.access import blocked_reason, link_notes
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import count_column, name_column, text_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from tui.views.details.traffic import TrafficRow

#: Below this width, the count of unlisted connections is shown only if the footer has no other lines.
_WIDE_FOOTER = 100


def _port(row: TrafficRow, _: RenderContext) -> Line:
    port, protocol = row.flow.port, row.flow.protocol
    return line(str(port), ("" if protocol == "tcp" else f"/{protocol}", "muted")) if port else ()


def _peer(row: TrafficRow, _: RenderContext) -> Line:
    return ((f"{sym('look')} {row.names[2]}", "warn"),) if row.fault else ((row.names[2], ""),)


def _connections(
    id: str, title: str, width: int, count: Callable[[Flow], int], style: str, sort_key: str = ""
) -> Column[TrafficRow]:
    def cell(row: TrafficRow, _: RenderContext) -> Line:
        return ((f"{count(row.flow):,}", style if count(row.flow) else "muted"),) if row.has_traffic else ()

    return count_column(id, title, width, lambda r, ctx: count(r.flow), cell, keep=True, sort_key=sort_key)


def _network(row: TrafficRow, _: RenderContext) -> str:
    return row.flow.network


def _detail(row: TrafficRow, ctx: RenderContext, cells: int) -> Detail:
    from tui.views.details.traffic import row_detail

    return row_detail(row, ctx, cells)


def _gaps(ctx: RenderContext, _: Location, cells: int) -> Sequence[Line]:
    """Returns the lines below the traffic table that explain which connection data is missing and why."""
    traffic = ctx.traffic(False)
    if traffic is None:
        return ()
    nodes = defaultdict[str, list[str]](list)
    for id, reason in traffic.missing:
        name = ctx.snapshot.node_name(id)
        nodes[(blocked_reason(id, ctx) or reason).removeprefix(f"{name}: ")].append(name)
    rows: list[Line] = []
    for reason, names in nodes.items():
        sign, style = ("", "muted") if reason == NO_RESPONSE_YET else bullet("look")
        rows += wrap_line(((f"{sign}no data: {listing(sorted(names))}: {reason}", style),), cells, indent=2)
    rows += link_notes(ctx)
    if traffic.unattributed and (cells >= _WIDE_FOOTER or not rows):
        count = plural(traffic.unattributed, "connection")
        rows.append(muted(f"{count} not listed: could not be attributed to a container"))
    return rows


def _since(ctx: RenderContext, _: Location) -> str:
    traffic = ctx.traffic(False)
    return f"seen since {clock(traffic.since, ctx.now)}" if traffic is not None and traffic.since else ""


def _empty(ctx: RenderContext) -> tuple[str, str] | None:
    traffic = ctx.traffic(False)
    if ctx.replay:
        return "No connections were recorded at this time.", "A recording samples them once a minute."
    unread = traffic is not None and traffic.missing and not traffic.since
    silent = [id for id, reason in traffic.missing if reason == NO_RESPONSE_YET] if traffic is not None else []
    if unread and not all(blocked_reason(id, ctx) for id in silent):
        return "Querying the nodes.", "Connections appear a few seconds after the page opens."
    return ("Cannot read connections on any node.", "See below for the reasons.") if unread else None


_PEER: tuple[Column[TrafficRow], ...] = (
    name_column("caller", "PEER", 24, _peer, lambda r, ctx: r.names[2], narrow=22),
)
_PAIR: tuple[Column[TrafficRow], ...] = (
    name_column("caller", "CLIENT", 18, lambda r, ctx: r.names[0], narrow=14),
    name_column("called", "SERVER", 21, lambda r, ctx: r.names[1], sort_key="I", narrow=14),
)


def traffic_table(rows: Callable[[Snapshot, Location], Iterable[TrafficRow]], *, pairs: bool) -> TableSpec[TrafficRow]:
    """Builds the table of network connections.

    If ``pairs`` is true, the table has CLIENT and SERVER columns. Otherwise it has a single PEER column.
    """
    return TableSpec(
        id="traffic",
        title="Traffic",
        rows=rows,
        subject=lambda r: r.peer.key,
        objects=lambda r: (r.flow.caller.key, r.flow.called.key),
        affected=lambda _, __, changes: None if changes.traffic else (),
        columns=(
            *(_PAIR if pairs else _PEER),
            Column(
                "port",
                "PORT",
                8,
                _port,
                lambda r, ctx: (r.flow.port, r.flow.protocol),
                "r",
                keep=True,
                sort_key="P",
                narrow=5,
            ),
            _connections("now", "OPEN", 5, lambda flow: flow.now, "", sort_key="C"),
            _connections("recent", "5 MIN", 6, lambda flow: flow.recent, "muted"),
            text_column("over", "NETWORK", 16, _network, "muted", truncate="m", drop_order=2, sort_key="W", narrow=12),
            text_column("how", "DETAILS", 0, lambda r, ctx: r.via_text, "muted", drop_order=1),
        ),
        order=("recent", "caller", "called"),
        group=lambda r, ctx: r.section,
        filters={
            "caller": lambda r, ctx: r.names[0],
            "called": lambda r, ctx: r.names[1],
            "port": lambda r, ctx: str(r.flow.port),
            "network": _network,
        },
        haystack=lambda r, ctx: (
            f"{r.names[0]}\n{r.names[1]}\n{r.flow.port}/{r.flow.protocol}\n{r.flow.network}\n{r.via_text}"
        ),
        fault=lambda r, ctx: r.fault,
        detail=_detail,
        note=_since,
        footer=_gaps,
        empty=("No connections yet.", "Each node is polled every few seconds while this page is open."),
        empty_override=_empty,
        cursor_stays_on_top=True,
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
TRAFFIC: TableSpec[TrafficRow] = traffic_table(lambda _, __: (), pairs=True)
