"""The tar stream between real engines: what it preserves, and how it fails."""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import secrets
import sys
import tarfile
from collections.abc import AsyncIterator, Callable
from unittest.mock import AsyncMock

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.ssh import dial
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.transport.base import transport_for
from backends.nodes.transport.ssh import SshNodeLink
from backends.nodes.volumes import bypass, container
from backends.nodes.volumes.data import MissingData, NodeData
from backends.nodes.volumes.measurement import obstacle
from backends.nodes.volumes.script import SCRIPT
from backends.util.errors import BackendError, TimedOut
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.ssh import login, sockets_in

pytestmark = pytest.mark.lab
slow = pytest.mark.slow
over_ssh = pytest.mark.parametrize("ends", ["ssh"], indirect=True)
both_ways = pytest.mark.parametrize("ends", ["socket", "ssh"], indirect=True)

_FILL = r"""
import os, socket, struct
for name in (b"plain", b"-rf", b"new\nline", b"\xff\xfe", b"a b*\\n", b"x" * 255, b".hidden", b"data", b"suid", b"cap"):
    open(name, "wb").write(name * 999)
    os.chown(name, 3000000, 33)
os.makedirs("dir/empty"); os.chmod("suid", 0o6755); os.chmod("-rf", 0); os.utime("data", (0, 2**32))
os.link("plain", "dir/hard"); os.symlink("../../x", "up"); os.symlink("/etc", "abs"); os.symlink("data/x", "near")
os.mkfifo("fifo"); os.mknod("null", 0o20600, os.makedev(1, 3)); socket.socket(socket.AF_UNIX).bind("socket")
with open("sparse", "wb") as file:
    file.seek(20 << 20); file.write(b"middle"); file.truncate(40 << 20)
entries = ((1, 7, -1), (2, 6, 33), (4, 0, -1), (16, 6, -1), (32, 0, -1))
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
os.setxattr("cap", "security.capability", struct.pack("<5I", 0x2000001, 1 << 10, 0, 0, 0))
os.chown(".", 999, 998); os.chmod(".", 0o2750)
for name in ("plain", "."):
    os.setxattr(name, "user.note", b"\0\xff"); os.setxattr(name, "system.posix_acl_access", acl)
os.setxattr(".", "system.posix_acl_default", acl)
"""
_DESCRIBE = """
import os, pathlib, zlib
for path in sorted([pathlib.Path("."), *pathlib.Path(".").rglob("*")]):
    s, link = path.lstat(), path.is_symlink()
    body = os.readlink(path) if link else path.is_file() and (zlib.crc32(path.read_bytes()), s.st_blocks < 2000)
    more = link or sorted((name, os.getxattr(path, name)) for name in os.listxattr(path))
    if not path.is_socket():
        print(ascii((str(path), oct(s.st_mode), s.st_uid, s.st_gid, s.st_nlink, s.st_rdev, s.st_mtime_ns, body, more)))
"""


class End:
    """A node with a scratch directory on disk, and a name for a volume."""

    def __init__(self, node: LabNode) -> None:
        self.node, self.name = node, f"stream-{secrets.token_hex(4)}"
        self.path = str(node.folder / self.name)
        self.engine = SdkEngine(transport_for(EndpointSpec(f"unix://{node.socket}")))
        self._data: dict[str, NodeData] = {}

    def at(self, name: str) -> NodeData:
        return self._data.setdefault(name, NodeData(self.engine, f"{self.path}/{name}", self.node.name))

    def volume(self, like: dict[str, object] | None = None) -> NodeData:
        return NodeData(self.engine, self.name, self.node.name, like)

    def sh(self, script: str) -> str:
        return self.node.run("env", "-C", self.path, "sh", "-ec", script).strip()

    def python(self, directory: str, code: str) -> list[str]:
        return self.node.run("env", "-C", f"{self.path}/{directory}", sys.executable, "-c", code).splitlines()

    def helpers(self) -> str:
        return self.node.docker("ps", "-aq", "--filter", "name=dnet-tui-relay-data-").strip()


@pytest.fixture
async def ends(lab: Lab, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[list[End]]:
    """An old engine and a current one."""
    both, pool = [End(node) for node in sorted(lab.engines[1:3], key=lambda node: node.current)], SshPool()
    monkeypatch.setattr(dial, "make_socket", sockets_in(lab.manager.pid))
    for end in both:
        if getattr(request, "param", "") == "ssh":
            resolve = AsyncMock(return_value=Resolution((await login(lab, end.node.name),)))
            end.engine = SdkEngine(SshNodeLink(resolve, pool, endpoint=f"ssh://{end.node.name}"))
        end.node.run("mkdir", "-p", f"{end.path}/a")
        await end.engine.connect()
    yield both
    for end in both:
        await end.engine.aclose()
        await until(lambda end=end: not end.helpers())
        end.sh(f"docker volume rm -f {end.name}; umount a || true; rm -r {end.path}")
    await pool.close()


async def until(condition: Callable[[], object]) -> None:
    await asyncio.to_thread(wait_for, lambda: bool(condition()), "the helpers", TIMEOUT)


async def copy(source: NodeData, destination: NodeData, id: str, *, replace: bool = False) -> None:
    async with contextlib.aclosing(source.read()) as chunks:
        await destination.stage(id, chunks, replace=replace)


async def transfer(source: NodeData, destination: NodeData, *, replace: bool = False) -> None:
    await copy(source, destination, "id", replace=replace)
    await destination.verify("id")
    await destination.commit("id")


async def archive(*members: str, keep: int | None = None, hang: bool = False) -> AsyncIterator[bytes]:
    """Members are ``directory/``, ``link>target`` or the name of a file of zeros."""
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar:
        for text in members:
            member = tarfile.TarInfo()
            member.name, _, member.linkname = text.partition(">")
            member.type = tarfile.DIRTYPE if text.endswith("/") else tarfile.SYMTYPE if ">" in text else tarfile.REGTYPE
            member.size = 2048 * member.isreg()
            tar.addfile(member, io.BytesIO(bytes(member.size)))
    yield file.getvalue()[:keep]
    if hang:
        await asyncio.Event().wait()


@both_ways
async def test_everything_but_sockets_survives_a_round_trip(ends: list[End]) -> None:
    # GIVEN all kinds of files, and a volume definition that binds a missing directory
    old, new = ends
    old.python("a", _FILL)
    old.sh("mkdir b; echo stale >b/stale")
    options = {"type": "none", "o": "bind", "device": f"{new.path}/x/y"}
    like = {"Driver": "local", "DriverOpts": options, "Labels": {"a": "b"}}
    source, volume, back = old.at("a"), new.volume(like), old.at("b")
    found = await source.measure()
    assert (found.entries, found.sockets, found.bytes < 1e6) == (19, 1, True)
    # WHEN they are copied into the volume, and from there over other data
    await transfer(source, volume)
    await back.stage("id", volume.read(prefix="volumes/a.b"), prefix="volumes/a.b", replace=True)
    await back.verify("id")
    await back.commit("id")
    # THEN nothing differs, and the socket is reported
    assert old.python("a", _DESCRIBE) == new.python("x/y", _DESCRIBE) == old.python("b", _DESCRIBE)
    assert (source.warnings, volume.warnings) == (["data/socket: socket ignored"], [])
    assert await volume.definition() == like
    # AND ACLs hold IDs instead of this node's user names
    assert b"user:33:rw-" in b"".join([chunk async for chunk in source.read()])


@both_ways
async def test_a_cut_stream_leaves_no_volume(ends: list[End]) -> None:
    # GIVEN a stream that ends between entries, after a file of zeros
    volume = ends[0].volume()
    # WHEN it is staged
    with pytest.raises(BackendError, match="ended before the end"):
        await volume.stage("id", archive("data/", "data/a", "data/b", keep=3072))
    # THEN it cannot be committed, and an abort removes the new volume
    with pytest.raises(BackendError, match="not been verified"):
        await volume.commit("id")
    await volume.abort("id", remove=True)
    assert not (await volume.measure()).exists


@slow
async def test_a_missing_source_is_not_created(ends: list[End]) -> None:
    for end in ends:
        # GIVEN mistyped names
        for data in (end.volume(), end.at("no/such")):
            # WHEN they are measured and read
            found = await data.measure()
            with pytest.raises(MissingData, match=f"on {end.node.name}: it does not exist"):
                await anext(data.read())
            # THEN they are still missing
            assert found.free
            assert not found.exists
        assert end.sh(f"ls; docker volume ls -qf name={end.name}") == "a"


@slow
@pytest.mark.parametrize("path", ["a", "a/f"])
async def test_a_swap_leaves_proof_and_a_lost_copy_is_an_error(ends: list[End], path: str) -> None:
    # GIVEN a verified copy
    old, new = ends
    old.sh("echo one >a/f")
    await copy(old.at(path), data := new.at(path), "id")
    await data.verify("id")
    # WHEN it is swapped in, twice, THEN it has a phase until the commit
    for _ in range(2):
        await data.swap("id")
        assert await data.phase("id")
    await data.commit("id")
    assert new.sh("find .; cat a/f").split() == [".", "./a", "./a/f", "one"]
    # WHEN another copy is removed before its commit, THEN that fails
    await copy(old.at(path), data, "id", replace=True)
    await data.verify("id")
    new.sh("rm -r a/.dnet*")
    for step in (data.swap, data.commit):
        with pytest.raises(BackendError, match="new copy has been removed"):
            await step("id")


@slow
async def test_single_files_and_missing_directories_appear_only_on_commit(ends: list[End]) -> None:
    # GIVEN a directory with a file
    old, new = ends
    old.sh("echo one >a/f; chmod 600 a/f")
    # WHEN the directory is copied to a new path
    await copy(old.at("a"), new.at("x/a"), "id")
    assert new.sh("ls x") == ""
    await new.at("x/a").verify("id")
    new.sh("mkdir x/a")  # as a container with this bind source would
    await new.at("x/a").commit("id")
    # AND the file is copied over its copy
    old.sh("echo two >a/f")
    with pytest.raises(BackendError, match="already holds data"):
        await transfer(old.at("a/f"), new.at("x/a/f"))
    await transfer(old.at("a/f"), new.at("x/a/f"), replace=True)
    await new.at("x/a/f").commit("id")
    # THEN only the data is there
    assert new.sh("find x; cat x/a/f; stat -c %a x/a/f").split() == ["x", "x/a", "x/a/f", "two", "600"]
    assert (await new.at("x/a/f").measure()).is_file


@slow
@pytest.mark.parametrize("damage", ["echo owt >f; touch -d @0 f", "chown 5 f", "rm f", "touch g"])
async def test_verify_reads_the_destination(ends: list[End], damage: str) -> None:
    # GIVEN a staged copy
    old, new = ends
    old.sh("echo two >a/f; touch -d @0 a/f")
    await copy(old.at("a"), new.at("a"), "id")
    # WHEN it is damaged
    new.sh(f"cd a/.dnet*/new/data; {damage}")
    # THEN it is refused
    with pytest.raises(BackendError, match="differs from the source"):
        await new.at("a").verify("id")


@slow
async def test_an_archive_stays_inside_the_staging_directory(ends: list[End]) -> None:
    # GIVEN existing data
    end = ends[1]
    end.sh("echo kept >a/f")
    for members in (
        ("data/", "data/../../../f"),
        ("data/", "/v/data/f"),
        ("data/", "data/link>/v/data", "data/link/f"),
        ("data/", "data/link>../../..", "data/link/f"),
        ("data>/v/data",),
        ("other/",),
    ):
        # WHEN an archive points at it
        with pytest.raises(BackendError):
            await end.at("a").stage("id", archive(*members), replace=True)
    # THEN it is unchanged
    await end.at("a").abort("id")
    assert end.sh("ls -A a; cat a/f").split() == ["f", "kept"]


@slow
@both_ways
async def test_a_full_disk_is_predicted_and_named(ends: list[End]) -> None:
    # GIVEN a destination that is too small
    for source, end in (ends, ends[::-1]):
        source.sh("mkdir b; head -c 30M /dev/zero >b/f")
        end.sh("mount -t tmpfs -o size=1m small a")
        assert "are free" in obstacle(await source.at("b").measure(), await end.at("a").measure())
        # WHEN it is written anyway
        with pytest.raises(BackendError, match="disk is full"):
            await copy(source.at("b"), end.at("a"), "id")
        # THEN an abort frees it
        await end.at("a").abort("id")
        assert end.sh("ls -A a") == ""


@slow
async def test_lost_attributes_are_reported(ends: list[End]) -> None:
    # GIVEN a destination without ACLs and extended attributes
    old, new = ends
    old.python("a", _FILL)
    new.sh("mount -t ramfs plain a")
    # WHEN files that have some are copied
    await transfer(old.at("a"), destination := new.at("a"))
    # THEN the loss is stated
    assert all(word in json.dumps(destination.warnings) for word in ("acl", "user.note", "security.capability"))


@slow
@pytest.mark.parametrize("step", ["commit", "abort"])
@pytest.mark.parametrize(
    "done", ["mv verified clearing; mv ../f old", "mv verified filling; mv ../* old; mv new/*/f .."]
)
async def test_an_interrupted_commit_is_finished_or_undone(ends: list[End], step: str, done: str) -> None:
    # GIVEN a commit that stopped halfway
    end, data = ends[0], ends[0].at("a")
    end.sh("mkdir b; echo old | tee a/f a/g; echo new | tee b/f b/h")
    await copy(end.at("b"), data, "id", replace=True)
    await data.verify("id")
    end.sh(f"cd a/.dnet*; {done}")
    with pytest.raises(BackendError, match="dnet-tui recover"):
        await anext(data.read())
    # WHEN it is finished or undone
    await getattr(data, step)("id")
    # THEN the data is all new or all old
    assert " ".join(end.sh("ls -A a; cat a/*").split()) == ("f h new new" if step == "commit" else "f g old old")


@slow
@pytest.mark.parametrize("live", [True, False])
async def test_only_a_live_read_tolerates_changes(ends: list[End], live: bool) -> None:
    # GIVEN a read in progress
    end, data = ends[0], ends[0].at("a")
    end.sh("head -c 30M /dev/zero >a/f; touch a/g")
    first = await anext(chunks := data.read(live=live))

    async def whole() -> AsyncIterator[bytes]:
        yield first
        async for chunk in chunks:
            yield chunk

    # WHEN files shrink and vanish
    end.sh(": >a/f; rm a/g")
    # THEN that is an error, or a warning about a valid archive
    with contextlib.nullcontext() if live else pytest.raises(BackendError, match=r"^Cannot read .*shrank"):
        await ends[1].at("a").stage("id", whole())
        await ends[1].at("a").verify("id")
    assert bool(data.warnings) == live


@slow
@pytest.mark.parametrize("index", [0, 1])
@both_ways
async def test_orphans_end(ends: list[End], index: int, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a writer whose client has gone silent
    end = ends[index]
    writing = asyncio.create_task(end.at("a").stage("id", archive("data/", keep=512, hang=True)))
    await until(lambda: end.sh("ls -A a"))
    # WHEN the transfer is aborted
    await end.at("a").abort("id")
    # THEN the writer is gone
    assert not end.helpers()
    assert not end.sh("ls -A a")
    with pytest.raises(BackendError, match="was stopped"):
        await writing
    # AND without an abort, it ends by itself
    monkeypatch.setattr(container, "IDLE_LIMIT", 2)
    with pytest.raises(BackendError, match="no data moved"):
        await end.at("a").stage("id", archive("data/", keep=512, hang=True))
    # AND a blocked reader ends with its connection
    end.sh("head -c 30M /dev/zero >a/f")
    async with contextlib.aclosing(end.at("a").read()) as chunks:
        await anext(chunks)
    await until(lambda: not end.helpers())


@slow
async def test_a_silent_node_is_an_error(ends: list[End], monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a read in progress
    end = ends[1]
    end.sh("head -c 30M /dev/zero >a/f")
    await anext(chunks := end.at("a").read())
    monkeypatch.setattr(container, "STALL_LIMIT", 1)
    # WHEN the engine freezes
    end.node.stop_engine()
    try:
        # THEN the read ends
        with pytest.raises(TimedOut, match="sent nothing"):
            _ = [chunk async for chunk in chunks]
    finally:
        end.node.cont_engine()


@slow
async def test_a_huge_sparse_file_is_verified_without_its_holes(ends: list[End]) -> None:
    # GIVEN a terabyte of holes
    old, new = ends
    old.sh("echo a >a/f; truncate -s 1T a/f; echo b >>a/f; touch -d @0 a/f")
    await copy(old.at("a"), new.at("a"), "id")
    overwrite = "cd a/.dnet*/new/data; dd if=/dev/{} of=f seek=9999 count=99 conv=notrunc; touch -d @0 f"
    # WHEN the copy stores a part of a hole as zeros
    new.sh(overwrite.format("zero"))
    # THEN it is accepted, but not with anything else there
    await new.at("a").verify("id")
    new.sh(overwrite.format("urandom"))
    with pytest.raises(BackendError, match="differs from the source"):
        await new.at("a").verify("id")


@slow
@over_ssh
@pytest.mark.parametrize("script", ["echo restricted", "printf +; cat", "mkdir $0; printf +; cat; rmdir $0"])
async def test_a_copy_works_without_the_fifo(ends: list[End], script: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a login that runs no commands, has a private /tmp, or makes a FIFO that the helper cannot open
    old, new = ends
    old.sh("echo one >a/f")
    monkeypatch.setattr(bypass, "_SCRIPT", script)
    # WHEN data is copied
    await copy(old.at("a"), new.at("a"), "id")
    # THEN it arrives
    assert new.sh("cat a/.dnet*/new/data/f") == "one"


@slow
@over_ssh
@pytest.mark.parametrize("index", [0, 1])
async def test_a_lost_ssh_connection_leaves_no_fifo(ends: list[End], index: int) -> None:
    # GIVEN a copy through FIFOs, and a FIFO whose helper has not started yet
    (old, new), link = ends, ends[index].engine.link
    old.sh("head -c 30M /dev/zero >a/f")
    directory, _ = await bypass.open_fifo(link, writes=True)

    def fifos(end: End) -> str:
        return end.sh("find /proc/[0-9]*/fd -lname '/tmp/dnet-tui-data-*/fifo (deleted)' 2>/dev/null || true")

    async def cut(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        yield await anext(chunks)
        await until(lambda: fifos(old) and fifos(new))
        (await link.link.connect()).abort()
        async for chunk in chunks:
            yield chunk

    # WHEN the connection ends without notice
    async with contextlib.aclosing(old.at("a").read()) as chunks:
        with pytest.raises(BackendError, match="lost"):
            await new.at("a").stage("id", cut(chunks))
    # THEN no process or directory stays
    await until(lambda: not any(end.helpers() or fifos(end) or end.sh(f"ls -d {directory} || true") for end in ends))


@pytest.mark.parametrize("place", ["volume", pytest.param("host path", marks=slow)])
async def test_replaced_data_is_kept_exactly(ends: list[End], place: str) -> None:
    # GIVEN data, and a volume for its old copy, which is on another file system than a host path
    end = ends[0]
    old = f"{end.name}-old"
    end.sh(f"docker volume create {end.name}; docker volume create {old}")
    end.sh(f"for v in {end.name} {old}; do ln -s $(docker volume inspect -f '{{{{.Mountpoint}}}}' $v) $v; done")
    data, folder = (end.volume(), end.name) if place == "volume" else (end.at("a"), "a")
    end.python(folder, _FILL)
    before, inode = end.python(folder, _DESCRIBE), end.sh(f"stat -c %i {folder}/plain")
    root = end.sh(f"stat -c '%a %u' {folder}/")
    # WHEN it is replaced
    await data.stage("id", archive("data/", "data/new"), replace=True)
    await data.verify("id")
    await data.swap("id", hold=True)
    await data.retire("id", old)
    await data.commit("id")
    # THEN only the old copy has it, by a rename if possible; staging has changed the root's time
    assert end.sh(f"ls -A {folder}/") == "new"
    assert all(entry.startswith("('.', ") for entry in set(end.python(old, _DESCRIBE)) ^ set(before))
    assert end.sh(f"stat -c '%a %u' {old}/") == root
    assert place != "volume" or end.sh(f"stat -c %i {old}/plain") == inode
    await until(lambda: not end.helpers())
    end.sh(f"docker volume rm {old}")


@slow
async def test_a_file_that_appears_while_its_path_is_added_is_not_lost(ends: list[End]) -> None:
    end = ends[1]
    data = NodeData(end.engine, f"{end.path}/a", end.node.name, path="new")
    await data.stage("id", archive("data/", "data/new"))
    await data.verify("id")
    end.sh("echo theirs >a/new")
    await data.swap("id", adds=True)
    await data.commit("id")
    assert end.sh("ls -A a; cat a/new.~1~").split() == ["new", "new.~1~", "theirs"]


@slow
async def test_an_old_copy_cannot_be_read_until_it_is_complete(
    ends: list[End], monkeypatch: pytest.MonkeyPatch
) -> None:
    end = ends[1]
    end.sh(f"docker volume create {end.name}; echo old >a/file")
    data = end.at("a")
    await data.stage("id", archive("data/", "data/new"), replace=True)
    await data.verify("id")
    await data.swap("id", hold=True)
    with monkeypatch.context() as patch:
        patch.setattr("backends.nodes.volumes.script.SCRIPT", "sync() { [ $2 = /tmp ] || fail killed; }" + SCRIPT)
        with pytest.raises(container.StepFailed):
            await data.retire("id", end.name)
    with pytest.raises(BackendError, match="only a part of it"):
        await anext(end.volume().read())
    await data.retire("id", end.name)
    assert b"data/file" in b"".join([chunk async for chunk in end.volume().read()])


@slow
@pytest.mark.parametrize("path", ["d/e/f", "g"])
async def test_a_path_is_replaced_alone_however_often_it_is_killed(
    ends: list[End], path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN a staged path, whose parent is a symbolic link at first
    end = ends[1]
    end.sh(f"docker volume create {end.name}; mkdir -p b/d/e outside; echo new | tee b/d/e/f b/g")
    end.sh("chown -R 7 b/d; chmod 750 b/d; echo old | tee a/g a/other; ln -s ../outside a/d")
    data = NodeData(end.engine, f"{end.path}/a", end.node.name, path=path)
    if "/" in path:
        with pytest.raises(BackendError, match="d is a symbolic link"):
            await copy(end.at("b"), data, "id", replace=True)
    end.sh("rm a/d")
    await copy(end.at("b"), data, "id", replace=True)
    await data.verify("id")
    # WHEN the swap ends after each rename
    with monkeypatch.context() as patch:
        patch.setattr("backends.nodes.volumes.script.SCRIPT", 'mv() { command mv "$@"; fail killed; }' + SCRIPT)
        for _ in range(7):
            with contextlib.suppress(container.StepFailed):
                await data.swap("id", hold=True)
    await data.retire("id", end.name)
    await data.commit("id")
    # THEN the rest stays, and a new parent is as in the archive
    kept = end.sh(f"find $(docker volume inspect -f '{{{{.Mountpoint}}}}' {end.name}) -type f -exec cat {{}} +")
    assert (end.sh(f"cat a/{path} a/other; ls outside"), kept) == ("new\nold", "old" * (path == "g"))
    assert end.sh("stat -c '%u %a' a/d || ls -A a") == ("g\nother" if path == "g" else "7 750")
