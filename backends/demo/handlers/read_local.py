"""The simulated engine's GET handlers for system information, containers, networks, volumes and images."""

from __future__ import annotations

from collections import Counter

from backends.demo.api import Api, route
from backends.demo.engine_json import Obj
from backends.demo.filters import matching
from backends.demo.handlers.images import described, find_image
from backends.demo.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.demo.make.node import engine_info, engine_version
from backends.demo.make.storage import VOLUME_SIZE
from backends.demo.profiles import profile_of
from backends.demo.rows import container_row, network_inspect, rows
from backends.model.wire import rfc3339


@route("GET", "/containers/json")
def containers(api: Api, request: HttpRequest) -> HttpResponse:
    filters = request.filters()
    candidates = api.host.containers
    # Clients look up hundreds of full IDs; matching each against 10,000 containers would stall events for a second.
    if (ids := set(filters.get("id", ()))) and ids <= candidates.keys():
        candidates = {id: obj for id, obj in candidates.items() if id in ids}
        del filters["id"]
    everything, now = request.flag("all") or "status" in filters, api.world.now()
    listed = [c for c in matching("container", candidates.values(), filters) if everything or c["State"]["Running"]]
    return rows(api.world, "container", listed, lambda c: container_row(c, now))


@route("GET", "/containers/{id}/json")
def container(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    if "Mounts" in (helper := api.host.helpers.get(ref, {})):
        return json_response({"Mounts": helper["Mounts"]})
    return json_response(api.world.find_container(api.host, ref))


@route("GET", "/containers/{id}/top")
def top(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    obj = api.world.find_container(api.host, ref)
    if not obj["State"]["Running"]:
        raise HttpError(409, f"container {obj['Id']} is not running")
    profile = profile_of(obj["Config"]["Image"])
    pid = obj["State"]["Pid"]
    first = " ".join([obj["Path"], *obj["Args"]])
    table = [(profile.user, str(pid), "0", first)]
    table += [(user, str(pid + 17 + n), str(pid), command) for n, (user, command) in enumerate(profile.processes)]
    return json_response(
        {
            "Titles": ["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"],
            "Processes": [[u, p, pp, "0", "14:00", "?", "00:00:03", c] for u, p, pp, c in table],
        }
    )


@route("GET", "/containers/{id}/changes")
def changes(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    api.world.find_container(api.host, ref)
    return json_response([{"Path": "/tmp", "Kind": 0}])


@route("GET", "/networks")
def networks(api: Api, request: HttpRequest) -> HttpResponse:
    """Lists the host's local networks and, on a swarm node, the swarm networks known to that node."""
    visible = [*api.host.networks.values(), *_swarm_networks(api)]
    return rows(api.world, "network", matching("network", visible, request.filters()))


def _swarm_networks(api: Api) -> list[Obj]:
    """Returns the swarm networks known to this node.

    A manager knows all of them; a worker knows only ingress and the networks of its own tasks.
    """
    world, host = api.world, api.host
    node = world.nodes.get(host.node_id)
    if node is None:
        return []
    if node["Spec"]["Role"] == "manager":
        return list(world.networks.values())
    return [n for key, n in world.networks.items() if n["Ingress"] or (key, host.name) in world.balancers]


@route("GET", "/networks/{id}")
def network(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    obj = api.world.find_network(api.host, ref)
    return json_response(network_inspect(api.world, api.host, obj, verbose=request.flag("verbose")))


@route("GET", "/volumes")
def volumes(api: Api, request: HttpRequest) -> HttpResponse:
    listed = matching("volume", api.host.volumes.values(), request.filters())
    return json_response({"Volumes": listed or None, "Warnings": None})


@route("GET", "/volumes/{name}")
def volume(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    if ref not in api.host.volumes:
        raise HttpError(404, f"get {ref}: no such volume")
    return json_response(api.host.volumes[ref])


@route("GET", "/images/json")
def images(api: Api, request: HttpRequest) -> HttpResponse:
    return rows(api.world, "image", matching("image", api.host.images.values(), request.filters()))


@route("GET", "/images/{image}/history")
def history(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Returns a made-up layer history for an image."""
    obj = find_image(api.host, ref)
    steps = (('CMD ["serve"]', 0.0), ("COPY app /app", 0.2), ("RUN install packages", 0.5), ("ADD rootfs.tar /", 0.3))
    layers = [
        {"Created": obj["Created"], "CreatedBy": instruction, "Size": int(obj["Size"] * part)}
        for instruction, part in steps
    ]
    return json_response(layers)


@route("GET", "/images/{image}/json")
def image(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    obj = described(find_image(api.host, ref))
    return json_response({**obj, "Created": rfc3339.render(obj["Created"])})


@route("GET", "/_ping")
def ping(api: Api, request: HttpRequest) -> HttpResponse:
    """Handles ``GET /_ping``: responds with ``OK``, and with the node's swarm role in the ``Swarm`` header."""
    node = api.world.nodes.get(api.host.node_id)
    state = "inactive" if node is None else f"active/{node['Spec']['Role']}"
    headers = {"Builder-Version": "2", "Cache-Control": "no-cache, no-store, must-revalidate", "Swarm": state}
    return HttpResponse(200, b"OK", "text/plain; charset=utf-8", headers)


@route("GET", "/version")
def version(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response(engine_version(api.host))


@route("GET", "/info")
def info(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response(engine_info(api.world, api.host))


@route("GET", "/system/df")
def disk(api: Api, request: HttpRequest) -> HttpResponse:
    host, all_containers = api.host, api.host.containers.values()
    mounted = Counter(m.get("Name") for c in all_containers for m in c["Mounts"])
    users = Counter(c["Image"] for c in all_containers)
    layers = sum(i["Size"] for i in host.images.values())
    return json_response(
        {
            "LayersSize": layers * 4 // 5,
            "Images": [{**i, "SharedSize": i["Size"] // 5, "Containers": users[key]} for key, i in host.images.items()],
            "Containers": [
                {**container_row(c, api.world.now()), "SizeRw": len(c["Name"]) ** 5} for c in all_containers
            ],
            "Volumes": [
                {**v, "UsageData": {"Size": VOLUME_SIZE * len(name), "RefCount": mounted[name]}}
                for name, v in host.volumes.items()
            ],
            "BuildCache": [
                {"ID": f"step{n}", "Size": 1 << 28, "InUse": n < 4, "Shared": False} for n in range(host.build_steps)
            ],
        }
    )
