"""The list of routes, and the trace of a route's URL, in the demo."""

from __future__ import annotations

from tests.tui.stage import screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_trace_app import app_at
from tui.actions.keys.input_guard import IDLE_TIME
from tui.views.locations import Location


async def test_broken_route_is_listed_and_traced() -> None:
    app = app_at(Location("services"))
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, "✗ failing"))
        # WHEN the routes are listed THEN one is broken
        await pilot.press(":", *"routes", "enter")
        await until(pilot, shows(app, "no shared network"))
        assert "shop.example.com" in screen_text(app)
        # WHEN it is opened THEN its URL is traced to the cause
        await pilot.pause(IDLE_TIME)
        await pilot.press("g", "down", "enter")
        await until(pilot, shows(app, "proxy-network"))
        assert "https://metrics.example.com/" in screen_text(app)
        assert "--network-add edge_public" in screen_text(app)
