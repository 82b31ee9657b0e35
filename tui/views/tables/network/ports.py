"""The table of published ports, which also shows when two services or containers claim the same port."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Key, Kind, Snapshot
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views.details.network.port import owner_of, port_detail, port_nodes_text
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import name_column, text_column
from tui.views.tables.spec import Column, TableSpec, affected_by

_DEPENDS = frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE})


def _rows(snapshot: Snapshot, location: Location) -> Iterable[PublishedAt]:
    return [port for port in relations(snapshot).ports if not location.scope or owner_of(port) == location.scope[-1]]


def _key(port: PublishedAt) -> Key:
    return Key(Kind.ENGINE, f"port/{port.port}/{port.protocol}/{port.mode}/{owner_of(port).id}/{port.target}")


def _port(row: PublishedAt, ctx: RenderContext) -> Line:
    return line((str(row.port), "bold"), f"/{row.protocol}")


def _conflict(row: PublishedAt, ctx: RenderContext) -> Line:
    return ((f"{sym('look')} {row.conflict}", "warn"),) if row.conflict else ()


def _note(ctx: RenderContext, location: Location) -> str:
    return "services' ports unknown" if ctx.snapshot.lacks_swarm_state else ""


def _empty(ctx: RenderContext) -> tuple[str, str] | None:
    if not ctx.snapshot.lacks_swarm_state:
        return None
    return "No standalone container publishes a port here.", "Only a manager knows the ports of services."


PORTS: TableSpec[PublishedAt] = TableSpec(
    id="ports",
    title="Ports",
    rows=_rows,
    key=_key,
    subject=owner_of,
    objects=lambda r: (owner_of(r),),
    affected=affected_by(_DEPENDS),
    depends=_DEPENDS,
    columns=(
        Column("port", "PORT", 11, _port, lambda r, ctx: (r.port, r.protocol), keep=True, sort_key="P"),
        name_column(
            "target", "TARGET", 26, lambda r, ctx: line(r.name, (f":{r.target}", "muted")), lambda r, ctx: r.name
        ),
        text_column("mode", "MODE", 9, lambda r, ctx: r.mode, "muted", drop_order=1, sort_key="O"),
        text_column("where", "WHERE", 16, port_nodes_text, keep=True, sort_key="W"),
        Column(
            "conflict", "CONFLICT", 0, _conflict, lambda r, ctx: r.conflict, keep=True, sort_key="C", descending=True
        ),
    ),
    order=("port",),
    filters={
        "port": lambda r, ctx: str(r.port),
        "name": lambda r, ctx: r.name,
        "mode": lambda r, ctx: r.mode,
        "node": lambda r, ctx: " ".join(
            map(ctx.snapshot.node_name, ctx.snapshot.nodes if r.mode == "ingress" else r.node_ids)
        ),
        "protocol": lambda r, ctx: r.protocol,
    },
    haystack=lambda r, ctx: f"{r.port}/{r.protocol}\n{r.name}:{r.target}\n{r.mode}\n{port_nodes_text(r, ctx)}",
    fault=lambda r, ctx: bool(r.conflict),
    detail=port_detail,
    note=_note,
    empty_override=_empty,
    empty=("No published ports.", "docker service create --publish 8080:80 … publishes one on every node."),
    needs=frozenset({Kind.CONTAINER}),
)
