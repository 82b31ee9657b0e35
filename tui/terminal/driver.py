"""A driver that falls silent while the terminal is lent to a shell, and that no terminal can bring down.

Textual's own keeps a queue of 30 writes to a thread that is stopped during ``App.suspend``: the next frames
would fill it and then block the event loop for ever, and event streams, which go on meanwhile, do cause frames.
The same happens where that thread dies because the terminal is gone. Its input thread ends the app with a
traceback at the first byte that is not UTF-8, and a signal ends the program with the terminal left as it is.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import select
import signal
import socket
import termios
import time
from collections.abc import Callable
from io import TextIOWrapper
from typing import TYPE_CHECKING, Any, cast

from textual import events
from textual._xterm_parser import XTermParser
from textual.drivers.linux_driver import LinuxDriver

from tui.terminal.escapes import Escape, Escapes
from tui.terminal.keyboard import Keyboard

if TYPE_CHECKING:
    from textual.app import App

_log = logging.getLogger(__name__)
#: Signals that end the program; its exit code is 128 and the number, as in shells.
SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
#: Seconds of silence after which an escape byte is the key, and the longest wait for input.
_ESCAPE_DELAY, _LONGEST_WAIT = 0.04, 1.0


class _TerminalWriter:
    """Standard output as what Textual's writer takes: UTF-8 whatever the locale says (a terminal that is not gets
    ASCII only), and never an error: where the terminal is gone, that is told and the rest is dropped."""

    def __init__(self, descriptor: int, on_closed: Callable[[], None]) -> None:
        self._descriptor = descriptor
        self._on_closed = on_closed
        self._pending: list[str] = []
        self._dead = False

    def fileno(self) -> int:
        return self._descriptor

    def isatty(self) -> bool:
        return os.isatty(self._descriptor)

    def write(self, text: str) -> int:
        if not self._dead:
            self._pending.append(text)
        return len(text)

    def flush(self) -> None:
        view = memoryview("".join(self._pending).encode("utf-8", "replace"))
        self._pending.clear()
        try:
            while view:
                try:
                    view = view[os.write(self._descriptor, view) :]
                except BlockingIOError:
                    # Somebody who has the same terminal has set it to that. Nothing may be left out: what was sent
                    # counts as seen, and is not sent again.
                    select.select([], [self._descriptor], [])
        except OSError:
            self._dead = True
            self._on_closed()


class HandoverDriver(LinuxDriver):
    """``LinuxDriver`` that drops output between ``suspend_application_mode`` and ``resume_application_mode``, takes
    any byte as input, and ends the app with order when the terminal is gone or a signal asks for it."""

    _handed_over = False
    _handing_over = False
    """Whether the terminal is just being given away."""
    _finishing: asyncio.Task[None] | None = None

    def __init__(
        self, app: App[object], *, debug: bool = False, mouse: bool = True, size: tuple[int, int] | None = None
    ) -> None:
        super().__init__(app, debug=debug, mouse=mouse, size=size)
        self._loop = asyncio.get_running_loop()
        self.keyboard = Keyboard(self.fileno)
        self._stop, self._stopped = socket.socketpair()
        """A byte from one to the other ends the input thread at once."""
        # Not standard error: that may well be sent to a file.
        self._file = cast("TextIOWrapper[Any]", _TerminalWriter(1, self._on_terminal_closed))

    def write(self, data: str) -> None:
        """Writes, or drops what would spoil the shell's screen; all is painted anew on return."""
        if not self._handed_over:
            super().write(data)

    def flush(self) -> None:
        """Nothing to do: the writer thread flushes; while lent there is no such thread."""

    def start_application_mode(self) -> None:
        """Takes the terminal; from now on a signal ends the app with order."""
        super().start_application_mode()  # type: ignore[no-untyped-call]
        for number in SIGNALS:
            # A signal that is ignored, as by nohup, stays so.
            if signal.getsignal(number) is not signal.SIG_IGN:
                with contextlib.suppress(RuntimeError, ValueError):
                    self._loop.add_signal_handler(number, self._shut_down, 128 + number)

    def disable_input(self) -> None:
        """Ends reading. At the end of the program nothing that it asked the terminal may reach the shell behind it;
        what is typed while the terminal is lent is for whoever gets it."""
        self._stop.send(b".")
        if self._handing_over:
            self._disable_mouse_support()
            if self._key_thread is not None:
                self._key_thread.join()
        else:
            super().disable_input()
        self._stopped.recv(1)

    def suspend_application_mode(self) -> None:
        """Gives the terminal away."""
        self._handing_over = True
        try:
            super().suspend_application_mode()
        finally:
            self._handing_over = False
        self._handed_over = True

    def resume_application_mode(self) -> None:
        """Takes it back, and has all painted anew. Where it was never given away, as when the program was stopped
        by a signal that cannot be caught, there is nothing else to do. In the background it cannot be taken: the
        program stops again, as others do, until it is brought to the front."""
        if self._handed_over:
            self._wait_for_foreground()
        if self._handed_over:  # the signal that brings it to the front calls this as well, and may have done it by now
            self._handed_over = False
            super().resume_application_mode()
        with contextlib.suppress(RuntimeError):  # the loop may have been closed meanwhile
            self._loop.call_soon_threadsafe(self._repaint)

    def _wait_for_foreground(self) -> None:
        """``tcdrain`` stops a background process with SIGTTOU. Writing the modes back would too, but could undo the
        raw mode that a nested SIGCONT handler has set since they were read."""
        while True:
            try:
                termios.tcdrain(self.fileno)
                return
            except termios.error as error:
                if error.args[0] != errno.EINTR:  # no terminal that gives jobs a turn
                    return

    def _repaint(self) -> None:
        self._app.refresh(layout=True)

    def run_input_thread(self) -> None:
        """Reads keys until the terminal is given away or gone."""
        parser, escapes = XTermParser(self._debug), Escapes()
        buffered, wait, ended = self.keyboard.buffered, _ESCAPE_DELAY, False
        while not ended:
            try:
                # Input that has come by the end is read, too.
                stopped = self._stopped.fileno()
                ended = stopped in select.select([self.fileno, stopped], [], [], 0 if buffered else wait)[0]
                text = buffered.popleft() if buffered else self.keyboard.read()
                wait = _ESCAPE_DELAY if text else min(2 * wait, _LONGEST_WAIT)
                if not text and not ended:
                    self.input_paused()
                now = time.monotonic()
                for piece in escapes.feed(text, now) if text else escapes.tick(now):
                    if isinstance(piece, Escape):
                        self.process_message(events.Key("escape", "\x1b"))
                        wait = _ESCAPE_DELAY  # it is a key only now, and the next pause counts from here
                        continue
                    for event in parser.feed(piece):
                        self.process_message(event)
                for event in parser.tick():
                    self.process_message(event)
            except (OSError, EOFError):
                self._on_terminal_closed()
                return
            except Exception:
                # A sequence that the parser cannot take: what follows is read afresh.
                _log.exception("input that cannot be read")
                parser, escapes = XTermParser(self._debug), Escapes()

    def input_paused(self) -> None:
        """Hook, on the input thread: nothing was typed for ``_ESCAPE`` seconds or more."""

    def _on_terminal_closed(self) -> None:
        """From any thread: as if the program had been told so by a signal."""
        with contextlib.suppress(RuntimeError):  # the loop may have been closed meanwhile
            self._loop.call_soon_threadsafe(self._shut_down, 128 + signal.SIGHUP)

    def _shut_down(self, code: int) -> None:
        """Ends the app once no change of several steps is half done."""
        from backends.change.run.shutdown import finish_changes, unfinished_titles

        if self._finishing is not None:
            return  # a hang-up comes from the kernel, the shell and the dead terminal
        if not unfinished_titles():
            self._app.exit(return_code=code)
            return
        self._finishing = self._loop.create_task(finish_changes())
        self._finishing.add_done_callback(lambda _: self._app.exit(return_code=code))
