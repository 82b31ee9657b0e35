"""Predicts how connecting a container to a network, or disconnecting it, affects the container.

This covers which network provides its default gateway, which services and containers can reach it, and which services
refer to it by host name.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.network.users import GATEWAY
from backends.model import Container, Network, Snapshot
from backends.state.mentions import hosts
from backends.state.relations import relations
from backends.util.wording import listing


def gateway_network(container: Container, network: Network, priority: int, snapshot: Snapshot) -> tuple[str, bool]:
    """Predicts which network provides a container's default gateway after it connects to ``network``.

    Returns (network name, whether the gateway is unchanged). The name is empty if there is no gateway.

    As in libnetwork, the network with the highest gateway priority wins. On a tie, the name that sorts first wins.
    Internal networks provide no gateway. An overlay network provides one through ``docker_gwbridge``.
    """
    index = relations(snapshot)
    attached_networks = [n for n in snapshot.networks.values() if index.attachment(container, n) is not None]
    before = _default_gateway(attached_networks)
    if network.internal:
        return before, True
    if priority > 0 or not before:
        name = GATEWAY if network.driver == "overlay" else network.name
        return name, name == before
    if priority < 0 or network.driver == "overlay":
        return before, True
    after = _default_gateway([*attached_networks, network])
    return after, after == before


def _default_gateway(networks: Sequence[Network]) -> str:
    """Returns the name of the network that gives a container its default gateway; empty if none does.

    ``networks`` are all the networks that the container is attached to. Their ``--gw-priority`` is assumed to be equal.
    """
    bridged = sorted(n.name for n in networks if not n.internal and n.driver not in ("overlay", "host", "null"))
    if bridged:
        return bridged[0]
    return GATEWAY if any(n.driver == "overlay" and not n.internal for n in networks) else ""


def peers(container: Container, network: Network, snapshot: Snapshot) -> list[str]:
    """Returns the names of the services and standalone containers on ``network``, except ``container`` itself."""
    index = relations(snapshot)
    service_names = list(index.service_names_on(network))
    return service_names + [
        c.name
        for c in index.containers_in(network)
        if c.id != container.id and not c.task_id and c.state in ("running", "paused")
    ]


def describe_peers(names: Sequence[str], network: Network, snapshot: Snapshot, limit: int) -> str:
    """Lists a network's members, and says so if there may be more on other nodes; empty if there are none."""
    if not relations(snapshot).is_partly_known(network):
        return listing(names, limit)
    return f"{', '.join(names[:limit])} and any other member" if names else "any member on other nodes"


def referring_services(container: Container, network: Network, snapshot: Snapshot) -> list[str]:
    """Returns the names of the services on ``network`` that appear to connect to ``container``.

    A service counts if its settings use the container's name or alias as a host name.
    """
    attached = relations(snapshot).attachment(container, network)
    names = {container.name, *(attached.aliases if attached is not None else ())}
    return [
        service.name
        for service in relations(snapshot).services_on(network)
        if any(host.name in names for host in hosts(service))
    ]


def describe_lost_peers(container: Container, network: Network, snapshot: Snapshot) -> str:
    """Returns the warning to show before ``container`` is disconnected from ``network``.

    The warning names the services and containers that would lose access to the container. It also names those that
    would keep access over another network.
    """
    index = relations(snapshot)
    rest = [n for n in snapshot.networks.values() if n.id != network.id and index.attachment(container, n) is not None]
    others = [name for name in peers(container, network, snapshot) if name != container.service_name]
    if index.is_partly_known(network):
        members = describe_peers(others, network, snapshot, 4)
        return f"The container is cut off from {members} on {network.name}, and open connections break."
    if not others:
        return f"Nothing else is on {network.name}."
    shared_networks = {name: n.name for n in reversed(rest) for name in peers(container, n, snapshot)}
    still_connected = [name for name in others if name in shared_networks]
    lost = [name for name in others if name not in shared_networks]
    via = listing(list(dict.fromkeys(shared_networks[name] for name in still_connected)), 2)
    if not lost:
        return f"{listing(still_connected, 4)} can still reach the container over {via}; open connections break."
    ports = listing(list(dict.fromkeys(f"{p.container_port}/{p.protocol}" for p in container.ports)), 3)
    still_reachable = f"; {listing(still_connected, 2)} can still reach it over {via}" if still_connected else ""
    return (
        f"{listing(lost, 4)} can no longer reach the container{f' ({ports})' if ports else ''} over {network.name},"
        f" and any open connections break{still_reachable}."
    )


def disconnect_facts(container: Container, network: Network, snapshot: Snapshot) -> list[tuple[str, str]]:
    """Returns (label, text) rows for the confirmation dialog of ``docker network disconnect``.

    One row says which network will provide the container's default gateway. The other lists the services whose
    environment variables contain the container's host name.
    """
    index = relations(snapshot)
    attached_networks = [n for n in snapshot.networks.values() if index.attachment(container, n) is not None]
    rest = [n for n in attached_networks if n.id != network.id]
    before, after = _default_gateway(attached_networks), _default_gateway(rest)
    if not rest:
        gateway = "none: it is on no other network"
    elif before == after:
        gateway = f"stays {after}" if after else "none"
    else:
        gateway = f"becomes {after}" if after else "none left"
    if index.is_partly_known(network):
        return [("gateway", gateway), ("used by", "unknown: only a manager knows the services")]
    if users := referring_services(container, network, snapshot):
        return [("gateway", gateway), ("used by", f"{listing(users, 3)} (in environment variables)")]
    return [("gateway", gateway), ("used by", "no service refers to it in its environment variables")]
