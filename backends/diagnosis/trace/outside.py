"""Connectivity checks for a destination that is a node or a host outside the swarm."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_address
from itertools import chain

from backends.diagnosis.faults.causes import CauseGroup, FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace import attachments, bindings, client, flows, target
from backends.diagnosis.trace.evidence import Evidence, mesh_of
from backends.diagnosis.trace.names import NAME, unreadable_settings
from backends.diagnosis.trace.network import NETWORK, macvlan_host
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, passed, unknown
from backends.diagnosis.trace.path import NODE, check_size, unreachable_node_fault
from backends.diagnosis.trace.queries import blocked_query, silent_servers
from backends.diagnosis.trace.report import PORT, HopResult
from backends.model import Kind
from backends.model.access.names import is_address
from backends.model.network import LAN_DRIVERS
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from backends.util.wording import listing

PUBLISHED, FILTER, BALANCER = "published", "filter", "balancer"
_FIREWALL_CAUSES = (FaultCause.FIREWALL, FaultCause.DOCKER_RULES_LOST)


def checks_for(evidence: Evidence) -> tuple[Callable[[Pair], HopOutcome], ...]:
    """Returns the checks (DNS, route, firewall, ...) for a connection to a node or an external host."""
    if evidence.target.host:
        return (_name, _route, _firewall, _host_port, check_size, client.check)
    if evidence.target.is_node:
        return (_node, _route, _published, _firewall, _balancer, _port, check_size, _listener)
    return ()


def _target_node(pair: Pair) -> str:
    return pair.node(pair.b) if pair.b is not None else pair.target.name


def _connect_result(pair: Pair) -> str:
    """Returns the result of the test connection to ``pair.port``, such as ``open`` or ``refused``.

    Returns an empty string if the port was not tested.
    """
    return pair.connection.result if pair.connection is not None else ""


def _name(pair: Pair) -> HopOutcome:
    host, answer = pair.target.host, pair.evidence.lookups.get((pair.a.name, pair.target.host))
    if is_address(host):
        return passed(NAME, "not needed: reached by IP address")
    if answer is None:
        return unknown(NAME, "the DNS lookup could not be run from the source")
    if denied := unreadable_settings(pair, answer):
        return failed(NAME, denied)
    plain = pair.evidence.lookups.get((pair.a.name, f"{host}."))
    by_search = answer.by != "hosts" and answer.full not in ("", host)
    seen = f"{host}{f' (as {answer.full})' * by_search} → {listing(answer.addresses)}, from {answer.by}"
    if by_search and plain is not None and plain.addresses and set(plain.addresses).isdisjoint(answer.addresses):
        message = (
            f"In {pair.a.name}, a search domain turns {host} into {answer.full}, which resolves to a different address."
        )
        hint = f"use {host}. with the final dot, lower ndots, or remove that search domain"
        fault = pair.fault(FaultCause.FOREIGN_NAME, message, f"{host}. → {listing(plain.addresses)}", hint)
        return failed(NAME, fault, seen)
    if answer.addresses:
        return passed(NAME, seen, ms=answer.ms)
    inside = pair.view.containers.get(pair.a.id)
    if inside is not None and not inside.outside and "." in host:
        return unknown(NAME, f"{host}: {answer.result}, since it has no default route")
    if answer.result == "no such name":
        message = f"{host} does not resolve, either in the swarm or on the DNS servers that {pair.a.name} uses."
        return pair.fail(NAME, FaultCause.NAME_NOT_FOUND, message, f"queried {answer.by or 'Docker'}")
    return failed(NAME, blocked_query(pair, host) or silent_servers(pair, host, answer.result))


def _route(pair: Pair) -> HopOutcome:
    """Checks that the source container can route packets to an address outside its Docker networks."""
    address = pair.address
    route, inside = pair.evidence.routes.get((pair.a.name, address)), pair.view.containers.get(pair.a.id)
    if not pair.a.id:
        return passed(NETWORK, f"{pair.a.name} connects directly")
    if detached := attachments.fault(pair):
        return failed(NETWORK, detached)
    if inside is None or (route is None and not is_address(address)):
        return unknown(NETWORK, "not tested: the source could not be inspected, or the target has no IP address")
    networks = [one for id in pair.a.addresses if (one := pair.snapshot.networks.get(id)) is not None]
    is_local = pair.works or (pair.fate is not None and pair.fate.fault is None)
    own_node, lan = pair.view.nodes.get(pair.a.node_id), [one for one in networks if one.driver in LAN_DRIVERS]
    if not is_local and lan and own_node is not None and any(one.has_address(address) for one in own_node.interfaces):
        return macvlan_host(pair, lan[0])
    if not is_local and (overlap := attachments.covering_subnet(pair, address)):
        return failed(NETWORK, overlap)
    if (route.problem if route is not None else not inside.outside) and all(
        one.internal or one.ingress for one in networks
    ):
        names = [one.name for one in networks]
        message = f"{pair.a.name} is only on internal networks, which have no outside access."
        source = pair.evidence.source.service
        fix = (
            Fix.of(
                FixEffect.REPLACE_TASKS,
                "docker service update --network-add NETWORK",
                source.name,
                placeholders=("NETWORK",),
            )
            if source is not None
            else NO_FIX
        )
        return pair.fail(NETWORK, FaultCause.INTERNAL_NETWORK, message, f"it is on {listing(names)}", fix=fix)
    if route is not None and route.problem:
        return unknown(NETWORK, f"no route to {address}: {route.problem}")
    route_text = (
        f"via {route.interface}, {route.gateway or 'directly'}" if route is not None else "it has a default route"
    )
    return passed(NETWORK, route_text)


def _host_port(pair: Pair) -> HopOutcome:
    """Checks the connection to a host. For a node, that may be ``localhost``, where containers publish their ports."""
    hop, fault = target.check_port(pair)
    is_closed = fault is not None and fault.cause is FaultCause.NOT_LISTENING
    if is_closed and (unused := bindings.fault(pair, pair.a.node_id)):
        return failed(PORT, unused)
    return hop, fault


def _node(pair: Pair) -> HopOutcome:
    name = _target_node(pair)
    if down := unreachable_node_fault(pair) or pair.known_fault(FaultCause.NODE_DOWN, FaultCause.ENGINE_HUNG):
        return failed(NODE, down)
    if pair.b is not None and pair.b.node_id not in pair.view.nodes and not pair.works:
        return unknown(NODE, f"{name} could not be inspected")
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


def _is_about_port(pair: Pair, fault: NetworkFault) -> bool:
    is_same = fault.port == pair.port and fault.protocol in ("", pair.evidence.protocol)
    return is_same and fault.where.node == _target_node(pair)


def _published(pair: Pair) -> HopOutcome:
    if not pair.port:
        return passed(PUBLISHED, "no port given")
    for fault in pair.known_faults(FaultCause.PORT_CLASH, FaultCause.STALE_PORT_RULE):
        wrong = fault.cause is FaultCause.PORT_CLASH or _connect_result(pair) != "open"
        if wrong and _is_about_port(pair, fault):
            return failed(PUBLISHED, fault)
    bound_to, node = _own_listeners(pair), _target_node(pair)
    if pair.target.service is not None and not pair.target.backends and _publications(pair):
        bound_to = set()  # another program has the port, and may be why no task runs
    if (
        _connect_result(pair) == "refused"
        and bound_to
        and ":" in pair.address
        and not any(":" in one for one in bound_to)
    ):
        message = f"Port {pair.port} on {node} is open for IPv4 only, but the client uses IPv6."
        return pair.fail(PUBLISHED, FaultCause.ADDRESS_FAMILY, message, node=node)
    if _connect_result(pair) not in ("", "open") and bound_to and not bound_to & {"0.0.0.0", "::", pair.address}:
        message = f"Port {pair.port} on {node} is bound only to {listing(sorted(bound_to))}, not to {pair.address}."
        hint = "a port published as 127.0.0.1:PORT:PORT is local to the node; PORT:PORT is reachable from outside"
        cause = FaultCause.LISTENS_ON_LOOPBACK
        if not all(ip_address(one).is_loopback for one in bound_to):
            cause = FaultCause.LISTENS_ON_OTHER_ADDRESS
            hint = "connect to that address, or bind the port to all addresses (0.0.0.0)"
        return pair.fail(PUBLISHED, cause, message, hint, node=node)
    publications = _publications(pair)
    for backend in () if pair.works else pair.target.backends[:1]:
        if unpublished := attachments.unpublishable(pair, backend):
            return failed(PUBLISHED, unpublished)
    if publications:
        publication = publications[0]
        how = "through the routing mesh" if publication.mode == "ingress" else "on this node"
        return passed(PUBLISHED, f"{publication.name} publishes {publication.port} → {publication.target} {how}")
    if pair.b is not None and pair.evidence.is_container_port(pair.b.node_id, pair.port):
        return passed(PUBLISHED, f"a container on {node} publishes port {pair.port}")
    if _connect_result(pair) == "open" or bound_to:
        return passed(PUBLISHED, f"a process on {node} itself listens on port {pair.port}")
    if forwarded := _forwarded_to(pair):
        return passed(PUBLISHED, f"a NAT rule forwards port {pair.port} to {forwarded}")
    if pair.b is None or (pair.b.node_id not in pair.view.nodes and _connect_result(pair) != "refused"):
        return unknown(PUBLISHED, f"no service publishes it, and the sockets of {node} could not be read")
    if pair.target.key is not None and pair.target.key.kind is not Kind.NODE:
        message = f"Nothing listens on port {pair.port} on {node}; {pair.target.name} uses the host network."
        return pair.fail(PUBLISHED, FaultCause.NOT_LISTENING, message, node=node)
    if pair.target.service is not None and not pair.target.backends:  # in host mode, only a task opens the port
        return failed(PUBLISHED, target.not_running(pair, pair.target.service))
    similar = next((one for one in relations(pair.snapshot).ports if pair.port in (one.target, one.port)), None)
    unused = bindings.fault(pair, pair.b.node_id)
    # A stopped container may be the predecessor of whatever has this port on another node.
    is_replaced = similar is not None and similar.port == pair.port
    if unused is not None and not (is_replaced and unused.cause is FaultCause.NO_RUNNING_TASK):
        return failed(PUBLISHED, unused)
    message = f"{pair.evidence.protocol.upper()} port {pair.port} is not published on {node}"
    if (Kind.CONTAINER, pair.b.node_id) not in pair.snapshot.listed_on:
        message += " by a service (standalone containers were not checked)"
    protocol = pair.evidence.protocol
    fix = Fix.of(
        FixEffect.REPLACE_TASKS,
        "docker service update --publish-add",
        f"{pair.port}:PORT/{protocol}",
        "SERVICE",
        placeholders=("PORT", "SERVICE"),
    )
    if similar is not None:
        message += f"; {similar.name} publishes container port {similar.target} as port {similar.port}"
        message += f" on {listing([pair.view.name(id) for id in similar.node_ids])}" if similar.node_ids else ""
        message += f", for {similar.protocol.upper()} only" if similar.protocol != protocol else ""
        if similar.service_id and (similar.mode == "ingress" or similar.protocol != protocol):
            port = f"published={pair.port},target={similar.target},protocol={protocol},mode={similar.mode}"
            fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --publish-add", port, similar.name)
        else:
            fix = NO_FIX
    return pair.fail(PUBLISHED, FaultCause.PORT_NOT_PUBLISHED, f"{message}.", fix=fix, node=node)


def _forwarded_to(pair: Pair) -> str:
    """Returns the address to which a NAT rule redirected the test packet; empty if it was not redirected."""
    return pair.fate.address if pair.fate is not None and pair.fate.address != pair.address else ""


def _own_listeners(pair: Pair) -> set[str]:
    """Returns the addresses on which the destination node itself, not a container, listens on ``pair.port``."""
    return {one.local for one in pair.evidence.sockets_on(pair.b.node_id, pair.port)} if pair.b is not None else set()


def _is_backlogged(pair: Pair) -> bool:
    node = {**pair.view.nodes, **pair.evidence.nodes_after}.get(pair.b.node_id) if pair.b is not None else None
    return node is not None and any(one.waiting and one.port == pair.port for one in node.sockets)


def _firewall(pair: Pair) -> HopOutcome:
    """Checks whether a node's firewall blocks the tested connection, using packet captures of a test packet."""
    fate = pair.fate
    if pair.works:
        return passed(FILTER, "traffic allowed")
    if fate is None:
        return unknown(FILTER, "not tested: no test packet was captured at the firewall")
    fault = pair.lost(fate)
    if fault is not None and fate.certain and fault.cause in _FIREWALL_CAUSES:
        return failed(FILTER, fault, f"{pair.to}: {_connect_result(pair) or 'no reply to ping'}", *fate.seen)
    if fate.unread:
        return unknown(FILTER, fate.unread)
    if fate.delivered or (pair.b is None and (fate.left or fault is None)):
        return passed(FILTER, f"the packet passed the firewall of {fate.ended.node}")
    return unknown(FILTER, "the packet did not get past every firewall on its path")


def _balancer(pair: Pair) -> HopOutcome:
    """Checks the routing mesh for a port that is published on every node."""
    publications = [one for one in _publications(pair) if one.mode == "ingress"]
    if not publications:
        return passed(BALANCER, "not needed")
    if _connect_result(pair) == "open" and ":" in pair.address:
        if not _is_backlogged(pair):
            return unknown(BALANCER, "the connection opened, but the routing mesh supports only IPv4")
        node = _target_node(pair)
        message = f"IPv6 connections to port {pair.port} on {node} hang: the routing mesh supports only IPv4."
        why = "dockerd reserves the port with a socket, and never accepts the connections that wait on it"
        hint = "use the node's IPv4 address and remove its AAAA record, or publish the port with mode=host"
        return pair.fail(BALANCER, FaultCause.ADDRESS_FAMILY, message, why, hint, node=node)
    if _connect_result(pair) == "open":
        return passed(BALANCER, f"forwards to the tasks of {publications[0].name}")
    suspects = (
        fault
        for fault in pair.known_faults(FaultCause.KERNEL_MODULE, FaultCause.PORT_CLASH, *CauseGroup.VIRTUAL_IP.causes)
        if not fault.port or _is_about_port(pair, fault) or (fault.port, fault.protocol) == (pair.view.data_port, "udp")
    )
    fate = pair.fate
    # Blame the load balancer only if the test packet stopped there, and no other cause was found.
    stopped = fate is not None and not fate.certain and (fate.in_balancer or (fate.delivered and not fate.ended.at))
    if stopped and pair.target.backends and ":" not in pair.address and (known := next(suspects, None)):
        return failed(BALANCER, known)
    if pair.b is None or not any(node == pair.b.node_id for node, _ in pair.view.balancers):
        return unknown(BALANCER, f"could not be read on {_target_node(pair)}")
    if fate is not None and fate.ended.at and not fate.ended.is_balancer and fate.ended.at != pair.a.id:
        return passed(BALANCER, f"forwards to {fate.ended.label}")
    balancer = pair.view.balancers.get((pair.b.node_id, pair.evidence.ingress))
    port, node = f"{pair.port}/{pair.evidence.protocol}", _target_node(pair)
    was_refused = stopped and fate is not None and fate.in_balancer and _connect_result(pair) == "refused"
    if (
        was_refused
        and pair.target.backends
        and balancer is not None
        and balancer.has_ipvs
        and port not in balancer.marked
    ):
        message = f"The routing mesh on {node} refuses port {port}: Docker's rule that hands it to IPVS is missing."
        hint = "no MARK rule for it was found in the mangle table of ingress_sbox"
        fix = pair.view.engine_restart(node)
        return pair.fail(BALANCER, FaultCause.DOCKER_RULES_LOST, message, hint, fix=fix, node=node)
    if balancer is None or not balancer.targets.get(port):
        return unknown(BALANCER, f"no backends for port {pair.port} were found on {node}")
    return passed(BALANCER, f"has the tasks of {publications[0].name} as backends")


def _port(pair: Pair) -> HopOutcome:
    """Checks the connection to a node's published port, and from the routing mesh to each task behind that port.

    The tasks are checked individually, because the mesh may send a client to any of them.
    """
    hop, fault = target.check_port(pair)
    if pair.b is None or hop.result is HopResult.FAIL:
        return hop, fault
    for backend in pair.evidence.mesh_backends():
        fate = pair.evidence.fates.get((mesh_of(pair.b).name, backend.addresses[pair.evidence.ingress], pair.port))
        if fate is not None and not fate.left and (lost := pair.lost(fate)) is not None:
            return failed(
                PORT, lost, f"the routing mesh on {_target_node(pair)} cannot reach {backend.name}", *fate.seen
            )
    for stale in chain(flows.stale_entries(pair, of_source=True), flows.broken_flows(pair)):
        return failed(PORT, stale)
    return hop, fault


def _listener(pair: Pair) -> HopOutcome:
    """Checks that the tasks behind a published port are running and listening."""
    publication, node = next(iter(_publications(pair)), None), _target_node(pair)
    service = pair.snapshot.services.get(publication.service_id) if publication is not None else None
    port, local = (publication.target, publication.mode != "ingress") if publication is not None else (0, True)
    backends = [one for one in pair.target.backends if port and (not local or pair.node(one) == node)]
    if not backends and service is not None and not pair.works:
        return failed(target.LISTENER, target.not_running(pair, service))
    outcomes = [target.check_listener(Pair(pair.evidence, pair.a, one, port, pair.passive_faults)) for one in backends]
    if broken := next((one for one in outcomes if one[1] is not None), None):
        return broken
    fate = pair.fate
    if pair.works or not pair.port:
        return (
            outcomes[0] if outcomes and outcomes[0][0].result is HopResult.PASS else passed(target.LISTENER, "responds")
        )
    result = _connect_result(pair)
    is_refused = result == "refused" and (fate is None or fate.fault is None)
    is_ignored = fate is not None and fate.delivered and pair.evidence.protocol == "tcp"
    if not is_refused and not is_ignored:
        return outcomes[0] if outcomes else unknown(target.LISTENER, "no connection reached it")
    if not is_refused and not _is_backlogged(pair):
        message = f"Connections to port {pair.port} arrive on {node}, but get no response."
        return pair.fail(target.LISTENER, FaultCause.NO_ANSWER, message, node=node)
    if not is_refused:
        message = f"The process behind port {pair.port} on {node} is not accepting connections: its queue is full."
        return pair.fail(target.LISTENER, FaultCause.PROCESS_FROZEN, message, node=node)
    if backends and fate is not None and fate.delivered and not fate.ended.at and ":" not in pair.address:
        state = pair.view.nodes.get(pair.b.node_id) if pair.b is not None else None
        if state is not None and state.firewall.iptables_off:
            message = f"{node} does not forward port {pair.port} to {backends[0].name}: its engine has iptables=false."
            hint = "remove that setting from daemon.json or dockerd's options, and restart Docker"
            return pair.fail(target.LISTENER, FaultCause.FIREWALL, message, hint, node=node)
        message = (
            f"{node} does not forward port {pair.port} to {backends[0].name}: Docker's NAT rule for it is missing."
        )
        return pair.fail(
            target.LISTENER, FaultCause.DOCKER_RULES_LOST, message, fix=pair.view.engine_restart(node), node=node
        )
    if backends and fate is not None and fate.delivered and not fate.ended.at:
        message = f"{node} does not forward port {pair.port} for IPv6; the routing mesh supports only IPv4."
        return pair.fail(target.LISTENER, FaultCause.ADDRESS_FAMILY, message, node=node)
    refusing = next((one for one in backends if fate is not None and fate.ended.at == one.id), None)
    if refusing is not None and fate is not None:
        return failed(
            target.LISTENER,
            target.refused_fault(Pair(pair.evidence, pair.a, refusing, port, pair.passive_faults), fate.address),
        )
    if not backends and (forwarded := _forwarded_to(pair)):
        message = f"A NAT rule on {node} forwards port {pair.port} to {forwarded}, which refuses connections."
        return pair.fail(target.LISTENER, FaultCause.NOT_LISTENING, message, node=node)
    is_known = pair.b is not None and pair.b.node_id in pair.view.nodes
    if is_known and not outcomes and not _own_listeners(pair):
        return pair.fail(target.LISTENER, FaultCause.NOT_LISTENING, f"Nothing listens on port {pair.port} on {node}.")
    is_known = is_known and all(hop.result is HopResult.PASS for hop, _ in outcomes)
    why = "although a process listens there" if is_known else "and the process or task behind it could not be inspected"
    message = f"Port {pair.port} on {node} refuses connections, {why}."
    return pair.fail(target.LISTENER, FaultCause.NO_ANSWER, message, fate.where if fate is not None else "")
