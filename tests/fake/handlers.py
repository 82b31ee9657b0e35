"""Parts of the Engine API that no user of the demo can reach. Some handlers extend and replace the demo's."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator

from backends.demo.api import Api, route
from backends.demo.engine_json import Obj, encode, nanoseconds
from backends.demo.filters import TESTS
from backends.demo.handlers import change_local, change_swarm, read_local, streams
from backends.demo.http import HttpError, HttpRequest, HttpResponse, Stream, json_response
from backends.demo.make.cluster import add_cluster
from backends.demo.make.network import add_network
from backends.demo.swarm.cluster import make_node
from backends.demo.world import FakeHost
from tests.fake.stats import sample

TESTS["network"]["driver"] = lambda network, value: network["Driver"] == value


@route("GET", "/events")
def events(api: Api, request: HttpRequest) -> Stream:
    """Adds the filter ``type``, and an ``until`` that is in the past."""
    stream, filters = streams.events(api, request), request.filters()
    until, types = nanoseconds(request.query.get("until", "")), filters.pop("type", None)
    if filters:
        raise HttpError(400, f"invalid filter '{min(filters)}'")
    if not until and not types:
        return stream

    def wanted(event: Obj) -> bool:
        return (not types or event["Type"] in types) and (not until or event["timeNano"] <= until)

    async def filtered() -> AsyncIterator[bytes]:
        async with contextlib.aclosing(stream.parts) as parts:
            async for part in parts:
                yield b"".join(line for line in part.splitlines(keepends=True) if wanted(json.loads(line)))
                if until:
                    return

    return Stream(filtered())


@route("GET", "/containers/{id}/stats")
def stats(api: Api, request: HttpRequest, ref: str) -> Stream | HttpResponse:
    """Streams a container's resource usage every second, or returns a single sample."""
    container = api.world.find_container(api.host, ref)

    async def samples() -> AsyncIterator[bytes]:
        number = 0
        while container["Id"] in api.host.containers:
            yield encode(sample(api.world, container, number)) + b"\n"
            number += 1
            await asyncio.sleep(1.0)

    if "stream" not in request.query or request.flag("stream"):
        return Stream(samples())
    return json_response(sample(api.world, container, 0))


def stale_endpoints(host: FakeHost, network: Obj) -> dict[str, Obj]:
    """Returns the endpoints that removed containers left on a network, by ID and in inspect format. Tests add them."""
    return host.info.setdefault("_stale", {}).setdefault(network["Id"], {})


@route("GET", "/networks/{id}")
def network(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    inspected = json.loads(read_local.network(api, request, ref).body)
    inspected["Containers"] |= stale_endpoints(api.host, inspected)
    return json_response(inspected)


@route("POST", "/networks/{id}/disconnect")
def disconnect(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """With ``Force``, also removes a stale endpoint."""
    body, network = request.json(), api.world.find_network(api.host, ref)
    stale = stale_endpoints(api.host, network)
    left = next((key for key, end in stale.items() if body.get("Container") in (key, end["Name"])), None)
    if left is None or not body.get("Force"):
        return change_local.disconnect(api, request, ref)
    del stale[left]
    api.world.emit(api.host, "network", "disconnect", network["Id"], container=left, name=network["Name"])
    return HttpResponse()


@route("POST", "/swarm/init")
def init(api: Api, request: HttpRequest) -> HttpResponse:
    """Makes a standalone engine the manager of a new swarm, unless there already is one."""
    world, host, body = api.world, api.host, request.json()
    if host.node_id or world.cluster is not None:
        return change_swarm.init(api, request)
    swarm = add_cluster(world, host.name, age=0.0, autolock=bool(body.get("AutoLockManagers")))
    spec = body.get("Spec") or {}
    history = (spec.get("Orchestration") or {}).get("TaskHistoryRetentionLimit")
    if history is not None:
        swarm["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"] = history
    swarm["DefaultAddrPool"] = body.get("DefaultAddrPool") or ["10.0.0.0/8"]
    swarm["SubnetSize"] = body.get("SubnetSize") or 24
    swarm["DataPathPort"] = body.get("DataPathPort") or 4789
    node = make_node(world, host, "manager", str(body.get("Availability") or "active"))
    add_network(world, "ingress", "10.0.0.0/24", ingress=True)
    return json_response(node["ID"])


@route("POST", "/swarm/leave")
def leave(api: Api, request: HttpRequest) -> HttpResponse:
    """Also erases the swarm when its last node leaves."""
    world, response = api.world, change_swarm.leave(api, request)
    if not any(host.node_id for host in world.hosts.values()):
        world.cluster = None
        for table in (world.nodes, world.services, world.tasks, world.networks, world.configs, world.secrets):
            table.clear()
    return response


@route("POST", "/swarm/unlock")
def unlock(api: Api, request: HttpRequest) -> HttpResponse:
    """Unlocks a manager that a test has locked. Error messages match those of Docker 20.10 and 28.5."""
    if api.host.info.get("Swarm", {}).get("LocalNodeState") != "locked":
        return change_swarm.unlock(api, request)
    if request.json().get("UnlockKey") != api.world.unlock_key:
        raise HttpError(400, "swarm could not be unlocked: invalid key provided")
    del api.host.info["Swarm"]
    return HttpResponse()
