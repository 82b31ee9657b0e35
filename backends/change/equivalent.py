"""The docker command that creates a service or container like an existing one, read from its engine."""

from __future__ import annotations

from dataclasses import dataclass

from backends.api import Cluster
from backends.change.container import again
from backends.change.request import Request
from backends.change.service import edit
from backends.change.service.changes import words
from backends.change.spec import Spec, as_object, nested
from backends.change.steps import query, segment
from backends.errors import NotFound
from backends.model import Key, Kind


@dataclass(frozen=True, slots=True)
class Equivalent:
    """A request that recreates an object."""

    request: Request
    omitted: tuple[str, ...]
    """Settings of the object that the request does not express."""


async def read_equivalent(cluster: Cluster, key: Key, *, addresses: bool = True) -> Equivalent:
    """Reads a service or container; with ``addresses`` a container keeps its fixed ones. Raises ``BackendError``."""
    if key.kind is Kind.SERVICE:
        service = await cluster.engine.call("GET", f"/services/{segment(key.id)}{query(insertDefaults='false')}")
        spec, networks = as_object(nested(service, "Spec")), edit.network_names(cluster.snapshot)
        omitted = sorted({words(path, networks) for path in edit.unexpressed(spec, networks)})
        return Equivalent(edit.as_create(spec, networks), tuple(omitted))
    inspected = as_object(await cluster.inspect(key))
    ingress = {network.name for network in cluster.snapshot.networks.values() if network.ingress}
    # On a swarm network the engine records an assigned address as if it had been asked for.
    local = {network.name for network in cluster.snapshot.networks.values() if addresses and not network.is_swarm}
    image = await _image_config(cluster, key, str(inspected.get("Image", "")))
    request = again.as_run(inspected, image, ingress, local)
    return Equivalent(request, again.unexpressed(inspected, request))


async def _image_config(cluster: Cluster, key: Key, image_id: str) -> Spec:
    container = cluster.snapshot.containers.get(key.id)
    engine = await cluster.engine_at(container.node_id) if container and container.node_id else cluster.engine
    try:
        return as_object(nested(await engine.call("GET", f"/images/{segment(image_id)}/json"), "Config") or {})
    except NotFound:  # removed by force
        return {}
