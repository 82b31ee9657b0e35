"""Runs a program in a real pseudo-terminal and records its output with timestamps."""

from __future__ import annotations

import bisect
import contextlib
import fcntl
import itertools
import os
import pty
import re
import signal
import struct
import subprocess
import termios
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

_ESCAPES = re.compile(rb"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[ -/]*[0-~]")


class TerminalProgram:
    """Starts ``command`` on a pty; a thread reads what it writes with time stamps (``time.perf_counter``)."""

    def __init__(
        self,
        command: Sequence[str],
        *,
        columns: int = 160,
        rows: int = 48,
        env: Mapping[str, str] | None = None,
        controlling: bool = False,
    ) -> None:
        """``controlling`` makes the pty the controlling terminal, for programs that open ``/dev/tty``."""
        self._master, slave = pty.openpty()
        termios.tcsetwinsize(slave, (rows, columns))
        environment = {**os.environ, "TERM": "xterm-256color", **(env or {})}
        for name in ("COLORTERM", "COLUMNS", "LINES"):  # use the pty's size, not the caller's
            environment.pop(name, None)
        self.started = time.perf_counter()
        self.process = subprocess.Popen(
            command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env=environment,
            start_new_session=True,
            close_fds=True,
            preexec_fn=(lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)) if controlling else None,
        )
        os.close(slave)
        self.pid = self.process.pid
        """The process whose CPU and memory are measured."""
        self._data = bytearray()
        self.marks: list[tuple[float, int]] = []
        """The time and end offset of each piece of output."""
        self._sent_at = 0
        """The offset of the output when keys were last sent."""
        self._updated = threading.Condition()
        threading.Thread(target=self._read, daemon=True, name="bench-terminal").start()

    def _read(self) -> None:
        while True:
            try:
                chunk = os.read(self._master, 65536)
            except OSError:
                return
            if not chunk:
                return
            now = time.perf_counter()
            with self._updated:
                self._data += chunk
                self.marks.append((now, len(self._data)))
                self._updated.notify_all()

    @property
    def written(self) -> int:
        """Bytes written so far."""
        return len(self._data)

    def since(self, offset: int) -> bytes:
        """Output after an offset."""
        return bytes(self._data[offset:])

    def when(self, condition: Callable[[bytes], bool], *, offset: int = 0, timeout: float = 30.0) -> float | None:
        """Returns when the output after ``offset`` first met ``condition``; ``None`` on timeout.

        Without an offset, screens that had been replaced before the last ``send`` do not count.
        """
        deadline = time.perf_counter() + timeout
        with self._updated:
            seen = bisect.bisect_right(self.marks, offset or self._sent_at - 1, key=lambda mark: mark[1])
            while True:
                while seen < len(self.marks):
                    at, end = self.marks[seen]
                    seen += 1
                    if end > offset and condition(bytes(self._data[offset:end])):
                        return at
                left = deadline - time.perf_counter()
                if left <= 0:
                    return None
                self._updated.wait(left)

    def pieces(self, offset: int) -> list[tuple[float, int]]:
        """Time and size of each piece of output after an offset."""
        marks = [(0.0, offset), *(mark for mark in self.marks if mark[1] > offset)]
        return [(at, end - before) for (_, before), (at, end) in itertools.pairwise(marks)]

    def rest(self, seconds: float = 0.2, longest: float = 2.0) -> None:
        """Waits until nothing was written for ``seconds``."""
        end = time.perf_counter() + longest
        while time.perf_counter() < end and self.when(bool, offset=self.written, timeout=seconds) is not None:
            pass

    def send(self, keys: bytes) -> float:
        """Sends keys and returns the time just before."""
        now, self._sent_at = time.perf_counter(), self.written
        os.write(self._master, keys)
        return now

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.pid)

    def rss(self, field: str = "VmRSS") -> int:
        """Resident memory in bytes; ``VmHWM`` is its peak."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        match = re.search(rf"{field}:\s+(\d+) kB", status)
        return int(match[1]) * 1024 if match else 0

    def resize(self, columns: int, rows: int) -> None:
        """Changes the window size."""
        fcntl.ioctl(self._master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def hang_up(self) -> None:
        """Closes the terminal without sending a signal."""
        os.close(self._master)
        self._master = -1

    def close(self) -> None:
        """Terminates the program."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
        try:
            self.process.wait(3)
        except subprocess.TimeoutExpired:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        if self._master >= 0:
            self.hang_up()

    def __enter__(self) -> TerminalProgram:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def cpu_seconds(pid: int) -> float:
    """CPU time of all of a process's threads so far, those that have ended included."""
    # The clock of another process (Linux: CPUCLOCK_SCHED in ``posix-timers.h``), which glibc makes the same way.
    return time.clock_gettime((~pid << 3) | 2)


_CSI = re.compile(r"\x1b\[([0-?]*)[ -/]*([@-~])")


def screen(data: bytes) -> str:
    """Returns the screen of a terminal that has received ``data``.

    Frames contain only changed cells, so text on screen need not be contiguous in the output. Only the sequences that
    dnet-tui sends are supported: cursor movement, text and erasing.
    """
    shown: dict[int, dict[int, str]] = {}
    y = x = 1
    tokens = _CSI.split(data.replace(b"\x1bE", b"\x1b[E").replace(b"\x1bD", b"\x1b[B").decode("utf-8", "replace"))
    for at in range(0, len(tokens), 3):
        for char in visible(tokens[at].encode()).decode("utf-8", "replace"):
            if char.isprintable():
                shown.setdefault(y, {})[x] = char
                x += 1
        numbers, final = tokens[at + 1 : at + 3] or ("", "")
        if final == "H":
            y, x = (int(n or 1) for n in (numbers or ";").split(";"))
        elif final in ("C", "D"):
            x += int(numbers or 1) * (1 if final == "C" else -1)
        elif final in ("B", "E"):
            y, x = y + 1, x if final == "B" else 1
        elif final == "X":
            shown.setdefault(y, {}).update(dict.fromkeys(range(x, x + int(numbers)), " "))
        elif final == "K":
            shown[y] = {1: " "}  # sent at the start of a row only
        elif final == "J":
            shown.clear()
    return "\n".join(
        "".join(row.get(x, " ") for x in range(1, max(row) + 1)).rstrip() for _, row in sorted(shown.items())
    )


def visible(data: bytes) -> bytes:
    """Output without escape sequences."""
    return _ESCAPES.sub(b"", data)
