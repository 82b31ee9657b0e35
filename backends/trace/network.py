"""Hop "network": one that both ends are on, with interfaces and routes that lead there."""

from __future__ import annotations

from backends.faults.fault import Cause, Fault
from backends.inside import answers
from backends.model import Network
from backends.quoting import command_line
from backends.state.wording import listing
from backends.trace.ends import End, Spot
from backends.trace.pair import Judged, Pair, failed, inside, passed

NETWORK = "network"
_ROUTED = frozenset({"macvlan", "ipvlan"})
#: The network of containers that were given none: they know no names there.
NAMELESS = "bridge"


def judge(pair: Pair) -> Judged:
    """Judges whether both ends are on one network."""
    if fault := without_subnet(pair):
        return failed(NETWORK, fault)
    if pair.networks:
        one = pair.networks[0]
        if cut := _unplugged(pair, one) or _astray(pair, one):
            return failed(NETWORK, cut)
        return passed(NETWORK, f"both are on {one.name}{f', {one.subnets[0]}' if one.subnets else ''}")
    if not pair.a.id:
        return _from_node(pair)
    mine = [n for id in pair.a.addresses if (n := pair.snapshot.networks.get(id)) is not None and not n.ingress]
    theirs = sorted(pair.target.networks, key=lambda one: not one.attachable)
    source = pair.seen.source
    mend, on = _connect(pair, theirs, source, pair.a)
    if not mend:
        mend, on = _connect(pair, mine, pair.target, pair.b)
    fault = pair.fault(
        Cause.NO_COMMON_NETWORK,
        f"{source.name} and {pair.target.name} share no network.",
        mend,
        on,
        f"{source.name} is on {listing([one.name for one in mine]) or 'none'}",
        f"{pair.target.name} is on {listing([one.name for one in theirs]) or 'none'}",
    )
    return failed(NETWORK, fault)


def _unplugged(pair: Pair, network: Network) -> Fault | None:
    """Returns the fault of an end whose interface on a network is off, or gone."""
    for spot in filter(None, (pair.a, pair.b)):
        found, address = pair.seen.view.containers.get(spot.id), spot.addresses.get(network.id)
        if found is None or not found.interfaces or not address:
            continue
        own = next((one for one in found.interfaces if _holds(one, address)), None)
        if own is not None and own.up and own.plugged:
            continue
        if own is not None and own.up:
            return pair.switched_off(address)  # its other end is off
        node = pair.node(spot)
        return pair.fault(
            Cause.INTERFACE_DOWN,
            f"{own.name} in {spot.name} is switched off: it is cut off from {network.name}."
            if own is not None
            else f"{spot.name} has lost its address on {network.name}, {address}.",
            inside(spot, command_line("ip link set", own.name, "up"))
            if own is not None
            else command_line("docker restart", spot.id[:12]),
            node,
            node=node,
        )
    return None


def _astray(pair: Pair, network: Network) -> Fault | None:
    """Returns the fault of a container whose routes lead packets for the target out of their network, or nowhere."""
    way, found = pair.seen.ways.get((pair.a.name, pair.address)), pair.seen.view.containers.get(pair.a.id)
    if way is None or found is None or (pair.b is not None and pair.a.id == pair.b.id):
        return None
    own = [one.name for one in found.interfaces if _holds(one, pair.a.addresses.get(network.id, ""))]
    if not way.problem and (not own or way.interface in own):
        return None
    leads = f"leave by {way.interface}, not by {own[0]}" if own and way.interface else f"go nowhere: {way.problem}"
    return pair.fault(
        Cause.NO_ROUTE,
        f"Packets from {pair.a.name} for {pair.address} {leads}.",
        command_line("docker restart", pair.a.id[:12]),
        pair.node(pair.a),
        "a route was added in the container; a restart takes it away",
        node=pair.node(pair.a),
    )


def _holds(card: answers.Interface, address: str) -> bool:
    return any(text.partition("/")[0] == address for text in card.addresses)


def _connect(pair: Pair, networks: list[Network], end: End, spot: Spot | None) -> tuple[str, str]:
    """Returns the command that puts an end on one of some networks, and where to run it; empty if none does."""
    for network in networks:
        if end.service is not None and network.is_swarm:
            return command_line("docker service update --network-add", network.name, end.service.name), ""
        joins = spot is not None and (network.attachable or network.node_id == spot.node_id)
        if end.service is None and spot is not None and joins and network.name != NAMELESS:
            container = pair.snapshot.containers.get(spot.id)
            lonely = container is not None and container.network_mode == "none"
            leave = command_line("docker network disconnect none", spot.name) + "; " if lonely else ""
            return leave + command_line("docker network connect", network.name, spot.name), pair.node(spot)
    return "", ""


def without_subnet(pair: Pair) -> Fault | None:
    """Returns why a network of the target never came into being: its tasks wait for it without a word."""
    if pair.b is not None or all(network.subnets for network in pair.target.networks):
        return None
    return next(pair.known(Cause.SUBNET_OVERLAP, Cause.NO_ADDRESSES), None)


def _from_node(pair: Pair) -> Judged:
    """Judges the way from a node itself into a container that is on none of its bridges."""
    if any(one.driver in _ROUTED for one in pair.target.networks) and not pair.apart:
        return failed(
            NETWORK,
            pair.fault(
                Cause.MACVLAN_HOST,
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
            Cause.NO_COMMON_NETWORK,
            f"A node is on no overlay: {pair.a.name} reaches {pair.target.name} only by a published port.",
            command_line("docker service update --publish-add", pair.port or 80, pair.target.name)
            if pair.target.service is not None
            else "",
        ),
    )
