"""Data classes for a Compose project: as loaded from its files, and as converted for ``docker stack deploy``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.change.compose.locator import KeyLocator
from backends.change.stack_change import FileNote, Variable
from backends.util.redaction import NO_SECRETS, SecretValues


@dataclass(frozen=True, slots=True)
class LoadedProject:
    """A Compose project with its files merged and its variables interpolated."""

    name: str
    folder: str
    """The project directory, which relative paths refer to."""
    files: tuple[str, ...]
    """Absolute paths of the Compose files that were given or found; ``-`` is standard input."""
    model: Mapping[str, Any] = field(repr=False)
    """The parsed output of ``docker compose config``. Variables are already substituted, so any ``$`` is literal."""
    locate: KeyLocator = field(repr=False)
    """Returns the file and line where a key is set, given its path: ``locate("services", "web", "ports", 0)``.

    If no Compose file has the key, returns the position of its closest existing parent.
    """
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The values of the variables from which secrets and configs take their content (``environment: NAME``)."""
    variables: tuple[Variable, ...] = ()
    notes: tuple[FileNote, ...] = ()
    """Messages for the user from loading the project, such as that a service is skipped because its profile is not
    active.
    """
    warnings: tuple[str, ...] = ()
    inactive: tuple[str, ...] = ()
    """Names of the services whose profiles are not active."""
    secrets: SecretValues = NO_SECRETS
    """The values of the project's secret variables."""
    is_named_after_folder: bool = False


@dataclass(frozen=True, slots=True)
class StackFile:
    """A Compose project in the format that ``docker stack deploy`` accepts."""

    text: str = field(repr=False)
    """The file's text, to pass to ``docker stack deploy`` on standard input. It refers to no variables and no other
    files.
    """
    contents: Mapping[tuple[str, str], bytes] = field(default_factory=dict, repr=False)
    """The content of each secret and config, keyed by type and swarm name, such as ``("secrets", "shop_token")``."""
    depends_on: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Maps each service to ``{dependency: condition}``. Services have their swarm names, such as ``shop_web``."""
    notes: tuple[FileNote, ...] = ()
    """A message for each Compose key that was converted to its Swarm equivalent or has no effect."""
    modes: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The ``Mode`` to set in the service spec of each job, by service name, if the docker CLI is too old to support
    jobs.

    In that case, ``text`` declares the jobs as ordinary services.
    """
