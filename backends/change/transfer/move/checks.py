"""Checks before anything stops that the destination of a move can run the services."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.change.cli.flag_error import refuse
from backends.change.predict.inspector import Inspector
from backends.change.predict.probes import has_bind_source
from backends.change.service.registry import LookupFailure, failure_reason, look_up
from backends.change.steps import Recorder, inspect_path
from backends.model import Node, Service, Task
from backends.state.placement import capacity
from backends.util.wording import listing, short_image

ANYWAY = "or add --skip-checks"


async def check_destination(
    services: Sequence[Service], node: Node, copied: Collection[str], inspector: Inspector
) -> list[str]:
    """``services`` have their new placement, and ``inspector`` queries ``node``. Returns warnings, or refuses."""
    ids, warnings = {service.id for service in services}, []
    tasks = {id: task for id, task in inspector.snapshot.tasks.items() if task.service_id not in ids}
    alone = replace(inspector.snapshot, nodes={node.id: node}, tasks=tasks)
    for service in services:
        room = capacity(service, alone)
        if room.more is not None and room.more < (service.replicas or 1):
            reason = room.reason or f"it has room for {room.more} of {service.replicas} replicas"
            names = listing([each.name for each in services[: services.index(service) + 1]])
            raise refuse(f"{node.name} cannot run {names}: {reason}", "NODE", f"choose another node, {ANYWAY}")
        for id in (f"{service.id}.{slot}" for slot in range(service.replicas or 0)):  # the next service gets the rest
            task = Task(id=id, service_id=service.id, node_id=node.id, state="running", desired_state="running")
            alone = replace(alone, tasks={**alone.tasks, id: task})
        for path in (mount.source for mount in service.mounts if mount.type == "bind" and "{{" not in mount.source):
            is_copied = any(f"{path}/".startswith(f"{name}/") for name in copied)
            if not is_copied and await has_bind_source(inspector, path, "") is False:
                message = f"{service.name} mounts {path}, which is not copied and does not exist on {node.name}"
                raise refuse(message, "NODE", f"create it there, {ANYWAY}")
    for image in sorted({service.image for service in services}):
        if not await inspector.read(inspect_path("images", image)):
            warnings.append(await _pull_warning(image, node, inspector))
    return warnings


async def _pull_warning(image: str, node: Node, inspector: Inspector) -> str:
    recorder, text = Recorder(inspector.engine), f"{node.name} must pull {short_image(image)}"
    await look_up(recorder, image, None)
    if (error := recorder.unresolved.get(image)) is None:
        return f"{text}, which adds to the downtime; pull it there first to avoid that."
    if LookupFailure.of(error) is LookupFailure.DENIED and "@" in image:
        return f"{text} with the service's stored login, which cannot be checked. That adds to the downtime."
    reason = failure_reason(image, error, sends_login=False)
    raise refuse(f"{text}, but {reason}", "NODE", f"pull or load the image there, {ANYWAY}")
