"""Looks up containers, services and load balancers by IP address or DNS name in the simulated swarm."""

from __future__ import annotations

import functools
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from backends.demo.engine_json import Obj
from backends.demo.make.service import service_networks, virtual_ip
from backends.demo.world import FakeHost, World


class FakeEndpoint(NamedTuple):
    """The owner of an IP address on a simulated network: a container, or a node's load balancer."""

    address: str
    host: FakeHost
    container: Obj | None = None


class EndpointIndex:
    """Looks up containers, load balancers and services by network and IP address or name.

    Endpoints on nodes that are down are omitted.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self.by_network: dict[str, dict[str, FakeEndpoint]] = defaultdict(dict)
        """Endpoints by network ID, then by IP address."""
        self.virtual: dict[tuple[str, str], Obj] = {}
        """Services by (network ID, virtual IP)."""
        self._by_name: dict[tuple[str, str], Obj] = {}
        """Services by (network ID, service name or alias)."""
        up = [host for host in world.hosts.values() if is_up(world, host)]
        for (network, name), address in world.balancers.items():
            if world.hosts.get(name) in up:
                self.by_network[network][address] = FakeEndpoint(address, world.hosts[name])
        for host in up:
            for container in host.containers.values():
                for entry in container["NetworkSettings"]["Networks"].values() if container["State"]["Running"] else ():
                    if entry["IPAddress"]:
                        self.by_network[entry["NetworkID"]][entry["IPAddress"]] = FakeEndpoint(
                            entry["IPAddress"], host, container
                        )
        for service in world.services.values():
            for entry in service["Endpoint"].get("VirtualIPs") or ():
                self.virtual[entry["NetworkID"], entry["Addr"].partition("/")[0]] = service
            for entry in service_networks(service["Spec"]):
                for name in (service["Spec"]["Name"], *(entry.get("Aliases") or ())):
                    self._by_name.setdefault((entry["Target"], name.lower()), service)

    def has(self, network: str, address: str) -> bool:
        return address in self.by_network[network] or (network, address) in self.virtual

    def targets(self, network: str, service: Obj) -> list[str]:
        """Returns the IP addresses on ``network`` of the service's tasks that are running and ready for requests."""
        addresses = []
        for endpoint in self.by_network[network].values():
            labels = endpoint.container["Config"]["Labels"] if endpoint.container is not None else {}
            if endpoint.container is not None and labels.get("com.docker.swarm.service.id") == service["ID"]:
                task = self._world.tasks.get(labels["com.docker.swarm.task.id"])
                health = (endpoint.container["State"].get("Health") or {}).get("Status")
                if task and task["Status"]["State"] == task["DesiredState"] == "running" and health != "starting":
                    addresses.append(endpoint.address)
        return addresses

    def resolve(self, container: Obj, name: str) -> list[str]:
        """Resolves a name as Docker's embedded DNS server would for a container; empty if the name is unknown."""
        query = name.lower().removesuffix(".")
        for network_name, entry in container["NetworkSettings"]["Networks"].items():
            network, name = entry["NetworkID"], query.removesuffix(f".{network_name.lower()}")
            service = self._by_name.get((network, name.removeprefix("tasks.")))
            if service is not None and (targets := self.targets(network, service)):
                virtual = virtual_ip(service, network)
                return [virtual] if virtual and not name.startswith("tasks.") else targets
            for endpoint in self.by_network[network].values():
                if endpoint.container is not None and name in map(str.lower, _names(endpoint.container, network)):
                    return [endpoint.address]
        return []


def _names(container: Obj, network: str) -> Iterator[str]:
    yield from (container["Name"].removeprefix("/"), container["Config"]["Hostname"])
    for endpoint in container["NetworkSettings"]["Networks"].values():
        yield from (endpoint["Aliases"] or ()) if endpoint["NetworkID"] == network else ()


def is_up(world: World, host: FakeHost) -> bool:
    """Returns false if the host is a swarm node whose state is ``down``, and true otherwise."""
    return host.node_id not in world.nodes or world.nodes[host.node_id]["Status"]["State"] != "down"


def endpoint_index(world: World) -> EndpointIndex:
    """Returns the ``EndpointIndex`` of the simulated swarm, cached until the swarm changes."""
    return _cached_index(world, world.changes)


@functools.lru_cache(maxsize=2)
def _cached_index(world: World, changes: int) -> EndpointIndex:
    return EndpointIndex(world)
