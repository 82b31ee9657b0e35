"""Load of services, stacks and nodes, and findings about it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.model import Container, Event, Key, Kind, Node, Service, Snapshot, Task, UpdateStatus
from backends.model.load import Load, NodeLoad
from backends.state.findings import findings
from backends.state.fold.inputs import EngineEvents
from backends.state.load import load_of, replicas
from backends.state.store import Store
from tui.views.details.task import explain_failure

SERVICE = "com.docker.swarm.service.id"


def swarm() -> Snapshot:
    """Service ``s`` with a container on a reachable engine, and a task on a node whose engine denies access."""
    container = Container(id="a" * 64, name="web.1.x", node_id="n1", state="running", labels={SERVICE: "s"})
    tasks = {
        "t1": Task(id="t1", service_id="s", slot=1, node_id="n1", container_id="a" * 64, state="running"),
        "t2": Task(id="t2", service_id="s", slot=2, node_id="n2", container_id="b" * 64, state="running"),
    }
    return Snapshot(
        nodes={id: Node(id=id, hostname=id) for id in ("n1", "n2")},
        services={"s": Service(id="s", name="web")},
        tasks=tasks,
        containers={container.id: container},
        load={
            "n1": NodeLoad(
                containers={"a" * 12: Load(30.0, 100, 110)}, at=1.0, cpu=50.0, cores=4, under_pressure=("a" * 12,)
            ),
            "n2": NodeLoad(containers={"b" * 12: Load(12.0, 200)}, at=1.0, disk=100, disk_free=3),
        },
    )


def test_a_service_is_the_sum_of_its_replicas_on_all_nodes() -> None:
    snapshot = swarm()
    assert load_of(snapshot, Key(Kind.SERVICE, "s")) == Load(42.0, 300)
    assert [load.cpu for _, load in replicas(snapshot, Key(Kind.SERVICE, "s"))] == [30.0, 12.0]
    assert load_of(snapshot, Key(Kind.TASK, "t2")) == Load(12.0, 200)
    # WHEN more replicas run than have metrics, THEN the sum is marked as partial
    more = replace(snapshot, services={"s": Service(id="s", name="web", running=3, has_counts=True)})
    total = load_of(more, Key(Kind.SERVICE, "s"))
    assert total is not None
    assert total.partial
    # WHEN no tasks are listed, THEN container labels identify the service
    assert load_of(replace(snapshot, tasks={}), Key(Kind.SERVICE, "s")) == Load(30.0, 100, 110)


def test_a_container_that_has_ended_has_no_load() -> None:
    key = Key(Kind.CONTAINER, "a" * 64)
    assert load_of(swarm(), key) == Load(30.0, 100, 110)
    ended = Container(id=key.id, node_id="n1", state="exited")
    after = replace(swarm(), containers={key.id: ended})
    assert load_of(after, key) is None
    assert load_of(after, Key(Kind.TASK, "t1")) is None
    assert load_of(after, Key(Kind.SERVICE, "s")) == Load(12.0, 200)


def test_node_load_covers_the_whole_node() -> None:
    load = load_of(swarm(), Key(Kind.NODE, "n1"))
    assert load is not None
    assert (load.cpu, load.cpu_limit) == (12.5, 100.0)
    assert load_of(swarm(), Key(Kind.NODE, "gone")) is None
    # A node with only docker stats has an unknown load, not zero.
    assert load_of(swarm(), Key(Kind.NODE, "n2")) is None


def test_memory_and_disk_pressure_are_stable_findings() -> None:
    snapshot = swarm()
    first = findings(snapshot, 5.0)
    messages = {finding.name: finding.message for finding in first if finding.check in ("disk", "load")}
    assert messages == {
        "web.1.x": "near its memory limit of 110 B, at risk of an OOM kill",
        "n2": "its disk is nearly full: less than 10 % of 100 B is free for docker",
    }
    # WHEN the engine's containers cannot be listed THEN the finding names the task
    assert "web.1" in {
        finding.name for finding in findings(replace(snapshot, containers={}), 5.0) if finding.check == "load"
    }
    first = findings(snapshot, 5.0)
    # WHEN metrics change but the findings do not, THEN the same object is returned, so nothing is redrawn
    moved = {
        **snapshot.load,
        "n1": NodeLoad(containers={"a" * 12: Load(1.0, 105, 110)}, at=2.0, under_pressure=("a" * 12,)),
    }
    assert findings(replace(snapshot, load=moved), 5.0) is first


@pytest.mark.parametrize(("completed", "is_found"), [(90.0, True), (120.0, False)])
def test_an_update_after_an_oom_kill_ends_its_finding(completed, is_found) -> None:
    update = UpdateStatus(state="completed", started=completed - 30, completed=completed)
    service = Service(id="s", name="web", replicas=2, desired=2, running=2, update=update)
    snapshot = replace(swarm(), services={"s": service}, killed={"s": 100.0})
    assert any("OOM-killed" in finding.message for finding in findings(snapshot, 200.0)) is is_found


def test_new_limits_end_the_oom_finding_of_a_container_until_the_next_kill() -> None:
    store = Store(Snapshot(containers={"c": Container(id="c", name="db", state="running")}))
    for at, action, count in ((1000.0, "oom", 1), (1010.0, "update", 0), (1020.0, "oom", 1)):
        store.apply([EngineEvents([Event(time=at, type="container", action=action, id="c")])])
        assert len(findings(store.snapshot, at)) == count


def test_oom_kill_is_a_finding_until_it_expires() -> None:
    store = Store(swarm())
    by = {SERVICE: "s"}
    store.apply([EngineEvents([Event(time=100.0, type="container", action="oom", id="a" * 64, attributes=by)])])
    messages = {finding.name: finding.message for finding in findings(store.snapshot, 105.0)}
    assert "OOM-killed" in messages["web"]
    task = Task(id="t3", service_id="s", state="failed", exit_code=137, updated=101.0)
    assert explain_failure(task, store.snapshot) == "OOM-killed by the kernel: it exceeded its memory limit."
    assert "web" not in {
        finding.name for finding in findings(store.snapshot, 1000.0) if "OOM-killed" in finding.message
    }
