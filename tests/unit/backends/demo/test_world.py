"""The simulated swarmkit: scheduling, rolling updates and the running demo."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from backends.demo import container_ops
from backends.demo.engine_json import equivalent
from backends.demo.http import HttpError
from backends.demo.make.service import rollout, spec
from backends.demo.rows import human, service_row
from backends.demo.scenario import Scene
from backends.demo.swarm import cluster
from backends.demo.swarm.placement import refusal, satisfies
from tests.fake.changes import scale
from tests.fake.clock import FixedClock
from tests.fake.scenario import open_scene


class Simulation:
    """A scene without a server, with a manual clock."""

    def __init__(self, name: str) -> None:
        self.clock = FixedClock()
        self.scene: Scene = open_scene(name, clock=self.clock)
        self.world = self.scene.world
        self.events: list[Any] = []
        for host in self.world.hosts.values():
            host.bus.taps.append(self.events.append)

    def advance(self, seconds: float) -> None:
        for _ in range(int(seconds * 4)):
            self.clock.advance(0.25)
            self.world.schedule.advance(0.25)

    def service(self, name: str) -> Any:
        return next(s for s in self.world.services.values() if s["Spec"]["Name"] == name)

    def counts(self, name: str) -> tuple[int, int]:
        status = service_row(self.world, self.service(name), counts=True)["ServiceStatus"]
        return status["RunningTasks"], status["DesiredTasks"]

    def live(self, name: str) -> list[Any]:
        return [t for t in self.world.tasks_of(self.service(name)["ID"]) if t["DesiredState"] in ("running", "ready")]

    def actions(self, type_: str) -> list[str]:
        return [e["Action"] for e in self.events if e["Type"] == type_]

    def create(self, name: str, image: str = "web:1", **more: Any) -> Any:
        return self.scene.orchestrator.create(spec(name, image, **more))


@pytest.fixture
def fresh() -> Simulation:
    return Simulation("empty")


@pytest.fixture
def demo() -> Simulation:
    return Simulation("quiet")


def test_a_new_service_gets_its_tasks_containers_and_events(fresh: Simulation) -> None:
    fresh.create("web", replicas=2)
    assert fresh.counts("web") == (0, 2)
    fresh.advance(4)
    assert fresh.counts("web") == (2, 2)
    assert len(fresh.world.hosts["mgr"].containers) == 2
    assert fresh.actions("container") == ["create", "create", "start", "start"]
    assert fresh.actions("service") == ["create"]


def test_scaling_down_removes_tasks_and_containers(fresh: Simulation) -> None:
    service = fresh.create("web", replicas=3)
    fresh.advance(4)
    scale(fresh.scene, service, 1)
    fresh.advance(2)
    assert [t["Slot"] for t in fresh.world.tasks_of(service["ID"])] == [1]
    assert len(fresh.world.hosts["mgr"].containers) == 1


def test_a_task_that_dies_is_replaced_after_the_delay(fresh: Simulation) -> None:
    service = fresh.create("web")
    fresh.advance(4)
    host = fresh.world.hosts["mgr"]
    container = next(iter(host.containers.values()))
    container_ops.kill(fresh.world, host, container)
    fresh.scene.orchestrator.on_container_exit(container)
    fresh.advance(1)
    assert fresh.counts("web") == (0, 1)
    fresh.advance(7)
    assert fresh.counts("web") == (1, 1)
    states = sorted(t["Status"]["State"] for t in fresh.world.tasks_of(service["ID"]))
    assert states == ["failed", "running"]


def test_duplicate_name_or_ingress_port_is_rejected(fresh: Simulation) -> None:
    fresh.create("web", ports=[{"TargetPort": 80, "PublishedPort": 8080}])
    with pytest.raises(HttpError, match="name conflicts with an existing object: service web already exists"):
        fresh.create("web")
    with pytest.raises(HttpError, match="port '8080' is already in use by service 'web'"):
        fresh.create("other", ports=[{"TargetPort": 80, "PublishedPort": 8080}])


def test_unknown_image_is_rejected_repeatedly(fresh: Simulation) -> None:
    service = fresh.create("web", image="nosuch:1")
    fresh.advance(30)
    tasks = fresh.world.tasks_of(service["ID"])
    assert {t["Status"]["Err"] for t in tasks if t["Status"]["State"] == "rejected"} == {"No such image: nosuch:1"}
    assert len(tasks) <= 6


def test_a_job_completes(fresh: Simulation) -> None:
    fresh.create("job", mode="replicated-job", replicas=2)
    fresh.advance(12)
    status = service_row(fresh.world, fresh.service("job"), counts=True)["ServiceStatus"]
    assert status["CompletedTasks"] == 2


def test_update_replaces_one_slot_at_a_time(fresh: Simulation) -> None:
    service = fresh.create("web", replicas=3, update=rollout(1, 1.0))
    fresh.advance(4)
    new_spec = copy.deepcopy(service["Spec"])
    new_spec["TaskTemplate"]["ContainerSpec"]["Image"] = "web:2"
    fresh.scene.rollouts.update(service, new_spec)
    assert service["UpdateStatus"]["State"] == "updating"
    fresh.advance(2)
    images = sorted(t["Spec"]["ContainerSpec"]["Image"] for t in fresh.live("web"))
    assert images == ["web:1", "web:1", "web:2"]
    fresh.advance(13)
    assert service["UpdateStatus"]["State"] == "completed"
    assert {t["Spec"]["ContainerSpec"]["Image"] for t in fresh.live("web")} == {"web:2"}
    attributes = [e["Actor"]["Attributes"] for e in fresh.events if e["Type"] == "service" and e["Action"] == "update"]
    assert attributes[0]["image.new"] == "web:2"
    assert [t["updatestate.new"] for t in attributes if "updatestate.new" in t] == ["updating", "completed"]


@pytest.mark.parametrize(("action", "state"), [("pause", "paused"), ("rollback", "rollback_completed")])
def test_failed_update_follows_the_failure_action(fresh: Simulation, action: str, state: str) -> None:
    service = fresh.create("web", replicas=2, update=rollout(1, 0.0, action))
    fresh.advance(4)
    new_spec = copy.deepcopy(service["Spec"])
    new_spec["TaskTemplate"]["ContainerSpec"]["Image"] = "nosuch:2"
    fresh.scene.rollouts.update(service, new_spec)
    fresh.advance(25)
    assert service["UpdateStatus"]["State"] == state
    if action == "rollback":
        assert fresh.counts("web") == (2, 2)


def test_a_change_of_labels_restarts_nothing(fresh: Simulation) -> None:
    service = fresh.create("web")
    fresh.advance(4)
    before = set(fresh.world.tasks)
    new_spec = copy.deepcopy(service["Spec"])
    new_spec["Labels"]["a"] = "b"
    new_spec["TaskTemplate"]["ContainerSpec"]["Env"] = []
    fresh.scene.rollouts.update(service, new_spec)
    fresh.advance(5)
    assert set(fresh.world.tasks) == before


def test_missing_and_empty_values_are_equivalent() -> None:
    assert equivalent({"A": {"B": []}, "C": 0}, {"A": None})
    assert not equivalent({"A": {"B": [1]}}, {"A": None})


def test_draining_a_node_moves_its_tasks(demo: Simulation) -> None:
    node = demo.world.nodes[demo.world.hosts["worker-2"].node_id]
    cluster.update_node(demo.world, demo.scene.orchestrator, node, {**node["Spec"], "Availability": "drain"})
    demo.advance(20)
    node_tasks = [t for t in demo.world.tasks.values() if t.get("NodeID") == node["ID"] and t.get("ServiceID")]
    assert {t["DesiredState"] for t in node_tasks} <= {"shutdown"}
    assert demo.counts("webapp1") == (4, 3)  # one is on the node that is down


def test_adding_a_node_label_schedules_a_pending_task(demo: Simulation) -> None:
    node = demo.world.nodes[demo.world.hosts["worker-1"].node_id]
    labels = {**node["Spec"]["Labels"], "disk": "ssd"}
    cluster.update_node(demo.world, demo.scene.orchestrator, node, {**node["Spec"], "Labels": labels})
    demo.advance(5)
    assert demo.counts("observe_loki") == (1, 1)


def test_the_last_manager_cannot_be_demoted(fresh: Simulation) -> None:
    node = next(iter(fresh.world.nodes.values()))
    with pytest.raises(HttpError, match="attempting to demote the last manager of the swarm"):
        cluster.update_node(fresh.world, fresh.scene.orchestrator, node, {**node["Spec"], "Role": "worker"})


def test_scheduler_explains_a_pending_task(demo: Simulation) -> None:
    pending = next(t for t in demo.live("observe_loki"))
    assert refusal(demo.world, pending) == pending["Status"]["Err"]


@pytest.mark.parametrize(
    ("constraint", "fits"),
    [
        ("node.role==manager", True),
        ("node.role != worker", True),
        ("node.labels.zone == a", True),
        ("node.labels.nosuch==x", False),
        ("node.labels.nosuch!=x", True),
        ("node.hostname==manager-2", False),
        ("engine.labels.x==y", False),
        ("bogus.key==x", False),
        ("no operator", False),
    ],
)
def test_constraints(demo: Simulation, constraint: str, fits: bool) -> None:
    node = demo.world.nodes[demo.world.hosts["manager-1"].node_id]
    assert satisfies(node, constraint) is fits


def test_running_demo_stays_bounded() -> None:
    # GIVEN the running demo
    simulation = Simulation("demo")
    # WHEN five minutes pass
    simulation.advance(300)
    # THEN its worker goes on crashing, about every two seconds over three slots
    deaths = [
        e
        for e in simulation.events
        if e["Type"] == "container"
        and e["Action"] == "die"
        and e["Actor"]["Attributes"]["name"].startswith("shop_worker.")
    ]
    assert 100 < len(deaths) < 200
    assert simulation.counts("shop_worker") == (1, 4)
    # AND shop_api was updated more than once, and all else runs
    updates = [e for e in simulation.events if e["Actor"]["Attributes"].get("updatestate.new") == "completed"]
    assert len(updates) >= 2 * 3
    assert simulation.counts("shop_api")[1] == 8
    assert simulation.counts("shop_web") == (8, 6)
    # AND old tasks and containers are forgotten
    assert len(simulation.world.tasks) < 130
    assert sum(len(h.containers) for h in simulation.world.hosts.values()) < 130
    # AND timestamps are unique, except where several managers report the same event
    stamps = {(e["timeNano"], e["Action"], e["Actor"]["ID"]) for e in simulation.events}
    assert len(stamps) == len({e["timeNano"] for e in simulation.events})


def test_the_demo_is_the_same_on_every_run() -> None:
    one, two = Simulation("demo"), Simulation("demo")
    one.advance(40)
    two.advance(40)
    assert one.events == two.events


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.4, "Less than a second"),
        (1, "1 second"),
        (59, "59 seconds"),
        (60, "About a minute"),
        (150, "2 minutes"),
        (3600, "About an hour"),
        (7 * 3600, "7 hours"),
        (3 * 86400, "3 days"),
        (20 * 86400, "2 weeks"),
        (90 * 86400, "3 months"),
        (800 * 86400, "2 years"),
    ],
)
def test_durations_are_formatted_like_docker(seconds: float, text: str) -> None:
    assert human(seconds) == text


def test_tasks_on_a_down_node_still_count_as_running(demo: Simulation) -> None:
    assert demo.counts("shop_web") == (8, 6)
