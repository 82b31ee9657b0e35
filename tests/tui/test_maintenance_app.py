"""The dialogs of a drain and a rolling maintenance, on the simulated swarm."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from backends.change.maintenance import rolling_checks
from backends.change.run.planned import PlannedChange
from backends.demo.clock import Schedule
from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from tests.tui.stage import FakeSessionFactory
from tests.tui.test_changing_app import Stage
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import ACTIONS
from tui.app.app import DnetApp
from tui.views.locations import Location
from tui.widgets.frame.session import Session


@contextlib.asynccontextmanager
async def nodes():
    session = Session(cluster=DemoCluster(DemoTransport("quiet"), SdkEngine, without_ssh=()), context="lab")
    app = DnetApp(session, FakeSessionFactory(), Keymap(ACTIONS), start=Location("nodes"))
    async with app.run_test(size=(80, 24)) as pilot:
        s = Stage(app, pilot, None)
        await s.see("worker-1")
        yield s


async def test_a_row_of_a_drain_can_be_changed():
    async with nodes() as s:
        await s.line("drain worker-1")
        await s.see("waits for node")
        await s.pilot.press("space")
        await s.see("with its data")


async def test_b_in_nodes_rebalances():
    async with nodes() as s:
        await s.pilot.press("B")
        await s.see("No replica needs to move")


@pytest.mark.parametrize("is_early", [False, True], ids=["running", "before the first step"])
async def test_a_maintenance_can_be_paused_hidden_and_cancelled(monkeypatch, is_early):
    schedule = Schedule.after
    monkeypatch.setattr(Schedule, "after", lambda self, delay, step: schedule(self, delay / 100, step))
    paused = asyncio.Event()

    async def is_ready(_):
        await paused.wait()

    monkeypatch.setattr(rolling_checks, "require_ready", is_ready)
    apply = PlannedChange.execute

    async def apply_late(*args, **options):
        await paused.wait()
        return await apply(*args, **options)

    if is_early:
        monkeypatch.setattr(PlannedChange, "execute", apply_late)
    async with nodes() as s:
        # GIVEN a maintenance of two nodes without services
        server = s.app.workspace.cluster.transport._server
        for id in server.call(lambda fake: [*fake.world.services]):
            await s.app.workspace.cluster.engine.call("DELETE", f"/services/{id}")
        await s.line("maintain worker-1 worker-2")
        await s.see("2 nodes, one at a time")
        await s.pilot.press("y")
        await s.see("p pause after this node")
        # WHEN it is paused THEN it waits before a node, also when it is hidden
        await s.pilot.press("p")
        paused.set()
        await s.see("‖ paused")
        await s.pilot.press("escape")
        await s.see("paused  :maintenance")
        await s.line("maintenance")
        await s.see("p resume")
        # WHEN it is cancelled THEN the result names what is left
        await s.pilot.press("ctrl+x")
        await s.see("worker-2  not started")
        await s.gone("paused  :maintenance")
