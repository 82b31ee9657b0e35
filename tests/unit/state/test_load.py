"""Load of services, stacks and nodes, and what of it needs attention."""

from __future__ import annotations

from dataclasses import replace

from backends.model import Container, Event, Key, Kind, Node, Service, Snapshot, Task
from backends.model.load import Load, NodeLoad
from backends.state.findings import findings
from backends.state.fold.inputs import EngineEvents
from backends.state.load import load_of, replicas
from backends.state.store import Store
from tui.details.task import explain_failure

SERVICE = "com.docker.swarm.service.id"


def swarm() -> Snapshot:
    """Service ``s`` with a container on a node whose engine answers, and a task on one whose engine refuses us."""
    box = Container(id="a" * 64, name="web.1.x", node_id="n1", state="running", labels={SERVICE: "s"})
    tasks = {
        "t1": Task(id="t1", service_id="s", slot=1, node_id="n1", container_id="a" * 64, state="running"),
        "t2": Task(id="t2", service_id="s", slot=2, node_id="n2", container_id="b" * 64, state="running"),
    }
    return Snapshot(
        nodes={id: Node(id=id, hostname=id) for id in ("n1", "n2")},
        services={"s": Service(id="s", name="web")},
        tasks=tasks,
        containers={box.id: box},
        load={
            "n1": NodeLoad(containers={"a" * 12: Load(30.0, 100, 110)}, at=1.0, cpu=50.0, cores=4, short=("a" * 12,)),
            "n2": NodeLoad(containers={"b" * 12: Load(12.0, 200)}, at=1.0, disk=100, disk_free=3),
        },
    )


def test_a_service_is_the_sum_of_its_replicas_on_all_nodes() -> None:
    snapshot = swarm()
    assert load_of(snapshot, Key(Kind.SERVICE, "s")) == Load(42.0, 300)
    assert [load.cpu for _, load in replicas(snapshot, Key(Kind.SERVICE, "s"))] == [30.0, 12.0]
    assert load_of(snapshot, Key(Kind.TASK, "t2")) == Load(12.0, 200)
    # WHEN more of them run than are read, THEN it says that it is more
    more = replace(snapshot, services={"s": Service(id="s", name="web", running=3, has_counts=True)})
    found = load_of(more, Key(Kind.SERVICE, "s"))
    assert found is not None
    assert found.partial
    # WHEN no tasks were listed, THEN containers tell what they run for
    assert load_of(replace(snapshot, tasks={}), Key(Kind.SERVICE, "s")) == Load(30.0, 100, 110)


def test_a_container_that_has_ended_has_no_load() -> None:
    key = Key(Kind.CONTAINER, "a" * 64)
    assert load_of(swarm(), key) == Load(30.0, 100, 110)
    ended = Container(id=key.id, node_id="n1", state="exited")
    after = replace(swarm(), containers={key.id: ended})
    assert load_of(after, key) is None
    assert load_of(after, Key(Kind.TASK, "t1")) is None
    assert load_of(after, Key(Kind.SERVICE, "s")) == Load(12.0, 200)


def test_a_node_is_told_with_all_that_runs_there() -> None:
    load = load_of(swarm(), Key(Kind.NODE, "n1"))
    assert load is not None
    assert (load.cpu, load.cpu_limit) == (12.5, 100.0)
    assert load_of(swarm(), Key(Kind.NODE, "gone")) is None
    # One whose containers docker told of is not idle: nothing is known of it.
    assert load_of(swarm(), Key(Kind.NODE, "n2")) is None


def test_what_lacks_room_needs_attention_once() -> None:
    snapshot = swarm()
    first = findings(snapshot, 5.0)
    said = {one.name: one.message for one in first if one.check in ("disk", "load")}
    assert said == {
        "web.1.x": "nears its memory limit of 110 B, where the kernel kills it",
        "n2": "its disk is nearly full: less than a tenth of 100 B is free for docker",
    }
    # WHEN its engine refuses to list containers THEN its task names the one
    assert "web.1" in {one.name for one in findings(replace(snapshot, containers={}), 5.0) if one.check == "load"}
    first = findings(snapshot, 5.0)
    # WHEN figures move and nothing of that changes, THEN they are the same findings: nothing is drawn anew
    moved = {**snapshot.load, "n1": NodeLoad(containers={"a" * 12: Load(1.0, 105, 110)}, at=2.0, short=("a" * 12,))}
    assert findings(replace(snapshot, load=moved), 5.0) is first


def test_what_the_kernel_killed_needs_attention_until_it_is_long_ago() -> None:
    store = Store(swarm())
    by = {SERVICE: "s"}
    store.apply([EngineEvents([Event(time=100.0, type="container", action="oom", id="a" * 64, attributes=by)])])
    said = {one.name: one.message for one in findings(store.snapshot, 105.0)}
    assert "memory" in said["web"]
    task = Task(id="t3", service_id="s", state="failed", exit_code=137, updated=101.0)
    assert explain_failure(task, store.snapshot) == "The kernel killed it: it needed more memory than its limit."
    assert "web" not in {one.name for one in findings(store.snapshot, 1000.0) if "memory" in one.message}
