"""Guard containers, which keep a prune from deleting a volume while nothing else uses it.

A guard only sleeps. It must run, because ``docker system prune`` first removes the containers that do not.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import time
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from backends.engine.paths import segment
from backends.model.api import Engine, Json
from backends.model.guard import GUARD_LABEL, GUARD_PREFIX, GUARD_SERVICE_LABEL
from backends.nodes.probe import helper
from backends.util.errors import ApiError, Conflict, NotFound

_POLL = 0.3


def guard_name(*identity: str) -> str:
    """Returns a hash, so that a script's ``docker ps -f name=shop_db`` does not match the guard."""
    return GUARD_PREFIX + hashlib.sha256("\0".join(identity).encode()).hexdigest()[:12]


async def place(engine: Engine, volume: str, owner: str, like: Mapping[str, Any] | None = None) -> None:
    """Starts ``owner``'s guard of a volume, unless it runs already or no prune would delete the volume.

    A missing volume is created only if ``like`` has its definition. Raises ``BackendError``.
    """
    definition = await _definition(engine, volume) or like
    if not definition or definition["Driver"] != "local" or definition.get("DriverOpts"):
        return
    name = guard_name(owner, volume)
    spec = _spec(volume, definition.get("Labels") or {}, owner, rootless=(await engine.info()).rootless)
    async with helper.imported_image(engine, {}) as image:
        with contextlib.suppress(Conflict):
            await engine.call("POST", "/containers/create", params={"name": name}, body={"Image": image, **spec})
    try:
        await engine.call("POST", f"/containers/{name}/start")
    except ApiError as error:
        if error.status != HTTPStatus.NOT_MODIFIED:  # it runs already
            raise


async def _definition(engine: Engine, volume: str) -> dict[str, Any] | None:
    try:
        details: Any = await engine.call("GET", f"/volumes/{segment(volume)}")
    except NotFound:
        return None
    return {**details, "DriverOpts": details.get("Options")}


def _spec(volume: str, labels: Json, owner: str, *, rootless: bool) -> dict[str, Json]:
    options: Json = {"NoCopy": True, "Labels": labels}
    host: dict[str, Json] = {
        "AutoRemove": False,
        "RestartPolicy": {"Name": "always"},
        "NetworkMode": "none",
        "ReadonlyRootfs": True,
        "CapDrop": ["ALL"],
        "SecurityOpt": ["label=disable", "no-new-privileges"],
        "Mounts": [
            {"Type": "volume", "Source": volume, "Target": "/guarded", "ReadOnly": True, "VolumeOptions": options}
        ],
    }
    spec = helper.container_spec(("sleep", "3650d"), host, labels={GUARD_LABEL: owner}, rootless=rootless)
    # Process 1 ignores SIGTERM, and would delay every shutdown of the engine.
    return {**spec, "User": "65534", "StopSignal": "SIGKILL", "OpenStdin": False, "StdinOnce": False}


async def guards(engine: Engine) -> list[tuple[str, str, str]]:
    """Returns the container ID, owner and volume of each guard on a node. Raises ``BackendError``."""
    return [
        (row["Id"], row["Labels"][GUARD_LABEL], mount["Name"])
        for row in await _containers(engine, label=GUARD_LABEL)
        for mount in row["Mounts"]
        if mount["Type"] == "volume"
    ]


async def remove(engine: Engine, id: str, volume: str, timeout: float = 0.0) -> None:
    """Removes a guard, after waiting up to ``timeout`` seconds for the volume's next user."""
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        users = await _containers(engine, volume=volume)
        if any(row["State"] == "running" and GUARD_LABEL not in row["Labels"] for row in users):
            break
        await asyncio.sleep(_POLL)
    with contextlib.suppress(NotFound, Conflict):  # someone else may be removing it
        await engine.call("DELETE", f"/containers/{id}", params={"force": "1"})


async def wait_until_freed(engine: Engine, volume: str, timeout: float) -> None:
    """Waits until a node has deleted the containers of a volume's removed guard services."""
    deadline = time.monotonic() + timeout
    while await _containers(engine, volume=volume, label=GUARD_SERVICE_LABEL):
        if time.monotonic() > deadline:
            return
        await asyncio.sleep(_POLL)


async def _containers(engine: Engine, **wanted: str) -> Any:
    filters = json.dumps({key: [value] for key, value in wanted.items()})
    return await engine.call("GET", "/containers/json", params={"all": "1", "filters": filters})
