"""Decides which services may fail because another one stays down with its node. Does no I/O.

A spec need not show a dependency, so whatever can reach a service may need it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from backends.model import Service, Snapshot, Task
from backends.state.mentions import mentioned

#: The exit codes of a container whose program never ran.
_NOT_STARTED = (None, 126, 127, 128)


def likely_needs(service: Service, other: Service, snapshot: Snapshot) -> bool:
    """Whether ``service`` names ``other``, or shares its stack and a network."""
    if service.stack and service.stack == other.stack and shares_network(service, other):
        return True
    return any(mention.service.id == other.id for mention in mentioned(service, snapshot))


def shares_network(service: Service, other: Service) -> bool:
    return not _networks([service]).isdisjoint(_networks([other]))


def possible_dependents(down_ids: Collection[str], snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the other services that can reach those in ``down_ids``, directly or through a third."""
    down = [service for service in snapshot.services.values() if service.id in down_ids]
    if any(_is_reachable_by_all(service, snapshot) for service in down):
        return snapshot.services.keys() - down_ids
    reached = {service.id for service in down}
    newly_reached = down
    while newly_reached:
        networks = _networks(newly_reached)
        others = [service for service in snapshot.services.values() if service.id not in reached]
        newly_reached = [service for service in others if networks & _networks([service])]
        reached.update(service.id for service in newly_reached)
    return reached.difference(down_ids)


def _is_reachable_by_all(service: Service, snapshot: Snapshot) -> bool:
    host_networks = [network for network in snapshot.networks.values() if network.driver == "host"]
    targets = _networks([service])
    return bool(service.ports) or any(network.id in targets or network.name in targets for network in host_networks)


def has_crashed(task: Task) -> bool:
    """False if its node could not start it, as without its image. No other service is to blame for that."""
    return task.state in ("failed", "complete") and task.exit_code not in _NOT_STARTED


def _networks(services: Iterable[Service]) -> set[str]:
    return {network.target for service in services for network in service.networks}
