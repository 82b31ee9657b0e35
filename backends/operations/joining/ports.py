"""Tests whether the swarm's ports are open between a joining machine and the existing nodes.

A temporary listener is started on each side, because a timeout proves nothing if nobody is listening. A test that
cannot run is reported as unknown, with the reason.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import chain, product

from backends.diagnosis.firewall.commands import admit, swarm_opening
from backends.diagnosis.firewall.decide import Decision, FirewallOutcome
from backends.diagnosis.firewall.peers import decide_peers
from backends.diagnosis.fix import Fix
from backends.model.access.names import is_address
from backends.nodes.cluster_api import Machine
from backends.nodes.node_program import NodeProgram
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import GOSSIP_PORT as GOSSIP_PORT
from backends.nodes.swarm_ports import MANAGER_PORT, PortCheck, PortTester, run_checks, split_port, tcp_ports, udp_ports
from backends.operations.joining.machine import Facts
from backends.operations.joining.probers import read_network, start_tester, stop
from backends.util.errors import BackendError

#: Timeout in seconds for a TCP connection attempt or a UDP datagram.
_TIMEOUT = 3.0
#: Key of the joining machine in a ``PortCheck``. An existing node's key is its index in the list of nodes.
_NEW = "new"


class Reachability(StrEnum):
    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Probe:
    """Test of one port, in one direction, between a swarm node and a machine that is about to join."""

    node: str
    port: int
    protocol: str
    """``tcp`` or ``udp``."""
    inbound: bool
    """True if the node connects to the joining machine; false for the opposite direction."""
    result: Reachability
    note: str = ""
    """Reason for a failed or unknown result."""


@dataclass(frozen=True, slots=True)
class PortEnd:
    """One side of a port test: either the joining machine or an existing swarm node."""

    name: str
    address: str
    machine: Machine | None
    facts: Facts | None = None
    manager_port: int = 0
    """The node's swarm management port, usually 2377; 0 for a worker."""
    reason: str = ""
    """Why no commands can be run on this host; relevant only if ``machine`` is ``None``."""


@dataclass(frozen=True, slots=True)
class PortFix:
    """The commands that open a port in one machine's firewall."""

    port: int
    protocol: str
    command: str
    node: str = ""
    """Name of the swarm node on which to run the commands; empty if they are for the joining machine."""


@dataclass(frozen=True, slots=True)
class PortResults:
    """Results of testing the swarm ports between a machine that is about to join and the existing nodes.

    ``busy`` lists the swarm ports that are already in use on that machine.
    """

    probes: tuple[Probe, ...] = ()
    busy: tuple[int, ...] = ()
    fixes: tuple[PortFix, ...] = ()
    """Firewall commands that open the blocked ports. Those for the joining machine come first."""


async def check_ports(
    candidate: PortEnd, nodes: Sequence[PortEnd], *, data_port: int = 4789, others: Sequence[str] = ()
) -> PortResults:
    """Tests the swarm ports between ``candidate``, a machine about to join, and the swarm's ``nodes``.

    Both directions are tested, which takes up to ten seconds. ``others`` are the addresses of the remaining, untested
    nodes; the suggested firewall rules allow those too. Never raises ``BackendError``.
    """
    ends = {_NEW: candidate} | {str(number): node for number, node in enumerate(nodes)}
    checks: list[PortCheck] = []
    for key, node in list(ends.items())[1:]:
        checks += [(_NEW, key, port) for port in tcp_ports(node.manager_port)]
        checks += [(key, _NEW, port) for port in tcp_ports(MANAGER_PORT)]
        checks += [(*path, port) for port in udp_ports(data_port) for path in ((_NEW, key), (key, _NEW))]
    programs: list[NodeProgram] = []
    try:
        testers = dict(zip(ends, await asyncio.gather(*(_tester(end, programs) for end in ends.values())), strict=True))
        closed = await _listen(testers[_NEW], (MANAGER_PORT, GOSSIP_PORT))
        addresses = {key: end.address for key, end in ends.items()}
        results, skipped = await run_checks(checks, testers, addresses, retry=True, limit=_TIMEOUT)
    finally:
        await asyncio.gather(*map(stop, programs), return_exceptions=True)

    def probe(check: PortCheck) -> Probe:
        inbound, (port, protocol), result = check[1] == _NEW, split_port(check[2]), results.get(check)
        reachability, note = Reachability.NO, result or ""
        if result is None:
            reachability, note = Reachability.UNKNOWN, skipped.get(check, "not attempted")
            if protocol == "udp" and "in use" in note:
                note = f"{port}/udp is in use by the engine, so testing it requires root"
        elif result == "ok":
            reachability, note = Reachability.YES, ""
        elif result == "lost":
            note = f"no response within {_TIMEOUT:g} s" if protocol == "tcp" else "sent, but not received"
        elif result == "refused" and inbound and port in closed:
            reachability, note = Reachability.UNKNOWN, closed[port]
        elif result == "refused" and inbound:
            note = "refused although a process is listening there"
        return Probe(ends[check[0] if inbound else check[1]].name, port, protocol, inbound, reachability, note)

    probes = tuple(map(probe, checks))
    failed = [check for check, test in zip(checks, probes, strict=True) if test.result is Reachability.NO]
    fixes = await asyncio.gather(*(_fixes(key, ends, failed, others) for key in ends))
    return PortResults(probes, tuple(port for port, why in closed.items() if "in use" in why), tuple(chain(*fixes)))


async def _fixes(
    key: str, ends: Mapping[str, PortEnd], failed: Sequence[PortCheck], others: Sequence[str]
) -> list[PortFix]:
    """Returns the firewall commands that open the blocked swarm ports on one host, ``ends[key]``.

    ``failed`` lists the port tests that failed. ``others`` holds the addresses of the untested nodes, which the joining
    machine's firewall must allow too.
    """
    end, fixes = ends[key], []
    names = dict.fromkeys(name for source, target, name in failed if key in (source, target))
    state = await read_network(end.machine) if names and end.machine is not None else None
    for name in names:
        sources = [ends[a].address for a, b, port in failed if (b, port) == (key, name)]
        targets = [ends[b].address for a, b, port in failed if (a, port) == (key, name)]
        sources, targets = (
            [peer for peer in (*peers, *(others if peers and key == _NEW else ())) if is_address(peer)]
            for peers in (sources, targets)
        )
        decision = Decision(FirewallOutcome.UNKNOWN)
        if state is not None:
            decision = decide_peers(state, end.address, product(sources, [name]), product(targets, [name]))
        command, manager = decision.fix, end.facts.firewall if end.facts is not None else ""
        if decision.outcome is FirewallOutcome.UNKNOWN and (manager or key == _NEW):
            command = Fix.chain(*(admit(manager, swarm_opening(name, source)) for source in sources))
        if command:
            fixes.append(PortFix(*split_port(name), str(command), "" if key == _NEW else end.name))
    return fixes


async def _tester(end: PortEnd, programs: list[NodeProgram]) -> PortTester:
    if end.machine is None:
        return PortTester(problem=end.reason or "cannot run commands there")
    return await start_tester(end.machine, end.facts.bash if end.facts is not None else "", programs)


async def _listen(tester: PortTester, ports: Sequence[int]) -> dict[int, str]:
    """Starts listening on TCP ports for a port test. Returns an error message for each port where that failed."""
    try:
        return (await tester.request(responses.ListenResults, "listen", ports=ports)).problems
    except BackendError as error:
        return dict.fromkeys(ports, str(error).rstrip("."))
