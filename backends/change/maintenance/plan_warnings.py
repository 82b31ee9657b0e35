"""The warnings of a plan that empties nodes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from backends.change.maintenance.dependents import likely_needs, shares_network
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.request_signs import is_health_checked
from backends.change.maintenance.wording import slow_stop_warning
from backends.change.overrides.interference import deploy_warnings
from backends.change.overrides.one_writer import is_singleton, uses_slot
from backends.change.overrides.override import own_spec
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import login_may_differ
from backends.model import Service, Snapshot
from backends.model.base import SINGLETON_LABEL
from backends.state.deploy_tools import managed_by
from backends.state.relations import relations
from backends.util.wording import listing


async def emptying_warnings(handlings: Collection[Handling], inspector: Inspector) -> list[str]:
    moving = [handling for handling in handlings if _starts_on_another_node(handling)]
    staying_up = {
        handling.service.id: (handling.service, handling.moved.tasks[0].node_id)
        for handling in moving
        if not handling.is_down
    }
    return [
        *_outage_warnings(handlings),
        *_dependency_warnings(handlings, inspector.snapshot),
        *await _deploy_warnings(handlings, inspector),
        *_login_warnings(handlings, inspector.snapshot),
        *_scale_back_warnings(handlings),
        *_running_twice_warnings(handlings),
        *_guess_warnings(handlings),
        *await missing_health_checks(staying_up.values(), inspector),
        *(warning for handling in moving for warning in _new_task_warnings(handling)),
    ]


async def missing_health_checks(services: Iterable[tuple[Service, str]], inspector: Inspector) -> list[str]:
    """Warns of the services that get requests before they are ready. Each comes with a node that has its image."""
    names = []
    for service, node_id in services:
        gets_requests = bool(service.networks or service.ports)
        if gets_requests and not await is_health_checked(service, node_id, inspector):
            names.append(service.name)
    if not names:
        return []
    return [f"No health check found for {listing(sorted(names), 8)}: a new task may get requests before it is ready."]


def _starts_on_another_node(handling: Handling) -> bool:
    return handling.room > 0 and not handling.service.is_job and handling.method is not Method.WAIT


def _names(handlings: Iterable[Handling]) -> list[str]:
    """A maintenance has a handling for each node of a service."""
    return sorted({handling.service.name for handling in handlings})


def _outage_warnings(handlings: Collection[Handling]) -> Iterator[str]:
    if names := _names(handling for handling in handlings if handling.is_down):
        yield f"Will have an outage: {listing(names, 8)}."


def _dependency_warnings(handlings: Collection[Handling], snapshot: Snapshot) -> Iterator[str]:
    staying_down = [handling.service for handling in handlings if handling.stays_down]
    down_ids = {service.id for service in staying_down}
    down = [service for service in staying_down if not _is_part_of_tool(service, snapshot)]
    running = [service for service in snapshot.services.values() if service.running and service.id not in down_ids]
    needed = set[str]()
    users = set[str]()
    for service in running:
        for other in down:
            is_near = shares_network(service, other) or likely_needs(service, other, snapshot)
            if is_near or other.ports:
                needed.add(other.name)
            if is_near:
                users.add(service.name)
    if needed:
        suspects = f", possibly {listing(sorted(users), 4)}" if users else ""
        yield f"Services that need {listing(sorted(needed), 4)} will be down too{suspects}. The drain still completes."


def _is_part_of_tool(service: Service, snapshot: Snapshot) -> bool:
    """The apps share a network with their tool, but need only its proxy, whose routes have their own warning."""
    managed = managed_by(service, snapshot)
    return managed is not None and managed.is_own_part


async def _deploy_warnings(handlings: Collection[Handling], inspector: Inspector) -> list[str]:
    """Says what a deploy could do to the services that stay with their data."""
    specs_and_homes = []
    for handling in handlings:
        if handling.waits_with_data:
            current = await inspector.service(handling.service.id)
            specs_and_homes.append((own_spec(current["Spec"]), handling.homes))
    return [*deploy_warnings(specs_and_homes, inspector.snapshot)]


def _login_warnings(handlings: Collection[Handling], snapshot: Snapshot) -> Iterator[str]:
    for handling in handlings:
        service = handling.service
        changes_placement = handling.confines and not handling.is_pinned
        running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up]
        elsewhere = [task for task in running if task not in handling.moved.tasks]
        if changes_placement and any(login_may_differ(service, task) for task in elsewhere):
            yield (
                f"If a deploy has changed only the registry login of {service.name}, "
                "its temporary constraint will restart its tasks on other nodes too."
            )


def _scale_back_warnings(handlings: Collection[Handling]) -> Iterator[str]:
    if names := _names(handling for handling in handlings if handling.extra and handling.elsewhere):
        yield f"Scaling {listing(names, 8)} back may stop a task on another node: Swarm chooses which ones go."


def _running_twice_warnings(handlings: Collection[Handling]) -> Iterator[str]:
    doubled = [handling for handling in handlings if handling.extra and handling.service.replicas == 1]
    if names := _names(handling for handling in doubled if is_singleton(handling.service) is None):
        yield (
            f"Will run twice for a moment: {listing(names, 8)}. "
            f"If one must not, like a scheduler or Redis, label it {SINGLETON_LABEL}=true."
        )


def _guess_warnings(handlings: Collection[Handling]) -> Iterator[str]:
    guessed = [handling for handling in handlings if handling.default is not None and handling.default.is_guess]
    if names := _names(handling for handling in guessed if handling.extra or handling.is_down):
        yield (
            f"The open ports of {listing(names, 8)} could not be read, so it is a guess whether an extra replica "
            "is needed. Without SSH, the relay service (--via-swarm) can read them."
        )


def _new_task_warnings(handling: Handling) -> Iterator[str]:
    service = handling.service
    if handling.moved.out_of_attempts and handling.loses_replicas:
        yield handling.moved.attempts_warning
    yield from handling.moved.doubts()
    if volumes := _local_volumes_read(service):
        yield f"{service.name} reads the volume {listing(volumes)}, which may be empty on another node."
    if handling.stops_slowly:
        yield slow_stop_warning(handling)
    if handling.extra and uses_slot(service):
        yield f"{service.name} uses {{{{.Task.Slot}}}}, which has a new value in an extra replica."


def _local_volumes_read(service: Service) -> list[str]:
    volumes = [mount for mount in service.mounts if mount.type == "volume" and mount.source]
    local = [mount for mount in volumes if mount.driver in ("", "local") and not mount.filesystem]
    return [mount.source for mount in local if mount.read_only]
