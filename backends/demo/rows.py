"""Formats simulated objects as they appear in list responses, such as ``GET /containers/json``."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from backends.demo.engine_json import Obj, hex_id, mac
from backends.demo.http import HttpResponse
from backends.demo.make.service import virtual_ip
from backends.demo.make.task import address_of, task_name
from backends.demo.world import FakeHost, World
from backends.model.wire import rfc3339

#: Upper limits in seconds and the text for each, from github.com/docker/go-units HumanDuration.
_STEPS = (
    (1, "Less than a second"),
    (2, "1 second"),
    (60, "{s} seconds"),
    (120, "About a minute"),
    (3600 * 0.767, "{m} minutes"),
    (5400, "About an hour"),
    (48 * 3600, "{h} hours"),
    (14 * 86400, "{d} days"),
    (60 * 86400, "{w} weeks"),
    (730 * 86400, "{mo} months"),
    (float("inf"), "{y} years"),
)


def human(seconds: float) -> str:
    """Formats a duration as ``docker ps`` does, such as ``About an hour``."""
    s = int(max(0.0, seconds))
    text = next(template for limit, template in _STEPS if s < limit)
    h = int(s / 3600 + 0.5)
    return text.format(s=s, m=s // 60, h=h, d=h // 24, w=h // 168, mo=h // 720, y=h // 8760)


def status(container: Obj, now: float) -> str:
    """Returns a container's status as ``docker ps`` shows it, such as ``Up 3 hours (healthy)``."""
    state = container["State"]
    name: str = state["Status"]
    if name in ("running", "paused"):
        up = human(now - (rfc3339.parse(state["StartedAt"]) or now))
        health = (state.get("Health") or {}).get("Status", "")
        if name == "paused":
            return f"Up {up} (Paused)"
        if health:
            return f"Up {up} (health: starting)" if health == "starting" else f"Up {up} ({health})"
        return f"Up {up}"
    ago = human(now - (rfc3339.parse(state["FinishedAt"]) or now))
    if name == "restarting":
        return f"Restarting ({state['ExitCode']}) {ago} ago"
    if name == "exited":
        return f"Exited ({state['ExitCode']}) {ago} ago"
    return {"created": "Created", "removing": "Removal In Progress", "dead": "Dead"}.get(name, name)


def container_row(container: Obj, now: float) -> Obj:
    """Converts a container's inspect JSON to its entry in the response to ``GET /containers/json``."""
    ports = []
    for spec, bindings in sorted((container["NetworkSettings"]["Ports"] or {}).items()):
        number, _, protocol = spec.partition("/")
        for binding in bindings or [{}]:
            entry = {"PrivatePort": int(number), "Type": protocol or "tcp"}
            if binding:
                entry |= {"IP": binding.get("HostIp", "0.0.0.0"), "PublicPort": int(binding["HostPort"])}
            ports.append(entry)
    return {
        "Id": container["Id"],
        "Names": [container["Name"]],
        "Image": container["Config"]["Image"],
        "ImageID": container["Image"],
        "Command": " ".join([container["Path"], *container["Args"]]),
        "Created": int(rfc3339.parse(container["Created"]) or 0),
        "Ports": ports,
        "Labels": container["Config"]["Labels"],
        "State": container["State"]["Status"],
        "Status": status(container, now),
        "HostConfig": {"NetworkMode": container["HostConfig"]["NetworkMode"]},
        "NetworkSettings": {"Networks": container["NetworkSettings"]["Networks"]},
        "Mounts": container["Mounts"],
    }


def service_row(world: World, service: Obj, *, counts: bool) -> Obj:
    """Returns a service's entry in the response to ``GET /services``.

    If ``counts`` is true, the entry includes the numbers of tasks, as with ``?status=true``.
    """
    if not counts:
        return service
    tasks = world.tasks_of(service["ID"])
    mode = service["Spec"]["Mode"]
    desired = sum(t["DesiredState"] == "running" for t in tasks)
    if "Replicated" in mode:
        desired = mode["Replicated"].get("Replicas", 1)
    elif "ReplicatedJob" in mode:
        desired = mode["ReplicatedJob"].get("MaxConcurrent", 1)
    completed = sum(t["Status"]["State"] == "complete" for t in tasks)
    service_status = {
        "RunningTasks": sum(t["Status"]["State"] == "running" for t in tasks),  # also on a node that is down
        "DesiredTasks": desired,
        "CompletedTasks": completed if "Job" in next(iter(mode)) else 0,
    }
    return {**service, "ServiceStatus": service_status}


def network_inspect(world: World, host: FakeHost, network: Obj, *, verbose: bool) -> Obj:
    """Returns the response to ``GET /networks/ID`` from the engine of ``host``."""
    key, name = network["Id"], network["Name"]
    containers: Obj = {}
    for container in host.containers.values():
        endpoint = container["NetworkSettings"]["Networks"].get(name)
        if endpoint and endpoint["NetworkID"] == key and container["State"]["Running"]:
            containers[container["Id"]] = {
                "Name": container["Name"].removeprefix("/"),
                "EndpointID": endpoint["EndpointID"],
                "MacAddress": endpoint["MacAddress"],
                "IPv4Address": f"{endpoint['IPAddress']}/{endpoint['IPPrefixLen']}" if endpoint["IPAddress"] else "",
                "IPv6Address": "",
            }
    result = {**network, "Containers": containers}
    balancer = world.balancers.get((key, host.name))
    if network["Driver"] != "overlay" or not balancer:
        return result  # this node is not attached to the network
    prefix = network["IPAM"]["Config"][0]["Subnet"].rpartition("/")[2]
    containers[f"lb-{name}"] = {
        "Name": f"{name}-endpoint",
        "EndpointID": hex_id(f"lb/{name}/{host.name}"),
        "MacAddress": mac(balancer),
        "IPv4Address": f"{balancer}/{prefix}",
        "IPv6Address": "",
    }
    result["Peers"] = [
        {"Name": f"{h.name}-{hex_id(f'peer/{h.name}')[:12]}", "IP": h.address}
        for h in world.hosts.values()
        if (key, h.name) in world.balancers and world.nodes[h.node_id]["Status"]["State"] == "ready"
    ]
    if verbose:
        result["Services"] = _services_on(world, key)
    return result


def _services_on(world: World, key: str) -> Obj:
    result: Obj = {}
    for service in world.services.values():
        tasks = [
            {
                "Name": task_name(world, task),
                "EndpointID": hex_id(f"endpoint/{task['ID']}/{key}"),
                "EndpointIP": address,
                "Info": {"Host IP": host.address},
            }
            for task in world.tasks_of(service["ID"])
            if task["Status"]["State"] == "running"
            if (address := address_of(task, key)) and (host := world.host_of(task["NodeID"]))
        ]
        if tasks:
            vip = virtual_ip(service, key)
            result[service["Spec"]["Name"]] = {"VIP": vip, "Ports": [], "LocalLBIndex": 256, "Tasks": tasks}
    return result


def rows(world: World, kind: str, objects: Iterable[Obj], render: Callable[[Obj], Obj] = dict) -> HttpResponse:
    """Returns an HTTP response with ``objects`` as a JSON array. ``render`` converts each object to its array entry."""
    return HttpResponse(200, b"[" + b",".join(world.encode_row(kind, obj, render) for obj in objects) + b"]\n")
