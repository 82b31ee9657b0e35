"""Types that describe what a docker command will do: a title, explanation, changed values and undo command."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from backends.change.effects import RiskLevel
from backends.change.predict.drain import Drain
from backends.change.predict.quorum import QuorumChange
from backends.change.request import Request, RequestSequence
from backends.change.stack_change import FileNote, Variable
from backends.util.wording import image_change, listing


@dataclass(frozen=True, slots=True)
class PlanRefusal:
    """The reason why dnet-tui refuses to run a docker command, with safe alternatives."""

    message: str
    alternatives: tuple[str, ...] = ()


class Effect(StrEnum):
    """How changing one setting of a service affects its running tasks."""

    NONE = "keeps tasks"
    MOVES = "moves tasks off unsuitable nodes"
    RESTARTS = "restarts tasks"


@dataclass(frozen=True, slots=True)
class ChangedValue:
    """A changed setting of a service, with its old and new values formatted for display."""

    label: str
    """Name of the setting, such as ``env LOG_LEVEL``. Networks are identified by name."""
    before: str
    """The old value; empty if the value is new, ``***`` if it is a secret."""
    after: str
    effect: Effect
    message: str
    """The change as a sentence: ``env LOG_LEVEL: debug → info.``"""
    manually_changed: bool = False
    """True if the value was changed after the stack's last deploy; deploying overwrites that change."""
    removed: bool = False
    """True if the setting is removed, rather than set to an empty value."""
    path: tuple[str, ...] = ()
    """The field's path in the spec."""
    phrase: str = ""
    """The change without its label: ``debug → info``, ``added: info``."""

    @property
    def sides(self) -> tuple[str, str]:
        """The old and the new value, with a word in place of a missing one."""
        return self.before or "none", self.after or ("removed" if self.removed else "empty")

    @property
    def transition(self) -> str:
        """``old → new``."""
        is_image = self.path[1:] == ("ContainerSpec", "Image") and self.before and self.after
        return image_change(*self.sides) if is_image else " → ".join(self.sides)

    @property
    def is_member(self) -> bool:
        """Whether the label already ends with the added or removed value, as that of a constraint does."""
        return bool(self.before) != bool(self.after) and self.label.endswith(f" {self.before or self.after}")


class DeployAction(StrEnum):
    """What ``docker stack deploy`` does to a service."""

    REMOVED = "removed"
    CHANGED = "changed"
    CREATED = "created"
    UNCHANGED = "unchanged"


@dataclass(frozen=True, slots=True)
class ServiceChange:
    """What ``docker stack deploy`` does to one service of the stack."""

    name: str
    action: DeployAction
    tasks: str
    """The effect on the service's tasks: ``8 tasks restart``."""
    stops: int = 0
    """Number of tasks that stop or restart."""
    values: tuple[ChangedValue, ...] = ()

    def summary(self, stack: str, otherwise: str = "") -> str:
        """Returns ``web (image, env MODE)``, with ``otherwise`` in the parentheses if no setting has changed."""
        labels = listing([*dict.fromkeys(value.label for value in self.values)], 3) or otherwise
        return self.name.removeprefix(f"{stack}_") + (labels and f" ({labels})")


@dataclass(frozen=True, slots=True)
class ServiceRow:
    """How a procedure, such as a drain, treats one service or standalone container."""

    name: str
    now: str
    after: str
    note: str = ""
    risk: RiskLevel = RiskLevel.NONE
    choices: tuple[str, ...] = ()
    """The values that ``--service NAME=…`` accepts, the current one first."""
    needs_decision: bool = False
    """True if the service has local data, and the command does not say what happens to it."""
    kind: str = "service"


@dataclass(frozen=True, slots=True)
class Undo:
    """How to revert a docker command after it has been applied."""

    request: Request | None = None
    """The request that reverts the change; ``None`` if there is no such command."""
    note: str = ""
    """What the undo command cannot restore, or why there is no such command, as in ``none: the data is deleted``."""
    possible: bool = True
    """False if the change is known to be irreversible."""

    @classmethod
    def impossible(cls, reason: str) -> Undo:
        return cls(note=f"none: {reason}", possible=False)


#: For a removed object, and for a node that has left the swarm.
UNDO_RECREATE = Undo.impossible("it must be recreated, and gets a new ID")
UNDO_REJOIN = Undo.impossible("it must rejoin with a join token")


@dataclass(frozen=True, slots=True)
class PlanSummary:
    """The description of what a docker command will do, shown to the user before it is sent."""

    title: str
    """The action and its object, such as ``Drain worker-1``."""
    action: str = field(default="", kw_only=True)
    """The title without its object, such as ``Drain``; empty if several such plans have no common title."""
    main: tuple[str, ...]
    """Sentences that describe the change, most important first. Changed values are not included."""
    refusal: PlanRefusal | None = None
    quorum: QuorumChange | None = None
    drain: Drain | None = None
    cautions: tuple[str, ...] = ()
    """Warnings other than ``losses``, one sentence each."""
    facts: tuple[tuple[str, str], ...] = ()
    """Additional (label, text) rows to show below the description, such as ``("undo", "docker service rm web")``."""
    values: tuple[ChangedValue, ...] = ()
    services: tuple[ServiceChange, ...] = ()
    """What happens to each service of a stack."""
    rows: tuple[ServiceRow, ...] = ()
    footnotes: tuple[str, ...] = ()
    """Warnings that are shown last, so that they do not push the list of changes off the screen."""
    file_notes: tuple[FileNote, ...] = ()
    variables: tuple[Variable, ...] = ()
    asides: tuple[str, ...] = ()
    """The sentences, cautions and facts that a confirmation shows only on request, mostly as its table repeats them."""
    losses: tuple[str, ...] = ()
    """Warnings that describe a loss. ``preview`` adds those of the predicted effects."""
    is_overwritten: bool = False
    """True if a deploy tool will undo the change. The UI then asks first, however low the risk."""
    script_flags: tuple[str, ...] = ()
    """What a shell's command line needs for the same plan, in place of a question that the UI asks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AtomicSequence(RequestSequence):
    """A sequence of docker commands that is all-or-nothing: if one fails, the earlier ones are undone."""

    name: str
    """Name of the object that the commands create."""
    summary: PlanSummary
    """The description shown for the whole sequence, instead of one for each command."""
    done: str
    """The success message, without a trailing period."""
    pauses: int = 0
    """How many of the first commands in ``parts`` make only temporary changes, such as unpublishing a service's ports.
    These commands run concurrently.

    The commands in ``last`` revert the temporary changes, whether or not the rest of the sequence succeeds.
    """

    @property
    def subjects(self) -> tuple[str, ...]:
        return (self.name,)
