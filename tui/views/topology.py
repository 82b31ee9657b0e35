"""Renders a table of services (rows) and networks (columns), which shows which services can reach each other."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import accumulate, groupby
from typing import NamedTuple

from backends.model import Key, Network, Service
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.fit import cut_line, fit, width, wrap
from tui.text.names import fit_names, shorten_name, shorten_names
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import bullet, sym
from tui.views.details.network.network import address_use, flags
from tui.views.details.sheet import Sheet, host, spaced
from tui.views.filter import Filter, compile_filter
from tui.views.render import Detail, RenderContext
from tui.views.scope import hidden_by_scope, in_scope
from tui.views.tables.services import SERVICES

#: Usual and minimum width of a network's column, including the gap after it.
COLUMN, _MIN_COLUMN = 13, 9
#: Gap between columns, in cells.
GAP = 2
#: Width of the legend above the service names.
_LEGEND = 18
#: Maximum rows for a network's name.
_NAME_ROWS = 3
#: Maximum number of services named under "cannot reach"; the rest are counted.
_NAMED = 4

_STEPS = {"up": -1, "down": 1, "page-up": -10, "page-down": 10}


class _NetworkColumn(NamedTuple):
    network: Network
    title: list[str]
    size: int


class TopologyModel:
    """A table of services (rows) and the networks they are attached to (columns), with a cursor.

    :meth:`update` applies new cluster state, and :meth:`lines` renders the table.
    """

    def __init__(self) -> None:
        self.ctx: RenderContext | None = None
        self.services: tuple[Service, ...] = ()
        """The table's rows, sorted by name."""
        self.networks: tuple[Network, ...] = ()
        """The table's columns: the ingress network, then the networks in use (sorted by name), then unused networks."""
        self.row = 0
        self.column = 0
        self.removed: Service | None = None
        """The service that was selected when it was removed from the swarm. While this is set, no row is selected."""
        self.filter = compile_filter("", SERVICES)
        self._outside = 0
        self.drawn: dict[int, Key] = {}
        """The services on screen, by line."""
        self.networks_drawn = 0
        self._top = 0
        self._left = 0

    def update(self, ctx: RenderContext, *, by_user: bool = False) -> None:
        """Rebuilds the table from new cluster state. The cursor stays on the same service and network.

        If the selected service disappears from the table, it is reported as removed. Set ``by_user`` to prevent that
        when the user has only changed the filter.
        """
        at, across = self.removed or self.service, self.network
        by_user |= self.ctx is not None and self.ctx.stack_scope != ctx.stack_scope
        self.ctx = ctx
        self._apply_filter(ctx)
        ids = [s.id for s in self.services]
        self.removed = at if at is not None and at.id not in ids and not by_user else None
        self.row = _index(ids, at.id if at else "", self.row)
        self.column = _index([n.id for n in self.networks], across.id if across else "", self.column)

    def filter_by(self, text: str) -> None:
        """Shows only the services that the Services list would show with this filter."""
        self.filter = compile_filter(text, SERVICES)
        if self.ctx is not None:
            self.update(self.ctx, by_user=self.removed is None)

    def _apply_filter(self, ctx: RenderContext) -> None:
        snapshot, related = ctx.snapshot, relations(ctx.snapshot)
        matches = [one for one in snapshot.services.values() if self.filter.predicate(one, ctx)]
        services = sorted(
            (s for s in matches if in_scope(snapshot, s.key, ctx.stack_scope)), key=lambda s: (s.name, s.id)
        )
        self._outside = len(matches) - len(services)
        used = {n.id: n for s in services for n in related.networks_of(s)}
        idle = [n for n in snapshot.networks.values() if n.is_swarm and n.id not in used and not self.filter]
        self.services = tuple(services)
        self.networks = (
            *sorted(used.values(), key=lambda n: (not n.ingress, n.name, n.id)),
            *sorted(
                (n for n in idle if not n.config_only and in_scope(snapshot, n.key, ctx.stack_scope)),
                key=lambda n: (n.name, n.id),
            ),
        )

    # Cursor

    @property
    def service(self) -> Service | None:
        return self.services[self.row] if self.removed is None and self.row < len(self.services) else None

    @property
    def network(self) -> Network | None:
        return self.networks[self.column] if self.column < len(self.networks) else None

    @property
    def target(self) -> Key | None:
        """Key of the service under the cursor; actions such as scale apply to this service."""
        return self.service.key if self.service else None

    def move(self, step: str) -> bool:
        """Moves the cursor and returns whether it moved.

        ``step`` is ``up``, ``down``, ``page-up``, ``page-down``, ``home``, ``end``,
        ``left`` or ``right``.
        """
        before = (self.row, self.column, self.removed)
        if step in _STEPS:
            # The row below has taken the removed row's position.
            by = _STEPS[step] - (self.removed is not None and _STEPS[step] > 0)
            self.row = max(0, min(self.row + by, len(self.services) - 1))
        elif step in ("home", "end"):
            self.row = 0 if step == "home" else max(0, len(self.services) - 1)
        elif step in ("left", "right"):
            self.column = max(0, min(self.column + (1 if step == "right" else -1), len(self.networks) - 1))
        if step not in ("left", "right"):
            self.removed = None
        return before != (self.row, self.column, self.removed)

    def move_to(self, key: Key) -> bool:
        """Moves the cursor to a service or network. Returns ``False`` if it is not shown."""
        for index, service in enumerate(self.services):
            if service.key == key:
                self.row, self.removed = index, None
                return True
        for index, network in enumerate(self.networks):
            if network.key == key:
                self.column = index
                return True
        return False

    # Rendering

    def lines(self, cells: int, height: int) -> tuple[Line, ...]:
        """Renders a grid that shows which services (rows) are attached to which networks (columns).

        The grid scrolls to keep the cursor visible within ``cells`` terminal columns and ``height`` lines.
        """
        self.drawn, self.networks_drawn = {}, 0
        if self.ctx is None:
            return ()
        if not self.services:
            return _empty_state(self.filter, self._outside, self.ctx, cells)
        labels = {s.id: f"  {s.name.removeprefix(f'{s.stack}_')}" if s.stack else s.name for s in self.services}
        texts = frozenset((*labels.values(), *(s.stack for s in self.services)))
        names = (
            max(11, min(max(_LEGEND, *map(width, texts)), max(cells * 2 // 5, cells - 4 - COLUMN * len(self.networks))))
            + GAP
        )
        short = fit_names(texts, names - GAP)
        shown = self._columns(cells - 2 - names)
        out, self.networks_drawn = self._head(shown, names), len(shown)
        body: list[Service | str] = []
        for stack, members in groupby(self.services, lambda s: s.stack):
            body += filter(None, (stack, *members))
        rows = max(1, height - len(out))
        cursor = next(at for at, entry in enumerate(body) if entry is self.services[self.row])
        self._top = _scrolled(min(self._top, max(0, cursor - 1)), cursor, rows, len(body))
        body = body[self._top : self._top + rows]
        if self._top < cursor and isinstance(body[0], Service) and body[0].stack:
            body[0] = body[0].stack  # the heading stays in view
        near = {n.id for n in self._networks_of(self.service)}
        self.drawn = {at: entry.key for at, entry in enumerate(body, len(out)) if isinstance(entry, Service)}
        for entry in body:
            if isinstance(entry, str):
                out.append(line("  ", (short[entry], "bold")))
            else:
                out.append(self._row(entry, short[labels[entry.id]], shown, cells, near))
        return tuple(cut_line(row, cells) for row in out)

    def _columns(self, room: int) -> list[_NetworkColumn]:
        """Returns the networks that fit around the cursor. Their names are wrapped unless all of them fit."""
        names = shorten_names((network.name for network in self.networks), max(room - GAP, _MIN_COLUMN))
        for rows in range(1, _NAME_ROWS + 1):
            columns = []
            for network in self.networks:
                title = _stacked(names[network.name], rows)
                size = max(map(width, (*title, _kind(network)))) + GAP
                columns.append(_NetworkColumn(network, title, max(size, COLUMN if rows == 1 else _MIN_COLUMN)))
            if sum(column.size for column in columns) <= room:
                break

        def fitting(some: Sequence[_NetworkColumn]) -> int:
            return max(1, sum(end <= room for end in accumulate(column.size for column in some)))

        self._left = min(self._left, self.column, len(columns) - fitting(columns[::-1]))
        self._left = max(self._left, self.column + 1 - fitting(columns[self.column :: -1]))
        return columns[self._left : self._left + fitting(columns[self._left :])]

    def _networks_of(self, service: Service | None) -> tuple[Network, ...]:
        assert self.ctx is not None
        return relations(self.ctx.snapshot).networks_of(service) if service else ()

    def _head(self, shown: Sequence[_NetworkColumn], names: int) -> list[Line]:
        whole = f"{sym('ok')} .5 = VIP x.x.x.5"
        legend = whole if width(whole) <= names - GAP else f"{sym('ok')} .5 = VIP"
        height = max([2, *(len(column.title) + bool(_kind(column.network)) for column in shown)])
        rows: list[list[Span]] = [[("  ", ""), (fit(legend * (at == 1), names), "faint")] for at in range(height)]
        rows[0][1] = self._corner(names)
        for network, title, size in shown:
            style = "accent bold" if network is self.network else ""
            for at, row in enumerate(rows):
                text = title[at] if at < len(title) else _kind(network) * (at == len(title))
                row += [(fit(text, size - 1), style if at < len(title) else "faint"), (" ", "")]
        if self._left + len(shown) < len(self.networks):
            rows[0][-1] = (sym("more"), "accent")
        if self._left:
            rows[0][0] = (f" {'<' if self.ctx and self.ctx.ascii else '◂'}", "accent")
        return [tuple(row) for row in rows]

    def _corner(self, names: int) -> Span:
        """Returns the heading of the topology table's service column.

        If the selected service has been removed, returns a notice such as ``gone: web`` instead.
        """
        if self.removed is None:
            return (fit("SERVICE", names), "muted")
        return (fit(shorten_name(f"gone: {self.removed.name}", names - GAP), names), "warn")

    def _row(self, service: Service, name: str, shown: Sequence[_NetworkColumn], cells: int, near: set[str]) -> Line:
        selected = service is self.service
        on = {n.id for n in self._networks_of(service)}
        vips = {v.network_id: host(v.address) for v in service.virtual_ips}
        own = selected or bool(on & near - {n.id for n in self.networks if n.ingress})
        parts: list[Span] = [
            (sym("cursor") if selected else " ", "accent" if selected else ""),
            (" ", ""),
            (name, "strong bold" if selected else ""),
            (" " * GAP, ""),
        ]
        for network, _, size in shown:
            if network.id not in on:
                parts.append((fit("·", size), "line"))
                continue
            color = "accent" if own and network.id in near else ""
            text = _last_octet(vips[network.id]) if network.id in vips else "dnsrr" * (service.endpoint_mode == "dnsrr")
            parts += [(sym("ok"), color), (fit(f" {text}", size - 1), "muted")]
        row = tuple(parts)
        if selected:
            return tuple((text, f"{style} on_sel".strip()) for text, style in fit(row, cells))
        return row

    def detail(self, cells: int) -> Detail | None:
        """Builds the detail pane that lists what the selected service can reach, and what can reach the service."""
        if self.ctx is None or self.service is None:
            return None
        return reach_detail(self.service, self.ctx, cells)


def reach_detail(service: Service, ctx: RenderContext, cells: int) -> Detail:
    """Describes which services ``service`` can and cannot reach, and which can reach it."""
    snapshot = ctx.snapshot
    related = relations(snapshot)
    networks = [n for n in related.networks_of(service) if not n.ingress]
    reach = related.reaches(service)
    ids = {r.service.id for r in reach} | {service.id}
    others = sorted(s.name for s in snapshot.services.values() if s.id not in ids)
    ports = [p for p in service.ports if p.published]
    sheet = Sheet(ctx, cells)
    names = max(map(width, (*(r.service.name for r in reach), *others[:_NAMED], "external")))

    def add(good: bool, name: str, how: str) -> None:
        symbol = bullet("check" if good else "ended")
        sheet.text(symbol, name.ljust(names if names < cells // 2 else 0), "  ", (how, "muted"), hang=4)

    peers = [(other.service.name, f"over {listing([n.name for n in other.networks])}") for other in reach]
    for peer in peers:
        add(True, *peer)
    out = [n for n in networks if not n.internal]
    if out or not networks:
        add(True, "external", "through docker_gwbridge" if out else "through its node's bridge")
    else:
        add(False, "external", "all its networks are internal")
    sheet.head("cannot reach", "no network in common" if others else "")
    for name in others[:_NAMED]:
        add(False, name, "")
    if len(others) > _NAMED:
        add(False, f"{len(others) - _NAMED} more", "")
    if not others:
        sheet.note("none: every service shares a network with this one")
    sheet.head("reachable from")
    for peer in peers:
        add(True, *peer)
    for port in ports:
        where = "every node" if port.mode == "ingress" else "the nodes that run a task"
        add(True, "external", f"{port.published}/{port.protocol} on {where}")
    if not reach and not ports:
        sheet.note("none")
    notes = _notes(service, networks, ctx)
    if notes:
        sheet.gap()
        for note in notes:
            sheet.text(note, hang=2)
    command = command_line("docker service inspect --pretty", service.name)
    compact = _compact(service, [" ".join(peer) for peer in peers], others, ctx, cells)
    return Detail(f"{service.name} can reach", sheet.lines, compact, command)


def _notes(service: Service, networks: Sequence[Network], ctx: RenderContext) -> list[Line]:
    notes: list[Line] = []
    if any(n.ingress for n in relations(ctx.snapshot).networks_of(service)):
        notes.append((("ingress carries published ports only; services cannot reach each other over it.", "muted"),))
    for network in networks:
        use, color = address_use(network, ctx.snapshot)
        if color:
            problem = f"is nearly full: {use.used} of {use.size}" if use.size else "has no subnet"
            notes.append(line(bullet("look"), f"{network.name} {problem}"))
    return notes


def _compact(service: Service, names: list[str], others: list[str], ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    sheet = Sheet(ctx, cells)
    reached = [line((sym("check"), "ok"), f" {name}") for name in names[:6]]
    more = line((f"and {len(names) - 6} more", "muted")) if len(names) > 6 else BLANK
    sheet.text(
        spaced(*reached, more) if reached else (f"{service.name} shares no network with other services", "muted")
    )
    if others:
        sheet.note(f"{sym('ended')} no network in common with {listing(others, max_items=4)}", hang=2)
    ports = [
        f"{p.published} on {'every node' if p.mode == 'ingress' else 'its nodes'}" for p in service.ports if p.published
    ]
    if ports:
        sheet.text((sym("check"), "ok"), f" reachable from outside: {listing(ports, max_items=6)}", hang=2)
    return sheet.lines[:6]


def _stacked(name: str, rows: int) -> list[str]:
    """Breaks a long name between its words into at most ``rows`` rows, as narrow as possible."""
    parts = re.split(r"(?<=[-_.])(?=.)", name)
    while len(parts) > (rows if width(name) >= COLUMN else 1):
        at = min(range(len(parts) - 1), key=lambda at: width(parts[at] + parts[at + 1]))
        parts[at : at + 2] = [parts[at] + parts[at + 1]]
    return parts


def _kind(network: Network) -> str:
    if network.driver != "overlay":
        return network.driver
    return flags(network).partition(" ")[0] if not network.ingress else "mesh"


def _last_octet(address: str) -> str:
    """Returns the last part of an address with its separator: ``.5`` for IPv4, ``:5`` for IPv6."""
    sign = ":" if ":" in address else "."
    return sign + address.rpartition(sign)[2] if address else ""


def _index(ids: Sequence[str], wanted: str, before: int) -> int:
    if wanted in ids:
        return ids.index(wanted)
    return max(0, min(before, len(ids) - 1))


def _scrolled(first: int, cursor: int, room: int, count: int) -> int:
    """Returns the scroll offset that keeps the cursor visible without leaving blank space at the end."""
    first = min(first, max(0, count - room))
    if cursor < first:
        return cursor
    return max(first, cursor - room + 1)


def _empty_state(filtered: Filter, outside: int, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    title, hint = (
        hidden_by_scope(outside, ctx, filtered=bool(filtered))
        if outside
        else ("Nothing matches the filter.", filtered.error or "Press esc to clear it.")
        if filtered
        else ("No services in this swarm yet.", "docker service create --network NAME IMAGE creates one on a network.")
    )
    rows = [(title, "strong bold")] + [(row, "muted") for row in wrap(hint, max(cells - 2, 8))]
    return (BLANK, *(cut_line(line("  ", row), cells) for row in rows))
