"""The prompt at start-up after a change was interrupted, on the simulated engine."""

from __future__ import annotations

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.base import transport_for
from tests.contract.test_changer_contract import ChangerHarness, harness
from tests.contract.test_recover import Interruption
from tests.tui.stage import make_app, screen_text
from tests.tui.test_changing_app import Stage

__all__ = ["harness"]


@pytest.mark.parametrize(("key", "action", "size"), [("f", "Finish", (80, 24)), ("u", "Undo", (160, 48))])
async def test_the_next_start_offers_to_finish_or_undo(
    harness: ChangerHarness, monkeypatch: pytest.MonkeyPatch, key: str, action: str, size: tuple[int, int]
) -> None:
    for name in ("one", "two"):
        await harness.changer.submit(await harness.prepare(f"service create -d --name {name} --replicas 0 nginx"))
    prepared = await harness.prepare("service scale -d one=1 two=1")
    await Interruption(harness, monkeypatch, 2, arrives=False).kill(harness.changer.submit(prepared))
    records = harness.path.parent / "unfinished"
    engine = SdkEngine(transport_for(EndpointSpec(f"unix://{harness.server.socket_path}")))
    app = make_app(cluster=EngineCluster(engine), journal=harness.path, clock=harness.changer.now)
    async with app.run_test(size=size) as pilot:
        stage = Stage(app, pilot, harness.server)
        await stage.see("Unfinished: Scale")
        await stage.see("1 of 2 steps done")
        await pilot.press("escape")
        await stage.gone("Unfinished: Scale")
        await pilot.press(*":recover")
        await stage.see("Finishes or undoes")
        assert "Forces a new cluster" not in screen_text(app)
        await pilot.press("enter")
        await stage.see("1 of 2 steps done")
        await pilot.press(key)
        await stage.see(f"{action}: Scale")
        assert (stage.replicas("one"), stage.replicas("two")) == (1, 0)
        await pilot.press("y")
        await stage.until(lambda: not any(records.iterdir()), "the removal of the record")
        assert stage.replicas("one") == stage.replicas("two") == (1 if key == "f" else 0)


async def test_the_overview_names_an_unfinished_change_until_its_record_is_gone(
    harness: ChangerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN an interrupted change in a swarm without other problems
    monkeypatch.setattr("tui.views.tables.findings.findings", lambda snapshot, now: ())
    for name in ("one", "two"):
        await harness.changer.submit(await harness.prepare(f"service create -d --name {name} --replicas 0 nginx"))
    prepared = await harness.prepare("service scale -d one=1 two=1")
    await Interruption(harness, monkeypatch, 2, arrives=False).kill(harness.changer.submit(prepared))
    engine = SdkEngine(transport_for(EndpointSpec(f"unix://{harness.server.socket_path}")))
    app = make_app(cluster=EngineCluster(engine), journal=harness.path, clock=harness.changer.now, view="overview")
    async with app.run_test(size=(80, 24)) as pilot:
        stage = Stage(app, pilot, harness.server)
        await stage.see("1 of 2 steps done")
        # WHEN the prompt is dismissed, THEN the Overview does not say that all is well
        await pilot.press("escape")
        await stage.gone("1 of 2 steps done")
        await stage.see("is unfinished; :recover finishes or undoes it.")
        # WHEN the record is discarded, THEN it does
        await pilot.press(*":recover", "enter")
        await stage.see("1 of 2 steps done")
        await pilot.press("d")
        await stage.see("Discard the record")
        await pilot.press("y")
        await stage.see("No problems.")
