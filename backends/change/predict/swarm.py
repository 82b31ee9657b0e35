"""Predicts the effects of API calls that change a node or the swarm itself. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from msgspec.structs import replace as changed

from backends.change.effects import Action, PredictedEffect, changed_fields
from backends.change.predict import tasks
from backends.change.predict.quorum import QuorumChange, is_manager, promoting
from backends.model import Node, Snapshot
from backends.model.guard import GUARD_SERVICE_LABEL
from backends.model.relay import RUN_LABEL
from backends.model.spec import Spec, as_object

_ROTATED = {
    "rotateWorkerToken": "worker join token",
    "rotateManagerToken": "manager join token",
    "rotateManagerUnlockKey": "unlock key",
}


def node_after(node: Node, spec: Spec) -> Node:
    """Returns a copy of ``node`` with the role, availability and labels from the node spec ``spec``."""
    role, availability = str(spec.get("Role") or node.role), str(spec.get("Availability") or node.availability)
    return changed(node, role=role.lower(), availability=availability.lower(), labels=as_object(spec.get("Labels")))


def node_updated(before: Node, after: Node) -> Iterator[PredictedEffect]:
    """Yields the predicted effects of changing a node's role, availability or labels."""
    specs = [{"Role": node.role, "Availability": node.availability, "Labels": node.labels} for node in (before, after)]
    if fields := changed_fields(as_object(specs[0]), as_object(specs[1])):
        yield PredictedEffect(Action.CHANGE, "node", before.name, before.id, fields=fields)
    if before.role != after.role:
        action = Action.PROMOTE if after.role == "manager" else Action.DEMOTE
        yield PredictedEffect(action, "node", before.name, before.id)


def quorum_risks(nodes: list[Node], snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Warns if promoting ``nodes`` would leave the swarm unable to survive the loss of a manager."""
    change: QuorumChange = promoting(nodes, snapshot)
    if nodes and change.after.fault_tolerance <= 0 and change.after.fault_tolerance < change.before.fault_tolerance:
        yield PredictedEffect(Action.WEAKEN, "quorum", note=str(change.after))


def node_removed(node: Node, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts the effects of ``docker node rm``.

    Removing a worker that is already down is marked as recoverable, because only its entry in ``docker node ls`` is
    lost.
    """
    idle = node.state == "down" and not is_manager(node)
    yield PredictedEffect(Action.REMOVE, "node", node.name, node.id, recoverable=idle)
    yield from _vacated(node, snapshot)
    yield from tasks.forgotten(node, snapshot)


def _vacated(node: Node, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    return tasks.node_changed(changed(node, availability="drain", state="down"), snapshot)


def left(task_containers: list[Spec], snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts the effects of running ``docker swarm leave`` on the connected node.

    ``task_containers`` are the containers of that node's Swarm tasks. They cannot be derived from the tasks in
    ``snapshot``, because a worker's engine cannot list tasks.
    """
    name, node = snapshot.node_name(snapshot.node_id), snapshot.nodes.get(snapshot.node_id)
    yield PredictedEffect(Action.LEAVE, "swarm", node=name)
    if snapshot.is_manager and sum(map(is_manager, snapshot.nodes.values())) <= 1:
        yield PredictedEffect(Action.REMOVE, "swarm", note="with its services, networks, configs, secrets and tokens")
    elif snapshot.is_manager:
        yield PredictedEffect(Action.WEAKEN, "quorum", note="it still counts as a manager")
    if node is not None and sum(map(is_manager, snapshot.nodes.values())) > snapshot.is_manager:
        yield from (replace(effect, container="") for effect in _vacated(node, snapshot))
    for container in task_containers:
        if as_object(container.get("Labels")).keys() & {RUN_LABEL, GUARD_SERVICE_LABEL}:
            continue
        id, names = str(container.get("Id")), container.get("Names") or [""]
        removal = PredictedEffect(Action.REMOVE, "container", str(names[0]).removeprefix("/"), id, name)
        # Two removals race: the Swarm agent's also deletes the container's anonymous volumes, the engine's keeps them.
        yield replace(removal, recoverable=True, container=id, certain=False)


def initialized(body: Spec, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    if not body.get("ForceNewCluster"):
        yield PredictedEffect(Action.CREATE, "swarm")
        yield PredictedEffect(Action.CREATE, "network", "ingress")
        yield from joined(snapshot)
        return
    yield PredictedEffect(Action.WEAKEN, "quorum", note="this node becomes the only manager")
    for node in snapshot.nodes.values():
        if is_manager(node) and node.id != snapshot.node_id:
            yield PredictedEffect(Action.DEMOTE, "node", node.name, node.id)


def joined(snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Yields the predicted effects of running ``docker swarm join`` on the connected node.

    The swarm's services are unknown before joining, so the tasks that may start on the node are reported as a single
    effect.
    """
    name = snapshot.node_name(snapshot.node_id)
    yield PredictedEffect(Action.JOIN, "swarm", node=name)
    yield PredictedEffect(Action.CREATE, "network", "docker_gwbridge", node=name, certain=False)
    yield PredictedEffect(
        Action.START, "task", node=name, certain=False, note="tasks of global services, and pending tasks"
    )


def updated(before: Spec, after: Spec, params: Mapping[str, str]) -> Iterator[PredictedEffect]:
    """Yields the predicted effects of ``POST /swarm/update``: changed settings, rotated tokens or keys."""
    fields = changed_fields(before, after)
    rotated = [name for param, name in _ROTATED.items() if params.get(param) == "true"]
    if {"CAConfig.ForceRotate", "CAConfig.SigningCACert"} & {*fields}:
        rotated += ["root certificate", "worker join token", "manager join token"]
    if fields:
        yield PredictedEffect(Action.CHANGE, "swarm", fields=fields)
    yield from (PredictedEffect(Action.ROTATE, "swarm", name) for name in rotated)
