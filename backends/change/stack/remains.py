"""Finds what is left of a removed or stopped stack while its containers shut down.

``docker stack rm`` returns at once. Each node keeps its copy of a network until its last container there has stopped.
Until then, a new network of that name does not work on the node, and a new task would share its volumes with the old.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from backends.change.service.check import checked_service
from backends.change.service.stopping import is_job, is_stopped
from backends.change.steps import ApiCall, Lookup, list_objects
from backends.model import STACK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.state.data.mounts import store_name
from backends.util.errors import ApiError
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True)
class StackRemains:
    """The removed networks and stopping tasks for which a deploy has to wait."""

    networks: tuple[str, ...] = ()
    tasks: int = 0
    grace: float = 0.0
    """The longest stop grace period that a task's spec sets, in seconds."""
    writers: int = 0
    """How many of the tasks write to storage that a new task would mount."""

    @property
    def text(self) -> str:
        """Such as ``2 old tasks and the old network shop_default``; empty if nothing remains."""
        tasks = [plural(self.tasks, "old task")] if self.tasks else []
        return listing([*tasks, *(f"the old network {name}" for name in self.networks)])


def is_removed(network: Spec) -> bool:
    """Returns whether an entry of a manager's network list is only that node's copy of a removed swarm network.

    The list prefers the swarm's record of a network to the node's copy, and only the copy has ``Peers``.
    """
    return network.get("Scope") == "swarm" and bool(network.get("Peers"))


async def read_remains(engine: Lookup, stack: str, steps: Sequence[ApiCall]) -> StackRemains:
    """Returns what is in the way of the networks and tasks that ``steps`` create. Raises ``BackendError``."""
    specs = [as_object(step.body) for step in steps if step.parsed.collection == "services" and step.body]
    stores = {name for spec in specs if not is_stopped(spec) or is_job(spec) for name in _written(spec)}
    created = {(step.parsed.collection, nested(step.body, "Name")) for step in steps if step.parsed.action == "create"}
    if not (created or stores):
        return StackRemains()
    networks = {name for collection, name in created if collection == "networks"}
    listed = await list_objects(engine, "networks") if networks else []
    removed = {network["Name"] for network in listed if is_removed(network)}
    tasks = []
    with suppress(ApiError):  # a proxy may forbid listings that ``docker stack deploy`` does not need
        tasks = await _stopping_tasks(engine, stack, networks, stores)
    grace = max((nested(task, "Spec", "ContainerSpec", "StopGracePeriod") or 0 for task in tasks), default=0)
    writers = sum(_writes_to(task, stores) for task in tasks)
    return StackRemains(tuple(sorted(removed & networks)), len(tasks), grace / 1e9, writers)


async def may_write(engine: Lookup, stack: str) -> bool:
    """Returns whether a stack has services or tasks that have not exited. Raises ``BackendError``."""
    listed = [await list_objects(engine, each, f"{STACK_LABEL}={stack}") for each in ("services", "containers/json")]
    return any(listed) or bool(await _stopping_tasks(engine, stack, set(), set()))


def _written(spec: Spec) -> set[str]:
    """Returns the writable stores of a service. Templates are not filled in, since a task's spec has them too."""
    mounts = (mount for mount in checked_service(spec).service.mounts if not mount.read_only)
    return {mount.source if "{{" in mount.source else store_name(mount) for mount in mounts} - {""}


def _writes_to(task: Spec, stores: set[str]) -> bool:
    return bool(stores and stores & _written({"TaskTemplate": task.get("Spec")}))


async def _stopping_tasks(engine: Lookup, stack: str, networks: set[str], stores: set[str]) -> list[Spec]:
    """Returns the live tasks of a stack's removed and stopped services.

    If the stack still exists, only those that write to ``stores``, or whose service is gone and used ``networks``.
    """
    label = f"{STACK_LABEL}={stack}"
    services = {each["ID"]: as_object(each.get("Spec")) for each in await list_objects(engine, "services", label)}

    def is_in_the_way(task: Spec) -> bool:
        if (spec := services.get(task.get("ServiceID"))) is not None:
            return not is_job(spec) and is_stopped(spec) and _writes_to(task, stores)
        attached = {nested(each, "Network", "Spec", "Name") for each in task.get("NetworksAttachments") or ()}
        return not services or bool(attached & networks) or _writes_to(task, stores)

    listed = await list_objects(engine, "tasks", label)
    tasks = [t for t in listed if nested(t, "Status", "State") in ("starting", "running") and is_in_the_way(t)]
    # A task keeps its last state for as long as its node is down.
    nodes = await list_objects(engine, "nodes") if tasks else []
    ready = {node["ID"] for node in nodes if nested(node, "Status", "State") == "ready"}
    return [task for task in tasks if task.get("NodeID") in ready]
