"""What it takes to run a suggested fix. The node's root shell is a stub that only records its input."""

from __future__ import annotations

import asyncio
import contextlib
import time
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.fix_plan import ShellFix
from backends.diagnosis.faults.fix_run import run_fix
from backends.diagnosis.fix import Fix, FixEffect
from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod
from backends.util.errors import ReadOnly
from tests.tui.stage import FakeCluster, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_changing_app import stage
from tests.unit.backends.change.world import world
from tui.screens.change.fix import FixOffer

OPEN_PORT = Fix.of(FixEffect.UFW, "ufw allow 4789/udp")
RESTART = Fix.of(FixEffect.STOP_ENGINE, "systemctl restart docker")


def cluster_with_shell(method=PrivilegeMethod.ROOT):
    cluster, shell = FakeCluster(world()), AsyncMock(**{"read.return_value": b"", "wait.return_value": 0})
    cluster.inside = Mock(
        check_access=AsyncMock(side_effect=lambda ids: [NodeAccess(id, method) for id in ids]),
        root_shell=lambda *_: contextlib.nullcontext(shell),
    )
    return cluster, shell


def offer(app, command, node="", *, is_current=True):
    fault = NetworkFault(FaultCause.FIREWALL, "Blocked.", fix=command.on(node))
    return asyncio.create_task(FixOffer(app.workspace, fault, time.time(), lambda: is_current, lambda _: True).run())


@contextlib.asynccontextmanager
async def offered(command, node, method=PrivilegeMethod.ROOT, *, is_current=True, **session):
    """Yields the pilot, the offer's task and the shell, once the offer asks or has ended."""
    cluster, shell = cluster_with_shell(method)
    app = make_app(cluster=cluster, **session)
    async with app.run_test(size=(120, 40)) as pilot:
        await until(pilot, shows(app, "Services"))
        task = offer(app, command, node, is_current=is_current)
        try:
            await until(pilot, lambda: task.done() or "Run the fix on" in screen_text(app))
            yield pilot, task, shell
        finally:
            task.cancel()


@pytest.mark.parametrize(
    ("command", "node", "mark", "badge"),
    [(OPEN_PORT, "w1", "production", "PRODUCTION"), (RESTART, "mgr", "", "QUORUM")],
)
async def test_fix_needs_the_nodes_name_in_production_or_if_quorum_is_lost(command, node, mark, badge) -> None:
    async with offered(command, node, mark=mark) as (pilot, _, shell):
        assert f"{badge}   Type {node}" in screen_text(pilot.app)
        # WHEN the user says yes, or types a part of the name THEN nothing runs
        await pilot.press("y", "enter", "backspace", *node[:-1], "enter")
        assert f"Type {node}" in screen_text(pilot.app)
        shell.write.assert_not_called()
        # WHEN the name is complete THEN the fix runs
        await pilot.press(node[-1], "enter")
        await until(pilot, lambda: shell.write.called)
        assert str(command).encode() in shell.write.call_args.args[0]


@pytest.mark.parametrize(("key", "runs"), [("y", True), ("enter", False)])
async def test_other_fixes_need_a_yes(key, runs) -> None:
    async with offered(OPEN_PORT, "mgr") as (pilot, task, shell):
        await pilot.press(key)
        await until(pilot, task.done)
        assert (task.exception(), shell.write.called) == (None, runs)


@pytest.mark.parametrize("obstacle", [{"is_current": False}, {"readonly": True}, {"method": None}], ids=str)
async def test_fix_is_not_offered_if_outdated_read_only_or_without_root(obstacle) -> None:
    async with offered(OPEN_PORT, "w1", **obstacle) as (_, task, shell):
        assert task.done()
        assert (task.exception(), shell.write.called) == (None, False)


async def test_helper_container_does_not_stop_an_engine_that_it_could_not_start_again() -> None:
    command = Fix.chain(Fix.of(FixEffect.STOP_ENGINE, "systemctl stop docker"), RESTART)
    async with offered(command, "w1", PrivilegeMethod.HELPER) as (pilot, task, shell):
        await pilot.press("y", "escape")
        await until(pilot, lambda: task.done() or shell.write.called)
        shell.write.assert_not_called()


async def test_read_only_is_enforced_below_the_dialog_too() -> None:
    cluster, shell = cluster_with_shell()
    with pytest.raises(ReadOnly):
        await run_fix(
            Changer(cluster, Journal(None), readonly=True), ShellFix(str(OPEN_PORT), "w1", "w1"), PrivilegeMethod.ROOT
        )
    shell.write.assert_not_called()


async def test_docker_fix_that_loses_something_needs_the_name_in_production() -> None:
    async with stage(mark="production") as s:
        await offer(s.app, Fix.of(FixEffect.SWARM, "docker service rm webapp1"))
        await s.see(" esc cancel  ")
        assert "Type webapp1" in screen_text(s.app)


async def test_the_diagnosis_is_repeated_after_a_procedure() -> None:
    async with stage("networks") as s:
        await s.line("docker network create -d overlay spare")
        await s.see(" spare ")
        fix = Fix.of(FixEffect.RECREATE_NETWORK, "dnet-tui update-network --mtu 1400 spare")
        fault = NetworkFault(FaultCause.MTU, "Packets are lost.", fix=fix)
        on_changed = Mock()
        await FixOffer(s.app.workspace, fault, time.time(), lambda: True, on_changed).run()
        await s.see(" esc cancel  ")
        await s.pilot.pause(0.6)  # a confirmation ignores keys at first
        await s.pilot.press("y")
        await s.see("spare was recreated")
        await until(s.pilot, lambda: on_changed.called)
