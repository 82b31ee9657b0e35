"""A backup does not replace a better one, on the simulated swarm."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import tarfile
import time
from dataclasses import replace

import pytest
from msgspec import structs

from backends.change.transfer.archive.earlier import EarlierBackup, read_earlier
from backends.change.transfer.archive.files import reading, writing
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.backup.comparing import objections_to_copy, objections_to_plan
from backends.demo.make.storage import add_volume
from backends.model import Node, Snapshot, Volume
from backends.model.wire import rfc3339
from backends.state.data.marks import mark_label
from tests.applying import apply
from tests.unit.backends.change.transfer import test_move
from tests.unit.backends.change.transfer.test_backup import refusal, run, update
from tests.unit.backends.change.transfer.test_move import SOURCE, TARGET

swarm = test_move.swarm
ROWS = {"table": bytes(200_000)}
MIB, THEN = 1 << 20, 1_700_000_000.0


@pytest.fixture
async def file(swarm, tmp_path):
    """A good backup of ``db``."""
    swarm.host(SOURCE).data["tables"] = dict(ROWS)
    await run(swarm, f"backup --live db {tmp_path}/db.tar")
    return tmp_path / "db.tar"


@pytest.mark.parametrize(
    ("left", "why"), [({}, "tables is empty, and had 195 KiB"), ({"VERSION": b"1"}, "has shrunk from 195 KiB to 1 B")]
)
async def test_lost_data_replaces_a_backup_only_on_request(swarm, file, left, why):
    # GIVEN a backup, after which the data is lost
    good = file.read_bytes()
    swarm.host(SOURCE).data["tables"] = left
    # WHEN it is backed up again THEN that is refused before anything stops
    assert why in await refusal(swarm, f"backup db {file}")
    # WHEN the user insists THEN the plan says what is lost, and the file is replaced
    assert why in " ".join((await swarm.prepare(f"dnet-tui backup --replace db {file}")).plan.all_warnings)
    assert file.read_bytes() == good
    await run(swarm, f"backup --replace db {file}")
    assert file.stat().st_size < len(good) / 2
    # THEN the next backup needs no flag
    await run(swarm, f"backup db {file}")


@pytest.mark.parametrize(("left", "why"), [({}, "tables is empty"), ({"VERSION": b"1"}, "tables has shrunk")])
async def test_data_that_is_lost_after_the_plan_replaces_nothing(swarm, file, left, why):
    good, prepared = file.read_bytes(), await swarm.prepare(f"dnet-tui backup db {file}")
    swarm.host(SOURCE).data["tables"] = left
    result = await apply(swarm.changer, prepared)
    assert (result.status, why in result.text) == ("failing", True), result.text
    assert file.read_bytes() == good
    assert not [*file.parent.glob(".*.partial")]
    await swarm.assert_on(SOURCE, left)


async def back_up_changing(swarm, file, at_plan, at_copy):
    """Backs up a program that rewrites its files as it stops, beside a large volume. Returns the result."""
    swarm.host(SOURCE).data["tables"] = at_plan
    prepared = await swarm.prepare(f"dnet-tui backup --live db {file}")
    swarm.host(SOURCE).data["tables"] = at_copy
    return await apply(swarm.changer, prepared)


async def test_what_was_archived_counts_and_not_what_was_measured(swarm, tmp_path):
    file = tmp_path / "db.tar"
    add_volume(swarm.server.world, swarm.host(SOURCE), "uploads")
    swarm.host(SOURCE).data["uploads"] = {"film": bytes(2 * MIB)}
    await update(swarm, "--mount-add src=uploads,dst=/uploads")
    # WHEN a large temporary file is deleted by each stop THEN no backup is refused
    for at_plan in (ROWS | {"temporary": bytes(MIB)}, ROWS, {"temporary": bytes(MIB)}):
        assert (await back_up_changing(swarm, file, at_plan, ROWS)).ok
    # WHEN the data was saved only by the stop, and is gone now THEN the file is kept
    file.unlink()
    assert (await back_up_changing(swarm, file, {}, ROWS)).ok
    assert "tables is empty" in (await back_up_changing(swarm, file, {}, {})).text
    assert "tables has shrunk" in (await back_up_changing(swarm, file, ROWS, {"dump": b"0"})).text


async def test_a_better_backup_that_arrives_after_the_plan_is_kept(swarm, file):
    swarm.host(SOURCE).data["tables"] = {"VERSION": b"1"}
    other = file.with_name("other.tar")
    await run(swarm, f"backup --live db {other}")
    prepared = await swarm.prepare(f"dnet-tui backup --live db {other}")
    other.write_bytes(file.read_bytes())
    assert not (await apply(swarm.changer, prepared)).ok
    assert other.read_bytes() == file.read_bytes()


async def test_a_displaced_service_replaces_no_backup_however_large_its_copy(swarm, file):
    # GIVEN a service that runs on another copy
    await swarm.docker("service rm app")
    await update(swarm, f"--constraint-rm node.hostname=={SOURCE}")
    line = f"docker service update --constraint-add node.hostname=={TARGET} db"
    await swarm.do(line)
    add_volume(swarm.server.world, swarm.host(TARGET), "tables")
    swarm.host(TARGET).data["tables"] = {"table": bytes(300_000)}
    # WHEN that copy is backed up THEN the file is kept
    for flags in ("", f"--from {TARGET}"):
        (error,) = await swarm.try_prepare(f"dnet-tui backup {flags} db {file}")
        assert f"left tables behind on {SOURCE}" in error.message
        assert "this is the copy on" not in error.message
        assert (error.is_refusal, "dnet-tui why" in error.suggestion) == (True, True)
    # WHEN there is no file THEN a copy must be chosen
    assert "--from NODE" in await refusal(swarm, f"backup db {file}.new")
    # WHEN the original copy is chosen, or the new one accepted THEN the file is replaced
    await run(swarm, f"backup --live --from {SOURCE} db {file}")
    await run(swarm, f"backup --live --replace db {file}")
    assert file.stat().st_size > 300_000


async def test_a_bind_mount_inside_another_one_is_compared_too(swarm, tmp_path):
    swarm.host(SOURCE).data.update({"/srv/app": dict(ROWS), "/srv/app/db": {"table": b"rows"}})
    await swarm.create("site", "--mount type=bind,src=/srv/app,dst=/app --mount type=bind,src=/srv/app/db,dst=/db")
    await run(swarm, f"backup --live site {tmp_path}/site.tar")
    swarm.host(SOURCE).data["/srv/app/db"] = {}
    assert "/srv/app/db is empty" in await refusal(swarm, f"backup site {tmp_path}/site.tar")


async def test_data_that_has_become_disposable_may_be_left_out(swarm, file):
    await update(swarm, "--label-add dnet-tui.disposable=true")
    await run(swarm, f"backup --live db {file}")
    assert file.stat().st_size < len(ROWS["table"])


@pytest.mark.parametrize("flags", ["", f"--from {SOURCE}"])
async def test_a_new_volume_that_is_only_a_little_smaller_replaces_nothing(swarm, file, flags):
    add_volume(swarm.server.world, swarm.host(SOURCE), "tables", age=-10)
    swarm.host(SOURCE).data["tables"] = {"table": bytes(190_000)}
    assert "created anew" in await refusal(swarm, f"backup {flags} db {file}")


async def test_a_moved_service_replaces_its_backup(swarm, file):
    await run(swarm, f"move db {TARGET}")
    await run(swarm, f"backup --live db {file}")


async def test_a_path_on_a_network_mount_may_be_read_from_another_node(swarm, tmp_path, monkeypatch):
    # GIVEN a backup of a bind mount that turns out to be on NFS
    async def read_storage(*_, **__):
        store = swarm.cluster._store
        store.snapshot = replace(store.snapshot, network_mounts={store.snapshot.node_id: ("/mnt",)})

    for node in (SOURCE, TARGET):
        swarm.host(node).data["/mnt/site"] = dict(ROWS)
    await swarm.create("site", "--mount type=bind,src=/mnt/site,dst=/data")
    await run(swarm, f"backup --live site {tmp_path}/site.tar")
    monkeypatch.setattr(swarm.cluster, "read_storage", read_storage)
    # WHEN it is read from another node THEN the file is replaced
    await run(swarm, f"backup --live --from {TARGET} site {tmp_path}/site.tar")


async def test_a_script_gets_exit_code_1(tmp_path):
    # GIVEN a large backup of one of the demo's volumes
    saved = part("registry-cache", 1 << 30)
    async with writing(path := f"{tmp_path}/cache.tar", "id") as archive:
        await archive.begin(structs.replace(manifest(saved), kind="volume", name=saved.name))
    # WHEN a small one is to replace it THEN the command fails, and says why
    command = [sys.executable, "-m", "tui", "--demo", "backup", "--yes", "--json", "--from=manager-1", saved.name, path]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, input="", timeout=120)
    assert done.returncode == 1, done.stderr
    assert f"{path} is kept" in json.loads(done.stdout)["text"]
    assert "--replace" in done.stderr


def part(name="db", size=40 * MIB, node="a", **fields):
    kind = "bind" if name.startswith("/") else "volume"
    return BackupPart(path=f"{kind}s/x", kind=kind, name=name, node=node, size=size, **{"entries": 9, **fields})


def manifest(*parts):
    nodes = {id: SavedNode(id) for id in "ab"}
    return Manifest(kind="stack", name="shop", created=stamp(THEN), nodes=nodes, parts=parts)


def stamp(at):
    return rfc3339.render(at)


def objections(old, new, *, created=THEN - 9, marked=None, engine="28.0.0"):
    """``created`` and ``marked`` are the times of the volume ``db``, on both nodes."""
    labels = {mark_label("db"): stamp(marked)} if marked else {}
    nodes = {id: Node(id=id, hostname=id, engine_version=engine, labels=labels) for id in "ab"}
    volumes = {f"{id}/db": Volume(name="db", node_id=id, created=created) for id in "ab"}
    snapshot = Snapshot(nodes=nodes, volumes=volumes, taken=time.time())
    return " ".join(objections_to_plan(EarlierBackup("shop.tar", manifest(*old), 1 << 40), manifest(*new), snapshot))


UPLOADS = part("uploads", 900 * MIB)


@pytest.mark.parametrize(
    ("old", "new", "facts", "why"),
    [
        ([UPLOADS, part()], [UPLOADS, part(size=19 * MIB)], {}, "db has shrunk from 40 MiB to 19 MiB"),
        ([part(size=400)], [part(size=0)], {}, "db is empty"),
        ([part(size=0)], [part(size=0, entries=0)], {}, "db is empty"),
        ([UPLOADS, part()], [UPLOADS, part("renamed")], {}, "it holds db, which this backup would lack"),
        ([part(), part(node="b")], [part(), part(size=MIB, node="b")], {}, "db has shrunk"),
        ([part(), part(node="b")], [part()], {}, "it holds db from b, which this backup would lack"),
        ([part()], [part(size=50 * MIB, node="b")], {}, "db from a, but this is the copy on b"),
        ([part()], [part(node="b")], {"marked": THEN - 9}, "db from a"),
        ([part()], [part(size=39 * MIB)], {"created": THEN + 9}, "created anew"),
        ([part()], [part(size=MIB)], {"marked": THEN + 9}, "db has shrunk"),
    ],
)
def test_a_worse_backup_is_recognized(old, new, facts, why):
    assert why in objections(old, new, **facts)


@pytest.mark.parametrize(
    ("old", "new", "facts"),
    [
        ([part()], [part(size=20 * MIB)], {}),
        ([part(size=9000)], [part(size=10)], {}),
        ([part(size=0, entries=0)], [part(size=0, entries=0, node="b")], {}),
        ([part("/a/b")], [part("/a")], {}),
        ([part(), part(size=MIB, node="b")], [part(), part(size=MIB, node="b")], {}),
        ([part()], [part(size=39 * MIB, node="b")], {"created": THEN + 9, "marked": THEN + 9}),
        ([part(shared=True)], [part(node="b")], {}),
        ([part()], [part(size=41 * MIB)], {"created": THEN + 9}),
        ([part()], [part(size=39 * MIB)], {"created": THEN + 9, "engine": "20.10.24"}),
        ([part()], [part(size=39 * MIB, options={"type": "nfs"})], {"created": THEN + 9}),
    ],
)
def test_an_ordinary_change_is_accepted(old, new, facts):
    assert objections(old, new, **facts) == ""


def test_a_file_that_has_lost_most_of_its_tiny_members_is_worse():
    tiny = manifest(part(size=9000, entries=1000))
    earlier = EarlierBackup("shop.tar", tiny, 2 * MIB)
    assert objections_to_copy(earlier, tiny, {}, 8192, Snapshot()) == ["the backup has shrunk from 2 MiB to 8 KiB"]


async def test_parts_are_added_up_from_their_headers(request, tmp_path):
    # GIVEN a backup that GNU tar wrote on real nodes
    path = request.path.with_name("backup-format-1.tar")
    with reading(str(path)) as archive:
        saved = await archive.begin()
    with tarfile.open(path) as tar:
        members = {p.path: [m for m in tar if f"{m.name}/".startswith(f"{p.path}/")] for p in saved.parts}
    # WHEN it is read THEN the counts are those of its members, without the root directories
    archived = (await read_earlier(str(path), saved)).archived
    assert {key: each.entries for key, each in archived.items()} == {
        key: len(each) - each[0].isdir() for key, each in members.items()
    }
    # WHEN it is cut off THEN the manifest's figures stand in
    (tmp_path / "cut.tar").write_bytes(path.read_bytes()[: members[saved.parts[-1].path][0].offset])
    cut = await read_earlier(f"{tmp_path}/cut.tar", saved)
    assert [*cut.archived] == [*archived][:-1]
    assert cut.contents_of(saved.parts[-1]) == saved.parts[-1].contents
