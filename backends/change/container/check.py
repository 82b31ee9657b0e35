"""Validates ``docker container`` commands before they are sent to the engine."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import NamedTuple

from backends.change.cli.flag_error import BadValue, did_you_mean
from backends.change.container.requests import (
    ContainerCreate,
    ContainerRemove,
    ContainerRename,
    ContainerRun,
    ContainerUpdate,
)
from backends.change.container.run_compile import is_user_defined
from backends.change.container.run_flags import WINDOWS_ONLY
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.names import find_container, find_network, found, matching, unknown
from backends.change.network.check import attachable_advice, unlisted_on_worker
from backends.change.network.static import is_certainly_taken, read_holders, static_address_error
from backends.change.network.users import GATEWAY
from backends.change.predict.inspector import Inspector
from backends.change.request import MultiTargetRequest
from backends.change.service.mounts import check_versions
from backends.change.steps import Compiled
from backends.change.verb import CheckContext
from backends.model import RUNNING, Kind, Network, Snapshot
from backends.state.relations import relations
from backends.util.wording import listing

_NAME = re.compile(r"/?[a-zA-Z0-9][a-zA-Z0-9_.-]+\Z")
_POLICY = re.compile(r"(?:no|always|unless-stopped|on-failure(?::\d+)?)?\Z")
#: The smallest memory limit that the engine accepts, in bytes.
_MIN_MEMORY = 6 << 20


def state_check(
    invalid_states: frozenset[str] = frozenset(), suggestion: str = ""
) -> Callable[..., Iterator[Diagnostic]]:
    """Returns a function that validates the containers named in a command such as ``docker start``.

    The function reports an error for each container that does not exist, or whose state is in ``invalid_states``.
    ``suggestion`` is the advice shown with an error about the state.
    """

    def check(request: MultiTargetRequest, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
        yield from unknown(request.names, snapshot, Kind.CONTAINER)
        for container in found(find_container, request.names, snapshot):
            if container.state in invalid_states:
                yield error(f"{container.name} is {container.state}.", "CONTAINER", suggestion)

    return check


def remove(request: ContainerRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Rejects ``docker rm`` of a missing or running container, unless ``--force`` is given."""
    force = request.options.flag("force")
    # --force ignores a missing container, but not an ambiguous name.
    required = [name for name in request.names if not force or matching(snapshot, Kind.CONTAINER, name)]
    yield from unknown(required, snapshot, Kind.CONTAINER)
    for container in found(find_container, request.names, snapshot):
        if container.state in RUNNING and not force:
            yield error(f"{container.name} is running.", "CONTAINER", "stop it first, or add --force")


def valid_name(name: str, field: str) -> Iterator[Diagnostic]:
    """Rejects a container name that the engine would reject."""
    if not _NAME.match(name):
        hint = "use two or more letters, digits, _ . or -, starting with a letter or digit"
        yield error(f"Invalid container name ({name})", field, hint)


def rename(request: ContainerRename, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks the arguments of ``docker rename``. The container must exist, and the new name must be valid and unused.

    Also warns if the container is on an overlay network, because Docker refuses to rename such a container.
    """
    yield from unknown((request.name,), snapshot, Kind.CONTAINER)
    yield from valid_name(request.new_name, "NEW_NAME")
    container = find_container(snapshot, request.name)
    overlay_ids = {id for id, network in snapshot.networks.items() if network.driver == "overlay"}
    overlays = [a.network for a in container.networks if a.network_id in overlay_ids] if container is not None else []
    if overlays:
        message = f"Docker cannot rename a container that is on an overlay network: {listing(overlays)}."
        yield warning(message, "CONTAINER", "disconnect it first, then reconnect it")
    own = (other for other in snapshot.containers.values() if other.node_id in ("", snapshot.node_id))
    if any(other.name == request.new_name.removeprefix("/") for other in own):
        yield error(f"{request.new_name} is already in use on this node.", "NEW_NAME", "use another name")


def update(request: ContainerUpdate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks the container names, restart policy and memory limit of ``docker update``."""
    yield from unknown(request.names, snapshot, Kind.CONTAINER)
    options = request.options
    if not _POLICY.match(options.text("restart")):
        yield error(
            f"invalid restart policy: {options.text('restart')}",
            "restart",
            "use no, always, unless-stopped or on-failure",
        )
    if 0 < request.value("memory", 0) < _MIN_MEMORY:
        yield error("Minimum memory limit allowed is 6MB", "memory", "use 6m or more")


def create(request: ContainerCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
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
    yield from _addresses(request, snapshot, context)
    taken = taken_ports(snapshot)
    for _, port, protocol in requested_ports(request):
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
            if snapshot.lacks_swarm_state:
                yield unlisted_on_worker(name, "network")
                continue
            attachable = (n.name for n in networks if accepts_containers(n))
            yield error(f"network {name} not found", "network", did_you_mean(name, attachable))
        elif network is not None and network.is_swarm and not network.attachable:
            message = f"{name} accepts only service tasks: it was created without --attachable."
            yield error(message, "network", attachable_advice(network))


class StaticAddress(NamedTuple):
    text: str
    version: int
    flag: str
    network: Network


def static_addresses(request: ContainerCreate, snapshot: Snapshot) -> Iterator[StaticAddress]:
    """Yields the addresses requested on user-defined networks. ``--ip`` and ``--ip6`` apply to the first network."""
    for position, text in enumerate(request.options.values("network")):
        attachment = request.flags["network"].type.parse(text)
        network = find_network(snapshot, str(attachment["Target"]))
        if network is None or not accepts_containers(network) or network.node_id not in ("", snapshot.node_id):
            continue
        for flag, key, version in (("ip", "IPv4Address", 4), ("ip6", "IPv6Address", 6)):
            if attachment.get(key):
                yield StaticAddress(str(attachment[key]), version, "network", network)
            elif position == 0 and request.options.text(flag):
                yield StaticAddress(request.options.text(flag), version, flag, network)


def _addresses(request: ContainerCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Rejects a static address that is taken or invalid.

    A script is refused only if the command would fail anyway. ``docker create`` does not: the address may be free by
    the time the container starts.
    """
    for text, version, flag, network in static_addresses(request, snapshot):
        if problem := static_address_error(text, version, flag, network, snapshot):
            would_fail = isinstance(request, ContainerRun) and is_certainly_taken(text, network, snapshot)
            yield problem if would_fail else context.unless_script(problem)


async def read_address_holders(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Fetches what the check of a new container's static addresses needs."""
    assert isinstance(compiled.request, ContainerCreate)
    networks = {static.network.id: static.network for static in static_addresses(compiled.request, inspector.snapshot)}
    await read_holders(networks.values(), inspector)
    return compiled


def accepts_containers(network: Network) -> bool:
    """Returns whether ``network`` is a user-defined network that standalone containers can join.

    A swarm network accepts standalone containers only if it is attachable.
    """
    return is_user_defined(network.name) and network.name != GATEWAY and (network.attachable or not network.is_swarm)


def requested_ports(request: ContainerCreate) -> list[tuple[str, int, str]]:
    """Returns the (host address, port, protocol) of each ``--publish``: ``8080:80`` gives ``("", 8080, "tcp")``."""
    ports = []
    for text in request.options.values("publish"):
        try:
            bindings = request.flags["publish"].type.parse(text)
        except BadValue:
            continue
        fixed = ((port, host) for port, host in bindings if host["HostPort"].isdecimal())
        ports += [(host["HostIp"], int(host["HostPort"]), port.partition("/")[2]) for port, host in fixed]
    return ports


def taken_ports(snapshot: Snapshot, node_id: str = "") -> dict[tuple[int, str], str]:
    """Maps each (port, protocol) in use on a node to the name of the service or container that uses it.

    If ``node_id`` is empty, the node is the one that dnet-tui is connected to.
    """
    node_id = node_id or snapshot.node_id
    return {
        (held.port, held.protocol): held.name
        for held in relations(snapshot).ports
        if not held.node_ids or node_id in held.node_ids
    }
