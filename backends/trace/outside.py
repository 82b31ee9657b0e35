"""Connectivity checks for a destination that is a node or a host outside the swarm."""

from __future__ import annotations

import re
from collections.abc import Callable
from ipaddress import ip_address

from backends.access.names import is_address
from backends.change.network.subnets import read
from backends.faults.fault import FaultCause, NetworkFault
from backends.faults.node import delete_rule, rules
from backends.model import Kind
from backends.quoting import command_line
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from backends.state.wording import listing
from backends.trace import client, target
from backends.trace.evidence import MESH, SMALL, Evidence
from backends.trace.names import NAME
from backends.trace.network import NETWORK
from backends.trace.pair import HopOutcome, Pair, failed, passed, unknown
from backends.trace.path import NODE, unreachable_node_fault
from backends.trace.report import PORT

PUBLISHED, FILTER, BALANCER = "published", "filter", "balancer"


def checks_for(evidence: Evidence) -> tuple[Callable[[Pair], HopOutcome], ...]:
    """Returns the checks (DNS, route, firewall, ...) for a connection to a node or an external host."""
    if evidence.target.host:
        return (_name, _route, _firewall, _port, client.check)
    if evidence.target.is_node:
        return (_node, _route, _published, _firewall, _balancer, _port, _listener)
    return ()


def _target_node(pair: Pair) -> str:
    return pair.node(pair.b) if pair.b is not None else pair.target.name


def _address(pair: Pair) -> str:
    if not pair.target.host:
        return pair.address
    answer = pair.evidence.lookups.get((pair.a.name, pair.target.host))
    return answer.addresses[0] if answer is not None and answer.addresses else pair.target.host


def _connect_result(pair: Pair) -> str:
    """Returns the result of the test connection to ``pair.port``, such as ``open`` or ``refused``.

    Returns an empty string if the port was not tested.
    """
    attempt = pair.evidence.connected.get((pair.a.name, _address(pair), pair.port))
    return attempt.result if attempt is not None else ""


def _name(pair: Pair) -> HopOutcome:
    host, answer = pair.target.host, pair.evidence.lookups.get((pair.a.name, pair.target.host))
    if is_address(host):
        return passed(NAME, "not needed: reached by IP address")
    if answer is None:
        return unknown(NAME, "the DNS lookup could not be run from the source")
    if answer.addresses:
        return passed(NAME, f"{host} → {listing(answer.addresses)}, from {answer.by}", ms=answer.ms)
    inside = pair.view.containers.get(pair.a.id)
    if inside is not None and not inside.outside:
        return unknown(NAME, f"{host}: {answer.result}, since it has no default route")
    node = pair.node(pair.a)
    if answer.result == "no such name":
        message = f"{host} does not resolve, either in the swarm or on the DNS servers of {node}."
        return pair.fail(NAME, FaultCause.NAME_NOT_FOUND, message, "", "", f"queried {answer.by or 'Docker'}")
    message = f"No DNS server responds to {pair.a.name} for {host}: {answer.result}."
    fix, hint = "docker service update --dns-add ADDRESS", f"Docker forwards queries to the DNS servers of {node}"
    return pair.fail(NAME, FaultCause.DNS_BROKEN, message, fix, "", hint, node=node)


def _route(pair: Pair) -> HopOutcome:
    """Checks that the source container can route packets to an address outside its Docker networks."""
    address = _address(pair)
    route, inside = pair.evidence.routes.get((pair.a.name, address)), pair.view.containers.get(pair.a.id)
    if not pair.a.id:
        return passed(NETWORK, f"{pair.a.name} connects directly")
    if inside is None or (route is None and not is_address(address)):
        return unknown(NETWORK, "not tested: the source could not be inspected, or the target has no IP address")
    networks = [one for id in pair.a.addresses if (one := pair.snapshot.networks.get(id)) is not None]
    for network in networks if is_address(address) else ():
        for text in network.subnets:
            if (subnet := read(text)) is not None and ip_address(address) in subnet:
                message = (
                    f"{address} is in the subnet of {network.name}, {text}: packets to it never leave that network."
                )
                fix = command_line(
                    "docker network create -d", network.driver, "--subnet", "ANOTHER", f"{network.name}-2"
                )
                return pair.fail(NETWORK, FaultCause.SUBNET_OVERLAP, message, fix)
    if not inside.outside:
        names = [one.name for one in networks]
        message = f"{pair.a.name} is only on internal networks, which have no outside access."
        source = pair.evidence.source.service
        fix = command_line("docker service update --network-add NETWORK", source.name) if source is not None else ""
        return pair.fail(NETWORK, FaultCause.INTERNAL_NETWORK, message, fix, "", f"it is on {listing(names)}")
    way = f"via {route.interface}, {route.gateway or 'directly'}" if route is not None else "it has a default route"
    return passed(NETWORK, way)


def _node(pair: Pair) -> HopOutcome:
    name = _target_node(pair)
    if down := unreachable_node_fault(pair) or pair.known_fault(FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG):
        return failed(NODE, down)
    return passed(NODE, f"{name} is up, {pair.address}")


def _publications(pair: Pair) -> list[PublishedAt]:
    assert pair.b is not None
    return [
        port
        for port in relations(pair.snapshot).ports
        if port.port == pair.port
        and port.protocol == pair.evidence.protocol
        and (pair.b.node_id in port.node_ids or (port.mode == "ingress" and not port.node_ids))
    ]


def _published(pair: Pair) -> HopOutcome:
    if not pair.port:
        return passed(PUBLISHED, "no port given")
    for fault in pair.known_faults(FaultCause.PORT_CLASH, FaultCause.STALE_PORT_RULE):
        wrong = fault.cause is FaultCause.PORT_CLASH or _connect_result(pair) != "open"
        if wrong and fault.where.node == _target_node(pair) and re.search(rf"port {pair.port}\b", fault.message):
            return failed(PUBLISHED, fault)
    bound_to, node = _own_listeners(pair), _target_node(pair)
    if _connect_result(pair) not in ("", "open") and bound_to and not bound_to & {"0.0.0.0", "::", pair.address}:
        message = f"Port {pair.port} on {node} is bound only to {listing(sorted(bound_to))}, not to {pair.address}."
        hint = "a port published as 127.0.0.1:PORT:PORT is local to the node; PORT:PORT is reachable from outside"
        return pair.fail(PUBLISHED, FaultCause.LISTENS_ON_LOOPBACK, message, "", "", hint, node=node)
    publications = _publications(pair)
    if publications:
        publication = publications[0]
        how = "through the routing mesh" if publication.mode == "ingress" else "on this node"
        return passed(PUBLISHED, f"{publication.name} publishes {publication.port} → {publication.target} {how}")
    if _connect_result(pair) == "open" or bound_to:
        return passed(PUBLISHED, f"a process on {node} itself listens on port {pair.port}")
    if pair.target.key is not None and pair.target.key.kind is not Kind.NODE:
        message = f"Nothing listens on port {pair.port} on {node}; {pair.target.name} uses the host network."
        return pair.fail(PUBLISHED, FaultCause.NOT_LISTENING, message, node=node)
    message = f"Port {pair.port} is not published on {node}"
    if similar := next((one for one in relations(pair.snapshot).ports if pair.port in (one.target, one.port)), None):
        message += f"; {similar.name} publishes container port {similar.target} as port {similar.port}"
        message += f" on {listing([pair.view.name(id) for id in similar.node_ids])}" if similar.node_ids else ""
    fix = command_line("docker service update --publish-add", pair.port, "SERVICE")
    return pair.fail(PUBLISHED, FaultCause.PORT_NOT_PUBLISHED, f"{message}.", fix, node=node)


def _own_listeners(pair: Pair) -> set[str]:
    """Returns the addresses on which the destination node itself, not a container, listens on ``pair.port``."""
    node = pair.view.nodes.get(pair.b.node_id) if pair.b is not None else None
    wanted = (pair.port, pair.evidence.protocol)
    return {one.local for one in (node.sockets if node is not None else ()) if (one.port, one.protocol) == wanted}


def _firewall(pair: Pair) -> HopOutcome:
    """Checks whether a firewall on the source or destination node blocks the connection being tested.

    Passes immediately if a test connection to the destination port succeeded.
    """
    if _connect_result(pair) == "open":
        return passed(FILTER, "traffic allowed")
    causes = [FaultCause.DOCKER_RULES_LOST, FaultCause.INTERFACE_TAKEN_OVER]
    if pair.a.id or not pair.target.host:
        causes.append(FaultCause.FORWARDING_OFF)
    if known := pair.known_fault(*causes):
        return failed(FILTER, known)
    for endpoint in (pair.b, pair.a):
        if endpoint is not None and (fault := dropped(pair, endpoint.node_id)):
            return failed(FILTER, fault)
    missing = [one.node_id for one in (pair.a, pair.b) if one is not None and one.node_id not in pair.view.nodes]
    if missing:
        return unknown(FILTER, f"could not be read on {pair.view.name(missing[0])}")
    return passed(FILTER, "no rule drops this port")


def dropped(pair: Pair, node_id: str) -> NetworkFault | None:
    """Reports a firewall rule on the node that dropped or rejected packets during a connectivity test.

    Only packets to the tested port count. Returns ``None`` if there is no such rule.
    """
    node, after = pair.view.nodes.get(node_id), pair.evidence.rules.get(node_id)
    before = {
        (table, chain, rest): count for table, count, chain, rest in rules(node.rules if node is not None else ())
    }
    for table, count, chain, rest in rules(after.rules if after is not None else ()):
        packets = count - before.get((table, chain, rest), 0)
        drops = "-j DROP" in rest or "-j REJECT" in rest
        subjects = (f"--dport {pair.port} ", f"--ctorigdstport {pair.port} ", f"-d {_address(pair)}/32 ")
        matches = any(subject in rest for subject in subjects)
        if drops and packets and (matches or (chain == "DOCKER-USER" and "dport" not in rest)):
            name = pair.view.name(node_id)
            message = f"A firewall rule on {name} {'drops' if 'DROP' in rest else 'rejects'} port {pair.port}."
            detail = f"{packets} packets matched it during the test"
            return pair.fault(FaultCause.FIREWALL, message, delete_rule(table, chain, rest), name, detail, node=name)
    return None


def _balancer(pair: Pair) -> HopOutcome:
    """Checks the routing mesh for a port that is published on every node."""
    publications = [one for one in _publications(pair) if one.mode == "ingress"]
    if not publications:
        return passed(BALANCER, "not needed")
    if _connect_result(pair) == "open":
        return passed(BALANCER, f"forwards to the tasks of {publications[0].name}")
    causes = (
        FaultCause.KERNEL_MODULE,
        FaultCause.VIP_FORWARDING,
        FaultCause.VIP_WITHOUT_TASKS,
        FaultCause.STALE_ENDPOINT,
        FaultCause.PORT_CLASH,
    )
    if known := pair.known_fault(*causes):
        return failed(BALANCER, known)
    if pair.b is None or not any(node == pair.b.node_id for node, _ in pair.view.balancers):
        return unknown(BALANCER, f"could not be read on {_target_node(pair)}")
    return passed(BALANCER, f"has the tasks of {publications[0].name} as backends")


def _port(pair: Pair) -> HopOutcome:
    result = _connect_result(pair)
    where = f"{_address(pair)}:{pair.port}"
    if not pair.port:
        ping = pair.evidence.ping(pair.a, _address(pair))
        if ping is not None and ping.result == "ok":
            return passed(PORT, f"{_address(pair)} responds to ping; no port given", ms=ping.ms)
        return unknown(PORT, "no port given, and it does not respond to ping")
    if result == "open":
        return passed(PORT, f"{where} responds")
    if not result:
        return unknown(PORT, "could not be tested")
    if pair.target.backends:
        return unknown(PORT, f"{where}: {result}; see 'listener' below")
    if pair.evidence.protocol == "udp" and result == "timed out":
        return unknown(PORT, f"{where} does not respond, which is common for UDP services given an empty packet")
    if result == "refused":
        message = f"{where} refuses connections: nothing listens there, or a firewall rejects them."
        return pair.fail(PORT, FaultCause.NOT_LISTENING, message)
    if pair.b is not None and (fault := dropped(pair, pair.b.node_id)):
        return failed(PORT, fault)
    return pair.fail(
        PORT, FaultCause.NO_ANSWER, f"{where} does not respond: {result}.", "", "", "no local rule drops it"
    )


def _listener(pair: Pair) -> HopOutcome:
    """Checks that the tasks behind a published port are running, listening and reachable over the routing mesh."""
    backends = pair.target.backends
    publication = next(iter(_publications(pair)), None)
    if publication is None or _connect_result(pair) == "open":
        return passed(target.LISTENER, "responds")
    service = pair.snapshot.services.get(publication.service_id)
    inner = [Pair(pair.evidence, pair.a, one, publication.target, pair.passive_faults) for one in backends]
    if not inner and service is not None:
        message = f"{service.name} has no running task behind port {pair.port}."
        fix = command_line("docker service scale", f"{service.name}=1")
        return pair.fail(target.LISTENER, FaultCause.NO_RUNNING_TASK, message, fix)
    for backend_pair in inner:
        hop, fault = target.check_listener(backend_pair)
        if fault is not None:
            return hop, fault
    if fault := _over_mesh(pair):
        return failed(target.LISTENER, fault)
    message = (
        f"Port {pair.port} on {_target_node(pair)} does not respond, "
        f"although {publication.name} is listening on the target port."
    )
    return pair.fail(target.LISTENER, FaultCause.NO_ANSWER, message)


def _over_mesh(pair: Pair) -> NetworkFault | None:
    """Returns the problem, if any, that stops the routing mesh from forwarding a connection.

    The client connects to a published port on one node. This checks the network paths from that node to the nodes that
    run the service's tasks.
    """
    causes = (FaultCause.GOSSIP_BLOCKED, FaultCause.STALE_FORWARDING, FaultCause.STALE_NEIGHBOUR)
    nodes = {_target_node(pair), *(pair.view.name(one.node_id) for one in pair.target.backends)}
    for fault in pair.passive_faults:
        if fault.cause in causes and {fault.where.source, fault.where.target} <= nodes:
            return fault
    for backend in pair.target.backends:
        pings = (pair.evidence.pinged.get((MESH + _target_node(pair), a, SMALL)) for a in backend.addresses.values())
        ping = next(filter(None, pings), None)
        if ping is not None and ping.result == "timed out" and pair.b is not None and backend.node_id != pair.b.node_id:
            backend_node = pair.view.name(backend.node_id)
            return pair.blocked(
                pair.b.node_id,
                backend.node_id,
                (f"{pair.view.data_port} udp",),
                f"{_target_node(pair)} cannot reach {backend.name} on {backend_node}, "
                f"to which it forwards port {pair.port}.",
                f"{backend.name} does not respond at its ingress network address, {ping.host}",
            )
    return None
