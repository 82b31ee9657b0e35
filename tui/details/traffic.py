"""Who talks to whom: of one object row by row and in short, a pair in full, and what nobody uses."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from backends.model import Key, Kind, Service, Snapshot, Value
from backends.quoting import command_line
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.state.wording import listing
from backends.traffic.flow import Flow, Listener, Party, Traffic, Via
from backends.traffic.unused import Unmet, is_up, unused
from tui.details.container import container_name
from tui.details.overview.swarm import flow as on_rows
from tui.details.sheet import LABEL, Sheet, one_row, spaced
from tui.look.symbols import sym
from tui.tables.spec import Detail, Moment
from tui.text.ago import clock, plural
from tui.text.fit import cut_line
from tui.text.span import Line, line

#: How a connection reached its target, in words.
_WAYS = {
    Via.TASK: "task address",
    Via.VIP: "virtual address",
    Via.MESH: "routing mesh",
    Via.HOST: "port of the node",
    Via.BRIDGE: "node's bridge",
}
#: Silent neighbours are listed where they are no more than this; rows of a list inside a description.
_FEW, _MOST = 8, 6

# Sides


def sides_of(key: Key, snapshot: Snapshot) -> frozenset[Key]:
    """The sides of connections that an object stands for: a task and its container are one, a node is all on it."""
    known, task, container = relations(snapshot), snapshot.tasks.get(key.id), snapshot.containers.get(key.id)
    if key.kind is Kind.NODE:
        return frozenset({key, *(t.key for t in known.tasks_on(key.id)), *(c.key for c in known.containers_on(key.id))})
    if task is not None:
        return frozenset({key, Key(Kind.CONTAINER, task.container_id)})
    return frozenset({key, Key(Kind.TASK, container.task_id)} if container is not None else {key})


def service_of(side: Key | None, snapshot: Snapshot) -> Key | None:
    """The service that a task or container runs for, else the side itself."""
    found = None if side is None else snapshot.tasks.get(side.id) or snapshot.containers.get(side.id)
    return Key(Kind.SERVICE, found.service_id) if found is not None and found.service_id else side


# Rows


class TrafficRow(Value, frozen=True, kw_only=True):
    """Pair that talks, port that is listened on, or neighbour that is silent: these have no connections."""

    key: Key
    part: str | tuple[int, str] = ""
    """Heading, with its place."""
    flow: Flow
    other: Party
    """The side that actions act on."""
    how: str = ""
    fault: bool = False

    @property
    def talks(self) -> bool:
        """Whether there were connections."""
        return bool(self.flow.now or self.flow.recent)

    @property
    def names(self) -> tuple[str, str, str]:
        """Names of the caller, the called one, and the other side."""
        return _name(self.flow.caller), _name(self.flow.called), _name(self.other)


def _name(party: Party) -> str:
    return party.name or party.address or "outside"


def traffic_rows(traffic: Traffic, snapshot: Snapshot, of: Key | None) -> Iterator[TrafficRow]:
    """The rows of an object; without one, all pairs of the swarm."""
    if of is None:
        yield from (_pair("", flow, flow.called if flow.called.key else flow.caller) for flow in traffic.flows)
        return
    own = sides_of(of, snapshot)
    for flow in traffic.flows:
        if flow.called.key in own:
            yield _pair((0, "Called by"), flow, flow.caller)
        if flow.caller.key in own:
            yield _pair((1, "Talks to"), flow, flow.called)
    yield from _listeners(traffic, snapshot, of, own)
    service = service_of(of, snapshot)
    found = snapshot.services.get(service.id) if traffic.since and service is not None else None
    if found is not None and is_up(found):
        yield from _silent(traffic, snapshot, found, own)


def _pair(
    part: str | tuple[int, str], flow: Flow, other: Party, how: str | None = None, fault: bool = False
) -> TrafficRow:
    # Names may be the same on several nodes.
    caller, called = (
        party.key.id if party.key else party.address or party.name for party in (flow.caller, flow.called)
    )
    key = Key(Kind.ENGINE, f"{part}/{caller}/{called}/{flow.port}/{flow.protocol}/{flow.network}/{flow.via}")
    return TrafficRow(key=key, part=part, flow=flow, other=other, how=_way(flow) if how is None else how, fault=fault)


def _way(flow: Flow) -> str:
    """How the connections reach the called one."""
    return "to the outside" if flow.called.key is None else _WAYS[flow.via]


def _listeners(traffic: Traffic, snapshot: Snapshot, of: Key, own: frozenset[Key]) -> Iterator[TrafficRow]:
    """Ports of an object, each once for all its replicas; of a node those of each container."""
    callers: dict[tuple[Key | None, int, str], list[str]] = {}
    for flow in traffic.flows:
        callers.setdefault((flow.called.key, flow.port, flow.protocol), []).append(_name(flow.caller))
    ports: dict[tuple[Key, int, str, str], Listener] = {}
    for one in traffic.listeners:
        if one.container in own or service_of(one.container, snapshot) == of:
            side = of if of.kind is not Kind.NODE else one.container
            ports[side, one.port, one.protocol, one.where] = one
    for (side, port, protocol, name), one in ports.items():
        sides = sides_of(one.container, snapshot) | {of}
        names = dict.fromkeys(caller for each in sides for caller in callers.get((each, port, protocol), ()))
        how = f"by {listing(list(names))}" if names else "no call seen"
        container = snapshot.containers.get(side.id)
        called = Party(key=side, name=container_name(container, snapshot) if container is not None else "")
        where = Party(name=name)
        flow = Flow(caller=where, called=called, port=port, protocol=protocol)
        other = Party(key=side, name=name)
        yield _pair((2, "Listens on"), flow, other, "unreachable" if one.loopback else how, one.loopback)


def _silent(traffic: Traffic, snapshot: Snapshot, service: Service, own: frozenset[Key]) -> Iterator[TrafficRow]:
    """Services on the same networks that it had no connection with, where they are few."""
    sides = ((flow.caller.key, flow.called.key) for flow in traffic.flows)
    met = {service_of(side, snapshot) for both in sides if not own.isdisjoint(both) for side in both}
    near = relations(snapshot).reaches(service)
    silent = [one for one in near if is_up(one.service) and one.service.key not in met]
    ports = {service_of(one.container, snapshot): one for one in reversed(traffic.listeners) if not one.loopback}
    for one in silent if len(silent) <= _FEW else ():
        other = Party(key=one.service.key, name=one.service.name)
        port, network = ports.get(other.key), listing([network.name for network in one.networks])
        number, protocol = (port.port, port.protocol) if port else (0, "tcp")
        flow = Flow(caller=Party(name=service.name), called=other, port=number, protocol=protocol, network=network)
        yield _pair((3, "Could talk to, no connection seen"), flow, other, "" if port else "no port seen")


# Descriptions


def row_detail(row: TrafficRow, moment: Moment, cells: int) -> Detail:
    """The description of a row; among all pairs of the swarm, first what nobody uses."""
    sheet = Sheet(moment, cells)
    compact: tuple[Line, ...] = ()
    caller, called, title = row.names
    if row.talks:
        title = f"{caller} {sym('to')} {called}"
    traffic = moment.traffic(False)
    if not row.part and traffic is not None:
        compact = _quiet_rows(traffic, moment, cells)
        _quiet(sheet, traffic)
        sheet.head(title)
        title = "Never met, never called"
    if row.talks:
        held = _of_pair(sheet, row.flow)
        facts = sheet.lines[:4]
        compact = compact or (*facts, *(one_row(side, words, cells=cells, width=LABEL) for side, words in held))
    else:
        sheet.fact("port", f"{row.flow.port}/{row.flow.protocol}" if row.flow.port else "")
        sheet.fact("over", row.flow.network)
        sheet.fact("", "no other container can reach it" if row.fault else row.how)
    name = called if row.flow.called.key else caller
    command = command_line("dnet-tui flows", name, "--tasks") if row.talks else ""
    sheet.command(command)
    return Detail(title, sheet.lines, compact, command)


def _of_pair(sheet: Sheet, flow: Flow) -> list[tuple[str, Line]]:
    """Connections of a pair, and the tasks that hold them; these are returned in short."""
    sign = (f"{sym('ok')} ", "ok") if flow.now else (f"{sym('ended')} ", "muted")
    sheet.fact("state", sign, f"{plural(flow.now, 'connection')} to {flow.port}/{flow.protocol}")
    sheet.fact("in 5 min", plural(flow.recent, "connection"))
    network = relations(sheet.moment.snapshot).network(flow.network) if flow.network else None
    # One of a node may have the name of another node's.
    subnets = ", ".join(network.subnets) if network and network.is_swarm else ""
    sheet.fact("over", spaced(flow.network, (subnets, "muted")))
    sheet.fact("through", _way(flow))
    short = []
    for title, held in zip(("callers", "called"), _holders(flow, sheet.moment), strict=True):
        if not held:
            continue
        total, (busiest, most) = sum(held.values()), held.most_common(1)[0]
        # One has more than three times as many as the others have, and not by chance.
        lopsided = total >= 4 * len(held) and most * (len(held) - 1) > 3 * (total - most)
        rows = [
            (name, line((str(now), "warn" if lopsided and name == busiest else ""))) for name, now in held.most_common()
        ]
        short.append((title, spaced(*(line((f"{name} ", "muted"), now) for name, now in rows), gap=2)))
        sheet.grid((title.capitalize(), "connections now"), rows[:_MOST], "lr", "m")
        sheet.more(len(rows) - _MOST)
        if lopsided:
            sheet.text((f"{sym('look')} ", "warn"), f"{100 * most // total} % of them are held by {busiest}", hang=2)
    return short


def _holders(flow: Flow, moment: Moment) -> tuple[Counter[str], Counter[str]]:
    """The tasks of callers and called ones, with the open connections of each; none where it is about single tasks."""
    traffic, found = moment.traffic(True), (Counter[str](), Counter[str]())
    if traffic is not None and Kind.SERVICE in {side.kind for side in (flow.caller.key, flow.called.key) if side}:
        pairs = _BY_SERVICE.get((traffic,), lambda: _by_service(traffic, moment.snapshot))
        for one in pairs.get(_Pair(flow.caller.key, flow.called.key, flow.port, flow.network, flow.via), ()):
            for counts, party in zip(found, (one.caller, one.called), strict=True):
                counts[_name(party)] += one.now
    return found


class _Pair(NamedTuple):
    """What the connections of a row have in common."""

    caller: Key | None
    called: Key | None
    port: int
    network: str
    via: Via


def _by_service(traffic: Traffic, snapshot: Snapshot) -> dict[_Pair, list[Flow]]:
    """Open connections between tasks, by their services."""
    found = defaultdict[_Pair, list[Flow]](list)
    for one in traffic.flows:
        if one.now:
            sides = service_of(one.caller.key, snapshot), service_of(one.called.key, snapshot)
            found[_Pair(*sides, one.port, one.network, one.via)].append(one)
    return found


_BY_SERVICE: Memo[dict[_Pair, list[Flow]]] = Memo()


def _quiet(sheet: Sheet, traffic: Traffic) -> None:
    """Services that never met, ports that nobody called, networks that nobody used."""
    known = relations(sheet.moment.snapshot)
    found = unused(traffic, sheet.moment.snapshot)
    for unmet in found.unmet[:_MOST]:
        sheet.text(_unmet(unmet), hang=2)
        shared = next((network.name for network in known.networks_of(unmet.called) if not network.ingress), "")
        if unmet.apart and shared:
            command = command_line("docker service update --network-add", shared, unmet.caller.name)
            sheet.text(("to connect them  ", "muted"), command, indent=2, hang=2)
    sheet.more(len(found.unmet) - _MOST)
    since = f"since {clock(traffic.since, sheet.moment.now)}"
    if found.ports:
        sheet.head("Ports nobody called", since)
        for port in found.ports[: 2 * _MOST]:
            where = "   published, not called there" if port.published else ""
            where = "   127.0.0.1 only: nobody can" if port.loopback else where
            sheet.text(f"{port.port:<6}", port.name, (where, "muted"), hang=6)
        sheet.more(len(found.ports) - 2 * _MOST)
    if found.networks:
        sheet.head("Networks nobody used", since)
        for network in found.networks[:_MOST]:
            names = listing([one.name for one in known.services_on(network)])
            sheet.text(network.name, (f"   {names or 'no service is on it'}", "muted"), hang=2)
        sheet.more(len(found.networks) - _MOST)


def _quiet_rows(traffic: Traffic, moment: Moment, cells: int) -> tuple[Line, ...]:
    """The same in at most six rows."""
    found = unused(traffic, moment.snapshot)
    rows = [cut_line(_unmet(one), cells) for one in found.unmet]
    if len(rows) > 4:
        rows[3:] = [line((f"{len(rows) - 3} more", "muted"))]
    ports = [
        line(
            (f"{sym('look')} " * one.loopback, "warn"),
            f"{one.port} ",
            (one.name, "muted"),
            " 127.0.0.1 only" * one.loopback,
        )
        for one in found.ports
    ]
    for label, items in (("ports", ports), ("networks", [line(one.name) for one in found.networks])):
        if items:
            rows.append(one_row(label, *on_rows(items, cells - 10, 1), cells=cells))
    return tuple(rows) or (line(("Everybody that is named in an environment was called.", "muted")),)


def _unmet(one: Unmet) -> Line:
    """``▲ shop_web names shop_redis in CACHE, but they share no network``."""
    sign = (f"{sym('look')} ", "warn") if one.apart else (f"{sym('ended')} ", "muted")
    why = "but they share no network" if one.apart else "no connection was seen"
    return line(sign, f"{one.caller.name} names {one.called.name}", (f" in {one.variable}, {why}", "muted"))


def brief(sheet: Sheet, traffic: Traffic, key: Key) -> None:
    """Who calls an object and whom it calls, in its own description."""
    own = sides_of(key, sheet.moment.snapshot)
    callers = _counts((flow.caller, flow.now) for flow in traffic.flows if flow.called.key in own)
    called = _counts((flow.called, flow.now) for flow in traffic.flows if flow.caller.key in own)
    if callers or called:
        sheet.head("Traffic when last looked at", ((sheet.moment.hint("m"), "strong bold"), (" now", "muted")))
        sheet.fact("called by", callers or ("nobody", "muted"))
        sheet.fact("talks to", called or ("nobody", "muted"))


def _counts(found: Iterable[tuple[Party, int]]) -> str:
    """``shop_web 89, observe_prometheus 8``."""
    counts = Counter[str]()
    for party, now in found:
        counts["outside" if party.key is None else party.name] += now
    return listing([f"{name} {count}" for name, count in counts.most_common()], most=_MOST)
