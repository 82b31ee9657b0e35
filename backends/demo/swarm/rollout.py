"""Simulates rolling updates of services, one slot after another.

If a task fails, the update pauses, rolls back or continues, as the service's spec says.
"""

from __future__ import annotations

from backends.demo.engine_json import Obj, copied, equivalent
from backends.demo.http import HttpError
from backends.demo.swarm.orchestrator import Orchestrator
from backends.demo.swarm.placement import meets_constraints


class Rollouts:
    """Runs the simulated rolling updates. A new update of a service supersedes the one in progress."""

    def __init__(self, orchestrator: Orchestrator) -> None:
        self.orchestrator = orchestrator
        self.world = orchestrator.world
        self._current: dict[str, int] = {}
        self._failures: dict[str, int] = {}

    def update(self, service: Obj, spec: Obj, *, rollback: bool = False) -> None:
        """Replaces a service's spec, and starts a rolling update if the task template or the ports changed.

        Raises ``HttpError`` if the spec changes the service's name or mode, or publishes a port that is in use.
        """
        if next(iter(spec["Mode"])) != next(iter(service["Spec"]["Mode"])):
            raise HttpError(501, "rpc error: code = Unimplemented desc = service mode change is not allowed")
        if spec["Name"] != service["Spec"]["Name"]:
            raise HttpError(501, "rpc error: code = Unimplemented desc = renaming services is not supported")
        template = spec["TaskTemplate"]
        live = [task for task in self.world.tasks_of(service["ID"]) if task["DesiredState"] in ("running", "ready")]
        differs = not equivalent(template, service["Spec"]["TaskTemplate"]) and not (
            live and all(_only_placement_differs(task, template, self.world.nodes) for task in live)
        )
        with_old_ports = live if _ports(spec) != _ports(service["Spec"]) else []
        with_old_ports = [t for t in with_old_ports if not _only_placement_differs(t, template, self.world.nodes)]
        is_resumed = spec == service["Spec"] and (service.get("UpdateStatus") or {}).get("State") == "paused"
        attributes = self.orchestrator.store_spec(service, spec)
        self.world.changed("service", service)
        self.world.emit_swarm("service", "update", service["ID"], attributes)
        self.orchestrator.sync(service)
        if differs or is_resumed:
            self.start(service, rollback=rollback)
        elif with_old_ports:
            self.start(service, rollback=rollback, pending=with_old_ports)

    def start(self, service: Obj, *, rollback: bool = False, pending: list[Obj] | None = None) -> None:
        """Starts a simulated rolling update, or a rollback, of a service.

        ``pending`` lists the tasks to replace. By default, these are all active tasks that Swarm would not keep.
        """
        run = self._current[service["ID"]] = self._current.get(service["ID"], 0) + 1
        self._failures[service["ID"]] = 0
        template = service["Spec"]["TaskTemplate"]
        if pending is None:
            live = (t for t in self.world.tasks_of(service["ID"]) if t["DesiredState"] in ("running", "ready"))
            outdated = (task for task in live if _is_outdated(task, template, self.world.nodes))
            pending = sorted(outdated, key=lambda task: task.get("Slot", 0))
        status = service.get("UpdateStatus") or {}
        if not status or status.get("State") not in ("updating", "rollback_started"):
            status = {"StartedAt": self.world.stamp()}
        if rollback:
            self._status(service, status, "rollback_started", "rollback in progress")
        else:
            self._status(service, status, "updating", "update in progress")
        config = service["Spec"].get("RollbackConfig" if rollback else "UpdateConfig") or {}
        width = config.get("Parallelism", 1) or len(pending) or 1
        queue = list(pending)
        for _ in range(min(width, len(queue))):
            self._next(service, queue, config, run, rollback)
        if not pending:
            self._finish(service, run, rollback)

    def _alive(self, service: Obj, run: int) -> bool:
        return service["ID"] in self.world.services and self._current.get(service["ID"]) == run

    def _status(self, service: Obj, status: Obj, state: str, message: str) -> None:
        before = (service.get("UpdateStatus") or {}).get("State", "")
        done = state in ("completed", "paused", "rollback_paused", "rollback_completed")
        service["UpdateStatus"] = {**status, "State": state, "Message": message} | (
            {"CompletedAt": self.world.stamp()} if done else {}
        )
        self.world.changed("service", service)
        if before != state:
            attributes = {"name": service["Spec"]["Name"], "updatestate.new": state}
            self.world.emit_swarm(
                "service", "update", service["ID"], attributes | ({"updatestate.old": before} if before else {})
            )

    def _next(self, service: Obj, queue: list[Obj], config: Obj, run: int, rollback: bool) -> None:
        if not self._alive(service, run):
            return
        if not queue:
            self._finish(service, run, rollback)
            return
        old = queue.pop(0)
        first = config.get("Order") == "start-first"
        node = self.orchestrator.node_of_global(old)

        def settled(task: Obj) -> None:
            if task["Status"]["State"] != "running":
                self._failed(service, task, [old, *queue] if first else queue, config, run, rollback)
                return
            if first:
                self.orchestrator.end(old)
            self.orchestrator.prune_history(service, old.get("Slot", 0))
            wait = config.get("Delay", 0) / 1e9
            self.world.schedule.after(wait, lambda: self._next(service, queue, config, run, rollback))

        def replace() -> None:
            if self._alive(service, run):
                self.orchestrator.create_task(service, old.get("Slot", 0), node, then=settled)

        if first:
            replace()
        else:
            self.orchestrator.end(old, then=lambda _: replace())

    def _failed(self, service: Obj, task: Obj, rest: list[Obj], config: Obj, run: int, rollback: bool) -> None:
        if not self._alive(service, run):
            return
        reason = f"due to failure or early termination of task {task['ID']}"
        action = config.get("FailureAction", "pause")
        self._failures[service["ID"]] += 1
        slots = max(1, len({t.get("Slot", t.get("NodeID")) for t in self.world.tasks_of(service["ID"])}))
        if self._failures[service["ID"]] / slots <= config.get("MaxFailureRatio", 0.0):
            action = "continue"
        status = service.get("UpdateStatus") or {}
        if action == "continue":
            self.world.schedule.after(0.5, lambda: self._next(service, rest, config, run, rollback))
        elif action == "rollback" and not rollback:
            self._status(service, status, "rollback_started", f"update rolled back {reason}")
            self.roll_back(service)
            # After an automatic rollback, swarmkit clears the previous spec.
            service["PreviousSpec"] = None
        elif rollback:
            self._status(service, status, "rollback_paused", f"rollback paused {reason}")
        else:
            self._status(service, status, "paused", f"update paused {reason}")

    def roll_back(self, service: Obj) -> None:
        """Rolls a service back to its previous spec. Raises ``HttpError`` if it has none."""
        previous = service.get("PreviousSpec")
        if previous is None:
            raise HttpError(
                400,
                f"rpc error: code = FailedPrecondition desc = service {service['ID']} does not have a previous spec",
            )
        self.update(service, copied(previous), rollback=True)

    def _finish(self, service: Obj, run: int, rollback: bool) -> None:
        if not self._alive(service, run):
            return
        status = service.get("UpdateStatus") or {}
        if status.get("State") in ("updating", "rollback_started"):
            operation = "rollback" if rollback else "update"
            self._status(service, status, "rollback_completed" if rollback else "completed", f"{operation} completed")


def _ports(spec: Obj) -> list[Obj]:
    ports = (spec.get("EndpointSpec") or {}).get("Ports") or ()
    return [{"Protocol": "tcp", "PublishMode": "ingress"} | port for port in ports]


def _is_outdated(task: Obj, template: Obj, nodes: dict[str, Obj]) -> bool:
    return not (equivalent(task["Spec"], template) or _only_placement_differs(task, template, nodes))


def _only_placement_differs(task: Obj, template: Obj, nodes: dict[str, Obj]) -> bool:
    """Swarm keeps such a task, provided that its node meets the new constraints."""
    node = nodes.get(task.get("NodeID", ""))
    if node is None or equivalent(task["Spec"], template) or not meets_constraints(node, template):
        return False
    return equivalent(task["Spec"] | {"Placement": {}}, template | {"Placement": {}})
