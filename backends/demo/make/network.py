"""Builds the Engine API JSON of simulated networks."""

from __future__ import annotations

from backends.demo.engine_json import Obj, hex_id, swarm_id
from backends.demo.world import FakeHost, World


def store_network(world: World, host: FakeHost | None, key: str, subnet: str, request: Obj, age: float = 0.0) -> str:
    """Adds a network with the ID ``key`` to the simulation, and returns that ID.

    The network is local to ``host``, or swarm-scoped if ``host`` is ``None``. ``request`` is the body of ``POST
    /networks/create``. ``subnet`` is the network's first subnet, and may be empty.
    """
    ipam, options = request.get("IPAM") or {}, dict(request.get("Options") or {})
    first, *more = ipam.get("Config") or [{}]
    config = {"Subnet": subnet} | ({"IPRange": first["IPRange"]} if first.get("IPRange") else {})
    config["Gateway"] = first.get("Gateway") or subnet.partition("/")[0].rpartition(".")[0] + ".1"
    if request["Driver"] == "overlay":
        options.setdefault("com.docker.network.driver.overlay.vxlanid_list", str(4096 + len(world.networks)))
    network = (host or world).networks[key] = {
        "Name": request["Name"],
        "Id": key,
        "Created": world.stamp(age),
        "Scope": "local" if host else "swarm",
        "Driver": request["Driver"],
        "EnableIPv4": True,
        "EnableIPv6": bool(request.get("EnableIPv6")),
        "IPAM": {
            "Driver": ipam.get("Driver") or "default",
            "Options": ipam.get("Options") or None,
            "Config": [config, *more] if subnet else [],
        },
        "Internal": bool(request.get("Internal")),
        "Attachable": not host and bool(request.get("Attachable")),
        "Ingress": not host and bool(request.get("Ingress")),
        "ConfigFrom": request.get("ConfigFrom") or {"Network": ""},
        "ConfigOnly": bool(request.get("ConfigOnly")),
        "Containers": {},
        "Options": options,
        "Labels": request.get("Labels") or {},
    }
    for name in world.hosts if network["Ingress"] else ():
        allocate_balancer(world, key, name)
    world.touch("network", key)
    return key


def add_network(
    world: World, name: str, subnet: str, *, stack: str = "", age: float = 0.0, key: str = "", **fields: object
) -> str:
    """Adds a swarm network and returns its ID.

    ``fields`` sets fields of the ``POST /networks/create`` body by their lowercase names, as in ``attachable=True``.
    """
    request = {"Name": name, "Driver": "overlay", "Labels": {"com.docker.stack.namespace": stack} if stack else {}}
    return store_network(world, None, key or swarm_id(f"network/{name}"), subnet, request | _request(fields), age)


def add_local_network(
    world: World, host: FakeHost, name: str, subnet: str = "", *, age: float = 41 * 86400.0, **fields: object
) -> str:
    """Adds a local network to ``host`` and returns its ID. ``fields`` works as in ``add_network``."""
    request = {"Name": name, "Driver": "bridge"} | _request(fields)
    return store_network(world, host, hex_id(f"{host.name}/network/{name}"), subnet, request, age)


def _request(fields: Obj) -> Obj:
    return {"IPAM" if name == "ipam" else name.title(): value for name, value in fields.items()}


def allocate_balancer(world: World, network_id: str, node: str) -> None:
    """Allocates the IP address of a node's load balancer endpoint on an overlay network.

    A node needs such an endpoint on every overlay network on which it runs a task, and always on the ingress network.
    """
    if node and world.networks[network_id]["Driver"] == "overlay" and (network_id, node) not in world.balancers:
        address = world.address(network_id)
        if address:
            world.balancers[network_id, node] = address.partition("/")[0]


def add_builtin_networks(world: World, host: FakeHost, *, swarm: bool = True) -> None:
    """Adds the networks ``bridge``, ``host`` and ``none`` to a host; with ``swarm``, also ``docker_gwbridge``."""
    bridge = {
        "com.docker.network.bridge.default_bridge": "true",
        "com.docker.network.bridge.enable_icc": "true",
        "com.docker.network.bridge.enable_ip_masquerade": "true",
        "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",
        "com.docker.network.bridge.name": "docker0",
        "com.docker.network.driver.mtu": "1500",
    }
    add_local_network(world, host, "bridge", "172.17.0.0/16", options=bridge)
    add_local_network(world, host, "host", driver="host")
    add_local_network(world, host, "none", driver="null")
    if swarm:
        gateway = {
            "com.docker.network.bridge.enable_icc": "false",
            "com.docker.network.bridge.enable_ip_masquerade": "true",
            "com.docker.network.bridge.name": "docker_gwbridge",
        }
        add_local_network(world, host, "docker_gwbridge", "172.18.0.0/16", options=gateway)
