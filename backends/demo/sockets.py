"""Sockets of the simulated containers, as ``/proc/net/tcp`` would show them on each node."""

from __future__ import annotations

import functools
import ipaddress
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from backends.demo.endpoints import is_up
from backends.demo.engine_json import Obj
from backends.demo.make.container import pid_of
from backends.demo.make.service import virtual_ip
from backends.demo.make.task import address_of
from backends.demo.network_faults import DELIVERED, overlay_stages
from backends.demo.world import World
from backends.model.load import ID_LENGTH
from backends.model.node_reports import SocketChanges

#: Listening TCP ports by image. A negative number stands for a port that is bound to 127.0.0.1 only.
_LISTENS = {
    "traefik": (80, 443),
    "traefik/whoami": (80,),
    "hshar/webapp": (80,),
    "hshar/mysql": (3306,),
    "shop/web": (8080,),
    "shop/api": (8080, 6060, -9464),
    "postgres": (5432,),
    "redis": (6379,),
    "grafana/grafana": (3000,),
    "prom/prometheus": (9090,),
    "prom/node-exporter": (9100,),
}
#: IP address and DNS name of a simulated host on the internet.
OUTSIDE, OUTSIDE_NAME = "203.0.113.77", "pay.example.com"
_ESTABLISHED, _CONNECTING, _TIME_WAIT = 1, 2, 6
#: Seconds for which a closed connection is still listed.
_TIME_WAIT_SECONDS = 60


class _SimulatedFlow(NamedTuple):
    """Simulated TCP connections from the service ``caller`` to the service ``callee``.

    An empty name stands for a host outside the swarm. ``held`` is the number of long-lived connections.
    """

    caller: str
    callee: str
    port: int
    network: str
    held: int
    pause: int = 0
    """Seconds between additional short-lived connections; 0 if there are only long-lived ones."""
    slot: int = 0
    """Simulates uneven load: the server task in this slot gets two thirds of the connections. 0 spreads them evenly."""
    direct: bool = False
    """Whether the client service connects directly to task addresses instead of to the virtual IP."""
    resolves_once: bool = False
    """Whether the client service keeps connecting to old task addresses during a rolling update of ``callee``."""


_FLOWS = (
    _SimulatedFlow("", "edge_traefik", 443, "ingress", 46, 2),
    _SimulatedFlow("", "edge_traefik", 80, "ingress", 15),
    _SimulatedFlow("", "webapp1", 80, "ingress", 9, 7),
    _SimulatedFlow("edge_traefik", "shop_web", 8080, "edge_public", 54, 5),
    _SimulatedFlow("edge_traefik", "observe_grafana", 3000, "edge_public", 2),
    _SimulatedFlow("shop_web", "shop_api", 8080, "shop_frontend", 89, 2, slot=6, direct=True, resolves_once=True),
    _SimulatedFlow("shop_api", "shop_postgres", 5432, "shop_backend", 56, 20),
    _SimulatedFlow("shop_api", "", 443, "shop_frontend", 4, 9),
    _SimulatedFlow("shop_worker", "shop_postgres", 5432, "shop_backend", 4),
    _SimulatedFlow("observe_grafana", "observe_prometheus", 9090, "observe_metrics", 1, 15),
    _SimulatedFlow("observe_prometheus", "shop_api", 8080, "shop_backend", 8, 2, direct=True),
    _SimulatedFlow("observe_prometheus", "observe_node-exporter", 9100, "observe_metrics", 6, direct=True),
    _SimulatedFlow("webapp1", "mysql", 3306, "myoverlaynetwork", 5, 4),
)


class _TaskEndpoint(NamedTuple):
    """A running task's IP address on one network, with its container, host and slot."""

    container_id: str
    host: str
    slot: int
    address: str


class FakeConnection(NamedTuple):
    """One end of a connection, as listed in its node's socket table."""

    container_id: str
    local: str
    port: int
    remote: str
    remote_port: int
    state: int


def sockets(world: World, node_id: str, now: float) -> dict[str, SocketChanges]:
    """Returns the sockets on a simulated node, by short container ID. The key ``""`` is the node itself."""
    host = world.host_of(node_id)
    if host is None:
        return {}
    rows = connections(world, now)
    by_container = {"": SocketChanges(listens=(("tcp", _socket("0.0.0.0", 22)), ("tcp", _socket("0.0.0.0", 7946))))}
    for key, container in host.containers.items():
        if container["State"]["Running"]:
            ports = [("tcp", _listening_socket(port)) for port in listens(world, container)]
            new = [
                ("tcp", _socket(conn.local, conn.port), _socket(conn.remote, conn.remote_port), conn.state)
                for conn in rows.get(key, ())
                if conn.state != _CONNECTING  # the real metrics collector omits connection attempts
            ]
            by_container[key[:ID_LENGTH]] = SocketChanges(listens=tuple(ports), new=tuple(new))
    return by_container


def listening_tables(world: World, node_id: str) -> str:
    """Returns what the script of ``backends.nodes.listeners.open_ports`` would print for all containers of a node."""
    host = world.host_of(node_id)
    lines = []
    for key, container in host.containers.items() if host else ():
        lines += [f"container {key}", "  sl  local_address rem_address   st"]
        for number, port in enumerate(listens(world, container)):
            lines.append(f"{number:4}: {_listening_socket(port)} {_socket('0.0.0.0', 0)} 0A 00000000:00000000")
    return "".join(f"{line}\n" for line in lines)


def _listening_socket(port: int) -> str:
    return _socket("0.0.0.0" if port > 0 else "127.0.0.1", abs(port))


def connections(world: World, now: float) -> dict[str, list[FakeConnection]]:
    """Returns the simulated TCP connections at the time ``now``, by container ID."""
    return _cached_connections(world, world.changes, int(now))


@functools.lru_cache(maxsize=2)
def _cached_connections(world: World, changes: int, now: int) -> dict[str, list[FakeConnection]]:
    by_container: dict[str, list[FakeConnection]] = defaultdict(list)
    for number, flow in enumerate(_FLOWS):
        for conn in _connections(world, flow, 33_000 + 1_000 * number, now):
            by_container[conn.container_id].append(conn)
    return by_container


def listens(world: World, container: Obj) -> tuple[int, ...]:
    """Returns the TCP ports that a simulated container listens on.

    A negative number means loopback only: ``-8080`` stands for ``127.0.0.1:8080``.
    """
    image = container["Config"]["Image"].partition("@")[0].partition(":")[0]
    if image in _LISTENS:
        return _LISTENS[image]
    service = world.services.get(container["Config"]["Labels"].get("com.docker.swarm.service.id", ""), {})
    target_ports = [entry["TargetPort"] for entry in (service.get("Endpoint") or {}).get("Ports") or ()]
    return (*target_ports, *(int(port.partition("/")[0]) for port in container["NetworkSettings"]["Ports"] or ()))


def bridge_address(container_id: str) -> str:
    """Returns a container's address on its node's ``docker_gwbridge``, which carries its external traffic."""
    pid = pid_of(container_id)
    return f"172.18.{pid >> 8}.{pid & 255}"


def _connections(world: World, flow: _SimulatedFlow, first: int, now: int) -> Iterator[FakeConnection]:
    """Yields the client and server sockets of the simulated TCP connections between two services.

    ``first`` is the lowest client port number to use.
    """
    network = (world.get("network", flow.network) or {}).get("Id", "")
    callers, callees = _task_endpoints(world, flow.caller, network), _task_endpoints(world, flow.callee, network)
    if flow.resolves_once:
        past = _replaced(world, flow.callee, network)
        callees = sorted([*past, *(end for end in callees if end.slot not in {old.slot for old in past})], key=_by_slot)
    if (flow.caller and not callers) or (flow.callee and not callees):
        return
    virtual = "" if flow.direct else virtual_ip(world.get("service", flow.callee) or {}, network)
    up = [host.name for host in world.hosts.values() if is_up(world, host)]
    balancers = [(host, address) for (key, host), address in world.balancers.items() if key == network and host in up]
    favourite = next((end for end in callees if flow.slot and end.slot == flow.slot), None)
    closed = range((now - _TIME_WAIT_SECONDS) // flow.pause, now // flow.pause) if flow.pause else ()
    ports = [(first + number, number, _ESTABLISHED) for number in range(flow.held)]
    ports += [(first + 200 + number % 800, number, _TIME_WAIT) for number in closed]
    for port, number, state in ports:
        caller = callers[number % len(callers)] if callers else None
        target = callees[number % len(callees)] if callees else None
        if favourite is not None:  # every caller connects to the favourite task and to the others
            turn, other = divmod(number, 3)
            caller = callers[turn % len(callers)]
            target = favourite if other else callees[turn // len(callers) % len(callees)]
        remote = (virtual or target.address) if target is not None else OUTSIDE
        entry = caller.host if caller is not None else balancers[number % len(balancers)][0]
        if target is not None and not _reachable(world, network, entry, target):
            if caller is not None and state == _ESTABLISHED:
                yield FakeConnection(caller.container_id, caller.address, port, remote, flow.port, _CONNECTING)
            continue
        if caller is not None:
            # External traffic leaves through the node's docker_gwbridge.
            local = caller.address if target is not None else bridge_address(caller.container_id)
            yield FakeConnection(caller.container_id, local, port, remote, flow.port, state)
        if target is not None and (caller is None or state == _ESTABLISHED):
            # Behind a virtual IP or the routing mesh, the source is the entry node's load balancer.
            balancer = next((address for host, address in balancers if caller and host == caller.host), "")
            source = balancers[number % len(balancers)][1] if caller is None else caller.address
            source = balancer if caller is not None and virtual and balancer else source
            yield FakeConnection(target.container_id, target.address, flow.port, source, port, state)


def _task_endpoints(world: World, name: str, network: str) -> list[_TaskEndpoint]:
    """Returns the address of each running task of a service on one network, ordered by slot.

    ``name`` is the service's name.
    """
    service = world.get("service", name)
    endpoints = []
    for task in world.tasks_of(service["ID"]) if service is not None else ():
        located = world.container_of(task)
        if (
            located
            and task["Status"]["State"] == task["DesiredState"] == "running"
            and (ip := address_of(task, network))
        ):
            endpoints.append(_TaskEndpoint(located[1]["Id"], located[0].name, task.get("Slot", 0), ip))
    return sorted(endpoints, key=_by_slot)


def _by_slot(end: _TaskEndpoint) -> tuple[int, str]:
    return end.slot, end.host


def _reachable(world: World, network: str, caller: str, target: _TaskEndpoint) -> bool:
    """Returns whether packets can travel both ways between a node and a task. ``caller`` is the node's host name."""
    if not target.container_id:
        return False
    hosts = world.hosts[caller], world.hosts[target.host]
    return all(overlay_stages(world, *pair, world.networks[network]) == DELIVERED for pair in (hosts, hosts[::-1]))


def _replaced(world: World, name: str, network: str) -> list[_TaskEndpoint]:
    """Returns the addresses of the tasks that a service's ongoing rolling update has already replaced.

    They are used to simulate clients that keep connecting to an old address from a cached DNS answer.
    """
    service = world.get("service", name) or {}
    update, taken = service.get("UpdateStatus") or {}, world.taken(network) if service else set()
    by_slot = {}
    for task in world.tasks_of(service["ID"]) if update.get("State") == "updating" else ():
        replaced = task["Status"]["State"] == "shutdown" and task["Status"]["Timestamp"] >= update["StartedAt"]
        if replaced and (address := address_of(task, network)) and address not in taken:
            by_slot[task["Slot"]] = _TaskEndpoint("", "", task["Slot"], address)
    return list(by_slot.values())


def _socket(address: str, port: int) -> str:
    return f"{int.from_bytes(ipaddress.ip_address(address).packed, 'little'):08X}:{port:04X}"
