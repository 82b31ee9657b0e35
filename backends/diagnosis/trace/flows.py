"""Checks the flows that the application already has. They can be broken although a new connection works."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.trace.pair import Pair, in_namespace
from backends.nodes.probe.responses import Socket
from backends.util.wording import plural, with_port

_NEW_FLOWS_WORK = "new flows work; a client that keeps its source port does not"


def open_sockets(pair: Pair) -> list[Socket]:
    """Returns the connections that the source's processes have to the traced port, at any address."""
    inside, wanted = pair.view.containers.get(pair.a.id), (pair.evidence.protocol, pair.port, "open")
    sockets = inside.sockets if inside is not None else ()
    return [one for one in sockets if one.process and (one.protocol, one.remote_port, one.state) == wanted]


def broken_flows(pair: Pair) -> Iterator[NetworkFault]:
    """Yields the source's own flows that a restart of the source would repair."""
    cause, fix, name = FaultCause.STALE_CONNECTION, pair.restart(pair.a), pair.a.name
    for socket in open_sockets(pair) if pair.works else ():
        if socket.stalled and socket.remote in (pair.address, *pair.virtual):
            held = f"{plural(socket.stalled, 'connection')} to {with_port(socket.remote, pair.port)}"
            message = f"New connections work, but {socket.process} in {name} keeps retransmitting on {held}."
            why = "a NAT, firewall or load balancer may have lost its state, or a rule may match its data"
            yield pair.fault(cause, message, why, "after an outage, it may recover within 2 minutes", fix=fix)
    yield from balanced_flows(pair, blocking=True)


def balanced_flows(pair: Pair, *, blocking: bool) -> Iterator[NetworkFault]:
    """Yields the UDP flows that a load balancer mishandles: those known to block the source, or the others."""
    cause, service = FaultCause.STALE_CONNECTION, pair.target.service
    end = pair.b if (in_mesh := bool(pair.evidence.mesh_backends())) else pair.a
    if end is None or service is None or (pair.target.is_replica and not in_mesh):
        return
    for (name, at), entries in pair.evidence.balanced.items():
        for source, destination, server in entries if name == end.name else ():
            is_own = source in _client_addresses(pair)
            if not (in_mesh or (is_own and destination in pair.virtual)):
                continue
            flow = f"UDP flow from {pair.a.name if is_own else 'another client'}"
            if blocking and not in_mesh and server not in pair.addresses:
                message = f"A {flow} to {destination} still goes to {server}, which {service.name} has left."
                yield pair.fault(cause, message, _NEW_FLOWS_WORK, fix=pair.restart(end))
            # IPVS still delivers such a flow, which is enough for a server that never replies.
            elif at != end.id and server == destination and blocking is (is_own and pair.works):
                message = f"A {flow} cannot get replies from {service.name}: its conntrack entry lacks NAT."
                why = "this happens to a flow that sends while the service has no running task"
                fix = in_namespace(pair, replace(end, id=at), _delete_entries(pair))
                yield pair.fault(cause, message, why, _NEW_FLOWS_WORK, fix=fix, node=fix.node)


def _client_addresses(pair: Pair) -> set[str]:
    return {pair.view.address(pair.a.node_id), *pair.evidence.all_addresses(pair.a)}


def _delete_entries(pair: Pair) -> Fix:
    return Fix.of(FixEffect.DELETE_CONNTRACK, "conntrack -D -p udp --dport", pair.port)


def stale_entries(pair: Pair, *, of_source: bool) -> Iterator[NetworkFault]:
    """Yields the conntrack entries that misdirect a UDP flow to a published port: the source's, or other clients'."""
    node = pair.view.nodes.get(pair.b.node_id) if pair.b is not None else None
    if pair.b is None or node is None or not (entries := pair.evidence.tracked.get(pair.b.node_id)):
        return
    evidence, name, in_mesh = pair.evidence, pair.node(pair.b), bool(pair.evidence.mesh_backends())
    live = {address for _, address, _ in node.held}
    sockets = evidence.sockets_on(pair.b.node_id, pair.port)
    backends = [one for one in pair.target.backends if one.node_id == pair.b.node_id and one.id in pair.view.containers]
    if backends and not in_mesh and all(one.local in ("0.0.0.0", "::") for one in sockets):
        live = {address for one in backends for address in evidence.all_addresses(one)}  # addresses are reused
    # Without NAT, docker-proxy serves the flow. dockerd itself only reserves the port.
    needs_nat = in_mesh or any(one.process == "dockerd" for one in sockets)
    clients, fix = _client_addresses(pair), _delete_entries(pair).on(name)
    for source, destination, server in entries:
        is_stale = needs_nat if server == destination else server not in live
        if is_stale and destination == pair.address and (source in clients) is of_source:
            flow = f"a UDP flow from {source} to {server}"
            message = f"A conntrack entry on {name} still sends {flow}, which does not serve port {pair.port}."
            yield pair.fault(FaultCause.STALE_PORT_RULE, message, _NEW_FLOWS_WORK, fix=fix, node=name)
