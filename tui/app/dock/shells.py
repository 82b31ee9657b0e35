"""Opens, tracks and closes the interactive shells of one cluster."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import TYPE_CHECKING, Any

from backends.model import Key, LinkState
from backends.model.api import ExecRequest
from backends.state.waiting import wait_until
from backends.util.errors import BackendError

if TYPE_CHECKING:
    from backends.change.run.one_off import OneOff
    from tui.app.workspace import Workspace
    from tui.terminal.emulation.shell import Shell

_log = logging.getLogger(__name__)

#: Seconds before each retry of removing the temporary copy of a service that a shell ran in.
_RETRY_DELAYS = (1.0, 10.0, 60.0)


class Shells:
    """Opens, tracks and closes the interactive shells of one cluster. Only one shell can be in the process of opening.

    The code that opens them, ``tui.app.dock.shell``, is imported on first use.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self.open: list[Shell] = []
        """All open shells, whether they are shown in a pane or attached directly to the user's terminal."""
        self._task: asyncio.Task[None] | None = None
        self._opening: set[asyncio.Task[None]] = set()
        """The asyncio tasks that open shells. Includes cancelled tasks that are still removing a temporary service they
        created.
        """
        self._closing: set[Shell] = set()

    @property
    def is_busy(self) -> bool:
        """Whether a shell is being opened, or is attached directly to the user's terminal.

        No prompts are shown while this is true. The asyncio task that opens the shell may need to prompt the user, so
        that task always sees ``False``.
        """
        task = self._task
        return task is not None and not task.done() and task is not asyncio.current_task()

    def run(self, key: Key, request: ExecRequest, *, one_off: bool = False) -> None:
        from tui.app.dock.shell import run_shell

        docked = self._workspace.settings.dock
        self._start(partial(run_shell, self._workspace, key, request, one_off=one_off, docked=docked))

    def reopen(self, shell: Shell) -> None:
        from tui.app.dock.shell import reopen

        self._start(partial(reopen, self._workspace, shell))

    def hand_terminal_to(self, shell: Shell) -> None:
        from tui.app.dock.shell import return_to_terminal

        self._start(partial(return_to_terminal, self._workspace, shell))

    def _start(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        if self.is_busy:
            self._workspace.hint("a shell is being opened; esc cancels")
            return
        self._workspace.typed_ahead.start()
        self._task = self._workspace.start_task(work(), "shell")
        self._opening.add(self._task)
        self._task.add_done_callback(self._opened)

    def _opened(self, task: asyncio.Task[None]) -> None:
        self._opening.discard(task)
        if task is self._task:
            self._drop_typed_ahead()
            if self._workspace.has_dock and not task.cancelled() and task.exception() is not None:
                self._workspace.parts.dock.shell_failed()

    def _drop_typed_ahead(self) -> None:
        if self._workspace.typed_ahead.end() and not self._workspace.is_closed:
            self._workspace.hint("keys typed for the shell were dropped")
            self._workspace.input_guard.interrupt()

    def cancel(self) -> bool:
        """Cancels a shell that is still waiting for its connection. Returns ``False`` if there is none."""
        if self._task is None or self._task.done():
            return False
        self._task.cancel()
        self._task = None
        self._workspace.hint("cancelled")
        self._drop_typed_ahead()
        return True

    def close(self, shell: Shell, report: Callable[[], None] = lambda: None) -> asyncio.Task[None]:
        """Removes a shell's tab at once, and ends the shell in the background. Calls ``report`` when the shell has
        ended.
        """

        async def close() -> None:
            try:
                await shell.close()
            except BackendError:
                if shell.one_off is not None:
                    workspace.start_task(self._remove_later(shell.one_off), "remove the temporary copy of the service")
                raise
            finally:
                self._closing.discard(shell)
            report()

        workspace = self._workspace
        self.open = [one for one in self.open if one is not shell]
        self._closing.add(shell)
        if workspace.has_dock and (tab := workspace.parts.dock.tab_of(shell)) is not None:
            workspace.parts.dock.remove(tab)
        return workspace.start_task(close(), "close the shell")

    async def _remove_later(self, copy: OneOff) -> None:
        """Retries removing a temporary service that was created for a shell. Each attempt waits for the manager to
        respond.

        Further failures are not shown, because the user has already seen the error of the first attempt.
        """
        cluster = self._workspace.cluster
        for pause in _RETRY_DELAYS:
            await asyncio.sleep(pause)
            await wait_until(cluster, lambda: cluster.snapshot.link.state is LinkState.LIVE, None)
            with contextlib.suppress(BackendError):
                await copy.clean_up()
                self._workspace.show_message(f"the {copy.name} has been removed")
                return

    def close_for_exit(self) -> list[Awaitable[None]]:
        """Starts closing all shells before the app quits, while errors can still be shown on screen.

        The caller must await every item of the returned list.
        """
        return [*([self._stop_opening()] if self._opening else []), *map(self.close, self.open)]

    async def aclose(self) -> None:
        """Closes all remaining shells when the cluster is disconnected, as on SIGTERM. Errors are only logged."""
        await self._stop_opening()
        closing = [shell.close() for shell in (*self.open, *self._closing)]
        for error in filter(None, await asyncio.gather(*closing, return_exceptions=True)):
            _log.warning("cannot close a shell: %s", error)

    async def _stop_opening(self) -> None:
        if self._task is not None:
            self._task.cancel()
        await asyncio.gather(*self._opening, return_exceptions=True)
