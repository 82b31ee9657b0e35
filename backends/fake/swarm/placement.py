"""Simulated scheduler: chooses the node of a task, or explains why there is none."""

from __future__ import annotations

import re

from backends.fake.engine_json import Obj
from backends.fake.world import World

_CONSTRAINT = re.compile(r"^\s*([\w.\-]+)\s*(==|!=)\s*(.+?)\s*$")


def satisfies(node: Obj, constraint: str) -> bool:
    """Returns whether a node satisfies a constraint. As in swarmkit, an unknown key never matches."""
    match = _CONSTRAINT.match(constraint)
    if not match:
        return False
    key, operator, expected = match.groups()
    if key.startswith("node.labels."):
        actual: str = node["Spec"]["Labels"].get(key.removeprefix("node.labels."), "")
    elif key.startswith("engine.labels."):
        actual = (node["Description"]["Engine"].get("Labels") or {}).get(key.removeprefix("engine.labels."), "")
    else:
        attributes = {
            "node.id": node["ID"],
            "node.hostname": node["Description"]["Hostname"],
            "node.role": node["Spec"]["Role"],
            "node.platform.os": node["Description"]["Platform"]["OS"],
            "node.platform.arch": node["Description"]["Platform"]["Architecture"],
        }
        if key not in attributes:
            return False
        actual = attributes[key]
    return (actual.lower() == expected.lower()) == (operator == "==")


def available(node: Obj) -> bool:
    """Returns whether a node accepts new tasks."""
    return bool(node["Status"]["State"] == "ready" and node["Spec"]["Availability"] == "active")


def candidates(world: World, task: Obj) -> list[Obj]:
    """Returns the nodes that can run a task, best first.

    Nodes with the fewest tasks of the same service come first. On a tie, the node with the fewest tasks overall wins.
    """
    constraints = task["Spec"].get("Placement", {}).get("Constraints") or ()
    fit = [n for n in world.nodes.values() if available(n) and all(satisfies(n, c) for c in constraints)]
    active = [t for t in world.tasks.values() if t["DesiredState"] in ("running", "ready") and t is not task]

    def load(node: Obj) -> tuple[int, int]:
        on_node = [t for t in active if t.get("NodeID") == node["ID"]]
        return sum(t.get("ServiceID") == task["ServiceID"] for t in on_node), len(on_node)

    limit = task["Spec"].get("Placement", {}).get("MaxReplicas") or 0
    return sorted((n for n in fit if not limit or load(n)[0] < limit), key=load)


def refusal(world: World, task: Obj) -> str:
    """Returns the "no suitable node (...)" error for a task that cannot be scheduled.

    The wording follows swarmkit's ``manager/scheduler/pipeline.go``.
    """
    constraints = task["Spec"].get("Placement", {}).get("Constraints") or ()
    nodes = list(world.nodes.values())
    unavailable = sum(not available(n) for n in nodes)
    unfit = sum(available(n) and not all(satisfies(n, c) for c in constraints) for n in nodes)
    limited = len(nodes) - unavailable - unfit
    parts = []
    if unfit:
        parts.append(f"scheduling constraints not satisfied on {unfit} node{'s' * (unfit > 1)}")
    if limited:
        parts.append(f"max replicas per node limit exceed on {limited} node{'s' * (limited > 1)}")
    if unavailable:
        parts.append(f"{unavailable} node{'s' * (unavailable > 1)} not available for new tasks")
    return f"no suitable node ({'; '.join(parts)})"
