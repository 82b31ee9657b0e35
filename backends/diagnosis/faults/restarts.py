"""Reads from a fix's command which service it restarts, and with which mounts and constraints."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from backends.change.cli.flag_error import FlagError
from backends.change.cli.pflags import read_partial_flags
from backends.change.cli.words import line_words
from backends.change.line import typed_command
from backends.change.request import Request
from backends.change.service.check import checked_service
from backends.change.service.mounts import parse_mount
from backends.change.service.pinning import names_node
from backends.change.service.requests import ServiceRollback, ServiceUpdate
from backends.model import Service, Snapshot
from backends.state.data.advice import rolled_back


@dataclass(frozen=True, slots=True)
class Restart:
    service: Service
    after: Service
    """The service with the mounts that it then has, and the constraints that it is sure to have."""
    request: type[Request]
    flags: Mapping[str, Sequence[str]]

    @property
    def is_update(self) -> bool:
        return self.request is ServiceUpdate

    @property
    def chooses_node(self) -> bool:
        return any(names_node(text) and "==" in text for text in self.flags.get("constraint-add", ()))


def restart_of(line: str, snapshot: Snapshot) -> Restart | None:
    """``None`` unless the command's last word names a service."""
    words = line_words(line)
    if isinstance(words, FlagError) or not (command := typed_command(words)):
        return None
    verb, name = command[0], words[-1].text.partition("=")[0]
    if (service := next((one for one in snapshot.services.values() if one.name == name), None)) is None:
        return None
    flags = read_partial_flags(command[1], verb.table, interspersed=True).values  # skips a placeholder such as PORT
    after = rolled_back(service) if verb.request is ServiceRollback else _updated(service, flags)
    return Restart(service, after, verb.request, flags)


def _updated(service: Service, flags: Mapping[str, Sequence[str]]) -> Service:
    container = {"Mounts": [*map(parse_mount, flags.get("mount-add", ()))]}
    added = checked_service({"TaskTemplate": {"ContainerSpec": container}}).service.mounts
    removed = {*flags.get("mount-rm", ()), *(mount.target for mount in added)}
    constraints = (text for text in service.constraints if text not in flags.get("constraint-rm", ()))
    return replace(
        service,
        constraints=(*constraints, *flags.get("constraint-add", ())),
        mounts=(*(mount for mount in service.mounts if mount.target not in removed), *added),
    )
