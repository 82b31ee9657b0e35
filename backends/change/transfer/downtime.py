"""Stops the users of some data, and starts them again where they were. Each step can be repeated after a kill."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from backends.change.overrides.applying import held, starting
from backends.change.overrides.interference import scale_warning, started_elsewhere
from backends.change.overrides.override import OverrideKind, holder, released
from backends.change.run.identity import digest
from backends.change.run.procedure import ProcedureRun
from backends.change.service.check import checked_service
from backends.change.service.pinning import constraints_of, pinned, with_constraints
from backends.change.service.stopping import is_stopped, started, stopped
from backends.change.stack_change import DependsOn
from backends.change.steps import ApiCall, filters, inspect, query, segment
from backends.change.transfer import old_tasks
from backends.change.transfer.old_tasks import STOP_MARGIN
from backends.change.transfer.passing_writers import node_time, writers_since
from backends.change.transfer.users import (
    DataUsers,
    ServiceUser,
    active_containers,
    is_reproducible,
    owner_name,
    placed,
    volumes_to_guard,
)
from backends.model import STOPPED_LABEL, Container
from backends.model.spec import Spec, forced, nested, replicas
from backends.state.data.advice import can_leave_data
from backends.state.exits import lacked_space
from backends.util.errors import BackendError
from backends.util.wording import duration, listing

#: Seconds between polls.
_POLL = 0.2
#: Seconds for Swarm to give a task a node.
_ASSIGN_TIMEOUT = 20.0
#: Seconds after which a task without a node, or not accepted by it, is stalled. A crash loop passes these states too.
_STALL = 3.0
_KILLED = "137"


async def stop(run: ProcedureRun, users: DataUsers) -> None:
    """Stops the users, and waits until no container uses their ``places``. Raises ``BackendError``."""
    await _guard(run, users)
    for user in users.services:
        spec = (await run.service(user.id)).get("Spec")
        has_moved = user.homes and {task.node_id for task in placed(await run.tasks(user.id))} - {*user.homes}
        if has_moved or not (digest(spec) == user.digest or (run.resumed and holder(spec))):
            raise BackendError(f"{user.name} has changed or moved since this was planned.")
    running = await _active(run, users)
    if users.names:
        run.progress(f"stopping {listing(users.names)}")
    for user in users.services:
        if user.replicas != 0:
            await hold(run, user)
    for container in reversed(users.containers):
        call = ApiCall("POST", f"/containers/{segment(container.id)}/stop", timeout=container.grace + STOP_MARGIN)
        await run.send(call, node=container.node)
    run.observed |= await _digests(run, users)
    await wait_for_exit(run, users)
    for node_id in {place.node for place in users.places}:
        run.observed[node_id] = await node_time(await run.cluster.engine_at(node_id))
    for node_id, exited in running:
        await warn_if_killed(run, owner_name(exited), node_id, exited.id)


async def warn_if_killed(run: ProcedureRun, name: str, node_id: str, container_id: str) -> None:
    with contextlib.suppress(BackendError):
        if await _exit_code(run, node_id, container_id) == _KILLED:
            run.warn(f"{name} did not stop within its grace period and was killed, as in a crash.")


async def _guard(run: ProcedureRun, users: DataUsers) -> None:
    tasks = [task for user in users.services for task in await run.tasks(user.id)]
    await run.guard(volumes_to_guard(users, tasks, run.prepared.snapshot))


async def hold(run: ProcedureRun, user: ServiceUser, change: Callable[[Spec], Spec] = lambda spec: spec) -> None:
    """Stops a service, confines it to its homes and applies ``change``. This is the safe way to edit a stopped one.

    Networks and ports are changed by a second update, once the old task has ended.
    """
    title = run.title
    nodes = await run.nodes()

    def holding(spec: Spec) -> Spec:
        if holder(spec) and replicas(spec) and user.replicas:  # it may have got only some of its replicas back
            spec = {**spec, "Mode": {"Replicated": {"Replicas": user.replicas}}}
        return stopped(held(change(released(spec)), title, user.homes, nodes))

    # Swarm deletes the tasks of a stopped service at any further update, and nothing then shows that one still runs.
    current = await run.spec(user.id)
    if current and not is_stopped(current) and _endpoint_settings(holding(current)) != _endpoint_settings(current):
        await hold(run, user)
        current = await run.spec(user.id)
    if current and is_stopped(current) and holding(current) != current:
        try:
            await old_tasks.wait_until_ended(run, user)
        except old_tasks.StillRunning as error:
            raise old_tasks.StillRunning(f"{user.name} was not changed: {error}") from None
    await run.update_service(user.id, holding)


def _endpoint_settings(spec: Spec) -> tuple[object, ...]:
    """If these change, Swarm updates the service once more by itself, to allocate its virtual IPs and ports."""
    return nested(spec, "TaskTemplate", "Networks"), spec.get("Networks"), spec.get("EndpointSpec")


async def wait_for_exit(run: ProcedureRun, users: DataUsers) -> None:
    limit = max((user.grace for user in users.services), default=0) + STOP_MARGIN
    deadline = run.clock.monotonic() + limit
    nodes = {place.node for place in users.places}
    while True:
        # A task that is being prepared has no container yet.
        left = [
            user.name
            for user in users.services
            if any(task.node_id in nodes and task.holds_resources for task in await run.tasks(user.id))
        ] or [container.name for _, container in await _active(run, users)]
        if not left:
            return
        if run.clock.monotonic() > deadline:
            raise BackendError(f"{listing(left)} did not stop within {duration(limit)}.")
        await run.clock.sleep(_POLL)


async def check_stopped(run: ProcedureRun, users: DataUsers) -> None:
    """Raises ``BackendError`` if someone has started or changed a user since ``stop``, or taken a lock."""
    await run.locks.confirm()
    by_id = {user.id: user.name for user in users.services} | {user.id: user.name for user in users.containers}
    changed = [by_id[id] for id, value in (await _digests(run, users)).items() if value != run.observed.get(id)]
    if changed := changed or [container.name for _, container in await _active(run, users)]:
        raise BackendError(f"Someone started or changed {listing(changed)} during the copy.")
    for node_id in sorted({place.node for place in users.places}):
        places = [place for place in users.places if place.node == node_id]
        if names := await writers_since(await run.cluster.engine_at(node_id), run.observed[node_id], places):
            raise BackendError(f"The container {listing(names)} may have written to the data during the copy.")


async def start_in_order(run: ProcedureRun, users: DataUsers, depends_on: DependsOn, so_far: str = "") -> None:
    """A service is started even if its dependency fails. Any ``BackendError`` starts with ``so_far``."""
    problems = []
    for stage in users.stages(depends_on):
        try:
            await _start(run, stage)
        except BackendError as error:
            problems.append(str(error))
    if problems:
        raise BackendError(" ".join((so_far, *problems)).lstrip())


async def _start(run: ProcedureRun, users: DataUsers) -> None:
    """Starts the held services and the containers, and ends the hold, even of a service that stays unhealthy.

    Raises ``BackendError`` after trying all. A service that could not be started stays held.
    """
    problems, unhealthy = await launch(run, users)
    for user in users.services:
        if user.id in unhealthy and await _roll_back(run, user):
            del unhealthy[user.id]
            not_started, still_unhealthy = await launch(run, DataUsers((user,)))
            problems |= not_started
            unhealthy |= still_unhealthy
    for user in users.services:
        if user.id in unhealthy and await _is_stalled(run, user):
            problems[user.id] = unhealthy.pop(user.id)
        if user.id not in problems:
            await release(run, [user], partial(_confined, run, user) if user.id in unhealthy else None)
    run.failures += unhealthy.values()
    if problems:
        raise BackendError(" ".join(problems.values()))


async def _roll_back(run: ProcedureRun, user: ServiceUser) -> bool:
    """Stops a failing service on the spec that a deploy has replaced meanwhile, if Swarm would have rolled back."""
    earlier = run.overrides.superseded.pop(user.id, None)
    spec = (await run.service(user.id)).get("Spec")
    if earlier is None or nested(spec, "UpdateConfig", "FailureAction") != "rollback":
        return False
    if nested(earlier, "TaskTemplate", "ContainerSpec") == nested(spec, "TaskTemplate", "ContainerSpec"):
        return False
    await hold(run, user, lambda _: released(earlier))
    run.failures.append(f"That update of {user.name} failed, and was rolled back, as its failure_action asks.")
    return True


async def _is_stalled(run: ProcedureRun, user: ServiceUser) -> bool:
    """Whether Swarm may never start a replica by itself, so that ``recover`` must do it.

    A node with a full disk loses the tasks that it is assigned. Releasing a service would strand a pending replica.
    """
    deadline = run.clock.monotonic() + _STALL
    while True:
        tasks = await run.tasks(user.id)
        active = [task for task in tasks if task.is_active]
        if all(task.state != "assigned" for task in active) and len({bool(task.node_id) for task in active}) < 2:
            return any(map(lacked_space, tasks)) and not (active and all(task.is_up for task in active))
        if run.clock.monotonic() > deadline:
            return True
        await run.clock.sleep(_POLL)


def _confined(run: ProcedureRun, user: ServiceUser, spec: Spec) -> Spec:
    """Swarm would retry a failing task on other nodes, where it may well start on an empty volume."""
    snapshot = run.cluster.snapshot
    homes = [node for node in snapshot.nodes.values() if node.id in user.homes]
    if not homes or not can_leave_data(checked_service(spec, user.id).service, snapshot):
        return spec
    run.warn(f"{user.name} is now constrained to {listing([node.name for node in homes])}, to keep it with its data.")
    if homes[1:]:
        return with_constraints(spec, constraints_of(held(spec, "", user.homes, snapshot.nodes.values())))
    return pinned(spec, homes[0], snapshot)


async def launch(run: ProcedureRun, users: DataUsers) -> tuple[dict[str, str], dict[str, str]]:
    """Starts the users, and waits for those that ran before.

    Returns a sentence by ID for each that was not started, and for each that did not become healthy.
    """
    problems: dict[str, str] = {}
    awaited: list[str] = []
    ended_earlier: set[str] = set()

    @contextlib.contextmanager
    def trying(id: str, name: str) -> Iterator[None]:
        try:
            yield
        except BackendError as error:
            problems[id] = f"{name} was not started: {error}"

    if users.names:
        run.progress(f"starting {listing(users.names)}")
    for user in users.services:
        with trying(user.id, user.name):
            if user.replicas != 0 and holder(spec := await run.spec(user.id)):
                if run.resumed and await _is_stalled(run, user):
                    if user.replicas and (count := replicas(spec) or 0) > user.replicas:
                        run.warn(scale_warning(user.name, count, user.replicas))
                    await hold(run, user)
                    spec = (await run.service(user.id)).get("Spec", spec)
                ended_earlier.update(task.id for task in await run.tasks(user.id) if not task.is_active)
                await _scale_up(run, _with_count(run, user, spec), spec)
                if user.was_up and not user.may_stay_short:
                    awaited.append(user.id)
            elif run.resumed and user.homes:
                run.failures += started_elsewhere(user.name, await run.tasks(user.id), user.homes, run.cluster.snapshot)
    for container in users.containers:
        with trying(container.id, container.name):
            await run.send(
                ApiCall("POST", f"/containers/{segment(container.id)}/start", missing_ok=True), node=container.node
            )
            if not await inspect(await run.cluster.engine_at(container.node), "containers", container.id):
                run.failures.append(
                    f"The container {container.name} was removed while it was stopped, as a prune does."
                )
    return problems, await run.wait(awaited, frozenset(ended_earlier))


def _with_count(run: ProcedureRun, user: ServiceUser, spec: Spec) -> ServiceUser:
    """A deploy may have asked for fewer replicas meanwhile, such as 0 for a service that it retires.

    More are not started: the hold would put them on the same data as the others.
    """
    count = str(nested(spec, "Labels", STOPPED_LABEL))
    if not (count.isdecimal() and user.replicas):
        return user
    if int(count) > user.replicas:
        run.warn(scale_warning(user.name, int(count), user.replicas))
    return replace(user, replicas=min(int(count), user.replicas))


async def release(
    run: ProcedureRun, services: Sequence[ServiceUser], final: Callable[[Spec], Spec] | None = None
) -> None:
    """Ends the hold. The spec is written twice, so that a rollback cannot restore a stopped or outdated one."""
    for user in services:
        await run.overrides.remove(user.id, OverrideKind.HOLD, final, always=final is not None)
        # The scheduler forgets a pending task that is older than its service's spec (swarmkit's ``noSuitableNode``).
        if {task.node_id for task in await run.tasks(user.id) if task.is_active} == {""}:
            await run.update_service(user.id, forced)


async def _scale_up(run: ProcedureRun, user: ServiceUser, spec: Spec) -> None:
    """Replicas on several nodes start one by one, each time with one more node allowed."""
    if is_stopped(spec):
        await old_tasks.wait_until_ended(run, user)
    if not user.replicas:
        return await run.update_service(user.id, started)
    title = run.title
    nodes = await run.nodes()
    by_slot = len(set(user.homes)) > 1 and len(user.homes) == user.replicas and is_reproducible(user.homes)

    def scaled(count: int, homes: Sequence[str], now: Spec) -> Spec:
        return starting(now, title, homes, nodes, count)

    for count in range(max(replicas(spec) or 0, 1 if by_slot else user.replicas), user.replicas + 1):
        homes = user.homes[:count] if by_slot else user.homes
        await run.update_service(user.id, partial(scaled, count, homes))
        found = await _assigned(run, user, min(count, len(homes)))
        if by_slot and found != homes:
            await run.update_service(user.id, partial(scaled, 0, homes))
            raise BackendError(f"Swarm did not place replica {count} on {run.cluster.snapshot.node_name(homes[-1])}.")


async def _assigned(run: ProcedureRun, user: ServiceUser, count: int) -> tuple[str, ...]:
    deadline = run.clock.monotonic() + _ASSIGN_TIMEOUT
    while True:
        tasks = (task for task in await run.tasks(user.id) if task.node_id and task.desired_state != "remove")
        nodes = {task.slot: task.node_id for task in sorted(tasks, key=lambda task: (task.slot, task.created or 0))}
        if len(nodes) >= count or run.clock.monotonic() > deadline:
            return tuple(nodes.values())
        await run.clock.sleep(_POLL)


async def _active(run: ProcedureRun, users: DataUsers) -> list[tuple[str, Container]]:
    return [
        (node_id, container)
        for node_id in sorted({place.node for place in users.places})
        for container in await active_containers(await run.cluster.engine_at(node_id), node_id, users)
    ]


async def _digests(run: ProcedureRun, users: DataUsers) -> dict[str, str]:
    """The previous spec and the start time also reveal a user that was started and stopped again."""
    digests = {}
    for user in users.services:
        digests[user.id] = digest([*map((await run.service(user.id)).get, ("Spec", "PreviousSpec"))])
    for container in users.containers:
        details = await inspect(await run.cluster.engine_at(container.node), "containers", container.id)
        digests[container.id] = digest(nested(details, "State", "StartedAt"))
    return digests


async def _exit_code(run: ProcedureRun, node_id: str, container_id: str) -> str:
    engine = await run.cluster.engine_at(node_id)
    if details := await inspect(engine, "containers", container_id):
        return str(nested(details, "State", "ExitCode"))
    # Swarm removes the containers of a service that is scaled down.
    wanted = query(since="1", until=await node_time(engine), filters=filters(container=[container_id], event=["die"]))
    return str(nested(await engine.call("GET", f"/events{wanted}"), "Actor", "Attributes", "exitCode"))
