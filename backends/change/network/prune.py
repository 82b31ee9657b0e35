"""Decides which networks a prune removes or keeps on the queried nodes, and why. Pure.

The engine's own prune ignores stopped containers and also removes networks that became unused after the preview. Here
each network is listed, checked, and removed by name on its own node.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from backends.change.network.users import GATEWAY, PREDEFINED, users_of
from backends.model import RUNNING, Network, Snapshot
from backends.state.wording import listing, plural

#: Networks younger than this many seconds are not preselected: they may be about to be used.
MIN_PRUNE_AGE = 3600.0
_COMPOSE = "com.docker.compose.project"


@dataclass(frozen=True, slots=True)
class UnusedNetwork:
    """A network that nothing uses."""

    network: Network
    node: str
    """Hostname, or ``swarm`` for a swarm-scoped network."""
    why: str
    marked: bool = True
    """Marked networks are removed unless the user unmarks them."""


@dataclass(frozen=True, slots=True)
class KeptNetwork:
    """A network, or a group of similar networks, that the prune keeps."""

    name: str
    why: str
    driver: str = ""
    node: str = ""
    at_risk: bool = False
    """True if the engine's own prune would remove it anyway."""


@dataclass(frozen=True, slots=True)
class NetworkPruning:
    """The networks that a prune removes and keeps."""

    unused: tuple[UnusedNetwork, ...] = ()
    kept: tuple[KeptNetwork, ...] = ()


def user_defined_networks(snapshot: Snapshot, node_ids: Collection[str]) -> Iterator[Network]:
    """Yields the user-defined networks that can be removed from here: swarm-scoped ones and those on ``node_ids``."""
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
    """Plans a prune of the given nodes.

    Only networks that pass ``older`` (seconds), ``label`` (``KEY`` or ``KEY=VALUE``) and ``allowed`` (``pruneFilters``
    in docker's configuration) are removed.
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
                why = "unused, but kept by pruneFilters of docker's config.json"
                retained.append(KeptNetwork(network.name, why, network.driver, _where(network, snapshot)))
            elif _passes(network, now, older, label):
                unused.append(_unused_row(network, snapshot, now))
            else:
                filtered_out.append(network)
        elif network.is_swarm and not used.at_risk:
            swarm.append(network)
        else:
            retained.append(used)
    retained.sort(key=lambda one: not one.at_risk)
    retained += _summary_rows(swarm, filtered_out, snapshot, node_ids)
    retained += _missing(missing)
    return NetworkPruning(tuple(unused), tuple(retained))


def _missing(missing: Sequence[tuple[str, str]]) -> list[KeptNetwork]:
    """Returns rows for the nodes that were not checked, grouped by reason."""
    reasons: dict[str, list[str]] = {}
    for name, why in missing:
        reasons.setdefault(why, []).append(name)
    return [
        KeptNetwork("all", f"not asked: {why}", node=names[0])
        if len(names) == 1
        else KeptNetwork("all", f"not asked, {why}: {listing(names, 6)}", node=plural(len(names), "node"))
        for why, names in reasons.items()
    ]


def _where(network: Network, snapshot: Snapshot) -> str:
    return "swarm" if network.is_swarm else snapshot.node_name(network.node_id)


def reason_to_keep(network: Network, snapshot: Snapshot) -> KeptNetwork | None:
    """Returns why a network must be kept, or ``None`` if it is unused."""
    services, containers = users_of(network, snapshot)
    driver, where = network.driver, _where(network, snapshot)
    stopped = [c.name for c in containers if c.state not in RUNNING]
    running = [c.name for c in containers if c.name not in stopped]
    if services or running:
        names = [*(s.name for s in services), *running]
        return KeptNetwork(network.name, f"used by {listing(names, 3)}", driver, where)
    if stopped:
        verb = "needs" if len(stopped) == 1 else "need"
        pronoun = "it" if len(stopped) == 1 else "they"
        why = (
            f"{listing(stopped, 3)}, stopped, {verb} it. docker network prune would take it, and {pronoun} could not "
            "start again."
        )
        return KeptNetwork(network.name, why, driver, where, at_risk=True)
    copies = [n.name for n in snapshot.networks.values() if n.config_from == network.name]
    if network.config_only and copies:
        return KeptNetwork(
            network.name, f"{listing(copies, 3)} {'is' if len(copies) == 1 else 'are'} created from it", driver, where
        )
    if network.config_only:
        return KeptNetwork(network.name, "config-only, which docker never prunes", driver, where)
    if network.endpoints and any(e.container_id for e in network.endpoints):
        return KeptNetwork(network.name, f"used by {listing([e.name for e in network.endpoints], 3)}", driver, where)
    return None


def _unused_row(network: Network, snapshot: Snapshot, now: float) -> UnusedNetwork:
    project, stack = network.labels.get(_COMPOSE, ""), network.stack
    why = "no service or container uses it" if network.is_swarm else "no container uses it"
    if project:
        why = "its compose project has no container"
        if any(c.project == project and c.node_id == network.node_id for c in snapshot.containers.values()):
            why = "no container of its compose project is on it"
    elif stack:
        why = f"nothing of its stack {stack} is on it"
    young = network.created is not None and now - network.created < MIN_PRUNE_AGE
    return UnusedNetwork(network, _where(network, snapshot), "created less than 1 h ago" if young else why, not young)


def _summary_rows(
    swarm: Sequence[Network], filtered_out: Sequence[Network], snapshot: Snapshot, node_ids: Collection[str]
) -> list[KeptNetwork]:
    """Returns one row per group of networks that are kept for the same reason."""
    rows = []
    if swarm:
        busiest = max(swarm, key=lambda n: len(users_of(n, snapshot)[0]))
        users = listing([s.name for s in users_of(busiest, snapshot)[0]], 3) or "containers"
        name = swarm[0].name if len(swarm) == 1 else f"{len(swarm)} of the swarm"
        why = f"used by {users}" if len(swarm) == 1 else f"used by services; {busiest.name} by {users}"
        rows.append(KeptNetwork(name, why, swarm[0].driver if len(swarm) == 1 else "", "swarm"))
    if filtered_out:
        names = listing([n.name for n in filtered_out], 4)
        rows.append(KeptNetwork(names, "unused too, but kept by the filters below"))
    each = "each node" if len(node_ids) > 1 else ""
    rows.append(KeptNetwork("bridge, host, none", "predefined, never removed", node=each))
    if any(n.name == GATEWAY and n.node_id in node_ids for n in snapshot.networks.values()):
        rows.append(KeptNetwork(GATEWAY, "external traffic of overlays", "bridge", each))
    ingress = next((n for n in snapshot.networks.values() if n.ingress), None)
    if ingress is not None:
        rows.append(KeptNetwork(ingress.name, "the routing mesh for published ports", ingress.driver, "swarm"))
    return rows


def _passes(network: Network, now: float, older: float, label: str) -> bool:
    if older and (network.created is None or now - network.created < older):
        return False
    key, separator, value = label.partition("=")
    return not label or (key in network.labels and (not separator or network.labels[key] == value))


def describe_freed(removed: Sequence[UnusedNetwork]) -> str:
    """Describes what a prune frees: ``4 local subnets on 4 nodes and 1 swarm subnet``."""
    local = [g for g in removed if not g.network.is_swarm]
    swarm_scoped = [g for g in removed if g.network.is_swarm]
    parts = []
    if local:
        nodes = {g.network.node_id for g in local}
        parts.append(
            f"{plural(sum(len(g.network.subnets) for g in local), 'local subnet')} on {plural(len(nodes), 'node')}"
        )
    if swarm_scoped:
        parts.append(f"{plural(sum(len(g.network.subnets) for g in swarm_scoped), 'subnet')} of the swarm")
    return " and ".join(parts) or "nothing"
