"""The scope, the cursor of a filtered list, and commands that are copied for another cluster."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.model import Kind
from tests.tui.stage import NOW, FakeCluster, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_changing_app import stage
from tests.unit.tui.actions.support import DB, WEB
from tui.views.locations import Location
from tui.widgets.frame.session import Session


async def test_the_scope_persists_and_says_what_it_hides() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        await pilot.press(*"/web", "enter", "escape", "#", "enter", "2", "3")
        await until(pilot, shows(app, "# stack: shop"))
        assert list(app.workspace.page.candidates) == [WEB]
        await pilot.press(*"/mysql")
        await until(pilot, shows(app, "The scope hides 1 match"))
        await pilot.press("#", "enter")
        await until(pilot, lambda: app.workspace.page.targets == (DB,))


async def test_an_object_outside_is_no_target_until_the_user_goes_to_it() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        await pilot.press(*"/mysql", "enter", "space", "escape", *"#sh", "enter")
        assert app.workspace.page.targets == ()
        assert "hidden" in app.workspace.page.skipped_note
        app.workspace.go(Location("services", cursor=DB))
        await until(pilot, lambda: app.workspace.page.targets == (DB,))


async def test_an_unknown_start_scope_is_reported_and_cleared() -> None:
    app = make_app(replace(live(), listed=dict.fromkeys(Kind, NOW)))
    app.workspace.stack_scope = "shpo"
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, lambda: "Did you mean shop?" in app.main.toast.text)
        assert not app.workspace.stack_scope


async def test_a_match_by_name_gets_the_cursor() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        await pilot.press(*"/d", "enter")  # both are "replicated"
        assert (len(app.workspace.page.candidates), app.workspace.page.targets) == (2, (DB,))


@pytest.mark.parametrize(
    "text", ["docker @rm a && docker @rm b\ndocker @ps", "docker @run x sh -c 'a; docker ps'", "docker -H ssh://w1 ps"]
)
def test_copied_commands_name_their_context(text: str) -> None:
    session = Session(cluster=FakeCluster(live()), context="eu", docker_options=("--context", "eu"))
    assert session.addressed(text.replace("@", "")) == text.replace("@", "--context eu ")


@pytest.mark.parametrize(
    "text", ["docker @rm a && docker @rm b", "docker @run x 'a; docker --context eu ps'", "docker --context eu2 ps"]
)
def test_pasted_commands_may_name_only_their_own_context(text: str) -> None:
    session = Session(cluster=FakeCluster(live()), context="eu", own_option=("--context", "eu"))
    for option in ("--context eu ", "--context=eu "):
        assert session.unaddressed(text.replace("@", option)) == text.replace("@", "")


@pytest.mark.parametrize("width", [80, 160])
async def test_the_header_counts_every_problem_outside_the_scope(width: int) -> None:
    async with stage() as s:
        await s.pilot.resize_terminal(width, 24)
        await s.line("scope edge")
        await s.see("✗ 3 problems elsewhere")
        await s.line("scope shop")
        await s.see("▲ 1 elsewhere" if width == 80 else "▲ 1 problem elsewhere")
        assert ("✗ 2 faulty" if width == 80 else "✗ 1 failing") in screen_text(s.app).splitlines()[0]
