"""The title, text and undo that each verb contributes to its plan."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.change.node.drain import Drain
from backends.change.node.quorum import QuorumChange
from backends.change.request import Request, Several


@dataclass(frozen=True, slots=True)
class PlanRefusal:
    """The reason for refusing a plan, with safe alternatives."""

    message: str
    alternatives: tuple[str, ...] = ()


class Effect(StrEnum):
    """Effect of a changed value on running tasks."""

    NONE = "keeps tasks"
    MOVES = "moves tasks that no longer fit"
    RESTARTS = "restarts tasks"


@dataclass(frozen=True, slots=True)
class ChangedValue:
    """A changed value of a service, formatted for display."""

    what: str
    """``env LOG_LEVEL``; networks by their names."""
    before: str
    """Empty if it is new; ``***`` if it is a secret."""
    after: str
    effect: Effect
    message: str
    """``env LOG_LEVEL: debug → info.``"""
    manually_changed: bool = False
    """True if it was changed since the stack's last deploy. That change is lost."""


class DeployAction(StrEnum):
    """What a deploy does to a service."""

    REMOVED = "removed"
    CHANGED = "changed"
    CREATED = "created"
    UNCHANGED = "left alone"


@dataclass(frozen=True, slots=True)
class ServiceChange:
    """What a deploy does to one service of the stack."""

    name: str
    action: DeployAction
    tasks: str
    """Its effect on tasks: ``8 tasks restart``."""
    stops: int = 0
    """Number of tasks that stop or restart."""
    values: tuple[ChangedValue, ...] = ()


@dataclass(frozen=True, slots=True)
class Undo:
    """How to revert a change."""

    request: Request | None = None
    """``None`` if it cannot be undone."""
    note: str = ""
    """Limits of the undo, or why there is none, as a sentence fragment."""


#: Undo notes for a removed object and for a node that left.
UNDO_RECREATE = "none: it has to be created again, and gets a new ID"
UNDO_REJOIN = "none: it has to join again, with a token"


@dataclass(frozen=True, slots=True)
class PlanSummary:
    """A verb's part of the plan."""

    title: str
    """Verb and name: ``Drain worker-1``."""
    main: tuple[str, ...]
    """Sentences on what happens, the most important first, without the values that change."""
    refusal: PlanRefusal | None = None
    quorum: QuorumChange | None = None
    drain: Drain | None = None
    cautions: tuple[str, ...] = ()
    """Warnings, one sentence each."""
    facts: tuple[tuple[str, str], ...] = ()
    """(label, text) of additional rows."""
    values: tuple[ChangedValue, ...] = ()
    services: tuple[ServiceChange, ...] = ()
    """What happens to each service of a stack."""
    footnotes: tuple[str, ...] = ()
    """Warnings that are shown last, because they would push the changes off the screen."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Together(Several):
    """All-or-nothing changes: if one fails, the earlier ones are undone."""

    name: str
    """Name of the object that they create."""
    summary: PlanSummary
    """Shown instead of the parts' own summaries."""
    done: str
    """The outcome, as a sentence without its full stop."""
    pauses: int = 0
    """Number of leading parts that run concurrently.

    ``last`` holds their inverses, which run whatever happens to the other parts.
    """

    @property
    def subjects(self) -> tuple[str, ...]:
        return (self.name,)
