"""Endpoints under ``/_fake/`` for controlling the simulation from another process; not part of the Engine API."""

from __future__ import annotations

from backends.fake import container_ops
from backends.fake.api import Api, route
from backends.fake.http import HttpError, HttpRequest, HttpResponse, json_response


@route("GET", "/_fake/counters")
def counters(api: Api, request: HttpRequest) -> HttpResponse:
    """Returns request and byte counts by path since startup or the last reset."""
    return json_response({"requests": api.counters.requests, "bytes": api.counters.bytes})


@route("POST", "/_fake/reset")
def reset(api: Api, request: HttpRequest) -> HttpResponse:
    api.counters.reset()
    return HttpResponse(204)


@route("POST", "/_fake/rate")
def rate(api: Api, request: HttpRequest) -> HttpResponse:
    """Sets how many Docker events per second the ``synthetic`` simulation generates, from the parameter ``r``."""
    api.world.event_rate = float(request.query.get("r", "0"))
    return HttpResponse(204)


@route("POST", "/_fake/flood")
def flood(api: Api, request: HttpRequest) -> HttpResponse:
    """Floods every followed log stream with ``?lines=`` lines per second; 0 restores the normal rate."""
    api.flood.rate = float(request.query.get("lines", "0"))
    return HttpResponse(204)


@route("GET", "/_fake/flood")
def flooded(api: Api, request: HttpRequest) -> HttpResponse:
    """Returns the number of log lines sent so far as a result of ``POST /_fake/flood``."""
    return json_response(api.flood.sent)


@route("POST", "/_fake/flip")
def flip(api: Api, request: HttpRequest) -> HttpResponse:
    """Toggles a container (``?container=``) between running and stopped, for measuring UI latency."""
    container = api.world.find_container(api.host, request.query.get("container", ""))
    if container["State"]["Running"]:
        container_ops.die(api.world, api.host, container, 0)
    else:
        container_ops.start(api.world, api.host, container)
    return json_response({"State": container["State"]["Status"]})


@route("POST", "/_fake/scale")
def scale(api: Api, request: HttpRequest) -> HttpResponse:
    """Scales a service as ``docker service scale`` does: ``?service=&replicas=``."""
    service = api.world.find("service", request.query.get("service", ""))
    if "Replicated" not in service["Spec"]["Mode"]:
        raise HttpError(400, "scale can only be used with replicated or replicated-job mode")
    api.orchestrator.scale(service, int(request.query.get("replicas", "1")))
    return HttpResponse(204)


@route("POST", "/_fake/machine")
async def machine(api: Api, request: HttpRequest) -> HttpResponse:
    """Returns the engine socket of a simulated host outside the swarm, creating the host if necessary.

    The query parameters ``name`` and ``address`` describe the host.
    """
    name, address = request.query.get("name", ""), request.query.get("address", "")
    if not name:
        raise HttpError(400, "a machine needs a name")
    return json_response({"socket": await api.start_standalone(name, address)})
