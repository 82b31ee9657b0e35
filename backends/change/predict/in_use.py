"""Finds the networks, secrets and configs of a stack that something outside the stack still uses.

The engine refuses to remove them.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from backends.change.predict.effects import Action, PredictedEffect
from backends.change.predict.inspector import Inspector
from backends.change.spec import nested
from backends.change.steps import filters, query
from backends.model import Key, Kind
from backends.state.relations import relations
from backends.state.wording import listing


async def unless_in_use(effect: PredictedEffect, stacks: Collection[str], inspector: Inspector) -> PredictedEffect:
    """Changes a prediction from "removed" to "kept" if the network, secret or config is still in use.

    Services in ``stacks`` do not count, because they are being removed too.
    """
    if effect.action is not Action.REMOVE or effect.kind not in (Kind.NETWORK, Kind.SECRET, Kind.CONFIG):
        return effect
    snapshot = inspector.snapshot
    services = relations(snapshot).users(Key(Kind(effect.kind), effect.id)).services
    users = [f"service {service.name}" for service in services if service.stack not in stacks]
    if effect.kind == Kind.NETWORK:
        # The swarm keeps a task for each container on an attachable network, so no other node has to be queried.
        for task in await inspector.objects(f"/tasks{query(filters=filters(runtime=['attachment']))}"):
            if any(nested(each, "Network", "ID") == effect.id for each in task.get("NetworksAttachments") or ()):
                id = str(nested(task, "Spec", "NetworkAttachmentSpec", "ContainerID") or "")
                name = snapshot.containers[id].name if id in snapshot.containers else id[:12]
                users.append(f"container {name} on {snapshot.node_name(str(task.get('NodeID')))}")
    return replace(effect, action=Action.KEEP, note=listing(sorted(users), 4)) if users else effect
