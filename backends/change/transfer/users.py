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
        ours, theirs = PurePosixPath(self.name), PurePosixPath(name)
        return theirs.is_relative_to(ours) or (writable and theirs in ours.parents[:-1])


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
    grace: float = DEFAULT_GRACE
    digest: str = ""
    """Of the spec that the plan saw."""


@dataclass(frozen=True, slots=True)
class ContainerUser:
    id: str
    name: str
    node: str
    grace: float = DEFAULT_GRACE


@dataclass(frozen=True, slots=True)
class DataUsers:
    services: tuple[ServiceUser, ...] = ()
    containers: tuple[ContainerUser, ...] = ()
    """The running standalone containers."""
    places: tuple[Place, ...] = ()
    writers_only: bool = False

    @property
    def names(self) -> list[str]:
        """Those that are stopped and started again."""
        return [*(user.name for user in self.services if user.replicas != 0), *(user.name for user in self.containers)]

    @property
    def locks(self) -> tuple[str, ...]:
        owners = {user.stack or f"service {user.name}" for user in self.services}
        return tuple(sorted(owners | {f"{place.kind} {place.name}" for place in self.places}))

    def stages(self, depends_on: DependsOn) -> Iterator[DataUsers]:
        """Yields the users in groups, each of which must be healthy before the next one starts."""
        left, containers = self.services, self.containers
        while left or containers:
            waits = {(user.name, HEALTHY) for user in left}
            ready = tuple(user for user in left if waits.isdisjoint(depends_on.get(user.name, {}).items())) or left
            yield replace(self, services=ready, containers=containers)
            left, containers = tuple(user for user in left if user not in ready), ()


async def read_depends_on(users: DataUsers, inspector: Inspector) -> dict[str, dict[str, str]]:
    stacks = [await read_revisions(inspector.engine, name) for name in {user.stack for user in users.services} - {""}]
    return dict(item for revisions in stacks if revisions for item in revisions[-1].data.depends_on.items())


async def active_containers(engine: Engine, node_id: str, users: DataUsers) -> list[Container]:
    """Returns the node's containers that use one of the places now, without dnet-tui's helpers."""
    places = [place for place in users.places if place.node == node_id]
    return [
        each
        for each in await engine.list(Kind.CONTAINER)
        if isinstance(each, Container) and each.state in ("running", "paused", "restarting")
        if not each.name.startswith("dnet-tui-") or each.service_id
        if any(
            place.overlaps(mount.type, mount.name or mount.source, writable=not mount.read_only)
            for mount in each.mounts
            if not (mount.read_only and users.writers_only)
            for place in places
        )
    ]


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
    by_id, containers = {service.id: service for service in services if not service.is_job}, []
    engines = await reach(cluster, (place.node for place in users.places))
    for node_id, engine in engines.items():
        for container in await active_containers(engine, node_id, users):
            if not container.service_id:
                containers.append(await _container_user(engine, node_id, container))
            elif (owner := inspector.snapshot.services.get(container.service_id)) and not owner.is_job:
                by_id[owner.id] = owner
            else:
                raise refuse(f"{container.name} is using the data", "", "wait until it has ended")
    if by_id:
        inspector.snapshot = await with_fresh_tasks(cluster.engine, inspector.snapshot, by_id)
    listed = [
        _service_user(service, nested(await inspector.service(service.id), "Spec"), inspector.snapshot, [*engines])
        for service in sorted(by_id.values(), key=lambda service: service.name)
        if not has_finished(service, inspector.snapshot)
    ]
    for user in listed if returns else ():
        if problem := return_problem(user, inspector.snapshot):
            raise refuse(problem, "", "make the node active first")
    return replace(users, services=tuple(listed), containers=tuple(containers))


async def _container_user(engine: Engine, node_id: str, container: Container) -> ContainerUser:
    details = await inspect(engine, "containers", container.id)
    if nested(details, "HostConfig", "AutoRemove"):
        raise refuse(f"{container.name} uses the data, and a stop would remove it (--rm)", "", "stop it yourself first")
    return ContainerUser(
        container.id, container.name, node_id, max(DEFAULT_GRACE, nested(details, "Config", "StopTimeout") or 0)
    )


def placed(tasks: Iterable[Task]) -> list[Task]:
    """Returns the current tasks that have a node, in the order of their slots."""
    return sorted((t for t in tasks if t.node_id and t.is_desired and not t.is_over), key=lambda task: task.slot)


def _service_user(service: Service, spec: Spec | None, snapshot: Snapshot, data_nodes: Sequence[str]) -> ServiceUser:
    if spec is None:
        raise refuse(f"{service.name} has just been removed", "", "run the command again")
    refuse_if_held(service)
    tasks = placed(relations(snapshot).tasks_of(service.id))
    count = 0 if is_stopped(spec) else replicas(spec)
    homes = (tuple(task.node_id for task in tasks) or tuple(data_nodes)) if count else ()
    if count and any(mount.is_per_slot for mount in service.mounts):
        is_numbered = [task.slot for task in tasks] == [*range(1, len(tasks) + 1)]
        is_spread = len(tasks) == count and not nested(spec, "TaskTemplate", "Placement", "Preferences")
        if not (is_numbered and (len(set(homes)) == 1 or (is_spread and is_reproducible(homes)))):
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
        if (node := snapshot.nodes.get(task.node_id)) and node.availability != "active":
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
    named = [*(("service", s.name) for s in users.services), *(("container", c.name) for c in users.containers)]
    return tuple(PredictedEffect(Action.RESTART, kind, name, certain=False) for kind, name in named)


def guarded_nodes(users: DataUsers, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns the IDs of the nodes on which the users, or their data, may need a guard."""
    tasks = (task for user in users.services for task in relations(snapshot).tasks_of(user.id))
    return tuple({*volumes_in_use(tasks, snapshot), *(place.node for place in users.places if place.kind == "volume")})


def downtime_facts(users: DataUsers, snapshot: Snapshot, moving: Collection[str] = ()) -> Iterator[tuple[str, str]]:
    """Yields a plan's rows on what else the stop of the users entails. The ``moving`` ones, by name, get a pin."""
    stopping = [user for user in users.services if user.replicas != 0]
    yield from log_facts([user.name for user in stopping if user.replicas])
    tasks = (task for user in stopping for task in relations(snapshot).tasks_of(user.id))
    yield from guard_facts(volumes_in_use(tasks, snapshot))
    homes = {user.id: user.homes for user in stopping if user.name not in moving}
    staying = (service for service in snapshot.services.values() if service.id in homes)
    nodes = snapshot.nodes.values()
    held_names = (each.name for each in staying if needs_constraint(each.constraints, homes[each.id], nodes))
    yield from constraint_facts(sorted(held_names))


async def downtime_warnings(users: DataUsers, inspector: Inspector) -> list[str]:
    homes = [((await inspector.service(user.id))["Spec"], user.homes) for user in users.services if user.replicas]
    return [*deploy_warnings(homes, inspector.snapshot)]


async def planned_steps(
    request: Request, users: DataUsers, inspector: Inspector, final: Callable[[Spec], Spec] | None = None
) -> tuple[list[ApiCall], list[ApiCall]]:
    """Returns the writes that stop the users and those that start them again, with their effects.

    Of the updates that start a service, only the last is listed.
    """
    snapshot, recorder, starts = inspector.snapshot, Recorder(inspector.engine), []
    for user in users.services:
        current = await inspector.service(user.id)
        spec, effects = current["Spec"], []
        after = final(released(spec)) if final else released(spec)
        if user.replicas != 0:
            hold = held(spec, request.short_name(), user.homes, snapshot.nodes.values())
            recorder.update("service", current, stopped(hold), user.name)
            count = user.replicas or len(placed(relations(snapshot).tasks_of(user.id)))
            effects.append(PredictedEffect(Action.START, "task", owner=user.name, count=count))
            effects += await volumes.of_new_tasks(snapshot.services[user.id], inspector)
        if final and (fields := changed_fields(spec, after)):
            effects.append(PredictedEffect(Action.CHANGE, "service", user.name, user.id, fields=fields))
        if effects and current.get("PreviousSpec") not in (None, spec):
            lost = PredictedEffect(Action.REMOVE, "previous spec", user.name, user.id, recoverable=True)
            effects.append(
                replace(lost, note=f"docker service rollback can no longer undo the last update of {user.name}")
            )
        if effects:
            starts.append(ApiCall("POST", f"/services/{segment(user.id)}/update", after, effects=tuple(effects)))
    stops = [
        replace(step, effects=tuple(effect for effect in step.effects if effect.kind != "service"))  # those are undone
        for step in (await predicted(recorder.compiled(request), inspector)).steps
    ]
    for each in users.containers:
        for steps, action in ((stops, Action.STOP), (starts, Action.START)):
            effect = PredictedEffect(action, "container", each.name, each.id, snapshot.node_name(each.node))
            steps.append(ApiCall("POST", f"/containers/{segment(each.id)}/{action}", effects=(effect,)))
    return stops, starts
