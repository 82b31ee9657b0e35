"""Removes volumes and images only while their names mean what they meant in the plan."""

from __future__ import annotations

from typing import Any
from urllib.parse import unquote

from backends.api import Json
from backends.change.image.removal import ImageStore
from backends.change.spec import as_object, nested
from backends.change.steps import Lookup
from backends.errors import ApiError, BackendError, NotFound
from backends.model import Snapshot
from backends.wire import rfc3339

#: HTTP's status for a request whose precondition failed.
_PRECONDITION_FAILED = 412


class Identities:
    """Sends the ``DELETE`` calls of one change."""

    def __init__(self, engine: Lookup, planned: Snapshot) -> None:
        self._engine, self._planned = engine, planned
        self._images: ImageStore | None = None
        self._untagged: set[str] = set()
        """Names that earlier calls of this change took away."""

    async def delete(self, path: str, **more: Any) -> Json:
        """Raises ``ApiError``, with nothing sent, where the object is not the planned one or cannot be looked up."""
        target = path.partition("?")[0]
        collection, _, quoted = target.removeprefix("/").partition("/")
        if collection in ("volumes", "images"):
            name = unquote(quoted)
            try:
                current = await self._engine.call("GET", target if collection == "volumes" else f"{target}/json")
                problem = (self._volume if collection == "volumes" else self._image)(name, current)
            except NotFound:
                problem = ""  # the engine says so itself, in the words that docker prints
            except BackendError as error:
                problem = f"could not be checked again ({str(error).rstrip('.')})"
            if problem:
                hint = "Do it again to see the plan as it is now."
                raise ApiError(f"{name} {problem}; it was not removed.", status=_PRECONDITION_FAILED, hint=hint)
        response = await self._engine.call("DELETE", path, **more)
        if isinstance(response, list):
            self._untagged.update(str(nested(item, "Untagged")) for item in response)
        return response

    def _volume(self, name: str, current: Json) -> str:
        own = (volume for volume in self._planned.volumes.values() if volume.node_id in ("", self._planned.node_id))
        volume = next((volume for volume in own if volume.name == name), None)
        if volume is None:
            # A cluster volume may be named by its ID, which needs no check.
            return "" if nested(current, "ClusterVolume", "ID") == name else "was created after the plan"
        same = (
            rfc3339.parse(nested(current, "CreatedAt")) == volume.created
            and nested(current, "Driver") == volume.driver
            and as_object(nested(current, "Labels")) == volume.labels
            and as_object(nested(current, "Options")) == volume.options
        )
        # Docker 20.10 reports the last change of a volume's top directory as its creation.
        return "" if same else "was created again or written to after the plan"

    def _image(self, name: str, current: Json) -> str:
        self._images = self._images or ImageStore(self._planned)
        image_id = self._images.resolve(name)[0]
        if nested(current, "Id") != image_id:
            return "names another image than in the plan"
        # One name more or less decides whether the image itself goes.
        planned, tags = (
            {tag for tag in names if "@" not in tag} - self._untagged
            for names in (self._images.names[image_id], nested(current, "RepoTags") or ())
        )
        return "" if tags == planned else "has other tags than in the plan"
