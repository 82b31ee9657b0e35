"""Detects logs that are empty because the log driver does not support reading."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from backends.model import Key, Kind, Snapshot
from backends.model.api import Json
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import advised_update
from backends.state.drivers import readable
from backends.util.errors import BackendError


class Unreadable(NamedTuple):
    """Why a log cannot be read and how to fix that, as one line each."""

    reason: str
    fix: str
    """Advice on changing the log driver, so that future logs can be read."""


#: Path of the log driver in an object's JSON, and the keys of its name and options.
_DRIVER_PATHS: Mapping[Kind, tuple[tuple[str, ...], str, str]] = {
    Kind.SERVICE: (("Spec", "TaskTemplate", "LogDriver"), "Name", "Options"),
    Kind.TASK: (("Spec", "LogDriver"), "Name", "Options"),
    Kind.CONTAINER: (("HostConfig", "LogConfig"), "Type", "Config"),
}


async def unreadable(cluster: Cluster, key: Key) -> Unreadable | None:
    """Returns why the log driver of a service, task or container prevents reading its log.

    Returns ``None`` if the log is readable, or if the log driver is unknown.
    """
    try:
        document = await cluster.inspect(key)
    except BackendError:
        return None
    return check_log_driver(document, key, cluster.snapshot)


def check_log_driver(document: Json, key: Key, snapshot: Snapshot) -> Unreadable | None:
    """Returns why the log driver of a service, task or container prevents reading its logs, or ``None``.

    ``document`` is the object's ``docker inspect`` JSON.
    """
    path, name, options = _DRIVER_PATHS[key.kind]
    config = _lookup(document, path)
    driver, chosen = "", {}
    if isinstance(config, dict):
        driver = str(config.get(name) or "")
        raw_options = config.get(options)
        chosen = {k: str(v) for k, v in raw_options.items()} if isinstance(raw_options, dict) else {}
    if driver:
        versions = [snapshot.nodes[id].engine_version for id in _nodes(key, snapshot) if id in snapshot.nodes] or [""]
        if any(readable(driver, chosen, version) for version in versions):
            return None
        return Unreadable(f"its log driver {driver} does not support reading", _suggest_fix(document, key, snapshot))
    for node_id in _nodes(key, snapshot):
        engine = snapshot.engine if node_id == snapshot.node_id else snapshot.engines.get(node_id)
        if engine is not None and not readable(engine.logging_driver, None, engine.version):
            why = f"{engine.name} stores no logs: its log driver is {engine.logging_driver}"
            return Unreadable(why, _suggest_fix(document, key, snapshot))
    return None


def _suggest_fix(document: Json, key: Key, snapshot: Snapshot) -> str:
    owners = {Kind.TASK: ("ServiceID",), Kind.CONTAINER: ("Config", "Labels", "com.docker.swarm.service.id")}
    service = snapshot.services.get(str(_lookup(document, owners[key.kind])) if key.kind in owners else key.id)
    if service is not None:
        return f"for future logs: {advised_update(service.name, service, snapshot, '--log-driver', 'json-file')}"
    return "for future logs: recreate the container with --log-driver json-file"


def _lookup(value: Json, path: tuple[str, ...]) -> Json:
    for step in path:
        value = value.get(step) if isinstance(value, dict) else None
    return value


def _nodes(key: Key, snapshot: Snapshot) -> Iterator[str]:
    """Yields the IDs of the nodes on which the container, task or service ``key`` runs or ran."""
    if key.kind is Kind.CONTAINER:
        container = snapshot.containers.get(key.id)
        if container is not None:
            yield container.node_id
        return
    for task in snapshot.tasks.values():
        if task.node_id and key.id in (task.id, task.service_id):
            yield task.node_id
