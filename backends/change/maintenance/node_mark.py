"""Reads and writes the label of a node that is out for a drain or maintenance.

Unlike a lock, it outlasts a kill or a reboot. Its value is the user, a space and the ID of the change's record.
"""

from __future__ import annotations

from backends.change.cli.flag_error import refuse
from backends.model import Node, Snapshot
from backends.model.base import MAINTENANCE_LABEL
from backends.model.spec import Spec
from backends.util.processes import operator
from backends.util.quoting import command_line


def marked(spec: Spec, record_id: str) -> Spec:
    return {**spec, "Labels": {**unmarked(spec)["Labels"], MAINTENANCE_LABEL: f"{operator()} {record_id}"}}


def unmarked(spec: Spec) -> Spec:
    labels = spec.get("Labels") or {}
    return {**spec, "Labels": {key: value for key, value in labels.items() if key != MAINTENANCE_LABEL}}


def is_marked(node: Node) -> bool:
    return MAINTENANCE_LABEL in node.labels


def is_marked_by(node: Node, record_id: str) -> bool:
    return bool(record_id) and node.labels.get(MAINTENANCE_LABEL, "").endswith(record_id)


def taken_out_by(node: Node) -> str:
    """Returns the user; empty if the node has no such label."""
    user, _, _record_id = node.labels.get(MAINTENANCE_LABEL, "").rpartition(" ")
    return user


def require_none_out(snapshot: Snapshot, own: str = "") -> None:
    """Raises ``BadCommand`` if a node is out for another change than the one with the record ``own``."""
    for node in snapshot.nodes.values():
        if is_marked(node) and not is_marked_by(node, own):
            activate = command_line("dnet-tui activate", node.name)
            hint = f"wait for that; if it was interrupted, run dnet-tui recover as that user, or {activate}"
            raise refuse(f"{taken_out_by(node) or 'Someone'} has taken {node.name} out of service", "", hint)
