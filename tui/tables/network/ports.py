"""The table of published ports, which also shows when two services or containers claim the same port."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Changes, Key, Kind, Snapshot, Value
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from tui.details.network.port import owner_of, port_detail, port_nodes_text
from tui.locations import Location
from tui.render import RenderContext
from tui.tables.cells import text_column
from tui.tables.spec import Column, TableSpec
from tui.text.span import Line, line
from tui.text.symbols import sym


class PortRow(Value, frozen=True, kw_only=True):
    """A row of the ports table: one published port of a service or container."""

    key: Key
    """A synthetic row key; see ``owner`` for the key of the publishing service or container."""
    port: PublishedAt

    @property
    def owner(self) -> Key:
        """Key of the service or container that publishes the port."""
        return owner_of(self.port)


def _rows(snapshot: Snapshot, location: Location) -> Iterable[PortRow]:
    rows: dict[Key, PortRow] = {}
    for port in relations(snapshot).ports:
        if location.scope and owner_of(port) != location.scope[-1]:
            continue
        owner_id = port.service_id or port.container_id
        key = Key(Kind.ENGINE, f"port/{port.port}/{port.protocol}/{port.mode}/{owner_id}/{port.target}")
        rows[key] = PortRow(key=key, port=port)
    return rows.values()


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
    kinds = {key.kind for key in changes.keys}
    return None if kinds & {Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE} else ()


def _conflict(row: PortRow, ctx: RenderContext) -> Line:
    return ((f"{sym('look')} {row.port.conflict}", "warn"),) if row.port.conflict else ()


PORTS: TableSpec[PortRow] = TableSpec(
    id="ports",
    title="Ports",
    kind=None,
    rows=_rows,
    subject=lambda r: r.owner,
    affected=_affected,
    depends=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE}),
    columns=(
        Column(
            "port",
            "PORT",
            11,
            lambda r, ctx: line((str(r.port.port), "bold"), f"/{r.port.protocol}"),
            lambda r, ctx: (r.port.port, r.port.protocol),
            keep=True,
            sort_key="P",
        ),
        Column(
            "target",
            "TARGET",
            26,
            lambda r, ctx: line(r.port.name, (f":{r.port.target}", "muted")),
            lambda r, ctx: r.port.name,
            truncate="m",
            keep=True,
            sort_key="N",
        ),
        text_column("mode", "MODE", 9, lambda r, ctx: r.port.mode, "muted", drop_order=1, sort_key="O"),
        text_column("where", "WHERE", 16, lambda r, ctx: port_nodes_text(r.port, ctx), keep=True, sort_key="W"),
        Column(
            "conflict",
            "CONFLICT",
            0,
            _conflict,
            lambda r, ctx: r.port.conflict,
            keep=True,
            sort_key="C",
            descending=True,
        ),
    ),
    order=("port",),
    filters={
        "port": lambda r, ctx: str(r.port.port),
        "name": lambda r, ctx: r.port.name,
        "mode": lambda r, ctx: r.port.mode,
        "node": lambda r, ctx: " ".join(ctx.snapshot.node_name(i) for i in r.port.node_ids),
        "protocol": lambda r, ctx: r.port.protocol,
    },
    haystack=lambda r, ctx: (
        f"{r.port.port}/{r.port.protocol}\n{r.port.name}:{r.port.target}\n{r.port.mode}\n{port_nodes_text(r.port, ctx)}"
    ),
    fault=lambda r, ctx: bool(r.port.conflict),
    detail=lambda r, ctx, cells: port_detail(r.port, ctx, cells),
    empty=("No published ports.", "docker service create --publish 8080:80 … publishes one on every node."),
    needs=frozenset({Kind.CONTAINER}),
)
