"""Reads a whole backup, and checks all that a restore would check, without an engine."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.files import reading
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents, MemberScanner, SavedFile
from backends.change.transfer.archive.tar import ArchiveReader
from backends.util.errors import BackendError


@dataclass(frozen=True, slots=True)
class VerifiedBackup:
    manifest: Manifest
    contents: Mapping[str, Contents]
    """What each part really holds, by its path."""


async def verify_file(path: str) -> VerifiedBackup:
    """Raises ``BadArchive`` if it is damaged, and ``BackendError`` or ``BadCommand`` if it cannot be read."""
    with reading(path) as archive:
        return await verify_parts(archive, await archive.begin())


async def verify_parts(
    archive: ArchiveReader, manifest: Manifest, on_file: Callable[[BackupPart, SavedFile], None] | None = None
) -> VerifiedBackup:
    """Reads all that follows the manifest. ``on_file`` sees a file before the checksum of its part is known."""
    contents = {}
    for part in manifest.parts:
        scanner = MemberScanner(part.path, on_file and partial(on_file, part))
        async for _ in archive.part(part.path, scanner):
            pass
        contents[part.path] = scanner.contents
    await archive.end()
    return VerifiedBackup(manifest, contents)


def problem_text(error: BackendError | BadCommand) -> str:
    """Says why a backup could not be verified, and what to do."""
    return error.with_hint if isinstance(error, BackendError) else f"{error}; {error.errors[0].suggestion}."
