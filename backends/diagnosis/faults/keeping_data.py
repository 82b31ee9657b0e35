"""The last step of every diagnosis: a fix must not separate a service from its data, or give the data two writers."""

from __future__ import annotations

import shlex
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise

from msgspec import structs

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep
from backends.model import Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.constraints import matching_nodes
from backends.state.data.advice import can_leave_data, data_nodes, move_advice
from backends.state.data.stores import local_data
from backends.util import quoting
from backends.util.wording import listing


def fault_keeping_data(fault: NetworkFault, snapshot: Snapshot) -> NetworkFault:
    fix = keeping_data(fault.fix, snapshot)
    return fault if fix == fault.fix else replace(fault, fix=fix, evidence=(*fault.evidence, fix.warning))


def keeping_data(fix: Fix, snapshot: Snapshot) -> Fix:
    """Adds a constraint or a warning to a fix. If it would move a service off its data, only the warning remains."""
    if fix.keeps_data:
        return fix
    steps, notes = [], []
    for step in fix.steps:
        if (service := _restarted(step, snapshot)) is None or not local_data(service, snapshot):
            steps.append(step)
            continue
        words = shlex.split(step.command)
        flags, note = _placement(words, service, snapshot)
        if flags is None:
            return NO_FIX.warned(note)
        notes.append(note)
        overlaps = service.running and service.update_config and service.update_config.order == "start-first"
        if overlaps and words[2] == "update" and not {"--update-order", "--replicas"} & {*words}:
            flags += ("--update-order", "stop-first")
            notes.append("With stop-first, two tasks do not write to its data at once.")
        line = " ".join((quoting.join((*words[:3], *flags)), step.command.split(maxsplit=3)[3]))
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


def _placement(words: list[str], service: Service, snapshot: Snapshot) -> tuple[tuple[str, ...] | None, str]:
    """Returns the flags that a command lacks, or ``None`` if it must not be offered, and a sentence that says why."""
    from backends.change.service.pinning import constraint_for, names_node  # start-up loads no change module

    added, removed = ([b for a, b in pairwise(words) if a == f"--constraint-{verb}"] for verb in ("add", "rm"))
    if any(names_node(text) and "==" in text for text in added):  # its rule chose that node
        return (), ""
    after = structs.replace(
        service, constraints=(*(text for text in service.constraints if text not in removed), *added)
    )
    homes = [snapshot.nodes[id] for id in data_nodes(service, snapshot)]
    allowed = matching_nodes(homes, after.constraints)
    names = listing(sorted(node.name for node in homes))
    where = f"{service.name} has local data on {names}" if homes else f"{service.name} may have local data"
    if homes and (added or removed) and not allowed:
        return None, f"{where}. {move_advice(service)}"
    if not can_leave_data(after, snapshot):
        return (), ""
    if len(homes) == 1 and allowed and words[2] == "update" and (service.replicas or 0) <= 1:
        waits = "" if homes[0].takes_tasks else ", so its task waits for that node"
        pin = constraint_for(homes[0], snapshot)
        flags = ("--constraint-add", pin, "--label-add", f"{PINNED_LABEL}={pin}")
        return flags, f"{where}: the constraint keeps it there{waits}."
    return (), f"{where}, and a new task may start without it. Run this with dnet-tui do --pin-data."


def _restart_note(node: str, snapshot: Snapshot) -> str:
    ids = {
        task.service_id for task in snapshot.tasks.values() if task.is_up and snapshot.node_name(task.node_id) == node
    }
    names = sorted(one.name for one in snapshot.services.values() if one.id in ids and can_leave_data(one, snapshot))
    return f"First pin {listing(names)} to {node}: a task that starts elsewhere lacks its data." if names else ""
