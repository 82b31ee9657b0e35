"""Responses of the simulated network probe (see ``backends.nodes.probe``)."""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_interface

from backends.demo import web
from backends.demo.endpoints import FakeEndpoint, endpoint_index
from backends.demo.engine_json import Obj, mac
from backends.demo.kernel import (
    LOOPBACK,
    MESH,
    Nic,
    endpoint_at,
    interfaces_of,
    is_open,
    listeners,
    mtu_of,
    process_of,
    route_to,
    rules,
)
from backends.demo.network_faults import DELIVERED, apply_faults, arrives, delivery_stages, overlay_stages
from backends.demo.sockets import OUTSIDE, OUTSIDE_NAME, FakeConnection, connections
from backends.demo.world import FakeHost, World
from backends.model.wire import rfc3339

_LOG = logging.getLogger(__name__)
_DOCKER_DNS = "127.0.0.11"
_CONNECTING, _CLOSED = 2, 6
_STATES = {1: "open", _CONNECTING: "connecting", _CLOSED: "closed"}


@dataclass(eq=False)
class Sniffer:
    """A simulated packet capture on one node.

    ``marks`` is the number of test packets to wait for. If that number is 0, ordinary overlay traffic is captured.
    """

    marks: int = 0
    captured: Counter[tuple[str, str, str, str]] = field(default_factory=Counter)
    last: float = 0.0
    """Monotonic time of the last packet to or from the node; 0 if there was none."""


def handle_request(world: World, node_id: str, request: Obj) -> Obj:
    """Simulates one response of the probe.

    The real probe is ``backends/on_node/probe.py``. The response's ``takes`` field is the simulated duration in
    seconds.
    """
    host = world.machine_of(node_id)
    try:
        response = _HANDLERS[request["do"]](FakeNamespace.find(world, host, request.get("at", "")), request)
        return apply_faults(world, request["do"], host, response)
    except OSError as error:
        return {"problem": str(error)}
    except Exception as error:
        # A bug in the simulation must look like a probe error instead of leaving the request pending.
        _LOG.exception("%s", request)
        return {"problem": f"{type(error).__name__}: {error}"}


@dataclass(frozen=True)
class FakeNamespace:
    """A simulated network namespace in which to run a diagnostic, such as a ping.

    It can be a node's namespace, a container's, or one of Docker's internal ones, such as ``ingress_sbox``.
    """

    world: World
    host: FakeHost
    container: Obj | None
    network: Obj | None
    """The overlay network that this namespace belongs to, if it is one of Docker's internal namespaces."""
    interfaces: list[Nic]

    @classmethod
    def find(cls, world: World, host: FakeHost, at: str) -> FakeNamespace:
        """Looks up a simulated network namespace on ``host``.

        The argument ``at`` is a container ID, or the name of a Docker namespace such as ``ingress_sbox``. An empty
        string selects the host's own namespace. A missing namespace raises the same ``OSError`` as on a real node (see
        ``backends.on_node``).
        """
        if not at:
            return cls(world, host, None, None, interfaces_of(world, host, None))
        if len(at) == 64:
            container = host.containers.get(at)
            if container is None or not container["State"]["Running"]:
                raise OSError("the container does not run here")
            return cls(world, host, container, None, interfaces_of(world, host, container))
        for key, network in world.networks.items():
            balancer = world.balancers.get((key, host.name))
            if balancer and at in (key[:10], "ingress_sbox" if network["Ingress"] else f"lb_{key[:9]}"):
                prefix = network["IPAM"]["Config"][0]["Subnet"].rpartition("/")[2]
                eth0 = Nic("eth0", 15, mtu_of(network), address=f"{balancer}/{prefix}", network=key, peer=16)
                eth1 = Nic("eth1", 17, address=f"{MESH}/16", gateway="172.18.0.1", peer=18)
                return cls(world, host, None, network, [LOOPBACK, eth0, *([eth1] if network["Ingress"] else ())])
        raise OSError("this node is not on that network")

    @property
    def connections(self) -> list[FakeConnection]:
        """The TCP connections of the namespace's container; empty if the namespace does not belong to a container."""
        return connections(self.world, self.world.now()).get(self.container["Id"], []) if self.container else []

    def reach(self, address: str) -> tuple[Nic | None, FakeEndpoint | None]:
        """Simulates routing a packet from this network namespace to the IP ``address``.

        Returns (outgoing interface, container or host that receives the packet). The receiver is ``None`` if nothing
        has that address. Both are ``None`` if there is no route.
        """
        nic, gateway = route_to(self.interfaces, address)
        if nic is None:
            return None, None
        if gateway:
            nic = nic._replace(network="")  # via a gateway, the packet leaves the Docker network
        if address == OUTSIDE:
            return nic, FakeEndpoint(address, self.host)
        return nic, endpoint_at(self.world, self.host, self.container, nic, address)

    def round_trip(self, nic: Nic, endpoint: FakeEndpoint, port: str, size: int = 84) -> bool:
        """Simulates sending a packet to ``endpoint`` and receiving a reply. Returns whether both packets arrive."""
        network = self.world.networks.get(nic.network)
        directions = (self.host, endpoint.host), (endpoint.host, self.host)
        if network is None:
            return all(arrives(self.world, *hosts, port, size) for hosts in directions)
        return all(_send(self.world, *hosts, network, size) for hosts in directions)


def _ip_of(nic: Nic) -> str:
    return nic.address.partition("/")[0]


def _send(world: World, source: FakeHost, target: FakeHost, network: Obj, size: int) -> bool:
    """Simulates sending a packet over an overlay network. Returns whether the packet arrives.

    If the network is encrypted, the packet is also reported to any packet captures that run on the two nodes.
    """
    stages = overlay_stages(world, source, target, network, size)
    if source is not target and network["Driver"] == "overlay" and "encrypted" in network["Options"]:
        _notify_sniffers(world, source, target, "encrypted", stages)
    return stages == DELIVERED


def _notify_sniffers(
    world: World, source: FakeHost, target: FakeHost, text: str, target_stages: tuple[str, ...], *, marked: bool = False
) -> None:
    now = time.monotonic()
    for host, stages in ((source, ("sent",)), (target, target_stages)):
        for sniffer in world.sniffers[host.name]:
            sniffer.last = now
            for stage in stages if marked == bool(sniffer.marks) else ():
                sniffer.captured[stage, source.address, target.address, text] += 1


def _mark(namespace: FakeNamespace, request: Obj) -> Obj:
    """Simulates sending test packets to other nodes, each with a payload that a packet sniffer can recognize.

    Port 0 stands for ESP (IPsec).
    """
    for address, port, text in request["to"]:
        target = next((host for host in namespace.world.hosts.values() if host.address == address), namespace.host)
        stages = delivery_stages(namespace.world, namespace.host, target, f"{port} udp" if port else "ESP")
        _notify_sniffers(namespace.world, namespace.host, target, text, stages, marked=True)
    return {"problems": [""] * len(request["to"])}


def _container(namespace: FakeNamespace, request: Obj) -> Obj:
    container = namespace.container
    if container is None:
        raise OSError("the container does not run here")
    pairs = [item.partition("=") for item in container["Config"]["Env"]]
    search_terms = request.get("words") or ()
    shown = {
        name: value
        for name, _, value in pairs
        if name.lower().endswith("_proxy") or any(w in value for w in search_terms)
    }
    overlay = any(item.network in namespace.world.networks for item in namespace.interfaces)
    rows = namespace.connections
    near = {
        conn.remote: nic.network
        for conn in rows
        for nic in [route_to(namespace.interfaces, conn.remote)[0]]
        if nic and nic.network
    }
    index, connecting = endpoint_index(namespace.world), sum(item.state == _CONNECTING for item in rows)
    return {
        "interfaces": [item.to_json() for item in namespace.interfaces],
        "servers": [_DOCKER_DNS if overlay else "10.20.0.2"],
        "domains": [],
        "environment": shown,
        "sockets": [*listeners(namespace.world, namespace.host, container), *_sockets(container, rows)],
        "stopped": container["State"]["Paused"],
        "seconds": namespace.world.now() - (rfc3339.parse(container["State"]["StartedAt"]) or 0.0),
        "neighbours": {item: mac(item) if index.has(on, item) else "" for item, on in near.items()},
        "errors": {"InCsumErrors": 0, "AttemptFails": 7 * connecting},
        "outside": any(item.gateway for item in namespace.interfaces),
    }


def _sandbox(namespace: FakeNamespace, request: Obj) -> Obj:
    state = _container(namespace, request)
    on_node = {nic.number: nic for nic in interfaces_of(namespace.world, namespace.host, None)}
    for number, (nic, link) in enumerate(zip(namespace.interfaces, state["interfaces"], strict=True)):
        packets = int(state["seconds"] * 7 / number) if number else 0
        link.update(mac=mac(_ip_of(nic)) if nic.address and number else "")
        link.update(received=[310 * packets, packets, 0, 0], sent=[870 * packets, packets, 0, 0])
        if peer := on_node.get(nic.peer):
            link["other_end"] = {"name": peer.name, "bridge": on_node[peer.master].name}
        elif nic.kind == "veth" and nic.network:
            link["other_end"] = {"name": f"veth{number}", "bridge": "br0", "namespace": f"1-{nic.network[:10]}"}
    return {**state, "routes": _routing_table(namespace)}


def _routing_table(namespace: FakeNamespace) -> list[Obj]:
    routed = [nic for nic in namespace.interfaces if nic.address and nic is not LOOPBACK]
    return [
        *({"to": "0.0.0.0/0", "interface": nic.name, "gateway": nic.gateway} for nic in routed if nic.gateway),
        *({"to": str(ip_interface(nic.address).network), "interface": nic.name, "gateway": ""} for nic in routed),
    ]


def _sockets(container: Obj, rows: list[FakeConnection]) -> Iterator[Obj]:
    counts = Counter((conn.local, conn.remote, conn.remote_port, _STATES[conn.state]) for conn in rows)
    for (local, remote, port, state), count in counts.items():
        yield {"protocol": "tcp", "local": local, "port": 0, "remote": remote, "remote_port": port} | {
            "state": state,
            "process": process_of(container) if state != "closed" else "",
            "waiting": 0,
            "count": count,
        }


def _node(namespace: FakeNamespace, request: Obj) -> Obj:
    world, host = namespace.world, namespace.host
    addresses = [
        [container["NetworkSettings"]["SandboxKey"].rpartition("/")[2], _ip_of(nic), nic.peer]
        for container in host.containers.values()
        if container["State"]["Running"] and container["HostConfig"]["NetworkMode"] != "host"
        for nic in interfaces_of(world, host, container)
        if nic is not LOOPBACK
    ]
    for (key, name), address in world.balancers.items():
        if name == host.name and key in world.networks:
            ingress = world.networks[key]["Ingress"]
            addresses.append(["ingress_sbox" if ingress else f"lb_{key[:9]}", address, 16])
            addresses.append([f"1-{key[:10]}", world.networks[key]["IPAM"]["Config"][0]["Gateway"], 0])
            if ingress:
                addresses.append(["ingress_sbox", MESH, 18])
    return {
        "interfaces": [
            nic.to_json(driver="" if nic.kind or nic is LOOPBACK else "virtio_net") for nic in namespace.interfaces
        ],
        "routes": _routing_table(namespace),
        "forwards": True,
        "missing": [],
        "firewall": rules(world, host),
        "sockets": list(listeners(world, host, None)),
        "held": addresses,
    }


def _overlay(namespace: FakeNamespace, request: Obj) -> Obj:
    network, host = namespace.network, namespace.host
    if network is None:
        raise OSError("this node is not on that network")
    endpoints, size = endpoint_index(namespace.world).by_network[network["Id"]].values(), mtu_of(network)
    config = network["IPAM"]["Config"][0]
    gateway = f"{config['Gateway']}/{config['Subnet'].rpartition('/')[2]}"
    data = namespace.world.cluster["DataPathPort"] if namespace.world.cluster else 4789
    local = [item for item in endpoints if item.host is host]
    nics = [LOOPBACK, Nic("br0", 2, size, "bridge", gateway), Nic("vxlan0", 13, size, "vxlan", master=2, peer=13)]
    nics += [Nic(f"veth{n}", 16 + 2 * n, size, master=2, peer=15 + 2 * n) for n in range(len(local))]
    remote = [item for item in endpoints if item.host is not host]
    return {
        "interfaces": [item.to_json(**({"port": data} if item.kind == "vxlan" else {})) for item in nics],
        "forwarding": {mac(item.address): item.host.address for item in remote},
        "neighbours": {item.address: mac(item.address) for item in remote},
    }


def _balancer(namespace: FakeNamespace, request: Obj) -> Obj:
    network, world, index = namespace.network, namespace.world, endpoint_index(namespace.world)
    if network is None:
        raise OSError("this node is not on that network")
    targets: dict[str, list[str]] = {}
    for (key, address), service in index.virtual.items():
        if key == network["Id"] and (addresses := index.targets(key, service)):
            ports = service["Endpoint"].get("Ports") or () if network["Ingress"] else ()
            names = [
                f"{entry['PublishedPort']}/{entry['Protocol']}" for entry in ports if entry.get("PublishMode") != "host"
            ]
            targets |= dict.fromkeys(names if network["Ingress"] else [address], addresses)
    return {
        "interfaces": [nic.to_json() for nic in namespace.interfaces],
        "forwards": True,
        "has_ipvs": True,
        "targets": targets,
        "marked": sorted(targets),
        "connections": list(_balanced(world, namespace.host, targets)),
    }


def _balanced(world: World, host: FakeHost, targets: dict[str, list[str]]) -> Iterator[list[str]]:
    """Yields the client address and virtual IP of each load-balanced connection on this node."""
    for key, rows in connections(world, world.now()).items():
        for conn in rows if key in host.containers else ():
            if conn.state == 1 and conn.remote in targets:
                yield [conn.local, conn.remote]


def _routes(namespace: FakeNamespace, request: Obj) -> Obj:
    routes: list[Obj] = []
    for address in request["to"]:
        nic, gateway = route_to(namespace.interfaces, address)
        if nic is None:
            routes.append({"to": address, "problem": "Network is unreachable"})
            continue
        routes.append({"to": address, "interface": nic.name, "gateway": gateway})
    return {"routes": routes}


def _connect(namespace: FakeNamespace, request: Obj) -> Obj:
    results, protocol, limit = [], request.get("protocol") or "tcp", request["limit"]
    for host, port in request["to"]:
        result = {"host": host, "port": port, "result": "timed out", "ms": limit * 1000}
        results.append(result)
        nic, endpoint = namespace.reach(host)
        if nic is None:
            result.update(result="Network is unreachable", ms=0.02)
        elif endpoint is not None and namespace.round_trip(nic, endpoint, f"{port} {protocol}"):
            listening = is_open(namespace.world, endpoint, protocol, port, inside=nic is LOOPBACK)
            if listening and protocol == "udp":
                continue  # an empty datagram gets no reply
            on_node = endpoint.address == endpoint.host.address
            if listening and on_node and not _mesh_delivers(namespace.world, endpoint.host, protocol, port):
                continue
            result.update(result="open" if listening else "refused", ms=_ms(namespace, endpoint))
    return {"connected": results, "takes": max((attempt["ms"] / 1000 for attempt in results), default=0.0)}


def _mesh_delivers(world: World, entry: FakeHost, protocol: str, port: int) -> bool:
    """Returns whether a connection to ``port`` gets through the simulated routing mesh.

    ``entry`` is the node that receives the connection. Returns ``True`` if the port is not published through the mesh.
    """
    if not (address := mesh_address(world, protocol, port)):
        return True
    mesh = FakeNamespace.find(world, entry, "ingress_sbox")
    nic, endpoint = mesh.reach(address)
    return bool(nic and endpoint and mesh.round_trip(nic, endpoint, f"{port} {protocol}"))


def mesh_address(world: World, protocol: str, port: int) -> str:
    """Returns the virtual IP on the ingress network of the service that publishes a port; empty if none does."""
    for (network, address), service in endpoint_index(world).virtual.items():
        ports = service["Endpoint"].get("Ports") or () if world.networks[network]["Ingress"] else ()
        if any(
            (entry["Protocol"], entry["PublishedPort"], entry["PublishMode"]) == (protocol, port, "ingress")
            for entry in ports
        ):
            return address
    return ""


def _ms(namespace: FakeNamespace, endpoint: FakeEndpoint) -> float:
    return 0.08 if endpoint.host is namespace.host else 0.4 + len(endpoint.host.name) % 5 / 20


def _ping(namespace: FakeNamespace, request: Obj) -> Obj:
    results, timed_out, index = [], False, endpoint_index(namespace.world)
    for size in request["sizes"]:
        for host in request["to"]:
            result = {"host": host, "size": size, "result": "timed out"}
            results.append(result)
            nic, endpoint = namespace.reach(host)
            if nic is not None and (nic.network, host) in index.virtual:
                endpoint = FakeEndpoint(host, namespace.host)  # the node itself replies for a virtual IP
            if nic is None:
                result["result"] = "Network is unreachable"
            elif size > nic.mtu:
                result["result"] = "too big"
            elif endpoint is not None and namespace.round_trip(nic, endpoint, "icmp", size):
                result |= {"result": "ok", "ms": _ms(namespace, endpoint)}
            timed_out = timed_out or result["result"] == "timed out"
    return {"pinged": results, "takes": request["limit"] if timed_out else 0.0}


def pings(world: World, host: FakeHost, container_id: str, address: str) -> bool:
    """Returns whether ``address`` replies to a ping from a container, or from the host if ``container_id`` is empty."""
    request = {"do": "ping", "at": container_id, "to": [address], "sizes": [84], "limit": 1}
    return bool(handle_request(world, host.node_id, request).get("pinged", [{}])[0].get("result") == "ok")


def _resolve(namespace: FakeNamespace, request: Obj) -> Obj:
    results, container = [], namespace.container
    for name in request["names"]:
        result = {"name": name, "addresses": [], "by": "", "full": name, "result": "no such name", "ms": 0.7}
        results.append(result)
        addresses = endpoint_index(namespace.world).resolve(container, name) if container else []
        if name == "localhost" or (container and name == container["Config"]["Hostname"]):
            result |= {"addresses": ["127.0.0.1"] if name == "localhost" else addresses, "by": "hosts", "result": "ok"}
        elif addresses or name == OUTSIDE_NAME:
            result |= {"addresses": addresses or [OUTSIDE], "by": request.get("server") or _DOCKER_DNS, "result": "ok"}
        elif public := web.public_addresses(namespace.world, name):
            result |= {"addresses": public, "by": _DOCKER_DNS if container else "10.20.0.2", "result": "ok"}
    return {"named": results}


def _dials(namespace: FakeNamespace, request: Obj) -> Obj:
    """Simulates watching which addresses and ports a container tries to connect to."""
    listens = {listener["port"] for listener in listeners(namespace.world, namespace.host, namespace.container)}
    rows = [conn for conn in namespace.connections if conn.port not in listens and conn.state in (_CLOSED, _CONNECTING)]
    counts = Counter((conn.remote, conn.remote_port, conn.state == _CLOSED) for conn in rows)
    dials = []
    for (remote, port, open_), count in counts.items():
        tries = max(1, round(count * request["limit"] / 60))
        dials.append([remote, port, tries, tries if open_ else 0, 0])
    return {"dialled": dials, "takes": request["limit"]}


def _connect_result(namespace: FakeNamespace, address: str, port: int) -> str:
    return str(_connect(namespace, {"to": [(address, port)], "limit": 1})["connected"][0]["result"])


def _proxied(world: World, proxy: Obj, host: str) -> web.ProxiedRequest:
    def connect(container: Obj, address: str, port: int) -> str:
        machine = next(node for node in world.hosts.values() if container["Id"] in node.containers)
        return _connect_result(FakeNamespace.find(world, machine, container["Id"]), address, port)

    return web.proxied(world, proxy, host, connect)


def _http_get(namespace: FakeNamespace, request: Obj) -> Obj:
    world, address, port = namespace.world, request["address"], request["port"]
    if (result := _connect_result(namespace, address, port)) != "open":
        return {"failed": "connect", "error": result}
    proxy = web.proxy_of(world, port) if any(node.address == address for node in world.hosts.values()) else None
    if request["tls"] and port != 443:
        return {"failed": "tls", "error": "wrong version number"}
    if proxy is not None and not request["tls"]:
        return {"status": 301, "location": f"https://{request['host']}{request['target']}", "ms": 1.2}
    return web.response(world, request, _proxied(world, proxy, request["host"]).status if proxy else 200)


def _http_watch(namespace: FakeNamespace, request: Obj) -> Obj:
    """Simulates watching a proxy container's outgoing connections while a test HTTPS request passes through it.

    The result describes the backend connection that the proxy would open for the request's host name. The simulation
    does not wait for the request.
    """
    proxy = web.proxy_of(namespace.world, 443) if request["tls"] else None
    status, sender, dial = _proxied(namespace.world, proxy, request["host"]) if proxy else (0, "", None)
    if dial is None or sender != request["at"]:
        return {}
    return {"dials": [dial]} | ({"address": dial["host"], "port": dial["port"], "status": 200} if status == 200 else {})


def _rules(namespace: FakeNamespace, request: Obj) -> Obj:
    of_node = namespace.container is None and namespace.network is None
    return rules(namespace.world, namespace.host) if of_node else {}


_HANDLERS: dict[str, Callable[[FakeNamespace, Obj], Obj]] = {
    "process": lambda namespace, request: {"pid": 1},
    "container": _container,
    "sandbox": _sandbox,
    "node": _node,
    "overlay": _overlay,
    "balancer": _balancer,
    "route_get": _routes,
    "connect": _connect,
    "resolve": _resolve,
    "ping": _ping,
    "mark": _mark,
    "rules": _rules,
    "dials": _dials,
    "http_get": _http_get,
    "http_watch": _http_watch,
    "http_unwatch": lambda namespace, request: {},
}
