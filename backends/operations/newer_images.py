"""Checks, through the engine, whether registries have newer images for the tags in use."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import dataclass

from backends.change.cli.credentials import registry_auth
from backends.change.cli.flag_error import BadCommand
from backends.change.cli.image_reference import registry_of, with_tag
from backends.change.image.removal import registry_digests, repository
from backends.change.steps import image_segments, segment
from backends.model import Container, Image, Service
from backends.model.api import Json
from backends.model.service import is_pinned
from backends.model.spec import nested
from backends.nodes.cluster_api import Cluster
from backends.util.errors import BackendError
from backends.util.wording import short_image

#: Registry timeout in seconds, and the number of concurrent requests.
_TIMEOUT, _CONCURRENCY = 20.0, 6


@dataclass(frozen=True, slots=True)
class ImageComparison:
    """Result of checking whether the registry has a newer version of an image in use."""

    name: str
    """Name of the service or container, or the tag of an image."""
    image: str
    """Image reference, including the tag."""
    newer: bool = False
    problem: str = ""
    """A short reason why the image could not be compared with the registry; empty if it was compared."""


async def compare(cluster: Cluster, objects: Collection[Service | Container | Image]) -> tuple[ImageComparison, ...]:
    """Compares the images in use with the images that their tags currently point to in the registries."""
    gate = asyncio.Semaphore(_CONCURRENCY)
    lookups: dict[str, asyncio.Task[str]] = {}  # one for each tag, because registries count them

    async def compare_one(obj: Service | Container | Image) -> ImageComparison:
        name = (obj.moving_tag or obj.name) if isinstance(obj, Image) else obj.name
        image = with_tag(short_image(name if isinstance(obj, Image) else obj.image))
        try:
            async with gate:
                used, problem = await _digests(cluster, obj, image)
                if not used:
                    return ImageComparison(name, image, problem=problem)
                if image not in lookups:
                    lookups[image] = asyncio.create_task(_registry_digest(cluster, image))
                return ImageComparison(name, image, newer=await lookups[image] not in used)
        except BadCommand as error:
            return ImageComparison(name, image, problem=error.errors[0].message.rstrip("."))
        except BackendError as error:
            return ImageComparison(name, image, problem=str(error).rstrip("."))

    return tuple(await asyncio.gather(*map(compare_one, objects)))


async def _digests(cluster: Cluster, obj: Service | Container | Image, name: str) -> tuple[set[str], str]:
    """Returns (registry digests of the image that ``obj`` uses, message to show if no digest was found).

    ``name`` is the image reference, such as ``nginx:1.27``. Digests from other repositories are ignored.
    """
    if isinstance(obj, Service):
        if is_pinned(obj.image, {}):
            return set(), "its image has no tag to look up"
        return {obj.image.partition("@")[2]} - {""}, "it was deployed without a digest to compare with the registry's"
    engine = await cluster.engine_at(obj.node_id)
    details = await engine.call("GET", f"/images/{segment(obj.image_id)}/json?manifests=1")
    image = Image(
        image_id=obj.image_id,
        tags=tuple(map(str, nested(details, "RepoTags") or ())),
        digests=tuple(map(str, nested(details, "RepoDigests") or ())),
    )
    proven = registry_digests(image, cluster.snapshot)
    digests = {text.partition("@")[2] for text in proven if repository(text) == repository(name)}
    in_containerd = nested(details, "Descriptor") or any(text.endswith(f"@{image.image_id}") for text in image.digests)
    if digests or not in_containerd:
        return digests, "its image is not from a registry"
    digests = {image.image_id} if _may_query_registry(details, image, name) else set()
    return digests, "its image may be a local build, so no registry was queried"


def _may_query_registry(details: Json, image: Image, name: str) -> bool:
    """Returns whether an image can be looked up in its registry without leaking a private name.

    For example, the name of a locally built ``myapp`` must not be sent to Docker Hub. So a Docker Hub image is looked
    up only if there is evidence that it was pulled. A digest is no such evidence, because containerd gives built images
    a digest too.
    """
    pulls = nested(details, "Identity", "Pull") or ()
    if repository(name) in {repository(with_tag(str(nested(pull, "Repository")))) for pull in pulls}:
        return True
    if registry_of(name) != "docker.io":
        return True
    # If some platforms of a multi-platform image are missing locally, the image must have been pulled, not built.
    partial = any(nested(manifest, "Available") is False for manifest in nested(details, "Manifests") or ())
    return partial and not pulls and set(map(repository, image.tags)) <= {repository(name)}


async def _registry_digest(cluster: Cluster, image: str) -> str:
    """Returns the digest that a tag currently points to."""
    headers = {"X-Registry-Auth": await asyncio.to_thread(registry_auth, image)}
    path = f"/distribution/{image_segments(image)}/json"
    return str(
        nested(await cluster.engine.call("GET", path, headers=headers, timeout=_TIMEOUT), "Descriptor", "digest")
    )
