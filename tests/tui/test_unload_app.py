"""A page that stays hidden releases its snapshot, and looks the same when the user returns."""

from __future__ import annotations

import gc
from dataclasses import replace
from weakref import ref

import pytest

from tests.tui.stage import all_changed, cluster_of, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.tui.actions.support import WEB
from tui.app import pages
from tui.views.locations import Location


@pytest.fixture(autouse=True)
def _unload_at_the_next_tick(monkeypatch):
    monkeypatch.setattr(pages, "UNLOAD_AFTER", 0.0)


async def leave_for_a_while(app, pilot):
    app.workspace.go(Location("drivers"))
    await until(pilot, lambda: app.workspace.page.page_id == "drivers" and app.workspace.page.display)
    app.workspace._tick(app.workspace.ctx.now)


@pytest.mark.parametrize(
    "location",
    [
        *map(Location, ("services", "overview", "events", "info", "routes", "journal", "sessions", "forwards")),
        *(Location(view, (WEB,)) for view in ("tasks", "rollout")),
    ],
    ids=lambda location: location.view,
)
async def test_unloaded_page_is_restored(location):
    app = make_app(view="nodes")
    async with app.run_test(size=(120, 36)) as pilot:
        app.workspace.go(location)
        await until(pilot, lambda: app.workspace.page.ready and app.workspace.page.location.view == location.view)
        await pilot.press("down")
        await pilot.pause()
        before = screen_text(app).splitlines()[2:-1]
        await leave_for_a_while(app, pilot)
        app.workspace.pages.walk(-1)
        await until(pilot, lambda: screen_text(app).splitlines()[2:-1] == before)


@pytest.mark.parametrize("view", ["services", "info"])
async def test_hidden_page_releases_its_snapshot(view):
    app = make_app(view=view)
    async with app.run_test(size=(120, 36)) as pilot:
        cluster = cluster_of(app)

        async def renew():
            new = replace(cluster.snapshot)
            cluster.change(new, all_changed(new))
            await until(pilot, lambda: app.workspace.ctx.snapshot is cluster.snapshot)
            return ref(cluster.snapshot)

        old = await renew()
        await leave_for_a_while(app, pilot)
        await renew()
        await renew()
        gc.unfreeze()
        gc.collect()
        assert old() is None


async def test_filter_sort_order_and_marks_outlast_the_wait():
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("slash", *"web", "enter")
        app.workspace.page.table.sort_by("age", True)
        await leave_for_a_while(app, pilot)
        app.workspace.pages.walk(-1)
        assert app.workspace.page.table.shown == 1
        assert app.workspace.page.table.sort == ("age", True)
        await pilot.press("space")
        await leave_for_a_while(app, pilot)
        app.workspace.pages.walk(-1)
        assert list(app.workspace.page.table.marks) == [WEB]


async def test_lost_marks_still_keep_actions_off_the_selected_row():
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        page, cluster = app.workspace.page, cluster_of(app)
        page.table.move_to(WEB)
        await pilot.press("space", "end")
        new = replace(cluster.snapshot, services={id: s for id, s in cluster.snapshot.services.items() if id != WEB.id})
        cluster.change(new, all_changed(new))
        await until(pilot, lambda: not page.marked)
        assert page.table.cursor_key is not None
        assert page.targets == ()
        await leave_for_a_while(app, pilot)
        app.workspace.pages.walk(-1)
        assert page.targets == ()


async def test_rollout_keeps_its_keys_if_it_is_drawn_before_its_layout():
    app = make_app(view="nodes")
    async with app.run_test(size=(120, 36)) as pilot:
        app.workspace.go(Location("rollout", (WEB,)))
        await until(pilot, shows(app, "^l roll back"))
        page = app.workspace.page
        # GIVEN a hidden page, which has no size
        await leave_for_a_while(app, pilot)
        await until(pilot, lambda: page.size.width == 0)
        # WHEN the user returns, THEN its title has the keys at once
        app.workspace.pages.walk(-1)
        assert "roll back" in "".join(text for text, _ in page.rule._title.right)
