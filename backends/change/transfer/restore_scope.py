"""What a restore uses of a backup."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents


@dataclass(frozen=True, slots=True)
class Subtree:
    path: str
    """Relative to the volume."""
    linked: frozenset[str] = frozenset()
    """The files outside it that carry the contents of its hard links."""
    contents: Contents | None = None
    """``None`` unless the backup was surveyed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreScope:
    manifest: Manifest
    """With only the chosen parts and services."""
    has_specs: bool
    subtrees: Mapping[str, Subtree] = field(default_factory=dict)
    """For the parts that are not restored as a whole, by their path in the archive."""
    old_copies: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """If the data comes from old copies, the node and the volume or file of each part, by its path."""
    facts: tuple[tuple[str, str], ...] = ()
    cautions: tuple[str, ...] = ()
    """These and ``facts`` are what drafting has found for the plan."""

    def path_in(self, part: BackupPart) -> str:
        subtree = self.subtrees.get(part.path)
        return subtree.path if subtree else ""
