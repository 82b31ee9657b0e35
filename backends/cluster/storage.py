"""Reads the evidence about data that the feeds do not fetch by themselves: task history, volumes and mount tables."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection
from dataclasses import replace

from backends.model import Changes, Kind, LinkState, Snapshot
from backends.model.storage import bound_path, is_shared
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.state.data.problems import data_problems, with_data
from backends.state.data.uses import SERVICES
from backends.state.evaluation import tasks_read
from backends.state.feed.task_polls import MAX_SERVICES
from backends.state.fold.inputs import Listing, Scope
from backends.state.fresh_tasks import fetch_tasks
from backends.state.store import Store
from backends.util import quoting
from backends.util.errors import BackendError
from backends.util.keys import TYPING

#: Seconds between the looks of ``watch_data``, and after which it reads the same thing again.
_PAUSE, _MAX_AGE = 2.0, 120.0
_MOUNT_TABLE = 'for path; do readlink -f "$path" || echo; done; cat /proc/mounts'


async def read_storage(
    cluster: Cluster,
    store: Store,
    nodes: Collection[str],
    services: Collection[str],
    planned: Collection[str],
    connects: bool,
    limit: float,
) -> None:
    """Implements ``Cluster.read_storage``."""

    def now(node_id: str) -> float:
        offset = cluster.snapshot.clocks.get(node_id)
        return cluster.clock() + (offset.significant if offset else 0.0)

    async def read_tasks() -> None:
        s, at = cluster.snapshot, now(cluster.snapshot.node_id)
        tasks = await fetch_tasks(cluster.engine, s, {"service": [*services]})
        store.apply([Listing(Kind.TASK, (*tasks.values(),), at, s.node_id, Scope(services=frozenset(services)), True)])

    async def read_node(id: str) -> None:
        with contextlib.suppress(BackendError):
            engine, at = await unprompted_engine(cluster, id), now(id)
            store.apply([Listing(Kind.VOLUME, tuple(await engine.list(Kind.VOLUME)), at, id)])
            if cluster.nodes is None or not (paths := _paths(cluster.snapshot, planned)):
                return
            done = await cluster.nodes.run(id, quoting.join(("sh", "-c", _MOUNT_TABLE, "sh", *paths)), limit=limit)
            points, known = network_mounts(done.stdout.decode(errors="replace"), paths), store.snapshot.network_mounts
            if points is not None and points != known.get(id):
                store.snapshot = replace(store.snapshot, network_mounts={**known, id: points})
                store.notify(Changes(links=True))

    s = cluster.snapshot
    # A lookup does not justify starting the relay service.
    connects = connects and not (cluster.nodes and cluster.nodes.relay_service.automatic)
    reachable = {id for id, node in s.nodes.items() if connects and node.state != "down"} | s.connected_nodes
    with contextlib.suppress(BackendError, TimeoutError):
        async with asyncio.timeout(limit):
            if services:
                await read_tasks()
            await asyncio.gather(*map(read_node, reachable.intersection(nodes)))


def _paths(snapshot: Snapshot, planned: Collection[str]) -> list[str]:
    paths = {*SERVICES.sizes(snapshot), *(bound_path(volume.options) for volume in snapshot.volumes.values())}
    paths.update(planned, (mount.device for service in with_data(snapshot) for mount in service.mounts))
    return sorted(path for path in paths if path.startswith("/") and path.isprintable())


def network_mounts(output: str, paths: list[str]) -> tuple[str, ...] | None:
    """Returns the mount points of network file systems, and those ``paths`` that lead there by symbolic links."""
    lines = output.splitlines()
    table = [fields for line in lines[len(paths) :] if len(fields := line.split()) == 6]
    points = [fields[1].replace("\\040", " ") for fields in table if is_shared("", fields[2])]
    below = tuple(f"{point}/" for point in points)
    linked = (path for path, real in zip(paths, lines, strict=False) if real != path and f"{real}/".startswith(below))
    return (*points, *linked) if table else None


async def watch_data(cluster: Cluster) -> None:
    """Keeps reading what shows whether data was left behind. Opens no connection."""
    read: dict[tuple[str, str], float] = {}
    while True:
        await asyncio.sleep(_PAUSE)
        await TYPING.before_long_job()
        s, now = cluster.snapshot, cluster.clock()
        if s.link.state is not LinkState.LIVE or s.manager_problem or not (writers := with_data(s)):
            continue
        # No event tells of a crash on a node that is not connected. Large swarms rely on the replica counts for that.
        oldest = now - _MAX_AGE if len(writers) <= MAX_SERVICES else 0.0
        due = [w.id for w in writers if tasks_read(w.id, s) <= oldest]
        connected, read = s.connected_nodes, {key: at for key, at in read.items() if at > now - _MAX_AGE}
        wanted = {(id, problem.subject) for problem in data_problems(s) for id in problem.nodes_to_ask(s) & connected}
        if (new := wanted - read.keys()) or due:
            read |= dict.fromkeys(new, now)
            await cluster.read_storage({id for id, _ in new}, due[:MAX_SERVICES], connects=False, limit=10.0)
