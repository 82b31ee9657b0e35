"""Defines ``dnet-tui restore --rehearse``."""

from __future__ import annotations

from backends.change.cli.flags import Source
from backends.change.run.procedure import ProcedureVerb
from backends.change.transfer.rehearsal import plan, run
from backends.change.transfer.rehearsal.state import RehearsalState
from backends.change.transfer.requests import Restore
from backends.model import Kind

_REHEARSAL = ProcedureVerb(
    request=Restore,
    plan=plan.plan,
    sources=(Source.FILE,),
    needs=frozenset({Kind.SERVICE, Kind.TASK}),
    state=RehearsalState,
    draft=plan.draft,
    procedure=run.procedure,
    remaining=plan.remaining,
    finishes_after_undo=True,
    failure="The rehearsal failed",
)


def rehearsal_of(request: Restore) -> ProcedureVerb[Restore, RehearsalState] | None:
    """``--check`` counts too, so that a real restore never runs in place of a rehearsal."""
    return _REHEARSAL if request.options.flag("rehearse") or "check" in request.options else None
