"""Chooses how each service gets off a node. Does no I/O.

Each method may have an obstacle. The rules in ``_choose_method`` then propose methods in turn, and the first one
without an obstacle is taken. So a service gets an extra replica if ``_obstacle_to_surge`` finds nothing, and either the
user has chosen that, or ``_surge_to_keep_serving`` proposes it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from backends.change.maintenance.dependents import likely_needs
from backends.change.maintenance.extra_replicas import (
    RequestSigns,
    change_obstacle,
    may_outlast_drain,
    surge_default,
    surge_obstacle,
)
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.obstacles import AnyObstacle, NoRoom, Obstacle
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.drain import DisplacedTasks, drain, emptied
from backends.change.predict.tasks import will_restart
from backends.model import Mode, Node, Service, Snapshot
from backends.state.constraints import matching_nodes
from backends.state.data.advice import can_leave_data
from backends.state.data.stores import local_data
from backends.state.placement import placement
from backends.state.relations import relations

#: The key in a mapping of choices for all services with local data.
LOCAL_DATA = ""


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
    room = room or emptied({node.id}, snapshot)
    drained = drain([node], snapshot)
    decided = []
    for moved in sorted((*drained.moved, *drained.jobs), key=lambda moved: moved.service.name):
        service = moved.service
        handling, room_left = _plain_drain(moved, node, snapshot, room)
        if service.mode is Mode.REPLICATED and not service.is_one_off:
            handling = _decide(handling, node, snapshot, choices, signs.get(service.id, RequestSigns()))
        if handling.method in (Method.SURGE, Method.DRAIN) and not service.is_job:
            room = room_left
        decided.append(handling)
    staying_down = [handling.service for handling in decided if handling.stays_down]
    return [_with_needs(handling, staying_down, snapshot) for handling in decided]


def _plain_drain(moved: DisplacedTasks, node: Node, snapshot: Snapshot, room: Snapshot) -> tuple[Handling, Snapshot]:
    """Returns what Docker's own drain does to a service, and what its new tasks leave of ``room``."""
    service = moved.service
    replacements = 0 if service.mode.is_global else len(moved.tasks)
    destinations, room_left = with_new_tasks(service, replacements, room)
    all_fit = len(destinations) == len(moved.tasks)
    placed = [task for task in relations(snapshot).tasks_of(service.id) if task.is_active and task.node_id]
    handling = Handling(
        moved=moved,
        method=Method.DRAIN,
        obstacles=dict.fromkeys((Method.SURGE, Method.WAIT, Method.MOVE), Obstacle.NOT_REPLICATED),
        restarts=will_restart(service) and not moved.out_of_attempts,
        elsewhere=len([task for task in placed if task.is_up and task.node_id != node.id]),
        room=len(destinations),
        no_room=None if all_fit else _why_no_room(service, node, room_left),
        homes=tuple(task.node_id for task in placed or moved.tasks),  # those may have just failed
    )
    return handling, room_left


def _why_no_room(service: Service, node: Node, room: Snapshot) -> AnyObstacle:
    others = {id: other for id, other in room.nodes.items() if id != node.id}
    if not others:
        return Obstacle.NO_OTHER_NODE
    return NoRoom(placement(service, replace(room, nodes=others)).summary)


def _with_needs(handling: Handling, staying_down: list[Service], snapshot: Snapshot) -> Handling:
    needed = [other.name for other in staying_down if likely_needs(handling.service, other, snapshot)]
    return replace(handling, needs=tuple(needed))


def _decide(
    handling: Handling, node: Node, snapshot: Snapshot, choices: Mapping[str, str], signs: RequestSigns
) -> Handling:
    """Turns the plain drain of a replicated service into its own handling. Each step reads the fields set before it."""
    service = handling.service
    handling = replace(
        handling, has_data=bool(local_data(service, snapshot)), is_pinned=_is_pinned(handling, node, snapshot)
    )
    handling = replace(handling, obstacles=_obstacles(handling, node, snapshot))
    if Method.SURGE not in handling.obstacles and service.id not in choices:
        handling = replace(handling, default=surge_default(service, snapshot, signs))
    handling = replace(handling, method=_choose_method(handling, choices))
    if handling.method is Method.WAIT:
        return replace(handling, confines=_needs_confinement_to_wait(handling, snapshot))
    if _may_overlap_replacement(handling, snapshot):
        return replace(handling, stops_slowly=True, confines=_can_hold_back(handling, snapshot))
    return handling


def _choose_method(handling: Handling, choices: Mapping[str, str]) -> Method:
    proposals = (
        _chosen_for_service(handling, choices),
        _chosen_for_local_data(handling, choices),
        _wait_with_data(handling),
        _surge_to_keep_serving(handling),
        _wait_rather_than_stop_for_good(handling),
    )
    for method in proposals:
        if method is not None and method not in handling.obstacles:
            return method
    return Method.DRAIN


def _chosen_for_service(handling: Handling, choices: Mapping[str, str]) -> Method | None:
    return _method_named(choices.get(handling.service.id, ""))


def _chosen_for_local_data(handling: Handling, choices: Mapping[str, str]) -> Method | None:
    if not handling.has_data:
        return None
    return _method_named(choices.get(LOCAL_DATA, ""))


def _method_named(choice: str) -> Method | None:
    return Method(choice) if choice in Method else None


def _wait_with_data(handling: Handling) -> Method | None:
    if handling.has_data:
        return Method.WAIT
    return None


def _surge_to_keep_serving(handling: Handling) -> Method | None:
    """For a service that takes requests, if under half of its replicas run elsewhere, or it would lose one for good."""
    if not handling.surges_if_needed:
        return None
    if handling.shortfall > 0 or not handling.restarts:
        return Method.SURGE
    return None


def _wait_rather_than_stop_for_good(handling: Handling) -> Method | None:
    if handling.restarts:
        return None
    if handling.service.replicas == 1 or not handling.room:
        return Method.WAIT
    return None


def _obstacles(handling: Handling, node: Node, snapshot: Snapshot) -> dict[Method, AnyObstacle]:
    """A plain drain is always possible."""
    by_method = {
        Method.SURGE: _obstacle_to_surge(handling, snapshot),
        Method.WAIT: _obstacle_to_wait(handling, node, snapshot),
        Method.MOVE: _obstacle_to_move(handling),
    }
    return {method: obstacle for method, obstacle in by_method.items() if obstacle}


def _obstacle_to_surge(handling: Handling, snapshot: Snapshot) -> AnyObstacle | None:
    if obstacle := surge_obstacle(handling.service, snapshot):
        return obstacle
    if handling.no_room:
        return handling.no_room
    # Scaling back may keep the slot of a task that was not replaced.
    if not handling.restarts and handling.service.replicas != 1:
        return Obstacle.NO_RESTART
    return None


def _obstacle_to_wait(handling: Handling, node: Node, snapshot: Snapshot) -> Obstacle | None:
    obstacle = _obstacle_to_confinement(handling, node, snapshot)
    if obstacle and _needs_confinement_to_wait(handling, snapshot):
        return obstacle
    if not handling.restarts and handling.has_several_homes:
        return Obstacle.NO_RESTART
    return None


def _obstacle_to_confinement(handling: Handling, node: Node, snapshot: Snapshot) -> Obstacle | None:
    if obstacle := change_obstacle(handling.service, snapshot):
        return obstacle
    # The limit per node is the count on this one, so a home with fewer tasks could take a replacement.
    tasks_by_node = Counter(handling.homes)
    if min(tasks_by_node.values()) < tasks_by_node[node.id]:
        return Obstacle.UNEVEN_SPREAD
    return None


def _obstacle_to_move(handling: Handling) -> Obstacle | None:
    if not handling.has_data:
        return Obstacle.NO_DATA
    if handling.has_several_homes:
        return Obstacle.SEVERAL_NODES
    return None


def _is_pinned(handling: Handling, node: Node, snapshot: Snapshot) -> bool:
    """Whether its constraints exclude each other node, or its limit per node is reached there."""
    service = handling.service
    tasks_by_node = Counter(handling.homes)
    others = [other for other in matching_nodes(snapshot.nodes.values(), service.constraints) if other.id != node.id]
    return all(0 < service.max_per_node <= tasks_by_node[other.id] for other in others)


def _needs_confinement_to_wait(handling: Handling, snapshot: Snapshot) -> bool:
    if handling.service.is_confined:
        return False
    if not handling.restarts:
        return True  # the label tells the node's return to start it again
    if handling.is_pinned:
        return False
    if handling.has_data:
        return can_leave_data(handling.service, snapshot)
    return handling.room > 0


def _may_overlap_replacement(handling: Handling, snapshot: Snapshot) -> bool:
    gets_replacement = handling.method is Method.DRAIN and handling.restarts and handling.room > 0
    return gets_replacement and may_outlast_drain(handling.service, snapshot)


def _can_hold_back(handling: Handling, snapshot: Snapshot) -> bool:
    """Whether a confinement can keep the replacement waiting until the old task has stopped."""
    if handling.has_several_homes:
        return False
    if handling.service.is_confined:
        return False
    return change_obstacle(handling.service, snapshot) is None
