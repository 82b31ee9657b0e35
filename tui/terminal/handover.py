"""Connects the user's terminal to an exec session: raw bytes both ways, window size updates and a detach key.

The event loop keeps running, so Docker event streams and keepalives continue. Input is read on the loop. Output is
written by a separate thread, since a slow or stopped (``^S``) terminal blocks writes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import termios
import threading
import tty
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import Protocol

from backends.util.errors import BackendError
from tui.terminal.pipes import ThreadedWriter

#: The detach key ``ctrl+]``, as in telnet.
DETACH_KEY = b"\x1d"
#: ctrl+c and ctrl+d; carriage return and line feed.
_BACK, _ENTER = b"\x03\x04", b"\r\n"
#: Bytes that end a command being typed.
_ENDS = (b"\r", b"\n", b"\x03", b"\x04")
#: Bytes that may be queued in each direction. More output would delay the effect of ctrl+c on a slow terminal.
_INPUT_LIMIT = _OUTPUT_LIMIT = 65536


class TerminalStream(Protocol):
    """The ``ExecSession`` methods that are needed to attach the user's terminal directly to a remote shell."""

    async def read(self) -> bytes: ...

    async def write(self, data: bytes) -> None: ...

    async def resize(self, columns: int, rows: int) -> None: ...


@dataclass(frozen=True, slots=True)
class HandoverEnd:
    """Describes how an interactive shell session ended: by exiting, detaching or losing its connection."""

    detached: bool = False
    """Whether the user detached while the command was still running."""
    problem: str = ""
    """Why the connection was lost; empty if it was not lost."""
    typing: bool = False
    """Whether the session ended while the user was typing a line, so that more input may still arrive."""


@contextlib.contextmanager
def preserved_modes(descriptor: int) -> Iterator[None]:
    """Saves a terminal's settings, such as echo, and restores them when the ``with`` block ends."""
    try:
        before = termios.tcgetattr(descriptor)
    except termios.error:
        yield
        return
    try:
        yield
    finally:
        termios.tcsetattr(descriptor, termios.TCSANOW, before)


@contextlib.contextmanager
def raw(descriptor: int) -> Iterator[None]:
    """Puts the terminal in raw mode, and restores it on exit."""
    with preserved_modes(descriptor):
        with contextlib.suppress(termios.error):
            # Not the default TCSAFLUSH, which discards unread input.
            tty.setraw(descriptor, termios.TCSANOW)
        yield


@contextlib.contextmanager
def _size_changes(call: Callable[[], None]) -> Iterator[None]:
    """Calls ``call`` whenever the terminal is resized during the ``with`` block.

    Does nothing outside the main thread, because only that thread can set signal handlers.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    loop = asyncio.get_running_loop()
    before = signal.signal(signal.SIGWINCH, lambda *_: loop.call_soon_threadsafe(call))
    try:
        yield
    finally:
        signal.signal(signal.SIGWINCH, before)


def window(descriptor: int) -> tuple[int, int]:
    """Returns the terminal's (columns, rows)."""
    try:
        size = os.get_terminal_size(descriptor)
    except OSError:
        return 80, 24
    return size.columns or 80, size.lines or 24


class _Handover:
    """Connects the user's terminal to an exec session until the session ends or the user detaches.

    Forwards input, output and window size changes.
    """

    def __init__(self, session: TerminalStream, source: int, sink: int, typed: bytes, detach: bytes) -> None:
        self._detach = detach
        self._session = session
        self._source = source
        self._sink = sink
        self._typed: asyncio.Queue[bytes] = asyncio.Queue()
        self._queued_bytes = len(typed)
        self._last = b""
        """The last byte typed."""
        self._resizing = self._resize_pending = False
        self._tasks: set[asyncio.Task[None]] = set()
        if typed:
            self._typed.put_nowait(typed)

    def _spawn(self, work: Coroutine[None, None, None], name: str) -> None:
        task = asyncio.create_task(work, name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _resized(self) -> None:
        self._resize_pending = True
        if not self._resizing:
            self._resizing = True
            self._spawn(self._resize(), "handover-resize")

    async def _resize(self) -> None:
        """Sends the terminal's size to the exec session.

        Only one resize request is sent at a time, because concurrent requests could arrive out of order.
        """
        try:
            while self._resize_pending:
                self._resize_pending = False
                await self._session.resize(*window(self._sink))
        finally:
            self._resizing = False

    def _readable(self) -> None:
        try:
            data = os.read(self._source, 4096)
        except OSError:
            data = b""
        self._typed.put_nowait(data)
        self._queued_bytes += len(data)
        if self._queued_bytes > _INPUT_LIMIT or not data:
            asyncio.get_running_loop().remove_reader(self._source)

    async def _input(self) -> bool:
        """Forwards typed input to the running shell or command.

        Returns ``True`` when the user presses the detach key or the terminal closes.
        """
        loop = asyncio.get_running_loop()
        while data := await self._typed.get():
            self._last = data[-1:]
            before, detach, _ = data.partition(self._detach)
            if before:
                await self._session.write(before)
            if detach:
                return True
            full = self._queued_bytes > _INPUT_LIMIT
            self._queued_bytes -= len(data)
            if full and self._queued_bytes <= _INPUT_LIMIT:
                loop.add_reader(self._source, self._readable)
        return True  # the terminal has closed, so no more input can arrive

    async def _output(self, output: ThreadedWriter) -> None:
        while data := await self._session.read():
            with contextlib.suppress(OSError):  # the terminal has closed; the input side notices too
                await output.put(data)

    async def run(self) -> HandoverEnd:
        loop = asyncio.get_running_loop()
        output = ThreadedWriter(self._sink, _OUTPUT_LIMIT)
        typing = asyncio.create_task(self._input(), name="handover-input")
        showing = asyncio.create_task(self._output(output), name="handover-show")
        loop.add_reader(self._source, self._readable)
        try:
            with _size_changes(self._resized):
                self._resized()
                await asyncio.wait({typing, showing}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            loop.remove_reader(self._source)
            for task in (typing, showing, *self._tasks):
                task.cancel()
            results = await asyncio.gather(typing, showing, return_exceptions=True)
            with contextlib.suppress(OSError):  # also a timeout: the user may have paused the terminal with ^S
                async with asyncio.timeout(2):
                    await output.finish()
        for result in results:
            if isinstance(result, BackendError):
                return HandoverEnd(problem=str(result))
            if isinstance(result, Exception):
                raise result
        detached = results[0] is True
        return HandoverEnd(detached=detached, typing=not detached and self._last not in (b"", *_ENDS))


async def hand_over(
    session: TerminalStream, *, source: int = 0, sink: int = 1, typed: bytes = b"", detach: bytes = DETACH_KEY
) -> HandoverEnd:
    """Connects the user's terminal to an exec session, such as a shell. Returns when the session ends or is detached.

    ``source`` and ``sink`` are the terminal's input and output file descriptors. ``typed`` is input that the user typed
    before the session started. ``detach`` is the key that detaches.

    The caller must first release the terminal with ``App.suspend``. This function does not close the session.
    """
    with raw(source):
        return await _Handover(session, source, sink, typed, detach).run()


def discard_input(source: int = 0) -> None:
    """Discards terminal input that has been typed but not yet read."""
    with contextlib.suppress(termios.error):
        termios.tcflush(source, termios.TCIFLUSH)


async def wait_for_enter(
    message: str = "",
    *,
    source: int = 0,
    sink: int = 1,
    any_key: bool = False,
    typed: bool = False,
    detach: bytes = DETACH_KEY,
) -> None:
    """Prints ``message`` after a shell has ended, and waits for Enter on an empty line.

    A shell can end while the user is still typing a command. The wait discards the rest of that command, which the app
    would otherwise treat as shortcuts. Set ``typed`` if the user has already started a line.

    ``ctrl+c``, ``ctrl+d`` and the key given in ``detach`` also end the wait. If ``any_key`` is set, every key does.
    """
    loop = asyncio.get_running_loop()
    back = asyncio.Event()

    def readable() -> None:
        nonlocal typed
        try:
            data = os.read(source, 4096)
        except OSError:
            data = b""
        if any_key or not data or any(byte in _BACK + detach for byte in data):
            back.set()
        for byte in data:
            if byte not in _ENTER:
                typed = True
            elif typed:
                typed = False
            else:
                back.set()

    with raw(source):
        discard_input(source)
        os.write(sink, message.encode("utf-8", "replace"))
        loop.add_reader(source, readable)
        try:
            await back.wait()
        finally:
            loop.remove_reader(source)
