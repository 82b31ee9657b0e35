"""Builds the commands that correct the subnet or MTU of a network, which Docker cannot change."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import count

from backends.change.network.driver_options import MTU
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Network, Snapshot
from backends.state.relations import relations
from backends.util.wording import listing

#: Maximum number of services and containers that a fix moves to a new network.
_MAX_MOVED = 8
_BRIDGE_NAME = "com.docker.network.bridge.name"
COMPOSE_SERVICE = "com.docker.compose.service"


def unused_name(snapshot: Snapshot, name: str) -> str:
    """Returns a network name that is not in use: ``name`` itself, or else ``name-2``, ``name-3`` and so on."""
    taken = {network.name for network in snapshot.networks.values()}
    return next(one for number in count(1) if (one := name if number == 1 else f"{name}-{number}") not in taken)


def with_settings(
    fault: NetworkFault, snapshot: Snapshot, network: Network, subnet: str = "", mtu: int = 0
) -> NetworkFault:
    """Adds a fix that gives ``network`` another subnet or MTU. Docker's built-in networks get none."""
    if network.ingress or network.name in ("bridge", "docker_gwbridge"):
        return fault
    if not network.is_overlay:
        return _with_copy(fault, snapshot, network, subnet, mtu)
    flags = ["--subnet", subnet] if subnet else ["--mtu", str(mtu)]
    if snapshot.networks.get(network.id, network).ipv6 and not network.ipv6:
        flags.append("--ipv6=false")
    return replace(fault, fix=Fix.of(FixEffect.RECREATE_NETWORK, "dnet-tui update-network", *flags, network.name))


def _with_copy(fault: NetworkFault, snapshot: Snapshot, network: Network, subnet: str, mtu: int) -> NetworkFault:
    """Adds commands that create a corrected copy and move everything to it, or a hint if they would be too many."""
    index, name = relations(snapshot), unused_name(snapshot, network.name)
    options = {key: value for key, value in network.options.items() if key != _BRIDGE_NAME}
    if mtu:
        options[MTU] = str(mtu)
    flags = [
        *["--attachable"] * network.attachable,
        *["--internal"] * network.internal,
        *["--ipv6"] * network.ipv6,
        *(("--subnet", subnet) if subnet else ()),
        *(word for key, value in options.items() for word in ("--opt", f"{key}={value}")),
    ]
    create = Fix.of(FixEffect.DOCKER, "docker network create -d", network.driver, *flags, name)
    services = [one.name for one in index.services_on(network)]
    containers = [one.name for one in index.containers_in(network) if not one.task_id]
    is_attached = containers or any(not task.service_id and not task.is_over for task in index.tasks_in(network.id))
    if (network.is_swarm and is_attached) or len(services) + len(containers) > _MAX_MOVED:
        advice = f"move everything on {network.name} to a new network: {create}"
        return replace(fault, evidence=(*fault.evidence, advice))
    warning = (
        f"The fix moves {listing([*services, *containers]) or 'nothing'} from {network.name} to {name}, which breaks"
        " their connections. The network's labels and fixed addresses are not kept, and labels that name it, such as"
        " traefik.docker.network, are not changed. Make the same change in their stack or Compose file."
    )
    node = "" if network.is_swarm else index.node_names.get(network.node_id, "")
    return replace(fault, fix=Fix.chain(create, *_moves(snapshot, network, name)).on(node).warned(warning))


def _moves(snapshot: Snapshot, old: Network, new: str) -> Iterator[Fix]:
    index = relations(snapshot)
    for service in index.services_on(old):
        aliases = (alias for one in service.networks if one.target in (old.id, old.name) for alias in one.aliases)
        target = ",".join((f"name={new}", *(f"alias={alias}" for alias in aliases)))
        yield Fix.of(
            FixEffect.REPLACE_TASKS,
            "docker service update --network-rm",
            old.name,
            "--network-add",
            target,
            service.name,
        )
    for container in index.containers_in(old):
        if not container.task_id and (attached := index.attachment(container, old)) is not None:
            names = dict.fromkeys(filter(None, (*attached.aliases, container.labels.get(COMPOSE_SERVICE))))
            flags = (word for alias in names for word in ("--alias", alias))
            yield Fix.of(FixEffect.DOCKER, "docker network connect", *flags, new, container.name)
            yield Fix.of(FixEffect.DOCKER, "docker network disconnect", old.name, container.name)
    if not old.is_swarm:  # otherwise the node would keep its route to the old subnet
        yield Fix.of(FixEffect.DOCKER, "docker network rm", old.name)
