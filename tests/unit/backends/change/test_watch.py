"""Rollouts are evaluated by their update status and running tasks, not by the CLI's notion of convergence."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.watch import (
    ChangeWatcher,
    Goal,
    NodeWatch,
    evaluate_node,
    is_watched,
    progress_text,
    watch_all,
    watches,
)
from backends.change.service.convergence import Convergence, ConvergenceState, Watch, evaluate_convergence
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model import Changes, Key, Kind, Link, LinkState, ManagerStatus, Mode, Snapshot, UpdateStatus
from tests.unit.backends.change.world import NOW, by_id, task, world


def _world(*tasks: Any, update: UpdateStatus | None = None, **service: Any) -> Snapshot:
    """Only service ``web`` with these tasks."""
    web = msgspec.structs.replace(world().services["s-web"], **{"update": update, "version": 9, **service})
    return replace(world(), services=by_id(web), tasks=by_id(*tasks))


OLD = frozenset({"old1", "old2"})
UPDATE = Watch("s-web", True, OLD, 5.0, version=8)
CREATE = Watch("s-web", replaces=False)
OLD_TASKS = (task("old1", "s-web", 1, "mgr"), task("old2", "s-web", 2, "w1"))
NEW_TASKS = (task("new1", "s-web", 1, "mgr", created=NOW), task("new2", "s-web", 2, "w1", created=NOW))


def _status(state: str, message: str = "") -> UpdateStatus:
    return UpdateStatus(state=state, message=message, started=NOW)


# -- evaluation --------------------------------------------------------------------------------------------------


def test_new_service_converges_after_its_monitor_period() -> None:
    # GIVEN both tasks running
    snapshot = _world(*NEW_TASKS)
    # THEN they are watched for five seconds first
    waiting = evaluate_convergence(CREATE, snapshot, elapsed=4.0, steady=1.0)
    assert (waiting.progress, waiting.running, waiting.desired, waiting.wait) == (ConvergenceState.WORKING, 2, 2, 4.0)
    assert waiting.message == "2 of 2 running; verifying for 5 s."
    assert evaluate_convergence(CREATE, snapshot, elapsed=9.0, steady=5.0).progress is ConvergenceState.CONVERGED


def test_pending_task_reports_its_reason() -> None:
    # GIVEN a task that finds no node
    pending = task(
        "new2", "s-web", 2, "", "pending", error="no suitable node (host-mode port already in use on 3 nodes)"
    )
    convergence = evaluate_convergence(CREATE, _world(NEW_TASKS[0], pending), elapsed=9.0)
    # THEN the full reason is reported
    assert convergence.progress is ConvergenceState.WORKING
    assert convergence.failures == (pending.error,)
    assert "1 of 2 running. Last error: no suitable node" in convergence.message
    assert convergence.waiting == f"web cannot be scheduled: {pending.error}"


def test_progress_of_several_services_fits_one_line() -> None:
    def line(*counts: tuple[int, int], message: str = "", failures: tuple[str, ...] = (), lost: bool = False) -> str:
        goals = [Watch(f"s{n}", name=f"many_{n}") for n in range(len(counts))]
        return progress_text(
            goals,
            [
                Convergence(ConvergenceState.WORKING, message, *count, failures=failures, is_disconnected=lost)
                for count in counts
            ],
        )

    # THEN those that lack tasks are named while they are few, with an error where there is one
    assert line((0, 1), (0, 2), (3, 3)) == "many_0 0 of 1, many_1 0 of 2"
    assert line((0, 1), (2, 2), failures=("No such image",)) == "many_0 0 of 1; many_0: No such image"
    assert line(*[(0, 1)] * 37, *[(1, 1)] * 3) == "3 of 40 services running"
    assert line((0, 0), (0, 0)) == "0 of 2 services done"
    # and an unresponsive engine is reported once; a single service keeps its message
    unreachable = "Its progress is unknown: no answer."
    assert line((0, 1), (0, 1), message=unreachable, lost=True) == unreachable
    assert line((0, 1), message="0 of 1 running.") == "0 of 1 running."


def test_automatic_rollback_is_not_a_success() -> None:
    # GIVEN a rollout that failed and was rolled back, with all old tasks running again
    failed = task("new1", "s-web", 1, "mgr", "failed", error="task: non-zero exit (1)", desired_state="shutdown")
    snapshot = _world(*OLD_TASKS, failed, update=_status("rollback_completed", "rollback completed"))
    convergence = evaluate_convergence(UPDATE, snapshot, elapsed=20.0, steady=20.0)
    # THEN it is reported as rolled back, with the reason
    assert convergence.progress is ConvergenceState.ROLLED_BACK
    assert "the change failed. task: non-zero exit (1)" in convergence.message
    # but a requested rollback converges
    requested = replace(UPDATE, rolling_back=True, old_tasks=UPDATE.old_tasks | {failed.id})
    assert evaluate_convergence(requested, snapshot, elapsed=20.0).progress is ConvergenceState.CONVERGED


def test_paused_rollout_ends_the_watch() -> None:
    # GIVEN a rollout that paused
    failed = task("new1", "s-web", 1, "mgr", "rejected", error="No such image: web:nosuch")
    convergence = evaluate_convergence(
        UPDATE, _world(OLD_TASKS[1], failed, update=_status("paused", "update paused due to failure"))
    )
    # THEN it says so with the task's own error
    assert convergence.progress is ConvergenceState.PAUSED
    assert convergence.message == "The update of web paused. No such image: web:nosuch"
    assert evaluate_convergence(UPDATE, _world(update=_status("rollback_paused"))).progress is ConvergenceState.PAUSED


def test_completed_rollout_without_running_tasks_fails() -> None:
    # GIVEN an update that the engine calls completed, with nothing running
    failed = [task(f"new{i}", "s-web", 1 + i % 2, "mgr", "failed", error="exit (1)", created=NOW + i) for i in range(4)]
    convergence = evaluate_convergence(
        UPDATE, _world(*failed, update=_status("completed", "update completed")), elapsed=9.0
    )
    # THEN it failed
    assert convergence.progress is ConvergenceState.FAILED
    assert "No task of web is running: exit (1)" in convergence.message


def test_a_rollout_under_way_counts_only_the_new_tasks() -> None:
    # GIVEN one of two replaced
    leaving = msgspec.structs.replace(OLD_TASKS[0], desired_state="shutdown")
    convergence = evaluate_convergence(UPDATE, _world(leaving, OLD_TASKS[1], NEW_TASKS[0], update=_status("updating")))
    # THEN one of two is done
    assert (convergence.progress, convergence.running) == (ConvergenceState.WORKING, 1)


def test_updating_global_service_counts_all_its_nodes() -> None:
    # GIVEN a global service of which the engine counts one task less while that is restarted
    count = sum(1 for node in world().nodes.values() if node.takes_tasks)
    snapshot = _world(update=_status("updating"), mode=Mode.GLOBAL, replicas=None, desired=count - 1, has_counts=True)
    assert evaluate_convergence(UPDATE, snapshot).message == f"web is updating: 0 of {count} tasks replaced."


def test_status_of_an_earlier_rollout_is_ignored() -> None:
    # GIVEN a service whose last rollout was paused before we changed it
    before = UpdateStatus(state="paused", started=5.0)
    snapshot = _world(*OLD_TASKS, update=before)
    # WHEN the new rollout has not started yet
    assert evaluate_convergence(UPDATE, snapshot, elapsed=0.1).progress is ConvergenceState.WORKING
    # THEN after a while there is nothing to replace, and the running tasks count
    assert evaluate_convergence(UPDATE, snapshot, elapsed=10.0, steady=9.0).progress is ConvergenceState.CONVERGED


def test_snapshot_from_before_the_change_never_converges() -> None:
    # GIVEN a snapshot from before the change, in which all runs well
    snapshot = _world(*OLD_TASKS, version=8)
    # THEN that is not taken for the change, however long it takes
    convergence = evaluate_convergence(UPDATE, snapshot, elapsed=60.0, steady=60.0)
    assert (convergence.progress, convergence.running) == (ConvergenceState.WORKING, 0)


def test_scale_down_waits_for_removed_tasks() -> None:
    # GIVEN one desired replica, and a second one that is being removed
    leaving = msgspec.structs.replace(NEW_TASKS[1], desired_state="remove")
    watched = Watch("s-web", replaces=False, started_before=0.0)
    # THEN it is done when that is gone
    assert (
        evaluate_convergence(watched, _world(NEW_TASKS[0], leaving, replicas=1), elapsed=9.0, steady=9.0).progress
        is ConvergenceState.WORKING
    )
    assert (
        evaluate_convergence(watched, _world(NEW_TASKS[0], replicas=1), elapsed=9.0, steady=9.0).progress
        is ConvergenceState.CONVERGED
    )
    assert evaluate_convergence(watched, _world(replicas=0), elapsed=1.0).progress is ConvergenceState.CONVERGED


@pytest.mark.parametrize(
    ("states", "progress"),
    [
        (("complete", "complete"), ConvergenceState.CONVERGED),
        (("complete", "running"), ConvergenceState.WORKING),
        (("failed", "failed"), ConvergenceState.FAILED),
        (("failed", "running"), ConvergenceState.WORKING),
    ],
)
def test_a_job_is_done_when_its_tasks_completed(states: tuple[str, ...], progress: ConvergenceState) -> None:
    # GIVEN a job of two
    tasks = [
        task(f"j{i}", "s-web", i, "mgr", state, error="exit (1)" if state == "failed" else "")
        for i, state in enumerate(states, 1)
    ]
    # THEN only completed tasks count
    assert evaluate_convergence(CREATE, _world(*tasks, mode=Mode.REPLICATED_JOB), elapsed=9.0).progress is progress


def test_removed_service_ends_the_watch() -> None:
    # THEN it ends as soon as a service that was seen disappears
    empty = replace(world(), services=by_id())
    watcher = ChangeWatcher(CREATE, ManualCluster(empty))
    assert watcher.evaluate(empty).progress is ConvergenceState.WORKING
    assert watcher.evaluate(_world()).progress is ConvergenceState.WORKING
    assert watcher.evaluate(empty).progress is ConvergenceState.GONE


def _listed(snapshot: Snapshot, kind: Kind, at: float) -> Snapshot:
    return replace(snapshot, listed={**snapshot.listed, kind: at})


@pytest.mark.parametrize("goal", [CREATE, UPDATE, replace(UPDATE, written=False), NodeWatch("new", "new", 4)])
def test_missing_object_is_gone_only_after_a_newer_listing(goal: Goal) -> None:
    # GIVEN a snapshot from before the object was created
    key = Key(Kind.SERVICE, "s-web") if isinstance(goal, Watch) else Key(Kind.NODE, "new")
    old = replace(world(), services=by_id())
    cluster: Any = ManualCluster(old)
    watcher = ChangeWatcher(goal, cluster)
    assert watcher.evaluate(old).message == f"Waiting for the {key.kind} to appear."
    # THEN neither time ends the watch, nor a listing that may have been under way
    cluster.pass_time(600.0)
    assert watcher.evaluate(old).progress is ConvergenceState.WORKING
    assert watcher.evaluate(_listed(old, key.kind, NOW + 1)).progress is ConvergenceState.WORKING
    # but the next listing does, and so does the event of its removal
    assert watcher.evaluate(_listed(old, key.kind, NOW + 2)).progress is ConvergenceState.GONE
    assert ChangeWatcher(goal, cluster).evaluate(replace(old, as_of={key: NOW + 1})).progress is ConvergenceState.GONE


@pytest.mark.parametrize(
    ("stale", "result"),
    [
        (
            _world(task("old1", "s-web", 1, "mgr", "failed", error="exit (1)", desired_state="shutdown")),
            ConvergenceState.FAILED,
        ),
        (_world(replicas=0), ConvergenceState.CONVERGED),
    ],
)
def test_stale_task_list_is_ignored(stale: Snapshot, result: ConvergenceState) -> None:
    # GIVEN a service that was read after its tasks
    snapshot = replace(stale, as_of={Key(Kind.SERVICE, "s-web"): NOW + 5}, tasks_of={"s-web": NOW})
    watcher = ChangeWatcher(Watch("s-web", False, OLD, 0.0, version=8), ManualCluster(snapshot))
    waiting = watcher.evaluate(snapshot)
    assert (waiting.progress, waiting.message) == (ConvergenceState.WORKING, "Waiting for the tasks of web.")
    assert waiting.wait is not None
    # THEN they count once they are read again, even if the service has been read again as well
    later = replace(_listed(snapshot, Kind.SERVICE, NOW + 7), tasks_of={"s-web": NOW + 6})
    assert watcher.evaluate(later).progress is result


def test_retried_write_is_watched_from_the_accepted_version() -> None:
    # GIVEN a write that was planned at version 8, and accepted at version 9
    request = parse_line("docker service scale web=3")
    assert isinstance(request, Request)
    outcome = Outcome(request, OutcomeState.DONE, "Done.", (ApiCall("POST", "/services/s-web/update?version=9"),))
    compiled = Compiled(request, (), (), (SpecChange("service", "s-web", "web", 8, {}, {}),))
    snapshot = _world(*OLD_TASKS)
    (goal,) = watches(outcome, compiled, snapshot)
    assert isinstance(goal, Watch)
    # THEN version 9 is not taken for its result
    assert evaluate_convergence(goal, snapshot, elapsed=60.0, steady=60.0).message == "Waiting for web to change."


def test_service_counts_are_used_without_a_task_list() -> None:
    # GIVEN a snapshot without a task list
    snapshot = replace(_world(running=2), listed={})
    # THEN the count of the service is taken
    assert evaluate_convergence(CREATE, snapshot, elapsed=9.0, steady=9.0).progress is ConvergenceState.CONVERGED


# -- watching ----------------------------------------------------------------------------------------------------


class ManualCluster:
    """A manually driven clock and cluster."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot, self.now = snapshot, 0.0
        self._listeners: list[Callable[[Changes], None]] = []
        self._waiting: list[tuple[float, asyncio.Future[None]]] = []

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        self._listeners.append(listener)
        return lambda: self._listeners.remove(listener)

    def show(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        for listener in tuple(self._listeners):
            listener(Changes())

    def time(self) -> float:
        return NOW + self.now

    def monotonic(self) -> float:
        return self.now

    async def sleep(self, seconds: float) -> None:
        future = asyncio.get_running_loop().create_future()
        self._waiting.append((self.now + seconds, future))
        await future

    def pass_time(self, seconds: float) -> None:
        self.now += seconds
        for when, future in self._waiting:
            if when <= self.now and not future.done():
                future.set_result(None)


async def test_watch_follows_snapshots_without_requests() -> None:
    # GIVEN a service that is watched from its creation
    cluster: Any = ManualCluster(_world())
    seen: list[Convergence] = []

    async def follow() -> None:
        async for (convergence,) in watch_all((CREATE,), cluster, clock=cluster):
            seen.append(convergence)

    watching = asyncio.create_task(follow())
    await asyncio.sleep(0)
    # WHEN its tasks come up one after the other, and time passes
    for tasks in (NEW_TASKS[:1], NEW_TASKS):
        cluster.show(_world(*tasks))
        await _settle()
    cluster.pass_time(5.0)
    await _settle()
    cluster.pass_time(5.0)
    await asyncio.wait_for(watching, 60)
    # THEN each step is reported once, and the last has converged
    assert [convergence.running for convergence in seen][:3] == [0, 1, 2]
    assert seen[-1].progress is ConvergenceState.CONVERGED
    assert cluster._listeners == []


async def _settle() -> None:
    """Runs the event loop until ready tasks have run."""
    for _ in range(10):
        await asyncio.sleep(0)


async def test_watch_timeout_ends_in_the_working_state() -> None:
    # GIVEN a service that never comes up
    cluster: Any = ManualCluster(_world())

    async def last() -> Convergence:
        return [convergence async for (convergence,) in watch_all((CREATE,), cluster, clock=cluster, limit=30.0)][-1]

    watching = asyncio.create_task(last())
    await _settle()
    # WHEN its time is over
    cluster.pass_time(31.0)
    # THEN the last state is WORKING
    assert (await asyncio.wait_for(watching, 60)).progress is ConvergenceState.WORKING


async def test_monitor_period_restarts_when_a_task_fails() -> None:
    # GIVEN a service that ran for four seconds
    cluster: Any = ManualCluster(_world(*NEW_TASKS))
    watcher = ChangeWatcher(CREATE, cluster)
    watcher.evaluate(cluster.snapshot)
    cluster.pass_time(4.0)
    # WHEN a task fails and comes back
    failed = task("new2", "s-web", 2, "w1", "failed", error="exit (1)")
    watcher.evaluate(_world(NEW_TASKS[0], failed))
    watcher.evaluate(_world(*NEW_TASKS))
    cluster.pass_time(2.0)
    # THEN the five seconds start again
    assert watcher.evaluate(_world(*NEW_TASKS)).progress is ConvergenceState.WORKING
    cluster.pass_time(5.0)
    assert watcher.evaluate(_world(*NEW_TASKS)).progress is ConvergenceState.CONVERGED


async def test_paused_rollout_waits_briefly_for_the_task_error() -> None:
    # GIVEN a service that is reported as paused before its tasks are listed
    cluster: Any = ManualCluster(_world(*OLD_TASKS, update=_status("paused", "update paused due to failure")))
    watcher = ChangeWatcher(UPDATE, cluster)
    assert watcher.evaluate(cluster.snapshot).progress is ConvergenceState.WORKING
    # WHEN the failed task comes
    failed = task("new1", "s-web", 1, "mgr", "rejected", error="No such image: x")
    convergence = watcher.evaluate(_world(*OLD_TASKS, failed, update=_status("paused")))
    # THEN it ends with its error; and without one it ends after a moment
    assert (convergence.progress, convergence.failures) == (ConvergenceState.PAUSED, ("No such image: x",))
    cluster.pass_time(4.0)
    assert watcher.evaluate(cluster.snapshot).progress is ConvergenceState.PAUSED


async def test_long_pending_task_is_a_failure() -> None:
    # GIVEN a replica that waits for a node
    pending = task("new2", "s-web", 2, "", "pending", error="no suitable node (insufficient memory on 3 nodes)")
    cluster: Any = ManualCluster(_world(NEW_TASKS[0], pending))
    watcher = ChangeWatcher(CREATE, cluster)
    assert watcher.evaluate(cluster.snapshot).progress is ConvergenceState.WORKING
    # WHEN that lasts, and a new list of tasks confirms it
    cluster.pass_time(16.0)
    assert watcher.evaluate(cluster.snapshot).progress is ConvergenceState.WORKING
    convergence = watcher.evaluate(replace(cluster.snapshot, tasks_of={"s-web": cluster.time()}))
    # THEN it fails with the reason, and the result is final
    assert convergence.progress is ConvergenceState.FAILED
    assert convergence.message == "web cannot be scheduled: no suitable node (insufficient memory on 3 nodes)"
    assert watcher.evaluate(_world(*NEW_TASKS)) is convergence


@pytest.mark.parametrize(("answers", "expected"), [(True, ConvergenceState.WORKING), (False, ConvergenceState.FAILED)])
async def test_a_slow_manager_gets_a_minute_to_list_a_pending_task_again(answers, expected) -> None:
    pending = task("new2", "s-web", 2, "", "pending", error="no suitable node (insufficient memory on 3 nodes)")
    cluster: Any = ManualCluster(_world(NEW_TASKS[0], pending))
    watcher = ChangeWatcher(CREATE, cluster)
    for seconds in (16.0, 30.0, 30.0):
        assert watcher.evaluate(cluster.snapshot).progress is ConvergenceState.WORKING
        cluster.pass_time(seconds)
    assert watcher.evaluate(_world(*NEW_TASKS) if answers else cluster.snapshot).progress is expected


async def test_long_disconnection_leaves_the_result_unknown() -> None:
    # GIVEN a rollout under way, and a connection that is lost
    lost = Link(endpoint="unix:///x", state=LinkState.STALE, problem="The engine does not answer.")
    cluster: Any = ManualCluster(_world(*NEW_TASKS))
    watcher, patient = ChangeWatcher(CREATE, cluster), ChangeWatcher(CREATE, cluster, wait_forever=True)
    gone = replace(cluster.snapshot, link=lost)
    convergence = watcher.evaluate(gone)
    # THEN the stale snapshot does not count as the result
    assert convergence.progress is ConvergenceState.WORKING
    assert "unknown: The engine does not answer." in convergence.message
    patient.evaluate(gone)
    # WHEN it lasts THEN the watch ends, unless wait_forever is set
    cluster.pass_time(61.0)
    assert watcher.evaluate(gone).progress is ConvergenceState.LOST
    assert patient.evaluate(gone).progress is ConvergenceState.WORKING
    # and that watcher continues after the reconnect
    assert patient.evaluate(cluster.snapshot).progress is ConvergenceState.CONVERGED


async def test_duration_excludes_the_monitor_period() -> None:
    # GIVEN tasks that run three seconds after it was sent
    cluster: Any = ManualCluster(_world())
    watcher = ChangeWatcher(CREATE, cluster)
    watcher.evaluate(cluster.snapshot)
    cluster.pass_time(3.0)
    watcher.evaluate(_world(*NEW_TASKS))
    # WHEN they were watched for five more
    cluster.pass_time(5.0)
    convergence = watcher.evaluate(_world(*NEW_TASKS))
    # THEN these do not count
    assert (convergence.progress, convergence.duration) == (ConvergenceState.CONVERGED, 3.0)


async def test_completed_update_needs_no_extra_monitoring() -> None:
    # GIVEN a completed update with all new tasks running
    snapshot = _world(*NEW_TASKS, update=_status("completed"))
    # THEN it is not watched for five seconds more
    assert evaluate_convergence(UPDATE, snapshot, elapsed=2.0).progress is ConvergenceState.CONVERGED


# -- nodes -------------------------------------------------------------------------------------------------------


def _nodes(**changed: Any) -> Snapshot:
    before = world()
    w1 = msgspec.structs.replace(before.nodes["w1"], version=5, **changed)
    return replace(before, nodes={**before.nodes, "w1": w1})


def test_a_drained_node_is_done_when_its_tasks_are_gone() -> None:
    # GIVEN a node that is to be drained
    target = NodeWatch("w1", "w1", version=4, drained=True)
    full = _nodes(availability="drain")
    # THEN it is in progress until a newer listing shows no task
    assert evaluate_node(target, world()).progress is ConvergenceState.WORKING
    assert evaluate_node(target, full).message == "3 tasks left on w1."
    empty = replace(full, tasks={id: t for id, t in full.tasks.items() if t.node_id != "w1"})
    assert evaluate_node(target, empty).progress is ConvergenceState.CONVERGED
    watcher = ChangeWatcher(target, ManualCluster(empty))
    assert watcher.evaluate(_listed(empty, Kind.NODE, NOW + 1)).message == "Waiting for the tasks of w1."
    assert watcher.evaluate(_listed(empty, Kind.TASK, NOW + 2)).progress is ConvergenceState.CONVERGED


def test_a_promoted_node_is_done_when_the_managers_reach_it() -> None:
    # GIVEN a worker that is promoted
    target = NodeWatch("w1", "w1", version=4, role="manager")
    assert evaluate_node(target, _nodes(role="manager")).progress is ConvergenceState.WORKING
    reached = _nodes(role="manager", manager=ManagerStatus(reachability="reachable"))
    assert evaluate_node(target, reached).progress is ConvergenceState.CONVERGED
    # and a demoted one when it is no manager any more
    down = replace(target, role="worker")
    assert evaluate_node(down, reached).progress is ConvergenceState.WORKING
    assert evaluate_node(down, _nodes()).progress is ConvergenceState.CONVERGED
    # also when that is the connected node, which can no longer list nodes
    blind = replace(_nodes(), manager_problem="This node is no manager.")
    assert evaluate_node(NodeWatch("mgr", "mgr", 4, role="worker"), blind).progress is ConvergenceState.CONVERGED


# -- what is watched ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("line", "watched"),
    [
        ("service create nginx", True),
        ("service create -d nginx", False),
        ("service scale web=2", True),
        ("service scale -d web=2", False),
        ("service update --force web", True),
        ("service rollback web", True),
        ("service rm web", False),
        ("network create n", False),
        ("node update --availability drain w1", True),
        ("node update --availability active w1", False),
        ("node update --label-add a=b w1", False),
        ("node promote w1", True),
        ("node demote mgr", True),
    ],
)
def test_long_running_changes_are_watched_unless_detached(line: str, watched: bool) -> None:
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request)
    assert is_watched(request) is watched


def test_watches_are_derived_from_the_sent_requests() -> None:
    # GIVEN an update that only adds a label, and one that changes the image
    request = parse_line("docker service update --label-add a=b web")
    assert isinstance(request, Request)
    before: dict[str, Any] = {"Labels": {}, "TaskTemplate": {"ContainerSpec": {"Image": "a"}}}
    after: dict[str, Any] = {"Labels": {}, "TaskTemplate": {"ContainerSpec": {"Image": "b"}}}
    done = Outcome(request, OutcomeState.DONE, "Done.")
    snapshot = _world(*OLD_TASKS, update=UpdateStatus(state="completed", started=7.0))

    def watched(new: dict[str, Any]) -> Watch:
        target = SpecChange("service", "s-web", "web", 1, before, new)
        (goal,) = watches(done, Compiled(request, (), (), (target,)), snapshot)
        assert isinstance(goal, Watch)
        return goal

    # THEN only the second waits for tasks to be replaced; both know what was there before
    assert watched({**before, "Labels": {"a": "b"}}) == Watch("s-web", False, OLD, 7.0, version=1, name="web")
    assert watched(after) == Watch("s-web", True, OLD, 7.0, version=1, name="web")
    # and a new service is watched by the ID that it got
    created = parse_line("docker service create nginx")
    assert isinstance(created, Request)
    outcome = Outcome(
        created, OutcomeState.DONE, "Done.", done=(ApiCall("POST", "/services/create"),), responses=({"ID": "abc"},)
    )
    assert watches(outcome, Compiled(created, ()), snapshot) == (Watch("abc", replaces=False),)
    assert watches(replace(outcome, state=OutcomeState.UNKNOWN), Compiled(created, ()), snapshot) == ()


@pytest.mark.parametrize(
    ("second", "result"), [("new2", ConvergenceState.CONVERGED), ("new3", ConvergenceState.WORKING)]
)
def test_a_task_that_is_replaced_between_two_looks_has_not_stayed_up(second: str, result: ConvergenceState) -> None:
    cluster: Any = ManualCluster(_world(*NEW_TASKS))
    watcher = ChangeWatcher(CREATE, cluster)
    assert watcher.evaluate(_world(*NEW_TASKS)).progress is ConvergenceState.WORKING
    cluster.pass_time(6.0)
    assert watcher.evaluate(_world(NEW_TASKS[0], task(second, "s-web", 2, "w1", created=NOW))).progress is result
