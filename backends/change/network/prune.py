"""Decides which networks dnet-tui's ``network prune`` removes or keeps on each node, and why. Does no I/O.

Docker's own prune API is not used, because it also removes networks that stopped containers still need, and networks
that became unused after the user saw the preview. Instead, each network is checked and then removed by name on its own
node.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from backends.change.network.users import GATEWAY, PREDEFINED, users_of
from backends.change.pruning import has_label
from backends.model import RUNNING, Network, Snapshot
from backends.model.container import PROJECT_LABEL
from backends.util.wording import listing, plural

#: Networks younger than this many seconds are not preselected: they may be about to be used.
MIN_PRUNE_AGE = 3600.0


@dataclass(frozen=True, slots=True)
class UnusedNetwork:
    network: Network
    node: str
    """Hostname of the network's node, or ``swarm`` for a swarm-scoped network."""
    reason: str
    marked: bool = True
    """Whether the network is selected for removal; the user can deselect it."""


@dataclass(frozen=True, slots=True)
class KeptNetwork:
    """A row in the preview of ``network prune``: a network or group of networks that is not removed, and why."""

    name: str
    reason: str
    driver: str = ""
    node: str = ""
    at_risk: bool = False
    """True if only stopped containers use the network, so that Docker's own ``network prune`` would remove it."""


@dataclass(frozen=True, slots=True)
class NetworkPruning:
    """The networks that ``network prune`` would remove, and those that it would keep."""

    unused: tuple[UnusedNetwork, ...] = ()
    kept: tuple[KeptNetwork, ...] = ()


def user_defined_networks(snapshot: Snapshot, node_ids: Collection[str]) -> Iterator[Network]:
    """Yields the user-defined networks that are swarm-scoped or on one of ``node_ids``."""
    for network in snapshot.networks.values():
        if network.name in PREDEFINED or network.ingress or network.name == GATEWAY:
            continue
        if snapshot.is_manager if network.is_swarm else network.node_id in node_ids:
            yield network


def plan_pruning(
    snapshot: Snapshot,
    node_ids: Collection[str],
    missing: Sequence[tuple[str, str]] = (),
    *,
    now: float,
    older: float = 0.0,
    label: str = "",
    allowed: Callable[[Network], bool] = lambda _: True,
) -> NetworkPruning:
    """Works out which networks ``network prune`` would remove on the given nodes, and which it would keep.

    ``missing`` is a list of (hostname, reason) pairs for the nodes that could not be checked.

    Three parameters restrict which unused networks are removed. ``older`` is the minimum age in seconds. ``label`` is a
    label that the network must have. ``allowed`` is a function that applies the ``pruneFilters`` in docker's
    ``config.json``.
    """
    unused: list[UnusedNetwork] = []
    swarm: list[Network] = []
    retained: list[KeptNetwork] = []
    filtered_out: list[Network] = []
    for network in sorted(
        user_defined_networks(snapshot, node_ids), key=lambda n: (not n.is_swarm, _where(n, snapshot), n.name)
    ):
        used = reason_to_keep(network, snapshot)
        if used is None:
            if not allowed(network):
                reason = "unused, but kept by pruneFilters in docker's config.json"
                retained.append(KeptNetwork(network.name, reason, network.driver, _where(network, snapshot)))
            elif _passes(network, now, older, label):
                unused.append(_unused_row(network, snapshot, now))
            else:
                filtered_out.append(network)
        elif network.is_swarm and not used.at_risk:
            swarm.append(network)
        else:
            retained.append(used)
    retained.sort(key=lambda row: not row.at_risk)
    retained += _summary_rows(swarm, filtered_out, snapshot, node_ids)
    retained += _missing(missing)
    return NetworkPruning(tuple(unused), tuple(retained))


def _missing(missing: Sequence[tuple[str, str]]) -> list[KeptNetwork]:
    """Returns rows for the preview of ``network prune`` that name the nodes whose networks could not be checked.

    ``missing`` holds (hostname, reason) pairs. Nodes with the same reason share a row.
    """
    reasons: dict[str, list[str]] = {}
    for name, reason in missing:
        reasons.setdefault(reason, []).append(name)
    return [
        KeptNetwork("all", f"not checked: {reason}", node=names[0])
        if len(names) == 1
        else KeptNetwork("all", f"not checked, {reason}: {listing(names, 6)}", node=plural(len(names), "node"))
        for reason, names in reasons.items()
    ]


def _where(network: Network, snapshot: Snapshot) -> str:
    return "swarm" if network.is_swarm else snapshot.node_name(network.node_id)


def reason_to_keep(network: Network, snapshot: Snapshot) -> KeptNetwork | None:
    """Returns why ``network prune`` must keep a network, such as ``used by web``; ``None`` if it can be removed."""
    services, containers = users_of(network, snapshot)
    driver, node = network.driver, _where(network, snapshot)
    stopped = [c.name for c in containers if c.state not in RUNNING]
    running = [c.name for c in containers if c.name not in stopped]
    if services or running:
        names = [*(s.name for s in services), *running]
        return KeptNetwork(network.name, f"used by {listing(names, 3)}", driver, node)
    if stopped:
        verb = "needs" if len(stopped) == 1 else "need"
        pronoun = "it" if len(stopped) == 1 else "they"
        reason = (
            f"{listing(stopped, 3)} (stopped) {verb} it. docker network prune would remove it, "
            f"and {pronoun} would fail to start."
        )
        return KeptNetwork(network.name, reason, driver, node, at_risk=True)
    copies = [n.name for n in snapshot.networks.values() if n.config_from == network.name]
    if network.config_only and copies:
        return KeptNetwork(network.name, f"configuration source of {listing(copies, 3)}", driver, node)
    if network.config_only:
        return KeptNetwork(network.name, "config-only, which docker never prunes", driver, node)
    if network.endpoints and any(e.container_id for e in network.endpoints):
        return KeptNetwork(network.name, f"used by {listing([e.name for e in network.endpoints], 3)}", driver, node)
    return None


def _unused_row(network: Network, snapshot: Snapshot, now: float) -> UnusedNetwork:
    project, stack = network.labels.get(PROJECT_LABEL, ""), network.stack
    reason = "no service or container uses it" if network.is_swarm else "no container uses it"
    if project:
        reason = "its compose project has no container"
        if any(c.project == project and c.node_id == network.node_id for c in snapshot.containers.values()):
            reason = "no container of its compose project is on it"
    elif stack:
        reason = f"nothing in its stack {stack} uses it"
    young = network.created is not None and now - network.created < MIN_PRUNE_AGE
    return UnusedNetwork(
        network, _where(network, snapshot), "created less than 1 h ago" if young else reason, not young
    )


def _summary_rows(
    swarm: Sequence[Network], filtered_out: Sequence[Network], snapshot: Snapshot, node_ids: Collection[str]
) -> list[KeptNetwork]:
    """Returns table rows that summarise which networks ``docker network prune`` will keep, and why.

    ``swarm`` is the list of swarm-scoped networks that are in use. ``filtered_out`` is the list of unused networks that
    do not match ``--filter``.
    """
    rows = []
    if swarm:
        busiest = max(swarm, key=lambda n: len(users_of(n, snapshot)[0]))
        users = listing([s.name for s in users_of(busiest, snapshot)[0]], 3) or "containers"
        name = swarm[0].name if len(swarm) == 1 else f"{len(swarm)} swarm networks"
        reason = f"used by {users}" if len(swarm) == 1 else f"in use, e.g. {busiest.name} by {users}"
        rows.append(KeptNetwork(name, reason, swarm[0].driver if len(swarm) == 1 else "", "swarm"))
    if filtered_out:
        names = listing([n.name for n in filtered_out], 4)
        rows.append(KeptNetwork(names, "also unused, but kept by the filters below"))
    each = "each node" if len(node_ids) > 1 else ""
    rows.append(KeptNetwork("bridge, host, none", "predefined, never removed", node=each))
    if any(n.name == GATEWAY and n.node_id in node_ids for n in snapshot.networks.values()):
        rows.append(KeptNetwork(GATEWAY, "egress for overlay networks", "bridge", each))
    ingress = next((n for n in snapshot.networks.values() if n.ingress), None)
    if ingress is not None:
        rows.append(KeptNetwork(ingress.name, "the routing mesh for published ports", ingress.driver, "swarm"))
    return rows


def _passes(network: Network, now: float, older: float, label: str) -> bool:
    if older and (network.created is None or now - network.created < older):
        return False
    return not label or has_label(network.labels, label)


def describe_freed(removed: Sequence[UnusedNetwork]) -> str:
    """Describes the subnets that removing the networks would free, such as ``4 local subnets on 4 nodes and 1 swarm
    subnet``.
    """
    local = [g for g in removed if not g.network.is_swarm]
    swarm_scoped = [g for g in removed if g.network.is_swarm]
    parts = []
    if local:
        nodes = {g.network.node_id for g in local}
        parts.append(
            f"{plural(sum(len(g.network.subnets) for g in local), 'local subnet')} on {plural(len(nodes), 'node')}"
        )
    if swarm_scoped:
        parts.append(f"{plural(sum(len(g.network.subnets) for g in swarm_scoped), 'swarm subnet')}")
    return " and ".join(parts) or "nothing"
