"""The app from start to exit: connecting, sessions, errors."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from dataclasses import replace

import pytest
from textual.events import Callback
from textual.pilot import Pilot

from backends.model import EMPTY, Changes, Key, Kind, Link, LinkState
from tests.tui.stage import NOW, all_changed, cluster_of, live, make_app, screen_text
from tui.app.app import DnetApp

SOCKET = "unix:///var/run/docker.sock"


async def until(pilot: Pilot[object], condition: Callable[[], bool]) -> None:
    """Waits for a condition. A short ``DNET_WAIT``, in seconds, makes failures quick."""
    deadline = time.monotonic() + float(os.environ.get("DNET_WAIT", "60"))
    while time.monotonic() < deadline:
        await pilot.pause(0.01)
        if condition():
            return
    pytest.fail("timed out waiting for the condition:\n" + screen_text(pilot.app))  # type: ignore[arg-type]


def shows(app: DnetApp, text: str) -> Callable[[], bool]:
    return lambda: text in screen_text(app)


async def test_start_view_has_header_tabs_and_footer() -> None:
    # GIVEN an app in the services
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        # WHEN it has started
        await until(pilot, shows(app, "1/3"))
        rows = screen_text(app).splitlines()
        # THEN each row of the frame is where it belongs
        assert rows[0].startswith(" dnet  default")
        assert rows[0].endswith("● live")
        assert "3 Services" in rows[1]
        assert rows[2].startswith("━━ [Services]")
        assert rows[-1].endswith(": command  ? help")
        assert cluster_of(app).started


async def test_config_problems_are_shown_at_start() -> None:
    # GIVEN a configuration with a key that is taken
    app = make_app(problems=["keys: describe: y is taken by yaml in Overview."])
    async with app.run_test(size=(120, 36)) as pilot:
        # WHEN it starts, THEN the problem is shown on top of the normal screen
        await until(pilot, shows(app, "y is taken by yaml"))
        await until(pilot, shows(app, "1/3"))
        # WHEN a key is pressed, THEN it is gone
        await pilot.press("down")
        await until(pilot, lambda: "taken by yaml" not in screen_text(app))


async def test_connecting_shows_bars_and_counts() -> None:
    # GIVEN an engine that has not responded yet
    waiting = replace(EMPTY, link=Link(endpoint=SOCKET, state=LinkState.CONNECTING, since=NOW - 3))
    app = make_app(waiting, view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        # WHEN it starts, THEN the header shows the endpoint and the time waited
        await until(pilot, shows(app, f"contacting {SOCKET}"))
        await until(pilot, shows(app, "◐ connecting 3 s"))
        # WHEN the response arrives
        cluster_of(app).change(live(), all_changed(live()))
        # THEN the rows are there at once
        await until(pilot, shows(app, "1/3"))


async def test_falls_back_to_the_demo_without_an_engine() -> None:
    # GIVEN an app that shows the demo if nothing responds
    waiting = replace(EMPTY, link=Link(endpoint=SOCKET, state=LinkState.CONNECTING))
    app = make_app(waiting, view="services", demo_if_none=True)
    old = cluster_of(app)
    async with app.run_test(size=(120, 36)) as pilot:
        # WHEN the engine turns out not to be there
        old.link(state=LinkState.UNREACHABLE, problem=f"There is no socket {SOCKET[7:]}.")
        # THEN the demo is shown with its chip and the reason
        await until(pilot, shows(app, "DEMO"))
        await until(pilot, shows(app, "No engine responded at"))
        assert app.workspace.session.reason.startswith(f"No engine responded at {SOCKET}: there is no socket")
        await until(pilot, lambda: old.closed)
        # WHEN a key is pressed, THEN the reason is dismissed
        await pilot.press("j")
        assert "No engine responded" not in screen_text(app)


async def test_quitting_closes_the_connection() -> None:
    # GIVEN a running app
    app = make_app()
    async with app.run_test() as pilot:
        await until(pilot, shows(app, "Services"))
        # WHEN the key that quits is pressed
        await pilot.press("ctrl+q")
        await until(pilot, lambda: not app.is_running)
    # THEN nothing is left open
    assert cluster_of(app).closed


async def test_updates_and_timers_that_fire_during_exit_do_not_crash(monkeypatch: pytest.MonkeyPatch) -> None:
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        close_screens = app._close_all

        async def close_then_fire() -> None:
            await close_screens()
            app.workspace.bridge.flush(whole=True)
            app.main._next_callbacks.append(Callback(app.workspace.subscriptions._watch_now))
            await app.main._flush_next_callbacks()

        monkeypatch.setattr(app, "_close_all", close_then_fire)
    assert (app._exception, app.crash) == (None, None)


async def test_failing_action_is_reported_without_a_crash() -> None:
    # GIVEN an action whose work fails
    app = make_app()
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, "Services"))
        app.workspace.report_error("scale", RuntimeError("the [roof] is \x1b[31moff"))
        # THEN the toast says so, cleaned, until a key
        await until(pilot, shows(app, "scale failed: the [roof] is ␛[31moff."))
        await pilot.press("j")
        assert "roof" not in screen_text(app)


async def test_unrelated_change_renders_no_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a quiet screen, without the timer that renders ages again
    monkeypatch.setattr("tui.widgets.table.ResourceTable.tick", lambda *_: None)
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.pause()
        table = app.workspace.pages.by_id["list"].query_one("#list")
        before = table.rows_rendered  # type: ignore[attr-defined]
        # WHEN another kind changes
        cluster = cluster_of(app)
        cluster.change(cluster.snapshot, Changes(kinds=frozenset({Kind.IMAGE}), keys=frozenset({Key(Kind.IMAGE, "x")})))
        await pilot.pause(0.2)
        # THEN no row was rendered for it
        assert table.rows_rendered == before  # type: ignore[attr-defined]


async def test_data_that_arrives_before_mount_is_shown() -> None:
    # GIVEN an engine that has not responded yet
    waiting = replace(EMPTY, link=Link(endpoint=SOCKET, state=LinkState.CONNECTING, since=NOW - 3))
    app = make_app(waiting, view="services")
    cluster = cluster_of(app)
    opened = app.workspace.pages._open

    def open_and_answer(*arguments: object) -> None:
        # WHEN the only response arrives after the page is opened but before its screen is mounted
        opened(*arguments)  # type: ignore[arg-type]
        if cluster.snapshot is waiting:
            cluster.change(live(), all_changed(live()))
            app.workspace.bridge.flush()

    app.workspace.pages._open = open_and_answer  # type: ignore[method-assign, assignment]
    async with app.run_test(size=(120, 36)) as pilot:
        # THEN it is shown
        await until(pilot, shows(app, "1/3"))
