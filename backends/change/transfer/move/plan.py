"""Measures, checks and describes a move, and decides how an interrupted one can be recovered."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, did_you_mean, refuse
from backends.change.cli.flags import OptionSet, Source
from backends.change.effects import Action, PredictedEffect
from backends.change.names import find_service, node_named
from backends.change.overrides.override import released
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.run.procedure import ProcedureVerb, Remaining
from backends.change.run.reaching import reach
from backends.change.service import pinning
from backends.change.service.check import checked_service
from backends.change.steps import ApiCall, Compiled
from backends.change.transfer.anonymous import check_anonymous
from backends.change.transfer.marking import mark_step
from backends.change.transfer.move import consent, run
from backends.change.transfer.move.checks import check_destination
from backends.change.transfer.move.scope import nodes_of, scope_of
from backends.change.transfer.move.state import MovedStore, MovePhase, MoveState, OldPlacement, kind_of
from backends.change.transfer.requests import Move
from backends.change.transfer.users import (
    DataUsers,
    Place,
    downtime_facts,
    find_users,
    guarded_nodes,
    helper_step,
    planned_steps,
    read_depends_on,
    restart_effects,
    return_problem,
    write_effects,
)
from backends.model import Kind, Node, Service, Snapshot
from backends.model.api import Engine
from backends.model.spec import Spec
from backends.model.storage import is_shared
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement, estimate_seconds, obstacle
from backends.state.constraints import compose_line
from backends.state.data.current import copies_to_read
from backends.state.data.stores import store, stores_of
from backends.state.fresh_tasks import fetch_tasks
from backends.state.slots import has_finished
from backends.util.quoting import command_line
from backends.util.wording import duration, listing, size

#: Seconds that Swarm usually needs to stop and start a task, without the program's own start-up.
_RESTART = 5.0
_COPIES = {"old": "an old copy", "current": "the current copy", "left behind": "the left-behind copy"}


async def draft(request: Move, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    if not inspector.snapshot.is_manager:
        raise refuse("This node is not a swarm manager", "", "connect to a manager")
    service = _service_named(request.name, inspector.snapshot)
    node = inspector.snapshot.nodes[node_named(inspector.snapshot, request.destination, "NODE")]
    chosen_name = request.options.text("from")
    chosen = node_named(inspector.snapshot, chosen_name, "from") if chosen_name else ""
    await _read_history(service, chosen, inspector, cluster)
    services, sources = scope_of(service, inspector.snapshot, chosen)
    pin = pinning.constraint_for(node, inspector.snapshot)
    if not sources:
        command = command_line("docker service update --constraint-add", pin, service.name)
        raise refuse(f"{service.name} has no local data to move", "SERVICE", f"to place it, run {command}")
    if _is_all_on(node, services, sources, inspector.snapshot):
        return Compiled(request, ())
    if not request.options.flag(consent.FLAG):
        consent.require_consent(services, node, pin, inspector.snapshot)

    engines = await reach(cluster, (node.id, *sources.values()), service.image)  # the destination needs it anyway
    stores, seconds = await _measured(request, sources, node, engines, inspector.snapshot, cluster)
    places = [_place(moved, moved.source) for moved in stores]
    users = await find_users(inspector, cluster, services, places, returns=False)
    await _check_replaced_unused(stores, node, users, inspector, cluster)
    specs = await _released_specs(services, inspector)
    state = MoveState(
        locks=users.locks,
        nodes=tuple({node.id, *sources.values()}),
        guarded=(node.id, *guarded_nodes(users, inspector.snapshot)),
        users=replace(users, places=tuple({*places, *(replace(place, node=node.id) for place in places)})),
        placements={each.name: _old_placement(each, specs[each.id], node, inspector.snapshot) for each in services},
        depends_on=await read_depends_on(users, inspector),
        stores=stores,
        spare_image=service.image,
        destination=node.id,
        destination_name=node.name,
        pin=pin,
        seconds=seconds + _RESTART,
        tool_steps=consent.tool_steps(services, node, pin, inspector.snapshot),
    )

    _check_staying_can_return(state, inspector.snapshot)
    warnings = list(_warnings(state, inspector.snapshot))
    if not request.options.flag("skip-checks"):
        planned = [checked_service(state.moved(spec), id).service for id, spec in specs.items()]
        destination_inspector = Inspector(inspector.snapshot, await cluster.engine_at(node.id))
        warnings += await check_destination(planned, node, [moved.name for moved in stores], destination_inspector)
    stops, starts = await planned_steps(request, users, inspector, state.moved)
    await check_anonymous(stops, inspector.snapshot, cluster)
    service_starts = [step for step in starts if step.parsed.collection == "services"]
    steps = (*stops, *_copy_steps(state, node, inspector.snapshot), *service_starts)
    return Compiled(request, steps, tuple(warnings), procedure=state)


def _service_named(name: str, snapshot: Snapshot) -> Service:
    service = find_service(snapshot, name)
    if service is None:
        hint = did_you_mean(name, (known.name for known in snapshot.services.values()))
        raise refuse(f"service {name} not found", "SERVICE", hint)
    return service


def _is_all_on(node: Node, services: Sequence[Service], sources: Mapping[str, str], snapshot: Snapshot) -> bool:
    """Whether the data and all tasks are on ``node``."""
    node_ids = set(sources.values())
    for service in services:
        node_ids |= nodes_of(service, snapshot)
    return node_ids == {node.id}


def _place(moved: MovedStore, node_id: str) -> Place:
    return Place(node_id, kind_of(moved.name), moved.name)


async def _check_replaced_unused(
    stores: Sequence[MovedStore], node: Node, stopping: DataUsers, inspector: Inspector, cluster: Cluster
) -> None:
    """Refuses if a copy on the destination is used by something that the move does not stop."""
    replaced = [_place(moved, node.id) for moved in stores if moved.existed]
    users = await find_users(inspector, cluster, (), replaced, returns=False)
    if others := set(users.names) - set(stopping.names):
        raise refuse(f"The copy on {node.name} is in use by {listing(sorted(others))}", "NODE", "stop that first")


def _check_staying_can_return(state: MoveState, snapshot: Snapshot) -> None:
    for user in state.users.services:
        problem = return_problem(user, snapshot)
        if problem and user not in state.movers:
            raise refuse(problem, "", "make the node active first")


async def _released_specs(services: Sequence[Service], inspector: Inspector) -> dict[str, Spec]:
    specs = {}
    for service in services:
        current = await inspector.service(service.id)
        specs[service.id] = released(current["Spec"])
    return specs


def _copy_steps(state: MoveState, node: Node, snapshot: Snapshot) -> tuple[ApiCall, ApiCall]:
    writes = [(_place(moved, node.id), moved.existed, moved.replaces) for moved in state.copied]
    copying = helper_step(*write_effects(writes, snapshot))
    marking = mark_step(node, (moved.name for moved in state.stores))
    return copying, marking


async def _read_history(service: Service, chosen: str, inspector: Inspector, cluster: Cluster) -> None:
    """Fetches all tasks, and the nodes' volumes. Without a task, only the volumes tell where the data is."""
    snapshot = inspector.snapshot
    tasks = await fetch_tasks(cluster.engine, snapshot)
    inspector.snapshot = replace(snapshot, tasks=tasks, listed={**snapshot.listed, Kind.TASK: cluster.clock()})
    ready = [node.id for node in snapshot.nodes.values() if node.state == "ready"]
    has_placed_task = any(task.service_id == service.id and task.node_id for task in tasks.values())
    if not chosen and not has_placed_task:
        await reach(cluster, ready, service.image)
    elif cluster.nodes is not None and cluster.nodes.relay_service.automatic:
        return  # the relay service starts only where it is needed
    await inspector.read_stores((), ready)


async def _measured(
    request: Move,
    sources: Mapping[str, str],
    node: Node,
    engines: Mapping[str, Engine],
    snapshot: Snapshot,
    cluster: Cluster,
) -> tuple[tuple[MovedStore, ...], float]:
    """Returns the stores that are not on shared storage, and the seconds that copying them may take."""
    stores = []
    seconds = 0.0
    bytes_taken = 0
    relayed = cluster.nodes is not None and not cluster.nodes.relay_service.served.isdisjoint(engines)
    for name, source_id in sources.items():
        source = NodeData(engines[source_id], name, snapshot.node_name(source_id))
        target = NodeData(engines[node.id], name, node.name, await source.definition())
        at_source, at_target = await asyncio.gather(source.measure(), target.measure())
        if not at_source.exists:
            raise _missing_source(name, source_id, snapshot)
        if source_id == node.id:
            stores.append(MovedStore(name, source_id))
        elif not _is_shared_storage(at_source, at_target):
            replaces = at_target.entries > 0
            if replaces and not request.options.flag("replace"):
                raise _occupied_target(name, source_id, node, at_target, snapshot)
            free = None
            if at_target.free is not None and not request.options.flag("skip-checks"):
                free = max(0, at_target.free - bytes_taken)
            if problem := obstacle(at_source, replace(at_target, free=free)):
                raise refuse(f"{node.name} cannot take {name}: {problem}", "NODE", "fix that, or choose another node")
            stores.append(
                MovedStore(name, source_id, at_source.bytes, at_source.stream_bytes, at_target.exists, replaces)
            )
            seconds += estimate_seconds(at_source, relayed=relayed)
            bytes_taken += at_source.needed
    return tuple(stores), seconds


def _is_shared_storage(at_source: Measurement, at_target: Measurement) -> bool:
    return at_target.entries > 0 and is_shared("", at_source.file_system) and is_shared("", at_target.file_system)


def _missing_source(name: str, source_id: str, snapshot: Snapshot) -> BadCommand:
    message = f"{name} does not exist on {snapshot.node_name(source_id)}"
    if holders := {copy.node_id for copy in store(snapshot, name).copies} - {source_id}:
        message += f"; it is known to be on {listing(sorted(map(snapshot.node_name, holders)))}"
    return refuse(message, "from", "name the node that has it: --from NODE")


def _occupied_target(name: str, source_id: str, node: Node, at_target: Measurement, snapshot: Snapshot) -> BadCommand:
    data = store(snapshot, name)
    copy = data.copy_on(node.id)
    copy_state = data.state_of(copy) if copy else ""
    which_copy = _COPIES.get(copy_state, "another copy")
    message = f"{node.name} already has {which_copy} of {name}, with {size(at_target.bytes)}"
    return refuse(message, "replace", f"--replace deletes it for the copy from {snapshot.node_name(source_id)}")


def _old_placement(service: Service, spec: Spec, node: Node, snapshot: Snapshot) -> OldPlacement:
    dropped = [text for text in pinning.conflicts(spec, node) if consent.is_replaced_by_pin(text, service, snapshot)]
    return OldPlacement(tuple(pinning.constraints_of(spec)), pinning.pin_of(spec), tuple(dropped))


def _warnings(state: MoveState, snapshot: Snapshot) -> Iterator[str]:
    movers = [snapshot.services[user.id] for user in state.movers]
    yield from consent.tool_warnings(movers, snapshot.nodes[state.destination], state.pin, snapshot)
    yield from _stale_source_warnings(state, movers, snapshot)
    yield from _user_warnings(state, snapshot)
    yield from _one_shot_warnings(state, snapshot)
    yield from _compose_warnings(state, movers)


def _stale_source_warnings(state: MoveState, movers: Sequence[Service], snapshot: Snapshot) -> Iterator[str]:
    for moved in state.stores:
        last_used = set(copies_to_read(store(snapshot, moved.name), movers, snapshot)) - {moved.source}
        if where := listing(sorted(map(snapshot.node_name, last_used))):
            source = snapshot.node_name(moved.source)
            yield f"{moved.name} was last used on {where}. The copy from {source} lacks what was written there."


def _user_warnings(state: MoveState, snapshot: Snapshot) -> Iterator[str]:
    for user in state.users.services:
        if user not in state.movers:
            yield f"{user.name} is stopped too, but does not move: it goes on using the old copy."
        elif problem := return_problem(user, snapshot):
            yield f"If the move fails, {problem}."
    for container in state.users.containers:
        yield f"The container {container.name} cannot move. It stays stopped, because it would use the old copy."


def _one_shot_warnings(state: MoveState, snapshot: Snapshot) -> Iterator[str]:
    sharing = {service.name: service for moved in state.stores for service in store(snapshot, moved.name).services}
    for name, service in sorted(sharing.items()):
        if service.is_job or has_finished(service, snapshot):
            noun = "job" if service.is_job else "finished service"
            yield f"The {noun} {name} is not pinned, since that would run it. Give it {state.pin} before its next run."


def _compose_warnings(state: MoveState, movers: Sequence[Service]) -> Iterator[str]:
    has_own_file = not state.tool_steps
    if has_own_file and (names := [service.name for service in movers if service.stack]):
        yield (
            f"A docker stack deploy, meanwhile or later, could start {listing(names, 8)} without the current data. "
            f"This line in the Compose file prevents that: {compose_line(state.pin)}"
        )
    for name, old in state.placements.items():
        if dropped := [text for text in old.dropped if text != old.pin]:
            advice = " Replace it in the Compose file too." if has_own_file else ""
            yield f"{name} loses the constraint {listing(dropped)}.{advice}"


def summary(request: Move, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Move {request.name} to {request.destination}"
    state = compiled.state(MoveState) if compiled else None
    if state is None:
        unchanged = f"{request.name} and its data are already on {request.destination}; nothing changes."
        return PlanSummary(title, (unchanged,) if compiled else (), action="Move")
    destination = state.destination_name
    total_bytes = sum(moved.size for moved in state.copied)
    doing = f"Copies and verifies {size(total_bytes)}, and pins" if state.copied else "Pins"
    main = [f"{doing} {listing(list(state.placements), 8)} to {destination}. The source is kept as an old copy."]
    if names := state.users.names:
        main.append(f"Stops {listing(names, 8)} for about {duration(round(state.seconds))}, plus start-up.")
    replaced = [moved.name for moved in state.copied if moved.replaces]
    losses = tuple(f"What {name} now holds on {destination} is deleted." for name in replaced)
    facts = tuple(dict.fromkeys(_facts(state, snapshot)))
    return PlanSummary(title, tuple(main), action="Move", losses=losses, facts=facts)


def _facts(state: MoveState, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    for moved in state.copied:
        yield "copies", f"{moved.name}, {size(moved.size)}, from {snapshot.node_name(moved.source)}"
    for text in _not_copied(state, snapshot):
        yield "not copied", text
    yield from downtime_facts(state.users, snapshot, state.placements)
    if state.replaces_own:
        yield "on error", "it can only be finished once the copy is replaced"
    else:
        yield "on error", "returns to the source"
    if not state.tool_steps:
        yield "Compose", compose_line(state.pin)


def _not_copied(state: MoveState, snapshot: Snapshot) -> Iterator[str]:
    for user in state.movers:
        for mount, data in stores_of(snapshot.services[user.id], snapshot):
            is_moved = any(f"{data.name}/".startswith(f"{moved.name}/") for moved in state.stores)
            if not is_moved:
                if data.disposable:
                    yield f"{data.name} (disposable)"
                elif mount.read_only:
                    yield f"{data.name} (read-only)"
                else:
                    yield f"{data.name} (shared)"


def _undo(request: Move, compiled: Compiled, snapshot: Snapshot) -> Undo:
    state = compiled.state(MoveState)
    sources = {moved.source for moved in state.copied} if state else set()
    if len(sources) != 1:
        return Undo()
    options = OptionSet.of(Move.flags, {"replace": ("true",)})
    return Undo(Move(name=request.name, destination=snapshot.node_name(sources.pop()), options=options))


def remaining(state: MoveState, undo: bool) -> Remaining | str:
    names = listing([*state.placements])
    there = state.destination_name
    effects = restart_effects(state.users)
    if undo:
        copy = f"keeps the copy on {there}" if state.started else f"removes any partial copy from {there}"
        lines = [f"Returns {names} to the original data, and {copy}."]
        if state.phase == MovePhase.STARTING:
            lines.append(f"If everything already runs on {there}, finishes the move instead, to keep its new writes.")
        loss = f"Anything that was written on {there} stays behind in the copy there."
        return Remaining(tuple(lines), effects, (loss,) if state.started else ())
    if state.has_abandoned_copy:
        return (
            f"This change can only be undone: the copy on {there} may have writes that the original lacks. "
            "The undo keeps both copies. To delete that one afterwards, move again with --replace."
        )
    if state.phase in (MovePhase.SWITCHING, MovePhase.STARTING):
        return Remaining((f"Pins {names} to the verified copy on {there}, and waits until healthy.",), effects)
    lost = [store.name for store in state.copied if store.replaces]
    return Remaining(
        (f"Stops {names}, copies the data to {there} again, and continues the move.",),
        (*effects, *(PredictedEffect(Action.REMOVE, kind_of(name), name, node=there, replaced=True) for name in lost)),
        tuple(f"What {name} now holds on {there} is deleted." for name in lost),
    )


MOVE = ProcedureVerb(
    Move,
    plan=summary,
    sources=(Source.SERVICE, Source.NODE),
    needs=frozenset({Kind.SERVICE, Kind.TASK}),
    undo=_undo,
    state=MoveState,
    draft=draft,
    procedure=run.procedure,
    remaining=remaining,
    finishes_after_undo=True,
)
