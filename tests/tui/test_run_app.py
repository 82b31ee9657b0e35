"""The form of ``docker run``: opened on the list of containers, filled in from a line, sent to the node it names."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Any, cast

from textual import events

from backends.change.request import Request, render
from backends.model import Link, LinkState
from tests.tui.stage import NOW, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.backends.change.world import world
from tui.app.app import DnetApp


@dataclass
class Sender:
    """A fake change flow that records each request and its node."""

    requests: list[tuple[Request, str]] = field(default_factory=list)

    def request(self, request: Request, targets: Any, *, node: str, **_: Any) -> None:
        self.requests.append((request, node))

    def with_running_changes(self, interest: Any) -> Any:
        return interest


def staged() -> tuple[DnetApp, Sender]:
    """The app on a manager and two workers, of which one is connected."""
    link = Link(endpoint="ssh://w1", state=LinkState.LIVE, since=NOW, fresh=NOW)
    app = make_app(replace(live(world()), links=MappingProxyType({"w1": link})), view="containers")
    changes = Sender()
    app.workspace.parts.change_flow = cast(Any, changes)
    return app, changes


async def test_a_container_is_run_in_few_keys() -> None:
    # GIVEN the list of containers on a small terminal
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "box"))
        # WHEN n, an image, a connected node and a name are typed
        await pilot.press("n")
        await until(pilot, shows(app, "Image*"))
        await pilot.press(*"nginx", "tab", *"w1", "tab", *"shop", "ctrl+s")
        # THEN it is requested on that node, in the background
        await until(pilot, lambda: bool(changes.requests))
        request, node = changes.requests[0]
        assert render(request) == "docker -H ssh://w1 run --detach --name shop nginx"
        assert node == "w1"


async def test_pasted_command_fills_the_form_and_previews_the_result() -> None:
    # GIVEN the form on a large terminal
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "box"))
        await pilot.press("n")
        await until(pilot, shows(app, "Image*"))
        # WHEN a line for another node is pasted
        app.main.on_paste(events.Paste("docker -H ssh://w1 run -it --network lonely -p 8099:80 busybox sh"))
        # THEN node, network and address are shown, and that the swarm does not manage it
        await until(pilot, shows(app, "Not managed by the swarm"))
        text = screen_text(app)
        assert "on lonely" in text
        assert ":8099" in text
        assert "If w1 goes down" in text
        # WHEN the node is unavailable
        app.main.on_paste(events.Paste("docker -H ssh://w2 run busybox"))
        # THEN the form says so, and sends nothing
        await until(pilot, shows(app, "w2 is unavailable"))
        await pilot.press("ctrl+s")
        assert not changes.requests
