"""Suspends dnet-tui to the shell that started it."""

from __future__ import annotations

import contextlib
import os
import signal
from pathlib import Path
from typing import TYPE_CHECKING

from textual.app import SuspendNotSupported

from backends.change.run.shutdown import unfinished_titles
from tui.app.start.skeleton import write

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

_NOTE = "dnet-tui is suspended; fg resumes it, with its alarms, shells and forwards.\r\n"


def suspend(workspace: Workspace) -> None:
    """Stops the process until the shell continues it, unless that would stall a change or nobody could continue it."""
    if work := _running_work(workspace):
        workspace.hint(f"cannot suspend until this has ended: {work[0]}")
    elif not has_job_control():
        workspace.hint("cannot suspend: not started from a shell with job control")
    else:
        try:
            with workspace.suspended():
                write(_NOTE)
                _stop_job()
        except SuspendNotSupported as error:
            workspace.hint(f"cannot suspend: {error}")


def _running_work(workspace: Workspace) -> list[str]:
    """Names what must not stand still in any open cluster: a stopped procedure would leave its services down."""
    work = unfinished_titles()
    for opened in workspace.app.clusters.all:
        work += [change.title for change in opened.active_changes.sent if not change.awaiting_answer]
        work += [f"join of {name}" for name in opened.joining()]
        work += [copy.label for copy in opened.parts.running_copies]
    return work


def has_job_control() -> bool:
    """Whether a shell runs this process as a job, unlike ``ssh -t HOST dnet-tui`` or ``docker run``."""
    if os.getpgrp() == os.getsid(0):
        return False
    if os.getppid() == 1:  # a container's init also starts a process group, but would never continue it
        with contextlib.suppress(OSError):
            return Path("/proc/1/comm").read_text().strip().endswith("sh")
    return True


def _stop_job() -> None:
    """Does what the terminal does for ctrl+z. The whole group must stop, or the shell would wait for a wrapper."""
    handler = signal.signal(signal.SIGTSTP, signal.SIG_DFL)
    try:
        os.killpg(os.getpgrp(), signal.SIGTSTP)
    finally:
        signal.signal(signal.SIGTSTP, handler)
