"""Detects volume options that the engine will ignore because the volume already exists on the node."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from backends.change.deploy.requests import StackRollback
from backends.change.existing import volume_differences
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import eligible_nodes
from backends.change.service.check import checked_service
from backends.change.stack.requests import StackDeploy
from backends.change.steps import Compiled, segment
from backends.model import STACK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.redaction import NO_SECRETS, SecretValues, secrets_of
from backends.util.wording import listing

_REMEDY = "The settings apply only to a new volume, which starts empty: first save the data with dnet-tui backup."


@dataclass(frozen=True, slots=True)
class _VolumeMount:
    """A named volume with the options that a container or service requests."""

    name: str
    options: Spec
    node_ids: Sequence[str]
    changed: bool = False
    """True if an earlier spec of the service requested a different driver or driver options for this volume."""
    secrets: SecretValues = NO_SECRETS


async def with_kept_volumes(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Returns a copy of a planned docker command, with warnings about volume options that Docker will ignore.

    If a volume already exists, Docker reuses it as it is, even if a mount requests other options. This function queries
    the nodes for such volumes, but changes nothing. Raises ``BackendError``.
    """
    mounts = await _mounts(compiled, inspector)
    node_ids = list(dict.fromkeys(node_id for mount in mounts for node_id in mount.node_ids))
    volumes = dict(zip(node_ids, await asyncio.gather(*map(inspector.volumes, node_ids)), strict=True))
    # Maps (volume name, differences) to node names. The differences are ``None`` for nodes that cannot be queried.
    groups: dict[tuple[str, str | None], set[str]] = {}
    for mount in mounts:
        for node_id in mount.node_ids:
            on_node, node = volumes[node_id], inspector.snapshot.node_name(node_id) or "this node"
            if on_node is None:
                if mount.changed:
                    groups.setdefault((mount.name, None), set()).add(node)
            elif mount.name in on_node and (
                differences := volume_differences(on_node[mount.name], mount.options, mount.secrets)
            ):
                groups.setdefault((mount.name, ", ".join(differences)), set()).add(node)
    warnings = [
        f"The existing volume {name} on {listing(sorted(nodes))} keeps its settings: it has {text}. {_REMEDY}"
        if text
        else (
            f"Volumes not checked: {listing(sorted(nodes))} cannot be queried. If volume {name} exists there, "
            "it keeps its settings."
        )
        for (name, text), nodes in groups.items()
    ]
    names = dict.fromkeys(f"volume {name}" for name, _ in groups)
    return replace(compiled, warnings=(*compiled.warnings, *warnings), ignored=(*compiled.ignored, *names))


async def _mounts(compiled: Compiled, inspector: Inspector) -> list[_VolumeMount]:
    """Returns the named-volume mounts of the containers and services that a command creates or changes.

    For ``stack deploy``, the mounts of the stack's unchanged services are included too.
    """
    mounts: list[_VolumeMount] = []
    services: list[tuple[Spec, Sequence[Spec]]] = []
    for step in compiled.writes:
        if (step.parsed.collection, step.parsed.action) == ("containers", "create"):
            named = _named(nested(step.body, "HostConfig", "Mounts")).items()
            mounts += [
                _VolumeMount(name, wanted, [inspector.snapshot.node_id]) for name, wanted in named if _is_set(wanted)
            ]
        elif step.path == "/services/create":
            services.append((as_object(step.body), ()))
    is_deploy = isinstance(compiled.request, StackDeploy)
    rollback = any(step.parsed.params.get("rollback") == "previous" for step in compiled.writes)
    for target in (target for target in compiled.targets if target.kind == "service"):
        before, previous = as_object(target.before), as_object(target.previous)
        after = previous if rollback else as_object(target.after)
        if is_deploy or _of_service(after) != _of_service(before):
            services.append((after, (before, previous)))
    for id in compiled.unchanged if is_deploy or isinstance(compiled.request, StackRollback) else ():
        if id not in inspector.snapshot.services or inspector.snapshot.services[id].mounts:
            stored = as_object(await inspector.read(f"/services/{segment(id)}"))
            services.append((as_object(stored.get("Spec")), (as_object(stored.get("PreviousSpec")),)))
    return [*mounts, *(mount for spec, earlier in services for mount in _service_mounts(spec, earlier, inspector))]


def _service_mounts(spec: Spec, earlier: Sequence[Spec], inspector: Inspector) -> Iterator[_VolumeMount]:
    snapshot = inspector.snapshot
    for name, requested in _of_service(spec).items():
        past = [named[name] for named in map(_of_service, earlier) if name in named]
        changed = any(options.get("DriverConfig") != requested.get("DriverConfig") for options in past)
        if not _is_set(requested) and STACK_LABEL not in as_object(requested.get("Labels")):
            continue
        node_ids = [node.id for node in eligible_nodes(checked_service(spec, "").service, snapshot)]
        # If the volume never had a driver, options or labels, check only this node, to avoid connecting to all nodes.
        nodes_to_query = [id for id in node_ids if changed or _is_set(requested) or id == snapshot.node_id]
        yield _VolumeMount(name, requested, nodes_to_query, changed, secrets_of(spec, *earlier))


def _is_set(options: Spec) -> bool:
    return bool(options.get("DriverConfig") or as_object(options.get("Labels")).keys() - {STACK_LABEL})


def _of_service(spec: Spec) -> dict[str, Spec]:
    return _named(nested(spec, "TaskTemplate", "ContainerSpec", "Mounts"))


def _named(mounts: Sequence[Spec] | None) -> dict[str, Spec]:
    volumes = (mount for mount in mounts or () if mount.get("Type") == "volume" and mount.get("Source"))
    return {mount["Source"]: as_object(mount.get("VolumeOptions")) for mount in volumes}
