"""Keeps a move or backup from destroying anonymous volumes, which Swarm deletes with a stopped service's tasks."""

from __future__ import annotations

from collections.abc import Iterable

from backends.change.cli.flag_error import refuse
from backends.change.names import find_node, find_service
from backends.change.predict.summary import lost_volumes, mounted_at
from backends.change.run.reaching import reach
from backends.change.steps import ApiCall
from backends.model import MountSpec, Snapshot
from backends.model.storage import DISPOSABLE_LABEL
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.state.data.stores import mount_labels


async def check_anonymous(stops: Iterable[ApiCall], snapshot: Snapshot, cluster: Cluster) -> None:
    """Raises ``BadCommand`` if ``stops`` would delete one that is neither empty nor disposable."""
    for lost in lost_volumes(effect for step in stops for effect in step.effects):
        service = find_service(snapshot, lost.owner.partition(".")[0])
        node = find_node(snapshot, lost.node)
        if service is None or node is None or not lost.name:
            continue  # it could not be inspected, and the plan warns about it
        mounts = (mount for mount in service.mounts if mount.target == lost.path)
        mount = next(mounts, MountSpec(target=lost.path))
        if DISPOSABLE_LABEL in mount_labels(service, mount, lost.name):
            continue
        engines = await reach(cluster, [node.id])
        measurement = await NodeData(engines[node.id], lost.name, node.name).measure()
        if measurement.entries:
            message = f"Stopping {service.name} would delete the files in the anonymous volume at {mounted_at(lost)}"
            hint = f"save them with dnet-tui cp if you need them, then label the service {DISPOSABLE_LABEL}={lost.path}"
            raise refuse(message, "", hint)
