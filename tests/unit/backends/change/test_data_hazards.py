"""What plans say about the data in volumes and bind mounts, and when they say nothing."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace as changed

from backends.change.effects import Action, PredictedEffect, RiskLevel, danger_of
from backends.change.predict.data_warnings import data_warnings
from backends.change.predict.inspector import Inspector
from backends.change.predict.summary import warnings
from backends.change.prediction import predicted
from backends.change.service.changes import changed_values, changes
from backends.change.service.check import checked_service
from backends.change.service.one_off import describe
from backends.change.steps import ApiCall, Recorder
from backends.state.data.marks import marks
from backends.util.errors import ApiError, NotFound, Unreachable
from tests.unit.backends.change.planned import planned, request_of
from tests.unit.backends.change.world import NOW, by_id, task, world

NONE, STOPS, LOSES = RiskLevel
DATA = {"Type": "volume", "Source": "data", "Target": "/d"}
BIND = {"Type": "bind", "Source": "/srv/db", "Target": "/d"}
READER = DATA | {"ReadOnly": True}
NFS = DATA | {"VolumeOptions": {"DriverConfig": {"Options": {"type": "nfs"}}}}
GLOBAL, START_FIRST = {"Mode": {"Global": {}}}, {"UpdateConfig": {"Order": "start-first"}}
MAY_MISS = "db may start on another node, without the data in data"
MISSES = "The data in data stays on w1: db starts without it."
STALE = "The data in data stays on w1: db starts on an older copy on w2."
NO_SHARE = "that shared volume does not exist on"
FLOATS = "Nothing keeps db from changing nodes"


def spec(mount=DATA, *, name="db", on="", replicas=1, image="a", **more):
    template = {"ContainerSpec": {"Image": image, "Mounts": [mount] if mount else []}}
    template["Placement"] = {"Constraints": [f"node.hostname=={on}"] if on else []}
    return {"Name": name, "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": replicas}}} | more


class Swarm:
    """Three nodes, of which the ``holders`` have the volume and every host path."""

    def __init__(self, holders="w1", unreadable="", options=None, volume="data"):
        self.holders, self.unreadable = holders.split(), unreadable.split()
        self.volume, self.containers, self.specs = {"Name": volume, "Options": options}, [], {}
        self.snapshot = world(services={}, tasks={}, containers={}, volumes={})

    def running(self, body, *nodes, state="running"):
        id, old = body["Name"], self.snapshot
        service, self.specs[id] = changed(checked_service(body, id).service, created=1.0), body
        more = {"mounts": service.mounts, "desired_state": state, "container_id": "c" * (state != "running")}
        slots = [0 if service.mode.is_global else n + 1 for n in range(len(nodes))]
        tasks = (task(f"{id}{n}{on}", id, n, on, state, **more) for n, on in zip(slots, nodes, strict=True))
        self.snapshot = replace(old, services={**old.services, id: service}, tasks={**old.tasks, **by_id(*tasks)})
        return self

    async def engine_of(self, node):
        if node in self.unreadable:
            raise Unreachable("no key")
        return Engine(self, node)

    def effects(self, *writes):
        recorder = Recorder(Engine(self, "mgr"))
        for write in writes:
            if isinstance(write, ApiCall):
                recorder.steps.append(write)
            elif (id := write["Name"]) in self.specs:
                recorder.update("service", {"ID": id, "Version": {"Index": 1}, "Spec": self.specs[id]}, write, id)
            else:
                recorder.steps.append(ApiCall("POST", "/services/create", body=write))
        inspector = Inspector(self.snapshot, Engine(self, "mgr"), self.engine_of)
        return asyncio.run(predicted(recorder.compiled(request_of("service create a")), inspector)).effects

    def check(self, writes, risk, *texts):
        """Asserts the risk level, and how each warning begins."""
        effects = self.effects(*(writes if isinstance(writes, list) else [writes]))
        said = list(warnings(effects))
        assert len(said) == len(texts), said
        assert [line[: len(text)] for line, text in zip(said, texts, strict=True)] == list(texts)
        assert danger_of(effects) is risk


class Engine:
    api_version = "1.50"

    def __init__(self, swarm, node):
        self.swarm, self.holds = swarm, node in swarm.holders

    async def call(self, method, path, body=None, **_):
        if path == "/containers/create":
            text = body["Image"] if self.holds else "bind source path does not exist"
            raise ApiError(text, status=400, original=text)
        if path == "/volumes":
            return {"Volumes": [self.swarm.volume] * self.holds}
        if path == "/containers/json?all=1":
            return self.swarm.containers * self.holds
        if path.startswith("/images"):
            return {"Id": "sha256:1"}
        if path.startswith("/containers/old/"):
            return {"Name": "/old", "Config": {"Image": "a:2"}, "HostConfig": {"Binds": ["data:/d"]}}
        raise NotFound("", status=404)


def node_update(node, availability="drain"):
    return ApiCall("POST", f"/nodes/{node}/update", body={"Availability": availability})


@pytest.mark.parametrize(
    ("swarm", "new", "expected"),
    [
        (Swarm(""), spec(), (NONE, FLOATS)),
        (Swarm(""), spec(BIND), (NONE, FLOATS)),
        (Swarm(""), spec(on="w1"), (NONE,)),
        (Swarm("mgr w1 w2"), spec(), (NONE, f"{MAY_MISS}: mgr, w1 and w2 each have a copy")),
        (Swarm(), spec(on="w1"), (NONE,)),
        (Swarm("mgr w1 w2", options={"type": "nfs"}), spec(), (NONE,)),
        (Swarm("mgr w1", options={"type": "nfs"}), spec(), (NONE, f"{MAY_MISS}: {NO_SHARE} w2")),
        (Swarm(), spec(**GLOBAL), (NONE,)),
        (Swarm(), spec(replicas=0), (NONE,)),
        (Swarm(), spec(), (STOPS, f"{MAY_MISS} (on w1).")),
        (Swarm(), spec(Mode={"ReplicatedJob": {"TotalCompletions": 1}}), (STOPS, f"{MAY_MISS} (on w1).")),
        (
            Swarm("mgr w1 w2").running(spec(name="other"), "w1"),
            spec(),
            (
                STOPS,
                f"{MAY_MISS} (on w1), or on a stale copy.",
                "db may add a second",
                "db and other share",
            ),
        ),
        (Swarm("", "w1").running(spec(name="other"), "w1", state="shutdown"), spec(), (STOPS, f"{MAY_MISS} (on w1).")),
        (Swarm(), spec(on="w2"), (LOSES, MISSES)),
        (Swarm(), spec(NFS, on="w2"), (LOSES, MISSES)),
        (Swarm(), spec(on="w2", **GLOBAL), (LOSES, MISSES)),
        (Swarm("w1", "w2"), spec(on="w2"), (STOPS, MAY_MISS)),
        (Swarm("", "w1 w2"), spec(), (NONE, FLOATS, "Volumes not checked: w1 and w2 cannot be queried.")),
        (Swarm("", "w1"), spec(on="w1"), (NONE,)),
    ],
)
def test_new_service(swarm, new, expected):
    swarm.check(new, *expected)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (spec(), spec(image="b"), (STOPS, f"{MAY_MISS} (on w1).")),
        (spec(), spec(image="b", on="w1"), (STOPS,)),
        (spec(), spec(on="w2"), (LOSES, MISSES)),
        (spec(on="w1"), spec(), (NONE, FLOATS)),
        (spec(None), spec(on="mgr"), (LOSES, MISSES)),
        (spec(None), spec(), (STOPS, MAY_MISS)),
        (spec(None), spec(DATA | {"Source": "new"}), (STOPS, FLOATS)),
        (spec(), spec(replicas=2), (NONE, "db may add a second writer", "Replicas of db share data, but may run")),
        (spec(), spec(replicas=2, on="w1"), (NONE, "db adds a second writer to data: replicas")),
        (spec(), spec(image="b", on="w1", **START_FIRST), (STOPS, "db adds a second writer to data: start-first")),
        (spec(), spec(None), (LOSES, "db no longer mounts data: tasks run without")),
        (spec(), spec(DATA | {"VolumeOptions": {"Subpath": "v2"}}, on="w1"), (LOSES, "db no longer mounts data: /d")),
        (spec(BIND), spec(BIND | {"Source": "/new"}, on="w1"), (LOSES, "db no longer mounts /srv/db: /d now comes")),
        (spec(BIND), spec(BIND | {"Source": "/srv/db/"}, on="w1"), (STOPS,)),
        (spec(READER), spec(READER | {"Source": "new"}), (STOPS,)),
    ],
)
def test_update_of_a_service_on_w1(old, new, expected):
    Swarm().running(old, "w1").check(new, *expected)


@pytest.mark.parametrize(
    ("mount", "more"),
    [
        (DATA, GLOBAL),
        (READER, {}),
        (BIND | {"ReadOnly": True}, {}),
        (BIND | {"Source": "/var/run/docker.sock"}, {}),
        (NFS | {"Source": "share"}, {}),
        (DATA, {"Labels": {"dnet-tui.disposable": "true"}}),
        (BIND, {"Labels": {"dnet-tui.shared": "/srv/db"}}),
    ],
)
def test_no_false_alarm(mount, more):
    # GIVEN a mount that does not tie a task to its node, WHEN tasks start, restart or move, THEN nothing is said
    swarm = Swarm("mgr w1 w2")
    swarm.check(spec(mount, replicas=2, **more), NONE)
    swarm.running(spec(mount, replicas=2, **more), "w1", "w2")
    swarm.check(spec(mount, replicas=3, image="b", **more), STOPS)
    swarm.check(node_update("w1"), STOPS)


@pytest.mark.parametrize(
    ("swarm", "mount", "expected"),
    [
        (Swarm(), DATA, (LOSES, MISSES)),
        (Swarm("", "w1 w2"), DATA, (LOSES, f"{MISSES[:-1]}, unless the storage is shared.")),
        (Swarm(), NFS, (LOSES, MISSES)),
        (Swarm("mgr w1 w2", options={"type": "nfs"}), DATA, (STOPS,)),
        (Swarm("mgr", "w1 w2", {"type": "nfs"}), DATA, (STOPS,)),
        (Swarm("mgr", "w1", {"type": "nfs"}), DATA, (STOPS, f"{MAY_MISS}: {NO_SHARE} w2")),
        (Swarm(options={"type": "nfs"}), DATA, (LOSES, f"db starts without the data in data: {NO_SHARE} mgr and w2")),
        (Swarm("", "w1"), NFS, (STOPS,)),
        (Swarm("w1 w2"), DATA, (LOSES, f"{MISSES[:-1]}, or on an older copy on w2.")),
        (Swarm(), BIND, (LOSES, "The data in /srv/db stays on w1.", "db cannot start on mgr and w2: /srv/db does not")),
        (Swarm(volume="d1"), DATA | {"Source": "d{{.Task.Slot}}"}, (LOSES, "The data in d1 stays on w1")),
    ],
)
def test_drain(swarm, mount, expected):
    swarm.running(spec(mount), "w1").check(node_update("w1"), *expected)


@pytest.mark.parametrize(("created", "risk"), [(2.0, NONE), (NOW, LOSES)])
def test_a_path_counts_as_mistyped_only_while_the_history_is_complete(created, risk):
    # GIVEN rejected tasks, which have or have not pushed earlier ones out of the history
    swarm = Swarm("").running(spec(BIND, on="w1"), "w1", state="rejected")
    rejected = (changed(one, container_id="", created=created) for one in swarm.snapshot.tasks.values())
    swarm.snapshot = replace(swarm.snapshot, tasks=by_id(*rejected))
    # WHEN the mount is removed, THEN only a service that never ran loses nothing
    assert danger_of([e for e in swarm.effects(spec(None, on="w1")) if e.action is Action.UNMOUNT]) is risk


def test_removal_of_the_node_with_the_data():
    Swarm().running(spec(), "w1").check(ApiCall("DELETE", "/nodes/w1?force=1"), LOSES, MISSES)


def test_drain_does_not_promise_to_start_a_pinned_task():
    db = changed(world().services["s-db"], constraints=("node.hostname==w1",))
    plan = planned("node update --availability drain w1", world(services=by_id(db)))
    assert plan.message == "The swarm stops 1 task on w1; no other node can run it."
    assert not plan.drain.leaves_data


@pytest.mark.parametrize(
    ("swarm", "expected"),
    [
        (Swarm(), (STOPS, f"{MAY_MISS} (on w1).")),
        (Swarm("mgr w1 w2"), (STOPS, f"{MAY_MISS}: mgr, w1 and w2 each have a copy")),
        (Swarm("", "w1"), (STOPS, f"{MAY_MISS}: no task shows")),
        (Swarm("mgr", "w1"), (STOPS, f"{MAY_MISS}: no task shows")),
        (Swarm(""), (NONE, FLOATS)),
    ],
)
def test_start_from_zero(swarm, expected):
    swarm.running(spec(replicas=0)).check(spec(), *expected)


def test_start_from_zero_on_another_node_that_cannot_be_read():
    Swarm("", "w1 w2").running(spec(on="w1", replicas=0)).check(spec(on="w2"), STOPS, MAY_MISS)


@pytest.mark.parametrize(("was", "now", "expected"), [("", "mgr", (STOPS, MAY_MISS)), ("w1", "w1", (NONE,))])
def test_the_only_visible_copy_need_not_be_the_newest(was, now, expected):
    Swarm("mgr", "w1 w2").running(spec(on=was, replicas=0)).check(spec(on=now), *expected)


def test_writer_beside_an_unfinished_restore():
    labels = {"dnet-tui.held": "Restore db", "dnet-tui.stopped": "1"}
    swarm = Swarm().running(spec(on="w1", replicas=0, Labels=labels))
    swarm.check(spec(name="cron", on="w1"), NONE, 'cron adds a second writer to data: db is stopped for "Restore db"')


def test_reader_of_a_stopped_writer():
    Swarm().running(spec(name="job", replicas=0)).check(spec(READER, on="w2"), NONE, MISSES)


@pytest.mark.parametrize("nodes", [("w1",), ()])
def test_return_to_the_source_of_a_move(nodes):
    # GIVEN a running or stopped service that was moved from w2 to w1
    swarm = Swarm("w1 w2").running(spec(on="w1", replicas=len(nodes)), *nodes)
    marked = changed(swarm.snapshot.nodes["w1"], labels=marks(["data"], swarm.snapshot, NOW))
    swarm.snapshot = replace(swarm.snapshot, nodes={**swarm.snapshot.nodes, "w1": marked})
    # WHEN its old spec returns THEN that is a loss
    swarm.check(spec(on="w2"), LOSES, STALE)


def test_return_to_data_that_was_left_behind():
    # GIVEN a service on w2, whose data is on w1
    swarm = Swarm("w1 w2").running(spec(), "w2")
    marked = changed(swarm.snapshot.nodes["w1"], labels=marks(["data"], swarm.snapshot, NOW))
    swarm.snapshot = replace(swarm.snapshot, nodes={**swarm.snapshot.nodes, "w1": marked})
    # WHEN it is pinned there THEN that is no loss
    pinned = spec(on="w1", Labels={"dnet-tui.pinned": "node.hostname==w1"})
    swarm.check(pinned, STOPS, "db returns to the data it left in data on w1. What was written on w2 since")


def test_pending_replica_starts_away_from_its_data():
    # GIVEN a replica that ran on w1, and waits while all nodes are drained
    swarm = Swarm("w1 w2").running(spec(BIND), "w1", state="shutdown")
    nodes = by_id(*(changed(node, availability="drain") for node in swarm.snapshot.nodes.values()))
    tasks = by_id(*swarm.snapshot.tasks.values(), task("next", "db", 1, "", "pending", created=NOW))
    swarm.snapshot = replace(swarm.snapshot, nodes=nodes, tasks=tasks)
    # WHEN a node returns THEN it matters which
    swarm.check(node_update("w1", "active"), NONE)
    swarm.check(node_update("w2", "active"), LOSES, "The data in /srv/db stays on w1: db starts on a different copy")


@pytest.mark.parametrize(("on", "texts"), [("w1", ()), ("w2", ("cron and db share data, but run on different",))])
def test_reader_apart_from_its_writer(on, texts):
    writer, reader = spec(on="w1"), spec(READER, name="cron", on=on)
    Swarm("").check([writer, reader], NONE, *texts)
    Swarm().running(writer, "w1").check(reader, NONE, *texts)


def test_many_users_share_one_sentence():
    Swarm("").check([spec(name=f"app{n}") for n in range(8)], NONE, "8 services share data, but may run")


@pytest.mark.parametrize(("state", "writes"), [("running", True), ("running", False), ("exited", True)])
def test_service_beside_a_container(state, writes):
    swarm, mounts = Swarm(), [{"Type": "volume", "Name": "data", "RW": writes}]
    swarm.containers = [{"Id": "c", "Names": ["/db-1"], "State": state, "Mounts": mounts}]
    warning = STOPS, "db adds a second writer to data: container db-1 is running on w1."
    swarm.check(spec(on="w1"), *(warning if writes and state == "running" else (NONE,)))


@pytest.mark.parametrize(
    ("node", "image", "expected"),
    [
        ("mgr", "a:1", (STOPS, "old adds a second writer to data: db.1 is running on mgr.")),
        ("mgr", "other", (NONE, "old adds a second writer")),
        ("w1", "a:1", (NONE, "The data in data stays on w1: old starts without it, unless the storage is shared.")),
    ],
)
def test_container_beside_a_service(node, image, expected):
    swarm = Swarm(node).running(spec(), node)
    tasks = by_id(*(changed(each, image=image) for each in swarm.snapshot.tasks.values()))
    swarm.snapshot = replace(swarm.snapshot, tasks=tasks)
    swarm.check(ApiCall("POST", "/containers/old/start"), *expected)


@pytest.mark.parametrize(
    ("mount", "text"),
    [
        (READER, "data:/d:ro"),
        (NFS, "data:/d, volume-opt=type=nfs"),
        (
            DATA | {"VolumeOptions": {"NoCopy": True, "DriverConfig": {"Name": "local"}}},
            "data:/d, volume-nocopy, volume-driver=local",
        ),
        (
            {"Type": "bind", "Source": "/s", "Target": "/d", "BindOptions": {"NonRecursive": True}},
            "/s:/d, bind-recursive=disabled",
        ),
        ({"Type": "tmpfs", "Target": "/d"}, "tmpfs /d"),
        (
            {"Type": "tmpfs", "Target": "/d", "TmpfsOptions": {"SizeBytes": 1 << 20, "Mode": 0o700}},
            "tmpfs /d, tmpfs-size=1m, tmpfs-mode=700",
        ),
        ({"Type": "tmpfs", "Target": "/d", "TmpfsOptions": {"Options": [["exec"]]}}, "tmpfs /d, Options exec"),
    ],
)
def test_mounts_are_shown_in_short_syntax(mount, text):
    assert [value.after for value in changed_values(changes(spec(None), spec(mount)), {})] == [text]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (spec(NFS), spec(NFS, replicas=2), (NONE, "db adds a second writer to data: its replicas")),
        (spec(NFS, replicas=2), spec(NFS, replicas=3), (NONE,)),
        (spec(NFS), spec(NFS, image="b", **START_FIRST), (STOPS, "db adds a second writer to data: start-first")),
        (spec(NFS), spec(NFS, image="b"), (STOPS,)),
    ],
)
def test_second_writer_on_shared_storage(old, new, expected):
    Swarm("mgr w1 w2", options={"type": "nfs"}).running(old, "w1").check(new, *expected)


def test_start_on_shared_storage_while_the_old_task_stops(monkeypatch):
    swarm = Swarm("mgr w1 w2", options={"type": "nfs"}).running(spec(NFS, replicas=0), "w1")
    stopping = (changed(each, desired_state="remove") for each in swarm.snapshot.tasks.values())
    swarm.snapshot = replace(swarm.snapshot, tasks=by_id(*stopping))
    monkeypatch.setattr(Inspector, "read_stores", AsyncMock())  # the engine of ``Swarm`` lists no tasks
    swarm.check(spec(NFS), NONE, "db adds a second writer to data: its old task is still stopping.")


@pytest.mark.parametrize(
    ("mount", "is_named"), [(NFS, True), (DATA | {"VolumeOptions": {"Labels": {"a": "b"}}}, False)]
)
def test_a_copy_names_the_writers_on_other_nodes_if_the_storage_is_shared(mount, is_named):
    snapshot = Swarm().running(spec(mount), "w1").snapshot
    plan = describe(snapshot.services["db"], spec(mount), snapshot, {}, snapshot.nodes["w2"], (), has_data=True)
    assert plan.cautions[0].endswith("in use by 1 running task on w1.") is is_named


def test_services_are_not_said_to_share_each_other_s_volumes():
    effects = [PredictedEffect(Action.SPLIT, "volume", f"{name}_data", owner=name) for name in "ab"]
    sentences = [text.partition(",")[0] for text in data_warnings(effects, (), "")]
    assert sentences == ["Replicas of a share a_data", "Replicas of b share b_data"]
