"""Health of services, nodes, networks, containers and the quorum; findings; placement."""

from __future__ import annotations

import dataclasses
import gc
import weakref
from collections import OrderedDict
from typing import Any

import pytest
from msgspec.structs import replace

from backends.model import (
    Container,
    EngineInfo,
    Ipam,
    IpamConfig,
    Kind,
    Link,
    LinkState,
    ManagerStatus,
    Mode,
    MountSpec,
    Network,
    Node,
    Plugin,
    PublishedPort,
    Resources,
    RolloutConfig,
    Service,
    ServiceNetwork,
    Snapshot,
    Swarm,
    SwarmMembership,
    Task,
    UpdateStatus,
)
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.state.addresses import AddressUse
from backends.state.constraints import parse_constraint, platform_fits, satisfies
from backends.state.evaluation import services_health
from backends.state.findings import findings
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineInfoReceived, Listing, Scope
from backends.state.health import container_health, network_health, node_health, quorum, skip_reason
from backends.state.placement import capacity, no_node_summary, placement, why_pending
from backends.state.remedies import remedies
from backends.state.service_health import service_health
from backends.state.severity import severity
from backends.state.slots import task_word
from tests.unit.backends.state.test_relations import overlay, snapshot

NOW = 10_000.0
WORKER = Service(id="s", name="shop_worker", replicas=4, image="shop/worker:1.10", previous_image="shop/worker:1.9")


def running(slot: int, node: str = "n1", **more: Any) -> Task:
    return Task(
        **{
            "id": f"r{slot}{node}",
            "service_id": "s",
            "slot": slot,
            "node_id": node,
            "state": "running",
            "image": "shop/worker:1.10",
            "created": 100.0,
            **more,
        }
    )


def failed(slot: int, at: float, error: str = "task: non-zero exit (126)", **more: Any) -> Task:
    return Task(
        **{
            "id": f"f{slot}-{at}",
            "service_id": "s",
            "slot": slot,
            "node_id": "n1",
            "state": "failed",
            "desired_state": "shutdown",
            "error": error,
            "created": at - 5,
            "since": at,
            **more,
        }
    )


def pending(slot: int, error: str = "no suitable node (scheduling constraints not satisfied on 6 nodes)") -> Task:
    return Task(
        id=f"p{slot}", service_id="s", slot=slot, state="pending", error=error, created=NOW - 60, since=NOW - 60
    )


def health_of(service: Service, *tasks: Task, nodes: dict[str, Node] | None = None) -> Any:
    return service_health(service, tasks, nodes or {}, NOW)


# -- services -------------------------------------------------------------------------------------------


def test_failing_service_reports_replicas_slots_and_failures() -> None:
    tasks = [running(1), *(failed(slot, NOW - 10 * n) for slot in (2, 3, 4) for n in range(1, 4))]
    h = health_of(WORKER, *tasks)
    assert (h.state, h.replicas, h.failures, h.severity) == ("failing", "1/4", 9, "err")
    assert h.reason == "1 of 4 replicas runs; slots 2, 3 and 4 have failed 9 times in 10 min"
    assert h.error == "task: non-zero exit (126)"
    assert h.since == NOW - 30


def test_failure_count_is_a_minimum_when_history_is_full() -> None:
    h = health_of(replace(WORKER, replicas=1), *(failed(1, NOW - 10 * n) for n in range(1, 6)))
    assert h.at_least
    assert "at least 5 times" in h.reason


def test_an_old_failure_is_not_counted_but_lasts_until_it_is_repaired() -> None:
    h = health_of(WORKER, *(running(i) for i in range(1, 4)), failed(4, NOW - 700))
    assert (h.state, h.failures) == ("failing", 0)


def test_all_replicas_running_is_healthy_despite_a_failure() -> None:
    h = health_of(WORKER, *(running(i) for i in range(1, 5)), failed(4, NOW - 5))
    assert (h.state, h.failures, h.error) == ("healthy", 1, "task: non-zero exit (126)")
    assert h.until == NOW + 595


def test_crash_looping_replica_is_not_healthy_right_after_start() -> None:
    # GIVEN a replica that exits after each start and has just been restarted
    ended = [failed(1, NOW - 10 * n) for n in range(1, 4)]
    h = health_of(replace(WORKER, replicas=1), running(1, since=NOW - 2), *ended)
    # THEN it is failing until it has run for a while
    assert (h.state, h.replicas, h.until) == ("failing", "1/1", NOW + 28)
    assert h.reason == "1 of 1 replicas runs again; slot 1 has failed 3 times in 10 min"
    # AND healthy after that, or if it failed only once
    assert health_of(replace(WORKER, replicas=1), running(1, since=NOW - 31), *ended).state == "healthy"
    assert health_of(replace(WORKER, replicas=1), running(1, since=NOW - 2), ended[0]).state == "healthy"


def test_pending_service_keeps_the_scheduler_message() -> None:
    h = health_of(replace(WORKER, replicas=1), pending(1))
    assert (h.state, h.replicas) == ("pending", "0/1")
    assert h.error.startswith("no suitable node")
    assert h.since == NOW - 60


def test_rollout_reports_its_progress() -> None:
    s = replace(
        WORKER,
        previous_image="shop/worker:1.9",
        update=UpdateStatus(state="updating", started=NOW - 30),
        update_config=RolloutConfig(max_failure_ratio=0.5),
    )
    old = [running(i, image="shop/worker:1.9") for i in (2, 3, 4)]
    h = health_of(s, running(1, created=NOW - 20), *old, failed(1, NOW - 25))
    assert (h.state, h.updated) == ("updating", 1)
    assert h.reason == "1 of 4 replicas on shop/worker:1.10; 1 failure (2 allowed); about 1 min left"


@pytest.mark.parametrize(
    ("state", "done", "does"),
    [("updating", "restarted", "restarting"), ("rollback_started", "rolled back", "rolling back")],
)
def test_a_rollout_of_the_same_image_counts_new_tasks(state: str, done: str, does: str) -> None:
    s = replace(WORKER, previous_image="shop/worker:1.10", update=UpdateStatus(state=state, started=NOW - 30))
    h = health_of(s, running(1, created=NOW - 20), running(2), running(3), running(4))
    assert h.updated == 1
    # THEN the message does not name the image, which all tasks share
    assert h.reason == f"1 of 4 replicas {done}; about 1 min left"
    assert service_health(s, None, {}, NOW).reason == does


def test_a_paused_update_is_degraded_with_the_engines_message() -> None:
    s = replace(WORKER, replicas=1, update=UpdateStatus(state="paused", message="update paused due to failure"))
    h = health_of(s, running(1))
    assert (h.state, h.error) == ("degraded", "update paused due to failure")


def test_states_of_stopped_starting_and_global_services() -> None:
    assert health_of(replace(WORKER, replicas=0)).state == "stopped"
    assert health_of(WORKER, running(1)).state == "starting"
    glob = Service(id="s", mode=Mode.GLOBAL, desired=2, running=2, has_counts=True)
    assert health_of(glob, running(0, "n1"), running(0, "n2")).state == "healthy"
    assert health_of(replace(glob, desired=0)).state == "pending"


def test_global_service_desires_one_task_per_eligible_node() -> None:
    # GIVEN three nodes, one with its task down for a restart, so that the engine reports two desired tasks
    nodes = {id: Node(id=id, state="ready") for id in ("n1", "n2", "n3")}
    glob = Service(id="s", mode=Mode.GLOBAL, desired=2, running=2, has_counts=True)
    tasks = [running(0, "n1"), running(0, "n2"), running(0, "n3", state="shutdown", desired_state="shutdown")]
    # THEN three are desired, even before tasks are loaded
    assert health_of(glob, *tasks, nodes=nodes).desired == 3
    assert service_health(glob, None, nodes, NOW).desired == 3
    # AND the count on screen is Docker's
    assert health_of(glob, *tasks, nodes=nodes).replicas == service_health(glob, None, nodes, NOW).replicas == "2/2"
    # WHEN the third is down, drained or excluded by a constraint THEN two are; a paused node keeps its task
    for change in ({"state": "down"}, {"availability": "drain"}, {"availability": "pause"}):
        assert health_of(glob, *tasks, nodes=nodes | {"n3": replace(nodes["n3"], **change)}).desired == 2
    assert health_of(replace(glob, constraints=("node.id!=n3",)), *tasks, nodes=nodes).desired == 2
    assert health_of(glob, *tasks, nodes=nodes | {"n2": replace(nodes["n2"], availability="pause")}).desired == 3


def test_health_from_counts_without_tasks() -> None:
    counted = replace(WORKER, running=4, desired=4, has_counts=True)
    assert service_health(counted, None, {}, NOW).state == "healthy"
    assert (
        service_health(replace(counted, running=3), None, {}, NOW).reason
        == "3 of 4 replicas; its tasks are not loaded yet"
    )


def test_tasks_on_a_node_that_is_down_do_not_run() -> None:
    nodes = {"n1": Node(id="n1", state="down"), "n2": Node(id="n2", state="ready")}
    h = health_of(replace(WORKER, replicas=2), running(1, "n1"), running(2, "n2"), nodes=nodes)
    assert h.running == 1


def test_only_dockers_count_includes_a_replaced_task_on_a_down_node() -> None:
    # GIVEN a task that was last seen running on a down node, and its replacement
    nodes = {"n1": Node(id="n1", state="down"), "n2": Node(id="n2", state="ready")}
    lost = replace(running(1, "n1", desired_state="shutdown"), id="lost")
    h = health_of(replace(WORKER, replicas=1), lost, running(1, "n2"), nodes=nodes)
    # THEN the UI does not show 2/1 beside "healthy"
    assert (h.state, h.ready, h.replicas) == ("healthy", "1/1", "2/1")
    # and neither before the tasks are loaded
    h = service_health(replace(WORKER, replicas=1, running=2, desired=1, has_counts=True), None, nodes, NOW)
    assert (h.state, h.ready, h.replicas) == ("healthy", "1/1", "2/1")


def test_a_node_whose_login_waits_is_skipped_for_its_obstacle() -> None:
    # GIVEN a connection that waits for the user
    worker, access = Node(id="w"), NodeAccessStatus(obstacle=SshObstacle(SshStep.KEY, "no SSH key"))
    waiting = Snapshot(links={"w": Link(endpoint="ssh://w")})
    # THEN the obstacle is the reason, until the engine responds
    assert skip_reason(worker, waiting) == "no response yet"
    assert skip_reason(worker, waiting, access) == "no SSH key"
    assert not skip_reason(worker, Snapshot(links={"w": Link(endpoint="ssh://w", state=LinkState.LIVE)}), access)


def test_newer_counts_win_except_for_down_nodes() -> None:
    nodes = {"n1": Node(id="n1", state="down")}
    tasks = [running(1, "n1"), running(2, "n2")]
    counted = replace(WORKER, replicas=2, running=2, has_counts=True)
    assert service_health(counted, tasks, nodes, NOW, counts_newer=True).running == 1
    assert service_health(replace(counted, running=0), tasks, nodes, NOW, counts_newer=True).running == 0


def test_jobs() -> None:
    job = Service(id="s", mode=Mode.REPLICATED_JOB, replicas=2, completed=2, has_counts=True)
    assert health_of(job).state == "complete"
    assert health_of(replace(job, completed=1), running(1)).state == "running"
    assert health_of(replace(job, completed=0), failed(1, NOW - 5)).state == "failing"


def test_slots_have_a_current_task_and_history() -> None:
    h = health_of(replace(WORKER, replicas=1), running(1, created=NOW), failed(1, NOW - 20), failed(1, NOW - 40))
    (slot,) = h.slots
    assert (slot.state, slot.failures, [t.since for t in slot.past]) == ("running", 2, [NOW - 20, NOW - 40])


@pytest.mark.parametrize(
    ("state", "word"),
    [
        ("new", "waiting"),
        ("pending", "pending"),
        ("preparing", "starting"),
        ("running", "running"),
        ("complete", "complete"),
        ("failed", "failed"),
        ("rejected", "failed"),
        ("shutdown", "shutdown"),
        ("orphaned", "unknown"),
        ("remove", "shutdown"),
    ],
)
def test_task_states(state: str, word: str) -> None:
    assert task_word(Task(id="t", state=state)) == word


# -- nodes, containers, networks, quorum ----------------------------------------------------------------


@pytest.mark.parametrize(
    ("more", "word"),
    [
        ({"state": "ready"}, "ready"),
        ({"state": "down"}, "down"),
        ({"state": "unknown"}, "unknown"),
        ({"state": "disconnected"}, "unknown"),
        ({"state": "ready", "availability": "drain"}, "drained"),
        ({"state": "ready", "availability": "pause"}, "paused"),
        ({"state": "ready", "manager": ManagerStatus(reachability="unreachable")}, "degraded"),
    ],
)
def test_node_states(more: dict[str, Any], word: str) -> None:
    assert node_health(Node(id="n", **more)).state == word


@pytest.mark.parametrize(
    ("more", "word", "level"),
    [
        ({"state": "running"}, "running", "ok"),
        ({"state": "running", "health": "unhealthy"}, "failing", "err"),
        ({"state": "running", "health": "starting"}, "starting", "chg"),
        ({"state": "exited", "exit_code": 0}, "complete", "off"),
        ({"state": "exited", "exit_code": 1}, "failed", "err"),
        ({"state": "exited", "exit_code": 137}, "shutdown", "off"),
        ({"state": "dead"}, "failed", "err"),
        ({"state": "made up"}, "unknown", "warn"),
    ],
)
def test_container_states(more: dict[str, Any], word: str, level: str) -> None:
    h = container_health(Container(id="c", **more))
    assert (h.state, h.severity) == (word, level)
    assert severity(h.state) == level


def test_network_health_follows_address_usage() -> None:
    net = overlay("net", "10.0.12.0/27")
    h = network_health(net, AddressUse("10.0.12.0/27", 27, 29))
    assert (h.state, h.reason) == ("filling", "27 of 29 addresses used in 10.0.12.0/27; 2 more fit")
    assert network_health(net, AddressUse("10.0.12.0/27", 29, 29)).state == "failing"
    assert network_health(net, AddressUse("10.0.12.0/27", 5, 29)).state == "ready"


def test_an_overlay_without_a_subnet_fails() -> None:
    assert network_health(replace(overlay("net"), ipam=Ipam()), AddressUse("", 0, None)).state == "failing"


def manager(id: str, reachability: str = "reachable", leader: bool = False) -> Node:
    return Node(
        id=id,
        hostname=id,
        role="manager",
        state="ready",
        manager=ManagerStatus(leader=leader, reachability=reachability),
    )


def cluster(*objects: Any, error: str = "", control: bool = True) -> Snapshot:
    info = EngineInfo(
        id="e", swarm=SwarmMembership(node_id="m1", state="active", control_available=control, error=error, managers=3)
    )
    return fold(snapshot(*objects), [EngineInfoReceived(info, 5.0)]).snapshot


def test_quorum_counts() -> None:
    q = quorum(cluster(manager("m1", leader=True), manager("m2"), manager("m3")))
    assert (q.state, q.managers, q.reachable, q.needed, q.survives, q.leader and q.leader.id) == (
        "healthy",
        3,
        3,
        2,
        1,
        "m1",
    )
    q = quorum(cluster(manager("m1", leader=True), manager("m2"), manager("m3", "unreachable")))
    assert (q.state, q.survives) == ("degraded", 0)
    q = quorum(cluster(manager("m1", leader=True), manager("m2"), manager("m3"), error="no leader"))
    assert (q.state, q.reachable, q.held, q.problem) == ("failed", 1, False, "no leader")
    assert quorum(cluster(control=False)).state != "healthy"


# -- placement ------------------------------------------------------------------------------------------


def node(name: str, labels: dict[str, str] | None = None, **more: Any) -> Node:
    return Node(
        **{
            "id": name,
            "hostname": name,
            "state": "ready",
            "os": "linux",
            "architecture": "x86_64",
            "nano_cpus": 4_000_000_000,
            "memory": 8 << 30,
            "labels": labels or {},
            **more,
        }
    )


@pytest.mark.parametrize(
    ("text", "met"),
    [
        ("node.labels.disk==ssd", True),
        ("node.labels.disk == SSD", True),
        ("node.labels.disk!=ssd", False),
        ("node.labels.gone!=x", True),
        ("node.labels.gone==x", False),
        ("node.hostname==W1", True),
        ("node.id!=w1", False),
        ("node.role==worker", True),
        ("node.platform.os==linux", True),
        ("node.platform.arch==x86_64", True),
        ("engine.labels.zone==a", True),
        ("node.ip==10.0.0.0/8", True),
        ("node.ip!=10.1.1.1", False),
        ("node.nonsense==x", False),
        ("node.ip==rubbish", False),
    ],
)
def test_constraints(text: str, met: bool) -> None:
    constraint = parse_constraint(text)
    assert constraint is not None
    assert satisfies(node("w1", {"disk": "ssd"}, engine_labels={"zone": "a"}, address="10.1.1.1"), constraint) is met


def test_no_constraint() -> None:
    assert parse_constraint("node.role=worker") is None


def test_platforms() -> None:
    assert platform_fits(node("a"), ("linux/amd64", "windows/amd64"))
    assert platform_fits(node("a"), ("linux/",))
    assert not platform_fits(node("a"), ("linux/arm64/v8",))


LOKI = Service(id="s", name="observe_loki", replicas=1, constraints=("node.labels.disk==ssd",))


def test_why_pending_explains_unmet_constraints() -> None:
    nodes = [node(f"w{i}") for i in range(6)]
    s = snapshot(LOKI, pending(1), *nodes, node("worker-5", {"disk": "ssd"}, state="down"))
    why = why_pending(s.services["s"], s)
    assert why is not None
    assert why.summary == "6 nodes lack label disk=ssd; worker-5 matches but is down"
    assert why.swarm_message.startswith("no suitable node")
    assert why.fitting == ()
    assert why.columns == ("up", "availability", "node.labels.disk==ssd")
    assert [r.command for r in remedies(why, s)][:2] == ["", "docker node update --label-add disk=ssd w0"]


def test_a_plugin_that_no_node_has_is_not_blamed_on_one() -> None:
    wanted = Service(id="s", name="s", mounts=(MountSpec(source="d", driver="rexray"),))
    s = snapshot(wanted, *(node(name, plugins=(Plugin(type="Volume", name="local"),)) for name in "ab"))
    (remedy,) = remedies(placement(wanted, s), s)
    assert remedy.problem == "the volume driver rexray is not installed or not enabled on any node"
    assert remedy.text.endswith("on each node that may run it")


def test_commands_of_remedies_are_quoted() -> None:
    s = snapshot(replace(LOKI, name="x; rm -rf /"), pending(1), node("a b"))
    why = why_pending(s.services["s"], s)
    assert why is not None
    assert [r.command for r in remedies(why, s)] == [
        "docker node update --label-add disk=ssd 'a b'",
        "docker service update --constraint-rm node.labels.disk==ssd 'x; rm -rf /'",
    ]


@pytest.mark.parametrize(
    ("service", "nodes", "summary"),
    [
        (Service(id="s"), [node("a", availability="drain")], "a is drained"),
        (Service(id="s", resources=Resources(reserve_memory=9 << 30)), [node("a")], "a has 8 GiB free"),
        (
            Service(id="s", platforms=("linux/arm64",)),
            [node("a"), node("b")],
            "2 nodes are unsuitable: linux/x86_64",
        ),
        (
            Service(id="s", log_driver="fancy"),
            [node("a", plugins=(Plugin(type="Log", name="json-file"),))],
            "a is unsuitable: no plugin fancy",
        ),
        (
            Service(id="s", resources=Resources(reserve_generic=(("GPU", 2),))),
            [node("a", generic=(("GPU", 1),)), node("b")],
            "a has 1 GPU free; b has no GPU",
        ),
        (
            Service(id="s", mounts=(MountSpec(source="d", driver="rexray"),)),
            [node("a", plugins=(Plugin(type="Volume", name="local"),))],
            "a is unsuitable: no plugin rexray",
        ),
        (
            Service(id="s", mounts=(MountSpec(source="d", driver="rexray"),)),
            [node("a", plugins=(Plugin(type="Volume", name="rexray:latest"),))],
            "1 node of 1 could run it",
        ),
        (Service(id="s", constraints=("node.role!=worker",)), [node("a")], "a has role worker"),
        (Service(id="s"), [node("a"), node("b")], "2 nodes of 2 could run it"),
        (Service(id="s"), [], "no nodes known"),
    ],
)
def test_reasons(service: Service, nodes: list[Node], summary: str) -> None:
    assert placement(service, snapshot(service, *nodes)).summary == summary


def test_host_ports_and_replicas_per_node() -> None:
    taken = Service(id="x", name="edge", ports=(PublishedPort(target=80, published=80, mode="host"),))
    s = replace(taken, id="s", name="s", max_per_node=1)
    held = Task(id="h", service_id="x", slot=1, node_id="a", state="running")
    mine = Task(id="m", service_id="s", slot=1, node_id="b", state="running")
    verdicts = {v.node.id: v.reasons for v in placement(s, snapshot(taken, s, held, mine, node("a"), node("b"))).nodes}
    assert verdicts["a"] == ("port 80 taken by edge",)
    assert verdicts["b"] == ("port 80 taken by s", "has 1 task (max 1)")


def test_task_holds_its_reservations_until_it_ends() -> None:
    big = Resources(reserve_memory=6 << 30, reserve_generic=(("GPU", 1),))
    wants = Service(id="s", name="s", resources=big, max_per_node=1)
    # GIVEN a node whose resources are reserved by a stopping task of a removed service
    leaving = Task(id="t", service_id="gone", node_id="a", state="running", desired_state="shutdown", resources=big)
    machine = node("a", generic=(("GPU", 1),))
    full = snapshot(wants, leaving, machine)
    assert placement(wants, full).summary == "a has 2 GiB free and has 0 GPU free"
    assert capacity(wants, full).more == 0
    # AND the service's own stopping task holds resources too, but no longer counts as a replica
    own = replace(leaving, service_id="s")
    assert placement(wants, snapshot(wants, own, machine)).summary == "a has 2 GiB free and has 0 GPU free"
    # WHEN it has ended THEN the node fits
    ended = snapshot(wants, replace(own, state="shutdown"), machine)
    assert placement(wants, ended).fitting
    # AND an old task counts with its own reservations, not those of the current spec
    small = replace(own, resources=Resources(), desired_state="running")
    assert placement(replace(wants, max_per_node=0), snapshot(wants, small, machine)).fitting


def test_cluster_volume_placement_follows_the_scheduler_message() -> None:
    service = Service(id="s", name="s", mounts=(MountSpec(type="cluster", source="csi-1"),))
    current = snapshot(service, node("a"))
    assert placement(service, current).unknown == "cluster volume csi-1"
    # WHEN the scheduler reports that the volume is unavailable THEN no node fits
    rejected = placement(service, current, "no suitable node (cannot fulfill requested CSI volume mounts on 1 node)")
    assert not rejected.fitting
    assert rejected.summary == "a has no cluster volume csi-1"


# -- findings -------------------------------------------------------------------------------------------


def test_findings_come_worst_first() -> None:
    tasks = [running(1), failed(2, NOW - 20, since=NOW - 20)]
    objects = [
        replace(WORKER, replicas=2),
        *tasks,
        replace(LOKI, id="l"),
        Task(id="pl", service_id="l", slot=1, state="pending", error="no suitable node", since=NOW - 9),
        manager("m1", leader=True),
        node("worker-5", state="down", message="heartbeat failure"),
        overlay("tight", "10.0.12.0/28", internal=True),
        Service(
            id="a",
            name="api",
            replicas=1,
            update=UpdateStatus(state="updating", started=NOW - 9),
            networks=(ServiceNetwork(target="tight"),),
        ),
        *(Task(id=f"a{i}", service_id="a", slot=1, state="running", networks=()) for i in range(1)),
    ]
    problems = findings(cluster(*objects), NOW)
    assert [(f.state, f.name) for f in problems] == [
        ("failing", "shop_worker"),
        ("down", "worker-5"),
        ("pending", "observe_loki"),
        ("updating", "api"),
    ]
    failing = problems[0]
    assert failing.suggestions == ("why", "logs", "open", "rollback")
    assert failing.hint == "roll back to shop/worker:1.9"
    assert failing.error == "task: non-zero exit (126)"
    assert "heartbeat failure" in problems[1].message
    assert problems[2].message.startswith("0 of 1 replicas; no suitable node: ")


@pytest.mark.parametrize(("state", "suggested"), [("completed", True), ("rollback_completed", False)])
def test_rollback_is_not_suggested_after_a_rollback(state, suggested):
    service = replace(WORKER, replicas=2, update=UpdateStatus(state=state, started=NOW - 30))
    (finding,) = findings(cluster(service, running(1), failed(2, NOW - 20, since=NOW - 20)), NOW)
    assert ("rollback" in finding.suggestions) is suggested


def test_a_lost_quorum_is_the_first_finding() -> None:
    problems = findings(cluster(manager("m1"), manager("m2"), manager("m3"), error="no leader at all"), NOW)
    assert (problems[0].kind, problems[0].state, problems[0].error) == (Kind.SWARM, "failed", "no leader at all")


def test_leaderless_swarm_without_data_is_a_finding() -> None:
    # GIVEN a manager that was first queried after the swarm lost its leader
    current = dataclasses.replace(cluster(), manager_problem="The swarm has no leader.")
    # THEN that is a finding, though nothing is known of any manager
    first = findings(current, NOW)[0]
    assert (first.severity, first.error) == ("err", "The swarm has no leader.")


def test_restarting_container_on_a_plain_engine_is_a_finding() -> None:
    s = snapshot(Container(id="c", name="loop", node_id="node-1", state="restarting", exit_code=1))
    (finding,) = findings(s, NOW)
    assert (finding.state, finding.message) == ("failing", "keeps restarting (exit 1)")


def test_stalled_replicas_are_a_finding() -> None:
    # GIVEN a replica that is being prepared, as while its image is pulled
    waits = running(2, state="preparing", since=NOW)
    s = cluster(replace(WORKER, replicas=2), running(1), waits)
    assert findings(s, NOW + 60) == ()
    # WHEN nothing happens for minutes THEN it no longer counts as starting
    (finding,) = findings(s, NOW + 180)
    assert (finding.check, finding.severity) == ("replicas", "warn")
    assert finding.message == "1 of 2 replicas; the other replicas are not starting"


def test_expiring_root_certificate_is_a_finding() -> None:
    base = cluster(manager("m1", leader=True))
    s = fold(base, []).snapshot
    from dataclasses import replace as with_

    (finding,) = findings(with_(s, swarm=Swarm(id="x", ca_expires=NOW + 86400 * 3)), NOW)
    assert finding.message == "its root certificate expires in 3 d"


def test_all_healthy_finds_nothing() -> None:
    assert findings(cluster(manager("m1", leader=True), replace(WORKER, replicas=1), running(1)), NOW) == ()


def test_service_health_is_recomputed_only_on_change() -> None:
    s = snapshot(replace(WORKER, replicas=1), Service(id="b", replicas=0), running(1))
    first = services_health(s, NOW)
    assert services_health(s, NOW + 1) is first
    later = fold(s, [Listing(Kind.TASK, (failed(1, NOW),), 6.0, "", Scope(services=frozenset({"s"})))]).snapshot
    second = services_health(later, NOW + 1)
    assert second["b"] is first["b"]
    assert second["s"].state == "failing"
    # AND the failure expires with time
    assert services_health(later, NOW + 601)["s"].failures == 0


def test_a_network_without_configs() -> None:
    assert network_health(Network(id="h", driver="host"), AddressUse("", 0, None)).state == "ready"
    assert IpamConfig().subnet == ""


def test_pending_summary_follows_other_tasks_without_keeping_them() -> None:
    wanted = Service(id="s", name="s", resources=Resources(reserve_memory=6 << 30))
    rival = replace(wanted, id="rival", name="rival")
    alone = snapshot(wanted, rival, pending(1), node("n1"))
    tasks = OrderedDict(alone.tasks, r=replace(running(1), id="r", service_id="rival"))  # allows a weak reference
    assert no_node_summary(wanted, alone) == ""
    assert no_node_summary(wanted, dataclasses.replace(alone, tasks=tasks)) == "n1 has 2 GiB free"
    old, tasks = weakref.ref(tasks), None
    for slot in range(2, 6):  # the indexes follow two snapshots
        other = replace(pending(slot), service_id="rival")
        no_node_summary(rival, dataclasses.replace(alone, tasks={other.id: other}))
    gc.collect()
    assert old() is None


def test_unhealthy_container_is_not_said_to_fail_since_its_start() -> None:
    sick = Container(id="a", name="sick", state="running", health="unhealthy", since=5.0)
    dead = Container(id="b", name="dead", state="dead", since=7.0)
    assert {one.name: one.since for one in findings(snapshot(sick, dead), NOW)} == {"sick": None, "dead": 7.0}
