"""The question before helper containers run."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field

import pytest

from backends.inside.probes import NodeAccess, PrivilegeMethod
from tests.tui.stage import ByHand, cluster_of, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.app import DnetApp
from tui.frame import input_guard
from tui.headless.probes import start_probes
from tui.screens.helper_consent import prepare_node_access


@dataclass
class FakeInside:
    """A node that only a helper gets into, and one that root does."""

    helpers: bool | None = None
    wanting: bool = True
    looks: list[tuple[str, ...]] = field(default_factory=list)

    async def check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        self.looks.append(tuple(node_ids))
        lost = NodeAccess("n3", problem="the host key has changed: it is not connected")
        return (
            NodeAccess("n1", PrivilegeMethod.ROOT),
            NodeAccess("n2", problem="not root", needs_helper=self.wanting),
            lost,
        )


def stage(**session: object) -> tuple[DnetApp, FakeInside]:
    app, inside = make_app(**session), FakeInside()  # type: ignore[arg-type]
    cluster_of(app).inside = inside  # type: ignore[attr-defined]
    return app, inside


@pytest.mark.parametrize(
    ("keys", "goes_on", "helpers"),
    [(["enter"], True, False), (["tab", "enter"], True, True), (["escape"], False, None)],
)
async def test_the_answer_decides_once(
    monkeypatch: pytest.MonkeyPatch, keys: list[str], goes_on: bool, helpers: bool | None
) -> None:
    clock = ByHand()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: clock)
    app, inside = stage()
    async with app.run_test(size=(80, 24)) as pilot:
        # GIVEN nodes of which one needs a helper
        asking = asyncio.create_task(prepare_node_access(app.main, ["n1", "n2", "n3"]))
        await until(pilot, shows(app, "Start a helper on"))
        # THEN the box says so, what it amounts to, and what is left out
        for words in ("Start a helper on", "amounts to root", "left out", "host key has changed", "nothing is pulled"):
            assert words in screen_text(app)
        # WHEN it is answered
        clock.pass_by(1)
        await pilot.press(*keys)
        # THEN that is what happens
        assert (await asking, inside.helpers) == (goes_on, helpers)
        if helpers is not None:
            # THEN it is not asked again
            assert await prepare_node_access(app.main, ["n2"])
            assert app.main.dialog.content is None


async def test_nothing_is_asked_where_no_helper_may_or_need_run() -> None:
    # GIVEN a read-only session THEN no helper is offered
    app, inside = stage(readonly=True)
    async with app.run_test(size=(80, 24)):
        assert await prepare_node_access(app.main, ["n2"])
        assert (app.main.dialog.content, inside.helpers) == (None, None)
    # GIVEN a node that is entered without THEN there is no question
    app, inside = stage()
    inside.wanting = False
    async with app.run_test(size=(80, 24)):
        assert await prepare_node_access(app.main, ["n2"])
        assert (app.main.dialog.content, inside.helpers) == (None, None)


async def test_scripts_are_told_what_would_let_them_in(capsys: pytest.CaptureFixture[str]) -> None:
    # GIVEN a script without --allow-helper WHEN it enters nodes
    app, _ = stage()
    found = await start_probes(cluster_of(app), ["n1", "n2", "n3"])
    # THEN it knows who is in, and stderr says why the others are not
    assert [one.method for one in found] == [PrivilegeMethod.ROOT, None, None]
    said = capsys.readouterr().err.splitlines()
    helper = "--allow-helper starts a helper container there, which amounts to root on it."
    assert said[0] == f"dnet-tui: n2 could not be asked: not root. {helper}"
    assert said[1] == "dnet-tui: n3 could not be asked: the host key has changed: it is not connected."
