"""The program on a real terminal: it starts with the skeleton and restores the terminal however it exits."""

from __future__ import annotations

import contextlib
import os
import pty
import select
import struct
import sys
import termios
import time
from collections.abc import Callable, Iterator
from fcntl import ioctl
from pathlib import Path

import pytest

pytestmark = pytest.mark.filterwarnings("ignore:.*use of forkpty")  # the child calls exec at once
#: Seconds that a slow machine may take.
DEADLINE = 40.0


class Program:
    """A Python snippet as a process with a terminal of its own."""

    def __init__(self, code: str) -> None:
        self.pid, self._master = pty.fork()
        if self.pid == 0:
            os.environ.update(TERM="xterm-256color", COLORTERM="truecolor", LANG="C.UTF-8")
            os.execv(sys.executable, [sys.executable, "-c", code])
        ioctl(self._master, termios.TIOCSWINSZ, struct.pack("HHHH", 36, 120, 0, 0))
        self.written = b""
        self.code: int | None = None

    def read(self, condition: Callable[[bytes], bool]) -> bytes:
        """Reads until what was written fulfils a condition, or it ends."""
        end = time.monotonic() + DEADLINE
        while not condition(self.written) and time.monotonic() < end:
            ready, _, _ = select.select([self._master], [], [], 0.1)
            if ready:
                try:
                    data = os.read(self._master, 65536)
                except OSError:
                    break
                self.written += data
        return self.written

    def type(self, keys: bytes) -> None:
        os.write(self._master, keys)

    def end(self) -> int:
        """Reads until exit and returns the exit code; fails the test if the program outlives ``DEADLINE``."""
        self.read(lambda _: False)
        # The terminal closes shortly before the process can be reaped.
        deadline = time.monotonic() + DEADLINE / 4
        while os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT | os.WNOHANG) is None:
            assert time.monotonic() < deadline, f"still running; last output: {self.written[-400:]!r}"
            time.sleep(0.05)
        _, status = os.waitpid(self.pid, 0)
        self.code = os.waitstatus_to_exitcode(status)
        return self.code

    def close(self) -> None:
        if self.code is None:
            with contextlib.suppress(ProcessLookupError, ChildProcessError):
                os.kill(self.pid, 9)
                os.waitpid(self.pid, 0)
        os.close(self._master)


@pytest.fixture
def run() -> Iterator[Callable[[str], Program]]:
    started: list[Program] = []

    def start(code: str) -> Program:
        started.append(Program(code))
        return started[-1]

    yield start
    for program in started:
        program.close()


def terminal_restored(written: bytes) -> bool:
    """Whether the alternate screen was entered and left once, and the cursor is visible at the end."""
    entered, left = written.count(b"\x1b[?1049h"), written.count(b"\x1b[?1049l")
    return entered == left == 1 and written.rfind(b"\x1b[?25h") > written.rfind(b"\x1b[?25l")


def test_demo_enters_and_leaves_the_alternate_screen_once(run: Callable[[str], Program]) -> None:
    # WHEN the demo is started
    program = run("import sys; from tui.app.cli import main; sys.exit(main(['--demo', '--view', 'services']))")
    # THEN the skeleton is there first, and the services after it
    program.read(lambda written: b"connecting" in written)
    program.read(lambda written: b"prometheus" in written)
    assert program.written.index(b"connecting") < program.written.index(b"prometheus")
    # WHEN it is quit, THEN the terminal is as it was
    program.type(b"\x11")
    assert program.end() == 0
    assert terminal_restored(program.written)


def test_crash_restores_the_terminal_and_prints_one_line(run: Callable[[str], Program], tmp_path: Path) -> None:
    # GIVEN a screen that fails each time it is drawn
    log = tmp_path / "log"
    program = run(
        "import sys; from tui.app.cli import main; import tui.app.chrome as chrome\n"
        "def fail(*_): raise RuntimeError('the roof is off')\n"
        "chrome.Chrome.footer = fail\n"
        f"sys.exit(main(['--demo', '--log-file', {str(log)!r}]))"
    )
    # WHEN it runs, THEN it prints one line, logs the traceback and restores the terminal
    assert program.end() == 1
    assert terminal_restored(program.written)
    after = program.written.rpartition(b"\x1b[?1049l")[2].decode()
    assert "dnet-tui crashed: the roof is off" in after
    assert "Traceback" not in after
    assert "Traceback" in log.read_text()


def test_unknown_scene_is_a_usage_error(run: Callable[[str], Program]) -> None:
    # WHEN a scene is requested that does not exist
    program = run("import sys; from tui.app.cli import main; sys.exit(main(['--scene', 'nonsense']))")
    # THEN it says which there are, on a terminal as it was
    assert program.end() == 2
    assert terminal_restored(program.written)
    assert b"unknown demo scenario nonsense" in program.written


#: Things that can hang at exit: a connection that does not close, an uninterruptible thread, a widget that waits.
HANGS = {
    "connection": """
from backends.cluster.combined import EngineCluster
async def never(self): await asyncio.Event().wait()
EngineCluster.aclose = never
""",
    "thread": """
from tui.app.app import DnetApp
before = DnetApp.on_mount
async def mount(self):
    asyncio.get_running_loop().run_in_executor(None, time.sleep, 3600)
    await before(self)
DnetApp.on_mount = mount
""",
    "widget": """
from tui.app.main import MainScreen
async def never(self): await asyncio.Event().wait()
MainScreen._on_unmount = MainScreen.on_unmount = never
""",
}


@pytest.mark.parametrize("what", sorted(HANGS))
def test_exit_is_not_blocked_by_anything_that_hangs(run: Callable[[str], Program], tmp_path: Path, what: str) -> None:
    # GIVEN something that never ends by itself
    log = tmp_path / "log"
    program = run(
        f"import asyncio, sys, time\nfrom tui.app.cli import main\n{HANGS[what]}\n"
        f"sys.exit(main(['--demo', '--view', 'services', '--log-file', {str(log)!r}]))"
    )
    program.read(lambda written: b"prometheus" in written)
    # WHEN it is quit, THEN it ends, with the terminal as it was, and the log names what was left
    program.type(b"\x11")
    assert program.end() == 0
    assert terminal_restored(program.written)
    assert "still running" in log.read_text()


def test_crash_is_reported_even_if_shutdown_hangs(run: Callable[[str], Program], tmp_path: Path) -> None:
    # GIVEN a screen that fails each time it is drawn, and a connection that does not close
    program = run(
        f"import asyncio, sys\nfrom tui.app.cli import main; import tui.app.chrome as chrome\n{HANGS['connection']}\n"
        "def fail(*_): raise RuntimeError('the roof is off')\n"
        "chrome.Chrome.footer = fail\n"
        f"sys.exit(main(['--demo', '--log-file', {str(tmp_path / 'log')!r}]))"
    )
    # WHEN it runs, THEN it still exits with the error message
    assert program.end() == 1
    assert terminal_restored(program.written)
    assert b"dnet-tui crashed: the roof is off" in program.written


def test_exit_is_not_blocked_by_a_stalled_terminal(run: Callable[[str], Program]) -> None:
    # GIVEN a terminal that nobody reads from any more, as after ctrl+s or behind a dead connection
    program = run(
        "import sys; from tui.app.cli import main\n"
        "from tui.terminal.textual_internals.handover_driver import _TerminalWriter\n"
        "import threading\n"
        "before = _TerminalWriter.flush\n"
        "def flush(self):\n"
        "    (threading.Event().wait() if any('?1049l' in text for text in self._pending) else before(self))\n"
        "_TerminalWriter.flush = flush\n"
        "sys.exit(main(['--demo', '--view', 'services']))"
    )
    program.read(lambda written: b"prometheus" in written)
    # WHEN it is quit THEN it ends
    program.type(b"\x11")
    assert program.end() == 0
