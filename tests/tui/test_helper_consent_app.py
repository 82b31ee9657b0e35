"""The consent prompt before helper containers are started."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field

import pytest

from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod
from tests.tui.stage import ManualClock, cluster_of, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.keys import input_guard
from tui.app.app import DnetApp
from tui.headless.probes import start_probes
from tui.screens.helper_consent import prepare_node_access


@dataclass
class FakeInside:
    """Three nodes: one with root access, one that needs a helper, one that is unreachable."""

    helpers: bool | None = None
    needs_helper: bool = True
    checks: list[tuple[str, ...]] = field(default_factory=list)

    async def aclose(self) -> None:
        pass

    async def check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        self.checks.append(tuple(node_ids))
        lost = NodeAccess("n3", problem="the host key has changed: it is not connected")
        return (
            NodeAccess("n1", PrivilegeMethod.ROOT),
            NodeAccess("n2", problem="not root", needs_helper=self.needs_helper),
            lost,
        )


def stage(**session: object) -> tuple[DnetApp, FakeInside]:
    app, inside = make_app(**session), FakeInside()  # type: ignore[arg-type]
    cluster_of(app).inside = inside  # type: ignore[attr-defined]
    return app, inside


@pytest.mark.parametrize(
    ("keys", "proceeds", "helpers"),
    [(["enter"], True, False), (["tab", "enter"], True, True), (["escape"], False, None)],
)
async def test_helper_consent_is_asked_only_once(
    monkeypatch: pytest.MonkeyPatch, keys: list[str], proceeds: bool, helpers: bool | None
) -> None:
    clock = ManualClock()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: clock)
    app, inside = stage()
    async with app.run_test(size=(80, 24)) as pilot:
        # GIVEN nodes of which one needs a helper
        asking = asyncio.create_task(prepare_node_access(app.workspace, ["n1", "n2", "n3"]))
        await until(pilot, shows(app, "Start a helper container on"))
        # THEN the dialog explains the root access and names the skipped nodes
        for words in (
            "Start a helper container on",
            "equivalent to root",
            "skipped",
            "host key has changed",
            "nothing is pulled",
        ):
            assert words in " ".join(screen_text(app).replace("│", " ").split())
        # WHEN it is answered
        clock.advance(1)
        await pilot.press(*keys)
        # THEN the answer is applied
        assert (await asking, inside.helpers) == (proceeds, helpers)
        if helpers is not None:
            # THEN it is not asked again
            assert await prepare_node_access(app.workspace, ["n2"])
            assert app.workspace.dialog.content is None


async def test_no_prompt_if_read_only_or_no_helper_is_needed() -> None:
    # GIVEN a read-only session THEN no helper is offered
    app, inside = stage(readonly=True)
    async with app.run_test(size=(80, 24)):
        assert await prepare_node_access(app.workspace, ["n2"])
        assert (app.workspace.dialog.content, inside.helpers) == (None, None)
    # GIVEN a node that needs no helper THEN there is no prompt
    app, inside = stage()
    inside.needs_helper = False
    async with app.run_test(size=(80, 24)):
        assert await prepare_node_access(app.workspace, ["n2"])
        assert (app.workspace.dialog.content, inside.helpers) == (None, None)


async def test_headless_mode_reports_inaccessible_nodes_on_stderr(capsys: pytest.CaptureFixture[str]) -> None:
    # GIVEN a script without --allow-helper WHEN it starts probes on the nodes
    app, _ = stage()
    accesses = await start_probes(cluster_of(app), ["n1", "n2", "n3"])
    # THEN it gets the access method of each node, and stderr explains the failures
    assert [access.method for access in accesses] == [PrivilegeMethod.ROOT, None, None]
    errors = capsys.readouterr().err.splitlines()
    helper = "--allow-helper starts a helper container there, which is equivalent to root access."
    assert errors[0] == f"dnet-tui: n2 could not be queried: not root. {helper}"
    assert errors[1] == "dnet-tui: n3 could not be queried: the host key has changed: it is not connected."
