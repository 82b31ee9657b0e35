"""Checks whether nodes have a path or an image, and why an image cannot be pulled. Changes nothing."""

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
    """A bind source or an image that a task needs on its node."""

    kind: Literal["bind", "image"]
    name: str


NodeResults = Mapping[tuple[str, Need], bool]
"""Whether a node, given by its ID, has something. The entry is missing if the node did not report it."""


class RegistryResult(Enum):
    FOUND = auto()
    MISSING = auto()
    DENIED = auto()
    NEEDS_LOGIN = auto()
    """Found, but only with the user's credentials, which the deploy does not send."""
    UNKNOWN = auto()


async def query_nodes(needs: Mapping[str, Collection[Need]], inspector: Inspector) -> NodeResults:
    """Queries all nodes at once, and returns the results that arrive within ``NODE_TIMEOUT``."""
    results: dict[tuple[str, Need], bool] = {}

    async def work(node_id: str, pending: list[Need]) -> None:
        with suppress(BackendError):
            while pending:
                need = pending.pop()
                if (result := await _has(node_id, need, inspector)) is not None:
                    results[node_id, need] = result

    queues = {id: list(wanted) for id, wanted in needs.items()}
    with suppress(TimeoutError):
        # The margin lets the inspector record an unresponsive node, so that the plan does not wait for it again.
        async with asyncio.timeout(NODE_TIMEOUT + 0.1):
            await asyncio.gather(*(work(id, queue) for id, queue in queues.items() for _ in range(_PER_NODE)))
    return results


async def _has(node_id: str, need: Need, inspector: Inspector) -> bool | None:
    """Returns ``None`` if the engine's response proves nothing. Raises ``BackendError`` if there is no response."""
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
    """Looks up an image as the nodes will: with the user's credentials only if the deploy sends them."""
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
