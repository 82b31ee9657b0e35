"""Describes the effects of ``docker image`` commands, such as the disk space freed, and builds their undo commands."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import Miss
from backends.change.cli.image_reference import registry_of, with_tag
from backends.change.cli.platforms import canonical_platform, platform_name
from backends.change.diagnostic import Diagnostic, error
from backends.change.image.prune import image_pruning, reason_to_keep, service_images
from backends.change.image.removal import (
    NO_SUCH_IMAGE,
    ImageRemoval,
    ImageStore,
    can_be_pulled,
    container_users,
    image_removal,
    own_images,
    pull_reference,
    repository,
    uses_containerd,
)
from backends.change.image.requests import BuilderPrune, ImagePrune, ImagePull, ImageRemove, ImageTag
from backends.change.names import find_image
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.steps import Compiled, Lookup
from backends.change.verb import CheckContext
from backends.model import Image, Kind, Snapshot
from backends.model.spec import nested
from backends.util.quoting import command_line
from backends.util.wording import listing, plural, size


def on_node(snapshot: Snapshot) -> str:
    """Returns a suffix that names the node on which an image command runs, such as ``" on worker-1"``.

    The suffix is empty unless the swarm has several nodes.
    """
    return f" on {snapshot.node_name(snapshot.node_id)}" if len(snapshot.nodes) > 1 else ""


def pull(request: ImagePull, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    name, existing = with_tag(request.name), find_image(snapshot, request.name)
    present = existing is not None and "@" not in request.name
    line = f"{request.node or snapshot.node_name(snapshot.node_id) or 'The engine'} pulls it from {registry_of(name)}."
    if present:
        line = (
            "Already present. If the registry has a different image with this tag, the local tag moves to that image; "
            "running containers are not affected."
        )
    return PlanSummary(f"Pull {name}{on_node(snapshot)}", (line,), action="Pull")


def undo_pull(request: ImagePull, compiled: Compiled, snapshot: Snapshot) -> Undo:
    if request.options.flag("all-tags") or find_image(snapshot, request.name) is not None:
        return Undo.impossible("the tag already existed, possibly with other content")
    # The pull may merely tag an image that was pulled by digest, and removing the last tag removes the image.
    pinned = (image for image in own_images(snapshot) if all("@" in name for name in image.tags))
    if any(repository(digest) == repository(with_tag(request.name)) for image in pinned for digest in image.digests):
        return Undo.impossible("the image may already be on the node, untagged, so removing it is not safe")
    return Undo(ImageRemove(names=(with_tag(request.name),)))


def tag(request: ImageTag, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    target = with_tag(request.target)
    before, source = find_image(snapshot, target), find_image(snapshot, request.source)
    lines = [f"{request.source} gets the additional tag {target}."]
    if before is not None and source is not None and before.image_id != source.image_id:
        rest = [name for name in before.tags if name != target]
        lines.append(
            f"Another image loses that tag and {f'remains as {listing(rest)}' if rest else 'becomes untagged'}."
        )
    return PlanSummary(f"Tag {request.source} as {target}{on_node(snapshot)}", tuple(lines), action="Tag")


def undo_tag(request: ImageTag, compiled: Compiled, snapshot: Snapshot) -> Undo:
    before = find_image(snapshot, request.target)
    source = find_image(snapshot, request.source)
    if before is None and source is not None and all("@" in name for name in source.tags):
        return Undo.impossible("removing the image's only tag could remove the image")
    if before is None:
        return Undo(ImageRemove(names=(with_tag(request.target),)))
    return Undo(ImageTag(source=before.image_id, target=with_tag(request.target)))


def _variants(request: ImageRemove, snapshot: Snapshot) -> str:
    """Returns the ``--platform`` values of ``docker rmi`` as text, such as ``linux/amd64 and linux/arm64``.

    Returns an empty string unless the engine uses the containerd image store. The classic image store has one platform
    per image, so it always removes the whole image.
    """
    return listing(request.platforms) if uses_containerd(snapshot) else ""


def _removal(request: ImageRemove, snapshot: Snapshot) -> ImageRemoval:
    force, prune_parents = request.options.flag("force"), not request.options.flag("no-prune")
    return image_removal(request.names, snapshot, force=force, prune_parents=prune_parents)


def _losing_names(removal: ImageRemoval, snapshot: Snapshot) -> list[Image]:
    """Returns the images that a ``docker rmi`` command would untag but not delete."""
    return [
        image
        for image in own_images(snapshot)
        if image not in removal.deleted and (image.image_id in removal.kept or set(image.tags) & set(removal.untagged))
    ]


def _freed(deleted: Sequence[Image], snapshot: Snapshot) -> str:
    """Returns a message about the disk space that deleting the images would free.

    The amount is an upper bound, because the engine's image list does not show which layers are shared.
    """
    images = {image.image_id: image for image in own_images(snapshot)}
    deleted_ids = {image.image_id for image in deleted}
    bases = {id for image in images.values() if image.image_id not in deleted_ids for id in image.ancestors}
    total = 0
    for image in deleted:
        if image.image_id not in bases and not any(container_users(image, snapshot)):
            inherited = next((images[id].size for id in image.ancestors if id in images), 0)
            total += image.size - inherited if inherited <= image.size else image.size
    if not total:
        return "Frees almost no space: other images or containers still use the layers."
    return f"Frees at most {size(total)}: layers shared with other images are kept."


def remove(request: ImageRemove, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Remove image {listing(request.names)}{on_node(snapshot)}"
    if _variants(request, snapshot):
        return _remove_platforms(title, request, snapshot)
    removal = _removal(request, snapshot)
    lines = [f"Removes the image only if its platform is {request.platforms[0]}."] if request.platforms else []
    for image in _losing_names(removal, snapshot):
        names = [name for name in image.tags if name in removal.untagged] or [image.name]
        lost = f"references {listing(names)} are" if names[1:] else f"reference {names[0]} is"
        if reason := removal.kept.get(image.image_id):
            lines.append(f"Only the {lost} removed, and no space is freed: the image {reason}.")
        else:
            rest = [name for name in image.tags if name not in removal.untagged] or image.digests
            lines.append(f"The image remains as {listing(rest)}: only the {lost} removed.")
    listed = [image for image in removal.deleted if image.id in snapshot.images]
    specs = service_images(snapshot)
    for image in listed:
        lines.append(f"Removes {image.name}: {reason_to_keep(image, specs) or 'no service uses it'}.")
        if len(image.tags) > 1:
            lines.append(f"{command_line('docker rmi', image.tags[-1])} would remove only that tag.")
        if not can_be_pulled(image, snapshot):
            lines.append(_no_registry(image))
    if intermediate := len(removal.deleted) - len(listed):
        lines.append(f"Also removes {plural(intermediate, 'untagged parent image')}.")
    if listed:
        lines.append(_freed(listed, snapshot))
    return PlanSummary(title, tuple(dict.fromkeys(lines)), action="Remove")


def _remove_platforms(title: str, request: ImageRemove, snapshot: Snapshot) -> PlanSummary:
    images = _named_images(request, snapshot)
    if not images and (Kind.IMAGE, snapshot.node_id) in snapshot.listed_on:
        return PlanSummary(title, (), action="Remove")
    variants, platforms = _variants(request, snapshot), set(map(platform_name, request.platforms))
    lines = (
        f"Removes the image data for {variants}, also from other images that share it. The tags are kept.",
        "Containers of that platform cannot be created until it is pulled or built again.",
    )
    notes, specs = list[str](), service_images(snapshot)
    for image in images.values():
        if image.platforms and platforms.issuperset(image.platforms):
            users = " and ".join(filter(None, container_users(image, snapshot)))
            reason = reason_to_keep(image, specs) if not users else f"it is the image of {users}"
            notes.append(f"{image.name} has no other platform: it stays listed, but cannot be run.")
            notes += [f"{image.name} is still needed: {reason}."] if reason else []
            notes += [] if can_be_pulled(image, snapshot) else [_no_registry(image)]
    return PlanSummary(title, lines, cautions=tuple(dict.fromkeys(notes)), action="Remove")


def _named_images(request: ImageRemove, snapshot: Snapshot) -> dict[str, Image]:
    """Maps each image name or ID given to ``docker rmi`` to the matching image on the target node."""
    store, images = ImageStore(snapshot), {image.image_id: image for image in own_images(snapshot)}
    return {name: images[id] for name in request.names if (id := store.resolve(name)[0]) in images}


async def read_platforms(
    request: ImageRemove, snapshot: Snapshot, lookup: Lookup, env: CommandEnvironment
) -> tuple[ImageRemove, Snapshot]:
    """Looks up which platforms are stored for each image named in ``docker rmi --platform``.

    Each image is inspected, because the engine's image list omits platforms. Returns the unchanged request, and a copy
    of ``snapshot`` that includes the platforms.
    """
    images = dict(snapshot.images)
    for image in _named_images(request, snapshot).values() if _variants(request, snapshot) else ():
        details = await lookup.call("GET", f"/images/{image.image_id}/json?manifests=1")
        present = (item for item in nested(details, "Manifests") or () if item.get("Available"))
        platforms = filter(None, (nested(item, "ImageData", "Platform") for item in present))
        images[image.id] = changed(image, platforms=tuple(dict.fromkeys(map(canonical_platform, platforms))))
    return request, replace(snapshot, images=MappingProxyType(images))


def _no_registry(image: Image) -> str:
    if image.digests:
        return "This engine does not report whether it was pulled or built here, so it may not be in any registry."
    return f"It {'was built or loaded here' if image.tags else 'is untagged'}, so it may not be in any registry."


def undo_remove(request: ImageRemove, compiled: Compiled, snapshot: Snapshot) -> Undo:
    if _variants(request, snapshot):
        return Undo.impossible("each platform has to be pulled or built again")
    removal = _removal(request, snapshot)
    untagged = _losing_names(removal, snapshot)
    deleted = [image for image in removal.deleted if image.id in snapshot.images]
    if not deleted and not untagged:
        return Undo()
    if not deleted:
        if len(removal.untagged) == len(untagged) == 1 and "@" not in removal.untagged[0]:
            return Undo(ImageTag(source=untagged[0].image_id, target=removal.untagged[0]))
        return Undo(note="no single command: docker tag restores a tag")
    if untagged or len(deleted) > 1:
        return Undo.impossible("each has to be pulled or built again")
    source = pull_reference(deleted[0], snapshot)
    if not source:
        return Undo.impossible("it has to be built or loaded again, unless a registry has it")
    others = [name for name in deleted[0].tags if name != source]
    without = f", but does not restore {listing(others)}" if others else ""
    return Undo(ImagePull(name=source), f"pulls the registry's current version{without}")


def check_remove(request: ImageRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    force = request.options.flag("force")
    variants = _variants(request, snapshot)
    if variants and not force:
        yield error("This platform variant would be removed from all images that share it.", "platform", "add --force")
    elif not variants and len(request.platforms) > 1:
        yield error("multiple platforms are not supported by the classic image store", "platform", "specify one")
    if variants:
        # If a platform is missing, the engine would still remove those listed before it, and only then fail.
        for text, image in _named_images(request, snapshot).items():
            present = image.platforms
            if present is not None and (missing := [p for p in request.platforms if platform_name(p) not in present]):
                suggestion = f"it has {listing(present, 10)}" if present else "remove it without --platform"
                yield error(f"{text} has no variant for {listing(missing)}.", "platform", suggestion)
        return
    forced = image_removal(request.names, snapshot, force=True)
    for text, reason in _removal(request, snapshot).refused.items():
        if reason == NO_SUCH_IMAGE:
            if (Kind.IMAGE, snapshot.node_id) in snapshot.listed_on and not force:
                yield Diagnostic(f"No such image{on_node(snapshot)}: {text}", "IMAGE", miss=Miss.UNKNOWN)
            continue
        # --force can untag an image that is in use, but that removes nothing.
        force_helps = text not in forced.refused and not forced.kept
        yield error(f"{text} {reason}.", "IMAGE", "remove them, or add --force" if force_helps else "remove them first")


def prune(request: ImagePrune, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    pruning = image_pruning(request, snapshot)
    removed = pruning.removed
    asides = tuple(f"Removes {image.name} ({size(image.size)})." for image in removed)
    lines = [_freed(removed, snapshot) if removed else "Nothing to remove.", *asides]
    lines += [f"Keeps {image.name}: {reason}." for image, reason in pruning.kept]
    services_unknown = removed and snapshot.in_swarm and Kind.SERVICE not in snapshot.listed
    notes = (
        ("Services cannot be listed on this node, so an image needed for a service rollback may be removed.",)
        if services_unknown
        else ()
    )
    title = f"Remove {plural(len(removed), 'unused image')}{on_node(snapshot)}"
    return PlanSummary(title, tuple(lines), cautions=notes, asides=asides)


def prune_builds(request: BuilderPrune, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    scope = (
        "all build cache that no running build uses"
        if request.options.flag("all")
        else "build cache that no build or image uses"
    )
    applied = [f"{name}={values[0]}" for name, values in request.filters.items() if name not in ("label", "label!")]
    lines = [
        f"Removes {scope}{f', if it matches {listing(applied, 10)}' if applied else ''}. The next build may be slower."
    ]
    if keep := request.options.text("keep-storage"):
        lines.append(f"Stops when the cache is down to {keep}.")
    ignored = {"label", "label!"} & request.filters.keys()
    notes = (
        ("Build cache has no labels: the engine ignores label filters, so they protect nothing.",) if ignored else ()
    )
    return PlanSummary(f"Remove unused build cache{on_node(snapshot)}", tuple(lines), cautions=notes)
