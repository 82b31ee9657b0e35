"""Says which changes a deploy tool will undo, and where to make them in that tool instead."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from backends.model import Container, Service, Snapshot
from backends.state.constraints import compose_line, matching_nodes, parse_constraint
from backends.state.deploy_tools import Aspect, ManagedBy, managed_by
from backends.util.wording import listing

_CONTAINER = "TaskTemplate.ContainerSpec"
#: How the paths in a service's spec, and the flags of ``docker service update``, begin. The first match counts.
_PREFIXES = {
    Aspect.OTHER: ("replicas-max-per-node",),
    Aspect.PLACEMENT: ("TaskTemplate.Placement.Constraints", "constraint-"),
    Aspect.REPLICAS: ("Mode.", "replicas"),
    Aspect.IMAGE: (f"{_CONTAINER}.Image", "image"),
    Aspect.ENVIRONMENT: (f"{_CONTAINER}.Env", "env-"),
    Aspect.MOUNTS: (f"{_CONTAINER}.Mounts", "mount-"),
    Aspect.PORTS: ("EndpointSpec.Ports", "publish-"),
    Aspect.NETWORKS: ("TaskTemplate.Networks", "network-", "NetworkSettings.Networks"),
    Aspect.RESOURCES: ("TaskTemplate.Resources", "limit-", "reserve-"),
    Aspect.HEALTH_CHECK: (f"{_CONTAINER}.Healthcheck", "health-", "no-healthcheck"),
    Aspect.UPDATE_ORDER: ("UpdateConfig.Order", "update-order"),
    Aspect.REGISTRY: ("with-registry-auth",),
    Aspect.LABELS: ("Labels", "label-"),
}
#: A tool adds the labels for these to the file of a stack.
_ROUTING = (Aspect.DOMAIN_PORT, Aspect.LABELS)
#: These leave nothing that a deploy could undo, or only accompany another change.
_PASSING = ("TaskTemplate.ForceUpdate", "TaskTemplate.Placement.Platforms", "force", "detach")


def aspects_of(fields_or_flags: Iterable[str]) -> set[Aspect]:
    aspects = set()
    for name in fields_or_flags:
        if not name.startswith(_PASSING):
            matching = (aspect for aspect, prefixes in _PREFIXES.items() if name.startswith(prefixes))
            aspects.add(next(matching, Aspect.OTHER))
    if aspects & {Aspect.PLACEMENT, Aspect.IMAGE}:
        aspects.discard(Aspect.LABELS)  # the labels that record a pin or an image
    return aspects


def place_of(managed: ManagedBy, item: Service | Container, aspect: Aspect) -> str:
    """Returns where the tool's users set ``aspect``; empty if that is unknown."""
    is_from_file = isinstance(item, Container) or bool(item.stack)
    if managed.tool.stack_place and is_from_file and aspect not in _ROUTING:
        return managed.tool.stack_place
    return managed.tool.places.get(aspect, "")


def tool_advice(item: Service | Container, aspect: Aspect, snapshot: Snapshot, action: str) -> str:
    """Returns ``In CapRover, ACTION (PLACE).``, or nothing if no tool manages ``item``."""
    managed = managed_by(item, snapshot)
    if managed is None or managed.is_own_part:
        return ""
    where = f"In {managed.tool.name}" if managed.is_certain else f"If {managed.tool.name} manages {item.name}"
    place = place_of(managed, item, aspect)
    return f"{where}, {action} ({place})." if place else f"{where}, {action}."


def pin_setting(managed: ManagedBy, service: Service, pin: str, snapshot: Snapshot) -> str:
    """Returns the tool's equivalent of the constraint ``pin``, as in ``Swarm > Placement: node.hostname==w1``."""
    place = place_of(managed, service, Aspect.PLACEMENT)
    if service.stack and place in ("", managed.tool.stack_place):
        return f"in its Compose file, {compose_line(pin)}"
    nodes = matching_nodes(snapshot.nodes.values(), [pin])
    value = nodes[0].id if managed.tool.pins_by_id and len(nodes) == 1 else pin
    return f"{place or 'its placement constraints'}: {value}"


def lead_in(managed: ManagedBy, names: Iterable[str]) -> str:
    """Begins a sentence whose subject is the tool's next deploy."""
    subject = listing(sorted(names), 4)
    if managed.is_own_part:
        return f"{managed.tool.name} may recreate {subject}, which would"
    if managed.is_certain:
        return f"{managed.tool.name} manages {subject}, and its next deploy"
    return f"{managed.tool.name} probably manages {subject}. If so, its next deploy"


def _undone(managed: ManagedBy, item: Service | Container, aspects: Collection[Aspect], pin: str) -> list[Aspect]:
    kept = set(managed.tool.keeps)
    if managed.tool.pins_by_id and isinstance(item, Service) and not _may_meet_stored_node(item, pin):
        kept.add(Aspect.PLACEMENT)
    return [aspect for aspect in Aspect if aspect in aspects and aspect not in kept]


def _may_meet_stored_node(service: Service, pin: str) -> bool:
    """Whether a change of constraints may contradict the node ID that the tool has stored."""
    if pin and _key_of(pin) not in ("node.id", "node.hostname"):
        return False
    return any(mount.holds_data for mount in service.mounts) or "node.id" in map(_key_of, service.constraints)


def _key_of(constraint: str) -> str:
    parsed = parse_constraint(constraint)
    return parsed.key.lower() if parsed else ""


def outcome_of(
    managed: ManagedBy, item: Service | Container, aspects: Collection[Aspect], pin: str, snapshot: Snapshot
) -> str:
    """Completes ``lead_in``. Empty if the tool keeps all of ``aspects``."""
    undone = _undone(managed, item, aspects, pin)
    if not undone:
        return ""
    if managed.is_own_part:
        return "undo this."
    places = {aspect: place_of(managed, item, aspect) for aspect in undone}
    verb = "undoes" if any(places.values()) else "may undo"
    if pin and Aspect.PLACEMENT in undone and isinstance(item, Service):
        places[Aspect.PLACEMENT] = pin_setting(managed, item, pin, snapshot)
    where = "; ".join(dict.fromkeys(filter(None, places.values())))
    return f"{verb} this. Change it there too" + (f" ({where})." if where else ".")


def overwrite_note(item: Service | Container, aspects: Collection[Aspect], snapshot: Snapshot, pin: str = "") -> str:
    """Empty if no tool would undo the change. ``pin`` is the constraint that it adds."""
    managed = managed_by(item, snapshot)
    outcome = outcome_of(managed, item, aspects, pin, snapshot) if managed else ""
    return f"{lead_in(managed, [item.name])} {outcome}" if managed and outcome else ""
