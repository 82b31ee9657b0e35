"""Keys act on the object currently shown under the cursor, on all marked objects, or on none."""

from __future__ import annotations

import json
from typing import Any

import pytest

from backends.model import Kind
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage


def ids(s: Stage) -> dict[str, str]:
    return {service["Spec"]["Name"]: service["ID"] for service in s.server.world.services.values()}


def specs(s: Stage) -> dict[str, str]:
    """Specs of all services: every change shows in them."""
    return {service["Spec"]["Name"]: json.dumps(service["Spec"]) for service in s.server.world.services.values()}


async def select(s: Stage, *names: str, cursor: str) -> None:
    """Marks services, and puts the cursor on another."""
    table: Any = s.app.workspace.page.table  # type: ignore[attr-defined]
    services = s.app.workspace.cluster.snapshot.services
    keys = {service.name: service.key for service in services.values()}
    for name in names:
        table.move_to(keys[name])
        await s.pilot.press("space")
    table.move_to(keys[cursor])
    await s.pilot.pause()


async def remove_service(s: Stage, name: str) -> None:
    """Removes a service as another client, and waits until the app has seen that."""
    await s.app.workspace.cluster.engine.call("DELETE", f"/services/{name}")
    workspace = s.app.workspace
    await s.until(lambda: name not in {service.name for service in workspace.ctx.snapshot.services.values()}, "its end")


async def recreate(s: Stage, name: str) -> str:
    """Removes and recreates a service as another client, like ``docker stack deploy``; returns its new ID."""
    engine, spec = s.app.workspace.cluster.engine, s.spec(name)
    await engine.call("DELETE", f"/services/{name}")
    await engine.call("POST", "/services/create", body=spec)
    new = ids(s)[name]
    await s.until(lambda: new in s.app.workspace.ctx.snapshot.services, "the new one")
    return new


async def test_restart_applies_to_all_marked_after_one_prompt() -> None:
    async with stage() as s:
        await select(s, "shop_web", "shop_api", cursor="webapp1")
        before = specs(s)
        # WHEN the key that restarts is pressed
        await s.pilot.press("r")
        # THEN one question names both, and says how they are done and what a failure does
        await s.see("Restart 2 services")
        text = " ".join(screen_text(s.app).replace("│", " ").split())
        assert "tasks of shop_web" in text
        assert "tasks of shop_api" in text
        assert "after a failure the rest are skipped" in text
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


async def test_one_prompt_scales_all_marked_services() -> None:
    async with stage() as s:
        await select(s, "shop_web", "shop_api", cursor="webapp1")
        await s.pilot.press("s")
        await s.see("Scale shop_")
        await s.pilot.press("7", "enter")
        # THEN one question names both, and says what a refusal does
        await s.see("─ Scale shop_api and shop_web? ─")
        await s.see("if one is rejected, the others are still applied")
        await s.pilot.press("y")
        await s.until(lambda: (s.replicas("shop_web"), s.replicas("shop_api")) == (7, 7), "both scaled")
        assert s.replicas("webapp1") == 3


@pytest.mark.parametrize("key", ["x", "E", "D", "w", "enter", "d", "L", "y", "u"])
async def test_single_target_key_is_refused_with_several_marked(key: str) -> None:
    async with stage() as s:
        await select(s, "shop_web", "shop_api", cursor="webapp1")
        view = s.app.workspace.nav.location.view
        await s.pilot.press(key)
        await s.see("for one service at a time; 2 are marked")
        assert s.app.workspace.nav.location.view == view
        assert not s.app.workspace.dialog.has_keys


async def test_command_without_a_name_targets_the_row_it_was_opened_on() -> None:
    async with stage() as s:
        # GIVEN a line that was opened on one service, and says so
        await select(s, cursor="shop_api")
        await s.pilot.press(":", *"scale 4")
        await s.see("of shop_api")
        # WHEN someone removes that service, and enter is pressed
        await remove_service(s, "shop_api")
        before = specs(s)
        await s.pilot.press("enter")
        # THEN nothing is sent, and the line says why
        await s.see("shop_api was removed in the meantime; nothing was sent.")
        assert specs(s) == before
        # WHEN the line is reopened, THEN it has no row
        await s.pilot.press("escape", ":", *"scale 4", "enter")
        await s.see(":scale needs the name of a service.")


async def test_prompt_targets_the_service_it_was_opened_on() -> None:
    async with stage() as s:
        await select(s, cursor="shop_api")
        await s.pilot.press("s", "4")
        await s.see("Scale shop_api")
        # WHEN the service is recreated by a deploy, and enter is pressed
        new = await recreate(s, "shop_api")
        before = specs(s)
        await s.pilot.press("enter")
        # THEN the new one is left alone
        await s.see("shop_api has been removed")
        assert specs(s) == before
        assert ids(s)["shop_api"] == new


async def test_open_plan_is_not_applied_to_a_recreated_service() -> None:
    async with stage() as s:
        await select(s, cursor="shop_api")
        await s.pilot.press("ctrl+d")
        await s.see("details and command")
        new = await recreate(s, "shop_api")
        await s.pilot.press("tab", "enter")
        await s.see("shop_api was removed")
        assert ids(s)["shop_api"] == new


async def test_pasted_number_replaces_the_current_one() -> None:
    async with stage() as s:
        await select(s, cursor="webapp1")
        await s.pilot.press("s")
        await s.see("Scale webapp1")
        s.app.workspace.prompt_pane.paste("5\n")
        await s.see("webapp1=5")


def test_row_actions_declare_whether_they_take_several_targets() -> None:
    from tui.actions.registry import actions_for
    from tui.views.tables.registry import TABLES

    # Keys that change every marked row; all others say that they are for one.
    several = {action.id for action in actions_for(TABLES) if action.multi_target}
    assert several >= {"service.restart", "service.scale", "service.image", "service.rollback", "service.remove"}
    assert several >= {"node.part", "node.remove", "network.remove", "copy", "node.try"}
    assert all(action.kinds for action in actions_for(TABLES) if action.multi_target)
    assert Kind.SERVICE in next(a for a in actions_for(TABLES) if a.id == "service.restart").kinds


@pytest.mark.parametrize("typed", [("s", "3", "enter"), ("r",), ("ctrl+d",), ("ctrl+l",)])
async def test_key_does_nothing_after_the_cursor_row_is_removed(typed: tuple[str, ...]) -> None:
    async with stage() as s:
        # GIVEN a service that someone else removes
        await select(s, cursor="shop_redis")
        await remove_service(s, "shop_redis")
        before = specs(s)
        # WHEN a key comes a moment later
        await s.pilot.press(*typed)
        # THEN the removal is reported, and no neighbouring row is used instead
        await s.see("redis no longer exists; move the cursor first")
        assert specs(s) == before
        assert not s.app.workspace.prompt_pane.is_open
        assert not s.app.workspace.dialog.has_keys
        # WHEN the cursor is moved THEN it goes to the row that was next
        await s.pilot.press("down", "s")
        await s.see("Scale shop_web")


async def test_recovered_row_in_faults_only_leaves_no_target() -> None:
    async with stage() as s:
        # GIVEN only what is wrong, with the cursor on a service
        await s.pilot.press("f2")
        await s.until(lambda: s.app.workspace.page.table.shown < 5, "faults only")  # type: ignore[attr-defined]
        await select(s, cursor="shop_worker")
        # WHEN it recovers
        await s.app.workspace.cluster.engine.call("GET", "/services/shop_worker")
        service = s.server.world.find("service", "shop_worker")
        service["Spec"]["Mode"]["Replicated"]["Replicas"] = 0
        s.server.world.changed("service", service)
        await s.see("worker no longer matches")
        # THEN keys have no target
        before = specs(s)
        await s.pilot.press("s", "3", "enter")
        await s.see("move the cursor first")
        assert specs(s) == before


async def test_the_cursor_stays_on_its_object_through_a_filter_and_history() -> None:
    async with stage() as s:
        table: Any = s.app.workspace.page.table  # type: ignore[attr-defined]
        # WHEN a service is found by a filter that is kept, and then cleared
        await s.pilot.press("slash", *"shop_web", "enter")
        await s.see("/shop_web")
        selected = table.cursor_key
        assert selected.id == ids(s)["shop_web"]
        await s.pilot.press("escape")
        await s.gone("/shop_web")
        # THEN the cursor is still on it, also after another order and another page
        assert table.cursor_key == selected
        table.sort_by("name", True)
        await s.pilot.press("2")
        await s.see("worker-1")
        await s.pilot.press("3")
        await s.see("webapp1")
        assert table.cursor_key == selected
