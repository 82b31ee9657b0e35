"""Non-Latin keyboard layouts, and the keys that replace zellij's, in the app."""

from __future__ import annotations

import pytest

from backends.change.run import shutdown
from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_form_app import staged
from tests.tui.test_own_keys import filled
from tui.app import suspending
from tui.screens.yes_no import YesNo


async def test_a_cyrillic_letter_is_a_shortcut_in_a_list_and_text_in_a_field() -> None:
    app, changes = staged()
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, " web "))
        # WHEN the n key is pressed in the Russian layout THEN it opens the form, where the letters are text
        await pilot.press("т")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"тбЖ")
        assert filled(app).values["IMAGE"] == ("тбЖ",)
        # AND the form can be submitted without a key that zellij takes
        await pilot.press("ctrl+u", *"nginx", "f10")
        await until(pilot, lambda: bool(changes.requests))


async def test_a_users_binding_of_a_cyrillic_letter_wins() -> None:
    app = make_app(keys={"view.nodes": ["т"]})
    async with app.run_test() as pilot:
        await pilot.press("т")
        assert app.workspace.location.view == "nodes"


async def test_a_guessed_y_does_not_confirm() -> None:
    app, answers = make_app(), []
    async with app.run_test(size=(100, 30)) as pilot:
        app.workspace.prompt_pane.open(YesNo(app.workspace, "Remove?", (), "remove", answers.append))
        # WHEN the letter is typed that is on y in the Russian layout, but on n in the Serbian one
        await pilot.press("н")
        await until(pilot, shows(app, "type a Latin y"))
        assert answers == []
        await pilot.press("y")
        await until(pilot, lambda: answers == [True])


async def test_suspend_is_refused_during_a_change_and_without_job_control(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(suspending, "has_job_control", lambda: False)
    app = make_app()
    async with app.run_test(size=(100, 30)) as pilot:
        await pilot.press("slash", "ctrl+z")
        await until(pilot, shows(app, "not started from a shell with job control"))
        with monkeypatch.context() as during:
            during.setattr(shutdown, "running", {shutdown.RunningChange("drain worker-1")})
            await pilot.press("ctrl+z")
        assert "cannot suspend until this has ended: drain worker-1" in screen_text(app)
