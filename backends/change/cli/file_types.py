"""The types of file that a flag can ask for."""

from __future__ import annotations

from dataclasses import dataclass

#: The top-level keys of a Compose file that define what its services use.
RESOURCES = ("networks", "volumes", "secrets", "configs")


@dataclass(frozen=True, slots=True)
class YamlFileType:
    """Tells tab completion which YAML files to offer. Any other path can still be typed."""

    keys: frozenset[str]
    """A file of this type has at least one of these top-level keys."""
    suffixes: tuple[str, ...] = (".yaml", ".yml")


COMPOSE_FILE = YamlFileType(frozenset({"services", "include", *RESOURCES}))
