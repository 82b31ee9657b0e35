"""Decides whether tasks on different nodes would write to the same files."""

from __future__ import annotations

from backends.model import MountSpec, Service, Snapshot
from backends.model.storage import is_shared
from backends.state.data.stores import stores_of


def writable_shared_mounts(service: Service, snapshot: Snapshot) -> list[MountSpec]:
    """Returns the writable mounts whose storage is shared between nodes, or may be. Disposable ones count too."""
    stores = stores_of(service, snapshot)
    named = {mount for mount, _ in stores}
    shared = {mount for mount, data in stores if data.sharing != "local"}
    shared |= {mount for mount in service.mounts if mount not in named and _leads_outside(mount)}
    return [mount for mount in service.mounts if mount in shared and not mount.read_only]


def _leads_outside(mount: MountSpec) -> bool:
    """An anonymous volume is new for each task, but its options can name the same export or path every time."""
    return is_shared(mount.driver, mount.filesystem) or bool(mount.device)
