"""Builds the docker command that recreates an existing service, container, network or volume."""

from __future__ import annotations

from dataclasses import dataclass

from backends.change.container import reconstruct
from backends.change.network.requests import recreate_request
from backends.change.request import Request
from backends.change.service import edit
from backends.change.service.changes import path_label
from backends.change.steps import inspect, query, segment
from backends.change.volume.verbs import recreate_volume_request
from backends.model import Key, Kind
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.util.errors import ApiError, NotFound

#: The last API version that distinguishes a user-set MAC address from a generated one.
_LAST_API_WITH_MAC = (1, 51)


@dataclass(frozen=True, slots=True)
class EquivalentRequest:
    """The docker command that would recreate an existing service, container, network or volume."""

    request: Request
    omitted: tuple[str, ...]
    """Settings of the existing object that the command cannot reproduce."""


async def read_equivalent(cluster: Cluster, key: Key, *, addresses: bool = True) -> EquivalentRequest:
    """Builds the docker command that would recreate an existing object. Raises ``BackendError``.

    Services and containers are inspected on their engine. Networks and volumes are read from ``cluster.snapshot``.

    If ``addresses`` is true, the command for a container includes its static IP and MAC addresses.
    """
    if key.kind in (Kind.NETWORK, Kind.VOLUME):
        network, volume = cluster.snapshot.networks.get(key.id), cluster.snapshot.volumes.get(key.id)
        if network is not None:
            return EquivalentRequest(recreate_request(network), ())
        if volume is not None:
            return EquivalentRequest(recreate_volume_request(volume), ())
        raise NotFound(f"The {key.kind} no longer exists.", status=404)
    if key.kind is Kind.SERVICE:
        service = await cluster.engine.call("GET", f"/services/{segment(key.id)}{query(insertDefaults='false')}")
        spec, networks = as_object(nested(service, "Spec")), edit.network_names(cluster.snapshot)
        omitted = sorted({path_label(path, networks) for path in edit.unreproduced_fields(spec, networks)})
        return EquivalentRequest(edit.as_create(spec, networks), tuple(omitted))
    inspected = as_object(await cluster.inspect(key))
    ingress = {network.name for network in cluster.snapshot.networks.values() if network.ingress}
    # On a swarm network, inspect shows an automatically assigned address as if it were static, so skip those networks.
    local = {network.name for network in cluster.snapshot.networks.values() if addresses and not network.is_swarm}
    container = cluster.snapshot.containers.get(key.id)
    engine = await cluster.engine_at(container.node_id) if container and container.node_id else cluster.engine
    unknown: tuple[str, ...] = ()
    if tuple(int(number) for number in engine.api_version.split(".") if number) > _LAST_API_WITH_MAC:
        version = ".".join(map(str, _LAST_API_WITH_MAC))
        try:
            inspected = as_object(await engine.call("GET", f"/v{version}/containers/{segment(key.id)}/json"))
        except ApiError:  # the engine no longer accepts that version
            unknown = ("MAC address (if set with --mac-address)",)
    # The image may have been removed by force.
    image = as_object(nested(await inspect(engine, "images", str(inspected.get("Image", ""))), "Config"))
    info = as_object(await engine.call("GET", "/info"))
    request = reconstruct.as_run(inspected, image, ingress, local, info=info, mac_address=addresses)
    return EquivalentRequest(request, (*reconstruct.unreproduced_fields(inspected, request, ingress), *unknown))
