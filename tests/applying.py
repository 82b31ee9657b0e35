"""Runs a prepared command, for tests that plan it themselves."""

from __future__ import annotations

from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.dispatch import run_of
from backends.change.run.executor import AcceptedCallback, Observer, ProgressCallback, execute
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult


async def apply(
    planner: Planner,
    prepared: Prepared,
    on_progress: ProgressCallback = lambda _: None,
    *,
    override: bool = False,
    on_accepted: AcceptedCallback | None = None,
) -> ChangeResult:
    """Waits until the command has taken full effect or failed. ``override`` sends even one that its plan refuses."""
    observer = Observer.of(on_progress, on_accepted)
    return await execute(run_of(planner, prepared, observer, SendOptions(override=override)))
