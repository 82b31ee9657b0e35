"""Checks ``docker run`` and ``docker create`` for settings that the engine rejects or that prevent a start."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from backends.change.cli.flag_error import BadValue, did_you_mean
from backends.change.container.check import valid_name
from backends.change.container.run_compile import is_user_defined
from backends.change.container.run_flags import WINDOWS_ONLY
from backends.change.container.run_requests import ContainerCreate
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.network.users import GATEWAY
from backends.change.service.mounts import check_versions
from backends.change.verb import CheckContext
from backends.model import Kind, Network, Snapshot
from backends.state.relations import relations


def check(request: ContainerCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks a new container's name, networks, ports and other flags against the node that will run it."""
    options = request.options
    name = options.text("name")
    own = [container for container in snapshot.containers.values() if container.node_id in ("", snapshot.node_id)]
    yield from valid_name(name, "name") if name else ()
    if name and any(container.name == name for container in own):
        yield error(f"A container named {name} already exists on this node.", "name", "use another name")
    policy = options.text("restart").partition(":")[0]
    if policy not in ("", "no", "always", "unless-stopped", "on-failure"):
        yield error(f"invalid restart policy: unknown policy '{policy}'", "restart", request.flags["restart"].type.hint)
    if snapshot.engine is not None and snapshot.engine.os_type == "linux":
        for flag in (flag.name for flag in WINDOWS_ONLY if flag.name in options):
            yield error(f'"--{flag}" is only supported on a Docker daemon running on windows', flag, "leave it out")
    if options.flag("use-api-socket"):
        message = "The container gets full control of this node's engine. Registry logins are not copied into it."
        yield warning(message, "use-api-socket", "run docker login inside it, if it pulls private images")
    for text in options.values("mount"):
        with suppress(BadValue):  # reported when the flag is parsed
            yield from check_versions(request.flags["mount"].type.parse(text), context.env.api_version, "mount")
    yield from _networks(request, snapshot)
    taken = taken_ports(snapshot)
    for port, protocol in requested_ports(request):
        if (port, protocol) in taken:
            node_name = snapshot.node_name(snapshot.node_id) if snapshot.nodes else "this node"
            yield error(
                f"Port {port} on {node_name} is in use by {taken[port, protocol]}.", "publish", "use another port"
            )


def _networks(request: ContainerCreate, snapshot: Snapshot) -> Iterator[Diagnostic]:
    if Kind.NETWORK not in snapshot.listed:
        return
    networks = [n for n in snapshot.networks.values() if n.node_id in ("", snapshot.node_id)]
    for text in request.options.values("network"):
        name = str(request.flags["network"].type.parse(text)["Target"])
        network = next((n for n in networks if name in (n.name, n.id)), None)
        if network is None and is_user_defined(name) and not any(n.id.startswith(name) for n in networks):
            attachable = (n.name for n in networks if accepts_containers(n))
            yield error(f"network {name} not found", "network", did_you_mean(name, attachable))
        elif network is not None and network.is_swarm and not network.attachable:
            message = f"{name} accepts only service tasks: it was created without --attachable."
            yield error(message, "network", "use another network")


def accepts_containers(network: Network) -> bool:
    """Checks whether a new container can be attached to the network."""
    return is_user_defined(network.name) and network.name != GATEWAY and (network.attachable or not network.is_swarm)


def requested_ports(request: ContainerCreate) -> list[tuple[int, str]]:
    """Returns (host port, protocol) for each published port that specifies a host port."""
    ports = []
    for text in request.options.values("publish"):
        try:
            bindings = request.flags["publish"].type.parse(text)
        except BadValue:
            continue
        ports += [(int(b["HostPort"]), port.partition("/")[2]) for port, b in bindings if b["HostPort"].isdecimal()]
    return ports


def taken_ports(snapshot: Snapshot, node_id: str = "") -> dict[tuple[int, str], str]:
    """Maps each (port, protocol) in use on a node to the name of the service or container that uses it.

    The default node is the one whose engine ``snapshot`` was taken from.
    """
    node_id = node_id or snapshot.node_id
    return {
        (held.port, held.protocol): held.name
        for held in relations(snapshot).ports
        if not held.node_ids or node_id in held.node_ids
    }
