"""Finds the services and containers that use some data, and plans their stop and restart."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from backends.change.cli.flag_error import refuse
from backends.change.effects import Action, PredictedEffect, changed_fields
from backends.change.guarding.planning import guard_facts, volumes_in_use
from backends.change.overrides.applying import constraint_facts, held, needs_constraint
from backends.change.overrides.interference import deploy_warnings
from backends.change.overrides.override import released
from backends.change.overrides.respecting import refuse_if_held
from backends.change.predict import volumes
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.request import Request
from backends.change.run.identity import digest
from backends.change.run.reaching import reach
from backends.change.service.stopping import is_stopped, log_facts, stopped
from backends.change.stack.order import HEALTHY
from backends.change.stack.revisions import read_revisions
from backends.change.stack_change import DependsOn
from backends.change.steps import ApiCall, Recorder, inspect, segment
from backends.model import STACK_LABEL, Container, Kind, Service, Snapshot, Task
from backends.model.api import Engine
from backends.model.spec import DEFAULT_GRACE, Spec, nested, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.fresh_tasks import with_fresh_tasks
from backends.state.relations import relations
from backends.state.slots import has_finished
from backends.util.wording import listing


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """A volume or bind source on one node."""

    node: str
    kind: str
    name: str

    def overlaps(self, kind: str, name: str, *, writable: bool) -> bool:
        """Whether a mount uses this data. A mount of a parent directory other than ``/`` counts if it can write."""
        if kind != "bind" or self.kind != "bind":
            return (kind, name) == (self.kind, self.name)
        ours = PurePosixPath(self.name)
        theirs = PurePosixPath(name)
        is_parent = theirs in ours.parents[:-1]
        return theirs.is_relative_to(ours) or (writable and is_parent)


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceUser:
    id: str
    name: str
    stack: str = ""
    replicas: int | None = None
    """``None`` for a global service; 0 if it is stopped, and stays so."""
    homes: tuple[str, ...] = ()
    """The node of each replica, in the order of the slots."""
    was_up: bool = True
    may_stay_short: bool = False
    """True if a task got no address or node before the stop. Its start is then not waited for."""
    grace: float = DEFAULT_GRACE
    digest: str = ""
    """Of the spec that the plan saw."""


@dataclass(frozen=True, slots=True)
class ContainerUser:
    id: str
    name: str
    node: str
    grace: float = DEFAULT_GRACE
    volumes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DataUsers:
    services: tuple[ServiceUser, ...] = ()
    containers: tuple[ContainerUser, ...] = ()
    """The running standalone containers, in the order in which they start."""
    places: tuple[Place, ...] = ()
    writers_only: bool = False

    @property
    def names(self) -> list[str]:
        """Those that are stopped and started again."""
        services = [user.name for user in self.services if user.replicas != 0]
        return services + [user.name for user in self.containers]

    @property
    def locks(self) -> tuple[str, ...]:
        owners = {user.stack or f"service {user.name}" for user in self.services}
        return tuple(sorted(owners | {f"{place.kind} {place.name}" for place in self.places}))

    def stages(self, depends_on: DependsOn) -> Iterator[DataUsers]:
        """Yields the users in groups, each of which must be healthy before the next one starts."""
        waiting = self.services
        containers = self.containers
        while waiting or containers:
            unmet = {(user.name, HEALTHY) for user in waiting}
            ready = tuple(user for user in waiting if unmet.isdisjoint(depends_on.get(user.name, {}).items()))
            if not ready:  # they depend on each other
                ready = waiting
            yield replace(self, services=ready, containers=containers)
            waiting = tuple(user for user in waiting if user not in ready)
            containers = ()


async def read_depends_on(users: DataUsers, inspector: Inspector) -> dict[str, dict[str, str]]:
    depends_on: dict[str, dict[str, str]] = {}
    for stack in {user.stack for user in users.services} - {""}:
        if revisions := await read_revisions(inspector.engine, stack):
            depends_on.update(revisions[-1].data.depends_on)
    return depends_on


async def active_containers(engine: Engine, node_id: str, users: DataUsers) -> list[Container]:
    """Returns the node's containers that use one of the places now, without dnet-tui's helpers."""
    places = [place for place in users.places if place.node == node_id]
    return [
        container
        for container in await engine.list(Kind.CONTAINER)
        if isinstance(container, Container) and container.state in ("running", "paused", "restarting")
        if not _is_helper(container) and _uses(container, places, writers_only=users.writers_only)
    ]


def owner_name(container: Container) -> str:
    return container.service_name or container.name


def _is_helper(container: Container) -> bool:
    return container.name.startswith("dnet-tui-") and not container.service_id


def _uses(container: Container, places: Sequence[Place], *, writers_only: bool) -> bool:
    mounts = [mount for mount in container.mounts if not (writers_only and mount.read_only)]
    return any(
        place.overlaps(mount.type, mount.name or mount.source, writable=not mount.read_only)
        for mount in mounts
        for place in places
    )


async def find_users(
    inspector: Inspector,
    cluster: Cluster,
    services: Iterable[Service],
    places: Iterable[Place],
    *,
    writers_only: bool = False,
    returns: bool = True,
) -> DataUsers:
    """Returns ``services``, plus whatever else runs on the data. Fetches their tasks into ``inspector``.

    Jobs and services that have finished are left out, since a restart would run them again.

    Raises ``BadCommand`` if one cannot be stopped or, with ``returns``, could not start again where it is.
    """
    users = DataUsers(places=tuple(sorted(set(places))), writers_only=writers_only)
    services_by_id = {service.id: service for service in services if not service.is_job}
    containers = []
    engines = await reach(cluster, (place.node for place in users.places))
    for node_id, engine in engines.items():
        active = await active_containers(engine, node_id, users)
        for container in sorted(active, key=lambda each: each.network_mode.startswith("container:")):
            if container.service_id:
                owner = _stoppable_owner(container, inspector.snapshot)
                services_by_id[owner.id] = owner
            else:
                containers.append(await _container_user(engine, node_id, container))
        if returns:
            containers += await _sharing_namespaces(engine, node_id, containers)
    if services_by_id:
        inspector.snapshot = await with_fresh_tasks(cluster.engine, inspector.snapshot, services_by_id)
    service_users = []
    for service in sorted(services_by_id.values(), key=lambda service: service.name):
        if not has_finished(service, inspector.snapshot):
            spec = nested(await inspector.service(service.id), "Spec")
            service_users.append(_service_user(service, spec, inspector.snapshot, data_nodes=list(engines)))
    if returns:
        _check_can_return(service_users, inspector.snapshot)
    return replace(users, services=tuple(service_users), containers=tuple(containers))


async def _sharing_namespaces(engine: Engine, node_id: str, stopped: Sequence[ContainerUser]) -> list[ContainerUser]:
    """Returns the other containers that lose their network or processes unless they restart after the stopped ones."""
    hosts = {f"container:{key}" for user in stopped if user.node == node_id for key in (user.id, user.name)}
    sharing = []
    for container in await engine.list(Kind.CONTAINER) if hosts else ():
        assert isinstance(container, Container)
        is_other = not (container.service_id or _is_helper(container) or f"container:{container.id}" in hosts)
        if is_other and container.state == "running":
            config = nested(await inspect(engine, "containers", container.id), "HostConfig") or {}
            modes = {config.get(mode) for mode in ("NetworkMode", "PidMode", "IpcMode")}
            if modes & hosts and not config.get("AutoRemove"):
                sharing.append(await _container_user(engine, node_id, container))
    return sharing


def _stoppable_owner(container: Container, snapshot: Snapshot) -> Service:
    owner = snapshot.services.get(container.service_id)
    if owner is None or owner.is_job:
        raise refuse(f"{container.name} is using the data", "", "wait until it has ended")
    return owner


def _check_can_return(users: Iterable[ServiceUser], snapshot: Snapshot) -> None:
    for user in users:
        if problem := return_problem(user, snapshot):
            raise refuse(problem, "", "make the node active first")


async def _container_user(engine: Engine, node_id: str, container: Container) -> ContainerUser:
    details = await inspect(engine, "containers", container.id)
    if nested(details, "HostConfig", "AutoRemove"):
        raise refuse(f"{container.name} uses the data, and a stop would remove it (--rm)", "", "stop it yourself first")
    stop_timeout = nested(details, "Config", "StopTimeout") or 0
    names = tuple(mount.name for mount in container.mounts if mount.type == "volume")
    return ContainerUser(container.id, container.name, node_id, grace=max(DEFAULT_GRACE, stop_timeout), volumes=names)


def placed(tasks: Iterable[Task]) -> list[Task]:
    """Returns the current tasks that have a node, in the order of their slots."""
    current = (task for task in tasks if task.node_id and task.is_desired and not task.is_over)
    return sorted(current, key=lambda task: task.slot)


def _service_user(service: Service, spec: Spec | None, snapshot: Snapshot, data_nodes: Sequence[str]) -> ServiceUser:
    if spec is None:
        raise refuse(f"{service.name} has just been removed", "", "run the command again")
    refuse_if_held(service)
    tasks = placed(relations(snapshot).tasks_of(service.id))
    count = 0 if is_stopped(spec) else replicas(spec)
    homes: tuple[str, ...] = ()
    if count:
        homes = tuple(task.node_id for task in tasks) or tuple(data_nodes)
        has_slot_volumes = any(mount.is_per_slot for mount in service.mounts)
        if has_slot_volumes and not _slots_can_return(spec, count, tasks, homes):
            message = f"After a stop, Swarm may not return each replica of {service.name} to the volume of its slot"
            raise refuse(message, "", "use one service per replica")
    return ServiceUser(
        id=service.id,
        name=service.name,
        stack=nested(spec, "Labels", STACK_LABEL) or "",
        replicas=count,
        homes=homes,
        was_up=any(task.is_up for task in tasks),
        grace=service.stop_grace or DEFAULT_GRACE,
        digest=digest(spec),
    )


def _slots_can_return(spec: Spec, count: int, tasks: Sequence[Task], homes: Sequence[str]) -> bool:
    """Whether each slot would be on its present node again after a stop."""
    is_numbered = [task.slot for task in tasks] == list(range(1, len(tasks) + 1))
    is_on_one_node = len(set(homes)) == 1
    is_spread = len(tasks) == count and not nested(spec, "TaskTemplate", "Placement", "Preferences")
    return is_numbered and (is_on_one_node or (is_spread and is_reproducible(homes)))


def is_reproducible(homes: Sequence[str]) -> bool:
    """Whether adding one replica at a time gives each its node. Swarm chooses the allowed node with the fewest."""
    counts = Counter[str]()
    for home in homes:
        if any(count <= counts[home] for node, count in counts.items() if node != home):
            return False
        counts[home] += 1
    return True


def return_problem(user: ServiceUser, snapshot: Snapshot) -> str:
    """Says why a stopped task could not start again on its node; empty if it could."""
    for task in placed(relations(snapshot).tasks_of(user.id)):
        node = snapshot.nodes.get(task.node_id)
        if node is not None and node.availability != "active":
            return f"{user.name} could not start again on {node.name}, whose availability is {node.availability}"
    return ""


def helper_step(*effects: PredictedEffect) -> ApiCall:
    """Stands in a plan for the helper containers that read or write the data."""
    return ApiCall("POST", "/containers/create", effects=effects)


def write_effects(writes: Iterable[tuple[Place, bool, bool]], snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Each place comes with whether it exists, and whether it has contents to replace."""
    for place, exists, replaces in writes:
        effect = PredictedEffect(Action.CREATE, place.kind, place.name, node=snapshot.node_name(place.node))
        if replaces:
            yield replace(effect, action=Action.REMOVE, replaced=True, note="its contents are replaced")
        yield replace(effect, action=Action.CHANGE) if exists else effect


def restart_effects(users: DataUsers) -> tuple[PredictedEffect, ...]:
    """The effects of finishing or undoing a procedure, which depend on how far it got."""
    named = [("service", user.name) for user in users.services]
    named += [("container", user.name) for user in users.containers]
    return tuple(PredictedEffect(Action.RESTART, kind, name, certain=False) for kind, name in named)


def guarded_nodes(users: DataUsers, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns the IDs of the nodes on which the users, or their data, may need a guard."""
    tasks = (task for user in users.services for task in relations(snapshot).tasks_of(user.id))
    volume_nodes = [place.node for place in users.places if place.kind == "volume"]
    return tuple({*volumes_to_guard(users, tasks, snapshot), *volume_nodes})


def volumes_to_guard(users: DataUsers, tasks: Iterable[Task], snapshot: Snapshot) -> dict[str, set[str]]:
    """A stopped service or container leaves all its volumes unused, not only those that are copied."""
    by_node = volumes_in_use(tasks, snapshot)
    for place in users.places:
        if users.names and place.kind == "volume":
            by_node.setdefault(place.node, set()).add(place.name)
    for user in users.containers:
        by_node.setdefault(user.node, set()).update(user.volumes)
    return by_node


def downtime_facts(
    users: DataUsers, snapshot: Snapshot, moving: Collection[str] = (), *, with_guards: bool = True
) -> Iterator[tuple[str, str]]:
    """Yields a plan's rows on what else the stop of the users entails. The ``moving`` ones, by name, get a pin."""
    stopping = [user for user in users.services if user.replicas != 0]
    yield from log_facts([user.name for user in stopping if user.replicas])
    if with_guards:
        tasks = (task for user in stopping for task in relations(snapshot).tasks_of(user.id))
        yield from guard_facts(volumes_to_guard(users, tasks, snapshot))
    if names := [user.name for user in users.containers]:
        yield "unguarded", f"a container prune meanwhile would remove {listing(names, 8)}, as after docker stop"
    homes = {user.id: user.homes for user in stopping if user.name not in moving}
    staying = (service for service in snapshot.services.values() if service.id in homes)
    nodes = snapshot.nodes.values()
    constrained = [service for service in staying if needs_constraint(service.constraints, homes[service.id], nodes)]
    yield from constraint_facts(sorted(service.name for service in constrained))


async def downtime_warnings(users: DataUsers, inspector: Inspector) -> list[str]:
    specs_with_homes = []
    for user in users.services:
        if user.replicas:
            current = await inspector.service(user.id)
            specs_with_homes.append((current["Spec"], user.homes))
    return list(deploy_warnings(specs_with_homes, inspector.snapshot))


async def planned_steps(
    request: Request, users: DataUsers, inspector: Inspector, final: Callable[[Spec], Spec] | None = None
) -> tuple[list[ApiCall], list[ApiCall]]:
    """Returns the writes that stop the users and those that start them again, with their effects.

    Of the updates that start a service, only the last is listed.
    """
    snapshot = inspector.snapshot
    recorder = Recorder(inspector.engine)
    starts = []
    for user in users.services:
        current = await inspector.service(user.id)
        spec = current["Spec"]
        final_spec = final(released(spec)) if final else released(spec)
        effects = []
        if user.replicas != 0:
            held_spec = held(spec, request.short_name(), user.homes, snapshot.nodes.values())
            recorder.update("service", current, stopped(held_spec), user.name)
            effects += await _start_effects(user, snapshot, inspector)
        if final and (fields := changed_fields(spec, final_spec)):
            effects.append(PredictedEffect(Action.CHANGE, "service", user.name, user.id, fields=fields))
        if effects:
            if current.get("PreviousSpec") not in (None, spec):
                effects.append(_lost_rollback(user))
            starts.append(ApiCall("POST", f"/services/{segment(user.id)}/update", final_spec, effects=tuple(effects)))
    stopping = await predicted(recorder.compiled(request), inspector)
    stops = [_without_service_effects(step) for step in stopping.steps]
    for container in users.containers:
        stops.append(_container_step(container, Action.STOP, snapshot))
        starts.append(_container_step(container, Action.START, snapshot))
    return stops, starts


async def _start_effects(user: ServiceUser, snapshot: Snapshot, inspector: Inspector) -> list[PredictedEffect]:
    count = user.replicas or len(placed(relations(snapshot).tasks_of(user.id)))
    start = PredictedEffect(Action.START, "task", owner=user.name, count=count)
    return [start, *await volumes.of_new_tasks(snapshot.services[user.id], inspector)]


def _lost_rollback(user: ServiceUser) -> PredictedEffect:
    note = f"docker service rollback can no longer undo the last update of {user.name}"
    return PredictedEffect(Action.REMOVE, "previous spec", user.name, user.id, recoverable=True, note=note)


def _without_service_effects(stop: ApiCall) -> ApiCall:
    """What a stop changes in a service's spec is undone."""
    return replace(stop, effects=tuple(effect for effect in stop.effects if effect.kind != "service"))


def _container_step(container: ContainerUser, action: Action, snapshot: Snapshot) -> ApiCall:
    effect = PredictedEffect(action, "container", container.name, container.id, snapshot.node_name(container.node))
    return ApiCall("POST", f"/containers/{segment(container.id)}/{action}", effects=(effect,))
