"""Defines ``StackChange``: the part of a plan that concerns a stack as a whole, such as its next revision."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.change.cli.flag_error import FilePosition

#: The fields of a service spec that may hold a secret variable.
_FREE_TEXT = frozenset({"Env", "Command", "Args", "Test", "Labels", "Options"})

DependsOn = Mapping[str, Mapping[str, str]]
"""For each service, the Compose condition for each of its dependencies. Names are those in the swarm."""


@dataclass(frozen=True, slots=True)
class FileNote:
    """A key of a Compose file that is translated, or that has no effect in Swarm."""

    key: str
    """The key with its service or other owner: ``web: mem_limit``."""
    message: str
    """What happens to the key, as a sentence fragment: ``becomes deploy.resources.limits.memory``."""
    file: FilePosition | None = None
    translated: bool = False
    """False if the key has no effect."""
    serious: bool = False
    """True if the difference from ``docker compose`` is dangerous, and must be shown as a warning."""

    @property
    def text(self) -> str:
        return f"{f'{self.file}: ' if self.file is not None else ''}{self.key} {self.message}"


@dataclass(frozen=True, slots=True)
class Variable:
    """A variable that a Compose file uses."""

    name: str
    value: str
    """The value for display; ``***`` if it is a secret."""
    origin: str
    """Where the value comes from: ``.env, line 3``, ``the shell``, ``the default in compose.yaml, line 8``."""


@dataclass(frozen=True, slots=True)
class StackChange:
    """What a command on a stack needs besides its API requests. The command runs under the stack's lock."""

    name: str
    newest: str = ""
    """ID of the stack's newest revision when the plan was made."""
    number: int = 0
    """Number of the revision that the command records; 0 if it records none."""
    baseline: bytes = field(default=b"", repr=False)
    """The state before the command, if no revision has it. It is recorded first, as revision ``number - 1``."""
    undo: int = 0
    """The revision that restores the state before the command; 0 if there is none."""
    last_good: int = 0
    """The newest revision, up to the baseline, that is not known to be broken; 0 if there is none."""
    action: str = ""
    """What the revision says about its cause: ``deploy``, ``rollback to 3``."""
    depends_on: DependsOn = field(default_factory=dict)
    declared: Mapping[str, str] = field(default_factory=dict)
    """See ``RevisionData.declared``."""
    facts: tuple[tuple[str, str], ...] = ()
    """Rows for the plan, as (label, text) pairs."""
    cautions: tuple[str, ...] = ()
    notes: tuple[FileNote, ...] = ()
    variables: tuple[Variable, ...] = ()
    locate: Callable[..., FilePosition | None] = field(default=lambda *_: None, compare=False, repr=False)
    """Finds a key of a service in the Compose files: ``locate("shop_web", "image")``."""
    mask: Callable[[str], str] = field(default=str, compare=False, repr=False)
    """Replaces the values of the project's secret variables in a text with ``***``."""

    def masked(self, value: Any, path: tuple[str, ...] = ()) -> Any:
        """Applies ``mask`` to the free text in the part of a service spec at ``path``.

        Names and images are left alone, because a weak password may be a word such as ``postgres``.
        """
        if isinstance(value, dict):
            return {key: self.masked(member, (*path, key)) for key, member in value.items()}
        if isinstance(value, list):
            return [self.masked(member, path) for member in value]
        if not isinstance(value, str) or _FREE_TEXT.isdisjoint(path) or path[-1].startswith("com.docker.stack."):
            return value
        name, equals, text = value.partition("=") if "Env" in path else ("", "", value)
        return f"{name}{equals}{self.mask(text)}"
