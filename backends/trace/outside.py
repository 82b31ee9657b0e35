"""Hops to a port of a node, and to addresses outside of the swarm."""

from __future__ import annotations

import re
from collections.abc import Callable
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.faults.fault import Cause, Fault
from backends.faults.node import delete_rule, rules
from backends.model import Kind
from backends.quoting import command_line
from backends.ssh.names import is_address
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from backends.state.wording import listing
from backends.trace import client, target
from backends.trace.evidence import MESH, SMALL, Evidence
from backends.trace.names import NAME
from backends.trace.network import NETWORK
from backends.trace.pair import Judged, Pair, failed, passed, unknown
from backends.trace.path import NODE, cut_off
from backends.trace.report import PORT

PUBLISHED, FILTER, BALANCER = "published", "filter", "balancer"


def judges_of(seen: Evidence) -> tuple[Callable[[Pair], Judged], ...]:
    """Returns the hops to a node or to the outside; none where the target is a container."""
    if seen.target.host:
        return (_name, _route, _filter, _port, client.judge)
    if seen.target.is_node:
        return (_node, _route, _published, _filter, _balancer, _port, _listener)
    return ()


def _place(pair: Pair) -> str:
    """Returns the name of the node that is called."""
    return pair.node(pair.b) if pair.b is not None else pair.target.name


def _address(pair: Pair) -> str:
    if not pair.target.host:
        return pair.address
    found = pair.seen.named.get((pair.a.name, pair.target.host))
    return found.addresses[0] if found is not None and found.addresses else pair.target.host


def _call(pair: Pair) -> str:
    """Returns the result of the connection; empty where there was none."""
    found = pair.seen.connected.get((pair.a.name, _address(pair), pair.port))
    return found.result if found is not None else ""


def _name(pair: Pair) -> Judged:
    host, found = pair.target.host, pair.seen.named.get((pair.a.name, pair.target.host))
    if is_address(host):
        return passed(NAME, "not needed: it is called by its address")
    if found is None:
        return unknown(NAME, "could not be asked in its network")
    if found.addresses:
        return passed(NAME, f"{host} → {listing(found.addresses)}, by {found.by}", ms=found.ms)
    inside = pair.seen.view.containers.get(pair.a.id)
    if inside is not None and not inside.outside:
        return unknown(NAME, f"{host}: {found.result}, since it has no way out")
    node = pair.node(pair.a)
    if found.result == "no such name":
        sentence = f"{host} is not known: neither in the swarm, nor to the name servers of {node}."
        return failed(NAME, pair.fault(Cause.NAME_NOT_FOUND, sentence, "", "", f"asked of {found.by or 'docker'}"))
    sentence = f"No name server answers {pair.a.name} for {host}: {found.result}."
    fault = pair.fault(
        Cause.DNS_BROKEN,
        sentence,
        "docker service update --dns-add ADDRESS",
        "",
        f"docker asks those of {node}",
        node=node,
    )
    return failed(NAME, fault)


def _route(pair: Pair) -> Judged:
    """Judges where packets to the address go: out of the container, or astray in one of its networks."""
    address = _address(pair)
    way, inside = pair.seen.ways.get((pair.a.name, address)), pair.seen.view.containers.get(pair.a.id)
    if not pair.a.id:
        return passed(NETWORK, f"{pair.a.name} itself calls")
    if inside is None or (way is None and not is_address(address)):
        return unknown(NETWORK, "needs an address")
    for id in pair.a.addresses:
        network = pair.snapshot.networks.get(id)
        for text in network.subnets if network is not None and is_address(address) else ():
            subnet = read(text)
            if network is not None and subnet is not None and ip_address(address) in subnet:
                sentence = (
                    f"{address} lies in the subnet of {network.name}, {text}: packets for it never leave that network."
                )
                mend = command_line(
                    "docker network create -d", network.driver, "--subnet", "ANOTHER", f"{network.name}-2"
                )
                return failed(NETWORK, pair.fault(Cause.SUBNET_OVERLAP, sentence, mend))
    if not inside.outside:
        names = [n.name for id in pair.a.addresses if (n := pair.snapshot.networks.get(id)) is not None]
        sentence = f"{pair.a.name} is on internal networks only, from which nothing leads outside."
        source = pair.seen.source.service
        mend = command_line("docker service update --network-add NETWORK", source.name) if source is not None else ""
        return failed(NETWORK, pair.fault(Cause.INTERNAL_NETWORK, sentence, mend, "", f"it is on {listing(names)}"))
    return passed(
        NETWORK, f"by {way.interface} and {way.gateway or 'directly'}" if way is not None else "it has a way out"
    )


def _node(pair: Pair) -> Judged:
    name = _place(pair)
    if down := cut_off(pair) or next(pair.known(Cause.NODE_DOWN, Cause.ENGINE_HUNG), None):
        return failed(NODE, down)
    return passed(NODE, f"{name} is up, {pair.address}")


def _publications(pair: Pair) -> list[PublishedAt]:
    assert pair.b is not None
    return [
        one
        for one in relations(pair.snapshot).ports
        if one.port == pair.port
        and one.protocol == pair.seen.protocol
        and (pair.b.node_id in one.node_ids or (one.mode == "ingress" and not one.node_ids))
    ]


def _published(pair: Pair) -> Judged:
    if not pair.port:
        return passed(PUBLISHED, "no port was asked for")
    for known in pair.known(Cause.PORT_CLASH, Cause.STALE_PORT_RULE):
        wrong = known.cause is Cause.PORT_CLASH or _call(pair) != "open"
        if wrong and known.where.node == _place(pair) and re.search(rf"port {pair.port}\b", known.sentence):
            return failed(PUBLISHED, known)
    heard_at = _own_listeners(pair)
    if _call(pair) not in ("", "open") and heard_at and not heard_at & {"0.0.0.0", "::", pair.address}:
        sentence = (
            f"Port {pair.port} of {_place(pair)} is open on {listing(sorted(heard_at))} alone, not on {pair.address}."
        )
        hint = "a port published as 127.0.0.1:PORT:PORT is for the node itself; PORT:PORT is for all"
        return failed(PUBLISHED, pair.fault(Cause.LISTENS_ON_LOOPBACK, sentence, "", "", hint, node=_place(pair)))
    found = _publications(pair)
    if found:
        one = found[0]
        how = "through the mesh" if one.mode == "ingress" else "on this node"
        return passed(PUBLISHED, f"{one.name} publishes {one.port} → {one.target} {how}")
    if _call(pair) == "open" or heard_at:
        return passed(PUBLISHED, f"a program on {_place(pair)} itself has port {pair.port}")
    if pair.target.key is not None and pair.target.key.kind is not Kind.NODE:
        sentence = f"Nobody listens on port {pair.port} of {_place(pair)}, which {pair.target.name} shares."
        return failed(PUBLISHED, pair.fault(Cause.NOT_LISTENING, sentence, node=_place(pair)))
    near = [one for one in relations(pair.snapshot).ports if one.target == pair.port or one.port == pair.port]
    where = f"; {near[0].name} has it at {near[0].port}{_places(pair, near[0])}" if near else ""
    mend = command_line("docker service update --publish-add", pair.port, "SERVICE")
    sentence = f"Nobody publishes port {pair.port} on {_place(pair)}{where}."
    return failed(PUBLISHED, pair.fault(Cause.PORT_NOT_PUBLISHED, sentence, mend, node=_place(pair)))


def _own_listeners(pair: Pair) -> set[str]:
    """Returns the addresses of the node at which a program there listens on the port."""
    node = pair.seen.view.nodes.get(pair.b.node_id) if pair.b is not None else None
    wanted = (pair.port, pair.seen.protocol)
    return {one.local for one in (node.sockets if node is not None else ()) if (one.port, one.protocol) == wanted}


def _places(pair: Pair, one: PublishedAt) -> str:
    names = [pair.seen.view.name(id) for id in one.node_ids]
    return f" on {listing(names)}" if names else ""


def _filter(pair: Pair) -> Judged:
    """Judges the packet filters of both nodes, where the port does not answer."""
    if _call(pair) == "open":
        return passed(FILTER, "lets it through")
    causes = [Cause.FORWARDING_OFF, Cause.DOCKER_RULES_LOST, Cause.INTERFACE_TAKEN_OVER]
    if not pair.a.id:
        causes = causes[1:] if pair.target.host else causes
    if known := next(pair.known(*causes), None):
        return failed(FILTER, known)
    for spot in (pair.b, pair.a):
        if spot is not None and (fault := dropped(pair, spot.node_id)):
            return failed(FILTER, fault)
    missing = [one.node_id for one in (pair.a, pair.b) if one is not None and one.node_id not in pair.seen.view.nodes]
    if missing:
        return unknown(FILTER, f"could not be read on {pair.seen.view.name(missing[0])}")
    return passed(FILTER, "no rule drops this port")


def dropped(pair: Pair, node_id: str) -> Fault | None:
    """Returns the rule of a node that drops or refuses the port, if packets met it while it was tried."""
    node, after = pair.seen.view.nodes.get(node_id), pair.seen.rules.get(node_id)
    before = {
        (table, chain, rest): count for table, count, chain, rest in rules(node.rules if node is not None else ())
    }
    for table, count, chain, rest in rules(after.rules if after is not None else ()):
        packets = count - before.get((table, chain, rest), 0)
        drops = "-j DROP" in rest or "-j REJECT" in rest
        asks = (
            f"--dport {pair.port} " in rest
            or f"--ctorigdstport {pair.port} " in rest
            or f"-d {_address(pair)}/32 " in rest
        )
        if drops and packets and (asks or (chain == "DOCKER-USER" and "dport" not in rest)):
            name = pair.seen.view.name(node_id)
            return pair.fault(
                Cause.FIREWALL,
                f"A rule in the packet filter of {name} {'drops' if 'DROP' in rest else 'refuses'} port {pair.port}.",
                delete_rule(table, chain, rest),
                name,
                f"{packets} packets met it while this was tried",
                node=name,
            )
    return None


def _balancer(pair: Pair) -> Judged:
    """Judges the mesh of a port that every node answers."""
    found = [one for one in _publications(pair) if one.mode == "ingress"]
    if not found:
        return passed(BALANCER, "not needed")
    if _call(pair) == "open":
        return passed(BALANCER, f"leads to the tasks of {found[0].name}")
    causes = (
        Cause.KERNEL_MODULE,
        Cause.VIP_FORWARDING,
        Cause.VIP_WITHOUT_TASKS,
        Cause.STALE_ENDPOINT,
        Cause.PORT_CLASH,
    )
    if known := next(pair.known(*causes), None):
        return failed(BALANCER, known)
    if pair.b is None or not any(node == pair.b.node_id for node, _ in pair.seen.view.balancers):
        return unknown(BALANCER, f"could not be read on {_place(pair)}")
    return passed(BALANCER, f"knows the tasks of {found[0].name}")


def _port(pair: Pair) -> Judged:
    result = _call(pair)
    where = f"{_address(pair)}:{pair.port}"
    if not pair.port:
        ping = pair.seen.ping(pair.a, _address(pair))
        if ping is not None and ping.result == "ok":
            return passed(PORT, f"{_address(pair)} answers a ping; no port was asked for", ms=ping.ms)
        return unknown(PORT, "no port was asked for, and it answers no ping")
    if result == "open":
        return passed(PORT, f"{where} answers")
    if not result:
        return unknown(PORT, "could not be tried")
    if pair.target.behind:
        return unknown(PORT, f"{where}: {result}; what is behind the port explains it")
    if pair.seen.protocol == "udp" and result == "silent":
        return unknown(PORT, f"{where} is silent, as many UDP services are to an empty packet")
    if result == "refused":
        sentence = f"{where} refuses: nobody listens there, or a firewall there says so."
        return failed(PORT, pair.fault(Cause.NOT_LISTENING, sentence))
    if pair.b is not None and (fault := dropped(pair, pair.b.node_id)):
        return failed(PORT, fault)
    return failed(
        PORT, pair.fault(Cause.NO_ANSWER, f"{where} does not answer: {result}.", "", "", "no rule here drops it")
    )


def _listener(pair: Pair) -> Judged:
    """Judges the tasks behind a published port."""
    behind = pair.target.behind
    publication = next(iter(_publications(pair)), None)
    if publication is None or _call(pair) == "open":
        return passed(target.LISTENER, "answers")
    service = pair.snapshot.services.get(publication.service_id)
    inner = [Pair(pair.seen, pair.a, one, publication.target, pair.rules) for one in behind]
    if not inner and service is not None:
        sentence = f"No task of {service.name} runs behind port {pair.port}."
        mend = command_line("docker service scale", f"{service.name}=1")
        return failed(target.LISTENER, pair.fault(Cause.NO_RUNNING_TASK, sentence, mend))
    for one in inner:
        hop, fault = target.judge_listener(one)
        if fault is not None:
            return hop, fault
    if fault := _over_mesh(pair):
        return failed(target.LISTENER, fault)
    sentence = f"Port {pair.port} of {_place(pair)} does not answer, though {publication.name} listens behind it."
    return failed(target.LISTENER, pair.fault(Cause.NO_ANSWER, sentence))


def _over_mesh(pair: Pair) -> Fault | None:
    """Returns what is wrong between the node that was called and the nodes of the tasks."""
    causes = (Cause.GOSSIP_BLOCKED, Cause.STALE_FORWARDING, Cause.STALE_NEIGHBOUR)
    nodes = {_place(pair), *(pair.seen.view.name(one.node_id) for one in pair.target.behind)}
    for one in pair.rules:
        if one.cause in causes and {one.where.source, one.where.target} <= nodes:
            return one
    for spot in pair.target.behind:
        ping = next(
            (p for a in spot.addresses.values() if (p := pair.seen.pinged.get((MESH + _place(pair), a, SMALL)))), None
        )
        if ping is not None and ping.result == "silent" and pair.b is not None and spot.node_id != pair.b.node_id:
            there = pair.seen.view.name(spot.node_id)
            return pair.fault(
                Cause.VXLAN_BLOCKED,
                f"{_place(pair)} does not reach {spot.name} on {there}, to which it hands port {pair.port}.",
                pair.opening(spot.node_id, pair.address, f"{pair.seen.view.data_port} udp"),
                there,
                f"{ping.host}, its address in the routing mesh, is silent",
            )
    return None
