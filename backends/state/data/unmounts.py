"""Decides which data a change of mounts takes away from a service. Plans and advice both ask here."""

from __future__ import annotations

import math
from collections.abc import Iterator

from backends.model import MountSpec, Service, Snapshot
from backends.state.data.mounts import store_name
from backends.state.data.stores import DataStore, store, stores_of
from backends.state.data.uses import FALSE_START
from backends.state.relations import relations


def full_source(mount: MountSpec, service: Service) -> str:
    return "/".join(filter(None, (store_name(mount, service) or mount.source, mount.subpath)))


def unmounted_stores(old: Service, new: Service, snapshot: Snapshot) -> Iterator[tuple[MountSpec, DataStore]]:
    """Yields the writable mounts that ``new`` lacks or gives another source, except those of disposable data."""
    now = {mount.target: full_source(mount, new) for mount in new.mounts}
    for mount, data in stores_of(old, snapshot):
        was = full_source(mount, old)
        is_kept = now[mount.target] == was if mount.target in now else was in now.values()
        if is_kept or mount.read_only or data.disposable or store(snapshot, data.name, new).disposable:
            continue
        if data.copies or data.unknown or data.sharing == "shared":
            yield mount, data


def has_stored_nothing(service: Service, mount: MountSpec, data: DataStore, snapshot: Snapshot) -> bool:
    """Returns whether task history proves that a service has no data in a mount, as with a mistyped path.

    The history must reach back to a task without the mount, or else show that no task ever got a container: a new
    service may continue with the data of a removed one. Swarm keeps few tasks, so a crash loop soon erases the proof.
    """
    tasks = relations(snapshot).tasks_of(service.id)
    if not tasks or any(copy.first < math.inf for copy in data.copies):
        return False
    never_started = not any(task.container_id for task in tasks)
    return all(
        all(each.source != mount.source for each in oldest.mounts)
        or (never_started and (oldest.created or 0.0) - (service.created or 0.0) < FALSE_START)
        for oldest in {task.replica: task for task in tasks}.values()
    )
