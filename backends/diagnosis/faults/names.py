"""Diagnoses missing, unexpected and stale DNS answers. Used by both the ``trace`` and ``doctor`` commands."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Network, Service
from backends.state.relations import relations
from backends.util.wording import listing


def unexpected_address(
    view: NetworkState, address: str, networks: Iterable[Network]
) -> tuple[FaultCause, Service | None]:
    """Explains why a DNS lookup returned an unexpected IP address. Returns (cause, service that has the address).

    If the address is outside ``networks``, the cause is ``FOREIGN_NAME``. If a service has the address, the cause is
    ``AMBIGUOUS_NAME``. Otherwise the cause is ``STALE_ENDPOINT``.
    """
    ip = ip_address(address)
    within = [one for one in networks if any((subnet := read(text)) and ip in subnet for text in one.subnets)]
    if not within:
        return FaultCause.FOREIGN_NAME, None
    owner = next(filter(None, (_service_at(view, address, network) for network in within)), None)
    return FaultCause.STALE_ENDPOINT if owner is None else FaultCause.AMBIGUOUS_NAME, owner


def unlisted_owner(view: NetworkState, service: Service, address: str) -> str:
    """Checks whether an unexpected address in a service's DNS records may belong to a standalone container.

    Managers do not list the addresses of standalone containers, so this searches the data read from each node.

    Returns text for a message, such as ``10.0.1.7 (a container on worker-1)``. Returns only the address if the
    container may be on a node that was not read. Returns an empty string if the DNS record is simply stale.
    """
    for id, node in view.nodes.items():
        if any(own == address and not namespace.startswith("lb_") for namespace, own, _ in node.held):
            return f"{address} (a container on {view.name(id)})"
    has_read_all = all(one.id in view.nodes for one in view.snapshot.nodes.values() if one.state == "ready")
    return "" if has_read_all or address in view.past_task_addresses(service.id) else address


def with_missing_record_fix(view: NetworkState, fault: NetworkFault, service: Service, node_id: str) -> NetworkFault:
    """Returns ``fault`` with a suggested fix. The fault is that a running service's name does not resolve on a node.

    The usual fix is to force an update of the service. However, gossip delivers a task's DNS record together with its
    ARP entry. If the node lacks both, gossip may just be late, so the advice is to test again first.
    """
    fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force", service.name)
    missing_nodes = {
        view.name(task.node_id)
        for task in relations(view.snapshot).tasks_of(service.id)
        for attachment in (task.networks if task.state == "running" and task.node_id != node_id else ())
        if (overlay := view.overlays.get((node_id, attachment.network_id))) is not None and overlay.interfaces
        if not any(text.partition("/")[0] in overlay.neighbours for text in attachment.addresses)
    }
    if not missing_nodes:
        return replace(fault, fix=fix)
    senders = listing(sorted(missing_nodes))
    message = f"{fault.message} {view.name(node_id)} has not yet received the DNS record from {senders} by gossip."
    advice = ("gossip can take a minute to catch up after an interruption: test again", f"if it persists, run {fix}")
    return replace(fault, message=message, evidence=(*fault.evidence, *advice))


def with_stale_record_fix(
    view: NetworkState, fault: NetworkFault, service: Service, addresses: Collection[str], node_id: str
) -> NetworkFault:
    """Returns ``fault`` with a suggested fix. The fault is that a node still has old task addresses in DNS or IPVS.

    The fix restarts Docker on the node that ran the old task, because that node announced the records. Redeploying the
    service would not remove them.
    """
    tasks = relations(view.snapshot).tasks_of(service.id)
    announcers = (
        task.node_id
        for task in sorted(tasks, key=lambda task: task.created or 0.0, reverse=True)
        if task.is_over and (node := view.snapshot.nodes.get(task.node_id)) is not None and node.state == "ready"
        if any(text.partition("/")[0] in addresses for one in task.networks for text in one.addresses)
    )
    announcer, name = view.name(next(announcers, node_id)), view.name(node_id)
    advice = f"{announcer} ran that task; if the record remains after the fix, restart Docker on {name} too"
    if announcer == name:
        advice = "if the record comes back, another node still announces it: restart Docker there"
    return replace(fault, fix=view.engine_restart(announcer), evidence=(*fault.evidence, advice))


def _service_at(view: NetworkState, address: str, network: Network) -> Service | None:
    """Returns the service that has ``address`` as a virtual IP or task IP on a network, if any."""
    for service in relations(view.snapshot).services_on(network):
        if any(one.address.partition("/")[0] == address for one in service.virtual_ips):
            return service
    for task in relations(view.snapshot).tasks_in(network.id):
        # Tasks that are still starting count too.
        if not task.is_over and any(address == text.partition("/")[0] for n in task.networks for text in n.addresses):
            return view.snapshot.services.get(task.service_id)
    return None
