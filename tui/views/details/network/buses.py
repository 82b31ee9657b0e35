"""Draws the traffic diagram: networks are horizontal lines with services attached, connections are arrows."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from backends.model import Key
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.state.traffic.flow import Traffic
from backends.state.traffic.unused import is_up
from tui.text.ago import plural
from tui.text.clean import clean
from tui.text.fit import width
from tui.text.names import shorten_name, shorten_names
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.network.model import Canvas
from tui.views.details.network.network import address_use
from tui.views.render import RenderContext
from tui.views.scope import any_in_scope

#: Sizes in cells: minimum width of the network names, offset of the first service, minimum and maximum service spacing.
_LABELS, _FIRST, _STEP, _WIDEST = 19, 4, 11, 18
#: Header rows, for the service names.
_HEAD = 2

#: One end of a connection: an object, or ``None`` for external hosts.
Side = Key | None


class _BusPair(NamedTuple):
    """All connections from one client to one server over one network."""

    caller: Side
    called: Side
    network: str
    now: int

    @property
    def label(self) -> str:
        """The number of open connections as text, or ``·`` if all have closed."""
        return str(self.now or "·")


class _CallGraph:
    """Directed graph of which services and containers connect to which.

    It is computed once and reused each time the traffic diagram is drawn.
    """

    def __init__(self, traffic: Traffic, ctx: RenderContext) -> None:
        self._services = ctx.snapshot.services
        self._names = {end.key: end.name for flow in traffic.flows for end in (flow.caller, flow.called)}
        counts = defaultdict[tuple[Side, Side, str], int](int)
        for flow in traffic.flows:
            ends = filter(None, (flow.caller.key, flow.called.key))
            if flow.caller.key != flow.called.key and any_in_scope(ends, ctx):
                counts[flow.caller.key, flow.called.key, flow.network] += flow.now
        self.pairs = sorted((_BusPair(*sides, now) for sides, now in counts.items()), key=lambda pair: -pair.now)
        """The client-server pairs, sorted by their number of open connections, highest first."""
        calls, self._neighbours = defaultdict[Side, list[Side]](list), defaultdict[Side, list[Side]](list)
        for pair in self.pairs:
            calls[pair.caller].append(pair.called)
            self._neighbours[pair.caller].append(pair.called)
            self._neighbours[pair.called].append(pair.caller)
        scoped = (service for service in self._services.values() if ctx.stack_scope in ("", service.stack))
        running = sorted((service.key for service in scoped if is_up(service)), key=self.name)
        self._order = dict[Side, None]()
        """The services in left-to-right order. Each client is followed by its servers, busiest first. Services without
        traffic come last.
        """
        for start in (*([None] if None in calls else ()), *calls, *running):
            stack = [start]
            while stack:
                side = stack.pop()
                if side not in self._order:
                    self._order[side] = None
                    stack += reversed(calls.get(side, ()))

    def has_traffic(self, side: Side) -> bool:
        return side in self._neighbours

    def name(self, side: Side) -> tuple[str, str]:
        """Returns (stack, name without the stack prefix) for one end of a connection.

        For example, the service ``shop_web`` gives ``("shop", "web")``.
        """
        service = self._services.get(side.id) if side is not None else None
        if service is None:
            return "", "outside" if side is None else clean(self._names.get(side, ""))
        short = service.name.removeprefix(f"{service.stack}_")
        return (clean(service.stack) if short != service.name else ""), clean(short)

    def sides(self, focus: Side, room: int) -> list[Side]:
        """Picks the services and containers to draw in the traffic diagram.

        ``room`` is how many fit. ``focus`` is the highlighted service. If not all fit, that service and its traffic
        peers are picked first.
        """
        near = [focus] if focus in self._order else []
        for side in near:
            if len(near) < room < len(self._order):
                near += [other for other in dict.fromkeys(self._neighbours.get(side, ())) if other not in near]
        chosen = set(list(dict.fromkeys((*near, *self._order)))[:room])
        return [side for side in self._order if side in chosen]


_MAP: Memo[_CallGraph] = Memo()


def _call_graph(traffic: Traffic, ctx: RenderContext) -> _CallGraph:
    return _MAP.get(ctx.snapshot, (traffic, ctx.snapshot.services, ctx.stack_scope), lambda: _CallGraph(traffic, ctx))


def buses(traffic: Traffic, ctx: RenderContext, focus: Side, cells: int, height: int) -> tuple[Line, ...]:
    """Draws the traffic diagram: a horizontal line per network, a column per service, an arrow per connection.

    ``focus`` is the service to highlight. ``cells`` is the diagram's width.
    """
    related, snapshot = relations(ctx.snapshot), ctx.snapshot
    graph = _call_graph(traffic, ctx)
    longest = max((width(network.name) for network in snapshot.networks.values()), default=0)
    labels = max(_LABELS, min(longest + 3, cells // 5))
    room = cells - labels - 2 * _FIRST
    sides = graph.sides(focus, max(1, room // _STEP + 1))
    step = max(_STEP, min(_WIDEST, room // max(1, len(sides) - 1)))
    at = {side: labels + _FIRST + step * index for index, side in enumerate(sides)}
    services = {side: snapshot.services.get(side.id) for side in sides if side is not None}
    joined: dict[Side, set[str]] = {
        side: {network.name for network in related.networks_of(service)} if service is not None else set()
        for side, service in services.items()
    }
    lanes = defaultdict[str, list[list[_BusPair]]](list)
    for pair in graph.pairs:
        if pair.caller in at and pair.called in at:
            _into_lane(lanes[pair.network], pair, at)
            for side in (pair.caller, pair.called):
                joined.setdefault(side, set()).add(pair.network)
    elsewhere = {pair.network for pair in graph.pairs} - lanes.keys()
    scoped = (net for net in snapshot.networks.values() if any_in_scope([net.key], ctx))
    swarm = (net.name for net in scoped if net.is_swarm and not net.config_only)
    on = {name: [side for side in sides if name in joined.get(side, ())] for name in dict.fromkeys((*lanes, *swarm))}
    on = {name: there for name, there in on.items() if there or name not in elsewhere}
    canvas = Canvas(cells, height)
    canvas.text(2, 0, f"{sym('ok')}{sym('heavy')} connected {sym('heavy')}{sym('more')}", "faint")
    canvas.text(2, 1, "NETWORK", "muted")
    short = shorten_names((text for side in sides for text in graph.name(side)), step - 1)
    networks = shorten_names(on, labels - 3)
    for side, x in at.items():
        stack, name = (short[text] for text in graph.name(side))
        color = "onaccent on_accent bold" if side == focus else "" if graph.has_traffic(side) else "muted"
        canvas.text(x - width(stack) // 2, 0, stack, "muted")
        canvas.text(x - width(name) // 2, 1, name, color)
    tops = _tops(on, lanes, at, focus, height)
    ends = {side: max((top for name, top in tops.items() if side in on[name]), default=0) for side in at}
    for name, top in tops.items():
        color = "bold" if focus in on[name] else "" if lanes[name] else "muted"
        canvas.text(2, top, networks[name], color)
        canvas.text(labels, top, sym("bus") * (cells - labels - 2), "line")
        talking = {side for lane in lanes[name] for pair in lane for side in (pair.caller, pair.called)}
        for side, x in at.items():
            color = "accent" if side == focus else "line"
            if side in on[name]:
                canvas.text(x, top, sym("ok"), "accent" if side == focus else "" if side in talking else "muted")
            elif top < ends[side]:
                canvas.text(x, top, sym("cross"), "line")
            for row in range(top + 1, top + 1 + len(lanes[name])):
                if top < ends[side] or side in talking:
                    canvas.text(x, row, sym("tap"), color)
        for row, lane in enumerate(lanes[name], top + 1):
            for pair in lane:
                _arrow(canvas, row, at[pair.caller], at[pair.called], pair, focus in (pair.caller, pair.called))
        if lanes[name]:
            canvas.text(2, top + 1, *_note(name, ctx))
        elif not on[name]:
            canvas.text(labels + 3, top, " no traffic seen ", "muted")
    if len(tops) < len(on):
        canvas.text(2, height - 1, plural(len(on) - len(tops), "more network"), "muted")
    return tuple(canvas.lines())


def _tops(
    on: Mapping[str, Sequence[Side]],
    lanes: Mapping[str, Sequence[Sequence[_BusPair]]],
    at: Mapping[Side, int],
    focus: Side,
    height: int,
) -> dict[str, int]:
    """Returns the y position of each network that fits in the traffic diagram."""

    def sort_key(name: str) -> tuple[bool, int, str]:
        callers = [pair.caller for lane in lanes[name] for pair in lane]
        return not callers, min((at[side] for side in callers), default=0), name

    order = sorted(on, key=sort_key)
    if sum(1 + len(lanes[name]) for name in order) > height - _HEAD:
        left, visible = height - _HEAD - 1, set[str]()
        for name in sorted(order, key=lambda name: focus not in on[name]):
            if 1 + len(lanes[name]) <= left:
                left -= 1 + len(lanes[name])
                visible.add(name)
        order = [name for name in order if name in visible]
    tops, y = dict[str, int](), _HEAD
    for name in order:
        tops[name], y = y, y + 1 + len(lanes[name])
    return tops


def _note(name: str, ctx: RenderContext) -> tuple[str, str]:
    """Returns (text, style) for the note below a network's name in the traffic diagram.

    The note is ``routing mesh`` for the ingress network, or a warning if few IP addresses are free.
    """
    network = relations(ctx.snapshot).network(name)
    if network is None or network.ingress:
        return ("routing mesh" if network is not None else ""), "muted"
    use, color = address_use(network, ctx.snapshot)
    return (f"{use.used} of {use.size} {sym('look')}", "warn") if color and use.size else ("", "")


def _into_lane(lanes: list[list[_BusPair]], pair: _BusPair, at: Mapping[Side, int]) -> None:
    """Adds a connection's arrow to the first diagram row where it overlaps no other arrow, or to a new row."""

    def ends(arrow: _BusPair) -> list[int]:
        return sorted((at[arrow.caller], at[arrow.called]))

    left, right = ends(pair)
    for lane in lanes:
        if all(right <= ends(arrow)[0] or ends(arrow)[1] <= left for arrow in lane):
            lane.append(pair)
            return
    lanes.append([pair])


def _arrow(canvas: Canvas, y: int, start: int, end: int, pair: _BusPair, own: bool) -> None:
    color = "accent" if own else "muted"
    shaft, count = sym("heavy") * (abs(end - start) - 2), f" {pair.label} "
    if start < end:
        canvas.text(start, y, f"{sym('ok')}{shaft}{sym('more')}", color)
        canvas.text(start + 3, y, count, "strong bold")
    else:
        canvas.text(end + 1, y, f"◂{shaft}{sym('ok')}", color)
        canvas.text(start - 2 - len(count), y, count, "strong bold")


def path(traffic: Traffic, ctx: RenderContext, focus: Side, cells: int, height: int) -> tuple[Line, ...]:
    """Draws a one-line diagram of the busiest chain of connections that includes the service ``focus``.

    Example: ``outside ━▸ traefik ━▸ web``.
    """
    graph = _call_graph(traffic, ctx)
    chain: list[Side] = [focus]
    links: list[_BusPair] = []
    room = cells - 4 - width(graph.name(focus)[1])
    growing = True
    while growing:
        growing = False
        for before in (True, False):
            end = chain[0] if before else chain[-1]
            steps = (p for p in graph.pairs if (p.called if before else p.caller) == end)
            step = next((p for p in steps if (p.caller if before else p.called) not in chain), None)
            if step is None:
                continue
            other = step.caller if before else step.called
            room -= width(graph.name(other)[1]) + _link_width(step)
            if room < 0:
                break
            chain.insert(0 if before else len(chain), other)
            links.insert(0 if before else len(links), step)
            growing = True
    canvas, x, free = Canvas(cells, height), 2, 2
    for side, link in zip(chain, (*links, None), strict=True):
        name = graph.name(side)[1]
        canvas.text(x, 0, name, "onaccent on_accent bold" if side == focus else "")
        x += width(name)
        if link is not None:
            size = _link_width(link)
            network = shorten_name(clean(link.network), size + 2, (one.network for one in links))
            own = focus in (link.caller, link.called)
            canvas.text(x + 1, 0, sym("heavy") * (size - 3) + sym("more"), "accent" if own else "muted")
            canvas.text(x + 3, 0, f" {link.label} ", "strong bold")
            free = max(free, x + (size - width(network)) // 2)
            canvas.text(free, 1, network, "muted")
            free += width(network) + 2
            x += size
    return tuple(canvas.lines())


def _link_width(pair: _BusPair) -> int:
    """Returns the width, in terminal cells, of one client-to-server arrow in the traffic diagram.

    The width includes the arrow's label, which is the number of open connections.
    """
    return 9 + len(pair.label)
