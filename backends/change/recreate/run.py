"""Carries out, continues or undoes the update of a network. Each step looks at the swarm before it acts."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from backends.change.maintenance import steps
from backends.change.network.compile import new_network
from backends.change.overrides.interference import started_elsewhere
from backends.change.overrides.override import holder
from backends.change.recreate import tracing, wording
from backends.change.recreate.attachments import is_on
from backends.change.recreate.crossing import Crossing, NetworkRemoved, is_paused_by_others
from backends.change.recreate.settings import NetworkSettings
from backends.change.recreate.state import RecreateRun, RecreateState
from backends.change.run.executor import Step
from backends.change.run.outcome import id_of
from backends.change.run.procedure import ProcedureSteps
from backends.change.steps import ApiCall, inspect, segment
from backends.change.transfer import downtime, old_tasks
from backends.change.transfer.users import DataUsers, placed
from backends.model import Kind, Network
from backends.model.spec import nested
from backends.nodes.unprompted import unprompted_engine
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

#: Seconds for Swarm to give a network its subnet, and to let go of one that its last member has left.
_TIMEOUT = 30.0
#: How often the network is replaced while others keep creating it, removing it, or returning services to it.
_ATTEMPTS = 3


def procedure(state: RecreateState) -> ProcedureSteps[RecreateState]:
    """The temporary network stays until the new one has been tested, so that an undo has a way back."""
    sentences: list[str] = []
    return [
        Step("tracing the old network", _note_known_fault, is_done=state.has_begun),
        Step("guarding the volumes", _guard, is_done=state.committed),
        Step("moving to the temporary network, and recreating the original", _install_new, undo=_undo),
        Step("moving back", _move_back),
        Step("waiting for the services that were failing", _await_failing, is_done=state.committed),
        Step("tracing the new network", partial(_check, sentences), is_done=state.committed),
        Step("releasing the services, and removing the temporary network", partial(_conclude, sentences)),
    ]


async def _note_known_fault(run: RecreateRun) -> None:
    network = await _find(run, run.state.name)
    if network is None or network.id not in run.state.old_ids:
        raise BackendError(f"{run.state.name} has been removed or recreated since this was planned.")
    result = await tracing.trace(run, network)
    run.save(has_begun=True, known_fault=result.fault)


async def _guard(run: RecreateRun) -> None:
    await run.guard(run.state.volumes)


async def _notice_strays(run: RecreateRun) -> None:
    """A deploy after a kill may have started a service elsewhere. It stays there, with its new writes.

    That deploy may also have started it beside the task that was stopping.
    """
    users = []
    strays = list(run.state.strays)
    for user in run.state.stopping.services:
        tasks = await run.tasks(user.id)
        sentences = started_elsewhere(user.name, tasks, user.homes, run.cluster.snapshot) if user.homes else []
        strays += [*sentences, *await old_tasks.doubled_containers(run, user)]
        users.append(replace(user, homes=tuple(task.node_id for task in placed(tasks))) if sentences else user)
    run.try_save(stopping=DataUsers(tuple(users)), strays=tuple(strays))
    run.failures += [sentence for sentence in dict.fromkeys(strays) if sentence not in run.failures]


async def _install_new(run: RecreateRun) -> None:
    if run.resumed:
        await _notice_strays(run)
    if not run.state.committed:
        await _install(run, run.state.new, is_undo=False)


async def _move_back(run: RecreateRun) -> None:
    run.save(phase="moving back to the new network")
    network = await _require(run, run.state.name)
    check = None if run.state.committed else partial(tracing.require_working, run, network)
    await Crossing(run, await _temporary(run), network, once_joined=check).carry_out()


async def _temporary(run: RecreateRun) -> Network:
    """If a prune has removed it, stopped containers may still refer to it by name."""
    name = run.state.temporary.name
    return await _find(run, name) or Network(id=name, name=name, scope="swarm")


async def _await_failing(run: RecreateRun) -> None:
    """The new network may be what they lacked. One that stays unhealthy is no reason for an undo."""

    async def all_run() -> bool:
        snapshot = await steps.read_swarm(run.cluster)
        services = [snapshot.services[id] for id in ids if id in snapshot.services]
        running = Counter(task.service_id for task in snapshot.tasks.values() if task.is_up)
        short[:] = sorted(service.name for service in services if running[service.id] < service.desired)
        return not short

    ids = run.state.service_ids & set(run.state.failing)
    short: list[str] = []
    if ids and not await _becomes_true(run, all_run):
        run.warn(f"Still not running all tasks, as before: {listing(short, 8)}. See dnet-tui why.")


async def _check(sentences: list[str], run: RecreateRun) -> None:
    result = await tracing.require_working(run, await _require(run, run.state.name))
    if result.fault:
        run.failures.append(f"The trace fails as it did before: {result.message}")
    else:
        sentences.append(wording.traced(result))
    run.save(committed=True, phase="removing the temporary network")


async def _conclude(sentences: list[str], run: RecreateRun) -> str:
    await downtime.release(run, run.state.stopping.services)
    await _remove_temporary(run)
    return " ".join((wording.updated(run.state), *sentences, wording.compose_advice(run.state))).strip()


async def _undo(run: RecreateRun) -> str:
    state = run.state
    if not state.has_begun:
        return "Nothing was changed."
    if run.resumed:
        await _notice_strays(run)
    for _ in range(_ATTEMPTS - 1):
        with contextlib.suppress(NetworkRemoved):  # the services may be down, so it does not give up at once
            await _return_to_old(run)
            break
    else:
        await _return_to_old(run)
    held = [user for user in run.state.stopping.services if holder(await run.spec(user.id))]
    await downtime.start_in_order(run, DataUsers(tuple(held)), state.depends_on)
    await _remove_temporary(run)
    return f"{state.name} has its old settings."


async def _return_to_old(run: RecreateRun) -> None:
    await _install(run, run.state.old, is_undo=True)
    await Crossing(run, await _temporary(run), await _require(run, run.state.name), is_undo=True).carry_out()


async def _install(run: RecreateRun, settings: NetworkSettings, *, is_undo: bool) -> None:
    """Makes the name refer to a network with ``settings``. The members of another one move to the temporary network."""
    for _ in range(_ATTEMPTS * 2):
        present = await _find(run, settings.name)
        wanted_ids = run.state.old_ids if is_undo else (run.state.new_id,)
        if present is None:
            await _create_named(run, settings, is_undo=is_undo)
        elif present.id in wanted_ids:
            if settings.subnets:  # the old one may never have had one
                await _await_subnet(run, settings.name)
            return
        else:
            await _vacate(run, present, is_undo=is_undo)
    raise BackendError(f"Someone keeps creating or using {settings.name}.", hint="Try again later.")


async def _create_named(run: RecreateRun, settings: NetworkSettings, *, is_undo: bool) -> None:
    await _require_forgotten(run)
    try:
        id = await _create(run, settings)
    except BackendError:
        if await _find(run, settings.name) is None:
            raise
        return  # a deploy was first
    if is_undo:
        run.try_save(old_ids=(*run.state.old_ids, id))
    else:
        run.try_save(new_id=id)


async def _vacate(run: RecreateRun, network: Network, *, is_undo: bool) -> None:
    """Moves the members to the temporary network, and removes ``network`` unless a deploy has returned one to it."""
    if run.state.has_members:
        if await _find(run, run.state.temporary.name) is None:
            await _create(run, run.state.temporary)
        await _await_subnet(run, run.state.temporary.name)
        temporary = await _require(run, run.state.temporary.name)
        await Crossing(run, network, temporary, is_undo=is_undo).carry_out()
    await run.locks.confirm()
    run.try_save(phase=f"recreating {network.name}")
    await _remove(run, network)


async def _remove_temporary(run: RecreateRun) -> None:
    """Each spec is written once more, since a rollback to the previous one would need the temporary network."""
    state = run.state
    if temporary := await _find(run, state.temporary.name):
        for id in set(state.rolling) & set(state.written):
            service = await run.service(id)
            if is_on(service.get("PreviousSpec") or {}, temporary) and not is_paused_by_others(service):
                await run.update_service(id, lambda spec: spec, always=True)
        await _remove(run, temporary)
    if await _find(run, state.temporary.name):
        raise BackendError(f"{state.temporary.name} was not removed, because a service uses it.")


async def _find(run: RecreateRun, name: str) -> Network | None:
    networks = await run.cluster.engine.list(Kind.NETWORK)
    named = (each for each in networks if isinstance(each, Network) and each.is_swarm and each.name == name)
    return next((network for network in named if network.id not in run.state.removed_ids), None)


async def _require(run: RecreateRun, name: str) -> Network:
    network = await _find(run, name)
    if network is None:
        raise NetworkRemoved(name)
    return network


async def _create(run: RecreateRun, settings: NetworkSettings) -> str:
    run.progress(f"creating {settings.name}")
    body = new_network(settings.request, run.cluster.engine.api_version)
    outcome = await run.send(ApiCall("POST", "/networks/create", body))
    return id_of(outcome.responses[-1])


async def _await_subnet(run: RecreateRun, name: str) -> None:
    """Swarm accepts a subnet that it cannot allocate, and then leaves the network without one."""

    async def has_subnet() -> bool:
        return bool((await _require(run, name)).subnets)

    if not await _becomes_true(run, has_subnet):
        raise BackendError(f"Swarm gave {name} no subnet. It may overlap another network.")


async def _remove(run: RecreateRun, network: Network) -> None:
    """Leaves it if a service uses it. Swarm also refuses for a moment after the last container has left."""
    run.progress(f"removing {network.name}")
    deadline = run.clock.monotonic() + _TIMEOUT
    while True:
        try:
            await run.send(ApiCall("DELETE", f"/networks/{segment(network.id)}", missing_ok=True))
            break
        except BackendError:
            if await _is_in_a_spec(run, network):
                return
            if run.clock.monotonic() > deadline:
                raise
        await run.clock.sleep(1.0)
    run.try_save(removed_ids=(*run.state.removed_ids, network.id))


async def _require_forgotten(run: RecreateRun) -> None:
    """A node that keeps its copy of a removed network would attach new tasks to it, since it looks it up by name."""
    for node_id in run.cluster.snapshot.connected_nodes:
        if not await _becomes_true(run, partial(_has_forgotten, run, node_id)):
            node = run.cluster.snapshot.node_name(node_id)
            hint = f"There, {command_line('docker network inspect', run.state.name)} shows what keeps it."
            raise BackendError(f"{node} still has its copy of the removed {run.state.name}.", hint=hint)


async def _is_in_a_spec(run: RecreateRun, network: Network) -> bool:
    snapshot = await steps.read_swarm(run.cluster, kinds=(Kind.SERVICE,))
    return any(each.target == network.id for service in snapshot.services.values() for each in service.networks)


async def _has_forgotten(run: RecreateRun, node_id: str) -> bool:
    """A node that does not answer is not waited for: the trace tests the result."""
    state = run.state
    with contextlib.suppress(BackendError):
        engine = await unprompted_engine(run.cluster, node_id)
        for id in {*state.old_ids, *state.removed_ids}:
            if nested(await inspect(engine, "networks", id), "Name") == state.name:
                return False
    return True


async def _becomes_true(run: RecreateRun, condition: Callable[[], Awaitable[bool]]) -> bool:
    deadline = run.clock.monotonic() + _TIMEOUT
    while not await condition():
        if run.clock.monotonic() > deadline:
            return False
        await run.clock.sleep(steps.POLL)
    return True
