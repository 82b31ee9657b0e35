"""Everything that the engines of a lab have, read without the product's code."""

from __future__ import annotations

import time
from dataclasses import dataclass, field

from tests.lab.engine_api import EngineError
from tests.lab.lab import Lab

TASK_LABEL = "com.docker.swarm.task.id"
ENDED = {"complete", "shutdown", "failed", "rejected", "remove", "orphaned"}


@dataclass
class Inventory:
    """Objects of the swarm by ID; those of one node by (node, ID or name)."""

    services: dict = field(default_factory=dict)
    tasks: dict = field(default_factory=dict)
    nodes: dict = field(default_factory=dict)
    secrets: dict = field(default_factory=dict)
    configs: dict = field(default_factory=dict)
    swarm: dict = field(default_factory=dict)
    """The swarm's spec, and what can be rotated."""
    networks: dict = field(default_factory=dict)
    """The node is empty for a network of the swarm."""
    containers: dict = field(default_factory=dict)
    volumes: dict = field(default_factory=dict)
    emptied: set = field(default_factory=set)
    """The volumes whose contents the last command replaced."""
    images: dict = field(default_factory=dict)
    membership: dict = field(default_factory=dict)
    """``active``, ``inactive`` or ``locked`` by node."""
    taken: float = 0.0

    def host(self, node_id):
        return self.nodes.get(node_id, {}).get("Description", {}).get("Hostname", "")

    def service_of(self, task):
        return self.services.get(task["ServiceID"], {}).get("Spec", {}).get("Name", "")

    def unsettled(self):
        """What the swarm is still working on."""
        busy = [f"task {id} is {task['Status']['State']}" for id, task in self.tasks.items() if not _at_rest(task)]
        waiting = {task["ServiceID"] for task in self.tasks.values() if task["Status"]["State"] == "pending"}
        # The swarm never completes the rollback of a job, or of a global service without tasks.
        waiting |= {id for id, service in self.services.items() if "JobStatus" in service}
        waiting |= self.services.keys() - {task["ServiceID"] for task in self.tasks.values() if is_active(task)}
        # Nor that of a global service with a task on a paused node, which keeps its spec.
        paused = {id for id, node in self.nodes.items() if node["Spec"]["Availability"] == "pause"}
        kept = (task for task in self.tasks.values() if task.get("NodeID") in paused and is_active(task))
        waiting |= {task["ServiceID"] for task in kept if not task.get("Slot")}
        for id, service in self.services.items():
            if id not in waiting and self._is_updating(service):
                busy.append(f"{service['Spec']['Name']} is updating")
        for node in self.nodes.values():
            if (node["Spec"]["Role"] == "manager") != ("ManagerStatus" in node):
                busy.append(f"{self.host(node['ID'])} changes its role")
        for (node, _), container in self.containers.items():
            task = container["Labels"].get(TASK_LABEL)
            orphan = task and task not in self.tasks and self.membership[node] == "active" and self.tasks
            if orphan or container["State"] == "removing":
                busy.append(f"container {container['Name']} is being removed")
        return busy + ["the CA is being rotated"] * bool(self.swarm.get("rotating"))

    def _is_updating(self, service):
        status = service.get("UpdateStatus", {})
        if status.get("State") == "rollback_started" and "Global" in service["Spec"]["Mode"]:
            # If it began without tasks, it stays in this state also when a node gives it one.
            own = (task for task in self.tasks.values() if task["ServiceID"] == service["ID"] and is_active(task))
            return any(task["CreatedAt"] < status["StartedAt"] for task in own)
        return status.get("State") in ("updating", "rollback_started")


def is_active(task):
    state = task["Status"]["State"]
    return state not in ENDED and (state, task["DesiredState"]) != ("pending", "shutdown")


def _at_rest(task):
    state, desired = task["Status"]["State"], task["DesiredState"]
    if desired == "remove" or (desired == "shutdown" and state == "running"):
        return False
    if state == "running" and task["Spec"].get("ContainerSpec", {}).get("Args") in (["true"], ["false"]):
        return False  # a one-shot task, about to end
    if state == "pending":
        return desired == "shutdown" or bool(task["Status"].get("Err"))
    # A task that ends while it waits for its predecessor to stop gets a successor after that wait: up to a minute.
    return (state == "running" and desired == "running") or (state in ENDED and desired not in ("ready", "running"))


def is_rejected(task):
    return task["Status"].get("Err") == "assigned node no longer meets constraints"


def at_rest(lab: Lab, rejected):
    """Returns the swarm's tasks if all have settled, else ``None``: a cheap check before a full inventory.

    ``rejected`` collects the service of each rejected task, since these soon leave the history.
    """
    tasks = lab.manager.api("GET", "/tasks")
    rejected |= {task["ID"]: task["ServiceID"] for task in tasks if is_rejected(task)}
    down = {node["ID"] for node in lab.manager.api("GET", "/nodes") if node["Status"]["State"] == "down"}
    settled = all(task.get("NodeID") in down or _at_rest(task) for task in tasks)
    return sorted((task["ID"], task["Version"]["Index"]) for task in tasks) if settled else None


def take(lab: Lab, last: Inventory | None = None) -> Inventory:
    """Two slow requests are spared with the ``last`` inventory: it is given only where no node can have joined or left,
    and its images hold on a node whose engine has logged no image event since."""
    inventory, membership = Inventory(taken=time.time()), last and last.membership
    inventory.membership = membership or {n.name: n.api("GET", "/info")["Swarm"]["LocalNodeState"] for n in lab.engines}
    for node in lab.engines:
        _read_node(inventory, node)
        _read_images(inventory, node, last)
    manager = lab.manager
    if inventory.membership[manager.name] == "active":
        for kind in ("services", "tasks", "nodes", "secrets", "configs"):
            getattr(inventory, kind).update({each["ID"]: each for each in manager.api("GET", f"/{kind}")})
        for task in inventory.tasks.values():  # a node that is gone reports no more
            node = inventory.nodes.get(task.get("NodeID"))
            if node and node["Status"]["State"] == "down" and task["DesiredState"] != "running":
                task["Status"]["State"] = task["DesiredState"] = "shutdown"
        for network in manager.api("GET", "/networks"):
            if network["Scope"] == "swarm":
                inventory.networks["", network["Id"]] = network["Name"]
        swarm = manager.api("GET", "/swarm")
        inventory.swarm = {
            "Spec": swarm["Spec"],
            "rotating": swarm["RootRotationInProgress"],
            "worker join token": swarm["JoinTokens"]["Worker"],
            "manager join token": swarm["JoinTokens"]["Manager"],
            "root certificate": swarm["TLSInfo"]["TrustRoot"],
            "unlock key": manager.api("GET", "/swarm/unlockkey")["UnlockKey"],
        }
    return inventory


def _read_node(inventory, node):
    for listed in node.api("GET", "/containers/json?all=1"):
        container = {
            "Name": listed["Names"][0].lstrip("/") if listed["Names"] else "",
            "State": listed["State"],
            "Labels": listed["Labels"] or {},
            "Mounts": {mount["Name"]: mount["Destination"] for mount in listed["Mounts"] if mount["Type"] == "volume"},
        }
        if TASK_LABEL not in container["Labels"]:
            try:
                details = node.api("GET", f"/containers/{listed['Id']}/json")
            except EngineError:  # removed since the listing
                continue
            container |= {
                "StartedAt": details["State"]["StartedAt"],
                "HostConfig": details["HostConfig"],
                "Networks": sorted(details["NetworkSettings"]["Networks"] or ()),
            }
        inventory.containers[node.name, listed["Id"]] = container
    for volume in node.api("GET", "/volumes")["Volumes"] or ():
        inventory.volumes[node.name, volume["Name"]] = volume["Name"]
    for network in node.api("GET", "/networks"):
        if network["Scope"] != "swarm":
            inventory.networks[node.name, network["Id"]] = network["Name"]


def _read_images(inventory, node, last):
    of_images = 'filters={"type":{"image":true}}'
    if last and not node.api("GET", f"/events?since={last.taken:.6f}&until={time.time():.6f}&{of_images}"):
        inventory.images |= {key: tags for key, tags in last.images.items() if key[0] == node.name}
        return
    for image in node.api("GET", "/images/json?all=1"):
        inventory.images[node.name, image["Id"]] = sorted(set(image["RepoTags"] or ()) - {"<none>:<none>"})
