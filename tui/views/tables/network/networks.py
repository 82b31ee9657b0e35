"""The networks table: swarm-scoped networks first, then those that exist on one node only."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Changes, Key, Kind, Network, Snapshot
from backends.state.health import network_health
from backends.state.relations import relations
from tui.text.ago import stamp
from tui.text.span import Line, line, muted
from tui.text.symbols import NEAR_FULL, sym
from tui.views.details.network.endpoint import endpoints_of, has_addresses
from tui.views.details.network.network import address_use, flags, network_detail, used_line, vni
from tui.views.details.sheet import commas
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import age_column, count_cell, count_column, labels_text, name_column, text_column
from tui.views.tables.spec import Column, Record, TableSpec
from tui.views.tables.unconnected import unconnected_rows


def _networks(snapshot: Snapshot, location: Location) -> Iterable[Network]:
    scope = location.scope[-1] if location.scope else None
    if scope is None:
        return [n for n in snapshot.networks.values() if not location.argument or n.driver == location.argument]
    related = relations(snapshot)
    if scope.kind is Kind.SERVICE:
        service = snapshot.services.get(scope.id)
        return related.networks_of(service) if service else ()
    if scope.kind is Kind.STACK:
        stack = snapshot.stacks.get(scope.id)
        own = {i: snapshot.networks[i] for i in stack.networks if i in snapshot.networks} if stack else {}
        for member in related.services_of_stack(scope.id):
            own |= {n.id: n for n in related.networks_of(member)}
        return own.values()
    if scope.kind is Kind.CONTAINER:
        container = snapshot.containers.get(scope.id)
        if container is None:
            return ()
        return [n for n in snapshot.networks.values() if related.attachment(container, n) is not None]
    if scope.kind is Kind.TASK:
        task = snapshot.tasks.get(scope.id)
        ids = [a.network_id for a in task.networks] if task else []
        return [snapshot.networks[i] for i in ids if i in snapshot.networks]
    return ()


def _row(snapshot: Snapshot, location: Location, key: Key) -> Network | None:
    network = snapshot.networks.get(key.id)
    if network is None:
        return None
    narrowed = location.scope or location.argument
    if narrowed and not any(n.id == network.id for n in _networks(snapshot, location)):
        return None
    return network


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the network rows to rebuild after ``changes``, or ``None`` for all rows.

    These are the changed networks, and the networks of changed services, tasks and containers.
    """
    related = relations(snapshot)
    keys: set[Key] = set()
    for key in changes.keys:
        if key in location.scope:
            return None
        if key.kind is Kind.NETWORK:
            keys.add(key)
        elif key.kind is Kind.SERVICE and key.id in snapshot.services:
            keys |= {n.key for n in related.networks_of(snapshot.services[key.id])}
        elif key.kind is Kind.TASK and key.id in snapshot.tasks:
            keys |= {Key(Kind.NETWORK, a.network_id) for a in snapshot.tasks[key.id].networks}
        elif key.kind is Kind.CONTAINER and key.id in snapshot.containers:
            keys |= {Key(Kind.NETWORK, a.network_id) for a in snapshot.containers[key.id].networks if a.network_id}
        elif key.kind in (Kind.SERVICE, Kind.TASK, Kind.CONTAINER):
            # The object was removed, so there is no way to tell which networks it was on.
            return None
    return keys


def _used(network: Network, ctx: RenderContext) -> Line:
    return muted("unknown") if network.has_unknown_users else used_line(*address_use(network, ctx.snapshot))


def _used_fraction(network: Network, ctx: RenderContext) -> float:
    use = relations(ctx.snapshot).addresses(network)
    return use.used / use.size if use.size and not use.partial else -1.0


def _used_count(network: Network, ctx: RenderContext) -> float:
    use = relations(ctx.snapshot).addresses(network)
    if use.partial or network.has_unknown_users:
        return -1.0
    return use.used if use.used or use.size else -1.0


def endpoint_count(network: Network, snapshot: Snapshot) -> int:
    """Returns the number of active tasks and containers that are attached to a network."""
    if network.is_gateway:
        return sum(not row.balancer for row in endpoints_of(network, snapshot))
    related = relations(snapshot)
    tasks = [t for t in related.tasks_in(network.id) if not t.is_over]
    task_ids = {t.id for t in tasks}
    return len(tasks) + sum(1 for c in related.containers_in(network) if c.task_id not in task_ids and has_addresses(c))


def _count(count: int, network: Network, ctx: RenderContext) -> Line:
    """Formats a number of members. If only this node's are known, that is ``2+``, or ``?`` for none."""
    if relations(ctx.snapshot).is_partly_known(network):
        return muted(f"{count:,}+" if count else "?")
    return count_cell(count)


def _known(count: int, network: Network, ctx: RenderContext) -> int:
    """Returns a count for sorting and comparing; -1, which matches no comparison, if it is only this node's."""
    return -1 if relations(ctx.snapshot).is_partly_known(network) else count


def _service_count(network: Network, ctx: RenderContext) -> int:
    return len(relations(ctx.snapshot).service_names_on(network))


def _services(network: Network, ctx: RenderContext) -> Line:
    count = _service_count(network, ctx)
    return _count(count, network, ctx) if count or network.is_swarm else ()


def _aliases(network: Network, ctx: RenderContext) -> str:
    related = relations(ctx.snapshot)
    return " ".join(alias for service in related.services_on(network) for alias in related.aliases(service, network))


def _flags(network: Network, ctx: RenderContext) -> Line:
    _, style = address_use(network, ctx.snapshot)
    label = NEAR_FULL if style == "warn" else "full" if network.subnets else "no subnet"
    return line((f"{sym('look')} {label} ", style) if style else (), muted(flags(network)))


def _subnet(network: Network, ctx: RenderContext) -> str:
    return "per node" if network.has_subnet_per_node else ", ".join(network.subnets)


def _group(network: Network, ctx: RenderContext) -> str:
    if network.is_swarm or not ctx.snapshot.in_swarm:
        return ""
    return f"Local networks of {ctx.snapshot.node_name(network.node_id) or 'this node'}"


def _note(ctx: RenderContext, location: Location) -> str:
    if location.scope or not ctx.snapshot.in_swarm:
        return ""
    swarm = sum(1 for n in ctx.snapshot.networks.values() if n.is_swarm)
    seen = " known here" if ctx.snapshot.lacks_swarm_state else ""
    return f"{swarm} swarm{seen}, {len(ctx.snapshot.networks) - swarm} local"


_FIELDS = {
    "id name driver scope node node_id subnets[subnet gateway] internal attachable ingress encrypted ipv6": "",
    "config_only services stack created labels": "",
    "services_complete": "False on a worker, where `services` has only those with a task on that node",
}


def _record(n: Network, ctx: RenderContext) -> Record:
    """Returns a network's fields for JSON output. The ``node`` field is empty for swarm-scoped networks."""
    local = n.node_id or not ctx.snapshot.in_swarm
    return {
        "id": n.id,
        "name": n.name,
        "driver": n.driver,
        "scope": n.scope,
        "node": ctx.snapshot.node_name(n.node_id) if local else "",
        "node_id": n.node_id,
        "subnets": [{"subnet": c.subnet, "gateway": c.gateway} for c in n.ipam.configs],
        "internal": n.internal,
        "attachable": n.attachable,
        "ingress": n.ingress,
        "encrypted": n.driver == "overlay" and n.encrypted,
        "ipv6": n.ipv6,
        "config_only": n.config_only,
        "services": list(relations(ctx.snapshot).service_names_on(n)),
        "services_complete": not relations(ctx.snapshot).is_partly_known(n),
        "stack": n.stack,
        "created": stamp(n.created),
        "labels": dict(n.labels),
    }


_COLUMNS: tuple[Column[Network], ...] = (
    name_column("name", "NAME", 17, lambda r, ctx: r.name),
    text_column("driver", "DRIVER", 8, lambda r, ctx: r.driver, "muted", drop_order=3, sort_key="I"),
    Column(
        "subnet", "SUBNET", 16, lambda r, ctx: muted(_subnet(r, ctx) or "none"), _subnet, drop_order=4, sort_key="B"
    ),
    count_column("used", "USED", 11, _used_fraction, _used, keep=True, sort_key="U"),
    count_column(
        "endpoints",
        "ENDPTS",
        6,
        lambda r, ctx: _known(endpoint_count(r, ctx.snapshot), r, ctx),
        lambda r, ctx: _count(endpoint_count(r, ctx.snapshot), r, ctx),
        drop_order=2,
        sort_key="P",
    ),
    count_column(
        "services",
        "SVCS",
        4,
        lambda r, ctx: _known(_service_count(r, ctx), r, ctx),
        _services,
        drop_order=1,
        sort_key="S",
    ),
    Column("flags", "FLAGS", 21, _flags, lambda r, ctx: flags(r), keep=True, sort_key="L", narrow=14),
    Column("gateway", "GATEWAY", 14, lambda r, ctx: muted(commas(*(c.gateway for c in r.ipam.configs))), wide=True),
    text_column("vni", "VNI", 6, lambda r, ctx: vni(r), "muted", align="r", wide=True),
    Column(
        "mtu", "MTU", 5, lambda r, ctx: muted(r.options.get("com.docker.network.driver.mtu", "")), align="r", wide=True
    ),
    Column("id", "ID", 12, lambda r, ctx: muted(r.id[:12]), lambda r, ctx: r.id, wide=True),
    age_column("age", "AGE", 4, lambda r: r.created, wide=True, sort_key="Z"),
)

NETWORKS: TableSpec[Network] = TableSpec(
    id="networks",
    title="Networks",
    kind=Kind.NETWORK,
    rows=_networks,
    row=_row,
    affected=_affected,
    depends=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER}),
    columns=_COLUMNS,
    order=("name",),
    group=_group,
    measures={"used": _used_count, "used%": lambda r, ctx: 100 * _used_fraction(r, ctx)},
    filters={
        "name": lambda r, ctx: r.name,
        "driver": lambda r, ctx: r.driver,
        "scope": lambda r, ctx: r.scope,
        "subnet": _subnet,
        "state": lambda r, ctx: network_health(r, relations(ctx.snapshot).addresses(r)).state,
        "flag": lambda r, ctx: flags(r),
        "stack": lambda r, ctx: r.stack,
        "node": lambda r, ctx: ctx.snapshot.node_name(r.node_id),
        "service": lambda r, ctx: " ".join(relations(ctx.snapshot).service_names_on(r)),
        "alias": _aliases,
        "label": lambda r, ctx: labels_text(r.labels),
        "id": lambda r, ctx: r.id,
    },
    haystack=lambda r, ctx: f"{r.name}\n{r.driver}\n{_subnet(r, ctx)}\n{flags(r)}\n{r.id[:12]}",
    fault=lambda r, ctx: bool(address_use(r, ctx.snapshot)[1]),
    record=_record,
    fields=_FIELDS,
    cli_columns="id name driver scope node subnets services flags labels+",
    detail=network_detail,
    note=_note,
    footer=lambda ctx, p, cells: (
        unconnected_rows(ctx, p, Kind.NETWORK, cells) if ctx.snapshot.links and not p.scope else ()
    ),
    empty=("No networks yet.", "Every engine has bridge, host and none: they appear once it responds."),
    needs=frozenset({Kind.NETWORK}),
)
