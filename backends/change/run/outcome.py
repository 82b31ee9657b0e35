"""Outcome of sending a change."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from backends.api import Json
from backends.change.diagnostic import Diagnostic
from backends.change.request import Request
from backends.change.run.journal import JournalEntry
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.errors import BackendError


class OutcomeState(StrEnum):
    """State of a change after it was sent."""

    DONE = "done"
    """The engine accepted it; convergence is watched separately."""
    REFUSED = "refused"
    """The engine rejected all or part of it."""
    CONFLICT = "conflict"
    """Someone else changed the same object in the meantime; nothing was overwritten."""
    UNKNOWN = "unknown"
    """There was no conclusive response, even after checking. It is not sent again."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The engine's response to a change, for the form, the journal and the exit code."""

    request: Request
    state: OutcomeState
    message: str
    done: tuple[ApiCall, ...] = ()
    """Writes that were made."""
    responses: tuple[Json, ...] = ()
    """The engine's response to each of them."""
    error: BackendError | None = None
    """The engine's error; its own text is in ``original``."""
    finding: Diagnostic | None = None
    """The error as a diagnostic for a flag."""
    retry: Compiled | None = None
    """After a conflict: both changes merged, ready to be sent once the user has reviewed it."""
    warnings: tuple[str, ...] = ()
    hint: str = ""
    """A suggested fix."""
    output: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Output of the command: join token, unlock key, certificate. Never stored."""
    lost: tuple[ApiCall, SpecChange | None] | None = None
    """For an unknown outcome: the write whose response was lost, and the spec it replaces."""
    entry: JournalEntry | None = None
    """Its journal entry, if it was journaled."""

    @property
    def ids(self) -> tuple[str, ...]:
        """IDs of new objects; the names of volumes, which have none."""
        return tuple(filter(None, map(id_of, self.responses)))


def id_of(response: Json) -> str:
    """Returns the ID of a new object in a response, or the name of a volume; empty if there is none."""
    body = response if isinstance(response, dict) else {}
    return str(body.get("ID") or body.get("Id") or body.get("Name") or "")
