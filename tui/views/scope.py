"""The scope: one stack or Compose project to which all views of a cluster are limited."""

from __future__ import annotations

from typing import Any

from backends.model import STACK_LABEL, Key, Kind, Snapshot
from backends.state.relations import relations

#: Kinds of objects that stacks can share.
SHARED = frozenset({Kind.NETWORK, Kind.VOLUME, Kind.IMAGE, Kind.CONFIG, Kind.SECRET})
#: Kinds of objects that concern every stack.
UNSCOPED = frozenset({Kind.NODE, Kind.SWARM, Kind.ENGINE})


def stack_of(snapshot: Snapshot, key: Key) -> str:
    """Returns the stack or Compose project that owns an object; empty if none does, or if the object is gone."""
    if key.kind in (Kind.STACK, Kind.PROJECT):
        return key.id
    if key.kind in UNSCOPED:
        return ""
    item: Any = getattr(snapshot, f"{key.kind}s").get(key.id)
    if key.kind is Kind.TASK or (item is None and key.kind is Kind.CONTAINER):
        task = item or relations(snapshot).task_with_container(key.id)
        item = task and (snapshot.services.get(task.service_id) or snapshot.containers.get(task.container_id))
    labels: dict[str, str] = item.labels if item else {}
    return labels.get(STACK_LABEL) or labels.get("com.docker.compose.project", "")


def stacks_of(snapshot: Snapshot, key: Key) -> set[str]:
    """Returns the stacks and Compose projects that own or use an object."""
    users = relations(snapshot).users(key)
    keys = (key, *(service.key for service in users.services), *(container.key for container in users.containers))
    return {stack_of(snapshot, one) for one in keys} - {""}


def in_scope(snapshot: Snapshot, key: Key, scope: str) -> bool:
    """Returns whether the stack ``scope`` owns or uses an object. Nodes are in every scope, and ``""`` means all."""
    if not scope or key.kind in UNSCOPED or stack_of(snapshot, key) == scope:
        return True
    return key.kind in SHARED and scope in stacks_of(snapshot, key)
