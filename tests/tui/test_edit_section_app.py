"""Editing one section of a service, from the action menu."""

from __future__ import annotations

import asyncio
from typing import Any, cast

import pytest

from backends.change.request import render
from backends.change.service.requests import ServiceCreate
from backends.model import Key, Kind
from tests.tui.stage import cluster_of, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_form_app import STORED, Engine, staged
from tests.tui.test_swarm_app import stage
from tui.forms.fields import Field, InputType
from tui.forms.spec import FieldSpec
from tui.views.locations import Location

ENV = [*(f"DATABASE_OPTION_{number}=a=b" for number in range(7)), "LIST=a, B=c", "PASSWORD=hunter2hunter2"]
SPEC = {**STORED, "TaskTemplate": {"ContainerSpec": {"Image": "shop/web:1", "Env": ENV}}}
WEB = Key(Kind.SERVICE, "s-web")


@pytest.mark.parametrize("number", range(1, 10))
async def test_any_of_nine_variables_changes_with_eight_keys(number: int) -> None:
    async with stage(size=(80, 24)) as s:
        id = next(id for id, service in s.server.world.services.items() if service["Spec"]["Name"] == "shop_web")

        def container() -> Any:
            return s.server.world.services[id]["Spec"]["TaskTemplate"]["ContainerSpec"]

        container()["Env"] = list(ENV)
        s.app.workspace.go(Location("services", cursor=Key(Kind.SERVICE, id)))
        await s.until(lambda: s.app.workspace.page.targets == (Key(Kind.SERVICE, id),), "the service")
        await s.pilot.press("ctrl+p", *"env", "enter")
        await s.see("9  PASSWORD=")
        assert "hunter2" not in screen_text(s.app)
        await s.pilot.press(str(number), *"new", "enter")
        await s.see("details and command")
        assert "PASSWORD=new" not in screen_text(s.app)
        assert "waiting for the engine" not in screen_text(s.app)
        await s.pilot.press("y")
        expected = [*ENV[: number - 1], ENV[number - 1].partition("=")[0] + "=new", *ENV[number:]]
        await s.until(lambda: sorted(container()["Env"]) == expected, "the update")


@pytest.mark.parametrize(
    ("query", "keys", "flags"),
    [
        ("env", "a X = 1 enter", "--env-add X=1"),
        ("env", "down ctrl+d ctrl+s", "--env-rm DATABASE_OPTION_1"),
        ("env", "1 x escape 2 right y enter", "--env-add DATABASE_OPTION_0=x --env-add DATABASE_OPTION_1=a=by"),
        ("labels", "a K = v enter", "--label-add K=v"),
        ("memory", "6 4 M enter", "--limit-memory 64M"),
        ("workdir", "/ a enter", "--workdir /a"),
        ("edit", "ctrl+f m e m enter 6 4 M ctrl+s", "--limit-memory 64M"),
        ("edit", "ctrl+f e n v enter up up up x ctrl+s", "--env-add DATABASE_OPTION_6=a=bx"),
    ],
)
async def test_keys_build_the_update(query: str, keys: str, flags: str) -> None:
    app, changes = staged()
    cluster_of(app).engine = cast(Any, Engine(SPEC))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        app.workspace.go(Location("services", cursor=WEB))
        await pilot.press("ctrl+p", *query, "enter")
        await until(pilot, shows(app, "Update     no changes"))
        await pilot.press(*keys.split())
        assert [render(request) for request in changes.requests] == [f"docker service update {flags} web"]


async def test_enter_asks_even_before_a_harmless_change() -> None:
    async with stage(size=(80, 24)) as s:
        id, node = next(iter(s.server.world.nodes.items()))
        s.app.workspace.go(Location("nodes", cursor=Key(Kind.NODE, id)))
        await s.until(lambda: s.app.workspace.page.targets == (Key(Kind.NODE, id),), "the node")
        await s.pilot.press("ctrl+p", *"labels", "enter")
        await s.see("no changes")
        assert "^s" not in screen_text(s.app)
        await s.pilot.press("a", *"k=v")
        await s.see("enter reviews the update; esc to change more first")
        await s.pilot.press("enter")
        await s.until(lambda: s.app.workspace.dialog.has_keys, "the confirmation")
        assert "k" not in node["Spec"]["Labels"]
        await s.pilot.press("y")
        await s.until(lambda: "k" in s.server.world.nodes[id]["Spec"]["Labels"], "the label")


async def test_keys_wait_for_a_slow_engine_and_a_draft_shows_in_other_sections() -> None:
    answer = asyncio.Event()

    class Slow(Engine):
        async def call(self, *words: object, **_: object) -> Any:
            await answer.wait()
            return await super().call(*words)

    app, _ = staged()
    cluster_of(app).engine = cast(Any, Slow(SPEC))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        app.workspace.go(Location("services", cursor=WEB))
        await pilot.press("ctrl+p", *"env", "enter")
        await until(pilot, shows(app, "loading"))
        await pilot.press("2", "x")
        answer.set()
        await until(pilot, shows(app, "--env-add DATABASE_OPTION_1=x web"))
        await pilot.press("escape", "escape", "ctrl+p", *"limits", "enter")
        await until(pilot, shows(app, "Also changed: Environment."))
        await pilot.press("escape", "e")
        await until(pilot, shows(app, "Essentials"))


@pytest.mark.parametrize(("name", "text"), [("publish", "target=80,mode=host"), ("mount", "src=v,volume-label=a=b")])
def test_typing_replaces_all_options_of_a_value(name: str, text: str) -> None:
    flag = ServiceCreate.flags[name]
    assert Field(name, "", flag.section, InputType.LIST, FieldSpec(), flag).preselected(text).insert("x").text == "x"
