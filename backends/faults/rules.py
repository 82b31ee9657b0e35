"""Runs the passive checks for network faults: those that read the nodes' state and send no packets."""

from __future__ import annotations

from collections.abc import Iterator

from backends.faults import networks, node, peers, virtual
from backends.faults.fault import NetworkFault
from backends.faults.view import NetworkState


def faults(view: NetworkState) -> tuple[NetworkFault, ...]:
    """Returns all network faults that can be detected without sending packets. Duplicates are removed."""
    return tuple(dict.fromkeys(_all(view)))


def _all(view: NetworkState) -> Iterator[NetworkFault]:
    yield from node.faults(view)
    yield from peers.faults(view)
    yield from virtual.faults(view)
    yield from networks.faults(view)
