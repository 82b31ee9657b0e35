"""Defines dnet-tui's commands that act on a whole stack.

Each definition says how the command is validated, described, sent and undone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from backends.change.cli.flags import Source
from backends.change.deploy import compile, operate, rollback, takeover
from backends.change.deploy.preflight import preflight
from backends.change.deploy.requests import (
    ComposeDeploy,
    StackImageUpdate,
    StackRestart,
    StackRollback,
    StackStart,
    StackStop,
)
from backends.change.diagnostic import Diagnostic, error
from backends.change.guarding.planning import stop_facts, with_guard_warnings
from backends.change.names import check_name
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.request import SingleTargetRequest
from backends.change.service.changes import REPLICA_COUNTS
from backends.change.service.images import with_restart_warnings
from backends.change.service.stopping import log_facts
from backends.change.stack import plan
from backends.change.stack.compile import remember_deploy
from backends.change.stack.requests import StackRemove
from backends.change.steps import Compiled
from backends.change.verb import CheckContext, Verb
from backends.model import Kind, Snapshot
from backends.model.spec import replicas
from backends.state.slots import has_finished
from backends.util.wording import listing

#: For each command: its title, its success message, and its message if there is nothing to do.
_TEXTS: dict[type[SingleTargetRequest], tuple[str, str, str]] = {
    StackRollback: ("Roll back {0} to revision {1}", "rolled back to revision {1}", "already matches revision {1}"),
    StackStop: ("Stop {0}", "stopped", "is already stopped"),
    StackStart: ("Start {0}", "started", "has no stopped service"),
    StackRestart: ("Restart {0}", "restarted", "has no running service to restart"),
    StackImageUpdate: ("Update the images of {0}", "updated", "has no image with a newer digest"),
}


def _text(request: SingleTargetRequest, index: int) -> str:
    return _TEXTS[type(request)][index].format(*request.arguments, "…")


def _done(request: SingleTargetRequest, compiled: Compiled) -> str:
    if not compiled.writes and (doubt := plan.image_doubt(compiled)):
        return f"is unchanged; {doubt}"
    if isinstance(request, StackImageUpdate) and compiled.unverified:
        return f"updated in part ({plan.image_doubt(compiled)})"
    return _text(request, 1 if compiled.writes else 2)


def _plan(request: SingleTargetRequest, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if compiled is None:
        return PlanSummary(_text(request, 0), ())
    summary = plan.summary(_text(request, 0), request, snapshot, compiled, _done(request, compiled))
    if isinstance(request, StackStop | StackStart):
        # Show only the replica count. The label and constraint that mark a stopped service are implementation details.
        rows = (
            replace(row, values=tuple(v for v in row.values if v.path in REPLICA_COUNTS)) for row in summary.services
        )
        logs = log_facts([target.name for target in compiled.targets if replicas(target.after) == 0])
        guarded = stop_facts(compiled, snapshot)
        summary = replace(summary, services=tuple(rows), facts=(*summary.facts, *logs, *guarded))
    members = (each for each in snapshot.services.values() if each.stack == request.name)
    jobs = sorted(each.name for each in members if each.is_job or has_finished(each, snapshot))
    if jobs and compiled.writes and isinstance(request, StackStop | StackStart | StackRestart):
        return replace(summary, facts=(("jobs", f"{listing(jobs)}: will not be stopped or rerun"), *summary.facts))
    return summary


def _check(request: SingleTargetRequest, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    if isinstance(request, ComposeDeploy) and request.name:
        yield from check_name(request.name, "STACK")
    for flag in ("rollback-on-failure", "take-over"):
        if request.options.flag(flag) and request.options.flag("detach"):
            yield error(f"--{flag} must wait for the result", "detach", "omit --detach")


def _undo(request: SingleTargetRequest, compiled: Compiled, snapshot: Snapshot) -> Undo:
    if compiled.stack is not None and compiled.stack.takes_over:
        then = "once its tasks have stopped, run docker compose up -d --force-recreate"
        return Undo(StackRemove(names=(request.name,)), then)
    if compiled.stack is not None and compiled.stack.undo:
        return Undo(StackRollback(name=request.name, revision=str(compiled.stack.undo)))
    if any(service.stack == request.name for service in snapshot.services.values()):
        return Undo.impossible("no earlier revision is known to work")
    return Undo(StackRemove(names=(request.name,)))


_verb: Callable[..., Verb[Any]] = partial(
    Verb,
    plan=_plan,
    sources=(Source.STACK, Source.NONE),
    check=_check,
    undo=_undo,
    needs=frozenset({Kind.SERVICE, Kind.TASK}),
    is_watched=lambda request: not request.options.flag("detach"),
    done=_done,
)

VERBS = (
    _verb(
        ComposeDeploy,
        compile.deploy,
        plan=plan.deploy,
        load=compile.load,
        fetch_inputs=takeover.with_projects,
        preflight=preflight,
        done=plan.deployed,
        on_success=remember_deploy,
    ),
    _verb(StackRollback, rollback.rollback, fetch_inputs=rollback.with_revision, preflight=rollback.preflight),
    _verb(
        StackStop,
        operate.stop,
        fetch_inputs=operate.with_finished,
        preflight=with_guard_warnings,
        undo=lambda request, *_: Undo(StackStart(name=request.name)),
    ),
    _verb(StackStart, operate.start, undo=lambda request, *_: Undo(StackStop(name=request.name))),
    _verb(
        StackRestart,
        operate.restart,
        fetch_inputs=operate.with_finished,
        preflight=with_restart_warnings,
        undo=lambda *_: Undo(),
    ),
    _verb(
        StackImageUpdate,
        operate.update_images,
        sources=(Source.STACK, Source.SERVICE),
        fetch_inputs=operate.with_full_names,
    ),
)
