"""Finds the standalone containers on an overlay, and connects them to another one without a restart."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from backends.change.network import subnets
from backends.change.network.compile import new_endpoint
from backends.change.recreate.state import MemberContainer, RecreateRun
from backends.change.run.reaching import reach
from backends.change.steps import ApiCall, inspect, segment
from backends.model import Container, Kind, Network
from backends.model.api import Engine
from backends.model.spec import Spec, as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.util.errors import BackendError

#: Seconds for a connect, during which the node asks the managers for an address.
_CONNECT_TIMEOUT = 60.0


async def find(network: Network, node_ids: Iterable[str], cluster: Cluster) -> tuple[MemberContainer, ...]:
    """Includes the stopped ones, which remember the network's ID and could not start again."""
    members = []
    for node_id, engine in (await reach(cluster, node_ids)).items():
        for container in await engine.list(Kind.CONTAINER):
            if not isinstance(container, Container) or container.task_id:
                continue
            if any(attachment.is_on(network.id, network.name) for attachment in container.networks):
                endpoint = await _endpoint(engine, container.id, network)
                members.append(_attached(container, node_id, endpoint or {}))
    return tuple(sorted(members, key=lambda container: container.name))


def _attached(container: Container, node_id: str, endpoint: Spec) -> MemberContainer:
    fixed = as_object(endpoint.get("IPAMConfig"))
    return MemberContainer(
        id=container.id,
        name=container.name,
        node=node_id,
        is_running=container.state in ("running", "paused", "restarting"),
        aliases=tuple(endpoint.get("Aliases") or ()),
        links=tuple(endpoint.get("Links") or ()),
        fixed_addresses=tuple(fixed[key] for key in ("IPv4Address", "IPv6Address") if fixed.get(key)),
        driver_options=dict(endpoint.get("DriverOpts") or {}),
    )


async def _endpoint(engine: Engine, container_id: str, network: Network) -> Spec | None:
    endpoint: Spec | None = nested(
        await inspect(engine, "containers", container_id), "NetworkSettings", "Networks", network.name
    )
    return endpoint


def within(addresses: Iterable[str], subnet_texts: Iterable[str]) -> tuple[str, ...]:
    ranges = [subnet for subnet in map(subnets.read, subnet_texts) if subnet is not None]
    parsed = {text: subnets.read_address(text) for text in addresses}
    return tuple(text for text, address in parsed.items() if address and any(address in subnet for subnet in ranges))


def without_guesses(container: MemberContainer, ip_ranges: Sequence[str]) -> MemberContainer:
    """While a container runs, Docker also reports an address that Swarm has chosen as a fixed one.

    Making that one fixed would keep the container from starting once a task has taken it.
    """
    addresses = container.fixed_addresses
    if not container.is_running:
        return container
    unclear = within(addresses, ip_ranges) if ip_ranges else addresses
    certain = tuple(address for address in addresses if address not in unclear)
    return replace(container, fixed_addresses=certain, unclear_addresses=unclear)


def connect_call(container: MemberContainer, network: str, addresses: Iterable[str] = ()) -> ApiCall:
    """It names the network, because a stopped container stores whatever it is given."""
    endpoint = new_endpoint(
        IPAMConfig={"IPv6Address" if ":" in address else "IPv4Address": address for address in addresses},
        Aliases=list(container.aliases),
        Links=list(container.links) or None,
        DriverOpts=container.driver_options,
    )
    body: Spec = {"Container": container.id, "EndpointConfig": endpoint}
    return ApiCall("POST", f"/networks/{segment(network)}/connect", body, timeout=_CONNECT_TIMEOUT)


def disconnect_call(container: MemberContainer, network: str) -> ApiCall:
    return ApiCall("POST", f"/networks/{segment(network)}/disconnect", {"Container": container.id, "Force": False})


async def join(run: RecreateRun, source: Network, target: Network) -> None:
    """Connects those that are on ``source`` to ``target`` too."""
    for container in await _reachable(run):
        engine = await run.cluster.engine_at(container.node)
        is_on_source = await _endpoint(engine, container.id, source) is not None
        if is_on_source and await _endpoint(engine, container.id, target) is None:
            run.progress(f"connecting {container.name} to {target.name}")
            await _connect(run, container, target)


async def _connect(run: RecreateRun, container: MemberContainer, target: Network) -> None:
    addresses = within(container.fixed_addresses, target.subnets)
    try:
        await run.send(connect_call(container, target.name, addresses), node=container.node)
    except BackendError:
        if not addresses:
            raise
        await run.send(connect_call(container, target.name), node=container.node)
        run.warn(f"{container.name} has a new address on {target.name}, because {addresses[0]} was not available.")


async def leave(run: RecreateRun, source: Network) -> None:
    for container in await _reachable(run):
        if await _endpoint(await run.cluster.engine_at(container.node), container.id, source) is not None:
            await run.send(disconnect_call(container, source.name), node=container.node)


async def _reachable(run: RecreateRun) -> list[MemberContainer]:
    """Leaves out those on nodes that are down, which must not keep the services from returning."""
    ready = {node.id for node in await run.nodes() if node.state == "ready"}
    for container in run.state.containers:
        if container.node not in ready:
            run.warn(f"The node of {container.name} is down. Connect it to {run.state.name} again when it is back.")
    return [container for container in run.state.containers if container.node in ready]
