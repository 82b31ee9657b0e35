"""Where data lives, and when it counts as left behind."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.change.service.returning import accept_commands, return_commands
from backends.cluster.storage import network_mounts
from backends.diagnosis.why.left_data import diagnose_data
from backends.history.timeline.folding import fold_timeline
from backends.history.timeline.sources import Recorded, Sources
from backends.model import Kind, Mode, MountSpec, Node, Service, Snapshot, Task, Volume
from backends.model.service import RestartPolicy
from backends.state.data.current import copies_of, possible_homes
from backends.state.data.marks import marks
from backends.state.data.problems import data_problems
from backends.state.data.stores import store
from backends.state.findings import findings

T = 1_800_000_000.0
NOW = T + 100_000
DATA = MountSpec(source="data", target="/d")
EXTERNAL = changed(DATA, external=True)
NFS = Volume(name="data", node_id="c", options={"type": "nfs"})


def swarm(*paths: str, mount: MountSpec = DATA, volumes: str | None = None, step: float = 100, **spec) -> Snapshot:
    """Each path has one replica's nodes in order, with a dot for a deleted task. ``volumes`` are in order of age."""
    service = Service(**{"id": "db", "name": "db", "replicas": len(paths), "mounts": (mount,), "created": T, **spec})
    tasks = [
        Task(
            id=f"{service.id}{slot}.{n}",
            service_id=service.id,
            slot=slot,
            node_id=node,
            container_id=f"c{slot}.{n}",
            state=(state := "running" if n == len(path) - 1 else "shutdown"),
            desired_state=state,
            created=T + n * step,
            since=T + (n + (state == "shutdown")) * step,
            mounts=(mount,),
        )
        for slot, path in enumerate(paths, 1)
        for n, node in enumerate(path)
        if node != "."
    ]
    copies = [Volume(name="data", node_id=id, created=T + n * step) for n, id in enumerate(volumes or "")]
    return Snapshot(
        nodes={id: Node(id=id, hostname=id, state="ready", availability="active") for id in "abc"},
        services={service.id: service},
        tasks={task.id: task for task in tasks},
        volumes={volume.id: volume for volume in copies},
        listed_on={} if volumes is None else {(Kind.VOLUME, id): NOW for id in "abc"},
    )


def marked(snapshot: Snapshot, ids: str, at: float) -> Snapshot:
    labels = marks(["data"], snapshot, T + at)
    return replace(snapshot, nodes={**snapshot.nodes, **{id: changed(snapshot.nodes[id], labels=labels) for id in ids}})


def with_first_task(snapshot: Snapshot, **fields) -> Snapshot:
    return replace(snapshot, tasks={**snapshot.tasks, "db1.0": changed(snapshot.tasks["db1.0"], **fields)})


def bind(path: str, **tables: tuple[str, ...]) -> Snapshot:
    return replace(swarm("ab", mount=MountSpec(type="bind", source=path)), network_mounts=tables)


def labelled(snapshot: Snapshot, ids: str) -> Snapshot:
    shared = (
        changed(one, labels={"dnet-tui.shared": "true"}) for one in snapshot.volumes.values() if one.node_id in ids
    )
    return replace(snapshot, volumes=snapshot.volumes | {one.id: one for one in shared})


def without_volume(snapshot: Snapshot, node_id: str) -> Snapshot:
    return replace(snapshot, volumes={id: one for id, one in snapshot.volumes.items() if one.node_id != node_id})


def failing(snapshot: Snapshot) -> Snapshot:
    tasks = {id: changed(task, **GAVE_UP, since=task.created + 1) for id, task in snapshot.tasks.items()}
    waiting = Task(id="new", service_id="db", slot=1, state="pending", desired_state="running", created=NOW)
    return replace(snapshot, tasks={**tasks, waiting.id: waiting})


def with_false_start(snapshot: Snapshot) -> Snapshot:
    return with_first_task(snapshot, **GAVE_UP, since=T + 2, updated=T + 2)


THREE_TRIES = RestartPolicy(max_attempts=3)
EVICTED, GAVE_UP = "assigned node no longer meets constraints", {"state": "failed", "exit_code": 1}
#: The node with the data; with a question mark if that is only suspected.
CASES = {
    "stayed": (swarm("aaa", volumes="a"), ""),
    "moved, manager alone": (swarm("ab"), "a"),
    "moved twice": (swarm("abc", volumes="abc"), "a"),
    "returned": (swarm("aba", volumes="ab"), ""),
    "returned, first task deleted": (swarm(".ba", volumes="ab"), ""),
    "fixed, and Docker 20.10 reports a write as the creation": (marked(swarm("..ba", volumes="ba"), "a", 201), ""),
    "drifted back after hours": (swarm("aba", volumes="ab", step=9000), "b"),
    "sent back after hours": (swarm("aba", volumes="ab", step=9000, constraints=("node.hostname==a",)), ""),
    "history deleted": (swarm("..bb", volumes="ab"), "a?"),
    "copied by hand long ago": (swarm("..bb", volumes="ab", constraints=("node.hostname==b",)), ""),
    "old copy removed": (swarm("ab", volumes="b"), ""),
    "accepted": (marked(swarm("ab", volumes="ab"), "b", 101), ""),
    "moved by us": (marked(swarm(".b", volumes="ab"), "b", 90), ""),
    "back on the source of a move": (marked(swarm("..a", volumes="ab"), "b", 90), "b"),
    "mark of an earlier service": (marked(swarm("a"), "b", -90), ""),
    "never started": (with_first_task(swarm("ab", volumes="ab"), state="failed", message="starting"), ""),
    "gave up at once": (with_first_task(swarm("ab", volumes="ab"), state="failed", exit_code=1, since=T + 2), ""),
    "false start, then a task that a stop has deleted": (with_false_start(swarm("a.b", volumes="ab")), "a?"),
    "false start, then Swarm gave up": (with_false_start(swarm("a.b", volumes="ab", restart=THREE_TRIES)), ""),
    "false start, replaced at once": (with_false_start(swarm("ab", volumes="ab", step=5)), ""),
    "crashed": (with_first_task(swarm("ab", volumes="ab"), state="failed", exit_code=1), "a"),
    "node label removed": (with_first_task(swarm("ab", volumes="ab"), state="rejected", error=EVICTED), "a"),
    "gave up after the restart delay": (with_first_task(swarm("ab", created=T - 99), **GAVE_UP, since=T + 12), ""),
    "volumes made beforehand": (swarm("ba", volumes="ab", step=1, created=T + 50), "b"),
    "volumes made just before": (swarm("ba", volumes="ab", step=0.1, created=T + 0.5), "b"),
    "crash loop, history deleted": (failing(swarm("..bb", volumes="ab")), ""),
    "volumes made beforehand, returned": (swarm("bab", volumes="ab", step=1, created=T + 50), ""),
    "only one copy is labelled shared": (labelled(swarm("ab", volumes="ab"), "a"), "a"),
    "all copies are labelled shared": (labelled(swarm("ab", volumes="ab"), "ab"), ""),
    "mount added by the update": (with_first_task(swarm("ab"), mounts=()), ""),
    "replicas swapped": (swarm("ab", "ba"), ""),
    "replicas swapped their own volumes": (swarm("ab", "ba", mount=MountSpec(source="d{{.Task.Slot}}")), "ab"),
    "replica joined another": (swarm("a", ".ba"), "b"),
    "scaled down": (swarm("b", volumes="ab"), ""),
    "history of a removed replica": (swarm("c", "ab.", replicas=1), ""),
    "global": (swarm("ab", mode=Mode.GLOBAL), ""),
    "read-only": (swarm("ab", mount=changed(DATA, read_only=True)), ""),
    "nfs": (swarm("ab", mount=changed(DATA, filesystem="nfs")), ""),
    "nfs in the spec, but local volumes": (swarm("ab", mount=changed(DATA, filesystem="nfs"), volumes="ab"), "a"),
    "external, not seen": (swarm("ab", mount=EXTERNAL), "a?"),
    "external, local": (swarm("ab", mount=EXTERNAL, volumes="ab"), "a"),
    "external, local on the manager": (replace(swarm("ab", mount=EXTERNAL, volumes="a"), listed_on={}), "a"),
    "external, nfs on the manager": (replace(swarm("ab", mount=EXTERNAL), volumes={NFS.id: NFS}), ""),
    "plugin": (swarm("ab", mount=changed(DATA, driver="rexray")), ""),
    "cluster volume": (swarm("ab", mount=changed(DATA, type="cluster")), ""),
    "disposable volume": (swarm("ab", mount=changed(DATA, labels=("dnet-tui.disposable",))), ""),
    "disposable by name": (swarm("ab", labels={"dnet-tui.disposable": "cache, data"}), ""),
    "another is disposable": (swarm("ab", labels={"dnet-tui.disposable": "cache"}), "a"),
    "shared by label": (swarm("ab", labels={"dnet-tui.shared": "true"}), ""),
    "socket": (bind("/var/run/docker.sock"), ""),
    "path, unknown": (bind("/srv/db"), "a?"),
    "path, local": (bind("/srv/db", a=(), b=("/srv/d",)), "a"),
    "path, exported by its first node": (bind("/srv/db/", a=(), b=("/srv",)), ""),
}


@pytest.mark.parametrize("name", CASES)
def test_data_counts_as_left_behind(name: str) -> None:
    # GIVEN a history
    snapshot, expected = CASES[name]
    # WHEN it is checked
    problems = data_problems(snapshot)
    # THEN the node with the data is named, and only a certain loss is an error
    assert "".join("".join(s.home for s in p.strays) + "?" * (not p.is_certain) for p in problems) == expected
    severities = [finding.severity for finding in findings(snapshot, NOW) if finding.check == "data"]
    assert severities == ["warn" if "?" in expected else "err"] * bool(expected)


def on_old_engines(snapshot: Snapshot, ids: str) -> Snapshot:
    old = {id: changed(snapshot.nodes[id], engine_version="20.10.24") for id in ids}
    return replace(snapshot, nodes=snapshot.nodes | old)


def created_at(snapshot: Snapshot, **times: float) -> Snapshot:
    volumes = {id: changed(one, created=T + times[one.node_id]) for id, one in snapshot.volumes.items()}
    return replace(snapshot, volumes=volumes)


#: Histories in which the ages of the copies do not tell where the service began.
AGELESS: dict[str, Callable[[str], Snapshot]] = {
    "volumes made beforehand": lambda path: created_at(swarm(path, volumes="ab"), a=-90, b=-50),
    "Docker 20.10": lambda path: on_old_engines(created_at(swarm(path, volumes="ab"), a=250, b=150), "ab"),
    "Docker 20.10 on a": lambda path: on_old_engines(created_at(swarm(path, volumes="ab"), a=250, b=0), "a"),
    "path": lambda path: replace(
        swarm(path, mount=MountSpec(type="bind", source="/srv/db")), network_mounts={"a": (), "b": ()}
    ),
}


@pytest.mark.parametrize("name", AGELESS)
def test_a_return_by_hand_looks_like_a_move_once_the_first_task_is_deleted(name: str) -> None:
    # GIVEN a service that has returned to its data on a, and one that has left its data on b
    returned, moved = AGELESS[name]("aba"), AGELESS[name]("bba")
    assert [len(data_problems(snapshot)) for snapshot in (returned, moved)] == [0, 1]
    # WHEN Swarm deletes their first tasks
    returned, moved = (
        replace(snapshot, tasks={id: task for id, task in snapshot.tasks.items() if id != "db1.0"})
        for snapshot in (returned, moved)
    )
    # THEN nothing tells them apart, so both are reported
    assert (returned.tasks, returned.volumes) == (moved.tasks, moved.volumes)
    (problem,) = data_problems(returned)
    assert (problem.state, [stray.home for stray in problem.strays]) == ("displaced", ["b"])
    # AND accepting the copy in use ends that
    accepted = changed(returned.nodes["a"], labels=marks([problem.stores[0].name], returned, T + 201))
    assert not data_problems(replace(returned, nodes=returned.nodes | {"a": accepted}))


def test_a_false_start_does_not_hide_the_data_of_a_stopped_service() -> None:
    stopped = with_false_start(swarm("a.", volumes="a", replicas=0, restart=THREE_TRIES))
    assert store(stopped, "data").current == ("a",)


def test_no_false_start_before_a_deleted_task_counts() -> None:
    snapshot = with_false_start(swarm("aa.", volumes="a", step=5, replicas=0))
    second = changed(snapshot.tasks["db1.1"], **GAVE_UP, since=T + 6, updated=T + 6)
    assert store(replace(snapshot, tasks={**snapshot.tasks, second.id: second}), "data").current == ("a",)


def test_the_manager_alone_says_what_is_unknown() -> None:
    data = store(swarm("ab"), "data")
    assert [(copy.exists, data.state_of(copy)) for copy in data.copies] == [(None, "left behind"), (True, "in use")]
    assert (data.unknown, data.current) == (("c",), ("b",))


def test_the_source_of_a_move_stays_an_old_copy() -> None:
    data = store(marked(swarm("abc", volumes="abc"), "b", 90), "data")
    assert [data.state_of(copy) for copy in data.copies] == ["old", "left behind", "in use"]


def test_a_split_is_reported_once_until_it_is_accepted() -> None:
    # GIVEN two services that write to one volume on different nodes
    one, other = swarm("a"), swarm("b", id="web", name="web")
    both = replace(one, services={**one.services, **other.services}, tasks={**one.tasks, **other.tasks})
    # THEN one problem names both, until both copies are marked
    (problem,) = data_problems(both)
    assert "db on a and web on b" in problem.sentence(both)
    assert len(accept_commands(problem, both)) == 2
    assert [problem.strays for problem in data_problems(marked(both, "a", 1))] == [()]
    both = marked(both, "ab", 1)
    assert not data_problems(both)
    # AND each stays the home of its service while that waits for its node
    stopped = changed(both.tasks["web1.0"], state="shutdown", desired_state="shutdown", since=T + 50)
    pending = Task(id="new", service_id="web", slot=1, state="pending", desired_state="running", created=T + 50)
    both = replace(both, tasks={**both.tasks, stopped.id: stopped, pending.id: pending})
    data = store(both, "data")
    assert [data.state_of(copy) for copy in data.copies] == ["in use", "current"]
    assert copies_of(data, both.services["web"]) == {"b"}


def test_a_volume_on_the_only_readable_node_outranks_neither_history_nor_a_pin() -> None:
    # GIVEN an unused volume on a, and nodes whose volumes have an unknown age
    moved = replace(swarm(".bc", volumes="a"), listed_on={})
    pinned = swarm(".b", volumes="a", constraints=("node.hostname==b",), labels={"dnet-tui.pinned": "node.hostname==b"})
    # THEN no fix leads to that volume
    assert [stray.home for stray in data_problems(moved)[0].strays] == ["b"]
    assert not data_problems(replace(pinned, listed_on={}))


def test_a_service_that_waits_for_its_data_uses_no_other_copy() -> None:
    # GIVEN a service that is pinned to its data, but still runs elsewhere
    snapshot = swarm("ab", constraints=("node.hostname==a",), labels={"dnet-tui.pinned": "node.hostname==a"})
    assert not diagnose_data(data_problems(snapshot)[0], snapshot, NOW).explanation.fix
    # WHEN that task gives way to a pending one
    old = changed(snapshot.tasks["db1.1"], state="shutdown", desired_state="shutdown", since=T + 200)
    new = Task(id="new", service_id="db", slot=1, state="pending", desired_state="running", created=T + 200)
    snapshot = replace(snapshot, tasks={**snapshot.tasks, old.id: old, new.id: new})
    # THEN it is no longer displaced, but the place of its data is still known
    assert not data_problems(snapshot)
    assert [stray.home for stray in store(snapshot, "data").strays] == ["a"]


def test_an_older_volume_is_only_a_guess_while_nodes_are_unread() -> None:
    snapshot = swarm("..bb", volumes="ab")
    for listed_on, is_offered in ((snapshot.listed_on, True), ({}, False)):
        known = replace(snapshot, listed_on=listed_on)
        found = diagnose_data(data_problems(known)[0], known, NOW).explanation
        assert (bool(found.fix), "has the data, and not c. Only then run" in found.advice) == (
            is_offered,
            not is_offered,
        )


def test_a_crash_loop_under_new_constraints_may_have_left_its_data_anywhere() -> None:
    looping = swarm("..aa", volumes="a", constraints=("node.hostname==a",), last_changed=("constraints",))
    snapshot = replace(failing(looping), listed_on={})
    assert possible_homes(store(snapshot, "data"), snapshot.services["db"], snapshot) == {"a", "b", "c"}


@pytest.mark.parametrize(
    ("before", "age", "expected"),
    [("shutdown", 1, True), ("failed", 1, False), ("complete", 1, False), ("failed", 60, True)],
)
def test_a_new_task_in_a_restart_loop_is_no_history_yet(before: str, age: float, expected: bool) -> None:
    # GIVEN a running task, after one that ended within a second
    snapshot = with_first_task(swarm("aa", step=1), state=before)
    # THEN it shows where the data is, unless it may be the next false start
    assert store(replace(snapshot, taken=T + 1 + age), "data").has_history == expected


def test_the_fix_opens_the_way_back() -> None:
    # GIVEN that the node with the data is drained, and excluded by a constraint
    snapshot = swarm("ab", constraints=("node.hostname != a", "node.hostname!=c"))
    snapshot = replace(snapshot, nodes={**snapshot.nodes, "a": changed(snapshot.nodes["a"], availability="drain")})
    # THEN the fix undoes both, and no more
    node, service = return_commands(data_problems(snapshot)[0], snapshot)
    assert "--availability active" in node
    assert "update --constraint-rm 'node.hostname != a' --constraint-add node.hostname==a " in service


@pytest.mark.parametrize(
    ("snapshot", "periods"),
    [
        (swarm("abc"), [(T + 100, None)]),
        (marked(swarm("aba"), "a", 101), [(T + 100, T + 200)]),
        (marked(swarm("ab"), "b", 150), [(T + 100, T + 150)]),
        (marked(swarm("ab"), "b", 90), []),
    ],
)
def test_a_recording_shows_when_data_was_left(snapshot: Snapshot, periods: list[object]) -> None:
    recorded = Recorded(spans=[(T, NOW)], tasks=[*snapshot.tasks.values()])
    timeline = fold_timeline(Sources(since=T, until=NOW, now=NOW, snapshot=snapshot, live=False, recorded=recorded))
    assert [(one.start, one.end) for one in timeline.incidents if one.kind == "data-left-behind"] == periods


@pytest.mark.parametrize(
    ("snapshot", "end", "effects"),
    [
        (without_volume(swarm("abbb", volumes="ab"), "a"), T + 300, ("its end is unknown",)),
        (swarm("abb.", replicas=0), T + 300, ()),
    ],
    ids=["old copy deleted", "stopped"],
)
def test_a_data_incident_lasts_until_its_last_evidence(snapshot: Snapshot, end: float, effects: tuple[str]) -> None:
    recorded = Recorded(spans=[(T, NOW)], tasks=[*snapshot.tasks.values()])
    timeline = fold_timeline(Sources(since=T, until=NOW, now=NOW, snapshot=snapshot, live=False, recorded=recorded))
    (incident,) = (one for one in timeline.incidents if one.kind == "data-left-behind")
    assert (incident.start, incident.end, incident.effects) == (T + 100, end, effects)


def test_mount_tables_show_network_storage_also_behind_links() -> None:
    output = (
        "/mnt/my nas/db\n\n/dev/sda1 / ext4 rw 0 0\nnas:/x /mnt/my\\040nas nfs4 rw 0 0\ng:/v /g fuse.glusterfs rw 0 0"
    )
    assert network_mounts(output, ["/data", "/missing/x"]) == ("/mnt/my nas", "/g", "/data")
    assert network_mounts("", []) is None
