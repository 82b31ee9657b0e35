"""The last step of every diagnosis: a fix must not separate a service from its data, or give the data two writers."""

from __future__ import annotations

import csv
import shlex
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise

from msgspec import structs

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep
from backends.model import Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.constraints import matching_nodes
from backends.state.data.advice import advised, can_leave_data, data_nodes, move_advice
from backends.state.data.stores import local_data, stores_of
from backends.util import quoting
from backends.util.wording import listing


def fault_keeping_data(fault: NetworkFault, snapshot: Snapshot) -> NetworkFault:
    fix = keeping_data(fault.fix, snapshot)
    return fault if fix == fault.fix else replace(fault, fix=fix, evidence=(*fault.evidence, fix.warning))


def keeping_data(fix: Fix, snapshot: Snapshot) -> Fix:
    """Adds a pin to a fix, and says so. If the fix would take a service off its data, only a warning remains."""
    if fix.keeps_data:
        return fix
    steps, notes = [], list[str]()
    for step in fix.steps:
        line = step.command
        if (service := _restarted(step, snapshot)) and local_data(service, snapshot):
            if objection := _objection(shlex.split(line), service, snapshot):
                return NO_FIX.warned(objection)
            line, reasons = _amended(line, service, snapshot)
            notes += reasons
        steps.append(replace(step, command=line))
    if FixEffect.STOP_ENGINE in fix.effects:
        notes.append(_restart_note(fix.node, snapshot))
    new = [note for note in notes if note]
    return (
        replace(fix, steps=tuple(steps), keeps_data=True).warned(" ".join((fix.warning, *new)).strip()) if new else fix
    )


def _restarted(step: FixStep, snapshot: Snapshot) -> Service | None:
    if step.effects == (FixEffect.REPLACE_TASKS,) or step.command.split()[1:3] == ["service", "scale"]:
        with suppress(ValueError):
            name = shlex.split(step.command)[-1].partition("=")[0]
            return next((service for service in snapshot.services.values() if service.name == name), None)
    return None


def _values(words: list[str], flag: str) -> list[str]:
    return [value for word, value in pairwise(words) if word == flag]


def _constrained(words: list[str], service: Service) -> Service:
    """Returns the service with the constraints that it is sure to have after the command."""
    kept = (text for text in service.constraints if text not in _values(words, "--constraint-rm"))
    constraints = () if words[2] == "rollback" else (*kept, *_values(words, "--constraint-add"))
    return structs.replace(service, constraints=constraints)


def _homes(service: Service, snapshot: Snapshot) -> list[Node]:
    return [snapshot.nodes[id] for id in data_nodes(service, snapshot)]


def _where(service: Service, homes: list[Node]) -> str:
    names = listing(sorted(node.name for node in homes))
    return f"{service.name} has local data on {names}" if homes else f"{service.name} may have local data"


def _objection(words: list[str], service: Service, snapshot: Snapshot) -> str:
    """Says why a command must not be offered, if so."""
    from backends.change.service.pinning import names_node  # start-up loads no change module

    added = {field for fields in csv.reader(_values(words, "--mount-add")) for field in fields}
    for mount, data in stores_of(service, snapshot):
        is_replaced = mount.target in _values(words, "--mount-rm") or f"target={mount.target}" in added
        uses = (use for copy in data.copies for use in copy.uses if use.service_id == service.id)
        was_written = any(use.writes and not use.is_brief(snapshot.taken) for use in uses)
        if is_replaced and f"source={mount.source}" not in added and was_written and not data.disposable:
            return f"Keep {data.name} mounted: {service.name} may have stored data there."
    if any(names_node(text) and "==" in text for text in _values(words, "--constraint-add")):
        return ""  # its rule chose that node
    homes, constraints = _homes(service, snapshot), _constrained(words, service).constraints
    if homes and constraints != service.constraints and not matching_nodes(homes, constraints):
        return f"{_where(service, homes)}. {move_advice(service)}"
    return ""


def _amended(line: str, service: Service, snapshot: Snapshot) -> tuple[str, list[str]]:
    """Returns the command with what it lacks, and sentences that say why."""
    from backends.change.service.pinning import constraint_for

    words, homes, flags, notes = shlex.split(line), _homes(service, snapshot), list[str](), []
    after, is_update = _constrained(words, service), words[2] == "update"
    if can_leave_data(after, snapshot):
        if len(homes) == 1 and matching_nodes(homes, after.constraints) and is_update and (service.replicas or 0) <= 1:
            waits = "" if homes[0].takes_tasks else ", so its task waits for that node"
            pin = constraint_for(homes[0], snapshot)
            flags += "--constraint-add", pin, "--label-add", f"{PINNED_LABEL}={pin}"
            after = structs.replace(after, constraints=(pin,))
            notes.append(f"{_where(service, homes)}: the constraint keeps it there{waits}.")
        else:
            notes.append(f"{_where(service, homes)}: --pin-data keeps it there, or the plan says why it cannot.")
    overlaps = service.running and service.update_config and service.update_config.order == "start-first"
    if overlaps and is_update and not {"--update-order", "--replicas"} & {*words}:
        flags += "--update-order", "stop-first"
        notes.append("With stop-first, two tasks do not write to its data at once.")
    return advised(f"{quoting.join((*words[:3], *flags))} {line.split(maxsplit=3)[3]}", after, snapshot), notes


def _restart_note(node: str, snapshot: Snapshot) -> str:
    ids = {
        task.service_id for task in snapshot.tasks.values() if task.is_up and snapshot.node_name(task.node_id) == node
    }
    names = sorted(one.name for one in snapshot.services.values() if one.id in ids and can_leave_data(one, snapshot))
    return f"First pin {listing(names)} to {node}: a task that starts elsewhere lacks its data." if names else ""
