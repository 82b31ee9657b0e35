"""Follows a node after a drain, promotion or demotion, until that change has taken effect."""

from __future__ import annotations

from dataclasses import dataclass

from backends.change.service.convergence import Convergence, ConvergenceState
from backends.model import Kind, Node, Snapshot
from backends.state.relations import relations
from backends.state.wording import plural


@dataclass(frozen=True, slots=True)
class NodeWatch:
    """Describes what to wait for after ``docker node update``: the node is drained, or its role has changed."""

    node_id: str
    name: str
    version: int
    """The node's version index before the change was sent."""
    drained: bool = False
    """True to wait until the node has no tasks."""
    role: str = ""
    """``manager`` or ``worker``, if the role changes."""


def evaluate_node(watch: NodeWatch, snapshot: Snapshot) -> Convergence:
    """Returns whether a node's role change or drain has finished, with a progress message."""
    if watch.role == "worker" and watch.node_id == snapshot.node_id and snapshot.manager_problem:
        return Convergence(ConvergenceState.CONVERGED, f"{watch.name} is a worker: it cannot list swarm objects.")
    node = snapshot.nodes.get(watch.node_id)
    if node is None:
        return Convergence(ConvergenceState.GONE, f"{watch.name} no longer exists.")
    if node.version <= watch.version:
        return Convergence(ConvergenceState.WORKING, f"Waiting for {watch.name} to update.")
    if watch.role:
        return _role(watch, node)
    return _drained(watch, node, snapshot)


def _role(watch: NodeWatch, node: Node) -> Convergence:
    if watch.role == "manager":
        if node.manager is not None and node.manager.reachability == "reachable":
            return Convergence(ConvergenceState.CONVERGED, f"{node.name} is a manager.")
        return Convergence(ConvergenceState.WORKING, f"{node.name} is becoming a manager.")
    if node.manager is None:
        return Convergence(ConvergenceState.CONVERGED, f"{node.name} is a worker.")
    return Convergence(ConvergenceState.WORKING, f"{node.name} is becoming a worker.")


def _drained(watch: NodeWatch, node: Node, snapshot: Snapshot) -> Convergence:
    if not watch.drained or node.state != "ready":
        # Tasks of a node that is down are unknown: do not wait for them.
        return Convergence(ConvergenceState.CONVERGED, f"{node.name} is {node.availability}.")
    if Kind.TASK not in snapshot.listed:
        return Convergence(ConvergenceState.WORKING, f"Waiting for the tasks of {node.name}.")
    tasks = [t for t in relations(snapshot).tasks_on(node.id) if not t.is_over]
    if tasks:
        return Convergence(ConvergenceState.WORKING, f"{plural(len(tasks), 'task')} left on {node.name}.")
    return Convergence(ConvergenceState.CONVERGED, f"{node.name} has no tasks left.")
