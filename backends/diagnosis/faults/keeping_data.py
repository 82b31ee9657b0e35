"""The last step of every diagnosis: a fix must not separate a service from its data, or give the data two writers."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.lasting import overwrite_notes
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep
from backends.model import Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.nodes.cluster_api import Cluster
from backends.state.constraints import matching_nodes
from backends.state.data.advice import (
    can_leave_data,
    data_nodes,
    guarded,
    is_located,
    move_advice,
    unmounted_data,
    would_overlap,
)
from backends.state.data.stores import nodes_to_classify, stores_at_risk, stores_of
from backends.state.relations import relations
from backends.state.slots import stopping_tasks
from backends.util.wording import listing

if TYPE_CHECKING:
    from backends.diagnosis.faults.restarts import Restart


async def read_data(cluster: Cluster, services: Collection[Service], *, connects: bool, limit: float = 4.0) -> None:
    """Asks the nodes whether the services' data is shared and, with ``connects``, where it is, if that is unknown."""
    nodes = nodes_to_classify(services, cluster.snapshot)
    for _, data in (pair for one in services for pair in stores_at_risk(one, cluster.snapshot)):
        if connects and data.kind == "volume" and not data.has_history:
            nodes.update(data.unknown)
    if nodes:
        await cluster.read_storage(nodes, connects=connects, limit=limit)


def restarted_by(faults: Iterable[NetworkFault | None], snapshot: Snapshot) -> list[Service]:
    restarts = (_restart(step, snapshot) for fault in faults if fault for step in fault.fix.steps)
    return [one.service for one in restarts if one]


def fault_keeping_data(fault: NetworkFault, snapshot: Snapshot) -> NetworkFault:
    fix = keeping_data(fault.fix, snapshot)
    return fault if fix == fault.fix else replace(fault, fix=fix, evidence=(*fault.evidence, fix.warning))


def keeping_data(fix: Fix, snapshot: Snapshot) -> Fix:
    """Adds a pin to a fix, and says so. If a task could still miss its data, only a warning remains.

    Also says if a deploy tool will undo the fix.
    """
    if fix.keeps_data:
        return fix
    steps, notes, conditions = [], list[str](), [fix.condition] if fix.condition else []
    for step in fix.steps:
        line = step.command
        if restart := _restart(step, snapshot):
            if objection := _objection(restart, snapshot):
                return NO_FIX.warned(objection)
            conditions += _conditions(restart, snapshot)
            line, reasons = _amended(line, restart, snapshot)
            notes += reasons
        steps.append(replace(step, command=line))
    if FixEffect.STOP_ENGINE in fix.effects:
        notes.append(_restart_note(fix.node, snapshot))
    amended = replace(fix, steps=tuple(steps), keeps_data=True)
    overwrites = overwrite_notes(amended, snapshot)
    if conditions:
        return amended.only_after(*conditions, *overwrites)
    new = [note for note in (*notes, *overwrites) if note]
    return amended.warned(" ".join((fix.warning, *new)).strip()) if new else fix


def _restart(step: FixStep, snapshot: Snapshot) -> Restart | None:
    if step.effects != (FixEffect.REPLACE_TASKS,) and step.command.split()[1:3] != ["service", "scale"]:
        return None
    from backends.diagnosis.faults.restarts import restart_of  # start-up loads no change module

    restart = restart_of(step.command, snapshot)
    return restart if restart is not None and restart.service.mounts else None


def _homes(service: Service, snapshot: Snapshot) -> list[Node]:
    return [snapshot.nodes[id] for id in data_nodes(service, snapshot)]


def _is_local(service: Service, snapshot: Snapshot) -> bool:
    return any(data.sharing == "local" for _, data in stores_at_risk(service, snapshot))


def _where(service: Service, snapshot: Snapshot) -> str:
    names = listing(sorted(node.name for node in _homes(service, snapshot)))
    has = "has" if names and _is_local(service, snapshot) and is_located(service, snapshot) else "may have"
    return f"{service.name} {has} local data{names and f' on {names}'}"


def _conditions(restart: Restart, snapshot: Snapshot) -> Iterator[str]:
    """Yields what the user must do before the command is safe."""
    service, after = restart.service, restart.after
    if names := unmounted_data(service, after, snapshot):
        yield f"First make sure that {service.name} can do without the data in {listing(names)}."
    is_writer = any(not mount.read_only for mount, _ in stores_of(after, snapshot))
    is_stopped = service.is_stopped or service.replicas == 0
    if is_writer and is_stopped and stopping_tasks(relations(snapshot).tasks_of(service.id), snapshot.nodes):
        yield f"First wait until the old tasks of {service.name} have stopped, or two write to its data at once."
    constraints = after.constraints if restart.is_update else service.constraints
    eligible = [node.id for node in matching_nodes(snapshot.nodes.values(), constraints) if node.takes_tasks]
    for mount, data in stores_of(after, snapshot):
        if nodes := sorted(map(snapshot.node_name, data.lacking(mount, eligible))):
            yield f"First create the shared volume {data.name} on {listing(nodes, 3)}, or tasks get an empty one."


def _objection(restart: Restart, snapshot: Snapshot) -> str:
    """Says why a command must not be offered, if it excludes the nodes with the data."""
    service, constraints, homes = restart.service, restart.after.constraints, _homes(restart.service, snapshot)
    if not homes or constraints == service.constraints or matching_nodes(homes, constraints):
        return ""
    stores = (data for _, data in stores_at_risk(service, snapshot))
    if restart.chooses_node and not any(data.has_history for data in stores):
        return ""  # the rule has asked the nodes, and the snapshot knows no better
    return f"{_where(service, snapshot)}. {move_advice(service)}"


def _amended(line: str, restart: Restart, snapshot: Snapshot) -> tuple[str, list[str]]:
    """Returns the command with what it lacks, and sentences that say why.

    Storage that may be shared gets no constraint. The plan of ``--pin-data`` asks the nodes first.
    """
    from backends.change.service.pinning import constraint_for

    after, flags, notes = restart.after, list[str](), []
    if needs_plan := can_leave_data(after, snapshot):
        homes, where = _homes(after, snapshot), _where(after, snapshot)
        has_home = len(homes) == 1 and matching_nodes(homes, after.constraints) and is_located(after, snapshot)
        if not _is_local(after, snapshot):
            notes.append(f"{where}: --pin-data keeps it there, unless the storage turns out to be shared.")
        elif has_home and restart.is_update and (after.replicas or 0) <= 1:
            pin, needs_plan = constraint_for(homes[0], snapshot), False
            flags += "--constraint-add", pin, "--label-add", f"{PINNED_LABEL}={pin}"
            waits = "" if homes[0].takes_tasks else ", so its task waits for that node"
            notes.append(f"{where}: the constraint keeps it there{waits}.")
        else:
            notes.append(f"{where}: --pin-data keeps it there, or the plan says why it cannot.")
    may_reorder = restart.is_update and not {"update-order", "replicas"} & restart.flags.keys()
    if stops_first := may_reorder and would_overlap(after, snapshot):
        notes.append("With stop-first, two tasks do not write to its data at once.")
    return guarded(line, *flags, needs_plan=needs_plan, stops_first=stops_first), notes


def _restart_note(node: str, snapshot: Snapshot) -> str:
    ids = {
        task.service_id for task in snapshot.tasks.values() if task.is_up and snapshot.node_name(task.node_id) == node
    }
    names = sorted(one.name for one in snapshot.services.values() if one.id in ids and can_leave_data(one, snapshot))
    return f"First pin {listing(names)} to {node}: a task that starts elsewhere may lack its data." if names else ""
