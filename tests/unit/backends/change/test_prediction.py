"""Predictions that the lab's differential test cannot cover: unreachable nodes, many replicas, long values."""

from __future__ import annotations

import asyncio
from dataclasses import fields, replace
from unittest.mock import AsyncMock

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace as changed

from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.network.mesh import replace_ingress
from backends.change.outline import outline
from backends.change.plan import ConfirmationLevel, Plan, preview
from backends.change.plan_summary import AtomicSequence, PlanSummary
from backends.change.predict import containers, tasks
from backends.change.predict.capacity import with_capacity
from backends.change.predict.inspector import Inspector
from backends.change.predict.summary import lost_volumes, warnings
from backends.change.prediction import predicted
from backends.change.run import atomic
from backends.change.run.bound import Prepared
from backends.change.run.journal import new_entry
from backends.change.run.merging import merge_plans
from backends.change.run.planned import PlannedChange
from backends.change.service.changes import path_label
from backends.change.service.plan import after_update
from backends.change.steps import ApiCall, Compiled
from backends.model import Mode, MountSpec, PublishedPort, Resources, RolloutConfig, UpdateStatus
from backends.util.errors import NotFound, Unreachable
from backends.util.wording import truncate_at_difference
from tests.unit.backends.change.planned import planned, request_of
from tests.unit.backends.change.world import by_id, task, world
from tui.views.details.plan import outline_rows


class Manager:
    """An engine that has at most one image."""

    api_version = "1.50"

    def __init__(self, volumes):
        self.volumes = volumes

    async def call(self, method, path, **_):
        if self.volumes is None:
            raise NotFound("No such image", status=404)
        return {"Id": "sha256:1", "Config": {"Volumes": dict.fromkeys(self.volumes, {})}}  # noqa: RUF024


def _removal_of_db(image_volumes, *mounts, image="mysql:8"):
    """Returns (effects, queried nodes) for removing a service whose worker is unreachable."""
    snapshot, queried = world(), []
    db = changed(snapshot.services["s-db"], mounts=mounts)
    running = task("t-db1", "s-db", 1, "w1", container_id="c-db", image=image)
    snapshot = replace(snapshot, services=by_id(db), tasks=by_id(running))

    async def engine_of(node_id):
        queried.append(node_id)
        raise Unreachable("w1: no key")

    compiled = Compiled(request_of("service rm db"), (ApiCall("DELETE", "/services/db"),))
    return asyncio.run(predicted(compiled, Inspector(snapshot, Manager(image_volumes), engine_of))).effects, queried


def test_a_loss_stays_a_loss_beside_a_like_one_in_a_batch() -> None:
    # GIVEN two commands that each delete an anonymous volume
    parts = []
    for path in ("/a", "/b"):
        step = ApiCall("DELETE", "/services/db", effects=_removal_of_db([path])[0])
        plan = preview(request := request_of("service rm db"), world(), Compiled(request, (step,)))
        parts.append(Prepared(plan, world(), new_entry(request, "", 0.0)))
    # WHEN they are confirmed together THEN neither becomes a mere warning
    shown = outline(merge_plans(parts).plan, world())
    assert [text.count("anonymous volume (/") for text in shown.losses] == [1, 1]


def test_a_batch_has_a_rule_for_each_field_of_a_plan() -> None:
    of_one_command = {"services", "rows", "footnotes", "file_notes", "variables", "script_flags", "undo", "pinned"}
    merged = {
        "title",
        "main",
        "refusal",
        "quorum",
        "drain",
        "cautions",
        "facts",
        "values",
        "action",
        "asides",
        "losses",
    }
    merged |= {"is_overwritten", "request", "command", "findings", "warnings", "compiled"}
    assert {part.name for part in fields(Plan)} == merged | of_one_command, "decide what merge_plans does with it"


def test_a_new_volume_is_not_said_to_have_data() -> None:
    (text,) = warnings([PredictedEffect(Action.CREATE, "volume", "fresh", note="w1 cannot be queried")])
    assert text.endswith("If data exists there in fresh, tasks may start without it.")


async def test_a_loss_stays_a_loss_in_an_all_or_nothing_sequence(monkeypatch) -> None:
    # GIVEN a step that deletes an anonymous volume
    volume = PredictedEffect(Action.REMOVE, "volume", "a" * 64, owner="db.1", path="/data")
    request = request_of("service rm db")
    plan = preview(request, world(), Compiled(request, (ApiCall("DELETE", "/services/db", effects=(volume,)),)))
    part = Prepared(plan, world(), new_entry(request, "", 0.0))
    monkeypatch.setattr(atomic, "prepare_all", AsyncMock(return_value=PlannedChange(((None, part),), part, None)))
    sequence = AtomicSequence(parts=(request,), name="db", summary=PlanSummary("Replace db", ()), done="")
    # WHEN the sequence describes itself THEN that is a loss, not a mere warning
    shown = outline((await atomic.prepare_atomic(None, sequence, expected=())).whole.plan, world())
    assert (shown.losses, shown.warnings) == (["Deletes 1 anonymous volume (/data): its data is lost."], [])


def test_rejected_task_has_volumes_too() -> None:
    volume = {"Type": "volume", "Name": "a" * 64, "Destination": "/scratch"}
    container = {"Id": "c-db", "Labels": {"com.docker.swarm.task.id": "t-db1"}, "Mounts": [volume]}

    class Engine(Manager):
        async def call(self, method, path, **_):
            return [container] if path.startswith("/containers/json") else None

    snapshot = replace(world(), tasks=by_id(task("t-db1", "s-db", 1, "mgr", "rejected", desired_state="shutdown")))
    compiled = Compiled(request_of("service rm db"), (ApiCall("DELETE", "/services/db"),))
    effects = asyncio.run(predicted(compiled, Inspector(snapshot, Engine(None)))).effects
    assert [(v.name, v.path) for v in lost_volumes(effects)] == [("a" * 64, "/scratch")]


def test_volumes_on_an_unreachable_node_come_from_spec_and_image() -> None:
    mounts = MountSpec(target="/scratch"), MountSpec(source="kept", target="/var/lib/mysql/")
    effects, _ = _removal_of_db(["/var/lib/mysql", "/var/log"], *mounts)
    assert [(v.name, v.path, v.node, v.risk_level) for v in lost_volumes(effects)] == [
        ("", "/scratch", "w1", RiskLevel.LOSES),
        ("", "/var/log", "w1", RiskLevel.LOSES),
    ]


def test_without_node_and_image_the_volumes_are_unknown() -> None:
    effects, _ = _removal_of_db(None)
    assert not lost_volumes(effects)
    assert [text.partition(".")[0] for text in warnings(effects)] == ["Volumes not checked: w1 cannot be queried"]


@pytest.mark.parametrize(("image", "queried"), [("mysql:8", ["w1"]), ("mysql:8@sha256:" + "a" * 64, [])])
def test_node_is_queried_unless_the_image_has_a_digest(image, queried) -> None:
    assert _removal_of_db([], image=image)[1] == queried


@pytest.mark.parametrize("path", ["/plugins/x/enable", "/containers/x/exec", "/images/x/push"])
def test_unknown_write_counts_as_a_loss(path) -> None:
    compiled = Compiled(request_of("service rm db"), (ApiCall("POST", path),))
    (effect,) = asyncio.run(predicted(compiled, Inspector(world(), Manager(None)))).effects
    assert (effect.action, effect.risk_level) == (Action.UNKNOWN, RiskLevel.LOSES)


def _scaled(count, wanted):
    snapshot = world()
    web = changed(snapshot.services["s-web"], replicas=count)
    running = by_id(*(task(f"t{slot}", "s-web", slot, ("w1", "w2")[slot % 2]) for slot in range(1, count + 1)))
    update = tasks.SpecUpdate({}, {}, {}, {})
    return list(tasks.updated(web, changed(web, replicas=wanted), update, replace(snapshot, tasks=running)))


def test_a_large_scale_down_names_all_candidates() -> None:
    assert [(effect.name, effect.certain) for effect in _scaled(6, 5)] == [("web.6", True)]
    expected = [("web.17", False), ("web.18", False), ("web.19", True), ("web.20", True)]
    assert [(effect.name, effect.certain) for effect in _scaled(20, 17)] == expected


def test_a_huge_scale_up_is_one_effect() -> None:
    assert [(effect.action, effect.count) for effect in _scaled(2, 10**9)] == [(Action.START, 10**9 - 2)]


@pytest.mark.parametrize(
    ("constraint", "verdict", "first"),
    [
        ("node.hostname!=w2", ConfirmationLevel.DO, "Changes web without restarting it."),
        (
            "node.role==worker",
            ConfirmationLevel.ASK,
            "Moves 1 task of web off mgr, where the constraints do not match.",
        ),
        (
            "node.hostname==nowhere",
            ConfirmationLevel.CONFIRM,
            "Moves 2 tasks of web off mgr and w1, where the constraints",
        ),
    ],
)
def test_constraint_confirmation_depends_on_moved_tasks(constraint, verdict, first) -> None:
    spec = {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": {"ContainerSpec": {"Image": "a"}}}
    plan = planned(f"service update --constraint-add {constraint} web", service=spec)
    assert plan.verdict is verdict
    assert plan.lines[0].startswith(first)


@given(st.text("ab", max_size=200), st.text("ab", max_size=60), st.text("ab", max_size=60), st.integers(8, 60))
def test_shortened_values_still_differ(common, old, new, width) -> None:
    short = truncate_at_difference(common + old + common, common + new + common, width)
    assert max(map(len, short)) <= width
    assert (short[0] == short[1]) is (old == new)


def test_the_plan_shows_the_part_of_a_long_value_that_differs() -> None:
    def value(word):
        return f"{'x' * 100}-{word}-{'y' * 100}"

    spec = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "a", "Env": [f"OPTS={value('old')}"]}}}
    plan = planned(f"service update --env-add OPTS={value('new')} web", service=spec)
    row = next(
        text
        for line in outline_rows(outline(plan, world()), 72, 18)
        if "xx-" in (text := "".join(span[0] for span in line))
    )
    for shown in (row, plan.values[0].message):
        assert "-old-" in shown
        assert "-new-" in shown


def test_a_write_during_a_paused_update_names_the_lost_rollback() -> None:
    snapshot = world()
    web = changed(snapshot.services["s-web"], update=UpdateStatus(state="paused"))
    plan = planned("service scale web=3", replace(snapshot, services=by_id(web)))
    assert plan.verdict is ConfirmationLevel.ASK
    assert "docker service rollback returns to that unfinished update" in plan.cautions[0]


def test_stopping_a_task_container_has_no_undo() -> None:
    labels = {"com.docker.swarm.task.id": "t-web1", "com.docker.swarm.service.id": "s-web"}
    details = {"Id": "c1", "Name": "/web.1", "State": {"Running": True}, "Config": {"Labels": labels}}
    effects = tuple(containers.action_effects("stop", {}, {}, details, world()))
    request = request_of("stop web.1")
    plan = preview(request, world(), Compiled(request, (ApiCall("POST", "/containers/c1/stop", effects=effects),)))
    assert [effect.action for effect in effects] == [Action.STOP, Action.REPLACE]
    assert plan.undo.request is None


def _reserving(gib, order="stop-first", **more):
    """The effects of an update after which each of two tasks on ``w1`` reserves that much of its 8 GiB."""
    snapshot = world()
    old = changed(snapshot.services["s-web"], constraints=("node.hostname==w1",), **more)
    new = changed(old, resources=Resources(reserve_memory=gib << 30), update_config=RolloutConfig(order=order))
    snapshot = replace(snapshot, tasks=by_id(*(task(f"t{slot}", "s-web", slot, "w1") for slot in (1, 2))))
    update = tasks.SpecUpdate({}, {"TaskTemplate": {"Resources": gib}}, {}, {})
    return with_capacity(list(tasks.updated(old, new, update, snapshot)), new, snapshot)


@pytest.mark.parametrize(
    ("gib", "order", "expected"),
    [
        (4, "stop-first", [(Action.REPLACE, True), (Action.REPLACE, True)]),
        (5, "stop-first", [(Action.REPLACE, True), (Action.REPLACE, True), (Action.EVICT, False)]),
        (9, "stop-first", [(Action.EVICT, True), (Action.EVICT, True)]),
        (9, "start-first", [(Action.REPLACE, False), (Action.REPLACE, False), (Action.STALL, True)]),
    ],
)
def test_new_tasks_need_capacity(gib, order, expected) -> None:
    assert [(effect.action, effect.certain) for effect in _reserving(gib, order)] == expected


def test_global_task_needs_capacity_on_its_own_node() -> None:
    (text,) = warnings(_reserving(9, mode=Mode.GLOBAL))
    assert text.startswith("No node can run a new task of web (w1: 8 GiB free)")


def test_drain_counts_capacity_on_other_nodes() -> None:
    snapshot = world()
    web = changed(snapshot.services["s-web"], constraints=("node.role==worker",), max_per_node=2)
    running = by_id(*(task(f"t{slot}", "s-web", slot, node) for slot, node in enumerate(("w1", "w1", "w2"), 1)))
    snapshot = replace(snapshot, services=by_id(web), tasks=running)
    effects = tasks.node_changed(changed(snapshot.nodes["w1"], availability="drain"), snapshot)
    assert [(e.action, e.certain) for e in effects] == [(Action.MOVE, True), (Action.MOVE, True), (Action.EVICT, False)]


def test_a_stopped_task_of_a_paused_node_may_have_no_successor() -> None:
    snapshot = world()
    web = changed(snapshot.services["s-web"], constraints=("node.hostname==w1",))
    nodes = by_id(changed(snapshot.nodes["w1"], availability="pause"))
    snapshot = replace(snapshot, services=by_id(web), nodes=nodes, tasks=by_id(task("t1", "s-web", 1, "w1")))
    assert [effect.action for effect in tasks.container_ended("t1", snapshot)] == [Action.EVICT]


def test_task_history_drops_the_oldest_status() -> None:
    # GIVEN a full history whose first task waited, and was shut down after the second
    times = {"t1": 50, "t2": 20, "t3": 60, "t4": 70}
    past = [
        task(id, "s-web", 1, "", "shutdown", desired_state="shutdown", created=order, since=since)
        for order, (id, since) in enumerate(times.items())
    ]
    snapshot = replace(world(), tasks=by_id(*past, task("t5", "s-web", 1, "w1")))
    # WHEN the slot gets another task THEN the second one is removed
    assert [e.id for e in tasks.container_ended("t5", snapshot) if e.action is Action.REMOVE] == ["t2"]


def test_a_name_of_one_letter_is_refused_before_it_is_sent() -> None:
    plan = planned("run -d --name c alpine")
    assert plan.verdict is ConfirmationLevel.REFUSE
    assert "Invalid container name (c)" in str(plan.findings)


@pytest.mark.parametrize(("writes", "certain"), [(1, []), (2, [False])])
def test_ports_of_a_task_older_than_the_previous_spec_are_unknown(writes, certain) -> None:
    # GIVEN a task that was kept when its service got a port together with a placement preference
    first = {"TaskTemplate": {"ContainerSpec": {"Image": "a"}}}
    second = {
        "TaskTemplate": first["TaskTemplate"] | {"Placement": {"Preferences": [{}]}},
        "EndpointSpec": {"Ports": [{}]},
    }
    snapshot = replace(world(), tasks=by_id(task("t-db1", "s-db", 1, "w1")))
    db = changed(snapshot.services["s-db"], constraints=())
    # WHEN its first spec returns THEN it stays, which is known only as long as that is the previous spec
    update = tasks.SpecUpdate(second, first, first if writes == 1 else second, {"t-db1": first["TaskTemplate"]})
    assert [e.certain for e in tasks.updated(db, db, update, snapshot) if e.action is Action.REPLACE] == certain


def test_pending_task_is_replaced_not_restarted() -> None:
    snapshot = world(tasks=by_id(task("t1", "s-web", 1, "", "pending")))
    assert planned("service update --env-add NEW=1 web", snapshot).main[0] == "Replaces 1 pending task of web."


@pytest.mark.parametrize(("key", "label"), [("c1 c1", "config c1"), ("c1 /etc/c1", "config c1 /etc/c1")])
def test_config_at_its_default_target_is_named_once(key, label) -> None:
    assert path_label(("TaskTemplate", "ContainerSpec", "Configs", key)) == label


def test_new_ingress_network_leaves_host_ports_alone() -> None:
    host, mesh = PublishedPort(target=80, published=81, mode="host"), PublishedPort(target=80, published=8080)
    snapshot = world(services=by_id(changed(world().services["s-web"], ports=(host, mesh))))
    sequence = replace_ingress(request_of("network create -d overlay --ingress ingress"), snapshot)
    assert after_update(sequence.parts[0], snapshot).services["s-web"].ports == (host,)
    assert len(sequence.last[0].options.values("publish-add")) == 1


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_update_that_fits_no_node_warns_once(order) -> None:
    plan = planned(f"service update --reserve-memory 512t --update-order {order} web")
    assert sum("No node can run" in text for text in plan.all_warnings) == 1


@pytest.mark.parametrize(("from_file", "name"), [(False, "--update-order"), (True, "deploy.update_config.order:")])
def test_blocked_update_names_the_flag_or_the_key(from_file, name) -> None:
    assert f"Use {name} stop-first" in " ".join(warnings(_reserving(9, "start-first"), from_file=from_file))
