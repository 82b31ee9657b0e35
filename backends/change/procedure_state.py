"""The base of the state that a procedure saves, so that it can be finished or undone after a kill."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any, Self

import msgspec


@dataclass(frozen=True, slots=True, kw_only=True)
class GuardedVolume:
    """A volume that a guard service keeps in use. ``service`` and ``node`` are IDs."""

    service: str
    node: str
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcedureState:
    """What a procedure needs in order to run, finish or undo. It is stored as JSON, so it holds no secret or spec."""

    phase: str = "stopping the services"
    """Completes the sentence "It was interrupted while"."""
    locks: tuple[str, ...] = ()
    """The stacks, and other things such as ``volume db``, that no other session may change meanwhile."""
    nodes: tuple[str, ...] = ()
    """IDs of the nodes whose engines it needs."""
    spare_image: str = ""
    """For the relay service on one of ``nodes`` that has no tasks."""
    committed: bool = False
    """True once it can only be finished: it is then neither cancelled nor undone."""
    part: dict[str, Any] = field(default_factory=dict)
    """The state of another procedure that runs as its current step."""
    restarts: tuple[str, ...] = ()
    """IDs of the nodes whose engines it may restart, by a reboot or by the user's command."""
    guarded: tuple[str, ...] = ()
    """IDs of the nodes on which it may place guard containers."""
    guarded_by_services: tuple[GuardedVolume, ...] = ()
    """The volumes on nodes that it cannot reach."""
    is_undoing: bool = False
    """True once an undo has begun, after which the steps that were done may no longer be."""
    resumed: bool = False
    """True if the state was read from a record. This field is not stored."""

    @classmethod
    def from_record(cls, stored: dict[str, Any]) -> Self:
        """Raises ``msgspec.ValidationError``."""
        return replace(msgspec.convert(stored, cls), resumed=True)
