"""Computes hashes of Docker objects, to check that an update took effect or that the right object is being removed."""

from __future__ import annotations

import json
from collections.abc import Iterable
from hashlib import blake2b
from typing import Any

from backends.change.image.removal import ImageStore
from backends.change.service.defaults import normalized
from backends.change.steps import ApiCall, Lookup, inspect_path
from backends.model import Snapshot, Volume
from backends.model.api import Json
from backends.model.spec import as_object, nested
from backends.model.wire import rfc3339
from backends.util.errors import ApiError, BackendError, NotFound

#: HTTP's status for a request whose precondition failed.
_PRECONDITION_FAILED = 412

#: Fields that cannot identify a request body, because the engine replaces them or does not return them.
_NOT_COMPARED = frozenset({"Data", "SecretID", "ConfigID"})


def digest(spec: object) -> str:
    """Returns a 32-bit hash of a spec, used to detect changes.

    The hash is deliberately short. Many different specs share each hash, so it does not reveal a spec's content.
    """
    return blake2b(json.dumps(spec, sort_keys=True).encode(), digest_size=4).hexdigest()


def fingerprint(collection: str, value: Json, api_version: str = "") -> str:
    """Returns a hash of a Docker object's spec, for checking whether a create or update took effect.

    ``value`` is a request body or an inspect response. If the request took effect, both give the same hash.
    ``collection`` is the object's type as spelled in API paths, such as ``services``.
    """
    body = as_object(value)
    spec = as_object(body.get("Spec") or body.get("Config") or body)
    if collection == "services":
        spec = normalized(spec, api_version)
    elif collection == "containers":
        spec = {"Image": spec.get("Image")}  # the rest is merged with the image's configuration
    elif collection in ("networks", "volumes"):
        spec = {key: spec.get(key) for key in ("Labels", "Internal", "Attachable")}
    return digest(_comparable(spec))


def _comparable(value: Any, key: str = "") -> Any:
    """Normalizes a spec, so that the spec in a request can be compared with the spec that the engine stored.

    Drops zero values and sorts lists. Also drops each network's ``Target`` field, because the engine replaces the
    network's name in that field with its ID.
    """
    if isinstance(value, list):
        return sorted(json.dumps(_comparable(item, key), sort_keys=True) for item in value)
    if not isinstance(value, dict) or key == "Labels":
        return value
    ignored = {"Target"} if key == "Networks" else _NOT_COMPARED
    members = {name: _comparable(member, name) for name, member in value.items() if name not in ignored}
    return {name: member for name, member in members.items() if member}


def planned_identity(snapshot: Snapshot, collection: str, name: str) -> str:
    """Returns a fingerprint of an image or volume, as of the time when a command is planned.

    ``collection`` is ``images`` or ``volumes``. If ``inspected_identity`` later returns a different fingerprint, the
    image or volume has been replaced.
    """
    if collection == "images":
        return ImageStore(snapshot).resolve(name)[0]
    volume = _own_volume(snapshot, name) if collection == "volumes" else None
    return digest((volume.created, volume.driver, volume.labels, volume.options)) if volume else ""


def inspected_identity(collection: str, inspected: Json) -> str:
    """Returns a fingerprint of an image or volume, given its inspect response.

    An image's fingerprint is its ID. A volume has no ID, so its fingerprint is a hash of its creation time and
    settings. If the result differs from that of ``planned_identity``, the name now belongs to a different image or
    volume.
    """
    body = as_object(inspected)
    if collection == "images":
        return str(body.get("Id", ""))
    if collection != "volumes" or not body:
        return ""
    created = rfc3339.parse(body.get("CreatedAt"))
    return digest((created, body.get("Driver"), as_object(body.get("Labels")), as_object(body.get("Options"))))


def _own_volume(snapshot: Snapshot, name: str) -> Volume | None:
    own = (volume for volume in snapshot.volumes.values() if volume.node_id in ("", snapshot.node_id))
    return next((volume for volume in own if volume.name == name), None)


class Identities:
    """Sends a docker command's ``DELETE`` requests, taking care not to delete the wrong volume or image.

    Volumes and images are deleted by name. But a name can pass to a different object after the user confirms the
    command. So each volume or image is inspected again just before it is deleted.
    """

    def __init__(self, engine: Lookup, planned: Snapshot) -> None:
        self._engine = engine
        self._planned = planned
        self._images: ImageStore | None = None
        self._untagged: set[str] = set()
        """Image tags that earlier API calls of the same docker command have removed."""

    async def delete(self, path: str, **more: Any) -> Json:
        """Sends a ``DELETE`` request, but refuses if the volume or image has changed since the user confirmed."""
        parsed = ApiCall("DELETE", path).parsed
        if parsed.collection in ("volumes", "images"):
            await self._require_unchanged(parsed.collection, parsed.name)
        response = await self._engine.call("DELETE", path, **more)
        if isinstance(response, list):
            self._untagged.update(str(nested(item, "Untagged")) for item in response)
        return response

    async def _require_unchanged(self, collection: str, name: str) -> None:
        try:
            current = await self._engine.call("GET", inspect_path(collection, name))
            if collection == "volumes":
                problem = self._volume_problem(name, current)
            else:
                problem = self._image_problem(name, current)
        except NotFound:
            problem = ""  # let the engine report it, in docker's own words
        except BackendError as error:
            problem = f"could not be checked again ({str(error).rstrip('.')})"
        if problem:
            hint = "Run the command again to see the current plan."
            raise ApiError(f"{name} {problem}; it was not removed.", status=_PRECONDITION_FAILED, hint=hint)

    def _volume_problem(self, name: str, current: Json) -> str:
        planned = planned_identity(self._planned, "volumes", name)
        if not planned:
            # A cluster volume may be named by its ID, which needs no check.
            return "" if nested(current, "ClusterVolume", "ID") == name else "was created after the plan was made"
        is_same = inspected_identity("volumes", current) == planned
        # Docker 20.10 reports the last change to a volume's top directory as the volume's creation time.
        return "" if is_same else "was recreated or written to after the plan was made"

    def _image_problem(self, name: str, current: Json) -> str:
        self._images = self._images or ImageStore(self._planned)
        image_id = self._images.resolve(name)[0]
        if nested(current, "Id") != image_id:
            return "refers to a different image than planned"
        # The set of tags decides whether the image itself is deleted.
        planned_tags = self._remaining_tags(self._images.names[image_id])
        current_tags = self._remaining_tags(nested(current, "RepoTags") or ())
        return "" if current_tags == planned_tags else "has different tags than planned"

    def _remaining_tags(self, names: Iterable[str]) -> set[str]:
        return {name for name in names if "@" not in name} - self._untagged
