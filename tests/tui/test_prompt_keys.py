"""Prompts ignore keys that were meant for something else."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest
from textual import events

from backends.change.request import Request
from backends.change.run.changer import Changer
from backends.util.errors import Unreachable
from tests.tui.stage import ManualClock, screen_text
from tests.tui.test_changing_app import Stage, stage
from tui.actions.keys import input_guard
from tui.app.dock import shell
from tui.screens.change.plan_dialog import PlanDialog

RESTART = "Restart webapp1?"


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> ManualClock:
    """A key clock that only the test advances."""
    manual_clock = ManualClock()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: manual_clock)
    return manual_clock


async def on_webapp1(s: Stage) -> None:
    """The cursor is on a service of the demo."""
    await s.line("svc webapp1")
    await s.see("▌ webapp1")


@pytest.fixture
def planning_done(monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """Planning a change blocks until this event is set."""
    prepare, event = Changer.prepare, asyncio.Event()

    async def later(self: Changer, request: Request, **more: Any) -> object:
        await event.wait()
        return await prepare(self, request, **more)

    monkeypatch.setattr(Changer, "prepare", later)
    return event


def restarted(s: Stage) -> bool:
    return bool(s.spec("webapp1")["TaskTemplate"].get("ForceUpdate"))


def is_prompting(s: Stage) -> bool:
    return isinstance(s.app.workspace.dialog.content, PlanDialog)


async def test_restart_is_confirmed_by_y_not_by_its_own_key(clock: ManualClock) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN the question of a restart, which says its keys
        await s.pilot.press("r")
        await s.see(RESTART)
        await s.see("details and command")
        # WHEN keys arrive immediately, as when typing THEN they do not answer it
        await s.pilot.press("y", "enter", "r")
        clock.advance(0.3)
        await s.pilot.press("y")
        assert not restarted(s)
        # WHEN its own key is pressed after a while THEN nothing happens
        clock.advance(2)
        await s.pilot.press("r")
        clock.advance(2)
        assert RESTART in screen_text(s.app)
        # WHEN y is pressed THEN it is done
        clock.advance(2)
        await s.pilot.press("y")
        await s.until(lambda: restarted(s), "the restart")


async def test_held_y_does_not_answer_the_next_prompt(clock: ManualClock) -> None:
    async with stage() as s:
        s.app.workspace.change("docker service scale webapp1=1\ndocker service update --force webapp1", targets=())
        await s.see("Scale webapp1?")
        clock.advance(1)
        await s.pilot.press("y")
        await s.see(RESTART)
        # WHEN the key auto-repeats, with an initial delay longer than the release timeout
        clock.advance(0.66)
        for _ in range(9):
            await s.pilot.press("y")
            clock.advance(0.04)
        clock.advance(0.6)
        # THEN the prompt is still open
        assert is_prompting(s)
        # WHEN the key is released and pressed once THEN the change is applied
        await s.pilot.press("y")
        clock.advance(0.2)
        await s.until(lambda: restarted(s), "the restart")


@pytest.mark.parametrize("typed", ["yes", "y", "no"])
async def test_the_rest_of_a_typed_answer_does_not_reach_the_list(clock: ManualClock, typed: str) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r")
        await s.see(RESTART)
        location = s.app.workspace.location
        clock.advance(1)
        await s.pilot.press(*typed, "enter")
        await s.until(lambda: restarted(s) or s.outcomes == ["cancelled"], "the answer")
        assert restarted(s) == (typed != "no")
        assert s.app.workspace.location == location
        assert not s.app.workspace.input_has_focus


async def test_repeating_ctrl_d_after_a_shell_or_editor_is_ignored(clock: ManualClock) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN a terminal that was just restored
        s.app.main.input_guard.terminal_returned()
        # WHEN ^d comes again and again THEN none is an action
        for _ in range(4):
            clock.advance(1)
            await s.pilot.press("ctrl+d")
            await s.see("^d ignored")
        assert not s.app.workspace.input_has_focus
        # WHEN it comes after a pause THEN it is handled
        clock.advance(2)
        await s.pilot.press("ctrl+d")
        await s.see("details and command")


async def test_held_enter_does_not_answer_the_plan(clock: ManualClock) -> None:
    async with stage() as s:
        # GIVEN a line whose plan has Cancel first
        await s.line("rm webapp1")
        await s.see("details and command")
        # WHEN its enter is held down THEN the plan stays
        clock.advance(0.66)
        for _ in range(9):
            await s.pilot.press("enter")
            clock.advance(0.04)
        clock.advance(1)
        assert s.app.workspace.dialog.has_keys
        # WHEN enter is pressed again THEN that is Cancel
        await s.pilot.press("enter")
        clock.advance(0.2)
        await s.see("cancelled, nothing was sent")


@pytest.mark.parametrize(
    ("keys", "shown"),
    [
        (("slash", *"web"), "/web"),
        (("colon", *"nodes"), "nodes"),
        (("2",), "worker-1"),
        (("s",), "Scale webapp1"),
    ],
)
async def test_late_prompt_waits_in_the_header(planning_done: asyncio.Event, keys: Sequence[str], shown: str) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN a restart whose planning is slow
        await s.pilot.press("r")
        # WHEN something else was started by the time the question comes
        await s.pilot.press(*keys)
        await s.see(shown)
        planning_done.set()
        # THEN it waits, counted in the header, and takes none of the keys
        await s.until(
            lambda: "1 pending confirmation A open" in screen_text(s.app).splitlines()[0], "the prompt in the header"
        )
        await s.pilot.press("y")
        assert not is_prompting(s)
        assert not restarted(s)
        # WHEN it is opened by its key THEN it can be answered
        await s.pilot.press("escape", "escape")
        s.app.workspace.call("question")
        await s.see(RESTART)
        assert "A open" not in screen_text(s.app)
        assert is_prompting(s)
        await s.pilot.press("y")
        await s.until(lambda: restarted(s), "the restart")


async def test_quit_reports_a_pending_prompt(clock: ManualClock, planning_done: asyncio.Event) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r", "2")
        planning_done.set()
        await s.until(
            lambda: "1 pending confirmation A open" in screen_text(s.app).splitlines()[0], "the prompt in the header"
        )
        # WHEN the user quits THEN the pending prompt is reported
        clock.advance(1)
        await s.pilot.press("ctrl+q")
        await s.see("Restart webapp1: awaiting confirmation")
        # WHEN the key is held down THEN the app keeps running
        clock.advance(0.66)
        for _ in range(9):
            await s.pilot.press("ctrl+q")
            clock.advance(0.04)
        clock.advance(1)
        assert not s.app._exit
        # WHEN it is confirmed THEN the program ends
        await s.pilot.press("y")
        await s.until(lambda: s.app._exit, "the end")


async def test_late_prompt_does_not_take_keys_from_a_form(planning_done: asyncio.Event) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r")
        # GIVEN a form that is being filled
        await s.pilot.press("n")
        await s.until(lambda: s.app.workspace.page.typing, "the form")
        planning_done.set()
        await s.until(
            lambda: "1 pending confirmation A open" in screen_text(s.app).splitlines()[0], "the prompt in the header"
        )
        # WHEN the user keeps typing THEN that is in the form
        await s.pilot.press(*"yyy", "enter")
        await s.see("yyy")
        assert not restarted(s)


@pytest.fixture
def shell_started(monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """Opening a shell blocks until this event is set, then fails."""
    event = asyncio.Event()

    async def start(*_: object) -> None:
        await event.wait()
        raise Unreachable("There is no shell in it.")

    monkeypatch.setattr(shell, "_start", start)
    return event


async def test_keys_typed_for_a_shell_never_reach_the_list(shell_started: asyncio.Event) -> None:
    async with stage("containers") as s:
        workspace = s.app.workspace
        # GIVEN a shell that is being opened
        await s.pilot.press("g", "x")
        assert workspace.shells.is_busy
        # WHEN its first line is typed THEN it is kept for it, in order
        await s.pilot.press(*"redis-cli", "enter", "up")
        assert await workspace.typed_ahead.drain(s.app.enqueue_key) == b"redis-cli\r\x1b[A"
        # WHEN it does not open THEN what was typed is dropped, and that is reported
        workspace.typed_ahead.start()
        await s.pilot.press(*"rm", "enter")
        shell_started.set()
        await s.see("keys typed for the shell were dropped")
        await s.see("There is no shell in it.")


async def test_esc_cancels_a_shell_that_is_opening(shell_started: asyncio.Event) -> None:
    async with stage("containers") as s:
        await s.pilot.press("g", "x", "r", "escape")
        await s.see("keys typed for the shell were dropped")
        assert not s.app.workspace.shells.is_busy


async def test_keys_typed_for_a_refused_shell_are_dropped(clock: ManualClock) -> None:
    async with stage(readonly=True) as s:
        # GIVEN a session in which no shell is opened
        await on_webapp1(s)
        await s.pilot.press("x")
        await s.see("this session is read-only")
        # WHEN the user keeps typing THEN no key of it is an action here
        await s.pilot.press(*"redis-cli", "enter")
        assert "[Services] Tree  F3/F4  /webapp1" in screen_text(s.app)
        assert not s.app.workspace.prompts.any_unanswered


async def test_esc_on_an_error_dismisses_only_the_error() -> None:
    async with stage(readonly=True) as s:
        await on_webapp1(s)
        # GIVEN a filter, and an error over it
        await s.pilot.press("r")
        await s.see("this session is read-only")
        # WHEN esc is pressed THEN the filter stays
        await s.pilot.press("escape")
        await s.gone("this session is read-only")
        assert s.app.workspace.location.filter == "webapp1"
        await s.pilot.press("escape")
        assert s.app.workspace.location.filter == ""


async def test_error_during_typing_stays_long_enough_to_read(clock: ManualClock) -> None:
    async with stage() as s:
        s.app.workspace.show_message("It went wrong.", bad=True)
        await s.pilot.press("j", "k")
        await s.see("It went wrong.")
        clock.advance(1)
        await s.pilot.press("j")
        await s.gone("It went wrong.")


@pytest.mark.parametrize("keys", [("colon", *"sca"), ("s",), ("slash", *"web"), ("a",), ()])
async def test_quit_key_works_everywhere(keys: Sequence[str]) -> None:
    async with stage("nodes" if keys == ("a",) else "services") as s:
        await s.pilot.press(*keys, "ctrl+q")
        await s.until(lambda: s.app._exit, "the end")


async def test_filter_text_and_enter_in_one_chunk_are_applied() -> None:
    async with stage() as s:
        # GIVEN an open filter WHEN its text and enter arrive in one chunk THEN the filter is applied
        await s.pilot.press("slash")
        s.app.post_message(events.Paste("observe_grafana\r"))
        await s.until(lambda: not s.app.workspace.filter_input.active, "the end of typing")
        assert s.app.workspace.location.filter == "observe_grafana"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (":scale webapp1=5\r", ":scale webapp1=5"),
        ("docker service scale webapp1=5\r", ":docker service scale webapp1=5"),
        ("/etc/hosts\r", "/etc/hosts"),
        ("redis-1\rs5\r", "paste ignored"),
    ],
)
async def test_paste_on_a_list_waits_for_a_separate_enter(text: str, shown: str) -> None:
    async with stage() as s:
        s.app.post_message(events.Paste(text))
        await s.see(shown)
        assert s.replicas("webapp1") == 3
        assert s.outcomes == []


async def test_cursor_timer_during_exit_does_not_crash() -> None:
    async with stage() as s:
        s.app.post_message(events.Paste("docker service scale webapp1=5"))
        await s.see("webapp1=5")
        # WHEN the command line is already unmounted THEN a late cursor update does not crash
        await s.app.workspace.command.remove()
        s.app.workspace.cursor_moved()


async def test_message_covers_neither_prompt_nor_command_line() -> None:
    # GIVEN a message WHEN a line is typed, or a question is asked THEN it is shown above those
    async with stage() as s:
        workspace = s.app.workspace
        await s.line("restart webapp1")
        await s.see("Restart webapp1?")
        workspace.show_message("Something came meanwhile.", bad=True)
        await s.see("Something came meanwhile.")
        rows = screen_text(s.app).splitlines()
        at = {text: next(y for y, row in enumerate(rows) if text in row) for text in ("came meanwhile", "Restart web")}
        assert at["came meanwhile"] not in workspace.dialog.region.line_range
