"""Decides how each service gets off a node, and words that as a row of the plan. Does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.change.effects import RiskLevel
from backends.change.maintenance.dependents import likely_needs
from backends.change.maintenance.extra_replicas import (
    RequestSigns,
    SurgeDefault,
    change_obstacle,
    may_outlast_drain,
    surge_default,
    surge_obstacle,
)
from backends.change.overrides.applying import confined
from backends.change.plan_summary import ServiceRow
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.drain import DisplacedTasks, drain, emptied
from backends.change.predict.tasks import will_restart
from backends.model import Mode, Node, Service, Snapshot
from backends.model.spec import Spec
from backends.state.constraints import matching_nodes
from backends.state.data.advice import can_leave_data
from backends.state.data.stores import local_data
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.wording import duration, listing

#: The key in a mapping of choices for all services with local data.
LOCAL_DATA = ""


class Method(StrEnum):
    SURGE = "surge"
    WAIT = "wait"
    MOVE = "move"
    DRAIN = "drain"
    """As in Docker: the task stops, and then its replacement starts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Handling:
    moved: DisplacedTasks
    method: Method
    obstacles: Mapping[Method, str]
    """Why each of the other methods is impossible, if it is."""
    default: SurgeDefault | None = None
    """``None`` if the user has chosen the method, or an extra replica is impossible."""
    has_data: bool = False
    restarts: bool = True
    """False if Swarm does not replace a task that the drain stops."""
    elsewhere: int = 0
    """Running tasks on other nodes."""
    room: int = 0
    """How many of its tasks the other nodes can take."""
    no_room: str = ""
    homes: tuple[str, ...] = ()
    """The node of each of its tasks."""
    confines: bool = False
    is_pinned: bool = False
    """True if its own placement keeps a new task off the other nodes."""
    needs: tuple[str, ...] = ()
    """Names of the services that stay down, and that it probably needs."""
    stops_slowly: bool = False
    """True if Swarm might start a replacement beside the old task. With ``confines``, that is held back."""

    @property
    def service(self) -> Service:
        return self.moved.service

    @property
    def shortfall(self) -> int:
        """How many more tasks must run elsewhere for half of the replicas to stay up."""
        return ((self.service.replicas or 0) + 1) // 2 - self.elsewhere

    @property
    def extra(self) -> int:
        return max(1, self.shortfall) if self.method is Method.SURGE else 0

    @property
    def surges_if_needed(self) -> bool:
        return self.default is not None and self.default.surges

    @property
    def is_held_back(self) -> bool:
        """True if the service is confined only until its old task has stopped."""
        return self.stops_slowly and self.confines

    @property
    def waits_with_data(self) -> bool:
        return self.has_data and self.method is Method.WAIT

    @property
    def changes_spec(self) -> bool:
        return bool(self.extra) or self.confines

    def confine(self, spec: Spec, node_ids: Iterable[str]) -> Spec:
        """A change of placement may replace tasks, so a pinned service gets only the label that says it waits."""
        if self.is_pinned:
            return confined(spec, (), ())
        # The limit keeps a replica off the data of another, also after a scale-up.
        written = (mount for mount in self.service.mounts if mount.holds_data)
        could_share = self.waits_with_data and not all(mount.is_per_slot for mount in written)
        per_node = len(self.moved.tasks) if could_share or len(set(self.homes)) > 1 else 0
        return confined(spec, self.homes, node_ids, per_node, stops_first=True)

    @property
    def is_down(self) -> bool:
        """True if the service is left without a running task, however briefly."""
        is_up = any(task.is_up for task in self.moved.tasks) and not (self.service.is_job or self.service.is_one_off)
        return is_up and not self.elsewhere and self.method is not Method.SURGE

    @property
    def stays_down(self) -> bool:
        """True if it has no running task for as long as the node is drained."""
        return self.is_down and self.method is not Method.MOVE and not (self.is_replaced and self.restarts)

    @property
    def loses(self) -> bool:
        """True if the service loses data or replicas."""
        return (self.has_data and self.method is Method.DRAIN) or self.loses_replicas

    @property
    def loses_replicas(self) -> bool:
        return not self.restarts and self.method is Method.DRAIN and self.service.mode is Mode.REPLICATED

    @property
    def expected(self) -> int:
        """The number of tasks that must run once the node is empty. A service that already fails is no new problem."""
        if self.method is Method.SURGE:
            return self.service.replicas or 0
        is_up = self.elsewhere + sum(task.is_up for task in self.moved.tasks) == self.service.replicas
        return self.elsewhere + self.room if is_up and self.restarts and not self.moved.failing else 0

    @property
    def is_replaced(self) -> bool:
        return self.method in (Method.SURGE, Method.DRAIN) and self.service.mode is Mode.REPLICATED and self.room > 0


def handlings(
    node: Node,
    snapshot: Snapshot,
    choices: Mapping[str, str],
    signs: Mapping[str, RequestSigns],
    room: Snapshot | None = None,
) -> list[Handling]:
    """Returns one for each service on ``node``. Both mappings are by service ID. Impossible choices are ignored.

    In ``room``, the node is empty, and the services that move with their data have arrived.
    """
    after, result = room or emptied({node.id}, snapshot), []
    drained = drain([node], snapshot)
    for moved in sorted((*drained.moved, *drained.jobs), key=lambda moved: moved.service.name):
        service, count = moved.service, len(moved.tasks)
        tasks = [task for task in relations(snapshot).tasks_of(service.id) if task.is_active and task.node_id]
        nodes, filled = with_new_tasks(service, count * (not service.mode.is_global), after)
        plan = Handling(
            moved=moved,
            method=Method.DRAIN,
            obstacles=dict.fromkeys({*Method} - {Method.DRAIN}, "it is not a replicated service"),
            restarts=will_restart(service) and not moved.out_of_attempts,
            elsewhere=sum(task.is_up and task.node_id != node.id for task in tasks),
            room=len(nodes),
            no_room="" if len(nodes) == count else _no_room(service, node, filled),
            homes=tuple(task.node_id for task in tasks or moved.tasks),  # those may have just failed
        )
        if service.mode is Mode.REPLICATED and not service.is_one_off:
            plan = replace(plan, has_data=bool(local_data(service, snapshot)))
            plan = _chosen(plan, node, snapshot, choices, signs.get(service.id, RequestSigns()))
        after = after if plan.method in (Method.WAIT, Method.MOVE) or service.is_job else filled
        result.append(plan)
    down = [plan.service for plan in result if plan.stays_down]
    return [
        replace(plan, needs=tuple(other.name for other in down if likely_needs(plan.service, other, snapshot)))
        for plan in result
    ]


def _no_room(service: Service, node: Node, snapshot: Snapshot) -> str:
    others = {id: each for id, each in snapshot.nodes.items() if id != node.id}
    return placement(service, replace(snapshot, nodes=others)).summary if others else "there is no other node"


def _chosen(
    plan: Handling, node: Node, snapshot: Snapshot, choices: Mapping[str, str], signs: RequestSigns
) -> Handling:
    service, homes = plan.service, Counter(plan.homes)
    is_alone = len(homes) == 1
    others = (each for each in matching_nodes(snapshot.nodes.values(), service.constraints) if each.id != node.id)
    is_pinned = all(0 < service.max_per_node <= homes[other.id] for other in others)
    can_leave = not is_pinned and (can_leave_data(service, snapshot) if plan.has_data else plan.room > 0)
    confines = not service.is_confined and (can_leave or not plan.restarts)
    # Scaling back may keep the slot of a task that was not replaced.
    no_restart = "" if plan.restarts else "Swarm does not restart its tasks"
    uneven = "its replicas are spread unevenly" if min(homes.values()) < homes[node.id] else ""
    cannot_confine = (change_obstacle(service, snapshot) or uneven) if confines else ""
    obstacles = {
        Method.SURGE: surge_obstacle(service, snapshot)
        or plan.no_room
        or (no_restart if service.replicas != 1 else ""),
        Method.WAIT: cannot_confine or ("" if is_alone else no_restart),
        Method.MOVE: ("" if is_alone else "it runs on several nodes") if plan.has_data else "it has no data",
    }
    plan = replace(plan, is_pinned=is_pinned, obstacles={method: why for method, why in obstacles.items() if why})
    if Method.SURGE not in plan.obstacles and service.id not in choices:
        plan = replace(plan, default=surge_default(service, snapshot, signs))
    candidates = (choices.get(service.id), *_preferred_methods(plan, choices), Method.DRAIN)
    method = Method(next(each for each in candidates if each in set(Method) and each not in plan.obstacles))
    if method is Method.DRAIN and plan.restarts and plan.room and may_outlast_drain(service, snapshot):
        can_hold = is_alone and not service.is_confined and not change_obstacle(service, snapshot)
        return replace(plan, method=method, stops_slowly=True, confines=can_hold)
    return replace(plan, method=method, confines=confines and method is Method.WAIT)


def _preferred_methods(plan: Handling, choices: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the methods to try before a plain drain, if the user has chosen none for the service."""
    if plan.has_data:
        return choices.get(LOCAL_DATA, Method.WAIT), Method.WAIT
    if plan.surges_if_needed and (plan.shortfall > 0 or not plan.restarts):
        return (Method.SURGE,)
    if not plan.restarts and (plan.service.replicas == 1 or not plan.room):
        return (Method.WAIT,)  # a plain drain would stop it for good
    return ()


def row_of(plan: Handling) -> ServiceRow:
    count = len(plan.moved.tasks)
    after, note, risk = _outcome(plan)
    if plan.needs and plan.is_replaced and plan.restarts and not plan.loses:
        note = with_surge_reason(f"down if it needs {listing(plan.needs, 2)}", plan)
    others = [method for method in Method if method is not plan.method and method not in plan.obstacles]
    if not plan.room:
        others = [method for method in others if method is Method.MOVE or plan.method is Method.MOVE]
    return ServiceRow(
        plan.service.name, f"{count} of {len(plan.homes)} here", after, note, risk, (plan.method, *others)
    )


def _outcome(plan: Handling) -> tuple[str, str, RiskLevel]:
    service, up = plan.service, f"{plan.elsewhere} {'stays' if plan.elsewhere == 1 else 'stay'} up"
    risk = RiskLevel.STOPS if plan.is_down else RiskLevel.NONE
    until_back = up if plan.elsewhere else "down meanwhile"
    if service.is_job:
        return "finishes first", "job; the drain waits for it", RiskLevel.NONE
    if service.is_one_off:
        again = plan.restarts and plan.room
        return "interrupted", "runs again elsewhere" if again else "does not finish", RiskLevel.STOPS
    if service.mode.is_global:
        return "stops here", f"global; {until_back}", risk
    if plan.method is Method.SURGE:
        after = "extra replica" if plan.extra == 1 else f"{plan.extra} extra replicas"
        return after, with_surge_reason("no downtime", plan), risk
    if plan.method is Method.WAIT and plan.room and not (plan.restarts or plan.has_data):
        return "waits for node", with_surge_reason(until_back, plan), risk
    if plan.method is Method.WAIT:
        return "waits for node", f"{'local data; ' * plan.has_data}{until_back}", risk
    if plan.method is Method.MOVE:
        return "moves with data", "down while copying", risk
    if not plan.restarts:
        return "stops for good", "Swarm does not restart it", RiskLevel.LOSES
    if plan.has_data and plan.room:
        return "moves", "data stays behind", RiskLevel.LOSES
    if plan.no_room:
        return f"{'only some' if plan.room else 'cannot'} move", f"{until_back}: {plan.no_room}", risk
    is_known = plan.moved.start_time is not None and not plan.moved.failing
    note = up if plan.elsewhere else f"down {plan.moved.downtime if is_known else 'until it starts'}"
    return "moves", with_surge_reason(note, plan) if plan.shortfall > 0 else note, risk


def slow_stop_warning(plan: Handling) -> str:
    text = f"{plan.service.name} may take {duration(plan.service.stop_grace)} to stop"
    if plan.is_held_back:
        return f"{text}. A temporary constraint keeps its replacement waiting until then."
    return f"{text}, but Swarm starts its replacement on the same files after 1 min."


def with_surge_reason(note: str, plan: Handling) -> str:
    """Adds why the service gets an extra replica, or why it gets none."""
    reason = plan.default.reason if plan.default else plan.obstacles.get(Method.SURGE, "")
    return f"{note}: {reason}" if reason else note
