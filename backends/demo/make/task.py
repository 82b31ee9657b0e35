"""Builders for the Engine API JSON of swarm tasks."""

from __future__ import annotations

from backends.demo.engine_json import Obj, copied, hex_id, mac
from backends.demo.make.network import allocate_balancer
from backends.demo.make.service import attached_networks
from backends.demo.world import World

#: swarmkit's ``Status.Message`` of each state.
MESSAGES = {
    "new": "created",
    "allocated": "allocated",
    "pending": "pending task scheduling",
    "assigned": "scheduler assigned task to node",
    "accepted": "accepted",
    "preparing": "preparing",
    "ready": "prepared",
    "starting": "starting",
    "running": "started",
    "complete": "finished",
    "shutdown": "shutdown",
    "failed": "started",
    "rejected": "preparing",
}


def add_task(
    world: World,
    service: Obj,
    slot: int,
    *,
    node: str = "",
    state: str = "new",
    desired: str = "running",
    error: str = "",
    message: str = "",
    age: float = 0.0,
    since: float | None = None,
    spec: Obj | None = None,
    addresses: dict[str, str] | None = None,
    key: str = "",
) -> Obj:
    """Adds a task of ``service`` to the simulation and returns it.

    ``slot`` is 0 for a task of a global service. ``node`` is a hostname. ``age`` is the task's age in seconds.
    ``since`` is the number of seconds since the task last changed state. ``addresses`` maps network IDs to fixed IP
    addresses.
    """
    key = key or world.new_id(f"task/{service['Spec']['Name']}/{slot}")
    host = world.hosts.get(node)
    task: Obj = {
        **world.new_object(key, age, since),
        "Labels": {},
        "Spec": copied(spec or service["Spec"]["TaskTemplate"]),
        "ServiceID": service["ID"],
    }
    if slot:
        task["Slot"] = slot
    if host:
        task["NodeID"] = host.node_id
    task["Status"] = {"Timestamp": task["UpdatedAt"], "State": state, "Message": message or MESSAGES[state]}
    if error:
        task["Status"]["Err"] = error
    task["DesiredState"] = desired
    if state not in ("failed", "rejected", "shutdown", "complete"):
        task["NetworksAttachments"] = attach(world, service, node, addresses or {})
    world.put_task(task)
    return task


def attach(world: World, service: Obj, node: str, fixed: dict[str, str]) -> list[Obj]:
    """Allocates a new task's IP addresses and returns its ``NetworksAttachments``.

    ``fixed`` maps network IDs to requested addresses.
    """
    result = []
    for target in attached_networks(world, service):
        allocate_balancer(world, target, node)
        address = world.address(target, fixed.get(target, ""))
        if address:
            result.append({"Network": network_of_task(world.networks[target]), "Addresses": [address]})
    return result


def address_of(task: Obj, network_id: str) -> str:
    """Returns a task's IP address on a network; empty if it has none."""
    attachments = (entry for entry in task.get("NetworksAttachments") or () if entry["Network"]["ID"] == network_id)
    return next((entry["Addresses"][0].partition("/")[0] for entry in attachments), "")


def network_of_task(network: Obj) -> Obj:
    """Converts a network's inspect JSON to the format used in a task's ``NetworksAttachments``."""
    return {
        "ID": network["Id"],
        "CreatedAt": network["Created"],
        "Spec": {
            "Name": network["Name"],
            "Labels": network["Labels"],
            "DriverConfiguration": {"Name": network["Driver"]},
            "Attachable": network["Attachable"],
            "Scope": "swarm",
        },
        "DriverState": {"Name": network["Driver"], "Options": network["Options"]},
        "IPAMOptions": {"Driver": {"Name": "default"}, "Configs": network["IPAM"]["Config"]},
    }


def task_name(world: World, task: Obj) -> str:
    """Returns a task's name, ``SERVICE.SLOT.ID``; global services use the node ID instead of the slot."""
    service = world.services.get(task["ServiceID"])
    name = service["Spec"]["Name"] if service else "gone"
    return f"{name}.{task.get('Slot') or task.get('NodeID', '')}.{task['ID']}"


def set_state(world: World, task: Obj, state: str, *, error: str = "", exit_code: int | None = None) -> None:
    """Sets a task's state, timestamped with the current time."""
    status = task["Status"]
    status["Timestamp"] = world.stamp()
    status["State"] = state
    status["Message"] = MESSAGES.get(state, state)
    status.pop("Err", None)
    if error:
        status["Err"] = error
    if exit_code is not None:
        status.setdefault("ContainerStatus", {"ContainerID": "", "PID": 0})["ExitCode"] = exit_code
    if state in ("failed", "rejected", "shutdown", "complete", "remove") and "ContainerStatus" in status:
        status["ContainerStatus"]["PID"] = 0
    world.changed("task", task)


def add_attachment(world: World, container_id: str, network_id: str, node: str, address: str) -> None:
    """Adds the attachment task that swarmkit uses to hold a standalone container's overlay address."""
    key = world.new_id(f"attachment/{container_id}")
    host = world.hosts[node]
    allocate_balancer(world, network_id, node)
    task = {
        **world.new_object(key),
        "Labels": {},
        "Spec": {"NetworkAttachmentSpec": {"ContainerID": container_id}, "ForceUpdate": 0, "Runtime": "attachment"},
        "NodeID": host.node_id,
        "Status": {
            "Timestamp": world.stamp(),
            "State": "running",
            "Message": "started",
            "ContainerStatus": {"ContainerID": container_id, "PID": 0, "ExitCode": 0},
        },
        "DesiredState": "running",
        "NetworksAttachments": [{"Network": network_of_task(world.networks[network_id]), "Addresses": [address]}],
    }
    world.put_task(task)


def endpoint_json(seed: str, network: Obj, address: str, aliases: list[str] | None = None) -> Obj:
    """Returns one entry of a container's ``NetworkSettings.Networks``.

    ``address`` is the container's address on that network, such as ``10.0.1.5/24``; empty if it has none.
    """
    bare, _, prefix = address.partition("/")
    configs = network["IPAM"].get("Config") or [{}]
    local = network["Scope"] == "local"
    return {
        "IPAMConfig": {"IPv4Address": bare} if bare and not local else None,
        "Links": None,
        "Aliases": aliases or None,
        "MacAddress": mac(bare) if bare else "",
        "DriverOpts": None,
        "GwPriority": 0,
        "NetworkID": network["Id"],
        "EndpointID": hex_id(f"endpoint/{seed}/{network['Id']}") if bare else "",
        "Gateway": configs[0].get("Gateway", "") if local and bare else "",
        "IPAddress": bare,
        "IPPrefixLen": int(prefix or 0),
        "IPv6Gateway": "",
        "GlobalIPv6Address": "",
        "GlobalIPv6PrefixLen": 0,
        "DNSNames": aliases or None,
    }
