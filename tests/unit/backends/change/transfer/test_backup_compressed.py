"""Compressed backups, verifying a file, and finding the newest backup in a directory."""

from __future__ import annotations

import asyncio
import gzip
import io
import os
import random
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable
from compression import zstd
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.compressing import PlainStream
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import check_output, resolved_backup, writing
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.archive.tar import ArchiveWriter, BadArchive
from backends.change.transfer.archive.verifying import verify_file
from backends.util.errors import BackendError
from tests.unit.backends.change.transfer.test_backup_archive import (
    CONTENT,
    LONG,
    MANIFEST,
    ROOT,
    VOLUME,
    chunks,
    read,
    written,
)

type Compress = Callable[[bytes], bytes]

NAMES = pytest.mark.parametrize("name", ["db.tar.gz", "db.tgz", "db.tar.zst", "db.tzst"])
CODECS = pytest.mark.parametrize("compress", [gzip.compress, zstd.compress], ids=["gzip", "zstd"])


async def save(path: Path, manifest: Manifest = MANIFEST, volume: bytes = VOLUME) -> ArchiveWriter:
    check_output(str(path))
    async with writing(str(path), "id") as writer:
        await writer.begin(manifest)
        await writer.add(ROOT, chunks(volume, 1 << 16))
    return writer


def volume_of(content: bytes) -> bytes:
    with tarfile.open(fileobj=(buffer := io.BytesIO()), mode="w") as archive:
        info = tarfile.TarInfo(ROOT)
        info.size = len(content)
        archive.addfile(info, io.BytesIO(content))
    return buffer.getvalue()


@NAMES
async def test_the_name_chooses_the_compression(name: str, tmp_path: Path) -> None:
    # WHEN a backup is written, and then replaced
    await save(path := tmp_path / name)
    writer = await save(path)
    # THEN it is the plain backup, compressed
    decompress = gzip.decompress if name.endswith("gz") else zstd.decompress
    assert decompress(path.read_bytes()) == await written()
    assert writer.stored == path.stat().st_size < writer.offset
    # AND it is compared with the next one by its uncompressed size
    earlier = await read_earlier(str(path), MANIFEST)
    contents = {ROOT: Contents(len(CONTENT), 2)}
    assert (earlier.file_size, earlier.archived) == (writer.offset, contents)
    assert (await verify_file(str(path))).contents == contents


@pytest.mark.parametrize(("name", "tool"), [("db.tar.gz", "gzip"), ("db.tar.zst", "zstd")])
async def test_tar_opens_a_compressed_backup(name: str, tool: str, tmp_path: Path) -> None:
    if not shutil.which(tool):
        pytest.skip(f"needs {tool}")
    await save(tmp_path / name)
    await asyncio.to_thread(subprocess.run, ["tar", "xf", name], cwd=tmp_path, check=True)
    assert (tmp_path / ROOT / LONG).read_bytes() == CONTENT


@NAMES
async def test_a_plain_backup_with_such_a_name_is_read_and_replaced(name: str, tmp_path: Path) -> None:
    (path := tmp_path / name).write_bytes(plain := await written())
    assert (await read_earlier(str(path), MANIFEST)).file_size == len(plain)
    assert (await save(path)).stored < len(plain)


@CODECS
async def test_several_members_arrive_byte_by_byte(compress: Compress) -> None:
    class Trickle(io.BytesIO):
        def read(self, size: int | None = -1) -> bytes:
            return super().read(1)

    plain = await written()
    data = compress(plain[:5]) + compress(b"") + compress(plain[5:]) + bytes(100)
    for file in (Trickle(data), io.BytesIO(data)):
        stream = PlainStream(file)
        assert b"".join(iter(lambda stream=stream: stream.read(512), b"")) == plain


async def test_a_skippable_frame_may_come_first() -> None:
    assert (await read(b"\x50\x2a\x4d\x18\4\0\0\0size" + zstd.compress(await written())))[0] == MANIFEST


@CODECS
def test_a_small_file_never_becomes_a_large_chunk(compress: Compress) -> None:
    stream = PlainStream(io.BytesIO(compress(bytes(8 << 20))))
    sizes = [len(data) for data in iter(lambda: stream.read(1 << 16), b"")]
    assert (max(sizes), sum(sizes)) == (1 << 16, 8 << 20)


@pytest.mark.parametrize("name", ["db.tar.gz", "db.tar.zst"])
async def test_every_cut_and_any_damage_is_refused(name: str, tmp_path: Path) -> None:
    await save(path := tmp_path / name)
    data = path.read_bytes()
    for at in (*range(4, len(data), 11), *range(len(data) - 9, len(data))):
        with pytest.raises(BadArchive, match=f"incomplete: it ends after {at:,} bytes"):
            await read(data[:at])
    for damaged in (data[:99] + bytes(9) + data[108:], data[:-1] + bytes([data[-1] ^ 1]), data + b"garbage", data * 2):
        with pytest.raises(BadArchive, match="damaged"):
            await read(damaged)


@CODECS
async def test_only_a_compressed_backup_is_overwritten(compress: Compress, tmp_path: Path) -> None:
    for content in (compress(VOLUME), compress(b""), compress(await written())[:12]):
        (path := tmp_path / "other.tar.gz").write_bytes(content)
        with pytest.raises(BadCommand, match="is not a backup"):
            check_output(str(path))


@CODECS
async def test_a_damaged_earlier_backup_counts_as_a_plain_one_does(compress: Compress, tmp_path: Path) -> None:
    path = tmp_path / "db.tar"
    plain = await written()
    for data, parts in ((plain[:-3000], []), (plain.replace(b"rows", b"cows"), [ROOT])):
        for content in (data, compress(data)):
            path.write_bytes(content)
            assert [*(await read_earlier(str(path), MANIFEST)).archived] == parts
            with pytest.raises(BadArchive):
                await verify_file(str(path))


async def test_a_compressed_backup_may_try_but_never_fills_the_disk(tmp_path: Path, monkeypatch) -> None:
    # GIVEN a disk with 1 MiB free
    def usage(path: str) -> SimpleNamespace:
        return SimpleNamespace(total=1 << 30, free=(1 << 20) - sum(file.stat().st_size for file in tmp_path.iterdir()))

    monkeypatch.setattr(shutil, "disk_usage", usage)
    # WHEN more data than that compresses well, THEN it is saved
    check_output(str(path := tmp_path / "db.tar.gz"), needed=4 << 20)
    await save(path, volume=volume_of(bytes(4 << 20)))
    # WHEN it does not, THEN the backup fails, and the earlier one stays
    with pytest.raises(BackendError, match="would fill the disk"):
        await save(path, volume=volume_of(random.Random(0).randbytes(1 << 20)))
    assert [*tmp_path.iterdir()] == [path]
    assert (await verify_file(str(path))).contents[ROOT].size == 4 << 20


async def test_only_zstd_needs_a_python_with_zstd(tmp_path: Path, monkeypatch) -> None:
    await save(tmp_path / "db.tar.zst")
    monkeypatch.delattr("compression.zstd")
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    await save(tmp_path / "db.tar.gz")
    with pytest.raises(BadCommand, match="built without zstd"):
        check_output(str(tmp_path / "new.tar.zst"))
    with pytest.raises(BackendError, match="built without zstd"):
        await verify_file(str(tmp_path / "db.tar.zst"))


async def test_a_directory_stands_for_its_newest_backup(tmp_path: Path) -> None:
    async def newest() -> str:
        return os.path.basename(await resolved_backup(str(tmp_path), CommandEnvironment()))

    with pytest.raises(BadCommand, match="has no backup"):
        await newest()
    # GIVEN two backups, of which the older was copied last, and files that do not matter
    await save(tmp_path / "a.tar.zst", replace(MANIFEST, created="2020-01-03T03:00:00Z"))
    await save(tmp_path / "b.tar", replace(MANIFEST, created="2020-01-02T03:00:00Z"))
    for name in (".dnet-tui-1.partial", ".hidden.tar", "notes.txt", "db-20200101T030000Z.tar"):
        (tmp_path / name).write_text("damaged")
    assert await newest() == "a.tar.zst"
    # WHEN a newer file is damaged, THEN no older one is taken in its place
    for name in ("db-20200104T030000Z.tar.gz", "today.tar"):
        (tmp_path / name).write_text("damaged")
        with pytest.raises(BadCommand, match=f"newest file .*{name} is not a dnet-tui backup"):
            await newest()
        (tmp_path / name).unlink()
    # WHEN another swarm has saved the same volume there, THEN the user must choose
    nodes = {id: replace(node, hostname="staging") for id, node in MANIFEST.nodes.items()}
    await save(tmp_path / "c.tar", replace(MANIFEST, nodes=nodes))
    with pytest.raises(BadCommand, match="several things"):
        await newest()
    # WHEN there are backups of several things, THEN the user must choose
    await save(tmp_path / "c.tar", replace(MANIFEST, name="web"))
    with pytest.raises(BadCommand, match="several things") as raised:
        await newest()
    assert "a.tar.zst (volume db)" in raised.value.errors[0].suggestion
    assert "c.tar (volume web)" in raised.value.errors[0].suggestion
