"""Size limits for compose files, checked before the docker CLI or a YAML parser loads the files into memory."""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.stack.compose_file import ComposeFile, file_error, filled_size, referenced_files
from backends.change.stack.yaml_tree import LOADER

MAX_FILE_BYTES = 1 << 20
#: Linux's limit for a single argument or environment variable.
MAX_VALUE_BYTES = 128 << 10
MAX_DEPTH = 64
#: Limits on the number of YAML nodes and their total text size, with every alias expanded.
MAX_NODES, MAX_EXPANDED_BYTES = 100_000, 8 << 20

_USE_CONFIG = "put large content into a config or a secret"
_TOO_DEEP = (f"Values are nested more than {MAX_DEPTH} levels deep", "nest them less deeply")


@dataclass(slots=True)
class _Extent:
    """The size of a YAML node with its aliases expanded."""

    nodes: int = 1
    size: int = 0
    depth: int = 0


def checked_file(path: str, content: bytes, environ: Mapping[str, str]) -> ComposeFile:
    """Decodes a compose file. Raises ``BadCommand`` if it is not UTF-8, too large or too deeply nested."""
    if len(content) > MAX_FILE_BYTES:
        name = "The input" if path == "-" else path
        raise refuse(f"{name} is larger than {MAX_FILE_BYTES >> 20} MiB", "compose-file", _USE_CONFIG)
    try:
        file = ComposeFile(path, content.decode("utf-8-sig"))
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        raise refuse(f"{path}, line {line} is not UTF-8", "compose-file", "save the file as UTF-8") from None
    try:
        _measure(file, environ)
    except yaml.YAMLError as error:
        # The docker CLI reports syntax errors. libyaml reads ahead, so it may hit its own depth limit before ours.
        if isinstance(error, yaml.MarkedYAMLError) and "nesting depth" in str(error.problem):
            raise _refusal(file, error.problem_mark, *_TOO_DEEP) from None
    return file


def check_referenced_files(file: ComposeFile, folder: str) -> None:
    """Raises ``BadCommand`` if the compose file refers to an oversized file or a device, such as ``/dev/zero``.

    The docker CLI would try to read such a file to its end, for example as an ``env_file``. The size limit is
    ``MAX_FILE_BYTES``.
    """
    # Variables are not expanded, so a path such as ${STAGE}.env goes unchecked. So does a remote include.
    for node in referenced_files(file):
        path = os.path.join(folder, node.value)
        with contextlib.suppress(OSError, ValueError):  # the docker CLI reports a missing file
            info = os.stat(path)
            device = stat.S_ISBLK(info.st_mode) or stat.S_ISCHR(info.st_mode)
            if info.st_size > MAX_FILE_BYTES or (device and not os.path.samefile(path, os.devnull)):
                limit = f"{MAX_FILE_BYTES >> 20} MiB"
                message = f"{node.value} is {'a device' if device else f'larger than {limit}'}"
                suggestion = f"use a file of at most {limit}"
                raise BadCommand(file_error(message, suggestion, file.position(node)))


def _measure(file: ComposeFile, environ: Mapping[str, str]) -> None:
    """Raises ``BadCommand`` if a compose file is nested too deeply, has an overlong value or is too large.

    The size is measured with YAML aliases expanded. Parsing uses no recursion, so deep nesting cannot overflow the
    stack.
    """
    total = _Extent(0)
    parents: list[tuple[str | None, _Extent]] = []
    anchors: dict[str | None, _Extent] = {}
    for event in yaml.parse(file.text, LOADER):
        if isinstance(event, yaml.CollectionEndEvent):
            anchor, extent = parents.pop()
            extent.depth += 1
            anchors[anchor] = extent
        elif isinstance(event, yaml.NodeEvent):
            extent = _Extent(size=filled_size(event.value, environ) if isinstance(event, yaml.ScalarEvent) else 0)
            if isinstance(event, yaml.AliasEvent):
                if any(anchor == event.anchor for anchor, _ in parents):
                    raise _refusal(
                        file, event.start_mark, f"The anchor {event.anchor} contains itself", "remove this alias"
                    )
                extent = anchors.get(event.anchor, extent)
            elif extent.size > MAX_VALUE_BYTES:
                raise _refusal(
                    file, event.start_mark, f"A value is longer than {MAX_VALUE_BYTES >> 10} KiB", _USE_CONFIG
                )
            else:
                anchors[event.anchor] = extent
            total.nodes += extent.nodes
            total.size += extent.size
            if isinstance(event, yaml.CollectionStartEvent):
                parents.append((event.anchor, extent))
            _check_totals(file, event, total, len(parents) + extent.depth)
            if isinstance(event, yaml.CollectionStartEvent):
                continue
        else:
            continue
        if parents:
            parent = parents[-1][1]
            parent.nodes += extent.nodes
            parent.size += extent.size
            parent.depth = max(parent.depth, extent.depth)


def _check_totals(file: ComposeFile, event: yaml.Event, total: _Extent, depth: int) -> None:
    if depth > MAX_DEPTH:
        raise _refusal(file, event.start_mark, *_TOO_DEEP)
    if total.nodes > MAX_NODES or total.size > MAX_EXPANDED_BYTES:
        limit = f"{MAX_NODES:,} keys and values" if total.nodes > MAX_NODES else f"{MAX_EXPANDED_BYTES >> 20} MiB"
        message = f"With YAML aliases expanded, the file has more than {limit}"
        raise _refusal(file, event.start_mark, message, "use fewer aliases, or split the stack")


def _refusal(file: ComposeFile, mark: Any, message: str, suggestion: str) -> BadCommand:
    position = file.at(mark.line + 1, mark.column) if mark is not None else None
    return BadCommand(file_error(message, suggestion, position))
