"""Renders observed network traffic for the detail pane.

Covers an object's connections, the connections between one client and one server, and unused ports and networks.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from backends.model import Key, Kind, Service, Snapshot, Value
from backends.state.data.advice import advised_update
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.state.traffic.flow import Flow, FlowEndpoint, ListeningPort, Traffic, Via
from backends.state.traffic.unused import Unused, UnusedDependency, is_up, unused
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.ago import clock, plural
from tui.text.fit import cut_line
from tui.text.span import Line, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.blocks import flow as on_rows
from tui.views.details.container import container_name
from tui.views.details.load import sides_of as sides_of
from tui.views.details.sheet import LABEL, Sheet, one_row, spaced
from tui.views.render import Detail, RenderContext
from tui.views.scope import any_in_scope

#: Labels for how a connection reached its target.
_VIA_LABELS = {
    Via.TASK: "task IP",
    Via.VIP: "virtual IP",
    Via.MESH: "routing mesh",
    Via.HOST: "host port",
    Via.BRIDGE: "local bridge",
}
#: Maximum number of reachable services without traffic to list, and maximum number of rows per list in the detail pane.
_MAX_IDLE, _MAX_ROWS = 8, 6

# Endpoints


def service_of(side: Key | None, snapshot: Snapshot) -> Key | None:
    """Maps the key of a task or container to the key of its service.

    Any other key, such as that of a standalone container, is returned unchanged.
    """
    workload = None if side is None else snapshot.tasks.get(side.id) or snapshot.containers.get(side.id)
    return Key(Kind.SERVICE, workload.service_id) if workload is not None and workload.service_id else side


# Rows


class TrafficRow(Value, frozen=True, kw_only=True):
    """A row of the traffic list: a client-server pair, a listening port, or a reachable service without traffic."""

    key: Key
    section: str | tuple[int, str] = ""
    """The heading of the row's section with its sort position, such as ``(0, "Inbound")``; empty for no section."""
    flow: Flow
    peer: FlowEndpoint
    """The end of the connection that actions on this row apply to, for example the service whose logs are opened."""
    via_text: str = ""
    fault: bool = False

    @property
    def has_traffic(self) -> bool:
        return bool(self.flow.now or self.flow.recent)

    @property
    def names(self) -> tuple[str, str, str]:
        """Three display names: the client, the server, and the end of the connection that this row's actions target."""
        return _name(self.flow.caller), _name(self.flow.called), _name(self.peer)


def _name(flow_endpoint: FlowEndpoint) -> str:
    return flow_endpoint.name or flow_endpoint.address or "external"


def traffic_rows(traffic: Traffic, snapshot: Snapshot, of: Key | None) -> Iterator[TrafficRow]:
    """Yields table rows that show the network traffic of one service, container, node or other object.

    ``of`` is that object's key. The rows cover its inbound connections, outbound connections and listening ports. If
    ``of`` is ``None``, yields a row for every client-server pair in the cluster instead.
    """
    if of is None:
        yield from (_pair("", flow, flow.called if flow.called.key else flow.caller) for flow in traffic.flows)
        return
    own = sides_of(of, snapshot)
    for flow in traffic.flows:
        if flow.called.key in own:
            yield _pair((0, "Inbound"), flow, flow.caller)
        if flow.caller.key in own:
            yield _pair((1, "Outbound"), flow, flow.called)
    yield from _listeners(traffic, snapshot, of, own)
    service = service_of(of, snapshot)
    owner = snapshot.services.get(service.id) if traffic.since and service is not None else None
    if owner is not None and is_up(owner):
        yield from _idle_neighbours(traffic, snapshot, owner, own)


def _pair(
    part: str | tuple[int, str], flow: Flow, other: FlowEndpoint, how: str | None = None, fault: bool = False
) -> TrafficRow:
    # Names may be the same on several nodes.
    caller, called = (end.key.id if end.key else end.address or end.name for end in (flow.caller, flow.called))
    key = Key(Kind.ENGINE, f"{part}/{caller}/{called}/{flow.port}/{flow.protocol}/{flow.network}/{flow.via}")
    return TrafficRow(
        key=key, section=part, flow=flow, peer=other, via_text=_via_label(flow) if how is None else how, fault=fault
    )


def _via_label(flow: Flow) -> str:
    return "external" if flow.called.key is None else _VIA_LABELS[flow.via]


def _listeners(traffic: Traffic, snapshot: Snapshot, of: Key, own: frozenset[Key]) -> Iterator[TrafficRow]:
    """Yields a table row for each port that a service, container or node listens on.

    ``of`` is that object's key. ``own`` has the keys of all objects whose traffic belongs to it, such as a node's
    containers.

    A port that several replicas listen on appears once. For a node, each container's ports are listed separately.
    """
    callers: dict[tuple[Key | None, int, str], list[str]] = {}
    for flow in traffic.flows:
        callers.setdefault((flow.called.key, flow.port, flow.protocol), []).append(_name(flow.caller))
    ports: dict[tuple[Key, int, str, str], ListeningPort] = {}
    for listener in traffic.listeners:
        if listener.container in own or service_of(listener.container, snapshot) == of:
            side = of if of.kind is not Kind.NODE else listener.container
            ports[side, listener.port, listener.protocol, listener.where] = listener
    for (side, port, protocol, name), listener in ports.items():
        sides = sides_of(listener.container, snapshot) | {of}
        names = dict.fromkeys(caller for each in sides for caller in callers.get((each, port, protocol), ()))
        how = f"from {listing(list(names))}" if names else "no traffic seen"
        container = snapshot.containers.get(side.id)
        called = FlowEndpoint(key=side, name=container_name(container, snapshot) if container is not None else "")
        where = FlowEndpoint(name=name)
        flow = Flow(caller=where, called=called, port=port, protocol=protocol)
        other = FlowEndpoint(key=side, name=name)
        yield _pair((2, "Listening"), flow, other, "unreachable" if listener.loopback else how, listener.loopback)


def _idle_neighbours(
    traffic: Traffic, snapshot: Snapshot, service: Service, own: frozenset[Key]
) -> Iterator[TrafficRow]:
    """Yields a row for each service that shares a network with ``service`` but had no traffic with it.

    Yields nothing if there are more than ``_MAX_IDLE`` such services.
    """
    sides = ((flow.caller.key, flow.called.key) for flow in traffic.flows)
    peers = {service_of(side, snapshot) for both in sides if not own.isdisjoint(both) for side in both}
    near = relations(snapshot).reaches(service)
    idle = [peer for peer in near if is_up(peer.service) and peer.service.key not in peers]
    ports = {service_of(sock.container, snapshot): sock for sock in reversed(traffic.listeners) if not sock.loopback}
    for neighbour in idle if len(idle) <= _MAX_IDLE else ():
        other = FlowEndpoint(key=neighbour.service.key, name=neighbour.service.name)
        port, network = ports.get(other.key), listing([network.name for network in neighbour.networks])
        number, protocol = (port.port, port.protocol) if port else (0, "tcp")
        flow = Flow(
            caller=FlowEndpoint(name=service.name), called=other, port=number, protocol=protocol, network=network
        )
        yield _pair((3, "Reachable, no traffic seen"), flow, other, "" if port else "port unknown")


# Descriptions


def row_detail(row: TrafficRow, ctx: RenderContext, cells: int) -> Detail:
    sheet = Sheet(ctx, cells)
    compact: tuple[Line, ...] = ()
    caller, called, title = row.names
    if row.has_traffic:
        title = f"{caller} {sym('to')} {called}"
    traffic = ctx.traffic(False)
    if not row.section and traffic is not None:
        compact = _unused_rows(traffic, ctx, cells)
        _unused_block(sheet, traffic)
        sheet.head(title)
        title = "No traffic seen"
    if row.has_traffic:
        per_task = _pair_facts(sheet, row.flow)
        facts = sheet.lines[:4]
        compact = compact or (*facts, *(one_row(side, counts, cells=cells, width=LABEL) for side, counts in per_task))
    else:
        sheet.fact("port", f"{row.flow.port}/{row.flow.protocol}" if row.flow.port else "")
        sheet.fact("network", row.flow.network)
        sheet.fact("", "no other container can reach it" if row.fault else row.via_text)
    name = called if row.flow.called.key else caller
    command = command_line("dnet-tui flows", name, "--tasks") if row.has_traffic else ""
    return sheet.detail(title, compact, command)


def _pair_facts(sheet: Sheet, flow: Flow) -> list[tuple[str, Line]]:
    """Adds the details of the connections between one client and one server to the detail pane.

    Small terminals show a compact pane instead. For that pane, returns up to two (label, text) rows. They give the
    number of connections of each client task and of each server task.
    """
    sign = bullet("ok") if flow.now else bullet("ended")
    sheet.fact("state", sign, f"{plural(flow.now, 'connection')} to {flow.port}/{flow.protocol}")
    sheet.fact("last 5 min", plural(flow.recent, "connection"))
    network = relations(sheet.ctx.snapshot).network(flow.network) if flow.network else None
    # Local networks on different nodes may share a name.
    subnets = ", ".join(network.subnets) if network and network.is_swarm else ""
    sheet.fact("network", spaced(flow.network, (subnets, "muted")))
    sheet.fact("via", _via_label(flow))
    short = []
    for title, counts in zip(("clients", "servers"), _connections_per_task(flow, sheet.ctx), strict=True):
        if not counts:
            continue
        total, (busiest, peak) = sum(counts.values()), counts.most_common(1)[0]
        # One task has over three times the average of the others, with enough connections to rule out chance.
        lopsided = total >= 4 * len(counts) and peak * (len(counts) - 1) > 3 * (total - peak)
        styles = {busiest: "warn"} if lopsided else {}
        rows = [(name, line((str(now), styles.get(name, "")))) for name, now in counts.most_common()]
        short.append((title, spaced(*(line((f"{name} ", "muted"), now) for name, now in rows), gap=2)))
        sheet.grid((title.capitalize(), "open connections"), rows[:_MAX_ROWS], "lr", "m")
        sheet.more(len(rows) - _MAX_ROWS)
        if lopsided:
            sheet.text(bullet("look"), f"{100 * peak // total} % of the connections belong to {busiest}", hang=2)
    return short


def _connections_per_task(flow: Flow, ctx: RenderContext) -> tuple[Counter[str], Counter[str]]:
    """Counts how many of the open connections between a client and a server belong to each task.

    Returns one counter for the client's tasks and one for the server's tasks. Both are keyed by task name.
    """
    traffic, counters = ctx.traffic(True), (Counter[str](), Counter[str]())
    if traffic is not None and Kind.SERVICE in {side.kind for side in (flow.caller.key, flow.called.key) if side}:
        pairs = _BY_SERVICE.get(ctx.snapshot, (traffic,), lambda: _by_service(traffic, ctx.snapshot))
        for task_flow in pairs.get(_PeerPair(flow.caller.key, flow.called.key, flow.port, flow.network, flow.via), ()):
            for counts, flow_endpoint in zip(counters, (task_flow.caller, task_flow.called), strict=True):
                counts[_name(flow_endpoint)] += task_flow.now
    return counters


class _PeerPair(NamedTuple):
    """Key that groups connections into one row of the traffic list, such as ``web`` to ``db`` on port 5432."""

    caller: Key | None
    called: Key | None
    port: int
    network: str
    via: Via


def _by_service(traffic: Traffic, snapshot: Snapshot) -> dict[_PeerPair, list[Flow]]:
    """Groups the open task-to-task connections by client service, server service, port and network path."""
    grouped = defaultdict[_PeerPair, list[Flow]](list)
    for flow in traffic.flows:
        if flow.now:
            sides = service_of(flow.caller.key, snapshot), service_of(flow.called.key, snapshot)
            grouped[_PeerPair(*sides, flow.port, flow.network, flow.via)].append(flow)
    return grouped


_BY_SERVICE: Memo[dict[_PeerPair, list[Flow]]] = Memo()


def _unused_in_scope(traffic: Traffic, ctx: RenderContext) -> Unused:
    report = unused(traffic, ctx.snapshot)
    if not ctx.stack_scope:
        return report
    return Unused(
        dependencies=tuple(one for one in report.dependencies if any_in_scope((one.caller.key, one.called.key), ctx)),
        ports=tuple(port for port in report.ports if any_in_scope((port.owner,), ctx)),
        networks=tuple(network for network in report.networks if any_in_scope((network.key,), ctx)),
    )


def _unused_block(sheet: Sheet, traffic: Traffic) -> None:
    """Adds unused ports, networks and service dependencies to a detail pane.

    For example, the dependency of ``web`` on ``db`` is unused if ``web`` has ``DB_HOST=db`` but has not been seen
    contacting ``db``.
    """
    related = relations(sheet.ctx.snapshot)
    report = _unused_in_scope(traffic, sheet.ctx)
    for unmet in report.dependencies[:_MAX_ROWS]:
        sheet.text(_unmet(unmet), hang=2)
        shared = next((network.name for network in related.networks_of(unmet.called) if not network.ingress), "")
        if unmet.no_shared_network and shared:
            command = advised_update(unmet.caller.name, unmet.caller, sheet.ctx.snapshot, "--network-add", shared)
            sheet.text(("to connect them  ", "muted"), command, indent=2, hang=2)
    sheet.more(len(report.dependencies) - _MAX_ROWS)
    since = f"since {clock(traffic.since, sheet.ctx.now)}"
    if report.ports:
        sheet.head("Unused ports", since)
        for port in report.ports[: 2 * _MAX_ROWS]:
            where = "   published, no traffic seen" if port.published else ""
            where = "   127.0.0.1 only: no remote access" if port.loopback else where
            sheet.text(f"{port.port:<6}", port.name, (where, "muted"), hang=6)
        sheet.more(len(report.ports) - 2 * _MAX_ROWS)
    if report.networks:
        sheet.head("Unused networks", since)
        for network in report.networks[:_MAX_ROWS]:
            names = listing(related.service_names_on(network)) or "no services attached"
            if related.is_partly_known(network):
                names = "on this node; other nodes unknown"
            sheet.text(network.name, (f"   {names}", "muted"), hang=2)
        sheet.more(len(report.networks) - _MAX_ROWS)


def _unused_rows(traffic: Traffic, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    """Renders up to six rows that list the ports, networks and service dependencies that saw no traffic.

    A service depends on another if its configuration names that service, as in ``DB_HOST=db``.
    """
    report = _unused_in_scope(traffic, ctx)
    rows = [cut_line(_unmet(dependency), cells) for dependency in report.dependencies]
    if len(rows) > 4:
        rows[3:] = [line((f"{len(rows) - 3} more", "muted"))]
    ports = [
        line(
            bullet("look") if port.loopback else "",
            f"{port.port} ",
            muted(port.name),
            " 127.0.0.1 only" * port.loopback,
        )
        for port in report.ports
    ]
    for label, items in (("ports", ports), ("networks", [line(net.name) for net in report.networks])):
        if items:
            rows.append(one_row(label, *on_rows(items, cells - 10, 1), cells=cells))
    return tuple(rows) or (
        line(("Each service named in another's environment variables has received traffic.", "muted")),
    )


def _unmet(unmet: UnusedDependency) -> Line:
    """Formats an unused dependency: one service names another in an environment variable but has not contacted it.

    Example: ``▲ shop_web references shop_redis in CACHE, but they share no network``.
    """
    sign = bullet("look") if unmet.no_shared_network else bullet("ended")
    why = "but they share no network" if unmet.no_shared_network else "but no traffic was seen"
    return line(sign, f"{unmet.caller.name} references {unmet.called.name}", (f" in {unmet.variable}, {why}", "muted"))
