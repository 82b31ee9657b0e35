"""Predicts the effects of API calls that create, start, stop, change or remove containers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from backends.change.effects import Action, PredictedEffect
from backends.change.predict import tasks
from backends.change.predict.inspector import Inspector
from backends.change.predict.volumes import anonymous_paths, mounts_of
from backends.change.steps import segment
from backends.model import MountSpec, Snapshot
from backends.model.container import TASK_LABEL
from backends.model.spec import Spec, as_object, nested


async def created(name: str, body: Spec, inspector: Inspector) -> list[PredictedEffect]:
    """Predicts what ``docker create`` will create: the container, and any new volumes for it."""
    node, host = inspector.snapshot.node_name(inspector.snapshot.node_id), as_object(body.get("HostConfig"))
    mounts = mounts_of(host)
    effects = [PredictedEffect(Action.CREATE, "container", name, node=node)]
    for mount in mounts:
        if mount.type == "volume" and mount.source and not await inspector.read(f"/volumes/{segment(mount.source)}"):
            effects.append(PredictedEffect(Action.CREATE, "volume", mount.source, "", node, name, mount.target))
    for source in host.get("VolumesFrom") or ():
        other = await inspector.read(f"/containers/{segment(str(source).partition(':')[0])}/json")
        mounts += [MountSpec(type="bind", target=mount["Destination"]) for mount in nested(other, "Mounts") or ()]
    declared = (*as_object(body.get("Volumes")), *(await inspector.image_volumes(str(body.get("Image"))) or ()))
    paths = anonymous_paths(mounts, declared)
    return effects + [PredictedEffect(Action.CREATE, "volume", "", "", node, name, path) for path in paths]


def action_effects(
    act: str, params: Mapping[str, str], body: Spec, details: Spec, snapshot: Snapshot
) -> Iterator[PredictedEffect]:
    """Yields the predicted effects of an API request that starts, stops, changes or removes an existing container.

    ``act`` names the request: ``stop`` for ``POST /containers/ID/stop``, and so on. For a ``DELETE`` request, ``act``
    is ``remove``. ``details`` is the container's ``docker inspect`` output.
    """
    name, id = str(details.get("Name", "")).removeprefix("/"), str(details.get("Id", ""))
    host, running = as_object(details.get("HostConfig")), bool(nested(details, "State", "Running"))
    task_id = str(nested(details, "Config", "Labels", TASK_LABEL) or "")

    def effect(action: Action, *fields: str) -> PredictedEffect:
        return PredictedEffect(action, "container", name, id, snapshot.node_name(snapshot.node_id), fields=fields)

    def ended() -> Iterator[PredictedEffect]:
        yield effect(Action.STOP)
        yield from tasks.container_ended(task_id, snapshot)
        if host.get("AutoRemove"):
            yield replace(effect(Action.REMOVE), container=id, note="it was started with --rm")

    if act == "remove" and params.get("link"):
        yield effect(Action.DISCONNECT, "HostConfig.Links")
    elif act == "remove":
        if running:
            yield effect(Action.STOP)
        # The swarm can no longer find the container, so its volumes stay unless this request removes them.
        yield from (
            replace(e, container="") if e.container == id else e for e in tasks.container_ended(task_id, snapshot)
        )
        yield replace(effect(Action.REMOVE), container=id if params.get("v") else "")
        if running and host.get("AutoRemove") and not params.get("v"):  # the engine's own removal may come first
            yield replace(effect(Action.REMOVE), container=id, certain=False)
    elif act in ("start", "restart") and not running:
        yield effect(Action.START)
    elif act == "restart":
        yield effect(Action.RESTART)
        yield from tasks.container_ended(task_id, snapshot)
    elif running and (act == "stop" or (act == "kill" and _is_sigkill(params.get("signal", "KILL")))):
        yield from ended()
    elif act == "kill" and running:
        yield replace(effect(Action.SIGNAL), note=params["signal"])
        yield from (replace(possible, certain=False) for possible in ended())
    elif act in ("pause", "unpause"):
        yield effect(Action(act))
    elif act == "rename":
        yield effect(Action.CHANGE, "Name")
    elif act == "update":
        updates = {key: value for key, value in body.items() if (value["Name"] if key == "RestartPolicy" else value)}
        if fields := [f"HostConfig.{key}" for key, value in updates.items() if host.get(key) != value]:
            yield effect(Action.CHANGE, *fields)


def _is_sigkill(signal: str) -> bool:
    return signal.upper().removeprefix("SIG") in ("KILL", "9")
