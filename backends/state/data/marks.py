"""The node label that says: as of this time, this node's copy of a store is the current one.

A move or restore sets it, and so does a user who accepts a new copy. Unlike a service label, it survives ``docker stack
deploy``, a rollback and the removal of the service. Unlike a volume label, it can change, and the manager knows it.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterable

from backends.model import Node, Snapshot
from backends.model.wire import rfc3339
from backends.state.grouping import Grouping

MARK_PREFIX = "dnet-tui.data."
_BY_LABEL: Grouping[Node] = Grouping("nodes", lambda node: node.labels, lambda node: node.id)


def mark_label(name: str) -> str:
    return MARK_PREFIX + re.sub(r"[%=,\s]", lambda match: f"%{ord(match[0]):02X}", name)


def marked_nodes(snapshot: Snapshot, name: str) -> tuple[Node, ...]:
    return _BY_LABEL.of(snapshot, mark_label(name))


def marked_at(node: Node | None, name: str) -> float:
    """Returns when the node's copy was declared current; 0 if it never was."""
    return (rfc3339.parse(node.labels.get(mark_label(name), "")) or 0.0) if node and node.labels else 0.0


def marks(names: Iterable[str], snapshot: Snapshot, now: float) -> dict[str, str]:
    """Returns the labels to add to a node to declare its copies current. They outrank all existing marks."""
    labels = {}
    for name in names:
        at = max([now, *(marked_at(node, name) + 1 for node in snapshot.nodes.values())])
        labels[mark_label(name)] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at))
    return labels
