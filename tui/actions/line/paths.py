"""Tab completion of local file paths at the ``:`` prompt."""

from __future__ import annotations

import contextlib
import os
import re
import socket
from itertools import islice
from typing import TYPE_CHECKING

from backends.model import Snapshot
from backends.nodes.local_machine import why_not_local
from backends.util import folders, own_container

if TYPE_CHECKING:
    from backends.change.cli.file_types import YamlFileType

#: Maximum number of directory entries scanned, and of paths suggested.
MAX_SCANNED, MAX_SUGGESTED = 2000, 50
_MAX_SNIFFED_BYTES = 16384
_TOP_LEVEL_KEY = re.compile(r"^([A-Za-z][\w-]*) *:", re.M)


def paths(typed: str, file_type: YamlFileType | None = None) -> tuple[tuple[str, str], ...]:
    """Returns (path, description) completions for a partly typed local path.

    For example, ``sta`` may give ``("stacks/", "directory")``. If ``file_type`` is given, only directories and files
    of that type are offered. A leading ``~`` is expanded here, because the path never passes through a shell.
    """
    head, slash, name = typed.rpartition("/")
    if head.startswith("~"):
        head = folders.expand(head)
    folder = head + slash or "."
    matches: list[tuple[str, str]] = []
    try:
        with os.scandir(folder) as entries:
            for entry in islice(entries, MAX_SCANNED):
                if not entry.name.startswith(name) or (entry.name.startswith(".") and not name.startswith(".")):
                    continue
                is_folder = entry.is_dir()
                if file_type and not is_folder and not entry.name.lower().endswith(file_type.suffixes):
                    continue
                if file_type and entry.is_file() and _is_other_yaml(entry.path, file_type):
                    continue
                matches.append(
                    (f"{head}{slash}{entry.name}{'/' if is_folder else ''}", "directory" if is_folder else "file")
                )
    except OSError, ValueError:
        return ()
    matches.sort(key=lambda match: (bool(file_type) and match[1] == "directory", match))
    return tuple(matches[:MAX_SUGGESTED])


def backups(typed: str) -> dict[str, os.stat_result]:
    """Returns the tar files whose path starts with ``typed``: an exact match, then the newest first."""
    from backends.change.transfer.archive.suffixes import SUFFIXES

    files, start = {}, folders.expand(typed)
    folder = start[: start.rfind("/") + 1]
    with contextlib.suppress(OSError, ValueError):
        for path in (folder + name for name in os.listdir(folder or ".")):
            if path.startswith(start) and (path == start or path.endswith(SUFFIXES)) and os.path.isfile(path):
                files[path] = os.stat(path)
    return dict(sorted(files.items(), key=lambda item: (item[0] != start, -item[1].st_mtime)))


def _is_other_yaml(path: str, file_type: YamlFileType) -> bool:
    """Returns whether a YAML file is clearly of another type, like a Kubernetes manifest or a CI workflow."""
    try:
        with open(path, "rb") as file:
            start = file.read(_MAX_SNIFFED_BYTES)
    except OSError:
        return False
    keys = set(_TOP_LEVEL_KEY.findall(start.decode("utf-8-sig", "replace")))
    if len(start) == _MAX_SNIFFED_BYTES:  # the type's keys may come later
        return {"apiVersion", "kind"} <= keys
    return bool(keys) and keys.isdisjoint(file_type.keys)


def is_local_engine(endpoint: str, snapshot: Snapshot) -> bool:
    """Returns whether the engine at an endpoint is known to share this process's filesystem."""
    if own_container.inside():
        return False
    return snapshot.engine is not None and not why_not_local(endpoint, snapshot.engine, socket.gethostname())
