"""Builds the commands that create a swarm-scoped macvlan or ipvlan network.

First, each node gets a ``--config-only`` network with its own IP range. Then the swarm network is created from these.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from itertools import islice

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.network.subnets import Subnet
from backends.change.plan_summary import AtomicSequence, PlanSummary
from backends.change.request import render
from backends.model import EngineInfo
from backends.model.ip_routes import NodeRoutes
from backends.util.quoting import command_line
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True)
class NodeAllocation:
    """One node's parent interface and IP range for a swarm-scoped macvlan or ipvlan network."""

    node: str
    parent: str
    """The parent interface: ``eth0``, or ``eth0.130`` for VLAN 130."""
    range: Subnet
    """The IP range from which the node allocates addresses."""
    skip_reason: str = ""
    """Why the node is left out of the network, in a few words; empty if it is included."""


def upper_half(subnet: Subnet) -> Subnet:
    """Returns the upper half of a subnet, such as ``10.0.0.128/25`` for ``10.0.0.0/24``.

    dnet-tui suggests this half for the containers on a macvlan or ipvlan network, because physical hosts on the same
    subnet usually use the lower half.
    """
    halves: tuple[Subnet, ...] = tuple(subnet.subnets())
    return halves[-1]


def split_pool(pool: Subnet, count: int) -> tuple[Subnet, ...]:
    """Splits an IP range into ``count`` subnets of equal size. Returns ``()`` if the range is too small."""
    longer = max(0, count - 1).bit_length()
    if pool.prefixlen + longer > pool.max_prefixlen:
        return ()
    return tuple(islice(pool.subnets(prefixlen_diff=longer), count))


def parent_interface(machine: NodeRoutes, address: str, subnet: Subnet | None) -> str:
    """Suggests a node's parent interface for a macvlan or ipvlan network.

    The first choice is the interface with an address in ``subnet``. The second is the interface with ``address``, the
    node's IP address in the swarm. The last is the interface of the default route.
    """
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
) -> AtomicSequence:
    """Returns the docker commands that create a swarm-scoped macvlan or ipvlan network.

    The first commands create a config-only network on each node. The last command creates the swarm network.

    ``request`` holds the network's name and the options that are the same on all nodes.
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
        f"Containers on {name} and the node they run on cannot reach each other; other hosts can reach the containers.",
        "Exclude these addresses from the LAN's DHCP range: Docker does not check for conflicts.",
    ]
    if skipped:
        nodes = listing([f"{share.node} ({share.skip_reason})" for share in skipped])
        notes.append(f"Skips {nodes}: tasks scheduled there are rejected until you create network {source} there.")
    summary = PlanSummary(
        f"Create {driver} {name} on {plural(len(used), 'node')}",
        (
            f"Containers join {subnet} directly, each with its own address; nothing that is running is affected.",
            *(
                f"{s.node} uses {s.range} on {s.parent}, {plural(s.range.num_addresses, 'address', 'addresses')}."
                for s in used
            ),
            f"The swarm-scoped network {name} is created from the per-node networks named {source}.",
            "If a step fails, the earlier steps are undone.",
        ),
        cautions=tuple(notes),
        facts=(
            ("usage", f"{command_line('docker service create --network', name)} …; there is no port to publish"),
            ("undo", f"in Networks, mark {name} and each node's {source}, then remove them together"),
            *(("add node", render(configuration(replace(s, parent=s.parent or used[0].parent)))) for s in skipped),
        ),
    )
    return AtomicSequence(
        parts=parts, name=name, summary=summary, done=f"{name} created on {plural(len(used), 'node')}"
    )


#: Flags of the dummy config-only network. Its parent interface does not exist, so a task on the manager is rejected
#: instead of starting without connectivity.
_PLACEHOLDER = OptionSet.of(NetworkCreate.flags, {"config-only": ["true"], "opt": [f"{PARENT}=left-out"]})


def with_placeholder(change: AtomicSequence, manager: EngineInfo | None) -> AtomicSequence:
    """Adds a command that creates a dummy config-only network on the manager, if Docker requires one.

    ``change`` is a list of commands. The last is ``network create --config-from NAME``. Since Docker 28.1,
    ``--config-from`` fails unless the manager has a network called NAME. This applies even if the manager will never
    use the new network.
    """
    *configurations, network = change.parts
    if (
        manager is None
        or requires_newer_api("1.49", manager.api_version)
        or any(c.node == manager.name for c in configurations)
    ):
        return change
    name = network.options.text("config-from")
    note = (
        f"Docker requires {name} on the manager too, so {manager.name} gets a dummy config-only network of that name. "
        f"To attach containers on {manager.name} later, replace the dummy with a real config-only network."
    )
    return replace(
        change,
        parts=(*configurations, NetworkCreate(name=name, options=_PLACEHOLDER), network),
        summary=replace(change.summary, cautions=(*change.summary.cautions, note)),
    )
