"""Names the backups in a directory by their time, and removes the oldest ones for ``--keep``."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import PIPE, reading, resolved
from backends.change.transfer.archive.manifest import Manifest, as_file_name
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.archive.suffixes import NEW_SUFFIXES, SUFFIXES
from backends.change.transfer.archive.tar import BadArchive
from backends.change.transfer.archive.verifying import verify_file
from backends.change.transfer.backup.comparing import is_far_smaller, joined, objections_to_copy, objections_to_plan
from backends.change.transfer.requests import Backup
from backends.model import Snapshot
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import size

_TIME = "%Y%m%dT%H%M%SZ"


@dataclass(frozen=True, slots=True)
class NewBackup:
    file: str
    manifest: Manifest
    archived: Mapping[str, Contents]
    """What each part holds, by its path."""
    size: int
    """Before any compression."""


def target_of(request: Backup, env: CommandEnvironment) -> tuple[str, str]:
    """Returns the request's file or directory as a real path, and the file to write. Raises ``BadCommand``."""
    target = resolved(request.file, env)
    if request.value("keep") == 0:
        raise refuse("--keep 0 would remove the new backup too", "keep", "use 1 or more, or omit it to keep all")
    if target != PIPE and os.path.isdir(target):
        return target, _new_path(request, target)
    is_meant_as_directory = request.file.endswith("/") or "keep" in request.options
    if is_meant_as_directory and target != PIPE and not os.path.exists(target) and not target.endswith(SUFFIXES):
        raise refuse(f"The directory {target} does not exist", "FILE", f"run {command_line('mkdir -p', target)}")
    for flag in ("keep", "compress"):
        if request.options.text(flag):
            hint = f"name an existing directory, or omit --{flag}"
            raise refuse(f"--{flag} is for a directory, and {request.file} is none", flag, hint)
    return target, target


def _stem(name: str) -> str:
    return as_file_name(name)[:200]


def _new_path(request: Backup, directory: str) -> str:
    """Takes the first second from now on that has no backup yet."""
    moment = time.time()
    while True:
        base = os.path.join(directory, f"{_stem(request.name)}-{time.strftime(_TIME, time.gmtime(moment))}")
        if not any(os.path.lexists(base + suffix) for suffix in NEW_SUFFIXES.values()):
            return base + NEW_SUFFIXES[request.options.text("compress")]
        moment += 1


async def surplus(request: Backup, file: str, new: Manifest) -> list[str]:
    """Returns the paths of the oldest backups of the same thing, which ``--keep`` has no place for beside ``file``."""
    keep = request.value("keep")
    if not keep:
        return []
    others = await _others(file, new)
    if request.options.text("from"):
        others = {path: old for path, old in others.items() if _data_nodes(old) == _data_nodes(new)}
    return list(others)[: max(0, len(others) - (keep - 1))]


async def shrinkage_cautions(file: str, manifest: Manifest) -> list[str]:
    """After a loss of data, the newest backup in a directory may be the one without it."""
    for path, old in reversed((await _others(file, manifest)).items()):
        sizes = {part.name: part.size for part in old.parts}
        for part in manifest.parts:
            if is_far_smaller(part.size, before := sizes.get(part.name, 0)):
                name = os.path.basename(path)
                return [f"{part.name} has {size(part.size)} in this backup, but {size(before)} in the earlier {name}."]
    return []


async def _others(file: str, manifest: Manifest) -> dict[str, Manifest]:
    """Returns the other backups of the same thing beside ``file``, by path, oldest first."""
    suffixes = "|".join(map(re.escape, NEW_SUFFIXES.values()))
    pattern = re.compile(rf"{re.escape(_stem(manifest.name))}-\d{{8}}T\d{{6}}Z({suffixes})")
    others = {}
    for entry in _entries(os.path.dirname(file)):
        if pattern.fullmatch(entry.name) and not entry.is_symlink() and entry.path != file:
            with contextlib.suppress(BackendError, BadCommand, OSError), reading(entry.path) as archive:
                old = await archive.begin()
                if old.is_from_same_swarm(manifest) and (old.kind, old.name) == (manifest.kind, manifest.name):
                    others[entry.path] = old
    return others


def _data_nodes(manifest: Manifest) -> set[str]:
    return {part.node for part in manifest.parts}


def _entries(directory: str) -> list[os.DirEntry[str]]:
    try:
        return sorted(os.scandir(directory), key=lambda entry: entry.name)
    except OSError as error:
        raise BackendError(f"Cannot list {directory}: {error.strerror}.") from error


async def verify_new(file: str) -> None:
    """Reads a new backup from the disk, and removes it if it is damaged. Raises ``BackendError``."""
    _drop_from_cache(file)
    try:
        await verify_file(file)
    except BadArchive as error:
        os.unlink(file)
        raise BackendError(f"{error} It was removed, and all earlier backups are kept.") from error


def _drop_from_cache(file: str) -> None:
    with contextlib.suppress(OSError, AttributeError), open(file, "rb") as opened:  # macOS lacks the call
        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


async def remove_surplus(
    request: Backup, new: NewBackup, planned: Collection[str], snapshot: Snapshot
) -> tuple[int, list[str]]:
    """Removes the ``planned`` paths that are still surplus. Returns their number, and a warning for each other one."""
    try:
        paths = [path for path in await surplus(request, new.file, new.manifest) if path in planned]
    except BackendError as error:
        return 0, [str(error)]
    warnings = []
    for path in paths:
        try:
            if not request.options.flag("replace") and (objections := await _objections(path, new, snapshot)):
                advice = "If that is intended, remove it, or add --replace once"
                warnings.append(f"{path} is kept, because the new backup is worse: {joined(objections)}. {advice}.")
            else:
                os.unlink(path)
        except (BadCommand, OSError) as error:
            warnings.append(f"{path} was not removed: {getattr(error, 'strerror', None) or error}.")
    return len(paths) - len(warnings), warnings


async def _objections(path: str, new: NewBackup, snapshot: Snapshot) -> list[str]:
    """Each earlier backup is compared by itself, so that a run of bad nights cannot push out the last good one."""
    earlier = await read_earlier(path, new.manifest)
    if earlier is None:
        return []
    objections = objections_to_plan(earlier, new.manifest, snapshot)
    return objections or objections_to_copy(earlier, new.manifest, new.archived, new.size, snapshot)
