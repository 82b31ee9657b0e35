"""A shell on the real terminal: how it ends, how it moves to the dock and back, and that the app resumes."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest

from backends.engine.exec import ContainerGone
from backends.model import Key, Kind
from backends.model.api import ExecRequest
from backends.util.errors import Disconnected, Unreachable
from tests.needs import needs_emulator
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage
from tui.app.dock import shell as opening
from tui.terminal.emulation.emulator import FEED_SLICE
from tui.terminal.emulation.shell import Shell, ShellTarget
from tui.terminal.handover import HandoverEnd
from tui.terminal.textual_internals.base import TerminalApp

PREFIX = "ctrl+right_square_bracket"


class Program:
    """An exec session that the test controls."""

    command = ("bash",)

    def __init__(self) -> None:
        self.output: asyncio.Queue[bytes | Exception] = asyncio.Queue()
        self.status: int | Exception = 0
        self.input, self.sizes = b"", []
        self.may_close, self.closed = asyncio.Event(), False
        self.may_close.set()

    def exit(self, status: int | Exception) -> None:
        self.status = status
        self.output.put_nowait(b"")

    async def read(self) -> bytes:
        if isinstance(data := await self.output.get(), Exception):
            raise data
        return data

    async def write(self, data: bytes) -> None:
        self.input += data

    async def resize(self, columns: int, rows: int) -> None:
        self.sizes.append((columns, rows))

    async def wait(self) -> int:
        if isinstance(self.status, Exception):
            raise self.status
        return self.status

    async def close(self) -> None:
        await self.may_close.wait()
        self.closed = True


@dataclass
class RealTerminal:
    """Stands in for the terminal that the app hands over."""

    s: Stage
    program: Program = field(default_factory=Program)
    shown: bytes = b""
    handed_over: bool = False
    prefix: asyncio.Event = field(default_factory=asyncio.Event)
    enter: asyncio.Event = field(default_factory=asyncio.Event)
    notice: str = ""

    @contextlib.contextmanager
    def suspend(self) -> Iterator[None]:
        """Like Textual's own: an exception inside skips the second half."""
        self.handed_over = True
        yield
        self.handed_over = False

    def write(self, _: int, data: bytes) -> None:
        self.shown += data

    async def hand_over(self, stream: Any, **_: object) -> HandoverEnd:
        async def show() -> None:
            while data := await stream.read():
                self.shown += data

        tasks = [asyncio.create_task(show()), asyncio.create_task(self.prefix.wait())]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        detached = self.prefix.is_set()
        self.prefix.clear()
        for task in tasks:
            task.cancel()
        return HandoverEnd(detached=detached)

    async def wait_for_enter(self, text: str, **_: object) -> None:
        self.notice = text
        await self.enter.wait()

    async def open(self) -> None:
        await self.s.line("exec webapp1")
        await self.s.until(lambda: self.handed_over, "the handover")


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch):
    @contextlib.asynccontextmanager
    async def start() -> AsyncIterator[RealTerminal]:
        async with stage() as s:
            real = RealTerminal(s)

            async def exec(key: object, request: ExecRequest) -> Program:
                return real.program

            monkeypatch.setattr(s.app, "suspend", real.suspend)
            monkeypatch.setattr(s.app.workspace.cluster, "exec", exec)
            monkeypatch.setattr(opening, "write_all", real.write)
            monkeypatch.setattr(opening, "hand_over", real.hand_over)
            monkeypatch.setattr(opening, "wait_for_enter", real.wait_for_enter)
            yield real

    return start


async def test_failure_restores_the_terminal_and_ends_the_shell(terminal, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: object, **__: object) -> None:
        raise OSError("no terminal")

    async with terminal() as real:
        monkeypatch.setattr(opening, "hand_over", fail)
        await real.s.line("exec webapp1")
        await real.s.see("no terminal")
        await real.s.until(lambda: real.program.closed, "the end of the shell")
        assert not real.handed_over


async def test_a_late_escape_returns_the_terminal_to_the_app(terminal) -> None:
    async with terminal() as real:
        # WHEN an esc that was typed while the shell was opening is handled after the handover
        await real.open()
        real.s.app.workspace.shells.cancel()
        # THEN the shell is closed, and the app draws again
        await real.s.until(lambda: real.program.closed, "the end of the shell")
        assert not real.handed_over
        assert not real.s.app.workspace.bridge._paused


async def test_cancellation_at_exit_does_not_resume_drawing(terminal, monkeypatch: pytest.MonkeyPatch) -> None:
    async with terminal() as real:
        await real.open()
        monkeypatch.setattr(real.s.app, "_return_code", 0)
        real.s.app.workspace.shells.cancel()
        await real.s.until(lambda: real.program.closed, "the end of the shell")
        assert real.s.app.workspace.bridge._paused


@needs_emulator
async def test_only_an_unexpected_end_holds_the_terminal(terminal) -> None:
    lost = "was lost: no exit code was received"
    cases = [
        (0, "exited with code 0", False),
        (1, "exited with code 1", False),
        (137, "exited with code 137, killed", True),
        (ContainerGone("it stopped"), "ended", True),
        *((error, lost, True) for error in (Disconnected("gone"), Unreachable("no route"), TimeoutError())),
    ]
    async with terminal() as real:
        for status, text, held in cases:
            real.program, real.notice = Program(), ""
            real.enter.clear()
            await real.open()
            real.program.exit(status)
            await real.s.until(lambda: bool(real.notice) or not real.handed_over, "the end")
            assert (text in real.notice, real.handed_over) == (held, held)
            real.enter.set()
            await real.s.until(lambda: not real.s.app.workspace.shells.is_busy, "the app")
            assert len(real.s.app.workspace.shells.open) == held
            for shell in real.s.app.workspace.shells.open:
                await real.s.app.workspace.shells.close(shell)
            await real.s.until(lambda: real.program.closed, "the end of the session")
            real.s.app.main.toast.hide()


@needs_emulator
async def test_notice_of_a_lost_connection_is_sanitized(terminal) -> None:
    async with terminal() as real:
        await real.open()
        real.program.output.put_nowait(Disconnected("no response\x1b[31m"))
        await real.s.until(lambda: bool(real.notice), "the notice")
        assert "the connection to bash in webapp1.1 on manager-1 was lost: no response" in real.notice
        assert "ctrl+] or enter" in real.notice
        assert "\x1b[31m" not in real.notice
        real.enter.set()
        await real.s.see("bash lost its connection: no response")


@needs_emulator
async def test_next_shell_can_open_while_the_last_is_still_closing(terminal) -> None:
    async with terminal() as real:
        first = real.program
        first.may_close.clear()
        await real.open()
        first.exit(0)
        await real.s.until(lambda: not real.s.app.workspace.shells.is_busy, "the app")
        real.program = Program()
        await real.open()
        real.prefix.set()
        await real.s.see("the shell is in the dock")
        first.may_close.set()
        await real.s.see("exited with code 0")


@needs_emulator
async def test_program_notices_only_a_resize_when_it_moves(terminal) -> None:
    async with terminal() as real:
        # GIVEN a full-screen program with the mouse, whose query the real terminal answers
        await real.open()
        real.program.output.put_nowait(b"\x1b[?1049h\x1b[?1000h\x1b[Hunsaved text\x1b[6n")
        await real.s.until(lambda: b"unsaved text" in real.shown, "the output")
        # WHEN the user leaves it THEN the terminal's modes are reset, and the dock shows the screen
        real.shown = b""
        real.prefix.set()
        await real.s.see("unsaved text")
        await real.s.until(lambda: (120, 18) in real.program.sizes, "the size of the pane")
        assert b"\x1b[?1049l" in real.shown
        assert b"1000" in real.shown
        # WHEN it gets the real terminal again THEN the screen and the modes are restored
        real.shown = b""
        await real.s.pilot.press(PREFIX, PREFIX, "t")
        await real.s.until(lambda: b"unsaved text" in real.shown, "the restored screen")
        assert b"1049h" in real.shown
        assert b"1000h" in real.shown
        real.prefix.set()
        await real.s.until(lambda: real.program.sizes[-1] == (120, 18) and not real.handed_over, "the pane")
        assert (real.program.input, real.program.closed) == (b"", False)
        # AND in the dock, dnet-tui answers queries
        real.program.output.put_nowait(b"\x1b[6n")
        await real.s.until(lambda: real.program.input == b"\x1b[1;13R", "the reply")


async def test_without_the_library_the_handover_remains(terminal, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "avt", None)
    monkeypatch.delitem(sys.modules, "tui.terminal.emulation.screen", raising=False)
    async with terminal() as real:
        real.s.app.session_factory.dock = True
        await real.open()
        real.prefix.set()
        await real.s.see("detached from bash")
        assert "pyavt" in screen_text(real.s.app)
        assert b"ctrl+] to close" in real.shown
        assert real.program.closed


async def test_output_that_arrived_with_the_response_is_shown(terminal) -> None:
    async with terminal() as real:
        real.program.output.put_nowait(b"first bytes")
        await real.open()
        await real.s.until(lambda: real.shown.endswith(b"first bytes"), "the output")


@needs_emulator
async def test_a_terminal_attached_during_a_long_chunk_gets_its_rest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tui.terminal.emulation.shell._BURST", 0)
    target = ShellTarget(key=Key(Kind.CONTAINER, "c"), request=ExecRequest(), name="web")
    shell, program, paused = Shell(target), Program(), asyncio.Event()
    program.output.put_nowait(b"a" * FEED_SLICE + b"the rest")
    program.exit(0)
    shell.start(program, target, "bash")
    shell.on_change = paused.set
    await paused.wait()
    with shell.mirrored():
        assert [await shell.read(), await shell.read()] == [b"the rest", b""]
    await shell.close()


async def test_tasks_start_after_their_creator_yields_on_every_python(monkeypatch: pytest.MonkeyPatch) -> None:
    """``run_test`` does not install Textual's task factory, so this starts the app as the program does."""
    if not hasattr(asyncio, "eager_task_factory"):
        monkeypatch.setattr(asyncio, "eager_task_factory", lambda _, work, **more: asyncio.Task(work, **more), False)

    class App(TerminalApp):
        def on_load(self) -> None:
            self.exit([asyncio.get_running_loop().get_task_factory()])

    assert await App(ansi_color=False).run_async(headless=True) == [None]
