"""Finds the standalone container that was given ``-p`` for a port which Docker has not published, and says why."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.trace.attachments import can_publish, unpublishable
from backends.diagnosis.trace.ends import end_of
from backends.diagnosis.trace.evidence import UnusedBinding
from backends.diagnosis.trace.network import DEFAULT_BRIDGE
from backends.diagnosis.trace.pair import Pair
from backends.model import Container, Snapshot
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.util.errors import BackendError

#: Seconds for inspecting a container.
_LIMIT = 2.0
#: Maximum number of containers that are inspected.
_MAX_INSPECTED = 100


async def find_unused(cluster: Cluster, node_ids: Collection[str], port: int, protocol: str) -> list[UnusedBinding]:
    """Returns those of running containers first, newest first. Docker's container list has only bindings in use."""

    async def read(container: Container) -> UnusedBinding | None:
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_LIMIT):
                inspected = as_object(await cluster.inspect(container.key))
            for name, bindings in as_object(nested(inspected, "HostConfig", "PortBindings")).items():
                target, _, bound_protocol = name.partition("/")
                ports = [as_object(one).get("HostPort") for one in bindings or ()]
                if str(port) in ports and (bound_protocol or "tcp") == protocol:
                    return UnusedBinding(container, target)
        return None

    snapshot = cluster.snapshot
    suspects = [one for one in snapshot.containers.values() if one.node_id in node_ids and _is_suspect(one, snapshot)]
    suspects.sort(key=lambda one: (one.state == "running", one.created or 0), reverse=True)
    return list(filter(None, await asyncio.gather(*map(read, suspects[:_MAX_INSPECTED]))))


def _is_suspect(container: Container, snapshot: Snapshot) -> bool:
    if container.task_id or any(one.host_port for one in container.ports):
        return False
    return container.state != "running" or not any(map(can_publish, end_of(snapshot, container.key).networks))


def fault(pair: Pair, node_id: str) -> NetworkFault | None:
    """Explains why the pair's port is closed on a node, if a container there should publish it."""
    binding = next((one for one in pair.evidence.unused_bindings if one.container.node_id == node_id), None)
    if binding is None or binding.container.id not in pair.snapshot.containers:
        return None
    container, node = binding.container, pair.view.name(node_id)
    if container.state != "running":
        message = f"{container.name} would publish port {pair.port} on {node}, but it is not running."
        fault = pair.fault(FaultCause.NO_RUNNING_TASK, message, f"its state is {container.state}", node=node)
        if container.state not in ("created", "exited"):
            return fault
        return replace(fault, fix=Fix.of(FixEffect.DOCKER, "docker start", container.name).on(node))
    if container.network_mode in ("host", "none"):
        message = f"Docker ignores -p for {container.name}, which runs with --network {container.network_mode}."
        hint = f"to publish port {pair.port}, create it again on another network"
        direct = f"its port {binding.target} is the node's own" if container.network_mode == "host" else ""
        return pair.fault(FaultCause.PORT_NOT_PUBLISHED, message, direct, hint, node=node)
    end = end_of(pair.snapshot, container.key)
    isolated = unpublishable(pair, end.endpoints[0]) if end.endpoints else None
    if isolated is None:
        return None
    has_bridge = any((one.name, one.node_id) == (DEFAULT_BRIDGE, node_id) for one in pair.snapshot.networks.values())
    if not has_bridge or not all(one.internal for one in end.networks):
        return isolated
    fix = Fix.of(FixEffect.DOCKER, "docker network connect", DEFAULT_BRIDGE, container.name).on(node)
    return replace(isolated, fix=fix.warned(f"{container.name} also gets outside access."))
