"""Hop "network": both ends share a network, with working interfaces and routes."""

from __future__ import annotations

from backends.faults.fault import FaultCause, NetworkFault
from backends.inside import responses
from backends.model import Network
from backends.quoting import command_line
from backends.state.wording import listing
from backends.trace.ends import TraceEnd, TraceEndpoint
from backends.trace.pair import HopOutcome, Pair, failed, in_namespace, passed

NETWORK = "network"
_ROUTED = frozenset({"macvlan", "ipvlan"})
#: The default bridge network, which has no DNS for containers.
DEFAULT_BRIDGE = "bridge"


def check(pair: Pair) -> HopOutcome:
    """Checks that both ends share a network."""
    if fault := without_subnet(pair):
        return failed(NETWORK, fault)
    if pair.networks:
        shared = pair.networks[0]
        if cut := _interface_fault(pair, shared) or _route_fault(pair, shared):
            return failed(NETWORK, cut)
        return passed(NETWORK, f"both are on {shared.name}{f', {shared.subnets[0]}' if shared.subnets else ''}")
    if not pair.a.id:
        return _from_node(pair)
    source_networks = [
        n for id in pair.a.addresses if (n := pair.snapshot.networks.get(id)) is not None and not n.ingress
    ]
    target_networks = sorted(pair.target.networks, key=lambda one: not one.attachable)
    source = pair.evidence.source
    fix, on = _connect(pair, target_networks, source, pair.a)
    if not fix:
        fix, on = _connect(pair, source_networks, pair.target, pair.b)
    fault = pair.fault(
        FaultCause.NO_COMMON_NETWORK,
        f"{source.name} and {pair.target.name} share no network.",
        fix,
        on,
        f"{source.name} is on {listing([one.name for one in source_networks]) or 'none'}",
        f"{pair.target.name} is on {listing([one.name for one in target_networks]) or 'none'}",
    )
    return failed(NETWORK, fault)


def _interface_fault(pair: Pair, network: Network) -> NetworkFault | None:
    """Returns the fault for an end whose interface on a network is down or missing."""
    for endpoint in filter(None, (pair.a, pair.b)):
        container, address = pair.evidence.view.containers.get(endpoint.id), endpoint.addresses.get(network.id)
        if container is None or not container.interfaces or not address:
            continue
        own = next((one for one in container.interfaces if _has_address(one, address)), None)
        if own is not None and own.up and own.plugged:
            continue
        if own is not None and own.up:
            return pair.overlay_interface_fault(address)  # its peer is down
        node = pair.node(endpoint)
        return pair.fault(
            FaultCause.INTERFACE_DOWN,
            f"{own.name} in {endpoint.name} is switched off: it is cut off from {network.name}."
            if own is not None
            else f"{endpoint.name} has lost its address on {network.name}, {address}.",
            in_namespace(endpoint, command_line("ip link set", own.name, "up"))
            if own is not None
            else command_line("docker restart", endpoint.id[:12]),
            node,
            node=node,
        )
    return None


def _route_fault(pair: Pair, network: Network) -> NetworkFault | None:
    """Returns the fault for a container that routes the target through the wrong interface, or not at all."""
    route, container = (
        pair.evidence.routes.get((pair.a.name, pair.address)),
        pair.evidence.view.containers.get(pair.a.id),
    )
    if route is None or container is None or (pair.b is not None and pair.a.id == pair.b.id):
        return None
    own = [one.name for one in container.interfaces if _has_address(one, pair.a.addresses.get(network.id, ""))]
    if not route.problem and (not own or route.interface in own):
        return None
    leads = (
        f"leave by {route.interface}, not by {own[0]}" if own and route.interface else f"go nowhere: {route.problem}"
    )
    return pair.fault(
        FaultCause.NO_ROUTE,
        f"Packets from {pair.a.name} for {pair.address} {leads}.",
        command_line("docker restart", pair.a.id[:12]),
        pair.node(pair.a),
        "a route was added in the container; a restart takes it away",
        node=pair.node(pair.a),
    )


def _has_address(interface: responses.NetInterface, address: str) -> bool:
    return any(text.partition("/")[0] == address for text in interface.addresses)


def _connect(pair: Pair, networks: list[Network], end: TraceEnd, endpoint: TraceEndpoint | None) -> tuple[str, str]:
    """Returns the command that attaches an end to one of the networks, and where to run it; empty if none does."""
    for network in networks:
        if end.service is not None and network.is_swarm:
            return command_line("docker service update --network-add", network.name, end.service.name), ""
        joins = endpoint is not None and (network.attachable or network.node_id == endpoint.node_id)
        if end.service is None and endpoint is not None and joins and network.name != DEFAULT_BRIDGE:
            container = pair.snapshot.containers.get(endpoint.id)
            has_no_network = container is not None and container.network_mode == "none"
            leave = command_line("docker network disconnect none", endpoint.name) + "; " if has_no_network else ""
            return leave + command_line("docker network connect", network.name, endpoint.name), pair.node(endpoint)
    return "", ""


def without_subnet(pair: Pair) -> NetworkFault | None:
    """Returns why a network of the target has no subnet; its tasks then wait without an error."""
    if pair.b is not None or all(network.subnets for network in pair.target.networks):
        return None
    return next(pair.known_faults(FaultCause.SUBNET_OVERLAP, FaultCause.NO_ADDRESSES), None)


def _from_node(pair: Pair) -> HopOutcome:
    """Checks the path from a node to a container that is on none of its bridges."""
    if any(one.driver in _ROUTED for one in pair.target.networks) and not pair.cross_node:
        return failed(
            NETWORK,
            pair.fault(
                FaultCause.MACVLAN_HOST,
                f"{pair.a.name} and its own containers on {pair.target.networks[0].name} cannot reach each other.",
                "",
                "",
                "the kernel lets no packet pass between a card and the macvlan or ipvlan networks on it",
                "from any other machine it works",
            ),
        )
    return failed(
        NETWORK,
        pair.fault(
            FaultCause.NO_COMMON_NETWORK,
            f"A node is on no overlay: {pair.a.name} reaches {pair.target.name} only by a published port.",
            command_line("docker service update --publish-add", pair.port or 80, pair.target.name)
            if pair.target.service is not None
            else "",
        ),
    )
