"""Selects the images to remove in ``docker image prune``.

An image is kept if a service uses it, or would use it after a rollback.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.change import pruning
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.image_reference import with_tag
from backends.change.image.removal import ImageStore, container_users, own_images, repository, uses_containerd
from backends.change.image.requests import ImagePrune
from backends.change.steps import ApiCall, Lookup, Recorder, filters, image_segments, query
from backends.model import Image, Snapshot
from backends.model.spec import nested
from backends.state.grouping import Memo
from backends.util.wording import listing

ServiceImages = Mapping[str, Sequence[tuple[str, bool]]]
"""Maps an image's tag, digest or short ID to the services that use the image.

Each service is a (name, ``previous``) pair. ``previous`` is true if the image is in the service's ``PreviousSpec``,
that is, if a rollback would need it.
"""

_ID = re.compile(r"(?:sha256:)?([0-9a-f]{12,64})")


@dataclass(frozen=True, slots=True)
class ImagePruning:
    removed: tuple[Image, ...]
    """The images to remove: children before their parents, otherwise largest first."""
    references: tuple[str, ...]
    """The tags, digests and image IDs to pass to ``DELETE /images/…``, in order."""
    kept: tuple[tuple[Image, str], ...]
    """The images that match the prune's flags but must be kept, each with the reason, such as ``a rollback of web needs
    it``.
    """


def service_images(snapshot: Snapshot) -> ServiceImages:
    """Maps each image reference to the services that use the image.

    A service also counts if only its previous spec has the image, because a rollback would need that image.
    """
    return _SERVICE_IMAGES.get(snapshot, (snapshot.services,), lambda: _service_images(snapshot))


_SERVICE_IMAGES: Memo[ServiceImages] = Memo()


def _service_images(snapshot: Snapshot) -> ServiceImages:
    index: dict[str, list[tuple[str, bool]]] = {}
    for service in snapshot.services.values():
        for reference, previous in ((service.image, False), (service.previous_image, True)):
            for key in _keys(reference):
                index.setdefault(key, []).append((service.name, previous))
    return index


def _keys(reference: str) -> set[str]:
    """Returns the keys under which an image reference is indexed, in order to find the services that use the image.

    One key is ``name:tag``. The other is the first 12 hex digits of the digest or image ID. Digests and image IDs are
    treated alike, because the containerd image store uses digests as IDs.
    """
    name, _, digest = with_tag(reference).partition("@")
    hexadecimal = _ID.fullmatch(digest or reference)
    return {name if name != repository(name) else "", hexadecimal[1][:12] if hexadecimal else digest} - {""}


def reason_to_keep(image: Image, specs: ServiceImages) -> str:
    """Returns a message that says which services need ``image``, or an empty string if no service needs it.

    A service needs the image in its current spec, and also the image that a rollback would return to. ``specs`` maps
    image references to services. Containers are not checked.
    """
    keys = {key for reference in (image.image_id, *image.tags, *image.digests) for key in _keys(reference)}
    users = sorted({user for key in keys for user in specs.get(key, ())})
    if current := [name for name, previous in users if not previous]:
        return f"service {current[0]} uses it" if len(current) == 1 else f"services {listing(current)} use it"
    return f"a rollback of {listing([name for name, _ in users])} needs it" if users else ""


def image_pruning(request: ImagePrune, snapshot: Snapshot) -> ImagePruning:
    """Determines which images the ``image prune`` command removes and which it keeps.

    Unlike Docker's own prune, dnet-tui never removes a tag from an image that it keeps.
    """
    store = ImageStore(snapshot, prune_parents=_prunes_parents(request, snapshot))
    specs, mounted = service_images(snapshot), _mounted(snapshot, store)
    removed, references, kept = list[Image](), list[str](), list[tuple[Image, str]]()
    for image in sorted(selected(request, snapshot), key=lambda image: (-len(image.ancestors), -image.size)):
        id = image.image_id
        if id in mounted or any(container_users(image, snapshot)):
            continue
        children = store.describe_children(id)
        if reason := reason_to_keep(image, specs) or (children and f"it {children}"):
            kept.append((image, reason))
            continue
        removed.append(image)
        while id in store.names:
            references.append(next(iter(store.names[id]), id))
            if store.remove(references[-1]):
                break
    return ImagePruning(tuple(removed), tuple(references), tuple(kept))


def selected(request: ImagePrune, snapshot: Snapshot) -> list[Image]:
    """Returns the images that match the flags and filters of ``docker image prune``, whether or not they are in use."""
    images = filter(pruning.matcher(request, snapshot), own_images(snapshot))
    prune_all, containerd = request.options.flag("all"), uses_containerd(snapshot)
    if not containerd:
        bases = {id for image in own_images(snapshot) for id in image.ancestors}
        return [image for image in images if prune_all or not (image.tags or image.image_id in bases)]
    keys = [key for label in request.filters.get("label!", ()) for key in request.required_keys(label, snapshot)]
    return [
        image
        for image in images
        if (prune_all or not (image.tags or image.digests)) and all(key in image.labels for key in keys)
    ]


def _mounted(snapshot: Snapshot, store: ImageStore) -> set[str]:
    """Returns the IDs of the images that containers mount with ``--mount type=image``."""
    own = (container for container in snapshot.containers.values() if container.node_id in ("", snapshot.node_id))
    return {store.resolve(mount.name)[0] for container in own for mount in container.mounts if mount.type == "image"}


def _prunes_parents(request: ImagePrune, snapshot: Snapshot) -> bool:
    """Returns whether ``image prune`` should also remove the untagged parent images of each image that it removes.

    This is false if ``--filter`` is used with the containerd image store. Docker then removes only parents that match
    the filter too, and dnet-tui cannot check whether they do.
    """
    return not (request.filters and uses_containerd(snapshot))


def steps(request: ImagePrune, snapshot: Snapshot) -> tuple[ApiCall, ...]:
    """Returns the ``DELETE`` calls that carry out ``docker image prune``.

    Each call removes one tag or digest. An image that has neither is removed by its ID.
    """
    tail = "" if _prunes_parents(request, snapshot) else query(noprune="1")
    return tuple(
        ApiCall("DELETE", f"/images/{image_segments(reference)}{tail}", missing_ok=True)
        for reference in image_pruning(request, snapshot).references
    )


def needs_engine(request: ImagePrune, snapshot: Snapshot) -> bool:
    """Returns whether the engine must be queried to find the images that match ``docker image prune --filter``.

    This is the case for the ``until`` filter when the engine uses the containerd image store.
    """
    return "until" in request.filters and uses_containerd(snapshot)


async def fetch_inputs(
    request: ImagePrune, snapshot: Snapshot, lookup: Lookup, env: CommandEnvironment
) -> tuple[ImagePrune, Snapshot]:
    """Fetches the data needed to work out which images ``docker image prune`` will delete.

    With the containerd image store, also asks the engine which images match ``--filter until=…``. Images that do not
    match get ``created=None`` in the returned snapshot, so that dnet-tui's own filtering skips them too.
    """
    request, snapshot = await pruning.fetch_inputs(request, snapshot, lookup, env)
    if not needs_engine(request, snapshot):
        return request, snapshot
    listed = await Recorder(lookup).list(f"/images/json{query(filters=filters(until=[*request.filters['until']]))}")
    old = {nested(item, "Id"): set(nested(item, "RepoTags") or ()) for item in listed}
    too_new = {
        image.id: changed(image, created=None)
        for image in own_images(snapshot)
        if image.image_id not in old or not old[image.image_id].issuperset(image.tags)
    }
    return request, replace(snapshot, images=MappingProxyType({**snapshot.images, **too_new}))
