"""Defines ``StackChange``, which holds what a deploy or rollback needs to know about the whole stack.

Also defines the types that report on a stack's Compose files: ``FileNote`` and ``Variable``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from backends.change.cli.flag_error import FilePosition
from backends.util.redaction import NO_SECRETS, SecretValues

DependsOn = Mapping[str, Mapping[str, str]]
"""Maps each service to ``{dependency: condition}``, from Compose's ``depends_on``.

Services have their swarm names, as in ``{"shop_web": {"shop_db": "service_healthy"}}``.
"""


class ServicePort(NamedTuple):
    """Identifies a published port, both in a Compose file and in a service spec."""

    service: str
    published: str
    """Empty if Swarm chooses the port."""
    target: str
    protocol: str


@dataclass(frozen=True, slots=True)
class FileNote:
    """A message for the user about one key in a Compose file.

    The message says either that the key was converted to its Swarm equivalent, or that the key has no effect in Swarm.
    """

    key: str
    """The key, prefixed with the service, network or other object that it belongs to: ``web: mem_limit``."""
    message: str
    """What happens to the key, as a sentence fragment: ``becomes deploy.resources.limits.memory``."""
    file: FilePosition | None = None
    translated: bool = False
    """True if the key was converted to its Swarm equivalent; false if it has no effect."""
    serious: bool = False
    """True if Swarm behaves differently from ``docker compose`` in a dangerous way, so the note is shown as a warning.
    """

    @property
    def text(self) -> str:
        return f"{f'{self.file}: ' if self.file is not None else ''}{self.key} {self.message}"


@dataclass(frozen=True, slots=True)
class Variable:
    name: str
    value: str
    """The value for display; ``***`` if it is a secret."""
    origin: str
    """Where the value comes from: ``.env, line 3``, ``the shell``, ``the default in compose.yaml, line 8``."""


@dataclass(frozen=True, slots=True)
class StackChange:
    """The data that a command such as ``stack deploy`` needs about the whole stack.

    Most fields concern revisions. The stack is locked while the command runs.
    """

    name: str
    newest: str = ""
    """ID of the stack's newest saved revision at the time when the command was previewed."""
    number: int = 0
    """Number of the new stack revision that the command saves; 0 if it saves none."""
    baseline: bytes = field(default=b"", repr=False)
    """The stack's encoded service specs from before the command, if no saved revision matches them; otherwise empty.

    They are saved as revision ``number - 1`` before the command runs, so that it can be undone.
    """
    undo: int = 0
    """Number of the stack revision to roll back to in order to undo the command; 0 if there is none."""
    last_good: int = 0
    """Number of the newest stack revision from before the command that is not known to be broken; 0 if there is none.
    """
    action: str = ""
    """The reason stored with the new stack revision, such as ``deploy`` or ``rollback to 3``."""
    restores: int = 0
    """For a rollback, the number of the revision that it restores."""
    depends_on: DependsOn = field(default_factory=dict)
    declared: Mapping[str, str] = field(default_factory=dict)
    """The names of the secrets and configs that the Compose file specifies for its services.

    They differ from the names in use after a secret or config was rotated manually. See ``RevisionData.declared``.
    """
    facts: tuple[tuple[str, str], ...] = ()
    """Additional (label, text) rows to show in the command's preview."""
    cautions: tuple[str, ...] = ()
    notes: tuple[FileNote, ...] = ()
    variables: tuple[Variable, ...] = ()
    locate: Callable[..., FilePosition | None] = field(default=lambda *_: None, compare=False, repr=False)
    """Returns the file and line where a service's key is set in the Compose files: ``locate("shop_web", "image")``."""
    secrets: SecretValues = NO_SECRETS
    """The values of the project's secret variables."""
    takes_over: bool = False
    """True if the stack replaces the Compose project of its name."""
