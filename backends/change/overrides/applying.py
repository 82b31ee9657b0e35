"""Decides what a hold, a confinement or a surge changes in a spec. Each function returns a copy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from backends.change.overrides.override import (
    Override,
    OverrideKind,
    Replaced,
    limit_of,
    released,
    with_override,
    without,
)
from backends.change.service.pinning import constraints_of
from backends.change.service.stopping import started
from backends.model import Node
from backends.model.spec import Spec, nested, replicas
from backends.state.constraints import matching_nodes, without_stop
from backends.util.wording import listing


def held(spec: Spec, title: str, homes: Collection[str], nodes: Collection[Node]) -> Spec:
    """Lets a service run only on the nodes in ``homes``, or anywhere if there are none.

    That also keeps it on its data if someone starts it after dnet-tui was killed.
    """
    return with_override(spec, _hold(spec, title, homes, nodes))


def starting(spec: Spec, title: str, homes: Collection[str], nodes: Collection[Node], count: int) -> Spec:
    """Like ``held``, with ``count`` replicas. ``homes`` has the node of each one that had a node.

    A limit per node keeps the temporary constraints from putting the replicas of a scale-up on the same data.
    """
    own = released(started(spec))
    hold = _hold(own, title, homes, nodes)
    if count and hold.constraints:
        without_home = max(0, count - len(homes))
        limit = max(Counter(homes).values()) + without_home
        if limit_of(own):
            limit = min(limit, limit_of(own))
        hold = replace(hold, limit=Replaced(limit_of(own), limit))
    result = with_override(own, hold)
    result["Mode"] = {"Replicated": {"Replicas": count}}
    return result


def confined(
    spec: Spec, homes: Collection[str], node_ids: Iterable[str], per_node: int = 0, *, stops_first: bool = False
) -> Spec:
    """Lets new tasks start only on ``homes``, up to ``per_node`` on each if that is set.

    Swarm replaces a task that already runs on one of them only if its registry login is outdated. ``stops_first``
    keeps that from giving one replica two tasks.
    """
    own = without(spec, OverrideKind.CONFINEMENT)
    confinement = Override(
        OverrideKind.CONFINEMENT,
        constraints=_missing_constraints(own, homes, node_ids),
        limit=Replaced(limit_of(own), per_node or limit_of(own)),
        stops_first=stops_first and nested(own, "UpdateConfig", "Order") == "start-first",
    )
    return with_override(own, confinement)


def surged(spec: Spec, extra: int) -> Spec:
    """Gives a service ``extra`` replicas beyond its own count, or fewer if negative. Surges do not add up."""
    own_count = replicas(without(spec, OverrideKind.SURGE)) or 0
    return with_override(spec, Override(OverrideKind.SURGE, replicas=Replaced(own_count, own_count + extra)))


def needs_constraint(own: Iterable[str], homes: Collection[str], nodes: Iterable[Node]) -> bool:
    """Whether a service's ``own`` constraints do not keep it on ``homes``. Without homes, it may run anywhere."""
    return bool(homes) and any(node.id not in homes for node in matching_nodes(nodes, without_stop(own)))


def constraint_facts(names: Sequence[str]) -> tuple[tuple[str, str], ...]:
    """Returns a plan's row on the named services, whose next tasks start under a temporary constraint."""
    text = (
        f"the new tasks of {listing(names, 8)} keep a temporary constraint; "
        "until they are replaced, the docker CLI changes their ports only with --force"
    )
    return (("later", text),) if names else ()


def _hold(spec: Spec, title: str, homes: Collection[str], nodes: Collection[Node]) -> Override:
    """Adds no constraint if the service's own suffice.

    A task keeps the constraints with which it was created, and Swarm treats later updates differently if they are not
    its service's.
    """
    own = released(spec)
    if not needs_constraint(constraints_of(own), homes, nodes):
        return Override(OverrideKind.HOLD, title)
    return Override(OverrideKind.HOLD, title, _missing_constraints(own, homes, (node.id for node in nodes)))


def _missing_constraints(spec: Spec, homes: Collection[str], node_ids: Iterable[str]) -> tuple[str, ...]:
    """Swarm's constraints must all be met, so several homes are expressed by excluding the other nodes."""
    if len(set(homes)) > 1:
        wanted = [f"node.id!={id}" for id in sorted(node_ids) if id not in homes]
    else:
        wanted = [f"node.id=={id}" for id in set(homes)]
    return tuple(text for text in wanted if text not in constraints_of(spec))
