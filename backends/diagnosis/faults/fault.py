"""Types that describe a diagnosed network problem: its cause, the observations behind it, and a fix."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import NamedTuple

from backends.diagnosis.faults.causes import CauseTrait, FaultCause
from backends.diagnosis.fix import NO_FIX, Fix
from backends.util.redaction import redacted_text


class FaultIdentity(NamedTuple):
    """What makes two reports the same fault, whatever their wording. Stored in ``doctor.json``."""

    cause: str
    node: str
    subject: str


@dataclass(frozen=True, slots=True)
class FaultLocation:
    """Where a network problem is: on ``node``, or on the path from ``source`` to ``target``.

    All fields are names, not IDs.
    """

    node: str = ""
    source: str = ""
    target: str = ""

    def record(self) -> dict[str, str]:
        """Returns the nodes that a network problem affects, as a dict for JSON output."""
        return {"node": self.node, "from": self.source, "to": self.target}


@dataclass(frozen=True, slots=True)
class NetworkFault:
    """A diagnosed network problem, with the observations behind it and its fix."""

    cause: FaultCause
    message: str
    where: FaultLocation = FaultLocation()
    fix: Fix = NO_FIX
    evidence: tuple[str, ...] = ()
    networks: frozenset[str] = frozenset()
    """IDs of the affected networks; empty for all networks on the node."""
    address: str = ""
    """Address of the affected container; empty if all containers are affected."""
    port: int = 0
    protocol: str = ""
    """Of ``port``; empty for all. Not part of the identity: a clash on both TCP and UDP is one fault."""
    module: str = ""
    """The missing kernel module."""
    http_status: int = 0
    """The status that the message tells, if any."""
    item: str = ""
    """The interface, label or other thing at fault, if the other fields do not tell it from its neighbours."""
    scope: tuple[str, ...] = ()
    """Replaces the source and target of ``where`` in the identity, if they only say where the fault was noticed."""
    paths: frozenset[tuple[str, str]] = frozenset()
    """The (source, target) node IDs of the doctor's failed tests that this fault sums up."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "message", redacted_text(self.message))
        object.__setattr__(self, "evidence", tuple(map(redacted_text, self.evidence)))

    @property
    def identity(self) -> FaultIdentity:
        ends = ">".join(self.scope or filter(None, (self.where.source, self.where.target)))
        parts = (ends, *sorted(self.networks), self.address, self.port, self.module, redacted_text(self.item))
        return FaultIdentity(self.cause.value, self.where.node, " ".join(str(part) for part in parts if part))

    @property
    def is_minor(self) -> bool:
        return self.cause.has(CauseTrait.MINOR)

    @property
    def location_text(self) -> str:
        """Where the network problem is, for display: a node name, ``source → target``, or else ``swarm``."""
        ends = filter(None, (self.where.source, self.where.target))
        return self.where.node or " → ".join(ends) or "swarm"

    def with_steps(self, fix: Fix) -> NetworkFault:
        """Returns a copy with the steps of ``fix``, on the same node as before."""
        return replace(self, fix=replace(self.fix, steps=fix.steps))


def distinct(faults: Iterable[NetworkFault]) -> list[NetworkFault]:
    """Keeps the last report of each fault, in the place of the first."""
    return list({fault.identity: fault for fault in faults}.values())


def see(command: str, node: str = "") -> str:
    """Returns a hint that suggests a diagnostic command, such as ``to see more, on worker1: ip route``.

    Leave ``node`` empty for a command that can run on any manager.
    """
    return f"to see more{f', on {node}' if node else ''}: {command}"


def node_fault(
    cause: FaultCause,
    node: str,
    message: str,
    *evidence: str,
    fix: Fix = NO_FIX,
    network: str = "",
    address: str = "",
    item: str = "",
) -> NetworkFault:
    """Builds the report of a network problem on one node.

    ``fix`` runs on that node. If only one network is affected, ``network`` is its ID.
    """
    networks = frozenset(filter(None, (network,)))
    return NetworkFault(cause, message, FaultLocation(node), fix.on(node), evidence, networks, address, item=item)
