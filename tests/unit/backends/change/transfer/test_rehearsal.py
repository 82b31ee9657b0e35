"""``dnet-tui restore --rehearse`` on the simulated swarm."""

from __future__ import annotations

import copy
import json
import stat
from dataclasses import replace

import pytest

from backends.change.line import parse_line
from backends.change.plan_summary import PlanSummary
from backends.change.transfer.archive.members import SavedFile
from backends.change.transfer.rehearsal import proving, removing, run
from backends.change.transfer.rehearsal.plan import plan
from backends.change.transfer.rehearsal.state import TrialVolume
from backends.model import EMPTY, Task
from backends.model.guard import GUARD_LABEL
from backends.model.rehearsal import REHEARSAL_PREFIX
from backends.nodes.volumes.data import NodeData
from backends.state.findings import findings
from backends.util.errors import BackendError
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, OLD, OTHER, SHARED, cancel

swarm = small_swarm.swarm


@pytest.fixture(autouse=True)
def _short_watch(monkeypatch):
    monkeypatch.setattr(proving, "STEADY", 0.05)


@pytest.fixture
def file(tmp_path):
    return tmp_path / "backup.tar"


def leftovers(swarm):
    world = swarm.world
    names = [each["Spec"]["Name"] for each in (*world.services.values(), *world.configs.values())]
    names += [network["Name"] for network in world.networks.values()]
    names += [name for host in world.hosts.values() for name in host.volumes]
    return [name for name in names if name.startswith(REHEARSAL_PREFIX)]


def copies(prepared):
    specs = (call.body for call in prepared.compiled.writes if call.path == "/services/create")
    return dict(zip((each.original for each in prepared.compiled.procedure.services), specs, strict=True))


def container(spec):
    return spec["TaskTemplate"]["ContainerSpec"]


async def backed_up_db(swarm, file, flags="", name="db"):
    await swarm.create_db(flags)
    await swarm.do(f"backup --live {name} {file}")


async def backed_up_stack(swarm, file, **services):
    swarm.write(OLD)
    for name, flags in services.items():
        network = "--network name=back,alias=" + name
        if not any(each["Name"] == "back" for each in swarm.world.networks.values()):
            await swarm.changer.submit(await swarm.plan("docker network create -d overlay back"))
        await swarm.create(f"shop_{name}", f"--label com.docker.stack.namespace=shop {network} {flags}")
    await swarm.do(f"backup --live shop {file}")


async def test_a_rehearsal_starts_a_copy_on_the_saved_data_and_touches_nothing_else(swarm, file):
    await backed_up_db(swarm, file)
    swarm.write(small_swarm.NEW)
    before = copy.deepcopy((swarm.world.services, [node["Spec"] for node in swarm.world.nodes.values()]))
    seen = []
    swarm.when("watching", lambda: seen.extend([swarm.locks(), *swarm.world.hosts[HOME].data.values()]))
    result = await swarm.do(f"restore --rehearse {file}")
    assert seen == [set(), small_swarm.NEW, OLD]
    assert "db stayed up for 0 s, without a health check. No --check has read the data of db" in result.text
    assert (swarm.world.services, [node["Spec"] for node in swarm.world.nodes.values()]) == before
    assert (leftovers(swarm), swarm.records(), swarm.data()) == ([], [], small_swarm.NEW)


async def test_a_copy_keeps_nothing_that_reaches_production(swarm, file):
    swarm.write({"": b"setting"}, name="/srv/db.conf")
    swarm.write(OLD, name="files", options=small_swarm.NFS)
    await backed_up_db(
        swarm,
        file,
        f"{SHARED} --mount type=bind,src=/var/run/docker.sock,dst=/sock --mount type=bind,src=/srv/db.conf,dst=/c,ro"
        " -p 80:80 --host prod:192.0.2.9 --dns 192.0.2.9 --cap-add SYS_ADMIN --cap-add CHOWN --log-driver syslog"
        " --reserve-memory 8M --limit-memory 64M --label swarm.cronjob.enable=true"
        " --container-label ofelia.enabled=true -e VIRTUAL_HOST=shop.example -e WHO={{.Service.Name}}.{{.Task.Slot}}",
    )
    prepared = await swarm.plan(f"restore --rehearse {file}")
    spec = copies(prepared)["db"]
    text = json.dumps(spec)
    for word in (
        "sock",
        "/srv",
        "nfs",
        "Ports",
        "192.0.2.9",
        "SYS_ADMIN",
        "syslog",
        "Reserv",
        "cronjob",
        "ofelia",
        "shop",
    ):
        assert word not in text
    assert [REHEARSAL_PREFIX in mount["Source"] for mount in container(spec)["Mounts"]] == [True] * 3
    assert (container(spec)["Env"], container(spec)["CapabilityAdd"]) == (["WHO=db.1"], ["CAP_CHOWN"])
    assert spec["TaskTemplate"]["Resources"] == {"Limits": {"MemoryBytes": 64 << 20}}
    (network,) = (call.body for call in prepared.compiled.writes if call.path == "/networks/create")
    assert network["Internal"]
    assert spec["TaskTemplate"]["Networks"] == [{"Target": network["Name"], "Aliases": ["db"]}]
    assert "/var/run/docker.sock is left out" in " ".join(prepared.plan.all_warnings)


async def test_a_crashing_copy_fails_the_rehearsal_and_is_no_finding(swarm, file):
    await backed_up_db(swarm, file)
    swarm.world.failing.append(("nginx", 1, "task: non-zero exit (1)"))
    snapshots = []
    swarm.when("undoing", lambda: snapshots.append(swarm.cluster.snapshot))
    result = await swarm.run(f"restore --rehearse {file}")
    assert not result.ok
    assert result.text.startswith("The rehearsal failed: db ended on home with exit 1")
    assert "why" not in result.text
    assert (leftovers(swarm), swarm.records()) == ([], [])
    (snapshot,) = snapshots
    assert [service.name for service in snapshot.services.values()] == ["db"]
    assert REHEARSAL_PREFIX not in repr((findings(snapshot, snapshot.taken), snapshot.tasks, snapshot.networks))


@pytest.mark.parametrize("moment", ["watching", "running the check"])
async def test_a_copy_must_stay_up(swarm, file, moment):
    await backed_up_db(swarm, file)

    def crash():
        swarm.finish(next(name for name in leftovers(swarm) if name.endswith("db1")), 1)

    swarm.when(moment, crash)
    assert not (await swarm.run(f"restore --rehearse --check true {file}")).ok


async def test_a_volume_that_may_have_been_replaced_proves_nothing(swarm, file):
    def remove_guard():
        containers = swarm.world.hosts[HOME].containers
        del containers[next(id for id, each in containers.items() if GUARD_LABEL in each["Config"]["Labels"])]

    await backed_up_db(swarm, file)
    swarm.when("watching", remove_guard)
    assert "nothing is proved" in (await swarm.run(f"restore --rehearse {file}")).text


async def test_a_failing_check_shows_its_output_without_secrets(swarm, file):
    await backed_up_db(swarm, file, "-e DB_PASSWORD=hunter2hunter2")
    assert "1 check passed" in (await swarm.do(f"restore --rehearse --check db=true {file}")).text
    result = await swarm.run(f"restore --rehearse --check true --check 'echo bad hunter2hunter2; exit 3' {file}")
    assert "the check in db failed with exit 3" in result.text
    assert (result.ok, "check | bad ***" in result.outcome.warnings) == (False, True)
    assert "hunter2" not in result.text


async def test_a_damaged_file_fails_before_any_service_starts(swarm, file):
    await backed_up_db(swarm, file)
    file.write_bytes(file.read_bytes().replace(b"rows", b"cows"))
    result = await swarm.run(f"restore --rehearse {file}")
    assert ("checksum" in result.text, result.ok, leftovers(swarm)) == (True, False, [])
    assert not any(step.startswith("watching") for step in swarm.steps)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--check true", "--check runs only in a rehearsal"),
        ("--rehearse=false --check true", "--check runs only in a rehearsal"),
        ("--rehearse --data-only", "--data-only does not apply"),
        ("--rehearse --allow-paths", "--allow-paths does not apply"),
        ("--rehearse --check bd=true", "--check names bd"),
        ("--rehearse --check db=", "--check has no command"),
        ("--rehearse --service web", "--service names web"),
        (f"--rehearse --node {HOME}=", "no data of db"),
    ],
)
async def test_flags_that_make_no_sense_are_refused(swarm, file, flags, message):
    await backed_up_db(swarm, file)
    assert message in await swarm.refusal(f"restore {flags} {file}")


async def test_it_starts_the_owners_of_data_and_what_they_name_as_hosts(swarm, file):
    await backed_up_stack(
        swarm,
        file,
        db="--mount src=tables,dst=/db -e CACHE=redis://cache:6379 -e DATABASE=web",
        cache="",
        web="",
        job="--mode replicated-job --mount src=tables,dst=/db",
    )
    prepared = await swarm.plan(f"restore --rehearse --check db=true {file}")
    state = prepared.compiled.procedure
    assert [(each.original, each.is_required) for each in state.services] == [("shop_db", True), ("shop_cache", False)]
    assert state.not_started == ("shop_web",)
    assert copies(prepared)["shop_cache"]["TaskTemplate"]["Networks"][0]["Aliases"] == ["cache", "shop_cache"]
    await swarm.do(prepared)
    both = f"restore --rehearse --service db --service web {file}"
    assert copies(await swarm.plan(both)).keys() == {"shop_db", "shop_cache", "shop_web"}
    assert "could run in shop_db and shop_web" in await swarm.refusal(f"{both} --check true")


async def test_a_service_that_fails_beside_others_gets_another_start(swarm, file):
    await backed_up_stack(swarm, file, app="--mount src=tables,dst=/db -e DB_HOST=db", db="")
    prepared = await swarm.plan(f"restore --rehearse {file}")
    swarm.when("watching", lambda: swarm.finish(prepared.compiled.procedure.services[0].name, 1))
    (warning,) = (text for text in (await swarm.do(prepared)).outcome.warnings if "another start" in text)
    assert warning.startswith("shop_app ended on home with exit 1")


async def test_a_service_starts_after_those_that_it_depends_on(swarm, file):
    await backed_up_stack(swarm, file, app="--mount src=tables,dst=/db -e DB_HOST=db", db="")
    prepared = await swarm.plan(f"restore --rehearse {file}")
    state = prepared.compiled.procedure
    app, db = state.services
    state = replace(state, services=(replace(app, after=("shop_db",)), db))
    db_nodes = []
    swarm.when(lambda: app.name in leftovers(swarm), lambda: db_nodes.extend(swarm.nodes(db.name)))
    await swarm.do(replace(prepared, plan=replace(prepared.plan, compiled=replace(prepared.compiled, procedure=state))))
    assert db_nodes == [HOME]


async def test_a_volume_is_rehearsed_with_todays_services_or_as_files(swarm, file):
    await backed_up_db(swarm, file, name="--type volume tables")
    assert "db stayed up" in (await swarm.do(f"restore --rehearse {file}")).text
    swarm.remove("db")
    assert "only the files are proved" in (await swarm.do(f"restore --rehearse --node {HOME}={OTHER} {file}")).text
    assert leftovers(swarm) == []


async def test_a_rotated_secret_is_replaced_by_todays(swarm, file, tmp_path):
    async def docker(line):
        assert (await swarm.changer.submit(await swarm.plan(f"docker {line}"))).state == "done"
        swarm.settle()

    (value := tmp_path / "value").write_text("x")
    for line in ("secret create old", "secret create new", "config create settings"):
        await docker(f"{line} {value}")
    await backed_up_db(swarm, file, "--secret src=old,target=key --config settings")
    await docker("service update -d --secret-rm old --secret-add src=new,target=key --config-rm settings db")
    await docker("secret rm old")
    await docker("config rm settings")
    prepared = await swarm.plan(f"restore --rehearse {file}")
    assert "The secret old is gone, so db gets new, which it has today." in prepared.plan.all_warnings
    await swarm.do(prepared)
    assert leftovers(swarm) == []
    swarm.remove("db")
    assert "db needs the secret old" in await swarm.refusal(f"restore --rehearse {file}")


async def test_it_leaves_room_on_the_disk(swarm, file, monkeypatch):
    async def measure(data, measure=NodeData.measure):
        return replace(await measure(data), free=500 << 20)

    await backed_up_db(swarm, file)
    monkeypatch.setattr(NodeData, "measure", measure)
    assert "1 GiB to spare, but only 500 MiB are free" in await swarm.refusal(f"restore --rehearse {file}")
    await swarm.plan(f"restore --rehearse --skip-checks {file}")


@pytest.mark.parametrize("undo", [False, True])
@pytest.mark.parametrize("moment", ["after stage", "watching"])
async def test_recover_removes_what_a_kill_has_left(swarm, file, moment, undo):
    await backed_up_db(swarm, file)
    await swarm.kill(f"restore --rehearse {file}", moment)
    assert leftovers(swarm)
    result = await swarm.recover(undo=undo)
    assert (result.ok, result.text) == (True, "All temporary objects are removed.")
    assert (leftovers(swarm), swarm.records(), swarm.data(), swarm.nodes()) == ([], [], OLD, [HOME])


async def test_a_cancelled_rehearsal_removes_everything(swarm, file):
    await backed_up_db(swarm, file)
    swarm.when("after stage", cancel)
    assert not (await swarm.run(f"restore --rehearse {file}")).ok
    assert (leftovers(swarm), swarm.records()) == ([], [])


def test_no_bind_mount_leads_through_a_link():
    volume = TrialVolume(name="v", node="n", original="/srv/app", destination="v", inner=("/current/files",))
    run._refuse_link(volume, SavedFile("cur", stat.S_IFLNK, 0, 0, "/srv/live"))
    with pytest.raises(BackendError, match="/srv/app/current, but the backup has only a symbolic link"):
        run._refuse_link(volume, SavedFile("current", stat.S_IFLNK, 0, 0, "/srv/live"))


async def test_a_check_that_passes_but_ends_the_server_fails_the_rehearsal(swarm, file, monkeypatch):
    async def run_in(*_, **__):
        swarm.finish(next(name for name in leftovers(swarm) if name.endswith("db1")), 1)
        return 0, ""

    await backed_up_db(swarm, file)
    monkeypatch.setattr(proving, "run_in", run_in)
    assert "db ended on home with exit 1" in (await swarm.run(f"restore --rehearse --check true {file}")).text


@pytest.mark.parametrize(
    ("state", "error", "words"),
    [
        (None, "", "did not become healthy on home in time (new)"),
        ("starting", "", "did not become healthy on home in time (starting)"),
        ("failed", "task: non-zero exit (137): dockerexec: unhealthy container", "failed its health check on home"),
    ],
)
async def test_a_copy_that_never_gets_healthy_fails_the_rehearsal(swarm, file, monkeypatch, state, error, words):
    async def tasks_of(engine, ids):
        swarm.expire_waits()
        return [
            Task(id="task", service_id=id, state=state, desired_state="running", error=error) for id in ids if state
        ]

    await backed_up_db(swarm, file)
    monkeypatch.setattr(proving, "tasks_of", tasks_of)
    result = await swarm.run(f"restore --rehearse {file}")
    assert (result.ok, leftovers(swarm)) == (False, [])
    assert words in result.text


async def test_objects_that_stay_are_reported_and_left_to_recover(swarm, file, monkeypatch):
    async def keep(*_):
        swarm.expire_waits()

    await backed_up_db(swarm, file)
    with monkeypatch.context() as patch:
        patch.setattr(removing, "_delete", keep)
        result = await swarm.run(f"restore --rehearse {file}")
    assert "its engine does not remove the services" in result.text
    assert (await swarm.recover(undo=True)).ok
    assert leftovers(swarm) == []


async def test_host_paths_become_parts_of_temporary_volumes(swarm, file, monkeypatch):
    async def measure(data, measure=NodeData.measure):
        return replace(await measure(data), exists=data.source != "/srv/gone")

    swarm.write({"inner/a": b"a"}, name="/srv/app")
    swarm.write({"a": b"a"}, name="/srv/app/inner")
    swarm.write({"a": b"a"}, name="/srv/conf")
    await backed_up_db(
        swarm,
        file,
        "--mount type=bind,src=/srv/app,dst=/app --mount type=bind,src=/srv/app/inner,dst=/inner"
        " --mount type=bind,src=/srv/conf,dst=/conf,ro --mount type=bind,src=/srv/gone,dst=/gone,ro",
    )
    monkeypatch.setattr(NodeData, "measure", measure)
    prepared = await swarm.plan(f"restore --rehearse {file}")
    sources = {mount["Target"]: mount["Source"] for mount in container(copies(prepared)["db"])["Mounts"]}
    volumes = {volume.original: volume.name for volume in prepared.compiled.procedure.volumes}
    assert sources == {
        "/db": volumes["tables"],
        "/app": volumes["/srv/app"],
        "/inner": f"/var/lib/docker/volumes/{volumes['/srv/app']}/_data/inner",
        "/conf": volumes["/srv/conf"],
    }


async def test_a_single_file_is_mounted_from_inside_its_temporary_volume(swarm, file, monkeypatch):
    async def measure(data, measure=NodeData.measure):
        return replace(await measure(data), is_file=data.source == "/srv/db.conf")

    swarm.write({"": b"setting"}, name="/srv/db.conf")
    await backed_up_db(swarm, file, "--mount type=bind,src=/srv/db.conf,dst=/c,ro")
    monkeypatch.setattr(NodeData, "measure", measure)
    _, mount = container(copies(await swarm.plan(f"restore --rehearse {file}"))["db"])["Mounts"]
    assert (mount["Type"], mount["Source"].endswith("/_data/file")) == ("bind", True)


async def test_shared_data_cannot_be_rehearsed_on_two_nodes(swarm, file):
    for node in (HOME, OTHER):
        swarm.write(OLD, node, "files", options=small_swarm.NFS)
        swarm.write(OLD, node, f"own-{node}")
        flags = f"--label com.docker.stack.namespace=shop {SHARED} --mount src=own-{node},dst=/own"
        await swarm.create(f"shop_{node}", flags, on=node)
    await swarm.do(f"backup --live shop {file}")
    assert "Services on several nodes share files" in await swarm.refusal(f"restore --rehearse {file}")


async def test_services_are_not_rehearsed_on_a_worker(tmp_path, monkeypatch, request):
    async with small_swarm.small_swarm(tmp_path, monkeypatch, connect_to=HOME) as worker:
        released = request.path.with_name("backup-format-1.tar")
        assert "needs a swarm manager" in await worker.refusal(f"restore --rehearse {released}")


def test_a_plan_without_its_draft_has_only_a_title():
    assert plan(parse_line("dnet-tui restore --rehearse a.tar"), EMPTY, None) == PlanSummary(
        "Rehearse restoring a.tar", ()
    )
