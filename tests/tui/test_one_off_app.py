"""A temporary copy of a service in the app: its key and command, its plan, and its removal."""

from __future__ import annotations

import pytest

from backends.api import ExecSession
from tests.contract.test_one_off import copies
from tests.tui.test_changing_app import stage
from tui.app import shell
from tui.terminal.handover import HandoverEnd


async def test_command_runs_after_the_plan_and_the_copy_is_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    output: list[bytes] = []

    async def read_all(_: object, session: ExecSession, *args: object, **more: object) -> tuple[HandoverEnd, int]:
        output.append(await session.read())
        return HandoverEnd(), await session.wait()

    monkeypatch.setattr(shell, "_run_in_terminal", read_all)
    async with stage() as s:
        await s.line("run-copy observe_node-exporter -- echo hello")
        await s.see("path /proc at /host/proc, read-only")
        assert copies(s.server) == []
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes == ["done", "done"], "the removal")
        assert (output, copies(s.server)) == ([b"hello\r\n"], [])


async def test_key_shows_the_plan_and_production_asks_for_the_name() -> None:
    async with stage(mark="production") as s:
        await s.line("services shop_postgres")
        await s.gone("webapp1")
        await s.pilot.press("R")
        await s.see("Type shop_postgres")
        await s.pilot.press("escape")
        await s.until(lambda: s.outcomes == ["cancelled"], "the cancellation")
        assert copies(s.server) == []
