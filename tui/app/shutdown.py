"""Guarantees that the program exits on request, even if a thread or a connection hangs."""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from tui.headless.failure import report_crash

if TYPE_CHECKING:
    from tui.app.app import DnetApp
    from tui.app.start.skeleton import Skeleton
    from tui.config.options import StartOptions

_log = logging.getLogger(__name__)
#: Seconds that connections, threads and widgets get to shut down cleanly.
SHUTDOWN_TIMEOUT = 2.0
#: Seconds allowed for restoring the terminal, which blocks writes if it is stopped (ctrl+s).
_RESTORE_TIMEOUT = 0.5


class ExitDeadline:
    """Forces the process to exit if shutdown hangs.

    The process is killed ``limit`` seconds after ``start``, unless ``cancel`` is called first.

    Shutdown can hang in two places. The app may wait forever for a connection or widget to close. Or ``asyncio.run``
    may wait forever for a ``to_thread`` thread. Such a thread may be waiting for the user to touch a security key, or
    for an unresponsive network file system.
    """

    def __init__(
        self,
        restore_terminal: Callable[[], None],
        *,
        limit: float = SHUTDOWN_TIMEOUT,
        exit_process: Callable[[int], object] = os._exit,
    ) -> None:
        """Prepares a forced exit for the case that shutdown takes longer than ``limit`` seconds.

        ``restore_terminal`` must be callable from any thread.
        """
        self._restore_terminal = restore_terminal
        self._limit = limit
        self._exit_process = exit_process
        self._cancelled = threading.Event()
        self._started = False

    def start(self, code: int) -> None:
        """Starts the countdown to a forced exit with the exit code ``code``. Later calls have no effect."""
        if not self._started:
            self._started = True
            threading.Thread(target=self._watch, args=(code,), name="ending", daemon=True).start()

    def cancel(self) -> None:
        """Cancels the forced exit, because the app has shut down cleanly in time."""
        self._cancelled.set()

    def _watch(self, code: int) -> None:
        if self._cancelled.wait(self._limit):
            return
        cleanup = threading.Thread(target=self._restore_and_log, name="exit cleanup", daemon=True)
        cleanup.start()
        cleanup.join(_RESTORE_TIMEOUT)
        self._exit_process(code)

    def _restore_and_log(self) -> None:
        """Restores the terminal and logs that shutdown timed out.

        Runs on its own thread, because writing to the terminal or the log may block.
        """
        threads = ", ".join(thread.name for thread in threading.enumerate())
        self._restore_terminal()
        _log.warning("still running %g s after exit was requested; threads: %s", self._limit, threads)


def install_exit_deadline(app: DnetApp, skeleton: Skeleton, options: StartOptions) -> ExitDeadline:
    """Creates the timer that kills the process if the app hangs on exit, and attaches it to ``app``.

    Before killing the process, the timer restores the terminal. If the app had crashed, it also reports the crash.
    """

    def restore_terminal() -> None:
        if app.left_alternate_screen:
            skeleton.mark_left()
        skeleton.restore()
        if app.crash is not None:
            report_crash(options, app.crash)

    deadline = ExitDeadline(restore_terminal)
    app.exit_callback = deadline.start
    return deadline
