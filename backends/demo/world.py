"""State of a simulated swarm: its hosts, and its objects as dictionaries of Engine API JSON.

The modules ``orchestrator``, ``rollout``, ``container_ops`` and ``cluster`` modify this state, and ``rows`` renders it
as API responses.
"""

from __future__ import annotations

import functools
import ipaddress
import random
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.demo.bus import Bus
from backends.demo.clock import Schedule
from backends.demo.engine_json import Obj, encode, swarm_id
from backends.demo.http import HttpError
from backends.model.wire import rfc3339

#: Simulates a network problem by modifying the result of a network test. Takes (test name, host name, result).
NetworkFault = Callable[[str, str, Obj], None]
#: Final task states. In these, a task's IP addresses have been released, although the task still lists them.
ENDED = frozenset({"complete", "shutdown", "failed", "rejected", "remove", "orphaned"})
_parsed_subnet = functools.lru_cache(ipaddress.ip_network)


@dataclass(eq=False)
class FakeHost:
    """A simulated machine and its engine."""

    name: str
    address: str = "192.0.2.1"
    node_id: str = ""
    """Node ID in the swarm; empty on a standalone engine."""
    engine: str = "28.5.2"
    api: str = "1.51"
    info: Obj = field(default_factory=dict)
    """Values that replace the defaults in the response to ``GET /info``."""
    containers: dict[str, Obj] = field(default_factory=dict)
    """Containers as ``GET /containers/ID/json`` returns them."""
    networks: dict[str, Obj] = field(default_factory=dict)
    volumes: dict[str, Obj] = field(default_factory=dict)
    images: dict[str, Obj] = field(default_factory=dict)
    build_steps: int = 0
    """Number of entries in the host's build cache. The first four are reported as in use."""
    execs: dict[str, Any] = field(default_factory=dict)
    data: dict[str, dict[str, bytes]] = field(default_factory=dict)
    """Files by volume name or bind source; see ``handlers.data_helper``."""
    staged: dict[str, tuple[str, dict[str, bytes]]] = field(default_factory=dict)
    """(phase, files) by staging directory."""
    helpers: dict[str, Obj] = field(default_factory=dict)
    free_bytes: int = 40 << 30
    bus: Bus = field(default_factory=Bus)
    ahead: float = 0.0
    """Seconds by which the host's clock is ahead; affects the times in ``GET /info`` and in local events."""
    booted: float = 0.0
    """Time of the host's last boot; 0 stands for a boot several weeks ago."""
    needs_reboot: bool = False
    jobs: dict[str, str] = field(default_factory=dict)
    """The output of each maintenance command since the boot."""
    system_log: list[tuple[float, str, str]] = field(default_factory=list)
    """Entries of the host's system log, as (time, source, message). The source is ``engine`` or ``kernel``."""


class World:
    """All state of one simulation: the hosts, the swarm's objects, the clock and the injected network faults."""

    def __init__(self, clock: Callable[[], float] = time.time, seed: int = 1) -> None:
        self.now = clock
        self.schedule = Schedule()
        self.random = random.Random(seed)
        self.cluster: Obj | None = None
        """The response to ``GET /swarm``; ``None`` if there is no swarm."""
        self.unlock_key = "SWMKEY-1-simulated0simulated0simulated0simulated"
        """The key that ``docker swarm unlock-key`` prints."""
        self.nodes: dict[str, Obj] = {}
        self.services: dict[str, Obj] = {}
        self.tasks: dict[str, Obj] = {}
        self._by_service: dict[str, dict[str, Obj]] = {}
        self.networks: dict[str, Obj] = {}
        self.configs: dict[str, Obj] = {}
        self.secrets: dict[str, Obj] = {}
        self.secret_data: dict[str, str] = {}
        """The content of the secrets that were created through the API, by ID."""
        self.hosts: dict[str, FakeHost] = {}
        self.quorum = True
        self.failing: list[tuple[str, int, str]] = []
        """(image prefix, exit code, error text) of images whose tasks fail when they start."""
        self.balancers: dict[tuple[str, str], str] = {}
        """IP address of each node's load balancer endpoint on an overlay network, by (network ID, host name)."""
        self._last_allocated: dict[str, int] = {}
        """Last address allocated on each swarm network; allocation continues after it."""
        self.sniffers: dict[str, list[Any]] = defaultdict(list)
        """Running packet captures (``backends.demo.probe.Sniffer``) that count overlay packets, by host name."""
        self.followed: dict[int, list[tuple[str, str, Obj]]] = {}
        """For each recent test packet, the hosts and network namespaces in which it was seen. The key is the number
        that identifies the packet. See ``backends.demo.following``.
        """
        self.network_faults: list[NetworkFault] = []
        """Functions that inject network problems into the simulation; see the ``network_faults`` module."""
        self.index = 48_000
        self.changes = 0
        """Number of changes to objects so far, as counted by ``touch``. Used to detect outdated caches."""
        self._last_nano = 0
        self._id_count = 0

    # -- time and identity ---------------------------------------------------------------------------------

    def stamp(self, ago: float = 0.0) -> str:
        """Returns the RFC 3339 timestamp of the simulated time ``ago`` seconds before now."""
        return rfc3339.render(self.now() - ago)

    def new_id(self, seed: str) -> str:
        """Returns a new, deterministic swarm object ID."""
        self._id_count += 1
        return swarm_id(f"{seed}/{self._id_count}")

    def next_index(self) -> int:
        """Returns the next raft index, which becomes an object's version."""
        self.index += 1
        return self.index

    # -- storing -------------------------------------------------------------------------------------------

    def touch(self, kind: str, key: str) -> None:
        """Invalidates the cached data of an object that was added, changed or removed. ``key`` is its ID."""
        self.changes += 1

    def encode_row(self, kind: str, obj: Obj, render: Callable[[Obj], Obj]) -> bytes:
        """Returns the JSON for one object in a list response.

        Benchmarks override this method to cache the JSON until ``touch`` is called for the object.
        """
        return encode(render(obj))

    def new_object(self, key: str, age: float = 0.0, updated: float | None = None) -> Obj:
        """Returns the ID, version and timestamp fields of a new swarm object whose ID is ``key``.

        ``age`` and ``updated`` are the seconds since its creation and its last update. ``updated`` defaults to ``age``.
        """
        return {
            "ID": key,
            "Version": {"Index": self.next_index()},
            "CreatedAt": self.stamp(age),
            "UpdatedAt": self.stamp(age if updated is None else updated),
        }

    def changed(self, kind: str, obj: Obj) -> None:
        """Bumps a swarm object's version and update time."""
        obj["Version"] = {"Index": self.next_index()}
        obj["UpdatedAt"] = self.stamp()
        self.touch(kind, obj["ID"])

    def table(self, kind: str) -> dict[str, Obj]:
        """Returns the swarm objects of a kind, such as ``node``, ``service`` or ``network``."""
        table: dict[str, Obj] = getattr(self, f"{kind}s")
        return table

    def get(self, kind: str, ref: str) -> Obj | None:
        """Returns the swarm object with this ID, name or unique ID prefix, if there is one."""
        return pick(self.table(kind), ref, lambda o: swarm_name(kind, o))

    def find(self, kind: str, ref: str) -> Obj:
        """Like ``get``, but raises ``HttpError`` 404 if there is no such object."""
        obj = self.get(kind, ref)
        if obj is None:
            raise HttpError(404, f"{kind} {ref} not found")
        return obj

    def find_network(self, host: FakeHost, ref: str) -> Obj:
        """Finds a network visible to ``host`` by ID, name or ID prefix. Raises ``HttpError`` 404."""
        network = pick({**self.networks, **host.networks}, ref, lambda n: str(n["Name"]))
        if network is None:
            raise HttpError(404, f"network {ref} not found")
        return network

    def find_container(self, host: FakeHost, ref: str) -> Obj:
        """Finds a container on ``host`` by ID, name or ID prefix. Raises ``HttpError`` 404."""
        container = pick(host.containers, ref.removeprefix("/"), lambda c: str(c["Name"]).removeprefix("/"))
        if container is None:
            raise HttpError(404, f"No such container: {ref}")
        return container

    def host_of(self, node_id: str) -> FakeHost | None:
        return next((h for h in self.hosts.values() if h.node_id == node_id), None)

    def machine_of(self, node_id: str) -> FakeHost:
        """Returns the host of a swarm node.

        Returns the first host if the node ID is unknown or empty. The ID is empty for an engine that is not in a swarm.
        """
        return self.host_of(node_id) or next(iter(self.hosts.values()))

    def container_of(self, task: Obj) -> tuple[FakeHost, Obj] | None:
        """Returns a task's host and container, if it has a container that still exists."""
        host = self.host_of(task.get("NodeID", ""))
        key = task["Status"].get("ContainerStatus", {}).get("ContainerID", "")
        return (host, host.containers[key]) if host is not None and key in host.containers else None

    def tasks_of(self, service_id: str) -> list[Obj]:
        """Returns all tasks of a service, past ones included."""
        return list(self._by_service.get(service_id, {}).values())

    def put_task(self, task: Obj) -> None:
        self.tasks[task["ID"]] = task
        self._by_service.setdefault(task.get("ServiceID", ""), {})[task["ID"]] = task
        self.touch("task", task["ID"])

    def drop_task(self, key: str) -> None:
        self.touch("task", key)
        task = self.tasks.pop(key, None)
        if task is not None:
            self._by_service[task.get("ServiceID", "")].pop(key, None)

    # -- addresses -----------------------------------------------------------------------------------------

    def taken(self, network_id: str) -> set[str]:
        """Returns the virtual IPs, task addresses and load balancer addresses in use on a swarm network."""
        used = {b for (net, _), b in self.balancers.items() if net == network_id}
        for service in self.services.values():
            for vip in service.get("Endpoint", {}).get("VirtualIPs") or ():
                if vip["NetworkID"] == network_id:
                    used.add(vip["Addr"].partition("/")[0])
        for task in self.tasks.values():
            for attachment in () if task["Status"]["State"] in ENDED else task.get("NetworksAttachments") or ():
                if attachment["Network"]["ID"] == network_id:
                    used.update(a.partition("/")[0] for a in attachment["Addresses"])
        return used

    def address(self, network_id: str, requested: str = "") -> str | None:
        """Allocates an IP address on a swarm network, and returns the address in CIDR notation.

        Pass ``requested`` to get a specific address. Returns ``None`` if the network is full or has no subnet.
        """
        configs = self.networks[network_id]["IPAM"].get("Config") or []
        if not configs:
            return None
        subnet = _parsed_subnet(configs[0]["Subnet"])
        if requested:
            return f"{requested}/{subnet.prefixlen}"
        used = self.taken(network_id) | {configs[0].get("Gateway", "")}
        scope = _parsed_subnet(configs[0].get("IPRange") or configs[0]["Subnet"])
        first, capacity = int(scope.network_address) + 1, scope.num_addresses - 2
        start = self._last_allocated.get(network_id, first - 1) + 1 - first
        for number in (first + (start + n) % capacity for n in range(capacity)):
            if (candidate := str(ipaddress.ip_address(number))) not in used:
                self._last_allocated[network_id] = number
                return f"{candidate}/{subnet.prefixlen}"
        return None

    # -- events --------------------------------------------------------------------------------------------

    def _event(self, type_: str, action: str, key: str, attributes: Mapping[str, str], scope: str, ago: float) -> Obj:
        nano = int((self.now() - ago) * 1e9)
        if not ago:
            # Clients tell events apart by timestamp, so each must be unique.
            self._last_nano = nano = max(nano, self._last_nano + 1)
        return {
            "Type": type_,
            "Action": action,
            "Actor": {"ID": key, "Attributes": {k: str(v) for k, v in sorted(attributes.items())}},
            "scope": scope,
            "time": nano // 1_000_000_000,
            "timeNano": nano,
        }

    def emit(self, host: FakeHost, type_: str, action: str, key: str, **attributes: str) -> None:
        """Emits a local-scope Docker event on the engine of ``host``. ``key`` is the ID of the affected object."""
        host.bus.publish(_stamped(host, self._event(type_, action, key, attributes, "local", 0.0)))

    def emit_container(self, host: FakeHost, container: Obj, action: str, ago: float = 0.0, **more: str) -> None:
        """Emits a Docker event for a container, with its image, name and labels as attributes, like a real engine.

        The event is dated ``ago`` seconds in the past.
        """
        config = container["Config"]
        attributes = {**config["Labels"], "image": config["Image"], "name": container["Name"].removeprefix("/"), **more}
        host.bus.publish(_stamped(host, self._event("container", action, container["Id"], attributes, "local", ago)))
        self.touch("container", container["Id"])

    def emit_swarm(self, type_: str, action: str, key: str, attributes: Mapping[str, str], ago: float = 0.0) -> None:
        """Emits a swarm-scope Docker event on every ready manager's engine, dated ``ago`` seconds in the past."""
        event = self._event(type_, action, key, attributes, "swarm", ago)
        for host in self.hosts.values():
            node = self.nodes.get(host.node_id)
            if node and node["Spec"]["Role"] == "manager" and node["Status"]["State"] == "ready":
                host.bus.publish(event)


def _stamped(host: FakeHost, event: Obj) -> Obj:
    """Returns the event with its timestamp shifted by the host's clock offset."""
    nano = event["timeNano"] + int(host.ahead * 1e9)
    return event | {"time": nano // 1_000_000_000, "timeNano": nano} if host.ahead else event


def swarm_name(kind: str, obj: Obj) -> str:
    """Returns a node's hostname, a task's ID, or the name of any other swarm object."""
    if kind == "node":
        return str(obj["Description"]["Hostname"])
    if kind == "task":
        return str(obj["ID"])
    return str(obj["Name"] if kind == "network" else obj["Spec"]["Name"])


def pick(table: Mapping[str, Obj], ref: str, name: Callable[[Obj], str]) -> Obj | None:
    """Returns the object in ``table`` whose ID, name or unique ID prefix is ``ref``, tried in that order."""
    if ref in table:
        return table[ref]
    for obj in table.values():
        if name(obj) == ref:
            return obj
    matches = [obj for key, obj in table.items() if ref and key.startswith(ref)]
    return matches[0] if len(matches) == 1 else None
