"""Parsing of ``cp`` arguments, and copies against the simulated engine."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.run.journal import Journal
from backends.cluster.combined import EngineCluster
from backends.demo.shell.commands import ShellState
from backends.engine.client import SdkEngine
from backends.engine.exec import HijackedExec
from backends.model import Kind
from backends.operations.files.access import ContainerFiles
from backends.operations.files.copying import absolute, copy_in
from backends.operations.files.editing import read_content, write_content
from backends.operations.files.folder import list_folder
from backends.operations.files.tree import CopyProgress
from backends.operations.files.writing import Declined
from backends.util.errors import ApiError, BackendError, Disconnected, NotFound, ReadOnly
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on
from tests.unit.tui.headless.given import given
from tui.actions.copy_line import CopyLine, cp_arguments, parse_copy
from tui.app.cli import main
from tui.config.options import UsageError
from tui.headless import cp
from tui.headless.settle import ConnectedCluster


def test_paths_are_parsed_like_docker_cp() -> None:
    assert parse_copy(["web:/etc/x", "."]) == CopyLine("web", "/etc/x", ".", into=False)
    assert parse_copy(["./a:b", "web:tmp"]) == CopyLine("web", "/tmp", "./a:b", into=True)
    assert parse_copy(["-aL", "a/.", "web:/b/"]) == CopyLine("web", "/b/", "a/.", True, True, True)
    assert parse_copy(["--follow-link", "--", "-x", "web:/"]) == CopyLine("web", "/", "-x", True, follow_link=True)


def test_absolute_path_keeps_trailing_slash_and_dot() -> None:
    assert [absolute(path) for path in ("/a/.", "/a/./", "/a/", "/a/../b", "/")] == ["/a/.", "/a/.", "/a/", "/b", "/"]


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        ([], "needs a source and a target"),
        (["a", "b"], "both paths are on this machine"),
        (["a:b", "b:c"], "both paths are in containers"),
        (["-", "web:/"], "does not support streams"),
        (["-r", "x", "web:/"], "does not support -r"),
        (["", "web:/"], "a path is empty"),
        ([":/x", "."], "no container before the colon"),
    ],
)
def test_invalid_arguments_are_refused(argv: list[str], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_copy(argv)


@contextlib.asynccontextmanager
async def connected(*, readonly: bool = False, production: bool = False) -> AsyncIterator[ConnectedCluster]:
    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER, Kind.NODE, Kind.SERVICE) as cluster:
        engine_cluster: EngineCluster = cluster
        yield ConnectedCluster(engine_cluster, "demo", readonly, production, demo=True)


async def test_file_round_trip(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    source = tmp_path / "in"
    source.write_bytes(bytes(range(256)) * 100)
    async with connected() as connection:
        assert await cp.run(connection, given("cp", positionals=(str(source), "toolbox:/tmp/there"))) == 0
        assert await cp.run(connection, given("cp", positionals=("toolbox:/tmp/there", str(tmp_path / "out")))) == 0
        # THEN it also works for an image without a shell
        assert await cp.run(connection, given("cp", positionals=(str(source), "cert-watcher:/there"))) == 0
        with pytest.raises(BackendError, match="/nosuch does not exist in the container"):
            await cp.run(connection, given("cp", positionals=("toolbox:/nosuch", str(tmp_path))))
    assert (tmp_path / "out").read_bytes() == source.read_bytes()
    assert "25 KiB copied to toolbox:/tmp/there" in capsys.readouterr().err


async def no_such_file(_: object, program: str, *argv: str) -> tuple[int, bytes, str]:
    return (1, b"", f"mv: cannot stat '{argv[1]}': No such file or directory") if program == "mv" else (0, b"", "")


async def test_removed_container_is_reported() -> None:
    async with connected() as connection:
        cluster = connection.cluster
        container = next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        old = await read_content(cluster, container, "/etc/hostname")
        engine = await cluster.engine_at(container.node_id)
        await engine.call("DELETE", f"/containers/{container.id}?force=true")
        with pytest.raises(NotFound, match=r"^The container no longer exists\.$"):
            await write_content(cluster, container, old, b"new")


async def test_path_through_missing_directory_is_normalized(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = tmp_path / "in"
    source.write_text("x")
    # GIVEN programs that resolve each path component, as real ones do
    monkeypatch.setattr(ShellState, "path", lambda _, args: args)
    async with connected() as connection:
        assert await cp.run(connection, given("cp", positionals=(str(source), "toolbox:/tmp/nosuch/../there"))) == 0
        assert await cp.run(connection, given("cp", positionals=("toolbox:/tmp/there", str(tmp_path / "out")))) == 0
        # WHEN the container has its own mount over the directory THEN the copy fails
        monkeypatch.setattr(ContainerFiles, "run", no_such_file)
        with pytest.raises(
            BackendError,
            match=r"cannot access /tmp: the container mounted a file system over it.* Nothing was copied\.$",
        ):
            await cp.run(connection, given("cp", positionals=(str(source), "toolbox:/tmp/a b")))
        # WHEN a folder is known to be in memory THEN the hint is a line that works
        with pytest.raises(BackendError, match="/dev is kept in memory") as caught:
            await cp.run(connection, given("cp", positionals=(str(source), "toolbox:/dev/shm/a b")))
        assert "dnet-tui exec -i toolbox -- tee '/dev/shm/a b' < FILE" in caught.value.hint


async def text_of(connection: ConnectedCluster, name: str, path: str) -> bytes:
    container = next(c for c in connection.cluster.snapshot.containers.values() if c.name == name)
    return (await read_content(connection.cluster, container, path)).data


@pytest.mark.parametrize("name", ["toolbox", "cert-watcher"])
async def test_cancelled_copy_leaves_nothing_behind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], name: str
) -> None:
    (tmp_path / "in").write_text("x")
    write = SdkEngine.write_files

    async def cancelled(engine: SdkEngine, *arguments: Any, over_folders: bool = False) -> None:
        await write(engine, *arguments, over_folders=over_folders)
        raise asyncio.CancelledError

    async with connected() as connection:
        old = await text_of(connection, name, "/etc/passwd")
        monkeypatch.setattr(SdkEngine, "write_files", cancelled)
        with pytest.raises(asyncio.CancelledError):
            await cp.run(connection, given("cp", positionals=(str(tmp_path / "in"), f"{name}:/etc/passwd")))
        assert capsys.readouterr().err == "dnet-tui: cancelled. No partial copy remains.\n"
        await cp.run(connection, given("cp", positionals=(f"{name}:/etc", str(tmp_path))))
    assert (tmp_path / "etc" / "passwd").read_bytes() == old
    assert not list((tmp_path / "etc").glob(".*"))


async def test_lost_connection_reports_staging_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "in").write_text("x")
    async with connected() as connection:
        monkeypatch.setattr(SdkEngine, "write_files", AsyncMock(side_effect=Disconnected("It was lost.")))
        monkeypatch.setattr(ContainerFiles, "run", AsyncMock(side_effect=Disconnected("It was lost.")))
        with pytest.raises(Disconnected, match=r"Nothing was copied\. .* may remain .*: /tmp/\.f\.\w+\.dnet-part\.$"):
            await cp.run(connection, given("cp", positionals=(str(tmp_path / "in"), "toolbox:/tmp/f")))


@pytest.mark.parametrize("failing", ["the trial link", "the link"])
async def test_failure_after_staging_reports_possible_loss(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failing: str
) -> None:
    (tmp_path / "in").write_text("new")
    write, calls = SdkEngine.write_files, itertools.count(1)

    async def refusing(engine: SdkEngine, *arguments: Any, over_folders: bool = False) -> None:
        if next(calls) == (2 if failing == "the trial link" else 3):
            raise ApiError("link a b: operation not permitted", status=500)
        await write(engine, *arguments, over_folders=over_folders)

    monkeypatch.setattr(SdkEngine, "write_files", refusing)
    async with connected() as connection:
        cluster, name = connection.cluster, "cert-watcher"
        container = next(c for c in cluster.snapshot.containers.values() if c.name == name)
        old = await text_of(connection, name, "/etc/passwd")
        with pytest.raises(BackendError) as caught:
            await copy_in(cluster, container, str(tmp_path / "in"), "/etc/passwd", CopyProgress())
        assert await text_of(connection, name, "/etc/passwd") == old
        if failing == "the link":
            # THEN the complete copy is not removed
            kept = re.search(r"may be replaced or missing; all the new files are in (\S+)\.$", str(caught.value))
            assert kept is not None
            assert await text_of(connection, name, f"{kept[1]}/passwd") == b"new"
            return
        # THEN on a file system without hard links it is written in place, and only after a yes
        assert isinstance(caught.value, Declined)
        calls = itertools.count(1)
        await cp.run(connection, given("cp", yes=True, positionals=(str(tmp_path / "in"), f"{name}:/etc/passwd")))
        assert await text_of(connection, name, "/etc/passwd") == b"new"


async def test_colliding_link_is_retried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "in").write_text("new")
    write, calls = SdkEngine.write_files, itertools.count(1)

    async def colliding(engine: SdkEngine, *arguments: Any, over_folders: bool = False) -> None:
        if next(calls) == 3:
            raise ApiError("link a b: file exists", status=500)
        await write(engine, *arguments, over_folders=over_folders)

    monkeypatch.setattr(SdkEngine, "write_files", colliding)
    async with connected() as connection:
        await cp.run(connection, given("cp", positionals=(str(tmp_path / "in"), "cert-watcher:/etc/passwd")))
        assert await text_of(connection, "cert-watcher", "/etc/passwd") == b"new"


async def test_production_overwrite_requires_confirm(tmp_path: Path) -> None:
    source = tmp_path / "f"
    source.write_text("first")
    async with connected(production=True) as connection:
        # GIVEN a new file, which needs no confirmation
        await cp.run(connection, given("cp", positionals=(str(source), "toolbox:/tmp")))
        source.write_text("second")
        for argv in ((str(source), "toolbox:/tmp"), (f"{tmp_path}/.", "toolbox:/tmp")):
            for flags in ({}, {"yes": True}, {"confirm": ("other",)}):
                with pytest.raises(UsageError, match=r"--confirm (must be )?toolbox"):
                    await cp.run(connection, given("cp", positionals=argv, **flags))
        assert await text_of(connection, "toolbox", "/tmp/f") == b"first"
        await cp.run(connection, given("cp", confirm=("toolbox",), positionals=(str(source), "toolbox:/tmp")))
        assert await text_of(connection, "toolbox", "/tmp/f") == b"second"


@pytest.mark.parametrize("source", ["toolbox:/etc/hostname", "toolbox:/etc/."])
@pytest.mark.parametrize("confirm", ["", "toolbox"])
async def test_production_local_overwrite_needs_no_confirm(tmp_path: Path, source: str, confirm: str) -> None:
    (tmp_path / "hostname").write_text("last night's")
    async with connected(production=True) as connection:
        await cp.run(connection, given("cp", positionals=(source, str(tmp_path)), confirm=tuple(confirm.split())))
        assert (tmp_path / "hostname").read_bytes() == await text_of(connection, "toolbox", "/etc/hostname")


@pytest.mark.parametrize("source", ["toolbox:/etc/hostname", "toolbox:/etc/."])
async def test_local_mode_change_is_reported(tmp_path: Path, source: str, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "hostname").touch(0o600)
    args = given("cp", positionals=(source, str(tmp_path)))
    async with connected(production=True) as connection:
        await cp.run(connection, args)
    assert "hostname now has mode 0644 (was 0600)" in capsys.readouterr().err


async def test_copy_succeeds_when_journal_write_fails(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "f").write_text("new")
    monkeypatch.setattr(Journal, "append", Mock(side_effect=[None, OSError("No space left on device")]))
    async with connected() as connection:
        assert await cp.run(connection, given("cp", positionals=(str(tmp_path / "f"), "toolbox:/tmp"))) == 0
    assert Journal.append.call_count == 2


@pytest.mark.parametrize(("pause", "error"), [(0, "wrote more than 16 MiB"), (60, "did not finish within")])
async def test_container_commands_have_size_and_time_limits(
    monkeypatch: pytest.MonkeyPatch, pause: int, error: str
) -> None:
    async def read_stream(_: object) -> tuple[str, bytes]:
        await asyncio.sleep(pause)
        return "stdout", bytes(1 << 20)

    monkeypatch.setattr(HijackedExec, "read_stream", read_stream)
    monkeypatch.setattr("backends.operations.files.access._RUN_TIMEOUT", 0.05 if pause else 60)
    async with connected() as connection:
        container = next(c for c in connection.cluster.snapshot.containers.values() if c.name == "toolbox")
        with pytest.raises(BackendError, match=error):
            await (await ContainerFiles.open(connection.cluster, container)).run("find", "/")
        # THEN a folder is still listed, from its archive
        assert "passwd" in {entry.name for entry in (await list_folder(connection.cluster, container, "/etc")).entries}


def test_a_readonly_session_copies_out_only(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["--demo", "--readonly", "cp", "toolbox:/etc/hostname", str(tmp_path)]) == 0
    assert main(["--demo", "--readonly", "cp", str(tmp_path / "hostname"), "toolbox:/tmp"]) == 1
    assert str(ReadOnly(True)) in capfd.readouterr().err


def test_cp_arguments_are_extracted_from_journal_line() -> None:
    assert cp_arguments("docker -H ssh://worker-1 cp './a b' web:/x") == "'./a b' web:/x"
    assert cp_arguments("docker cp a web:/x") == "a web:/x"
    assert cp_arguments("docker service scale cp=3") == ""
