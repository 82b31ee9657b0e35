"""Reads the backup that a new one would replace."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field

from backends.change.cli.flag_error import refuse
from backends.change.transfer.archive.files import has_content, reading
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents
from backends.model.wire import rfc3339
from backends.util.errors import BackendError


@dataclass(frozen=True, slots=True)
class EarlierBackup:
    path: str
    manifest: Manifest
    file_size: int
    """Uncompressed, like ``ArchiveWriter.offset``."""
    archived: Mapping[str, Contents] = field(default_factory=dict)
    """What each part really holds, by its path. The manifest's figures are from before the writers stopped."""
    version: tuple[int, int, int] = (0, 0, 0)
    """The file's inode, modification time and size."""

    @property
    def created(self) -> float:
        return rfc3339.parse(self.manifest.created) or 0.0

    def contents_of(self, part: BackupPart) -> Contents:
        return self.archived.get(part.path, part.contents)


async def read_earlier(path: str, new: Manifest, known: EarlierBackup | None = None) -> EarlierBackup | None:
    """Returns the backup at ``path``, if any. That is ``known`` if the file has not changed.

    Raises ``BadCommand`` if it is unreadable, or of something else.
    """
    if not has_content(path):
        return None
    hint = "name another file, or remove it"
    try:
        with reading(path) as archive:
            status = os.fstat(archive.file.fileno())
            version = (status.st_ino, status.st_mtime_ns, status.st_size)
            if known is not None and known.version == version:
                return known
            manifest = await archive.begin()
            if (manifest.kind, manifest.name) != (new.kind, new.name):
                raise refuse(f"{path} is a backup of the {manifest.kind} {manifest.name}", "FILE", hint)
            archived = await archive.survey([part.path for part in manifest.parts])
    except BackendError as error:
        raise refuse(str(error).rstrip("."), "FILE", hint) from error
    file_size = archive.stream.position if archive.stream.codec else status.st_size
    return EarlierBackup(path, manifest, file_size, archived, version)
