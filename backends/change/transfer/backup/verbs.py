"""Defines ``dnet-tui backup`` and ``dnet-tui restore``."""

from __future__ import annotations

from backends.change.cli.flags import Source
from backends.change.run.procedure import ProcedureVerb
from backends.change.transfer.backup import backup_plan, restore_plan, restoring, saving
from backends.change.transfer.requests import Backup, Restore
from backends.model import Kind

_NEEDS = frozenset({Kind.SERVICE, Kind.TASK})

BACKUP = ProcedureVerb(
    request=Backup,
    plan=backup_plan.plan,
    sources=(Source.STACK, Source.FILE),
    needs=_NEEDS,
    state=saving.BackupState,
    draft=backup_plan.draft,
    procedure=saving.procedure,
    remaining=backup_plan.remaining,
    finishes_after_undo=True,
)
RESTORE = ProcedureVerb(
    request=Restore,
    plan=restore_plan.plan,
    sources=(Source.FILE,),
    needs=_NEEDS,
    undo=restore_plan.undo,
    state=restoring.RestoreState,
    draft=restore_plan.draft,
    procedure=restoring.procedure,
    remaining=restore_plan.remaining,
    finishes_after_undo=True,
)
