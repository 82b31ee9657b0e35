"""The simulated engine's GET handlers for swarm objects and image digests. Most of them work only on a manager."""

from __future__ import annotations

from backends.demo.api import Api, route
from backends.demo.filters import matching
from backends.demo.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.demo.make.storage import registry_digest
from backends.demo.rows import rows, service_row


@route("GET", "/swarm", manager=True)
def swarm(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response(api.world.cluster)


@route("GET", "/swarm/unlockkey", manager=True)
def unlock_key(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response({"UnlockKey": api.world.unlock_key})


def _register_routes(kind: str) -> None:
    @route("GET", f"/{kind}s", manager=True)
    def listed(api: Api, request: HttpRequest) -> HttpResponse:
        return rows(api.world, kind, matching(kind, api.world.table(kind).values(), request.filters()))

    @route("GET", f"/{kind}s/{{id}}", manager=True)
    def inspected(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
        return json_response(api.world.find(kind, api.host.node_id if (kind, ref) == ("node", "self") else ref))


for _kind in ("node", "config", "secret"):
    _register_routes(_kind)


@route("GET", "/services", manager=True)
def services(api: Api, request: HttpRequest) -> HttpResponse:
    world, counts = api.world, request.flag("status")
    listed = matching("service", world.services.values(), request.filters())
    return rows(world, "counts" if counts else "service", listed, lambda s: service_row(world, s, counts=counts))


@route("GET", "/services/{id}", manager=True)
def service(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    return json_response(api.world.find("service", ref))


@route("GET", "/tasks", manager=True)
def tasks(api: Api, request: HttpRequest) -> HttpResponse:
    """Lists tasks, including past ones. Raises ``HttpError`` 404 for an unknown service."""
    world, filters = api.world, request.filters()
    # As in moby's daemon/cluster/tasks.go, network attachment tasks are listed only if a runtime filter asks for them.
    filters.setdefault("runtime", ["container"])
    services = dict.fromkeys(world.find("service", ref)["ID"] for ref in filters.pop("service", ()))
    candidates = [task for key in services for task in world.tasks_of(key)] if services else world.tasks.values()
    return rows(world, "task", matching("task", candidates, filters))


@route("GET", "/tasks/{id}", manager=True)
def task(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    return json_response(api.world.find("task", ref))


@route("GET", "/distribution/{image}/json")
def distribution(api: Api, request: HttpRequest, image: str) -> HttpResponse:
    """Returns an image's manifest digest from the simulated registry. Names that contain ``nosuch`` return 404."""
    if "nosuch" in image:
        raise HttpError(404, f"manifest unknown: {image}")
    index = {"mediaType": "application/vnd.oci.image.index.v1+json", "digest": registry_digest(image), "size": 1862}
    return json_response({"Descriptor": index, "Platforms": [{"architecture": "amd64", "os": "linux"}]})
