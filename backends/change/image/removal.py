"""Predicts what ``docker rmi`` removes, and whether a removed image can be pulled again.

Supports both the classic and the containerd image store. Does no I/O.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from backends.change.cli.image_reference import with_tag
from backends.model import RUNNING, Image, RelayService, Snapshot, Volume
from backends.model.guard import GuardService
from backends.state.relations import relations
from backends.util.wording import listing

NO_SUCH_IMAGE = "does not exist"


@dataclass(frozen=True, slots=True)
class ImageRemoval:
    untagged: tuple[str, ...]
    """The tags that would be removed, such as ``nginx:1.27``."""
    deleted: tuple[Image, ...]
    """The images that would be deleted. Intermediate (untagged parent) images are not in the engine's image list, so
    only their ID and node are filled in.
    """
    refused: Mapping[str, str]
    """Maps each image reference that the engine would refuse to remove to the reason, such as ``is used by web.1``."""
    kept: Mapping[str, str]
    """The images that would lose their last tag but not be deleted. Maps each image's ID to the reason, such as ``is
    used by web.1``.
    """


def image_removal(
    references: Sequence[str], snapshot: Snapshot, *, force: bool = False, prune_parents: bool = True
) -> ImageRemoval:
    """Predicts the effect of running ``docker rmi`` with the images in ``references``, on the node that dnet-tui is
    connected to.

    As with ``docker rmi``, an image that cannot be removed does not stop the remaining ones from being removed.
    """
    store = ImageStore(snapshot, force=force, prune_parents=prune_parents)
    refused = {reference: reason for reference in references if (reason := store.remove(reference))}
    return ImageRemoval(tuple(store.untagged), tuple(store.deleted), refused, store.kept)


def can_be_pulled(image: Image, snapshot: Snapshot) -> bool:
    """Returns whether the image is known to come from a registry, so that it can probably be pulled again."""
    return bool(registry_digests(image, snapshot))


def registry_digests(image: Image, snapshot: Snapshot) -> list[str]:
    """Returns the image's digests, such as ``nginx@sha256:...``, that are known to come from a registry."""
    # The containerd store gives every named image a digest, which is its ID. That says nothing about a registry.
    pulled = [digest for digest in image.digests if _digest(digest) != image.image_id]
    specs = (name for service in snapshot.services.values() for name in (service.image, service.previous_image))
    pinned = [with_tag(name) for name in specs if _digest(name) == image.image_id]
    return [*pulled, *(name for name in image.tags if "@" in name), *pinned]


def pull_reference(image: Image, snapshot: Snapshot) -> str:
    """Returns a reference with which ``image`` can be pulled again: a tag if possible, otherwise a digest.

    Returns an empty string if no registry is known to have the image.
    """
    proven = registry_digests(image, snapshot)
    repositories = set(map(repository, proven))
    return next((tag for tag in image.tags if repository(tag) in repositories), proven[0] if proven else "")


def own_images(snapshot: Snapshot) -> list[Image]:
    """Returns the images stored on the node that dnet-tui is connected to, omitting those on other nodes."""
    return [image for image in snapshot.images.values() if image.node_id in ("", snapshot.node_id)]


def uses_containerd(snapshot: Snapshot) -> bool:
    return snapshot.engine is not None and snapshot.engine.containerd_store


def container_users(resource: Image | Volume, snapshot: Snapshot) -> tuple[str, str]:
    """Returns two strings for display: the names of the running containers that use an image or volume, and the names
    of the stopped ones.
    """
    index = relations(snapshot)
    if isinstance(resource, Image):
        users = tuple(c for c in index.containers_on(resource.node_id) if c.image_id == resource.image_id)
    else:
        users = index.users(resource.key).containers
    running, stopped = list[str](), list[str]()
    for container in users:
        task = snapshot.tasks.get(container.task_id)
        unnamed = container.name.rpartition(".")[0] if container.task_id else container.name
        name = index.task_name(task) if task is not None else unnamed
        (running if container.state in RUNNING else stopped).append(name or container.id[:12])
    if not running and isinstance(resource, Image):
        if _is_used_by(snapshot.relays.values(), resource):
            running.append("dnet-tui's relay service (:unlink removes it)")
        if _is_used_by(snapshot.guard_services.values(), resource):
            running.append("the guard of a stopped service's volume")
    return listing(running), listing(stopped)


def _is_used_by(services: Iterable[RelayService | GuardService], image: Image) -> bool:
    """Returns whether ``image`` is in use by one of dnet-tui's own services, whose containers are not listed."""
    references = [service.image for service in services if service.node_id == image.node_id]
    return any(
        (_digest(name) or name) in (image.image_id, *map(_digest, image.digests))
        or (not _digest(name) and with_tag(name) in image.tags)
        for name in references
    )


def repository(reference: str) -> str:
    """Returns the reference without its tag and digest."""
    name = reference.partition("@")[0]
    return name.removesuffix(f":{_tag(name)}")


def _tag(reference: str) -> str:
    return reference.partition("@")[0].rpartition("/")[2].partition(":")[2]


def _digest(reference: str) -> str:
    return reference.partition("@")[2]


class ImageStore:
    """A model of one engine's images and tags, used to predict what removing an image or tag will delete."""

    def __init__(self, snapshot: Snapshot, *, force: bool = False, prune_parents: bool = True) -> None:
        self._snapshot, self._force, self._prune_parents = snapshot, force, prune_parents
        self._containerd = uses_containerd(snapshot)
        self._images = {image.image_id: image for image in own_images(snapshot)}
        self._parents: dict[str, str] = {}
        self._children: dict[str, set[str]] = {}
        for image in list(self._images.values()):
            for child, parent in pairwise((image.image_id, *image.ancestors)):
                self._parents[child] = parent
                self._children.setdefault(parent, set()).add(child)
                self._images.setdefault(parent, Image(image_id=parent, node_id=image.node_id))
        #: The tags and digests that each image still has, by image ID. The containerd image store derives an image's
        #: digests instead of storing them, so they are left out.
        self.names = {
            id: [*image.tags, *(() if self._containerd else image.digests)] for id, image in self._images.items()
        }
        self.untagged: list[str] = []
        self.deleted: list[Image] = []
        self.kept: dict[str, str] = {}

    def remove(self, reference: str) -> str:
        """Simulates ``docker rmi`` for one image name or ID. Returns the reason why the engine would refuse, or an
        empty string if it would succeed.
        """
        image_id, name = self.resolve(reference)
        if not image_id:
            return NO_SUCH_IMAGE
        return self._remove_containerd(image_id, name) if self._containerd else self._remove_classic(image_id, name)

    def resolve(self, reference: str) -> tuple[str, str]:
        """Looks up an image reference and returns (image ID, normalized name).

        The name is empty if the reference is an ID; both are empty if no image matches.
        """
        name = with_tag(reference)
        digest = _digest(name)
        if digest and not self._containerd:
            name = f"{repository(name)}@{digest}"
        for image_id, names in self.names.items():
            if name in names or (digest == image_id and self._same_references(name, names)):
                return image_id, name
        prefix = f"sha256:{reference.removeprefix('sha256:')}"
        matches = [image_id for image_id in self.names if image_id.startswith(prefix)]
        return (matches[0] if len(matches) == 1 else ""), ""

    def _remove_classic(self, image_id: str, name: str) -> str:
        names = self.names[image_id]
        tags = [other for other in names if "@" not in other]
        single = len(tags) <= 1 and len(set(map(repository, names))) <= 1
        if not name:
            reason = self._in_use(image_id, self._force) or self.describe_children(image_id)
            if reason or not (single or self._force):
                return reason or self._several_names_error(image_id)
            self._untag(image_id, names)
        else:
            if single and not self._force and (reason := self._in_use(image_id)):
                return reason
            self._untag(image_id, [name])
            # A repository's digests are removed with its last tag.
            siblings = [other for other in names if repository(other) == repository(name)]
            if "@" not in name and all("@" in other for other in siblings):
                self._untag(image_id, siblings)
            if names:
                return ""
            if reason := self._in_use(image_id, self._force) or self.describe_children(image_id):
                self.kept[image_id] = reason
                return ""
        self._delete(image_id)
        for parent in self._unnamed_parents(image_id):
            if self.describe_children(parent):
                break
            self._delete(parent)
        return ""

    def _remove_containerd(self, image_id: str, name: str) -> str:
        names = self.names[image_id]
        same = self._same_references(name or next(iter(names), ""), names)
        if name and len(same) < len(names):
            self._untag(image_id, same)
            return ""
        if name in names and self._force and (reason := self._in_use(image_id)):
            self._untag(image_id, [name])
            self.kept |= {} if names else {image_id: reason}
            return ""
        if reason := self._in_use(image_id, self._force):
            return reason
        if len(same) < len(names) and not self._force:
            return self._several_names_error(image_id)
        count = len(names)
        self._untag(image_id, names)
        if count == 1 and name and not self._force and (reason := self.describe_children(image_id)):
            self.kept[image_id] = reason
        else:
            self._delete(image_id)
        for parent in self._unnamed_parents(image_id) if count <= 1 and self._has_all_ancestors(image_id) else ():
            self._delete(parent)
        return ""

    @staticmethod
    def _same_references(name: str, names: Sequence[str]) -> list[str]:
        """Returns the tags and digests that ``docker rmi`` removes from an image in the containerd image store.

        ``name`` is the argument of ``docker rmi``. ``names`` holds all tags and digests of the image.
        """
        siblings = [other for other in names if repository(other) == repository(name)]
        if not _tag(name) or all(_tag(other) in ("", _tag(name)) for other in siblings):
            return siblings
        return [other for other in siblings if _tag(other) == _tag(name)]

    def _has_all_ancestors(self, image_id: str) -> bool:
        image = self._images[image_id]
        return not image.ancestor_missing and all(id in self.names for id in image.ancestors)

    def _unnamed_parents(self, image_id: str) -> Iterable[str]:
        while self._prune_parents and (image_id := self._parents.get(image_id, "")) in self.names:
            if self.names[image_id] or self._in_use(image_id):
                return
            yield image_id

    def _in_use(self, image_id: str, only_running: bool = False) -> str:
        running, stopped = container_users(self._images[image_id], self._snapshot)
        if running:
            return f"is used by {running}"
        return f"is used by {stopped} (stopped)" if stopped and not only_running else ""

    def describe_children(self, image_id: str) -> str:
        """Names the images that are built on an image, in a phrase such as ``is the base of app:1``.

        Returns an empty string if there are no such images.
        """
        if not any(child in self.names for child in self._children.get(image_id, ())):
            return ""
        built_on_it = (self._images[id] for id in self.names if image_id in self._images[id].ancestors)
        return f"is the base of {listing([image.name for image in built_on_it]) or 'other images'}"

    def _several_names_error(self, image_id: str) -> str:
        return f"has multiple references: {listing(self.names[image_id])}"

    def _untag(self, image_id: str, names: Iterable[str]) -> None:
        for name in list(names):
            self.names[image_id].remove(name)
            if name in self._images[image_id].tags:
                self.untagged.append(name)

    def _delete(self, image_id: str) -> None:
        del self.names[image_id]
        self.kept.pop(image_id, None)
        self.deleted.append(self._images[image_id])
