"""The table of a network's endpoints: the tasks, containers and load balancers that are attached to it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.model import Changes, Key, Kind, Network, Snapshot
from backends.state.relations import relations
from backends.state.severity import severity
from tui.text.span import Line, muted
from tui.views.details.network.endpoint import (
    EndpointRow,
    endpoint_detail,
    endpoint_of,
    endpoint_state,
    endpoint_state_line,
    endpoints_of,
)
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import name_column, node_column, state_column, text_column
from tui.views.tables.spec import Column, TableSpec


def _network(snapshot: Snapshot, location: Location) -> Network | None:
    key = next((k for k in reversed(location.scope) if k.kind is Kind.NETWORK), None)
    return snapshot.networks.get(key.id) if key else None


def _rows(snapshot: Snapshot, location: Location) -> Iterable[EndpointRow]:
    network = _network(snapshot, location)
    return endpoints_of(network, snapshot) if network else ()


def _row(snapshot: Snapshot, location: Location, key: Key) -> EndpointRow | None:
    network = _network(snapshot, location)
    return endpoint_of(key, network, snapshot) if network else None


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    keys: set[Key] = set()
    for key in changes.keys:
        if key in location.scope or key.kind is Kind.NODE:
            return None
        if key.kind is Kind.TASK:
            keys.add(key)
        elif key.kind is Kind.CONTAINER:
            keys.add(key)
            container = snapshot.containers.get(key.id)
            if container is not None and container.task_id:
                keys.add(Key(Kind.TASK, container.task_id))
    return keys


def _address_sort(row: EndpointRow, ctx: RenderContext) -> tuple[int, ...]:
    parts = row.ipv4.split(".")
    return tuple(int(p) for p in parts) if all(p.isdecimal() and len(p) < 4 for p in parts) else (999,)


def _footer(ctx: RenderContext, location: Location, cells: int) -> Sequence[Line]:
    network = _network(ctx.snapshot, location)
    if network is None or not network.is_swarm:
        return ()
    snapshot = ctx.snapshot
    if snapshot.lacks_swarm_state:
        return ((("This node only: the other nodes' endpoints are known to the managers.", "faint"),),)
    # A node that does not use the network has nothing to report.
    using = {task.node_id for task in relations(snapshot).tasks_in(network.id) if task.state == "running"}
    connected = snapshot.connected_nodes
    awaited = (connected if network.ingress else using) - {end.node_id for end in network.endpoints}
    where = f"{len(connected - awaited)} of {len(snapshot.nodes)} nodes" if snapshot.links else "this node only"
    text = f"Tasks: all nodes. Load balancers and standalone containers: {where}."
    return (((text, "faint"),),)


ENDPOINTS: TableSpec[EndpointRow] = TableSpec(
    id="endpoints",
    title="Endpoints",
    kind=Kind.CONTAINER,
    rows=_rows,
    row=_row,
    affected=_affected,
    depends=frozenset({Kind.NETWORK, Kind.TASK, Kind.NODE}),
    columns=(
        name_column(
            "container", "CONTAINER", 18, lambda r, ctx: r.name, lambda r, ctx: (r.balancer, r.name), narrow=14
        ),
        node_column(10, lambda r: r.node_id),
        Column("ipv4", "IPv4", 15, lambda r, ctx: r.ipv4, _address_sort, keep=True, sort_key="I"),
        text_column("mac", "MAC", 17, lambda r, ctx: r.mac, "muted", drop_order=1, sort_key="C"),
        state_column(12, endpoint_state_line, lambda r, ctx: endpoint_state(r, ctx)[0]),
        text_column("ipv6", "IPv6", 22, lambda r, ctx: r.ipv6, "muted", wide=True),
        Column("aliases", "ALIASES", 24, lambda r, ctx: muted(", ".join(r.aliases)), wide=True),
        text_column("gateway", "GATEWAY", 14, lambda r, ctx: r.gateway, "muted", wide=True),
    ),
    order=("container",),
    style=lambda r, ctx: "faint" if r.balancer else "",
    filters={
        "name": lambda r, ctx: r.name,
        "node": lambda r, ctx: ctx.snapshot.node_name(r.node_id),
        "address": lambda r, ctx: f"{r.ipv4} {r.ipv6}".strip(),
        "mac": lambda r, ctx: r.mac,
        "state": lambda r, ctx: endpoint_state(r, ctx)[0],
        "alias": lambda r, ctx: " ".join(r.aliases),
    },
    fault=lambda r, ctx: severity(endpoint_state(r, ctx)[0]) in ("err", "warn") and not r.balancer,
    detail=endpoint_detail,
    footer=_footer,
    empty=("No endpoints on this network.", "Press a to connect a container; services join with --network."),
    needs=frozenset({Kind.NETWORK, Kind.CONTAINER}),
)
