"""A temporary copy of a service in the app: its key and command, its plan, and its removal."""

from __future__ import annotations

import asyncio

from backends.change.run.one_off import OneOff
from tests.contract.test_one_off import copies
from tests.needs import needs_emulator
from tests.tui.test_changing_app import stage
from tests.tui.test_dock_app import PREFIX, docked, run


@needs_emulator
async def test_command_runs_after_the_plan_and_the_copy_is_removed_with_its_pane() -> None:
    async with docked() as s:
        await s.line("run-copy observe_node-exporter -- echo hello")
        await s.see("path /proc at /host/proc, read-only")
        assert copies(s.server) == []
        await s.pilot.press("y")
        await s.see("exited with code 0")
        await s.see("\nhello")
        assert len(copies(s.server)) == 1
        await s.pilot.press(PREFIX, "W", "y")
        await s.until(lambda: s.outcomes == ["done", "done"], "the removal")
        assert copies(s.server) == []


@needs_emulator
async def test_copy_outlives_its_shell_and_is_removed_on_quit() -> None:
    async with docked() as s:
        await s.line("run-copy observe_node-exporter")
        await s.see("Run a copy of")
        await s.pilot.press("y")
        await s.see("IN SHELL")
        await run(s, "exit")
        await s.see("SHELL ENDED")
        await s.pilot.press(PREFIX, "x")
        await s.see("IN SHELL")
        assert len(copies(s.server)) == 1
        exits = []
        s.app.exit_callback = lambda _: exits.append(copies(s.server))
        await s.pilot.press(PREFIX, "ctrl+q")
        await s.see("the copy removed")
        await s.pilot.press("y")
        await s.until(lambda: exits == [[]], "the exit")


@needs_emulator
async def test_unwritable_journal_asks_before_the_copy_is_created(tmp_path) -> None:
    (tmp_path / "file").write_text("")
    async with docked(journal=tmp_path / "file" / "x" / "journal.jsonl") as s:
        for key, shown, count in (("n", "Nothing was sent.", 0), ("y", "IN SHELL", 1)):
            await s.line("run-copy observe_node-exporter")
            await s.see("Run a copy of")
            await s.pilot.press("y")
            await s.see("Send without recording the change?")
            await s.pilot.press(key)
            await s.see(shown)
            assert len(copies(s.server)) == count


@needs_emulator
async def test_failed_removal_is_reported_and_retried() -> None:
    async with docked() as s:
        await s.line("run-copy observe_node-exporter")
        await s.see("Run a copy of")
        await s.pilot.press("y")
        await s.see("IN SHELL")
        s.server.faults.set("/services/observe_node-exporter-copy", "error", times=1)
        await s.pilot.press(PREFIX, "W", "y")
        await s.see("docker service rm")
        await s.until(lambda: copies(s.server) == [], "the removal")


async def test_key_shows_the_plan_and_production_asks_for_the_name() -> None:
    async with stage(mark="production") as s:
        await s.line("services shop_postgres")
        await s.until(lambda: s.app.workspace.page.table.shown == 1, "the filter")
        await s.pilot.press("R")
        await s.see("Type shop_postgres")
        await s.pilot.press("escape")
        await s.until(lambda: s.outcomes == ["cancelled"], "the cancellation")
        assert copies(s.server) == []


async def test_quitting_while_a_copy_starts_removes_it(monkeypatch) -> None:
    async def never(*_: object) -> None:
        await asyncio.Event().wait()

    monkeypatch.setattr(OneOff, "_task", never)
    async with docked() as s:
        await s.line("run-copy observe_node-exporter")
        await s.see("Run a copy of")
        await s.pilot.press("y")
        await s.until(lambda: bool(copies(s.server)), "the copy")
        exits = []
        s.app.exit_callback = lambda _: exits.append(copies(s.server))
        await s.pilot.press("ctrl+q")
        await s.until(lambda: exits == [[]], "the exit")
