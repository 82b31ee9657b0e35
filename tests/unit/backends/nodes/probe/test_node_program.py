"""The parts of the program for nodes: what each is sent, which Python it needs, and when it uses sudo."""

from __future__ import annotations

import ast
import asyncio
import re
import shutil
import subprocess
import sys
from importlib.resources import files
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from backends.model.node_reports import Hello, read_report
from backends.nodes.node_program import METRICS, PORT_TEST, PROBE, NodeProgram, Part
from backends.on_node.procfs import socket_rows
from backends.on_node.tables import ipv4_routes, parse_endpoint
from backends.util.errors import Disconnected

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="nodes run Linux")


@pytest.mark.parametrize(("part", "version"), [(METRICS, (3, 4)), (PORT_TEST, (3, 6)), (PROBE, (3, 6))])
def test_part_is_sent_only_what_it_imports_in_old_syntax(part: Part, version: tuple[int, int]) -> None:
    names = part.modules.split()
    imported = {names[-1]}
    for name in names:
        source = files("backends.on_node").joinpath(f"{name}.py").read_text(encoding="utf-8")
        ast.parse(source, feature_version=version)
        assert "from __future__" not in source
        for module, members in re.findall(r"^from backends\.on_node(?:\.(\w+))? import (.*)", source, re.MULTILINE):
            imported |= {module} if module else set(members.split(", "))
    assert imported == set(names)


@pytest.mark.parametrize("seconds", [25, 31])
async def test_an_overloaded_node_has_30_seconds_to_start_the_probe(seconds: int, monkeypatch) -> None:
    # GIVEN a probe that has been silent for some time
    output, loop = asyncio.Queue[bytes](), asyncio.get_running_loop()
    session, time = AsyncMock(read=output.get), loop.time
    program = NodeProgram(session, "w1", PROBE)
    starting = asyncio.create_task(program.start(sudo=False))
    await asyncio.sleep(0)
    monkeypatch.setattr(loop, "time", lambda: time() + seconds)
    await asyncio.wait([starting], timeout=0.05)
    # WHEN it greets THEN it is accepted only within the limit; otherwise its session is closed
    output.put_nowait(b'{"hello": {"by": "python"}}\n')
    if seconds < 30:
        assert (await starting).by == "python"
        await program.close()
    else:
        with pytest.raises(Disconnected, match="on w1 did not start within 30 s"):
            await starting
        session.close.assert_awaited()


async def test_session_is_closed_when_the_script_exits_by_itself() -> None:
    # GIVEN a probe whose session takes a while to close
    output, closing, may_close = asyncio.Queue[bytes](), asyncio.Event(), asyncio.Event()

    async def close() -> None:
        closing.set()
        await may_close.wait()

    session = AsyncMock(read=output.get, close=AsyncMock(side_effect=close))
    program = NodeProgram(session, "w1", PROBE)
    output.put_nowait(b'{"hello": {"by": "python"}}\n')
    await program.start(sudo=False)
    # WHEN it exits THEN the session is closed, once, and no request waits for that
    output.put_nowait(b"")
    async with asyncio.timeout(30):
        await closing.wait()
    assert program.ended
    with pytest.raises(Disconnected, match="on w1 exited"):
        await program.request(Hello, "process")
    may_close.set()
    await program.close()
    session.close.assert_awaited_once()


def test_metrics_load_no_heavy_module() -> None:
    script = METRICS.python() + "print(*sys.modules)"
    done = subprocess.run([sys.executable, "-ISc", script], input=b"", capture_output=True, timeout=60, check=True)
    assert {b"ctypes", b"socket", b"subprocess", b"threading", b"typing"}.isdisjoint(done.stdout.split())


@pytest.mark.parametrize(
    ("part", "uid", "sudo", "expected"),
    [
        (METRICS, 1000, True, "python"),
        (PORT_TEST, 1000, False, "python"),
        (PORT_TEST, 1000, True, "sudo"),
        (PROBE, 1000, False, "denied"),
        (PROBE, 1000, True, "sudo"),
        (PROBE, 0, True, "python"),
    ],
)
def test_sudo_is_used_only_if_allowed_and_useful(
    tmp_path: Path, part: Part, uid: int, sudo: bool, expected: str
) -> None:
    # GIVEN stand-ins for id and sudo
    scripts = {"id": f"echo {uid}", "sudo": 'shift; : >"$HOME/used"; exec "$@"', "true": ""}
    for name, text in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "sh").symlink_to(shutil.which("sh") or "")
    (tmp_path / "python3").symlink_to(sys.executable)
    # WHEN the part starts
    environment, command = dict.fromkeys(("PATH", "HOME"), str(tmp_path)), ["/bin/sh", "-c", part.command()]
    done = subprocess.run(command, input=part.source(sudo=sudo), env=environment, capture_output=True, timeout=60)
    # THEN its first message says how it runs
    hello = read_report(done.stdout).hello or Hello("")
    assert ("denied" if hello.denied else "sudo" if hello.sudo else hello.by) == expected
    assert (tmp_path / "used").exists() is (expected == "sudo")


def test_socket_table_skips_headers_and_cut_lines() -> None:
    row = "   1: 0000000000000000FFFF00000100007F:1F90 00000000000000000000000000000000:0000 0A 00000000:00000000"
    ((local, remote, state, _),) = socket_rows(f"  sl  local_address\n{row}\n   2: nonsense\n{row}")
    assert (parse_endpoint(local, "little"), parse_endpoint(remote), state) == (("127.0.0.1", 8080), ("::", 0), "0A")


def test_routes_that_reject_are_left_out() -> None:
    rows = ["Iface", "eth0 00000000 0100000A 0003 0 0 0 00000000", "* 0000010A 00000000 0201 0 0 0 0000FFFF", "x"]
    routes = [(str(to), name, gateway) for to, name, gateway in ipv4_routes("\n".join(rows), "little")]
    assert routes == [("0.0.0.0/0", "eth0", "10.0.0.1")]
