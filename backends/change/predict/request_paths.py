"""Decides which requests fail while a node's proxies or backends are stopped. Does no I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from backends.model import Key, Service, Snapshot
from backends.model.surroundings import RequestPath, Routing
from backends.state.relations import relations
from backends.util.wording import listing

_MAX_PLACES, _MAX_GROUPS = 8, 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Stoppage:
    """What stops with one node."""

    down: Collection[Key]
    """The services that are left without a running task, and the containers that stop or are cut off."""
    leaving: Collection[Key] = ()
    """All services that lose their tasks there."""
    is_node_down: bool = False
    """True if the node's own address stops working, and with it its part of the routing mesh."""


@dataclass(frozen=True, slots=True)
class Interruption:
    """Why not all requests reach a service, although it keeps running."""

    note: str
    """Short enough for a row of a plan at 80 columns."""
    is_outage: bool = True
    """False if only the clients of a node that is down are affected."""


def interruption(service: Service, routing: Routing, stoppage: Stoppage, snapshot: Snapshot) -> Interruption | None:
    proxies = list(dict.fromkeys(path.proxy for path in routing.paths if path.backend == service.key))
    if proxies and all(key in stoppage.down for key in proxies):
        return Interruption(f"down with {_name(proxies[0], snapshot)}")
    for key in proxies:
        if _closes_ports(key, stoppage, snapshot):
            return Interruption(f"its proxy {_name(key, snapshot)} stops here")
    suspects = [key for key in routing.incomplete if key != service.key and _can_reach(key, service, snapshot)]
    for key in suspects:
        if _closes_ports(key, stoppage, snapshot):
            return Interruption(f"down if behind {_name(key, snapshot)}")
    if service.key in stoppage.leaving and (ports := _host_ports(service)):
        return Interruption(f"port {ports[0]} closes here")
    entries = (snapshot.services.get(key.id) for key in (service.key, *proxies, *suspects))
    if stoppage.is_node_down and any(port.mode == "ingress" for entry in entries if entry for port in entry.ports):
        return Interruption("up via other nodes", is_outage=False)
    return None


def route_warnings(routing: Routing, stoppages: Collection[Stoppage], snapshot: Snapshot) -> Iterator[str]:
    """Names the routes that fail during any of ``stoppages``, grouped by what takes them down."""
    down: dict[str, set[str]] = {}
    partly_down: dict[str, set[str]] = {}
    by_place: dict[str, list[RequestPath]] = {}
    for path in routing.paths:
        by_place.setdefault(path.place, []).append(path)
    for stoppage in stoppages:
        for place, paths in by_place.items():
            if culprit := _culprit(paths, stoppage):
                down.setdefault(_name(culprit, snapshot), set()).add(place)
                continue
            for path in paths:
                if _closes_ports(path.proxy, stoppage, snapshot):
                    partly_down.setdefault(_name(path.proxy, snapshot), set()).add(place)
    if down:
        groups = [f"with {name}: {_places(places)}" for name, places in sorted(down.items())]
        rest = [f"and those of {len(groups) - _MAX_GROUPS} more"] if len(groups) > _MAX_GROUPS else []
        yield f"Routes that go down {'; '.join((*groups[:_MAX_GROUPS], *rest))}."
    for name, places in sorted(partly_down.items()):
        yield f"{name} stops on the node, so requests to that node's address fail: {_places(places)}."
    for key in routing.incomplete:
        if any(_closes_ports(key, stoppage, snapshot) for stoppage in stoppages):
            yield f"{_name(key, snapshot)} stops on the node, and may have routes that dnet-tui could not read."


def _culprit(paths: Collection[RequestPath], stoppage: Stoppage) -> Key | None:
    """Returns what takes all the routes of one host and path down, if anything does."""
    if all(path.proxy in stoppage.down for path in paths):
        return next(path.proxy for path in paths)
    backends = [path.backend for path in paths if path.backend is not None]
    return backends[0] if backends and all(key in stoppage.down for key in backends) else None


def _closes_ports(key: Key, stoppage: Stoppage, snapshot: Snapshot) -> bool:
    """A port in host mode closes on the node, even if the service runs on elsewhere."""
    service = snapshot.services.get(key.id)
    if key in stoppage.down:
        return True
    if service is None or key not in stoppage.leaving:
        return False
    uses_host_network = any(network.driver == "host" for network in relations(snapshot).networks_of(service))
    return uses_host_network or bool(_host_ports(service))


def _host_ports(service: Service) -> list[int]:
    return [port.published for port in service.ports if port.mode == "host" and port.published]


def _can_reach(key: Key, service: Service, snapshot: Snapshot) -> bool:
    """Whether a proxy shares a network with ``service``, or could use a port that it publishes."""
    if key.id in snapshot.services:
        networks = {network.target for network in snapshot.services[key.id].networks}
    else:
        networks = {attachment.network_id for attachment in snapshot.containers[key.id].networks}
    return bool(service.ports) or any(network.target in networks for network in service.networks)


def _name(key: Key, snapshot: Snapshot) -> str:
    return (snapshot.services.get(key.id) or snapshot.containers[key.id]).name


def _places(places: Iterable[str]) -> str:
    return listing(sorted(places), _MAX_PLACES)
