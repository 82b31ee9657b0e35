"""Kernel network state of a simulated node: interfaces, routes, listeners and firewall rules."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address, ip_interface
from typing import NamedTuple

from backends.change.network.driver_options import DEFAULT_MTU, ENCRYPTED, MTU, overlay_mtu
from backends.demo.endpoints import FakeEndpoint, endpoint_index, is_up
from backends.demo.engine_json import Obj
from backends.demo.sockets import OUTSIDE, bridge_address, listens
from backends.demo.world import FakeHost, World

_GATEWAY = "docker_gwbridge"
#: Address of the routing mesh's load balancer (``ingress_sbox``) on ``docker_gwbridge``.
MESH = "172.18.0.2"


class Nic(NamedTuple):
    name: str
    number: int
    mtu: int = 1500
    kind: str = "veth"
    address: str = ""
    """IP address in CIDR notation."""
    gateway: str = ""
    network: str = ""
    """ID of the Docker network that the interface belongs to."""
    master: int = 0
    peer: int = 0

    def to_json(self, **extra: object) -> Obj:
        """Returns the interface as JSON, as the probe would report it, plus the ``extra`` fields."""
        addresses = [self.address] if self.address else []
        fields = {"name": self.name, "index": self.number, "mtu": self.mtu, "kind": self.kind}
        fields |= {"master": self.master, "peer": self.peer, "port": 0}
        return {**fields, "addresses": addresses, **extra}


LOOPBACK = Nic("lo", 1, 65536, "", "127.0.0.1/8")


def mtu_of(network: Obj) -> int:
    options = network["Options"] or {}
    mtu = int(options.get(MTU) or DEFAULT_MTU)
    return overlay_mtu(mtu, ENCRYPTED in options) if network["Driver"] == "overlay" else mtu


def interfaces_of(world: World, host: FakeHost, container: Obj | None) -> list[Nic]:
    """Returns the network interfaces of ``container``, or of the node if ``container`` is ``None``."""
    if container is None or container["HostConfig"]["NetworkMode"] == "host":
        return list(_of_node(world, host))
    nics, needs_gateway = [LOOPBACK], False
    for endpoint in container["NetworkSettings"]["Networks"].values():
        network = {**world.networks, **host.networks}.get(endpoint["NetworkID"])
        if network is None or not endpoint["IPAddress"]:
            continue
        index, overlay = _index(container, len(nics)), network["Driver"] == "overlay"
        needs_gateway = needs_gateway or (overlay and not network["Internal"])
        kind = "macvlan" if network["Driver"] == "macvlan" else "veth"
        nic = Nic(
            f"eth{len(nics) - 1}", index, mtu_of(network), kind, f"{endpoint['IPAddress']}/{endpoint['IPPrefixLen']}"
        )
        nics.append(nic._replace(gateway=endpoint["Gateway"], network=network["Id"], peer=index + 1))
    if needs_gateway:
        index, address = _index(container, len(nics)), f"{bridge_address(container['Id'])}/16"
        nics.append(Nic(f"eth{len(nics) - 1}", index, 1500, "veth", address, "172.18.0.1", _GATEWAY, 0, index + 1))
    return nics


def _index(container: Obj, number: int) -> int:
    return int(container["State"]["Pid"]) * 20 + 2 * number


def _of_node(world: World, host: FakeHost) -> Iterator[Nic]:
    yield LOOPBACK
    subnet_base = host.address.rpartition(".")[0]
    yield Nic("eth0", 2, 1500, "", f"{host.address}/24", f"{subnet_base}.1")
    parents = {(net["Options"] or {}).get("parent", "") for net in world.networks.values()}
    for number, parent in enumerate(sorted(parents - {"", "eth0"})):
        yield Nic(parent, 3 + number, kind="vlan")
    bridges: dict[str, int] = {}
    for network in host.networks.values():
        if network["Driver"] == "bridge" and network["IPAM"]["Config"]:
            config, number = network["IPAM"]["Config"][0], 10 + len(bridges)
            name = (network["Options"] or {}).get("com.docker.network.bridge.name") or f"br-{network['Id'][:12]}"
            bridges[_GATEWAY if name == _GATEWAY else network["Id"]] = number
            prefix = config["Subnet"].rpartition("/")[2]
            yield Nic(name, number, mtu_of(network), "bridge", f"{config['Gateway']}/{prefix}", "", network["Id"])
    for container in host.containers.values():
        for nic in (
            interfaces_of(world, host, container)
            if container["State"]["Running"] and not _uses_host_network(container)
            else ()
        ):
            if nic.network in bridges:
                name = f"veth{container['Id'][:5]}{nic.number % 100:02}"
                yield Nic(name, nic.peer, master=bridges[nic.network], peer=nic.number)


def _uses_host_network(container: Obj) -> bool:
    return bool(container["HostConfig"]["NetworkMode"] == "host")


def route_to(nics: list[Nic], address: str) -> tuple[Nic | None, str]:
    """Returns the outgoing interface and gateway for an address; the interface is ``None`` without a route."""
    packed = ip_address(address)
    if packed.is_loopback or any(nic.address.partition("/")[0] == address for nic in nics):
        return LOOPBACK, ""
    on_link = next((nic for nic in nics if nic.address and packed in ip_interface(nic.address).network), None)
    default = next((nic for nic in reversed(nics) if nic.gateway), None)
    return (on_link, "") if on_link is not None else (default, default.gateway if default is not None else "")


def endpoint_at(world: World, host: FakeHost, container: Obj | None, nic: Nic, address: str) -> FakeEndpoint | None:
    """Returns the simulated container or host that receives packets sent to ``address`` through ``nic``."""
    index = endpoint_index(world)
    if nic is LOOPBACK:
        return FakeEndpoint(address, host, container)
    if endpoint := index.by_network[nic.network].get(address):
        return endpoint
    service = index.virtual.get((nic.network, address))
    if service is not None:
        targets = [index.by_network[nic.network][ip] for ip in index.targets(nic.network, service)]
        return min(targets, key=lambda end: end.host is not host, default=FakeEndpoint(address, host))
    network = world.networks.get(nic.network)
    if network is not None:
        return FakeEndpoint(address, host) if network["IPAM"]["Config"][0].get("Gateway") == address else None
    return next(
        (
            FakeEndpoint(address, peer)
            for peer in world.hosts.values()
            if peer.address == address and is_up(world, peer)
        ),
        None,
    )


def listeners(world: World, host: FakeHost, container: Obj | None) -> Iterator[Obj]:
    if container is not None and not _uses_host_network(container):
        for port in listens(world, container):
            yield _listener("tcp", "0.0.0.0" if port > 0 else "127.0.0.1", abs(port), process_of(container))
        return
    yield _listener("tcp", "0.0.0.0", 22, "sshd")
    if host.node_id:
        yield _listener("udp", "0.0.0.0", 4789, "")
        for protocol in ("tcp", "udp"):
            yield _listener(protocol, "::", 7946, "dockerd")
        if world.nodes[host.node_id]["Spec"]["Role"] == "manager":
            yield _listener("tcp", "::", 2377, "dockerd")
    for protocol, port, address, _ in published(world, host):
        yield _listener(protocol, "::", port, "dockerd" if address == MESH else "docker-proxy")


def _listener(protocol: str, local: str, port: int, process: str) -> Obj:
    fields = {"protocol": protocol, "local": local, "port": port, "remote": "::" if local == "::" else "0.0.0.0"}
    return {**fields, "remote_port": 0, "state": "listening", "process": process, "waiting": 0, "count": 1}


def process_of(container: Obj) -> str:
    """Returns the name of a container's main process, such as ``nginx``."""
    return str(container["Path"]).rpartition("/")[2].removesuffix("-foreground")


def published(world: World, host: FakeHost) -> Iterator[tuple[str, int, str, int]]:
    """Yields each port that a simulated node publishes, and where it forwards that port's traffic.

    Each item is (protocol, published port, destination address, destination port).
    """
    for service in world.services.values() if host.node_id else ():
        for entry in service["Endpoint"].get("Ports") or ():
            if entry.get("PublishMode", "ingress") == "ingress":
                yield entry["Protocol"], entry["PublishedPort"], MESH, entry["PublishedPort"]
    for container in host.containers.values():
        if not container["State"]["Running"]:
            continue
        address = next((endpoint["IPAddress"] for endpoint in container["NetworkSettings"]["Networks"].values()), "")
        owner = world.services.get(container["Config"]["Labels"].get("com.docker.swarm.service.id", ""))
        for entry in (owner["Endpoint"].get("Ports") or ()) if owner is not None else ():
            if entry.get("PublishMode") == "host":
                yield entry["Protocol"], entry["PublishedPort"], bridge_address(container["Id"]), entry["TargetPort"]
        for port, bound in (container["NetworkSettings"]["Ports"] or {}).items():
            number, _, protocol = port.partition("/")
            for entry in bound or ():
                yield protocol or "tcp", int(entry["HostPort"]), address, int(number)


def is_open(world: World, endpoint: FakeEndpoint, protocol: str, port: int, *, inside: bool) -> bool:
    """Returns whether ``endpoint``, such as a simulated container or node, accepts traffic on ``port``.

    Set ``inside`` if the client runs in that same container or node. Ports bound to 127.0.0.1 then count as open too.
    """
    if endpoint.address == OUTSIDE:
        return port in (80, 443)
    if endpoint.container is None and endpoint.address not in (endpoint.host.address, "127.0.0.1"):
        return False  # a load balancer
    return any(
        (listener["protocol"], listener["port"]) == (protocol, port)
        and (inside or not listener["local"].startswith("127."))
        for listener in listeners(world, endpoint.host, endpoint.container)
    )


def rules(world: World, host: FakeHost) -> Obj:
    """Returns Docker's iptables rules on a simulated node, as ``iptables-save`` text in a ``responses.Rules`` dict."""
    return {"iptables": {"iptables": "".join(f"{line}\n" for line in _saved_rules(world, host))}}


def _saved_rules(world: World, host: FakeHost) -> Iterator[str]:
    """Yields the lines of ``iptables-save -c``."""
    bridges = [nic.name for nic in _of_node(world, host) if nic.kind == "bridge"]
    docker_chains = ("DOCKER", "DOCKER-INGRESS", "DOCKER-ISOLATION-STAGE-1", "DOCKER-ISOLATION-STAGE-2", "DOCKER-USER")
    accepts, translations = [], []
    for protocol, port, address, target in published(world, host):
        chain, match = "DOCKER-INGRESS" if address == MESH else "DOCKER", f"-p {protocol} -m {protocol} --dport"
        accepts.append(f"[320:19200] -A {chain} -d {address}/32 {match} {target} -j ACCEPT")
        translations.append(f"[320:19200] -A {chain} {match} {port} -j DNAT --to-destination {address}:{target}")
    yield "*filter"
    for chain in ("INPUT", "FORWARD", "OUTPUT", *docker_chains):
        yield f":{chain} {'DROP' if chain == 'FORWARD' else '-' if chain in docker_chains else 'ACCEPT'} [0:0]"
    for chain in ("DOCKER-USER", "DOCKER-INGRESS", "DOCKER-ISOLATION-STAGE-1"):
        yield f"[91822:7420113] -A FORWARD -j {chain}"
    for name in bridges:
        yield f"[80211:6420113] -A FORWARD -o {name} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"
        yield f"[1204:72240] -A FORWARD -o {name} -j DOCKER"
        yield f"[9120:547200] -A FORWARD -i {name} ! -o {name} -j ACCEPT"
        yield f"[0:0] -A FORWARD -i {name} -o {name} -j {'DROP' if name == _GATEWAY else 'ACCEPT'}"
        yield f"[0:0] -A DOCKER-ISOLATION-STAGE-1 -i {name} ! -o {name} -j DOCKER-ISOLATION-STAGE-2"
        yield f"[0:0] -A DOCKER-ISOLATION-STAGE-2 -o {name} -j DROP"
    yield from (*accepts, "COMMIT", "*nat")
    for chain in ("PREROUTING", "INPUT", "OUTPUT", "POSTROUTING", *docker_chains[:2]):
        yield f":{chain} {'-' if chain in docker_chains else 'ACCEPT'} [0:0]"
    for chain in ("DOCKER-INGRESS", "DOCKER"):
        yield f"[5120:307200] -A PREROUTING -m addrtype --dst-type LOCAL -j {chain}"
    yield "[12:720] -A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER-INGRESS"
    yield "[12:720] -A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER"
    yield from (*translations, "COMMIT")
