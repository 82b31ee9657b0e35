"""Types for a loaded Compose project, and for its translation into a stack file."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.change.compose.locator import KeyLocator
from backends.change.stack_change import FileNote, Variable


@dataclass(frozen=True, slots=True)
class LoadedProject:
    """A Compose project with its files merged and its variables interpolated."""

    name: str
    folder: str
    """The project directory, which relative paths refer to."""
    files: tuple[str, ...]
    """Absolute paths of the Compose files that were given or found; ``-`` is standard input."""
    model: Mapping[str, Any] = field(repr=False)
    """The output of ``docker compose config``. Values are final: a ``$`` is a literal ``$``."""
    locate: KeyLocator = field(repr=False)
    """Finds where a key is written, given its path: ``locate("services", "web", "ports", 0)``.

    If the key is not written in any file, returns the position of its nearest parent that is.
    """
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The values of the variables from which secrets and configs take their content (``environment: NAME``)."""
    variables: tuple[Variable, ...] = ()
    notes: tuple[FileNote, ...] = ()
    """Remarks about loading, such as a service that is left out because its profile is not active."""
    warnings: tuple[str, ...] = ()
    inactive: tuple[str, ...] = ()
    """Names of the services whose profiles are not active."""
    mask: Callable[[str], str] = field(default=str, repr=False)
    """Replaces the values of the project's secret variables in a text with ``***``."""


@dataclass(frozen=True, slots=True)
class StackFile:
    """A Compose project in the format that ``docker stack deploy`` accepts."""

    text: str = field(repr=False)
    """The file, for the CLI's standard input. It refers to no variables and no other files."""
    contents: Mapping[tuple[str, str], bytes] = field(default_factory=dict, repr=False)
    """The content of each secret and config, by collection and name in the swarm: ``("secrets", "shop_token")``."""
    depends_on: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """For each service, the condition for each of its dependencies. Names are those in the swarm: ``shop_web``."""
    notes: tuple[FileNote, ...] = ()
    """One note for each key that is translated or has no effect."""
    modes: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The ``Mode`` of each job that ``text`` declares as a plain service, because the CLI is too old for jobs."""
