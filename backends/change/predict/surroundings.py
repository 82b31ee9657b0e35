"""Reads the ``Surroundings`` of the nodes that a command empties, and words what happens to their containers."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace

from msgspec import json

from backends.change.names import find_node
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import query_nodes
from backends.change.predict.request_paths import Stoppage, route_warnings
from backends.change.steps import Compiled, segment
from backends.model import Container, Snapshot
from backends.model.relay import HELPER
from backends.model.spec import Spec, nested
from backends.model.surroundings import AfterReboot, StandaloneContainer, Surroundings
from backends.model.wire import container as wire_container
from backends.util.errors import BackendError
from backends.util.wording import listing

#: The names of dnet-tui's own containers start with this.
_OWN = "dnet-tui-"
_RUNNING = "/containers/json"


def runs_standalone(container: Container) -> bool:
    """True if it runs, and belongs neither to a service nor to dnet-tui."""
    is_ours = HELPER in container.labels or container.name.startswith(_OWN)
    return container.state == "running" and not container.service_id and not is_ours


async def read_surroundings(node_ids: Collection[str], inspector: Inspector) -> Surroundings:
    """Also gives ``inspector.snapshot`` the standalone containers. A node that cannot be read is no error."""
    # A standalone proxy for the swarm's services is on an overlay, or else often on the connected node.
    asked = {*node_ids, inspector.snapshot.node_id, *await _nodes_with_attachments(inspector)}
    listings = await query_nodes(dict.fromkeys(asked, (_RUNNING,)), inspector.read, inspector)
    running = [
        container
        for (node_id, _), rows in listings.items()
        for container in wire_container.containers(json.encode(rows or []), node_id, time.time())
        if runs_standalone(container)
    ]
    read = {node_id for node_id, _ in listings}
    inspector.snapshot = _with_containers(inspector.snapshot, running, read)

    own = sorted((each for each in running if each.node_id in node_ids), key=lambda container: container.name)
    paths = {node_id: [_details_path(each) for each in own if each.node_id == node_id] for node_id in node_ids}
    details = await query_nodes(paths, inspector.read, inspector)
    return Surroundings(
        containers=tuple(
            StandaloneContainer(each, _after_reboot(details.get((each.node_id, _details_path(each))))) for each in own
        ),
        unread=tuple(sorted(inspector.snapshot.node_name(id) for id in node_ids if id not in read)),
        routing=await inspector.routing(),
    )


async def _nodes_with_attachments(inspector: Inspector) -> list[str]:
    with suppress(BackendError):  # as on a worker
        return list((await inspector.attached_containers()).values())
    return []


def _details_path(container: Container) -> str:
    return f"/containers/{segment(container.id)}/json"


def _with_containers(snapshot: Snapshot, running: Iterable[Container], node_ids: Collection[str]) -> Snapshot:
    kept = {
        id: each
        for id, each in snapshot.containers.items()
        if each.node_id not in node_ids or not runs_standalone(each)
    }
    return replace(snapshot, containers=kept | {each.id: each for each in running})


def _after_reboot(details: Spec | None) -> AfterReboot:
    if details is None:
        return AfterReboot.UNKNOWN
    if nested(details, "HostConfig", "AutoRemove"):
        return AfterReboot.IS_REMOVED
    policy = nested(details, "HostConfig", "RestartPolicy", "Name")
    if policy in ("always", "unless-stopped"):
        return AfterReboot.RETURNS
    return AfterReboot.MAY_RETURN if policy == "on-failure" else AfterReboot.STAYS_STOPPED


async def with_surroundings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Reads them for the nodes that a docker command drains, removes, or makes leave the swarm."""
    snapshot = inspector.snapshot
    node_ids = {target.id for target in compiled.targets if nested(target.after, "Availability") == "drain"}
    for step in compiled.writes:
        if (step.parsed.collection, step.parsed.action) == ("swarm", "leave"):
            node_ids.add(snapshot.node_id)
        elif step.method == "DELETE" and (node := find_node(snapshot, step.parsed.name)):
            node_ids.add(node.id)
    up = {id for id in node_ids if id not in snapshot.nodes or snapshot.nodes[id].state == "ready"}
    return replace(compiled, surroundings=await read_surroundings(up, inspector)) if up else compiled


def on_overlays(surroundings: Surroundings, snapshot: Snapshot) -> list[Container]:
    swarm_networks = {network.id for network in snapshot.networks.values() if network.is_swarm}
    containers = (each.container for each in surroundings.containers)
    return [each for each in containers if any(network.network_id in swarm_networks for network in each.networks)]


def leaving_warnings(surroundings: Surroundings, snapshot: Snapshot) -> Iterator[str]:
    if names := [container.name for container in on_overlays(surroundings, snapshot)]:
        yield f"Once the node has left, these standalone containers lose their overlay networks: {listing(names, 8)}."


def reboot_facts(surroundings: Surroundings, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    """For a plan that leaves the containers running, but usually comes before a reboot."""
    stoppage = Stoppage(down={each.container.key for each in surroundings.containers})
    yield from (("if rebooted", text) for text in route_warnings(surroundings.routing, [stoppage], snapshot))
    attached = on_overlays(surroundings, snapshot)
    fates = {
        each.container.name: AfterReboot.LACKS_OVERLAY
        if each.container in attached and each.would_return
        else each.after_reboot
        for each in surroundings.containers
    }
    for fate in AfterReboot:
        if names := [name for name, own_fate in fates.items() if own_fate is fate]:
            yield "if rebooted", f"{listing(names, 8)}: {fate.outcome} ({fate.reason})"
    if surroundings.unread:
        yield "unknown", f"the standalone containers on {listing(surroundings.unread)}, which could not be read"
