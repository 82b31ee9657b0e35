"""What advice must know about a service, so that following it leaves no data behind."""

from __future__ import annotations

from msgspec.structs import replace

from backends.model import MountSpec, Service, Snapshot
from backends.model.base import STOPPED_CONSTRAINT
from backends.state.constraints import matching_nodes
from backends.state.data.stores import DataStore, local_data, stores_of
from backends.state.data.uses import has_stored_nothing
from backends.util.quoting import command_line

_PLANNED = "dnet-tui do --pin-data -- "


def stores_at_risk(service: Service, snapshot: Snapshot) -> list[DataStore]:
    """Returns the stores that a service writes to, and that are not known to be shared or disposable."""
    return [data for mount, data in stores_of(service, snapshot) if data.at_risk and not mount.read_only]


def data_nodes(service: Service, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes that are known to have a service's current or left-behind local data."""
    stores = stores_at_risk(service, snapshot)
    ids = {id for data in stores for id in (*data.current, *(stray.home for stray in data.strays))}
    return set() if service.mode.is_global else ids & snapshot.nodes.keys()


def can_leave_data(service: Service, snapshot: Snapshot) -> bool:
    """Returns whether a service has local data, and its next task may start on any of several nodes."""
    if service.mode.is_global or not local_data(service, snapshot):
        return False
    constraints = [text for text in service.constraints if text != STOPPED_CONSTRAINT]
    return len(matching_nodes(snapshot.nodes.values(), constraints)) > 1


def unmounted_data(service: Service, after: Service, snapshot: Snapshot) -> list[str]:
    """Returns the stores that ``after`` no longer mounts, and in which ``service`` may have data."""

    def is_kept(mount: MountSpec, data: DataStore) -> bool:
        # A volume with driver options is only a name for the storage that they describe.
        is_alias = (mount.filesystem or mount.driver) and all(c.volume and c.volume.options for c in data.copies)
        return any(
            f"{new.source}/".startswith(f"{mount.source}/") or (is_alias and replace(new, source=mount.source) == mount)
            for new in after.mounts
        )

    stores = ((m, data) for m, data in stores_of(service, snapshot) if not (m.read_only or data.disposable))
    return [data.name for m, data in stores if not (is_kept(m, data) or has_stored_nothing(service, m, snapshot))]


def rolled_back(service: Service) -> Service:
    """Returns a service as a rollback may leave it. The previous spec may lack the present constraints."""
    mounts = service.mounts if service.previous_mounts is None else service.previous_mounts
    return replace(service, constraints=(), mounts=mounts)


def advised_rollback(service: Service, snapshot: Snapshot) -> str:
    """A rollback that may unmount data goes through a plan too, which then asks for confirmation."""
    line, after = command_line("docker service rollback", service.name), rolled_back(service)
    return _PLANNED + line if unmounted_data(service, after, snapshot) else advised(line, after, snapshot)


def advised(quoted_line: str, service: Service | None, snapshot: Snapshot) -> str:
    """Adds ``--pin-data`` to a docker command that replaces a service's tasks, if they could leave their data."""
    return _PLANNED + quoted_line if service and can_leave_data(service, snapshot) else quoted_line


def move_advice(service: Service) -> str:
    return f"To run it on another node with its data, use {command_line('dnet-tui move', service.name)} NODE."
