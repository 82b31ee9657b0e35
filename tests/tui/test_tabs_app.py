"""Related views as tabs in the title rule."""

from __future__ import annotations

import pytest

from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.navigate import tabs_at
from tui.text.fit import line_width
from tui.text.span import line, plain
from tui.views.catalog import VIEWS
from tui.views.locations import Location
from tui.views.tabs import TABS, family, tab_labels
from tui.widgets.frame.page_tabs import PageTabs


@pytest.mark.parametrize("view", [tab.id for tab in TABS if family(tab.id)])
async def test_a_round_through_the_tabs_asks_nothing_and_adds_no_history(view: str, monkeypatch) -> None:
    monkeypatch.setattr("tui.screens.pages.network.traffic.TAB_DELAY", 3600)
    app, reached = make_app(view="networks"), []
    async with app.run_test(size=(80, 24)) as pilot:
        monkeypatch.setattr(app.workspace.prompts, "reach", lambda nodes, **_: reached.append(nodes))
        await pilot.press(VIEWS[view].key)
        for tab in (*family(view)[1:], view):
            await pilot.press("f4")
            await until(pilot, shows(app, f"[{VIEWS[tab].label}]"))
            assert "F3/F4" in screen_text(app).splitlines()[2]
            assert [id for id, _, _, is_active in tab_labels(tab, 80) if is_active] == [view]
            assert not app.workspace.page.interest.traffic
        assert not reached
        await pilot.press("left_square_bracket")
        assert app.workspace.location.view == "networks"


@pytest.mark.parametrize(("view", "text"), [("services", "web"), ("nodes", "er")])
async def test_a_mode_keeps_the_filter_and_the_selection(view: str, text: str) -> None:
    app = make_app(view=view)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, lambda: bool(app.workspace.page.targets))
        await pilot.press("slash", *text, "enter", "G")
        selected = app.workspace.page.targets
        for key, expected in (("ctrl+right", family(view)[1]), ("f3", view)):
            await pilot.press(key)
            assert (app.workspace.location.view, app.workspace.location.filter) == (expected, text)
            assert app.workspace.page.targets == selected != ()


async def test_a_click_opens_a_tab_and_escape_returns_to_the_first() -> None:
    app = make_app(view="volumes")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "[Volumes]"))
        await pilot.click(offset=(screen_text(app).splitlines()[2].index("Secrets"), 2))
        await until(pilot, shows(app, "[Secrets]"))
        await pilot.press("escape")
        await until(pilot, shows(app, "[Volumes]"))


def test_a_replay_skips_the_tabs_that_need_the_live_cluster() -> None:
    assert tabs_at(Location("events"), is_replay=True) == ("events", "timeline", "rollouts")


def test_the_tabs_yield_to_a_filter_and_the_sort_order_to_the_tabs() -> None:
    tabs, counts = PageTabs(family("events"), "events", "F3/F4"), line("1,000 on 1 of 3 nodes", "   ", "by time")
    left, right = tabs.title(line("Events"), counts, 80)
    assert plain(right) == "1,000 on 1 of 3 nodes"
    assert line_width(left + right) <= 72
    assert plain(tabs.title(line("Events", " /a"), counts, 80)[0]) == "[Events] /a"
