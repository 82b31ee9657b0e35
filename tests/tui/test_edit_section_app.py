"""Editing one section of a service, from the action menu."""

from __future__ import annotations

import asyncio
import contextlib
import json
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
        ("env", "plus X = 1 enter", "--env-add X=1"),
        ("env", "down ctrl+d ctrl+s", "--env-rm DATABASE_OPTION_1"),
        ("env", "1 x escape 2 right y enter", "--env-add DATABASE_OPTION_0=x --env-add DATABASE_OPTION_1=a=by"),
        ("labels", "a p p = v enter", "--label-add app=v"),
        ("ports", "1 2 3 4 : 8 0 enter", "--publish-add 1234:80"),
        *(("mounts", f"{' '.join(m)} enter", f"--mount-add {m}") for m in ("dst=/d,readonly", "dst=/d,ro")),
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
        await s.pilot.press(*"k=v")
        await s.see("enter reviews the update; esc to change more first")
        await s.pilot.press("enter")
        await s.until(lambda: s.app.workspace.dialog.has_keys, "the confirmation")
        assert "k" not in node["Spec"]["Labels"]
        await s.pilot.press("y")
        await s.until(lambda: "k" in s.server.world.nodes[id]["Spec"]["Labels"], "the label")


async def test_keys_wait_for_a_slow_engine_and_a_draft_stays_in_its_section() -> None:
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
        await until(pilot, shows(app, "Update     no changes"))
        await pilot.press("escape", "ctrl+p", *"env", "enter")
        await until(pilot, shows(app, "--env-add DATABASE_OPTION_1=x web"))
        await pilot.press("f4")
        await until(pilot, shows(app, "Also changed: Environment."))
        await pilot.press("escape", "e")
        await until(pilot, shows(app, "Essentials"))


@contextlib.asynccontextmanager
async def environment_editor(folder, spec):
    app, changes = staged(journal=folder / "journal.jsonl")
    cluster_of(app).engine = Engine(spec)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        app.workspace.go(Location("services", cursor=WEB))
        await pilot.press("ctrl+p", *"env", "enter")
        await until(pilot, shows(app, "DATABASE_OPTION_0"))
        yield app, pilot, changes


#: Someone else has changed one variable, removed one, added one and rotated the password.
THEIR_ENV = [*ENV[:2], "DATABASE_OPTION_2=theirs", *ENV[4:8], "PASSWORD=rotated-rotated", "HOTFIX=1"]
THEIRS = {**STORED, "TaskTemplate": {"ContainerSpec": {"Image": "shop/web:1", "Env": THEIR_ENV}}}
EDITS = [
    ("1 x escape", "--env-add DATABASE_OPTION_0=x"),
    ("down ctrl+d", "--env-rm DATABASE_OPTION_1"),
    ("N = 1 escape", "--env-add N=1"),
]


@pytest.mark.parametrize(
    ("keys", "flags"), [*EDITS, ("3 x", "--env-add DATABASE_OPTION_2=x"), ("L I S T = 1", "--env-add LIST=1")]
)
async def test_a_stored_draft_does_not_revert_later_changes(tmp_path, keys, flags):
    async with environment_editor(tmp_path, SPEC) as (_, pilot, _):
        await pilot.press(*keys.split())
    (file,) = (tmp_path / "drafts").iterdir()
    assert "hunter2" not in file.read_text()
    async with environment_editor(tmp_path, THEIRS) as (_, pilot, changes):
        await pilot.press("ctrl+s")
        assert [render(request) for request in changes.requests] == [f"docker service update {flags} web"]


@pytest.mark.parametrize("refresh", ["ctrl+r", "escape ctrl+p e n v enter"])
@pytest.mark.parametrize(("keys", "flags"), EDITS)
async def test_a_refreshed_form_does_not_revert_later_changes(tmp_path, keys, flags, refresh):
    async with environment_editor(tmp_path, SPEC) as (app, pilot, changes):
        await pilot.press(*keys.split())
        cluster_of(app).engine.spec = THEIRS
        await pilot.press(*refresh.split())
        await until(pilot, shows(app, "HOTFIX=1"))
        await pilot.press("ctrl+s")
        assert [render(request) for request in changes.requests] == [f"docker service update {flags} web"]


async def test_a_conflict_is_left_for_the_submit(tmp_path):
    async with environment_editor(tmp_path, SPEC) as (app, pilot, changes):
        await pilot.press("3", "x", "escape")
        form, cluster_of(app).engine.spec = app.workspace.page.form, THEIRS
        before = form.fetched
        await pilot.press("ctrl+r")
        await until(pilot, lambda: form.fetched is not before)
        await pilot.press("ctrl+s")
        assert changes.read["TaskTemplate"]["ContainerSpec"]["Env"] == ENV


async def test_a_draft_without_a_base_opens_whole_and_a_changed_secret_is_asked_for_again(tmp_path):
    async with environment_editor(tmp_path, SPEC) as (_, pilot, _):
        await pilot.press("1", "x", "escape", "9", *"swordfish")
    (file,) = (tmp_path / "drafts").iterdir()
    stored = json.loads(file.read_text())
    for draft in (stored, {name: value for name, value in stored.items() if name != "base"}):
        file.write_text(json.dumps(draft))
        async with environment_editor(tmp_path, SPEC) as (app, _, _):
            assert app.workspace.page.form.values["env"] == ("DATABASE_OPTION_0=x", *ENV[1:8], "PASSWORD=***")


@pytest.mark.parametrize(("name", "text"), [("publish", "target=80,mode=host"), ("mount", "src=v,volume-label=a=b")])
def test_typing_replaces_all_options_of_a_value(name: str, text: str) -> None:
    flag = ServiceCreate.flags[name]
    assert Field(name, "", flag.section, InputType.LIST, FieldSpec(), flag).preselected(text).insert("x").text == "x"
