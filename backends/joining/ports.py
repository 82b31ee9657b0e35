"""Tests whether the swarm's ports are open between a joining machine and the existing nodes.

A temporary listener is started on each side, because a timeout proves nothing if nobody is listening. A test that
cannot run is reported as unknown, with the reason.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TypeVar

from backends.errors import BackendError
from backends.joining.machine import Facts, Machine
from backends.joining.probers import Prober, prober_on
from backends.model import Node

_Result = TypeVar("_Result")
#: Default manager port, and the gossip port of all nodes.
MANAGER_PORT, GOSSIP_PORT = 2377, 7946
#: Seconds that datagrams may take, and seconds between polls for them.
_DATAGRAM_TIMEOUT, _POLL_INTERVAL = 2.4, 0.3


class Reachability(StrEnum):
    """Result of a port test."""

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
class PortResults:
    """Results of testing the swarm ports between a machine that is about to join and the existing nodes.

    ``busy`` lists the swarm ports that are already in use on that machine.
    """

    probes: tuple[Probe, ...] = ()
    busy: tuple[int, ...] = ()


def manager_port(node: Node | None) -> int:
    """Returns the port of a manager's swarm API, or the default (2377) if it is unknown."""
    return node.manager.port if node is not None and node.manager is not None else MANAGER_PORT


async def check_ports(candidate: PortEnd, nodes: Sequence[PortEnd], *, data_port: int = 4789) -> PortResults:
    """Tests the swarm ports between ``candidate``, a machine about to join, and the swarm's ``nodes``.

    Both directions are tested, which takes up to ten seconds. Never raises ``BackendError``.
    """
    ends = [candidate, *nodes]
    probers = await asyncio.gather(*(_prober(end) for end in ends))
    try:
        return await _run_checks(candidate, nodes, probers[0], probers[1:], data_port)
    except BackendError as error:
        return PortResults(tuple(_unknown(nodes, data_port, str(error).rstrip("."))))
    finally:
        await asyncio.gather(*(prober.close() for prober in probers), return_exceptions=True)


async def _prober(end: PortEnd) -> Prober:
    if end.machine is None:
        return Prober(end.reason or "cannot run commands there")
    return await prober_on(end.machine, end.facts)


async def _run_checks(
    candidate: PortEnd, nodes: Sequence[PortEnd], own: Prober, others: Sequence[Prober], data_port: int
) -> PortResults:
    nonce = f"dnet-{secrets.token_hex(6)}"
    tcp, udp = (MANAGER_PORT, GOSSIP_PORT), (GOSSIP_PORT, data_port)
    listening = await own.listen(nonce, tcp=tcp, udp=udp)
    listening_at = [await _listen_udp(other, nonce, udp) for other in others]
    out = [(node.address, port) for node in nodes for port in _tcp_ports(node) if node.address]
    inward = [(candidate.address, port) for port in tcp]
    connected, *inbound_results = await asyncio.gather(
        _or_default(own.connect(out), {}), *(_or_default(other.connect(inward), {}) for other in others)
    )
    udp_outbound = [(node.address, port) for node in nodes for port in udp if node.address]
    udp_inbound = [(candidate.address, port) for port in udp]
    outward = f"{nonce}|out"
    marks = [f"{nonce}|{number}" for number in range(len(nodes))]
    arrived: frozenset[tuple[int, str]] = frozenset()
    arrived_at: list[frozenset[tuple[int, str]]] = [frozenset() for _ in nodes]
    for attempt in range(int(_DATAGRAM_TIMEOUT / _POLL_INTERVAL)):
        if attempt % 4 == 0:
            await asyncio.gather(
                _or_default(own.send(udp_outbound, outward), None),
                *(_or_default(other.send(udp_inbound, mark), None) for other, mark in zip(others, marks, strict=True)),
            )
        await asyncio.sleep(_POLL_INTERVAL)
        arrived, *arrived_at = await asyncio.gather(
            *(_or_default(end.received(), frozenset()) for end in (own, *others))
        )
        if len(arrived) >= len(udp) * len(nodes) and all(len(datagrams) >= len(udp) for datagrams in arrived_at):
            break
    probes: list[Probe] = []
    for node, other, mark, node_listening, tcp_results, received in zip(
        nodes, others, marks, listening_at, inbound_results, arrived_at, strict=True
    ):
        for port in _tcp_ports(node):
            probes.append(_out_tcp(node, port, connected.get((node.address, port)), own))
        for port in tcp:
            result = tcp_results.get((candidate.address, port))
            probes.append(_in_tcp(node, port, result, listening["tcp"].get(port, ""), other))
        for port in udp:
            probes.append(_udp(node, port, False, (port, outward) in received, node_listening.get(port, ""), own))
            was_received = (port, mark) in arrived
            probes.append(_udp(node, port, True, was_received, listening["udp"].get(port, ""), other))
    busy = tuple(port for port in tcp if "in use" in listening["tcp"].get(port, ""))
    return PortResults(tuple(probes), busy)


def _tcp_ports(node: PortEnd) -> tuple[int, ...]:
    return (node.manager_port, GOSSIP_PORT) if node.manager_port else (GOSSIP_PORT,)


def _out_tcp(node: PortEnd, port: int, result: str | None, own: Prober) -> Probe:
    if result is None:
        reason = own.problem or "its address is unknown"
        return Probe(node.name, port, "tcp", False, Reachability.UNKNOWN, reason)
    if result in ("open", "ours"):
        return Probe(node.name, port, "tcp", False, Reachability.YES)
    note = {"refused": "refused", "timed out": "no response within 3 s"}.get(result, result)
    return Probe(node.name, port, "tcp", False, Reachability.NO, note)


def _in_tcp(node: PortEnd, port: int, result: str | None, listening: str, other: Prober) -> Probe:
    if result is None:
        return Probe(node.name, port, "tcp", True, Reachability.UNKNOWN, other.problem or "not attempted")
    if result in ("open", "ours"):
        return Probe(node.name, port, "tcp", True, Reachability.YES)
    if result == "refused" and listening != "ok":
        return Probe(
            node.name, port, "tcp", True, Reachability.UNKNOWN, listening or "no test listener could be started"
        )
    note = {"refused": "refused although a process is listening there", "timed out": "no response within 3 s"}.get(
        result, result
    )
    return Probe(node.name, port, "tcp", True, Reachability.NO, note)


def _udp(node: PortEnd, port: int, inbound: bool, received: bool, listening: str, sender: Prober) -> Probe:
    if received:
        return Probe(node.name, port, "udp", inbound, Reachability.YES)
    if sender.problem:
        return Probe(node.name, port, "udp", inbound, Reachability.UNKNOWN, sender.problem)
    if listening != "ok":
        return Probe(node.name, port, "udp", inbound, Reachability.UNKNOWN, _listen_problem(listening, port))
    return Probe(node.name, port, "udp", inbound, Reachability.NO, "sent, but not received")


def _listen_problem(listening: str, port: int) -> str:
    if "in use" in listening:
        return f"{port}/udp is in use by the engine, so testing it requires root"
    return listening or "no test listener could be started"


def _unknown(nodes: Iterable[PortEnd], data_port: int, reason: str) -> Iterable[Probe]:
    for node in nodes:
        out = [(port, "tcp", False) for port in _tcp_ports(node)]
        back = [(port, "tcp", True) for port in (MANAGER_PORT, GOSSIP_PORT)]
        both = [(port, "udp", inward) for port in (GOSSIP_PORT, data_port) for inward in (False, True)]
        for port, protocol, inward in (*out, *back, *both):
            yield Probe(node.name, port, protocol, inward, Reachability.UNKNOWN, reason)


async def _listen_udp(prober: Prober, nonce: str, udp: Sequence[int]) -> dict[int, str]:
    try:
        return (await prober.listen(nonce, udp=udp))["udp"]
    except BackendError as error:
        return dict.fromkeys(udp, str(error).rstrip("."))


async def _or_default(work: Awaitable[_Result], default: _Result) -> _Result:
    """Awaits ``work`` and returns its result, or ``default`` if it raises ``BackendError``."""
    try:
        return await work
    except BackendError:
        return default
