"""The rules that choose how a drain treats each service, on snapshots. The drained node is always ``a``."""

from dataclasses import replace

import pytest

from backends.change.effects import RiskLevel
from backends.change.maintenance.extra_replicas import RequestSigns, SurgeReason, spec_obstacle
from backends.change.maintenance.handling import Method
from backends.change.maintenance.methods import LOCAL_DATA, handlings
from backends.change.maintenance.obstacles import NoRoom, Obstacle
from backends.change.maintenance.rebalancing import _shifts
from backends.change.maintenance.rows import row_of
from backends.change.maintenance.wording import obstacle_text
from backends.change.overrides.one_writer import SingleWriter
from backends.model import Mode, Node, Service, Snapshot, Task
from backends.model.base import CONFINED_LABEL, SINGLETON_LABEL
from backends.model.service import ONE_OFF_LABEL, MountSpec, PublishedPort, RestartPolicy, RolloutConfig, UpdateStatus

SERVER = {"ports": (PublishedPort(target=80, published=80),)}
DATA = {"mounts": (MountSpec(type="bind", source="/srv/db", target="/d"),)}
SHARED = {"mounts": (MountSpec(source="files", target="/d", filesystem="nfs"),)}
PER_SLOT = {"mounts": (MountSpec(source="d{{.Task.Slot}}", target="/d", filesystem="nfs"),)}
NO_RESTART = {"restart": RestartPolicy(condition="none")}
PAUSED = {"update": UpdateStatus(state="paused")}
PINNED = {"constraints": ("node.id==a",)}
CONFINED = {"labels": {CONFINED_LABEL: "{}"}}
ONE_OFF = {"labels": {ONE_OFF_LABEL: "web"}}
JOB = {"mode": Mode.REPLICATED_JOB}
SLOW = {"stop_grace": 120.0}
NO_ROOM = {"paused_nodes": "bc"}


def snapshot_of(homes="a", *, node_ids="abc", paused_nodes="", **fields):
    """Each letter of ``homes`` is the node of a running task, and ``-`` is a pending task."""
    nodes = {
        id: Node(id=id, hostname=id, state="ready", availability="pause" if id in paused_nodes else "active")
        for id in node_ids
    }
    tasks = {}
    for slot, home in enumerate(homes, 1):
        place = {"state": "pending"} if home == "-" else {"state": "running", "node_id": home}
        tasks[f"t{slot}"] = Task(id=f"t{slot}", service_id="s", slot=slot, desired_state="running", **place)
    service = Service(id="s", name="web", **{"replicas": len(homes), **fields})
    return Snapshot(nodes=nodes, services={"s": service}, tasks=tasks)


def handling_of(homes="a", *, choices=None, signs=None, **fields):
    snapshot = snapshot_of(homes, **fields)
    (handling,) = handlings(snapshot.nodes["a"], snapshot, choices or {}, {"s": signs} if signs else {})
    return handling


def chosen(method):
    return {"choices": {"s": method}}


@pytest.mark.parametrize(
    ("homes", "given", "method"),
    [
        pytest.param("a", {}, Method.DRAIN, id="no rule applies"),
        pytest.param("a", chosen("surge"), Method.SURGE, id="the user's choice"),
        pytest.param("a", DATA | chosen("surge"), Method.WAIT, id="an impossible choice"),
        pytest.param("a", DATA | {"choices": {LOCAL_DATA: "move"}}, Method.MOVE, id="the choice for local data"),
        pytest.param("a", DATA | {"choices": {LOCAL_DATA: "move", "s": "drain"}}, Method.DRAIN, id="both choices"),
        pytest.param("a", {"choices": {LOCAL_DATA: "wait"}}, Method.DRAIN, id="that choice without data"),
        pytest.param("a", DATA, Method.WAIT, id="local data"),
        pytest.param("a", DATA | PAUSED, Method.DRAIN, id="local data that cannot wait"),
        pytest.param("a", SERVER, Method.SURGE, id="the only replica of a server"),
        pytest.param("aab", SERVER, Method.SURGE, id="under half stay up"),
        pytest.param("ab", SERVER, Method.DRAIN, id="half stay up"),
        pytest.param("a", SERVER | NO_RESTART, Method.SURGE, id="a server that is not restarted"),
        pytest.param("a", NO_RESTART, Method.WAIT, id="the only replica is not restarted"),
        pytest.param("aa", NO_RESTART | NO_ROOM, Method.WAIT, id="neither restarts nor room"),
        pytest.param("aa", NO_RESTART, Method.DRAIN, id="several replicas are not restarted"),
    ],
)
def test_the_first_possible_proposal_is_the_method(homes, given, method):
    assert handling_of(homes, **given).method is method


@pytest.mark.parametrize(
    ("method", "homes", "given", "obstacle"),
    [
        (Method.SURGE, "a", {}, None),
        (Method.SURGE, "a", ONE_OFF, Obstacle.NOT_REPLICATED),
        (Method.SURGE, "a", DATA | PAUSED, SingleWriter.LOCAL_DATA),
        (Method.SURGE, "a", PAUSED, Obstacle.UNFINISHED_UPDATE),
        (Method.SURGE, "a-", {}, Obstacle.PENDING_TASKS),
        (Method.SURGE, "a", {"replicas": 2}, Obstacle.MISSING_REPLICAS),
        (Method.SURGE, "a", {"node_ids": "a"}, Obstacle.NO_OTHER_NODE),
        (Method.SURGE, "aa", NO_RESTART, Obstacle.NO_RESTART),
        (Method.WAIT, "a", PAUSED, Obstacle.UNFINISHED_UPDATE),
        (Method.WAIT, "a", PAUSED | PINNED, None),
        (Method.WAIT, "a-", {}, Obstacle.PENDING_TASKS),
        (Method.WAIT, "aab", {}, Obstacle.UNEVEN_SPREAD),
        (Method.WAIT, "abb", {}, None),
        (Method.WAIT, "ab", NO_RESTART, Obstacle.NO_RESTART),
        (Method.MOVE, "a", {}, Obstacle.NO_DATA),
        (Method.MOVE, "ab", DATA, Obstacle.SEVERAL_NODES),
        (Method.MOVE, "aa", DATA, None),
    ],
)
def test_each_method_has_its_obstacles(method, homes, given, obstacle):
    assert handling_of(homes, **given).obstacles.get(method) is obstacle


def test_an_extra_replica_needs_room():
    obstacle = handling_of(**NO_ROOM).obstacles[Method.SURGE]
    assert isinstance(obstacle, NoRoom)
    assert obstacle_text(obstacle) == obstacle.placement_summary != ""


def test_each_obstacle_has_a_text_of_its_own():
    obstacles = [*Obstacle, *SingleWriter]
    assert len({obstacle_text(obstacle) for obstacle in obstacles}) == len(obstacles)


@pytest.mark.parametrize(
    ("given", "obstacle"), [({}, None), (SHARED, SingleWriter.SHARED_DATA), (PAUSED, Obstacle.UNFINISHED_UPDATE)]
)
def test_an_obstacle_in_the_spec_does_not_depend_on_the_tasks(given, obstacle):
    snapshot = snapshot_of("-", **given)
    assert spec_obstacle(snapshot.services["s"], snapshot) is obstacle


@pytest.mark.parametrize(
    ("given", "surges", "reason"),
    [
        ({"labels": {SINGLETON_LABEL: "false"}}, True, SurgeReason.LABEL),
        (SERVER | SHARED | {"update_config": RolloutConfig(order="start-first")}, False, SingleWriter.SHARED_DATA),
        (SERVER, True, SurgeReason.PUBLISHED_PORT),
        ({"env": ("VIRTUAL_HOST=example.com",)}, True, SurgeReason.PROXY_ROUTE),
        ({"signs": RequestSigns(ports=(6379,))}, True, SurgeReason.OPEN_PORT),
        ({"signs": RequestSigns(ports=())}, False, SurgeReason.NO_OPEN_PORT),
        ({"signs": RequestSigns(has_health_check=True)}, True, SurgeReason.HEALTH_CHECK),
        ({}, False, SurgeReason.NO_KNOWN_PORT),
    ],
)
def test_the_default_has_a_reason(given, surges, reason):
    default = handling_of(**given).default
    assert (default.surges, default.reason) == (surges, reason)


@pytest.mark.parametrize(
    ("homes", "given", "confines"),
    [
        pytest.param("a", {}, True, id="it has room elsewhere"),
        pytest.param("a", NO_ROOM, False, id="it has none"),
        pytest.param("a", DATA | NO_ROOM, True, id="its data is at risk once there is room"),
        pytest.param("a", CONFINED, False, id="it is confined already"),
        pytest.param("abc", DATA | {"max_per_node": 1}, False, id="its own limit keeps it"),
        pytest.param("a", PINNED | NO_RESTART, True, id="it must be started again"),
    ],
)
def test_a_waiting_service_is_confined_only_if_needed(homes, given, confines):
    handling = handling_of(homes, **given, **chosen("wait"))
    assert (handling.method, handling.confines) == (Method.WAIT, confines)


@pytest.mark.parametrize(
    ("homes", "given", "placement"),
    [
        ("a", {}, {"Constraints": ["node.id==a"]}),
        ("aa", DATA, {"Constraints": ["node.id==a"], "MaxReplicas": 2}),
        ("ab", {}, {"Constraints": ["node.id!=c"], "MaxReplicas": 1}),
        ("a", PINNED | NO_RESTART, {}),
    ],
)
def test_a_confinement_keeps_each_replica_with_its_own_data(homes, given, placement):
    spec = handling_of(homes, **given, **chosen("wait")).confine({"TaskTemplate": {}}, "abc")
    assert spec["TaskTemplate"].get("Placement", {}) == placement


@pytest.mark.parametrize(
    ("homes", "given", "stops_slowly", "is_held_back"),
    [
        ("a", SHARED | SLOW, True, True),
        ("a", SHARED, False, False),
        ("a", SLOW, False, False),
        ("aa", SHARED | SLOW, False, False),
        ("a", SHARED | SLOW | NO_ROOM, False, False),
        ("ab", PER_SLOT | SLOW, True, False),
        ("a", SHARED | SLOW | CONFINED, True, False),
        ("a", SHARED | SLOW | PAUSED, True, False),
    ],
)
def test_the_replacement_of_a_slow_writer_is_held_back_if_possible(homes, given, stops_slowly, is_held_back):
    handling = handling_of(homes, **given)
    assert (handling.stops_slowly, handling.is_held_back) == (stops_slowly, is_held_back)


@pytest.mark.parametrize(
    ("homes", "given", "is_down", "expected"),
    [
        ("a", {}, True, 1),
        ("ab", {}, False, 2),
        ("a", SERVER, False, 1),
        ("a", {"replicas": 2}, True, 0),
        ("aa", NO_RESTART, True, 0),
        ("a", ONE_OFF, False, 1),
    ],
)
def test_what_runs_during_and_after_the_drain(homes, given, is_down, expected):
    handling = handling_of(homes, **given)
    assert (handling.is_down, handling.expected) == (is_down, expected)


@pytest.mark.parametrize(
    ("homes", "given", "after", "note", "risk"),
    [
        ("a", JOB, "finishes first", "job; the drain waits for it", RiskLevel.NONE),
        ("a", ONE_OFF, "interrupted", "runs again elsewhere", RiskLevel.STOPS),
        ("ab", {"mode": Mode.GLOBAL}, "stops here", "global; 1 stays up", RiskLevel.NONE),
        ("aaa", SERVER, "2 extra replicas", "no downtime: publishes a port", RiskLevel.NONE),
        ("a", DATA, "waits for node", "local data; down meanwhile", RiskLevel.STOPS),
        ("a", NO_RESTART, "waits for node", "down meanwhile: no known port", RiskLevel.STOPS),
        ("a", NO_RESTART | NO_ROOM, "waits for node", "down meanwhile", RiskLevel.STOPS),
        ("a", DATA | chosen("move"), "moves with data", "down while copying", RiskLevel.STOPS),
        ("aa", NO_RESTART, "stops for good", "Swarm does not restart it", RiskLevel.LOSES),
        ("ab", NO_RESTART | NO_ROOM, "stops for good", "Swarm does not restart it", RiskLevel.LOSES),
        ("a", DATA | chosen("drain"), "moves", "data stays behind", RiskLevel.LOSES),
        ("a", {"node_ids": "a"}, "cannot move", "down meanwhile: there is no other node", RiskLevel.STOPS),
        ("a", PAUSED, "moves", "down until it starts: its update is unfinished", RiskLevel.STOPS),
        (
            "a",
            SHARED | {"update_config": RolloutConfig(order="start-first")},
            "moves",
            "down until it starts: it has shared data",
            RiskLevel.STOPS,
        ),
        ("abc", {}, "moves", "2 stay up", RiskLevel.NONE),
    ],
)
def test_the_row_says_what_happens(homes, given, after, note, risk):
    row = row_of(handling_of(homes, **given))
    assert (row.after, row.note, row.risk) == (after, note, risk)


@pytest.mark.parametrize(
    ("given", "choices"),
    [
        ({}, ("drain", "surge", "wait")),
        (DATA | NO_ROOM, ("wait", "move")),
        (DATA | NO_ROOM | chosen("move"), ("move", "wait", "drain")),
    ],
)
def test_the_row_offers_the_methods_that_make_a_difference(given, choices):
    assert row_of(handling_of(**given)).choices == choices


def test_a_service_whose_only_task_has_just_failed_has_its_home_there():
    nodes = {id: Node(id=id, hostname=id, state="ready", availability="active") for id in "ab"}
    failed = Task(id="t", service_id="s", slot=1, node_id="a", state="failed", desired_state="running")
    snapshot = Snapshot(nodes=nodes, services={"s": Service(id="s", name="web", replicas=1)}, tasks={"t": failed})
    (handling,) = handlings(nodes["a"], snapshot, {}, {})
    assert handling.homes == ("a",)
    # AND it need not run afterwards, unless the drain has added a replica
    assert (handling.expected, replace(handling, method=Method.SURGE).expected) == (0, 1)


@pytest.mark.parametrize(
    ("homes", "given", "obstacles"),
    [
        ("ab", {}, []),
        ("aa", {}, [None]),
        ("aa", PAUSED, [Obstacle.UNFINISHED_UPDATE]),
        ("aa", {"env": ("ID={{.Task.Slot}}",)}, [Obstacle.SLOT_NUMBERS]),
        ("aa", {"preferences": ("node.labels.zone",)}, [Obstacle.PLACEMENT_PREFERENCE]),
    ],
)
def test_uneven_replicas_are_rebalanced_unless_there_is_an_obstacle(homes, given, obstacles):
    snapshot = snapshot_of(homes, **given)
    assert [shift.obstacle for shift in _shifts(snapshot.services.values(), snapshot)] == obstacles
