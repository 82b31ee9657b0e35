"""Computes the health of tasks, nodes, networks, containers and the manager quorum.

Each result has a state, such as ``running`` or ``failed``, and a reason. All tables in the UI use the same state names.
The function ``severity`` determines the colour of each state.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Container, LinkState, Network, Node, Snapshot
from backends.state.addresses import AddressUse
from backends.state.severity import Severity, severity

if TYPE_CHECKING:
    from backends.model.access.status import NodeAccessStatus


class Health(Struct, frozen=True):
    """An object's state, such as ``running`` or ``failed``, with its severity and an optional reason."""

    state: str
    severity: Severity
    reason: str = ""
    brief: str = ""
    """``reason`` without its consequence."""


def _health(state: str, reason: str = "", consequence: str = "") -> Health:
    return Health(state, severity(state), f"{reason}; {consequence}" if consequence else reason, reason)


def node_health(node: Node) -> Health:
    """Returns a node's health.

    The state is ``ready``, ``down``, ``unknown``, ``degraded`` (a manager that Raft cannot reach), ``drained`` or
    ``paused``. The reason is the swarm's own message, if there is one.
    """
    if node.state == "down":
        return _health("down", node.message or "its engine does not respond to the managers")
    if node.state != "ready":
        return _health("unknown", node.message or "the managers have had no heartbeat from it")
    if node.manager is not None and node.manager.reachability == "unreachable":
        return _health("degraded", "the other managers cannot reach it")
    if node.availability == "drain":
        return _health("drained", "accepts no tasks; existing tasks were moved")
    if node.availability == "pause":
        return _health("paused", "accepts no new tasks; existing tasks keep running")
    return _health("ready")


_CONTAINER_STATES = {
    "created": "starting",
    "running": "running",
    "paused": "paused",
    "restarting": "starting",
    "removing": "updating",
    "dead": "failed",
}


def container_health(container: Container) -> Health:
    """Returns a container's health.

    The state is one of ``running``, ``healthy``, ``starting``, ``paused``, ``complete``, ``failed``, ``failing``,
    ``shutdown``, ``updating`` or ``unknown``. An exit caused by SIGTERM or SIGKILL counts as ``shutdown``, because
    Swarm stops tasks with these signals.
    """
    if container.state == "running":
        if container.health == "unhealthy":
            return _health("failing", "its health check is failing")
        if container.health in ("healthy", "starting"):
            return _health(container.health)
        return _health("running")
    if container.state == "exited":
        code = container.exit_code
        if code in (137, 143):
            return _health("shutdown", f"exit {code}")
        if code:
            return _health("failed", f"exit {code}")
        return _health("complete", "" if code is None else "exit 0")
    return _health(_CONTAINER_STATES.get(container.state, "unknown"))


def network_health(network: Network, use: AddressUse) -> Health:
    """Returns a network's health.

    The state is ``ready``, ``filling`` (less than 10% of the addresses, or fewer than four, are free) or ``failing``
    (no address is free, or an overlay was never assigned a subnet).
    """
    # If Swarm failed to allocate a network, the network's driver is empty too.
    if network.is_swarm and network.driver in ("overlay", "") and not network.config_only and not network.subnets:
        return _health(
            "failing",
            "no subnet was allocated (subnet overlap, or address pools exhausted)",
            "tasks on this network cannot start",
        )
    free, size = use.free, use.size
    if free is None or size is None:
        return _health("ready")
    base = f"{use.used} of {size} addresses used in {use.subnet}"
    if free == 0 and size > 0:
        return _health("failing", base, "no room for more tasks")
    if free < 4 or free * 10 < size:
        return _health("filling", base, f"{free} more {'fits' if free == 1 else 'fit'}")
    return _health("ready")


class Quorum(Struct, frozen=True):
    """Whether the managers have quorum, and how many more of them may fail."""

    managers: int
    reachable: int
    needed: int
    """Number of managers that must be reachable for a quorum."""
    leader: Node | None
    held: bool
    """True if the swarm is believed to have a leader."""
    problem: str = ""
    """The engine's error message if the swarm has no leader or is locked."""

    @property
    def survives(self) -> int:
        """Number of additional manager failures that the swarm can tolerate without losing quorum."""
        return max(0, self.reachable - self.needed) if self.held else 0

    @property
    def state(self) -> str:
        """``healthy``, ``degraded`` (a manager is missing), ``failed`` (no quorum) or ``unknown`` (no data)."""
        if not self.managers:
            return "unknown"
        if not self.held:
            return "failed"
        return "healthy" if self.reachable == self.managers else "degraded"


def quorum(snapshot: Snapshot) -> Quorum:
    """Returns the quorum status as seen by the connected engine.

    If the swarm has no leader, the nodes' reported states are out of date. At most half of the managers are then
    counted as reachable.
    """
    membership = snapshot.engine.swarm if snapshot.engine else None
    managers = [n for n in snapshot.nodes.values() if n.manager is not None or n.role == "manager"]
    leader = next((n for n in managers if n.is_leader), None)
    count = len(managers) or (membership.managers if membership else 0)
    reachable = sum(1 for n in managers if n.manager is not None and n.manager.reachability == "reachable")
    problem = membership.error if membership else ""
    if membership is None or not membership.control_available:
        return Quorum(count, reachable, count // 2 + 1, leader, False, problem)
    if not managers:
        reachable = count if not problem else 1
    held = not problem and (leader is not None or not managers)
    if problem:
        # Without a quorum, fewer than a majority respond, whatever their last known state.
        reachable = min(max(reachable, 1), count // 2)
    return Quorum(count, reachable, count // 2 + 1, leader if held else None, held, problem)


def skip_reason(node: Node, snapshot: Snapshot, access: NodeAccessStatus | None = None) -> str:
    """Returns why dnet-tui cannot query a node's Docker engine, such as ``it is down``; empty if it can.

    Only ``access`` tells why a login waits for the user.
    """
    if node.id == snapshot.node_id:
        return ""
    if node.state == "down":
        return "it is down"
    link = snapshot.links.get(node.id)
    if link is not None and link.state is LinkState.LIVE:
        return ""
    if access is not None and access.blocker is not None:
        return access.blocker.reason
    if link is None:
        return "its engine is not connected"
    reason = link.problem.removeprefix(f"{node.name}: ").rstrip(".") or "no response yet"
    return reason if reason[:2].isupper() else reason[:1].lower() + reason[1:]
