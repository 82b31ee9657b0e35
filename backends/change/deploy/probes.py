"""Read-only checks that run before a stack is deployed.

They find out whether the nodes have the required images and bind mount sources, and whether the images can be pulled.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from enum import Enum, auto
from typing import Literal, NamedTuple

from backends.change.cli.credentials import ANONYMOUS, registry_auth
from backends.change.cli.flag_error import BadCommand
from backends.change.predict.inspector import NODE_TIMEOUT, Inspector
from backends.change.steps import Lookup, image_segments
from backends.errors import ApiError, BackendError

#: No image has this ID. An engine validates a new container's mounts first and looks up its image next, so a request
#: to create a container from this image tests a bind source and always fails.
_NO_IMAGE = f"sha256:{'0' * 64}"
_NO_SOURCE = re.compile(r"bind source path does not exist|not a directory")
_MISSING = re.compile(r"manifest unknown|name unknown|no such manifest|: not found", re.IGNORECASE)
_DENIED = re.compile(r"denied:|access denied|unauthorized|no basic auth credentials|insufficient_scope", re.IGNORECASE)
_REGISTRY_TIMEOUT = 3.0
#: Concurrent requests to one node. An SSH server allows ten channels by default.
_PER_NODE = 4


class Need(NamedTuple):
    """An image, or the host path of a bind mount, that a task needs on its node."""

    kind: Literal["bind", "image"]
    name: str


NodeResults = Mapping[tuple[str, Need], bool]
"""Maps (node ID, required image or host path) to whether the node has it. There is no entry if the node could not be
checked.
"""


class RegistryResult(Enum):
    FOUND = auto()
    MISSING = auto()
    DENIED = auto()
    NEEDS_LOGIN = auto()
    """The image exists, but pulling it requires the user's registry credentials, and the deploy lacks
    ``--with-registry-auth``.
    """
    UNKNOWN = auto()


async def query_nodes(needs: Mapping[str, Collection[Need]], inspector: Inspector) -> NodeResults:
    """Checks concurrently whether the nodes have the required images and bind mount sources.

    ``needs`` maps each node's ID to the images and paths to check on that node. Results that do not arrive within
    ``NODE_TIMEOUT`` are omitted.
    """
    results: dict[tuple[str, Need], bool] = {}

    async def work(node_id: str, pending: list[Need]) -> None:
        with suppress(BackendError):
            while pending:
                need = pending.pop()
                if (result := await _has(node_id, need, inspector)) is not None:
                    results[node_id, need] = result

    queues = {id: list(wanted) for id, wanted in needs.items()}
    with suppress(TimeoutError):
        # The extra 0.1 s lets ``inspector`` time out first and remember the node, so it is not waited for again.
        async with asyncio.timeout(NODE_TIMEOUT + 0.1):
            await asyncio.gather(*(work(id, queue) for id, queue in queues.items() for _ in range(_PER_NODE)))
    return results


async def _has(node_id: str, need: Need, inspector: Inspector) -> bool | None:
    """Returns whether a node has a required image or bind mount source.

    Returns ``None`` if the engine's response is inconclusive. Raises ``BackendError`` if the engine does not respond.
    """
    try:
        if need.kind == "image":
            return await inspector.read(f"/images/{image_segments(need.name)}/json", node_id) is not None
        mount = {"Type": "bind", "Source": need.name, "Target": "/probe"}
        await inspector.call(
            "POST", "/containers/create", node_id, {"Image": _NO_IMAGE, "HostConfig": {"Mounts": [mount]}}
        )
    except ApiError as refusal:
        if need.kind == "bind" and _NO_SOURCE.search(refusal.original):
            return False
        if _NO_IMAGE in refusal.original:
            return True
    return None


async def query_registry(image: str, engine: Lookup, sends_login: bool) -> RegistryResult:
    """Asks an image's registry whether the nodes will be able to pull the image.

    Pass ``sends_login=True`` if the deploy uses ``--with-registry-auth``. The query then uses the user's registry
    credentials. Otherwise, the query is anonymous. A denied anonymous query is repeated with the credentials, to see
    whether ``--with-registry-auth`` would help.
    """
    result = RegistryResult.DENIED if sends_login else await _lookup(image, engine, ANONYMOUS)
    if result is not RegistryResult.DENIED:
        return result
    try:
        async with asyncio.timeout(_REGISTRY_TIMEOUT):
            login = await asyncio.to_thread(registry_auth, image)
    except (BadCommand, TimeoutError):
        return RegistryResult.UNKNOWN if sends_login else result
    if login == ANONYMOUS and not sends_login:
        return result
    result = await _lookup(image, engine, login)
    return RegistryResult.NEEDS_LOGIN if result is RegistryResult.FOUND and not sends_login else result


async def _lookup(image: str, engine: Lookup, login: str) -> RegistryResult:
    path = f"/distribution/{image_segments(image)}/json"
    try:
        await engine.call("GET", path, headers={"X-Registry-Auth": login}, timeout=_REGISTRY_TIMEOUT)
    except BackendError as failure:
        # The status is ambiguous: a proxy in front of the engine may return 403 or 404 too.
        if isinstance(failure, ApiError) and _DENIED.search(failure.original):
            return RegistryResult.DENIED
        return RegistryResult.MISSING if _MISSING.search(failure.original) else RegistryResult.UNKNOWN
    return RegistryResult.FOUND
