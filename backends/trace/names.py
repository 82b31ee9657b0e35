"""Hop "name": what the client's resolver answers, against what the swarm means."""

from __future__ import annotations

from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.faults.fault import Cause, Fault
from backends.inside import answers
from backends.joining.ports import GOSSIP_PORT
from backends.quoting import command_line
from backends.state.wording import listing
from backends.trace.network import NAMELESS
from backends.trace.pair import Judged, Pair, failed, passed, unknown

NAME = "name"
#: Port by which word of names goes from node to node.
_WORD = f"{GOSSIP_PORT} udp"
#: Docker's own name server in each container.
_DOCKERS = "127.0.0.11"


def judge(pair: Pair) -> Judged:
    """Judges the answer to the target's name."""
    if pair.target.is_node or not pair.a.id:
        return passed(NAME, "not needed: it is called by its address")
    return judge_answer(pair, pair.target.service.name if pair.target.service is not None else pair.target.name)


def judge_answer(pair: Pair, name: str) -> Judged:
    """Judges the answer to one of the target's names."""
    found = pair.seen.named.get((pair.a.name, name))
    if found is None:
        return unknown(NAME, "could not be asked in its network")
    if pair.b is None and not found.addresses:
        return unknown(NAME, "nothing of it runs, and a name is known only then")
    if found.warning and not found.addresses:
        return unknown(NAME, found.warning)
    if found.result != "ok":
        return failed(NAME, _unanswered(pair, name, found))
    right = pair.addresses
    strange = [one for one in found.addresses if one not in right]
    warning = f"; {found.warning}" if found.warning else ""
    if not strange:
        return passed(NAME, f"{name} → {listing(found.addresses)}{warning or ', as the swarm means it'}", ms=found.ms)
    if fault := _strange(pair, name, found, strange):
        return failed(NAME, fault, f"{name} → {listing(found.addresses)}")
    return passed(NAME, f"{name} → {listing(found.addresses)}{warning}", ms=found.ms)


def _strange(pair: Pair, name: str, found: answers.Named, strange: list[str]) -> Fault | None:
    others = {
        service.name
        for service in pair.snapshot.services.values()
        for one in service.virtual_ips
        if one.address.partition("/")[0] in strange
    }
    if others:
        return pair.fault(
            Cause.AMBIGUOUS_NAME,
            f"{name} means {listing(sorted(others))} too in {pair.a.name}: now and then a stranger answers.",
            "",
            "",
            f"{name} → {listing(found.addresses)}",
            f"both are called {name} on a network that they share; give one of them another alias",
        )
    subnets = [subnet for n in pair.snapshot.networks.values() for text in n.subnets if (subnet := read(text))]
    outside = [one for one in strange if not any(ip_address(one) in subnet for subnet in subnets)]
    if outside:
        sentence = f"{name} leads {pair.a.name} to {listing(outside)}, which is not in the swarm."
        if found.by == "hosts":
            source = pair.seen.source.service
            mend = (
                command_line("docker service update --host-rm", f"{name}:{outside[0]}", source.name)
                if source is not None
                else ""
            )
            return pair.fault(Cause.FOREIGN_NAME, sentence, mend, "", "a line in its /etc/hosts says so")
        by = f"answered by {found.by}, for {found.full}"
        hint = "a name of another kind, as tasks.NAME, is never asked outside"
        return pair.fault(Cause.FOREIGN_NAME, sentence, "", "", by, hint)
    service = pair.target.service
    stale = [one for one in strange if service is not None and one in pair.seen.view.past(service.id)]
    if stale:
        return pair.fault(
            Cause.STALE_ENDPOINT,
            f"{name} still leads {pair.a.name} to {listing(stale)}, which no task has any more.",
            command_line("docker service update --force", pair.target.name),
        )
    return None


def _unanswered(pair: Pair, name: str, found: answers.Named) -> Fault:
    """Returns why a name is not answered."""
    node, inside = pair.node(pair.a), pair.seen.view.containers.get(pair.a.id)
    servers = inside.servers if inside is not None else ()
    if hung := next(pair.known(Cause.ENGINE_HUNG), None):
        return hung
    both = dict.fromkeys((pair.a.name, pair.target.name))
    if pair.networks and all(one.name == NAMELESS for one in pair.networks):
        return pair.fault(
            Cause.NAME_NOT_FOUND,
            f"{pair.a.name} does not know the name {name}: docker's own bridge has no names, only addresses.",
            "; ".join(
                [
                    "docker network create shared",
                    *(command_line("docker network connect shared", name) for name in both),
                ]
            ),
            node,
            f"its address is {pair.address}",
            "networks that you create have names",
        )
    if pair.a.addresses and _DOCKERS not in servers and pair.a.id:
        return pair.fault(
            Cause.RESOLV_CONF,
            f"{pair.a.name} asks {listing(servers) or 'nobody'} for names, not docker: {name} is not known there.",
            command_line("docker exec", pair.a.id[:12], "sh", "-c", f"echo nameserver {_DOCKERS} >/etc/resolv.conf"),
            node,
            "its /etc/resolv.conf was overwritten",
        )
    if found.result != "no such name":
        return pair.fault(
            Cause.DNS_BROKEN,
            f"Docker's name server does not answer in {pair.a.name}: {found.result}.",
            command_line("docker restart", pair.a.id[:12]),
            node,
            f"{name} was asked of {found.by or _DOCKERS}",
            "the rules that lead to it are lost in the container's packet filter" if found.result == "refused" else "",
        )
    if pair.apart and (lost := next(pair.known(Cause.GOSSIP_BLOCKED), None)):
        return lost
    if (
        pair.apart
        and pair.b is not None
        and pair.seen.ways_between.get((pair.a.node_id, pair.b.node_id, _WORD), "ok") != "ok"
    ):
        return pair.fault(
            Cause.GOSSIP_BLOCKED,
            f"{node} has not heard of {name}, which runs on {pair.node(pair.b)}: word between nodes is lost.",
            pair.opening(pair.b.node_id, pair.seen.view.address(pair.a.node_id), "7946 tcp", "7946 udp"),
            pair.node(pair.b),
            "gossip needs port 7946, TCP and UDP, both ways; without UDP new names take long",
        )
    return pair.fault(
        Cause.NAME_NOT_FOUND,
        f"{name} is not known in {pair.a.name}, though it runs on a network that both are on.",
        command_line("docker service update --force", name) if pair.target.service is not None else "",
    )
