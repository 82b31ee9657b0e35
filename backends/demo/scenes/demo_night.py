"""Adds last night's incidents to the demo, in the form of past tasks, Docker events and system log lines.

A node rebooted and was then drained, a task ran out of memory, a deploy was rolled back, and a disk filled up.
"""

from __future__ import annotations

from typing import Any

from backends.demo.engine_json import Obj, copied, swarm_id
from backends.demo.make.container import task_container
from backends.demo.make.task import add_task
from backends.demo.scenes.demo_base import DAY, HOUR, MINUTE
from backends.demo.scenes.demo_services import pinned
from backends.demo.world import World

#: Times of the incidents, in seconds before the demo starts. Screenshots are taken at 14:32:07, so they show the reboot
#: at 03:12.
REBOOT = 11 * HOUR + 20 * MINUTE + 7
_DRAIN = REBOOT - 41 * MINUTE
_OOM_KILL = 9 * HOUR + 44 * MINUTE
_DISK_FULL = 7 * HOUR + 31 * MINUTE
_DEPLOY = 4 * HOUR + 26 * MINUTE


def add_night(world: World) -> None:
    """Adds last night's incidents to the simulated swarm: a reboot, an OOM kill, a full disk and a failed deploy.

    The affected running tasks get start times during the night, and the tasks that they replaced are added.
    """
    _reboot_and_drain(world)
    _oom_kill(world)
    _disk_full(world)
    _bad_deploy(world)


def _reboot_and_drain(world: World) -> None:
    host, down = world.hosts["worker-4"], REBOOT - 16
    _node_event(world, down, "state", "ready", "down")
    _node_event(world, REBOOT - 94, "state", "down", "ready")
    for name, slot, took in (("edge_whoami", 1, 32.0), ("edge_whoami", 2, 33.0), ("shop_api", 8, 9.0)):
        running = _started(world, name, slot, created=down, since=down - took)
        _ended(world, running, "shutdown", 12 * DAY, REBOOT - 94, node=host.name, stopped=REBOOT, code=255)
    exporter = world.find("service", "observe_node-exporter")
    for created, ended in ((20 * DAY, REBOOT - 94), (REBOOT - 94, _DRAIN - 1)):
        key = swarm_id(f"night/exporter/{ended}")
        add_task(
            world, exporter, 0, node=host.name, state="shutdown", desired="shutdown", age=created, since=ended, key=key
        )
    _node_event(world, _DRAIN, "availability", "active", "drain")
    world.find("node", host.name)["UpdatedAt"] = world.stamp(_DRAIN)
    host.booted = world.now() - REBOOT + 41
    next(net for net in host.networks.values() if net["Name"] == "bridge")["Created"] = world.stamp(REBOOT - 89)
    _log(world, host.name, REBOOT - 88, "engine", 'level=info msg="Starting up"')
    _log(world, host.name, REBOOT - 42, "kernel", "Linux version 6.1.0-25-amd64")
    _log(
        world, "manager-1", REBOOT - 94, "engine", f'level=info msg="worker {host.node_id} was successfully registered"'
    )


def _oom_kill(world: World) -> None:
    running = _started(world, "observe_prometheus", 1, created=_OOM_KILL, since=_OOM_KILL - 7)
    container = _ended(world, running, "failed", 20 * DAY, _OOM_KILL, code=137)
    container["State"]["OOMKilled"] = True
    world.emit_container(world.hosts["worker-1"], container, "oom", _OOM_KILL + 0.2)
    cgroup = f"/system.slice/docker-{container['Id']}.scope"
    for line in (
        f"oom-kill:constraint=CONSTRAINT_MEMCG,oom_memcg={cgroup},task_memcg={cgroup},task=prometheus,pid=2214,uid=65534",
        "Memory cgroup out of memory: Killed process 2214 (prometheus) total-vm:5318212kB, anon-rss:4181620kB",
    ):
        _log(world, "worker-1", _OOM_KILL + 0.2, "kernel", line)


def _disk_full(world: World) -> None:
    failures = [_DISK_FULL - seconds for seconds in (0, 49, 101, 148)]
    running = _started(world, "shop_postgres", 1, created=failures[-1], since=failures[-1] - 18)
    for created, failed in zip((34 * DAY, *failures), failures, strict=False):
        container = _ended(world, running, "failed", created, failed, code=1)
        path = f"/var/lib/docker/containers/{container['Id']}/{container['Id']}-json.log"
        line = f'level=error msg="Error writing log message" error="write {path}: no space left on device"'
        _log(world, "manager-3", failed + 1, "engine", line)


def _bad_deploy(world: World) -> None:
    service, rollback = world.find("service", "observe_grafana"), _DEPLOY - 11
    good, bad = pinned("grafana/grafana:11.2.0"), pinned("grafana/grafana:11.3.0")
    template = copied(service["Spec"]["TaskTemplate"])
    template["ContainerSpec"]["Image"] = bad
    running = _started(world, "observe_grafana", 1, created=rollback, since=rollback - 8)
    _ended(world, running, "shutdown", 20 * DAY, _DEPLOY - 2)
    _ended(world, running, "failed", _DEPLOY - 0.1, rollback, code=1, spec=template)
    for ago, changes in (
        (_DEPLOY, {"image": (good, bad)}),
        (_DEPLOY - 0.05, {"updatestate": ("", "updating")}),
        (rollback, {"image": (bad, good), "updatestate": ("updating", "rollback_started")}),
        (rollback - 13, {"updatestate": ("rollback_started", "rollback_completed")}),
    ):
        emit_update(world, ago, "service", "observe_grafana", changes)
    service["UpdatedAt"] = world.stamp(rollback - 13)
    service["UpdateStatus"] = {
        "State": "rollback_completed",
        "StartedAt": world.stamp(_DEPLOY),
        "CompletedAt": service["UpdatedAt"],
        "Message": "rollback completed",
    }


def emit_update(world: World, ago: float, kind: str, name: str, changes: dict[str, tuple[str, str]]) -> None:
    """Emits a Docker ``update`` event for a node or service, dated ``ago`` seconds in the past.

    ``changes`` maps each changed attribute to (old value, new value).
    """
    attributes = {"name": name}
    for attribute, (old, new) in changes.items():
        attributes |= {key: value for key, value in ((f"{attribute}.old", old), (f"{attribute}.new", new)) if value}
    world.emit_swarm(kind, "update", world.find(kind, name)["ID"], attributes, ago)


def _node_event(world: World, ago: float, attribute: str, old: str, new: str) -> None:
    emit_update(world, ago, "node", "worker-4", {attribute: (old, new)})


def _log(world: World, node: str, ago: float, source: str, line: str) -> None:
    world.hosts[node].system_log.append((world.now() - ago, source, line))


def _started(world: World, name: str, slot: int, *, created: float, since: float) -> Obj:
    """Backdates a running task and its container, and returns the task.

    ``name`` is the name of the task's service. The task was created ``created`` seconds ago, and has been running for
    ``since`` seconds.
    """
    tasks = world.tasks_of(world.find("service", name)["ID"])
    task = next(task for task in tasks if task.get("Slot") == slot and task["Status"]["State"] == "running")
    task["CreatedAt"] = world.stamp(created)
    task["UpdatedAt"] = task["Status"]["Timestamp"] = world.stamp(since)
    if located := world.container_of(task):
        host, container = located
        container["Created"], container["State"]["StartedAt"] = world.stamp(since + 1), world.stamp(since)
        world.emit_container(host, container, "start", since)
    return task


def _ended(
    world: World,
    successor: Obj,
    state: str,
    created: float,
    ended: float,
    *,
    code: int = 0,
    stopped: float | None = None,
    **options: Any,
) -> Obj:
    """Adds a finished task as the predecessor of the task ``successor``. Returns the finished task's container.

    ``created`` and ``ended`` are the task's start and end, in seconds ago.

    ``stopped`` simulates a reboot. The container then exits ``stopped`` seconds ago, before Swarm notices, and no
    Docker events are emitted.
    """
    service, slot = world.services[successor["ServiceID"]], successor["Slot"]
    options = {"node": world.machine_of(successor["NodeID"]).name, "spec": successor["Spec"], **options}
    task = add_task(
        world, service, slot, state=state, desired="shutdown", age=created, since=ended,
        error=f"task: non-zero exit ({code})" if state == "failed" else "",
        key=swarm_id(f"night/{service['ID']}/{slot}/{ended}"), **options,
    )  # fmt: skip
    task["NetworksAttachments"] = copied(successor["NetworksAttachments"])
    container = task_container(world, task, state="exited", exit_code=code, since=stopped or ended)
    container["Created"], container["State"]["StartedAt"] = task["CreatedAt"], world.stamp(created - 5)
    if stopped is None:
        host = world.hosts[options["node"]]
        if created < DAY:
            world.emit_container(host, container, "start", created - 5)
        world.emit_container(host, container, "die", ended, exitCode=str(code))
    return container
