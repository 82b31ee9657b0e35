"""Takes a simulated swarm back to an earlier time, using its events and the timestamps of its objects."""

from __future__ import annotations

from backends.demo.engine_json import Obj, hex_id, swarm_id
from backends.demo.make.container import task_container
from backends.demo.make.task import add_task
from backends.demo.world import ENDED, World
from backends.model.wire import rfc3339


def rewind(world: World, at: float) -> None:
    """Resets the simulated swarm to its state at the earlier time ``at``, and freezes its clock at that time."""
    world.now = lambda: at
    # Every manager's buffer holds the same swarm event objects, so remove the duplicates.
    events = {id(event): event for host in world.hosts.values() for event in host.bus.buffer}
    for event in sorted(events.values(), key=lambda event: -event["timeNano"]):
        if event["timeNano"] / 1e9 > at and event["scope"] == "swarm" and event["Action"] == "update":
            _undo(world, event)
    for table in (world.configs, world.secrets):
        for key in [key for key, obj in table.items() if _time(obj["CreatedAt"]) > at]:
            del table[key]
    for obj in (*world.nodes.values(), *world.services.values()):
        if _time(obj["UpdatedAt"]) > at:
            times = (event["timeNano"] / 1e9 for event in events.values() if event["Actor"]["ID"] == obj["ID"])
            last = max((time for time in times if time <= at), default=0.0)
            obj["UpdatedAt"] = rfc3339.render(last) if last and obj["ID"] in world.nodes else obj["CreatedAt"]
    for task in list(world.tasks.values()):
        _rewind_task(world, task, at)
    for service in world.services.values():
        _restore_pruned(world, service)
    for host in world.hosts.values():
        host.containers = {key: obj for key, obj in host.containers.items() if _time(obj["Created"]) <= at}
        for state in (container["State"] for container in host.containers.values()):
            if _time(state["FinishedAt"]) > at:
                state.update(Status="running", Running=True, ExitCode=0, Error="", OOMKilled=False)
    world.changes += 1


def _restore_pruned(world: World, service: Obj) -> None:
    """Recreates a service's missing tasks and containers after the simulated swarm was reset to an earlier time.

    The tasks that ran at that time may have been deleted since, because a swarm keeps only a limited task history.
    """
    tasks, age = world.tasks_of(service["ID"]), world.now() - _time(service["CreatedAt"])
    replicas = service["Spec"]["Mode"].get("Replicated", {}).get("Replicas", 0)
    slots = {task.get("Slot") for task in tasks if task["Status"]["State"] != "shutdown" or _is_recent(world, task)}
    for slot in sorted({*range(1, replicas + 1)} - slots):
        key = swarm_id(f"pruned/{service['ID']}/{slot}")
        tasks.append(add_task(world, service, slot, node=f"worker-{slot % 3 + 1}", state="running", age=age, key=key))
    for task in tasks:
        if task["Status"]["State"] == "running" and world.container_of(task) is None:
            task_container(world, task, since=world.now() - _time(task["CreatedAt"]), key=hex_id(task["ID"]))


def _is_recent(world: World, task: Obj) -> bool:
    return world.now() - _time(task["Status"]["Timestamp"]) < 3600


def _time(stamp: str) -> float:
    return rfc3339.parse(stamp) or 0.0


def _undo(world: World, event: Obj) -> None:
    obj, attributes = world.find(event["Type"], event["Actor"]["ID"]), event["Actor"]["Attributes"]
    if state := attributes.get("state.old"):
        obj["Status"] |= {"State": state, "Message": "" if state == "ready" else "heartbeat failure"}
    if availability := attributes.get("availability.old"):
        obj["Spec"]["Availability"] = availability
    if reachability := attributes.get("reachability.old"):
        obj["ManagerStatus"]["Reachability"] = reachability
    if image := attributes.get("image.old"):
        obj["Spec"] = obj.pop("PreviousSpec", obj["Spec"])
        obj["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = image
    if "updatestate.new" in attributes:
        status = obj.pop("UpdateStatus", {})
        if (state := attributes.get("updatestate.old", "completed")) != "completed":
            obj["UpdateStatus"] = {"State": state, "StartedAt": status["StartedAt"], "Message": "update in progress"}


def _rewind_task(world: World, task: Obj, at: float) -> None:
    status, node = task["Status"], world.nodes.get(task.get("NodeID", ""))
    if _time(task["CreatedAt"]) > at and task.get("ServiceID"):
        world.drop_task(task["ID"])
        return
    if _time(status["Timestamp"]) > at:
        state = "running" if status["State"] in ENDED else "starting"
        status.pop("Err", None)
        status |= {"State": state, "Message": "started", "Timestamp": task["CreatedAt"]}
        task["UpdatedAt"] = task["CreatedAt"]
    if node is not None and status["State"] in ("running", "starting"):
        task["DesiredState"] = "shutdown" if node["Status"]["State"] == "down" else "running"
