"""A program in a private tmux server: keys in, screen out."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import os
import re
import subprocess
import tempfile
import termios
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path


class ScreenError(AssertionError):
    """The expected text did not appear; the message includes the screen."""


#: Default timeout in seconds, generous for busy machines. Only a failing test waits that long.
TIMEOUT = float(os.environ.get("DNET_WAIT", "90"))
#: Seconds that a user takes to read a prompt, at least.
READING_TIME = 0.7
#: Seconds to wait for a program to read its input; one that is still starting reads none.
_READ_TIMEOUT = 2.0
#: Runs a command and writes its exit code: tmux itself may miss that one (see ``Tmux.ended``).
_SAVE_EXIT_CODE = '"$@"; echo $? >"$0"'


class Tmux:
    """A window of ``columns`` by ``rows``; ends with the context."""

    def __init__(
        self, command: Sequence[str], *, columns: int = 80, rows: int = 24, env: Mapping[str, str] | None = None
    ) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="walk-")
        self._socket = str(Path(self._folder.name) / "tmux")
        conf = Path(self._folder.name) / "conf"
        conf.write_text(
            "set -g default-terminal tmux-256color\nset -g status off\nset -g escape-time 0\n"
            "set -g remain-on-exit on\nset -g history-limit 2000\n"
        )
        self._code = Path(self._folder.name) / "code"
        environment = {**os.environ, **(env or {})}
        environment.pop("TMUX", None)
        subprocess.run(
            [
                *("tmux", "-S", self._socket, "-f", str(conf), "new-session", "-d", "-s", "walk"),
                *("-x", str(columns), "-y", str(rows)),
                *("sh", "-c", _SAVE_EXIT_CODE, str(self._code), *command),
            ],
            check=True,
            env=environment,
        )
        self.keystrokes = 0
        self._tty = self._tmux("display-message", "-p", "-t", "walk", "#{pane_tty}").strip()

    def __enter__(self) -> Tmux:
        return self

    def __exit__(self, *_: object) -> None:
        self._tmux("kill-server", check=False)
        self._folder.cleanup()

    def _tmux(self, *arguments: str, check: bool = True, stdin: str = "") -> str:
        command = ["tmux", "-S", self._socket, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=check, input=stdin).stdout

    def _wait_until_read(self) -> None:
        """Waits until the program has read all earlier input.

        On a busy machine, two keys would otherwise arrive in one read, and count as a paste or an Alt combination.
        """
        deadline = time.monotonic() + _READ_TIMEOUT
        with contextlib.suppress(OSError), open(os.open(self._tty, os.O_RDONLY | os.O_NOCTTY), "rb", 0) as tty:
            while any(fcntl.ioctl(tty, termios.FIONREAD, bytes(4))) and time.monotonic() < deadline:
                time.sleep(0.005)

    def keys(self, *keys: str) -> None:
        """Presses keys by their tmux names, one after another."""
        for key in keys:
            self._wait_until_read()
            self._tmux("send-keys", "-t", "walk", key)
            self.keystrokes += 1

    def answer(self, *keys: str) -> None:
        """Responds to a prompt after a short delay: the app ignores keys that arrive too early."""
        time.sleep(READING_TIME)
        self.keys(*keys)

    def type(self, text: str) -> None:
        """Types text and waits for its echo: a key arriving in the same read would be treated as pasted."""
        self._wait_until_read()
        # tmux would take a trailing semicolon for a command separator.
        self._tmux("send-keys", "-t", "walk", "-l", "--", re.sub(";$", r"\\;", text))
        self.keystrokes += len(text)
        if not text.endswith("\n"):
            self.wait(text[-8:])

    def paste(self, text: str) -> None:
        """Pastes text as one keystroke, bracketed if the program has enabled that."""
        self._tmux("load-buffer", "-b", "walk", "-", stdin=text)
        self._tmux("paste-buffer", "-p", "-d", "-b", "walk", "-t", "walk")
        self.keystrokes += 1

    def select(self, name: str) -> None:
        """Filters the list by a name, and waits until the cursor is on its row."""
        self.keys("/")
        self.wait("enter apply")
        self.type(name)
        self.wait(f"/{name}")
        self.keys("Enter")
        self.gone("enter apply")
        self.until(lambda screen: bool(re.search(rf"^▌ +{name}\b", screen, re.M)), f"the cursor on {name}")

    def copy(self, key: str) -> str:
        """Presses a key, and returns the text that the program sends to the clipboard. Ends any recording."""
        sequence = re.compile(rb"\x1b\]52;c;([\w+/=]+)\a")
        with tempfile.NamedTemporaryFile() as file:
            self.record(drawn := Path(file.name))
            self.keys(key)
            self.until(lambda _: bool(sequence.search(drawn.read_bytes())), "the copied text")
            self._tmux("pipe-pane", "-t", "walk")
            return base64.b64decode(sequence.findall(drawn.read_bytes())[0]).decode()

    def resize(self, columns: int, rows: int) -> None:
        """Resizes the window."""
        self._tmux("resize-window", "-t", "walk", "-x", str(columns), "-y", str(rows))

    def record(self, path: Path) -> None:
        """Writes all that the program draws from now on to a file."""
        self._tmux("pipe-pane", "-t", "walk", f"cat > {path}")

    def screen(self, *, styled: bool = False) -> str:
        """The visible screen; with ``styled``, including its colours as escape sequences."""
        return self._tmux("capture-pane", "-p", *(("-e", "-N") if styled else ()), "-t", "walk")

    def listed(self) -> str:
        """The rows of the list: between its title rule and the next one."""
        rows = self.screen().splitlines()
        start = next((number for number, row in enumerate(rows) if row.startswith("━━")), len(rows))
        end = next((number for number in range(start + 1, len(rows)) if rows[number].startswith("──")), len(rows))
        return "\n".join(rows[start + 1 : end])

    def ended(self, timeout: float = TIMEOUT) -> int:
        """Waits until the program has exited and its terminal is closed; returns the exit code.

        Does not rely on "Pane is dead", which tmux may never draw: libutempter briefly replaces the SIGCHLD handler
        when a terminal is closed, and tmux misses a program that exits just then.
        """
        deadline = time.monotonic() + timeout
        while self._tmux("display-message", "-p", "-t", "walk", "#{pane_dead}").strip() != "1":
            if time.monotonic() > deadline:
                raise ScreenError(f"the program did not end within {timeout} s; on screen:\n{self.screen()}")
            time.sleep(0.05)
        return int(self._code.read_text())

    def line_with(self, text: str) -> str:
        """The first row that holds ``text``, or an empty one."""
        return next((row for row in self.screen().splitlines() if text in row), "")

    def until(self, condition: Callable[[str], bool], what: str, timeout: float = TIMEOUT) -> str:
        """Waits until the screen meets a condition, and returns it."""
        deadline, pause = time.monotonic() + timeout, 0.02
        while True:
            screen = self.screen()
            if condition(screen):
                return screen
            if time.monotonic() > deadline:
                raise ScreenError(f"{what} did not appear within {timeout} s; on screen:\n{screen}")
            time.sleep(pause)
            pause = min(0.1, pause * 1.2)

    def wait(self, text: str, timeout: float = TIMEOUT) -> str:
        """Waits until ``text`` is on the screen."""
        return self.until(lambda screen: text in screen, repr(text), timeout)

    def gone(self, text: str, timeout: float = TIMEOUT) -> str:
        """Waits until ``text`` is off the screen."""
        return self.until(lambda screen: text not in screen, f"the end of {text!r}", timeout)
