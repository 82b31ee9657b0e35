"""Asks for consent to a move that a deploy tool would undo, and says how to make the move last."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.change.cli.flag_error import refuse
from backends.change.service.pinning import names_node
from backends.model import Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.constraints import matching_nodes, parse_constraint, without_stop
from backends.state.deploy_tools import ManagedBy, managed_by
from backends.state.overwriting import lead_in, pin_setting

FLAG = "allow-managed"


def require_consent(services: Iterable[Service], node: Node, pin: str, snapshot: Snapshot) -> None:
    """Raises ``BadCommand`` if a tool's next deploy could separate one of ``services`` from its moved data."""
    for warning in tool_warnings(services, node, pin, snapshot):
        raise refuse(warning.removesuffix("."), FLAG, f"to go ahead, add --{FLAG}")


def tool_warnings(services: Iterable[Service], node: Node, pin: str, snapshot: Snapshot) -> Iterator[str]:
    for service, managed in _overwritten(services, node, snapshot):
        harm = "stop it, or return it" if managed.tool.pins_by_id else "return it"
        advice = f"Right after the move, change it there too ({pin_setting(managed, service, pin, snapshot)})."
        yield f"{lead_in(managed, [service.name])} could {harm} to the old copy. {advice}"


def tool_steps(services: Iterable[Service], node: Node, pin: str, snapshot: Snapshot) -> tuple[str, ...]:
    steps = (
        f"Change it in {managed.tool.name} too, before its next deploy ({pin_setting(managed, service, pin, snapshot)})"
        for service, managed in _overwritten(services, node, snapshot)
    )
    return tuple(dict.fromkeys(steps))


def is_replaced_by_pin(constraint: str, service: Service, snapshot: Snapshot) -> bool:
    """True for one that names a node, or that the service's tool adds only for want of a placement."""
    if names_node(constraint):
        return True
    managed = managed_by(service, snapshot)
    default = parse_constraint(managed.tool.default_constraint) if managed and not service.stack else None
    return default is not None and parse_constraint(constraint) == default


def _overwritten(services: Iterable[Service], node: Node, snapshot: Snapshot) -> Iterator[tuple[Service, ManagedBy]]:
    for service in services:
        managed = managed_by(service, snapshot)
        if managed is not None and not managed.is_own_part and not _tool_places_on(node, service, snapshot):
            yield service, managed


def _tool_places_on(node: Node, service: Service, snapshot: Snapshot) -> bool:
    """Whether the constraints that dnet-tui has not written already allow only ``node``."""
    pin = parse_constraint(service.labels.get(PINNED_LABEL, ""))
    own = [text for text in without_stop(service.constraints) if parse_constraint(text) != pin]
    return [each.id for each in matching_nodes(snapshot.nodes.values(), own)] == [node.id]
