"""Finds what is left of a removed stack while its containers shut down.

``docker stack rm`` returns at once. Each node keeps its copy of a network until its last container there has stopped.
Until then, a new network of that name does not work on the node, and a new task would share its volumes with the old.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from backends.change.stack.revisions import list_objects
from backends.change.steps import ApiCall, Lookup
from backends.model import STACK_LABEL
from backends.model.spec import Spec, nested
from backends.util.errors import ApiError
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True)
class StackRemains:
    """The removed networks and stopping tasks for which a deploy has to wait."""

    networks: tuple[str, ...] = ()
    tasks: int = 0
    grace: float = 0.0
    """The longest stop grace period that a task's spec sets, in seconds."""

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


async def read_remains(engine: Lookup, stack: str, steps: Iterable[ApiCall]) -> StackRemains:
    """Returns what is in the way of the networks and services that ``steps`` create. Raises ``BackendError``."""
    created = {(step.parsed.collection, nested(step.body, "Name")) for step in steps if step.parsed.action == "create"}
    if not created:
        return StackRemains()
    networks = {name for collection, name in created if collection == "networks"}
    removed = {network["Name"] for network in await list_objects(engine, "networks") if is_removed(network)}
    tasks = []
    with suppress(ApiError):  # a proxy may forbid listings that ``docker stack deploy`` does not need
        tasks = await _stopping_tasks(engine, stack, networks)
    grace = max((nested(task, "Spec", "ContainerSpec", "StopGracePeriod") or 0 for task in tasks), default=0)
    return StackRemains(tuple(sorted(removed & networks)), len(tasks), grace / 1e9)


async def may_write(engine: Lookup, stack: str) -> bool:
    """Returns whether a stack has services or tasks that have not exited. Raises ``BackendError``."""
    listed = [await list_objects(engine, each, f"{STACK_LABEL}={stack}") for each in ("services", "containers/json")]
    return any(listed) or bool(await _stopping_tasks(engine, stack, set()))


async def _stopping_tasks(engine: Lookup, stack: str, networks: set[str]) -> list[Spec]:
    """Returns the live tasks of a stack's removed services. If the stack still exists, only those on ``networks``."""
    label = f"{STACK_LABEL}={stack}"
    services = {service["ID"] for service in await list_objects(engine, "services", label)}
    tasks = [
        task
        for task in await list_objects(engine, "tasks", label)
        if task.get("ServiceID") not in services and nested(task, "Status", "State") in ("starting", "running")
        if not services
        or any(nested(each, "Network", "Spec", "Name") in networks for each in task.get("NetworksAttachments") or ())
    ]
    # A task keeps its last state for as long as its node is down.
    nodes = await list_objects(engine, "nodes") if tasks else []
    ready = {node["ID"] for node in nodes if nested(node, "Status", "State") == "ready"}
    return [task for task in tasks if task.get("NodeID") in ready]
