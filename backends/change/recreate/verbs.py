"""Declares ``dnet-tui update-network``."""

from __future__ import annotations

from backends.change.cli.flags import Source
from backends.change.recreate import plan, run
from backends.change.recreate.requests import NetworkUpdate
from backends.change.recreate.state import RecreateState
from backends.change.run.procedure import ProcedureVerb
from backends.model import Kind

VERBS = (
    ProcedureVerb(
        NetworkUpdate,
        plan=plan.summary,
        sources=(Source.NETWORK,),
        needs=frozenset({Kind.SERVICE, Kind.TASK}),
        undo=plan.undo,
        state=RecreateState,
        draft=plan.draft,
        procedure=run.procedure,
        remaining=plan.remaining,
        finishes_after_undo=True,
    ),
)
