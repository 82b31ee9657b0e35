"""Read-only checks of a machine before it joins the swarm."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

from backends.model import Node, Snapshot
from backends.model.access.names import reachable_address
from backends.nodes.cluster_api import Cluster, HostConnector, JoinTarget, Machine
from backends.nodes.swarm_ports import data_path_port, manager_port
from backends.operations.joining.checks import PreflightResults
from backends.operations.joining.machine import Facts, fetch_facts
from backends.operations.joining.ports import PortEnd, check_ports
from backends.util.errors import BackendError
from backends.util.wording import bracketed

#: Maximum number of nodes whose ports are tested, managers first: a whole large swarm would take minutes.
MAX_NODES = 12


async def run_preflight(
    target: JoinTarget,
    cluster: Cluster,
    connector: HostConnector,
    on_update: Callable[[PreflightResults], None],
    *,
    again: bool = False,
) -> PreflightResults:
    """Checks whether a machine can join the swarm: SSH login, Docker engine, clock and ports.

    Calls ``on_update`` as each result arrives. Set ``again`` if the user asked for a retry: an SSH login that was
    rejected earlier is then tried again. Never raises ``BackendError``.
    """
    results = PreflightResults(login=target.login)

    def update(**values: object) -> None:
        nonlocal results
        results = replace(results, login=target.login, **values)  # type: ignore[arg-type]
        on_update(results)

    machine: Machine | None
    try:
        machine = await target.open(again=again)
    except BackendError as error:
        machine = await target.machine()
        if machine is None:
            update(problem=error)
            return results
        update(engine_problem=error)
    loop = asyncio.get_running_loop()
    try:
        started = loop.time()
        await machine.run("true", limit=15.0)
        update(rtt=loop.time() - started)
        if results.engine_problem is None:
            update(engine=await target.engine.info())
    except BackendError as error:
        if results.rtt is None:
            update(problem=error)
            return results
        update(engine_problem=error)
    snapshot = cluster.snapshot
    manager = connector.machine(snapshot.node_id)
    facts, manager_facts = await asyncio.gather(_facts(machine, manager_host(snapshot)), _facts(manager))
    ahead = None
    if facts is not None and facts.ahead is not None and manager_facts is not None and manager_facts.ahead is not None:
        ahead = facts.ahead - manager_facts.ahead
    update(facts=facts or Facts(), ahead=ahead)
    if results.engine is None:
        return results
    address = (facts.uplink if facts is not None else "") or reachable_address(target.login.rpartition("@")[2])
    candidate = PortEnd(target.login, address, machine, facts)
    ends = await asyncio.gather(*(_end(node, connector, manager_facts, snapshot) for node in nodes_to_try(snapshot)))
    others = sorted({*map(address_of, snapshot.nodes.values())} - {end.address for end in ends})
    update(ports=await check_ports(candidate, ends, data_port=data_path_port(snapshot), others=others))
    return results


def nodes_to_try(snapshot: Snapshot) -> tuple[Node, ...]:
    """Returns the swarm nodes to use for testing a new machine's ports before it joins the swarm.

    Picks up to ``MAX_NODES`` ready nodes. The node that dnet-tui is directly connected to comes first, then managers,
    then workers.
    """
    up = [node for node in snapshot.nodes.values() if node.state == "ready"]
    up.sort(key=lambda node: (node.id != snapshot.node_id, node.role != "manager", node.name))
    return tuple(up[:MAX_NODES])


def address_of(node: Node) -> str:
    """Returns the address at which other machines reach a node; empty if unknown."""
    manager = reachable_address(node.manager.address) if node.manager is not None else ""
    return manager or reachable_address(node.address)


def manager_host(snapshot: Snapshot) -> str:
    """Returns the address at which other machines reach the manager that dnet-tui is connected to; empty if unknown."""
    node = snapshot.nodes.get(snapshot.node_id)
    address = address_of(node) if node is not None else ""
    return address or (reachable_address(snapshot.engine.swarm.node_addr) if snapshot.engine is not None else "")


def join_address(snapshot: Snapshot) -> str:
    """Returns the ``host:port`` to pass to ``docker swarm join``; empty if unknown."""
    node = snapshot.nodes.get(snapshot.node_id)
    host = manager_host(snapshot)
    shown = bracketed(host)
    return f"{shown}:{manager_port(node)}" if host else ""


async def _end(node: Node, connector: HostConnector, manager_facts: Facts | None, snapshot: Snapshot) -> PortEnd:
    machine = connector.machine(node.id)
    manager = manager_port(node) if node.manager is not None else 0
    if isinstance(machine, str):
        return PortEnd(node.name, address_of(node), None, manager_port=manager, reason=machine)
    facts = manager_facts if node.id == snapshot.node_id else await _facts(machine)
    return PortEnd(node.name, address_of(node), machine, facts, manager)


async def _facts(machine: Machine | str, towards: str = "") -> Facts | None:
    try:
        return None if isinstance(machine, str) else await fetch_facts(machine, towards=towards)
    except BackendError:
        return None
