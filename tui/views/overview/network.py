"""The network sections of the Overview page: IP address usage and published ports."""

from __future__ import annotations

from backends.model import Network
from backends.state.addresses import AddressUse
from backends.state.relations import FEW_NETWORKS, relations
from tui.text.ago import number, plural
from tui.text.fit import cut_line, fit, width
from tui.text.span import Line, line, muted
from tui.text.symbols import gauge, sym
from tui.views.details.blocks import Block
from tui.views.details.network.network import address_use, used_line
from tui.views.details.network.port import port_nodes_text
from tui.views.details.sheet import spaced
from tui.views.render import RenderContext


def _counted(ctx: RenderContext) -> list[Network]:
    """Returns the swarm's networks, or all networks on a standalone engine."""
    networks = ctx.snapshot.networks.values()
    return [n for n in networks if n.is_swarm] if ctx.snapshot.in_swarm else list(networks)


def _fullest(ctx: RenderContext, networks: list[Network], limit: int) -> list[tuple[Network, AddressUse, str]]:
    """Returns (network, IP address usage, text style) for the ``limit`` networks with the fullest subnets."""
    s = ctx.snapshot
    if len(networks) > FEW_NETWORKS:
        fullness = relations(s).fullness
        networks = sorted(networks, key=lambda n: (-fullness.get(n.id, -1.0), n.name))[: 2 * limit]
    uses = [(n, *address_use(n, s)) for n in networks]
    uses.sort(key=lambda row: (-(row[1].used / row[1].size if row[1].size else -1.0), row[0].name))
    return uses[:limit]


def networks_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Renders the networks with the highest address usage, each with a gauge."""
    networks = _counted(ctx)
    shown = _fullest(ctx, networks, max(height - 2, 1))
    names = max(8, min(22, max((width(n.name) for n, _, _ in shown), default=8)))
    bar = max(0, min(26, cells - names - 2 - 10 - 19 - 15))
    head = [("NAME", names), ("DRIVER", 8), ("SUBNET", 17)] + ([("ADDRESSES", bar)] if bar >= 8 else [])
    rows: list[Line] = [(*((fit(t, size) + "  ", "muted") for t, size in head), (fit("USED", 11, "r"), "muted"))]
    rows += [_network_row(network, use, style, names, bar) for network, use, style in shown]
    if len(shown) < len(networks):
        rows[-1] = ((f"{len(networks) - len(shown) + 1} more", "faint"),)
    s = ctx.snapshot
    swarm, local = len(networks), len(s.networks) - len(networks)
    right = f"{number(swarm)} swarm, {number(local)} local" if s.in_swarm else number(len(s.networks))
    return Block("Networks", tuple(rows), right)


def _network_row(network: Network, use: AddressUse, style: str, names: int, bar: int) -> Line:
    return spaced(
        fit(network.name, names, truncate="m"),
        fit(muted(network.driver), 8),
        fit(", ".join(network.subnets), 17),
        _gauge(use, style, bar) if bar >= 8 else (),
        line(fit(used_line(use, style), 11, "r"), (f" {sym('look')}" if style else "", style)),
        gap=2,
    )


def _gauge(use: AddressUse, style: str, cells: int) -> Line:
    return fit(gauge(use.used, use.size, cells, style) if use.size else (), cells)


def compact_networks(ctx: RenderContext, cells: int, height: int) -> Block:
    """Renders the networks with the highest address usage, one per row, for 80-column screens."""
    networks, rows = _counted(ctx), list[Line]()
    bar = max(6, min(22, cells - 18 - 2 - 16 - 3 - 20))
    for network, use, style in _fullest(ctx, networks, height):
        name, subnets = fit(network.name, 18, truncate="m"), fit(", ".join(network.subnets), 16)
        usage = line(used_line(use, style), (" used" if use.size else "", "muted"))
        warning = (f" {sym('look')}" if style else "", style)
        rows.append(cut_line(line(name, "  ", subnets, _gauge(use, style, bar), "   ", usage, warning), cells))
    return Block("Networks", tuple(rows), number(len(networks)))


def ports_block(ctx: RenderContext, cells: int) -> Block:
    """Renders a table of the published ports and the nodes they are open on. Conflicting ports come first."""
    ports = relations(ctx.snapshot).ports
    clashes = [p for p in ports if p.conflict]
    target = max(10, min(24, cells - 13 - 11 - 14))
    rows = [muted("  ".join((fit("PORT", 11), fit("TARGET", target), fit("MODE", 9), "WHERE")))]
    for port in (*clashes, *(p for p in ports if not p.conflict)):
        style = "warn" if port.conflict else ""
        shown = (fit(f"{port.port}/{port.protocol}", 11), style)
        where = (f"{sym('look')} conflict" if port.conflict else port_nodes_text(port, ctx), style or "muted")
        rows.append(spaced(shown, fit(f"{port.name}:{port.target}", target), fit(muted(port.mode), 9), where, gap=2))
    if not ports:
        rows = [line(("No published ports.", "muted"))]
    right = f"{number(len(ports))} published, {plural(len(clashes), 'conflict') if clashes else 'no conflicts'}"
    return Block("Ports", tuple(rows), right if ports else "")
