"""What a rehearsal saves for its steps and its recovery."""

from __future__ import annotations

from dataclasses import dataclass

from backends.change.procedure_state import ProcedureState


@dataclass(frozen=True, slots=True, kw_only=True)
class TrialVolume:
    """A temporary volume that is filled before any service starts."""

    name: str
    node: str
    original: str
    """The volume or host path that it stands in for."""
    part: str = ""
    """Its path in the archive. Empty for a read-only host path, which is copied from the node."""
    destination: str
    """``name`` or, for a single file, a host path inside the volume."""
    inner: tuple[str, ...] = ()
    """The paths inside it that are bind-mounted by themselves."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TrialService:
    """The temporary copy of a service."""

    name: str
    original: str
    node: str
    is_required: bool
    """False if it is started only for the sake of another service, and so may fail."""
    after: tuple[str, ...] = ()
    """The originals of the copies that start before it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RehearsalState(ProcedureState):
    token: str
    """The value of the label on everything that it creates."""
    volumes: tuple[TrialVolume, ...]
    services: tuple[TrialService, ...]
    checked: tuple[str, ...] = ()
    """The service of each ``--check``. The commands are not stored, since they may hold secrets."""
    not_started: tuple[str, ...] = ()
    """The backup's other services."""
