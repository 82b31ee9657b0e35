"""Guard services, which keep a volume in use on a node that dnet-tui cannot reach.

The task only sleeps, without privileges. It uses an image that the node already has, but runs a program from a swarm
config, because the image may have no ``sleep``. Both objects carry their stack's label, so that a plain
``docker stack rm`` removes them.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import time
from typing import Any

from backends.model import STACK_LABEL, Node, Service, Task
from backends.model.api import Engine, Json
from backends.model.guard import GUARD_NODE_LABEL, GUARD_SERVICE_LABEL, GUARD_USED_LABEL, GuardService
from backends.model.relay import HELPER
from backends.nodes.relay import entry
from backends.nodes.relay.leftovers import tasks_of
from backends.nodes.relay.planning import node_problem
from backends.nodes.volumes.guard import guard_name
from backends.util.errors import ApiError, BackendError, Conflict, NotFound

#: Seconds for a guard's task to start. Unless its image has a digest, the node first contacts the registry.
START_TIMEOUT = 30.0
_POLL = 0.2
_PROGRAM = "/dnet-tui-guard"
#: The engine's error if the volume belongs to a plugin. A prune deletes only local volumes.
_OTHER_DRIVER = "volume name must be unique"


def can_run(node: Node) -> bool:
    """Returns whether a guard service would start on the node now."""
    return node_problem(node) is None


async def place(
    manager: Engine, owner: Service, node: Node, volume: str, last_used: float | None, *, in_stack: bool = True
) -> None:
    """Starts the guard of one of a service's volumes, unless it runs already. Raises ``BackendError``.

    A guard whose task fails is removed. One that is only slow is kept. ``last_used`` is ``None`` for a volume that
    is still in use. Without ``in_stack``, neither ``docker stack rm`` nor a deploy with ``--prune`` removes it.
    """
    stack = owner.stack if in_stack else ""
    config = _config_spec(stack, node.architecture)
    config_id = await _create(manager, "configs", config)
    spec = _service_spec(owner, stack, node.id, volume, config_id, config["Name"])
    if last_used is not None:
        spec["Labels"][GUARD_USED_LABEL] = str(int(last_used))
    try:
        guard = GuardService(id=await _create(manager, "services", spec), config_id=config_id)
    except ApiError:
        await _remove_config(manager, config_id)
        raise
    task = await wait_for_start(manager, guard)
    if task is None:
        raise BackendError(f"its guard, the service {spec['Name']}, has not started yet")
    if task.is_over:
        await remove(manager, guard)
        if _OTHER_DRIVER not in task.error:
            raise BackendError(f"its guard did not start ({task.error or task.message})")


async def _create(manager: Engine, collection: str, spec: dict[str, Any]) -> str:
    """Returns the ID of the new object, or of the one that has its name already. A service gets the new labels."""
    try:
        created: Any = await manager.call("POST", f"/{collection}/create", body=spec)
    except Conflict:
        created = await manager.call("GET", f"/{collection}/{spec['Name']}")
        if collection == "services":
            await _set_labels(manager, created, spec["Labels"])
    return str(created["ID"])


async def _set_labels(manager: Engine, service: dict[str, Any], labels: dict[str, Any]) -> None:
    path, version = f"/services/{service['ID']}/update", str(service["Version"]["Index"])
    with contextlib.suppress(ApiError):  # it guards the volume all the same
        await manager.call("POST", path, params={"version": version}, body={**service["Spec"], "Labels": labels})


def _stack_label(stack: str) -> dict[str, str]:
    return {STACK_LABEL: stack} if stack else {}


def _config_spec(stack: str, architecture: str) -> dict[str, Any]:
    return {
        "Name": guard_name(stack, architecture),
        "Labels": {GUARD_SERVICE_LABEL: "", **_stack_label(stack)},
        "Data": base64.b64encode(entry.idle_executable(architecture)).decode(),
    }


def _service_spec(
    owner: Service, stack: str, node_id: str, volume: str, config_id: str, config_name: str
) -> dict[str, Any]:
    # Naming the driver makes the node refuse a plugin's volume, which the guard could keep attached to this node.
    options: Json = {"NoCopy": True, "DriverConfig": {"Name": "local"}}
    program: Json = {"Name": _PROGRAM, "UID": "0", "GID": "0", "Mode": 0o555}
    container: Json = {
        "Image": owner.image,
        "Labels": {GUARD_SERVICE_LABEL: owner.id, HELPER: "1"},
        "Command": [_PROGRAM],
        "Dir": "/",
        "User": "65534:65534",
        "Healthcheck": {"Test": ["NONE"]},
        "StopSignal": "SIGKILL",  # process 1 ignores SIGTERM
        "ReadOnly": True,
        "CapabilityDrop": ["ALL"],
        "Configs": [{"ConfigID": config_id, "ConfigName": config_name, "File": program}],
        "Mounts": [
            {"Type": "volume", "Source": volume, "Target": "/guarded", "ReadOnly": True, "VolumeOptions": options}
        ],
    }
    return {
        "Name": guard_name(owner.id, node_id, volume),
        "Labels": {GUARD_SERVICE_LABEL: owner.id, GUARD_NODE_LABEL: node_id, **_stack_label(stack)},
        "Mode": {"Replicated": {"Replicas": 1}},
        "TaskTemplate": {
            "ContainerSpec": container,
            "Placement": {"Constraints": [f"node.id=={node_id}"]},
            "RestartPolicy": {"Condition": "any", "Delay": 1_000_000_000},
            "LogDriver": {"Name": "none"},
        },
    }


async def wait_for_start(manager: Engine, guard: GuardService) -> Task | None:
    """Returns the guard's running task, or one that has failed meanwhile, or ``None`` if that takes too long."""
    deadline = time.monotonic() + START_TIMEOUT
    earlier = {task.id for task in await tasks_of(manager, [guard.id]) if task.is_over}
    while True:
        tasks = await tasks_of(manager, [guard.id])
        running = [task for task in tasks if task.is_up]
        failed = [task for task in tasks if task.failed and task.id not in earlier]
        if running or failed or time.monotonic() >= deadline:
            return next(iter(running or failed), None)
        await asyncio.sleep(_POLL)


async def remove(manager: Engine, guard: GuardService) -> None:
    """Removes a guard, and its config unless another guard uses that. Raises ``BackendError``."""
    with contextlib.suppress(NotFound):
        await manager.call("DELETE", f"/services/{guard.id}")
    await _remove_config(manager, guard.config_id)


async def _remove_config(manager: Engine, id: str) -> None:
    with contextlib.suppress(ApiError):  # another guard may use it
        await manager.call("DELETE", f"/configs/{id}")
