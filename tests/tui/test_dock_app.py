"""The dock in the app, on the simulated engine: its tabs, its focus, and where keys go."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

import pytest
from textual import events

from backends.engine.exec import HijackedExec
from backends.model.api import ExecRequest, LogBatch, LogLine
from backends.util.errors import Unreachable
from tests.needs import needs_emulator
from tests.tui.stage import SlowTypingClock, screen_text
from tests.tui.test_changing_app import Stage, stage
from tui.app.dock.dock import Focus
from tui.screens.yes_no import YesNo
from tui.views.locations import Location
from tui.widgets.frame.dock import News

pytestmark = needs_emulator

PREFIX = "ctrl+right_square_bracket"


@contextlib.asynccontextmanager
async def docked(size=(120, 40), **options) -> AsyncIterator[Stage]:
    """The app with the setting ``dock = true``."""
    async with stage(**options) as s:
        s.app.session_factory.dock = True
        s.app.main.input_guard.clock = SlowTypingClock()
        await s.pilot.resize_terminal(*size)
        yield s


async def open_shell(s: Stage, service: str = "webapp1") -> None:
    shells = s.app.workspace.shells
    count = len(shells.open)
    await s.line(f"exec {service}")
    await s.until(lambda: len(shells.open) > count and shells.open[-1].received > 0, "a prompt")
    await s.see("IN SHELL")


async def run(s: Stage, command: str) -> None:
    await s.pilot.press(*command, "enter")


def record_input(monkeypatch: pytest.MonkeyPatch) -> bytearray:
    """Collects what is written to shells, instead of sending it."""
    written = bytearray()

    async def write(self: HijackedExec, data: bytes) -> None:
        written.extend(data)

    monkeypatch.setattr(HijackedExec, "write", write)
    return written


async def test_every_key_but_the_prefix_goes_to_the_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    async with docked() as s:
        await open_shell(s)
        written = record_input(monkeypatch)
        # WHEN keys of the app are pressed
        await s.pilot.press("ctrl+c", "ctrl+d", "ctrl+q", "ctrl+p", "escape", "f6", "f9", "colon", "tab")
        s.app.post_message(events.Paste("a\nb"))
        # THEN the shell gets them all, and the app none
        await s.until(lambda: written == b"\x03\x04\x11\x10\x1b\x1b[17~\x1b[20~:\ta\rb", "the keys")
        assert s.app.workspace.shell_with_keys is not None
        # AND the prefix is sent only on request
        written.clear()
        await s.pilot.press(PREFIX, "right_square_bracket", PREFIX, PREFIX, "j")
        await s.until(lambda: written == b"\x1d", "the prefix")
        assert s.app.workspace.parts.dock.focus is Focus.PAGE


async def test_focus_shows_without_colour() -> None:
    def heavy_rules() -> list[str]:
        return [row for row in screen_text(s.app).splitlines() if row.startswith("━━")]

    async with docked((80, 24), mark="production") as s:
        await open_shell(s)
        await s.see("^] to leave ━━")
        (rule,) = heavy_rules()
        assert "PRODUCTION" in rule
        await s.pilot.press(PREFIX, "escape")
        await s.gone("IN SHELL")
        (rule,) = heavy_rules()
        assert "Services" in rule


async def test_shell_keeps_its_state_while_the_user_is_elsewhere() -> None:
    async with docked() as s:
        await open_shell(s)
        await run(s, "export A=kept")
        await s.pilot.press(PREFIX, "underscore")
        await s.line("scale webapp1=5")
        await s.until(lambda: s.replicas("webapp1") == 5, "the change")
        await s.pilot.press("2", PREFIX)
        await run(s, "echo was $A")
        await s.see("was kept")


async def test_program_sees_the_size_of_its_pane() -> None:
    async with docked((80, 24)) as s:
        await open_shell(s)
        for keys, size in (((), "10 80"), ((PREFIX, "f"), "21 80"), ((PREFIX, "f", PREFIX, "minus", "enter"), "7 80")):
            await s.pilot.press(*keys)
            await s.see("80×" + size.split()[0])
            await s.until(lambda: not s.app.workspace.shells.open[0]._resized.is_set(), "the resize")
            await s.pilot.pause(0.05)
            await run(s, "stty size")
            await s.see(f"\n{size}\n")


async def test_keys_at_an_ended_shell_go_nowhere() -> None:
    async with docked() as s:
        await open_shell(s)
        await run(s, "echo before; exit 3")
        await s.see("exited with code 3")
        # WHEN the user types on THEN nothing happens
        await s.pilot.press("ctrl+d", "y", "enter", "escape", "2", "ctrl+q")
        assert "SHELL ENDED" in screen_text(s.app)
        assert (s.app.workspace.nav.location.view, s.outcomes) == ("services", [])
        # AND a new shell continues below the old output
        await s.pilot.press(PREFIX, "x")
        await s.see("IN SHELL")
        await run(s, "echo af''ter")
        await s.see("\nafter")
        assert "\nbefore" in screen_text(s.app)
        assert len(s.app.workspace.parts.dock.tabs) == 1


async def test_questions_wait_while_a_shell_has_the_keyboard() -> None:
    async with docked() as s:
        await open_shell(s)
        workspace, answers = s.app.workspace, []
        workspace.open_dialog(YesNo(workspace, "Remove it?", (), "remove", answers.append))
        await run(s, "echo y''es")
        await s.see("\nyes")
        assert (answers, len(workspace.prompts.deferred)) == ([], 1)


async def test_closing_and_quitting_ask_about_a_running_shell() -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, "ctrl+q")
        await s.see("will be closed")
        await s.pilot.press("n", "W")
        await s.see("Close the shell in webapp1.")
        await s.pilot.press("y")
        await s.until(lambda: not s.app.workspace.shells.open and not s.app.workspace.has_dock, "the end of the dock")
        await s.gone("━ webapp1.1 on manager-1")
        await s.gone("─ webapp1.1 on manager-1")
        assert s.app.workspace.page is s.app.workspace.pages.page


async def test_sessions_list_leads_to_each_shell() -> None:
    async with docked((80, 24)) as s:
        await open_shell(s)
        await run(s, "exit 7")
        await s.see("SHELL ENDED")
        await s.pilot.press(PREFIX, "escape")
        await open_shell(s)
        await s.pilot.press(PREFIX, "L")
        await s.see("exited (7)")
        rows = [row.split() for row in screen_text(s.app).splitlines() if row[1:].lstrip().startswith("lab ")]
        assert [{"lab", "manager-1", "webapp1.1"} <= set(row) for row in rows] == [True, True]
        await s.pilot.resize_terminal(160, 48)
        await s.pilot.press("slash", *"running", "enter")
        await s.see("bash is running")
        await s.pilot.press("enter")
        await s.see("IN SHELL")


async def test_scrollback_is_searched_and_copied() -> None:
    async with docked((80, 24)) as s:
        await open_shell(s)
        await run(s, "echo nee''dle; env; env; env")
        await s.until(lambda: "needle" in s.app.workspace.page.text() and "needle" not in screen_text(s.app), "output")
        await s.pilot.press(PREFIX, "slash", *"needle", "enter")
        await s.see("\nneedle")
        await s.pilot.press("c")
        assert "needle" in s.app.clipboard
        await s.pilot.press("escape")
        await s.see("IN SHELL")
        await s.gone("needle")


async def test_log_follows_the_cursor_until_it_is_pinned() -> None:
    async with stage() as s:
        workspace = s.app.workspace
        await s.pilot.press("underscore")
        (tab,) = workspace.parts.dock.tabs
        first = tab.page.targets
        await s.pilot.press("down")
        await s.until(lambda: first != tab.page.targets == workspace.pages.page.targets, "the next log")
        pinned = tab.page.targets
        await s.pilot.press(PREFIX, PREFIX, "p", "escape", "down")
        await s.pilot.pause(0.4)
        assert pinned == tab.page.targets != workspace.pages.page.targets


async def test_full_size_page_moves_to_the_dock_and_keeps_running() -> None:
    async with stage() as s:
        workspace = s.app.workspace
        await s.line("logs webapp1")
        await s.see("following")
        page = workspace.page
        buffer = page.buffer
        await s.pilot.press("underscore")
        await s.see("[1 logs webapp1]")
        assert (workspace.location.view, workspace.parts.dock.current.page, page.buffer) == ("services", page, buffer)
        # AND its keys act on it, not on the list
        await s.pilot.press(PREFIX, "slash", *"GET", "enter")
        assert (page.location.filter, workspace.pages.location.filter) == ("GET", "")
        # AND another log opens at full size
        await s.pilot.press("escape", "escape", "l")
        await s.until(lambda: workspace.location.view == "logs" and workspace.page is not page, "a second log")


async def test_hidden_tabs_are_marked() -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, "E", PREFIX, "escape")
        dock = s.app.workspace.parts.dock
        (shell,), (terminal, event_list) = s.app.workspace.shells.open, dock.tabs
        for command, news in ((b"pwd\r", News.OUTPUT), (b"exit 1\r", News.ERROR)):
            shell.send(command)
            await s.until(lambda: terminal.news is news, news.name)  # noqa: B023
        await s.pilot.press(PREFIX, PREFIX, "left", "escape")
        assert terminal.news is News.NONE
        await s.line("scale webapp1=4")
        await s.until(lambda: event_list.news is not News.NONE, "new events")


async def test_mouse_focuses_resizes_zooms_and_closes() -> None:
    async with docked((160, 48)) as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, "E")
        workspace, dock = s.app.workspace, s.app.workspace.parts.dock
        await s.until(lambda: len(dock.visible) == 2 and dock.tabs[1].page.ready, "two panes")

        async def click(x: int, y: int) -> None:
            for kind in (events.MouseDown, events.MouseUp):
                s.app.post_message(kind(None, x, y, 0, 0, 1, False, False, False))
            await s.pilot.pause()

        async def click_on(text: str) -> None:
            await s.see(text)
            y = dock.strip.region.y
            await click(screen_text(s.app).splitlines()[y].index(text), y)

        await click(10, 40)
        assert workspace.shell_with_keys is dock.tabs[0].page
        await click(10, 5)
        assert dock.focus is Focus.PAGE
        await click_on("2 events")
        assert workspace.location.view == "events"
        y = dock.strip.region.y
        for kind, row in ((events.MouseDown, y), (events.MouseMove, 12), (events.MouseUp, 12)):
            s.app.post_message(kind(None, 90, row, 0, 0, 1, False, False, False))
            await s.pilot.pause()
        await s.until(lambda: dock.strip.region.y == 12, "the larger dock")
        await click_on("zoom")
        await s.gone("━━ [Services]")
        await s.until(lambda: dock.strip.region.y == 0, "the zoomed pane")
        await click_on("close")
        await s.until(lambda: len(dock.tabs) == 1, "one tab")


@pytest.mark.parametrize("size", [(20, 5), (40, 10), (80, 12), (200, 60)])
async def test_shell_is_usable_at_any_size(size: tuple[int, int]) -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.resize_terminal(*size)
        await s.pilot.press(PREFIX, "v", "s", "plus", "enter")
        await run(s, "echo f''ine")
        await s.until(lambda: "fine" in s.app.workspace.page.text(), "the output")
        await s.pilot.press(PREFIX, "escape")
        await s.see("Services")


async def test_returning_to_a_shell_that_has_ended_meanwhile_is_harmless() -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, "escape")
        s.app.workspace.shells.open[0].send(b"exit\r")
        await s.see("exited with code 0")
        await s.pilot.press(PREFIX, *"pwd", "enter", *"hr")
        assert s.app.workspace.shell_with_keys is not None


async def test_escape_in_the_same_batch_as_x_frees_the_keyboard() -> None:
    async with docked() as s:
        workspace = s.app.workspace
        await s.pilot.press("G")
        workspace.run_shell(workspace.page.targets[0], ExecRequest())
        workspace.shells.cancel()
        await s.pilot.press("2")
        assert workspace.location.view == "nodes"


async def test_prefix_typed_while_a_shell_opens_is_reported_as_dropped() -> None:
    async with docked() as s:
        workspace = s.app.workspace
        await s.line("containers")
        await s.see("webapp1.1")
        key = next(c.key for c in workspace.cluster.snapshot.containers.values() if c.name.startswith("webapp1.1"))
        workspace.run_shell(key, ExecRequest())
        for key, character in (("a", "a"), (PREFIX, "\x1d"), ("W", "W")):
            workspace.typed_ahead.key(events.Key(key, character))
        await s.see("^] and later keys were ignored")


async def test_shell_that_lost_its_connection_is_ended_with_its_tab(monkeypatch: pytest.MonkeyPatch) -> None:
    hangups = []

    async def hang_up(self: HijackedExec) -> bool:
        hangups.append(self)
        return True

    async def wait(self: HijackedExec) -> int:
        raise Unreachable("the link is down")

    async with docked() as s:
        await open_shell(s)
        monkeypatch.setattr(HijackedExec, "_hang_up", hang_up)
        monkeypatch.setattr(HijackedExec, "wait", wait)
        session = s.app.workspace.shells.open[0]._session
        await run(s, "exit")
        await s.see("lost its connection")
        await s.pilot.press(PREFIX, "W")
        await s.see("bash may still be running.")
        assert hangups == []
        await s.pilot.press("y")
        await s.until(lambda: hangups == [session], "the hangup")


@pytest.mark.parametrize(("code", "news", "shown"), [(0, News.ENDED, "○"), (3, News.ERROR, "✗")])
async def test_hidden_tab_marks_the_exit_of_its_shell(code: int, news: News, shown: str) -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, "E")
        workspace = s.app.workspace
        workspace.shells.open[0].send(b"exit %d\r" % code)
        await s.until(lambda: workspace.parts.dock.tabs[0].news is news, "the mark")
        await s.see(f" 1 webapp1.1 manager-1 {shown}")


async def test_late_navigation_leaves_the_keyboard_in_the_dock() -> None:
    async with docked() as s:
        workspace = s.app.workspace
        workspace.prompts.set_origin()
        await s.pilot.press("underscore", PREFIX)
        workspace.go(Location("nodes"))
        assert (workspace.location.view, workspace.pages.location.view) == ("logs", "nodes")


async def test_quitting_from_the_dock_warns_about_a_form() -> None:
    async with docked() as s:
        await s.pilot.press("underscore", "n", *"nginx", PREFIX, "ctrl+q")
        await s.see("Quit?")


async def test_log_opened_from_a_full_size_page_is_visible() -> None:
    async with docked((80, 24)) as s:
        await s.pilot.press("G", "d", "l")
        await s.see("lines buffered")


async def test_typing_after_a_new_shell_failed_goes_nowhere(monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(*_: object) -> None:
        raise Unreachable("The node is down.")

    async with docked() as s:
        await open_shell(s)
        await run(s, "exit")
        await s.see("SHELL ENDED")
        monkeypatch.setattr(s.app.workspace.cluster, "exec", refuse)
        await s.pilot.press(PREFIX, "x")
        await s.see("The node is down.")
        await s.pilot.press(*"_host db1", "enter")
        assert s.app.workspace.shell_with_keys is not None


async def test_hidden_log_and_rollout_report_their_news() -> None:
    async with docked() as s:
        await s.line("logs webapp1")
        s.app.workspace.go(Location("rollout", s.app.workspace.parts.dock.current.page.targets))
        await s.see("update")
        await s.pilot.press("underscore", PREFIX, PREFIX, "underscore")
        log, rollout = s.app.workspace.parts.dock.tabs
        assert s.app.workspace.parts.dock.visible == []
        log.page.buffer.append(LogBatch((LogLine(None, "stderr", "ERROR the disk is full"),)))
        await s.until(lambda: log.news is News.ERROR, "the log's mark")
        await s.line("scale webapp1=4")
        await s.until(lambda: rollout.news is not News.NONE, "the rollout's mark")


@pytest.mark.parametrize(("service", "warns"), [("webapp1", True), ("shop_web", False)])
async def test_a_plan_names_the_shell_that_it_ends(service: str, warns: bool) -> None:
    async with docked() as s:
        await open_shell(s)
        await s.pilot.press(PREFIX, PREFIX)
        await s.line(f"docker service update --force {service}")
        await s.see(" esc cancel  ")
        assert ("Can end your shell in webapp1.1" in screen_text(s.app)) == warns


@pytest.mark.parametrize("keys", [(PREFIX,), ("2", "underscore"), ("colon", *"dock", "enter")], ids=" ".join)
async def test_page_stays_on_screen_if_the_dock_has_nothing_to_open(keys: tuple[str, ...]) -> None:
    async with stage() as s:
        # WHEN the first use of the dock opens no tab
        await s.pilot.press(*keys)
        await s.until(lambda: s.app.workspace.parts.existing_dock is not None, "the dock")
        await s.pilot.pause()
        # THEN the list is still drawn
        assert "NAME" in screen_text(s.app)
