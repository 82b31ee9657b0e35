"""Predicts which volumes are created when a container or task starts, and which are deleted when it is removed.

When a container is removed as with ``docker rm -v``, the engine deletes its anonymous volumes, unless another container
uses them (moby, ``daemon/mounts.go``). Swarm always removes task containers that way.
"""

from __future__ import annotations

import asyncio
import posixpath
from collections.abc import Iterable, Sequence
from dataclasses import replace

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.inspector import Inspector
from backends.change.steps import filters, query, segment
from backends.model import MountSpec, Service
from backends.model.container import TASK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.model.storage import is_generated
from backends.util.errors import BackendError


def mounts_of(host_config: Spec) -> list[MountSpec]:
    """The mounts that a container was created with, from ``-v``, ``--mount`` and ``--tmpfs``."""
    mounts = [MountSpec(type="tmpfs", target=target) for target in host_config.get("Tmpfs") or ()]
    for bind in host_config.get("Binds") or ():
        source, _, rest = str(bind).partition(":")
        kind = "bind" if source.startswith("/") else "volume"
        target, _, options = rest.partition(":")
        read_only = "ro" in options.split(",")
        mounts.append(MountSpec(type=kind, source=source, target=target, read_only=read_only) if rest else _at(source))
    for mount in map(as_object, host_config.get("Mounts") or ()):
        kind, source, target = (str(mount.get(key) or "") for key in ("Type", "Source", "Target"))
        mounts.append(MountSpec(type=kind, source=source, target=target, read_only=bool(mount.get("ReadOnly"))))
    return mounts


def _at(path: str) -> MountSpec:
    return MountSpec(type="volume", target=path)


def anonymous_paths(mounts: Sequence[MountSpec], declared: Iterable[str]) -> list[str]:
    """Returns the paths at which a new container gets anonymous volumes.

    These are the targets of volume mounts that have no source, plus the image's ``VOLUME`` paths (``declared``) at
    which nothing is mounted.
    """
    mounted = {posixpath.normpath(mount.target) for mount in mounts}
    own = [mount.target for mount in mounts if mount.type == "volume" and not mount.source]
    return list(dict.fromkeys((*own, *(path for path in map(posixpath.normpath, declared) if path not in mounted))))


async def of_new_tasks(service: Service, inspector: Inspector) -> list[PredictedEffect]:
    """Predicts the side effects of starting a task of ``service``: the node may pull the image and create volumes."""
    paths = anonymous_paths(service.mounts, await inspector.image_volumes(service.image) or ())
    volumes = [(mount.source, mount.target) for mount in service.mounts if mount.type == "volume" and mount.source]
    return [
        PredictedEffect(Action.PULL, "image", service.image, owner=service.name, certain=False),
        *(
            PredictedEffect(Action.CREATE, "volume", name, owner=service.name, path=path, certain=False)
            for name, path in (*volumes, *(("", path) for path in paths))
        ),
    ]


async def deleted_with(effects: Sequence[PredictedEffect], inspector: Inspector) -> list[list[PredictedEffect]]:
    """Predicts which anonymous volumes are deleted when a docker command removes containers or tasks.

    Returns one list of volume deletions for each of the command's predicted ``effects``, in the same order.
    """
    snapshot = inspector.snapshot
    effects = await _with_containers(effects, inspector)
    by_node: dict[str, dict[str, int]] = {}
    for index, effect in enumerate(effects):
        if effect.container:
            task = snapshot.tasks.get(effect.id) if effect.kind == "task" else None
            by_node.setdefault(task.node_id if task is not None else snapshot.node_id, {}).setdefault(
                effect.container, index
            )
    # Once a container is removed, even without its volumes, it no longer prevents a later removal from deleting them.
    removed = {e.id: index for index, e in enumerate(effects) if (e.action, e.kind) == (Action.REMOVE, "container")}
    volumes: list[list[PredictedEffect]] = [[] for _ in effects]

    async def on_node(node_id: str, discarded: dict[str, int]) -> None:
        if node_id != snapshot.node_id and all([await _has_none(effects[i], inspector) for i in discarded.values()]):
            return
        containers = await _containers(inspector, node_id, list(discarded), "id")
        if containers is None:
            for index in discarded.values():
                volumes[index] += await _derived(effects[index], inspector)
            return
        candidates = [
            (position, mount, anonymous)
            for container in containers
            if (position := discarded.get(container["Id"])) is not None
            for mount in container.get("Mounts") or ()
            if mount.get("Type") == "volume" and is_generated(str(mount.get("Name")))
            if (anonymous := await _is_anonymous(mount, effects[position], inspector)) is not False
        ]
        users = await _containers(inspector, node_id, [mount["Name"] for _, mount, _ in candidates], "volume") or ()
        gone = discarded | removed
        for index, mount, anonymous in candidates:
            name = mount["Name"]
            holders = [u for u in users if name in _volume_names(u) and gone.get(u["Id"], len(effects)) > index]
            if not any([await _holds(holder, name, node_id, inspector) for holder in holders]):
                volume = _deleted(effects[index], name, str(mount.get("Destination", "")))
                volumes[index].append(volume if anonymous and not holders else replace(volume, certain=False))

    await asyncio.gather(*(on_node(node_id, discarded) for node_id, discarded in by_node.items()))
    return volumes


async def _with_containers(effects: Sequence[PredictedEffect], inspector: Inspector) -> list[PredictedEffect]:
    """Fills in the container ID for each task that is predicted to be discarded before it has started.

    Swarm reports no container ID for such a task, although its container and volumes may already exist. So the ID is
    looked up on the task's node.

    Returns an updated copy of the predictions in ``effects``.
    """
    tasks = inspector.snapshot.tasks
    discarding = [e for e in effects if e.kind == "task" and e.action is not Action.START and e.id in tasks]
    by_node: dict[str, list[str]] = {}
    for task in {effect.id: tasks[effect.id] for effect in discarding}.values():
        if task.node_id in inspector.snapshot.nodes and not task.container_id and task.state != "pending":
            by_node.setdefault(task.node_id, []).append(task.id)
    containers: dict[str, str] = {}
    listings = await asyncio.gather(*(_containers(inspector, node, ids, "name") for node, ids in by_node.items()))
    for ids, listed in zip(by_node.values(), listings, strict=True):
        if listed is None:  # the node cannot be queried: with a dummy ID, the volumes are inferred from the spec
            containers |= {id: id for id in ids if tasks[id].state == "ready"}
        containers |= {str(nested(each, "Labels", TASK_LABEL)): str(each.get("Id")) for each in listed or ()}
    return [
        replace(effect, container=containers[effect.id], certain=False)
        if effect.kind == "task" and effect.action is not Action.START and effect.id in containers
        else effect
        for effect in effects
    ]


async def _containers(inspector: Inspector, node_id: str, values: Sequence[str], by: str) -> list[Spec] | None:
    """Lists the containers on a node that match any of ``values``; ``None`` if the node cannot be queried.

    ``by`` is the Docker filter to use: ``id``, ``name`` or ``volume``. The values are sent in batches of 50.
    """
    containers: list[Spec] = []
    for start in range(0, len(values), 50):
        path = f"/containers/json{query(all='1', filters=filters(**{by: list(values[start : start + 50])}))}"
        try:
            containers += await inspector.objects(path, node_id)
        except BackendError:
            if node_id == inspector.snapshot.node_id:
                raise
            return None
    return containers


def _volume_names(container: Spec) -> list[str]:
    return [str(mount.get("Name")) for mount in container.get("Mounts") or () if mount.get("Type") == "volume"]


async def _is_anonymous(mount: Spec, effect: PredictedEffect, inspector: Inspector) -> bool | None:
    """Returns whether a container's mount is an anonymous volume; ``None`` if that cannot be determined.

    The result depends on how the service or container declared the mount. The volume's name is not enough: a user can
    also mount a volume by its generated name of 64 hex digits.
    """
    if (service := _service(effect, inspector)) is not None:
        return not any((own.source, own.target) == (mount["Name"], mount.get("Destination")) for own in service.mounts)
    return await _was_unnamed(mount, effect.container, inspector, ())


async def _was_unnamed(mount: Spec, container: str, inspector: Inspector, visited: tuple[str, ...]) -> bool | None:
    """Returns whether ``mount`` of ``container`` is an anonymous volume; ``None`` if that cannot be determined.

    If the container got the mount through ``--volumes-from``, the function recurses into the source container.
    ``visited`` lists the containers already visited, to avoid cycles.
    """
    details = as_object(await inspector.read(f"/containers/{segment(container)}/json"))
    host, target = as_object(details.get("HostConfig")), mount.get("Destination")
    if own := [each for each in mounts_of(host) if posixpath.normpath(each.target) == target]:
        return not own[-1].source
    for source in reversed(host.get("VolumesFrom") or ()):
        name = str(source).partition(":")[0]
        origin = as_object(await inspector.read(f"/containers/{segment(name)}/json"))
        if not origin or name in visited or str(origin.get("Created")) > str(details.get("Created")):
            return None
        if any((m.get("Name"), m.get("Destination")) == (mount["Name"], target) for m in origin.get("Mounts") or ()):
            unnamed = await _was_unnamed(mount, name, inspector, (*visited, name))
            return None if unnamed and nested(details, "State", "Status") == "created" else unnamed
    return True


async def _holds(container: Spec, volume: str, node_id: str, inspector: Inspector) -> bool:
    """Returns whether Docker will certainly refuse to delete ``volume`` because ``container`` mounts it.

    This is normally true. The exception is a container that got the mount through ``--volumes-from`` and has never been
    started. The result is also ``False`` if a never-started container cannot be inspected.
    """
    if container.get("State") != "created":
        return True
    try:
        host = as_object(nested(await inspector.read(f"/containers/{container['Id']}/json", node_id), "HostConfig"))
    except BackendError:
        return False
    return not host.get("VolumesFrom") or any(mount.source == volume for mount in mounts_of(host))


def _service(effect: PredictedEffect, inspector: Inspector) -> Service | None:
    task = inspector.snapshot.tasks.get(effect.id) if effect.kind == "task" else None
    return inspector.snapshot.services.get(task.service_id) if task is not None else None


def _deleted(cause: PredictedEffect, name: str, path: str) -> PredictedEffect:
    return PredictedEffect(
        Action.REMOVE, "volume", name, "", cause.node, cause.name, path, certain=cause.certain, delayed=cause.delayed
    )


async def _has_none(effect: PredictedEffect, inspector: Inspector) -> bool:
    """Returns whether a task certainly has no anonymous volumes. Only the service's spec and the image are checked.

    The result is ``False`` unless the image is pinned by digest, because a tag can refer to a different image on each
    node.
    """
    return "@" in inspector.snapshot.tasks[effect.id].image and not await _derived(effect, inspector)


async def _derived(effect: PredictedEffect, inspector: Inspector) -> list[PredictedEffect]:
    """Predicts which anonymous volumes are deleted with a task's container, using only the service's spec and the
    image.

    This avoids querying the task's node, which may be unreachable.
    """
    service, image = _service(effect, inspector), inspector.snapshot.tasks[effect.id].image
    declared = await inspector.image_volumes(image)
    paths = anonymous_paths(service.mounts if service is not None else (), declared or ())
    volumes = [_deleted(effect, "", path) for path in paths]
    if declared is None and effect.action is not Action.REMOVE:
        note = f"{effect.node} cannot be queried, and this manager lacks the image, so its VOLUME paths are unknown"
        volumes.append(replace(_deleted(effect, "", ""), action=Action.UNKNOWN, certain=False, note=note))
    return volumes
