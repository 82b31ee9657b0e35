"""Decides whether a fix goes through the Docker API or a root shell on a node, and what it risks there."""

from __future__ import annotations

from dataclasses import dataclass, replace

from backends.change.line import parse_line
from backends.change.predict.quorum import is_manager, votes
from backends.change.request import Request, render
from backends.diagnosis.fix import Fix, FixEffect, FixTarget
from backends.model import Snapshot
from backends.state.relations import relations
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True)
class DockerFix:
    """A fix that consists only of docker commands. dnet-tui sends them through the Docker API."""

    requests: tuple[Request, ...]


@dataclass(frozen=True, slots=True)
class IncompleteFix:
    """A suggested docker command with placeholders, such as ``PORT``, that the user has to fill in."""

    line: str
    placeholders: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ShellFix:
    """A fix that runs as root in a shell on a node."""

    command: str
    node_id: str
    node: str
    effects: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    stops_engine: bool = False
    continues_after_stop: bool = False
    """Whether more commands follow the one that stops the engine."""
    loses_quorum: bool = False
    changes_docker: bool = False
    """Whether the lists of tasks, networks and containers may be outdated afterwards."""


def plan_fix(fix: Fix, snapshot: Snapshot) -> DockerFix | IncompleteFix | ShellFix | str:
    """Returns how to run a fix, or why dnet-tui cannot run it."""
    if not fix:
        return "there is no command that fixes this"
    is_docker = all(effect.target is not FixTarget.SHELL for effect in fix.effects)
    node_id = _node_id(snapshot, fix.node) if fix.node else snapshot.node_id
    if node_id is None:
        return f"the fix must run on {fix.node}, which is not a single known node: copy it and run it there"
    requests = _requests(fix, node_id if fix.node else "", snapshot) if is_docker else ()
    if placeholders := fix.placeholders:
        if is_docker and len(fix.effects) == 1 and (requests or not fix.node):
            return IncompleteFix(render(requests[0]) if requests and requests[0].node else str(fix), placeholders)
        return f"the fix needs a value for {listing(placeholders)}: copy it and fill that in"
    if requests:
        return DockerFix(requests)
    if not fix.node and not is_docker:
        return "the node for this fix is not known: copy the fix and run it on the affected node"
    return _shell_fix(fix, node_id, snapshot)


def _node_id(snapshot: Snapshot, name: str) -> str | None:
    if not snapshot.nodes:
        return snapshot.node_id
    return next((id for id, known in relations(snapshot).node_names.items() if known == name), None)


def _requests(fix: Fix, node_id: str, snapshot: Snapshot) -> tuple[Request, ...]:
    """Returns nothing if one of the docker commands needs a shell, or dnet-tui does not support it."""
    node, requests = "", []
    if node_id in snapshot.nodes:
        name = snapshot.node_name(node_id)
        node = name if relations(snapshot).node_names[node_id] == name else node_id
    for step in fix.steps:
        request = parse_line(step.command)
        if len(step.effects) > 1 or not isinstance(request, Request):
            return ()
        requests.append(replace(request, node=node) if node and step.effects[0].target is FixTarget.ENGINE else request)
    return tuple(requests)


def _shell_fix(fix: Fix, node_id: str, snapshot: Snapshot) -> ShellFix:
    stops = FixEffect.STOP_ENGINE in fix.effects
    planned = ShellFix(
        str(fix),
        node_id,
        relations(snapshot).node_names.get(node_id, "this machine"),
        tuple(dict.fromkeys(effect.text for effect in fix.effects if effect.text)),
        (fix.warning,) if fix.warning else (),
        stops_engine=stops,
        continues_after_stop=FixEffect.STOP_ENGINE in fix.effects[:-1],
        changes_docker=stops or any(effect.target is not FixTarget.SHELL for effect in fix.effects),
    )
    return _with_restart_risks(planned, snapshot) if stops else planned


def _with_restart_risks(fix: ShellFix, snapshot: Snapshot) -> ShellFix:
    tasks = sum(task.state == "running" for task in relations(snapshot).tasks_on(fix.node_id))
    running = f"{plural(tasks, 'task')}, which Swarm replaces, and " if tasks else ""
    warnings = [
        *fix.warnings,
        f"Restarts the engine of {fix.node}. That stops {running}the standalone containers there. Those without a"
        " restart policy stay stopped.",
        f"dnet-tui loses its connection to the engine of {fix.node} until it is back.",
    ]
    node, managers = snapshot.nodes.get(fix.node_id), votes(snapshot)
    loses_quorum = node is not None and is_manager(node) and managers.fault_tolerance < 1
    if loses_quorum:
        warnings.append("The swarm has no quorum meanwhile: nothing can be changed or rescheduled.")
    if node is not None and is_manager(node) and snapshot.swarm is not None and snapshot.swarm.autolock:
        warnings.append("Autolock is on: the manager stays locked until you enter the unlock key.")
    return replace(fix, warnings=tuple(warnings), loses_quorum=loses_quorum)
