"""An interactive shell or command that keeps running in the background, with its output kept in a terminal emulator."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from backends.model.api import ExecRequest, ExecSession
from backends.util.errors import BackendError, Disconnected, TimedOut, Unreachable
from tui.terminal.emulation.emulator import FEED_SLICE, Emulator, EmulatorMissing
from tui.text.clean import clean

if TYPE_CHECKING:
    from backends.change.run.one_off import OneOff

#: Seconds to wait for the exit code, since the engine may be unreachable.
EXIT_CODE_TIMEOUT = 3.0
#: After ``_BURST`` seconds of emulation, the event loop runs ``_TURNS`` iterations for other tasks. A key press needs
#: several iterations to reach the screen.
_BURST, _TURNS = 0.002, 12
#: Bytes of unsent input above which replies to terminal queries are dropped, since the program is not reading them.
_REPLY_LIMIT = 65536
#: Exit codes of a shell killed by a signal: 128 plus SIGHUP, SIGKILL or SIGTERM.
_KILLED = frozenset({129, 137, 143})
_MEANING = {126: "could not be started", 127: "not found", 130: "interrupted", 137: "killed", 143: "terminated"}
#: Undoes what a program may have set: scroll region, style, character set, cursor, key, mouse and paste modes.
_RESET = "\x1b7\x1b[r\x1b8\x1b[0m\x1b(B\x0f\x1b[4l\x1b[?7;25h\x1b>\x1b[?1;9;1000;1002;1003;1004;1006;2004l"
_ids = itertools.count(1)


@dataclass(frozen=True, slots=True, kw_only=True)
class ShellTarget:
    """The container or node in which a shell runs.

    Names are stored along with the IDs, because the shell's pane may stay open after the container has been removed.
    """

    key: Key
    request: ExecRequest
    name: str
    """The container's name, such as ``web.1``, or the node's."""
    cluster: str = ""
    node_id: str = ""
    node: str = ""
    service_id: str = ""
    task_id: str = ""
    tools_note: str = ""
    """Where a debug shell's programs come from, such as ``as root on worker1``."""

    @property
    def where(self) -> str:
        """The shell's location with a preposition, for messages: ``in web.1 on worker1``, or ``on worker1``."""
        return f"{'on' if self.key.kind is Kind.NODE and self.request.tools is None else 'in'} {self.title}"

    @property
    def title(self) -> str:
        """The shell's location as a title, such as ``web.1 on worker1``."""
        place = self.name if self.key.kind is Kind.NODE or not self.node else f"{self.name} on {self.node}"
        return place if self.request.tools is None else f"network of {place}"

    @property
    def phrase(self) -> str:
        """The title as part of a sentence."""
        return self.title if self.request.tools is None else f"the {self.title}"


@dataclass(frozen=True, slots=True)
class ShellEnd:
    code: int | None = None
    """The exit code; ``None`` if it is unknown."""
    problem: str = ""
    """Why the connection was lost; empty if it was not lost."""

    @property
    def unexpected(self) -> bool:
        """Whether something other than the user ended the shell."""
        return self.code is None or self.code in _KILLED

    def __str__(self) -> str:
        if self.problem:
            return f"lost its connection: {self.problem}"
        if self.code is None:
            return "ended"
        return f"exited with code {self.code}" + (f", {_MEANING[self.code]}" if self.code in _MEANING else "")


class Shell:
    """A running shell or command.

    Background tasks copy its output to a terminal emulator, and forward the user's input. If the emulation library is
    not installed, ``emulator`` is ``None`` and ``no_emulator`` holds the error message.

    Inside ``with shell.mirrored()``, this object can also be attached directly to the user's terminal, as a
    ``TerminalStream``.
    """

    def __init__(self, target: ShellTarget, one_off: OneOff | None = None) -> None:
        self.id, self.target = next(_ids), target
        self.emulator: Emulator | None = None
        self.no_emulator = ""
        try:
            self.emulator = Emulator(*target.request.size)
        except EmulatorMissing as error:
            self.no_emulator = str(error)
        self.command = ""
        self.end: ShellEnd | None = None
        self.received = 0
        """Bytes of output so far."""
        self.on_change: Callable[[], None] = lambda: None
        """Called after output has been fed to the emulator, and when the command ends."""
        self.one_off = one_off
        """The temporary copy of a service that was created to run this shell, if any. Closing the shell removes it."""
        self._closing: asyncio.Future[None] | None = None
        self._active = time.monotonic()
        self._session: ExecSession | None = None
        self._lost: list[ExecSession] = []
        """Exec sessions that lost their connection. Closing one ends its command, so they stay open until ``close`` is
        called.
        """
        self._tasks: list[asyncio.Task[None]] = []
        self._closing_sessions: list[asyncio.Task[None]] = []
        self._input = bytearray()
        self._size = target.request.size
        self._has_input, self._sent, self._resized = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._mirror: asyncio.Queue[bytes] | None = None
        self._busy = 0.0
        """Seconds spent in the emulator since this shell last paused to let other asyncio tasks run."""

    @property
    def idle(self) -> float:
        """Seconds since the last input or output."""
        return time.monotonic() - self._active

    @property
    def is_in_use(self) -> bool:
        """Whether the user must confirm before this shell is closed.

        True if the command may still be running. Also true if the shell has a temporary service of its own, which
        closing would remove.
        """
        return self.end is None or bool(self._lost) or self.one_off is not None

    @property
    def size(self) -> tuple[int, int]:
        return self._size

    @property
    def reset(self) -> str:
        """The escape sequences that undo any terminal modes that this shell's programs have set, such as mouse
        reporting.
        """
        alternate = self.emulator is not None and self.emulator.modes.alternate_screen
        return ("\x1b[?1049l" if alternate else "\x1b[?1047l") + _RESET

    def start(self, session: ExecSession, target: ShellTarget, command: str) -> None:
        """Starts exchanging input and output with the exec ``session``.

        If this object ran an earlier session, the new output continues below the old output. Nothing is read until the
        caller yields, so it can still enter ``mirrored()`` without missing output.
        """
        if self.end is not None and self.emulator is not None:
            note = clean(f"{self.command} {self.end}; new shell {target.where}")
            gap = "\r\n" if self.emulator.cursor[0] or self.emulator.modes.alternate_screen else ""
            self.emulator.feed(f"\x18{self.reset}{gap}\x1b[J\x1b[7m {note} \x1b[0m\r\n".encode())
        self._session, self.command, self.end, self._active = session, command, None, time.monotonic()
        self.target = target
        self._input.clear()
        if self._size != self.target.request.size:  # the pane was resized while the session was starting
            self._resized.set()
        work = (self._receive(session), self._transmit(session), self._send_sizes(session))
        self._tasks = [asyncio.create_task(one, name="shell") for one in work]
        self.on_change()

    def send(self, data: bytes) -> None:
        """Queues input. After the command has ended, input is dropped."""
        if data and self.end is None:
            self._input += data
            self._active = time.monotonic()
            self._sent.clear()
            self._has_input.set()

    def set_size(self, columns: int, rows: int) -> None:
        if self.emulator is not None:
            self.emulator.resize(columns, rows)
            columns, rows = self.emulator.size
        if (columns, rows) != self._size:
            self._size = (columns, rows)
            self._resized.set()

    async def close(self) -> None:
        """Ends the command if it is still running. Also removes the shell's temporary service, if it has one.

        Raises ``BackendError`` on failure.
        """
        if self._closing is None:
            self._closing = asyncio.ensure_future(self._close())
        await asyncio.shield(self._closing)

    async def _close(self) -> None:
        await asyncio.gather(self._disconnect(), *([self.one_off.clean_up()] if self.one_off is not None else []))

    async def _disconnect(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._close_session()
        await asyncio.gather(*self._closing_sessions, *(session.close() for session in self._lost))

    def _close_session(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            self._closing_sessions.append(asyncio.create_task(session.close(), name="close the shell"))

    # Running directly in the user's terminal

    @contextlib.contextmanager
    def mirrored(self) -> Iterator[None]:
        """Makes the shell's output available from ``read()`` for the duration of the ``with`` block.

        The caller can then copy the output to the user's terminal. That terminal replies to the program's terminal
        queries, so the emulator does not.
        """
        self._mirror = mirror = asyncio.Queue[bytes](maxsize=1)
        try:
            yield
        finally:
            self._mirror = None
            if mirror.full():
                mirror.get_nowait()  # releases ``_receive``
            self.on_change()

    @property
    def is_mirrored(self) -> bool:
        return self._mirror is not None

    async def read(self) -> bytes:
        if self._mirror is None or (self.end is not None and self._mirror.empty()):
            return b""
        return await self._mirror.get()

    async def write(self, data: bytes) -> None:
        self.send(data)
        if len(self._input) > _REPLY_LIMIT:
            await self._sent.wait()

    async def resize(self, columns: int, rows: int) -> None:
        self.set_size(columns, rows)

    # The tasks

    async def _receive(self, session: ExecSession) -> None:
        try:
            while data := await session.read():
                self._active = time.monotonic()
                self.received += len(data)
                await self._feed(data)
            end = await _exit_status(session)
        except BackendError as error:
            end = ShellEnd(problem=str(error))
        for task in self._tasks[1:]:
            task.cancel()
        if end.problem and self.target.key.kind is not Kind.NODE:  # sshd ends a node's shell by itself
            self._lost.append(session)
            self._session = None
        self._close_session()
        self.end, self._active = end, time.monotonic()
        self._sent.set()
        self.on_change()
        if self._mirror is not None and self._mirror.empty():
            self._mirror.put_nowait(b"")

    async def _feed(self, data: bytes) -> None:
        """Passes output to the emulator and the user's terminal, which may be attached during any pause."""
        served = None
        for start in range(0, len(data), FEED_SLICE):
            if self._mirror is not None and self._mirror is not served:
                served = self._mirror
                await served.put(data[start:])
            if self.emulator is None:
                return
            started = time.perf_counter()
            reply = self.emulator.feed(data[start : start + FEED_SLICE])
            if self._mirror is None and len(self._input) < _REPLY_LIMIT:
                self.send(reply)
            self._busy += time.perf_counter() - started
            pause = self._busy >= _BURST
            if self._mirror is None and (pause or start + FEED_SLICE >= len(data)):
                self.on_change()
            if pause:
                self._busy = 0.0
                for _ in range(_TURNS):
                    await asyncio.sleep(0)
        await asyncio.sleep(0)

    async def _transmit(self, session: ExecSession) -> None:
        while await self._has_input.wait():
            self._has_input.clear()
            while self._input:
                data = bytes(self._input[:_REPLY_LIMIT])
                del self._input[:_REPLY_LIMIT]
                with contextlib.suppress(BackendError):  # ``_receive`` reports the lost connection
                    await session.write(data)
            self._sent.set()

    async def _send_sizes(self, session: ExecSession) -> None:
        """Sends each change of terminal size to the exec session.

        Only one resize request is sent at a time, because concurrent requests could arrive out of order.
        """
        while await self._resized.wait():
            self._resized.clear()
            await session.resize(*self._size)


async def _exit_status(session: ExecSession) -> ShellEnd:
    """Waits for the exit code of a command whose output has ended."""
    try:
        async with asyncio.timeout(EXIT_CODE_TIMEOUT):
            return ShellEnd(await session.wait())
    except Disconnected, TimedOut, Unreachable, TimeoutError:
        return ShellEnd(problem="no exit code was received; it may still be running")
    except BackendError:
        return ShellEnd()  # the container no longer exists, so neither does the command
