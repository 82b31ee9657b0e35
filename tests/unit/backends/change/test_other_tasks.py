"""What a change does to the tasks of other services, where reservations compete for a node of 8 GiB."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.change.effects import Action, PredictedEffect, RiskLevel, danger_of
from backends.change.predict import tasks
from backends.change.predict.capacity import contended, with_capacity
from backends.change.predict.other_tasks import affected, unsettled
from backends.change.predict.summary import warnings
from backends.model import Mode, Resources, RolloutConfig, Service, ServiceNetwork, UpdateStatus
from tests.unit.backends.change.world import GIB, by_id, node, task, world

LABEL = PredictedEffect(Action.CHANGE, "node", "w1", "w1", fields=("Labels.a",))


def _service(name, gib, **more):
    return Service(id=name, name=name, replicas=1, resources=Resources(reserve_memory=gib * GIB), **more)


def _swarm(*pairs, version="28.5.2"):
    """Only ``w1`` takes tasks. ``db`` runs there with 5 GiB; ``pairs`` are further services, each with a task."""
    nodes = by_id(node("mgr", manager=True, leader=True, engine_version=version, availability="drain"), node("w1"))
    pairs = ((_service("db", 5), task("t-db", "db", 1, "w1")), *pairs)
    return world(nodes=nodes, services=by_id(*(s for s, _ in pairs)), tasks=by_id(*(t for _, t in pairs)))


def _agent(gib):
    return _service("agent", gib, mode=Mode.GLOBAL), task("t-agent", "agent", 0, "w1", "pending")


def _after(snapshot, *effects, new=()):
    services = {service.name: service for service in (*snapshot.services.values(), *new)}
    return affected(effects, {"w1"} if LABEL in effects else set(), services, snapshot, several_writes=False)


def _actions(effects):
    return {(effect.action, effect.owner) for effect in effects}


def test_a_label_may_stop_a_task_beside_a_pending_global_task() -> None:
    effects = _after(_swarm(_agent(5)), LABEL)
    assert _actions(effects) == {
        *((Action.OVERCOMMIT, "db"), (Action.REPLACE, "db"), (Action.RENEW, "db")),
        *((Action.RENEW, "agent"), (Action.START, "agent")),
    }
    (text,) = warnings(effects)
    assert all(
        part in text for part in ("resources of w1", "tasks of agent", "may repeatedly stop and replace tasks of db")
    )


def test_a_task_larger_than_its_node_displaces_no_other() -> None:
    effects = _after(_swarm(_agent(9)), LABEL)
    assert (_actions(effects), danger_of(effects)) == ({(Action.RENEW, "agent")}, RiskLevel.NONE)


@pytest.mark.parametrize(("networks", "expected"), [((), False), ((ServiceNetwork(target="n-app"),), True)])
def test_only_a_task_with_a_network_triggers_a_node_write(networks, expected) -> None:
    start = PredictedEffect(Action.START, "task", owner="web")
    effects = _after(_swarm(_agent(5)), start, new=[_service("web", 0, networks=networks)])
    assert ((Action.REPLACE, "db") in _actions(effects)) is expected


@pytest.mark.parametrize(("gib", "expected"), [(3, set()), (4, {(Action.OVERCOMMIT, "db")})])
def test_overcommitting_a_node_is_a_warning(gib, expected) -> None:
    start = PredictedEffect(Action.START, "task", node="w1", owner="agent")
    assert _actions(_after(_swarm(), start, new=[_agent(gib)[0]])) == expected


@pytest.mark.parametrize(("version", "expected"), [("29.5.3", True), ("", True), ("29.6.0", False)])
def test_completed_jobs_count_before_docker_29_6(version, expected) -> None:
    done = task("t-job", "job", 0, "w1", "complete", desired_state="complete")
    effects = _after(_swarm((_service("job", 4, mode=Mode.REPLICATED_JOB), done), version=version), LABEL)
    assert ((Action.REPLACE, "db") in _actions(effects)) is expected


@pytest.mark.parametrize(("gib", "expected"), [(9, {("renew", "w1"), ("stop", "mgr"), ("start", "w2")}), (0, set())])
def test_global_job_is_reconciled_when_a_task_is_rejected(gib, expected) -> None:
    # GIVEN a job that still has a task on the drained manager, and none on a node that joined later
    job = _service("job", gib, mode=Mode.GLOBAL_JOB)
    snapshot = _swarm(*((job, task(n, "job", 0, n, "pending", desired_state="complete")) for n in ("w1", "mgr")))
    effects = _after(replace(snapshot, nodes={**snapshot.nodes, "w2": node("w2")}), LABEL)
    assert {(effect.action.value, effect.node) for effect in effects} == expected
    assert not any(effect.certain for effect in effects)


def test_pending_task_competes_for_freed_capacity() -> None:
    snapshot = _swarm((_service("batch", 5), task("t-batch", "batch", 1, "", "pending")))
    db, update = snapshot.services["db"], tasks.SpecUpdate({}, {"TaskTemplate": {"ForceUpdate": 1}}, {}, {})
    effects = with_capacity(list(tasks.updated(db, db, update, snapshot)), db, snapshot)
    (text,) = warnings(effects)
    assert text.startswith(
        "A new task of db may not be schedulable (a pending task of batch may take the free CPU or memory first)"
    )
    assert _actions(_after(snapshot, *effects)) == {(Action.START, "batch")}


def test_spare_capacity_causes_no_side_effects() -> None:
    snapshot = _swarm((_service("agent", 3, mode=Mode.GLOBAL), task("t-agent", "agent", 0, "w1")))
    assert _after(snapshot, LABEL) == []
    paused = replace(_swarm(_agent(5)), nodes=by_id(changed(snapshot.nodes["w1"], availability="pause")))
    assert _after(paused, LABEL) == []


def _updated(snapshot, name, gib, order):
    old, update = snapshot.services[name], tasks.SpecUpdate({}, {"TaskTemplate": {"ForceUpdate": 1}}, {}, {})
    new = changed(old, resources=Resources(reserve_memory=gib * GIB), update_config=RolloutConfig(order=order))
    return with_capacity(list(tasks.updated(old, new, update, snapshot)), new, snapshot)


@pytest.mark.parametrize(("before", "after", "may_wait"), [(1, 1, False), (0, 1, False), (0, 2, True)])
def test_start_first_may_stall_without_spare_capacity(before, after, may_wait) -> None:
    web = changed(_service("web", before), replicas=2)
    snapshot = _swarm(*((web, task(f"t{slot}", "web", slot, "w1")) for slot in (1, 2)))
    effects = _updated(replace(snapshot, listed={}), "web", after, "start-first")
    assert [e.certain for e in effects if e.action is Action.STALL] == [False] * may_wait
    assert {e.certain for e in effects if e.action is Action.REPLACE} == {not may_wait}
    assert ("(there is capacity for 1 of 2 tasks): the update then waits" in " ".join(warnings(effects))) is may_wait


@pytest.mark.parametrize(("gib", "doubtful"), [(3, set()), (4, {"db", "web"})])
def test_drained_services_compete_for_capacity(gib, doubtful) -> None:
    snapshot = _swarm((_service("web", gib), task("t-web", "web", 1, "w1")))
    snapshot = replace(snapshot, nodes=by_id(*snapshot.nodes.values(), node("w2")))
    drained = changed(snapshot.nodes["w1"], availability="drain")
    effects = list(tasks.node_changed(drained, snapshot))
    after = replace(snapshot, nodes={**snapshot.nodes, "w1": drained})
    assert _actions(effects) == {(Action.MOVE, "db"), (Action.MOVE, "web")}
    assert _actions(contended(effects, snapshot.services, after)) == {(Action.EVICT, name) for name in doubtful}


def test_job_that_overcommits_a_node_is_a_warning() -> None:
    job = _service("job", 2, mode=Mode.REPLICATED_JOB, networks=(ServiceNetwork(target="n-app"),))
    snapshot = _swarm((job, task("t-job", "job", 0, "w1", "complete", desired_state="complete")))
    effects = _after(snapshot, PredictedEffect(Action.START, "task", owner="job"))
    assert (Action.OVERCOMMIT, "job") in _actions(effects)
    assert "repeatedly" in " ".join(warnings(effects))


@pytest.mark.parametrize(("gib", "certain"), [(4, False), (9, True)])
def test_replacement_task_may_fit_on_an_overcommitted_node(gib, certain) -> None:
    snapshot = _swarm((_service("web", 0), task("t-web", "web", 1, "w1")))
    (effect,) = _updated(snapshot, "web", gib, "stop-first")
    weakened = unsettled(effect, [snapshot.nodes["w1"]], {"web": _service("web", gib)})
    assert [each.certain for each in weakened if each.action is Action.EVICT] == [certain]


def test_each_completed_task_of_a_job_may_run_again() -> None:
    job = _service("job", 2, mode=Mode.REPLICATED_JOB)
    done = ((job, task(f"t{slot}", "job", slot, "w1", "complete", desired_state="complete")) for slot in (0, 1))
    assert sum((e.action, e.owner) == (Action.START, "job") for e in _after(_swarm(*done), LABEL)) == 2


def test_new_capacity_resumes_a_waiting_update() -> None:
    web = changed(_service("web", 1, update=UpdateStatus(state="updating", started=10.0)), replicas=3)
    own = ("old1", 1, "w1", "running", 1), ("new1", 1, "", "pending", 11), ("old2", 2, "w1", "running", 1)
    own += (("new3", 3, "w1", "running", 11),)
    snapshot = _swarm(*((web, changed(task(id, "web", *rest), created=at)) for id, *rest, at in own))
    activated = changed(snapshot.nodes["mgr"], availability="active")
    effects = _after(snapshot, *tasks.node_changed(activated, snapshot))
    assert {(effect.action, effect.id) for effect in effects} == {(Action.STOP, "old1"), (Action.REPLACE, "old2")}
    assert list(warnings(effects)) == [
        "An update of web is waiting for a node. This change may let the update resume and replace older tasks."
    ]
