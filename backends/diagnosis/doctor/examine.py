"""Runs the swarm network check (``doctor``), which diagnoses network problems on all nodes.

It collects the network state, tests connectivity, and checks each problem again before reporting it. The most severe
problems come first.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from backends.diagnosis.doctor import connectivity, names
from backends.diagnosis.doctor.measure import Measurements, confirmed, measure, ping_paths
from backends.diagnosis.faults import rules
from backends.diagnosis.faults.causes import CauseTrait, DoctorCheck, FaultCause
from backends.diagnosis.faults.fault import NetworkFault, distinct
from backends.diagnosis.faults.keeping_data import fault_keeping_data, read_data, restarted_by
from backends.diagnosis.faults.view import SETTLE_TIME, NetworkState, read
from backends.diagnosis.proxy.model import ProxyRoute
from backends.diagnosis.proxy.reading import read_files, read_listeners
from backends.diagnosis.proxy.routes import intended, route_faults, routes_of
from backends.diagnosis.proxy.settings import proxies
from backends.model import NetworkCheckFault
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.one_shot import OneShotProbes
from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod
from backends.nodes.swarm_ports import ESP, PortCheck
from backends.util.wording import listing

#: Seconds before the recheck.
_RECHECK_DELAY = 1.5


@dataclass(frozen=True, slots=True)
class DoctorReport:
    faults: tuple[NetworkFault, ...] = ()
    """The network problems that were found, most severe first."""
    passed: tuple[str, ...] = ()
    nodes: Mapping[str, NodeAccess] = field(default_factory=dict)
    """All nodes by name, with how each was accessed or why it could not be."""
    port_checks: Mapping[PortCheck, str] = field(default_factory=dict)
    """Port test results, keyed by (source node name, target node name, port). The values are those of
    ``Measurements.port_checks``, such as ``ok`` or ``lost``.
    """
    manager_problem: str = ""
    """Why the swarm's nodes and services could not be fetched from a manager; empty if they were fetched."""
    at: float = 0.0
    seconds: float = 0.0

    @property
    def one_shot_note(self) -> str:
        """A note for the user about nodes whose gossip peers were not checked; empty if there are no such nodes.

        dnet-tui had no connection to these nodes. It tested them with temporary diagnostic tasks, which cannot read the
        peer lists.
        """
        names = [name for name, one in self.nodes.items() if one.method is PrivilegeMethod.ONE_SHOT]
        if not names:
            return ""
        return (
            f"Gossip peers were not checked on {listing(names, 4)}, "
            "because dnet-tui's relay service cannot connect from there to the manager. "
            "The other checks ran in temporary diagnostic tasks."
        )


async def examine(cluster: Cluster) -> DoctorReport:
    """Runs the network checks of ``dnet-tui doctor`` on all nodes and overlay networks, and returns the report.

    The problems found are also stored in ``cluster.snapshot``. That snapshot must already contain the nodes, services,
    tasks and networks. Never raises ``BackendError``.
    """
    started, at = time.monotonic(), time.time()
    probes = OneShotProbes(cluster.inside, cluster.snapshot.node_name)
    view, first = await _collect(cluster, probes, ())
    measured = confirmed(first, first)  # drops only the pairs of nodes with unfinished tests
    faults = _faults(view, measured)
    if not all(fault.cause.has(CauseTrait.PERSISTENT) for fault in faults):
        # A starting or stopping task briefly looks like a problem, so wait and check again. Temporary diagnostic tasks
        # are slow to start, so with them no extra wait is needed.
        first_view = view
        await asyncio.sleep(0 if view.one_shot else _RECHECK_DELAY)
        pairs = {frozenset(path[:2]) for path in first.pings}
        view, measured = await _collect(cluster, probes, pairs)
        if first_view.one_shot or view.one_shot:
            # A slow diagnostic task leaves some tests unfinished. That changes how failures are grouped into faults,
            # so both rounds must use the same port results.
            first, measured = confirmed(first, measured), confirmed(measured, first)
            faults = _faults(first_view, replace(first, port_checks=measured.port_checks))
        measured = replace(measured, silent=first.silent | measured.silent)  # a fault must show in both rounds
        faults = list(lasting(faults, _faults(view, measured)))
    routes = await _routes(cluster, view)
    faults += route_faults(routes)
    order = list(FaultCause)
    faults.sort(key=lambda one: (one.is_minor, -order.index(one.cause)))
    first_seen = {one.identity: one.since for one in cluster.snapshot.network_faults}
    findings = (
        NetworkCheckFault(
            identity=listed.identity,
            name=listed.location_text,
            message=listed.message,
            severe=not listed.is_minor,
            since=first_seen.get(listed.identity, at),
        )
        for listed in faults
        if not listed.cause.has(CauseTrait.IN_OVERVIEW)
    )
    cluster.set_findings(tuple(findings))
    port_checks = {(view.name(a), view.name(b), port): result for (a, b, port), result in measured.port_checks.items()}
    accesses = (_outcome(probes.outcome(one), measured) for one in view.reported_access())
    await read_data(cluster, restarted_by(faults, cluster.snapshot), connects=False)
    return DoctorReport(
        tuple(fault_keeping_data(fault, cluster.snapshot) for fault in faults),
        tuple(_passed_checks(view, measured, {fault.cause for fault in faults}, routes)),
        {view.name(one.node_id): one for one in sorted(accesses, key=lambda one: view.name(one.node_id))},
        port_checks,
        view.snapshot.manager_problem,
        at,
        time.monotonic() - started,
    )


def lasting(first: Collection[NetworkFault], second: Iterable[NetworkFault]) -> Iterator[NetworkFault]:
    """Yields the faults of the second round that are not transient. The rounds may group failed tests differently."""
    identities = {fault.identity for fault in first}
    failed = {(fault.cause, path) for fault in first for path in fault.paths}
    for fault in second:
        is_repeated = fault.identity in identities or any((fault.cause, path) in failed for path in fault.paths)
        if is_repeated or fault.cause.has(CauseTrait.PERSISTENT):
            yield fault


async def _routes(cluster: Cluster, view: NetworkState) -> list[ProxyRoute]:
    """Returns the routes of the swarm's reverse proxies, each checked against the ports that its backend listens on.

    No HTTP requests are sent.
    """
    snapshot = cluster.snapshot
    known = proxies(snapshot, await read_files(cluster))
    backends = (one.backend.key for one in routes_of(snapshot, known, {}) if one.backend is not None)
    nodes = {id for id, one in view.access.items() if one.method is not None} - view.one_shot
    return intended(routes_of(snapshot, known, await read_listeners(cluster, backends, nodes, SETTLE_TIME)))


def _outcome(access: NodeAccess, measured: Measurements) -> NodeAccess:
    """Marks a node as not inspected if its tests did not finish.

    ``access`` describes how the node was inspected. In all other cases it is returned unchanged.
    """
    if access.method is PrivilegeMethod.ONE_SHOT and any(access.node_id in check[:2] for check in measured.untested):
        problem = "the temporary diagnostic tasks did not finish the port tests"
        return replace(access, method=None, problem=problem, hint="Try again.")
    if access.node_id in measured.silent:
        return replace(access, method=None, problem="it did not respond to the tests", hint="Try again.")
    return access


def _passed_checks(
    view: NetworkState, measured: Measurements, causes: set[FaultCause], routes: Collection[ProxyRoute]
) -> Iterator[str]:
    """Returns the names of the swarm network checks that ran and found no problem."""
    is_complete = not measured.untested and not measured.silent
    has_all_pings = measured.pings and measured.pings.keys() >= ping_paths(view)
    has_all_lookups = measured.names and all(measured.names.values()) and not measured.silent
    available = {
        "ports": is_complete and measured.port_checks,
        "pings": is_complete and has_all_pings,
        "encrypted": is_complete and [check for check in measured.port_checks if check[2] == ESP],
        "peers": not view.one_shot and view.overlays and view.snapshot.nodes,
        "overlays": view.overlays and view.snapshot.nodes,
        "nodes": view.nodes,
        "balancers": [one for one in view.balancers.values() if one.has_ipvs],
        "names": has_all_lookups and not any(cause.has(CauseTrait.BREAKS_DISCOVERY) for cause in causes),
        "routes": routes and all(one.proxy.settings is not None for one in routes),
        "services": not view.snapshot.manager_problem,
    }
    failed = {check for cause in causes for check in cause.spec.checks}
    return (check.label for check in DoctorCheck if available[check.needs] and check not in failed)


async def _collect(
    cluster: Cluster, probes: OneShotProbes, pairs: Collection[frozenset[str]]
) -> tuple[NetworkState, Measurements]:
    snapshot = cluster.snapshot
    view = await read(
        cluster, tuple(snapshot.nodes) or (snapshot.node_id,), tuple(snapshot.networks.values()), inside=probes
    )
    measured = await measure(probes, view, pairs)
    if measured.silent:  # the node or this machine may only have stalled
        measured = await measure(probes, view, pairs)
    return view, measured


def _faults(view: NetworkState, measurements: Measurements) -> list[NetworkFault]:
    """Returns the problems that the doctor found, except those that are symptoms of another one."""
    connectivity_faults = list(connectivity.faults(view, measurements))
    ends = {frozenset((one.where.source, one.where.target)) for one in connectivity_faults if one.where.source}
    isolating = [one for one in connectivity_faults if one.cause.has(CauseTrait.BREAKS_DISCOVERY)]
    nodes = {one.where.node for one in isolating if not one.where.source}
    all_faults = [
        fault
        for fault in rules.faults(view)
        if fault.cause is not FaultCause.GOSSIP_BLOCKED
        or (
            frozenset((fault.where.source, fault.where.target)) not in ends
            and {fault.where.source, fault.where.target}.isdisjoint(nodes)
        )
    ]
    if isolating:
        # Missing entries are a symptom of lost gossip, but the peer lists that would show this are unknown.
        unknown = set(map(view.name, view.one_shot))
        stale = (FaultCause.STALE_FORWARDING, FaultCause.STALE_NEIGHBOUR)
        all_faults = [
            candidate
            for candidate in all_faults
            if candidate.cause not in stale or unknown.isdisjoint((candidate.where.source, candidate.where.target))
        ]
    all_faults += [*connectivity_faults, *names.missing_network_faults(view)]
    if not any(one.cause.has(CauseTrait.BREAKS_DISCOVERY) for one in all_faults):
        reported = {(one.cause, one.where.target) for one in all_faults}
        all_faults += [one for one in names.faults(view, measurements) if (one.cause, one.where.target) not in reported]
    gone = {one.where.node for one in all_faults if one.cause in (FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG)}
    return [
        fault
        for fault in distinct(all_faults)
        if not fault.cause.has(CauseTrait.ENGINE_SYMPTOM)
        or gone.isdisjoint((fault.where.node, fault.where.source, fault.where.target))
    ]
