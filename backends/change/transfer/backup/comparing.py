"""Decides whether a backup may replace the earlier one in its file, which may be the last good copy of the data."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.transfer.archive.earlier import EarlierBackup
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.backup.selection import displacement
from backends.model import Snapshot
from backends.state.data.marks import marked_at
from backends.state.data.stores import DataStore, reports_creation, store
from backends.util.wording import size

#: Bytes that data may always lose. A lock file or a short queue can halve at any time.
_TOLERATED_LOSS = 16 * 1024
#: The most objections that one message lists.
_SHOWN = 3


def objections_to_plan(earlier: EarlierBackup, new: Manifest, snapshot: Snapshot) -> list[str]:
    """Says in which ways the planned backup is worse."""
    objections = [text for part in _all_parts(new) for text in _displacements(part, snapshot)]
    for old, part in _pairs(earlier, new, snapshot):
        if part is None:
            objections.append(_lack(earlier, old, new))
            continue
        # The new part is only measured so far, which counts temporary files, and compressed files as smaller.
        archived = earlier.contents_of(old)
        before = Contents(min(old.size, archived.size), min(old.entries, archived.entries))
        if shrinkage := _shrinkage(old.name, before, part.contents):
            objections.append(shrinkage)
        elif doubt := _other_copy(earlier, old, part, snapshot):
            objections.append(doubt)
    return objections


def objections_to_copy(
    earlier: EarlierBackup, new: Manifest, archived: Mapping[str, Contents], file_size: int, snapshot: Snapshot
) -> list[str]:
    """Like ``objections_to_plan``, for what was written. A program such as Redis saves its data only as it stops."""
    objections = []
    for old, part in _pairs(earlier, new, snapshot):
        if part is None:
            objections.append(_lack(earlier, old, new))
        elif old.path in earlier.archived and part.path in archived:
            objection = _shrinkage(old.name, earlier.archived[old.path], archived[part.path])
            if objection:
                objections.append(objection)
    disposable = (old for old in earlier.manifest.parts if store(snapshot, old.name).disposable)
    before = earlier.file_size - sum(old.measurement.stream_bytes for old in disposable)
    if not objections and is_far_smaller(file_size, before):
        objections.append(f"the backup has shrunk from {size(before)} to {size(file_size)}")
    return objections


def refusal(earlier: EarlierBackup, objections: Sequence[str], new: Manifest, snapshot: Snapshot) -> BadCommand:
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(earlier.created))
    message = f"{earlier.path} is kept, because a new backup would be worse than that of {when}: {joined(objections)}"
    if any(_is_displaced(part, snapshot) for part in _all_parts(new)):
        hint = "choose a copy with dnet-tui why SERVICE; --replace accepts the new one for this backup only"
    else:
        hint = "if that is intended, add --replace; if not, dnet-tui restore can bring the data back"
    return BadCommand(FlagError(message, "replace", suggestion=hint, is_refusal=True))


def replacement_warning(earlier: EarlierBackup, objections: Sequence[str]) -> str:
    return f"Replaces {earlier.path}, although {joined(objections)}."


def joined(objections: Sequence[str]) -> str:
    texts = list(dict.fromkeys(objections))
    if len(texts) > _SHOWN:
        texts[_SHOWN:] = [f"{len(texts) - _SHOWN} more"]
    return "; ".join(texts)


def _displacements(part: BackupPart, snapshot: Snapshot) -> Iterator[str]:
    for stray in store(snapshot, part.name).strays:
        if stray.witnessed and stray.use.node_id == part.node:
            yield displacement(stray, part.name, snapshot)


def _is_displaced(part: BackupPart, snapshot: Snapshot) -> bool:
    return any(_displacements(part, snapshot))


def _pairs(earlier: EarlierBackup, new: Manifest, snapshot: Snapshot) -> Iterator[tuple[BackupPart, BackupPart | None]]:
    """Yields each earlier part that has data worth keeping, with the new part that stands for it.

    That is the same store, or a host path above it. A copy on another node counts unless it was backed up too.
    """
    old_parts = _all_parts(earlier.manifest)
    new_parts = _all_parts(new)
    for old in old_parts:
        was_empty = earlier.contents_of(old) == Contents(size=0, entries=0)
        if was_empty or store(snapshot, old.name).disposable:
            continue
        saved_elsewhere = {(other.name, other.node) for other in old_parts if other.node != old.node}
        covering = [part for part in new_parts if f"{old.name}/".startswith(f"{part.name}/")]
        candidates = [part for part in covering if (part.name, part.node) not in saved_elsewhere]
        successor = max(candidates, key=lambda part: (part.node == old.node, part.name == old.name), default=None)
        yield old, successor


def _lack(earlier: EarlierBackup, old: BackupPart, new: Manifest) -> str:
    has_other_copy = any(part.name == old.name for part in new.parts)
    where = f" from {earlier.manifest.nodes[old.node].hostname}" if has_other_copy else ""
    return f"it holds {old.name}{where}, which this backup would lack"


def _shrinkage(name: str, before: Contents, now: Contents) -> str:
    if (before.entries and not now.entries) or (before.size and not now.size):
        return f"{name} is empty, and had {size(before.size)}"
    if is_far_smaller(now.size, before.size):
        return f"{name} has shrunk from {size(before.size)} to {size(now.size)}"
    return ""


def _other_copy(earlier: EarlierBackup, old: BackupPart, part: BackupPart, snapshot: Snapshot) -> str:
    """Says why ``part`` may not descend from ``old``. A database that has set itself up anew is not small."""
    if marked_at(snapshot.nodes.get(part.node), part.name) >= earlier.created:
        return ""  # a move, a restore or the user has declared this copy current
    if _is_displaced(part, snapshot):
        return ""  # which is an objection already
    data = store(snapshot, part.name)
    if part.node != old.node and not (old.shared or data.sharing == "shared"):
        old_node = earlier.manifest.nodes[old.node].hostname
        return f"it holds {old.name} from {old_node}, but this is the copy on {snapshot.node_name(part.node)}"
    if part.size < old.size and _creation_time(data, part, snapshot) > earlier.created + 1:
        return f"{old.name} has since been created anew, and is smaller"
    return ""


def _creation_time(data: DataStore, part: BackupPart, snapshot: Snapshot) -> float:
    """Returns 0 if it is unknown, or if the volume only points to its files."""
    copy = data.copy_on(part.node)
    node = snapshot.nodes.get(part.node)
    if copy is None or copy.volume is None or node is None or part.is_external or not reports_creation(node):
        return 0.0
    return copy.volume.created or 0.0


def _all_parts(manifest: Manifest) -> list[BackupPart]:
    return [part for outer in manifest.parts for part in (outer, *outer.inner)]


def is_far_smaller(new: int, old: int) -> bool:
    return new < old / 2 and old - new > _TOLERATED_LOSS
