"""Simulates the demo's Traefik: where it sends a request, and what the client gets."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from backends.fake.endpoints import endpoint_index
from backends.fake.engine_json import Obj
from backends.fake.world import World

#: The domain whose routed names point at the swarm, and for which Traefik has a certificate.
_DOMAIN = "example.com"
_DAY = 86400
#: Returns the result of a connection from a container to an address and port, such as ``open``.
Connect = Callable[[Obj, str, int], str]


class ProxiedRequest(NamedTuple):
    """The status of a request, and the connection that the proxy's container ``sender`` made for it."""

    status: int
    sender: str = ""
    dial: Obj | None = None


def routed_service(world: World, host: str) -> Obj | None:
    """Returns the service whose labels route a host name."""
    for service in world.services.values():
        labels = service["Spec"].get("Labels") or {}
        rules = (value for key, value in labels.items() if key.endswith(".rule"))
        if labels.get("traefik.enable") == "true" and any(f"Host(`{host}`)" in rule for rule in rules):
            return dict(service)
    return None


def public_addresses(world: World, name: str) -> list[str]:
    """Resolves a name as the DNS servers of the nodes would."""
    managers = [one for one in world.nodes.values() if one["Spec"]["Role"] == "manager"]
    is_public = name.endswith(f".{_DOMAIN}") and routed_service(world, name) is not None
    return sorted(one["Status"]["Addr"] for one in managers) if is_public else []


def proxy_of(world: World, port: int) -> Obj | None:
    """Returns the Traefik service that publishes a port."""
    for service in world.services.values():
        is_traefik = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].startswith("traefik:")
        if is_traefik and any(one.get("PublishedPort") == port for one in service["Endpoint"].get("Ports") or ()):
            return dict(service)
    return None


def proxied(world: World, proxy: Obj, host: str, connect: Connect) -> ProxiedRequest:
    """Simulates a request to Traefik. Of all pairs of tasks, it takes one that works if there is one."""
    index, service = endpoint_index(world), routed_service(world, host)
    labels = service["Spec"]["Labels"] if service is not None else {}
    ports = [value for key, value in labels.items() if key.endswith(".server.port") and re.fullmatch("[0-9]+", value)]
    if service is None or not ports:
        return ProxiedRequest(404)
    own, theirs = ([one["NetworkID"] for one in each["Endpoint"].get("VirtualIPs") or ()] for each in (proxy, service))
    network = min(theirs, key=lambda id: id not in own, default="")
    senders = [index.by_network[own[0]][one].container for one in index.targets(own[0], proxy)]
    attempts = [
        (sender["Id"], {"host": address, "port": int(ports[0]), "result": connect(sender, address, int(ports[0]))})
        for sender in filter(None, senders)
        for address in index.targets(network, service)
    ]
    if not attempts:
        return ProxiedRequest(404)
    sender_id, dial = min(attempts, key=lambda one: one[1]["result"] != "open")
    return ProxiedRequest({"open": 200, "refused": 502}.get(str(dial["result"]), 504), sender_id, dial)


def response(world: World, request: Obj, status: int) -> Obj:
    """Returns the probe's result for a request that gets ``status``."""
    result: Obj = {
        "status": status,
        "received": 5120 if status == 200 else 19,
        "go_not_found": status == 404,
        "ms": 7.4,
    }
    if request["tls"]:
        now, name = world.now(), f"*.{_DOMAIN}"
        covers = request["host"].partition(".")[2] == _DOMAIN
        dates = {"starts": now - 29 * _DAY, "ends": now + 61 * _DAY, "now": now}
        result["certificate"] = {
            "subject": name,
            "issuer": "R11",
            "names": [name],
            "covers": covers,
            "chain": "trusted",
            **dates,
        }
    return result
