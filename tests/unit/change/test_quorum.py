"""The quorum guard refuses the fatal; a drain tells what moves and what does not."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from backends.change.node.drain import drain
from backends.change.node.quorum import Votes, demoting, leaving, promoting
from backends.change.plan import ConfirmationLevel
from backends.change.predict.effects import Action, Danger
from backends.change.predict.tasks import node_changed
from backends.model import Attachment, Container, Mode, RestartPolicy
from tests.unit.change.planned import planned, undo_line
from tests.unit.change.world import by_id, managers, node, task, world

# -- quorum ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("votes", "needed", "spare", "held"),
    [
        (Votes(1, 1), 1, 0, True),
        (Votes(2, 2), 2, 0, True),
        (Votes(3, 3), 2, 1, True),
        (Votes(3, 2), 2, 0, True),
        (Votes(3, 1), 2, -1, False),
        (Votes(4, 4), 3, 1, True),
        (Votes(5, 5), 3, 2, True),
        (Votes(7, 4), 4, 0, True),
        (Votes(0, 0), 1, -1, False),
    ],
)
def test_the_arithmetic_of_a_majority(votes: Votes, needed: int, spare: int, held: bool) -> None:
    # THEN
    assert (votes.needed, votes.spare, votes.has_quorum) == (needed, spare, held)


def test_demoting_one_of_three_costs_the_tolerance() -> None:
    # GIVEN three managers
    snapshot = managers(True, True, True)
    # WHEN one is demoted
    change = demoting([snapshot.nodes["m3"]], snapshot)
    # THEN two are left, of which none may fail
    assert (change.before, change.after, change.lost) == (Votes(3, 3), Votes(2, 2), False)
    assert "odd number" in change.alternatives[0]
    found = planned("node demote m3", snapshot)
    assert found.danger is Danger.LOSES
    assert found.refusal is None


def test_demoting_the_reachable_one_of_a_weak_swarm_is_fatal() -> None:
    # GIVEN three managers of which one is down: the two others are needed
    snapshot = managers(True, True, False)
    # WHEN a reachable one is demoted, the quorum of two would lack the one that is down
    found = planned("node demote m2", snapshot)
    # THEN it is refused, with safe ways
    assert found.quorum is not None
    assert found.quorum.after == Votes(2, 1)
    assert found.refusal is not None
    assert found.verdict is ConfirmationLevel.REFUSE
    assert any("promote" in way for way in found.refusal.alternatives)
    # and demoting the one that is down is what helps
    assert demoting([snapshot.nodes["m3"]], snapshot).after == Votes(2, 2)
    assert planned("node demote m3", snapshot).refusal is None


def test_the_last_manager_is_never_demoted_nor_left_without_being_told() -> None:
    # GIVEN a swarm with one manager
    for line in ("node demote mgr", "node update --role worker mgr", "swarm leave --force"):
        # WHEN it would go, THEN it is refused: everything of the swarm would be lost
        found = planned(line)
        assert found.verdict is ConfirmationLevel.REFUSE
        assert found.refusal is not None
        assert found.danger is Danger.LOSES


def test_what_costs_the_majority_cannot_be_taken_back() -> None:
    # GIVEN a plan after which nothing can be changed THEN it names no line that would change it back
    for line in ("node demote mgr", "node update --role worker mgr"):
        found = planned(line, role="manager")
        assert (undo_line(found), dict(found.facts)["undo"][:5]) == ("", "none:")
    # AND one after which managers are left does
    assert undo_line(planned("node demote m3", managers(True, True, True), role="manager")) == "docker node promote m3"


def test_another_leader_is_elected_only_by_a_majority() -> None:
    # GIVEN Swarms whose leader goes WHEN managers are left that agree THEN another one leads
    for line, left in (("node demote m1", (True, True, True)), ("swarm leave --force", (True, True, True))):
        assert any("another manager is elected" in text for text in planned(line, managers(*left)).cautions)
    # WHEN nobody is left, or too few THEN nobody does
    for line, left in (("node demote m1", (True,)), ("swarm leave --force", (True, True))):
        found = planned(line, managers(*left))
        assert found.refusal is not None
        assert not any("elected" in text for text in found.cautions)


def test_a_manager_that_leaves_by_force_stays_in_the_count() -> None:
    # GIVEN three and five managers
    three, five = managers(True, True, True), managers(True, True, True, False, True)
    # WHEN one leaves
    assert leaving([three.nodes["m1"]], three).after == Votes(3, 2)
    assert not leaving([three.nodes["m1"]], three).lost
    assert leaving([five.nodes["m1"], five.nodes["m2"]], five).lost
    # THEN the plan says what to do first
    found = planned("swarm leave --force", three)
    assert any("demote it first" in line for line in found.lines)
    assert found.refusal is None
    assert found.danger is Danger.LOSES


def test_promoting_to_an_even_number_says_so() -> None:
    # GIVEN one manager
    change = promoting([world().nodes["w1"]], world())
    # THEN two managers tolerate no more failures than one
    assert change.after == Votes(2, 2)
    assert "odd number is better" in change.alternatives[0]
    # and promoting one that is down adds to the count only
    down = world(nodes=by_id(*world().nodes.values(), node("w9", state="down")))
    assert promoting([down.nodes["w9"]], down).lost


# -- drains ------------------------------------------------------------------------------------------------------


def test_a_drain_tells_what_moves_and_what_does_not() -> None:
    # WHEN the node with the database is drained
    found = planned("node update --availability drain w1")
    # THEN it says what happens, what stays behind, and how long nobody answers
    assert found.title == "Drain w1"
    assert found.lines == (
        "The swarm stops 2 tasks on w1 and starts them on other nodes. 1 task of global services only stops.",
    )
    assert found.cautions == ("db uses the local volume dbdata. It does not move: it starts empty elsewhere.",)
    assert found.drain is not None
    assert found.drain.leaves_data
    rows = [(m.service.name, len(m.tasks), m.destinations, m.downtime, m.other_tasks) for m in found.drain.moved]
    assert rows == [
        ("db", 1, ("w2", "mgr"), "~ 10 s", 0),
        ("web", 1, ("w2", "mgr"), "none", 1),
        ("agent", 1, (), "-", 0),
    ]
    # and how it is taken back
    undo = "docker node update --availability active w1; tasks do not come back by themselves"
    assert dict(found.facts)["undo"] == undo
    assert dict(found.facts)["quorum"].startswith("unchanged: w1 stays a worker; 1 of 1 manager up")


def test_a_drain_of_the_last_fitting_node_says_that_tasks_would_wait() -> None:
    # GIVEN a service that only one node can run
    snapshot = world()
    web = msgspec.structs.replace(snapshot.services["s-web"], constraints=("node.labels.disk==ssd",), replicas=1)
    snapshot = replace(snapshot, services=by_id(web), tasks=by_id(task("t1", "s-web", 1, "w1")), containers=by_id())
    # WHEN that node is drained
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    # THEN its task waits, and the service is gone meanwhile
    assert moved.destinations == ()
    assert "label disk=ssd" in moved.pending_reason
    assert moved.outage == "it is down until a node can take it"


@pytest.mark.parametrize(
    ("fields", "desired", "moves"),
    [
        ({}, "ready", True),
        ({"mode": Mode.REPLICATED_JOB}, "complete", True),
        ({"restart": RestartPolicy(condition="none")}, "running", False),
    ],
)
def test_a_drain_tells_what_its_prediction_says(fields: dict[str, object], desired: str, moves: bool) -> None:
    web = msgspec.structs.replace(world().services["s-web"], **fields)
    snapshot = replace(world(), services=by_id(web), tasks=by_id(task("t1", "s-web", 1, "w1", desired_state=desired)))
    drained = msgspec.structs.replace(snapshot.nodes["w1"], availability="drain")
    (effect,) = node_changed(drained, snapshot)
    told = drain([drained], snapshot)
    assert effect.action is (Action.MOVE if moves else Action.STOP)
    assert [(len(moved.tasks), moved.stop_only) for moved in told.moved] == [(1, not moves)]
    assert ("starts it on other nodes" if moves else "never restart only stops") in told.message


def test_a_drain_minds_room_for_memory() -> None:
    # GIVEN a service that reserves more than the others have left
    snapshot = world()
    resources = msgspec.structs.replace(snapshot.services["s-db"].resources, reserve_memory=6 << 30)
    heavy = msgspec.structs.replace(snapshot.services["s-db"], resources=resources, replicas=3)
    tasks = by_id(*(task(f"t{i}", "s-db", i, where) for i, where in enumerate(("mgr", "w1", "w2"), 1)))
    snapshot = replace(snapshot, services=by_id(heavy), tasks=tasks, containers=by_id())
    # WHEN a node is drained
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    # THEN there is no room elsewhere, and the others answer on
    assert moved.destinations == ()
    assert "GiB free" in moved.pending_reason
    assert moved.outage == ""
    assert moved.downtime == "none"


def test_a_drain_minds_generic_resources_and_what_ending_tasks_still_hold() -> None:
    # GIVEN a service that needs a GPU, of which w2 has one that a task on its way out still holds
    snapshot = world()
    resources = msgspec.structs.replace(snapshot.services["s-db"].resources, reserve_generic=(("GPU", 1),))
    service = msgspec.structs.replace(snapshot.services["s-db"], resources=resources, replicas=1)
    nodes = {id: msgspec.structs.replace(n, generic=(("GPU", int(id != "mgr")),)) for id, n in snapshot.nodes.items()}
    mine = task("t1", "s-db", 1, "w1")
    ending = msgspec.structs.replace(task("t2", "gone", 1, "w2"), desired_state="shutdown", resources=resources)
    snapshot = replace(snapshot, services=by_id(service), nodes=nodes, tasks=by_id(mine, ending), containers=by_id())
    # WHEN its node is drained THEN no other takes it yet
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    assert moved.destinations == ()
    assert "GPU free" in moved.pending_reason
    # WHEN that task has ended THEN w2 does
    ended = msgspec.structs.replace(ending, state="shutdown")
    free = replace(snapshot, tasks=by_id(mine, ended))
    assert drain([free.nodes["w1"]], free).moved[0].destinations == ("w2",)


def test_containers_that_are_not_swarms_stay() -> None:
    # GIVEN a manager with a container of its own
    found = planned("node update --availability drain mgr")
    # THEN it is named as not moved, and the node stays a manager
    assert dict(found.facts)["stays"] == "box: not in the swarm, keeps running"
    assert dict(found.facts)["quorum"].startswith("unchanged: mgr stays a manager")


def test_the_container_that_swarm_runs_is_told_apart() -> None:
    # GIVEN a task's container
    swarm = {"service.id": "s-web", "service.name": "web", "task.id": "t-web1"}
    labels = {f"com.docker.swarm.{key}": value for key, value in swarm.items()}
    box = Container(
        id="c1", name="web.1.x", node_id="mgr", state="running", labels=labels, networks=(Attachment(network="app"),)
    )
    # WHEN it is disconnected from its network
    found = planned("network disconnect app web.1.x", replace(world(), containers=by_id(box)))
    # THEN the plan says that this lasts as long as the task
    assert found.cautions == ("It is a task of web: only this one is taken off, the next is on app again.",)


def test_what_would_make_a_leave_safe_names_the_nodes() -> None:
    # GIVEN two managers and a worker WHEN a manager is to leave, which costs the quorum
    two = managers(True, True)
    found = planned("swarm leave --force", two)
    # THEN it is refused, and demoting it is the way
    assert found.refusal is not None
    assert found.refusal.alternatives[0].startswith("demote it first, so that it leaves the count: docker node demote ")
    # GIVEN the last manager, with workers THEN one of them is named
    last = planned("swarm leave --force")
    assert last.refusal is not None
    assert any("docker node promote w1" in way for way in last.refusal.alternatives)
    # GIVEN nobody else THEN another machine has to come first
    alone = world(nodes=by_id(node("mgr", manager=True, leader=True)))
    assert "add another manager first" in demoting([alone.nodes["mgr"]], alone).alternatives[0]
