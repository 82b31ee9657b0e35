"""The quorum guard refuses changes that lose the quorum; a drain plan lists which tasks move."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from backends.change.effects import Action, RiskLevel
from backends.change.plan import ConfirmationLevel
from backends.change.predict.drain import drain
from backends.change.predict.quorum import ManagerCounts, demoting, leaving, promoting
from backends.change.predict.tasks import node_changed
from backends.model import Attachment, Container, Mode, RestartPolicy
from tests.unit.backends.change.planned import planned, undo_line
from tests.unit.backends.change.world import by_id, managers, node, task, world

# -- quorum ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("votes", "needed", "spare", "held"),
    [
        (ManagerCounts(1, 1), 1, 0, True),
        (ManagerCounts(2, 2), 2, 0, True),
        (ManagerCounts(3, 3), 2, 1, True),
        (ManagerCounts(3, 2), 2, 0, True),
        (ManagerCounts(3, 1), 2, -1, False),
        (ManagerCounts(4, 4), 3, 1, True),
        (ManagerCounts(5, 5), 3, 2, True),
        (ManagerCounts(7, 4), 4, 0, True),
        (ManagerCounts(0, 0), 1, -1, False),
    ],
)
def test_majority_arithmetic(votes: ManagerCounts, needed: int, spare: int, held: bool) -> None:
    assert (votes.needed, votes.fault_tolerance, votes.has_quorum) == (needed, spare, held)


def test_demoting_one_of_three_loses_fault_tolerance() -> None:
    # GIVEN three managers
    snapshot = managers(True, True, True)
    # WHEN one is demoted
    change = demoting([snapshot.nodes["m3"]], snapshot)
    # THEN two are left, of which none may fail
    assert (change.before, change.after, change.lost) == (ManagerCounts(3, 3), ManagerCounts(2, 2), False)
    assert "odd number" in change.alternatives[0]
    change_plan = planned("node demote m3", snapshot)
    assert change_plan.risk_level is RiskLevel.LOSES
    assert change_plan.refusal is None


def test_demoting_a_needed_manager_is_refused() -> None:
    # GIVEN three managers of which one is down: the two others are needed
    snapshot = managers(True, True, False)
    # WHEN a reachable one is demoted, the quorum of two would lack the one that is down
    change_plan = planned("node demote m2", snapshot)
    # THEN it is refused, with safe alternatives
    assert change_plan.quorum is not None
    assert change_plan.quorum.after == ManagerCounts(2, 1)
    assert change_plan.refusal is not None
    assert change_plan.verdict is ConfirmationLevel.REFUSE
    assert any("promote" in alternative for alternative in change_plan.refusal.alternatives)
    # and the manager that is down can be demoted
    assert demoting([snapshot.nodes["m3"]], snapshot).after == ManagerCounts(2, 2)
    assert planned("node demote m3", snapshot).refusal is None


def test_removing_the_last_manager_is_refused() -> None:
    # GIVEN a swarm with one manager
    for line in ("node demote mgr", "node update --role worker mgr", "swarm leave --force"):
        # WHEN it is demoted or leaves THEN that is refused: the swarm would be lost
        change_plan = planned(line)
        assert change_plan.verdict is ConfirmationLevel.REFUSE
        assert change_plan.refusal is not None
        assert change_plan.risk_level is RiskLevel.LOSES


def test_losing_the_quorum_has_no_undo() -> None:
    # GIVEN a plan that loses the quorum THEN it has no undo command
    for line in ("node demote mgr", "node update --role worker mgr"):
        change_plan = planned(line, role="manager")
        assert (undo_line(change_plan), dict(change_plan.facts)["undo"][:5]) == ("", "none:")
    # AND a plan that leaves enough managers has one
    assert undo_line(planned("node demote m3", managers(True, True, True), role="manager")) == "docker node promote m3"


def test_leader_election_is_announced_only_with_a_quorum() -> None:
    # WHEN the leader is removed and a majority remains THEN a new leader is elected
    for line, left in (("node demote m1", (True, True, True)), ("swarm leave --force", (True, True, True))):
        assert any("another manager is elected" in text for text in planned(line, managers(*left)).cautions)
    # WHEN too few managers remain THEN none is
    for line, left in (("node demote m1", (True,)), ("swarm leave --force", (True, True))):
        change_plan = planned(line, managers(*left))
        assert change_plan.refusal is not None
        assert not any("elected" in text for text in change_plan.cautions)


def test_forced_leave_still_counts_for_quorum() -> None:
    # GIVEN three and five managers
    three, five = managers(True, True, True), managers(True, True, True, False, True)
    # WHEN one leaves
    assert leaving([three.nodes["m1"]], three).after == ManagerCounts(3, 2)
    assert not leaving([three.nodes["m1"]], three).lost
    assert leaving([five.nodes["m1"], five.nodes["m2"]], five).lost
    # THEN the plan says what to do first
    change_plan = planned("swarm leave --force", three)
    assert any("demote it first" in line for line in change_plan.lines)
    assert change_plan.refusal is None
    assert change_plan.risk_level is RiskLevel.LOSES


def test_promoting_to_an_even_count_is_a_warning() -> None:
    # GIVEN one manager
    change = promoting([world().nodes["w1"]], world())
    # THEN two managers tolerate no more failures than one
    assert change.after == ManagerCounts(2, 2)
    assert "odd number is better" in change.alternatives[0]
    # and promoting one that is down adds to the count only
    down = world(nodes=by_id(*world().nodes.values(), node("w9", state="down")))
    assert promoting([down.nodes["w9"]], down).lost


# -- drains ------------------------------------------------------------------------------------------------------


def test_drain_lists_moved_and_stopped_tasks() -> None:
    # WHEN the node with the database is drained
    change_plan = planned("node update --availability drain w1")
    # THEN the plan has the moved tasks, the data left behind and the downtime
    assert change_plan.title == "Drain w1"
    assert change_plan.lines == (
        "The swarm stops 2 tasks on w1 and tries to start them on other nodes. "
        "1 task of global services stops without a replacement.",
    )
    assert change_plan.losses == ("The data in dbdata stays on w1: db starts without it.",)
    assert change_plan.drain is not None
    assert change_plan.drain.leaves_data
    rows = [(m.service.name, len(m.tasks), m.destinations, m.downtime, m.other_tasks) for m in change_plan.drain.moved]
    assert rows == [
        ("db", 1, ("w2", "mgr"), "~ 10 s", 0),
        ("web", 1, ("w2", "mgr"), "none", 1),
        ("agent", 1, (), "-", 0),
    ]
    # and the undo command
    undo = "docker node update --availability active w1; tasks do not move back automatically"
    assert dict(change_plan.facts)["undo"] == undo
    assert dict(change_plan.facts)["quorum"].startswith("unchanged: w1 stays a worker; 1 of 1 manager up")


def test_draining_the_last_eligible_node_leaves_tasks_pending() -> None:
    # GIVEN a service that only one node can run
    snapshot = world()
    web = msgspec.structs.replace(snapshot.services["s-web"], constraints=("node.labels.disk==ssd",), replicas=1)
    snapshot = replace(snapshot, services=by_id(web), tasks=by_id(task("t1", "s-web", 1, "w1")), containers=by_id())
    # WHEN that node is drained
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    # THEN its task is pending, and the service is down
    assert moved.destinations == ()
    assert "label disk=ssd" in moved.pending_reason
    assert moved.outage == "it is down until a node can run it"


@pytest.mark.parametrize(
    ("fields", "desired", "moves"),
    [
        ({}, "ready", True),
        ({"restart": RestartPolicy(condition="none")}, "running", False),
    ],
)
def test_drain_summary_matches_the_prediction(fields: dict[str, object], desired: str, moves: bool) -> None:
    web = msgspec.structs.replace(world().services["s-web"], **fields)
    snapshot = replace(world(), services=by_id(web), tasks=by_id(task("t1", "s-web", 1, "w1", desired_state=desired)))
    drained = msgspec.structs.replace(snapshot.nodes["w1"], availability="drain")
    (effect,) = node_changed(drained, snapshot)
    summary = drain([drained], snapshot)
    assert effect.action is (Action.MOVE if moves else Action.STOP)
    assert [(len(moved.tasks), moved.stop_only) for moved in summary.moved] == [(1, not moves)]
    assert ("start it on other nodes" if moves else "never restart stops without a replacement") in summary.message


@pytest.mark.parametrize(("mode", "ends"), [(Mode.REPLICATED_JOB, Action.MOVE), (Mode.GLOBAL_JOB, Action.STOP)])
def test_a_job_outlasts_a_drain_but_not_the_removal_of_its_node(mode: Mode, ends: Action) -> None:
    # GIVEN a running job
    job = msgspec.structs.replace(world().services["s-web"], mode=mode)
    snapshot = replace(
        world(), services=by_id(job), tasks=by_id(task("t1", "s-web", 1, "w1", desired_state="complete"))
    )
    # WHEN its node is drained THEN its task is not said to move or stop
    drained = planned("node update --availability drain w1", snapshot)
    assert not any(effect.certain for effect in drained.effects if effect.kind == "task")
    assert drained.lines == ("No tasks move off w1; none will be scheduled there.",)
    assert "A drain does not stop jobs: dnet-tui waits for web to finish." in drained.cautions
    # WHEN the node is removed THEN it is
    removed = planned("node rm --force w1", snapshot)
    assert [effect.action for effect in removed.effects if effect.id == "t1" and effect.certain] == [ends]
    assert [moved.service.name for moved in removed.drain.moved] == ["web"]


def test_drain_checks_memory_reservations() -> None:
    # GIVEN a service that reserves more than the others have left
    snapshot = world()
    resources = msgspec.structs.replace(snapshot.services["s-db"].resources, reserve_memory=6 << 30)
    heavy = msgspec.structs.replace(snapshot.services["s-db"], resources=resources, replicas=3)
    tasks = by_id(*(task(f"t{i}", "s-db", i, where) for i, where in enumerate(("mgr", "w1", "w2"), 1)))
    snapshot = replace(snapshot, services=by_id(heavy), tasks=tasks, containers=by_id())
    # WHEN a node is drained
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    # THEN there is no capacity elsewhere, and the other tasks keep serving
    assert moved.destinations == ()
    assert "GiB free" in moved.pending_reason
    assert moved.outage == ""
    assert moved.downtime == "none"


def test_drain_counts_generic_resources_of_stopping_tasks() -> None:
    # GIVEN a service that needs a GPU, and a stopping task that still holds the only one on w2
    snapshot = world()
    resources = msgspec.structs.replace(snapshot.services["s-db"].resources, reserve_generic=(("GPU", 1),))
    service = msgspec.structs.replace(snapshot.services["s-db"], resources=resources, replicas=1)
    nodes = {id: msgspec.structs.replace(n, generic=(("GPU", int(id != "mgr")),)) for id, n in snapshot.nodes.items()}
    mine = task("t1", "s-db", 1, "w1")
    ending = msgspec.structs.replace(task("t2", "gone", 1, "w2"), desired_state="shutdown", resources=resources)
    snapshot = replace(snapshot, services=by_id(service), nodes=nodes, tasks=by_id(mine, ending), containers=by_id())
    # WHEN its node is drained THEN no other node can run it yet
    (moved,) = drain([snapshot.nodes["w1"]], snapshot).moved
    assert moved.destinations == ()
    assert "GPU free" in moved.pending_reason
    # WHEN that task has stopped THEN w2 can
    ended = msgspec.structs.replace(ending, state="shutdown")
    free = replace(snapshot, tasks=by_id(mine, ended))
    assert drain([free.nodes["w1"]], free).moved[0].destinations == ("w2",)


def test_drain_leaves_standalone_containers_running() -> None:
    # GIVEN a manager with a container of its own
    change_plan = planned("node update --availability drain mgr")
    # THEN it is named as not moved, and the node stays a manager
    assert dict(change_plan.facts)["stays"] == "box: standalone, keeps running"
    assert dict(change_plan.facts)["quorum"].startswith("unchanged: mgr stays a manager")


def test_disconnecting_a_task_container_has_a_caution() -> None:
    # GIVEN a task's container
    swarm = {"service.id": "s-web", "service.name": "web", "task.id": "t-web1"}
    labels = {f"com.docker.swarm.{key}": value for key, value in swarm.items()}
    container = Container(
        id="c1", name="web.1.x", node_id="mgr", state="running", labels=labels, networks=(Attachment(network="app"),)
    )
    # WHEN it is disconnected from its network
    change_plan = planned("network disconnect app web.1.x", replace(world(), containers=by_id(container)))
    # THEN the plan says that this lasts as long as the task
    assert change_plan.cautions == (
        "It is a task of web: only this task is disconnected; the next one joins app again.",
    )


def test_refused_leave_suggests_alternatives() -> None:
    # GIVEN two managers and a worker WHEN a manager is to leave, which costs the quorum
    two = managers(True, True)
    change_plan = planned("swarm leave --force", two)
    # THEN it is refused, and demoting it is suggested
    assert change_plan.refusal is not None
    assert change_plan.refusal.alternatives[0].startswith(
        "demote it first, so it no longer counts for quorum: docker node demote "
    )
    # GIVEN the last manager, with workers THEN one of them is named
    last = planned("swarm leave --force")
    assert last.refusal is not None
    assert any("docker node promote w1" in alternative for alternative in last.refusal.alternatives)
    # GIVEN no other node THEN one has to be added first
    alone = world(nodes=by_id(node("mgr", manager=True, leader=True)))
    assert "add another manager first" in demoting([alone.nodes["mgr"]], alone).alternatives[0]
