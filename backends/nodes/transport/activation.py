"""Keeps dnet-tui from starting a stopped engine through socket activation.

After ``systemctl stop docker``, systemd still listens on the engine's socket (``docker.socket``), and any connection
starts the engine again. So does a connection made while the engine is shutting down, which waits in the backlog.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable

from backends.model.api import Completed
from backends.util.errors import START_ENGINE, BackendError, EngineStopped
from backends.util.quoting import command_line

#: Prints the state of the service that the socket ``$0`` activates, or nothing if there is none. It needs no root, and
#: does not connect. ``systemd-socket-activate`` replaces itself with the service, so it exists only until then.
_STATE = (
    '[ -S "$0" ] || exit; '
    'state=$(systemctl list-sockets --no-legend --full "*docker*" | while read -r path unit service rest; do '
    '[ "$path" -ef "$0" ] && systemctl is-active "$service"; done); '
    # A dockerd that was started by hand has replaced systemd's socket.
    'case $state in inactive|failed) grep -qsx dockerd "/proc/$(cat "${0%/*}/docker.pid")/comm" && exit;; esac; '
    '[ -z "$state" ] || { echo "service=$state"; exit; }; '
    'for comm in $(grep -lsx systemd-socket- /proc/[0-9]*/comm); do tr "\\0" "\\n" <"${comm%comm}cmdline" | '
    'while read -r word; do [ "${word#--listen=}" -ef "$0" ] && echo service=inactive; done; done'
)
_STOPPED = {b"service=inactive", b"service=deactivating", b"service=failed"}
_TIMEOUT = 5.0
#: Seconds after connecting in which further streams are not checked, so that the first requests are not delayed.
_GRACE = 1.0


def state_command(socket: str) -> str:
    """Returns a shell command that prints ``service=STATE`` if a connection to ``socket`` can start a service."""
    return command_line("sh -c", _STATE, socket)


class ActivationGate:
    """Refuses connections to an engine's socket that would start the engine. If that is unknown, it allows them."""

    def __init__(self, run: Callable[[str], Awaitable[Completed]]) -> None:
        """``run`` runs a shell command on the engine's machine."""
        self._run = run
        self.may_start = True
        """Whether the user asked for the next attempt to connect, which may then start the engine as docker would."""
        self._socket = ""
        self._is_stopped = self._has_unit = False
        self._may_activate = True
        self._unchecked_until = self._checked_at = -math.inf
        self._checking = asyncio.Lock()

    def allow_start(self) -> None:
        """Lets the next attempt start the engine, if the engine has been reported as stopped."""
        self.may_start |= self._is_stopped

    def distrust(self) -> None:
        """Has the next stream checked, after a sign that the engine may be stopping."""
        self._may_activate, self._unchecked_until = True, -math.inf

    async def before_open(self, socket: str) -> None:
        """Raises ``EngineStopped`` if connecting would start the engine. Clear ``may_start`` after the attempt."""
        self._socket = socket
        if self.may_start:
            self._is_stopped = False
        else:
            await self._check()
        self._unchecked_until = time.monotonic() + _GRACE

    async def before_dial(self) -> None:
        """Raises ``EngineStopped`` if one more stream to the socket would start the engine."""
        if self._is_stopped or (self._socket and self._may_activate and time.monotonic() > self._unchecked_until):
            await self._check()

    async def _check(self) -> None:
        asked = time.monotonic()
        async with self._checking:
            if self._checked_at <= asked:  # concurrent callers share one answer
                with contextlib.suppress(BackendError, TimeoutError):  # the last answer still counts
                    async with asyncio.timeout(_TIMEOUT):
                        output = (await self._run(state_command(self._socket))).stdout
                    self._is_stopped = not _STOPPED.isdisjoint(output.split())
                    self._has_unit = b"service=" in output
                # Where the command has never found a unit, a failure must not delay each further stream.
                self._may_activate, self._checked_at = self._has_unit, time.monotonic()
        if self._is_stopped:
            raise EngineStopped(
                "The engine is stopped, and connecting would start it (docker.socket).",
                hint=f"dnet-tui reconnects after {START_ENGINE.command}. A manual retry starts the engine.",
                suggestion=START_ENGINE,
            )
