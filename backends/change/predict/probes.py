"""Finds out, without changing anything, whether a node has the source of a bind mount."""

from __future__ import annotations

import re

from backends.change.predict.inspector import Inspector
from backends.util.errors import ApiError

#: No image has this ID. An engine validates a new container's mounts first and looks up its image next, so a request
#: to create a container from this image tests a bind source and always fails.
_NO_IMAGE = f"sha256:{'0' * 64}"
_NO_SOURCE = re.compile(r"bind source path does not exist|not a directory")


async def has_bind_source(inspector: Inspector, source: str, node_id: str) -> bool | None:
    """Returns ``None`` if the engine's response is inconclusive. Raises ``BackendError`` if it does not respond."""
    mount = {"Type": "bind", "Source": source, "Target": "/probe"}
    try:
        await inspector.call(
            "POST", "/containers/create", node_id, {"Image": _NO_IMAGE, "HostConfig": {"Mounts": [mount]}}
        )
    except ApiError as refusal:
        if _NO_SOURCE.search(refusal.original):
            return False
        if _NO_IMAGE in refusal.original:
            return True
    return None
