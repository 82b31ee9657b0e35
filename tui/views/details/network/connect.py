"""Renders a preview of what ``docker network connect`` will change for a container."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.network.paths import describe_peers, gateway_network, peers
from backends.model import Container, Network, Snapshot
from backends.util.wording import listing
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line, line


def shares_network(container: Container) -> bool:
    """Returns whether a container's network mode is ``host``, ``none`` or ``container:…``.

    Such a container cannot be connected to networks.
    """
    return container.network_mode in ("host", "none") or container.network_mode.startswith("container:")


def effect_rows(
    container: Container,
    network: Network,
    snapshot: Snapshot,
    cells: int,
    *,
    address: str,
    address_certain: bool,
    aliases: Sequence[str],
    priority: int,
) -> list[Line]:
    """Renders a preview of what connecting a container to a network will do.

    The preview shows the container's resulting interfaces, the other containers that it can reach, and its DNS names.
    The last section says how long the container stays connected.
    """
    rows: list[Line] = [(("Resulting interfaces", "strong bold"),)]
    rows += [line(f"{a.ipv4 or a.ipv6 or '-':<15} ", (a.network, "muted")) for a in container.networks]
    new = address or "automatic"
    doubt = "  likely" if address and not address_certain else ""
    rows.append(line((f"{new:<15} ", "strong bold"), network.name, (doubt, "faint")))
    name, unchanged = gateway_network(container, network, priority, snapshot)
    if name:
        rows.append(line(("gateway ", "muted"), name, (", unchanged" if unchanged else "", "muted")))
    reached = peers(container, network, snapshot)
    names = listing([*aliases, container.name, container.id[:12]], 5)
    who = f"{describe_peers(reached, network, snapshot, 3) or 'containers connected later'}, using the names {names}"
    if network.name == "bridge" and not network.is_swarm:
        who = "by IP only: the default bridge has no DNS"
    lifetime = f"across restarts of {container.name}, until it is recreated"
    if container.service_name:
        lifetime = f"until this task ends: the next task of {container.service_name} will not be connected"
    reach = describe_peers(reached, network, snapshot, 6) or "no other container yet"
    for title, text in (("Can reach", reach), ("Reachable from", who), ("Stays connected", lifetime)):
        rows += [BLANK, ((title, "strong bold"),), *wrapped(text, cells, limit=7)]
    return rows
