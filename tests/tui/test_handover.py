"""The hand-over of a terminal, on a real pseudo-terminal."""

from __future__ import annotations

import asyncio
import os
import pty
import select
import signal
import termios
from collections.abc import Callable, Iterator

import pytest

from backends.util.errors import Disconnected
from tui.terminal.handover import HandoverEnd, hand_over, wait_for_enter


class Shell:
    """An exec session whose other side is the test."""

    def __init__(self) -> None:
        self.command = ("sh",)
        self.out: asyncio.Queue[bytes | Exception] = asyncio.Queue()
        self.typed = b""
        self.sizes: list[tuple[int, int]] = []

    async def read(self) -> bytes:
        item = await self.out.get()
        if isinstance(item, Exception):
            raise item
        return item

    async def write(self, data: bytes) -> None:
        self.typed += data

    async def write_eof(self) -> None: ...

    async def resize(self, columns: int, rows: int) -> None:
        self.sizes.append((columns, rows))

    async def wait(self) -> int:
        return 0

    async def close(self) -> None: ...


@pytest.fixture
def terminal() -> Iterator[tuple[int, int]]:
    """The user's and the program's end of a pseudo-terminal."""
    user, program = pty.openpty()
    termios.tcsetwinsize(program, (24, 80))
    os.set_blocking(user, False)
    yield user, program
    os.close(user)
    os.close(program)


async def seen(user: int, text: bytes) -> bytes:
    """The visible screen, once ``text`` is on it."""
    got = b""
    async with asyncio.timeout(60):
        while text not in got:
            try:
                got += os.read(user, 65536)
            except BlockingIOError:
                await asyncio.sleep(0.005)
    return got


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.005)


async def test_binary_data_passes_in_both_directions(terminal: tuple[int, int]) -> None:
    # GIVEN a terminal handed to a shell
    user, program = terminal
    shell = Shell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    await until(lambda: shell.sizes)
    # WHEN the shell prints and the user types bytes that are not UTF-8
    shell.out.put_nowait(b"\xff\xfe\x00prompt")
    assert await seen(user, b"prompt") == b"\xff\xfe\x00prompt"
    os.write(user, b"ls\xff\r\x03")
    # THEN they arrive as they are, control characters included
    await until(lambda: shell.typed == b"ls\xff\r\x03")
    # AND the hand-over ends with the shell
    shell.out.put_nowait(b"")
    assert await task == HandoverEnd()


async def test_terminal_modes_are_restored_after_a_disconnect(terminal: tuple[int, int]) -> None:
    # GIVEN a terminal in cooked mode
    _, program = terminal
    before = termios.tcgetattr(program)
    flags = os.get_blocking(program)
    shell = Shell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    await until(lambda: shell.sizes)
    assert termios.tcgetattr(program) != before
    # WHEN the connection is lost in the middle
    shell.out.put_nowait(Disconnected("the link was cut"))
    # THEN the reason is shown and every setting is back
    assert await task == HandoverEnd(problem="the link was cut")
    assert termios.tcgetattr(program) == before
    assert os.get_blocking(program) == flags


async def test_detach_key_sends_earlier_input_and_detaches(terminal: tuple[int, int]) -> None:
    # GIVEN a terminal handed to a shell
    user, program = terminal
    shell = Shell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    await until(lambda: shell.sizes)
    # WHEN the user types ctrl+] behind some text
    os.write(user, b"sleep 9\r\x1drest")
    # THEN the hand-over ends, the text before it was sent, the key and the rest were not
    assert await task == HandoverEnd(detached=True)
    assert shell.typed == b"sleep 9\r"


@pytest.mark.parametrize("blocking", [True, False])
async def test_large_output_arrives_complete(terminal: tuple[int, int], blocking: bool) -> None:
    # GIVEN a shell that prints a megabyte faster than the terminal takes it, even one that was made non-blocking
    user, program = terminal
    os.set_blocking(program, blocking)
    shell = Shell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    block = bytes(range(32, 127)) * 100
    for _ in range(110):
        shell.out.put_nowait(block)
    shell.out.put_nowait(b"")
    # WHEN the user reads on
    got = 0
    async with asyncio.timeout(60):
        while not task.done() or got < len(block) * 110:
            try:
                got += len(os.read(user, 65536))
            except BlockingIOError:
                await asyncio.sleep(0.001)
    # THEN nothing was lost
    assert got == len(block) * 110
    assert await task == HandoverEnd()


async def test_window_size_is_sent_at_the_start(terminal: tuple[int, int]) -> None:
    # GIVEN a terminal of 80 by 24
    _, program = terminal
    shell = Shell()
    # WHEN it is handed over
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    await until(lambda: shell.sizes)
    # THEN the shell knows its size at once
    assert shell.sizes == [(80, 24)]
    shell.out.put_nowait(b"")
    await task


class SlowShell(Shell):
    """A shell whose resizes complete only when the test allows it."""

    def __init__(self) -> None:
        super().__init__()
        self.requests: list[tuple[tuple[int, int], asyncio.Event]] = []

    async def resize(self, columns: int, rows: int) -> None:
        taken = asyncio.Event()
        self.requests.append(((columns, rows), taken))
        await taken.wait()
        self.sizes.append((columns, rows))


async def test_resizes_are_sent_in_order(terminal: tuple[int, int]) -> None:
    # GIVEN a shell that has not taken its first size yet
    _, program = terminal
    shell = SlowShell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program))
    await until(lambda: shell.requests)
    # WHEN the window changes twice meanwhile
    for columns in (100, 132):
        termios.tcsetwinsize(program, (50, columns))
        os.kill(os.getpid(), signal.SIGWINCH)
        await asyncio.sleep(0)
    shell.requests[0][1].set()
    await until(lambda: len(shell.requests) > 1)
    shell.requests[1][1].set()
    # THEN only the newest size is sent, after the first resize completes
    await until(lambda: len(shell.sizes) > 1)
    assert shell.sizes == [(80, 24), (132, 50)]
    shell.out.put_nowait(b"")
    await task


@pytest.mark.parametrize("back", [b"\r", b"\x1d", b"\x03", b"\x04"])
async def test_input_after_a_lost_connection_is_discarded(terminal: tuple[int, int], back: bytes) -> None:
    # GIVEN keys that were typed before the loss was seen
    user, program = terminal
    before = termios.tcgetattr(program)
    os.write(user, b"exit\r\r")
    task = asyncio.create_task(wait_for_enter(source=program))
    await until(lambda: termios.tcgetattr(program) != before)
    # WHEN a whole line is typed THEN that does not return to the app
    os.write(user, b"rm -r x\r")
    os.write(user, b"q\r")
    while not await _input_drained(program):
        assert not task.done()
    assert not task.done()
    # WHEN a return key is pressed on its own THEN the terminal is restored, with no input left
    os.write(user, back)
    async with asyncio.timeout(60):
        await task
    assert termios.tcgetattr(program) == before
    assert await _input_drained(program)


async def _input_drained(program: int) -> bool:
    """Tells whether all typed input was read."""
    await asyncio.sleep(0.005)
    return not select.select([program], [], [], 0)[0]


@pytest.mark.parametrize(("typed", "typing"), [(b"exit\r", False), (b"\x04", False), (b"", False), (b"redis-c", True)])
async def test_exit_in_the_middle_of_typing_is_reported(terminal: tuple[int, int], typed: bytes, typing: bool) -> None:
    # GIVEN something typed before the terminal was handed over, and a command that ends
    _, program = terminal
    shell = Shell()
    task = asyncio.create_task(hand_over(shell, source=program, sink=program, typed=typed))
    await until(lambda: shell.typed == typed)
    await shell.out.put(b"")
    # THEN it got all of it, and more of an unfinished word may come
    assert await task == HandoverEnd(typing=typing)
