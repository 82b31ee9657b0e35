"""Confirmation prompts for swapped ports and for changes made without the user's configuration."""

from __future__ import annotations

import socket

import pytest

from backends.operations.port_forwards import Dialer
from tests.tui.test_changing_app import stage


async def test_reversed_ports_prompt_to_swap_them(monkeypatch: pytest.MonkeyPatch) -> None:
    async def open_ports(*_: object) -> dict[int, tuple[str, ...]]:
        return {80: ("0.0.0.0",)}

    monkeypatch.setattr(Dialer, "_open_ports", open_ports)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        free = listener.getsockname()[1]
    async with stage("containers") as s:
        await s.see("toolbox")
        await s.line(f"forward toolbox {free}:80 --all-users")
        await s.see("Swap the ports?")
        assert not s.app.workspace.parts.forwards.open
        await s.pilot.press("y")
        await s.see(f"local 127.0.0.1:{free} → port 80 of toolbox")
        (opened,) = s.app.workspace.parts.forwards.open.values()
        assert opened.users is None


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ("--local=9000 toolbox --port 80", "Forwards local port 9000 → port 80 of toolbox"),
        ("toolbox --port 80 --port 81", "--port is given twice"),
        ("toolbox 80 --local", "--local needs a value"),
        ("toolbox 80 --locl 1", "not --locl"),
    ],
)
async def test_forward_command_previews_its_direction_or_error(args: str, message: str) -> None:
    async with stage("containers") as s:
        s.app.workspace.edit_command(f"forward {args}")
        await s.pilot.press("space")
        await s.see(message)


async def test_missing_config_prompts_once_before_the_first_change() -> None:
    async with stage("containers") as s:
        s.app.main.config_missing = True
        await s.until(lambda: bool(s.app.workspace.ctx.snapshot.containers), "the container to copy into")
        for line in ("cp /etc/hostname webapp1:/tmp/a", "scale webapp1=5"):
            await s.line(line)
            await s.see("Make changes without safeguards?")
            await s.pilot.press("n")
            await s.see("cancelled, nothing was changed")
        assert (s.replicas("webapp1"), s.outcomes) == (3, [])
        await s.line("scale webapp1=5")
        await s.see("Make changes without safeguards?")
        await s.pilot.press("y")
        await s.see("webapp1 scaled from 3 to 5")
        await s.line("scale webapp1=6")
        await s.see("webapp1 scaled from 5 to 6")


async def test_missing_config_also_prompts_for_direct_changes() -> None:
    async with stage() as s:
        s.app.main.config_missing = True
        s.app.workspace.change("docker service scale webapp1=5", targets=())
        await s.see("Make changes without safeguards?")
        assert s.replicas("webapp1") == 3
