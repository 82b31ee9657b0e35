"""Builds the services of the simulated cluster. Their specs look like those that the docker CLI sends."""

from __future__ import annotations

from backends.demo.engine_json import Obj, swarm_id
from backends.demo.world import World

SECOND = 1_000_000_000


def port(published: int, target: int, mode: str = "ingress") -> Obj:
    return {"Protocol": "tcp", "TargetPort": target, "PublishedPort": published, "PublishMode": mode}


def rollout(
    parallelism: int = 1, delay: float = 0.0, on_failure: str = "pause", ratio: float = 0.0, order: str = "stop-first"
) -> Obj:
    """Returns the ``UpdateConfig`` or ``RollbackConfig`` of a service spec. ``delay`` is in seconds."""
    return {
        "Parallelism": parallelism,
        "Delay": int(delay * SECOND),
        "FailureAction": on_failure,
        "Monitor": 5 * SECOND,
        "MaxFailureRatio": ratio,
        "Order": order,
    }


def spec(
    name: str,
    image: str,
    *,
    stack: str = "",
    mode: str = "replicated",
    replicas: int = 1,
    networks: list[tuple[str, list[str]]] | None = None,
    ports: list[Obj] | None = None,
    dnsrr: bool = False,
    env: list[str] | None = None,
    command: list[str] | None = None,
    args: list[str] | None = None,
    mounts: list[Obj] | None = None,
    configs: list[Obj] | None = None,
    secrets: list[Obj] | None = None,
    constraints: list[str] | None = None,
    limits: tuple[float, int] = (0.0, 0),
    reserves: tuple[float, int] = (0.0, 0),
    restart: Obj | None = None,
    update: Obj | None = None,
    rollback: Obj | None = None,
    health: Obj | None = None,
    labels: dict[str, str] | None = None,
    log_driver: str = "",
) -> Obj:
    """Returns a service spec. ``limits`` and ``reserves`` are (CPU cores, memory in MiB)."""
    stack_labels = {"com.docker.stack.namespace": stack} if stack else {}
    image_label = {"com.docker.stack.image": image.partition("@")[0]} if stack else {}
    container_spec = {
        "Image": image,
        "Labels": {**stack_labels},
        "Init": False,
        "DNSConfig": {},
        "Isolation": "default",
    }
    optional = {"Env": env, "Command": command, "Args": args, "Mounts": mounts, "Configs": configs, "Secrets": secrets}
    container_spec |= {key: value for key, value in {**optional, "Healthcheck": health}.items() if value}
    task: Obj = {
        "ContainerSpec": container_spec,
        "Resources": {"Limits": _amount(limits), "Reservations": _amount(reserves)},
        "RestartPolicy": restart or {"Condition": "any", "Delay": 5 * SECOND, "MaxAttempts": 0},
        "Placement": {"Constraints": constraints} if constraints else {},
        "ForceUpdate": 0,
        "Runtime": "container",
    }
    if networks:
        task["Networks"] = [{"Target": key, "Aliases": aliases} for key, aliases in networks]
    if log_driver:
        task["LogDriver"] = {"Name": log_driver}
    modes: Obj = {
        "replicated": {"Replicated": {"Replicas": replicas}},
        "global": {"Global": {}},
        "replicated-job": {"ReplicatedJob": {"MaxConcurrent": replicas, "TotalCompletions": replicas}},
        "global-job": {"GlobalJob": {}},
    }
    result: Obj = {
        "Name": name,
        "Labels": {**stack_labels, **image_label, **(labels or {})},
        "TaskTemplate": task,
        "Mode": modes[mode],
        "EndpointSpec": {"Mode": "dnsrr" if dnsrr else "vip"} | ({"Ports": ports} if ports else {}),
    }
    if "job" not in mode:
        result["UpdateConfig"] = update or rollout()
        result["RollbackConfig"] = rollback or rollout()
    return result


def _amount(amount: tuple[float, int]) -> Obj:
    cores, mebibytes = amount
    return ({"NanoCPUs": int(cores * SECOND)} if cores else {}) | (
        {"MemoryBytes": mebibytes << 20} if mebibytes else {}
    )


def add_service(
    world: World, service_spec: Obj, *, age: float = 0.0, updated: float | None = None, key: str = ""
) -> Obj:
    """Adds a service with virtual IPs and published ports but no tasks.

    ``age`` and ``updated`` are the seconds since its creation and its last update.
    """
    key = key or swarm_id(f"service/{service_spec['Name']}/{len(world.services)}")
    service = world.new_object(key, age, updated) | {"Spec": service_spec, "Endpoint": {"Spec": {}}}
    world.services[key] = service
    refresh_endpoint(world, service)
    world.touch("service", key)
    return service


def refresh_endpoint(world: World, service: Obj) -> None:
    """Updates a service's ``Endpoint`` from its spec, allocating published ports and missing virtual IPs."""
    endpoint_spec = service["Spec"].get("EndpointSpec") or {}
    old = {v["NetworkID"]: v for v in service["Endpoint"].get("VirtualIPs") or ()}
    ports = [dict(p) for p in endpoint_spec.get("Ports") or ()]
    for entry in ports:
        entry.setdefault("PublishMode", "ingress")
        if not entry.get("PublishedPort") and entry["PublishMode"] == "ingress":
            entry["PublishedPort"] = next(p for p in range(30000, 32768) if p not in published(world))
    service["Endpoint"] = {"Spec": endpoint_spec} | ({"Ports": ports} if ports else {})
    if endpoint_spec.get("Mode") == "dnsrr":
        return
    for target in attached_networks(world, service):
        if world.networks[target]["Driver"] != "overlay":
            continue
        address = world.address(target)
        if vip := old.get(target) or (address and {"NetworkID": target, "Addr": address}):
            service["Endpoint"].setdefault("VirtualIPs", []).append(vip)


def attached_networks(world: World, service: Obj) -> list[str]:
    """Returns the IDs of the swarm networks that a service's tasks are on, with the ingress network first."""
    targets = [n["Target"] for n in service_networks(service["Spec"])]
    if any(p.get("PublishMode") == "ingress" for p in service["Endpoint"].get("Ports") or ()):
        targets.insert(0, next((k for k, n in world.networks.items() if n["Ingress"]), ""))
    return [target for target in targets if target in world.networks]


def virtual_ip(service: Obj, network_id: str) -> str:
    """Returns a service's virtual IP on a network; empty if it has none, as with DNS round robin."""
    addresses = service.get("Endpoint", {}).get("VirtualIPs") or ()
    return next((vip["Addr"].partition("/")[0] for vip in addresses if vip["NetworkID"] == network_id), "")


def service_networks(service_spec: Obj) -> list[Obj]:
    """Returns a service spec's ``TaskTemplate.Networks``, or else its deprecated top-level ``Networks``."""
    return list(service_spec["TaskTemplate"].get("Networks") or service_spec.get("Networks") or ())


def published(world: World) -> dict[int, Obj]:
    """Maps each ingress port in use to its service."""
    return {
        p["PublishedPort"]: s
        for s in world.services.values()
        for p in s["Endpoint"].get("Ports") or ()
        if p.get("PublishMode", "ingress") == "ingress" and p.get("PublishedPort")
    }
