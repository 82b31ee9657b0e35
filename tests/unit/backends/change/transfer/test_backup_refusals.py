"""Backups that would be inconsistent, of the wrong copy, or written over something else."""

from __future__ import annotations

import io
import shutil
import tarfile

import pytest
from msgspec import to_builtins

from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import check_output, writing
from backends.change.transfer.archive.members import BLOCK, MemberScanner
from backends.change.transfer.archive.tar import MANIFEST as MANIFEST_NAME
from backends.change.transfer.archive.tar import ArchiveWriter, BadArchive
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NEW, OLD, OTHER, cancel
from tests.unit.backends.change.transfer.test_backup_archive import MANIFEST, ROOT, VOLUME, chunks, read, tar, written

swarm = small_swarm.swarm


@pytest.fixture
def file(tmp_path):
    return tmp_path / "db.tar"


async def test_a_file_that_cannot_be_written_or_read_is_refused(swarm, file, monkeypatch):
    await swarm.create_db()
    assert "not a file that you can read" in await swarm.refusal(f"restore {file}")
    assert "not a directory" in await swarm.refusal(f"backup db {file}/db.tar")
    file.write_text("services:")
    assert "is not a backup that you can read" in await swarm.refusal(f"backup db {file}")
    usage = shutil.disk_usage(file)._replace(free=1)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    assert "the backup needs" in await swarm.refusal(f"backup db {file}.next")


async def test_a_backup_is_not_written_into_its_own_data(swarm, file):
    swarm.set_node(MANAGER, Availability="active")
    swarm.write(OLD, MANAGER, str(file.parent))
    await swarm.create("db", f"--mount type=bind,src={file.parent},dst=/db", on=MANAGER)
    assert "which a restore replaces" in await swarm.refusal(f"backup db {file}")


async def test_one_of_two_unused_copies_is_not_chosen_blindly(swarm, file):
    swarm.write(OLD, HOME)
    swarm.write(NEW, OTHER)
    assert "none is in use" in await swarm.refusal(f"backup tables {file}")


async def test_a_volume_that_is_gone_is_not_backed_up_as_empty(swarm, file):
    await swarm.create_db()
    del swarm.world.hosts[HOME].volumes["tables"]
    assert "but is gone" in await swarm.refusal(f"backup db {file}")


async def test_a_first_backup_does_not_take_the_new_copy_of_a_displaced_service(swarm, file):
    await swarm.create_db()
    swarm.write({}, OTHER)
    swarm.edit("db", lambda spec: spec["TaskTemplate"].update(Placement={"Constraints": [f"node.hostname=={OTHER}"]}))
    assert "left tables behind" in await swarm.refusal(f"backup db {file}")


async def test_a_writer_that_starts_during_the_copy_leaves_no_backup(swarm, file):
    await swarm.create_db()
    swarm.when("copying the data", lambda: swarm.container("late"))
    assert "late" in (await swarm.run(f"backup db {file}")).text
    assert (file.exists(), swarm.nodes()) == (False, [HOME])


async def test_a_cancel_does_not_call_a_complete_backup_failed(swarm, file):
    await swarm.create_db()
    swarm.when(file.exists, cancel)
    await swarm.do(f"backup db {file}")


async def test_recover_removes_the_partial_file_of_a_killed_backup(swarm, file):
    await swarm.create_db()
    await swarm.kill(f"backup db {file}", "reading tables")
    (partial := file.with_name(f".dnet-tui-{swarm.records()[0].id}.partial")).write_text("as SIGKILL leaves it")
    assert (await swarm.recover(undo=False)).ok
    assert (partial.exists(), file.exists(), swarm.nodes()) == (False, False, [HOME])


async def back_up(file, meanwhile=lambda: None):
    async with writing(str(file), "id") as archive:
        await archive.begin(MANIFEST)
        await archive.add(ROOT, chunks(VOLUME))
        meanwhile()


async def test_a_file_that_takes_the_name_meanwhile_is_kept(file):
    with pytest.raises(BackendError, match="another file has taken that name"):
        await back_up(file, lambda: file.write_text("services:"))
    assert file.read_text() == "services:"


async def test_a_backup_is_on_disk_before_it_replaces_the_earlier_one(file, monkeypatch):
    is_in_place = []
    monkeypatch.setattr("os.fsync", lambda _: is_in_place.append(file.exists()))
    await back_up(file)
    assert is_in_place == [False, True]


async def test_an_earlier_backup_that_cannot_be_read_is_kept(file):
    file.write_bytes((await written())[:600])
    with pytest.raises(BadCommand, match="is incomplete"):
        await read_earlier(str(file), MANIFEST)


async def test_an_earlier_backup_that_lacks_a_part_is_compared_by_its_manifest(file):
    async with writing(str(file), "id") as archive:
        await archive.begin(MANIFEST)
    assert (await read_earlier(str(file), MANIFEST)).archived == {}


async def test_no_backup_is_written_that_could_not_be_read(monkeypatch):
    writer = ArchiveWriter(io.BytesIO(), "db.tar")
    with pytest.raises(BackendError, match="cannot be backed up"):
        await writer.add(ROOT, chunks(tar(("elsewhere", tarfile.REGTYPE, ""))))
    monkeypatch.setattr("backends.change.transfer.archive.tar._MAX_MANIFEST", 10)
    with pytest.raises(BackendError, match="exceed"):
        await writer.begin(MANIFEST)


def header(name, kind=tarfile.REGTYPE, size=0, **extended):
    info = tarfile.TarInfo(name)
    info.type, info.size, info.pax_headers = kind, size, extended
    return info.tobuf()


async def test_a_manifest_that_is_huge_or_lacks_a_spec_is_refused():
    for data in (header(MANIFEST_NAME, size=1 << 30), await written(to_builtins(MANIFEST) | {"services": {"db": {}}})):
        with pytest.raises(BadArchive, match="manifest is invalid"):
            await read(data)


@pytest.mark.parametrize(
    ("member", "why"),
    [
        (header(f"{ROOT}/x", tarfile.GNUTYPE_LONGNAME), "unsupported type"),
        (header(f"{ROOT}/x", tarfile.DIRTYPE, size=BLOCK), "unsupported type"),
        (header(f"{ROOT}/x", path=f"{ROOT}/..\0"), "outside its volume"),
        (header(f"{ROOT}/x", tarfile.XHDTYPE, size=1 << 30), "oversized header"),
        (header(f"{ROOT}/x").replace(b"/x", b"/y"), "invalid header"),
    ],
    ids=["long name", "directory with content", "NUL", "huge header", "wrong checksum"],
)
def test_a_member_that_tar_could_read_differently_is_refused(member, why):
    with pytest.raises(ValueError, match=why):
        MemberScanner(ROOT).scan(header(ROOT, tarfile.DIRTYPE) + member)


async def test_a_path_inside_another_one_is_not_saved_twice(swarm, file):
    for path in ("/srv/db", "/srv/db/log"):
        swarm.write(OLD, name=path)
    await swarm.create("db", "--mount type=bind,src=/srv/db,dst=/db --mount type=bind,src=/srv/db/log,dst=/log")
    (part,) = (await swarm.plan(f"backup db {file}")).compiled.request.manifest.parts
    assert (part.name, [inner.name for inner in part.inner]) == ("/srv/db", ["/srv/db/log"])


async def test_a_dash_is_standard_output_and_no_file(tmp_path, monkeypatch, capfdbinary):
    monkeypatch.chdir(tmp_path)
    check_output("-", needed=1 << 60)
    async with writing("-", "id") as writer:
        await writer.begin(MANIFEST)
    assert MANIFEST_NAME.encode() in capfdbinary.readouterr().out
    assert not list(tmp_path.iterdir())
