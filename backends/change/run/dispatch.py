"""Chooses how a confirmed change is run. ``Changer`` cannot, because the ways of undoing one are built on it."""

from __future__ import annotations

from backends.change.run.atomic import AtomicBatch
from backends.change.run.batch import Batch
from backends.change.run.changer import AcceptedCallback, ProgressCallback
from backends.change.run.report import ChangeResult
from backends.change.run.takeover import take_over


async def execute(
    batch: Batch, on_progress: ProgressCallback, on_accepted: AcceptedCallback, *, wait_forever: bool = False
) -> ChangeResult:
    """Runs a single command or an ``AtomicBatch``."""
    if isinstance(batch, AtomicBatch):
        return await batch.execute(on_progress, on_accepted)
    ((changer, prepared),) = batch.parts
    if prepared.takes_over:
        return await take_over(changer, prepared, on_progress, on_accepted)
    return await changer.apply(
        prepared, on_progress, override=prepared.plan.fatal, wait_forever=wait_forever, on_accepted=on_accepted
    )
