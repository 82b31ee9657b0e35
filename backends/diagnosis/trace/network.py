"""The step of a connectivity trace that checks that source and destination share a working network.

The network's interfaces and routes are checked too.
"""

from __future__ import annotations

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace import attachments
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, in_namespace, passed, unknown
from backends.model import Network
from backends.model.network import LAN_DRIVERS
from backends.state.data.advice import advised_update
from backends.util.wording import listing

NETWORK = "network"
#: The default bridge network, which has no DNS for containers.
DEFAULT_BRIDGE = "bridge"


def check(pair: Pair) -> HopOutcome:
    """Checks that the source and destination of a connectivity test share a network.

    Also checks their interfaces and routes for that network.
    """
    if fault := without_subnet(pair) or attachments.fault(pair):
        return failed(NETWORK, fault)
    if pair.networks:
        shared = pair.networks[0]
        if not pair.works and (cut := _interface_fault(pair, shared) or _route_fault(pair, shared)):
            return failed(NETWORK, cut)
        return passed(NETWORK, f"both are on {shared.name}{f', {shared.subnets[0]}' if shared.subnets else ''}")
    is_isolated = (
        pair.a.id and pair.target.networks and not any(one.driver in LAN_DRIVERS for one in pair.target.networks)
    )
    if pair.b is None and not is_isolated:
        return unknown(NETWORK, "not tested: the target is not running")
    fate = pair.fate
    # If the test packet reached the target's node from another node, the address is routed between them.
    arrives = fate is not None and pair.cross_node and pair.b is not None and pair.node(pair.b) in fate.nodes
    # It is also routed if the source's node has a specific route to another node's bridge network.
    is_routed = fate is not None and fate.is_routed and pair.cross_node and bool(pair.target.address)
    is_routed = is_routed and fate is not None and fate.certain and _is_bridge_address(pair)
    if pair.works or (fate is not None and fate.delivered) or arrives or is_routed:
        return passed(NETWORK, f"they share no network, but {pair.address} is routed")
    if not pair.a.id:
        return _from_node(pair)
    if pair.target.address and any(one.driver in LAN_DRIVERS for one in pair.target.networks):
        if pair.cross_node or _routed_interface(pair):
            return passed(NETWORK, f"{pair.target.name} has an address on the physical network")
        return _from_node(pair)
    source_networks = [
        n for id in pair.a.addresses if (n := pair.snapshot.networks.get(id)) is not None and not n.ingress
    ]
    target_networks = sorted(pair.target.networks, key=lambda one: not one.attachable)
    source = pair.evidence.source
    fix = _connect(pair, target_networks, source, pair.a) or _connect(pair, source_networks, pair.target, pair.b)
    ends = ((source, source_networks), (pair.target, target_networks))
    details = (f"{end.name} is on {listing([one.name for one in networks]) or 'none'}" for end, networks in ends)
    message = f"{source.name} and {pair.target.name} share no network."
    return pair.fail(NETWORK, FaultCause.NO_COMMON_NETWORK, message, *details, fix=fix)


def _is_bridge_address(pair: Pair) -> bool:
    """Returns whether the destination address is on another node's bridge network.

    Returns ``False`` if a bridge network on the source's own node covers the address too.
    """
    bridges = [one for one in pair.snapshot.networks.values() if one.driver == "bridge"]
    nodes = {one.node_id for one in bridges if any(within(pair.target.address, text) for text in one.subnets)}
    return bool(nodes) and pair.a.node_id not in nodes


def _interface_fault(pair: Pair, network: Network) -> NetworkFault | None:
    """Checks that both containers in ``pair`` have a working interface on ``network``.

    Returns the first fault found, such as an interface that is down, or ``None``.
    """
    for endpoint in filter(None, (pair.a, pair.b)):
        container, address = pair.view.containers.get(endpoint.id), endpoint.addresses.get(network.id)
        if container is None or not container.interfaces or not address:
            continue
        own = next((one for one in container.interfaces if one.has_address(address)), None)
        if own is not None and own.up and own.carrier:
            continue
        if own is not None and own.up:  # its peer is down
            return pair.lost(pair.fate) if pair.fate is not None else pair.overlay_interface_fault(address)
        if own is not None:
            message = f"Interface {own.name} is down, so {endpoint.name} is disconnected from {network.name}."
            fix = in_namespace(pair, endpoint, Fix.of(FixEffect.INTERFACE, "ip link set", own.name, "up"))
        else:
            message = f"{endpoint.name} has lost its address on {network.name}, {address}."
            fix = pair.restart(endpoint)
        return pair.fault(FaultCause.INTERFACE_DOWN, message, fix=fix, node=pair.node(endpoint))
    return None


def _route_fault(pair: Pair, network: Network) -> NetworkFault | None:
    """Returns a problem if the client container has no route to the server, or uses the wrong interface."""
    route, container = pair.evidence.routes.get((pair.a.name, pair.address)), pair.view.containers.get(pair.a.id)
    if route is None or container is None or (pair.b is not None and pair.a.id == pair.b.id):
        return None
    own = [one.name for one in container.interfaces if one.has_address(pair.a.addresses.get(network.id, ""))]
    if not route.problem and (not own or route.interface in own):
        return None
    if pair.fate is not None and pair.fate.certain:
        return pair.lost(pair.fate)
    leads = f"have no route: {route.problem}"
    if own and route.interface:
        leads = f"leave via {route.interface} instead of {own[0]}"
    message, node = f"Packets from {pair.a.name} to {pair.address} {leads}.", pair.node(pair.a)
    hint = "a route was added in the container; a restart removes it"
    return pair.fault(FaultCause.NO_ROUTE, message, hint, fix=pair.restart(pair.a), node=node)


def network_to_join(networks: list[Network]) -> Network | None:
    """Returns the one to which a service is best attached."""
    candidates = (one for one in networks if one.is_swarm)
    return min(candidates, key=lambda one: (one.driver != "overlay", not one.attachable), default=None)


def _connect(pair: Pair, networks: list[Network], end: TraceEnd, endpoint: TraceEndpoint | None) -> Fix:
    """Attaches a service or container to one of ``networks`` that it can join."""
    if end.service is not None and (best := network_to_join(networks)):
        return Fix.of(FixEffect.REPLACE_TASKS, "docker service update --network-add", best.name, end.service.name)
    for network in networks:
        joins = endpoint is not None and (network.attachable or network.node_id == endpoint.node_id)
        if end.service is None and endpoint is not None and joins and network.name != DEFAULT_BRIDGE:
            container = pair.snapshot.containers.get(endpoint.id)
            has_no_network = container is not None and container.network_mode == "none"
            leave = Fix.of(FixEffect.DOCKER, "docker network disconnect none", endpoint.name)
            connect = Fix.of(FixEffect.DOCKER, "docker network connect", network.name, endpoint.name)
            return Fix.chain(leave if has_no_network else NO_FIX, connect).on(pair.node(endpoint))
    return NO_FIX


def without_subnet(pair: Pair) -> NetworkFault | None:
    """Diagnoses one cause of a failed connectivity test: the target service is on a network with no subnet.

    Such a service cannot start. Its tasks keep waiting, and Swarm reports no error. Returns ``None`` if this is not the
    cause.
    """
    if pair.b is not None or all(network.subnets for network in pair.target.networks):
        return None
    return pair.known_fault(FaultCause.SUBNET_OVERLAP, FaultCause.NO_ADDRESSES)


def _routed_interface(pair: Pair) -> bool:
    """Returns whether the source container of a connectivity test has a macvlan or ipvlan interface."""
    inside = pair.view.containers.get(pair.a.id)
    return inside is not None and any(one.kind in LAN_DRIVERS for one in inside.interfaces)


def macvlan_host(pair: Pair, network: Network) -> HopOutcome:
    message = f"Node {pair.node(pair.a)} and its own containers on {network.name} cannot reach each other."
    why = "the kernel passes no traffic between an interface and its macvlan or ipvlan networks"
    return pair.fail(NETWORK, FaultCause.MACVLAN_HOST, message, why, "other machines are not affected")


def _from_node(pair: Pair) -> HopOutcome:
    """Checks whether traffic from a node can reach a container that shares no Docker network with the source.

    The check passes only if the container is on another node and has a macvlan or ipvlan address. Otherwise the result
    is a failure that explains why the container is unreachable.
    """
    routed = any(one.driver in LAN_DRIVERS for one in pair.target.networks)
    if routed and pair.cross_node:
        return passed(NETWORK, f"{pair.target.name} has an address on the physical network")
    if routed:
        return macvlan_host(pair, next(one for one in pair.target.networks if one.driver in LAN_DRIVERS))
    kind = (
        "overlay addresses"
        if any(one.driver == "overlay" for one in pair.target.networks)
        else "another node's bridge networks"
    )
    message = (
        f"A node itself cannot reach {kind}: {pair.a.name} can reach {pair.target.name} only through a published port."
    )
    service, hint = pair.target.service, ""
    if service is not None:
        ports = [one.published for one in service.ports if one.target == pair.port]
        publish = advised_update(service.name, service, pair.snapshot, "--publish-add", f"PORT:{pair.port or 80}")
        hint = f"connect to port {ports[0]} of a node" if ports else f"publish a port and connect to a node: {publish}"
    return pair.fail(NETWORK, FaultCause.NO_COMMON_NETWORK, message, hint)
