"""What advice must know about a service, so that following it leaves no data behind."""

from __future__ import annotations

from msgspec.structs import replace

from backends.model import Service, Snapshot
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.current import copies_of
from backends.state.data.stores import stores_at_risk
from backends.state.data.unmounts import has_stored_nothing, unmounted_stores
from backends.state.data.writers import written_sharing
from backends.util.quoting import command_line, join

#: Runs a docker command through its plan, with the pins that it needs.
WITH_PLAN = "dnet-tui do --pin-data -- "


def data_nodes(service: Service, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes known to have a service's current or left-behind data; see ``is_located``."""
    ids = {id for _, data in stores_at_risk(service, snapshot) for id in copies_of(data, service)}
    return set() if service.mode.is_global else ids & snapshot.nodes.keys()


def is_located(service: Service, snapshot: Snapshot) -> bool:
    """False if no history tells which of several nodes has the newest data, counting those that were not read."""
    stores = (data for _, data in stores_at_risk(service, snapshot))
    return all(data.has_history or not (data.unknown or data.current[1:]) for data in stores)


def can_leave_data(service: Service, snapshot: Snapshot) -> bool:
    """Returns whether a service has local data, and its next task may start on any of several nodes."""
    if service.mode.is_global or not stores_at_risk(service, snapshot):
        return False
    constraints = without_stop(service.constraints)
    return len(matching_nodes(snapshot.nodes.values(), constraints)) > 1


def would_overlap(service: Service, snapshot: Snapshot) -> bool:
    """Returns whether an update starts a second writer before it stops the first."""
    if not service.starts_first or service.running == 0:
        return False
    is_sole_writer = service.replicas == 1 and written_sharing(service, snapshot) != "local"
    return is_sole_writer or bool(stores_at_risk(service, snapshot))


def unmounted_data(service: Service, after: Service, snapshot: Snapshot) -> list[str]:
    """Returns the names of the stores that ``after`` no longer mounts, and in which ``service`` may have data."""
    stores = unmounted_stores(service, after, snapshot)
    return [data.name for mount, data in stores if not has_stored_nothing(service, mount, data, snapshot)]


def rolled_back(service: Service) -> Service:
    """Returns a service with its previous mounts, and without constraints, since the previous spec may lack them."""
    mounts = service.mounts if service.previous_mounts is None else service.previous_mounts
    return replace(service, constraints=(), mounts=mounts)


def guarded(line: str, *flags: str, needs_plan: bool, stops_first: bool = False) -> str:
    """Adds ``flags`` and the safeguards to a ``docker service`` command."""
    *verb, rest = line.split(maxsplit=3)
    order = ("--update-order", "stop-first") * stops_first
    return f"{WITH_PLAN * needs_plan}{join((*verb, *flags, *order))} {rest}"


def advised_rollback(service: Service, snapshot: Snapshot) -> str:
    """A rollback that may unmount data goes through a plan too, which then asks for confirmation."""
    after = rolled_back(service)
    needs_plan = can_leave_data(after, snapshot) or bool(unmounted_data(service, after, snapshot))
    return guarded(command_line("docker service rollback", service.name), needs_plan=needs_plan)


def advised_update(name: str, service: Service | None, snapshot: Snapshot, *flags: str) -> str:
    """Returns a command that replaces the tasks of the service ``name``, on their data and without a second writer."""
    line = command_line("docker service update", *flags, name)
    if service is None:
        return line
    return guarded(line, needs_plan=can_leave_data(service, snapshot), stops_first=would_overlap(service, snapshot))


def advised_pin(name: str) -> str:
    return WITH_PLAN + command_line("docker service update", name)


def move_advice(service: Service) -> str:
    return f"To run it on another node with its data, use {command_line('dnet-tui move', service.name)} NODE."
