"""The inline prompts for scaling and for changing the image."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from msgspec import structs
from textual.pilot import Pilot

from backends.model import Changes, Image, Kind, Service
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import until
from tests.unit.backends.change.world import NOW, by_id, world
from tui.app.app import DnetApp


def app_of(**session: Any) -> DnetApp:
    """``web`` with two replicas is the row under the cursor."""
    return make_app(live(world()), clock=lambda: NOW, **session)


async def pressed(pilot: Pilot[Any], *keys: str) -> str:
    await pilot.press(*keys)
    await pilot.pause()
    assert isinstance(pilot.app, DnetApp)
    return screen_text(pilot.app)


async def on_web(pilot: Pilot[Any]) -> None:
    await pilot.pause()
    await pilot.press("end")
    await pilot.pause()


@pytest.mark.parametrize("size", [(160, 48), (80, 24)])
async def test_scale_prompt_previews_the_effect_while_typing(size: tuple[int, int]) -> None:
    # GIVEN the prompt of a service
    app = app_of()
    commands: list[str] = []
    async with app.run_test(size=size) as pilot:
        await on_web(pilot)
        assert "Scale web" in await pressed(pilot, "s")
        # WHEN a higher number is typed THEN it shows where the tasks fit
        text = await pressed(pilot, "4")
        assert "2 → 4" in text
        assert "+2 tasks; nothing restarts" in text
        assert "capacity  3 nodes" in text
        # WHEN a lower one is typed THEN it shows which tasks stop
        text = await pressed(pilot, "minus", "minus", "minus")
        assert "2 → 1" in text
        assert "stops     web.2 on w1" in text
        # AND enter hands over the docker command
        app.workspace.change = lambda line, **_: commands.append(line)  # type: ignore[method-assign]
        await pressed(pilot, "enter")
        assert commands == ["docker service scale web=1"]


async def test_image_prompt_previews_the_restarts() -> None:
    # GIVEN the prompt of an image, with a tag that is there
    app = app_of()
    cluster = cluster_of(app)
    image = Image(image_id="a", node_id="mgr", tags=("shop/web:2",), created=NOW - 7200)
    object.__setattr__(cluster.snapshot, "images", by_id(image))
    async with app.run_test(size=(80, 24)) as pilot:
        await on_web(pilot)
        text = await pressed(pilot, "i")
        assert "Image of web" in text
        assert "created 2 h ago, on this node" in text
        # WHEN it is chosen THEN the restarts and the equivalent command are shown
        text = await pressed(pilot, "down", "down", "tab")
        assert "2 tasks restart, 1 at a time" in text
        assert "command   docker service update --image shop/web:2 web" in text
        assert "failure   pauses after the first failure; press ^l to roll back" in text


async def test_ctrl_e_opens_the_prompt_as_a_form() -> None:
    # GIVEN a number that is typed WHEN ^e is pressed THEN the edit form of the service is there
    app = app_of()
    async with app.run_test(size=(80, 24)) as pilot:
        await on_web(pilot)
        await pressed(pilot, "s", "5", "ctrl+e")
        assert app.workspace.location.view == "form"
        assert app.workspace.location.scope == (live(world()).services["s-web"].key,)
        assert not app.workspace.prompt_pane.is_open


async def test_tasks_are_listed_when_reservations_matter() -> None:
    # GIVEN a service that reserves memory, and a view that does not watch tasks
    import msgspec

    from backends.model import Resources

    base = live(world())
    reserving: Service = msgspec.structs.replace(base.services["s-web"], resources=Resources(reserve_memory=3 << 30))
    app = app_of()
    cluster = cluster_of(app)
    snapshot = cluster.snapshot
    requested: list[Kind] = []

    class Engine:
        endpoint, api_version = "nowhere", "1.41"

        async def list(self, kind: Kind, filters: object = None) -> list[Any]:
            requested.append(kind)
            return [*snapshot.tasks.values()]

    listed = {kind: at for kind, at in snapshot.listed.items() if kind is not Kind.TASK}
    object.__setattr__(snapshot, "listed", listed)
    object.__setattr__(snapshot, "services", {**snapshot.services, "s-web": reserving})
    cluster.engine = Engine()  # type: ignore[assignment]
    async with app.run_test(size=(80, 24)) as pilot:
        await on_web(pilot)
        await pressed(pilot, "s", "3")
        for _ in range(50):
            text = screen_text(app)
            if "GiB free" in text:
                break
            await pilot.pause()
        # THEN they are requested once, and the room is known
        assert "memory ✓ 18 GiB free" in text
        assert requested == [Kind.TASK]


async def test_concurrent_scale_is_shown_before_enter_overwrites_it() -> None:
    # GIVEN a new number for a service with two replicas
    app = app_of()
    commands: list[str] = []
    async with app.run_test(size=(80, 24)) as pilot:
        await on_web(pilot)
        assert "2 → 4" in await pressed(pilot, "s", "4")
        # WHEN someone else scales it
        cluster = cluster_of(app)
        web = next(service for service in cluster.snapshot.services.values() if service.name == "web")
        services = by_id(
            *(
                structs.replace(service, replicas=3) if service is web else service
                for service in cluster.snapshot.services.values()
            )
        )
        cluster.change(replace(cluster.snapshot, services=services), Changes(keys=frozenset({web.key})))
        await until(pilot, lambda: "3 → 4" in screen_text(app))
        # THEN the next enter does nothing
        app.workspace.change = lambda line, **_: commands.append(line)  # type: ignore[method-assign]
        assert "someone else just scaled it" in await pressed(pilot, "enter")
        assert commands == []
