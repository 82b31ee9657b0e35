"""Keys act on the object that the screen shows at that moment, on all marked ones, or on none."""

from __future__ import annotations

import json
from typing import Any

import pytest

from backends.model import Kind
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage


def ids(s: Stage) -> dict[str, str]:
    return {one["Spec"]["Name"]: one["ID"] for one in s.server.world.services.values()}


def specs(s: Stage) -> dict[str, str]:
    """Specs of all services: every change shows in them."""
    return {one["Spec"]["Name"]: json.dumps(one["Spec"]) for one in s.server.world.services.values()}


async def put(s: Stage, *names: str, cursor: str) -> None:
    """Marks services, and puts the cursor on another."""
    table: Any = s.app.main.page.table  # type: ignore[attr-defined]
    known = s.app.main.cluster.snapshot.services
    keys = {service.name: service.key for service in known.values()}
    for name in names:
        table.move_to(keys[name])
        await s.pilot.press("space")
    table.move_to(keys[cursor])
    await s.pilot.pause()


async def gone(s: Stage, name: str) -> None:
    """Another client removes a service, and the screen has heard of it."""
    await s.app.main.cluster.engine.call("DELETE", f"/services/{name}")
    known = s.app.main
    await s.until(lambda: name not in {one.name for one in known.ctx.snapshot.services.values()}, "its end")


async def anew(s: Stage, name: str) -> str:
    """Another client removes a service and makes it again, as ``docker stack deploy`` does; its new ID."""
    engine, spec = s.app.main.cluster.engine, s.spec(name)
    await engine.call("DELETE", f"/services/{name}")
    await engine.call("POST", "/services/create", body=spec)
    new = ids(s)[name]
    await s.until(lambda: new in s.app.main.ctx.snapshot.services, "the new one")
    return new


async def test_a_key_restarts_all_that_are_marked_after_one_question_that_names_them() -> None:
    async with stage() as s:
        await put(s, "shop_web", "shop_api", cursor="webapp1")
        before = specs(s)
        # WHEN the key that restarts is pressed
        await s.pilot.press("r")
        # THEN one question names both, and says how they are done and what a failure does
        await s.see("Restart 2 services")
        told = " ".join(screen_text(s.app).replace("│", " ").split())
        assert "tasks of shop_web" in told
        assert "tasks of shop_api" in told
        assert "after a failure the rest is not changed" in told
        assert specs(s) == before
        # WHEN it is agreed to, THEN both are restarted, and the one under the cursor is not
        await s.pilot.press("tab", "enter")
        await s.see("shop_api restarted")
        changed = {name for name, spec in specs(s).items() if before[name] != spec}
        assert changed == {"shop_web", "shop_api"}
        assert s.outcomes == ["done", "done"]
        # AND the next key is for the row under the cursor again
        await s.pilot.press("s")
        await s.see("Scale webapp1")


async def test_one_prompt_scales_all_that_are_marked() -> None:
    async with stage() as s:
        await put(s, "shop_web", "shop_api", cursor="webapp1")
        await s.pilot.press("s")
        await s.see("Scale shop_")
        await s.pilot.press("7", "enter")
        # THEN one question names both, and says what a refusal does
        await s.see("─ Scale shop_api and shop_web ─")
        await s.see("if one is refused, the others are still done")
        await s.pilot.press("y")
        await s.until(lambda: (s.replicas("shop_web"), s.replicas("shop_api")) == (7, 7), "both scaled")
        assert s.replicas("webapp1") == 3


@pytest.mark.parametrize("key", ["x", "E", "D", "w", "enter", "d", "L", "y", "u"])
async def test_a_key_for_one_object_says_so_where_several_are_marked(key: str) -> None:
    async with stage() as s:
        await put(s, "shop_web", "shop_api", cursor="webapp1")
        place = s.app.main.nav.location.view
        await s.pilot.press(key)
        await s.see("for one service at a time; 2 are marked")
        assert s.app.main.nav.location.view == place
        assert not s.app.main.dialog.has_keys


async def test_a_line_without_a_name_is_for_the_row_of_when_it_was_opened() -> None:
    async with stage() as s:
        # GIVEN a line that was opened on one service, and says so
        await put(s, cursor="shop_api")
        await s.pilot.press(":", *"scale 4")
        await s.see("of shop_api")
        # WHEN somebody removes that service, and enter is pressed
        await gone(s, "shop_api")
        before = specs(s)
        await s.pilot.press("enter")
        # THEN nothing is sent, and the line says why
        await s.see("shop_api was removed meanwhile; nothing was sent.")
        assert specs(s) == before
        # WHEN the line is opened anew, THEN it has no row
        await s.pilot.press("escape", ":", *"scale 4", "enter")
        await s.see(":scale needs the name of a service.")


async def test_a_prompt_is_for_the_service_that_it_was_opened_on() -> None:
    async with stage() as s:
        await put(s, cursor="shop_api")
        await s.pilot.press("s", "4")
        await s.see("Scale shop_api")
        # WHEN the service is made anew by a deploy, and enter is pressed
        new = await anew(s, "shop_api")
        before = specs(s)
        await s.pilot.press("enter")
        # THEN the new one is left alone
        await s.see("shop_api was removed")
        assert specs(s) == before
        assert ids(s)["shop_api"] == new


async def test_a_plan_that_is_open_is_not_done_to_what_was_made_anew() -> None:
    async with stage() as s:
        await put(s, cursor="shop_api")
        await s.pilot.press("ctrl+d")
        await s.see("nothing has been done yet")
        new = await anew(s, "shop_api")
        await s.pilot.press("tab", "enter")
        await s.see("shop_api was removed")
        assert ids(s)["shop_api"] == new


async def test_a_number_that_is_pasted_takes_the_place_of_the_one_that_is_there() -> None:
    async with stage() as s:
        await put(s, cursor="webapp1")
        await s.pilot.press("s")
        await s.see("Scale webapp1")
        s.app.main.prompt_pane.paste("5\n")
        await s.see("webapp1=5")


def test_every_action_on_rows_says_whether_it_takes_several() -> None:
    from tui.actions.registry import actions_for
    from tui.tables.registry import TABLES

    # Keys that change every marked row; all others say that they are for one.
    several = {action.id for action in actions_for(TABLES) if action.several}
    assert several >= {"service.restart", "service.scale", "service.image", "service.rollback", "service.remove"}
    assert several >= {"node.part", "node.remove", "network.remove", "copy", "node.try"}
    assert all(action.kinds for action in actions_for(TABLES) if action.several)
    assert Kind.SERVICE in next(a for a in actions_for(TABLES) if a.id == "service.restart").kinds


@pytest.mark.parametrize("typed", [("s", "3", "enter"), ("r",), ("ctrl+d",), ("ctrl+l",)])
async def test_where_the_row_under_the_cursor_went_a_key_does_nothing(typed: tuple[str, ...]) -> None:
    async with stage() as s:
        # GIVEN a service that somebody else removes
        await put(s, cursor="shop_redis")
        await gone(s, "shop_redis")
        before = specs(s)
        # WHEN a key comes a moment later
        await s.pilot.press(*typed)
        # THEN it is said where it was, and no neighbour is taken for it
        await s.see("shop_redis is gone; move the cursor first")
        assert specs(s) == before
        assert not s.app.main.prompt_pane.is_open
        assert not s.app.main.dialog.has_keys
        # WHEN the cursor is moved THEN it goes to the row that was next
        await s.pilot.press("down", "s")
        await s.see("Scale shop_web")


async def test_what_recovers_among_faults_gives_the_cursor_to_none() -> None:
    async with stage() as s:
        # GIVEN only what is wrong, with the cursor on a service
        await s.pilot.press("f2")
        await s.until(lambda: s.app.main.page.table.shown < 5, "faults only")  # type: ignore[attr-defined]
        await put(s, cursor="shop_worker")
        # WHEN it is right again
        await s.app.main.cluster.engine.call("GET", "/services/shop_worker")
        service = s.server.world.find("service", "shop_worker")
        service["Spec"]["Mode"]["Replicated"]["Replicas"] = 0
        s.server.world.changed("service", service)
        await s.see("shop_worker is not among these any more")
        # THEN a key is for nothing
        before = specs(s)
        await s.pilot.press("s", "3", "enter")
        await s.see("move the cursor first")
        assert specs(s) == before


async def test_the_cursor_stays_on_its_object_through_a_filter_and_history() -> None:
    async with stage() as s:
        table: Any = s.app.main.page.table  # type: ignore[attr-defined]
        # WHEN a service is found by a filter that is kept, and then cleared
        await s.pilot.press("slash", *"shop_web", "enter")
        await s.see("/shop_web")
        found = table.cursor_key
        assert found.id == ids(s)["shop_web"]
        await s.pilot.press("escape")
        await s.gone("/shop_web")
        # THEN the cursor is still on it, also after another order and another page
        assert table.cursor_key == found
        table.sort_by("name", True)
        await s.pilot.press("2")
        await s.see("worker-1")
        await s.pilot.press("3")
        await s.see("webapp1")
        assert table.cursor_key == found
