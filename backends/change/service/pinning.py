"""Pins a service to the node that has its data.

A pin is a placement constraint, plus a service label that repeats it. The label tells later deploys to keep the
constraint. Swarm restarts no task for either, if the task is already on that node.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator

from backends.model import Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested
from backends.state.constraints import matching_nodes, parse_constraint, without_stop
from backends.util.quoting import command_line
from backends.util.wording import listing


def constraint_for(node: Node, snapshot: Snapshot) -> str:
    """Returns a constraint that only ``node`` meets."""
    by_name = f"node.hostname=={node.hostname}"
    return by_name if len(matching_nodes(snapshot.nodes.values(), [by_name])) == 1 else f"node.id=={node.id}"


def constraints_of(spec: Spec) -> list[str]:
    return list(nested(spec, "TaskTemplate", "Placement", "Constraints") or ())


def pin_of(spec: Spec) -> str:
    """Returns the constraint of a service's pin; empty if it has none, or if someone has removed the constraint."""
    pin = parse_constraint(nested(spec, "Labels", PINNED_LABEL) or "")
    return pin.text if pin and pin in map(parse_constraint, constraints_of(spec)) else ""


def pinned(spec: Spec, node: Node, snapshot: Snapshot) -> Spec:
    """Returns a copy of ``spec`` that is pinned to ``node``.

    Constraints on the hostname or ID that exclude the node are dropped. Others stay: see ``conflicts``.
    """
    return with_pin(spec, constraint_for(node, snapshot), filter(names_node, conflicts(spec, node)))


def with_pin(spec: Spec, pin: str, dropped: Iterable[str] = ()) -> Spec:
    """Returns a copy of ``spec`` with the constraint ``pin`` as its pin, and without the constraints in ``dropped``."""
    result, unwanted = copy.deepcopy(spec) if pin_of(spec) == pin else unpinned(spec), set(dropped)
    kept = [text for text in constraints_of(result) if text not in unwanted]
    set_constraints(result, kept if parse_constraint(pin) in map(parse_constraint, kept) else [*kept, pin])
    ensure_dict(result, "Labels")[PINNED_LABEL] = pin
    return result


def unpinned(spec: Spec) -> Spec:
    """Returns a copy of ``spec`` without its pin. Constraints that the pin replaced do not come back."""
    result = copy.deepcopy(spec)
    if pin := parse_constraint(pin_of(spec)):
        set_constraints(result, [text for text in constraints_of(spec) if parse_constraint(text) != pin])
    (result.get("Labels") or {}).pop(PINNED_LABEL, None)
    return result


def keep_pin(current: Spec, wanted: Spec) -> Spec:
    """Returns ``wanted``, which comes from a file or a revision, with the pin of the ``current`` spec."""
    pin = pin_of(current)
    return with_pin(wanted, pin, _overruled(current, wanted)) if pin else wanted


def restored(current: Spec, recorded: Spec) -> Spec:
    """Returns a revision's spec as a rollback restores it. Data does not go back in time, so neither does a pin."""
    pin, label = pin_of(recorded), nested(current, "Labels", PINNED_LABEL)
    if (pin, nested(recorded, "Labels", PINNED_LABEL)) == (pin_of(current), label):
        return recorded
    is_still_set = parse_constraint(pin) in map(parse_constraint, constraints_of(current))
    result = copy.deepcopy(recorded) if is_still_set else unpinned(recorded)
    assign(ensure_dict(result, "Labels"), PINNED_LABEL, label)
    return keep_pin(current, result)


def _overruled(current: Spec, wanted: Spec) -> list[str]:
    """Returns the constraints that ``wanted`` adds to ask for another node than the pinned one."""
    pin, known = parse_constraint(pin_of(current)), [*map(parse_constraint, constraints_of(current))]
    return [
        text
        for text in filter(names_node, constraints_of(wanted))
        if pin and (new := parse_constraint(text)) and new not in known
        if new.equal != (new.value.casefold() == pin.value.casefold())
    ]


def overruled_warnings(current: Spec, wanted: Spec, source: str) -> Iterator[str]:
    if ignored := _overruled(current, wanted):
        name = current["Name"]
        yield (
            f"{name} stays pinned to its data ({pin_of(current)}), although {source} says {listing(ignored)}. "
            f"To change its node, run {command_line('dnet-tui move', name, 'NODE')}."
        )


def unpin_command(service: Service) -> str:
    pin = parse_constraint(service.labels[PINNED_LABEL])
    flags = (f"--constraint-rm={text}" for text in service.constraints if parse_constraint(text) == pin)
    return command_line("docker service update", *flags, "--label-rm", PINNED_LABEL, service.name)


def conflicts(spec: Spec, node: Node) -> list[str]:
    """Returns the constraints in ``spec`` that exclude ``node``."""
    return [text for text in without_stop(constraints_of(spec)) if not matching_nodes([node], [text])]


def names_node(constraint: str) -> bool:
    parsed = parse_constraint(constraint)
    return parsed is not None and parsed.key.lower() in ("node.hostname", "node.id")


def with_constraints(spec: Spec, constraints: Iterable[str]) -> Spec:
    result = copy.deepcopy(spec)
    set_constraints(result, list(constraints))
    return result


def set_constraints(spec: Spec, constraints: list[str]) -> None:
    assign(ensure_dict(ensure_dict(spec, "TaskTemplate"), "Placement"), "Constraints", constraints)
