"""One way from a replica of the source to one of the target, with what was seen on it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from backends.faults.fault import Cause, Fault, Where
from backends.faults.node import opening
from backends.faults.rules import faults
from backends.inside import answers
from backends.model import Network, Snapshot
from backends.quoting import command_line
from backends.trace.ends import End, Spot
from backends.trace.evidence import MOST, Evidence, common, names_of, virtual
from backends.trace.report import Hop, Result

#: What a judge says of its hop: the hop, and the fault where it is at fault.
Judged = tuple[Hop, Fault | None]


@dataclass(frozen=True)
class Pair:
    """Source and target of one way, by one port. ``rules`` are the faults that show without any test."""

    seen: Evidence
    a: Spot
    b: Spot | None
    """``None`` where nothing of the target runs."""
    port: int
    rules: tuple[Fault, ...]

    @property
    def snapshot(self) -> Snapshot:
        return self.seen.view.snapshot

    @property
    def target(self) -> End:
        return self.seen.target

    @property
    def to(self) -> str:
        """Name of the other end, with the port."""
        name = self.b.name if self.b is not None else self.target.name
        return f"{name}:{self.port}" if self.port else name

    @cached_property
    def networks(self) -> tuple[Network, ...]:
        """Networks that both ends are on, the one first that the target's name leads to."""
        if self.b is not None:
            found = [self.snapshot.networks.get(id) for id in common(self.a, self.b)]
            return tuple(sorted((one for one in found if one is not None and not one.ingress), key=self._is_unnamed))
        return tuple(one for one in self.target.networks if one.id in self.a.addresses)

    def _is_unnamed(self, network: Network) -> bool:
        """Tells whether the target's name leads to other networks than this one."""
        own = {
            *virtual(self.target.service, [network.id]),
            *(one.addresses.get(network.id) for one in self.target.spots),
        }
        named = (self.seen.named.get((self.a.name, name)) for name in names_of(self.target))
        return not any(one is not None and own.intersection(one.addresses) for one in named)

    @property
    def address(self) -> str:
        """The target's own address on the first network that both are on."""
        if self.target.is_node and self.b is not None:
            return self.seen.view.address(self.b.node_id)
        return self.b.addresses[self.networks[0].id] if self.b is not None and self.networks else ""

    @property
    def virtual(self) -> tuple[str, ...]:
        """Virtual addresses of the target on the networks that both are on."""
        return tuple(virtual(self.target.service, [one.id for one in self.networks]))

    @property
    def addresses(self) -> set[str]:
        """All addresses of the target, on whatever network."""
        service = self.target.service
        found = {one.address.partition("/")[0] for one in service.virtual_ips} if service is not None else set()
        return found | {address for spot in self.target.spots for address in spot.addresses.values()}

    @property
    def call(self) -> answers.Connected | None:
        """Result of the connection to the target's own address."""
        return self.seen.connected.get((self.a.name, self.address, self.port))

    @property
    def inside(self) -> answers.Inside | None:
        """The target's container."""
        return self.seen.view.containers.get(self.b.id) if self.b is not None else None

    @property
    def apart(self) -> bool:
        """True if both ends are on different nodes."""
        return self.b is not None and self.a.node_id != self.b.node_id

    def node(self, spot: Spot) -> str:
        """Returns the name of a spot's node."""
        return self.seen.view.name(spot.node_id)

    def where(self, node: str = "") -> Where:
        """Returns this way as the place of a fault."""
        return Where(node, self.a.name, self.b.name if self.b is not None else self.target.name)

    def fault(self, cause: Cause, sentence: str, mend: str = "", on: str = "", *evidence: str, node: str = "") -> Fault:
        """Returns a fault of this way."""
        return Fault(cause, sentence, self.where(node), mend, on, tuple(filter(None, evidence)))

    def opening(self, node_id: str, source: str, *ports: str, arrived: bool = False) -> str:
        """Returns the commands that let a sender's packets in at a node."""
        node, after = self.seen.view.nodes.get(node_id), self.seen.rules.get(node_id)
        texts = (after.rules if after is not None else ()) or (node.rules if node is not None else ())
        return opening(texts, source, *ports, arrived=arrived)

    def switched_off(self, address: str) -> Fault | None:
        """Returns the fault of a part of the overlay without which an address is not reached."""
        causes = (Cause.INTERFACE_DOWN, Cause.INTERFACE_TAKEN_OVER)
        return next((one for one in self.known(*causes) if one.networks and one.address in ("", address)), None)

    def known(self, *causes: Cause) -> Iterator[Fault]:
        """Yields the faults of some causes that concern this way: of its nodes, and of its networks."""
        names = {self.node(self.a), *((self.node(self.b),) if self.b is not None else ())}
        ids = {network.id for network in (*self.networks, *self.target.networks)}
        for one in self.rules:
            if one.cause not in causes or (one.networks and not ids & one.networks):
                continue
            service = self.target.service.name if self.target.service is not None else ""
            if {one.where.node, one.where.source, one.where.target} <= names | {"", self.target.name, service}:
                yield one


def inside(spot: Spot, command: str) -> str:
    """Makes a command run in the network of a container."""
    enter = f"nsenter -t $({command_line('docker inspect -f', '{{.State.Pid}}', spot.id[:12])}) -n"
    return f"{enter} {command}"


def passed(name: str, evidence: str, *details: str, ms: float = 0.0) -> Judged:
    """A hop without a fault."""
    return Hop(name, Result.PASS, evidence, details, ms), None


def unknown(name: str, why: str, *details: str) -> Judged:
    """A hop that could not be tested, or that says nothing after an earlier fault."""
    return Hop(name, Result.UNKNOWN, why, details), None


def failed(name: str, fault: Fault, evidence: str = "", *details: str) -> Judged:
    """A hop that is at fault."""
    return Hop(name, Result.FAIL, evidence or fault.sentence, (*details, *fault.evidence)), fault


def pairs_of(seen: Evidence) -> list[Pair]:
    """Returns all ways that were tried."""
    rules, ports = faults(seen.view), seen.ports or (0,)
    targets: list[Spot | None] = [*seen.target.spots[:MOST]] or [None]
    return [
        Pair(seen, a, b, port, rules)
        for a in seen.source.spots[:MOST]
        for b in targets
        for port in ports
        if b is None or a.name != b.name or len(targets) == 1
    ]
