"""The result of ``why``."""

from __future__ import annotations

from dataclasses import dataclass

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why.causes import ServiceCause, TaskStage
from backends.model import Key, KnownCause

PROBABLE = "Probable cause: "
#: Stands for the lines that an excerpt of a log leaves out.
GAP = "…"


def joined_advice(*parts: str) -> str:
    """A part without a full stop ends with a command, so it goes last, and nothing follows it on its line."""
    ordered = sorted(filter(None, parts), key=lambda part: not part.endswith("."))
    return "".join(part + (" " if part.endswith(".") else "\n") for part in ordered).rstrip()


@dataclass(frozen=True, slots=True)
class Explanation:
    """What a rule concludes."""

    cause: ServiceCause
    message: str
    """One sentence, which leaves out the service's own name."""
    evidence: tuple[str, ...] = ()
    """What was checked. The task error and the log are added by ``diagnose``."""
    fix: Fix = NO_FIX
    advice: str = ""
    """What to do besides or instead of ``fix``, such as how to rebuild the image."""
    confirmed: bool = False
    """Whether something other than the program's own message shows the cause."""
    quote: str = ""
    """The error in the log from which the rule has started."""

    @property
    def sentence(self) -> str:
        is_plain = self.confirmed or self.cause is ServiceCause.UNEXPLAINED
        return self.message if is_plain else PROBABLE + self.message


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """Why a service, container or node is not healthy. Secrets are redacted."""

    key: Key
    name: str
    state: str
    stage: TaskStage
    explanation: Explanation
    task_id: str = ""
    node: str = ""
    error: str = ""
    log: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()
    """What differs from the spec that last worked or, if that is unknown, from the previous one."""
    changes_since_working: bool = False
    unchecked: tuple[str, ...] = ()
    """What could not be read, and why."""
    inaccessible: tuple[str, ...] = ()
    """Names of the nodes that would have added evidence."""
    retry: Fix = NO_FIX
    """Runs on a manager after a fix on a node, if Swarm would not try again by itself."""
    version: int = 0
    accept: Fix = NO_FIX
    """Declares the copies of the data that are in use current, instead of returning to another."""
    checked: tuple[str, ...] = ()
    """What the examination of a running task has found in order."""
    doubts: tuple[str, ...] = ()
    """What it has noticed besides the cause, or without being sure that it is a problem."""
    compose: tuple[str, ...] = ()
    """For a container of a Compose project, the fix as a change to its file."""
    may_only_be_slow: bool = False
    """True if the task is in its start period, and waiting may remove the cause."""

    @property
    def known(self) -> KnownCause:
        cause, sentence = str(self.explanation.cause), self.explanation.sentence
        return KnownCause(cause=cause, sentence=sentence, task_id=self.task_id, version=self.version)
