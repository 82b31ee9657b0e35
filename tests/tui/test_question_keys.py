"""Questions take no keys that were meant for something else."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest
from textual import events

from backends.change.request import Request
from backends.change.run.changer import Changer
from backends.errors import Unreachable
from tests.tui.stage import ByHand, screen_text
from tests.tui.test_changing_app import Stage, stage
from tui.frame import input_guard
from tui.screens import shell
from tui.screens.change.prompts import ConfirmPrompt

RESTART = "Restart webapp1?"


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> ByHand:
    """Time passes only where the test says so."""
    made = ByHand()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: made)
    return made


async def on_webapp1(s: Stage) -> None:
    """The cursor is on a service of the demo."""
    await s.line("svc webapp1")
    await s.see("▌ webapp1")


@pytest.fixture
def answers(monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """The engine answers what a change would do only when this is set."""
    prepare, event = Changer.prepare, asyncio.Event()

    async def later(self: Changer, request: Request, **more: Any) -> object:
        await event.wait()
        return await prepare(self, request, **more)

    monkeypatch.setattr(Changer, "prepare", later)
    return event


def restarted(s: Stage) -> bool:
    return bool(s.spec("webapp1")["TaskTemplate"].get("ForceUpdate"))


def asked(s: Stage) -> bool:
    return isinstance(s.app.main.prompt_pane.prompt, ConfirmPrompt)


async def test_a_restart_is_confirmed_by_y_and_never_by_its_own_key(clock: ByHand) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN the question of a restart, which says its keys
        await s.pilot.press("r")
        await s.see(RESTART)
        await s.see("y does it")
        # WHEN keys come at once, as of somebody who is typing THEN they do not answer
        await s.pilot.press("y", "enter", "r")
        clock.pass_by(0.3)
        await s.pilot.press("y")
        assert not restarted(s)
        # WHEN its own key is pressed after a while THEN nothing happens
        clock.pass_by(2)
        await s.pilot.press("r")
        clock.pass_by(2)
        assert RESTART in screen_text(s.app)
        # WHEN y is pressed THEN it is done
        clock.pass_by(2)
        await s.pilot.press("y")
        await s.until(lambda: restarted(s), "the restart")


async def test_a_y_that_is_held_down_does_not_answer_the_next_question(clock: ByHand) -> None:
    async with stage() as s:
        s.app.main.change("docker service scale webapp1=1\ndocker service update --force webapp1", targets=())
        await s.see("Scale webapp1?")
        clock.pass_by(1)
        await s.pilot.press("y")
        await s.see(RESTART)
        # WHEN the key repeats, for the first time after longer than it is to be released
        clock.pass_by(0.66)
        for _ in range(9):
            await s.pilot.press("y")
            clock.pass_by(0.04)
        clock.pass_by(0.6)
        # THEN it was not let go
        assert asked(s)
        # WHEN it was, and is pressed once THEN it is done
        await s.pilot.press("y")
        clock.pass_by(0.2)
        await s.until(lambda: restarted(s), "the restart")


@pytest.mark.parametrize("typed", ["yes", "y", "no"])
async def test_the_rest_of_a_typed_answer_does_not_reach_the_list(clock: ByHand, typed: str) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r")
        await s.see(RESTART)
        place = s.app.main.location
        clock.pass_by(1)
        await s.pilot.press(*typed, "enter")
        await s.until(lambda: restarted(s) or s.outcomes == ["cancelled"], "the answer")
        assert restarted(s) == (typed != "no")
        assert s.app.main.location == place
        assert not s.app.main.has_keys_elsewhere


async def test_ctrl_d_after_a_shell_or_editor_is_dropped_for_as_long_as_it_repeats(clock: ByHand) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN a terminal that was just given back
        s.app.pause()
        s.app.resume()
        # WHEN ^d comes again and again THEN none is an action
        for _ in range(4):
            clock.pass_by(1)
            await s.pilot.press("ctrl+d")
            await s.see("^d ignored")
        assert not s.app.main.has_keys_elsewhere
        # WHEN it comes after a pause THEN it is meant
        clock.pass_by(2)
        await s.pilot.press("ctrl+d")
        await s.see("nothing has been done yet")


async def test_the_enter_of_a_line_held_down_does_not_answer_its_plan(clock: ByHand) -> None:
    async with stage() as s:
        # GIVEN a line whose plan has Cancel first
        await s.line("rm webapp1")
        await s.see("nothing has been done yet")
        # WHEN its enter is held down THEN the plan stays
        clock.pass_by(0.66)
        for _ in range(9):
            await s.pilot.press("enter")
            clock.pass_by(0.04)
        clock.pass_by(1)
        assert s.app.main.dialog.has_keys
        # WHEN enter is pressed anew THEN that is Cancel
        await s.pilot.press("enter")
        clock.pass_by(0.2)
        await s.see("cancelled, nothing was sent")


@pytest.mark.parametrize(
    ("begun", "shown"),
    [
        (("slash", *"web"), "/web"),
        (("colon", *"nodes"), "nodes"),
        (("2",), "worker-1"),
        (("s",), "Scale webapp1"),
    ],
)
async def test_a_question_that_comes_late_waits_in_row_0(
    answers: asyncio.Event, begun: Sequence[str], shown: str
) -> None:
    async with stage() as s:
        await on_webapp1(s)
        # GIVEN a restart that the engine thinks about for long
        await s.pilot.press("r")
        # WHEN something else was begun by the time the question comes
        await s.pilot.press(*begun)
        await s.see(shown)
        answers.set()
        # THEN it waits, counted in row 0, and takes none of the keys
        await s.until(lambda: "1 question  A" in screen_text(s.app).splitlines()[0], "the question in row 0")
        await s.pilot.press("y")
        assert not asked(s)
        assert not restarted(s)
        # WHEN it is opened by its key THEN it can be answered
        await s.pilot.press("escape", "escape")
        s.app.main.call("question")
        await s.see(RESTART)
        assert "1 question" not in screen_text(s.app)
        assert asked(s)
        await s.pilot.press("y")
        await s.until(lambda: restarted(s), "the restart")


async def test_who_leaves_is_told_of_a_question_that_waits(clock: ByHand, answers: asyncio.Event) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r", "2")
        answers.set()
        await s.until(lambda: "1 question  A" in screen_text(s.app).splitlines()[0], "the question in row 0")
        # WHEN one quits THEN it is said
        clock.pass_by(1)
        await s.pilot.press("ctrl+q")
        await s.see("Restart webapp1: waits for an answer")
        # WHEN the key is held down THEN one stays
        clock.pass_by(0.66)
        for _ in range(9):
            await s.pilot.press("ctrl+q")
            clock.pass_by(0.04)
        clock.pass_by(1)
        assert not s.app._exit
        # WHEN it is confirmed THEN the program ends
        await s.pilot.press("y")
        await s.until(lambda: s.app._exit, "the end")


async def test_a_late_question_leaves_a_form_its_keys(answers: asyncio.Event) -> None:
    async with stage() as s:
        await on_webapp1(s)
        await s.pilot.press("r")
        # GIVEN a form that is being filled
        await s.pilot.press("n")
        await s.until(lambda: s.app.main.page.typing, "the form")
        answers.set()
        await s.until(lambda: "1 question  A" in screen_text(s.app).splitlines()[0], "the question in row 0")
        # WHEN one goes on typing THEN that is in the form
        await s.pilot.press(*"yyy", "enter")
        await s.see("yyy")
        assert not restarted(s)


@pytest.fixture
def opens(monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """A shell takes until this is set, and cannot be opened then."""
    event = asyncio.Event()

    async def start(*_: object) -> None:
        await event.wait()
        raise Unreachable("There is no shell in it.")

    monkeypatch.setattr(shell, "_start", start)
    return event


async def test_what_is_typed_for_a_shell_never_reaches_the_list(opens: asyncio.Event) -> None:
    async with stage("containers") as s:
        screen = s.app.main
        # GIVEN a shell that is being opened
        await s.pilot.press("x")
        assert screen.opening_shell
        # WHEN its first line is typed THEN it is kept for it, in order
        await s.pilot.press(*"redis-cli", "enter", "up")
        assert await screen.typed_ahead.drain(s.app.enqueue_key) == b"redis-cli\r\x1b[A"
        # WHEN it does not open THEN what was typed is dropped, and that is said
        screen.typed_ahead.start()
        await s.pilot.press(*"rm", "enter")
        opens.set()
        await s.see("keys typed for the shell were dropped")
        await s.see("There is no shell in it.")


async def test_esc_gives_up_a_shell_that_is_being_opened(opens: asyncio.Event) -> None:
    async with stage("containers") as s:
        await s.pilot.press("x", "r", "escape")
        await s.see("keys typed for the shell were dropped")
        assert not s.app.main.opening_shell


async def test_what_is_typed_where_no_shell_opens_is_dropped(clock: ByHand) -> None:
    async with stage(readonly=True) as s:
        # GIVEN a session in which no shell is opened
        await on_webapp1(s)
        await s.pilot.press("x")
        await s.see("this session is read-only")
        # WHEN one types on THEN no key of it is an action here
        await s.pilot.press(*"redis-cli", "enter")
        assert "Services  /webapp1" in screen_text(s.app)
        assert not s.app.main.prompt_pane.is_open


async def test_esc_on_an_error_takes_only_the_error_away() -> None:
    async with stage(readonly=True) as s:
        await on_webapp1(s)
        # GIVEN a filter, and an error over it
        await s.pilot.press("r")
        await s.see("this session is read-only")
        # WHEN esc is pressed THEN the filter stays
        await s.pilot.press("escape")
        await s.gone("this session is read-only")
        assert s.app.main.location.filter == "webapp1"
        await s.pilot.press("escape")
        assert s.app.main.location.filter == ""


async def test_an_error_that_comes_under_typing_stays_until_it_can_be_seen(clock: ByHand) -> None:
    async with stage() as s:
        s.app.main.show_message("It went wrong.", bad=True)
        await s.pilot.press("j", "k")
        await s.see("It went wrong.")
        clock.pass_by(1)
        await s.pilot.press("j")
        await s.gone("It went wrong.")


@pytest.mark.parametrize("begun", [("colon", *"sca"), ("s",), ("slash", *"web"), ("a",), ()])
async def test_the_key_that_quits_does_so_everywhere(begun: Sequence[str]) -> None:
    async with stage("nodes" if begun == ("a",) else "services") as s:
        await s.pilot.press(*begun, "ctrl+q")
        await s.until(lambda: s.app._exit, "the end")


async def test_a_filter_typed_while_a_link_hung_is_kept_with_its_enter() -> None:
    async with stage() as s:
        # GIVEN a filter that is being typed WHEN its rest comes in one piece with the enter THEN that is one
        await s.pilot.press("slash")
        s.app.post_message(events.Paste("observe_grafana\r"))
        await s.until(lambda: not s.app.main.filter_input.active, "the end of typing")
        assert s.app.main.location.filter == "observe_grafana"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (":scale webapp1=5\r", ":scale webapp1=5"),
        ("docker service scale webapp1=5\r", ":docker service scale webapp1=5"),
        ("/etc/hosts\r", "/etc/hosts"),
        ("redis-1\rs5\r", "pasted text runs no keys"),
    ],
)
async def test_a_paste_on_a_list_waits_for_an_enter_of_its_own(text: str, shown: str) -> None:
    async with stage() as s:
        s.app.post_message(events.Paste(text))
        await s.see(shown)
        assert s.replicas("webapp1") == 3
        assert s.outcomes == []


async def test_a_timer_may_still_draw_the_line_while_the_program_ends() -> None:
    async with stage() as s:
        s.app.post_message(events.Paste("docker service scale webapp1=5"))
        await s.see("webapp1=5")
        # WHEN the line has been taken off the screen already THEN the last look at the cursor does no harm
        await s.app.main.command.remove()
        s.app.main.cursor_moved()


async def test_a_message_covers_neither_a_question_nor_a_line() -> None:
    # GIVEN a message WHEN a line is typed, or a question is asked THEN it stands above those
    async with stage() as s:
        main = s.app.main
        await s.line("restart webapp1")
        await s.see("Restart webapp1?")
        main.show_message("Something came meanwhile.", bad=True)
        await s.see("Something came meanwhile.")
        rows = screen_text(s.app).splitlines()
        at = {text: next(y for y, row in enumerate(rows) if text in row) for text in ("came meanwhile", "Restart web")}
        assert at["came meanwhile"] < at["Restart web"]
