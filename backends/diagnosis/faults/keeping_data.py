"""The last step of every diagnosis: a fix must not separate a service from its data, or give the data two writers."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import structs

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep
from backends.model import Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.nodes.cluster_api import Cluster
from backends.state.constraints import matching_nodes
from backends.state.data.advice import (
    advised,
    can_leave_data,
    data_nodes,
    move_advice,
    stores_at_risk,
    unmounted_data,
)
from backends.util import quoting
from backends.util.wording import listing

if TYPE_CHECKING:
    from backends.diagnosis.faults.restarts import Restart


async def read_unchecked(cluster: Cluster, faults: Iterable[NetworkFault | None]) -> None:
    """Asks the connected nodes whether the data of the services that the fixes restart is on shared storage."""
    snapshot = cluster.snapshot
    restarts = (_restart(step, snapshot) for fault in faults if fault for step in fault.fix.steps)
    stores = (data for one in restarts if one for data in stores_at_risk(one.service, snapshot))
    if nodes := {id for data in stores if data.sharing == "unknown" for id in data.witnesses(snapshot)}:
        await cluster.read_storage(nodes, connects=False)


def fault_keeping_data(fault: NetworkFault, snapshot: Snapshot) -> NetworkFault:
    fix = keeping_data(fault.fix, snapshot)
    return fault if fix == fault.fix else replace(fault, fix=fix, evidence=(*fault.evidence, fix.warning))


def keeping_data(fix: Fix, snapshot: Snapshot) -> Fix:
    """Adds a pin to a fix, and says so. If the fix could take a service off its data, only a warning remains."""
    if fix.keeps_data:
        return fix
    steps, notes, unmounted = [], list[str](), list[str]()
    for step in fix.steps:
        line = step.command
        if restart := _restart(step, snapshot):
            if objection := _objection(restart, snapshot):
                return NO_FIX.warned(objection)
            unmounted += unmounted_data(restart.service, restart.after, snapshot)
            line, reasons = _amended(line, restart, snapshot)
            notes += reasons
        steps.append(replace(step, command=line))
    if FixEffect.STOP_ENGINE in fix.effects:
        notes.append(_restart_note(fix.node, snapshot))
    amended, new = replace(fix, steps=tuple(steps), keeps_data=True), [note for note in notes if note]
    if unmounted:
        return NO_FIX.warned(f"Only if the service needs no data in {listing(unmounted)}, run: {amended}")
    return amended.warned(" ".join((fix.warning, *new)).strip()) if new else fix


def _restart(step: FixStep, snapshot: Snapshot) -> Restart | None:
    if step.effects != (FixEffect.REPLACE_TASKS,) and step.command.split()[1:3] != ["service", "scale"]:
        return None
    from backends.diagnosis.faults.restarts import restart_of  # start-up loads no change module

    return restart_of(step.command, snapshot)


def _homes(service: Service, snapshot: Snapshot) -> list[Node]:
    return [snapshot.nodes[id] for id in data_nodes(service, snapshot)]


def _is_local(service: Service, snapshot: Snapshot) -> bool:
    return any(data.sharing == "local" for data in stores_at_risk(service, snapshot))


def _where(service: Service, snapshot: Snapshot) -> str:
    names = listing(sorted(node.name for node in _homes(service, snapshot)))
    has = "has" if names and _is_local(service, snapshot) else "may have"
    return f"{service.name} {has} local data{names and f' on {names}'}"


def _objection(restart: Restart, snapshot: Snapshot) -> str:
    """Says why a command must not be offered, if it excludes the nodes with the data."""
    service, constraints, homes = restart.service, restart.after.constraints, _homes(restart.service, snapshot)
    if restart.chooses_node or not homes or constraints == service.constraints or matching_nodes(homes, constraints):
        return ""
    return f"{_where(service, snapshot)}. {move_advice(service)}"


def _amended(line: str, restart: Restart, snapshot: Snapshot) -> tuple[str, list[str]]:
    """Returns the command with what it lacks, and sentences that say why.

    Storage that may be shared gets no constraint. The plan of ``--pin-data`` asks the nodes first.
    """
    from backends.change.service.pinning import constraint_for

    after, flags, notes = restart.after, list[str](), []
    if not stores_at_risk(after, snapshot):
        return line, []
    if can_leave_data(after, snapshot):
        homes, where = _homes(after, snapshot), _where(after, snapshot)
        has_home = len(homes) == 1 and matching_nodes(homes, after.constraints) and (after.replicas or 0) <= 1
        if not _is_local(after, snapshot):
            notes.append(f"{where}: --pin-data keeps it there, unless the storage turns out to be shared.")
        elif has_home and restart.is_update:
            waits = "" if homes[0].takes_tasks else ", so its task waits for that node"
            pin = constraint_for(homes[0], snapshot)
            flags += "--constraint-add", pin, "--label-add", f"{PINNED_LABEL}={pin}"
            after = structs.replace(after, constraints=(pin,))
            notes.append(f"{where}: the constraint keeps it there{waits}.")
        else:
            notes.append(f"{where}: --pin-data keeps it there, or the plan says why it cannot.")
    overlaps = after.running and after.update_config and after.update_config.order == "start-first"
    if overlaps and restart.is_update and not {"update-order", "replicas"} & restart.flags.keys():
        flags += "--update-order", "stop-first"
        notes.append("With stop-first, two tasks do not write to its data at once.")
    *verb, rest = line.split(maxsplit=3)
    return advised(f"{quoting.join((*verb, *flags))} {rest}", after, snapshot), notes


def _restart_note(node: str, snapshot: Snapshot) -> str:
    ids = {
        task.service_id for task in snapshot.tasks.values() if task.is_up and snapshot.node_name(task.node_id) == node
    }
    names = sorted(one.name for one in snapshot.services.values() if one.id in ids and can_leave_data(one, snapshot))
    return f"First pin {listing(names)} to {node}: a task that starts elsewhere may lack its data." if names else ""
