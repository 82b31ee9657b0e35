"""Runs the passive checks for network problems: those that read the nodes' state and send no packets."""

from __future__ import annotations

from backends.diagnosis.faults import networks, node, peers, virtual
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.view import NetworkState


def faults(view: NetworkState) -> tuple[NetworkFault, ...]:
    """Returns all network problems that can be detected without sending packets. Duplicates are removed."""
    rules = (node.faults, peers.faults, virtual.faults, networks.faults)
    return tuple(dict.fromkeys(fault for rule in rules for fault in rule(view)))
