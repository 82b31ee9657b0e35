"""The result of sending a docker command's API calls to the engine."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from backends.change.diagnostic import Diagnostic
from backends.change.request import Request
from backends.change.run.journal import JournalEntry
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model.api import Json
from backends.util.errors import BackendError


class OutcomeState(StrEnum):
    """Result of sending a docker command's API requests to the engine."""

    DONE = "done"
    """The engine accepted the change. It may not have taken full effect yet."""
    REFUSED = "refused"
    """The engine rejected all or part of the change."""
    CONFLICT = "conflict"
    """Someone else changed the same object in the meantime; nothing was overwritten."""
    UNKNOWN = "unknown"
    """The response was lost or inconclusive, and querying the engine did not show that the change was applied. The
    change is not sent again.
    """


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of sending a docker command to the engine: accepted, rejected or unknown, with a message.

    Forms display it, the journal records it, and the command-line exit code is derived from it.
    """

    request: Request
    state: OutcomeState
    message: str
    done: tuple[ApiCall, ...] = ()
    """The API requests that were applied."""
    responses: tuple[Json, ...] = ()
    """The engine's response to each request in ``done``."""
    error: BackendError | None = None
    """The engine's error; its ``original`` attribute has the unmodified message."""
    finding: Diagnostic | None = None
    """The engine's error, reworded and attributed to a command-line flag where possible."""
    retry: Compiled | None = None
    """If someone else changed the same object first: a new API request that combines both changes. It can be sent once
    the user has reviewed it.
    """
    warnings: tuple[str, ...] = ()
    hint: str = ""
    output: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Output of the command: join token, unlock key, certificate. Never stored."""
    unanswered_call: tuple[ApiCall, SpecChange | None] | None = None
    """For an unknown outcome: the API request whose response was lost, and its spec change if it is an update."""
    entry: JournalEntry | None = None
    continues: bool = False
    """True if the command is not finished: more API requests will be sent once the services changed so far are ready.
    """
    waiting: str = ""
    """What holds up the remaining requests, such as ``shop_web waits for shop_db``."""
    failed_services: tuple[str, ...] = ()
    """IDs of the services that were awaited in vain."""
    waited: float = 0.0
    """Seconds spent between API requests, waiting for a stack's services to become ready (``depends_on``)."""
    revision: str = ""
    """ID of the swarm config in which the command saved a new revision of the stack, for rollbacks; empty if none."""

    def with_warnings(self, *texts: str) -> Outcome:
        return replace(self, warnings=(*self.warnings, *texts))

    @property
    def with_hint(self) -> str:
        return f"{self.message} {self.hint}".strip()

    @property
    def ids(self) -> tuple[str, ...]:
        """IDs of the created objects. Volumes have no ID, so their names are used."""
        return tuple(filter(None, map(id_of, self.responses)))


def id_of(response: Json) -> str:
    """Returns the new object's ID from the engine's response to a create request.

    For a volume, returns the name. Returns an empty string if the response has neither.
    """
    body = response if isinstance(response, dict) else {}
    return str(body.get("ID") or body.get("Id") or body.get("Name") or "")
