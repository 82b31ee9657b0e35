"""Checks ``docker node`` commands for invalid and risky changes."""

from __future__ import annotations

from collections.abc import Iterator

from backends.change.diagnostic import Diagnostic, choose_from, error, note, warning
from backends.change.names import find_node, found, unknown
from backends.change.node.requests import NodeDemote, NodePromote, NodeRemove, NodeUpdate
from backends.change.predict.quorum import is_manager
from backends.change.verb import CheckContext
from backends.model import Kind, Snapshot
from backends.util.quoting import command_line
from backends.util.wording import listing


def update(request: NodeUpdate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks ``docker node update``: reports unknown nodes, and ``--label-rm`` keys that a node does not have."""
    yield from unknown(request.subjects, snapshot, Kind.NODE)
    for node in found(find_node, request.subjects, snapshot):
        for key in request.options.values("label-rm"):
            if key not in node.labels:
                yield error(
                    f"key {key} doesn't exist in node's labels", "label-rm", choose_from(listing(sorted(node.labels)))
                )


def promote(request: NodePromote, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks ``docker node promote``: reports nodes that are unknown, already managers, or down."""
    yield from unknown(request.subjects, snapshot, Kind.NODE)
    for node in found(find_node, request.subjects, snapshot):
        if is_manager(node):
            yield note(f"{node.name} is already a manager.", "NODE")
        elif node.state != "ready":
            yield warning(f"{node.name} is {node.state}: it becomes a manager once it is up again.", "NODE")


def demote(request: NodeDemote, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks ``docker node demote``: reports nodes that are unknown or already workers."""
    yield from unknown(request.subjects, snapshot, Kind.NODE)
    for node in found(find_node, request.subjects, snapshot):
        if not is_manager(node):
            yield note(f"{node.name} is already a worker.", "NODE")


def remove(request: NodeRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks ``docker node rm``: rejects managers, and nodes that are up unless ``--force`` is given."""
    yield from unknown(request.subjects, snapshot, Kind.NODE)
    for node in found(find_node, request.subjects, snapshot):
        if is_manager(node):
            message = (
                f"node {node.name} is a cluster manager and is a member of the raft cluster. It must be demoted to "
                "worker before removal"
            )
            yield error(message, "NODE", f"run {command_line('docker node demote', node.name)} first")
        elif node.state == "ready" and not request.options.flag("force"):
            message = f"node {node.name} is not down and can't be removed"
            yield error(message, "NODE", "run docker swarm leave on it first, or use --force")
