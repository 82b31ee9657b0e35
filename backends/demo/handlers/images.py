"""Handlers that pull, save, load, tag and remove images on one host."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from backends.demo.api import Api, route
from backends.demo.engine_json import Obj, encode, hex_id
from backends.demo.http import HttpError, HttpRequest, HttpResponse, Stream, json_response
from backends.demo.make.container import PATH
from backends.demo.make.storage import add_image, registry_digest
from backends.demo.profiles import profile_of
from backends.demo.world import FakeHost

#: Sizes of a pulled image's layers in MiB, and the seconds between progress messages.
_LAYERS, _PACE = (31, 4, 1, 12), 0.05


@route("POST", "/images/create")
def pull(api: Api, request: HttpRequest) -> Stream | HttpResponse:
    """Simulates an image pull and streams its progress. Image names that contain ``nosuch`` return 404."""
    if "fromSrc" in request.query:  # the image of a helper container, which is removed at once
        return json_response({"status": f"sha256:{hex_id('helper')}"})
    name, tag = request.query.get("fromImage", ""), request.query.get("tag", "latest")
    name = name.removeprefix("docker.io/").removeprefix("library/")
    if "nosuch" in name:
        raise HttpError(404, f"pull access denied for {name}, repository does not exist or may require 'docker login'")
    return Stream(_pull_progress(api, name, tag))


async def _pull_progress(api: Api, name: str, tag: str) -> AsyncIterator[bytes]:
    def line(**fields: object) -> bytes:
        return encode(fields) + b"\r\n"

    reference = f"{name}@{tag}" if ":" in tag else f"{name}:{tag}"
    yield line(status=f"Pulling from {name}", id=tag)
    digest = f"{name}@{registry_digest(reference)}"
    present = any(digest in image["RepoDigests"] for image in api.host.images.values())
    layers = {hex_id(f"{reference}/{number}")[:12]: mebibytes << 20 for number, mebibytes in enumerate(_LAYERS)}
    for layer in layers:
        yield line(status="Already exists" if present else "Pulling fs layer", progressDetail={}, id=layer)
    for layer, size in () if present else layers.items():
        for part in (1, 2, 3):
            yield line(status="Downloading", progressDetail={"current": size * part // 3, "total": size}, id=layer)
            await asyncio.sleep(_PACE)
        yield line(status="Pull complete", progressDetail={}, id=layer)
    if not present:
        image = add_image(api.world, api.host, reference, mebibytes=sum(_LAYERS) * 3, age=4 * 86400.0)
        image["RepoDigests"] = [digest]
        api.world.emit(api.host, "image", "pull", reference, name=name)
        api.world.touch("image", image["Id"])
    yield line(status=f"Status: {'Image is up to date' if present else 'Downloaded newer image'} for {reference}")


def described(image: Obj) -> Obj:
    """Adds the fields that only an inspection has, unless the image has brought them along."""
    profile = profile_of(image["RepoTags"][0] if image["RepoTags"] else "")
    config = {"User": profile.user, "WorkingDir": profile.workdir, "Cmd": list(profile.command), "Env": [PATH]}
    return {"Os": "linux", "Architecture": "amd64", "Config": config, "RootFS": {"Layers": [image["Id"]]}, **image}


@route("GET", "/images/{image}/get")
def save(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """The image's description stands in for its archive."""
    return json_response({**described(find_image(api.host, ref)), "RepoTags": [], "RepoDigests": []})


@route("POST", "/images/load")
def load(api: Api, request: HttpRequest) -> HttpResponse:
    image = request.json()
    api.host.images.setdefault(image["Id"], image)
    api.world.emit(api.host, "image", "load", image["Id"], name=image["Id"])
    api.world.touch("image", image["Id"])
    return json_response({"stream": f"Loaded image ID: {image['Id']}\n"})


@route("POST", "/images/{image}/tag")
def tag(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    name = request.query.get("repo", "").removeprefix("docker.io/").removeprefix("library/")
    target, new = find_image(api.host, ref), f"{name}:{request.query.get('tag') or 'latest'}"
    for image in api.host.images.values():
        image["RepoTags"] = [repo_tag for repo_tag in image["RepoTags"] if repo_tag != new]
    target["RepoTags"].append(new)
    api.world.emit(api.host, "image", "tag", target["Id"], name=new)
    return HttpResponse(201)


@route("DELETE", "/images/{image}")
def remove(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Untags an image. The image is deleted if that was its last tag, or if ``ref`` is an ID."""
    image = find_image(api.host, ref)
    tag = next((tag for tag in image["RepoTags"] if tag in (ref, f"{ref}:latest")), "")
    if tag and len(image["RepoTags"]) > 1:
        image["RepoTags"].remove(tag)
        api.world.emit(api.host, "image", "untag", image["Id"], name=image["Id"])
        return json_response([{"Untagged": tag}])
    if user := next((c for c in api.host.containers.values() if c["Image"] == image["Id"]), None):
        short, container_id = image["Id"][7:19], user["Id"][:12]
        if user["State"]["Running"]:
            why = (
                f"unable to delete {short} (cannot be forced) - image is being used by running container {container_id}"
            )
            raise HttpError(409, f"conflict: {why}")
        if not request.flag("force"):
            why = f"unable to remove repository reference {ref!r} (must force) - container {container_id}"
            raise HttpError(409, f"conflict: {why} is using its referenced image {short}")
    del api.host.images[image["Id"]]
    api.world.emit(api.host, "image", "delete", image["Id"], name=image["Id"])
    return json_response([*({"Untagged": tag} for tag in image["RepoTags"]), {"Deleted": image["Id"]}])


@route("POST", "/build/prune")
def prune_builds(api: Api, request: HttpRequest) -> HttpResponse:
    gone, api.host.build_steps = max(0, api.host.build_steps - 4), min(4, api.host.build_steps)
    return json_response({"CachesDeleted": [f"step{n + 4}" for n in range(gone)] or None, "SpaceReclaimed": gone << 28})


@route("POST", "/auth")
def login(api: Api, request: HttpRequest) -> HttpResponse:
    """Rejects every registry login, so that using the simulated engine never causes credentials to be stored."""
    raise HttpError(401, "unauthorized: the simulated registries need no login")


def find_image(host: FakeHost, ref: str) -> Obj:
    """Finds an image by tag or ID. A pulled image also has its tag's digest. Raises ``HttpError`` 404."""
    for image in host.images.values():
        if ref in (image["Id"], *image["RepoTags"]) or f"{ref}:latest" in image["RepoTags"]:
            return image
        if image["RepoDigests"] and ref.partition("@")[0] in image["RepoTags"]:
            return image
    for image in host.images.values():
        if image["Id"].removeprefix("sha256:").startswith(ref.removeprefix("sha256:")):
            return image
    raise HttpError(404, f"No such image: {ref}")
