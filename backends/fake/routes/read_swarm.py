"""The simulated engine's GET handlers for swarm objects. They work only on a manager."""

from __future__ import annotations

import copy

from backends.fake.api import Api, route
from backends.fake.filters import matcher, service_tests, stored_tests, task_tests
from backends.fake.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.fake.make.storage import registry_digest
from backends.fake.rows import rows, service_row


@route("GET", "/swarm", manager=True)
def swarm(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response(api.world.cluster)


@route("GET", "/swarm/unlockkey", manager=True)
def unlock_key(api: Api, request: HttpRequest) -> HttpResponse:
    return json_response({"UnlockKey": api.world.unlock_key})


def _register_routes(kind: str) -> None:
    @route("GET", f"/{kind}s", manager=True)
    def listed(api: Api, request: HttpRequest) -> HttpResponse:
        fits = matcher(request.filters(), stored_tests(kind))
        return rows(api.world, kind, filter(fits, api.world.table(kind).values()), lambda o: o["ID"])

    @route("GET", f"/{kind}s/{{id}}", manager=True)
    def inspected(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
        return json_response(api.world.find(kind, api.host.node_id if (kind, ref) == ("node", "self") else ref))


for _kind in ("node", "config", "secret"):
    _register_routes(_kind)


@route("GET", "/services", manager=True)
def services(api: Api, request: HttpRequest) -> HttpResponse:
    world = api.world
    counts = request.flag("status")
    fits = matcher(request.filters(), service_tests())
    matching = filter(fits, world.services.values())
    kind = "counts" if counts else "service"
    return rows(world, kind, matching, lambda s: s["ID"], lambda s: service_row(world, s, counts=counts))


@route("GET", "/services/{id}", manager=True)
def service(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Returns a service; ``insertDefaults`` fills in missing parts of its spec."""
    obj = api.world.find("service", ref)
    if request.flag("insertDefaults"):
        obj = copy.deepcopy(obj)
        task = obj["Spec"]["TaskTemplate"]
        task["ContainerSpec"].setdefault("StopGracePeriod", 10_000_000_000)
        task.setdefault("RestartPolicy", {"Condition": "any", "Delay": 5_000_000_000, "MaxAttempts": 0})
        task.setdefault("Placement", {})
    return json_response(obj)


@route("GET", "/tasks", manager=True)
def tasks(api: Api, request: HttpRequest) -> HttpResponse:
    """Lists tasks, including past ones. Raises ``HttpError`` 404 for an unknown service or node."""
    world = api.world
    filters = dict(request.filters())
    tests = task_tests(world)
    # moby daemon/cluster/tasks.go: without this filter, attachments of containers are left out
    filters.setdefault("runtime", ["container"])
    for kind in ("service", "node"):
        if kind in filters:
            filters[kind] = [world.find(kind, ref)["ID"] for ref in filters[kind]]
    named = filters.get("service", [])
    if len(named) == 1:
        candidates = world.tasks_of(named[0])
        filters.pop("service")
    else:
        candidates = list(world.tasks.values())
    return rows(world, "task", filter(matcher(filters, tests), candidates), lambda t: t["ID"])


@route("GET", "/tasks/{id}", manager=True)
def task(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    return json_response(api.world.find("task", ref))


@route("GET", "/distribution/{image}/json")
def distribution(api: Api, request: HttpRequest, image: str) -> HttpResponse:
    """Returns an image's manifest digest from the simulated registry. Names that contain ``nosuch`` return 404."""
    if "nosuch" in image:
        raise HttpError(404, f"manifest unknown: {image}")
    return json_response(
        {
            "Descriptor": {
                "mediaType": "application/vnd.oci.image.index.v1+json",
                "digest": registry_digest(image),
                "size": 1862,
            },
            "Platforms": [{"architecture": "amd64", "os": "linux"}],
        }
    )
