"""The saved state of a move."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from backends.change.procedure_state import ProcedureState
from backends.change.service.pinning import unpinned, with_constraints, with_pin
from backends.change.transfer.users import DataUsers, ServiceUser
from backends.model.spec import Spec


class MovePhase(StrEnum):
    COPYING = "stopping the services and copying their data"
    SWITCHING = "pinning the services to the destination"
    STARTING = "starting the services on the destination"
    RETURNING = "returning to the source"


@dataclass(frozen=True, slots=True)
class MovedStore:
    name: str
    source: str
    """A node ID. If it is the destination, nothing is copied."""
    size: int = 0
    stream_bytes: int = 0
    existed: bool = False
    replaces: bool = False


@dataclass(frozen=True, slots=True)
class OldPlacement:
    constraints: tuple[str, ...]
    pin: str
    dropped: tuple[str, ...]
    """The constraints that name another node than the destination."""

    def restore(self, spec: Spec) -> Spec:
        result = with_constraints(unpinned(spec), self.constraints)
        return with_pin(result, self.pin) if self.pin else result


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveState(ProcedureState):
    phase: str = MovePhase.COPYING
    users: DataUsers
    placements: dict[str, OldPlacement]
    """By the name of each service that moves. Other users are only stopped meanwhile."""
    depends_on: dict[str, dict[str, str]]
    stores: tuple[MovedStore, ...]
    destination: str
    destination_name: str
    pin: str
    seconds: float = 0.0
    """Estimated downtime."""
    tool_steps: tuple[str, ...] = ()
    """What the user must do in the deploy tools that would undo the move, as sentences."""
    installed: bool = False
    """True once a copy may have been put in place."""
    started: bool = False
    """True once a service may have written to that copy."""

    @property
    def copied(self) -> list[MovedStore]:
        return [store for store in self.stores if store.source != self.destination]

    @property
    def movers(self) -> list[ServiceUser]:
        return [user for user in self.users.services if user.name in self.placements]

    @property
    def arrived(self) -> DataUsers:
        """The services that move, as they are on the destination."""
        return DataUsers(tuple(replace(user, homes=(self.destination,), was_up=True) for user in self.movers))

    @property
    def replaces_own(self) -> bool:
        """Whether a service is already on the destination, and so has nothing to return to."""
        return any(s.existed for s in self.copied) and any(self.destination in user.homes for user in self.movers)

    @property
    def has_abandoned_copy(self) -> bool:
        """Whether the services are leaving a copy that they may have written to. Copying again would delete that."""
        return self.started and self.phase in (MovePhase.COPYING, MovePhase.RETURNING)

    def moved(self, spec: Spec) -> Spec:
        old = self.placements.get(spec["Name"])
        return with_pin(spec, self.pin, old.dropped) if old else spec


def kind_of(name: str) -> str:
    return "bind" if name.startswith("/") else "volume"
