"""Defines the arguments and flags of the ``docker service`` subcommands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Self

from backends.change.cli.flag_error import BadValue, refuse
from backends.change.cli.flags import DETACH, QUIET, FlagTable, OptionSet
from backends.change.cli.numbers import parse_uint
from backends.change.request import FromImage, MultiTargetRequest, Request, SingleTargetRequest
from backends.change.service.flags import CREATE, UPDATE


class ServiceCreate(FromImage):
    syntax = "service create IMAGE [COMMAND] [ARG...]"
    can_pin = True
    flags = CREATE


class ServiceUpdate(SingleTargetRequest):
    syntax = "service update SERVICE"
    can_pin = True
    flags = UPDATE


class ServiceRollback(SingleTargetRequest):
    syntax = "service rollback SERVICE"
    can_pin = True
    flags = FlagTable((DETACH, QUIET))


def is_rollback(request: Request) -> bool:
    return isinstance(request, ServiceRollback) or (
        isinstance(request, ServiceUpdate) and request.options.flag("rollback")
    )


class ServiceRemove(MultiTargetRequest):
    syntax = "service rm SERVICE [SERVICE...]"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceScale(Request):
    syntax = "service scale SERVICE=REPLICAS [SERVICE=REPLICAS...]"
    can_pin = True
    flags = FlagTable((DETACH,))

    replicas: tuple[tuple[str, int], ...]

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        counts: list[tuple[str, int]] = []
        for text in arguments:
            name, _, count = text.partition("=")
            if not name or not count:
                raise refuse(f"invalid scale specifier '{text}'.", "SERVICE", "SERVICE=REPLICAS")
            try:
                counts.append((name, parse_uint(count, based=False)))
            except BadValue as error:
                message = f"{name}: invalid replicas value {count}: {error}"
                raise refuse(message, "SERVICE", "SERVICE=REPLICAS, such as web=5") from None
        return cls(replicas=tuple(counts), options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return tuple(f"{name}={count}" for name, count in self.replicas)

    @property
    def subjects(self) -> tuple[str, ...]:
        return tuple(name for name, _ in self.replicas)
