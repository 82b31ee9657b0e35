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
    reached = {id: service for id, service in snapshot.services.items() if id in down_ids}
    host = {name for each in snapshot.networks.values() if each.driver == "host" for name in (each.id, each.name)}
    if any(service.ports for service in reached.values()) or host & _networks(reached.values()):
        return snapshot.services.keys() - down_ids
    while True:
        networks = _networks(reached.values())
        near = {
            id: each for id, each in snapshot.services.items() if id not in reached and networks & _networks([each])
        }
        if not near:
            return reached.keys() - down_ids
        reached |= near


def has_crashed(task: Task) -> bool:
    """False if its node could not start it, as without its image. No other service is to blame for that."""
    return task.state in ("failed", "complete") and task.exit_code not in _NOT_STARTED


def _networks(services: Iterable[Service]) -> set[str]:
    return {network.target for service in services for network in service.networks}
