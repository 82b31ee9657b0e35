"""One examination of a swarm: reads, measures, looks twice at what is wrong, and tells it worst first."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from backends.api import Cluster
from backends.doctor import connectivity, names
from backends.doctor.measure import ESP, Measurements, PortCheck, measure
from backends.faults import rules
from backends.faults.fault import FaultCause, NetworkFault
from backends.faults.view import NetworkState, read
from backends.inside.probes import NodeAccess
from backends.model import Trouble

#: Causes that hinder something, but not everything that is on the way.
_MINOR = frozenset(
    {
        FaultCause.NO_COMMON_NETWORK,
        FaultCause.AMBIGUOUS_NAME,
        FaultCause.STALE_PORT_RULE,
        FaultCause.PORT_CLASH,
        FaultCause.SUBNET_OVERLAP,
        FaultCause.KERNEL_MODULE,
    }
)
#: Seconds between two looks.
_RECHECK_DELAY = 1.5
#: Causes that the Overview has without an examination.
_SHOWN_IN_OVERVIEW = frozenset({FaultCause.NODE_DOWN, FaultCause.NO_ADDRESSES})
#: Causes that no passing state looks like.
_PERSISTENT = frozenset(
    {FaultCause.KERNEL_MODULE, FaultCause.NODE_DOWN, FaultCause.NO_COMMON_NETWORK, FaultCause.SUBNET_OVERLAP}
)
#: Causes that make names wrong on the nodes that have them.
_BREAKS_DISCOVERY = frozenset(
    {
        FaultCause.GOSSIP_BLOCKED,
        FaultCause.FIREWALL,
        FaultCause.NODE_ADDRESS,
        FaultCause.ENGINE_HUNG,
        FaultCause.NODE_DOWN,
    }
)
#: Causes that follow where the engine of a node is gone.
_SIDE_EFFECTS = frozenset(
    {
        FaultCause.STALE_FORWARDING,
        FaultCause.STALE_NEIGHBOUR,
        FaultCause.STALE_ENDPOINT,
        FaultCause.VIP_WITHOUT_TASKS,
        FaultCause.INTERFACE_TAKEN_OVER,
        FaultCause.VXLAN_BLOCKED,
        FaultCause.GOSSIP_BLOCKED,
    }
)
#: What is good where none of its causes was found, by what has to be known for that.
_CHECKS: dict[str, tuple[tuple[str, frozenset[FaultCause]], ...]] = {
    "ways": (
        (
            "ports of gossip and managers",
            frozenset({FaultCause.FIREWALL, FaultCause.GOSSIP_BLOCKED, FaultCause.NODE_ADDRESS}),
        ),
    ),
    "pings": (
        ("VXLAN on all pairs", frozenset({FaultCause.VXLAN_BLOCKED})),
        ("full packets on all pairs", frozenset({FaultCause.MTU})),
    ),
    "secret": (("encrypted networks", frozenset({FaultCause.ENCRYPTION})),),
    "overlays": (
        ("gossip peers agree", frozenset({FaultCause.GOSSIP_BLOCKED})),
        ("forwarding entries", frozenset({FaultCause.STALE_FORWARDING, FaultCause.STALE_NEIGHBOUR})),
    ),
    "nodes": (
        ("kernel modules", frozenset({FaultCause.KERNEL_MODULE})),
        ("forwarding by the nodes", frozenset({FaultCause.FORWARDING_OFF})),
        ("docker's packet filter", frozenset({FaultCause.DOCKER_RULES_LOST, FaultCause.STALE_PORT_RULE})),
        ("interfaces of containers", frozenset({FaultCause.INTERFACE_TAKEN_OVER})),
        ("published ports", frozenset({FaultCause.PORT_CLASH})),
        ("engines answer", frozenset({FaultCause.ENGINE_HUNG, FaultCause.NODE_DOWN})),
        ("no address twice", frozenset({FaultCause.DUPLICATE_ADDRESS})),
    ),
    "balancers": (
        (
            "load balancers",
            frozenset({FaultCause.VIP_FORWARDING, FaultCause.VIP_WITHOUT_TASKS, FaultCause.STALE_ENDPOINT}),
        ),
    ),
    "names": (
        (
            "names = the swarm",
            frozenset(
                {FaultCause.NAME_NOT_FOUND, FaultCause.DNS_BROKEN, FaultCause.AMBIGUOUS_NAME, FaultCause.FOREIGN_NAME}
            ),
        ),
    ),
    "services": (
        ("no subnets overlap", frozenset({FaultCause.SUBNET_OVERLAP})),
        ("free addresses", frozenset({FaultCause.NO_ADDRESSES})),
        ("networks of named services", frozenset({FaultCause.NO_COMMON_NETWORK})),
    ),
}


@dataclass(frozen=True, slots=True)
class DoctorReport:
    """What one examination found."""

    faults: tuple[NetworkFault, ...] = ()
    """Worst first."""
    passed: tuple[str, ...] = ()
    nodes: Mapping[str, NodeAccess] = field(default_factory=dict)
    """All nodes by name: how each was entered, or why not."""
    port_checks: Mapping[PortCheck, str] = field(default_factory=dict)
    """Result by the names of both nodes and the port, as ``Tried`` has it."""
    manager_problem: str = ""
    """Why the other nodes and the services are not known."""
    at: float = 0.0
    seconds: float = 0.0


def is_minor(fault: NetworkFault) -> bool:
    """Tells whether it is a warning rather than an error."""
    return fault.cause in _MINOR


async def examine(cluster: Cluster) -> DoctorReport:
    """Examines all nodes and overlays. The kinds node, service, task and network have to be listed. Never raises
    ``BackendError``."""
    started, at = time.monotonic(), time.time()
    view, measured = await _collect(cluster, ())
    faults = _faults(view, measured)
    if any(fault.cause not in _PERSISTENT for fault in faults):
        # A task that comes or goes looks like a fault for a moment.
        await asyncio.sleep(_RECHECK_DELAY)
        pairs = {frozenset(path[:2]) for path in measured.pings}
        view, measured = await _collect(cluster, pairs)
        before = {fault.message for fault in faults}
        faults = [fault for fault in _faults(view, measured) if fault.message in before]
    order = list(FaultCause)
    faults.sort(key=lambda one: (is_minor(one), -order.index(one.cause)))
    first_seen = {one.message: one.since for one in cluster.snapshot.examined}
    cluster.set_findings(
        tuple(
            Trouble(
                name=fault.location_text,
                message=fault.message,
                severe=not is_minor(fault),
                since=first_seen.get(fault.message, at),
            )
            for fault in faults
            if fault.cause not in _SHOWN_IN_OVERVIEW
        )
    )
    port_checks = {(view.name(a), view.name(b), port): result for (a, b, port), result in measured.port_checks.items()}
    return DoctorReport(
        tuple(faults),
        tuple(_passed_checks(view, measured, {fault.cause for fault in faults})),
        {view.name(one.node_id): one for one in sorted(view.access.values(), key=lambda one: view.name(one.node_id))},
        port_checks,
        view.snapshot.manager_problem,
        at,
        time.monotonic() - started,
    )


def _passed_checks(view: NetworkState, measured: Measurements, causes: set[FaultCause]) -> Iterator[str]:
    """Yields what was looked at and found well."""
    available = {
        "ways": measured.port_checks,
        "pings": measured.pings,
        "secret": [check for check in measured.port_checks if check[2] == ESP],
        "overlays": view.overlays and view.snapshot.nodes,
        "nodes": view.nodes,
        "balancers": [one for one in view.balancers.values() if one.balances],
        "names": measured.names,
        "services": not view.snapshot.manager_problem,
    }
    for what, checks in _CHECKS.items():
        yield from (name for name, bad in checks if available[what] and bad.isdisjoint(causes))


async def _collect(cluster: Cluster, pairs: Collection[frozenset[str]]) -> tuple[NetworkState, Measurements]:
    snapshot = cluster.snapshot
    view = await read(cluster, tuple(snapshot.nodes) or (snapshot.node_id,), tuple(snapshot.networks.values()))
    return view, await measure(cluster, view, pairs)


def _faults(view: NetworkState, measurements: Measurements) -> list[NetworkFault]:
    """Returns all faults, without those that another one explains."""
    connectivity_faults = list(connectivity.faults(view, measurements))
    ends = {frozenset((one.where.source, one.where.target)) for one in connectivity_faults if one.where.source}
    nodes = {one.where.node for one in connectivity_faults if not one.where.source and one.cause in _BREAKS_DISCOVERY}
    all_faults = [
        fault
        for fault in rules.faults(view)
        if fault.cause is not FaultCause.GOSSIP_BLOCKED
        or (
            frozenset((fault.where.source, fault.where.target)) not in ends
            and {fault.where.source, fault.where.target}.isdisjoint(nodes)
        )
    ]
    all_faults += [*connectivity_faults, *names.missing_network_faults(view)]
    if _BREAKS_DISCOVERY.isdisjoint(one.cause for one in all_faults):
        reported = {(one.cause, one.where.target) for one in all_faults}
        all_faults += [one for one in names.faults(view, measurements) if (one.cause, one.where.target) not in reported]
    gone = {one.where.node for one in all_faults if one.cause in (FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG)}
    return [
        fault
        for fault in dict.fromkeys(all_faults)
        if fault.cause not in _SIDE_EFFECTS
        or gone.isdisjoint((fault.where.node, fault.where.source, fault.where.target))
    ]
