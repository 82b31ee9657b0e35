"""Finds the containers that mounted some data for writing during a copy, and have ended since."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from backends.change.steps import inspect, query
from backends.change.transfer.users import Place
from backends.model.api import Engine
from backends.model.relay import HELPER
from backends.model.spec import nested
from backends.model.wire import rfc3339


async def node_time(engine: Engine) -> str:
    """Returns the engine's time, as its event log takes it."""
    now = rfc3339.parse(nested(await engine.call("GET", "/info"), "SystemTime")) or 1
    return f"{now:.9f}"


async def writers_since(
    engine: Engine, since: str, places: Sequence[Place], until: str = "", known: Collection[str] = ()
) -> list[str]:
    """Returns their names, except for the ``known`` IDs.

    The engine keeps only its latest events, and no bind mount of a removed container.
    """
    volumes = {place.name for place in places if place.kind == "volume"}
    started_names = {}
    volume_writer_ids = set()
    for event in await _events(engine, since, until or await node_time(engine)):
        actor_id = nested(event, "Actor", "ID")
        attributes = nested(event, "Actor", "Attributes") or {}
        if event["Type"] == "container" and event["Action"] == "start" and HELPER not in attributes:
            started_names[actor_id] = attributes.get("name", actor_id)
        elif event["Action"] == "mount" and actor_id in volumes and attributes.get("read/write") == "true":
            volume_writer_ids.add(attributes.get("container"))
    writers = []
    for container_id, name in started_names.items():
        if container_id in known:
            continue
        if container_id in volume_writer_ids or await _writes(engine, container_id, places):
            writers.append(name)
    return sorted(writers)


async def unpaused_between(engine: Engine, since: str, until: str, container_ids: Collection[str]) -> list[str]:
    """Returns the names of those containers that were unpaused or started."""
    events = (event for event in await _events(engine, since, until) if event["Action"] in ("unpause", "start"))
    actors = (event["Actor"] for event in events)
    return sorted({nested(actor, "Attributes", "name") for actor in actors if actor["ID"] in container_ids})


async def _events(engine: Engine, since: str, until: str) -> list[Any]:
    period = query(since=since, until=until)
    response = await engine.call("GET", f"/events{period}")
    if isinstance(response, list):
        return response
    return [response] if response else []


async def _writes(engine: Engine, container_id: str, places: Sequence[Place]) -> bool:
    mounts = nested(await inspect(engine, "containers", container_id), "Mounts") or ()
    return any(
        place.overlaps(mount["Type"], mount.get("Name") or mount["Source"], writable=True)
        for mount in mounts
        if mount.get("RW")
        for place in places
    )
