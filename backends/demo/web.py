"""Simulates the demo's Traefik reverse proxy: which task it forwards a request to, and the HTTP response."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from backends.demo.endpoints import endpoint_index
from backends.demo.engine_json import Obj
from backends.demo.world import World

#: The demo's public domain. Names in it resolve to the managers if Traefik routes them. Traefik has its certificate.
_DOMAIN = "example.com"
_DAY = 86400
#: Returns the result of a connection from a container to an address and port, such as ``open``.
Connect = Callable[[Obj, str, int], str]


class ProxiedRequest(NamedTuple):
    """The outcome of a simulated HTTP request through Traefik.

    ``status`` is the HTTP status. ``sender`` is the ID of the Traefik container that forwarded the request, and
    ``dial`` has the address, port and result of its connection to the backend.
    """

    status: int
    sender: str = ""
    dial: Obj | None = None


def routed_service(world: World, host: str) -> Obj | None:
    """Returns the service that has a Traefik ``Host(…)`` rule for ``host`` in its labels, if there is one."""
    for service in world.services.values():
        labels = service["Spec"].get("Labels") or {}
        rules = (value for key, value in labels.items() if key.endswith(".rule"))
        if labels.get("traefik.enable") == "true" and any(f"Host(`{host}`)" in rule for rule in rules):
            return dict(service)
    return None


def public_addresses(world: World, name: str) -> list[str]:
    """Simulates a public DNS lookup of the host ``name``.

    If Traefik has a route for that host in the demo's domain, returns the managers' IP addresses. Otherwise returns an
    empty list.
    """
    managers = [node for node in world.nodes.values() if node["Spec"]["Role"] == "manager"]
    is_public = name.endswith(f".{_DOMAIN}") and routed_service(world, name) is not None
    return sorted(node["Status"]["Addr"] for node in managers) if is_public else []


def proxy_of(world: World, port: int) -> Obj | None:
    """Returns the Traefik service that publishes ``port``, or ``None`` if there is no such service."""
    for service in world.services.values():
        is_traefik = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].startswith("traefik:")
        if is_traefik and any(entry.get("PublishedPort") == port for entry in service["Endpoint"].get("Ports") or ()):
            return dict(service)
    return None


def proxied(world: World, proxy: Obj, host: str, connect: Connect) -> ProxiedRequest:
    """Simulates an HTTP request for ``host`` to the Traefik service ``proxy``.

    Every Traefik task tries to connect to every backend task. The request succeeds if any of these connections does.
    """
    index, service = endpoint_index(world), routed_service(world, host)
    labels = service["Spec"]["Labels"] if service is not None else {}
    ports = [value for key, value in labels.items() if key.endswith(".server.port") and re.fullmatch("[0-9]+", value)]
    if service is None or not ports:
        return ProxiedRequest(404)
    proxy_networks, service_networks = (
        [vip["NetworkID"] for vip in svc["Endpoint"].get("VirtualIPs") or ()] for svc in (proxy, service)
    )
    network = min(service_networks, key=lambda id: id not in proxy_networks, default="")
    senders = [index.by_network[proxy_networks[0]][ip].container for ip in index.targets(proxy_networks[0], proxy)]
    attempts = [
        (sender["Id"], {"host": address, "port": int(ports[0]), "result": connect(sender, address, int(ports[0]))})
        for sender in filter(None, senders)
        for address in index.targets(network, service)
    ]
    if not attempts:
        return ProxiedRequest(404)
    sender_id, dial = min(attempts, key=lambda attempt: attempt[1]["result"] != "open")
    return ProxiedRequest({"open": 200, "refused": 502}.get(str(dial["result"]), 504), sender_id, dial)


def response(world: World, request: Obj, status: int) -> Obj:
    """Builds the result of a simulated HTTP request, given the response's status code.

    For HTTPS, the result includes the server's TLS certificate.
    """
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
