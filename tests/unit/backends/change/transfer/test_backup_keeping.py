"""Backups to a directory, and ``--keep``."""

from __future__ import annotations

import re

import pytest

from backends.change.transfer.archive.tar import BadArchive
from backends.change.transfer.backup import keeping
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, OTHER

swarm = small_swarm.swarm


@pytest.fixture
async def folder(swarm, tmp_path):
    await swarm.create_db()
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups"


async def back_up(swarm, folder, flags="", name="db"):
    """Returns the new file's name, and the result."""
    before = names(folder)
    result = await swarm.do(f"backup --pause {flags} {name} {folder}")
    (new,) = names(folder) - before
    return new, result


def names(folder):
    return {path.name for path in folder.iterdir()}


async def test_the_oldest_backups_of_the_same_thing_are_removed(swarm, folder):
    # GIVEN three backups, one of a volume of the same name, and other files
    first, second, third = [(await back_up(swarm, folder, flags))[0] for flags in ("", "--compress zstd", "")]
    assert re.fullmatch(r"db-\d{8}T\d{6}Z\.tar\.zst", second)
    swarm.write(OLD, name="db")
    (folder / (await back_up(swarm, folder, "--type volume"))[0]).rename(folder / "db-20000101T000000Z.tar")
    (folder / "db-20000102T000000Z.tar").write_text("notes")
    (folder / "db-20000103T000000Z.tar").symlink_to(first)
    (folder / "db-before-upgrade.tar").write_bytes((folder / first).read_bytes())
    before = names(folder)
    # WHEN two are to be kept THEN only the two oldest go, as the plan says
    plan = (await swarm.plan(f"backup --pause --keep 2 --type service db {folder}")).plan
    assert dict(plan.facts)["removes"].startswith(f"{first} and {second}, once")
    new, result = await back_up(swarm, folder, "--keep 2 --type service")
    assert names(folder) == before - {first, second} | {new}
    assert (sorted([first, second, third, new]), "2 old backups removed" in result.text) == (
        [first, second, third, new],
        True,
    )


async def test_a_run_of_empty_backups_does_not_push_out_the_last_good_one(swarm, folder):
    swarm.write({"table": bytes(100_000)})
    good, _ = await back_up(swarm, folder)
    swarm.write({})
    for _ in range(2):
        empty, result = await back_up(swarm, folder, "--keep 1")
        assert names(folder) == {good, empty}
        assert "tables is empty" in " ".join(result.outcome.warnings)
    assert f"but 98 KiB in the earlier {good}" in str((await swarm.plan(f"restore {folder}")).plan.cautions)
    last, _ = await back_up(swarm, folder, "--keep 1 --replace")
    assert names(folder) == {last}


async def test_nothing_is_removed_unless_the_new_backup_is_verified(swarm, folder, monkeypatch):
    async def verify_file(path):
        raise BadArchive(f"{path} is damaged.")

    good, _ = await back_up(swarm, folder)
    monkeypatch.setattr(keeping, "verify_file", verify_file)
    assert "all earlier backups are kept" in (await swarm.run(f"backup --pause --keep 1 db {folder}")).text
    assert names(folder) == {good}


async def test_only_what_is_planned_and_still_surplus_is_removed(swarm, folder):
    first, second = [(await back_up(swarm, folder))[0] for _ in range(2)]
    prepared = await swarm.plan(f"backup --pause --keep 2 db {folder}")
    (folder / second).unlink()
    await swarm.do(prepared)
    assert first in names(folder)
    prepared = await swarm.plan(f"backup --pause --keep 3 db {folder}")
    (folder / "db-20000101T000000Z.tar").write_bytes((folder / first).read_bytes())
    await swarm.do(prepared)
    assert len(names(folder)) == 4


async def test_the_backups_of_another_node_or_swarm_are_not_counted(swarm, folder, tmp_path, monkeypatch):
    swarm.write(OLD, OTHER)
    await back_up(swarm, folder, f"--from {OTHER}", "tables")
    await back_up(swarm, folder, f"--from {HOME} --keep 1 --replace", "tables")
    assert len(names(folder)) == 2
    prepared = await swarm.plan(f"backup --pause --keep 1 tables {folder}")
    request, state = prepared.compiled.request, prepared.compiled.procedure
    elsewhere = type(request.manifest)(kind="volume", name="tables")
    assert (len(state.surplus), await keeping.surplus(request, state.file, elsewhere)) == (2, [])


async def test_flags_for_a_directory_are_refused_without_one(swarm, folder):
    assert "--keep is for a directory" in await swarm.refusal(f"backup --keep 2 db {folder}/db.tar")
    assert "--compress is for a directory" in await swarm.refusal(f"backup --compress gzip db {folder}/db.tar")
    assert "does not exist" in await swarm.refusal(f"backup db {folder}/missing/")
    assert "would remove the new backup" in await swarm.refusal(f"backup --keep 0 db {folder}")
