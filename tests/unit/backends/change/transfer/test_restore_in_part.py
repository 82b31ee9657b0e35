"""Restores of a part of a backup or under another name, and the old copy of the replaced data."""

from __future__ import annotations

import copy
import io
import tarfile
from dataclasses import replace

import pytest

from backends.change.cli.flag_error import BadCommand
from backends.change.effects import RiskLevel
from backends.change.line import parse_line
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.request import render
from backends.change.steps import Compiled
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.backup import restore_plan
from backends.change.transfer.backup.narrowing import narrowed
from backends.change.transfer.backup.selection import read_nodes
from backends.change.transfer.backup.service_copies import Renaming, copy_of
from backends.change.transfer.backup.subtree import SubtreeFilter
from backends.change.transfer.restore_scope import Subtree
from backends.change.volume.verbs import prune_exemption
from backends.model import EMPTY, STACK_LABEL, Key, Kind
from backends.model.guard import GUARD_LABEL
from backends.nodes.volumes.container import StepFailed
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement
from backends.state.data.old_copies import OLD_COPY_LABEL
from backends.state.data.stores import store
from backends.util.errors import BackendError
from backends.util.wording import size
from tests.applying import apply
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, NFS, OTHER, SHARED, TABLES, Killed
from tests.unit.backends.change.transfer.test_backup_pause import cut_off
from tests.unit.tui.actions.support import on, render_context
from tui.actions.data import DATA
from tui.views.details.storage import volume_detail

swarm = small_swarm.swarm
SAVED = {"a/one": b"saved", "a/two": b"saved", "b": b"saved"}
TODAY = {"a/one": b"today", "a/three": b"today", "b": b"today"}
VOLUMES = {"shop_db": "shop_tables", "shop_web": "shop_files"}


@pytest.fixture
async def file(swarm):
    """A backup of the stack ``shop``, whose data and specs have changed since."""
    for service, volume in VOLUMES.items():
        swarm.write(SAVED, name=volume)
        await swarm.create(service, f"--label {STACK_LABEL}=shop --mount src={volume},dst=/data")
    await swarm.do(f"backup --live shop {swarm.folder}/shop.tar")
    for service, volume in VOLUMES.items():
        swarm.write(TODAY, name=volume)
        swarm.edit(service, lambda spec: spec["Labels"].update(age="today"))
    return swarm.folder / "shop.tar"


def data(swarm):
    return [swarm.data(name=volume) for volume in VOLUMES.values()]


def old_copies(swarm):
    volumes = swarm.world.hosts[HOME].volumes
    return sorted(name for name, volume in volumes.items() if OLD_COPY_LABEL in (volume["Labels"] or ()))


def guarded(swarm):
    containers = swarm.world.hosts[HOME].containers.values()
    return sorted(each["Mounts"][-1]["Name"] for each in containers if GUARD_LABEL in each["Config"]["Labels"])


def services(swarm, *names):
    return copy.deepcopy([swarm.world.find("service", name) for name in names])


@pytest.mark.parametrize(
    ("flags", "expected", "ages"),
    [
        ("--data-only", [SAVED, SAVED], ["today", "today"]),
        ("--service db", [SAVED, TODAY], [None, "today"]),
        ("--service shop_db --data-only", [SAVED, TODAY], ["today", "today"]),
        ("--volume files", [TODAY, SAVED], ["today", "today"]),
        ("--service web --path ./a/", [TODAY, {**SAVED, "b": b"today"}], ["today", "today"]),
    ],
)
async def test_only_the_chosen_part_is_restored_and_the_undo_brings_it_back(swarm, file, flags, expected, ages):
    others = [name for name, files in zip(VOLUMES, expected, strict=True) if files == TODAY]
    untouched = services(swarm, *others)
    prepared = await swarm.plan(f"restore {flags} {file}")
    undo = render(prepared.plan.undo.request)

    result = await swarm.do(prepared)

    assert (prepared.plan.risk_level, data(swarm)) == (RiskLevel.LOSES, expected)
    assert [swarm.spec(name)["Labels"].get("age") for name in VOLUMES] == ages
    assert services(swarm, *others) == untouched
    assert guarded(swarm) == old_copies(swarm) != []
    assert undo in result.text
    await swarm.do(undo.removeprefix("dnet-tui "))
    assert (data(swarm), [swarm.nodes(name) for name in VOLUMES]) == ([TODAY, TODAY], [[HOME], [HOME]])


async def test_a_missing_file_comes_back_while_its_users_run(swarm, file):
    before = services(swarm, *VOLUMES)
    prepared = await swarm.plan(f"restore --volume files --path a/two {file}")
    await swarm.do(prepared)
    assert (prepared.plan.title, prepared.plan.risk_level) == ("Restore shop_files/a/two", RiskLevel.NONE)
    assert (services(swarm, *VOLUMES), data(swarm)) == (before, [TODAY, {**TODAY, "a/two": b"saved"}])
    assert (old_copies(swarm), guarded(swarm)) == ([], [])


async def test_unclear_choices_are_refused(swarm, file):
    for flags, text in {
        "--service dv": "no service dv",
        "--volume filez": "no volume filez",
        "--path a": "needs one volume",
        "--volume files --path a/../../b": "not a path inside",
        "--volume files --path .": "not a path inside",
        "--as shop": "stack shop exists already",
        "--volume files --as shop_tables": "volume shop_tables exists already",
        "--volume files --as /etc": "not a valid name",
        "--as a.b": "not a valid name",
    }.items():
        assert text in await swarm.refusal(f"restore {flags} {file}")
    assert "no file or old copy" in await swarm.refusal("restore shop.old-20200101-000000")
    with pytest.raises(BackendError, match=r"no a/on in shop_files \(did you mean a/one"):
        await swarm.plan(f"restore --volume files --path a/on {file}")


async def test_a_copy_runs_beside_the_untouched_original(swarm, file):
    before = services(swarm, *VOLUMES), copy.deepcopy(swarm.world.find("node", HOME)["Spec"])
    prepared = await swarm.plan(f"restore --as past {file}")

    await swarm.do(prepared)

    assert prepared.plan.risk_level is RiskLevel.NONE
    assert (services(swarm, *VOLUMES), swarm.world.find("node", HOME)["Spec"]) == before
    assert (data(swarm), old_copies(swarm)) == ([TODAY, TODAY], [])
    assert (swarm.data(name="past_tables"), swarm.nodes("past_db")) == (SAVED, [HOME])
    await swarm.do(f"restore --volume files --path a/two --as found {file}")
    assert swarm.data(name="found") == {"a/two": b"saved"}


async def test_a_path_of_a_released_backup_is_restored_under_a_new_name(swarm, request):
    file = request.path.with_name("backup-format-1.tar")
    await swarm.do(f"restore --node w1={HOME} --volume /root/up --path /root/up/u --as found {file}")
    assert list(swarm.data(name="found")) == ["u"]


def test_a_copy_shares_no_traffic_and_no_writable_storage():
    nfs = {"DriverConfig": {"Name": "local", "Options": {"type": "nfs"}}}
    mounts = [
        {"Type": "volume", "Source": "{{.Service.Name}}_{{.Task.Slot}}", "Target": "/a", "VolumeOptions": nfs},
        {"Type": "bind", "Source": "/srv/up", "Target": "/b"},
        {"Type": "bind", "Source": "/srv/conf", "Target": "/c", "ReadOnly": True},
        {"Type": "bind", "Source": "/run/docker.sock", "Target": "/d", "ReadOnly": True},
    ]
    container = {"Image": "nginx", "Mounts": mounts, "Env": ["VIRTUAL_HOST=a", "B=1"], "Labels": {"caddy_1": "a"}}
    spec = {
        "Name": "shop_db",
        "Labels": {STACK_LABEL: "shop", "traefik.http.routers.a.rule": "Host(`a`)"},
        "TaskTemplate": {"ContainerSpec": container, "Networks": [{"Target": "edge", "Aliases": ["db"]}]},
        "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]},
    }

    result = copy_of(spec, Renaming("shop", "past", is_stack=True), ["shop_db_1"])

    task = result.spec["TaskTemplate"]
    sources = [(mount["Type"], mount["Source"]) for mount in task["ContainerSpec"]["Mounts"]]
    assert sources == [("volume", "past_db_{{.Task.Slot}}"), ("volume", "past-path-srv-up"), ("bind", "/srv/conf")]
    assert task["Networks"] == [{"Target": "past_isolated", "Aliases": ["db", "shop_db"]}]
    assert not [word for word in ("nfs", "8080", "routers", "caddy", "VIRTUAL_HOST") if word in str(result.spec)]
    assert result.left_out == (
        *("the data in /srv/up", "the mount of /run/docker.sock"),
        *("network edge", "port 8080", "proxy routes"),
    )


async def test_the_menu_brings_back_only_the_old_copy_under_the_cursor(swarm):
    # GIVEN a restore that has replaced a volume on two nodes
    for node in (HOME, OTHER):
        swarm.write(SAVED, node)
    await swarm.create("db", f"--mode global {TABLES}")
    await swarm.do(f"backup --live db {swarm.folder}/db.tar")
    for node in (HOME, OTHER):
        swarm.write(TODAY, node)
    await swarm.do(f"restore --data-only {swarm.folder}/db.tar")
    inspector = Inspector(swarm.cluster.snapshot, swarm.cluster.engine)
    await read_nodes(inspector, swarm.cluster, inspector.snapshot.nodes)
    key = Key(Kind.VOLUME, f"{swarm.world.find('node', HOME)['ID']}/{old_copies(swarm)[0]}")

    # WHEN the user chooses "bring back" on one of the two old copies
    context = on(key, view="volumes", snapshot=inspector.snapshot)
    next(action for action in DATA if action.id == "data.bring-back").run(context)
    ((_, (line,), *_),) = context.ui.calls
    prepared = await swarm.plan(line.removeprefix("dnet-tui "))
    await swarm.do(prepared)

    # THEN the plan counts only that one, and the other node keeps its data
    assert f": {size(prepared.compiled.request.manifest.parts[0].size)} of data." in " ".join(prepared.plan.lines)
    assert (swarm.data(HOME), swarm.data(OTHER)) == (TODAY, SAVED)
    # and the details have shown commands for that node alone
    detail = repr(volume_detail(inspector.snapshot.volumes[key.id], render_context(inspector.snapshot), 200, full=True))
    assert line in detail
    assert f"dnet-tui do --node {HOME} -- docker volume rm" in detail


async def test_an_old_copy_stays_until_it_is_removed(swarm, file):
    await swarm.do(f"restore --data-only {file}")
    files, tables = old_copies(swarm)
    prepared = await swarm.plan(f"restore --data-only --no-old-copy {file}")
    assert dict(prepared.plan.facts)["earlier"].startswith("2 old copies with 30 B")
    assert "Deletes the present data" in str(prepared.plan.all_warnings)
    old = store(prepared.snapshot, tables)
    assert (old.state_of(old.copies[0]), store(prepared.snapshot, "shop_tables").strays) == ("old", ())
    await swarm.do(prepared)
    assert "old copy" in prune_exemption(old.copies[0].volume)
    assert old_copies(swarm) == [files, tables]

    removal = replace(parse_line(f"docker volume rm {files}"), node=HOME)
    changer = await swarm.changer.for_request(removal)
    assert (await apply(changer, await changer.prepare(removal, expected=()), override=True)).ok

    assert guarded(swarm) == old_copies(swarm) == [tables]
    assert "have been removed" in await swarm.refusal(f"restore {tables.replace('shop_tables', 'shop')}")


async def test_without_room_for_an_old_copy_the_plan_says_that_the_data_is_deleted(swarm, file, monkeypatch):
    async def measure(self, measure=NodeData.measure):
        return Measurement(exists=False, free=1, device="other") if ".old-" in self.source else await measure(self)

    monkeypatch.setattr(NodeData, "measure", measure)
    prepared = await swarm.plan(f"restore --volume files {file}")
    await swarm.do(prepared)
    assert "No old copy of shop_files" in str(prepared.plan.all_warnings)
    assert (prepared.plan.undo.possible, old_copies(swarm)) == (False, [])


async def test_an_undone_restore_leaves_no_old_copy(swarm, file):
    await swarm.kill(f"restore {file}", "stopping")
    assert (await swarm.recover(undo=True)).ok
    assert (data(swarm), old_copies(swarm), guarded(swarm)) == ([TODAY, TODAY], [], [])


@pytest.mark.parametrize("error", [Killed(), StepFailed("The disk is full.")], ids=["killed", "failed"])
async def test_the_replaced_data_survives_an_interruption_before_it_is_kept(swarm, file, error):
    async def retire(*_):
        raise error

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodeData, "retire", retire)
        result = await swarm.run(f"restore --volume files {file}")
    if result is None:
        assert (await swarm.recover(undo=False)).ok
        assert swarm.data(name=old_copies(swarm)[0]) == TODAY
    else:
        assert (result.ok, [*swarm.world.hosts[HOME].staged.values()]) == (False, [("swapped", TODAY)])
        assert "to bring it back" not in result.text
    assert (data(swarm), swarm.nodes("shop_web")) == ([TODAY, SAVED], [HOME])


async def test_an_old_copy_that_was_not_filled_is_not_restored(swarm, file):
    async def retire(data, id, volume, retire=NodeData.retire):
        if data.source == "shop_files":
            raise StepFailed("The disk is full.")
        await retire(data, id, volume)

    prepared = await swarm.plan(f"restore --data-only {file}")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodeData, "retire", retire)
        assert "to bring it back" not in (await swarm.run(prepared)).text
    swarm.write({}, name=old_copies(swarm)[0])
    assert "is empty, although" in await swarm.refusal(render(prepared.plan.undo.request).removeprefix("dnet-tui "))


async def test_an_undo_does_not_replace_a_shared_volume_with_a_local_one(swarm):
    swarm.write(SAVED, name="files", options=NFS)
    await swarm.create("web", SHARED)
    await swarm.do(f"backup --live web {swarm.folder}/web.tar")
    await swarm.do(f"restore --data-only {swarm.folder}/web.tar")
    undo = f"restore {old_copies(swarm)[0]}"
    assert (await swarm.plan(undo)).compiled.request.manifest.parts[0].options == NFS
    swarm.scale("web", 0)
    del swarm.world.hosts[HOME].volumes["files"]
    assert "The shared volume files is gone" in await swarm.refusal(undo)


def test_a_service_with_a_templated_path_gets_only_that_of_an_outer_one():
    inner = BackupPart(path="binds/x", kind="bind", name="/srv/data/app", node="n", users=("app",))
    outer = BackupPart(path="binds/srv", kind="bind", name="/srv/data", node="n", users=("app", "b"), inner=(inner,))
    mount = {"Type": "bind", "Source": "/srv/data/{{.Service.Name}}", "Target": "/a"}
    spec = {"Name": "app", "TaskTemplate": {"ContainerSpec": {"Image": "nginx", "Mounts": [mount]}}}
    manifest = Manifest(kind="stack", name="s", nodes={"n": SavedNode("n")}, parts=(outer,), services={"app": spec})
    assert narrowed(manifest, parse_line("dnet-tui restore --service app f").options).path_in(outer) == "app"


async def stream(step):
    """``b/link`` is a hard link to a file with a long name in ``a``."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name in ("", "a/", f"a/{'x' * 200}", "a/y", "b/", "b/link", "bb"):
            member = tarfile.TarInfo(f"data/{name}")
            if name == "b/link":
                member.type, member.linkname = tarfile.LNKTYPE, f"data/a/{'x' * 200}"
            elif member.name.endswith("/"):
                member.type = tarfile.DIRTYPE
            else:
                member.size = 700
            tar.addfile(member, io.BytesIO(bytes(700)))
    for start in range(0, archive.tell(), step):
        yield archive.getvalue()[start : start + step]


@pytest.mark.parametrize("step", [100, 512, 1 << 20])
async def test_a_subtree_brings_the_contents_of_its_hard_links(step):
    with pytest.raises(BackendError, match="hard link"):  # as in a pipe
        _ = [chunk async for chunk in SubtreeFilter("data", Subtree("b"), "v").filtered(stream(step))]
    surveyed = await SubtreeFilter("data", Subtree("b"), "v").survey(stream(step))

    chunks = [chunk async for chunk in SubtreeFilter("data", surveyed, "v").filtered(stream(step))]

    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as tar:
        assert tar.getnames() == ["data", "data/a", f"data/a/{'x' * 200}", "data/b", "data/b/link"]
        assert tar.extractfile("data/b/link").read() == bytes(700)


@pytest.mark.parametrize(
    ("flags", "title"),
    [("", "Restore shop"), ("--service db", "Restore shop_db"), ("--service db --as past", "Restore shop as past")],
)
async def test_the_plan_names_what_is_restored(swarm, file, flags, title):
    assert (await swarm.plan(f"restore {flags} {file}")).plan.title == title


def test_a_restore_without_its_draft_has_only_a_title_and_no_undo():
    request = parse_line("dnet-tui restore a.tar")
    assert restore_plan.plan(request, EMPTY, None) == PlanSummary("Restore a.tar", ())
    assert restore_plan.undo(request, Compiled(request, ()), EMPTY) == Undo()


def _bind(name, **fields):
    return BackupPart(path=f"binds/{name.replace('/', '_')}", kind="bind", name=name, node="n", **fields)


@pytest.mark.parametrize(
    ("parts", "flags", "message"),
    [
        ((), "--data-only", "has no data for shop"),
        ((_bind("/a", inner=(_bind("/a/b"), _bind("/a/c"))),), "--volume /a/b --volume /a/c", "saved as parts of /a"),
        ((_bind("/a", is_file=True),), "--path b", "/a is a single file"),
    ],
)
def test_choices_that_the_backup_cannot_serve_are_refused(parts, flags, message):
    manifest = Manifest(kind="stack", name="shop", nodes={"n": SavedNode("n")}, parts=parts)
    with pytest.raises(BadCommand) as refusal:
        narrowed(manifest, parse_line(f"dnet-tui restore {flags} a.tar").options)
    assert message in refusal.value.errors[0].message


async def test_two_copies_do_not_share_a_name(swarm):
    for path in ("/srv/a/b", "/srv/a-b"):
        swarm.write(SAVED, name=path)
    await swarm.create("web", "--mount type=bind,src=/srv/a/b,dst=/x --mount type=bind,src=/srv/a-b,dst=/y")
    await swarm.do(f"backup --live web {swarm.folder}/web.tar")
    assert "Two copies would have the name" in await swarm.refusal(f"restore --as past {swarm.folder}/web.tar")


async def test_the_old_copy_of_a_path_takes_no_other_path(swarm, file):
    await swarm.do(f"restore --volume files --path a {file}")
    assert "has only one path already" in await swarm.refusal(f"restore --path b {old_copies(swarm)[0]}")


async def test_an_old_copy_on_an_unreachable_node_is_not_called_missing(swarm, file, monkeypatch):
    cut_off(swarm, monkeypatch, OTHER)
    with pytest.raises(BackendError, match="other"):
        await swarm.plan("restore shop.old-20200101-000000")


async def test_one_of_several_old_copies_is_restored_by_its_own_name(swarm, file):
    await swarm.do(f"restore --data-only {file}")
    await swarm.do(f"restore {old_copies(swarm)[0]}")
    assert data(swarm) == [SAVED, TODAY]


async def test_the_last_old_copy_of_a_volume_is_restored_without_its_namesake(swarm):
    for node in (HOME, OTHER):
        swarm.write(SAVED, node)
    await swarm.create("db", f"--mode global {TABLES}")
    await swarm.do(f"backup --live db {swarm.folder}/db.tar")
    swarm.write(TODAY)
    await swarm.do(f"restore --data-only {swarm.folder}/db.tar")
    (name,) = old_copies(swarm)
    del swarm.world.hosts[OTHER].volumes[name]
    await swarm.do(f"restore {name}")
    assert swarm.data() == TODAY
