"""Decides whether a backup may replace the earlier one in its file, which may be the last good copy of the data."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.transfer.archive.files import has_content, reading
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.backup.selection import displacement
from backends.model import Snapshot
from backends.model.wire import rfc3339
from backends.state.data.marks import marked_at
from backends.state.data.stores import DataStore, reports_creation, store
from backends.util.errors import BackendError
from backends.util.wording import size

#: Bytes that data may always lose. A lock file or a short queue can halve at any time.
_TOLERATED_LOSS = 16 * 1024
#: The most objections that one message lists.
_SHOWN = 3


@dataclass(frozen=True, slots=True)
class EarlierBackup:
    path: str
    manifest: Manifest
    file_size: int

    @property
    def created(self) -> float:
        return rfc3339.parse(self.manifest.created) or 0.0

    def size_of(self, part: BackupPart) -> int:
        """A part's own size includes the temporary files of a running program, which may not have been copied."""
        return min(part.size, self.file_size)


async def read_earlier(path: str, new: Manifest) -> EarlierBackup | None:
    """Returns the backup at ``path``, if any. Raises ``BadCommand`` if it is unreadable, or of something else."""
    if not has_content(path):
        return None
    hint = "name another file, or remove it"
    try:
        with reading(path) as archive:
            manifest = await archive.begin()
            file_size = os.fstat(archive.file.fileno()).st_size
    except BackendError as error:
        raise refuse(str(error).rstrip("."), "FILE", hint) from error
    if (manifest.kind, manifest.name) != (new.kind, new.name):
        raise refuse(f"{path} is a backup of the {manifest.kind} {manifest.name}", "FILE", hint)
    return EarlierBackup(path, manifest, file_size)


def objections_to_plan(earlier: EarlierBackup, new: Manifest, snapshot: Snapshot) -> list[str]:
    """Says in which ways the planned backup is worse."""
    parts = _all_parts(new)
    objections = [text for part in parts for text in _displacements(part, snapshot)]
    for old in _all_parts(earlier.manifest):
        if not (old.size or old.entries) or store(snapshot, old.name).disposable:
            continue
        if (part := _successor(old, parts)) is None:
            objections.append(f"it holds {old.name}, which this backup would lack")
        elif objection := _shrinkage(earlier, old, part) or _other_copy(earlier, old, part, snapshot):
            objections.append(objection)
    return objections


def objections_to_copy(
    earlier: EarlierBackup, file_size: int, empty: Sequence[BackupPart], snapshot: Snapshot
) -> list[str]:
    """Like ``objections_to_plan``, for the size that was written and the parts that turned out empty.

    Parts are measured while their writers run, so one that held only lock files is empty once they have stopped.
    """
    objections, before = [], earlier.file_size
    for old in earlier.manifest.parts:
        was_emptied = any((part.name, part.node) == (old.name, old.node) for part in empty)
        if store(snapshot, old.name).disposable:
            before -= old.measurement.stream_bytes
        elif was_emptied and earlier.size_of(old) > _TOLERATED_LOSS:
            objections.append(_emptied(old))
    if not objections and _is_far_smaller(file_size, before):
        objections.append(f"the backup has shrunk from {size(before)} to {size(file_size)}")
    return objections


def refusal(earlier: EarlierBackup, objections: Sequence[str]) -> BadCommand:
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(earlier.created))
    message = f"{earlier.path} is kept, because a new backup would be worse than that of {when}: {_joined(objections)}"
    hint = "if that is intended, add --replace; if not, dnet-tui restore can bring the data back"
    return BadCommand(FlagError(message, "replace", suggestion=hint, is_refusal=True))


def replacement_warning(earlier: EarlierBackup, objections: Sequence[str]) -> str:
    return f"Replaces {earlier.path}, although {_joined(objections)}."


def _joined(objections: Sequence[str]) -> str:
    texts = list(dict.fromkeys(objections))
    if len(texts) > _SHOWN:
        texts[_SHOWN:] = [f"{len(texts) - _SHOWN} more"]
    return "; ".join(texts)


def _displacements(part: BackupPart, snapshot: Snapshot) -> Iterator[str]:
    for stray in store(snapshot, part.name).strays:
        if stray.witnessed and stray.use.node_id == part.node:
            yield displacement(stray, part.name, snapshot)


def _successor(old: BackupPart, parts: Sequence[BackupPart]) -> BackupPart | None:
    """Returns the new part that stands for an earlier one: the same store, or a host path above it."""
    candidates = [part for part in parts if f"{old.name}/".startswith(f"{part.name}/")]
    return max(candidates, key=lambda part: (part.node == old.node, part.name == old.name), default=None)


def _shrinkage(earlier: EarlierBackup, old: BackupPart, part: BackupPart) -> str:
    if not part.entries or (old.size and not part.size):
        return _emptied(old)
    if _is_far_smaller(part.size, earlier.size_of(old)):
        return f"{old.name} has shrunk from {size(earlier.size_of(old))} to {size(part.size)}"
    return ""


def _other_copy(earlier: EarlierBackup, old: BackupPart, part: BackupPart, snapshot: Snapshot) -> str:
    """Says why ``part`` may not descend from ``old``. A database that has set itself up anew is not small."""
    if marked_at(snapshot.nodes.get(part.node), part.name) >= earlier.created:
        return ""  # a move, a restore or the user has declared this copy current
    if any(_displacements(part, snapshot)):
        return ""  # which is an objection already
    data = store(snapshot, part.name)
    if part.node != old.node and not (old.shared or data.sharing == "shared"):
        there, here = earlier.manifest.nodes[old.node].hostname, snapshot.node_name(part.node)
        return f"it holds {old.name} from {there}, but this is the copy on {here}"
    if part.size < old.size and _creation_time(data, part, snapshot) > earlier.created + 1:
        return f"{old.name} has since been created anew, and is smaller"
    return ""


def _creation_time(data: DataStore, part: BackupPart, snapshot: Snapshot) -> float:
    """Returns 0 if it is unknown, or if the volume only points to its files."""
    copy, node = data.copy_on(part.node), snapshot.nodes.get(part.node)
    if copy is None or copy.volume is None or node is None or part.is_external or not reports_creation(node):
        return 0.0
    return copy.volume.created or 0.0


def _emptied(old: BackupPart) -> str:
    return f"{old.name} is empty, and had {size(old.size)}"


def _all_parts(manifest: Manifest) -> list[BackupPart]:
    return [each for part in manifest.parts for each in (part, *part.inner)]


def _is_far_smaller(new: int, old: int) -> bool:
    return new < old / 2 and old - new > _TOLERATED_LOSS
