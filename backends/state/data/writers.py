"""Decides whether tasks on different nodes would write to the same files."""

from __future__ import annotations

from backends.model import MountSpec, Service, Snapshot
from backends.model.storage import SHARED_LABEL, is_shared
from backends.state.data.stores import Sharing, mount_labels, stores_of


def written_sharing(service: Service, snapshot: Snapshot) -> Sharing:
    """Returns ``local`` only if no writable mount can be shared between nodes. Disposable ones count too."""
    stores = dict(stores_of(service, snapshot))
    writable = [mount for mount in service.mounts if not mount.read_only]
    kinds = {stores[mount].sharing if mount in stores else _unnamed_sharing(service, mount) for mount in writable}
    if "shared" in kinds:
        return "shared"
    return "unknown" if "unknown" in kinds else "local"


def _unnamed_sharing(service: Service, mount: MountSpec) -> Sharing:
    """For a mount that is no store: a system path, or a volume that is new for each task.

    The options of such a volume can name the same export or path every time.
    """
    if mount.holds_data and SHARED_LABEL in mount_labels(service, mount, mount.source):
        return "shared"
    if is_shared(mount.driver, mount.filesystem):
        return "shared"
    return "unknown" if mount.device else "local"
