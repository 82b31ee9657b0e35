"""Name resolution in the app: a container's DNS results, the fix, and the targets of an address."""

from __future__ import annotations

from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from tests.tui.stage import FakeSessionFactory, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import Session


async def test_e_shows_failing_names_and_their_fix() -> None:
    session = Session(cluster=DemoCluster(DemoTransport("demo"), SdkEngine), context="demo", demo=True)
    app = DnetApp(
        session, FakeSessionFactory(), Keymap(actions_for(TABLES)), start=Location("services", filter="shop_web")
    )
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "shop/web:"))
        # WHEN the names of a service are requested
        await pilot.press(*":names", "enter")
        await until(pilot, shows(app, "1 fault"))
        # THEN the name that it uses but cannot resolve comes first, with the reason and the fix
        assert "shop_web and shop_redis share no network." in screen_text(app)
        await pilot.press("c")
        await until(pilot, shows(app, "copied the fix"))
        # AND a name that resolves lists its tasks and which nodes reach them
        await pilot.press("end", "up")
        await until(pilot, shows(app, "Targets of 10.0.13.4"))
        await until(pilot, shows(app, "✓ all 6 nodes"))
        # WHEN there is little room THEN they are shown in the detail
        await pilot.resize_terminal(80, 24)
        await until(pilot, shows(app, "Targets of 10.0.13.4"))
        # WHEN enter is pressed THEN the path is traced
        await pilot.press("enter")
        await until(pilot, shows(app, "Trace from shop_web to observe_grafana"))
