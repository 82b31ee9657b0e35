"""Builds a swarm-scoped macvlan or ipvlan network from per-node config-only networks, each with its own IP range.

Pure.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from itertools import islice

from backends.change.cli.flags import OptionSet
from backends.change.line import render
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.network.subnets import Subnet
from backends.change.plan_summary import PlanSummary, Together
from backends.quoting import command_line
from backends.routes import NodeRoutes
from backends.state.wording import listing, plural


@dataclass(frozen=True, slots=True)
class NodeAllocation:
    """One node's part of the network."""

    node: str
    parent: str
    """The parent interface: ``eth0``, or ``eth0.130`` for VLAN 130."""
    range: Subnet
    """The addresses that the node allocates."""
    skip_reason: str = ""
    """Why the node is skipped, in a few words."""


def upper_half(subnet: Subnet) -> Subnet:
    """Returns the default range for containers; hosts usually have the lower addresses."""
    halves: tuple[Subnet, ...] = tuple(subnet.subnets())
    return halves[-1]


def split_pool(pool: Subnet, count: int) -> tuple[Subnet, ...]:
    """Splits a pool into equal parts, one per node; empty if it has too few addresses."""
    longer = max(0, count - 1).bit_length()
    if pool.prefixlen + longer > pool.max_prefixlen:
        return ()
    return tuple(islice(pool.subnets(prefixlen_diff=longer), count))


def parent_interface(machine: NodeRoutes, address: str, subnet: Subnet | None) -> str:
    """Returns the node's interface in the subnet, or else the one that other nodes reach it on."""
    fallback = ""
    for interface in machine.interfaces:
        for text in interface.addresses:
            own = text.partition("/")[0]
            if subnet is not None and ip_address(own) in subnet:
                return interface.name
            fallback = interface.name if own == address else fallback
    return fallback or machine.default_interface


def shared_network(
    request: NetworkCreate,
    driver: str,
    subnet: Subnet,
    gateway: str,
    allocations: Sequence[NodeAllocation],
    machines: Sequence[NodeRoutes],
) -> Together:
    """Returns all the requests that create the network.

    ``request`` holds the name and the options common to all nodes.
    """
    hosts = {
        text.partition("/")[0]: machine.node
        for machine in machines
        for interface in machine.interfaces
        for text in interface.addresses
    }
    name, source = request.name, f"{request.name}-conf"

    def configuration(share: NodeAllocation) -> NetworkCreate:
        reserved = [f"{node}={own}" for own, node in hosts.items() if own != gateway and ip_address(own) in share.range]
        flag_values = {
            **dict(request.options.items),
            "config-only": ["true"],
            "subnet": [str(subnet)],
            "gateway": [gateway],
            "ip-range": [str(share.range)],
            "aux-address": [*request.options.values("aux-address"), *reserved],
            "opt": [f"{PARENT}={share.parent}", *request.options.values("opt")],
        }
        return NetworkCreate(name=source, node=share.node, options=OptionSet.of(NetworkCreate.flags, flag_values))

    used, skipped = [s for s in allocations if not s.skip_reason], [s for s in allocations if s.skip_reason]
    swarm_flags = {"driver": [driver], "attachable": ["true"], "scope": ["swarm"], "config-from": [source]}
    parts = (
        *map(configuration, used),
        NetworkCreate(name=name, options=OptionSet.of(NetworkCreate.flags, swarm_flags)),
    )
    notes = [
        f"A node and its own containers on {name} cannot reach each other; from all other machines it works.",
        "Keep these addresses out of the DHCP of the LAN: Docker does not ask who has one.",
    ]
    if skipped:
        nodes = listing([f"{share.node} ({share.skip_reason})" for share in skipped])
        notes.append(f"Not on {nodes}: tasks that land there are rejected until {source} is made there too.")
    summary = PlanSummary(
        f"Create {driver} {name} on {plural(len(used), 'node')}",
        (
            f"Containers join {subnet} itself, each with an address of its own; nothing that runs is touched.",
            *(
                f"{s.node}: {s.parent} gives out {s.range}, {plural(s.range.num_addresses, 'address', 'addresses')}."
                for s in used
            ),
            f"Of these, each called {source}, {name} is made for the whole swarm.",
            "If a step fails, those before it are undone.",
        ),
        cautions=tuple(notes),
        facts=(
            ("use it", f"{command_line('docker service create --network', name)} …; there is no port to publish"),
            ("undo", f"mark {name} and each {source} in Networks: one key removes them all"),
            *(("later", render(configuration(replace(s, parent=s.parent or used[0].parent)))) for s in skipped),
        ),
    )
    return Together(parts=parts, name=name, summary=summary, done=f"{name} made on {plural(len(used), 'node')}")
