"""The copies of volumes and the actions on them, on the simulated engine with the manager alone."""

from __future__ import annotations

import os
from pathlib import Path

from tests.tui.test_changing_app import stage
from tui.actions.line.paths import backups


async def test_a_copy_from_task_history_is_listed_but_cannot_be_removed() -> None:
    async with stage("volumes") as s:
        # GIVEN a copy on a node that is not connected
        await s.line("volumes state=left")
        await s.see("left behind? on worker-1")
        # WHEN it is removed THEN no other node's copy is offered instead
        await s.pilot.press("ctrl+d")
        await s.see("worker-1 is not connected")
        # WHEN its service is moved THEN the copy on screen is the source
        await s.line("move")
        await s.see("Move shop_redis from worker-1")
        await s.see("no: drained")


async def test_why_opens_for_a_running_service_that_left_its_data() -> None:
    async with stage() as s:
        await s.line("services shop_redis")
        await s.see("left behind")
        await s.see("✗ displaced")
        await s.pilot.press("w")
        await s.until(lambda: s.app.workspace.location.view == "why", "the Why page")


async def test_why_opens_for_a_copy_that_was_left_behind() -> None:
    async with stage("volumes") as s:
        await s.line("volumes state=left")
        await s.see("left behind? on worker-1")
        await s.see("f files")
        await s.pilot.press("w")
        await s.see("The fix returns shop_redis to worker-1")


async def test_a_read_only_session_starts_no_container_to_browse() -> None:
    async with stage("volumes", readonly=True) as s:
        await s.line("volumes cache")
        await s.see("─ registry-cache")
        await s.pilot.press("f")
        await s.see("needs a temporary container")


async def test_a_volume_is_backed_up_into_a_directory_and_restored(tmp_path: Path) -> None:
    async with stage("volumes") as s:
        await s.line("volumes cache")
        await s.see("─ registry-cache")
        for verb, button in (("backup", "y back up"), ("restore", "y restore")):
            # WHEN only a directory is typed
            await s.line(verb)
            await s.see("complete the path")
            s.app.workspace.prompt_pane.paste(f"{tmp_path}/")
            await s.pilot.press("enter")
            await s.see(button)
            await s.pilot.pause(0.6)  # a confirmation ignores keys at first
            await s.pilot.press("y")
            # THEN the default name is used, and the result stays
            await s.see("● done")
            assert len(backups(f"{tmp_path}/registry-cache-")) == 1
            await s.pilot.press("escape")


def test_backups_are_offered_newest_first(tmp_path: Path) -> None:
    for time, name in enumerate(("a.tar", "b.tar", "notes")):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (time, time))
    assert [Path(path).name for path in backups(f"{tmp_path}/")] == ["b.tar", "a.tar"]
    assert backups(f"{tmp_path}/notes")
