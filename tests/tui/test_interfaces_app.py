"""The page of a container's network stack."""

import pytest

from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from tests.tui.stage import FakeSessionFactory, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import ACTIONS
from tui.app.app import DnetApp
from tui.views.locations import Location
from tui.widgets.frame.session import Session


def _app(service):
    session = Session(cluster=DemoCluster(DemoTransport("demo"), SdkEngine), context="demo", demo=True)
    return DnetApp(session, FakeSessionFactory(), Keymap(ACTIONS), start=Location("services", filter=f"name={service}"))


async def _open(app, pilot, text):
    await until(pilot, lambda: app.workspace.page.targets)
    await pilot.press("colon", *"interfaces", "enter")
    await until(pilot, shows(app, text))


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
async def test_shows_each_replica(size):
    app = _app("webapp1")
    async with app.run_test(size=size) as pilot:
        await _open(app, pilot, "myoverlaynetwork  10.0.9.5/24")
        for text in (":80/tcp", "127.0.0.11", "default via 172.18.0.1", "MTU 1450", "bridge br0", "1 of 3"):
            assert text in screen_text(app)
        await pilot.press("o")
        await until(pilot, shows(app, "myoverlaynetwork  10.0.9.6/24"))
        await pilot.press("escape")
        await _open(app, pilot, "myoverlaynetwork  10.0.9.5/24")


async def test_service_without_a_container():
    app = _app("observe_loki")
    async with app.run_test() as pilot:
        await _open(app, pilot, "No container is running")
        assert "next replica" not in screen_text(app)


async def test_unreadable_namespace_leaves_the_addresses(monkeypatch):
    from backends.demo import probe

    def refuse(*_):
        raise OSError("Operation not permitted")

    monkeypatch.setitem(probe._HANDLERS, "sandbox", refuse)
    app = _app("webapp1")
    async with app.run_test() as pilot:
        await _open(app, pilot, "Operation not permitted")
        assert "myoverlaynetwork  10.0.9.5" in screen_text(app)
        assert "are unknown" in screen_text(app)
