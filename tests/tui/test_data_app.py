"""The copies of volumes and the actions on them, on the simulated engine with the manager alone."""

from __future__ import annotations

import asyncio
import os
import re
import stat
from pathlib import Path

import pytest

from backends.change.transfer.archive.files import writing
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.archive.members import SavedFile
from backends.change.transfer.archive.tar import ArchiveReader
from backends.state.findings import data_findings
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tests.unit.backends.change.transfer.test_backup_archive import PART
from tests.unit.tui.headless.test_verify import RELEASED
from tui.actions.line.paths import backups
from tui.screens.change.backup_files import ShallowFiles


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
        await s.see("✗ drained")


async def create(s, name: str, constraint: str) -> None:
    """Creates a service that writes to the volume ``ledger``."""
    container = {"Image": "nginx", "Mounts": [{"Type": "volume", "Source": "ledger", "Target": "/d"}]}
    template = {"ContainerSpec": container, "Placement": {"Constraints": [constraint]}}
    spec = {"Name": name, "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 1}}}
    await s.app.workspace.cluster.engine.call("POST", "/services/create", body=spec)
    await s.until(lambda: any(one.name == name for one in s.app.workspace.ctx.snapshot.services.values()), name)


async def test_the_move_picker_names_the_unmet_constraint() -> None:
    async with stage() as s:
        await create(s, "ledger", "node.role == worker")
        await s.line("services ledger")
        await s.see("─ ledger")
        await s.line("move")
        await s.see("✗ needs node.role==worker")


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


async def test_the_new_copy_can_be_accepted() -> None:
    async with stage() as s:
        # GIVEN the explanation of a displaced service
        await s.line("services shop_redis")
        await s.see("✗ displaced")
        await s.pilot.press("w")
        await s.see("f return to the data   a accept the copy in use")
        # WHEN its new copy is accepted
        await s.pilot.press("a")
        await s.see("Accept the copy in use for shop_redis?")
        await s.see("The data on worker-1 stays there")
        await s.pilot.press("y")
        # THEN the problem ends
        await s.see("● running  service shop_redis")


async def test_separate_copies_can_be_accepted() -> None:
    async with stage() as s:
        # GIVEN two services that write to one volume on different nodes
        await create(s, "ledger", "node.hostname==worker-1")
        await create(s, "report", "node.hostname==worker-2")
        await s.line("tasks")
        await s.until(lambda: any(f.name == "ledger" for f in data_findings(s.app.workspace.ctx.snapshot)), "the split")
        await s.line("why ledger")
        await s.see("a accept the copies in use")
        # WHEN they are accepted, with one command per node
        await s.pilot.press("a")
        for step in (1, 2):
            await s.see(f"Accept the copies in use for ledger (step {step} of 2)?")
            await s.pilot.pause(0.6)  # a confirmation ignores keys at first
            await s.pilot.press("y")
        # THEN the problem ends
        await s.see("● running  service ledger")


async def test_only_the_selected_problem_names_keys() -> None:
    async with stage("overview") as s:
        # GIVEN a failing service below the selected problem
        await s.see("▌ ✗ displaced")
        await s.see("w choose the copy to keep")
        await s.see("suggested: roll back to shop/worker:1.9")
        assert "^l roll back to" not in screen_text(s.app)
        # WHEN it is selected THEN its keys appear
        await s.pilot.press("down")
        await s.see("^l roll back to shop/worker:1.9")
        await s.see("suggested: choose the copy to keep")


async def test_the_restore_picker_marks_live_backups(tmp_path: Path) -> None:
    # GIVEN a backup of each method, and another file
    for name in ("a.tar", "b.tar.gz", "d.tar.zst"):
        async with writing(f"{tmp_path}/{name}", name) as archive:
            await archive.begin(Manifest(kind="volume", name=name, live=name == "a.tar", paused=name == "d.tar.zst"))
    (tmp_path / "c.tar").touch()
    async with stage() as s:
        # WHEN they are listed THEN each row has its method
        await s.line("restore")
        await s.see("complete the path")
        s.app.workspace.prompt_pane.paste(f"{tmp_path}/")
        rows = ("a.tar .* ▲ live", "b.tar.gz .* stopped", "c.tar .* unknown", "d.tar.zst .* paused")
        await s.until(lambda: all(re.search(row, screen_text(s.app)) for row in rows), "the methods")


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
            if verb == "restore":
                await s.see("its writers were paused")
                await s.see("All checksums match")
                await s.pilot.press("enter")
            await s.see(button)
            await s.pilot.pause(0.6)  # a confirmation ignores keys at first
            await s.pilot.press("y")
            # THEN the default name is used, and the result stays
            await s.see("● done")
            assert len(backups(f"{tmp_path}/registry-cache-")) == 1
            await s.pilot.press("escape")
        # WHEN the old copy is chosen, or typed as the file, THEN the plan brings it back
        await s.line("volumes cache.old")
        await s.see("replaced by a")
        await s.pilot.press("ctrl+p", *"undo", "enter")
        await s.see("from the old copy")
        await s.pilot.press("escape")
        (name,) = {each.name for each in s.app.workspace.cluster.snapshot.volumes.values() if ".old-" in each.name}
        await s.line("restore")
        await s.see("complete the path")
        await s.pilot.press(*name, "enter")
        await s.see("from the old copy")


def submitted(s, monkeypatch) -> list[str]:
    """Collects the commands that would be planned from now on, without their first words and their file."""
    commands: list[str] = []

    def change(line: str, **_: object) -> None:
        commands.append(" ".join(line.split()[2:-1]))

    monkeypatch.setattr(s.app.workspace, "change", change)
    return commands


async def test_each_choice_in_a_backup_becomes_its_command(monkeypatch) -> None:
    choices = {
        "enter": "",
        "d": "--data-only",
        "r": "--rehearse",
        "down enter": "--service=shop_db",
        "down r": "--rehearse --service=shop_db",
        "down d": "--data-only --service=shop_db",
        "pagedown up enter": "--volume=shop_db",
        "pagedown up f escape f s p enter": "--volume=shop_db --path=a/sparse",
    }
    async with stage() as s:
        for keys, flags in choices.items():
            await s.line(f"restore {RELEASED}")
            await s.see("All checksums match")
            with monkeypatch.context() as patch:
                commands = submitted(s, patch)
                await s.pilot.press(*keys.split())
            assert commands == [flags]
        await s.line(f"restore {RELEASED}")
        await s.see("All checksums match")
        await s.pilot.press("a", *"copy")
        assert s.app.workspace.command.text.endswith("--as copy")
        await s.pilot.press("escape")
        await s.line(f"restore {RELEASED}")
        await s.see("All checksums match")
        await s.pilot.press("down", "c", *"psql -l")
        assert s.app.workspace.command.text.endswith("--check shop_db='psql -l'")


async def test_a_damaged_backup_cannot_be_restored(tmp_path: Path, monkeypatch) -> None:
    (path := tmp_path / "cut.tar").write_bytes(RELEASED.read_bytes()[:-1500])
    async with stage() as s:
        await s.line(f"restore {path}")
        await s.see("Nothing can be restored from it")
        commands = submitted(s, monkeypatch)
        await s.pilot.press("d", "r", "enter")
        await s.see("this backup cannot be restored")
        assert not commands


async def test_nothing_is_offered_while_a_backup_is_read_and_escape_stops_that(monkeypatch) -> None:
    stopped = asyncio.Event()

    async def stall(_: ArchiveReader) -> None:
        try:
            await asyncio.Future()
        finally:
            stopped.set()

    monkeypatch.setattr(ArchiveReader, "end", stall)
    async with stage() as s:
        await s.line(f"restore {RELEASED}")
        await s.see("shop_files")
        await s.see("Verifying the checksums")
        await s.pilot.press("enter")
        await s.see("still verifying")
        await s.pilot.press("escape")
        await s.until(stopped.is_set, "the end of the reading")


@pytest.mark.parametrize(("limit", "value"), [("_MAX_FILES", 3), ("_MAX_CHARACTERS", 5)])
def test_of_too_many_files_the_shallowest_are_remembered(limit: str, value: int, monkeypatch) -> None:
    monkeypatch.setattr(f"tui.screens.change.backup_files.{limit}", value)
    files = ShallowFiles()
    for path in ("a", "a/b", "a/b/c", "a/d", "e"):
        files.add(PART, SavedFile(path, stat.S_IFDIR, 0, 0, ""))
    assert sorted(files.of(PART)) == ["a", "a/b", "e"]


def test_backups_are_offered_newest_first(tmp_path: Path) -> None:
    for time, name in enumerate(("a.tar", "b.tar", "notes")):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (time, time))
    assert [Path(path).name for path in backups(f"{tmp_path}/")] == ["b.tar", "a.tar"]
    assert backups(f"{tmp_path}/notes")


async def test_a_command_with_a_condition_is_previewed_with_it() -> None:
    async with stage() as s:
        # GIVEN a new service with a volume, whose label no node has
        await create(s, "ledger", "node.labels.db==yes")
        # WHEN it is explained THEN labelling a node is only advice
        await s.line("why ledger")
        await s.see("f preview the advised command")
        # WHEN that is previewed THEN the confirmation has the command and its condition
        await s.pilot.press("f")
        await s.see("esc cancel")
        await s.see("▲ The task then starts on a node")
        await s.see("--label-add db=yes")
