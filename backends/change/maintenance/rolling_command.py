"""Runs the user's command on a drained node. It outlives the connection, and dnet-tui."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncGenerator

from backends.change.maintenance import rolling_access as access
from backends.change.maintenance import steps
from backends.change.maintenance.rolling_checks import require_out
from backends.change.maintenance.rolling_state import MaintainRun, MaintenanceProgress, NodeStep, enter
from backends.change.run.procedure import Halted
from backends.nodes.host import HostStatus
from backends.util.errors import BackendError
from backends.util.redaction import line_redactor
from backends.util.wording import duration

#: Lines of output in the message about a failed command.
_LAST_LINES = 3


async def run_command(run: MaintainRun) -> None:
    name = run.state.node.name
    last_lines = deque[str](maxlen=_LAST_LINES)
    try:
        async with asyncio.timeout(run.time_limit):
            status = await _follow(run, last_lines, is_undo=False)
    except TimeoutError:
        raise Halted(f"The command still runs on {name} after {duration(run.time_limit or 0)}.") from None
    if status.boot_id != run.state.boot_id:
        enter(run, NodeStep.ACTIVATING)
        raise Halted(f"{name} rebooted during the command, whose result is unknown. Going on does not repeat it.")
    if status.status != 0:
        end = "was killed" if status.status is None else f"exited with {status.status}"
        output = f": {' | '.join(last_lines)}" if last_lines else ""
        hint = f"Its output is in /run/dnet-tui-{run.id}/output there."
        raise BackendError(f"The command {end} on {name}{output.removesuffix('.')}.", hint=hint)
    enter(run, NodeStep.REBOOTING)


async def await_end(run: MaintainRun) -> HostStatus:
    """Waits for the command if it has been started, and never starts it."""
    return await _follow(run, deque(maxlen=0), is_undo=True)


async def stop(run: MaintainRun) -> None:
    name = run.state.node.name
    try:
        host = await access.connect(run)
        await host.stop(run.id)
        run.warn(f"The command on {name} was sent SIGTERM, and may have left its work unfinished.")
    except BackendError as error:
        run.warn(f"The command may still run on {name}: {error}")


async def _follow(run: MaintainRun, last_lines: deque[str], *, is_undo: bool) -> HostStatus:
    """Reconnects until the command has ended. A node starts it at most once."""
    command = run.request.options.text("run") if run.state.has_secret else run.state.command
    may_start = not is_undo
    while True:
        host, status = await access.until(run, access.reach_host, None)
        if status.boot_id != run.state.boot_id or not (status.has_job or may_start):
            return status
        if not status.has_job:
            await require_out(run)
        elif status.is_running and is_undo:
            run.progress("waiting for the command; cancel again to stop it")
        with contextlib.suppress(BackendError):
            await _report(run, host.follow(run.id, command if may_start else ""), last_lines)
            may_start = False
        if status.has_job and not status.is_running:
            return status
        await run.clock.sleep(steps.POLL)


async def _report(run: MaintainRun, output: AsyncGenerator[str], last_lines: deque[str]) -> None:
    """Each connection yields the output from its start."""
    seen = 0
    redact = line_redactor()
    async with contextlib.aclosing(output):
        async for line in output:
            text = redact(line)
            seen += 1
            if seen > run.state.shown:
                run.remember(shown=seen)
                if text.strip():
                    last_lines.append(text.strip()[:200])
                run.progress(MaintenanceProgress(run.state, text, is_output=True))
