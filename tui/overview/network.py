"""The network sections of the Overview page: IP address usage and published ports."""

from __future__ import annotations

from backends.model import Network
from backends.state.addresses import AddressUse
from backends.state.health import network_health
from backends.state.relations import FEW_NETWORKS, relations
from tui.details.blocks import Block
from tui.details.network.network import addresses, used_line
from tui.details.network.port import port_nodes_text
from tui.render import RenderContext
from tui.text.ago import number, plural
from tui.text.fit import cut_line, fit, width
from tui.text.span import Line, Span, line
from tui.text.symbols import gauge, sym


def _counted(ctx: RenderContext) -> list[Network]:
    """Returns the swarm's networks, or all networks on a standalone engine."""
    networks = ctx.snapshot.networks.values()
    return [n for n in networks if n.is_swarm] if ctx.snapshot.in_swarm else list(networks)


def _fullest(ctx: RenderContext, networks: list[Network], limit: int) -> list[tuple[Network, AddressUse]]:
    """Returns up to ``limit`` networks with their IP address usage, highest share of used addresses first."""
    s = ctx.snapshot
    if len(networks) > FEW_NETWORKS:
        fullness = relations(s).fullness
        networks = sorted(networks, key=lambda n: (-fullness.get(n.id, -1.0), n.name))[: 2 * limit]
    uses = [(n, addresses(n, s)) for n in networks]
    return sorted(uses, key=lambda pair: (-(pair[1].used / pair[1].size if pair[1].size else -1.0), pair[0].name))[
        :limit
    ]


def networks_block(ctx: RenderContext, cells: int, height: int) -> Block:
    """Renders the networks with the highest address usage, each with a gauge."""
    networks = _counted(ctx)
    shown = _fullest(ctx, networks, max(height - 2, 1))
    names = max(8, min(22, max((width(n.name) for n, _ in shown), default=8)))
    bar = max(0, min(26, cells - names - 2 - 10 - 19 - 15))
    head = [("NAME", names), ("DRIVER", 8), ("SUBNET", 17)] + ([("ADDRESSES", bar)] if bar >= 8 else [])
    rows: list[Line] = [(*((fit(t, size) + "  ", "muted") for t, size in head), (fit("USED", 11, "r"), "muted"))]
    for network, use in shown:
        rows.append(_network_row(network, use, names, bar))
    if len(shown) < len(networks):
        rows[-1] = ((f"{len(networks) - len(shown) + 1} more", "faint"),)
    s = ctx.snapshot
    swarm, local = len(networks), len(s.networks) - len(networks)
    right = f"{number(swarm)} swarm, {number(local)} local" if s.in_swarm else number(len(s.networks))
    return Block("Networks", tuple(rows), right)


def _network_row(network: Network, use: AddressUse, names: int, bar: int) -> Line:
    status = network_health(network, use).state
    tone = {"filling": "warn", "failing": "err"}.get(status, "")
    parts: list[Span] = [
        *fit(line(network.name), names, truncate="m"),
        ("  ", ""),
        *fit(((network.driver, "muted"),), 8),
        ("  ", ""),
        *fit(line(", ".join(network.subnets)), 17),
        ("  ", ""),
    ]
    if bar >= 8:
        parts += [*fit(gauge(use.used, use.size, bar, tone) if use.size else (), bar), ("  ", "")]
    parts += fit(used_line(use, status), 11, "r")
    if tone:
        parts.append((f" {sym('look')}", tone))
    return tuple(parts)


def compact_networks(ctx: RenderContext, cells: int, height: int) -> tuple[Line, ...]:
    """Renders the networks with the highest address usage, one per row, for 80-column screens."""
    rows: list[Line] = []
    for network, use in _fullest(ctx, _counted(ctx), height):
        status = network_health(network, use).state
        tone = {"filling": "warn", "failing": "err"}.get(status, "")
        bar = max(6, min(22, cells - 18 - 2 - 16 - 3 - 20))
        gauge_line = fit(gauge(use.used, use.size, bar, tone) if use.size else (), bar)
        usage = line(
            used_line(use, status), (" used" if use.size else "", "muted"), (f" {sym('look')}" if tone else "", tone)
        )
        rows.append(
            cut_line(
                (
                    *fit(line(network.name), 18, truncate="m"),
                    ("  ", ""),
                    *fit(line(", ".join(network.subnets)), 16),
                    *gauge_line,
                    ("   ", ""),
                    *usage,
                ),
                cells,
            )
        )
    return tuple(rows)


def ports_block(ctx: RenderContext, cells: int) -> Block:
    """Renders a table of the published ports and the nodes they are open on. Conflicting ports come first."""
    ports = relations(ctx.snapshot).ports
    clashes = [p for p in ports if p.conflict]
    target = max(10, min(24, cells - 13 - 11 - 14))
    rows: list[Line] = [
        (
            (fit("PORT", 11) + "  ", "muted"),
            (fit("TARGET", target) + "  ", "muted"),
            (fit("MODE", 9) + "  ", "muted"),
            ("WHERE", "muted"),
        )
    ]
    for port in (*clashes, *(p for p in ports if not p.conflict)):
        tone = "warn" if port.conflict else ""
        shown = line((f"{port.port}", tone), (f"/{port.protocol}", tone))
        rows.append(
            (
                *fit(shown, 11),
                ("  ", ""),
                *fit(line(port.name, f":{port.target}"), target),
                ("  ", ""),
                *fit(((port.mode, "muted"),), 9),
                ("  ", ""),
                (f"{sym('look')} conflict" if port.conflict else port_nodes_text(port, ctx), tone or "muted"),
            )
        )
    if len(rows) == 1:
        rows = [line(("No published ports.", "muted"))]
    right = f"{number(len(ports))} published, {plural(len(clashes), 'conflict') if clashes else 'no conflicts'}"
    return Block("Ports", tuple(rows), right if ports else "")
