"""Pages see a small protocol, and a workspace has all that any page adds to it."""

from __future__ import annotations

import asyncio
import importlib
import inspect
import pkgutil
from dataclasses import replace
from types import SimpleNamespace
from typing import Generic, Protocol

import tui.screens
from backends.model import Image
from backends.util.errors import Unreachable
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_dialog_keys import subclasses
from tui.actions.spec import Ui
from tui.screens.protocol import PageUi
from tui.screens.tasks import TaskSlot
from tui.views.locations import Location


def members(protocol: type) -> dict[str, object]:
    bases = [base for base in protocol.__mro__ if base not in (object, Protocol, Generic)]
    declared = {name: value for base in bases for name, value in (inspect.get_annotations(base) | vars(base)).items()}
    return {name: value for name, value in declared.items() if not name.startswith("_")}


def test_the_common_protocol_is_small() -> None:
    assert len(members(PageUi)) <= 20
    assert Ui not in PageUi.__mro__


async def test_a_workspace_implements_every_extension() -> None:
    # GIVEN the protocols of all pages; mypy cannot compare them, because pages are created by name
    for module in pkgutil.walk_packages(tui.screens.__path__, "tui.screens."):
        importlib.import_module(module.name)
    app = make_app()
    async with app.run_test():
        for protocol in subclasses(PageUi):
            for name, declared in members(protocol).items():
                # THEN the workspace has each member, and its methods take the declared parameters
                actual = getattr(app.workspace, name)
                if name == "parts":
                    for part in members(inspect.get_annotations(declared.fget, eval_str=True)["return"]):
                        assert hasattr(actual, part), (protocol, part)
                if inspect.isfunction(declared):
                    wanted = list(inspect.signature(declared).parameters)[1:]
                    assert list(inspect.signature(actual).parameters)[: len(wanted)] == wanted, (protocol, name)


async def test_layers_of_one_image_are_not_shown_for_the_next() -> None:
    async def history(method: str, path: str) -> object:
        if "second" in path:
            raise Unreachable("No history.")
        return [{"CreatedBy": "COPY first-layer", "Size": 1}]

    first, second = Image(image_id="first"), Image(image_id="second")
    app = make_app(replace(live(), images={one.key.id: one for one in (first, second)}))
    cluster_of(app).engine = SimpleNamespace(call=history)
    async with app.run_test(size=(120, 36)) as pilot:
        app.workspace.go(Location("layers", (first.key,)))
        await until(pilot, shows(app, "first-layer"))
        app.workspace.go(Location("layers", (second.key,)))
        await until(pilot, shows(app, "No history."))
        assert "first-layer" not in screen_text(app)


async def test_a_replaced_task_does_not_hide_its_successor() -> None:
    slot, seen = TaskSlot(), []

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            seen.append(slot.running)

    first = asyncio.create_task(work())
    slot.replace(first)
    await asyncio.sleep(0)
    slot.replace(second := asyncio.create_task(work()))
    await asyncio.wait([first])
    assert seen == [True]
    slot.cancel()
    await asyncio.wait([second])
    assert not slot.running


async def test_double_click_on_a_row_acts_like_enter() -> None:
    app = make_app()
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.click("#list", offset=(10, 2), times=2)
        await until(pilot, lambda: bool(app.workspace.location.scope))
