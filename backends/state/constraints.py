"""Evaluates placement constraints in the same way as the swarm scheduler.

The rules come from swarmkit's ``manager/constraint/constraint.go``. Values are case-insensitive, but label keys are
case-sensitive. A missing label counts as an empty string, so a node without the label satisfies ``!=``. No node
satisfies a constraint with an unknown key.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address, ip_network

from msgspec import Struct

from backends.model import Node
from backends.model.base import STOPPED_CONSTRAINT

#: Constraint key → (the ``Node`` field that it tests, its name in messages).
_NODE_FIELDS = {
    "node.id": ("id", "id"),
    "node.hostname": ("hostname", "host name"),
    "node.ip": ("address", "address"),
    "node.role": ("role", "role"),
    "node.platform.os": ("os", "OS"),
    "node.platform.arch": ("architecture", "architecture"),
}


class Constraint(Struct, frozen=True):
    """A parsed placement constraint, such as ``node.labels.disk==ssd``."""

    key: str
    equal: bool
    value: str

    @property
    def text(self) -> str:
        return f"{self.key}{'==' if self.equal else '!='}{self.value}"

    @property
    def is_valid(self) -> bool:
        """Whether Swarm knows the key."""
        lower = self.key.lower()
        return lower in _NODE_FIELDS or lower.startswith(("node.labels.", "engine.labels."))

    @property
    def subject(self) -> str:
        """What the constraint tests for, as display text such as ``label disk=ssd`` or ``role manager``."""
        lower = self.key.lower()
        for prefix, noun in (("node.labels.", "label "), ("engine.labels.", "engine label ")):
            if lower.startswith(prefix):
                return f"{noun}{self.key[len(prefix) :]}={self.value}"
        return f"{_NODE_FIELDS[lower][1] if lower in _NODE_FIELDS else self.key} {self.value}"


def parse_constraint(text: str) -> Constraint | None:
    """Parses ``key==value`` or ``key!=value``; returns ``None`` for anything else."""
    for operator in ("==", "!="):
        key, separator, value = text.partition(operator)
        if separator:
            return Constraint(key.strip(), operator == "==", value.strip())
    return None


def loose_constraint(text: str) -> Constraint | None:
    """Like ``parse_constraint``, but also reads ``key=value``, and requires both a key and a value."""
    constraint = parse_constraint(text) or parse_constraint(text.replace("=", "==", 1))
    return constraint if constraint is not None and constraint.key and constraint.value else None


def satisfies(node: Node, constraint: Constraint) -> bool:
    key, lower = constraint.key, constraint.key.lower()
    if lower == "node.ip":
        return _matches_address(node.address, constraint.value) is constraint.equal
    for prefix, labels in (("node.labels.", node.labels), ("engine.labels.", node.engine_labels)):
        if lower.startswith(prefix):
            return (labels.get(key[len(prefix) :], "").casefold() == constraint.value.casefold()) is constraint.equal
    if lower not in _NODE_FIELDS:
        return False
    return (getattr(node, _NODE_FIELDS[lower][0]).casefold() == constraint.value.casefold()) is constraint.equal


def attributes(node: Node) -> dict[str, str]:
    """Returns the node's value for each key that a constraint can test."""
    return {
        **{key: getattr(node, field) for key, (field, _) in _NODE_FIELDS.items()},
        **{f"node.labels.{key}": value for key, value in node.labels.items()},
        **{f"engine.labels.{key}": value for key, value in node.engine_labels.items()},
    }


def matching_nodes(nodes: Iterable[Node], constraints: Iterable[str]) -> list[Node]:
    """Returns the nodes that satisfy every constraint. Malformed constraints are ignored."""
    parsed = list(filter(None, map(parse_constraint, constraints)))
    return [node for node in nodes if all(satisfies(node, constraint) for constraint in parsed)]


def without_stop(constraints: Iterable[str]) -> list[str]:
    """Leaves out the constraint that stops a global service. The others say where it runs once it is started."""
    return [text for text in constraints if text != STOPPED_CONSTRAINT]


def _matches_address(address: str, expected: str) -> bool:
    try:
        if "/" in expected:
            return ip_address(address) in ip_network(expected, strict=False)
        return ip_address(address) == ip_address(expected)
    except ValueError:
        return False


_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i386": "386", "i686": "386"}


def platform_fits(node: Node, platforms: tuple[str, ...]) -> bool:
    """Returns whether the node matches one of a service's platforms, such as ``linux/amd64``.

    An empty OS or architecture matches any node. A variant, such as ``v7`` in ``linux/arm/v7``, is ignored, as in
    swarmkit's ``PlatformFilter``.
    """
    if not platforms:
        return True
    for platform in platforms:
        system, _, architecture = platform.partition("/")
        architecture = architecture.partition("/")[0]
        if system and system.lower() != node.os.lower():
            continue
        if architecture and _normalize_architecture(architecture) != _normalize_architecture(node.architecture):
            continue
        return True
    return False


def _normalize_architecture(architecture: str) -> str:
    lower = architecture.lower()
    return _ARCHITECTURES.get(lower, lower)


def compose_line(constraint: str) -> str:
    """Returns the line that gives a service the same constraint in a Compose file."""
    return f"deploy: {{placement: {{constraints: [{constraint}]}}}}"
