"""Textual terminal driver that survives invalid UTF-8 input and restores the terminal on exit by signal.

It also discards output while the app is suspended or the terminal is closed. Otherwise Textual's write queue would fill
up and freeze the app.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import select
import signal
import socket
import termios
import time
from collections.abc import Callable
from io import TextIOWrapper
from typing import TYPE_CHECKING, Any, cast

from textual import constants
from textual.drivers.linux_driver import LinuxDriver

from tui.terminal.keyboard import Keyboard
from tui.terminal.pipes import write_all
from tui.terminal.textual_internals.raw_keys import InputDecoder, KeyCapture

if TYPE_CHECKING:
    from textual.app import App

#: Signals that terminate the program. The exit code is 128 plus the signal number, as in shells.
SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
#: Seconds without input after which a lone ESC byte is the escape key, and the longest wait for input.
_ESCAPE_DELAY, _LONGEST_WAIT = 0.04, 1.0
#: Pushes "no enhancements" on the terminal's stack of kitty keyboard modes, and pops it.
_LEGACY_KEYS, _PREVIOUS_KEYS = "\x1b[>0u", "\x1b[<u"
#: Textual asks the kitty protocol to report every key, even shift. We ask only for unambiguous sequences (flag 1) with
#: the key's place in the US layout (flag 4). Text then arrives as text, composed by the terminal.
_TEXTUAL_KEYS, _OUR_KEYS = "\x1b[>25u", "\x1b[>5u"


class _TerminalWriter:
    """File-like wrapper of standard output for Textual's writer thread.

    Always writes UTF-8. On a terminal with another encoding the app draws only ASCII, so the encoding does not matter.

    Never raises. If the terminal has closed, the writer calls ``on_closed`` and drops further output.
    """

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
        data = "".join(self._pending).encode("utf-8", "replace")
        self._pending.clear()
        try:
            write_all(self._descriptor, data)  # nothing may be dropped: it counts as displayed and is not sent again
        except OSError:
            self._dead = True
            self._on_closed()


class HandoverDriver(LinuxDriver):
    """Textual terminal driver that can hand the terminal over to another program, such as a shell.

    The app's output is dropped while that program runs. Unlike Textual's own driver, it does not crash on input that is
    not UTF-8. It also shuts the app down cleanly on a signal or when the terminal closes.
    """

    _handed_over = False
    _handing_over = False
    """Whether the terminal is currently being handed over to another program."""
    _stop_requested = False
    """Whether a SIGTSTP is waiting for the event loop."""
    _finishing: asyncio.Task[None] | None = None
    _legacy_keys = False
    """Whether the kitty keyboard protocol must stay off, because key presses are being passed to a shell unchanged."""

    def __init__(
        self, app: App[object], *, debug: bool = False, mouse: bool = True, size: tuple[int, int] | None = None
    ) -> None:
        super().__init__(app, debug=debug, mouse=mouse, size=size)
        self._loop = asyncio.get_running_loop()
        self.keyboard = Keyboard(self.fileno)
        self.capture = KeyCapture()
        self._stop, self._stopped = socket.socketpair()
        """Writing a byte to this pair stops the input thread immediately."""
        # Not stderr, which may be redirected to a file.
        self._file = cast("TextIOWrapper[Any]", _TerminalWriter(1, self._on_terminal_closed))

    def write(self, data: str) -> None:
        """Writes ``data`` to the terminal, unless another program, such as a shell, is using the terminal.

        In that case ``data`` is dropped. The screen is repainted when the app resumes.
        """
        if not self._handed_over:
            super().write(_OUR_KEYS if data == _TEXTUAL_KEYS else data)

    def capture_keys(self, prefix: str | None) -> None:
        """Turns key parsing off, so that raw input can be forwarded to a shell.

        ``prefix`` is the control character that ends raw input when typed. Pass ``None`` to turn parsing on again.

        The kitty keyboard protocol is off during raw input, because the shell has not asked for it.
        """
        self.capture.request(prefix)
        legacy = prefix is not None and not constants.DISABLE_KITTY_KEY
        if legacy != self._legacy_keys:
            self._legacy_keys = legacy
            if self._has_terminal():
                self.write(_LEGACY_KEYS if legacy else _PREVIOUS_KEYS)

    def set_original_modes(self, attributes: list[Any] | None) -> None:
        """Sets the ``termios`` attributes that are restored when the terminal is released."""
        self.attrs_before = attributes

    def _get_terminal_size(self) -> tuple[int, int]:
        """Returns the size that the terminal itself reports.

        Textual's version prefers the ``COLUMNS`` and ``LINES`` environment variables, which do not change on a resize.
        """
        with contextlib.suppress(OSError):
            if all(size := os.get_terminal_size(1)):
                return size.columns, size.lines
        return super()._get_terminal_size()

    def flush(self) -> None:
        """Does nothing: Textual's writer thread flushes the output itself."""

    def start_application_mode(self) -> None:
        """Takes over the terminal and installs signal handlers for a clean shutdown."""
        super().start_application_mode()  # type: ignore[no-untyped-call]
        if self._legacy_keys:
            self.write(_LEGACY_KEYS)
        for number in SIGNALS:
            # An ignored signal, as under nohup, stays ignored.
            if signal.getsignal(number) is not signal.SIG_IGN:
                with contextlib.suppress(RuntimeError, ValueError):
                    self._loop.add_signal_handler(number, self._shut_down, 128 + number)

    def stop_application_mode(self) -> None:
        if self._legacy_keys:
            self.write(_PREVIOUS_KEYS)
        super().stop_application_mode()

    def disable_input(self) -> None:
        """Stops reading terminal input.

        At exit, pending input is discarded so that replies to terminal queries do not leak into the parent shell. When
        the terminal is handed to a shell or editor, pending input is left for that program.
        """
        self._stop.send(b".")
        if self._handing_over:
            self._disable_mouse_support()
            if self._key_thread is not None:
                self._key_thread.join()
        else:
            super().disable_input()
        self._stopped.recv(1)

    def suspend_application_mode(self) -> None:
        """Releases the terminal to another program, such as a shell or editor.

        The app's output is dropped until ``resume_application_mode`` is called.
        """
        self._handing_over = True
        try:
            super().suspend_application_mode()
        finally:
            self._handing_over = False
        self._handed_over = True

    def resume_application_mode(self) -> None:
        """Takes back control of the terminal after the app was suspended, and repaints everything.

        If the app runs in the background, as after ``bg``, this method first waits until the app is in the foreground.

        After a SIGSTOP, the app never released the terminal, so this method only repaints.
        """
        if self._handed_over:
            self._wait_for_foreground()
            self._handed_over = False
            super().resume_application_mode()
        with contextlib.suppress(RuntimeError):  # the loop may have been closed meanwhile
            self._loop.call_soon_threadsafe(self._repaint)

    def _sigtstp_application(self, *_: object) -> None:
        """Handles SIGTSTP by asking the event loop to stop the process.

        Textual's own handler can deadlock, because it writes to the output queue directly. The signal may have
        interrupted the main thread while that thread held the queue's lock.
        """
        self._stop_requested = True
        if self._loop.is_running():
            self._loop.call_soon_threadsafe(self._stop_process)
        else:
            self._stop_process()

    def _sigcont_application(self, *_: object) -> None:
        """Handles SIGCONT by asking the event loop to repaint.

        An earlier SIGTSTP that the event loop has not acted on yet is discarded. The kernel treats pending stop signals
        the same way.
        """
        self._stop_requested = False
        if self._loop.is_running():
            self._loop.call_soon_threadsafe(self._continued)

    def _has_terminal(self) -> bool:
        """Whether the app is using the terminal. False before startup, during exit, and while the app is suspended."""
        return self._key_thread is not None and self._key_thread.is_alive()

    def _stop_process(self) -> None:
        """Suspends dnet-tui until it receives SIGCONT.

        If the app is using the terminal, the terminal is released first and taken back afterwards.
        """
        release = self._stop_requested and self._has_terminal()
        if release:
            self.suspend_application_mode()
        if self._stop_requested:  # SIGCONT may have arrived meanwhile
            self._stop_requested = False
            signal.raise_signal(signal.SIGSTOP)
        if release:
            self.resume_application_mode()

    def _continued(self) -> None:
        if self._has_terminal():
            self.resume_application_mode()

    def _wait_for_foreground(self) -> None:
        """Blocks until this process is in the terminal's foreground.

        The waiting is done by ``tcdrain``: when a background process calls it, the kernel stops the process with
        SIGTTOU.
        """
        while True:
            try:
                termios.tcdrain(self.fileno)
                return
            except termios.error as error:
                if error.args[0] != errno.EINTR:  # a terminal without job control
                    return

    def _repaint(self) -> None:
        self._app.refresh(layout=True)

    def run_input_thread(self) -> None:
        """Reads terminal input and posts it to the app as events, until input is disabled or the terminal closes."""
        decoder = InputDecoder(self.capture, self.process_message)
        buffered, wait, ended = self.keyboard.buffered, _ESCAPE_DELAY, False
        while not ended:
            timeout = wait if decoder.deadline is None else min(wait, max(0.0, decoder.deadline - time.monotonic()))
            try:
                # Input that has already arrived when stopping is read too.
                stopped = self._stopped.fileno()
                ended = stopped in select.select([self.fileno, stopped], [], [], 0 if buffered else timeout)[0]
                text = buffered.popleft() if buffered else self.keyboard.read(gather=not self.capture.on)
            except OSError, EOFError:
                self._on_terminal_closed()
                return
            if text:
                decoder.feed(text, time.monotonic())
                wait = _ESCAPE_DELAY
                continue
            if not ended and timeout == wait:
                self.input_paused()
            # If this pause turned a buffered ESC into the escape key, start over with the shortest wait.
            wait = _ESCAPE_DELAY if decoder.tick(time.monotonic()) else min(2 * wait, _LONGEST_WAIT)
        decoder.flush()

    def input_paused(self) -> None:
        """Hook called on the input thread after ``_ESCAPE_DELAY`` seconds or more without input."""

    def _on_terminal_closed(self) -> None:
        """Shuts down as if on SIGHUP. Can be called from any thread."""
        with contextlib.suppress(RuntimeError):  # the loop may have been closed meanwhile
            self._loop.call_soon_threadsafe(self._shut_down, 128 + signal.SIGHUP)

    def _shut_down(self, code: int) -> None:
        """Exits the app, after giving docker commands in progress time to finish."""
        from backends.change.run.shutdown import finish_changes, unfinished_titles

        if self._finishing is not None:
            return  # one hangup can be reported three times: by the kernel, the shell and the closed terminal
        if not unfinished_titles():
            self._app.exit(return_code=code)
            return
        self._finishing = self._loop.create_task(finish_changes())
        self._finishing.add_done_callback(lambda _: self._app.exit(return_code=code))
