"""Simulated Engine API handlers that change containers, networks and volumes on one host."""

from __future__ import annotations

import asyncio

from backends.demo import container_ops
from backends.demo.api import Api, route
from backends.demo.engine_json import hex_id
from backends.demo.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.demo.make.network import store_network
from backends.demo.make.service import service_networks
from backends.demo.make.storage import add_volume


@route("POST", "/containers/{id}/start")
def start(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    if ref in api.host.helpers:
        return HttpResponse(204)
    container = api.world.find_container(api.host, ref)
    if container["State"]["Running"]:
        return HttpResponse(304)
    container_ops.start(api.world, api.host, container)
    return HttpResponse(204)


@route("POST", "/containers/{id}/stop")
def stop(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container = api.world.find_container(api.host, ref)
    if not container["State"]["Running"]:
        return HttpResponse(304)
    container_ops.stop(api.world, api.host, container)
    api.orchestrator.on_container_exit(container)
    return HttpResponse(204)


@route("POST", "/containers/{id}/restart")
def restart(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container = api.world.find_container(api.host, ref)
    container_ops.stop(api.world, api.host, container)
    container_ops.start(api.world, api.host, container)
    api.world.emit_container(api.host, container, "restart")
    return HttpResponse(204)


@route("POST", "/containers/{id}/kill")
def kill(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container = api.world.find_container(api.host, ref)
    container_ops.kill(api.world, api.host, container, request.query.get("signal") or "SIGKILL")
    if not container["State"]["Running"]:
        api.orchestrator.on_container_exit(container)
    return HttpResponse(204)


@route("POST", "/containers/{id}/pause")
def pause(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container_ops.pause(api.world, api.host, api.world.find_container(api.host, ref), on=True)
    return HttpResponse(204)


@route("POST", "/containers/{id}/unpause")
def unpause(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container_ops.pause(api.world, api.host, api.world.find_container(api.host, ref), on=False)
    return HttpResponse(204)


@route("POST", "/containers/{id}/wait")
async def wait(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Responds once the container has stopped or been removed."""
    container = api.world.find_container(api.host, ref)
    while container["State"]["Running"] and container["Id"] in api.host.containers:  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    return json_response({"StatusCode": container["State"]["ExitCode"]})


@route("POST", "/containers/{id}/update")
def update(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Updates a container's resource limits and restart policy. As in Docker, empty values mean unchanged."""
    container, body = api.world.find_container(api.host, ref), request.json()
    policy = body.pop("RestartPolicy", None) or {}
    container["HostConfig"].update({name: value for name, value in body.items() if value})
    if policy.get("Name"):
        container["HostConfig"]["RestartPolicy"] = policy
    api.world.emit_container(api.host, container, "update")
    return json_response({"Warnings": None})


@route("POST", "/containers/{id}/rename")
def rename(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container = api.world.find_container(api.host, ref)
    name = request.query.get("name", "").removeprefix("/")
    holder = next((c for c in api.host.containers.values() if c["Name"] == f"/{name}"), None)
    if holder is not None:
        raise HttpError(
            409,
            f'Conflict. The container name "/{name}" is already in use by container "{holder["Id"]}". '
            "You have to remove (or rename) that container to be able to reuse that name.",
        )
    old, container["Name"] = container["Name"], f"/{name}"
    api.world.emit_container(api.host, container, "rename", oldName=old)
    return HttpResponse(204)


@route("DELETE", "/containers/{id}")
def remove(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    container = api.world.find_container(api.host, ref)
    was_running = container["State"]["Running"]
    container_ops.remove(api.world, api.host, container, force=request.flag("force"))
    if was_running:
        api.orchestrator.on_container_exit(container)
    return HttpResponse(204)


@route("POST", "/networks/create")
def create_network(api: Api, request: HttpRequest) -> HttpResponse:
    """Creates a local network on this host, or a swarm network if the driver is overlay or the scope is swarm."""
    body = request.json()
    name, driver = body.get("Name", ""), body.get("Driver") or "bridge"
    body |= {"Name": name, "Driver": driver}
    world, host = api.world, api.host
    subnet = ((body.get("IPAM") or {}).get("Config") or [{}])[0].get("Subnet")
    if driver not in ("bridge", "overlay", "macvlan", "ipvlan", *host.info.get("_network_plugins", ())):
        raise HttpError(404, f'plugin "{driver}" not found')
    if any(n["Name"] == name for n in [*world.networks.values(), *host.networks.values()]):
        raise HttpError(409, f"network with name {name} already exists")
    if driver == "overlay" or body.get("Scope") == "swarm":
        node = world.nodes.get(host.node_id)
        if node is None or node["Spec"]["Role"] != "manager":
            raise HttpError(
                403,
                "Cannot create a multi-host network from a worker node. Please create the network from a manager node.",
            )
        api.require_manager()
        key = world.new_id(f"network/{name}")
        store_network(world, None, key, subnet or _free_subnet(api, "10.0.{}.0/24"), body)
        world.emit_swarm("network", "create", key, {"name": name})
    else:
        key = hex_id(f"{host.name}/network/{name}/{world.next_index()}")
        store_network(world, host, key, subnet or _free_subnet(api, "172.{}.0.0/16"), body)
        world.emit(host, "network", "create", key, name=name, type=driver)
    return json_response({"Id": key, "Warning": ""}, 201)


def _free_subnet(api: Api, pattern: str) -> str:
    tables = (api.world.networks, api.host.networks)
    used = {c.get("Subnet") for table in tables for n in table.values() for c in n["IPAM"]["Config"] or ()}
    return next(s for s in (pattern.format(n) for n in range(19, 250)) if s not in used)


@route("DELETE", "/networks/{id}")
def remove_network(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    world, host = api.world, api.host
    network = world.find_network(host, ref)
    name, key = network["Name"], network["Id"]
    if name in ("bridge", "host", "none"):
        raise HttpError(403, f"{name} is a pre-defined network and cannot be removed")
    if any(n["Target"] == key for s in world.services.values() for n in service_networks(s["Spec"])):
        task = next((t["ID"] for t in world.tasks.values() if t.get("NetworksAttachments")), "")
        raise HttpError(400, f"rpc error: code = FailedPrecondition desc = network {key} is in use by task {task}")
    if any(name in c["NetworkSettings"]["Networks"] and c["State"]["Running"] for c in host.containers.values()):
        raise HttpError(403, f"error while removing network: network {name} id {key} has active endpoints")
    if key in world.networks:
        del world.networks[key]
        world.emit_swarm("network", "remove", key, {"name": name})
    else:
        del host.networks[key]
        world.emit(host, "network", "destroy", key, name=name, type=network["Driver"])
    world.touch("network", key)
    return HttpResponse(204)


@route("POST", "/networks/{id}/connect")
def connect(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    body = request.json()
    network = api.world.find_network(api.host, ref)
    container = api.world.find_container(api.host, body.get("Container", ""))
    container_ops.connect(api.world, api.host, network, container, body.get("EndpointConfig") or {})
    return HttpResponse()


@route("POST", "/networks/{id}/disconnect")
def disconnect(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    network = api.world.find_network(api.host, ref)
    container = api.world.find_container(api.host, request.json().get("Container", ""))
    container_ops.disconnect(api.world, api.host, network, container)
    return HttpResponse()


@route("POST", "/volumes/create")
def create_volume(api: Api, request: HttpRequest) -> HttpResponse:
    """Creates a volume, or returns the existing one of that name."""
    body = request.json()
    name = body.get("Name") or hex_id(f"volume/{api.world.next_index()}")
    if name not in api.host.volumes:
        add_volume(api.world, api.host, name, labels=body.get("Labels"), options=body.get("DriverOpts"))
        api.host.data[name] = {}
        api.world.emit(api.host, "volume", "create", name, driver="local")
    return json_response(api.host.volumes[name], 201)


@route("DELETE", "/volumes/{name}")
def remove_volume(api: Api, request: HttpRequest, name: str) -> HttpResponse:
    host = api.host
    if name not in host.volumes:
        raise HttpError(404, f"get {name}: no such volume")
    users = [c["Id"] for c in host.containers.values() if any(m.get("Name") == name for m in c["Mounts"])]
    if users:
        raise HttpError(409, f"remove {name}: volume is in use - [{', '.join(users)}]")
    del host.volumes[name]
    host.data.pop(name, None)
    api.world.emit(host, "volume", "destroy", name, driver="local")
    return HttpResponse(204)
