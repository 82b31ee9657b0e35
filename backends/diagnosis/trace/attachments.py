"""Finds problems with how the source and destination containers of a failed connection are attached to networks."""

from __future__ import annotations

from collections.abc import Iterator

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.networks import to_free_subnet
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.pair import Pair
from backends.model import RUNNING, Container, Network, Snapshot
from backends.model.network import LAN_DRIVERS
from backends.util.wording import listing

_SHARED = "container:"


def fault(pair: Pair) -> NetworkFault | None:
    """Checks whether a connection failed because one of its two containers is cut off from the network altogether.

    For example, the container has lost its interface, or has a duplicate macvlan address. Returns the problem, or
    ``None``.
    """
    return None if pair.works else next(filter(None, _faults(pair)), None)


def _faults(pair: Pair) -> Iterator[NetworkFault | None]:
    for end in filter(None, (pair.a, pair.b)):
        if (container := pair.snapshot.containers.get(end.id)) is not None:
            yield _lost_shared_network(pair, container)
        yield from (_lost_interface(pair, end, network) for network in _networks(pair, end) if end is pair.a)
        for network in _networks(pair, end) if _is_on_lan_path(pair, end) else ():
            yield _duplicate(pair, end, network) if network.driver in LAN_DRIVERS else None


def _networks(pair: Pair, end: TraceEndpoint) -> list[Network]:
    return [network for id in end.addresses if (network := pair.snapshot.networks.get(id)) is not None]


def _is_on_lan_path(pair: Pair, end: TraceEndpoint) -> bool:
    """Returns whether the tested connection uses a macvlan or ipvlan interface of a container.

    ``end`` is the container to check: either the source or the destination of the connection.
    """
    route, inside = pair.evidence.routes.get((pair.a.name, pair.address)), pair.view.containers.get(end.id)
    links = [link for link in (inside.interfaces if inside is not None else ()) if link.kind in LAN_DRIVERS]
    is_sent = end is pair.a and route is not None and any(link.name == route.interface for link in links)
    return is_sent or any(link.has_address(pair.address) for link in links)


def _lost_interface(pair: Pair, source: TraceEndpoint, network: Network) -> NetworkFault | None:
    """Reports a problem if the ``source`` container has lost its IP address on ``network``.

    The loss is reported only if it explains the failed connection: the container has no route to the destination, or
    the destination is on that network.
    """
    inside, address = pair.view.containers.get(source.id), source.addresses[network.id]
    if inside is None or not inside.interfaces or any(link.has_address(address) for link in inside.interfaces):
        return None
    route = pair.evidence.routes.get((source.name, pair.address))
    if not (route is not None and route.problem) and not any(within(pair.address, text) for text in network.subnets):
        return None
    message, parent = f"{source.name} has lost its address on {network.name}, {address}.", network.options.get("parent")
    hint = f"the kernel removes a {network.driver} interface together with its parent, {parent}" if parent else ""
    return pair.fault(FaultCause.INTERFACE_DOWN, message, hint, fix=pair.restart(source), node=pair.node(source))


def can_publish(network: Network) -> bool:
    return not network.internal and network.driver not in LAN_DRIVERS


def unpublishable(pair: Pair, backend: TraceEndpoint) -> NetworkFault | None:
    """Reports a problem if the container ``backend`` is only on internal, macvlan or ipvlan networks.

    Docker does not publish ports for such a container.
    """
    networks = _networks(pair, backend)
    if not networks or any(map(can_publish, networks)):
        return None
    kinds = listing([f"{one.name} ({'internal' if one.internal else one.driver})" for one in networks])
    message = f"Docker does not publish port {pair.port} of {backend.name}, which is only on {kinds}."
    cause = FaultCause.INTERNAL_NETWORK if networks[0].internal else FaultCause.PORT_NOT_PUBLISHED
    return pair.fault(cause, message, "attach it to an ordinary network as well", node=pair.node(backend))


def _duplicate(pair: Pair, end: TraceEndpoint, network: Network) -> NetworkFault | None:
    """Reports a problem if two containers on different nodes have the same macvlan or ipvlan address.

    ``end`` is the container whose address on ``network`` is checked. Duplicates can occur because each node assigns the
    addresses of such a network independently.
    """
    address, networks = end.addresses[network.id], pair.snapshot.networks
    for other in pair.snapshot.containers.values():
        for attached in other.networks if other.node_id != end.node_id and other.state in RUNNING else ():
            driver = networks[attached.network_id].driver if attached.network_id in networks else ""
            if driver in LAN_DRIVERS and address in (text.partition("/")[0] for text in (attached.ipv4, attached.ipv6)):
                ends = f"{end.name} on {pair.node(end)} and {other.name} on {pair.view.name(other.node_id)}"
                hint = f"each node assigns addresses on {network.name} independently: give each node its own --ip-range"
                return pair.fault(FaultCause.DUPLICATE_ADDRESS, f"{ends} have the same address, {address}.", hint)
    return None


def sharers(snapshot: Snapshot, container_id: str) -> list[Container]:
    """Returns the running containers that were started with ``--network container:<container_id>``."""
    mode = _SHARED + container_id
    return [one for one in snapshot.containers.values() if one.network_mode == mode and one.state in RUNNING]


def _lost_shared_network(pair: Pair, container: Container) -> NetworkFault | None:
    """Reports a problem if a container started with ``--network container:OTHER`` has lost its network.

    When OTHER stops or restarts, Docker removes the interfaces from the shared namespace. ``container`` stays in that
    namespace, with only a loopback interface.
    """
    inside, owner = pair.view.containers.get(container.id), container.network_mode.removeprefix(_SHARED)
    if not container.network_mode.startswith(_SHARED) or inside is None or not inside.interfaces:
        return None
    current, node = pair.snapshot.containers.get(owner), pair.view.name(container.node_id)
    if any(link.up and link.addresses and link.name != "lo" for link in inside.interfaces):
        return None
    if current is not None and current.network_mode == "none":
        return None
    fix, hint = NO_FIX, ""
    message = f"{container.name} has no network: the container whose network it shared was removed."
    if current is None:
        hint = f"recreate {container.name}, for example with docker compose up --force-recreate"
    else:
        is_running = current.state in RUNNING
        change = "was restarted" if is_running else "has stopped"
        message = f"{container.name} has no network: it shares the network of {current.name}, which {change}."
        start = () if is_running else (Fix.of(FixEffect.DOCKER, "docker start", current.name),)
        fix = Fix.chain(*start, Fix.of(FixEffect.DOCKER, "docker restart", container.name))
    why = "it is still in the old network namespace"
    return pair.fault(FaultCause.INTERFACE_DOWN, message, why, hint, fix=fix.on(node), node=node)


def lost_listener(pair: Pair) -> NetworkFault | None:
    """Reports a problem if a sidecar container listens on the tested port, but in an abandoned network namespace.

    A sidecar started with ``--network container:DESTINATION`` shares the destination container's namespace. When the
    destination restarts, it gets a new namespace. The sidecar stays in the old one, where nothing can reach it.
    """
    for container in sharers(pair.snapshot, pair.b.id) if pair.b is not None else ():
        inside = pair.view.containers.get(container.id)
        listens = inside is not None and any(
            (one.state, one.port) == ("listening", pair.port) for one in inside.sockets
        )
        if listens and (cause := _lost_shared_network(pair, container)):
            return cause
    return None


def _is_attached(container: Container, network: Network) -> bool:
    return not container.task_id and any(one.network == network.name for one in container.networks)


def covering_subnet(pair: Pair, address: str) -> NetworkFault | None:
    """Reports a problem if the external IP address ``address`` lies in the subnet of one of the source container's
    networks.

    The container's packets to that address would never leave the Docker network. ``pair`` holds the source and
    destination of the connection being diagnosed.
    """
    for network in _networks(pair, pair.a):
        is_gateway = any(config.gateway == address for config in network.ipam.configs)
        is_own_node = network.driver == "bridge" and (is_gateway or (pair.b is not None and not pair.cross_node))
        subnet = next((text for text in network.subnets if within(address, text)), "")
        if subnet and not is_own_node and network.driver not in LAN_DRIVERS:
            message = (
                f"{address} is in the subnet of {network.name}, {subnet}, where no container has it: "
                "packets to it never leave that network."
            )
            if network.driver == "bridge" and (parent := network.options.get("parent")):
                message = f"{network.name} is a bridge network, which ignores its parent {parent}: {message}"
                hint = "create it again with -d macvlan or -d ipvlan; --config-from does not set the driver"
                return pair.fault(FaultCause.SUBNET_OVERLAP, message, hint, node=pair.node(pair.a))
            members = (one for one in pair.snapshot.containers.values() if one.node_id == pair.a.node_id)
            stopped = [one.name for one in members if one.state not in RUNNING and _is_attached(one, network)]
            if stopped:
                hint = f"it may be the fixed address of a stopped container: {listing(stopped, 4)}"
                return pair.fault(FaultCause.SUBNET_OVERLAP, message, hint)
            hint = "check the address first: the fix helps only if the address belongs to another machine"
            fault = pair.fault(FaultCause.SUBNET_OVERLAP, message, hint)
            return to_free_subnet(pair.view, fault, network, avoid=address)
    return None
