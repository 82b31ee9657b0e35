"""Forwarded ports and files of containers on the screen, on the simulated engine."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from backends.demo.handlers.execs import files_of
from backends.model import Key, Kind
from backends.operations.files.swarm_files import SwarmFile
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.views.locations import Location
from tui.views.tables.files import file_key


async def test_a_port_is_forwarded_listed_and_closed() -> None:
    async with stage("containers") as s:
        # WHEN F is pressed on a container THEN its port is requested
        await s.pilot.press("slash", *"toolbox", "enter", "F")
        await s.see(":forward --port")
        await s.pilot.press(*"80", "enter")
        await s.see("→ port 80 of toolbox")
        (forward,) = s.app.workspace.parts.forwards.open.values()
        # THEN it works, and the list counts what passes
        reader, writer = await asyncio.open_connection("127.0.0.1", forward.local)
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert await reader.read()
        writer.close()
        await s.line("forwards")
        await s.see(f"127.0.0.1:{forward.local}")
        # WHEN it is closed there THEN it is gone
        await s.pilot.press("ctrl+d")
        await s.see("No port forwards.")
        assert not s.app.workspace.parts.forwards.open


async def test_invalid_port_is_rejected_while_typing() -> None:
    async with stage("containers") as s:
        s.app.workspace.edit_command("forward toolbox 7000")
        await s.pilot.press("0")
        await s.see("70000 is not a valid port; use PORT or PORT:LOCAL")


async def test_directory_is_browsed_and_a_file_shown() -> None:
    async with stage("containers") as s:
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        # THEN the root is listed, folders first
        await s.see("Containers › toolbox › /")
        await s.see("etc/")
        # WHEN etc is opened THEN the text of the file under the cursor is shown beside it
        await s.line("sort name")
        await s.pilot.press("slash", *"etc", "enter", "enter")
        await s.see("› /etc")
        await s.see("os-release")
        await s.pilot.press("slash", *"hostname", "enter")
        await s.see("Text")
        # WHEN the user goes up THEN the cursor is on the folder left
        await s.pilot.press("escape", "backspace")
        await s.see("toolbox › / ")


@pytest.mark.parametrize("folder", ["/run/secrets", "/srv"])
async def test_a_secret_is_shown_only_when_opened(folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "backends.operations.files.access.files_of_task", AsyncMock(return_value={"/srv/db": SwarmFile()})
    )
    async with stage("containers") as s:
        host = s.server.api.host
        container = next(c for c in host.containers.values() if "." in c["Name"] and c["State"]["Running"])
        files_of(s.server.api, container).write(f"{folder}/db", "Hunter2xyz")
        s.app.workspace.go(Location("files", (Key(Kind.CONTAINER, container["Id"]),), argument=folder))
        await s.until(lambda: file_key("db") in s.app.workspace.page.table.keys, "the listing")
        s.app.workspace.page.table.move_to(file_key("db"))
        await s.see("Secret: press")
        assert "Hunter2xyz" not in screen_text(s.app)
        await s.pilot.press("enter")
        await s.see("Hunter2xyz")


@pytest.mark.parametrize("columns", [120, 100, 70])
async def test_esc_returns_from_the_file_text_to_its_row(columns: int) -> None:
    async with stage("containers") as s:
        # GIVEN the detail of a list at the top has the keys WHEN esc is pressed THEN the list has them
        await s.pilot.press("tab", "escape")
        assert s.app.workspace.page.pane == "list"
        await s.pilot.resize_terminal(columns, 40)
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        await s.see("etc/")
        await s.pilot.press("slash", *"etc", "enter", "enter")
        await s.see("os-release")
        s.app.workspace.page.table.move_to(file_key("hostname"))
        # GIVEN the text of a file has the keys WHEN esc is pressed
        await s.pilot.press("enter")
        await s.until(lambda: s.app.workspace.page.pane == "detail", "the text")
        await s.pilot.press("escape")
        # THEN the list has them, in the same folder and row, and o copies that file
        await s.until(lambda: s.app.workspace.page.pane == "list", "the list")
        assert s.app.workspace.location.argument == "/etc"
        assert s.app.workspace.location.cursor == file_key("hostname")
        # WHEN it is pressed again THEN the folder is left
        await s.pilot.press("escape")
        await s.until(lambda: s.app.workspace.location.argument != "/etc", "the folder above")


async def test_file_edit_is_written_and_detects_a_conflict(monkeypatch: pytest.MonkeyPatch) -> None:
    async with stage("containers") as s:
        container = next(b for b in s.server.api.host.containers.values() if b["Name"] == "/toolbox")
        files = files_of(s.server.api, container)

        async def edit(app: object, content: bytes, name: str) -> bytes:
            return content + b"mine\n"

        monkeypatch.setattr("tui.screens.pages.files.edit_text", edit)
        files.write("/note", "first\n")
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        await s.see("etc/")
        await s.pilot.press("slash", *"note", "enter")
        await s.see("1  first")
        # WHEN it is edited THEN it is written, and shown as it is now
        await s.pilot.press("e")
        await s.see("/note written, owner and mode preserved")
        await s.see("2  mine")
        assert files.read("/note") == "first\nmine\n"
        assert s.outcomes == ["done"]

        async def edit_late(app: object, content: bytes, name: str) -> bytes:
            files.write("/note", "theirs\n")
            return b"mine again\n"

        # WHEN someone else writes it meanwhile THEN that is shown, and nothing is written without a yes
        monkeypatch.setattr("tui.screens.pages.files.edit_text", edit_late)
        await s.pilot.press("e")
        await s.see("Overwrite their changes?")
        await s.see("+theirs")
        assert files.read("/note") == "theirs\n"
        await s.pilot.press("y")
        await s.until(lambda: files.read("/note") == "mine again\n", "the text")


async def test_file_copied_into_a_directory_is_listed(tmp_path: Path) -> None:
    (tmp_path / "logo.svg").write_text("<svg/>")
    async with stage("containers") as s:
        await s.pilot.press("slash", *"cert-watcher", "enter", "f")
        await s.see("etc/")
        # WHEN i is pressed THEN the line asks for the file
        await s.pilot.press("i")
        await s.see(":put")
        await s.line(f"put {tmp_path}/logo.svg")
        # THEN it is in the list, and the copy below it, though the image has no program at all
        await s.until(lambda: screen_text(s.app).count("logo.svg") > 1, "the file")
        # THEN it is under the cursor
        await s.until(lambda: s.app.workspace.location.cursor == file_key("logo.svg"), "the cursor")
        await s.line(f"docker cp cert-watcher:/logo.svg {tmp_path}/back")
        await s.until((tmp_path / "back").exists, "the copy")
        assert (tmp_path / "back").read_text() == "<svg/>"


async def test_parent_directory_cannot_be_copied() -> None:
    async with stage("containers") as s:
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        await s.see("etc/")
        await s.pilot.press("u")
        await s.see("/ has no parent directory")
        await s.pilot.press("slash", *"etc", "enter", "enter")
        await s.see("os-release")
        await s.pilot.press("home", "o")
        await s.see("cannot copy the parent entry (..); press backspace to go up")


async def test_a_readonly_session_shows_files_and_writes_none() -> None:
    async with stage("containers", readonly=True) as s:
        await s.pilot.press("slash", *"toolbox", "enter", "f")
        await s.see("etc/")
        await s.pilot.press("e")
        await s.see("read-only")
        s.app.workspace.edit_command("cp /etc/hosts toolbox:")
        await s.pilot.press("slash")
        await s.see("This session is read-only.")


async def test_volume_is_browsed_through_a_container_that_mounts_it() -> None:
    async with stage("containers") as s:
        await s.line("volumes edge_certificates")
        await s.see("by edge_traefik")
        await s.pilot.press("f")
        await s.see("Containers › edge_traefik")
        await s.see("is volume edge_certificates")
        # WHEN no container mounts the volume THEN a helper is requested, which the demo cannot run
        await s.line("volumes cache")
        await s.see("registry-cache")
        await s.pilot.press("f")
        await s.see("The demo can browse only")
