"""Stories: title, text and undo, as each verb tells them for its plan."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.change.node.drain import Drain
from backends.change.node.quorum import QuorumChange
from backends.change.request import Request, Several


@dataclass(frozen=True, slots=True)
class PlanRefusal:
    """Reason to refuse a plan, and safe ways to the same end."""

    message: str
    alternatives: tuple[str, ...] = ()


class Effect(StrEnum):
    """Effect of a changed value on running tasks."""

    NONE = "keeps tasks"
    MOVES = "moves tasks that no longer fit"
    RESTARTS = "restarts tasks"


@dataclass(frozen=True, slots=True)
class ChangedValue:
    """A value of a service that differs, in words."""

    what: str
    """``env LOG_LEVEL``; networks by their names."""
    before: str
    """Empty where it is new; ``***`` where it is a secret."""
    after: str
    effect: Effect
    message: str
    """``env LOG_LEVEL: debug → info.``"""
    manually_changed: bool = False
    """True where it was changed since the last deploy of its stack: that is lost."""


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
    """The way back."""

    request: Request | None = None
    """``None`` where it cannot be."""
    note: str = ""
    """Limits of the way back, or the reason why there is none, as a sentence part."""


#: Why something that was removed does not come back, and a node that left.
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
    """Warnings, a sentence each."""
    facts: tuple[tuple[str, str], ...] = ()
    """(word, text) for further rows: ``room``, ``stays``."""
    values: tuple[ChangedValue, ...] = ()
    """The changes in words."""
    services: tuple[ServiceChange, ...] = ()
    """What happens to each service of a stack."""
    footnotes: tuple[str, ...] = ()
    """Those of its warnings that are shown last, since they would push the changes off the screen."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Together(Several):
    """Where one of these fails, those before it are undone."""

    name: str
    """The object that they make."""
    summary: PlanSummary
    """Told in place of the stories of its parts."""
    done: str
    """The outcome, as a sentence without its full stop."""
    pauses: int = 0
    """So many parts come first, side by side. ``last`` has the way back of each, which is gone whatever comes of the
    other parts."""

    @property
    def subjects(self) -> tuple[str, ...]:
        return (self.name,)
