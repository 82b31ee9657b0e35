"""Which command a service without a running task gets as its fix. ``test_fixes_walk`` runs them."""

from __future__ import annotations

import pytest

from backends.diagnosis.trace.repairs import repairs
from backends.model import Node, Service, Snapshot, Task
from backends.model.service import RestartPolicy, UpdateStatus

ROLLBACK = "docker service rollback db"


def commands(*tasks: Task, **settings: object) -> list[str]:
    service = Service(id="db", name="db", replicas=1, previous_image="db:1", **settings)
    nodes = {"one": Node(id="one", hostname="one", state="ready"), "two": Node(id="two", hostname="two", state="down")}
    snapshot = Snapshot(nodes=nodes, services={"db": service}, tasks={task.id: task for task in tasks})
    return [str(repair) for repair in repairs(snapshot, service)]


def failed(at: float) -> Task:
    return Task(id=str(at), service_id="db", state="failed", error="non-zero exit (1)", created=at, since=at + 1)


@pytest.mark.parametrize(
    ("state", "failures", "expected"),
    [
        ("paused", [101], [ROLLBACK]),
        ("completed", [120], [ROLLBACK]),
        ("paused", [90, 101], []),
        ("completed", [9000], []),
        ("rollback_paused", [101], []),
    ],
)
def test_only_an_update_that_broke_the_service_is_rolled_back(
    state: str, failures: list[int], expected: list[str]
) -> None:
    update = UpdateStatus(state=state, started=100, completed=110 if state == "completed" else None)
    assert commands(*map(failed, failures), update=update) == expected


def test_a_task_is_forced_only_if_swarm_has_given_up() -> None:
    assert commands(failed(1)) == []
    assert commands(failed(1), restart=RestartPolicy(condition="none")) == ["docker service update --force db"]


def test_a_constraint_is_removed_as_it_was_written() -> None:
    pending = Task(id="t", service_id="db", state="pending", error="no suitable node")
    assert commands(pending, constraints=("node.role == x",)) == [
        "docker service update --constraint-rm 'node.role == x' db"
    ]


def test_a_service_is_not_moved_away_from_a_node_that_is_down() -> None:
    pending = Task(id="t", service_id="db", state="pending", error="no suitable node")
    assert commands(pending, constraints=("node.hostname==two",)) == []
