"""Simulated swarm scheduler: chooses a node for a task, or explains why no node is suitable."""

from __future__ import annotations

from backends.demo.engine_json import Obj, encode
from backends.demo.world import World
from backends.model.wire import decode
from backends.state import constraints
from backends.util.wording import plural


def satisfies(node: Obj, constraint: str) -> bool:
    """Returns whether a node satisfies a constraint. As in swarmkit, an unknown key never matches."""
    parsed = constraints.parse_constraint(constraint)
    return parsed is not None and constraints.satisfies(decode.nodes(encode([node]))[0], parsed)


def available(node: Obj) -> bool:
    """Returns whether a node accepts new tasks."""
    return bool(node["Status"]["State"] == "ready" and node["Spec"]["Availability"] == "active")


def eligible(node: Obj, task_spec: Obj) -> bool:
    """Returns whether a node accepts new tasks and satisfies the constraints in ``task_spec``."""
    return available(node) and meets_constraints(node, task_spec)


def meets_constraints(node: Obj, task_spec: Obj) -> bool:
    return all(satisfies(node, c) for c in task_spec.get("Placement", {}).get("Constraints") or ())


def candidates(world: World, task: Obj) -> list[Obj]:
    """Returns the nodes that can run a task, best first.

    Nodes with the fewest tasks of the same service come first. On a tie, the node with the fewest tasks overall wins.
    """
    fit = [n for n in world.nodes.values() if eligible(n, task["Spec"])]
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
    nodes = list(world.nodes.values())
    unavailable = sum(not available(n) for n in nodes)
    unfit = sum(available(n) and not eligible(n, task["Spec"]) for n in nodes)
    limited = len(nodes) - unavailable - unfit
    parts = []
    if unfit:
        parts.append(f"scheduling constraints not satisfied on {plural(unfit, 'node')}")
    if limited:
        parts.append(f"max replicas per node limit exceed on {plural(limited, 'node')}")
    if unavailable:
        parts.append(f"{plural(unavailable, 'node')} not available for new tasks")
    return f"no suitable node ({'; '.join(parts)})"
