"""Chooses the source and the targets of an image copy, and describes it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, did_you_mean, refuse
from backends.change.cli.flags import Source
from backends.change.cli.image_reference import name_and_tag, reference_error, with_tag
from backends.change.effects import Action, PredictedEffect
from backends.change.names import find_service, node_named
from backends.change.plan_summary import PlanSummary
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import not_checked, query_nodes
from backends.change.run.procedure import ProcedureVerb, Remaining
from backends.change.run.reaching import offering, reach
from backends.change.steps import ApiCall, Compiled, inspect_path
from backends.change.transfer.image import run
from backends.change.transfer.image.state import ImageCopyState, build_of
from backends.change.transfer.image.tasks import retry_advice
from backends.change.transfer.requests import CopyImage
from backends.model import Kind, Node, Service, Snapshot
from backends.model.spec import Spec, nested
from backends.model.wire import rfc3339
from backends.nodes.cluster_api import Cluster
from backends.state.constraints import matching_nodes, platform_fits, without_stop
from backends.state.deploy_tools import is_local_build, managed_by
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing, short_image, size

_SUBJECT = "SERVICE|IMAGE"
#: What each node that has answered has under the reference, by node ID.
type _Images = Mapping[str, Spec | None]


async def draft(request: CopyImage, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = inspector.snapshot
    if not snapshot.is_manager:
        raise refuse("This node is not a swarm manager", "", "connect to a manager")
    service = find_service(snapshot, request.name)
    if service is None and (problem := reference_error(request.name)):
        raise refuse(f"{request.name} is neither a service nor an image's name: {problem}", _SUBJECT)
    reference = with_tag(service.image if service else request.name)
    nodes = _wanted_nodes(request, service, snapshot)
    named = {node.id for node in nodes} if request.nodes else set()
    running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up] if service else []
    preferred = {snapshot.node_id, *(task.node_id for task in running)}

    spare = await _spare_image(inspector) or reference
    await reach(cluster, (node.id for node in nodes if named or node.availability == "active"), spare)
    with offering(cluster, spare, snapshot.nodes):
        images = await _look_up(reference, {*preferred, *(node.id for node in nodes)}, inspector)
        if not any(images[id] for id in images.keys() - named):
            images = await _look_up(reference, snapshot.nodes, inspector)
    holders = {id: image for id, image in images.items() if image}
    if not holders:
        raise _nowhere(request, service, reference, images, snapshot)
    source = _source(holders, named, preferred, snapshot)
    image = holders[source]

    if silent := [node.name for node in nodes if node.id not in images and (named or node.availability == "active")]:
        raise refuse(
            f"{listing(silent)} could not be asked for {reference}", "NODE", "try again, or name the other nodes"
        )
    warnings = list(not_checked((node.name, f"image {reference}") for node in nodes if node.id not in images))
    lacking = [node for node in nodes if node.id in images and build_of(images[node.id]) != build_of(image)]
    platform = f"{image.get('Os')}/{image.get('Architecture')}"
    targets = [node for node in lacking if platform_fits(node, (platform,))]
    if misfits := [f"{node.name} ({node.os}/{node.architecture})" for node in lacking if node not in targets]:
        problem = f"{short_image(reference)} is built for {platform}, and cannot run on {listing(misfits)}"
        if named or not (targets or all(images[node.id] for node in lacking)):
            raise refuse(problem, "NODE", "build it there, or add a constraint on node.platform.arch")
        warnings.append(f"{problem}. It is not copied there.")
    if not targets:
        return Compiled(request, (), tuple(warnings))
    _require_tag(reference, image, service, snapshot.node_name(source))

    state = ImageCopyState(
        nodes=(source, *(node.id for node in targets)),
        spare_image=spare,
        reference=reference,
        service=service.id if service else "",
        running=tuple(task.id for task in running),
        source=source,
        image_id=image["Id"],
        build=build_of(image),
        size=image.get("Size") or 0,
        targets={node.id: build_of(images[node.id]) for node in targets},
    )
    warnings += _build_warnings(state, holders, snapshot)
    calls = tuple(call for node in targets for call in _calls(state, node))
    return Compiled(request, calls, tuple(warnings), procedure=state)


def _wanted_nodes(request: CopyImage, service: Service | None, snapshot: Snapshot) -> list[Node]:
    if request.nodes:
        return [snapshot.nodes[id] for id in dict.fromkeys(node_named(snapshot, n, "NODE") for n in request.nodes)]
    allowed = matching_nodes(snapshot.nodes.values(), without_stop(service.constraints) if service else ())
    return sorted((node for node in allowed if node.state == "ready"), key=lambda node: node.name)


async def _spare_image(inspector: Inspector) -> str:
    """Returns an image for the relay task on a node that has run nothing yet, and cannot pull the one to be copied.

    That is the smallest of the services' official images, since those need no login. Deploy tools set no digest in a
    spec, so the local copy must show that it was pulled.
    """
    snapshot = inspector.snapshot
    sizes = {}
    for service in snapshot.services.values():
        image, managed = service.image, managed_by(service, snapshot)
        is_build = managed is not None and is_local_build(image, service, managed)
        if is_build or not name_and_tag(image)[0].startswith("docker.io/library/"):
            continue
        local = await inspector.read(inspect_path("images", image))
        if "@" in image or (managed is not None and nested(local, "RepoDigests")):
            sizes[image] = nested(local, "Size") or float("inf")
    return min(sorted(sizes), key=sizes.__getitem__, default="")


async def _look_up(reference: str, node_ids: Collection[str], inspector: Inspector) -> _Images:
    questions = dict.fromkeys(node_ids, (inspect_path("images", reference),))
    return {id: image for (id, _), image in (await query_nodes(questions, inspector.read, inspector)).items()}


def _nowhere(
    request: CopyImage, service: Service | None, reference: str, images: _Images, snapshot: Snapshot
) -> BadCommand:
    message = f"no node has the image {reference}"
    if silent := sorted(node.name for node in snapshot.nodes.values() if node.id not in images):
        message += f" ({listing(silent)} could not be asked)"
    similar = "" if service else did_you_mean(request.name, (each.name for each in snapshot.services.values()))
    return refuse(message, _SUBJECT, similar or "build or pull it on one node first")


def _source(holders: Mapping[str, Spec], named: set[str], preferred: set[str], snapshot: Snapshot) -> str:
    """Among the ``preferred`` nodes the newest build wins, or a task's old build would replace the one just made."""

    def rank(id: str) -> tuple[bool, bool, float, bool, str]:
        return id in named, id not in preferred, -_created(holders[id]), id != snapshot.node_id, id

    return min(holders, key=rank)


def _created(image: Spec) -> float:
    return rfc3339.parse(image.get("Created")) or 0.0


def _require_tag(reference: str, image: Spec, service: Service | None, source_name: str) -> None:
    """A loaded image has no registry digest, and gets another ID in another type of image store."""
    tag, at, _ = reference.partition("@")
    if not at and not reference.startswith("sha256:"):
        return
    tag = with_tag(tag) if at else "NAME:TAG"
    steps = [
        f"{command_line('docker tag', _short_id(image['Id']), tag)} on {source_name}",
        command_line("dnet-tui copy-image", tag),
    ]
    if service is not None:
        steps.append(command_line("docker service update --no-resolve-image --image", tag, service.name))
    message = f"a copy would not be found as {reference}, because only a tag can be copied, not a digest or an ID"
    raise refuse(message, _SUBJECT, f"let the nodes pull it, or run {', then '.join(steps)}")


def _build_warnings(state: ImageCopyState, holders: Mapping[str, Spec], snapshot: Snapshot) -> Iterator[str]:
    replaced = [id for id, build in state.targets.items() if build]
    newer = [id for id in replaced if _created(holders[id]) > _created(holders[state.source])]
    for which, ids in (("a newer", newer), ("another", [id for id in replaced if id not in newer])):
        if names := listing([snapshot.node_name(id) for id in ids], len(ids)):
            yield (
                f"{state.reference} is {which} build on {names}. The tag moves to the build from "
                f"{snapshot.node_name(state.source)}, for every container that starts there later."
            )


def _short_id(image_id: str) -> str:
    return image_id.removeprefix("sha256:")[:12]


def _calls(state: ImageCopyState, node: Node) -> tuple[ApiCall, ApiCall]:
    actions = (Action.UNTAG, Action.TAG) if state.targets[node.id] else (Action.TAG,)
    effects = tuple(PredictedEffect(action, "image", state.reference, node=node.name) for action in actions)
    return ApiCall("POST", "/images/load"), replace(run.tag_call(state.image_id, state.reference), effects=effects)


def summary(request: CopyImage, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    service = find_service(snapshot, request.name)
    title = f"Copy the image {'of ' * bool(service)}{request.name}"
    state = compiled.state(ImageCopyState) if compiled else None
    if state is None:
        which = "named" if request.nodes else "suitable"
        advice = retry_advice(service, relations(snapshot).tasks_of(service.id), snapshot) if service else ""
        unchanged = f"No {which} node lacks the image; nothing changes. {advice}".strip()
        return PlanSummary(title, (unchanged,) if compiled else ())
    names = listing([snapshot.node_name(id) for id in state.targets], len(state.targets))
    build = f"{_short_id(state.image_id)}, {size(state.size)} to transfer"
    main = f"Copies {state.reference} ({build}) from {snapshot.node_name(state.source)} to {names}. Nothing restarts."
    check = "creates a container from each copy, and removes it without starting it"
    return PlanSummary(title, (main,), facts=(("check", check), ("on error", "complete copies stay")))


def remaining(state: ImageCopyState, undo: bool) -> Remaining:
    if undo:
        return Remaining((f"Copies {state.reference} to no further node. Complete copies stay.",))
    return Remaining((f"Copies {state.reference} to the remaining nodes. Nothing restarts.",))


COPY_IMAGE = ProcedureVerb(
    CopyImage,
    plan=summary,
    sources=(Source.SERVICE, Source.NODE),
    needs=frozenset({Kind.SERVICE, Kind.TASK}),
    state=ImageCopyState,
    draft=draft,
    procedure=run.procedure,
    remaining=remaining,
    finishes_after_undo=True,
)
