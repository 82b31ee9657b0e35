"""The rule that trace and doctor share for a DNS answer with an unexpected address."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.faults.fault import FaultCause
from backends.faults.view import NetworkState
from backends.model import Network, Service
from backends.state.relations import relations


def unexpected_address(
    view: NetworkState, address: str, networks: Iterable[Network]
) -> tuple[FaultCause, Service | None]:
    """Returns why a name resolves to ``address``, and the service that has this address, if any.

    The address is outside ``networks``, belongs to a service that uses the same name, or belongs to no task any more.
    """
    ip = ip_address(address)
    within = [one for one in networks if any((subnet := read(text)) and ip in subnet for text in one.subnets)]
    if not within:
        return FaultCause.FOREIGN_NAME, None
    owner = next(filter(None, (_service_at(view, address, network) for network in within)), None)
    return FaultCause.STALE_ENDPOINT if owner is None else FaultCause.AMBIGUOUS_NAME, owner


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
