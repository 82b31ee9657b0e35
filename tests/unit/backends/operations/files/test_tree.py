"""Packing and unpacking of tar streams, including malicious ones."""

from __future__ import annotations

import errno
import io
import os
import random
import tarfile
from pathlib import Path

import pytest

from backends.operations.files.folder import read_headers, read_rows
from backends.operations.files.tree import CopyProgress, StagedCopy, destination_for, pack, scan
from backends.util.errors import BackendError, Conflict


def unpack(stream, target, progress, *, merge=False):
    copy = StagedCopy(target, progress, merge=merge)
    try:
        copy.unpack(stream)
        copy.commit()
    finally:
        copy.discard()


def archive(*members: tuple[str, bytes, str]) -> io.BytesIO:
    """A tar of (name, type, text of a file or target of a link)."""
    body = io.BytesIO()
    with tarfile.open(fileobj=body, mode="w") as tar:
        for name, kind, text in members:
            member = tarfile.TarInfo(name)
            member.type, member.mode = kind, 0o4755 if kind == tarfile.REGTYPE else 0o755
            if kind == tarfile.REGTYPE:
                member.size = len(text)
                tar.addfile(member, io.BytesIO(text.encode()))
            else:
                member.linkname = text
                tar.addfile(member)
    body.seek(0)
    return body


FILE, FOLDER, LINK, HARD = tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE


def test_directory_round_trip(tmp_path: Path) -> None:
    source = tmp_path / "site"
    (source / "sub").mkdir(parents=True)
    (source / "sub" / "a b\nc").write_text("text")
    (source / "link").symlink_to("/etc/passwd")
    (source / "run").write_text("#!/bin/sh\n")
    (source / "run").chmod(0o6750)
    (source / "sub").chmod(0o1777)
    # WHEN it is packed and unpacked
    body, packed, unpacked = io.BytesIO(), CopyProgress(), CopyProgress()
    items = scan(str(source), packed)
    for item in items:
        item.header.name = f"other/{item.name}"
    pack(body, ((item.header, item) for item in items), packed)
    body.seek(0)
    unpack(body, tmp_path / "copy", unpacked)
    # THEN the copy is the same but for setuid and setgid, and all bytes of files were counted
    copy = tmp_path / "copy"
    assert (copy / "sub" / "a b\nc").read_text() == "text"
    assert os.readlink(copy / "link") == "/etc/passwd"
    assert (copy / "run").stat().st_mode & 0o7777 == 0o750
    assert (copy / "sub").stat().st_mode & 0o7777 == 0o1777
    assert packed.done == unpacked.done == 14
    assert sorted(path.name for path in tmp_path.iterdir()) == ["copy", "site"]


@pytest.mark.parametrize(
    "members",
    [
        [("d/../../out", FILE, "x")],
        [("d/../out", FILE, "x")],
        [("d/link", LINK, "{out}"), ("d/link/out", FILE, "x")],
        [("d/link", LINK, ".."), ("d/link/out", FILE, "x")],
        [("d/link", LINK, "{out}"), ("d/link/out", LINK, "x")],
        [("d/link", LINK, "{out}"), ("d/link/sub/out", LINK, "x")],
        [("d/link", LINK, "{out}"), ("d/link/out", FOLDER, "")],
        [("d/link", LINK, "{out}/../secret"), ("d/link", FILE, "x")],
        [("d/link", LINK, "{out}/.."), ("d/hard", HARD, "d/link/secret")],
        [("{out}/absolute", FILE, "x")],
        [("d/hard", HARD, "{out}/../secret")],
        [("d/hard", HARD, "d/../../secret")],
        [("d/hard", HARD, "/../secret")],
        [("d/device", tarfile.CHRTYPE, "")],
    ],
)
def test_nothing_is_written_or_read_outside(tmp_path: Path, members: list[tuple[str, bytes, str]]) -> None:
    # GIVEN a container that sends names which lead out of the folder
    (tmp_path / "secret").write_text("secret")
    (tmp_path / "in").mkdir()
    (tmp_path / "out").mkdir()
    expanded = [
        (name.format(out=tmp_path / "out"), kind, text.format(out=tmp_path / "out")) for name, kind, text in members
    ]
    # WHEN it is copied out
    progress = CopyProgress()
    unpack(archive(("d", FOLDER, ""), *expanded), tmp_path / "in" / "d", progress)
    # THEN nothing is beside the copy, nor in it from elsewhere
    assert sorted(path.name for path in tmp_path.iterdir()) == ["in", "out", "secret"]
    assert [path.name for path in (tmp_path / "in").iterdir()] == ["d"]
    assert not list((tmp_path / "out").iterdir())
    assert not (tmp_path / "in" / "d" / "hard").exists()
    assert (tmp_path / "secret").read_text() == "secret"


def state(folder: Path) -> dict[str, object]:
    """All that a write could change below a folder."""
    entries: dict[str, object] = {}
    for path in folder.rglob("*"):
        content = os.readlink(path) if path.is_symlink() else path.read_text() if path.is_file() else None
        entries[str(path.relative_to(folder))] = (path.lstat().st_mode, path.lstat().st_nlink, content)
    return entries


@pytest.mark.parametrize("merge", [False, True])
def test_no_random_archive_changes_anything_outside(tmp_path: Path, merge: bool) -> None:
    rng, outside = random.Random(7), tmp_path / "outside"
    (outside / "a").mkdir(parents=True)
    (outside / "b").write_text("secret")
    before, accepted = state(outside), 0

    def name() -> str:
        parts = rng.choices(["a", "b", "c", "..", ".", ""], [5, 5, 3, 1, 1, 1], k=rng.randrange(4))
        return "/".join((rng.choice(["d", "d", "d", ".", "", "..", str(outside)]), *parts))

    for number in range(300):
        target = tmp_path / str(number) / "d"
        (target if merge else target.parent).mkdir(parents=True)
        if merge:
            (target / "c").symlink_to(outside)
        members = [
            (name(), kind, rng.choice([name(), str(outside), str(outside / "b"), "../../outside"]))
            for kind in rng.choices([FILE, FOLDER, LINK, LINK, HARD], k=rng.randrange(1, 6))
        ]
        try:
            unpack(archive(*members), target, CopyProgress(), merge=merge)
            accepted += 1
        except BackendError, OSError:
            pass
        assert state(outside) == before, members
        assert set(os.listdir(target.parent)) <= {"d"}, members
    assert accepted > 50


@pytest.mark.parametrize("obstacle", ["link", "pipe", "folder"])
def test_merge_replaces_only_files_or_changes_nothing(tmp_path: Path, obstacle: str) -> None:
    (tmp_path / "a").write_text("old")
    {"link": lambda path: path.symlink_to("a"), "pipe": os.mkfifo, "folder": os.mkdir}[obstacle](tmp_path / "z")
    before = state(tmp_path)
    members = [("d", FOLDER, ""), ("d/a", FILE, "new"), ("d/z", FILE, "new")]
    with pytest.raises(Conflict, match="z already exists"):
        unpack(archive(*members), tmp_path, CopyProgress(), merge=True)
    assert state(tmp_path) == before
    unpack(archive(*members[:2]), tmp_path, CopyProgress(), merge=True)
    assert (tmp_path / "a").read_text() == "new"
    assert state(tmp_path).keys() == before.keys()


def test_target_link_is_followed_except_to_device_or_stream(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("real")
    assert destination_for("x", str(tmp_path / "link"), is_folder=False) == tmp_path / "real"
    os.mkfifo(tmp_path / "real")
    with pytest.raises(Conflict, match="a device, pipe or socket cannot be replaced"):
        destination_for("x", str(tmp_path / "link"), is_folder=False)
    with (tmp_path / "log").open("w") as log, pytest.raises(Conflict, match="is a file descriptor"):
        destination_for("x", f"/dev/fd/{log.fileno()}", is_folder=False)


def test_the_old_file_survives_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(_: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    (tmp_path / "f").write_text("old")
    before = state(tmp_path)
    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space"):
        unpack(archive(("f", FILE, "new")), tmp_path / "f", CopyProgress())
    assert state(tmp_path) == before


@pytest.mark.parametrize("tail", [b"", b'{"message":"broken"}', b"x" * 512])
def test_archive_truncated_between_files_fails(tmp_path: Path, tail: bytes) -> None:
    body = archive(("d", FOLDER, ""), ("d/a", FILE, "x"), ("d/b", FILE, "x")).getvalue()
    with pytest.raises(tarfile.ReadError):
        unpack(io.BytesIO(body[: 3 * 512] + tail), tmp_path / "d", CopyProgress())
    assert not list(tmp_path.iterdir())


def test_no_partial_copy_remains(tmp_path: Path) -> None:
    body = archive(("big", FILE, "x" * 100_000)).getvalue()
    with pytest.raises((tarfile.ReadError, OSError)):
        unpack(io.BytesIO(body[:50_000]), tmp_path / "big", CopyProgress())
    assert not list(tmp_path.iterdir())


def test_folders_are_not_merged(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    with pytest.raises(Conflict, match="already exists"):
        destination_for("etc", str(tmp_path), is_folder=True)
    assert destination_for("etc", str(tmp_path / "other"), is_folder=True) == tmp_path / "other"
    with pytest.raises(BackendError, match="There is no directory"):
        destination_for("etc", str(tmp_path / "no" / "other"), is_folder=False)


def test_listing_is_parsed_from_stat_output() -> None:
    text = (
        "81a4 10 0 root 0 1700000000 /etc/./group\n"
        "41ed 4096 33 www-data 33 1700000001 /etc/./a b\n"
        "81a0 3 1000 UNKNOWN 1000 1700000002 /etc/./two\nlines\n"
    )
    group, folder, lines = read_rows(text, "/etc/./")
    assert (group.name, group.is_file, group.size) == ("group", True, 10)
    assert (folder.name, folder.is_folder, folder.owner) == ("a b", True, "www-data")
    assert (lines.name, lines.owner) == ("two\nlines", "1000")
    assert read_rows("", "/etc/./") == ()


@pytest.mark.parametrize(("path", "top"), [("/etc", "etc"), ("/", "")])
def test_listing_is_parsed_from_tar_headers(path: str, top: str) -> None:
    body = archive(
        (f"{top}/", FOLDER, ""), (f"{top}/sub", FOLDER, ""), (f"{top}/sub/x", FILE, "x"), (f"{top}/link", LINK, "x")
    )
    listing = read_headers(body, path)
    assert [(entry.name, entry.is_folder, entry.is_link) for entry in listing.entries] == [
        ("sub", True, False),
        ("link", False, True),
    ]
    assert not listing.partial
