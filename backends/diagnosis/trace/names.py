"""The DNS step of a connectivity trace: checks that the source container resolves the destination's name."""

from __future__ import annotations

from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.moving import unused_name
from backends.diagnosis.faults.names import (
    unexpected_address,
    unlisted_owner,
    with_missing_record_fix,
    with_stale_record_fix,
)
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace.evidence import DOCKER_DNS
from backends.diagnosis.trace.network import DEFAULT_BRIDGE
from backends.diagnosis.trace.owners import group_of, owner_of
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, passed, unknown
from backends.diagnosis.trace.queries import blocked_query
from backends.model import Kind
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import GOSSIP_TCP, GOSSIP_UDP
from backends.util.quoting import command_line
from backends.util.wording import listing

NAME = "name"
_RESET_DNS = f"echo nameserver {DOCKER_DNS} >/etc/resolv.conf"


def check(pair: Pair) -> HopOutcome:
    """Checks that the source of a connectivity test resolves the destination's name to the right IP addresses.

    The check passes without a DNS lookup if the destination is reached by IP address.
    """
    target = pair.target
    if target.address and not target.typed:
        kind = "an address" if target.service is None or target.is_replica else "a virtual IP"
        return passed(NAME, f"not needed: {target.address} is {kind} of {target.name}")
    if target.is_node or not pair.a.id:
        return passed(NAME, "not needed: reached by IP address")
    return check_answer(pair, target.typed or (target.service.name if target.service is not None else target.name))


def answer_text(answer: responses.LookupResult) -> str:
    """Formats a lookup answered by ``/etc/hosts`` or external DNS, such as ``db → 10.1.2.3, from /etc/hosts``."""
    return f"{answer.name} → {listing(answer.addresses)}, from {'/etc/hosts' if answer.by == 'hosts' else 'DNS'}"


def check_answer(pair: Pair, name: str) -> HopOutcome:
    """Checks that a container's earlier DNS lookup of ``name`` returned the right IP addresses."""
    answer = pair.evidence.lookups.get((pair.a.name, name))
    if answer is None:
        return unknown(NAME, "the DNS lookup could not be run from the source")
    if denied := unreadable_settings(pair, answer):
        return failed(NAME, denied)
    if pair.b is None and not answer.addresses:
        return unknown(NAME, "it has no running tasks, so its name does not resolve")
    if answer.warning and not answer.addresses:
        return unknown(NAME, answer.warning)
    if answer.result != "ok":
        return failed(NAME, lookup_fault(pair, name, answer))
    if answer.by == "hosts" and not any(_leads_to_target(pair, one) for one in answer.addresses):
        return failed(NAME, _hosts_fault(pair, name, answer.addresses[0]), answer_text(answer))
    expected = pair.addresses
    unexpected = [one for one in answer.addresses if one not in expected]
    warning = f"; {answer.warning}" if answer.warning else ""
    if not unexpected:
        if pair.target.typed not in ("", pair.target.name):
            by = ", from /etc/hosts" if answer.by == "hosts" else ""
            text = f"{name} → {listing(answer.addresses)}, which is {pair.target.name}{by}{warning}"
            return passed(NAME, text, ms=answer.ms)
        return passed(NAME, f"{name} → {listing(answer.addresses)}{warning or ', as expected'}", ms=answer.ms)
    if fault := _unexpected_fault(pair, name, answer, unexpected):
        return failed(NAME, fault, f"{name} → {listing(answer.addresses)}")
    if not any(_leads_to_target(pair, one) for one in answer.addresses):
        return unknown(
            NAME, f"{name} → {listing(answer.addresses)}, which is not a known address of {pair.target.name}"
        )
    return passed(NAME, f"{name} → {listing(answer.addresses)}{warning}", ms=answer.ms)


def unreadable_settings(pair: Pair, answer: responses.LookupResult) -> NetworkFault | None:
    """Returns a fault if a DNS lookup cannot work because the container's user may not read ``/etc/resolv.conf``.

    Returns ``None`` if the lookup was answered from ``/etc/hosts``.
    """
    inside, node = pair.view.containers.get(pair.a.id), pair.node(pair.a)
    if inside is None or not inside.denied_user or answer.by == "hosts":
        return None
    message = (
        f"User {inside.denied_user} in {pair.a.name} may not read /etc/resolv.conf, so it cannot resolve {answer.name}."
    )
    quoted_file = f"$({command_line('docker inspect -f', '{{.ResolvConfPath}}', pair.a.id[:12])})"
    fix = Fix.quoted(FixEffect.FILE_MODE, f"chmod 644 {quoted_file}")
    hint = "a default ACL or a umask on Docker's data directory can cause this for every new container"
    return pair.fault(FaultCause.RESOLV_CONF, message, hint, fix=fix.on(node), node=node)


def _leads_to_target(pair: Pair, address: str) -> bool:
    """Returns whether ``address`` belongs to the tested destination, on a network that the source is attached to."""
    target = pair.target
    usable = {own for one in target.endpoints for id, own in one.addresses.items() if id in pair.a.addresses}
    if address in (*usable, *pair.virtual, target.address):
        return True
    owner = owner_of(pair.snapshot, address, pair.a)
    if owner is None or target.key is None or owner.network_id not in pair.a.addresses:
        return False
    key = target.service.key if target.service is not None else target.key
    return group_of(pair.snapshot, owner.key) == group_of(pair.snapshot, key)


def _hosts_fault(pair: Pair, name: str, address: str) -> NetworkFault:
    """Returns the fault for a wrong entry in ``/etc/hosts`` of the container that a connectivity test starts from.

    The entry maps ``name`` to ``address``, which does not belong to the test's destination.
    """
    owner, source = owner_of(pair.snapshot, address, pair.a), pair.evidence.source.service
    what = f"which is not an address of {pair.target.name}"
    if owner is not None and owner.key.kind is not Kind.NODE:
        is_shared = owner.network_id in pair.a.addresses
        what = f"which is {group_of(pair.snapshot, owner.key)[1]}{'' if is_shared else ' on another network'}"
    # --force replaces the tasks even if the entry was written into the file by hand, and so is not in the service spec.
    fix = (
        Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force --host-rm", f"{name}:{address}", source.name)
        if source
        else NO_FIX
    )
    message = f"In {pair.a.name}, {name} resolves to {address}, {what}."
    return pair.fault(FaultCause.FOREIGN_NAME, message, "set by an entry in its /etc/hosts", fix=fix)


def _unexpected_fault(
    pair: Pair, name: str, answer: responses.LookupResult, unexpected: list[str]
) -> NetworkFault | None:
    if answer.by == "hosts":
        strays = [one for one in unexpected if not _leads_to_target(pair, one)]
        return _hosts_fault(pair, name, strays[0]) if strays else None
    view, service = pair.view, pair.target.service
    causes = {one: unexpected_address(view, one, pair.snapshot.networks.values()) for one in unexpected}
    others = {owner.name for _, owner in causes.values() if owner and (service is None or owner.id != service.id)}
    address_owners = filter(None, (owner_of(pair.snapshot, one, pair.a) for one in unexpected))
    others |= {group_of(pair.snapshot, one.key)[1] for one in address_owners if one.key.kind is Kind.CONTAINER}
    # A service with a virtual IP has only that DNS record. So if the answer has the virtual IP, its other addresses
    # cannot belong to new tasks that dnet-tui has not seen yet.
    has_virtual = not set(pair.virtual).isdisjoint(answer.addresses)
    unlisted = {
        address: unlisted_owner(view, service, address)
        for address, (cause, _) in causes.items()
        if service is not None and cause is FaultCause.STALE_ENDPOINT and not owner_of(pair.snapshot, address, pair.a)
        if has_virtual or address in view.past_task_addresses(service.id)
    }
    others |= set(filter(None, unlisted.values()))
    others.discard(pair.target.name)
    if others:
        owners = listing(sorted(others))
        message = f"In {pair.a.name}, {name} also resolves to {owners}: some requests go to the wrong service."
        if pair.target.typed:
            owners = listing(sorted({pair.target.name, *others}))
            message = f"In {pair.a.name}, {name} resolves to {owners}: some requests go to the wrong service."
        hint = f"both use the name {name} on a shared network; give one of them a different alias"
        return pair.fault(FaultCause.AMBIGUOUS_NAME, message, f"{name} → {listing(answer.addresses)}", hint)
    outside = [one for one, (cause, _) in causes.items() if cause is FaultCause.FOREIGN_NAME]
    if outside:
        message = f"In {pair.a.name}, {name} resolves to {listing(outside)}, which is not in the swarm."
        by = f"DNS server {answer.by} answered for the full name {answer.full}"
        hint = "use tasks.NAME instead: Docker never forwards that name to external DNS"
        return pair.fault(FaultCause.FOREIGN_NAME, message, by, hint)
    if (stale := list(unlisted)) and service is not None:
        message = f"In {pair.a.name}, {name} still resolves to {listing(stale)}, which no task uses any more."
        fault = pair.fault(FaultCause.STALE_ENDPOINT, message)
        return with_stale_record_fix(view, fault, service, stale, pair.a.node_id)
    return None


def lookup_fault(pair: Pair, name: str, answer: responses.LookupResult) -> NetworkFault:
    """Diagnoses a failed DNS lookup of ``name`` in the container ``pair.a``, and returns the cause."""
    node, inside = pair.node(pair.a), pair.view.containers.get(pair.a.id)
    servers = inside.servers if inside is not None else ()
    if hung := pair.known_fault(FaultCause.ENGINE_HUNG):
        return hung
    both = dict.fromkeys((pair.a.name, pair.target.name))
    if pair.networks and all(one.name == DEFAULT_BRIDGE for one in pair.networks):
        message = f"{pair.a.name} cannot resolve {name}: Docker's default bridge network has no DNS for containers."
        shared, hint = unused_name(pair.snapshot, "shared"), "user-defined networks have DNS"
        connect = (Fix.of(FixEffect.DOCKER, "docker network connect", shared, end) for end in both)
        fix = Fix.chain(Fix.of(FixEffect.DOCKER, "docker network create", shared), *connect)
        return pair.fault(FaultCause.NAME_NOT_FOUND, message, f"its address is {pair.address}", hint, fix=fix.on(node))
    if pair.a.addresses and DOCKER_DNS not in servers and pair.a.id:
        used = listing(servers) or "no server"
        message = f"{pair.a.name} uses {used} for DNS instead of Docker: {name} does not resolve there."
        fix = Fix.of(FixEffect.EXEC, "docker exec -u 0", pair.a.id[:12], "sh", "-c", _RESET_DNS)
        return pair.fault(FaultCause.RESOLV_CONF, message, "its /etc/resolv.conf was overwritten", fix=fix.on(node))
    if answer.result != "no such name":
        return blocked_query(pair, name) or pair.fault(
            FaultCause.DNS_BROKEN,
            f"Docker's DNS server does not respond in {pair.a.name}: {answer.result}.",
            f"queried {answer.by or DOCKER_DNS} for {name}",
            "the container has lost the firewall rules that redirect queries to Docker's DNS server"
            if answer.result == "refused"
            else "",
            fix=pair.restart(pair.a),
        )
    if pair.cross_node and (lost := pair.gossip_fault()):
        return lost
    if pair.b is not None and pair.evidence.port_checks.get((pair.a.node_id, pair.b.node_id, GOSSIP_UDP), "ok") != "ok":
        other = pair.node(pair.b)
        message = f"{node} has no record of {name}, which runs on {other}: gossip between the nodes is failing."
        hint = "gossip needs port 7946, TCP and UDP, in both directions; without UDP, new names spread slowly"
        fault = pair.blocked(pair.a.node_id, pair.b.node_id, (GOSSIP_TCP, GOSSIP_UDP), message, hint)
        return replace(fault, item=name)
    although = ", although it is running on a shared network" if pair.networks else ""
    message = f"{name} does not resolve in {pair.a.name}{although}."
    fault, service = pair.fault(FaultCause.NAME_NOT_FOUND, message), pair.target.service
    return with_missing_record_fix(pair.view, fault, service, pair.a.node_id) if service is not None else fault
