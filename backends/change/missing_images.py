"""Finds the nodes that may get a service's task, but neither have its image nor can pull it.

Only images without a digest are checked. A digest shows that a registry has had the image.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from backends.change.effects import Action, PredictedEffect
from backends.change.pins.choice import written_services
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import query_nodes
from backends.change.service.images import nodes_with_older_build
from backends.change.service.registry import LookupFailure, look_up
from backends.change.steps import Compiled, Recorder, inspect_path
from backends.model import Node, Service, Snapshot
from backends.model.spec import Spec
from backends.state.deploy_tools import is_local_build, managed_by
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

#: Seconds. The docker command itself may not wait for a registry at all.
_LOOKUP_TIMEOUT = 3.0
_UNREACHABLE = (LookupFailure.OUTAGE, LookupFailure.NO_REGISTRY, LookupFailure.CERTIFICATE)


@dataclass(frozen=True, slots=True, kw_only=True)
class MissingImage:
    service: Service
    lacking: tuple[str, ...]
    """Names of the nodes that are known not to have it."""
    unchecked: tuple[str, ...]
    """Names of the nodes that could not be asked."""
    outdated: tuple[str, ...]
    """Names of the nodes that have an older build of a deploy tool under the same tag."""
    holders: tuple[str, ...]
    """Names of the nodes that have it, and that run or may run the service."""

    @property
    def binds_to_one_node(self) -> bool:
        return len(self.holders) == 1 and not self.unchecked


async def missing_images(services: Iterable[Service], inspector: Inspector) -> dict[str, MissingImage]:
    """Returns them by service ID. An image that no node has is left to the checks of a deploy or update."""
    snapshot = inspector.snapshot
    eligible = {each.id: (each, _eligible(each, snapshot)) for each in services if "@" not in each.image}
    paths: dict[str, set[str]] = {}
    for service, nodes in eligible.values():
        running = _running_on(service, snapshot)
        if not running.issuperset(node.id for node in nodes):
            for id in {snapshot.node_id, *running, *(node.id for node in nodes)}:
                paths.setdefault(id, set()).add(inspect_path("images", service.image))
    answers = await query_nodes(paths, inspector.read, inspector)
    recorder = Recorder(inspector.engine)

    async def check(service: Service, nodes: Collection[Node]) -> MissingImage | None:
        path, running = inspect_path("images", service.image), _running_on(service, snapshot)
        copies = {id: image for (id, asked), image in answers.items() if asked == path}
        present = running | {id for id, image in copies.items() if image}
        outdated = _outdated(service, copies, snapshot) - running
        usable = running | (present & {node.id for node in nodes} - outdated)  # a paused node keeps its tasks
        missing = MissingImage(
            service=service,
            lacking=_names(node for node in nodes if node.id not in present and node.id in copies),
            unchecked=_names(node for node in nodes if node.id not in present and node.id not in copies),
            outdated=_names(node for node in nodes if node.id in outdated),
            holders=_names(snapshot.nodes[id] for id in usable & snapshot.nodes.keys()),
        )
        may_be_local = "/" not in service.image or _is_unpushed(copies.values())
        if not present or not (missing.lacking or missing.outdated or (missing.unchecked and may_be_local)):
            return None
        await look_up(recorder, service.image, None, _LOOKUP_TIMEOUT)
        error = recorder.unresolved.get(service.image)
        return missing if error and _cannot_pull(error, missing, may_be_local, copies.values()) else None

    results = await asyncio.gather(*(check(service, nodes) for service, nodes in eligible.values()))
    return {missing.service.id: missing for missing in results if missing is not None}


def _eligible(service: Service, snapshot: Snapshot) -> Collection[Node]:
    return placement(service, Snapshot(nodes=snapshot.nodes)).fitting


def _running_on(service: Service, snapshot: Snapshot) -> set[str]:
    tasks = relations(snapshot).tasks_of(service.id)
    return {task.node_id for task in tasks if task.is_up and task.image == service.image}


def _outdated(service: Service, copies: Mapping[str, Spec | None], snapshot: Snapshot) -> set[str]:
    managed = managed_by(service, snapshot)
    is_build = managed is not None and is_local_build(service.image, service, managed)
    return nodes_with_older_build(copies) if is_build else set()


def _names(nodes: Iterable[Node]) -> tuple[str, ...]:
    return tuple(sorted(node.name for node in nodes))


def _is_unpushed(copies: Iterable[Spec | None]) -> bool:
    """The containerd image store gives a local build a digest too, so false proves nothing."""
    images = [image for image in copies if image]
    return bool(images) and not any(image.get("RepoDigests") for image in images)


def _cannot_pull(error: BackendError, missing: MissingImage, may_be_local: bool, copies: Iterable[Spec | None]) -> bool:
    failure = LookupFailure.of(error)
    if failure is LookupFailure.DENIED:  # the service may have a login, but Docker Hub's own images need none
        return may_be_local
    if failure in _UNREACHABLE:
        return bool(missing.lacking or missing.outdated) or _is_unpushed(copies)
    return failure is LookupFailure.MISSING


def image_warnings(missing_by_service: Mapping[str, MissingImage]) -> Iterator[str]:
    """Services that lack their images on the same nodes share a warning."""
    groups: dict[tuple[tuple[str, ...], bool], list[Service]] = {}
    for missing in missing_by_service.values():
        if missing.outdated:
            name, nodes = missing.service.name, listing(missing.outdated)
            copy = command_line("dnet-tui copy-image", name)
            yield f"{name} would start an older build on {nodes}. To copy the new one: {copy}"
        if nodes_in_question := missing.lacking or missing.unchecked:
            groups.setdefault((nodes_in_question, bool(missing.lacking)), []).append(missing.service)
    for (node_names, is_known), services in sorted(groups.items(), key=lambda group: group[0]):
        first = min(services, key=lambda service: service.name)
        names, nodes = listing(sorted(service.name for service in services), 4), listing(node_names)
        images = sorted({service.image for service in services})
        subject, verb = (
            (f"the image {images[0]}", "is") if len(images) == 1 else (f"the images {listing(images, 2)}", "are")
        )
        if is_known:
            problem = f"{names} cannot start on {nodes}: {subject} {verb} not there, and cannot be pulled."
        else:
            problem = f"{names} may not start on {nodes}: {subject} cannot be pulled, and may not be there."
        remedy = "To copy it" if len(services) == 1 else "Copy each, as in"
        yield f"{problem} {remedy}: {command_line('dnet-tui copy-image', first.name)}"


async def with_missing_images(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Warns of the nodes that would reject a task that a docker command starts."""
    starting = {effect.owner for effect in compiled.effects if effect.starts_task}
    if not starting or len(inspector.snapshot.nodes) < 2:
        return compiled
    services = {service.name: service for service in inspector.snapshot.services.values()} | written_services(compiled)
    unreported = (
        services[name] for name in starting & services.keys() if services[name].image not in compiled.unresolved
    )
    missing = await missing_images(unreported, inspector)
    rejections = [
        PredictedEffect(
            Action.REJECT,
            "image",
            each.service.image,
            node=node,
            owner=each.service.name,
            certain=node in each.lacking,
            advisory=True,
        )
        for each in missing.values()
        for node in (*each.lacking, *each.unchecked, *each.outdated)
    ]
    last = max(index for index, step in enumerate(compiled.steps) if step.effects)
    steps = list(compiled.steps)
    steps[last] = replace(steps[last], effects=(*steps[last].effects, *rejections))
    warnings = (*image_warnings(missing), *compiled.warnings)
    return replace(compiled, steps=tuple(steps), warnings=warnings)
