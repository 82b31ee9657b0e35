"""Checks before anything stops that the destination of a move can run the services."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.change.cli.flag_error import refuse
from backends.change.predict.inspector import Inspector
from backends.change.predict.probes import has_bind_source
from backends.change.service.registry import LookupFailure, failure_reason, look_up
from backends.change.steps import Recorder, inspect_path
from backends.model import Node, Service, Snapshot, Task
from backends.state.constraints import matching_nodes
from backends.state.data.advice import WITH_PLAN
from backends.state.placement import capacity
from backends.util.quoting import command_line
from backends.util.wording import listing, short_image

ANYWAY = "or add --skip-checks"


async def check_destination(
    services: Sequence[Service], node: Node, copied: Collection[str], inspector: Inspector
) -> list[str]:
    """``services`` have their new placement, and ``inspector`` queries ``node``. Returns warnings, or refuses."""
    moving_ids = {service.id for service in services}
    other_tasks = {id: task for id, task in inspector.snapshot.tasks.items() if task.service_id not in moving_ids}
    destination = replace(inspector.snapshot, nodes={node.id: node}, tasks=other_tasks)
    for index, service in enumerate(services):
        _check_constraints(service, node)
        _check_room(service, services[:index], node, destination)
        destination = _with_replicas(service, node, destination)  # the next service gets the rest
        await _check_bind_sources(service, node, copied, inspector)
    warnings = []
    for image in sorted({service.image for service in services}):
        if not await inspector.read(inspect_path("images", image)):
            warnings.append(await _pull_warning(image, node, inspector))
    return warnings


def _check_constraints(service: Service, node: Node) -> None:
    """Skipping this check would only stop the service, and return it."""
    for text in service.constraints:
        if not matching_nodes([node], [text]):
            command = WITH_PLAN + command_line("docker service update --constraint-rm", text, service.name)
            message = f"{node.name} cannot run {service.name}: it does not meet the constraint {text}"
            raise refuse(message, "NODE", f"choose another node, or first run {command}")


def _check_room(service: Service, arrived: Sequence[Service], node: Node, destination: Snapshot) -> None:
    room = capacity(service, destination)
    if room.more is not None and room.more < (service.replicas or 1):
        reason = room.reason or f"it has room for {room.more} of {service.replicas} replicas"
        names = listing([mover.name for mover in (*arrived, service)])
        raise refuse(f"{node.name} cannot run {names}: {reason}", "NODE", f"choose another node, {ANYWAY}")


def _with_replicas(service: Service, node: Node, snapshot: Snapshot) -> Snapshot:
    tasks = dict(snapshot.tasks)
    for slot in range(service.replicas or 0):
        id = f"{service.id}.{slot}"
        tasks[id] = Task(id=id, service_id=service.id, node_id=node.id, state="running", desired_state="running")
    return replace(snapshot, tasks=tasks)


async def _check_bind_sources(service: Service, node: Node, copied: Collection[str], inspector: Inspector) -> None:
    paths = [mount.source for mount in service.mounts if mount.type == "bind" and "{{" not in mount.source]
    for path in paths:
        is_copied = any(f"{path}/".startswith(f"{name}/") for name in copied)
        if not is_copied and await has_bind_source(inspector, path, "") is False:
            message = f"{service.name} mounts {path}, which is not copied and does not exist on {node.name}"
            raise refuse(message, "NODE", f"create it there, {ANYWAY}")


async def _pull_warning(image: str, node: Node, inspector: Inspector) -> str:
    text = f"{node.name} must pull {short_image(image)}"
    recorder = Recorder(inspector.engine)
    await look_up(recorder, image, None)
    error = recorder.unresolved.get(image)
    if error is None:
        return f"{text}, which adds to the downtime; pull it there first to avoid that."
    if LookupFailure.of(error) is LookupFailure.DENIED and "@" in image:
        return f"{text} with the service's stored login, which cannot be checked. That adds to the downtime."
    reason = failure_reason(image, error, sends_login=False)
    copy = command_line("dnet-tui copy-image", image, node.name)
    remedy = "pull the image there" if "@" in image else f"first run {copy}"
    raise refuse(f"{text}, but {reason}", "NODE", f"{remedy}, {ANYWAY}")
