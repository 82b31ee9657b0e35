"""The local socket, and why it cannot be used."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.engine.contexts import EndpointSpec
from backends.nodes.transport import local, private
from backends.nodes.transport.base import transport_for
from backends.util.errors import PermissionRefused, TimedOut, Unreachable, Unsupported


@pytest.fixture
def listener(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "engine.sock"
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))
        server.listen()
        yield path


def spec(path: Path | str) -> EndpointSpec:
    return EndpointSpec(f"unix://{path}")


async def test_listening_socket_is_used_directly(listener: Path) -> None:
    transport = transport_for(spec(listener))
    await transport.open()
    assert transport.socket_path == str(listener)
    assert transport.endpoint == f"unix://{listener}"
    await transport.close()


async def test_a_missing_socket(tmp_path: Path) -> None:
    with pytest.raises(Unreachable, match=r"The socket .*missing does not exist") as caught:
        await transport_for(spec(tmp_path / "missing")).open()
    assert "Docker" in caught.value.hint


async def test_regular_file_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(Unreachable, match="is not a socket"):
        await transport_for(spec(tmp_path / "file")).open()


async def test_socket_without_a_listener_is_unreachable(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "left"))
    with pytest.raises(Unreachable, match="Nothing is listening on"):
        await transport_for(spec(tmp_path / "left")).open()


async def test_full_listen_backlog_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(local, "_CONNECT_TIMEOUT", 0.2)
    path = str(tmp_path / "full")
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        server.listen(0)
        clients = []
        try:
            while True:
                client = socket.socket(socket.AF_UNIX)
                clients.append(client)
                client.setblocking(False)
                try:
                    client.connect(path)
                except BlockingIOError:
                    break
            with pytest.raises(TimedOut, match="does not accept connections"):
                await transport_for(spec(path)).open()
        finally:
            for client in clients:
                client.close()


@pytest.mark.parametrize("name", ["x" * 90, "with space?and#more"])
async def test_an_awkward_path_is_reached_through_a_private_link(tmp_path: Path, name: str) -> None:
    folder = tmp_path / name
    folder.mkdir()
    here = os.open(folder, os.O_RDONLY)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(f"/proc/self/fd/{here}/engine.sock")
        server.listen()
        transport = transport_for(spec(folder / "engine.sock"))
        await transport.open()
        path = transport.socket_path
        assert len(path) <= private.MAX_SOCKET_PATH
        assert os.stat(os.path.dirname(path)).st_mode & 0o777 == 0o700
        await transport.close()
        assert not os.path.exists(os.path.dirname(path))
    os.close(here)


def as_user(monkeypatch: pytest.MonkeyPatch, groups: list[str], members: list[str]) -> None:
    monkeypatch.setattr(local, "_user", lambda: "alice")
    monkeypatch.setattr(local, "_groups", lambda: groups)
    monkeypatch.setattr(local, "_group_name", lambda gid: "docker")
    monkeypatch.setattr(local, "_members", lambda gid: members)


def test_permission_denied_names_group_mode_and_fix(listener: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    as_user(monkeypatch, ["alice", "sudo"], [])
    os.chmod(listener, 0o660)
    error = local.explain(str(listener), PermissionError(13, "Permission denied"))
    assert isinstance(error, PermissionRefused)
    assert "group docker, with mode 0660" in str(error)
    assert "groups alice, sudo" in error.hint
    assert "usermod -aG docker alice" in error.hint
    assert error.suggestion == ("join-group", "sudo usermod -aG docker alice")


def test_permission_denied_after_joining_the_group_suggests_new_login(
    listener: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    as_user(monkeypatch, ["alice"], ["alice"])
    os.chmod(listener, 0o660)
    error = local.explain(str(listener), PermissionError(13, "Permission denied"))
    assert "log in again" in error.hint
    assert "usermod" not in error.hint


def test_usermod_is_not_suggested_if_the_group_cannot_write(listener: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    as_user(monkeypatch, ["alice"], [])
    os.chmod(listener, 0o600)
    error = local.explain(str(listener), PermissionError(13, "Permission denied"))
    assert "usermod" not in error.hint


def test_permission_denied_by_a_parent_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    as_user(monkeypatch, ["alice"], [])
    closed = tmp_path / "closed"
    monkeypatch.setattr(os, "access", lambda path, mode: path != str(closed))
    error = local.explain(str(closed / "engine.sock"), PermissionError(13, "Permission denied"))
    assert isinstance(error, PermissionRefused)
    assert f"has no permission to enter {closed}" in str(error)


def test_unknown_scheme_is_unsupported() -> None:
    with pytest.raises(Unsupported, match="uses the unsupported scheme odd"):
        transport_for(EndpointSpec("odd://host"))
