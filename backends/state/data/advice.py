"""What advice must know about a service, so that following it leaves no data behind."""

from __future__ import annotations

from msgspec.structs import replace

from backends.model import Service, Snapshot
from backends.model.base import STOPPED_CONSTRAINT
from backends.state.constraints import matching_nodes
from backends.state.data.stores import local_data, stores_of
from backends.util.quoting import command_line


def data_nodes(service: Service, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes that are known to have a service's current or left-behind local data."""
    stores = [data for mount, data in stores_of(service, snapshot) if data.at_risk and not mount.read_only]
    ids = {id for data in stores for id in (*data.current, *(stray.home for stray in data.strays))}
    return set() if service.mode.is_global else ids & snapshot.nodes.keys()


def can_leave_data(service: Service, snapshot: Snapshot) -> bool:
    """Returns whether a service has local data, and its next task may start on any of several nodes."""
    if service.mode.is_global or not local_data(service, snapshot):
        return False
    constraints = [text for text in service.constraints if text != STOPPED_CONSTRAINT]
    return len(matching_nodes(snapshot.nodes.values(), constraints)) > 1


def advised_rollback(service: Service, snapshot: Snapshot) -> str:
    """The previous spec may lack the constraints that keep the service with its data now."""
    return advised(command_line("docker service rollback", service.name), replace(service, constraints=()), snapshot)


def advised(quoted_line: str, service: Service | None, snapshot: Snapshot) -> str:
    """Adds ``--pin-data`` to a docker command that replaces a service's tasks, if they could leave their data."""
    return f"dnet-tui do --pin-data -- {quoted_line}" if service and can_leave_data(service, snapshot) else quoted_line


def move_advice(service: Service) -> str:
    return f"To run it on another node with its data, use {command_line('dnet-tui move', service.name)} NODE."
