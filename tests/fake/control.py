"""Endpoints under ``/_fake/`` for controlling the simulation from another process; not part of the Engine API."""

from __future__ import annotations

from backends.demo import container_ops
from backends.demo.api import Api, route
from backends.demo.http import HttpRequest, HttpResponse, json_response


@route("GET", "/_fake/counters")
def counters(api: Api, request: HttpRequest) -> HttpResponse:
    """Returns request and byte counts by path since startup or the last reset."""
    return json_response({"requests": api.counters.requests, "bytes": api.counters.bytes})


@route("POST", "/_fake/reset")
def reset(api: Api, request: HttpRequest) -> HttpResponse:
    api.counters.reset()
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
