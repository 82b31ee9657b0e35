"""Handing the terminal to a shell: the app resumes after a failure, but not when it is exiting."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Iterator
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from backends.api import ExecRequest
from backends.engine.exec import ContainerGone
from backends.errors import Disconnected, Unreachable
from backends.model import Key, Kind, Snapshot
from tui.app import shell
from tui.app.workspace import Workspace
from tui.terminal.handover import HandoverEnd
from tui.textual_internals.typeahead import TypedAhead


class FakeApp:
    """The parts of the workspace and the app that a terminal hand-over needs."""

    on_screen = True
    suspended = Workspace.suspended

    def __init__(self) -> None:
        self.done: list[str] = []
        self.app = self.bridge = self.typed_ahead = self.input_guard = self

    async def drain(self, post: object) -> bytes:
        return b""

    enqueue_key = interrupt = None

    def terminal_returned(self) -> None:
        pass

    def pause(self) -> None:
        self.done.append("pause")

    def resume(self) -> None:
        self.done.append("resume")

    @contextlib.contextmanager
    def suspend(self) -> Iterator[None]:
        """Like Textual's own: an exception inside skips the second half."""
        self.done.append("given")
        yield
        self.done.append("taken back")


@pytest.fixture(autouse=True)
def quiet(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shell, "os", SimpleNamespace(write=lambda *_: 0, environ=os.environ))


async def lend(monkeypatch: pytest.MonkeyPatch, raised: BaseException) -> list[str]:
    async def hand_over(session: Any, typed: bytes) -> HandoverEnd:
        raise raised

    monkeypatch.setattr(shell, "hand_over", hand_over)
    fake_app: Any = FakeApp()
    with pytest.raises(type(raised)):
        await shell._run_in_terminal(fake_app, fake_app, "", lambda _: "")
    return list(fake_app.done)


async def test_failure_restores_the_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await lend(monkeypatch, OSError("no terminal")) == ["pause", "given", "taken back", "resume"]


async def test_cancellation_does_not_resume_drawing(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "resume" not in await lend(monkeypatch, asyncio.CancelledError())


async def test_end_of_output_without_an_exit_code_is_a_lost_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a shell whose output has ended
    class Session:
        def __init__(self, end: Exception | int) -> None:
            self.end = end

        async def wait(self) -> int:
            if isinstance(self.end, Exception):
                raise self.end
            return self.end

    async def outcome(end: Exception | int) -> tuple[str, bool]:
        session: Any = Session(end)
        ending, code = await shell.wait_for_exit_code(session, HandoverEnd())
        return shell.outcome("web.3 on worker1", "bash", ending, code)

    # WHEN its exit code is unavailable THEN the connection was lost, which is an error
    for loss in (Disconnected("gone"), Unreachable("no route"), TimeoutError()):
        text, bad = await outcome(loss)
        assert text.startswith("the connection to bash in web.3 on worker1 was lost")
        assert bad
    # AND with an exit code, or with the container gone, it ended normally
    assert await outcome(0) == ("bash in web.3 on worker1 exited with code 0", False)
    assert await outcome(ContainerGone("it stopped")) == ("bash in web.3 on worker1 ended", False)


async def test_next_shell_can_open_while_the_last_is_still_closing(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a shell that was left, and takes its time to end
    ended, messages, tasks = asyncio.Event(), list[str](), list[asyncio.Task[None]]()

    class Session:
        command = ("bash",)

        async def close(self) -> None:
            await ended.wait()

    async def start(*_: object) -> Session:
        return Session()

    async def lent(*_: object, show_output: bool) -> tuple[HandoverEnd, int | None]:
        return HandoverEnd(detached=True), None

    monkeypatch.setattr(shell, "_start", start)
    monkeypatch.setattr(shell, "_run_in_terminal", lent)
    app: Any = SimpleNamespace(
        labelled=str,
        cluster=SimpleNamespace(snapshot=Snapshot()),
        hint=lambda _: None,
        show_message=lambda text, bad: messages.append(text),
        prompts=SimpleNamespace(expect_login=lambda _: None, done=lambda _: None),
        typed_ahead=TypedAhead(),
        start_task=lambda work, _: tasks.append(asyncio.create_task(work)),
        session=SimpleNamespace(mark=""),
    )
    # WHEN the terminal is restored THEN run_shell returns, although the shell has not ended
    await shell.run_shell(app, Key(Kind.CONTAINER, "c1"), ExecRequest())
    assert messages == []
    # AND the outcome is reported once it has
    ended.set()
    await asyncio.gather(*tasks)
    assert "detached from bash" in messages[0]


async def test_lost_shell_holds_the_terminal_until_a_return_key(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a shell whose connection is lost
    notices, returned = list[str](), asyncio.Event()

    async def hold(text: str, typed: bool) -> None:
        notices.append(text)
        await returned.wait()

    async def lost(session: Any, typed: bytes) -> HandoverEnd:
        return HandoverEnd(problem="no answer\x1b[31m")

    monkeypatch.setattr(shell, "hand_over", lost)
    monkeypatch.setattr(shell, "wait_for_enter", hold)
    fake_app: Any = FakeApp()
    key = Key(Kind.CONTAINER, "c1")
    lost_notice = partial(shell._lost_notice, "web.3 on worker1", "bash", key=key)
    # WHEN it is noticed
    task = asyncio.create_task(shell._run_in_terminal(fake_app, fake_app, "", lost_notice))
    async with asyncio.timeout(5):
        while not notices and not task.done():
            await asyncio.sleep(0)
    # THEN the terminal shows a sanitized notice, and the app has not resumed
    (text,) = notices
    assert "the connection to bash in web.3 on worker1 was lost: no answer" in text
    assert "ctrl+] or enter" in text
    assert "\x1b[31m" not in text
    assert fake_app.done == ["pause", "given"]
    # WHEN a return key is pressed THEN the app resumes
    returned.set()
    ending, code = await task
    assert (ending.problem, code) == ("no answer\x1b[31m", None)
    assert fake_app.done[-1] == "resume"


@pytest.mark.parametrize(("code", "held"), [(0, False), (1, False), (137, True)])
async def test_killed_shell_holds_the_terminal_until_acknowledged(
    monkeypatch: pytest.MonkeyPatch, code: int, held: bool
) -> None:
    # GIVEN a shell that ends by itself
    notices = list[tuple[str, bool]]()

    async def hold(text: str, typed: bool) -> None:
        notices.append((text, typed))

    async def ended(session: Any, typed: bytes) -> HandoverEnd:
        return HandoverEnd()

    async def conclude(session: Any, ending: HandoverEnd) -> tuple[HandoverEnd, int]:
        return ending, code

    monkeypatch.setattr(shell, "hand_over", ended)
    monkeypatch.setattr(shell, "wait_for_exit_code", conclude)
    monkeypatch.setattr(shell, "wait_for_enter", hold)
    fake_app: Any = FakeApp()
    lost = partial(shell._lost_notice, "web.3", "bash", key=Key(Kind.CONTAINER, "c1"))
    # WHEN it ends THEN only a killed shell holds the terminal
    await shell._run_in_terminal(fake_app, fake_app, "", lost)
    assert [("bash in web.3 exited with code 137, killed" in text, typed) for text, typed in notices] == [
        (True, False)
    ] * held
