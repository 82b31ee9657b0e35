"""Guards volumes with services, on the nodes that the update of a network cannot reach."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator

from backends.change.guarding import placing
from backends.change.guarding.planning import NodeVolumes, unguarded_warning
from backends.change.maintenance import steps
from backends.change.recreate.state import GuardedVolume, RecreateRun
from backends.change.transfer.users import DataUsers, ServiceUser
from backends.model import Kind, Snapshot
from backends.nodes.volumes import guard_service
from backends.state.data.advice import can_leave_data
from backends.state.data.stores import stores_at_risk
from backends.util.errors import BackendError


def planned(stopping: DataUsers, unreachable: NodeVolumes, snapshot: Snapshot) -> Iterator[GuardedVolume]:
    """Swarm counts a guard as a task. A node gets none if that could drive a service away from its data."""
    for node_id, volumes in unreachable.items():
        node = snapshot.nodes.get(node_id)
        users = [user for user in stopping.services if node_id in user.homes]
        is_any_free = any(can_leave_data(snapshot.services[user.id], snapshot) for user in users)
        if node is not None and users and guard_service.can_run(node) and not is_any_free:
            for volume in volumes:
                yield GuardedVolume(service=_owner(volume, users, snapshot).id, node=node_id, name=volume)


def _owner(volume: str, users: Collection[ServiceUser], snapshot: Snapshot) -> ServiceUser:
    """Prefers one that mounts the volume. Any would do, since the guard only needs an image that is on the node."""

    def mounts(user: ServiceUser) -> bool:
        return any(data.name == volume for _, data in stores_at_risk(snapshot.services[user.id], snapshot))

    return max(users, key=mounts)


async def place(run: RecreateRun) -> None:
    """A guard that fails only causes a warning."""
    if not run.state.guarded_by_services:
        return
    run.progress("guarding the volumes against a prune")
    snapshot = await steps.read_swarm(run.cluster, kinds=(Kind.SERVICE, Kind.NODE))

    async def place_one(volume: GuardedVolume) -> None:
        owner = snapshot.services.get(volume.service)
        node = snapshot.nodes.get(volume.node)
        if owner is not None and node is not None:
            try:
                await guard_service.place(run.cluster.engine, owner, node, volume.name, last_used=None, in_stack=False)
            except BackendError as error:
                run.warn(unguarded_warning([volume.name], node.name, str(error)))

    await asyncio.gather(*map(place_one, run.state.guarded_by_services))


async def remove(run: RecreateRun) -> None:
    """A service that someone has stopped meanwhile keeps its guards, as after ``dnet-tui stop``."""
    owners = {volume.service for volume in run.state.guarded_by_services}
    if not owners:
        return
    snapshot = await steps.read_swarm(run.cluster, kinds=(Kind.SERVICE,))
    owners -= {service.id for service in snapshot.services.values() if service.is_stopped}
    ending = [guard for guard in snapshot.guard_services.values() if guard.owner in owners]
    for warning in await placing.remove_services(run.cluster, ending):
        run.warn(warning)
