"""Calculates how promoting, demoting or losing managers affects the swarm's Raft quorum.

Raft needs more than half of the N managers to be reachable, so N - (N // 2 + 1) may fail. A demoted or removed manager
no longer counts towards N. A manager that is down, or that left with ``--force``, still counts.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from backends.model import Node, Snapshot
from backends.util.quoting import command_line
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True)
class ManagerCounts:
    managers: int
    reachable: int

    @property
    def needed(self) -> int:
        """Number of managers that must be reachable for a quorum."""
        return self.managers // 2 + 1

    @property
    def fault_tolerance(self) -> int:
        """How many more managers can fail before the quorum is lost; negative if it is already lost."""
        return self.reachable - self.needed

    @property
    def has_quorum(self) -> bool:
        return self.managers > 0 and self.fault_tolerance >= 0

    def __str__(self) -> str:
        up = f"{self.reachable} of {plural(self.managers, 'manager')} up"
        if not self.managers:
            return "no manager"
        if not self.has_quorum:
            return f"{up}, {self.needed} needed: no quorum"
        return f"{up}, quorum is {self.needed}, tolerates {plural(self.fault_tolerance, 'failure')}"


@dataclass(frozen=True, slots=True)
class QuorumChange:
    """The effect of a change, such as a demotion, on the swarm's quorum."""

    before: ManagerCounts
    after: ManagerCounts
    lost: bool
    message: str
    """Tells the user how the change affects the quorum, in the confirmation dialog."""
    alternatives: tuple[str, ...] = ()
    """Advice for the user if the change loses the quorum or leaves an even number of managers, such as promoting
    another node first.
    """


def votes(snapshot: Snapshot) -> ManagerCounts:
    managers = [node for node in snapshot.nodes.values() if is_manager(node)]
    return ManagerCounts(len(managers), sum(1 for node in managers if is_reachable(node)))


def is_manager(node: Node) -> bool:
    return node.manager is not None or node.role == "manager"


def is_reachable(node: Node) -> bool:
    """Returns whether the other managers can reach a node."""
    return node.manager is not None and node.manager.reachability == "reachable"


def demoting(nodes: Iterable[Node], snapshot: Snapshot) -> QuorumChange:
    """Predicts how demoting the managers among ``nodes`` affects the swarm's quorum."""
    departing = [node for node in nodes if is_manager(node)]
    before = votes(snapshot)
    after = ManagerCounts(before.managers - len(departing), before.reachable - sum(map(is_reachable, departing)))
    return _change(before, after, f"demoting {_names(departing)}", _precautions(snapshot, departing))


def leaving(nodes: Iterable[Node], snapshot: Snapshot) -> QuorumChange:
    """Returns how the quorum changes if managers shut down or run ``docker swarm leave --force``.

    Such managers become unreachable, but still count towards the total number of managers.
    """
    departing = [node for node in nodes if is_manager(node)]
    before = votes(snapshot)
    if len(departing) >= before.managers:
        after = ManagerCounts(0, 0)
    else:
        after = ManagerCounts(before.managers, before.reachable - sum(map(is_reachable, departing)))
    first = _precautions(snapshot, departing)
    if after.managers and demoting(departing, snapshot).after.has_quorum:
        command = command_line("docker node demote", *(node.name for node in departing))
        first = (f"demote it first, so it no longer counts for quorum: {command}", *first)
    return _change(before, after, f"{_names(departing)} leaving", first)


def promoting(nodes: Iterable[Node], snapshot: Snapshot) -> QuorumChange:
    promoted = [node for node in nodes if not is_manager(node)]
    before = votes(snapshot)
    up = sum(1 for node in promoted if node.state == "ready")
    after = ManagerCounts(before.managers + len(promoted), before.reachable + up)
    return _change(before, after, f"promoting {_names(promoted)}", ("first bring back the nodes that are down",))


def _names(nodes: list[Node]) -> str:
    return listing([node.name for node in nodes]) or "no node"


def _precautions(snapshot: Snapshot, departing: Iterable[Node]) -> tuple[str, ...]:
    """Suggests how to keep the quorum before the managers in ``departing`` leave, such as promoting a worker first."""
    leaving = {node.id for node in departing}
    others = [n for n in snapshot.nodes.values() if n.id not in leaving]
    workers = sorted(n.name for n in others if not is_manager(n) and n.state == "ready")
    down = sorted(n.name for n in others if is_manager(n) and not is_reachable(n))
    if workers:
        names = f" ({' or '.join(workers[:2])})" if len(workers) > 1 else ""
        steps = [f"promote another node first{names}: {command_line('docker node promote', workers[0])}"]
    else:
        steps = ["add another manager first: docker swarm join-token manager"]
    if down:
        steps.append(f"bring back {listing(down, 3)} first")
    return tuple(steps)


def _change(before: ManagerCounts, after: ManagerCounts, action: str, precautions: tuple[str, ...]) -> QuorumChange:
    lost = before.has_quorum and not after.has_quorum
    if after.managers == 0:
        message = f"No manager would be left after {action}: the swarm would be lost."
    elif lost:
        message = (
            f"The swarm would lose its quorum after {action}: {after}. Tasks keep running, but nothing can be changed."
        )
    elif after == before:
        message = f"Managers unchanged: {after}."
    else:
        message = f"Now: {before}. Afterwards: {after}."
    return QuorumChange(before, after, lost, message, _alternatives(before, after, lost, precautions))


def _alternatives(
    before: ManagerCounts, after: ManagerCounts, lost: bool, precautions: tuple[str, ...]
) -> tuple[str, ...]:
    if lost or after.managers == 0:
        return precautions
    if after.managers % 2 == 0 and after.managers != before.managers:
        return (
            f"{after.managers} managers are no more fault-tolerant than {after.managers - 1}: an odd number is better",
        )
    return ()
