"""The program ends when it was told to, whatever hangs: a thread in a system call, a connection that does not close."""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from tui.cli import report_crash

if TYPE_CHECKING:
    from tui.app import DnetApp
    from tui.cli import StartOptions
    from tui.start.skeleton import Skeleton

_log = logging.getLogger(__name__)
#: Seconds that connections, threads and widgets have to end by themselves.
SHUTDOWN_TIMEOUT = 2.0
#: Seconds for giving the terminal back; it may be stopped (ctrl+s), and then nothing can be written to it.
_RESTORE_TIMEOUT = 0.5


class ExitDeadline:
    """Begins when somebody wants to leave; unless it is ``over`` within ``limit`` seconds, the process is ended.

    Both halves of an ending by itself can hang for ever: a connection or a widget that waits for something, and after
    them ``asyncio.run``, which joins the threads of ``asyncio.to_thread``, one that waits for a touch of a security
    key or for a dead network file system included.
    """

    def __init__(
        self,
        restore_terminal: Callable[[], None],
        *,
        limit: float = SHUTDOWN_TIMEOUT,
        exit_process: Callable[[int], object] = os._exit,
    ) -> None:
        """``give_back`` sets the terminal as it was found, from any thread; ``leave`` ends the process."""
        self._restore_terminal = restore_terminal
        self._limit = limit
        self._exit_process = exit_process
        self._cancelled = threading.Event()
        self._started = False

    def start(self, code: int) -> None:
        """From now on the time runs; ``code`` is the exit code if it runs out. A second call changes nothing."""
        if not self._started:
            self._started = True
            threading.Thread(target=self._watch, args=(code,), name="ending", daemon=True).start()

    def cancel(self) -> None:
        """Everything has ended by itself."""
        self._cancelled.set()

    def _watch(self, code: int) -> None:
        if self._cancelled.wait(self._limit):
            return
        cleanup = threading.Thread(target=self._restore_and_log, name="last words", daemon=True)
        cleanup.start()
        cleanup.join(_RESTORE_TIMEOUT)
        self._exit_process(code)

    def _restore_and_log(self) -> None:
        """On a thread of its own: neither the terminal nor the log may take anything any more."""
        threads = ", ".join(thread.name for thread in threading.enumerate())
        self._restore_terminal()
        _log.warning("not ended %g s after it was told to; threads: %s", self._limit, threads)


def install_exit_deadline(app: DnetApp, skeleton: Skeleton, options: StartOptions) -> ExitDeadline:
    """An ending for an app that is about to run, to be told when that is over; a crash is told in any case."""

    def restore_terminal() -> None:
        if getattr(app._driver, "left", False):
            skeleton.mark_left()
        skeleton.restore()
        if app.crash is not None:
            report_crash(options, app.crash)

    deadline = ExitDeadline(restore_terminal)
    app.exit_callback = deadline.start
    return deadline
