"""Docker 28 registers the aliases of a virtual IP only with a task that starts while no other runs."""

from __future__ import annotations

from collections.abc import Iterator

from backends.change.service.check import checked_service
from backends.model import Service, Snapshot
from backends.model.spec import Spec
from backends.util.wording import listing


def takes_new_alias(service: Service) -> bool:
    return service.endpoint_mode == "dnsrr" or (service.replicas == 1 and not service.starts_first)


def unregistered_aliases(before: Spec, after: Spec, snapshot: Snapshot) -> Iterator[str]:
    """Warns of aliases that an update adds on a network to which the service is already attached."""
    old, new = checked_service(before).service, checked_service(after).service
    ids = {network.name: network.id for network in snapshot.networks.values() if network.is_swarm}
    had, has = ({ids.get(n.target, n.target): {*n.aliases} for n in service.networks} for service in (old, new))
    added = sorted({alias for id in had.keys() & has.keys() for alias in has[id] - had[id]})
    if added and 0 not in (old.replicas, new.replicas) and not takes_new_alias(new):
        yield (
            f"Current engines do not register a new alias during a rolling update: {listing(added)} may not resolve "
            f"until all tasks of {new.name} have stopped at once."
        )
