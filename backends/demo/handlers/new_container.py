"""Handler for ``POST /containers/create`` in the simulated engine."""

from __future__ import annotations

from backends.demo import container_ops
from backends.demo.api import Api, route
from backends.demo.engine_json import Obj, hex_id
from backends.demo.handlers import data_helper, watchdog
from backends.demo.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.demo.make.container import add_container
from backends.demo.profiles import profile_of
from backends.model.guard import GUARD_LABEL
from backends.model.relay import NAME_PREFIX
from backends.nodes.volumes import script
from backends.nodes.watchdog import NAME as WATCHDOG

_NAMES = ("brave_noether", "calm_lovelace", "eager_hopper", "keen_turing", "quiet_curie", "vivid_euler")


@route("POST", "/containers/create")
def create(api: Api, request: HttpRequest) -> HttpResponse:
    """Creates a container with its networks, ports and volumes. The image must be present."""
    world, host, body = api.world, api.host, request.json()
    if script.NAME in (body.get("Entrypoint") or ()):
        return data_helper.create(api, body)
    if WATCHDOG in (body.get("Entrypoint") or ()):
        return watchdog.create(api, request, body)
    if request.query.get("name", "").startswith(f"{NAME_PREFIX}files-"):
        raise HttpError(400, "the demo can browse only a volume that a container mounts")
    host_config, image = body.get("HostConfig") or {}, str(body.get("Image", ""))
    tagged = image if ":" in image.rpartition("/")[2] else f"{image}:latest"
    is_guard = GUARD_LABEL in (body.get("Labels") or ())
    if not is_guard and not any(image == id or tagged in stored["RepoTags"] for id, stored in host.images.items()):
        raise HttpError(404, f"No such image: {tagged}")
    taken = {str(existing["Name"])[1:] for existing in host.containers.values()}
    name = request.query.get("name") or next(
        name for number in range(1000) for stem in _NAMES if (name := f"{stem}{number or ''}") not in taken
    )
    if name in taken:
        raise HttpError(409, f'Conflict. The container name "/{name}" is already in use by container "{name}".')
    endpoints = (body.get("NetworkingConfig") or {}).get("EndpointsConfig") or {}
    networks = endpoints or {str(host_config.get("NetworkMode") or "default"): {}}
    networks = {"bridge" if ref == "default" else ref: settings for ref, settings in networks.items()}
    attachments = [(world.find_network(host, ref), settings or {}) for ref, settings in networks.items()]
    command = [*(body.get("Entrypoint") or ()), *(body.get("Cmd") or profile_of(image).command)]
    mounts = [*map(_bind, host_config.get("Binds") or ()), *map(_mount, host_config.get("Mounts") or ())]
    container = add_container(
        world,
        host,
        name,
        image,
        state="created",
        labels=body.get("Labels"),
        env=body.get("Env"),
        command=command,
        ports=host_config.get("PortBindings"),
        mounts=mounts,
        network_mode=str(host_config.get("NetworkMode") or "default"),
        restart=(host_config.get("RestartPolicy") or {}).get("Name") or "no",
        resources=(host_config.get("NanoCpus") or 0, host_config.get("Memory") or 0),
    )
    container["Config"] |= {key: body[key] for key in ("Tty", "OpenStdin") if key in body}
    world.emit_container(host, container, "create")
    for network, settings in attachments:
        container_ops.connect(world, host, network, container, settings)
    return json_response({"Id": container["Id"], "Warnings": []}, 201)


def _bind(text: str) -> Obj:
    source, target, *mode = text.split(":")
    kind = "bind" if source.startswith("/") else "volume"
    return _mount({"Type": kind, "Source": source, "Target": target, "ReadOnly": "ro" in mode})


def _mount(spec: Obj) -> Obj:
    named = {"Name": spec.get("Source") or hex_id(str(spec["Target"]))} if spec["Type"] == "volume" else {}
    mount = {"Type": spec["Type"], "Source": spec.get("Source", ""), "Destination": spec["Target"], **named}
    return {**mount, "Mode": "", "RW": not spec.get("ReadOnly")}
