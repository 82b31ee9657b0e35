"""Validates ``docker container`` commands before they are sent to the engine."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from backends.change.container.requests import ContainerRemove, ContainerRename, ContainerUpdate
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.names import find_container, found, matching, unknown
from backends.change.request import MultiTargetRequest
from backends.change.verb import CheckContext
from backends.model import RUNNING, Kind, Snapshot
from backends.state.wording import listing

_NAME = re.compile(r"/?[a-zA-Z0-9][a-zA-Z0-9_.-]+\Z")
_POLICY = re.compile(r"(?:no|always|unless-stopped|on-failure(?::\d+)?)?\Z")
#: The smallest memory limit that the engine accepts, in bytes.
_MIN_MEMORY = 6 << 20


def state_check(
    invalid_states: frozenset[str] = frozenset(), suggestion: str = ""
) -> Callable[..., Iterator[Diagnostic]]:
    """Returns a function that validates a command's containers before the command is sent.

    It reports an error for each container that does not exist or is in one of ``invalid_states``. ``suggestion`` is the
    advice shown for an invalid state.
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
        hint = "use two or more characters: a letter or digit, then also _ . and -"
        yield error(f"Invalid container name ({name})", field, hint)


def rename(request: ContainerRename, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks that the container exists and that its new name is valid and unused.

    Warns if the container is on an overlay network, because engines refuse to rename such containers.
    """
    yield from unknown((request.name,), snapshot, Kind.CONTAINER)
    yield from valid_name(request.new_name, "NEW_NAME")
    container = find_container(snapshot, request.name)
    overlays = (
        [a.network for a in container.networks if _is_overlay(a.network_id, snapshot)] if container is not None else []
    )
    if overlays:
        message = f"Docker cannot rename a container that is on an overlay network: {listing(overlays)}."
        yield warning(message, "CONTAINER", "disconnect it first, then reconnect it")
    own = (other for other in snapshot.containers.values() if other.node_id in ("", snapshot.node_id))
    if any(other.name == request.new_name.removeprefix("/") for other in own):
        yield error(f"{request.new_name} is already in use on this node.", "NEW_NAME", "use another name")


def _is_overlay(network_id: str, snapshot: Snapshot) -> bool:
    network = snapshot.networks.get(network_id)
    return network is not None and network.driver == "overlay"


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
    memory = options.parsed(request.flags).get("memory", [0])[-1]
    if 0 < memory < _MIN_MEMORY:
        yield error("Minimum memory limit allowed is 6MB", "memory", "use 6m or more")
