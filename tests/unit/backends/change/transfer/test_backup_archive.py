"""The backup format, and the file that a backup is written to."""

from __future__ import annotations

import asyncio
import hashlib
import io
import subprocess
import tarfile
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec import to_builtins
from msgspec.structs import replace

from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.files import check_output, writing
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.archive.members import BadMember, MemberScanner
from backends.change.transfer.archive.tar import ArchiveReader, ArchiveWriter, BadArchive
from backends.util.errors import BackendError

ROOT = "volumes/db"
PART = BackupPart(path=ROOT, kind="volume", name="db", node="n1")
MANIFEST = Manifest(kind="volume", name="db", nodes={"n1": SavedNode("w1")}, parts=(PART,))
LONG = "é" * 90
CONTENT = bytes(1024) + b"rows"


def tar(*members: tuple[str, bytes, str]) -> bytes:
    with tarfile.open(fileobj=(buffer := io.BytesIO()), mode="w") as archive:
        for name, kind, target in ((ROOT, tarfile.DIRTYPE, ""), *members):
            info = tarfile.TarInfo(name)
            info.type, info.linkname, info.mode, info.size = kind, target, 0o700, len(CONTENT) * (kind == b"0")
            archive.addfile(info, io.BytesIO(CONTENT))
    return buffer.getvalue()


VOLUME = tar((f"{ROOT}/{LONG}", tarfile.REGTYPE, ""), (f"{ROOT}/link", tarfile.SYMTYPE, "../../x"))


async def chunks(data: bytes, size: int = 4096) -> AsyncIterator[bytes]:
    for start in range(0, len(data), size):
        yield data[start : start + size]


async def written(manifest: Manifest = MANIFEST, chunk: int = 4096) -> bytes:
    writer = ArchiveWriter(buffer := io.BytesIO(), "db.tar")
    await writer.begin(manifest)
    await writer.add(ROOT, chunks(VOLUME, chunk))
    await writer.end()
    return buffer.getvalue()


async def read(data: bytes) -> tuple[Manifest, list[bytes]]:
    reader = ArchiveReader(io.BytesIO(data), "db.tar")
    manifest = await reader.begin()
    parts = [b"".join([chunk async for chunk in reader.part(part.path)]) for part in manifest.parts]
    await reader.end()
    return manifest, parts


@pytest.mark.parametrize("chunk", [7, 512, 700, 1 << 20])
async def test_a_backup_returns_what_was_written(chunk: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.change.transfer.archive.tar._CHUNK", chunk)
    # WHEN a volume arrives in chunks of any size
    manifest, (part,) = await read(await written(chunk=chunk))
    # THEN it is read back unchanged
    assert (manifest, part.rstrip(b"\0")) == (MANIFEST, VOLUME.rstrip(b"\0"))


async def test_a_backup_is_usable_with_tar_alone(tmp_path: Path) -> None:
    # WHEN tar extracts a backup
    data = await written()
    await asyncio.to_thread(
        subprocess.run, ["tar", "xf", "-"], input=data, cwd=tmp_path, check=True, capture_output=True
    )
    # THEN the files are there, and each checksum covers as many bytes as its name says
    assert (tmp_path / ROOT / LONG).read_bytes() == CONTENT
    first, second = (tmp_path / "checksums").iterdir()
    for file in (first, second):
        assert file.read_text() == f"{hashlib.sha256(data[: int(file.name)]).hexdigest()}  -\n"


@pytest.mark.parametrize("step", [13, pytest.param(1, marks=pytest.mark.slow)])
async def test_every_changed_byte_and_every_cut_is_refused(step: int) -> None:
    # GIVEN a backup
    data = await written()
    for at in range(0, len(data), step):
        # WHEN a bit changes, THEN it is refused
        with pytest.raises(BadArchive):
            await read(data[:at] + bytes([data[at] ^ 1 << at % 8]) + data[at + 1 :])
    for at in (1, *range(128, len(data), 128), len(data) - 1):
        with pytest.raises(BadArchive, match=f"incomplete: it ends after {at:,} bytes"):
            await read(data[:at])


async def test_other_files_are_refused_with_the_cause() -> None:
    # GIVEN files that are not one backup of this format
    fields = to_builtins(MANIFEST)
    for data, cause in {
        b"": "is empty",
        VOLUME: "not a dnet-tui backup",
        b"\xfd7zXZ": "is compressed",
        await written() * 2: "other data follows",
        await written(replace(MANIFEST, format=2)): "newer format 2",
        await written(replace(MANIFEST, parts=(replace(PART, path="volumes/.."),))): "manifest is invalid",
        await written(fields | {"parts": [fields["parts"][0] | {"name": "/srv"}]}): "manifest is invalid",
        await written(fields | {"parts": [fields["parts"][0] | {"kind": "bind", "name": "/"}]}): "manifest is invalid",
        await written(fields | {"nodes": {}}): "manifest is invalid",
    }.items():
        # WHEN one is read, THEN the error says why
        with pytest.raises(BadArchive, match=cause):
            await read(data)


@pytest.mark.parametrize(
    "members",
    [
        [(f"{ROOT}/../x", tarfile.REGTYPE, "")],
        [(f"{ROOT}/{LONG}/../../x", tarfile.REGTYPE, "")],
        [(f"/{ROOT}/x", tarfile.REGTYPE, "")],
        [(f"{ROOT}2/x", tarfile.REGTYPE, "")],
        [(f"{ROOT}/x", tarfile.LNKTYPE, f"{ROOT}/../y")],
        [(ROOT, tarfile.SYMTYPE, "..")],
        [(f"{ROOT}/up", tarfile.SYMTYPE, ".."), (f"{ROOT}/up/x", tarfile.REGTYPE, "")],
    ],
)
def test_members_cannot_leave_the_volume(members: list[tuple[str, bytes, str]]) -> None:
    # WHEN a member points outside, THEN it is not passed on
    with pytest.raises(BadMember, match="outside its volume"):
        MemberScanner(ROOT).scan(tar(*members))


async def test_a_failed_backup_keeps_the_previous_file(tmp_path: Path) -> None:
    # GIVEN a complete backup
    path = tmp_path / "db.tar"

    async def back_up(volume: bytes) -> None:
        check_output(str(path))
        async with writing(str(path), "id") as writer:
            await writer.begin(MANIFEST)
            await writer.add(ROOT, chunks(volume))

    await back_up(VOLUME)
    # WHEN the next one is cut between two members
    with pytest.raises(BackendError, match="only part"):
        await back_up(VOLUME[:512])
    # THEN only the first remains, and is private
    assert [*tmp_path.iterdir()] == [path]
    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (await written(), 0o600)


def test_only_a_backup_is_overwritten(tmp_path: Path) -> None:
    # GIVEN another file
    (tmp_path / "compose.yaml").write_text("services:")
    # WHEN it, or a directory, is named as the destination, THEN that is refused
    for path in (tmp_path / "compose.yaml", tmp_path):
        with pytest.raises(BadCommand, match="is not a backup"):
            check_output(str(path))


async def test_format_1_stays_readable() -> None:
    # WHEN the backup of a real stack is read
    manifest, parts = await read(Path(__file__).with_name("backup-format-1.tar").read_bytes())
    # THEN it has every kind of object
    assert all((manifest.services, manifest.networks, manifest.configs, manifest.secrets, parts))
