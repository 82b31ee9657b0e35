"""Chooses the steps of a single command. Nothing else asks which kind of command is about to run."""

from __future__ import annotations

from backends.change.plan import ConfirmationLevel
from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.deploy import command_run
from backends.change.run.executor import ChangeRun, Observer
from backends.change.run.planned import PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.takeover import TakeoverRun


def run_of(planner: Planner, prepared: Prepared, observer: Observer, options: SendOptions) -> ChangeRun:
    """Raises ``ReadOnly``."""
    planner.require_writable()
    is_refused = prepared.plan.verdict is ConfirmationLevel.REFUSE and not options.override
    if _is_procedure(prepared) and not is_refused:
        return planner.procedure_run(prepared, observer, planner.operation(prepared.plan.title, (prepared,)))
    stack = prepared.compiled.stack
    if stack is not None and stack.takes_over and options.tracker is None:
        return TakeoverRun(planner, prepared, observer)
    return command_run(planner, prepared, observer, options)


def single_change(planner: Planner, prepared: Prepared) -> PlannedChange:
    return PlannedChange(((planner, prepared),), prepared, start_single, can_cancel=_is_procedure(prepared))


def start_single(change: PlannedChange, observer: Observer) -> ChangeRun:
    ((planner, prepared),) = change.parts
    options = SendOptions(override=prepared.plan.fatal, wait_forever=observer.waits_forever)
    return run_of(planner, prepared, observer, options)


def _is_procedure(prepared: Prepared) -> bool:
    return prepared.compiled.procedure is not None
