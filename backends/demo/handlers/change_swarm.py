"""Handlers that change services, nodes, configs, secrets and the swarm itself."""

from __future__ import annotations

from backends.demo.api import Api, route
from backends.demo.http import HttpError, HttpRequest, HttpResponse, json_response
from backends.demo.make.storage import add_config, add_secret
from backends.demo.swarm import cluster


@route("POST", "/services/create", manager=True)
def create_service(api: Api, request: HttpRequest) -> HttpResponse:
    spec = request.json()
    if not spec.get("Name"):
        # The engine generates a name from an adjective and a scientist.
        spec["Name"] = f"quiet_hopper{len(api.world.services)}"
    spec.setdefault("Labels", {})
    spec["Mode"] = spec.get("Mode") or {"Replicated": {"Replicas": 1}}
    if "Replicated" in spec["Mode"]:
        spec["Mode"]["Replicated"].setdefault("Replicas", 1)
    _resolve_networks(api, spec)
    return json_response({"ID": api.orchestrator.create(spec)["ID"], "Warnings": None}, 201)


def _resolve_networks(api: Api, spec: dict[str, object]) -> None:
    """Replaces the network names in a service spec with IDs, as the engine does."""
    task = spec.get("TaskTemplate")
    for entry in (task.get("Networks") if isinstance(task, dict) else None) or ():
        network = next((n for n in api.world.networks.values() if entry["Target"] in (n["Id"], n["Name"])), None)
        if network is not None:
            entry["Target"] = network["Id"]
        elif entry["Target"] != "host":
            raise HttpError(500, f"network {entry['Target']} not found")


@route("POST", "/services/{id}/update", manager=True)
def update_service(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Replaces a service's spec, or rolls the service back if ``rollback=previous`` is set."""
    service = api.world.find("service", ref)
    cluster.check_version(service, request.query.get("version", ""))
    if request.query.get("rollback") == "previous":
        api.rollouts.roll_back(service)
    else:
        spec = request.json()
        _resolve_networks(api, spec)
        api.rollouts.update(service, spec)
    return json_response({"Warnings": None})


@route("DELETE", "/services/{id}", manager=True)
def remove_service(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    api.orchestrator.remove(api.world.find("service", ref))
    return HttpResponse()


@route("POST", "/nodes/{id}/update", manager=True)
def update_node(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    node = api.world.find("node", ref)
    cluster.check_version(node, request.query.get("version", ""))
    cluster.update_node(api.world, api.orchestrator, node, request.json())
    return HttpResponse()


@route("DELETE", "/nodes/{id}", manager=True)
def remove_node(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    cluster.remove_node(api.world, api.world.find("node", ref), force=request.flag("force"))
    return HttpResponse()


@route("POST", "/swarm/init")
def init(api: Api, request: HttpRequest) -> HttpResponse:
    """Rejects ``docker swarm init``. The simulation has only one swarm, which remains even if all nodes leave."""
    raise HttpError(503, cluster.ALREADY_MEMBER)


@route("POST", "/swarm/join")
def join(api: Api, request: HttpRequest) -> HttpResponse:
    cluster.join_swarm(api.world, api.orchestrator, api.host, request.json())
    return HttpResponse()


@route("POST", "/swarm/leave")
def leave(api: Api, request: HttpRequest) -> HttpResponse:
    cluster.leave_swarm(api.world, api.host, force=request.flag("force"))
    return HttpResponse()


@route("POST", "/swarm/unlock")
def unlock(api: Api, request: HttpRequest) -> HttpResponse:
    raise HttpError(409, "swarm is not locked")


@route("POST", "/swarm/update", manager=True)
def update(api: Api, request: HttpRequest) -> HttpResponse:
    """Handles ``docker swarm update``: changes the swarm's settings, or rotates its join tokens or unlock key."""
    cluster.update_swarm(api.world, request.json(), request.query)
    return HttpResponse()


def _register_routes(kind: str) -> None:
    @route("POST", f"/{kind}s/create", manager=True)
    def create(api: Api, request: HttpRequest) -> HttpResponse:
        spec = request.json()
        name = spec.get("Name", "")
        if any(o["Spec"]["Name"] == name for o in api.world.table(kind).values()):
            raise HttpError(409, f"rpc error: code = AlreadyExists desc = {kind} {name} already exists")
        if kind == "config":
            created = add_config(api.world, name, "", labels=spec.get("Labels"))
            created["Spec"]["Data"] = spec.get("Data", "")
        else:
            created = add_secret(api.world, name, labels=spec.get("Labels"))
            api.world.secret_data[created["ID"]] = spec.get("Data", "")
        api.world.emit_swarm(kind, "create", created["ID"], {"name": name})
        return json_response({"ID": created["ID"]}, 201)

    @route("POST", f"/{kind}s/{{id}}/update", manager=True)
    def relabel(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
        """Updates the labels of a config or secret; its data cannot be changed."""
        stored, spec = api.world.find(kind, ref), request.json()
        data = spec.get("Data")
        if data and data != (stored["Spec"].get("Data") or api.world.secret_data.get(stored["ID"], data)):
            raise HttpError(400, "rpc error: code = InvalidArgument desc = only updates to Labels are allowed")
        cluster.check_version(stored, request.query.get("version", ""))
        stored["Spec"]["Labels"] = spec.get("Labels") or {}
        api.world.changed(kind, stored)
        api.world.emit_swarm(kind, "update", stored["ID"], {"name": stored["Spec"]["Name"]})
        return HttpResponse()

    @route("DELETE", f"/{kind}s/{{id}}", manager=True)
    def remove(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
        stored = api.world.find(kind, ref)
        field, key = f"{kind.title()}s", f"{kind.title()}ID"
        users = [
            s["Spec"]["Name"]
            for s in api.world.services.values()
            if any(r[key] == stored["ID"] for r in s["Spec"]["TaskTemplate"]["ContainerSpec"].get(field) or ())
        ]
        if users:
            noun = "service" if len(users) == 1 else "services"
            raise HttpError(
                400,
                f"rpc error: code = InvalidArgument desc = {kind} '{stored['Spec']['Name']}' is in use by the "
                f"following {noun}: {', '.join(users)}",
            )
        del api.world.table(kind)[stored["ID"]]
        api.world.touch(kind, stored["ID"])
        api.world.emit_swarm(kind, "remove", stored["ID"], {"name": stored["Spec"]["Name"]})
        return HttpResponse(204)


for _kind in ("config", "secret"):
    _register_routes(_kind)


@route("POST", "/_fake/machine")
async def machine(api: Api, request: HttpRequest) -> HttpResponse:
    """Returns the engine socket of a simulated host outside the swarm, creating the host if necessary.

    The query parameters ``name`` and ``address`` describe the host.
    """
    return json_response({"socket": await api.start_standalone(request.query["name"], request.query["address"])})
