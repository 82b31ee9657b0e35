"""Builds the Engine API JSON of simulated networks."""

from __future__ import annotations

from backends.fake.engine_json import Obj, hex_id, swarm_id
from backends.fake.world import FakeHost, World


def network_json(
    key: str,
    name: str,
    driver: str,
    scope: str,
    *,
    created: str,
    subnet: str = "",
    gateway: str = "",
    ip_range: str = "",
    options: dict[str, str] | None = None,
    labels: dict[str, str] | None = None,
    internal: bool = False,
    attachable: bool = False,
    ingress: bool = False,
    request: Obj | None = None,
) -> Obj:
    """Returns a network's Engine API JSON, without endpoints and peers.

    ``request`` is the body of the create request, which supplies further subnets and the IPv6 and IPAM settings.
    """
    request = request or {}
    more = [dict(one) for one in ((request.get("IPAM") or {}).get("Config") or [])[1:]]
    config: Obj = {"Subnet": subnet} | ({"IPRange": ip_range} if ip_range else {})
    if gateway:
        config["Gateway"] = gateway
    return {
        "Name": name,
        "Id": key,
        "Created": created,
        "Scope": scope,
        "Driver": driver,
        "EnableIPv4": True,
        "EnableIPv6": bool(request.get("EnableIPv6")),
        "IPAM": {
            "Driver": (request.get("IPAM") or {}).get("Driver") or "default",
            "Options": (request.get("IPAM") or {}).get("Options") or None,
            "Config": [config, *more] if subnet else [],
        },
        "Internal": internal,
        "Attachable": attachable,
        "Ingress": ingress,
        "ConfigFrom": request.get("ConfigFrom") or {"Network": ""},
        "ConfigOnly": bool(request.get("ConfigOnly")),
        "Containers": {},
        "Options": options or {},
        "Labels": labels or {},
    }


def add_network(
    world: World,
    name: str,
    subnet: str,
    *,
    driver: str = "overlay",
    gateway: str = "",
    ip_range: str = "",
    stack: str = "",
    age: float = 0.0,
    options: dict[str, str] | None = None,
    internal: bool = False,
    attachable: bool = False,
    ingress: bool = False,
    key: str = "",
    request: Obj | None = None,
) -> str:
    """Adds a swarm-scoped network and returns its ID. An overlay gets the next free VNI."""
    key = key or swarm_id(f"network/{name}")
    options = dict(options or {})
    if driver == "overlay":
        options.setdefault("com.docker.network.driver.overlay.vxlanid_list", str(4096 + len(world.networks)))
    labels = {"com.docker.stack.namespace": stack} if stack else {}
    base = subnet.partition("/")[0].rpartition(".")[0]
    world.networks[key] = network_json(
        key,
        name,
        driver,
        "swarm",
        created=world.stamp(age),
        subnet=subnet,
        gateway=gateway or (f"{base}.1" if subnet else ""),
        ip_range=ip_range,
        options=options,
        labels=labels,
        internal=internal,
        attachable=attachable,
        ingress=ingress,
        request=request,
    )
    for host in world.hosts.values() if ingress else ():
        allocate_balancer(world, key, host.name)
    world.touch("network", key)
    return key


def allocate_balancer(world: World, network_id: str, node: str) -> None:
    """Allocates an overlay's load balancer address on a node.

    Every node with a task on the overlay needs one; for ingress, all nodes do.
    """
    if node and world.networks[network_id]["Driver"] == "overlay" and (network_id, node) not in world.balancers:
        address = world.address(network_id)
        if address:
            world.balancers[network_id, node] = address.partition("/")[0]


def add_local_network(
    world: World,
    host: FakeHost,
    name: str,
    subnet: str = "",
    *,
    driver: str = "bridge",
    age: float = 41 * 86400.0,
    options: dict[str, str] | None = None,
    labels: dict[str, str] | None = None,
) -> str:
    """Adds a host-local network and returns its ID."""
    key = hex_id(f"{host.name}/network/{name}")
    base = subnet.partition("/")[0].rpartition(".")[0]
    host.networks[key] = network_json(
        key,
        name,
        driver,
        "local",
        created=world.stamp(age),
        subnet=subnet,
        gateway=f"{base}.1" if subnet else "",
        options=options,
        labels=labels,
    )
    world.touch("network", key)
    return key


def add_builtin_networks(world: World, host: FakeHost, *, swarm: bool = True) -> None:
    """Adds ``bridge``, ``host`` and ``none``, and on a node of a swarm ``docker_gwbridge``."""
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
