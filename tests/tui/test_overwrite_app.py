"""The questions before a file of a container is overwritten, on the simulated engine."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest

from backends.demo.handlers.execs import files_of
from backends.demo.shell.files import Files
from tests.tui.test_changing_app import Stage, stage


def toolbox(s: Stage) -> Files:
    return files_of(s.server.api, next(b for b in s.server.api.host.containers.values() if b["Name"] == "/toolbox"))


async def test_production_asks_before_a_copy_or_an_edit_overwrites(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def edit(app: object, content: bytes, name: str) -> bytes:
        return b"edited\n"

    monkeypatch.setattr("tui.screens.pages.files.edit_text", edit)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    (tmp_path / "new").write_text("copied\n")
    (tmp_path / "link").symlink_to("new")
    async with stage("containers", mark="production") as s:
        files = toolbox(s)
        files.write("/note", "old\n")
        # WHEN a copy would overwrite a file THEN the name has to be typed
        await s.line(f"cp -L {tmp_path}/link toolbox:/note")
        await s.see("This overwrites /note in toolbox")
        await s.pilot.press("enter")
        await s.see('type "toolbox" to confirm')
        assert files.read("/note") == "old\n"
        await s.pilot.press(*"toolbox", "enter")
        await s.until(lambda: s.outcomes == ["done"], "the copy")
        assert files.read("/note") == "copied\n"
        # WHEN an edit is not confirmed THEN the file stays, and the text is kept
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        await s.see("etc/")
        await s.pilot.press("slash", *"note", "enter")
        await s.see("1  copied")
        await s.pilot.press("e")
        await s.see("Type toolbox to continue")
        await s.pilot.press("escape")
        await s.see("/note was not saved. Your text is in")
        assert files.read("/note") == "copied\n"
        assert [path.read_text() for path in tmp_path.glob("note.*")] == ["edited\n"]
        assert sorted(s.outcomes) == ["cancelled", "done"]


async def test_production_asks_before_a_copy_overwrites_a_local_file(tmp_path: Path) -> None:
    local = tmp_path / "note"
    local.write_text("old\n")
    async with stage("containers", mark="production") as s:
        toolbox(s).write("/note", "new\n")
        await s.line(f"cp toolbox:/note {local}")
        await s.see("Type toolbox to continue")
        assert local.read_text() == "old\n"
        await s.pilot.press(*"toolbox", "enter")
        await s.until(lambda: local.read_text() == "new\n", "the copy")


async def test_a_mounted_file_is_written_in_place_after_a_yes(tmp_path: Path) -> None:
    (tmp_path / "new").write_text("new\n")
    async with stage("containers") as s:
        files = toolbox(s)
        container = next(b for b in s.server.api.host.containers.values() if b["Name"] == "/toolbox")
        container["Mounts"].append({"Type": "bind", "Source": "/srv/app.conf", "Destination": "/app.conf", "RW": True})
        files.write("/app.conf", "old\n")
        await s.line(f"cp {tmp_path}/new toolbox:/app.conf")
        await s.see("Overwrite in place")
        assert files.read("/app.conf") == "old\n"
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes == ["done"], "the copy")
        assert files.read("/app.conf") == "new\n"
