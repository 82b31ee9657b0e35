"""Named local volumes that exist before a service's tasks use them.

The scheduler does not look at volumes: on a node that lacks one, the engine creates it empty.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.change.predict.effects import Action, PredictedEffect
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import eligible_nodes, local_data
from backends.change.spec import as_object, nested
from backends.change.steps import filters, query
from backends.errors import BackendError
from backends.model import Mode, MountSpec, Service, Snapshot, Volume
from backends.state.wording import listing


class ExistingData:
    """Finds the nodes that have a volume. Each node is asked once per plan, and only if a volume is in question."""

    def __init__(self, inspector: Inspector) -> None:
        self._inspector = inspector
        self._volumes: list[Volume] | None = None
        self._unreadable: set[str] = set()

    async def missed(self, service: Service, in_use: Collection[str], snapshot: Snapshot) -> list[PredictedEffect]:
        """The data that new tasks of a service may start without. ``in_use`` are the volumes that it runs with now."""
        eligible = {node.id for node in eligible_nodes(service, snapshot)}
        if len(snapshot.nodes) < 2 or not eligible or not _named(service, in_use, snapshot):
            return []
        volumes = await self._list_volumes()
        snapshot = replace(snapshot, volumes={**snapshot.volumes, **{volume.id: volume for volume in volumes}})
        # An update warns anyway where its tasks can change nodes.
        in_doubt = service.id not in snapshot.services and self._unreadable and len(eligible | self._unreadable) > 1
        effects: list[PredictedEffect] = []
        for mount in _named(service, in_use, snapshot):
            name = mount.source
            effect = PredictedEffect(Action.ABANDON, "volume", name, owner=service.name, path=mount.target)
            running, past = await self._task_nodes(name, snapshot)
            holders = (
                {volume.node_id for volume in volumes if volume.name == name} | running | (past & self._unreadable)
            )
            # Where tasks use it now, copies on other nodes are leftovers.
            current = running or holders
            # A global service is meant to have a volume of its own on each node.
            is_global = service.mode in (Mode.GLOBAL, Mode.GLOBAL_JOB)
            if current and not (eligible & current if is_global else eligible <= current):
                nodes = sorted(map(snapshot.node_name, current))
                note = f"{name} is {'in use ' if running else ''}on {listing(nodes)}"
                certain = not eligible & (holders | self._unreadable)
                effects += [replace(effect, node=node, certain=certain, note=note) for node in nodes]
            elif not current and not is_global and in_doubt:
                note = f"{listing(sorted(map(snapshot.node_name, self._unreadable)))} cannot be read"
                effects.append(replace(effect, action=Action.CREATE, certain=False, note=note))
        return effects

    async def _list_volumes(self) -> Sequence[Volume]:
        if self._volumes is None:
            listings = await asyncio.gather(*map(self._volumes_on, self._inspector.snapshot.nodes))
            self._volumes = [volume for volumes in listings for volume in volumes]
        return self._volumes

    async def _volumes_on(self, node_id: str) -> list[Volume]:
        try:
            response = await self._inspector.read("/volumes", node_id)
        except BackendError:
            self._unreadable.add(node_id)
            return []
        return [
            Volume(
                name=str(item.get("Name")),
                node_id=node_id,
                driver=str(item.get("Driver") or "local"),
                options=as_object(item.get("Options")),
            )
            for item in map(as_object, nested(response, "Volumes") or ())
        ]

    async def _task_nodes(self, name: str, snapshot: Snapshot) -> tuple[set[str], set[str]]:
        """The nodes of running tasks that mount a volume, and of past ones. The manager knows them for every node."""
        running, past = set[str](), set[str]()
        for service in snapshot.services.values():
            if not any((mount.type, mount.source) == ("volume", name) for mount in service.mounts):
                continue
            for task in await self._inspector.objects(f"/tasks{query(filters=filters(service=[service.id]))}"):
                mounts = nested(task, "Spec", "ContainerSpec", "Mounts") or ()
                started = nested(task, "Status", "ContainerStatus", "ContainerID")
                if started and task.get("NodeID") in snapshot.nodes and any(m.get("Source") == name for m in mounts):
                    is_running = task.get("DesiredState") == nested(task, "Status", "State") == "running"
                    (running if is_running else past).add(task["NodeID"])
        return running, past


def _named(service: Service, in_use: Collection[str], snapshot: Snapshot) -> list[MountSpec]:
    mounts = local_data(service, snapshot)
    return [mount for mount in mounts if mount.type == "volume" and mount.source and mount.source not in in_use]
