"""The action menu, by key and by mouse."""

from __future__ import annotations

import pytest
from textual.events import MouseScrollDown

from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.tui.actions.support import DB, WEB
from tui.views import tabs


def position(app, text: str) -> tuple[int, int]:
    return next((row.index(text), y) for y, row in enumerate(screen_text(app).splitlines()) if text in row)


@pytest.mark.parametrize("view", tabs.names())
async def test_the_first_page_fits_a_small_screen(view: str) -> None:
    app = make_app(view=view)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "^p actions"))
        await pilot.press("ctrl+p", "right", "down", "left")
        await until(pilot, shows(app, "type a key"))
        assert not app.workspace.dialog.content.note(), screen_text(app)


async def test_a_right_click_selects_the_row_and_a_click_runs_an_entry() -> None:
    app = make_app()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "shop/web:1"))
        for image, name in ("shop/web:1", "web"), ("mysql:5.5", "db"):
            app.main.focus_pane_at(0, 46)  # a click beside the menu
            await until(pilot, lambda: "Actions for" not in screen_text(app))
            y = next(y for y, row in enumerate(screen_text(app).splitlines()) if image in row[:100])
            await pilot.click(offset=(5, y), button=3)
            await until(pilot, shows(app, f"Actions for service {name}"))
        app.workspace.dialog.post_message(MouseScrollDown(None, 0, 0, 0, 0, 0, False, False, False))
        await until(pilot, shows(app, "▌w  why"))
        await pilot.click(offset=position(app, "b  tree"))
        await until(pilot, lambda: (app.workspace.location.view, app.workspace.location.scope) == ("tree", (DB,)))


async def test_a_found_object_is_selected_and_a_letter_runs_its_action() -> None:
    app = make_app(view="nodes")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "manager-1"))
        await pilot.press("ctrl+p", *"web", "enter")
        await until(pilot, lambda: app.workspace.page.targets == (WEB,))
        await pilot.press("ctrl+p", *"qqq", "enter")
        await until(pilot, shows(app, "Nothing matches."))
        await pilot.press("ctrl+u", "d", "enter")
        assert (app.workspace.location.view, app.workspace.location.scope) == ("describe", (WEB,))
        assert not app.workspace.subscriptions.searched


async def test_the_first_screen_of_help_has_the_common_keys() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "s scale"))
        await pilot.press("question_mark")
        await until(pilot, shows(app, "Everywhere"))
        text = " ".join(screen_text(app).split())
        for hint in (
            "l logs",
            "0 Volumes",
            "s scale",
            " edit",
            "/ filter",
            "^p F12 action menu",
            "# scope",
            " tab",
            ": command",
            "^q quit",
        ):
            assert hint in text


@pytest.mark.parametrize("text", ["describe web", "web inspect"])
async def test_an_action_and_a_name_run_on_that_object(text: str) -> None:
    app = make_app(view="nodes")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "manager-1"))
        await pilot.press("ctrl+p", *text)
        await until(pilot, shows(app, "service web"))
        await pilot.press("enter")
        assert (app.workspace.location.view, app.workspace.location.scope) == ("describe", (WEB,))
