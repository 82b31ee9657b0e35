"""Finds the container in which to open a shell: a replica of a service, or the replacement of a stopped container."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from backends.model.api import ExecRequest
from backends.state.relations import relations
from backends.state.waiting import wait_until
from backends.util.errors import BackendError, TimedOut
from tui.actions.exec_targets import ExecTarget, exec_targets, tasks_unlisted
from tui.terminal.emulation.shell import ShellTarget
from tui.views.details.container import container_name
from tui.views.details.objects import name_of

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

#: Seconds to wait for the list of a service's tasks, and for Swarm to replace a stopped task.
_TASKS_TIMEOUT, _REPLACEMENT_TIMEOUT = 15.0, 30.0


def shell_target(workspace: Workspace, key: Key, request: ExecRequest) -> ShellTarget:
    snapshot = workspace.cluster.snapshot
    container, task = snapshot.containers.get(key.id), snapshot.tasks.get(key.id)
    name, node_id, service_id = name_of(snapshot, key), key.id if key.kind is Kind.NODE else "", ""
    if container is not None:
        name, node_id, service_id = container_name(container, snapshot), container.node_id, container.service_id
        task = relations(snapshot).task_of(container)
    elif task is not None:
        node_id, service_id = task.node_id, task.service_id
    return ShellTarget(
        key=key,
        request=request,
        name=name,
        cluster=workspace.session.context,
        node_id=node_id,
        node=snapshot.node_name(node_id) if node_id else "",
        service_id=service_id if snapshot.is_manager else "",
        task_id=task.id if task is not None else "",
    )


@contextlib.contextmanager
def _following_tasks(workspace: Workspace, service: Key) -> Iterator[None]:
    workspace.subscriptions.located.append(service.id)
    workspace.subscriptions.watch_soon()
    try:
        yield
    finally:
        workspace.subscriptions.located.remove(service.id)
        workspace.subscriptions.watch_soon()


async def load_replicas(workspace: Workspace, key: Key) -> tuple[ExecTarget, ...]:
    """Loads a service's tasks, and returns the replicas in which a shell can be opened. Raises ``BackendError``."""
    cluster = workspace.cluster
    name = name_of(cluster.snapshot, key)
    workspace.hint(f"locating the replicas of {name}; esc cancels")
    with _following_tasks(workspace, key):
        if not await wait_until(cluster, lambda: not tasks_unlisted(cluster.snapshot, key), _TASKS_TIMEOUT):
            raise TimedOut(f"Timed out waiting for the manager to list the tasks of {name}.", hint="Try again.")
    workspace.hint("")
    targets = exec_targets(cluster.snapshot, key, can_connect=True)
    if isinstance(targets, str):
        raise BackendError(f"{targets}.")
    return targets


async def _replacement(workspace: Workspace, target: ShellTarget, *, is_gone: bool) -> Key:
    """Returns the replica in which to reopen a shell that ran in one of a service's tasks.

    Prefers the replica that has the old task's name, such as ``web.1``. If Swarm is still starting that replica, waits
    for it. Falls back to any running replica, and raises ``BackendError`` if no replica is running.

    If ``is_gone`` is set, the old task is never chosen.
    """
    cluster, service = workspace.cluster, Key(Kind.SERVICE, target.service_id)

    def replicas() -> list[ExecTarget]:
        targets = exec_targets(cluster.snapshot, service, can_connect=True)
        old = (target.key.id, target.task_id or None) if is_gone else ()
        return [] if isinstance(targets, str) else [r for r in targets if r.key.id not in old and r.task_id not in old]

    def is_settled() -> bool:
        related = relations(cluster.snapshot)
        wanted = (task for task in related.tasks_of(service.id) if task.desired_state in ("ready", "running"))
        is_coming = tasks_unlisted(cluster.snapshot, service) or target.name in map(related.task_name, wanted)
        return not is_coming or any(one.name == target.name for one in replicas())

    with _following_tasks(workspace, service):
        workspace.hint(f"waiting for the new task of {target.name}; esc cancels")
        await wait_until(cluster, is_settled, _REPLACEMENT_TIMEOUT)
    for one in sorted(replicas(), key=lambda one: one.name != target.name):
        return one.key
    raise BackendError(f"{target.name} has no running task, and there is no other replica.")


async def successor(workspace: Workspace, target: ShellTarget, *, is_gone: bool) -> Key:
    """Returns the container, task or node in which to reopen a shell that ran in ``target``.

    If the container has been replaced, returns its replacement. ``is_gone`` means that the old container is known to
    have stopped, even if the manager still lists it as running.
    """
    if target.service_id:
        return await _replacement(workspace, target, is_gone=is_gone)
    snapshot = workspace.cluster.snapshot
    if target.key.kind is not Kind.CONTAINER or target.key.id in snapshot.containers:
        return target.key
    for container in snapshot.containers.values():
        if (container.node_id, container_name(container, snapshot)) == (target.node_id, target.name):
            return container.key
    raise BackendError(f"{target.phrase} no longer exists.")
