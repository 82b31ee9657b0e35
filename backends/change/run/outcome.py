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
    """The engine took it; whether it converges is watched."""
    REFUSED = "refused"
    """The engine did not take it, or not all of it."""
    CONFLICT = "conflict"
    """Somebody else changed the same object meanwhile; nothing was sent over it."""
    UNKNOWN = "unknown"
    """No answer came that settles it; it was looked for and is not sent again."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """Answer of the engine to a change, for the form, the journal and the exit code."""

    request: Request
    state: OutcomeState
    message: str
    done: tuple[ApiCall, ...] = ()
    """Writes that were made."""
    responses: tuple[Json, ...] = ()
    """The engine's answer to each of them."""
    error: BackendError | None = None
    """The engine's refusal, its own words in ``original``."""
    finding: Diagnostic | None = None
    """The refusal with its flag."""
    retry: Compiled | None = None
    """Where somebody else changed the same: both changes in one, ready to be sent when a person has seen it."""
    warnings: tuple[str, ...] = ()
    hint: str = ""
    """A remedy."""
    output: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Output of the command: join token, unlock key, certificate. Never written down."""
    lost: tuple[ApiCall, SpecChange | None] | None = None
    """The write whose answer was lost, and what it replaces, of one that is not known."""
    entry: JournalEntry | None = None
    """Its journal entry, where it was written down."""

    @property
    def ids(self) -> tuple[str, ...]:
        """IDs of new objects; the names of volumes, which have none."""
        return tuple(filter(None, map(id_of, self.responses)))


def id_of(response: Json) -> str:
    """The ID of a new object in the engine's answer, the name of a volume; empty where there is none."""
    body = response if isinstance(response, dict) else {}
    return str(body.get("ID") or body.get("Id") or body.get("Name") or "")
