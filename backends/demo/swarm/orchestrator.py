"""Simulated swarmkit: maintains the desired number of tasks and moves each through its states."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable

from backends.demo import container_ops
from backends.demo.engine_json import Obj, copied
from backends.demo.http import HttpError
from backends.demo.make.container import task_container
from backends.demo.make.service import add_service, published, refresh_endpoint
from backends.demo.make.task import add_task, attach, set_state
from backends.demo.profiles import profile_of
from backends.demo.swarm.placement import available, candidates, eligible, meets_constraints, refusal
from backends.demo.world import ENDED, World

Done = Callable[[Obj], None]


class Orchestrator:
    """Creates, restarts and stops the tasks of the simulated swarm's services.

    Tasks change state after a delay, through ``World.schedule``.
    """

    def __init__(self, world: World) -> None:
        self.world = world
        self.watchers: dict[str, Done] = {}
        """Callbacks by task ID, each called once when its task is running or has failed. Rolling updates use them to
        know when to continue.
        """

    # -- services ------------------------------------------------------------------------------------------

    def create(self, spec: Obj) -> Obj:
        """Creates a service and its tasks. Raises ``HttpError`` if its name or a published port is taken."""
        world = self.world
        name = spec.get("Name", "")
        for service in world.services.values():
            if service["Spec"]["Name"] == name:
                raise HttpError(
                    409,
                    "rpc error: code = AlreadyExists desc = name conflicts with an existing object: "
                    f"service {name} already exists",
                )
        self._check_ports(spec, "")
        service = add_service(world, spec, key=world.new_id(f"service/{name}"))
        world.emit_swarm("service", "create", service["ID"], {"name": name})
        self.sync(service)
        return service

    def _check_ports(self, spec: Obj, service_id: str) -> None:
        for entry in (spec.get("EndpointSpec") or {}).get("Ports") or ():
            holder = published(self.world).get(entry.get("PublishedPort", 0))
            if entry.get("PublishMode", "ingress") == "ingress" and holder and holder["ID"] != service_id:
                raise HttpError(
                    400,
                    f"rpc error: code = InvalidArgument desc = port '{entry['PublishedPort']}' is already in use by "
                    f"service '{holder['Spec']['Name']}' ({holder['ID']}) as an ingress port",
                )

    def store_spec(self, service: Obj, spec: Obj) -> dict[str, str]:
        """Replaces a service's spec and returns the attributes for the ``service update`` event.

        Raises ``HttpError`` if another service already uses one of the published ports.
        """
        self._check_ports(spec, service["ID"])
        old = service["Spec"]
        service["PreviousSpec"] = copied(old)
        service["Spec"] = spec
        refresh_endpoint(self.world, service)
        attributes = {"name": spec["Name"]}
        was, now = _replicas(old), _replicas(spec)
        if was != now:
            attributes |= {"replicas.old": str(was), "replicas.new": str(now)}
        images = [s["TaskTemplate"].get("ContainerSpec", {}).get("Image", "") for s in (old, spec)]
        if images[0] != images[1]:
            attributes |= {"image.old": images[0], "image.new": images[1]}
        return attributes

    def remove(self, service: Obj) -> None:
        """Deletes a service, and stops and removes its tasks."""
        world = self.world
        del world.services[service["ID"]]
        world.touch("service", service["ID"])
        world.emit_swarm("service", "remove", service["ID"], {"name": service["Spec"]["Name"]})
        for task in world.tasks_of(service["ID"]):
            self.end(task, "remove")

    def sync(self, service: Obj) -> None:
        """Starts or stops tasks until the service has as many as its mode and replica count require."""
        world = self.world
        live = [t for t in world.tasks_of(service["ID"]) if t["DesiredState"] in ("running", "ready")]
        mode = service["Spec"]["Mode"]
        if "Replicated" in mode:
            replicas = mode["Replicated"].get("Replicas", 1)
            slots = _kept_first(live)[:replicas]
            for task in live if replicas else world.tasks_of(service["ID"]):  # at 0, the history goes too
                if task["Slot"] not in slots:
                    self.end(task, "remove")
            for slot in [slot for slot in range(1, replicas + 1) if slot not in slots][: replicas - len(slots)]:
                self.create_task(service, slot)
        elif "Global" in mode:
            occupied = {t.get("NodeID") for t in live}
            for task in live:
                node = world.nodes.get(task.get("NodeID", ""))
                if node is not None and not meets_constraints(node, service["Spec"]["TaskTemplate"]):
                    self.end(task)
            for node in world.nodes.values():
                if node["ID"] not in occupied and eligible(node, service["Spec"]["TaskTemplate"]):
                    self.create_task(service, 0, node["Description"]["Hostname"])
        else:
            self._sync_job(service, live)

    def _sync_job(self, service: Obj, live: list[Obj]) -> None:
        done = {
            t.get("Slot", t.get("NodeID"))
            for t in self.world.tasks_of(service["ID"])
            if t["Status"]["State"] == "complete"
        }
        active = {t.get("Slot", t.get("NodeID")) for t in live}
        if "ReplicatedJob" in service["Spec"]["Mode"]:
            total = service["Spec"]["Mode"]["ReplicatedJob"].get("TotalCompletions", 1)
            for slot in range(1, total + 1):
                if slot not in done | active:
                    self.create_task(service, slot)
        else:
            for node in self.world.nodes.values():
                if node["ID"] not in done | active and available(node):
                    self.create_task(service, 0, node["Description"]["Hostname"])

    # -- tasks ---------------------------------------------------------------------------------------------

    def create_task(
        self,
        service: Obj,
        slot: int,
        node: str = "",
        *,
        spec: Obj | None = None,
        delay: float = 0.0,
        then: Done | None = None,
    ) -> Obj:
        """Creates a simulated task for ``service`` and schedules its start.

        For a replicated service, ``slot`` is the replica number, such as 2 for ``web.2``. For a global service,
        ``slot`` is 0 and ``node`` is a hostname. The task waits ``delay`` seconds in the ``ready`` state. ``then`` is
        called once the task is running or has failed.
        """
        task = add_task(self.world, service, slot, node=node, spec=spec, desired="ready" if delay else "running")
        if then is not None:
            self.watchers[task["ID"]] = then
        self._after(0.05, task, lambda: self._place(task, delay))
        return task

    def _after(self, delay: float, task: Obj, step: Callable[[], None]) -> None:
        """Runs ``step`` after ``delay`` seconds, unless the task has been removed or is shutting down by then."""

        def due() -> None:
            if task["ID"] in self.world.tasks and task["DesiredState"] in ("running", "ready", "complete"):
                step()

        self.world.schedule.after(delay, due)

    def _service(self, task: Obj) -> Obj:
        return self.world.services[task["ServiceID"]]

    def reschedule(self) -> None:
        """Starts missing tasks, and retries placing the pending ones. Called after a node joins or is updated."""
        for service in list(self.world.services.values()):
            self.sync(service)
        for task in list(self.world.tasks.values()):
            if task["Status"]["State"] == "pending" and task["DesiredState"] in ("running", "ready"):
                self._after(0.1, task, lambda t=task: self._place(t, 0.0))  # type: ignore[misc]

    def _place(self, task: Obj, delay: float) -> None:
        world = self.world
        if task["Status"]["State"] not in ("new", "pending"):
            return
        if task["Status"]["State"] == "new":
            set_state(world, task, "pending")
        if "NodeID" not in task:
            fit = candidates(world, task)
            if not fit:
                if task["Status"].get("Err") != refusal(world, task):
                    set_state(world, task, "pending", error=refusal(world, task))
                return
            task["NodeID"] = fit[0]["ID"]
            host = world.host_of(task["NodeID"])
            task["NetworksAttachments"] = attach(world, self._service(task), host.name if host else "", {})
        set_state(world, task, "assigned")
        self._after(0.1, task, lambda: self._prepare(task, delay))

    def _prepare(self, task: Obj, delay: float) -> None:
        set_state(self.world, task, "preparing")
        self._after(0.4 + self.world.random.random() * 0.4, task, lambda: self._prepared(task, delay))

    def _prepared(self, task: Obj, delay: float) -> None:
        image = task["Spec"]["ContainerSpec"]["Image"]
        bare = image.partition("@")[0]
        if "nosuch" in bare:
            self._fail(task, "rejected", f"No such image: {image}")
        elif delay:
            set_state(self.world, task, "ready")
            self._after(delay, task, lambda: self.wake(task))
        else:
            self._start(task)

    def wake(self, task: Obj) -> None:
        """Starts a task that is waiting in the state ``ready``, or was ``starting`` when the demo began."""
        if task["ID"] in self.world.tasks and task["DesiredState"] in ("running", "ready"):
            task["DesiredState"] = "running"
            self._start(task)

    def _start(self, task: Obj) -> None:
        world = self.world
        host = world.host_of(task["NodeID"])
        if host is None:
            return
        set_state(world, task, "starting")
        container = task_container(world, task, state="created")
        world.emit_container(host, container, "create")
        image, command = (task["Spec"]["ContainerSpec"].get(key) for key in ("Image", "Command"))
        failure = next(((code, error) for prefix, code, error in world.failing if image.startswith(prefix)), None)
        profile = profile_of(image)
        # An image without a shell contains only its default program, and the files of its configs.
        files = [
            each["File"]["Name"] for each in task["Spec"]["ContainerSpec"].get("Configs") or () if each.get("File")
        ]
        if command and not profile.shells and command[0] not in (profile.command[0], *files):
            failure = (127, f'starting container failed: exec: "{command[0]}": executable file not found in $PATH')
        elif command == ["sleep"]:  # replaces the image's program, which is what would fail
            failure = None
        if failure is None:
            self._after(0.3, task, lambda: self._run(task, container))
        else:
            self._after(0.3, task, lambda: self._fail_at_start(task, container, *failure))

    def _fail_at_start(self, task: Obj, container: Obj, code: int, error: str) -> None:
        host = self.world.host_of(task["NodeID"])
        if host is not None:
            container_ops.die(self.world, host, container, code, error)
        self._fail(task, "failed", error, code)

    def _run(self, task: Obj, container: Obj) -> None:
        world = self.world
        host = world.host_of(task["NodeID"])
        if host is None:
            return
        container_ops.start(world, host, container)
        task["Status"]["ContainerStatus"]["PID"] = container["State"]["Pid"]
        if "Health" in container["State"]:
            self._after(2.0, task, lambda: self._healthy(task, container))
        else:
            self._running(task, container)

    def _healthy(self, task: Obj, container: Obj) -> None:
        host = self.world.host_of(task["NodeID"])
        if host is not None and container["State"]["Running"]:
            container_ops.mark_healthy(self.world, host, container)
            self._running(task, container)

    def _running(self, task: Obj, container: Obj) -> None:
        set_state(self.world, task, "running")
        self._report(task)
        if "Job" in next(iter(self._service(task)["Spec"]["Mode"])):
            self._after(4.0, task, lambda: self._complete(task, container))

    def _complete(self, task: Obj, container: Obj) -> None:
        host = self.world.host_of(task["NodeID"])
        if host is not None and container["State"]["Running"]:
            container_ops.die(self.world, host, container, 0)
        set_state(self.world, task, "complete", exit_code=0)

    def _report(self, task: Obj) -> None:
        watcher = self.watchers.pop(task["ID"], None)
        if watcher is not None:
            watcher(task)

    def on_container_exit(self, container: Obj) -> None:
        """Marks a task as complete or failed after its container has exited or was stopped by a user."""
        task = self.world.tasks.get(container["Config"]["Labels"].get("com.docker.swarm.task.id", ""))
        if task is None or task["DesiredState"] != "running" or task["Status"]["State"] in ENDED:
            return
        code = container["State"]["ExitCode"]
        if code:
            self._fail(task, "failed", f"task: non-zero exit ({code})", code)
        else:
            set_state(self.world, task, "complete", exit_code=0)
            self.restart(task)

    def _fail(self, task: Obj, state: str, error: str, code: int | None = None) -> None:
        set_state(self.world, task, state, error=error, exit_code=code)
        watched = task["ID"] in self.watchers
        self._report(task)
        if not watched or task["DesiredState"] == "running":
            self.restart(task)

    def restart(self, task: Obj) -> None:
        """Replaces an ended task according to the restart policy."""
        service = self.world.services.get(task["ServiceID"])
        if service is None or task["DesiredState"] not in ("running", "ready"):
            return
        task["DesiredState"] = "shutdown"
        self.world.changed("task", task)
        policy = task["Spec"].get("RestartPolicy") or {}
        succeeded = task["Status"]["State"] == "complete"
        condition = policy.get("Condition", "any")
        if condition == "none" or (condition == "on-failure" and succeeded):
            return
        delay = policy.get("Delay", 5_000_000_000) / 1e9
        self.create_task(service, task.get("Slot", 0), self.node_of_global(task), spec=task["Spec"], delay=delay)
        self.prune_history(service, task.get("Slot", 0))

    def node_of_global(self, task: Obj) -> str:
        """Returns the host name of the node that a global service's task runs on; empty for a replicated task."""
        host = self.world.host_of(task.get("NodeID", ""))
        return host.name if host and not task.get("Slot") else ""

    def end(self, task: Obj, desired: str = "shutdown", then: Done | None = None) -> None:
        """Stops a task, then calls ``then``.

        With ``desired="shutdown"`` the task stays in the service's task history; with ``"remove"`` it is deleted.
        """
        world = self.world
        task["DesiredState"] = desired
        world.changed("task", task)
        self.watchers.pop(task["ID"], None)
        node = world.nodes.get(task.get("NodeID", ""))
        if node is not None and node["Status"]["State"] != "ready":
            return

        def stopped() -> None:
            if located := world.container_of(task):
                container_ops.stop(world, *located)
                if task["DesiredState"] == "remove":
                    container_ops.remove(world, *located)
            if task["Status"]["State"] not in ENDED:
                set_state(world, task, "shutdown", exit_code=0 if "ContainerStatus" in task["Status"] else None)
            if desired == "remove":
                world.drop_task(task["ID"])
            if then is not None:
                then(task)

        world.schedule.after(0.4, stopped)

    def prune_history(self, service: Obj, slot: int) -> None:
        """Removes a slot's oldest tasks, and their containers, to stay within the history limit (5 by default)."""
        world = self.world
        limit = (world.cluster or {}).get("Spec", {}).get("Orchestration", {}).get("TaskHistoryRetentionLimit", 5)
        past = [
            t
            for t in world.tasks_of(service["ID"])
            if t.get("Slot", 0) == slot and t["DesiredState"] == "shutdown" and t["Status"]["State"] in ENDED
        ]
        past.sort(key=lambda t: t["Status"]["Timestamp"])
        for task in past[: max(0, len(past) - limit)]:
            if located := world.container_of(task):
                container_ops.remove(world, *located, force=True)  # a user may have started it again
            world.drop_task(task["ID"])


def _kept_first(tasks: list[Obj]) -> list[int]:
    """Orders slots as swarmkit does: a scale-down removes those without a node, then those on the fullest nodes."""
    counts, ranks = Counter[str](), dict[int, float]()
    for task in sorted(tasks, key=lambda task: (task["Status"]["State"] != "running", task["Slot"])):
        counts[node := task.get("NodeID", "")] += 1
        ranks.setdefault(task["Slot"], counts[node] if node else math.inf)
    return sorted(ranks, key=ranks.__getitem__)


def _replicas(spec: Obj) -> int:
    mode = spec["Mode"]
    return int(mode["Replicated"].get("Replicas", 1)) if "Replicated" in mode else 0
