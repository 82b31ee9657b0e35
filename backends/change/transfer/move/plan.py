"""Measures, checks and describes a move."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.cli.flags import OptionSet, Source
from backends.change.names import find_service, node_named
from backends.change.overrides.override import released
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.run.procedure import ProcedureVerb
from backends.change.run.reaching import reach
from backends.change.service import pinning
from backends.change.service.check import checked_service
from backends.change.steps import Compiled
from backends.change.transfer.anonymous import check_anonymous
from backends.change.transfer.marking import mark_step
from backends.change.transfer.move import run
from backends.change.transfer.move.checks import check_destination
from backends.change.transfer.move.scope import nodes_of, scope_of
from backends.change.transfer.move.state import MovedStore, MoveState, OldPlacement, kind_of
from backends.change.transfer.requests import Move
from backends.change.transfer.users import (
    Place,
    downtime_facts,
    find_users,
    guarded_nodes,
    helper_step,
    planned_steps,
    read_depends_on,
    return_problem,
    write_effects,
)
from backends.model import Kind, Node, Service, Snapshot
from backends.model.api import Engine
from backends.model.spec import Spec
from backends.model.storage import is_shared
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import estimate_seconds, obstacle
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
    if (service := find_service(inspector.snapshot, request.name)) is None:
        hint = did_you_mean(request.name, (each.name for each in inspector.snapshot.services.values()))
        raise refuse(f"service {request.name} not found", "SERVICE", hint)
    node = inspector.snapshot.nodes[node_named(inspector.snapshot, request.destination, "NODE")]
    chosen = node_named(inspector.snapshot, text, "from") if (text := request.options.text("from")) else ""
    await _read_history(service, chosen, inspector, cluster)
    services, sources = scope_of(service, inspector.snapshot, chosen)
    pin = pinning.constraint_for(node, inspector.snapshot)
    if not sources:
        command = command_line("docker service update --constraint-add", pin, service.name)
        raise refuse(f"{service.name} has no local data to move", "SERVICE", f"to place it, run {command}")
    if {*sources.values()}.union(*(nodes_of(each, inspector.snapshot) for each in services)) == {node.id}:
        return Compiled(request, ())
    engines = await reach(cluster, (node.id, *sources.values()), service.image)  # the destination needs it anyway
    stores, seconds = await _measured(request, sources, node, engines, inspector.snapshot, cluster)
    places = [Place(each.source, kind_of(each.name), each.name) for each in stores]
    replaced = [Place(node.id, kind_of(each.name), each.name) for each in stores if each.existed]
    users = await find_users(inspector, cluster, services, places, returns=False)
    if others := {*(await find_users(inspector, cluster, (), replaced, returns=False)).names} - {*users.names}:
        raise refuse(f"The copy on {node.name} is in use by {listing(sorted(others))}", "NODE", "stop that first")
    specs = {each.id: released((await inspector.service(each.id))["Spec"]) for each in services}
    state = MoveState(
        locks=users.locks,
        nodes=tuple({node.id, *sources.values()}),
        guarded=(node.id, *guarded_nodes(users, inspector.snapshot)),
        users=replace(users, places=tuple({*places, *(replace(place, node=node.id) for place in places)})),
        placements={spec["Name"]: _old_placement(spec, node) for spec in specs.values()},
        depends_on=await read_depends_on(users, inspector),
        stores=stores,
        spare_image=service.image,
        destination=node.id,
        destination_name=node.name,
        pin=pin,
        seconds=seconds + _RESTART,
    )
    warnings = [*_warnings(state, inspector.snapshot)]
    if not request.options.flag("skip-checks"):
        planned = [checked_service(state.moved(spec), id).service for id, spec in specs.items()]
        there = Inspector(inspector.snapshot, await cluster.engine_at(node.id))
        warnings += await check_destination(planned, node, [each.name for each in stores], there)
    stops, starts = await planned_steps(request, users, inspector, state.moved)
    await check_anonymous(stops, inspector.snapshot, cluster)
    starts = [step for step in starts if step.parsed.collection == "services"]
    writes = ((Place(node.id, kind_of(s.name), s.name), s.existed, s.replaces) for s in state.copied)
    copying = helper_step(*write_effects(writes, inspector.snapshot)), mark_step(node, (each.name for each in stores))
    return Compiled(request, (*stops, *copying, *starts), tuple(warnings), procedure=state)


async def _read_history(service: Service, chosen: str, inspector: Inspector, cluster: Cluster) -> None:
    """Fetches all tasks, and the nodes' volumes. Without a task, only the volumes tell where the data is."""
    snapshot = inspector.snapshot
    tasks = await fetch_tasks(cluster.engine, snapshot)
    inspector.snapshot = replace(snapshot, tasks=tasks, listed={**snapshot.listed, Kind.TASK: cluster.clock()})
    ready = [node.id for node in snapshot.nodes.values() if node.state == "ready"]
    if not chosen and not any(task.service_id == service.id and task.node_id for task in tasks.values()):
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
    stores, seconds, taken = [], 0.0, 0
    relayed = cluster.nodes is not None and not cluster.nodes.relay_service.served.isdisjoint(engines)
    for name, source_id in sources.items():
        source = NodeData(engines[source_id], name, snapshot.node_name(source_id))
        target = NodeData(engines[node.id], name, node.name, await source.definition())
        here, there = await asyncio.gather(source.measure(), target.measure())
        if not here.exists:
            holders = {copy.node_id for copy in store(snapshot, name).copies} - {source_id}
            known = f"; it is known to be on {listing(sorted(map(snapshot.node_name, holders)))}" if holders else ""
            message = f"{name} does not exist on {source.node}{known}"
            raise refuse(message, "from", "name the node that has it: --from NODE")
        if source_id == node.id:
            stores.append(MovedStore(name, source_id))
        elif not (there.entries and all(is_shared("", end.file_system) for end in (here, there))):
            if there.entries and not request.options.flag("replace"):
                data = store(snapshot, name)
                which = _COPIES.get(data.state_of(copy) if (copy := data.copy_on(node.id)) else "", "another copy")
                message = f"{node.name} already has {which} of {name}, with {size(there.bytes)}"
                raise refuse(message, "replace", f"--replace deletes it for the copy from {source.node}")
            free = None if there.free is None or request.options.flag("skip-checks") else max(0, there.free - taken)
            if problem := obstacle(here, replace(there, free=free)):
                raise refuse(f"{node.name} cannot take {name}: {problem}", "NODE", "fix that, or choose another node")
            stores.append(MovedStore(name, source_id, here.bytes, here.stream_bytes, there.exists, there.entries > 0))
            seconds, taken = seconds + estimate_seconds(here, relayed=relayed), taken + here.needed
    return tuple(stores), seconds


def _old_placement(spec: Spec, node: Node) -> OldPlacement:
    dropped = filter(pinning.names_node, pinning.conflicts(spec, node))
    return OldPlacement(tuple(pinning.constraints_of(spec)), pinning.pin_of(spec), tuple(dropped))


def _warnings(state: MoveState, snapshot: Snapshot) -> Iterator[str]:
    movers = [snapshot.services[user.id] for user in state.movers]
    for each in state.stores:
        used = {*copies_to_read(store(snapshot, each.name), movers, snapshot)} - {each.source}
        if where := listing(sorted(map(snapshot.node_name, used))):
            source = snapshot.node_name(each.source)
            yield f"{each.name} was last used on {where}. The copy from {source} lacks what was written there."
    for user in state.users.services:
        if problem := return_problem(user, snapshot):
            if user not in state.movers:
                raise refuse(problem, "", "make the node active first")
            yield f"If the move fails, {problem}."
        if user not in state.movers:
            yield f"{user.name} is stopped too, but does not move: it goes on using the old copy."
    for container in state.users.containers:
        yield f"The container {container.name} cannot move. It stays stopped, because it would use the old copy."
    sharing = {service.name: service for each in state.stores for service in store(snapshot, each.name).services}
    for name, service in sorted(sharing.items()):
        if service.is_job or has_finished(service, snapshot):
            noun = "job" if service.is_job else "finished service"
            yield f"The {noun} {name} is not pinned, since that would run it. Give it {state.pin} before its next run."
    if names := [service.name for service in movers if service.stack]:
        yield (
            f"A docker stack deploy, meanwhile or later, could start {listing(names, 8)} without the current data. "
            f"This line in the Compose file prevents that: {pinning.compose_line(state.pin)}"
        )
    for name, old in state.placements.items():
        if dropped := [text for text in old.dropped if text != old.pin]:
            yield f"{name} loses the constraint {listing(dropped)}. Replace it in the Compose file too."


def summary(request: Move, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Move {request.name} to {request.destination}"
    if compiled is None or compiled.procedure is None:
        same = f"{request.name} and its data are already on {request.destination}; nothing changes."
        return PlanSummary(title, (same,) if compiled else (), action="Move")
    state: MoveState = compiled.procedure
    there, total = state.destination_name, size(sum(each.size for each in state.copied))
    doing = f"Copies and verifies {total}, and pins" if state.copied else "Pins"
    main = [f"{doing} {listing([*state.placements], 8)} to {there}. The source is kept as an old copy."]
    if names := state.users.names:
        main.append(f"Stops {listing(names, 8)} for about {duration(round(state.seconds))}, plus start-up.")
    facts = [("copies", f"{s.name}, {size(s.size)}, from {snapshot.node_name(s.source)}") for s in state.copied]
    mounted = (pair for user in state.movers for pair in stores_of(snapshot.services[user.id], snapshot))
    for mount, each in mounted:
        if not any(f"{each.name}/".startswith(f"{moved.name}/") for moved in state.stores):
            why = "disposable" if each.disposable else "read-only" if mount.read_only else "shared"
            facts.append(("not copied", f"{each.name} ({why})"))
    failure = "it can only be finished once the copy is replaced" if state.replaces_own else "returns to the source"
    facts += downtime_facts(state.users, snapshot, state.placements)
    facts += [("on error", failure), ("Compose", pinning.compose_line(state.pin))]
    losses = tuple(f"What {each.name} now holds on {there} is deleted." for each in state.copied if each.replaces)
    return PlanSummary(title, tuple(main), action="Move", losses=losses, facts=(*dict.fromkeys(facts),))


def _undo(request: Move, compiled: Compiled, snapshot: Snapshot) -> Undo:
    if len(sources := {each.source for each in compiled.procedure.copied}) != 1:
        return Undo()
    options = OptionSet.of(Move.flags, {"replace": ("true",)})
    return Undo(Move(name=request.name, destination=snapshot.node_name(sources.pop()), options=options))


MOVE = ProcedureVerb(
    Move,
    plan=summary,
    sources=(Source.SERVICE, Source.NODE),
    needs=frozenset({Kind.SERVICE, Kind.TASK}),
    undo=_undo,
    state=MoveState,
    draft=draft,
    forward=run.forward,
    back=run.back,
    remaining=run.remaining,
)
