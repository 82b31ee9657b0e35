"""Identifies the guards that keep a volume from being pruned. dnet-tui hides them from its lists."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from backends.model.base import Value
from backends.model.service import Service

#: Label on a guard container. Its value is the guard's owner.
GUARD_LABEL = "dnet-tui.guard"
#: Label on a guard service and its containers, whose value is the ID of the stopped service. Its config has it too.
GUARD_SERVICE_LABEL = f"{GUARD_LABEL}.service"
#: Label on a guard service. Its value is the ID of the volume's node.
GUARD_NODE_LABEL = f"{GUARD_LABEL}.node"
#: Label on a guard service whose volume was not in use at the stop. Its value is the last use, in Unix seconds.
GUARD_USED_LABEL = f"{GUARD_LABEL}.used"
GUARD_PREFIX = "dnet-tui-guard-"


class GuardService(Value, frozen=True, kw_only=True):
    """A swarm service that guards one volume of a stopped service, on a node that dnet-tui could not reach."""

    id: str
    name: str = ""
    owner: str = ""
    """ID of the stopped service."""
    stack: str = ""
    node_id: str = ""
    volume: str = ""
    image: str = ""
    config_id: str = ""
    placed: float | None = None
    """When the latest stop has started it, or found it running."""
    last_used: float | None = None
    """When the stopped service last used the volume."""

    @property
    def purpose(self) -> str:
        volume = f"{self.volume} of {self.stack}" if self.stack else self.volume
        return f"{self.name} is an idle service that guards the volume {volume} against a prune."


def is_guard(name: str, labels: Mapping[str, object]) -> bool:
    """Returns whether a service or config belongs to a guard."""
    return GUARD_SERVICE_LABEL in labels and name.startswith(GUARD_PREFIX)


def is_guard_spec(spec: Mapping[str, Any]) -> bool:
    return is_guard(str(spec.get("Name")), spec.get("Labels") or {})


def as_guard(service: Service) -> GuardService:
    used = service.labels.get(GUARD_USED_LABEL, "")
    return GuardService(
        id=service.id,
        name=service.name,
        owner=service.labels[GUARD_SERVICE_LABEL],
        stack=service.stack,
        node_id=service.labels.get(GUARD_NODE_LABEL, ""),
        volume=next((mount.source for mount in service.mounts), ""),
        image=service.image,
        config_id=next(iter(service.config_ids), ""),
        placed=service.updated,
        last_used=float(used) if used.isdecimal() else service.updated,
    )
